#include "crdt/key_metadata.h"

#include <algorithm>
#include <bit>
#include <tuple>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "core/little_endian.h"

namespace starling::crdt {
namespace {

constexpr std::array all_types{Type::string, Type::hash, Type::set,
                               Type::zset,   Type::list, Type::stream};

// The stored form begins with a word: 17 bits of flags, 2 each for `counting` and `removal`, 3 for
// `journaled_for`, 5 for the number of writers, 1 each for `stubbed`, `may_have_siblings` and
// `clears_marked`, and 32 that tell which numbers are not zero. Then come these numbers, `stubbed`,
// the generations, the writers, and `counted_to`. A generation is a mask of 2 bytes and its
// numbers; an empty mask ends the list. With the last flag, a second mask and the numbers of lists
// and streams stand before the generations. A key with shares has `own_series` before the writers,
// and one with `journaled_for` has `journaled_at`.
constexpr std::size_t numbers_max = 32;
constexpr std::size_t sequence_numbers_max = 16;
constexpr int has_elements_bit = 1;
constexpr int sequence_bit = 16;
constexpr int stubbed_bit = 29;
constexpr std::size_t stubbed_numbers = 3;
static_assert(core::limits::context_entries_max < 32);
// The index of `dead_weight` in visit_numbers(). `hidden_since_ms` and `removable_from` follow it.
constexpr int dead_weight_index = 24;
constexpr std::size_t mask_bytes = 2;
using GenerationNumbers = std::array<std::uint64_t, 10>;

void visit_flags(auto& entry, const auto& visit) {
  [&](auto&... flag) { (visit(flag), ...); }(
      entry.has_elements, entry.has_shares, entry.has_element_shares, entry.has_ttl_records,
      entry.indexes.has_entries, entry.indexes.has_names, entry.indexes.has_marks, entry.has_string,
      entry.has_live_string, entry.has_expired, entry.sweep.removes_passed,
      entry.indexes.has_obsolete, entry.has_groups, entry.has_positions_ahead,
      entry.sweep.may_release);
}

void visit_numbers(auto& entry, const auto& visit) {
  const auto all = [&](auto&... number) { (visit(number), ...); };
  const auto counts = [&](auto&... of) {
    (all(of.count, of.newest.hlc.value, of.newest.origin.value), ...);
  };
  counts(entry.of(Type::string), entry.of(Type::hash), entry.of(Type::set), entry.of(Type::zset));
  all(entry.floor.hlc.value, entry.floor.origin.value, entry.counts.newest_element.hlc.value,
      entry.counts.newest_element.origin.value, entry.counts.newest_share.value,
      entry.counts.expiring, entry.counts.first_expiry_ms, entry.counts.last_expiry_ms,
      entry.counts.weight, entry.indexes.epoch, entry.indexes.counted_epoch, entry.changes,
      entry.dead_weight, entry.hidden_since_ms, entry.removable_from.value,
      entry.newest_generation.value, entry.untaken_from.value, entry.last_ended.hlc.value,
      entry.last_ended.origin.value, entry.sweep.clears_up_to.value);
}

auto sequence_numbers(auto& entry) {
  auto& items = entry.of(Type::list);
  auto& parts = entry.of(Type::stream);
  auto& [last_id, max_deleted_id, added, shown, waiting, ids_epoch] = entry.stream;
  return std::array{&items.count,
                    &items.newest.hlc.value,
                    &items.newest.origin.value,
                    &parts.count,
                    &parts.newest.hlc.value,
                    &parts.newest.origin.value,
                    &last_id.ms,
                    &last_id.sequence,
                    &max_deleted_id.ms,
                    &max_deleted_id.sequence,
                    &added,
                    &shown,
                    &waiting,
                    &ids_epoch};
}

// Writes a mask, the first number, and all others that are not zero.
char* put_masked(char* const begin, const auto& numbers) {
  unsigned mask = 0;
  char* end = begin + mask_bytes;
  for (std::size_t at = 0; at < numbers.size(); ++at) {
    if (numbers[at] == 0 && at > 0) continue;
    mask |= 1U << at;
    end = core::put_little_endian(end, numbers[at]);
  }
  begin[0] = static_cast<char>(mask);
  begin[1] = static_cast<char>(mask >> 8);
  return end;
}

char* put_generation(char* const begin, const LiveGeneration& one) {
  const GenerationNumbers numbers{one.generation.id.hlc.value,
                                  one.generation.id.origin.value,
                                  one.generation.deadline_ms,
                                  one.ttl.ms,
                                  one.ttl.final_at.value ^ core::Hlc::from_ms(one.ttl.ms).value,
                                  one.lasting,
                                  one.last_field_ms,
                                  one.is_last_field_gone,
                                  static_cast<std::uint64_t>(one.gain.bits()),
                                  static_cast<std::uint64_t>(one.gain.bits() >> 64)};
  return put_masked(begin, numbers);
}

LiveGeneration generation_of(const GenerationNumbers& numbers) {
  const auto [hlc, origin, deadline_ms, end_ms, final_at, lasting, last_field_ms, is_gone, low,
              high] = numbers;
  return {{{{hlc}, {origin}}, deadline_ms},
          {end_ms, {final_at ^ core::Hlc::from_ms(end_ms).value}},
          lasting,
          last_field_ms,
          is_gone != 0,
          Decimal::from_bits(Decimal::Bits{high} << 64 | low)};
}

KeyMetadata unknown_entry() {
  KeyMetadata entry;
  entry.has_elements = entry.has_shares = entry.has_element_shares = entry.has_ttl_records = true;
  entry.indexes.has_entries = entry.indexes.has_marks = true;
  entry.sweep.request_recount();
  return entry;
}

}

void LiveGeneration::add(const Part& part) {
  gain = gain + part.gain;
  if (part.end_ms == 0) {
    ++lasting;
  } else if (part.end_ms >= last_field_ms) {
    last_field_ms = part.end_ms;
    is_last_field_gone = false;
  }
}

void LiveGeneration::remove(const Part& part) {
  gain = gain - part.gain;
  if (part.end_ms == 0) {
    lasting -= std::min<std::uint64_t>(lasting, 1);
  } else if (part.end_ms == last_field_ms) {
    is_last_field_gone = true;
  }
}

void Stubbed::limit_to(std::uint64_t dead_weight) {
  if (dead_weight >= weight) return;
  // The product of two sizes could overflow, so the share is a fixed-point number.
  constexpr std::uint64_t scale = 1 << 16;
  bytes = bytes * (dead_weight * scale / weight) / scale;
  weight = dead_weight;
}

void Counts::clear() {
  generations.clear();
  *this = {.generations = std::move(generations)};
}

void SweepState::advance_count(core::Bytes next) {
  STARLING_ASSERT(is_counting());
  counted_to = std::move(next);
  if (counted_to.empty()) counting = needs_recount() ? Counting::due : Counting::exact;
}

void SweepState::finish_removal() {
  removal = Removal::none;
  removes_passed = false;
}

LiveGeneration* KeyMetadata::find(const core::Generation& generation) {
  const auto at = std::ranges::find(counts.generations, generation, &LiveGeneration::generation);
  return at == counts.generations.end() ? nullptr : &*at;
}

bool KeyMetadata::has(const core::Generation& generation) const {
  return std::ranges::contains(counts.generations, generation, &LiveGeneration::generation);
}

std::uint64_t KeyMetadata::elements() const {
  return of(Type::hash).count + of(Type::set).count + of(Type::zset).count + of(Type::list).count +
         of(Type::stream).count;
}

bool KeyMetadata::has_two_types() const {
  const auto is_there = [this](Type type) {
    return of(type).count > 0 || (type == Type::string && has_live_string);
  };
  return std::ranges::count_if(all_types, is_there) > 1;
}

Type KeyMetadata::winning_type(bool has_fields) const {
  auto found = Type::none;
  for (const auto type : all_types) {
    if (of(type).count > 0 && (type != Type::hash || has_fields)) found = type;
  }
  return found;
}

std::optional<core::Stamp> KeyMetadata::winner_to_journal(Type type, const core::Stamp& withdrawal,
                                                          std::uint64_t now_ms) const {
  const auto shown = type_at(now_ms);
  if (shown <= type) return withdrawal;
  return sweep.journaled_for > type ? std::nullopt : std::optional{of(shown).newest};
}

bool KeyMetadata::needs_sweep() const {
  return sweep.needs_recount() || sweep.blocks_calls() || sweep.is_removing() ||
         indexes.has_obsolete || sweep.may_release ||
         (may_hide_writes() && sweep.journaled_for != winning_type());
}

bool KeyMetadata::may_need_sweep(core::Hlc horizon) const {
  const auto has_ended = [&](const auto& one) { return one.has_ended(horizon.ms(), horizon); };
  return needs_sweep() || stream.waiting > 0 || may_hide_writes() ||
         (is_empty() && removable_from == core::Hlc{}) ||
         std::ranges::any_of(counts.generations, has_ended) ||
         (removable_from != core::Hlc{} && removable_from <= horizon) ||
         (counts.expiring > 0 && counts.last_expiry_ms <= horizon.ms());
}

bool KeyMetadata::needs_stubs(std::uint64_t ended_by_ms) const {
  if (!has_elements || !is_over(removable_from.ms(), ended_by_ms)) return false;
  if (stubbed.up_to_ms == 0) return true;
  return stubbed.up_to_ms < ended_by_ms && dead_weight > stubbed.weight;
}

bool KeyMetadata::is_cluttered() const {
  return (has_elements || has_element_shares) &&
         dead_weight >= dead_weight_free + 2 * counts.weight;
}

Type KeyMetadata::type_at(std::uint64_t now_ms) const {
  // A key that is being counted is listed, even if that may find nothing.
  if (is_empty() && !sweep.has_exact_counts()) return has_elements ? Type::hash : Type::string;
  const auto is_read = [&](const LiveGeneration& one) {
    return one.is_read(now_ms) && !is_over(one.end_ms(), now_ms);
  };
  if (std::ranges::none_of(counts.generations, is_read)) return Type::none;
  return winning_type(counts.expiring < of(Type::hash).count || now_ms < counts.last_expiry_ms);
}

void KeyMetadata::check_invariants() const {
  STARLING_ASSERT(has_string || !has_live_string);
  STARLING_ASSERT(sweep.is_counting() || sweep.counted_to.empty());
  STARLING_ASSERT(sweep.is_removing() || !sweep.removes_passed);
  STARLING_ASSERT(indexes.counted_epoch <= indexes.epoch);
  STARLING_ASSERT(writers.size() <= core::limits::context_entries_max);
  if (sweep.needs_recount()) return;  // The counts will be discarded.

  const auto shares = of(Type::string).count;
  STARLING_ASSERT(counts.expiring <= of(Type::hash).count);
  STARLING_ASSERT(counts.expiring == 0 || counts.first_expiry_ms != 0);
  STARLING_ASSERT(stream.shown <= of(Type::stream).count);
  STARLING_ASSERT(stream.waiting <= of(Type::stream).count - stream.shown);

  // Reads and sweeps do not look for records whose flag is unset.
  STARLING_ASSERT(has_shares || shares == 0);
  STARLING_ASSERT(has_elements || has_element_shares || elements() == 0);
  STARLING_ASSERT(indexes.has_entries ||
                  counts.expiring + of(Type::zset).count + of(Type::list).count == 0);

  // Whatever is counted and has no TTL of its own belongs to a listed generation. Otherwise the key
  // would have a size, but reads would skip its elements.
  std::uint64_t lasting = 0;
  for (const auto& one : counts.generations) {
    STARLING_ASSERT(
        std::ranges::count(counts.generations, one.generation, &LiveGeneration::generation) == 1);
    lasting += one.lasting;
  }
  STARLING_ASSERT(lasting >= shares + elements() - counts.expiring);
}

// ---- changes ------------------------------------------------------------------------------------

void KeyMetadata::follow(const std::optional<core::RecordHead>& base, std::uint64_t now_ms,
                         core::Hlc horizon) {
  follow_within_call(base, now_ms, horizon);
  if (sweep.needs_recount() || now_ms < hidden_since_ms || is_in_doubt(now_ms)) begin_count();
}

void KeyMetadata::follow_within_call(const std::optional<core::RecordHead>& base,
                                     std::uint64_t now_ms, core::Hlc horizon) {
  has_string = base && !base->tombstone;
  has_live_string = base && base->is_live(now_ms);
  bool has_ended = false;
  for (auto& one : counts.generations) {
    if (has_string && one.generation.id == base->stamp) one.ttl = End::of(*base);
    has_ended |= one.has_ended(now_ms, horizon);
  }
  if (has_ended) end_generations(now_ms, horizon);
  follow_floor(base ? base->stamp : core::Stamp{});
  if (removable_from == core::Hlc{} || removable_from > horizon) return;
  removable_from = {};
  sweep.request_removal();
  sweep.removes_passed = true;
}

void KeyMetadata::follow_floor(const core::Stamp& stamp) {
  // Elements that are being removed stay dead, even if their base record is purged meanwhile.
  if (stamp < floor && sweep.is_removing()) return;
  if (std::exchange(floor, stamp) >= stamp) return;
  sweep.journaled_for = Type::none;  // The new base record may be a hidden string.
  if (!has_elements) return;
  sweep.request_removal();
  if (counts.newest_element <= floor && counts.newest_share == core::Hlc{}) return count_nothing();
  sweep.request_recount();
}

void KeyMetadata::end_generations(std::uint64_t now_ms, core::Hlc horizon) {
  std::uint64_t last_ms = 0;
  std::erase_if(counts.generations, [&](const LiveGeneration& one) {
    if (!one.has_ended(now_ms, horizon)) return false;
    note_hidden(one.end_ms(), now_ms);
    if (one.end_ms() >= last_ms && one.is_read(one.end_ms())) {
      last_ms = one.end_ms();
      last_ended = one.generation.id;
    }
    return true;
  });
  // The others may have nothing but fields that have expired.
  if (std::ranges::none_of(counts.generations,
                           [&](const auto& one) { return one.is_read(now_ms); })) {
    for (const auto& one : std::exchange(counts.generations, {}))
      note_hidden(one.last_field_ms, now_ms);
  }
  has_expired = counts.generations.empty() && !has_live_string;
  if (counts.generations.empty()) return count_nothing();
  ++changes;
  // An element may have parts in several generations. A share of a counter stands alone.
  if (elements() > 0) return sweep.request_recount();
  const auto before = of(Type::string).count;
  std::uint64_t shares = 0;
  for (const auto& one : counts.generations) shares += one.lasting;
  dead_weight += (before - std::min(before, shares)) * row_weight;
  of(Type::string).count = shares;
}

// Expired fields would count as a second type. Or an upper bound would decide the TTL of the key,
// or the generation of the next write, and other nodes may have another bound.
bool KeyMetadata::is_in_doubt(std::uint64_t now_ms) const {
  if (counts.first_expiry_ms == 0 || sweep.is_counting()) return false;
  if (counts.first_expiry_ms <= now_ms && has_two_types()) return true;
  const auto is_loose = [&](const LiveGeneration& one) {
    return one.may_be_empty() && one.is_read(now_ms);
  };
  const auto is_read = [&](const auto& one) { return one.is_read(now_ms); };
  const auto differs = [&](const auto& one) {
    const auto& first = counts.generations[0];
    return one.end_ms() != first.end_ms() ||
           one.generation.deadline_ms != first.generation.deadline_ms;
  };
  const auto loose = std::ranges::count_if(counts.generations, is_loose);
  if (loose > 1 && loose == std::ranges::count_if(counts.generations, is_read)) return true;
  return loose > 0 && std::ranges::any_of(counts.generations, differs);
}

void KeyMetadata::note_hidden(std::uint64_t end_ms, std::uint64_t now_ms) {
  hidden_since_ms = std::max(hidden_since_ms, std::min(end_ms, now_ms));
  note_removable(core::Hlc::from_ms(end_ms));
}

void KeyMetadata::note_writer(const core::Stamp& written) {
  core::add_to(writers, written);
  if (writers.size() > core::limits::context_entries_max) {
    writers.erase(std::ranges::min_element(writers));
  }
}

void KeyMetadata::note_removable(core::Hlc from) {
  removable_from.value = earlier_end(removable_from.value, from.value);
}

void KeyMetadata::tidy() {
  if (!sweep.is_counting()) stubbed.limit_to(dead_weight);
  std::erase_if(counts.generations, [this](const LiveGeneration& one) {
    return one.lasting == 0 && (one.last_field_ms == 0 || of(Type::hash).count == 0);
  });
  if (indexes.has_names && !sweep.is_counting() &&
      dead_weight < dead_weight_free / 2 + counts.weight) {
    indexes.drop_names();
  }
}

void KeyMetadata::count_nothing() {
  dead_weight += counts.weight + of(Type::string).count * row_weight;
  counts.clear();
  stream.shown = stream.waiting = 0;
  if (sweep.has_exact_counts()) stream = {};  // A count takes the ids over.
  ++indexes.epoch;
  ++changes;
  indexes.has_obsolete |= std::exchange(indexes.has_entries, false);
  indexes.has_names = (indexes.has_names && sweep.is_counting()) || is_cluttered();
}

void KeyMetadata::begin_count() {
  const bool wants_names = indexes.has_names || is_cluttered();
  sweep.request_recount();
  count_nothing();
  indexes.has_names = wants_names;
  indexes.counted_epoch = indexes.epoch;
  dead_weight = hidden_since_ms = 0;
  sweep.counting = SweepState::Counting::running;
  sweep.counted_to.clear();
}

// ---- the stored form ----------------------------------------------------------------------------

[[gnu::flatten]] core::Bytes KeyMetadata::encode() const {
  const auto write = [this](char* const begin, std::size_t) {
    std::uint64_t fixed = is_key() ? 1 : 0;
    int bit = 1;
    visit_flags(*this, [&](bool flag) { fixed |= std::uint64_t{flag} << bit++; });
    STARLING_ASSERT(bit == sequence_bit);
    fixed |= static_cast<std::uint64_t>(sweep.counting) << 17;
    fixed |= static_cast<std::uint64_t>(sweep.removal) << 19;
    fixed |= static_cast<std::uint64_t>(sweep.journaled_for) << 21 | writers.size() << 24;
    fixed |= std::uint64_t{may_have_siblings} << 30 | std::uint64_t{sweep.clears_marked} << 31;
    bit = 32;
    char* end = begin + sizeof fixed;
    visit_numbers(*this, [&](std::uint64_t number) {
      if (number != 0) {
        fixed |= std::uint64_t{1} << bit;
        end = core::put_little_endian(end, number);
      }
      ++bit;
    });
    if (stubbed != Stubbed{}) {
      fixed |= std::uint64_t{1} << stubbed_bit;
      for (const auto number : {stubbed.up_to_ms, stubbed.weight, stubbed.bytes})
        end = core::put_little_endian(end, number);
    }
    if (of(Type::list).count > 0 || of(Type::stream).count > 0 || stream.last_id != StreamId{}) {
      fixed |= std::uint64_t{1} << sequence_bit;
      const auto values = [](auto*... number) { return std::array{*number...}; };
      end = put_masked(end, std::apply(values, sequence_numbers(*this)));
    }
    for (const auto& one : counts.generations) end = put_generation(end, one);
    end = std::fill_n(end, mask_bytes, '\0');
    if (has_shares) end = core::put_little_endian(end, own_series);
    if (sweep.journaled_for != Type::none)
      end = core::put_little_endian(end, sweep.journaled_at.value);
    for (const auto& [hlc, origin] : writers) {
      end = core::put_little_endian(core::put_little_endian(end, hlc.value), origin.value);
    }
    core::put_little_endian(begin, fixed);
    return static_cast<std::size_t>(std::ranges::copy(sweep.counted_to, end).out - begin);
  };
  const auto bytes_max =
      8 * (3 + numbers_max + stubbed_numbers + sequence_numbers_max + 2 * writers.size()) +
      2 * mask_bytes + counts.generations.size() * (mask_bytes + sizeof(GenerationNumbers)) +
      sweep.counted_to.size();
  // Most entries need a quarter of that, and their memory stays in use until they are stored.
  std::array<char, 640> usual;
  if (bytes_max <= usual.size()) return {usual.data(), write(usual.data(), bytes_max)};
  core::Bytes out;
  out.resize_and_overwrite(bytes_max, write);
  return out;
}

KeyMetadata KeyMetadata::decode(core::BytesView bytes) {
  KeyMetadata entry;
  decode(bytes, entry);
  return entry;
}

// Every change of an entry needs this, so it does not decode the rest.
KeyMetadata::Hidden KeyMetadata::hidden_in(core::BytesView bytes) {
  if (bytes.size() < 8) return {};
  const auto fixed = core::little_endian_at(bytes);
  const auto present = fixed >> 32;
  if ((present >> dead_weight_index & 0b111) != 0b111) return {};
  const auto before = std::popcount(present % (1U << dead_weight_index));
  const auto at = 8 * static_cast<std::size_t>(1 + before);
  if (bytes.size() < at + 3 * 8) return {};
  const auto last_ms = std::min(core::little_endian_at(bytes, at + 8), core::Hlc::ms_max);
  const auto first_ms = std::min(core::Hlc{core::little_endian_at(bytes, at + 16)}.ms(), last_ms);
  const auto ended = core::cut_of(core::Hlc::from_ms((first_ms + last_ms) / 2));
  const auto weight = core::little_endian_at(bytes, at);
  if ((fixed >> has_elements_bit & 1) == 0) return {ended, weight, weight};  // Shares stay whole.
  const auto end = 8 * static_cast<std::size_t>(1 + std::popcount(present));
  if ((fixed >> stubbed_bit & 1) == 0 || bytes.size() < end + 8 * stubbed_numbers)
    return {ended, weight};
  Stubbed stubbed{.weight = core::little_endian_at(bytes, end + 8),
                  .bytes = core::little_endian_at(bytes, end + 16)};
  stubbed.limit_to(weight);
  return {ended, weight - stubbed.weight + stubbed.bytes, stubbed.bytes};
}

std::uint64_t KeyMetadata::next_end_ms() const {
  auto end_ms = counts.expiring > 0 ? counts.last_expiry_ms : 0;
  for (const auto& one : counts.generations) end_ms = earlier_end(end_ms, one.end_ms());
  return end_ms;
}

KeyMetadata KeyMetadata::in_doubt(core::BytesView bytes) {
  const auto former = decode(bytes);
  auto entry = unknown_entry();
  entry.indexes.epoch = former.indexes.epoch;
  entry.stream = former.stream;
  entry.has_groups = former.has_groups;
  if (former.stream.added > 0) entry.writers = former.writers;
  return entry;
}

[[gnu::flatten]] void KeyMetadata::decode(core::BytesView bytes, KeyMetadata& entry) {
  bool is_whole = true;
  const auto take = [&](std::size_t width = 8) {
    is_whole &= bytes.size() >= width;
    if (!is_whole) return std::uint64_t{0};
    const auto number = width == 8 ? core::little_endian_at(bytes)
                                   : core::from_little_endian(bytes.substr(0, width));
    bytes.remove_prefix(width);
    return number;
  };
  const auto fixed = take();
  int bit = 1;
  visit_flags(entry, [&](bool& flag) { flag = (fixed >> bit++ & 1) != 0; });
  entry.sweep.counting = static_cast<SweepState::Counting>(fixed >> 17 & 3);
  entry.sweep.removal = static_cast<SweepState::Removal>(fixed >> 19 & 3);
  is_whole &= entry.sweep.removal <= SweepState::Removal::running;
  entry.sweep.journaled_for = static_cast<Type>(fixed >> 21 & 7);
  bit = 32;
  visit_numbers(entry, [&](std::uint64_t& number) {
    if ((fixed >> bit++ & 1) != 0) number = take();
  });
  if ((fixed >> stubbed_bit & 1) != 0) entry.stubbed = {take(), take(), take()};
  if ((fixed >> sequence_bit & 1) != 0) {
    auto mask = take(mask_bytes);
    for (auto* const number : sequence_numbers(entry)) {
      if ((std::exchange(mask, mask >> 1) & 1) != 0) *number = take();
    }
  }
  while (auto mask = take(mask_bytes) % (1U << std::tuple_size_v<GenerationNumbers>)) {
    GenerationNumbers numbers{};
    for (; mask != 0; mask &= mask - 1) numbers[std::countr_zero(mask)] = take();
    entry.counts.generations.push_back(generation_of(numbers));
  }
  if (entry.has_shares) entry.own_series = take();
  if (entry.sweep.journaled_for != Type::none) entry.sweep.journaled_at = {take()};
  entry.sweep.clears_marked = (fixed >> 31 & 1) != 0;
  entry.may_have_siblings = (fixed >> 30 & 1) != 0;
  entry.writers.resize(fixed >> 24 & 0x1F);
  for (auto& writer : entry.writers) writer = {{take()}, {take()}};
  if (!bytes.empty()) entry.sweep.counted_to = bytes;
  if (!is_whole) entry = unknown_entry();
}

}
