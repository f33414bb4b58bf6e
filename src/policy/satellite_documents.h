#pragma once
// The documents about satellites, under "satellites/":
//
//   scope/NAME                   what its satellites may read
//   invitation/ID                written once; expires a month after its end
//   revoked/ID                   written once
//   host/NAME/KEY_HASH           an admitted host; written once
//   removed/NAME/GENERATION      written once
//   move/NAME/GENERATION         the scope to which an operator has moved the satellite
//   link/NAME/GENERATION/MEMBER  that member's report about its link to the satellite
//
// A removal or revocation is a document of its own, so that no concurrent write can undo it. A
// name's *generation* counts its removals. Removing a generation therefore also ends the hosts and
// invitations that other members are still adding to it.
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
  std::string key;
  core::Bytes value{};
  std::uint64_t expiry_ms = 0;
};

struct ScopeDocument {
  std::string name;
  core::Space database = 0;
  std::vector<core::Bytes> read{};  // Each "{name}" stands for the satellite's name.
  satellite::Databases local_databases{};
  std::vector<std::string> addresses{};  // Of the upstreams, "host:port".

  bool uses_names() const;
  satellite::Scope scope_of(std::string_view satellite, core::Hlc version) const;

  friend bool operator==(const ScopeDocument&, const ScopeDocument&) = default;
};

// Fails with a sentence for operators if the scope breaks a rule for any names of satellites.
core::Result<void> check(const ScopeDocument& scope);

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
  ClusterEra era{};
};

struct HostDocument {
  std::string name;
  core::Bytes key{};  // The hash of its public key.
  std::uint64_t generation = 0;
  std::uint64_t admitted_ms = 0;
  std::uint64_t invitation = 0;
  std::string scope{};  // Unless it was moved.
  core::Bytes secret{};
};

enum class SatelliteState : std::uint8_t { in_sync, behind, away, removed };

// What one member knows about its link to a satellite.
struct LinkReport {
  SatelliteState state = SatelliteState::away;  // Never `removed`.
  std::string release{};
  std::uint64_t contact_ms = 0;  // The last one; zero: unknown.

  bool is_linked() const { return state != SatelliteState::away; }
};

SatelliteDocument to_document(const ScopeDocument& scope);
SatelliteDocument to_document(const InvitationDocument& invitation);
SatelliteDocument to_document(const HostDocument& host);
SatelliteDocument revocation_of(std::uint64_t invitation);
SatelliteDocument removal_of(std::string_view name, std::uint64_t generation);
SatelliteDocument move_of(const HostDocument& host, std::string_view scope);
SatelliteDocument report_about(const HostDocument& host, core::NodeId member,
                               const LinkReport& report);

// These return none if the value is malformed.
std::optional<ScopeDocument> decode_scope(core::BytesView value);
std::optional<InvitationDocument> decode_invitation(core::BytesView value);
std::optional<HostDocument> decode_host(core::BytesView value);
std::optional<LinkReport> decode_link_report(core::BytesView value);

}
