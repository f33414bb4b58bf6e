#pragma once
// A replica without a node around it: the test performs what it asks of the disk.

#include <chrono>
#include <iterator>
#include <map>
#include <utility>

#include "core/time.h"
#include "replica/replica.h"

namespace starling::testing {

inline const core::Now noon_now{core::Instant{std::chrono::hours{12}}, {1'800'000'000'000}};

inline core::Now after(core::Now now, core::Duration duration) {
  const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(duration).count();
  return {now.instant + duration, {now.wall.ms + ms}};
}

inline replica::Options replica_options() {
  replica::Options options;
  options.id = {1};
  options.cluster_secret = "a secret of the test";
  return options;
}

class BareReplica {
  replica::Requests left_;

 public:
  explicit BareReplica(const ports::StoreView& store, const replica::Persisted& persisted = {},
                       const replica::Options& options = replica_options(),
                       core::Now now = noon_now)
      : clock{persisted},
        replica{options,
                persisted,
                store,
                clock,
                {.emit = [this](replica::Request one) { left_.push_back(std::move(one)); },
                 .on_written_here =
                     [this](const ports::Change& write, std::size_t, core::Hlc value) {
                       if (value != core::Hlc{}) withheld.emplace(value, write.record());
                     },
                 .on_stored = [](auto) {},
                 .on_changed = {},
                 .on_expired = {}}} {
    set_now(now);
  }

  void set_now(core::Now now) {
    clock.set_now(now);
    replica.begin_event();
  }

  // Ends the turn. Returns all requests since the last call, in the order in which a driver
  // performs them.
  replica::Requests end_turn() {
    auto all = replica.end_turn();
    auto left = std::exchange(left_, {});
    all.insert(all.end(), std::make_move_iterator(left.begin()),
               std::make_move_iterator(left.end()));
    return all;
  }

  // The records that must reach peers instead of earlier versions, by the stamps of those.
  std::map<core::Hlc, core::Record> withheld;
  replica::Clock clock;
  replica::Replica replica;
};

}
