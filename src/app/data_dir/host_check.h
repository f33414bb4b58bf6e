#pragma once
// Notices at a start that the data directory is a copy, or is on another host. The original may
// still write under the same id, so the store must take a new one first.
//
//   host.birth   an empty file; copying it gives it a new birth time
//   host         that birth time and the setting `host_id`, as they were at the last start
//
// Whatever cannot be read counts as unchanged, because each new id costs the operator a `forget`.

#include <functional>
#include <string>

#include "core/result.h"

namespace starling::app {

// Blocks. Calls `on_moved` with the evidence, if there is any. Only after that has succeeded does
// it remember the present host, so a crash in between repeats the call.
core::Result<void> check_host(
    const std::string& data_dir, const std::string& host_id,
    const std::function<core::Result<void>(const std::string&)>& on_moved);

}
