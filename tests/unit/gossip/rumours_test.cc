#include "gossip/rumours.h"

#include <doctest/doctest.h>

#include "core/limits.h"
#include "gossip/limits.h"

namespace starling::gossip::rumours_test {
namespace {

using namespace std::chrono_literals;

constexpr core::NodeId near{8};
constexpr core::NodeId far{9};
constexpr core::Instant noon{12h};

core::Hlc at(std::uint64_t ms) { return core::Hlc::from_ms(ms); }

class Story {
 public:
  Story() {
    log.set_peers(std::vector{near, far});
    log.on_link_up(near);
  }
  // A record stamped at the next millisecond. Without a name the key is a new one.
  void write(std::size_t bytes = 1, const core::Bytes& key = {}) {
    core::Record record{{}, core::Bytes(bytes, 'v')};
    record.head.stamp = {at(++written), {1}};
    log.add({key.empty() ? std::to_string(written) : key, std::move(record)});
  }
  std::optional<Rumours> take(core::NodeId peer = near) {
    return log.take(peer, at(1'000'000), noon);
  }
  // Sends all messages to a peer that acknowledges each immediately.
  void take_and_answer(core::NodeId peer = near) {
    while (const auto rumours = take(peer)) CHECK(log.on_ack(peer, {rumours->through(), 0}));
  }

  RumourLog log;
  std::uint64_t written = 0;
};

TEST_CASE("only records stamped below the bound are sent, in order, numbered from one") {
  Story story;
  story.write();
  CHECK_FALSE(story.log.take(near, at(1), noon));
  const auto first = story.log.take(near, at(2), noon);
  REQUIRE(first);
  CHECK(first->first_sequence == 1);
  story.write();
  story.write();
  const auto second = story.take();
  REQUIRE(second);
  CHECK(second->first_sequence == 2);
  CHECK(second->records->size() == 2);
  CHECK_FALSE(story.take());
}

TEST_CASE("a peer that has missed far more than the log holds gets the rest by repair, too") {
  Story story;
  story.log.on_link_up(far);
  story.write();
  REQUIRE(story.take(far));
  while (story.written < 100) story.write(limits::rumour_log_bytes_max / 10);
  SUBCASE("on a new link") { story.log.on_link_up(far); }
  SUBCASE("on a resumed link") { story.log.on_link_resumed(far, noon); }
  story.log.check_invariants();
  CHECK(story.take(near)->first_sequence == 92);
  CHECK(story.take(far)->first_sequence == 100);
  CHECK(story.log.on_ack(far, {100, 0}));
  story.log.on_equal(far, at(98));
  CHECK(story.log.held_by(at(99)) == 0);
  story.log.on_equal(far, at(99));
  CHECK(story.log.held_by(at(100)) == 1);
}

TEST_CASE("a message shares its records with the log until its reader takes them") {
  Story story;
  story.write(100'000);
  auto rumours = story.take();
  const auto* const said = rumours->records->front().record.value.data();
  story.log.on_link_up(near);
  CHECK(story.take()->records->front().record.value.data() == said);
  CHECK(std::move(rumours->records).take().front().record.value.data() != said);
  auto alone = SharedRecords{{"k", {{}, core::Bytes(1000, 'v')}}};
  const auto* const kept = alone->front().record.value.data();
  CHECK(std::move(alone).take().front().record.value.data() == kept);
}

TEST_CASE("a change of TTL takes a small value along, and a large one if it was not sent yet") {
  Story story;
  const auto amend = [&](const core::Bytes& key, std::uint64_t of, std::size_t bytes) {
    core::Record record{{}, core::Bytes(bytes, 'v')};
    record.head.stamp = {at(of), {1}};
    record.head.amend(core::ChangeKind::ttl_change, {at(++story.written), {1}});
    story.log.add({key, std::move(record)});
  };
  story.write(gossip::limits::value_resent_max, "small");
  story.write(1'500, "large");
  amend("large", 2, 1'500);
  const auto first = story.take();
  REQUIRE(first);
  CHECK(first->records->size() == 2);
  CHECK(first->records->back().record.head.made().hlc == at(3));
  CHECK(first->records->back().record.value.size() == 1'500);
  amend("small", 1, gossip::limits::value_resent_max);
  amend("large", 2, 1'500);
  const auto second = story.take();
  REQUIRE(second);
  CHECK(second->records->front().record.value.size() == gossip::limits::value_resent_max);
  CHECK(second->records->back().record.is_bare);
  CHECK(second->records->back().record.value.empty());
}

TEST_CASE("messages are small, unless a single record is large") {
  Story story;
  for (int i = 0; i < 100; ++i) story.write(400);
  story.write(1 << 20);
  std::vector<std::size_t> sizes;
  while (const auto rumours = story.take()) {
    sizes.push_back(rumours->records->size());
    CHECK(story.log.on_ack(near, {rumours->through(), 0}));
  }
  CHECK(sizes.size() == 26);
  CHECK(sizes.back() == 1);
}

TEST_CASE("at most a window is sent before an acknowledgement, but always one message") {
  Story story;
  for (int i = 0; i < 30; ++i) story.write(60'000);
  std::size_t bytes = 0;
  std::uint64_t through = 0;
  while (const auto rumours = story.take()) {
    bytes += rumours->records->front().record.value.size();
    through = rumours->through();
  }
  CHECK(bytes <= core::limits::rumour_window_bytes);
  CHECK(bytes + 2 * 60'000 > core::limits::rumour_window_bytes);
  REQUIRE(story.log.on_ack(near, {through, 0}));
  CHECK(story.take());

  Story large;
  large.write(2 * core::limits::rumour_window_bytes);
  CHECK(large.take());
}

TEST_CASE("a peer holds the records that it has acknowledged") {
  Story story;
  story.write();
  const auto first = story.take();
  story.write();
  const auto second = story.take();
  CHECK(story.log.held_by(at(1)) == 0);
  CHECK(story.log.held_by({}) == 2);
  REQUIRE(story.log.on_ack(near, {first->through(), 0}));
  CHECK(story.log.held_by(at(1)) == 1);
  CHECK(story.log.held_by(at(2)) == 0);
  REQUIRE(story.log.on_ack(near, {second->through(), 0}));
  CHECK(story.log.held_by(at(2)) == 1);
  CHECK(story.log.counts().acknowledged == 2);
}

std::vector<std::uint64_t> stamps_of(const std::optional<Rumours>& rumours) {
  REQUIRE(rumours);
  std::vector<std::uint64_t> stamps;
  for (const auto& [key, record] : *rumours->records) stamps.push_back(record.head.stamp.hlc.ms());
  return stamps;
}

TEST_CASE("a newer version replaces the one that waits, and its acknowledgement counts for both") {
  Story story;
  story.write(1, "hot");
  story.write(1, "other");
  const auto bytes = story.log.bytes();
  story.write(1, "hot");
  CHECK(story.log.bytes() == bytes);
  CHECK(story.log.oldest_not_held() == at(1));
  CHECK_FALSE(story.log.take(near, at(3), noon));  // This node may still lose the newer version.
  const auto rumours = story.take();
  CHECK(stamps_of(rumours) == std::vector<std::uint64_t>{3, 2});
  CHECK(story.log.held_by(at(1)) == 0);
  REQUIRE(story.log.on_ack(near, {rumours->through(), 0}));
  CHECK(story.log.held_by(at(1)) == 1);
  CHECK(story.log.held_by(at(3)) == 1);
}

TEST_CASE("a withheld version is replaced even if its message has absorbed one that was sent") {
  Story story;
  story.write(limits::rumour_log_bytes_max - 10'000, "hot");
  story.take_and_answer();  // It stays in the log for the other peer.
  story.write(1, "hot");
  story.write(1, "number");
  const auto withheld = at(story.written);
  story.write(20'000);  // The log is full, and frees the first version of the hot key.
  core::Record amended{{.stamp = {withheld, {1}}, .expiry_ms = 60'000}, "v"};
  amended.head.amend(core::ChangeKind::ttl_change, {at(++story.written), {1}});
  story.log.add({"number", amended}, 0, withheld);
  story.log.check_invariants();

  const auto rumours = story.take();
  REQUIRE(rumours);
  CHECK(rumours->first_sequence == 2);
  REQUIRE(rumours->records->size() == 3);
  CHECK((*rumours->records)[1].record.head == amended.head);
  CHECK(story.log.on_ack(near, {rumours->through(), 0}));
  CHECK(story.log.held_by(at(story.written)) == 1);
}

TEST_CASE("a version that was sent is not replaced, and is sent again after a reconnect") {
  Story story;
  story.write(1, "hot");
  const auto lost = story.take();
  story.write(1, "hot");
  story.write(1, "hot");
  story.log.on_link_up(near);
  const auto first = story.take();
  CHECK(stamps_of(first) == std::vector<std::uint64_t>{1});
  CHECK(first->first_sequence == lost->first_sequence);
  const auto second = story.take();
  CHECK(stamps_of(second) == std::vector<std::uint64_t>{3});
  REQUIRE(story.log.on_ack(near, {first->through(), 0}));
  CHECK(story.log.held_by(at(1)) == 1);
  CHECK(story.log.held_by(at(2)) == 0);
  REQUIRE(story.log.on_ack(near, {second->through(), 0}));
  CHECK(story.log.held_by(at(2)) == 1);
  CHECK(story.log.counts().resent == 1);
}

TEST_CASE("what a sync covers can be sent after it, however fast a key is written") {
  Story story;
  story.write(1, "hot");
  story.log.on_sync_begun();
  story.write(1, "hot");
  CHECK(stamps_of(story.log.take(near, at(2), noon)) == std::vector<std::uint64_t>{1});
  CHECK_FALSE(story.log.take(near, at(2), noon));
  CHECK(stamps_of(story.log.take(near, at(3), noon)) == std::vector<std::uint64_t>{2});
}

TEST_CASE("while no peer is linked, a message stays open from one sync to the next") {
  Story story;
  story.log.on_link_down(near);
  for (int i = 0; i < 3; ++i) {
    story.write(1, "hot");
    story.write();
    story.log.on_sync_begun();
  }
  story.log.on_link_up(near);
  CHECK(stamps_of(story.take()) == std::vector<std::uint64_t>{5, 2, 4, 6});
  CHECK_FALSE(story.take());
}

TEST_CASE("the last version before a cut is sent, because the root of that cut covers it") {
  Story story;
  story.written = 998;
  for (int i = 0; i < 4; ++i) story.write(1, "hot");
  CHECK(stamps_of(story.take()) == std::vector<std::uint64_t>{1000, 1002});
}

TEST_CASE("a version that is too large for the message begins another one") {
  Story story;
  story.write(1, "hot");
  story.write(1, "other");
  story.write(core::limits::listing_bytes_max, "hot");
  story.write(2 * core::limits::listing_bytes_max, "hot");
  CHECK(stamps_of(story.take()) == std::vector<std::uint64_t>{1, 2});
  CHECK(stamps_of(story.take()) == std::vector<std::uint64_t>{4});
  CHECK_FALSE(story.take());
}

TEST_CASE("an acknowledgement of rumours never sent is an error and changes nothing") {
  Story story;
  story.write();
  CHECK(story.log.on_ack(near, {1, 0}).error().code == core::Errc::unexpected);
  static_cast<void>(story.take());
  CHECK(story.log.on_ack(near, {2, 0}).error().code == core::Errc::unexpected);
  CHECK(story.log.held_by(at(1)) == 0);
  CHECK(story.log.on_ack({77}, {1, 0}));  // Not a peer any more.
  CHECK(story.log.on_ack(near, {1, 0}));
}

TEST_CASE("unacknowledged records are sent first after a reconnect, and count as resent") {
  Story story;
  story.write();
  story.take_and_answer();
  story.write();
  static_cast<void>(story.take());
  story.log.on_link_down(near);
  story.write();
  CHECK_FALSE(story.take());
  story.log.on_link_up(near);
  CHECK(story.take()->first_sequence == 2);
  CHECK(story.take()->first_sequence == 3);
  CHECK(story.log.counts().resent == 1);
}

TEST_CASE("the log drops exactly the records that all peers have acknowledged") {
  Story story;
  for (int i = 0; i < 10; ++i) story.write(1000);
  story.take_and_answer(near);
  CHECK(story.log.bytes() > 10'000);
  story.log.on_link_up(far);
  story.take_and_answer(far);
  CHECK(story.log.bytes() == 0);
  CHECK(story.log.counts().dropped == 0);
}

TEST_CASE(
    "a peer that leaves the roster no longer counts as a holder or keeps records in the log") {
  Story story;
  story.write();
  story.take_and_answer(near);
  CHECK(story.log.bytes() > 0);
  story.log.set_peers(std::vector{near});
  CHECK(story.log.bytes() == 0);
  story.log.set_peers({});
  CHECK(story.log.held_by(at(1)) == 0);
}

TEST_CASE("records dropped from a full log leave a gap that only an equal root closes") {
  Story story;
  story.log.on_link_down(near);
  const auto capacity = gossip::limits::rumour_log_bytes_max / 60'000;
  for (std::size_t i = 0; i < capacity + 10; ++i) story.write(60'000);
  CHECK(story.log.bytes() <= gossip::limits::rumour_log_bytes_max);
  CHECK(story.log.counts().dropped >= 10);
  story.log.on_link_up(near);
  const auto lost = story.take()->first_sequence - 1;
  CHECK(lost == story.log.counts().dropped);
  story.log.on_link_up(near);
  story.take_and_answer();
  CHECK(story.log.held_by(at(1)) == 0);
  story.log.on_equal(near, at(lost - 1));  // Does not cover the newest lost record.
  CHECK(story.log.held_by(at(1)) == 1);
  CHECK(story.log.held_by(at(lost)) == 0);
  CHECK(story.log.has_gap(near));
  story.log.on_equal(near, at(lost));
  CHECK_FALSE(story.log.has_gap(near));
  CHECK(story.log.held_by(at(story.written)) == 1);
}

TEST_CASE("the log is also bounded by its number of records") {
  Story story;
  for (std::size_t i = 0; i < gossip::limits::rumour_log_records_max + 10; ++i) story.write(0);
  CHECK(story.log.counts().dropped >= 10);
}

TEST_CASE("records that leave the log in flight can still be acknowledged") {
  Story story;
  story.write(60'000);
  const auto first = story.take();
  for (std::size_t i = 0; i < gossip::limits::rumour_log_bytes_max / 60'000; ++i)
    story.write(60'000);
  REQUIRE(story.log.counts().dropped > 0);
  REQUIRE(story.log.on_ack(near, {first->through(), 0}));
  CHECK(story.log.held_by(at(1)) == 1);

  SUBCASE("but not on a later link") {
    const auto next = story.take();
    for (std::size_t i = 0; i < gossip::limits::rumour_log_bytes_max / 60'000 + 1; ++i)
      story.write(60'000);
    story.log.on_link_up(near);
    CHECK(story.take()->first_sequence > next->first_sequence + 1);
    CHECK(story.log.oldest_not_held() == at(1));  // The first record: `far` was sent nothing.
    story.take_and_answer();
    CHECK(story.log.held_by(at(next->first_sequence)) == 0);
  }
}

TEST_CASE("records that a peer refuses are a gap") {
  Story story;
  story.write();
  static_cast<void>(story.take());
  REQUIRE(story.log.on_ack(near, {1, 1}));
  CHECK(story.log.counts().declined == 1);
  story.write();
  story.take_and_answer();
  CHECK(story.log.held_by(at(1)) == 0);
  story.log.on_equal(near, at(1));
  CHECK(story.log.held_by(at(2)) == 1);
}

TEST_CASE("a new peer has a gap for the records that have left the log") {
  Story story;
  story.log.on_link_up(far);
  story.write();
  story.take_and_answer(near);
  story.take_and_answer(far);
  const core::NodeId late{10};
  story.log.on_link_up(late);  // It is not a peer yet.
  story.log.set_peers(std::vector{near, far, late});
  story.write();
  story.take_and_answer(late);
  CHECK(story.log.held_by(at(2)) == 0);
  story.log.on_equal(late, at(1));
  CHECK(story.log.held_by(at(2)) == 1);
}

TEST_CASE("after an equal root a peer holds records that it never acknowledged") {
  Story story;
  story.write();
  story.write();
  story.log.on_equal(far, at(1));
  CHECK(story.log.held_by(at(1)) == 1);
  CHECK(story.log.held_by(at(2)) == 0);
}

TEST_CASE("the oldest write that some peer may lack is known") {
  Story story;
  CHECK_FALSE(story.log.oldest_not_held());
  story.write();
  const auto first = story.take();
  story.write();
  CHECK(story.log.oldest_not_held() == at(1));
  CHECK(story.log.is_behind(near, at(1)));
  CHECK_FALSE(story.log.is_behind(near, at(0)));
  REQUIRE(story.log.on_ack(near, {first->through(), 0}));
  CHECK_FALSE(story.log.is_behind(near, at(1)));
  CHECK(story.log.oldest_not_held() == at(1));  // `far` lacks it.
  story.log.on_link_up(far);
  story.take_and_answer(near);
  story.take_and_answer(far);
  CHECK_FALSE(story.log.oldest_not_held());
}

TEST_CASE("a peer that acknowledges nothing for too long is reported") {
  Story story;
  CHECK_FALSE(story.log.is_silent_since(near, noon + 1h));
  story.write();
  const auto first = story.take();
  CHECK_FALSE(story.log.is_silent_since(near, noon));
  CHECK(story.log.is_silent_since(near, noon + 1ns));
  story.log.on_link_moved(near, noon + 1s);  // A large value may take minutes.
  CHECK_FALSE(story.log.is_silent_since(near, noon + 1s));
  CHECK(story.log.is_silent_since(near, noon + 1s + 1ns));
  REQUIRE(story.log.on_ack(near, {first->through(), 0}));
  CHECK_FALSE(story.log.is_silent_since(near, noon + 1h));
}

TEST_CASE("a peer may acknowledge a request to hurry that skips dropped records") {
  Story story;
  story.write();
  REQUIRE(story.take());
  story.write();
  story.log.drop_before({~std::uint64_t{0}});
  const auto hurry = story.log.hurry(near);
  REQUIRE(hurry);
  CHECK_FALSE(story.log.on_ack(near, {hurry->through() + 1, 1}));
  CHECK(story.log.on_ack(near, {hurry->through(), 1}));
  CHECK(story.log.has_gap(near));
}

TEST_CASE("after a pause of the link nothing is sent again, and new records follow") {
  Story story;
  story.write();
  const auto first = story.take();
  story.log.on_link_paused(near);
  CHECK_FALSE(story.log.is_silent_since(near, noon + 1h));
  CHECK_FALSE(story.log.hurry(near));  // Each WAIT would fill the queue of the link.
  story.write();
  CHECK_FALSE(story.take());
  REQUIRE(story.log.on_ack(near, {first->through(), 0}));
  story.log.on_link_resumed(near, noon + 1h);
  const auto second = story.take();
  REQUIRE(second);
  CHECK(second->first_sequence == first->through() + 1);
  CHECK(story.log.counts().resent == 0);
}

}
}
