// The part of SecurePeers that asks and answers with join tokens.

#include <utility>

#include "app/peers/secure_peers.h"
#include "core/assert.h"
#include "identity/voucher.h"

namespace starling::app {
namespace {

// What an inviter signs with the token. It is shorter than a session's binding, so this signature
// and a host's proof cannot replace each other.
core::Bytes inviter_statement(const core::Bytes& inviter_key, const core::Bytes& host_key) {
  return "inviter" + inviter_key + host_key;
}

}

membership::TokenEntry roster_entry_of(const identity::JoinToken& token) {
  return {token.id(), token.key_hash(), token.answer_key()};
}

std::unique_ptr<transport::Enrolment> SecurePeers::probe(const std::string& address,
                                                         const wire::Hello& self,
                                                         const core::Prng& prng, Probing done) {
  STARLING_ASSERT(has_token());
  auto hello = self;
  // It takes 5 kB, and a confirmed member has no use for it before it rejoins.
  hello.wants_signature = belonging_ == Belonging::waiting || !is_confirmed();
  return start_probe(transport::TokenAt{*token_, address, listen_}, std::move(hello), prng,
                     std::move(done));
}

std::unique_ptr<transport::Enrolment> SecurePeers::probe_caller(const std::string& host,
                                                                const wire::Hello& self,
                                                                const core::Prng& prng,
                                                                Probing done) {
  STARLING_ASSERT(has_token());
  auto hello = self;
  hello.wants_signature = true;
  return start_probe(transport::TokenForCaller{*token_, host}, std::move(hello), prng,
                     std::move(done));
}

std::unique_ptr<transport::Enrolment> SecurePeers::start_probe(transport::JoinCredential credential,
                                                               wire::Hello hello,
                                                               const core::Prng& prng,
                                                               Probing done) {
  hello.is_probe = true;
  // Set below, before any answer can arrive.
  const auto running = std::make_shared<const transport::Enrolment*>();
  auto on_answer = [this, token = token_->id(), running,
                    done = std::move(done)](transport::Enrolment::Outcome answer) mutable {
    if (!answer) return done(std::unexpected(answer.error()));
    if (auto fine = check_not_revoked(token); !fine) return done(std::unexpected(fine.error()));
    const auto& key = (*running)->member_key();
    done(Probed{.report = answer->report,
                .is_signed = is_signed(*answer, key, credentials_.key.hash()),
                .responder = {(*running)->announced_address(), key}});
  };
  auto enrolment = std::make_unique<transport::Enrolment>(
      loop_, workers_, *tls_, std::move(credential), std::move(hello), prng, std::move(on_answer),
      core::Duration{}, proxy_, enrolment_history());
  *running = enrolment.get();
  return enrolment;
}

void SecurePeers::join_by_token(const std::string& address, const wire::Hello& self,
                                const core::Prng& prng, Joining done) {
  STARLING_ASSERT(has_token());
  if (auto fine = check_not_revoked(token_->id()); !fine)
    return done(std::unexpected(fine.error()));
  join(transport::TokenAt{*token_, address, listen_}, self, prng, {}, std::move(done));
}

void SecurePeers::join_through_caller(const Responder& caller, const wire::Hello& self,
                                      const core::Prng& prng, core::Duration wait, Joining done) {
  STARLING_ASSERT(has_token());
  // Without a key, the join would trust any caller.
  STARLING_ASSERT(!caller.key.empty());
  join(transport::TokenForCaller{*token_, caller.address, caller.key}, self, prng, wait,
       std::move(done));
}

bool SecurePeers::recognises_inviter(const Joined& joined) const {
  STARLING_ASSERT(has_token());
  if (node_->trust_of({}, joined.inviter_key) == node::PeerTrust::member) return true;
  return is_signed(joined.welcome, joined.inviter_key, joined.key);
}

bool SecurePeers::is_signed(const wire::Welcome& welcome, const core::Bytes& member_key,
                            const core::Bytes& host_key) const {
  const auto statement = inviter_statement(member_key, host_key);
  return identity::token_proved_by(welcome.token_signature, statement) == token_->key_hash();
}

void SecurePeers::trust_inviter(const Joined& joined) {
  trusted_inviter_ = TrustedInviter{joined.inviter_key, token_->id(), node_->roster().hash()};
}

node::PeerTrust SecurePeers::trust_of(core::NodeId id, core::BytesView key) const {
  const auto trust = node_->trust_of(id, key);
  const auto& inviter = trusted_inviter_;
  const bool is_inviter = inviter && inviter->key == key && !is_revoked(inviter->token) &&
                          inviter->roster_hash == node_->roster().hash();
  return trust == node::PeerTrust::stranger && is_inviter ? node::PeerTrust::member : trust;
}

// A full table may have dropped the token, and would then never revoke it.
bool SecurePeers::is_revoked(std::uint64_t token) const {
  const auto& tokens = node_->roster().tokens();
  if (tokens.find(token) != nullptr) return tokens.is(token, membership::TokenState::revoked);
  return tokens.entries().size() >= membership::limits::tokens_max;
}

core::Result<void> SecurePeers::check_not_revoked(std::uint64_t token) const {
  if (!is_revoked(token)) return {};
  return core::fail(core::Errc::refused, "the token " + core::to_hex(token) +
                                             " is revoked; configure a valid token on this host "
                                             "(see starling cluster token list on a member)");
}

core::Result<void> SecurePeers::check_in_cluster() const {
  if (belonging_ != Belonging::waiting && !node_->has_left()) return {};
  return core::fail(core::Errc::refused,
                    "this node is not in a cluster; run this command on a member");
}

bool SecurePeers::admits_by_token() const {
  return check_in_cluster() && belonging_ == Belonging::member && !is_joining() &&
         !credentials_.restored_from;
}

std::optional<membership::TokenEntry> SecurePeers::find_token(core::BytesView key) const {
  if (token_ && token_->key_hash() == key) return roster_entry_of(*token_);
  const auto* const known = node_->roster().tokens().find(identity::id_of_key(key).value);
  if (known != nullptr && known->key == key && !known->answer_key.empty()) return *known;
  return std::nullopt;
}

std::string SecurePeers::refusal_of(const transport::TokenClaim& claim, std::uint64_t token) const {
  const auto& roster = node_->roster();
  if (roster.membership_history().removal_reason(claim.node) == stability::RemovalReason::expelled)
    return "this host was expelled; to let it rejoin, run starling invite on a member";
  if (auto fine = check_not_revoked(token); !fine) return fine.error().detail;
  if (!admits_by_token()) return claim.is_probe ? "" : "that node has not joined a cluster yet";
  if (claim.is_outdated && !claim.is_probe) return transport::upgrade_first;
  if (auto fine = check_key_stays(); !fine && !claim.is_probe) return fine.error().detail;
  if (roster.tokens().is(token, membership::TokenState::valid)) return "";
  return "the token " + core::to_hex(token) +
         " has not been added to the cluster; run starling cluster token add on a member";
}

// A member remembers nothing about a host that it admits: the host enters the roster with its first
// link. The voucher names the token, so a voucher that is kept for later ends with the token.
void SecurePeers::answer_token(const transport::TokenClaim& claim, transport::OnWelcome answer) {
  const auto token = find_token(identity::token_proved_by(claim.proof, claim.binding));
  if (!token) return answer({.refusal = "unknown token"});
  struct Job {
    transport::OnWelcome answer;
    core::Bytes proof;
    core::Result<core::Bytes> voucher{};
    core::Bytes signature{};  // For is_signed().

    void end(wire::Welcome welcome) {
      welcome.token_proof = proof;
      answer(std::move(welcome));
    }
  };
  // Shared with the worker.
  const auto job = std::make_shared<Job>(std::move(answer),
                                         identity::token_answer(token->answer_key, claim.binding));
  if (auto why = refusal_of(claim, token->id); !why.empty()) return job->end({.refusal = why});
  // The signature asks the host to trust this node's roster. An unconfirmed node may have that
  // roster from a former member, who would then get in on this node's token.
  const bool may_sign = token_ && token_->id() == token->id && is_confirmed();
  const bool signs = may_sign && (!claim.is_probe || claim.wants_signature);
  if (claim.is_probe && !signs) return job->end({.report = report_(claim.node)});
  const identity::VoucherTerms terms{.kind = identity::VoucherKind::token,
                                     .signer = credentials_.id,
                                     .key = claim.key,
                                     .expulsions = expulsions_in(node_->roster()),
                                     .token = token->id};
  const bool is_taken = workers_.submit(
      [job, terms, key = credentials_.key, is_probe = claim.is_probe,
       signer = signs ? token_ : std::nullopt] {
        if (!is_probe) job->voucher = identity::make_voucher(key, terms);
        if (signer)
          job->signature = signer->prove(inviter_statement(key.hash(), terms.key)).value_or("");
      },
      [this, job, claim, token = token->id] {
        // The token may have been revoked meanwhile.
        const auto why = job->voucher ? refusal_of(claim, token) : job->voucher.error().detail;
        if (!why.empty()) return job->end({.refusal = why});
        auto welcome = claim.is_probe ? wire::Welcome{.report = report_(claim.node)}
                                      : welcome_with(*job->voucher);
        welcome.token_signature = std::move(job->signature);
        job->end(std::move(welcome));
      });
  if (!is_taken) job->end({.refusal = "the member is busy, try again"});
}

}
