#pragma once
// Error messages for Redis commands that Starling does not support. Each gives a reason or suggests
// an alternative.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "core/bytes.h"
#include "core/time.h"
#include "reports/measurements.h"

namespace starling::resp {

// The error text for a command name, ignoring case; none when there is no specific reason.
std::optional<std::string> why_unsupported(core::BytesView name);

// Whether Redis has this command or "container|subcommand", which has no row. In lower case.
bool is_missing_command(std::string_view name);

// `names` has a space before and after each name.
bool is_among(std::string_view names, std::string_view name);

// Counts the unsupported commands that clients have sent, for `starling doctor`.
class UnsupportedCommands {
 public:
  // `command`: a name, or "container|subcommand".
  void note(core::BytesView command, core::Instant now);
  // Returns the commands seen in the last hour. A command's count resets after an hour without it.
  reports::Named recent(core::Instant now) const;

 private:
  struct Seen {
    std::uint64_t count = 0;
    core::Instant last_at{};

    bool is_old(core::Instant now) const;
  };
  std::map<std::string, Seen> by_name_;
};

}
