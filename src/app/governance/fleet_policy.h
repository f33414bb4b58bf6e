#pragma once
// Enforces the fleet's specifications on this node. Reloads the policy documents when they change
// and uses policy::Corrector to check and correct the node. It also publishes the node's
// compliance, responds to other members' trials, and passes restore points and erasures to the
// node. While the node trusts a decision, the governed documents come from that decision, and
// commands that would change them become proposals.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "app/governance/votes.h"
#include "core/time.h"
#include "identity/node_key.h"
#include "net/worker_pool.h"
#include "node/api/event.h"
#include "policy/corrector.h"
#include "policy/documents.h"
#include "ports/store.h"
#include "reports/measurements.h"

namespace starling::app {

// Identifies a full erasure. An erasure decided by vote is also written as a record, with a later
// stamp and the same end time.
struct DroppedPast {
  core::Hlc at;
  std::uint64_t ends_ms = 0;

  friend bool operator==(const DroppedPast&, const DroppedPast&) = default;
};

class FleetPolicy {
 public:
  struct Callbacks {
    std::function<void(node::Event)> submit;
    const identity::NodeKey& key;
    std::function<void(const core::Notice&)> notice;
    // Blocks, on a worker: drops the history and the conflict journal up to this time.
    std::function<core::Result<void>(core::Hlc)> drop_past;
    std::function<reports::Measurements()> measure;
    std::function<core::Now()> now;  // Here and in all arguments, `wall` is node time.
    std::function<core::ClusterId()> cluster;
    std::function<bool()> may_store;  // False: a write to the store would block, or is forbidden.
    std::function<void(const core::Error&)> give_up;
  };
  // All references outlive this. `program`: the version of this program.
  FleetPolicy(net::WorkerPool& workers, ports::Store& store, AuditLog& audit, std::string program,
              Callbacks callbacks);

  // Call it before clients are served, so that even the first read follows the conflict rules and
  // erasures. `welcomed`: see Votes::begin.
  core::Result<void> begin(core::Now now, core::NodeId self, core::BytesView welcomed);
  // About once a second.
  void on_time(const reports::Measurements& measured, core::Now now);
  // Call about once a second. Publishes `permissions` if they differ from the stored document.
  void publish_pops(const policy::PopPermissions& permissions, const node::Status& status,
                    core::Now now);

  using Answered = std::function<void(node::AdminResult)>;
  // `text` is a document or a document id. The reply is a message, or JSON for `test`, and is sent
  // once documents() reflects the action.
  void carry_out(policy::Action action, const std::string& text, core::Now now, Answered answered);
  void vote(policy::VoteOrder order, Answered answered);
  // Must succeed before this node ceases to trust any decision: see unapproved_records().
  void remove_unapproved(bool is_last, Answered done);

  // The lowest score of this node under any specification, 0 to 1. An unknown one counts as 0.
  // None: it follows none, or has just started and does not know them all.
  std::optional<double> score(core::Duration uptime) const;
  const Votes& votes() const { return votes_; }
  const policy::Documents& documents() const { return documents_; }
  const policy::Enforcer& enforcer() const { return corrector_.enforcer(); }

 private:
  struct Trial {
    std::string id;
    core::Instant until;
    Answered answered;
  };

  void read();
  std::string fresh_id(core::Now now);
  // Holds a success back until documents() reflects it.
  Answered after_reading(Answered answered);
  // Proposes the changes if voters govern this node. Otherwise writes them, and answers `text`.
  void change(policy::DocumentChanges changes, std::string text, Answered answered);
  Votes::Callbacks callbacks_of_votes();
  VoteJob::Circumstances circumstances() const;
  void follow_max_ttls();
  void store_followed();
  void put(std::string key, core::Bytes value, std::uint64_t expiry_ms, Answered done);
  void erase(const std::string& id, Answered done);
  void specify(policy::Action action, const std::string& text, core::Now now, Answered answered);
  void approve(const std::string& text, core::Now now, Answered answered);
  void revoke(const std::string& id, core::Now now, Answered answered);
  void follow_precedents(core::Now now, std::uint64_t document_changes = 0);  // See node::Combine.
  void add_point(const std::string& text, Answered answered);
  void remove_point(const std::string& name, Answered answered);
  void erase_past(const core::Bytes& prefix, core::Now now, Answered answered);
  void follow_history_rules();
  void watch_history_rules(const node::HistoryStatus& status);
  void drop_erased_files();
  void write(policy::DocumentChanges records, Answered done);
  void publish(core::Now now);
  void answer_trials(const policy::Facts& facts, core::Now now);
  void end_trials(const node::Status& status, core::Now now);
  policy::Facts facts_of(const reports::Measurements& measured, core::Now now) const;

  net::WorkerPool& workers_;
  ports::Store& store_;
  const std::string program_;
  Callbacks callbacks_;
  policy::Documents documents_;
  policy::Corrector corrector_{callbacks_.submit};
  Votes votes_;
  // Mirrors Meta::followed. Not stored as records, because any member could forge those.
  policy::MemberReport followed_;
  DroppedPast noted_drop_;
  bool is_storing_ = false;
  std::optional<std::uint64_t> damage_last_hour_;
  core::Now now_{};  // The time last passed in.
  core::NodeId self_;
  std::optional<std::uint64_t> changes_read_;  // Status::document_changes at the last read.
  bool is_reading_ = false;
  // Callbacks that wait for a read that has not begun.
  std::vector<std::function<void()>> after_reading_;
  std::optional<std::uint64_t> next_end_ms_;  // When the next conflict rule expires.
  core::Bytes published_;
  core::Instant published_at_{};
  std::optional<policy::PopPermissions> published_pops_;
  core::Instant pops_published_at_{};
  std::vector<Trial> trials_;  // Asked for here, waiting for the members.
  std::uint64_t ids_made_ = 0;
  std::vector<core::Cut> lost_points_;  // Their alarm was raised.
  DroppedPast dropped_for_;  // The last erasure for which this node has dropped the files.
  bool is_dropping_ = false;
};

}
