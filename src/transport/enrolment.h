#pragma once
// The new host's side of an invitation: connects to the inviting member, checks its key, shows the
// pass, and reports the answer once. A member behind a router cannot be dialled, so the
// same exchange also runs on a connection that the member has dialled.

#include <functional>
#include <memory>
#include <string>

#include "core/limits.h"
#include "core/prng.h"
#include "core/result.h"
#include "identity/invitation.h"
#include "identity/secure_stream.h"
#include "identity/tls.h"
#include "net/event_loop.h"
#include "net/watches.h"
#include "net/worker_pool.h"
#include "transport/counters.h"
#include "transport/dialler.h"
#include "transport/framing.h"
#include "wire/codec.h"

namespace starling::transport {

class Enrolment {
 public:
  // The error is a sentence for people; `unavailable` if the member could not be reached.
  using Outcome = core::Result<wire::Welcome>;

  // `tls` holds the key with which this host will join, and `self` its id. All references outlive
  // this. `callback` may destroy it. For `wait`, it dials again and again, and waits to be dialled.
  Enrolment(net::EventLoop& loop, net::WorkerPool& workers, identity::Tls& tls,
            identity::Invitation invitation, wire::Hello self, const core::Prng& prng,
            std::move_only_function<void(Outcome)> callback, core::Duration wait = {},
            ProxyOptions proxy = {});
  ~Enrolment();

  // Takes an incoming connection if its `first` bytes have a dial token of the inviting member, and
  // no other connection is in use.
  bool take(std::unique_ptr<net::ByteStream>& stream, core::BytesView first);

  // Where the inviting member has answered; if it has dialled, one of its addresses.
  const std::string& address() const { return invitation_.addresses[tried_]; }

 private:
  void try_address();
  void on_connected(std::unique_ptr<net::ByteStream> stream);
  void on_ready();
  bool show_pass();
  void on_bytes(core::BytesView bytes);
  bool on_payload(core::BytesView payload);
  // The member cannot be reached at this address: tries the next one.
  void on_unreachable(const std::string& why);
  void end(Outcome outcome);

  net::EventLoop& loop_;
  net::WorkerPool& workers_;
  identity::Tls& tls_;
  const identity::Invitation invitation_;
  const wire::Hello self_;
  core::Prng prng_;
  std::move_only_function<void(Outcome)> callback_;
  const core::Instant waits_until_;
  const ProxyOptions proxy_;
  bool is_incoming_ = false;  // The peer has dialled `stream_`.
  bool is_connected_ = false;
  std::size_t tried_ = 0;  // The index of the address being tried.
  std::string trouble_;
  LinkCounters counters_;
  bool has_greeted_ = false;  // The member has sent its hello.
  FrameReader reader_{core::limits::welcome_bytes_max};
  std::unique_ptr<Dialler> dialler_;
  std::unique_ptr<identity::SecureStream> stream_;
  net::Timer timeout_;
  net::Timer next_try_;
  std::optional<Outcome> outcome_;
  net::Timer report_;  // Reports in a later turn, so that the callback may destroy this.
};

}
