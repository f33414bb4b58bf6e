#include "history/changes.h"

#include <algorithm>
#include <functional>
#include <map>
#include <ranges>
#include <tuple>

#include "crdt/generations.h"
#include "history/limits.h"

namespace starling::history {
namespace {

struct Event {
  Change::Kind kind;
  const Version* version;
};

Change::Kind kind_of_write(const Version& version) {
  using enum Change::Kind;
  if (version.source == Version::Source::floor) return deleted_with_key;
  if (version.head.tombstone) return deleted;
  return version.head.kind == core::ChangeKind::write ? written : ttl_changed;
}

// Resets, copies of TTLs and the TTL records of creations are side effects of other changes.
auto events_of(const Item& item, const Selection& selection) {
  std::map<core::Stamp, Event, std::greater<>> events;
  const auto add = [&](const core::Stamp& stamp, Change::Kind kind, const Version& one) {
    if (selection.has(stamp)) events.emplace(stamp, Event{kind, &one});
  };
  for (const auto& one : item.value.versions) {
    if (!one.head.tombstone) add(one.head.stamp, Change::Kind::written, one);
    add(one.head.tombstone ? one.head.stamp : one.head.made(), kind_of_write(one), one);
  }
  for (const auto& chain : item.shares) {
    for (const auto& one : chain.versions) {
      if (one.has_value() && share_in(chain, one).added.last() == one.head.made().hlc)
        add(one.head.made(), Change::Kind::incremented, one);
    }
  }
  for (const auto& chain : item.ttls) {
    for (const auto& one : chain.versions) {
      if (one.head.kind == core::ChangeKind::write)
        add(one.head.stamp, Change::Kind::ttl_changed, one);
    }
  }
  return events;
}

// A version that its writer has replaced within the same second has only its head left.
void drop_short_lived(VersionChain& chain) {
  auto& versions = chain.versions;
  for (auto at = versions.size(); at-- > 1;) {
    const auto& one = versions[at - 1];
    const auto& next = versions[at].head.made();
    if (one.source == Version::Source::successor && !one.head.tombstone && !one.head.is_reset() &&
        one.head.made().origin == next.origin &&
        (core::cut_of(one.head.made().hlc) == core::cut_of(next.hlc) ||
         one.head.stamp == versions[at].head.stamp)) {
      versions.erase(versions.begin() + static_cast<std::ptrdiff_t>(at) - 1);
    }
  }
}

void list_item(const Item& string, Item item, const Selection& selection, const Circumstances& node,
               std::vector<Change>& changes) {
  drop_short_lived(item.value);
  std::ranges::for_each(item.shares, drop_short_lived);
  std::ranges::for_each(item.ttls, drop_short_lived);
  const auto value_at = [&](core::Hlc at) {
    return preview_of(read_item(string, item, Moment::at(at), node).value);
  };
  auto left = limits::changes_max;
  const auto erased = erased_at(node.erasures, string.value.key);
  for (const auto& [stamp, event] : events_of(item, selection)) {
    if (stamp.hlc <= erased) return;
    if (left-- == 0) return void(changes.back().is_oldest_listed = true);
    const auto& head = event.version->head;
    // A write takes the shares just before it gets its own stamp.
    const bool takes_shares = !item.shares.empty() && event.kind < Change::Kind::incremented;
    const auto begin = takes_shares ? core::Hlc::from_ms(stamp.hlc.ms()) : stamp.hlc;
    Change change{string.value.key,
                  event.kind,
                  stamp,
                  item.type(),
                  item.type() == crdt::Type::list ? item.name()
                                                  : item.name().substr(0, limits::preview_bytes),
                  value_at({begin.value - 1}),
                  value_at(head.made().hlc)};
    if (event.kind == Change::Kind::deleted_with_key && !change.before) {
      ++left;
      continue;
    }
    if (event.kind == Change::Kind::ttl_changed) {
      if (item.is_string() && !change.before) change.type = crdt::Type::none;
      change.after = change.before.value_or(Value{});
      change.after->expiry_ms = head.expiry_ms;
    }
    changes.push_back(std::move(change));
  }
}

core::Bytes prefix_of(core::BytesView base) {
  constexpr std::size_t prefix_bytes_max = 64;
  const auto key = core::decode_key(base).value_or("").substr(0, prefix_bytes_max);
  return key.substr(0, key.find_first_of(":/.-_|", 1) + 1);
}

// If one member does several things to a key within a second, the last kind here counts.
enum class Act : std::uint8_t { written, ttl_shortened, deleted };

// None: the row shows no command.
std::optional<std::pair<core::Stamp, Act>> act_in(const ports::Row& row) {
  const auto& before = row.record.head;
  const auto& after = row.successor;
  const bool is_ttl = core::is_ttl_record(row.key);
  if (row.ending == ports::Ending::trace && before.tombstone) return {{before.stamp, Act::deleted}};
  if (row.ending == ports::Ending::trace && is_ttl) return {{before.stamp, Act::ttl_shortened}};
  if (!after.stamp.origin || core::space_of(row.key) == core::siblings) return std::nullopt;
  if (after.tombstone && !is_ttl) return {{after.stamp, Act::deleted}};
  const bool is_amendment = is_ttl || (before.stamp == after.stamp && !core::is_share(row.key));
  return {{after.made(), is_amendment && crdt::ends_later(before.expiry_ms, after.expiry_ms)
                             ? Act::ttl_shortened
                             : Act::written}};
}

}

void list_changes(const KeyPart& part, const Selection& selection, const Circumstances& node,
                  std::vector<Change>& changes) {
  part.each_item([&](const Item& item) { list_item(part.string, item, selection, node, changes); });
}

std::vector<Activity> count_changes(std::span<const ports::Row> rows, core::BytesView counted,
                                    const Selection& selection) {
  std::map<std::tuple<core::BytesView, core::Cut, core::NodeId>, Act> acts;
  std::map<std::tuple<core::Cut, core::NodeId, core::Bytes>, Activity> groups;
  for (const auto& row : rows) {
    const auto act = act_in(row);
    const auto base = core::key_for_users(row.key);
    if (!act || !selection.has(act->first) ||
        (base == counted && row.ending == ports::Ending::with_key))
      continue;
    auto& known = acts[{base, core::cut_of(act->first.hlc), act->first.origin}];
    known = std::max(known, act->second);
  }
  for (const auto& [change, act] : acts) {
    const auto& [base, cut, member] = change;
    const auto prefix = prefix_of(base);
    auto& group =
        groups.try_emplace({cut, member, prefix}, Activity{cut, member, prefix}).first->second;
    ++(act == Act::deleted   ? group.deleted
       : act == Act::written ? group.written
                             : group.ttl_shortened);
  }
  return std::ranges::to<std::vector>(groups | std::views::values);
}

}
