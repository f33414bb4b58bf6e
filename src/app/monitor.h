#pragma once
// Collects the data that the web page and `starling top` show in addition to current metrics: where
// members differ, the most recent lost writes, and the last 24 hours.
//
// While a live view is open, the monitor runs the equivalent of `starling diff` against each member
// that is known to differ, one at a time. Otherwise it only takes one sample a minute.

#include <functional>
#include <optional>
#include <string>

#include "core/time.h"
#include "node/api/event.h"
#include "reports/history.h"
#include "reports/monitor_json.h"

namespace starling::app {

class Monitor {
 public:
  struct Callbacks {
    std::function<void(node::Event)> submit;
    // See node::Node::position_of.
    std::function<std::size_t(core::BytesView key, std::size_t parts)> position_of;
    std::function<core::Now()> now;
  };
  explicit Monitor(Callbacks callbacks) : callbacks_{std::move(callbacks)} {}
  void show_rules(const policy::Enforcer& rules) { sights_.rules = &rules; }

  // About once a second.
  void on_time(const reports::Measurements& measured, core::Now now);

  // Call it for each request of a live view: comparisons run only for some seconds after that.
  void note_viewer(core::Instant now) { looked_at_ = now; }
  std::string json(const reports::Measurements& measured, core::Now now,
                   reports::KeyNames names = reports::KeyNames::shown) const;
  const reports::History& history() const { return history_; }

  // None unless there was a survey lately.
  const std::optional<reports::FleetPairs>& pairs() const { return pairs_; }

 private:
  struct Comparison {
    core::NodeId peer;
    core::Instant begun_at;
    reports::Difference found{};
  };

  bool uses_pairs(const node::Status& status) const;
  void survey_pairs(core::Instant now);
  void compare_next(const node::Status& status, core::Now now);
  void on_compared(const node::LocalReply& reply);
  void count_entry(const diff::Entry& entry);
  void end(const diff::Page& last, core::Now now);

  Callbacks callbacks_;
  reports::Sights sights_;
  reports::History history_;
  std::optional<core::Instant> looked_at_;
  std::optional<Comparison> comparison_;
  core::Instant next_comparison_at_{};
  std::uint64_t conflicts_listed_ = 0;  // The number of conflicts when they were last listed.
  bool has_listed_ = false;
  std::optional<reports::FleetPairs> pairs_;
  std::optional<core::Instant> surveyed_at_;
};

}
