#include "app/data_dir/satellite_enrolment.h"

#include <filesystem>
#include <memory>
#include <utility>

#include "app/data_dir/credentials.h"
#include "app/data_dir/host_check.h"
#include "app/data_dir/identity.h"
#include "core/little_endian.h"
#include "identity/satellite_invitation.h"
#include "satellite/saved_state.h"
#include "store/discard.h"

namespace starling::app {
namespace {

constexpr std::size_t enrolment_fields = 7;

std::filesystem::path enrolment_path(const std::string& data_dir) {
  return std::filesystem::path{data_dir} / "satellite";
}

core::Result<SatelliteEnrolment> decode_enrolment(core::BytesView bytes) {
  const auto fields = node::decode_meta_list(bytes);
  if (fields.size() < enrolment_fields) return core::fail(core::Errc::malformed, "truncated");
  SatelliteEnrolment enrolment{.invitation = node::decode_meta_number(fields[3]),
                               .host_name = fields[4],
                               .spare_address = fields[5],
                               .is_new = !fields[6].empty()};
  if (!fields[0].empty())
    enrolment.next_key = STARLING_TRY(identity::NodeKey::from_stored(fields[0]));
  if (!fields[1].empty()) enrolment.key = STARLING_TRY(identity::NodeKey::from_stored(fields[1]));
  if (!fields[2].empty()) enrolment.answer = STARLING_TRY(wire::decode_satellite_answer(fields[2]));
  if (enrolment.key && !enrolment.answer) return core::fail(core::Errc::malformed, "no grant");
  return enrolment;
}

core::Result<void> check_lone_and_empty(const ports::Store& store, core::Hlc now) {
  const auto roster = STARLING_TRY(read_roster(store));
  const auto left_as = STARLING_TRY(read_number(store, ports::Meta::left_as));
  const auto has_keys = STARLING_TRY(store::has_live_keys(store, now));
  if (roster.size() <= 1 && left_as == 0 && !has_keys) return {};
  return core::fail(core::Errc::bad_setting,
                    "[peers] join: only an empty host can become a satellite, but this node " +
                        std::string{has_keys ? "holds data" : "has been a member of a cluster"} +
                        ". Empty its data directory, or remove the setting");
}

// The host may have run as a cluster of its own. A satellite's horizon is zero.
core::Result<void> forget_lone_past(ports::Store& store, core::Hlc now) {
  STARLING_TRY(store::discard_dead_keys(store, now));
  using enum ports::Meta;
  const auto zero = core::little_endian(0);
  return write_meta(store, {{horizon, zero},
                            {completeness, zero},
                            {acknowledged, zero},
                            {first_sync, zero},
                            {purge_progress, {}},
                            {frozen, {}},
                            {tree, {}}});
}

// The new enrolment may be for another scope or cluster, whose stamps say nothing about the old.
core::Result<void> forget_earlier_upstreams(ports::Store& store, core::BytesView saved) {
  auto state = satellite::SavedState::decode(saved);
  state.horizon = state.latest_join = {};
  if (state.scope) {
    auto scope = *state.scope;
    scope.version = {};
    state.scope = std::make_shared<const satellite::Scope>(std::move(scope));
  }
  return write_meta(store, {{ports::Meta::satellite, state.encode()}});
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
           enrolment.is_new ? "new" : ""}));
}

void discard_enrolment(const std::string& data_dir) {
  std::error_code error;
  std::filesystem::remove(enrolment_path(data_dir), error);
}

core::Result<bool> prepare_satellite(ports::Store& store, const config::Settings& settings,
                                     core::WallTime wall,
                                     const std::function<void(const core::Notice&)>& notice) {
  const auto& data_dir = settings.data_dir;
  auto enrolment = STARLING_TRY(read_enrolment(data_dir));
  // A store that has mirrored records stays a satellite's, even if the file is lost.
  const auto saved = STARLING_TRY(store.read_meta(ports::Meta::satellite)).value_or("");
  const bool was_satellite = enrolment.answer || !saved.empty();
  const bool has_invitation = identity::SatelliteInvitation::is_one(settings.peers.join);
  if (!was_satellite && !has_invitation) return false;

  const auto now = STARLING_TRY(time_of_store(store, wall));
  if (!was_satellite) {
    STARLING_TRY(check_lone_and_empty(store, now));
  }
  if (saved.empty()) {
    STARLING_TRY(forget_lone_past(store, now));
  } else if (enrolment.is_new) {
    STARLING_TRY(forget_earlier_upstreams(store, saved));
  }
  if (std::exchange(enrolment.is_new, false)) {
    STARLING_TRY(write_enrolment(data_dir, enrolment));
  }
  STARLING_TRY(forget_ending_id(store, data_dir));

  STARLING_TRY(check_host(data_dir, settings.host_id, [&](const Move& move) -> core::Result<void> {
    if (!is_on_other_host(move, enrolment, settings)) return {};
    enrolment.next_key.reset();
    if (enrolment.key) {
      const auto* const outcome =
          has_invitation ? ", so this host is enrolling as a new satellite"
                         : ", but [peers] join has no invitation, so this host keeps its name. If "
                           "the original is still running, one of the two will be refused";
      notice({core::Severity::warning, "identity", move.evidence + outcome});
    }
    if (enrolment.key && has_invitation) {
      enrolment.key.reset();
      enrolment.answer->secret.clear();
    }
    enrolment.host_name = settings.name;
    return write_enrolment(data_dir, enrolment);
  }));
  return true;
}

}
