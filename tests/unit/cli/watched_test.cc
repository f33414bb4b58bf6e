#include "tools/starling/format/watched.h"

#include <doctest/doctest.h>

#include <string>

namespace starling::cli::watched_test {
namespace {

TEST_CASE("only what is news becomes a change, and the newest state counts") {
  Watched watched;
  watched.accept("a", "1");
  watched.see("a", "1");
  watched.see("b", std::nullopt);
  CHECK_FALSE(watched.has_changes());
  watched.see("a", "2");
  watched.see("a", "3");
  watched.see("b", "x");
  CHECK(watched.changes_as_json() ==
        "{\"type\":\"change\",\"key\":\"a\",\"value\":\"3\"}\n"
        "{\"type\":\"change\",\"key\":\"b\",\"value\":\"x\"}\n");
  watched.forget_changes();
  watched.see("a", std::nullopt);
  CHECK(watched.changes_as_json() == "{\"type\":\"change\",\"key\":\"a\",\"deleted\":true}\n");
  CHECK(watched.missing({}) == std::set<std::string>{"b"});
  watched.forget_changes();
  watched.see("b", "x", true);
  CHECK(watched.changes_as_json() == "{\"type\":\"change\",\"key\":\"b\",\"value\":\"x\"}\n");
}

TEST_CASE("of many changes, only the fact is kept") {
  Watched watched;
  const std::string large(changes_bytes_max / 2, 'x');
  watched.see("a", large);
  watched.see("b", large);
  CHECK(watched.has_more());
  CHECK(watched.changes().empty());
  CHECK(watched.changes_as_json() == "{\"type\":\"more\"}\n");
  watched.forget_changes();
  watched.see("a", large);
  CHECK_FALSE(watched.has_changes());
}

TEST_CASE("the state survives as text, and damage is noticed") {
  Watched watched;
  watched.accept("a key\n", "1");
  watched.accept("b", "2");
  auto read = Watched::from_text(watched.to_text());
  REQUIRE(read);
  read->see("a key\n", "1");
  read->see("b", "2");
  CHECK_FALSE(read->has_changes());
  // A command may have handled the change in part, or another one.
  watched.node = "n";
  watched.see("b", "3");
  watched.see("a key\n", std::nullopt);
  read = Watched::from_text(watched.to_text());
  REQUIRE(read);
  CHECK(read->node == "n");
  CHECK_FALSE(read->has_changes());
  read->see("b", "2");
  CHECK(read->missing({"b"}) == std::set<std::string>{"a key\n"});
  CHECK(read->has_changes());
  watched.see("c", std::string(changes_bytes_max + 1, 'x'));
  CHECK(Watched::from_text(watched.to_text())->has_more());
  CHECK_FALSE(Watched::from_text("x"));
  CHECK_FALSE(Watched::from_text("x !"));
}

}
}
