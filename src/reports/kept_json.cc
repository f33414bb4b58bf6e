#include "reports/kept_json.h"

#include <algorithm>
#include <string_view>

#include "core/siblings.h"
#include "reports/json_parts.h"

namespace starling::reports {
namespace {

using Outcome = node::RescueOutcome;

Json kept_object(const char* type, core::BytesView key, const MemberNames& names = {},
                 core::BytesView value = {}) {
  Json json{{"type", type}};
  put_key(json, key, names, value);
  return json;
}

std::string_view name_of(Outcome outcome) {
  switch (outcome) {
    case Outcome::waits:
      return "waits";
    case Outcome::newer_here:
      return "newer_here";
    case Outcome::ahead:
      return "ahead";
    case Outcome::misfit:
      return "wrong_type";
    case Outcome::corrupt:
      return "corrupt";
    case Outcome::written:
      return "written";
    case Outcome::discarded:
      return "discarded";
  }
  return "waits";
}

}

void RescueSummary::count(Outcome outcome) {
  ++shown;
  switch (outcome) {
    case Outcome::waits:
      break;
    case Outcome::newer_here:
      ++newer_here;
      break;
    case Outcome::ahead:
    case Outcome::misfit:
    case Outcome::corrupt:
      ++kept;
      break;
    case Outcome::written:
      ++written;
      break;
    case Outcome::discarded:
      ++discarded;
      break;
  }
}

std::string conflict_json(const ports::Kept& conflict, const MemberNames& names, core::Hlc now,
                          Values values) {
  const auto& [key, loser, winner, found, value_bytes, mark] = conflict;
  auto json = kept_object("conflict", key, names, loser.value);
  // An element may have lost against the base record of its key, or against a key of another type.
  const bool is_element = core::is_element(key);
  json["lost"] = side_object(key, loser.head, value_bytes, names, now);
  json["won"] = side_object(core::key_for_users(key), winner.head, winner.value.size(), names, now);
  // It was written after the end of its key or field.
  if (is_element && winner.head.expiry_ms != 0 && !winner.is_bare && winner.value.empty())
    json["won"]["ttl_only"] = true;
  if (winner.is_bare) json["won"].erase("bytes");  // Not known here.
  json["rule"] = winner.head.stamp.hlc == loser.head.stamp.hlc ? "origin" : "hlc";
  json["kept"] = !is_element && core::stays_as_sibling(winner, loser, {});
  json["found_age_ms"] = now.ms() - std::min(now.ms(), found.ms());
  if (values == Values::hidden) {
    hide_element(json);
    return dump(json);
  }
  if (!loser.is_bare && !loser.head.tombstone) {
    put_bytes(json, "value", readable_value(key, loser));
  }
  if (!is_element && !winner.is_bare && !winner.head.tombstone)
    put_bytes(json, "won_value", winner.value);
  return dump(json);
}

std::string rescue_entry_json(const node::RescueEntry& entry, const MemberNames& names,
                              core::Hlc now) {
  auto json = kept_object("rescued", entry.key, names);
  json["outcome"] = name_of(entry.outcome);
  if (entry.share) put_bytes(json, "adds", readable_value(entry.key, *entry.share));
  json["rescued"] =
      entry.rescued ? side_object(entry.key, *entry.rescued, entry.bytes, names, now) : Json();
  json["present"] = entry.present
                        ? side_object(entry.key, *entry.present, entry.present_bytes, names, now)
                        : Json();
  json["unsent"] = entry.mark == ports::Mark::unsent;
  return dump(json);
}

std::string not_rescued_json(core::BytesView key) {
  auto json = kept_object("rescued", key);
  json["outcome"] = "not_listed";
  return dump(json);
}

std::string rescue_summary_json(const RescueSummary& summary) {
  Json json{{"type", "summary"},
            {"action", summary.act},
            {"shown", summary.shown},
            {"written", summary.written},
            {"discarded", summary.discarded},
            {"newer_here", summary.newer_here},
            {"kept", summary.kept},
            {"not_listed", summary.not_listed},
            {"left", summary.left.unsent},
            {"left_unmarked", summary.left.unmarked},
            {"failure", summary.failure}};
  if (!summary.next.empty()) put_bytes(json, "next", summary.next);
  return dump(json);
}

}
