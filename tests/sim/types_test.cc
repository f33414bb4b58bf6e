// Forged histories and stores: each check of typed keys can fail.

#include <doctest/doctest.h>

#include "core/key.h"
#include "crdt/key_metadata.h"
#include "sim/holdings.h"
#include "sim/metadata_check.h"
#include "sim/type_book.h"
#include "support/writes.h"

namespace starling::sim::types_test {
namespace {

using Act = Command::Act;
using core::Kind;
using crdt::Type;

const auto base = core::encode_key("typed-key");
const Item field{Type::hash, "f"};
const auto field_key = crdt::element_key(base, Kind::field, "f");

core::Stamp stamp_of(std::uint64_t ms, std::size_t host = 0) {
  return {core::Hlc::from_ms(ms), {0x10000 + host}};
}

Finding first_of(const Violations& violations) {
  return violations.empty() ? Finding{} : violations.front().finding();
}

// Each command is stored on its host, synced and acknowledged.
struct Story {
  TypeBook book;
  std::uint64_t ms = 0;

  ports::KeyedRecord run(std::size_t host, const Command& command, KeyView before = {},
                         std::uint64_t end_ms = no_end) {
    ports::KeyedRecord made{
        base, {{.stamp = stamp_of(++ms, host), .tombstone = command.act == Act::erase}}};
    const auto kind = crdt::kind_of(command.item.type);
    if (command.item != Item{} || command.act == Act::add) {
      made.key = crdt::element_key(base, kind, command.item.name);
    }
    if (command.act == Act::add) {
      made.key = core::encode_share(made.key, {stamp_of(1)}, made.record.head.stamp.origin, ms);
      const auto sum = crdt::Decimal::from_integer(static_cast<std::int64_t>(command.amount));
      made.record.value = crdt::Share::of({sum}, {ms}).encode();
    }
    if (command.act == Act::expire) {
      made.key = command.item == field ? core::encode_field_ttl(field_key, stamp_of(ms))
                                       : core::encode_key_ttl(base, stamp_of(ms));
    }
    CommandResult result{true, ms, end_ms, std::move(before)};
    result.after = view_after(command, result);
    book.begin(host, {command});
    book.ran(host, std::array{result});
    store(host, made, true);
    book.acknowledged(host, node::Ack::durable);
    return made;
  }
  void store(std::size_t host, const ports::KeyedRecord& one, bool is_ours = false) {
    ports::Batch batch;
    batch.records = testing::change_list(
        {{.key = one.key, .before = {}, .after = one.record, .is_ours = is_ours}});
    book.on_batch(host, ms, batch, {});
    book.on_synced(host, ms);
  }
  Finding judge(const KeyView& view) const { return first_of(book.check(base, view, 100'000)); }
};

KeyView hash(Writes value, std::uint64_t end_ms = no_end) {
  return {Type::hash, {{"f", value}}, end_ms};
}
KeyView counter(Writes value, std::uint64_t end_ms = no_end) {
  return {Type::string, {{"", value}}, end_ms};
}
constexpr auto miscounted = Invariant::every_increment_counts_once;
constexpr std::uint64_t far_ms = 200'000;

}

TEST_CASE("a field must have its last value, and a delete of its key ends it") {
  Story story;
  story.run(0, {base, Act::put, field, 1});
  story.run(1, {base, Act::put, field, 2});
  CHECK(story.judge(hash(2)) == Finding{});
  CHECK(story.judge(hash(1)) == Invariant::order_of_stamps);
  CHECK(story.judge({}) == Invariant::order_of_stamps);
  story.run(0, {base, Act::erase});
  CHECK(story.judge({}) == Finding{});
  CHECK(story.judge(hash(2)) == Invariant::order_of_stamps);
  story.book.on_disk_lost(0);
  CHECK(story.judge(hash(2)) == Exemption::lost_disk);
  story.run(0, {base, Act::erase});
  CHECK(story.judge(hash(2)) == Invariant::order_of_stamps);
}

TEST_CASE("a write may be lost only while each copy is corrupt or on a lost disk") {
  Story story;
  const auto write = story.run(0, {base, Act::put, field, 1});
  story.store(1, write);
  story.book.on_rot(1, write.key, write.record);
  CHECK(story.judge({}) == Invariant::order_of_stamps);
  story.book.on_disk_lost(0);
  CHECK(story.judge({}) == Exemption::lost_disk);
  story.store(1, write);
  CHECK(story.judge({}) == Invariant::order_of_stamps);
}

TEST_CASE("a removed member must not come back") {
  Story story;
  story.run(0, {base, Act::put, {Type::set, "m"}, 1});
  CHECK(story.judge({Type::set, {{"m", 0}}}) == Finding{});
  story.run(1, {base, Act::erase, {Type::set, "m"}});
  CHECK(story.judge({Type::set, {{"m", 0}}}) == Invariant::order_of_stamps);
}

TEST_CASE("a TTL of a key or field must end what its host has read, and no later creation") {
  for (const auto& scope : {Item{}, field}) {
    Story story;
    story.run(0, {base, Act::put, field, 1});
    story.run(0, {base, Act::expire, scope}, hash(1), 5);
    CHECK(story.judge({}) == Finding{});
    CHECK(story.judge(hash(1)) == Invariant::order_of_stamps);
    story.ms = 5;
    story.run(0, {base, Act::put, field, 2});
    CHECK(story.judge({}) == Invariant::order_of_stamps);
  }
}

TEST_CASE("a write beside an unseen delete must keep the TTL of its key") {
  Story story;
  story.run(0, {base, Act::put, field, 1});
  story.run(0, {base, Act::expire}, hash(1), far_ms);
  story.run(0, {base, Act::erase}, hash(1, far_ms));
  story.run(1, {base, Act::put, field, 2}, hash(1));
  CHECK(story.judge(hash(2, far_ms)) == Finding{});
  CHECK(story.judge(hash(2)) == Invariant::no_key_becomes_immortal);
  story.run(1, {base, Act::expire}, hash(2), far_ms - 1);
  CHECK(story.judge(hash(2, far_ms)) == Invariant::later_ttl_holds);
}

TEST_CASE("a host that has missed an extension ends only its own data") {
  Story story;
  story.run(0, {base, Act::add, {}, 1});
  story.run(0, {base, Act::expire}, counter(1), 2'000);
  story.run(0, {base, Act::expire}, counter(1, 2'000), far_ms);
  story.ms = 3'000;
  story.run(1, {base, Act::add, {}, 2});
  story.run(1, {base, Act::expire}, counter(2), 5'000);
  CHECK(story.judge(counter(1, far_ms)) == Finding{});
  CHECK(story.judge({}) == miscounted);
  CHECK(story.judge(counter(1 + 2, far_ms)) == miscounted);
  // This write must last as long as its host reports.
  story.run(1, {base, Act::add, {}, 4}, counter(1 + 2, far_ms));
  CHECK(story.judge(counter(1 + 4, far_ms)) == Finding{});
  CHECK(story.judge(counter(1, far_ms)) == miscounted);
}

TEST_CASE("only a host that is returning may extend the TTL of a purged field in vain") {
  const auto found = [](bool has_returned, bool is_behind, bool is_purged) {
    Story story;
    const auto write = story.run(0, {base, Act::put, field, 1});
    story.store(1, write);
    story.run(0, {base, Act::expire}, hash(1), 2'000);
    story.ms = 3'000;
    ports::Batch purge;
    purge.removals.push_back({write.key, write.record.head});
    if (is_purged) story.book.on_batch(0, story.ms, purge, {});
    if (has_returned) story.book.on_return(1);
    story.book.set_behind(1, is_behind);
    story.run(1, {base, Act::expire}, hash(1), far_ms);
    return story.judge({});
  };
  CHECK(found(true, true, true) == Exemption::field_stays_expired);
  CHECK(found(false, true, true) == Invariant::order_of_stamps);
  CHECK(found(true, false, true) == Invariant::order_of_stamps);
  CHECK(found(true, true, false) == Invariant::order_of_stamps);
}

TEST_CASE("an absent host's own field may stay expired only if another host has purged it") {
  const auto found = [](std::size_t removed_on) {
    Story story;
    const auto write = story.run(0, {base, Act::put, field, 1});
    story.store(1, write);
    story.run(1, {base, Act::expire}, hash(1), 2'000);
    story.ms = 3'000;
    story.run(0, {base, Act::expire}, hash(1), far_ms);
    ports::Batch purge;
    purge.removals.push_back({write.key, write.record.head});
    story.book.on_batch(removed_on, story.ms, purge, {});
    story.book.note_unsent([](const core::Stamp& one) { return one.origin == stamp_of(1).origin; });
    return story.judge({});
  };
  CHECK(found(1) == Exemption::field_stays_expired);
  CHECK(found(0) == Invariant::order_of_stamps);
}

TEST_CASE("an offline write may outlive only a purged element whose writer had not seen it") {
  const auto found = [](bool is_unsent, bool is_purged, bool was_seen) {
    Story story;
    const auto offline = story.run(0, {base, Act::put, field, 1});
    if (was_seen) story.store(1, offline);
    const auto later = story.run(1, {base, Act::put, field, 2});
    story.run(1, {base, Act::expire}, hash(2), 5);
    story.store(2, later);
    ports::Batch purge;
    purge.removals.push_back({later.key, later.record.head});
    if (is_purged) story.book.on_batch(2, story.ms, purge, {});
    story.store(2, offline);
    story.book.note_unsent([&](const core::Stamp& one) { return is_unsent && one == stamp_of(1); });
    return story.judge(hash(1));
  };
  CHECK(found(true, true, false) == Exemption::outlives_purged_delete);
  CHECK(found(false, true, false) == Invariant::order_of_stamps);
  CHECK(found(true, false, false) == Invariant::order_of_stamps);
  CHECK(found(true, true, true) == Invariant::order_of_stamps);
}

TEST_CASE("an increment may lose the TTL of its value only if that TTL is listed as unsent") {
  const auto found = [](bool is_absent, bool is_marked, Writes read) {
    Story story;
    const auto value = story.run(0, {base, Act::put, {}, 1}, {}, 5);
    story.store(1, story.run(0, {base, Act::add, {}, 2}, counter(1, 5)));
    ports::Batch batch;
    batch.rescues.push_back({core::encode_key_ttl(base, value.record.head.stamp), value.record});
    if (is_marked) story.book.on_batch(0, story.ms, batch, {});
    story.book.note_unsent([&](const core::Stamp&) { return is_absent; });
    return story.judge(counter(read));
  };
  CHECK(found(true, true, 2) == Exemption::counter_ttl_listed);
  CHECK(found(false, true, 2) == miscounted);
  CHECK(found(true, false, 2) == miscounted);
  CHECK(found(true, true, 1 + 2) == Invariant::order_of_stamps);
}

TEST_CASE("a TTL that overtakes the delete of a value is unknown until that delete arrives") {
  Story story;
  story.store(1, story.run(0, {base, Act::put, {}, 1}));
  story.store(0, story.run(1, {base, Act::add, {}, 2}, counter(1)));
  const auto erase = story.run(2, {base, Act::erase}, counter(1));
  const auto expire_and_add = [&](Writes read_by_expire, Writes read_by_add) {
    story.store(1, story.run(0, {base, Act::expire}, counter(read_by_expire), 5'000));
    story.run(1, {base, Act::add, {}, 4}, counter(read_by_add));
    return story.judge({});
  };
  SUBCASE("neither host has the delete") { CHECK(expire_and_add(1 + 2, 1 + 2) == miscounted); }
  SUBCASE("only the host that sets the TTL has it") {
    story.store(0, erase);
    CHECK(expire_and_add(2, 1 + 2) == Finding{});
  }
  SUBCASE("both have it") {
    story.store(0, erase);
    story.store(1, erase);
    CHECK(expire_and_add(2, 2) == miscounted);
  }
}

TEST_CASE("a write after an end that its host had not heard of must be in a journal") {
  Story story;
  story.run(0, {base, Act::add, {}, 1});
  const auto ttl = story.run(0, {base, Act::expire}, counter(1), 5);
  story.ms = 10;
  const auto late = story.run(1, {base, Act::add, {}, 2}, counter(1));
  ports::Batch batch;
  batch.removals = {{late.key, late.record.head}};
  story.book.on_batch(1, 20, batch, {});
  CHECK(first_of(story.book.check_journals(base, {}, 100)) == Invariant::no_loser_in_silence);
  batch.conflicts = {{late.key, late.record, ttl.record}};
  story.book.on_batch(0, 20, batch, {});
  CHECK(story.book.check_journals(base, {}, 100).empty());
}

TEST_CASE("a TTL that an absent host has kept to itself makes no write late") {
  const auto found = [](bool is_absent, bool has_arrived) {
    Story story;
    story.store(1, story.run(0, {base, Act::add, {}, 1}));
    const auto ttl = story.run(0, {base, Act::expire}, counter(1), 5);
    story.ms = 10;
    const auto write = story.run(1, {base, Act::add, {}, 2}, counter(1));
    if (has_arrived) story.store(1, ttl);
    ports::Batch batch;
    batch.removals = {{write.key, write.record.head}};
    story.book.on_batch(1, 20, batch, {});
    story.book.note_unsent([&](const core::Stamp& one) { return is_absent && one == stamp_of(2); });
    return first_of(story.book.check_journals(base, {}, 100));
  };
  CHECK(found(true, false) == Finding{});
  CHECK(found(true, true) == Invariant::no_loser_in_silence);
  CHECK(found(false, false) == Invariant::no_loser_in_silence);
}

TEST_CASE("reads are judged during a run") {
  Story story;
  story.book.expect_no_accidents();
  story.run(0, {base, Act::put, field, 1, true});
  story.book.on_read(1, base, {}, 5);
  REQUIRE(story.book.violations().empty());
  Finding expected;
  SUBCASE("a host has all commands") {
    story.book.on_read(0, base, {}, 5);
    expected = Invariant::order_of_stamps;
  }
  SUBCASE("two such reads differ") {
    story.book.on_read(0, base, hash(1), 5);
    story.book.on_read(0, base, {}, 6);
    expected = Invariant::only_commands_change;
  }
  SUBCASE("a new key has an old TTL") {
    story.book.begin(1, {{base, Act::put, field, 2}});
    story.book.ran(1, std::array{CommandResult{.has_run = true, .after = hash(2, far_ms)}});
    expected = Invariant::command_acts_as_in_redis;
  }
  SUBCASE("a replacement comes before its elements") {
    story.store(0, story.run(1, {base, Act::erase}));
    expected = Invariant::replacement_leaves_no_gap;
  }
  CHECK(first_of(story.book.violations()) == expected);
}

TEST_CASE("an increment counts until a GETSET has seen it, and is collected once") {
  Story story;
  story.run(0, {base, Act::add, {}, 1});
  story.run(1, {base, Act::add, {}, 2});
  story.run(0, {base, Act::put, {}, 4}, counter(1));
  CHECK(story.judge(counter(2 + 4)) == Finding{});
  CHECK(story.judge(counter(4)) == miscounted);
  CHECK(story.judge(counter(1 + 2 + 4)) == miscounted);
  story.run(0, {base, Act::put, {}, 8}, counter(1 + 4));
  CHECK(story.judge(counter(2 + 8)) == miscounted);
  story.book.on_read(0, base, counter(16), 0);
  CHECK(first_of(story.book.violations()) == Invariant::reads_genuine);
}

TEST_CASE("an acknowledged command must have been stored") {
  TypeBook book;
  book.begin(0, {{base, Act::put, field, 1}});
  book.ran(0, std::array{CommandResult{.has_run = true, .after = hash(1)}});
  book.acknowledged(0, node::Ack::fast);
  CHECK(first_of(book.violations()) == Invariant::no_write_lost);
}

TEST_CASE("a field that loses to a delete or to another type must be in a journal") {
  Story story;
  const auto loser = story.run(0, {base, Act::put, field, 1});
  KeyView view;
  bool is_seen = false;
  ports::KeyedRecord winner;
  SUBCASE("a delete") { winner = story.run(1, {base, Act::erase}); }
  SUBCASE("a delete that has seen it: the entry is false") {
    is_seen = true;
    story.store(1, loser);
    winner = story.run(1, {base, Act::erase});
  }
  SUBCASE("another type") {
    winner = story.run(1, {base, Act::put, {Type::set, "m"}, 2});
    view = {Type::set, {{"m", 0}}};
  }
  CHECK(first_of(story.book.check_journals(base, view, 100)) ==
        (is_seen ? Finding{} : Invariant::no_loser_in_silence));
  ports::Batch batch;
  batch.conflicts = {{loser.key, loser.record, winner.record}};
  story.book.on_batch(0, 9, batch, {});
  CHECK(story.book.check_journals(base, view, 100).empty());
  CHECK(first_of(story.book.violations()) ==
        (is_seen ? Exemption::false_delete_conflict : Finding{}));
}

TEST_CASE(
    "a node may remove an element only if its base record ends it, and never takes it again") {
  const core::NodeId node{1};
  const core::Record element{{.stamp = stamp_of(5)}};
  ports::Batch write;
  write.records = testing::change_list({{field_key, {}, element}});
  ports::Batch removal;
  removal.removals = {{field_key, element.head}};
  const auto violation_after = [&](std::uint64_t deleted_at_ms, const ports::Batch& last) {
    ports::Batch erase;
    erase.records =
        testing::change_list({{base, {}, {{.stamp = stamp_of(deleted_at_ms), .tombstone = true}}}});
    Holdings holdings;
    std::uint64_t number = 0;
    for (const auto& batch : {write, erase, removal, last})
      holdings.on_batch(node, ++number, batch);
    return first_of(holdings.violations());
  };
  CHECK(violation_after(6, {}) == Finding{});
  CHECK(violation_after(4, {}) == Invariant::no_live_record_dropped);
  CHECK(violation_after(6, write) == Invariant::nothing_dead_comes_back);
}

TEST_CASE("the key metadata and the order of scores must be what the records say") {
  const auto member = crdt::element_key(base, Kind::scored, "m");
  const auto index_key = [](double score, std::uint64_t epoch = 0) {
    return crdt::index_key(crdt::begin_of_index(base, epoch, Kind::scored),
                           crdt::rank_of_score(score), "m");
  };
  const core::Generation generation{{{1}, {}}};
  const auto scored = [&](double score) {
    return crdt::element_value(generation, "m", crdt::encode_score(score));
  };
  crdt::KeyMetadata entry;
  entry.counts.generations = {{.generation = generation, .lasting = 1}};
  entry.of(Type::zset).count = 1;
  Stored stored{{{member, {{.stamp = stamp_of(5)}, scored(2)}}},
                {{index_key(2), {}}, {core::metadata_key(base), {{}, entry.encode()}}}};
  REQUIRE(check_metadata(0, stored).empty());
  REQUIRE(check_swept(0, stored).empty());
  CHECK(first_of(check_gone(0, stored, base)) == Invariant::ended_key_leaves_nothing);
  SUBCASE("no entry") { stored.derived.erase(core::metadata_key(base)); }
  SUBCASE("a wrong count") {
    stored.records[crdt::element_key(base, Kind::member, "m")].head.stamp = stamp_of(6);
  }
  SUBCASE("a wrong score") { stored.records[member].value = scored(3); }
  SUBCASE("an old order") { stored.derived[index_key(2, 7)]; }
  SUBCASE("a deleted member") {
    stored.records[base].head = {.stamp = stamp_of(6), .tombstone = true};
  }
  CHECK(check_metadata(0, stored).size() + check_swept(0, stored).size() > 0);
}

}
