#include "satellite/rows.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <utility>

#include "core/key.h"
#include "core/little_endian.h"
#include "merkle/hash.h"
#include "replica/state/own_keys.h"
#include "satellite/limits.h"

namespace starling::satellite {
namespace {

using crdt::Type;
using replica::OwnKeys;

constexpr char element_mark = '\x01';

bool has_valid_value(Type type, const ElementRow& element) {
  if (type != Type::zset) return type == Type::hash || element.value.empty();
  return element.value.size() == sizeof(double) && !std::isnan(crdt::decode_score(element.value));
}

}

core::Bytes name_of_row(core::BytesView key, core::BytesView sub_key) {
  return (core::Bytes{key} + element_mark).append(sub_key);
}

RowName split_row_name(core::BytesView name) {
  // Within a key, a zero byte is followed by 0xFF.
  constexpr core::BytesView end_of_key{"\0\x01s", 3};
  const auto at = name.find(end_of_key);
  if (at == name.npos) return {name};
  const auto key = name.substr(0, at + end_of_key.size());
  if (name.size() == key.size() || name[key.size()] != element_mark) return {key};
  return {key, name.substr(key.size() + 1)};
}

bool is_uploadable(core::BytesView key) {
  const auto user_key = core::decode_key(key);
  return user_key && user_key->size() <= OwnKeys::key_bytes_max;
}

bool is_uploadable(const ElementRow& element) {
  const bool is_in_value = element.name.size() > core::limits::short_name_bytes_max;
  return (is_in_value ? element.name.size() : 0) + element.value.size() <= OwnKeys::row_bytes_max;
}

bool is_valid(const Scope& scope, const KeyRows& rows) {
  const auto& [key, type, expiry_ms, value, size, elements, removed] = rows;
  if (!core::is_encoded_key(key) || !scope.writes(key) || !is_uploadable(key)) return false;
  if (expiry_ms > core::limits::expiry_ms_max || type > Type::zset) return false;
  if (type <= Type::string)
    return rows_in(rows) == 1 && value.size() <= (type == Type::none ? 0 : OwnKeys::row_bytes_max);
  const auto is_sub_key = [](const auto& one) {
    return one.size() <= core::limits::sub_key_bytes_max;
  };
  return value.empty() && std::ranges::all_of(removed, is_sub_key) &&
         std::ranges::all_of(elements, [&](const ElementRow& element) {
           return is_uploadable(element) && has_valid_value(type, element);
         });
}

bool is_valid(const Scope& scope, const CheckRows& check) {
  const auto& [begin, end] = check.range;
  if (begin >= end || check.digests.size() > limits::row_buckets_max) return false;
  return std::ranges::any_of(scope.write_prefixes(), [&](const core::Bytes& prefix) {
    return prefix <= begin && end <= core::end_of_prefix(prefix);
  });
}

std::size_t bytes_of(const KeyRows& rows) {
  auto bytes = rows.key.size() + rows.value.size();
  for (const auto& [name, value] : rows.elements) bytes += name.size() + value.size();
  for (const auto& sub_key : rows.removed) bytes += sub_key.size();
  return bytes;
}

bool is_delete(const KeyRows& rows) {
  return rows.type == Type::none || (rows.elements.empty() && !rows.removed.empty());
}

bool has_only_deletes(const Upload& upload) {
  return upload.streams.empty() && std::ranges::all_of(upload.keys, is_delete);
}

// ---- comparisons --------------------------------------------------------------------------------

RowHash hash_row(core::Bytes name, core::BytesView value, std::uint64_t expiry_ms,
                 std::uint8_t detail) {
  const auto hashed = core::little_endian(merkle::value_hash(value)) +
                      core::little_endian(expiry_ms) + static_cast<char>(detail) + name;
  return {std::move(name), merkle::value_hash(hashed)};
}

std::size_t bucket_of(core::BytesView name, std::size_t buckets) {
  return merkle::value_hash(name) % buckets;
}

std::vector<std::uint64_t> digests_of(std::span<const RowHash> rows, std::size_t buckets) {
  std::vector<std::uint64_t> digests(buckets);
  for (const auto& [name, hash] : rows) digests[bucket_of(name, buckets)] += hash;
  return digests;
}

Checked compare_digests(std::span<const std::uint64_t> digests, std::vector<RowHash> theirs) {
  Checked checked;
  const auto expected = digests_of(theirs, digests.size());
  for (std::size_t bucket = 0; bucket < digests.size(); ++bucket)
    checked.differing |= std::uint64_t{digests[bucket] != expected[bucket]} << bucket;
  for (auto& row : theirs) {
    if ((checked.differing >> bucket_of(row.name, digests.size()) & 1) != 0)
      checked.hashes.push_back(std::move(row));
  }
  return checked;
}

std::vector<core::Bytes> differences(std::span<const RowHash> ours, std::size_t buckets,
                                     const Checked& checked) {
  std::set<RowHash> unmatched{checked.hashes.begin(), checked.hashes.end()};
  for (const auto& row : ours) {
    if (row.name >= checked.end) break;
    const bool may_differ = (checked.differing >> bucket_of(row.name, buckets) & 1) != 0;
    if (may_differ && unmatched.erase(row) == 0) unmatched.insert(row);
  }
  std::vector<core::Bytes> names;
  for (const auto& row : unmatched) names.push_back(row.name);
  return names;
}

}
