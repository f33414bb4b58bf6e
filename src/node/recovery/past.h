#pragma once
// Reads pages of history on a worker thread and executes undo plans. Only a few pages are processed
// concurrently; further calls are queued. The client keeps the cursor between pages.
//
//   LocalPast ─▶ queue ─▶ batch written ─▶ ListPast ─┬──────────────────────────▶ PastPage
//                                                    └─▶ plans run as a LocalCall ──┘

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "node/api/event.h"
#include "node/calls/local_calls.h"
#include "node/context/shared.h"

namespace starling::node {

class Past {
 public:
  // Both outlive this.
  Past(Shared& shared, LocalCalls& calls) : shared_{shared}, calls_{calls} {}

  void on_local(LocalPast call);
  void on_client_gone(ClientId client);
  void on_rules(HistoryRules rules);
  void on_measured(const ports::HistoryUsage& usage) { usage_ = usage; }

  // Must be called before the turn's batch is closed.
  void resume();
  // Must be called after the batch is closed, so that a snapshot is never newer than its ledger.
  void take_snapshots();

  HistoryStatus status() const;
  history::Circumstances circumstances() const;
  // True if an undo is writing, or wrote recently and may continue.
  bool is_undoing() const { return shared_.clock.instant() < undoing_until_; }

 private:
  enum class Stage : std::uint8_t { awaits_batch, awaits_snapshot, listing, writing };

  struct Job {
    LocalPast call;
    core::Hlc begun_at{};
    Stage stage = Stage::awaits_batch;
    bool is_cancelled = false;
    bool may_be_stale = false;              // As judged before its snapshot.
    std::shared_ptr<history::Page> page{};  // Shared with the body that performs its plans.
    std::optional<LocalReply> result{};     // Of that body.
  };

  PastPage::RefusalReason reason_to_refuse(const LocalPast& call) const;
  // `reach`: as far as it is known.
  bool may_miss_uploads(const history::Query& query, const history::Reach& reach) const;
  bool may_be_stale(const history::Query& query, const history::Reach& reach) const;
  bool must_wait_for_peers();
  void await_batch(std::uint64_t number);
  void on_listed(std::uint64_t number, history::Page page);
  void write(std::uint64_t number);
  void on_written(std::uint64_t number, const LocalReply& result);
  void finish(std::uint64_t number, LocalReply reply);

  Shared& shared_;
  LocalCalls& calls_;
  replica::Storage& storage_ = shared_.replica.storage;
  std::deque<LocalPast> queue_;
  std::map<std::uint64_t, Job> jobs_;
  std::uint64_t jobs_begun_ = 0;
  std::vector<core::Cut> points_;
  ports::HistoryUsage usage_;

  core::Instant undoing_until_{};
  std::optional<core::Instant> paused_at_;
  core::Instant period_ends_at_{};
  core::Duration paused_for_{};  // In this period.
};

}
