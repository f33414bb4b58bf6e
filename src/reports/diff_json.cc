// The answer of `STARLING DIFF`.

#include <algorithm>
#include <array>
#include <utility>

#include "reports/element_texts.h"
#include "reports/json.h"
#include "reports/json_parts.h"

namespace starling::reports {
namespace {

constexpr std::array<const char*, diff::kind_count> diff_kinds{
    "only_a", "only_b", "deleted", "type", "value", "ttl", "invisible"};
constexpr std::array diff_winners{"a", "b", "merged"};

std::uint64_t ms_since(core::Hlc then, core::Hlc now) {
  return now.ms() - std::min(now.ms(), then.ms());
}

// An object that grows copies all its members.
Json preallocated_object() {
  auto json = Json::object();
  json.get_ref<Json::object_t&>().reserve(10);
  return json;
}

Json state_object(const diff::State& state, const MemberNames& names, Values values) {
  auto json = preallocated_object();
  json["type"] = crdt::name_of(state.type);
  if (state.elements > 0) json["elements"] = state.elements;
  if (state.bytes > 0) json["bytes"] = state.bytes;
  if (state.expiry_ms > 0) json["expiry"] = state.expiry_ms;
  if (values == Values::shown && !state.value.empty()) put_bytes(json, "value", state.value);
  if (state.changed.origin) {
    json["hlc"] = text_of(state.changed.hlc);
    json["origin"] = name_in(names, state.changed.origin);
  }
  return json;
}

}

std::string diff_entry_json(const diff::Entry& entry, const MemberNames& names, core::Hlc now,
                            Values values) {
  auto json = preallocated_object();
  json["type"] = "key";
  json["db"] = core::space_of(entry.key);
  put_bytes(json, "key", core::decode_key(entry.key).value_or(entry.key));
  json["kind"] = diff_kinds[std::to_underlying(entry.kind)];
  json["winner"] = diff_winners[std::to_underlying(entry.winner)];
  json["age_ms"] = ms_since(entry.changed, now);
  json["a"] = state_object(entry.a, names, values);
  json["b"] = state_object(entry.b, names, values);
  if (entry.elements_differ > 0) json["elements_differ"] = entry.elements_differ;
  if (values == Values::hidden) return dump(json);
  for (auto [name, a, b] : entry.elements) {
    const auto type = std::max(a.type, b.type);
    for (auto* side : {&a, &b}) side->value = payload_text(type, name, side->value);
    auto element = preallocated_object();
    put_bytes(element, "element", element_label(type, name, names));
    element["a"] = state_object(a, names, values);
    element["b"] = state_object(b, names, values);
    json["elements"].push_back(std::move(element));
  }
  return dump(json);
}

std::string diff_page_json(const diff::Page& page, core::Hlc now) {
  if (!page.summary) {
    return dump({{"type", "progress"}, {"keys", page.keys}, {"records", page.records}});
  }
  const auto& summary = *page.summary;
  auto groups = Json::array();
  auto visible = page.keys;
  for (const auto& group : summary.groups) {
    Json json{{"db", group.database}, {"oldest_age_ms", ms_since(group.oldest, now)}};
    put_bytes(json, "prefix", group.prefix);
    for (std::size_t at = 0; at < diff::kind_count; ++at) {
      json["kinds"][diff_kinds[at]] = group.kinds[at];
    }
    groups.push_back(std::move(json));
    visible -= std::min(visible, group.kinds.back());
  }
  return dump({{"type", "summary"},
               {"a", summary.a_name},
               {"b", summary.b_name},
               {"equal", summary.is_equal()},
               {"keys_differ", visible},
               {"in_flight", summary.in_flight},
               {"groups", std::move(groups)},
               {"a_frozen", summary.is_a_frozen},
               {"b_frozen", summary.is_b_frozen},
               {"records", page.records},
               {"questions", summary.questions},
               {"bytes", summary.bytes},
               {"failure", summary.failure}});
}

}
