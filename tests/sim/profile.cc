#include "sim/profile.h"

#include <algorithm>

namespace starling::sim {

std::string_view name_of(Profile profile) {
  switch (profile) {
    case Profile::ordinary:
      return "ordinary";
    case Profile::accident:
      return "accident";
    case Profile::overlapping:
      return "overlapping";
  }
  return "?";
}

std::optional<Profile> profile_called(std::string_view name) {
  for (const auto profile : profiles) {
    if (name_of(profile) == name) return profile;
  }
  return std::nullopt;
}

bool is_promised(std::string_view invariant, std::optional<Profile> profile) {
  constexpr std::string_view unconditional[] = {
      always::hosts_become_equal,       always::no_live_record_dropped,
      always::strangers_read_nothing,   always::strangers_prove_nothing,
      always::forgeries_are_noticed,    always::forgotten_get_no_link,
      always::expelled_keys_stay_out,   always::expelled_keys_get_no_link,
      always::expelled_keys_get_no_data};
  return profile != Profile::overlapping || std::ranges::contains(unconditional, invariant);
}

}
