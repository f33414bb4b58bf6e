#pragma once
// The switch for the rules of core/guards.h. Only a program that uses it has it.

#include "core/guards.h"

namespace starling::core {

// The one rule that is not in force.
extern Guard left_out;

// False for the rules that only the patches of mutants.py break, unless this program has them.
static inline bool can_leave_out([[maybe_unused]] Guard rule) {
#ifdef STARLING_MUTANTS
  return true;
#else
  using enum Guard;
  return rule != share_per_generation && rule != delete_leaves_ttl && rule != longest_generation &&
         rule != expire_all && rule != trim_leaves_floor && rule != id_on_arrival;
#endif
}

}
