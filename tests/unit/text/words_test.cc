#include "text/words.h"

#include <doctest/doctest.h>

namespace starling::text::words_test {

TEST_CASE("the distance is the number of edits") {
  CHECK(edit_distance("listen", "listen") == 0);
  CHECK(edit_distance("lisen", "listen") == 1);    // Insert one letter.
  CHECK(edit_distance("listten", "listen") == 1);  // Drop one.
  CHECK(edit_distance("lizten", "listen") == 1);   // Replace one.
  CHECK(edit_distance("litsen", "listen") == 1);   // Swap two neighbours.
  CHECK(edit_distance("", "abc") == 3);
  CHECK(edit_distance("abc", "") == 3);
  CHECK(edit_distance("kitten", "sitting") == 3);
}

TEST_CASE("a separator stands only between items") {
  using Words = std::vector<std::string_view>;
  CHECK(join(Words{}).empty());
  CHECK(join(Words{"", "a", "b"}) == "a, b");
  CHECK(join(split("a//b/", '/'), "+") == "a++b");
}

TEST_CASE("only ASCII letters change their case") { CHECK(upper_case("`az{é") == "`AZ{é"); }

}
