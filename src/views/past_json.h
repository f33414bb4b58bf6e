#pragma once
// The replies to `STARLING PAST` and `STARLING UNDO`. Field names are interface.

#include <string>
#include <vector>

#include "node/api/local_api.h"
#include "views/json.h"

namespace starling::views {

// One object for each entry of the page, then one of the type "page". That one has the cursor, the
// node's time, the reach, any obstacle, and the counts of an undo. Without `lists_plans`, an undo
// lists only the keys that are not kept.
std::vector<std::string> past_json(const node::PastPage& past, const node::Status& status,
                                   bool lists_plans);

}
