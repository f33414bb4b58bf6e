#include "tools/starling/format/files.h"

#include <doctest/doctest.h>

#include <filesystem>

#include "support/temporary_directory.h"

namespace starling::cli::files_test {

TEST_CASE("the copy of a backup follows no symbolic link") {
  namespace fs = std::filesystem;
  const testing::TemporaryDirectory home;
  fs::create_directories(home.file("backup/store"));
  fs::create_directory(home.file("secrets"));
  REQUIRE(write_new(home.file("backup/manifest"), "format 3", 0600).has_value());
  REQUIRE(write_new(home.file("secrets/key"), "sesame", 0600).has_value());
  const auto is_copied = [&] {
    return copy_directory(home.file("backup"), home.file("copy"), "manifest").has_value();
  };
  for (const auto* const target : {"secrets", "secrets/key"}) {
    fs::create_symlink(home.file(target), home.file("backup/store/1.sst"));
    CHECK_FALSE(is_copied());
    CHECK_FALSE(fs::exists(home.file("copy")));
    fs::remove(home.file("backup/store/1.sst"));
  }
  CHECK(is_copied());
}

}
