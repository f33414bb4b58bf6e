#include "sim/holdings.h"

#include <algorithm>
#include <format>
#include <utility>

#include "core/key.h"
#include "crdt/element.h"
#include "crdt/generations.h"
#include "crdt/stub.h"
#include "membership/roster.h"
#include "node/api/entry.h"
#include "node/api/options.h"
#include "sim/checkers.h"
#include "support/writes.h"

namespace starling::sim {
namespace {

std::string text_of(const core::Bytes& key, const Rank& rank) {
  return text_of_key(key) + " of " + rank_text(rank);
}

bool is_entry(const ports::Batch& changes) {
  const auto enters = [](const node::MetaFact& fact) {
    return fact.first == ports::Meta::identity &&
           node::StoredIdentity::decode(fact.second)->phase == node::StoredIdentity::Phase::entered;
  };
  return std::ranges::any_of(changes.meta, enters) &&
         std::ranges::contains(changes.meta, ports::Meta::horizon, &node::MetaFact::first);
}

Holdings::Version version_of(const testing::Write& change) {
  const auto& head = change.after.head;
  Holdings::Version version{Rank{head}, core::purgeable_from(head), head};
  if (core::is_element(change.key)) {
    version.generation =
        crdt::split_value(core::split_element(change.key), change.after.value).generation.id;
    version.is_stub = crdt::is_stub(change.key, change.after);
  }
  return version;
}

// A stub whose generation runs again becomes a tombstone, so that repair fetches its value. The
// stub may have been made or received within the same batch, and may be of a newer write.
bool has_revived_stub(const ports::Removal& removal, const ports::Batch& changes,
                      const auto& stored) {
  const auto& key = removal.key;
  std::optional<core::RecordHead> stub;
  if (stored.contains(key) && stored.at(key).is_stub) stub = removal.before;
  for (const auto& change : changes.records.all()) {
    if (change.key != key) continue;
    if (change.kind == ports::Change::Kind::withdrawn &&
        crdt::is_element_stub(change.after, change.value))
      stub = change.after;
    if (change.is_write() && stub && crdt::is_placeholder_for(key, change.after, *stub))
      return true;
  }
  return false;
}

}

void Holdings::on_batch(core::NodeId node, std::uint64_t batch, const ports::Batch& changes,
                        core::Hlc now) {
  for (const auto& removal : changes.removals) remove(node, batch, removal, changes, now);
  for (const auto& one : testing::writes_of(changes)) check_not_dead(node, one);
  for (const auto& one : testing::writes_of(changes)) {
    change(node, batch, one);
    if (!core::is_ttl_record(one.key)) continue;
    for (const auto& replaced : one.after.context)
      replaced_ttls_.emplace(core::key_for_users(one.key), replaced.origin);
  }
  for (const auto& lost : changes.conflicts)
    nodes_[node].journaled.emplace(lost.key, lost.record.head.made());
  for (const auto& record_key : changes.rescues_dropped)
    nodes_[node].rescued.erase(ports::key_at(record_key));
  for (const auto& [key, record, mark] : changes.rescues) {
    auto& aside = nodes_[node].rescued[key];
    aside = std::max(aside, Rank{record.head});
  }
  // The roster and horizon of this batch belong to the node's next id.
  if (is_entry(changes)) return;
  auto& writer = nodes_[node];
  writer.marks.push_back({batch, writer.horizon, writer.completeness, writer.roster});
  // A horizon that arrives with a roster belongs to the members of that roster.
  Joiners joiners;
  for (const auto& [meta, bytes] : changes.meta) {
    if (meta != ports::Meta::roster) continue;
    const auto roster = membership::Roster::decode(bytes);
    if (!roster) continue;
    const auto former = std::exchange(nodes_[node].roster, roster->ids());
    for (const auto& interval : roster->membership_history().intervals()) {
      if (!std::ranges::contains(former, interval.id)) joiners[interval.id] = interval.since;
    }
  }
  for (const auto& [meta, bytes] : changes.meta) {
    if (meta == ports::Meta::completeness) {
      nodes_[node].completeness = {node::decode_meta_number(bytes)};
    } else if (meta == ports::Meta::horizon) {
      set_horizon(node, {node::decode_meta_number(bytes)}, joiners);
    }
  }
}

// A purged delete cannot stop a write that it had not seen. If it had, the node that made the
// delete has stored the write before, and gets no excuse. Amending a string does not make it
// unseen.
Excuse Holdings::excuse_if_unseen(const Node& node, const core::Bytes& key,
                                  const core::RecordHead& head, const core::Stamp& purged) {
  const auto made = core::is_element(key) ? head.made() : head.stamp;
  if (!late_writers_.contains(made.origin) || node.ever_stored.contains(made)) return {};
  survivors_.insert({key, {made, purged}});
  return Exemption::outlives_purged_delete;
}

void Holdings::check_not_dead(core::NodeId id, const testing::Write& change) {
  const auto& node = nodes_[id];
  const auto version = version_of(change);
  if (version.head.tombstone || version.head.is_reset() || change.before == version.head ||
      !is_dead(node.newest, node.horizon, change.key, version)) {
    return;
  }
  // A withdrawal only ends the element that is stored already, which was checked when it came.
  if (crdt::is_withdrawal(version.head) && change.before &&
      change.before->stamp == version.head.stamp) {
    return;
  }
  const auto held = std::min(node.horizon, node.completeness);
  const bool is_deleted = is_dead(node.newest, {}, change.key, version);
  auto excuse =
      excuse_if(!is_dead(node.newest, held, change.key, version), Exemption::extended_ttl);
  const core::Bytes base{core::key_for_users(change.key)};
  if (!is_deleted ||
      (node.newest.contains(base) && has_passed(node.horizon, node.newest.at(base).head))) {
    if (const auto unseen = excuse_if_unseen(node, change.key, version.head, {})) {
      excuse = unseen;
      if (!is_deleted) revived_.try_emplace({base, version.generation}, node.horizon);
    }
  }
  // Such a survivor has lost its TTL, so clients go on writing to its generation.
  const auto revived = revived_.find({base, version.generation});
  if (!is_deleted && revived != revived_.end() && version.head.stamp.hlc > revived->second)
    excuse = Exemption::outlives_purged_delete;
  add(is_deleted ? Invariant::nothing_dead_comes_back : Invariant::nothing_expired_comes_back, id,
      change.key, version.rank, {}, excuse);
}

bool Holdings::is_dead(const Versions& versions, core::Hlc horizon, const core::Bytes& key,
                       const Version& version) {
  if (!core::is_element(key) || core::is_ttl_record(key)) return false;
  const auto split = core::split_element(key);
  const auto head_at = [&](core::BytesView record_key) {
    const auto found = versions.find(core::Bytes{record_key});
    return found == versions.end() ? core::RecordHead{} : found->second.head;
  };
  const auto has_ended = [&](const core::Stamp& id, core::BytesView value, core::BytesView ttl) {
    const bool has_value = head_at(value).stamp == id && id >= head_at(split.base).stamp;
    const auto head = head_at(has_value ? value : ttl);
    return crdt::End::of(head).is_final(horizon);
  };
  if (has_ended(version.generation, split.base,
                core::encode_key_ttl(split.base, version.generation)))
    return true;
  if (!split.is_share) return version.head.stamp <= head_at(split.base).stamp;
  const auto of_field = split.first_generation();
  return split.kind == core::Kind::field &&
         has_ended(of_field, split.element, core::encode_field_ttl(split.element, of_field));
}

void Holdings::remove(core::NodeId id, std::uint64_t batch, const ports::Removal& removal,
                      const ports::Batch& changes, core::Hlc now) {
  auto& node = nodes_[id];
  const auto& [key, head] = removal;
  const Rank rank{head};
  // The element that has replaced a tombstone may have been dead before the store got it.
  const Version element{
      rank, {}, head, node.newest.contains(key) ? node.newest.at(key).generation : core::Stamp{}};
  const auto ends_it = [&](const ports::Change& base) {
    return is_dead({{core::Bytes{base.key}, {{}, {}, base.after}}}, node.horizon, key, element);
  };
  const bool is_swept =
      core::is_element(key) && (is_dead(node.newest, node.horizon, key, element) ||
                                std::ranges::any_of(changes.records.writes(), ends_it));
  const bool is_put_aside = std::ranges::contains(changes.rescues, key, &ports::Rescued::key);
  if (has_passed(node.horizon, head)) {
    if (has_passed(node.completeness, head) || (node.may_purge_early && !is_put_aside)) {
      node.purged.insert(key);
      if (node.newest.contains(key))
        node.unsynced.push_back({batch, key, node.newest.at(key), true});
      return;
    }
    if (!is_swept && !was_dropped(id, removal)) {
      return add(Invariant::no_purge_above_completeness, id, key, rank);
    }
  }
  const bool is_revived = has_revived_stub(removal, changes, node.newest);
  if (!is_swept && !is_put_aside && !is_revived && !may_discard(id, removal)) {
    const bool is_damaged = node.rotten.contains(key) && !node.newest.contains(key);
    if (has_value(head, now) && !is_damaged) {
      add(Invariant::no_live_record_dropped, id, key, rank);
    } else if (!was_known_elsewhere(id, removal)) {
      add(Invariant::only_known_records_are_removed, id, key, rank);
    }
  }
  node.newest.erase(key);
  node.unsynced.push_back({batch, key, std::nullopt});
}

// A record may be removed before the horizon has passed it only if a current member holds another
// version of the key in its tree, an element of the key, or a sibling.
bool Holdings::was_dropped(core::NodeId id, const ports::Removal& removal) const {
  if (with_siblings_.contains(removal.key)) return true;
  const auto& ours = nodes_.at(id);
  const bool has_ttl = removal.before.expiry_ms != 0;
  const auto base = has_ttl ? core::key_for_users(removal.key) : core::BytesView{removal.key};
  return std::ranges::any_of(nodes_, [&](const auto& entry) {
    const auto& [other, theirs] = entry;
    const bool is_current = theirs.horizon == ours.horizon && theirs.completeness >= ours.horizon;
    const auto member = theirs.twin_of ? theirs.twin_of : other;
    if (other == id || !is_current || !std::ranges::contains(ours.roster, member)) return false;
    const auto element = theirs.newest.lower_bound(core::begin_of_elements(base));
    if (element != theirs.newest.end() && core::key_for_users(element->first) == base) return true;
    // An element that a recent SET or DEL has swept is still in the tree at earlier cuts.
    const auto floor = theirs.newest.find(core::Bytes{core::key_for_users(removal.key)});
    if (core::is_element(removal.key) && floor != theirs.newest.end() &&
        floor->second.head.stamp.hlc > theirs.horizon)
      return true;
    const auto found = theirs.newest.find(removal.key);
    // Two versions of a share may have the same stamps, if one has been joined with an increment.
    if (found == theirs.newest.end() || found->second.head == removal.before) return false;
    const auto& may_go = found->second.may_go;
    return !may_go || *may_go > theirs.horizon;
  });
}

bool Holdings::was_known_elsewhere(core::NodeId id, const ports::Removal& removal) const {
  const auto& [key, head] = removal;
  const auto& ours = nodes_.at(id).newest;
  return std::ranges::any_of(nodes_, [&](const auto& entry) {
    if (entry.first == id) return false;
    const auto found = entry.second.newest.find(key);
    return (found != entry.second.newest.end() && found->second.rank >= Rank{head}) ||
           (ours.contains(key) &&
            is_dead(entry.second.newest, entry.second.horizon, key, ours.at(key)));
  });
}

void Holdings::change(core::NodeId id, std::uint64_t batch, const testing::Write& change) {
  auto& node = nodes_[id];
  const auto& head = change.after.head;
  const auto version = version_of(change);
  const auto [newest, is_new] = node.newest.try_emplace(change.key, version);
  // A node that is behind gives a TTL an old stamp, or takes the whole sum of an old share.
  // Neither record has a value that could come back.
  const bool has_no_value =
      core::is_share(change.key) ? head.is_reset() : core::is_ttl_record(change.key);
  const bool follows_purged = has_passed(node.horizon, newest->second.head) && has_no_value &&
                              head.made() > newest->second.head.made();
  // A host that is behind brings a TTL record that the members have retired and purged, because its
  // increments may need it. That has the same effect as reinstating the record.
  const auto& known = newest->second.head;
  const bool is_reinstated = known.is_retired() && has_passed(node.horizon, known) &&
                             head.stamp == known.stamp && head.expiry_ms == known.expiry_ms;
  // The placeholder of an expired field has no amendment. Both records are dead.
  const bool is_placeholder =
      has_passed(node.horizon, known) && crdt::is_placeholder_for(change.key, head, known);
  const bool may_be_older = follows_purged || is_reinstated || is_placeholder;
  if (!is_new && version.rank < newest->second.rank && !may_be_older) {
    const auto& [rank, may_go, later, generation, is_stub] = newest->second;
    Excuse excuse;
    if (has_passed(node.horizon, later)) {
      excuse = excuse_if_unseen(node, change.key, head, rank.stamp);
      // A returning host brings every running TTL that its unseen writes may need. One that the
      // members had seen is no survivor, so it excuses no other violation.
      const bool may_be_needed = !absent_.empty() || late_writers_.contains(head.stamp.origin);
      if (core::is_ttl_record(change.key) && !head.tombstone && may_be_needed)
        excuse = Exemption::outlives_purged_delete;
      // It also brings a value that its own EXPIRE has ended, in order to end the increments of
      // that value. The record is dead, so it is no survivor either.
      if (!excuse && has_passed(node.horizon, head) && late_writers_.contains(head.amended.origin))
        excuse = Exemption::outlives_purged_delete;
      // A second returning host ends a survivor of the first with an older delete of the key.
      const auto is_of_key = [&](const auto& survivor) {
        return core::key_for_users(survivor.first) == change.key &&
               survivor.second.made < head.stamp;
      };
      if (!excuse && head.tombstone && std::ranges::any_of(survivors_, is_of_key))
        excuse = Exemption::outlives_purged_delete;
    }
    add(Invariant::nothing_older_comes_back, id, change.key, rank,
        " is followed by " + rank_text(version.rank), excuse);
  }
  if (const auto former = node.given_up.extract(change.key)) {
    const auto& [rank, why] = former.mapped();
    if (version.rank < rank && !has_no_value) {
      const auto unseen = why == Exemption::purged_before_join
                              ? excuse_if_unseen(node, change.key, head, rank.stamp)
                              : Excuse{};
      add(Invariant::nothing_older_comes_back, id, change.key, rank,
          " is followed by " + rank_text(version.rank), unseen.value_or(why));
    }
  }
  newest_stamp_ = std::max(newest_stamp_, head.made().hlc);
  node.ever_stored.insert({head.stamp, head.made()});
  if (const auto made = head.made(); made.hlc > node.horizon)
    node.newest_from[made.origin] = std::max(node.newest_from[made.origin], made.hlc);
  newest->second = version;
  node.purged.erase(change.key);
  node.unsynced.push_back({batch, change.key, version});
}

void Holdings::set_horizon(core::NodeId id, core::Hlc horizon, const Joiners& joiners) {
  auto& node = nodes_[id];
  if (horizon < node.horizon) {
    add(Invariant::horizons_rise, id, std::format("{} after {}", horizon.ms(), node.horizon.ms()));
  }
  core::Hlc former = node.horizon;
  for (const auto member : node.roster) {
    for (const auto* holder : holders_of(member)) former = std::max(former, holder->horizon);
  }
  if (horizon > former) check_horizon(id, horizon, former, joiners);
  nodes_[id].horizon = horizon;
}

std::vector<const Holdings::Node*> Holdings::holders_of(core::NodeId id) const {
  std::vector<const Node*> holders;
  for (const auto& [book, node] : nodes_) {
    if (book == id || node.twin_of == id) holders.push_back(&node);
  }
  return holders;
}

// Every member of the roster must durably hold all records at or below the horizon that any of them
// holds. Records below the former horizon are not checked again. If several hosts run under one id,
// any of them may have acknowledged for that member.
void Holdings::check_horizon(core::NodeId id, core::Hlc horizon, core::Hlc former,
                             const Joiners& joiners) {
  auto roster = nodes_[id].roster;
  // A node may move its horizon, and then admit a host above it, before the batch is written.
  std::erase_if(roster,
                [&](auto one) { return joiners.contains(one) && joiners.at(one) >= horizon; });
  // By key, and by whether a copy of the holder's disk may have acknowledged without the record.
  std::map<std::pair<core::Bytes, bool>, Version> demands;
  for (const auto member : roster) {
    const auto holders = holders_of(member);
    for (const auto* holder : holders) {
      for (const auto& [key, version] : holder->newest) {
        // A node that was alone may have purged it, and joined others since.
        const bool is_past =
            (version.may_go && *version.may_go <= former) || holder->purged.contains(key);
        const auto made = version.rank.made().hlc;
        if (is_past || made > horizon || is_dead(holder->newest, former, key, version)) continue;
        auto& demand = demands[{key, holders.size() > 1 || made <= holder->acknowledged_by_copy}];
        if (demand.head < version.head) demand = version;
      }
    }
  }
  for (const auto member : roster) {
    if (accomplices_.contains(member)) continue;
    const auto holders = holders_of(member);
    for (const auto& [demanded, version] : demands) {
      const auto& head = version.head;
      const auto& [key, is_of_copy] = demanded;
      const auto is_held_by = [&](const Node* node) {
        const auto held = node->durable.find(key);
        return (held != node->durable.end() && held->second.rank >= Rank{head}) ||
               is_dead(node->durable, former, key, version);
      };
      if (!holders.empty() && std::ranges::all_of(holders, is_held_by)) continue;
      auto excuse = excuse_if(is_of_copy, Exemption::confirmed_by_copy);
      for (const auto* node : holders) {
        if (is_held_by(node) || head.made().hlc <= node->acknowledged_by_copy)
          excuse = Exemption::confirmed_by_copy;
        if (node->rotten.contains(key)) excuse = Exemption::corrupt_record;
      }
      if (excuse && !passed_early_.insert(head.made()).second) continue;
      add(Invariant::members_hold_what_horizon_passes, id, key, Rank{head},
          std::format(" is missing on {} at {}", core::to_text(member), horizon.ms()), excuse);
      if (!excuse) return;
    }
  }
}

void Holdings::on_synced(core::NodeId id, std::uint64_t batches) {
  auto& node = nodes_[id];
  while (!node.marks.empty() && node.marks.front().batch <= batches) node.marks.pop_front();
  while (!node.unsynced.empty() && node.unsynced.front().batch <= batches) {
    auto& change = node.unsynced.front();
    if (change.version) {
      node.durable[change.key] = *change.version;
    } else {
      node.durable.erase(change.key);
    }
    node.unsynced.pop_front();
  }
}

// Reduces the node to the state after its first `batches` batches.
void Holdings::cut_back(Node& node, std::uint64_t batches) {
  while (!node.marks.empty() && node.marks.back().batch > batches) {
    node.horizon = node.marks.back().horizon;
    node.completeness = node.marks.back().completeness;
    node.roster = node.marks.back().roster;
    node.marks.pop_back();
  }
  while (!node.unsynced.empty() && node.unsynced.back().batch > batches) {
    if (node.unsynced.back().is_purge) node.purged.erase(node.unsynced.back().key);
    node.unsynced.pop_back();
  }
  node.newest = node.durable;
  for (const auto& [batch, key, version, is_purge] : node.unsynced) {
    if (version) {
      node.newest[key] = *version;
    } else {
      node.newest.erase(key);
    }
  }
}

void Holdings::on_down(core::NodeId id, std::uint64_t batches_left, bool has_lost_power) {
  cut_back(nodes_[id], batches_left);
  if (has_lost_power) on_synced(id, batches_left);
}

void Holdings::give_up_key(Node& node, const core::Bytes& key, Exemption why) {
  if (const auto held = node.newest.extract(key)) node.given_up[key] = {held.mapped().rank, why};
  node.durable.erase(key);
  std::erase_if(node.unsynced, [&](const auto& change) { return change.key == key; });
}

void Holdings::on_rot(core::NodeId id, const core::Bytes& key) {
  give_up_key(nodes_[id], key, Exemption::corrupt_record);
  nodes_[id].rotten.insert(key);
}

bool Holdings::on_set_aside(core::NodeId id, const core::Bytes& key, const Rank& rank) {
  auto& node = nodes_[id];
  const auto newest = node.newest.find(key);
  if (newest == node.newest.end() || newest->second.rank != rank) return false;
  give_up_key(node, key, Exemption::rescue_list);
  node.rescued[key] = rank;
  return true;
}

void Holdings::on_renewed(core::NodeId id, core::NodeId heir) {
  const bool is_known = nodes_.contains(heir);
  auto& ours = nodes_[heir];
  const auto& theirs = nodes_[id];
  ours.is_destroyed = false;
  if (is_known) ours.acknowledged_by_copy = newest_stamp_;
  ours.given_up = theirs.given_up;
  ours.ever_stored = theirs.ever_stored;
  ours.journaled = theirs.journaled;
  ours.newest = theirs.newest;
  ours.durable = theirs.durable;
  ours.rescued = theirs.rescued;
  ours.rotten = theirs.rotten;
  ours.purged = theirs.purged;
  ours.unsynced = theirs.unsynced;
  nodes_[id].is_destroyed = true;  // Its data lives on under the new id.
  // A copy acknowledges no later record for its original.
  if (const auto original = std::exchange(nodes_[id].twin_of, {})) {
    auto& up_to = nodes_[original].acknowledged_by_copy;
    up_to = std::max(up_to, newest_stamp_);
  }
}

Holdings::Image Holdings::image_of(core::NodeId id, std::uint64_t batches_written) const {
  const auto found = nodes_.find(id);
  if (found == nodes_.end()) return {};
  auto node = found->second;
  cut_back(node, batches_written);
  return {node.newest, node.rotten, node.roster, node.horizon, node.completeness, node.purged};
}

void Holdings::on_put_back(core::NodeId id, const Image& image) {
  on_twin(id, image, {});
  nodes_[id].acknowledged_by_copy = newest_stamp_;
}

void Holdings::on_twin(core::NodeId book, const Image& image, core::NodeId id) {
  Node node;
  node.newest = node.durable = image.versions;
  node.rotten = image.rotten;
  node.purged = image.purged;
  node.roster = image.roster;
  node.horizon = image.horizon;
  node.completeness = image.completeness;
  node.twin_of = id;
  nodes_[book] = std::move(node);
}

void Holdings::on_twin_put_back(core::NodeId book, const Image& image, core::NodeId id) {
  on_put_back(book, image);
  nodes_[book].twin_of = id;
}

void Holdings::on_twin_left_alone(core::NodeId book) {
  auto twin = nodes_.extract(book);
  const auto id = std::exchange(twin.mapped().twin_of, {});
  twin.mapped().acknowledged_by_copy = newest_stamp_;
  nodes_.insert_or_assign(id, std::move(twin.mapped()));
}

void Holdings::forget_purged(core::NodeId id) {
  constexpr auto why = Exemption::purged_before_join;
  auto& node = nodes_[id];
  for (const auto& key : std::exchange(node.purged, {})) {
    if (node.newest.contains(key)) forgotten_.insert({key, {node.newest.at(key).rank, why}});
    give_up_key(node, key, why);
  }
}

Excuse Holdings::why_forgotten(const core::Bytes& key, const core::Stamp& after) const {
  for (const auto& [record_key, version] : forgotten_) {
    const bool concerns = record_key.starts_with(key) || record_key == core::key_for_users(key);
    if (core::is_ttl_record(record_key) &&
        core::key_for_users(record_key) == core::key_for_users(key))
      return version.second;
    if (concerns && version.first.made() > after) return version.second;
  }
  return {};
}

void Holdings::on_impersonated(core::NodeId id, bool has_ended) {
  nodes_[id].acknowledged_by_copy = has_ended ? newest_stamp_ : core::Hlc{~std::uint64_t{0}};
}

void Holdings::on_destroyed(core::NodeId id) { nodes_[id].is_destroyed = true; }

bool Holdings::is_safe(const core::Bytes& key, const Rank& rank,
                       const std::set<core::NodeId>& but_for) const {
  const auto keeps = [&](const auto& entry) {
    if (but_for.contains(entry.first)) return false;
    const auto& node = entry.second;
    const auto found = node.durable.find(key);
    return !node.is_destroyed && found != node.durable.end() && found->second.rank >= rank;
  };
  return std::ranges::any_of(nodes_, keeps) || is_rescued(key, rank);
}

bool Holdings::holds(core::NodeId id, const core::Bytes& key, const Rank& rank) const {
  if (!nodes_.contains(id)) return false;
  const auto& node = nodes_.at(id);
  return (node.newest.contains(key) && node.newest.at(key).rank >= rank) ||
         (node.rescued.contains(key) && node.rescued.at(key) >= rank);
}

Holdings::Versions Holdings::durable_of(core::NodeId id) const {
  return nodes_.contains(id) ? nodes_.at(id).durable : Versions{};
}

std::optional<core::Bytes> Holdings::first_missing(core::NodeId id, const Versions& held,
                                                   core::NodeId member) const {
  if (!nodes_.contains(member)) return std::nullopt;
  const auto& source = nodes_.at(member);
  for (const auto& [key, version] : held) {
    // The record has arrived, and was corrupted afterwards.
    if (nodes_.contains(id) && nodes_.at(id).rotten.contains(key)) continue;
    // Its collection was deleted, and `member` has not heard of that yet.
    if (nodes_.contains(id) && is_dead(nodes_.at(id).newest, nodes_.at(id).horizon, key, version))
      continue;
    const auto now = source.newest.find(key);
    const bool is_gone = now == source.newest.end() || now->second.rank < version.rank ||
                         has_purged(member, key, version.rank) ||
                         has_passed(source.horizon, version.head) ||
                         is_dead(source.newest, source.horizon, key, version) ||
                         is_dead(source.newest, source.horizon, key, now->second);
    if (!is_gone && !holds(id, key, version.rank)) return key;
  }
  return std::nullopt;
}

bool Holdings::has_purged(core::NodeId id, const core::Bytes& key, const Rank& rank) const {
  if (!nodes_.contains(id)) return false;
  const auto& node = nodes_.at(id);
  const auto found = node.newest.find(key);
  return found != node.newest.end() && found->second.rank >= rank &&
         (node.purged.contains(key) || has_passed(node.horizon, found->second.head));
}

bool Holdings::is_rescued(const core::Bytes& key, const Rank& rank) const {
  return std::ranges::any_of(nodes_, [&](const auto& entry) {
    const auto found = entry.second.rescued.find(key);
    return !entry.second.is_destroyed && found != entry.second.rescued.end() &&
           found->second >= rank;
  });
}

std::map<core::Bytes, Rank> Holdings::rescued() const {
  std::map<core::Bytes, Rank> all;
  for (const auto& [id, node] : nodes_) {
    if (node.is_destroyed) continue;
    for (const auto& [key, rank] : node.rescued) {
      auto& largest = all[key];
      largest = std::max(largest, rank);
    }
  }
  return all;
}

core::Hlc Holdings::newest_on_members(core::NodeId origin) const {
  core::Hlc newest;
  for (const auto& [id, node] : nodes_) {
    const auto found = node.newest_from.find(origin);
    if (id != origin && !absent_.contains(id) && found != node.newest_from.end())
      newest = std::max(newest, found->second);
  }
  return newest;
}

void Holdings::on_absent(core::NodeId node) {
  late_writers_.insert(node);
  if (absent_.insert(node).second) newest_at_removal_[node] = newest_on_members(node);
}

bool Holdings::has_reached_members(const core::Stamp& made) const {
  const auto then = newest_at_removal_.find(made.origin);
  if (then != newest_at_removal_.end() && made.hlc <= then->second) return true;
  return made.hlc <= newest_on_members(made.origin);
}

bool Holdings::was_stored_by_member(const core::Stamp& made) const {
  return std::ranges::any_of(nodes_, [&](const auto& entry) {
    if (entry.first == made.origin) return false;
    return !absent_.contains(entry.first) && entry.second.ever_stored.contains(made);
  });
}

bool Holdings::has_in_roster(core::NodeId id, core::NodeId member) const {
  const auto found = nodes_.find(id);
  return found != nodes_.end() && std::ranges::contains(found->second.roster, member);
}

bool Holdings::is_behind(core::NodeId id) const {
  const auto found = nodes_.find(id);
  return found == nodes_.end() ||
         found->second.completeness < std::max(found->second.horizon, core::Hlc{1});
}

bool Holdings::may_discard(core::NodeId id, const ports::Removal& removal) const {
  if (!nodes_.contains(id) || !is_behind(id) || core::is_share(removal.key)) return false;
  const auto& ours = nodes_.at(id);
  if (!ours.may_purge_early || removal.before.stamp.hlc > ours.horizon) return false;
  return std::ranges::any_of(ours.roster, [&](core::NodeId member) {
    if (member == id || !nodes_.contains(member)) return false;
    const auto& theirs = nodes_.at(member);
    const auto made = removal.before.made();
    return theirs.ever_stored.contains(made) || theirs.journaled.contains({removal.key, made}) ||
           theirs.purged.contains(removal.key);
  });
}

core::Hlc Holdings::horizon_of(core::NodeId id) const {
  const auto found = nodes_.find(id);
  return found == nodes_.end() ? core::Hlc{} : found->second.horizon;
}

void Holdings::add(Invariant invariant, core::NodeId id, const std::string& detail) {
  violations_.push_back({invariant, core::to_text(id) + ": " + detail});
}

void Holdings::add(Invariant invariant, core::NodeId id, const core::Bytes& key, const Rank& rank,
                   const std::string& more, Excuse excuse) {
  violations_.push_back({invariant, core::to_text(id) + ": " + text_of(key, rank) + more, excuse,
                         key, rank.stamp, rank.amended});
}

}
