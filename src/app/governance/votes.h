#pragma once
// The event loop's side of voting. Runs one VoteJob at a time on a worker and caches the last
// durable decision. A node that does not take part in voting only records attendance.

#include <deque>
#include <memory>

#include "app/governance/audit_log.h"
#include "app/governance/vote_job.h"
#include "core/notice.h"
#include "policy/documents.h"
#include "reports/measurements.h"

namespace starling::app {

class Votes {
 public:
  using Answered = std::function<void(node::AdminResult)>;
  struct Callbacks {
    std::function<core::ClusterId()> cluster;
    std::function<bool()> may_store;
    std::function<VoteJob::Circumstances()> circumstances;
    std::function<void(policy::DocumentChanges, Answered)> write;
    std::function<void()> on_followed;
    std::function<void(const core::Notice&)> notice;
    std::function<void(const core::Error&)> give_up;
  };
  // The references outlive this.
  Votes(net::WorkerPool& workers, ports::Store& store, AuditLog& audit,
        const identity::NodeKey& key, Callbacks callbacks)
      : workers_{workers},
        store_{store},
        audit_{audit},
        key_{key},
        callbacks_{std::move(callbacks)} {}

  // Blocks. `welcomed`: the decision that an inviter has sent; may be empty.
  core::Result<void> begin(core::BytesView welcomed);
  // About once a second.
  void on_time(const node::Status& status, core::Now now);
  void carry_out(policy::VoteOrder order, Answered answered);

  // Null: this node trusts no decision. Shared with workers that read its documents.
  const std::shared_ptr<const policy::SignedDecision>& followed() const { return followed_; }
  // The hash of the decision that this node would follow after such a welcome; empty: none.
  std::string hash_after_join(core::ClusterId cluster, core::BytesView welcomed) const;
  // Why this node must not carry out the command now; none: it may.
  std::optional<std::string> refusal_of(const std::string& command, core::NodeId self,
                                        core::WallTime now) const;
  // Sets the metrics of voters, and the check.
  void fill(reports::Measurements& measured, const policy::Documents& documents) const;
  // A JSON array: the followed decision and the kept ones, with their signatures.
  std::string decisions_json(const node::Status& status) const;

 private:
  struct Order {
    policy::VoteOrder what;
    Answered answered;
  };
  struct Run;

  void note_attendance(const node::Status& status, core::Now now);
  void start_run();
  void end_run(Run& run);
  // Returns whether the followed decision has changed.
  bool copy_state();

  net::WorkerPool& workers_;
  ports::Store& store_;
  AuditLog& audit_;
  const identity::NodeKey& key_;
  Callbacks callbacks_;

  policy::Voting voting_{{}};  // Belongs to the worker while `is_running_`.
  bool is_running_ = false;
  std::shared_ptr<const policy::SignedDecision> followed_;
  std::deque<policy::SignedDecision> kept_;
  std::uint64_t records_ignored_ = 0;
  std::deque<Order> orders_;
  std::uint64_t changes_seen_ = 0;  // Status::document_changes at the last step.
  core::Instant mend_due_at_{};

  policy::Attendance attendance_;
  std::size_t minutes_noted_ = 0;
  core::Instant minute_ends_at_{};
};

}
