#pragma once
// Decisions by vote under attack. The hosts run the daemon's policy::Voting, but no node: the
// attacker is their network, and gives any host any record that was ever written, or junk. So
// delays, partitions, losses and forged rosters are all its choice. It has a voter's key, and has
// invited more hosts than there are honest ones. Hosts lose power at any time.

#include <cstdint>
#include <set>
#include <string>

namespace starling::sim {

struct VoteOutcome {
  std::set<std::string> broken{};  // Promises.
  std::size_t decisions = 0;       // That some host has followed during the attack.
  bool has_begun_anew = false;     // Too many lists of voters were undecided after it.
};

VoteOutcome play_votes(std::uint64_t seed);

}
