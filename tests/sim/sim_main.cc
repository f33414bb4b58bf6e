// Runs one simulation and prints its plan, its result and broken promises. With --runs or
// --minutes, runs the seeds from --seed on and prints only the runs that broke a promise. Both end
// with the exemptions that were used, and one line that sums up.
//
//   starling_sim --seed N [--faults PROFILE] [--runs N] [--minutes M] [--nodes N|A-B] [--verbose]
//   starling_sim --scene NAME --nodes N: a large cluster, see scenes.h
//   starling_sim --votes --seed N [--runs N]: decisions under attack, see votes.h
//   starling_sim --queues --seed N [--runs N]: lists and streams, see queues.h

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <format>
#include <map>
#include <optional>
#include <set>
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
      "                    [--faults ordinary]: no accident, and no operator helps\n"
      "                    [--faults accident]: one accident on top of ordinary faults\n"
      "                    [--faults overlapping]: several; fails only on a crash, an outsider\n"
      "                        that gets in, a dropped record, or hosts that stay different\n"
      "                        (without --faults: any number of accidents, and all checks)\n"
      "                    [--nodes A-B]: each seed draws its number of hosts; 2-9 unless set\n"
      "                    [--window long|short|none]: the tombstone window; drawn unless set\n"
      "                    [--minutes M]: begins no further run after this time\n"
      "                    [--steady]: writers never pause, and progress is judged meanwhile\n"
      "                    [--star]: two offices, and sites of one to three hosts behind routers\n"
      "                    [--pairs]: a third of the writes wait for a second host\n"
      "                    [--metered]: the hosts are on two LANs, or each on its own\n"
      "                    [--roles]: host 0 is configured as a hub, and the others as spokes\n"
      "                    [--streams]: small ranges are streamed, and stored keys have a filter\n"
      "                    [--satellites 1..16]: they mirror some prefixes, and have faults\n"
      "                    [--no-history]: hosts keep none, and nothing is undone\n"
      "                    [--no-dead-data]: no sessions, small disks or closures\n"
      "                    [--show EXEMPTION]: also prints the runs that use it\n"
      "                    [--show counted]: also prints violations that are only counted\n"
      "                    [--only TEXT]: only the runs whose plan contains this text\n"
      "       starling_sim --scene NAME [--nodes 10..5120] [--seed N] [--seconds S] [--loss "
      "PERCENT]\n"
      "                    [--records N] [--hosts-per-site N]\n"
      "       starling_sim --votes --seed N [--runs N]: decisions against a lying voter\n"
      "       starling_sim --queues --seed N [--runs N]: lists and streams through outages\n"
      "                    [--satellites 1..16] [--verbose]: satellites mirror these and large "
      "keys\n"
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
  std::string_view shown;  // The name of an exemption, or "counted".
  bool has_story = false;
};

// The results of a series so far.
struct Totals {
  std::uint64_t runs = 0;
  std::uint64_t failed = 0;
  std::uint64_t counted = 0;  // Runs that violated something which their profile does not promise.
  std::map<std::string, std::uint64_t> runs_by_check;
  starling::sim::Tally tally;

  void add(const starling::sim::Outcome& outcome) {
    ++runs;
    if (!outcome.violations.empty()) ++failed;
    if (!outcome.counted.empty()) ++counted;
    std::set<std::string> checks;
    for (const auto& one : outcome.violations)
      checks.insert(std::format("failed: {}", name_of(one.invariant)));
    for (const auto& one : outcome.counted)
      checks.insert(std::format("counted: {}", name_of(one.invariant)));
    for (const auto& check : checks) ++runs_by_check[check];
    tally += outcome.tally;
  }

  std::string text() const {
    auto lines = tally.text();
    for (const auto& [check, count] : runs_by_check)
      lines += std::format("  {:<60} in {} of {} runs\n", check, count, runs);
    if (counted > 0)
      lines +=
          std::format("  {} of {} runs violated checks that are only counted\n", counted, runs);
    return lines;
  }
};

// Prepared before each run, because a signal handler cannot format text.
std::string crash_report;

void report_crashes() {
  const auto report = [](int number) {
    [[maybe_unused]] const auto written =
        write(STDOUT_FILENO, crash_report.data(), crash_report.size());
    std::signal(number, SIG_DFL);
    std::raise(number);
  };
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  for (const int number : {SIGABRT, SIGSEGV, SIGFPE}) {
    struct sigaction present{};
    sigaction(number, nullptr, &present);
    if (present.sa_handler == SIG_DFL) std::signal(number, report);  // A sanitizer keeps its own.
  }
}

bool run(starling::sim::PlanOptions options, const Series& series) {
  using starling::sim::seconds_of;
  const auto runs_max = series.runs.value_or(series.minutes ? ~std::uint64_t{0} : 1);
  const auto has_time = [&, began = std::chrono::steady_clock::now()] {
    return !series.minutes ||
           seconds_of(std::chrono::steady_clock::now() - began) < *series.minutes * 60;
  };
  const auto seconds = options.fault_period.count() == 0
                           ? ""
                           : std::format(" --seconds {}", seconds_of(options.fault_period));
  const auto first = options.seed;
  Totals totals;
  for (; totals.runs == 0 || (totals.runs < runs_max && has_time()); ++options.seed) {
    const auto plan = starling::sim::make_plan(options);
    if (!std::ranges::all_of(series.only, [&](auto text) { return plan.text().contains(text); })) {
      constexpr std::uint64_t searched_max = 100'000;
      if (totals.runs > 0 || options.seed - first < searched_max) continue;
      std::puts("FAILED: no plan contains the text of --only; a single run prints its plan");
      return false;
    }
    const auto repeat = std::format("repeat: {}{}\n", plan.command(), seconds);
    crash_report = std::format(
        "{}{}{}FAILED: seed {} crashed, after {} of {} runs broke a promise; resume with --seed "
        "{}\n",
        plan.text(), repeat, totals.text(), plan.seed, totals.failed, totals.runs, plan.seed + 1);
    const auto outcome = starling::sim::World{plan, series.has_story}.run();
    totals.add(outcome);
    const bool is_shown =
        series.shown == "counted"
            ? !outcome.counted.empty()
            : !series.shown.empty() && outcome.tally.text().contains(series.shown);
    if (outcome.violations.empty() && runs_max > 1 && !series.has_story && !is_shown) continue;
    const auto report = plan.text() + outcome.text() + repeat;  // Values may contain zero bytes.
    std::fwrite(report.data(), 1, report.size(), stdout);
  }
  crash_report.clear();
  const bool has_ceilings = options.profile != starling::sim::Profile::overlapping;
  const bool has_passed =
      totals.failed == 0 && !(has_ceilings && totals.tally.broken_ceilings() > 0);
  std::fputs(std::format("{}{}: {} of {} runs broke a promise (seeds {} to {}); {}\n",
                         totals.text(), has_passed ? "passed" : "FAILED", totals.failed,
                         totals.runs, first, options.seed - 1, totals.tally.summary())
                 .c_str(),
             stdout);
  return has_passed;
}

// `play` returns the promises that a seed has broken. `summary` ends the last line.
bool run_seeds(std::string_view flag, std::uint64_t first, std::uint64_t runs, const auto& play,
               const auto& summary) {
  std::uint64_t failed = 0;
  for (auto seed = first; seed - first < runs; ++seed) {
    crash_report =
        std::format("repeat: tools/dev sim {0} --seed {1}\nFAILED: seed {1} crashed\n", flag, seed);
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

bool run_votes(const starling::sim::PlanOptions& options, const Series& series) {
  std::uint64_t decisions = 0;
  std::uint64_t anew = 0;
  const auto play = [&](std::uint64_t seed) {
    const auto outcome = starling::sim::play_votes(seed);
    decisions += outcome.decisions;
    if (outcome.has_begun_anew) ++anew;
    return outcome.broken;
  };
  return run_seeds("--votes", options.seed, series.runs.value_or(1), play, [&] {
    return std::format("{} decisions under attack; {} runs needed --start-over", decisions, anew);
  });
}

bool run_queues(const starling::sim::PlanOptions& options, const Series& series) {
  starling::sim::QueueOutcome all;
  const auto play = [&](std::uint64_t seed) {
    const auto outcome = starling::sim::play_queues(seed, options.satellites, series.has_story);
    all.entries_read += outcome.entries_read;
    all.jobs_popped += outcome.jobs_popped;
    all.waits_seen += outcome.waits_seen;
    return outcome.broken;
  };
  const auto flags = options.satellites == 0
                         ? "--queues"
                         : std::format("--queues --satellites {}", options.satellites);
  return run_seeds(flags, options.seed, series.runs.value_or(1), play, [&] {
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
  starling::sim::PlanOptions options{
      .has_history = true, .has_dead_data = true, .window = std::nullopt};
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
    if (name == "--no-dead-data") {
      options.has_dead_data = false;
      continue;
    }
    if (name == "--votes" || name == "--queues") {
      run_apart = name == "--votes" ? run_votes : run_queues;
      continue;
    }
    if (name == "--roles") {
      options.has_roles = true;
      continue;
    }
    if (name == "--metered") {
      options.is_metered = of_scene.is_metered = true;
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
    if (name == "--faults" && i + 1 < count) {
      options.profile = starling::sim::profile_called(arguments[++i]);
      if (!options.profile) return usage();
      continue;
    }
    if (name == "--window" && i + 1 < count) {
      const std::string_view length = arguments[++i];
      for (const auto window : starling::sim::windows) {
        if (name_of(window) == length) options.window = window;
      }
      if (!options.window) return usage();
      continue;
    }
    if (name == "--only" && i + 1 < count) {
      series.only.emplace_back(arguments[++i]);
      continue;
    }
    if (name == "--show" && i + 1 < count) {
      series.shown = arguments[++i];
      if (series.shown != "counted" &&
          !std::ranges::contains(starling::sim::exemptions(), series.shown,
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
      if (!starling::core::can_leave_out(starling::core::left_out)) return usage();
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
      options.fault_period = of_scene.lasts = std::chrono::seconds{*number};
    } else if (name == "--satellites" && *number <= 16) {
      options.satellites = *number;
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
  if (options.profile && (run_apart != nullptr || scene != nullptr)) return usage();
  // A series replaces this by the command for its current seed.
  crash_report = "repeat: tools/dev sim";
  for (int i = 1; i < count; ++i) crash_report += std::format(" {}", arguments[i]);
  crash_report += '\n';
  report_crashes();
  if (run_apart != nullptr) return run_apart(options, series) ? 0 : 1;
  if (scene != nullptr) return of_scene.hosts < 10 ? usage() : play(*scene, of_scene) ? 0 : 1;
  if (needs_scene || options.hosts > starling::sim::plan_hosts_max) return usage();
  return run(options, series) ? 0 : 1;
}
