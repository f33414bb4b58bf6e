// A model of proofs without equal roots: four hosts in a chain, with the real Stability and
// Coverage. Hosts write a string, a field, and the delete of that field's key. Any rumour may be
// lost. Repairs take one step at a time: they change their cut, move only the newest versions, and
// meet refusals. A finished repair starts a chain of deltas in each direction, as in
// node/replication/deltas.h.

#include "stability/coverage.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <format>
#include <optional>
#include <ranges>
#include <string>
#include <vector>

#include "core/prng.h"
#include "model/walks.h"
#include "stability/stability.h"
#include "support/guards.h"

namespace starling::model::coverage_test {
namespace {

using core::Cut;
using core::Guard;

constexpr std::size_t host_count = 4;
enum Key : std::size_t { text, base, field, key_count };
// Writes are numbered in the order of their stamps, from 1. A set of them is a mask.
using Writes = std::uint64_t;
constexpr std::size_t writes_max = 63;

Writes only(std::size_t write) { return Writes{1} << write; }

// The rules of deltas. A walk may leave one of them out.
enum class DeltaRule {
  none,
  begins_at_cut,     // A chain begins at the cut of its repair, not at the end.
  by_storing,        // A delta selects records by when they were stored, not by their stamps.
  from_snapshot,     // The next one continues from its snapshot, not from its acknowledgement.
  proves_its_cut,    // It proves the newest cut at its snapshot, not at its arrival.
  ends_at_refusal,   // A refused record ends the chain.
  rests_on_arrival,  // Its frontiers are passed on only at a cut that contains its records.
};

// Orders the events within a cut.
using Moment = std::pair<Cut, std::size_t>;
Moment moment_after(Cut cut) { return {{cut.second + 1}, 0}; }

struct Write {
  std::size_t host = 0;
  Key key = text;
  Cut cut{};
};

struct Host {
  stability::Stability stability;
  Writes met = 0;
  Cut removed_at{};
  std::array<std::optional<Cut>, writes_max + 1> ended{};  // Of the fields that it has removed.
  std::array<stability::Coverage, host_count> coverage{};
  std::array<Moment, key_count> stored_at{};  // Of the newest version.
};

struct Delta {
  Moment until;
  Cut cut;
  std::vector<Cut> frontier;
  std::vector<std::size_t> unmerged{};
};

// The deltas from one host to a neighbour.
struct Deltas {
  Moment from;
  std::optional<Delta> in_flight{};
};

// Between the hosts `left` and `left + 1`.
struct Repair {
  Cut first_cut;
  Cut cut;
  std::array<std::vector<Cut>, 2> frontiers;
  std::size_t compared = 0;                           // The number of keys.
  std::vector<std::pair<Key, std::size_t>> wanted{};  // And the side that gives it.
  bool has_refused = false;
};

class Chain {
 public:
  explicit Chain(DeltaRule left_out = DeltaRule::none) : left_out_{left_out} {
    stability::MembershipHistory members;
    for (std::size_t host = 0; host < host_count; ++host)
      members.add(stability::MembershipInterval{.id = id_of(host)});
    for (std::size_t host = 0; host < host_count; ++host) {
      hosts_.push_back({{id_of(host), {}, {}}});
      hosts_.back().stability.set_membership_history(members);
    }
  }

  void tick() {
    ++now_.second;
    for (auto& host : hosts_) host.stability.on_own_cut(newest_cut());
  }
  std::size_t write(std::size_t host, Key key) {
    if (writes_.size() > writes_max) return 0;
    writes_.push_back({host, key, now_});
    deliver(writes_.size() - 1, host);
    return writes_.size() - 1;
  }
  void deliver(std::size_t write, std::size_t host) {
    auto& here = hosts_[host];
    const auto key = writes_[write].key;
    if (write > met(host, key, now_)) here.stored_at[key] = next_moment();
    here.met |= only(write);
    const auto deleted_by = met(host, base, now_);
    if (met(host, field, now_) > deleted_by) return;
    for (std::size_t old = 1; old < deleted_by; ++old) {
      if (writes_[old].key != field || (here.met & only(old)) == 0 || here.ended[old]) continue;
      here.ended[old] = writes_[deleted_by].cut;
      here.removed_at = now_;
    }
  }

  void compare_roots(std::size_t host, std::size_t peer, Cut cut) {
    for (const auto key : {text, base, field}) {
      if (shown(host, key, cut) != shown(peer, key, cut)) return;
    }
    hosts_[host].stability.on_equal(id_of(peer), cut, hosts_[peer].stability.frontier_at(cut));
  }

  // Begins a repair, compares a key, moves one, or ends it.
  void repair_step(std::size_t left, bool refuses = false) {
    auto& repair = repairs_[left];
    if (!repair) {
      const auto cut = newest_cut();
      repair = {
          cut,
          cut,
          {hosts_[left].stability.frontier_at(cut), hosts_[left + 1].stability.frontier_at(cut)}};
    } else if (repair->compared < key_count) {
      const auto key = static_cast<Key>(repair->compared++);
      const auto order = shown(left, key, repair->cut) <=> shown(left + 1, key, repair->cut);
      if (order != 0) repair->wanted.emplace_back(key, order > 0 ? 0 : 1);
    } else if (!repair->wanted.empty()) {
      const auto [key, side] = repair->wanted.back();
      repair->wanted.pop_back();
      const auto newest = shown(left + side, key, now_);
      repair->has_refused |= refuses;
      if (!refuses) deliver(newest, left + 1 - side);
    } else {
      finish(left, *std::exchange(repair, std::nullopt));
    }
  }
  void repair(std::size_t left) {
    do repair_step(left);
    while (repairs_[left]);
  }
  void use_newer_cut(std::size_t left) {
    if (repairs_[left]) repairs_[left]->cut = newest_cut();
  }

  // Takes a snapshot, merges one of its records, or confirms it. Nothing happens without a chain.
  void delta_step(std::size_t sender, std::size_t receiver, bool refuses = false) {
    auto& deltas = deltas_[sender][receiver];
    if (!deltas) return;
    auto& delta = deltas->in_flight;
    if (!delta) {
      delta = snapshot(sender, deltas->from);
    } else if (delta->unmerged.empty()) {
      const auto cut = holds(DeltaRule::proves_its_cut) ? delta->cut : newest_cut();
      const auto ended = holds(DeltaRule::rests_on_arrival) ? now_ : cut;
      hosts_[receiver].stability.on_covered(id_of(sender), {cut, ended, delta->frontier});
      deltas = {.from = holds(DeltaRule::from_snapshot) ? delta->until : next_moment()};
    } else if (refuses && holds(DeltaRule::ends_at_refusal)) {
      deltas.reset();
    } else {
      if (!refuses) deliver(delta->unmerged.back(), receiver);
      delta->unmerged.pop_back();
    }
  }
  void send_delta(std::size_t sender, std::size_t receiver) {
    do delta_step(sender, receiver);
    while (deltas_[sender][receiver].value().in_flight);
  }

  // Each host has met every write below its frontiers, or one that has replaced it.
  std::string broken() const {
    for (std::size_t host = 0; host < host_count; ++host) {
      const std::array newest{met(host, text, now_), met(host, base, now_),
                              std::max(met(host, field, now_), met(host, base, now_))};
      for (std::size_t write = 1; write < writes_.size(); ++write) {
        const auto& [writer, key, cut] = writes_[write];
        if (newest[key] >= write || frontier(host, writer) < cut) continue;
        return std::format("host {} lacks write {} of host {}", host, write, writer);
      }
    }
    return what_is_unjournaled();
  }

  Cut frontier(std::size_t host, std::size_t of) const {
    return *hosts_[host].stability.frontier_of(id_of(of));
  }
  Cut newest_cut() const { return {now_.second - 1}; }
  std::size_t writes() const { return writes_.size() - 1; }

 private:
  static core::NodeId id_of(std::size_t host) { return {host + 1}; }
  bool holds(DeltaRule rule) const { return rule != left_out_; }
  Moment next_moment() { return {now_, ++moments_}; }

  // The newest write of the key up to this cut that the host has met; 0: none.
  std::size_t met(std::size_t host, Key key, Cut cut) const {
    for (auto write = writes_.size() - 1; write > 0; --write) {
      if ((hosts_[host].met & only(write)) != 0 && writes_[write].key == key &&
          writes_[write].cut <= cut)
        return write;
    }
    return 0;
  }
  // A field leaves the store with its delete, and no tombstone stays. As in the index, only that
  // removal takes it out of cuts: a delete that arrives after a later version changes none.
  std::size_t shown(std::size_t host, Key key, Cut cut) const {
    const auto write = met(host, key, cut);
    const auto ended = hosts_[host].ended[write];
    return ended && *ended <= cut ? 0 : write;
  }

  // A delta contains the successors on which frontiers rest, so it may carry all of them.
  Delta snapshot(std::size_t host, Moment from) {
    Delta delta{next_moment(), newest_cut(), hosts_[host].stability.frontier()};
    for (const auto key : {text, base, field}) {
      const auto write = shown(host, key, now_);
      if (write == 0) continue;
      const bool is_new = holds(DeltaRule::by_storing) ? hosts_[host].stored_at[key] >= from
                                                       : writes_[write].cut >= from.first;
      if (is_new) delta.unmerged.push_back(write);
    }
    return delta;
  }

  void finish(std::size_t left, const Repair& repair) {
    if (!core::meets(Guard::cover_without_refusal, !repair.has_refused)) return;
    const auto cut = core::holds(Guard::cover_first_cut) ? repair.first_cut : repair.cut;
    const bool is_partial = std::max(hosts_[left].removed_at, hosts_[left + 1].removed_at) > cut;
    for (const std::size_t side : {0, 1}) {
      auto& host = hosts_[left + side];
      const auto peer = left + 1 - side;
      const auto proven =
          host.coverage[peer].on_finished({cut, now_, repair.frontiers[1 - side], is_partial});
      if (proven) host.stability.on_covered(id_of(peer), *proven);
      // Even a partial repair starts a chain. A running one is not affected.
      auto& deltas = deltas_[left + side][peer];
      const auto from = holds(DeltaRule::begins_at_cut) ? moment_after(cut) : next_moment();
      if (!deltas) deltas = {.from = from};
    }
  }

  // No host journals a write that all have acknowledged. So by then it has met the later writes of
  // its key on their hosts, or has lost on some host.
  std::string what_is_unjournaled() const {
    const auto acknowledged = std::ranges::min(hosts_ | std::views::transform([](const Host& host) {
                                                 return host.stability.acknowledgement();
                                               }));
    for (std::size_t write = 1; write < writes_.size(); ++write) {
      if (writes_[write].key != text || writes_[write].cut > acknowledged) continue;
      bool have_all_met = true;
      bool has_lost = false;
      for (std::size_t host = 0; host < host_count; ++host) {
        const bool has_met = (hosts_[host].met & only(write)) != 0;
        have_all_met &= has_met;
        has_lost |= has_met && met(host, text, now_) > write;
      }
      if (!have_all_met && !has_lost) return std::format("write {} can reach no journal", write);
    }
    return {};
  }

  DeltaRule left_out_;
  Cut now_{100};
  std::size_t moments_ = 0;
  std::vector<Write> writes_{1};
  std::vector<Host> hosts_;
  std::array<std::optional<Repair>, host_count - 1> repairs_;
  // By sender and receiver.
  std::array<std::array<std::optional<Deltas>, host_count>, host_count> deltas_;
};

// None: the walk has no deltas.
std::string walk(std::uint64_t seed, std::optional<DeltaRule> left_out) {
  core::Prng prng{seed};
  Chain chain{left_out.value_or(DeltaRule::none)};
  const auto write_chance = 1 + prng.below(12);
  for (int step = 0; step < 400; ++step) {
    const auto left = prng.below(host_count - 1);
    const auto side = prng.below(2);
    const auto dice = prng.below(100);
    if (dice < write_chance) {
      chain.write(prng.below(host_count), static_cast<Key>(prng.below(key_count)));
    } else if (dice < 18) {
      chain.deliver(chain.writes() - std::min(chain.writes(), prng.below(3)),
                    prng.below(host_count));
    } else if (dice < 26) {
      chain.tick();
    } else if (dice < 36) {
      chain.compare_roots(left + side, left + 1 - side,
                          {chain.newest_cut().second - prng.below(3)});
    } else if (dice < 40) {
      chain.use_newer_cut(left);
    } else if (left_out && dice >= 60) {
      chain.delta_step(left + side, left + 1 - side, dice < 62);
    } else {
      chain.repair_step(left, dice < 43);
    }
    if (auto broken = chain.broken(); !broken.empty())
      return std::format("seed {}: {}", seed, broken);
  }
  return {};
}

std::string first_broken(std::optional<DeltaRule> left_out = {}) {
  for (const auto seed : seeds_of_walks(10'000)) {
    if (auto broken = walk(seed, left_out); !broken.empty()) return broken;
  }
  return {};
}

TEST_CASE("in a chain of four hosts, no frontier passes a write that its host lacks") {
  CHECK(first_broken() == "");
}

TEST_CASE("without one rule of coverage, a frontier does") {
  for (const auto guard : {Guard::cover_without_refusal, Guard::cover_first_cut,
                           Guard::cover_after_removal, Guard::frontier_successors}) {
    core::left_out = guard;
    CHECK_MESSAGE(first_broken() != "", "guard ", static_cast<int>(guard));
    core::left_out = Guard::none;
  }
}

TEST_CASE("with deltas beside the repairs, no frontier passes a write that its host lacks") {
  CHECK(first_broken(DeltaRule::none) == "");
}

TEST_CASE("without one rule of deltas, a frontier does") {
  using enum DeltaRule;
  for (const auto rule : {begins_at_cut, by_storing, from_snapshot, proves_its_cut, ends_at_refusal,
                          rests_on_arrival}) {
    CHECK_MESSAGE(first_broken(rule) != "", "rule ", static_cast<int>(rule));
  }
}

TEST_CASE("the first delta proves what a partial repair could not, for its own direction") {
  Chain chain;
  chain.write(0, field);
  chain.tick();
  const auto cut = chain.newest_cut();
  chain.write(0, base);
  chain.repair(0);
  CHECK(chain.frontier(1, 0) < cut);
  chain.send_delta(0, 1);
  CHECK(chain.frontier(1, 0) == cut);
  CHECK(chain.frontier(0, 1) < cut);
  CHECK(chain.broken() == "");
}

TEST_CASE("a frontier that rests on a successor is passed on only with that successor") {
  Chain chain;
  chain.write(0, text);
  chain.tick();
  const auto cut = chain.newest_cut();
  chain.write(0, text);
  chain.repair(0);
  CHECK(chain.frontier(1, 0) == cut);
  chain.compare_roots(2, 1, cut);
  CHECK(chain.frontier(2, 1) == cut);
  CHECK(chain.frontier(2, 0) < cut);
  chain.tick();
  chain.repair(1);
  CHECK(chain.frontier(2, 0) == cut);
}

TEST_CASE("frontiers cross the chain although no cut has the newest version") {
  Chain chain;
  for (int round = 0; round < 12; ++round) {
    chain.tick();
    for (const auto key : {text, base, field}) chain.write(0, key);
    for (std::size_t left = 0; left + 1 < host_count; ++left) chain.repair(left);
    for (const auto key : {text, field}) chain.write(0, key);
  }
  CHECK(chain.broken() == "");
  CHECK(chain.frontier(3, 0).second + 6 >= chain.newest_cut().second);
  CHECK(chain.frontier(0, 3).second + 6 >= chain.newest_cut().second);
}

}
}
