@0xc5a1e07b93d4f268;
# The link between a satellite and a member, its upstream. The satellite connects to the peer port,
# with TLS as between members. Its server name is a dial token followed by ".satellite". The token
# is made with the digest key, or with any other bytes by a host that is not enrolled.
#
#   member      an empty frame. A member that does not know satellites sends its Hello instead
#   satellite   SatelliteHello
#   member      SatelliteAnswer. Unless it admits an enrolled satellite, the connection ends here
#   satellite   Request
#   member      Reply, and so on
#
# Downloads, uploads and checks of rows each have a *lane*. A second open request in one lane ends the link.
#
# A message is sent as frames of at most 16 KiB: any number of the kind "part", then one of the kind
# "end". Short messages are packed, and requests and replies may be compressed, as between members.
# An end that has sent nothing for 25 s sends an empty frame. After 60 s of silence the link is dead.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("starling::schema::satellite");

using Common = import "common.capnp";
using Diff = import "diff.capnp";
using Gossip = import "gossip.capnp";
using Node = import "node.capnp";

const currentVersion :UInt16 = 1;
# Of this file. It is independent of the protocol between members.

struct Item {
  # An element of a list of keys, prefixes or addresses.
  bytes @0 :Data;
}

# ---- admission -----------------------------------------------------------------------------------

struct SatelliteHello {
  # At most 8 KiB. The member knows the sender's key from TLS.
  version @0 :UInt16;
  digestVersion @1 :UInt16;
  run @2 :UInt64;
  # A random number, new in each process of the sender.
  release @3 :Text;
  invitationProof @4 :Data;
  # Only to enrol: the invitation's public key, and its signature of the TLS channel binding.
  wantedName @5 :Text;
  # With that proof: 1 to 63 characters of a-z, 0-9 and "-".
}

enum Refusal {
  # See src/satellite/admission.h.
  none @0;
  busy @1;
  unknown @2;
  removed @3;
  copied @4;
  nameTaken @5;
  expired @6;
  revoked @7;
  spent @8;
  badName @9;
  tooMany @10;
  otherVersion @11;
}

struct Scope {
  name @0 :Text;
  version @1 :UInt64;
  # The hlc of its last change.
  database @2 :UInt8;
  prefixes @3 :List(Item);
  # At most 16 prefixes of users' keys, each of at most 512 bytes. Sorted; none contains another.
  localDatabases @4 :UInt16;
  # Bit n: database n never leaves the satellite.
  streams @5 :List(Item);
  # The users' keys of the streams that it sends. Sorted. They count as prefixes for both limits.
  keepMs @6 :UInt64;
  # How long it keeps an entry after its delivery.
  bytesPerDay @7 :UInt64;
  writePrefixes @8 :List(Item);
  # Of the users' keys that it owns. They count as prefixes, too, and have at most 256 bytes.
}

struct Rule {
  prefix @0 :Data;
  # The beginning of encoded keys.
  kind @1 :Node.ConflictRule;
  preferred @2 :List(UInt64);
}

struct Grant {
  # The member ends the link when any of this changes.
  name @0 :Text;
  # The satellite's.
  scope @1 :Scope;
  conflictRules @2 :List(Rule);
  # Those that apply to keys of the scope.
  addresses @3 :List(Item);
  # Of the scope's upstreams; at most 8.
}

struct SatelliteAnswer {
  # At most 2 MiB. The satellite believes nothing in it unless `proof` is right.
  proof @0 :Data;
  # The HMAC-SHA-256 of the channel binding, with the satellite's secret or else the invitation's
  # answer key. Empty if the member does not know that.
  refusal @1 :Refusal;
  # Unless it is `none`, the remaining fields are empty.
  grant @2 :Grant;
  digestKey @3 :Data;
  upstreamName @4 :Text;
  process @5 :UInt64;
  # A random number, new in each process of the member. Log positions belong to it.
  secret @6 :Data;
  # Only for an invitation: 32 bytes. The admission is durable. The same key always gets the same.
}

# ---- requests ------------------------------------------------------------------------------------

struct Request {
  # At most 3 MiB; only uploads exceed 256 KiB. A key or range outside the scope ends the link.
  union {
    divide @0 :Diff.Divide;
    match @1 :Diff.Match;
    # With `hasValues`, the reply has all values. Otherwise records with large values are bare.
    fetch @2 :Fetch;
    poll @3 :Poll;
    hurry @4 :Hurry;
    # The lane of uploads.
    resume @5 :Resume;
    upload @6 :Upload;
    leave @7 :Leave;
    # A third lane.
    checkRows @8 :CheckRows;
  }
}

struct Fetch {
  # Asks for the present records of 1 to 512 keys. Answered by Fetched.
  keys @0 :List(Item);
  writers @1 :List(UInt64);
  # Of the satellite's own records under these keys. At most 1,024.
}

struct Poll {
  # Asks for the next changes. Answered by Changed at most once a second, and after 20 s if empty.
  after @0 :UInt64;
  # The position in the last Changed from the same process, or zero.
  bounds @1 :List(Gossip.Stamp);
  # The satellite's, for at most 64 writers. The upstream replies as soon as it has a higher one.
  wantsReply @2 :Bool;
  # Even if nothing has changed.
  incomplete @3 :Bool;
  # The satellite may be missing changes up to `after`.
  uploadsBlocked @4 :Bool;
  # The satellite cannot upload some of its writes, so the members report it as behind.
}

struct Hurry {
  # Sets `wantsReply` in the open Poll, if there is one. It has no reply, and may be sent at any time.
}

struct Resume {
  # Once for each link, before any Upload. Answered by Resumed, which can take ten seconds.
}

struct UploadedEntry {
  idMs @0 :UInt64;
  idSequence @1 :UInt64;
  # The satellite's id for the entry.
  payload @2 :Data;
  # Eight zero bytes, then each name and value with its length: one byte, or 255 and four more.
}

struct StreamEntries {
  stream @0 :UInt8;
  # An index into the scope's streams.
  lastOrdinal @1 :UInt64;
  # How many entries the satellite's stream had ever had with the last of these.
  entries @2 :List(UploadedEntry);
}

enum RowType {
  none @0;
  string @1;
  hash @2;
  set @3;
  zset @4;
}

struct ElementRow {
  name @0 :Data;
  value @1 :Data;
  # Of a field. In a sorted set, the score as a little-endian double.
}

struct KeyRows {
  # What a client reads of one key. See src/satellite/rows.h.
  key @0 :Data;
  type @1 :RowType;
  expiryMs @2 :UInt64;
  value @3 :Data;
  # Of a string.
  size @4 :UInt64;
  # All elements of the key, of which the next two have only some.
  elements @5 :List(ElementRow);
  removed @6 :List(Item);
  # The sub-keys of absent elements.
}

struct Upload {
  # At most 256 entries and 256 rows. Answered by Uploaded, which the scope's rate can delay.
  streams @0 :List(StreamEntries);
  entriesLeft @1 :UInt64;
  keysLeft @2 :UInt64;
  # The satellite's backlog after this upload.
  keys @3 :List(KeyRows);
  number @4 :UInt64;
  # The keys are refused unless this is higher than in all earlier uploads.
}

struct CheckRows {
  # Compares or downloads a page of a write prefix. Answered by Checked.
  range @0 :Common.Range;
  # Of row names.
  digests @1 :List(UInt64);
  # The sums of the hashes of the satellite's rows, in up to 64 buckets. Empty for a download.
  completeUpTo @2 :UInt64;
  # The upstream must have all members' writes up to this hlc.
  nowMs @3 :UInt64;
  # The satellite's time. The upstream leaves out the keys that expire by then.
}

struct Leave {
  # The member removes the satellite, and ends the link. There is no reply.
}

# ---- replies -------------------------------------------------------------------------------------

struct Reply {
  # At most 24 MiB. It is sent once its records are durable.
  hlc @0 :UInt64;
  # The upstream's time, read after the records.
  watermarks @1 :Watermarks;
  # In the first download of a link, with each Fetched and each new horizon, and otherwise once a minute.
  body :union {
    divided @2 :Diff.Divided;
    matched @3 :Matched;
    fetched @4 :Fetched;
    changed @5 :Changed;
    declined @6 :Declined;
    resumed @7 :Resumed;
    uploaded @8 :Uploaded;
    checked @9 :Checked;
  }
}

struct Watermarks {
  # What the upstream knows about its data and its date, read before the reply's records.
  completeness @0 :UInt64;
  removableUpTo @1 :UInt64;
  # Up to here, a record that the upstream lacks has been deleted, replaced or lost.
  horizon @2 :UInt64;
  latestJoin @3 :UInt64;
  leadMs @4 :UInt64;
  vouchedMs @5 :UInt64;
  epochMs @6 :UInt64;
  # These three describe its date, as between members.
}

struct Matched {
  # As in diff.capnp, but with records that can be stored.
  cellsNeeded @0 :UInt32;
  allUpTo @1 :Data;
  records @2 :Common.RecordList;
  lacking @3 :List(UInt64);
}

struct Fetched {
  # Everything in it was read at one moment. A key that it answers but does not list is absent.
  keys @0 :UInt32;
  # It answers this many of the first keys; at least one.
  records @1 :Common.RecordList;
  # For a base record that is absent, the key's siblings instead.
  bases @2 :Common.RecordList;
  # For the elements and siblings among these keys: the base records, without their values.
  unreadable @3 :List(Item);
  # The record or its base record is corrupt.
  formerWriters @4 :List(FormerWriter);
  # Those of the Fetch's writers that are not members.
}

struct FormerWriter {
  id @0 :UInt64;
  received @1 :UInt64;
  # The members have held all of its writes up to this hlc, or their successors.
  newest @2 :UInt64;
  # No member has stored a later value of it. Zero: unknown, and its writes cannot return.
}

struct Changed {
  position @0 :UInt64;
  bounds @1 :List(Gossip.Stamp);
  # At most 64. With this reply, the satellite has those writes.
  records @2 :Common.RecordList;
  # The base of the first stamp is the first bound, if there is one.
  gaps @3 :UInt16;
  # Bit n: the log cannot tell what has changed under the nth prefix of the scope.
  hasMore @4 :Bool;
  # Changes after `position` have been logged.
  overwritten @5 :UInt16;
  # Bit n: something other than an upload may have changed the nth write prefix of the scope.
}

struct StreamPosition {
  # The last entry that the members have of one stream. Zero: they have none.
  idMs @0 :UInt64;
  idSequence @1 :UInt64;
  ordinal @2 :UInt64;
}

struct Resumed {
  positions @0 :List(StreamPosition);
  # One for each of the scope's streams.
  inDoubt @1 :Bool;
  onlyUpTo @2 :UInt64;
  # If in doubt, this member has only the entries that another one had confirmed by this hlc.
  number @3 :UInt64;
  # The highest of all uploads. Zero only if no host has had this name before.
}

enum UploadProblem {
  # See src/satellite/upload_messages.h.
  none @0;
  rate @1;
  unusableKey @2;
  busy @3;
  diskFull @4;
}

struct KeyOutcome {
  index @0 :UInt16;
  # Into the keys of the Upload.
  refused @1 :Bool;
  size @2 :UInt64;
  # Otherwise, the upstream has this other number of elements.
}

struct Uploaded {
  # Whatever it does not name as refused is durable.
  refusedStreams @0 :UInt16;
  # Bit n: the nth of the scope's streams.
  problem @1 :UploadProblem;
  keys @2 :List(KeyOutcome);
  oldCopy @3 :Bool;
  # All keys were refused because of the number. So they are with `busy` and `diskFull`.
}

struct RowHash {
  name @0 :Data;
  hash @1 :UInt64;
}

struct Checked {
  end @0 :Data;
  # It covers the range up to here. Empty: the satellite must ask again later.
  differing @1 :UInt64;
  # Bit n: the nth digest differs.
  hashes @2 :List(RowHash);
  # The upstream's rows in those buckets.
  keys @3 :List(KeyRows);
  # Of a download. Without an end, it only names a key that a satellite cannot hold.
  lagging @4 :Text;
  # A member whose writes the upstream is waiting for.
}

enum Reason {
  notReady @0;
  behind @1;
  frozen @2;
  clockOff @3;
}

struct Declined {
  # A possible reply to any request. The satellite ends the link, and tries another member.
  reason @0 :Reason;
}
