#include "history/item.h"

#include <algorithm>
#include <map>
#include <ranges>
#include <tuple>
#include <utility>

#include "core/guards.h"
#include "core/siblings.h"
#include "crdt/element.h"
#include "crdt/generations.h"
#include "crdt/stub.h"
#include "history/limits.h"

namespace starling::history {
namespace {

using crdt::Type;

// None: the share was not there, or has lost its value.
std::optional<core::Record> joined_share(const VersionChain& chain, const Moment& moment) {
  const auto* const last = chain.at(moment);
  if (last == nullptr || !last->has_value()) return std::nullopt;
  core::Record joined = *last;
  for (const auto& one : chain.versions) {
    if (&one != last && one.head.stamp == last->head.stamp && one.has_value() && moment.has(one) &&
        core::holds(core::Guard::past_shares_joined)) {
      joined = crdt::join_shares(core::split_element(chain.key), joined, one).record;
    }
  }
  return joined;
}

// Notes what follows if this write counts at the moment, but lacks its value.
void check_value(const Version& write, const Moment& moment, const Circumstances& node,
                 ItemReading& reading) {
  if (write.has_value() || !write.head.is_live(moment.time_ms)) return;
  reading.is_unknown |= write.has_lost_value();
  reading.has_expired_since |= write.is_stub || write.head.is_expired(node.now.ms());
}

// The best version of each write of a string, newest first. Writes that never met on this node have
// made no sibling, so the earlier versions of the base record count, too.
auto writes_at(const Item& item, const Moment& moment) {
  std::map<core::Stamp, const Version*, std::greater<>> writes;
  const auto rank = [&](const Version& of) {
    return std::tuple{moment.has(of), of.head.amended, of.has_value(), of.has_context()};
  };
  const auto add = [&](const VersionChain& chain) {
    for (const auto& one : chain.versions) {
      const bool is_written = moment.up_to ? one.head.stamp.hlc <= *moment.up_to : moment.has(one);
      if (!is_written || one.source == Version::Source::floor) continue;
      auto& best = writes.try_emplace(one.head.stamp, &one).first->second;
      if (rank(one) > rank(*best)) best = &one;
    }
  };
  add(item.value);
  std::ranges::for_each(item.siblings, add);
  return writes;
}

// The values that a conflict rule combines.
std::vector<const core::Record*> concurrent_values(const Item& item, const Moment& moment,
                                                   const Circumstances& node,
                                                   ItemReading& reading) {
  std::vector<const core::Record*> values, surviving, replaced;
  bool is_missing_context = false;
  for (const auto* one : writes_at(item, moment) | std::views::values) {
    const bool survives = core::survives(*one, surviving);
    if (one->has_context()) (survives ? surviving : replaced).push_back(one);
    if (!survives) continue;
    const auto holds_it = [&](const VersionChain& chain) {
      return stamp_of(chain.at(moment)) == one->head.stamp;
    };
    // A write on a copied disk, or over a corrupt record, replaces a write without knowing what
    // that one had replaced. The result then depends on the order of arrival.
    const bool is_disputed = !core::survives(*one, replaced) ||
                             (is_missing_context && std::ranges::none_of(item.siblings, holds_it));
    reading.is_unknown |= !moment.has(*one) || (is_disputed && one->head.is_live(moment.time_ms));
    is_missing_context |= !one->has_context();
    check_value(*one, moment, node, reading);
    if (one->has_value() && moment.has(*one)) values.push_back(one);
  }
  return values;
}

ItemReading read_string(const Item& item, const Moment& moment, const Circumstances& node) {
  ItemReading found;
  std::optional<core::Record> string;
  const auto* const base = item.value.at(moment);
  if (const auto* const rule = node.rules ? node.rules->rule_for(item.value.key) : nullptr) {
    string = node.rules->read(*rule, concurrent_values(item, moment, node, found), moment.time_ms);
  } else if (base != nullptr && base->has_value() && base->head.is_live(moment.time_ms)) {
    string = *base;
  }
  if (string) found.value = {std::move(string->value), 0, string->head.expiry_ms};
  std::optional<crdt::Decimal> gain;
  for (const auto& chain : item.shares) {
    const auto record = joined_share(chain, moment);
    const auto share = record ? crdt::gain_of(record->value) : std::nullopt;
    if (!share) continue;
    const auto generation = core::split_element(chain.key).generation();
    const auto end_ms =
        crdt::earlier_end(item.end_of(generation.id, moment), generation.deadline_ms);
    if (crdt::is_over(end_ms, moment.time_ms)) continue;
    if (!found.value) found.value = {"0", 0, end_ms};
    found.value->expiry_ms = crdt::later_end(found.value->expiry_ms, end_ms);
    gain = gain.value_or(crdt::Decimal{}) + share->amount.decimal;
  }
  if (auto sum = gain ? crdt::sum_of(found.value->text, *gain) : std::nullopt)
    found.value->text = *std::move(sum);
  return found;
}

// Whether an element lost its value to a TTL that was set after the moment. It would still be live
// without that change, so it is missing, and has not simply expired since.
bool is_dropped_early(const Item& string, const Item& item, const Version& version,
                      const Moment& moment, std::uint64_t now_ms) {
  if (!version.is_stub || item.is_string() || version.head.is_expired(now_ms)) return false;
  const auto generation =
      crdt::split_value(core::split_element(item.value.key), version.value).generation;
  return !crdt::is_over(
      crdt::earlier_end(string.end_of(generation.id, moment), generation.deadline_ms), now_ms);
}

// Whether this node has a placeholder for the write, and has not fetched its value since.
bool awaits_value(const VersionChain& element, const Version& write) {
  if (write.has_value()) return false;
  return std::ranges::any_of(element.versions, [&](const Version& one) {
    return one.head.stamp == write.head.stamp && crdt::is_placeholder(element.key, one.head);
  });
}

ItemReading read_element(const Item& string, const Item& item, const Moment& moment) {
  std::vector<crdt::Row> rows;
  std::vector<core::Record> joined;
  joined.reserve(item.shares.size());  // `rows` refers to them.
  const auto add = [&](const VersionChain& chain, const core::Record& record) {
    rows.push_back(crdt::Row::of(chain.key, record.value, record.head));
  };
  const auto add_last = [&](const VersionChain& chain) {
    if (const auto* one = chain.at(moment); one != nullptr && one->has_value()) add(chain, *one);
  };
  add_last(item.value);
  // The TTL of a field ends its increments, even if only the head of that field is left.
  const auto floor = stamp_of(string.value.at(moment));
  const auto* const own = item.value.at(moment);
  const bool has_expired = stamp_of(own) > floor && own->head.is_expired(moment.time_ms);
  std::ranges::for_each(item.ttls, add_last);
  for (const auto& chain : item.shares) {
    if (auto record = joined_share(chain, moment))
      add(chain, joined.emplace_back(*std::move(record)));
  }
  std::ranges::sort(rows, {}, &crdt::Row::key);

  ItemReading found{.last_end_ms = 1};
  const auto admit = [&](const crdt::Part& part) {
    if (has_expired && part.field_generation == own->head.stamp) return false;
    const auto end_ms =
        crdt::earlier_end(string.end_of(part.generation.id, moment), part.generation.deadline_ms);
    if (crdt::is_over(crdt::earlier_end(end_ms, part.end_ms), moment.time_ms)) return false;
    found.last_end_ms = crdt::later_end(found.last_end_ms, end_ms);
    return true;
  };
  const crdt::Floors floors{floor};
  crdt::Reading reading;
  for (const auto& row : rows)
    reading.add(core::split_element(row.key), row, floors, moment.time_ms, admit);
  if (!reading.is_live) return {};

  found.value = {{}, reading.score, reading.expiry_ms};
  if (item.type() == Type::set || item.type() == Type::zset) return found;
  auto sum = reading.gain ? crdt::sum_of(reading.payload, *reading.gain) : std::nullopt;
  found.value->text = sum ? *std::move(sum) : core::Bytes{reading.payload.value_or("")};
  return found;
}

}

const Version* VersionChain::last(core::FunctionRef<bool(const Version&)> counts) const {
  for (const auto& one : versions | std::views::reverse) {
    if (counts(one)) return &one;
  }
  return nullptr;
}

void VersionChain::tidy() {
  if (versions.size() < 2) return;
  std::ranges::sort(versions, {}, [](const Version& one) {
    return std::tuple{one.head.stamp, one.head.amended,   -std::to_underlying(one.source),
                      one.is_bare,    !one.has_context(), one.head.value_hash};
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
  return is_string() ? Type::string : crdt::type_of(core::split_element(value.key).kind);
}

// Only a value has the whole of a long name.
core::Bytes Item::name() const {
  if (is_string()) return {};
  const auto has_value = [](const Version& one) { return one.has_value(); };
  for (const auto& chain : shares) {
    if (const auto* one = chain.last(has_value))
      return crdt::name_of(core::split_element(chain.key), one->value);
  }
  const auto* const one =
      value.last([](const Version& of) { return of.has_value() || of.is_stub; });
  return crdt::name_of(core::split_element(value.key), one ? one->value : core::BytesView{});
}

core::Bytes Item::ttl_key(const core::Stamp& generation) const {
  return is_string() ? core::encode_key_ttl(value.key, generation)
                     : core::encode_field_ttl(value.key, generation);
}

std::uint64_t Item::end_of(const core::Stamp& generation, const Moment& moment) const {
  const auto* const own = generation.origin ? value.at(moment) : nullptr;
  if (own != nullptr && own->head.stamp == generation) return own->head.expiry_ms;
  if (ttls.empty()) return 0;
  const auto key = ttl_key(generation);
  const auto chain = std::ranges::lower_bound(ttls, key, {}, &VersionChain::key);
  const auto* const ttl = chain != ttls.end() && chain->key == key ? chain->at(moment) : nullptr;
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
  const auto floor = stamp_of(string.value.at(moment));
  const auto last_write = std::max(stamp_of(version), floor);
  // A later write from before the cut never came here, or only as it was amended afterwards.
  const auto made_after = [&](const core::Stamp& last) {
    return [&, last](const core::Stamp& one) { return one > last && one.hlc <= *moment.up_to; };
  };
  const auto stamp = [](const Version& one) { return one.head.stamp; };
  found.is_unknown |= string.is_damaged || item.is_damaged ||
                      std::ranges::any_of(item.value.missed, made_after(last_write)) ||
                      std::ranges::any_of(item.value.versions, made_after(last_write), stamp) ||
                      std::ranges::any_of(string.value.versions, made_after(floor), stamp);
  if (version != nullptr && version->head.stamp == last_write) {
    if (awaits_value(item.value, *version) ||
        is_dropped_early(string, item, *version, moment, node.now.ms()))
      return {.is_unknown = true};
    check_value(*version, moment, node, found);
  }
  // Increments or concurrent values have outlived the part that is gone.
  found.is_unknown |= found.has_expired_since && found.value &&
                      !crdt::is_over(found.value->expiry_ms, node.now.ms());
  return found;
}

crdt::Share share_in(const VersionChain& chain, const Version& version) {
  return crdt::share_in(core::split_element(chain.key), version).value_or(crdt::Share{});
}

std::optional<Value> preview_of(const std::optional<Value>& value) {
  if (!value) return std::nullopt;
  return Value{value->text.substr(0, limits::preview_bytes), value->score, value->expiry_ms};
}

void KeySummary::add(const Item& item, const ItemReading& reading) {
  if (!reading.value) return;
  if (!item.is_string()) {
    last_end_ms = type() > Type::string ? crdt::later_end(last_end_ms, reading.last_end_ms)
                                        : reading.last_end_ms;
  }
  highest_type = std::to_underlying(std::max(type(), item.type()));
}

}
