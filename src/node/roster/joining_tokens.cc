// The part of Joining that adds and revokes join tokens.

#include <algorithm>
#include <utility>

#include "node/roster/joining.h"

namespace starling::node {
namespace {

core::Result<membership::TokenTable> tokens_after(const LocalToken& request,
                                                  const membership::Roster& roster) {
  auto tokens = roster.tokens();
  const auto id = request.token.id;
  const bool has_expelled = std::ranges::any_of(roster.membership_history().intervals(),
                                                &stability::MembershipInterval::is_expelled);
  // The expelled host may have received the same settings before any member read them.
  if (request.act == LocalToken::Act::offer && has_expelled && tokens.find(id) == nullptr) {
    return core::fail(core::Errc::refused,
                      "a host was expelled from this cluster, and may know the token " +
                          core::to_hex(id) + ". If it cannot, run starling token add FILE");
  }
  const auto done =
      request.act == LocalToken::Act::revoke ? tokens.revoke(id) : tokens.add(request.token);
  if (!done) return std::unexpected(done.error());
  return tokens;
}

}

void Joining::on_token(const LocalToken& request) {
  if (storage_.is_renewing())
    return reply(request.reply_to, false, "this node is restarting, try again");
  auto tokens = tokens_after(request, rosters_.newest());
  // At once: a refused offer is repeated, and must not cost a sync each time.
  if (!tokens)
    return out_.at_once(Reply{request.reply_to.answer, AdminResult{false, tokens.error().detail}});
  rosters_.newest().set_tokens(*std::move(tokens));
  commit();
  reply(request.reply_to, true,
        "the token " + core::to_hex(request.token.id) +
            (request.act == LocalToken::Act::revoke
                 ? " is revoked on every member that learns of this; hosts that have used it stay "
                   "members"
                 : " is valid: hosts can join with it through any member"));
}

}
