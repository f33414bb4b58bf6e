#pragma once
// Builds the INFO reply: sections of `name:value` lines in the format that Redis tools expect.

#include <string>

#include "resp/dispatch/service.h"

namespace starling::resp {

// `words`: the sections asked for; none means the default ones. Unknown sections are ignored.
std::string info_text(Service& service, std::span<const core::Bytes> words);

}
