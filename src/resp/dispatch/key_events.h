#pragma once
// Turns changes of records into the keyspace events of Redis. An event is a message on two
// channels:
// "__keyspace@0__:KEY" says what happened, "__keyevent@0__:EVENT" to which key.

#include <cstdint>
#include <string>

#include "core/bytes.h"
#include "node/api/effect.h"
#include "resp/dispatch/subscriptions.h"

namespace starling::resp {

class KeyEvents {
 public:
  explicit KeyEvents(Subscriptions& subscriptions) : subscriptions_{subscriptions} {}

  // As in notify-keyspace-events of Redis. Clients that subscribe to a channel or pattern which
  // begins with "__key" get events in any case; others, for instance of "*", only those chosen
  // here. False: an unknown letter.
  bool choose(core::BytesView classes);
  std::string chosen() const;

  // True if a client has asked for events.
  bool is_on() const { return subscriptions_.has_event_names() || !chosen_.empty(); }

  void on_changed(const node::KeysChanged& changed);

 private:
  void publish(core::BytesView key, core::BytesView event, char event_class);
  bool is_chosen(char kind, char event_class) const;

  Subscriptions& subscriptions_;
  std::string chosen_;  // Letters, 'A' replaced by those that it stands for.
};

}
