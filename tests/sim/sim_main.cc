// Runs one simulation and prints its plan, its result and broken promises. With --runs N, runs N
// seeds from --seed on and prints only the runs that broke a promise.
//
//   starling_sim --seed N [--runs N] [--nodes N] [--seconds S] [--verbose]
//   starling_sim --scene NAME --nodes N: a large cluster, see scenes.h

#include <sys/resource.h>

#include <charconv>
#include <chrono>
#include <cstdio>
#include <format>
#include <optional>
#include <string_view>

#include "core/guards.h"
#include "core/limits.h"
#include "sim/scenes.h"
#include "sim/world.h"

// For jemalloc. Each event concerns another host, so its memory is far from that of the last one.
// With huge pages a large scene takes a third less time.
extern "C" {
const char* malloc_conf = "thp:always,metadata_thp:always";
}

namespace {

std::optional<std::uint64_t> number_of(std::string_view text) {
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return number;
}

int usage() {
  std::fputs(
      "usage: starling_sim --seed N [--runs N] [--nodes 2..200] [--seconds 7..3600] [--verbose]\n"
      "                    [--only TEXT]: only the runs whose plan contains this text\n"
      "       starling_sim --scene NAME [--nodes 10..5120] [--seed N] [--seconds S] [--loss "
      "PERCENT]\n"
      "                    [--records N] [--hosts-per-site N]\n"
      "scenes:\n",
      stderr);
  for (const auto& scene : starling::sim::scenes()) {
    std::fputs(std::format("  {:<8} {}\n", scene.name, scene.what).c_str(), stderr);
  }
  return 2;
}

starling::sim::RunStats sum;

bool run(const starling::sim::PlanOptions& options, bool story, bool tells_all) {
  const auto plan = starling::sim::make_plan(options);
  const auto outcome = starling::sim::World{plan, story}.run();
  const bool has_passed = outcome.violations.empty();
  sum.conflicts += outcome.stats.conflicts;
  sum.false_conflicts += outcome.stats.false_conflicts;
  if (!tells_all && has_passed) return true;
  std::printf("%s%s%s\nrepeat: %s\n", plan.text().c_str(), outcome.text().c_str(),
              has_passed ? "passed" : "FAILED", outcome.repeat().c_str());
  return has_passed;
}

bool play(const starling::sim::Scene& scene, const starling::sim::SceneOptions& options) {
  std::fputs(std::format("{} nodes, {} % loss, seed {}: {}\n", options.hosts,
                         options.loss_per_1000 / 10, options.seed, scene.what)
                 .c_str(),
             stdout);
  std::fflush(stdout);
  const auto began = std::chrono::steady_clock::now();
  const auto report = scene.play(options);
  rusage used{};
  getrusage(RUSAGE_SELF, &used);
  std::printf(
      "%s%s, in %ld s of processor time (%.0f s of wall time) and %ld MB\n", report.text().c_str(),
      report.has_passed() ? "passed" : "FAILED", used.ru_utime.tv_sec + used.ru_stime.tv_sec,
      starling::sim::seconds_of(std::chrono::steady_clock::now() - began), used.ru_maxrss / 1000);
  return report.has_passed();
}

}

int main(int count, char** arguments) {
  starling::sim::PlanOptions options;
  const starling::sim::Scene* scene = nullptr;
  starling::sim::SceneOptions of_scene;
  bool story = false;
  std::string_view only;
  std::uint64_t runs = 1;
  for (int i = 1; i < count; ++i) {
    const std::string_view name = arguments[i];
    if (name == "--verbose") {
      story = true;
      continue;
    }
    if (name == "--only" && i + 1 < count) {
      only = arguments[++i];
      continue;
    }
    if (name == "--scene" && i + 1 < count) {
      scene = starling::sim::scene_called(arguments[++i]);
      if (scene == nullptr) return usage();
      continue;
    }
    const auto number = i + 1 < count ? number_of(arguments[++i]) : std::nullopt;
    if (!number) return usage();
#ifdef STARLING_GUARDS_CAN_BE_LEFT_OUT
    if (name == "--without") {  // The number of a guard in core/guards.h.
      starling::core::left_out = static_cast<starling::core::Guard>(*number);
      continue;
    }
#endif
    if (name == "--seed") {
      options.seed = of_scene.seed = *number;
    } else if (name == "--runs" && *number > 0) {
      runs = *number;
    } else if (name == "--nodes" && *number >= 2 &&
               *number <= starling::core::limits::roster_members_max) {
      options.hosts = of_scene.hosts = *number;
    } else if (name == "--seconds" && *number >= 7 && *number <= 3600) {
      options.trouble = of_scene.lasts = std::chrono::seconds{*number};
    } else if (name == "--loss" && *number <= 50) {
      of_scene.loss_per_1000 = *number * 10;
    } else if (name == "--records" && *number > 0) {
      of_scene.records = *number;
    } else if (name == "--hosts-per-site") {
      of_scene.hosts_per_site = *number;
    } else {
      return usage();
    }
  }
  if (scene != nullptr) return of_scene.hosts < 10 ? usage() : play(*scene, of_scene) ? 0 : 1;
  if (options.hosts > starling::sim::plan_hosts_max) return usage();
  if (runs == 1) return run(options, story, true) ? 0 : 1;
  std::uint64_t failed = 0;
  for (std::uint64_t left = runs; left > 0; ++options.seed) {
    if (!only.empty() && !starling::sim::make_plan(options).text().contains(only)) continue;
    failed += run(options, story, false) ? 0 : 1;
    std::fflush(stdout);
    --left;
  }
  std::printf("%llu of %llu runs broke a promise; %llu conflicts, %llu of them false\n",
              static_cast<unsigned long long>(failed), static_cast<unsigned long long>(runs),
              static_cast<unsigned long long>(sum.conflicts),
              static_cast<unsigned long long>(sum.false_conflicts));
  return failed == 0 ? 0 : 1;
}
