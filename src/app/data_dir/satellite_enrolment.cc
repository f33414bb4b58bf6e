#include "app/data_dir/satellite_enrolment.h"

#include <filesystem>
#include <memory>
#include <utility>

#include "app/data_dir/credentials.h"
#include "app/data_dir/host_check.h"
#include "app/data_dir/identity.h"
#include "core/little_endian.h"
#include "crdt/key_metadata.h"
#include "identity/satellite_invitation.h"
#include "satellite/saved_state.h"
#include "satellite/upload_state.h"
#include "store/discard.h"
#include "store/durable_files.h"
#include "store/keep_only.h"

namespace starling::app {
namespace {

constexpr std::size_t enrolment_fields = 8;  // Any further ones are optional.

std::filesystem::path enrolment_path(const std::string& data_dir) {
  return std::filesystem::path{data_dir} / "satellite";
}

core::Result<SatelliteEnrolment> decode_enrolment(core::BytesView bytes) {
  const auto fields = node::decode_meta_list(bytes);
  if (fields.size() < enrolment_fields) return core::fail(core::Errc::malformed, "truncated");
  SatelliteEnrolment enrolment{.invitation = node::decode_meta_number(fields[3]),
                               .configured = node::decode_meta_number(fields[7]),
                               .host_name = fields[4],
                               .spare_address = fields[5],
                               .is_new = !fields[6].empty(),
                               .keeps_data = fields[6] == "keep"};
  enrolment.has_foreign_backlog = fields.size() > 8 && !fields[8].empty();
  if (!fields[0].empty())
    enrolment.next_key = STARLING_TRY(identity::NodeKey::from_stored(fields[0]));
  if (!fields[1].empty()) enrolment.key = STARLING_TRY(identity::NodeKey::from_stored(fields[1]));
  if (!fields[2].empty()) enrolment.answer = STARLING_TRY(wire::decode_satellite_answer(fields[2]));
  if (enrolment.key && !enrolment.answer) return core::fail(core::Errc::malformed, "no grant");
  return enrolment;
}

enum class Past : std::uint8_t {
  none,    // The store has no keys and no other members.
  left,    // A member has taken over all its data.
  in_use,  // It may hold the only copy of a write.
};

core::Result<Past> past_of(const ports::Store& store, core::WallTime wall) {
  const auto id = STARLING_TRY(read_identity(store)).id;
  const auto left_as = STARLING_TRY(read_number(store, ports::Meta::left_as));
  if (id && id.value == left_as) return Past::left;
  const auto roster = STARLING_TRY(read_roster(store));
  if (roster.size() > 1) return Past::in_use;
  const auto now = STARLING_TRY(time_of_store(store, wall));
  const bool has_keys = STARLING_TRY(store::has_live_keys(store, now));
  return has_keys ? Past::in_use : Past::none;
}

// Everything that is not named here is erased, including the roster, the horizon and the
// completeness. The dead keys of a lone node would hide the cluster's older values.
core::Result<store::StorePart> part_to_keep(const ports::Store& store, Past past,
                                            const satellite::Scope& scope,
                                            std::vector<core::Range> ranges) {
  store::StorePart part;
  satellite::SavedState state{.scope = std::make_shared<const satellite::Scope>(scope),
                              .own_databases = scope.local_databases};
  if (past == Past::left) {
    part.keys = std::move(ranges);
    // The member has purged deletes up to there. An upstream that lags could bring the keys back.
    state.horizon = {STARLING_TRY(read_number(store, ports::Meta::horizon))};
    // A key that the member had yet to receive must not read as a missing one.
    const auto first_sync = STARLING_TRY(read_number(store, ports::Meta::first_sync));
    if (first_sync == std::to_underlying(node::FirstSync::done)) {
      for (const auto& keys : part.keys) state.loaded.insert(keys.begin);
    }
    const satellite::UploadState uploads{
        .rows = {.ownership = satellite::RowsState::Ownership::converted}};
    part.facts.emplace_back(ports::Meta::uploads, uploads.encode());
    // Node time must not go back, and the entries of streams wait for their writers' bounds.
    for (const auto name : {ports::Meta::clock, ports::Meta::clock_lease, ports::Meta::heard}) {
      if (auto value = STARLING_TRY(store.read_meta(name))) part.facts.emplace_back(name, *value);
    }
  }
  part.facts.emplace_back(ports::Meta::satellite, state.encode());
  return part;
}

core::Result<satellite::UploadState> read_uploads(const ports::Store& store) {
  const auto stored = STARLING_TRY(store.read_meta(ports::Meta::uploads));
  return satellite::UploadState::decode(stored.value_or(""));
}

// Deliveries are saved with a delay, so those of the last seconds may count as undelivered.
core::Result<bool> has_unsent_writes(const ports::Store& store) {
  const auto uploads = STARLING_TRY(read_uploads(store));
  if (uploads.rows.unsent_since) return true;
  for (const auto& [key, deliveries] : uploads.streams) {
    const auto stored = STARLING_TRY(store.fetch(core::metadata_key(key), ports::Want::values));
    if (stored.presence == ports::Presence::absent) continue;
    if (stored.presence != ports::Presence::found) return true;
    const auto stream = crdt::KeyMetadata::decode(stored.record.value).stream;
    if (stream.shown > 0 && stream.last_id > deliveries.position().id) return true;
  }
  return false;
}

// The new enrolment may be for another scope or cluster, whose stamps say nothing about the old.
core::Result<void> forget_earlier_upstreams(ports::Store& store, core::BytesView saved,
                                            bool keeps_data) {
  auto state = satellite::SavedState::decode(saved);
  state.horizon = state.latest_join = {};
  if (state.scope) {
    auto scope = *state.scope;
    scope.version = {};
    state.scope = std::make_shared<const satellite::Scope>(std::move(scope));
  }
  auto uploads = STARLING_TRY(read_uploads(store));
  uploads.has_left = false;
  if (keeps_data) uploads.rows.ownership = satellite::RowsState::Ownership::claiming;
  return write_meta(
      store, {{ports::Meta::satellite, state.encode()}, {ports::Meta::uploads, uploads.encode()}});
}

// A satellite's stamps never leave it, so nobody has to wait for its former id.
core::Result<void> forget_ending_id(ports::Store& store, const std::string& data_dir) {
  const auto stored = STARLING_TRY(read_identity(store));
  const bool is_retired = stored.phase == node::StoredIdentity::Phase::retired;
  const bool has_lost_key = stored.id && hash_of_key_file(data_dir) != stored.key;
  if (is_retired || has_lost_key) {
    STARLING_TRY(forget_id_if_alone(store));
  }
  return {};
}

// A read-only root looks like a new copy at each boot, and so does a disk that is reset to an
// image.
bool is_on_other_host(const Move& move, const SatelliteEnrolment& enrolment,
                      const config::Settings& settings) {
  if (move.is_elsewhere || enrolment.host_name != settings.name) return true;
  return !move.is_ephemeral && settings.host_id.empty();
}

}

core::Result<SatelliteEnrolment> read_enrolment(const std::string& data_dir) {
  const auto path = enrolment_path(data_dir);
  const auto bytes = STARLING_TRY(read_private(path));
  auto enrolment = bytes ? decode_enrolment(*bytes) : SatelliteEnrolment{};
  if (enrolment) return enrolment;
  return core::fail(
      core::Errc::bad_setting,
      path.string() + " is damaged (" + enrolment.error().detail +
          "). Delete it, start the node, and run starling join with a new invitation");
}

core::Result<void> write_enrolment(const std::string& data_dir,
                                   const SatelliteEnrolment& enrolment) {
  const auto stored = [](const std::optional<identity::NodeKey>& key) {
    return key ? key->stored() : core::Bytes{};
  };
  return write_private(
      enrolment_path(data_dir),
      node::encode_meta_list(
          {stored(enrolment.next_key), stored(enrolment.key),
           enrolment.answer ? wire::encode_satellite_answer(*enrolment.answer) : core::Bytes{},
           core::little_endian(enrolment.invitation), enrolment.host_name, enrolment.spare_address,
           !enrolment.is_new      ? ""
           : enrolment.keeps_data ? "keep"
                                  : "new",
           core::little_endian(enrolment.configured),
           enrolment.has_foreign_backlog ? "backlog" : ""}));
}

void discard_enrolment(const std::string& data_dir) {
  std::error_code error;
  std::filesystem::remove(enrolment_path(data_dir), error);
}

core::Result<void> stop_uploading_rows(ports::Store& store) {
  auto uploads = STARLING_TRY(read_uploads(store));
  if (uploads.rows.prefixes.empty()) return {};
  uploads.rows.ownership = satellite::RowsState::Ownership::damaged;
  return write_meta(store, {{ports::Meta::uploads, uploads.encode()}});
}

core::Result<void> convert_store(std::unique_ptr<store::RocksStore>& store,
                                 const store::RocksOptions& options, core::WallTime wall,
                                 const store::Progress& progress) {
  const auto& data_dir = options.path;
  auto enrolment = STARLING_TRY(read_enrolment(data_dir));
  const auto saved = STARLING_TRY(store->read_meta(ports::Meta::satellite)).value_or("");
  if (!enrolment.answer || !saved.empty()) return {};
  const auto past = STARLING_TRY(past_of(*store, wall));
  if (past == Past::in_use) {
    // An application has written to the lone node just before its restart, so it stays one.
    if (enrolment.is_new) discard_enrolment(data_dir);
    return {};
  }
  const auto& scope = enrolment.answer->grant.scope;
  const auto keep = [&](std::vector<core::Range> ranges) -> core::Result<void> {
    auto part = STARLING_TRY(part_to_keep(*store, past, scope, std::move(ranges)));
    return store::keep_only(store, options, std::move(part), progress);
  };
  // The store comes last, because it shows whether these steps are still due.
  const auto quarantine = std::filesystem::path{data_dir} / "quarantine";
  std::error_code error;
  std::filesystem::remove_all(quarantine, error);
  if (error) return store::file_error(quarantine, error);
  STARLING_TRY(discard_credentials(data_dir));
  auto kept = keep(scope.ranges());
  // Without space for a copy, the host downloads its scope again. Otherwise it could never start.
  if (!kept && kept.error().code == core::Errc::no_space && store) kept = keep({});
  STARLING_TRY(kept);
  enrolment.is_new = false;
  return write_enrolment(data_dir, enrolment);
}

core::Result<bool> prepare_satellite(ports::Store& store, const config::Settings& settings,
                                     core::WallTime wall,
                                     const std::function<void(const core::Notice&)>& notice) {
  const auto& data_dir = settings.data_dir;
  auto enrolment = STARLING_TRY(read_enrolment(data_dir));
  // A store that has mirrored records stays a satellite's, even if the file is lost.
  const auto saved = STARLING_TRY(store.read_meta(ports::Meta::satellite)).value_or("");
  const bool has_invitation = identity::SatelliteInvitation::is_one(settings.peers.join);
  if (!enrolment.answer && saved.empty()) {
    if (!has_invitation) return false;
    const auto past = STARLING_TRY(past_of(store, wall));
    // It enrols as soon as a member has confirmed its removal.
    if (past == Past::left) return false;
    if (past == Past::in_use) {
      return core::fail(core::Errc::bad_setting,
                        "[peers] join: this node cannot become a satellite, because it holds data "
                        "or is a member of a cluster. Start it without this setting, and run "
                        "starling cluster leave; or empty its data directory");
    }
  }

  if (std::exchange(enrolment.is_new, false)) {
    STARLING_TRY(forget_earlier_upstreams(store, saved, enrolment.keeps_data));
    STARLING_TRY(write_enrolment(data_dir, enrolment));
  }
  STARLING_TRY(forget_ending_id(store, data_dir));

  const auto on_moved = [&](const Move& move) -> core::Result<void> {
    if (!is_on_other_host(move, enrolment, settings)) return {};
    enrolment.next_key.reset();
    if (enrolment.key && has_invitation) {
      enrolment.key.reset();
      enrolment.answer->secret.clear();
      enrolment.has_foreign_backlog = STARLING_TRY(has_unsent_writes(store));
      notice({core::Severity::warning, "identity",
              move.evidence + ", so this host has to enrol as a new satellite"});
    } else if (enrolment.key) {
      notice({core::Severity::warning, "identity",
              move.evidence + ", but [peers] join has no invitation, so this host keeps its name. "
                              "If the original is still running, one of the two will be refused"});
    }
    enrolment.host_name = settings.name;
    return write_enrolment(data_dir, enrolment);
  };
  STARLING_TRY(check_host(data_dir, settings.host_id, on_moved));
  return true;
}

}
