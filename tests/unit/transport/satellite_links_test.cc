// SatelliteAcceptor and UpstreamLink, over real sockets.

#include <doctest/doctest.h>

#include <map>
#include <vector>

#include "identity/join_token.h"
#include "merkle/hash.h"
#include "net/listener.h"
#include "support/records.h"
#include "transport/admission.h"
#include "transport/link_pool.h"
#include "transport/satellite_acceptor.h"
#include "transport/upstream_link.h"
#include "unit/net/until.h"

namespace starling::transport::satellite_links_test {
namespace {

using net::testing::run_until;
using satellite::Refusal;
using Kind = satellite::ConnectionFailure::Kind;
using namespace std::chrono_literals;

const core::Bytes digest_key(merkle::DigestKey::bytes, 'd');
const core::Bytes secret(satellite::secret_bytes, 's');
// A busy machine must not look like a dead peer.
constexpr SatelliteTimes patient{.greeting = 60s};

satellite::Grant grant() { return {.name = "s17", .scope = {.name = "shops", .read = {"price:"}}}; }

struct Events {
  std::vector<node::SatelliteLinkUp> ups{};
  std::vector<satellite::LinkId> downs{};
  std::vector<satellite::Message> messages{};

  void operator()(node::Event event) {
    if (auto* up = std::get_if<node::SatelliteLinkUp>(&event)) ups.push_back(*up);
    if (auto* down = std::get_if<node::SatelliteLinkDown>(&event)) downs.push_back(down->link);
    if (auto* received = std::get_if<node::SatelliteMessageReceived>(&event))
      messages.push_back(std::move(received->message));
  }
};

struct Host {
  identity::NodeKey key = identity::NodeKey::make().value();
  std::unique_ptr<identity::Tls> tls = identity::Tls::make(key).value();
};

struct Office final : SatelliteRegistry {
  explicit Office(net::EventLoop& on, SatelliteAcceptorOptions options = {.name = {},
                                                                          .digest_key = {},
                                                                          .times = patient})
      : loop{on}, acceptor{on, *host.tls, completed(std::move(options)), std::ref(events)} {
    acceptor.use(*this);
  }
  static SatelliteAcceptorOptions completed(SatelliteAcceptorOptions options) {
    options.name = "office";
    options.process = 42;
    options.digest_key = digest_key;
    return options;
  }

  std::optional<core::Bytes> answer_key_of(core::BytesView invitation) const override {
    const auto found = invitations.find(core::Bytes{invitation});
    return found == invitations.end() ? std::nullopt : std::optional{found->second};
  }
  void enrol(SatelliteApplicant applicant, std::move_only_function<void(Refusal)> done) override {
    auto granted = grant();
    granted.name = applicant.wanted_name;
    hosts.emplace(applicant.key, KnownSatellite{secret, granted});
    done(Refusal::none);
  }
  std::optional<KnownSatellite> find(core::BytesView key) const override {
    const auto found = hosts.find(core::Bytes{key});
    return found == hosts.end() ? std::nullopt : std::optional{found->second};
  }
  void remove(const SatellitePeer& peer, std::function<void()> done) override {
    left.push_back(peer.name);
    done();
  }
  std::vector<std::string> left;
  bool is_loaded() const override { return true; }
  void on_link_up(const SatellitePeer&) override { CHECK(++linked <= hosts.size()); }
  void on_link_down(const SatellitePeer&, const std::string& reason) override {
    --linked;
    last_reason = reason;
  }
  void on_unknown(core::BytesView) override { ++unknown; }
  void on_copy_refused(const SatellitePeer&, const std::string&) override { ++copies; }

  KnownSatellite& admit(const Host& shop) {
    return hosts.emplace(shop.key.hash(), KnownSatellite{secret, grant()}).first->second;
  }
  std::string address() const { return listener->address().to_text(); }

  net::EventLoop& loop;
  Host host;
  Events events;
  std::map<core::Bytes, core::Bytes> invitations;
  std::map<core::Bytes, KnownSatellite> hosts;
  std::size_t linked = 0;
  std::size_t copies = 0;
  std::size_t unknown = 0;
  std::string last_reason;
  SatelliteAcceptor acceptor;
  SilentConnections silent{loop, 16, 60s, [this](auto stream, auto, core::BytesView first) {
                             acceptor.accept(stream, first);
                           }};
  std::unique_ptr<net::Listener> listener =
      net::Listener::on_tcp(loop, net::SocketAddress::parse("127.0.0.1:0").value(),
                            DialOptions{}.limits,
                            {[this](auto stream) { silent.add(std::move(stream)); }})
          .value();
};

UpstreamLinkOptions enrolled(std::vector<std::string> addresses, std::uint64_t run = 1) {
  return {.credential = SatelliteSecrets{secret, digest_key},
          .addresses = std::move(addresses),
          .hello = {.run = run, .wanted_name = "s18"},
          .dial = {.retry = {20ms, 200ms}, .spacing = 0ms},
          .times = patient};
}

struct Shop {
  Shop(net::EventLoop& loop, Host& host, UpstreamLinkOptions options)
      : workers{loop, {.threads = 1, .jobs_max = 8}},
        link{loop,
             workers,
             *host.tls,
             std::move(options),
             core::Prng{1},
             {.on_granted = [this](const auto& answer, const auto&) { granted = answer; },
              .on_failed = [this](const auto& failed) { failure = failed; },
              .sink = std::ref(events)}} {}

  Events events;
  std::optional<wire::SatelliteAnswer> granted;
  satellite::ConnectionFailure failure;
  net::WorkerPool workers;
  UpstreamLink link;
};

// A host that proves its key, and then sends any bytes.
struct Rogue {
  Rogue(net::EventLoop& loop, Host& host, const std::string& address)
      : workers{loop, {.threads = 1, .jobs_max = 8}} {
    const auto on_connected = [&](std::unique_ptr<net::ByteStream> connected) {
      stream.emplace(host.tls->connect(address, satellite_server_name("")), std::move(connected),
                     &workers, traffic);
      stream->start({.on_ready = [] {},
                     .on_bytes = [this](core::BytesView bytes) { received += bytes; },
                     .on_drained = [] {},
                     .on_closed = [this](const std::string&) { is_closed = true; }});
    };
    Dialler dialler{loop, address, {}, core::Prng{1}, {on_connected, [](const auto&) {}}};
    dialler.try_soon();
    REQUIRE(run_until(loop, [&] { return !received.empty(); }));
    received.clear();
  }
  void send(core::BytesView payload, FrameKind kind = FrameKind::end) {
    static_cast<void>(stream->write(make_frame(payload, kind)));
  }

  net::WorkerPool workers;
  identity::StreamTraffic traffic;
  std::optional<identity::SecureStream> stream;
  core::Bytes received;
  bool is_closed = false;
};

satellite::Reply reply_with(std::size_t value_bytes) {
  const auto value =
      starling::testing::make_value(1, starling::testing::make_noise(value_bytes, 1));
  return {.body = satellite::Fetched{1, {{core::encode_key("price:1"), value}}}};
}

}

TEST_CASE("a host enrols with an invitation, and gets only the conflict rules of its scope") {
  net::EventLoop loop;
  Office office{loop};
  Host host;
  const auto invitation = identity::SatelliteInvitation::make({office.address()}).value();
  office.invitations[invitation.key_hash()] = invitation.answer_key();
  auto options = enrolled({office.address()});
  options.credential = invitation;
  Shop joiner{loop, host, options};
  REQUIRE(run_until(loop, [&] { return joiner.granted.has_value(); }));
  CHECK(joiner.granted->secret == secret);
  CHECK(joiner.granted->grant.name == "s18");
  CHECK(office.events.ups.empty());

  for (const auto* prefix : {"", "pri", "price:eu:", "salary:"})
    office.hosts.at(host.key.hash()).grant->conflict_rules[core::begin_of_user_keys(prefix, 0)];
  Shop shop{loop, host, enrolled({office.address()})};
  REQUIRE(run_until(loop, [&] { return !shop.events.ups.empty(); }));
  CHECK(shop.events.ups[0].process == 42);
  CHECK(shop.granted->secret.empty());
  CHECK(shop.granted->grant.conflict_rules.size() == 3);
  CHECK_FALSE(shop.granted->grant.conflict_rules.contains(core::begin_of_user_keys("salary:", 0)));
}

TEST_CASE("a wrong invitation and a replayed proof enrol nobody") {
  net::EventLoop loop;
  Office office{loop};
  Host host;
  const auto invitation = identity::SatelliteInvitation::make({office.address()}).value();
  office.invitations[invitation.key_hash()] = invitation.answer_key();
  auto options = enrolled({office.address()});
  options.credential = identity::SatelliteInvitation::make({office.address()}).value();
  Shop stranger{loop, host, options};
  REQUIRE(run_until(loop, [&] { return stranger.failure.kind == Kind::unproven; }));
  stranger.link.stop();

  Rogue first{loop, host, office.address()};
  Rogue second{loop, host, office.address()};
  second.send(wire::encode_satellite_hello(
      {.invitation_proof = invitation.prove(first.stream->tls()->binding()).value(),
       .wanted_name = "s18"}));
  REQUIRE(run_until(loop, [&] { return !second.received.empty(); }));
  const auto answer = wire::decode_satellite_answer(second.received.substr(frame_header_bytes));
  CHECK((answer.value() == wire::SatelliteAnswer{.refusal = Refusal::unknown}));
  CHECK(office.hosts.empty());
}

TEST_CASE("only a host with the digest key counts as a forgotten satellite") {
  net::EventLoop loop;
  Office office{loop};
  Host host;
  Rogue stranger{loop, host, office.address()};
  stranger.send(wire::encode_satellite_hello({.wanted_name = "s18"}));
  REQUIRE(run_until(loop, [&] { return !stranger.received.empty(); }));
  CHECK(office.unknown == 0);

  Shop forgotten{loop, host, enrolled({office.address()})};
  REQUIRE(run_until(loop, [&] { return forgotten.failure.kind == Kind::unproven; }));
  CHECK(office.unknown > 0);
}

TEST_CASE("a satellite believes neither the grant nor the refusal of an impostor") {
  net::EventLoop loop;
  Office impostor{loop};
  Host host;
  auto& known = impostor.admit(host);
  known.secret = "the answer key of an invitation";
  SUBCASE("grant") {}
  SUBCASE("refusal") { known.grant = std::unexpected(Refusal::removed); }
  Shop shop{loop, host, enrolled({impostor.address()})};
  REQUIRE(run_until(loop, [&] { return shop.failure.kind != Kind::none; }));
  CHECK(shop.failure.kind == Kind::unproven);
  CHECK(shop.failure.refusal == Refusal::none);
  CHECK_FALSE(shop.granted);
  CHECK(shop.events.ups.empty());
}

TEST_CASE("the largest value crosses a link, and a compressible one shrinks unless that is off") {
  net::EventLoop loop;
  SatelliteAcceptorOptions options{.name = {}, .digest_key = {}, .times = patient};
  SUBCASE("compressed") {}
  SUBCASE("uncompressed") { options.compression.uncompressed_databases.set(0); }
  Office office{loop, options};
  Host host;
  office.admit(host);
  Shop shop{loop, host, enrolled({office.address()})};
  REQUIRE(run_until(loop, [&] { return !shop.events.ups.empty(); }));
  const auto exchange = [&](const satellite::Reply& reply) {
    const auto before = shop.link.status().traffic.in;
    office.events.messages.clear();
    shop.events.messages.clear();
    shop.link.send(shop.events.ups[0].link, satellite::Fetch{{core::encode_key("price:1")}});
    REQUIRE(run_until(loop, [&] { return !office.events.messages.empty(); }));
    office.acceptor.send(office.events.ups[0].link, reply);
    REQUIRE(run_until(loop, [&] { return !shop.events.messages.empty(); }));
    CHECK((std::get<satellite::Reply>(shop.events.messages[0]) == reply));
    return shop.link.status().traffic.in - before;
  };
  const auto text = starling::testing::make_value(1, core::Bytes(100'000, 'v'));
  const auto bytes =
      exchange({.body = satellite::Fetched{1, {{core::encode_key("price:1"), text}}}});
  CHECK((bytes > 100'000) == options.compression.uncompressed_databases.any());
  if (bytes > 100'000) exchange(reply_with(core::limits::value_bytes_max));
  CHECK(office.acceptor.queued_bytes() == 0);
}

TEST_CASE("a changed grant ends the link, and a removed satellite learns why") {
  net::EventLoop loop;
  Office office{loop};
  Host host;
  auto& known = office.admit(host);
  Shop shop{loop, host, enrolled({office.address()})};
  REQUIRE(run_until(loop, [&] { return shop.events.ups.size() == 1; }));
  known.grant->scope.read = {"price:", "stock:"};
  office.acceptor.review_links();
  REQUIRE(run_until(loop, [&] { return shop.events.ups.size() == 2; }));
  CHECK(shop.events.ups[1].scope->read.size() == 2);
  CHECK(shop.events.downs.size() == 1);

  known.grant = std::unexpected(Refusal::removed);
  office.acceptor.review_links();
  REQUIRE(run_until(loop, [&] { return shop.failure.refusal == Refusal::removed; }));
  CHECK(office.events.downs.size() == 2);
  CHECK(office.linked == 0);
}

TEST_CASE("the newest link of a key wins, and the displaced process is refused while that lasts") {
  net::EventLoop loop;
  Office office{loop};
  Host host;
  office.admit(host);
  Shop original{loop, host, enrolled({office.address()}, 1)};
  REQUIRE(run_until(loop, [&] { return !original.events.ups.empty(); }));
  Shop copy{loop, host, enrolled({office.address()}, 2)};
  REQUIRE(run_until(loop, [&] { return original.failure.refusal == Refusal::copied; }));
  CHECK(office.events.ups.size() == 2);
  CHECK(office.copies > 0);
  copy.link.stop();
  CHECK(run_until(loop, [&] { return original.events.ups.size() == 2; }));
}

TEST_CASE("a satellite goes on to the next address after a failure, and after it drops a link") {
  net::EventLoop loop;
  Office ignorant{loop};
  Office first{loop};
  Office second{loop};
  Host host;
  first.admit(host);
  second.admit(host);
  Shop shop{loop, host,
            enrolled({"127.0.0.1:1", ignorant.address(), first.address(), second.address()})};
  REQUIRE(run_until(loop, [&] { return shop.events.ups.size() == 1; }));
  CHECK(shop.link.status().upstream_address == first.address());
  shop.link.drop(shop.events.ups[0].link, "it is frozen");
  CHECK(shop.link.status().failure.kind == Kind::dropped);
  REQUIRE(run_until(loop, [&] { return shop.events.ups.size() == 2; }));
  CHECK(shop.link.status().upstream_address == second.address());
  CHECK(shop.events.downs.empty());
}

TEST_CASE("a member that greets as members do is reported as outdated") {
  net::EventLoop loop;
  Host member;
  net::WorkerPool workers{loop, {.threads = 1, .jobs_max = 8}};
  SealedChannels channels;
  const Security security{.tls = member.tls.get(),
                          .workers = workers,
                          .channels = channels,
                          .voucher = {},
                          .trust_of = [](auto, auto) { return node::PeerTrust::stranger; },
                          .welcome = {}};
  LinkOptions options;
  options.self.node = member.key.id();
  LinkPool pool{loop, options, security, core::Prng{1}, [](node::Event) {}};
  const auto address = pool.listen(net::SocketAddress::parse("127.0.0.1:0").value()).value();
  Host host;
  Shop shop{loop, host, enrolled({address.to_text()})};
  CHECK(run_until(loop, [&] { return shop.failure.kind == Kind::outdated; }));
}

TEST_CASE("an oversize frame or message, or a request out of turn, ends the connection") {
  net::EventLoop loop;
  Office office{loop};
  Host host;
  office.admit(host);
  Rogue rogue{loop, host, office.address()};
  const auto hello = wire::encode_satellite_hello({});
  const auto poll = wire::encode_satellite_request(satellite::Poll{});
  const core::Bytes part(limits::satellite_part_bytes, 'x');
  SUBCASE("a frame") { rogue.send(part + part); }
  SUBCASE("a hello") { rogue.send(part, FrameKind::part); }
  SUBCASE("a request in place of the hello") { rogue.send(poll); }
  SUBCASE("a request") {
    rogue.send(hello);
    for (std::size_t sent = 0; sent <= satellite::limits::request_bytes_max; sent += part.size()) {
      rogue.send(part, FrameKind::part);
      loop.post([] {});
      loop.run_turn();
    }
  }
  SUBCASE("a short part") { rogue.send("x", FrameKind::part); }
  SUBCASE("a keepalive before the hello") { rogue.send({}, FrameKind::whole); }
  SUBCASE("a flood of keepalives") {
    rogue.send(hello);
    static_cast<void>(rogue.stream->write(core::Bytes(10'000 * make_frame({}).size(), '\0')));
  }
  SUBCASE("a hurry without a request") {
    rogue.send(hello);
    rogue.send(wire::encode_satellite_request(satellite::Hurry{}));
  }
  SUBCASE("a second request") {
    for (const auto& message : {hello, poll, poll}) rogue.send(message);
  }
  REQUIRE(run_until(loop, [&] { return rogue.is_closed; }));
  CHECK(office.acceptor.counters().violations == 1);
  CHECK(office.events.messages.size() <= 1);
}

TEST_CASE("each lane has an open request of its own, and a satellite can ask to be removed") {
  net::EventLoop loop;
  Office office{loop};
  Host host;
  office.admit(host);
  Rogue rogue{loop, host, office.address()};
  rogue.send(wire::encode_satellite_hello({}));
  rogue.send(wire::encode_satellite_request(satellite::Poll{}));
  rogue.send(wire::encode_satellite_request(satellite::CheckRows{core::range_of_prefix("s:")}));
  rogue.send(wire::encode_satellite_request(satellite::Leave{}));
  REQUIRE(run_until(loop, [&] { return rogue.is_closed; }));
  CHECK(office.acceptor.counters().violations == 0);
  CHECK(office.events.messages.size() == 2);
  CHECK(office.left == std::vector<std::string>{"s17"});
}

TEST_CASE("keepalives hold a quiet link, and a silent satellite loses its own") {
  net::EventLoop loop;
  const SatelliteTimes quick{.greeting = 60s, .keepalive = 10ms, .silence = 500ms};
  Office office{loop, {.name = {}, .digest_key = {}, .times = quick}};
  Host host;
  office.admit(host);
  Rogue silent{loop, host, office.address()};
  silent.send(wire::encode_satellite_hello({}));
  REQUIRE(run_until(loop, [&] { return silent.is_closed && office.linked == 0; }));
  CHECK(silent.received.ends_with(make_frame({})));
  CHECK(office.events.downs.size() == 1);
}

TEST_CASE("replies that nobody reads delay comparisons but not polls, and are bounded") {
  net::EventLoop loop;
  constexpr std::size_t value_bytes = 8 * 1024 * 1024;
  Office office{
      loop,
      {.name = {}, .digest_key = {}, .queued_bytes_max = value_bytes * 3 / 2, .times = patient}};
  std::array<Host, 3> hosts;
  std::vector<std::unique_ptr<Rogue>> shops;
  for (auto& host : hosts) {
    office.admit(host);
    shops.push_back(std::make_unique<Rogue>(loop, host, office.address()));
    shops.back()->send(wire::encode_satellite_hello({}));
    REQUIRE(run_until(loop, [&] { return office.linked == shops.size(); }));
  }
  const auto& [ups, downs, messages] = office.events;
  shops[0]->stream->pause_reading();
  office.acceptor.send(ups[0].link, reply_with(value_bytes));
  shops[1]->send(wire::encode_satellite_request(satellite::Fetch{{core::encode_key("price:1")}}));
  shops[2]->send(wire::encode_satellite_request(satellite::Poll{}));
  REQUIRE(run_until(loop, [&] { return !office.events.messages.empty(); }));
  office.acceptor.send(ups[2].link, reply_with(value_bytes));
  REQUIRE(run_until(loop, [&] { return !office.events.downs.empty(); }));
  CHECK(downs == std::vector{ups[2].link});
  CHECK(messages.size() == 1);

  shops[0]->stream->resume_reading();
  CHECK(run_until(loop, [&] { return office.events.messages.size() == 2; }));
}

}
