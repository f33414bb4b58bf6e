#include "node/roster/joining.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "membership/images.h"
#include "membership/key_line.h"
#include "node/limits.h"
#include "node/overlay/refused_peers.h"
#include "node/roster/removal_texts.h"
#include "stability/returns.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;
using membership::Introduction;
using stability::Relation;

constexpr core::Duration ask_again_after = 2s;
constexpr core::Duration ask_strangers_after = 30s;  // For nodes of a separate roster.
constexpr core::Duration alarm_pause = 1min;
constexpr core::Duration loss_pause = 10s;  // Each loss resets the frontiers of all members.
// Many links come up at the same time; the addresses where members were met are written together.
constexpr core::Duration save_addresses_after = 5s;
// A joiner first tries its neighbours, or a thousand new hosts would all link to their inviter.
constexpr core::Duration dial_inviter_after = 2s;
// A hub that is only restarting is back by then.
constexpr core::Duration dial_absent_hubs_after = 1min;

// Why a node takes a new id if the horizon has passed what its store has acknowledged.
constexpr auto copy_has_acknowledged = "another process is using a copy of its data directory";

// See decode_last_addresses().
std::string address_line(core::NodeId id, const membership::Address& address) {
  return core::to_text(id) + " " + address;
}

// Whether a merge with `theirs` would give the member another key.
bool replaces_key_of(const membership::Contact& member, const membership::Roster& theirs) {
  const auto* const there = theirs.find(member.id);
  if (there == nullptr || member.key.empty()) return false;
  auto merged = member;
  membership::combine_keys(merged, *there);
  return merged.key != member.key;
}

// If a host has joined an absent one, merge_histories() has removed it as absent, too. `one` is the
// roster that lists it, and `other` has never heard of it.
void add_return_keys(membership::Roster& merged, const membership::Roster& one,
                     const membership::Roster& other) {
  for (const auto& [id, member] : one.contacts()) {
    if (other.membership_history().find(id) == nullptr && !merged.contains(id))
      merged.add_return_key(member);
  }
}

}

Joining::Joining(Shared& shared, HorizonTracker& tracker, membership::Membership& members,
                 Neighbours& neighbours, ReadinessTracker& readiness, const Persisted& persisted,
                 core::Prng prng)
    : shared_{shared},
      tracker_{tracker},
      members_{members},
      neighbours_{neighbours},
      readiness_{readiness},
      identity_{persisted.identity},
      rosters_{shared, tracker, members, neighbours, persisted, [this] { on_committed(); }},
      upgrades_{shared, members, persisted},
      discovery_{out_, links_, prng.fork("discovery")},
      last_addresses_{persisted.last_addresses} {}

void Joining::start() {
  // Only this process knows which records have come from peers since.
  if (std::exchange(identity_.early_writes, {}).origin) save_identity();
  for (const auto& [id, member] : rosters_.committed().contacts()) {
    if (id != options_.id) neighbours_.on_address(id, member.address);
  }
  // A node that was told to return later still has its old id.
  const bool may_be_removed = is_returning() || !is_alone();
  for (const auto& [id, address] : decode_last_addresses(last_addresses_)) {
    if (id == options_.id) continue;
    if (rosters_.committed().contains(id)) links_.recall(id, address);
    if (!rosters_.committed().return_key(id).empty()) absent_hubs_.add(id, address);
    if (may_be_removed && !rosters_.committed().membership_history().find(id))
      unlisted_member_.emplace(id, address);
  }
  if (unlisted_member_) links_.look_at(unlisted_member_->second);
  if (is_joiner() && is_large()) {
    dial_addresses_at_ = clock_.instant() + dial_inviter_after;
  } else {
    dial_last_addresses();
  }
  discovery_.hurry(clock_.instant());
  commit();  // This node may be new, or have a new name or address.
}

// ---- links --------------------------------------------------------------------------------------

void Joining::on_link(core::NodeId peer, LinkChange change) {
  if (change == LinkChange::up || change == LinkChange::resumed) {
    on_link_up(links_.details_of(peer));
  } else if (change == LinkChange::paused) {
    on_link_paused(peer);
  }
}

void Joining::on_link_up(const LinkUp& link) {
  asked_.erase(link.peer);
  if (!save_addresses_at_) save_addresses_at_ = clock_.instant() + save_addresses_after;
  on_keys_proved(link.peer, link.keys);
  if (meeting_ && (meeting_->request.address == link.address ||
                   meeting_->request.address == links_.met_at(link.peer))) {
    meet_with(link.peer);
  }
  // The peer has our introduction. The next heartbeats show whether a roster has changed since.
  // An expulsion cannot wait for them, because rumours wait for it.
  if (!link.continues || !links_.knows_expulsions(link.peer)) introduce_to(link.peer, true);
}

void Joining::on_link_paused(core::NodeId peer) {
  may_have_sent_writes_ = true;
  parts_of_peers_.erase(peer);
  whole_roster_due_at_.erase(peer);
  if (!rosters_.newest().contains(peer)) links_.forget(peer);
  discovery_.hurry(clock_.instant());
}

// Also of a peer that gets no link, because another process uses a copy of its data directory. If
// only one of them has the newest key, the other one must not get a new id with the old key.
void Joining::on_keys_proved(core::NodeId peer, std::span<const core::Bytes> keys) {
  if (!storage_.is_renewing() && rosters_.newest().set_keys(with_keys(peer, keys))) commit();
  rosters_.drop_old_keys();
}

void Joining::on_refused(const PeerRefused& refused) {
  if (!refused.keys.empty()) on_keys_proved(refused.peer, refused.keys);
  if (refused.is_by_peer && refused.reason == LinkRefusal::other_key) on_newer_key_known();
  if (refused.is_by_peer && is_temporary(refused.reason)) must_rejoin_ = true;
  // A node that is leaving must not come back under another id. Its leave fails first.
  const bool is_staying =
      replica_.writer.refusal() != Refusal::leaving && replica_.writer.refusal() != Refusal::left;
  if (refused.is_by_peer && refused.reason == LinkRefusal::absent && is_staying)
    renew_after_removal(refused);
  if (!meeting_ || meeting_->request.address != refused.address) return;
  // Only by dialling that member again can this node learn when it may return.
  const bool must_wait = refused.is_by_peer && refused.reason == LinkRefusal::return_later;
  if (must_wait && !storage_.is_renewing()) {
    save_address_of_refuser(refused);
    if (roster().contains(refused.peer)) {
      links_.recall(refused.peer, refused.address);
      neighbours_.recall(refused.peer);
    } else {
      if (unlisted_member_) links_.stop_looking(unlisted_member_->second);
      unlisted_member_.emplace(refused.peer, refused.address);
      links_.look_at(refused.address);
    }
    if (is_staying) return end_meeting(true, rejoin_text(refused));
  }
  end_meeting(false, "no link to " + refused.address + ": " + text_of(refused, is_alone()));
}

// The beacons of a forgotten host must not make healthy members report a failed dial.
bool Joining::is_worth_reporting(const PeerRefused& refused) const {
  return refused.peer || !discovery_.is_volunteer_for(refused.address);
}

void Joining::on_dial_answered(const DialAnswered& answer) {
  if (meeting_ && meeting_->request.address == answer.address && links_.is_up(answer.peer)) {
    // The link runs over another connection, which may be dead already.
    links_.recall(answer.peer, answer.address);
    save_addresses_at_ = clock_.instant() + save_addresses_after;
    meet_with(answer.peer);
  }
}

void Joining::on_beacon(const BeaconReceived& beacon) {
  // A VPN can carry broadcasts, and each of them would then bring a spared link back.
  const auto is_spared_sender = [&](const membership::Member& member) {
    return member.address == beacon.from && neighbours_.is_spared(member.id);
  };
  if (std::ranges::any_of(members_.members().rows(), is_spared_sender)) return;
  // The sender may know no current address, or have no other way to a hub than through this site.
  const bool is_searching =
      misses_member() || neighbours_.misses_neighbour() || neighbours_.acts_as_spoke();
  discovery_.on_beacon(beacon.from, is_searching, roster().size(), clock_.instant());
}

void Joining::on_address_changed() {
  discovery_.hurry(clock_.instant());
  if (replica_.has_begun()) commit();
}

// In a large cluster one link that leads out is enough: its claims have the other addresses. But
// if all addresses have changed during a partition, each part knows only its own.
bool Joining::misses_member() const {
  if (is_large()) return neighbours_.isolated_since() || neighbours_.is_first_of_minority();
  const auto is_missing = [this](const auto& member) {
    const auto id = member.first;
    return id != options_.id && !links_.is_up(id) && !neighbours_.is_spared(id);
  };
  return std::ranges::any_of(rosters_.committed().contacts(), is_missing);
}

void Joining::remember_if_hub(core::NodeId id) {
  using membership::Role;
  const auto* const member = roster().find(id);
  if (member == nullptr) return;
  const auto role = neighbours_.permanent_role_of(id);
  // If all members have restarted since it was last seen, nobody knows its role.
  const bool may_be_hub =
      role == Role::unknown && members_.self().role != Role::unknown && neighbours_.has_dialled(id);
  if (role != Role::hub && !may_be_hub) return;
  const auto met_at = links_.met_at(id);
  absent_hubs_.add(id, met_at.empty() ? member->address : met_at);
}

bool Joining::needs_absent_hubs() const {
  const auto since = neighbours_.isolated_since();
  if (!since || clock_.instant() < *since + dial_absent_hubs_after) return false;
  // A host that has left or was forgotten must not draw them into its roster.
  if (replica_.writer.refusal() == Refusal::left) return false;
  return !readiness_.forgotten_by();
}

void Joining::dial_last_addresses() {
  dial_addresses_at_.reset();
  for (const auto& [id, address] : decode_last_addresses(last_addresses_)) {
    if (id != options_.id && roster().contains(id) && !links_.is_up(id)) neighbours_.recall(id);
  }
}

// That need not be where they say that they are. In a large cluster this node dials only a few.
void Joining::recall_addresses_in(const membership::Roster& theirs) {
  if (is_large() || theirs.size() > limits::small_cluster_members_max) return;
  for (const auto& [id, contact] : theirs.contacts()) {
    if (id == options_.id || is_forgotten(id) || contact.address.empty()) continue;
    const bool is_new = is_joiner() || !rosters_.newest().contains(id);
    if (is_new && links_.met_at(id).empty()) links_.recall(id, contact.address);
  }
}

core::Bytes Joining::last_addresses() const {
  std::set<std::string> lines;
  for (const auto id : links_.contact_ids()) {
    if (const auto address = links_.met_at(id);
        !address.empty() && rosters_.committed().contains(id)) {
      lines.insert(address_line(id, address));
    }
  }
  if (unlisted_member_ && !rosters_.committed().contains(unlisted_member_->first))
    lines.insert(address_line(unlisted_member_->first, unlisted_member_->second));
  for (const auto& [id, address] : absent_hubs_.all()) lines.insert(address_line(id, address));
  return encode_meta_lines(lines);
}

// The member may have moved or joined while this node was away, and be the only way back.
void Joining::save_address_of_refuser(const PeerRefused& refused) {
  if (!was_dialled(refused)) return;
  std::set<std::string> lines{address_line(refused.peer, refused.address)};
  for (const auto& [id, address] : decode_last_addresses(last_addresses_)) {
    if (id != refused.peer && rosters_.newest().contains(id))
      lines.insert(address_line(id, address));
  }
  for (const auto& [id, address] : absent_hubs_.all()) lines.insert(address_line(id, address));
  last_addresses_ = encode_meta_lines(lines);
  storage_.records.write_meta(ports::Meta::last_addresses, core::Bytes{last_addresses_});
}

void Joining::save_last_addresses() {
  save_addresses_at_.reset();
  if (is_joiner()) return;  // After a restart, it still needs the address of its inviter.
  auto addresses = last_addresses();
  if (storage_.is_renewing() || addresses == last_addresses_) return;
  last_addresses_ = addresses;
  storage_.records.write_meta(ports::Meta::last_addresses, std::move(addresses));
}

membership::RosterContents Joining::roster_as_met(membership::PartSet parts) const {
  auto contents = rosters_.committed().contents(parts);
  for (auto& entry : contents.entries) {
    if (auto address = links_.met_at(entry.interval.id); !address.empty()) {
      entry.address = std::move(address);
    }
  }
  return contents;
}

PeerTrust Joining::trust_of(core::NodeId id, core::BytesView key) const {
  if (rosters_.newest().membership_history().is_forgotten(id)) return PeerTrust::forgotten;
  const auto& roster = rosters_.newest();
  if (!id) {
    const auto has_key = [&](const auto& entry) { return entry.second.key == key; };
    if (std::ranges::any_of(roster.contacts(), has_key)) return PeerTrust::member;
  } else if (const auto* const known = roster.find(id); known && !known->key.empty()) {
    if (core::meets(core::Guard::newest_key, known->key == key)) return PeerTrust::member;
    return membership::has_had_key(*known, key) ? PeerTrust::other_key : PeerTrust::unknown_key;
  }
  return PeerTrust::stranger;
}

std::string Joining::name_of(core::NodeId id) const {
  const auto* const contact = roster().find(id);
  return contact != nullptr && !contact->name.empty() ? contact->name : core::to_text(id);
}

Readmission Joining::readmission_of(core::NodeId id) const {
  const auto& roster = rosters_.newest();
  const auto& history = roster.membership_history();
  const auto image = membership::valid_image(roster, id);
  const bool is_absent = history.removal_reason(id) == stability::RemovalReason::absent;
  Readmission readmission{.key = core::Bytes{roster.return_key(id)}, .image_key = image.key};
  readmission.must_wait =
      is_absent && storage_.stability.horizon() < history.find(id)->returns_after;
  // A host that has not noticed that it has started from its image still uses this id. But so does
  // the host from which the image was made, and an operator may have forgotten that on purpose.
  if (readmission.key.empty() && (is_absent || image.kind == membership::Image::Kind::reused))
    readmission.key = image.key;
  return readmission;
}

std::size_t Joining::count_earlier_ids() const {
  if (!has_started_as_joiner_) return 0;
  return membership::count_earlier_ids(roster(), *roster().find(options_.id));
}

// The other side may have ended a link long ago, while nothing got through. So the member must be
// alive, too. The link to a distant member leads through others, but not through those at a site
// that is cut off.
bool Joining::is_linked_to(core::BytesView key) const {
  return std::ranges::any_of(rosters_.committed().ids(), [&](core::NodeId peer) {
    const bool is_behind_others = neighbours_.is_distant(peer) && !neighbours_.isolated_since();
    if ((!is_behind_others && !links_.is_up(peer)) || apart_.contains(peer)) return false;
    const auto* const contact = rosters_.committed().find(peer);
    const auto* const member = members_.members().find(peer);
    return contact != nullptr && contact->key == key && member != nullptr &&
           member->state == membership::MemberState::alive;
  });
}

// A peer cannot say itself which of its keys is the newest one: it may be a copy with an old key.
membership::Contact Joining::with_keys(core::NodeId peer, std::span<const core::Bytes> keys) const {
  const auto* known = rosters_.newest().find(peer);
  auto member = known == nullptr ? membership::Contact{peer} : *known;
  membership::follow_keys(member, keys, clock_.hlc());
  return member;
}

bool Joining::hears(core::NodeId id) const {
  if (rosters_.committed().membership_history().find(id) != nullptr) return !is_forgotten(id);
  return links_.is_up(id) && !is_forgotten(id) && is_joiner();
}

// ---- introductions ------------------------------------------------------------------------------

stability::Position Joining::position() const {
  return {options_.id, rosters_.newest().membership_history(), tracker_.horizon_to_be(),
          tracker_.reach(), storage_.stability.is_current()};
}

membership::PartSet Joining::parts_to_send(core::NodeId peer) const {
  if (!is_large()) return membership::all_parts;
  const auto theirs = parts_of_peers_.find(peer);
  // Until the peer has sent its hashes, assume that it has the same roster.
  if (theirs == parts_of_peers_.end()) return 0;
  return membership::parts_that_differ(rosters_.parts(), theirs->second);
}

void Joining::introduce_to(core::NodeId peer, bool wants_answer) {
  if (storage_.is_renewing()) return;
  if (wants_answer) asked_.insert_or_assign(peer, clock_.instant());
  shared_.send_frame(peer, introduction_for(peer, parts_to_send(peer), wants_answer));
}

Introduction Joining::introduction_for(core::NodeId peer, membership::PartSet parts,
                                       bool wants_answer) const {
  const auto seen = std::max(storage_.origins.newest(peer), storage_.refused_origins.newest(peer));
  Introduction ours{.self = members_.self(),
                    .horizon = storage_.stability.horizon(),
                    .reach = tracker_.reach(),
                    .roster = roster_as_met(parts),
                    .seen = seen,
                    .wants_answer = wants_answer};
  ours.is_current = storage_.stability.is_current();
  // A returning node learns the horizon together with the members that joined meanwhile. Beside its
  // old roster, that horizon would seem to have moved without them, and would cut them off.
  if (!ours.is_current && rosters_.newest().hash() != rosters_.committed().hash())
    ours.horizon = ours.reach = {};
  if (is_large()) {
    ours.parts = rosters_.parts();
    ours.parts_sent = parts;
  }
  return ours;
}

void Joining::on_other_roster(core::NodeId peer) {
  if (links_.is_up(peer) && may_ask_again(peer)) introduce_to(peer, true);
}

bool Joining::may_ask_again(core::NodeId peer) const {
  const auto asked = asked_.find(peer);
  const auto pause = apart_.contains(peer) ? ask_strangers_after : ask_again_after;
  return asked == asked_.end() || clock_.instant() >= asked->second + pause;
}

// `seen` is our newest stamp that the peer knows. A stamp leaves its node only when it is durable.
// So if this store has never issued it, the store is an older copy.
bool Joining::has_gone_back_in_time(core::Hlc seen) const {
  return seen != core::Hlc{} && !replica_.writer.runs().may_have_issued(seen);
}

bool Joining::has_all_parts(core::NodeId peer, const Introduction& theirs) {
  if (theirs.parts.empty()) return true;
  parts_of_peers_.insert_or_assign(peer, theirs.parts);
  if ((membership::parts_that_differ(rosters_.parts(), theirs.parts) & ~theirs.parts_sent) == 0)
    return true;
  introduce_to(peer, true);
  return false;
}

core::Result<std::optional<membership::Roster>> Joining::roster_of(core::NodeId peer,
                                                                   const Introduction& theirs) {
  if (theirs.parts == rosters_.parts() && rosters_.committed().contains(peer)) return std::nullopt;
  auto roster =
      STARLING_TRY(theirs.parts.empty() ? membership::Roster::from(theirs.roster)
                                        : rosters_.committed().rebuild(
                                              theirs.roster, theirs.parts_sent, theirs.parts));
  if (roster.membership_history().find(peer) == nullptr) {
    return core::fail(core::Errc::malformed, "a roster that does not contain its sender");
  }
  if (theirs.parts.empty()) parts_of_peers_.insert_or_assign(peer, roster.parts());
  roster.set_keys(with_keys(peer, links_.keys_of(peer)));
  roster.set_contact({.id = peer, .inviter = links_.inviter_of(peer)});
  if (roster.contains(peer) && !rosters_.newest().contains(peer))
    roster.set_image(peer, membership::image_on_admission(rosters_.newest(), *roster.find(peer)));
  return roster;
}

core::Result<void> Joining::on_introduction(core::NodeId peer, const Introduction& theirs,
                                            membership::Effects& effects) {
  if (theirs.self.id != peer) {
    return core::fail(core::Errc::unexpected, "an introduction on behalf of another node");
  }
  // A host that returns on its old key has its own former id as its inviter.
  const auto inviter = links_.inviter_of(peer);
  if (!rosters_.newest().contains(peer) && is_forgotten(inviter) &&
      !readmission_of(inviter).has_key()) {
    return core::fail(core::Errc::refused, "the member that admitted it was forgotten");
  }
  if (!has_all_parts(peer, theirs)) return {};
  const auto other = STARLING_TRY(roster_of(peer, theirs));
  const auto& roster = other.has_value() ? *other : rosters_.committed();
  // The parts that were not sent are copied from our own roster. An expelled host can plant an
  // entry there and cancel it out of the hash, so that the peer would seem to vouch for it.
  const bool is_whole = theirs.parts.empty() || theirs.parts_sent == membership::all_parts;
  if (!is_whole && membership::has_missed_expulsion(rosters_.newest(), roster)) {
    request_whole_roster(peer, theirs.parts);
    return {};
  }
  auto merged = check_and_merge(theirs, other, effects);
  if (merged && !membership::has_missed_expulsion(roster, rosters_.newest()))
    links_.on_expulsions_shown(peer);
  if (!membership::has_missed_expulsion(rosters_.newest(), roster))
    whole_roster_due_at_.erase(peer);
  return merged;
}

// A peer sends the parts whose hashes differ, so the request claims a different hash for each part.
void Joining::request_whole_roster(core::NodeId peer, membership::PartHashes theirs) {
  if (storage_.is_renewing()) return;
  // If the merge keeps failing, each answer would lead to the next request.
  auto& due_at = whole_roster_due_at_[peer];
  if (clock_.instant() < due_at) return;
  due_at = clock_.instant() + ask_strangers_after;
  auto request = introduction_for(peer, 0, true);
  for (auto& hash : theirs) ++hash;
  request.parts = std::move(theirs);
  request.parts_sent = 0;
  shared_.send_frame(peer, std::move(request));
}

core::Result<void> Joining::check_and_merge(const Introduction& theirs,
                                            const std::optional<membership::Roster>& other,
                                            membership::Effects& effects) {
  // A horizon in the future would drop recent records. Ignored without an error, since our clock
  // may be the wrong one.
  if (std::max(theirs.horizon, theirs.reach) > clock_.hlc()) return {};
  if (storage_.is_renewing()) return {};
  if (has_gone_back_in_time(theirs.seen)) {
    renew_as_copy(
        "its store is an older copy (peers hold writes from this node that the store is missing)");
    return {};
  }
  if (!other) return merge_roster(theirs, other, effects);

  const auto& roster = *other;
  const auto& us = *rosters_.newest().find(options_.id);
  // A member that knew such a key would have refused the link, so the roster is forged. With that
  // key in its own entry, this node could not link with any host that it invites.
  if (replaces_key_of(us, roster))
    return core::fail(core::Errc::refused, "its roster has another key for this node");
  // The peer takes our key from the link, so nobody would remove one that was planted under our id
  // while this node ran release 0.4. It could then sign vouchers here.
  if (us.key != rosters_.own_key() && membership::has_missed_expulsion(rosters_.newest(), roster)) {
    on_newer_key_known();
    return {};
  }
  const auto hash_before = rosters_.newest().hash();
  STARLING_TRY(forget_unvouched(theirs.self.id, roster));
  const bool has_forgotten = rosters_.newest().hash() != hash_before;
  auto merged = merge_roster(theirs, other, effects);
  if (has_forgotten) commit();
  return merged;
}

core::Result<void> Joining::merge_roster(const Introduction& theirs,
                                         const std::optional<membership::Roster>& other,
                                         membership::Effects& effects) {
  const auto peer = theirs.self.id;
  const auto& roster = other ? *other : rosters_.committed();
  const auto met = stability::merge_histories(
      position(),
      {peer, roster.membership_history(), theirs.horizon, theirs.reach, theirs.is_current});
  std::optional<membership::Roster> next;
  const bool has_news =
      other.has_value() || met.membership_history != rosters_.newest().membership_history();
  if (met.relation == Relation::one && has_news) {
    next = rosters_.newest();
    STARLING_TRY(next->follow(met.membership_history, roster));
    add_return_keys(*next, rosters_.newest(), roster);
    add_return_keys(*next, roster, rosters_.newest());
    // A key admits one id, even if the peer's roster conceals which id it had before.
    if (!rosters_.newest().contains(peer)) next->revoke_return_key(links_.inviter_of(peer));
  }
  // Nobody would probe a node of another roster, so it would stay alive.
  if (met.relation != Relation::separate) {
    STARLING_TRY(members_.add(theirs.self, clock_.instant(), effects));
    members_.on_heard(peer, clock_.instant());
  }

  // Every check has passed. From here on nothing can fail.
  if (met.relation == Relation::we_renew) {
    // The peer drops the link, and says at the next attempt when this node may return.
    if (!roster.return_key(options_.id).empty()) return {};
    out_.notice(core::Severity::alarm, "roster",
                "this node was forgotten by the other members; to rejoin, run starling invite on "
                "one of them, then starling join --keep-data INVITATION here");
    return {};
  }
  if (met.relation == Relation::separate) log_separate(peer);
  if (met.relation == Relation::one) {
    if (theirs.is_current) dial_addresses_at_.reset();
    recall_addresses_in(roster);
    // Our clock must reach the beginning of our membership: earlier stamps would not count.
    if (clock_.observe(met.membership_history.find(options_.id)->since)) {
      apart_.erase(peer);
      unite(met, std::move(next));
    } else if (apart_.insert(peer).second) {
      out_.notice(core::Severity::alarm, "roster",
                  "cannot join yet: this node's clock is too far behind the time at which it was "
                  "admitted. Correct this host's date. If the date is already correct, run "
                  "starling invite on a member, then starling join --keep-data INVITATION here",
                  core::Notice::Kind::clock_blocks_join);
    }
    const bool is_united = rosters_.newest().membership_history() == met.membership_history;
    if (identity_.phase == Phase::entered && is_united && roster.contains(options_.id)) {
      identity_.phase = Phase::member;
      save_identity();
      save_addresses_at_ = clock_.instant() + save_addresses_after;
      log_namesakes();
    }
  }
  if (theirs.wants_answer) answer(peer);
  return {};
}

void Joining::answer(core::NodeId peer) {
  if (rosters_.commit_due_at()) {
    answers_waiting_.insert(peer);
    return;
  }
  out_.after_synced([this, peer] {
    if (links_.is_up(peer)) introduce_to(peer, false);
  });
}

void Joining::log_separate(core::NodeId peer) {
  apart_.insert(peer);
  const auto now = clock_.instant();
  if (logged_separate_at_ && now < *logged_separate_at_ + alarm_pause) return;
  logged_separate_at_ = now;
  const auto* member = members_.members().find(peer);
  const auto whom = member != nullptr ? member->name + " at " + member->address
                                      : core::to_text(peer) + " at " + links_.met_at(peer);
  out_.notice(core::Severity::alarm, "roster",
              "this node and " + whom +
                  " belong to separate rosters and do not exchange data. To merge them, run "
                  "starling invite on the side whose data is authoritative, then starling join "
                  "--keep-data INVITATION on each node of the other side",
              core::Notice::Kind::separate_rosters);
}

// Two members with the same name usually mean that a host lost its disk and joined again. Its old
// id then holds the horizon back.
void Joining::log_namesakes() {
  for (const auto& [id, member] : rosters_.newest().contacts()) {
    if (id == options_.id || member.name != options_.name) continue;
    const auto relation = membership::succession(rosters_.newest(), member, rosters_.self());
    if (relation == membership::Succession::certain) continue;  // The members will remove it.
    out_.notice(core::Severity::warning, "roster",
                fmt::format("this node is joining as {}, but {} is already a member. If no host "
                            "uses that id any more, run: starling cluster forget {}",
                            membership::called(rosters_.self()), membership::called(member),
                            core::to_text(id)),
                core::Notice::Kind::other, id);
  }
}

// A copy of a data directory can vouch for other hosts until a newer key is known. Only the
// operator of this node can distinguish those hosts from invited ones.
void Joining::log_vouched_for(const membership::Roster& next) {
  for (const auto& [id, member] : next.contacts()) {
    const bool is_present = member.inviter == options_.id;
    const bool is_by_us = is_present || member.inviter == identity_.former_id;
    const bool is_new = !rosters_.newest().contains(id);
    if (!member.inviter || !is_by_us || !is_new || id == options_.id) continue;
    // It was this host at an earlier boot.
    if (membership::succession(next, member, rosters_.self()) != membership::Succession::none)
      continue;
    if (is_present && next.tokens().find(member.invitation) != nullptr) {
      out_.notice(core::Severity::info, "roster",
                  membership::called(member) + " joined through this node with the token " +
                      core::to_hex(member.invitation));
      continue;
    }
    out_.notice(is_present ? core::Severity::info : core::Severity::warning, "roster",
                membership::called(member) +
                    " joined with a key of this node, either as an invited host or as a copy; if "
                    "you do not recognise it, run starling cluster forget " +
                    core::to_text(id) + " --expel" +
                    (is_present ? ", and then starling node rotate-key here" : ""),
                core::Notice::Kind::joined_with_own_key, id);
  }
}

// Members on both sides of a partition may each admit one host on the same return key.
void Joining::log_second_successors(const membership::Roster& next) {
  const auto& history = next.membership_history();
  for (const auto& [id, member] : next.contacts()) {
    if (rosters_.newest().contains(id)) continue;
    const auto former = history.find(id)->former;
    if (history.removal_reason(former) != stability::RemovalReason::absent) continue;
    if (member.image.id == former) continue;
    if (membership::successors_of(former, next).size() < 2) continue;
    out_.notice(
        core::Severity::alarm, "roster",
        fmt::format("{} is not the only member that uses the data directory of the removed id {}. "
                    "If you did not copy it, run starling cluster forget {} --expel, and invite "
                    "your own host again",
                    membership::called(member), core::to_text(former), core::to_text(former)),
        core::Notice::Kind::other, former);
  }
}

// ---- the roster ---------------------------------------------------------------------------------

// Both sides do this before they unite their rosters, because the union no longer shows who knew
// what. The side that was unaware would otherwise feed those hosts until it hears of the other.
core::Result<void> Joining::forget_unvouched(core::NodeId peer, const membership::Roster& theirs) {
  if (!core::holds(core::Guard::unvouched_members)) return {};
  auto& ours = rosters_.newest();
  std::set<core::NodeId> unvouched;
  for (const auto id : membership::unvouched_members(ours, theirs)) unvouched.insert(id);
  for (const auto id : membership::unvouched_members(theirs, ours)) unvouched.insert(id);
  // Each end of the link has proved its key to the other, so neither depends on a roster's word.
  unvouched.erase(options_.id);
  unvouched.erase(peer);
  if (unvouched.empty()) return {};

  const auto text = unvouched_text(unvouched, ours, theirs);
  // They are not expelled, because that would revoke the next token, which they have never seen.
  auto history = ours.membership_history();
  auto earlier_ids = membership::ancestors_of(history, options_.id);
  earlier_ids.merge(membership::ancestors_of(theirs.membership_history(), peer));
  for (const auto id : unvouched) {
    // If one side has never heard of it, no horizon has passed a record of its own.
    const bool is_known_to_both = ours.contains(id) && theirs.contains(id);
    // The writes of earlier boots are as good as those of the id that has just proved its key.
    const bool is_unheard =
        !ours.membership_history().find(id) || !theirs.membership_history().find(id);
    if (is_unheard && earlier_ids.contains(id) && ours.is_upgraded() && theirs.is_upgraded()) {
      history.add(stability::never_heard_of({.id = id}));
      continue;
    }
    history.forget(id, is_known_to_both ? storage_.stability.known_to_all() : core::Hlc{});
  }
  STARLING_TRY(ours.follow(std::move(history)));
  for (const auto id : unvouched) {
    ours.add_removal({id, options_.id});
    drop_member(id);
  }
  out_.notice(core::Severity::warning, "roster", text);
  return {};
}

void Joining::unite(const stability::MergedHistory& met, std::optional<membership::Roster> next) {
  const auto id = options_.id;
  const auto since = met.membership_history.find(id)->since;
  if (tracker_.shows_copy(met.horizon, since)) return renew_as_copy(copy_has_acknowledged);
  may_have_sent_writes_ = true;
  if (!next && met.horizon == tracker_.horizon_to_be()) return;
  // A horizon is persisted with the roster under which it has moved. A forgotten member must not
  // get its key back by a restart.
  const auto& before = rosters_.newest().membership_history();
  const bool may_wait = met.horizon == tracker_.horizon_to_be() &&
                        (!next || next->tokens() == rosters_.newest().tokens()) &&
                        (!next || next->expulsions() == rosters_.newest().expulsions()) &&
                        *before.find(id) == *met.membership_history.find(id) &&
                        before.forgotten() == met.membership_history.forgotten();
  if (next) adopt_members(*std::move(next));
  tracker_.raise_horizon(met.horizon);
  may_wait ? commit_soon() : commit();
}

void Joining::adopt_members(membership::Roster next) {
  for (const auto& interval : next.membership_history().forgotten()) {
    if (!rosters_.newest().membership_history().is_forgotten(interval.id)) drop_member(interval.id);
    if (const auto* const member = rosters_.newest().find(interval.id)) {
      out_.notice(core::Severity::info, "roster", removal_text(*member, next));
    }
  }
  log_vouched_for(next);
  log_second_successors(next);
  publish_on_removal(next);
  rosters_.newest() = std::move(next);
}

// Without the removed member, the acknowledgement that this node has already given may suffice for
// a purge. A node that is behind has given none, and may be the returning host itself.
void Joining::publish_on_removal(membership::Roster& next) const {
  if (!storage_.stability.is_current()) return;
  const auto& before = rosters_.newest().membership_history();
  if (stability::starts_from_nothing(options_.id, before, next.membership_history())) return;
  std::vector<stability::MembershipInterval> removed;
  for (const auto& interval : next.membership_history().intervals()) {
    const auto* const known = before.find(interval.id);
    const bool was_recorded = known != nullptr && known->newest != core::Hlc{};
    if (interval.newest == core::Hlc{} || was_recorded) continue;
    // One host may have brought the writes of an id long before another brings its entry.
    const auto stored = storage_.records.stored_writes().newest(interval.id);
    if (before.contains(interval.id) || stored > interval.newest)
      removed.push_back(at_removal(interval));
  }
  if (removed.empty()) return;
  auto history = next.membership_history();
  history.add(removed);
  static_cast<void>(next.follow(std::move(history)));  // It has no more entries than before.
}

void Joining::raise_standings(const std::map<core::NodeId, membership::VoterStanding>& standings) {
  bool is_news = false;
  for (const auto& [id, standing] : standings)
    is_news |= rosters_.newest().raise_standing(id, standing);
  if (is_news) commit();
}

bool Joining::has_our_entry(core::NodeId peer) const {
  const auto theirs = parts_of_peers_.find(peer);
  const auto part = membership::part_of(options_.id);
  return theirs != parts_of_peers_.end() && theirs->second[part] == rosters_.parts()[part] &&
         *rosters_.committed().find(options_.id) == *rosters_.newest().find(options_.id);
}

void Joining::commit_soon() {
  if (!rosters_.defer_commit()) commit();
}

void Joining::commit() {
  rosters_.commit();
  for (const auto peer : std::exchange(answers_waiting_, {})) answer(peer);
}

void Joining::on_committed() {
  const auto now = clock_.instant();
  discovery_.hurry(now);
  absent_hubs_.on_roster(roster());
  if (unlisted_member_ && roster().membership_history().find(unlisted_member_->first) != nullptr) {
    links_.stop_looking(unlisted_member_->second);
    unlisted_member_.reset();
  }
  if (!save_addresses_at_) save_addresses_at_ = now + save_addresses_after;
  // Heartbeats would take some seconds for each step from neighbour to neighbour.
  for (const auto peer : neighbours_.linked()) {
    const auto theirs = parts_of_peers_.find(peer);
    if (theirs == parts_of_peers_.end() || theirs->second != rosters_.parts())
      introduce_to(peer, true);
  }
}

void Joining::end_turn() {
  if (tracker_.has_found_copy()) renew_as_copy(copy_has_acknowledged);
  if (storage_.is_renewing()) return;
  absent_hubs_.set_dialling(!absent_hubs_.all().empty() && needs_absent_hubs());
  if (storage_.has_lost() && clock_.instant() >= next_loss_at_) note_loss();
  if (replica_.has_begun() && upgrades_.check(rosters_.newest())) {
    rosters_.newest().set_upgraded();
    commit();
    out_.notice(core::Severity::info, "roster",
                "all members run release 0.5 or later; hosts with release 0.4 are now refused");
  }
}

void Joining::note_loss() {
  storage_.on_loss_recorded();
  next_loss_at_ = clock_.instant() + loss_pause;
  const auto lost = clock_.hlc();
  clock_.commit_to(lost);
  auto membership_history = rosters_.newest().membership_history();
  membership_history.add({.id = options_.id, .lost = lost});
  if (!rosters_.newest().follow(std::move(membership_history))) return;
  // This node knows which keys are corrupt and never reports them as absent, so it may stay
  // current.
  if (storage_.stability.is_current()) tracker_.declare_complete(lost);
  commit();
}

stability::MembershipInterval Joining::with_stored_writes(
    stability::MembershipInterval removed) const {
  const auto stored = storage_.records.stored_writes().newest(removed.id);
  // This node may be removed next. Records that it has not passed on must not look deleted then.
  const auto passed_on = std::min(replica_.writer.heard().bound_for_peers(removed.id),
                                  core::end_of(storage_.stability.acknowledgement()));
  if (storage_.stability.is_current()) removed.received = std::max(removed.received, passed_on);
  // Never zero, which would mean that nothing is known.
  removed.newest =
      std::max({removed.newest, removed.received, removed.until, stored, core::Hlc{1}});
  return removed;
}

stability::MembershipInterval Joining::at_removal(
    const stability::MembershipInterval& removed) const {
  auto ours = with_stored_writes(removed);
  const auto stored = storage_.records.stored_writes().newest(removed.id);
  // Not `newest` itself, which may already include what the host has brought back.
  ours.newest_at_removal = std::max({ours.newest_at_removal, ours.until, stored});

  // This node may be removed next: a stuck hub removes its spokes one at a time, and `leave` also
  // works at a site that is cut off. Writes that only it holds must not look deleted then. No purge
  // can pass its acknowledgement, and it publishes the rest before it raises that.
  const auto is_stuck = [](const auto& member) {
    return (member.condition & membership::condition::cannot_catch_up) != 0;
  };
  const bool may_be_next = !is_stuck(members_.self()) &&
                           std::ranges::any_of(members_.members().rows(), [&](const auto& member) {
                             return member.id != removed.id && is_stuck(member);
                           });
  if (!may_be_next && removed.reason != stability::RemovalReason::left) return ours;
  const auto limit =
      std::max({storage_.stability.acknowledged(), ours.received, ours.until, core::Hlc{1}});
  ours.newest = std::max(removed.newest, std::min(ours.newest, limit));
  ours.newest_at_removal =
      std::max(removed.newest_at_removal, std::min(ours.newest_at_removal, limit));
  return ours;
}

void Joining::publish_stored_writes() {
  auto& stability = storage_.stability;
  const bool purges_early = tracker_.is_about_to_purge_early();
  if (!(stability.must_publish() || purges_early) || storage_.is_renewing()) return;
  // An early purge gets here only after a whole repair. Otherwise, look once for each cut.
  const std::pair state{stability.acknowledgement(), stability.roster_hash()};
  if (std::exchange(published_at_, state) == state && !purges_early) return;

  const auto& known = rosters_.newest().membership_history();
  std::vector<stability::MembershipInterval> raised;
  for (const auto& interval : known.intervals()) {
    if (interval.newest == core::Hlc{}) continue;
    auto ours = with_stored_writes(interval);
    // A returning host may have just sent us a write that other members lack. If `newest` covered
    // it, they would tell the host to set it aside. So stop at our acknowledgement, which also
    // bounds all purges except an early one. Publish a stamp from the future immediately, or the
    // roster would change at every cut until that time.
    if (!purges_early && ours.newest <= clock_.hlc()) {
      const auto acknowledged = core::end_of(stability.acknowledgement());
      ours.newest = std::max(interval.newest, std::min(ours.newest, acknowledged));
    }
    if (ours != interval) raised.push_back(ours);
  }
  auto history = known;
  history.add(raised);
  if (purges_early) announce_early_purge(history, !raised.empty());
  if (history == known) return;
  if (!rosters_.newest().follow(std::move(history))) return;
  stability.on_published();
  storage_.records.write_meta(ports::Meta::purge_progress, stability.least_progress().encode());
  commit();
}

// Only a member that has heard of the last publication refuses the values that were deleted here.
void Joining::announce_early_purge(stability::MembershipHistory& history, bool has_published) {
  const auto horizon = storage_.stability.horizon();
  if (!stability::may_others_return(history, options_.id, horizon)) return;
  const auto own = *history.find(options_.id);
  const bool is_announced = stability::has_announced_purge(own, horizon);
  if (is_announced && !has_published) return;
  history.add(stability::with_purge_announced(own, horizon));
  if (is_announced) return;
  out_.notice(core::Severity::info, "disk",
              "another removed host may bring back values that this node has deleted, so it keeps "
              "its old tombstones until the other members have all been online and in sync");
}

void Joining::drop_member(core::NodeId id, bool closes_link) {
  remember_if_hub(id);
  members_.forget(id);
  links_.forget(id);
  if (closes_link && (links_.is_up(id) || rosters_.committed().contains(id))) {
    out_.immediately(DropLink{id, "it was forgotten", true});
  }
}

void Joining::on_changed(const membership::Changed& change) {
  const auto* member = members_.members().find(change.id);
  if (member == nullptr) return;
  if (is_large() && member->is_gone()) discovery_.hurry(clock_.instant());
  const bool is_news = rosters_.newest().set_contact({member->id, member->name, member->address});
  if (is_news && replica_.has_begun()) commit_soon();
  // A member that has left will be back: most of them restart. It may have no way to this node, so
  // this node must go on dialling.
  if (rosters_.newest().contains(change.id)) {
    neighbours_.on_address(change.id, member->address);
  } else {
    links_.forget(change.id);
  }
}

// ---- time ---------------------------------------------------------------------------------------

void Joining::on_time() {
  const auto now = clock_.instant();
  if (dial_addresses_at_ && now >= *dial_addresses_at_) dial_last_addresses();
  if (meeting_ && now >= meeting_->until)
    end_meeting(false, "no node responded at " + meeting_->request.address);
  if (const auto next = discovery_.next_deadline(); next && now >= *next) {
    discovery_.on_time(misses_member(), now);
  }
  if (save_addresses_at_ && now >= *save_addresses_at_) save_last_addresses();
  const auto due_at = rosters_.commit_due_at();
  if (due_at && now >= *due_at && !storage_.is_renewing()) commit();
}

std::optional<core::Instant> Joining::next_deadline() const {
  auto next = dial_addresses_at_;
  if (meeting_) core::keep_earlier(next, std::optional{meeting_->until});
  core::keep_earlier(next, discovery_.next_deadline());
  core::keep_earlier(next, save_addresses_at_);
  if (!storage_.is_renewing()) core::keep_earlier(next, rosters_.commit_due_at());
  if (storage_.has_lost()) core::keep_earlier(next, std::optional{next_loss_at_});
  return next;
}

void Joining::check_invariants() const {
  rosters_.check_invariants();
  STARLING_ASSERT(answers_waiting_.empty() || rosters_.commit_due_at().has_value());
  STARLING_ASSERT(identity_.phase != Phase::retired || storage_.is_renewing());
}

}
