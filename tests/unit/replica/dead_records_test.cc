#include "replica/state/dead_records.h"

#include <doctest/doctest.h>

#include <map>

#include "core/prng.h"
#include "replica/limits.h"
#include "support/fake_store.h"
#include "support/records.h"

namespace starling::replica::dead_records_test {
namespace {

TEST_CASE("elements that await their stubs shrink the window only if they take too much space") {
  constexpr std::uint64_t budget = 1000;
  Persisted persisted;
  persisted.purgeable.dead.add({1}, limits::stub_delay_bytes_max + budget);
  persisted.dead_heads.emplace();
  DeadRecords dead{persisted};
  dead.set_has_element_stubs(true);
  CHECK(dead.against_budget(budget, false).total() == 0);
  CHECK(dead.against_budget(budget - 1, false).total() == dead.bytes().total());
  CHECK(dead.against_budget(budget, true).total() == dead.bytes().total());
}

// Writes, deletes and removals meet listings that end early and arrive late.
struct Churn {
  void change() {
    const auto key = core::encode_key(std::to_string(random.below(12)));
    const auto before = newest.extract(key);
    const auto after =
        random.chance(1, 4)
            ? testing::make_tombstone(now_ms)
            : testing::make_value(now_ms - random.below(5000), std::string(random.below(50), 'v'),
                                  now_ms - 2000 + random.below(5000));
    const bool removes = before && random.chance(1, 4);
    auto& made = removes ? open.add(ports::Change::Kind::removal, key)
                         : open.add_write(key, std::nullopt, after);
    if (before) {
      made.before = before.mapped().head;
      made.before_bytes = before.mapped().value.size();
    }
    if (!removes) newest[key] = after;
    dead.on_change(made);
  }
  void end_turn() {
    const auto up_to = core::Hlc::from_ms(now_ms);
    if (dead.needs_listing(up_to)) {
      dead.begin_listing(up_to, open);
      listing = store.list_purgeable(dead.position(), up_to, 2);
    }
    store.records = {newest.begin(), newest.end()};
    open = {};
  }
  void answer() {
    if (listing) dead.end_listing(*std::exchange(listing, std::nullopt));
  }
  void check_at_rest() {
    for (answer(), end_turn(); listing; end_turn()) answer();
    std::uint64_t expired = 0;
    std::uint64_t bytes = 0;
    for (const auto& [key, record] : newest) {
      if (record.head.is_expired(now_ms)) ++expired;
      if (!record.head.is_live(now_ms)) bytes += core::footprint(key, record.value.size());
    }
    REQUIRE(dead.expired()[0] == expired);
    REQUIRE(dead.bytes().total() == bytes);
  }

  core::Prng random{1};
  std::uint64_t now_ms = 10'000;
  testing::FakeStore store;
  std::map<core::Bytes, core::Record> newest;
  ports::ChangeList open;
  std::optional<ports::PurgeListing> listing;
  DeadRecords dead{Persisted{}};
};

TEST_CASE_FIXTURE(Churn, "dead records are counted exactly, whatever changes during a listing") {
  for (int step = 1; step <= 5000; ++step) {
    now_ms += random.below(500);
    change();
    if (random.chance(1, 3)) end_turn();
    if (random.chance(1, 4)) answer();
    if (step % 50 == 0) check_at_rest();
  }
}

TEST_CASE_FIXTURE(Churn, "a listing that has missed too many changes is repeated") {
  for (; !listing; end_turn()) change();
  for (std::size_t i = 0; i < limits::expiry_missed_bytes_max / 32; ++i) change();
  answer();
  CHECK(dead.position() == core::PurgePoint{});
  check_at_rest();
}

TEST_CASE("the elements of expired keys count from the middle of their ends") {
  const auto key = core::encode_key("k");
  crdt::KeyMetadata entry;
  entry.changes = 7;
  entry.dead_weight = 900;
  DeadRecords dead{Persisted{}};
  dead.on_metadata(key, "", entry.encode());
  CHECK(dead.expired_bytes() == 0);
  entry.note_hidden(10'000, 50'000);
  entry.note_hidden(30'000, 50'000);
  dead.on_metadata(key, "", entry.encode());
  CHECK(dead.expired_bytes() == 900);
  CHECK(dead.bytes().buckets().at(0).last == core::Cut{20});
  dead.on_metadata(key, entry.encode(), "");
  CHECK(dead.bytes().total() == 0);
}

}
}
