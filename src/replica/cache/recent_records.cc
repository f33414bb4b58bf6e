#include "replica/cache/recent_records.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "core/key.h"

namespace starling::replica {
namespace {

// The table has one slot for this many bytes of the budget: records are rarely smaller.
constexpr std::size_t bytes_per_slot = 128;
// The first table takes 256 KiB. The full table replaces it once the records take as much memory.
constexpr std::size_t first_sets = 1024;
// A full table above 8 MiB is allocated at startup, because clearing it later would stall the loop.
constexpr std::size_t late_sets_max = 32 * 1024;
// The allocator's average overhead for a block.
constexpr std::size_t rounding_bytes = 12;
// A record larger than 1/64 of the cache is not cached: it would evict too many others.
constexpr std::size_t share_max = 64;
// Evicting this many bytes of small records holds up the event loop for some milliseconds.
constexpr std::size_t evicted_bytes_per_step_max = 24 * 1024 * 1024;

}

RecentRecords::RecentRecords(std::size_t bytes_max)
    : sets_max_{bytes_max / bytes_per_slot / Set::slots},
      sets_(sets_max_ > late_sets_max ? sets_max_ : std::min(sets_max_, first_sets)),
      bytes_max_{bytes_max - sets_max_ * sizeof(Set)} {}

void RecentRecords::grow_if_filled() {
  if (sets_.size() == sets_max_ || bytes_ < first_sets * sizeof(Set)) return;
  sets_ = std::vector<Set>(sets_max_);
  bytes_ = 0;
}

// A cache that shrinks evicts many records at once. If it evicted one for each new one, the
// allocator would put the new record into the slot that has just become free. The cache would stay
// scattered over all the pages that it ever had, and none could be returned.
//
// The remaining records are scattered, too: a twentieth of them keeps nearly all pages in use. So a
// cache that must lose more than a quarter starts afresh. Its size is zero until it is empty.
void RecentRecords::limit(std::size_t bytes_max) {
  const auto table = sets_max_ * sizeof(Set);
  const auto allowed = std::max(bytes_max, table) - table;
  const bool starts_afresh = bytes_max_ == 0 || allowed < bytes_ / 4 * 3;
  bytes_max_ = starts_afresh ? 0 : allowed;
  const auto excess = std::min(bytes_ - std::min(bytes_, bytes_max_), evicted_bytes_per_step_max);
  evict_to_fit(std::max(excess, sets_max_ * Set::slots * bytes_per_slot / share_max));
  if (bytes_ == 0) bytes_max_ = allowed;
}

RecentRecords::Header RecentRecords::header_of(const Block& block) {
  Header header;
  std::memcpy(&header, block.get(), sizeof header);
  return header;
}

void RecentRecords::read_context(const Block& block, const Header& header, core::Context& context) {
  context.resize(header.context_entries);
  if (context.empty()) return;
  std::memcpy(context.data(), block.get() + header.context_at(),
              context.size() * sizeof(core::Stamp));
}

core::BytesView RecentRecords::key_of(const Block& block, const Header& header) {
  return {block.get() + header.key_at(), header.key_bytes};
}

core::BytesView RecentRecords::value_of(const Block& block, const Header& header) {
  return {block.get() + header.key_at() + header.key_bytes, header.value_bytes};
}

// Two keys of one set with the same tag take this slot in turn.
std::size_t RecentRecords::Set::find(std::uint32_t tag) const {
  return static_cast<std::size_t>(std::ranges::find(tags, tag) - tags.begin());
}

// True in the second half of the taken slots. A record in the first half stays where it is: it is
// safe from eviction, and moving it costs time.
bool RecentRecords::Set::is_near_end(std::size_t slot) const {
  const auto twice = 2 * slot + 1;
  return slot > 0 && (twice >= slots || tags[twice] == 0);
}

void RecentRecords::Set::move_to_front(std::size_t slot) {
  const auto move = [slot](auto& row) {
    std::ranges::rotate(row.begin(), row.begin() + slot, row.begin() + slot + 1);
  };
  move(tags);
  move(bytes);
  move(blocks);
}

// In two steps, because the set must have arrived before it can tell where the record is.
void RecentRecords::prefetch(std::uint64_t hash, Lane lane) {
  if (sets_.empty()) return;
  const auto before = std::exchange(expected_[std::to_underlying(lane)], hash);
  const auto& present = set_of(before);
  if (const auto slot = present.find(tag_of(before)); slot != Set::slots) {
    const auto* const block = present.blocks[slot].get();
    for (const std::size_t line : {0, 64, 128}) __builtin_prefetch(block + line);
  }
  const auto& next = set_of(hash);
  __builtin_prefetch(&next.tags);
  __builtin_prefetch(&next.bytes);
  __builtin_prefetch(&next.blocks[0]);
  __builtin_prefetch(&next.blocks[Set::slots / 2]);
}

[[gnu::flatten]] bool RecentRecords::find(const HashedKey& hashed, ports::Want want,
                                          ports::ReadResult& result) {
  if (sets_.empty()) return false;
  const auto& [hash, key] = hashed;
  auto& set = set_of(hash);
  // Loads what will be needed while the tags are still on their way.
  __builtin_prefetch(&set.blocks[0]);
  __builtin_prefetch(&set.blocks[Set::slots / 2]);
  auto slot = set.find(tag_of(hash));
  if (slot == Set::slots) return false;
  if (set.is_near_end(slot)) {
    set.move_to_front(slot);
    slot = 0;
  }
  const auto& block = set.blocks[slot];
  if (want == ports::Want::values) {
    __builtin_prefetch(block.get() + 64);
    __builtin_prefetch(block.get() + 128);
  }
  const auto header = header_of(block);
  if (key_of(block, header) != key) return false;
  result.presence = header.is_found ? ports::Presence::found : ports::Presence::absent;
  result.bytes_left_out = want == ports::Want::values ? 0 : header.value_bytes;
  auto& record = result.record;
  record.head = {};
  if (header.has_head) std::memcpy(&record.head, block.get() + sizeof header, sizeof record.head);
  core::assign_concatenation(
      record.value, want == ports::Want::values ? value_of(block, header) : core::BytesView{});
  read_context(block, header, record.context);
  return true;
}

[[gnu::flatten]] void RecentRecords::keep(const HashedKey& hashed,
                                          const ports::ReadResult& stored) {
  if (sets_.empty()) return;
  const auto& [hash, key] = hashed;
  const auto& [presence, record, bytes_left_out] = stored;
  const bool is_large = key.size() + record.value.size() > bytes_max_ / share_max;
  if (presence == ports::Presence::corrupt || is_large) return forget(hashed);

  const Header header{.value_bytes = static_cast<std::uint32_t>(record.value.size()),
                      .key_bytes = static_cast<std::uint16_t>(key.size()),
                      .context_entries = static_cast<std::uint8_t>(record.context.size()),
                      .is_found = presence == ports::Presence::found,
                      .has_head = !core::is_derived(key) && record.head != core::RecordHead{}};
  const auto key_at = header.key_at();
  const auto bytes = key_at + key.size() + record.value.size();

  grow_if_filled();
  auto& set = set_of(hash);
  auto slot = set.find(tag_of(hash));
  if (slot == Set::slots) {
    slot = Set::slots - 1;
    clear(set, slot);
    set.move_to_front(slot);
    slot = 0;
  }
  auto& block = set.blocks[slot];
  if (set.bytes[slot] != bytes + rounding_bytes) {
    clear(set, slot);
    block = std::make_unique_for_overwrite<char[]>(bytes);
    set.bytes[slot] = static_cast<std::uint32_t>(bytes + rounding_bytes);
    bytes_ += set.bytes[slot];
  }
  set.tags[slot] = tag_of(hash);
  std::memcpy(block.get(), &header, sizeof header);
  if (header.has_head) std::memcpy(block.get() + sizeof header, &record.head, sizeof record.head);
  if (!record.context.empty()) {
    std::memcpy(block.get() + header.context_at(), record.context.data(),
                key_at - header.context_at());
  }
  std::ranges::copy(key, block.get() + key_at);
  std::ranges::copy(record.value, block.get() + key_at + key.size());
  evict_to_fit(set.bytes[slot]);
}

bool RecentRecords::still_has(const HashedKey& key) {
  const auto& set = set_of(key.hash);
  const auto slot = set.find(tag_of(key.hash));
  return slot != Set::slots && bytes_ <= bytes_max_ && set.bytes[slot] <= bytes_max_ / share_max;
}

bool RecentRecords::has_capacity_for(const HashedKey& key) {
  return !sets_.empty() && bytes_ < bytes_max_ / 8 * 7 && set_of(key.hash).tags.back() == 0;
}

void RecentRecords::forget(const HashedKey& key) {
  if (sets_.empty()) return;
  auto& set = set_of(key.hash);
  if (const auto slot = set.find(tag_of(key.hash)); slot != Set::slots) clear(set, slot);
}

void RecentRecords::clear(Set& set, std::size_t slot) {
  bytes_ -= std::exchange(set.bytes[slot], 0);
  set.tags[slot] = 0;
  set.blocks[slot].reset();
}

void RecentRecords::evict_to_fit(std::size_t bytes) {
  if (bytes_ <= bytes_max_) return;
  const auto enough = bytes_ - std::min(bytes_, bytes);
  while (bytes_ > enough) {
    hand_ = (hand_ + 1) % sets_.size();
    auto& set = sets_[hand_];
    for (auto slot = Set::slots; slot > 0; --slot) {
      if (set.tags[slot - 1] == 0) continue;
      clear(set, slot - 1);
      break;
    }
  }
}

}
