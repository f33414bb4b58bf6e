#include "policy/satellite_directory.h"

#include <fmt/core.h>

#include <algorithm>
#include <limits>
#include <tuple>

#include "core/hex.h"
#include "policy/decision.h"

namespace starling::policy {
namespace {

using satellite::Refusal;

std::unexpected<core::Error> refuse_order(std::string why) {
  return core::fail(core::Errc::refused, std::move(why));
}

std::unexpected<core::Error> no_such_satellite(std::string_view name) {
  return refuse_order(fmt::format("there is no satellite {}; see starling satellites list", name));
}

// A satellite would lose the keys that only it holds.
core::Result<void> check_local_databases(const ScopeDocument& before, const ScopeDocument& after) {
  for (core::Space database = 0; database < core::databases; ++database) {
    if (!before.local_databases[database] || after.local_databases[database]) continue;
    return refuse_order(fmt::format(
        "the local database {} cannot be taken away, because no other host has its keys; set the "
        "scope {} with --local-db {}",
        database, after.name, database));
  }
  return {};
}

// It depends only on the key, so members that admit one host concurrently agree.
std::string with_suffix(std::string_view name, core::BytesView key) {
  const auto suffix = "-" + core::to_hex(key.substr(0, 4));
  return std::string{name.substr(0, satellite::limits::name_bytes_max - suffix.size())} + suffix;
}

}

const HostDocument* SatelliteDirectory::Entry::last_owner() const {
  const HostDocument* first = nullptr;
  for (const auto& [key, host] : hosts) {
    const bool wins = first == nullptr || std::tie(first->generation, host.admitted_ms) <
                                              std::tie(host.generation, first->admitted_ms);
    if (wins) first = &host;
  }
  return first;
}

const HostDocument* SatelliteDirectory::Entry::owner() const {
  const auto* const host = last_owner();
  return host != nullptr && host->generation == generation ? host : nullptr;
}

const std::string& SatelliteDirectory::Entry::scope_of(const HostDocument& host) const {
  const auto moved = moves.find(host.generation);
  return moved == moves.end() ? host.scope : moved->second.scope;
}

// ---- reading documents --------------------------------------------------------------------------

void SatelliteDirectory::add(core::BytesView key, core::BytesView value, core::Hlc written) {
  const auto parts = core::split(key, '/');  // "satellites", KIND, NAME or ID, GENERATION, MEMBER
  if (parts.size() < 3) return;
  const auto kind = parts[1];
  if (kind == "scope") return add_scope(value, written);
  if (kind == "invitation") return add_invitation(value);
  if (kind == "host") return add_host(value);
  if (kind == "revoked") {
    revoked_.insert(core::from_hex(parts[2]).value_or(0));
    return;
  }
  const auto generation = parts.size() > 3 ? core::from_hex(parts[3]) : std::nullopt;
  if (!generation || !satellite::is_name(parts[2])) return;
  update(parts[2], [&](Entry& entry) {
    if (kind == "removed") {
      entry.generation = std::max(entry.generation, *generation + 1);
    } else if (kind == "move") {
      auto& moved = entry.moves[*generation];
      if (moved.version <= written) moved = {PartReader{value}.bytes(), written};
    } else if (const auto report = decode_link_report(value); report && kind == "link") {
      entry.reports[*generation][{core::from_hex(parts.back()).value_or(0)}] = *report;
    }
  });
}

void SatelliteDirectory::update(std::string_view name, const std::function<void(Entry&)>& change) {
  auto& entry = entries_[std::string{name}];
  if (entry.owner() != nullptr) --satellites_;
  change(entry);
  if (entry.owner() != nullptr) ++satellites_;
}

void SatelliteDirectory::add_scope(core::BytesView value, core::Hlc written) {
  const auto scope = decode_scope(value);
  if (!scope) return;
  auto& known = scopes_[scope->name];
  if (known.version <= written) known = {*scope, written};
}

// An invitation or host of a later generation proves a removal that may not have arrived yet.
void SatelliteDirectory::add_invitation(core::BytesView value) {
  const auto invitation = decode_invitation(value);
  if (!invitation) return;
  invitations_.emplace(invitation->id, *invitation);
  if (invitation->name.empty()) return;
  update(invitation->name, [&](Entry& entry) {
    entry.generation = std::max(entry.generation, invitation->generation);
    entry.invitations.insert(invitation->id);
  });
}

void SatelliteDirectory::add_host(core::BytesView value) {
  const auto host = decode_host(value);
  // No removal could follow the last generation.
  if (!host || host->generation == std::numeric_limits<std::uint64_t>::max()) return;
  names_by_key_[host->key].insert(host->name);
  update(host->name, [&](Entry& entry) {
    entry.generation = std::max(entry.generation, host->generation);
    // A removed host may be invited again with the same key.
    auto& known = entry.hosts.try_emplace(host->key, *host).first->second;
    if (known.generation < host->generation) known = *host;
  });
}

// ---- questions ----------------------------------------------------------------------------------

const SatelliteDirectory::Entry* SatelliteDirectory::find_entry(std::string_view name) const {
  const auto found = entries_.find(name);
  return found == entries_.end() ? nullptr : &found->second;
}

bool SatelliteDirectory::is_owner(const HostDocument& host) const {
  const auto* const owner = entries_.at(host.name).owner();
  return owner != nullptr && owner->key == host.key;
}

// A key has several names if it was refused under one, and then invited under another.
const HostDocument* SatelliteDirectory::host_with(core::BytesView key) const {
  const auto found = names_by_key_.find(key);
  if (found == names_by_key_.end()) return nullptr;
  const HostDocument* newest = nullptr;
  for (const auto& name : found->second) {
    const auto& host = entries_.at(name).hosts.at(found->first);
    if (is_owner(host)) return &host;
    if (newest == nullptr || newest->admitted_ms < host.admitted_ms) newest = &host;
  }
  return newest;
}

std::expected<satellite::Grant, Refusal> SatelliteDirectory::grant_of(
    const HostDocument& host) const {
  const auto& entry = entries_.at(host.name);
  if (host.generation < entry.generation) return std::unexpected(Refusal::removed);
  if (!is_owner(host)) return std::unexpected(Refusal::name_taken);
  const auto found = scopes_.find(entry.scope_of(host));
  if (found == scopes_.end()) return std::unexpected(Refusal::unknown);
  const auto& scope = found->second;
  auto version = scope.version;
  if (const auto moved = entry.moves.find(host.generation); moved != entry.moves.end())
    version = std::max(version, moved->second.version);
  return satellite::Grant{
      .name = host.name, .scope = scope.scope_of(host.name, version), .addresses = scope.addresses};
}

InvitationState SatelliteDirectory::state_of(const InvitationDocument& invitation,
                                             const ClusterEra& era, std::uint64_t now_ms) const {
  if (revoked_.contains(invitation.id) || invitation.era != era) return InvitationState::revoked;
  if (const auto* const entry = find_entry(invitation.name)) {
    if (invitation.generation < entry->generation) return InvitationState::revoked;
    if (entry->owner() != nullptr) return InvitationState::used;
  }
  const bool has_expired = invitation.until_ms != 0 && invitation.until_ms <= now_ms;
  return has_expired ? InvitationState::expired : InvitationState::open;
}

bool SatelliteDirectory::is_contested(const Entry& entry) const {
  if (entry.hosts.size() < 2) return false;
  return std::ranges::any_of(entry.hosts, [&](const auto& one) {
    const auto& [key, host] = one;
    return host.generation == entry.generation && !is_owner(*host_with(key));
  });
}

// ---- enrolment ----------------------------------------------------------------------------------

// Whether a host with a shared invitation may claim the name.
bool SatelliteDirectory::is_free(std::string_view name, const ClusterEra& era,
                                 std::uint64_t now_ms) const {
  const auto* const entry = find_entry(name);
  if (entry == nullptr) return true;
  if (entry->generation > 0 || !entry->hosts.empty()) return false;
  return std::ranges::none_of(entry->invitations, [&](std::uint64_t id) {
    return state_of(invitations_.at(id), era, now_ms) == InvitationState::open;
  });
}

std::expected<HostDocument, Refusal> SatelliteDirectory::admit(const InvitationDocument& invitation,
                                                               core::BytesView key,
                                                               std::string_view wanted_name,
                                                               const ClusterEra& era,
                                                               std::uint64_t now_ms) const {
  const bool is_shared = invitation.name.empty();
  if (const auto* const known = host_with(key)) {
    // The first answer may have been lost, and the invitation may have ended since.
    if (is_owner(*known)) return *known;
    const bool was_removed = known->generation < entries_.at(known->name).generation;
    if (was_removed && is_shared) return std::unexpected(Refusal::removed);
  }
  // This member has not heard of an expulsion yet.
  if (invitation.era.cluster == era.cluster && invitation.era.expulsions > era.expulsions)
    return std::unexpected(Refusal::unknown);
  const auto state = state_of(invitation, era, now_ms);
  if (state == InvitationState::revoked) return std::unexpected(Refusal::revoked);
  if (state == InvitationState::used) return std::unexpected(Refusal::spent);
  if (state == InvitationState::expired) return std::unexpected(Refusal::expired);
  const auto scope = scopes_.find(invitation.scope);
  if (scope == scopes_.end()) return std::unexpected(Refusal::unknown);
  if (satellites_ >= satellite::limits::satellites_max) return std::unexpected(Refusal::too_many);
  if (names_by_key_.size() >= satellite_hosts_max) return std::unexpected(Refusal::too_many);

  std::string name{is_shared ? wanted_name : invitation.name};
  if (!satellite::is_name(name)) return std::unexpected(Refusal::bad_name);
  if (is_shared && !is_free(name, era, now_ms)) {
    // Under another name, the host would not get the keys that are meant for it.
    if (scope->second.uses_names()) return std::unexpected(Refusal::name_taken);
    name = with_suffix(name, key);
    if (!is_free(name, era, now_ms)) return std::unexpected(Refusal::name_taken);
  }
  return HostDocument{.name = std::move(name),
                      .key = core::Bytes{key},
                      .generation = invitation.generation,
                      .admitted_ms = now_ms,
                      .invitation = invitation.id,
                      .scope = invitation.scope};
}

// ---- an operator's orders -----------------------------------------------------------------------

core::Result<const SatelliteDirectory::VersionedScope*> SatelliteDirectory::find_scope(
    std::string_view name) const {
  const auto found = scopes_.find(name);
  if (found != scopes_.end()) return &found->second;
  return refuse_order(fmt::format("there is no scope {}; see starling satellites scopes", name));
}

core::Result<SatelliteDocument> SatelliteDirectory::set_scope(const ScopeDocument& scope) const {
  STARLING_TRY(check(scope));
  if (const auto known = scopes_.find(scope.name); known != scopes_.end()) {
    STARLING_TRY(check_local_databases(known->second, scope));
  } else if (scopes_.size() >= satellite::limits::scopes_max) {
    return refuse_order(fmt::format("a cluster may have at most {} scopes; change an existing one",
                                    satellite::limits::scopes_max));
  }
  return to_document(scope);
}

core::Result<InvitationDocument> SatelliteDirectory::invite(std::string_view scope,
                                                            std::string_view name) const {
  STARLING_TRY(find_scope(scope));
  if (!name.empty() && !satellite::is_name(name)) {
    return refuse_order(
        fmt::format("the name of a satellite must have 1 to {} characters of a-z, 0-9 and -",
                    satellite::limits::name_bytes_max));
  }
  const auto* const entry = find_entry(name);
  if (entry != nullptr && entry->owner() != nullptr) {
    return refuse_order(fmt::format(
        "there is already a satellite {0}; to replace it, first run starling satellites remove {0}",
        name));
  }
  if (invitations_.size() >= satellite_invitations_max) {
    return refuse_order(fmt::format(
        "this cluster has {} invitations, which is the limit; each is dropped a month after it "
        "expires",
        satellite_invitations_max));
  }
  return InvitationDocument{.scope = std::string{scope},
                            .name = std::string{name},
                            .generation = entry != nullptr ? entry->generation : 0};
}

core::Result<SatelliteDocument> SatelliteDirectory::revoke(std::uint64_t invitation) const {
  if (invitations_.contains(invitation)) return revocation_of(invitation);
  return refuse_order(
      fmt::format("there is no invitation {}; see starling satellites invite --list",
                  core::to_hex(invitation)));
}

core::Result<SatelliteDocument> SatelliteDirectory::move(std::string_view name,
                                                         std::string_view scope) const {
  const auto* const entry = find_entry(name);
  if (entry == nullptr || entry->hosts.empty()) return no_such_satellite(name);
  const auto* const host = entry->owner();
  if (host == nullptr) {
    return refuse_order(fmt::format(
        "{0} was removed; to admit it again, run starling satellites invite {1} --name {0}", name,
        scope));
  }
  const auto* const after = STARLING_TRY(find_scope(scope));
  const auto* const before = STARLING_TRY(find_scope(entry->scope_of(*host)));
  STARLING_TRY(check_local_databases(*before, *after));
  return move_of(*host, scope);
}

core::Result<SatelliteDocument> SatelliteDirectory::remove(std::string_view name) const {
  const auto* const entry = find_entry(name);
  if (entry == nullptr || entry->hosts.empty()) return no_such_satellite(name);
  return removal_of(name, entry->generation);
}

std::set<std::uint64_t> SatelliteDirectory::shared_invitations_of(std::string_view name) const {
  std::set<std::uint64_t> shared;
  for (const auto& [key, host] : find_entry(name)->hosts) {
    const auto used = invitations_.find(host.invitation);
    if (used != invitations_.end() && used->second.name.empty()) shared.insert(host.invitation);
  }
  return shared;
}

}
