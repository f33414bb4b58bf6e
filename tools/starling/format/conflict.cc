#include "tools/starling/format/conflict.h"

#include "tools/starling/format/fields.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

std::string when_and_who(const Side& side) {
  return stamp_text(side.hlc, Milliseconds{side.age_ms}) + " by " +
         shortened(side.origin, origin_columns_max);
}

}

Outcome<ConflictItem> parse_conflict_item(const std::string& json) {
  const auto object = parse_json(json);
  const auto type = object.is_object() ? text_field(object, "type") : "";
  if (type == "summary") {
    std::vector<std::string> rules;
    for (const auto& rule : part(object, "rules")) {
      if (rule.is_string()) rules.push_back(rule.get<std::string>());
    }
    return ConflictItem{.conflict = {},
                        .totals = ConflictTotals{.is_there = true,
                                                 .has_more = is_true(object, "more"),
                                                 .is_restored = is_true(object, "restored"),
                                                 .failure = text_field(object, "failure"),
                                                 .rules = std::move(rules)}};
  }
  auto key = kept_key_field(object, "conflict");
  const auto lost = key ? side_field(object, "lost") : std::nullopt;
  const auto won = key ? side_field(object, "won") : std::nullopt;
  if (!lost || !won) {
    return cannot_parse("the node's reply to STARLING CONFLICTS");
  }
  Conflict conflict{*std::move(key), *lost, *won};
  conflict.found_age_ms = number_field(object, "found_age_ms");
  conflict.is_kept = is_true(object, "kept");
  conflict.value = bytes_field(object, "value");
  return ConflictItem{.conflict = std::move(conflict), .totals = {}};
}

std::string to_json(const ConflictTotals& totals) {
  const Json object{{"type", "summary"},         {"shown", totals.shown},
                    {"more", totals.has_more},   {"restored", totals.is_restored},
                    {"failure", totals.failure}, {"rules", totals.rules}};
  return object.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::vector<std::string> row_of(const Conflict& conflict) {
  return {conflict.element.behind(shortened_key(conflict.space, conflict.key)),
          (conflict.lost.is_tombstone ? "a delete" : size_text(conflict.lost.bytes)) +
              (conflict.is_kept ? ", kept by a rule" : ""),
          when_and_who(conflict.lost), when_and_who(conflict.won),
          age_text(Milliseconds{conflict.found_age_ms}) + " ago"};
}

std::vector<std::string> plain_row(const Conflict& conflict) {
  return conflict.element.added_to(
      {escaped(conflict.key), escaped(conflict.lost.hlc), escaped(conflict.lost.origin),
       conflict.lost.is_tombstone ? "tombstone" : std::to_string(conflict.lost.bytes),
       escaped(conflict.won.hlc), escaped(conflict.won.origin), escaped(conflict.space)});
}

}
