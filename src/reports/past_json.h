#pragma once
// The replies to `STARLING PAST` and `STARLING UNDO`; see api/past.h.

#include <string>
#include <vector>

#include "node/api/local_api.h"
#include "node/api/status.h"

namespace starling::reports {

// Returns one object per entry, followed by a "page" object with the cursor, the node's time, the
// extent of the history, any reason for refusal, and the undo counts. Unless `lists_plans` is set,
// an undo lists only the keys whose history was not kept.
std::vector<std::string> past_json(const node::PastPage& past, const node::Status& status,
                                   bool lists_plans);

}
