#include "reports/json_parts.h"

#include <algorithm>

#include "core/key.h"
#include "core/little_endian.h"
#include "crdt/element.h"
#include "crdt/stub.h"
#include "reports/element_texts.h"

namespace starling::reports {

std::uint64_t ms_since(core::Hlc then, core::Hlc now) {
  return now.ms() - std::min(now.ms(), then.ms());
}

std::string text_of(core::Hlc hlc) {
  return std::to_string(hlc.ms()) + "+" + std::to_string(hlc.logical());
}

std::string name_in(const MemberNames& names, core::NodeId id) {
  const auto name = names.find(id);
  return name == names.end() ? core::to_text(id) : name->second;
}

api::Key reported_key(core::BytesView encoded, const MemberNames& names, core::BytesView value) {
  const auto key = core::decode_key(encoded);
  if (!key) return {.key = core::Bytes{encoded}};
  api::Key report{.key = *key};
  const auto space = core::space_of(core::key_for_users(encoded));
  if (space != 0)
    report.space = space == core::documents ? "documents" : "db" + std::to_string(space);
  if (!core::is_element(encoded)) return report;
  const auto element = core::split_element(encoded);
  if (element.is_ttl) report.ttl_of = text_of(element.first_generation().hlc);
  if (element.kind == core::Kind::ttl) return report;
  const auto type = crdt::type_of(element.kind);
  report.key_type = std::string{crdt::name_of(type)};
  if (element.kind != core::Kind::number)
    report.element = element_label(type, crdt::name_of(element, value), names);
  if (element.is_share)
    report.share_of = name_in(
        names, {core::from_little_endian(encoded.substr(encoded.size() - core::share_bytes))});
  return report;
}

core::Bytes readable_value(core::BytesView key, const core::Record& record) {
  if (!core::is_element(key)) return record.value;
  const auto element = core::split_element(key);
  if (crdt::is_stub(key, record)) return {};
  if (!crdt::is_well_formed(element, record)) return record.value;
  const auto payload = crdt::split_value(element, record.value).payload;
  const bool is_scored = element.kind == core::Kind::scored;
  if (!element.is_share) {
    return is_scored
               ? crdt::score_text(crdt::decode_score(payload))
               : payload_text(crdt::type_of(element.kind), crdt::name_of(element, {}), payload);
  }
  const auto gain = crdt::Share::decode(payload)->gain();
  return is_scored ? crdt::score_text(gain.score) : gain.decimal.text();
}

api::Version reported_version(core::BytesView key, const core::RecordHead& head,
                              std::uint64_t bytes, const MemberNames& names, core::Hlc now) {
  const bool is_ttl = core::is_ttl_record(key);
  if (core::is_element(key) && !core::is_share(key))
    bytes -= std::min<std::uint64_t>(bytes, core::generation_bytes_min);
  const auto& stamp = is_ttl || core::is_share(key) ? head.made() : head.stamp;
  api::Version version{.hlc = text_of(stamp.hlc),
                       .origin = name_in(names, stamp.origin),
                       .age_ms = ms_since(stamp.hlc, now),
                       .tombstone = head.tombstone,
                       .expiry = head.expiry_ms};
  version.bytes.emplace(bytes);
  if (head.is_amended()) version.amended = text_of(head.amended.hlc);
  if (is_ttl) version.ttl_only = true;
  return version;
}

}
