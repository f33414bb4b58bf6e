#include "app/data_dir/identity.h"

#include <doctest/doctest.h>

#include "core/little_endian.h"
#include "membership/roster.h"
#include "stability/date.h"
#include "support/memory_store.h"
#include "support/rosters.h"

namespace starling::app::identity_test {
namespace {

struct Home {
  store::Disk disk{core::Prng{1}};
  store::MemoryStore store{disk};

  std::uint64_t number(ports::Meta name) {
    return node::decode_meta_number(store.read_meta(name)->value_or(core::Bytes{}));
  }
  void put(ports::Meta name, core::Bytes value) {
    ports::Batch batch;
    batch.meta.emplace_back(name, std::move(value));
    REQUIRE(store.write_blocking(batch).has_value());
  }
};

TEST_CASE("a loss of records resets the completeness and is noted in the membership interval") {
  Home home;
  REQUIRE(write_identity(home.store, {node::StoredIdentity::Phase::member, {7}}));
  home.put(ports::Meta::roster,
           testing::make_roster({{{7}, "us", ""}, {{8}, "them", ""}}).encode());
  home.put(ports::Meta::clock_lease, core::little_endian(600));
  home.put(ports::Meta::completeness, core::little_endian(500));
  home.put(ports::Meta::horizon, core::little_endian(400));
  REQUIRE(note_loss(home.store).has_value());
  CHECK(home.number(ports::Meta::completeness) == 0);
  CHECK(home.number(ports::Meta::horizon) == 400);
  const auto roster = membership::Roster::decode(*recall_identity(home.store)->persisted.roster);
  CHECK(roster->membership_history().find({7})->lost == core::Hlc{600});
  CHECK(roster->membership_history().find({8})->lost == core::Hlc{});
}

TEST_CASE(
    "a node resumes at the time to which it has gone back, but keeps its id only above its floor") {
  for (const auto& [name, resumes_at] :
       {std::pair{ports::Meta::rewind_to, 300U}, {ports::Meta::stamped_up_to, 100U}}) {
    Home home;
    REQUIRE(write_identity(home.store, {node::StoredIdentity::Phase::member, {7}}));
    home.put(ports::Meta::tree, "with the newest stamps");
    home.put(name, core::little_endian(100));
    home.put(ports::Meta::clock_lease, core::little_endian(900));
    home.put(ports::Meta::clock, stability::SavedClock{.floor = {300}, .fast_by_ms = 5}.encode());
    home.put(ports::Meta::acknowledged, core::little_endian(800));
    const auto recalled = recall_identity(home.store)->persisted;
    CHECK(recalled.tree.empty());
    CHECK(recalled.clock_lease == core::Hlc{resumes_at});
    CHECK(recalled.acknowledged == core::Hlc{resumes_at});
    CHECK(stability::SavedClock::decode(recalled.clock, {}) ==
          stability::SavedClock{.floor = {resumes_at}, .fast_by_ms = 5});
  }
}

TEST_CASE("a store forgets its retired id only if that was the only member") {
  Home home;
  home.put(ports::Meta::roster, testing::make_roster({{{7}, "us"}, {{8}, "them"}}).encode());
  CHECK_FALSE(forget_id_if_alone(home.store).value());
  CHECK(read_roster(home.store)->size() == 2);
  home.put(ports::Meta::roster, testing::make_roster({{{7}, "us"}}).encode());
  CHECK(forget_id_if_alone(home.store).value());
  CHECK(read_roster(home.store)->membership_history().is_forgotten({7}));
}

}
}
