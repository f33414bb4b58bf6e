#include "tools/starling/format/bursts.h"

#include <algorithm>
#include <span>

namespace starling::cli {
namespace {

constexpr std::uint64_t burst_pause_ms = 5000;  // A longer silence ends a run of changes.
constexpr std::uint64_t steady_ms = 60'000;  // A run of this length that has not ended is no burst.
constexpr std::size_t habit_samples = 6;     // Fewer seconds or runs do not show what is usual.
constexpr std::uint64_t spike_factor = 8;    // A second stands out with this multiple of the usual,
constexpr std::uint64_t run_factor = 3;      // and a run among other runs with this one.

// One or more seconds, with their number of deletes or of writes.
struct Stretch {
  std::uint64_t since_ms;
  std::uint64_t until_ms;
  std::uint64_t count;
};

std::uint64_t median_of(std::vector<std::uint64_t> numbers) {
  std::ranges::sort(numbers);
  return numbers[(numbers.size() - 1) / 2];
}

// Zero: unknown.
std::uint64_t usual_count(std::span<const Stretch> stretches) {
  if (stretches.size() < habit_samples) return 0;
  std::vector<std::uint64_t> counts;
  for (const auto& one : stretches) counts.push_back(one.count);
  return median_of(std::move(counts));
}

// A burst begins and ends within a second, so it gets one more active second on each side.
std::vector<Stretch> spikes_in(std::span<const Stretch> run) {
  const auto usual = usual_count(run);
  std::vector<Stretch> spikes;
  for (std::size_t at = 0; usual > 0 && at < run.size(); ++at) {
    if (run[at].count < spike_factor * usual) continue;
    auto first = at;
    while (first > 0 && run[first].count > 2 * usual) --first;
    while (at + 1 < run.size() && run[at].count > 2 * usual) ++at;
    if (spikes.empty() || spikes.back().until_ms + burst_pause_ms < run[first].since_ms)
      spikes.push_back(run[first]);
    spikes.back().until_ms = run[at].until_ms;
  }
  return spikes;
}

// The spikes within runs of changes, and the runs that are unlike the others.
std::vector<Stretch> unusual_stretches(std::span<const Stretch> seconds, std::uint64_t end_ms,
                                       std::uint64_t long_run_ms) {
  std::vector<Stretch> found;
  std::vector<Stretch> even_runs;
  while (!seconds.empty()) {
    auto run = seconds.front();
    std::size_t size = 1;
    for (; size < seconds.size() && seconds[size].since_ms <= run.until_ms + burst_pause_ms; ++size)
      run = {run.since_ms, seconds[size].until_ms, run.count + seconds[size].count};
    const auto spikes = spikes_in(seconds.first(size));
    for (const auto& spike : spikes) found.push_back(spike);
    const bool goes_on =
        run.until_ms - run.since_ms >= long_run_ms && run.until_ms + burst_pause_ms >= end_ms;
    if (spikes.empty() && !goes_on) even_runs.push_back(run);
    seconds = seconds.subspan(size);
  }
  const auto usual = usual_count(even_runs);
  for (const auto& run : even_runs) {
    if (run.count >= run_factor * usual) found.push_back(run);
  }
  return found;
}

void add_bursts(const BurstFinder::Source& source, std::map<std::uint64_t, ChangeCounts> seconds,
                std::uint64_t end_ms, std::uint64_t age_ms, std::vector<Burst>& bursts) {
  const auto take = [&](std::uint64_t since_ms, std::uint64_t until_ms, bool is_steady) {
    ChangeCounts counts;
    for (auto at = seconds.upper_bound(since_ms); at != seconds.end() && at->first <= until_ms;
         at = seconds.erase(at)) {
      counts.add(at->second);
    }
    bursts.push_back(
        {source.database, source.member, {source.prefix}, since_ms, until_ms, counts, is_steady});
  };
  // Both are found before seconds are taken: a hole would cut steady writes into two runs.
  std::vector<Stretch> losses;
  std::vector<Stretch> writes;
  ChangeCounts all;
  for (const auto& [ms, counts] : seconds) {
    all.add(counts);
    if (counts.lost() > 0) losses.push_back({ms - 1000, ms, counts.lost()});
    if (counts.written > 0) writes.push_back({ms - 1000, ms, counts.written});
  }
  // In a young history, a run is long if it fills half of it. A mass delete remains a burst.
  const auto long_run_ms =
      all.lost() > 2 * all.written ? steady_ms : std::clamp(age_ms / 2, burst_pause_ms, steady_ms);
  for (const auto* kind : {&losses, &writes}) {
    for (const auto& one : unusual_stretches(*kind, end_ms, long_run_ms)) {
      take(one.since_ms, one.until_ms, false);
      if (bursts.back().counts.weight() == 0) bursts.pop_back();
    }
  }
  if (!seconds.empty()) take(seconds.begin()->first - 1000, seconds.rbegin()->first, true);
}

bool mostly_deletes(const Burst& burst) { return 10 * burst.counts.lost() > burst.counts.written; }

// One command, such as FLUSHDB, can delete keys with many prefixes.
std::vector<Burst> joined_bursts(std::vector<Burst> bursts) {
  std::multimap<std::uint64_t, Burst*> heaviest_first;
  for (auto& one : bursts) heaviest_first.emplace(~one.counts.weight(), &one);
  std::vector<Burst> all;
  for (const auto& [weight, one] : heaviest_first) {
    // Only the heaviest are shown, so lighter ones need not find each other.
    const auto heavy = std::span{all}.first(std::min<std::size_t>(all.size(), 256));
    const auto into = std::ranges::find_if(heavy, [&](const Burst& other) {
      return other.database == one->database && other.goes_with(*one) &&
             other.prefixes != one->prefixes &&
             one->until_ms - one->since_ms <= other.until_ms - other.since_ms + burst_pause_ms;
    });
    if (into == heavy.end()) {
      all.push_back(std::move(*one));
      continue;
    }
    into->prefixes.merge(one->prefixes);
    into->since_ms = std::min(into->since_ms, one->since_ms);
    into->until_ms = std::max(into->until_ms, one->until_ms);
    into->counts.add(one->counts);
  }
  return all;
}

}

void ChangeCounts::add(const ChangeCounts& other) {
  written += other.written;
  deleted += other.deleted;
  ttl_shortened += other.ttl_shortened;
}

bool Burst::goes_with(const Burst& other) const {
  return member == other.member && !is_steady && !other.is_steady && mostly_deletes(*this) &&
         mostly_deletes(other) && since_ms <= other.until_ms && other.since_ms <= until_ms;
}

void BurstFinder::add(const Source& source, std::uint64_t until_ms, const ChangeCounts& counts) {
  auto& series = series_[source];
  series.seconds[until_ms].add(counts);
  series.weight += counts.weight();
  if (series_.size() > next_drop_at_) drop_quiet_prefixes();
}

void BurstFinder::drop_quiet_prefixes() {
  std::vector<std::uint64_t> weights;
  for (const auto& [source, series] : series_) weights.push_back(series.weight);
  const auto quiet = median_of(std::move(weights));
  for (auto at = series_.begin(); at != series_.end();) {
    const auto one = at++;
    const auto& [source, series] = *one;
    if (source.prefix.empty() || series.weight > quiet) continue;
    auto& rest = series_[{source.database, source.member, ""}];
    for (const auto& [ms, counts] : series.seconds) rest.seconds[ms].add(counts);
    rest.weight += series.weight;
    series_.erase(one);
  }
  next_drop_at_ = series_.size() + sources_max / 2;
}

std::vector<Burst> BurstFinder::bursts(std::uint64_t end_ms, std::uint64_t begun_ms) const {
  const auto age_ms = end_ms - std::min(end_ms, begun_ms);
  std::vector<Burst> found;
  for (const auto& [source, series] : series_)
    add_bursts(source, series.seconds, end_ms, age_ms, found);
  // A burst that has grown may touch others, which the next round joins.
  for (auto before = SIZE_MAX; found.size() < before;) {
    before = found.size();
    found = joined_bursts(std::move(found));
  }
  std::ranges::stable_partition(found, [](const Burst& one) { return !one.is_steady; });
  return found;
}

}
