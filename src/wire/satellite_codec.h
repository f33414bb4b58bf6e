#pragma once
// Encodes and decodes the messages between a satellite and its upstream. The specification is
// schema/satellite.capnp. Decoders are safe on arbitrary input, as those of codec.h are. They check
// sizes and the encoding of keys, but not whether a key is in the scope.

#include <cstdint>
#include <string>

#include "core/bytes.h"
#include "core/result.h"
#include "satellite/admission.h"
#include "satellite/messages.h"

namespace starling::wire {

inline constexpr std::uint16_t satellite_protocol_version = 1;

// The first message of a satellite, or of a host that wants to become one.
struct SatelliteHello {
  std::uint16_t version = satellite_protocol_version;
  std::uint16_t digest_version = 0;
  std::uint64_t run = 0;  // A random number, new in each process of the sender.
  std::string release{};
  // These two are set only to enrol.
  core::Bytes invitation_proof{};  // See identity::SatelliteInvitation::prove.
  std::string wanted_name{};

  friend bool operator==(const SatelliteHello&, const SatelliteHello&) = default;
};

struct SatelliteAnswer {
  core::Bytes proof{};  // See identity::token_answer. Empty if the member cannot make it.
  satellite::Refusal refusal = satellite::Refusal::none;
  // The rest is empty in a refusal.
  satellite::Grant grant{};
  core::Bytes digest_key{};  // See merkle::DigestKey::stored.
  std::string upstream_name{};
  std::uint64_t process = 0;  // See node::SatelliteLinkUp.
  core::Bytes secret{};       // Only for a host that enrols.

  friend bool operator==(const SatelliteAnswer&, const SatelliteAnswer&) = default;
};

core::Bytes encode_satellite_hello(const SatelliteHello& hello);
core::Result<SatelliteHello> decode_satellite_hello(core::BytesView bytes);

core::Bytes encode_satellite_answer(const SatelliteAnswer& answer);
// Unless it is a refusal, it has a valid name and digest key, and its scope passes its check.
core::Result<SatelliteAnswer> decode_satellite_answer(core::BytesView bytes);

core::Bytes encode_satellite_request(const satellite::Request& request);
core::Result<satellite::Request> decode_satellite_request(core::BytesView bytes);

core::Bytes encode_satellite_reply(const satellite::Reply& reply);
core::Result<satellite::Reply> decode_satellite_reply(core::BytesView bytes);

}
