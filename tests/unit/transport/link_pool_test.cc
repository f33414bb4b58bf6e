#include "transport/link_pool.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "core/key.h"
#include "net/listener.h"
#include "support/records.h"
#include "transport/framing.h"
#include "transport/limits.h"
#include "unit/net/until.h"
#include "unit/transport/packet_loss.h"
#include "unit/transport/relay.h"
#include "unit/transport/talker.h"

namespace starling::transport::link_pool_test {
namespace {

using net::testing::run_until;
using testing::key_of;
using testing::Relay;
using testing::Talker;
using namespace std::chrono_literals;

constexpr core::ClusterId ours{77};

net::SocketAddress any_port() { return net::SocketAddress::parse("127.0.0.1:0").value(); }

LinkOptions options_for(std::uint64_t id) {
  LinkOptions options;
  options.cluster = ours;
  options.self.node = core::NodeId{id};
  options.self.name = "node-" + std::to_string(id);
  options.dial.retry = {1ms, 10ms};
  options.dial.spacing = 0ms;
  return options;
}

// The ids 1 to 9 are members, each with the key of that index. Zero: any of them.
node::PeerTrust trust_of(core::NodeId id, core::BytesView key) {
  for (std::uint64_t member = 1; member <= 9; ++member) {
    if ((!id || id.value == member) && key_of(member).hash() == key) return node::PeerTrust::member;
  }
  return node::PeerTrust::stranger;
}

// A pool that records its events.
struct Node {
  core::NodeId id;
  std::string story;  // Such as "up 2, down 2, …".
  std::vector<node::Frame> frames;
  std::string last_reason;
  std::string met_at;  // The newest peer.
  std::vector<node::PeerRefused> refused;
  int drained = 0;
  int ended = 0;
  std::unique_ptr<identity::Tls> tls;
  net::WorkerPool workers;
  SealedChannels channels;
  Security security{tls.get(), workers, channels, {}, trust_of, {}};
  LinkPool pool;
  net::SocketAddress address;

  Node(net::EventLoop& loop, const LinkOptions& options)
      : id{options.self.node},
        tls{identity::Tls::make(key_of(id.value)).value()},
        workers{loop, {.threads = 1, .jobs_max = 100}},
        pool{loop, options, security, core::Prng{options.self.node.value},
             [this](node::Event event) { on_event(std::move(event)); }},
        address{pool.listen(any_port()).value()} {}
  Node(net::EventLoop& loop, std::uint64_t number) : Node{loop, options_for(number)} {}

  void on_event(node::Event event) {
    if (auto* const up = std::get_if<node::LinkUp>(&event)) {
      story += (up->continues ? "on " : "up ") + std::to_string(up->peer.value) + " ";
      met_at = up->met_at;
    } else if (auto* const down = std::get_if<node::LinkDown>(&event)) {
      story += "down " + std::to_string(down->peer.value) + " ";
      last_reason = down->reason;
    } else if (auto* const frame = std::get_if<node::FrameReceived>(&event)) {
      frames.push_back(std::move(frame->frame));
    } else if (auto* const other = std::get_if<node::PeerRefused>(&event)) {
      refused.push_back(std::move(*other));
    } else if (std::holds_alternative<node::LinkEnded>(event)) {
      ++ended;
    } else if (std::holds_alternative<node::LinkDrained>(event)) {
      ++drained;
    }
  }

  std::string text() const { return address.to_text(); }
  bool is_linked() const { return pool.links().size() == 1; }
};

void pass(net::EventLoop& loop, core::Duration time) {
  bool passed = false;
  net::Timer timer{loop, [&] { passed = true; }};
  timer.arm(loop.now().instant + time);
  REQUIRE(run_until(loop, [&] { return passed; }));
}

node::Frame frame_of(std::size_t bytes) {
  membership::Introduction said{.self = {.id = {1}, .address = {}, .name = {}, .accuser = {}}};
  // A large roster makes a large frame without records.
  for (std::size_t i = 0; i < bytes / 100; ++i) {
    said.roster.entries.push_back({{.id = {i + 1}}, std::string(60, 'n')});
  }
  return {core::Hlc{1}, said};
}

node::Frame value_of(core::Bytes value) {
  core::Record record{{}, std::move(value)};
  record.head.stamp = {core::Hlc::from_ms(5), {1}};
  return {core::Hlc{1}, gossip::Rumours{.records = {{core::encode_key("k"), std::move(record)}}}};
}

std::string hello_of(std::uint64_t id, core::ClusterId cluster = ours) {
  wire::Hello hello;
  hello.node = core::NodeId{id};
  hello.name = "stranger";
  hello.address = "192.0.2.1:1";
  return make_frame(wire::encode_hello(hello, cluster));
}

// A peer that accepts, sends its hello, and confirms only when told to.
struct SlowPeer : Talker {
  int connections = 0;
  std::unique_ptr<net::Listener> listener;

  SlowPeer(net::EventLoop& loop, std::uint64_t id)
      : Talker{loop, id, hello_of(id)},
        listener{net::Listener::on_tcp(loop, any_port(), {.queue_bytes_max = 1 << 20},
                                       {[this](auto accepted) { greet(std::move(accepted)); }})
                     .value()} {}

  // Keeps the first connection that brings a hello.
  void greet(std::unique_ptr<net::ByteStream> accepted) {
    if (heard_hello()) return;
    ++connections;
    is_closed = false;
    accept(std::move(accepted));
  }
  bool heard_hello() const { return !heard.empty(); }
  std::string text() const { return listener->address().to_text(); }
};

TEST_CASE("if two nodes dial each other, the smaller id's connection stays: ours") {
  net::EventLoop loop;
  Node a{loop, 5};
  SlowPeer peer{loop, 9};
  a.pool.dial(peer.text());
  REQUIRE(run_until(loop, [&] { return peer.heard_hello(); }));
  Talker crossing{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return crossing.is_closed; }));
  CHECK(a.story.empty());
  CHECK(peer.stream->write(make_frame("")));
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));

  // The other order: the peer's hello arrives when our connection is already confirmed.
  Talker late{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return late.is_closed; }));
  CHECK(a.story == "up 9 ");
  CHECK_FALSE(peer.is_closed);
}

TEST_CASE("if two nodes dial each other, the smaller id's connection stays: the peer's") {
  net::EventLoop loop;
  Node a{loop, 5};
  SlowPeer peer{loop, 2};
  a.pool.dial(peer.text());
  REQUIRE(run_until(loop, [&] { return peer.heard_hello(); }));
  Talker crossing{loop, 2, a.text(), hello_of(2)};
  REQUIRE(run_until(loop, [&] { return peer.is_closed; }));
  CHECK(a.story == "up 2 ");
  CHECK(a.pool.counters().handshakes_timed_out == 0);  // Closed immediately, not by the timeout.
  CHECK_FALSE(crossing.is_closed);
}

TEST_CASE("a hello from a linked peer replaces the link, unless the link is very new") {
  net::EventLoop loop;
  auto options = options_for(5);
  options.times.handshake_timeout = 50ms;
  Node a{loop, options};
  SlowPeer peer{loop, 9};
  a.pool.dial(peer.text());
  REQUIRE(run_until(loop, [&] { return peer.heard_hello(); }));
  CHECK(peer.stream->write(make_frame("")));
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  pass(loop, 60ms);
  Talker returned{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return peer.is_closed; }));
  CHECK(a.story == "up 9 down 9 up 9 ");
}

TEST_CASE("the traffic of a closed connection is reported once, with handshake and headers") {
  net::EventLoop loop;
  Node a{loop, 1};
  Node b{loop, 2};
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  a.pool.drop(b.id, "test");
  const auto payload = a.pool.counters().bytes_in;
  CHECK(a.pool.take_traffic()[b.id].in > payload + 40 * (payload / limits::segment_bytes_max));
  CHECK(a.pool.take_traffic().empty());
}

TEST_CASE("two nodes connect and exchange frames both ways") {
  net::EventLoop loop;
  Node a{loop, 1};
  Node b{loop, 2};
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  CHECK(a.story == "up 2 ");
  CHECK(b.story == "up 1 ");

  CHECK(a.pool.send(b.id, frame_of(10)));
  CHECK(a.pool.send(b.id, frame_of(100'000)));
  CHECK(b.pool.send(a.id, frame_of(7)));
  REQUIRE(run_until(loop, [&] { return b.frames.size() == 2 && a.frames.size() == 1; }));
  CHECK(b.frames[0] == frame_of(10));
  CHECK(b.frames[1] == frame_of(100'000));
  CHECK(a.frames[0] == frame_of(7));
  CHECK(b.pool.counters().bytes_in == a.pool.counters().bytes_out);

  const auto report = a.pool.links().at(0);
  CHECK(report.peer == b.id);
  CHECK(report.was_dialled);
  CHECK(report.round_trip.has_value());
}

TEST_CASE("a frame to a node without a link is refused and counted") {
  net::EventLoop loop;
  Node a{loop, 1};
  CHECK_FALSE(a.pool.send(core::NodeId{9}, frame_of(1)));
  CHECK(a.pool.counters().dropped_no_link == 1);
}

TEST_CASE("dropping a link is reported at both ends, and the link is re-established") {
  net::EventLoop loop;
  Node a{loop, 1};
  Node b{loop, 2};
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  b.pool.drop(a.id, "it misbehaves");
  CHECK(b.story == "up 1 ");  // Not reported from inside the call.
  REQUIRE(run_until(loop, [&] { return a.story == "up 2 down 2 up 2 "; }));
  REQUIRE(run_until(loop, [&] { return b.story == "up 1 down 1 up 1 "; }));
  CHECK(b.last_reason == "it misbehaves");
  CHECK(a.last_reason == "closed by the peer");
}

TEST_CASE("a link is re-established after the peer was down for a while") {
  net::EventLoop loop;
  Node a{loop, 1};
  auto b = std::make_unique<Node>(loop, 2);
  const auto address = b->address;
  a.pool.dial(b->text());
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  b.reset();
  REQUIRE(run_until(loop, [&] { return a.pool.counters().dials_failed >= 3; }));
  CHECK(a.story == "up 2 down 2 ");
  auto options = options_for(3);  // Restarted with a new id.
  Node c{loop, options};
  c.pool.stop_listening();
  REQUIRE(c.pool.listen(address));
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  CHECK(a.story == "up 2 down 2 up 3 ");
}

TEST_CASE("a datagram from a peer makes the next dial start at once") {
  net::EventLoop loop;
  auto patient = options_for(1);
  patient.dial.retry = {1h, 1h};
  Node a{loop, patient};
  Node b{loop, 2};
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  a.pool.on_datagram({2});
  a.pool.drop({2}, "for a test");
  pass(loop, 20ms);
  CHECK(a.story == "up 2 down 2 ");
  a.pool.on_datagram({3});
  a.pool.on_datagram({2});
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  CHECK(a.story == "up 2 down 2 up 2 ");
}

TEST_CASE("simultaneous dials result in exactly one link, which does not flap") {
  for (int round = 0; round < 50; ++round) {
    net::EventLoop loop;
    Node a{loop, 1};
    Node b{loop, 2};
    a.pool.dial(b.text());
    b.pool.dial(a.text());
    REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
    // Long enough for a second connection to cause an error.
    pass(loop, 15ms);
    CHECK(a.story == "up 2 ");
    CHECK(b.story == "up 1 ");
    CHECK(a.pool.links().at(0).was_dialled != b.pool.links().at(0).was_dialled);
    CHECK(a.pool.send(b.id, frame_of(1)));
    CHECK(b.pool.send(a.id, frame_of(1)));
    REQUIRE(run_until(loop, [&] { return a.frames.size() == 1 && b.frames.size() == 1; }));
  }
}

TEST_CASE("several addresses of one peer result in one link, and all are dialled when it is lost") {
  net::EventLoop loop;
  Node a{loop, 1};
  auto b = std::make_unique<Node>(loop, 2);
  const auto port = std::to_string(b->address.port());
  a.pool.dial("localhost:" + port);
  a.pool.dial("127.0.0.1:" + port);
  a.pool.dial("127.0.0.2:" + port);  // Does not answer: b listens on 127.0.0.1.
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b->is_linked(); }));
  REQUIRE(run_until(loop, [&] { return a.pool.counters().dials_failed >= 5; }));
  CHECK(a.story == "up 2 ");
  CHECK(b->story == "up 1 ");
  b.reset();
  const auto failed = a.pool.counters().dials_failed;
  CHECK(run_until(loop, [&] { return a.pool.counters().dials_failed >= failed + 6; }));
}

TEST_CASE("an address whose peer has connected by itself is not dialled while that link is up") {
  net::EventLoop loop;
  Node a{loop, 1};
  auto b = std::make_unique<Node>(loop, 2);
  b->pool.dial(a.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b->is_linked(); }));
  const auto heard = a.pool.counters().bytes_in;
  a.pool.dial(b->text());
  pass(loop, 20ms);  // Long enough to connect, had it tried.
  CHECK(a.pool.counters().bytes_in == heard);
  b.reset();
  CHECK(run_until(loop, [&] { return a.pool.counters().dials_failed >= 2; }));
}

TEST_CASE("undial stops the tries and keeps the link") {
  net::EventLoop loop;
  Node a{loop, 1};
  Node b{loop, 2};
  a.pool.dial(b.text());
  a.pool.dial("127.0.0.1:1");
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  REQUIRE(run_until(loop, [&] { return a.pool.counters().dials_failed >= 2; }));
  a.pool.undial(b.text());
  a.pool.undial("127.0.0.1:1");
  a.pool.undial("never dialled:1");
  const auto failed = a.pool.counters().dials_failed;
  CHECK(a.is_linked());
  a.pool.drop(b.id, "done");
  REQUIRE(run_until(loop, [&] { return b.story == "up 1 down 1 "; }));
  pass(loop, 30ms);
  CHECK(a.story == "up 2 down 2 ");
  CHECK(a.pool.counters().dials_failed == failed);
}

TEST_CASE("while a peer is linked, it is looked for at no address, but others are") {
  net::EventLoop loop;
  Node a{loop, 1};
  auto b = std::make_unique<Node>(loop, 2);
  a.pool.dial("127.0.0.1:1", {2});
  a.pool.dial("127.0.0.1:2", {2});
  a.pool.dial("127.0.0.1:2", {3});
  a.pool.dial(b->text(), {2});
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  pass(loop, 20ms);
  a.pool.undial("127.0.0.1:2", {2});
  auto failed = a.pool.counters().dials_failed;
  REQUIRE(run_until(loop, [&] { return a.pool.counters().dials_failed >= failed + 2; }));
  a.pool.undial("127.0.0.1:2", {3});
  failed = a.pool.counters().dials_failed;
  pass(loop, 30ms);
  CHECK(a.pool.counters().dials_failed == failed);
  b.reset();
  CHECK(run_until(loop, [&] { return a.pool.counters().dials_failed >= failed + 4; }));
}

TEST_CASE("a lost peer is not dialled just because a linked one has the same private address") {
  net::EventLoop loop;
  const std::string private_address = "127.0.0.1:1";
  Node hub{loop, 1};
  const auto link_spoke = [&](std::uint64_t id) {
    auto options = options_for(id);
    options.self.address = private_address;
    auto spoke = std::make_unique<Node>(loop, options);
    spoke->pool.dial(hub.text());
    REQUIRE(run_until(loop, [&] { return hub.story.contains("up " + std::to_string(id)); }));
    return spoke;
  };
  auto staying = link_spoke(2);
  hub.pool.dial(private_address, {2});
  auto lost = link_spoke(3);
  const auto lose = [&] {
    lost.reset();
    REQUIRE(run_until(loop, [&] { return hub.story.contains("down 3"); }));
  };
  const auto lose_and_give_up = [&] {
    hub.pool.dial(private_address, {3});
    lose();
    REQUIRE(run_until(loop, [&] { return hub.pool.counters().dials_failed > 0; }));
    hub.pool.undial(private_address, {3});
  };
  SUBCASE("its link falls asleep") { lose(); }
  SUBCASE("its link is dropped") {
    lost.reset();
    hub.pool.drop({3}, "for a test");
  }
  SUBCASE("its sleeping link ends") {
    lose_and_give_up();
    hub.pool.drop({3}, "for a test");
  }
  SUBCASE("it sends a datagram") {
    lose_and_give_up();
    hub.pool.on_datagram({3});
  }
  const auto failed = hub.pool.counters().dials_failed;
  pass(loop, 30ms);
  CHECK(hub.pool.counters().dials_failed == failed);
  staying.reset();
  CHECK(run_until(loop, [&] { return hub.pool.counters().dials_failed >= failed + 2; }));
}

TEST_CASE("a peer is met where it was dialled, or at the address from which it came") {
  net::EventLoop loop;
  Node a{loop, 1};
  auto options = options_for(2);
  options.self.address = ":7381";
  Node b{loop, options};
  b.pool.dial(a.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  CHECK(a.met_at == "127.0.0.1:7381");
  CHECK(b.met_at == a.text());
}

TEST_CASE("a new connection of a linked peer replaces the link, and both events are reported") {
  net::EventLoop loop;
  Node a{loop, 1};
  Talker first{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  Talker second{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return first.is_closed; }));
  CHECK(a.story == "up 9 down 9 up 9 ");
  CHECK(a.last_reason == "replaced by a newer connection");
  CHECK_FALSE(second.is_closed);
}

TEST_CASE("foreign connections are closed and counted by reason") {
  net::EventLoop loop;
  Node a{loop, 1};
  Talker foreign{loop, 9, a.text(), hello_of(9, core::ClusterId{78})};
  Talker own_id{loop, 1, a.text(), hello_of(1)};
  Talker noise{loop, 9, a.text(), make_frame("this is no hello")};
  Talker oversized{loop, 9, a.text(), std::string{"\xff\xff\xff\xff", 4} + "claims 4 GiB"};
  Talker web{loop, 9, a.text(), "GET / HTTP/1.1\r\n\r\n"};
  REQUIRE(run_until(loop, [&] {
    return foreign.is_closed && own_id.is_closed && noise.is_closed && oversized.is_closed &&
           web.is_closed;
  }));
  CHECK(a.story.empty());
  CHECK(a.pool.counters().foreign_cluster == 1);
  CHECK(a.pool.counters().foreign_own_id == 1);
  CHECK(a.pool.counters().foreign_malformed == 3);
}

TEST_CASE("a node that dials itself or another cluster keeps trying and gets no link") {
  net::EventLoop loop;
  Node a{loop, 1};
  auto other = options_for(2);
  other.cluster = core::ClusterId{78};
  Node b{loop, other};
  a.pool.dial(a.text());
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] {
    return a.pool.counters().foreign_own_id >= 2 && a.pool.counters().foreign_cluster >= 2;
  }));
  CHECK(a.story.empty());
  CHECK(b.story.empty());
}

TEST_CASE("both nodes learn that they belong to different clusters, whichever dials") {
  net::EventLoop loop;
  Node a{loop, 1};
  auto other = options_for(2);
  other.cluster = core::ClusterId{78};
  Node b{loop, other};
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] { return !a.refused.empty() && !b.refused.empty(); }));
  CHECK(a.refused[0].address == b.text());
  CHECK(a.refused[0].reason == node::LinkRefusal::other_cluster);
  CHECK(b.refused[0].address == "127.0.0.1");
  CHECK(b.refused[0].reason == a.refused[0].reason);
}

TEST_CASE("an address that refuses is dialled after growing pauses, and they count as traffic") {
  net::EventLoop loop;
  Node a{loop, 1};
  auto other = options_for(2);
  other.cluster = core::ClusterId{78};
  Node b{loop, other};
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] { return a.refused.size() > 1 && a.refused.back().pause > 0ms; }));
  CHECK(a.refused.front().pause == 0ms);
  CHECK(a.pool.counters().attempts.all.in > 5000);
  CHECK(a.pool.take_traffic().empty());
}

TEST_CASE("a malformed frame closes only its own link") {
  net::EventLoop loop;
  Node a{loop, 1};
  Node b{loop, 2};
  b.pool.dial(a.text());
  Talker garbage{loop, 8, a.text(), hello_of(8)};
  Talker oversized{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return a.pool.links().size() == 3; }));
  CHECK(garbage.stream->write(make_frame("garbage!")));
  CHECK(oversized.stream->write("\xff\xff\xff\x7f"));
  REQUIRE(run_until(loop, [&] { return garbage.is_closed && oversized.is_closed; }));
  CHECK(a.pool.counters().hostile_frames == 2);
  CHECK(a.story.contains("down 8 "));
  CHECK(a.story.contains("down 9 "));
  CHECK_FALSE(a.story.contains("down 2 "));
  CHECK(b.story == "up 1 ");
}

TEST_CASE("connections without a hello are bounded in number and closed in time") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.times.handshake_timeout = 100ms;
  Node a{loop, options};
  constexpr auto allowed = transport::limits::stranger_handshake_burst_max;
  std::vector<std::unique_ptr<Talker>> silent;
  while (silent.size() < allowed + 5)
    silent.push_back(std::make_unique<Talker>(loop, 9, a.text(), ""));
  REQUIRE(run_until(loop, [&] {
    return std::ranges::all_of(silent, [](const auto& each) { return each->is_closed; });
  }));
  const auto& counters = a.pool.counters();
  CHECK(counters.half_open_refused > 0);
  CHECK(counters.handshakes_timed_out >= allowed);
  CHECK(counters.half_open_refused + counters.handshakes_timed_out == silent.size());
}

TEST_CASE("a handshake may outlast a short contact, but not that of a stranger") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.times.handshake_timeout = 50ms;
  Node a{loop, options};
  Talker stranger{loop, 9, a.text(), ""};
  REQUIRE(run_until(loop, [&] { return stranger.is_closed; }));
  SlowPeer slow{loop, 9};
  a.pool.dial(slow.text(), {9});
  REQUIRE(run_until(loop, [&] { return slow.heard_hello(); }));
  Talker from_there{loop, 9, a.text(), ""};
  pass(loop, 200ms);
  CHECK_FALSE(slow.is_closed);
  CHECK_FALSE(from_there.is_closed);
  CHECK(slow.stream->write(make_frame("")));
  CHECK(run_until(loop, [&] { return a.story == "up 9 "; }));
}

TEST_CASE("an idle link stays up through empty frames, a silent link is down until it is heard") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.times.ping_interval = 5ms;
  options.times.silence_max = 60ms;
  Node a{loop, options};
  options.self.node = core::NodeId{2};
  Node b{loop, options};
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  Talker silent{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return a.story.contains("down 9"); }));
  CHECK(a.last_reason == "timed out waiting for data");
  CHECK(silent.heard.ends_with(std::string(8, '\0')));
  CHECK(a.story == "up 2 up 9 down 9 ");
  CHECK(silent.stream->write(make_frame("")));
  REQUIRE(run_until(loop, [&] { return a.story == "up 2 up 9 down 9 on 9 "; }));
  CHECK_FALSE(silent.is_closed);
  CHECK(b.story == "up 1 ");
}

TEST_CASE("a silent link does not wake up if its peer was forgotten meanwhile") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.times.silence_max = 60ms;
  Node a{loop, options};
  Talker silent{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return a.story.contains("down 9"); }));
  a.security.trust_of = [](core::NodeId, core::BytesView) { return node::PeerTrust::forgotten; };
  CHECK(silent.stream->write(make_frame("")));
  REQUIRE(run_until(loop, [&] { return silent.is_closed; }));
  CHECK(a.story == "up 9 down 9 ");
}

TEST_CASE("a failed dial test ends, although its address is kept for a linked peer") {
  net::EventLoop loop;
  Node a{loop, 1};
  Node b{loop, 2};
  b.pool.dial(a.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  b.pool.stop_listening();
  a.pool.dial(b.text(), b.id);
  a.pool.test(b.text());
  REQUIRE(run_until(loop, [&] { return a.pool.counters().dials_failed > 0; }));
  a.pool.undial(b.text());
  const auto failed = a.pool.counters().dials_failed;
  pass(loop, 50ms);
  CHECK(a.pool.counters().dials_failed == failed);
}

TEST_CASE("a dial test goes on when the link to another peer comes up") {
  net::EventLoop loop;
  Node a{loop, 1};
  Node b{loop, 2};
  Node c{loop, 3};
  b.pool.dial(a.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  b.pool.stop_listening();
  a.pool.test(b.text());
  c.pool.dial(a.text());
  REQUIRE(run_until(loop, [&] { return a.story.contains("up 3"); }));
  const auto failed = a.pool.counters().dials_failed;
  CHECK(run_until(loop, [&] { return a.pool.counters().dials_failed > failed; }));
}

TEST_CASE("a metered link sends no keepalive, and allows a longer silence") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.times.ping_interval = 20ms;
  options.times.silence_max = 100ms;
  Node a{loop, options};
  Talker silent{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  a.pool.set_metered({9}, true);
  REQUIRE(run_until(loop, [&] { return silent.heard.ends_with(make_frame("")); }));
  pass(loop, 20ms);
  silent.heard.clear();
  pass(loop, 200ms);
  CHECK(silent.heard.empty());
  CHECK(a.story == "up 9 ");

  // A peer that has taken the link for silent asks in this way whether it works again.
  CHECK(silent.stream->write(make_frame("")));
  CHECK(run_until(loop, [&] { return !silent.heard.empty(); }));
  a.pool.set_metered({9}, false);
  CHECK(run_until(loop, [&] { return a.story == "up 9 down 9 "; }));
}

TEST_CASE("a metered link confirms small messages only together with other frames") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.queue.messages_max = 8;
  Node a{loop, options};
  Node b{loop, 2};
  Relay relay{loop, b.address};
  a.pool.dial(relay.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  b.pool.set_metered(a.id, true);
  for (std::size_t sent = 1; sent <= options.queue.messages_max; ++sent) {
    a.pool.send(b.id, frame_of(800));
    REQUIRE(run_until(loop, [&] { return b.frames.size() == sent; }));
    if (sent == 1) relay.turns = 0;
  }
  CHECK(relay.turns == 0);
  b.pool.send(a.id, frame_of(0));
  CHECK(run_until(loop, [&] { return a.drained == 1; }));
}

TEST_CASE("a lossy metered link sends follow-up packets only while a client waits") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.times.long_round_trip = 0ms;
  options.times.ping_interval = 1h;
  Node a{loop, options};
  Talker peer{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return peer.heard.ends_with(make_frame("")); }));
  a.pool.set_metered({9}, true);
  const auto port = net::SocketAddress::parse(peer.stream->stream().local())->port();
  testing::set_packet_loss(port, true);
  auto write = value_of("the last bytes");
  peer.heard.clear();
  a.pool.send({9}, write);
  pass(loop, 10ms);
  testing::set_packet_loss(port, false);
  REQUIRE(run_until(loop, [&] { return !peer.heard.empty(); }));

  const auto one_write = std::exchange(peer.heard, {});
  a.pool.send({9}, write);
  REQUIRE(run_until(loop, [&] { return !peer.heard.empty(); }));
  pass(loop, 50ms);
  CHECK(peer.heard == one_write);
  REQUIRE_FALSE(one_write.ends_with(make_frame("")));

  SUBCASE("a client waits") { std::get<gossip::Rumours>(write.body).is_awaited = true; }
  SUBCASE("the link is not metered") { a.pool.set_metered({9}, false); }
  a.pool.send({9}, write);
  CHECK(run_until(loop, [&] { return peer.heard.ends_with(make_frame("")); }));
}

TEST_CASE("a silent metered link closes its connection, unless its last contact was short") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.times.silence_max = 100ms;
  options.times.dial_silence = 120ms;
  options.times.metered_extra = 0ms;
  bool was_short = false;
  SUBCASE("a long contact") { options.times.short_contact = 0ms; }
  SUBCASE("a short contact") { was_short = true; }
  Node a{loop, options};
  Talker silent{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  a.pool.set_metered({9}, true);
  CHECK(silent.stream->write(make_frame("")));
  REQUIRE(run_until(loop, [&] { return !a.is_linked(); }));
  pass(loop, 60ms);
  CHECK(run_until(loop, [&] { return silent.is_closed != was_short; }));
  CHECK(a.ended == 0);
}

TEST_CASE("a link that receives nothing is closed early if datagrams of the peer arrive") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.times.ping_interval = 20ms;
  Node a{loop, options};
  Talker silent{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] {
    a.pool.on_datagram({9});
    return silent.is_closed && !a.last_reason.empty();
  }));
  CHECK(a.last_reason == "the connection is stuck, although datagrams still arrive");
  CHECK(a.story == "up 9 down 9 ");
}

TEST_CASE("a silent connection may go on by itself for some time before another one replaces it") {
  if (!net::is_repetition_prompt()) return;  // Then the kernel would take too long.
  net::EventLoop loop;
  auto options = options_for(1);
  options.times.ping_interval = 20ms;
  options.times.silence_max = 60ms;
  Node a{loop, options};
  Talker silent{loop, 9, a.text(), hello_of(9)};
  REQUIRE(run_until(loop, [&] { return a.story == "up 9 down 9 "; }));

  SlowPeer again{loop, 9};
  const auto began = loop.now().instant;
  a.pool.dial(again.text(), {9});
  REQUIRE(run_until(loop, [&] { return again.heard_hello(); }));
  CHECK(loop.now().instant - began >= 2s);
  CHECK(again.connections > 2);
}

TEST_CASE("a full queue refuses frames, and LinkDrained follows") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.queue = {.bytes_max = 100'000, .messages_max = 16};
  options.times.ping_interval = 20ms;  // Shows at the latest what has arrived.
  Node a{loop, options};
  options.self.node = core::NodeId{2};
  Node b{loop, options};
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  std::size_t sent = 0;
  while (a.pool.send(b.id, frame_of(100))) ++sent;
  CHECK(sent == 16);
  CHECK(a.pool.counters().dropped_queue_full == 1);
  CHECK(a.pool.queued_bytes() > 0);
  REQUIRE(run_until(loop, [&] { return a.drained == 1; }));
  CHECK(a.pool.send(b.id, frame_of(150'000)));  // One frame may be larger than the queue.
  CHECK_FALSE(a.pool.send(b.id, frame_of(100)));
  REQUIRE(run_until(loop, [&] { return a.drained == 2; }));
  REQUIRE(run_until(loop, [&] { return b.frames.size() == sent + 1; }));
}

TEST_CASE("only records are compressed, and only if the sender's options allow it") {
  net::EventLoop loop;
  auto options = options_for(2);
  options.compresses = false;
  Node b{loop, options};
  options = options_for(1);
  options.uncompressed_databases.set(3);
  Node a{loop, options};
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  const auto bytes_for = [&](Node& from, Node& to, const node::Frame& frame) {
    const auto before = to.pool.counters().bytes_in;
    to.frames.clear();
    CHECK(from.pool.send(to.id, frame));
    REQUIRE(run_until(loop, [&] { return !to.frames.empty(); }));
    CHECK(to.frames[0] == frame);
    return to.pool.counters().bytes_in - before;
  };
  const auto rumour = value_of(core::Bytes(100'000, 'v'));
  CHECK(bytes_for(a, b, rumour) < 20'000);
  CHECK(bytes_for(b, a, rumour) > 100'000);
  CHECK(bytes_for(a, b, frame_of(100'000)) > 60'000);

  auto records = *std::get<gossip::Rumours>(rumour.body).records;
  records.push_back(records.front());
  const auto repair = [&] {
    return node::Frame{{1}, reconcile::Message{reconcile::Push{{}, 1, records}}};
  };
  CHECK(bytes_for(a, b, repair()) < 20'000);
  const auto secret = core::encode_key("token", 3);
  std::uint64_t sequence = 1000;
  for (const auto& key : {secret, core::encode_element(secret, core::Kind::field, "f"),
                          core::encode_sibling(secret, {1})}) {
    records.back().key = key;
    CHECK(bytes_for(a, b, {{1}, gossip::Rumours{++sequence, records}}) > 200'000);
    CHECK(bytes_for(a, b, repair()) > 200'000);
  }
}

TEST_CASE("consecutive rumours are compressed together, and keep their order") {
  net::EventLoop loop;
  Node a{loop, 1};
  Node b{loop, 2};
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  const auto before = b.pool.counters().bytes_in;
  std::vector<node::Frame> frames;
  for (int i = 0; i < 600; ++i) {
    frames.push_back(value_of(starling::testing::make_noise(150, 1) + std::to_string(i)));
  }
  CHECK(a.pool.send(b.id, frames));
  REQUIRE(run_until(loop, [&] { return b.frames.size() == frames.size(); }));
  CHECK(b.frames == frames);
  CHECK(b.pool.counters().bytes_in - before < 50 * frames.size());
}

TEST_CASE("rumours beyond the compression budget are sent uncompressed") {
  net::EventLoop loop;
  Node a{loop, 1};
  Node b{loop, 2};
  a.pool.dial(b.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  const auto first = value_of(core::Bytes(4'000'000, 'v'));
  const auto second = value_of(core::Bytes(2'000'000, 'w'));
  CHECK(a.pool.send(b.id, first));
  CHECK(a.pool.send(b.id, second));
  REQUIRE(run_until(loop, [&] { return b.frames.size() == 2; }));
  CHECK(b.pool.counters().bytes_in > 2'000'000);
  CHECK(b.pool.counters().bytes_in < 3'000'000);
}

TEST_CASE("a large frame arrives over many short connections, and nothing is sent twice") {
  net::EventLoop loop;
  Node a{loop, 1};
  Node b{loop, 2};
  Relay relay{loop, b.address};
  a.pool.dial(relay.text());
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  const auto before = a.pool.counters().bytes_out;
  const auto large = value_of(starling::testing::make_noise(3'000'000, 1));
  relay.forwarded = 0;
  relay.forwarded_max = 500'000;
  CHECK(a.pool.send(b.id, large));
  CHECK(a.pool.send(b.id, frame_of(7)));
  int breaks = 0;
  REQUIRE(run_until(loop, [&] {
    breaks += relay.break_if_due();
    return b.frames.size() == 2;
  }));
  CHECK(breaks >= 4);
  CHECK(b.frames[0] == large);
  CHECK(a.ended + b.ended == 0);
  CHECK(a.story.starts_with("up 2 down 2 on 2 "));
  CHECK(b.story.starts_with("up 1 down 1 on 1 "));
  // Only what was on its way when a connection broke.
  CHECK(a.pool.counters().bytes_out - before < 6'000'000);
}

TEST_CASE("a frame waits for the link to return, but not for another process of the peer") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.times.resume_timeout = 200ms;
  Node a{loop, options};
  auto theirs = options_for(2);
  theirs.self.run = 1;
  auto b = std::make_unique<Node>(loop, theirs);
  const auto address = b->address;
  a.pool.dial(b->text());
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  b.reset();
  REQUIRE(run_until(loop, [&] { return !a.is_linked(); }));
  CHECK(a.pool.send({2}, frame_of(1)));
  SUBCASE("it returns as another process") {
    theirs.self.run = 2;
    Node again{loop, theirs};
    again.pool.stop_listening();
    REQUIRE(again.pool.listen(address));
    REQUIRE(run_until(loop, [&] { return a.is_linked() && again.is_linked(); }));
    CHECK(a.story == "up 2 down 2 up 2 ");
    pass(loop, 20ms);
    CHECK(again.frames.empty());
  }
  SUBCASE("it does not return") {
    REQUIRE(run_until(loop, [&] { return a.ended == 1; }));
  }
  CHECK(a.ended == 1);
}

TEST_CASE("a metered link moves to the peer's announced address only if the peer answers there") {
  net::EventLoop loop;
  auto options = options_for(1);
  options.path_switch_pause = 1ms;
  Node a{loop, options};
  Node b{loop, 2};
  Relay modem{loop, b.address};
  a.pool.dial(modem.text(), {2});
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  a.pool.set_metered({2}, true);
  std::string announced;
  std::size_t sent = 0;
  net::Timer tick{loop, [&] {
                    a.pool.review_paths([&](core::NodeId) { return announced; });
                    if (a.pool.send({2}, frame_of(100)) && b.pool.send({1}, frame_of(100))) ++sent;
                    tick.arm(loop.now().instant + 2ms);
                  }};
  tick.arm(loop.now().instant);

  auto foreign = options_for(4);
  foreign.cluster = core::ClusterId{78};
  Node member{loop, 3};
  Node stranger{loop, foreign};
  for (const auto* const other : {&member, &stranger}) {
    announced = other->text();
    REQUIRE(run_until(loop, [&] { return other->pool.counters().attempts.all.in > 0; }));
  }
  CHECK(a.story == "up 2 ");
  CHECK(a.refused.empty());

  announced = b.text();
  a.pool.dial(announced, {2});
  REQUIRE(run_until(loop, [&] { return a.met_at == announced; }));
  tick.disarm();
  REQUIRE(run_until(loop, [&] { return a.frames.size() == sent && b.frames.size() == sent; }));
  CHECK(a.story == "up 2 down 2 on 2 ");
  CHECK(b.story == "up 1 down 1 on 1 ");
  modem.break_all();
  a.pool.drop({2}, "a test");
  REQUIRE(run_until(loop, [&] { return a.story.ends_with("down 2 up 2 "); }));
}

TEST_CASE("a port in use gives a readable error") {
  net::EventLoop loop;
  Node a{loop, 1};
  Node b{loop, 2};
  CHECK(b.pool.listen(a.address).error().detail.contains("in use by another process"));
}

}
}
