// Everything that a host without an accepted key can send. Connections use real sockets on
// loopback, and real TLS. The stranger has seen a valid voucher, token proof, datagram and beacon
// of others.

#include <memory>
#include <string>
#include <utility>

#include "fuzz/field_editor.h"
#include "fuzz/fuzzers.h"
#include "http/http_server.h"
#include "identity/invitation.h"
#include "identity/voucher.h"
#include "net/connecting.h"
#include "net/listener.h"
#include "text/words.h"
#include "transport/beacons.h"
#include "transport/enrolment.h"
#include "transport/link_pool.h"

namespace starling::fuzz {
namespace {

constexpr core::ClusterId attacked_cluster{77};
constexpr net::StreamLimits stream_limits{.queue_bytes_max = 1 << 20};
constexpr core::Duration never = std::chrono::hours{1};

// The same key in every run.
identity::NodeKey fixed_key(char seed) {
  return identity::NodeKey::from_seed(core::Bytes(32, seed)).value();
}

// Holds what is too slow to make for each input.
class Attack {
 public:
  void run(std::string_view input) {
    pending_.clear();
    for (const auto& line : lines_of(input)) {
      compose(line);
      if (line[0] == "dial") dial_node(stranger_tls_->connect("node"));
      if (line[0] == "dial-clear") dial_node(nullptr);
      if (line[0] == "answer") answer_node(stranger_tls_->accept());
      if (line[0] == "answer-clear") answer_node(nullptr);
      if (line[0] == "answer-join") answer_joining_node(false);
      if (line[0] == "answer-token") answer_joining_node(true);
      if (line[0] == "http") ask_admin_port();
      if (line[0] == "datagram") send_datagram(line);
      if (line[0] == "invitation") read_invitation(line);
    }
  }

 private:
  using Session = std::shared_ptr<identity::TlsSession>;  // Null: in clear.

  // Adds to the bytes that the next connection sends.
  void compose(const Line& line) {
    if (line[0] == "raw") pending_ += line.joined(1);
    if (line[0] == "text") pending_ += line.joined(1) + "\r\n";
    if (line[0] == "patch") pending_ = line.patch(pending_, 1);
    if (line[0] == "client-hello") pending_ += client_hello_;
    if (line[0] == "frame") {
      pending_ += transport::make_frame(line[2], static_cast<transport::FrameKind>(line.number(1)));
    }
    if (line[0] == "welcome") {
      const auto proof = identity::token_answer(token_.answer_key(), "another session");
      pending_ +=
          transport::make_frame(wire::encode_welcome({.token_proof = line.patch(proof, 1)}));
    }
    if (line[0] != "hello") return;
    const auto& claimed = line[1] == "member" ? member_ : line[1] == "self" ? own_ : stranger_;
    wire::Hello hello{.node = claimed.id(), .name = "a", .address = "a:1"};
    if (line[2] == "stolen") hello.voucher = stolen_voucher_;
    if (line[2] == "homemade") hello.voucher = homemade_voucher_ + stolen_voucher_;
    if (line[2] == "pass") hello.pass = identity::Passes{stranger_, {}}.make(1, {2000});
    if (line[2] == "token") hello.token_proof = stolen_proof_;
    wire::FieldEditor::edit(hello, line, 3);
    pending_ += transport::make_frame(wire::encode_hello(hello, attacked_cluster));
  }

  // Closed connections block their ports for a minute, so the addresses take turns.
  net::SocketAddress free_address() {
    return *net::SocketAddress::parse("127.0.1." + std::to_string(1 + addresses_++ % 250) + ":0");
  }

  std::unique_ptr<net::ByteStream> connect(const net::SocketAddress& to) {
    std::unique_ptr<net::ByteStream> stream;
    const net::Connecting connecting{
        loop_, to, {never, stream_limits}, [&](auto made) { stream = std::move(made.value()); }};
    while (!stream) loop_.run_turn();
    return stream;
  }

  // Calls `dial` with the address at which the stranger listens.
  std::unique_ptr<net::ByteStream> accept(const auto& dial) {
    std::unique_ptr<net::ByteStream> stream;
    const auto listener =
        net::Listener::on_tcp(loop_, free_address(), stream_limits, [&](auto made) {
          stream = std::move(made);
        }).value();
    dial(listener->address().to_text());
    while (!stream) loop_.run_turn();
    return stream;
  }

  // Sends the pending bytes, and returns what arrives until the node closes the connection.
  std::string talk(std::unique_ptr<net::ByteStream> connection, const Session& session) {
    identity::StreamTraffic traffic;
    identity::SecureStream stream{session, std::move(connection), &workers_, traffic};
    std::string heard;
    bool is_closed = false;
    const auto send = [&] {
      if (!pending_.empty()) static_cast<void>(stream.write(std::exchange(pending_, {})));
      stream.finish(never);
    };
    stream.start({.on_ready = send,
                  .on_bytes = [&](core::BytesView bytes) { heard += bytes; },
                  .on_drained = [] {},
                  .on_closed = [&](const std::string&) { is_closed = true; }});
    if (!session) loop_.post(send);
    while (!is_closed) loop_.run_turn();
    return heard;
  }

  transport::LinkPool make_links() {
    const auto on_event = [](node::Event event) {
      const auto* refused = std::get_if<node::PeerRefused>(&event);
      expect(refused && !refused->peer && !refused->is_by_peer && refused->keys.empty(),
             "a stranger causes no event but its refusal");
      trace("refused", node::word_of(refused->reason));
    };
    return {loop_,
            {.cluster = attacked_cluster, .self = {own_.id()}},
            security_,
            core::Prng{1},
            on_event};
  }

  void dial_node(const Session& session) {
    auto links = make_links();
    const auto heard = talk(connect(links.listen(free_address()).value()), session);
    expect(!heard.contains(security_.voucher), "a stranger that dials gets no voucher");
  }

  void answer_node(const Session& session) {
    auto links = make_links();
    talk(accept([&](const std::string& address) { links.dial(address); }), session);
  }

  void answer_joining_node(bool has_token) {
    std::optional<transport::Enrolment> enrolment;
    const auto join = [&](const std::string& address) {
      transport::JoinCredential credential =
          identity::Invitation{attacked_cluster, member_.hash(), pass_, {address}};
      if (has_token) credential = transport::TokenAt{token_, address};
      enrolment.emplace(loop_, workers_, *own_tls_, credential, wire::Hello{own_.id()},
                        core::Prng{1}, [&](auto welcome) {
                          expect(!welcome, "only a member can welcome a host");
                          enrolment.reset();
                        });
    };
    expect(!talk(accept(join), stranger_tls_->accept()).contains(pass_), "a stranger sees no pass");
  }

  void ask_admin_port() {
    const auto address = free_address();
    const auto page = [] { return http::HttpAnswer{.body = "the page"}; };
    const auto server = http::HttpServer::start(loop_, {address, {}}, {{"/", page}}).value();
    pending_ += "\r\n\r\n?\r\n";  // The server would wait for the end of an incomplete request.
    auto request = pending_;
    std::ranges::transform(request, request.begin(), text::to_lower);
    const bool may_read = request.contains("localhost") || request.contains("127.0.") ||
                          request.contains("[::1]") || request.contains("http/1.0");
    const auto heard = talk(connect({address.ip(), server->port()}), nullptr);
    trace("http", heard);
    expect(may_read || !heard.contains("the page"), "only known hosts get a page");
  }

  void send_datagram(const Line& line) {
    const auto secret = own_.public_key().substr(0, transport::SealedChannels::secret_bytes);
    transport::SealedChannels ours;
    transport::SealedChannels theirs;
    ours.open(member_.id(), member_.hash(), secret, true, {});
    theirs.open(own_.id(), own_.hash(), secret, false, {});
    const auto sealed = *theirs.seal(own_.id(), "a datagram");
    const auto changed = line.patch(sealed, 1);
    expect(changed == sealed || !ours.unseal(changed, {}), "a changed datagram is dropped");
    expect(ours.unseal(sealed, {}) && !ours.unseal(sealed, {}), "the true datagram counts once");

    const transport::Beacons beacons{secret};
    const auto beacon = line.patch(beacons.make({}), 1);
    expect(beacons.is_beacon(beacon, {}) == (beacon == beacons.make({})),
           "a changed beacon is void");
  }

  void read_invitation(const Line& line) {
    const auto text = identity::to_line({attacked_cluster, own_.hash(), pass_, {"a:1", "[::1]:2"}});
    if (const auto read = identity::parse_invitation(line.patch(text, 1))) {
      const auto again = identity::parse_invitation(identity::to_line(*read));
      expect(again && *again == *read, "an invitation survives a round trip");
    }
    const auto pass = line.patch(pass_, 1);
    expect(is_accepted(pass) == (pass == pass_), "a changed pass is void");
  }

  bool is_accepted(core::BytesView pass) const {
    return identity::Passes{passes_}.use(pass, stranger_.hash(), {1000}).has_value();
  }

  node::PeerTrust trust_of(core::NodeId id, core::BytesView key) const {
    for (const auto* known : {&own_, &member_}) {
      if (key == known->hash() && (!id || id == known->id())) return node::PeerTrust::member;
      if (id == known->id()) return node::PeerTrust::other_key;
    }
    return id.value == 7 ? node::PeerTrust::forgotten : node::PeerTrust::stranger;
  }

  core::Bytes make_client_hello() {
    const auto session = stranger_tls_->connect("nobody");
    session->shake_hands().value();
    return session->take_output();
  }

  const identity::NodeKey own_ = fixed_key('a');
  const identity::NodeKey member_ = fixed_key('b');
  const identity::NodeKey stranger_ = fixed_key('c');
  const std::unique_ptr<identity::Tls> own_tls_ = identity::Tls::make(own_).value();
  const std::unique_ptr<identity::Tls> stranger_tls_ = identity::Tls::make(stranger_).value();
  const core::Bytes stolen_voucher_ =
      make_voucher(member_, {identity::VoucherKind::invitation, member_.id(), own_.hash()}).value();
  const core::Bytes homemade_voucher_ =
      make_voucher(stranger_, {identity::VoucherKind::invitation, member_.id(), stranger_.hash()})
          .value();
  const identity::JoinToken token_ =
      identity::JoinToken::parse("0123456789abcdef0123456789abcdef").value();
  const core::Bytes stolen_proof_ = token_.prove("another session").value();
  identity::Passes passes_{own_, {}};
  const core::Bytes pass_ = passes_.make(1, {2000});
  const core::Bytes client_hello_ = make_client_hello();
  net::EventLoop loop_;
  net::WorkerPool workers_{loop_, {.threads = 1, .jobs_max = 100}};
  transport::SealedChannels channels_;
  const transport::Security security_{
      .tls = own_tls_.get(),
      .workers = workers_,
      .channels = channels_,
      .voucher = stolen_voucher_,
      .trust_of = [this](core::NodeId id, core::BytesView key) { return trust_of(id, key); },
      .welcome =
          [this](const core::Bytes& pass, const core::Bytes&, auto answer) {
            expect(!is_accepted(pass), "a stranger cannot make a pass");
            answer({.refusal = "no"});
          },
      .answer_token =
          [this](const transport::TokenClaim& claim, auto answer) {
            expect(identity::token_proved_by(claim.proof, claim.binding) != token_.key_hash(),
                   "a stranger cannot prove a token");
            answer({.refusal = "no"});
          }};
  core::Bytes pending_;
  unsigned addresses_ = 0;
};

}

void fuzz_strangers(std::string_view input) {
  static Attack attack;
  attack.run(input);
}

}
