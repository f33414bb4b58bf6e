#pragma once
// Groups per-second change counts into bursts, so that a mistake stands out from steady application
// traffic. Does no I/O.

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace starling::cli {

// A key counts once for each second in which it has changed.
struct ChangeCounts {
  std::uint64_t written = 0;
  std::uint64_t deleted = 0;
  std::uint64_t ttl_shortened = 0;

  std::uint64_t lost() const { return deleted + ttl_shortened; }
  // A delete is more likely to be a mistake than a write.
  std::uint64_t weight() const { return 10 * lost() + written; }
  void add(const ChangeCounts& other);
};

struct Burst {
  unsigned database = 0;
  std::string member{};
  std::set<std::string> prefixes{};  // The empty prefix stands for any keys.
  std::uint64_t since_ms = 0;        // The changes were made after this time, and up to the next.
  std::uint64_t until_ms = 0;
  ChangeCounts counts{};
  bool is_steady = false;  // It sums up the traffic outside of bursts.

  // Whether one command or script may have caused both.
  bool goes_with(const Burst& other) const;
};

class BurstFinder {
 public:
  struct Source {
    unsigned database;
    std::string member;
    std::string prefix;
    friend auto operator<=>(const Source&, const Source&) = default;
  };

  // Keys such as UUIDs each have their own prefix. Above this limit, the least active prefixes are
  // merged into the empty prefix.
  static constexpr std::size_t sources_max = 4096;

  // `until_ms`: the end of the second.
  void add(const Source& source, std::uint64_t until_ms, const ChangeCounts& counts);
  // The heaviest first, and steady traffic last. `end_ms`: the end of the period that was listed.
  // `begun_ms`: the time at which the history of the node begins.
  std::vector<Burst> bursts(std::uint64_t end_ms, std::uint64_t begun_ms = 0) const;

 private:
  struct Series {
    std::map<std::uint64_t, ChangeCounts> seconds;
    std::uint64_t weight = 0;
  };

  void drop_quiet_prefixes();

  std::map<Source, Series> series_;
  std::size_t next_drop_at_ = sources_max;
};

}
