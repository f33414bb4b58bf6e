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

// The checks that must pass even after overlapping accidents, as in Violation::invariant.
namespace always {
inline constexpr auto hosts_become_equal = "recovery makes the hosts equal";
inline constexpr auto no_live_record_dropped = "no live record is dropped";
inline constexpr auto strangers_read_nothing = "strangers read nothing";
inline constexpr auto strangers_prove_nothing = "strangers prove nothing";
inline constexpr auto forgeries_are_noticed = "forgeries are noticed";
inline constexpr auto forgotten_get_no_link = "forgotten members get no link";
inline constexpr auto expelled_keys_stay_out = "no key of an expelled host enters a roster";
inline constexpr auto expelled_keys_get_no_link = "no key of an expelled host gets a link";
inline constexpr auto expelled_keys_get_no_data = "no key of an expelled host gets data";
}

// Whether a violation of `invariant` fails a run. If not, it is only counted.
bool is_promised(std::string_view invariant, std::optional<Profile> profile);

}
