#include "satellite/scope.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "replica/state/own_keys.h"
#include "satellite/limits.h"

namespace starling::satellite {

std::vector<core::Range> Scope::ranges() const {
  std::vector<core::Range> ranges;
  for (const auto& prefix : read) ranges.push_back(core::range_of_prefix(prefix, database));
  return ranges;
}

std::vector<core::Bytes> Scope::streams() const {
  std::vector<core::Bytes> keys;
  for (const auto& stream : send) keys.push_back(core::encode_key(stream, database));
  return keys;
}

std::vector<core::Bytes> Scope::write_prefixes() const {
  std::vector<core::Bytes> prefixes;
  for (const auto& prefix : write) prefixes.push_back(core::begin_of_user_keys(prefix, database));
  return prefixes;
}

bool Scope::writes(core::BytesView key) const {
  return std::ranges::any_of(write_prefixes(), [key](auto& one) { return key.starts_with(one); });
}

std::optional<std::size_t> Scope::prefix_of(core::BytesView record) const {
  const auto base = core::key_for_users(record);
  for (std::size_t index = 0; index < read.size(); ++index) {
    if (base.starts_with(core::begin_of_user_keys(read[index], database))) return index;
  }
  return std::nullopt;
}

bool Scope::reads(const core::Range& range) const {
  if (range.is_empty()) return false;
  core::Range keys;
  for (auto& next : ranges()) {
    // No key lies between the prefixes "a1" and "a2", so a comparison lists them as one range.
    if (next.begin != keys.end) keys.begin = std::move(next.begin);
    keys.end = std::move(next.end);
    for (const auto& [begin, end] : record_ranges_of(keys)) {
      if (begin <= range.begin && range.end <= end) return true;
    }
  }
  return false;
}

bool Scope::reads_some(core::Space in_database, core::BytesView user_prefix) const {
  return in_database == database && std::ranges::any_of(read, [&](core::BytesView prefix) {
           return prefix.starts_with(user_prefix) || user_prefix.starts_with(prefix);
         });
}

core::Result<void> check(const Scope& scope) {
  const auto refuse = [](std::string why) {
    return core::fail(core::Errc::malformed, std::move(why));
  };
  if (!is_name(scope.name)) {
    return refuse(fmt::format("the name of a scope must have 1 to {} characters of a-z, 0-9 and -",
                              limits::name_bytes_max));
  }
  if (scope.database >= core::databases)
    return refuse(fmt::format("the database must be from 0 to {}", core::databases - 1));
  if (scope.local_databases[scope.database]) {
    return refuse(fmt::format("database {} holds the scope's prefixes, so it cannot be local",
                              scope.database));
  }
  if (scope.read.size() + scope.send.size() + scope.write.size() > limits::prefixes_max) {
    return refuse(
        fmt::format("a scope may have at most {} prefixes and streams", limits::prefixes_max));
  }
  for (const auto* const list : {&scope.read, &scope.send, &scope.write}) {
    const auto is_long = [](const auto& one) { return one.size() > limits::prefix_bytes_max; };
    if (std::ranges::any_of(*list, is_long)) {
      return refuse(
          fmt::format("a prefix or stream may have at most {} bytes", limits::prefix_bytes_max));
    }
    if (!std::ranges::is_sorted(*list)) return refuse("the prefixes are not sorted");
  }
  if (std::ranges::adjacent_find(scope.send) != scope.send.end())
    return refuse("a stream is named twice");
  for (const auto& stream : scope.streams()) {
    if (scope.reads(stream) || scope.writes(stream)) return refuse("a stream lies under a prefix");
  }
  if (scope.bytes_per_day < limits::bytes_per_day_least ||
      scope.bytes_per_day > limits::bytes_per_day_most)
    return refuse("the rate must be from 1MiB to 1TiB a day");
  if (scope.keep_ms > core::Hlc::ms_max) return refuse("entries cannot be kept for that long");
  const auto is_too_long = [](auto& prefix) {
    return prefix.size() > replica::OwnKeys::key_bytes_max;
  };
  if (std::ranges::any_of(scope.write, is_too_long))
    return refuse("a write prefix may have at most 256 bytes, counting 63 for the name");
  auto prefixes = scope.read;
  prefixes.insert(prefixes.end(), scope.write.begin(), scope.write.end());
  std::ranges::sort(prefixes);
  const auto overlap = std::ranges::adjacent_find(
      prefixes, [](const auto& one, const auto& next) { return next.starts_with(one); });
  if (overlap != prefixes.end()) {
    return refuse(
        fmt::format("the prefix '{}' is already part of '{}'", *std::next(overlap), *overlap));
  }
  return {};
}

bool is_name(core::BytesView name) {
  return !name.empty() && name.size() <= limits::name_bytes_max &&
         name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == name.npos;
}

std::array<core::Range, 3> record_ranges_of(const core::Range& keys) {
  return {keys, core::siblings_of(keys), core::elements_of(keys)};
}

}
