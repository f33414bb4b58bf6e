#include "reports/anchors_json.h"

#include <ranges>

#include "api/json.h"
#include "core/hex.h"

namespace starling::reports {
namespace {

std::vector<api::AnchoredHour> anchored_hours(const policy::AnchoredHours& hours) {
  std::vector<api::AnchoredHour> rows;
  for (const auto& [cut, hour] : hours | std::views::reverse) {
    auto& row = rows.emplace_back();
    row.hour_ms = cut.second * 1000;
    if (const auto* const confirmed = hour.confirmed()) {
      row.confirmed = true;
      row.items = confirmed->items;
      row.root = confirmed->root;
    }
    if (!hour.own_root.empty()) row.own_root = hour.own_root;
    for (const auto& [key, one] : hour.witnesses)
      row.anchors.push_back({.key = key, .items = one.items, .root = one.root, .hash = one.anchor});
  }
  return rows;
}

}

const membership::Contact* member_with_key(const membership::Roster& roster,
                                           const std::string& key) {
  for (const auto& [id, contact] : roster.contacts()) {
    if (key.starts_with(core::to_hex(contact.key.substr(0, 1))) && core::to_hex(contact.key) == key)
      return &contact;
  }
  return nullptr;
}

std::string member_keys_json(const membership::Roster& roster) {
  api::MemberKeys keys;
  for (const auto& [id, contact] : roster.contacts())
    keys.members.push_back({.id = core::to_text(id), .key = core::to_hex(contact.key)});
  return api::to_line(keys);
}

std::string anchors_json(const policy::Specification* followed, const policy::AnchoredHours& hours,
                         const policy::AnchorMetrics& metrics, const membership::Roster& roster,
                         core::Hlc now) {
  const api::AnchorsState state{.now_ms = now.ms(), .on = followed != nullptr};
  if (followed == nullptr) return api::to_line(state);
  const auto& terms = *followed->anchors;
  api::Anchors anchors{.state = state,
                       .specification = followed->id,
                       .since_ms = terms.since * 1000,
                       .prefixes = terms.prefixes,
                       .verification = terms.is_verified_by_all ? "maximum" : "witnesses",
                       .judged = metrics.hours,
                       .confirmed = metrics.confirmed,
                       .disputed = metrics.disputed,
                       .missed_in_a_row = metrics.missed_in_a_row,
                       .pass_ms = metrics.pass_ms,
                       .problem = metrics.problem,
                       .advice = metrics.advice,
                       .hours = anchored_hours(hours)};
  for (const auto& key : terms.witnesses) {
    auto& witness = anchors.witnesses.emplace_back();
    witness.key = key;
    if (const auto* const member = member_with_key(roster, key)) {
      witness.id = core::to_text(member->id);
      witness.name = member->name;
    }
  }
  return api::to_line(anchors);
}

std::string signed_hours_json(const policy::AnchoredHours& hours,
                              const std::vector<api::SignedAnchor>& signatures) {
  std::size_t anchors = 0;
  for (const auto& [cut, hour] : hours) anchors += hour.witnesses.size();
  return api::dump({{"hours", api::encode(anchored_hours(hours))},
                    {"signed", api::encode(signatures)},
                    {"signatures_left_out", anchors - signatures.size()}});
}

std::string evidence_line(const api::EvidenceSummary& summary) {
  return api::to_line(summary) + "\n";
}
std::string evidence_line(const api::EvidenceHead& head) { return api::to_line(head) + "\n"; }
std::string evidence_line(const api::EvidenceItem& item) { return api::to_line(item) + "\n"; }
std::string evidence_line(const api::SignedAnchor& anchor) { return api::to_line(anchor) + "\n"; }

}
