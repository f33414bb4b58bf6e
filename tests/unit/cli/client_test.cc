#include "tools/starling/client/client.h"

#include <doctest/doctest.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <string>

#include "support/temporary_directory.h"

namespace starling::cli::client_test {

TEST_CASE("an error of a server cannot send escape sequences to the terminal") {
  CHECK(failure_of_error("ERR a\x1b[2J").what.contains("a\\x1b[2J"));
  // A node has escaped this name already.
  CHECK(failure_of_error("ERR no key a\\x00").what.contains("a\\x00"));
}

TEST_CASE("the reason for LOADING must be asked for, unless release 0.4 has given it") {
  CHECK(failure_of_error("LOADING Redis is loading the dataset in memory").is_loading);
  const auto old = failure_of_error("LOADING starling is opening its store");
  CHECK_FALSE(old.is_loading);
  CHECK(old.what == "not ready: starling is opening its store");
}

TEST_CASE("a reply that is nested too deeply breaks the connection") {
  const testing::TemporaryDirectory folder;
  Access access;
  access.address.socket = folder.file("socket");
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  access.address.socket.copy(address.sun_path, sizeof address.sun_path - 1);
  const int listener = socket(AF_UNIX, SOCK_STREAM, 0);
  REQUIRE(bind(listener, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0);
  REQUIRE(listen(listener, 1) == 0);
  auto client = Client::connect(access);
  REQUIRE(client.has_value());
  const int server = accept(listener, nullptr, nullptr);
  for (const int depth : {100, 1000}) {
    std::string reply = ":1\r\n";
    for (int level = 0; level < depth; ++level) reply.insert(0, "*1\r\n");
    REQUIRE(write(server, reply.data(), reply.size()) == std::ssize(reply));
    CHECK(client->receive().has_value() == (depth == 100));
  }
  close(server);
  close(listener);
}

}
