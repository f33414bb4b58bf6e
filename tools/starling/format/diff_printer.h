#pragma once
// Prints one comparison, wherever its rows come from. With --json and --plain each row leaves at
// once. For people, the rows that will be shown are kept until the counts are known.
//
//   add() for each key that differs, progress() now and then ──▶ finish() ──▶ the exit code

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tools/starling/format/key_difference.h"
#include "tools/starling/format/output.h"

namespace starling::cli {

struct DiffView {
  SideNames names;
  // The command without options, for advice: "starling diff edge-b". Empty: give no advice.
  std::string command{};
  KeyFilter filter{};
  bool is_stat = false;
  bool has_values = false;
  std::optional<std::size_t> keys_max{};  // --limit
};

// How a comparison has ended.
struct DiffEnd {
  std::optional<Failure> failure{};  // It has ended early, so its result is partial.
  std::uint64_t in_flight = 0;       // Keys that differed at first, but not at a second look.
  // The counts of all keys, if the source has counted and added only the rows to show.
  std::optional<std::vector<DiffGroup>> groups{};
  std::vector<std::pair<std::string, std::uint64_t>> figures{};  // For the summary of --json.
  std::string cost{};                // For the headline, such as "1,000 keys compared".
  std::vector<std::string> notes{};  // Lines for people below the rows. Escaped.
};

class DiffPrinter {
 public:
  // `output` outlives the printer.
  DiffPrinter(DiffView view, Output& output);

  // Rows beyond this number are only counted.
  std::size_t rows_max() const { return rows_max_; }
  // Takes each key once. The caller has applied the filter.
  void add(KeyDifference difference);
  // Shows on a terminal for how long the comparison runs, followed by `detail`.
  void progress(const std::string& detail);
  // Prints the rest, and the failure on stderr. A partial result never gives Exit::yes.
  Exit finish(const DiffEnd& end);

 private:
  std::chrono::milliseconds took() const;
  std::string headline(const DiffGroup& total, const DiffEnd& end) const;
  void show_json(const std::vector<DiffGroup>& groups, const DiffGroup& total, const DiffEnd& end);
  void show_plain(const std::vector<DiffGroup>& groups);
  void show_groups(const std::vector<DiffGroup>& groups, const DiffGroup& total);
  void show_rows(const DiffGroup& total);
  void advise(const DiffGroup& largest, const DiffGroup& total);

  DiffView view_;
  Output& output_;
  std::size_t rows_max_;
  std::uint64_t rows_ = 0;  // Printed or kept.
  std::vector<KeyDifference> kept_;
  std::map<std::pair<unsigned, std::string>, DiffGroup> groups_;
  std::chrono::steady_clock::time_point start_ = std::chrono::steady_clock::now();
};

}
