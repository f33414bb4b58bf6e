#pragma once
// The address at which peers can reach this node. A host may not have an address until some time
// after it boots, and the address can change at any time.

#include <string>
#include <vector>

#include "config/settings.h"

namespace starling::app {

class OwnAddress {
 public:
  // `settings` outlives this.
  explicit OwnAddress(const config::PeerOptions& settings) : settings_{settings} {}

  // Reads the addresses of the host again. True: announced() must be announced again.
  bool refresh();
  // Just the port if the host has no address. Peers then use the connection's source address.
  const std::string& announced() const { return announced_.text; }
  // The best address first; empty: this host has none yet.
  std::vector<std::string> all() const;

 private:
  struct Candidate {
    std::string text;
    bool is_inner = false;  // See net::HostAddress.
    friend bool operator==(const Candidate&, const Candidate&) = default;
  };
  std::vector<Candidate> find() const;
  Candidate best() const;

  const config::PeerOptions& settings_;
  std::vector<Candidate> candidates_ = find();
  Candidate announced_ = best();
};

}
