@0xe3b1a7c95d24f681;
# Compares two nodes for `starling diff`. Node A sends requests, and node B replies from its newest
# records, even while frozen. B keeps no state, so any request can be retried. A third node can
# fetch the result from A one page at a time. Only members of the roster are served.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("starling::schema::diff");

using Common = import "common.capnp";
using Reconcile = import "reconcile.capnp";

struct Message {
  number @0 :UInt64;
  # The request number, echoed in the reply. Unexpected replies are ignored.
  from @1 :UInt64;
  to @2 :UInt64;
  # Node ids. A message for another node is relayed only if it came directly from `from`.
  horizon @3 :UInt64;
  frozen @4 :Bool;
  behind @5 :Bool;
  # These three describe `from`.
  body :union {
    divide @6 :Divide;
    match @7 :Match;
    look @8 :Look;
    run @9 :Run;
    cancel @10 :Cancel;
    divided @11 :Divided;
    matched @12 :Matched;
    looked @13 :Looked;
    page @14 :Page;
    declined @15 :Declined;
  }
}

struct Excerpt {
  # A Common.Record that is used only for comparison and is never merged. A long non-numeric value
  # is replaced by its prefix, "#" and, for a field, the hash of the full value.
  key @0 :Data;
  record @1 :Data;
  bytes @2 :UInt32;
  # The whole length of a string or field value.
}

struct Piece {
  range @0 :Common.Range;
  level @1 :UInt8;
  # Divide the range at this level or below.
}

struct Divide {
  # Asks for the fingerprints of the newest records. Answered by Divided.
  salt @0 :UInt64;
  pieces @1 :List(Piece);
  # At most 32.
  bytesMax @2 :UInt32;
  # The reply ends once it reaches this size or 128 KiB.
}

struct Divided {
  divisions @0 :List(Reconcile.Division);
  # One for each leading piece, and at least one. A division has no boundaries if its piece cannot
  # be divided.
}

struct Match {
  # Requests the records in `ranges` that differ from the sender's. Answered by Matched.
  ranges @0 :List(Common.Range);
  # 1 to 128, in key order, without overlap.
  cells @1 :List(Reconcile.SketchCell);
  # The first cells (at most 2048) of a sketch of the sender's records in these ranges. A record's x
  # is the low half of its digest, shifted right by 4 bits, with the lowest bit set. An empty list
  # requests all records.
  tallies @2 :List(UInt8);
  bytesMax @3 :UInt32;
  # Limits an answer with all records, as in Divide.
  hasValues @4 :Bool;
  # Excerpts keep the first KiB of each value.
}

struct Matched {
  cellsNeeded @0 :UInt32;
  # If non-zero, the sketch was too small: retry with this many cells. No other field is set.
  allUpTo @1 :Data;
  # If set, `records` contains every record in the ranges before this key.
  records @2 :List(Excerpt);
  # If `allUpTo` is empty, only the records that differ. In key order, at most 4096.
  lacking @3 :List(UInt64);
  # If `allUpTo` is empty, the k of each key that only the requester has, in ascending order.
}

struct Key {
  key @0 :Data;
  writer @1 :UInt64;
  # The node that wrote the expected version. May be 0.
}

struct Look {
  # Asks for the present versions of at most 512 records. Answered by Looked.
  keys @0 :List(Key);
}

struct Version {
  record @0 :Data;
  # A Common.Record, or empty if there is none. The value is included only for shares.
  heard @1 :UInt64;
  # The sender has received all writes of `writer` up to this reading.
}

struct Looked {
  held @0 :List(Version);
  # One for each key.
}

struct Filter {
  prefix @0 :Data;
  excludes @1 :Bool;
}

struct Run {
  # Asks for a page of the receiver's comparison with `peer`. Answered by a Page within a second. The
  # receiver keeps the comparison and its last page until Cancel, or for a day.
  comparison @0 :UInt64;
  # Chosen by the sender.
  page @1 :UInt64;
  # Page 0 starts the comparison. Repeating a number returns the same page.
  peer @2 :UInt64;
  database @3 :UInt8;
  # 0 to 15; 255: all.
  filters @4 :List(Filter);
  # At most 64, totalling at most 8 KiB.
  entriesMax @5 :UInt64;
  # Further keys are only counted.
  hasValues @6 :Bool;
}

struct Cancel {
  # The sender needs no more pages. Not answered.
  comparison @0 :UInt64;
}

struct State {
  # A key or element as clients see it on one node.
  type @0 :Type;
  elements @1 :UInt64;
  expiryMs @2 :UInt64;
  bytes @3 :UInt32;
  value @4 :Data;
  # At most the first KiB.
  changedAt @5 :UInt64;
  changedBy @6 :UInt64;
  # The stamp of the last change; 0: none.
}

struct ElementEntry {
  name @0 :Data;
  a @1 :State;
  b @2 :State;
}

struct Entry {
  # One key that differs.
  key @0 :Data;
  kind @1 :Kind;
  winner @2 :Winner;
  changed @3 :UInt64;
  # The hlc of the latest change that one side is missing.
  a @4 :State;
  b @5 :State;
  elementsDiffer @6 :UInt64;
  elements @7 :List(ElementEntry);
  # The first ten.
}

struct Group {
  # Counts the keys of each kind under one prefix. An empty prefix collects all remaining keys.
  database @0 :UInt8;
  prefix @1 :Data;
  onlyA @2 :UInt64;
  onlyB @3 :UInt64;
  deleted @4 :UInt64;
  type @5 :UInt64;
  value @6 :UInt64;
  ttl @7 :UInt64;
  invisible @8 :UInt64;
  oldest @9 :UInt64;
}

struct Summary {
  failure @0 :Text;
  # If set, the reason why the comparison ended early. At most 256 bytes.
  aName @1 :Text;
  bName @2 :Text;
  groups @3 :List(Group);
  # At most 14.
  inFlight @4 :UInt64;
  bytes @5 :UInt64;
  questions @6 :UInt64;
  aFrozen @7 :Bool;
  bFrozen @8 :Bool;
}

struct Page {
  entries @0 :List(Entry);
  # At most 512; may be empty.
  keys @1 :UInt64;
  # Keys that differ, so far.
  records @2 :UInt64;
  # Records that were compared one by one, so far.
  summary @3 :Summary;
  # Null if more pages follow.
}

struct Declined {
  # A possible reply to any request. A relay sends `noLink` on behalf of a node that it cannot
  # reach.
  reason @0 :Reason;
}

enum Type {
  none @0;
  string @1;
  hash @2;
  set @3;
  zset @4;
  list @5;
  stream @6;
}

enum Kind {
  onlyA @0;
  onlyB @1;
  deleted @2;
  type @3;
  value @4;
  ttl @5;
  invisible @6;
}

enum Winner {
  a @0;
  b @1;
  merged @2;
}

enum Reason {
  notReady @0;
  noLink @1;
  noMember @2;
}
