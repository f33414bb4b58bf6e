#include "store/discard.h"

#include <utility>

#include "core/by_space.h"
#include "core/function_ref.h"
#include "core/limits.h"
#include "core/range.h"
#include "crdt/key_metadata.h"
#include "store/encoding/history_row.h"

namespace starling::store {
namespace {

constexpr std::size_t discard_part_records = 4096;

// Removing a record of a dead key never changes the answer.
core::Result<bool> is_key_live(const ports::Store& store, core::BytesView base, core::Hlc now) {
  const auto record = STARLING_TRY(store.fetch(base, ports::Want::heads));
  if (record.presence == ports::Presence::found && record.record.head.is_live(now.ms()))
    return true;
  const auto entry = STARLING_TRY(store.fetch(core::metadata_key(base), ports::Want::values));
  return entry.presence != ports::Presence::absent &&
         crdt::KeyMetadata::decode(entry.record.value).type_at(now.ms()) != crdt::Type::none;
}

// Visits the next part of `rest`, and takes it out of that range.
core::Result<void> judge_part(const ports::Store& store, core::Range& rest, core::Hlc now,
                              core::FunctionRef<void(const ports::Listed&, bool is_live)> visit) {
  auto part = STARLING_TRY(store.snapshot()->list(
      rest, {ports::Want::heads, discard_part_records, core::limits::listing_bytes_max}));
  for (const auto& listed : part.records) {
    const auto& key = listed.key;
    const auto is_live = STARLING_TRY(is_key_live(
        store, core::is_derived(key) ? core::base_of_derived(key) : core::key_for_users(key), now));
    visit(listed, is_live);
  }
  rest.begin = std::move(part.covered.end);
  return {};
}

core::Result<void> discard_part(ports::Store& store, core::Range& rest, core::Hlc now) {
  const auto stored = STARLING_TRY(store.read_meta(ports::Meta::live_records));
  auto counts = core::decode_by_space(stored.value_or(core::Bytes{}));
  ports::Batch batch;
  const auto judged = judge_part(store, rest, now, [&](const ports::Listed& listed, bool is_live) {
    if (is_live) return;
    if (core::is_derived(listed.key)) return batch.records.add_derived(listed.key, std::nullopt);
    batch.removals.push_back({listed.key, listed.record.head});
    const auto space = core::space_of(listed.key);
    if (space != 0 && !listed.record.head.tombstone) --counts[space];
  });
  if (!judged || batch.is_empty()) return judged;
  batch.drops_all_leaves = true;
  batch.meta.emplace_back(ports::Meta::live_records, core::encode_by_space(counts));
  // The store no longer holds the writes that these records had replaced, nor their successors.
  batch.meta.emplace_back(ports::Meta::heard, core::Bytes{});
  drop_history(batch);
  return store.write_blocking(batch);
}

core::Range derived_entries(core::BytesView prefix) {
  return {core::Bytes{prefix}.append(core::keys_begin), core::Bytes{prefix}.append(core::keys_end)};
}

}

core::Result<bool> has_live_keys(const ports::Store& store, core::Hlc now) {
  bool has_one = false;
  for (auto rest = core::all_keys(); !has_one && !rest.is_empty();) {
    STARLING_TRY(judge_part(store, rest, now,
                            [&](const ports::Listed&, bool is_live) { has_one |= is_live; }));
  }
  return has_one;
}

core::Result<void> discard_dead_keys(ports::Store& store, core::Hlc now) {
  for (auto rest : {core::all_keys(), derived_entries(core::index_prefix),
                    derived_entries(core::metadata_prefix)}) {
    while (!rest.is_empty()) {
      STARLING_TRY(discard_part(store, rest, now));
    }
  }
  return {};
}

}
