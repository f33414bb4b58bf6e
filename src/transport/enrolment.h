#pragma once
// The new host's side of an invitation: connects to the inviting member, checks its key, shows the
// pass, and reports the answer once.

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
  // this. `callback` may destroy it.
  Enrolment(net::EventLoop& loop, net::WorkerPool& workers, identity::Tls& tls,
            identity::Invitation invitation, wire::Hello self, const core::Prng& prng,
            std::move_only_function<void(Outcome)> callback);
  ~Enrolment();

  // Where the inviting member has answered.
  const std::string& address() const { return invitation_.addresses[tried_]; }

 private:
  void try_address();
  void on_connected(std::unique_ptr<net::ByteStream> stream);
  void on_ready();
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
  std::size_t tried_ = 0;  // The index of the address being tried.
  std::string trouble_;
  LinkCounters counters_;
  bool has_greeted_ = false;  // The member has sent its hello.
  FrameReader reader_{core::limits::welcome_bytes_max};
  std::unique_ptr<Dialler> dialler_;
  std::unique_ptr<identity::SecureStream> stream_;
  net::Timer timeout_;
  std::optional<Outcome> outcome_;
  net::Timer report_;  // Reports in a later turn, so that the callback may destroy this.
};

}
