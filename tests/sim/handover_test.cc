// Hosts leave and shut down at the same time, among crashes and partitions. The disk of a host is
// destroyed as soon as its node says that another member has its data.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <format>
#include <set>
#include <variant>

#include "core/key.h"
#include "sim/fleet.h"

namespace starling::sim::handover_test {
namespace {

using namespace std::chrono_literals;
using node::LeaveState;

class Departures {
 public:
  explicit Departures(const FleetOptions& options)
      : fleet{options},
        prng_{core::Prng{options.seed}.fork("departures")},
        first_to_go_{options.offices > 0 ? 1U : 0U},  // Shops need one office.
        fates_(options.hosts) {
    fleet.found(options.hosts);
    fleet.run_for(options.offices > 0 ? 60s : 10s);
  }

  void leave(std::size_t host, core::Duration timeout = 60s) {
    fleet.deliver(host, node::LocalLeave{fleet.reply_to(host), timeout});
  }

  void shut_down(std::size_t host) {
    fates_[host] = Fate::stopping;
    const auto marked = fleet.host(host).node().handed_over_to();
    const auto on_done = [=, this](const node::LocalReply&) {
      const auto& node = fleet.host(host).node();
      const bool is_confirmed = !marked && node.handed_over_to() && !node.has_left();
      fates_[host] = is_confirmed && host >= first_to_go_ ? Fate::destroyed : Fate::stopped;
    };
    fleet.deliver(host, node::LocalAdmin{{{}, on_done}, node::LocalAdmin::Act::hand_over});
  }

  // Each host writes about five times a second, until `is_over`. Returns how long that took.
  core::Duration work(core::Duration timeout, const std::function<bool()>& is_over) {
    const auto began = fleet.now();
    while (fleet.now() < began + timeout && !is_over()) {
      for (std::size_t host = 0; host < fleet.size(); ++host) {
        if (prng_.chance(1, 10)) write(host);
      }
      fleet.run_for(20ms);
      for (std::size_t host = 0; host < fleet.size(); ++host) switch_off_if_done(host);
    }
    return fleet.now() - began;
  }
  void work(core::Duration time) {
    work(time, [] { return false; });
  }

  void act_at_random() {
    const auto host = prng_.below(fleet.size());
    const auto act = prng_.below(10);
    if (act < 2) return fleet.split(prng_.chance(1, 3) ? 0 : host);
    if (!fleet.host(host).is_up()) return restart(host);
    if (act < 4) return fleet.lose_power(host, prng_.chance(1, 2));
    if (act < 6 && fates_[host] == Fate::running) return shut_down(host);
    for (auto one = first_to_go_; one < fleet.size(); ++one) {
      if (one == host || (act == 9 && prng_.chance(1, 2))) leave(one, 1s * (1 + prng_.below(8)));
    }
  }
  void pause_at_random() { work(20ms * prng_.below(prng_.chance(1, 2) ? 8 : 80)); }

  // Ends all faults. The remaining members must get every acknowledged write, and the right roster.
  void check() {
    fleet.split(0);
    work(9s);
    for (std::size_t host = 0; host < fleet.size(); ++host) restart(host);
    for (int second = 0; second < 900 && !problem().empty(); second += 2) fleet.run_for(2s);
    CHECK(problem() == "");
  }

  std::size_t running() {
    return fleet.count([](Host&) { return true; });
  }

  Fleet fleet;

 private:
  enum class Fate { running, stopping, stopped, destroyed, left };

  // Each key is written once, and perhaps deleted on some host.
  void write(std::size_t host) {
    const bool deletes = keys_ > 0 && prng_.chance(1, 5);
    const auto key = core::encode_key(std::to_string(deletes ? prng_.below(keys_) : keys_++));
    node::LocalCall call;
    call.is_write = call.may_run_again = true;
    call.ack = node::Ack::durable;
    call.keys = {key};
    call.body = [=, this](node::RecordAccess& records) -> core::Bytes {
      if (!deletes) records.put(key, "v", 0);
      if (!deletes || !records.erase(key)) return {};
      maybe_deleted_.insert(key);
      return "deleted";
    };
    call.reply_to.answer = [=, this](const node::LocalReply& reply) {
      const auto* const answer = std::get_if<node::Answer>(&reply);
      if (answer == nullptr) return;
      if (!deletes) written_.insert(key);
      if (answer->bytes == "deleted") deleted_.insert(key);
    };
    fleet.deliver(host, std::move(call));
  }

  void switch_off_if_done(std::size_t host) {
    if (!fleet.host(host).is_up()) return;
    if (fleet.host(host).node().leave_state() == LeaveState::removed) fates_[host] = Fate::left;
    if (fates_[host] >= Fate::stopped) fleet.kill(host);
  }

  void restart(std::size_t host) {
    if (fleet.host(host).is_up() || fates_[host] >= Fate::destroyed) return;
    fates_[host] = Fate::running;
    fleet.start(host);
  }

  bool has_left(std::size_t host) {
    return fleet.host(host).is_up() ? fleet.host(host).node().has_left()
                                    : fates_[host] == Fate::left;
  }

  std::string problem_of(Host& member) {
    std::set<core::Bytes> live;
    for (const auto& one : member.everything().records) {
      if (!one.record.head.tombstone) live.insert(one.key);
    }
    const auto is_lost = [&](auto& key) {
      return !live.contains(key) && !maybe_deleted_.contains(key);
    };
    if (std::ranges::any_of(written_, is_lost)) return "lacks a write";
    if (std::ranges::any_of(deleted_, [&](auto& key) { return live.contains(key); }))
      return "lacks a delete";
    for (std::size_t other = 0; other < fleet.size(); ++other) {
      if (member.node().roster().contains(fleet.host(other).id()) == has_left(other))
        return std::format("is wrong about the membership of host {}", other);
    }
    return member.status()->refuses_writes;
  }

  std::string problem() {
    if (written_.empty() || deleted_.empty()) return "nothing was acknowledged";
    bool has_member = false;
    for (std::size_t host = 0; host < fleet.size(); ++host) {
      if (!fleet.host(host).is_up() || has_left(host)) continue;
      has_member = true;
      if (const auto text = problem_of(fleet.host(host)); !text.empty())
        return std::format("host {}: {}", host, text);
    }
    return has_member ? "" : "no member remains";
  }

  core::Prng prng_;
  std::size_t first_to_go_;
  std::vector<Fate> fates_;
  std::uint64_t keys_ = 0;
  std::set<core::Bytes> written_, deleted_, maybe_deleted_;
};

constexpr FleetOptions shapes[] = {{.hosts = 4},
                                   {.hosts = 8},
                                   {.hosts = 6, .offices = 2, .is_metered = true},
                                   {.hosts = 14},
                                   {.hosts = 14, .offices = 1, .is_metered = true}};

void run_seeds(std::uint64_t from, std::uint64_t to) {
  std::size_t gone = 0;
  for (auto seed = from; seed < to; ++seed) {
    CAPTURE(seed);
    auto options = shapes[seed % std::size(shapes)];
    options.seed = seed;
    Departures departures{options};
    departures.work(3s);
    for (int act = 0; act < 25; ++act) {
      departures.act_at_random();
      departures.pause_at_random();
    }
    departures.check();
    gone += options.hosts - departures.running();
  }
  CHECK(gone > to - from);
}

TEST_CASE("handover: under writes, one host shuts down, and then all but two leave at once") {
  for (const auto& shape : shapes) {
    CAPTURE(shape.hosts);
    CAPTURE(shape.offices);
    Departures departures{shape};
    departures.work(3s);
    const auto last = shape.hosts - 1;
    departures.shut_down(last);
    CHECK(departures.work(6s, [&] { return departures.running() == last; }) < 700ms);
    for (std::size_t host = 2; host < last; ++host) departures.leave(host);
    CHECK(departures.work(60s, [&] { return departures.running() == 2; }) < 20s);
    departures.check();
  }
}

TEST_CASE("handover: a busy cluster that shuts down at once waits for nothing") {
  for (const auto& shape : shapes) {
    CAPTURE(shape.hosts);
    CAPTURE(shape.offices);
    Departures departures{shape};
    departures.work(3s);
    for (std::size_t host = 0; host < shape.hosts; ++host) departures.shut_down(host);
    CHECK(departures.work(6s, [&] { return departures.running() == 0; }) < 700ms);
  }
}

TEST_CASE("handover: a shop leaves while most shops are off") {
  Departures departures{{.hosts = 5, .offices = 1}};
  for (const std::size_t host : {2U, 3U, 4U}) departures.fleet.lose_power(host);
  departures.work(90s);
  departures.leave(1);
  CHECK(departures.work(20s, [&] { return departures.running() == 1; }) < 20s);
}

TEST_CASE("handover: a store is no longer handed over when it has taken the writes of a peer") {
  Fleet fleet{{.hosts = 2}};
  fleet.found(2);
  fleet.run_for(10s);
  fleet.deliver(1, node::LocalAdmin{fleet.reply_to(1), node::LocalAdmin::Act::hand_over});
  fleet.run_for(2s);
  fleet.kill(1);
  fleet.start(1);
  fleet.run_for(10s);
  CHECK(fleet.host(1).node().handed_over_to() == fleet.host(0).id());
  fleet.write(0, 0);
  fleet.run_for(2s);
  CHECK_FALSE(fleet.host(1).node().handed_over_to());
}

TEST_CASE("handover: leaves and shutdowns among faults lose nothing") { run_seeds(0, 10); }

TEST_CASE("handover: 300 further seeds" * doctest::test_suite("long")) { run_seeds(10, 310); }

}
}
