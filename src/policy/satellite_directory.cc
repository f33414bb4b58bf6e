#include "policy/satellite_directory.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <ranges>
#include <tuple>
#include <utility>

#include "satellite/receipt.h"
#include "text/words.h"

namespace starling::policy {
namespace {

using satellite::Refusal;

template <typename... Arguments>
std::unexpected<core::Error> refuse_order(fmt::format_string<Arguments...> why,
                                          Arguments&&... arguments) {
  return core::fail(core::Errc::refused, fmt::format(why, std::forward<Arguments>(arguments)...));
}

template <typename Value>
void set_or_erase(SatelliteDirectory::Table<Value>& table, const std::string& id,
                  std::optional<Value> value) {
  table.erase(id);
  if (value) table.emplace(id, *std::move(value));
}

std::string key_of_removal(std::string_view name, std::uint64_t generation) {
  return fmt::format("removed/{}/{}", name, generation);
}

// A move outlasts a host that is forgotten, and must not override the scope of a later invitation.
std::string prefix_of_moves(const HostDocument& host) {
  return fmt::format("move/{}/{}/{}/{}/", host.name, host.generation, host.key,
                     host.invitations.front());
}

SatelliteDocument revocation_of(InvitationDocument invitation, std::uint64_t now_ms) {
  invitation.is_revoked = true;
  invitation.until_ms = now_ms;
  return to_document(invitation);
}

// A satellite would lose the keys that only it holds.
core::Result<void> check_own_keys(const ScopeDocument& before, const ScopeDocument& after) {
  for (core::Space database = 0; database < core::databases; ++database) {
    if (!before.local_databases[database] || after.local_databases[database]) continue;
    return refuse_order(
        "the local database {0} cannot be taken away, because no other host has its keys; set the "
        "scope {1} with --local-db {0}",
        database, after.name);
  }
  for (const auto& stream : before.send) {
    if (before.database == after.database && std::ranges::contains(after.send, stream)) continue;
    return refuse_order(
        "the stream '{0}' cannot be taken away, because satellites may have entries to deliver; "
        "set the scope {1} with --send '{0}' --db {2}",
        stream, after.name, before.database);
  }
  for (const auto& prefix : before.write) {
    if (before.database == after.database && std::ranges::contains(after.write, prefix)) continue;
    return refuse_order(
        "the write prefix '{0}' cannot be taken away, because satellites may have writes to "
        "deliver; set the scope {1} with --write '{0}' --db {2}",
        prefix, after.name, before.database);
  }
  return {};
}

// It depends only on the key, so members that admit one host concurrently agree.
std::string with_suffix(const std::string& name, const std::string& key) {
  const auto suffix = "-" + key.substr(0, 8);
  return name.substr(0, satellite::limits::name_bytes_max - suffix.size()) + suffix;
}

}

// ---- following the store ------------------------------------------------------------------------

void SatelliteDirectory::put(const SatelliteDocument& document, core::Hlc written) {
  records_[document.key] = {written, document.expiry_ms};
  decode(document);
}

void SatelliteDirectory::erase(const std::string& key) {
  decode({key});
  records_.erase(key);
}

std::uint64_t SatelliteDirectory::erase_expired(std::uint64_t now_ms) {
  std::uint64_t latest_ms = 0;
  for (auto next = records_.begin(); next != records_.end();) {
    const auto& [key, record] = *next++;
    if (record.expiry_ms == 0 || record.expiry_ms > now_ms) continue;
    latest_ms = std::max(latest_ms, record.expiry_ms);
    erase(auto{key});
  }
  return latest_ms;
}

void SatelliteDirectory::decode(const SatelliteDocument& document) {
  const auto parts = text::split(document.key, '/');
  if (parts.size() != 2) return;
  const auto kind = parts[0];
  const std::string id{parts[1]};
  if (kind == "scope") {
    set_or_erase(scopes_, id, decode_scope(id, document.value));
    has_write_prefixes_ =
        std::ranges::any_of(scopes_, [](auto& one) { return !one.second.write.empty(); });
  }
  if (kind == "invitation") set_or_erase(invitations_, id, decode_invitation(id, document.value));
  if (kind == "link") set_or_erase(reports_, id, decode_link_report(document.value));
  if (kind == "upload") {
    const auto left = satellite::Receipt::decode(document.value).left;
    set_or_erase(backlogs_, id, document.value.empty() ? std::nullopt : std::optional{left});
  }
  if (kind != "host") return;
  if (const auto before = hosts_.extract(id)) {
    const auto keys = keys_by_name_.find(before.mapped().name);
    keys->second.erase(id);
    if (keys->second.empty()) keys_by_name_.erase(keys);
  }
  if (const auto host = decode_host(id, document)) {
    keys_by_name_[host->name].insert(id);
    hosts_.emplace(id, *host);
  }
}

// ---- questions ----------------------------------------------------------------------------------

const HostDocument* SatelliteDirectory::owner_of(std::string_view name) const {
  const auto keys = keys_by_name_.find(name);
  if (keys == keys_by_name_.end()) return nullptr;
  const HostDocument* owner = nullptr;
  for (const auto& key : keys->second) {
    const auto& host = hosts_.at(key);
    const bool wins = owner == nullptr || std::tie(owner->generation, host.admitted_ms) <
                                              std::tie(host.generation, owner->admitted_ms);
    if (wins) owner = &host;
  }
  return owner;
}

std::optional<std::string> SatelliteDirectory::writer_of(core::Space database,
                                                         std::optional<core::BytesView> key) const {
  const auto is_in = [this](const HostDocument* host, const std::string& scope) {
    return host != nullptr && !is_removed(*host) && scope_of(*host) == scope;
  };
  for (const auto& [name, scope] : scopes_) {
    if (scope.write.empty() || scope.database != database) continue;
    for (const auto* const host : key ? std::vector{owner_of(scope.writer_of(*key))} : owners()) {
      if (is_in(host, name)) return host->name;
    }
  }
  return std::nullopt;
}

std::function<bool(core::BytesView)> SatelliteDirectory::upload_filter(
    const core::Range& range) const {
  std::vector<ScopeDocument> senders;
  for (const auto& [name, scope] : scopes_) {
    if (scope.may_send_into(range)) senders.push_back(scope);
  }
  if (senders.empty()) return {};
  return [senders = std::move(senders)](core::BytesView encoded) {
    const auto key = core::decode_key(encoded);
    return key && std::ranges::any_of(senders, [&](const ScopeDocument& scope) {
             return scope.database == core::space_of(encoded) && scope.sends_to(*key);
           });
  };
}

std::vector<const HostDocument*> SatelliteDirectory::owners() const {
  std::vector<const HostDocument*> owners;
  for (const auto& [name, keys] : keys_by_name_) owners.push_back(owner_of(name));
  return owners;
}

// A host of a later generation proves a removal that may not have arrived yet.
std::uint64_t SatelliteDirectory::generation_of(std::string_view name) const {
  const auto* const owner = owner_of(name);
  auto generation = owner != nullptr ? owner->generation : 0;
  while (records_.contains(key_of_removal(name, generation))) ++generation;
  return generation;
}

bool SatelliteDirectory::is_removed(const HostDocument& host) const {
  return host.generation != generation_of(host.name);
}

bool SatelliteDirectory::is_contested(const HostDocument& owner) const {
  return std::ranges::any_of(keys_by_name_.at(owner.name), [&](const std::string& key) {
    return key != owner.key && !is_removed(hosts_.at(key));
  });
}

SatelliteDirectory::Table<core::Hlc> SatelliteDirectory::moves_of(const HostDocument& host) const {
  const auto prefix = prefix_of_moves(host);
  Table<core::Hlc> moves;
  for (auto at = records_.lower_bound(prefix); at != records_.end(); ++at) {
    if (!at->first.starts_with(prefix)) break;
    moves.emplace(at->first.substr(prefix.size()), at->second.written);
  }
  return moves;
}

std::string SatelliteDirectory::scope_of(const HostDocument& host) const {
  const auto moves = moves_of(host);
  const auto last = std::ranges::max_element(moves, {}, [](auto& move) { return move.second; });
  return last == moves.end() ? host.scope : last->first;
}

const InvitationDocument* SatelliteDirectory::ignored_invitation_of(
    const HostDocument& host) const {
  if (host.invitations.size() < 2 || is_removed(host)) return nullptr;
  const auto found = invitations_.find(core::to_hex(host.invitation));
  if (found == invitations_.end() || found->second.is_revoked) return nullptr;
  const auto& invitation = found->second;
  const bool fits_name = invitation.name.empty() || invitation.name == host.name;
  if (fits_name && invitation.scope == scope_of(host)) return nullptr;
  const auto made = written("invitation/" + found->first);
  const bool was_moved =
      std::ranges::any_of(moves_of(host), [made](const auto& one) { return one.second > made; });
  return was_moved ? nullptr : &invitation;
}

LinkReport SatelliteDirectory::report_about(const HostDocument& host) const {
  const auto found = reports_.find(host.name);
  return found == reports_.end() ? LinkReport{} : found->second;
}

core::Hlc SatelliteDirectory::written(std::string_view key) const {
  const auto found = records_.find(key);
  return found == records_.end() ? core::Hlc{} : found->second.written;
}

std::optional<std::uint64_t> SatelliteDirectory::expiry_ms_of(std::string_view key) const {
  const auto found = records_.find(key);
  if (found == records_.end()) return std::nullopt;
  return found->second.expiry_ms;
}

std::optional<SatelliteDirectory::LastUpload> SatelliteDirectory::last_upload_of(
    const HostDocument& host) const {
  const auto backlog = backlogs_.find(host.name);
  if (backlog == backlogs_.end()) return std::nullopt;
  const auto time = records_.at("upload/" + host.name).written;
  if (time.ms() < host.admitted_ms) return std::nullopt;
  return LastUpload{time, backlog->second};
}

std::expected<satellite::Grant, Refusal> SatelliteDirectory::grant_of(
    const HostDocument& host) const {
  if (is_removed(host)) return std::unexpected(Refusal::removed);
  if (owner_of(host.name) != &host) return std::unexpected(Refusal::name_taken);
  const auto scope = scopes_.find(scope_of(host));
  if (scope == scopes_.end()) return std::unexpected(Refusal::unknown);
  // A member that has missed a move may have granted a later version of an earlier scope. So all
  // the host's scopes count, and each move adds one.
  const auto version_of = [this](const std::string& name) {
    return scopes_.contains(name) ? records_.at("scope/" + name).written : core::Hlc{};
  };
  const auto moves = moves_of(host);
  auto version = version_of(host.scope);
  for (const auto& [name, moved] : moves) version = std::max({version, moved, version_of(name)});
  version.value += moves.size();
  return satellite::Grant{.name = host.name,
                          .scope = scope->second.scope_of(host.name, version),
                          .addresses = scope->second.addresses,
                          .is_name_reused = host.generation > 0};
}

Refusal SatelliteDirectory::refusal_of(const InvitationDocument& invitation,
                                       const Circumstances& around) const {
  const auto& [era, now_ms] = around;
  // This member has not heard of an expulsion yet.
  if (invitation.era.cluster == era.cluster && invitation.era.expulsions > era.expulsions)
    return Refusal::unknown;
  if (invitation.is_revoked || invitation.era != era) return Refusal::revoked;
  if (invitation.generation < generation_of(invitation.name)) return Refusal::revoked;
  const auto* const owner = owner_of(invitation.name);
  if (owner != nullptr && owner->generation == invitation.generation) return Refusal::spent;
  if (invitation.until_ms != 0 && invitation.until_ms <= now_ms) return Refusal::expired;
  return Refusal::none;
}

// ---- enrolment ----------------------------------------------------------------------------------

bool SatelliteDirectory::is_full() const {
  if (hosts_.size() < satellite::limits::satellites_max) return false;
  const auto satellites =
      std::ranges::count_if(owners(), [this](const auto* host) { return !is_removed(*host); });
  return hosts_.size() >= satellite_hosts_max ||
         std::cmp_greater_equal(satellites, satellite::limits::satellites_max);
}

// Whether a host with a shared invitation may claim the name.
bool SatelliteDirectory::is_free(std::string_view name, const Circumstances& around) const {
  if (owner_of(name) != nullptr || generation_of(name) > 0) return false;
  return std::ranges::none_of(invitations_, [&](const auto& one) {
    return one.second.name == name && refusal_of(one.second, around) == Refusal::none;
  });
}

std::expected<HostDocument, Refusal> SatelliteDirectory::admit(const InvitationDocument& invitation,
                                                               const std::string& key,
                                                               const std::string& wanted_name,
                                                               bool is_members_name,
                                                               const Circumstances& around) const {
  const bool is_shared = invitation.name.empty();
  const auto id = core::to_hex(invitation.id);
  if (const auto known = hosts_.find(key); known != hosts_.end()) {
    auto host = known->second;
    // Its settings may have a new invitation, which a thief would get and an expulsion must revoke.
    if (refusal_of(invitation, around) == Refusal::none) {
      host.invitation = invitation.id;
      if (!std::ranges::contains(host.invitations, id)) host.invitations.push_back(id);
    }
    // The first answer may have been lost, and the invitation may have ended since.
    if (grant_of(known->second)) return host;
    if (is_shared && is_removed(host)) return std::unexpected(Refusal::removed);
  }
  if (const auto refusal = refusal_of(invitation, around); refusal != Refusal::none)
    return std::unexpected(refusal);
  const auto scope = scopes_.find(invitation.scope);
  if (scope == scopes_.end()) return std::unexpected(Refusal::unknown);
  if (is_full()) return std::unexpected(Refusal::too_many);

  auto name = is_shared ? wanted_name : invitation.name;
  if (!satellite::is_name(name)) return std::unexpected(Refusal::bad_name);
  if (is_shared) {
    // With {name}, a name stands for keys. Under another one, the host would not get its own.
    const bool uses_names = scope->second.uses_names();
    if (uses_names && is_members_name) return std::unexpected(Refusal::name_taken);
    if (!uses_names && !is_free(name, around)) name = with_suffix(name, key);
    if (!is_free(name, around)) return std::unexpected(Refusal::name_taken);
  }
  return HostDocument{.key = key,
                      .name = std::move(name),
                      .generation = invitation.generation,
                      .admitted_ms = around.now_ms,
                      .invitation = invitation.id,
                      .scope = invitation.scope,
                      .invitations = {id}};
}

// ---- an operator's orders -----------------------------------------------------------------------

core::Result<const ScopeDocument*> SatelliteDirectory::find_scope(std::string_view name) const {
  if (const auto found = scopes_.find(name); found != scopes_.end()) return &found->second;
  return refuse_order("there is no scope {}; see starling satellites scopes", name);
}

core::Result<const HostDocument*> SatelliteDirectory::find_owner(std::string_view name) const {
  if (const auto* const owner = owner_of(name)) return owner;
  return refuse_order("there is no satellite {}; see starling satellites list", name);
}

// An equal scope is written again. After a restore, satellites may hold a later version than ours.
core::Result<SatelliteChange> SatelliteDirectory::set_scope(const ScopeDocument& scope) const {
  STARLING_TRY(check(scope));
  for (const auto& [name, other] : scopes_) {
    if (name != scope.name) STARLING_TRY(check_disjoint(scope, other));
  }
  const auto* outcome = "was created";
  if (const auto known = scopes_.find(scope.name); known != scopes_.end()) {
    STARLING_TRY(check_own_keys(known->second, scope));
    outcome = scope == known->second ? "is unchanged" : "was changed";
  } else if (scopes_.size() >= satellite::limits::scopes_max) {
    return refuse_order("a cluster may have at most {} scopes; change an existing one",
                        satellite::limits::scopes_max);
  }
  return SatelliteChange{{to_document(scope)}, fmt::format("the scope {} {}", scope.name, outcome)};
}

core::Result<InvitationDocument> SatelliteDirectory::invite(const std::string& scope,
                                                            const std::string& name) const {
  STARLING_TRY(find_scope(scope));
  if (const auto* const owner = owner_of(name); owner != nullptr && !is_removed(*owner)) {
    return refuse_order(
        "there is already a satellite {0}; to replace it, first run starling satellites remove {0}",
        name);
  }
  if (invitations_.size() >= satellite_invitations_max) {
    return refuse_order(
        "this cluster has {} invitations, which is the limit; each is dropped a month after it "
        "expires or is revoked",
        satellite_invitations_max);
  }
  return InvitationDocument{.scope = scope, .name = name, .generation = generation_of(name)};
}

core::Result<SatelliteChange> SatelliteDirectory::revoke(std::uint64_t invitation,
                                                         std::uint64_t now_ms) const {
  const auto id = core::to_hex(invitation);
  const auto found = invitations_.find(id);
  if (found == invitations_.end())
    return refuse_order("there is no invitation {}; see starling satellites invite --list", id);
  return SatelliteChange{
      {revocation_of(found->second, now_ms)},
      fmt::format("the invitation {} was revoked; hosts that used it remain satellites", id)};
}

core::Result<SatelliteChange> SatelliteDirectory::move(std::string_view name,
                                                       std::string_view scope) const {
  const auto* const host = STARLING_TRY(find_owner(name));
  if (is_removed(*host)) {
    return refuse_order(
        "{0} was removed; to admit it again, run starling satellites invite {1} --name {0}", name,
        scope);
  }
  const auto* const after = STARLING_TRY(find_scope(scope));
  const auto* const before = STARLING_TRY(find_scope(scope_of(*host)));
  STARLING_TRY(check_own_keys(*before, *after));
  return SatelliteChange{{{prefix_of_moves(*host) + after->name}},
                         fmt::format("{} was moved to the scope {}", name, scope)};
}

// The removal itself never expires, because only an invitation with this name may use it again.
core::Result<SatelliteChange> SatelliteDirectory::remove(const std::string& name, bool expels,
                                                         const Circumstances& around) const {
  STARLING_TRY(find_owner(name));
  SatelliteChange change{{{key_of_removal(name, generation_of(name))}}, name + " was removed"};
  auto& [documents, reply] = change;
  for (const auto& key : keys_by_name_.at(name)) {
    auto host = hosts_.at(key);
    if (host.expiry_ms == 0 || !is_removed(host)) host.expiry_ms = around.now_ms + refusal_kept_ms;
    documents.push_back(to_document(host));
    documents.push_back(to_document(report_about(host), host));

    for (const auto& id : host.invitations) {
      const auto used = invitations_.find(id);
      const bool is_known = used != invitations_.end();
      const bool is_named = is_known && !used->second.name.empty();
      if (is_known && (is_named || expels))
        documents.push_back(revocation_of(used->second, around.now_ms));
      if (is_named) continue;
      if (expels) {
        reply +=
            fmt::format("; its invitation {} was revoked{}", id, others_admitted_with(id, name));
      } else if (is_known && refusal_of(used->second, around) == Refusal::none) {
        reply += "; its invitation still admits hosts, until you run starling satellites invite " +
                 ("--revoke " + id);
      }
    }
  }
  return change;
}

// The end of a sentence. It names the newest hosts, because a thief's are probably among them.
std::string SatelliteDirectory::others_admitted_with(const std::string& invitation,
                                                     const std::string& name) const {
  constexpr std::size_t named_max = 10;
  auto others = owners();
  std::erase_if(others, [&](const auto* other) {
    if (!std::ranges::contains(other->invitations, invitation)) return true;
    return other->name == name || is_removed(*other);
  });
  if (others.empty()) return "";
  std::ranges::sort(others, std::greater{}, &HostDocument::admitted_ms);
  std::string names;
  for (const auto* const other : others | std::views::take(named_max))
    names += (names.empty() ? "" : ", ") + other->name;
  if (others.size() > named_max) names += fmt::format(" and {} older", others.size() - named_max);
  return fmt::format(
      ", but it has also admitted {}; see starling satellites list, and remove those that you do "
      "not recognise",
      names);
}

}
