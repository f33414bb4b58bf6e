#pragma once
// Drives policy::Voting as app/governance/vote_job does, over records in a map. A signature is only
// the name of its signer, so an attacker in a test must not sign with the keys of others.

#include "core/hex.h"
#include "core/little_endian.h"
#include "merkle/hash.h"
#include "policy/voting.h"

namespace starling::policy {

class VotingHost final : public VotingPort {
 public:
  using Records = std::map<std::string, core::Bytes>;

  explicit VotingHost(core::Bytes key) : key_{std::move(key)} {}

  // Returns the records that the host has written.
  Records step(core::Instant now) {
    voting.step(*this, now);
    auto effects = voting.take_effects();
    stored_ = {effects.decision.value_or(stored_.decision),
               effects.ballot.value_or(stored_.ballot)};
    for (const auto& [key, value] : effects.records) records[key] = value;
    return std::move(effects.records);
  }
  void restart() {
    voting = Voting{voting.cluster()};
    voting.start(*this, stored_);
  }
  std::string followed_hash() const { return voting.followed() ? voting.followed()->hash : ""; }

  core::Bytes own_key() const override { return key_; }
  core::Bytes hash(core::BytesView bytes) const override {
    return core::little_endian(merkle::value_hash(bytes));
  }
  core::Result<core::Bytes> sign(core::BytesView text) const override {
    return pack({key_, core::Bytes{text}, core::Bytes(signature_bytes, 's')});
  }
  std::optional<Opened> verify(core::BytesView signed_text) const override {
    ++verifications;
    const auto parts = unpack(signed_text);
    if (parts.size() != 3) return std::nullopt;
    return Opened{core::Bytes{parts[0]}, core::Bytes{parts[1]}};
  }
  core::Bytes read(const std::string& key) const override {
    return records.contains(key) ? records.at(key) : "";
  }
  Page list(const std::string& prefix, const std::string& from) const override {
    Page page;
    for (auto one = records.lower_bound(from);
         one != records.end() && one->first.starts_with(prefix); ++one) {
      if (page.values.size() == page_records) return {page.values, one->first};
      page.values.push_back(one->second);
    }
    return page;
  }
  Keys alive() const override { return seen_alive; }
  std::string objection_to(const DocumentChanges&) const override { return objection; }

  Voting voting{{}};
  Records records;
  Keys seen_alive;
  std::string objection;
  std::size_t signature_bytes = 0;
  mutable std::size_t verifications = 0;

 private:
  static constexpr std::size_t page_records = 3;

  core::Bytes key_;
  Voting::Stored stored_;
};

// The decision with a signature by hand of each of these keys, whatever the rules say.
inline SignedDecision signed_by(const Decision& decision, const Keys& keys) {
  SignedDecision made{decision, core::to_hex(VotingHost{""}.hash(encode(decision)))};
  for (const auto& key : keys)
    made.votes[key] = {true, *VotingHost{key}.sign(vote_text(made.hash, true))};
  return made;
}

}
