#include "core/guards.h"

namespace starling::core {

// Weak, so that the tests of guards link the same object files as the daemon.
[[gnu::weak]] bool holds(Guard) { return true; }

}
