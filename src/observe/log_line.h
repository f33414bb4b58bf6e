#pragma once
// Writes the log to standard error: one line per event, as logfmt or JSON. The log never contains
// values, and keys only if an operator needs them to act.
//
//   ts=2026-11-24T09:12:03.120Z level=warning node=edge-a topic=clock msg="14 ms off"
//
// If topic and text repeat within ten seconds, the repeats are counted instead of written. The next
// line that is written carries the count.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/notice.h"
#include "core/time.h"

namespace starling::observe {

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

// Admits each text once in ten seconds and counts the repeats in between.
class RepeatFilter {
 public:
  // None: do not write this text now. Else write it; the number is that of the repeats suppressed
  // since it was last written.
  std::optional<std::uint64_t> admit(const std::string& text, core::Instant now);

 private:
  void make_room(core::Instant now);

  struct Logged {
    core::Instant at;
    std::uint64_t held_back = 0;
  };
  std::map<std::string, Logged> logged_;
};

class Log {
 public:
  explicit Log(LogOptions options);
  ~Log();

  // When the queue is full, a warning or an alarm waits until there is space; other lines are
  // dropped.
  void write(const core::Notice& notice, core::Now now);
  // Writes repeats, too. For lines that occur once, at start and at the end.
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

  LogOptions options_;
  RepeatFilter repeats_;
  std::uint64_t held_back_ = 0;
  std::unique_ptr<Sink> sink_;
};

}
