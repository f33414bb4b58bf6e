#include "reconcile/responder/responder.h"

#include <algorithm>
#include <ranges>
#include <span>
#include <utility>

#include "core/guards.h"
#include "core/key.h"
#include "core/limits.h"
#include "reconcile/common/division.h"
#include "reconcile/common/options.h"
#include "reconcile/common/pieces.h"
#include "reconcile/common/planner.h"
#include "reconcile/common/size.h"
#include "reconcile/limits.h"

namespace starling::reconcile {
namespace {

using core::Errc;
using core::fail;

// Each kind of question has its own credit.
constexpr std::size_t jobs_per_session_max = 4 * limits::session_credit;

// None if this node does not have all of these cells.
std::optional<Cells> cells_of(const merkle::Index& index, const MoreCells& more) {
  if (!index.is_kept(more.cut)) return std::nullopt;
  Cells cells;
  if (more.of_keys.from < more.of_keys.to) {
    auto part = index.sketch_part(more.of_keys.from, more.of_keys.to, more.cut);
    if (!part) return std::nullopt;
    cells.of_keys = std::move(part->cells);
  }
  if (more.of_pieces.from < more.of_pieces.to) {
    const auto pieces = Pieces::of(index, more.level, more.cut);
    if (!pieces) return std::nullopt;
    cells.of_pieces = pieces->cells(more.of_pieces);
  }
  return cells;
}

template <typename Work>
bool goes_on(const Work&) {
  return false;
}
bool goes_on(const SeekJob& work) { return work.goes_on(); }

}

// ---- admission --------------------------------------------------------------------------------

Verdict Responder::judge(const Probe& probe) const {
  const bool is_same =
      probe.horizon == local_state_.horizon && probe.roster_hash == local_state_.roster_hash;
  if (probe.digest_version != merkle::digest_version) return Verdict::foreign;
  if (!core::meets(core::Guard::session_horizon, is_same)) return Verdict::foreign;
  if (!local_state_.is_ready) return Verdict::starting;
  if (local_state_.is_frozen) return Verdict::frozen;
  if (probe.basis.cut > index_.newest_cut()) return Verdict::not_yet;
  if (!index_.is_kept(probe.basis.cut)) return Verdict::gone;
  const bool may_be_equal = core::meets(core::Guard::same_horizon, is_same);
  if (may_be_equal && probe.root == index_.root(probe.basis.cut)) return Verdict::equal;
  // When only one side is behind, that side opens the repair.
  if (probe.is_current && !local_state_.is_current) return Verdict::behind;
  return Verdict::differ;
}

Verdict Responder::on_probe(core::NodeId from, const Probe& probe, DeclineReason decline_reason,
                            core::Instant now, Effects& effects) {
  ProbeReply reply{.session = probe.session,
                   .verdict = judge(probe),
                   .newest_cut = index_.newest_cut(),
                   .horizon = local_state_.horizon,
                   .roster_hash = local_state_.roster_hash,
                   .is_current = local_state_.is_current,
                   .takes_deletes_only = must_take_deletes_only(probe)};
  auto* known = find_asker(from, probe.session);
  if (known != nullptr) {
    // This node removes aged records, and has roots again in a moment.
    if (reply.verdict == Verdict::starting) reply.verdict = Verdict::not_yet;
    known->heard_at = known->asked_at = now;
    known->terms = local_state_.terms_with(probe.is_current);
    reply.gives_only = known->gives_only;
  }
  const auto differences = reply.verdict == Verdict::differ
                               ? differences_from(index_, local_state_, probe)
                               : std::nullopt;
  if (differences) {
    reply.differences =
        static_cast<std::uint32_t>(std::min<std::uint64_t>(*differences, UINT32_MAX));
  }
  if (reply.verdict == Verdict::differ && known == nullptr) {
    if (decline_reason == DeclineReason::crossed) {
      reply.verdict = Verdict::crossed;
    } else if (decline_reason == DeclineReason::own_turn) {
      reply.verdict = Verdict::behind;
    } else {
      const auto ours = index_.root(probe.basis.cut).count;
      const bool brings_few =
          records_to_get(ours, probe.root.count, differences.value_or(0)) <= bulk_records;
      const bool is_small = brings_few && records_to_get(probe.root.count, ours,
                                                         differences.value_or(0)) <= bulk_records;
      // This node can give during a bulk repair, but a peer that lacks little would find nothing.
      reply.gives_only = decline_reason == DeclineReason::busy ||
                         (decline_reason == DeclineReason::if_bulk && !brings_few);
      const bool is_useful = !reply.gives_only || is_missing_many(probe);
      const bool is_admitted = is_useful && ensure_capacity(from, is_small, now, effects) &&
                               admit(from, probe, reply, is_small, now);
      if (!is_admitted) reply.verdict = Verdict::busy;
    }
  }
  if (reply.verdict == Verdict::differ) {
    if (differences && !reply.gives_only)
      reply.sketch = sketch_opening(index_, probe, *differences);
    if (reply.sketch) {
      find_asker(from, probe.session)->has_sketch = true;
    } else if (auto division = opening_division(index_, probe.basis)) {
      reply.opening_division.push_back(std::move(*division));
    }
    reply.count = index_.root(probe.basis.cut).count;
    reply.leaves = index_.leaves();
  }
  if (reply.verdict == Verdict::equal) remove(from, probe.session);
  const auto verdict = reply.verdict;
  effects.push_back(Send{from, std::move(reply)});
  return verdict;
}

// Whether the heads alone of the records that the peer would push are too large for this disk.
bool Responder::must_take_deletes_only(const Probe& probe) const {
  if (local_state_.has_free_space) return false;
  // A peer that is behind may hold any number of records that it will set aside instead.
  const auto theirs = probe.is_current ? probe.root.count : 0;
  const auto missing = theirs - std::min(theirs, index_.newest().count);
  return std::max<std::uint64_t>(missing, 1) >
         local_state_.space_for_backlog / core::footprint({}, 0);
}

// Whether the peer lacks many records that this node may give.
bool Responder::is_missing_many(const Probe& probe) const {
  const bool may_give_old = local_state_.is_current || local_state_.horizon == core::Hlc{};
  return may_give_old && index_.root(probe.basis.cut).count > probe.root.count + bulk_records;
}

bool Responder::ensure_capacity(core::NodeId from, bool is_small, core::Instant now,
                                Effects& effects) {
  // A peer opens one repair with us at a time. A new one shows that the peer has ended the old one.
  const auto old = std::ranges::find(askers_, from, &PeerSession::peer);
  if (old != askers_.end()) remove(from, old->session);
  auto alike = askers_ | std::views::filter([&](const PeerSession& one) {
                 return !one.is_paused && one.is_small == is_small;
               });
  const auto young = std::ranges::count_if(alike, [&](const PeerSession& one) {
    return now < one.began_at + limits::session_slow_after;
  });
  if (std::cmp_greater_equal(young, limits::sessions_in_max)) return false;
  if (std::cmp_less(std::ranges::distance(alike), limits::sessions_in_total_max)) return true;
  if (now < alike.front().began_at + limits::session_turn) return false;
  close_repairs(effects, alike.front().peer);
  return true;
}

bool Responder::admit(core::NodeId from, const Probe& probe, const ProbeReply& reply, bool is_small,
                      core::Instant now) {
  const auto ours = index_.root(probe.basis.cut).count;
  const auto theirs = probe.root.count;
  const bool gives_bulk =
      local_state_.is_large && records_to_get(theirs, ours, reply.differences) > bulk_records;
  if (gives_bulk && !bulk_throttle_.begin_copy(now)) return false;
  askers_.push_back({.peer = from,
                     .session = probe.session,
                     .heard_at = now,
                     .asked_at = now,
                     .began_at = now,
                     .is_small = is_small,
                     .terms = local_state_.terms_with(probe.is_current),
                     .gives_only = reply.gives_only,
                     .records = theirs - std::min(ours, theirs)});
  if (records_to_get(ours, theirs, reply.differences) > bulk_records) {
    askers_.back().bulk_until = now + estimate_counts_for;
  }
  return true;
}

Responder::PeerSession* Responder::find_asker(core::NodeId peer, SessionId session) {
  const auto found = std::ranges::find_if(
      askers_, [&](const PeerSession& one) { return one.peer == peer && one.session == session; });
  return found == askers_.end() ? nullptr : &*found;
}

void Responder::remove(core::NodeId peer, SessionId session) {
  const auto is_of_it = [&](const auto& one) { return one.peer == peer && one.session == session; };
  std::erase_if(askers_, is_of_it);
  std::erase_if(jobs_, is_of_it);
}

std::size_t Responder::jobs_of(core::NodeId peer, SessionId session) const {
  const auto is_of_it = [&](const auto& one) { return one.peer == peer && one.session == session; };
  return static_cast<std::size_t>(std::ranges::count_if(jobs_, is_of_it));
}

void Responder::on_link_down(core::NodeId peer) {
  const auto askers = askers_;
  for (const auto& one : askers) {
    if (one.peer == peer) remove(peer, one.session);
  }
}

void Responder::on_link_paused(core::NodeId peer) {
  for (auto& one : askers_) one.is_paused |= one.peer == peer;
}

void Responder::on_link_up(core::NodeId peer, core::Instant now) {
  for (auto& one : askers_) {
    if (one.peer != peer) continue;
    if (one.is_paused) one.asked_at += now - one.heard_at;
    one.is_paused = false;
    one.heard_at = now;
  }
}

void Responder::on_link_moved(core::NodeId peer, core::Instant now) {
  for (auto& one : askers_) {
    if (one.peer == peer) one.heard_at = now;
  }
}

void Responder::on_part_moved(core::NodeId peer, core::Instant now) {
  for (auto& one : askers_) {
    if (one.peer == peer) one.asked_at = now;
  }
}

void Responder::close_repairs(Effects& effects, core::NodeId peer) {
  const auto askers = askers_;
  for (const auto& one : askers) {
    if (peer && one.peer != peer) continue;
    remove(one.peer, one.session);
    effects.push_back(Send{one.peer, Abort{one.session}});
  }
}

core::Instant Responder::PeerSession::deadline() const {
  return std::min(heard_at + core::limits::session_timeout,
                  asked_at + limits::session_progress_timeout);
}

void Responder::on_time(core::Instant now) {
  const auto askers = askers_;
  for (const auto& one : askers) {
    if (!one.is_paused && now >= one.deadline()) {
      remove(one.peer, one.session);
    }
  }
}

std::optional<core::Instant> Responder::next_deadline() const {
  std::optional<core::Instant> next;
  for (const auto& one : askers_) {
    if (!one.is_paused) core::keep_earlier(next, {one.deadline()});
  }
  return next;
}

bool Responder::has_repair_from(core::NodeId peer) const {
  return std::ranges::contains(askers_, peer, &PeerSession::peer);
}

bool Responder::has_session(core::NodeId peer, SessionId session) const {
  return std::ranges::any_of(
      askers_, [&](const PeerSession& one) { return one.peer == peer && one.session == session; });
}

std::vector<Bulk> Responder::bulks() const {
  std::vector<Bulk> found;
  for (const auto& one : askers_) {
    const bool is_bulk = one.records > bulk_records || one.heard_at < one.bulk_until;
    if (is_bulk && !one.is_paused && !one.gives_only)
      found.push_back({one.peer, one.began_at, one.bytes});
  }
  return found;
}

std::vector<core::NodeId> Responder::downloaders() const {
  std::vector<core::NodeId> found;
  for (const auto& one : askers_) {
    if (one.gives_only && !one.is_paused) found.push_back(one.peer);
  }
  return found;
}

// ---- questions --------------------------------------------------------------------------------

core::Result<void> Responder::on_message(core::NodeId from, Message message, core::Instant now,
                                         Effects& effects) {
  const auto session = session_of(message);
  auto* asker = find_asker(from, session);
  if (asker == nullptr) {
    // The session was never admitted, or was dropped here meanwhile.
    if (!std::holds_alternative<Abort>(message)) effects.push_back(Send{from, Abort{session}});
    return {};
  }
  if (std::holds_alternative<Abort>(message)) {
    remove(from, session);
    return {};
  }
  if (jobs_of(from, session) >= jobs_per_session_max) {
    return fail(Errc::over_limit, "more open questions than the credit allows");
  }
  core::Result<void> good = fail(Errc::unexpected, "an answer instead of a question");
  if (auto* descend = std::get_if<Descend>(&message)) {
    good = on(*asker, std::move(*descend), now, effects);
  } else if (auto* pull = std::get_if<Pull>(&message)) {
    good = on(*asker, std::move(*pull), now, effects);
  } else if (auto* push = std::get_if<Push>(&message)) {
    good = on(*asker, std::move(*push), effects);
  } else if (auto* offer = std::get_if<Offer>(&message)) {
    good = on(*asker, std::move(*offer), effects);
  } else if (const auto* more = std::get_if<MoreCells>(&message)) {
    good = on(*asker, *more, effects);
  } else if (auto* seek = std::get_if<Seek>(&message)) {
    good = on(*asker, std::move(*seek), now, effects);
  }
  if (good) asker->heard_at = asker->asked_at = now;
  return good;
}

core::Result<void> Responder::on(const PeerSession& asker, Descend descend, core::Instant now,
                                 Effects& effects) {
  STARLING_TRY(ListJob::check(descend));
  // On a slow link every question may outlast its cut. At a later cut of ours some more keys
  // differ, which does no harm to a repair.
  if (descend.basis.cut < index_.oldest_cut()) descend.basis.cut = index_.newest_cut();
  if (!index_.is_kept(descend.basis.cut)) {
    effects.push_back(
        Send{asker.peer,
             DescendReply{.session = descend.session, .request = descend.request, .gone = true}});
    return {};
  }
  begin<ListJob>(asker, effects, index_, descend, asker.terms, now);
  return {};
}

core::Result<void> Responder::on(const PeerSession& asker, Pull pull, core::Instant now,
                                 Effects& effects) {
  STARLING_TRY(PullJob::check(pull));
  if (pull.is_stream()) {
    begin<StreamJob>(asker, effects, index_, std::move(pull), asker.terms);
  } else {
    begin<PullJob>(asker, effects, index_, std::move(pull), asker.terms, now);
  }
  return {};
}

core::Result<void> Responder::on(PeerSession& asker, Push push, Effects& effects) {
  for (const auto& [key, record] : push.records) {
    if (!core::is_encoded_key(key)) {
      return fail(Errc::malformed, "a record with a malformed key");
    }
  }
  asker.records += push.records.size();
  for (const auto& record : push.records) asker.bytes += size_of(record);
  begin<PushJob>(asker, effects, asker.peer, std::move(push), asker.terms);
  return {};
}

core::Result<void> Responder::on(const PeerSession& asker, Offer offer, Effects& effects) {
  STARLING_TRY(OfferJob::check(offer));
  if (!asker.terms.are_we_current || asker.terms.is_peer_current) {
    return fail(Errc::unexpected, "an offer must go from a node that is behind to a current one");
  }
  begin<OfferJob>(asker, effects, index_, std::move(offer), asker.terms);
  return {};
}

core::Result<void> Responder::on(const PeerSession& asker, const MoreCells& more,
                                 Effects& effects) {
  if (!asker.has_sketch) return fail(Errc::unexpected, "cells in a session without a sketch");
  if (more.of_keys.to > core::limits::sketch_cells_max ||
      more.of_pieces.to > core::limits::piece_cells_max) {
    return fail(Errc::over_limit, "more cells than a sketch can have");
  }
  auto cells = cells_of(index_, more);
  CellsReply reply{.session = more.session, .request = more.request, .gone = !cells};
  std::span<const merkle::SketchCell> left;
  if (cells) {
    reply.cells.of_pieces = std::move(cells->of_pieces);
    left = cells->of_keys;
  }
  do {
    const auto part = left.first(std::min(left.size(), core::limits::cells_per_message_max));
    left = left.subspan(part.size());
    reply.cells.of_keys.assign(part.begin(), part.end());
    effects.push_back(Send{asker.peer, reply});
    reply.cells.of_pieces.clear();
  } while (!left.empty());
  return {};
}

core::Result<void> Responder::on(const PeerSession& asker, Seek seek, core::Instant now,
                                 Effects& effects) {
  if (!asker.has_sketch) {
    return fail(Errc::unexpected, "a search in a session without a sketch");
  }
  STARLING_TRY(SeekJob::check(seek));
  const auto job = std::ranges::find_if(jobs_, [&](const Job& one) {
    return one.peer == asker.peer && one.session == asker.session &&
           std::holds_alternative<SeekJob>(one.work);
  });
  if (job == jobs_.end()) {
    // Without keys it is complete immediately: the search has ended while the question was on its
    // way.
    begin<SeekJob>(asker, effects, index_, std::move(seek), now);
    return {};
  }
  STARLING_TRY(std::get<SeekJob>(job->work).on_question(seek, now));
  go_on(job, effects);
  return {};
}

// ---- jobs -------------------------------------------------------------------------------------

template <typename Work, typename... Arguments>
void Responder::begin(const PeerSession& asker, Effects& effects, Arguments&&... arguments) {
  go_on(jobs_.emplace(jobs_.end(), asker, std::in_place_type<Work>,
                      std::forward<Arguments>(arguments)...),
        effects);
}

// Requests from the store what the job needs next, or sends its answer and removes it.
void Responder::go_on(std::list<Job>::iterator job, Effects& effects) {
  std::visit(
      [&](auto& work) {
        while (work.is_done()) {
          Message reply = work.take_reply();
          find_asker(job->peer, job->session)->bytes += size_of(reply);
          effects.push_back(Send{job->peer, std::move(reply)});
          if (goes_on(work)) continue;
          jobs_.erase(job);
          return;
        }
        work.ask(effects, [this, job, &work](core::Instant now, Effects& next) {
          work.handle_answers(now);
          go_on(job, next);
        });
      },
      job->work);
}

void Responder::PushJob::ask(Effects& effects, const Done<>& go_on) {
  const auto take = [this, go_on](core::Instant now, Effects& next, std::uint64_t count) {
    taken = count;
    go_on(now, next);
  };
  effects.push_back(
      Merge{peer, push.session, std::move(push.records), terms, lifetime.guard(take)});
}

}
