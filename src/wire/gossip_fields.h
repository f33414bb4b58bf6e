#pragma once
// Field descriptions for schema/gossip.capnp.

#include <cstdint>

#include "core/limits.h"
#include "gossip/messages.h"
#include "wire/common_fields.h"
#include "wire/description.h"

namespace starling::wire {

void fields(auto& pass, Is<gossip::Heartbeat> auto& heartbeat) {
  pass(FIELD(Cut), heartbeat.cut);
  pass(FIELD(Root), heartbeat.root);
  pass(FIELD(Horizon), heartbeat.horizon);
  pass(FIELD(RosterHash), heartbeat.roster_hash);
  pass(FIELD(Acknowledgement), heartbeat.acknowledgement);
  pass(FIELD(DigestVersion), heartbeat.digest_version);
  pass(FIELD(Frozen), heartbeat.frozen);
  pass(FIELD(CatchingUp), heartbeat.catching_up);
  pass(FIELD(KeysHash), heartbeat.keys_hash);
  pass(FIELD(Unready), heartbeat.unready);
  pass(FIELD(Unleased), heartbeat.unleased);
  pass(FIELD(LastWrite), heartbeat.last_write);
}

inline constexpr Blob member_set{core::limits::roster_members_max / 8, "set of members"};

void fields(auto& pass, Is<gossip::Level> auto& level) {
  pass(FIELD(Cut), level.cut);
  pass(FIELD(Missing), level.missing.bits, member_set);
}

void fields(auto& pass, Is<gossip::FullHeartbeat> auto& full) {
  constexpr AtMost levels{gossip::levels_max, "levels"};
  pass(FIELD(Heartbeat), full.heartbeat);
  pass.optional(FIELD(Frontier), full.frontier, levels);
  pass.optional(FIELD(Acknowledgements), full.acknowledgements, levels);
  pass(FIELD(WantsAnswer), full.wants_answer);
  pass(FIELD(NeededUntil), full.needed_until);
  pass.optional(FIELD(Compared), full.compared, levels);
}

void fields(auto& pass, Is<gossip::NewHorizon> auto& news) {
  pass(FIELD(Horizon), news.horizon);
  pass(FIELD(RosterHash), news.roster_hash);
}

void fields(auto& pass, Is<gossip::TreeUpdate> auto& update) {
  constexpr AtMost origins{core::limits::roster_members_max, "origins"};
  pass(FIELD(Graft), update.graft, origins);
  pass(FIELD(Prune), update.prune, origins);
  pass.optional(FIELD(Heard), update.heard, origins);
}

void fields(auto& pass, Is<gossip::LastPublication> auto& last) {
  pass(FIELD(Origin), last.origin);
  pass(FIELD(Number), last.number);
}

void fields(auto& pass, Is<core::Stamp> auto& bound) {
  pass(FIELD(Origin), bound.origin);
  pass(FIELD(Hlc), bound.hlc);
}

void fields(auto& pass, Is<gossip::BoundsRequest> auto& request) {
  pass(FIELD(Bounds), request.bounds, AtMost{gossip::bounds_asked_max, "bounds"});
}

void fields(auto& pass, Is<gossip::BoundsReply> auto& reply) {
  pass(FIELD(Bounds), reply.bounds, AtMost{gossip::bounds_given_max, "bounds"});
  pass(FIELD(Cut), reply.cut);
}

void fields(auto&, Is<gossip::HeartbeatRequest> auto&) {}

void fields(auto& pass, Is<gossip::Rumours> auto& rumours) {
  // So that adding the length of a message cannot wrap around.
  constexpr std::uint64_t sequences_end = std::uint64_t{1} << 63;
  pass(FIELD(FirstSequence), rumours.first_sequence);
  pass.require(rumours.first_sequence >= 1, "sequence number zero");
  pass.require(rumours.first_sequence < sequences_end, "sequence number out of range");
  pass(FIELD(IsAwaited), rumours.is_awaited);
  pass(FIELD(HasPredecessor), rumours.has_predecessor);
  pass(FIELD(Route), rumours.route, UpTo{gossip::Route::repair});
  pass(FIELD(Origin), rumours.origin, or_none);
  pass(FIELD(Follows), rumours.follows);
  pass(FIELD(Records), rumours.records, RecordList{{rumours.follows, rumours.origin}});
  pass.optional(FIELD(Coalesced), rumours.coalesced);
}

void fields(auto& pass, Is<gossip::Coalesced> auto& coalesced) {
  pass(FIELD(Newest), coalesced.newest);
  pass(FIELD(Until), coalesced.until);
  pass(FIELD(Skipped), coalesced.skipped);
  pass.require(coalesced.skipped < std::uint64_t{1} << 62, "too many skipped sequences");
}

void fields(auto& pass, Is<gossip::RumourEcho> auto& echo) {
  pass(FIELD(Number), echo.number);
  pass(FIELD(IsAnswer), echo.is_answer);
}

void fields(auto& pass, Is<gossip::Covered> auto& covered) {
  pass(FIELD(Session), covered.session);
  pass(FIELD(Cut), covered.cut);
  pass(FIELD(Ended), covered.ended);
  pass(FIELD(Frontier), covered.frontier, AtMost{gossip::levels_max, "levels"});
  pass(FIELD(IsPartial), covered.is_partial);
  pass(FIELD(IsAnswer), covered.is_answer);
}

void fields(auto& pass, Is<gossip::Delta> auto& delta) {
  pass(FIELD(From), delta.from);
  pass(FIELD(Until), delta.until);
  pass(FIELD(Cut), delta.cut);
  pass(FIELD(Frontier), delta.frontier, AtMost{gossip::levels_max, "levels"});
  pass(FIELD(RosterHash), delta.roster_hash);
  pass(FIELD(Horizon), delta.horizon);
  pass(FIELD(WantsAnswer), delta.wants_answer);
  pass(FIELD(Records), delta.records, RecordList{});
}

void fields(auto& pass, Is<gossip::DeltaAck> auto& ack) {
  pass(FIELD(Until), ack.until);
  pass(FIELD(IsHeld), ack.is_held);
}

void fields(auto& pass, Is<gossip::RumourAck> auto& ack) {
  pass(FIELD(Through), ack.through);
  pass(FIELD(Refused), ack.refused);
  pass(FIELD(IsOfForwarded), ack.is_of_forwarded);
}

}
