#pragma once
// Keeps lists and streams out of a cluster until all members have a release that knows them.
//
//   closed ──all members claim such a release, or a member's gate is open──▶ open
//      └─────this node has no other member, and a client uses the types────▶ open
//
// An open gate is stored and never closes. The node then no longer speaks the protocol of older
// releases, so these get neither a link nor a welcome. A single node waits for the first use,
// because it may yet join a cluster that is being upgraded.
//
// A node that was away may not know all members. So unless a client asks, it waits for a heartbeat
// that confirms its roster.

#include <string>
#include <string_view>

#include "gossip/messages.h"
#include "membership/membership.h"
#include "node/context/shared.h"
#include "node/roster/joining.h"

namespace starling::node {

class ReleaseGate {
 public:
  // The references outlive this.
  ReleaseGate(Shared& shared, const membership::Membership& members, const Joining& joining,
              const Persisted& persisted)
      : shared_{shared}, members_{members}, joining_{joining}, is_open_{persisted.has_lists} {}

  bool is_open() const { return is_open_; }
  // Why the gate cannot open now, and what to do; empty: it can, or is open.
  std::string obstacle() const;
  // Opens the gate, or returns the obstacle.
  std::string try_open();

  void on_link_up(const LinkUp& link);
  void on_heartbeat(const gossip::Heartbeat& heartbeat);

 private:
  // Empty: not known.
  std::string_view release_of(core::NodeId member) const;
  bool may_be_old(core::NodeId member) const;
  // Zero: there is none.
  core::NodeId first_old_member() const;
  bool is_joining() const { return !joining_.rejoin_addresses().empty(); }
  void open();

  Shared& shared_;
  const membership::Membership& members_;
  const Joining& joining_;
  bool is_open_;
  core::NodeId awaited_;  // Only this member is checked, for as long as it may be old.
};

}
