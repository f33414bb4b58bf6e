#include "membership/tokens.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "core/assert.h"
#include "core/ids.h"
#include "core/limits.h"
#include "core/prng.h"
#include "membership/limits.h"

namespace starling::membership {
namespace {

bool is_well_formed(const TokenEntry& token) {
  return token.id != 0 && token.key.size() == core::limits::key_hash_bytes &&
         (token.answer_key.empty() || token.answer_key.size() == core::limits::key_hash_bytes) &&
         token.state <= TokenState::revoked;
}

}

std::uint64_t hash_of(const TokenEntry& token) {
  return core::mix(core::mix(token.id + token.answer_key.size()) + std::to_underlying(token.state));
}

core::Result<TokenTable> TokenTable::from(std::span<const TokenEntry> entries) {
  if (entries.size() > limits::tokens_max)
    return core::fail(core::Errc::over_limit, "too many tokens");
  TokenTable table;
  for (const auto& token : entries) {
    if (!is_well_formed(token) || !table.entries_.emplace(token.id, token).second)
      return core::fail(core::Errc::malformed, "malformed or duplicate token");
  }
  return table;
}

const TokenEntry* TokenTable::find(std::uint64_t id) const {
  const auto found = entries_.find(id);
  return found == entries_.end() ? nullptr : &found->second;
}

bool TokenTable::is(std::uint64_t id, TokenState state) const {
  const auto* const token = find(id);
  return token != nullptr && token->state == state;
}

std::vector<std::uint64_t> TokenTable::valid() const {
  std::vector<std::uint64_t> ids;
  for (const auto& [id, token] : entries_) {
    if (token.state == TokenState::valid) ids.push_back(id);
  }
  return ids;
}

TokenTable TokenTable::revoked() const {
  auto table = *this;
  for (const auto id : valid()) table.entries_.erase(id);
  return table;
}

core::Result<void> TokenTable::add(const TokenEntry& token) {
  STARLING_ASSERT(is_well_formed(token));
  if (is(token.id, TokenState::revoked)) {
    return core::fail(core::Errc::refused, "the token " + core::to_hex(token.id) +
                                               " is revoked permanently; create a new one with "
                                               "starling cluster token create");
  }
  if (!entries_.contains(token.id) && entries_.size() >= limits::tokens_max) {
    return core::fail(core::Errc::over_limit, "this cluster has reached its lifetime limit of " +
                                                  std::to_string(limits::tokens_max) +
                                                  " tokens; use starling invite instead");
  }
  auto& ours = entries_.try_emplace(token.id, token).first->second;
  if (ours.answer_key.empty()) ours.answer_key = token.answer_key;
  return {};
}

core::Result<void> TokenTable::revoke(std::uint64_t id) {
  const auto found = entries_.find(id);
  if (found == entries_.end())
    return core::fail(core::Errc::refused,
                      "this node has no record of the token " + core::to_hex(id));
  found->second.state = TokenState::revoked;
  return {};
}

void TokenTable::revoke_all(const TokenTable& spared) {
  for (auto& [id, token] : entries_) {
    if (!spared.is(id, TokenState::valid)) token.state = TokenState::revoked;
  }
}

void TokenTable::merge(const TokenTable& other) {
  for (const auto& [id, theirs] : other.entries_) {
    auto& ours = entries_.try_emplace(id, theirs).first->second;
    ours.state = std::max(ours.state, theirs.state);
    if (ours.answer_key.empty()) ours.answer_key = theirs.answer_key;
  }
  // A dropped token cannot return: the table stays full, and its largest id only decreases.
  while (entries_.size() > limits::tokens_max) entries_.erase(std::prev(entries_.end()));
}

}
