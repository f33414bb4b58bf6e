#pragma once
// Which keys an expulsion bars. It bars every key of the expelled host, except those that the
// expelling member already listed when it expelled. A roster knows of an expulsion only if it has
// the real mark.
//
// A spared key is that of a member, and may read the mark. The expulsion then protects no longer.

#include <map>
#include <set>

#include "membership/roster.h"
#include "sim/history.h"

namespace starling::sim {

class ExpulsionBook {
 public:
  // The expelled host holds this key.
  void add_key(const core::Bytes& key) { keys_.insert(key); }
  // `roster` is the first to contain the expulsion. Later calls for that expulsion change nothing.
  void on_expelled(const membership::Expulsion& expulsion, const membership::Roster& roster);
  // A member has sent the expulsion to the expelled host.
  void on_revealed(const membership::Expulsion& expulsion);

  bool has_expulsion() const { return !spared_.empty(); }
  bool is_known_to(const membership::Roster& roster) const;
  bool bars(const membership::Roster& roster, const core::Bytes& key) const;
  // One violation for each member of the roster that has a barred key.
  Violations check_roster(std::size_t host, const membership::Roster& roster) const;

 private:
  bool protects(const membership::Expulsion& expulsion, const membership::Roster& roster) const;

  std::set<core::Bytes> keys_;
  std::map<membership::Expulsion, std::set<core::Bytes>> spared_;  // The keys that each one spares.
  std::set<membership::Expulsion> read_by_spared_;
};

}
