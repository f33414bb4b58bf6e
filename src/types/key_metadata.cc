#include "types/key_metadata.h"

#include <algorithm>
#include <utility>

#include "core/little_endian.h"

namespace starling::types {
namespace {

constexpr std::array all_types{Type::string, Type::hash, Type::set, Type::zset};

// The stored form: 2 bytes of flags, 1 for `journaled_for`, 1 for the number of writers, and 4 that
// tell which numbers are not zero. Then these numbers, the writers, and `counted_to`.
constexpr std::size_t fixed_entry_bytes = 8;
constexpr std::size_t numbers_max = 32;

auto flags_of(auto& entry) {
  return std::array{&entry.has_elements,      &entry.has_shares,  &entry.has_uncounted,
                    &entry.has_index,         &entry.has_string,  &entry.needs_recount,
                    &entry.is_counting,       &entry.is_removing, &entry.has_old_indexes,
                    &entry.has_element_shares};
}

// `gain`: the low and the high half of that of the entry.
void visit_numbers(auto& entry, std::array<std::uint64_t, 2>& gain, const auto& visit) {
  const auto stamp = [&](auto& one) {
    visit(one.hlc.value);
    visit(one.origin.value);
  };
  for (auto& [count, newest] : entry.types) {
    visit(count);
    stamp(newest);
  }
  for (auto* floors : {&entry.counted_above, &entry.dead}) {
    stamp(floors->elements);
    visit(floors->shares.value);
  }
  stamp(entry.newest_element);
  visit(gain[0]);
  visit(gain[1]);
  for (auto* number : {&entry.newest_share.value, &entry.expiring, &entry.last_expiry_ms,
                       &entry.removed_at.value, &entry.generation, &entry.changes,
                       &entry.base_expiry_ms, &entry.base_made.value, &entry.clears_up_to.value}) {
    visit(*number);
  }
}

KeyMetadata unknown_entry() {
  KeyMetadata entry;
  entry.has_elements = entry.has_shares = entry.has_uncounted = entry.has_index = true;
  entry.has_element_shares = entry.needs_recount = true;
  return entry;
}

}

bool KeyMetadata::is_empty() const {
  return std::ranges::all_of(types, [](const OfType& one) { return one.count == 0; });
}

bool KeyMetadata::has_two_types() const {
  const auto is_there = [this](Type type) {
    return of(type).count > 0 || (type == Type::string && has_string && !base_has_ended());
  };
  return std::ranges::count_if(all_types, is_there) > 1;
}

bool KeyMetadata::base_has_ended() const {
  return base_expiry_ms != 0 && counted_above.shares > base_made;
}

Type KeyMetadata::newest_type(bool has_fields) const {
  auto found = Type::none;
  for (const auto type : all_types) {
    if (of(type).count == 0 || (type == Type::hash && !has_fields)) continue;
    if (found == Type::none || of(type).newest > of(found).newest) found = type;
  }
  return found;
}

bool KeyMetadata::needs_sweep() const {
  return needs_recount || blocks_calls() || is_removing || has_old_indexes ||
         (has_two_types() && journaled_for != newest_type());
}

bool KeyMetadata::may_need_sweep(core::Hlc horizon) const {
  const bool has_ended = base_expiry_ms != 0 && base_expiry_ms <= horizon.ms();
  return needs_sweep() || has_ended || is_empty() ||
         (expiring > 0 && last_expiry_ms <= horizon.ms());
}

core::RecordHead KeyMetadata::remembered_base() const {
  return {.stamp = {base_made, core::origin_without_floor},
          .tombstone = true,
          .expiry_ms = base_expiry_ms};
}

Type KeyMetadata::type_at(std::uint64_t now_ms) const {
  // A key that is being counted is listed, even if that may find nothing.
  if (is_empty() && (is_counting || needs_recount)) return has_elements ? Type::hash : Type::string;
  const auto floors = floors_at(remembered_base(), now_ms);
  if (newest_element <= floors.elements && newest_share <= floors.shares) return Type::none;
  return newest_type(expiring < of(Type::hash).count || now_ms < last_expiry_ms);
}

bool KeyMetadata::is_affected(const Floors& before, const Floors& after) const {
  return (has_elements && after.elements > before.elements) ||
         (has_shares && after.shares > before.shares);
}

// Elements that are being removed stay dead, even if another base record has come meanwhile.
void KeyMetadata::follow_final(const Floors& final) {
  is_removing |= is_affected(dead, final);
  dead = is_removing ? higher(dead, final) : final;
}

Floors KeyMetadata::floors_under(const std::optional<core::RecordHead>& base,
                                 std::uint64_t now_ms) const {
  const auto own = higher(dead, {{}, clears_up_to});
  return base ? higher(floors_at(*base, now_ms), own) : own;
}

void KeyMetadata::follow(const std::optional<core::RecordHead>& base, std::uint64_t now_ms,
                         core::Hlc horizon) {
  // The store may have purged an expired base record before the sweep came to this key.
  if (!base && base_expiry_ms != 0) follow_final(final_floors(remembered_base(), horizon));
  follow_final(base ? final_floors(*base, horizon) : Floors{});
  has_string = base && !base->tombstone;
  base_expiry_ms = base ? base->expiry_ms : 0;
  base_made = base_expiry_ms != 0 ? base->made().hlc : core::Hlc{};
  if (base && base_expiry_ms == 0 && base->stamp.origin == core::origin_of_expiry) {
    // The old expiry still ends shares. A TTL that had ended at once has the same floors.
    base_expiry_ms = 1;
    base_made = {base->stamp.hlc.value - 1};
  }

  const auto floors = floors_under(base, now_ms);
  const bool may_revive = has_uncounted && counted_above.exceeds(floors);
  const bool may_end = is_affected(counted_above, floors);
  if (!may_revive && !may_end) {
    counted_above = floors;
    return;
  }
  const bool ends_all = !may_revive && !is_counting && !needs_recount &&
                        newest_element <= floors.elements && newest_share <= floors.shares;
  ends_all ? count_nothing(floors) : begin_count(floors);
}

void KeyMetadata::count_nothing(const Floors& floors) {
  types = {};
  gain = {};
  counted_above = floors;
  newest_element = {};
  newest_share = {};
  expiring = last_expiry_ms = 0;
  ++generation;
  ++changes;
  has_uncounted = true;
  has_old_indexes |= std::exchange(has_index, false);
  needs_recount = is_counting = false;
  counted_to.clear();
}

void KeyMetadata::begin_count(const Floors& floors) {
  count_nothing(floors);
  has_uncounted = false;  // Until the count meets one.
  is_counting = true;
}

core::Bytes KeyMetadata::encode() const {
  const auto write = [this](char* const begin, std::size_t) {
    std::uint64_t fixed = is_key() ? 1 : 0;
    int bit = 1;
    for (const auto* flag : flags_of(*this)) fixed |= std::uint64_t{*flag} << bit++;
    fixed |= static_cast<std::uint64_t>(journaled_for) << 16 | writers.size() << 24;
    bit = 32;
    char* end = begin + fixed_entry_bytes;
    std::array halves{static_cast<std::uint64_t>(gain.bits()),
                      static_cast<std::uint64_t>(gain.bits() >> 64)};
    visit_numbers(*this, halves, [&](std::uint64_t number) {
      fixed |= std::uint64_t{number != 0} << bit++;
      if (number != 0) end = core::put_little_endian(end, number);
    });
    for (const auto& [hlc, origin] : writers) {
      end = core::put_little_endian(core::put_little_endian(end, hlc.value), origin.value);
    }
    core::put_little_endian(begin, fixed);
    return static_cast<std::size_t>(std::ranges::copy(counted_to, end).out - begin);
  };
  core::Bytes out;
  out.resize_and_overwrite(
      fixed_entry_bytes + 8 * (numbers_max + 2 * writers.size()) + counted_to.size(), write);
  return out;
}

KeyMetadata KeyMetadata::decode(core::BytesView bytes) {
  bool is_whole = true;
  const auto take = [&] {
    is_whole &= bytes.size() >= 8;
    if (!is_whole) return std::uint64_t{0};
    const auto number = core::little_endian_at(bytes);
    bytes.remove_prefix(8);
    return number;
  };
  KeyMetadata entry;
  const auto fixed = take();
  int bit = 1;
  for (auto* flag : flags_of(entry)) *flag = (fixed >> bit++ & 1) != 0;
  entry.journaled_for = static_cast<Type>(fixed >> 16 & 0xFF);
  bit = 32;
  std::array<std::uint64_t, 2> halves{};
  visit_numbers(entry, halves, [&](std::uint64_t& number) {
    if ((fixed >> bit++ & 1) != 0) number = take();
  });
  entry.gain = Decimal::from_bits(Decimal::Bits{halves[1]} << 64 | halves[0]);
  entry.writers.resize(fixed >> 24 & 0xFF);
  for (auto& writer : entry.writers) writer = {{take()}, {take()}};
  entry.counted_to = bytes;
  if (!is_whole) entry = unknown_entry();
  return entry;
}

}
