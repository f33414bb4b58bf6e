#include "app/peers/secure_peers.h"

#include <optional>
#include <utility>

#include "app/runtime/submit_job.h"

namespace starling::app {
namespace {

constexpr std::size_t jobs_max = 512;

// Zero for a token.
std::uint64_t invitation_id_of(const transport::JoinCredential& credential) {
  const auto* const invitation = std::get_if<identity::Invitation>(&credential);
  return invitation != nullptr ? identity::id_of_pass(invitation->pass) : 0;
}

}

struct SecurePeers::Attempt {
  transport::JoinCredential credential;
  wire::Hello self;
  core::Prng prng;
  Joining done;
  std::optional<identity::NodeKey> key;
  std::unique_ptr<identity::Tls> tls;
  std::unique_ptr<transport::Enrolment> enrolment;
};

core::Result<std::unique_ptr<SecurePeers>> SecurePeers::make(net::EventLoop& loop,
                                                             Credentials credentials,
                                                             std::string data_dir) {
  auto tls = STARLING_TRY(identity::Tls::make(credentials.key));
  return std::make_unique<SecurePeers>(loop, std::move(credentials), std::move(data_dir),
                                       std::move(tls));
}

SecurePeers::SecurePeers(net::EventLoop& loop, Credentials credentials, std::string data_dir,
                         std::unique_ptr<identity::Tls> tls)
    : loop_{loop},
      credentials_{std::move(credentials)},
      data_dir_{std::move(data_dir)},
      tls_{std::move(tls)},
      workers_{loop, {.threads = 1, .jobs_max = jobs_max, .niceness = 10}},
      security_{.tls = tls_.get(),
                .workers = workers_,
                .channels = channels_,
                .voucher = credentials_.vouchers,
                .trust_of =
                    [this](core::NodeId id, core::BytesView key) {
                      // The roster of a backup may list hosts that were expelled since.
                      // It also lists this host, so the node dials itself.
                      const bool is_barred = credentials_.restored_from && id != credentials_.id;
                      return is_barred ? node::PeerTrust::stranger : trust_of(id, key);
                    },
                .welcome = std::bind_front(&SecurePeers::welcome, this),
                .secret = credentials_.secret,
                .key = credentials_.key.hash(),
                .accept_inviter =
                    [this](std::unique_ptr<net::ByteStream>& stream, core::BytesView first) {
                      const bool is_inviter = attempt_ && attempt_->enrolment && attempt_->key &&
                                              attempt_->enrolment->accept_incoming(stream, first);
                      return is_inviter || accepts_only_inviter_;
                    },
                .answer_token = std::bind_front(&SecurePeers::answer_token, this),
                .is_revoked = std::bind_front(&SecurePeers::is_revoked, this),
                .expulsions = [this] { return expulsions_in(node_->newest_roster()); },
                .readmission_of =
                    [this](core::NodeId id) {
                      // The keys in the roster of a backup may have been revoked since.
                      if (credentials_.restored_from) return node::Readmission{};
                      return node_->readmission_of(id);
                    },
                .is_outdated =
                    [this](std::string_view release) {
                      return node_->newest_roster().is_upgraded() &&
                             membership::is_release_0_4(release);
                    }} {}

SecurePeers::~SecurePeers() = default;

core::ClusterId SecurePeers::cluster() const {
  return digest_key_of(credentials_.secret).cluster_id();
}

core::Result<void> SecurePeers::begin_new_cluster() {
  STARLING_TRY(set_restored_from(data_dir_, std::nullopt));
  credentials_.restored_from.reset();
  return {};
}

void SecurePeers::follow(node::Node& node, Invitations::OnNotice on_notice) {
  node_ = &node;
  const auto now = [this, &node] { return node.time(loop_.now()); };
  invitations_ = std::make_unique<Invitations>(now, workers_, data_dir_, credentials_,
                                               node.roster(), std::move(on_notice));
}

void SecurePeers::welcome(core::Bytes pass, core::Bytes joiner_key,
                          std::move_only_function<void(wire::Welcome)> answer) {
  if (pass == identity::membership_question) {
    const bool is_member = security_.trust_of({}, joiner_key) == node::PeerTrust::member;
    return answer({.refusal = std::string{is_member ? identity::membership_confirmed
                                                    : identity::membership_denied}});
  }
  if (attempt_ && attempt_->enrolment && attempt_->key && attempt_->key->hash() == joiner_key) {
    return answer(
        {.refusal = "this node created that invitation; run starling join on the new host"});
  }
  // This node is about to give up its id, so the host could be left without a source for its first
  // sync. Two hosts that join each other would only swap their clusters.
  if (is_joining()) {
    return answer({.refusal = "the inviting node is joining a cluster itself; when it has "
                              "finished, run starling invite there again"});
  }
  if (auto fine = check_key_stays(); !fine) return answer({.refusal = fine.error().detail});
  auto on_voucher = [this, answer = std::move(answer), expulsions = node_->roster().expulsions()](
                        Invitations::Outcome voucher) mutable {
    if (!voucher) return answer({.refusal = voucher.error().detail});
    // That expulsion may end the invitation, and the roster would reveal its mark.
    if (node_->roster().expulsions() != expulsions)
      return answer({.refusal = "a host was expelled meanwhile; try again"});
    if (auto fine = check_key_stays(); !fine) return answer({.refusal = fine.error().detail});
    answer(welcome_with(*std::move(voucher)));
  };
  invitations_->admit(std::move(pass), std::move(joiner_key), std::move(on_voucher));
}

wire::Welcome SecurePeers::welcome_with(core::Bytes voucher) const {
  return {.secret = credentials_.secret,
          .roster = node_->encoded_roster(),
          .voucher = std::move(voucher),
          .decision = decision_(),
          .is_unconfirmed = !is_confirmed()};
}

bool SecurePeers::is_joining() const { return has_joined_ || (attempt_ && attempt_->done); }

core::Result<void> SecurePeers::check_key_stays() const {
  if (!next_) return {};
  return core::fail(core::Errc::refused,
                    "the member is rotating its key; try again with a token or a new invitation");
}

void SecurePeers::ask_membership(identity::Invitation invitation, const wire::Hello& self,
                                 const core::Prng& prng,
                                 std::move_only_function<void(core::Result<bool>)> done) {
  if (attempt_ || has_joined_ || next_) {
    return done(core::fail(core::Errc::refused, "this node is already changing its id or key"));
  }
  invitation.pass = identity::membership_question;
  auto on_answer = [this, done = std::move(done)](transport::Enrolment::Outcome answer) mutable {
    attempt_.reset();
    const auto said = answer ? core::Error{core::Errc::unexpected, "no response"} : answer.error();
    if (said.detail == identity::membership_confirmed) return done(true);
    if (said.detail == identity::membership_denied) return done(false);
    done(std::unexpected(said));
  };
  attempt_ = std::make_unique<Attempt>(invitation, self, prng);
  attempt_->enrolment = std::make_unique<transport::Enrolment>(
      loop_, workers_, *tls_, invitation, self, prng, std::move(on_answer), core::Duration{},
      proxy_, enrolment_history());
}

void SecurePeers::join(const transport::JoinCredential& credential, const wire::Hello& self,
                       const core::Prng& prng, core::Duration wait, Joining done) {
  if (attempt_ || has_joined_ || next_) {
    return done(core::fail(core::Errc::refused, "this node is already changing its id or key"));
  }
  attempt_ = std::make_unique<Attempt>(credential, self, prng, std::move(done));
  const bool is_taken = submit_job(
      workers_,
      [this, present = credentials_]() -> core::Result<void> {
        auto key =
            STARLING_TRY(next_key_for(data_dir_, present, invitation_id_of(attempt_->credential)));
        attempt_->tls = STARLING_TRY(identity::Tls::make(key));
        attempt_->key = std::move(key);
        return {};
      },
      [this, wait](const core::Result<void>& prepared) {
        if (!prepared) return end_attempt(std::unexpected(prepared.error()));
        auto& attempt = *attempt_;
        attempt.self.node = attempt.key->id();
        attempt.enrolment = std::make_unique<transport::Enrolment>(
            loop_, workers_, *attempt.tls, attempt.credential, attempt.self, attempt.prng,
            [this](core::Result<wire::Welcome> welcome) { on_welcome(std::move(welcome)); }, wait,
            proxy_, enrolment_history());
        attempt.enrolment->before_pass(
            std::bind_front(bind_next_key, data_dir_, invitation_id_of(attempt.credential)));
      });
  if (!is_taken) end_attempt(core::fail(core::Errc::refused, "this node is busy, try again"));
}

// An operator's join tries every address, whatever has happened before.
transport::EnrolmentHistory SecurePeers::enrolment_history() {
  return {.counters = &enrolment_counters_,
          .refusals = accepts_only_inviter_ ? &refusals_ : nullptr};
}

Admission SecurePeers::admission_by(const wire::Welcome& welcome) const {
  // An invitation names the inviter's key, so the operator has chosen whom to believe.
  if (std::holds_alternative<identity::Invitation>(attempt_->credential))
    return welcome.is_unconfirmed ? Admission::unconfirmed : Admission::confirmed;
  const auto& inviter = attempt_->enrolment->member_key();
  if (is_signed(welcome, inviter, attempt_->key->hash())) return Admission::confirmed;
  // An inviter from this node's roster is as trustworthy as that roster.
  const bool is_listed = node_->trust_of({}, inviter) == node::PeerTrust::member;
  return is_listed ? credentials_.admission : Admission::unconfirmed;
}

void SecurePeers::confirm() {
  static_cast<void>(submit_job(
      workers_, [this] { return confirm_admission(data_dir_); },
      [this](const core::Result<void>& written) {
        if (written) credentials_.admission = Admission::confirmed;
      }));
}

void SecurePeers::on_welcome(core::Result<wire::Welcome> welcome) {
  if (!welcome) return end_attempt(std::unexpected(welcome.error()));
  // Copied first: the argument that moves `welcome` may be evaluated before the other.
  auto secret = welcome->secret;
  auto decision = welcome->decision;
  const auto admission = admission_by(*welcome);
  const bool is_taken = submit_job(
      workers_,
      [this, secret = std::move(secret), decision = std::move(decision),
       id = invitation_id_of(attempt_->credential), admission]() -> core::Result<void> {
        STARLING_TRY(set_next_decision(data_dir_, decision));
        return keep_next_secret(data_dir_, secret, id, admission);
      },
      [this, welcome = *std::move(welcome)](const core::Result<void>& kept) mutable {
        if (!kept) return end_attempt(std::unexpected(kept.error()));
        end_attempt(Joined{attempt_->key->hash(), std::move(welcome),
                           attempt_->enrolment->address(), attempt_->enrolment->member_key()});
      });
  if (!is_taken) end_attempt(core::fail(core::Errc::refused, "this node is busy, try again"));
}

void SecurePeers::abandon_join() {
  has_joined_ = false;
  discard_next_secret(data_dir_);
  static_cast<void>(set_next_decision(data_dir_, ""));
}

void SecurePeers::end_attempt(core::Result<Joined> outcome) {
  const auto attempt = std::exchange(attempt_, nullptr);
  has_joined_ = outcome.has_value();
  attempt->done(std::move(outcome));
}

void SecurePeers::rotate_key(Rotating done) {
  if (attempt_ || has_joined_ || next_) {
    return done(core::fail(core::Errc::refused, "this node is already changing its id or key"));
  }
  next_ = std::make_shared<Credentials>(credentials_);
  auto shared_done = std::make_shared<Rotating>(std::move(done));
  const bool is_taken = submit_job(
      workers_,
      [this, next = next_]() -> core::Result<void> {
        STARLING_TRY(discard_next_key(data_dir_, *next));
        *next = STARLING_TRY(prepare_rotation(data_dir_, *next));
        return {};
      },
      [this, shared_done](const core::Result<void>& prepared) {
        if (prepared) {
          return (*shared_done)(node::KeyRotated{{}, next_->key.hash(), next_->vouchers});
        }
        next_.reset();
        (*shared_done)(std::unexpected(prepared.error()));
      });
  if (is_taken) return;
  next_.reset();
  (*shared_done)(core::fail(core::Errc::refused, "this node is busy, try again"));
}

void SecurePeers::use_key(std::move_only_function<void()> done) {
  if (!next_) return;
  static_cast<void>(submit_job(
      workers_,
      [this, next = next_] {
        // If this fails, the next start finishes the change.
        static_cast<void>(finish_change(data_dir_, next->key.hash()));
        return identity::Tls::make(next->key);
      },
      [this,
       done = std::move(done)](const core::Result<std::unique_ptr<identity::Tls>>& tls) mutable {
        if (!tls) return;
        credentials_ = *std::exchange(next_, nullptr);
        tls_->swap(**tls);
        security_.voucher = credentials_.vouchers;
        security_.key = credentials_.key.hash();
        done();
      }));
}

}
