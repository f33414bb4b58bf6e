#include "app/peers/join_service.h"

#include <algorithm>
#include <chrono>
#include <numeric>
#include <utility>

#include "app/data_dir/identity.h"
#include "core/assert.h"
#include "identity/satellite_invitation.h"
#include "store/discard.h"

namespace starling::app {
namespace {

using namespace std::chrono_literals;

// For an inviting member that cannot be dialled. It dials a missing member every 20 s at the
// latest.
constexpr core::Duration inviter_wait = 45s;
// The same for `[peers] join`, which is retried for ever, with a warning after each attempt.
constexpr core::Duration inviter_wait_at_start = 2s;

// Including the system's documents.
std::uint64_t count_keys(const node::Status& status) {
  return std::reduce(status.keys.begin(), status.keys.begin() + core::documents + 1);
}

node::ReplyTo on_refusal(std::function<void(const std::string& why)> on_refused) {
  const auto answer = [on_refused = std::move(on_refused)](const node::LocalReply& reply) {
    const auto& result = std::get<node::AdminResult>(reply);
    if (!result.is_done) on_refused(result.text);
  };
  return {{}, answer};
}

}

void JoinService::move_to(State next) {
  STARLING_ASSERT(next == State::idle || next > state_);
  STARLING_ASSERT(next != State::entering || state_ == State::enrolling);
  state_ = next;
}

void JoinService::finish(bool is_done, std::string text, node::AdminResult::Code code) {
  move_to(State::idle);
  std::exchange(request_, {}).reply_to.answer(node::AdminResult{is_done, std::move(text), code});
}

void JoinService::join(const node::ReplyTo& reply_to, identity::Invitation invitation,
                       resp::JoinOptions options) {
  if (state_ != State::idle) {
    return reply_to.answer(node::AdminResult{false, "this node is already changing its id or key"});
  }
  if (parts_.node.mirror() != nullptr) {
    return reply_to.answer(node::AdminResult{
        false,
        "this node is a satellite, and that invitation is for a member. To make it a member, run "
        "starling cluster leave, stop it, empty its data directory, and join again"});
  }
  request_ = {reply_to, Purpose::invitation, std::move(invitation), std::move(options)};
  // With --keep-data, SecurePeers refuses the invitation if it leads to this very process.
  if (request_.invitation.key == parts_.peers.credentials().key.hash() &&
      !request_.options.keeps_data) {
    return finish(false,
                  "this node created that invitation; run starling join on the new host. If it was "
                  "created by a copy of this disk, add --keep-data");
  }
  if (!seems_member()) return enrol();
  move_to(State::asking);
  parts_.peers.ask_membership(request_.invitation, parts_.hello(), prng_,
                              [this](core::Result<bool> is_member) { on_membership(is_member); });
}

void JoinService::join_by_token(const std::string& address, Purpose purpose,
                                std::function<void(const std::string& why)> on_refused) {
  STARLING_ASSERT(state_ == State::idle);
  request_ = {
      on_refusal(std::move(on_refused)), purpose, {}, {.keeps_data = purpose == Purpose::rejoin}};
  move_to(State::enrolling);
  parts_.peers.join_by_token(address, parts_.hello(), prng_,
                             [this](auto joined) { on_enrolled(std::move(joined)); });
}

void JoinService::join_through_caller(const SecurePeers::Responder& caller,
                                      std::function<void(const std::string& why)> on_refused) {
  STARLING_ASSERT(state_ == State::idle);
  request_ = {on_refusal(std::move(on_refused)), Purpose::first_join, {}, {}};
  move_to(State::enrolling);
  parts_.peers.join_through_caller(caller, parts_.hello(), prng_, inviter_wait,
                                   [this](auto joined) { on_enrolled(std::move(joined)); });
}

void JoinService::join_configured(const ConfiguredInvitation& configured,
                                  const std::function<void(const core::Error&)>& on_failed) {
  STARLING_ASSERT(state_ == State::idle);
  const auto on_refused = [on_failed](const std::string& why) {
    on_failed({core::Errc::refused, why});
  };
  // Forced, because no operator is present to confirm it, and the store brings nothing.
  request_ = {on_refusal(on_refused), Purpose::configured, configured.invitation,
              {.is_forced = true},    configured.hash,     configured.empty_at};
  move_to(State::enrolling);
  const auto on_outcome = [this, on_failed](core::Result<SecurePeers::Joined> joined) {
    if (joined) {
      // Only now, because a running node stores its date, which may be corrected during the wait.
      parts_.driver.start();
      return on_enrolled(std::move(joined));
    }
    move_to(State::idle);
    request_ = {};
    const auto code = joined.error().code;
    if (code == core::Errc::unavailable || code == core::Errc::no_space)
      return on_failed(joined.error());
    on_failed({core::Errc::bad_setting, "[peers] join: " + joined.error().detail});
  };
  parts_.peers.join(request_.invitation, parts_.hello(), prng_, inviter_wait_at_start, on_outcome);
}

membership::Holdings JoinService::holdings() const {
  return {parts_.node.is_empty(), parts_.node.handed_over_to()};
}

// A script may repeat its join. Only the inviting member knows whether it has forgotten this node:
// a link that it has ended during a partition still looks alive here.
bool JoinService::seems_member() const {
  // The inviter may not have heard of it yet.
  if (parts_.node.status(parts_.loop.now()).forgotten_by) return false;
  return request_.invitation.cluster == parts_.peers.cluster() &&
         (parts_.node.is_linked_to(request_.invitation.key) ||
          (!request_.options.keeps_data && parts_.node.roster().size() > 1));
}

bool JoinService::is_return() const {
  if (request_.purpose != Purpose::invitation) return request_.purpose == Purpose::rejoin;
  return request_.invitation.cluster == parts_.peers.cluster_of_data();
}

void JoinService::on_membership(const core::Result<bool>& is_member) {
  const auto confirm = [this] {
    // The CLI of release 0.4 recognises this reply by its last word.
    finish(true, "this node is a member of that cluster already",
           node::AdminResult::Code::already_member);
  };
  if (is_member) return *is_member ? confirm() : enrol();
  // A script may repeat its join while the inviter is down. A linked member is as good a witness.
  const auto status = parts_.node.status(parts_.loop.now());
  const auto is_linked = [](const auto& member) { return !member.is_self && member.is_linked; };
  if (!request_.options.keeps_data && std::ranges::any_of(status.members, is_linked) &&
      std::ranges::none_of(status.refused_peers, &node::RefusedPeer::was_dialled))
    return confirm();
  finish(false, "could not check whether this node is still a member: " + is_member.error().detail);
}

void JoinService::enrol() {
  if (auto fine = check_data(); !fine) return finish(false, fine.error().detail);
  move_to(State::enrolling);
  parts_.peers.join(request_.invitation, parts_.hello(), prng_, inviter_wait,
                    [this](auto joined) { on_enrolled(std::move(joined)); });
}

core::Result<void> JoinService::check_data() const {
  const auto status = parts_.node.status(parts_.loop.now());
  if (request_.options.keeps_data) return {};
  // Dead keys are discarded. A key that is being swept may turn out to be live.
  const auto keys = count_keys(status);
  if (keys == 0 && status.is_index_loaded && status.pending_sweeps == 0) return {};
  if (keys == 0)
    return core::fail(core::Errc::refused, "this node is still counting its keys; try again");
  if (keys == status.keys[core::documents] && status.tombstones > 0) {
    return core::fail(core::Errc::refused,
                      "this node has no keys, but still holds rules or reports from its cluster. "
                      "Stop it, empty its data directory, and join again. With --keep-data, the "
                      "keys deleted here would be deleted on every member");
  }
  return core::fail(
      core::Errc::refused,
      "this node holds data (" + std::to_string(keys) +
          " keys or rules), which would replace older values on every member. If the data is only "
          "an application's defaults, start with an empty data directory; to merge it into the "
          "cluster, run starling join --keep-data INVITATION");
}

core::Result<void> JoinService::check_may_become_satellite() const {
  const auto refuse = [](const std::string& why) {
    return core::fail(core::Errc::refused, "this node cannot become a satellite, because " + why);
  };
  auto& node = parts_.node;
  if (state_ != State::idle) return refuse("it is joining a cluster");
  if (parts_.peers.has_token()) {
    return refuse(
        "it has a join token, with which a thief could make it a member. Remove token, token_file, "
        "seeds and founders from its settings, and restart it");
  }
  if (node.leave_state() == node::LeaveState::removed) return {};
  // Otherwise its id would stay on the roster, and delay all purges.
  if (node.has_left())
    return refuse("no member has confirmed its removal yet. Run starling cluster leave again");
  if (node.roster().size() > 1) {
    return refuse(
        "it is a member of a cluster, and has not handed over its writes. Run starling cluster "
        "leave first");
  }
  if (count_keys(node.status(parts_.loop.now())) > 0)
    return refuse("it holds data. Stop it, empty its data directory, and join again");
  return check_data();
}

core::Result<void> JoinService::check_welcome(const SecurePeers::Joined& joined) const {
  // unused_invitation() has found no data, and none can have arrived since.
  if (request_.purpose == Purpose::configured) return {};
  if (request_.purpose == Purpose::invitation) return check_invited(joined.welcome);
  return request_.purpose == Purpose::rejoin ? check_rejoin(joined) : check_data();
}

core::Result<void> JoinService::check_rejoin(const SecurePeers::Joined& joined) const {
  const auto& credentials = parts_.peers.credentials();
  const auto& ours = parts_.node.roster();
  // Another cluster may have the same token, but not the same secret. Comparing hashes keeps the
  // timing independent of that secret.
  if (identity::sha256(joined.welcome.secret) != identity::sha256(credentials.secret))
    return core::fail(core::Errc::refused, joined.address + " belongs to another cluster");
  // An expelled host knows the secret, and could pose as the cluster with a revoked token.
  if (ours.tokens().is(parts_.peers.token()->id(), membership::TokenState::revoked))
    return core::fail(core::Errc::refused, "its token is revoked");
  if (!parts_.peers.recognises_inviter(joined)) {
    return core::fail(
        core::Errc::refused,
        "it does not know the node at " + joined.address +
            ", which did not prove the token. Either that node is not configured with the same "
            "token, or it joined through a seed that was not");
  }
  const auto theirs = STARLING_TRY(membership::Roster::decode(joined.welcome.roster));
  const membership::Rejoin rejoin{credentials.id, holdings(),         ours,
                                  theirs,         joined.inviter_key, parts_.peers.is_confirmed()};
  if (!theirs.contains(credentials.id)) return membership::may_rejoin(rejoin);
  STARLING_TRY(membership::may_link_to_inviter(rejoin));
  parts_.peers.trust_inviter(joined);
  return core::fail(core::Errc::refused, "it is still a member and only needs to reconnect");
}

core::Result<void> JoinService::check_invited(const wire::Welcome& welcome) const {
  // An application may have stored its defaults while this node waited for the inviter.
  if (auto fine = check_data(); !fine) {
    return core::fail(core::Errc::refused,
                      fine.error().detail + " (this attempt counted as a use of the invitation)");
  }
  const auto hash = parts_.votes.hash_after_join(request_.invitation.cluster, welcome.decision);
  if (hash.starts_with(request_.options.decision)) return {};
  return core::fail(core::Errc::refused,
                    "this node did not join because it would follow " +
                        (hash.empty() ? "no decision" : "the decision " + hash) +
                        (is_return() && parts_.votes.followed()
                             ? ", which it already trusts; join without --voters, then run "
                               "starling policy voters trust HASH"
                             : "; compare this with the output of starling policy voters on a "
                               "member that you trust"));
}

void JoinService::on_enrolled(core::Result<SecurePeers::Joined> joined) {
  if (!joined) return finish(false, joined.error().detail);
  auto& welcome = joined->welcome;
  if (auto fine = check_welcome(*joined); !fine) {
    parts_.peers.abandon_join();
    return finish(false, fine.error().detail);
  }
  move_to(State::entering);
  auto watched = request_.reply_to;
  watched.answer = [this](node::LocalReply reply) { on_entered(std::move(reply)); };
  parts_.driver.deliver(node::Welcomed{
      watched, identity::id_of_key(joined->key), joined->key, std::move(welcome.voucher),
      std::move(welcome.roster), joined->address, is_return(), joined->inviter_key,
      request_.options.is_forced, request_.options.keeps_data, parts_.peers.is_confirmed(),
      request_.setting_hash, request_.empty_at});
}

void JoinService::on_entered(node::LocalReply reply) {
  const auto& result = std::get<node::AdminResult>(reply);
  if (result.is_done) return request_.reply_to.answer(std::move(reply));
  parts_.peers.abandon_join();
  finish(false, result.text);
}

core::Result<std::optional<ConfiguredInvitation>> unused_invitation(
    const std::string& setting, ports::Store& store, core::ClusterId cluster_of_data,
    core::WallTime wall, const std::function<void(const core::Notice&)>& notice) {
  if (setting.empty() || identity::SatelliteInvitation::is_one(setting)) return std::nullopt;
  const auto invitation = STARLING_TRY(identity::parse_invitation(setting));
  auto stored = STARLING_TRY(read_identity(store));
  const auto hash = identity::sha256(setting);
  if (stored.invitation == hash) return std::nullopt;
  if (cluster_of_data == invitation.cluster) {
    notice({core::Severity::info, "join",
            "[peers] join is ignored because this node already belongs to that cluster; if it "
            "was forgotten or restored, run: starling join --keep-data INVITATION"});
    // It must stay ignored when this node is in another cluster, as after `adopt`.
    stored.invitation = hash;
    STARLING_TRY(write_identity(store, stored));
    return std::nullopt;
  }
  const auto now = STARLING_TRY(time_of_store(store, wall));
  const auto has_data = STARLING_TRY(store::has_live_keys(store, now));
  if (has_data) {
    return core::fail(core::Errc::bad_setting,
                      "[peers] join: this node holds data. Empty its data directory or, to merge "
                      "its writes and deletes into the cluster, start the node without this "
                      "setting and run: starling join --keep-data INVITATION");
  }
  return ConfiguredInvitation{invitation, hash, now};
}

}
