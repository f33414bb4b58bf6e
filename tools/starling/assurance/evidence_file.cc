#include "tools/starling/assurance/evidence_file.h"

#include <fmt/core.h>

#include <algorithm>
#include <bit>
#include <optional>
#include <vector>

#include "api/anchors.h"
#include "api/json.h"
#include "text/encoding.h"
#include "text/numbers.h"
#include "text/words.h"
#include "tools/starling/format/signature.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::string_view anchor_use = "starling/anchor/v1";
constexpr std::size_t digest_bytes = 32;

// Empty if they are no pairs of hexadecimal digits.
std::string bytes_of_hex(std::string_view digits) {
  const bool is_lower_case = digits.find_first_of("ABCDEF") == digits.npos;
  return is_lower_case ? text::from_hex(digits).value_or("") : "";
}

std::string digest_of(std::string_view bytes) { return bytes_of_hex(hash_text(bytes)); }

std::string digest_of_parts(char tag, std::initializer_list<std::string_view> parts) {
  std::string input(1, tag);
  for (const auto one : parts) {
    for (const int shift : {0, 8, 16, 24}) input += static_cast<char>(one.size() >> shift);
    input += one;
  }
  return digest_of(input);
}

// The tree of RFC 9162, from leaves and aligned subtrees in their order.
class PartialTree {
 public:
  std::uint64_t size() const { return size_; }

  void add(std::string hash, std::uint64_t leaves = 1) {
    for (auto bits = size_ / leaves; bits % 2 == 1; bits /= 2) {
      hash = digest_of('\1' + subtrees_.back() + hash);
      subtrees_.pop_back();
    }
    subtrees_.push_back(std::move(hash));
    size_ += leaves;
  }

  // Covers the leaves up to `end` with the largest subtrees, which it takes from `path`.
  bool skip_to(std::uint64_t end, std::vector<std::string>& path) {
    for (; size_ < end && !path.empty() && path.front().size() == digest_bytes;
         path.erase(path.begin())) {
      auto leaves = std::bit_floor(end - size_);
      while (size_ % leaves != 0) leaves /= 2;
      add(path.front(), leaves);
    }
    return size_ == end;
  }

  std::string root() const {
    if (subtrees_.empty()) return digest_of("");
    auto right = subtrees_.back();
    for (auto at = subtrees_.size() - 1; at-- > 0;) right = digest_of('\1' + subtrees_[at] + right);
    return right;
  }

 private:
  std::vector<std::string> subtrees_;
  std::uint64_t size_ = 0;
};

// Lines of a name, a space and a value.
struct AnchorText {
  std::string text;

  std::vector<std::string> all(const std::string& name) const {
    std::vector<std::string> values;
    for (const auto line : text::split(text, '\n')) {
      if (line.starts_with(name + ' ')) values.emplace_back(line.substr(name.size() + 1));
    }
    return values;
  }
  std::string word(const std::string& name) const {
    const auto values = all(name);
    return values.size() == 1 ? values.front() : "";
  }
  std::uint64_t number(const std::string& name) const { return text::leading_number(word(name)); }
  bool covers(std::uint64_t database, const std::string& prefix) const {
    return database < 16 && (number("excluded") >> database & 1) == 0 &&
           std::ranges::any_of(
               all("prefix"),
               [&](const auto& one) { return prefix.starts_with(bytes_of_hex(one)); });
  }
};

// Whether a line has the optional fields that belong together, and no others.
bool has_valid_fields(const api::EvidenceHead& head) { return head.prefix.has_value(); }
bool has_valid_fields(const api::EvidenceEnd&) { return true; }
bool has_valid_fields(const api::SignedAnchor& anchor) {
  return anchor.public_key.has_value() == anchor.signature.has_value();
}
bool has_valid_fields(const api::EvidenceItem& item) {
  if (!item.name.key) return false;
  if (item.name.element.has_value() == (item.name.key_type == "string")) return false;
  if (!item.mask) return item.hash && !item.value && !item.long_name;
  return item.value && !item.hash && item.long_name != "";
}

// None if the item has no proper hash or mask. Requires has_valid_fields().
std::optional<std::string> leaf_of_item(const api::EvidenceItem& item) {
  const auto hash = bytes_of_hex(item.mask ? *item.mask : *item.hash);
  if (hash.size() != digest_bytes) return std::nullopt;
  const auto inner =
      item.mask ? digest_of_parts(2, {hash, item.long_name.value_or(""), *item.value}) : hash;
  const auto& name = item.name;
  return digest_of_parts(0, {std::to_string(name.database), *name.key, name.key_type,
                             name.element.value_or(""), inner});
}

class EvidenceReader {
 public:
  explicit EvidenceReader(std::string_view file) : file_{file} { advance(); }

  Outcome<Proven> verify() {
    STARLING_TRY(read_head());
    STARLING_TRY(read_chain());
    STARLING_TRY(read_confirmations());
    STARLING_TRY(read_items());
    if (file_.substr(begin_) != end_of_evidence(file_.substr(0, begin_)))
      return wrong("the checksum does not match the file");
    return proven_;
  }

 private:
  enum class Position : std::uint8_t { before, inside, after };

  void advance() {
    begin_ = end_;
    const auto text = file_.substr(begin_, file_.find('\n', begin_) - begin_);
    end_ = std::min(begin_ + text.size() + 1, file_.size());
    line_ = api::parse_json(text);
    type_ = line_as<api::SignedAnchor>().type;
    // Other spellings are refused, because they could tell another reader more than was verified.
    // With a name twice, for example, it might see another value.
    if (!line_.is_object() || escaped_json(verified_line()) != escaped_json(text)) line_ = nullptr;
    ++number_;
  }

  template <typename Line>
  Line line_as() const {
    return api::decode<Line>(line_).value_or(Line{});
  }

  // The present line as the verifier understands it. It is "null" if fields are missing or extra.
  std::string verified_line() const {
    const auto encode = [](const auto& line) {
      return has_valid_fields(line) ? api::encode(line) : api::Json();
    };
    if (type_ == api::EvidenceLine::item) return encode(line_as<api::EvidenceItem>()).dump();
    if (type_ == api::EvidenceLine::end) return encode(line_as<api::EvidenceEnd>()).dump();
    if (type_ != api::EvidenceLine::head) return encode(line_as<api::SignedAnchor>()).dump();
    auto fields = encode(line_as<api::EvidenceHead>());
    if (!fields.is_null()) fields["path"] = raw_path();
    return fields.dump();
  }

  // Unlike the struct, this keeps elements that are not strings. They count as wrong hashes.
  api::Json raw_path() const {
    const auto path = line_.find("path");
    return path != line_.end() && path->is_array() ? *path : api::Json::array();
  }

  bool is_at(api::EvidenceLine type) const { return !line_.is_null() && type_ == type; }
  std::unexpected<Failure> wrong(const std::string& what) const {
    return failure(fmt::format(
        "line {}: {}", number_,
        line_.is_null() ? "the line is missing or damaged, or has invalid fields" : what));
  }

  Outcome<void> read_head() {
    const auto line = line_as<api::EvidenceHead>();
    if (!is_at(api::EvidenceLine::head) || line.format != 1)
      return wrong("not an evidence file, or its format is not supported");
    proven_.database = line.database;
    proven_.prefix = *line.prefix;
    first_ = line.first;
    for (const auto& hash : raw_path())
      path_.push_back(bytes_of_hex(api::decode<std::string>(hash).value_or("")));
    advance();
    return {};
  }

  Outcome<void> check_anchor(const AnchorText& anchor, bool needs_signature) {
    const auto line = line_as<api::SignedAnchor>();
    const auto key = text::from_base64(line.public_key.value_or("")).value_or("");
    const auto signature = text::from_base64(line.signature.value_or("")).value_or("");
    if (needs_signature && (hash_text(key) != anchor.word("witness") ||
                            !is_signed_by(key, anchor.text, anchor_use, signature)))
      return wrong("the signature does not match the anchor and its witness");
    if (anchor.word("cluster") != proven_.cluster)
      return wrong("the anchor belongs to another cluster");
    proven_.anchors.insert(hash_text(anchor.text));
    return {};
  }

  // An anchor that vouches for the items themselves.
  Outcome<void> accept_signer(const AnchorText& anchor) {
    STARLING_TRY(check_anchor(anchor, true));
    if (anchor.word("hour") != anchor_.word("hour")) return wrong("the anchor is for another hour");
    if (anchor.word("root") != anchor_.word("root") ||
        anchor.word("items") != anchor_.word("items"))
      return wrong("this witness signed different data");
    if (!anchor.covers(proven_.database, proven_.prefix))
      return wrong("the anchor does not cover the keys under " + shell_word(proven_.prefix));
    if (!proven_.keys.insert(anchor.word("witness")).second)
      return wrong("this witness appears twice");
    advance();
    return {};
  }

  Outcome<void> read_chain() {
    if (!is_at(api::EvidenceLine::anchor)) return wrong("the anchor is missing");
    auto last = anchor_ = {line_as<api::SignedAnchor>().text};
    proven_.cluster = anchor_.word("cluster");
    STARLING_TRY(accept_signer(anchor_));
    bool is_signed = true;
    for (; is_at(api::EvidenceLine::anchor); advance()) {
      const auto line = line_as<api::SignedAnchor>();
      const AnchorText next{line.text};
      is_signed = line.signature.has_value();
      STARLING_TRY(check_anchor(next, is_signed));
      if (next.word("previous") != hash_text(last.text) ||
          next.number("hour") <= last.number("hour"))
        return wrong("the anchor does not follow the one before it");
      last = next;
    }
    if (!is_signed) return wrong("the last anchor has no signature");
    if (last.number("hour") > std::uint64_t{1} << 34) return wrong("the hour is not a valid time");
    proven_.hour_ms = anchor_.number("hour") * 1000;
    proven_.last_hour_ms = last.number("hour") * 1000;
    proven_.last_anchor = hash_text(last.text);
    proven_.last_key = last.word("witness");
    return {};
  }

  Outcome<void> read_confirmations() {
    while (is_at(api::EvidenceLine::confirmation)) {
      STARLING_TRY(accept_signer({line_as<api::SignedAnchor>().text}));
    }
    return {};
  }

  Position place_of(const api::EvidenceName& name) const {
    const auto order = std::pair{name.database, name.key->substr(0, proven_.prefix.size())} <=>
                       std::pair{proven_.database, proven_.prefix};
    return order < 0 ? Position::before : order == 0 ? Position::inside : Position::after;
  }

  Outcome<void> read_items() {
    const auto count = anchor_.number("items");
    PartialTree tree;
    if (first_ > count || !tree.skip_to(first_, path_))
      return failure("the hashes in line 1 do not match the items");
    std::vector<Position> positions;
    for (; is_at(api::EvidenceLine::item); advance()) {
      const auto line = line_as<api::EvidenceItem>();
      const auto leaf = leaf_of_item(line);
      if (!leaf) return wrong("the item has invalid fields");
      if (tree.size() == count)
        return wrong("an item was added: the anchor has only " + grouped(count));
      tree.add(*leaf);
      if (positions.emplace_back(place_of(line.name)) != Position::inside) continue;
      ++proven_.items;
      proven_.with_value += line.mask.has_value();
    }
    if (!is_at(api::EvidenceLine::end)) return wrong("unexpected line");
    const bool has_begin =
        first_ == 0 || (!positions.empty() && positions.front() == Position::before);
    const bool has_end =
        tree.size() == count || (!positions.empty() && positions.back() == Position::after);
    if (!tree.skip_to(count, path_) || !path_.empty())
      return failure(
          "an item is missing or was added: the hashes in line 1 do not match the items");
    if (tree.root() != bytes_of_hex(anchor_.word("root")))
      return failure(
          "the items do not match the signed root: an item or a hash was changed, added or "
          "removed");
    if (has_begin && has_end && std::ranges::is_sorted(positions)) return {};
    return failure("items may be missing: the file does not show where the keys under " +
                   shell_word(proven_.prefix) + " begin and end");
  }

  const std::string_view file_;
  std::size_t begin_ = 0;  // These five describe the present line.
  std::size_t end_ = 0;
  std::size_t number_ = 0;
  api::Json line_;  // Null if it is invalid.
  api::Code<api::EvidenceLine> type_;
  std::uint64_t first_ = 0;
  std::vector<std::string> path_;
  AnchorText anchor_;
  Proven proven_;
};

}

std::string end_of_evidence(std::string_view lines) {
  return api::to_line(api::EvidenceEnd{.sha256 = hash_text(lines)}) + "\n";
}

Outcome<Proven> verify_evidence(std::string_view file) { return EvidenceReader{file}.verify(); }

}
