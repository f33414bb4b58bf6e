#pragma once
// The documents about satellites, under "satellites/":
//
//   scope/NAME                           what its satellites may read and write
//   invitation/ID                        rewritten only to revoke it
//   host/KEY_HASH                        the key's last admission; rewritten to change its expiry
//   link/NAME                            the last report about a satellite; expires with its host
//   upload/NAME                          what the members have of its uploads: satellite/receipt.h
//   removed/NAME/GENERATION              empty
//   move/NAME/GENERATION/KEY_HASH/FIRST_INVITATION/SCOPE
//                                        empty; the one with the latest stamp counts
//
// A name's *generation* counts its removals. A removal is a document of its own, so no concurrent
// write can undo it, and it also ends the hosts and invitations that other members are still adding
// to that generation.
//
// Values are packed parts (decision.h). A later release may append parts.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/result.h"
#include "satellite/scope.h"

namespace starling::policy {

inline constexpr auto satellite_documents = "satellites/";

struct SatelliteDocument {
  std::string key;  // Without "satellites/".
  core::Bytes value{};
  std::uint64_t expiry_ms = 0;
  bool is_amendment = false;  // Only the expiry is written. The stored value and its stamp stay.
};

struct ScopeDocument {
  std::string name;
  core::Space database = 0;
  std::vector<core::Bytes> read{};  // Each "{name}" stands for the satellite's name.
  satellite::Databases local_databases{};
  std::vector<std::string> addresses{};  // Of the upstreams, "host:port".
  std::uint64_t forget_after_ms = 0;     // Zero: never.
  // These three are as in satellite::Scope. A stream may contain "{name}", too.
  std::vector<core::Bytes> send{};
  std::uint64_t keep_ms = satellite::limits::keep_ms_default;
  std::uint64_t bytes_per_day = satellite::limits::bytes_per_day_default;
  std::vector<core::Bytes> write{};  // Each contains "{name}".

  bool uses_names() const;
  bool has_uploads() const { return !send.empty() || !write.empty(); }
  // The name of the satellite that would own this user key in this scope; empty: there is none.
  std::string_view writer_of(core::BytesView key) const;
  // Whether this user key is a stream of the scope, for any name.
  bool sends_to(core::BytesView key) const;
  // False if no such stream can lie in this range of base records.
  bool may_send_into(const core::Range& range) const;
  satellite::Scope scope_of(std::string_view satellite, core::Hlc version) const;
  // For a host with this expiry; zero: never. A forgotten host may enrol again, so its receipt
  // outlasts the entries that it keeps.
  std::uint64_t receipt_expiry_ms(std::uint64_t host_expiry_ms) const {
    if (forget_after_ms == 0 || host_expiry_ms == 0) return 0;
    return host_expiry_ms + 2 * (keep_ms + forget_after_ms);
  }

  friend bool operator==(const ScopeDocument&, const ScopeDocument&) = default;
};

// Fails with a sentence for operators if the scope breaks a rule for any names of satellites.
core::Result<void> check(const ScopeDocument& scope);
// Fails if a write prefix of one scope overlaps a stream or a different write prefix of the other.
core::Result<void> check_disjoint(const ScopeDocument& scope, const ScopeDocument& other);

// The cluster's identity and its expulsions. An invitation is valid only in the era in which it was
// made, because an expelled member or a backup may have leaked it.
struct ClusterEra {
  core::ClusterId cluster{};
  std::uint64_t expulsions = 0;
  std::uint64_t digest = 0;  // Of the expulsions. An expelled host cannot predict it.

  friend bool operator==(const ClusterEra&, const ClusterEra&) = default;
};

struct InvitationDocument {
  std::uint64_t id = 0;
  core::Bytes key{};         // The hash of its public key.
  core::Bytes answer_key{};  // Secret.
  // Secret, also from the holders of the invitation. The secrets of its hosts are derived from it,
  // so two members that admit one host concurrently give it the same secret.
  core::Bytes seed{};
  std::string scope{};
  std::string name{};  // Empty: it is shared by any number of hosts.
  std::uint64_t generation = 0;
  std::uint64_t until_ms = 0;  // Zero: for ever.
  bool is_revoked = false;
  ClusterEra era{};
};

struct HostDocument {
  std::string key;  // The hash of its public key, in hexadecimal.
  std::string name{};
  std::uint64_t generation = 0;
  std::uint64_t admitted_ms = 0;
  std::uint64_t invitation = 0;  // The last one that it has used.
  std::string scope{};           // Unless it was moved.
  core::Bytes secret{};
  std::uint64_t expiry_ms = 0;
  // The ids of all that it has used, beginning with the one that has admitted it. Only an open
  // invitation is added, so it takes an operator to make this list grow.
  std::vector<std::string> invitations{};
};

enum class SatelliteState : std::uint8_t { in_sync, behind, away, removed };

// What a member knows about its link to a satellite.
struct LinkReport {
  core::NodeId member{};
  SatelliteState state = SatelliteState::away;
  std::string release{};
  std::uint64_t contact_ms = 0;  // The last one; zero: unknown.

  bool is_linked() const { return state < SatelliteState::away; }
};

// For this long after its end, an invitation or a removed host is told why it is refused.
inline constexpr std::uint64_t refusal_kept_ms = 30ULL * 24 * 60 * 60 * 1000;

SatelliteDocument to_document(const ScopeDocument& scope);
SatelliteDocument to_document(const InvitationDocument& invitation);
SatelliteDocument to_document(const HostDocument& host);
SatelliteDocument to_document(const LinkReport& report, const HostDocument& host);

// `id` is the last part of the document's key. These return none if the document is malformed.
std::optional<ScopeDocument> decode_scope(std::string_view id, core::BytesView value);
std::optional<InvitationDocument> decode_invitation(std::string_view id, core::BytesView value);
std::optional<HostDocument> decode_host(std::string_view id, const SatelliteDocument& document);
std::optional<LinkReport> decode_link_report(core::BytesView value);

}
