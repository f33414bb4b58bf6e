#include "app/runtime/driver.h"

#include <utility>

#include "app/runtime/submit_job.h"
#include "core/assert.h"
#include "store/fetch_many.h"

namespace starling::app {
namespace {

// Smaller batches are written sooner than another thread would begin with them.
constexpr std::size_t records_written_here_max = 128;
constexpr std::size_t bytes_written_here_max = 64 * 1024;

bool is_large(const ports::Batch& batch) {
  return batch.records.write_count() + batch.removals.size() > records_written_here_max ||
         batch.bytes > bytes_written_here_max;
}

}

Driver::Driver(net::EventLoop& loop, net::WorkerPool& workers, ports::Store& store,
               node::Node& node, Outlets outlets)
    : loop_{loop},
      workers_{workers},
      store_{store},
      node_{node},
      outlets_{std::move(outlets)},
      timer_{loop, [this] { deliver(node::TimePassed{}); }},
      writer_{loop, {.threads = 1, .jobs_max = 1}} {}

void Driver::start() {
  node_.start(loop_.now());
  loop_.on_turn_end([this] { return end_turn(); });
  while (end_turn()) {
  }
}

void Driver::report_written() {
  if (auto written = std::exchange(written_, std::nullopt)) {
    node_.handle(*written, loop_.now());
  }
}

// Repeats, because an effect may cause further ones in the same turn. Once a batch is written, its
// answers leave first: clients need not wait until the node has brought its index up to date.
bool Driver::end_turn() {
  for (;;) {
    if (std::exchange(are_answers_due_, false)) return true;
    report_written();
    auto effects = node_.end_turn(loop_.now());
    if (effects.empty()) break;
    perform_all(std::move(effects));
  }
  if (const auto deadline = node_.next_deadline()) timer_.arm(*deadline);
  outlets_.turn_ended();
  return false;
}

void Driver::perform_all(node::Effects effects) {
  const auto receiver_at = [&](std::size_t at) -> std::optional<core::NodeId> {
    const auto* send = at < effects.size() ? std::get_if<node::SendFrame>(&effects[at]) : nullptr;
    return send != nullptr ? std::optional{send->peer} : std::nullopt;
  };
  for (std::size_t at = 0; at < effects.size(); ++at) {
    const auto peer = receiver_at(at);
    std::visit([this](auto& one) { this->perform(std::move(one)); }, effects[at]);
    if (!peer || peer == receiver_at(at + 1)) continue;
    outlets_.frames(*peer, frames_);
    frames_.clear();
  }
}

void Driver::perform(node::WriteBatch&& effect) {
  ++batches_;
  batch_turn_ = node_.last_turn();
  if (!is_large(effect.changes)) {
    const auto outcome = store_.write(effect.changes);
    if (!outcome) return outlets_.give_up(outcome.error());
    if (*outcome == ports::WriteOutcome::written) {
      return on_written({effect.batch});
    }
  }
  run_on(writer_, [this, effect = std::move(effect)]() mutable -> core::Result<node::Event> {
    STARLING_TRY(write_on_worker(effect.changes));
    return node::Written{effect.batch};
  });
}

core::Result<void> Driver::write_on_worker(const ports::Batch& changes) {
  const auto outcome = STARLING_TRY(store_.write(changes));
  if (outcome == ports::WriteOutcome::written) return {};
  ++stalls_;
  return store_.write_blocking(changes);
}

void Driver::on_written(node::Written written) {
  written_ = written;
  if (!outlets_.may_answer_early()) return;
  are_answers_due_ = true;
  outlets_.answers_due({node::Ack::fast, batch_turn_});
}

void Driver::perform(node::SyncStore&& effect) {
  on_worker([&store = store_, sync = effect.sync]() -> core::Result<node::Event> {
    STARLING_TRY(store.sync());
    return node::Synced{sync};
  });
}

void Driver::perform(node::FetchRecords&& effect) {
  on_worker([&store = store_, effect = std::move(effect)]() mutable {
    auto found = store::fetch_many(store, effect.keys, effect.want);
    return replica::answer_to(std::move(effect), std::move(found));
  });
}

std::optional<core::Instant> Driver::oldest_job() const {
  if (jobs_.empty()) return std::nullopt;
  return *jobs_.begin();
}

void Driver::run_on(net::WorkerPool& workers, Job job) {
  const auto job_started = jobs_.insert(loop_.now().instant);
  const auto finish = [this, job_started](core::Result<node::Event>&& answer) {
    jobs_.erase(job_started);
    if (!answer) return outlets_.give_up(answer.error());
    if (auto* const written = std::get_if<node::Written>(&*answer)) return on_written(*written);
    deliver(*std::move(answer));
  };
  const bool is_taken = submit_job(workers, std::move(job), finish);
  // The node limits its fetches, listings and syncs to well below the capacity of the pool.
  STARLING_ASSERT(is_taken);
}

}
