#pragma once
// Determines this node's role in a hub-and-spoke network. As in libp2p's AutoNAT, the node asks a
// peer that it connected to for a dial-back. Addresses are not inspected, so a firewall looks like
// NAT.
//
//   the peer cannot dial back    this node is a spoke, and the peer a hub
//   a hub can dial this node     it is a hub, too
//   another peer can             inconclusive: both may be behind the same NAT
//
// Tests start only once some member has been unreachable or has a role. A full mesh therefore runs
// none, unless `forget_after` is a duration, which needs to know who accepts connections. A spoke
// repeats its test with backoff, because a busy peer can cause a false failure.
//
// A node that shares a metered line with a neighbour tests its role in any case, because only a
// spoke leaves that line to a gateway. A spoke is announced as a temporary hub while Neighbours
// needs one; the tests ignore that.
//
// Automatic removal needs less: a member must have seen this node connect to it. So in a small mesh
// this node dials each peer once per process, unasked. A failure has no effect on any role.

#include <map>
#include <optional>
#include <set>

#include "membership/membership.h"
#include "node/context/shared.h"
#include "node/overlay/neighbours.h"
#include "node/overlay/router.h"

namespace starling::node {

// The configured role, or else the one that an earlier process has found.
membership::Role role_at_start(const NodeOptions& options, const Persisted& persisted);

class DialTests {
 public:
  // The references outlive this.
  DialTests(Shared& shared, membership::Membership& members, const Neighbours& neighbours,
            Router& router)
      : shared_{shared}, members_{members}, neighbours_{neighbours}, router_{router} {}

  void on_dial_answered(const DialAnswered& answer);
  void on_message(core::NodeId peer, DialTest test);
  void on_link(core::NodeId peer, LinkChange change);
  void on_address_changed();

  // Runs the tests that are due, and sets the role. Call it at least once a second.
  void poll(membership::Effects& effects);

  // Whether this peer is known to be able to dial this node. The knowledge ends with its link.
  bool can_dial_us(core::NodeId peer) const {
    return can_dial_us_.contains(peer) && can_dial_us_.at(peer);
  }

 private:
  // A test that this node makes for a peer.
  struct Attempt {
    std::set<membership::Address> addresses;
    core::Instant until;
    core::Instant dial_at{};
    bool is_requested = false;  // The peer waits for the result.
  };

  core::Instant instant() const { return shared_.clock.instant(); }
  void ask_on_new_link(core::NodeId peer);

  // Returns whether a test has failed.
  bool continue_attempts();
  void begin_attempt(const membership::Member& peer, bool is_requested);
  void dial_unasked();
  void dial(core::NodeId peer, Attempt& attempt);
  void end_attempt(core::NodeId peer);
  void update_role(bool has_found_spoke);
  void ask();
  bool needs_test(core::NodeId peer) const;
  membership::Role tested_role() const;

  Shared& shared_;
  membership::Membership& members_;
  const Neighbours& neighbours_;
  Router& router_;
  membership::Role role_ = members_.self().role;  // Never a temporary hub.
  std::map<core::NodeId, Attempt> attempts_;
  std::map<core::NodeId, bool> can_dial_us_;  // For linked peers.
  std::set<core::NodeId> dialled_;            // The peers that dial_unasked() can leave out.
  core::Instant may_ask_at_{};
  std::optional<core::Instant> failed_at_;  // The last test of this node that has failed.
  bool is_failure_in_doubt_ = false;
  core::Duration repeat_pause_{};
};

}
