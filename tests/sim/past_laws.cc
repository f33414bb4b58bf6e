#include "sim/past_laws.h"

#include <algorithm>
#include <format>
#include <ranges>

#include "core/siblings.h"
#include "sim/sibling_book.h"

namespace starling::sim {
namespace {

using types::Type;
using Counts = core::FunctionRef<bool(const Version&)>;

// A write, or the increments of one share.
struct Part {
  Item item;
  core::BytesView element;  // Its place; that of the base record for a string or counter.
  Writes amount;
  core::Stamp first;
  core::Stamp last;
  std::uint64_t key_end_ms;
  std::uint64_t own_end_ms = no_end;  // Of a field.

  std::uint64_t end_ms() const { return std::min(key_end_ms, own_end_ms); }
};

std::uint64_t end_of(std::uint64_t expiry_ms) { return expiry_ms == 0 ? no_end : expiry_ms; }

core::BytesView element_of(core::BytesView place) {
  if (!core::is_element(place)) return place;
  const auto split = core::split_element(place);
  return types::type_of(split.kind) == Type::string ? split.base : split.element;
}

Item item_at(core::BytesView place) {
  if (!core::is_element(place)) return {};
  const auto split = core::split_element(place);
  return {types::type_of(split.kind), core::unescape(split.escaped)};
}

// A key of which only some versions count.
struct Reader {
  core::BytesView key;
  const Places& places;
  Counts counts;

  const Version* last(core::BytesView place) const {
    const auto found = places.find(place);
    if (found == places.end()) return nullptr;
    for (const auto* one : found->second | std::views::reverse) {
      if (counts(*one)) return one;
    }
    return nullptr;
  }

  core::Stamp stamp_at(core::BytesView place) const {
    return last(place) ? last(place)->head.stamp : core::Stamp{};
  }

  // Of a generation of the key, or of a field.
  std::uint64_t end_in(core::BytesView owner, const core::Stamp& generation) const {
    const auto* ttl = last(owner);
    if (ttl == nullptr || ttl->head.stamp != generation || generation < stamp_at(key)) {
      ttl = last(owner == key ? core::encode_key_ttl(key, generation)
                              : core::encode_field_ttl(owner, generation));
    }
    return ttl ? end_of(ttl->head.expiry_ms) : no_end;
  }

  std::vector<Part> writes(const std::set<core::Stamp>& forgotten = {}) const {
    std::vector<Part> parts;
    for (const auto& [place, versions] : places) {
      const auto* const one = element_of(place) == place ? last(place) : nullptr;
      if (one == nullptr || one->head.tombstone || one->head.stamp < stamp_at(key) ||
          forgotten.contains(one->head.made()))
        continue;
      const auto& stamp = one->head.stamp;
      const auto* whole = one;  // An amendment may have come without the value.
      for (const auto* other : versions) {
        if (other->head.stamp == stamp && other->amount != 0) whole = other;
      }
      Part part{item_at(place), place, whole->amount, stamp, stamp, end_of(one->head.expiry_ms)};
      if (place == key) part.last = {};  // Any element or increment decides the type before it.
      if (place != key)
        part.own_end_ms = std::exchange(part.key_end_ms, end_in(key, whole->generation));
      parts.push_back(std::move(part));
    }
    return parts;
  }

  Part increments(const Version& share, Writes amount, core::Hlc added_at) const {
    const auto split = core::split_element(share.place);
    return {
        item_at(share.place),
        element_of(share.place),
        amount,
        share.head.stamp,
        {added_at, share.head.stamp.origin},
        end_in(key, split.generation().id),
        split.kind == core::Kind::field ? end_in(split.element, split.first_generation()) : no_end};
  }
};

KeyView view_of_parts(std::vector<Part> parts, std::uint64_t now_ms) {
  std::erase_if(parts, [&](const Part& part) { return part.end_ms() <= now_ms; });
  if (parts.empty()) return {};
  KeyView view{.type = std::ranges::max(parts, {}, &Part::last).item.type, .end_ms = 0};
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

// The rule of conflict_rules() takes the oldest of the writes that no other one has replaced.
KeyView view_under_rule(const std::vector<const Version*>& versions, Counts counts,
                        std::uint64_t now_ms, const std::set<core::Stamp>& forgotten) {
  std::vector<const core::Record*> later;
  KeyView view;
  for (const auto* one : versions | std::views::reverse) {
    if (!counts(*one)) continue;
    if (core::survives(*one, later) && one->head.is_live(now_ms) &&
        !forgotten.contains(one->head.made())) {
      view = {Type::string,
              {{{}, one->amount}},
              std::max(view.values.empty() ? 0 : view.end_ms, end_of(one->head.expiry_ms))};
    }
    later.push_back(one);
  }
  return view;
}

// Without TTLs the rule has one result. TTLs that were meant for other data can pass to restored
// ones, as the manual says. So a part must be there only if none of these TTLs has ended, and may
// be there only if one has not.
class UndoJudge {
 public:
  UndoJudge(core::BytesView key, const Places& places, const UndoOrder& order, Counts stays)
      : reader_{key, places, stays}, order_{order}, parts_{reader_.writes()} {
    for (const auto& [place, versions] : places) {
      if (core::is_share(place)) add_shares(versions);
    }
  }

  std::string fault_of(const KeyView& before, const KeyView& after) const {
    std::set<Type> types;
    std::map<Item, Writes> allowed;
    std::map<Item, Writes> needed;
    std::set<std::uint64_t> ends;
    for (const auto& part : parts_) {
      auto possible = ends_for(part);
      if (*possible.rbegin() <= order_.now_ms) continue;
      types.insert(part.item.type);
      allowed[part.item] |= part.amount;
      if (*possible.begin() > order_.now_ms) needed[part.item] |= part.amount;
      ends.merge(possible);
    }
    if (types.size() > 1 && after == before) return {};
    for (const auto& [name, amount] : after.values) {
      const Item item{after.type, name};
      if (!allowed.contains(item) || (amount & ~allowed[item]) != 0)
        return "a write counts that is selected, replaced or expired";
      if (!ends.contains(std::min(after.end_ms, after.end_of(name)))) return "its TTL is wrong";
      needed[item] &= ~amount;
    }
    for (const auto& [item, amount] : needed) {
      if (amount != 0 && (item.type == after.type || after.type == Type::none))
        return "a write is missing that is not selected";
    }
    return {};
  }

 private:
  // An increment counts unless it is selected, or was replaced by the time of the last write that
  // stays. A share begins again only after all of it was replaced.
  void add_shares(const std::vector<const Version*>& versions) {
    const auto element = element_of(versions.front()->place);
    auto start = std::max({core::end_of(order_.selection.since), reader_.stamp_at(element).hlc,
                           reader_.stamp_at(reader_.key).hlc});
    // A call that deletes a key and writes it again takes the shares between its two stamps.
    if (const auto* base = reader_.last(reader_.key); base != nullptr && base->head.tombstone)
      start = std::max(start, base->head.made().hlc);
    numbers_.insert(element);
    Writes gone = 0;
    std::map<core::Hlc, const Version*> sums;
    for (const auto* one : versions) {
      // The write that belongs to a take may have gone to a rescue list.
      const auto& made = one->head.made();
      const bool is_only_take =
          one->taken == one->amount && made.hlc != one->added_at && !order_.selects(made);
      if (made.hlc <= start || (is_only_take && one == versions.back())) gone |= one->taken;
      if (one->head.stamp.hlc <= start) {
        std::erase_if(sums, [&](auto& sum) { return sum.second->head.stamp != one->head.stamp; });
      }
      sums.emplace(one->added_at, one);
    }
    for (const auto& [added_at, one] : sums) {
      const auto amount = one->amount & ~std::exchange(gone, gone | one->amount);
      if (amount != 0 && !order_.selects({added_at, one->head.stamp.origin}))
        parts_.push_back(reader_.increments(*one, amount, added_at));
    }
  }

  std::set<std::uint64_t> ends_for(const Part& part) const {
    std::set ends{part.end_ms()};
    const bool is_number = numbers_.contains(part.element);
    const bool is_element = part.item.type != Type::string;
    if (part.end_ms() <= order_.since_ms && part.first.hlc <= core::end_of(order_.selection.since))
      return ends;
    const auto add = [&](std::uint64_t end_ms) {
      if (end_ms > order_.since_ms) ends.insert(end_ms);
    };
    // A TTL in the past ends its key when it is set.
    const auto is_after_since = [&](const core::RecordHead& head) {
      return head.made().hlc > core::end_of(order_.selection.since);
    };
    // Without a selected TTL the key would have expired, and this write would have created it
    // again.
    const auto has_kept_alive = [&](const Version& one) {
      return order_.selects(one) && core::is_ttl_record(one.place) && one.head.stamp < part.last;
    };
    if (part.end_ms() <= part.last.hlc.ms() && has_version(reader_.places, has_kept_alive))
      add(no_end);
    // Without a selected creation, this write would have found the key empty.
    const auto has_created = [&](const Version& one) {
      return has_kept_alive(one) && one.head.tombstone &&
             one.head.kind != core::ChangeKind::write && part.first.hlc > one.head.stamp.hlc;
    };
    if (has_version(reader_.places, has_created)) add(no_end);
    for (const auto& other : parts_) {
      if (is_element && other.item.type != Type::string)
        add(std::min(other.key_end_ms, part.own_end_ms));
      if (other.element == part.element) add(other.end_ms());
    }
    for (const auto& [place, versions] : reader_.places) {
      const bool is_record = core::is_ttl_record(place);
      const bool is_near = element_of(place) == part.element || element_of(place) == reader_.key;
      if (is_record ? !is_near || !(is_number || is_element) : place != part.element) continue;
      for (const auto* one : versions) {
        const auto& head = one->head;
        const bool is_of_later_value = head.is_amended() && head.stamp > part.first;
        if (is_number || ((is_record || is_of_later_value) && !order_.selects(head.made())))
          add(std::max(end_of(head.expiry_ms), is_after_since(head) ? order_.since_ms + 1 : 0));
      }
    }
    // The manual: "If one of them has ended, later elements come back without a TTL."
    if (is_element && *ends.begin() < part.end_ms() && *ends.begin() <= part.last.hlc.ms())
      add(no_end);
    return ends;
  }

  Reader reader_;
  const UndoOrder& order_;
  std::vector<Part> parts_;
  std::set<core::BytesView> numbers_;
};

}

KeyView view_at(core::BytesView key, const Places& places, core::Hlc up_to, std::uint64_t now_ms,
                const std::set<core::Stamp>& forgotten) {
  const auto counts = [&](const Version& one) { return one.head.made().hlc <= up_to; };
  if (!places.empty() && is_ruled(core::Bytes{key}))
    return view_under_rule(places.at(key), counts, now_ms, forgotten);
  const Reader reader{key, places, counts};
  auto parts = reader.writes(forgotten);
  for (const auto& [place, versions] : places) {
    const auto* const last = core::is_share(place) ? reader.last(place) : nullptr;
    if (last == nullptr) continue;
    const auto* sum = last;
    Writes added = 0;  // After a disk was put back, no version may contain all others.
    Writes taken = 0;
    for (const auto* one : versions) {
      if (one->head.stamp != last->head.stamp || !counts(*one)) continue;
      if (one->added_at > sum->added_at) sum = one;
      added |= one->amount;
      taken |= one->taken;
    }
    if (const auto gain = added & ~taken; gain != 0)
      parts.push_back(reader.increments(*last, gain, sum->added_at));
  }
  return view_of_parts(std::move(parts), now_ms);
}

void add_answer(KeyView& view, const history::PastKey& answer) {
  for (const auto& [name, value] : answer.values) {
    view.type = answer.type;
    view.end_ms = end_of(answer.expiry_ms);
    view.values[types::sub_key_of(name)] +=
        amount_of(answer.key, answer.type, value.text, value.score);
    if (answer.type != Type::string && value.expiry_ms != 0)
      view.field_ends[types::sub_key_of(name)] = value.expiry_ms;
  }
}

bool UndoOrder::selects(const core::Stamp& change) const {
  const auto cut = core::cut_of(change.hlc);
  return selection.since < cut && cut <= selection.until &&
         (selection.by.empty() || std::ranges::contains(selection.by, change.origin));
}

// The second stamp of a TTL record only says who has copied it.
bool UndoOrder::selects(const Version& version) const {
  return selects(version.head.stamp) ||
         (selects(version.head.amended) && !core::is_ttl_record(version.place));
}

std::string fault_of_undo(core::BytesView key, const Places& places, const UndoOrder& order,
                          const KeyView& before, const KeyView& after) {
  const auto stays = [&](const Version& one) { return !order.selects(one); };
  if (!has_version(places, std::not_fn(stays)))
    return after == before ? "" : "none of its changes is selected";
  if (is_ruled(core::Bytes{key})) {
    const auto since = core::end_of(order.selection.since);
    if (!has_version(places, [&](auto& one) { return one.head.made().hlc > since && stays(one); }))
      return after == view_at(key, places, since, order.now_ms) ? "" : "it had another value";
    if (after == before || after == view_under_rule(places.at(key), stays, order.now_ms, {}))
      return {};
  }
  return UndoJudge{key, places, order, stays}.fault_of(before, after);
}

bool has_version(const Places& places, Counts fits) {
  return std::ranges::any_of(places | std::views::values | std::views::join,
                             [&](const Version* one) { return fits(*one); });
}

std::string view_text(core::BytesView key, const KeyView& view) {
  if (is_typed(key) || view.values.empty()) return view.text();
  return std::format("{} {:x}", KeyView{view.type, {}, view.end_ms}.text(), view.all() >> 48);
}

std::string versions_text(const Places& places) {
  std::string text;
  for (const auto* one : places | std::views::values | std::views::join) {
    const auto& head = one->head;
    const KeyView view{item_at(one->place).type, {{{}, one->amount}}, end_of(head.expiry_ms)};
    text += std::format("\n  {} of {}: {}", text_of_key(one->place), rank_text(Rank{head}),
                        head.tombstone ? "deleted" : view_text(one->place, view));
    if (one->taken != 0) text += ", taken: " + KeyView{view.type, {{{}, one->taken}}}.text();
    if (one->generation != core::Stamp{}) text += " in " + stamp_text(one->generation);
    for (const auto& seen : one->context) text += ", after " + stamp_text(seen);
  }
  return text;
}

}
