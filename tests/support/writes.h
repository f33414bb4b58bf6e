#pragma once
// The writes of a batch as plain values, which tests can spell out and keep.

#include <cstddef>
#include <optional>
#include <vector>

#include "ports/store.h"

namespace starling::testing {

// The fields are those of ports::Change.
struct Write {
  core::Bytes key;
  std::optional<core::RecordHead> before;
  core::Record after;
  std::optional<std::size_t> before_bytes{};
  bool is_before_unreadable = false;
  bool is_ours = false;
};

inline void add_write(ports::ChangeList& list, const Write& write) {
  auto& change = list.add_write(write.key, write.before, write.after);
  change.before_bytes = write.before_bytes;
  change.is_before_unreadable = write.is_before_unreadable;
  change.is_ours = write.is_ours;
}

inline ports::ChangeList change_list(const std::vector<Write>& writes) {
  ports::ChangeList list;
  for (const auto& write : writes) add_write(list, write);
  return list;
}

inline std::vector<Write> writes_of(const ports::Batch& batch) {
  std::vector<Write> writes;
  writes.reserve(batch.records.write_count());
  for (const auto& one : batch.records.writes()) {
    writes.push_back({core::Bytes{one.key}, one.before, one.record(), one.before_bytes,
                      one.is_before_unreadable, one.is_ours});
  }
  return writes;
}

}
