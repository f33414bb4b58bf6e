#pragma once
// Serves sessions opened by peers. For each admitted session it keeps only the terms, a record
// count and the time of the last request, because requests are otherwise self-contained. Requests
// that need the store run as jobs, with a per-session limit. Only a search job persists between
// requests.

#include <cstddef>
#include <cstdint>
#include <list>
#include <optional>
#include <variant>
#include <vector>

#include "core/result.h"
#include "core/time.h"
#include "merkle/index.h"
#include "reconcile/common/effects.h"
#include "reconcile/common/listings.h"
#include "reconcile/common/local_state.h"
#include "reconcile/common/options.h"
#include "reconcile/responder/bulk_throttle.h"
#include "reconcile/responder/list_job.h"
#include "reconcile/responder/offer_job.h"
#include "reconcile/responder/pull_job.h"
#include "reconcile/responder/seek_job.h"
#include "reconcile/responder/stream_job.h"

namespace starling::reconcile {

class Responder {
 public:
  // All references must outlive the responder.
  Responder(const merkle::Index& index, const LocalState& local_state, BulkThrottle& giving)
      : index_{index}, local_state_{local_state}, bulk_throttle_{giving} {}

  // A reason not to admit a peer's session even if the roots differ.
  enum class DeclineReason {
    none,
    crossed,   // Our own session with this peer continues instead.
    busy,      // A bulk repair is bringing this node records, and the peer would bring the same.
    if_bulk,   // As `busy`, unless the peer brings few records.
    own_turn,  // This node opens the repair itself, to stream many records or to push passed ones.
  };

  // Answers a probe, and admits the session when the roots differ.
  Verdict on_probe(core::NodeId from, const Probe& probe, DeclineReason decline_reason,
                   core::Instant now, Effects& effects);
  // Handles all other questions, and Abort. An answer is an error. An error changes nothing.
  core::Result<void> on_message(core::NodeId from, Message message, core::Instant now,
                                Effects& effects);
  void on_link_down(core::NodeId peer);
  // As for Reconcile.
  void on_link_paused(core::NodeId peer);
  void on_link_up(core::NodeId peer, core::Instant now);
  void on_link_moved(core::NodeId peer, core::Instant now);
  void on_part_moved(core::NodeId peer, core::Instant now);

  // Drops sessions whose peer has been silent, or has asked nothing, for too long.
  void on_time(core::Instant now);
  std::optional<core::Instant> next_deadline() const;
  // Ends all repairs, because the local state under which they were admitted has changed.
  // With `peer`: only the repair of that peer, for any reason.
  void close_repairs(Effects& effects, core::NodeId peer = {});

  bool has_repair_from(core::NodeId peer) const;
  bool has_session(core::NodeId peer, SessionId session) const;
  std::vector<Bulk> bulks() const;
  // The peers whose repair may only fetch records, oldest first.
  std::vector<core::NodeId> downloaders() const;
  std::size_t sessions() const { return askers_.size(); }

 private:
  struct PeerSession {
    core::NodeId peer;
    SessionId session;
    core::Instant heard_at;  // The last question, or other traffic on the link.
    core::Instant asked_at;  // The last question or part of a message, plus the downtime since.
    core::Instant began_at;
    bool is_small = false;  // Few records differ.
    stability::RepairTerms terms{};
    bool gives_only = false;     // As in ProbeReply.
    bool has_sketch = false;     // A probe was answered with cells, so both sides are current.
    std::size_t records = 0;     // Pushed by the peer, or expected to be.
    std::uint64_t bytes = 0;     // Of pushed records, and of replies that needed the store.
    core::Instant bulk_until{};  // An estimate marks the session as bulk until then.
    bool is_paused = false;      // The link is down and may return.

    core::Instant deadline() const;
  };
  // Answers one Push when its records are in the store.
  struct PushJob {
    core::NodeId peer;
    Push push;
    stability::RepairTerms terms;
    std::optional<std::uint64_t> taken{};
    Lifetime lifetime{};

    void ask(Effects& effects, const Done<>& go_on);
    void handle_answers(core::Instant) {}
    bool is_done() const { return taken.has_value(); }
    PushReply take_reply() const {
      return {.session = push.session, .request = push.request, .taken = *taken};
    }
  };
  // Each kind of work asks the store and takes its answers until it is done.
  struct Job {
    template <typename... Arguments>
    explicit Job(const PeerSession& asker, Arguments&&... of_work)
        : peer{asker.peer}, session{asker.session}, work{std::forward<Arguments>(of_work)...} {}

    core::NodeId peer;
    SessionId session;
    std::variant<PushJob, ListJob, PullJob, StreamJob, OfferJob, SeekJob> work;
  };

  Verdict judge(const Probe& probe) const;
  bool must_take_deletes_only(const Probe& probe) const;
  bool is_missing_many(const Probe& probe) const;
  bool ensure_capacity(core::NodeId from, bool is_small, core::Instant now, Effects& effects);
  bool admit(core::NodeId from, const Probe& probe, const ProbeReply& reply, bool is_small,
             core::Instant now);
  PeerSession* find_asker(core::NodeId peer, SessionId session);
  void remove(core::NodeId peer, SessionId session);
  std::size_t jobs_of(core::NodeId peer, SessionId session) const;

  core::Result<void> on(const PeerSession& asker, Descend descend, core::Instant now,
                        Effects& effects);
  core::Result<void> on(const PeerSession& asker, Pull pull, core::Instant now, Effects& effects);
  core::Result<void> on(PeerSession& asker, Push push, Effects& effects);
  core::Result<void> on(const PeerSession& asker, Offer offer, Effects& effects);
  core::Result<void> on(const PeerSession& asker, const MoreCells& more, Effects& effects);
  core::Result<void> on(const PeerSession& asker, Seek seek, core::Instant now, Effects& effects);
  template <typename Work, typename... Arguments>
  void begin(const PeerSession& asker, Effects& effects, Arguments&&... arguments);
  void go_on(std::list<Job>::iterator job, Effects& effects);

  const merkle::Index& index_;
  const LocalState& local_state_;
  BulkThrottle& bulk_throttle_;
  std::vector<PeerSession> askers_;
  std::list<Job> jobs_;
};

}
