#include "app/data_dir/identity.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <random>
#include <utility>

#include "core/limits.h"
#include "core/little_endian.h"
#include "core/prng.h"
#include "core/range.h"
#include "membership/roster.h"
#include "node/recovery/rescue.h"
#include "satellite/saved_state.h"
#include "store/discard.h"
#include "store/set_aside.h"

namespace starling::app {
namespace {

// After a start, the node recomputes the leaves of records that the horizon has passed. If there
// are more than this many, it recomputes all leaves.
constexpr std::size_t passed_keys_max = 64 * 1024;

// Reads one fact after the other and keeps the first error. What cannot be read counts as empty.
struct Facts {
  const ports::Store& store;
  core::Result<void> outcome{};

  template <typename Fact>
  Fact take(core::Result<Fact> read) {
    if (read) return *std::move(read);
    if (outcome) outcome = std::unexpected(read.error());
    return {};
  }
  std::uint64_t number(ports::Meta name) { return take(read_number(store, name)); }
  core::Bytes bytes(ports::Meta name) {
    return take(store.read_meta(name)).value_or(core::Bytes{});
  }
};

std::pair<ports::Meta, core::Bytes> first_sync_fact(node::FirstSync state) {
  return {ports::Meta::first_sync, core::little_endian(std::to_underlying(state))};
}

// The former process found that its clock had been ahead. `name` says how it wants to go back.
core::Result<void> go_back_if_due(ports::Store& store, ports::Meta name) {
  const auto bound = STARLING_TRY(read_number(store, name));
  if (bound == 0) return {};
  STARLING_TRY(name == ports::Meta::rewind_to ? store::rewind_to(store, {bound})
                                              : store::set_aside_above(store, {bound}));
  // The saved tree has the newest stamps. Above those the node would send no root until real time
  // has come so far.
  return write_meta(store, {{name, core::little_endian(0)}, {ports::Meta::tree, core::Bytes{}}});
}

// The store has joined without its data.
core::Result<void> discard_dead_keys_if_due(ports::Store& store) {
  const auto at = STARLING_TRY(read_number(store, ports::Meta::discard_dead_at));
  if (at == 0) return {};
  STARLING_TRY(store::discard_dead_keys(store, {at}));
  return write_meta(store, {{ports::Meta::discard_dead_at, core::little_endian(0)}});
}

// Gives `visit` each key of the range and its value, which is empty if it is corrupt or not wanted.
core::Result<void> visit_all(const ports::Store& store, core::Range rest, ports::Want want,
                             const std::function<void(core::BytesView, core::BytesView)>& visit) {
  constexpr std::size_t part_records = 4096;
  const auto snapshot = store.snapshot();
  while (!rest.is_empty()) {
    auto part =
        STARLING_TRY(snapshot->list(rest, {want, part_records, core::limits::listing_bytes_max}));
    for (const auto& listed : part.records) visit(listed.key, listed.record.value);
    for (const auto& key : part.corrupt) visit(key, {});
    rest.begin = std::move(part.covered.end);
  }
  return {};
}

// Notes which keys have siblings or elements.
core::Result<void> recall_addresses(const ports::Store& store, replica::Persisted& persisted) {
  STARLING_TRY(visit_all(store, core::range_of_prefix({}, core::siblings), ports::Want::heads,
                         [&](auto key, auto) { persisted.siblings.add(key); }));
  return visit_all(store, core::metadata_of(core::all_databases()), ports::Want::values,
                   [&](auto key, auto value) { persisted.note_entry(key, value); });
}

}

core::Result<std::uint64_t> read_number(const ports::Store& store, ports::Meta name) {
  auto bytes = STARLING_TRY(store.read_meta(name));
  return bytes ? node::decode_meta_number(*bytes) : 0;
}

core::Result<void> write_durably(ports::Store& store, const ports::Batch& batch) {
  STARLING_TRY(store.write_blocking(batch));
  return store.sync();
}

core::Result<void> write_meta(ports::Store& store,
                              std::vector<std::pair<ports::Meta, core::Bytes>> facts) {
  ports::Batch batch;
  batch.meta = std::move(facts);
  return write_durably(store, batch);
}

core::Result<Identity> recall_identity(ports::Store& store) {
  STARLING_TRY(discard_dead_keys_if_due(store));
  for (const auto name : {ports::Meta::stamped_up_to, ports::Meta::rewind_to}) {
    STARLING_TRY(go_back_if_due(store, name));
  }
  Identity identity;
  Facts facts{store};
  auto& persisted = identity.persisted;
  persisted.identity = facts.take(read_identity(store));
  identity.id = persisted.identity.id;
  persisted.former_origin = persisted.identity.former_id;
  persisted.removed_origin = persisted.identity.removed_id;
  persisted.clock = facts.bytes(ports::Meta::clock);
  persisted.clock_lease = {facts.number(ports::Meta::clock_lease)};
  persisted.horizon = {facts.number(ports::Meta::horizon)};
  persisted.completeness = {facts.number(ports::Meta::completeness)};
  const auto acknowledged = facts.take(store.read_meta(ports::Meta::acknowledged));
  persisted.acknowledged =
      acknowledged ? core::Hlc{node::decode_meta_number(*acknowledged)} : persisted.completeness;
  persisted.rescued_records = facts.take(store.count_rescued());
  persisted.applied_deletes = facts.take(node::read_applied_deletes(*store.snapshot()));
  persisted.delivered = facts.bytes(ports::Meta::delivered);
  persisted.heard = facts.bytes(ports::Meta::heard);
  persisted.stored_writes = facts.take(replica::StoredWrites::read(*store.snapshot()));
  persisted.run_gaps = facts.bytes(ports::Meta::run_gaps);
  persisted.purge_progress = facts.bytes(ports::Meta::purge_progress);
  persisted.last_write = {facts.number(ports::Meta::last_write)};
  persisted.last_placeholder_at = {facts.number(ports::Meta::last_placeholder)};
  persisted.handed_over_to = {facts.number(ports::Meta::handed_over)};
  persisted.left_as = {facts.number(ports::Meta::left_as)};
  persisted.ledger = facts.bytes(ports::Meta::history);
  persisted.satellite = facts.bytes(ports::Meta::satellite);
  persisted.uploads = facts.bytes(ports::Meta::uploads);
  persisted.upload_number = facts.number(ports::Meta::upload_number);
  persisted.tree = facts.bytes(ports::Meta::tree);
  persisted.leaves = facts.take(store.read_leaves());
  persisted.live_records = core::decode_by_space(facts.bytes(ports::Meta::live_records));
  persisted.max_ttl_seconds = core::decode_by_space(facts.bytes(ports::Meta::max_ttl));
  persisted.purgeable = facts.take(store.count_purgeable(persisted.horizon, passed_keys_max));
  STARLING_TRY(recall_addresses(store, persisted));
  persisted.incarnation = facts.number(ports::Meta::incarnation);
  persisted.roster = facts.take(store.read_meta(ports::Meta::roster));
  persisted.frozen = facts.bytes(ports::Meta::frozen) == core::Bytes(1, '\1');
  persisted.last_addresses = facts.bytes(ports::Meta::last_addresses);
  persisted.split_call = facts.bytes(ports::Meta::split_call);
  persisted.role = facts.number(ports::Meta::role);
  persisted.two_sites_asked = {facts.number(ports::Meta::two_sites_asked)};
  persisted.absences = facts.bytes(ports::Meta::absences);
  persisted.upgraded = facts.bytes(ports::Meta::upgraded);
  persisted.dialled = facts.bytes(ports::Meta::dialled);
  persisted.split_progress = facts.bytes(ports::Meta::split_progress);
  persisted.first_sync = static_cast<node::FirstSync>(facts.number(ports::Meta::first_sync));
  persisted.forgotten_by = {facts.number(ports::Meta::forgotten_by)};
  persisted.forgotten_in = facts.number(ports::Meta::forgotten_in);
  STARLING_TRY(facts.outcome);
  return identity;
}

core::Result<node::StoredIdentity> read_identity(const ports::Store& store) {
  const auto bytes = STARLING_TRY(store.read_meta(ports::Meta::identity));
  return node::StoredIdentity::decode(bytes.value_or(""));
}

core::Result<void> write_identity(ports::Store& store, const node::StoredIdentity& identity) {
  return write_meta(store, {identity.fact()});
}

core::Result<core::Hlc> time_of_store(const ports::Store& store, core::WallTime wall) {
  const auto lease = STARLING_TRY(read_number(store, ports::Meta::clock_lease));
  const auto wall_ms = static_cast<std::uint64_t>(std::max<std::int64_t>(wall.ms, 1));
  return std::max(core::Hlc{lease}, core::Hlc::from_ms(wall_ms));
}

core::Result<membership::Roster> read_roster(const ports::Store& store) {
  auto bytes = STARLING_TRY(store.read_meta(ports::Meta::roster));
  return bytes && !bytes->empty() ? membership::Roster::decode(*bytes) : membership::Roster{};
}

core::Result<void> renew_identity(ports::Store& store) {
  auto identity = STARLING_TRY(read_identity(store));
  if (identity.phase == node::StoredIdentity::Phase::fresh) return {};
  identity.phase = node::StoredIdentity::Phase::retired;
  return write_identity(store, identity);
}

core::Result<void> renew_identity_of_copy(ports::Store& store, membership::Image::Kind kind) {
  auto identity = STARLING_TRY(read_identity(store));
  if (identity.phase == node::StoredIdentity::Phase::fresh) return {};
  const auto roster = STARLING_TRY(read_roster(store));
  identity.remember_image(kind, roster);
  identity.phase = node::StoredIdentity::Phase::retired;
  return write_identity(store, identity);
}

core::Result<bool> forget_id_if_alone(ports::Store& store) {
  auto roster = STARLING_TRY(read_roster(store));
  if (roster.size() > 1) return false;
  auto history = roster.membership_history();
  for (const auto id : roster.ids()) history.forget(id, {});
  STARLING_TRY(roster.follow(std::move(history)));
  STARLING_TRY(write_meta(store, {{ports::Meta::roster, roster.encode()}}));
  return true;
}

core::Result<void> note_loss(ports::Store& store) {
  const auto identity = STARLING_TRY(read_identity(store));
  const auto lease = STARLING_TRY(read_number(store, ports::Meta::clock_lease));
  auto roster = STARLING_TRY(read_roster(store));
  const auto first_sync = STARLING_TRY(read_number(store, ports::Meta::first_sync));
  ports::Batch batch;
  if (roster.size() > 1 && first_sync != std::to_underlying(node::FirstSync::blocking))
    batch.meta.push_back(first_sync_fact(node::FirstSync::after_loss));
  batch.meta.emplace_back(ports::Meta::completeness, core::little_endian(0));
  // Records that it lacks now are not held.
  batch.meta.emplace_back(ports::Meta::heard, core::Bytes{});
  batch.meta.emplace_back(ports::Meta::purge_progress, core::Bytes{});
  batch.meta.emplace_back(ports::Meta::last_write, core::little_endian(0));
  if (const auto saved = STARLING_TRY(store.read_meta(ports::Meta::satellite))) {
    // A lost key must not read as a missing one.
    auto state = satellite::SavedState::decode(*saved);
    state.loaded.clear();
    if (state.scope) batch.meta.emplace_back(ports::Meta::satellite, state.encode());
  }
  if (roster.contains(identity.id)) {
    auto membership_history = roster.membership_history();
    // No record in this store is stamped above the clock lease.
    membership_history.add({.id = identity.id, .lost = core::Hlc{lease}});
    STARLING_TRY(roster.follow(std::move(membership_history)));
    batch.meta.emplace_back(ports::Meta::roster, roster.encode());
  }
  return write_durably(store, batch);
}

core::Result<void> await_join_if_new(ports::Store& store) {
  const auto identity = STARLING_TRY(read_identity(store));
  if (identity.phase != node::StoredIdentity::Phase::fresh) return {};
  return write_meta(store, {first_sync_fact(node::FirstSync::blocking)});
}

core::Result<bool> await_join_if_unused(ports::Store& store) {
  const auto roster = STARLING_TRY(read_roster(store));
  if (roster.size() > 1 || roster.forgotten_count() > 0 || !roster.tokens().empty()) return false;
  const auto listed = STARLING_TRY(store.snapshot()->list(
      core::all_keys(), {.want = ports::Want::heads, .records_max = 1, .bytes_max = 1}));
  if (!listed.records.empty()) return false;
  STARLING_TRY(write_meta(store, {first_sync_fact(node::FirstSync::blocking)}));
  return true;
}

std::uint64_t draw_entropy() {
  std::random_device device;
  auto entropy = std::uint64_t{device()} << 32 | device();
  const auto wall = std::chrono::system_clock::now().time_since_epoch().count();
  const auto steady = std::chrono::steady_clock::now().time_since_epoch().count();
  entropy = core::mix(entropy ^ static_cast<std::uint64_t>(wall));
  entropy = core::mix(entropy ^ static_cast<std::uint64_t>(steady));
  return core::mix(entropy ^ static_cast<std::uint64_t>(getpid()));
}

}
