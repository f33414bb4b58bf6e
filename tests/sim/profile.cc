#include "sim/profile.h"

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

}
