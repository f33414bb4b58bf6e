#pragma once
// Uses the join token and the seeds to join or rejoin the cluster. For as long as the node needs
// its seeds, the service repeats this cycle with backoff:
//
//   resting ──▶ asking (a SeedRound) ──▶ acting (found, join, rejoin or dial) ──▶ resting
//
// The decision logic is pure, and lives in membership/founding.h and membership/rejoin_rules.h.

#include <cstdint>
#include <memory>
#include <set>
#include <string>

#include "app/peers/caller_service.h"
#include "app/peers/seed_backoff.h"
#include "app/peers/seed_parts.h"
#include "app/peers/seed_round.h"

namespace starling::app {

// A member probes its seeds while it is out of contact or other members are missing.
bool is_in_contact(const node::Status& status);
std::ptrdiff_t count_absentees(const node::Status& status);

class SeedService {
 public:
  SeedService(SeedParts parts, core::Prng prng);

  // Call it about once a second, and before the node's token could be registered.
  void on_status(const node::Status& status);
  // Ends the pause before the next round.
  void retry_now();
  // The process is about to end: nothing new begins.
  void stop();

  // See node::Status::join_problem.
  std::string problem() const;
  // See node::Status::denying_seed.
  const std::string& denying_seed() const { return denying_seed_; }

 private:
  enum class Phase : std::uint8_t { resting, asking, acting, stopped };
  enum class Need : std::uint8_t {
    none,
    cluster,      // The node has never had one.
    contact,      // It reaches no majority, or nobody. The members may have new addresses.
    absentees,    // A member is missing, and may be in a separate group.
    readmission,  // A member has forgotten it.
    confirmation  // Its inviter did not prove the token. See app::Admission.
  };

  Need need_of(const node::Status& status) const;
  membership::SeedReport report_for(core::NodeId asker) const;
  bool needs_source(const node::Status& status) const;
  SeedBackoff::Situation situation_of(const node::Status& status) const;
  bool may_return_by_key(const membership::SeedReport& report);
  void watch_absentees(const node::Status& status);
  void ask_at(core::Instant at);
  void ask();
  void on_round(SeedRound::Answers answers);
  void seek_cluster(const SeedRound::Answers& answers);
  void seek_members(const SeedRound::Answers& answers);
  void seek_absentees(SeedRound::Answers answers, const node::Status& status);
  void seek_confirmation(const SeedRound::Answers& answers, const node::Status& status);
  void found(core::Notice notice);
  void rejoin(const membership::SeedAnswer& member);
  void dial(const std::string& address, std::string problem);
  void rest(std::string problem);

  SeedParts parts_;
  core::Prng prng_;
  membership::Founding founding_{parts_.settings.name, parts_.settings.peers.founders};
  CallerService callers_{parts_, prng_.fork("callers")};
  Phase phase_ = Phase::resting;
  Need need_ = Need::none;
  bool has_asked_ = false;   // A first cycle is complete.
  bool awaits_dns_ = false;  // Soon after the start, the last round may have used stale addresses.
  std::optional<core::Instant> key_return_ends_at_;
  bool has_tried_stranger_ = false;  // In the last round.
  std::string problem_;
  std::string denying_seed_;
  core::Duration pause_{};
  SeedBackoff backoff_;  // It may delay a round for longer than `pause_`.
  core::Instant next_round_at_{};
  std::optional<std::uint64_t> token_id_;
  // On a spoke, the seeds that have responded as hubs of its own group since the last absence
  // began. A hub behind NAT announces a different address, and handshakes are expensive on a
  // metered link.
  std::set<std::string> own_hubs_;
  std::ptrdiff_t absentees_ = 0;
  core::Duration absence_began_{};     // The uptime at which that number last rose.
  core::Duration confirmation_due_{};  // The uptime from which a round must include all seeds.
  std::unique_ptr<SeedRound> round_;   // While asking.
  net::Timer next_round_{parts_.loop, [this] { ask(); }};
};

}
