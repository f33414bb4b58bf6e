#pragma once
// A profile stands for one class of the fault model in deploy/manual/guarantees.md. It determines
// which faults a plan contains, which exemptions are allowed, and which violations fail a run.

#include <optional>
#include <string_view>

namespace starling::sim {

// In order of severity.
enum class Profile {
  ordinary,     // No accident. The cluster must recover without an operator.
  accident,     // Exactly one accident, on top of ordinary faults.
  overlapping,  // Further accidents before the first one is resolved.
};
inline constexpr Profile profiles[] = {Profile::ordinary, Profile::accident, Profile::overlapping};

// The argument of --faults.
std::string_view name_of(Profile profile);
std::optional<Profile> profile_called(std::string_view name);

}
