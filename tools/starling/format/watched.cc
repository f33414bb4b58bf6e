#include "tools/starling/format/watched.h"

#include <sstream>

#include "text/encoding.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/signature.h"

namespace starling::cli {
namespace {

constexpr std::size_t fingerprint_bytes = 16;
// In the text, in the place of a fingerprint.
constexpr const char* unknown_value = "?";
constexpr const char* node_word = "node";
constexpr const char* more_word = "more";  // More keys have changed than could be listed.

std::string fingerprint_of(const Watched::Contents& contents) {
  const auto hash = text::from_hex(hash_text(contents.bytes)).value();
  return text::to_base64(hash.substr(0, fingerprint_bytes)) + contents.type;
}

}

void Watched::accept(const std::string& key, const Value& value) {
  ++version_;
  if (value) {
    seen_.insert_or_assign(key, fingerprint_of(*value));
  } else {
    seen_.erase(key);
  }
}

void Watched::see(const std::string& key, const Value& value, bool was_changed_back) {
  const auto known = seen_.find(key);
  const bool is_same = value ? known != seen_.end() && known->second == fingerprint_of(*value)
                             : known == seen_.end();
  if (is_same && !was_changed_back) return;
  accept(key, value);
  const auto bytes_of = [&](const Value& one) {
    return key.size() + (one ? one->bytes.size() : 0);
  };
  if (const auto earlier = changes_.find(key); earlier != changes_.end()) {
    changes_bytes_ -= bytes_of(earlier->second);
    changes_.erase(earlier);
  }
  has_more_ = has_more_ || changes_bytes_ + bytes_of(value) > changes_bytes_max;
  if (has_more_) {
    changes_.clear();
    changes_bytes_ = 0;
    return;
  }
  changes_bytes_ += bytes_of(value);
  changes_.emplace(key, value);
}

std::set<std::string> Watched::missing(const std::set<std::string>& present) const {
  std::set<std::string> keys;
  for (const auto& [key, fingerprint] : seen_) {
    if (!present.contains(key)) keys.insert(key);
  }
  return keys;
}

std::string Watched::changes_as_json() const {
  if (has_more_) return "{\"type\":\"more\"}\n";
  std::string lines;
  for (const auto& [key, value] : changes_) {
    Json object{{"type", "change"}};
    put_bytes(object, "key", key);
    if (!value) {
      object["deleted"] = true;
    } else if (value->type.empty()) {
      put_bytes(object, "value", value->bytes);
    } else {
      object["key_type"] = value->type;
      object["elements"] = Json::parse(value->bytes);
    }
    lines += object.dump() + "\n";
  }
  return lines;
}

void Watched::forget_changes() {
  changes_.clear();
  changes_bytes_ = 0;
  has_more_ = false;
}

std::string Watched::to_text() const {
  std::string text;
  const auto add = [&text](const std::string& first, const std::string& second) {
    text += first + " " + text::to_base64(second) + "\n";
  };
  add(node_word, node);
  if (has_more_) add(more_word, "");
  for (const auto& [key, fingerprint] : seen_) {
    if (!changes_.contains(key)) add(fingerprint, key);
  }
  for (const auto& [key, value] : changes_) add(unknown_value, key);
  return text;
}

Outcome<Watched> Watched::from_text(const std::string& text) {
  Watched watched;
  std::istringstream lines{text};
  for (std::string line; std::getline(lines, line);) {
    const auto space = line.find(' ');
    const auto key = text::from_base64(space == std::string::npos ? "?" : line.substr(space + 1));
    if (!key || space == 0) return failure("a line is damaged");
    const auto word = line.substr(0, space);
    if (word == node_word) {
      watched.node = *key;
    } else if (word == more_word) {
      watched.has_more_ = true;
    } else {
      watched.seen_.insert_or_assign(*key, word);
    }
  }
  return watched;
}

}
