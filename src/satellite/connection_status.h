#pragma once
// How a satellite's attempts to reach an upstream are going. MirrorStatus describes its data.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/time.h"
#include "pacing/traffic.h"
#include "satellite/admission.h"

namespace starling::satellite {

struct ConnectionFailure {
  // If several addresses have failed, the one with the last of these is reported.
  enum class Kind : std::uint8_t {
    none,
    unreachable,  // No connection, no answer, or the link was lost.
    outdated,     // The member's release does not know satellites.
    // The host there could not prove that it is a member. It has no document for this satellite or
    // invitation, because it lags or was restored, or it belongs to another cluster.
    unproven,
    dropped,  // The satellite has ended the link: see MirrorStatus::problem.
    refused,  // By a proven member: see `refusal`.
  };

  Kind kind = Kind::none;
  Refusal refusal = Refusal::none;
  std::string address{};
  std::string detail{};  // A clause that calls the host at `address` "it".
};

struct ConnectionStatus {
  enum class State : std::uint8_t {
    no_invitation,  // It is not enrolled, and needs `starling join`.
    enrolling,
    connecting,
    linked,
  };

  State state = State::no_invitation;
  std::string name{};                    // This satellite's. Empty until it is enrolled.
  std::vector<std::string> addresses{};  // Those that it tries.
  // With `no_invitation`: the satellite whose unsent writes have come here with its disk, if any.
  std::string backlog_of{};
  // These two describe the present link, or else the last one of this process.
  std::string upstream_name{};
  std::string upstream_address{};
  ConnectionFailure failure{};               // None while it is linked.
  std::optional<core::Duration> retry_in{};  // None while it is linked, or trying.
  pacing::Traffic traffic{};                 // In IP packets, since the start.
};

}
