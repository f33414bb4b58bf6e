// KeptValues of rocks_history.h.

#include <rocksdb/db.h>
#include <rocksdb/write_batch.h>

#include "store/encoding/history_row.h"
#include "store/encoding/key_layout.h"
#include "store/encoding/stored_record.h"
#include "store/limits.h"
#include "store/rocks_history.h"

namespace starling::store {
namespace {

static_assert(ports::shared_value_bytes_min == value_apart_bytes_min);

constexpr auto measured_prefix = "kept/";
constexpr auto unmeasured_prefix = "kept?";
constexpr auto latest_prefix = "kept=";
constexpr std::size_t kept_prefix_bytes = 5;
constexpr std::size_t kept_age_bytes = 9;        // Family and end.
constexpr std::size_t value_key_bytes_min = 18;  // Length and stamp.

core::Bytes list_of(std::size_t family) {
  return core::Bytes{measured_prefix} + static_cast<char>(family);
}

}

struct KeptValues::Entry {
  core::Bytes age;         // Family and end.
  core::Bytes stored_key;  // From value_key().
  std::uint64_t bytes;

  std::size_t family() const { return static_cast<std::uint8_t>(age[0]) % ports::families; }
  core::Hlc end() const { return {core::big_endian_at(age, 1)}; }
  core::Bytes key() const { return stored_key.substr(2, stored_key.size() - value_key_bytes_min); }
  core::Stamp stamp() const {
    return {{core::big_endian_at(stored_key, stored_key.size() - 16)},
            {core::little_endian_at(stored_key, stored_key.size() - 8)}};
  }
};

void KeptValues::begin_batch(const ports::Batch& batch) {
  claims_.clear();
  added_.clear();
  const auto claim = [this](core::Bytes stored_key, const Claim& one) {
    auto& all = claims_[std::move(stored_key)];
    all = {std::max(all.family, one.family), std::max(all.end, one.end),
           std::max(all.bytes, one.bytes)};
  };
  for (const auto& row : batch.rows) {
    if (!shares_value(row)) continue;
    claim(value_key(row.key, row.record.head.stamp), {row.family, row.end, row.value_bytes});
  }
  for (const auto& [key, stamp, family, end] : batch.values_kept) {
    claim(value_key(key, stamp), {family, end, 0});
  }
}

bool KeptValues::keep(rocksdb::WriteBatch& out, const core::Bytes& stored_key) {
  const auto found = claims_.find(stored_key);
  if (found == claims_.end()) return false;
  const auto& [family, end, length] = added_.emplace_back(found->second);
  const auto age = static_cast<char>(family) + core::little_endian(std::byteswap(end.value));
  auto* facts = database_.families[meta];
  out.Put(facts, (length > 0 ? measured_prefix : unmeasured_prefix) + age + stored_key,
          core::little_endian(length));
  out.Put(facts, latest_prefix + stored_key, age);
  return true;
}

void KeptValues::on_written() {
  for (const auto& claim : added_) {
    bytes_[std::to_underlying(claim.family)] += claim.bytes;
    if (claim.bytes == 0) has_unmeasured_ = true;
  }
}

core::Result<void> KeptValues::walk(const core::Bytes& prefix, const core::Bytes& from,
                                    const std::function<bool(Entry)>& visit) const {
  const auto range = core::range_beginning(prefix);
  const auto end = slice(range.end);
  rocksdb::ReadOptions options;
  options.fill_cache = false;
  options.iterate_upper_bound = &end;
  const std::unique_ptr<rocksdb::Iterator> cursor{
      database_.db.NewIterator(options, database_.families[meta])};
  for (cursor->Seek(std::max(prefix, from)); cursor->Valid(); cursor->Next()) {
    const auto name = view(cursor->key()).substr(kept_prefix_bytes);
    if (name.size() < kept_age_bytes + value_key_bytes_min) continue;
    Entry entry{core::Bytes{name.substr(0, kept_age_bytes)},
                core::Bytes{name.substr(kept_age_bytes)},
                core::from_little_endian(view(cursor->value()))};
    if (!visit(std::move(entry))) break;
  }
  return result_of(cursor->status(), database_.path);
}

// `handle` removes the entries that it gets.
core::Result<void> KeptValues::in_parts(
    const core::Bytes& prefix, core::Hlc up_to,
    const std::function<core::Result<void>(std::vector<Entry>&)>& handle) {
  for (core::Bytes from;;) {
    std::vector<Entry> part;
    const auto walked = walk(prefix, from, [&](Entry entry) {
      if (entry.end() > up_to) return false;
      part.push_back(std::move(entry));
      return part.size() < limits::kept_values_part;
    });
    if (!walked || part.empty()) return walked;
    from = prefix.substr(0, kept_prefix_bytes) + part.back().age + part.back().stored_key;
    STARLING_TRY(handle(part));
  }
}

core::Result<void> KeptValues::load() {
  return walk(measured_prefix, {}, [this](const Entry& entry) {
    bytes_[entry.family()] += entry.bytes;
    return true;
  });
}

core::Result<void> KeptValues::measure() {
  if (!has_unmeasured_.exchange(false)) return {};
  rocksdb::ReadOptions options;
  options.fill_cache = false;
  const auto length_at = [&](const core::Bytes& stored_key) {
    rocksdb::PinnableSlice value;
    const auto status = database_.db.Get(options, database_.families[values], stored_key, &value);
    return status.ok() ? value.size() : 0;
  };
  auto done = in_parts(unmeasured_prefix, {~std::uint64_t{0}}, [&](std::vector<Entry>& part) {
    for (auto& entry : part)
      entry.bytes = std::max(length_at(entry.stored_key), length_at(entry.key()));
    const auto compose = [&](rocksdb::WriteBatch& out) {
      for (const auto& entry : part) {
        const auto name = entry.age + entry.stored_key;
        out.Delete(database_.families[meta], unmeasured_prefix + name);
        if (entry.bytes == 0) {
          compose_release(out, entry);
          continue;
        }
        out.Put(database_.families[meta], measured_prefix + name, core::little_endian(entry.bytes));
        bytes_[entry.family()] += entry.bytes;
      }
    };
    return database_.write(compose, false);
  });
  if (!done) has_unmeasured_ = true;
  return done;
}

core::Result<std::optional<core::Hlc>> KeptValues::end_of_oldest(std::size_t family,
                                                                 std::uint64_t wanted) {
  std::optional<core::Hlc> end;
  auto counted = bytes(family);
  if (counted == 0) return end;
  std::uint64_t found = 0;
  STARLING_TRY(walk(list_of(family), {}, [&](const Entry& entry) {
    end = entry.end();
    found += entry.bytes;
    return found < wanted;
  }));
  if (!end) bytes_[family] -= counted;
  return end;
}

core::Result<void> KeptValues::release(std::size_t family, core::Hlc up_to) {
  if (bytes(family) == 0) return {};
  return in_parts(list_of(family), up_to, [&](const std::vector<Entry>& part) {
    // Fills the cache, so that writers need not wait for the disk below.
    for (const auto& entry : part) std::ignore = is_latest(entry) && is_in_use(entry);
    std::uint64_t released = 0;
    const auto compose = [&](rocksdb::WriteBatch& out) {
      for (const auto& entry : part) {
        out.Delete(database_.families[meta], measured_prefix + entry.age + entry.stored_key);
        compose_release(out, entry);
        released += entry.bytes;
      }
    };
    auto written = database_.write(compose, false);
    if (written) bytes_[family] -= std::min(released, bytes(family));
    return written;
  });
}

void KeptValues::compose_release(rocksdb::WriteBatch& out, const Entry& entry) const {
  if (!is_latest(entry)) return;
  out.Delete(database_.families[meta], latest_prefix + entry.stored_key);
  if (!is_in_use(entry)) database_.delete_value(out, entry.key(), entry.stamp());
}

bool KeptValues::is_latest(const Entry& entry) const {
  core::Bytes age;
  return database_.db.Get({}, database_.families[meta], latest_prefix + entry.stored_key, &age)
             .ok() &&
         age == entry.age;
}

// Also true if the record cannot be read. Its replacement deletes all values of the key.
bool KeptValues::is_in_use(const Entry& entry) const {
  rocksdb::PinnableSlice found;
  const auto status = database_.db.Get({}, database_.families[records], entry.key(), &found);
  if (!status.ok()) return !status.IsNotFound();
  const auto stored = decode_stored(view(found));
  return !stored || (stored->is_apart && stored->header.head.stamp == entry.stamp());
}

}
