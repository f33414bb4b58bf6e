#pragma once
// A minimal node that serves the contents of a backup to `starling diff`. It has no peers, admin
// port or log.

#include <functional>
#include <string>

#include "core/result.h"

namespace starling::app {

// Serves the store that link_backup() has made in `folder`, on a unix socket there, until SIGTERM
// or SIGINT. Calls `on_started` with the path of the socket once it handles these signals. Call it
// once, and end the process without running destructors: threads may still wait for the disk.
core::Result<void> serve_backup(const std::string& folder, const std::string& version,
                                const std::function<void(const std::string&)>& on_started);

}
