#pragma once
// The base class for operations, and the error messages for calls that the node refuses.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "core/limits.h"
#include "reports/json.h"
#include "resp/dispatch/command.h"

namespace starling::resp {

class AskingOperation : public Operation {
 protected:
  // The most bytes that one step of a scan returns. Most scans end after two steps, so memory for
  // two is counted from the start.
  static constexpr std::size_t scan_step_bytes =
      core::limits::scan_bytes_max / core::limits::concurrent_scans_max;
  static std::size_t held_by_scan(std::size_t gathered) {
    return std::max(gathered, scan_step_bytes) + scan_step_bytes;
  }

  explicit AskingOperation(Caller caller)
      : service_{caller.service}, reply_to_{caller.reply_to()} {}

  void ask_scan(core::Range range, std::size_t records, std::uint64_t cursor = 0);
  core::Hlc now();  // Node time.
  // The error text when the node refused the call or gave a reply of an unexpected type.
  std::string failure_of(const node::LocalReply& answer) const;
  // Ends the operation with an error.
  static Step fail(Reply& reply, core::BytesView text);

  Service& service_;
  const node::ReplyTo reply_to_;

 private:
  std::optional<std::int64_t> clock_lead_ms_;  // Cached after the first query.
};

// For a command that is open to clients, but looks at records that may no longer be live.
reports::Values values_for(Caller caller);

// Writes an error reply and returns null, for use in an OperationMaker.
std::nullptr_t refuse(Reply& reply, core::BytesView text);

// The error text for a refusal: "ERR starling is stopping", …
std::string text_of(const node::Refused& refused);

}
