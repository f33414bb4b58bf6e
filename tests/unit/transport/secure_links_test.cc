// Links, datagram channels and invitations between nodes that authenticate each other.

#include <doctest/doctest.h>

#include <map>
#include <string>
#include <vector>

#include "identity/voucher.h"
#include "net/connecting.h"
#include "transport/enrolment.h"
#include "transport/limits.h"
#include "transport/link_pool.h"
#include "unit/net/until.h"
#include "unit/transport/relay.h"
#include "unit/transport/talker.h"

namespace starling::transport::secure_links_test {
namespace {

using net::testing::run_until;
using node::LinkRefusal;
using node::PeerTrust;
using testing::key_of;
using testing::Talker;
using namespace std::chrono_literals;

constexpr core::ClusterId ours{77};

core::Bytes invited_by(const identity::NodeKey& inviter, const core::Bytes& key) {
  return make_voucher(inviter, {identity::VoucherKind::invitation, inviter.id(), key}).value();
}

core::Bytes key_change(core::NodeId id, std::size_t from, std::size_t to) {
  return make_voucher(key_of(from), {identity::VoucherKind::key_change, id, key_of(to).hash()})
      .value();
}

// A node with the key of this index. It accepts those of `members`.
struct Node {
  identity::NodeKey key;
  std::unique_ptr<identity::Tls> tls;
  net::WorkerPool workers;
  SealedChannels channels;
  std::map<core::NodeId, core::Bytes> members;
  std::map<core::NodeId, core::Bytes> forgotten;
  std::string pass = "the pass";
  Security security;
  std::vector<node::PeerRefused> refusals;
  std::string story;
  std::vector<core::Bytes> keys;  // Of the last link.
  std::vector<node::DialAnswered> answered;
  int copies_found = 0;
  int passes_shown = 0;
  std::size_t bytes = 0;
  LinkPool pool;
  std::string address;

  // `run`: the number of its process.
  Node(net::EventLoop& loop, std::size_t index, core::Bytes voucher = {}, std::uint64_t id = 0,
       std::uint64_t run = 0)
      : key{key_of(index)},
        tls{identity::Tls::make(key).value()},
        workers{loop, {.threads = 1, .jobs_max = 100}},
        security{.tls = tls.get(),
                 .workers = workers,
                 .channels = channels,
                 .voucher = std::move(voucher),
                 .trust_of =
                     [this](core::NodeId whom, core::BytesView hash) {
                       if (forgotten.contains(whom)) return PeerTrust::forgotten;
                       const auto known = members.find(whom);
                       if (known != members.end() && known->second != hash) {
                         return PeerTrust::other_key;
                       }
                       const bool is_known = std::ranges::any_of(members, [&](const auto& member) {
                         return member.second == hash && (!whom || member.first == whom);
                       });
                       return is_known ? PeerTrust::member : PeerTrust::stranger;
                     },
                 .welcome =
                     [this](core::Bytes shown, core::Bytes joiner, auto answer) {
                       ++passes_shown;
                       if (shown != pass) return answer({.refusal = "it was used already"});
                       answer({.refusal = {},
                               .secret = "secret",
                               .roster = joiner,
                               .voucher = invited_by(key, joiner)});
                     }},
        pool{loop, options(id, run), security, core::Prng{index},
             [this](node::Event event) { on_event(std::move(event)); }},
        address{pool.listen(net::SocketAddress::parse("127.0.0.1:0").value())->to_text()} {}

  LinkOptions options(std::uint64_t id, std::uint64_t run = 0) const {
    LinkOptions chosen;
    chosen.cluster = ours;
    chosen.self.node = id == 0 ? key.id() : core::NodeId{id};
    chosen.self.name = "a node";
    chosen.self.run = run;
    chosen.dial.retry = {50ms, 100ms};
    chosen.dial.spacing = 0ms;
    return chosen;
  }

  void on_event(node::Event event) {
    if (auto* up = std::get_if<node::LinkUp>(&event)) {
      story += "up ";
      keys = std::move(up->keys);
    } else if (std::holds_alternative<node::LinkDown>(event)) {
      story += "down ";
    } else if (const auto* frame = std::get_if<node::FrameReceived>(&event)) {
      bytes += std::get<membership::Introduction>(frame->frame.body).roster.entries.size();
    } else if (auto* refused = std::get_if<node::PeerRefused>(&event)) {
      refusals.push_back(std::move(*refused));
    } else if (auto* one = std::get_if<node::DialAnswered>(&event)) {
      answered.push_back(std::move(*one));
    } else if (std::holds_alternative<node::CopyFound>(event)) {
      ++copies_found;
    }
  }
  void accept(const Node& other) { members[other.key.id()] = other.key.hash(); }
  bool is_linked() const { return pool.links().size() == 1; }
};

// Whether the node has refused a peer for this reason, or was refused by a member.
bool has(const std::vector<node::PeerRefused>& refusals, LinkRefusal reason,
         bool is_by_peer = false) {
  return std::ranges::any_of(refusals, [&](const auto& refused) {
    return refused.reason == reason && refused.is_by_peer == is_by_peer &&
           (refused.peer != core::NodeId{}) == (is_by_peer || reason == LinkRefusal::copied);
  });
}

}

TEST_CASE("members link, exchange large frames, and share a channel for datagrams") {
  net::EventLoop loop;
  Node a{loop, 0};
  Node b{loop, 1};
  a.accept(b);
  b.accept(a);
  a.pool.dial(b.address);
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  CHECK(a.pool.links()[0].group == "X25519MLKEM768");

  membership::Introduction said{
      .self = {.id = a.key.id(), .address = {}, .name = {}, .accuser = {}}};
  for (std::size_t i = 0; i < 2000; ++i) {
    said.roster.entries.push_back({{.id = {i + 1}}, std::string(60, 'n')});
  }
  for (int i = 0; i < 6; ++i) CHECK(a.pool.send(b.key.id(), {core::Hlc{1}, said}));
  REQUIRE(run_until(loop, [&] { return b.bytes == 12'000; }));

  const auto sealed = a.channels.seal(b.key.id(), "datagram").value();
  CHECK_FALSE(sealed.contains("datagram"));
  const auto opened = b.channels.unseal(sealed, loop.now().instant);
  REQUIRE(opened);
  CHECK(opened->plain == "datagram");
  CHECK(opened->sender == a.key.id());
  CHECK(b.channels.unseal(sealed, loop.now().instant).error().detail ==
        "the datagram was replayed");
  CHECK_FALSE(a.channels.unseal(sealed, loop.now().instant));  // Comes back to its sender.
}

TEST_CASE("a stranger is refused, and both operators are told why") {
  net::EventLoop loop;
  Node a{loop, 0};
  Node b{loop, 1};
  SUBCASE("it is not in the roster") {
    b.accept(a);
    b.pool.dial(a.address);
    REQUIRE(run_until(loop, [&] { return !b.refusals.empty(); }));
    CHECK(has(a.refusals, LinkRefusal::stranger));
    CHECK(has(b.refusals, LinkRefusal::stranger, true));
    CHECK(a.pool.counters().strangers > 0);
  }
  SUBCASE("it was forgotten") {
    b.accept(a);
    a.accept(b);
    a.forgotten = a.members;
    b.pool.dial(a.address);
    REQUIRE(run_until(loop, [&] { return !b.refusals.empty(); }));
    CHECK(has(a.refusals, LinkRefusal::forgotten));
    CHECK(has(b.refusals, LinkRefusal::forgotten, true));
  }
  SUBCASE("it was removed as absent, and knows only the inviter of the member that says so") {
    Node c{loop, 2, invited_by(a.key, key_of(2).hash())};
    b.accept(a);
    c.forgotten[b.key.id()] = b.key.hash();
    bool must_wait = false;
    SUBCASE("it may return") {}
    SUBCASE("it must wait") { must_wait = true; }
    c.security.readmission_of = [&](core::NodeId) {
      return node::Readmission{b.key.hash(), must_wait};
    };
    b.pool.dial(c.address);
    REQUIRE(run_until(loop, [&] { return !b.refusals.empty(); }));
    CHECK(has(b.refusals, must_wait ? LinkRefusal::return_later : LinkRefusal::absent, true));
  }
  SUBCASE("its release is outdated") {
    b.accept(a);
    a.accept(b);
    a.security.is_outdated = [](std::string_view) { return true; };
    b.pool.dial(a.address);
    REQUIRE(run_until(loop, [&] { return !b.refusals.empty(); }));
    CHECK(has(b.refusals, LinkRefusal::other_version, true));
  }
  SUBCASE("it uses the id of a member with another key") {
    Node c{loop, 2, {}, b.key.id().value};
    c.accept(a);
    a.accept(b);
    c.pool.dial(a.address);
    REQUIRE(run_until(loop, [&] { return !c.refusals.empty(); }));
    CHECK(has(a.refusals, LinkRefusal::other_key));
  }
  SUBCASE("the node that dials does not know the other") {
    a.accept(b);
    b.pool.dial(a.address);
    REQUIRE(run_until(loop, [&] { return !a.refusals.empty(); }));
    CHECK(has(a.refusals, LinkRefusal::stranger, true));
  }
  SUBCASE("it speaks no TLS") {
    std::vector<std::unique_ptr<net::ByteStream>> streams;
    const auto in_clear = net::Listener::on_tcp(
        loop, net::SocketAddress::parse("127.0.0.1:0").value(), {.queue_bytes_max = 1 << 20},
        [&](std::unique_ptr<net::ByteStream> stream) {
          stream->start({.on_bytes = [](auto) {}, .on_drained = {}, .on_closed = [](auto) {}});
          CHECK(stream->write(make_frame(wire::encode_hello({.node = {5}}, ours))));
          streams.push_back(std::move(stream));
        });
    a.pool.dial(in_clear.value()->address().to_text());
    REQUIRE(run_until(loop, [&] { return !a.refusals.empty(); }));
    CHECK(has(a.refusals, LinkRefusal::not_encrypted));
  }
  CHECK(a.story.empty());
  CHECK(b.story.empty());
}

core::Bytes say(const wire::Hello& hello) { return make_frame(wire::encode_hello(hello, ours)); }

TEST_CASE("whatever a stranger claims, the node only says from which address it came") {
  net::EventLoop loop;
  Node a{loop, 0, "a voucher", 0, 100};
  Node member{loop, 1};
  a.accept(a);
  a.accept(member);
  SUBCASE("it dials") {
    for (const auto id : {a.key.id(), member.key.id(), key_of(2).id()}) {
      for (const std::uint64_t run : {100, 101}) {
        a.refusals.clear();
        const Talker stranger{loop, 2, a.address,
                              say({.node = id,
                                   .name = "edge-b",
                                   .address = member.address,
                                   .digest_version = 77,
                                   .run = run,
                                   .voucher = core::Bytes(10'000, 'v'),
                                   .wants_voucher = true,
                                   .release = "9.9.9"})};
        REQUIRE(run_until(loop, [&] { return !a.refusals.empty() && stranger.is_closed; }));
        CHECK(a.refusals[0].address == "127.0.0.1");
        CHECK(a.refusals[0].peer == core::NodeId{});
        CHECK_FALSE(stranger.heard.contains("a voucher"));
      }
    }
  }
  SUBCASE("this node dials, and the stranger has the id of a member or of this node") {
    for (const auto id : {a.key.id(), member.key.id()}) {
      a.refusals.clear();
      Node stranger{loop, 2, {}, id.value, 101};
      stranger.accept(a);
      a.pool.dial(stranger.address);
      REQUIRE(run_until(loop, [&] { return !a.refusals.empty(); }));
      CHECK(a.refusals[0].address == stranger.address);
      CHECK(a.refusals[0].peer == core::NodeId{});
      a.pool.undial(stranger.address);
    }
  }
  CHECK(a.answered.empty());
  CHECK(a.copies_found == 0);
  CHECK(a.story.empty());
}

TEST_CASE("a stranger cannot continue the link of a member, even if it knows all its numbers") {
  net::EventLoop loop;
  Node a{loop, 0};
  const auto id = key_of(1).id();
  a.members[id] = key_of(1).hash();
  const Talker member{loop, 1, a.address, say({.node = id, .run = 101, .link = 7})};
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));

  const auto continuation = say({.node = id, .run = 101, .link = 8, .continues = 7});
  const Talker stranger{loop, 2, a.address, continuation};
  REQUIRE(run_until(loop, [&] { return stranger.is_closed; }));
  CHECK(a.story == "up ");
  CHECK_FALSE(member.is_closed);

  const Talker again{loop, 1, a.address, continuation};
  REQUIRE(run_until(loop, [&] { return a.story == "up down up "; }));
}

TEST_CASE("a stranger that sends another frame instead of its hello is closed without a line") {
  net::EventLoop loop;
  Node a{loop, 0};
  const Talker stranger{loop, 2, a.address, make_frame("a part", FrameKind::part)};
  REQUIRE(run_until(loop, [&] { return stranger.is_closed; }));
  CHECK(a.pool.counters().foreign_malformed == 1);
  CHECK(a.refusals.empty());
  CHECK(a.story.empty());
}

TEST_CASE("a refusal by a stranger is not believed, one by a member is") {
  net::EventLoop loop;
  Node a{loop, 0};
  for (const auto reason : {LinkRefusal::copied, LinkRefusal::forgotten}) {
    const Talker stranger{loop, 2, a.address, say({.node = {5}, .refusal = reason})};
    REQUIRE(run_until(loop, [&] { return stranger.is_closed; }));
  }
  REQUIRE(a.refusals.size() == 2);
  CHECK(a.refusals[0].reason == LinkRefusal::stranger);
  CHECK(a.refusals[1].reason == LinkRefusal::stranger);
  CHECK(a.copies_found == 0);

  a.members[{5}] = key_of(2).hash();
  const Talker member{loop, 2, a.address, say({.node = {5}, .refusal = LinkRefusal::copied})};
  REQUIRE(run_until(loop, [&] { return member.is_closed; }));
  CHECK(a.copies_found == 1);
}

TEST_CASE("each connection can show one pass") {
  net::EventLoop loop;
  Node a{loop, 0};
  core::Bytes says;
  for (int i = 0; i < 100; ++i) says += say({.node = {5}, .pass = "a guess"});
  const Talker stranger{loop, 2, a.address, says};
  REQUIRE(run_until(loop, [&] { return stranger.is_closed; }));
  CHECK(a.passes_shown == 1);
  CHECK(a.pool.counters().passes_refused == 1);
}

TEST_CASE("parked handshakes leave room for members, and for strangers of other networks") {
  net::EventLoop loop;
  Node a{loop, 0};
  Node b{loop, 1};
  a.accept(b);
  b.accept(a);
  std::size_t parked = 200, networks = 20, displaced = 0;
  SUBCASE("only its dial token shows that b is a member") {
    a.security.secret = b.security.secret = "secret";
    b.security.key = b.key.hash();
  }
  SUBCASE("b has no dial token, like a host that joins") {
    parked = transport::limits::source_half_open_max + 2;  // Within the rate of strangers.
    networks = 2;
    displaced = 1;
  }
  std::vector<std::unique_ptr<net::ByteStream>> silent;
  std::vector<std::unique_ptr<net::Connecting>> connecting;
  for (std::size_t i = 0; i < parked; ++i) {
    const auto from = "127.0.0." + std::to_string(2 + i % networks) + ":0";
    connecting.push_back(std::make_unique<net::Connecting>(
        loop, net::SocketAddress::parse(a.address).value(),
        net::ConnectOptions{.timeout = 5s,
                            .limits = {.queue_bytes_max = 100},
                            .from = net::SocketAddress::parse(from).value()},
        [&](auto outcome) {
          silent.push_back(std::move(outcome.value()));
          CHECK(silent.back()->write("\x16"));  // The first byte of TLS.
        }));
  }
  const auto slots = transport::limits::source_half_open_max;
  REQUIRE(run_until(loop, [&] { return a.pool.counters().half_open_refused == parked - slots; }));
  b.pool.dial(a.address);
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  CHECK(a.pool.counters().half_open_refused == parked - slots + displaced);
}

TEST_CASE("two processes with copies of one directory are both told by a member") {
  net::EventLoop loop;
  Node a{loop, 0};
  Node first{loop, 1, {}, 0, 101};
  Node second{loop, 1, {}, 0, 102};
  a.accept(first);
  for (auto* const copy : {&first, &second}) {
    copy->accept(a);
    copy->accept(*copy);
  }
  first.pool.dial(a.address);
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));
  second.pool.dial(a.address);
  REQUIRE(run_until(loop, [&] { return first.copies_found > 0 && second.copies_found > 0; }));
  CHECK(has(a.refusals, LinkRefusal::copied, false));
  CHECK(a.copies_found == 0);
}

TEST_CASE("two processes with copies of one directory that meet each other both know it") {
  net::EventLoop loop;
  Node first{loop, 1, {}, 0, 101};
  Node second{loop, 1, {}, 0, 102};
  first.accept(first);
  second.accept(second);
  first.pool.dial(first.address);  // Its own address proves nothing.
  REQUIRE(run_until(loop, [&] { return !first.answered.empty(); }));
  CHECK(first.copies_found == 0);
  first.pool.dial(second.address);
  REQUIRE(run_until(loop, [&] { return first.copies_found > 0 && second.copies_found > 0; }));
}

TEST_CASE("a linked peer can be dialled for a test, again and again, and the link stays") {
  net::EventLoop loop;
  Node a{loop, 0};
  Node b{loop, 1};
  a.accept(b);
  b.accept(a);
  b.pool.dial(a.address);
  REQUIRE(run_until(loop, [&] { return !a.story.empty() && !b.story.empty(); }));
  const auto story = b.story;
  for (int times = 0; times < 2; ++times) {
    a.answered.clear();
    a.pool.test(b.address);
    REQUIRE(run_until(loop, [&] { return !a.answered.empty(); }));
    CHECK(a.answered.front().address == b.address);
  }
  CHECK(b.story == story);
}

TEST_CASE("a voucher of a member opens the link; one of a forgotten member does not") {
  net::EventLoop loop;
  Node a{loop, 0};
  Node inviter{loop, 2};
  const auto voucher = invited_by(key_of(2), key_of(1).hash());
  Node b{loop, 1, voucher};
  b.accept(a);
  a.accept(inviter);
  b.pool.dial(a.address);
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));

  a.forgotten = a.members;
  a.pool.drop(b.key.id(), "for a test");
  REQUIRE(run_until(loop, [&] { return !b.refusals.empty(); }));
  CHECK(has(b.refusals, LinkRefusal::stranger, true));
}

TEST_CASE("the node that dials accepts or refuses the vouchers that it has asked for") {
  net::EventLoop loop;
  // The node 0 has the key 3 now. The node 1 has an old disk: it knows the key 0, and others know a
  // newer key of it.
  Node a{loop, 3, key_change(key_of(0).id(), 0, 3), key_of(0).id().value};
  Node old{loop, 1, invited_by(key_of(2), key_of(1).hash())};
  old.members[key_of(0).id()] = key_of(0).hash();
  SUBCASE("refuses them") {
    a.members[old.key.id()] = key_of(4).hash();
    a.pool.dial(old.address);
    REQUIRE(run_until(loop, [&] { return !old.refusals.empty(); }));
    CHECK(has(a.refusals, LinkRefusal::other_key));
    CHECK(has(old.refusals, LinkRefusal::other_key, true));
    CHECK(old.story.empty());
  }
  SUBCASE("accepts them") {
    a.members[key_of(2).id()] = key_of(2).hash();
    a.pool.dial(old.address);
    REQUIRE(run_until(loop, [&] { return a.is_linked() && old.is_linked(); }));
    CHECK(a.story == "up ");
    CHECK(old.story == "up ");
  }
}

TEST_CASE("a member that has changed its key twice is accepted by its id, and nobody else is") {
  net::EventLoop loop;
  const auto id = key_of(3).id();
  const auto vouchers = key_change(id, 4, 1) + key_change(id, 3, 4);
  Node a{loop, 0};
  a.members[id] = key_of(3).hash();
  SUBCASE("under its own id") {
    Node b{loop, 1, vouchers, id.value};
    b.accept(a);
    b.pool.dial(a.address);
    REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
    CHECK(a.keys == std::vector{key_of(3).hash(), key_of(4).hash(), key_of(1).hash()});
  }
  SUBCASE("under another id") {
    Node b{loop, 1, vouchers, 99};
    b.accept(a);
    b.pool.dial(a.address);
    REQUIRE(run_until(loop, [&] { return !b.refusals.empty(); }));
  }
}

TEST_CASE("an old key opens no link, although an invitation vouches for it") {
  net::EventLoop loop;
  const auto id = key_of(1).id();
  const auto invited = invited_by(key_of(2), key_of(1).hash());
  Node a{loop, 0};
  a.members[key_of(2).id()] = key_of(2).hash();
  Node copy{loop, 1, invited};
  copy.accept(a);
  copy.pool.dial(a.address);
  REQUIRE(run_until(loop, [&] { return a.is_linked(); }));

  SUBCASE("the real node takes the place of the copy") {
    Node real{loop, 3, key_change(id, 1, 3) + invited, id.value};
    real.accept(a);
    a.members[id] = key_of(1).hash();
    real.pool.dial(a.address);
    REQUIRE(run_until(loop, [&] { return real.is_linked() && !copy.is_linked(); }));
    CHECK(a.keys == std::vector{key_of(1).hash(), key_of(3).hash()});
    a.members[id] = key_of(3).hash();
  }
  SUBCASE("another member has told of the newer key") {
    a.members[id] = key_of(3).hash();
    a.pool.drop(id, "for a test");
  }
  // Also with a session that it resumes.
  REQUIRE(run_until(loop, [&] { return has(copy.refusals, LinkRefusal::other_key, true); }));
  CHECK_FALSE(copy.is_linked());
}

TEST_CASE("a lost link is resumed, and a forgotten member cannot resume it") {
  net::EventLoop loop;
  Node a{loop, 0};
  Node b{loop, 1};
  a.accept(b);
  b.accept(a);
  b.pool.dial(a.address);
  REQUIRE(run_until(loop, [&] { return a.is_linked() && b.is_linked(); }));
  // Any frame brings the session ticket along.
  membership::Introduction said{
      .self = {.id = a.key.id(), .address = {}, .name = {}, .accuser = {}}};
  said.roster.entries.push_back({{.id = {1}}});
  CHECK(a.pool.send(b.key.id(), {core::Hlc{1}, said}));
  REQUIRE(run_until(loop, [&] { return b.bytes == 1; }));
  a.pool.drop(b.key.id(), "for a test");
  REQUIRE(run_until(loop, [&] { return a.story == "up down up " && b.is_linked(); }));
  CHECK(a.pool.links()[0].was_resumed);

  a.forgotten = a.members;
  a.pool.drop(b.key.id(), "it was forgotten");
  REQUIRE(run_until(loop, [&] { return has(b.refusals, LinkRefusal::forgotten, true); }));
  CHECK_FALSE(a.channels.seal(b.key.id(), "x").has_value());
}

TEST_CASE("a lost link goes on after two round trips, whichever process of the peer is there") {
  net::EventLoop loop;
  auto a = std::make_unique<Node>(loop, 0, core::Bytes{}, 0, 1);
  Node b{loop, 1};
  a->accept(b);
  b.accept(*a);
  testing::Relay relay{loop, net::SocketAddress::parse(a->address).value()};
  b.pool.dial(relay.text());
  REQUIRE(run_until(loop, [&] { return a->is_linked() && b.is_linked(); }));
  relay.break_all();
  REQUIRE(run_until(loop, [&] { return b.story == "up down up " && a->is_linked(); }));
  // TLS: there, back. Then the hello there, and the confirmation back.
  CHECK(relay.turns == 4);

  const auto members = a->members;
  a.reset();
  a = std::make_unique<Node>(loop, 0, core::Bytes{}, 0, 2);
  a->members = members;
  relay.target = net::SocketAddress::parse(a->address).value();
  relay.break_all();
  REQUIRE(run_until(loop, [&] { return b.story.ends_with("down up ") && a->is_linked(); }));
  CHECK(b.refusals.empty());
}

TEST_CASE("a handshake that is never finished ends after its timeout") {
  net::EventLoop loop;
  Node a{loop, 0};
  auto options = a.options(0);
  options.times.handshake_timeout = 50ms;
  LinkPool pool{loop, options, a.security, core::Prng{9}, [](node::Event) {}};
  const auto address = pool.listen(net::SocketAddress::parse("127.0.0.1:0").value());
  std::unique_ptr<net::ByteStream> stream;
  bool is_closed = false;
  net::Connecting connecting{
      loop, *address, {.timeout = 5s, .limits = {.queue_bytes_max = 100}}, [&](auto outcome) {
        stream = std::move(outcome.value());
        stream->start({.on_bytes = [](auto) {},
                       .on_drained = {},
                       .on_closed = [&](const auto&) { is_closed = true; }});
      }};
  REQUIRE(run_until(loop, [&] { return is_closed; }));
  CHECK(pool.counters().handshakes_timed_out == 1);
}

TEST_CASE("an invitation is shown to the member that made it, and to no other") {
  net::EventLoop loop;
  Node a{loop, 0};
  net::WorkerPool workers{loop, {.threads = 1, .jobs_max = 100}};
  const auto tls = identity::Tls::make(key_of(1)).value();
  std::optional<Enrolment::Outcome> outcome;
  const auto enrol = [&](const identity::Invitation& invitation) {
    outcome.reset();
    const Enrolment enrolment{loop,
                              workers,
                              *tls,
                              invitation,
                              {.node = key_of(1).id(), .name = "b", .address = "b:1"},
                              core::Prng{1},
                              [&](auto result) { outcome = std::move(result); }};
    REQUIRE(run_until(loop, [&] { return outcome.has_value(); }));
  };
  identity::Invitation invitation{
      .cluster = ours, .key = a.key.hash(), .pass = "the pass", .addresses = {a.address}};
  enrol(invitation);
  REQUIRE(*outcome);
  CHECK((*outcome)->secret == "secret");
  CHECK((*outcome)->roster == key_of(1).hash());
  CHECK(identity::first_voucher((*outcome)->voucher, key_of(1).hash())->signer == a.key.id());

  a.pass = "another pass";
  enrol(invitation);
  CHECK(outcome->error().detail == "it was used already");
  CHECK(a.pool.counters().passes_refused == 1);

  invitation.key = key_of(2).hash();
  enrol(invitation);
  CHECK(outcome->error().detail.contains("did not create the invitation"));

  invitation.key = a.key.hash();
  invitation.cluster = {78};
  enrol(invitation);
  CAPTURE(outcome->error().detail);
  CHECK(outcome->error().detail.contains("cannot invite this node"));

  invitation.addresses = {"127.0.0.1:1"};
  enrol(invitation);
  CHECK(outcome->error().code == core::Errc::unavailable);
}

TEST_CASE(
    "a host that cannot dial its inviter shows the pass when that member dials, and to no "
    "impostor") {
  net::EventLoop loop;
  Node inviter{loop, 0};
  Node host{loop, 1};
  Node impostor{loop, 2};
  std::optional<Enrolment::Outcome> outcome;
  Enrolment enrolment{loop,
                      host.workers,
                      *host.tls,
                      identity::Invitation{ours, inviter.key.hash(), "the pass", {"127.0.0.1:1"}},
                      {.node = host.key.id()},
                      core::Prng{1},
                      [&](auto result) { outcome = std::move(result); },
                      60s};
  int taken = 0;
  host.security.accept_inviter = [&](auto& stream, auto first) {
    return enrolment.accept_incoming(stream, first) && ++taken > 0;
  };
  inviter.security.secret = impostor.security.secret = "secret";
  inviter.security.key = impostor.security.key = inviter.key.hash();
  impostor.pool.dial(host.address);
  REQUIRE(run_until(loop, [&] { return taken >= 2; }));
  CHECK(impostor.passes_shown == 0);
  impostor.pool.undial(host.address);
  inviter.pool.dial(host.address);
  REQUIRE(run_until(loop, [&] { return outcome.has_value(); }));
  CHECK(outcome->value().roster == host.key.hash());
}

TEST_CASE("an unattended invitation pauses at an address where another node responds") {
  net::EventLoop loop;
  Node stranger{loop, 0};
  net::WorkerPool workers{loop, {.threads = 1, .jobs_max = 100}};
  const auto tls = identity::Tls::make(key_of(1)).value();
  const identity::Invitation invitation{.cluster = ours,
                                        .key = key_of(2).hash(),
                                        .pass = "the pass",
                                        .addresses = {stranger.address, "127.0.0.1:1"}};
  LinkCounters counters;
  pacing::RefusalBackoff refusals{10min};
  const auto bytes_of_attempt = [&] {
    counters = {};
    bool has_ended = false;
    const Enrolment enrolment{loop,
                              workers,
                              *tls,
                              invitation,
                              {.node = key_of(1).id(), .name = "b", .address = "b:1"},
                              core::Prng{1},
                              [&](auto) { has_ended = true; },
                              {},
                              {},
                              {&counters, &refusals}};
    REQUIRE(run_until(loop, [&] { return has_ended; }));
    return counters.attempts.all.total();
  };
  CHECK(bytes_of_attempt() > 5000);
  refusals.on_refused(stranger.address, {.cause = stranger.key.hash()}, loop.now().instant + 10min);
  CHECK(bytes_of_attempt() == 0);
}

TEST_CASE("datagrams of a replaced channel are accepted for a minute") {
  SealedChannels a;
  SealedChannels b;
  const std::string old(SealedChannels::secret_bytes / 2, 'o');
  const std::string fresh(SealedChannels::secret_bytes / 2, 'f');
  const std::string back(SealedChannels::secret_bytes / 2, 'b');
  a.open({2}, "key", old + back, true, {});
  b.open({1}, "key", old + back, false, {});
  const auto first = a.seal({2}, "1").value();
  const auto second = a.seal({2}, "2").value();
  b.open({1}, "key", fresh + back, false, {});
  CHECK(b.unseal(second, core::Instant{59s}).value().plain == "2");
  CHECK(b.unseal(first, core::Instant{60s}).error().code == core::Errc::foreign);
  CHECK(b.unseal(first.substr(0, 20), {}).error().code == core::Errc::malformed);
  b.close({1});
  CHECK_FALSE(b.unseal(first, core::Instant{59s}));

  b.open({1}, "key", old + back, false, {});
  CHECK(b.unseal(first, {}));
  b.open({1}, "newer key", fresh + back, false, {});
  CHECK_FALSE(b.unseal(second, {}));
}

}
