#pragma once
// The state that all of a node's components share: the clock, the storage engine, the outgoing
// effects, the logs of rumours, deltas and changes, and the counters.

#include <functional>
#include <span>
#include <utility>
#include <variant>

#include "gossip/delta_log.h"
#include "gossip/rumours.h"
#include "history/query.h"
#include "node/api/effect.h"
#include "node/api/local_api.h"
#include "node/api/options.h"
#include "node/api/status.h"
#include "node/context/early_writes.h"
#include "node/context/gap_tracker.h"
#include "node/context/key_changes.h"
#include "node/context/links.h"
#include "node/context/outage_tracker.h"
#include "node/context/outgoing.h"
#include "replica/replica.h"
#include "satellite/change_log.h"

namespace starling::node {

struct Shared {
  // `store` outlives this.
  Shared(NodeOptions options_, const Persisted& persisted, const ports::StoreView& store)
      : options{std::move(options_)},
        clock{persisted},
        replica{options,
                persisted,
                store,
                clock,
                {.emit =
                     [this](replica::Request one) {
                       if (std::holds_alternative<replica::SyncStore>(one)) rumours.on_sync_begun();
                       out.immediately(Outgoing::effect_of(std::move(one)));
                     },
                 .on_written_here =
                     [this](const ports::Change& write, std::size_t call_bytes,
                            core::Hlc withheld) { rumours.add_write(write, call_bytes, withheld); },
                 .on_stored =
                     [this](auto changes) {
                       delta_log.on_stored(changes, clock.hlc());
                       change_log.on_stored(changes);
                       if (uploader) uploader(changes);
                       if (follower) follower(changes);
                       early_writes.on_stored(changes, replica.storage.stability.horizon());
                     },
                 .on_changed = [this](const auto& change) { key_changes.on_changed(change); },
                 .on_expired = [this](const core::Bytes& key) { key_changes.on_expired(key); }}},
        early_writes{persisted.identity.early_writes},
        is_frozen_{persisted.frozen} {}
  // The members refer to each other.
  Shared(const Shared&) = delete;
  Shared& operator=(const Shared&) = delete;

  // Call it before each event.
  void set_now(core::Now now) {
    clock.set_now(now);
    replica.begin_event();
  }

  // A node that the operator has frozen exchanges no records. This turn's batch persists a change.
  bool is_frozen() const { return is_frozen_; }
  void set_frozen(bool frozen) {
    if (std::exchange(is_frozen_, frozen) == frozen) return;
    replica.storage.records.write_meta(ports::Meta::frozen, core::Bytes(1, frozen ? '\1' : '\0'));
    out.notice(core::Severity::info, "freeze",
               frozen
                   ? "frozen: replication and repair are paused until you run `starling node thaw`"
                   : "thawed");
  }

  // Sends a message over the link to `peer`.
  void send_frame(core::NodeId peer, StreamBody body) {
    out.immediately(SendFrame{peer, {clock.hlc(), std::move(body)}});
  }

  void answer(const ReplyTo& reply_to, LocalReply reply) {
    if (reply_to.is_of_node) return reply_to.answer(std::move(reply));
    out.immediately(Reply{reply_to.answer, std::move(reply)});
  }
  // Answers a call of a client with the reason why it is refused.
  void refuse(const ReplyTo& reply_to, const Refused& refused) {
    ++counters.refused_calls;
    answer(reply_to, refused);
  }
  void refuse(const ReplyTo& reply_to, Refusal why) {
    refuse(reply_to, Refused{.why = why,
                             .amount = replica.writer.amount_of(why),
                             .is_out_of_inodes = replica.storage.disk.is_out_of_inodes()});
  }

  // The node's only reader of the rescue list and the conflict journal. It waits until the batch is
  // written, so that the listing has all entries made so far. It leaves out erased entries, unless
  // the caller is about to remove them.
  void read_kept(ListKept request, bool includes_erased = false) {
    if (!includes_erased) {
      request.done = [this, done = std::move(request.done)](KeptListing listing) mutable {
        std::erase_if(listing.records, [this](const ports::Kept& one) {
          return !erasures.empty() &&
                 one.record.head.made().hlc <=
                     history::erased_at(erasures, core::key_for_users(one.key));
        });
        done(std::move(listing));
      };
    }
    out.after_written(
        [this, request = std::move(request)]() mutable { out.immediately(std::move(request)); });
  }

  const NodeOptions options;
  gossip::RumourLog rumours;  // Own writes, until every peer has acknowledged or declined them.
  gossip::DeltaLog delta_log;
  satellite::ChangeLog change_log;
  // These two see each batch once the store has it.
  std::function<void(std::span<const ports::Change>)> uploader;  // Only on a satellite.
  std::function<void(std::span<const ports::Change>)> follower;  // See Node::follow_stored.
  Counters counters;
  replica::Clock clock;
  replica::Replica replica;
  KeyChanges key_changes{replica, clock};
  Outgoing out{replica.storage.outbox};
  Links links{out};
  GapTracker gaps{replica.storage, replica.writer.heard(), clock, links};
  OutageTracker outages{replica.storage, replica.writer.heard(), clock, gaps};
  std::vector<history::Erasure> erasures;
  EarlyWrites early_writes;

 private:
  bool is_frozen_;
};

}
