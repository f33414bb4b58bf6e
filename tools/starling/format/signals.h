#pragma once
// The signals with which a user or a lost terminal ends a command.

namespace starling::cli {

// Installs `handler` for SIGINT and SIGTERM, and for SIGHUP unless that is ignored, as under nohup.
void handle_ending_signals(void (*handler)(int));

}
