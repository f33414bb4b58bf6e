#pragma once
// Passes events to the node and performs the effects that it returns. Contains no protocol logic.
// The simulator has its own driver, which does the same with simulated disks and networks.
//
//   loop turn ──▶ deliver(event)… ──▶ end of turn: node.end_turn() ──▶ perform each ──▶ timer
//
// The event loop writes small batches itself. A dedicated thread writes large batches and any that
// would stall, while the loop keeps running and the node collects changes for the next batch.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "net/event_loop.h"
#include "net/watches.h"
#include "net/worker_pool.h"
#include "node/node.h"
#include "ports/store.h"

namespace starling::app {

// Performs the effects that do not concern the store.
struct Outlets {
  std::function<void(node::SendDatagram&&)> datagram;
  // Consecutive SendFrame effects for one peer.
  std::function<void(core::NodeId, std::span<const node::Frame>)> frames;
  std::function<void(node::Dial&&)> dial;
  std::function<void(node::Undial&&)> undial;
  std::function<void()> beacon;
  std::function<void(node::DropLink&&)> drop_link;
  std::function<void(node::SetMetered)> set_metered;
  std::function<void(node::SendOnSatelliteLink&&)> satellite_message;
  std::function<void(node::DropSatelliteLink&&)> drop_satellite_link;
  std::function<void(node::RestartProcess&&)> restart_process;
  std::function<void()> key_in_force;
  std::function<void(node::AnswersDue&&)> answers_due;
  std::function<void(node::Published&&)> published;
  std::function<void(node::KeysChanged&&)> keys_changed;
  std::function<void(core::Notice&&)> notice;
  std::function<void()> turn_ended = [] {};
  // The store has failed, and nothing may be acknowledged any more.
  std::function<void(core::Error)> give_up;
  // False: answers must not leave before the KeysChanged of their batch.
  std::function<bool()> may_answer_early = [] { return true; };
};

class Driver {
 public:
  // All arguments must outlive the driver.
  Driver(net::EventLoop& loop, net::WorkerPool& workers, ports::Store& store, node::Node& node,
         Outlets outlets);

  void start();
  // The node has handled the event when this returns. Its effects are performed at the end of the
  // turn.
  void deliver(node::Event event) {
    report_written();
    node_.handle(std::move(event), loop_.fresh_now());
  }

  // The number of batches that the node has asked to write.
  std::uint64_t batches() const { return batches_; }
  // The number of batches that the store has delayed.
  std::uint64_t stalls() const { return stalls_; }
  // When the oldest unfinished read, write or sync was given to a worker; none if there is none.
  // Grows old while the disk hangs.
  std::optional<core::Instant> oldest_job() const;

 private:
  // Reports to the node that its last batch is written, unless that was reported already.
  void report_written();
  // Returns true if it must be called again once the answers have left.
  bool end_turn();
  void perform(node::WriteBatch&& effect);
  void perform(node::SyncStore&& effect);
  void perform(node::FetchRecords&& effect);
  // A request that reads a snapshot. It is taken now, so it has no later writes of this turn.
  template <typename Listing>
    requires requires(const Listing& effect, const ports::Snapshot& from) { effect.read(from); }
  void perform(Listing&& effect) {
    on_worker([snapshot = store_.snapshot(), effect = std::forward<Listing>(effect)]() mutable {
      auto found = effect.read(*snapshot);
      return replica::answer_to(std::move(effect), std::move(found));
    });
  }
  void perform_all(node::Effects effects);
  void perform(node::SendDatagram&& effect) { outlets_.datagram(std::move(effect)); }
  void perform(node::SendFrame&& effect) { frames_.push_back(std::move(effect.frame)); }
  void perform(node::Dial&& effect) { outlets_.dial(std::move(effect)); }
  void perform(node::Undial&& effect) { outlets_.undial(std::move(effect)); }
  void perform(node::SendBeacon&&) { outlets_.beacon(); }
  void perform(node::DropLink&& effect) { outlets_.drop_link(std::move(effect)); }
  void perform(node::SetMetered&& effect) { outlets_.set_metered(effect); }
  void perform(node::SendOnSatelliteLink&& effect) {
    outlets_.satellite_message(std::move(effect));
  }
  void perform(node::DropSatelliteLink&& effect) {
    outlets_.drop_satellite_link(std::move(effect));
  }
  void perform(node::RestartProcess&& effect) { outlets_.restart_process(std::move(effect)); }
  void perform(node::KeyInForce&&) { outlets_.key_in_force(); }
  static void perform(node::Reply&& effect) { effect.answer(std::move(effect.reply)); }
  void perform(node::AnswersDue&& effect) { outlets_.answers_due(std::move(effect)); }
  void perform(node::Published&& effect) { outlets_.published(std::move(effect)); }
  void perform(node::KeysChanged&& effect) { outlets_.keys_changed(std::move(effect)); }
  void perform(core::Notice&& effect) { outlets_.notice(std::move(effect)); }

  // Blocks.
  core::Result<void> write_on_worker(const ports::Batch& changes);
  void on_written(node::Written written);
  // Runs `job` on one of `workers`, then delivers the event that it returns.
  using Job = std::move_only_function<core::Result<node::Event>()>;
  void run_on(net::WorkerPool& workers, Job job);
  void on_worker(Job job) { run_on(workers_, std::move(job)); }

  net::EventLoop& loop_;
  net::WorkerPool& workers_;
  ports::Store& store_;
  node::Node& node_;
  Outlets outlets_;
  std::vector<node::Frame> frames_;  // Collected for one call of Outlets::frames.
  net::Timer timer_;
  std::uint64_t batches_ = 0;
  std::uint64_t batch_turn_ = 0;          // The turn that ended with the newest batch.
  std::optional<node::Written> written_;  // See report_written().
  bool are_answers_due_ = false;          // The answers are sent before report_written().
  std::atomic<std::uint64_t> stalls_{0};
  std::multiset<core::Instant> jobs_;  // When each unfinished job was given to a worker.
  // Writes batches. Declared last, because its thread uses the other members.
  net::WorkerPool writer_;
};

}
