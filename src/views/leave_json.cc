#include "views/leave_json.h"

#include "views/json_parts.h"

namespace starling::views {
namespace {

const char* leave_state_name(node::LeaveState state) {
  switch (state) {
    case node::LeaveState::none:
      break;
    case node::LeaveState::handing_over:
      return "handing_over";
    case node::LeaveState::failed:
      return "failed";
    case node::LeaveState::awaiting_removal:
      return "awaiting_removal";
    case node::LeaveState::removed:
      return "removed";
  }
  return "none";
}

}

std::string leave_json(const node::Status& status) {
  const auto& leave = status.leave;
  return dump({{"type", "leave"},
               {"id", core::to_text(status.id)},
               {"state", leave_state_name(leave.state)},
               {"receiver", leave.receiver.empty() ? Json{} : Json(leave.receiver)},
               {"records_sent", status.counters.rumours_sent + status.counters.exchanged_out},
               {"accepts_writes", status.refuses_writes.empty()},
               {"text", leave.text}});
}

}
