#include "reconcile/initiator/session.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "reconcile/common/planner.h"
#include "reconcile/common/size.h"
#include "reconcile/limits.h"

namespace starling::reconcile {
namespace {

using namespace std::chrono_literals;
using core::Errc;
using core::fail;

constexpr auto cut_poll = 50ms;    // How often to check for our own next cut.
constexpr auto cut_retry = 300ms;  // Between two probes for a cut that the peer lacks.
// A cut is applied at most 2.5 s after any moment before it, and core::limits::sync_delay_max later
// if a member syncs late.
constexpr auto cut_timeout = 4s;
constexpr std::size_t probes_max = 128;  // The peer may claim to lack every cut.

const char* text_of(Verdict verdict) {
  switch (verdict) {
    case Verdict::busy:
      return "the peer has too many sessions";
    case Verdict::crossed:
      return "the peer has already opened a session with this node";
    case Verdict::frozen:
      return "the peer is frozen";
    case Verdict::starting:
      return "the peer is starting";
    case Verdict::foreign:
      return "the peer has a different digest version, horizon or roster; try again in a moment";
    default:
      return "the peer has no snapshot for the requested time";
  }
}

bool is_exchange(const Message& message) {
  return std::holds_alternative<Push>(message) || std::holds_alternative<PushReply>(message) ||
         std::holds_alternative<Seek>(message) || std::holds_alternative<Pull>(message);
}

}

Session::Session(SessionOptions options, SessionContext context, core::Prng prng)
    : options_{std::move(options)},
      context_{context},
      prng_{prng},
      descent_{context.index},
      leaves_{context.index, options_.outline_records},
      pulls_{context.index.digest_key()} {}

void Session::start(core::Instant now, Effects& effects) {
  started_at_ = moved_at_ = now;
  progress_due_at_ = now + limits::session_progress_timeout;
  pulls_.set_batch_bytes(pull_size_.bytes());
  pushes_.set_batch_bytes(push_size_.bytes());
  wait_ends_at_ = now + cut_timeout;
  after_wait_ = State::probing;
  on_wait_over(now, effects);
}

bool Session::is_bulk() const {
  const auto found = stats_.records_received + pulls_.keys_waiting() +
                     (key_lookup_ ? key_lookup_->keys_waiting() : 0);
  const auto estimated = heard_at_ < started_at_ + estimate_counts_for ? estimated_ : 0;
  return std::max({found, missing_records_, estimated, decoding_ ? coming_ : 0}) > bulk_records;
}

// ---- the probes -------------------------------------------------------------------------------

core::Cut Session::cut_to_probe(State next) const {
  const auto newest = context_.index.newest_cut();
  if (next == State::verifying && context_.index.is_kept(basis_.cut)) return basis_.cut;
  // Later cuts differ by all that rumours are still bringing.
  if (options_.shares_link && probes_ == 0 && context_.index.is_kept(options_.cut))
    return options_.cut;
  if (!peers_newest_) return newest;
  const auto both = std::max(options_.cut, std::min(newest, *peers_newest_));
  return context_.index.is_kept(both) ? both : newest;
}

void Session::probe(State next, core::Instant now, Effects& effects) {
  if (!context_.local_state.is_ready || !context_.index.is_kept(cut_to_probe(next))) {
    // A step of a maximum TTL has voided all cuts. Records go on moving meanwhile.
    wait_ends_at_ = now + 2 * cut_timeout;
    return wait(next, now);
  }
  const auto cut = cut_to_probe(next);
  if (++probes_ > probes_max) {
    end(Outcome::failed, "snapshots expired faster than they could be compared", SendAbort::yes,
        now, effects);
    return;
  }
  basis_ = {.cut = cut, .salt = prng_.next()};
  state_ = next;
  probed_at_ = now;
  Probe probe{.session = options_.id,
              .basis = basis_,
              .root = context_.index.root(basis_.cut),
              .horizon = context_.local_state.horizon,
              .roster_hash = context_.local_state.roster_hash,
              .digest_version = merkle::digest_version,
              .is_current = context_.local_state.is_current};
  offer_sketch(probe);
  say(std::move(probe), now, effects);
}

void Session::look_again(State next, core::Instant now, Effects& effects) {
  wait_ends_at_ = now + cut_timeout;
  probe(next, now, effects);
}

void Session::walk_again(core::Cut cut, core::Instant now, Effects& effects) {
  options_.cut = std::max(options_.cut, cut);
  options_.offers_sketch = false;  // Cells do not show every difference.
  method_ = Method::none;
  wait_ends_at_ = now + 2 * cut_timeout;  // Both nodes must reach the cut.
  wait(State::probing, now);
  on_wait_over(now, effects);
}

void Session::wait(State next, core::Instant now) {
  state_ = State::waiting;
  after_wait_ = next;
  wake_at_ = now + cut_retry;
}

void Session::on_wait_over(core::Instant now, Effects& effects) {
  if (context_.local_state.is_ready && context_.index.newest_cut() >= options_.cut) {
    if (probes_ == 0) wait_ends_at_ = now + cut_timeout;  // The peer gets the full time as well.
    probe(after_wait_, now, effects);
  } else if (now >= wait_ends_at_) {
    const auto* why = context_.local_state.is_ready ? "timed out waiting for this node's snapshot"
                                                    : "this node has no root to compare yet";
    end(Outcome::refused, why, SendAbort::yes, now, effects);
  } else {
    wake_at_ = now + cut_poll;
  }
}

core::Result<void> Session::on(ProbeReply reply, core::Instant now, Effects& effects) {
  if (state_ != State::probing && state_ != State::verifying) {
    return fail(Errc::unexpected, "an unrequested root");
  }
  // The kernel measures only the way to a proxy. The first probe waits behind no batch of ours.
  if (options_.shares_link && probes_ == 1) {
    const auto probed = std::min<core::Duration>(now - probed_at_, limits::probed_round_trip_max);
    options_.round_trip = std::max(options_.round_trip, probed);
  }
  switch (reply.verdict) {
    case Verdict::equal: {
      on_answer(now);
      terms_.is_peer_current = reply.is_current;
      const auto outcome = was_equal() ? Outcome::equal : Outcome::repaired;
      end(outcome, {}, SendAbort::no, now, effects);
      return {};
    }
    case Verdict::differ:
      return on_differ(reply, now, effects);
    case Verdict::stalled:
      ++kept_back_;
      [[fallthrough]];
    case Verdict::behind:
      on_answer(now);
      end(Outcome::refused, {}, SendAbort::no, now, effects);
      return {};
    case Verdict::not_yet:
    case Verdict::gone:
      on_answer(now);
      on_no_such_cut(reply, now, effects);
      return {};
    default: {
      on_answer(now);
      // Both are normal for a repair: this node asks again later.
      const bool must_wait = reply.verdict == Verdict::busy || reply.verdict == Verdict::crossed;
      end(Outcome::refused, must_wait ? "" : text_of(reply.verdict), SendAbort::no, now, effects);
      return {};
    }
  }
}

std::optional<std::string> Session::failure_with(const ProbeReply& reply) const {
  const auto& local_state = context_.local_state;
  const bool is_same =
      reply.horizon == local_state.horizon && reply.roster_hash == local_state.roster_hash;
  if (!core::meets(core::Guard::session_horizon, is_same)) return "horizon or roster differs";
  if (local_state.is_current && !reply.is_current) return "";
  if (method_ != Method::none && terms_.is_peer_current != reply.is_current)
    return "the peer caught up or fell behind during the repair";
  return std::nullopt;
}

core::Result<void> Session::on_differ(const ProbeReply& reply, core::Instant now,
                                      Effects& effects) {
  if (auto failure = failure_with(reply)) {
    on_answer(now);
    end(Outcome::refused, *std::move(failure), SendAbort::yes, now, effects);
    return {};
  }
  // A sketch does not see two versions with the same timestamp: the walk finds what is left.
  const bool begins =
      method_ == Method::none || (method_ == Method::sketch && state_ == State::verifying);
  // The answer came so late that this node has dropped its cut.
  if (begins && !context_.index.is_kept(basis_.cut)) {
    on_answer(now);
    method_ = Method::none;
    look_again(State::probing, now, effects);
    return {};
  }
  if (begins) {
    STARLING_TRY(begin(reply));
  }
  on_answer(now);
  if (!begins && state_ == State::verifying) {
    has_ended_walk_ = true;
    if (kept_back_ > 0 || fetches_only_) {
      end(Outcome::refused, {}, SendAbort::yes, now, effects);
    } else {
      end(Outcome::incomplete, "the roots still differ", SendAbort::yes, now, effects);
    }
    return {};
  }
  state_ = State::walking;
  if (decoding_ && is_bulk()) {
    // Reconcile may end this session as a duplicate. Many cells must not be requested before that.
    paced_until_ = now + 1ms;
  } else {
    pump(now, effects);
  }
  return {};
}

core::Result<void> Session::begin(const ProbeReply& reply) {
  STARLING_TRY(reply.sketch
                   ? begin_sketch(reply)
                   : descent_.on_opening_division(reply.opening_division, basis_, rounds()));
  method_ = reply.sketch ? Method::sketch : Method::walk;
  options_.cut = std::max(options_.cut, basis_.cut);
  if (replacements_.state() == HeldReplacements::State::collecting) {
    has_walked_all_ |= !reply.sketch;
  } else if (has_walked_all_ && options_.shares_link) {
    // The first walk is the proof. On a full link, a whole second one would take as long again.
    descent_.restrict_to(replacements_.ranges_to_check());
  }
  terms_ = context_.local_state.terms_with(reply.is_current);
  fetches_first_ = context_.local_state.must_fetch_first && reply.is_current;
  fetches_only_ = reply.gives_only || fetches_first_;
  gives_deletes_only_ = reply.takes_deletes_only;
  if (fetches_only_) replacements_.give_up(HeldReplacements::Side::ours);
  leaves_.set_terms(terms_);
  if (!fetches_only_) {
    for (const auto& key : std::exchange(options_.passed_winners, {})) pushes_.offer({key});
  }
  const auto ours = context_.index.root(basis_.cut).count;
  missing_records_ = reply.count - std::min(ours, reply.count);
  download_bytes_max_ = stats_.exchange_received + context_.local_state.space_for_backlog;
  estimated_ = records_to_get(ours, reply.count, reply.differences);
  gives_bulk_ = context_.local_state.is_large && !fetches_only_ &&
                records_to_get(reply.count, ours, reply.differences) > bulk_records;
  return {};
}

void Session::on_no_such_cut(const ProbeReply& reply, core::Instant now, Effects& effects) {
  const auto next = state_;
  // The probe may have waited behind our own questions and records, which have left by now.
  const bool is_within_walk = next == State::probing && method_ != Method::none;
  if (is_within_walk && reply.verdict == Verdict::gone && now >= probed_at_ + cut_timeout)
    return look_again(next, now, effects);
  peers_newest_ = reply.newest_cut;
  if (now >= wait_ends_at_) {
    end(Outcome::refused, text_of(reply.verdict), SendAbort::yes, now, effects);
  } else if (cut_to_probe(next) != basis_.cut && probes_ < 4) {
    probe(next, now, effects);
  } else {
    wait(next, now);
  }
}

// ---- metrics, timeouts, the end ---------------------------------------------------------------

core::Result<void> Session::on_message(Message message, core::Instant now, Effects& effects) {
  const auto before = stats_;
  count_received(message);
  auto good = std::visit([&](auto& one) { return on(std::move(one), now, effects); }, message);
  if (good) {
    progress_due_at_ = now + limits::session_progress_timeout;
  } else {
    stats_ = before;
  }
  return good;
}

void Session::say(Message message, core::Instant now, Effects& effects) {
  (is_exchange(message) ? stats_.exchange_sent : stats_.descent_sent) += size_of(message);
  if (!std::holds_alternative<Abort>(message) && awaited_++ == 0) heard_at_ = now;
  effects.push_back(Send{options_.peer, std::move(message)});
}

// The longest chain of dependent questions, with the first probe and without the others.
std::uint64_t Session::rounds() const {
  return std::max({descent_.rounds(), pulls_.rounds(), push_rounds_, offers_.rounds(),
                   decoding_rounds_, key_lookup_ ? key_lookup_->rounds() : 0});
}

void Session::count_received(const Message& message) {
  const bool are_values = std::holds_alternative<PushReply>(message) ||
                          std::holds_alternative<SeekReply>(message) ||
                          std::holds_alternative<PullReply>(message);
  (are_values ? stats_.exchange_received : stats_.descent_received) += size_of(message);
}

void Session::on_answer(core::Instant now) {
  --awaited_;
  heard_at_ = now;
}

void Session::on_link_down(core::Instant now, Effects& effects) {
  was_unreachable_ = true;
  end(Outcome::failed, "the link went down", SendAbort::no, now, effects);
}

void Session::go_on(core::Instant now) {
  // Both nodes have dropped the cut meanwhile.
  if (is_paused_) wait_ends_at_ = std::max(wait_ends_at_, now + cut_timeout);
  if (is_paused_) progress_due_at_ += now - std::max(heard_at_, started_at_);
  is_paused_ = false;
  heard_at_ = moved_at_ = now;
}

void Session::on_part_moved(core::Instant now) {
  progress_due_at_ = now + limits::session_progress_timeout;
  const auto sought = key_lookup_ ? key_lookup_->in_flight() : 0;
  // A list can have a megabyte, and the next session would begin with the same one.
  if (descent_.in_flight() + pulls_.in_flight() + pushing_.size() + sought > 0) moved_at_ = now;
}

void Session::on_time(core::Instant now, Effects& effects) {
  if (state_ == State::finished) return;
  if (now >= moved_at_ + limits::session_deadline) {
    end(Outcome::failed, "the session exceeded its time limit", SendAbort::yes, now, effects);
  } else if (!is_paused_ && now >= progress_due_at_) {
    end(Outcome::failed, "the link is up, but the repair is making no progress", SendAbort::yes,
        now, effects);
  } else if (awaits_answer() && now >= heard_at_ + core::limits::session_timeout) {
    was_unreachable_ = true;
    end(Outcome::failed, "the peer is not responding", SendAbort::yes, now, effects);
  } else if (state_ == State::waiting && now >= wake_at_) {
    on_wait_over(now, effects);
  } else if (paced_until_ && now >= *paced_until_) {
    pump(now, effects);
  }
}

std::optional<core::Instant> Session::next_deadline() const {
  if (state_ == State::finished) return std::nullopt;
  auto next = moved_at_ + limits::session_deadline;
  if (!is_paused_) next = std::min(next, progress_due_at_);
  if (awaits_answer()) next = std::min(next, heard_at_ + core::limits::session_timeout);
  if (state_ == State::waiting) next = std::min(next, wake_at_);
  if (paced_until_) next = std::min(next, *paced_until_);
  return next;
}

void Session::give_up(std::string why, core::Instant now, Effects& effects) {
  if (state_ == State::finished) return;
  end(Outcome::failed, std::move(why), SendAbort::yes, now, effects);
}

void Session::leave_to_others(core::Instant now, Effects& effects) {
  if (state_ == State::finished) return;
  end(Outcome::refused, {}, SendAbort::yes, now, effects);
}

void Session::end(Outcome outcome, std::string failure, SendAbort send_abort, core::Instant now,
                  Effects& effects) {
  // The peer's half would take minutes to time out while the link carries other messages.
  const bool is_open_there = outcome == Outcome::refused && (has_walked_all_ || has_used_sketch_);
  if ((send_abort == SendAbort::yes && probes_ > 0) || is_open_there)
    say(Abort{options_.id}, now, effects);
  state_ = State::finished;
  outcome_ = outcome;
  stats_.cut = basis_.cut;
  stats_.round_trips = rounds() + std::max(probes_, std::size_t{1}) - 1;
  stats_.took = now - started_at_;
  effects.push_back(Ended{.peer = options_.peer,
                          .outcome = outcome,
                          .failure = std::move(failure),
                          .stats = stats_,
                          .session = options_.id,
                          .has_moved_all = is_complete(outcome),
                          .has_compared_all = has_compared_all(outcome),
                          .has_fetched_all = has_fetched_all(outcome),
                          .needs_current_member = kept_back_ > 0 && method_ != Method::none &&
                                                  !terms_.are_we_current && !terms_.is_peer_current,
                          .is_peer_current = terms_.is_peer_current});
}

// Cells prove nothing: they miss some differences, and a search may miss a key.
bool Session::is_complete(Outcome outcome) const {
  if (outcome == Outcome::equal || outcome == Outcome::repaired) return true;
  // A record that was to be set aside may still be here, if the disk had no space.
  return outcome == Outcome::incomplete && has_walked_all_ && !is_withheld_ &&
         !replacements_.has_left_any() && stats_.records_left == 0;
}

bool Session::has_fetched_all(Outcome outcome) const {
  if (!terms_.is_peer_current) return false;
  if (outcome == Outcome::equal || outcome == Outcome::repaired) return true;
  return has_walked_all_ && has_ended_walk_ && !has_skipped_values_;
}

bool Session::has_compared_all(Outcome outcome) const {
  if (!has_fetched_all(outcome)) return false;
  if (outcome == Outcome::equal || outcome == Outcome::repaired) return true;
  // The peer may have refused what we pushed. The next repair shows whether it has.
  return !fetches_only_ && !has_moved_old_;
}

void Session::check_invariants() const {
  STARLING_ASSERT(state_ != State::finished);
  const bool is_probing = state_ == State::probing || state_ == State::verifying;
  const bool awaits_cells = decoding_ && decoding_->state() == Decoding::State::waiting;
  const auto seeks = key_lookup_ ? key_lookup_->in_flight() : 0;
  // The timeout for a silent peer depends on this count.
  STARLING_ASSERT(awaited_ == std::size_t{is_probing} + std::size_t{awaits_cells} + seeks +
                                  descent_.in_flight() + pulls_.in_flight() + pushing_.size() +
                                  offers_.in_flight());

  STARLING_ASSERT(descent_.in_flight() <= credit());
  STARLING_ASSERT(pulls_.in_flight() <= credit());
  STARLING_ASSERT(seeks <= credit());
  STARLING_ASSERT(fetching_ + pushing_.size() <= credit());
  STARLING_ASSERT(offers_.in_flight() + leaving_ <= limits::session_credit);

  STARLING_ASSERT(!decoding_ || method_ == Method::sketch);
  STARLING_ASSERT(state_ != State::walking || method_ != Method::none);
  // The answer to the last probe may count as proof that the peer is covered.
  if (state_ == State::verifying) {
    STARLING_ASSERT(has_all_moved());
    STARLING_ASSERT(want_last_.empty());
    STARLING_ASSERT(replacements_.is_empty());
  }
}

}
