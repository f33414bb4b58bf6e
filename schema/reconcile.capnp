@0xf1a51c56038cb29f;
# Anti-entropy. A session finds the key ranges in which two nodes differ as of one cut, and
# transfers the differing records in both directions. The initiator sends all requests. Each is
# self-contained, so it can safely be lost, retried or abandoned. The exception is Seek, which may
# continue the previous Seek.
#
#   Probe ──▶ ◀── ProbeReply        equal: done; else the responder's first cells or upper fingerprints
#   MoreCells ──▶ ◀── CellsReply    after cells: until the initiator can decode them
#   Seek ──▶ ◀── SeekReply          after cells: records of which the initiator knows only a hash
#   Descend ──▶ ◀── DescendReply    alternating, each list one level deeper than the one it answers
#   Pull ──▶ ◀── PullReply          records that the initiator is missing
#   Push ──▶ ◀── PushReply          records that the responder is missing
#   Offer ──▶ ◀── OfferReply        records that an initiator that is behind holds and may not push
#   Probe ──▶ ◀── ProbeReply        the roots once more
#
# A node has at most 3 incoming and 3 outgoing sessions, one per peer. If two nodes open sessions
# with each other concurrently, the one opened by the lower node id is kept. A session times out
# after twenty seconds without a message, or ten minutes without a transferred record. At most 4
# requests for records may be outstanding.
#
# A tree is divided at boundaries: keys whose keyed hash is small. Between equal records both nodes
# have the same boundaries, so the pieces between common boundaries can be compared, and the
# fingerprints of the children add up to that of the parent. On the wire a boundary, like a key in a
# listing, is the low 32 bits of its keyed hash, which names it within a range; boundaries are sent
# in key order. If two keys share the same 32 bits, a question is repeated, but no record is merged
# wrongly.
#
# A sketch is a rateless IBLT (src/merkle/sketch.h). The initiator subtracts its own cells from the
# responder's and decodes what differs. If that fails, or if the roots still differ afterwards, it
# walks the tree. A session uses two sketches:
#   of keys     k: the keyed hash of a key. x: the clock reading of its record's last change.
#   of pieces   The key space is divided at all boundaries of one level or above. k: the boundary at
#               which a piece begins, 0 for the first. x: its fingerprint with a count of one more,
#               salted with the boundary at which it ends, 0 for the last.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("starling::schema");

using Common = import "common.capnp";

struct Probe {
  # Opens a session and closes it. Answered by ProbeReply.
  # A session needs the same horizon and roster. Above the horizon records move both
  # ways. At or below it they move only from a node that is current, which means that it holds every
  # record there. If only one of the two is behind, that one opens the session.
  session @0 :UInt64;
  # Chosen at random by the initiator and included in every message of the session.
  cut @1 :UInt64;
  salt @2 :UInt64;
  # Salts every fingerprint of the session. Drawn at random, so that no one can prepare a collision.
  root :group {
    # As in Heartbeat.
    count @3 :UInt64;
    low @4 :UInt64;
    high @5 :UInt64;
  }
  horizon @6 :UInt64;
  rosterHash @7 :UInt64;
  digestVersion @8 :UInt16;
  current @9 :Bool;
  # The sender is current.
  tallies @10 :List(UInt8);
  # Offers to use sketches: the 128 tallies of the sketch of keys at the cut, from which the responder
  # estimates the number of differences. Only from a node that is current.
  sketchCells @11 :UInt32;
  # With tallies: the number of cells that the sender keeps.
  retry @12 :Bool;
  # Whatever blocked earlier sessions may have cleared, so the responder should not reply `stalled`.
}

enum Verdict {
  equal @0;
  differ @1;
  notYet @2;
  # The cut is not applied here yet: ask again shortly.
  gone @3;
  # The cut is no longer kept (the last 8 are): use a newer one.
  busy @4;
  # The responder has too many sessions.
  crossed @5;
  # The responder has a session open with the initiator, and its node id is the smaller.
  frozen @6;
  starting @7;
  # The responder has no root yet.
  foreign @8;
  # The responder has another digest version, roster or horizon.
  behind @9;
  # The initiator is current, but the responder is behind or is missing a large number of records.
  # The responder will open a session itself.
  stalled @10;
  # The responder is backing off because it could not accept the records from recent repairs.
}

struct Division {
  # A range, divided at all boundaries of `level` or above that the sender has strictly inside it.
  range @0 :Common.Range;
  level @1 :UInt8;
  # 0: leaves. At most 6.
  boundaries @2 :List(UInt32);
  # In key order.
  fingerprints :union {
    # Fingerprints of the pieces: one more than boundaries. A fingerprint is a salted linear
    # function of count and digest, modulo 2^64.
    whole @3 :List(UInt64);
    # Used in Descend and DescendReply.
    low @4 :List(UInt32);
    # The low 32 bits of the fingerprints, which add up likewise. Used in a ProbeReply, where most
    # pieces are equal.
  }
}

struct SketchCell {
  # The sums of x, k x and k² x over the members of a cell, each modulo 2^61 - 1 and below it.
  clocks @0 :UInt64;
  byKey @1 :UInt64;
  bySquare @2 :UInt64;
}

struct SketchOpening {
  expected @0 :UInt32;
  # The estimated number of differences, at most 48,000.
  sketchCells @1 :UInt32;
  # Both nodes keep at least this many cells of the sketch of keys.
  level @2 :UInt8;
  # The tree level of the pieces. Below 6.
  needsPieces @3 :Bool;
  # The store is too large to scan for so few keys, so the pieces must be decoded as well.
  ofKeys @4 :List(SketchCell);
  # The first cells of each sketch. Key cells are sent only if a few are expected to be enough.
  ofPieces @5 :List(SketchCell);
  # At most 4096.
}

struct ProbeReply {
  session @0 :UInt64;
  verdict @1 :Verdict;
  newestCut @2 :UInt64;
  # The newest cut of the responder, whatever the verdict.
  count @3 :UInt64;
  # Records of the responder at the cut.
  leaves @4 :UInt64;
  openingDivision @5 :List(Division);
  # The opening division, sent when the roots differ: the responder's upper boundaries with low
  # fingerprints, at most 1024 of these. Empty: list the whole range.
  horizon @6 :UInt64;
  # This and the fields below describe the responder, whatever the verdict.
  rosterHash @7 :UInt64;
  current @8 :Bool;
  givesOnly @9 :Bool;
  # The responder will send records but wants none, because it is receiving many from another
  # repair.
  takesDeletesOnly @10 :Bool;
  # The responder is low on disk space. Send it tombstones, and other records only if there are few.
  sketch @11 :SketchOpening;
  # Replaces the opening division if the probe offered sketches. The responder must be current and
  # set neither givesOnly nor takesDeletesOnly.
  differences @12 :UInt32;
  # The number of differing keys, estimated from the tallies. 0 if there is no estimate.
}

struct MoreCells {
  # Asks for the cells [from, to) of each sketch as of the cut. Answered by CellsReply.
  session @0 :UInt64;
  cut @1 :UInt64;
  request @2 :UInt32;
  level @3 :UInt8;
  ofKeys :group {
    from @4 :UInt32;
    to @5 :UInt32;
    # At most 131,072.
  }
  ofPieces :group {
    from @6 :UInt32;
    to @7 :UInt32;
    # At most 4096.
  }
}

struct CellsReply {
  # The next batch of requested cells (at least one). Further replies follow until all are sent.
  session @0 :UInt64;
  request @1 :UInt32;
  gone @2 :Bool;
  # The responder does not have these cells at the cut. This is the only reply then.
  ofKeys @3 :List(SketchCell);
  # At most 2048.
  ofPieces @4 :List(SketchCell);
}

struct Seek {
  # If `keys` is set, starts a search of the responder's store and requests the first results.
  # Otherwise, requests the next results. Answered by SeekReply. A session runs one search at a
  # time, with at most 4 outstanding requests.
  session @0 :UInt64;
  request @1 :UInt32;
  keys @2 :List(UInt32);
  # The low 32 bits of k. At most 131,072.
  level @3 :UInt8;
  pieces @4 :List(UInt32);
  # The boundaries of the pieces to search, at most 4096. Empty: search everything.
  bytesMax @5 :UInt32;
  # As in Pull.
  defersLarge @6 :Bool;
  # As in Pull.
}

struct SeekReply {
  session @0 :UInt64;
  request @1 :UInt32;
  isComplete @2 :Bool = true;
  # False if the search is still running. A reply is sent after a second even if nothing was found.
  records @3 :Common.RecordList;
  # In their newest version, about 256 KiB, at most 4096.
}

struct ItemList {
  # All records of a range as of the cut, in key order. Each takes 16 bytes in three lists of equal
  # length, which tell the key, which side is newer, and whether versions with the same clock
  # reading are equal.
  range @0 :Common.Range;
  # May end before the requested range does: ask again for the remainder.
  keys @1 :List(UInt32);
  hlcs @2 :List(UInt64);
  rests @3 :List(UInt32);
  # Hash of the other fields of the head: origin, value hash, tombstone, expiry.
}

struct Descend {
  # Asks the responder to compare `divisions` with its own tree and to list the ranges in `toList`.
  # Answered by a DescendReply with the same request number, which the initiator increments. At most
  # 1024 divisions, 1024 ranges and 65,536 fingerprints in total.
  session @0 :UInt64;
  cut @1 :UInt64;
  salt @2 :UInt64;
  request @3 :UInt32;
  divisions @4 :List(Division);
  toList @5 :List(Common.Range);
  outlineRecords @6 :UInt16;
  # If not 0, a current responder may outline a range that it would list, and in which it has at
  # least twice this many records: it names adjacent parts of about this size, without items.
  itemsMax @7 :UInt16;
  # If not 0, the responder ends its answer with the list that reaches this many items in total.
  # Release 0.4 ignores it.
}

struct DescendReply {
  session @0 :UInt64;
  request @1 :UInt32;
  gone @2 :Bool;
  # The cut is no longer kept; nothing else is set.
  divisions @3 :List(Division);
  # Pieces that differ, one level deeper than in the request. Equal pieces are left out.
  lists @4 :List(ItemList);
  # Pieces that differ and are leaves at the responder, and the requested listings; about 64 KiB. At
  # most 1024 divisions and 1024 lists, at most 65,536 fingerprints and 65,536 items.
  outlines @5 :UInt16;
  # The number of leading lists that are outlines. Each is smaller than the range that contains it.
}

struct Wanted {
  # The records of `range` whose key hash ends in one of `keys`.
  range @0 :Common.Range;
  keys @1 :List(UInt32);
  # In key order. An empty list requests the whole range, which must lie within one of the
  # responder's outlines. A Pull cannot mix the two forms. If the reply sets `withholds`, the
  # initiator requests a listing of these ranges.
}

struct Pull {
  # Answered by PullReply, with the newest versions. At most 1024 ranges and 65,536 keys.
  session @0 :UInt64;
  request @1 :UInt32;
  wanted @2 :List(Wanted);
  deletesOnly @3 :Bool;
  # Send only tombstones, because the initiator is low on disk space.
  bytesMax @4 :UInt32;
  # Limits the answer to the bytes that the link carries in a second, unless a single record is
  # larger. 0: 256 KiB.
  defersLarge @5 :Bool;
  # Another outstanding request may return a record larger than 1.25 MiB. If this one would too, the
  # responder sends an empty, incomplete reply instead.
}

struct PullReply {
  session @0 :UInt64;
  request @1 :UInt32;
  isComplete @2 :Bool = true;
  # False: a limit was reached; ask again for the missing records. It is incomplete and empty only
  # for `defersLarge`.
  records @3 :Common.RecordList;
  # In key order, about 256 KiB, at most 4096; at least one if any matches.
  withholds @4 :Bool;
  # If true, a requested record may exist but will not be sent. If false, any missing records have
  # been removed.
}

struct Push {
  # Records that are missing or outdated on the responder: about 256 KiB, and at most 4096. Answered
  # by PushReply. They are merged, so a late or duplicate push is harmless.
  session @0 :UInt64;
  request @1 :UInt32;
  records @2 :Common.RecordList;
}

struct PushReply {
  # The pushed records are in the responder's store.
  session @0 :UInt64;
  request @1 :UInt32;
  taken @2 :UInt64;
  # How many of them won the merge.
}

struct KeyHead {
  key @0 :Data;
  head @1 :Data;
  # A Common.Record without its value: a tombstone, or bare.
}

struct Offer {
  # Sent by an initiator that is behind to a responder that is current: the initiator's newest
  # records at or below the horizon that differ. At most 4096, about 256 KiB. Answered by
  # OfferReply.
  session @0 :UInt64;
  request @1 :UInt32;
  heads @2 :List(KeyHead);
}

struct OfferReply {
  # Identifies the offered records that are missing or outdated on the responder. The initiator
  # moves them from its tree to its rescue list.
  session @0 :UInt64;
  request @1 :UInt32;
  leave @2 :List(UInt32);
  # Positions in the offer, counted from 0, ascending.
  requested @3 :List(UInt32);
  # Positions of records that the initiator must push. Either their writer was removed as absent
  # and no member has stored them, or they are TTL records that such records need, or the responder
  # cannot read its copy. In the last case it accepts only that version or a newer one.
}

struct Abort {
  # Sent by either side to abandon the session. The receiver discards it immediately, without a
  # reply.
  session @0 :UInt64;
}

struct Message {
  union {
    probe @0 :Probe;
    probeReply @1 :ProbeReply;
    descend @2 :Descend;
    descendReply @3 :DescendReply;
    pull @4 :Pull;
    pullReply @5 :PullReply;
    push @6 :Push;
    pushReply @7 :PushReply;
    abort @8 :Abort;
    offer @9 :Offer;
    offerReply @10 :OfferReply;
    moreCells @11 :MoreCells;
    cellsReply @12 :CellsReply;
    seek @13 :Seek;
    seekReply @14 :SeekReply;
  }
}
