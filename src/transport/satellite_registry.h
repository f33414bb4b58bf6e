#pragma once
// What SatelliteAcceptor asks about the satellites of a cluster, and what it reports. All calls
// come from the loop. They must not call the acceptor, except through `done`.

#include <expected>
#include <functional>
#include <optional>
#include <string>

#include "core/bytes.h"
#include "satellite/admission.h"
#include "satellite/messages.h"

namespace starling::transport {

// A satellite that is or was admitted.
struct KnownSatellite {
  core::Bytes secret;  // Proves this member to the satellite, even in a refusal.
  // The scope has passed satellite::check. The conflict rules may be all of the cluster's: the
  // acceptor sends only those that apply within the scope.
  std::expected<satellite::Grant, satellite::Refusal> grant;
};

// A host that has proved its key and an invitation.
struct SatelliteApplicant {
  core::Bytes invitation;   // See identity::SatelliteInvitation::key_hash.
  core::Bytes key;          // The hash of the host's key.
  std::string wanted_name;  // Passes satellite::is_name.
};

// An admitted satellite that has connected.
struct SatellitePeer {
  satellite::LinkId link;
  core::Bytes key;  // The hash of its key.
  std::string name;
  std::string release;  // As it claims. Printable ASCII, and short.
  std::string address;  // Where its connection comes from, "host:port".
};

class SatelliteRegistry {
 public:
  virtual ~SatelliteRegistry() = default;

  // The answer key of the invitation with this key hash. Return it even if the invitation has
  // expired or was revoked: the host believes no refusal without it.
  virtual std::optional<core::Bytes> answer_key_of(core::BytesView invitation) const = 0;
  // Admits the host, or finds that this key is admitted already. Calls `done` once, now or later:
  // with a refusal, or with `none` once the admission is durable and find() returns it.
  virtual void enrol(SatelliteApplicant applicant,
                     std::move_only_function<void(satellite::Refusal)> done) = 0;
  // By the hash of its key.
  virtual std::optional<KnownSatellite> find(core::BytesView key) const = 0;
  // False until the documents are loaded. Hosts are then refused as `busy` instead of `unknown`.
  virtual bool is_loaded() const = 0;

  // A key has at most one link: the old one is reported down before the new one is reported up.
  virtual void on_link_up(const SatellitePeer& peer) = 0;
  // `reason` is a clause that calls the satellite "it".
  virtual void on_link_down(const SatellitePeer& peer, const std::string& reason) = 0;
  // A second process with the key of a linked satellite was refused. `peer` is the linked one.
  virtual void on_copy_refused(const SatellitePeer& peer, const std::string& address) = 0;
};

}
