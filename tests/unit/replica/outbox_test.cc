#include "replica/state/outbox.h"

#include <doctest/doctest.h>

#include <iterator>
#include <string>
#include <utility>
#include <variant>

#include "core/limits.h"
#include "replica/limits.h"

namespace starling::replica::outbox_test {
namespace {

using namespace std::chrono_literals;

const core::Instant noon{12h};

ports::Batch some_batch(std::size_t bytes = 10) {
  ports::Batch batch;
  batch.meta.emplace_back(ports::Meta::frozen, "x");
  batch.bytes = bytes;
  return batch;
}

core::Notice named(const char* name) { return {core::Severity::info, name, ""}; }

std::string story(const Requests& requests) {
  std::string story;
  for (const auto& request : requests) {
    if (const auto* notice = std::get_if<core::Notice>(&request)) story += notice->topic + " ";
    if (std::holds_alternative<WriteBatch>(request)) story += "WRITE ";
    if (std::holds_alternative<SyncStore>(request)) story += "SYNC ";
    if (std::holds_alternative<ListRange>(request)) story += "LIST ";
  }
  return story;
}

// Collects requests and the names of steps, in the order in which a driver performs them.
struct TestedOutbox : Outbox {
  explicit TestedOutbox(core::Duration sync_delay = core::limits::sync_delay_default)
      : Outbox{[this](Request request) { left.push_back(std::move(request)); }, sync_delay} {}

  void end_turn(ports::Batch batch, core::Instant now) {
    auto first = Outbox::end_turn(std::move(batch), now);
    left.insert(left.begin(), std::make_move_iterator(first.begin()),
                std::make_move_iterator(first.end()));
  }
  Continuation tells(const char* name) {
    return [this, name] { immediately(named(name)); };
  }
  std::string take_story() { return story(std::exchange(left, {})); }

  Requests left;
};

TEST_CASE("the batch of a turn precedes everything else of that turn") {
  TestedOutbox outbox;
  outbox.immediately(named("send"));
  outbox.before_batch(ListRange{});
  outbox.end_turn(some_batch(), noon);
  CHECK(outbox.take_story() == "LIST WRITE send ");
}

TEST_CASE("a step that waits for the disk runs only when its own batch is written or synced") {
  TestedOutbox outbox;
  outbox.after_written(outbox.tells("first"));
  outbox.end_turn(some_batch(), noon);
  // From turns that end before the batch is written.
  outbox.after_written(outbox.tells("second"));
  CHECK(outbox.take_story() == "WRITE ");

  outbox.on_written(1, noon);
  CHECK(outbox.take_story() == "first ");
  outbox.end_turn(some_batch(), noon);
  CHECK(outbox.take_story() == "WRITE ");
  outbox.on_written(2, noon);
  CHECK(outbox.take_story() == "second ");
}

TEST_CASE("a step for the next sync does not start one, and runs after it") {
  TestedOutbox outbox;
  bool is_out = false;
  outbox.after_next_sync([&] { is_out = true; });
  outbox.end_turn(some_batch(), noon);
  outbox.on_written(1, noon);
  CHECK(outbox.take_story() == "WRITE ");
  outbox.on_time(noon + core::limits::sync_delay_default);
  CHECK(outbox.take_story() == "SYNC ");
  CHECK_FALSE(is_out);
  outbox.on_synced(1, noon);
  CHECK(is_out);
  // Everything is durable already, so there is no sync to wait for.
  is_out = false;
  outbox.after_next_sync([&] { is_out = true; });
  outbox.end_turn({}, noon);
  CHECK(is_out);
}

TEST_CASE("a step for what is written does not wait until later changes are durable") {
  TestedOutbox outbox;
  outbox.end_turn(some_batch(), noon);
  outbox.on_written(1, noon);
  outbox.after_next_sync(outbox.tells("all"));
  outbox.after_sync_of_written(outbox.tells("written"));
  outbox.end_turn(some_batch(), noon);
  outbox.on_time(noon + core::limits::sync_delay_default);
  outbox.on_written(2, noon);
  CHECK(outbox.take_story() == "WRITE WRITE SYNC ");
  outbox.on_synced(1, noon);
  CHECK(outbox.take_story() == "written ");
}

TEST_CASE("a turn without changes waits for the changes before it") {
  TestedOutbox outbox;
  outbox.end_turn(some_batch(), noon);
  outbox.after_written(outbox.tells("read"));
  outbox.on_written(1, noon);
  CHECK(outbox.take_story() == "WRITE ");
  outbox.end_turn({}, noon);
  CHECK(outbox.take_story() == "read ");

  outbox.after_written(outbox.tells("idle"));
  outbox.end_turn({}, noon);
  CHECK(outbox.take_story() == "idle ");
}

TEST_CASE(
    "a step that needs durability starts a sync at once, and writes made meanwhile share the "
    "next") {
  TestedOutbox outbox;
  outbox.after_synced(outbox.tells("first"));
  outbox.end_turn(some_batch(), noon);
  outbox.on_written(1, noon);
  CHECK(outbox.take_story() == "WRITE SYNC ");

  outbox.after_synced(outbox.tells("second"));
  outbox.end_turn(some_batch(), noon);
  outbox.on_written(2, noon);
  outbox.after_synced(outbox.tells("third"));
  outbox.end_turn(some_batch(), noon);
  outbox.on_written(3, noon);
  CHECK(outbox.take_story() == "WRITE WRITE ");

  outbox.on_synced(1, noon + 1ms);
  CHECK(outbox.take_story() == "first SYNC ");
  outbox.on_synced(2, noon + 2ms);
  CHECK(outbox.take_story() == "second third ");
}

TEST_CASE("a write for which no step waits is synced after exactly ten milliseconds") {
  TestedOutbox outbox;
  outbox.end_turn(some_batch(), noon);
  outbox.on_written(1, noon);
  REQUIRE(outbox.next_deadline() == noon + core::limits::sync_delay_default);
  outbox.on_time(noon + core::limits::sync_delay_default - 1ns);
  CHECK(outbox.take_story() == "WRITE ");
  outbox.on_time(noon + core::limits::sync_delay_default);
  CHECK(outbox.take_story() == "SYNC ");
  CHECK_FALSE(outbox.next_deadline().has_value());
}

TEST_CASE("a longer delay is kept, unless half of what may be unsynced has collected") {
  TestedOutbox outbox{1s};
  outbox.end_turn(some_batch(), noon);
  outbox.on_written(1, noon);
  outbox.on_time(noon + 1s - 1ns);
  CHECK(outbox.take_story() == "WRITE ");
  outbox.on_time(noon + 1s);
  CHECK(outbox.take_story() == "SYNC ");
  outbox.on_synced(1, noon + 1s);

  outbox.end_turn(some_batch(replica::limits::unsynced_bytes_max / 2 + 1), noon + 2s);
  outbox.on_written(2, noon + 2s);
  CHECK(outbox.take_story() == "WRITE SYNC ");
}

TEST_CASE("saved leaves alone are not synced, and nothing waits for them") {
  ports::Batch leaves;
  leaves.leaves.push_back({"a", "bytes"});
  leaves.meta.emplace_back(ports::Meta::tree, "x");
  leaves.bytes = replica::limits::unsynced_bytes_max + 1;
  TestedOutbox outbox;
  outbox.end_turn(some_batch(), noon);
  outbox.on_written(1, noon);
  outbox.on_time(noon + 10ms);
  outbox.on_synced(1, noon + 11ms);
  outbox.take_story();

  outbox.after_synced(outbox.tells("root"));
  outbox.end_turn(leaves, noon + 1s);
  outbox.on_written(2, noon + 1s);
  CHECK(outbox.take_story() == "WRITE root ");
  CHECK_FALSE(outbox.next_deadline().has_value());
  CHECK_FALSE(outbox.is_congested(noon + 5s));

  outbox.after_synced(outbox.tells("record"));
  outbox.end_turn(some_batch(), noon + 6s);
  outbox.on_written(3, noon + 6s);
  CHECK(outbox.take_story() == "WRITE SYNC ");
  outbox.on_synced(2, noon + 6s);
  CHECK(outbox.take_story() == "record ");
}

TEST_CASE("a sync can be asked for, also of leaves alone") {
  ports::Batch leaves;
  leaves.leaves.push_back({"a", "bytes"});
  TestedOutbox outbox;
  outbox.end_turn(leaves, noon);
  outbox.on_written(1, noon);
  outbox.sync_soon();
  outbox.on_time(noon);
  CHECK(outbox.take_story() == "WRITE SYNC ");
  outbox.on_synced(1, noon);
  CHECK(outbox.take_story().empty());
}

TEST_CASE("a write made during a sync is synced ten milliseconds after it was made") {
  TestedOutbox outbox;
  outbox.end_turn(some_batch(), noon);
  outbox.on_written(1, noon);
  outbox.on_time(noon + 10ms);
  outbox.end_turn(some_batch(), noon + 12ms);
  outbox.on_written(2, noon + 12ms);
  outbox.on_synced(1, noon + 15ms);
  CHECK(outbox.next_deadline() == noon + 22ms);
}

TEST_CASE("the outbox is congested above a limit of unsynced bytes or of their age") {
  TestedOutbox outbox;
  outbox.end_turn(some_batch(replica::limits::unsynced_bytes_max), noon);
  CHECK_FALSE(outbox.is_congested(noon));
  outbox.on_written(1, noon);
  outbox.end_turn(some_batch(1), noon);
  CHECK(outbox.is_congested(noon));
  outbox.on_written(2, noon);
  outbox.on_time(noon + 10ms);
  outbox.on_synced(1, noon + 20ms);
  outbox.on_synced(2, noon + 20ms);
  CHECK_FALSE(outbox.is_congested(noon + 20ms));
  CHECK(outbox.unsynced_bytes() == 0);

  outbox.end_turn(some_batch(1), noon + 1s);
  outbox.on_written(3, noon + 1s);
  CHECK_FALSE(outbox.is_congested(noon + 1s + core::limits::sync_delay_default +
                                  replica::limits::sync_timeout));
  CHECK(outbox.is_congested(noon + 1s + core::limits::sync_delay_default +
                            replica::limits::sync_timeout + 1ns));
}

TEST_CASE("the store stalls if it takes much longer than usual for a batch") {
  TestedOutbox outbox;
  CHECK_FALSE(outbox.is_writing());
  outbox.end_turn(some_batch(), noon);
  CHECK(outbox.is_writing());
  CHECK_FALSE(outbox.is_stalled(noon + replica::limits::write_timeout));
  CHECK(outbox.is_stalled(noon + replica::limits::write_timeout + 1ns));
  outbox.on_written(1, noon + 1s);
  CHECK_FALSE(outbox.is_writing());
  CHECK_FALSE(outbox.is_stalled(noon + 1s));
}

TEST_CASE("a step may add further steps") {
  TestedOutbox outbox;
  outbox.after_written([&outbox] { outbox.immediately(named("told")); });
  outbox.end_turn(some_batch(), noon);
  outbox.on_written(1, noon);
  CHECK(outbox.take_story() == "WRITE told ");
}

}
}
