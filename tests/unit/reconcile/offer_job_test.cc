#include "reconcile/responder/offer_job.h"

#include <doctest/doctest.h>

#include "core/context.h"
#include "core/key.h"
#include "reconcile/limits.h"
#include "unit/reconcile/fixture.h"

namespace starling::reconcile::offer_job_test {
namespace {

using testing::Filled;
using testing::noon;
using testing::numbered_key;
using testing::only;

const stability::RepairTerms above_all{.horizon = core::Hlc::from_ms(testing::loaded_until_ms),
                                       .are_we_current = true};

merkle::KeyHead stored(const Filled& side, std::uint64_t number) {
  return {numbered_key(number), side.side.store.at(numbered_key(number)).head};
}
merkle::KeyHead shifted(merkle::KeyHead head, std::int64_t by) {
  head.head.stamp.hlc.value += static_cast<std::uint64_t>(by);
  return head;
}

std::vector<std::uint32_t> leaving(OfferJob& job, const Filled& side) {
  CHECK(testing::serve(job, side.side, noon).empty());
  return job.take_reply().leave;
}

TEST_CASE("records that we lack or hold in an older version leave the peer's tree, others stay") {
  const Filled ours{3000};
  const merkle::KeyHead unknown{numbered_key(5000), testing::tombstone(5, 1).head};
  OfferJob job{ours.index(),
               {.session = {4},
                .request = 9,
                .heads = {stored(ours, 1), shifted(stored(ours, 2), 1),
                          shifted(stored(ours, 3), -1), shifted(stored(ours, 2900), 1), unknown}},
               above_all};
  CHECK(leaving(job, ours) == std::vector<std::uint32_t>{1, 3, 4});
}

// Node 9 was removed as absent, and no member has stored a write of it after `newest`.
struct Return {
  static constexpr core::NodeId absent{9};
  static constexpr core::Hlc newest{1000};
  static constexpr core::Stamp seen{{900}, absent};
  static constexpr core::Stamp unseen{{1100}, absent};
  static constexpr std::uint64_t far_ms = 2 * testing::loaded_until_ms;

  Filled ours{3};
  stability::MembershipHistory history;
  core::Bytes base = numbered_key(50);

  explicit Return(stability::RemovalReason reason = stability::RemovalReason::absent) {
    history.add({.id = absent, .until = {10}, .reason = reason, .newest = newest});
  }
  void hold_field(const core::Stamp& generation, const core::Stamp& stamp) {
    core::Record field{{.stamp = stamp}};
    core::append_generation(field.value, {generation});
    ours.side.store[core::encode_element(base, core::Kind::field, "old")] = field;
  }
  OfferReply answer(std::vector<merkle::KeyHead> heads) {
    auto terms = above_all;
    terms.history = &history;
    terms.are_all_upgraded = true;
    OfferJob job{ours.index(), {.heads = std::move(heads)}, terms};
    testing::serve(job, ours.side, noon);
    return job.take_reply();
  }
};
using Indexes = std::vector<std::uint32_t>;

TEST_CASE("a record that no member has seen is requested, and one that they have seen leaves") {
  const std::vector<merkle::KeyHead> heads{{numbered_key(50), {.stamp = Return::seen}},
                                           {numbered_key(51), {.stamp = Return::unseen}}};
  const auto reply = Return{}.answer(heads);
  CHECK(reply.leave == Indexes{0});
  CHECK(reply.requested == Indexes{1});
  CHECK(Return{stability::RemovalReason::forgotten}.answer(heads).leave == Indexes{0, 1});
}

TEST_CASE_FIXTURE(Return, "a write under the new id is requested until its host has caught up") {
  constexpr core::NodeId successor{10};
  const std::vector<merkle::KeyHead> heads{{base, {.stamp = {{1200}, successor}}}};
  core::Hlc since = above_all.horizon;
  SUBCASE("the horizon waits for the host") {}
  SUBCASE("a member may have deleted the write, and purged the delete") { --since.value; }
  history.add({.id = successor, .since = since, .former = absent});
  CHECK(answer(heads).requested.empty() == (since < above_all.horizon));
}

TEST_CASE_FIXTURE(Return, "the TTL record of a string is requested, as we may have retired ours") {
  const auto ttl_key = core::encode_key_ttl(base, seen);
  core::RecordHead head{.stamp = seen, .expiry_ms = far_ms};
  CHECK(answer({{ttl_key, head}}).requested == Indexes{0});
  head.amend(core::ChangeKind::replacement, {{950}, absent});
  CHECK(answer({{ttl_key, head}}).leave == Indexes{0});
}

TEST_CASE_FIXTURE(Return, "an offline PERSIST does not bring back a value that the members lack") {
  core::RecordHead head{.stamp = seen};
  head.amend(core::ChangeKind::ttl_change, unseen);
  CHECK(answer({{base, head}}).leave == Indexes{0});
}

TEST_CASE_FIXTURE(Return,
                  "an unseen TTL leaves if we hold older data of its generation without one") {
  const core::Stamp generation{{500}, {}};
  const merkle::KeyHead ttl{core::encode_key_ttl(base, generation),
                            {.stamp = unseen, .expiry_ms = far_ms}};
  hold_field({{400}, {}}, seen);
  CHECK(answer({ttl}).requested == Indexes{0});
  hold_field(generation, unseen);
  CHECK(answer({ttl}).requested == Indexes{0});
  hold_field(generation, seen);
  CHECK(answer({ttl}).leave == Indexes{0});
}

TEST_CASE_FIXTURE(Return, "a delete stays if another returning host has just brought it") {
  REQUIRE(ours.side.index.prepare_passing(newest));
  ours.side.index.pass(core::PurgePoint::end_of(newest), {});
  const merkle::KeyHead deleted{base, {.stamp = seen, .tombstone = true}};
  ours.side.store[base].head = deleted.head;
  CHECK(answer({deleted}).leave.empty());
}

TEST_CASE_FIXTURE(Return, "an unseen element is requested with a member's TTL record") {
  const merkle::KeyHead ttl{core::encode_key_ttl(base, {{500}, {}}),
                            {.stamp = {{900}, {1}}, .expiry_ms = far_ms}};
  const merkle::KeyHead field{core::encode_element(base, core::Kind::field, "new"),
                              {.stamp = unseen}};
  CHECK(answer({ttl}).leave == Indexes{0});
  CHECK(answer({ttl, field}).requested == Indexes{0, 1});
}

TEST_CASE_FIXTURE(Return,
                  "an element is requested if we have dropped its value and it runs again") {
  const merkle::KeyHead field{core::encode_element(base, core::Kind::field, "f"),
                              {.stamp = {{900}, {1}}, .value_hash = 1}};
  auto& ttl = ours.side.store[core::encode_key_ttl(base, {{500}, {}})].head;
  auto& placeholder = ours.side.store[field.key].head;
  placeholder = {.stamp = field.head.stamp, .tombstone = true};
  ttl = {.stamp = unseen, .tombstone = true};
  CHECK(answer({field}).requested == Indexes{0});
  ttl = {.stamp = unseen, .expiry_ms = far_ms};
  CHECK(answer({field}).requested == Indexes{0});
  ttl.expiry_ms = 1;
  CHECK(answer({field}).leave == Indexes{0});
}

TEST_CASE("records above the horizon always stay") {
  const Filled ours{3};
  const merkle::KeyHead at{numbered_key(50), testing::tombstone(1000, 1).head};
  const merkle::KeyHead above{numbered_key(51), testing::tombstone(1001, 1).head};
  OfferJob job{ours.index(), {.heads = {at, above}}, {.horizon = {1000}, .are_we_current = true}};
  CHECK(leaving(job, ours) == std::vector<std::uint32_t>{0});
}

TEST_CASE("an element stays if a record of its key from above the horizon is going to end it") {
  const Filled ours{3};
  const merkle::KeyHead element{core::encode_element(numbered_key(1), core::Kind::field, "f"),
                                {.stamp = {{1}, {9}}}};
  OfferJob recent{ours.index(), {.heads = {element}}, {.horizon = {1}, .are_we_current = true}};
  CHECK(leaving(recent, ours).empty());
  OfferJob passed{ours.index(), {.heads = {element}}, above_all};
  CHECK(leaving(passed, ours) == std::vector<std::uint32_t>{0});
}

TEST_CASE("a recent record of their key ends no TTL record and no share, so these leave") {
  const Filled ours{3};
  const auto base = numbered_key(1);
  const core::Stamp old{{1}, {9}};
  const auto share =
      core::encode_share(core::encode_element(base, core::Kind::number, ""), {}, {9}, 0);
  OfferJob job{
      ours.index(),
      {.heads = {{core::encode_key_ttl(base, old), {.stamp = old}}, {share, {.stamp = old}}}},
      {.horizon = {1}, .are_we_current = true}};
  CHECK(leaving(job, ours) == std::vector<std::uint32_t>{0, 1});
}

TEST_CASE("a sibling stays only if a write from above the horizon has seen it") {
  const auto base = numbered_key(1);
  const auto seen = testing::value_record(5, 8, "seen");
  const auto unseen = testing::value_record(6, 9, "unseen");
  const auto sibling = core::encode_sibling(base, {2});
  for (const auto& witness : {base, sibling}) {
    testing::Records records;
    records[base] = testing::value_record(30, 1, "newest");
    records[sibling] = testing::value_record(20, 2, "concurrent");
    for (auto& [key, record] : records)
      record.context = core::context_under_rule({}, {}, record.head.stamp.origin);
    core::add_to(records[witness].context, seen.head.stamp);
    const Filled ours{records};
    OfferJob job{ours.index(),
                 {.heads = {{core::encode_sibling(base, {8}), seen.head},
                            {core::encode_sibling(base, {9}), unseen.head}}},
                 {.horizon = {10}, .are_we_current = true}};
    CHECK(leaving(job, ours) == std::vector<std::uint32_t>{1});
  }
}

TEST_CASE("only records up to the horizon leave the peer's tree") {
  const Filled ours{3};
  const merkle::KeyHead above{numbered_key(50), testing::tombstone(1001, 9).head};
  const merkle::KeyHead passed{numbered_key(51), testing::tombstone(1000, 9).head};
  OfferJob job{
      ours.index(), {.heads = {above, passed}}, {.horizon = {1000}, .are_we_current = true}};
  CHECK(leaving(job, ours) == std::vector<std::uint32_t>{1});
}

TEST_CASE("a record leaves the peer's tree if the stamp of ours is unreadable") {
  const Filled ours{3};
  OfferJob job{ours.index(), {.heads = {stored(ours, 0), shifted(stored(ours, 1), 1)}}, above_all};
  Effects effects;
  job.ask(effects, testing::no_next_step);
  for (const auto& list : only<List>(effects)) {
    auto listing = ours.side.list(list.range, list.options);
    for (const auto& one : listing.records) listing.corrupt.push_back(one.key);
    listing.records.clear();
    testing::answer(list, listing);
    job.handle_answers(noon);
  }
  REQUIRE(job.is_done());
  CHECK(job.take_reply().leave == std::vector<std::uint32_t>{0, 1});
}

TEST_CASE("a version that is older than our unreadable one leaves the peer's tree") {
  const Filled ours{3};
  OfferJob job{ours.index(), {.heads = {stored(ours, 0), shifted(stored(ours, 1), -1)}}, above_all};
  Effects effects;
  job.ask(effects, testing::no_next_step);
  for (const auto& list : only<List>(effects)) {
    auto listing = ours.side.list(list.range, list.options);
    for (const auto& one : listing.records) listing.corrupt.push_back(one.key);
    listing.corrupt_heads.swap(listing.records);
    testing::answer(list, listing);
    job.handle_answers(noon);
  }
  CHECK(job.take_reply().leave == std::vector<std::uint32_t>{1});
}

TEST_CASE("the keys of one leaf are read with one listing") {
  const Filled ours{3000};
  Offer offer;
  for (std::uint64_t i = 0; i < 512; ++i) offer.heads.push_back(stored(ours, i));
  OfferJob job{ours.index(), offer, above_all};
  std::size_t listings = 0;
  while (!job.is_done()) {
    Effects effects;
    job.ask(effects, testing::no_next_step);
    for (const auto& list : only<List>(effects)) {
      ++listings;
      auto listing = ours.side.list(list.range, list.options);
      testing::answer(list, listing);
      job.handle_answers(noon);
    }
  }
  CHECK(listings < 40);
  CHECK(job.take_reply().leave.empty());
}

TEST_CASE("offers that are malformed, out of order or too long are refused") {
  const merkle::KeyHead head{numbered_key(1), testing::tombstone(1, 1).head};
  const merkle::KeyHead next{numbered_key(2), testing::tombstone(1, 1).head};
  CHECK(OfferJob::check({.heads = {head, head, next}}));
  CHECK_FALSE(OfferJob::check({.heads = {next, head}}));
  CHECK_FALSE(OfferJob::check({.heads = {{"no key", head.head}}}));
  CHECK_FALSE(OfferJob::check(
      {.heads = std::vector<merkle::KeyHead>(reconcile::limits::offer_heads_max + 1, head)}));
}

}
}
