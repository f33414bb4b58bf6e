#pragma once
// The satellites of a cluster, as its documents describe them, and the rules for changing them. The
// state depends only on which documents were added, not on their order, so all members agree. The
// rules change nothing themselves: they return the documents to write.

#include <cstddef>
#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "policy/satellite_documents.h"
#include "satellite/admission.h"
#include "satellite/limits.h"

namespace starling::policy {

// Removed hosts stay listed, so that their keys and names stay refused.
inline constexpr std::size_t satellite_hosts_max = 4 * satellite::limits::satellites_max;
// Including those that are used or revoked. One that has expired is dropped after a month.
inline constexpr std::size_t satellite_invitations_max = satellite_hosts_max;

enum class InvitationState : std::uint8_t { open, used, expired, revoked };

class SatelliteDirectory {
 public:
  struct VersionedScope : ScopeDocument {
    core::Hlc version{};
  };
  struct Move {
    std::string scope;
    core::Hlc version{};
  };
  // Everything about one name.
  struct Entry {
    std::uint64_t generation = 0;
    std::map<core::Bytes, HostDocument> hosts{};  // By key.
    std::set<std::uint64_t> invitations{};
    std::map<std::uint64_t, Move> moves{};                                  // By generation.
    std::map<std::uint64_t, std::map<core::NodeId, LinkReport>> reports{};  // Likewise.

    // The first host of the last generation that has any. Null if none was admitted.
    const HostDocument* last_owner() const;
    // The same, but null if that host was removed.
    const HostDocument* owner() const;
    // The scope that the host is in now.
    const std::string& scope_of(const HostDocument& host) const;
  };

  // Ignores what it cannot read. `written` is the time of the document's record. Adding a document
  // again changes nothing.
  void add(core::BytesView key, core::BytesView value, core::Hlc written);

  const std::map<std::string, VersionedScope, std::less<>>& scopes() const { return scopes_; }
  const std::map<std::uint64_t, InvitationDocument>& invitations() const { return invitations_; }
  const std::map<std::string, Entry, std::less<>>& entries() const { return entries_; }
  // Null if this key was never admitted.
  const HostDocument* host_with(core::BytesView key) const;
  // Without the conflict rules.
  std::expected<satellite::Grant, satellite::Refusal> grant_of(const HostDocument& host) const;
  InvitationState state_of(const InvitationDocument& invitation, const ClusterEra& era,
                           std::uint64_t now_ms) const;
  // Whether a second host has been admitted under this name concurrently. That host is refused.
  bool is_contested(const Entry& entry) const;

  // The host that this key is admitted as. If it is new, the caller adds its secret and writes it.
  std::expected<HostDocument, satellite::Refusal> admit(const InvitationDocument& invitation,
                                                        core::BytesView key,
                                                        std::string_view wanted_name,
                                                        const ClusterEra& era,
                                                        std::uint64_t now_ms) const;

  // An operator's orders. Their errors are sentences.
  core::Result<const VersionedScope*> find_scope(std::string_view name) const;
  core::Result<SatelliteDocument> set_scope(const ScopeDocument& scope) const;
  // The caller adds the keys, the end and the era. `name` is empty for a shared invitation.
  core::Result<InvitationDocument> invite(std::string_view scope, std::string_view name) const;
  core::Result<SatelliteDocument> revoke(std::uint64_t invitation) const;
  core::Result<SatelliteDocument> move(std::string_view name, std::string_view scope) const;
  core::Result<SatelliteDocument> remove(std::string_view name) const;
  // The shared invitations that the hosts with this name have used. Requires that remove() works.
  std::set<std::uint64_t> shared_invitations_of(std::string_view name) const;

 private:
  // Changes the entry of this name, and keeps `satellites_` up to date.
  void update(std::string_view name, const std::function<void(Entry&)>& change);
  void add_scope(core::BytesView value, core::Hlc written);
  void add_invitation(core::BytesView value);
  void add_host(core::BytesView value);
  const Entry* find_entry(std::string_view name) const;
  bool is_owner(const HostDocument& host) const;
  bool is_free(std::string_view name, const ClusterEra& era, std::uint64_t now_ms) const;

  std::map<std::string, VersionedScope, std::less<>> scopes_;
  std::map<std::uint64_t, InvitationDocument> invitations_;
  std::set<std::uint64_t> revoked_;
  std::map<std::string, Entry, std::less<>> entries_;
  std::map<core::Bytes, std::set<std::string>, std::less<>> names_by_key_;
  std::size_t satellites_ = 0;  // The entries that have an owner.
};

}
