#pragma once
// Two offices, and a satellite that reads the prefix "p:".

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/little_endian.h"
#include "fake_pair.h"
#include "support/guards.h"

namespace starling::node::with_satellite {

using namespace std::chrono_literals;
using core::Guard;
using crdt::Type;
using satellite::Access;
using satellite::LinkProblem;
using satellite::Scope;
using testing::answer;
using testing::FakeHost;
using State = satellite::MirrorStatus::State;

inline constexpr core::Space local = 1;
inline constexpr auto until_purged = 3min;

inline NodeOptions options_of_satellite() {
  auto options = FakeHost::options_of(9);
  options.is_satellite = true;
  options.window = {};  // It makes no stubs.
  options.digest_key = merkle::DigestKey{std::exchange(options.cluster_secret, "its own")}.stored();
  return options;
}

inline core::Bytes run(FakeHost& host, const core::Bytes& key, bool is_write,
                       const std::function<core::Bytes(Collection&)>& body) {
  host.call({key}, is_write, [&](RecordAccess& records) { return body(records.collection(key)); });
  for (int turn = 0; turn < 1000 && !host.reply_to(host.tickets); ++turn) host.pass(0ms);
  const auto reply = host.reply_to(host.tickets);
  host.replies.pop_back();
  return answer(reply);
}

inline void change(FakeHost& host, const std::string& name,
                   const std::function<void(Collection&)>& how, core::Space database = 0) {
  REQUIRE(run(host, core::encode_key(name, database), true, [&](Collection& key) {
            how(key);
            return "OK";
          }) == "OK");
}

inline void add(FakeHost& host, const std::string& name, const std::string& member) {
  change(host, name, [&](Collection& set) { set.put(Type::set, {.name = member}); });
}

inline std::string members_of(FakeHost& host, const std::string& name) {
  return run(host, core::encode_key(name), false, [](Collection& set) {
    std::string members;
    set.each(Type::set, {}, 0, [&](const replica::Element& one) {
      members += one.name;
      return true;
    });
    return members;
  });
}

inline void replace(FakeHost& host, const std::string& name,
                    const std::vector<std::string>& members) {
  const auto key = core::encode_key(name);
  REQUIRE(answer(host.call({key}, true, [&](RecordAccess& records) {
            records.erase(key);
            for (const auto& member : members) records.collection(key).put(Type::set, {member});
            return "OK";
          })) == "OK");
}

inline void increment(FakeHost& host, const std::string& name, std::int64_t amount) {
  change(host, name, [&](Collection& number) { number.add(crdt::Decimal::from_integer(amount)); });
}

// Runs the test twice. Returns whether the rule is in force, and so whether its promise must hold.
inline bool with_and_without(Guard rule) {
  SUBCASE("with the rule") {}
  SUBCASE("without the rule") { core::left_out = rule; }
  return core::holds(rule);
}

inline std::uint64_t in(FakeHost& host, core::Duration duration) {
  return static_cast<std::uint64_t>(host.node.time(host.now).ms + core::ms_of(duration));
}

// Kills the host, and starts it again on `store`.
inline void restart(FakeHost& host, const NodeOptions& options, testing::FakeStore store) {
  const auto timestamp = [&](ports::Meta name) {
    return core::Hlc{core::from_little_endian(store.meta[name])};
  };
  Persisted persisted;
  static_cast<replica::Persisted&>(persisted) = store.tree(timestamp(ports::Meta::horizon));
  persisted.clock_lease = timestamp(ports::Meta::clock_lease);
  persisted.horizon = timestamp(ports::Meta::horizon);
  persisted.completeness = persisted.acknowledged = timestamp(ports::Meta::completeness);
  persisted.last_placeholder_at = timestamp(ports::Meta::last_placeholder);
  persisted.roster = store.meta.at(ports::Meta::roster);
  persisted.satellite = store.meta[ports::Meta::satellite];
  persisted.uploads = store.meta[ports::Meta::uploads];
  persisted.upload_number = timestamp(ports::Meta::upload_number).value;
  const auto now = host.now;
  std::destroy_at(&host);
  std::construct_at(&host, options, persisted);
  host.store = std::move(store);
  host.now = now;
  host.start();
}

struct Fleet : testing::FakePair {
  FakeHost shop{options_of_satellite()};
  Scope scope{.name = "shops", .version = {1}, .read = {"p:"}, .local_databases = 1 << local};
  satellite::Sender sender{.name = "s17"};
  bool has_other_upstreams = false;
  FakeHost* upstream = nullptr;
  satellite::LinkId id;
  std::uint64_t restarts = 0;
  std::vector<satellite::Request> requests;
  std::size_t value_bytes_received = 0;
  // Runs before the upstream gets a request, and after the satellite has got its reply.
  std::function<void(const satellite::Request&)> before_request = [](const auto&) {};
  std::function<void()> after_reply = [] {};
  std::function<bool(const satellite::Request&)> is_lost = [](const auto&) { return false; };
  std::function<void(satellite::Reply&)> change_reply = [](auto&) {};

  Fleet() {
    start();
    shop.start();
    wait(10s);
  }
  ~Fleet() { core::left_out = Guard::none; }

  void connect(FakeHost& office) {
    disconnect();
    upstream = &office;
    ++id.value;
    const auto shared = std::make_shared<const Scope>(scope);
    office.deliver(SatelliteLinkUp{id, shared, 0, sender});
    shop.deliver(SatelliteLinkUp{id, shared, 2 * restarts + (&office == &a ? 1 : 2), sender,
                                 has_other_upstreams});
  }
  void disconnect() {
    if (auto* const office = std::exchange(upstream, nullptr)) {
      office->deliver(SatelliteLinkDown{id});
      office->satellite_messages.clear();
    }
    shop.deliver(SatelliteLinkDown{id});
    shop.satellite_messages.clear();
  }
  // The upstream's next process has an empty change log.
  void lose_log() {
    disconnect();
    ++restarts;
  }

  // With it go the writes that only it has.
  void lose_a() { b.deliver(LocalForget{b.make_reply_to(900), "n1", true}); }
  // Runs once, when a comparison is past the base records.
  void before_elements(std::function<void()> act) {
    before_request = [act](const satellite::Request& request) mutable {
      const auto* const match = std::get_if<satellite::Match>(&request);
      const bool is_due = match != nullptr && core::is_element(match->ranges.front().begin);
      if (is_due && act) std::exchange(act, nullptr)();
    };
  }

  void exchange() {
    while (upstream != nullptr) {
      if (!shop.satellite_messages.empty()) {
        auto message = std::move(shop.satellite_messages.front().message);
        shop.satellite_messages.pop_front();
        requests.push_back(std::get<satellite::Request>(message));
        if (is_lost(requests.back())) continue;
        before_request(satellite::Request{requests.back()});
        if (upstream != nullptr)
          upstream->deliver(SatelliteMessageReceived{id, std::move(message)});
      } else if (!upstream->satellite_messages.empty()) {
        auto message = std::move(upstream->satellite_messages.front().message);
        upstream->satellite_messages.pop_front();
        change_reply(std::get<satellite::Reply>(message));
        count(std::get<satellite::Reply>(message));
        shop.deliver(SatelliteMessageReceived{id, std::move(message)});
        after_reply();
      } else {
        return;
      }
    }
  }
  void count(const satellite::Reply& reply) {
    std::visit(
        [this](const auto& body) {
          if constexpr (requires { body.records; }) {
            for (const auto& one : body.records) value_bytes_received += one.record.value.size();
          }
        },
        reply.body);
  }
  void wait(core::Duration duration, core::Duration step = 250ms) {
    for (core::Duration gone{}; gone < duration; gone += step) {
      pass(step, step);
      shop.pass(step);
      exchange();
    }
  }

  satellite::MirrorStatus status() const { return shop.node.mirror()->status(); }
  void catch_up_with(FakeHost& office) {
    connect(office);
    for (int step = 0; step < 2000 && status().state != State::in_sync; ++step) wait(10ms, 10ms);
    REQUIRE(status().state == State::in_sync);
  }
  bool holds_the_same_records() const {
    auto theirs = upstream->store.records;
    auto ours = shop.store.records;
    std::erase_if(theirs, [this](const auto& one) {
      return core::is_derived(one.first) || !scope.reads(one.first);
    });
    std::erase_if(ours, [](const auto& one) { return core::is_derived(one.first); });
    return ours == theirs;
  }
  template <typename Kind>
  std::ptrdiff_t sent() const {
    return std::ranges::count_if(requests,
                                 [](const auto& one) { return std::holds_alternative<Kind>(one); });
  }
};

}
