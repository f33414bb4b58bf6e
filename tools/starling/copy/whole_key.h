#pragma once
// A key with all of its elements. They are stored in a Spool, so the key can be of any size.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "tools/starling/copy/spool.h"
#include "tools/starling/format/elements.h"

namespace starling::cli {

// After an error, at() returns empty elements. Check status() before relying on them.
class ElementSpool {
 public:
  void add(const Element& element);
  Element at(std::int64_t index);
  std::int64_t size() const { return size_; }
  Outcome<void> status() const { return heads_.status() ? bytes_.status() : heads_.status(); }

  // Passes the elements to `take`, split to fit the limits of a part. `part` must have no elements.
  Outcome<void> split(KeyPart part, const std::function<Outcome<void>(KeyPart)>& take);

 private:
  Spool heads_;  // For each element: its offset in `bytes_`, two sizes, and its TTL.
  Spool bytes_;
  std::int64_t size_ = 0;
};

struct WholeKey {
  std::string key;
  const CollectionType* type = nullptr;  // Null: a string, which has `value`.
  std::string value;
  std::optional<std::uint64_t> ttl;
  ElementSpool elements;
};

}
