#pragma once
// Prints the result of a comparison, whatever its source. With --json and --plain, each row is
// printed immediately. Otherwise, the rows to show are buffered until the totals are known.
//
//   add() for each key that differs, progress() periodically ──▶ finish() ──▶ the exit code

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

// How a comparison ended.
struct DiffEnd {
  std::optional<Failure> failure{};  // Set if it ended early, with a partial result.
  std::uint64_t in_flight = 0;       // Keys that differed at first, but not when rechecked.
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
  // Shows the elapsed time and `detail` on a terminal.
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
