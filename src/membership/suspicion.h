#pragma once
// Computes how long a member stays suspect before it is declared dead. The timeout starts long and
// shrinks with each witness that independently confirms the suspicion. This file contains no
// timers, only integer versions of the Lifeguard formulae used by hashicorp/memberlist.
//
//   longest ──first witness──▶ … ──last witness──▶ shortest
//   duration = longest − (longest − shortest) · log(witnesses + 1) / log(wanted + 1)

#include <cstdint>
#include <vector>

#include "core/ids.h"
#include "core/time.h"
#include "membership/options.h"

namespace starling::membership {

// log2(n) in units of 2^-16; `n` must be above 0.
std::int64_t log2_fixed(std::uint64_t n);

struct SuspicionOptions {
  core::Duration shortest;
  core::Duration longest;
  std::size_t wanted;  // More witnesses than this do not shorten the time.
};

// For a group of `members`, including the suspect and this node.
SuspicionOptions suspicion_for(std::size_t members, const MembershipOptions& options);

class Suspicion {
 public:
  Suspicion(core::NodeId accuser, SuspicionOptions options, core::Instant now);

  // `witness` suspects the same member. Returns true when the witness is new and the claim is worth
  // passing on. The accuser never counts: its own accusation may come back to us.
  bool confirm(core::NodeId witness);
  // Restarts the timeout after the suspect was heard from.
  void restart(core::Instant now) { since_ = now; }

  core::Instant since() const { return since_; }
  core::Instant deadline() const;
  core::NodeId accuser() const { return witnesses_.front(); }

 private:
  SuspicionOptions options_;
  core::Instant since_;
  std::vector<core::NodeId> witnesses_;  // The first is the accuser, which does not count.
};

}
