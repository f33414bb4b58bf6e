#include "reports/kept_json.h"

#include <utility>

#include "core/siblings.h"
#include "policy/satellite_documents.h"
#include "reports/json_parts.h"

namespace starling::reports {

std::string conflict_json(const ports::Kept& conflict, const MemberNames& names, core::Hlc now,
                          Values values) {
  const auto& [key, loser, winner, found, value_bytes, mark] = conflict;
  // An element may have lost against the base record of its key, or against a key of another type.
  const bool is_element = core::is_element(key);
  api::Conflict report{
      .subject = reported_key(key, names, loser.value),
      .lost = reported_version(key, loser.head, value_bytes, names, now),
      .won =
          reported_version(core::key_for_users(key), winner.head, winner.value.size(), names, now),
      .rule = winner.head.stamp.hlc == loser.head.stamp.hlc ? api::MergeRule::origin
                                                            : api::MergeRule::hlc,
      .kept = !is_element && core::stays_as_sibling(winner, loser, {}),
      .found_age_ms = ms_since(found, now)};
  // It was written after the end of its key or field.
  if (is_element && winner.head.expiry_ms != 0 && !winner.is_bare && winner.value.empty())
    report.won.ttl_only = true;
  if (winner.is_bare) report.won.bytes.reset();  // Not known here.
  if (values == Values::hidden) {
    report.subject.element.reset();
    return api::to_line(report);
  }
  // These may contain secrets. Members on release 0.4 have journaled them like any other record.
  if (key.starts_with(core::begin_of_user_keys(policy::satellite_documents, core::documents)))
    return api::to_line(report);
  if (!loser.is_bare && !loser.head.tombstone) report.value = readable_value(key, loser);
  if (!is_element && !winner.is_bare && !winner.head.tombstone) report.won_value = winner.value;
  return api::to_line(report);
}

std::string conflict_summary_json(const api::ConflictSummary& summary) {
  return api::to_line(summary);
}

std::string rescue_entry_json(const node::RescueEntry& entry, const MemberNames& names,
                              core::Hlc now) {
  static_assert(std::to_underlying(api::RescueOutcome::discarded) ==
                std::to_underlying(node::RescueOutcome::discarded));
  api::RescueListing listing{.unsent = entry.mark == ports::Mark::unsent};
  if (entry.share) listing.adds = readable_value(entry.key, *entry.share);
  if (entry.rescued)
    listing.rescued = reported_version(entry.key, *entry.rescued, entry.bytes, names, now);
  if (entry.present)
    listing.present = reported_version(entry.key, *entry.present, entry.present_bytes, names, now);
  return api::to_line(api::Rescued{.subject = reported_key(entry.key, names),
                                   .outcome = static_cast<api::RescueOutcome>(entry.outcome),
                                   .listing = std::move(listing)});
}

std::string not_rescued_json(core::BytesView key) {
  return api::to_line(
      api::Rescued{.subject = reported_key(key), .outcome = api::RescueOutcome::not_listed});
}

void count_outcome(api::RescueSummary& summary, node::RescueOutcome outcome) {
  using enum node::RescueOutcome;
  ++summary.shown;
  switch (outcome) {
    case waits:
      break;
    case newer_here:
      ++summary.newer_here;
      break;
    case ahead:
    case misfit:
    case corrupt:
      ++summary.kept;
      break;
    case written:
      ++summary.written;
      break;
    case discarded:
      ++summary.discarded;
      break;
  }
}

std::string rescue_summary_json(const api::RescueSummary& summary) { return api::to_line(summary); }

}
