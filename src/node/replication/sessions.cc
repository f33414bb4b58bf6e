#include "node/replication/sessions.h"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <set>
#include <utility>
#include <variant>

#include "core/assert.h"
#include "core/guards.h"
#include "core/key.h"
#include "crdt/stub.h"
#include "crdt/ttl_keys.h"
#include "node/limits.h"
#include "reconcile/common/size.h"
#include "stability/replacement.h"
#include "stability/returns.h"

namespace starling::node {

using reconcile::Outcome;

namespace {

// A stub is an expired record without its value. It hashes and merges like the whole record, so a
// repair sends it instead. By a clock that may be far ahead, nothing counts as expired.
crdt::StubFilter stub_filter_for(const replica::Storage& storage, const replica::Clock& clock) {
  return {clock.is_trusted() ? clock.hlc().ms() : 0, storage.are_all_upgraded};
}

// Returns the keys of the TTL records that could turn more of these elements into stubs, but are
// not among them. A large collection fills several batches, and the peer may have its TTL already.
template <typename Keyed>
std::vector<core::Bytes> missing_ttl_keys(const std::vector<Keyed>& records, std::uint64_t now_ms) {
  std::set<core::Bytes> missing;
  for (const auto& one : records) {
    // An element expires after it was written, so a recent one cannot be a stub yet.
    if (one.record.head.stamp.hlc.ms() + crdt::element_stub_delay_ms > now_ms) continue;
    if (one.record.value.size() < crdt::stubbed_value_bytes_min) continue;
    auto keys = crdt::ttl_keys_of(one.key, one.record);
    if (!keys.empty()) missing.insert(std::move(keys.front()));
  }
  for (const auto& one : records) missing.erase(one.key);
  return {missing.begin(), missing.end()};
}

// Drops the expired values from records that are about to be sent, and passes them to `done`. That
// happens immediately, unless TTL records must be read first.
template <typename Keyed, typename Done>
void drop_expired_values(replica::Storage& storage, const replica::Clock& clock,
                         std::vector<Keyed> records, Done done) {
  auto stubs = stub_filter_for(storage, clock);
  for (auto& one : records) stubs.apply(one.key, one.record);
  // Release 0.4 does not know the rules for stubs of elements.
  if (!storage.are_all_upgraded) return done(std::move(records));
  // An element expires with its collection, whose TTL is a record of its own. Reading that is
  // worthwhile only if the store has expired elements at all.
  if (storage.records.dead().expired()[core::elements] == 0) return done(std::move(records));
  auto keys = missing_ttl_keys(records, clock.hlc().ms());
  if (keys.empty()) return done(std::move(records));
  storage.read(std::move(keys), [&storage, &clock, records = std::move(records),
                                 done = std::move(done)](auto ttls) mutable {
    for (auto& one : records) {
      const auto ttl_keys = crdt::ttl_keys_of(one.key, one.record);
      if (ttl_keys.empty()) continue;
      const auto ttl = std::ranges::lower_bound(ttls, ttl_keys.front(), {},
                                                [](auto& read) -> auto& { return read.first; });
      if (ttl == ttls.end() || ttl->first != ttl_keys.front()) continue;
      if (ttl->second.presence != ports::Presence::found) continue;
      // The filter learns the expiry from the TTL record, and applies it to the element.
      auto filter = stub_filter_for(storage, clock);
      filter.apply(ttl->first, ttl->second.record);
      filter.apply(one.key, one.record);
    }
    done(std::move(records));
  });
}

// Nodes that join together mostly become current within this time.
constexpr std::chrono::seconds ask_if_current_delay{60};
constexpr std::chrono::seconds ask_if_current_interval{5};
constexpr std::chrono::seconds ask_if_current_pause{30};

void count_merged(Counters& counters, std::uint64_t received,
                  const replica::Merger::Merged& merged) {
  counters.exchanged_in += merged.taken;
  counters.exchanged_known += received - std::min(received, merged.taken + merged.refused);
}

constexpr core::Duration repair_log_interval = std::chrono::minutes{1};

}

Sessions::Sessions(Shared& shared, const Neighbours& neighbours,
                   const gossip::Heartbeats& heartbeats, PeerProgress& progress,
                   RumourTraffic& rumours, Forwarding& forwarding, CoverageProofs& proofs,
                   Deltas& deltas, HorizonTracker& tracker, core::Prng prng)
    : shared_{shared},
      replica_{shared.replica},
      storage_{shared.replica.storage},
      clock_{shared.clock},
      out_{shared.out},
      counters_{shared.counters},
      options_{shared.options},
      neighbours_{neighbours},
      heartbeats_{heartbeats},
      progress_{progress},
      rumours_{rumours},
      forwarding_{forwarding},
      proofs_{proofs},
      deltas_{deltas},
      tracker_{tracker},
      reconcile_{{options_.id, options_.repair_bytes_per_second,
                  std::bind_front(&Neighbours::is_remote_spoke, &neighbours),
                  std::bind_front(&gossip::Heartbeats::are_alike, &heartbeats),
                  options_.outline_records, std::bind_front(&Links::is_metered, &shared.links)},
                 storage_.index,
                 prng},
      rate_{core::limits::repair_rate_least, options_.repair_bytes_per_second,
            core::limits::repair_rate_most} {}

void Sessions::on_load(const LoadMeasured& load) {
  if (!options_.is_repair_rate_auto) return;
  rate_.on_measured(load.longest_turn, load.has_clients);
  reconcile_.set_rate(rate(), clock_.instant());
}

void Sessions::slow_down(bool is_slow) {
  is_slow_ = is_slow;
  reconcile_.set_rate(rate(), clock_.instant());
}

void Sessions::repair_now(core::NodeId peer) {
  // ask_if_current() needs a repair even if the roots are equal at the end of the round.
  const bool has_rounds = rumours_.load_of(peer) >= gossip::Load::saturated;
  open_repair(peer, has_rounds && peer != asked_if_current_);
}

void Sessions::open_repair(core::NodeId peer, bool is_within_round) {
  const auto* const known = heartbeats_.peer(peer);
  auto facts = facts_of(peer);
  facts.is_within_round = is_within_round;
  facts.is_before_last_repair = known != nullptr && storage_.index.newest_cut() < known->covered_at;
  if (!apply(peer, decide_repair(facts))) return;
  reconcile::Effects effects;
  if (rumours_.load_of(peer) == gossip::Load::left_to_repair) {
    reconcile_.replace_rumours(peer, clock_.instant(), effects);
  } else {
    reconcile_.repair_now(peer, clock_.instant(), effects);
  }
  perform(std::move(effects));
}

void Sessions::continue_repairs() {
  deltas_.on_cut([this](core::NodeId peer) { return may_use_deltas(peer); });
  // The number of open repairs is limited, so the link that has waited longest comes first.
  std::set<std::pair<core::Cut, core::NodeId>> due;
  for (const auto peer : shared_.links.up()) {
    if (rumours_.load_of(peer) != gossip::Load::left_to_repair) continue;
    const auto* const known = heartbeats_.peer(peer);
    if (known == nullptr) continue;
    if (known->is_frozen || is_stalled(peer)) {
      rumours_.resume(peer);  // No repair would run, and the link would carry nothing.
    } else if (!deltas_.replaces_repairs(peer)) {
      due.emplace(known->covered_at, peer);
    }
  }
  for (const auto peer : std::views::values(due)) open_repair(peer, false);
}

void Sessions::update_local_state(bool is_ready) {
  const auto& stability = storage_.stability;
  // Free space changes with every write. Setting it first keeps it from counting as a change below.
  reconcile_.set_space_for_backlog(space_for_backlog());
  const reconcile::LocalState local_state{
      .is_ready = is_ready,
      .is_frozen = shared_.is_frozen(),
      .has_free_space = !storage_.disk.is_low_on_space(),
      .horizon = stability.horizon(),
      .roster_hash = stability.roster_hash(),
      .is_current = stability.is_current(),
      .is_large = stability.member_count() > limits::small_cluster_members_max,
      .space_for_backlog = reconcile_.local_state().space_for_backlog,
      .late_purges = tracker_.late_purges(),
      .must_compare_all = early_purge_.is_comparing(),
      .must_fetch_first = replica_.sweeper.awaits_ttls(),
      .history = &stability.membership_history(),
      .are_all_upgraded = storage_.are_all_upgraded};
  if (local_state == reconcile_.local_state()) return;
  if (local_state.is_current) {
    ask_if_current_at_.reset();
    asked_if_current_ = {};
  }
  review_backoffs(local_state);
  // A repair must run under the same terms from start to finish, or it proves nothing.
  proofs_.on_terms_changed();
  reconcile::Effects effects;
  reconcile_.set_local_state(local_state, clock_.instant(), effects);
  perform(std::move(effects));
}

// A reset forgets the problem. A retry allows one repair, and the waits go on if that fails, too.
void Sessions::review_backoffs(const reconcile::LocalState& next) {
  const auto& before = reconcile_.local_state();
  const bool has_other_terms =
      next.is_current != before.is_current || next.roster_hash != before.roster_hash;
  const bool has_gained_space = next.has_free_space && !before.has_free_space;
  // Failures of a frozen or full node say nothing about its next repair.
  const bool begins_anew = before.is_frozen || has_gained_space;
  for (auto& state : std::views::values(peers_)) {
    const auto sync_problem = state.backoff.problem();
    if (begins_anew) state.backoff.reset();
    // New terms may allow the purge that a disk waits for, but they free no space yet.
    if (has_other_terms && sync_problem != SyncProblem::no_space) state.backoff.reset();
    if (sync_problem == SyncProblem::none) continue;
    // A node that is short of space must open a repair itself to see what fits under these terms.
    if (has_other_terms) state.backoff.set_opened(false);
    // The horizon moves often, so it earns only a retry.
    if (begins_anew || has_other_terms || next.horizon != before.horizon) state.backoff.retry();
  }
}

void Sessions::on_root_differs(core::NodeId peer, const gossip::Heartbeat& theirs, bool was_equal) {
  const auto decision = decide_repair(facts_of(peer, theirs, was_equal));
  if (decision.action == RepairDecision::Action::skip) return;
  if (const auto found = peers_.find(peer); found != peers_.end())
    found->second.record_count = theirs.root.count;
  if (!apply(peer, decision)) return;
  // The repair must leave bandwidth for rumours. It gets the least round-trip time, because one
  // that was measured through a full queue would make it lengthen that queue further.
  if (rumours_.load_of(peer) >= gossip::Load::full)
    reconcile_.on_link_full(peer, shared_.links.least_round_trip(peer));
  reconcile_.on_root_heard(peer, theirs.cut, theirs.root, clock_.instant());
}

void Sessions::on_covered(core::NodeId peer, const gossip::Covered& word) {
  proofs_.on_covered(peer, word);
  // The answer to our own confirmation: both sides have stored everything.
  if (word.is_answer) reset_backoff(peer);
  // Roots from before the end of this repair would only start another one for the same records.
  if (rumours_.load_of(peer) >= gossip::Load::full) {
    reconcile_.on_repaired_up_to(peer, {core::cut_of(clock_.hlc()).second - 1});
  }
}

// A frontier is the cut up to which a node holds everything that a member held. If the peer is
// ahead of us for another member, it can be a proxy: one repair with the peer also does the work of
// a repair with that member. This matters only if the link is too slow for both.
void Sessions::on_frontier(core::NodeId peer, std::span<const core::Cut> frontier) {
  early_purge_.on_frontier(peer, frontier, storage_.stability);
  if (rumours_.load_of(peer) < gossip::Load::full) return;
  const auto members = storage_.stability.membership_history().members();
  const auto own = storage_.stability.frontier();
  for (const auto [id, theirs, ours] : std::views::zip(members, frontier, own)) {
    if (shared_.links.is_up(id))
      peers_[id].proxy.on_frontier(peer, id, {theirs, ours}, clock_.instant());
  }
}

// This node is behind, and may never cover a member that is offline, has no disk space or is also
// behind. Only a repair tells whether a peer with an equal root is current.
void Sessions::seek_current_peer() {
  const auto now = clock_.instant();
  if (!ask_if_current_at_) ask_if_current_at_ = now + ask_if_current_delay;
  if (now < *ask_if_current_at_) return;
  ask_if_current_at_ = now + ask_if_current_interval;
  std::vector<core::NodeId> equal;
  for (const auto peer : shared_.links.up()) {
    const auto* const known = heartbeats_.peer(peer);
    if (known != nullptr && known->equal_at) equal.push_back(peer);
  }
  if (equal.empty()) return;
  // Ask the peers in turn, in the order of their ids.
  const auto next = std::ranges::upper_bound(equal, asked_if_current_);
  const auto peer = next == equal.end() ? equal.front() : *next;
  // All peers may stay behind for a long time, so pause after each round.
  if (peer == equal.back()) ask_if_current_at_ = now + ask_if_current_pause;
  ask_if_current(peer);
}

void Sessions::ask_if_current(core::NodeId peer) {
  asked_if_current_ = peer;
  out_.after_written([this, peer] { repair_now(peer); });
}

// The repair has found this node equal to a current member, so it holds all that it must, too.
void Sessions::mark_caught_up_from_peer(const reconcile::Ended& ended) {
  const auto& stability = storage_.stability;
  STARLING_ASSERT(ended.is_peer_current);
  // This is a fallback. Normally a node becomes current by covering every member.
  if (!asked_if_current_ || stability.is_current()) return;
  if (storage_.is_renewing()) return;  // This node is giving up its id.
  // `terms` is a snapshot, and the result does not hold under a newer roster or horizon.
  const auto& terms = reconcile_.local_state();
  if (terms.roster_hash != stability.roster_hash() || terms.horizon != stability.horizon()) return;
  // Equal roots say nothing about records after their cut.
  const auto needed = stability.must_be_complete_to();
  if (core::end_of(ended.stats.cut) < needed) return;
  tracker_.declare_complete(needed);
  out_.notice(core::Severity::info, "session",
              "this node is in sync with the up-to-date member " + core::to_text(ended.peer) +
                  " and can now send all of its records to peers that are behind");
}

bool Sessions::is_returning() const {
  return storage_.are_all_upgraded && !storage_.stability.is_current();
}

// A node that returns from an absence neither removes nor sends its expired elements until it has
// all records of a current peer, because the members may have extended their TTLs.
void Sessions::on_fetched_all(core::NodeId peer) {
  const auto& terms = reconcile_.local_state();
  replica_.sweeper.on_ttls_fetched(terms.horizon);
  if (terms.must_fetch_first) reset_backoff(peer);  // The next repair sends what this one has kept.
}

// A node that is behind and has no space to catch up may purge early, once a repair has shown that
// a current member needs none of its passed records.
void Sessions::on_compared_for_purge(const reconcile::Ended& ended) {
  const auto& terms = reconcile_.local_state();
  STARLING_ASSERT(terms.must_compare_all);
  // If a record of the peer has lost to a passed one, the peer still needs the winner.
  const bool is_complete = ended.has_compared_all && !state_of(ended.peer).has_passed_winners;
  if (!core::meets(core::Guard::compare_before_purge, is_complete)) return;
  // Another member may have accepted a value that this peer has yet to get.
  const bool suffices = early_purge_.is_witness(ended.peer, terms.roster_hash) ||
                        !stability::may_others_return(storage_.stability.membership_history(),
                                                      options_.id, terms.horizon);
  tracker_.on_compared_all(terms.horizon, terms.roster_hash, suffices);
  if (!suffices) early_purge_.wait_for(ended.peer, clock_.instant());
}

// The session has ended while these records were on the link. Rather than waste them, merge them as
// rumours, which may come at any time and need no terms.
void Sessions::merge_late(reconcile::Message& message) {
  auto* const records = records_in(message);
  if (records == nullptr) return;
  if (rumours_.receiver().refuses() || storage_.disk.is_low_on_space()) return;
  // No session has validated the keys. A replacement, which removes the old elements of a key, must
  // not be merged without the new ones from the rest of its session.
  std::erase_if(*records, [](const ports::KeyedRecord& one) {
    return !core::is_encoded_key(one.key) || stability::is_replacement(one.key, one.record.head);
  });
  if (records->empty()) return;
  shared_.gaps.on_repaired(*records);
  const auto received = records->size();
  replica_.merger.merge_rumours(std::exchange(*records, {}),
                                [this, received](replica::Merger::Merged merged) {
                                  count_merged(counters_, received, merged);
                                });
}

bool Sessions::may_meet(core::NodeId peer) const {
  // A peer that has not heard of an expulsion may pass records on to the expelled host. An equal
  // roster hash is no evidence that it has, because that host can forge a collision.
  if (shared_.links.is_up(peer) && !shared_.links.knows_expulsions(peer)) return false;
  return core::meets(core::Guard::session_members,
                     storage_.stability.membership_history().contains(peer));
}

void Sessions::refuse(core::NodeId peer, const reconcile::Probe& probe,
                      reconcile::Verdict verdict) {
  const auto& stability = storage_.stability;
  perform(reconcile::Send{
      peer,
      reconcile::ProbeReply{.session = probe.session,
                            .verdict = verdict,
                            .newest_cut = storage_.index.newest_cut(),
                            .horizon = stability.horizon(),
                            .roster_hash = stability.roster_hash(),
                            .is_current = stability.is_current(),
                            .takes_deletes_only = sync_problem_of(peer) == SyncProblem::no_space}});
}

core::Result<void> Sessions::on_message(core::NodeId from, reconcile::Message message) {
  const auto* probe = std::get_if<reconcile::Probe>(&message);
  if (probe != nullptr && !admit(from, *probe)) return {};
  if (reconcile_.has_session(from, session_of(message))) {
    rumours_.on_repair_traffic(from);
  } else if (may_meet(from)) {
    merge_late(message);
  }
  const bool was_open = state_of(from).charged == session_of(message);
  charge(from, message);
  if (const auto* const reply = std::get_if<reconcile::ProbeReply>(&message))
    on_probe_reply(from, *reply, was_open);
  // A proof rests on what this node held before the repair compared anything, so it is told first.
  if (probe != nullptr) proofs_.on_probe(from, CoverageProofs::Role::responder, *probe);
  if (std::holds_alternative<reconcile::Abort>(message))
    proofs_.on_ended_by_peer(from, session_of(message));
  reconcile::Effects effects;
  reconcile_.set_present_cut(core::cut_of(clock_.hlc()));
  auto result = reconcile_.on_message(from, std::move(message), clock_.instant(), effects);
  perform(std::move(effects));
  return result;
}

void Sessions::on_probe_reply(core::NodeId peer, const reconcile::ProbeReply& reply,
                              bool was_open) {
  using reconcile::Verdict;
  // This node has had its turn to open a repair: see facts_of(). But if it sends nothing until one
  // has fetched everything, it gets more turns, or one failure could hold its writes for hours.
  if (reply.verdict == Verdict::differ || reply.verdict == Verdict::behind) {
    if (reconcile_.local_state().must_fetch_first && reply.is_current) {
      peers_[peer].backoff.postpone_turn(clock_.instant());
    } else {
      peers_[peer].backoff.set_opened(true);
    }
  }
  // The peer backs off on behalf of both sides, because only it can tell when its problem ends.
  const bool is_peer_stalled = reply.verdict == Verdict::stalled;
  if (is_peer_stalled) peers_[peer].backoff.on_peer_stalled(clock_.instant());
  if (reply.takes_deletes_only) {
    // Only the end of a repair shows whether this node's own lack of space is over.
    if (was_open || sync_problem_of(peer) != SyncProblem::no_space)
      note_sync_problem(peer, SyncProblem::no_space_there);
  } else if (is_peer_stalled) {
    note_sync_problem(peer, SyncProblem::refused_there);
  }
}

void Sessions::on_link(core::NodeId peer, LinkChange change) {
  switch (change) {
    case LinkChange::up:
    case LinkChange::resumed:
      return on_link_up(peer, change == LinkChange::resumed);
    case LinkChange::paused:
      return reconcile_.on_link_paused(peer);
    case LinkChange::ended:
      return on_link_ended(peer);
    case LinkChange::drained:
      return on_link_drained(peer);
    case LinkChange::moved:
      return reconcile_.on_link_moved(peer, clock_.instant());
  }
}

void Sessions::on_link_up(core::NodeId peer, bool continues) {
  // A repair may have come due while there was no link. Its probe is lost.
  if (!continues) on_link_ended(peer);
  reset_backoff(peer);  // Each side may have missed writes that can move.
  reconcile_.on_link_up(peer, clock_.instant());
  // A large backlog of rumours counts towards the few bulk copies that a node serves in a row.
  reconcile_.on_giving(shared_.rumours.backlog_of(peer), clock_.instant());
}

void Sessions::on_link_drained(core::NodeId peer) {
  deltas_.end_chain(peer);
  reconcile::Effects effects;
  reconcile_.on_messages_lost(peer, clock_.instant(), effects);
  perform(std::move(effects));
}

void Sessions::on_link_ended(core::NodeId peer) {
  // Only the count of failures outlives the link, or a link that keeps breaking would never cause a
  // warning.
  if (const auto old = peers_.extract(peer); old && old.mapped().failures.count > 0)
    peers_[peer].failures = old.mapped().failures;
  for (auto& state : std::views::values(peers_)) state.proxy.on_link_down(peer);
  proofs_.on_link_ended(peer);
  early_purge_.on_link_ended(peer);
  deltas_.end_chain(peer);
  reconcile::Effects effects;
  reconcile_.on_link_down(peer, clock_.instant(), effects);
  perform(std::move(effects));
}

void Sessions::on_time() {
  // A frozen peer refuses pushed writes, and needs a repair as soon as it is thawed.
  if (storage_.disk.is_low_on_space()) {
    for (auto& [peer, state] : peers_) {
      const auto* const known = heartbeats_.peer(peer);
      if (state.charged && known != nullptr && known->is_frozen) state.backoff.reset();
    }
  }
  reconcile::Effects effects;
  reconcile_.on_time(clock_.instant(), effects);
  perform(std::move(effects));
}

template <typename... Result>
void Sessions::answer(const reconcile::Done<Result...>& done, Result... result) {
  reconcile::Effects effects;
  reconcile_.set_present_cut(core::cut_of(clock_.hlc()));
  reconcile_.on_done(done, clock_.instant(), effects, std::move(result)...);
  perform(std::move(effects));
}

void Sessions::perform(reconcile::Effects effects) {
  for (auto& effect : effects) {
    std::visit([this](auto& one) { perform(std::move(one)); }, effect);
  }
}

void Sessions::perform(reconcile::Send&& send) {
  charge(send.peer, send.message);
  if (const auto* const records = records_in(send.message))
    rumours_.on_repair_sent(send.peer, *records);
  const auto* const pull = std::get_if<reconcile::Pull>(&send.message);
  // A session asks for deletes only if the other records would not fit on the disk.
  if (pull != nullptr && pull->deletes_only) note_space_shortage(send.peer);
  auto* const reply = std::get_if<reconcile::ProbeReply>(&send.message);
  if (reply != nullptr && reply->verdict == reconcile::Verdict::differ) {
    if (reply->takes_deletes_only) note_space_shortage(send.peer);
    // At the end of its repair, the peer learns why some of its records were refused.
    if (storage_.disk.is_low_on_space() && state_of(send.peer).causes.space)
      reply->takes_deletes_only = true;
  }
  auto* const probe = std::get_if<reconcile::Probe>(&send.message);
  if (probe != nullptr) {
    const auto& backoff = state_of(send.peer).backoff;
    // The peer may be backing off, too, and would refuse an ordinary probe.
    probe->is_retry = backoff.is_retrying() || backoff.must_open(clock_.instant());
    proofs_.on_probe(send.peer, CoverageProofs::Role::initiator, *probe);
  }
  out_.immediately(SendFrame{send.peer, {clock_.hlc(), StreamBody{std::move(send.message)}}});
}

// Starts a read whose records may go to a peer. Its callback must call end_read(), and pass each
// record to LocalWriter::on_sent_to_peer().
void Sessions::begin_read(Outgoing::Continuation start) {
  auto& unsent = replica_.writer.unsent();
  unsent.begin_read();
  // The store still has a value that peers must never see without its TTL. The next batch replaces
  // it.
  if (!unsent.is_withholding()) return start();
  storage_.outbox.after_written(std::move(start));
}

void Sessions::perform(reconcile::List&& list) {
  begin_read([this, list = std::move(list)]() mutable { read(std::move(list)); });
}

void Sessions::perform(reconcile::Fetch&& fetch) {
  begin_read([this, fetch = std::move(fetch)]() mutable { read(std::move(fetch)); });
}

void Sessions::read(reconcile::List&& list) {
  auto on_listed = [this, want = list.options.want,
                    done = std::move(list.done)](ports::Listing listing) {
    replica_.writer.unsent().end_read();
    for (const auto& one : listing.records) replica_.writer.on_sent_to_peer(one.record);
    if (want == ports::Want::heads) return answer(done, std::move(listing));
    auto listed = std::move(listing.records);
    auto send = [this, done, listing = std::move(listing)](auto records) mutable {
      listing.records = std::move(records);
      // A local write must be durable before it leaves, because this node could still lose it.
      const auto may_send = [this](const auto& one) {
        return replica_.writer.may_send(one.record);
      };
      if (std::ranges::all_of(listing.records, may_send)) return answer(done, std::move(listing));
      storage_.outbox.after_next_sync([this, done, listing = std::move(listing)]() mutable {
        answer(done, std::move(listing));
      });
    };
    drop_expired_values(storage_, clock_, std::move(listed), std::move(send));
  };
  storage_.list(list.range, list.options, std::move(on_listed));
}

void Sessions::read(reconcile::Fetch&& fetch) {
  storage_.read(std::move(fetch.keys), [this, done = std::move(fetch.done)](auto results) {
    replica_.writer.unsent().end_read();
    for (const auto& [key, stored] : results) replica_.writer.on_sent_to_peer(stored.record);
    std::vector<ports::KeyedRecord> fetched;
    reconcile::Fetch::Records found;  // Filled from `fetched` below.
    found.reserve(results.size());
    for (auto& [key, stored] : results) {
      const bool is_found = stored.presence == ports::Presence::found;
      // The read has reached its size limit, so the answer ends early.
      if (is_found && stored.bytes_left_out > 0) break;
      if (is_found) fetched.push_back({std::move(key), std::move(stored.record)});
      found.push_back(is_found ? std::optional{core::Record{}} : std::nullopt);
    }
    auto send = [this, done, found = std::move(found)](auto records) mutable {
      bool needs_sync = false;
      auto next = records.begin();
      for (auto& record : found) {
        if (!record) continue;
        STARLING_ASSERT(next != records.end());  // Values were dropped, but no records.
        record = std::move(next++->record);
        needs_sync |= !replica_.writer.may_send(*record);
      }
      // As for a listing, local writes must be durable first.
      if (!needs_sync) return answer(done, std::move(found));
      storage_.outbox.after_next_sync(
          [this, done, found = std::move(found)]() mutable { answer(done, std::move(found)); });
    };
    drop_expired_values(storage_, clock_, std::move(fetched), std::move(send));
  });
}

void Sessions::perform(reconcile::Merge&& merge) {
  // A replacement removes the old elements of its key. If this session has refused one of the new
  // elements, merging it would leave the collection with neither.
  auto& incomplete = peers_[merge.peer].incomplete;
  if (incomplete.session != merge.session) incomplete = {merge.session};
  std::erase_if(merge.records, [&](const ports::KeyedRecord& one) {
    return stability::is_replacement(one.key, one.record.head) && incomplete.keys.may_have(one.key);
  });
  // This node has not forwarded the rumours that it missed, so it passes recent records on. But on
  // a full link, rumours are late and not lost, and a search for new parents would flood it.
  const bool is_link_full = rumours_.load_of(merge.peer) >= gossip::Load::full;
  auto recent = is_link_full ? gossip::SharedRecords{} : forwarding_.recent_of(merge.records);
  // Versions before these records may be missing from the history. That must be stored no later
  // than the records themselves.
  shared_.gaps.on_repaired(merge.records);

  std::size_t bytes = 0;
  for (const auto& one : merge.records) bytes += reconcile::size_of(one);
  const auto count = merge.records.size();
  const auto uptime_ms = static_cast<std::uint64_t>(clock_.uptime() / std::chrono::milliseconds{1});
  const auto is_from_before_start = [&](const ports::KeyedRecord& one) {
    return one.record.head.made().hlc.ms() + uptime_ms < clock_.hlc().ms();
  };
  Batch batch{
      .peer = merge.peer,
      .session = merge.session,
      .records = count,
      .bytes_per_record = static_cast<std::int64_t>(bytes / std::max<std::size_t>(count, 1)),
      .has_backlog = std::ranges::any_of(merge.records, is_from_before_start),
      .recent = std::move(recent)};
  auto finish = [this, batch = std::move(batch),
                 done = std::move(merge.done)](replica::Merger::Merged merged) {
    on_merged(batch, merged);
    answer(done, merged.taken);
  };
  replica_.merger.merge(std::move(merge.records), merge.terms, std::move(finish));
}

void Sessions::on_merged(const Batch& batch, const replica::Merger::Merged& merged) {
  const auto peer = batch.peer;
  proofs_.on_merged(peer, batch.session, merged);
  // Records of the peer may have lost to passed ones. Those have left the Merkle tree, so no
  // comparison finds them, and this node must push them: in its next repair while some member may
  // need them, or in this one if it has returned from an absence.
  if (tracker_.is_spreading()) reconcile_.on_passed_winners(peer, merged.passed_winners);
  if (is_returning()) reconcile_.push_passed_winners(batch.session, merged.passed_winners);
  if (2 * (merged.taken + merged.refused) < batch.records)
    reconcile_.on_duplicates(peer, clock_.instant());
  auto& state = peers_[peer];
  state.has_passed_winners |= merged.has_passed_winners();

  // Remember why records were refused, so that the backoff can end when the cause does.
  auto& causes = state.causes;
  causes.refused += merged.refused;
  charge_merged(batch, merged);
  if (merged.refused > 0) note_sync_problem(peer, SyncProblem::refused);
  // Space that is freed after the last refusal must count as a gain: see has_one_ended().
  if (merged.is_short_of_space || space_for_backlog() < causes.space) note_space_shortage(peer);
  causes.has_freed_space |= merged.has_freed_space;
  causes.too_early = std::max(causes.too_early, merged.too_early);
  causes.is_locked_out |= merged.is_locked_out;
  state.incomplete.keys.add(merged.incomplete);

  if (merged.taken > 0) {
    // A node that has just started stays unready while its backlog is arriving without trouble.
    if (batch.has_backlog && merged.refused == 0) backlog_moved_at_ = clock_.uptime();
    // An empty sender marks the records of a repair, which a spoke need not relay between hubs.
    forwarding_.on_repaired({}, batch.recent);
  }
  count_merged(counters_, batch.records, merged);
}

// Refused records lengthen the backoff, and stored ones shorten it.
void Sessions::charge_merged(const Batch& batch, const replica::Merger::Merged& merged) {
  auto& state = peers_[batch.peer];
  const auto wasted_records = static_cast<std::int64_t>(merged.refused - merged.taken);
  const auto wasted_bytes = wasted_records * batch.bytes_per_record;
  // A few large values must not delay the repair that follows their deletes for long.
  constexpr std::uint64_t few = 32;
  constexpr std::int64_t delete_bytes_max = 2 * core::limits::key_bytes_max;
  const bool are_few_and_large =
      batch.bytes_per_record > delete_bytes_max && state.causes.refused <= few;
  if (merged.is_short_of_space && are_few_and_large && wasted_records > 0) {
    state.backoff.on_large_values_refused(wasted_bytes);
  } else {
    state.backoff.on_spent(wasted_bytes, clock_.instant());
  }
}

// This node is behind, and has old records that a current peer lacks. The members may have
// deleted them, so they move to the rescue list, where an operator can decide. Each call moves a
// few and then calls itself, because their values must be in memory.
void Sessions::perform(reconcile::SetAside&& request) {
  if (request.heads.empty()) {
    out_.after_written([this, done = std::move(request.done)] { answer(done); });
    return;
  }
  // Let the store write what has been moved so far.
  if (storage_.records.batch_bytes() >= core::limits::batch_bytes_max) {
    out_.after_written(
        [this, request = std::move(request)]() mutable { perform(std::move(request)); });
    return;
  }
  // Records that were skipped would keep their space until another repair, which may be hours away
  // if this one runs out of space.
  if (storage_.is_disk_used_up()) return awaiting_disk_.push_back(std::move(request));
  constexpr std::size_t part_max = 16;
  std::vector<merkle::KeyHead> part;
  std::vector<core::Bytes> keys;
  std::size_t bytes = 0;
  while (!request.heads.empty() && part.size() < part_max) {
    part.push_back(std::move(request.heads.back()));
    request.heads.pop_back();
    bytes += part.back().key.size();
    keys.push_back(part.back().key);
  }
  // The steps run in reverse order: read the records, read the others that they affect, move them.
  auto drop = [this, part = std::move(part), request = std::move(request)]() mutable {
    for (const auto& [key, head] : part)
      replica_.writer.set_aside(key, head, request.terms.horizon);
    perform(std::move(request));
  };
  auto read_others = [this, keys, bytes, drop = std::move(drop)]() mutable {
    auto all = keys;
    for (const auto& key : keys) {
      // The key's metadata must be invalidated in the same batch, or a crash would leave a wrong
      // count.
      const auto base = core::key_for_users(key);
      if (storage_.records.metadata_filter().may_have(base))
        all.push_back(core::metadata_key(base));
      // The rescue list marks records that were never sent, and an unsent TTL change counts, too.
      const auto& stored = storage_.records.pinned(key);
      if (stored.presence != ports::Presence::found || stored.bytes_left_out > 0) continue;
      for (auto& ttl_key : crdt::ttl_keys_of(key, stored.record)) all.push_back(std::move(ttl_key));
    }
    if (all.size() == keys.size()) return drop();
    storage_.when_readable(std::move(all), ports::Want::values, bytes, std::move(drop));
  };
  storage_.when_readable(std::move(keys), ports::Want::values, bytes, std::move(read_others));
}

void Sessions::on_disk_measured() {
  for (auto& request : std::exchange(awaiting_disk_, {})) perform(std::move(request));
}

void Sessions::perform(reconcile::Ended&& ended) { end_repair(ended); }

void Sessions::perform(core::Notice&& notice) { out_.immediately(std::move(notice)); }

void Sessions::end_repair(const reconcile::Ended& ended) {
  const auto& stats = ended.stats;
  const bool is_equal = ended.outcome == Outcome::equal || ended.outcome == Outcome::repaired;
  // Under steady writes the roots never match, but a repair that has moved everything is as good.
  const bool may_become_proof = proofs_.on_ended(ended);
  const bool is_done = is_equal || may_become_proof;

  if (is_equal) reset_backoff(ended.peer);
  // The records have fitted, so the next repair may use the disk's margin again.
  if (is_done && stats.records_received > 0) storage_.on_backlog_stored();
  if (is_equal && ended.is_peer_current) mark_caught_up_from_peer(ended);
  if (reconcile_.local_state().must_compare_all) on_compared_for_purge(ended);
  if (ended.has_fetched_all) on_fetched_all(ended.peer);
  // Two nodes that are both behind may not exchange old records.
  if (ended.needs_current_member) {
    note_sync_problem(ended.peer, SyncProblem::both_behind);
    seek_current_peer();
  }
  // The roots still differ. Refused records would explain that, and must not be hidden.
  if (!is_done && ended.outcome == Outcome::incomplete) {
    const auto problem = sync_problem_of(ended.peer);
    if (problem != SyncProblem::refused && problem != SyncProblem::refused_there)
      note_sync_problem(ended.peer, SyncProblem::unknown);
  }
  count_repair(ended, is_done);
  // The equal roots count only if the repair has not outlasted its cut.
  if (is_equal && storage_.index.is_kept(stats.cut)) {
    progress_.record(ended.peer, EqualAfterRepair{stats.cut, storage_.index.root(stats.cut)});
  }

  const bool has_moved = stats.records_sent + stats.records_received > 0;
  const bool has_failed = !is_done && !ended.failure.empty();
  const bool is_warning = has_failed && keeps_failing(ended.peer);
  if (has_moved || is_warning) log_repair(ended, is_warning);
  if (const auto discarded = replica_.writer.take_discarded(); discarded > 0) {
    out_.notice(core::Severity::warning, "rescue",
                "discarded " + std::to_string(discarded) +
                    " records instead of moving them to the rescue list, because the disk is low "
                    "on space; the members had probably deleted them. Unsent records are kept");
  }
}

void Sessions::count_repair(const reconcile::Ended& ended, bool is_done) {
  // A refusal without a reason is no failure: another session will do this repair.
  const bool is_quiet = ended.outcome == Outcome::refused && ended.failure.empty();
  if (is_done) {
    ++(ended.outcome == Outcome::equal ? counters_.sessions_equal : counters_.sessions_repaired);
  } else if (!is_quiet) {
    ++counters_.sessions_failed;
  }
  const auto& stats = ended.stats;
  counters_.exchanged_out += stats.records_sent;
  counters_.descent_bytes += stats.descent_sent + stats.descent_received;
  counters_.exchange_bytes_in += stats.exchange_received;
  counters_.exchange_bytes_out += stats.exchange_sent;
}

// In a healthy cluster single repairs end early, too: each step of the horizon ends them.
bool Sessions::keeps_failing(core::NodeId peer) {
  constexpr std::size_t usual_failures_max = 3;
  const auto* const known = heartbeats_.peer(peer);
  const auto equal_at = std::max(known == nullptr ? std::nullopt : known->equal_at,
                                 storage_.stability.frontier_of(peer));
  auto& failures = peers_[peer].failures;
  // The count restarts whenever the two nodes have been in sync again, by whatever proof.
  if (failures.equal_at != equal_at) failures = {equal_at};
  return ++failures.count > usual_failures_max;
}

// While a link lags, repairs follow each other. One line a minute is enough then; the counters have
// the sums.
void Sessions::log_repair(const reconcile::Ended& ended, bool is_warning) {
  const auto now = clock_.instant();
  const bool is_too_soon = logged_repair_at_ && now < *logged_repair_at_ + repair_log_interval;
  // An ordinary line must not hide a warning.
  const bool is_first_warning = is_warning && !has_logged_warning_;
  if (is_too_soon && !is_first_warning) {
    ++repairs_unlogged_;
    return;
  }
  logged_repair_at_ = now;
  has_logged_warning_ = is_warning;
  const auto untold = std::exchange(repairs_unlogged_, 0);
  const auto& stats = ended.stats;
  out_.notice(is_warning ? core::Severity::warning : core::Severity::info, "session",
              "with " + core::to_text(ended.peer) + ": " + std::to_string(stats.records_sent) +
                  " records sent, " + std::to_string(stats.records_received) + " received, " +
                  std::to_string(stats.round_trips) + " round trips, " +
                  std::to_string(stats.descent_sent + stats.descent_received) +
                  " bytes to find the differences" +
                  (untold == 0 ? "" : ", after " + std::to_string(untold) + " other sessions") +
                  (is_warning ? "; " + ended.failure : ""));
}

}
