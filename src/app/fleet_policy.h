#pragma once
// Keeps this node within the specifications of the fleet: reads the documents when they change, and
// lets policy::Corrector judge and correct the node. Publishes the node's compliance, and answers
// the trials of others. Gives the node the restore points and erasures.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/time.h"
#include "identity/node_key.h"
#include "net/worker_pool.h"
#include "node/api/event.h"
#include "policy/corrector.h"
#include "policy/documents.h"
#include "ports/store.h"
#include "views/measurements.h"

namespace starling::app {

class FleetPolicy {
 public:
  struct Callbacks {
    std::function<void(node::Event)> submit;
    const identity::NodeKey& key;
    std::function<void(const core::Notice&)> notice;
    // Blocks, on a worker: drops the files of history and conflict journal.
    std::function<core::Result<void>()> drop_past;
  };
  // All references outlive this. `program`: the version of this program.
  FleetPolicy(net::WorkerPool& workers, const ports::Store& store, std::string program,
              Callbacks callbacks);

  // Call it before clients are served, so that even the first read follows the conflict rules and
  // erasures.
  void begin(core::Now now);
  // About once a second.
  void on_time(const views::Measurements& measured, core::Now now);

  using Answered = std::function<void(node::AdminResult)>;
  // `text`: a document, or the id of one. Answered by a sentence; `test` by JSON. By then
  // documents() reflects the action.
  void carry_out(policy::Action action, const std::string& text, core::Now now, Answered answered);

  // The lowest score of this node under any specification, 0 to 1. None: it follows none, or no
  // score is known.
  std::optional<double> score() const;
  const policy::Documents& documents() const { return documents_; }
  const policy::Enforcer& enforcer() const { return corrector_.enforcer(); }

 private:
  struct Trial {
    std::string hash;
    core::Instant until;
    Answered answered;
  };

  void read();
  void put(std::string key, core::Bytes value, std::uint64_t expiry_ms, Answered done);
  void erase(const std::string& id, Answered done);
  void specify(policy::Action action, const std::string& text, core::Now now, Answered answered);
  void approve(const policy::Precedent& precedent, const std::string& id, std::uint64_t expiry_ms,
               Answered answered);
  void revoke(const std::string& id, core::Now now, Answered answered);
  void follow_precedents(core::Now now);
  void add_point(const std::string& text, Answered answered);
  void remove_point(const std::string& name, Answered answered);
  void erase_past(const core::Bytes& prefix, core::Now now, Answered answered);
  void follow_history_rules();
  void watch_history_rules(const node::HistoryStatus& status);
  void drop_erased_files();
  void write(std::vector<std::string> keys,
             std::move_only_function<void(node::RecordAccess&, const core::Bytes& key)> change,
             bool needs_room, Answered done);
  void publish(core::Now now);
  void answer_trials(const policy::Facts& facts, core::Now now);
  void end_trials(const node::Status& status, core::Now now);
  policy::Facts facts_of(const views::Measurements& measured, core::Now now) const;

  net::WorkerPool& workers_;
  const ports::Store& store_;
  const std::string program_;
  Callbacks callbacks_;
  policy::Documents documents_;
  policy::Corrector corrector_{callbacks_.submit};
  core::Now now_{};  // The time last passed in.
  core::NodeId self_;
  std::optional<std::uint64_t> changes_read_;  // Status::document_changes at the last read.
  bool is_reading_ = false;
  // Callbacks that wait for a read that has not begun.
  std::vector<std::function<void()>> after_reading_;
  std::optional<std::uint64_t> next_end_ms_;  // When the next precedent ends.
  core::Bytes published_;
  core::Instant published_at_{};
  std::vector<Trial> trials_;  // Asked for here, waiting for the members.
  std::uint64_t approvals_ = 0;
  std::vector<core::Cut> lost_points_;  // Their alarm was raised.
  core::Hlc dropped_for_;  // The last erasure for which this process has dropped the files.
  bool is_dropping_ = false;
};

}
