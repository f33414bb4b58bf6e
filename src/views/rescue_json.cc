#include "views/rescue_json.h"

#include <string_view>

#include "views/json_parts.h"

namespace starling::views {
namespace {

using Outcome = node::RescueOutcome;

std::string_view name_of(Outcome outcome) {
  switch (outcome) {
    case Outcome::waits:
      return "waits";
    case Outcome::newer_here:
      return "newer_here";
    case Outcome::ahead:
      return "ahead";
    case Outcome::misfit:
      return "misfit";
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

std::string rescue_entry_json(const node::RescueEntry& entry, const MemberNames& names,
                              core::Hlc now) {
  Json json{{"type", "rescued"}};
  put_key(json, entry.key, names);
  json["outcome"] = name_of(entry.outcome);
  if (entry.share) put_bytes(json, "adds", readable_value(entry.key, *entry.share));
  json["rescued"] =
      entry.rescued ? side_object(entry.key, *entry.rescued, entry.bytes, names, now) : Json();
  json["present"] = entry.present
                        ? side_object(entry.key, *entry.present, entry.present_bytes, names, now)
                        : Json();
  return dump(json);
}

std::string not_rescued_json(core::BytesView key) {
  Json json{{"type", "rescued"}};
  put_key(json, key);
  json["outcome"] = "not_listed";
  return dump(json);
}

std::string rescue_summary_json(const RescueSummary& summary) {
  Json json{{"type", "summary"},
            {"act", summary.act},
            {"shown", summary.shown},
            {"written", summary.written},
            {"discarded", summary.discarded},
            {"newer_here", summary.newer_here},
            {"kept", summary.kept},
            {"not_listed", summary.not_listed},
            {"left", summary.left},
            {"trouble", summary.trouble}};
  if (!summary.next.empty()) put_bytes(json, "next", summary.next);
  return dump(json);
}

}
