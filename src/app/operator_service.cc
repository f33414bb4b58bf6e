#include "app/operator_service.h"

#include <map>
#include <variant>

#include "anchors/tally.h"
#include "api/report.h"
#include "app/data_dir/backup.h"
#include "app/limits.h"
#include "app/runtime/submit_job.h"
#include "reports/report_json.h"
#include "reports/rules_json.h"

namespace starling::app {
namespace {

// Of anchors. A report must fit into one reply, and each anchor vouches for the earlier ones.
constexpr std::size_t reported_signature_bytes_max = 1024 * 1024;

}

void OperatorService::carry_out(const node::ReplyTo& reply_to, const resp::AdminRequest& request) {
  std::visit([&](const auto& one) { on(reply_to, one); }, request);
}

std::string OperatorService::show(View view) {
  if (view == View::history) return parts_.monitor.history().json();
  if (view == View::rules)
    return reports::rules_json(parts_.rules.documents(), parts_.rules.enforcer(),
                               parts_.node.status(parts_.loop.now()), parts_.loop.now());
  if (view == View::monitor) parts_.monitor.note_viewer(parts_.loop.now().instant);
  return monitor(reports::KeyNames::shown);
}

// Key names are shown only where a visitor could just as well ask for the keys.
std::string OperatorService::public_monitor() {
  const auto& settings = parts_.configuration.settings();
  const bool is_open = !settings.resp.password && settings.resp.acl_file.empty() &&
                       (settings.admin.listen.is_loopback() || settings.resp.insecure_clients);
  parts_.monitor.note_viewer(parts_.loop.now().instant);
  return monitor(is_open ? reports::KeyNames::shown : reports::KeyNames::hidden);
}

std::string OperatorService::monitor(reports::KeyNames names) {
  auto measured = parts_.measure();
  for (const auto& link : parts_.links.links()) {
    if (link.round_trip) measured.daemon.round_trips.emplace(link.peer, *link.round_trip);
  }
  return parts_.monitor.json(measured, parts_.loop.now(), names);
}

bool OperatorService::intercept(const node::Event& event) {
  if (is_missing_permit(event)) return true;
  if (const auto* const cancel = std::get_if<node::LocalCancel>(&event)) {
    if (cancel->client == backup_client_) backup_client_ = {};
    remove_unclaimed_backup();
  }
  if (const auto* const meeting = std::get_if<node::LocalMeet>(&event)) {
    meet(*meeting);
    return true;
  }
  const auto* const request = std::get_if<node::LocalAdmin>(&event);
  const bool ends_restore = request != nullptr && request->act == node::LocalAdmin::Act::adopt &&
                            parts_.secure_peers.credentials().restored_from;
  if (ends_restore) end_restore(*request);
  return ends_restore;
}

void OperatorService::on(const node::ReplyTo& reply_to, const resp::InvitationRequest& request) {
  const auto& answer = reply_to.answer;
  using Act = resp::InvitationRequest::Act;
  const auto done = [answer](Invitations::Outcome text) {
    answer(node::AdminResult{text.has_value(), text ? *text : text.error().detail});
  };
  auto& invitations = parts_.secure_peers.invitations();
  if (request.act == Act::list) return invitations.list(done);
  if (request.act == Act::revoke) {
    return invitations.revoke(
        request.id, [this, answer, done, id = request.id](Invitations::Users hosts) {
          if (!hosts) return done(std::unexpected(hosts.error()));
          parts_.driver.deliver(node::InvitationRevoked{{{}, answer}, id, *std::move(hosts)});
        });
  }
  // The invited host would wait for ever for a member that is ready.
  if (auto fine = parts_.secure_peers.check_in_cluster(); !fine)
    return done(std::unexpected(fine.error()));
  if (is_missing_permit("invite", answer)) return;
  parts_.retry_refused(limits::invited_host_dialled_for);
  invitations.make(request.uses, request.valid_for, parts_.address.all(), done);
}

// The node knows only that no link has come up. This adds the error of the proxy.
void OperatorService::meet(node::LocalMeet request) {
  request.reply_to.answer = [this, request,
                             began = parts_.loop.now().instant](node::LocalReply reply) {
    auto* const result = std::get_if<node::AdminResult>(&reply);
    const auto& failures = parts_.links.proxy_failures();
    const auto failure = failures.find(request.address);
    if (result && !result->is_done && failure != failures.end() && failure->second.at >= began)
      result->text += "; " + failure->second.why;
    request.reply_to.answer(std::move(reply));
  };
  parts_.retry_refused({});
  parts_.driver.deliver(std::move(request));
}

// On a restored node, `starling node adopt` declares all other members lost.
void OperatorService::end_restore(node::LocalAdmin request) {
  const auto answer = request.reply_to.answer;
  request.is_restored = true;
  request.reply_to.answer = [this, answer](const node::LocalReply&) {
    if (auto begun = parts_.secure_peers.begin_new_cluster(); !begun)
      return parts_.give_up(begun.error());
    parts_.notice(
        {core::Severity::warning, "adopt",
         "an operator declared all other members lost, so this node is starting a new cluster"});
    answer(node::Adopted{true});
  };
  parts_.rules.remove_unapproved(true, [this, request, answer](const node::AdminResult& said) {
    if (!said.is_done) return answer(said);
    parts_.driver.deliver(request);
  });
}

void OperatorService::on(const node::ReplyTo& reply_to, const resp::KeyRotation&) {
  const auto refuse = [answer = reply_to.answer](const std::string& why) {
    answer(node::AdminResult{false, why});
  };
  if (auto fine = parts_.node.may_rotate_key(); !fine) return refuse(fine.error().detail);
  parts_.secure_peers.rotate_key([this, reply_to, refuse](core::Result<node::KeyRotated> rotated) {
    if (!rotated) return refuse(rotated.error().detail);
    rotated->reply_to = reply_to;
    parts_.driver.deliver(*std::move(rotated));
  });
}

bool OperatorService::is_missing_permit(const std::string& command,
                                        const node::OnReply& answer) const {
  // A restored node has no link over which a permit could come.
  if (parts_.secure_peers.credentials().restored_from) return false;
  const auto why =
      parts_.rules.votes().refusal_of(command, parts_.id, parts_.node.time(parts_.loop.now()));
  if (why) answer(node::AdminResult{false, *why});
  return why.has_value();
}

bool OperatorService::is_missing_permit(const node::Event& event) const {
  if (const auto* forget = std::get_if<node::LocalForget>(&event))
    return is_missing_permit("forget " + forget->member, forget->reply_to.answer);
  if (const auto* meet = std::get_if<node::LocalMeet>(&event))
    return is_missing_permit("meet " + meet->address, meet->reply_to.answer);
  if (const auto* token = std::get_if<node::LocalToken>(&event))
    return token->act != node::LocalToken::Act::revoke &&
           is_missing_permit("invite", token->reply_to.answer);
  const auto* order = std::get_if<node::LocalAdmin>(&event);
  return order != nullptr && order->act == node::LocalAdmin::Act::adopt &&
         is_missing_permit("adopt", order->reply_to.answer);
}

void OperatorService::on(const node::ReplyTo& reply_to, const resp::BackupRequest& request) {
  if (is_backing_up_)
    return reply_to.answer(
        node::AdminResult{false, "another backup is running; try again when it finishes"});
  const auto status = parts_.node.status(parts_.loop.now());
  Manifest manifest{.cluster = parts_.secure_peers.cluster_of_data(),
                    .node = parts_.id,
                    .name = parts_.configuration.settings().name,
                    .cut = status.cut,
                    .time = parts_.loop.now().wall,
                    .version = parts_.configuration.version()};
  auto answer = reply_to.answer;
  if (request.folder.empty()) {
    backup_client_ = reply_to.client;
    answer = [this, reply_to](node::LocalReply reply) {
      if (const auto& made = std::get<node::AdminResult>(reply); made.is_done)
        backup_folder_ = made.text;
      remove_unclaimed_backup();
      reply_to.answer(std::move(reply));
    };
  }
  auto job = [this, folder = request.folder,
              manifest = std::move(manifest)]() -> core::Result<std::string> {
    const auto& data_dir = parts_.configuration.settings().data_dir;
    if (folder.empty()) return back_up_for_client(parts_.store, data_dir, manifest);
    STARLING_TRY(back_up(parts_.store, folder, manifest));
    return "backed up to " + folder;
  };
  answer_from_worker(is_backing_up_, answer, std::move(job));
}

// If the workers are busy, the end of the next client tries again.
void OperatorService::remove_unclaimed_backup() {
  if (backup_client_ != node::ClientId{} || backup_folder_.empty()) return;
  if (parts_.workers.submit([folder = backup_folder_] { remove_backup(folder); }, [] {}))
    backup_folder_.clear();
}

void OperatorService::on(const node::ReplyTo& reply_to, const resp::ReportRequest& request) {
  if (is_reporting_)
    return reply_to.answer(
        node::AdminResult{false, "another report is being generated; try again"});
  const auto minutes = request.minutes;
  const bool is_full = request.is_full;
  const auto measured = parts_.measure();
  const auto begun = reports::begin_report({.measured = measured,
                                            .history = parts_.monitor.history(),
                                            .documents = parts_.rules.documents(),
                                            .enforcer = parts_.rules.enforcer()},
                                           minutes, parts_.loop.now());
  const core::WallTime since{parts_.loop.now().wall.ms -
                             static_cast<std::int64_t>(minutes) * 60'000};
  parts_.auditor.note_hour();
  std::map<std::string, std::string> annexes;
  if (is_full && !request.verification.empty()) annexes["verification"] = request.verification;
  if (is_full) annexes["decisions"] = parts_.rules.votes().decisions_json(measured.node);
  answer_from_worker(
      is_reporting_, reply_to.answer,
      [=, source = &parts_.store, snapshot = parts_.store.snapshot(),
       unwritten = parts_.audit.unwritten(),
       key = parts_.secure_peers.credentials().key]() mutable -> core::Result<std::string> {
        using enum policy::AuditKind;
        policy::Observations observed;
        for (const auto kind : {violation, correction, metrics, event}) {
          STARLING_TRY(observed.read(*snapshot, kind, since));
        }
        for (const auto& entry : unwritten) observed.add(entry.second);
        observed.drop_before(since);
        if (is_full) {
          annexes["anchors"] = STARLING_TRY(
              anchors::signed_hours_since(*source, since, reported_signature_bytes_max));
        }
        const auto text = reports::finish_report(begun, observed, annexes);
        const auto signature = STARLING_TRY(key.sign(text, api::report_use));
        return text + "\n" + reports::signature_json(key.public_key(), signature);
      });
}

void OperatorService::answer_from_worker(bool& is_busy, const node::OnReply& answer,
                                         std::move_only_function<core::Result<std::string>()> job) {
  is_busy = submit_job(parts_.workers, std::move(job),
                       [&is_busy, answer](core::Result<std::string> text) {
                         is_busy = false;
                         answer(text ? node::AdminResult{true, *std::move(text)}
                                     : node::AdminResult{false, text.error().detail});
                       });
  if (is_busy) return;
  answer(node::AdminResult{false, "too many operations are waiting, try again"});
}

void OperatorService::on(const node::ReplyTo& reply_to, const resp::JoinRequest& request) {
  parts_.joins.join(reply_to, request.invitation, request.options);
  parts_.retry_refused({});  // If this node is still a member, it only needs a link.
}

void OperatorService::on(const node::ReplyTo& reply_to, const resp::SatelliteJoinRequest& request) {
  parts_.upstream.join(reply_to.answer, request.invitation, request.keeps_data);
}

void OperatorService::on(const node::ReplyTo& reply_to, const resp::TokenCommand& request) {
  parts_.tokens.carry_out(reply_to, request);
}

void OperatorService::on(const node::ReplyTo& reply_to, const resp::DocumentRequest& request) {
  parts_.rules.carry_out(request.action, request.text,
                         {parts_.loop.now().instant, parts_.node.time(parts_.loop.now())},
                         reply_to.answer);
}

void OperatorService::on(const node::ReplyTo& reply_to, const resp::SatelliteOrder& request) {
  if (parts_.satellites == nullptr)
    return reply_to.answer(node::AdminResult{false, "run this command on a member"});
  if (request.can_admit() && is_missing_permit("invite", reply_to.answer)) return;
  parts_.satellites->carry_out(request, reply_to.answer);
}

void OperatorService::on(const node::ReplyTo& reply_to, const policy::VoteOrder& request) {
  parts_.rules.vote(request, reply_to.answer);
}

void OperatorService::on(const node::ReplyTo& reply_to, const policy::AnchorRequest& request) {
  parts_.anchoring.answer(reply_to.answer, request);
}

}
