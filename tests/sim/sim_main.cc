// Runs one simulation and prints its plan, its result and broken promises. With --runs or
// --minutes, runs the seeds from --seed on and prints only the runs that broke a promise. Both end
// with the exemptions that were used, and one line that sums up.
//
//   starling_sim --seed N [--runs N] [--minutes M] [--nodes N|A-B] [--seconds S] [--verbose]
//   starling_sim --scene NAME --nodes N: a large cluster, see scenes.h
//   starling_sim --votes --seed N [--runs N]: decisions under attack, see votes.h
//   starling_sim --queues --seed N [--runs N]: lists and streams, see queues.h

#include <sys/resource.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdio>
#include <format>
#include <optional>
#include <string_view>

#include "core/limits.h"
#include "sim/queues.h"
#include "sim/scenes.h"
#include "sim/votes.h"
#include "sim/world.h"
#include "support/guards.h"

// For jemalloc. Each event concerns another host, so its memory is far from that of the last one.
// With huge pages a large scene takes a third less time.
extern "C" {
const char* malloc_conf = "thp:always,metadata_thp:always";
}

// Hosts keep their keys in real files, which no simulated fault touches. Waiting for the real disk
// would only cost time.
extern "C" int fsync(int) { return 0; }

namespace {

template <typename Number = std::uint64_t>
std::optional<Number> number_of(std::string_view text) {
  Number number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return number;
}

int usage() {
  std::fputs(
      "usage: starling_sim --seed N [--runs N] [--nodes 2..200] [--seconds 7..3600] [--verbose]\n"
      "                    [--nodes A-B]: each seed draws its number of hosts; 2-9 unless set\n"
      "                    [--minutes M]: begins no further run after this time\n"
      "                    [--steady]: writers never pause, and progress is judged meanwhile\n"
      "                    [--star]: two offices, and sites of one to three hosts behind routers\n"
      "                    [--pairs]: a third of the writes wait for a second host\n"
      "                    [--streams]: small ranges are streamed, and stored keys have a filter\n"
      "                    [--no-history]: hosts keep none, and nothing is undone\n"
      "                    [--show EXEMPTION]: also prints the runs that use it\n"
      "                    [--only TEXT]: only the runs whose plan contains this text\n"
      "       starling_sim --scene NAME [--nodes 10..5120] [--seed N] [--seconds S] [--loss "
      "PERCENT]\n"
      "                    [--records N] [--hosts-per-site N]\n"
      "       starling_sim --votes --seed N [--runs N]: decisions against a lying voter\n"
      "       starling_sim --queues --seed N [--runs N]: lists and streams through outages\n"
      "scenes:\n",
      stderr);
  for (const auto& scene : starling::sim::scenes()) {
    std::fputs(std::format("  {:<8} {}\n", scene.name, scene.what).c_str(), stderr);
  }
  return 2;
}

struct Series {
  std::optional<std::uint64_t> runs;
  std::optional<double> minutes;
  std::vector<std::string_view> only;
  std::string_view shown;  // The name of an exemption.
  bool has_story = false;
};

bool run(starling::sim::PlanOptions options, const Series& series) {
  using starling::sim::seconds_of;
  const auto runs_max = series.runs.value_or(series.minutes ? ~std::uint64_t{0} : 1);
  const auto has_time = [&, began = std::chrono::steady_clock::now()] {
    return !series.minutes ||
           seconds_of(std::chrono::steady_clock::now() - began) < *series.minutes * 60;
  };
  const auto seconds =
      options.trouble.count() == 0 ? "" : std::format(" --seconds {}", seconds_of(options.trouble));
  const auto first = options.seed;
  starling::sim::Tally tally;
  std::uint64_t runs = 0;
  std::uint64_t failed = 0;
  for (; runs == 0 || (runs < runs_max && has_time()); ++options.seed) {
    const auto plan = starling::sim::make_plan(options);
    if (!std::ranges::all_of(series.only, [&](auto text) { return plan.text().contains(text); })) {
      constexpr std::uint64_t searched_max = 100'000;
      if (runs > 0 || options.seed - first < searched_max) continue;
      std::puts("FAILED: no plan contains the text of --only; a single run prints its plan");
      return false;
    }
    const auto outcome = starling::sim::World{plan, series.has_story}.run();
    tally += outcome.tally;
    ++runs;
    const bool has_passed = outcome.violations.empty();
    if (!has_passed) ++failed;
    const bool is_shown = !series.shown.empty() && outcome.tally.text().contains(series.shown);
    if (has_passed && runs_max > 1 && !series.has_story && !is_shown) continue;
    std::printf("%s%srepeat: %s%s\n", plan.text().c_str(), outcome.text().c_str(),
                outcome.repeat().c_str(), seconds.c_str());
    std::fflush(stdout);
  }
  const bool has_passed = failed == 0 && tally.broken_ceilings() == 0;
  std::fputs(std::format("{}{}: {} of {} runs broke a promise (seeds {} to {}); {}\n", tally.text(),
                         has_passed ? "passed" : "FAILED", failed, runs, first, options.seed - 1,
                         tally.summary())
                 .c_str(),
             stdout);
  return has_passed;
}

// `play` returns the promises that a seed has broken. `summary` ends the last line.
bool run_seeds(std::uint64_t first, std::uint64_t runs, const auto& play, const auto& summary) {
  std::uint64_t failed = 0;
  for (auto seed = first; seed - first < runs; ++seed) {
    const auto broken = play(seed);
    if (!broken.empty()) ++failed;
    for (const auto& promise : broken)
      std::puts(std::format("seed {} VIOLATED: {}", seed, promise).c_str());
  }
  std::puts(std::format("{}: {} of {} runs broke a promise (seeds {} to {}); {}",
                        failed == 0 ? "passed" : "FAILED", failed, runs, first, first + runs - 1,
                        summary())
                .c_str());
  return failed == 0;
}

bool run_votes(std::uint64_t first, std::uint64_t runs) {
  std::uint64_t decisions = 0;
  std::uint64_t anew = 0;
  const auto play = [&](std::uint64_t seed) {
    const auto outcome = starling::sim::play_votes(seed);
    decisions += outcome.decisions;
    if (outcome.has_begun_anew) ++anew;
    return outcome.broken;
  };
  return run_seeds(first, runs, play, [&] {
    return std::format("{} decisions under attack; {} runs needed --anew", decisions, anew);
  });
}

bool run_queues(std::uint64_t first, std::uint64_t runs) {
  starling::sim::QueueOutcome all;
  const auto play = [&](std::uint64_t seed) {
    const auto outcome = starling::sim::play_queues(seed);
    all.entries_read += outcome.entries_read;
    all.jobs_popped += outcome.jobs_popped;
    all.waits_seen += outcome.waits_seen;
    return outcome.broken;
  };
  return run_seeds(first, runs, play, [&] {
    return std::format("{} entries read, {} jobs popped, {} reads beside waiting entries",
                       all.entries_read, all.jobs_popped, all.waits_seen);
  });
}

// Reads "A-B".
bool set_hosts(starling::sim::PlanOptions& options, std::string_view range) {
  const auto dash = range.find('-');
  options.hosts_min = number_of(range.substr(0, dash)).value_or(0);
  options.hosts_max = number_of(range.substr(dash + 1)).value_or(0);
  return 2 <= options.hosts_min && options.hosts_min <= options.hosts_max &&
         options.hosts_max <= starling::sim::plan_hosts_max;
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
  starling::sim::PlanOptions options{.has_history = true};
  const starling::sim::Scene* scene = nullptr;
  starling::sim::SceneOptions of_scene;
  Series series;
  bool needs_scene = false;
  decltype(&run_votes) run_apart = nullptr;
  for (int i = 1; i < count; ++i) {
    const std::string_view name = arguments[i];
    if (name == "--verbose") {
      series.has_story = true;
      continue;
    }
    if (name == "--no-history") {
      options.has_history = false;
      continue;
    }
    if (name == "--votes" || name == "--queues") {
      run_apart = name == "--votes" ? run_votes : run_queues;
      continue;
    }
    if (name == "--streams") {
      options.has_streams = true;
      continue;
    }
    if (name == "--pairs") {
      options.has_pairs = true;
      continue;
    }
    if (name == "--star") {
      options.is_star = true;
      continue;
    }
    if (name == "--steady") {
      options.is_steady = true;
      continue;
    }
    if (name == "--only" && i + 1 < count) {
      series.only.emplace_back(arguments[++i]);
      continue;
    }
    if (name == "--show" && i + 1 < count) {
      series.shown = arguments[++i];
      if (!std::ranges::contains(starling::sim::exemptions(), series.shown,
                                 &starling::sim::Terms::name))
        return usage();
      continue;
    }
    if (name == "--minutes" && i + 1 < count) {
      series.minutes = number_of<double>(arguments[++i]);
      if (!(series.minutes >= 0.0)) return usage();
      continue;
    }
    if (name == "--nodes" && i + 1 < count && std::string_view{arguments[i + 1]}.contains('-')) {
      if (!set_hosts(options, arguments[++i])) return usage();
      continue;
    }
    if (name == "--scene" && i + 1 < count) {
      scene = starling::sim::scene_called(arguments[++i]);
      if (scene == nullptr) return usage();
      continue;
    }
    const auto number = i + 1 < count ? number_of(arguments[++i]) : std::nullopt;
    if (!number) return usage();
    if (name == "--without") {  // The number of a guard in core/guards.h.
      if (*number >= static_cast<std::uint64_t>(starling::core::Guard::last_of_them))
        return usage();
      starling::core::left_out = static_cast<starling::core::Guard>(*number);
      continue;
    }
    needs_scene |= name == "--loss" || name == "--records" || name == "--hosts-per-site";
    if (name == "--seed") {
      options.seed = of_scene.seed = *number;
    } else if (name == "--runs" && *number > 0) {
      series.runs = *number;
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
  if (run_apart != nullptr) return run_apart(options.seed, series.runs.value_or(1)) ? 0 : 1;
  if (scene != nullptr) return of_scene.hosts < 10 ? usage() : play(*scene, of_scene) ? 0 : 1;
  if (needs_scene || options.hosts > starling::sim::plan_hosts_max) return usage();
  return run(options, series) ? 0 : 1;
}
