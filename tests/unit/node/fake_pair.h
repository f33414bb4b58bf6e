#pragma once
// Two hosts on one perfect network: every message arrives immediately, unless the network is cut.

#include "fake_host.h"

namespace starling::node::testing {

class FakePair {
 public:
  FakeHost a{1};
  FakeHost b{2};
  bool is_cut = false;
  bool is_held = false;

  // Both hosts are started, linked, and in one roster.
  void start();
  void link();
  void partition();
  // Frames wait from now on. The hosts notice that with pause(), and the link goes on at resume().
  void hold() { is_held = true; }
  void pause();
  void resume();
  // Delivers messages until neither host sends any more.
  void carry();
  void pass(core::Duration duration, core::Duration step = std::chrono::milliseconds{250});

 private:
  bool pass_on(FakeHost& from, FakeHost& to);
};

}
