#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "identity/datagram_cipher.h"
#include "identity/invitation.h"
#include "identity/join_token.h"
#include "identity/node_key.h"
#include "identity/satellite_invitation.h"
#include "identity/signed_text.h"
#include "identity/tls.h"
#include "identity/voucher.h"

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

TEST_CASE("either end can resume with the other, but not with itself") {
  const auto a = Tls::make(key_a()).value();
  const auto b = Tls::make(key_b()).value();
  const auto dialled = a->connect("b:1");
  const auto accepted = b->accept();
  REQUIRE(shake_hands(*dialled, *accepted) == "");
  for (auto* const from : {a.get(), b.get()}) {
    for (auto* const to : {a.get(), b.get()}) {
      (from == a.get() ? dialled : accepted)->resume_at("balancer:1");
      const auto client = from->connect("balancer:1");
      REQUIRE(shake_hands(*client, *to->accept()) == "");
      CHECK(client->was_resumed() == (from != to));
      CHECK(client->peer_key() == (to == a.get() ? key_a() : key_b()).hash());
    }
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
  CHECK(parse_invitation(" \t" + line + " \r\n").value() == invitation);
  CHECK_FALSE(parse_invitation(" \n"));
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
  CHECK(later.use(pass, sha256("3"), {1000}).error().detail.contains("already been used"));
  CHECK(later.use(pass, first, {1001}).error().detail.contains("expired"));

  auto altered = pass;
  altered[14] = 3;  // Its number of uses.
  CHECK(later.use(altered, sha256("3"), {1000}).error().detail.contains("did not create"));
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

TEST_CASE("a voucher is valid for one key, and none of its terms can be changed") {
  const auto key = key_b().hash();
  const auto bytes =
      make_voucher(key_a(), {VoucherKind::token, key_a().id(), key, {.digest = 5}, 7}).value();
  const auto voucher = first_voucher(bytes, key);
  REQUIRE(voucher);
  CHECK(voucher->kind == VoucherKind::token);
  CHECK(voucher->signer == key_a().id());
  CHECK(voucher->signer_key == key_a().hash());
  CHECK(voucher->expulsions.digest == 5);
  CHECK(voucher->token == 7);
  CHECK_FALSE(first_voucher(bytes, key_a().hash()));
  CHECK_FALSE(first_voucher(bytes.substr(1), key));
  CHECK_FALSE(first_voucher("", key));
  for (std::size_t at = 0; at < voucher_bytes - public_key_bytes - signature_bytes; ++at) {
    auto changed = bytes;
    changed[at] ^= 1;
    CHECK_FALSE(first_voucher(changed, key));
  }
}

TEST_CASE("the verdict on each kind of voucher") {
  using enum VoucherVerdict;
  const auto key = sha256("key");
  const core::NodeId host = id_of_key(key), member{1}, third{2};
  const VoucherFacts usual{.is_signer_member = true, .expulsions = {3, 33}};
  struct Row {
    std::string name;
    core::NodeId signer;
    Bearer bearer;
    VoucherFacts facts;
    std::vector<VoucherVerdict> verdicts{};
  };
  // The verdicts are for key_change, new_id, invitation and token. A missing one is `refused`.
  const std::vector<Row> rows{
      {"a new host", member, {host}, usual, {refused, admits, admits, admits}},
      {"no expulsion", member, {host}, {true}, {refused, admits, admits, admits}},
      {"a count that may be forged", member, {host}, {true, {2, 22}}, {refused, admits}},
      {"a later expulsion", member, {host}, {true, {4, 44}}, {refused, admits}},
      {"a revoked token",
       member,
       {host},
       {true, {3, 33}, true},
       {refused, admits, admits, refused}},
      {"the signer's id", member, {member, true}, usual, {changes_key}},
      {"the signer's id, much later", member, {member, true}, {true, {4, 44}, true}, {changes_key}},
      {"a missed key", member, {member, true}, {}, {needs_earlier}},
      {"a missed admission", member, {member}, {}, {needs_earlier}},
      {"its own inviter", host, {host}, usual, {changes_key}},
      {"a signer that is no member", member, {host}, {}, {refused, needs_earlier}},
      {"a removed signer", member, {host}, {.is_signer_removed = true}, {refused, removed}},
      {"a replaced first key", member, {host, true}, usual},
      {"a chosen id", member, {third}, usual},
      {"a third member's id", member, {third, true}, usual},
      {"no signer", {}, {host}, usual},
      {"no signer and no id", {}, {}, usual},
  };
  for (const auto& row : rows) {
    for (std::size_t kind = 0; kind <= 4; ++kind) {  // 4 is an unknown kind.
      CAPTURE(row.name);
      CAPTURE(kind);
      const VoucherTerms terms{static_cast<VoucherKind>(kind), row.signer, key, {3, 33}, 7};
      CHECK(judge(terms, row.bearer, row.facts) ==
            (kind < row.verdicts.size() ? row.verdicts[kind] : refused));
    }
  }
}

// The table in src/identity/README.md, for every chain of one or two vouchers.
TEST_CASE("vouchers prove a new id or their signer's next key, and nothing else") {
  const auto& root = key_a();   // Signs for `first`,
  const auto& first = key_b();  // which may sign for `second`.
  const auto second = sha256("second");
  const std::vector<core::NodeId> ids{root.id(), first.id(), id_of_key(second), core::NodeId{}};
  using enum VoucherKind;
  const auto kinds = {key_change, new_id, invitation, token};

  struct Chain {
    core::Bytes vouchers;
    core::Bytes key;
    bool admits;            // As the new id of `first`.
    bool changes_key;       // Of `root`.
    core::NodeId former{};  // If set, the chain proves the id of `second` as the next one of this.
  };
  std::vector<Chain> chains;
  for (const auto kind : kinds) {
    for (const auto named : ids) {  // A signer can claim any id.
      const auto voucher = make_voucher(root, {kind, named, first.hash()}).value();
      const bool is_genuine = named == root.id();
      chains.push_back({voucher, first.hash(), is_genuine && kind != key_change,
                        is_genuine && kind == key_change});
      chains.push_back({voucher, second, false, false});
      if (!is_genuine) continue;
      for (const auto next : kinds) {
        for (const auto id : ids) {
          chains.push_back({make_voucher(first, {next, id, second}).value() + voucher, second,
                            next == key_change && id == first.id() && kind != key_change,
                            next == key_change && id == root.id() && kind == key_change});
          if (next == new_id && id == (kind == key_change ? root : first).id())
            chains.back().former = id;
        }
      }
    }
  }

  // As in a roster, the id zero matches any member.
  const auto is_root = [&](const Voucher& voucher) {
    return VoucherFacts{voucher.signer_key == root.hash() &&
                        (!voucher.signer || voucher.signer == root.id())};
  };
  const auto is_nobody = [](const Voucher&) { return VoucherFacts{}; };
  for (std::size_t row = 0; row < chains.size(); ++row) {
    const auto& chain = chains[row];
    CAPTURE(row);
    for (const auto id : ids) {
      CHECK(follow_vouchers(chain.vouchers, chain.key, {id}, is_nobody).keys.empty());
      for (const bool is_known : {false, true}) {
        const bool is_next_id = chain.former && id == id_of_key(second) && !is_known;
        const bool is_proved = is_next_id || (chain.admits && id == first.id() && !is_known) ||
                               (chain.changes_key && id == root.id());
        const auto proved = follow_vouchers(chain.vouchers, chain.key, {id, is_known}, is_root);
        CHECK(proved.keys.empty() != is_proved);
        const auto inviter = chain.admits ? root.id() : chain.former;
        CHECK(proved.inviter == (is_proved ? inviter : core::NodeId{}));
        if (is_next_id) CHECK(proved.keys == std::vector{second});
      }
    }
  }
}

TEST_CASE("the return key of an absent id proves a new id, and nothing else") {
  using enum VoucherKind;
  const auto absent = key_a().id();
  const auto next = sha256("next");
  const auto sign = [&](const NodeKey& key, VoucherKind kind, core::NodeId signer,
                        const core::Bytes& subject) {
    return make_voucher(key, {kind, signer, subject}).value();
  };
  const auto follow = [&](const core::Bytes& chain, const core::Bytes& return_key) {
    return follow_vouchers(chain, next, {id_of_key(next)}, [&](const Voucher& voucher) {
      if (voucher.signer != absent) return VoucherFacts{};
      return VoucherFacts{.is_signer_listed = true,
                          .is_signer_removed = true,
                          .has_return_key = !return_key.empty(),
                          .is_return_key = voucher.signer_key == return_key};
    });
  };
  const auto direct = sign(key_a(), new_id, absent, next);
  const auto rotated =
      sign(key_b(), new_id, absent, next) + sign(key_a(), key_change, absent, key_b().hash());
  const auto renewed =
      sign(key_b(), new_id, key_b().id(), next) + sign(key_a(), new_id, absent, key_b().hash());
  for (const auto& chain : {direct, rotated, renewed}) {
    CHECK(follow(chain, key_a().hash()).keys == std::vector{next});
    CHECK(follow(chain, key_a().hash()).inviter == absent);
    // The key was revoked, or replaced before the removal.
    for (const auto& other : {core::Bytes{}, sha256("newer")}) {
      CHECK(follow(chain, other).keys.empty());
      CHECK(follow(chain, other).is_removed);
    }
  }
  for (const auto kind : {key_change, invitation, token})
    CHECK(follow(sign(key_a(), kind, absent, next), key_a().hash()).keys.empty());
}

TEST_CASE("a first key that was replaced proves no new id") {
  const auto next = sha256("next");
  const auto chain =
      *make_voucher(key_b(), {VoucherKind::new_id, key_b().id(), next}) +
      *make_voucher(key_a(), {VoucherKind::invitation, key_a().id(), key_b().hash()});
  const auto facts_of = [](const Voucher& voucher) {
    return VoucherFacts{.is_signer_member = voucher.signer == key_a().id(),
                        .is_signer_listed = true};
  };
  CHECK(follow_vouchers(chain, next, {id_of_key(next)}, facts_of).keys.empty());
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

TEST_CASE("a satellite's invitation survives its text form, and any changed letter is noticed") {
  const auto made = SatelliteInvitation::make({"office.example:7381", "[::1]:7381"}).value();
  const auto parsed = SatelliteInvitation::parse(" " + made.line() + "\n").value();
  CHECK(parsed.key_hash() == made.key_hash());
  CHECK(parsed.answer_key() == made.answer_key());
  CHECK(parsed.addresses() == made.addresses());
  for (std::size_t at = 0; at < made.line().size(); ++at) {
    auto changed = made.line();
    changed[at] = changed[at] == 'A' ? 'B' : 'A';
    CHECK_FALSE(SatelliteInvitation::parse(changed));
  }
}

TEST_CASE("a satellite's invitation is neither a token nor an invitation for a member") {
  const auto invitation = SatelliteInvitation::make({"office.example:7381"}).value();
  CHECK_FALSE(JoinToken::parse(invitation.line()));
  CHECK_FALSE(parse_invitation(invitation.line()));

  const auto proof = invitation.prove("binding").value();
  CHECK(satellite_invitation_proved_by(proof, "binding") == invitation.key_hash());
  CHECK(satellite_invitation_proved_by(proof, "another binding").empty());
  CHECK(token_proved_by(proof, "binding").empty());
  const auto token = JoinToken::parse("0123456789abcdef0123456789abcdef").value();
  CHECK(satellite_invitation_proved_by(token.prove("binding").value(), "binding").empty());
}

}
