@0x8bf18d7c1b1e5a1d;
# Heartbeats, sent by datagram, and rumours, sent over links.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("starling::schema");

using Common = import "common.capnp";

struct Heartbeat {
  # Carries the root of a node's tree as of a cut. Sent at every cut: to all peers in a small
  # cluster (at most 8 peers), else to two neighbours in turn. A receiver whose root for the same cut
  # differs, under the same horizon, roster and digest version, may open a session
  # (reconcile.capnp). No answer. 64 bytes; 152 with the head of its datagram.
  cut @0 :UInt64;
  root :group {
    # Summary of the records as of `cut`, all of them durable at the sender: their number, and the
    # sums of the two halves of their 128-bit digests, each modulo 2^64.
    count @1 :UInt64;
    low @2 :UInt64;
    high @3 :UInt64;
  }
  horizon @4 :UInt64;
  # hlc: every member of the roster is known to hold all records below it; 0 until it has moved.
  rosterHash @5 :UInt64;
  acknowledgement @6 :UInt64;
  # hlc: below it the sender holds every record that any member of its roster held; 0: none yet.
  digestVersion @7 :UInt16;
  frozen @8 :Bool;
  # The sender takes no part in repair: no node opens a session with it or pushes rumours to it.
  catchingUp @9 :Bool;
  # Rumours that a partition delayed are on their way to or from the sender, so a different root is
  # no reason for a session yet. True for 5 seconds at most.
  keysHash @10 :UInt32;
  # Covers the keys of all members, as the sender knows them. If the receiver knows others, the two
  # exchange introductions.
  unready @11 :Bool;
  # The sender has not finished its first sync, or knows that it was forgotten. Catching up with it
  # does not end the first sync of the receiver.
}

struct Level {
  # All members of a roster have reached this cut, except the missing ones.
  cut @0 :UInt64;
  missing @1 :Data;
  # Bit i % 8 of byte i / 8 stands for member i, in order of ids. At most 640 bytes.
}

struct FullHeartbeat {
  # A heartbeat over a link, with what the sender knows of the other members of the roster that the
  # heartbeat names. Sent while an acknowledgement lags. Each list has at most 9 levels.
  heartbeat @0 :Heartbeat;
  frontier @1 :List(Level);
  # The sender holds, durably, all that these members held as of the cut, or newer versions.
  acknowledgements @2 :List(Level);
  # The acknowledgements of the members for this roster, as far as the sender has received them.
  wantsAnswer @3 :Bool;
  # Answer with a FullHeartbeat that has `wantsAnswer` unset.
  neededUntil @4 :UInt64;
  # A cut. In a large cluster all members pass on what they know until then.
}

struct NewHorizon {
  # In a large cluster a new horizon goes over all links as soon as it is durable. No answer.
  horizon @0 :UInt64;
  rosterHash @1 :UInt64;
}

enum Route {
  # How a message has come to its sender.
  own @0;
  tree @1;
  # Along the tree of its origin. The receiver forwards a new one, and takes the sender as its parent.
  detour @2;
  # Over a link that is about to leave that tree. The receiver forwards a new one, but keeps its parent.
  repair @3;
  # The sender had missed these records. The receiver forwards them if it had missed them too.
}

struct TreeUpdate {
  # Which messages the receiver is to forward to the sender; at first all. At most 5120 origins each.
  graft @0 :List(UInt64);
  # The sender has no parent in these trees. If it is the receiver's parent, the receiver has none either.
  prune @1 :List(UInt64);
  heard @2 :List(LastPublication);
  # For those of `graft` from which the sender has got publications. The receiver sends the later ones.
}

struct LastPublication {
  origin @0 :UInt64;
  number @1 :UInt64;
}

struct Stamp {
  # As a bound: a node holds all writes of `origin` up to the reading `hlc`, or their successors.
  origin @0 :UInt64;
  hlc @1 :UInt64;
}

struct BoundsRequest {
  # The sender's bounds for writers of which it has later records. The receiver keeps the newest
  # request of each link, and sends one BoundsReply as soon as it has a higher bound for any of them.
  # An empty request asks for all bounds, and is answered even if there are none.
  bounds @0 :List(Stamp);
  # At most 128.
}

struct BoundsReply {
  bounds @0 :List(Stamp);
  # At most 8,192. The records on which they rest are durable at the sender.
  cut @1 :UInt64;
  # Contains these records, and has not ended yet. The receiver takes the bounds over when its
  # frontier for the sender has reached this cut.
}

struct HeartbeatRequest {
  # Asks the receiver to send its newest heartbeat over this link.
}

struct Rumours {
  # Records recently accepted by the sender, pushed over every link at once. After a reconnect the
  # sender first repeats the records that the receiver has not acknowledged, as far as it still has
  # them. Answered by RumourAck. A sender has at most 1 MiB, or one record, unacknowledged on a
  # link. The next heartbeats reveal what was lost on the way, so a full log drops rumours, never
  # records.
  firstSequence @0 :UInt64;
  # The first record's number. Counts the records the sender has accepted since its start, from 1,
  # below 2^63, without versions that were superseded before they could be sent. If a message does
  # not begin one above the end of the previous one on this link, rumours were dropped between them.
  records @1 :Common.RecordList;
  # The base of the first stamp is (`follows`, `origin`).

  isAwaited @2 :Bool;
  # A client waits until the receiver holds these records and all earlier rumours of this link
  # durably: sync them at once. A message without records only says this.
  route @3 :Route;
  # Unless it is `own`, `firstSequence` numbers the messages that the sender forwards, on all its links
  # together. They have a window of their own, and are not sent again.
  origin @4 :UInt64;
  # For `tree` and `detour`: the node that has made the message.
  follows @5 :UInt64;
  # The newest clock reading of the message that the same node made before, or that of its start.
  # The message has all that the node wrote after that, up to its newest record, or newer versions.
  # A receiver takes the tombstone of a replaced collection only if it has taken all messages since
  # the stamp of that tombstone, and never from `repair`.
  coalesced @6 :Coalesced;
  # Null unless the link, or one before it, has fallen behind.
  hasPredecessor @7 :Bool;
  # An earlier message was sent on this link. Set only until the link's first acknowledgement: before
  # that, the receiver cannot tell from the sequence that a full queue has dropped a message.
}

struct Coalesced {
  # A link that has fallen behind leaves out versions that their writer has overwritten. The last
  # version before a full hour is never left out. (Without this struct a version is left out only for
  # one of the same second in the same message.)
  newest @0 :UInt64;
  # hlc: the message stands for all writes after `follows` up to here.
  until @1 :UInt64;
  # hlc: the successors of what this message and earlier ones leave out were made up to here. So
  # the period from `follows` to `until` is coalesced. 0: nothing is left out.
  skipped @2 :UInt64;
  # The sequences that the message uses beside those of its records.
}

struct RumourEcho {
  # Sent behind every few kB of rumours. The receiver sends it back at once, with `isAnswer`. From
  # the delay the sender learns how many rumours the link carries.
  number @0 :UInt64;
  isAnswer @1 :Bool;
}

struct Covered {
  # Ends a repair during which writes went on, so that roots may never be equal. The initiator says
  # that all differences have moved, that it has refused nothing, and that it holds all durably. The
  # responder answers if the last two are true for it. Then each holds all that the other held at
  # `cut`, or successors.
  session @0 :UInt64;
  cut @1 :UInt64;
  # The first cut of the repair.
  ended @2 :UInt64;
  # A cut that contains all that the sender holds now.
  frontier @3 :List(Level);
  # As in FullHeartbeat, at `cut`, when the repair began.
  isPartial @4 :Bool;
  # A record was removed since that cut, or a merge has made a sibling. The repair counts
  # when another one has ended whose first cut is `ended` or later.
  isAnswer @5 :Bool;
}

struct RumourAck {
  # All rumours of this link up to `through` survive power loss at the receiver, or newer versions
  # of them do, except those counted as refused. `through` is the last sequence of a message. No
  # answer.
  through @0 :UInt64;
  refused @1 :UInt64;
  # Rumours since the last acknowledgement on this link that were lost on the way or not accepted
  # (at or below the horizon, origin outside the roster, no space, frozen). The acknowledgement does
  # not say which: heartbeats will reveal all of them.
  isOfForwarded @2 :Bool;
  # `through` is the number of a forwarded message. It has been merged or refused, and may not be durable.
}
