// Three real replicas give one key several types (src/crdt/README.md, "Two types"). Records arrive
// in any order, hosts restart, and one may leave. The laws:
//
//   1. Once the members have covered each other, they hold live writes of one type only.
//   2. A write is withdrawn only for a higher type that its writer did not know to be deleted. So
//      two values never withdraw each other, and a change of type loses nothing.
//   3. The host that withdraws a write has it in its journal. Every host whose clients could still
//      read that write journals it when the withdrawal arrives, however late that is.
//   4. A host that waits alone keeps a hidden write only if that may be a change of type: it is
//      newer than the winner, and the host has not covered its writer well after it.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <deque>
#include <map>
#include <ranges>
#include <set>
#include <string>
#include <vector>

#include "core/prng.h"
#include "model/one_key_host.h"
#include "model/walks.h"
#include "replica/limits.h"
#include "replica/write/list.h"
#include "replica/write/stream.h"

namespace starling::model::two_types {
namespace {

using namespace std::chrono_literals;
using crdt::Type;
using one_key::Host;
using replica::Collection;

enum class Act : std::uint8_t {
  write,      // A string or an element. The argument is its type.
  increment,  // Once for each host, so that a share is one write.
  remove,     // One element.
  erase,      // The key.
  hear,       // Some records of the host in the argument.
  cover,      // All of them, with proof.
  wait,       // For longer than a withdrawal waits for other hosts.
  restart,
  leave,  // The last host hands its records to the first one.
};

struct Step {
  Act act;
  std::size_t host = 0;
  std::size_t argument = 0;
  std::uint64_t records = 0;  // A mask for `hear`.
};
using Steps = std::vector<Step>;

class World {
 public:
  explicit World(bool has_rule) {
    if (has_rule)
      rules_->by_prefix[core::begin_of_user_keys("k")] = {core::ConflictRule::Kind::max};
    for (std::size_t at = 0; at < members_; ++at) configure(hosts_.emplace_back(at, now_, 0));
  }

  // Returns the law that the history breaks; empty: none.
  std::string run(const Steps& steps) {
    for (const auto& step : steps) apply(step);
    for (int round = 0; round < 4; ++round) {
      for (std::size_t pair = 0; pair < 9; ++pair) apply({Act::cover, pair / 3, pair % 3});
    }
    for (std::size_t at = 0; at < members_; ++at) {
      const auto live = live_writes(hosts_[at]);
      require(live.empty() || live.begin()->first == live.rbegin()->first, "a hidden value stays");
      require(hosts_[at].tree() == hosts_[0].tree(), "hosts differ");
    }
    return broken_;
  }

  std::size_t withdrawals() const { return withdrawals_.size(); }

 private:
  struct Write {
    core::Bytes record_key;
    std::set<core::Stamp> known_deleted;  // On its host, when it was made.
  };

  void require(bool holds, const std::string& otherwise) {
    if (!holds && broken_.empty()) broken_ = otherwise;
  }

  static Type type_at(core::BytesView record_key) {
    return core::is_element(record_key) ? crdt::type_of(core::split_element(record_key).kind)
                                        : Type::string;
  }

  // No command sets a TTL, so an amendment ends its record.
  static bool has_deleted(const Host& host, const core::Bytes& record_key,
                          const core::Stamp& write) {
    const auto& records = host.store.records;
    if (const auto at = records.find(record_key); at != records.end()) {
      if (at->second.head.tombstone || at->second.head.is_amended()) return true;
    }
    if (core::is_share(record_key)) {  // It ends with the string that it has incremented.
      const auto string = core::split_element(record_key).first_generation();
      auto ttl = records.find(Host::key);
      if (ttl == records.end() || ttl->second.head.stamp != string)
        ttl = records.find(core::encode_key_ttl(Host::key, string));
      return ttl != records.end() && ttl->second.head.expiry_ms != 0;
    }
    return type_at(record_key) != Type::string && records.contains(Host::key) &&
           write <= records.at(Host::key).head.stamp;
  }

  static std::set<std::pair<Type, core::Stamp>> live_writes(const Host& host) {
    std::set<std::pair<Type, core::Stamp>> live;
    for (const auto& [record_key, record] : host.tree()) {
      if (!core::is_ttl_record(record_key) && !has_deleted(host, record_key, record.head.stamp))
        live.emplace(type_at(record_key), record.head.stamp);
    }
    return live;
  }

  void configure(Host& host) {
    auto& storage = host.replica().storage;
    storage.set_conflict_rules(rules_);
    auto history = storage.stability.membership_history();
    if (members_ == 2) history.forget({3}, {});
    storage.stability.set_membership_history(history);
  }

  void apply(const Step& step) {
    if (step.host >= members_) return;
    auto& host = hosts_[step.host];
    now_ = testing::after(now_, 1s);
    if (step.act < Act::hear) {
      command(step);
    } else if (step.act == Act::wait) {
      wait_alone(step.host);
    } else if (step.act == Act::restart) {
      covered_ms_[step.host].clear();
      host.restart();
      configure(host);
    } else if (step.act != Act::leave) {
      if (step.argument == step.host || step.argument >= members_) return;
      transfer(step);
    } else if (members_ == 3) {
      transfer({Act::hear, 0, 2, ~std::uint64_t{0}});
      members_ = 2;
      covered_ms_ = {};
      for (std::size_t at = 0; at < members_; ++at) configure(hosts_[at]);
    }
    pass(host, 1s);
  }

  void pass(Host& host, core::Duration time) {
    now_ = testing::after(now_, time);
    for (const auto& record : host.call([](auto&, auto&) {})) judge_withdrawal(host, record);
  }

  void wait_alone(std::size_t at) {
    for (int turn = 0; turn < 9; ++turn) pass(hosts_[at], 9s);
    const auto live = live_writes(hosts_[at]);
    for (const auto& [type, stamp] : live) {
      const auto& [winner, newest] = *live.rbegin();
      const bool is_covered =
          stamp.origin.value == at + 1 ||
          stamp.hlc.ms() + replica::limits::replacement_margin_ms < covered_ms_[at][stamp.origin];
      require(type == winner || (stamp > newest && !is_covered), "a loser waits for another host");
    }
  }

  void take(Host& host, const std::vector<ports::KeyedRecord>& records) {
    const auto live = live_writes(host);
    const auto older_entries = std::ssize(host.store.conflicts);
    require(host.take(records, true), "a record is refused");
    for (const auto& [record_key, record] : records) {
      const auto& stamp = record.head.stamp;
      const auto stored = host.store.records.find(record_key);
      if (live.empty() || !live.contains({live.rbegin()->first, stamp}) ||
          !withdrawals_.contains(record.head) || stored == host.store.records.end() ||
          stored->second.head != record.head ||
          live_writes(host).contains({type_at(record_key), stamp}))
        continue;
      require(std::ranges::any_of(host.store.conflicts | std::views::drop(older_entries),
                                  [&](const auto& one) { return one.record.head.stamp == stamp; }),
              "a visible write is withdrawn without a new journal entry");
    }
  }

  void transfer(const Step& step) {
    auto& host = hosts_[step.host];
    auto records = hosts_[step.argument].tree();
    std::size_t at = 0;
    if (step.act == Act::hear)
      std::erase_if(records, [&](const auto&) { return (step.records >> at++ % 64 & 1) == 0; });
    take(host, records);
    if (step.act == Act::hear) return;
    const core::Cut cut{static_cast<std::uint64_t>(now_.wall.ms) / 1000 - 1};
    auto& stability = host.replica().storage.stability;
    stability.on_own_cut(cut);
    stability.on_equal({step.argument + 1}, cut, {});
    covered_ms_[step.host][{step.argument + 1}] = 1000 * cut.second;
  }

  void command(const Step& step) {
    auto& host = hosts_[step.host];
    if (step.act == Act::increment && !incremented_.insert(step.host).second) return;
    const auto live = live_writes(host);
    const auto shown = live.empty() ? Type::none : live.rbegin()->first;
    std::set<core::Stamp> deleted;
    for (const auto& [stamp, write] : writes_) {
      if (has_deleted(host, write.record_key, stamp)) deleted.insert(stamp);
    }
    for (const auto& one : host.call([&](auto& key, auto&) { execute(step, shown, key); })) {
      if (!one.record.head.is_amended()) {
        if (!one.record.head.tombstone) writes_[one.record.head.stamp] = {one.key, deleted};
      } else if (!core::is_share(one.key)) {  // SET and DEL reset shares themselves.
        judge_withdrawal(host, one);
      }
    }
  }

  void execute(const Step& step, Type shown, Collection& key) const {
    auto name = std::to_string(writes_.size());
    if (step.act == Act::erase) {
      if (shown != Type::none) key.replace({{.tombstone = true}});
    } else if (step.act == Act::increment) {
      if (shown <= Type::string) key.add(crdt::Decimal::from_integer(1));
    } else if (step.act == Act::remove) {
      if (shown == Type::list) replica::List{key}.pop({});
      if (shown <= Type::string || shown >= Type::list) return;
      key.each(shown, {}, 0, [&](const auto& element) { return (name = element.name).empty(); });
      key.erase(shown, name);
    } else if (const auto type = static_cast<Type>(step.argument); type == Type::string) {
      key.replace({{}, name});
    } else if (shown == Type::none || shown == type) {
      if (type == Type::stream) replica::Stream{key}.add(std::array{name, name});
      if (type == Type::list) replica::List{key}.push({}, name);
      if (type < Type::list) key.put(type, {name});
    }
  }

  void judge_withdrawal(const Host& host, const ports::KeyedRecord& withdrawn) {
    if (core::is_ttl_record(withdrawn.key)) return;
    withdrawals_.insert(withdrawn.record.head);
    const auto& stamp = withdrawn.record.head.stamp;
    const auto is_rival = [&](const auto& other) {
      return type_at(other.second.record_key) > type_at(withdrawn.key) &&
             !writes_.at(stamp).known_deleted.contains(other.first);
    };
    require(std::ranges::any_of(writes_, is_rival), "a write is withdrawn without a conflict");
    const auto is_its_entry = [&](const auto& entry) { return entry.record.head.stamp == stamp; };
    require(std::ranges::any_of(host.store.conflicts, is_its_entry), "a loser is in no journal");
  }

  core::Now now_ = testing::after(testing::noon_now, 500ms);
  std::shared_ptr<core::ConflictRules> rules_ = std::make_shared<core::ConflictRules>();
  std::size_t members_ = 3;
  std::deque<Host> hosts_;
  std::map<core::Stamp, Write> writes_;
  std::array<std::map<core::NodeId, std::uint64_t>, 3> covered_ms_;
  std::set<std::size_t> incremented_;
  std::set<core::RecordHead> withdrawals_;
  std::string broken_;
};

Steps random_steps(std::uint64_t seed) {
  using enum Act;
  constexpr std::array acts{write, write, write, write, write, increment, remove, remove,  erase,
                            hear,  hear,  hear,  cover, cover, wait,      wait,   restart, leave};
  core::Prng prng{seed};
  const std::array used_types{1 + prng.below(2), 1 + prng.below(6), 1 + prng.below(6)};
  Steps steps(4 + prng.below(28));
  for (auto& step : steps) {
    step = {acts[prng.below(acts.size())], prng.below(3), prng.below(3), prng.below(256)};
    if (step.act == write) step.argument = used_types[step.argument];
  }
  return steps;
}

// Leaves out the steps that the failure does not need.
std::string shortest_story(bool has_rule, Steps steps) {
  constexpr std::array acts{"write", "increment", "remove",  "erase", "hear",
                            "cover", "wait",      "restart", "leave"};
  auto story = World{has_rule}.run(steps);
  for (auto at = std::ssize(steps) - 1; at >= 0; --at) {
    auto fewer = steps;
    fewer.erase(fewer.begin() + at);
    if (World{has_rule}.run(fewer) == story) steps = fewer;
  }
  for (const auto& [act, host, argument, records] : steps) {
    story += std::string{" {"} + acts[static_cast<std::size_t>(act)];
    for (const auto number : {host, argument, records}) story += ", " + std::to_string(number);
    story += "}";
  }
  return story;
}

Step writes(std::size_t host, Type type) {
  return {Act::write, host, static_cast<std::size_t>(type)};
}

}

TEST_CASE("each type is withdrawn for each higher one, also if its writer restarts or leaves") {
  using enum Act;
  for (std::size_t loser = 1; loser < 6; ++loser) {
    for (auto winner = loser + 1; winner <= 6; ++winner) {
      for (const auto fault : {restart, leave}) {
        World world{false};
        CHECK(world.run({{write, 2, loser}, {write, 0, winner}, {cover, 2, 0}, {fault, 2}}) == "");
        CHECK(world.withdrawals() > 0);
      }
    }
  }
}

TEST_CASE("a third host withdraws the loser while both writers are offline") {
  using enum Act;
  for (const auto& [first, second] :
       {std::pair{Type::hash, Type::list}, {Type::list, Type::hash}}) {
    CHECK(World{false}.run({writes(1, first),
                            writes(2, second),
                            {wait, 2},
                            {hear, 0, 1, 1},
                            {cover, 0, 2},
                            {wait, 0}}) == "");
  }
}

TEST_CASE("a value that has appeared is journaled when a host returns that has withdrawn it") {
  using enum Act;
  for (const auto& loser : {writes(0, Type::string), writes(0, Type::hash), writes(0, Type::zset),
                            Step{increment, 0}}) {
    World world{false};
    CHECK(world.run({loser,
                     writes(1, Type::list),
                     {hear, 1, 0, 1},
                     {hear, 2, 1, 0b11},
                     {remove, 1},
                     {cover, 0, 1},
                     {wait, 2}}) == "");
    CHECK(world.withdrawals() > 0);
  }
}

TEST_CASE("a sibling is withdrawn although the newest write of its key is a delete") {
  using enum Act;
  for (const auto fault : {restart, leave}) {
    CHECK(World{true}.run({writes(2, Type::string),
                           writes(0, Type::string),
                           {erase, 0},
                           writes(0, Type::list),
                           {cover, 2, 0},
                           {fault, 2}}) == "");
  }
}

TEST_CASE("a change of type is no conflict, although its writer leaves with a delete in transit") {
  using enum Act;
  World world{false};
  CHECK(world.run({writes(1, Type::set),
                   {cover, 2, 1},
                   {remove, 2},
                   writes(2, Type::hash),
                   {hear, 1, 2, 0b01},
                   {cover, 1, 0},
                   {cover, 1, 0},
                   {wait, 1},
                   {leave, 1},
                   {wait, 1}}) == "");
  CHECK(world.withdrawals() == 0);
}

TEST_CASE("random histories of one key keep the laws of two types") {
  int failures = 0;
  for (const auto seed : seeds_of_walks(1'000)) {
    const bool has_rule = seed % 2 == 0;
    if (World{has_rule}.run(random_steps(seed)).empty()) continue;
    FAIL_CHECK("seed " << seed << ": " << shortest_story(has_rule, random_steps(seed)));
    if (++failures == 5) break;
  }
}

}
