#pragma once
// The reply to STARLING LEAVE.

#include <string>

#include "node/api/status.h"

namespace starling::views {

std::string leave_json(const node::Status& status);

}
