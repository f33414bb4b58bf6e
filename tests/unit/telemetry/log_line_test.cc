#include "telemetry/log_line.h"

#include <doctest/doctest.h>

#include <chrono>

namespace starling::telemetry::log_line_test {
namespace {

using namespace std::chrono_literals;

constexpr core::WallTime at{1'764'000'000'123};
const core::Instant noon{1h};

TEST_CASE("a logfmt line quotes only values that need it") {
  const LogOptions options{
      .least = core::Severity::info, .format = LogFormat::logfmt, .node = "edge-a"};
  CHECK(format_line(options, at, core::Severity::warning, "14 ms off",
                    {{"topic", "clock"}, {"peer", "edge b\"\n"}}) ==
        "ts=2025-11-24T16:00:00.123Z level=warning node=edge-a topic=clock "
        "peer=\"edge b\\\"\\u000a\" msg=\"14 ms off\"");
}

TEST_CASE("a JSON line is one object") {
  const LogOptions options{.least = core::Severity::info, .format = LogFormat::json, .node = ""};
  CHECK(format_line(options, at, core::Severity::alarm, "a\\b", {{"topic", "corrupt"}}) ==
        R"({"ts":"2025-11-24T16:00:00.123Z","level":"error","topic":"corrupt","msg":"a\\b"})");
}

TEST_CASE("repeats are summed up at growing intervals, and none is lost") {
  RepeatFilter filter;
  std::vector<std::uint64_t> counts;
  const auto notice = [](int number) {
    return core::Notice{core::Severity::warning, "clock", std::to_string(number)};
  };
  std::string last;
  for (int second = 0; second < 2000; ++second) {
    const auto now = noon + std::chrono::seconds{second};
    for (const auto& sum : filter.take_sums(now)) {
      counts.push_back(sum.count);
      last = sum.last.text;
    }
    if (second < 700) REQUIRE(filter.admit("a", notice(second), {now, at}) == (second == 0));
  }
  CHECK(counts == std::vector<std::uint64_t>{9, 20, 40, 80, 160, 300, 90});
  CHECK(last == "699");
  CHECK(filter.admit("a", notice(0), {noon + 1h, at}));
}

TEST_CASE("the filter keeps a bounded number of kinds") {
  RepeatFilter filter;
  for (int i = 0; i < 10'000; ++i) filter.admit(std::to_string(i / 2), {}, {noon, at});
  CHECK(filter.take_sums(std::nullopt).size() == 256);
}

TEST_CASE("the links of many satellites neither fill the log nor displace other kinds") {
  RepeatFilter filter;
  const core::Notice link{core::Severity::info, "satellite_links", "has connected"};
  std::uint64_t written = 0;
  for (int i = 0; i < 5000; ++i) {
    if (filter.admit("s" + std::to_string(i), link, {noon, at})) ++written;
  }
  CHECK(written < 50);

  const core::Notice other{core::Severity::info, "satellites", "was removed"};
  CHECK(filter.admit("removed", other, {noon, at}));
  CHECK_FALSE(filter.admit("removed", other, {noon, at}));

  std::uint64_t counted = 0;
  for (const auto& sum : filter.take_sums(std::nullopt)) counted += sum.count;
  CHECK(written + counted == 5001);
}

TEST_CASE("lines that differ in a count are of one kind, lines about two members are not") {
  const MemberLookup members{.is_name = [](std::string_view word) { return word == "17"; }};
  CHECK(without_numbers("with shop-3 at 10.0.0.1:7381, 17: 12 sent (-0.5 s)", members) ==
        "with shop-3 at 10.0.0.1:7381, 17:  sent ( s)");
}

TEST_CASE("an id becomes a name, unless the operator needs the id") {
  const MemberLookup members{.name_of = [](core::NodeId id) { return id.value == 11 ? "b" : ""; }};
  CHECK(with_names("with 000000000000000b: failed", members) == "with b: failed");
  for (const std::string text :
       {"with 000000000000000c: failed", "b (000000000000000b) has left"}) {
    CHECK(with_names(text, members) == text);
  }
  const std::string advice = "run starling cluster forget 000000000000000b";
  CHECK(with_names(advice, members, {11}) == advice);
}

TEST_CASE("the log counts suppressed repeats, and writes nothing below its level") {
  Log log{{.least = core::Severity::alarm, .format = LogFormat::logfmt, .node = "test"}};
  log.write({core::Severity::info, "quiet", "not written"}, {noon, at});
  CHECK(log.held_back() == 0);
  log.set_least(core::Severity::debug);
  log.write({core::Severity::info, "test", "one line of the log's own test"}, {noon, at});
  log.write({core::Severity::info, "test", "one line of the log's own test"}, {noon, at});
  CHECK(log.held_back() == 1);
  CHECK(log.dropped() == 0);
}

TEST_CASE("lines about one satellite are repeats, whatever its address") {
  Log log{{.least = core::Severity::info, .format = LogFormat::logfmt, .node = "test"}};
  const auto connect = [&](const std::string& name, const std::string& address) {
    log.write({core::Severity::info, "satellite_links", name + " has connected from " + address},
              {noon, at});
  };
  for (const auto* const address : {"10.0.0.1", "10.0.0.2", "[2001:db8::1]"})
    connect("s17", address);
  connect("s18", "10.0.0.1");
  CHECK(log.held_back() == 2);
}

}
}
