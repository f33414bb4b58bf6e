#include "node/roster/joining.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/guards.h"
#include "core/little_endian.h"
#include "membership/key_line.h"
#include "node/limits.h"
#include "node/overlay/refused_peers.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;
using membership::Introduction;
using stability::Relation;

constexpr core::Duration ask_again_after = 2s;
constexpr core::Duration ask_strangers_after = 30s;  // For nodes of a separate roster.
constexpr core::Duration alarm_pause = 1min;
constexpr core::Duration loss_pause = 10s;  // Each loss resets the frontiers of all members.
// Many links come up at the same time; the places where members were met are written together.
constexpr core::Duration save_places_after = 5s;
// A node that joins a large cluster dials so many more of its addresses after each pause. If none
// answers, these replace the oldest ones.
constexpr std::size_t homes_at_once = 2;
constexpr core::Duration homes_pause = 2s;
constexpr std::size_t homes_dialled_max = 16;

// "ID ADDRESS", as written by Joining::places_met().
std::pair<core::NodeId, membership::Address> place_of(const std::string& line) {
  const auto space = std::min(line.find(' '), line.size() - 1);
  return {{core::from_hex(line.substr(0, space)).value_or(0)}, line.substr(space + 1)};
}

}

Joining::Joining(Shared& shared, HorizonTracker& tracker, membership::Membership& members,
                 Neighbours& neighbours, const Persisted& persisted, core::Prng prng)
    : replica_{shared.replica},
      storage_{shared.replica.storage},
      clock_{shared.clock},
      out_{shared.out},
      links_{shared.links},
      options_{shared.options},
      tracker_{tracker},
      members_{members},
      neighbours_{neighbours},
      prng_{prng.fork("rejoin addresses")},
      key_{options_.key},
      lease_at_start_{persisted.clock_lease},
      former_origin_{persisted.former_origin},
      shared_origin_{persisted.shared_since.origin},
      roster_{self()},
      next_roster_{roster_},
      host_expected_{persisted.host_expected},
      rejoin_addresses_{decode_meta_lines(persisted.rejoin_addresses)},
      discovery_{out_, links_, prng.fork("discovery")},
      places_met_{persisted.places_met} {
  rejoin_addresses_.erase(options_.address);  // A former member had it.
  note_address(options_.address, options_.id);
  if (auto introducers = membership::Roster::decode(persisted.introducers)) {
    introducers_ = *std::move(introducers);
  }
  parts_ = roster_.parts();
  if (!persisted.roster) return;
  auto decoded = membership::Roster::decode(*persisted.roster);
  if (!decoded) {
    out_.notice(core::Severity::alarm, "roster",
                "the stored roster is unreadable: " + decoded.error().detail);
    return;
  }
  if (decoded->contains(options_.id)) {
    persisted_ = next_roster_ = *decoded;
    set_roster(*std::move(decoded));
  } else if (core::holds(core::Guard::forgotten_stay)) {
    // The store has a new id.
    next_roster_ = roster_ = roster_.with(membership::Roster::of_forgotten(*decoded));
    parts_ = roster_.parts();
  }
  for (const auto& interval : next_roster_.membership_history().forgotten()) {
    members_.forget(interval.id);
  }
}

membership::Contact Joining::self() const {
  const auto& address = members_.self().address;
  return {options_.id, options_.name, membership::has_host(address) ? address : "", key_,
          options_.inviter};
}

void Joining::start() {
  dial_rejoin_addresses();
  for (const auto& [id, member] : roster_.contacts()) {
    if (id != options_.id) neighbours_.on_address(id, member.address);
  }
  for (const auto& line : decode_meta_lines(places_met_)) {
    const auto [id, address] = place_of(line);
    if (id == options_.id || !roster_.contains(id)) continue;
    links_.recall(id, address);
    neighbours_.recall(id);
  }
  discovery_.hurry(clock_.instant());
  if (replica_.has_begun()) return commit();  // This node may have a new name or address.
  if (rejoin_addresses_.empty()) {
    commit();
  } else {
    timeout_ = clock_.instant() + options_.first_start_timeout;
  }
}

std::vector<membership::Address> Joining::some_undialled(std::vector<membership::Address> homes) {
  std::erase_if(homes, [this](const auto& home) {
    return !rejoin_addresses_.contains(home) || std::ranges::contains(looked_at_, home);
  });
  return prng_.sample(std::move(homes), homes_at_once);
}

void Joining::dial_rejoin_addresses() {
  look_further_at_.reset();
  std::vector<membership::Address> homes{rejoin_addresses_.begin(), rejoin_addresses_.end()};
  if (introducers_.size() > limits::small_cluster_members_max) {
    homes = some_undialled(std::move(homes));
    // Most members may be behind routers. So this node also dials where it has met members, but
    // not in the first round: a thousand new hosts would all link to their inviter.
    const auto is_linked = [this](const auto& found) { return links_.is_up(found.second); };
    if (!looked_at_.empty() && std::ranges::none_of(found_, is_linked)) {
      std::vector<membership::Address> met;
      for (const auto& line : decode_meta_lines(places_met_)) met.push_back(place_of(line).second);
      std::ranges::move(some_undialled(std::move(met)), std::back_inserter(homes));
    }
    look_further_at_ = clock_.instant() + homes_pause;
    for (; looked_at_.size() + homes.size() > homes_dialled_max; looked_at_.pop_front()) {
      links_.stop_looking(looked_at_.front());
    }
  }
  for (auto& home : homes) links_.look_at(looked_at_.emplace_back(std::move(home)));
}

// ---- links --------------------------------------------------------------------------------------

void Joining::on_link_up(const LinkUp& link) {
  asked_.erase(link.peer);
  note_address(link.address, link.peer);
  note_address(links_.met_at(link.peer), link.peer);
  if (!save_places_at_) save_places_at_ = clock_.instant() + save_places_after;
  on_keys_proved(link.peer, link.keys);
  if (reunion_ && (reunion_->order.address == link.address ||
                   reunion_->order.address == links_.met_at(link.peer))) {
    reunite_with(link.peer);
  }
  // The peer has our introduction. If a roster has changed since, the next heartbeats tell.
  if (!link.continues) introduce_to(link.peer, true);
}

void Joining::on_link_down(core::NodeId peer) {
  unanswered_.erase(peer);
  parts_of_peers_.erase(peer);
  if (!next_roster_.contains(peer)) links_.forget(peer);
  discovery_.hurry(clock_.instant());
}

// Also of a peer that gets no link, because another process uses a copy of its data directory. If
// only one of them has the newest key, the other one must not get a new id with the old key.
void Joining::on_keys_proved(core::NodeId peer, std::span<const core::Bytes> keys) {
  if (!storage_.is_renewing() && next_roster_.set_keys(with_keys(peer, keys))) commit();
  drop_old_keys();
}

void Joining::on_refused(const PeerRefused& refused) {
  if (!refused.keys.empty()) on_keys_proved(refused.peer, refused.keys);
  if (refused.is_by_peer && refused.reason == LinkRefusal::other_key) on_newer_key_known();
  if (reunion_ && reunion_->order.address == refused.address) {
    give_up_reunion("no link to " + refused.address + ": " + text_of(refused));
  }
}

void Joining::on_dial_answered(const DialAnswered& answer) {
  note_address(answer.address, answer.peer);
  if (reunion_ && reunion_->order.address == answer.address && links_.is_up(answer.peer)) {
    reunite_with(answer.peer);
  }
}

void Joining::on_beacon(const BeaconReceived& beacon) {
  discovery_.on_beacon(beacon.from, misses_member(), clock_.instant());
}

void Joining::on_address_changed() {
  discovery_.hurry(clock_.instant());
  if (replica_.has_begun()) commit();
}

// In a large cluster one link is enough: the claims that come over it have the other addresses.
bool Joining::misses_member() const {
  if (is_large()) return neighbours_.linked().empty();
  const auto is_missing = [this](const auto& member) {
    return member.first != options_.id && !links_.is_up(member.first);
  };
  return !rejoin_addresses_.empty() || std::ranges::any_of(roster_.contacts(), is_missing);
}

core::Bytes Joining::places_met() const {
  std::set<std::string> lines;
  for (const auto id : links_.placed()) {
    if (const auto place = links_.met_at(id); !place.empty() && roster_.contains(id)) {
      lines.insert(core::to_text(id) + " " + place);
    }
  }
  return encode_meta_lines(lines);
}

void Joining::save_places_met() {
  save_places_at_.reset();
  // dial_rejoin_addresses() needs the stored places until this node has joined.
  if (introducers_.size() > limits::small_cluster_members_max) return;
  auto places = places_met();
  if (storage_.is_renewing() || places == places_met_) return;
  places_met_ = places;
  storage_.records.write_meta(ports::Meta::places_met, std::move(places));
}

membership::RosterContents Joining::roster_as_met(membership::PartSet parts) const {
  auto contents = roster_.contents(parts);
  for (auto& entry : contents.entries) {
    if (auto place = links_.met_at(entry.interval.id); !place.empty()) {
      entry.address = std::move(place);
    }
  }
  return contents;
}

void Joining::note_address(const membership::Address& address, core::NodeId peer) {
  if (!rejoin_addresses_.contains(address)) return;
  found_.insert_or_assign(address, peer);
  finish_rejoin();
}

// Only when the common roster is in force. Otherwise this node would start to acknowledge under the
// old one.
void Joining::finish_rejoin() {
  if (is_home()) set_rejoin_addresses({});
}

// A host that joins at the same time may have the address of a former member. With it alone, this
// node would start a cluster of two joiners. If no introducer is left, all of them must have
// successors here.
bool Joining::is_home() const {
  const auto is_member_at = [&](const membership::Address& address) {
    const auto found = found_.find(address);
    return found != found_.end() && found->second != options_.id && roster_.contains(found->second);
  };
  if (introducers_.size() == 0) return std::ranges::any_of(rejoin_addresses_, is_member_at);
  const auto is_introducer = [&](core::NodeId id) {
    return id != options_.id && introducers_.contains(id);
  };
  return std::ranges::any_of(roster_.ids(), is_introducer) || has_successors();
}

// Whether each introducer has come back under another id: there is a member at its address, or one
// of its name for each that had this name. Hosts move, and many are made from one image.
bool Joining::has_successors() const {
  if (roster_.size() == 1) return false;
  std::multiset<std::string> names;
  std::set<membership::Address> addresses;
  for (const auto& [id, member] : roster_.contacts()) {
    names.insert(member.name);
    addresses.insert(member.address);
  }
  return std::ranges::all_of(introducers_.contacts(), [&](const auto& entry) {
    const auto& [id, former] = entry;
    const auto name = names.find(former.name);
    const bool has_namesake = name != names.end();
    if (has_namesake) names.erase(name);
    return has_namesake || (!former.address.empty() && addresses.contains(former.address));
  });
}

void Joining::set_rejoin_addresses(Addresses rejoin_addresses) {
  if (rejoin_addresses == rejoin_addresses_) return;
  rejoin_addresses_ = std::move(rejoin_addresses);
  if (rejoin_addresses_.empty() && introducers_.size() > 0) {
    introducers_ = {};
    storage_.records.write_meta(ports::Meta::introducers, {});
  }
  storage_.records.write_meta(ports::Meta::rejoin_addresses, encode_meta_lines(rejoin_addresses_));
}

PeerTrust Joining::trust_of(core::NodeId id, core::BytesView key) const {
  if (next_roster_.membership_history().is_forgotten(id)) return PeerTrust::forgotten;
  for (const auto* const roster : {&next_roster_, &introducers_}) {
    if (!id) {
      const auto has_key = [&](const auto& entry) { return entry.second.key == key; };
      if (std::ranges::any_of(roster->contacts(), has_key)) return PeerTrust::member;
    } else if (const auto* const known = roster->find(id); known && !known->key.empty()) {
      const bool is_newest = core::meets(core::Guard::newest_key, known->key == key);
      return is_newest ? PeerTrust::member : PeerTrust::other_key;
    }
  }
  return PeerTrust::stranger;
}

// The other side may have ended a link long ago, while nothing got through. So the member must be
// alive, too. In a large cluster the link may lead through other members.
bool Joining::is_linked_to(core::BytesView key) const {
  const bool reaches_all = is_large() && !neighbours_.linked().empty();
  return std::ranges::any_of(roster_.ids(), [&](core::NodeId peer) {
    if (!reaches_all && !links_.is_up(peer)) return false;
    const auto* const contact = roster_.find(peer);
    const auto* const member = members_.members().find(peer);
    return contact != nullptr && contact->key == key && member != nullptr &&
           member->state == membership::MemberState::alive;
  });
}

// A peer cannot say itself which of its keys is the newest one: it may be a copy with an old key.
membership::Contact Joining::with_keys(core::NodeId peer, std::span<const core::Bytes> keys) const {
  const auto* known = next_roster_.find(peer);
  if (known == nullptr) known = introducers_.find(peer);
  auto member = known == nullptr ? membership::Contact{peer} : *known;
  membership::follow_keys(member, keys, clock_.hlc());
  return member;
}

void Joining::drop_old_keys() {
  const auto drop_if_old = [this](core::NodeId id, const core::Bytes& key) {
    const auto* const member = next_roster_.find(id);
    if (id == options_.id || member == nullptr || member->key == key) return;
    out_.at_once(DropLink{id, "it uses an old key of that member", true});
  };
  for (const auto id : links_.up()) {
    if (const auto keys = links_.keys_of(id); !keys.empty()) drop_if_old(id, keys.back());
  }
  if (next_roster_ == roster_) return;
  // Without a link, datagrams may still come from a copy.
  for (const auto& [id, former] : roster_.contacts()) {
    if (links_.keys_of(id).empty()) drop_if_old(id, former.key);
  }
}

bool Joining::hears(core::NodeId id) const {
  if (roster_.membership_history().find(id) != nullptr) return !is_forgotten(id);
  return links_.is_up(id) && !is_forgotten(id) && is_joiner();
}

bool Joining::is_growing() const {
  return !rejoin_addresses_.empty() || expects_host() || !unanswered_.empty() ||
         next_roster_.hash() != roster_.hash();
}

bool Joining::expects_host() const {
  return roster_.size() == 1 && !has_past() && clock_.hlc() < host_expected_;
}

// A delete that this node purges alone would not meet what that host has written before it.
void Joining::on_host_let_in() {
  if (storage_.is_renewing() || has_past()) return;
  host_expected_ = core::Hlc::from_ms(clock_.hlc().ms() + limits::host_expected_ms);
  storage_.records.write_meta(ports::Meta::host_expected,
                              core::little_endian(host_expected_.value));
}

// ---- introductions ------------------------------------------------------------------------------

stability::Position Joining::position() const {
  return {options_.id, next_roster_.membership_history(), tracker_.horizon_to_be(),
          tracker_.reach()};
}

// A node that must join through its rejoin addresses ignores all other nodes until it has done so
// or its timeout has ended. Otherwise it could join the wrong roster.
bool Joining::is_welcome(core::NodeId peer) const {
  if (!timeout_ || rejoin_addresses_.empty()) return true;
  return std::ranges::any_of(found_, [&](const auto& found) {
    return found.second == peer && rejoin_addresses_.contains(found.first);
  });
}

std::uint64_t Joining::uptime_ms() const {
  const auto uptime = clock_.uptime();
  return static_cast<std::uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(uptime).count());
}

membership::PartSet Joining::parts_to_send(core::NodeId peer) const {
  if (!is_large()) return membership::all_parts;
  const auto theirs = parts_of_peers_.find(peer);
  // Until the peer has told its hashes, assume that it has the same roster.
  if (theirs == parts_of_peers_.end()) return 0;
  return membership::parts_that_differ(parts_, theirs->second);
}

void Joining::introduce_to(core::NodeId peer, bool wants_answer) {
  if (storage_.is_renewing() || !is_welcome(peer)) return;
  if (wants_answer) {
    asked_.insert_or_assign(peer, clock_.instant());
    if (!has_past() && !roster_.contains(peer)) unanswered_.insert(peer);
  }
  const auto parts = parts_to_send(peer);
  Introduction ours{.self = members_.self(),
                    .horizon = storage_.stability.horizon(),
                    .reach = tracker_.reach(),
                    .roster = roster_as_met(parts),
                    .seen = storage_.origins.newest(peer),
                    .wants_answer = wants_answer,
                    .uptime_ms = uptime_ms()};
  if (is_large()) {
    ours.parts = parts_;
    ours.parts_sent = parts;
  } else if (!wants_answer) {
    for (const auto& member : members_.members().rows()) ours.members.push_back(member.claim());
  }
  out_.at_once(SendFrame{peer, {clock_.hlc(), std::move(ours)}});
}

void Joining::on_other_roster(core::NodeId peer) {
  if (links_.is_up(peer) && may_ask_again(peer)) introduce_to(peer, true);
}

bool Joining::may_ask_again(core::NodeId peer) const {
  const auto asked = asked_.find(peer);
  const auto pause = apart_.contains(peer) ? ask_strangers_after : ask_again_after;
  return asked == asked_.end() || clock_.instant() >= asked->second + pause;
}

// `seen` is our newest stamp that the peer knows. All stamps that a node sends are below its
// persisted lease. So if `seen` is at or above the lease at our start, and this process did not
// issue it, the store is an older copy. If the clock was set back, too, this process may have begun
// below `seen`, but it has issued nothing above its present lease.
bool Joining::has_gone_back_in_time(core::Hlc seen) const {
  if (seen == core::Hlc{} || seen < lease_at_start_) return false;
  const auto first = clock_.first_stamp();
  return !first || seen < *first || seen >= clock_.lease();
}

bool Joining::has_all_parts(core::NodeId peer, const Introduction& theirs) {
  if (theirs.parts.empty()) return true;
  parts_of_peers_.insert_or_assign(peer, theirs.parts);
  if ((membership::parts_that_differ(parts_, theirs.parts) & ~theirs.parts_sent) == 0) return true;
  introduce_to(peer, true);
  return false;
}

core::Result<std::optional<membership::Roster>> Joining::roster_of(core::NodeId peer,
                                                                   const Introduction& theirs) {
  const bool is_ours = theirs.parts == parts_ && roster_.contains(peer) &&
                       theirs.roster.history_id == roster_.membership_history().history_id();
  if (is_ours) return std::nullopt;
  auto roster = theirs.parts.empty()
                    ? membership::Roster::from(theirs.roster)
                    : roster_.rebuild(theirs.roster, theirs.parts_sent, theirs.parts);
  if (!roster) return std::unexpected(roster.error());
  if (roster->membership_history().find(peer) == nullptr) {
    return core::fail(core::Errc::malformed, "a roster that does not contain its sender");
  }
  if (theirs.parts.empty()) parts_of_peers_.insert_or_assign(peer, roster->parts());
  roster->set_keys(with_keys(peer, links_.keys_of(peer)));
  roster->set_contact({.id = peer, .inviter = links_.inviter_of(peer)});
  return *std::move(roster);
}

core::Result<void> Joining::on_introduction(core::NodeId peer, const Introduction& theirs,
                                            membership::Effects& effects) {
  if (theirs.self.id != peer) {
    return core::fail(core::Errc::unexpected, "an introduction in the name of another node");
  }
  if (!next_roster_.contains(peer) && is_forgotten(links_.inviter_of(peer))) {
    return core::fail(core::Errc::refused, "the member that has let it in was forgotten");
  }
  if (!has_all_parts(peer, theirs)) return {};
  const auto other = roster_of(peer, theirs);
  if (!other) return std::unexpected(other.error());
  const auto& roster = other->has_value() ? **other : roster_;
  if (!theirs.wants_answer) unanswered_.erase(peer);
  // A horizon in the future would drop recent records. Ignored without an error, since our clock
  // may be the wrong one.
  if (std::max(theirs.horizon, theirs.reach) > clock_.hlc()) return {};
  if (storage_.is_renewing() || !is_welcome(peer)) return {};
  if (has_gone_back_in_time(theirs.seen)) {
    // This store may be older than the membership of the peer, and then knows no way to it.
    auto rejoin_addresses = rejoin_addresses_from_here();
    if (!theirs.self.address.empty()) rejoin_addresses.insert(theirs.self.address);
    renew_shared("its store is an older copy: peers hold records of it that it does not remember",
                 std::move(rejoin_addresses));
    return {};
  }
  if (other->has_value()) {
    if (auto fine = forget_invitees(roster); !fine) return fine;
  }
  const auto met = stability::merge_histories(
      position(), {peer, roster.membership_history(), theirs.horizon, theirs.reach});
  std::optional<membership::Roster> next;
  const bool has_news =
      other->has_value() || met.membership_history != next_roster_.membership_history();
  if (met.relation == Relation::one && has_news) {
    next = next_roster_;
    if (auto fine = next->follow(met.membership_history, roster); !fine) return fine;
    // A node with a new id may know newer keys from before.
    if (introducers_.size() > 0) {
      if (auto fine = next->follow(met.membership_history, introducers_); !fine) return fine;
    }
  }
  auto news = theirs.members;
  news.insert(news.begin(), theirs.self);
  if (auto added = members_.add(news, clock_.instant(), effects); !added) return added;

  // Every check has passed. From here on nothing can fail.
  if (met.relation == Relation::we_renew) {
    out_.notice(core::Severity::alarm, "roster",
                "this node was forgotten by the other members; to let it return, type starling "
                "invite on one of them, and starling join --keep-data INVITATION here");
    return {};
  }
  if (met.relation == Relation::separate) log_separate(peer);
  if (met.relation == Relation::one) unite(met, std::move(next));
  answer(peer, theirs, met.relation);
  return {};
}

// Answers when the changes of this turn are durable, with the roster that is then in force.
void Joining::answer(core::NodeId peer, const Introduction& theirs, Relation relation) {
  const bool awaits_host = relation == Relation::awaits_host;
  if (!theirs.wants_answer && !(awaits_host && may_ask_again(peer))) return;
  introduce_when_committed(peer, awaits_host);
}

void Joining::introduce_when_committed(core::NodeId peer, bool wants_answer) {
  if (is_change_waiting_) {
    answers_waiting_.insert_or_assign(peer, wants_answer);
    return;
  }
  out_.after_synced([this, peer, wants_answer] {
    if (links_.is_up(peer)) introduce_to(peer, wants_answer);
  });
}

void Joining::log_separate(core::NodeId peer) {
  apart_.insert(peer);
  const auto now = clock_.instant();
  if (logged_separate_at_ && now < *logged_separate_at_ + alarm_pause) return;
  logged_separate_at_ = now;
  const auto* member = members_.members().find(peer);
  const auto whom =
      member != nullptr ? member->name + " at " + member->address : core::to_text(peer);
  out_.notice(core::Severity::alarm, "roster",
              "this node and " + whom +
                  " belong to separate rosters and exchange no data. To unite them, type on each "
                  "node of one side: starling reunite ADDRESS, with an address of the other side");
}

// Two members with the same name usually mean that a host lost its disk and joined again. Its old
// id then holds the horizon back.
void Joining::log_namesakes() {
  if (std::exchange(has_logged_namesakes_, true)) return;
  for (const auto& [id, member] : next_roster_.contacts()) {
    if (id == options_.id || member.name != options_.name) continue;
    out_.notice(core::Severity::warning, "roster",
                "this node joins as " + membership::called(self()) + ", but " +
                    membership::called(member) +
                    " is already a member. If no host runs under that id any more, type: starling "
                    "forget " +
                    core::to_text(id));
  }
}

// Whoever has a copy of a data directory can vouch for others, until a newer key is known. Nobody
// but the operator of this node can tell them from those that were invited.
void Joining::log_vouched_for(const membership::Roster& next) {
  for (const auto& [id, member] : next.contacts()) {
    const bool is_present = member.inviter == options_.id;
    const bool is_by_us = is_present || member.inviter == former_origin_;
    const bool is_new = !next_roster_.contains(id) && !introducers_.contains(id);
    if (!member.inviter || !is_by_us || !is_new || id == options_.id) continue;
    out_.notice(is_present ? core::Severity::info : core::Severity::warning, "roster",
                membership::called(member) +
                    " has joined with a key of this node, as an invited host or as a copy; if it "
                    "is neither of yours, type starling forget " +
                    core::to_text(id) + " --expel" +
                    (is_present ? ", and then starling rotate-key here" : ""));
  }
}

// ---- the roster ---------------------------------------------------------------------------------

// Both sides do this before they unite their rosters, because the union no longer shows who knew
// what. The side that was unaware would otherwise feed the invitees until it hears of the other.
core::Result<void> Joining::forget_invitees(const membership::Roster& theirs) {
  if (!core::holds(core::Guard::expelled_invitees)) return {};
  auto invitees = membership::invitees_of_expelled(next_roster_, theirs);
  const auto ours = membership::invitees_of_expelled(theirs, next_roster_);
  if (!std::ranges::contains(ours, options_.id)) {
    invitees.insert(invitees.end(), ours.begin(), ours.end());
  }
  if (invitees.empty()) return {};
  const auto* const there = theirs.find(invitees.front());
  auto whom = membership::called(there != nullptr ? *there : *next_roster_.find(invitees.front()));
  if (invitees.size() > 1) whom += " and " + std::to_string(invitees.size() - 1) + " more";
  auto membership_history = next_roster_.membership_history();
  // One side has never heard of them, so no horizon has passed a record of theirs.
  for (const auto id : invitees) membership_history.forget(id, {}, true);
  if (auto fine = next_roster_.follow(std::move(membership_history)); !fine) return fine;
  for (const auto id : invitees) drop_member(id);
  commit();
  out_.notice(core::Severity::warning, "roster",
              "this node forgets " + whom +
                  ": the key of an expelled node was used to join. If such a host is yours, type "
                  "starling invite here, and starling join --keep-data INVITATION there");
  return {};
}

void Joining::unite(const stability::MergedHistory& met, std::optional<membership::Roster> next) {
  const auto id = options_.id;
  const auto since = met.membership_history.find(id)->since;
  // Our clock must reach the beginning of our membership interval: earlier stamps would not count.
  if (!clock_.observe(since)) {
    out_.notice(
        core::Severity::alarm, "roster",
        "cannot join yet: this node's clock is too far behind the other members; correct it");
    return;
  }
  if (tracker_.shows_copy(met.horizon, since)) return on_copy_found();
  if (!next && met.horizon == tracker_.horizon_to_be()) return;
  // A horizon is persisted with the roster under which it has moved. A forgotten member must not
  // get its key back by a restart.
  const auto& before = next_roster_.membership_history();
  const bool may_wait = met.horizon == tracker_.horizon_to_be() &&
                        *before.find(id) == *met.membership_history.find(id) &&
                        before.history_id() == met.membership_history.history_id() &&
                        before.forgotten() == met.membership_history.forgotten();
  if (next) take_members(*std::move(next));
  if (met.horizon < tracker_.horizon_to_be()) return start_over(met.horizon);
  tracker_.raise_horizon(met.horizon);
  may_wait ? commit_soon() : commit();
}

void Joining::take_members(membership::Roster next) {
  const auto id = options_.id;
  const bool are_we_new = next_roster_.size() == 1 && next.size() > 1;
  for (const auto& interval : next.membership_history().forgotten()) {
    if (!next_roster_.membership_history().is_forgotten(interval.id)) drop_member(interval.id);
  }
  log_vouched_for(next);
  // The peer has met these members there, which need not be where they say that they are. In a
  // large cluster this node will dial only a few of them.
  if (next.size() <= limits::small_cluster_members_max) {
    for (const auto& [member, contact] : next.contacts()) {
      const bool is_new = member != id && !next_roster_.contains(member);
      if (is_new && !contact.address.empty() && links_.met_at(member).empty()) {
        links_.recall(member, contact.address);
      }
    }
  }
  next_roster_ = std::move(next);
  if (are_we_new) log_namesakes();
}

// The tree lacks the records that our own, larger horizon had passed. The restart counts the store
// again under the new horizon.
void Joining::start_over(core::Hlc horizon) {
  if (!replica_.begin_renewing()) return;
  auto& records = storage_.records;
  records.write_meta(ports::Meta::roster, next_roster_.encode());
  records.write_meta(ports::Meta::horizon, core::little_endian(horizon.value));
  records.write_meta(ports::Meta::completeness, core::little_endian(0));
  out_.after_synced(
      RestartProcess{options_.name +
                     " has joined other nodes and restarts to read its store under their horizon"});
}

void Joining::commit_soon() {
  const bool is_too_soon = commit_at_ && clock_.instant() < *commit_at_ + limits::roster_pause;
  if (roster_.size() < limits::roster_together_from || !is_too_soon) return commit();
  drop_old_keys();
  is_change_waiting_ = true;
}

void Joining::commit() {
  persist_roster();
  is_change_waiting_ = false;
  for (const auto& [peer, wants_answer] : std::exchange(answers_waiting_, {})) {
    introduce_when_committed(peer, wants_answer);
  }
}

void Joining::persist_roster() {
  timeout_.reset();
  // An operator may name a member as `starling members` shows it.
  next_roster_.set_contact(self());
  for (const auto& member : members_.members().rows()) {
    next_roster_.set_contact({member.id, member.name, member.address});
  }
  drop_old_keys();
  if (next_roster_ == persisted_) return;
  persisted_ = next_roster_;
  commit_at_ = clock_.instant();
  const bool is_void = stability::starts_from_nothing(options_.id, roster_.membership_history(),
                                                      next_roster_.membership_history());
  if (is_void) tracker_.start_from_nothing();
  storage_.records.write_meta(ports::Meta::roster, next_roster_.encode());
  // Persist first: if power loss took back a roster that others know, the horizon could move
  // without its new members.
  out_.after_synced([this, next = next_roster_]() mutable {
    if (storage_.is_renewing()) return;
    set_roster(std::move(next));
    const auto now = clock_.instant();
    discovery_.hurry(now);
    if (!save_places_at_) save_places_at_ = now + save_places_after;
    if (!is_large()) return;
    // Heartbeats would take some seconds for each step from neighbour to neighbour.
    for (const auto peer : neighbours_.linked()) {
      const auto theirs = parts_of_peers_.find(peer);
      if (theirs == parts_of_peers_.end() || theirs->second != parts_) introduce_to(peer, true);
    }
  });
}

void Joining::set_roster(membership::Roster roster) {
  const auto former = std::exchange(roster_, std::move(roster));
  hash_of_keys_ = roster_.hash_of_keys();
  parts_ = roster_.parts();
  neighbours_.on_roster(roster_);
  for (const auto& [id, member] : roster_.contacts()) {
    if (id != options_.id && !former.contains(id)) neighbours_.on_address(id, member.address);
  }
  replica_.begin_serving();
  // Completeness that was never sent does not cover the new members.
  storage_.stability.forget_above(tracker_.told());
  storage_.stability.set_membership_history(roster_.membership_history());
  std::erase_if(unanswered_, [this](core::NodeId id) { return roster_.contains(id); });
  finish_rejoin();
}

void Joining::end_turn() {
  if (tracker_.has_found_copy()) on_copy_found();
  if (storage_.is_renewing()) return;
  if (storage_.has_lost() && clock_.instant() >= next_loss_at_) note_loss();
  if (is_large() && rejoin_addresses_.empty()) {
    for (; !looked_at_.empty(); looked_at_.pop_front()) links_.stop_looking(looked_at_.front());
  }
  if (!tracker_.wants_history_id() || is_growing()) return;
  next_roster_.begin();
  commit();
}

void Joining::note_loss() {
  storage_.on_loss_recorded();
  next_loss_at_ = clock_.instant() + loss_pause;
  const auto lost = clock_.hlc();
  auto membership_history = next_roster_.membership_history();
  membership_history.add({.id = options_.id, .lost = lost});
  if (!next_roster_.follow(std::move(membership_history))) return;
  // This node knows which keys are corrupt and never reports them as absent, so it may stay
  // current.
  if (storage_.stability.is_current()) tracker_.declare_complete(lost);
  commit();
}

void Joining::drop_member(core::NodeId id) {
  members_.forget(id);
  unanswered_.erase(id);
  links_.forget(id);
  if (links_.is_up(id) || roster_.contains(id)) {
    out_.at_once(DropLink{id, "it was forgotten", true});
  }
}

void Joining::on_changed(const membership::Changed& change) {
  const auto* member = members_.members().find(change.id);
  if (member == nullptr) return;
  const bool is_news = next_roster_.set_contact({member->id, member->name, member->address});
  if (is_news && replica_.has_begun()) commit_soon();
  // A member that has left will be back: most of them restart. It may have no way to this node, so
  // this node must go on dialling.
  if (next_roster_.contains(change.id)) {
    neighbours_.on_address(change.id, member->address);
  } else {
    links_.forget(change.id);
  }
}

// ---- time ---------------------------------------------------------------------------------------

void Joining::on_time() {
  const auto now = clock_.instant();
  if (timeout_ && now >= *timeout_) {
    out_.notice(core::Severity::warning, "roster",
                "no member answered in time: this node starts a roster of its own");
    commit();
    for (const auto peer : links_.up()) introduce_to(peer, true);
  }
  if (reunion_ && now >= reunion_->until) {
    give_up_reunion("no node answers at " + reunion_->order.address);
  }
  if (const auto next = discovery_.next_deadline(); next && now >= *next) {
    discovery_.on_time(misses_member(), now);
  }
  if (save_places_at_ && now >= *save_places_at_) save_places_met();
  if (look_further_at_ && now >= *look_further_at_) dial_rejoin_addresses();
  const bool is_due = is_change_waiting_ && now >= *commit_at_ + limits::roster_pause;
  if (is_due && !storage_.is_renewing()) commit();
}

std::optional<core::Instant> Joining::next_deadline() const {
  auto next = timeout_;
  if (reunion_ && (!next || reunion_->until < *next)) next = reunion_->until;
  if (const auto look = discovery_.next_deadline(); look && (!next || *look < *next)) next = look;
  if (save_places_at_ && (!next || *save_places_at_ < *next)) next = save_places_at_;
  if (storage_.has_lost() && (!next || next_loss_at_ < *next)) next = next_loss_at_;
  return next;
}

}
