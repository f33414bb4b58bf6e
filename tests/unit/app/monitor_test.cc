#include "app/monitor.h"

#include <doctest/doctest.h>

#include <chrono>
#include <nlohmann/json.hpp>
#include <ranges>
#include <vector>

#include "core/key.h"

namespace starling::app::monitor_test {
namespace {

using namespace std::chrono_literals;

diff::Page summary(std::uint64_t keys) { return {.keys = keys, .summary = diff::Summary{}}; }

struct Watched {
  std::vector<node::Event> asked;
  Monitor monitor{{[this](node::Event event) { asked.push_back(std::move(event)); },
                   [](core::BytesView, std::size_t parts) { return parts / 2; },
                   [this] { return now; }}};
  reports::Measurements measured;
  core::Now now{core::Instant{1h}, {1'800'000'000'000}};

  Watched() {
    measured.node.readiness = node::Readiness::ready;
    measured.node.members.resize(2);
    measured.node.members[0].is_self = true;
    measured.node.members[1].id = {2};
    differ(true);
  }
  void differ(bool differs) {
    measured.node.members[1].differs = differs;
    measured.node.members[1].is_linked = true;
    measured.node.members[1].equal_at = core::Cut{1'799'999'990};
  }
  void pass(core::Duration time) {
    now.instant += time;
    now.wall.ms += std::chrono::duration_cast<std::chrono::milliseconds>(time).count();
    monitor.on_time(measured, now);
  }
  // Answers the newest comparison.
  void answer(node::LocalReply reply) {
    for (const auto& event : std::views::reverse(asked)) {
      const auto* const compare = std::get_if<node::LocalCompare>(&event);
      if (compare != nullptr) return compare->reply_to.answer(std::move(reply));
    }
  }
  nlohmann::json look() {
    monitor.note_viewer(now.instant);
    return nlohmann::json::parse(monitor.json(measured, now));
  }
  template <typename Event>
  std::size_t count() const {
    return static_cast<std::size_t>(std::ranges::count_if(
        asked, [](const node::Event& event) { return std::holds_alternative<Event>(event); }));
  }
};

}

TEST_CASE("members are compared only while somebody looks") {
  Watched one;
  one.monitor.json(one.measured, one.now);  // As for a health probe.
  one.pass(1s);
  CHECK(one.asked.empty());
  one.look();
  one.pass(1s);
  CHECK(one.count<node::LocalCompare>() == 1);
  CHECK(one.count<node::LocalConflicts>() == 1);
  CHECK(one.look()["members"]["worst"][0]["difference"].is_null());

  const diff::Entry entry{.key = core::encode_key("cart:1"),
                          .changed = core::Hlc::from_ms(1'799'999'995'000)};
  one.answer(diff::Page{{entry}});
  one.answer(summary(1));
  const auto found = one.look()["members"]["worst"][0]["difference"];
  CHECK(found["keys"] == 1);
  CHECK(found["cells"][32] == 1);
  CHECK(found["sample"][0]["key"] == "cart:1");
  CHECK(found["oldest_ms"] == 7'000);

  one.pass(500ms);
  CHECK(one.count<node::LocalCompare>() == 1);
  one.pass(1s);
  CHECK(one.count<node::LocalCompare>() == 2);
  one.pass(11s);
  CHECK(one.count<node::LocalCompare>() == 2);
}

TEST_CASE("differences have the words of diff, and invisible ones are counted apart") {
  Watched one;
  one.look();
  one.pass(1s);
  auto page = summary(2);
  page.entries = {{.key = core::encode_key("same"), .kind = diff::Kind::invisible},
                  {.key = core::encode_key("brief"), .kind = diff::Kind::ttl}};
  page.summary->groups.emplace_back().kinds.back() = 1;
  one.answer(page);
  const auto found = one.look()["members"]["worst"][0]["difference"];
  CHECK(found["keys"] == 1);
  CHECK(found["invisible"] == 1);
  CHECK(found["sample"][0]["what"] == "TTL differs; will be merged");
}

TEST_CASE("a comparison that takes too long is cancelled, and its late answers are ignored") {
  Watched one;
  one.look();
  one.pass(1s);
  one.look();
  one.pass(31s);
  CHECK(one.count<node::LocalCancel>() == 1);
  one.answer(summary(1));
  CHECK(one.look()["members"]["worst"][0]["difference"].is_null());
}

TEST_CASE("a slow comparison is followed by a long pause") {
  Watched one;
  one.look();
  one.pass(1s);
  one.pass(5s);
  one.answer(summary(1));
  for (int second = 0; second < 45; ++second) {
    REQUIRE(one.count<node::LocalCompare>() == 1);
    one.look();
    one.pass(1s);
  }
  CHECK(one.count<node::LocalCompare>() == 2);
}

TEST_CASE("when the members are equal again, the difference goes") {
  Watched one;
  one.look();
  one.pass(1s);
  one.answer(summary(3));
  CHECK(one.look()["difference"]["keys"] == 3);
  one.differ(false);
  one.pass(1s);
  CHECK(one.look()["difference"]["keys"] == 0);
}

}
