#pragma once
// Suggestions for mistyped names.

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

namespace starling::config {

// The number of edits that turn `a` into `b`: insert, drop or replace a letter, or swap neighbours.
std::size_t edit_distance(std::string_view a, std::string_view b);

// "; did you mean NAME?" with the most similar of `names`; empty when none is similar enough.
std::string suggestion(std::string_view mistyped, std::span<const std::string> names);

}
