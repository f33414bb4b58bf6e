#pragma once
// An invitation for satellites: a random secret, and the addresses of the members that serve its
// scope. It works through any member, and the secret is never sent to one. The proofs are those of
// a join token (join_token.h) under other labels, so neither can stand in for the other.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/bytes.h"
#include "core/result.h"
#include "identity/node_key.h"

namespace starling::identity {

class SatelliteInvitation {
 public:
  // With a new secret. `addresses` are "host:port"; there is at least one.
  static core::Result<SatelliteInvitation> make(std::vector<std::string> addresses);
  // Whether `line` is meant as such an invitation, even if it is damaged.
  static bool is_one(std::string_view line);
  // Ignores white space around `line`. The error is a sentence that does not quote it.
  static core::Result<SatelliteInvitation> parse(std::string_view line);

  // Secret. One word for people to copy: "sat1CODE@ADDRESS,ADDRESS".
  const std::string& line() const { return line_; }
  const std::vector<std::string>& addresses() const { return addresses_; }

  // The public name of the invitation.
  std::uint64_t id() const { return key_.id().value; }
  // Members store these two. They are not enough to enrol.
  const core::Bytes& key_hash() const { return key_.hash(); }
  core::Bytes answer_key() const { return key_.secret_for("starling/satellite-answer/v1"); }
  // Signs, which takes about 1 ms.
  core::Result<core::Bytes> prove(core::BytesView binding) const;

 private:
  static core::Result<SatelliteInvitation> from(core::BytesView secret,
                                                std::vector<std::string> addresses);
  SatelliteInvitation(const NodeKey& key, std::string line, std::vector<std::string> addresses);

  NodeKey key_;
  std::string line_;
  std::vector<std::string> addresses_;
};

// The key_hash() of the invitation that has made `proof` for this binding; empty if there is none.
core::Bytes satellite_invitation_proved_by(core::BytesView proof, core::BytesView binding);

}
