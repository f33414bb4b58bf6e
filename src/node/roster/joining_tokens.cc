// The part of Joining that adds and revokes join tokens.

#include <algorithm>

#include "node/roster/joining.h"
#include "node/roster/removal_texts.h"

namespace starling::node {
namespace {

core::Result<membership::TokenTable> tokens_after(LocalToken request,
                                                  const membership::Roster& roster) {
  auto tokens = roster.tokens();
  const auto id = request.token.id;
  const bool has_expelled = !roster.expulsions().empty();
  // The expelled host may have received the same settings before any member read them.
  if (request.act == LocalToken::Act::offer && has_expelled && tokens.find(id) == nullptr) {
    return core::fail(core::Errc::refused,
                      "this cluster has expelled a host or was restored from a backup, so a former "
                      "member may know the token " +
                          core::to_hex(id) +
                          ". If you are sure that none does, run starling cluster token add FILE");
  }
  if (request.act == LocalToken::Act::offer) request.token.answer_key.clear();
  STARLING_TRY(request.act == LocalToken::Act::revoke ? tokens.revoke(id)
                                                      : tokens.add(request.token));
  return tokens;
}

}

bool Joining::confirm_roster() {
  auto peers = rosters_.newest().ids();
  std::erase(peers, options_.id);
  if (!std::ranges::all_of(peers, [this](auto peer) { return links_.is_up(peer); })) return false;
  const auto parts = rosters_.newest().parts();
  std::erase_if(peers, [&](core::NodeId peer) {
    const auto theirs = parts_of_peers_.find(peer);
    return theirs != parts_of_peers_.end() && theirs->second == parts;
  });
  for (const auto peer : peers) on_other_roster(peer);
  return peers.empty();
}

void Joining::on_token(const LocalToken& request) {
  if (storage_.is_renewing())
    return reply(request.reply_to, false, "this node is restarting, try again");
  auto tokens = tokens_after(request, rosters_.newest());
  // Immediately: an offer is repeated, and must not cost a sync each time.
  if (!tokens)
    return out_.immediately(
        Reply{request.reply_to.answer, AdminResult{false, tokens.error().detail}});
  const auto before = rosters_.newest();
  if (*tokens != before.tokens()) rosters_.newest().set_tokens(*tokens);
  if (request.act == LocalToken::Act::offer) {
    // A member's roster with this token was sent after any expulsion that the token must outlast.
    if (confirm_roster() && tokens->add(request.token)) rosters_.newest().set_tokens(*tokens);
    if (*tokens == before.tokens())
      return out_.immediately(Reply{request.reply_to.answer, AdminResult{true, {}}});
  }
  commit();
  reply(request.reply_to, true,
        "the token " + core::to_hex(request.token.id) +
            (request.act == LocalToken::Act::revoke
                 ? " is revoked on each member as it learns of this; hosts that already used it "
                   "remain members"
             : tokens->find(request.token.id)->answer_key.empty()
                 ? " is valid: hosts can join through the members that have it in their settings"
                 : " is valid: hosts can join with it through any member") +
            locked_out_text(before, rosters_.newest()));
}

}
