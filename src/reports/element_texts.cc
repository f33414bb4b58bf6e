#include "reports/element_texts.h"

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <ctime>
#include <ranges>
#include <string>
#include <utility>

#include "core/ids.h"
#include "crdt/list_position.h"
#include "crdt/stream.h"
#include "text/timestamp.h"

namespace starling::reports {
namespace {

constexpr core::BytesView marker_label = "stream";
constexpr core::BytesView group_label = "group:";
constexpr core::BytesView free_group_label = "free-group:";
constexpr std::pair<crdt::ListEnd, core::BytesView> push_labels[] = {
    {crdt::ListEnd::left, "left:"}, {crdt::ListEnd::right, "right:"}};
constexpr const char* label_seconds = "%Y-%m-%dT%H:%M:%S";

std::string time_label(core::Hlc hlc) {
  return text::utc_timestamp(hlc.signed_ms()) +
         (hlc.logical() == 0 ? "" : '+' + std::to_string(hlc.logical()));
}

std::optional<core::Hlc> time_of_label(const std::string& label) {
  std::tm parts{};
  unsigned ms = 0;
  unsigned logical = 0;
  const auto* const rest = strptime(label.c_str(), label_seconds, &parts);
  if (rest == nullptr || std::sscanf(rest, ".%3uZ+%5u", &ms, &logical) < 1) return std::nullopt;
  const auto all_ms = static_cast<std::uint64_t>(timegm(&parts)) * 1000 + ms;
  if (all_ms > core::Hlc::ms_max) return std::nullopt;
  const core::Hlc hlc{core::Hlc::from_ms(all_ms).value + logical};
  return time_label(hlc) == label ? std::optional{hlc} : std::nullopt;
}

// A writer without a name of its own is named by its id.
std::string stamp_label(const core::Stamp& stamp, const MemberNames& names) {
  const auto name = names.find(stamp.origin);
  const bool is_unique =
      name != names.end() && std::ranges::count(std::views::values(names), name->second) == 1;
  return (is_unique ? name->second : core::to_text(stamp.origin)) + '@' + time_label(stamp.hlc);
}

std::optional<core::Stamp> stamp_of_label(core::BytesView label, const MemberNames& names) {
  const auto writer = label.substr(0, label.rfind('@'));
  if (writer == label) return std::nullopt;
  const auto hlc = time_of_label(std::string{label.substr(writer.size() + 1)});
  core::NodeId origin{core::from_hex(writer).value_or(0)};
  for (const auto& [id, name] : names) {
    if (name == writer) origin = id;
  }
  return hlc && origin ? std::optional{core::Stamp{*hlc, origin}} : std::nullopt;
}

core::Bytes item_label(core::BytesView position, const MemberNames& names) {
  const auto stamp = crdt::stamp_of_position(position).value_or(core::Stamp{});
  core::Bytes how = "inserted:";
  for (const auto& [end, word] : push_labels) {
    if (crdt::position_between({}, {}, stamp, end) == position) how = word;
  }
  return how + stamp_label(stamp, names);
}

std::optional<core::Bytes> item_of_label(core::BytesView label, const MemberNames& names) {
  for (const auto& [end, word] : push_labels) {
    if (!label.starts_with(word)) continue;
    const auto stamp = stamp_of_label(label.substr(word.size()), names);
    if (stamp) return crdt::position_between({}, {}, *stamp, end);
  }
  return std::nullopt;
}

}

core::Bytes element_label(crdt::Type type, core::BytesView name, const MemberNames& names) {
  if (type == crdt::Type::list) return item_label(name, names);
  if (type != crdt::Type::stream) return core::Bytes{name};
  if (const auto entry = crdt::entry_of_name(name)) return stamp_label(*entry, names);
  if (const auto group = crdt::group_of_name(name))
    return core::Bytes{crdt::is_free_group(name) ? free_group_label : group_label}.append(*group);
  return core::Bytes{marker_label};
}

std::optional<core::Bytes> element_of_label(crdt::Type type, core::BytesView label,
                                            const MemberNames& names) {
  if (type == crdt::Type::list) return item_of_label(label, names);
  if (type != crdt::Type::stream) return core::Bytes{label};
  if (label == marker_label) return core::Bytes{crdt::stream_marker};
  if (label.starts_with(group_label)) return crdt::group_name(label.substr(group_label.size()));
  if (label.starts_with(free_group_label))
    return crdt::free_group_name(label.substr(free_group_label.size()));
  return stamp_of_label(label, names).transform(crdt::entry_name);
}

core::Bytes payload_text(crdt::Type type, core::BytesView name, core::BytesView payload) {
  if (type != crdt::Type::stream || payload.empty()) return core::Bytes{payload};
  if (crdt::group_of_name(name))
    return core::Bytes{"owned by "}.append(crdt::owner_of(payload).name);
  core::Bytes text;
  const auto fields = crdt::fields_of(payload);
  for (std::size_t at = 0; at < fields.size(); ++at) {
    text.append(at == 0 ? "" : at % 2 == 0 ? " " : "=").append(fields[at]);
  }
  return text;
}

core::Bytes fields_as_netstrings(core::BytesView payload) {
  core::Bytes text;
  for (const auto field : crdt::fields_of(payload)) {
    text.append(std::to_string(field.size())).append(":").append(field).append(",");
  }
  return text;
}

}
