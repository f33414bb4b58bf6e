#include "resp/dispatch/monitor_feed.h"

#include <algorithm>
#include <cstdint>
#include <string>

#include "resp/dispatch/command.h"
#include "resp/limits.h"

namespace starling::resp {
namespace {

// With the escapes that an inline command may have.
void append_quoted(std::string& line, core::BytesView word) {
  constexpr std::string_view special = "\\\"\n\r\t\a\b";
  constexpr std::string_view letters = "\\\"nrtab";
  constexpr std::string_view digits = "0123456789abcdef";
  line += " \"";
  for (const char byte : word.substr(0, limits::monitored_word_bytes_max)) {
    if (const auto at = special.find(byte); at != special.npos) {
      line += {'\\', letters[at]};
    } else if (byte < ' ' || byte > '~') {
      line += {'\\', 'x', digits[byte >> 4 & 15], digits[byte & 15]};
    } else {
      line += byte;
    }
  }
  if (word.size() > limits::monitored_word_bytes_max)
    line += "... (" + std::to_string(word.size()) + " bytes)";
  line += '"';
}

}

void show_to_monitors(Service& service, const Request& request, std::string_view source) {
  const auto& command = *request.command;
  // Commands of Starling may carry an invitation.
  if (command.has(flag_admin) || command.has(flag_unmonitored)) return;
  const auto ms = std::max<std::int64_t>(service.world.now().wall.ms, 0);
  auto line = std::to_string(ms / 1000) + "." + std::to_string(1000 + ms % 1000).substr(1) +
              "000 [" + std::to_string(request.database) + " " + std::string{source} + "]";
  const auto& words = request.arguments;
  std::size_t at = 0;
  for (; at < words.size() && line.size() < limits::monitored_line_bytes_max; ++at) {
    const bool is_secret = at > 0 && command.has(flag_no_auth);
    append_quoted(line, is_secret ? core::BytesView{"(redacted)"} : words[at]);
  }
  if (at < words.size()) append_quoted(line, "... (" + std::to_string(words.size()) + " words)");
  service.subscriptions.hold_for_monitors(line);
}

}
