@0xd20d8d4026317061;
# All that a node sends: datagrams, and on every stream to a peer one Hello in each direction, then
# frames. All three begin with the protocol version, and the first two also name the cluster. A
# message of another cluster or version is dropped and counted, and its address is not learned.
#
# Also here: the requests that a node makes for an application, such as to report
# what the receiver holds under a key.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("starling::schema");

using Common = import "common.capnp";
using Diff = import "diff.capnp";
using Gossip = import "gossip.capnp";
using Membership = import "membership.capnp";
using Reconcile = import "reconcile.capnp";

struct Datagram {
  # One message in standard form. Between nodes it is sealed: id of the channel (6
  # bytes), number of the datagram in it (6), this message encrypted with AES-256-GCM, tag (16). Both
  # ends derive channel and keys from the newest TLS connection between them, so no third member can
  # read or forge it. Version, cluster and sender are known then, and left out; the message is packed.
  # Its packet has at most 1200 bytes with all headers, and passes every tunnel unfragmented.
  protocolVersion @0 :UInt16;
  question @1 :Membership.Question;
  sequence @2 :UInt32;
  # The number of the question; 0: none.
  cluster @3 :UInt64;
  sender @4 :UInt64;
  # Node id, never 0.
  incarnation @5 :UInt64;
  # The sender's incarnation.
  hlc @6 :UInt64;
  # The sender's clock reading.
  target @7 :UInt64;
  # The id of the node that is probed; 0 in an ack. Another node that now has the address does not
  # answer a ping. 0 in a sealed ping: the receiver.
  updates @8 :List(Membership.MemberUpdate);
  # At most 2: an accusation of the receiver, and the claim of the sender.
  heartbeat @9 :Gossip.Heartbeat;
  # Null: none.
  clockLead @10 :UInt64;
  isClockConfirmed @11 :Bool;
  isClockSynchronised @13 :Bool;
  hasKeptTime @14 :Bool;
  # All four as in Frame.
  isUnanswered @12 :Bool;
  # The receiver has answered none of the sender's last questions by datagram. So it should send over
  # the link, as the sender does.
}

struct Frame {
  # At most 16 MiB + 64 KiB. src/transport/framing.h separates frames on the stream. A message larger
  # than 16 KiB is divided among several, so that small ones need not wait for it.
  # A message of at most 1 KiB is packed.
  protocolVersion @0 :UInt16;
  hlc @2 :UInt64;
  # The sender's clock reading.
  body :union {
    introduction @3 :Membership.Introduction;
    rumours @4 :Gossip.Rumours;
    reconcile @5 :Reconcile.Message;
    diff @6 :Diff.Message;
    fullHeartbeat @9 :Gossip.FullHeartbeat;
    rumourAck @10 :Gossip.RumourAck;
    datagram @13 :Datagram;
    # Carries a datagram over the link when datagrams do not get through. It omits sender,
    # incarnation and clock reading, because the link identifies the sender. The answer also uses
    # the link.
    heartbeatRequest @14 :Gossip.HeartbeatRequest;
    publication @15 :Publication;
    publicationAck @16 :PublicationAck;
    hasSubscribers @17 :Bool;
    # Applications of the sender want publications. Until it says so, they do not.
    # In a large cluster every node wants them, since it forwards them.
    claims @18 :Membership.Claims;
    treeUpdate @19 :Gossip.TreeUpdate;
    newHorizon @20 :Gossip.NewHorizon;
    linkUse @21 :LinkUse;
    survey @22 :Survey;
    surveyReply @23 :SurveyReply;
    rumourEcho @7 :Gossip.RumourEcho;
    covered @8 :Gossip.Covered;
    dialTest @24 :DialTest;
    boundsRequest @25 :Gossip.BoundsRequest;
    boundsReply @26 :Gossip.BoundsReply;
    meteringUpdate @27 :MeteringUpdate;
    handoverRequest @28 :HandoverRequest;
    handoverReply @29 :HandoverReply;
  }
  clockLead @11 :UInt64;
  # In milliseconds: how far `hlc` is ahead of the sender's wall clock.
  isClockConfirmed @12 :Bool;
  # A member has agreed with the sender's time since the sender started and since its wall clock last
  # jumped forward. src/stability/clock_rules.h says when the receiver follows `hlc`.
  isClockSynchronised @1 :Bool;
  # The sender's kernel reports its wall clock as synchronised, and `hlc` is within 10 minutes of it.
  hasKeptTime @30 :Bool;
  # The sender's time has agreed with the receiver's, and has run without a jump ever since.
}

struct LinkUse {
  # In a large cluster: what the sender needs this link for. Sent when that changes; at first all is 0.
  isWanted @0 :Bool;
  # A link that neither side wants is closed after a minute.
  hops @1 :UInt8;
  # The number of links between the sender and the nearest hub; 0: it reaches none, or is one.
  otherHub @2 :UInt64;
  # From a spoke to a hub: another hub to which the spoke has a link.
  wantsRelay @3 :Bool;
  # From a hub to a spoke: the hub cannot reach that other hub, and needs its messages.
  dependants @4 :List(UInt64);
  # At most 64 spokes that reach a hub only through the sender. They are suspected when it dies.
}

struct DialTest {
  # "Dial me, although we have a link." Answered when a handshake has shown the asker, or after 15 s.
  isAnswer @0 :Bool;
  hasPassed @1 :Bool;
}

struct MeteringUpdate {
  # The sender's opinion on whether this link is metered. Sent when that changes; at first it is `lan`.
  # The larger opinion of the two ends applies. With `wan` or `always`, the link is metered.
  metering @0 :Metering;
}

enum Metering {
  lan @0;
  wan @1;
  never @2;
  always @3;
}

struct HandoverRequest {
  # From a node that accepts no more writes. Repeated until a reply confirms it.
  purpose @0 :Purpose;
  number @1 :UInt64;
  # The same in all repetitions. The sender never uses it again.
  cut @2 :UInt64;
  # Contains all that the sender held when its writes ended.
  records :group {
    # Summary of all records that the sender holds now, as in Gossip.Heartbeat.
    count @3 :UInt64;
    low @4 :UInt64;
    high @5 :UInt64;
  }
  rosterHash @6 :UInt64;
  # The exclusive or of `rosterHash` and `keysHash` of its heartbeats.
  newestWrites @7 :List(Gossip.Stamp);
  # For each writer, the newest stamp that the sender held when its writes ended, unless all members
  # are known to hold it. At most 64. An empty list proves nothing.

  enum Purpose {
    stop @0;
    leave @1;
    # Both ask whether the receiver holds all data of the sender.
    remove @2;
    # The sender has left for good, and asks to be removed from the roster.
  }
}

struct HandoverReply {
  # Only `ready` with `holdsAll` confirms a handover.
  number @0 :UInt64;
  availability @1 :Availability;
  result @2 :Result;

  enum Availability {
    notReady @0;
    # Also a node that is behind.
    ready @1;
    blocked @2;
    # It accepts no records: it is frozen, or its disk is tight.
    stopping @3;
    leaving @4;
  }

  enum Result {
    lacksRecords @0;
    # Also if it has not removed the requester.
    holdsAll @1;
    # Durably: it has the same roster, and the same records or a frontier that has reached `cut`.
    removed @2;
    # Durably. The requester closes the link.
  }
}

struct Publication {
  # A message that an application has published. Not stored, not answered, and lost if the link ends.
  # Its sender keeps at most 1 MiB of them waiting for `publicationAck`. One more may follow while less
  # than 256 KiB wait: the receiver confirms them in such steps.
  channel @0 :Data;
  # Both together at most 1 MiB.
  text @1 :Data;
  sharded @2 :Bool;
  # For subscribers of sharded channels, which are names of their own.
  number @3 :UInt64;
  # In a large cluster: larger in each publication of its origin; else 0.
  route @4 :Gossip.Route;
  origin @5 :UInt64;
  # Both as in Rumours. Publications travel along the same trees.
}

struct Survey {
  # A question to all members. Each node passes it on once over all its links, and replies to the
  # neighbour from which it came first. A node with another roster passes it on, but adds no answer.
  requester @0 :UInt64;
  number @1 :UInt64;
  # Larger in each survey of the requester. It ends the one before it of the same topic.
  heartbeat @2 :Gossip.Heartbeat;
  # The requester's heartbeat. For other topics than the root, only the hashes of the roster are set.
  dialler @3 :UInt64;
  # Not 0: nothing is asked, but this member is to dial the requester, which cannot reach it.
  topic @4 :Topic;
  key @5 :Data;
  # Null unless the topic is a key.
  wantsFrontiers @6 :Bool;
  # Roots have differed. Members without this root report their frontier for the requester, and all
  # send their frontiers to their neighbours for a while.
}

enum Topic {
  root @0;
  # Which members have the root of the heartbeat?
  key @1;
  # What does each member hold of the key?
  metrics @2;
  rollCall @3;
  # Which members durably hold a roster with the heartbeat's hashes of the roster and of the keys?
  # They answer in `equal`, and put the members that must not be forgotten yet into `different`.
}

struct SurveyReply {
  # The results so far of the sender and the nodes behind it. Sent again when they grow.
  requester @0 :UInt64;
  number @1 :UInt64;
  equal @2 :Data;
  # A set of members of the requester's roster, as in Gossip.Level.
  different @3 :Data;
  versions @4 :List(KeyVersion);
  # The newest 16 at most. Members that hold a further one are in `different`.
  metrics @5 :List(MemberMetrics);
  # Only those that were in no earlier reply.
  frontiers @6 :List(MemberFrontier);
  # Likewise.
}

struct MemberFrontier {
  # This member holds durably all that the requester held `age` cuts before that of the survey.
  place @0 :UInt32;
  age @1 :UInt32;
}

struct KeyVersion {
  finding @0 :KeyFinding;
  holders @1 :Data;
  # A set of members.
}

struct MemberMetrics {
  # The values saturate at 2^32 - 1.
  place @0 :UInt32;
  # The member's index in the requester's roster, from 0.
  keys @1 :UInt32;
  tombstones @2 :UInt32;
  conflictsLastHour @3 :UInt32;
  diskUsedPercent @4 :UInt32;
  lagP99Ms @5 :UInt32;
  # How long 99 % of the writes of others took to arrive; 0: none has arrived lately.
  uptimeSeconds @6 :UInt32;
  pairing @7 :Pairing;
  partnerPlace @8 :UInt32;
  hasWrites @9 :Bool;
  # This field and the following ones cover 24 hours.
  coherencePerMillion @10 :UInt32;
  timesAlone @11 :UInt32;
  aloneSeconds @12 :UInt32;
  answeredAlone @13 :UInt32;

  enum Pairing {
    none @0;
    sameSite @1;
    otherSite @2;
  }
}

struct PublicationAck {
  bytes @0 :UInt64;
  # The total size of the publications that the sender has received on this link: channel, text, and
  # 64 bytes for each.
}

enum Holding {
  found @0;
  absent @1;
  corrupt @2;
  # The stored bytes fail their check.
  loading @3;
  # The store is being opened.
  busy @4;
  # Too many requests are waiting: ask again.
}

struct KeyFinding {
  # Shown to people only; no part of it is ever merged. What it reports survives power loss.
  holding @0 :Holding;
  head @1 :Data;
  # A Common.Record without its value. Null unless `holding` is found, or corrupt
  # with a readable head.
  valueBytes @2 :UInt64;
  # Length of the value.
  rescued @3 :Bool;
  # Another version of the key is on that node's rescue list.
  frozen @4 :Bool;
  behind @5 :Bool;
  # The node does not hold all records below the horizon, and serves none from there.
  elements @6 :UInt64;
  # How many live elements and shares the key has. The node stops counting at 100,000.
  elementsHash @7 :UInt64;
  # The low 64 bits of the sum of their digests. For an element, both are those of its shares.
  floorAt @8 :UInt64;
  floorBy @9 :UInt64;
  # For an element: the stamp of the base record of its key; 0: none.
  type @10 :Diff.Type;
  valuesHash @11 :UInt64;
  ttlsHash @12 :UInt64;
  # What clients read of the key or element.
  sum @13 :Text;
  # The number that they read, if it has increments. At most 64 bytes.
}

struct Hello {
  # The first frame in each direction on a stream; it identifies the sender. Nodes send
  # it inside TLS 1.3, after both have proved their keys. The node that accepted the stream sends its
  # Hello at once. The node that dialled waits for it, and closes the stream silently if it is linked
  # to that node already. If it continues a silent link, it does not wait, since the key shows who is
  # there. Then the accepting node confirms the link with an empty frame, and frames may follow. A
  # Hello with the receiver's own node id ends the stream. So does one of another cluster or without a common
  # version, but first the node that dialled answers with its own Hello: then both ends can tell their
  # operators why there is no link. At most 24 KiB.
  protocolVersion @0 :UInt16;
  # The oldest version that the sender speaks. The fields of a Hello mean the same in all versions.
  digestVersion @1 :UInt16;
  # Nodes with different digest versions stay linked: they exchange membership and rumours, but open
  # no sessions.
  cluster @2 :UInt64;
  nodeId @3 :UInt64;
  # Never 0.
  name @4 :Text;
  # For people, at most 64 bytes without control characters.
  address @5 :Text;
  # "host:port" where the sender says it can be reached, at most 256 characters.
  voucher @6 :Data;
  # Sent if the receiver wants it: signatures under the sender's key (src/identity/invitation.h). The
  # first is for its present key. After a change of key the former key has signed, and the next
  # signature is for that one.
  wantsVoucher @7 :Bool;
  # The sender's roster does not contain the receiver's key. To the node that accepted the stream: it
  # answers with another Hello, which contains its vouchers, before it confirms. The node that dialled
  # answers these with an empty frame, or with a refusal.
  refusal @8 :Text;
  # Not empty: the sender refuses the link, and the stream ends. One of the words in
  # src/node/api/greeting.cc: the receiver shows a text of its own, never one of the sender's.
  pass @9 :Data;
  # Not empty: the sender has an invitation of the receiver and asks to become a member. Answered by
  # a Welcome, which ends the stream.
  run @10 :UInt64;
  # A random number of the sending process. If an earlier number of a node returns after a newer one,
  # two processes use copies of one data directory.
  link @11 :UInt64;
  # From the node that dialled: a random number for the link that begins with this stream.
  continues @12 :UInt64;
  # Not 0: the number of an earlier link between the same two processes, whose stream was lost. If the
  # accepting node knows it too, it confirms with a frame `received`, and the link goes on.
  received @13 :UInt64;
  # The number of frames that the sender has received on that earlier link.
  newerVersions @14 :UInt16;
  # How many versions after protocolVersion the sender speaks, too.
  release @15 :Text;
  # The version of the sender's program, such as "0.4.0". For display, like `name`.
  isTunnelled @16 :Bool;
  # The sender has dialled through an HTTP proxy, so the stream's source address is not its own.
  tokenProof @17 :Data;
  # Not empty: the public key of a join token, and its signature of this TLS session
  # (src/identity/join_token.h). Only from the node that dialled, which repeats the receiver's
  # `cluster`. Answered by a Welcome, which ends the stream.
  isProbe @18 :Bool;
  # With tokenProof: the sender asks for a report, and not to become a member.
}

struct Welcome {
  # At most 9 MiB.
  refusal @0 :Text;
  # Not empty: the invitation is not accepted, for this reason. Then the other fields are empty.
  secret @1 :Data;
  # The cluster's secret, 32 bytes. It keys the hashes of the Merkle tree.
  roster @2 :Data;
  # The members whose keys the new node accepts, encoded as in a store (src/membership/roster.h).
  voucher @3 :Data;
  # The sender's signature under the receiver's key.
  decision @4 :Data;
  # The decision of the voters that the sender follows, if any (src/policy/decision.h).
  tokenProof @5 :Data;
  # If the sender knows the token that the receiver has proved: an HMAC of this TLS session, also
  # beside a refusal. Without it, a receiver that has proved a token ignores all other fields.
  report @6 :Data;
  # The answer to a probe, instead of secret, roster and voucher: whether the sender is a member or
  # waits for a cluster. At most 24 KiB.
  tokenSignature @7 :Data;
  # With a voucher: the sender's signature with the token, if its settings contain that token.
}
