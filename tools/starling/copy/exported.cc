#include "tools/starling/copy/exported.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "text/numbers.h"
#include "tools/starling/format/entries.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::size_t piece_bytes = 64 << 10;
// The largest value that a node can be configured to accept.
constexpr std::uint64_t word_bytes_max = 16 << 20;
// Of one command: a key, and one element with the longest name and value.
constexpr std::uint64_t command_bytes_max = 2 * word_bytes_max + part_bytes_max;

constexpr const char* checksum_word = "sha256 ";
constexpr std::size_t length_digits_max = 20;

// Until its first checksum, a damaged export cannot be told from an AOF.
std::string remedy_for_file(std::uint64_t checked_bytes) {
  if (checked_bytes > 0) return "export or copy it again";
  return "if this file came from starling kv export, export or copy it again. If it is an RDB or "
         "AOF file, load it into a redis-server and pass that server's URL: redis://HOST:PORT";
}

// 0: no export has this command.
std::size_t words_max(std::string_view name) {
  if (name == stream_type.adds) return 3 + 2 * entry_fields_max;
  for (const auto* type : collection_types) {
    if (name == type->adds) return 2 + 2 * part_elements_max;
  }
  constexpr std::string_view others[] = {"SET",  "SELECT",    "ECHO",       "MULTI", "DEL",
                                         "EXEC", "PEXPIREAT", "HPEXPIREAT", "XGROUP"};
  return std::ranges::contains(others, name) ? 6 : 0;
}

std::string text_of_end(std::uint64_t keys) {
  return "end of export: " + std::to_string(keys) + " keys";
}

// False: `words` write no element of this stream, or the part is full.
bool read_stream_element(std::span<const std::string> words, KeyPart& part) {
  if (part.type != nullptr && part.type != &stream_type) return false;
  if (part.elements.size() == part_elements_max || part.bytes() > part.key.size() + part_bytes_max)
    return false;
  auto element = stream_element(part.key, words);
  if (!element || (is_marker(*element) && (!part.is_first || part.type != nullptr))) return false;
  part.type = &stream_type;
  part.elements.push_back(*std::move(element));
  return true;
}

// False: `words` are no HSET, SADD, ZADD or RPUSH.
bool read_elements(std::span<std::string> words, KeyPart& part) {
  for (const auto* type : collection_types) {
    if (words[0] == type->adds) part.type = type;
  }
  if (part.type == nullptr || part.type == &stream_type) return false;
  const std::size_t step = part.type == &set_type || part.type == &list_type ? 1 : 2;
  if (words.size() == 2 || words.size() % step != 0) return false;
  for (std::size_t at = 2; at < words.size(); at += step) {
    Element element{std::move(words[at]), step == 2 ? std::move(words[at + 1]) : ""};
    if (part.type == &zset_type || part.type == &list_type) std::swap(element.name, element.value);
    part.elements.push_back(std::move(element));
  }
  return true;
}

// False: `words` set no TTL of the key or of one of these fields.
bool read_ttl(std::span<const std::string> words, KeyPart& part) {
  const auto end = words.size() > 2 ? text::parse_number(words[2]) : std::nullopt;
  if (!end) return false;
  if (words[0] == "PEXPIREAT" && words.size() == 3) {
    part.ttl = end;
    return true;
  }
  if (words[0] != "HPEXPIREAT" || words.size() != 6 || words[3] != "FIELDS" || words[4] != "1") {
    return false;
  }
  const auto field = std::ranges::find(part.elements, words[5], &Element::name);
  if (part.type != &hash_type || field == part.elements.end()) return false;
  field->ttl = end;
  return true;
}

}

std::string command_of(const ExportedDatabase& database) {
  return command_of_words({"SELECT", std::to_string(database.number)});
}

std::string command_of(const ExportedKey& key) {
  if (!key.expiry_ms) return command_of_words({"SET", key.key, key.value});
  return command_of_words({"SET", key.key, key.value, "PXAT", std::to_string(*key.expiry_ms)});
}

std::string command_of(const KeyPart& part) {
  auto text = command_of_words({"MULTI"});
  if (part.is_first) text += command_of_words({"DEL", part.key});
  for (const auto& words : commands_of(part, TtlForm::absolute)) text += command_of_words(words);
  return text + command_of_words({"EXEC"});
}

std::string end_mark(std::uint64_t keys, const Checksum& before) {
  return command_of_words({"ECHO", text_of_end(keys) + ", " + checksum_word + before.text()});
}

std::string check_mark(const Checksum& before) {
  return command_of_words({"ECHO", checksum_word + before.text()});
}

Outcome<ExportedItem> ExportReader::next() {
  auto words = STARLING_TRY(read_command());
  if (words.size() == 1 && words.front() == "MULTI") return read_part();
  open_key_.reset();
  return item_of(words);
}

Outcome<std::vector<std::string>> ExportReader::read_command() {
  checksum_.add(command_);
  command_.clear();
  begin_ = position();
  const auto count = STARLING_TRY(read_number('*'));
  std::vector<std::string> words;
  while (words.size() < count) {
    words.push_back(STARLING_TRY(read_word()));
    if (count > words_max(words.front()) || position() - begin_ > command_bytes_max) {
      return refused(words);
    }
  }
  release();
  copy_(command_);
  return words;
}

Outcome<ExportedItem> ExportReader::read_part() {
  KeyPart part{.key = open_key_.value_or(""), .is_first = false};
  for (;;) {
    auto words = STARLING_TRY(read_command());
    const bool has_elements = part.type != nullptr;
    if (has_elements && words.size() == 1 && words[0] == "EXEC") break;
    if (!has_elements && !part.is_first && words.size() == 2 && words[0] == "DEL") {
      open_key_ = part.key = words[1];
      part.is_first = true;
      continue;
    }
    if (open_key_ && read_stream_element(words, part)) continue;
    const bool fits = words.size() >= 2 && words[1] == open_key_ &&
                      (has_elements ? read_ttl(words, part) : read_elements(words, part));
    if (!fits) return refused(words);
  }
  if (part.is_first) ++keys_;
  return part;
}

Outcome<ExportedItem> ExportReader::item_of(std::span<std::string> words) {
  const auto name = words.empty() ? std::string{} : words[0];
  if (name == "SELECT" && words.size() == 2) {
    if (const auto number = text::parse_number(words[1])) return ExportedDatabase{*number};
  }
  if (name == "SET" && (words.size() == 3 || (words.size() == 5 && words[3] == "PXAT"))) {
    const auto expiry = words.size() == 5 ? text::parse_number(words[4]) : std::nullopt;
    if (expiry || words.size() == 3) {
      ++keys_;
      return ExportedKey{std::move(words[1]), std::move(words[2]), expiry};
    }
  }
  if (name == "ECHO" && words.size() == 2) return item_of_mark(words[1]);
  return refused(words);
}

std::unexpected<Failure> ExportReader::refused(std::span<const std::string> words) const {
  return damaged("the command \"" + shortened(words.empty() ? "" : words[0], key_columns_max) +
                 "\" with these arguments is not allowed here: an export contains only SELECT, "
                 "SET, transactions that write a collection, and an end mark");
}

Outcome<ExportedItem> ExportReader::item_of_mark(std::string_view mark) {
  const auto expected = checksum_word + checksum_.text();
  if (!mark.ends_with(expected)) {
    return failure(fmt::format("the file is damaged: bytes {} to {} do not match their checksum",
                               checked_, position()),
                   "export or copy it again");
  }
  checked_ = position();
  if (mark == expected) return ExportCheck{};
  if (mark != text_of_end(keys_) + ", " + expected) {
    return damaged(fmt::format("the end mark is \"{}\", but {} it",
                               shortened(mark, key_columns_max),
                               plural(keys_, "key precedes", "keys precede")));
  }
  begin_ = position();
  const auto has_more = STARLING_TRY(fill());
  if (has_more) return damaged("unexpected data after the end mark");
  return ExportEnd{};
}

Outcome<bool> ExportReader::fill() {
  if (at_ < held_.size()) return true;
  release();
  buffer_.resize(piece_bytes);
  const auto size = source_(buffer_);
  held_ = {buffer_.data(), size.value_or(0)};
  if (!size) return std::unexpected(size.error());
  return *size > 0;
}

void ExportReader::release() {
  command_ += held_.substr(0, at_);
  held_.remove_prefix(at_);
  before_ += std::exchange(at_, 0);
}

Outcome<char> ExportReader::read_byte() {
  if (at_ < held_.size()) return held_[at_++];
  const auto has_more = STARLING_TRY(fill());
  if (!has_more) return ended_early();
  return held_[at_++];
}

Outcome<void> ExportReader::expect(char expected) {
  const auto found = STARLING_TRY(read_byte());
  if (found == expected) return {};
  return damaged(
      fmt::format("not a valid export command: found \"{}\" instead of \"{}\" at byte {}",
                  escaped({&found, 1}), escaped({&expected, 1}), position() - 1));
}

Outcome<std::uint64_t> ExportReader::read_number(char kind) {
  STARLING_TRY(expect(kind));
  std::string digits;
  for (;;) {
    const auto byte = STARLING_TRY(read_byte());
    if (byte == '\r') break;
    digits += byte;
    if (digits.size() > length_digits_max || !text::parse_number(digits))
      return damaged("\"" + escaped(digits) + "\" is not a valid length");
  }
  STARLING_TRY(expect('\n'));
  const auto number = text::parse_number(digits);
  if (!number) return damaged("a length is missing");
  return *number;
}

Outcome<std::string> ExportReader::read_word() {
  const auto size = STARLING_TRY(read_number('$'));
  if (size > word_bytes_max) {
    return damaged("an argument of " + std::to_string(size) +
                   " bytes is too large: nodes accept values of at most 16 MiB");
  }
  std::string word;
  while (word.size() < size) {
    const auto has_more = STARLING_TRY(fill());
    if (!has_more) return ended_early();
    const auto piece = held_.substr(at_, size - word.size());
    word += piece;
    at_ += piece.size();
  }
  for (const char byte : {'\r', '\n'}) {
    STARLING_TRY(expect(byte));
  }
  return word;
}

std::unexpected<Failure> ExportReader::ended_early() const {
  return failure(
      fmt::format("the file is incomplete: it ends after {}, at byte {}, without the end mark",
                  plural(keys_, "key", "keys"), position()),
      remedy_for_file(checked_));
}

std::unexpected<Failure> ExportReader::damaged(const std::string& what) const {
  return failure("command at byte " + std::to_string(begin_) + ": " + what,
                 remedy_for_file(checked_));
}

}
