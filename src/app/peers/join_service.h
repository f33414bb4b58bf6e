#pragma once
// Joins this node to a cluster. Only one join runs at a time:
//
//   idle ──▶ asking ──not a member──▶ enrolling ──welcome──▶ entering ──▶ the process restarts
//     └──────not known as a member──────▲
//
// A rejected join returns to `idle` and leaves the store unchanged.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "app/governance/votes.h"
#include "app/peers/secure_peers.h"
#include "app/runtime/driver.h"
#include "membership/rejoin_rules.h"
#include "resp/dispatch/service.h"

namespace starling::app {

// The invitation in `[peers] join`.
struct ConfiguredInvitation {
  identity::Invitation invitation;
  core::Bytes hash;    // Of the setting. The join stores it, so that the setting is used only once.
  core::Hlc empty_at;  // The time at which the store had no live keys.
};

// Blocks, and runs before the node exists. Returns nothing if `setting` is empty, has been used, is
// for a satellite, or leads to the store's own cluster. Fails if the store holds data.
core::Result<std::optional<ConfiguredInvitation>> unused_invitation(
    const std::string& setting, ports::Store& store, core::ClusterId cluster_of_data,
    core::WallTime wall, const std::function<void(const core::Notice&)>& notice);

class JoinService {
 public:
  enum class State : std::uint8_t {
    idle,
    asking,     // Whether this node is still in the inviter's roster.
    enrolling,  // The member checks the credential, and vouches for the next key.
    entering,   // The node stores its new identity.
  };

  enum class Purpose : std::uint8_t {
    invitation,
    configured,  // With `[peers] join`, before the node has had any client or link.
    first_join,  // With the token, for an empty store.
    rejoin,      // With the token and the store's data, into its former cluster only.
  };

  // All outlive the service.
  struct Parts {
    net::EventLoop& loop;
    node::Node& node;
    Driver& driver;
    SecurePeers& peers;
    const Votes& votes;
    std::function<wire::Hello()> hello;
  };

  JoinService(Parts parts, core::Prng prng) : parts_{std::move(parts)}, prng_{prng} {}

  // `starling join`. Answers with an AdminResult; succeeds without a change on a member.
  void join(const node::ReplyTo& reply_to, identity::Invitation invitation,
            resp::JoinOptions options);

  // Joins through the member at `address`. Requires `idle`. On success the process restarts.
  void join_by_token(const std::string& address, Purpose purpose,
                     std::function<void(const std::string& why)> on_refused);

  // The same for a first join, through a member that has called and is expected to call again.
  void join_through_caller(const SecurePeers::Responder& caller,
                           std::function<void(const std::string& why)> on_refused);

  // Makes one attempt. Requires `idle`, and a driver that has not been started. On success the
  // process restarts. The error `unavailable` means that the inviter was not reached, so another
  // attempt may succeed.
  void join_configured(const ConfiguredInvitation& configured,
                       const std::function<void(const core::Error&)>& on_failed);

  // Fails with advice unless this node is alone and empty, or has left its cluster.
  core::Result<void> check_may_become_satellite() const;

  State state() const { return state_; }
  membership::Holdings holdings() const;

 private:
  struct Request {
    node::ReplyTo reply_to;
    Purpose purpose;
    identity::Invitation invitation;  // Empty with a token.
    resp::JoinOptions options;
    // Purpose::configured copies these two from its ConfiguredInvitation.
    core::Bytes setting_hash{};
    core::Hlc empty_at{};
  };

  void on_membership(const core::Result<bool>& is_member);
  void enrol();
  void on_enrolled(core::Result<SecurePeers::Joined> joined);
  void on_entered(node::LocalReply reply);
  void finish(bool is_done, std::string text, node::AdminResult::Code code = {});
  void move_to(State next);

  bool seems_member() const;
  bool is_return() const;
  core::Result<void> check_data() const;
  core::Result<void> check_welcome(const SecurePeers::Joined& joined) const;
  core::Result<void> check_invited(const wire::Welcome& welcome) const;
  core::Result<void> check_rejoin(const SecurePeers::Joined& joined) const;

  Parts parts_;
  core::Prng prng_;
  State state_ = State::idle;
  Request request_{};  // Empty while idle.
};

}
