#include "app/satellite_office.h"

#include <fmt/core.h>

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "app/governance/governed.h"
#include "app/limits.h"
#include "app/runtime/submit_job.h"
#include "identity/satellite_invitation.h"
#include "net/address.h"
#include "reports/findings.h"

namespace starling::app {
namespace {

using policy::SatelliteState;
using satellite::Refusal;
using SatelliteAct = resp::SatelliteOrder::Act;

// Blocks. A partial directory could lack a removal, so there is all of it or an error.
core::Result<policy::SatelliteDirectory> read_satellites(const ports::Store& store,
                                                         std::uint64_t now_ms) {
  policy::SatelliteDirectory directory;
  std::size_t bytes = 0;
  const auto add = [&](const std::string& key, const core::Record& record) {
    directory.add(key, record.value, record.head.stamp.hlc);
    bytes += key.size() + record.value.size();
    return bytes <= limits::satellite_documents_bytes_max;
  };
  STARLING_TRY(visit_kind(store, policy::satellite_documents, now_ms, add));
  if (bytes <= limits::satellite_documents_bytes_max) return directory;
  return core::fail(core::Errc::over_limit, "there are too many");
}

}

void SatelliteOffice::begin() {
  parts_.acceptor.use(*this);
  on_read(read_satellites(parts_.store, now_ms()));
}

void SatelliteOffice::on_time(const node::Status& status) {
  if (!status.is_running()) return;
  if (!is_reading_ && status.document_changes != changes_read_) {
    read();
    if (is_reading_) changes_read_ = status.document_changes;
  }
  observe_members(status);
  if (directory_.scopes().empty()) return;
  follow_conflict_rules();
  observe_links();
  counts_ = reports::count_satellites(view());
  if (status.is_ready()) publish_reports();
}

std::optional<reports::SatelliteMetrics> SatelliteOffice::metrics() const {
  if (counts_.in_sync + counts_.behind + counts_.away + counts_.removed == 0) return std::nullopt;
  const auto& counters = parts_.acceptor.counters();
  auto metrics = counts_;
  metrics.links = links_.size();
  metrics.traffic = counters.traffic;
  metrics.refused = counters.refused;
  metrics.postponed = counters.postponed;
  metrics.violations = counters.violations;
  return metrics;
}

std::optional<std::string> SatelliteOffice::scope_in(core::Space database) const {
  for (const auto& [name, scope] : directory_.scopes()) {
    if (scope.database == database) return name;
  }
  return std::nullopt;
}

policy::ClusterEra SatelliteOffice::era() const {
  const auto expulsions = expulsions_in(parts_.node.roster());
  return {parts_.secure_peers.cluster(), expulsions.count, expulsions.digest};
}

std::uint64_t SatelliteOffice::now_ms() const {
  return static_cast<std::uint64_t>(parts_.node.time(parts_.loop.now()).ms);
}

reports::SatelliteView SatelliteOffice::view() const {
  const auto now = parts_.loop.now();
  return {directory_, presence_, live_members_, {now.instant, parts_.node.time(now)}};
}

// ---- documents ----------------------------------------------------------------------------------

void SatelliteOffice::read() {
  own_writes_.clear();
  is_reading_ = submit_job(
      parts_.workers,
      [&store = parts_.store, now = now_ms()] { return read_satellites(store, now); },
      [this](core::Result<policy::SatelliteDirectory> directory) {
        is_reading_ = false;
        on_read(std::move(directory));
      });
}

void SatelliteOffice::on_read(core::Result<policy::SatelliteDirectory> read) {
  if (!read) {
    return parts_.notice({core::Severity::alarm, "satellites",
                          "could not read the documents about satellites: " + read.error().detail});
  }
  directory_ = *std::move(read);
  for (const auto& [one, written] : own_writes_) directory_.add(one.key, one.value, written);
  for (const auto& key : std::exchange(failed_enrolments_, {})) enrolling_.erase(key);
  for (const auto& [key, host] : enrolling_) directory_.add(host.key, host.value, {});
  has_read_ = true;
  follow_conflict_rules();
  parts_.acceptor.review_links();
}

void SatelliteOffice::write(const Documents& documents, std::function<void(bool)> done) {
  node::LocalCall call;
  call.is_write = true;
  call.ack = node::Ack::durable;
  // An operator must be able to remove a stolen host while the disk is full.
  call.needs_space = std::ranges::any_of(documents, [](auto& one) { return !one.value.empty(); });
  for (const auto& one : documents) call.keys.push_back(core::encode_key(one.key, core::documents));
  call.body = [documents](node::RecordAccess& records) {
    for (const auto& [key, value, expiry_ms] : documents)
      records.put(core::encode_key(key, core::documents), value, expiry_ms);
    return core::Bytes{};
  };
  call.reply_to.answer = [this, documents, done](const node::LocalReply& reply) {
    const auto* const answer = std::get_if<node::Answer>(&reply);
    if (answer == nullptr) return done(false);
    for (const auto& one : documents) {
      directory_.add(one.key, one.value, answer->written);
      if (is_reading_) own_writes_.emplace_back(one, answer->written);
    }
    done(true);
  };
  parts_.driver.deliver(std::move(call));
}

void SatelliteOffice::follow_conflict_rules() {
  auto rules = policy::rules_of(parts_.documents.precedents, {}, now_ms()).by_prefix;
  if (rules == conflict_rules_) return;
  conflict_rules_ = std::move(rules);
  parts_.acceptor.review_links();
}

// ---- admission ----------------------------------------------------------------------------------

// The documents of a backup may lack removals.
bool SatelliteOffice::is_loaded() const {
  return has_read_ && !parts_.secure_peers.credentials().restored_from;
}

core::Result<void> SatelliteOffice::check_may_change() const {
  const auto refuse = [](std::string why) {
    return core::fail(core::Errc::refused, std::move(why));
  };
  if (parts_.secure_peers.credentials().restored_from)
    return refuse(std::string{"this node was restored from a backup: "} + reports::restored_advice);
  STARLING_TRY(parts_.secure_peers.check_in_cluster());
  if (parts_.node.is_loading() || !parts_.node.has_caught_up())
    return refuse("this node has not caught up with its cluster; see starling status");
  return {};
}

const policy::InvitationDocument* SatelliteOffice::find_invitation(core::BytesView key) const {
  const auto found = directory_.invitations().find(identity::id_of_key(key).value);
  const bool is_known = found != directory_.invitations().end() && found->second.key == key;
  return is_known && is_loaded() ? &found->second : nullptr;
}

std::optional<core::Bytes> SatelliteOffice::answer_key_of(core::BytesView invitation) const {
  const auto* const found = find_invitation(invitation);
  return found != nullptr ? std::optional{found->answer_key} : std::nullopt;
}

void SatelliteOffice::enrol(transport::SatelliteApplicant applicant,
                            std::move_only_function<void(Refusal)> done) {
  const auto& key = applicant.key;
  const auto* const invitation = find_invitation(applicant.invitation);
  if (invitation == nullptr) return done(Refusal::unknown);
  if (!check_may_change() || enrolling_.contains(key)) return done(Refusal::busy);
  auto host = directory_.admit(*invitation, key, applicant.wanted_name, era(), now_ms());
  if (!host) {
    // Without the name that the host has chosen, so that the log can fold repeats.
    parts_.notice({core::Severity::warning, "satellites",
                   fmt::format("refused a host that has the invitation {}: {}",
                               core::to_hex(invitation->id), satellite::word_of(host.error()))});
    return done(host.error());
  }
  if (!host->secret.empty()) return done(Refusal::none);

  host->secret = identity::hmac_sha256(invitation->seed, key);
  const auto document = policy::to_document(*host);
  // No other host may claim the name while the document is being written.
  directory_.add(document.key, document.value, {});
  enrolling_.emplace(key, document);
  const auto tell = std::make_shared<decltype(done)>(std::move(done));
  write({document}, [this, host = *host, tell](bool is_durable) {
    if (!is_durable) {
      failed_enrolments_.push_back(host.key);
      changes_read_.reset();
      return (*tell)(Refusal::busy);
    }
    enrolling_.erase(host.key);
    presence_.on_link(host, {.contact_ms = now_ms()}, parts_.loop.now().instant);
    parts_.notice({core::Severity::info, "satellites",
                   fmt::format("admitted the satellite {} to the scope {} with the invitation {}",
                               host.name, host.scope, core::to_hex(host.invitation))});
    (*tell)(Refusal::none);
  });
}

std::optional<transport::KnownSatellite> SatelliteOffice::find(core::BytesView key) const {
  const auto* const host = is_loaded() ? directory_.host_with(key) : nullptr;
  if (host == nullptr) return std::nullopt;
  auto grant = directory_.grant_of(*host);
  if (grant) grant->conflict_rules = conflict_rules_;
  return transport::KnownSatellite{host->secret, std::move(grant)};
}

// ---- links --------------------------------------------------------------------------------------

void SatelliteOffice::on_link_up(const transport::SatellitePeer& peer) {
  const auto* const host = directory_.host_with(peer.key);
  if (host == nullptr) return;
  const Link link{*host, {SatelliteState::behind, peer.release, now_ms()}};
  presence_.on_link(link.host, link.report, parts_.loop.now().instant);
  links_.emplace(peer.link, link);
  parts_.notice({core::Severity::info, "satellites",
                 fmt::format("the satellite {} has connected from {}", peer.name, peer.address)});
}

void SatelliteOffice::on_link_down(const transport::SatellitePeer& peer,
                                   const std::string& reason) {
  const auto ended = links_.extract(peer.link);
  if (!ended) return;
  auto& [host, report] = ended.mapped();
  report.state = SatelliteState::away;
  presence_.on_link(host, report, parts_.loop.now().instant);
  parts_.notice({core::Severity::info, "satellites",
                 fmt::format("the link to the satellite {} has ended: {}", peer.name, reason)});
}

void SatelliteOffice::on_copy_refused(const transport::SatellitePeer& peer,
                                      const std::string& address) {
  parts_.notice({core::Severity::warning, "satellites",
                 fmt::format("two hosts run as the satellite {0}, at {1} and at {2}; if one is not "
                             "yours, run starling satellites remove {0}",
                             peer.name, peer.address, address)});
}

std::map<std::string, satellite::LogPosition> SatelliteOffice::observe_links() {
  const auto now = now_ms();
  std::map<std::string, satellite::LogPosition> holds;
  for (const auto& [id, link] : links_) holds[link.host.name] = 0;
  for (const auto& status : parts_.node.satellite_links()) {
    const auto found = links_.find(status.link);
    if (found == links_.end()) continue;
    auto& [host, report] = found->second;
    report.state = status.is_in_sync ? SatelliteState::in_sync : SatelliteState::behind;
    report.contact_ms = now - static_cast<std::uint64_t>(core::ms_of(status.heard_ago));
    presence_.on_link(host, report, parts_.loop.now().instant);
    holds[host.name] = status.holds_up_to;
  }
  return holds;
}

void SatelliteOffice::observe_members(const node::Status& status) {
  using enum membership::MemberState;
  live_members_ = {{parts_.id, status.name}};
  std::set<core::NodeId> others;
  for (const auto& member : status.members) {
    if (member.is_self || !member.is_in_roster) continue;
    if (member.state != alive && member.state != suspect) continue;
    live_members_.emplace(member.id, member.name);
    others.insert(member.id);
  }
  presence_.set_live_members(std::move(others));
}

void SatelliteOffice::publish_reports() {
  if (is_publishing_ || !check_may_change()) return;
  const auto due = presence_.take_due_reports(parts_.loop.now().instant);
  if (due.empty()) return;
  is_publishing_ = true;
  write(due, [this](bool) { is_publishing_ = false; });
}

// ---- an operator's orders -----------------------------------------------------------------------

void SatelliteOffice::carry_out(const resp::SatelliteOrder& order, const node::OnReply& answer) {
  if (!has_read_)
    return answer(node::AdminResult{false, "this node cannot read its satellites; see its log"});
  if (order.is_question()) {
    const auto json = report(order);
    return answer(node::AdminResult{json.has_value(), json ? *json : json.error().detail});
  }
  auto change = plan(order);
  if (!change) return answer(node::AdminResult{false, change.error().detail});
  write(change->documents, [this, answer, act = order.act, change = *change](bool is_durable) {
    if (!is_durable) {
      return answer(
          node::AdminResult{false, "this node is currently refusing writes; see starling status"});
    }
    parts_.notice({core::Severity::info, "satellites",
                   change.log_text.empty() ? change.reply : change.log_text});
    if (act != SatelliteAct::invite) parts_.acceptor.review_links();
    answer(node::AdminResult{true, change.reply});
  });
}

core::Result<std::string> SatelliteOffice::report(const resp::SatelliteOrder& order) {
  if (order.act == SatelliteAct::list_scopes) return reports::scopes_json(view());
  if (order.act == SatelliteAct::list_invitations)
    return reports::satellite_invitations_json(view(), era());
  const auto& scope = order.scope.name;
  if (!scope.empty()) STARLING_TRY(directory_.find_scope(scope));
  const auto holds = observe_links();
  if (order.act == SatelliteAct::list) return reports::satellites_json(view(), scope);
  const auto position = order.position != 0 ? order.position : parts_.node.change_log_end();
  return reports::progress_json(view(), scope, holds, position);
}

core::Result<SatelliteOffice::Change> SatelliteOffice::plan(
    const resp::SatelliteOrder& order) const {
  STARLING_TRY(check_may_change());
  if (order.act == SatelliteAct::set_scope) return set_scope(order.scope);
  if (order.act == SatelliteAct::invite) return invite(order);
  if (order.act == SatelliteAct::remove) return remove(order);
  if (order.act == SatelliteAct::move) {
    auto move = STARLING_TRY(directory_.move(order.name, order.scope.name));
    return Change{{std::move(move)},
                  fmt::format("{} was moved to the scope {}", order.name, order.scope.name)};
  }
  auto revocation = STARLING_TRY(directory_.revoke(order.invitation));
  return Change{{std::move(revocation)},
                fmt::format("the invitation {} was revoked; hosts that used it remain satellites",
                            core::to_hex(order.invitation))};
}

// An equal scope is written again. After a restore, satellites may hold a later version than ours.
core::Result<SatelliteOffice::Change> SatelliteOffice::set_scope(
    policy::ScopeDocument scope) const {
  const auto refuse = [](std::string why) {
    return core::fail(core::Errc::refused, std::move(why));
  };
  if (scope.addresses.empty()) {
    scope.addresses = parts_.address.all();
    scope.addresses.resize(std::min(scope.addresses.size(), limits::own_upstream_addresses_max));
  }
  if (scope.addresses.empty())
    return refuse("this host has no address that satellites can reach; pass --upstream HOST:PORT");
  for (const auto& address : scope.addresses) {
    if (net::parse_host_port(address) && !address.contains('@') && !address.contains(',')) continue;
    return refuse("an upstream must be the HOST:PORT on which a member listens for peers");
  }
  auto document = STARLING_TRY(directory_.set_scope(scope));
  const auto status = parts_.node.status(parts_.loop.now(), node::Node::Members::none);
  if (status.max_ttl_seconds[scope.database] != 0) {
    return refuse(fmt::format(
        "database {0} has a maximum TTL, so satellites cannot mirror it; use another --db, or run "
        "starling kv max-ttl none --db {0}",
        scope.database));
  }
  const auto known = directory_.find_scope(scope.name);
  const auto* const outcome = !known             ? "was created"
                              : scope == **known ? "is unchanged"
                                                 : "was changed";
  return Change{{std::move(document)}, fmt::format("the scope {} {}", scope.name, outcome)};
}

core::Result<SatelliteOffice::Change> SatelliteOffice::invite(
    const resp::SatelliteOrder& order) const {
  auto document = STARLING_TRY(directory_.invite(order.scope.name, order.name));
  const auto& addresses = directory_.scopes().at(document.scope).addresses;
  // This takes a millisecond.
  const auto invitation = STARLING_TRY(identity::SatelliteInvitation::make(addresses));
  document.id = invitation.id();
  document.key = invitation.key_hash();
  document.answer_key = invitation.answer_key();
  document.seed = identity::random_bytes(satellite::secret_bytes);
  document.era = era();
  if (order.valid_for)
    document.until_ms = now_ms() + static_cast<std::uint64_t>(core::ms_of(*order.valid_for));
  return Change{{policy::to_document(document)},
                invitation.line(),
                fmt::format("created the invitation {} to the scope {}", core::to_hex(document.id),
                            document.scope)};
}

core::Result<SatelliteOffice::Change> SatelliteOffice::remove(
    const resp::SatelliteOrder& order) const {
  auto removal = STARLING_TRY(directory_.remove(order.name));
  Change change{{std::move(removal)}, order.name + " was removed"};
  const auto present = era();
  for (const auto id : directory_.shared_invitations_of(order.name)) {
    const auto state = directory_.state_of(directory_.invitations().at(id), present, now_ms());
    if (order.expels) {
      change.documents.push_back(policy::revocation_of(id));
      change.reply += fmt::format(", and its invitation {} was revoked", core::to_hex(id));
    } else if (state == policy::InvitationState::open) {
      change.reply += fmt::format(
          "; its invitation still admits hosts, until you run starling satellites invite --revoke "
          "{}",
          core::to_hex(id));
    }
  }
  return change;
}

}
