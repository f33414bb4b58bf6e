#include "replica/state/stored_writes.h"

#include <algorithm>
#include <utility>

#include "core/little_endian.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

// In Table::audit, this letter and an id lead to a timestamp. An entry for the id zero says that
// all are up to date.
constexpr core::BytesView stored_write_prefix = "w";

core::Bytes key_of_stored_write(core::NodeId origin) {
  return core::Bytes{stored_write_prefix} + core::little_endian(origin.value);
}

}

core::Result<std::vector<core::Stamp>> StoredWrites::read(const ports::Snapshot& store) {
  std::vector<core::Stamp> saved;
  STARLING_TRY(store.walk(
      ports::Table::audit, stored_write_prefix, [&](core::BytesView key, core::BytesView value) {
        if (!key.starts_with(stored_write_prefix)) return false;
        const core::NodeId origin{core::from_little_endian(key.substr(1, 8))};
        saved.push_back({{core::from_little_endian(value.substr(0, 8))}, origin});
        return true;
      }));
  return saved;
}

StoredWrites::StoredWrites(const std::vector<core::Stamp>& saved) {
  for (const auto& write : saved) {
    if (auto* const writer = raise(write)) writer->saved = write.hlc;
    if (!write.origin) phase_ = Phase::restored;
  }
}

StoredWrites::Writer* StoredWrites::raise(const core::Stamp& write) {
  if (!write.origin) return nullptr;
  if (writers_.size() >= limits::heard_writers_max && !writers_.contains(write.origin))
    return nullptr;
  auto& writer = writers_[write.origin];
  writer.newest = std::max(writer.newest, write.hlc);
  return &writer;
}

void StoredWrites::save(const core::Stamp& write) {
  const auto* const writer = raise(write);
  if (writer != nullptr && write.hlc > writer->saved) unsaved_.insert(write.origin);
}

void StoredWrites::on_loaded(const core::IdMap<core::Hlc>& newest) {
  if (phase_ != Phase::recovering) return;
  phase_ = Phase::running;
  for (const auto& [origin, hlc] : newest) raise({hlc, origin});
}

void StoredWrites::on_stopping() {
  if (phase_ != Phase::recovering) phase_ = Phase::stopping;
}

void StoredWrites::on_change(const ports::Change& change) {
  if (change.is_derived() || change.kind == ports::Change::Kind::loser) return;
  // A tombstone counts too. It may have ended an earlier value of its writer that never arrived
  // here, but that another removed host holds.
  if (change.is_write()) raise(change.after.stamp);
  if (!change.before) return;
  const auto& gone = change.before->stamp;
  // A later record of the same origin stands in for it at the next startup.
  if (!change.is_write() || change.after.stamp.origin != gone.origin) save(gone);
}

void StoredWrites::on_context(const core::Context& context) {
  for (const auto& replaced : context) {
    if (replaced.hlc > newest(replaced.origin)) save(replaced);
  }
}

void StoredWrites::on_loser(const core::Record& loser) {
  on_context(loser.context);
  // A delete may have ended a value of its own writer, which no context names.
  if (loser.head.tombstone) on_context({loser.head.stamp});
}

void StoredWrites::end_batch(ports::Batch& batch) {
  if (batch.may_be_lost()) return;  // It changes no record, and must not need a sync.
  if (phase_ == Phase::restored) {
    phase_ = Phase::running;
    batch.tables.push_back({ports::Table::audit, key_of_stored_write({}), std::nullopt});
  } else if (phase_ == Phase::stopping) {
    for (const auto& [origin, writer] : writers_) save({writer.newest, origin});
    batch.tables.push_back({ports::Table::audit, key_of_stored_write({}), core::little_endian(0)});
  }
  for (const auto origin : std::exchange(unsaved_, {})) {
    auto& writer = writers_.at(origin);
    writer.saved = writer.newest;
    batch.tables.push_back({ports::Table::audit, key_of_stored_write(origin),
                            core::little_endian(writer.saved.value)});
  }
}

core::Hlc StoredWrites::newest(core::NodeId origin) const {
  const auto found = writers_.find(origin);
  return found == writers_.end() ? core::Hlc{} : found->second.newest;
}

}
