@0xc64bdd9dafa1d325;
# Membership. Failure detection uses SWIM (Das, Gupta, Motivala 2002) with Lifeguard (Dadgar,
# Phillips, Currey 2018) over datagrams. Introductions and rosters are exchanged over links.
#
#   A ── Ping ──▶ B ── Ack ──▶ A    each period, one neighbour; repeated over the link
#
# A member that answers neither way becomes suspect, and dead if the suspicion is not refuted in
# time. Only the member itself refutes a claim, by raising its incarnation.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("starling::schema");

enum MemberState {
  # For one incarnation the stronger claim wins: left > dead > suspect > alive.
  alive @0;
  suspect @1;
  dead @2;
  left @3;
}

enum Role {
  # Detected by `DialTest` (node.capnp), or configured.
  unknown @0;
  hub @1;
  # Spokes can connect to this member.
  spoke @2;
  # This member can connect to another member that cannot connect back.
  temporaryHub @3;
  # A spoke that stands in while no hub is reachable. Sent only once all members run release 0.5.
}

struct MemberUpdate {
  # One claim about one member, passed on unchanged from node to node.
  id @0 :UInt64;
  # Never 0.
  state @1 :MemberState;
  incarnation @2 :UInt64;
  # A newer incarnation replaces an older one, compared modulo 2^64 (RFC 1982). Persisted, and
  # raised only by the member itself.
  address @3 :Text;
  # "host:port" where the member can be reached, at most 256 printable ASCII characters; empty when
  # the sender does not know it.
  name @4 :Text;
  # Display name, at most 64 bytes without control characters.
  accuser @5 :UInt64;
  # The node that claims suspect or dead on its own evidence; 0 for alive and left. Two claims with
  # the same accuser count as one witness.
  syncLater @6 :UInt16;
  # The member's sync delay beyond the usual 10 ms, in milliseconds (at most 1000). Its writes reach
  # other nodes that much later. All nodes apply a cut 1.5 s after it ends, plus the largest such
  # delay among members that are neither dead nor left.
  condition @7 :UInt8;
  # Problems that a member reports about itself. 1: refuses writes, 2: low on disk space, 4: disk
  # full, 8: wrong clock, 16: frozen, 32: behind, 64: differs from most of its neighbours, 128: not
  # compared with most of them.
  site @8 :Text;
  # Free text, at most 32 bytes. Members with the same one prefer each other as neighbours.
  release @9 :Text;
  # The version of the member's program, at most 32 bytes.
  role @10 :Role;
  moreConditions @11 :UInt8;
  # 1: needs a purge, 2: cannot catch up for lack of disk space, 4: has unsent writes on its rescue
  # list, 8: has only ever reached one member, which cannot catch up. Zero until all members run
  # release 0.5, because release 0.4 would not pass it on.
}

struct Claims {
  # Each new claim is sent once over every link. There is no reply.
  updates @0 :List(MemberUpdate);
  # At most 5121.
  parts @1 :List(UInt64);
  # None or 64 hashes; part i covers the sender's claims about the ids that are i modulo 64. Sent when a
  # link comes up. The receiver sends its own claims of the parts that differ.
}

enum Question {
  # The kind of probe in a datagram (node.capnp). The node that sends the ping chooses `sequence`.
  none @0;
  ping @1;
  # Answered by an ack with the same sequence.
  ack @2;
}

enum ImageKind {
  copied @0;
  # The store may only have been moved or cloned. The key ends if an operator forgets its id.
  ephemeral @1;
  # The store is in RAM or on a new overlay.
  reused @2;
  # Its host has started from the same image before.
}

struct RosterEntry {
  # A member. A dead node stays a member until an operator removes it ("forget").
  id @0 :UInt64;
  name @1 :Text;
  # Display name.
  address @2 :Text;
  # The last known address; empty when the sender does not know it.
  since @3 :UInt64;
  # hlc: records that this member stamped at or below it do not count, because horizons may have
  # passed them before other members received them. 0: a first member of the history.
  lost @4 :UInt64;
  # hlc: the member has noticed that it lost data stamped up to this point; 0: never.
  key @5 :Data;
  # SHA-256 of the member's public key, 32 bytes.
  inviter @6 :UInt64;
  # The member that vouched for this one when it joined. 0: none, or not known.
  keyChanges @7 :List(KeyChange);
  # From the member's first key to the present one, at most 64. A member's claim about its own key
  # is ignored: the link proves it.
  invitation @8 :UInt64;
  # The id of the member's join token, or of the last invitation that its host used. 0 if there is
  # none or it is unknown.
  steps @9 :UInt32;
  # The member's roll call phase, modulo 3. 0: candidate; 1: voter; 2: handed over at shutdown. This
  # field and the next are merged by taking the maximum, and are covered by `keysHash`.
  tenure @10 :Tenure;
  former @11 :UInt64;
  # The previous id of the member's store in this cluster. 0: none.
  image @12 :UInt64;
  # The id that the member's store had when it was found to be a copy. 0: none. The fields of the
  # image are taken only from the first roster that lists the member. Not hashed.
  imageKey @13 :Data;
  # SHA-256 of the public key of that id, 32 bytes. It may vouch for new ids after its removal.
  host @14 :UInt64;
  # A hash of the member's setting `host_id`. 0: not known. Not hashed.
  imageKind @15 :ImageKind;

  enum Tenure {
    newcomer @0;
    established @1;
    # It has been a voter.
    expired @2;
    # It was away for too long. The next roll call with a quorum removes it.
  }
}

struct Removal {
  # Records, for logging, that node `id` was forgotten on member `by`.
  id @0 :UInt64;
  by @1 :UInt64;
}

struct Expulsion {
  # An operator has expelled the node `id` on the member `by`.
  id @0 :UInt64;
  by @1 :UInt64;
  mark @2 :UInt64;
  # Random. It distinguishes this command from a repetition.
}

enum TokenState {
  valid @0;
  revoked @1;
}

struct TokenEntry {
  # A join token (src/membership/tokens.h). The token itself is never sent.
  id @0 :UInt64;
  # The first eight bytes of `key`, little-endian.
  key @1 :Data;
  # SHA-256 of the token's public key.
  answerKey @2 :Data;
  # 32 bytes, with which a member proves to a joining host that it knows the token. Empty while
  # the members that have the token withhold it.
  state @3 :TokenState;
}

struct KeyChange {
  # src/membership/key_line.h
  key @0 :UInt64;
  # The first eight bytes of the SHA-256 of the new key, little-endian.
  seen @1 :UInt64;
  # The hlc at which another member first learned of the key, or the maximum value if none has.
}

enum RemovalReason {
  # If members removed the same id for different reasons, the highest value wins.
  absent @0;
  # By the setting forget_after.
  left @1;
  # By "leave".
  forgotten @2;
  # By "forget".
  expelled @3;
  # By "forget --expel". The sender then knows all members that the expelling node knew.
}

struct MembershipInterval {
  # An id that was removed. It never becomes a member again.
  id @0 :UInt64;
  since @1 :UInt64;
  # As for a member.
  until @2 :UInt64;
  # hlc: all members are known to hold its records up to this point.
  lost @3 :UInt64;
  reason @4 :RemovalReason;
  former @5 :UInt64;
  # As for a member.
  received @6 :UInt64;
  # hlc: the members have held all of its writes up to this point, or their successors. This field
  # and the next three are merged by taking the maximum. They are 0 unless `isUpgraded` is set.
  newest @7 :UInt64;
  # hlc: no member has ever stored a later write of it. 0: not known.
  returnsAfter @8 :UInt64;
  # hlc: its host may return once the horizon has reached this point.
  newestAtRemoval @9 :UInt64;
  # hlc: what `newest` was when the members heard of the removal.
}

struct ReturnKey {
  # The key with which the host of an id that was removed as absent may vouch for its next id.
  id @0 :UInt64;
  key @1 :Data;
  # SHA-256 of the public key, 32 bytes. Empty: revoked, which wins in a merge.
  name @2 :Text;
  # The display name that the member had. Not hashed. Empty if the key is revoked, or if a member
  # with an image has that name.
  replaced @3 :List(UInt64);
  # The first 8 bytes of the keys that the member had before, oldest first. Only the last 4 keys.
  # A roster that still lists one of them does not revoke `key`. Not hashed.
  image @4 :UInt64;
  imageKey @5 :Data;
  imageKind @6 :ImageKind;
  # As in RosterEntry, and only if `replaced` is empty. A merge drops them unless both sides agree.
}

struct Introduction {
  # The sender's view of the cluster. Both sides send it as soon as a link is up, and either side
  # sends it when roster hashes differ. Both then apply the rule in src/stability/history_merge.h to
  # the two introductions. Everything in it is durable at the sender.
  self @0 :MemberUpdate;
  horizon @1 :UInt64;
  # hlc; 0 until it has moved.
  reach @2 :UInt64;
  # hlc: no horizon in the sender's membership history has passed it, or will, without the sender's
  # acknowledgement.
  isCurrent @3 :Bool;
  # The sender holds everything at or below its horizon.
  roster @4 :List(RosterEntry);
  # In order of ids, at most 5120. Includes the sender, unless it was forgotten.
  seen @5 :UInt64;
  # hlc of the newest record with the receiver's id that the sender ever held; 0: none. If the
  # receiver does not remember a stamp that new, it is running on an old copy of its store.
  wantsAnswer @6 :Bool;
  forgotten @7 :List(MembershipInterval);
  # In order of ids, at most 32768.
  parts @8 :List(UInt64);
  # Empty, or 64 hashes. Part i covers the entries and keys whose id is i modulo 64. If hashes are
  # present, `roster` and `forgotten` contain only the parts in `partsSent`, and the receiver fills
  # in the rest from its own roster. If any of those hashes differ, it replies with an introduction
  # that contains the differing parts.
  partsSent @9 :UInt64;
  # Bit i: part i.
  removals @10 :List(Removal);
  # For at most 256 ids of `forgotten`.
  tokens @11 :List(TokenEntry);
  # At most 4096. They belong to parts by their ids, like members.
  expulsions @12 :List(Expulsion);
  # At most 4096. They belong to the parts of the expelled ids.
  returnKeys @13 :List(ReturnKey);
  # For ids of `forgotten`, in the same order.
  isUpgraded @14 :Bool;
  # Some member has found that all members run release 0.5 or later. It is never cleared, is sent
  # regardless of `partsSent`, and is hashed with part 0.
}
