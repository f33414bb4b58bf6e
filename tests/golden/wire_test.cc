// Frozen bytes of every message. Messages of older nodes must keep their meaning, and older nodes
// must understand ours. After an intended change of an encoding, STARLING_FREEZE=1 writes the files
// again; read src/wire/README.md first.

#include <doctest/doctest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>

#include "golden/messages.h"
#include "golden/satellite_messages.h"

namespace starling::golden::wire_test {
namespace {

std::filesystem::path path_of(const std::string& file) {
  return std::filesystem::path{STARLING_TESTS_DIR} / "golden" / (file + ".hex");
}

// One word per line, so that a diff shows which field moved.
std::string to_lines(const core::Bytes& bytes) {
  constexpr auto digits = "0123456789abcdef";
  std::string lines;
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    const auto byte = static_cast<unsigned char>(bytes[i]);
    lines += digits[byte >> 4];
    lines += digits[byte & 15];
    if (i % 8 == 7) lines += '\n';
  }
  return lines;
}

core::Bytes from_lines(std::string lines) {
  std::erase(lines, '\n');
  core::Bytes bytes;
  for (std::size_t i = 0; i + 1 < lines.size(); i += 2) {
    bytes.push_back(static_cast<char>(std::stoi(lines.substr(i, 2), nullptr, 16)));
  }
  return bytes;
}

std::string lines_of(const std::string& file) {
  std::ifstream in{path_of(file)};
  return {std::istreambuf_iterator<char>{in}, {}};
}

std::string frozen(const std::string& file, const core::Bytes& encoded) {
  if (std::getenv("STARLING_FREEZE") != nullptr) {
    std::filesystem::create_directories(path_of(file).parent_path());
    std::ofstream{path_of(file)} << to_lines(encoded);
  }
  return lines_of(file);
}

}

TEST_CASE("sealed datagrams encode to their frozen bytes, and the frozen bytes decode") {
  for (const auto& [file, message] : datagrams()) {
    CAPTURE(file);
    const auto encoded = wire::encode_sealed_datagram(message, {6});
    REQUIRE(encoded);
    const auto bytes = frozen(file + ".sealed", *encoded);
    CHECK(to_lines(*encoded) == bytes);
    const auto decoded = wire::decode_sealed_datagram(from_lines(bytes), message.sender, {6});
    REQUIRE(decoded);
    CHECK(*decoded == message);
  }
}

TEST_CASE("frames encode to their frozen bytes, and the frozen bytes decode") {
  for (const auto& [file, message] : frames()) {
    CAPTURE(file);
    const auto encoded = wire::encode_frame(message);
    const auto bytes = frozen(file, encoded);
    CHECK(to_lines(encoded) == bytes);
    const auto decoded = wire::decode_link_frame(from_lines(bytes));
    REQUIRE(decoded);
    CHECK(*decoded == message);
  }
}

TEST_CASE("the messages of release 0.4, which have fewer fields, keep their meaning") {
  std::size_t checked = 0;
  for (const auto& [file, message] : frames()) {
    const auto released = lines_of(file + ".0.4");
    if (released.empty()) continue;
    CAPTURE(file);
    const auto decoded = wire::decode_link_frame(from_lines(released));
    REQUIRE(decoded);
    CHECK(*decoded == message);
    ++checked;
  }
  CHECK(checked == 5);
}

TEST_CASE("a datagram of release 0.4 has a time and a wall clock, but no date") {
  const auto sender = datagrams().front().message.sender;
  const auto bytes = from_lines(lines_of("gossip/heartbeat.sealed.0.4"));
  const auto decoded = wire::decode_sealed_datagram(bytes, sender, {6});
  REQUIRE(decoded);
  CHECK(decoded->clock == node::ClockState{.wall_behind_ms = 90, .is_confirmed = true});
}

TEST_CASE("a hello encodes to its frozen bytes, and the frozen bytes decode") {
  const auto encoded = wire::encode_hello(hello(), cluster);
  const auto bytes = frozen("node/hello", encoded);
  CHECK(to_lines(encoded) == bytes);
  const auto decoded = wire::decode_hello(from_lines(bytes), cluster);
  REQUIRE(decoded);
  CHECK(*decoded == hello());
}

TEST_CASE("a welcome encodes to its frozen bytes, and the frozen bytes decode") {
  auto message = welcome();
  message.decision = "decision";
  // Release 0.4 sends these bytes. The struct has grown by one word since, so they are only read.
  const auto released = wire::decode_welcome(from_lines(lines_of("node/welcome")));
  REQUIRE(released);
  CHECK(*released == message);

  message.is_unconfirmed = true;
  const auto encoded = wire::encode_welcome(message);
  const auto bytes = frozen("node/welcome_of_unconfirmed", encoded);
  CHECK(to_lines(encoded) == bytes);
  const auto decoded = wire::decode_welcome(from_lines(bytes));
  REQUIRE(decoded);
  CHECK(*decoded == message);
}

TEST_CASE("the messages of satellites encode to their frozen bytes, and the frozen bytes decode") {
  const auto check = [](const std::string& name, const auto& message, auto encode, auto decode) {
    CAPTURE(name);
    const auto bytes = frozen("satellite/" + name, encode(message));
    CHECK(to_lines(encode(message)) == bytes);
    const auto decoded = decode(from_lines(bytes));
    REQUIRE(decoded);
    CHECK((*decoded == message));
  };
  check("hello", satellite_hello(), wire::encode_satellite_hello, wire::decode_satellite_hello);
  for (const auto& [name, answer] : satellite_answers())
    check(name, answer, wire::encode_satellite_answer, wire::decode_satellite_answer);
  for (const auto& [name, request] : satellite_requests())
    check(name, request, wire::encode_satellite_request, wire::decode_satellite_request);
  for (const auto& [name, reply] : satellite_replies())
    check(name, reply, wire::encode_satellite_reply, wire::decode_satellite_reply);
}

TEST_CASE("a cell costs 24 bytes") {
  const auto size_with = [](std::size_t cells) {
    reconcile::CellsReply reply;
    reply.cells.of_keys.resize(cells);
    return wire::encode_frame({{}, reconcile::Message{reply}}).size();
  };
  CHECK(size_with(1002) - size_with(2) == 24'000);
}

TEST_CASE("a listed item costs 16 bytes") {
  const auto size_with = [](std::size_t items) {
    reconcile::DescendReply reply;
    reply.lists = {{core::all_keys(), std::vector<reconcile::Item>(items)}};
    return wire::encode_frame({{}, reconcile::Message{reply}}).size();
  };
  CHECK(size_with(1002) - size_with(2) == 16'000);
}

}
