#include "store/keep_only.h"

#include <filesystem>

#include "core/by_space.h"
#include "core/limits.h"
#include "crdt/key_metadata.h"
#include "store/takeover.h"

namespace starling::store {
namespace {

constexpr std::size_t copied_part_records = 1024;

void add_copy(ports::Batch& batch, const ports::Listed& listed, core::BySpace& live_records) {
  const auto& [key, record, value_bytes] = listed;
  if (!core::is_derived(key)) {
    batch.records.add_write(key, std::nullopt, record);
    const auto space = core::space_of(key);
    if (space != 0 && !record.head.tombstone) ++live_records[space];
    return;
  }
  // Only the id that has begun such a sweep could finish it, and the fresh store has another one.
  const bool is_clearing = key.starts_with(core::metadata_prefix) &&
                           crdt::KeyMetadata::decode(record.value).sweep.is_clearing();
  batch.records.add_derived(
      key, is_clearing ? crdt::KeyMetadata::in_doubt(record.value).encode() : record.value);
}

core::Result<void> copy_part(const ports::Store& from, const RocksOptions& options, StorePart part,
                             const Progress& progress) {
  const auto fresh = STARLING_TRY(RocksStore::open(options));
  fresh->stop_waiting();  // On a full disk the copy fails. Nobody would see it wait.
  const auto snapshot = from.snapshot();
  const core::Bytes index{core::index_prefix};
  core::BySpace live_records{};
  std::uint64_t copied = 0;
  for (const auto& keys : part.keys) {
    for (auto rest : {keys, core::siblings_of(keys), core::elements_of(keys),
                      core::metadata_of(keys), core::Range{index + keys.begin, index + keys.end}}) {
      while (!rest.is_empty()) {
        auto listing = STARLING_TRY(snapshot->list(
            rest, {ports::Want::values, copied_part_records, core::limits::listing_bytes_max}));
        if (!listing.corrupt.empty())
          return core::fail(core::Errc::corrupt, "a record that is to be kept is unreadable");
        ports::Batch batch;
        for (const auto& listed : listing.records) add_copy(batch, listed, live_records);
        STARLING_TRY(fresh->write_blocking(batch));
        progress(copied += listing.records.size());
        rest.begin = std::move(listing.covered.end);
      }
    }
  }
  ports::Batch last;
  last.meta = std::move(part.facts);
  last.meta.emplace_back(ports::Meta::live_records, core::encode_by_space(live_records));
  STARLING_TRY(fresh->write_blocking(last));
  return fresh->sync();
}

}

core::Result<void> keep_only(std::unique_ptr<RocksStore>& store, const RocksOptions& options,
                             StorePart part, const Progress& progress) {
  auto beside = options;
  beside.path = mended_directory(options.path);
  const auto copied = copy_part(*store, beside, std::move(part), progress);
  if (!copied && copied.error().code == core::Errc::no_space) {
    std::error_code ignored;  // The next start removes it, too.
    std::filesystem::remove_all(beside.path, ignored);
    return core::fail(core::Errc::no_space,
                      "there is no space to copy the keys that are to be kept in " + options.path +
                          ". Free up disk space");
  }
  STARLING_TRY(copied);
  const auto declared = declare_whole(options.path, {});
  // Close the store even after an error, or another call would add to this copy. The next start
  // removes or uses the copy.
  store.reset();
  STARLING_TRY(declared);
  store = STARLING_TRY(open_or_salvage(options, progress)).store;
  return {};
}

}
