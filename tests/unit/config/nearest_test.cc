#include "config/nearest.h"

#include <doctest/doctest.h>

#include <vector>

namespace starling::config::nearest_test {

TEST_CASE("the most similar name is suggested, or none if all differ too much") {
  const std::vector<std::string> names{"socket", "socket_mode", "listen"};
  CHECK(suggestion("sockte", names) == "; did you mean socket?");
  CHECK(suggestion("socket_mod", names) == "; did you mean socket_mode?");
  CHECK(suggestion("memory", names).empty());
  CHECK(suggestion("listen", {}).empty());
  CHECK(suggestion(std::string(10'000, 'x'), names).empty());
}

}
