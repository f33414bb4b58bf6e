#include "satellite/record_reader.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "core/key.h"
#include "diff/excerpts.h"
#include "satellite/limits.h"

namespace starling::satellite {
namespace {

struct RecordReader {
  replica::Replica& replica;
  std::vector<core::Bytes> keys;
  std::move_only_function<void(Fetched)> done;

  // The heads come first, because they tell how many of the values fit into a reply.
  void read(ports::Want want) && {
    auto& storage = replica.storage;
    std::set<core::Bytes> pinned;
    std::size_t bytes = 0;
    for (const auto& key : keys) {
      pinned.insert(key);
      pinned.emplace(core::key_for_users(key));
      for (auto& sibling : siblings_of(key)) pinned.insert(std::move(sibling));
      bytes += 3 * key.size();
    }
    storage.when_readable({pinned.begin(), pinned.end()}, want, bytes,
                          [self = std::move(*this)]() mutable { std::move(self).on_pinned(); });
  }

  void on_pinned() && {
    const auto& records = replica.storage.records;
    std::size_t count = 0;
    std::size_t bytes = 0;
    bool has_values = true;
    for (; count < keys.size(); ++count) {
      const auto& key = keys[count];
      bytes += key.size() + core::footprint(key, records.pinned(key).value_bytes());
      if (count > 0 && bytes > limits::reply_record_bytes) break;
      has_values &= records.is_at_hand(key, ports::Want::values);
    }
    keys.resize(count);
    has_values ? done(collect()) : std::move(*this).read(ports::Want::values);
  }

  Fetched collect() const {
    const auto& records = replica.storage.records;
    Fetched fetched{.keys = static_cast<std::uint32_t>(keys.size())};
    std::size_t sibling_bytes = 0;
    for (const auto& key : keys) {
      const core::Bytes base{core::key_for_users(key)};
      if (is_unreadable(key) || is_unreadable(base)) {
        fetched.unreadable.push_back(key);
        continue;
      }
      const bool has_base = !fetched.bases.empty() && fetched.bases.back().key == base;
      if (base != key && !has_base && is_present(base)) {
        const auto& head = records.pinned(base).record.head;
        fetched.bases.push_back({base, {.head = head, .is_bare = !head.tombstone}});
      }
      if (is_present(key)) {
        add(fetched, key);
        continue;
      }
      // The satellite may hold one of these as its base record. Those that are left out here reach
      // it a moment later, with the comparison of the siblings.
      for (const auto& sibling : siblings_of(key)) {
        if (!records.is_at_hand(sibling, ports::Want::values) || !is_present(sibling)) continue;
        sibling_bytes += core::footprint(sibling, records.pinned(sibling).value_bytes());
        if (sibling_bytes <= limits::reply_record_bytes) add(fetched, sibling);
      }
    }
    return fetched;
  }

  void add(Fetched& fetched, const core::Bytes& key) const {
    const auto& record = replica.storage.records.pinned(key).record;
    replica.writer.on_sent_to_peer(record);
    fetched.records.push_back({key, record});
  }

  // Empty unless the key is that of a base record.
  std::vector<core::Bytes> siblings_of(const core::Bytes& key) const {
    if (core::space_of(key) >= core::databases) return {};
    return replica.storage.records.siblings().of(key);
  }

  bool is_unreadable(const core::Bytes& key) const {
    const auto& records = replica.storage.records;
    return records.pinned(key).presence == ports::Presence::corrupt || records.is_missing(key);
  }

  bool is_present(const core::Bytes& key) const {
    const auto& stored = replica.storage.records.pinned(key);
    return stored.presence == ports::Presence::found &&
           !replica.storage.index.has_passed(key, stored.record.head);
  }
};

std::size_t size_of_records(const std::vector<ports::KeyedRecord>& records) {
  std::size_t bytes = 0;
  for (const auto& [key, record] : records) bytes += core::footprint(key, record.value.size());
  return bytes;
}

}

void read_records(replica::Replica& replica, std::vector<core::Bytes> keys,
                  std::move_only_function<void(Fetched)> done) {
  RecordReader{replica, std::move(keys), std::move(done)}.read(ports::Want::heads);
}

std::size_t size_of(const Reply::Body& body) {
  constexpr std::size_t header_bytes = 128;
  if (const auto* const divided = std::get_if<Divided>(&body)) return diff::size_of(*divided);
  if (const auto* const matched = std::get_if<Matched>(&body))
    return header_bytes + size_of_records(matched->records) + 8 * matched->missing.size();
  if (const auto* const fetched = std::get_if<Fetched>(&body))
    return header_bytes + size_of_records(fetched->records) + size_of_records(fetched->bases);
  if (const auto* const changed = std::get_if<Changed>(&body))
    return header_bytes + size_of_records(changed->records);
  return header_bytes;
}

}
