#include "app/peers/token_service.h"

#include <utility>

#include "app/runtime/submit_job.h"
#include "config/text_file.h"
#include "reports/membership_json.h"

namespace starling::app {

TokenService::TokenService(Parts parts)
    : parts_{std::move(parts)}, recorded_{parts_.roster.tokens()} {
  read_now();
}

void TokenService::read_now() {
  const auto& path = parts_.settings.token_file;
  path.empty() ? on_read(parts_.settings.token) : on_read(config::read_token(path));
}

void TokenService::on_time(core::WallTime now) {
  read_again();
  offer_configured();
  record_changes(now);
}

void TokenService::read_again() {
  const auto& path = parts_.settings.token_file;
  if (path.empty() || is_reading_) return;
  is_reading_ = submit_job(
      parts_.workers, [path] { return config::read_token(path); },
      [this](const core::Result<std::string>& text) {
        is_reading_ = false;
        on_read(text);
      });
}

void TokenService::on_read(const core::Result<std::string>& text) {
  if (text && *text == text_) return read_problem_.clear();
  const auto token = text ? identity::JoinToken::parse(*text) : std::unexpected(text.error());
  if (!token) {
    return warn(read_problem_, "keeping the previous token: " + token.error().detail);
  }
  text_ = *text;
  parts_.peers.use_token(*token);
}

void TokenService::offer_configured() {
  const auto& token = parts_.peers.token();
  if (!token || is_offering_ || !parts_.peers.admits_by_token()) return;
  const auto& tokens = parts_.roster.tokens();
  const bool is_valid = tokens.is(token->id(), membership::TokenState::valid);
  if (is_valid && !tokens.find(token->id())->answer_key.empty()) return;
  node::LocalToken request{{}, node::LocalToken::Act::offer, roster_entry_of(*token)};
  request.reply_to.answer = [this, is_valid](const node::LocalReply& reply) {
    is_offering_ = false;
    const auto* const result = std::get_if<node::AdminResult>(&reply);
    if (result == nullptr || result->is_done || is_valid) return;
    warn(offer_problem_,
         "hosts cannot join with the token configured on this node: " + result->text);
  };
  is_offering_ = true;
  parts_.submit(std::move(request));
}

void TokenService::record_changes(core::WallTime now) {
  const auto& tokens = parts_.roster.tokens();
  if (tokens == recorded_) return;
  for (const auto& [id, token] : tokens.entries()) {
    if (recorded_.is(id, token.state)) continue;
    const auto name = "token " + core::to_hex(id);
    const bool is_valid = token.state == membership::TokenState::valid;
    const auto text = "the " + name + (is_valid ? " was added" : " was revoked");
    parts_.notice({core::Severity::info, "token", text});
    parts_.audit.add({policy::AuditKind::event, now, name, text});
  }
  recorded_ = tokens;
}

void TokenService::carry_out(const node::ReplyTo& reply_to, const resp::TokenCommand& command) {
  using Act = resp::TokenCommand::Act;
  const auto refuse = [&](std::string why) {
    reply_to.answer(node::AdminResult{false, std::move(why)});
  };
  if (command.act == Act::list) {
    const auto configured = parts_.peers.token().transform(&identity::JoinToken::id);
    return reply_to.answer(
        node::AdminResult{true, reports::tokens_json(parts_.roster, configured)});
  }
  if (auto fine = parts_.peers.check_in_cluster(); !fine) return refuse(fine.error().detail);
  if (!parts_.peers.admits_by_token())
    return refuse("this node has not rejoined its cluster yet; run this command on a member");
  if (command.act == Act::revoke)
    return parts_.submit(
        node::LocalToken{reply_to, node::LocalToken::Act::revoke, {.id = command.id}});
  const auto token = identity::JoinToken::parse(command.token);
  if (!token) return refuse(token.error().detail);
  // Automation installs and adds a token on every host, even on one that has missed an expulsion.
  // So the answer key of a configured token is left to offer_configured().
  read_now();
  auto entry = roster_entry_of(*token);
  if (parts_.peers.token().transform(&identity::JoinToken::id) == entry.id)
    entry.answer_key.clear();
  parts_.submit(node::LocalToken{reply_to, node::LocalToken::Act::add, std::move(entry)});
}

void TokenService::warn(std::string& last, const std::string& problem) {
  if (std::exchange(last, problem) == problem) return;
  parts_.notice({core::Severity::warning, "token", problem});
}

}
