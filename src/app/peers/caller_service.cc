#include "app/peers/caller_service.h"

#include <fmt/core.h>

#include <algorithm>
#include <functional>

#include "app/limits.h"
#include "app/peers/seed_round.h"
#include "identity/dial_token.h"

namespace starling::app {

CallerService::CallerService(const SeedParts& parts, core::Prng prng) : parts_{parts}, prng_{prng} {
  parts_.peers.offer_callers_to(std::bind_front(&CallerService::accept, this));
}

void CallerService::on_seed_round(std::span<const membership::SeedAnswer> answers) {
  if (state_ == State::stopped) return;
  // A refusal may mean that the token is revoked, and then a caller that has it proves nothing.
  const bool has_found_cluster = std::ranges::any_of(answers, [](const auto& answer) {
    return answer.kind == membership::SeedAnswer::Kind::refused || answer.report.is_member();
  });
  state_ = has_found_cluster ? State::closed : State::listening;
}

void CallerService::stop() {
  state_ = State::stopped;
  probes_.clear();
}

bool CallerService::is_alone_with_token() const {
  if (!parts_.peers.has_token() || parts_.peers.credentials().restored_from) return false;
  const auto& roster = parts_.node.roster();
  return roster.size() + roster.forgotten_count() <= 1;
}

bool CallerService::is_listening() const {
  return state_ == State::listening && parts_.joins.state() == JoinService::State::idle &&
         is_alone_with_token();
}

bool CallerService::accept(std::unique_ptr<net::ByteStream>& stream, core::BytesView first) {
  if (state_ == State::closed || !is_alone_with_token()) return false;
  const auto dial_token = identity::DialToken::find(first);
  if (!dial_token || dial_token->is_of_cluster(parts_.peers.credentials().secret)) return false;
  const auto host = stream->peer().substr(0, stream->peer().rfind(':'));
  const bool has_capacity = !probes_.contains(host) && probes_.size() < limits::seed_probes_max;
  // The pool closes the connection. After a refusal, the member would stay away for minutes.
  if (!is_listening() || !has_capacity) return true;
  auto& probe = probes_[host];
  probe = parts_.peers.probe_caller(host, parts_.hello(), prng_, [this, host](auto probed) {
    probes_.erase(host);
    on_probed(host, probed);
  });
  return probe->accept_incoming(stream, first);
}

void CallerService::on_probed(const std::string& host,
                              const core::Result<SecurePeers::Probed>& probed) {
  if (!is_listening()) return;
  if (!probed && probed.error().code == core::Errc::refused) {
    problem_ = fmt::format("a member at {} has called, but refused this node: {}", host,
                           probed.error().detail);
    return;
  }
  const auto report = probed ? decode_report(probed->report) : std::unexpected(probed.error());
  // It has another token, runs release 0.4, or is no node at all.
  if (!report || !report->is_member())
    return parts_.driver.deliver(node::PeerRefused{host, {}, node::LinkRefusal::other_cluster});
  const auto fine =
      check_member({.address = host, .report = *report, .is_signed = probed->is_signed});
  if (fine) return join(probed->responder, report->name);
  problem_ = fine.error().detail;
}

core::Result<void> CallerService::check_member(const membership::SeedAnswer& member) const {
  const auto refuse = [&](std::string_view why) {
    return core::fail(core::Errc::refused,
                      fmt::format("the member {} has called, but {}", member.report.name, why));
  };
  // Without the signature, it may be a former member or have only a backup.
  if (!member.is_signed)
    return refuse("did not prove the token; it must be confirmed, and configured with that token");
  if (!parts_.node.is_empty()) {
    return refuse(
        "this node holds data of a separate cluster; unless you need that data, remove founders "
        "and empty the data directory");
  }
  membership::Founding founding{parts_.settings.name, parts_.settings.peers.founders};
  const auto step = founding.on_round(std::span{&member, 1});
  if (const auto* const wait = std::get_if<membership::Founding::Wait>(&step))
    return core::fail(core::Errc::refused, wait->reason);
  return {};
}

void CallerService::join(const SecurePeers::Responder& caller, const std::string& name) {
  parts_.joins.join_through_caller(caller, [this, name](const std::string& why) {
    problem_ =
        fmt::format("joining through the member {}, which has called, failed: {}", name, why);
  });
}

}
