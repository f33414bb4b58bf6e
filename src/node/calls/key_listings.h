#pragma once
// The key listings of one call, for KEYS and SCAN in scripts. A listing takes many turns, but the
// body must see a consistent state, so a key written in the meantime is added to every listing that
// could contain it. The result is a superset of the existing keys that match, which the body
// filters.

#include <cstddef>
#include <optional>
#include <set>
#include <vector>

#include "node/api/local_api.h"

namespace starling::node {

class KeyListings {
 public:
  // Begins another listing. Each one may be twice as long as the one before, so that a body which
  // goes through many keys runs only a few times.
  void begin(KeyQuery query);
  // The keys that the last listing has yet to scan; empty if it is long enough.
  core::Range rest() const;
  void on_scanned(Scanned scanned);
  // `key` is that of a base record.
  void on_written(core::BytesView key);

  // Returns nothing if no listing covers the start of the query's range.
  std::optional<KeyPage> page(const KeyQuery& query) const;

 private:
  struct Listing {
    KeyQuery query;
    core::Bytes scanned_to;
    std::set<core::Bytes, std::less<>> keys{};
    std::size_t looked_at = 0;
  };

  void add(Listing& listing, core::BytesView key);
  bool is_full() const;

  std::vector<Listing> listings_;
  std::size_t bytes_ = 0;
  std::size_t looked_at_ = 0;
};

}
