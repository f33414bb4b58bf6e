#include "reconcile/responder/pull_job.h"

#include <doctest/doctest.h>

#include "unit/reconcile/fixture.h"

namespace starling::reconcile::pull_job_test {
namespace {

using testing::Filled;
using testing::noon;
using testing::numbered_key;
using testing::only;
using testing::serve;

constexpr stability::RepairTerms free_terms{
    .horizon = {}, .are_we_current = true, .is_peer_current = true};

Pull pull_of(const Filled& side, std::vector<std::uint64_t> numbers) {
  Pull pull{.request = 8, .wanted = {{core::all_keys(), {}}}};
  for (const auto number : numbers) {
    pull.wanted[0].keys.push_back(side.hash(numbered_key(number)));
  }
  return pull;
}

void serve_all(PullJob& job, const testing::Side& side) {
  const auto effects = serve(job, side, noon);
  for (const auto& fetch : only<Fetch>(effects)) {
    auto records = side.fetch(fetch.keys);
    testing::answer(fetch, records);
  }
}

TEST_CASE("a question outside the tree is refused") {
  CHECK(PullJob::check({.wanted = {{core::all_keys(), {}}}}).has_value());
  CHECK_FALSE(PullJob::check({.wanted = {{{"s", "v"}, {}}}}).has_value());
  CHECK_FALSE(PullJob::check({.wanted = {{{"uz", "ua"}, {}}}}).has_value());
  CHECK_FALSE(
      PullJob::check({.wanted = std::vector<Wanted>(1025, {{"ua", "ub"}, {}})}).has_value());
}

TEST_CASE("records that the terms forbid are never sent, whether found by listing or by fetching") {
  Filled ours{10};
  const auto horizon = ours.side.store.at(numbered_key(5)).head.stamp.hlc;
  PullJob job{
      ours.index(), pull_of(ours, {4, 5, 6, 7}),
      stability::RepairTerms{.horizon = horizon, .are_we_current = false, .is_peer_current = true},
      noon};
  const auto effects = serve(job, ours.side, noon);
  const auto fetch = only<Fetch>(effects).at(0);
  CHECK(fetch.keys == std::vector{numbered_key(6), numbered_key(7)});
  auto records = ours.side.fetch(fetch.keys);
  records[0]->head.stamp.hlc = horizon;
  testing::answer(fetch, records);
  const auto reply = job.take_reply();
  REQUIRE(reply.records.size() == 1);
  CHECK(reply.records[0].key == numbered_key(7));
}

TEST_CASE("values are the newest versions, whatever the cut") {
  Filled ours{5000};
  ours.side.put(numbered_key(7), testing::value_record(
                                     core::Hlc::from_ms(testing::loaded_until_ms).value, 1, "new"));
  PullJob job{ours.index(), pull_of(ours, {3, 7, 4000}), free_terms, noon};
  serve_all(job, ours.side);
  REQUIRE(job.is_done());
  const auto reply = job.take_reply();
  CHECK(reply.request == 8);
  CHECK(reply.is_complete);
  REQUIRE(reply.records.size() == 3);
  CHECK(reply.records[1].record.value == "new");
  CHECK(reply.records[2].key == numbered_key(4000));
}

TEST_CASE("an answer is incomplete if the store has read only the first values") {
  Filled ours{10};
  PullJob job{ours.index(), pull_of(ours, {3, 4, 5}), free_terms, noon};
  const auto fetch = only<Fetch>(serve(job, ours.side, noon)).at(0);
  auto records = ours.side.fetch({fetch.keys.front()});
  testing::answer(fetch, records);
  const auto reply = job.take_reply();
  CHECK(reply.records.size() == 1);
  CHECK_FALSE(reply.is_complete);
  CHECK_FALSE(reply.withholds);
}

TEST_CASE("an answer ends at the batch limit, but holds at least one record") {
  testing::Records records;
  for (std::uint64_t i = 0; i < 5; ++i) {
    records[numbered_key(i)] = testing::value_record(i + 1, 1, core::Bytes(200'000, 'v'));
  }
  records[numbered_key(0)] = testing::value_record(1, 1, core::Bytes(1'000'000, 'v'));
  const Filled ours{records};
  PullJob job{ours.index(), pull_of(ours, {0, 1, 2}), free_terms, noon};
  serve_all(job, ours.side);
  const auto reply = job.take_reply();
  CHECK_FALSE(reply.is_complete);
  CHECK(reply.records.size() == 1);
}

TEST_CASE("corrupt records are left out, and an answer that becomes empty counts as complete") {
  testing::Records records;
  for (std::uint64_t i = 0; i < 3; ++i) {
    records[numbered_key(i)] = testing::value_record(i + 1, 1, core::Bytes(100'000, 'v'));
  }
  const Filled ours{records};
  PullJob job{ours.index(), pull_of(ours, {0, 1, 2}), free_terms, noon};
  const auto effects = serve(job, ours.side, noon);
  std::vector<std::optional<core::Record>> none(2);
  testing::answer(only<Fetch>(effects).at(0), none);
  const auto reply = job.take_reply();
  CHECK(reply.is_complete);
  CHECK(reply.records.empty());
}

TEST_CASE("reading stops when every wanted key has been found") {
  const Filled ours{5000};
  PullJob job{ours.index(), pull_of(ours, {0}), free_terms, noon};
  Effects effects;
  job.ask(effects, testing::no_next_step);
  const auto list = only<List>(effects).at(0);
  auto listing = ours.side.list(list.range, list.options);
  REQUIRE(listing.covered.end < list.range.end);
  testing::answer(list, listing);
  job.handle_answers(noon);
  effects.clear();
  job.ask(effects, testing::no_next_step);
  CHECK(only<List>(effects).empty());
  CHECK(only<Fetch>(effects).size() == 1);
}

}
}
