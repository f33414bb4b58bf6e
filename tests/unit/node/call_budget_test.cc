// The limits on the work and the runs of a call, and calls that run in parts.

#include <doctest/doctest.h>

#include <chrono>
#include <string>

#include "fake_host.h"

namespace starling::node::call_budget_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;

const auto k = core::encode_key("k");

// Appends a letter to `k` in each part, up to this length.
PartBody append_up_to(std::size_t length) {
  return [length](RecordAccess& records, core::BytesView progress, auto) -> CallPart {
    records.put(k, records.take_value(k) + "x", 0);
    if (progress.size() + 1 == length) return {"!"};
    return {".", core::Bytes{progress} + "+"};
  };
}

std::uint64_t begin_parts(FakeHost& host, std::size_t length) {
  host.call({k}, true, [length](RecordAccess& records) {
    records.put(k, "dropped", 0);
    records.split([&] { return SplitPlan{{k}, {k}, "plan", append_up_to(length)}; });
    return core::Bytes{};
  });
  return host.tickets;
}

core::Bytes await_answer(FakeHost& host, std::uint64_t ticket) {
  for (int turns = 0; turns < 100 && !host.reply_to(ticket); ++turns) host.pass(100ms);
  return answer(host.reply_to(ticket));
}

TEST_CASE("the bytes that a call copies or hashes count as its work") {
  auto options = FakeHost::options_of(1);
  options.call_work_max = 10'000;
  FakeHost host{options};
  host.start();
  const std::string large(64'000, 'x');
  host.call({k}, true, [&](RecordAccess& records) {
    records.collection(k).put(crdt::Type::hash, {"f", large});
    return core::Bytes{};
  });
  const auto is_refused = [&](const std::string& name, int times) {
    const auto reply = host.call({k}, false, [&](RecordAccess& records) {
      for (int i = 0; i < times; ++i) records.collection(k).find(crdt::Type::hash, name);
      return core::Bytes{};
    });
    return std::holds_alternative<Refused>(reply.value());
  };
  CHECK_FALSE(is_refused("f", 5));
  CHECK(is_refused("f", 20));
  CHECK_FALSE(is_refused("absent", 20));
  CHECK(is_refused(large, 20));
}

TEST_CASE("a jump over the changes of the same call counts them as work, and is exact") {
  auto options = FakeHost::options_of(1);
  options.call_work_max = 150'000;
  FakeHost host{options};
  host.start();
  const auto jump_after_changes = [&](int times) {
    host.call({k}, true, [times](RecordAccess& records) {
      auto& set = records.collection(k);
      for (int i = 1000; i < 2000; ++i) set.put(crdt::Type::set, {std::to_string(i)});
      set.erase(crdt::Type::set, "1000");
      core::Bytes found;
      for (int i = 0; i < times; ++i)
        set.each(crdt::Type::set, {}, 990, [&](auto& one) { return (found = one.name).empty(); });
      return found;
    });
    host.pass(1s);
    return host.reply_to(host.tickets);
  };
  CHECK(answer(jump_after_changes(1)) == "1991");
  CHECK(answer(jump_after_changes(1)) == "1991");
  CHECK(std::holds_alternative<Refused>(jump_after_changes(100).value()));
}

TEST_CASE("the new TTL of a field, which differs in each run, is not looked up on the disk") {
  FakeHost host{FakeHost::options_of(1)};
  host.start();
  host.answers_fetches = false;
  CHECK(host.call({k}, true, [&](RecordAccess& records) {
    auto& hash = records.collection(k);
    const auto end_ms = records.now_ms() + 1000;
    host.store.evicted.insert(crdt::index_key(
        crdt::begin_of_index(k, hash.entry().indexes.epoch, core::Kind::field), end_ms, "f"));
    hash.put(crdt::Type::hash, {"f", "v", 0, end_ms});
    return core::Bytes{};
  }));
}

TEST_CASE("a call that lacks another record in each run is refused in the end") {
  auto options = FakeHost::options_of(1);
  options.call_work_max = 10'000;
  FakeHost host{options};
  host.start();
  for (int i = 0; i < 200; ++i) host.store.evicted.insert(core::encode_key(std::to_string(i)));
  const auto reply = host.call({}, false, [](RecordAccess& records) {
    for (int i = 0; i < 200 && records.add_key(core::encode_key(std::to_string(i)));) ++i;
    return core::Bytes{};
  });
  CHECK(std::get<Refused>(reply.value()).why == Refusal::too_many_attempts);
}

TEST_CASE("a call that waits for the disk ends when its client has left") {
  FakeHost host{1};
  host.start();
  host.store.evicted.insert(k);
  host.answers_fetches = false;
  REQUIRE_FALSE(host.set("k", "v"));
  host.deliver(LocalCancel{{1}});
  host.fetch_now(host.unfetched.at(0));
  host.settle();
  CHECK(host.store.records.empty());
}

TEST_CASE("slow calls that have waited for one record run in separate turns") {
  FakeHost host{1};
  host.start();
  host.store.evicted.insert(k);
  host.answers_fetches = false;
  int runs = 0;
  for (int left = 3; left > 0; --left) {
    LocalCall call{{}, host.make_reply_to(++host.tickets), {k}};
    call.may_be_slow = true;
    call.body = [&runs](RecordAccess& records) {
      records.note_time(1s);
      return std::to_string(++runs);
    };
    host.deliver(std::move(call));
  }
  host.get("k");
  host.answers_fetches = true;
  host.fetch_now(host.unfetched.at(0));
  host.settle();
  CHECK(runs == 1);
  CHECK(host.reply_to(host.tickets).has_value());
  CHECK(*host.node.next_deadline() <= host.now.instant);
  host.pass(0ms);
  CHECK(runs == 2);
  host.pass(0ms);
  CHECK(answer(host.reply_to(host.tickets - 1)) == "3");
}

TEST_CASE("calls on the keys of a split call wait for its end, and others do not") {
  FakeHost host{1};
  host.start();
  const auto first = begin_parts(host, 3);
  host.pass(1ms);
  CHECK(answer(host.set("other", "v")) == "OK");
  CHECK_FALSE(host.call({}, false, [](RecordAccess& records) { return records.take_value(k); }));
  const auto read = host.tickets;
  const auto second = begin_parts(host, 2);
  CHECK(await_answer(host, first) == "..!");
  CHECK(await_answer(host, read) == "xxx");
  CHECK(await_answer(host, second) == ".!");
}

TEST_CASE("a split call outlasts its client and a full disk, of which waiting calls are told") {
  FakeHost host{1};
  host.start();
  const auto ticket = begin_parts(host, 3);
  host.deliver(LocalCancel{{1}});
  host.deliver(DiskMeasured{.free_bytes = 1, .total_bytes = 1 << 30});
  host.get("k");
  host.pass(1ms);
  CHECK(std::get<Refused>(host.reply_to(host.tickets).value()).why == Refusal::disk_full);
  host.deliver(DiskMeasured{.free_bytes = 1 << 30, .total_bytes = 1 << 30});
  CHECK(await_answer(host, ticket) == "..!");
}

TEST_CASE("the horizon waits for a call that copies in parts") {
  FakeHost host{1};
  host.start();
  host.set("other", "v");
  begin_parts(host, 200);
  host.del("other");
  for (int seconds = 0; seconds < 190; ++seconds) host.pass(1s);
  CHECK(host.store.records.size() == 2);
  for (int seconds = 0; seconds < 150; ++seconds) host.pass(1s);
  CHECK(host.store.records.size() == 1);
}

TEST_CASE("after a restart the remaining parts run first, unless the node has another id") {
  FakeHost first{1};
  first.start();
  begin_parts(first, 4);
  first.pass(1ms);
  Persisted persisted;
  static_cast<replica::Persisted&>(persisted) = first.store.tree();
  persisted.split_call = first.store.meta.at(ports::Meta::split_call);
  persisted.split_progress = first.store.meta.at(ports::Meta::split_progress);
  for (const std::uint64_t id : {1U, 2U}) {
    FakeHost second{id, {}, persisted};
    second.store = first.store;
    second.now = first.now;
    second.node.resume_split_call([](core::BytesView plan) { return append_up_to(plan.size()); });
    second.start();
    second.get("k");
    CHECK(await_answer(second, second.tickets) == (id == 1 ? "xxxx" : "x"));
  }
}

}
}
