#include "tools/starling/format/rescued.h"

#include "tools/starling/format/fields.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

RescueTotals totals_of(const Json& object) {
  RescueTotals totals{.shown = number_field(object, "shown"),
                      .written = number_field(object, "written"),
                      .discarded = number_field(object, "discarded"),
                      .newer_here = number_field(object, "newer_here"),
                      .kept = number_field(object, "kept"),
                      .not_listed = number_field(object, "not_listed"),
                      .left = number_field(object, "left"),
                      .left_unmarked = number_field(object, "left_unmarked"),
                      .failure = text_field(object, "failure")};
  totals.next = bytes_field(object, "next");
  return totals;
}

std::string present_text(const Rescued& one) {
  if (one.outcome == "not_listed") return "not on the list";
  if (one.outcome == "corrupt") return "the rescued record is corrupt";
  if (one.outcome == "written") return "applied";
  if (one.outcome == "discarded") return "discarded";
  if (one.outcome == "wrong_type") return "wrong type, or not a number";
  if (!one.present) {
    if (one.outcome != "newer_here") return "nothing";
    const bool is_ttl = one.rescued && one.rescued->is_ttl_only;
    return is_ttl ? "the data, without this TTL" : "a newer write to the key";
  }
  const auto& there = *one.present;
  const std::string age = one.outcome == "waits"   ? "older: "
                          : one.outcome == "ahead" ? "stamped in the future: "
                                                   : "newer: ";
  return age + (there.is_tombstone ? there.tombstone_text() : size_text(there.bytes)) + ", " +
         age_text(Milliseconds{there.age_ms}) + " ago by " + escaped(there.origin);
}

std::string stamp_of(const Side& side) { return stamp_text(side.hlc, Milliseconds{side.age_ms}); }

}

Outcome<RescueItem> parse_rescue_item(const std::string& json) {
  const auto object = parse_json(json);
  const auto type = object.is_object() ? text_field(object, "type") : "";
  if (type == "summary") return RescueItem{.rescued = {}, .totals = totals_of(object)};
  auto key = kept_key_field(object, "rescued");
  if (!key) {
    return cannot_parse("the node's reply to STARLING RESCUE");
  }
  Rescued one{*std::move(key), text_field(object, "outcome"), side_field(object, "rescued"),
              side_field(object, "present")};
  one.adds = text_field(object, "adds");
  one.is_unsent = is_true(object, "unsent");
  return RescueItem{.rescued = std::move(one), .totals = {}};
}

std::vector<std::string> row_of(const Rescued& one) {
  const auto& side = one.rescued;
  return {one.element.behind(shortened_key(one.space, one.key)),
          side ? stamp_of(*side) : "–",
          side ? shortened(side->origin, origin_columns_max) : "–",
          !side                ? "–"
          : !one.adds.empty()  ? "adds " + escaped(one.adds)
          : side->is_tombstone ? side->tombstone_text()
                               : grouped(side->bytes),
          present_text(one),
          one.is_unsent ? "unsent" : "–"};
}

std::vector<std::string> plain_row(const Rescued& one) {
  const auto stamp = [](const auto& side) { return side ? escaped(side->hlc) : ""; };
  const auto origin = [](const auto& side) { return side ? escaped(side->origin) : ""; };
  return one.element.added_to({escaped(one.key), escaped(one.outcome), stamp(one.rescued),
                               origin(one.rescued),
                               one.rescued ? std::to_string(one.rescued->bytes) : "",
                               stamp(one.present), origin(one.present), escaped(one.space)});
}

std::string totals_text(const RescueTotals& totals) {
  std::string text;
  const auto add = [&text](std::uint64_t count, const char* what) {
    if (count > 0) text += (text.empty() ? "" : ", ") + grouped(count) + " " + what;
  };
  add(totals.written, "applied");
  add(totals.discarded, "discarded");
  add(totals.newer_here, "kept, because this node holds a newer record");
  add(totals.kept, "kept, because they could not be written");
  add(totals.not_listed, "not on the list");
  if (text.empty()) text = "nothing to do";
  return text + "; " + grouped(totals.left + totals.left_unmarked) + " left on the list";
}

}
