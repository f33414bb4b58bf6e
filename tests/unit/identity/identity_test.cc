#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "identity/datagram_cipher.h"
#include "identity/invitation.h"
#include "identity/node_key.h"
#include "identity/signed_text.h"
#include "identity/tls.h"

namespace starling::identity::identity_test {
namespace {

const NodeKey& key_a() {
  static const auto key = NodeKey::make().value();
  return key;
}
const NodeKey& key_b() {
  static const auto key = NodeKey::make().value();
  return key;
}

std::string hex(core::BytesView bytes) {
  std::string text;
  for (const unsigned char byte : bytes) {
    text += "0123456789abcdef"[byte >> 4];
    text += "0123456789abcdef"[byte & 15];
  }
  return text;
}

// Moves bytes between both ends until neither has more to say. Returns the first error.
std::string shake_hands(TlsSession& a, TlsSession& b) {
  for (int round = 0; round < 8; ++round) {
    for (auto* const pair : {&a, &b}) {
      auto& other = pair == &a ? b : a;
      const auto outcome = pair->is_established() ? core::Result<void>{} : pair->shake_hands();
      if (const auto bytes = pair->take_output(); !bytes.empty()) other.receive(bytes);
      if (!outcome) return outcome.error().detail;
    }
  }
  return a.is_established() && b.is_established() ? "" : "not established";
}

std::string read(TlsSession& session) {
  std::string text;
  const auto outcome = session.read([&](core::BytesView plain) {
    text += plain;
    return true;
  });
  return outcome ? text : outcome.error().detail;
}

}

TEST_CASE("a key is stored as 54 bytes and is the same when it is read again") {
  const auto stored = key_a().stored();
  CHECK(stored.size() == 54);
  const auto again = NodeKey::from_stored(stored);
  REQUIRE(again);
  CHECK(again->hash() == key_a().hash());
  CHECK(again->id() == key_a().id());
  CHECK(again->secret_for("x") == key_a().secret_for("x"));
  CHECK(again->secret_for("x") != key_a().secret_for("y"));
  CHECK_FALSE(NodeKey::from_stored("noise"));
  CHECK_FALSE(NodeKey::from_stored(stored.substr(0, 53)));
}

// The example key of RFC 9881, appendix C: the seed 00 01 … 1f, and the SHA-256 of its public key.
TEST_CASE("the seed determines the key as FIPS 204 says") {
  core::Bytes stored = key_a().stored().substr(0, 22);
  for (int i = 0; i < 32; ++i) stored.push_back(static_cast<char>(i));
  const auto key = NodeKey::from_stored(stored);
  REQUIRE(key);
  CHECK(hex(key->hash()) == "d666806e11cee19a7c989f7445f90dd419cf4d2d51db8c0fdb4c0f0a542238c9");
}

TEST_CASE("a signature is valid for its message, its use and its key only") {
  const auto signature = key_a().sign("message", "use").value();
  CHECK(signature.size() == signature_bytes);
  CHECK(is_signed_by(key_a().public_key(), "message", "use", signature));
  CHECK_FALSE(is_signed_by(key_a().public_key(), "message", "other", signature));
  CHECK_FALSE(is_signed_by(key_a().public_key(), "massage", "use", signature));
  CHECK_FALSE(is_signed_by(key_b().public_key(), "message", "use", signature));
  CHECK_FALSE(is_signed_by("noise", "message", "use", signature));
}

TEST_CASE("two nodes prove their keys to each other, and a second connection resumes the first") {
  const auto a = Tls::make(key_a()).value();
  const auto b = Tls::make(key_b()).value();
  for (const bool is_resumed : {false, true}) {
    const auto client = a->connect("b:1");
    const auto server = b->accept();
    REQUIRE(shake_hands(*client, *server) == "");
    CHECK(client->was_resumed() == is_resumed);
    CHECK(client->peer_key() == key_b().hash());
    CHECK(server->peer_key() == key_a().hash());
    CHECK(client->group() == "X25519MLKEM768");
    CHECK(client->shared_secret("x", 40) == server->shared_secret("x", 40));
    CHECK(client->shared_secret("x", 40) != server->shared_secret("y", 40));

    REQUIRE(client->write("to the server"));
    const auto bytes = client->take_output();
    CHECK_FALSE(bytes.contains("server"));
    server->receive(bytes);
    CHECK(read(*server) == "to the server");
    REQUIRE(server->write("back"));
    client->receive(server->take_output());
    CHECK(read(*client) == "back");

    if (!is_resumed) continue;
    REQUIRE(client->write("altered on its way"));
    auto altered = client->take_output();
    altered.back() = static_cast<char>(altered.back() ^ 1);
    server->receive(altered);
    CHECK(read(*server).starts_with("the encrypted link failed"));
  }
}

TEST_CASE("bytes that are no TLS end the handshake with an error") {
  const auto server = Tls::make(key_a()).value()->accept();
  server->receive(std::string(100, 'x'));
  CHECK_FALSE(server->shake_hands());
}

TEST_CASE("a datagram opens with its number and head only") {
  const core::Bytes key(datagram_key_bytes, 'k');
  DatagramCipher out{key, DatagramCipher::Use::seal};
  DatagramCipher in{key, DatagramCipher::Use::open};
  for (std::uint64_t number = 1; number < 4; ++number) {
    const auto sealed = out.seal(number, "head", "plain");
    CHECK(sealed.size() == 5 + datagram_tag_bytes);
    CHECK(in.open(number, "head", sealed) == "plain");
    CHECK_FALSE(in.open(number + 1, "head", sealed));
    CHECK_FALSE(in.open(number, "hood", sealed));
    CHECK_FALSE(in.open(number, "head", sealed.substr(1)));
    CHECK_FALSE(in.open(number, "head", "short"));
  }
}

TEST_CASE("an invitation is one line, and every damaged line is refused") {
  const Invitation invitation{.cluster = {77},
                              .key = key_a().hash(),
                              .pass = Passes{key_a(), {}}.make(1, {1000}),
                              .addresses = {"10.0.0.1:7381", "[::1]:7381"}};
  const auto line = to_line(invitation);
  CHECK(parse_invitation(line).value() == invitation);
  for (std::size_t at = 0; at < line.size(); ++at) {
    CAPTURE(at);
    auto other = line;
    other[at] = other[at] == 'A' ? 'B' : 'A';
    CHECK_FALSE(parse_invitation(other));
    CHECK_FALSE(parse_invitation(line.substr(0, at)));
  }
}

TEST_CASE("a pass admits as many hosts as it says, until it expires") {
  Passes passes{key_a(), {}};
  const auto pass = passes.make(2, {1000});
  const auto first = sha256("1");
  CHECK(passes.use(pass, first, {1000}));
  CHECK(passes.use(pass, first, {1000}));  // The answer got lost.
  Passes later{key_a(), passes.encode()};
  CHECK(later.use(pass, sha256("2"), {1000}));
  CHECK(later.use(pass, sha256("3"), {1000}).error().detail.contains("used already"));
  CHECK(later.use(pass, first, {1001}).error().detail.contains("expired"));

  auto altered = pass;
  altered[14] = 3;  // Its number of uses.
  CHECK(later.use(altered, sha256("3"), {1000}).error().detail.contains("has not made"));
  CHECK_FALSE(later.use("", first, {1000}));
  CHECK_FALSE(Passes{key_b(), {}}.use(pass, first, {1000}));
}

TEST_CASE("a pass ends when one of its hosts is expelled") {
  Passes passes{key_a(), {}};
  const auto pass = passes.make(9, {1000});
  const auto other = passes.make(9, {1000});
  CHECK(passes.use(pass, sha256("1"), {5}));
  CHECK(passes.end_for({id_of_key(sha256("1"))}) == std::vector{id_of_pass(pass)});
  Passes later{key_a(), passes.encode()};
  CHECK(later.use(pass, sha256("1"), {5}).error().detail.contains("expelled"));
  CHECK(later.use(other, sha256("2"), {5}));
  CHECK(Passes{key_b(), passes.encode()}.entries().empty());
}

TEST_CASE("a voucher names its signer and is valid for one key") {
  const auto voucher = make_voucher(key_a(), key_a().id(), key_b().hash()).value();
  const auto signer = signer_of(voucher, key_b().hash());
  REQUIRE(signer);
  CHECK(signer->id == key_a().id());
  CHECK(signer->key == key_a().hash());
  CHECK_FALSE(signer_of(voucher, key_a().hash()));
  CHECK_FALSE(signer_of(voucher.substr(1), key_b().hash()));
  CHECK_FALSE(signer_of("", key_b().hash()));
}

// The table in src/identity/README.md, for every chain of one or two vouchers.
TEST_CASE("vouchers prove a new id or their signer's next key, and nothing else") {
  const auto& root = key_a();   // Signs for `first`,
  const auto& first = key_b();  // which may sign for `second`.
  const auto second = sha256("second");
  const std::vector<core::NodeId> ids{root.id(), first.id(), id_of_key(second), core::NodeId{}};
  const std::vector<std::uint64_t> conditions{0, 1, voucher_for_new_id, voucher_for_new_id + 1};

  struct Chain {
    core::Bytes vouchers;
    core::Bytes key;
    bool admits;       // As the new id of `first`.
    bool changes_key;  // Of `root`.
  };
  std::vector<Chain> chains;
  for (const auto condition : conditions) {
    for (const auto named : ids) {  // The signer's id is not signed, so a host can choose it.
      const auto voucher = make_voucher(root, named, first.hash(), condition).value();
      const bool is_genuine = named == root.id();
      chains.push_back({voucher, first.hash(), is_genuine, is_genuine && condition == 0});
      chains.push_back({voucher, second, false, false});
      if (!is_genuine) continue;
      for (const auto next : conditions) {
        for (const auto id : ids) {
          chains.push_back({make_voucher(first, id, second, next).value() + voucher, second,
                            next == 0 && id == first.id(),
                            next == 0 && id == root.id() && condition == 0});
        }
      }
    }
  }

  // As in a roster, the id zero matches any member.
  const auto is_root = [&](const Signer& signer) {
    return signer.key == root.hash() && (!signer.id || signer.id == root.id());
  };
  const auto is_nobody = [](const Signer&) { return false; };
  for (std::size_t row = 0; row < chains.size(); ++row) {
    const auto& chain = chains[row];
    CAPTURE(row);
    for (const auto id : ids) {
      CHECK(keys_vouched_for(id, chain.key, chain.vouchers, false, is_nobody).empty());
      for (const bool is_known : {false, true}) {
        const bool is_proved = (chain.admits && id == first.id() && !is_known) ||
                               (chain.changes_key && id == root.id());
        const auto keys = keys_vouched_for(id, chain.key, chain.vouchers, is_known, is_root);
        CHECK(keys.empty() != is_proved);
      }
    }
  }
}

TEST_CASE("an application checks the certificate of a node, and shows none") {
  const auto certificate = make_certificate("edge a", {"edge-a", "10.0.0.1", "::1", "no host"});
  REQUIRE(certificate);
  CHECK(certificate->chain.starts_with("-----BEGIN CERTIFICATE-----"));
  const auto server = ServerTls::make(*certificate);
  REQUIRE(server);
  const auto other = make_certificate("edge-b", {}).value();
  CHECK_FALSE(ServerTls::make({certificate->chain, other.key}));
  CHECK_FALSE((*server)->use({"", ""}));
  CHECK((*server)->use(other));
}

TEST_CASE("a signed text names its signer, and every changed byte is noticed") {
  const auto bytes = sign_text(key_a(), "the rules", "use").value();
  const auto read = read_signed_text(bytes, "use");
  REQUIRE(read);
  CHECK(read->text == "the rules");
  CHECK(read->signer == key_a().hash());
  CHECK_FALSE(read_signed_text(bytes, "another use"));
  for (const std::size_t at :
       {std::size_t{0}, std::size_t{100}, std::size_t{3000}, bytes.size() - 1}) {
    auto changed = bytes;
    changed[at] = static_cast<char>(changed[at] ^ 1);
    CHECK_FALSE(read_signed_text(changed, "use"));
  }
  CHECK_FALSE(read_signed_text("", "use"));
}

}
