// Each check of Holdings must be able to fail: forged batches, each with one broken promise.

#include "sim/holdings.h"

#include <doctest/doctest.h>

#include "core/generation.h"
#include "core/key.h"
#include "core/little_endian.h"
#include "crdt/share.h"
#include "crdt/stub.h"
#include "node/api/options.h"
#include "replica/state/heard_writes.h"
#include "sim/bound_book.h"
#include "sim/checkers.h"
#include "support/rosters.h"

namespace starling::sim::holdings_test {
namespace {

using ports::Meta;

const core::NodeId node_a{10};
const core::NodeId node_b{11};
const core::Bytes key = core::encode_key("key");

core::Stamp at(std::uint64_t ms, core::NodeId origin = node_a) {
  return {core::Hlc::from_ms(ms), origin};
}
core::Record value_at(const core::Stamp& stamp) { return {{stamp, 7, false}, "v", false}; }
core::Record tombstone_at(const core::Stamp& stamp) { return {{stamp, 0, true}, {}, false}; }

// Two members of one roster. Batches are synced unless a test says otherwise.
struct Pair {
  Holdings holdings;
  std::map<core::NodeId, std::uint64_t> batches;

  Pair() {
    const auto roster = testing::make_roster({{node_a, "a", ""}, {node_b, "b", ""}});
    for (const auto node : {node_a, node_b}) {
      ports::Batch batch;
      batch.meta.emplace_back(Meta::roster, roster.encode());
      write(node, batch);
    }
  }
  void write(core::NodeId node, const ports::Batch& batch, bool is_synced = true) {
    holdings.on_batch(node, ++batches[node], batch);
    if (is_synced) holdings.on_synced(node, batches[node]);
  }
  void hold(core::NodeId node, core::Record record, bool is_synced = true) {
    ports::Batch batch;
    batch.records.add_write(key, std::nullopt, std::move(record));
    write(node, batch, is_synced);
  }
  void set(core::NodeId node, Meta meta, std::uint64_t ms) {
    ports::Batch batch;
    batch.meta.emplace_back(meta, core::little_endian(core::Hlc::from_ms(ms).value));
    write(node, batch);
  }
  void remove(core::NodeId node, const core::Record& record, bool is_rescued = false) {
    ports::Batch batch;
    batch.removals.push_back({key, record.head});
    if (is_rescued) batch.rescues.push_back({key, record});
    write(node, batch);
  }
  Holdings::Image image_of(core::NodeId node) const {
    return holdings.image_of(node, batches.at(node));
  }
  Finding broken() const {
    return holdings.violations().empty() ? Finding{} : holdings.violations().front().finding();
  }
};

TEST_CASE_FIXTURE(Pair, "a saved bound above a write that the host lacks is found") {
  History history;
  const auto id = history.begin({.key = key, .is_erase = true});
  history.ran(id);
  ports::Batch written;
  written.records.add_write(key, std::nullopt, tombstone_at(at(5)));
  history.on_batch(0, written);
  history.acknowledged(id, 1);

  const stability::Stability stability{node_b, {}, {}};
  replica::HeardWrites heard{node_b, stability, {}};
  heard.on_stored(at(6));
  heard.on_proven(at(6));
  ports::Batch saved;
  saved.meta.emplace_back(Meta::heard, heard.take_unsaved().value());
  CHECK(BoundBook{}.on_batch(node_b, saved, history, holdings).size() == 1);
  hold(node_b, tombstone_at(at(5)));
  CHECK(BoundBook{}.on_batch(node_b, saved, history, holdings).empty());
}

TEST_CASE("a delete that both members hold may be purged below horizon and completeness") {
  Pair pair;
  for (const auto node : {node_a, node_b}) {
    pair.hold(node, value_at(at(1)));
    pair.hold(node, tombstone_at(at(2)));
  }
  for (const auto node : {node_a, node_b}) {
    pair.set(node, Meta::completeness, 5);
    pair.set(node, Meta::horizon, 5);
    pair.remove(node, tombstone_at(at(2)));
  }
  CHECK(pair.broken() == Finding{});
  CHECK(pair.holdings.is_safe(key, at(2)));
}

TEST_CASE("a horizon must not pass a record that a member lacks or has not synced") {
  Pair pair;
  pair.hold(node_a, tombstone_at(at(2)));
  SUBCASE("lacks") {}
  SUBCASE("might lose") { pair.hold(node_b, tombstone_at(at(2)), false); }
  pair.set(node_a, Meta::horizon, 5);
  CHECK(pair.broken() == Invariant::members_hold_what_horizon_passes);
}

TEST_CASE("a horizon need not wait for a host that the same batch admits above it") {
  for (const std::uint64_t since_ms : {4, 5}) {
    Pair pair;
    for (const auto node : {node_a, node_b}) pair.hold(node, tombstone_at(at(2)));
    auto roster = testing::make_roster({{node_a, "a", ""}, {node_b, "b", ""}});
    auto history = roster.membership_history();
    history.add({.id = {12}, .since = core::Hlc::from_ms(since_ms)});
    REQUIRE(roster.follow(history));
    ports::Batch batch;
    batch.meta.emplace_back(Meta::horizon, core::little_endian(core::Hlc::from_ms(5).value));
    batch.meta.emplace_back(Meta::roster, roster.encode());
    pair.write(node_a, batch);
    CHECK(pair.broken() ==
          (since_ms < 5 ? Invariant::members_hold_what_horizon_passes : Finding{}));
  }
}

TEST_CASE("a record above the horizon may be unknown to other members") {
  Pair pair;
  pair.hold(node_a, tombstone_at(at(6)));
  pair.set(node_a, Meta::horizon, 5);
  CHECK(pair.broken() == Finding{});
}

TEST_CASE("a horizon must not go back") {
  Pair pair;
  pair.set(node_a, Meta::horizon, 5);
  pair.set(node_a, Meta::horizon, 4);
  CHECK(pair.broken() == Invariant::horizons_rise);
}

TEST_CASE("a horizon that was lost with the power may be set again") {
  Pair pair;
  ports::Batch batch;
  batch.meta.emplace_back(Meta::horizon, core::little_endian(core::Hlc::from_ms(5).value));
  pair.write(node_a, batch, false);
  pair.holdings.on_down(node_a, pair.batches[node_a] - 1, true);
  pair.set(node_a, Meta::horizon, 4);
  CHECK(pair.broken() == Finding{});
}

TEST_CASE("a node that is behind must keep its tombstones") {
  Pair pair;
  for (const auto node : {node_a, node_b}) pair.hold(node, tombstone_at(at(2)));
  pair.set(node_a, Meta::horizon, 5);
  pair.set(node_a, Meta::completeness, 1);
  pair.remove(node_a, tombstone_at(at(2)));
  CHECK(pair.broken() == Invariant::no_purge_above_completeness);
}

TEST_CASE("a node that is behind may drop a tombstone if a current member holds another version") {
  Pair pair;
  pair.set(node_b, Meta::completeness, 5);
  pair.set(node_b, Meta::horizon, 5);
  pair.set(node_a, Meta::horizon, 5);
  pair.hold(node_a, tombstone_at(at(2)));
  SUBCASE("current") {
    pair.hold(node_b, value_at(at(1)));
    SUBCASE("put aside") {
      pair.remove(node_a, tombstone_at(at(2)), true);
      pair.hold(node_a, value_at(at(1)));
      CHECK(pair.broken() == Finding{});
    }
    SUBCASE("and no other node knew it") {
      pair.remove(node_a, tombstone_at(at(2)));
      CHECK(pair.broken() == Invariant::only_known_records_are_removed);
    }
  }
  SUBCASE("behind as well") {
    pair.hold(node_b, value_at(at(1)));
    pair.set(node_b, Meta::completeness, 1);
    pair.remove(node_a, tombstone_at(at(2)), true);
    CHECK(pair.broken() == Invariant::no_purge_above_completeness);
  }
  SUBCASE("the same version") {
    pair.hold(node_b, tombstone_at(at(2)));
    pair.remove(node_a, tombstone_at(at(2)), true);
    CHECK(pair.broken() == Invariant::no_purge_above_completeness);
  }
  SUBCASE("out of the tree") {
    pair.hold(node_b, tombstone_at(at(1)));
    pair.remove(node_a, tombstone_at(at(2)), true);
    CHECK(pair.broken() == Invariant::no_purge_above_completeness);
  }
}

TEST_CASE("a copy of a disk holds only the batches that were written to the disk") {
  Pair pair;
  pair.hold(node_a, value_at(at(1)));
  const auto taken = pair.batches[node_a];
  pair.hold(node_a, value_at(at(3)), false);
  pair.holdings.on_put_back(node_a, pair.holdings.image_of(node_a, taken));
  pair.hold(node_a, value_at(at(2)));
  CHECK(pair.broken() == Finding{});
}

TEST_CASE("a record that was corrupt when the disk was copied is corrupt in the copy") {
  Pair pair;
  for (const auto node : {node_a, node_b}) pair.hold(node, value_at(at(1)));
  pair.holdings.on_rot(node_a, key);
  const core::NodeId heir{12};
  pair.holdings.on_put_back(node_a, pair.image_of(node_a));
  pair.holdings.on_renewed(node_a, heir);
  ports::Batch roster;
  roster.meta.emplace_back(Meta::roster,
                           testing::make_roster({{node_b, "b", ""}, {heir, "a", ""}}).encode());
  pair.write(node_b, roster);
  pair.set(node_b, Meta::horizon, 5);
  CHECK(pair.broken() == Exemption::corrupt_record);
}

TEST_CASE("of two hosts under one id, either may acknowledge for the member") {
  Pair pair;
  const core::NodeId twin{12};
  pair.holdings.on_twin(twin, pair.image_of(node_a), node_a);
  pair.hold(node_b, tombstone_at(at(2)));
  SUBCASE("the one") { pair.hold(node_a, tombstone_at(at(2))); }
  SUBCASE("the other") { pair.hold(twin, tombstone_at(at(2))); }
  SUBCASE("neither") {
    pair.set(node_b, Meta::horizon, 5);
    CHECK(pair.broken() == Invariant::members_hold_what_horizon_passes);
    return;
  }
  pair.set(node_b, Meta::horizon, 5);
  CHECK(pair.broken() == Exemption::confirmed_by_copy);
}

TEST_CASE("a disk that was replaced cannot have acknowledged later records") {
  for (const bool is_later : {false, true}) {
    Pair pair;
    pair.hold(node_b, value_at(at(1)));
    pair.holdings.on_put_back(node_a, pair.image_of(node_a));
    if (is_later) pair.hold(node_b, value_at(at(2)));
    pair.set(node_b, Meta::horizon, 5);
    CHECK(pair.broken() == (is_later ? Finding{Invariant::members_hold_what_horizon_passes}
                                     : Exemption::confirmed_by_copy));
  }
}

TEST_CASE("when one of two hosts under one id is left, only its own records count") {
  Pair pair;
  const core::NodeId twin{12};
  pair.holdings.on_twin(twin, pair.image_of(node_a), node_a);
  pair.set(twin, Meta::horizon, 5);
  pair.hold(twin, value_at(at(6)));
  pair.holdings.on_twin_left_alone(twin);
  CHECK(pair.holdings.horizon_of(node_a) == core::Hlc::from_ms(5));
  CHECK(pair.holdings.is_safe(key, at(6)));
  pair.holdings.on_destroyed(node_a);
  CHECK_FALSE(pair.holdings.is_safe(key, at(6)));
}

TEST_CASE("a value may be removed only if it goes on a rescue list") {
  Pair pair;
  pair.hold(node_a, value_at(at(1)));
  SUBCASE("no other node knew it") {
    pair.remove(node_a, value_at(at(1)));
    CHECK(pair.broken() == Invariant::no_live_record_dropped);
  }
  SUBCASE("put aside") {
    pair.remove(node_a, value_at(at(1)), true);
    CHECK(pair.broken() == Finding{});
    CHECK(pair.holdings.is_rescued(key, at(1)));
    CHECK(pair.holdings.is_safe(key, at(1)));
  }
  SUBCASE("another node knew it") {
    pair.hold(node_b, tombstone_at(at(2)));
    pair.remove(node_a, value_at(at(1)));
    CHECK(pair.broken() == Invariant::no_live_record_dropped);
  }
  SUBCASE("by a node that is behind and low on disk space") {
    bool is_lost = false;
    SUBCASE("a member has held it") { pair.hold(node_b, value_at(at(1))); }
    SUBCASE("no member has") { is_lost = true; }
    const auto journal = [&](const core::Bytes& lost_key, const core::Stamp& loser) {
      ports::Batch batch;
      batch.conflicts.push_back({lost_key, value_at(loser), tombstone_at(at(3))});
      pair.write(node_b, batch);
    };
    SUBCASE("a member has journaled it") { journal(key, at(1)); }
    SUBCASE("a member has journaled another key of the same command") {
      journal(core::encode_key("other"), at(1));
      is_lost = true;
    }
    SUBCASE("a member has journaled another write") {
      journal(key, at(2));
      is_lost = true;
    }
    pair.set(node_b, Meta::completeness, 5);
    pair.holdings.on_low_disk(node_a);
    pair.set(node_a, Meta::horizon, 5);
    pair.remove(node_a, value_at(at(1)));
    const auto& found = pair.holdings.violations();
    CHECK((!found.empty() && found.back().finding() == Invariant::no_live_record_dropped) ==
          is_lost);
  }
  SUBCASE("at a start") {
    CHECK(check_kept({{key, value_at(at(1))}}, {}, {}, {}).size() == 1);
    CHECK(check_kept({{key, value_at(at(1))}}, {}, {{key, at(1)}}, {}).empty());
    CHECK(check_kept({{key, tombstone_at(at(1))}}, {}, {}, {}).empty());
  }
}

TEST_CASE("an older record must not replace a newer one, not even after a purge") {
  Pair pair;
  for (const auto node : {node_a, node_b}) pair.hold(node, tombstone_at(at(2)));
  pair.set(node_a, Meta::completeness, 5);
  pair.set(node_a, Meta::horizon, 5);
  pair.remove(node_a, tombstone_at(at(2)));
  SUBCASE("unless the bytes went bad") {
    pair.holdings.on_rot(node_a, key);
    pair.hold(node_a, value_at(at(1)));
    CHECK(pair.broken() == Exemption::corrupt_record);
  }
  SUBCASE("or the disk was put back") {
    pair.holdings.on_put_back(node_a, {});
    pair.hold(node_a, value_at(at(1)));
    CHECK(pair.broken() == Finding{});
  }
  SUBCASE("or it joins others, who know nothing of the delete") {
    pair.holdings.forget_purged(node_a);
    CHECK(pair.holdings.is_safe(key, at(2)));
    pair.holdings.on_destroyed(node_b);
    CHECK_FALSE(pair.holdings.is_safe(key, at(2)));
    pair.hold(node_a, value_at(at(1)));
    CHECK(pair.broken() == Exemption::purged_before_join);
  }
  SUBCASE("or the newer one was set aside") {
    CHECK(pair.holdings.on_set_aside(node_b, key, Rank{tombstone_at(at(2)).head}));
    CHECK(pair.holdings.is_rescued(key, at(2)));
    pair.hold(node_b, value_at(at(1)));
    CHECK(pair.broken() == Exemption::rescue_list);
  }
  SUBCASE("but not if another one was set aside") {
    CHECK_FALSE(pair.holdings.on_set_aside(node_b, key, Rank{tombstone_at(at(1)).head}));
    pair.hold(node_b, value_at(at(1)));
    CHECK(pair.broken() == Invariant::nothing_older_comes_back);
  }
  SUBCASE("but not if it joins them with the delete") {
    pair.holdings.forget_purged(node_b);
    pair.hold(node_b, value_at(at(1)));
    CHECK(pair.broken() == Invariant::nothing_older_comes_back);
  }
  SUBCASE("else") {
    pair.hold(node_a, value_at(at(1)));
    CHECK(pair.broken() == Invariant::nothing_older_comes_back);
  }
}

TEST_CASE_FIXTURE(Pair, "a delete that a full node has set aside does not count as purged") {
  for (const auto node : {node_a, node_b}) hold(node, value_at(at(1)));
  set(node_b, Meta::completeness, 5);
  set(node_b, Meta::horizon, 5);
  holdings.on_low_disk(node_a);
  hold(node_a, tombstone_at(at(2)));
  set(node_a, Meta::horizon, 5);
  Finding expected;
  SUBCASE("set aside") { remove(node_a, tombstone_at(at(2)), true); }
  SUBCASE("purged") {
    remove(node_a, tombstone_at(at(2)));
    expected = Invariant::nothing_older_comes_back;
  }
  hold(node_a, value_at(at(1)));
  CHECK(broken() == expected);
}

TEST_CASE_FIXTURE(Pair,
                  "only an unseen write reopens an expired generation, and only for new ones") {
  const core::NodeId absent{12};
  const auto generation = at(1, {});
  const auto store = [&](core::NodeId node, const core::Bytes& record_key, core::Record record) {
    ports::Batch batch;
    batch.records.add_write(record_key, std::nullopt, std::move(record));
    write(node, batch);
  };
  const auto store_field = [&](const char* name, const core::Stamp& stamp) {
    core::Record field{{.stamp = stamp}};
    core::append_generation(field.value, {generation});
    store(node_a, core::encode_element(key, core::Kind::field, name), field);
    return holdings.violations().back().finding();
  };
  for (const auto node : {node_a, node_b})
    store(node, core::encode_key_ttl(key, generation), {{.stamp = at(2), .expiry_ms = 3}});
  set(node_a, Meta::completeness, 5);
  set(node_a, Meta::horizon, 5);
  holdings.on_absent(absent);
  CHECK(store_field("a", at(6)) == Invariant::nothing_expired_comes_back);
  CHECK(store_field("b", at(4, absent)) == Exemption::outlives_purged_delete);
  CHECK(store_field("c", at(7)) == Exemption::outlives_purged_delete);
  CHECK(store_field("d", at(2)) == Invariant::nothing_expired_comes_back);
}

TEST_CASE("an older share may follow a purged one only if its whole sum is taken") {
  const auto share =
      core::encode_share(core::encode_element(key, core::Kind::number, {}), {at(1)}, node_b, 0);
  constexpr auto taken = core::ChangeKind::reset;
  Pair pair;
  const auto hold = [&](core::NodeId node, const core::RecordHead& head) {
    ports::Batch batch;
    batch.records.add_write(share, std::nullopt, {head});
    pair.write(node, batch);
  };
  for (const auto node : {node_a, node_b}) {
    hold(node, {.stamp = at(2), .kind = taken, .amended = at(3)});
  }
  pair.set(node_a, Meta::completeness, 5);
  pair.set(node_a, Meta::horizon, 5);
  core::RecordHead older{.stamp = at(1), .kind = taken, .amended = at(6)};
  Finding expected;
  SUBCASE("taken") {}
  SUBCASE("with a gain") {
    older.kind = core::ChangeKind::increment;
    expected = Invariant::nothing_older_comes_back;
  }
  hold(node_a, older);
  CHECK(pair.broken() == expected);
}

TEST_CASE("an older value may follow a purged delete only if an absent host has ended it") {
  const auto found = [](bool is_absent, std::uint64_t expiry_ms) {
    Pair pair;
    for (const auto node : {node_a, node_b}) pair.hold(node, tombstone_at(at(3)));
    pair.set(node_a, Meta::completeness, 5);
    pair.set(node_a, Meta::horizon, 5);
    if (is_absent) pair.holdings.on_absent(node_b);
    auto older = value_at(at(1));
    older.head.amended = at(2, node_b);
    older.head.expiry_ms = expiry_ms;
    pair.hold(node_a, older);
    return pair.broken();
  };
  CHECK(found(true, 4) == Exemption::outlives_purged_delete);
  CHECK(found(true, 0) == Invariant::nothing_older_comes_back);
  CHECK(found(true, 6) == Invariant::nothing_older_comes_back);
  CHECK(found(false, 4) == Invariant::nothing_older_comes_back);
}

TEST_CASE("a placeholder may drop the amendment of a field only if that has expired for good") {
  const auto found = [](std::uint64_t expiry_ms, const core::Stamp& of_placeholder) {
    Pair pair;
    const auto hold = [&](core::NodeId node, core::Record record) {
      ports::Batch batch;
      batch.records.add_write(core::encode_element(key, core::Kind::field, "f"), std::nullopt,
                              std::move(record));
      pair.write(node, batch);
    };
    auto field = value_at(at(2));
    field.head.amended = at(3);
    field.head.expiry_ms = expiry_ms;
    for (const auto node : {node_a, node_b}) hold(node, field);
    pair.set(node_a, Meta::completeness, 5);
    pair.set(node_a, Meta::horizon, 5);
    hold(node_a, {crdt::placeholder_for({.stamp = of_placeholder})});
    return pair.broken();
  };
  CHECK(found(4, at(2)) == Finding{});
  CHECK(found(6, at(2)) == Invariant::nothing_older_comes_back);
  CHECK(found(4, at(1)) == Invariant::nothing_older_comes_back);
}

TEST_CASE("a horizon passes what a joiner had purged in another cluster, and nothing else") {
  const core::NodeId heir{12};
  Pair pair;
  for (const auto node : {node_a, node_b}) pair.hold(node, tombstone_at(at(2)));
  pair.set(node_a, Meta::completeness, 5);
  pair.set(node_a, Meta::horizon, 5);
  Finding expected;
  SUBCASE("purged") { pair.remove(node_a, tombstone_at(at(2))); }
  SUBCASE("still there") { expected = Invariant::members_hold_what_horizon_passes; }
  pair.holdings.forget_purged(node_a);
  pair.holdings.on_renewed(node_a, heir);
  ports::Batch batch;
  batch.meta.emplace_back(Meta::roster,
                          testing::make_roster({{heir, "a", ""}, {{13}, "c", ""}}).encode());
  pair.write(heir, batch);
  pair.set(heir, Meta::horizon, 7);
  CHECK(pair.broken() == expected);
}

TEST_CASE("a record lost with the power may return, and does not count as held") {
  Pair pair;
  pair.hold(node_a, value_at(at(2)), false);
  CHECK_FALSE(pair.holdings.is_safe(key, at(2)));
  pair.holdings.on_down(node_a, pair.batches[node_a] - 1, true);
  pair.hold(node_a, value_at(at(1)));
  CHECK(pair.broken() == Finding{});
}

TEST_CASE(
    "a record held only by a destroyed node is not safe; under a new id a node keeps its records") {
  Pair pair;
  pair.hold(node_a, value_at(at(1)));
  const core::NodeId heir{12};
  SUBCASE("renewed") {
    pair.holdings.on_renewed(node_a, heir);
    CHECK(pair.holdings.is_safe(key, at(1)));
    pair.holdings.on_destroyed(heir);
    CHECK_FALSE(pair.holdings.is_safe(key, at(1)));
  }
  SUBCASE("destroyed") {
    pair.holdings.on_destroyed(node_a);
    CHECK_FALSE(pair.holdings.is_safe(key, at(1)));
  }
}

}
}
