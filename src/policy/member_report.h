#pragma once
// The status report that each member publishes while any specification exists. It is a short text
// record that expires unless renewed. The text changes only when the member's state does, so an
// idle cluster stays idle.

#include <cstdint>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/result.h"
#include "policy/enforcer.h"

namespace starling::policy {

struct MemberReport {
  std::string program;  // The version of the member's program.
  struct Followed {
    std::string id;
    std::uint64_t version = 0;
    Result result = Result::unknown;   // Whether its score is at least the threshold.
    std::vector<std::string> failing;  // Names of checks.

    friend bool operator==(const Followed&, const Followed&) = default;
  };
  std::vector<Followed> followed;
  std::vector<Followed> refused;  // Documents that it would not meet.
  bool trusts_decision = false;

  friend bool operator==(const MemberReport&, const MemberReport&) = default;
};

MemberReport state_of(const Enforcer& enforcer, std::string program);

core::Bytes encode(const MemberReport& state);
// Fails with `malformed`. Unknown lines are ignored: a newer version may add some.
core::Result<MemberReport> decode_member_report(core::BytesView bytes);

}
