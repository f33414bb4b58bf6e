#pragma once
// The verdict on the first line of `starling status`. Pure.

#include <string>
#include <vector>

#include "api/monitor.h"
#include "api/status.h"
#include "tools/starling/format/output.h"

namespace starling::cli {

struct StatusVerdict {
  std::string label;  // OK, READY, WARNING, PROBLEM or NOT READY.
  std::string text;   // Escaped.
  Paint paint = Paint::bad;
};

// `findings` are those that `doctor` and `top` show. They are empty if they could not be read, and
// the verdict is then never OK.
StatusVerdict status_verdict(const api::Status& status, const std::vector<api::Finding>& findings);

}
