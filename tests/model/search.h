#pragma once
// Two ways to explore the states of a cluster: a breadth-first search of all states down to a
// depth, and one long random walk for each seed. Both stop at the first broken promise and return
// the actions that led to it.

#include <cstdint>
#include <string>
#include <vector>

#include "model/cluster.h"

namespace starling::model {

// Which actions are allowed, and how often in one history.
struct Bounds {
  int hosts = 3;
  int members = 3;
  int writes = 2;
  int erasures = 1;
  int amendments = 0;
  int cuts = 3;
  int power_losses = 0;
  int rests = 0;
  int losses = 0;
  int forgets = 0;
  bool removes_absent = false;  // Members are removed as absent instead, and may purge early.
  int restores = 0;
  int wipes = 0;
  int clones = 0;
  int checked_clones = 0;
  int clocks_ahead = 0;
  int together = 0;  // How often the clocks of most hosts are ahead together.
  int messages = 0;
  bool is_fine = true;           // Every message is a separate step.
  bool is_coarse = false;        // Hosts may talk and repair in one step.
  bool is_durable = false;       // Everything is synced immediately.
  std::vector<Action> before{};  // Actions at the beginning of each history.
  bool inherits = false;         // A walk tries Action::Kind::inherit after every other step.
  int window = 0;                // The tombstone window in cuts. It applies after `before`.
};

std::vector<Action> enabled(const Cluster& cluster, const Bounds& bounds);

struct Outcome {
  std::string broken;  // The broken promise; empty: none.
  std::vector<Action> way;
  std::uint64_t states = 0;  // Number of different states.
  std::uint64_t steps = 0;
  int depth = 0;  // All states down to this depth were visited.
};

Outcome search_all(const Bounds& bounds, int depth_max, std::uint64_t states_max);
Outcome walk(const Bounds& bounds, std::uint64_t seed, int steps);

// Describes the history step by step, with the state after each step.
std::string tell(const Bounds& bounds, const std::vector<Action>& way);
// Removes steps from a history that breaks a promise, as long as it still breaks one.
std::vector<Action> shorten(const Bounds& bounds, std::vector<Action> way);
// The promise that the history breaks; empty: none.
std::string replay(const Bounds& bounds, const std::vector<Action>& way);

}
