#pragma once
// Three hosts, each linked to the others. Every message arrives immediately, unless the receiver is
// deaf.

#include <set>
#include <utility>
#include <vector>

#include "fake_host.h"

namespace starling::node::testing {

class FakeTrio {
 public:
  FakeTrio() = default;
  explicit FakeTrio(NodeOptions (*options_of)(std::uint64_t id))
      : a{options_of(1)}, b{options_of(2)}, c{options_of(3)} {}

  FakeHost a{1};
  FakeHost b{2};
  FakeHost c{3};
  std::set<FakeHost*> deaf;     // These hosts receive no frames.
  std::set<FakeHost*> away;     // These are cut off: nothing reaches them or leaves them.
  bool is_udp_blocked = false;  // No datagram arrives anywhere.
  std::set<std::pair<FakeHost*, FakeHost*>>
      apart;                       // No datagram passes from the first to the second.
  std::vector<SendFrame> carried;  // All frames that were sent, in order.

  void start();
  // Starts a further host, which has the next id, and links it to all hosts that are not away.
  void add(FakeHost& host);
  // Ends all links of the host, and puts it into `away`.
  void send_away(FakeHost& host);
  void bring_back(FakeHost& host);
  // Ends the link between the two.
  void partition(FakeHost& one, FakeHost& other);
  // In addition, no datagram passes between them any more.
  void part(FakeHost& one, FakeHost& other);
  void link(FakeHost& one, FakeHost& other);
  void freeze_all();
  // Delivers messages until no host sends any more.
  void carry();
  void pass(core::Duration duration, core::Duration step = std::chrono::milliseconds{250});

 private:
  bool pass_on(FakeHost& from);

  std::vector<FakeHost*> hosts_{&a, &b, &c};
};

}
