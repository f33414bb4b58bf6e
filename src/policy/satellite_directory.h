#pragma once
// The satellites of a cluster, as its documents describe them, and the rules for changing them. The
// state depends only on the stored documents, not on their order, so all members agree. The rules
// change nothing themselves: they return the documents to write.

#include <cstddef>
#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "policy/satellite_documents.h"
#include "satellite/admission.h"
#include "satellite/limits.h"
#include "satellite/upload_messages.h"

namespace starling::policy {

// Each includes those that have ended less than `refusal_kept_ms` ago.
inline constexpr std::size_t satellite_hosts_max = 4 * satellite::limits::satellites_max;
inline constexpr std::size_t satellite_invitations_max = satellite_hosts_max;

// The documents that carry out an operator's order, and the reply once they are durable.
struct SatelliteChange {
  std::vector<SatelliteDocument> documents;
  std::string reply;
};

class SatelliteDirectory {
 public:
  template <typename Value>
  using Table = std::map<std::string, Value, std::less<>>;

  // What the rules need to know beside the documents.
  struct Circumstances {
    ClusterEra era{};
    std::uint64_t now_ms = 0;
  };

  // These follow the store. `written` is the time of the record. A malformed one counts as absent.
  void put(const SatelliteDocument& document, core::Hlc written);
  void erase(const std::string& key);
  // Returns the latest expiry among the documents that it has erased; zero: there were none.
  std::uint64_t erase_expired(std::uint64_t now_ms);
  std::size_t size() const { return records_.size(); }

  const Table<ScopeDocument>& scopes() const { return scopes_; }
  const Table<InvitationDocument>& invitations() const { return invitations_; }  // By id.
  const Table<HostDocument>& hosts() const { return hosts_; }                    // By key.
  // The owner of each name, in the order of the names. Some may have been removed.
  std::vector<const HostDocument*> owners() const;
  bool is_removed(const HostDocument& host) const;
  // Whether a second host has been admitted under this name concurrently. That host is refused.
  bool is_contested(const HostDocument& owner) const;
  // The host's last invitation, if that is for another name or scope, and no operator has revoked
  // it or moved the host since it was made. Otherwise null.
  const InvitationDocument* ignored_invitation_of(const HostDocument& host) const;
  bool has_write_prefixes() const { return has_write_prefixes_; }
  // The admitted satellite that owns this user key, or without one, any key of the database.
  std::optional<std::string> writer_of(core::Space database,
                                       std::optional<core::BytesView> key) const;
  // See history::Query::receives_uploads. The result does not refer to this object.
  std::function<bool(core::BytesView)> upload_filter(const core::Range& range) const;
  // The scope that the host is in now.
  std::string scope_of(const HostDocument& host) const;
  LinkReport report_about(const HostDocument& host) const;
  // The time of a document; zero: there is none.
  core::Hlc written(std::string_view key) const;
  // Zero: the document never expires. None: it does not exist.
  std::optional<std::uint64_t> expiry_ms_of(std::string_view key) const;
  // The last upload under the host's name, since the host was admitted.
  struct LastUpload {
    core::Hlc time;
    satellite::Backlog left;
  };
  std::optional<LastUpload> last_upload_of(const HostDocument& host) const;
  // Without the conflict rules.
  std::expected<satellite::Grant, satellite::Refusal> grant_of(const HostDocument& host) const;
  // `none` if the invitation is open.
  satellite::Refusal refusal_of(const InvitationDocument& invitation,
                                const Circumstances& around) const;

  // The host that this key is admitted as. If it is new, the caller adds its secret and writes it.
  // It also writes a known host that has another invitation now.
  // `is_members_name`: a member is called `wanted_name`.
  std::expected<HostDocument, satellite::Refusal> admit(const InvitationDocument& invitation,
                                                        const std::string& key,
                                                        const std::string& wanted_name,
                                                        bool is_members_name,
                                                        const Circumstances& around) const;

  // An operator's orders. Their errors are sentences.
  core::Result<const ScopeDocument*> find_scope(std::string_view name) const;
  core::Result<SatelliteChange> set_scope(const ScopeDocument& scope) const;
  // The caller adds the keys, the end and the era. `name` is empty for a shared invitation.
  core::Result<InvitationDocument> invite(const std::string& scope, const std::string& name) const;
  core::Result<SatelliteChange> revoke(std::uint64_t invitation, std::uint64_t now_ms) const;
  core::Result<SatelliteChange> move(std::string_view name, std::string_view scope) const;
  core::Result<SatelliteChange> remove(const std::string& name, bool expels,
                                       const Circumstances& around) const;

 private:
  struct Record {
    core::Hlc written;
    std::uint64_t expiry_ms;
  };

  void decode(const SatelliteDocument& document);
  // The oldest host of the name's last generation that has any. Null if there is none.
  const HostDocument* owner_of(std::string_view name) const;
  core::Result<const HostDocument*> find_owner(std::string_view name) const;
  std::uint64_t generation_of(std::string_view name) const;
  // When the host was last moved to each scope.
  Table<core::Hlc> moves_of(const HostDocument& host) const;
  bool is_full() const;
  bool is_free(std::string_view name, const Circumstances& around) const;
  std::string others_admitted_with(const std::string& invitation, const std::string& name) const;

  Table<Record> records_;  // All documents.
  Table<ScopeDocument> scopes_;
  Table<InvitationDocument> invitations_;
  Table<HostDocument> hosts_;
  Table<LinkReport> reports_;
  Table<satellite::Backlog> backlogs_;         // From the receipts, by name.
  Table<std::set<std::string>> keys_by_name_;  // An index of `hosts_`.
  bool has_write_prefixes_ = false;
};

}
