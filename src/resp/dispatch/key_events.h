#pragma once
// Translates record changes into Redis keyspace events. Each event is published on two channels:
// "__keyspace@0__:KEY" carries the event name, and "__keyevent@0__:EVENT" carries the key.

#include <string>

#include "core/bytes.h"
#include "node/api/effect.h"
#include "resp/dispatch/subscriptions.h"

namespace starling::resp {

class KeyEvents {
 public:
  explicit KeyEvents(Subscriptions& subscriptions) : subscriptions_{subscriptions} {}

  // Selects event classes, like notify-keyspace-events in Redis. Subscriptions that start with
  // "__key" always receive events; others, such as "*", receive only the selected classes. Returns
  // false if a letter is not recognised.
  bool choose(core::BytesView classes);
  std::string chosen() const;

  // True if a client has asked for events.
  bool is_on() const { return subscriptions_.has_event_names() || !chosen_.empty(); }

  void on_changed(const node::KeysChanged& changed);

 private:
  void publish_change(const node::KeysChanged::Change& change);
  void publish(core::BytesView key, core::BytesView event, char event_class);
  bool is_chosen(char kind, char event_class) const;

  Subscriptions& subscriptions_;
  std::string chosen_;  // Letters, 'A' replaced by those that it stands for.
};

}
