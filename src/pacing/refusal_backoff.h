#pragma once
// Decides when to contact an address again that has refused this node. A lost packet costs a few
// bytes and is retried soon. A refusal costs a handshake, and may be repeated for months.
//
// Many refusals end within seconds, when news of a host or a token has spread. So the pause grows
// with the square of the time for which the address has refused:
//
//   refused for    30 s   1 min   2 min   5 min   15 min   30 min
//   pause           1 s    4 s    16 s    100 s   15 min   60 min
//
// All addresses share one budget: with n of them, the longest pause is n times as long.

#include <cstddef>
#include <map>
#include <set>
#include <string>

#include "core/time.h"

namespace starling::pacing {

class RefusalBackoff {
 public:
  struct Refusal {
    std::string cause;          // Who has refused, and why. See on_change().
    bool is_temporary = false;  // It should end by itself, so the pause grows more slowly.
    std::size_t shares = 1;     // Multiplies the longest pause, if others use the same budget.
  };

  // `longest` applies while a single address refuses.
  explicit RefusalBackoff(core::Duration longest) : longest_{longest} {}

  // Returns the pause before the next attempt.
  core::Duration on_refused(const std::string& address, const Refusal& refusal, core::Instant now);
  // Starts again with short pauses if `cause` is new for this address. Causes that alternate, or
  // never stop changing, do that only a few times.
  void on_change(const std::string& address, const std::string& cause);
  void on_accepted(const std::string& address) { entries_.erase(address); }

  // Allows one attempt now. If it is refused, the long pauses continue.
  void end_pause(const std::string& address);
  // Ends all pauses, and begins no new one before `until`.
  void suspend(core::Instant until);

  // In the past if the address may be contacted.
  core::Instant retry_at(const std::string& address) const;

 private:
  struct Entry {
    std::set<std::string> causes;
    core::Duration refused_for{};
    core::Instant refused_at{};
    core::Duration pause{};
    bool is_paused = false;

    core::Instant due_at() const { return refused_at + pause; }
  };

  void drop_old_entries(core::Instant now);

  core::Duration longest_;
  std::map<std::string, Entry> entries_;
  core::Instant suspended_until_{};
};

}
