#pragma once
// The effects of a turn, in the order in which the driver carries them out. The replica's outbox
// holds back effects that depend on stored data until that data is written or synced, as required.

#include <string>
#include <utility>

#include "node/api/effect.h"
#include "node/context/link_change.h"
#include "replica/state/outbox.h"

namespace starling::node {

class Outgoing {
 public:
  using Continuation = replica::Outbox::Continuation;

  // `disk` outlives this.
  explicit Outgoing(replica::Outbox& disk) : disk_{disk} {}

  void immediately(Effect effect) { effects_.push_back(std::move(effect)); }
  // Waits until all changes made so far, this turn's included, are in the store.
  void after_written(Effect effect) { disk_.after_written(deferred(std::move(effect))); }
  void after_written(Continuation step) { disk_.after_written(std::move(step)); }
  // Waits until these changes also survive power loss.
  void after_synced(Effect effect) { disk_.after_synced(deferred(std::move(effect))); }
  void after_synced(Continuation step) { disk_.after_synced(std::move(step)); }
  void notice(core::Severity severity, std::string topic, std::string text,
              core::Notice::Kind kind = {}, core::NodeId to_forget = {}) {
    after_written(core::Notice{severity, std::move(topic), std::move(text), kind, to_forget});
  }

  // Frames for a link that has ended must not be sent over the next link to that peer.
  void on_link(core::NodeId peer, LinkChange change);

  // Returns all effects of the turn: `first`, then the others in order.
  Effects take(replica::Requests first);

  static Effect effect_of(replica::Request request);

 private:
  Continuation deferred(Effect effect) {
    return [this, effect = std::move(effect)]() mutable { immediately(std::move(effect)); };
  }

  replica::Outbox& disk_;
  Effects effects_;
};

}
