#include "tools/starling/copy/key_batch.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>
#include <functional>
#include <utility>

#include "tools/starling/format/entries.h"
#include "tools/starling/format/signature.h"

namespace starling::cli {
namespace {

// However large the tolerance is, it must not hide that a key with a longer life is missing.
constexpr std::uint64_t expiring_ms_max = 5'000;

std::string abridged(std::string bytes) {
  if (bytes.size() <= diff_value_bytes_max) return bytes;
  return bytes.substr(0, diff_value_bytes_max) + hash_text(bytes);
}

// Releases of Redis print a score with different digits. Adding 0 turns -0 into 0, as a node does.
std::string canonical_score(const std::string& text) {
  std::array<char, 32> digits{};
  const auto score = std::strtod(text.c_str(), nullptr) + 0.0;
  return {digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), score).ptr};
}

// Null if the key has no further element.
const std::string* next_element(const KeyBatch& batch, std::size_t index) {
  const auto* const name = batch.elements.front();
  return name != nullptr && unpacked(*name) == index ? name : nullptr;
}

KeyState take_element(KeyBatch& batch, std::size_t index) {
  // A scan may list an element twice. But entries with equal fields are different entries.
  const auto row =
      batch.keys[index].type == stream_type.name ? batch.elements.pop_one() : batch.elements.pop();
  ++batch.keys[index].elements;
  return {.type = batch.keys[index].type,
          .expiry_ms = unpacked(row.value),
          .bytes = unpacked(row.value, packed_bytes),
          .value = row.value.substr(2 * packed_bytes)};
}

// Compares one key.
class KeyComparison {
 public:
  explicit KeyComparison(const ComparisonTerms& terms) : terms_{terms} {}

  KeyVerdict run(KeyBatch& a, KeyBatch& b, std::size_t index) {
    compare_elements(a, b, index);
    if (a.is_torn[index] || b.is_torn[index]) return {.is_torn = true};
    auto kind = kind_of(a.keys[index], b.keys[index]);
    if (a.keys[index].type != b.keys[index].type) {
      found_ = {};
    } else if (found_.elements_differ > 0) {
      kind = has_other_elements_ ? DiffKind::value : DiffKind::ttl;
    }
    if (kind) {
      found_.kind = *kind;
      found_.a = shown(std::move(a.keys[index]));
      found_.b = shown(std::move(b.keys[index]));
      verdict_.difference = std::move(found_);
    }
    return std::move(verdict_);
  }

 private:
  void compare_elements(KeyBatch& a, KeyBatch& b, std::size_t index) {
    for (;;) {
      const auto* const next_a = next_element(a, index);
      const auto* const next_b = next_element(b, index);
      if (next_a == nullptr && next_b == nullptr) return;
      const int order = next_a == nullptr ? 1 : next_b == nullptr ? -1 : next_a->compare(*next_b);
      ElementDifference element{
          (order < 0 ? next_a : next_b)->substr(packed_bytes, diff_value_bytes_max)};
      if (order <= 0) element.a = take_element(a, index);
      if (order >= 0) element.b = take_element(b, index);
      const auto kind = kind_of(element.a, element.b);
      if (!kind) continue;
      has_other_elements_ |= kind != DiffKind::ttl;
      add_to_fingerprint(element.name);
      element.a = shown(std::move(element.a));
      element.b = shown(std::move(element.b));
      if (++found_.elements_differ <= diff_elements_max)
        found_.elements.push_back(std::move(element));
    }
  }

  // Of a key without its elements, or of one element. None: they count as equal.
  std::optional<DiffKind> kind_of(const KeyState& a, const KeyState& b) {
    const auto [earlier, later] = std::minmax(a.expiry_ms, b.expiry_ms);
    if (a.exists() != b.exists()) {
      const auto soon = terms_.now_ms + std::min(terms_.ttl_tolerance_ms, expiring_ms_max);
      if (later == 0 || later > soon) return a.exists() ? DiffKind::only_a : DiffKind::only_b;
      verdict_.is_expiring = true;
      return std::nullopt;
    }
    if (a.type != b.type) return DiffKind::type;
    if (a.value != b.value) return DiffKind::value;
    if (later - earlier > (earlier == 0 ? 0 : terms_.ttl_tolerance_ms)) return DiffKind::ttl;
    return std::nullopt;
  }

  // Also adds the state to the fingerprint.
  KeyState shown(KeyState state) {
    add_to_fingerprint(state.type + state.value.value_or(""));
    if (!terms_.has_values) state.value.reset();
    if (state.value) state.value->resize(std::min(state.value->size(), diff_value_bytes_max));
    return state;
  }

  void add_to_fingerprint(const std::string& bytes) {
    verdict_.fingerprint = verdict_.fingerprint * 31 + std::hash<std::string>{}(bytes);
  }

  const ComparisonTerms& terms_;
  KeyVerdict verdict_;
  KeyDifference found_;
  bool has_other_elements_ = false;  // They differ in more than their TTLs.
};

}

void KeyBatch::put_string(std::size_t index, std::string value, std::optional<std::uint64_t> ttl) {
  if (ttl && *ttl <= expired_up_to_ms) return;
  auto& key = keys[index];
  key.type = "string";
  key.expiry_ms = ttl.value_or(0);
  key.bytes = value.size();
  key.value = abridged(std::move(value));
}

void KeyBatch::add_part(std::size_t index, KeyPart part) {
  if (part.ttl && *part.ttl <= expired_up_to_ms) return;
  if (part.is_first) next_item = 0;
  for (auto& element : part.elements) {
    auto& [name, value, ttl] = element;
    if (ttl && *ttl <= expired_up_to_ms) continue;
    keys[index].type = part.type->name;
    keys[index].expiry_ms = part.ttl.value_or(0);
    if (part.type == &zset_type) value = canonical_score(value);
    if (part.type == &list_type) name = std::to_string(next_item++);
    if (part.type == &stream_type) {
      if (is_marker(element)) continue;
      element = {is_group(element) ? name : fields_text(element)};
    }
    const auto head = packed(ttl.value_or(0)) + packed(value.size());
    elements.add({packed(index) + abridged(std::move(name)), head + abridged(std::move(value))});
  }
}

Outcome<std::vector<KeyVerdict>> compare_batches(KeyBatch& a, KeyBatch& b,
                                                 const ComparisonTerms& terms) {
  a.elements.sort();
  b.elements.sort();
  std::vector<KeyVerdict> verdicts;
  verdicts.reserve(a.keys.size());
  for (std::size_t index = 0; index < a.keys.size(); ++index) {
    verdicts.push_back(KeyComparison{terms}.run(a, b, index));
  }
  for (const auto* const batch : {&a, &b}) {
    STARLING_TRY(batch->elements.status());
  }
  return verdicts;
}

}
