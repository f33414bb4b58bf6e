#include "resp/dispatch/monitor_feed.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstdint>
#include <string>

#include "resp/dispatch/command.h"
#include "resp/limits.h"
#include "text/encoding.h"

namespace starling::resp {
namespace {

// With the escapes that an inline command may have.
void append_quoted(std::string& line, core::BytesView word) {
  constexpr std::string_view special = "\\\"\n\r\t\a\b";
  constexpr std::string_view letters = "\\\"nrtab";
  line += " \"";
  for (const char byte : word.substr(0, limits::monitored_word_bytes_max)) {
    if (const auto at = special.find(byte); at != special.npos) {
      line += {'\\', letters[at]};
    } else if (byte < ' ' || byte > '~') {
      line += "\\x" + text::to_hex({&byte, 1});
    } else {
      line += byte;
    }
  }
  if (word.size() > limits::monitored_word_bytes_max)
    line += fmt::format("... ({} bytes)", word.size());
  line += '"';
}

}

void show_to_monitors(Service& service, const Request& request, std::string_view source) {
  const auto& command = *request.command;
  // Commands of Starling may carry an invitation.
  if (command.has(flag_admin) || command.has(flag_unmonitored)) return;
  const auto ms = std::max<std::int64_t>(service.world.now().wall.ms, 0);
  auto line = fmt::format("{}.{:03}000 [{} {}]", ms / 1000, ms % 1000, request.database, source);
  const auto& words = request.arguments;
  std::size_t at = 0;
  for (; at < words.size() && line.size() < limits::monitored_line_bytes_max; ++at) {
    const bool is_secret = at > 0 && command.has(flag_no_auth);
    append_quoted(line, is_secret ? core::BytesView{"(redacted)"} : words[at]);
  }
  if (at < words.size()) append_quoted(line, fmt::format("... ({} words)", words.size()));
  service.subscriptions.hold_for_monitors(line);
}

}
