#pragma once
// Writes the log to standard error: one line per event, as logfmt or JSON. The log never contains
// values, and keys only if an operator needs them to act.
//
//   ts=2026-11-24T09:12:03.120Z level=warning node=edge-a topic=clock msg="14 ms off"
//
// Repeated notices are counted instead of written, even if their numbers differ. Later the last of
// them is written with the count and its own time:
//
//   ts=… level=warning node=edge-a topic=clock repeated=9 last=… msg="15 ms off"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/ids.h"
#include "core/notice.h"
#include "core/time.h"

namespace starling::telemetry {

enum class LogFormat : std::uint8_t { logfmt, json };

struct LogOptions {
  core::Severity least = core::Severity::info;
  LogFormat format = LogFormat::logfmt;
  std::string node;
  bool is_for_journal = false;  // Lines begin with their priority, such as "<4>": sd-daemon(3).
};

using LogFields = std::vector<std::pair<std::string, std::string>>;

// One line, without a line end. `fields` are added to ts, level, node and msg.
std::string format_line(const LogOptions& options, core::WallTime at, core::Severity severity,
                        const std::string& message, const LogFields& fields);

// Lets the log look up member names.
struct MemberLookup {
  // Empty: the id is unknown, or that of this node.
  std::function<std::string(core::NodeId)> name_of = [](core::NodeId) { return std::string{}; };
  std::function<bool(std::string_view)> is_name = [](std::string_view) { return false; };
};

// Replaces member ids with names. An id is kept if it appears in brackets after its name, or if it
// is `to_forget`, because names need not be unique.
std::string with_names(const std::string& text, const MemberLookup& members,
                       core::NodeId to_forget = {});
// Strips counts and measurements from the text. Digits in names and addresses are kept.
std::string without_numbers(std::string_view text, const MemberLookup& members);

// Lets the first notice of each kind through, and counts the repeats within a window. The window
// starts at ten seconds and doubles, up to five minutes, for as long as the repeats continue.
class RepeatFilter {
 public:
  struct Sum {
    core::Notice last{};
    core::WallTime at{};  // Of `last`.
    std::uint64_t count = 0;
  };

  // Returns false if the notice was counted as a repeat. Once too many kinds are being tracked, new
  // kinds are always admitted, except that those about the links of satellites count as one.
  bool admit(const std::string& kind, const core::Notice& notice, core::Now now);
  // The sums whose windows have ended by `now`, or all of them, in the order of their last notices.
  std::vector<Sum> take_sums(std::optional<core::Instant> now);

 private:
  struct Window {
    core::Instant begin;
    core::Duration length;
    Sum sum{};
  };
  std::map<std::string, Window> windows_;
};

class Log {
 public:
  explicit Log(LogOptions options);
  ~Log();

  // When the queue is full, a warning or an alarm waits until there is space; other lines are
  // dropped.
  void write(const core::Notice& notice, core::Now now, const MemberLookup& members = {});
  // Writes the sums that are due. Call it about once a second.
  void on_time(core::Now now);
  // Writes all sums, before the last line of the process.
  void write_sums(core::WallTime at);
  // Bypasses the repeat filter. Use it for one-off lines at startup and shutdown.
  void write(core::Severity severity, const std::string& message, const LogFields& fields,
             core::WallTime at);
  // Blocks until all queued lines are written. Later lines are discarded. Call it before the
  // process exits without destructors.
  void close();
  // The number of lines dropped because the queue was full, and of suppressed repeats.
  std::uint64_t dropped() const;
  std::uint64_t held_back() const { return held_back_; }
  void set_least(core::Severity least) { options_.least = least; }

 private:
  struct Sink;

  void write(const RepeatFilter::Sum& sum, core::WallTime at);

  LogOptions options_;
  RepeatFilter repeats_;
  std::uint64_t held_back_ = 0;
  std::unique_ptr<Sink> sink_;
};

}
