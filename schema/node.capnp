@0xd20d8d4026317061;
# The envelopes for all traffic between nodes: Datagram, Hello and Frame. A stream carries one Hello
# in each direction, followed by frames. All three begin with the protocol version, and the first
# two also identify the cluster. A message from another cluster or version is dropped and counted,
# and its source address is not recorded.
#
# This file also defines link management, handovers, publications and surveys.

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
  # The id of the probed node, or 0 in an ack. A different node that has taken over the address
  # ignores the ping. In a sealed ping, 0 means the receiver.
  updates @8 :List(Membership.MemberUpdate);
  # At most 2: an accusation of the receiver, and the claim of the sender.
  heartbeat @9 :Gossip.Heartbeat;
  # Null: none.
  wallBehind @10 :UInt64;
  wallAhead @15 :UInt64;
  lead @16 :UInt64;
  vouchedAt @17 :UInt64;
  epoch @18 :UInt64;
  hasDate @19 :Bool;
  hasSource @20 :Bool;
  isClockConfirmed @11 :Bool;
  isClockSynchronised @13 :Bool;
  hasKeptTime @14 :Bool;
  # All of these as in Frame.
  isUnanswered @12 :Bool;
  # The sender's recent datagrams to the receiver went unanswered. The sender has switched to the
  # link, and the receiver should do the same.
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
    # Whether the sender has subscribers and wants publications (initially false). In a large
    # cluster every node wants them, because it forwards them.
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
    delta @37 :Gossip.Delta;
    deltaAck @38 :Gossip.DeltaAck;
  }
  wallBehind @11 :UInt64;
  wallAhead @31 :UInt64;
  # In milliseconds: how far the sender's wall clock is behind `hlc`, or ahead of it.
  lead @32 :UInt64;
  # In milliseconds: how far `hlc` is ahead of the sender's date. src/stability/clock_rules.h says
  # when the receiver takes that date, and when it follows `hlc`.
  vouchedAt @33 :UInt64;
  epoch @34 :UInt64;
  # In milliseconds since 1970: when NTP last vouched for that date, and since when it has run without
  # a jump. An epoch of 0 means that both are omitted, and are as the sender last told them.
  hasDate @35 :Bool;
  # False from release 0.4, which sends none of the four fields above.
  hasSource @36 :Bool;
  # NTP has vouched for the sender's date within the last hour.
  isClockConfirmed @12 :Bool;
  # A member has agreed with the sender's time since its last start or jump, and it has no lead.
  isClockSynchronised @1 :Bool;
  # The sender has a source, and no lead.
  hasKeptTime @30 :Bool;
  # Only release 0.4 sends and reads this.
}

enum Uplink {
  # Whether a host can carry the traffic between its site and the hubs.
  none @0;
  starting @1;
  # It has a metered link to a hub, and is still catching up.
  ready @2;
}

struct LinkUse {
  # Tells a peer what the sender uses this link for. Sent on every change. All fields are initially
  # 0. The last three are set only once all members run release 0.5.
  isWanted @0 :Bool;
  # A link that neither side wants is closed after a minute.
  hops @1 :UInt8;
  # The number of links to the nearest hub. 0 if the sender is a hub or cannot reach one.
  otherHub @2 :UInt64;
  # From a spoke to a hub: another hub to which the spoke has a link.
  wantsRelay @3 :Bool;
  # From a hub to a spoke: the hub cannot reach that other hub, and needs its messages.
  dependants @4 :List(UInt64);
  # At most 64 spokes that reach a hub only through the sender. They are suspected when it dies.
  uplink @5 :Uplink;
  # On an unmetered link: the sender's offer to be the site's gateway.
  hubs @6 :List(UInt64);
  # In a small cluster: at most 8 members, other than spokes, that the sender or its gateway is
  # linked to. It accompanies an offer, and is sent on metered links between spokes.
  gateway @7 :UInt64;
  # From a spoke to a hub: the spoke reaches it through this host. The link is closed after 5 s.
}

struct DialTest {
  # Tests reachability by asking a linked peer to connect back. The peer replies once a handshake
  # has identified the requester, or after 15 s.
  isAnswer @0 :Bool;
  hasPassed @1 :Bool;
}

struct MeteringUpdate {
  # Whether the sender considers this link metered (initially `lan`). Sent on every change. The
  # higher of the two ends' values applies, and `wan` or `always` makes the link metered.
  metering @0 :Metering;
}

enum Metering {
  lan @0;
  wan @1;
  never @2;
  always @3;
}

struct HandoverRequest {
  # Sent by a node that has stopped accepting writes, and retried until a reply confirms it.
  purpose @0 :Purpose;
  number @1 :UInt64;
  # Identifies this handover. It stays the same across retries and is never reused.
  cut @2 :UInt64;
  # A cut that contains everything the sender held when it stopped accepting writes.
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
    # Includes nodes that are behind.
    ready @1;
    blocked @2;
    # The node is not accepting records because it is frozen or low on disk space.
    stopping @3;
    leaving @4;
  }

  enum Result {
    lacksRecords @0;
    # Also returned if the node has not removed the requester.
    holdsAll @1;
    # The node durably holds the same roster, and either the same records or a frontier that has
    # reached `cut`.
    removed @2;
    # The removal is durable. The requester closes the link.
  }
}

struct Publication {
  # A pub/sub message. It is not stored, has no reply, and is lost if the link ends. At most 1 MiB
  # may be waiting for `publicationAck`. The receiver acknowledges in steps of 256 KiB, so one more
  # message may always be sent while less than that is outstanding.
  channel @0 :Data;
  # The channel and text total at most 1 MiB.
  text @1 :Data;
  sharded @2 :Bool;
  # Addressed to a sharded channel. These have a separate namespace.
  number @3 :UInt64;
  # In a large cluster, increases with each publication from the origin. Otherwise 0.
  route @4 :Gossip.Route;
  origin @5 :UInt64;
  # Both as in Rumours. Publications travel along the same trees.
}

struct Survey {
  # A question for all members. Each node forwards it once over all its links and replies to the
  # neighbour that delivered it first. A node with a different roster forwards it without answering.
  requester @0 :UInt64;
  number @1 :UInt64;
  # Increases with each of the requester's surveys. A survey replaces the previous one with the same
  # topic and slot.
  heartbeat @2 :Gossip.Heartbeat;
  # The requester's heartbeat. For topics other than `root`, only the roster's hashes are set.
  dialler @3 :UInt64;
  # If non-zero, this is not a question. It asks that member to connect to the requester, which
  # cannot reach it.
  topic @4 :Topic;
  key @5 :Data;
  # Null unless the topic is a key.
  wantsFrontiers @6 :Bool;
  # Roots have differed. Members without this root report their frontier for the requester, and all
  # send their frontiers to their neighbours for a while.
  slot @7 :UInt8;
  # Lets a requester survey several keys concurrently. Below 16 for `key`, and 0 for other topics.
  # A survey with any other slot is ignored.
}

enum Topic {
  root @0;
  # Which members have the root of the heartbeat?
  key @1;
  # Which version of the key does each member hold?
  metrics @2;
  rollCall @3;
  # Which members durably hold a roster with the heartbeat's hashes of the roster and of the keys?
  # They answer in `equal`, and put the members that must not be forgotten yet into `different`.
}

struct SurveyReply {
  # The results so far from the sender and the nodes downstream of it. Resent as more arrive.
  requester @0 :UInt64;
  number @1 :UInt64;
  equal @2 :Data;
  # A set of members of the requester's roster, as in Gossip.Level.
  different @3 :Data;
  versions @4 :List(KeyVersion);
  # At most the newest 16. Members that hold any other version are listed in `different`.
  metrics @5 :List(MemberMetrics);
  # Only entries that were not in an earlier reply.
  frontiers @6 :List(MemberFrontier);
  # Likewise.
}

struct MemberFrontier {
  # This member durably holds everything that the requester held `age` cuts before the survey's cut.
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
  # The 99th percentile of incoming replication lag, or 0 if no writes arrived recently.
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

enum ConflictRule {
  latest @0;
  max @1;
  min @2;
  together @3;
  # The rule that users know as "union".
  mergeJson @4;
  prefer @5;
}

struct KeyFinding {
  # One node's durable version of a key. It is used only for display and is never merged.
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
  # For a key, the sum includes the digests of `siblings`.
  floorAt @8 :UInt64;
  floorBy @9 :UInt64;
  # For an element: the stamp of the base record of its key; 0: none.
  type @10 :Diff.Type;
  valuesHash @11 :UInt64;
  ttlsHash @12 :UInt64;
  # These three describe the key or element as clients see it.
  sum @13 :Text;
  # The numeric value, if it has been incremented. At most 64 bytes.
  conflictRule @14 :ConflictRule;
  # The rule that this node applies to the key.
  siblings @15 :UInt8;
  # How many live concurrent writes the node keeps beside `head`. It stops counting at 255.
}

struct Hello {
  # The first frame in each direction on a stream, at most 24 KiB. It identifies the sender, and is
  # sent inside TLS 1.3 after both nodes have proved their keys.
  #
  # The accepting node sends its Hello immediately. The connecting node waits for it, and closes the
  # stream silently if the two are already linked. When resuming a silent link it does not wait,
  # because the key already identifies the peer. The accepting node then confirms the link with an
  # empty frame, after which other frames may follow.
  #
  # The stream is closed if a Hello carries the receiver's own node id, comes from another cluster,
  # or offers no common version. In the last two cases the connecting node first sends its own
  # Hello, so that both ends can report why the link failed.
  protocolVersion @0 :UInt16;
  # The oldest version that the sender speaks. The fields of a Hello mean the same in all versions.
  digestVersion @1 :UInt16;
  # Nodes with different digest versions stay linked: they exchange membership and rumours, but open
  # no sessions.
  cluster @2 :UInt64;
  nodeId @3 :UInt64;
  # Never 0.
  name @4 :Text;
  # Display name, at most 64 bytes without control characters.
  address @5 :Text;
  # "host:port" where the sender says it can be reached, at most 256 characters.
  voucher @6 :Data;
  # Signatures of the sender's key (src/identity/invitation.h), sent on request. The first covers
  # the current key. After a key rotation it is made with the previous key, which the next signature
  # covers in turn.
  wantsVoucher @7 :Bool;
  # The receiver's key is not in the sender's roster. An accepting node responds with a second Hello
  # containing its vouchers before it confirms the link. The connecting node replies to that with an
  # empty frame or a refusal.
  refusal @8 :Text;
  # If set, the sender refuses the link and the stream ends. The value is one of the codes in
  # src/node/api/greeting.cc. The receiver displays its own text for it, never the sender's.
  pass @9 :Data;
  # If set, the sender has an invitation from the receiver and is asking to join. Answered by a
  # Welcome, which ends the stream.
  run @10 :UInt64;
  # A random id for the sending process. If a node's earlier id reappears after a newer one, two
  # processes are running on copies of the same data directory.
  link @11 :UInt64;
  # A random id for the link that begins with this stream, chosen by the connecting node.
  continues @12 :UInt64;
  # If non-zero, the id of an earlier link between the same two processes that lost its stream. If
  # the accepting node still knows that link, it resumes it by sending a `received` frame.
  received @13 :UInt64;
  # The number of frames that the sender has received on that earlier link.
  newerVersions @14 :UInt16;
  # The number of versions after protocolVersion that the sender also supports.
  release @15 :Text;
  # The version of the sender's program, such as "0.4.0". An upgraded cluster refuses "0.4.*": see
  # Introduction.isUpgraded.
  isTunnelled @16 :Bool;
  # The sender connected through an HTTP proxy, so the stream's source address is not its own.
  tokenProof @17 :Data;
  # If set, a join token's public key and its signature of this TLS session
  # (src/identity/join_token.h). A connecting node echoes the receiver's `cluster`. An accepting
  # node sends the cluster 0, which release 0.4 refuses. Answered by a Welcome, which ends the
  # stream.
  isProbe @18 :Bool;
  # With tokenProof, requests a report instead of membership.
  wantsSignature @19 :Bool;
  # With isProbe, also requests Welcome.tokenSignature. Release 0.4 ignores it.
}

struct Welcome {
  # At most 15 MiB.
  refusal @0 :Text;
  # If set, the reason why the invitation was refused. All other fields except tokenProof are empty.
  secret @1 :Data;
  # The cluster's secret, 32 bytes. It keys the hashes of the Merkle tree.
  roster @2 :Data;
  # The members whose keys the new node accepts, encoded as in a store (src/membership/roster.h).
  voucher @3 :Data;
  # The sender's signature of the receiver's key.
  decision @4 :Data;
  # The decision of the voters that the sender follows, if any (src/policy/decision.h).
  tokenProof @5 :Data;
  # An HMAC of this TLS session, included whenever the sender knows the receiver's token, even in a
  # refusal. A receiver that presented a token ignores all other fields if this one is missing.
  report @6 :Data;
  # The answer to a probe, instead of secret, roster and voucher: whether the sender is a member or
  # waits for a cluster. At most 24 KiB.
  tokenSignature @7 :Data;
  # The sender's signature of both node keys with the token, if its settings contain that token and
  # its membership is confirmed (src/identity/README.md). Sent with a voucher, or with a report on
  # request.
  isUnconfirmed @8 :Bool;
  # With a voucher: the sender's membership is not confirmed, so the receiver's is not either.
}
