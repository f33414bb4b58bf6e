#pragma once
// Two in-memory replicas that reconcile over an ordered link. Each side has an ordered map as its
// store, an index and a Reconcile. The store answers after a random delay; time is virtual, and one
// seed determines everything.

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <queue>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "merkle/index.h"
#include "reconcile/common/size.h"
#include "reconcile/reconcile.h"
#include "replica/limits.h"
#include "stability/rules.h"

namespace starling::testing {

using Records = std::map<core::Bytes, core::Record>;

inline core::Record value_record(std::uint64_t hlc, std::uint64_t origin, core::Bytes value) {
  core::Record record;
  record.head = {.stamp = {{hlc}, {origin}}, .value_hash = merkle::value_hash(value)};
  record.value = std::move(value);
  return record;
}

inline core::Record tombstone(std::uint64_t hlc, std::uint64_t origin) {
  core::Record record;
  record.head = {.stamp = {{hlc}, {origin}}, .tombstone = true};
  return record;
}

inline const merkle::DigestKey& pair_key() {
  static const merkle::DigestKey key{"a secret of the pair"};
  return key;
}

// Above every stamp of a test, so that the first cut contains all records.
inline constexpr std::uint64_t loaded_until_ms = 1'000'000;
inline constexpr core::Instant noon{std::chrono::hours{12}};

class Side {
 public:
  Side(core::NodeId self, const Records& records, std::uint64_t seed,
       std::uint64_t bytes_per_second, core::Hlc horizon = {}, std::size_t sketch_cells = 0)
      : id{self},
        store{records},
        index{pair_key(), replica::limits::cut_sums_bytes_max, {.cells = sketch_cells}},
        reconcile{{self, bytes_per_second}, index, core::Prng{seed}} {
    index.start_after(core::PurgePoint::end_of(horizon));
    for (const auto& [key, record] : store) index.load({key, record.head});
    index.finish_loading();
    if (index.take_sketch_request())
      index.on_sketch_listed(core::keys_end, heads_of(core::all_keys()));
  }

  std::vector<merkle::KeyHead> heads_of(const core::Range& range) const {
    std::vector<merkle::KeyHead> heads;
    for (auto at = store.lower_bound(range.begin); at != store.end() && at->first < range.end;
         ++at) {
      heads.push_back({at->first, at->second.head});
    }
    return heads;
  }

  // Like the node: keeps the newer record and updates the index.
  std::uint64_t merge(const std::vector<ports::KeyedRecord>& records) {
    std::uint64_t taken = 0;
    for (const auto& [key, record] : records) taken += put(key, record) ? 1 : 0;
    return taken;
  }

  // Like the node: records that are still unchanged leave the tree.
  void leave(const reconcile::SetAside& leave) {
    for (const auto& [key, head] : leave.heads) {
      const auto stored = store.find(key);
      if (stored == store.end() || stored->second.head != head) continue;
      const bool is_member = members.contains(head.stamp.origin);
      if (!stability::is_set_aside(leave.terms.horizon, head.stamp.hlc)) continue;
      if (!is_member) rescued.emplace(key, stored->second);
      index.on_removed(key, head);
      store.erase(stored);
    }
  }

  bool put(const core::Bytes& key, const core::Record& record) {
    const auto stored = store.find(key);
    if (stored == store.end()) {
      index.on_change(key, std::nullopt, record.head);
      store.emplace(key, record);
      return true;
    }
    if (core::wins_over(record, stored->second)) {
      index.on_change(key, stored->second.head, record.head);
      stored->second = record;
      return true;
    }
    if (record.head != stored->second.head) {
      index.on_loser(key, stored->second.head, record.head);
    }
    return false;
  }

  ports::Listing list(const core::Range& range, ports::ListOptions options) const {
    ports::Listing listing;
    listing.covered = range;
    std::size_t bytes = 0;
    for (auto at = store.lower_bound(range.begin); at != store.end() && at->first < range.end;
         ++at) {
      const bool has_value = options.want == ports::Want::values;
      bytes += at->first.size() + (has_value ? 50 + at->second.value.size() : 34);
      const bool is_full =
          !listing.records.empty() &&
          (listing.records.size() >= options.records_max || bytes > options.bytes_max);
      if (is_full) {
        listing.covered.end = at->first;
        break;
      }
      listing.records.push_back(
          {at->first,
           has_value ? at->second : core::Record{at->second.head, {}, false, at->second.context},
           at->second.value.size()});
    }
    return listing;
  }

  std::vector<std::optional<core::Record>> fetch(const std::vector<core::Bytes>& keys) const {
    std::vector<std::optional<core::Record>> records;
    for (const auto& key : keys) {
      const auto stored = store.find(key);
      records.push_back(stored == store.end() ? std::nullopt : std::optional{stored->second});
    }
    return records;
  }

  void split_leaves() {
    for (const auto& request : index.take_split_requests()) {
      index.on_split_listed(request.id, heads_of(request.range));
    }
  }

  const core::NodeId id;
  Records store;
  merkle::Index index;
  reconcile::Reconcile reconcile;
  std::set<core::NodeId> members{{1}, {2}};
  Records rescued;
  std::uint64_t gains = 0;  // Records below the horizon that a current side received.
  std::uint64_t records_listed = 0;
  std::vector<reconcile::Ended> ended;
};

inline std::size_t size_beside_records(const reconcile::Message& message) {
  auto bytes = reconcile::size_of(message);
  const auto leave_out = [&](const auto& one) {
    if constexpr (requires { one.records; }) {
      for (const auto& record : one.records) bytes -= reconcile::size_of(record);
    }
  };
  std::visit(leave_out, message);
  return bytes;
}

struct PairOptions {
  std::uint64_t seed = 1;
  std::uint64_t store_delay_us_max = 0;  // 0: the store answers immediately.
  core::Duration one_way{std::chrono::milliseconds{20}};
  std::uint64_t bytes_per_second = 0;
  core::Hlc horizon{};
  bool is_a_current = true;
  bool is_b_current = true;
  std::size_t sketch_cells = 0;
};

class Pair {
 public:
  Pair(const Records& of_a, const Records& of_b, PairOptions options = {})
      : options_{options},
        prng_{options.seed},
        a{{1}, of_a, prng_.next(), options.bytes_per_second, options.horizon, options.sketch_cells},
        b{{2},
          of_b,
          prng_.next(),
          options.bytes_per_second,
          options.horizon,
          options.sketch_cells} {
    advance(core::Duration{});
    set_local_state(
        a, {.is_ready = true, .horizon = options.horizon, .is_current = options.is_a_current});
    set_local_state(
        b, {.is_ready = true, .horizon = options.horizon, .is_current = options.is_b_current});
  }

  void set_local_state(Side& side, const reconcile::LocalState& local_state) {
    reconcile::Effects effects;
    side.reconcile.set_local_state(local_state, now_, effects);
    perform(side, std::move(effects));
  }

  core::Instant now() const { return now_; }
  std::uint64_t now_ms() const {
    return loaded_until_ms +
           static_cast<std::uint64_t>((now_ - noon) / std::chrono::milliseconds{1});
  }
  Side& peer_of(const Side& side) { return &side == &a ? b : a; }

  // Delivers the peer's root to `side`, as a heartbeat would.
  void heartbeat(Side& side) {
    auto& other = peer_of(side);
    const auto cut = std::min(side.index.newest_cut(), other.index.newest_cut());
    if (side.index.root(cut) != other.index.root(cut)) {
      side.reconcile.on_root_heard(other.id, cut, other.index.root(cut), now_);
    }
  }
  void cut_line() {
    for (auto* side : {&a, &b}) {
      reconcile::Effects effects;
      side->reconcile.on_link_down(peer_of(*side).id, now_, effects);
      perform(*side, std::move(effects));
    }
  }

  // Runs until no message is in flight and no session is open. Returns false if `limit` passes
  // first.
  bool run(core::Duration limit = std::chrono::minutes{20}) {
    const auto end = now_ + limit;
    while (const auto next = next_moment()) {
      if (*next > end) return false;
      step(*next);
    }
    return true;
  }
  void run_for(core::Duration span) {
    const auto end = now_ + span;
    for (auto next = next_moment(); next && *next <= end; next = next_moment()) step(*next);
    advance(end - now_);
  }

  // Called for every message. May change the message; returning false drops it.
  std::move_only_function<bool(Side& from, reconcile::Message&)> on_the_way =
      [](Side&, reconcile::Message&) { return true; };

 private:
  std::optional<core::Instant> next_moment() const {
    std::optional<core::Instant> next;
    if (!due_.empty()) next = due_.begin()->first.first;
    for (const auto* side : {&a, &b}) {
      const auto deadline = side->reconcile.next_deadline();
      if (deadline && (!next || *deadline < *next)) next = deadline;
    }
    return next;
  }

  void step(core::Instant next) {
    advance(std::max(core::Duration{}, next - now_));
    if (!due_.empty() && due_.begin()->first.first <= now_) {
      auto action = std::move(due_.begin()->second);
      due_.erase(due_.begin());
      action();
    }
    for (auto* side : {&a, &b}) wake(*side);
  }

  void advance(core::Duration by) {
    now_ += by;
    for (auto* side : {&a, &b}) {
      side->index.advance(core::Hlc::from_ms(now_ms()));
      side->split_leaves();
    }
  }

  void wake(Side& side) {
    const auto deadline = side.reconcile.next_deadline();
    if (!deadline || *deadline > now_) return;
    reconcile::Effects effects;
    side.reconcile.on_time(now_, effects);
    perform(side, std::move(effects));
  }

  void later(core::Duration delay, std::function<void()> action) {
    due_.emplace(std::pair{now_ + delay, ++sequence_}, std::move(action));
  }
  core::Duration store_delay() {
    if (options_.store_delay_us_max == 0) return {};
    return std::chrono::microseconds{prng_.below(options_.store_delay_us_max)};
  }

  void perform(Side& side, reconcile::Effects effects) {
    for (auto& effect : effects) {
      std::visit([&](auto&& one) { act(side, std::move(one)); }, std::move(effect));
    }
  }

  void act(Side& side, reconcile::Send&& send) {
    auto& to = peer_of(side);
    if (!on_the_way(side, send.message)) return;
    bytes_beside_records += size_beside_records(send.message);
    later(options_.one_way, [this, &side, &to, message = std::move(send.message)]() mutable {
      reconcile::Effects effects;
      const auto good = to.reconcile.on_message(side.id, std::move(message), now_, effects);
      perform(to, std::move(effects));
      if (!good) {
        errors.push_back(good.error().detail);
        cut_line();
      }
    });
  }
  void act(Side& side, reconcile::List&& list) {
    later(store_delay(), [this, &side, list = std::move(list)] {
      auto listing = side.list(list.range, list.options);
      side.records_listed += listing.records.size();
      reconcile::Effects effects;
      side.reconcile.on_done(list.done, now_, effects, std::move(listing));
      perform(side, std::move(effects));
    });
  }
  void act(Side& side, reconcile::Fetch&& fetch) {
    later(store_delay(), [this, &side, fetch = std::move(fetch)] {
      reconcile::Effects effects;
      side.reconcile.on_done(fetch.done, now_, effects, side.fetch(fetch.keys));
      perform(side, std::move(effects));
    });
  }
  void act(Side& side, reconcile::Merge&& merge) {
    later(store_delay(), [this, &side, merge = std::move(merge)] {
      reconcile::Effects effects;
      for (const auto& [key, record] : merge.records) {
        const bool is_below = record.head.stamp.hlc <= merge.terms.horizon;
        if (is_below && merge.terms.are_we_current) ++side.gains;
      }
      side.reconcile.on_done(merge.done, now_, effects, side.merge(merge.records));
      perform(side, std::move(effects));
    });
  }
  void act(Side& side, reconcile::SetAside&& leave) {
    later(store_delay(), [this, &side, leave = std::move(leave)] {
      side.leave(leave);
      reconcile::Effects effects;
      side.reconcile.on_done(leave.done, now_, effects);
      perform(side, std::move(effects));
    });
  }
  void act(Side& side, reconcile::Ended&& ended) { side.ended.push_back(std::move(ended)); }
  void act(Side&, core::Notice&&) {}

  PairOptions options_;
  core::Prng prng_;
  core::Instant now_ = noon;
  std::uint64_t sequence_ = 0;
  std::map<std::pair<core::Instant, std::uint64_t>, std::function<void()>> due_;

 public:
  Side a;
  Side b;
  std::vector<std::string> errors;
  std::uint64_t bytes_beside_records = 0;  // Of all messages, in both directions.
};

}
