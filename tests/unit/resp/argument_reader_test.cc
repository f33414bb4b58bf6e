#include "resp/protocol/argument_reader.h"

#include <doctest/doctest.h>

#include <vector>

#include "core/limits.h"

namespace starling::resp::argument_reader_test {

using Words = std::vector<core::Bytes>;

TEST_CASE("an option matches in any case, but only if its values follow") {
  const Words words{"command", "Count", "5"};
  ArgumentReader in{words, 1};
  CHECK_FALSE(in.accept("limit"));
  CHECK_FALSE(in.accept("count", 2));
  CHECK_FALSE(in.accept_last("count"));
  CHECK(in.accept_last("count", 1));
  CHECK(in.number(5, 5) == 5U);
  CHECK(in.finish());
}

TEST_CASE("the first error stays, and nothing is read after it") {
  const Words words{"6", "force", "7"};
  ArgumentReader in{words, 0};
  CHECK(in.number(1, 5, "ERR first") == 0U);
  CHECK_FALSE(in.accept("force"));
  CHECK(in.integer("ERR second") == 0);
  CHECK_FALSE(in.finish());
  CHECK(in.error() == "ERR first");
}

TEST_CASE("a missing or surplus argument is a syntax error") {
  const Words words{"word"};
  ArgumentReader missing{words, 1};
  CHECK(missing.integer() == 0);
  CHECK(missing.error() == texts::syntax);
  ArgumentReader surplus{words, 0};
  CHECK_FALSE(surplus.finish());
  CHECK(surplus.error() == texts::syntax);
}

TEST_CASE("a key that is too long is never returned") {
  const core::Bytes longest(core::limits::key_bytes_max, 'k');
  const Words words{longest, longest + "k"};
  ArgumentReader in{words, 0};
  CHECK(in.key() == longest);
  CHECK(in.key().empty());
  CHECK(in.error() == texts::key_too_large);
}

}
