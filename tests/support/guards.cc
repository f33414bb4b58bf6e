#include "support/guards.h"

namespace starling::core {

Guard left_out = Guard::none;

bool holds(Guard rule) { return rule != left_out; }

}
