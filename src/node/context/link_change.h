#pragma once
// What can happen to the link to a peer. Links derives these changes from the driver's events, and
// Node::on_link passes each one to the `on_link(peer, change)` of every component that has one.
//
//                      drained, moved
//                         ┌─────┐
//                         ▼     │
//   (no link) ───up───▶ (link is up) ───paused───▶ (link is paused) ───ended───▶ (no link)
//                            ▲                            │
//                            └──────────resumed───────────┘
//
// Every link pauses before it ends, even if both happen in one event. A component therefore handles
// `paused` for whatever needs a reachable peer, and `ended` for whatever relies on queued frames.
//
// Links already shows the new state when a component learns of a change.

namespace starling::node {

enum class LinkChange {
  // A new link is up. The peer may have restarted, and nothing that was sent earlier will arrive.
  // An earlier link that has not `ended` is replaced, so discard whatever is left of it.
  up,
  // The link carries nothing for now, and Links::is_up is false. Its frames stay queued.
  paused,
  // The paused link is up again, and no frame was lost.
  resumed,
  // The paused link will not resume. Its queued frames are lost.
  ended,
  // The send queue was full and accepts frames again. Some frames may have been dropped.
  drained,
  // The link has made progress, perhaps within one large frame. At most once a second.
  moved,
};

}
