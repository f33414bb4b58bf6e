#pragma once
// Decides from the ledger whether a query can be answered exactly.

#include <optional>

#include "history/query.h"

namespace starling::history {

// None: it can. Lists and counts of changes show what is kept, so no time hinders them.
std::optional<Obstacle> obstacle_to(const Query& query, const Circumstances& node,
                                    const Reach& reach);

}
