#pragma once
// Routes a message to a peer, either as a datagram or, if UDP is blocked, over the link.
// datagram_paths.h detects which paths work. See "Message routing" in node/README.md.

#include "membership/membership.h"
#include "node/context/shared.h"
#include "node/overlay/datagram_paths.h"

namespace starling::node {

class Router {
 public:
  // The references outlive this.
  Router(Shared& shared, const membership::Membership& members, DatagramPaths& paths)
      : shared_{shared}, members_{members}, paths_{paths} {}

  // Sends the datagram to `to`. Uses the peer's link instead if the link is metered, UDP is blocked
  // or `by_link` is set. If no path works, the datagram is lost.
  void send(core::NodeId peer, const membership::Address& to, Datagram datagram,
            bool by_link = false);
  // Pings the peers whose answers are missing, by datagram even if their links carry all else.
  void try_datagrams();
  // Addresses each datagram of the turn to where its receiver was met. That may differ from the
  // address that the receiver announces.
  void fill_addresses(Effects& effects) const;

 private:
  void send_datagram(core::NodeId peer, const membership::Address& to, Datagram datagram);

  Shared& shared_;
  const membership::Membership& members_;
  DatagramPaths& paths_;
};

}
