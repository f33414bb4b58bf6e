#include "identity/satellite_invitation.h"

#include <utility>

#include "identity/invitation.h"
#include "identity/join_token.h"

namespace starling::identity {
namespace {

constexpr std::string_view satellite_line_head = "sat1";
// Anyone who poses as a member can test guesses offline.
constexpr std::size_t satellite_secret_bytes = 24;
constexpr auto satellite_proof_use = "starling/satellite-proof/v1";

}

SatelliteInvitation::SatelliteInvitation(const NodeKey& key, std::string line,
                                         std::vector<std::string> addresses)
    : key_{key}, line_{std::move(line)}, addresses_{std::move(addresses)} {}

core::Result<SatelliteInvitation> SatelliteInvitation::from(core::BytesView secret,
                                                            std::vector<std::string> addresses) {
  const auto key =
      STARLING_TRY(NodeKey::from_seed(hmac_sha256("starling/satellite-invitation/v1", secret)));
  auto line = InvitationLine{core::Bytes{secret}, addresses}.to_text(satellite_line_head);
  return SatelliteInvitation{key, std::move(line), std::move(addresses)};
}

core::Result<SatelliteInvitation> SatelliteInvitation::make(std::vector<std::string> addresses) {
  return from(random_bytes(satellite_secret_bytes), std::move(addresses));
}

bool SatelliteInvitation::is_one(std::string_view line) {
  // No token that Starling has generated contains an "@".
  return core::trimmed(line).starts_with(satellite_line_head) && line.contains('@');
}

core::Result<SatelliteInvitation> SatelliteInvitation::parse(std::string_view line) {
  auto parsed = InvitationLine::parse(line, satellite_line_head, satellite_secret_bytes);
  if (parsed) return from(parsed->content, std::move(parsed->addresses));
  return core::fail(core::Errc::malformed,
                    "the invitation is incomplete or invalid; copy the whole line printed by "
                    "starling satellites invite");
}

core::Result<core::Bytes> SatelliteInvitation::prove(core::BytesView binding) const {
  const auto signature = STARLING_TRY(key_.sign(binding, satellite_proof_use));
  return key_.public_key() + signature;
}

core::Bytes satellite_invitation_proved_by(core::BytesView proof, core::BytesView binding) {
  return key_proved_by(proof, binding, satellite_proof_use);
}

}
