#include "fake_pair.h"

#include <utility>

namespace starling::node::testing {

void FakePair::start() {
  a.start();
  b.start();
  link();
}

void FakePair::link() {
  is_cut = false;
  a.deliver(LinkUp{{2}, "host-2:1", "n2"});
  b.deliver(LinkUp{{1}, "host-1:1", "n1"});
  carry();
}

void FakePair::partition() {
  is_cut = true;
  a.deliver(LinkDown{{2}, "cut"});
  b.deliver(LinkDown{{1}, "cut"});
  carry();
}

void FakePair::pause() {
  hold();
  a.deliver(LinkDown{{2}, "silence", true});
  b.deliver(LinkDown{{1}, "silence", true});
}

void FakePair::resume() {
  is_held = false;
  LinkUp up{{2}, "host-2:1", "n2"};
  up.continues = true;
  a.deliver(up);
  up = {{1}, "host-1:1", "n1"};
  up.continues = true;
  b.deliver(up);
  carry();
}

void FakePair::carry() {
  while (pass_on(a, b) || pass_on(b, a)) {
  }
}

void FakePair::pass(core::Duration duration, core::Duration step) {
  for (core::Duration gone{}; gone < duration; gone += step) {
    a.pass(step);
    b.pass(step);
    carry();
  }
}

bool FakePair::pass_on(FakeHost& from, FakeHost& to) {
  if (is_held) {
    from.datagrams.clear();
    return false;
  }
  auto frames = std::exchange(from.frames, {});
  auto datagrams = std::exchange(from.datagrams, {});
  if (is_cut) return false;
  const auto sender = from.node.status(from.now).id;
  for (auto& frame : frames) to.deliver(FrameReceived{sender, std::move(frame.frame)});
  for (auto& datagram : datagrams) {
    to.deliver(DatagramReceived{"host-" + std::to_string(sender.value) + ":1",
                                std::move(datagram.datagram)});
  }
  return !frames.empty() || !datagrams.empty();
}

}
