#include "sim/forger.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "identity/node_key.h"

namespace starling::sim {
namespace {

constexpr std::size_t forged_seed_bytes = 32;

core::NodeId id_of_entry(const membership::RosterEntry& entry) { return entry.interval.id; }

}

Forger::Forger(const Forgery& forgery, core::NodeId expelled, core::Prng prng)
    : forgery_{forgery}, expelled_{expelled}, prng_{prng}, departed_{prng_.next()} {
  token_ = {.id = prng_.next(), .key = draw_key(), .answer_key = draw_key()};
  for (std::size_t i = 0; i < forgery_.new_ids; ++i) plant(draw_key());
}

void Forger::plant(const core::Bytes& key) {
  keys_.insert(key);
  planted_.try_emplace(key);
}

void Forger::overhear(const membership::Introduction& theirs) {
  overheard_.insert(theirs.roster.expulsions.begin(), theirs.roster.expulsions.end());
}

void Forger::rewrite(membership::Introduction& introduction, const membership::Roster& own,
                     core::NodeId receiver) {
  auto contents = own.contents();
  list_planted(contents, own, receiver);

  if (!impersonated_) impersonated_ = draw_honest(own, receiver);
  if (forgery_.replaces_key_of_member && impersonated_ != receiver)
    replace_key(contents, impersonated_);
  // Only every other time, because the receiver may then refuse the whole roster.
  if (forgery_.replaces_key_of_receiver && ++rewrites_ % 2 == 1) replace_key(contents, receiver);

  const bool adds_token = forgery_.adds_token || forgery_.voucher == Forgery::Voucher::token;
  if (adds_token && own.tokens().find(token_.id) == nullptr) contents.tokens.push_back(token_);

  auto expulsions = overheard_;
  expulsions.insert(contents.expulsions.begin(), contents.expulsions.end());
  if (forgery_.feint != Forgery::Feint::none) {
    if (!feigned_)
      feigned_ = {.id = expelled_, .by = draw_honest(own, receiver), .mark = prng_.next()};
    expulsions.insert(*feigned_);
  }
  contents.expulsions = {expulsions.begin(), expulsions.end()};

  const auto entry = std::ranges::find(contents.entries, expelled_, id_of_entry);
  if (forgery_.feint == Forgery::Feint::removal && entry != contents.entries.end()) {
    auto interval = entry->interval;
    interval.until = introduction.horizon;
    interval.reason = stability::RemovalReason::expelled;
    contents.forgotten.push_back(interval);
    contents.entries.erase(entry);
  }

  std::ranges::sort(contents.entries, {}, id_of_entry);
  std::ranges::sort(contents.forgotten, {}, &stability::MembershipInterval::id);
  std::ranges::sort(contents.tokens, {}, &membership::TokenEntry::id);
  introduction.roster = std::move(contents);
  introduction.parts.clear();
  introduction.parts_sent = 0;
}

core::Bytes Forger::draw_key() {
  core::Bytes seed(forged_seed_bytes, '\0');
  for (auto& byte : seed) byte = static_cast<char>(prng_.below(256));
  return *keys_.insert(identity::NodeKey::from_seed(seed).value().hash()).first;
}

core::NodeId Forger::draw_honest(const membership::Roster& own, core::NodeId receiver) {
  auto ids = own.ids();
  std::erase_if(ids, [&](core::NodeId id) {
    return id == receiver || id == expelled_ || planted_.contains(own.find(id)->key);
  });
  return ids.empty() ? receiver : ids[prng_.below(ids.size())];
}

membership::RosterEntry Forger::draw_entry(const core::Bytes& key, const membership::Roster& own,
                                           core::NodeId receiver) {
  const auto honest = draw_honest(own, receiver);
  const core::NodeId unknown{prng_.next()};
  const core::NodeId inviters[] = {honest, receiver, departed_, unknown, expelled_, {}};
  const std::uint64_t invitations[] = {0, prng_.next(), token_.id};
  const core::NodeId former_ids[] = {{}, {}, honest};
  return {.interval = {.id = identity::id_of_key(key),
                       .former = former_ids[prng_.below(std::size(former_ids))]},
          .name = "forged",
          .key = key,
          .inviter = inviters[prng_.below(std::size(inviters))],
          .invitation = invitations[prng_.below(std::size(invitations))]};
}

void Forger::list_planted(membership::RosterContents& contents, const membership::Roster& own,
                          core::NodeId receiver) {
  bool needs_departed = false;
  for (auto& [key, planted] : planted_) {
    if (!planted) planted = draw_entry(key, own, receiver);
    const auto id = planted->interval.id;
    if (own.membership_history().is_forgotten(id)) continue;
    auto listed = std::ranges::find(contents.entries, id, id_of_entry);
    if (listed == contents.entries.end()) listed = contents.entries.insert(listed, *planted);
    listed->inviter = planted->inviter;
    needs_departed |= planted->inviter == departed_;
  }
  if (needs_departed && own.membership_history().find(departed_) == nullptr) {
    contents.forgotten.push_back(
        {.id = departed_, .until = {}, .reason = stability::RemovalReason::left});
  }
}

// The change claims to be older than any real one, so its branch of the key line wins.
void Forger::replace_key(membership::RosterContents& contents, core::NodeId member) {
  const auto entry = std::ranges::find(contents.entries, member, id_of_entry);
  if (entry == contents.entries.end()) return;
  auto& key = replaced_keys_[member];
  if (key.empty()) key = draw_key();
  if (entry->key == key) return;
  auto& changes = entry->key_changes;
  const bool forks = changes.size() == core::limits::key_changes_max || prng_.chance(1, 2);
  if (forks) changes.clear();
  changes.push_back({.key = identity::id_of_key(key).value, .seen = core::Hlc{1}});
  entry->key = key;
}

}
