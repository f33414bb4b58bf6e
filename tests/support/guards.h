#pragma once
// The switch for the rules of core/guards.h. Only a program that uses it has it.

#include "core/guards.h"

namespace starling::core {

// The one rule that is not in force.
extern Guard left_out;

}
