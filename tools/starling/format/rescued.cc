#include "tools/starling/format/rescued.h"

#include <fmt/core.h>

#include <utility>

#include "api/json.h"
#include "tools/starling/format/elements.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

std::string tombstone_text(const api::Version& version) {
  return version.ttl_only.value_or(false) ? "no TTL" : "deleted";
}

std::string present_text(const api::Rescued& one) {
  using enum api::RescueOutcome;
  const auto& listing = one.listing;
  if (one.outcome == not_listed) return "not on the list";
  if (one.outcome == corrupt) return "the rescued record is corrupt";
  if (one.outcome == written) return "applied";
  if (one.outcome == discarded) return "discarded";
  if (one.outcome == wrong_type) return "wrong type, or not a number";
  if (!listing.present) {
    if (one.outcome != newer_here) return "nothing";
    const bool is_ttl = listing.rescued && listing.rescued->ttl_only.value_or(false);
    return is_ttl ? "the data, without this TTL" : "a newer write to the key";
  }
  const auto& there = *listing.present;
  const auto* const age = one.outcome == waits   ? "older"
                          : one.outcome == ahead ? "stamped in the future"
                                                 : "newer";
  return fmt::format("{}: {}, {} ago by {}", age,
                     there.tombstone ? tombstone_text(there) : size_text(there.size().value_or(0)),
                     age_text(Milliseconds{there.age_ms}), escaped(there.origin));
}

}

Outcome<RescueItem> parse_rescue_item(const std::string& json) {
  const auto object = api::parse_json(json);
  if (auto summary = api::decode_line<api::RescueSummary>(object)) return *std::move(summary);
  auto one = api::decode_line<api::Rescued>(object);
  if (!one || !one->subject.key) return cannot_parse("the node's reply to STARLING RESCUE");
  return *std::move(one);
}

std::vector<std::string> row_of(const api::Rescued& one) {
  const auto& subject = one.subject;
  const auto& side = one.listing.rescued;
  const auto adds = one.listing.adds.value_or("");
  return {
      with_element(shortened_key(subject.space.value_or(""), subject.key.value_or("")), subject),
      side ? stamp_text(side->hlc, Milliseconds{side->age_ms}) : "–",
      side ? shortened(side->origin, origin_columns_max) : "–",
      !side             ? "–"
      : !adds.empty()   ? "adds " + escaped(adds)
      : side->tombstone ? tombstone_text(*side)
                        : grouped(side->size().value_or(0)),
      present_text(one),
      one.listing.unsent ? "unsent" : "–"};
}

std::vector<std::string> plain_row(const api::Rescued& one) {
  const auto rescued = one.listing.rescued.value_or(api::Version{});
  const auto present = one.listing.present.value_or(api::Version{});
  return with_element_columns(
      {escaped(one.subject.key.value_or("")), escaped(one.outcome.text), escaped(rescued.hlc),
       escaped(rescued.origin),
       one.listing.rescued ? std::to_string(rescued.size().value_or(0)) : "", escaped(present.hlc),
       escaped(present.origin), escaped(one.subject.space.value_or(""))},
      one.subject);
}

std::string totals_text(const api::RescueSummary& totals) {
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
