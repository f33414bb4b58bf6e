#include "app/peers/upstream_service.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "app/peers/peer_network.h"
#include "app/runtime/submit_job.h"
#include "core/assert.h"
#include "reports/combine.h"
#include "satellite/limits.h"

namespace starling::app {
namespace {

using namespace std::chrono_literals;
using ConnectionKind = satellite::ConnectionFailure::Kind;

// `starling join` keeps trying for this long, because a new invitation has to reach that member.
constexpr core::Duration enrolment_timeout = 5s;
// After `[peers] join` has failed locally, as on a full disk.
constexpr core::Duration enrolment_pause = 10s;
// While `[peers] join` waits for the end of a leave, and before it tries another key.
constexpr core::Duration short_enrolment_pause = 1s;

// "Shop_17.example" becomes "shop-17-example".
std::string satellite_name_for(std::string name) {
  name.resize(std::min(name.size(), satellite::limits::name_bytes_max));
  for (auto& letter : name) {
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
    if (!satellite::is_name({&letter, 1})) letter = '-';
  }
  return name;
}

bool is_refused_for_good(const satellite::ConnectionFailure& failure) {
  return failure.kind == ConnectionKind::refused && !satellite::is_temporary(failure.refusal);
}

std::string sentence_of(const satellite::ConnectionFailure& failure) {
  const auto* const verb = failure.kind == ConnectionKind::unreachable ? "cannot reach"
                           : failure.kind == ConnectionKind::refused   ? "refused by"
                                                                       : "cannot use";
  return fmt::format("{} {}: {}", verb, failure.address, failure.detail);
}

std::string_view advice_for_enrolment(const satellite::ConnectionFailure& failure) {
  using enum satellite::Refusal;
  if (failure.kind == ConnectionKind::unreachable)
    return "check that address, or set [peers] upstream to one that this host can reach";
  if (failure.kind == ConnectionKind::outdated) return "upgrade that member";
  if (failure.kind == ConnectionKind::unproven) {
    return "if that address is not a member's, correct the scope's --upstream. Then run on a "
           "member: starling satellites invite SCOPE";
  }
  if (failure.refusal == other_version) return "run the same release on both hosts";
  if (failure.refusal == name_taken || failure.refusal == bad_name)
    return "run on a member: starling satellites invite SCOPE --name NAME";
  if (failure.refusal == too_many) return "run on a member: starling satellites remove NAME";
  if (failure.refusal == removed || satellite::is_temporary(failure.refusal)) return "try again";
  return "run on a member: starling satellites invite SCOPE";
}

// Records the address at which a member has just granted something.
void note_address(SatelliteEnrolment& enrolment, const std::string& address) {
  const bool is_listed = std::ranges::contains(enrolment.answer->grant.addresses, address);
  enrolment.spare_address = is_listed ? "" : address;
}

}

UpstreamService::UpstreamService(Parts parts, SatelliteEnrolment enrolment, core::Prng prng)
    : parts_{std::move(parts)}, enrolment_{std::move(enrolment)}, prng_{prng} {}

void UpstreamService::connect(Outlets& outlets) {
  outlets.satellite_message = [this](node::SendOnSatelliteLink&& effect) {
    upstream_.link->send(effect.link, std::get<satellite::Request>(effect.message));
  };
  outlets.drop_satellite_link = [this](node::DropSatelliteLink&& effect) {
    upstream_.link->drop(effect.link, effect.reason);
  };
}

void UpstreamService::start() {
  if (parts_.node.mirror() != nullptr) apply_conflict_rules();
  if (enrolment_.key) connect_enrolled();
  enrol_configured();
}

void UpstreamService::connect_enrolled() {
  const auto& granted = *enrolment_.answer;
  auto caller = call(*enrolment_.key,
                     {.credential = transport::SatelliteSecrets{granted.secret, granted.digest_key},
                      .addresses = addresses(),
                      .hello = parts_.hello},
                     {.on_granted = std::bind_front(&UpstreamService::on_granted, this),
                      .on_failed = std::bind_front(&UpstreamService::log, this),
                      .sink = parts_.deliver});
  STARLING_ASSERT(caller.has_value());  // The same has worked for the node's own key.
  upstream_ = *std::move(caller);
}

core::Result<UpstreamService::Caller> UpstreamService::call(
    const identity::NodeKey& key, transport::UpstreamLinkOptions options,
    transport::UpstreamLink::Callbacks callbacks) {
  const auto& peers = parts_.settings.peers;
  options.dial.from = peers.listen;  // As for members, so the same firewall rules apply.
  options.dial.proxy = proxy_options_of(peers);
  options.compression = {peers.compression, peers.uncompressed_databases};
  auto tls = STARLING_TRY(identity::Tls::make(key));
  auto link = std::make_unique<transport::UpstreamLink>(
      parts_.loop, parts_.workers, *tls, std::move(options), prng_, std::move(callbacks));
  return Caller{std::move(tls), std::move(link)};
}

void UpstreamService::retry_now() {
  if (upstream_.link) upstream_.link->retry_now();
  if (attempt_ && attempt_->caller.link) attempt_->caller.link->retry_now();
}

satellite::ConnectionStatus UpstreamService::status() const {
  if (upstream_.link) {
    auto status = upstream_.link->status();
    status.name = enrolment_.answer->grant.name;
    return status;
  }
  if (attempt_ && attempt_->caller.link) return attempt_->caller.link->status();
  using enum satellite::ConnectionStatus::State;
  if (!attempt_) {
    const bool has_backlog = enrolment_.has_foreign_backlog && enrolment_.answer;
    return {.state = no_invitation, .backlog_of = has_backlog ? enrolment_.answer->grant.name : ""};
  }
  return {.state = enrolling, .addresses = addresses_for(attempt_->invitation)};
}

void UpstreamService::save(const SatelliteEnrolment& enrolment, Saved done) {
  const auto shared_done = std::make_shared<Saved>(std::move(done));
  const bool is_taken = submit_job(
      parts_.workers,
      [enrolment, data_dir = parts_.settings.data_dir] {
        return write_enrolment(data_dir, enrolment);
      },
      [shared_done](const core::Result<void>& written) { (*shared_done)(written); });
  if (!is_taken) (*shared_done)(core::fail(core::Errc::refused, "this node is busy, try again"));
}

// ---- an enrolled satellite ----------------------------------------------------------------------

std::vector<std::string> UpstreamService::addresses() const {
  if (!parts_.settings.peers.upstream.empty()) return parts_.settings.peers.upstream;
  auto addresses = enrolment_.answer->grant.addresses;
  if (!enrolment_.spare_address.empty()) addresses.push_back(enrolment_.spare_address);
  return addresses;
}

void UpstreamService::on_granted(const wire::SatelliteAnswer& granted, const std::string& address) {
  // The file must keep the new enrolment.
  if (attempt_ && attempt_->is_ending) return upstream_.link->redirect(addresses());
  if (granted.digest_key != enrolment_.answer->digest_key) {
    upstream_.link->stop();
    auto next = enrolment_;
    next.answer->digest_key = granted.digest_key;
    return save(next, [this](const core::Result<void>& written) {
      if (written) return parts_.restart("the upstream has a new digest key; rebuilding the tree");
      parts_.notice({core::Severity::alarm, "upstream", written.error().detail});
      upstream_.link->redirect(addresses());
    });
  }

  const auto before = enrolment_;
  const auto addresses_before = addresses();
  auto& grant = enrolment_.answer->grant;
  // A member that lags must not take the satellite back to older addresses.
  if (granted.grant.scope.version >= grant.scope.version) {
    grant = granted.grant;
  } else if (granted.grant.scope.ranges() == grant.scope.ranges()) {
    grant.conflict_rules = granted.grant.conflict_rules;
  }
  note_address(enrolment_, address);
  if (grant.conflict_rules != before.answer->grant.conflict_rules) apply_conflict_rules();
  if (grant != before.answer->grant || enrolment_.spare_address != before.spare_address) {
    save(enrolment_, [this](const core::Result<void>& written) {
      if (!written) parts_.notice({core::Severity::warning, "upstream", written.error().detail});
    });
  }
  if (addresses() != addresses_before) return upstream_.link->redirect(addresses());

  was_linked_ = true;
  // A member that declines to serve grants the link each time.
  const auto logged = logged_.find(address);
  if (logged != logged_.end() && logged->second.kind == ConnectionKind::dropped) return;
  logged_.clear();
  parts_.notice({core::Severity::info, "upstream",
                 fmt::format("connected to {} at {}, as satellite {} of scope {}",
                             granted.upstream_name, address, grant.name, grant.scope.name)});
}

void UpstreamService::apply_conflict_rules() {
  core::ConflictRules rules{{}, reports::combine};
  if (enrolment_.answer) rules.by_prefix = enrolment_.answer->grant.conflict_rules;
  parts_.deliver(node::Combine{std::make_shared<const core::ConflictRules>(std::move(rules))});
}

// Once for each address and cause.
void UpstreamService::log(const satellite::ConnectionFailure& failure) {
  // A member ends the link whenever the scope changes, so only a failure to reconnect is a warning.
  if (std::exchange(was_linked_, false) && failure.kind == ConnectionKind::unreachable) {
    logged_.clear();
    return parts_.notice({core::Severity::info, "upstream",
                          fmt::format("lost the link to {}: {}", failure.address, failure.detail)});
  }
  const auto before = std::exchange(logged_[failure.address], failure);
  const bool is_same_kind = before.kind == failure.kind;
  if (is_same_kind &&
      (failure.kind == ConnectionKind::unreachable || before.detail == failure.detail))
    return;
  parts_.notice({core::Severity::warning, "upstream", sentence_of(failure) + "; retrying"});
}

// ---- enrolment ----------------------------------------------------------------------------------

void UpstreamService::join(const node::OnReply& answer,
                           const identity::SatelliteInvitation& invitation, bool keeps_data) {
  if (enrolment_.key && enrolment_.invitation == invitation.id() &&
      !is_refused_for_good(status().failure) && !may_be_forgotten()) {
    return answer(node::AdminResult{true, "this node is a satellite of that cluster already",
                                    node::AdminResult::Code::already_member});
  }
  if (attempt_ && (attempt_->answer || attempt_->is_ending))
    return answer(node::AdminResult{false, "this node is already joining; try again"});
  if (auto fine = check_may_enrol(); !fine)
    return answer(node::AdminResult{false, fine.error().detail});
  if (keeps_data && parts_.node.mirror() == nullptr) {
    return answer(node::AdminResult{
        false, "only a satellite can join with --keep-data, which keeps what it has to upload"});
  }
  if (!keeps_data && parts_.node.has_data_to_upload()) {
    return answer(node::AdminResult{
        false,
        "this satellite has data of its own, which it would upload under its new admission. To do "
        "that, pass --keep-data; otherwise, stop it, and empty its data directory"});
  }
  enrol(invitation, answer);
  if (attempt_) attempt_->keeps_data = keeps_data;
}

// The members have dropped its admission, or the one that it has tried lags.
bool UpstreamService::may_be_forgotten() const {
  return status().failure.kind == ConnectionKind::unproven;
}

core::Result<void> UpstreamService::check_may_enrol() const {
  if (parts_.node.mirror() != nullptr) return {};
  const auto& resp = parts_.settings.resp;
  const bool needs_second = resp.ack == node::Ack::two_hosts || resp.ack == node::Ack::two_sites;
  if (needs_second && !resp.answers_alone) {
    return core::fail(core::Errc::refused,
                      "this node cannot become a satellite, because its setting ack requires a "
                      "second host, so it would refuse all writes. Set ack = \"durable\", and "
                      "restart it");
  }
  return parts_.check_may_become_satellite();
}

std::optional<identity::SatelliteInvitation> UpstreamService::configured_invitation() const {
  auto invitation = identity::SatelliteInvitation::parse(parts_.settings.peers.join);
  if (!invitation) return std::nullopt;
  return *std::move(invitation);
}

void UpstreamService::enrol_configured() {
  attempt_.reset();
  const auto invitation = configured_invitation();
  if (!invitation) return;
  if (enrolment_.has_foreign_backlog && enrolment_.answer) {
    return parts_.notice(
        {core::Severity::alarm, "upstream",
         fmt::format("[peers] join is ignored, because this disk has unsent writes of the "
                     "satellite {}; run starling doctor",
                     enrolment_.answer->grant.name)});
  }
  // A satellite must not go back to the invitation that `starling join` has replaced.
  const auto id = invitation->id();
  if (enrolment_.key && (id == enrolment_.invitation || id == enrolment_.configured)) return;
  if (parts_.node.leave_state() == node::LeaveState::awaiting_removal)
    return enrol_again_.arm(parts_.loop.now().instant + short_enrolment_pause);
  if (auto fine = check_may_enrol(); !fine)
    return parts_.notice({core::Severity::alarm, "upstream", fine.error().detail});
  enrol(*invitation, {});
}

void UpstreamService::enrol(const identity::SatelliteInvitation& invitation, node::OnReply answer) {
  enrol_again_.disarm();
  if (!enrolment_.next_key) {
    auto made = identity::NodeKey::make();
    STARLING_ASSERT(made.has_value());  // The same has worked for the node's own key.
    enrolment_.next_key = *std::move(made);
  }
  // Operators replace a revoked invitation in the settings of a whole fleet. The hosts that are
  // still admitted must keep their names. So must a host that only seems to be forgotten.
  const bool is_repeated = enrolment_.invitation == invitation.id() && may_be_forgotten();
  const bool keeps_key = (!answer || is_repeated) && enrolment_.key && !is_key_removed_;
  const auto& key = keeps_key ? *enrolment_.key : *enrolment_.next_key;
  attempt_ =
      std::make_shared<Attempt>(invitation, key, std::move(answer), parts_.loop.now().instant);
  if (!enrolment_.key) enrolment_.host_name = parts_.settings.name;
  save(enrolment_, [this, attempt = std::weak_ptr{attempt_}](const core::Result<void>& written) {
    if (attempt.expired()) return;
    const auto shown = written ? show_invitation() : written;
    if (!shown) give_up(shown.error().detail);
  });
}

std::vector<std::string> UpstreamService::addresses_for(
    const identity::SatelliteInvitation& invitation) const {
  const auto& configured = parts_.settings.peers.upstream;
  return configured.empty() ? invitation.addresses() : configured;
}

core::Result<void> UpstreamService::show_invitation() {
  const auto& invitation = attempt_->invitation;
  auto hello = parts_.hello;
  // What it has delivered under its name cannot be sent again under another one.
  const bool keeps_name = enrolment_.key && parts_.node.has_data_to_upload();
  hello.wanted_name =
      keeps_name ? enrolment_.answer->grant.name : satellite_name_for(parts_.settings.name);
  attempt_->caller = STARLING_TRY(call(
      attempt_->key,
      {.credential = invitation, .addresses = addresses_for(invitation), .hello = std::move(hello)},
      {.on_granted = std::bind_front(&UpstreamService::on_enrolled, this),
       .on_failed = std::bind_front(&UpstreamService::on_enrolment_failed, this),
       .sink = {}}));
  return {};
}

void UpstreamService::on_enrolment_failed(const satellite::ConnectionFailure& failure) {
  auto& attempt = *attempt_;
  if (failure.refusal == satellite::Refusal::removed) {
    // The members know this key: from the last enrolment, or from one whose answer was lost.
    is_key_removed_ = true;
    if (attempt.key.hash() == enrolment_.next_key->hash()) enrolment_.next_key.reset();
    if (!attempt.answer) {
      attempt.caller.link->stop();
      return enrol_again_.arm(parts_.loop.now().instant + short_enrolment_pause);
    }
  }
  if (!attempt.answer) return log(failure);
  const auto status = attempt.caller.link->status();
  const bool has_tried_all = ++attempt.failures >= status.addresses.size();
  const bool is_late = parts_.loop.now().instant >= attempt.began_at + enrolment_timeout;
  if (!is_refused_for_good(failure) && !(has_tried_all && is_late)) return;
  const auto& reported = is_refused_for_good(failure) ? failure : status.failure;
  give_up(fmt::format("{}; {}", sentence_of(reported), advice_for_enrolment(reported)));
}

void UpstreamService::on_enrolled(const wire::SatelliteAnswer& granted,
                                  const std::string& address) {
  // An application may have stored its defaults meanwhile.
  if (auto fine = check_may_enrol(); !fine) return give_up(fine.error().detail);
  if (parts_.node.has_left() && granted.digest_key != parts_.digest_key) {
    return give_up(
        "that invitation is not from the cluster that this node has left. To use it, stop this "
        "node, empty its data directory, and join again");
  }
  attempt_->is_ending = true;
  const auto configured = configured_invitation();
  SatelliteEnrolment next{.key = attempt_->key,
                          .answer = granted,
                          .invitation = attempt_->invitation.id(),
                          .configured = configured ? configured->id() : 0,
                          .host_name = parts_.settings.name,
                          .is_new = true,
                          .keeps_data = attempt_->keeps_data};
  note_address(next, address);
  auto text = fmt::format("this node has enrolled as satellite {} of scope {}", granted.grant.name,
                          granted.grant.scope.name);
  if (!attempt_->answer && enrolment_.key && enrolment_.key->hash() == attempt_->key.hash())
    text += " (while a host is admitted, an invitation in [peers] join changes neither)";
  save(next, [this, text](const core::Result<void>& written) {
    if (!written) return give_up(written.error().detail);
    if (attempt_->answer) attempt_->answer(node::AdminResult{true, text});
    parts_.restart(text + ", and is restarting");
  });
}

// The attempt is freed later, because this may run in a callback of its link.
void UpstreamService::give_up(const std::string& why) {
  attempt_->is_ending = false;
  if (attempt_->caller.link) attempt_->caller.link->stop();
  const auto answer = std::exchange(attempt_->answer, {});
  enrol_again_.arm(parts_.loop.now().instant + (answer ? core::Duration{} : enrolment_pause));
  if (answer) return answer(node::AdminResult{false, why});
  parts_.notice({core::Severity::alarm, "upstream", "cannot enrol: " + why});
}

}
