#pragma once
// Authenticates this node and its peers. Covers the node's key, encrypted links and datagrams,
// invitations to other hosts, and joining the cluster of another node.

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "app/credentials.h"
#include "app/invitations.h"
#include "core/prng.h"
#include "core/result.h"
#include "identity/invitation.h"
#include "net/event_loop.h"
#include "net/worker_pool.h"
#include "node/node.h"
#include "transport/enrolment.h"
#include "transport/security.h"

namespace starling::app {

class SecurePeers {
 public:
  static core::Result<std::unique_ptr<SecurePeers>> make(net::EventLoop& loop,
                                                         Credentials credentials,
                                                         std::string data_dir);

  const Credentials& credentials() const { return credentials_; }
  // The cluster whose secret this node has.
  core::ClusterId cluster() const;
  // The cluster to which the data belongs. It differs while a restored store waits to join.
  core::ClusterId cluster_of_data() const { return credentials_.restored_from.value_or(cluster()); }
  // Blocks. A restored store stops waiting, and begins a new cluster.
  core::Result<void> begin_new_cluster();

  // From now on the roster of `node` decides who may link. Called before links are made; the node
  // outlives them.
  void follow(node::Node& node, Invitations::OnNotice on_notice);
  // Hosts that join get the record that `decision` returns.
  void offer(std::function<core::Bytes()> decision) { decision_ = std::move(decision); }
  // For the connections to inviting members.
  void use_proxy(transport::ProxyOptions proxy) { proxy_ = proxy; }
  const transport::Security& security() const { return security_; }
  transport::SealedChannels& channels() { return channels_; }

  // Valid after follow().
  Invitations& invitations() { return *invitations_; }

  // Asks the inviting member whether this node is in its roster. Does not use the invitation.
  void ask_membership(identity::Invitation invitation, const wire::Hello& self,
                      const core::Prng& prng,
                      std::move_only_function<void(core::Result<bool>)> done);

  struct Joined {
    core::Bytes key;  // The hash of this node's next key.
    wire::Welcome welcome;
    std::string address;  // Of the inviting member.
  };
  using Joining = std::move_only_function<void(core::Result<Joined>)>;
  // Shows the invitation to the member that made it. One attempt at a time. Its caller has the
  // store take over what `done` receives, and restarts. `self`: name and address of this node.
  // If the member cannot be dialled, waits for `wait` until it dials this host.
  void join(const identity::Invitation& invitation, const wire::Hello& self, const core::Prng& prng,
            core::Duration wait, Joining done);
  // The caller does not take over what `done` has received. The next attempt has the same key, so
  // the invitation is still good for it.
  void abandon_join();

  // Makes another key for this node. The node stores what `done` receives, then asks for use_key().
  using Rotating = std::move_only_function<void(core::Result<node::KeyRotated>)>;
  void rotate_key(Rotating done);
  // New links use the new key from `done` on. Those that exist must be renewed: peers refuse the
  // old key as soon as they have seen the new one.
  void use_key(std::move_only_function<void()> done);

  // For make().
  SecurePeers(net::EventLoop& loop, Credentials credentials, std::string data_dir,
              std::unique_ptr<identity::Tls> tls);
  ~SecurePeers();

 private:
  struct Attempt;
  void welcome(core::Bytes pass, core::Bytes joiner_key,
               std::move_only_function<void(wire::Welcome)> answer);
  void on_welcome(core::Result<wire::Welcome> welcome);
  void end_attempt(core::Result<Joined> outcome);

  net::EventLoop& loop_;
  Credentials credentials_;
  std::shared_ptr<Credentials> next_;  // Shared with the worker that makes them.
  const std::string data_dir_;
  std::unique_ptr<identity::Tls> tls_;
  // One thread, so that invitations are used in turn. Handshakes leave the processor to
  // applications.
  net::WorkerPool workers_;
  transport::SealedChannels channels_;
  transport::Security security_;
  transport::ProxyOptions proxy_;
  const node::Node* node_ = nullptr;
  std::function<core::Bytes()> decision_ = [] { return core::Bytes{}; };
  std::unique_ptr<Invitations> invitations_;
  std::unique_ptr<Attempt> attempt_;  // The running attempt to join another cluster.
  bool has_joined_ = false;           // The process is about to restart as a member of it.
};

}
