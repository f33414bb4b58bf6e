#pragma once
// The file that `starling export` writes: Redis commands that write its keys again. `redis-cli
// --pipe` can load it, too. Pure.
//
//   SELECT 0
//   SET key value
//   SET key value PXAT milliseconds
//   MULTI                            one part of a hash, set or sorted set
//     DEL key                        in its first part only
//     HSET key field value …         or SADD, or ZADD
//     HPEXPIREAT key milliseconds FIELDS 1 field
//     PEXPIREAT key milliseconds
//   EXEC
//   …
//   ECHO "end of export: 2 keys"     without this end mark the file is incomplete

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "tools/starling/format/elements.h"
#include "tools/starling/format/trouble.h"

namespace starling::cli {

struct ExportedDatabase {
  std::uint64_t number = 0;  // The keys that follow belong to it.
};
struct ExportedKey {
  std::string key;
  std::string value;
  std::optional<std::uint64_t> expiry_ms;  // Unix time.
};
struct ExportEnd {};
using ExportedItem = std::variant<ExportedDatabase, ExportedKey, KeyPart, ExportEnd>;

std::string command_of(const ExportedDatabase& database);
std::string command_of(const ExportedKey& key);
std::string command_of(const KeyPart& part);
// `keys`: how many SET and DEL commands the file has.
std::string end_mark(std::uint64_t keys);

// Reads such a file. It allocates memory for the bytes that it has read, never for a length that
// the file claims.
class ExportReader {
 public:
  // Fills a part of the buffer and returns its size; 0 at the end of the file.
  using Source = std::function<Outcome<std::size_t>(std::span<char> buffer)>;

  explicit ExportReader(Source source) : source_{std::move(source)} {}

  // Fails if the file ends without the end mark, and at a command that export does not write. Do
  // not call it again after an error or the end.
  Outcome<ExportedItem> next();

 private:
  // Makes sure that there is a byte to take, unless the file has ended.
  Outcome<bool> fill();
  Outcome<char> take();
  Outcome<void> expect(char expected);
  // Reads the number after `kind`, as in "$5\r\n".
  Outcome<std::uint64_t> take_number(char kind);
  Outcome<std::string> take_word();
  Outcome<std::vector<std::string>> take_command();
  Outcome<ExportedItem> item_of(std::span<std::string> words);
  // Reads the commands between MULTI and EXEC.
  Outcome<ExportedItem> take_part();
  Outcome<ExportedItem> end_of(const std::string& mark);

  std::uint64_t position() const { return before_ + at_; }
  std::unexpected<Trouble> ended_early() const;
  std::unexpected<Trouble> refused(std::span<const std::string> words) const;
  std::unexpected<Trouble> damaged(const std::string& what) const;

  Source source_;
  std::string held_;          // The piece of the file that is being read.
  std::size_t at_ = 0;        // How much of `held_` is taken.
  std::uint64_t before_ = 0;  // Bytes of the file before `held_`.
  std::uint64_t begin_ = 0;   // Position of the current command.
  std::uint64_t keys_ = 0;
  std::optional<std::string> open_key_;  // Further parts of this key may follow.
};

}
