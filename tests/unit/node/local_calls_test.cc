#include "node/calls/local_calls.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <set>
#include <string>

#include "core/limits.h"
#include "fake_host.h"
#include "node/limits.h"
#include "replica/limits.h"
#include "support/records.h"
#include "support/run_immediately.h"
#include "support/writes.h"

namespace starling::node::local_calls_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;

core::Bytes refused(Refusal why) { return "refused " + std::to_string(static_cast<int>(why)); }

TEST_CASE("the next call sees the writes of a body, and a tombstone reads as absent") {
  FakeHost host{1};
  host.start();
  CHECK(answer(host.set("k", "v")) == "OK");
  CHECK(answer(host.get("k")) == "v");
  CHECK(answer(host.del("k")) == "1");
  CHECK(answer(host.get("k")) == "(none)");
  CHECK(host.store.records.at(core::encode_key("k")).head.tombstone);
}

TEST_CASE("deleting an absent or expired record writes nothing and answers false") {
  FakeHost host{1};
  host.start();
  CHECK(answer(host.del("k")) == "0");
  CHECK(host.store.records.empty());

  const auto key = core::encode_key("k");
  const auto expiry = static_cast<std::uint64_t>(host.now.wall.ms) + 1000;
  host.call({key}, true, [&](RecordAccess& transaction) {
    transaction.put(key, "v", expiry);
    return core::Bytes{};
  });
  CHECK(answer(host.get("k")) == "v");
  host.pass(1s);
  CHECK(answer(host.get("k")) == "(none)");
  CHECK(answer(host.del("k")) == "0");
  CHECK_FALSE(host.store.records.at(key).head.tombstone);
}

TEST_CASE("a body sees its own changes, and each key is written once, with the last one") {
  FakeHost host{1};
  host.start();
  host.set("a", "x");
  host.set("b", "x");
  host.accepts_batches = false;
  const auto a = core::encode_key("a");
  const auto b = core::encode_key("b");
  const auto c = core::encode_key("c");
  const auto later = static_cast<std::uint64_t>(host.now.wall.ms) + 1000;
  host.call({a, b, c}, true, [&](RecordAccess& records) {
    for (std::uint64_t i = 0; i < 100; ++i) CHECK(records.amend(a, later + i));
    CHECK(records.get(a)->value == "x");
    CHECK(records.get(a)->head.expiry_ms == later + 99);
    CHECK(records.erase(b));
    CHECK_FALSE(records.erase(b));
    CHECK_FALSE(records.amend(b, later));
    CHECK(records.get(b) == nullptr);
    CHECK(records.live_records(0) == 1);
    records.put(b, "2", 0);
    records.put(c, "3", 0);
    CHECK(records.amend(c, later));
    CHECK(records.get(b)->value == "2");
    CHECK(records.take_value(a) == "x");
    CHECK(records.take_value(b) == "2");
    CHECK(records.get(b)->value == "");
    records.put(b, "2", 0);
    CHECK(records.live_records(0) == 3);
    CHECK(records.bytes_to_write() == a.size() + b.size() + c.size() + 3);
    return core::Bytes{};
  });
  REQUIRE(host.stalled.size() == 1);
  const auto written = starling::testing::writes_of(host.stalled[0].changes);
  REQUIRE(written.size() == 3);
  CHECK(written[0].after.head.expiry_ms == later + 99);
  CHECK(written[0].after.head.is_amended());
  CHECK(written[1].after.head.expiry_ms == later);
  CHECK_FALSE(written[1].after.head.is_amended());
  CHECK(written[2].after.value == "2");
}

TEST_CASE("a body that drops its changes writes nothing") {
  FakeHost host{1};
  host.start();
  host.set("a", "1");
  const auto a = core::encode_key("a");
  const auto b = core::encode_key("b");
  const auto reply = host.call({a, b}, true, [&](RecordAccess& records) {
    CHECK(records.erase(a));
    records.drop();
    records.put(b, "2", 0);
    return core::Bytes{"refused"};
  });
  CHECK(answer(reply) == "refused");
  CHECK(std::get<Answer>(*reply).written == core::Hlc{});
  CHECK(answer(host.get("a")) == "1");
  CHECK(answer(host.get("b")) == "(none)");
}

TEST_CASE("large values are read when the caller has memory for the answer") {
  FakeHost host{1};
  host.start();
  host.set("k", std::string(1'000'000, 'x'));
  const auto key = core::encode_key("k");
  bool has_memory = false;
  std::size_t asked = 0;
  LocalCall call;
  call.reply_to = host.make_reply_to(++host.tickets);
  call.keys = {key};
  call.may_hold = [&](std::size_t bytes) {
    asked = bytes;
    return has_memory;
  };
  call.body = [&](RecordAccess& records) { return records.get(key)->value.substr(0, 1); };
  host.deliver(std::move(call));
  CHECK(asked == 1'000'000);
  CHECK_FALSE(host.reply_to(host.tickets));
  has_memory = true;
  host.pass(1ms);
  CHECK(answer(host.reply_to(host.tickets)) == "x");
}

TEST_CASE(
    "a large answer of a script gets memory when its size is known, or the script runs again") {
  FakeHost host{1};
  host.start();
  bool has_memory = false;
  int runs = 0;
  LocalCall call;
  call.reply_to = host.make_reply_to(++host.tickets);
  call.is_write = true;
  call.asks_first = true;
  call.may_hold = [&](std::size_t) { return has_memory; };
  call.body = [&](RecordAccess& records) {
    ++runs;
    const auto key = core::encode_key("runs");
    if (records.add_key(key)) records.put(key, std::to_string(runs), 0);
    return core::Bytes(1'000'000, 'x');
  };
  host.deliver(std::move(call));
  CHECK_FALSE(host.reply_to(host.tickets));
  CHECK(answer(host.get("runs")) == "(none)");
  has_memory = true;
  host.pass(1ms);
  CHECK(answer(host.reply_to(host.tickets - 1)).size() == 1'000'000);
  CHECK(answer(host.get("runs")) == std::to_string(runs));
}

TEST_CASE("large values that a script asks for wait for their turn, even if they are in memory") {
  FakeHost host{1};
  host.start();
  std::vector<core::Bytes> keys;
  for (int i = 0; i < 20; ++i) {
    host.set("k" + std::to_string(i), std::string(50'000, 'x'));
    keys.push_back(core::encode_key("k" + std::to_string(i)));
  }
  std::size_t asked = 0;
  int runs = 0;
  LocalCall call;
  call.reply_to = host.make_reply_to(++host.tickets);
  call.asks_first = true;
  call.may_hold = [&](std::size_t bytes) {
    asked = bytes;
    return true;
  };
  call.body = [&](RecordAccess& records) {
    ++runs;
    std::size_t found = 0;
    for (const auto& key : keys) {  // One after the other, as a script does.
      if (!records.add_key(key)) return core::Bytes{};
      found += records.get(key)->value.size();
    }
    return std::to_string(found);
  };
  host.deliver(std::move(call));
  for (int i = 0; i < 20 && !host.reply_to(host.tickets); ++i) host.pass(1ms);
  CHECK(answer(host.reply_to(host.tickets)) == "1000000");
  CHECK(asked >= 500'000);
  CHECK(runs < 10);
}

TEST_CASE("few scans run at a time, the others follow in order") {
  FakeHost host{1};
  host.start();
  host.answers_listings = false;
  constexpr auto scans_max = core::limits::concurrent_scans_max;
  for (std::size_t i = 0; i < scans_max + 2; ++i) {
    host.deliver(LocalScan{host.make_reply_to(++host.tickets, 1 + i), core::all_keys(), 10});
  }
  CHECK(host.unlisted_ranges.size() == scans_max);
  host.deliver(LocalCancel{{1 + scans_max}});
  host.answer(host.unlisted_ranges.front(), ports::Listing{});
  host.settle();
  CHECK(host.unlisted_ranges.size() == scans_max + 1);
  host.answer(host.unlisted_ranges.back(), ports::Listing{});
  host.settle();
  CHECK(host.reply_to(host.tickets));
}

TEST_CASE("more scans than the store may have waiting are refused, until others have ended") {
  FakeHost host{1};
  host.start();
  host.answers_listings = false;
  const auto scan = [&] {
    host.deliver(LocalScan{host.make_reply_to(++host.tickets), core::all_keys(), 10});
    return host.reply_to(host.tickets);
  };
  for (std::size_t i = 0; i < node::limits::pending_scans_max; ++i) REQUIRE_FALSE(scan());
  CHECK(answer(scan()) == refused(Refusal::overloaded));
  host.answer(host.unlisted_ranges.front(), ports::Listing{});
  host.settle();
  CHECK_FALSE(scan());
}
TEST_CASE("a durable write is answered after its sync, a fast write before") {
  FakeHost host{1};
  host.start();
  host.set("warm", "up");  // Persists the clock lease, so that nothing else waits for the disk.
  host.answers_syncs = false;
  CHECK(answer(host.set("k", "v", Ack::fast)) == "OK");
  CHECK(answer(host.set("k", "v", Ack::durable)) == "(no reply)");
  REQUIRE(host.unsynced.size() == 1);
  host.deliver(Synced{host.unsynced[0].sync});
  CHECK(answer(host.reply_to(host.tickets)) == "OK");
}

TEST_CASE("a read of a changed record waits until the change is in the store") {
  FakeHost host{1};
  host.start();
  host.accepts_batches = false;
  CHECK(answer(host.set("k", "v")) == "(no reply)");
  CHECK(answer(host.get("k")) == "(no reply)");
  host.write_now(host.stalled.at(0));
  host.settle();
  CHECK(answer(host.reply_to(host.tickets)) == "v");
}

TEST_CASE("a read that names no keys runs now if its records are in memory") {
  FakeHost host{1};
  host.start();
  host.set("k", "v");
  std::string seen;
  const auto read = [&](const std::vector<std::string>& names) {
    std::vector<core::Bytes> keys;
    for (const auto& name : names) keys.push_back(core::encode_key(name));
    const auto body = [&](RecordAccess& records) {
      for (const auto& key : keys) {
        const auto* const record = records.get(key);
        seen += (record == nullptr ? "(none)" : record->value) + " ";
      }
    };
    const auto before = seen;
    if (starling::testing::run_immediately(host.node, {}, {}, body, host.now)) return true;
    seen = before;  // What a read in vain has seen is to be dropped.
    return false;
  };
  CHECK(read({"k", "absent", "k"}));
  CHECK(seen == "v (none) v ");
  host.store.evicted.insert(core::encode_key("k"));
  CHECK_FALSE(read({"absent", "k"}));
  host.store.evicted.clear();
  host.store.corrupt.insert(core::encode_key("k"));
  CHECK_FALSE(read({"k"}));
  host.store.corrupt.clear();
  CHECK(seen == "v (none) v ");
  host.accepts_batches = false;
  host.set("k", "newer");
  CHECK(read({"k"}));
  CHECK(seen == "v (none) v newer ");
}

TEST_CASE("a read without a call does not overtake a write that waits for its records") {
  FakeHost host{1};
  host.start();
  const std::vector keys{core::encode_key("a"), core::encode_key("b")};
  host.store.evicted.insert(keys[1]);
  host.answers_fetches = false;
  CHECK_FALSE(host.call(keys, true, [](RecordAccess&) { return core::Bytes{}; }));
  const auto read_first = [&](RecordAccess& records) { records.get(keys[0]); };
  CHECK_FALSE(starling::testing::run_immediately(host.node, {}, {}, read_first, host.now));
}

TEST_CASE("while the store takes a batch, further writes share the next one, up to its limit") {
  FakeHost host{1};
  host.start();
  host.accepts_batches = false;
  host.set("k", "1");
  host.set("k", "2");
  const auto key = core::encode_key("k");
  const auto write = [&] {
    const auto body = [&](RecordAccess& records) {
      records.put(key, std::string(replica::limits::next_batch_bytes_max, '3'), 0);
    };
    return starling::testing::run_immediately(host.node, {&key, 1}, {.is_write = true}, body,
                                              host.now)
        .has_value();
  };
  CHECK(write());
  CHECK_FALSE(write());
  REQUIRE(host.stalled.size() == 1);
  host.write_now(host.stalled[0]);
  host.settle();
  REQUIRE(host.stalled.size() == 2);
  CHECK(host.stalled[1].changes.records.write_count() == 2);
}

TEST_CASE("writes pause while the store takes much longer than usual, and continue in order") {
  FakeHost host{1};
  host.start();
  host.accepts_batches = false;
  host.set("k", "1");
  host.pass(2 * replica::limits::write_timeout);
  host.set("k", "2");
  host.set("k", "3");
  host.accepts_batches = true;
  host.write_now(host.stalled.at(0));
  host.settle();
  CHECK(host.replies.size() == 3);
  CHECK(answer(host.get("k")) == "3");
}

TEST_CASE("a call whose record is on disk runs when the record has been fetched") {
  FakeHost host{1};
  host.start();
  host.set("k", "v");
  host.store.evicted.insert(core::encode_key("k"));
  host.answers_fetches = false;
  CHECK(answer(host.get("k")) == "(no reply)");
  REQUIRE(host.unfetched.size() == 1);
  host.fetch_now(host.unfetched[0]);
  host.settle();
  CHECK(answer(host.reply_to(host.tickets)) == "v");
}

TEST_CASE("answers with large values take turns, also if the values are in memory already") {
  FakeHost host{1};
  host.start();
  const std::string large(node::limits::values_read_max / 2 + 1, 'x');
  host.set("a", large);
  host.set("b", large);
  CHECK(answer(host.get("a")) == large);
  CHECK(answer(host.get("b")) == "(no reply)");
  host.pass(10ms);
  CHECK(answer(host.reply_to(host.tickets)) == large);
}

TEST_CASE("a call brings the records of the next calls into memory") {
  auto options = FakeHost::options_of(1);
  options.recent_records_bytes = 1024 * 1024;
  FakeHost host{options};
  for (const auto* name : {"a", "b"}) {
    host.store.records.emplace(core::encode_key(name), starling::testing::make_value(1, "v"));
    host.store.evicted.insert(core::encode_key(name));
  }
  host.start();
  host.answers_fetches = false;
  LocalCall call;
  call.reply_to = host.make_reply_to(++host.tickets);
  call.keys = {core::encode_key("a")};
  call.keys_ahead = {core::encode_key("b")};
  call.body = [](RecordAccess&) { return core::Bytes{}; };
  host.deliver(std::move(call));
  REQUIRE(host.unfetched.size() == 2);
  for (auto& fetch : std::exchange(host.unfetched, {})) host.fetch_now(fetch);
  host.settle();
  CHECK(answer(host.get("b")) == "v");
}

// A satellite's download reads a hash with a name index in this way.
TEST_CASE("fields that the node's own read has only asked for in advance do not refuse it") {
  constexpr auto fields = 2 * core::limits::few_keys;
  const auto key = core::encode_key("h");
  const std::string value(starling::testing::large_value_bytes, 'v');
  FakeHost host{1};
  host.start();
  REQUIRE(answer(host.call({key}, true, [&](RecordAccess& records) {
            for (std::size_t at = 0; at < fields; ++at)
              records.collection(key).put(crdt::Type::hash, {std::to_string(at), value});
            return "OK";
          })) == "OK");
  for (const auto& [stored, record] : host.store.records) {
    if (core::is_element(stored)) host.store.evicted.insert(stored);
  }

  host.answers_fetches = false;
  LocalCall call;
  call.reply_to = host.make_reply_to(++host.tickets);
  call.reply_to.is_of_node = true;
  call.keys = {key};
  call.body = [&](RecordAccess& records) {
    for (std::size_t at = 0; at < fields; ++at) {
      if (const auto found = records.collection(key).find(crdt::Type::hash, std::to_string(at)))
        return core::Bytes{found->value};
    }
    return core::Bytes{};
  };
  host.deliver(std::move(call));
  REQUIRE_FALSE(host.reply_to(host.tickets));
  for (int turn = 0; turn < 100 && !host.reply_to(host.tickets); ++turn) {
    for (auto& fetch : std::exchange(host.unfetched, {})) {
      // As if their values were too large for one fetch.
      if (fetch.keys.size() > core::limits::few_keys) fetch.want = ports::Want::heads;
      host.fetch_now(fetch);
    }
    host.pass(1ms);
  }
  CHECK(answer(host.reply_to(host.tickets)) == value);
}

TEST_CASE("a corrupt record is never returned, but can be overwritten") {
  FakeHost host{1};
  host.start();
  host.set("k", "v");
  host.store.corrupt.insert(core::encode_key("k"));
  CHECK(answer(host.get("k")) == refused(Refusal::corrupt));
  CHECK(host.node.status(host.now).counters.corrupt_records == 1);
  CHECK(answer(host.set("k", "new")) == "OK");
  CHECK(answer(host.get("k")) == "new");
}

TEST_CASE("overwriting a record from the far future is refused with its own reason") {
  FakeHost host{1};
  const auto key = core::encode_key("k");
  core::Record ahead{{}, "v"};
  ahead.head.stamp = {core::Hlc::from_ms(static_cast<std::uint64_t>(host.now.wall.ms) + 3'600'000),
                      {2}};
  ahead.head.value_hash = merkle::value_hash("v");
  host.store.records.emplace(key, ahead);
  host.start();
  CHECK(answer(host.set("k", "mine")) == refused(Refusal::record_ahead));
  CHECK(answer(host.get("k")) == "v");
}

TEST_CASE("until the first roster is durable, writes are refused and reads are answered") {
  FakeHost host{1};
  host.answers_syncs = false;
  host.start();
  CHECK(answer(host.set("k", "v")) == refused(Refusal::no_roster));
  CHECK(answer(host.get("k")) == "(none)");
  host.answers_syncs = true;
  host.deliver(Synced{host.unsynced.front().sync});
  CHECK(answer(host.set("k", "v")) == "OK");
}

constexpr std::uint64_t disk_bytes = 100'000'000;

TEST_CASE("a full disk refuses calls that need space, and accepts reads and deletes") {
  FakeHost host{1};
  host.start();
  host.set("k", "v");
  host.deliver(DiskMeasured{disk_bytes / 20, disk_bytes, false});
  CHECK(answer(host.set("k", "new")) == refused(Refusal::disk_full));
  CHECK(answer(host.get("k")) == "v");
  CHECK(answer(host.del("k")) == "1");
  CHECK(host.node.status(host.now).refuses_writes == "its disk is full");
  CHECK(host.notices.back().severity == core::Severity::alarm);

  host.deliver(DiskMeasured{disk_bytes / 2, disk_bytes, false});
  CHECK(answer(host.set("k", "new")) == "OK");
  CHECK(host.node.status(host.now).refuses_writes.empty());
}

TEST_CASE("after a pop, each client may write a little to a disk that has just become full") {
  FakeHost host{1};
  host.start();
  host.deliver(DiskMeasured{disk_bytes / 2, disk_bytes, false});
  const auto pop = [&] {
    return answer(host.call({}, false, [](RecordAccess& records) {
      return core::Bytes{records.reserve_space_for_job() ? "job" : "none"};
    }));
  };
  std::uint64_t ticket = 900;
  const auto write = [&](std::uint64_t client, std::size_t bytes) {
    LocalCall call{{.is_write = true}, host.make_reply_to(++ticket, client)};
    call.keys = {core::encode_key("k")};
    call.body = [bytes](RecordAccess& records) {
      records.put(core::encode_key("k"), core::Bytes(bytes, 'v'), 0);
      return core::Bytes{"OK"};
    };
    host.deliver(std::move(call));
    return answer(host.reply_to(ticket));
  };
  CHECK(pop() == "job");
  host.deliver(DiskMeasured{0, disk_bytes, false});
  CHECK(pop() == "none");
  CHECK(write(1, 20'000) == "OK");
  CHECK(write(1, 1) == refused(Refusal::disk_full));
  CHECK(write(2, disk_bytes / 60) == refused(Refusal::disk_full));
  CHECK(write(3, 1'000) == "OK");
  CHECK(write(3, 1'000) == "OK");
  host.pass(limits::pop_grace);
  CHECK(write(3, 1) == refused(Refusal::disk_full));
}

TEST_CASE("rules that refuse writes can still be replaced") {
  FakeHost host{1};
  host.start();
  host.deliver(Restrict{.refuses_writes = true});
  CHECK(answer(host.set("k", "v")) == refused(Refusal::rules));
  const auto document = core::encode_key("spec", core::documents);
  host.call({document}, true, [&](RecordAccess& records) {
    records.put(document, "v", 0);
    return core::Bytes{};
  });
  CHECK(host.store.records.contains(document));
  host.deliver(Restrict{});
  CHECK(answer(host.set("k", "v")) == "OK");
}

TEST_CASE("while the store takes no batch, reads are answered and pending writes are refused") {
  FakeHost host{1};
  host.start();
  host.set("k", "v");
  host.accepts_batches = false;
  CHECK(answer(host.set("in vain", "v")) == "(no reply)");
  host.pass(2 * replica::limits::write_timeout);
  CHECK(answer(host.set("paused", "v")) == "(no reply)");
  CHECK(answer(host.get("k")) == "v");
  CHECK(answer(host.get("in vain")) == "(no reply)");
  host.deliver(DiskMeasured{0, disk_bytes, true});
  CHECK(answer(host.reply_to(3)) == refused(Refusal::disk_full));
  CHECK(answer(host.del("k")) == refused(Refusal::disk_full));
  CHECK(answer(host.get("k")) == "v");

  host.accepts_batches = true;
  while (!host.stalled.empty()) {
    host.write_now(host.stalled.front());
    host.stalled.pop_front();
    host.settle();
  }
  host.deliver(DiskMeasured{disk_bytes, disk_bytes, false});
  CHECK(answer(host.reply_to(2)) == "OK");
  CHECK(answer(host.get("in vain")) == "v");
}

TEST_CASE("a scan returns whole leaves, and any node with this data can go on at its cursor") {
  FakeHost host{1};
  host.start();
  constexpr std::size_t keys = 2000;
  for (std::size_t i = 0; i < keys; ++i) host.set("k" + std::to_string(i), "v");
  host.del("k7");
  std::set<core::Bytes> found;
  std::uint64_t cursor = 0;
  std::size_t steps = 0;
  do {
    host.deliver(LocalScan{host.make_reply_to(9000 + steps), core::all_keys(), 10, cursor});
    const auto reply = host.reply_to(9000 + steps++);
    REQUIRE(reply);
    const auto& scanned = std::get<Scanned>(*reply);
    CHECK(scanned.looked_at >= std::min<std::size_t>(10, scanned.live.size()));
    CHECK(scanned.rest.is_empty() == (scanned.cursor == 0));
    for (const auto& [key, type] : scanned.live) CHECK(found.insert(key).second);
    cursor = scanned.cursor;
  } while (cursor != 0 && steps < keys);
  CHECK(found.size() == keys - 1);
  CHECK(steps > 10);
  host.deliver(LocalScan{host.make_reply_to(8999), core::all_keys(), 10,
                         12345});  // No boundary has this hash.
  const auto reply = host.reply_to(8999);
  REQUIRE(reply);
  CHECK(std::get<Scanned>(*reply).live.front().key == *found.begin());
}

TEST_CASE("a stopping node refuses writes") {
  FakeHost host{1};
  host.start();
  host.deliver(LocalAdmin{host.make_reply_to(98), LocalAdmin::Act::stop});
  CHECK(host.reply_to(98).has_value());
  CHECK(answer(host.set("k", "v")) == refused(Refusal::not_running));
}

// Sets a key without a call that waits.
auto set_now(FakeHost& host, const std::string& name, const std::string& value,
             Ack ack = Ack::fast) {
  const auto key = core::encode_key(name);
  return starling::testing::run_immediately(
      host.node, {&key, 1}, {.is_write = true, .ack = ack},
      [&](RecordAccess& records) { records.put(key, value, 0); }, host.now);
}

// Whether the answers of this turn may leave.
bool is_due(const FakeHost& host, std::uint64_t turn, Ack ack) {
  return std::ranges::any_of(
      host.dues, [&](const AnswersDue& due) { return due.ack == ack && due.turn >= turn; });
}

TEST_CASE("a call that runs now has its answer at once, and may give it when the write is safe") {
  FakeHost host{1};
  host.start();
  host.answers_syncs = false;
  const auto fast = set_now(host, "k", "v");
  const auto durable = set_now(host, "l", "w", Ack::durable);
  REQUIRE(fast);
  REQUIRE(durable);
  CHECK(fast->written < durable->written);
  CHECK_FALSE(is_due(host, fast->turn, Ack::fast));
  host.settle();
  CHECK(is_due(host, fast->turn, Ack::fast));
  CHECK_FALSE(is_due(host, durable->turn, Ack::durable));
  CHECK(answer(host.get("k")) == "v");
  host.deliver(Synced{host.unsynced.front().sync});
  CHECK(is_due(host, durable->turn, Ack::durable));
}

TEST_CASE("a write that has waited hands its answer over when it has run, if its caller wants") {
  FakeHost host{1};
  host.start();
  const auto key = core::encode_key("cold");
  host.store.evicted.insert(key);
  host.answers_syncs = false;
  LocalCall call{{.is_write = true, .ack = Ack::durable}, host.make_reply_to(77), {key}};
  call.accepts_ran = true;
  call.body = [&](RecordAccess& records) {
    records.put(key, "v", 0);
    return core::Bytes{"OK"};
  };
  host.deliver(std::move(call));
  const auto ran = std::get<Ran>(host.reply_to(77).value());
  CHECK(ran.bytes == "OK");
  CHECK_FALSE(is_due(host, ran.turn, Ack::durable));
  host.deliver(Synced{host.unsynced.front().sync});
  CHECK(is_due(host, ran.turn, Ack::durable));
}

TEST_CASE("a call that cannot run now says whether a record is missing or writers pause") {
  FakeHost host{1};
  host.start();
  host.set("cold", "v");
  host.settle();
  host.store.evicted.insert(core::encode_key("cold"));
  CHECK(set_now(host, "cold", "w").error() == starling::testing::Waits::for_records);
  host.deliver(LocalAdmin{host.make_reply_to(98), LocalAdmin::Act::stop});
  CHECK(set_now(host, "cold", "w").error() == starling::testing::Waits::for_its_turn);
}

TEST_CASE("a call that runs now may name its keys in any order, and one of them twice") {
  FakeHost host{1};
  host.start();
  const std::vector<core::Bytes> keys{core::encode_key("b"), core::encode_key("a"),
                                      core::encode_key("b")};
  const auto ran = starling::testing::run_immediately(
      host.node, keys, {.is_write = true},
      [&](RecordAccess& records) {
        for (const auto& key : keys) records.put(key, "v", 0);
      },
      host.now);
  CHECK(ran.has_value());
  host.settle();
  CHECK(answer(host.get("a")) == "v");
  CHECK(answer(host.get("b")) == "v");
}

TEST_CASE("a read that runs now must wait for a write that is not in the store yet") {
  FakeHost host{1};
  host.start();
  const auto key = core::encode_key("k");
  // Whether its key is named makes no difference.
  const auto read = [&](std::span<const core::Bytes> keys) {
    const auto get = [&](RecordAccess& records) { records.get(key); };
    return starling::testing::run_immediately(host.node, keys, {}, get, host.now).value().turn;
  };
  CHECK(read({}) == 0);
  CHECK(read({&key, 1}) == 0);
  const auto written = set_now(host, "k", "v");
  CHECK(read({}) == written->turn);
  CHECK(read({&key, 1}) == written->turn);
  CHECK(read({}) == written->turn);
  host.settle();
  CHECK(read({}) == 0);
  CHECK(read({&key, 1}) == 0);
}

TEST_CASE("a call does not run now if a record is on disk, or if the node accepts no writes") {
  FakeHost host{1};
  host.start();
  host.set("k", "v");
  host.store.evicted.insert(core::encode_key("cold"));
  CHECK_FALSE(set_now(host, "cold", "v"));
  host.deliver(DiskMeasured{disk_bytes / 20, disk_bytes, false});
  CHECK_FALSE(set_now(host, "k", "w"));
  CHECK(answer(host.get("k")) == "v");
}

}
TEST_CASE("the first count of keys after a start leaves out those that have expired") {
  constexpr core::Space database = 1;
  Persisted persisted;
  persisted.live_records[database] = persisted.purgeable.expiring[database] = 2;
  testing::FakeHost host{1, {}, persisted};
  const auto now_ms = core::hlc_of(host.now.wall).ms();
  for (const auto expiry_ms : {now_ms - 5'000, now_ms + 60'000}) {
    host.store.records[core::encode_key(std::to_string(expiry_ms), database)].head = {
        .stamp = {core::Hlc::from_ms(now_ms - 9'000), {1}}, .expiry_ms = expiry_ms};
  }
  host.node.start(host.now);
  const auto count = [](RecordAccess& records) {
    return std::to_string(records.live_records(database));
  };
  CHECK(testing::answer(host.call({}, false, count)) == "1");
}

}
