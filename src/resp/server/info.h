#pragma once
// The text of INFO: sections of `name:value` lines, as monitoring tools and GUIs read them.

#include <string>

#include "resp/dispatch/service.h"

namespace starling::resp {

// `words`: the sections asked for; none means the default ones. Unknown sections are ignored.
std::string info_text(Service& service, std::span<const core::Bytes> words);

}
