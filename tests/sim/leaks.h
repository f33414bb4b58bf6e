#pragma once
// What a host may not read any more: one that was forgotten, or that runs with a stolen key. From
// the moment at which all members know this, nothing that they write may reach that host.

#include <map>
#include <set>

#include "core/time.h"
#include "sim/history.h"

namespace starling::sim {

class Leaks {
 public:
  // All members know that this host is none.
  void on_shut_out(std::size_t host, core::Instant now) { shut_out_.try_emplace(host, now); }
  void on_let_in(std::size_t host) { shut_out_.erase(host); }
  // Whether a member lists this thief under a new id, which it got before all knew the new key.
  void set_admitted(std::size_t thief, bool is_listed) {
    if (!is_listed) admitted_.erase(thief);
    if (is_listed && !shut_out_.contains(thief)) admitted_.insert(thief);
  }
  // The host stores a batch. What a forgotten host writes is no secret of the members: it may not
  // know yet that it was forgotten, nor who else was.
  void on_batch(std::size_t host, const ports::Batch& changes, core::Instant now,
                bool is_forgotten = false);

  const Violations& violations() const { return violations_; }

 private:
  std::map<std::size_t, core::Instant> shut_out_;
  std::set<std::size_t> admitted_;
  struct Written {
    std::size_t host;
    core::Instant at;
    bool is_by_forgotten;
  };
  std::map<core::Stamp, Written> written_;
  Violations violations_;
};

}
