#pragma once
// The verdict on the first line of `starling status`. Pure.

#include <string>
#include <string_view>

#include "tools/starling/format/output.h"

namespace starling::cli {

struct StatusVerdict {
  std::string label;  // OK, READY, WARNING, PROBLEM or NOT READY.
  std::string text;   // Escaped.
  Paint paint = Paint::bad;
};

// Takes the replies to STARLING STATUS and STARLING MONITOR. The second has the findings that
// `doctor` and `top` show. It is empty if it could not be read, and the verdict is then never OK.
StatusVerdict status_verdict(std::string_view status_json, std::string_view monitor_json);

}
