#pragma once
// One round of seed probes: resolves the seed names, then requests a report from each address.

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "app/peers/secure_peers.h"
#include "membership/founding.h"
#include "net/name_lookup.h"

namespace starling::app {

core::Bytes encode_report(const membership::SeedReport& report);
core::Result<membership::SeedReport> decode_report(core::BytesView bytes);

class SeedRound {
 public:
  using Answers = std::vector<membership::SeedAnswer>;
  struct Options {
    std::set<std::string> seeds;  // "host:port"
    std::size_t addresses_max;    // If there are more, a random sample is asked.
    wire::Hello self;
    const net::Proxy* proxy;          // Null: none.
    std::set<std::string> skipped{};  // These seeds or addresses are not asked.
  };

  // `done` gets the answers of all other processes, in random order. It runs in a later turn, and
  // may destroy the round.
  SeedRound(net::EventLoop& loop, SecurePeers& peers, Options options, core::Prng prng,
            std::function<void(const Answers&)> done);

  // Whether DNS has answered, but a seed has not. The answer may then have come from a stale cache.
  bool suspects_stale_dns() const;
  // The addresses at which a host has accepted the connection, so that the probe cost a handshake.
  const std::set<std::string>& connected() const { return connected_; }

 private:
  void on_resolved(const std::string& seed, const net::NameLookup::Resolved& resolved);
  void on_answer(const std::string& address, const core::Result<SecurePeers::Probed>& answer);
  void advance();

  net::EventLoop& loop_;
  SecurePeers& peers_;
  const Options options_;
  core::Prng prng_;
  std::function<void(const Answers&)> done_;
  std::map<std::string, std::unique_ptr<net::NameLookup>> lookups_;
  std::set<std::string> resolved_;  // Moves to `unasked_` after the last look-up.
  std::vector<std::string> unasked_;
  std::map<std::string, std::unique_ptr<transport::Enrolment>> probes_;
  Answers answers_;
  std::set<std::string> connected_;
  bool has_dns_answer_ = false;
  net::Timer next_step_{loop_, [this] { advance(); }};
};

}
