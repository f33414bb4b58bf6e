#pragma once
// Suggestions for mistyped names.

#include <span>
#include <string>
#include <string_view>

namespace starling::config {

// "; did you mean NAME?" with the most similar of `names`; empty when none is similar enough.
std::string suggestion(std::string_view mistyped, std::span<const std::string> names);

}
