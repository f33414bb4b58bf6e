#pragma once
// The objects that all parts of a node share: the storage engine, the outgoing effects, the log of
// rumours and the counters.

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "core/key.h"
#include "gossip/rumours.h"
#include "node/effect.h"
#include "node/links.h"
#include "node/local_api.h"
#include "node/options.h"
#include "node/outgoing.h"
#include "node/status.h"
#include "replica/replica.h"

namespace starling::node {

struct Shared {
  // `store` outlives this.
  Shared(NodeOptions options_, const Persisted& persisted, const ports::StoreView& store)
      : options{std::move(options_)},
        replica{
            options,
            persisted,
            store,
            {.leave =
                 [this](replica::Request one) {
                   if (std::holds_alternative<replica::SyncStore>(one)) rumours.on_sync_begun();
                   out.at_once(Outgoing::effect_of(std::move(one)));
                 },
             .on_written_here = [this](ports::KeyedRecord&& one) { rumours.add(std::move(one)); },
             .on_changed = [this](const core::Bytes& key, const auto& before,
                                  const auto& after) { note_change(key, before, after); },
             .on_expired = [this](const core::Bytes& key) { note_expired(key); }}},
        is_frozen_{persisted.frozen} {}
  // The members refer to each other.
  Shared(const Shared&) = delete;
  Shared& operator=(const Shared&) = delete;

  // By the operator: no records come or go. A change is persisted with this turn's batch.
  bool is_frozen() const { return is_frozen_; }
  void set_frozen(bool frozen) {
    if (std::exchange(is_frozen_, frozen) == frozen) return;
    replica.records.write_meta(ports::Meta::frozen, core::Bytes(1, frozen ? '\1' : '\0'));
    out.notice(core::Severity::info, "freeze",
               frozen ? "frozen: no repair and no rumours until `starling thaw`" : "thawed");
  }

  // Answers a call of a client with the reason why it is refused.
  void refuse(const Asker& asker, Refusal why) {
    ++counters.refused_calls;
    out.at_once(Reply{asker.answer, Refused{why, replica.amount_of(why)}});
  }

  // Remembers a change of a user's key for the applications that listen (KeysChanged).
  void note_change(const core::Bytes& key, const std::optional<core::RecordHead>& before,
                   const core::RecordHead& after) {
    using How = KeysChanged::How;
    // One that has expired already is told as such.
    if (after.is_expired(replica.written_since_ms())) return;
    if (core::space_of(key) == core::siblings && !after.tombstone) {
      // Its record reads differently now.
      const core::Bytes record{core::record_of_sibling(key)};
      if (core::space_of(record) < core::databases) {
        changed.changes.push_back({record, How::written, after.expiry_ms});
      }
      return;
    }
    if (core::space_of(key) >= core::databases) return;
    const bool had_value = before && !before->tombstone;
    if (after.tombstone) {
      if (!had_value && !is_ruled(key)) return;
      changed.changes.push_back({key, has_siblings(key) ? How::written : How::deleted});
      return;
    }
    auto how = How::written;
    if (had_value && before->stamp == after.stamp) {
      how = after.expiry_ms == 0 ? How::expiry_removed : How::expiry_set;
    } else if (!had_value || !before->is_live(replica.written_since_ms())) {
      how = How::created;
    }
    changed.changes.push_back({key, how, after.expiry_ms});
  }

  void note_expired(const core::Bytes& key) {
    const core::Bytes record{core::key_for_users(key)};
    if (core::space_of(record) >= core::databases) return;
    auto writes = replica.records.siblings().of(record);
    if (writes.empty()) return changed.changes.push_back({record, KeysChanged::How::expired});
    writes.push_back(record);
    replica.when_readable(writes, ports::Want::heads, key.size(),
                          [this, key, record, writes] { note_end_of_one(key, record, writes); });
  }

  const NodeOptions options;
  KeysChanged changed;        // In this turn.
  gossip::RumourLog rumours;  // Own writes, until every peer has acknowledged or declined them.
  Counters counters;
  replica::Replica replica;
  Outgoing out{replica.outbox};
  Links links{out};

 private:
  bool is_ruled(core::BytesView key) const {
    return replica.conflict_rules().rule_for(key) != nullptr;
  }
  // Under a conflict rule, writes stay that a delete had not seen, and the key still reads.
  bool has_siblings(core::BytesView key) const {
    return is_ruled(key) && !replica.records.siblings().of(key).empty();
  }
  // One of several writes that are kept under a conflict rule has expired: `key`. The last one
  // tells of the end of the record.
  void note_end_of_one(const core::Bytes& key, const core::Bytes& record,
                       const std::vector<core::Bytes>& writes) {
    std::pair<std::uint64_t, core::Bytes> last;
    for (const auto& write : writes) {
      const auto& stored = replica.records.pinned(write);
      const auto& head = stored.record.head;
      if (stored.presence != ports::Presence::found || head.tombstone) continue;
      if (head.is_live(replica.life_time().ms())) {
        return changed.changes.push_back({record, KeysChanged::How::written});
      }
      last = std::max(last, {head.expiry_ms, write});
    }
    if (last.second == key) changed.changes.push_back({record, KeysChanged::How::expired});
  }

  bool is_frozen_;
};

}
