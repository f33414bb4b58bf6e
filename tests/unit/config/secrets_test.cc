#include <doctest/doctest.h>

#include "config/text_file.h"
#include "unit/config/temporary_file.h"

namespace starling::config::secrets_test {
namespace {

using testing::TemporaryFile;

}

TEST_CASE("a password file that everybody may read is refused, and the error says what to do") {
  const TemporaryFile open{"open sesame", 0644};
  const auto refused = read_password(open.path());
  REQUIRE_FALSE(refused);
  CHECK(refused.error().code == core::Errc::bad_setting);
  CHECK(refused.error().detail ==
        open.path() + " is accessible to all users; run chmod o= " + open.path());
  CHECK(read_password(TemporaryFile{"open sesame", 0640}.path()));
}

TEST_CASE("a password is one line, without the line end") {
  CHECK(*read_password(TemporaryFile{"open sesame\r\n"}.path()) == "open sesame");
  CHECK(*read_password(TemporaryFile{"open sesame"}.path()) == "open sesame");
  CHECK_FALSE(read_password(TemporaryFile{"\n"}.path()));
}

TEST_CASE("a password in place of its file is not repeated") {
  CHECK(read_password("sesame").error().detail ==
        "cannot read the file: No such file or directory");
}

TEST_CASE("an error names the path that is missing or not a file") {
  CHECK(read_password("/nonexistent/secret").error().detail ==
        "cannot read /nonexistent/secret: No such file or directory");
  CHECK(read_password("/tmp").error().detail == "/tmp is not a file");
}

}
