#include "history/item.h"

#include <algorithm>
#include <map>
#include <ranges>
#include <tuple>
#include <utility>

#include "core/guards.h"
#include "core/siblings.h"
#include "history/limits.h"
#include "types/generations.h"

namespace starling::history {
namespace {

using types::Type;

// None: the share was not there, or has lost its value.
std::optional<core::Record> joined_share(const Place& place, const Moment& moment) {
  const auto* const last = place.at(moment);
  if (last == nullptr || !last->has_value()) return std::nullopt;
  core::Record joined = *last;
  for (const auto& one : place.versions) {
    if (&one != last && one.head.stamp == last->head.stamp && one.has_value() && moment.has(one) &&
        core::holds(core::Guard::past_shares_joined)) {
      joined = types::join_shares(core::split_element(place.key), joined, one).record;
    }
  }
  return joined;
}

// The last write of each member. Concurrent writes that never met on this node have made no
// sibling.
std::vector<const core::Record*> last_writes(const Item& item, const Moment& moment) {
  std::map<core::NodeId, const Version*> last;
  const auto add = [&](const Version& one) {
    auto& known = last[one.head.stamp.origin];
    const auto rank = [](const Version& of) {
      return std::tie(of.head.stamp, of.head.amended, of.source);
    };
    if (known == nullptr || rank(one) > rank(*known)) known = &one;
  };
  for (const auto& one : item.value.versions) {
    if (moment.has(one)) add(one);
  }
  for (const auto& place : item.siblings) {
    if (const auto* const one = place.at(moment)) add(*one);
  }
  std::vector<const core::Record*> writes;
  for (const auto* one : last | std::views::values) {
    if (one->source >= Version::Source::row) writes.push_back(one);
  }
  return writes;
}

// The string without its shares.
std::optional<core::Record> string_at(const Item& item, const Moment& moment,
                                      const Circumstances& node) {
  const auto* const base = item.value.at(moment);
  if (const auto* const rule = node.rules ? node.rules->rule_for(item.value.key) : nullptr) {
    const auto writes = core::survivors(last_writes(item, moment));
    if (writes.size() > 1 || (writes.size() == 1 && writes[0] != base && !item.siblings.empty()))
      return node.rules->read(*rule, writes, moment.time_ms);
  }
  if (base == nullptr || !base->has_value() || base->head.is_expired(moment.time_ms))
    return std::nullopt;
  return *base;
}

ItemReading read_string(const Item& item, const Moment& moment, const Circumstances& node) {
  ItemReading found;
  if (auto string = string_at(item, moment, node)) {
    found.value = {std::move(string->value), 0, string->head.expiry_ms};
    found.newest = rank_of_string;
  }
  std::optional<types::Decimal> gain;
  for (const auto& place : item.shares) {
    const auto record = joined_share(place, moment);
    const auto share = record ? types::gain_of(record->value) : std::nullopt;
    if (!share) continue;
    const auto generation = core::split_element(place.key).generation();
    const auto end_ms =
        types::earlier_end(item.end_of(generation.id, moment), generation.deadline_ms);
    if (types::is_over(end_ms, moment.time_ms)) continue;
    if (!found.value) found.value = {"0", 0, end_ms};
    found.value->expiry_ms = types::later_end(found.value->expiry_ms, end_ms);
    found.newest = std::max(found.newest, {share->added_at, record->head.stamp.origin});
    gain = gain.value_or(types::Decimal{}) + share->amount.decimal;
  }
  if (auto sum = gain ? types::sum_of(found.value->text, *gain) : std::nullopt)
    found.value->text = *std::move(sum);
  return found;
}

ItemReading read_element(const Item& string, const Item& item, const Moment& moment) {
  std::vector<types::Row> rows;
  std::vector<core::Record> joined;
  joined.reserve(item.shares.size());  // `rows` refers to them.
  const auto add = [&](const Place& place, const core::Record& record) {
    rows.push_back(types::Row::of(place.key, record.value, record.head));
  };
  const auto add_last = [&](const Place& place) {
    if (const auto* one = place.at(moment); one != nullptr && one->has_value()) add(place, *one);
  };
  add_last(item.value);
  std::ranges::for_each(item.ttls, add_last);
  for (const auto& place : item.shares) {
    if (auto record = joined_share(place, moment))
      add(place, joined.emplace_back(*std::move(record)));
  }
  std::ranges::sort(rows, {}, &types::Row::key);

  ItemReading found{.last_end_ms = 1};
  const auto admit = [&](const types::Part& part) {
    const auto end_ms =
        types::earlier_end(string.end_of(part.generation.id, moment), part.generation.deadline_ms);
    if (types::is_over(types::earlier_end(end_ms, part.end_ms), moment.time_ms)) return false;
    found.first_end_ms = types::earlier_end(found.first_end_ms, end_ms);
    found.last_end_ms = types::later_end(found.last_end_ms, end_ms);
    return true;
  };
  const types::Floors floors{stamp_of(string.value.at(moment))};
  types::Reading reading;
  for (const auto& row : rows)
    reading.add(core::split_element(row.key), row, floors, moment.time_ms, admit);
  if (!reading.is_live) return {};

  found.newest = reading.newest;
  found.value = {{}, reading.score, reading.expiry_ms};
  if (item.type() == Type::set || item.type() == Type::zset) return found;
  auto sum = reading.gain ? types::sum_of(reading.payload, *reading.gain) : std::nullopt;
  found.value->text = sum ? *std::move(sum) : core::Bytes{reading.payload.value_or("")};
  return found;
}

}

const Version* Place::last(core::FunctionRef<bool(const Version&)> counts) const {
  for (const auto& one : versions | std::views::reverse) {
    if (counts(one)) return &one;
  }
  return nullptr;
}

void Place::tidy() {
  if (versions.size() < 2) return;
  std::ranges::sort(versions, {}, [](const Version& one) {
    return std::tuple{one.head.stamp, one.head.amended, -std::to_underlying(one.source),
                      one.is_bare, one.head.value_hash};
  });
  // Two versions of a share can differ in their values alone.
  const auto copies = std::ranges::unique(versions, [](const Version& a, const Version& b) {
    return a.head.stamp == b.head.stamp && a.head.amended == b.head.amended &&
           (!b.has_value() || a.head.value_hash == b.head.value_hash);
  });
  versions.erase(copies.begin(), copies.end());
  if (core::is_element(key) && !core::split_element(key).suffix.empty()) return;

  const auto is_same_write = [](const Version& a, const Version& b) {
    return a.head.stamp == b.head.stamp;
  };
  for (const auto write : versions | std::views::chunk_by(is_same_write)) {
    const auto whole = std::ranges::find_if(write, &Version::has_value);
    for (auto& one : write) {
      if (whole == write.end() || one.has_value() || one.head.tombstone) continue;
      one = {{one.head, whole->value, false, whole->context}};
      one.head.value_hash = whole->head.value_hash;
    }
  }
}

Type Item::type() const {
  return is_string() ? Type::string : types::type_of(core::split_element(value.key).kind);
}

// Only a value has the whole of a long name.
core::Bytes Item::name() const {
  if (is_string()) return {};
  const auto has_value = [](const Version& one) { return one.has_value(); };
  for (const auto& place : shares) {
    if (const auto* one = place.last(has_value))
      return types::name_of(core::split_element(place.key), one->value);
  }
  const auto* const one = value.last(has_value);
  return types::name_of(core::split_element(value.key), one ? one->value : core::BytesView{});
}

core::Bytes Item::ttl_key(const core::Stamp& generation) const {
  return is_string() ? core::encode_key_ttl(value.key, generation)
                     : core::encode_field_ttl(value.key, generation);
}

const Version* Item::ttl_of(const core::Stamp& generation, const Moment& moment) const {
  const auto* const own = generation.origin ? value.at(moment) : nullptr;
  if (own != nullptr && own->has_value() && own->head.stamp == generation) return own;
  if (ttls.empty()) return nullptr;
  const auto key = ttl_key(generation);
  const auto place = std::ranges::lower_bound(ttls, key, {}, &Place::key);
  return place != ttls.end() && place->key == key ? place->at(moment) : nullptr;
}

std::uint64_t Item::end_of(const core::Stamp& generation, const Moment& moment) const {
  const auto* const ttl = ttl_of(generation, moment);
  return ttl != nullptr && ttl->has_value() ? ttl->head.expiry_ms : 0;
}

ItemReading read_item(const Item& string, const Item& item, const Moment& moment,
                      const Circumstances& node) {
  auto found =
      item.is_string() ? read_string(item, moment, node) : read_element(string, item, moment);
  if (!moment.up_to) return found;
  // Records that have expired, or whose key is deleted, are erased although they are still stored.
  if (found.value && *moment.up_to < erased_at(node.erasures, string.value.key) &&
      !read_item(string, item, Moment::present(node), node).value)
    return {.is_unknown = true};
  const auto* const version = item.value.at(moment);
  const auto last_write = std::max(stamp_of(version), stamp_of(string.value.at(moment)));
  const auto is_missed = [&](const core::Stamp& one) {
    return one > last_write && one.hlc <= *moment.up_to;
  };
  // Only a later amendment of such a write has come here, so its TTL at this moment is unknown.
  const auto is_known_amended = [&](const Version& one) {
    return !one.head.tombstone && is_missed(one.head.stamp);
  };
  const auto is_lost = [&](const Place& place) {
    return place.at(moment) && place.at(moment)->has_lost_value();
  };
  found.is_unknown = string.is_damaged || item.is_damaged ||
                     std::ranges::any_of(item.value.missed, is_missed) ||
                     std::ranges::any_of(item.value.versions, is_known_amended) ||
                     std::ranges::any_of(item.siblings, is_lost);
  if (version != nullptr && version->head.stamp == last_write &&
      version->head.is_live(moment.time_ms)) {
    found.is_unknown |= version->has_lost_value();
    found.has_expired_since = (version->source == Version::Source::successor || version->is_stub) &&
                              version->head.is_expired(node.now.ms());
  }
  return found;
}

types::Share share_in(const Place& place, const Version& version) {
  return types::share_in(core::split_element(place.key), version).value_or(types::Share{});
}

std::optional<Value> preview_of(const std::optional<Value>& value) {
  if (!value) return std::nullopt;
  return Value{value->text.substr(0, limits::preview_bytes), value->score, value->expiry_ms};
}

void TypeCount::add(Type type, const core::Stamp& written) {
  auto& known = newest[std::to_underlying(type)];
  known = std::max(known, written);
}

Type TypeCount::type() const {
  auto last = newest.size() - 1;
  while (last > 0 && newest[last] == core::Stamp{}) --last;
  return static_cast<Type>(last);
}

bool TypeCount::has_two() const {
  return std::ssize(newest) - std::ranges::count(newest, core::Stamp{}) > 1;
}

void KeySummary::add(const Item& item, const ItemReading& reading) {
  if (!reading.value) return;
  TypeCount::add(item.type(), reading.newest);
  if (item.is_string()) return;
  const bool is_first = elements++ == 0;
  first_end_ms = types::earlier_end(first_end_ms, reading.first_end_ms);
  last_end_ms = is_first ? reading.last_end_ms : types::later_end(last_end_ms, reading.last_end_ms);
  oldest = is_first ? reading.newest.hlc : std::min(oldest, reading.newest.hlc);
}

}
