#pragma once
// Decides which links are metered, and stores the result in Shared::links. Each end classifies the
// link from its setting or from path measurements, and tells the other end. The higher value wins,
// so both ends agree within one message of any change.

#include "core/id_map.h"
#include "membership/membership.h"
#include "node/context/shared.h"

namespace starling::node {

class MeteredLinks {
 public:
  // The references outlive this.
  MeteredLinks(Shared& shared, const membership::Membership& members)
      : shared_{shared}, members_{members} {}

  void on_link(core::NodeId peer, LinkChange change);
  void on_measured(const LinkMeasured& event);
  void on_update(core::NodeId peer, MeteringUpdate update);
  // Follows changes of roles. Call it about once a second.
  void poll();

 private:
  struct Link {
    LinkPath path;
    bool is_translated = false;     // The peer was not met at the address that it announces.
    Metering ours = Metering::lan;  // As last sent.
    Metering theirs = Metering::lan;
  };

  void classify(const LinkUp& event);
  Metering opinion_on(core::NodeId peer, const Link& link) const;
  // Returns whether it has emitted SetMetered.
  bool decide(core::NodeId peer, Link& link);

  Shared& shared_;
  const membership::Membership& members_;
  core::IdMap<Link> links_;  // Also those that are down, but may resume.
};

}
