#pragma once
// Detects at startup that the data directory was copied or moved to another host. The original node
// may still be writing under the same id, so the store must take a new id before it is used.
//
//   host.birth   an empty file; copying it, or mounting a new overlay, gives it a new birth time
//   host         that birth time and the setting `host_id`, as they were at the last start
//
// Anything unreadable is treated as unchanged, because every new id leaves the operator with an old
// one to forget.

#include <functional>
#include <string>

#include "core/result.h"

namespace starling::app {

struct Move {
  std::string evidence;
  bool is_elsewhere = false;  // `host_id` has changed.
  bool is_ephemeral = false;  // The directory is in RAM or on a new overlay.
};

// Blocks. Calls `on_moved` with the evidence, if there is any. Only after that has succeeded does
// it remember the present host, so a crash in between repeats the call.
core::Result<void> check_host(const std::string& data_dir, const std::string& host_id,
                              const std::function<core::Result<void>(const Move&)>& on_moved);

}
