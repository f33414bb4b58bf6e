// Each check must be able to fail: forged histories, each with one broken promise.

#include "sim/checkers.h"

#include <doctest/doctest.h>

#include "core/key.h"
#include "crdt/element.h"
#include "sim/conflict_book.h"
#include "sim/leaks.h"
#include "sim/sibling_book.h"
#include "sim/stamp_book.h"
#include "support/writes.h"

namespace starling::sim::checkers_test {
namespace {

const core::NodeId node_a{10};
const core::NodeId node_b{11};
const core::Bytes key = core::encode_key("key");
const core::Bytes other_key = core::encode_key("other");

core::Stamp at(std::uint64_t ms, core::NodeId origin = node_a) {
  return {core::Hlc::from_ms(ms), origin};
}

core::Record value_at(const core::Stamp& stamp, std::uint64_t write) {
  const auto value = value_of(write);
  return {{stamp, merkle::value_hash(value), false}, value, false};
}

core::Record tombstone_at(const core::Stamp& stamp) { return {{stamp, 0, true}, {}, false}; }

ports::Batch batch_of(core::Bytes name, core::Record record) {
  ports::Batch batch;
  batch.records.add_write(std::move(name), std::nullopt, std::move(record));
  return batch;
}

// Builds a history in which each write has its own batch.
struct Story {
  History history;
  std::uint64_t batches = 0;

  std::uint64_t put(const core::Stamp& stamp, node::Ack level = node::Ack::durable) {
    const auto id = history.begin({0, key, false, level});
    written(id, value_at(stamp, id));
    return id;
  }
  std::uint64_t erase(const core::Stamp& stamp, node::Ack level = node::Ack::durable) {
    const auto id = history.begin({0, key, true, level});
    written(id, tombstone_at(stamp));
    return id;
  }
  void written(std::uint64_t id, core::Record record) {
    history.ran(id);
    history.on_batch(0, batch_of(key, std::move(record)));
    history.acknowledged(id, ++batches);
  }
};

using Findings = std::vector<Finding>;
Findings broken(const Violations& violations) {
  Findings findings;
  for (const auto& violation : violations) findings.push_back(violation.finding());
  return findings;
}

TEST_CASE("a third share of one node in one counter is found") {
  const auto counter = core::encode_element(key, core::Kind::number, {});
  Contents contents;
  for (const std::uint64_t series : {1, 2}) {
    for (const auto node : {node_a, node_b})
      contents[core::encode_share(counter, {}, node, series)];
  }
  CHECK(check_shares(contents).empty());
  contents[core::encode_share(counter, {}, node_a, 3)];
  CHECK(check_shares(contents).size() == 1);
}

TEST_CASE("a correct history breaks no promise") {
  Story story;
  story.put(at(1));
  story.erase(at(2));
  const auto last = story.put(at(3));
  CHECK(check_promises(story.history, {{key, value_at(at(3), last)}}, {}).empty());
  CHECK(check_answers(story.history).empty());
}

TEST_CASE("a lost write is found, whether the key is missing or has an older record") {
  Story story;
  const auto first = story.put(at(1));
  story.put(at(2));
  CHECK(broken(check_promises(story.history, {}, {})) == Findings{Invariant::no_write_lost});
  CHECK(broken(check_promises(story.history, {{key, value_at(at(1), first)}}, {})) ==
        Findings{Invariant::no_write_lost});
}

TEST_CASE("a deleted value that came back and a lost tombstone are found") {
  Story story;
  const auto first = story.put(at(1));
  story.erase(at(2));
  CHECK(broken(check_promises(story.history, {{key, value_at(at(1), first)}}, {})) ==
        Findings{Invariant::no_delete_undone});
  CHECK(broken(check_promises(story.history, {}, {})) == Findings{Invariant::no_delete_undone});
}

TEST_CASE("a fast write may be lost to a power failure before its sync, a durable one never") {
  for (const auto level : {node::Ack::fast, node::Ack::durable}) {
    Story story;
    story.put(at(1), level);
    story.history.on_down(0, 0);
    const auto found = broken(check_promises(story.history, {}, {}));
    CHECK(found == (level == node::Ack::fast ? Findings{Exemption::power_loss}
                                             : Findings{Invariant::no_write_lost}));
  }
  // A write that is still on the disk is not excused.
  Story story;
  story.put(at(1), node::Ack::fast);
  story.history.on_down(0, 1);
  CHECK(broken(check_promises(story.history, {}, {})) == Findings{Invariant::no_write_lost});
}

TEST_CASE(
    "an exemption counts only if its write is missing, and covers no other write of the key") {
  Story story;
  story.put(at(1));
  const auto last = story.put(at(2));
  story.history.lose(Exemption::lost_disk, [&](const Write& write) { return write.id == last; });
  CHECK(check_promises(story.history, {{key, value_at(at(2), last)}}, {}).empty());
  CHECK(broken(check_promises(story.history, {}, {})) ==
        Findings{Exemption::lost_disk, Invariant::no_write_lost});
}

TEST_CASE("a journal must have the loser exactly if the winner had not seen it") {
  const auto found = [](bool is_seen, bool is_journaled) {
    const auto loser = value_at(at(1), 1);
    const auto winner = value_at(at(2, node_b), 2);
    ConflictBook book;
    ports::Batch batch;
    batch.records.add_write(key, is_seen ? std::optional{loser.head} : std::nullopt, winner)
        .is_ours = true;
    book.on_batch(1, batch, {});
    batch.records = testing::change_list({{key, loser.head, winner}});
    if (is_journaled) batch.conflicts = {{key, loser, winner}};
    book.on_batch(0, batch, {});
    return broken(book.violations());
  };
  CHECK(found(false, true).empty());
  CHECK(found(true, false).empty());
  CHECK(found(false, false) == Findings{Invariant::no_loser_in_silence});
  CHECK(found(true, true) == Findings{Exemption::false_conflict});
}

void store_in(ConflictBook& book, std::size_t host, const testing::Write& write) {
  ports::Batch batch;
  testing::add_write(batch.records, write);
  book.on_batch(host, batch, {});
}

TEST_CASE("a write needs no journal entry if the winner's host held it until an equal one won") {
  const auto found = [](bool was_held) {
    const auto loser = value_at(at(1), 1);
    const auto equal = value_at(at(2, node_b), 1);
    const auto winner = tombstone_at(at(3, core::NodeId{0x30000}));
    ConflictBook book;
    if (was_held) store_in(book, 0, {key, {}, loser});
    store_in(book, 0, {key, was_held ? std::optional{loser.head} : std::nullopt, equal});
    store_in(book, 0, {.key = key, .before = equal.head, .after = winner, .is_ours = true});
    store_in(book, 1, {key, loser.head, winner});  // The equal write never reaches this host.
    return broken(book.violations());
  };
  CHECK(found(true).empty());
  CHECK(found(false) == Findings{Invariant::no_loser_in_silence});
}

TEST_CASE("a write needs no journal entry if a write that had replaced it has one") {
  const auto found = [](bool is_successor_journaled) {
    const auto loser = value_at(at(1), 1);
    const auto successor = value_at(at(2), 2);
    const auto winner = value_at(at(3, node_b), 4);
    ConflictBook book;
    store_in(book, 0, {.key = key, .before = loser.head, .after = successor, .is_ours = true});
    ports::Batch batch;
    batch.conflicts = {{key, successor, winner}};
    if (is_successor_journaled) book.on_batch(0, batch, {});
    store_in(book, 1, {key, loser.head, winner});  // The successor never reaches this host.
    return broken(book.violations());
  };
  CHECK(found(true).empty());
  CHECK(found(false) == Findings{Invariant::no_loser_in_silence});
}

TEST_CASE("below the horizon, an element that had expired elsewhere may lack a journal entry") {
  const auto found = [](std::uint64_t expiry_ms, std::uint64_t horizon_ms) {
    const auto field = core::encode_element(key, core::Kind::field, "f");
    const core::Generation generation{at(1, {})};
    const core::Record loser{{at(2), 1}, crdt::element_value(generation, "f", "old")};
    const core::Record winner{{at(9, node_b), 2}, crdt::element_value(generation, "f", "new")};
    ConflictBook book;
    store_in(book, 0, {field, {}, loser});
    store_in(
        book, 0,
        {core::encode_key_ttl(key, generation.id), {}, {{.stamp = at(3), .expiry_ms = expiry_ms}}});
    store_in(book, 0, {field, loser.head, winner});
    ports::Batch batch;
    testing::add_write(batch.records, {field, loser.head, winner});
    book.on_batch(1, batch, {}, core::Hlc::from_ms(horizon_ms));
    return broken(book.violations());
  };
  CHECK(found(4, 5) == Findings{Exemption::deleted_meanwhile});
  CHECK(found(4, 1) == Findings{Invariant::no_loser_in_silence});
  CHECK(found(60'000, 5) == Findings{Invariant::no_loser_in_silence});
}

TEST_CASE("an element needs no journal entry if the winner had seen the DEL that removed it") {
  const auto found = [](bool has_seen_delete) {
    const auto field = core::encode_element(key, core::Kind::field, "f");
    const auto loser = tombstone_at(at(1));
    const auto deleted = tombstone_at(at(2));
    const auto winner = value_at(at(3, node_b), 2);
    ConflictBook book;
    store_in(book, 0, {.key = field, .before = {}, .after = loser, .is_ours = true});
    store_in(book, 0, {.key = key, .before = {}, .after = deleted, .is_ours = true});
    if (has_seen_delete) store_in(book, 1, {key, {}, deleted});
    store_in(book, 1, {.key = field, .before = {}, .after = winner, .is_ours = true});
    store_in(book, 2, {field, loser.head, winner});  // Before the DEL reaches this host.
    return broken(book.violations());
  };
  CHECK(found(true).empty());
  CHECK(found(false) == Findings{Invariant::no_loser_in_silence});
}

TEST_CASE("a writer may have seen an element that a DEL removed before it was stored") {
  const auto found = [](bool has_delete, bool names_element) {
    const auto field = core::encode_element(key, core::Kind::field, "f");
    const auto loser = tombstone_at(at(1));
    const auto successor = tombstone_at(at(2));
    auto winner = value_at(at(4, node_b), 2);
    if (names_element) winner.context = {successor.head.stamp};
    ConflictBook book;
    store_in(book, 0, {.key = field, .before = {}, .after = loser, .is_ours = true});
    store_in(book, 0, {.key = field, .before = loser.head, .after = successor, .is_ours = true});
    if (has_delete) store_in(book, 1, {key, {}, tombstone_at(at(3))});
    store_in(book, 1, {.key = field, .before = {}, .after = winner, .is_ours = true});
    store_in(book, 2, {field, loser.head, winner});
    return broken(book.violations());
  };
  CHECK(found(true, true).empty());
  CHECK(found(true, false) == Findings{Invariant::no_loser_in_silence});
  CHECK(found(false, true) == Findings{Invariant::no_loser_in_silence});
}

TEST_CASE("a writer has seen those of its earlier writes that are on its old disk") {
  const auto found = [](bool is_on_disk) {
    const auto loser = value_at(at(1), 1);
    const auto earlier = value_at(at(2, node_b), 2);
    const auto equal = value_at(at(3, core::NodeId{99}), 2);
    const auto winner = value_at(at(4, node_b), 4);
    ConflictBook book;
    store_in(book, 1, {.key = key, .before = loser.head, .after = earlier, .is_ours = true});
    book.on_new_disk(1, is_on_disk ? Contents{{key, earlier}} : Contents{});
    store_in(book, 1, {key, is_on_disk ? std::optional{earlier.head} : std::nullopt, equal});
    store_in(book, 1, {.key = key, .before = equal.head, .after = winner, .is_ours = true});
    store_in(book, 0, {key, loser.head, winner});
    return broken(book.violations());
  };
  CHECK(found(true).empty());
  CHECK(found(false) == Findings{Invariant::no_loser_in_silence});
}

TEST_CASE("of two writes to a key in one batch, only the last one must be present") {
  Story story;
  const auto first = story.history.begin({0, key, false, node::Ack::durable});
  const auto second = story.history.begin({0, key, false, node::Ack::durable});
  story.history.ran(first);
  story.history.ran(second);
  auto batch = batch_of(key, value_at(at(1), first));
  batch.records.add_write(key, std::nullopt, value_at(at(2), second));
  story.history.on_batch(0, batch);
  story.history.acknowledged(first, 1);
  story.history.acknowledged(second, 1);
  CHECK(check_promises(story.history, {{key, value_at(at(2), second)}}, {}).empty());
  CHECK(broken(check_promises(story.history, {{key, value_at(at(1), first)}}, {})) ==
        Findings{Invariant::no_write_lost});
}

TEST_CASE("a write that was acknowledged and never reached a batch is found") {
  Story story;
  const auto id = story.history.begin({0, key, false, node::Ack::fast});
  story.history.acknowledged(id, 0);
  CHECK(broken(check_promises(story.history, {}, {})) == Findings{Invariant::no_write_lost});
}

TEST_CASE("a value, tombstone, key or stamp that no client wrote is found") {
  Story story;
  const auto id = story.put(at(1));
  const Findings genuine{Invariant::records_genuine};
  const auto with = [&](const core::Bytes& name, core::Record record) {
    return broken(
        check_promises(story.history, {{key, value_at(at(1), id)}, {name, std::move(record)}}, {}));
  };
  CHECK(with(other_key, value_at(at(1), id)) == genuine);
  CHECK(with(other_key, value_at(at(1), 999)) == genuine);
  CHECK(with(other_key, tombstone_at(at(9))) == genuine);
  auto invented = value_at(at(1), id);
  invented.value = "no value of ours";
  CHECK(with(other_key, invented) == genuine);
  CHECK(broken(check_promises(story.history, {{key, value_at(at(5), id)}}, {})) == genuine);
}

TEST_CASE("a refused write that took effect is found") {
  Story story;
  const auto id = story.history.begin({0, key, false, node::Ack::fast});
  story.history.refused(id);
  CHECK(broken(check_promises(story.history, {{key, value_at(at(1), id)}}, {})) ==
        Findings{Invariant::refused_stays_refused});
}

TEST_CASE("a call without a reply is found, unless its host died") {
  Story story;
  story.history.begin({0, key, false, node::Ack::fast});
  CHECK(broken(check_answers(story.history)) == Findings{Invariant::calls_are_answered});
  story.history.on_down(0, 0);
  CHECK(check_answers(story.history).empty());
}

TEST_CASE(
    "a wrong root, different roots of equal data and equal roots of different data are found") {
  const merkle::DigestKey digest{"secret"};
  const auto summary = [&](const Contents& contents) {
    merkle::Summary sum;
    for (const auto& [name, record] : contents) sum += digest.item(name, record.head);
    return sum;
  };
  const Contents one{{key, value_at(at(1'000), 1)}};
  const Contents two{{key, value_at(at(1'000), 1)}, {other_key, value_at(at(1'001), 2)}};
  const core::Cut cut{5};
  const auto check = [&](std::vector<View> views) { return broken(check_roots(digest, views)); };

  CHECK(check({{0, cut, {}, summary(one), one}, {1, cut, {}, summary(one), one}}).empty());
  CHECK(check({{0, cut, {}, summary(one), one}, {1, cut, {}, summary(two), two}}).empty());
  CHECK(check({{0, cut, {}, summary(two), one}}) == Findings{Invariant::root_is_sum});
  CHECK(check({{0, cut, {}, summary(one), one}, {1, cut, {}, summary(two), one}}) ==
        Findings{Invariant::root_is_sum, Invariant::equal_data_equal_roots});
  CHECK(check({{0, cut, {}, summary(one), one}, {1, cut, {}, summary(one), two}}) ==
        Findings{Invariant::root_is_sum, Invariant::equal_data_equal_roots});
  // Views at different cuts are not compared, and views that are not settled are not checked.
  CHECK(check({{0, cut, {}, summary(one), one}, {1, {6}, {}, summary(two), two}}).empty());
  CHECK(check({{0, {0}, {}, summary(two), one}}).empty());
}

TEST_CASE("a repair between equal hosts is found, whatever its result") {
  node::Status before;
  CHECK(check_no_repair(before, before).empty());
  const auto found = [&](auto change) {
    auto after = before;
    change(after);
    return broken(check_no_repair(before, after)) == Findings{Invariant::no_repair_when_equal};
  };
  CHECK(found([](node::Status& status) { ++status.counters.sessions_equal; }));
  CHECK(found([](node::Status& status) { ++status.counters.sessions_repaired; }));
  CHECK(found([](node::Status& status) { ++status.counters.sessions_failed; }));
  CHECK(found([](node::Status& status) { ++status.counters.exchanged_in; }));
  CHECK(found([](node::Status& status) { ++status.counters.exchanged_out; }));
  CHECK(found([](node::Status& status) { status.sessions_open = 1; }));
}

TEST_CASE("reads of older versions and of values that no client wrote are found") {
  Story story;
  const auto first = story.put(at(1));
  const auto second = story.put(at(2));
  ReadBook reads;
  reads.on_read(story.history, 0, key, value_of(second));
  reads.on_read(story.history, 1, key, value_of(first));  // Another host may be behind.
  CHECK(reads.violations().empty());
  reads.on_read(story.history, 0, key, value_of(first));
  CHECK(broken(reads.violations()) == Findings{Invariant::reads_rise});

  ReadBook after_power_loss;
  after_power_loss.on_read(story.history, 0, key, value_of(second));
  after_power_loss.on_loss(0, Exemption::power_loss);
  after_power_loss.on_read(story.history, 0, key, value_of(first));
  after_power_loss.on_read(story.history, 0, key, value_of(second));
  after_power_loss.on_read(story.history, 0, key, value_of(first));
  CHECK(broken(after_power_loss.violations()) ==
        Findings{Exemption::power_loss, Invariant::reads_rise});

  ReadBook invented;
  invented.on_read(story.history, 0, other_key, value_of(first));
  CHECK(broken(invented.violations()) == Findings{Invariant::reads_genuine});
}

TEST_CASE("one stamp for two records is found, on one host or across hosts") {
  StampBook book;
  book.on_batch(0, node_a, 1, batch_of(key, value_at(at(5), 1)));
  book.on_batch(1, node_b, 1, batch_of(key, value_at(at(5), 1)));
  CHECK(book.violations().empty());
  book.on_batch(1, node_b, 2, batch_of(other_key, value_at(at(5), 2)));
  CHECK(broken(book.violations()) == Findings{Invariant::stamps_unique});
}

TEST_CASE("a rumour that leaves before the sync of its batch is found") {
  StampBook book;
  book.on_batch(0, node_a, 2, batch_of(key, value_at(at(5), 1)));
  book.on_rumour(0, at(5), 2);
  CHECK(book.violations().empty());
  book.on_rumour(0, at(5), 1);
  CHECK(broken(book.violations()) == Findings{Invariant::rumours_are_durable});
}

TEST_CASE("a stamp that does not rise is found, also over a restart") {
  StampBook book;
  book.on_batch(0, node_a, 1, batch_of(key, value_at(at(5), 1)));
  book.on_down(0, node_a, 1, false);
  book.on_batch(0, node_a, 2, batch_of(other_key, value_at(at(4), 2)));
  CHECK(broken(book.violations()) == Findings{Invariant::stamps_rise});
}

TEST_CASE(
    "a stamp below one that was sent before a power loss is found, whenever that record arrives") {
  for (const bool arrives_late : {false, true}) {
    StampBook book;
    const auto told = batch_of(key, value_at(at(5), 1));
    book.on_batch(0, node_a, 1, told);
    if (!arrives_late) book.on_batch(1, node_b, 1, told);
    book.on_down(0, node_a, 0, true);
    book.on_batch(0, node_a, 1, batch_of(other_key, value_at(at(4), 2)));
    if (arrives_late) book.on_batch(1, node_b, 1, told);
    CHECK(broken(book.violations()) == Findings{Invariant::stamps_rise});
  }
}

TEST_CASE("a stamp may be issued again after a power loss if no other host saw its record") {
  const auto again = [](bool was_seen, bool was_synced) {
    StampBook book;
    book.on_batch(0, node_a, 1, batch_of(key, value_at(at(5), 1)));
    if (was_seen) book.on_batch(1, node_b, 1, batch_of(key, value_at(at(5), 1)));
    if (was_synced) book.on_synced(0, 1);
    book.on_down(0, node_a, was_synced ? 1 : 0, true);
    book.on_batch(0, node_a, 1, batch_of(other_key, value_at(at(5), 2)));
    return broken(book.violations());
  };
  CHECK(again(false, false).empty());
  CHECK(again(true, false) == Findings{Invariant::stamps_unique});
  CHECK(again(false, true) == Findings{Invariant::stamps_unique});
}

TEST_CASE("a record with a reissued stamp is not mistaken for the lost one") {
  StampBook book;
  book.on_batch(0, node_a, 1, batch_of(key, value_at(at(5), 1)));
  book.on_down(0, node_a, 0, true);
  book.on_batch(0, node_a, 1, batch_of(key, value_at(at(4), 2)));
  const auto reissued = batch_of(other_key, value_at(at(5), 3));
  book.on_batch(0, node_a, 2, reissued);
  book.on_batch(1, node_b, 1, reissued);
  CHECK(book.violations().empty());
}

TEST_CASE("only records that the horizon has passed may be missing") {
  Story story;
  story.put(at(1));
  story.erase(at(2));
  const auto gone = [&](std::uint64_t horizon_ms) {
    return check_promises(story.history, {}, core::Hlc::from_ms(horizon_ms));
  };
  CHECK(broken(gone(1)) == Findings{Invariant::no_delete_undone});
  CHECK(gone(2).empty());
  story.put(at(3));
  CHECK(broken(gone(9)) == Findings{Invariant::no_write_lost});
}

TEST_CASE("an older value after a purged delete is a delete undone") {
  Story story;
  const auto first = story.put(at(1));
  story.erase(at(2));
  CHECK(broken(check_promises(story.history, {{key, value_at(at(1), first)}},
                              core::Hlc::from_ms(9))) == Findings{Invariant::no_delete_undone});
}

TEST_CASE("a purgeable record that is still present is found") {
  const Contents contents{{key, tombstone_at(at(2))}};
  CHECK(check_purged(0, contents, core::Hlc::from_ms(1)).empty());
  CHECK(broken(check_purged(0, contents, core::Hlc::from_ms(2))) ==
        Findings{Invariant::purgeable_records_are_purged});
  const Contents values{{key, value_at(at(2), 1)}};
  CHECK(check_purged(0, values, core::Hlc::from_ms(2)).empty());
}

TEST_CASE("a wrong count of records is found") {
  const Contents contents{{key, value_at(at(2), 1)},
                          {core::encode_key("a", 1), value_at(at(2), 1)},
                          {core::encode_key("b", 1), tombstone_at(at(2))}};
  node::Status status;
  status.live_records = {1, 1};
  CHECK(check_counts(status, contents).empty());
  status.live_records = {1, 2};
  CHECK(broken(check_counts(status, contents)) == Findings{Invariant::records_are_counted});
}

TEST_CASE("a host that is behind and sends records below the horizon is found") {
  node::Status giver;
  giver.horizon = core::Hlc::from_ms(5);
  giver.is_current = false;
  const auto gives = [&](core::Record record) {
    return broken(check_gives(giver, std::vector{ports::KeyedRecord{key, std::move(record)}}));
  };
  const Findings found{Invariant::host_behind_sends_nothing_old};
  CHECK(gives(value_at(at(5), 1)) == found);
  CHECK(gives(tombstone_at(at(5))) == found);
  CHECK(gives(value_at(at(6), 1)).empty());
  giver.is_current = true;
  CHECK(gives(value_at(at(5), 1)).empty());
}

TEST_CASE("a host that all members have shut out reads nothing that is written later") {
  using std::chrono_literals::operator""s;
  const core::Instant noon{};
  const auto write = [](const core::Stamp& stamp, bool is_ours) {
    ports::Batch batch;
    batch.records.add_write(key, {}, value_at(stamp, 1)).is_ours = is_ours;
    return batch;
  };
  Leaks leaks;
  leaks.on_batch(0, write(at(1), true), noon);
  leaks.on_shut_out(2, noon + 1s);
  leaks.on_batch(0, write(at(2), true), noon + 2s);

  leaks.on_batch(2, write(at(1), false), noon + 3s);
  leaks.on_batch(1, write(at(2), false), noon + 3s);
  CHECK(leaks.violations().empty());
  leaks.on_batch(2, write(at(2), false), noon + 3s);
  CHECK(broken(leaks.violations()) == Findings{Invariant::strangers_read_nothing});

  leaks.on_batch(3, write(at(3), true), noon + 4s, true);  // By a host that was forgotten, too.
  leaks.on_batch(2, write(at(3), false), noon + 5s);
  leaks.on_let_in(2);
  leaks.on_batch(2, write(at(2), false), noon + 5s);
  CHECK(broken(leaks.violations()) ==
        Findings{Invariant::strangers_read_nothing, Exemption::unheard_expulsion});

  // Only a new id that the thief got before all knew the new key excuses a read.
  const auto excuse_of_read = [&] {
    leaks.on_batch(2, write(at(2), false), noon + 6s);
    return leaks.violations().back().excuse;
  };
  leaks.set_admitted(2, true);
  leaks.on_shut_out(2, noon + 1s);
  CHECK(excuse_of_read() == Excuse{Exemption::admitted_by_stolen_key});
  leaks.set_admitted(2, false);
  leaks.set_admitted(2, true);
  CHECK_FALSE(excuse_of_read().has_value());
}

TEST_CASE("only a forgotten member can have ended a value that stays") {
  Story story;
  const auto first = story.put(at(1));
  const auto value = value_at(at(1), first);
  auto ended = value;
  ended.head.amend(core::ChangeKind::ttl_change, at(2));
  ended.head.expiry_ms = 3;
  const auto id = story.history.begin({0, key, false, node::Ack::durable, true});
  story.written(id, ended);
  const Contents left{{key, value}};
  const auto horizon = core::Hlc::from_ms(9);
  CHECK(broken(check_promises(story.history, left, horizon)) == Findings{Invariant::no_write_lost});
  CHECK(broken(check_promises(story.history, left, horizon, {}, {node_a})) ==
        Findings{Exemption::ttl_of_forgotten_host});
  CHECK(broken(check_promises(story.history, left, at(1).hlc, {}, {node_a})) ==
        Findings{Invariant::no_write_lost});
}

TEST_CASE("under a conflict rule, only what nobody had seen or set aside is lost") {
  const auto ruled = core::encode_key("key-2");
  SiblingBook book;
  book.on_batch(0, batch_of(ruled, value_at(at(1), 1)));  // Another host has written it.
  CHECK(broken(book.check({}, {})) == Findings{Invariant::rules_see_unseen_writes});
  CHECK(broken(book.check({}, {{ruled, at(1)}})) == Findings{Exemption::rescue_list});
  CHECK(book.check({{ruled, value_at(at(1), 1)}}, {}).empty());
}

TEST_CASE("under a conflict rule, an inherited mark is traced to the write that first had it") {
  const auto ruled = core::encode_key("key-2");
  SiblingBook book;
  for (const auto& [ms, mark] : {std::pair{10U, 5U}, {11, 5}, {12, 8}}) {
    auto record = value_at(at(ms), ms);
    record.context = {at(mark, {})};
    ports::Batch batch;
    batch.records.add_write(ruled, std::nullopt, std::move(record)).is_ours = true;
    book.on_batch(0, batch);
  }
  CHECK(book.source_of_mark({ruled, at(11)}, at(4)) == at(10));
  CHECK(book.source_of_mark({ruled, at(11)}, at(6)) == at(11));
  CHECK(book.source_of_mark({ruled, at(12)}, at(4)) == at(12));
}

TEST_CASE("under a conflict rule, only a synced copy saves a write from a lost disk") {
  const auto ruled = core::encode_key("key-2");
  const auto record = value_at(at(1), 1);
  SiblingBook book;
  book.on_batch(0, batch_of(ruled, record));
  book.on_batch(1, batch_of(ruled, record));
  book.on_disk_lost(0, {});
  book.on_start(1, {{ruled, record}});
  CHECK(broken(book.check({}, {})) == Findings{Invariant::rules_see_unseen_writes});
  book.on_start(1, {});
  CHECK(broken(book.check({}, {})) == Findings{Exemption::lost_disk});
}

TEST_CASE("under a conflict rule, a loss is blamed on the winner that removed the write") {
  const auto ruled = core::encode_key("key-2");
  const auto loser = value_at(at(1), 1);
  const auto record_key = core::encode_sibling(ruled, at(1).origin);
  const auto beaten_by = [&](const core::Stamp& winner, ports::Batch batch) {
    auto& entry = batch.conflicts.emplace_back();
    entry.key = ruled;
    entry.record = loser;
    entry.winner = value_at(winner, 2);
    return batch;
  };
  ports::Batch removal;
  removal.removals.push_back({record_key, loser.head});
  SiblingBook book;
  book.on_batch(0, beaten_by(at(2), batch_of(record_key, loser)));
  book.on_batch(0, beaten_by(at(3), removal));
  book.on_batch(1, beaten_by(at(4), {}));
  CHECK(book.check({}, {}).at(0).other == at(3));
}

}
}
