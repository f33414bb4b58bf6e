#pragma once
// Authenticates this node and its peers. Manages the node key, link and datagram encryption,
// invitations and join tokens, and the exchange by which this node joins another cluster.

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "app/data_dir/credentials.h"
#include "app/peers/invitations.h"
#include "core/prng.h"
#include "core/result.h"
#include "identity/invitation.h"
#include "net/event_loop.h"
#include "net/worker_pool.h"
#include "node/node.h"
#include "transport/enrolment.h"
#include "transport/security.h"

namespace starling::app {

membership::TokenEntry roster_entry_of(const identity::JoinToken& token);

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
  // Seeds are dialled from the same address as members, so the same firewall rules apply.
  void dial_seeds_from(const net::SocketAddress& listen) { listen_ = listen; }
  const transport::Security& security() const { return security_; }
  transport::SealedChannels& channels() { return channels_; }

  // Of seed probes and joins.
  const transport::LinkCounters& enrolment_counters() const { return enrolment_counters_; }

  // Valid after follow().
  Invitations& invitations() { return *invitations_; }

  // Asks the inviting member whether this node is in its roster. Does not use the invitation.
  void ask_membership(identity::Invitation invitation, const wire::Hello& self,
                      const core::Prng& prng,
                      std::move_only_function<void(core::Result<bool>)> done);

  struct Joined {
    core::Bytes key;  // The hash of this node's next key.
    wire::Welcome welcome;
    std::string address;      // Of the inviting member.
    core::Bytes inviter_key;  // The hash of that member's key.
  };
  using Joining = std::move_only_function<void(core::Result<Joined>)>;
  // Presents the credential to the inviting member. Only one attempt can run at a time. The caller
  // must store the result passed to `done` and then restart. `self` holds this node's name and
  // address. If the member is unreachable, waits up to `wait` for it to connect to this host.
  void join(const transport::JoinCredential& credential, const wire::Hello& self,
            const core::Prng& prng, core::Duration wait, Joining done);
  // Call this instead of storing the result of join(). The next attempt uses the same key, so the
  // invitation remains valid for it.
  void abandon_join();
  // From now on, every incoming connection is closed unless it is from the inviting member.
  void accept_only_inviter() { accepts_only_inviter_ = true; }

  // The join token of this node's settings.
  void use_token(const identity::JoinToken& token) { token_ = token; }
  const std::optional<identity::JoinToken>& token() const { return token_; }
  bool has_token() const { return token_.has_value(); }
  // A node that has answered a probe.
  struct Responder {
    std::string address{};  // As it announces.
    core::Bytes key{};      // The hash of its key.
  };
  struct Probed {
    core::Bytes report;
    bool is_signed = false;  // With the token. Only if the probe has asked for it.
    Responder responder{};
  };
  using Probing = std::move_only_function<void(core::Result<Probed>)>;
  // Asks the node at `address` for its report, after both have shown that they know the token.
  // Changes nothing on either node. `unavailable`: nobody has answered. Destroying the result
  // cancels the probe. A node that has no cluster, or is unconfirmed, also asks for a signature.
  std::unique_ptr<transport::Enrolment> probe(const std::string& address, const wire::Hello& self,
                                              const core::Prng& prng, Probing done);
  // The same for a node that has connected from `host`, always with a signature. Pass its
  // connection to the result immediately.
  std::unique_ptr<transport::Enrolment> probe_caller(const std::string& host,
                                                     const wire::Hello& self,
                                                     const core::Prng& prng, Probing done);
  // See transport::Security::accept_caller.
  void offer_callers_to(decltype(transport::Security::accept_caller) accept) {
    security_.accept_caller = std::move(accept);
  }
  void offer_report(std::function<core::Bytes(core::NodeId asker)> report) {
    report_ = std::move(report);
  }
  // As join(), through any member.
  void join_by_token(const std::string& address, const wire::Hello& self, const core::Prng& prng,
                     Joining done);
  // As join(), through a member that has signed a probe, if it calls again within `wait`.
  void join_through_caller(const Responder& caller, const wire::Hello& self, const core::Prng& prng,
                           core::Duration wait, Joining done);
  // Whether the inviter is in this node's roster, or has signed with this node's token. Its answer
  // alone proves less: any host that has seen a roster with that token can make it.
  bool recognises_inviter(const Joined& joined) const;
  // Lets a recognised inviter link without a voucher, until this node's roster changes. A node that
  // was away for long may know neither the present members nor those that have vouched for them.
  void trust_inviter(const Joined& joined);
  bool is_confirmed() const { return credentials_.admission == Admission::confirmed; }
  // Call it when a member that has signed with the token lists this node. Takes effect once it is
  // durable; after a failure the node stays unconfirmed.
  void confirm();
  enum class Belonging : std::uint8_t {
    member,
    forgotten,  // It may still invite, because an operator may decide that its side counts.
    waiting,    // For its first cluster. It only answers probes.
  };
  // Lets a configured invitation be shown again immediately.
  void retry_refused() { refusals_.suspend(loop_.now().instant); }
  void set_belonging(Belonging belonging) { belonging_ = belonging; }
  // Fails if this node has no cluster to which an invitation or a token could lead.
  core::Result<void> check_in_cluster() const;
  bool admits_by_token() const;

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
  std::unique_ptr<transport::Enrolment> start_probe(transport::JoinCredential credential,
                                                    wire::Hello hello, const core::Prng& prng,
                                                    Probing done);
  void welcome(core::Bytes pass, core::Bytes joiner_key,
               std::move_only_function<void(wire::Welcome)> answer);
  wire::Welcome welcome_with(core::Bytes voucher) const;
  bool is_joining() const;
  transport::EnrolmentHistory enrolment_history();
  // Fails during a rotation, which would void a new voucher. Check it before and after signing.
  core::Result<void> check_key_stays() const;
  node::PeerTrust trust_of(core::NodeId id, core::BytesView key) const;
  void answer_token(const transport::TokenClaim& claim, transport::OnWelcome answer);
  bool is_revoked(std::uint64_t token) const;
  // Also for the node that asks: with a revoked token, an expelled host could pose as the cluster.
  core::Result<void> check_not_revoked(std::uint64_t token) const;
  // Whether the node with `member_key` has signed `welcome` for `host_key` with this node's token.
  bool is_signed(const wire::Welcome& welcome, const core::Bytes& member_key,
                 const core::Bytes& host_key) const;
  // What this node's membership will be if the running attempt leads to one.
  Admission admission_by(const wire::Welcome& welcome) const;
  // The token with this key hash, from the roster or the settings.
  std::optional<membership::TokenEntry> find_token(core::BytesView key) const;
  // For the operator of a host that has proved `token`; empty: the claim is granted.
  std::string refusal_of(const transport::TokenClaim& claim, std::uint64_t token) const;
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
  transport::LinkCounters enrolment_counters_;
  pacing::RefusalBackoff refusals_{transport::limits::refused_pause_most};
  net::SocketAddress listen_{};
  const node::Node* node_ = nullptr;
  std::function<core::Bytes()> decision_ = [] { return core::Bytes{}; };
  std::optional<identity::JoinToken> token_;
  std::function<core::Bytes(core::NodeId)> report_ = [](core::NodeId) { return core::Bytes{}; };
  struct TrustedInviter {
    core::Bytes key;
    std::uint64_t token;
    std::uint64_t roster_hash;
  };
  std::optional<TrustedInviter> trusted_inviter_;
  Belonging belonging_ = Belonging::member;
  std::unique_ptr<Invitations> invitations_;
  std::unique_ptr<Attempt> attempt_;  // The running attempt to join another cluster.
  bool accepts_only_inviter_ = false;
  bool has_joined_ = false;  // The process is about to restart as a member of it.
};

}
