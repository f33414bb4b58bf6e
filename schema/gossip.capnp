@0x8bf18d7c1b1e5a1d;
# Heartbeats, sent by datagram, and rumours, sent over links.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("starling::schema");

using Common = import "common.capnp";

struct Heartbeat {
  # Carries the root of a node's tree as of a cut. Sent at every cut: to all peers in a small
  # cluster (at most 8 peers), else to two neighbours in turn. A receiver whose root for the same cut
  # differs, under the same horizon, roster and digest version, may open a session
  # (reconcile.capnp). No answer. README.md lists its size.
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
  # Rumours delayed by a partition are in transit to or from the sender, so a different root should
  # not start a session yet. Set for at most 5 seconds.
  keysHash @10 :UInt32;
  # A hash of all members' public keys. If the receiver's differs, the two exchange introductions.
  unready @11 :Bool;
  # The sender has not finished its first sync, or knows that it was forgotten. Catching up with it
  # does not end the first sync of the receiver.
  unleased @12 :Bool;
  # The sender is idle and has not saved its time up to `cut`, so after a power cut it may still
  # stamp a write within that cut. The root is compared as usual, but raises no frontier. Never set
  # before the roster is marked as upgraded, because release 0.4 would ignore it.
  lastWrite @13 :UInt64;
  # hlc: the sender's last write, or its start if it does not know that write. It may lie beyond
  # `cut`. A node whose rumours reach it has missed none. 0 in surveys, and from release 0.4.
  # With `unleased`, 0 means that the sender has written nothing since the cut 60 s before `cut`.
}

struct Level {
  # All members of a roster have reached this cut, except the missing ones.
  cut @0 :UInt64;
  missing @1 :Data;
  # Bit i % 8 of byte i / 8 stands for member i, in order of ids. At most 640 bytes.
}

struct FullHeartbeat {
  # A heartbeat sent over a link, together with the known progress of the other members of its
  # roster. Sent while an acknowledgement is lagging. Each list has at most 9 levels.
  heartbeat @0 :Heartbeat;
  frontier @1 :List(Level);
  # The sender durably holds every record that these members held at the cut, or a newer version.
  acknowledgements @2 :List(Level);
  # The acknowledgements of the members for this roster, as far as the sender has received them.
  wantsAnswer @3 :Bool;
  # Answer with a FullHeartbeat that has `wantsAnswer` unset.
  neededUntil @4 :UInt64;
  # In a large cluster, all members keep forwarding this information until this cut.
  compared @5 :List(Level);
  # As `frontier`, but unleased roots count, too. It only shows how recent the contact with each
  # member is. In a small cluster, it replaces `frontier` if the heartbeat is unleased.
}

struct NewHorizon {
  # In a large cluster a new horizon goes over all links as soon as it is durable. No answer.
  horizon @0 :UInt64;
  rosterHash @1 :UInt64;
}

enum Route {
  # How the message reached its sender.
  own @0;
  tree @1;
  # Along its origin's tree. If the message is new, the receiver forwards it and adopts the sender
  # as its parent.
  detour @2;
  # Over a link that is about to leave that tree. If the message is new, the receiver forwards it
  # but keeps its parent.
  repair @3;
  # The sender had missed these records. The receiver forwards them if it had missed them too.
}

struct TreeUpdate {
  # Selects the origins whose messages the receiver should forward to the sender (initially all).
  # Each list has at most 5120 origins.
  graft @0 :List(UInt64);
  # The sender has no parent in these trees. If it is the receiver's parent, the receiver has none either.
  prune @1 :List(UInt64);
  heard @2 :List(LastPublication);
  # The last publication received from each origin in `graft`, if any. The receiver sends later
  # ones.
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
  # At most 8,192. The records that they cover are durable at the sender.
  cut @1 :UInt64;
  # A cut that contains these records and has not ended yet. The receiver adopts the bounds once its
  # frontier for the sender reaches this cut.
}

struct HeartbeatRequest {
  # Asks the receiver to send its newest heartbeat over this link. That one is never unleased.
}

struct Rumours {
  # Records that the sender recently accepted, pushed immediately over every link. After
  # reconnecting, the sender first resends any unacknowledged records that it still has. Answered by
  # RumourAck. At most 1 MiB, or one record, may be unacknowledged on a link. A full log may drop
  # rumours without losing data, because later heartbeats reveal the difference.
  firstSequence @0 :UInt64;
  # The first record's sequence number, from 1 and below 2^63. It counts the records accepted since
  # the sender started, excluding versions superseded before they could be sent. A gap between
  # consecutive messages on a link means that rumours were dropped.
  records @1 :Common.RecordList;
  # The base of the first stamp is (`follows`, `origin`).

  isAwaited @2 :Bool;
  # Asks the receiver to sync immediately, because a client is waiting for these records and all
  # earlier rumours on this link to become durable. May be sent without records.
  route @3 :Route;
  # For routes other than `own`, `firstSequence` counts the messages that the sender has forwarded
  # across all its links. Forwarded messages have a separate window and are never resent.
  origin @4 :UInt64;
  # For `tree` and `detour`, the node that created the message.
  follows @5 :UInt64;
  # The newest hlc in the origin's previous message, or the origin's start time. This message
  # contains everything that the origin wrote from then up to the newest record, or newer versions.
  # A receiver accepts the tombstone of a replaced collection only if it has accepted every message
  # since that tombstone's stamp, and never by the `repair` route.
  coalesced @6 :Coalesced;
  # Null unless this link or an upstream link has fallen behind.
  hasPredecessor @7 :Bool;
  # An earlier message was sent on this link. Set only until the link's first acknowledgement: before
  # that, the receiver cannot tell from the sequence that a full queue has dropped a message.
}

struct Coalesced {
  # A link that has fallen behind skips versions that their writer has overwritten, except for the
  # last version before each full hour. Without this struct, a version is skipped only if the same
  # message contains a successor from the same second.
  newest @0 :UInt64;
  # The message covers all writes after `follows` up to this hlc.
  until @1 :UInt64;
  # Every version skipped by this or an earlier message has a successor at or before this hlc, so
  # the coalesced period runs from `follows` to `until`. 0 if nothing was skipped.
  skipped @2 :UInt64;
  # How many sequence numbers the message consumes in addition to those of its records.
}

struct RumourEcho {
  # Sent after every few kB of rumours. The receiver echoes it immediately with `isAnswer` set, and
  # the sender uses the delay to estimate the link's capacity.
  number @0 :UInt64;
  isAnswer @1 :Bool;
}

struct Covered {
  # Completes a repair that overlapped with writes, in which case the roots may never match. The
  # initiator confirms that all differences were transferred, that it refused nothing, and that
  # everything is durable. The responder replies if it can confirm the last two as well. Each node
  # then holds every record that the other held at `cut`, or a successor.
  session @0 :UInt64;
  cut @1 :UInt64;
  # The first cut of the repair.
  ended @2 :UInt64;
  # A cut that contains all that the sender holds now.
  frontier @3 :List(Level);
  # As in FullHeartbeat, at `cut`, when the repair began.
  isPartial @4 :Bool;
  # A record was removed after that cut, or a merge created a sibling. The repair counts only once
  # another repair completes whose first cut is `ended` or later.
  isAnswer @5 :Bool;
}

struct Delta {
  # Replaces rumours and repairs on a saturated link. Contains the newest version of every record
  # that the sender stored at `from` or later and still holds, as of one moment, except for those
  # that the receiver is known to have: about 256 KiB, and at most 4096. A finished repair lets the
  # first delta begin at the end of its cut. Answered by DeltaAck; one is in flight per direction.
  # Sent only once all members run release 0.5.
  from @0 :UInt64;
  until @1 :UInt64;
  # Readings of the sender's clock. The next delta begins at `until`.
  cut @2 :UInt64;
  # The sender will stamp no more writes within this cut.
  frontier @3 :List(Level);
  # As in FullHeartbeat, at `cut`.
  rosterHash @4 :UInt64;
  horizon @5 :UInt64;
  wantsAnswer @6 :Bool;
  # The receiver answers with a delta of its own.
  records @7 :Common.RecordList;
}

struct DeltaAck {
  until @0 :UInt64;
  # That of the delta.
  isHeld @1 :Bool;
  # The sender durably holds all that the receiver stored before `until`, or successors. Otherwise
  # no delta may follow until a repair has finished.
}

struct RumourAck {
  # All rumours on this link up to `through`, or newer versions, are durable at the node that
  # received them, except those counted in `refused`. `through` is the last sequence number of a
  # message. There is no reply.
  through @0 :UInt64;
  refused @1 :UInt64;
  # How many rumours on this link were lost or rejected since the last acknowledgement (at or below
  # the horizon, origin not in the roster, no disk space, or frozen). They are not listed, because
  # heartbeats will reveal the difference.
  isOfForwarded @2 :Bool;
  # `through` is the number of a forwarded message. It has been merged or refused, and may not be durable.
}
