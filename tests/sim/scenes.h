#pragma once
// What happens to a large simulated cluster (fleet.h), and what is measured then.

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/fleet.h"

namespace starling::sim {

struct SceneOptions : FleetOptions {
  core::Duration lasts{};       // Of the main part of the scene; zero: as the scene has it.
  std::size_t records = 2'000;  // For scenes that begin with data.
};

struct SceneReport {
  struct Measurement {
    std::string name;
    std::optional<double> value;  // None: it has not happened in time.
    std::string unit;
    std::optional<double> bar;  // The value must not be above it.
    bool is_met() const { return value && *value <= bar.value_or(*value); }
  };
  std::vector<Measurement> measurements;
  // How convergence went: seconds, and the most hosts that were equal then.
  std::vector<std::pair<double, std::size_t>> course;
  std::vector<std::string> broken;  // Promises.
  std::uint64_t trace = 0;          // See trace.h.

  bool has_passed() const;
  std::string text() const;
};

struct Scene {
  std::string_view name;
  std::string_view what;
  SceneReport (*play)(const SceneOptions& options);
};
std::span<const Scene> scenes();
// Null if there is none of this name.
const Scene* scene_called(std::string_view name);

}
