#include "store/takeover.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "support/temporary_directory.h"

namespace starling::store::takeover_test {
namespace {

namespace fs = std::filesystem;

class DataDir {
 public:
  DataDir() {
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
  const DataDir dir;
  const auto before = dir.names();
  REQUIRE(take_over(dir.path()).has_value());
  auto expected = before;
  expected.erase("mended");
  CHECK(dir.names() == expected);
  CHECK(dir.get("CURRENT") == "old");
}

TEST_CASE("a complete fresh store takes over, damaged files go to quarantine, foreign files stay") {
  const DataDir dir;
  REQUIRE(mark_damaged(dir.path(), "why").has_value());
  CHECK(is_marked_damaged(dir.path()));
  REQUIRE(declare_whole(dir.path(), {"000007.sst"}).has_value());
  REQUIRE(take_over(dir.path()).has_value());
  CHECK(is_marked_damaged(dir.path()));
  REQUIRE(unmark_damaged(dir.path()).has_value());
  CHECK(dir.names() == taken);
  CHECK(dir.get("CURRENT") == "new");
  CHECK(dir.get("000007.sst") == "new");
  CHECK(dir.names("/quarantine") == std::set<std::string>{"1-000007.sst"});
  CHECK(dir.get("quarantine/1-000007.sst") == "old");
  CHECK(files_in_quarantine(dir.path()) == 1);
  CHECK_FALSE(is_marked_damaged(dir.path()));
}

TEST_CASE("a second takeover keeps the files that the first has quarantined") {
  DataDir dir;
  REQUIRE(declare_whole(dir.path(), {"000007.sst"}).has_value());
  REQUIRE(take_over(dir.path()).has_value());
  dir.mended();
  REQUIRE(declare_whole(dir.path(), {"000007.sst"}).has_value());
  REQUIRE(take_over(dir.path()).has_value());
  CHECK(files_in_quarantine(dir.path()) == 2);
}

TEST_CASE("a takeover interrupted at any step is completed by the next start") {
  // The state that each step of the first run leaves if it is interrupted there.
  for (const auto* moved_first : {"", "000007.sst", "MANIFEST-000002", "CURRENT"}) {
    CAPTURE(moved_first);
    DataDir dir;
    REQUIRE(declare_whole(dir.path(), {"000008.sst"}).has_value());
    for (const auto* gone : {"CURRENT", "000009.log"}) fs::remove(dir.path() + "/" + gone);
    if (*moved_first != '\0') {
      for (const auto* gone :
           {"MANIFEST-000005", "000007.sst", "000008.sst", "000010.blob", "LOG", "IDENTITY"}) {
        fs::remove(dir.path() + "/" + gone);
      }
      fs::create_directories(dir.path() + "/quarantine");
      fs::rename(dir.path() + "/mended", dir.path() + "/moving");
      fs::rename(dir.path() + "/moving/" + moved_first, dir.path() + "/" + moved_first);
    }
    REQUIRE(take_over(dir.path()).has_value());
    CHECK(dir.names() == taken);
    CHECK(dir.get("CURRENT") == "new");
    REQUIRE(take_over(dir.path()).has_value());
    CHECK(dir.names() == taken);
  }
}

}
}
