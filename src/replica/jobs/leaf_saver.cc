#include "replica/jobs/leaf_saver.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/byte_reader.h"
#include "core/bytes.h"
#include "core/little_endian.h"
#include "replica/state/storage.h"

namespace starling::replica {
namespace {

constexpr std::uint64_t format_version = 2;

// Saving a leaf and deleting its entry again takes about 100 bytes of the log, so this keeps the
// cost at 2 % of what is written.
constexpr std::uint64_t written_bytes_per_leaf = 5'000;
constexpr std::size_t leaves_per_cut_min = 16;
// The allowance when hardly anything is written. It saves the 208,000 leaves of ten million records
// within a minute.
constexpr std::uint64_t quiet_bytes = 16 * 1024;
constexpr std::size_t leaves_per_cut_quiet = 4 * 1024;
constexpr std::size_t leaves_per_turn_at_stop = 16 * 1024;

// A row of numbers: format and digest version, a hash that identifies the cluster secret, the
// horizon of the tree, its largest timestamp, then the newest stamp of each origin
// (origins_seen.h).
core::Bytes encode(Storage& storage) {
  core::Bytes bytes;
  const auto put = [&](std::uint64_t number) { bytes += core::little_endian(number); };
  put(format_version << 32 | merkle::digest_version);
  put(storage.index.digest_key().key_hash({}));
  put(storage.index.passed().hlc.value);
  put(storage.index.largest_hlc().value);
  for (const auto& [origin, hlc] : storage.origins.all()) {
    put(origin.value);
    put(hlc.value);
  }
  // Own writes are noted only by a recount, which the saved leaves are spared.
  const auto own = storage.records.stored_writes().newest(storage.options.id);
  if (own != core::Hlc{}) {
    put(storage.options.id.value);
    put(own.value);
  }
  return bytes;
}

bool restore(Storage& storage, const Persisted& persisted) {
  core::ByteReader in{persisted.tree};
  if (in.number() != (format_version << 32 | merkle::digest_version)) return false;
  if (in.number() != storage.index.digest_key().key_hash({})) return false;
  // Leaves saved under a later horizon lack tombstones that the tree must hold under this one.
  if (in.timestamp() > persisted.horizon) return false;
  const auto largest = in.timestamp();
  if (in.is_truncated()) return false;
  const auto& purgeable = persisted.purgeable;
  // Too many records were passed to list their keys, so the leaves to count again are unknown.
  if (purgeable.passed > purgeable.passed_keys.size()) return false;
  std::vector<merkle::SavedLeaf> leaves;
  leaves.reserve(persisted.leaves.size());
  for (const auto& [begin, bytes] : persisted.leaves) {
    auto leaf = merkle::decode_saved(begin, bytes);
    if (!leaf) return false;
    leaves.push_back(*std::move(leaf));
  }
  while (in.rest().size() >= 2 * 8) {
    const auto origin = in.node_id();
    storage.origins.note(core::Stamp{in.timestamp(), origin});
  }
  if (!storage.index.restore(leaves, largest)) return false;
  // The leaves of these keys may have been saved before the horizon passed the records.
  for (const auto& key : purgeable.passed_keys) storage.index.recount(key);
  return true;
}

}

LeafSaver::LeafSaver(Storage& storage, const Persisted& persisted) : storage_{storage} {
  if (!restore(storage, persisted) && !persisted.leaves.empty()) storage.records.drop_all_leaves();
}

void LeafSaver::end_turn() {
  if (!storage_.is_loaded() || storage_.is_renewing()) return;
  if (done_) {
    save(leaves_per_turn_at_stop);
    if (next_ != core::keys_begin) return;
    auto& outbox = storage_.outbox;
    // A batch of leaves alone would not be synced.
    outbox.after_written([&outbox, done = *std::exchange(done_, std::nullopt)]() mutable {
      outbox.after_sync_of_written(std::move(done));
      outbox.sync_soon();
    });
    return;
  }
  const auto cut = storage_.index.newest_cut();
  if (cut <= saved_at_) return;
  saved_at_ = cut;
  save(allowance());
}

std::size_t LeafSaver::allowance() {
  const auto written = storage_.records.bytes_written() -
                       std::exchange(bytes_seen_, storage_.records.bytes_written());
  if (written < quiet_bytes) return leaves_per_cut_quiet;
  return std::max<std::size_t>(leaves_per_cut_min, written / written_bytes_per_leaf);
}

void LeafSaver::save(std::size_t leaves_max) {
  auto unsaved = storage_.index.take_unsaved(next_, leaves_max, [this](const core::Range& leaf) {
    return !storage_.records.is_missing_in(leaf);
  });
  next_ = unsaved.rest < core::keys_end ? std::move(unsaved.rest) : core::Bytes{core::keys_begin};
  if (unsaved.leaves.empty()) return;
  storage_.records.save_leaves(unsaved.leaves);
  storage_.records.write_meta(ports::Meta::tree, encode(storage_));
}

void LeafSaver::finish(Outbox::Continuation done) {
  if (!storage_.is_loaded()) return storage_.outbox.after_synced(std::move(done));
  // A repeated request goes on where the first one is.
  if (!done_) next_ = core::keys_begin;
  done_ = std::move(done);
}

}
