#include "resp/protocol/reply.h"

#include <doctest/doctest.h>

#include <cstddef>

namespace starling::resp::reply_test {
namespace {

TEST_CASE("a reply is cut at its limit, whatever it consists of") {
  void (*write)(Reply&) = nullptr;
  SUBCASE("strings") {
    write = [](Reply& reply) { reply.bulk(""); };
  }
  SUBCASE("texts") {
    write = [](Reply& reply) { reply.verbatim(""); };
  }
  SUBCASE("integers") {
    write = [](Reply& reply) { reply.integer(7); };
  }
  SUBCASE("doubles") {
    write = [](Reply& reply) { reply.number(0.5); };
  }
  SUBCASE("nulls") {
    write = [](Reply& reply) { reply.null(); };
  }
  SUBCASE("null arrays") {
    write = [](Reply& reply) { reply.null_array(); };
  }
  SUBCASE("empty arrays") {
    write = [](Reply& reply) { reply.array(0); };
  }
  constexpr std::size_t bytes_max = 100;
  for (const auto protocol : {Protocol::resp2, Protocol::resp3}) {
    Reply reply{protocol, bytes_max};
    write(reply);
    const auto bytes_of_one = reply.size();
    CHECK_FALSE(reply.is_cut());
    for (std::size_t count = 0; count < bytes_max; ++count) write(reply);
    CHECK(reply.is_cut());
    CHECK(reply.size() <= bytes_max + bytes_of_one);
  }
}

}
}
