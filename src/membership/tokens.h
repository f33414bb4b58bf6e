#pragma once
// A cluster's join tokens, which are stored in its roster. See identity/join_token.h for the
// proofs.
//
//   unknown ──add──▶ valid ──revoke, or any expulsion──▶ revoked
//
// Tables are merged by union and `revoked` wins, so all members converge in any merge order.

#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "core/bytes.h"
#include "core/result.h"

namespace starling::membership {

enum class TokenState : std::uint8_t { valid, revoked };

// Contains enough to verify and respond to a host's proof of a token, but not to create one.
struct TokenEntry {
  std::uint64_t id = 0;
  core::Bytes key{};         // The hash of the token's public key.
  core::Bytes answer_key{};  // Secret. Empty while it is withheld: see "Expulsion" in README.md.
  TokenState state = TokenState::valid;
  friend bool operator==(const TokenEntry&, const TokenEntry&) = default;
};

std::uint64_t hash_of(const TokenEntry& token);

class TokenTable {
 public:
  // Fails on too many entries, and on one that is malformed or repeated.
  static core::Result<TokenTable> from(std::span<const TokenEntry> entries);

  const std::map<std::uint64_t, TokenEntry>& entries() const { return entries_; }
  bool empty() const { return entries_.empty(); }
  // Null if the token is unknown.
  const TokenEntry* find(std::uint64_t id) const;
  bool is(std::uint64_t id, TokenState state) const;
  std::vector<std::uint64_t> valid() const;
  TokenTable revoked() const;

  // Both are idempotent. Their errors are suitable for showing to users.
  core::Result<void> add(const TokenEntry& token);
  core::Result<void> revoke(std::uint64_t id);
  // Revokes all tokens but those that are valid in `spared`.
  void revoke_all(const TokenTable& spared);
  // Never fails, so that a full table cannot hold up an expulsion.
  void merge(const TokenTable& other);

  friend bool operator==(const TokenTable&, const TokenTable&) = default;

 private:
  std::map<std::uint64_t, TokenEntry> entries_;  // By id.
};

}
