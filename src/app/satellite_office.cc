#include "app/satellite_office.h"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "app/governance/governed.h"
#include "app/limits.h"
#include "core/hex.h"
#include "identity/satellite_invitation.h"
#include "net/address.h"
#include "reports/findings.h"
#include "text/words.h"

namespace starling::app {
namespace {

using satellite::Refusal;
using SatelliteAct = resp::SatelliteOrder::Act;

// The log limits the lines of this topic, because satellites can cause any number of them.
constexpr auto topic_of_satellite_links = "satellite_links";

std::string within_satellites(const std::string& key) {
  return key.substr(std::string_view{policy::satellite_documents}.size());
}

std::unexpected<core::Error> refuse_satellite_order(std::string why) {
  return core::fail(core::Errc::refused, std::move(why));
}

// A host that is still admitted keeps its name and scope, whatever its new invitation says.
core::Notice admission_notice(const policy::HostDocument& host, const std::string& scope,
                              const policy::InvitationDocument& invitation) {
  const auto id = core::to_hex(invitation.id);
  if (scope == invitation.scope && (invitation.name.empty() || invitation.name == host.name)) {
    return {core::Severity::info, "satellites",
            fmt::format("admitted the satellite {} to the scope {} with the invitation {}",
                        host.name, scope, id)};
  }
  return {core::Severity::warning, "satellites",
          fmt::format("the satellite {} keeps its name and the scope {}, although its invitation "
                      "{} is for another name or scope, and stays open; run starling satellites "
                      "move here, or starling join there with a new invitation",
                      host.name, scope, id)};
}

}

void SatelliteOffice::begin() {
  parts_.acceptor.use(*this);
  parts_.node.follow_stored(std::bind_front(&SatelliteOffice::on_stored, this));
  load();
}

void SatelliteOffice::on_time(const node::Status& status) {
  if (!status.is_running()) return;
  // If node time has gone back, documents that had expired count again.
  if (!is_complete_ || now_ms() < expired_up_to_ms_) load();
  observe_members(status);
  if (const auto expired_ms = directory_.erase_expired(now_ms())) {
    expired_up_to_ms_ = std::max(expired_up_to_ms_, expired_ms);
    needs_review_ = true;
  }
  auto rules = policy::rules_of(parts_.documents.precedents, {}, now_ms()).by_prefix;
  needs_review_ |= rules != conflict_rules_;
  conflict_rules_ = std::move(rules);
  if (std::exchange(needs_review_, false)) parts_.acceptor.review_links();
  observe_links();
  count_states(status);
  if (!status.is_ready() || !is_complete_ || !check_may_change()) return;
  if (auto due = presence_.take_due_documents(now()); !due.empty())
    write(std::move(due), false, [](bool) {});
}

std::optional<reports::SatelliteMetrics> SatelliteOffice::metrics() const {
  if (directory_.hosts().empty() && !counts_.problem) return std::nullopt;
  const auto& counters = parts_.acceptor.counters();
  auto metrics = counts_;
  metrics.links = presence_.links();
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

policy::SatelliteDirectory::Circumstances SatelliteOffice::circumstances() const {
  const auto expulsions = expulsions_in(parts_.node.roster());
  return {{parts_.secure_peers.cluster(), expulsions.count, expulsions.digest}, now_ms()};
}

core::Now SatelliteOffice::now() const {
  return {parts_.loop.now().instant, parts_.node.time(parts_.loop.now())};
}

void SatelliteOffice::log(core::Severity severity, std::string text) const {
  parts_.notice({severity, "satellites", std::move(text)});
}

// ---- documents ----------------------------------------------------------------------------------

void SatelliteOffice::load() {
  directory_ = {};
  expired_up_to_ms_ = 0;
  const auto add = [this](const std::string& key, const core::Record& record) {
    const auto& head = record.head;
    directory_.put({within_satellites(key), record.value, head.expiry_ms}, head.stamp.hlc);
    return directory_.size() < limits::satellite_documents_max;
  };
  const auto read = visit_kind(parts_.store, policy::satellite_documents, 0, add);
  is_complete_ = read && directory_.size() < limits::satellite_documents_max;
  needs_review_ = true;
  if (is_complete_) return;
  log(core::Severity::alarm, "could not read the documents about satellites: " +
                                 (read ? "there are too many" : read.error().detail));
}

void SatelliteOffice::on_stored(std::span<const ports::Change> changes) {
  static const auto prefix = core::begin_of_user_keys(policy::satellite_documents, core::documents);
  for (const auto& change : changes) {
    if (!change.key.starts_with(prefix) || !is_complete_) continue;
    const auto key = within_satellites(core::decode_key(change.key).value_or(prefix));
    const auto& head = change.after;
    if (change.is_write() && !head.tombstone) {
      directory_.put({key, core::Bytes{change.value}, head.expiry_ms}, head.stamp.hlc);
    } else if (change.is_write() || change.kind == ports::Change::Kind::removal) {
      directory_.erase(key);
    }
    is_complete_ = directory_.size() < limits::satellite_documents_max;
    needs_review_ |= !key.starts_with("link/") && !core::is_receipt(change.key);
  }
}

void SatelliteOffice::write(std::vector<policy::SatelliteDocument> documents, bool needs_space,
                            std::function<void(bool)> done) {
  node::LocalCall call;
  call.is_write = true;
  call.ack = node::Ack::durable;
  call.needs_space = needs_space;
  for (auto& one : documents) {
    one.key = core::encode_key(policy::satellite_documents + one.key, core::documents);
    call.keys.push_back(one.key);
  }
  call.body = [documents = std::move(documents)](node::RecordAccess& records) {
    for (const auto& [key, value, expiry_ms, is_amendment] : documents) {
      if (is_amendment) {
        records.amend(key, expiry_ms);
      } else {
        records.put(key, value, expiry_ms);
      }
    }
    return core::Bytes{};
  };
  call.reply_to.answer = [done](const node::LocalReply& reply) {
    done(std::holds_alternative<node::Answer>(reply));
  };
  parts_.driver.deliver(std::move(call));
}

// ---- admission ----------------------------------------------------------------------------------

// A part of the documents, or those of a backup, may lack removals.
bool SatelliteOffice::is_loaded() const {
  return is_complete_ && !parts_.secure_peers.credentials().restored_from;
}

core::Result<void> SatelliteOffice::check_may_change() const {
  if (parts_.secure_peers.credentials().restored_from) {
    return refuse_satellite_order(std::string{"this node was restored from a backup: "} +
                                  reports::restored_advice);
  }
  STARLING_TRY(parts_.secure_peers.check_in_cluster());
  if (!parts_.node.is_loading() && parts_.node.has_caught_up()) return {};
  return refuse_satellite_order(
      "this node has not caught up with its cluster; see starling status");
}

const policy::InvitationDocument* SatelliteOffice::find_invitation(core::BytesView key) const {
  const auto found = directory_.invitations().find(core::to_text(identity::id_of_key(key)));
  const bool is_known = found != directory_.invitations().end() && found->second.key == key;
  return is_known && is_loaded() ? &found->second : nullptr;
}

std::optional<core::Bytes> SatelliteOffice::answer_key_of(core::BytesView invitation) const {
  // It can never admit a host again, so it must not pass for a member that is only busy.
  if (parts_.node.has_left()) return std::nullopt;
  const auto* const found = find_invitation(invitation);
  return found != nullptr ? std::optional{found->answer_key} : std::nullopt;
}

void SatelliteOffice::enrol(transport::SatelliteApplicant applicant,
                            std::move_only_function<void(Refusal)> done) {
  const auto* const invitation = find_invitation(applicant.invitation);
  if (invitation == nullptr) return done(Refusal::unknown);
  presence_.on_reached(invitation->scope);
  if (!check_may_change()) return done(Refusal::busy);
  observe_members(parts_.node.status(parts_.loop.now()));  // The applicant may have just left.
  auto host = directory_.admit(*invitation, core::to_hex(applicant.key), applicant.wanted_name,
                               member_names_.contains(applicant.wanted_name), circumstances());
  if (!host) {
    // Without the name that the host has chosen, so that the log can fold repeats.
    log(core::Severity::warning,
        fmt::format("refused a host that has the invitation {}: {}", core::to_hex(invitation->id),
                    satellite::word_of(host.error())));
    return done(host.error());
  }
  if (enrolling_.contains(host->name)) return done(Refusal::busy);
  const auto scope = host->secret.empty() ? host->scope : directory_.scope_of(*host);
  if (host->secret.empty()) {
    host->secret = identity::hmac_sha256(invitation->seed, applicant.key);
  } else if (host->invitation == directory_.hosts().at(host->key).invitation) {
    return done(Refusal::none);
  }

  enrolling_.insert(host->name);
  const auto tell = std::make_shared<decltype(done)>(std::move(done));
  const auto notice = admission_notice(*host, scope, *invitation);
  write({policy::to_document(*host)}, true, [this, name = host->name, notice, tell](bool is_done) {
    enrolling_.erase(name);
    if (!is_done) return (*tell)(Refusal::busy);
    log(notice.severity, notice.text);
    (*tell)(Refusal::none);
  });
}

void SatelliteOffice::remove(const transport::SatellitePeer& peer, std::function<void()> done) {
  // The name may have been given to another host since this link was last reviewed.
  const auto known = find(peer.key);
  if (!known || !known->grant || !check_may_change()) return done();
  const auto change = directory_.remove(peer.name, false, circumstances());
  if (!change) return done();
  write(change->documents, false, [this, name = peer.name, done](bool is_durable) {
    if (is_durable) log(core::Severity::info, "the satellite " + name + " has left");
    done();
  });
}

std::optional<transport::KnownSatellite> SatelliteOffice::find(core::BytesView key) const {
  const auto found = directory_.hosts().find(core::to_hex(key));
  if (found == directory_.hosts().end() || !is_loaded()) return std::nullopt;
  auto grant = directory_.grant_of(found->second);
  if (grant) grant->conflict_rules = conflict_rules_;
  return transport::KnownSatellite{found->second.secret, std::move(grant)};
}

// ---- links --------------------------------------------------------------------------------------

void SatelliteOffice::on_link_up(const transport::SatellitePeer& peer) {
  presence_.on_link_up(peer.link, core::to_hex(peer.key), peer.release, now());
  parts_.notice({core::Severity::info, topic_of_satellite_links,
                 fmt::format("the satellite {} has connected from {}", peer.name, peer.address)});
}

void SatelliteOffice::on_link_down(const transport::SatellitePeer& peer,
                                   const std::string& reason) {
  presence_.on_link_down(peer.link, now());
  parts_.notice({core::Severity::info, topic_of_satellite_links,
                 fmt::format("the link to the satellite {} has ended: {}", peer.name, reason)});
}

void SatelliteOffice::on_copy_refused(const transport::SatellitePeer& peer,
                                      const std::string& address) {
  const auto line = fmt::format(
      "two hosts run as the satellite {0}, at {1} and at {2}; if one is not yours, run starling "
      "satellites remove {0}",
      peer.name, peer.address, address);
  parts_.notice({core::Severity::warning, topic_of_satellite_links, line});
}

void SatelliteOffice::on_unknown(core::BytesView key) {
  presence_.on_unknown(core::to_hex(key), parts_.loop.now().instant);
}

void SatelliteOffice::observe_links() {
  const auto present = now();
  for (const auto& link : parts_.node.satellite_links()) presence_.on_link_status(link, present);
}

void SatelliteOffice::count_states(const node::Status& status) {
  counts_ = reports::count_satellites({directory_, presence_, now()}, status.max_ttl_seconds);
}

void SatelliteOffice::observe_members(const node::Status& status) {
  using enum membership::MemberState;
  std::map<core::NodeId, std::string> live{{parts_.id, status.name}};
  member_names_ = {status.name};
  for (const auto& member : status.members) {
    if (!member.is_in_roster) continue;
    member_names_.insert(member.name);
    if (member.state == alive || member.state == suspect) live.emplace(member.id, member.name);
  }
  presence_.set_live_members(std::move(live));
}

// ---- an operator's orders -----------------------------------------------------------------------

void SatelliteOffice::carry_out(const resp::SatelliteOrder& order, const node::OnReply& answer) {
  const auto refuse = [answer](std::string why) { answer(node::AdminResult{false, why}); };
  if (!is_complete_) return refuse("this node cannot read its satellites; see its log");
  if (order.is_question()) {
    const auto json = report(order);
    return json ? answer(node::AdminResult{true, *json}) : refuse(json.error().detail);
  }
  const auto change = plan(order);
  if (!change) return refuse(change.error().detail);
  auto logged = change->reply;
  if (order.act == SatelliteAct::invite) {  // The reply is a secret.
    const auto id = text::split(change->documents.front().key, '/').back();
    logged = fmt::format("created the invitation {} to the scope {}", id, order.scope.name);
  }
  // An operator must be able to remove a stolen host while the disk is full.
  write(change->documents, order.can_admit(), [=, this, reply = change->reply](bool is_durable) {
    if (!is_durable) return refuse("this node is currently refusing writes; see starling status");
    log(core::Severity::info, logged);
    parts_.acceptor.review_links();
    count_states(parts_.node.status(parts_.loop.now(), node::Node::Members::none));
    answer(node::AdminResult{true, reply});
  });
}

core::Result<std::string> SatelliteOffice::report(const resp::SatelliteOrder& order) {
  if (order.act == SatelliteAct::list_scopes) return reports::scopes_json(directory_);
  if (order.act == SatelliteAct::list_invitations)
    return reports::satellite_invitations_json(directory_, circumstances());
  if (!order.scope.name.empty()) STARLING_TRY(directory_.find_scope(order.scope.name));
  observe_links();
  const reports::SatelliteView view{directory_, presence_, now(), order.scope.name};
  if (order.act == SatelliteAct::list) return reports::satellites_json(view);
  const auto position = order.position != 0 ? order.position : parts_.node.change_log_end();
  return reports::progress_json(view, position);
}

core::Result<policy::SatelliteChange> SatelliteOffice::plan(
    const resp::SatelliteOrder& order) const {
  STARLING_TRY(check_may_change());
  if (order.act == SatelliteAct::set_scope) return set_scope(order.scope);
  if (order.act == SatelliteAct::invite) return invite(order);
  if (order.act == SatelliteAct::revoke) return directory_.revoke(order.invitation, now_ms());
  if (order.act == SatelliteAct::move) return directory_.move(order.name, order.scope.name);
  return directory_.remove(order.name, order.expels, circumstances());
}

core::Result<policy::SatelliteChange> SatelliteOffice::set_scope(
    policy::ScopeDocument scope) const {
  const auto refuse = refuse_satellite_order;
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
  const auto status = parts_.node.status(parts_.loop.now(), node::Node::Members::none);
  if (status.max_ttl_seconds[scope.database] != 0) {
    return refuse(fmt::format(
        "database {0} has a maximum TTL, so satellites cannot mirror it; use another --db, or run "
        "starling kv max-ttl none --db {0}",
        scope.database));
  }
  return directory_.set_scope(scope);
}

core::Result<policy::SatelliteChange> SatelliteOffice::invite(
    const resp::SatelliteOrder& order) const {
  auto document = STARLING_TRY(directory_.invite(order.scope.name, order.name));
  const auto& addresses = directory_.scopes().at(document.scope).addresses;
  // This takes a millisecond.
  const auto invitation = STARLING_TRY(identity::SatelliteInvitation::make(addresses));
  document.id = invitation.id();
  document.key = invitation.key_hash();
  document.answer_key = invitation.answer_key();
  document.seed = identity::random_bytes(satellite::secret_bytes);
  document.era = circumstances().era;
  if (order.valid_for)
    document.until_ms = now_ms() + static_cast<std::uint64_t>(core::ms_of(*order.valid_for));
  return policy::SatelliteChange{{policy::to_document(document)}, invitation.line()};
}

}
