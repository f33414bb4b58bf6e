#pragma once
// One session that this node opened: a probe, a walk, an exchange, and a final probe.
//
//   waiting ──cut applied──▶ probing ──differ──▶ walking ──all moved──▶ verifying ──▶ finished
//      ▲ ▲                    │ │ ▲                 │                       │             ▲
//      │ └──not yet / gone────┘ │ └──cut is gone────┘                       │             │
//      └────────────────────────│───not yet / gone──────────────────────────┘             │
//                               └──equal, refused─────────── any: silence, deadline ──────┘
//
// If this node drops its cut during the walk, the session walks the remaining pieces at a newer
// one. It probes again only if a side has no cut to use. If the peer replies with cells, the
// session decodes them, and walks only if the roots still differ afterwards. If it finds
// replacements, it waits and walks again (see held_replacements.h).

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/prng.h"
#include "core/result.h"
#include "core/time.h"
#include "merkle/index.h"
#include "pacing/token_bucket.h"
#include "reconcile/common/effects.h"
#include "reconcile/common/exchange.h"
#include "reconcile/common/local_state.h"
#include "reconcile/common/options.h"
#include "reconcile/initiator/batch_size.h"
#include "reconcile/initiator/decoding.h"
#include "reconcile/initiator/descent.h"
#include "reconcile/initiator/held_replacements.h"
#include "reconcile/initiator/key_lookup.h"
#include "reconcile/initiator/leaves.h"
#include "reconcile/initiator/offers.h"

namespace starling::reconcile {

struct SessionOptions {
  SessionId id{};
  core::NodeId peer;
  core::Cut cut{};  // The session uses this cut or a later one.
  bool offers_sketch = false;
  // Rumours fill the link. The session then keeps few requests in flight: see credit().
  bool shares_link = false;
  bool replaces_rumours = false;           // See Reconcile::replace_rumours.
  bool is_metered = false;                 // Lists are then kept short.
  core::Duration round_trip{};             // Of the shared link, without time spent in queues.
  std::uint16_t outline_records = 0;       // See Descend.
  std::set<core::Bytes> passed_winners{};  // See Reconcile::on_passed_winners.
};

// References that a session gets from Reconcile. All of them outlive the session.
struct SessionContext {
  const merkle::Index& index;
  const LocalState& local_state;
  const core::Cut& present_cut;  // See Reconcile::set_present_cut.
  pacing::TokenBucket* pace;     // Null: no limit.
};

class Session {
 public:
  enum class State { waiting, probing, walking, verifying, finished };

  Session(SessionOptions options, SessionContext context, core::Prng prng);

  void start(core::Instant now, Effects& effects);
  // An error leaves the session unchanged.
  core::Result<void> on_message(Message message, core::Instant now, Effects& effects);
  void on_link_down(core::Instant now, Effects& effects);
  // While the link is down and may return, the peer cannot answer. No message is lost.
  void pause() { is_paused_ = true; }
  bool is_paused() const { return is_paused_; }
  void go_on(core::Instant now);
  // The link carries data: an answer or a question may be on its way.
  void on_link_moved(core::Instant now) { heard_at_ = now; }
  // A part of a large answer or question has crossed the link.
  void on_part_moved(core::Instant now);
  void on_time(core::Instant now, Effects& effects);
  std::optional<core::Instant> next_deadline() const;
  // Ends the session as failed.
  void give_up(std::string why, core::Instant now, Effects& effects);
  // Ends the session as refused, without a warning: other sessions will move its records.
  void leave_to_others(core::Instant now, Effects& effects);

  // See Reconcile::push_passed_winners.
  void push_passed_winners(const std::set<core::Bytes>& keys);

  // The session brings, or will bring, so many records that a second one would bring the same
  // again.
  bool is_bulk() const;
  // In a large cluster: this session is a bulk repair for the peer.
  bool gives_bulk() const { return gives_bulk_ && state_ != State::finished; }

  std::size_t batch_bytes() const { return std::max(pull_size_.bytes(), push_size_.bytes()); }
  std::uint64_t bytes_exchanged() const { return stats_.exchange_sent + stats_.exchange_received; }
  State state() const { return state_; }
  core::Instant started_at() const { return started_at_; }
  const SessionOptions& options() const { return options_; }
  // The result of a finished session, its cut, and whether the peer could not be reached.
  Outcome outcome() const { return outcome_; }
  core::Cut cut() const { return basis_.cut; }
  bool was_unreachable() const { return was_unreachable_; }
  // The session has failed after an answer with cells, and before any record moved.
  bool were_cells_in_vain() const {
    return outcome_ == Outcome::failed && method_ == Method::sketch && was_equal();
  }
  // Records remain that cannot move now: neither side is current, or one cannot take them.
  bool is_for_others() const { return kept_back_ > 0; }

  // For tests: aborts if the open questions do not fit the state or exceed the credit. Requires
  // that the session has not finished.
  void check_invariants() const;

 private:
  enum class SendAbort { yes, no };
  // How the differences are found. None: the next answer "differ" decides.
  enum class Method { none, sketch, walk };

  // ---- the probes -----------------------------------------------------------------------------
  // `next` is probing or verifying, the state in which the answer will be handled.
  void probe(State next, core::Instant now, Effects& effects);
  void look_again(State next, core::Instant now, Effects& effects);
  // Compares everything once more, at `cut` or later.
  void walk_again(core::Cut cut, core::Instant now, Effects& effects);
  core::Cut cut_to_probe(State next) const;
  void wait(State next, core::Instant now);
  void on_wait_over(core::Instant now, Effects& effects);
  core::Result<void> on(ProbeReply reply, core::Instant now, Effects& effects);
  core::Result<void> on_differ(const ProbeReply& reply, core::Instant now, Effects& effects);
  core::Result<void> begin(const ProbeReply& reply);
  // Why the two nodes cannot repair now, as in Ended::failure; none: they can.
  std::optional<std::string> failure_with(const ProbeReply& reply) const;
  void on_no_such_cut(const ProbeReply& reply, core::Instant now, Effects& effects);

  // ---- the sketch -----------------------------------------------------------------------------
  void offer_sketch(Probe& probe);
  core::Result<void> begin_sketch(const ProbeReply& reply);
  core::Result<void> on(CellsReply reply, core::Instant now, Effects& effects);
  void decode(core::Instant now, Effects& effects);
  void on_searched(core::Instant now, Effects& effects);
  void ask_sought(core::Instant now, Effects& effects);
  core::Result<void> on(SeekReply reply, core::Instant now, Effects& effects);

  // ---- the walk -------------------------------------------------------------------------------
  core::Result<void> on(DescendReply reply, core::Instant now, Effects& effects);
  void on_listed(core::Instant now, Effects& effects);
  void handle_compared(Leaves::ComparedChunk step);
  void handle_compared(Differing differing, std::uint64_t round);

  // ---- the exchange ---------------------------------------------------------------------------
  core::Result<void> on(PullReply reply, core::Instant now, Effects& effects);
  void merge(std::vector<ports::KeyedRecord> records, core::Instant now, Effects& effects);
  bool may_push(const Pushes::Offer& offer, const core::RecordHead& head) const;
  void push(std::vector<Pushes::Offer> offers, Fetch::Records records, core::Instant now,
            Effects& effects);
  void store(std::vector<ports::KeyedRecord> records, Effects& effects);
  void send(std::vector<ports::KeyedRecord> batch, std::uint64_t round, core::Instant now,
            Effects& effects);
  void move_replacements(core::Instant now, Effects& effects);
  core::Result<void> on(PushReply reply, core::Instant now, Effects& effects);
  core::Result<void> on(OfferReply reply, core::Instant now, Effects& effects);
  core::Result<void> on(Abort abort, core::Instant now, Effects& effects);
  // This side only asks. Questions of the peer go to the responder, never here.
  template <typename Question>
  core::Result<void> on(const Question&, core::Instant, Effects&) {
    return core::fail(core::Errc::unexpected, "a question instead of an answer");
  }

  // Sends everything that may be sent at the moment, and moves on when all work is done.
  void pump(core::Instant now, Effects& effects);
  void renew_cut(core::Instant now, Effects& effects);
  void ask_divisions(core::Instant now, Effects& effects);
  void ask_records(core::Instant now, Effects& effects);
  void fetch_offers(core::Instant now, Effects& effects);
  void ask_what_leaves(core::Instant now, Effects& effects);
  bool may_spend(std::uint64_t bytes, core::Instant now);
  bool has_enough_to_send() const;
  bool has_enough_waiting() const;
  bool may_list() const;
  bool is_reading() const {
    return !leaves_.is_empty() || (key_lookup_ && key_lookup_->is_reading());
  }
  std::uint16_t outline_records() const {
    return context_.local_state.has_free_space ? options_.outline_records : 0;
  }
  bool must_fetch_deletes_only() const;
  // How many requests of each kind may be in flight.
  std::size_t credit() const;
  bool has_all_moved() const;
  bool is_complete(Outcome outcome) const;
  bool has_fetched_all(Outcome outcome) const;
  bool has_compared_all(Outcome outcome) const;
  void want_last(core::Bytes key);
  void want_what_is_left();

  // ---- metrics, timeouts, the end -------------------------------------------------------------
  void say(Message message, core::Instant now, Effects& effects);
  std::uint64_t rounds() const;
  void count_received(const Message& message);
  void on_answer(core::Instant now);
  bool awaits_answer() const { return awaited_ > 0 && !is_paused_; }
  bool was_equal() const {
    return stats_.records_sent + stats_.records_received + stats_.records_left == 0;
  }
  void end(Outcome outcome, std::string failure, SendAbort send_abort, core::Instant now,
           Effects& effects);

  SessionOptions options_;
  SessionContext context_;
  core::Prng prng_;
  State state_ = State::waiting;
  State after_wait_ = State::probing;
  Basis basis_;
  std::optional<core::Cut> peers_newest_;  // Set when the peer lacked a cut of ours.
  Method method_ = Method::none;
  bool has_offered_sketch_ = false;  // In the last probe.
  bool has_used_sketch_ = false;     // A session tries it once.
  bool has_walked_all_ = false;      // A walk has begun at the root, in time for all replacements.
  bool is_withheld_ = false;         // A side has a record that differs, and does not send it.
  bool has_moved_old_ = false;       // We offered or pushed what a purge would have lost.
  bool has_skipped_values_ = false;  // We asked only for deletes, for lack of space.
  bool has_ended_walk_ = false;      // The last probe was answered.
  stability::RepairTerms terms_;     // This and the next three: set by the first answer "differ".
  bool fetches_first_ = false;       // See LocalState::must_fetch_first.
  bool fetches_only_ = false;        // For that reason, or because the peer asked for no records.
  bool gives_deletes_only_ = false;
  std::uint64_t missing_records_ = 0;     // The peer has this many more records than this node.
  std::uint64_t estimated_ = 0;           // Records that will come, according to the tallies.
  std::uint64_t download_bytes_max_ = 0;  // What fits on a disk that is low on space.
  std::uint64_t outdated_bytes_ = 0;      // Of the values here that the peer's records may replace.
  bool gives_bulk_ = false;
  std::uint64_t kept_back_ = 0;  // Records that differ and may not move.
  std::uint64_t coming_ = 0;     // While decoding: the records that the peer is expected to send.
  std::optional<Decoding> decoding_;
  std::uint64_t decoding_rounds_ = 0;
  std::optional<KeyLookup> key_lookup_;
  Descent descent_;
  Leaves leaves_;
  Pulls pulls_;
  Pushes pushes_;
  Offers offers_;
  HeldReplacements replacements_;
  struct Pushing {
    std::uint64_t round;
    std::size_t bytes;
    std::size_t records;
    // The keys of the records that may beat those from below the horizon, or end them.
    std::set<core::Bytes> rivals;
  };
  std::map<std::uint32_t, Pushing> pushing_;  // By request.
  // Requests to the node that are not answered yet.
  std::size_t fetching_ = 0;
  std::size_t merging_ = 0;
  std::size_t leaving_ = 0;
  std::set<core::Bytes> want_last_;   // Keys at which our record has left the tree, or has lost.
  std::size_t want_last_rounds_ = 0;  // How often such keys have been fetched.
  std::uint32_t requests_ = 0;
  std::size_t awaited_ = 0;  // Questions that the peer has not answered yet.
  std::size_t probes_ = 0;
  core::Instant started_at_;
  core::Instant probed_at_;
  core::Instant moved_at_;         // When a record, or a part of one or of a list, last moved.
  core::Instant progress_due_at_;  // See limits::session_progress_timeout.
  bool is_paused_ = false;
  BatchSize list_size_;
  BatchSize pull_size_;
  BatchSize push_size_;
  core::Instant heard_at_;  // Last answer, or the first question since no answer was due.
  core::Instant wake_at_;   // While waiting.
  core::Instant wait_ends_at_;
  std::optional<core::Instant> paced_until_;  // When the next request or step of work is due.
  std::uint64_t push_rounds_ = 0;
  SessionStats stats_;
  Outcome outcome_ = Outcome::failed;
  bool was_unreachable_ = false;
  Lifetime lifetime_;
};

}
