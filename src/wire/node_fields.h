#pragma once
// Field descriptions for schema/node.capnp. The protocol version and cluster id are written and
// checked in codec.cc instead.

#include "core/limits.h"
#include "node/api/messages.h"
#include "wire/common_fields.h"
#include "wire/description.h"
#include "wire/diff_fields.h"
#include "wire/gossip_fields.h"
#include "wire/hello.h"

namespace starling::wire {

// These are fields of Datagram and of Frame.
void fields(auto& pass, Is<node::ClockState> auto& clock) {
  pass(FIELD(WallBehind), clock.wall_behind_ms);
  pass(FIELD(WallAhead), clock.wall_ahead_ms);
  pass(FIELD(Lead), clock.lead_ms);
  pass(FIELD(VouchedAt), clock.vouched_ms);
  pass(FIELD(Epoch), clock.epoch_ms);
  pass(FIELD(HasDate), clock.has_date);
  pass(FIELD(HasSource), clock.has_source);
  pass(FIELD(IsClockConfirmed), clock.is_confirmed);
  pass(FIELD(IsClockSynchronised), clock.is_synchronised);
}

// The sender is left out, because the link or the sealed channel knows it.
void fields(auto& pass, Is<node::Datagram> auto& datagram) {
  pass(FIELD(Incarnation), datagram.incarnation);
  pass(FIELD(Hlc), datagram.hlc);
  fields(pass, datagram.clock);
  pass(FIELD(IsUnanswered), datagram.is_unanswered);
  fields(pass, datagram.membership);
  pass.optional(FIELD(Heartbeat), datagram.heartbeat);
}

void fields(auto& pass, Is<node::Frame> auto& frame) {
  pass(FIELD(Hlc), frame.hlc);
  fields(pass, frame.clock);
  pass(FIELD(Body), frame.body);
}

void fields(auto& pass, Is<node::StreamBody> auto& body) {
  pass.one_of(body, FIELD(Introduction), FIELD(Rumours), FIELD(RumourAck), FIELD(FullHeartbeat),
              FIELD(HeartbeatRequest), FIELD(Reconcile), FIELD(Diff), FIELD(Datagram),
              FIELD(Publication), FIELD(PublicationAck), FIELD(HasSubscribers), FIELD(Claims),
              FIELD(TreeUpdate), FIELD(NewHorizon), FIELD(LinkUse), FIELD(Survey),
              FIELD(SurveyReply), FIELD(RumourEcho), FIELD(Covered), FIELD(DialTest),
              FIELD(BoundsRequest), FIELD(BoundsReply), FIELD(MeteringUpdate),
              FIELD(HandoverRequest), FIELD(HandoverReply), FIELD(Delta), FIELD(DeltaAck));
}

void fields(auto& pass, Is<node::LinkUse> auto& use) {
  pass(FIELD(IsWanted), use.is_wanted);
  pass(FIELD(Hops), use.hops);
  pass(FIELD(OtherHub), use.other_hub, or_none);
  pass(FIELD(WantsRelay), use.wants_relay);
  pass.optional(FIELD(Dependants), use.dependants,
                AtMost{node::LinkUse::dependants_max, "dependants"});
  pass(FIELD(Uplink), use.uplink, UpTo{node::Uplink::ready});
  pass.optional(FIELD(Hubs), use.hubs, AtMost{node::LinkUse::hubs_max, "hubs"});
  pass(FIELD(Gateway), use.gateway, or_none);
}

void fields(auto& pass, Is<node::DialTest> auto& test) {
  pass(FIELD(IsAnswer), test.is_answer);
  pass(FIELD(HasPassed), test.has_passed);
}

void fields(auto& pass, Is<node::MeteringUpdate> auto& update) {
  pass(FIELD(Metering), update.metering, UpTo{node::Metering::always});
}

void fields(auto& pass, Is<node::HandoverRequest> auto& request) {
  pass(FIELD(Purpose), request.purpose, UpTo{node::HandoverRequest::Purpose::remove});
  pass(FIELD(Number), request.number);
  pass(FIELD(Cut), request.cut);
  pass(FIELD(Records), request.records);
  pass(FIELD(RosterHash), request.roster_hash);
  pass.optional(FIELD(NewestWrites), request.newest_writes,
                AtMost{node::HandoverRequest::writers_max, "writers"});
}

void fields(auto& pass, Is<node::HandoverReply> auto& reply) {
  pass(FIELD(Number), reply.number);
  pass(FIELD(Availability), reply.availability, UpTo{node::HandoverReply::Availability::leaving});
  pass(FIELD(Result), reply.result, UpTo{node::HandoverReply::Result::removed});
}

// ---- key reports --------------------------------------------------------------------------------

void fields(auto& pass, Is<node::KeyFinding> auto& finding) {
  using enum node::Holding;
  pass(FIELD(Holding), finding.holding, UpTo{busy});
  pass.optional(FIELD(Head), finding.head);
  pass.require(finding.head ? finding.holding == found || finding.holding == corrupt
                            : finding.holding != found,
               "the record does not match `holding`");
  pass(FIELD(ValueBytes), finding.value_bytes);
  pass(FIELD(Rescued), finding.is_rescued);
  pass(FIELD(Frozen), finding.is_frozen);
  pass.negated(FIELD(Behind), finding.is_current);
  pass(FIELD(Elements), finding.elements);
  pass(FIELD(ElementsHash), finding.elements_hash);
  pass(FIELD(FloorAt), finding.floor.hlc);
  pass(FIELD(FloorBy), finding.floor.origin, or_none);
  pass(FIELD(Type), finding.type, UpTo{crdt::Type::stream});
  pass(FIELD(ValuesHash), finding.values_hash);
  pass(FIELD(TtlsHash), finding.ttls_hash);
  pass.optional(FIELD(Sum), finding.sum, Text{node::KeyFinding::sum_bytes_max, "sum"});
  pass(FIELD(ConflictRule), finding.conflict_rule, UpTo{core::ConflictRule::Kind::prefer});
  pass(FIELD(Siblings), finding.siblings);
}

// ---- publications -------------------------------------------------------------------------------

void fields(auto& pass, Is<node::Publication> auto& message) {
  constexpr auto bytes_max = core::limits::publication_bytes_max;
  pass(FIELD(Channel), message.channel, Blob{bytes_max, "channel"});
  pass(FIELD(Text), message.text, Blob{bytes_max, "publication"});
  pass.require(message.channel.size() + message.text.size() <= bytes_max, "publication too large");
  pass(FIELD(Sharded), message.is_sharded);
  pass(FIELD(Number), message.number);
  pass(FIELD(Route), message.route, UpTo{gossip::Route::detour});
  pass(FIELD(Origin), message.origin, or_none);
}

void fields(auto& pass, Is<node::PublicationAck> auto& ack) { pass(FIELD(Bytes), ack.bytes); }

// ---- surveys ------------------------------------------------------------------------------------

void fields(auto& pass, Is<node::Survey> auto& survey) {
  pass(FIELD(Requester), survey.requester);
  pass(FIELD(Number), survey.number);
  pass(FIELD(Heartbeat), survey.heartbeat);
  pass(FIELD(Dialler), survey.dialler, or_none);
  pass(FIELD(Topic), survey.topic, UpTo{node::Survey::Topic::roll_call});
  pass.optional(FIELD(Key), survey.key, encoded_key);
  pass(FIELD(WantsFrontiers), survey.wants_frontiers);
  pass(FIELD(Slot), survey.slot);
  pass.require(survey.key.empty() != (survey.topic == node::Survey::Topic::key),
               "the key does not match the topic");
}

void fields(auto& pass, Is<node::SurveyReply> auto& reply) {
  pass(FIELD(Requester), reply.requester);
  pass(FIELD(Number), reply.number);
  pass(FIELD(Equal), reply.equal.bits, member_set);
  pass(FIELD(Different), reply.different.bits, member_set);
  pass.optional(FIELD(Versions), reply.versions,
                AtMost{core::limits::survey_versions_max, "versions"});
  pass.optional(FIELD(Metrics), reply.metrics, AtMost{core::limits::roster_members_max, "members"});
  pass.optional(FIELD(Frontiers), reply.frontiers,
                AtMost{core::limits::roster_members_max, "members"});
}

void fields(auto& pass, Is<node::MemberFrontier> auto& frontier) {
  pass(FIELD(Place), frontier.roster_index);
  pass.require(frontier.roster_index < core::limits::roster_members_max,
               "roster index out of range");
  pass(FIELD(Age), frontier.age);
}

void fields(auto& pass, Is<node::KeyVersion> auto& version) {
  pass(FIELD(Finding), version.finding);
  pass(FIELD(Holders), version.holders.bits, member_set);
}

void fields(auto& pass, Is<node::MemberMetrics> auto& metrics) {
  pass(FIELD(Place), metrics.roster_index);
  pass.require(metrics.roster_index < core::limits::roster_members_max,
               "roster index out of range");
  pass(FIELD(Keys), metrics.keys);
  pass(FIELD(Tombstones), metrics.tombstones);
  pass(FIELD(ConflictsLastHour), metrics.conflicts_last_hour);
  pass(FIELD(DiskUsedPercent), metrics.disk_used_percent);
  pass(FIELD(LagP99Ms), metrics.lag_p99_ms);
  pass(FIELD(UptimeSeconds), metrics.uptime_seconds);
  pass(FIELD(Pairing), metrics.pairing, UpTo{node::Pairing::other_site});
  pass(FIELD(PartnerPlace), metrics.partner_index);
  pass(FIELD(HasWrites), metrics.has_writes);
  pass(FIELD(CoherencePerMillion), metrics.coherence_per_million);
  pass.require(metrics.coherence_per_million <= 1'000'000, "coherence out of range");
  pass(FIELD(TimesAlone), metrics.times_alone);
  pass(FIELD(AloneSeconds), metrics.alone_seconds);
  pass(FIELD(AnsweredAlone), metrics.answered_alone);
}

// ---- the first messages on a stream -------------------------------------------------------------

void fields(auto& pass, Is<Hello> auto& hello) {
  constexpr auto bytes_max = core::limits::hello_bytes_max;
  pass(FIELD(DigestVersion), hello.digest_version);
  pass(FIELD(NodeId), hello.node);
  pass(FIELD(Name), hello.name, node_name);
  pass(FIELD(Address), hello.address, address);
  pass.optional(FIELD(Voucher), hello.voucher, Blob{bytes_max, "voucher"});
  pass(FIELD(WantsVoucher), hello.wants_voucher);
  pass(FIELD(IsTunnelled), hello.is_tunnelled);
  pass(FIELD(Run), hello.run);
  pass.optional(FIELD(Refusal), hello.refusal);
  pass.optional(FIELD(Pass), hello.pass, Blob{bytes_max, "pass"});
  pass(FIELD(Link), hello.link);
  pass(FIELD(Continues), hello.continues);
  pass(FIELD(Received), hello.received);
  pass(FIELD(ProtocolVersion), hello.versions.oldest);
  pass(FIELD(NewerVersions), hello.versions.newer);
  pass.optional(FIELD(Release), hello.release, node_name);
  pass.optional(FIELD(TokenProof), hello.token_proof, Blob{bytes_max, "proof"});
  pass(FIELD(IsProbe), hello.is_probe);
  pass(FIELD(WantsSignature), hello.wants_signature);
}

void fields(auto& pass, Is<Welcome> auto& welcome) {
  constexpr auto bytes_max = core::limits::welcome_bytes_max;
  pass(FIELD(Refusal), welcome.refusal, Text{core::limits::reason_bytes_max, "refusal"});
  pass(FIELD(Secret), welcome.secret, Blob{bytes_max, "secret"});
  pass(FIELD(Roster), welcome.roster, Blob{bytes_max, "roster"});
  pass(FIELD(Voucher), welcome.voucher, Blob{bytes_max, "voucher"});
  pass(FIELD(Decision), welcome.decision, Blob{bytes_max, "decision"});
  pass.optional(FIELD(TokenProof), welcome.token_proof,
                Blob{core::limits::key_hash_bytes, "proof"});
  pass.optional(FIELD(Report), welcome.report, Blob{core::limits::hello_bytes_max, "report"});
  pass.optional(FIELD(TokenSignature), welcome.token_signature,
                Blob{core::limits::hello_bytes_max, "signature"});
  pass(FIELD(IsUnconfirmed), welcome.is_unconfirmed);
}

}
