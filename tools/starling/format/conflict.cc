#include "tools/starling/format/conflict.h"

#include <fmt/core.h>

#include <utility>

#include "api/json.h"
#include "tools/starling/format/elements.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

std::string when_and_who(const api::Version& version) {
  return fmt::format("{} by {}", stamp_text(version.hlc, Milliseconds{version.age_ms}),
                     shortened(version.origin, origin_columns_max));
}

}

Outcome<ConflictItem> parse_conflict_item(const std::string& json) {
  const auto object = api::parse_json(json);
  if (auto summary = api::decode_line<api::ConflictSummary>(object)) return *std::move(summary);
  auto conflict = api::decode_line<api::Conflict>(object);
  if (!conflict || !conflict->subject.key || conflict->lost.hlc.empty() ||
      conflict->won.hlc.empty())
    return cannot_parse("the node's reply to STARLING CONFLICTS");
  return *std::move(conflict);
}

std::vector<std::string> row_of(const api::Conflict& conflict) {
  const auto& subject = conflict.subject;
  const auto& lost = conflict.lost;
  return {
      with_element(shortened_key(subject.space.value_or(""), subject.key.value_or("")), subject),
      (lost.tombstone ? "a delete" : size_text(lost.size().value_or(0))) +
          (conflict.kept ? ", kept by a rule" : ""),
      when_and_who(lost), when_and_who(conflict.won),
      age_text(Milliseconds{conflict.found_age_ms}) + " ago"};
}

std::vector<std::string> plain_row(const api::Conflict& conflict) {
  const auto& subject = conflict.subject;
  const auto& lost = conflict.lost;
  return with_element_columns(
      {escaped(subject.key.value_or("")), escaped(lost.hlc), escaped(lost.origin),
       lost.tombstone ? "tombstone" : std::to_string(lost.size().value_or(0)),
       escaped(conflict.won.hlc), escaped(conflict.won.origin),
       escaped(subject.space.value_or(""))},
      subject);
}

}
