#include "policy/decision.h"

#include <algorithm>

#include "core/byte_reader.h"
#include "core/guards.h"
#include "core/limits.h"
#include "core/little_endian.h"

namespace starling::policy {
namespace {

constexpr std::size_t packed_length_bytes = 4;
constexpr std::size_t packed_parts_max = decision_bytes_max / packed_length_bytes;
constexpr std::uint64_t decision_number_max = 1'000'000'000'000;
constexpr auto decision_format = "1";

std::uint64_t weight_in(const VoterList& list, const core::Bytes& key) {
  if (const auto voter = list.find(key); voter != list.end()) return voter->second;
  return core::holds(core::Guard::voters_named) ? 0 : 1;
}

}

std::uint64_t total_weight(const VoterList& list) {
  std::uint64_t sum = 0;
  for (const auto& [key, weight] : list) sum += weight;
  return sum;
}

std::uint64_t weight_of(const Keys& keys, const VoterList& list) {
  std::uint64_t sum = 0;
  for (const auto& key : keys) sum += weight_in(list, key);
  return sum;
}

std::uint64_t quorum_weight(const VoterList& list) { return (2 * total_weight(list) + 2) / 3; }
std::uint64_t persons_weight(const VoterList& list) { return (total_weight(list) + 2) / 3; }

bool has_quorum(const Keys& keys, const VoterList& list) {
  return weight_of(keys, list) >= quorum_weight(list);
}

bool has_persons(const Keys& keys, const VoterList& list) {
  return weight_of(keys, list) >= persons_weight(list) &&
         std::ranges::count_if(keys, [&](const auto& key) { return list.contains(key); }) >= 2;
}

DocumentChanges changes_between(const GovernedDocuments& before, const GovernedDocuments& after) {
  DocumentChanges changes;
  for (const auto& [key, document] : before) {
    if (!after.contains(key)) changes[key] = std::nullopt;
  }
  for (const auto& [key, document] : after) {
    if (!before.contains(key) || before.at(key) != document) changes[key] = document;
  }
  return changes;
}

std::set<VoterList> Decision::lists() const {
  auto all = under;
  all.insert(voters);
  return all;
}

bool Decision::counts(const core::Bytes& key) const {
  const auto has_key = [&](const VoterList& list) { return weight_in(list, key) > 0; };
  return has_key(voters) || std::ranges::any_of(under, has_key);
}

bool Decision::allows(const std::string& command, core::NodeId node, std::uint64_t now_ms) const {
  return !guarded.contains(command.substr(0, command.find(' '))) ||
         std::ranges::any_of(permits, [&](const Permit& permit) {
           return permit.command == command && permit.node == node && now_ms < permit.until_ms;
         });
}

core::Result<void> check_limits(const Decision& decision) {
  const auto over = [](std::string text) {
    return core::fail(core::Errc::over_limit, std::move(text));
  };
  if (decision.number == 0 || decision.number > decision_number_max)
    return over("the decision number is out of range");
  if (decision.under.size() > lists_under_max) {
    return over(
        "more than 8 voter lists are undecided; approve the latest proposal, or run starling "
        "policy voters propose --start-over");
  }
  for (const auto& list : decision.lists()) {
    if (list.size() < voters_min || list.size() > voters_max) {
      return over("a voter list must have 3 to 15 voters, but this one has " +
                  std::to_string(list.size()));
    }
    for (const auto& [key, weight] : list) {
      if (weight == 0 || weight > voter_weight_max)
        return over("a voter must have a weight of 1 to 3, not " + std::to_string(weight));
    }
  }
  // Voters write each document as a record.
  for (const auto& [key, document] : decision.documents) {
    if (key.size() > core::limits::key_bytes_max || document.expiry_ms > core::Hlc::ms_max)
      return over("a document's key length or expiry time is out of range");
  }
  if (encode(decision).size() > decision_bytes_max) {
    return over(
        "the documents in a decision are limited to 512 KiB; remove old versions with starling "
        "policy spec remove ID");
  }
  return {};
}

core::Bytes encode(const VoterList& list) {
  std::vector<core::Bytes> parts;
  for (const auto& [key, weight] : list) parts.push_back(static_cast<char>(weight) + key);
  return pack(parts);
}

VoterList decode_voters(core::BytesView bytes) {
  VoterList list;
  for (const auto part : unpack(bytes)) {
    if (!part.empty()) list.emplace(part.substr(1), core::from_little_endian(part.substr(0, 1)));
  }
  return list;
}

core::Bytes encode(const Decision& decision) {
  using core::little_endian;
  std::vector<core::Bytes> under;
  for (const auto& list : decision.under) under.push_back(encode(list));
  std::vector<core::Bytes> documents;
  for (const auto& [key, one] : decision.documents) {
    documents.insert(documents.end(),
                     {key, one.text, little_endian(one.written.hlc.value),
                      little_endian(one.written.origin.value), little_endian(one.expiry_ms)});
  }
  std::vector<core::Bytes> permits;
  for (const auto& [command, node, until_ms] : decision.permits) {
    permits.insert(permits.end(), {command, little_endian(node.value), little_endian(until_ms)});
  }
  return pack({decision_format, little_endian(decision.cluster.value),
               little_endian(decision.number), encode(decision.voters), pack(under),
               pack(documents), pack({decision.guarded.begin(), decision.guarded.end()}),
               pack(permits), decision.basis});
}

std::optional<Decision> decode_decision(core::BytesView bytes) {
  if (bytes.size() > decision_bytes_max) return std::nullopt;
  PartReader parts{bytes};
  if (parts.view() != decision_format) return std::nullopt;
  Decision decision{{parts.number()}, parts.number(), decode_voters(parts.view())};
  for (const auto list : unpack(parts.view())) decision.under.insert(decode_voters(list));
  for (PartReader from{parts.view()}; from.has_more();) {
    auto& document = decision.documents[from.bytes()];
    document = {from.bytes(), {{from.number()}, {from.number()}}, from.number()};
  }
  for (const auto command : unpack(parts.view())) decision.guarded.emplace(command);
  for (PartReader from{parts.view()}; from.has_more();) {
    decision.permits.push_back({from.bytes(), {from.number()}, from.number()});
  }
  decision.basis = parts.bytes();
  if (!check_limits(decision) || encode(decision) != bytes) return std::nullopt;
  return decision;
}

core::Bytes pack(const std::vector<core::Bytes>& parts) {
  core::Bytes bytes;
  for (const auto& part : parts) {
    core::append_little_endian(bytes, part.size(), packed_length_bytes);
    bytes += part;
  }
  return bytes;
}

std::vector<core::BytesView> unpack(core::BytesView bytes) {
  std::vector<core::BytesView> parts;
  core::ByteReader in{bytes};
  while (!in.is_at_end()) {
    const auto part = in.length_prefixed(packed_length_bytes);
    if (in.is_truncated() || parts.size() == packed_parts_max) return {};
    parts.push_back(part);
  }
  return parts;
}

Keys SignedDecision::signers() const {
  Keys keys;
  for (const auto& [key, vote] : votes) keys.insert(key);
  return keys;
}

Keys SignedDecision::persons() const {
  Keys keys;
  for (const auto& [key, vote] : votes) {
    if (vote.is_by_hand) keys.insert(key);
  }
  return keys;
}

bool SignedDecision::is_carried() const {
  const auto keys = is_first() ? persons() : signers();
  return std::ranges::all_of(lists(), [&](const auto& list) { return has_quorum(keys, list); });
}

std::string SignedDecision::title() const {
  return "decision " + std::to_string(number) + " (" + hash.substr(0, short_hash_digits) + ")";
}

core::Bytes SignedDecision::record() const {
  std::vector<core::Bytes> parts{encode(*this)};
  for (const auto& [key, vote] : votes) parts.push_back(vote.signed_text);
  return pack(parts);
}

std::string vote_text(const std::string& hash, bool is_by_hand) {
  return (is_by_hand ? "person " : "node ") + hash;
}

}
