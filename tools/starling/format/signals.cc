#include "tools/starling/format/signals.h"

#include <csignal>

namespace starling::cli {

void handle_ending_signals(void (*handler)(int)) {
  std::signal(SIGINT, handler);
  std::signal(SIGTERM, handler);
  if (std::signal(SIGHUP, SIG_IGN) != SIG_IGN) std::signal(SIGHUP, handler);
}

}
