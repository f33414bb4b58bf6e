#include "node/overlay/neighbours.h"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <utility>

#include "core/hex.h"
#include "node/limits.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;
using membership::Role;
using Fit = membership::Rings::Fit;

// A neighbour whose link is lost is probed this long, and by then suspected if it does not answer.
constexpr core::Duration watched_without_link = 15s;
constexpr core::Duration trees_move_within = 4s;
constexpr auto unwanted_link = "neither side needs the link";

}

Neighbours::Neighbours(Shared& shared, membership::Membership& members, const Persisted& persisted,
                       core::Prng prng)
    : shared_{shared}, links_{shared.links}, members_{members}, prng_{prng} {
  for (const auto& line : decode_meta_lines(persisted.dialled)) {
    reached_.push_back({core::from_hex(line).value_or(0)});
  }
}

// ---- events -------------------------------------------------------------------------------------

void Neighbours::on_roster(const membership::Roster& roster) {
  if (roster_ == nullptr) linked_at_ = instant();
  roster_ = &roster;
  ++version_;
  is_large_ = roster.size() > limits::small_cluster_members_max;
  rings_ = {shared_.options.id, roster.ids(), shared_.options.links / 2};
  hub_rings_.reset();
  std::erase_if(skipped_, [&](const auto& one) { return !roster.contains(one.first); });
  std::erase_if(were_metered_, [&](core::NodeId id) { return !roster.contains(id); });
  economy_.on_roster(roster.ids());
  update();
}

void Neighbours::on_address(core::NodeId id, const membership::Address& told) {
  if (dialled_.contains(id)) links_.keep(id, told);
}

void Neighbours::on_changed(const membership::Changed& change) {
  using enum membership::MemberState;
  const bool was_gone = change.before == dead || change.before == left;
  const bool is_back = was_gone && !is_gone(change.id);
  // In a small cluster a spoke that restarts dials all members itself.
  if (is_back && (is_large_ || role_of(change.id) != Role::spoke)) skipped_.erase(change.id);
  if (!is_large_) {
    must_update_ = true;
    if (!change.before) {
      core::keep_earlier(unwatched_due_at_,
                         std::optional{instant() + limits::spokes_return_within});
    } else if (is_gone(change.id) && (peers_.contains(change.id) || lost_.contains(change.id))) {
      core::keep_earlier(unwatched_due_at_, std::optional{instant() + limits::neighbour_timeout});
    }
  }
  if (is_gone(change.id)) economy_.on_gone(change.id);
  if (is_gone(change.id) && watched_.erase(change.id) > 0) must_update_ = true;
  note_role(change);
  const bool may_be_chosen = is_back && (role_of(change.id) != Role::spoke || is_isolated_);
  // The site of a member is known only from its claim.
  must_update_ =
      must_update_ || may_be_chosen || is_of_site(change.id) || chosen_.contains(change.id);
}

void Neighbours::recall(core::NodeId id) {
  recalled_.insert(id);
  if (is_large_ || std::ranges::contains(reached_, id)) lose(id);
}

void Neighbours::lose(core::NodeId id) {
  lost_.insert_or_assign(id, instant() + limits::neighbour_skipped_for);
  if (lost_.size() > limits::neighbours_lost_max) {
    lost_.erase(std::ranges::min_element(lost_, {}, [](const auto& one) { return one.second; }));
  }
  must_update_ = true;
}

void Neighbours::on_link(core::NodeId peer, LinkChange change) {
  switch (change) {
    case LinkChange::up:
    case LinkChange::resumed:
      return on_link_up(peer, change == LinkChange::resumed);
    case LinkChange::paused:
      return on_link_paused(peer);
    case LinkChange::ended:
      return on_link_ended(peer);
    case LinkChange::drained:
      return on_link_drained(peer);
    case LinkChange::moved:
      return;
  }
}

void Neighbours::on_link_up(core::NodeId peer, bool continues) {
  if (!continues) peers_.erase(peer);
  ++version_;
  auto& link = peers_[peer];
  link.wanted_at = link.up_at = instant();
  if (!continues) link.began_at = instant();
  // This node was isolated. Its failure to reach others says nothing about them.
  if (is_isolated_) {
    std::erase_if(skipped_,
                  [this](const auto& one) { return is_large_ || one.second > linked_at_; });
  }
  for (auto* const members : {&skipped_, &lost_, &watched_}) members->erase(peer);
  were_metered_.erase(peer);
  recalled_.erase(peer);
  must_update_ = true;
}

void Neighbours::on_link_paused(core::NodeId id) {
  const auto peer = peers_.find(id);
  if (peer == peers_.end() || (!is_large_ && !is_member(id))) return;
  must_update_ = true;
  if (is_large_ ? peer->second.ours.is_wanted : !is_link_unwanted(id)) lose(id);
  if (!is_large_ && links_.was_metered(id)) were_metered_.insert(id);
  if (is_link_unwanted(id)) {
    // Otherwise the transport would keep its frames for some minutes.
    shared_.out.immediately(DropLink{id, unwanted_link});
    return;
  }
  watched_.insert_or_assign(id, instant() + watched_without_link);
}

bool Neighbours::is_link_unwanted(core::NodeId id) const {
  const auto peer = peers_.find(id);
  if (peer == peers_.end() || peer->second.theirs.is_wanted) return false;
  return is_large_ ? !peer->second.ours.is_wanted : peer->second.is_spared;
}

void Neighbours::on_link_ended(core::NodeId peer) {
  peers_.erase(peer);
  ++version_;
  must_update_ |= !is_large_;
}

void Neighbours::on_link_drained(core::NodeId id) {
  const auto peer = peers_.find(id);
  if (peer == peers_.end() || !is_member(id)) return;
  shared_.send_frame(id, peer->second.ours);
  shared_.send_frame(id, membership::Claims{members_.claims_in(membership::all_parts)});
}

void Neighbours::on_link_use(core::NodeId id, LinkUse use) {
  const auto peer = peers_.find(id);
  if (peer == peers_.end()) return;
  const auto before = std::exchange(peer->second.theirs, use);
  peer->second.was_wanted |= use.is_wanted;
  must_update_ |= before.hops != use.hops || before.other_hub != use.other_hub ||
                  before.dependants != use.dependants;
  must_update_ |=
      before.uplink != use.uplink || before.hubs != use.hubs || before.gateway != use.gateway;
  dependants_of_.erase(id);
  if (!use.dependants.empty()) dependants_of_[id] = std::move(use.dependants);
}

void Neighbours::visit(core::NodeId id) {
  if (visited_.insert_or_assign(id, instant() + limits::link_unwanted_for).second)
    must_update_ = true;
}

// ---- claims -------------------------------------------------------------------------------------

core::Result<void> Neighbours::on_claims(core::NodeId id, membership::Claims claims,
                                         membership::Effects& effects) {
  using enum membership::MemberState;
  const auto peer = peers_.find(id);
  const bool is_new_link =
      peer != peers_.end() && instant() < peer->second.up_at + limits::link_new_for;
  const bool is_from_hub = acts_as_spoke_ && hubs_.contains(id);
  for (auto& claim : claims.updates) {
    if (is_new_link && claim.state == dead && members_.members().is_present(claim.id))
      claim.state = suspect;
    // Hubs without a link need each other's claims before they can ask for a relay.
    if (is_from_hub && acting_role(claim.role) != Role::hub && claim.id != shared_.options.id &&
        roster_->contains(claim.id)) {
      claim_sources_[claim.id] = id;
    }
  }
  STARLING_TRY(members_.add(claims.updates, instant(), effects));
  if (!members_.has_news()) claim_sources_.clear();
  if (claims.parts.empty() || peer == peers_.end()) return {};
  peer->second.parts = claims.parts;
  auto ours = members_.claims_in(membership::parts_that_differ(members_.parts(), claims.parts));
  if (!ours.empty()) shared_.send_frame(id, membership::Claims{std::move(ours)});
  return {};
}

// After a start, all claims are news to this node, but not to its neighbours. Their hashes show it.
// Another witness of a suspicion changes no hash.
void Neighbours::send_claims() {
  if (!members_.has_news()) return;
  claims_sent_at_ = instant();
  const auto news = members_.take_news();
  const auto ours = members_.parts();
  const auto sources = std::exchange(claim_sources_, {});
  for (const auto& [id, peer] : peers_) {
    if (!is_member(id)) continue;
    const auto parts = peer.parts.empty() ? membership::all_parts
                                          : membership::parts_that_differ(ours, peer.parts);
    membership::Claims claims;
    std::ranges::copy_if(news, std::back_inserter(claims.updates), [&](const auto& claim) {
      const auto source = sources.find(claim.id);
      if (source != sources.end() && !may_pass(source->second, id)) return false;
      return membership::is_in(parts, claim.id) || claim.state == membership::MemberState::suspect;
    });
    if (!claims.updates.empty()) shared_.send_frame(id, std::move(claims));
  }
}

// ---- choosing -----------------------------------------------------------------------------------

bool Neighbours::is_gone(core::NodeId id) const {
  const auto* member = members_.members().find(id);
  return member != nullptr && member->is_gone();
}

bool Neighbours::is_in_majority() const {
  const auto is_alive = [this](core::NodeId id) {
    return id == shared_.options.id || members_.members().is_present(id);
  };
  return roster_ != nullptr &&
         std::cmp_greater(2 * std::ranges::count_if(roster_->ids(), is_alive), roster_->size());
}

bool Neighbours::is_distant(core::NodeId id) const {
  if (id == shared_.options.id || !is_member(id) || links_.is_up(id)) return false;
  if (is_large_ || !dialled_.contains(id)) return true;
  const auto* const member = members_.members().find(id);
  return member != nullptr && !member->is_gone() && !watched_.contains(id) &&
         (member->state == membership::MemberState::alive || !lost_.contains(id));
}

bool Neighbours::has_tried_in_vain(core::NodeId id) const {
  return !links_.is_up(id) && (dialled_.contains(id) || skipped_.contains(id));
}

Fit Neighbours::fit_of(core::NodeId id) const {
  if (is_gone(id)) return Fit::is_gone;
  return skipped_.contains(id) ? Fit::is_unfit : Fit::fits;
}

bool Neighbours::is_of_site(core::NodeId id) const {
  if (shared_.options.site.empty()) return false;
  const auto* const member = members_.members().find(id);
  return member != nullptr && member->site == shared_.options.site;
}

Neighbours::Choices Neighbours::choose_among_all(bool accepts_any) const {
  return rings_.choose([&](core::NodeId id, bool is_last_ring) {
    if (is_last_ring && !shared_.options.site.empty())
      return is_of_site(id) ? fit_of(id) : Fit::is_unfit;
    const auto* const member = members_.members().find(id);
    // At first no member has a claim. Later, one without it has not been heard by anybody.
    const bool is_likely = member == nullptr ? skipped_.empty() : member->role != Role::spoke;
    return is_likely || accepts_any ? fit_of(id) : Fit::is_unfit;
  });
}

bool Neighbours::misses_neighbour() const {
  return !skipped_.empty() || std::ranges::any_of(chosen_, [this](const auto& one) {
    return one.second.follows_gone || !links_.is_up(one.first);
  });
}

Neighbours::Choices Neighbours::choices() const {
  if (!is_large_) {
    Choices all;
    for (const auto id : roster_->ids()) {
      if (id != shared_.options.id && !skipped_.contains(id)) all.push_back({id, false});
    }
    return all;
  }
  const bool has_role = role_ == Role::hub || acts_as_spoke_;
  auto choices = has_role ? choose_hubs() : Choices{};
  const auto leaves_site = [&] {
    return !std::ranges::all_of(
        choices, [this](const auto& one) { return is_of_site(one.id) && !hubs_.contains(one.id); });
  };
  if (!has_role || (is_isolated_ && !leaves_site())) choices = choose_among_all(false);
  if ((!has_role || is_isolated_) && !leaves_site()) choices = choose_among_all(true);
  return choices;
}

void Neighbours::choose() {
  const auto former = std::exchange(chosen_, {});
  for (const auto& [id, follows_gone] : choices()) {
    if (is_spared(id)) continue;
    auto& chosen = chosen_[id];
    chosen.follows_gone = chosen.follows_gone || follows_gone;
    const auto before = former.find(id);
    if (before != former.end() && !links_.is_up(id)) {
      chosen.unlinked_since = before->second.unlinked_since;
    }
  }
}

std::set<core::NodeId> Neighbours::wanted_links() const {
  std::set<core::NodeId> wanted;
  if (!is_large_ || shared_.options.links == 0) {
    std::ranges::copy(roster_->ids(), std::inserter(wanted, wanted.end()));
    wanted.erase(shared_.options.id);
    return wanted;
  }
  std::size_t linked = 0;
  for (const auto id : std::views::keys(chosen_)) {
    wanted.insert(id);
    if (links_.is_up(id)) ++linked;
  }
  // The last link stays, also while every other member is skipped.
  const auto slots = std::max<std::size_t>(chosen_.size(), 1);
  auto stand_ins = linked_;
  // Links that lead out come first, and among them those that stood in before.
  std::ranges::stable_sort(stand_ins, std::greater{}, [this](core::NodeId id) {
    return std::pair{leads_out(id), peers_.at(id).ours.is_wanted};
  });
  std::size_t local = 0;
  for (const auto id : stand_ins) {
    const bool is_affordable = !links_.is_metered(id) || leads_out(id);
    const bool is_local = acts_as_spoke_ && role_of(id) == Role::spoke && is_affordable;
    if (is_local && local++ < limits::spoke_links) {
      wanted.insert(id);
    } else if (linked < slots && wanted.insert(id).second) {
      ++linked;
    }
  }
  for (const auto id : std::views::keys(visited_)) wanted.insert(id);
  if (giver_) wanted.insert(giver_);
  if (bridge_.member) wanted.insert(bridge_.member);
  if (gateway()) wanted.insert(gateway());
  return wanted;
}

std::set<core::NodeId> Neighbours::choose_dialled(std::set<core::NodeId> wanted) const {
  if (!is_large_) {
    std::erase_if(wanted, [this](core::NodeId id) { return !is_worth_dialling(id); });
    return wanted;
  }
  for (const auto id : missing_hubs()) wanted.insert(id);
  for (const auto id : std::views::keys(lost_)) wanted.insert(id);
  // A member that has restarted can read no probe until there is a new link.
  for (const auto id : std::views::keys(watched_)) {
    if (role_ != Role::hub || role_of(id) != Role::spoke) wanted.insert(id);
  }
  return wanted;
}

std::vector<core::NodeId> Neighbours::choose_probed() const {
  auto probed = linked_;
  for (const auto id : std::views::keys(watched_)) probed.push_back(id);
  if (is_large_ || (acts_as_spoke_ && !is_isolated_)) return probed;
  // Datagrams may pass where TCP does not, or before the next dial. Outside a LAN they are
  // worth their cost only while the link may resume, and on a metered path not even then.
  std::ranges::copy_if(dialled_, std::back_inserter(probed), [this](core::NodeId id) {
    const auto* const member = members_.members().find(id);
    if (member == nullptr || links_.is_up(id) || watched_.contains(id)) return false;
    const bool is_far = acts_as_spoke_ || member->rtt >= limits::metered_round_trip;
    const bool answers = member->is_reachable && !member->is_gone();
    return answers || (!were_metered_.contains(id) && (!is_far || peers_.contains(id)));
  });
  return probed;
}

void Neighbours::update() {
  must_update_ = false;
  const auto is_no_member = [this](core::NodeId id) { return !roster_->contains(id); };
  const auto were_linked = std::exchange(linked_, {links_.up().begin(), links_.up().end()});
  std::erase_if(linked_, is_no_member);
  update_hubs();
  update_economy();
  const bool was_isolated = std::exchange(
      is_isolated_,
      std::ranges::none_of(linked_, [this](core::NodeId id) { return leads_out(id); }));
  if (!is_isolated_ || !was_isolated) linked_at_ = instant();
  choose();
  const auto is_needless = [this](core::NodeId id) { return is_spared(id); };
  auto wanted = wanted_links();
  std::erase_if(wanted, is_needless);
  send_link_uses(wanted);
  auto dialled = choose_dialled(std::move(wanted));
  std::erase_if(dialled, is_needless);
  std::erase_if(dialled, is_no_member);
  for (const auto id : dialled_) {
    if (!dialled.contains(id)) links_.give_up(id);
  }
  for (const auto id : dialled) {
    if (!dialled_.contains(id)) dial(id);
  }
  if (!is_large_ || dialled != dialled_ || linked_ != were_linked) ++version_;
  dialled_ = std::move(dialled);
  members_.watch(choose_probed());
}

void Neighbours::send_link_uses(const std::set<core::NodeId>& wanted) {
  const auto relays = choose_relays();
  for (auto& [id, peer] : peers_) {
    if (!links_.is_up(id) || !is_member(id)) continue;
    LinkUse use{
        .is_wanted = wanted.contains(id), .hops = hops_, .wants_relay = relays.contains(id)};
    if (acts_as_spoke_ && hubs_.contains(id) && linked_hubs_.size() > 1) {
      use.other_hub = linked_hubs_[linked_hubs_[0] == id ? 1 : 0];
    }
    if (leads_out(id)) use.dependants = dependants();
    if (spares_links()) economy_.describe(economy_link(id), use);
    peer.is_spared = is_spared(id);
    peer.was_wanted |= use.is_wanted || chosen_.empty();
    // A new relay has withheld claims. Our hashes make it send them.
    if (use.wants_relay && !peer.ours.wants_relay) peer.knows_our_parts = false;
    if (std::exchange(peer.ours, use) != use) shared_.send_frame(id, use);
    if (!std::exchange(peer.knows_our_parts, true)) {
      shared_.send_frame(id, membership::Claims{.parts = members_.parts()});
    }
  }
}

// If the member announces no address, the roster has the one where another member has met it.
void Neighbours::dial(core::NodeId id) {
  const auto* member = members_.members().find(id);
  const bool has_told = member != nullptr && membership::has_host(member->address);
  links_.keep(id, has_told ? member->address : roster_->find(id)->address);
}

bool Neighbours::needs_forwarding() const {
  if (is_large_) return true;
  const auto& stability = shared_.replica.storage.stability;
  if (links_.up().size() + 1 >= stability.member_count()) return false;
  return std::ranges::any_of(stability.membership_history().members(), [this](core::NodeId id) {
    return id != shared_.options.id && !links_.is_up(id) && !is_gone(id);
  });
}

bool Neighbours::may_forward_to(core::NodeId id) const {
  const auto peer = peers_.find(id);
  return links_.is_up(id) && peer != peers_.end() && peer->second.was_wanted;
}

bool Neighbours::is_closing(core::NodeId id) const {
  const auto peer = peers_.find(id);
  if (peer == peers_.end() || (!is_large_ && !peer->second.is_spared)) return false;
  return instant() + trees_move_within >= closing_time_of(peer->second);
}

core::Instant Neighbours::linked_since(core::NodeId id) const {
  const auto peer = peers_.find(id);
  return peer == peers_.end() ? instant() : peer->second.began_at;
}

std::vector<core::NodeId> Neighbours::receivers() const {
  std::vector<core::NodeId> ids;
  // Also links that are down: one that goes on brings acknowledgements of what was sent on it.
  std::ranges::set_union(std::views::keys(peers_), dialled_, std::back_inserter(ids));
  std::erase_if(ids, [this](core::NodeId id) {
    return !is_member(id) ||
           (!is_large_ && !peers_.contains(id) && skipped_.contains(id) && is_distant(id));
  });
  return ids;
}

// ---- time ---------------------------------------------------------------------------------------

void Neighbours::poll(membership::Effects& effects) {
  if (roster_ == nullptr) return;
  const auto end = [this](Deadlines& members) {
    if (std::erase_if(members, [this](const auto& one) { return instant() >= one.second; }) > 0) {
      must_update_ = true;
    }
  };
  must_update_ |= std::erase_if(skipped_, [this](const auto& one) {
                    return instant() >= one.second + skip_time_of(one.first);
                  }) > 0;
  end(visited_);
  if (!is_isolated_) end(lost_);
  end_watches(effects);
  suspect_unwatched(effects);
  save_reached();
  watch_metering();
  skip_unreachable(effects);
  close_unwanted();
  if (is_large_) search();
}

// A hub cannot probe hundreds of spokes in time, and no other node may be watching them. A member
// that has other links refutes the suspicion.
void Neighbours::end_watches(membership::Effects& effects) {
  const auto is_alive = [this](core::NodeId id) {
    const auto* const member = members_.members().find(id);
    return member != nullptr && member->state == membership::MemberState::alive;
  };
  bool may_suspect = true;  // Membership limits the suspicions at a time.
  const auto ended = std::erase_if(watched_, [&](const auto& watch) {
    const auto& [id, until] = watch;
    if (instant() < until) return false;
    if (!is_alive(id)) return true;
    if (may_suspect) members_.suspect(id, instant(), effects);
    const bool is_suspected = !is_alive(id);
    may_suspect = is_suspected;
    return is_suspected;
  });
  must_update_ |= ended > 0;
}

// A member behind a router cannot be reached either, so that alone is no reason to suspect it. But
// if its neighbours have died with it, or have restarted since, no other node will.
void Neighbours::skip_unreachable(membership::Effects& effects) {
  for (auto& [id, chosen] : chosen_) {
    if (links_.is_up(id)) continue;
    if (!chosen.unlinked_since) chosen.unlinked_since = instant();
    if (instant() < *chosen.unlinked_since + limits::neighbour_timeout) continue;
    skipped_.insert_or_assign(id, instant());
    must_update_ = true;
    if (is_isolated_ || acts_as_spoke_ || role_of(id) == Role::spoke) continue;
    // A small cluster leaves its former neighbours to suspect_unwatched().
    const bool was_neighbour = is_large_ && recalled_.contains(id);
    if (!chosen.follows_gone && !was_neighbour) continue;
    members_.suspect(id, instant(), effects);
    // Once is enough: a member that refutes the suspicion has other neighbours.
    const auto* const member = members_.members().find(id);
    if (member != nullptr && member->state != membership::MemberState::alive) recalled_.erase(id);
  }
  if (is_large_ && chosen_.empty() && is_isolated_ && !skipped_.empty()) {
    skipped_.clear();
    must_update_ = true;
  }
}

core::Instant Neighbours::closing_time_of(const Peer& peer) {
  const bool is_behind_gateway = peer.ours.gateway || peer.theirs.gateway;
  if (peer.is_spared && is_behind_gateway) return peer.wanted_at + limits::link_behind_gateway_for;
  return peer.wanted_at + limits::link_unwanted_for;
}

void Neighbours::close_unwanted() {
  for (const auto id : linked_) {
    const auto found = peers_.find(id);
    if (found == peers_.end()) continue;
    auto& peer = found->second;
    // With nobody left to choose, every link counts.
    const bool counts = chosen_.empty() && !peer.is_spared;
    if (peer.ours.is_wanted || peer.theirs.is_wanted || counts) peer.wanted_at = instant();
    if (instant() < closing_time_of(peer)) continue;
    peer.wanted_at = instant();
    shared_.out.immediately(DropLink{id, unwanted_link});
  }
}

void Neighbours::end_turn() {
  shared_.outages.on_claims(members_.claims_replaced());
  must_update_ |= role_ != acting_role(members_.self().role);
  if (roster_ != nullptr && must_update_) update();
  if (instant() >= claims_sent_at_ + limits::claims_pause) send_claims();
}

std::optional<core::Instant> Neighbours::next_deadline() const {
  if (!members_.has_news()) return std::nullopt;
  return claims_sent_at_ + limits::claims_pause;
}

// The incarnation rises at every start, whatever the clock shows. Its 26 bits last for 20 years of
// a refuted suspicion every ten seconds.
std::uint64_t Neighbours::next_number() {
  return number_ = std::max(number_ + 1, members_.self().incarnation << 38);
}

}
