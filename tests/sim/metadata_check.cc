#include "sim/metadata_check.h"

#include <algorithm>
#include <format>
#include <ranges>

#include "core/key.h"
#include "crdt/key_metadata.h"

namespace starling::sim {
namespace {

using core::Kind;
using crdt::KeyMetadata;
using crdt::Type;

auto beginning_with(const Contents& contents, const core::Bytes& prefix) {
  return std::ranges::subrange{contents.lower_bound(prefix),
                               contents.lower_bound(core::end_of_prefix(prefix))};
}

std::set<core::Bytes> keys_beginning(const Contents& contents, const core::Bytes& prefix) {
  const auto keys = beginning_with(contents, prefix) | std::views::keys;
  return {keys.begin(), keys.end()};
}

// By the key of the element.
std::map<core::Bytes, crdt::Reading> readings_of(const Stored& stored, const core::Bytes& base,
                                                 const crdt::Floors& floors,
                                                 crdt::Reading::Admit admit) {
  std::map<core::Bytes, crdt::Reading> readings;
  for (const auto& [key, record] : beginning_with(stored.records, core::begin_of_elements(base))) {
    if (record.head.tombstone) continue;
    const auto split = core::split_element(key);
    readings[core::Bytes{split.element}].add(
        split, {key, record.value, record.head.stamp, record.head.expiry_ms}, floors, 0, admit);
  }
  return readings;
}

std::uint64_t stored_end_of(const Stored& stored, const core::Bytes& base,
                            const core::Stamp& generation) {
  auto found = stored.records.find(base);
  if (found == stored.records.end() || found->second.head.stamp != generation) {
    found = stored.records.find(core::encode_key_ttl(base, generation));
  }
  return found == stored.records.end() ? 0 : found->second.head.expiry_ms;
}

// Empty: nothing is wrong. A field that has expired is counted for as long as it has its entry in
// the order, with or without its record.
std::string fault_of(const Stored& stored, const core::Bytes& base, const KeyMetadata& entry) {
  const auto by_score = crdt::begin_of_index(base, entry.indexes.epoch, Kind::scored);
  const auto by_expiry = crdt::begin_of_index(base, entry.indexes.epoch, Kind::field);
  const auto expiring = keys_beginning(stored.derived, by_expiry);
  std::map<Type, std::uint64_t> counts{{Type::hash, expiring.size()}};
  std::set<core::Bytes> scored;
  crdt::Decimal gain;
  bool hides_live_part = false;
  const auto is_counted = [&](const crdt::Part& part) {
    if (entry.has(part.generation)) return true;
    const auto end_ms =
        crdt::earlier_end(stored_end_of(stored, base, part.generation.id), part.end_ms);
    hides_live_part |= !crdt::is_over(end_ms, stored.now_ms);
    return false;
  };
  for (const auto& [element, reading] : readings_of(stored, base, entry.floors(), is_counted)) {
    if (!reading.is_counted) continue;
    const auto key = core::split_element(element);
    const auto sub_key = core::unescape(key.escaped);
    if (key.kind == Kind::number) gain = gain + *reading.gain;
    if (key.kind == Kind::scored) {
      scored.insert(crdt::index_key(by_score, crdt::rank_of_score(reading.score), sub_key));
    }
    if (reading.expiry_ms == 0) {
      ++counts[crdt::type_of(key.kind)];
    } else if (reading.expiry_ms > stored.now_ms &&
               !expiring.contains(crdt::index_key(by_expiry, reading.expiry_ms, sub_key))) {
      return "a field is missing in the order of expiries";
    }
  }
  for (const auto type :
       {Type::string, Type::hash, Type::set, Type::zset, Type::list, Type::stream}) {
    if (entry.of(type).count == counts[type]) continue;
    return std::format("it counts {} of the type {}, and has {}", entry.of(type).count,
                       crdt::name_of(type), counts[type]);
  }
  if (hides_live_part) return "it leaves out a generation that has not ended";
  for (const auto& one : entry.counts.generations) gain = gain - one.gain;
  if (gain != crdt::Decimal{}) return "its total is not that of the shares";
  if (entry.counts.expiring != expiring.size())
    return "it counts other expiring fields than it sorts";
  return scored == keys_beginning(stored.derived, by_score) ? "" : "its order of scores is wrong";
}

std::set<core::Bytes> bases_in(const Stored& stored) {
  std::set<core::Bytes> bases;
  for (const auto& [key, record] : stored.records) {
    if (core::is_element(key) && !record.head.tombstone) bases.emplace(core::key_for_users(key));
  }
  for (const auto& [key, record] : stored.derived) bases.emplace(core::base_of_derived(key));
  return bases;
}

Violations for_each_entry(std::size_t host, const Stored& stored, const auto& fault_of_entry) {
  Violations violations;
  for (const auto& base : bases_in(stored)) {
    const auto found = stored.derived.find(core::metadata_key(base));
    const std::string fault = found == stored.derived.end()
                                  ? "it has elements or an order, but no entry"
                                  : fault_of_entry(base, KeyMetadata::decode(found->second.value));
    if (fault.empty()) continue;
    violations.push_back({Invariant::directory_follows_records,
                          std::format("host {}, {}: {}", host, text_of_key(base), fault)});
  }
  return violations;
}

}

Violations check_metadata(std::size_t host, const Stored& stored) {
  return for_each_entry(host, stored, [&](const core::Bytes& base, const KeyMetadata& entry) {
    return entry.sweep.has_exact_counts() ? fault_of(stored, base, entry) : "";
  });
}

bool may_have_two_types(const Stored& stored) {
  const auto has_two = [](const core::Bytes&, const KeyMetadata& entry) {
    return entry.has_two_types() || entry.sweep.is_counting() ? "perhaps" : "";
  };
  return !for_each_entry(0, stored, has_two).empty();
}

Violations check_withdrawn(std::size_t host, const Stored& stored) {
  return for_each_entry(host, stored, [&](const core::Bytes& base, KeyMetadata entry) {
    std::optional<core::RecordHead> head;
    if (stored.records.contains(base)) head = stored.records.at(base).head;
    entry.follow(head, stored.now_ms, {});
    return entry.has_two_types() ? "a hidden value is not withdrawn" : "";
  });
}

Violations check_swept(std::size_t host, const Stored& stored) {
  return for_each_entry(host, stored, [&](const core::Bytes& base, const KeyMetadata& entry) {
    if (entry.needs_sweep()) return "its sweep has not ended";
    auto orders = keys_beginning(stored.derived, core::Bytes{core::index_prefix} + base);
    const auto elements = core::begin_of_elements(base);
    std::erase_if(orders, [&](const core::Bytes& key) {
      return key.starts_with(
                 crdt::begin_of_index(base, entry.indexes.epoch, crdt::StreamIndex::writers)) ||
             (entry.indexes.has_marks && key.starts_with(crdt::mark_key(base, elements))) ||
             (entry.indexes.has_names &&
              key.starts_with(crdt::name_index_key(base, entry.indexes.epoch, elements)));
    });
    const auto of_queues =
        entry.of(Type::list).count + 2 * entry.stream.shown + entry.stream.waiting;
    if (orders.size() != entry.of(Type::zset).count + entry.counts.expiring + of_queues)
      return "an old order is left";
    const auto found = stored.records.find(base);
    if (found == stored.records.end()) return "";
    for (const auto& [key, record] : beginning_with(stored.records, elements)) {
      const bool is_element = !record.head.tombstone && core::split_element(key).suffix.empty();
      if (is_element && record.head.stamp <= found->second.head.stamp)
        return "a deleted element is left";
    }
    return "";
  });
}

Violations check_gone(std::size_t host, const Stored& stored, const core::Bytes& base) {
  if (!stored.records.contains(base) && !stored.derived.contains(core::metadata_key(base)) &&
      beginning_with(stored.records, core::begin_of_elements(base)).empty()) {
    return {};
  }
  return {{Invariant::ended_key_leaves_nothing,
           std::format("host {} has records or metadata of {}", host, text_of_key(base))}};
}

}
