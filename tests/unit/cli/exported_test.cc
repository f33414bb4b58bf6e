#include "tools/starling/copy/exported.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <vector>

namespace starling::cli::exported_test {
namespace {

// Gives the file in pieces of this size, so that every command is cut somewhere.
ExportReader reader_of(std::string_view file, std::size_t piece_bytes = 3) {
  return ExportReader{[file, piece_bytes](std::span<char> buffer) mutable -> Outcome<std::size_t> {
    const auto piece = file.substr(0, std::min(piece_bytes, buffer.size()));
    std::ranges::copy(piece, buffer.begin());
    file.remove_prefix(piece.size());
    return piece.size();
  }};
}

std::string with_end(const std::string& commands, std::uint64_t keys) {
  Checksum checksum;
  checksum.add(commands);
  return commands + end_mark(keys, checksum);
}

std::string small_export() {
  return with_end(command_of(ExportedDatabase{3}) +
                      command_of(ExportedKey{"k\r\n", "$5\r\n", 1700}) +
                      command_of(ExportedKey{"", "", {}}),
                  2);
}

// The keys that can be read, and why reading stopped.
struct Read {
  std::vector<std::string> keys;
  std::string failure;
};

Read read_all(std::string_view file) {
  Read read;
  for (auto reader = reader_of(file);;) {
    const auto item = reader.next();
    if (!item) read.failure = item.error().what;
    if (!item || std::holds_alternative<ExportEnd>(*item)) return read;
    if (const auto* key = std::get_if<ExportedKey>(&*item)) read.keys.push_back(key->key);
  }
}

}

TEST_CASE("what was exported is read back, whatever bytes it contains") {
  const auto file = small_export();
  auto reader = reader_of(file);
  CHECK(std::get<ExportedDatabase>(reader.next().value()).number == 3);
  const auto first = std::get<ExportedKey>(reader.next().value());
  CHECK(first.key == "k\r\n");
  CHECK(first.value == "$5\r\n");
  CHECK(first.expiry_ms == 1700);
  const auto second = std::get<ExportedKey>(reader.next().value());
  CHECK(second.key.empty());
  CHECK_FALSE(second.expiry_ms.has_value());
  CHECK(std::holds_alternative<ExportEnd>(reader.next().value()));
}

TEST_CASE("a file that was cut anywhere gives its complete keys, and is called incomplete") {
  const auto file = small_export();
  const auto first_ends = command_of(ExportedDatabase{3}).size() +
                          command_of(ExportedKey{"k\r\n", "$5\r\n", 1700}).size();
  for (std::size_t size = 0; size < file.size(); ++size) {
    const auto read = read_all(std::string_view{file}.substr(0, size));
    CHECK(read.failure.starts_with("the file is incomplete"));
    CHECK(read.keys.empty() == (size < first_ends));
  }
  CHECK(read_all(file).failure.empty());
}

TEST_CASE("every flipped bit is noticed") {
  for (std::size_t bit = 0; bit < 8 * small_export().size(); ++bit) {
    auto file = small_export();
    file[bit / 8] = static_cast<char>(file[bit / 8] ^ (1 << bit % 8));
    REQUIRE_FALSE(read_all(file).failure.empty());
  }
}

TEST_CASE("a key with elements is read back part by part, and counts once") {
  const KeyPart first{"h", &hash_type, true, {{"f", "v", 1500}, {"g", ""}}, 1700};
  const KeyPart second{"h", &hash_type, false, {{"i", "w"}}, 1700};
  const KeyPart scored{"z", &zset_type, true, {{"m", "-inf"}}};
  const auto file = with_end(command_of(first) + command_of(second) + command_of(scored), 2);
  auto reader = reader_of(file);
  for (const auto& part : {first, second, scored}) {
    CHECK(command_of(std::get<KeyPart>(reader.next().value())) == command_of(part));
  }
  CHECK(std::holds_alternative<ExportEnd>(reader.next().value()));
  CHECK(read_all(command_of(second)).failure.contains("\"HSET\""));
  CHECK(read_all(command_of(scored) + command_of(second)).failure.contains("\"HSET\""));
}

TEST_CASE("anything else is refused, with its name and its position") {
  const auto refusal = [](const std::string& text) {
    return read_all(command_of(ExportedDatabase{0}) + text).failure;
  };
  const std::string at = "command at byte 23: ";
  CHECK(refusal("*1\r\n$8\r\nFLUSHALL\r\n").starts_with(at + "the command \"FLUSHALL\""));
  CHECK(refusal("*9000000000\r\n$4\r\nHSET\r\n").starts_with(at + "the command \"HSET\""));
  CHECK(
      refusal("*5\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n$2\r\nEX\r\n$1\r\n9\r\n").contains("SET"));
  CHECK(refusal("*0\r\n").starts_with(at));
  CHECK(refusal("GET / HTTP/1.1\r\n").contains("found \"G\" instead of \"*\" at byte 23"));
  CHECK(refusal("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$18446744073709551615\r\n").contains("16 MiB"));
  CHECK(refusal("*3\r\n$99999999999999999999999").contains("is not a valid length"));
  CHECK(refusal("*\r\n").contains("a length is missing"));
  CHECK(read_all(with_end("", 1)).failure.contains("0 keys precede it"));
  CHECK(read_all(with_end("", 0) + "x").failure.contains("data after the end mark"));
}

}
