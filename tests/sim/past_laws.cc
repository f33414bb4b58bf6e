#include "sim/past_laws.h"

#include <algorithm>
#include <format>
#include <ranges>

#include "core/siblings.h"
#include "sim/sibling_book.h"

namespace starling::sim {
namespace {

using crdt::Type;

// A write, or the increments of one share.
struct Part {
  Item item;
  Writes amount;
  std::uint64_t key_end_ms;
  std::uint64_t own_end_ms = no_end;  // Of a field.

  std::uint64_t end_ms() const { return std::min(key_end_ms, own_end_ms); }
};

std::uint64_t end_of(std::uint64_t expiry_ms) { return expiry_ms == 0 ? no_end : expiry_ms; }

// A key with the versions that were made up to a cut.
struct Reader {
  core::BytesView key;
  const Chains& chains;
  core::Hlc up_to;

  const Version* last(core::BytesView record_key) const {
    for (const auto* one : at_or_empty(chains, record_key) | std::views::reverse) {
      if (one->head.made().hlc <= up_to) return one;
    }
    return nullptr;
  }

  core::Stamp floor() const { return last(key) ? last(key)->head.stamp : core::Stamp{}; }

  // Of a generation of the key, or of a field.
  std::uint64_t end_in(core::BytesView owner, const core::Stamp& generation) const {
    const auto* ttl = last(owner);
    if (ttl == nullptr || ttl->head.stamp != generation || generation < floor()) {
      ttl = last(owner == key ? core::encode_key_ttl(key, generation)
                              : core::encode_field_ttl(owner, generation));
    }
    return ttl ? end_of(ttl->head.expiry_ms) : no_end;
  }

  std::optional<Part> write(core::BytesView record_key, const Version& one) const {
    if (one.head.tombstone || one.head.stamp < floor()) return std::nullopt;
    const auto* whole = &one;  // An amendment may have come without the value.
    for (const auto* other : at_or_empty(chains, record_key)) {
      if (other->head.stamp == one.head.stamp && other->amount != 0) whole = other;
    }
    const auto end_ms = end_of(one.head.expiry_ms);
    if (record_key == key) return Part{item_at(key), whole->amount, end_ms};
    return Part{item_at(record_key), whole->amount, end_in(key, whole->generation), end_ms};
  }

  std::optional<Part> increments(const Version& share) const {
    Writes added = 0;  // After a disk was put back, no version may contain all others.
    Writes taken = 0;
    for (const auto* one : at_or_empty(chains, share.record_key)) {
      if (one->head.stamp != share.head.stamp || one->head.made().hlc > up_to) continue;
      added |= one->amount;
      taken |= one->taken;
    }
    if ((added & ~taken) == 0) return std::nullopt;
    const auto split = core::split_element(share.record_key);
    return Part{
        item_at(share.record_key), added & ~taken, end_in(key, split.generation().id),
        split.kind == core::Kind::field ? end_in(split.element, split.first_generation()) : no_end};
  }
};

KeyView view_of_parts(std::vector<Part> parts, std::uint64_t now_ms) {
  std::erase_if(parts, [&](const Part& part) { return part.end_ms() <= now_ms; });
  if (parts.empty()) return {};
  KeyView view{.type = Type::none, .end_ms = 0};
  for (const auto& part : parts) view.type = std::max(view.type, part.item.type);
  for (const auto& part : parts) {
    // Collections of all types share their generations.
    if ((part.item.type == Type::string) == (view.type == Type::string))
      view.end_ms = std::max(view.end_ms, part.key_end_ms);
    if (part.item.type != view.type) continue;
    view.values[part.item.name] += part.amount;
    auto& end_ms = view.field_ends[part.item.name];
    end_ms = std::max(end_ms, part.own_end_ms);
  }
  std::erase_if(view.field_ends, [](const auto& field) { return field.second == no_end; });
  return view;
}

// The rule of conflict_rules() takes the oldest of the writes that the node has kept, and that no
// surviving one has replaced. sibling_book checks which writes it must keep.
KeyView view_under_rule(const std::vector<const Version*>& versions, core::Hlc up_to,
                        std::uint64_t now_ms) {
  std::vector<const core::Record*> later;
  KeyView view;
  for (const auto* one : versions | std::views::reverse) {
    const bool is_outdated = !later.empty() && later.back()->head.stamp == one->head.stamp;
    if (one->head.made().hlc > up_to || is_outdated || !core::survives(*one, later)) continue;
    if (one->head.is_amended() && one->left_at <= up_to) continue;
    if (one->head.is_live(now_ms) && one->left_at > up_to) {
      view = {Type::string,
              {{{}, one->amount}},
              std::max(view.values.empty() ? 0 : view.end_ms, end_of(one->head.expiry_ms))};
    }
    later.push_back(one);
  }
  return view;
}

}

Item item_at(core::BytesView record_key) {
  if (!core::is_element(record_key)) return {};
  const auto split = core::split_element(record_key);
  return {crdt::type_of(split.kind), core::unescape(split.escaped)};
}

KeyView view_at(core::BytesView key, const Chains& chains, core::Hlc up_to, std::uint64_t now_ms) {
  if (!chains.empty() && is_ruled(core::Bytes{key}))
    return view_under_rule(chains.at(key), up_to, now_ms);
  const Reader reader{key, chains, up_to};
  std::vector<Part> parts;
  for (const auto record_key : chains | std::views::keys) {
    const auto* const last = reader.last(record_key);
    if (last == nullptr || core::is_ttl_record(record_key)) continue;
    const auto part =
        core::is_share(record_key) ? reader.increments(*last) : reader.write(record_key, *last);
    if (part) parts.push_back(*part);
  }
  return view_of_parts(std::move(parts), now_ms);
}

void KeyAnswer::add(const history::PastKey& part) {
  is_uncertain |= part.not_kept > 0;
  is_whole &= part.not_kept + part.expired_since == 0;
  for (const auto& [name, value] : part.values) {
    view.type = part.type;
    view.end_ms = end_of(part.expiry_ms);
    view.values[crdt::sub_key_of(name)] += amount_of(part.key, part.type, value.text, value.score);
    if (part.type != Type::string && value.expiry_ms != 0)
      view.field_ends[crdt::sub_key_of(name)] = value.expiry_ms;
  }
}

std::string view_text(core::BytesView key, const KeyView& view) {
  if (is_typed(key) || view.values.empty()) return view.text();
  return std::format("{} {:x}", KeyView{view.type, {}, view.end_ms}.text(), view.all() >> 48);
}

std::string versions_text(const Chains& chains) {
  std::string text;
  for (const auto* one : chains | std::views::values | std::views::join) {
    const auto& head = one->head;
    const KeyView view{item_at(one->record_key).type, {{{}, one->amount}}, end_of(head.expiry_ms)};
    text += std::format("\n  {} of {}: {}", text_of_key(one->record_key), rank_text(Rank{head}),
                        head.tombstone ? "deleted" : view_text(one->record_key, view));
    if (one->taken != 0) text += ", taken: " + KeyView{view.type, {{{}, one->taken}}}.text();
    if (one->generation != core::Stamp{}) text += " in " + stamp_text(one->generation);
    for (const auto& seen : one->context) text += ", after " + stamp_text(seen);
  }
  return text;
}

}
