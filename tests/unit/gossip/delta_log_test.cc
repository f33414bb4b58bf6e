#include "gossip/delta_log.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "core/limits.h"
#include "gossip/limits.h"

namespace starling::gossip::delta_log_test {
namespace {

using Kind = ports::Change::Kind;

constexpr core::NodeId writer{1};
constexpr core::NodeId peer{2};
constexpr core::NodeId other_peer{3};

core::Record version(std::uint64_t stamp, std::size_t bytes = 1) {
  return {.head = {.stamp = {{stamp}, writer}}, .value = core::Bytes(bytes, 'v')};
}

// A log that is complete from timestamp 10 on.
struct Running {
  Running() { log.start({9}); }

  ports::Change& write(core::BytesView key, const core::Record& record) {
    return batch.add_write(key, std::nullopt, record);
  }
  void store_at(std::uint64_t now) {
    log.on_stored(batch.all(), {now});
    batch = {};
  }
  // As "a@11 b@12".
  std::string delta(std::uint64_t from, core::NodeId to = peer, core::Hlc own_held = {}) const {
    const auto records = log.delta_for(to, {from}, own_held);
    if (!records) return "none";
    std::string text;
    for (const auto& [key, record] : *records)
      text += (text.empty() ? "" : " ") + key + "@" + std::to_string(record.head.stamp.hlc.value);
    return text;
  }

  DeltaLog log;
  ports::ChangeList batch;
};

TEST_CASE_FIXTURE(Running, "a delta has the newest version of each key, by the time of storing") {
  write("b", version(11));
  write("a", version(12));
  store_at(20);
  write("b", version(13));
  write("late", version(5));
  store_at(30);
  CHECK(delta(10) == "a@12 b@13 late@5");
  CHECK(delta(30) == "b@13 late@5");
  CHECK(delta(31) == "");
}

TEST_CASE_FIXTURE(Running, "no delta spans a time during which the log was not running") {
  CHECK(delta(9) == "none");
  log.start({50});
  CHECK(delta(10) == "");
  write("a", version(11));
  store_at(20);
  log.stop();
  CHECK(log.bytes() == 0);
  CHECK(delta(10) == "none");
  log.start({30});
  CHECK(delta(30) == "none");
  CHECK(delta(31) == "");
}

TEST_CASE_FIXTURE(Running, "a delta omits records that were removed, and those that lost") {
  for (const auto* key : {"kept", "removed"}) write(key, version(11));
  store_at(20);
  batch.add(Kind::removal, "removed");
  batch.add(Kind::loser, "kept").after = version(5).head;
  write("withdrawn", version(12));
  batch.withdraw(2);
  batch.add_derived("derived", "value");
  store_at(21);
  CHECK(delta(10) == "kept@11");
}

TEST_CASE_FIXTURE(Running, "a write is in the delta even if its own batch makes it a stub") {
  write("new", version(11)).is_overwritten = true;
  write("new", version(11, 0)).is_stubbing = true;
  write("old", version(5, 0)).is_stubbing = true;
  store_at(20);
  CHECK(delta(10) == "new@11");
}

TEST_CASE_FIXTURE(Running, "a delta omits the very version that the peer has sent") {
  write("a", version(11));
  write("b", version(13));
  store_at(20);
  const std::vector<ports::KeyedRecord> sent{{"a", version(11)}, {"b", version(12)}};
  log.on_held_by(peer, log.heads_of(sent));
  CHECK(delta(10) == "b@13");
  CHECK(delta(10, other_peer) == "a@11 b@13");
  write("a", version(14));
  store_at(21);
  CHECK(delta(10) == "a@14 b@13");
}

TEST_CASE_FIXTURE(Running, "a delta omits the local writes that the peer has acknowledged") {
  write("acknowledged", version(11)).is_ours = true;
  write("later", version(12)).is_ours = true;
  write("relayed", version(10));
  store_at(20);
  CHECK(delta(10, peer, {11}) == "later@12 relayed@10");
}

TEST_CASE_FIXTURE(Running, "no delta spans a record that is too large for one") {
  write("large", version(11, core::limits::batch_bytes_max + 1));
  store_at(20);
  write("a", version(12));
  store_at(21);
  CHECK(delta(20) == "none");
  CHECK(delta(21) == "a@12");
}

TEST_CASE_FIXTURE(Running, "there is no delta if the changes do not fit in one message") {
  for (const std::uint64_t stamp : {11U, 12U}) {
    write(std::to_string(stamp), version(stamp, core::limits::batch_bytes_max / 2));
    store_at(stamp);
  }
  CHECK(delta(11) == "none");
  CHECK(delta(12) == "12@12");
}

TEST_CASE_FIXTURE(Running, "a full log keeps its newest records, and knows what it has forgotten") {
  // Each delta would fit in a message, because the peer holds most of these.
  for (std::uint64_t stamp = 1'000; stamp < 3'000; ++stamp) {
    write(std::to_string(stamp), version(stamp, 1'000)).is_ours = true;
    store_at(stamp);
    REQUIRE(log.bytes() <= limits::delta_log_bytes_max);
  }
  CHECK(delta(1'500, peer, {2'998}) == "none");
  CHECK(delta(2'700, peer, {2'998}) == "2999@2999");
}

}
}
