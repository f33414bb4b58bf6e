// Two replicas purge at different times. In whatever order writes, horizon steps, answers of the
// store and restarts come, at the same horizon both trees equal a tree built from scratch.

#include "replica/jobs/purger.h"

#include <doctest/doctest.h>
#include <rapidcheck.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/key.h"
#include "core/prng.h"
#include "support/bare_replica.h"
#include "support/memory_store.h"

namespace starling::replica::purger_test {
namespace {

using Contents = std::map<core::Bytes, core::Record>;

constexpr std::uint64_t start_ms = 1'800'000'000'000;
constexpr std::size_t keys = 30;

class Host {
 public:
  explicit Host(core::Prng prng) : prng_{prng}, disk_{prng.fork("disk")} {
    disk_.set_faults({.misses = 200, .refusals = 0});
    start();
  }

  // Restarts the process after all open work has been done.
  void restart() {
    drain();
    start();
  }

  void hear(const core::Bytes& key, core::Record record) {
    process_->replica.storage.when_readable(
        {key}, ports::Want::heads, 1, [this, key, record = std::move(record)]() mutable {
          process_->replica.storage.records.merge_in(key, std::move(record));
        });
    turn();
  }

  void set_horizon(core::Hlc horizon, core::Hlc bound) {
    horizon_ = std::max(horizon_, horizon);
    process_->replica.set_horizon(horizon_, std::min(bound, horizon_));
    turn();
  }

  void pass(std::uint64_t ms) {
    const std::chrono::milliseconds duration{ms};
    now_ = {now_.instant + duration, {now_.wall.ms + static_cast<std::int64_t>(ms)}};
    process_->bare.set_now(now_);
    process_->replica.on_time();
    turn();
  }

  // Does one of the requests to the disk: batches in order, all others in any order.
  bool work() {
    const bool is_write = !batches_.empty() && (answers_.empty() || prng_.chance(1, 2));
    if (is_write) {
      const auto batch = std::move(batches_.front());
      batches_.pop_front();
      RC_ASSERT(store_->write(batch.changes).has_value());
      process_->replica.on(Written{batch.batch});
    } else if (!answers_.empty()) {
      const auto at = answers_.begin() + static_cast<std::ptrdiff_t>(prng_.below(answers_.size()));
      auto answer = std::move(*at);
      answers_.erase(at);
      answer();
    } else {
      return false;
    }
    turn();
    return true;
  }

  void drain() {
    while (work()) continue;
  }
  // Runs until nothing is left to do at this horizon.
  void settle() {
    for (int i = 0; i < 4; ++i) {
      drain();
      pass(1'000);
    }
    drain();
    RC_ASSERT(!process_->purger.is_stepping());
  }

  const merkle::Index& index() const { return process_->replica.storage.index; }
  const RecordTable& records() const { return process_->replica.storage.records; }
  std::size_t stored() const { return disk_.contents().size(); }
  core::Hlc horizon() const { return horizon_; }

 private:
  struct Process {
    Process(const ports::StoreView& store, const Persisted& persisted) : bare{store, persisted} {}
    testing::BareReplica bare;
    Replica& replica = bare.replica;
    const Purger& purger = replica.purger();
  };

  void start() {
    store_ = std::make_unique<store::MemoryStore>(disk_);
    Persisted persisted;
    persisted.horizon = horizon_;
    persisted.purgeable = store_->count_purgeable(horizon_, 0).value();
    process_ = std::make_unique<Process>(*store_, persisted);
    process_->bare.set_now(now_);
    turn();
    drain();
    process_->replica.set_horizon(horizon_, {});
  }

  void turn() {
    auto& replica = process_->replica;
    do {
      replica.storage.index.advance(process_->bare.clock.hlc());
      for (auto& request : process_->bare.end_turn()) perform(request);
    } while (replica.purger().next_deadline().value_or(core::Instant::max()) <= now_.instant);
  }

  void perform(Request& request) {
    auto& replica = process_->replica;
    if (auto* write = std::get_if<WriteBatch>(&request)) {
      batches_.push_back(std::move(*write));
    } else if (auto* sync = std::get_if<SyncStore>(&request)) {
      replica.on(Synced{sync->sync});
    } else if (auto* list = std::get_if<ListRange>(&request)) {
      auto listing = store_->snapshot()->list(list->range, list->options).value();
      answers_.push_back([done = std::move(list->done), listing = std::move(listing)]() mutable {
        done(std::move(listing));
      });
    } else if (auto* purge = std::get_if<ListPurgeable>(&request)) {
      // Small parts, so that other steps happen in between.
      const auto part = 1 + prng_.below(4);
      auto listing = store_->snapshot()->list_purgeable(purge->after, purge->up_to, part).value();
      answers_.push_back([done = std::move(purge->done), listing = std::move(listing)]() mutable {
        done(std::move(listing));
      });
    } else if (auto* fetch = std::get_if<FetchRecords>(&request)) {
      FetchRecords::Found found;
      for (const auto& key : fetch->keys) {
        found.emplace_back(key, store_->fetch(key, fetch->want).value());
      }
      answers_.push_back([done = std::move(fetch->done), found = std::move(found)]() mutable {
        done(std::move(found));
      });
    }
  }

  core::Prng prng_;
  store::Disk disk_;
  core::Now now_{core::Instant{std::chrono::hours{12}}, {static_cast<std::int64_t>(start_ms)}};
  core::Hlc horizon_;
  std::unique_ptr<store::MemoryStore> store_;
  std::unique_ptr<Process> process_;
  std::deque<WriteBatch> batches_;
  std::vector<std::move_only_function<void()>> answers_;
};

struct Write {
  core::Bytes key;
  core::Record record;
};

core::Record draw_record(core::Prng& prng, core::Hlc hlc, bool is_tombstone) {
  core::Record record;
  record.head.stamp = {hlc, {1 + prng.below(3)}};
  record.head.tombstone = is_tombstone;
  if (is_tombstone) return record;
  record.value = std::to_string(prng.below(100));
  record.head.value_hash = merkle::value_hash(record.value);
  if (prng.chance(1, 4)) record.head.expiry_ms = hlc.ms() + prng.below(4'000);
  return record;
}

// Both hosts and the writes on their way to each. The horizon stays below all undelivered writes.
struct Cluster {
  explicit Cluster(std::uint64_t seed) : prng{seed} {
    for (auto name : {"a", "b"}) hosts.push_back(std::make_unique<Host>(prng.fork(name)));
    on_the_way.resize(hosts.size());
  }

  void write(std::size_t number, bool is_tombstone) {
    const auto key = core::encode_key(std::to_string(number));
    const auto hlc = core::Hlc{core::Hlc::from_ms(now_ms).value + ++written};
    const Write made{key, draw_record(prng, hlc, is_tombstone)};
    auto& newest = contents[key];
    newest = core::merge(newest, made.record);
    for (auto& queue : on_the_way) queue.push_back(made);
  }
  void deliver(std::size_t host) {
    auto& queue = on_the_way[host];
    if (queue.empty()) return;
    const auto at = queue.begin() + static_cast<std::ptrdiff_t>(prng.below(queue.size()));
    hosts[host]->hear(at->key, at->record);
    queue.erase(at);
  }
  void raise_horizon() {
    auto highest = core::Hlc::from_ms(now_ms);
    for (const auto& queue : on_the_way) {
      for (const auto& [key, record] : queue) {
        highest = std::min(highest, {record.head.stamp.hlc.value - 1});
      }
    }
    horizon = std::max(horizon, highest);
  }
  void step() {
    const auto host = prng.below(hosts.size());
    switch (prng.below(12)) {
      case 0:
        return raise_horizon();
      case 1:
        return hosts[host]->set_horizon(horizon, prng.chance(1, 2) ? horizon : core::Hlc{});
      case 2:
        now_ms += prng.below(800);
        for (const auto& one : hosts) one->pass(now_ms - start_ms - passed);
        passed = now_ms - start_ms;
        return;
      case 3:
        return prng.chance(1, 20) ? hosts[host]->restart() : void();
      case 4:
      case 5:
        return write(prng.below(keys), prng.chance(1, 2));
      case 6:
      case 7:
      case 8:
        return deliver(host);
      default:
        hosts[host]->work();
    }
  }
  // Delivers all writes and brings both hosts to the same horizon.
  void come_to_rest(bool purges) {
    for (std::size_t i = 0; i < hosts.size(); ++i) {
      while (!on_the_way[i].empty()) deliver(i);
      hosts[i]->drain();
    }
    raise_horizon();
    hosts[0]->set_horizon(horizon, purges ? horizon : core::Hlc{});
    hosts[1]->set_horizon(horizon, horizon);
    for (const auto& host : hosts) host->settle();
  }

  core::Prng prng;
  std::vector<std::unique_ptr<Host>> hosts;
  std::vector<std::vector<Write>> on_the_way;
  Contents contents;  // The newest write of each key.
  std::uint64_t now_ms = start_ms;
  std::uint64_t passed = 0;
  std::uint64_t written = 0;
  core::Hlc horizon;
};

merkle::Summary summary_of(const Contents& contents, core::Hlc horizon, const merkle::Index& any) {
  merkle::Summary summary;
  const auto passed = core::PurgePoint::end_of(horizon);
  for (const auto& [key, record] : contents) {
    if (!passed.has_passed(key, record.head)) summary += any.digest_key().item(key, record.head);
  }
  return summary;
}

TEST_CASE("at the same horizon two trees are equal, whenever each replica purged") {
  const auto law = [](std::uint64_t seed) {
    Cluster cluster{seed};
    const auto steps = *rc::gen::inRange<std::size_t>(0, 1'500);
    for (std::size_t i = 0; i < steps; ++i) cluster.step();
    cluster.come_to_rest(cluster.prng.chance(1, 2));
    const auto& a = cluster.hosts[0]->index();
    const auto& b = cluster.hosts[1]->index();
    RC_ASSERT(a.newest() == summary_of(cluster.contents, cluster.horizon, a));
    RC_ASSERT(b.newest() == a.newest());
    RC_ASSERT(b.leaves() == a.leaves());
    const auto newest = std::min(a.newest_cut(), b.newest_cut());
    for (auto cut = std::max(a.oldest_cut(), b.oldest_cut()); cut <= newest; ++cut.second) {
      RC_ASSERT(a.root(cut) == b.root(cut));
    }
    RC_ASSERT(cluster.hosts[1]->records().passed_records() == 0);
  };
  CHECK(rc::check("equal at rest", law));
}

TEST_CASE("when all keys are deleted, tree and store become empty again") {
  const auto law = [](std::uint64_t seed) {
    Cluster cluster{seed};
    const auto steps = *rc::gen::inRange<std::size_t>(0, 500);
    for (std::size_t i = 0; i < steps; ++i) cluster.step();
    for (std::size_t key = 0; key < keys; ++key) cluster.write(key, true);
    cluster.now_ms += 1;
    cluster.come_to_rest(true);
    for (const auto& host : cluster.hosts) {
      RC_ASSERT(host->index().newest() == merkle::Summary{});
      RC_ASSERT(host->index().leaves() == 1);
      RC_ASSERT(host->stored() == 0);
      RC_ASSERT(host->records().tombstones() == 0);
      RC_ASSERT(host->records().live_records()[0] == 0);
      RC_ASSERT(host->records().passed_records() == 0);
    }
  };
  CHECK(rc::check("nothing is left", law));
}

}
}
