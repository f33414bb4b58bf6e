#include "satellite/change_log.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "core/key.h"
#include "satellite/limits.h"

namespace starling::satellite::change_log_test {
namespace {

struct Log : ChangeLog {
  const Topic& open(const std::string& prefix) { return follow(core::begin_of_user_keys(prefix)); }

  void write(const std::string& name, ports::Change::Kind kind = ports::Change::Kind::write) {
    const auto key = core::encode_key(name);
    const ports::Change change{.kind = kind, .key = key};
    on_stored({&change, 1});
  }

  static std::string keys_after(LogPosition position, std::vector<const Topic*> topics,
                                LogPosition up_to = ~LogPosition{0}) {
    std::string names;
    for (const auto* const entry : last_entries(position, up_to, topics))
      names += core::decode_key(entry->key).value() + " ";
    return names;
  }
};

TEST_CASE("a write is logged under each prefix that has its key") {
  Log log;
  const auto& all = log.open("p");
  const auto& europe = log.open("p:eu:");
  const auto& shop = log.open("to:");
  const auto start = log.end();
  for (const auto* const name : {"p:eu:1", "other", "to:1", "p:us:1", "a"}) log.write(name);
  log.write("p:eu:2", ports::Change::Kind::removal);

  CHECK(Log::keys_after(start, {&all}) == "p:eu:1 p:us:1 ");
  CHECK(Log::keys_after(start, {&europe}) == "p:eu:1 ");
  CHECK(Log::keys_after(start, {&all, &shop}) == "p:eu:1 to:1 p:us:1 ");
  CHECK(Log::keys_after(start, {&all, &shop}, start + 3) == "p:eu:1 to:1 ");
  log.write("p:eu:1");
  CHECK(Log::keys_after(start, {&all}) == "p:us:1 p:eu:1 ");
  CHECK_FALSE(all.has_news_after(log.end()));
}

TEST_CASE("a record that becomes a stub in the batch of its write is logged") {
  Log log;
  const auto& topic = log.open("p");
  const auto start = log.end();
  const auto key = core::encode_key("p:1");
  const ports::Change changes[] = {
      {.kind = ports::Change::Kind::write, .is_overwritten = true, .key = key},
      {.kind = ports::Change::Kind::write, .is_stubbing = true, .key = key}};
  log.on_stored(changes);
  CHECK(Log::keys_after(start, {&topic}) == "p:1 ");
}

TEST_CASE("a new topic has a gap for every earlier position") {
  Log log;
  const auto before = log.end();
  log.write("p:1");
  const auto& topic = log.open("p:");
  CHECK(topic.has_gap_after(before));
  CHECK_FALSE(topic.has_gap_after(log.end()));
}

TEST_CASE("only the busiest prefix has a gap when the log is full") {
  Log log;
  const auto& quiet = log.open("quiet:");
  const auto& busy = log.open("busy:");
  const auto start = log.end();
  log.write("quiet:1");
  for (int i = 0; i < 3000; ++i) log.write("busy:" + std::string(4000, 'k'));

  CHECK(log.bytes() <= limits::log_bytes_max);
  CHECK(busy.has_gap_after(start));
  CHECK_FALSE(quiet.has_gap_after(start));
  CHECK(Log::keys_after(start, {&quiet}) == "quiet:1 ");
}

TEST_CASE("a topic outlives its links until nobody can resume it") {
  Log log;
  log.unfollow(log.open("p:"));
  const auto left_at = log.end();
  log.write("p:1");
  const auto& resumed = log.open("p:");
  CHECK_FALSE(resumed.has_gap_after(left_at));
  CHECK(Log::keys_after(left_at, {&resumed}) == "p:1 ");

  log.unfollow(resumed);
  for (std::size_t i = 0; i <= limits::topic_entries_max + 1; ++i) log.write("p:1");
  CHECK(log.bytes() == 0);
  CHECK(log.open("p:").has_gap_after(left_at));
}

}
}
