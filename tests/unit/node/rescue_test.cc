#include "node/recovery/rescue.h"

#include <doctest/doctest.h>

#include "fake_host.h"
#include "merkle/hash.h"
#include "node/limits.h"

namespace starling::node::rescue_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;
using Act = LocalRescue::Act;
using Outcome = RescueOutcome;

core::Record record(std::uint64_t ms, const std::string& value) {
  core::Record made{{.stamp = {core::Hlc::from_ms(ms), {0xF0}}}, value};
  made.head.value_hash = merkle::value_hash(value);
  return made;
}
core::Record grave(std::uint64_t ms) {
  return {{.stamp = {core::Hlc::from_ms(ms), {0xF0}}, .tombstone = true}, {}};
}

// A host whose rescue list has these records from an earlier process.
class RescueRig {
 public:
  explicit RescueRig(std::vector<std::pair<std::string, core::Record>> records) {
    for (auto& [key, one] : records) {
      host.store.rescue(core::encode_key(key), one);
    }
    host.start();
    host.pass(1s);
  }
  std::optional<LocalReply> ask(Act act, core::Range range = core::all_keys(),
                                std::size_t records_max = SIZE_MAX) {
    const auto ticket = 900 + ++asked_;
    host.deliver(LocalRescue{host.make_reply_to(ticket), act, range, records_max});
    return host.reply_to(ticket);
  }
  RescueChunk done(Act act, core::Range range = core::all_keys()) {
    const auto reply = ask(act, range);
    REQUIRE(reply);
    REQUIRE(std::holds_alternative<RescueChunk>(*reply));
    return std::get<RescueChunk>(*reply);
  }
  std::size_t waiting() const { return host.store.rescued.size(); }

  FakeHost host{1, {}, counted()};

 private:
  static Persisted counted() {
    Persisted persisted;
    persisted.rescued_records.unsent = 3;
    return persisted;
  }

  std::uint64_t asked_ = 0;
};

constexpr std::uint64_t early = 1'700'000'000'000;  // Before the test's noon.
constexpr std::uint64_t later = 1'800'000'001'500;  // After all writes at noon.

std::vector<Outcome> outcomes(const RescueChunk& chunk) {
  std::vector<Outcome> all;
  for (const auto& entry : chunk.entries) all.push_back(entry.outcome);
  return all;
}

}

TEST_CASE("a list shows rescued records beside the present ones and changes nothing") {
  RescueRig rig{{{"a", record(early, "old")}, {"b", record(later, "new")}, {"c", grave(early)}}};
  rig.host.set("a", "present");
  rig.host.set("b", "present");
  const auto chunk = rig.done(Act::list);
  CHECK(outcomes(chunk) == std::vector{Outcome::newer_here, Outcome::waits, Outcome::waits});
  CHECK(chunk.entries[0].key == core::encode_key("a"));
  CHECK(chunk.entries[0].rescued->stamp.origin == core::NodeId{0xF0});
  CHECK(chunk.entries[0].bytes == 3);
  CHECK(chunk.entries[0].present_bytes == 7);
  CHECK_FALSE(chunk.entries[2].present);
  CHECK(chunk.entries[2].rescued->tombstone);
  CHECK(chunk.rest.is_empty());
  CHECK(chunk.left.unsent == 3);
  CHECK(rig.waiting() == 3);
  CHECK(rig.host.node.status(rig.host.now).rescued_records == 3);
}

TEST_CASE("applying writes the record or tombstone again, unless the present one is newer") {
  RescueRig rig{{{"a", record(early, "old")}, {"b", record(later, "new")}, {"c", grave(later)}}};
  for (const auto* key : {"a", "b", "c"}) rig.host.set(key, "present");
  rig.host.now = testing::after(rig.host.now, 2s);
  const auto chunk = rig.done(Act::apply);
  CHECK(outcomes(chunk) == std::vector{Outcome::newer_here, Outcome::written, Outcome::written});
  CHECK(answer(rig.host.get("a")) == "present");
  CHECK(answer(rig.host.get("b")) == "new");
  CHECK(answer(rig.host.get("c")) == "(none)");
  const auto& written = rig.host.store.records.at(core::encode_key("b"));
  CHECK(written.head.stamp.origin == core::NodeId{1});
  CHECK(written.head.stamp.hlc.ms() > later);
  CHECK(rig.host.store.records.at(core::encode_key("c")).head.tombstone);
  // Records that were not written stay on the list.
  CHECK(rig.waiting() == 1);
  CHECK(ports::key_at(rig.host.store.rescued.begin()->first) == core::encode_key("a"));
  CHECK(rig.host.node.status(rig.host.now).rescued_records == 1);
}

TEST_CASE("a rescued share adds only what the present version of it lacks, and only once") {
  const auto base = core::encode_key("hits");
  const auto number = [](std::int64_t one) { return crdt::Decimal::from_integer(one); };
  RescueRig rig{{}};
  auto& host = rig.host;
  const auto add = [&](std::int64_t amount) {
    host.call({base}, true, [&](RecordAccess& records) {
      records.collection(base).add(number(amount));
      return core::Bytes{};
    });
  };
  add(100);
  auto [key, rescued] = *host.store.records.lower_bound(core::begin_of_elements(base));
  auto share = crdt::Share::decode(rescued.value).value();
  rescued.head.amended = {{share.added.last().value + 1}, rescued.head.stamp.origin};
  share.added.runs.back().total += {1, rescued.head.amended.hlc, {number(5)}};
  rescued.value = share.encode();
  host.store.rescue(key, rescued);

  host.answers_rescue_listings = false;
  rig.ask(Act::apply);
  rig.ask(Act::apply);
  host.answers_rescue_listings = true;
  for (auto& listing : host.unlisted) host.list_rescued_now(listing);
  host.settle();
  CHECK(answer(host.get("hits")) == "105");
  CHECK(rig.waiting() == 0);
}

TEST_CASE("a rescued string does not replace newer elements, nor an element a newer delete") {
  const auto base = core::encode_key("a");
  RescueRig rig{{{"a", record(early, "old")}}};
  rig.host.store.rescue(core::encode_element(core::encode_key("b"), core::Kind::field, "f"),
                        record(early, "old"));
  rig.host.call({base}, true, [&](RecordAccess& records) {
    records.collection(base).put(crdt::Type::set, {.name = "m"});
    return core::Bytes{};
  });
  rig.host.set("b", "v");
  rig.host.del("b");
  CHECK(outcomes(rig.done(Act::apply)) == std::vector{Outcome::newer_here, Outcome::newer_here});
  CHECK(rig.waiting() == 2);
}

TEST_CASE("a rescued replacement deletes its key, and its elements follow") {
  const auto base = core::encode_key("a");
  auto member = record(early + 1, "");
  member.value = crdt::element_value({{{1}, {}}}, "m", "");
  const core::Record replacement{{.stamp = record(early, "").head.stamp,
                                  .tombstone = true,
                                  .kind = core::ChangeKind::replacement,
                                  .amended = record(early + 2, "").head.stamp}};
  RescueRig rig{{{"a", replacement}}};
  rig.host.store.rescue(core::encode_element(base, core::Kind::member, "m"), member);
  CHECK(outcomes(rig.done(Act::apply)) == std::vector{Outcome::written, Outcome::written});
  CHECK(rig.host.store.records.at(base).head.tombstone);
}

TEST_CASE("power loss leaves a record either on the list or in the store") {
  RescueRig rig{{{"b", record(early, "new")}}};
  rig.host.accepts_batches = false;
  CHECK_FALSE(rig.ask(Act::apply));
  REQUIRE(rig.host.stalled.size() == 1);
  const auto& changes = rig.host.stalled.front().changes;
  CHECK(changes.records.write_count() == 1);
  CHECK(changes.rescues_dropped.size() == 1);
}

TEST_CASE("apply is answered when the written records are durable") {
  RescueRig rig{{{"b", record(early, "new")}}};
  rig.host.answers_syncs = false;
  CHECK_FALSE(rig.ask(Act::apply));
}

TEST_CASE("discarding removes the record from the list and writes nothing") {
  RescueRig rig{{{"a", record(later, "1")}, {"b", record(later, "2")}}};
  const auto key = core::encode_key("b");
  CHECK(outcomes(rig.done(Act::discard, ports::rescue_range({key, key + '\0'}))) ==
        std::vector{Outcome::discarded});
  CHECK(rig.waiting() == 1);
  CHECK(answer(rig.host.get("b")) == "(none)");
  rig.done(Act::discard);
  CHECK(rig.waiting() == 0);
}

TEST_CASE("of two listed versions the newer one is applied, and the older one stays listed") {
  RescueRig rig{{{"a", record(early, "older")}, {"a", record(early + 1, "newer")}}};
  CHECK(outcomes(rig.done(Act::apply)) == std::vector{Outcome::written, Outcome::newer_here});
  CHECK(answer(rig.host.get("a")) == "newer");
  CHECK(rig.waiting() == 1);
}

TEST_CASE("an unmarked record is applied only on request") {
  RescueRig rig{{{"sale", record(early, "1")}}};
  auto& host = rig.host;
  host.store.rescue(core::encode_key("job"), record(early, "2"), ports::Mark::none);
  host.deliver(LocalRescue{host.make_reply_to(800), Act::apply, core::all_keys(), SIZE_MAX,
                           LocalRescue::Scope::unsent});
  CHECK(answer(host.get("sale")) == "1");
  CHECK(answer(host.get("job")) == "(none)");
  CHECK(outcomes(rig.done(Act::apply)) == std::vector{Outcome::written});
  CHECK(answer(host.get("job")) == "2");
}

TEST_CASE("a disk that is almost full evicts unmarked records, and keeps the unsent ones") {
  constexpr std::size_t unmarked = 2 * limits::rescue_chunk_records;
  Persisted persisted;
  persisted.rescued_records = {.unsent = 1, .unmarked = unmarked};
  FakeHost host{1, {}, persisted};
  host.store.rescue(core::encode_key("5"), record(later, "unsent"));
  for (std::size_t key = 0; key < unmarked; ++key)
    host.store.rescue(core::encode_key(std::to_string(key)), record(early, "v"), ports::Mark::none);
  host.start();
  host.deliver(DiskMeasured{12'000'000, 100'000'000, false});  // The reserve is 8,000,000.
  host.pass(5min);
  CHECK(host.store.rescued.size() == unmarked + 1);
  host.deliver(DiskMeasured{9'000'000, 100'000'000, false});
  host.pass(5s);
  CHECK(host.store.rescued.size() == 1);
  CHECK(host.node.status(host.now).rescued_records == 1);
  CHECK(host.node.status(host.now).rescued_unmarked == 0);
}

TEST_CASE("a long list is handled in chunks") {
  std::vector<std::pair<std::string, core::Record>> records;
  for (int i = 0; i < 100; ++i) records.emplace_back("k" + std::to_string(1000 + i), grave(later));
  RescueRig rig{records};
  auto chunk = rig.done(Act::apply);
  CHECK(chunk.entries.size() == node::limits::rescue_chunk_records);
  REQUIRE_FALSE(chunk.rest.is_empty());
  chunk = rig.done(Act::apply, chunk.rest);
  CHECK(chunk.entries.size() == 100 - node::limits::rescue_chunk_records);
  CHECK(chunk.rest.is_empty());
  CHECK(rig.waiting() == 0);
}

TEST_CASE("an unreadable record can be discarded, but not applied") {
  RescueRig rig{{{"a", record(later, "1")}}};
  rig.host.store.corrupt_rescued.insert(rig.host.store.rescued.begin()->first);
  CHECK(outcomes(rig.done(Act::list)) == std::vector{Outcome::corrupt});
  CHECK(outcomes(rig.done(Act::apply)) == std::vector{Outcome::corrupt});
  CHECK(rig.waiting() == 1);
  CHECK(outcomes(rig.done(Act::discard)) == std::vector{Outcome::discarded});
  CHECK(rig.waiting() == 0);
}

TEST_CASE("a present record stamped too far ahead is not overwritten") {
  RescueRig rig{{{"a", record(later + 3'600'000, "rescued")}}};
  auto far = record(later + 3'000'000, "far");
  rig.host.store.records.emplace(core::encode_key("a"), far);
  CHECK(outcomes(rig.done(Act::apply)) == std::vector{Outcome::ahead});
  CHECK(rig.waiting() == 1);
}

TEST_CASE("apply is refused while writes are refused, and waits while the disk is stalled") {
  FakeHost host{1};
  host.start();
  host.deliver(CopyFound{});
  host.deliver(LocalRescue{host.make_reply_to(901), Act::apply, core::all_keys()});
  const auto reply = host.reply_to(901);
  REQUIRE(reply);
  CHECK(std::get<Refused>(*reply).why == Refusal::new_id);

  RescueRig rig{{{"a", record(early, "1")}}};
  rig.host.accepts_batches = false;
  rig.host.set("other", "x");
  CHECK_FALSE(rig.ask(Act::apply));
  CHECK(rig.waiting() == 1);
  rig.host.accepts_batches = true;
  rig.host.write_now(rig.host.stalled.front());
  rig.host.settle();
  CHECK(rig.waiting() == 0);
  CHECK(rig.host.reply_to(901).has_value());
}

TEST_CASE("the pending calls of a client that has gone are dropped") {
  RescueRig rig{{{"a", record(early, "1")}}};
  rig.host.answers_rescue_listings = false;
  CHECK_FALSE(rig.ask(Act::apply));
  rig.host.deliver(LocalCancel{{1}});
  rig.host.list_rescued_now(rig.host.unlisted.front());
  rig.host.settle();
  CHECK(rig.waiting() == 1);
}

TEST_CASE("the number of pending calls is bounded") {
  RescueRig rig{{{"a", record(early, "1")}}};
  rig.host.answers_rescue_listings = false;
  for (std::size_t i = 0; i < node::limits::rescue_jobs_max; ++i) CHECK_FALSE(rig.ask(Act::list));
  const auto reply = rig.ask(Act::list);
  REQUIRE(reply);
  CHECK(std::get<Refused>(*reply).why == Refusal::overloaded);
}

TEST_CASE("`why` names the nodes whose rescue list has a version of the key") {
  RescueRig rig{{{"k", record(early, "1")}}};
  for (const auto* key : {"k", "other"}) {
    rig.host.replies.clear();
    rig.host.deliver(LocalWhy{rig.host.make_reply_to(950), core::encode_key(key)});
    rig.host.pass({});
    const auto own = rig.host.reply_to(950);
    REQUIRE(own);
    CHECK(std::get<WhyReport>(*own).rows[0].finding.is_rescued == (std::string{key} == "k"));
  }
}

TEST_CASE("adopt changes nothing on a current node") {
  FakeHost host{1};
  host.start();
  host.deliver(LocalAdmin{host.make_reply_to(901), LocalAdmin::Act::adopt});
  const auto reply = host.reply_to(901);
  REQUIRE(reply);
  CHECK_FALSE(std::get<Adopted>(*reply).was_behind);
}

TEST_CASE("adopt declares a node that is behind complete, durably") {
  Persisted persisted;
  persisted.horizon = core::Hlc::from_ms(early);
  persisted.roster = testing::make_roster({{{1}, "n1", ""}, {{9}, "n9", ""}}).encode();
  FakeHost host{1, {}, persisted};
  host.start();
  CHECK_FALSE(host.node.status(host.now).is_current);
  host.answers_syncs = false;
  host.deliver(LocalAdmin{host.make_reply_to(901), LocalAdmin::Act::adopt});
  CHECK_FALSE(host.reply_to(901));
  CHECK(host.node.status(host.now).is_current);
  CHECK(decode_meta_number(host.store.meta.at(ports::Meta::completeness)) ==
        core::Hlc::from_ms(early).value);
}

TEST_CASE("the elements of a replaced collection follow its delete after a restart") {
  auto mark = ports::Mark::unsent;
  SUBCASE("the delete is unsent") {}
  SUBCASE("the delete is unmarked") { mark = ports::Mark::none; }
  const auto base = core::encode_key("a");
  auto member = record(early + 1, "");
  member.value = crdt::element_value({{{1}, {}}}, "m", "");
  const auto element = core::encode_element(base, core::Kind::member, "m");
  RescueRig before{{}};
  before.host.store.rescue(base, grave(early), mark);
  before.host.store.rescue(element, member);
  before.ask(Act::apply, core::all_keys(), 1);
  REQUIRE(before.waiting() == 1);

  Persisted persisted;
  persisted.rescued_records.unsent = 1;
  persisted.applied_deletes =
      read_applied_deletes(starling::testing::FakeSnapshot{before.host.store}).value();
  FakeHost host{1, {}, persisted};
  host.store = before.host.store;
  host.now = testing::after(before.host.now, 1s);
  host.start();
  host.pass(1s);
  host.deliver(LocalRescue{host.make_reply_to(800), Act::apply, core::all_keys()});
  CHECK(host.store.records.contains(element));
  CHECK(host.store.rescued.empty());
  CHECK(host.store.tables.empty());
}

TEST_CASE("the delete of a collection with newer elements removes the older ones") {
  RescueRig rig{{}};
  auto& host = rig.host;
  const auto base = core::encode_key("a");
  const auto add = [&](int first, int end) {
    host.call({base}, true, [=](RecordAccess& records) {
      for (int i = first; i < end; ++i)
        records.collection(base).put(crdt::Type::set, {std::to_string(i)});
      return core::Bytes{};
    });
    host.pass(1s);
  };
  add(0, 600);
  const auto deleted_ms = core::hlc_of(host.now.wall).ms() - 500;
  add(600, 601);
  host.store.rescue(base, grave(deleted_ms));
  host.store.rescue(core::encode_element(base, core::Kind::member, "7"),
                    record(deleted_ms + 1, crdt::element_value({{{1}, {}}}, "7", "")));
  rig.ask(Act::apply);
  host.pass(1s);
  CHECK(rig.waiting() == 0);
  core::Bytes left;
  for (const auto& [key, one] : host.store.records) {
    if (core::is_element(key) && !one.head.tombstone)
      left.append(core::split_element(key).escaped) += ' ';
  }
  CHECK(left == "600 7 ");
}

TEST_CASE("increments that are in two listed versions of a share count once") {
  auto older_mark = ports::Mark::unsent;
  std::size_t records_before = 0;
  SUBCASE("in one chunk") {}
  SUBCASE("the older one is unmarked") { older_mark = ports::Mark::none; }
  SUBCASE("a chunk ends between them") { records_before = limits::rescue_chunk_records - 1; }
  const auto base = core::encode_key("hits");
  RescueRig rig{{}};
  auto& host = rig.host;
  FakeHost writer{2};
  writer.start();
  for (const auto mark : {older_mark, ports::Mark::unsent}) {
    writer.call({base}, true, [&](RecordAccess& records) {
      records.collection(base).add(crdt::Decimal::from_integer(5));
      return core::Bytes{};
    });
    const auto& [key, share] = *writer.store.records.lower_bound(core::begin_of_elements(base));
    host.store.rescue(key, share, mark);
  }
  REQUIRE(rig.waiting() == 2);
  for (std::size_t i = 0; i < records_before; ++i)
    host.store.rescue(core::encode_key(std::to_string(i)), record(early, "v"));

  std::uint64_t ticket = 800;
  for (auto rest = core::all_keys(); !rest.is_empty(); ++ticket) {
    host.deliver(LocalRescue{host.make_reply_to(ticket), Act::apply, rest, SIZE_MAX,
                             LocalRescue::Scope::unsent});
    rest = std::get<RescueChunk>(host.reply_to(ticket).value()).rest;
  }
  CHECK(answer(host.get("hits")) == "10");
  CHECK(rig.waiting() == 0);
}

}
