#include "diff/key_judge.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/siblings.h"
#include "diff/excerpts.h"
#include "diff/limits.h"
#include "stability/replacement.h"

namespace starling::diff {

KeyJudge::KeyJudge(core::Bytes key, const JudgeOptions& options)
    : options_{options},
      entry_{.key = std::move(key)},
      readers_{{{options.now_ms, options.horizon},
                {options.now_ms, options.horizon},
                {options.now_ms, options.horizon}}} {}

const Excerpt* KeyJudge::merge(const Excerpt* a, const Excerpt* b, Excerpt& joined) const {
  if (a == b) return a;
  if (a != nullptr && b != nullptr && a->record.head.stamp == b->record.head.stamp) {
    if (share_of(a->key, a->record) && share_of(b->key, b->record)) {
      joined = {a->key,
                crdt::join_shares(core::split_element(a->key), a->record, b->record).record};
      return &joined;
    }
  } else {
    // A node that is behind gives up its old records for those of a current one.
    const auto& terms = options_.terms;
    if (a != nullptr && terms.is_peer_current && !terms.may_give(a->record.head)) return b;
    if (b != nullptr && terms.are_we_current && !terms.may_accept(b->record.head, false)) return a;
  }
  return b == nullptr || (a != nullptr && a->record.head > b->record.head) ? a : b;
}

bool KeyJudge::read(std::size_t side, const Excerpt* excerpt) {
  if (excerpt == nullptr) return false;
  if (core::is_element(excerpt->key)) {
    if (!readers_[side].add(*excerpt)) return false;
  } else {
    if (excerpt->key == key()) readers_[side].set_base(*excerpt);
    auto& writes = writes_[side];
    std::size_t bytes = 0;
    for (const auto& write : writes) bytes += write.record.value.size();
    if (writes.size() <= limits::siblings_max && bytes <= 4 * limits::ruled_value_bytes_max) {
      writes.push_back(*excerpt);
    }
  }
  const auto purgeable = core::purgeable_from(excerpt->record.head);
  return !purgeable || *purgeable > options_.purged;
}

// The elements may have been read before the replacement. Together with it they would read as an
// absent key, which no client has seen. So they stand for the elements that have replaced them.
const Excerpt* KeyJudge::lift(std::size_t side, const Excerpt* element, Excerpt& lifted) const {
  if (element == nullptr || element->record.head.stamp > late_floors_[side] ||
      !core::split_element(element->key).suffix.empty()) {
    return element;
  }
  lifted = *element;
  lifted.record.head.stamp.hlc = {late_floors_[side].hlc.value + 1};
  return &lifted;
}

void KeyJudge::add(const Excerpt* a, const Excerpt* b) {
  STARLING_ASSERT(a != nullptr || b != nullptr);
  STARLING_ASSERT(a == nullptr || b == nullptr || a->key == b->key);
  const auto& record_key = (a != nullptr ? a : b)->key;
  std::array<Excerpt, 2> lifted;
  if (core::is_element(record_key)) {
    const auto element = core::split_element(record_key).element;
    if (element != element_) end_element();
    element_ = element;
    a = lift(of_a, a, lifted[of_a]);
    b = lift(of_b, b, lifted[of_b]);
  } else if (a != b) {
    for (const auto& [side, base] : {std::pair{of_a, a}, {of_b, b}}) {
      if (base != nullptr && base->record.head.made().hlc > options_.began &&
          stability::is_replacement(record_key, base->record.head)) {
        late_floors_[side] = base->record.head.stamp;
      }
    }
  }
  Excerpt joined;
  const auto* const merged = merge(a, b, joined);
  const bool stays_on_a = read(of_a, a);
  const bool stays_on_b = read(of_b, b);
  read(of_merge, merged);
  if (a == b || (!stays_on_a && !stays_on_b)) return;
  const auto head_in = [](const Excerpt* one) {
    return one != nullptr ? one->record.head : core::RecordHead{};
  };
  for (const auto side : {of_a, of_b}) {
    const auto own = head_in(side == of_a ? a : b);
    const auto other = head_in(side == of_a ? b : a);
    entry_.changed = std::max(entry_.changed, own.made().hlc);
    const bool gives =
        merged == &joined
            ? joined.record.value != (side == of_a ? b : a)->record.value || own > other
            : head_in(merged) != other;
    gives_[side] |= gives;
    deletes_[side] |= gives && !core::is_ttl_record(record_key) && !own.is_live(options_.now_ms);
  }
}

void KeyJudge::end_element() {
  if (element_.empty()) return;
  const auto element = core::split_element(element_);
  auto a = readers_[of_a].end_element(element_, element.kind);
  auto b = readers_[of_b].end_element(element_, element.kind);
  readers_[of_merge].end_element(element_, element.kind);
  if (element.kind == core::Kind::number || a.reads_as(b)) return;
  auto& [count, first] = elements_[std::to_underlying(crdt::type_of(element.kind))];
  if (++count > limits::shown_elements) return;
  first.push_back(
      {crdt::name_of(element, {}), shown(std::move(a.state)), shown(std::move(b.state))});
}

void KeyJudge::combine_writes(const core::ConflictRules& rules) {
  const auto* const rule = rules.rule_for(key());
  if (rule == nullptr) return;
  const auto base_on = [&](std::size_t side) {
    const auto& writes = writes_[side];
    return !writes.empty() && writes.front().key == key() ? &writes.front().record : nullptr;
  };
  for (const auto side : {of_a, of_b}) {
    const auto* const winner = base_on(of_merge);
    const auto* const loser = base_on(side);
    if (winner != nullptr && loser != nullptr && core::stays_as_sibling(*winner, *loser, {})) {
      writes_[of_merge].push_back(writes_[side].front());
    }
  }
  for (const auto side : {of_a, of_b, of_merge}) {
    const bool has_siblings = writes_[side].size() > (base_on(side) != nullptr ? 1 : 0);
    if (has_siblings) readers_[side].combine(rules, *rule, writes_[side]);
  }
}

Kind KeyJudge::kind_of(const Content& a, const Content& b, const Content& merged) const {
  if (core::space_of(key()) == core::documents || a.reads_as(b)) return Kind::invisible;
  if (a.state.exists() && b.state.exists()) {
    if (a.state.type != b.state.type) return Kind::type;
    return a.has_values_of(b) ? Kind::ttl : Kind::value;
  }
  const bool is_on_a = a.state.exists();
  const bool loses_some = deletes_[is_on_a ? of_b : of_a] && !merged.has_values_of(is_on_a ? a : b);
  if (loses_some || !merged.state.exists()) return Kind::deleted;
  return is_on_a ? Kind::only_a : Kind::only_b;
}

Winner KeyJudge::winner_of(const Content& a, const Content& b, const Content& merged) const {
  auto is_a = merged.reads_as(a);
  auto is_b = merged.reads_as(b);
  if (is_a && is_b) {  // Only the records tell.
    is_a = gives_[of_a];
    is_b = gives_[of_b];
  }
  if (is_a == is_b) return Winner::merged;
  return is_a ? Winner::a : Winner::b;
}

State KeyJudge::shown(State state) const {
  const bool has_value = options_.has_values && core::space_of(key()) != core::documents;
  state.value.substr(0, has_value ? limits::shown_value_bytes : 0).swap(state.value);
  return state;
}

std::optional<Entry> KeyJudge::finish(const core::ConflictRules& rules) {
  end_element();
  combine_writes(rules);
  auto a = readers_[of_a].content();
  auto b = readers_[of_b].content();
  if (!gives_[of_a] && !gives_[of_b]) {
    if (a.reads_as(b)) return std::nullopt;
    entry_.changed = std::max(a.state.changed, b.state.changed).hlc;
  }
  const auto merged = readers_[of_merge].content();
  entry_.kind = kind_of(a, b, merged);
  entry_.winner = winner_of(a, b, merged);
  if (entry_.kind != Kind::type) {
    auto& [count, first] = elements_[std::to_underlying(std::max(a.state.type, b.state.type))];
    entry_.elements_differ = count;
    if (options_.has_values || a.state.type == b.state.type) entry_.elements = std::move(first);
  }
  entry_.a = shown(std::move(a.state));
  entry_.b = shown(std::move(b.state));
  return std::move(entry_);
}

}
