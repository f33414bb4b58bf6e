#include "fake_trio.h"

#include <algorithm>
#include <string>
#include <utility>

namespace starling::node::testing {
namespace {

core::NodeId id(FakeHost& host) { return host.node.status(host.now).id; }
std::string address_of(core::NodeId id) { return "host-" + std::to_string(id.value) + ":1"; }
std::string address(FakeHost& host) { return address_of(id(host)); }

}

void FakeTrio::start() {
  for (auto* host : hosts_) host->start();
  link(a, b);
  link(a, c);
  link(b, c);
  pass(std::chrono::seconds{1});
}

void FakeTrio::add(FakeHost& host) {
  host.now = a.now;
  host.start();
  hosts_.push_back(&host);
  bring_back(host);
}

void FakeTrio::send_away(FakeHost& host) {
  away.insert(&host);
  for (auto* other : hosts_) {
    if (!away.contains(other)) partition(host, *other);
  }
}

void FakeTrio::bring_back(FakeHost& host) {
  away.erase(&host);
  for (auto* other : hosts_) {
    if (other != &host && !away.contains(other)) link(*other, host);
  }
}

void FakeTrio::partition(FakeHost& one, FakeHost& other) {
  one.deliver(LinkDown{id(other), "cut"});
  other.deliver(LinkDown{id(one), "cut"});
  carry();
}

void FakeTrio::part(FakeHost& one, FakeHost& other) {
  apart.insert({&one, &other});
  apart.insert({&other, &one});
  partition(one, other);
}

void FakeTrio::freeze_all() {
  for (auto* host : hosts_)
    host->deliver(LocalAdmin{host->make_reply_to(900), LocalAdmin::Act::freeze});
  carry();
}

void FakeTrio::carry() {
  while (std::ranges::any_of(hosts_, [this](FakeHost* host) { return pass_on(*host); })) {
  }
}

void FakeTrio::pass(core::Duration duration, core::Duration step) {
  for (core::Duration gone{}; gone < duration; gone += step) {
    for (auto* host : hosts_) host->pass(step);
    carry();
  }
}

void FakeTrio::link(FakeHost& one, FakeHost& other) {
  one.deliver(LinkUp{id(other), address(other), "n" + std::to_string(id(other).value)});
  other.deliver(LinkUp{id(one), address(one), "n" + std::to_string(id(one).value)});
  carry();
}

bool FakeTrio::pass_on(FakeHost& from) {
  auto frames = std::exchange(from.frames, {});
  auto datagrams = std::exchange(from.datagrams, {});
  if (away.contains(&from)) return false;
  for (auto& frame : frames) {
    carried.push_back(frame);
    auto& to = *hosts_.at(frame.peer.value - 1);
    if (!deaf.contains(&to) && !away.contains(&to))
      to.deliver(FrameReceived{id(from), std::move(frame.frame)});
  }
  for (auto& datagram : datagrams) {
    for (std::uint64_t number = 1; auto* to : hosts_) {
      if (address_of({number++}) != datagram.to || away.contains(to)) continue;
      if (is_udp_blocked || apart.contains({&from, to})) continue;
      to->deliver(DatagramReceived{address(from), std::move(datagram.datagram)});
    }
  }
  return !frames.empty() || !datagrams.empty();
}

}
