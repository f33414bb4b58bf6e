// Strings in a map, with a recorder. tests/model/past_test.cc has the other types, on real
// replicas.

#include <doctest/doctest.h>

#include "crdt/generations.h"
#include "crdt/stub.h"
#include "history/item.h"
#include "history/query.h"
#include "history/recorder.h"
#include "merkle/hash.h"
#include "support/fake_store.h"

namespace starling::history::history_test {
namespace {

constexpr std::uint64_t midnight = 20'000 * day_seconds;
constexpr core::NodeId here{1};
constexpr core::NodeId other{2};

constexpr core::Cut second(std::uint64_t number) { return {midnight + number}; }

struct Strings {
  explicit Strings(std::uint64_t busy_rows = limits::busy_rows) : recorder{{true, busy_rows}} {
    go_to(0);
  }

  // Further writes lie just after this cut.
  void go_to(std::uint64_t number, bool has_free_space = true) {
    recorder.set_now(now = core::end_of(second(number)), {}, has_free_space);
  }

  // An empty value deletes the key.
  void set(core::BytesView name, const core::Bytes& value, core::NodeId by = here,
           core::Context context = {}) {
    const auto key = core::encode_key(name);
    ++now.value;
    const core::Record after{
        {{now, by}, value.empty() ? 0 : merkle::value_hash(value), value.empty()},
        value,
        false,
        context};
    write(key, after);
  }

  // Adds 1 to this node's share of the counter "k".
  void increment(const core::Stamp& generation) {
    const auto number = core::encode_element(core::encode_key("k"), core::Kind::number, {});
    const auto key = core::encode_share(number, {generation}, here, 0);
    auto share = store.read(key, ports::Want::values).record;
    ++now.value;
    if (share.value.empty()) share.head.stamp = {now, here};
    share.head.amend(core::ChangeKind::increment,
                     share.value.empty() ? core::Stamp{} : core::Stamp{now, here});
    share.value = crdt::incremented(
        share.value,
        {core::Kind::number, {crdt::Decimal::from_integer(1)}, now, {share.head.stamp.hlc}, 1}, {});
    share.head.value_hash = merkle::value_hash(share.value);
    write(key, share);
  }

  void set_ttl(const core::Stamp& generation, std::uint64_t end_ms) {
    ++now.value;
    write(core::encode_key_ttl(core::encode_key("k"), generation),
          {crdt::ttl_record(end_ms, {now, here})});
  }

  void write(const core::Bytes& key, const core::Record& after) {
    const auto before = store.read(key, ports::Want::heads);
    recorder.on_written(key, before, after.head);
    recorder.on_received(key, before.record.head.stamp, after);
    ports::Batch batch;
    batch.records.add_write(key, {}, after);
    recorder.end_batch(batch);
    store.write(batch);
  }

  Page ask(const Query& query) const {
    return read_page(testing::FakeSnapshot{store}, query,
                     {here, recorder.ledger(), now, {}, erasures, members})
        .value();
  }
  Query query(Query::Kind kind, std::uint64_t since, std::vector<core::NodeId> by = {}) const {
    return {kind, core::range_of_prefix(""), {second(since), core::cut_of(now), std::move(by)}};
  }
  Page state_at(std::uint64_t cut) const { return ask(query(Query::Kind::state, cut)); }
  Page undo_since(std::uint64_t cut, std::vector<core::NodeId> by = {}) const {
    return ask(query(Query::Kind::undo, cut, std::move(by)));
  }

  Recorder recorder;
  testing::FakeStore store;
  core::Hlc now;
  std::vector<Erasure> erasures;
  std::vector<core::NodeId> members;
};

TEST_CASE("a row goes into the family of the coarsest cut that it spans") {
  Strings strings;
  strings.recorder.set_points({second(4000)});
  for (const std::uint64_t at : {1, 2, 3600, 4000, 86'400}) {
    strings.go_to(at);
    strings.set("k", "replaced at once");
    strings.set("k", "kept");
  }
  std::vector<ports::Family> families;
  for (const auto& [position, row] : strings.store.rows) families.push_back(row.family);
  using enum ports::Family;
  CHECK(families == std::vector{seconds, hours, days, days});
}

TEST_CASE(
    "under load, deletes and overwrites of old records can be undone, and nothing is guessed") {
  Strings strings{3};
  strings.set("a old", "right");
  for (std::uint64_t at = 100; at < 119; ++at) {
    strings.go_to(at);
    strings.set("c busy", std::to_string(at));
    if (at <= 115) strings.set("b deleted", at == 115 ? "" : std::to_string(at));
    if (at == 115) strings.set("a old", "wrong");
  }
  strings.go_to(120);
  CHECK(strings.recorder.step_seconds() == 10);
  const auto refused = strings.state_at(115).query_error.value();
  CHECK(refused.kind == QueryError::Kind::downsampled);
  CHECK(refused.earlier == second(110));
  CHECK(strings.state_at(110).keys.at(2).values.at(0).second.text == "109");

  const auto plans = strings.undo_since(115).plans;
  CHECK(plans.at(0).restores.at(0).payload == "right");
  CHECK(plans.at(1).restores.at(0).payload == "114");
  CHECK(plans.at(2).outcome == Outcome::not_kept);
  CHECK_FALSE(plans.at(2).has_writes());
  strings.go_to(180);
  CHECK(strings.recorder.step_seconds() == 1);
}

TEST_CASE("under load, a busy key comes back only from a kept cut") {
  Strings strings{3};
  for (std::uint64_t at = 100; at <= 115; ++at) {
    strings.go_to(at);
    strings.set("k", std::to_string(at));
  }
  strings.set("k", "");
  strings.go_to(116);
  auto query = strings.query(Query::Kind::undo, 115);
  CHECK(strings.ask(query).plans.at(0).outcome == Outcome::not_kept);
  CHECK(strings.undo_since(110).plans.at(0).restores.at(0).payload == "109");
}

TEST_CASE("under load, an undo reports a key whose last value has expired at once") {
  Strings strings{3};
  for (std::uint64_t at = 100; at <= 115; ++at) {
    strings.go_to(at);
    strings.set("k", std::to_string(at));
  }
  auto last = strings.store.records.extract(core::encode_key("k"));
  last.mapped().head.expiry_ms = strings.now.ms() + 5;
  strings.go_to(116);
  strings.recorder.on_purged(last.key(), last.mapped().head, false);
  strings.set("other", "ends the batch");
  strings.go_to(117);
  const auto plan = strings.undo_since(115).plans.at(0);
  CHECK(plan.key == last.key());
  CHECK(plan.outcome == Outcome::not_kept);
}

TEST_CASE("under load, a value that another member overwrites is kept, unless all are") {
  Strings strings{3};
  bool is_flood = false;
  SUBCASE("one writer") {}
  SUBCASE("members take turns") { is_flood = true; }
  for (std::uint64_t at = 100; at <= 115; ++at) {
    strings.go_to(at);
    for (int turn = 0; is_flood && turn < 10; ++turn)
      strings.set("z", "1", turn % 2 ? here : other);
    strings.set("k", std::to_string(at));
  }
  strings.set("k", "wrong", other, {{strings.now, here}});
  strings.go_to(116);
  const auto plan = strings.undo_since(100, {other}).plans.at(0);
  REQUIRE(plan.outcome == (is_flood ? Outcome::not_kept : Outcome::overwritten));
  if (!is_flood) CHECK(plan.restores.at(0).payload == "115");
}

TEST_CASE("undo reports a counter whose version at the end of the selection is downsampled") {
  Strings strings{3};
  const core::Stamp generation{strings.now, {}};
  for (std::uint64_t at = 100; at < 119; ++at) {
    strings.go_to(at);
    strings.increment(generation);
  }
  // From the second cut on, no row shows a selected increment.
  for (const std::uint64_t since : {110, 112}) {
    auto query = strings.query(Query::Kind::undo, since);
    query.selection.until = second(114);
    CHECK(strings.ask(query).plans.at(0).outcome == Outcome::not_kept);
  }
}

TEST_CASE("undo reports a wrongly expired counter whose earlier version is downsampled") {
  Strings strings{3};
  const core::Stamp generation{strings.now, {}};
  for (std::uint64_t at = 100; at <= 115; ++at) {
    strings.go_to(at);
    strings.set("load", std::to_string(at));
    if (at >= 114) strings.increment(generation);
  }
  strings.set_ttl(generation, strings.now.ms() + 5);
  strings.go_to(120);
  CHECK(strings.undo_since(115).plans.at(0).outcome == Outcome::not_kept);
}

TEST_CASE("undo reports a field that has lost its value to a mistaken TTL") {
  Strings strings;
  const core::Stamp generation{strings.now, {}};
  const auto key = core::encode_element(core::encode_key("k"), core::Kind::field, "f");
  SUBCASE("it was there before") {}
  SUBCASE("another member has written it since") { strings.go_to(2); }
  ++strings.now.value;
  core::Record field{{.stamp = {strings.now, other}}};
  core::append_generation(field.value, {generation});
  field.value += core::Bytes(200, 'v');
  field.head.value_hash = merkle::value_hash(field.value);
  strings.write(key, field);
  strings.go_to(3);
  const auto end_ms = strings.now.ms() + 5;
  strings.set_ttl(generation, end_ms);
  strings.go_to(4000);
  strings.store.records.at(key).value =
      crdt::stub_of_element(key, field.head, field.value, end_ms, strings.now.ms()).value();
  CHECK(strings.undo_since(1, {here}).plans.at(0).outcome == Outcome::not_kept);
}

TEST_CASE("a past read reports a field of which only a placeholder is left") {
  Strings strings;
  const auto key = core::encode_element(core::encode_key("k"), core::Kind::field, "f");
  ++strings.now.value;
  strings.write(key, {crdt::placeholder_for({.stamp = {strings.now, other}})});
  strings.go_to(3);
  const auto past = strings.state_at(2);
  REQUIRE(past.keys.size() == 1);
  CHECK(past.keys[0].not_kept == 1);
}

TEST_CASE("undo does not restore a number that a later TTL has ended after it was replaced") {
  Strings strings;
  strings.set("k", "10");
  const core::Stamp generation{strings.now, here};
  strings.increment(generation);
  strings.go_to(1);
  strings.set("k", "", other);  // It has not seen the increment.
  strings.set_ttl(generation, strings.now.ms() + 5);
  strings.go_to(2);
  const core::Stamp next{strings.now, {}};
  strings.increment(next);
  strings.set_ttl(next, 0);
  strings.go_to(3);
  CHECK(strings.undo_since(1, {other}).plans.at(0).wanted.value().text == "1");
}

TEST_CASE("a lock that is taken and released many times within a second leaves one row") {
  Strings strings;
  for (int turn = 0; turn < 20; ++turn) strings.set("lock", turn % 2 == 0 ? "mine" : "");
  CHECK(strings.store.rows.size() == 1);
}

TEST_CASE("under load, a row shows the value of any second, unless it has arrived late") {
  Strings strings{3};
  for (std::uint64_t at = 100; at <= 117; ++at) {
    strings.go_to(at);
    strings.set("busy", std::to_string(at));
    if (at == 108 || at == 116) strings.set("quiet", std::to_string(at));
  }
  const core::Record late{{{core::end_of(second(1)), other}, merkle::value_hash("late")}, "late"};
  strings.recorder.on_replaced({core::encode_key("busy"), late, 4, false}, {{strings.now, here}});
  strings.set("z", "ends the batch");
  strings.go_to(118);
  const auto plans = strings.undo_since(115).plans;
  CHECK(plans.at(0).outcome == Outcome::not_kept);
  CHECK(plans.at(1).restores.at(0).payload == "108");
}

TEST_CASE("a burst does not thin out its own rows, but lasting load raises the step") {
  Strings strings{3};
  const auto write_all = [&](std::uint64_t at) {
    strings.go_to(at);
    for (int key = 0; key < 20; ++key) strings.set(std::to_string(key), std::to_string(at));
  };
  for (const std::uint64_t at : {1, 23, 45}) write_all(at);
  strings.go_to(46);
  CHECK(std::ranges::count(strings.undo_since(45).plans, Outcome::overwritten, &KeyPlan::outcome) ==
        20);
  for (std::uint64_t at = 46; at <= 60; ++at) write_all(at);
  CHECK(strings.recorder.step_seconds() > 10);
}

TEST_CASE("the TTL that has ended a key is kept as long as a restore point before it") {
  Strings strings;
  const auto ttl_key = core::encode_key_ttl(core::encode_key("k"), {{strings.now.value + 1}, {}});
  strings.recorder.set_points({second(3)});
  strings.go_to(9);
  strings.recorder.on_purged(ttl_key, {.stamp = {core::end_of(second(5)), here}, .expiry_ms = 2},
                             false);
  strings.set("other", "ends the batch");
  REQUIRE(strings.store.rows.size() == 1);
  CHECK(strings.store.rows.begin()->second.family == ports::Family::days);
}

TEST_CASE("undo does not delete a key that a joining host has brought along") {
  Strings strings;
  strings.members = {here};
  strings.go_to(5);
  strings.set("k", "perhaps not the first", other);
  strings.go_to(6);
  CHECK(strings.undo_since(4).plans.at(0).outcome == Outcome::not_kept);
}

TEST_CASE("after a tight disk, only a partial undo runs, and it deletes nothing") {
  Strings strings;
  strings.set("a", "1");
  strings.set("b", "1");
  strings.go_to(5, false);
  strings.set("a", "2");
  strings.go_to(6);
  strings.set("b", "");
  strings.go_to(7);
  auto query = strings.query(Query::Kind::undo, 3);
  CHECK(strings.ask(query).is_refused);
  CHECK(strings.ask(query).query_error->later == second(6));
  query.is_partial = true;
  const auto plans = strings.ask(query).plans;
  CHECK(plans.at(0).outcome == Outcome::not_kept);
  CHECK(plans.at(1).outcome == Outcome::deleted);
}

TEST_CASE("a gap refuses an undo only at a bound, and not that of this node's changes") {
  Strings strings;
  strings.recorder.note_gap({other, {second(3), second(6)}});
  strings.go_to(9);
  CHECK(strings.undo_since(3).query_error->earlier == second(2));
  CHECK(strings.state_at(5).query_error->later == second(6));
  CHECK_FALSE(strings.undo_since(2).is_refused);
  CHECK(strings.undo_since(3, {core::NodeId{3}}).is_refused);
  CHECK_FALSE(strings.undo_since(3, {here}).is_refused);
}

TEST_CASE("undo does not delete a key whose earlier value never came here") {
  Strings strings;
  strings.go_to(5);
  strings.set("k", "wrong", other, {{core::end_of(second(2)), {3}}});
  strings.go_to(6);
  CHECK(strings.undo_since(4).plans.at(0).outcome == Outcome::not_kept);
  CHECK(strings.undo_since(1).plans.at(0).outcome == Outcome::created);
}

TEST_CASE("a value that is erased, lost or damaged is not kept") {
  Strings strings;
  strings.set("k", core::Bytes(5000, 'x'));
  strings.go_to(5);
  strings.set("k", "wrong");
  strings.go_to(6);
  REQUIRE(strings.undo_since(4).plans.at(0).restores.at(0).payload->size() == 5000);
  auto& row = strings.store.rows.begin()->second;
  SUBCASE("erased") { strings.erasures = {{core::begin_of_user_keys("k"), strings.now}}; }
  SUBCASE("lost") { row.record = {row.record.head, {}, true}; }
  SUBCASE("damaged") { row.ending = ports::Ending::damaged; }
  CHECK(strings.state_at(4).keys.at(0).not_kept == 1);
  CHECK(strings.undo_since(4).plans.at(0).outcome == Outcome::not_kept);
  CHECK_FALSE(strings.undo_since(4).plans.at(0).has_writes());
}

TEST_CASE("an erasure hides a value that has expired, but is still stored") {
  Strings strings;
  strings.set("k", "secret");
  strings.store.records.begin()->second.head.expiry_ms = core::end_of(second(3)).ms();
  strings.go_to(6);
  REQUIRE(strings.state_at(2).keys.at(0).values.size() == 1);
  strings.erasures = {{"", strings.now}};
  CHECK(strings.state_at(2).keys.at(0).values.empty());
  CHECK(strings.ask(strings.query(Query::Kind::changes, 0)).changes.empty());
}

TEST_CASE("a value that has expired and was purged is reported, and not taken for absent") {
  Strings strings;
  strings.set("k", "session");
  auto head = strings.store.records.begin()->second.head;
  head.expiry_ms = core::end_of(second(3)).ms();
  strings.go_to(6);
  strings.recorder.on_purged(core::encode_key("k"), head, false);
  strings.store.records.clear();
  strings.set("other", "ends the batch");
  CHECK(strings.state_at(2).keys.at(0).expired_since == 1);
  CHECK(strings.state_at(3).keys.empty());
}

TEST_CASE("a value that is set aside before its expiry leaves no row") {
  Strings strings;
  strings.recorder.on_purged(
      core::encode_key("k"),
      {.stamp = {strings.now, here}, .expiry_ms = core::end_of(second(9)).ms()}, false);
  strings.set("other", "ends the batch");
  CHECK(strings.store.rows.empty());
}

TEST_CASE("a value that returns after its delete was purged does not change the past") {
  Strings strings;
  strings.set("k", "old");
  strings.go_to(2);
  strings.set("k", "");
  strings.go_to(6);
  strings.recorder.on_purged(core::encode_key("k"), strings.store.records.begin()->second.head,
                             false);
  strings.store.records.clear();
  strings.now = core::end_of(second(0));
  strings.set("k", "old");
  strings.go_to(8);
  CHECK(strings.state_at(4).keys.at(0).not_kept == 1);
  CHECK(strings.state_at(7).keys.at(0).values.size() == 1);
}

TEST_CASE("under a conflict rule, a value is not kept if it depends on the order of arrival") {
  auto rules = std::make_shared<core::ConflictRules>();
  rules->by_prefix[""] = {core::ConflictRule::Kind::max};
  rules->combine = [](const auto&, core::Writes writes) { return std::optional{*writes.back()}; };
  const auto key = core::encode_key("k");
  const core::Stamp mark{};
  const core::Stamp first{{1}, other};
  for (const bool is_copy : {false, true}) {
    const auto seen = is_copy ? core::Context{mark} : core::Context{mark, first};
    Item item{{key}};
    item.value.versions = {Version{{{first}, "1", false, {mark}}},
                           Version{{{{{2}, here}}, "2", false, {mark, first}}},
                           Version{{{{{3}, here}}, "3", false, seen}}};
    const auto reading = read_item(item, item, Moment::at({9}), {here, {}, {9}, rules});
    CHECK(reading.is_unknown == is_copy);
    CHECK((is_copy || reading.value.value().text == "3"));
  }
}

TEST_CASE("lifting a max_ttl leaves the history of other databases alone") {
  Strings strings;
  for (const std::uint64_t database : {1, 0}) {
    strings.recorder.exclude(1u << database);
    strings.go_to(9 - database);
    strings.recorder.exclude(0);
    CHECK(strings.undo_since(2).is_refused == (database == 0));
  }
}

TEST_CASE("an undo can spare the keys that were created") {
  Strings strings;
  strings.set("a", "old");
  strings.go_to(1);
  strings.set("a", "");
  strings.set("b", "new");
  strings.go_to(2);
  auto query = strings.query(Query::Kind::undo, 1);
  CHECK(strings.ask(query).plans.size() == 2);
  query.keeps_created = true;
  CHECK(strings.ask(query).plans.size() == 1);
}

TEST_CASE("the first TTL of an old collection shows among the changes") {
  Strings strings;
  const auto ttl_key = core::encode_key_ttl(core::encode_key("k"), {strings.now, {}});
  strings.go_to(5);
  strings.recorder.on_written(ttl_key, {}, {.stamp = {strings.now, here}, .expiry_ms = 2});
  strings.set("other", "ends the batch");
  strings.go_to(6);
  CHECK(strings.ask(strings.query(Query::Kind::activity, 0)).activity.at(0).ttl_shortened == 1);
}

TEST_CASE("a key with thousands of versions is read, listed and undone") {
  Strings strings;
  for (std::uint64_t at = 0; at < 5000; ++at) {
    strings.go_to(at);
    strings.set("k", std::to_string(at), at < 2000 && at % 2 == 0 ? here : other);
  }
  strings.go_to(5000);
  CHECK(strings.state_at(1234).keys.at(0).values.at(0).second.text == "1233");
  CHECK(strings.undo_since(10, {other}).plans.at(0).restores.at(0).payload == "1998");
  const auto changes = strings.ask(strings.query(Query::Kind::changes, 0)).changes;
  REQUIRE(changes.size() == limits::changes_max);
  CHECK(changes.back().before->text == "4899");
  CHECK(changes.back().is_oldest_listed);
}

TEST_CASE("pages have each key once, and a cursor from elsewhere is refused") {
  Strings strings;
  for (const std::uint64_t at : {0, 1}) {
    for (int key = 0; key < 2500; ++key)
      strings.set("cart:" + std::to_string(key), at == 0 ? "full" : "");
    strings.go_to(at + 1);
  }
  using enum Query::Kind;
  for (const auto kind : {state, changes, activity, undo}) {
    auto query = strings.query(kind, 1);
    std::uint64_t found = 0;
    do {
      const auto page = strings.ask(query);
      found += page.keys.size() + page.changes.size() + page.plans.size();
      for (const auto& one : page.activity) found += one.prefix == "cart:" ? one.deleted : 0;
      query.cursor = page.cursor;
    } while (!query.cursor.empty());
    CHECK(found == 2500);
    for (const auto& cursor :
         {core::Bytes{"a"}, core::Bytes(1000, '\0'), core::encode_key("k", 1)}) {
      query.cursor = cursor;
      CHECK(strings.ask(query).query_error->kind == QueryError::Kind::bad_cursor);
    }
  }
}

TEST_CASE("a full ledger forgets no gap, and survives encoding") {
  Ledger ledger{second(0)};
  for (std::uint64_t at = 1; at < 200; ++at)
    ledger.add(Gap{{at}, {second(10 * at), second(10 * at + 1)}});
  const auto decoded = Ledger::decode(ledger.encode());
  CHECK(decoded.gaps.size() == limits::gaps_max);
  for (std::uint64_t at = 1; at < 200; ++at)
    CHECK(decoded.gap_at(second(10 * at), {{at}}) != nullptr);
  CHECK(Ledger::decode(ledger.encode().substr(8)).begun == Ledger::never);
}

TEST_CASE("interruptions follow the ledger of release 0.4") {
  Ledger ledger{.begun = second(1)};
  const auto old_bytes = ledger.encode();
  ledger.interruptions = {{{second(5), second(9)}, {}}};
  CHECK(ledger.encode().starts_with(old_bytes));
  const auto decoded = Ledger::decode(ledger.encode());
  REQUIRE(decoded.interruptions.size() == 1);
  CHECK(decoded.interruptions[0].cuts == ledger.interruptions[0].cuts);
}

}
}
