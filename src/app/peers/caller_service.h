#pragma once
// Lets a node that has a token, but no other members, join through a member that connects to it (a
// caller). This is how an office that has lost its disk finds its shops behind NAT.
//
//   starting ──a seed round──▶ closed or listening, until the next round
//
// The operator has chosen the seeds, but anybody can call. So callers count only while the seeds
// lead nowhere, and only if they sign with the token. A founder keeps listening while it is alone,
// because it cannot tell a first start from a lost disk before the first member calls.

#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>

#include "app/peers/seed_parts.h"
#include "membership/founding.h"

namespace starling::app {

class CallerService {
 public:
  // `parts` outlives this.
  CallerService(const SeedParts& parts, core::Prng prng);

  void on_seed_round(std::span<const membership::SeedAnswer> answers);
  // The process is about to end: nothing new begins.
  void stop();

  // Why this node has not joined the last caller that knew its token, as a clause. Empty if there
  // was none, or if callers do not count now.
  std::string problem() const { return is_listening() ? problem_ : ""; }

 private:
  enum class State : std::uint8_t { starting, closed, listening, stopped };

  bool is_alone_with_token() const;
  bool is_listening() const;
  bool accept(std::unique_ptr<net::ByteStream>& stream, core::BytesView first);
  void on_probed(const std::string& host, const core::Result<SecurePeers::Probed>& probed);
  // Fails with the problem.
  core::Result<void> check_member(const membership::SeedAnswer& member) const;
  void join(const SecurePeers::Responder& caller, const std::string& name);

  const SeedParts& parts_;
  core::Prng prng_;
  State state_ = State::starting;
  std::string problem_;
  std::map<std::string, std::unique_ptr<transport::Enrolment>> probes_;  // By the caller's host.
};

}
