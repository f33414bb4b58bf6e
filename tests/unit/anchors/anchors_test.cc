// tests/sim/witnesses.cc has all types on real nodes, and tests/e2e/test_evidence.py the verifier.

#include <doctest/doctest.h>

#include <bit>

#include "anchors/evidence.h"
#include "anchors/leaf.h"
#include "anchors/table.h"
#include "anchors/tally.h"
#include "core/hex.h"
#include "identity/signed_text.h"
#include "merkle/hash.h"
#include "support/memory_store.h"

namespace starling::anchors::anchors_test {
namespace {

constexpr core::ClusterId cluster{7};

constexpr core::Cut hour(std::uint64_t number) { return {3600 * number}; }

// It has no rows of the history, so each hour reads as the present.
struct Host {
  void put(const core::Bytes& encoded, const core::Bytes& value) {
    ports::Batch batch;
    batch.records.add_write(
        encoded, {},
        {{{{++writes}, {1}}, value.empty() ? 0 : merkle::value_hash(value), value.empty()}, value});
    REQUIRE(store.write_blocking(batch));
  }
  void set(int first, int end, const core::Bytes& value) {
    for (; first < end; ++first) put(core::encode_key("k" + std::to_string(first)), value);
  }
  Source source() const {
    return {store.snapshot(), {{1}, {.begun = {}}, core::end_of(hour(100))}, cluster, "secret"};
  }
  policy::Anchor sign(std::uint64_t number, std::uint64_t bytes = 1 << 20) {
    return sign_anchor(source(), hour(number), {"k", "k1"}, {store, key, bytes}).value();
  }
  bool proves(std::uint64_t number, std::size_t bytes = 1 << 20) const {
    return make_evidence(
               source(), store,
               {policy::AnchorRequest::Kind::evidence, 0, "k5", hour(number), true, bytes}, 3600)
        .has_value();
  }
  std::size_t leaves() const {
    std::size_t count = 0;
    const auto snapshot = store.snapshot();
    for (LeafCursor cursor{*snapshot}; cursor.peek(); cursor.pop())
      count += cursor.peek()->versions.size();
    return count;
  }

  store::Disk disk{core::Prng{1}};
  store::MemoryStore store{disk};
  identity::NodeKey key = identity::NodeKey::make().value();
  std::uint64_t writes = 0;
};

core::Bytes root_by_definition(std::size_t first, std::size_t count) {
  if (count < 2) return identity::sha256(count == 0 ? "" : std::to_string(first));
  const auto left = std::bit_floor(count - 1);
  return identity::sha256('\1' + root_by_definition(first, left) +
                          root_by_definition(first + left, count - left));
}

TEST_CASE("the tree is that of RFC 9162, and a reused context gives the same HMAC") {
  identity::Hasher hasher{"key"};
  identity::HashTree tree{hasher};
  for (std::size_t count = 0; count < 40; ++count) {
    const auto text = std::to_string(count);
    CHECK(core::Bytes{identity::bytes_of(tree.root())} == root_by_definition(0, count));
    CHECK(core::Bytes{identity::bytes_of(hasher.hmac(text))} == identity::hmac_sha256("key", text));
    tree.add(hasher.sha256(text));
  }
}

TEST_CASE("a pass writes only changes, and the oldest hours leave when they take too much room") {
  Host host;
  host.set(0, 100, "first");
  const auto first = host.sign(1);
  CHECK(first.items == 100);
  host.set(0, 10, "second");
  host.set(90, 100, "");
  CHECK(host.sign(1).root == first.root);
  CHECK(host.sign(2).previous == hash_text(first.text()));
  CHECK_FALSE(sign_anchor(host.source(), hour(1), {"k"}, {host.store, host.key, 0}));
  CHECK(host.leaves() == 120);
  CHECK(host.proves(1));
  CHECK_FALSE(host.proves(1, 1000));
  host.sign(3, 100);
  CHECK_FALSE(host.proves(1));
  host.sign(4, 100);
  CHECK(host.leaves() == 90);
  CHECK(host.proves(2));
}

TEST_CASE("a former witness drops all leaves when its last anchor has expired") {
  Host host;
  host.set(0, 3000, "first");
  host.sign(1);
  host.sign(2);
  CHECK_FALSE(drop_expired_anchors(host.source(), hour(2), host.store).value());
  CHECK(host.proves(1));
  CHECK(drop_expired_anchors(host.source(), hour(3), host.store).value());
  CHECK(host.leaves() == 0);
  CHECK(read_own_anchors(*host.store.snapshot())->empty());
}

TEST_CASE("an erasure between the hour and the pass does not cost the anchor") {
  Host host;
  host.set(0, 5, "before");
  host.writes = core::end_of(hour(1)).value;
  host.set(5, 6, "after");
  auto source = host.source();
  source.node.erasures.push_back({"", core::end_of(hour(2))});
  CHECK(compute_anchor(source, hour(1), {"k"}).value().items == 5);
}

TEST_CASE("the leaves of an interrupted pass belong to no hour") {
  Host host;
  host.set(0, 2000, "first");
  const auto first = host.sign(1);
  host.set(0, 2000, "second");
  auto source = host.source();
  source.may_go_on = [steps = 0](std::size_t) mutable { return ++steps < 1500; };
  CHECK_FALSE(sign_anchor(source, hour(2), {"k"}, {host.store, host.key, 1 << 20}));
  REQUIRE(host.leaves() > 2000);
  CHECK(host.proves(1));
  host.set(0, 2000, "first");
  CHECK(host.sign(3).root == first.root);
  CHECK(host.leaves() == 2000);
  CHECK_FALSE(host.proves(2));
  CHECK(host.proves(3));
}

TEST_CASE("of a large key with two types, the winning one is anchored") {
  Host host;
  const auto add = [&](core::Kind kind, const core::Bytes& name, const core::Bytes& value) {
    host.put(crdt::element_key(core::encode_key("k"), kind, name),
             crdt::element_value({{{1}, {}}}, name, value));
  };
  host.set(0, 3, "after it");
  for (int field = 0; field < 20; ++field)
    add(core::Kind::field, std::to_string(field), core::Bytes(50'000, 'v'));
  CHECK(host.sign(1).items == 23);
  add(core::Kind::member, "m", "");
  CHECK(host.sign(2).items == 4);
}

TEST_CASE("an hour in a gap, or with an unreadable value, has no root") {
  Host host;
  host.set(0, 3, "v");
  auto source = host.source();
  source.node.ledger.gaps.push_back({{2}, {hour(1), hour(2)}});
  CHECK_FALSE(compute_anchor(source, hour(1), {"k"}));
  CHECK(compute_anchor(source, hour(2), {"k"}));
  source.node.ledger.excluded = 1;
  CHECK_FALSE(compute_anchor(source, hour(2), {"k"})->covers(0, "k"));
  REQUIRE(host.disk.corrupt(core::encode_key("k1")));
  CHECK_FALSE(compute_anchor(host.source(), hour(2), {"k"}));
}

TEST_CASE("only the witness's own anchor for this cluster, hour, prefixes and use counts") {
  Host witness;
  Host liar;
  const auto anchor = witness.sign(1);
  policy::AnchoredHour tally;
  const auto counts = [&](const policy::Anchor& one, const Host& signer,
                          const char* use = anchor_use) {
    for (const auto& place : {anchor.witness, one.witness})
      liar.put(core::encode_key(policy::key_of_anchor(hour(1), place), core::documents),
               identity::sign_text(signer.key, one.text(), use).value());
    return accept_anchors(liar.store, cluster, {anchor.prefixes, {anchor.witness}}, hour(1), tally);
  };
  const auto with = [&](auto member, auto value) {
    auto other = anchor;
    other.*member = value;
    return other;
  };
  CHECK_FALSE(counts(anchor, liar));
  CHECK_FALSE(counts(liar.sign(1), liar));
  CHECK_FALSE(counts(anchor, witness, "starling/spec/v1"));
  CHECK_FALSE(counts(witness.sign(2), witness));
  CHECK_FALSE(counts(with(&policy::Anchor::cluster, core::ClusterId{8}), witness));
  CHECK_FALSE(counts(with(&policy::Anchor::prefixes, std::vector<std::string>{""}), witness));
  CHECK(counts(anchor, witness));

  ports::Batch batch;
  batch.tables.push_back(hour_change(hour(1), tally.encode()));
  REQUIRE(liar.store.write_blocking(batch));
  CHECK(signed_hours_since(liar.store, {}, 10'000)->contains("\"signatures_left_out\":0"));
  CHECK(signed_hours_since(liar.store, {}, 1'000)->contains("\"signatures_left_out\":1"));
  CHECK_FALSE(counts(with(&policy::Anchor::root, std::string(64, '1')), witness));
  CHECK(signed_hours_since(liar.store, {}, 10'000)->contains("\"signatures_left_out\":1"));
}

TEST_CASE("the first anchor is due after seconds, the others a minute after each full hour") {
  const policy::AnchorSchedule schedule{{4000}};
  CHECK_FALSE(schedule.due_at({4004}));
  CHECK(schedule.due_at({4005}) == core::Cut{4000});
  CHECK(schedule.due_at({7259}) == core::Cut{4000});
  CHECK(schedule.due_at({7260}) == hour(2));
  CHECK(schedule.hours_up_to(hour(3), 9) == std::vector{hour(3), hour(2), core::Cut{4000}});
}

TEST_CASE("a witness that stops signing is noticed, although two others confirm each hour") {
  policy::AnchoredHours hours;
  hours[hour(0)].witnesses["c"].root = "root";
  for (const std::uint64_t at : {1, 2, 3}) {
    for (const auto* witness : {"a", "b"}) hours[hour(at)].witnesses[witness].root = "root";
    CHECK(policy::has_stopped_signing(hours, {}, "c") == (at == 3));
  }
  CHECK_FALSE(policy::has_stopped_signing(hours, {}, "a"));
  CHECK_FALSE(policy::has_stopped_signing(hours, hour(2), "c"));
}

TEST_CASE("the check counts the hours in a row that are not confirmed, or differ here") {
  policy::AnchoredHours hours;
  const auto missed_after = [&](std::string_view roots, const char* own) {
    auto& next = hours[hour(hours.size())] = {{}, own};
    for (const char root : roots) next.witnesses[std::to_string(next.witnesses.size())].root = root;
    return policy::count_hours(hours, {}, true).missed_in_a_row;
  };
  CHECK_FALSE(missed_after("a", "a"));
  CHECK(missed_after("aabb", "a") == 1);
  CHECK(missed_after("abb", "a") == 3);
  CHECK(policy::count_hours(hours, {}, false).missed_in_a_row == 0);
  CHECK(missed_after("aa", "") == 3);
  CHECK(missed_after("aabbb", "b") == 0);
  CHECK(policy::count_hours(hours, {}, true).confirmed == 3);
}

}
}
