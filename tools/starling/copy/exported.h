#pragma once
// The file format of `starling kv export`: a series of Redis commands that recreate the keys. It
// can also be loaded with `redis-cli --pipe`. Does no I/O.
//
//   SELECT 0
//   SET key value
//   SET key value PXAT milliseconds
//   MULTI                            one part of a collection
//     DEL key                        in its first part only
//     HSET key field value …         or SADD, ZADD, RPUSH, or several XADD and XGROUP CREATE
//     HPEXPIREAT key milliseconds FIELDS 1 field
//     PEXPIREAT key milliseconds
//   EXEC
//   ECHO "sha256 …"                  between keys, after each MiB; covers all preceding bytes
//   ECHO "end of export: 2 keys, sha256 …"     a file without this end mark is incomplete

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "tools/starling/format/checksum.h"
#include "tools/starling/format/elements.h"
#include "tools/starling/format/failure.h"

namespace starling::cli {

struct ExportedDatabase {
  std::uint64_t number = 0;  // The keys that follow belong to it.
};
struct ExportedKey {
  std::string key;
  std::string value;
  std::optional<std::uint64_t> expiry_ms;  // Unix time.
};
// All bytes up to here match their checksum, and no key is incomplete.
struct ExportCheck {};
struct ExportEnd {};
using ExportedItem = std::variant<ExportedDatabase, ExportedKey, KeyPart, ExportCheck, ExportEnd>;

// One command in the Redis protocol.
template <typename Words = std::initializer_list<std::string_view>>
std::string command_of_words(const Words& words) {
  std::string command = "*" + std::to_string(words.size()) + "\r\n";
  for (const auto& word : words) {
    command.append("$").append(std::to_string(word.size())).append("\r\n");
    command.append(word).append("\r\n");
  }
  return command;
}

std::string command_of(const ExportedDatabase& database);
std::string command_of(const ExportedKey& key);
std::string command_of(const KeyPart& part);
// `keys`: how many SET and DEL commands the file has.
std::string end_mark(std::uint64_t keys, const Checksum& before);
std::string check_mark(const Checksum& before);
inline constexpr std::size_t check_interval_bytes = 1 << 20;

// Reads an export file. Memory is allocated for the bytes actually read, never for a length that
// the file claims.
class ExportReader {
 public:
  // Fills a part of the buffer and returns its size; 0 at the end of the file.
  using Source = std::function<Outcome<std::size_t>(std::span<char> buffer)>;

  // Gets the bytes of each command that was read.
  using Copy = std::function<void(std::string_view)>;

  explicit ExportReader(
      Source source, Copy copy = [](std::string_view) {})
      : source_{std::move(source)}, copy_{std::move(copy)} {}

  // Fails if the file ends without the end mark, at a wrong checksum, and at a command that export
  // does not write. Do not call it again after an error or the end.
  Outcome<ExportedItem> next();
  // The bytes of all items so far.
  std::uint64_t position() const { return before_ + at_; }

 private:
  // Makes sure that there is a byte to take, unless the file has ended.
  Outcome<bool> fill();
  // Moves the bytes that are taken from `held_` to `command_`.
  void release();
  Outcome<char> read_byte();
  Outcome<void> expect(char expected);
  // Reads the number after `kind`, as in "$5\r\n".
  Outcome<std::uint64_t> read_number(char kind);
  Outcome<std::string> read_word();
  Outcome<std::vector<std::string>> read_command();
  Outcome<ExportedItem> item_of(std::span<std::string> words);
  // Reads the commands between MULTI and EXEC.
  Outcome<ExportedItem> read_part();
  Outcome<ExportedItem> item_of_mark(std::string_view mark);

  std::unexpected<Failure> ended_early() const;
  std::unexpected<Failure> refused(std::span<const std::string> words) const;
  std::unexpected<Failure> damaged(const std::string& what) const;

  Source source_;
  Copy copy_;
  Checksum checksum_;    // Of the bytes before `command_`.
  std::string command_;  // The bytes of the current command, as far as they have left `held_`.
  std::uint64_t checked_ = 0;  // The end of the last checksum.
  std::vector<char> buffer_;
  std::string_view held_;     // The piece of the file that is being read, in `buffer_`.
  std::size_t at_ = 0;        // How much of `held_` is taken.
  std::uint64_t before_ = 0;  // Bytes of the file before `held_`.
  std::uint64_t begin_ = 0;   // Position of the current command.
  std::uint64_t keys_ = 0;
  std::optional<std::string> open_key_;  // Further parts of this key may follow.
};

}
