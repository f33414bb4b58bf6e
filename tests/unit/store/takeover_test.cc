#include "store/takeover.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "support/temporary_directory.h"

namespace starling::store::takeover_test {
namespace {

namespace fs = std::filesystem;

class Place {
 public:
  Place() {
    for (const auto* name : {"CURRENT", "MANIFEST-000005", "000007.sst", "000008.sst", "000009.log",
                             "000010.blob", "LOG", "IDENTITY"}) {
      put(name, "old");
    }
    put("LOCK", "");
    put("ballast", "theirs");
    mended();
  }
  void mended() {
    fs::create_directories(path() + "/mended");
    for (const auto* name : {"CURRENT", "MANIFEST-000002", "000007.sst"}) {
      put(std::string{"mended/"} + name, "new");
    }
  }
  void put(const std::string& name, const std::string& text) {
    std::ofstream{path() + "/" + name} << text;
  }
  std::string get(const std::string& name) const {
    std::string text;
    std::ifstream{path() + "/" + name} >> text;
    return text;
  }
  std::set<std::string> names(const std::string& below = "") const {
    std::set<std::string> found;
    for (const auto& entry : fs::directory_iterator{path() + below}) {
      found.insert(entry.path().filename());
    }
    return found;
  }
  std::string path() const { return directory_.file(""); }

 private:
  testing::TemporaryDirectory directory_;
};

const std::set<std::string> taken{"CURRENT", "MANIFEST-000002", "000007.sst",
                                  "LOCK",    "ballast",         "quarantine"};

TEST_CASE("an incomplete fresh store is deleted, and the old store stays") {
  const Place place;
  const auto before = place.names();
  REQUIRE(take_over(place.path()).has_value());
  auto expected = before;
  expected.erase("mended");
  CHECK(place.names() == expected);
  CHECK(place.get("CURRENT") == "old");
}

TEST_CASE("a complete fresh store takes over, damaged files go to quarantine, foreign files stay") {
  const Place place;
  REQUIRE(mark_damaged(place.path(), "why").has_value());
  CHECK(is_marked_damaged(place.path()));
  REQUIRE(declare_whole(place.path(), {"000007.sst"}).has_value());
  REQUIRE(take_over(place.path()).has_value());
  CHECK(is_marked_damaged(place.path()));
  REQUIRE(unmark_damaged(place.path()).has_value());
  CHECK(place.names() == taken);
  CHECK(place.get("CURRENT") == "new");
  CHECK(place.get("000007.sst") == "new");
  CHECK(place.names("/quarantine") == std::set<std::string>{"1-000007.sst"});
  CHECK(place.get("quarantine/1-000007.sst") == "old");
  CHECK(files_in_quarantine(place.path()) == 1);
  CHECK_FALSE(is_marked_damaged(place.path()));
}

TEST_CASE("a second takeover keeps the files that the first has quarantined") {
  Place place;
  REQUIRE(declare_whole(place.path(), {"000007.sst"}).has_value());
  REQUIRE(take_over(place.path()).has_value());
  place.mended();
  REQUIRE(declare_whole(place.path(), {"000007.sst"}).has_value());
  REQUIRE(take_over(place.path()).has_value());
  CHECK(files_in_quarantine(place.path()) == 2);
}

TEST_CASE("a takeover interrupted at any step is completed by the next start") {
  // The state that each step of the first run leaves if it is interrupted there.
  for (const auto* moved_first : {"", "000007.sst", "MANIFEST-000002", "CURRENT"}) {
    CAPTURE(moved_first);
    Place place;
    REQUIRE(declare_whole(place.path(), {"000008.sst"}).has_value());
    for (const auto* gone : {"CURRENT", "000009.log"}) fs::remove(place.path() + "/" + gone);
    if (*moved_first != '\0') {
      for (const auto* gone :
           {"MANIFEST-000005", "000007.sst", "000008.sst", "000010.blob", "LOG", "IDENTITY"}) {
        fs::remove(place.path() + "/" + gone);
      }
      fs::create_directories(place.path() + "/quarantine");
      fs::rename(place.path() + "/mended", place.path() + "/moving");
      fs::rename(place.path() + "/moving/" + moved_first, place.path() + "/" + moved_first);
    }
    REQUIRE(take_over(place.path()).has_value());
    CHECK(place.names() == taken);
    CHECK(place.get("CURRENT") == "new");
    REQUIRE(take_over(place.path()).has_value());
    CHECK(place.names() == taken);
  }
}

}
}
