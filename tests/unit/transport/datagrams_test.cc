#include "transport/datagrams.h"

#include <doctest/doctest.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "unit/net/until.h"
#include "wire/codec.h"

namespace starling::transport::datagrams_test {
namespace {

using net::testing::run_until;

net::SocketAddress any_port() { return net::SocketAddress::parse("127.0.0.1:0").value(); }

node::Datagram ping() {
  node::Datagram datagram;
  datagram.sender = core::NodeId{5};
  datagram.incarnation = 2;
  datagram.membership.question = membership::Ping{.sequence = 9, .target = core::NodeId{6}};
  return datagram;
}

// Nodes 5 and 6. Node 6 keeps what it receives.
struct Pair {
  // Gives both nodes a channel to the other one, as a link does.
  void link() {
    const auto secret = std::string(SealedChannels::secret_bytes / 2, 'x') +
                        std::string(SealedChannels::secret_bytes / 2, 'y');
    channels_of_a.open({6}, "key", secret, true, {});
    channels_of_b.open({5}, "key", secret, false, {});
  }
  void keep(node::DatagramReceived event) { received.push_back(std::move(event)); }
  bool has_received() {
    return run_until(loop, [&] { return !received.empty(); });
  }
  std::unique_ptr<net::UdpSocket> stranger() {
    return net::UdpSocket::bind(loop, any_port(), [](const auto&, auto) {}).value();
  }

  net::EventLoop loop;
  SealedChannels channels_of_a;
  SealedChannels channels_of_b;
  std::vector<node::DatagramReceived> received;
  std::unique_ptr<Datagrams> a =
      Datagrams::bind(loop, any_port(), [](auto) {}, {{5}, channels_of_a}).value();
  std::unique_ptr<Datagrams> b =
      Datagrams::bind(loop, any_port(), std::bind_front(&Pair::keep, this), {{6}, channels_of_b})
          .value();
};

TEST_CASE_FIXTURE(Pair, "a datagram arrives unchanged, with the sender's address") {
  link();
  a->send({{6}, b->address().to_text(), ping()});
  REQUIRE(has_received());
  CHECK(received[0].datagram == ping());
  CHECK(received[0].from == a->address().to_text());
}

TEST_CASE_FIXTURE(Pair, "both ends count a datagram once, with its IP and UDP headers") {
  link();
  a->send({{6}, b->address().to_text(), ping()});
  REQUIRE(has_received());
  CHECK(a->take_traffic()[{6}].out == a->counters().bytes_out + 28);
  CHECK(b->take_traffic()[{5}].in == a->counters().bytes_out + 28);
  CHECK(a->take_traffic().empty());
}

TEST_CASE_FIXTURE(Pair, "datagrams to a host name are lost until the name is resolved") {
  link();
  const auto name = "localhost:" + std::to_string(b->address().port());
  a->send({{6}, name, ping()});
  CHECK(a->counters().bytes_out == 0);
  // Also where localhost resolves to [::1] first, which this socket cannot reach.
  REQUIRE(run_until(loop, [&] {
    a->send({{6}, name, ping()});
    return !received.empty();
  }));
}

TEST_CASE_FIXTURE(Pair, "a datagram needs a channel, and nothing else is accepted") {
  a->send({{6}, b->address().to_text(), ping()});
  CHECK(a->counters().bytes_out == 0);

  link();
  auto unencrypted = wire::encode_sealed_datagram(ping(), {6}).value();
  unencrypted.resize(unencrypted.size() + SealedChannels::added_bytes);
  CHECK(stranger()->send(b->address(), unencrypted));
  a->send({{6}, b->address().to_text(), ping()});
  REQUIRE(has_received());
  CHECK(b->counters().foreign == 1);
  CHECK(received.size() == 1);
}

TEST_CASE_FIXTURE(Pair, "a beacon counts only from the address for which a member has made it") {
  std::vector<std::string> heard;
  b->use_beacons("secret", [&](const auto& beacon) { heard.push_back(beacon.from); });
  const auto member = stranger();
  const auto other = stranger();
  const auto beacon = Beacons{"secret"}.make(member->address());
  auto altered = beacon;
  altered.back() = static_cast<char>(altered.back() ^ 1);
  CHECK(other->send(b->address(), beacon));  // Recorded, and sent again.
  CHECK(member->send(b->address(), altered));
  CHECK(member->send(b->address(), Beacons{"another secret"}.make(member->address())));
  CHECK(member->send(b->address(), beacon));
  REQUIRE(run_until(loop, [&] { return !heard.empty(); }));
  CHECK(heard == std::vector{member->address().to_text()});
  CHECK(b->counters().foreign + b->counters().malformed == 3);
  CHECK(received.empty());
  b->send_beacon();  // Loopback has no broadcast address.
}

TEST_CASE_FIXTURE(Pair, "foreign and malformed datagrams are dropped and counted") {
  link();
  const auto socket = stranger();
  const auto plain = wire::encode_sealed_datagram(ping(), {6}).value();
  const auto mine = channels_of_a.seal({6}, plain).value();
  CHECK(socket->send(b->address(), std::string(mine.size(), 'z')));  // For no channel.
  CHECK(socket->send(b->address(), "noise"));
  CHECK(socket->send(b->address(), ""));
  CHECK(socket->send(b->address(), mine + std::string(60'000, 'x')));
  CHECK(socket->send(b->address(), core::BytesView{mine}.substr(0, mine.size() / 2)));
  CHECK(socket->send(b->address(), mine));
  REQUIRE(has_received());
  CHECK(received.size() == 1);
  CHECK(b->counters().foreign == 1);
  CHECK(b->counters().malformed == 4);
}

}
}
