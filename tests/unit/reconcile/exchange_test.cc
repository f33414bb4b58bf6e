#include "reconcile/common/exchange.h"

#include <doctest/doctest.h>

#include "reconcile/common/size.h"
#include "unit/reconcile/fixture.h"

namespace starling::reconcile::exchange_test {
namespace {

using testing::Filled;
using testing::numbered_key;
using testing::pair_key;

std::uint32_t hash_of(const core::Bytes& key) { return short_hash(pair_key().key_hash(key)); }

ports::KeyedRecord record_of(const core::Bytes& key) {
  return {key, testing::value_record(5, 5, "value")};
}

// The keys `first` to `last` - 1, as one wish.
Pulls::Wish wish_for(std::uint64_t first, std::uint64_t last) {
  Pulls::Wish wish{.wanted = {.range = {numbered_key(first), numbered_key(last)}}, .round = 2};
  for (auto i = first; i < last; ++i) {
    wish.wanted.keys.push_back(hash_of(numbered_key(i)));
  }
  return wish;
}

PullReply reply_with(std::uint32_t request, std::vector<std::uint64_t> numbers) {
  PullReply reply{.request = request};
  for (const auto number : numbers) {
    reply.records.push_back(record_of(numbered_key(number)));
  }
  return reply;
}

struct Asked {
  Asked() {
    pulls.want(wish_for(10, 13));
    pulls.want(wish_for(0, 3));
    question = *pulls.take_question(1);
  }
  Pulls pulls{pair_key()};
  Pull question;
};

TEST_CASE("wishes are sent together and in key order") {
  Asked one;
  REQUIRE(one.question.wanted.size() == 2);
  CHECK(one.question.wanted[0].range.begin == numbered_key(0));
  CHECK(one.pulls.keys_waiting() == 0);
  REQUIRE(one.pulls.on_reply(reply_with(1, {0, 1, 2, 10, 11, 12})).has_value());
  CHECK(one.pulls.is_done());
  CHECK(one.pulls.rounds() == 3);
}

TEST_CASE("keys that the peer no longer holds are not asked for again") {
  Asked one;
  CHECK(one.pulls.on_reply(reply_with(1, {1, 12})).has_value());
  CHECK(one.pulls.is_done());
}

TEST_CASE("exactly the records missing from an incomplete answer are asked for again") {
  Asked one;
  auto reply = reply_with(1, {0, 1});
  reply.is_complete = false;
  REQUIRE(one.pulls.on_reply(reply).has_value());
  CHECK(one.pulls.keys_waiting() == 4);
  const auto rest = one.pulls.take_question(2);
  REQUIRE(rest->wanted.size() == 2);
  CHECK(rest->wanted[0].keys == std::vector{hash_of(numbered_key(2))});
  CHECK(rest->wanted[0].range.begin > numbered_key(1));
  CHECK(rest->wanted[0].range.begin <= numbered_key(2));
  CHECK(one.pulls.on_reply(reply_with(2, {2, 10, 11, 12})).has_value());
  CHECK(one.pulls.is_done());
}

TEST_CASE("malformed and unrequested answers are refused and change nothing") {
  Asked one;
  auto reply = reply_with(1, {0, 1, 10});
  SUBCASE("an unknown question") { reply.request = 7; }
  SUBCASE("a key of no wish") { reply = reply_with(1, {5}); }
  SUBCASE("a key of the range that was not wanted") {
    reply.records[1] = record_of(numbered_key(0) + "x");
  }
  SUBCASE("out of order") { std::swap(reply.records[0], reply.records[2]); }
  SUBCASE("the same twice") { reply.records[1] = reply.records[0]; }
  SUBCASE("an incomplete answer without records") { reply = {.request = 1, .is_complete = false}; }
  CHECK_FALSE(one.pulls.on_reply(reply).has_value());
  CHECK(one.pulls.in_flight() == 1);
  CHECK(one.pulls.on_reply(reply_with(1, {0})).has_value());
}

TEST_CASE("the size of a question adapts to the size of the received records") {
  Pulls pulls{pair_key()};
  for (std::uint64_t i = 0; i < 1000; ++i) pulls.want(wish_for(2 * i, 2 * i + 1));
  const auto first = pulls.take_question(1);
  CHECK(first->wanted.size() == 256);
  auto reply = reply_with(1, {0});
  reply.records[0].record.value = core::Bytes(100'000, 'v');
  REQUIRE(pulls.on_reply(reply).has_value());
  CHECK(pulls.take_question(2)->wanted.size() == 2);
}

TEST_CASE("a new wish is asked for as a whole") {
  Pulls pulls{pair_key()};
  pulls.want(wish_for(0, 300));
  pulls.want(wish_for(300, 301));
  pulls.want(wish_for(301, 601));
  CHECK(pulls.take_question(1)->wanted.size() == 1);
  CHECK(pulls.take_question(2)->wanted.size() == 1);
  CHECK(pulls.take_question(3)->wanted.at(0).keys.size() == 300);
}

// The first answer has brought only key 0. Further questions have room for 100 keys.
struct Truncated {
  explicit Truncated(Pulls::Wish wish) {
    pulls.set_batch_bytes(100 * size_of(record_of(numbered_key(0))));
    pulls.want(std::move(wish));
    REQUIRE(pulls.take_question(1).has_value());
    auto reply = reply_with(1, {0});
    reply.is_complete = false;
    REQUIRE(pulls.on_reply(reply).has_value());
  }
  std::vector<std::uint32_t> ask(std::uint32_t request) {
    const auto question = pulls.take_question(request).value();
    REQUIRE(question.wanted.size() == 1);
    return question.wanted.at(0).keys;
  }
  Pulls pulls{pair_key()};
};

TEST_CASE("the rest of a long wish is spread over concurrent questions, one part in each") {
  Truncated one{wish_for(0, 230)};
  one.pulls.want(wish_for(300, 301));
  CHECK(one.ask(2) == wish_for(1, 101).wanted.keys);
  CHECK(one.ask(3) == wish_for(101, 201).wanted.keys);
  CHECK(one.pulls.keys_waiting() == 30);

  auto reply = reply_with(2, {98});
  reply.is_complete = false;
  REQUIRE(one.pulls.on_reply(reply).has_value());
  CHECK(one.ask(4) == wish_for(99, 101).wanted.keys);
  CHECK(one.ask(5) == wish_for(201, 230).wanted.keys);
  CHECK(one.ask(6) == wish_for(300, 301).wanted.keys);
  CHECK_FALSE(one.pulls.has_question());
}

TEST_CASE("the rest of a wish is not split if it is short, or if two keys share a hash") {
  auto wish = wish_for(0, 129);
  SUBCASE("short") {}
  SUBCASE("a shared hash") { wish.wanted.keys.push_back(hash_of(numbered_key(5))); }
  Truncated one{wish};
  CHECK(one.ask(2).size() == wish.wanted.keys.size() - 1);
}

TEST_CASE("a stream does not follow appended keys for ever: the rest of its range is listed") {
  Pulls pulls{pair_key()};
  pulls.want({.wanted = {.range = {numbered_key(0), numbered_key(9000)}}, .streamed = 100});
  std::vector<core::Range> to_list;
  std::uint32_t sent = 0;
  for (; sent < 2000 && pulls.take_question(sent); ++sent) {
    CHECK_FALSE(pulls.was_outgrown());
    auto reply = reply_with(sent, {sent});
    reply.is_complete = false;
    to_list = pulls.on_reply(reply).value();
  }
  CHECK(pulls.was_outgrown());
  CHECK(to_list == std::vector<core::Range>{{numbered_key(sent - 1) + '\0', numbered_key(9000)}});
}

TEST_CASE("offers are batched by size, and one that is too large is sent alone") {
  Pushes pushes;
  for (std::uint64_t i = 0; i < 5; ++i) pushes.offer({numbered_key(i), 100'000, 1});
  pushes.offer({numbered_key(5), 10'000'000, 1});
  CHECK(pushes.take_batch().size() == 2);
  CHECK(pushes.has_full_batch());
  CHECK(pushes.take_batch().size() == 2);
  CHECK(pushes.take_batch().size() == 1);
  CHECK(pushes.batch_bytes() > 10'000'000);
  CHECK(pushes.take_batch().size() == 1);
  CHECK(pushes.waiting() == 0);
}

TEST_CASE("records that have grown since they were listed wait for the next message") {
  Pushes pushes;
  std::vector<ports::KeyedRecord> records;
  for (std::uint64_t i = 0; i < 4; ++i) {
    records.push_back({numbered_key(i), testing::value_record(1, 1, core::Bytes(400'000, 'v'))});
  }
  CHECK(pushes.fit(records, 3).size() == 1);
  CHECK(pushes.waiting() == 3);
  CHECK(pushes.batch_bytes() > 400'000);
}

}
}
