#include "sim/undo_laws.h"

#include <algorithm>
#include <ranges>

#include "crdt/stub.h"
#include "sim/past_laws.h"
#include "sim/sibling_book.h"

namespace starling::sim {
namespace {

constexpr auto all_versions = std::views::values | std::views::join;

// The writes that may count after the undo, and those that must, by the versions of one host.
class UndoBounds {
 public:
  UndoBounds(const UndoneKey& undone, const UndoneKey::Host& host) : undone_{undone}, host_{host} {
    for (const auto& [record_key, versions] : host.received) {
      if (core::is_ttl_record(record_key)) continue;
      core::is_share(record_key) ? add_share(record_key) : add_writes(record_key);
    }
  }

  std::map<Item, Writes> allowed;
  std::map<Item, Writes> needed;
  std::map<Item, Writes> expired;  // Only a TTL keeps these from being allowed.
  // The last write of its element, whose value the host had dropped before a longer TTL arrived.
  std::map<Item, Writes> dropped;

 private:
  enum class Fate : std::uint8_t { expired, either, lives };

  std::span<const Version* const> at(core::BytesView record_key) const {
    return at_or_empty(host_.received, record_key);
  }

  // The last write or delete of an element or its key that is not selected.
  core::Stamp last_write(core::BytesView element, bool must_be_shown) const {
    core::Stamp last;
    for (const auto record_key : {element, undone_.key}) {
      for (const auto* one : at(record_key)) {
        const auto& head = one->head;
        if (selection_.has(head.stamp) || (head.tombstone && selection_.has(head.amended)))
          continue;
        if (!must_be_shown || head.stamp.hlc <= since_ || host_.shown.contains(head.made()))
          last = std::max(last, head.stamp);
      }
    }
    return last;
  }

  // Data live by the last TTL that is not selected. If their key was created after `since`, the
  // very last one may apply instead, or the last one before it was created again.
  Fate fate_by(core::BytesView record_key, const core::Stamp& generation, bool is_value) const {
    bool is_new = !is_value && generation.hlc > since_;
    bool was_created = false;
    bool by_staying = true;
    bool by_last = true;
    for (const auto* one : at(record_key)) {
      const auto& head = one->head;
      if (is_value && head.stamp != generation) continue;
      if (head.kind == core::ChangeKind::creation && is_new && !by_last) return Fate::either;
      by_last = !head.is_expired(undone_.now_ms);
      if (head.kind == core::ChangeKind::creation && head.stamp.hlc > since_) {
        is_new = was_created = true;
      } else if (!selection_.has(is_value ? head.made() : head.stamp)) {
        by_staying = by_last;
      }
    }
    if (is_new && (by_staying != by_last)) return Fate::either;
    return by_staying ? Fate::lives : was_created ? Fate::either : Fate::expired;
  }

  // The TTL of a value is also in a record. A host may have a command in only one of the two.
  Fate fate_of(core::BytesView owner, const core::Stamp& generation, bool is_value = false) const {
    const auto record = owner == undone_.key ? core::encode_key_ttl(owner, generation)
                                             : core::encode_field_ttl(owner, generation);
    const auto by_record = fate_by(record, generation, false);
    const auto by_value = fate_by(owner, generation, true);
    const auto has_command = [&](const Version* one) {
      const auto& stamp = one->head.stamp;
      return !selection_.has(stamp) && (is_value ? stamp.hlc > since_ : stamp == generation);
    };
    if (by_record != by_value &&
        std::ranges::any_of(at(is_value ? core::BytesView{record} : owner), has_command))
      return Fate::either;
    return is_value ? by_value : by_record;
  }

  void add(core::BytesView record_key, Fate fate, Writes may, Writes must) {
    (fate == Fate::expired ? expired : allowed)[item_at(record_key)] |= may;
    if (fate == Fate::lives) needed[item_at(record_key)] |= must;
  }

  void add_writes(core::BytesView record_key) {
    const auto last_shown = last_write(record_key, true);
    const auto last = last_write(record_key, false);
    for (const auto* one : at(record_key)) {
      const auto& stamp = one->head.stamp;
      if (one->head.tombstone || selection_.has(stamp) || stamp < last_shown) continue;
      auto fate = fate_of(record_key, stamp, true);
      if (record_key != undone_.key) fate = std::min(fate, fate_of(undone_.key, one->generation));
      const auto is_placeholder = [&](const Version* other) {
        return crdt::is_placeholder_for(record_key, other->head, one->head);
      };
      if (one == at(record_key).back() && std::ranges::any_of(at(record_key), is_placeholder))
        dropped[item_at(record_key)] |= one->amount;
      add(record_key, fate, one->amount, stamp == last && last == last_shown ? one->amount : 0);
    }
  }

  // An increment counts unless it is selected, or the last write that stays has replaced it.
  void add_share(core::BytesView record_key) {
    const auto split = core::split_element(record_key);
    const auto element = split.kind == core::Kind::number ? undone_.key : split.element;
    const auto start = std::max(since_, last_write(element, true).hlc);
    const auto written = last_write(element, false).hlc;
    const bool is_selected = selection_.has(split.owner()) && start <= until_;
    Writes all = 0, read = 0, replaced = 0, taken = 0, withdrawn = 0;
    const auto is_mistake = [&](const Version* one) {
      return one->head.stamp.hlc > start && selection_.has(one->head.stamp);
    };
    bool has_wrong_take = std::ranges::any_of(at(element), is_mistake) ||
                          std::ranges::any_of(at(undone_.key), is_mistake);
    Writes by_since = 0, read_by_since = 0, by_until = 0, read_by_until = 0;
    for (const auto* one : at(record_key)) {
      const auto gain = one->amount & ~one->taken;
      all |= one->amount;
      read |= gain;
      if (one->head.is_reset()) {
        has_wrong_take |= one->head.made().hlc > start && selection_.has(one->head.made());
        if (!selection_.has(one->head.made())) withdrawn |= one->taken & ~taken;
      }
      taken |= one->taken;
      // A take that arrives without changing the stamps is that of an unknown, earlier command.
      for (const auto* twin : at(record_key)) {
        if (twin->head.made() == one->head.made()) withdrawn |= gain & twin->taken;
      }
      if (one->head.made().hlc <= start) replaced |= one->taken;
      if (one->added_at <= since_) by_since |= one->amount, read_by_since |= gain;
      if (one->added_at <= until_) by_until |= one->amount, read_by_until |= gain;
    }
    auto fate = fate_of(undone_.key, split.generation().id);
    if (split.kind == core::Kind::field)
      fate = std::min(fate, fate_of(element, split.first_generation()));
    auto must = read & ~replaced & ~(is_selected ? by_until & ~read_by_since : 0);
    // Increments that have lost to another type are reset without a write.
    must &= ~(has_wrong_take ? withdrawn : taken);
    // A write after `since` replaces older increments that it has taken, or has found expired.
    if (written > since_ && at(record_key).front()->head.stamp.hlc <= written) {
      const auto has_ended = [&](const Version* one) {
        return core::is_ttl_record(one->record_key) && one->head.is_expired(written.ms());
      };
      must &= std::ranges::any_of(host_.received | all_versions, has_ended) ? 0 : ~taken;
    }
    add(record_key, fate, all & ~replaced & ~(is_selected ? read_by_until & ~by_since : 0), must);
  }

  const UndoneKey& undone_;
  const UndoneKey::Host& host_;
  const history::Selection& selection_ = undone_.selection;
  const core::Hlc since_ = core::end_of(selection_.since);
  const core::Hlc until_ = core::end_of(selection_.until);
};

Writes writes_of_item(const KeyView& view, const Item& item) {
  return view.type == item.type && view.values.contains(item.name) ? view.values.at(item.name) : 0;
}

// Writes that are neither selected nor replaced, and have counted before the undo only because the
// record of their TTL was purged. The audit has judged that, and an undo need not repair it.
std::map<Item, Writes> revived_writes(const UndoneKey& undone, const KeyView& before) {
  std::map<Item, Writes> revived;
  if (is_ruled(core::Bytes{undone.key})) return revived;
  for (const auto& host : undone.hosts) {
    const UndoBounds bounds{undone, host};
    const auto unpurged = view_at(undone.key, host.received, last_timestamp, undone.now_ms);
    for (const auto& [item, expired] : bounds.expired) {
      const auto writes = expired & writes_of_item(before, item) & ~writes_of_item(unpurged, item);
      if (writes != 0) revived[item] |= writes;
    }
  }
  return revived;
}

// `may_leave`: a host has reported a reason to leave items as they are.
std::string fault_of_values(const UndoneKey& undone, const KeyView& before, const KeyView& after,
                            bool may_leave) {
  // Hosts with different versions may each decide some items.
  UndoBounds first{undone, undone.hosts.front()};
  UndoBounds second{undone, undone.hosts.back()};
  for (const auto& [item, writes] : revived_writes(undone, before)) first.allowed[item] |= writes;
  const auto is_left = [&](const Item& item) {
    const bool has_come_to_light = item.type == after.type && before.type > after.type;
    return may_leave &&
           (has_come_to_light || writes_of_item(before, item) == writes_of_item(after, item));
  };
  for (const auto& [name, writes] : after.values) {
    const Item item{after.type, name};
    if ((writes & ~(first.allowed[item] | second.allowed[item])) != 0 && !is_left(item))
      return "a write counts that is selected, replaced or expired";
  }
  for (const auto& [item, writes] : first.needed) {
    const auto had = writes_of_item(before, item);
    const auto has = writes_of_item(after, item);
    const bool is_hidden = item.type < after.type && had == 0;
    // The audit has judged whether such a value may stay expired.
    const auto was_gone = (first.dropped[item] | second.dropped[item]) & ~had;
    if ((writes & second.needed[item] & ~has & ~was_gone) != 0 && !is_hidden && !is_left(item))
      return "a write is missing that is not selected";
  }
  return {};
}

}

std::string fault_of_undo(const UndoneKey& undone, const KeyView& before, const KeyView& after) {
  using enum history::Outcome;
  const auto& [key, selection, hosts, outcomes, now_ms, began_ms] = undone;
  const auto since = core::end_of(selection.since);
  bool has_selected = false;
  bool has_others = false;
  std::set<crdt::Type> types;
  std::set ends{no_end};
  for (const auto& host : hosts) {
    for (const auto* one : host.received | all_versions) {
      for (const auto& change :
           {one->head.stamp, one->head.amended, {one->added_at, one->head.stamp.origin}})
        (selection.has(change) ? has_selected : has_others) |= change.hlc > since;
      // An earlier increment that has arrived only within a later version is in no past cut.
      const auto shows_it = [&](const Version* other) {
        return other->added_at == one->added_at && other->head.made().hlc <= since;
      };
      has_others |= core::is_share(one->record_key) && one->added_at <= since &&
                    std::ranges::none_of(host.received | all_versions, shows_it);
      if (one->amount != 0) types.insert(item_at(one->record_key).type);
      if (one->head.expiry_ms != 0) ends.insert(one->head.expiry_ms);
    }
  }
  if (!has_selected) return after == before ? "" : "none of its changes is selected";
  if (!ends.contains(after.end_ms)) return "no client has set this TTL";
  if (*ends.lower_bound(began_ms) <= now_ms) return {};  // The undo may have run on either side.

  const bool may_leave =
      outcomes.contains(not_kept) ||
      (after == before && ((outcomes.contains(expired) && *ends.begin() <= now_ms) ||
                           (outcomes.contains(changed_since) && types.size() > 1)));
  auto then = view_at(key, hosts.front().received, since, now_ms);
  const bool is_agreed = then == view_at(key, hosts.back().received, since, now_ms);
  // A hidden collection of another type is not restored, and neither is its longer TTL.
  if (then.type > crdt::Type::string && types.size() > 1 + types.count(crdt::Type::string))
    then.end_ms = std::min(then.end_ms, after.end_ms);
  if (!has_others && !may_leave && is_agreed && after != then &&
      revived_writes(undone, before).empty())
    return "all changes are selected, and it was " + view_text(key, then);
  if (!is_ruled(core::Bytes{key})) return fault_of_values(undone, before, after, may_leave);
  return after == before || after == then || !is_agreed ? "" : "it had another value";
}

}
