#pragma once
// The joining host's side of an invitation. Connects to the inviting member, checks its key,
// presents the pass, and reports the result once. A member behind NAT cannot accept connections, so
// the same exchange can also run over a connection that the member opened.
//
// With a join token, the member's key is not known in advance. The host proves that it has the
// token without revealing it, and trusts the response only if that contains a proof too. This also
// works in both directions.

#include <functional>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "core/limits.h"
#include "core/prng.h"
#include "core/result.h"
#include "identity/invitation.h"
#include "identity/join_token.h"
#include "identity/secure_stream.h"
#include "identity/tls.h"
#include "net/event_loop.h"
#include "net/watches.h"
#include "net/worker_pool.h"
#include "pacing/refusal_backoff.h"
#include "transport/counters.h"
#include "transport/dialler.h"
#include "transport/framing.h"
#include "wire/codec.h"

namespace starling::transport {

struct TokenAt {
  identity::JoinToken token;
  std::string address;
  net::SocketAddress from{};  // See DialOptions.
};
// Nothing is dialled. The token is proved to a node that connects to this host (a caller).
struct TokenForCaller {
  identity::JoinToken token;
  std::string address;  // For messages.
  core::Bytes key{};    // The hash of the caller's key. Empty: any key.
};
using JoinCredential = std::variant<identity::Invitation, TokenAt, TokenForCaller>;

// State that outlives a single enrolment. Each part may be null.
struct EnrolmentHistory {
  LinkCounters* counters = nullptr;
  // For an invitation that is retried unattended: the addresses at which handshakes have failed.
  pacing::RefusalBackoff* refusals = nullptr;
};

class Enrolment {
 public:
  // Errors are human-readable. The code is `unavailable` if the member is unreachable, and
  // `foreign` if it does not know the token.
  using Outcome = core::Result<wire::Welcome>;

  // `tls` holds the key that this host will join with, and `self` its id. All references must
  // outlive this object, which `callback` may destroy. Keeps retrying, and accepts a connection
  // from the member, for up to `wait`.
  Enrolment(net::EventLoop& loop, net::WorkerPool& workers, identity::Tls& tls,
            JoinCredential credential, wire::Hello self, const core::Prng& prng,
            std::move_only_function<void(Outcome)> callback, core::Duration wait = {},
            ProxyOptions proxy = {}, EnrolmentHistory history = {});
  ~Enrolment();

  // `work` runs on a worker before the pass is sent. Its error ends the enrolment.
  void before_pass(std::function<core::Result<void>()> work) { before_pass_ = std::move(work); }

  // Takes an incoming connection if its `first` bytes have a dial token of the awaited member, and
  // no other connection is in use.
  bool accept_incoming(std::unique_ptr<net::ByteStream>& stream, core::BytesView first);

  // Where the inviting member has answered; if it has dialled, one of its addresses.
  const std::string& address() const { return addresses_[tried_]; }
  // The hash of the key of the member that has answered.
  const core::Bytes& member_key() const { return member_key_; }
  // The address in that member's hello.
  const std::string& announced_address() const { return announced_address_; }

 private:
  // Null with a token.
  const identity::Invitation* invitation() const {
    return std::get_if<identity::Invitation>(&credential_);
  }
  // Null unless the credential is of this kind.
  const TokenForCaller* caller() const { return std::get_if<TokenForCaller>(&credential_); }
  // Requires a credential with a token.
  const identity::JoinToken& token() const;
  // Null if the member may have any key.
  const core::Bytes* expected_key() const;
  void try_address();
  void on_connected(std::unique_ptr<net::ByteStream> stream);
  void on_ready();
  void show_pass();
  void prove_token(core::ClusterId cluster);
  // Sends this host's hello, with the pass or the proof that `make_proof` returns on a worker.
  void greet(core::ClusterId cluster, std::function<core::Result<core::Bytes>()> make_proof);
  void abandon_proof();
  bool on_hello(core::BytesView payload);
  Outcome judge_answer(core::BytesView payload) const;
  void on_bytes(core::BytesView bytes);
  bool on_payload(core::BytesView payload);
  // The member cannot be reached at this address: tries the next one.
  void on_unreachable(const std::string& why);
  void close_stream();
  void end(Outcome outcome);

  net::EventLoop& loop_;
  net::WorkerPool& workers_;
  identity::Tls& tls_;
  const JoinCredential credential_;
  const std::vector<std::string> addresses_;
  const wire::Hello self_;
  core::Prng prng_;
  std::move_only_function<void(Outcome)> callback_;
  std::function<core::Result<void>()> before_pass_ = [] { return core::Result<void>{}; };
  const core::Instant waits_until_;
  const ProxyOptions proxy_;
  bool is_incoming_ = false;  // The peer has dialled `stream_`.
  bool is_connected_ = false;
  core::Instant connected_at_{};
  std::size_t tried_ = 0;  // The index of the address being tried.
  std::string failure_;
  std::size_t drops_ = 0;  // Connections that the peer has accepted, but not answered.
  core::Bytes member_key_;
  std::string announced_address_;
  // Shared with the worker that makes it. Replaced with each connection.
  struct Proof;
  std::shared_ptr<Proof> proof_;
  LinkCounters own_counters_;  // Used if the history has none.
  LinkCounters& counters_;
  pacing::RefusalBackoff* const refusals_;
  bool has_greeted_ = false;  // The member has sent its hello.
  FrameReader reader_{core::limits::welcome_bytes_max};
  std::unique_ptr<Dialler> dialler_;  // Null for a caller.
  std::unique_ptr<identity::SecureStream> stream_;
  net::Timer timeout_;
  net::Timer next_try_;
  std::optional<Outcome> outcome_;
  net::Timer report_;  // Reports in a later turn, so that the callback may destroy this.
};

}
