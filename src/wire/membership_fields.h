#pragma once
// Field descriptions for schema/membership.capnp and the membership part of datagrams.

#include <variant>

#include "core/limits.h"
#include "membership/messages.h"
#include "membership/roster.h"
#include "wire/description.h"

namespace starling::wire {

void fields(auto& pass, Is<membership::MemberUpdate> auto& update) {
  pass(FIELD(Id), update.id);
  pass(FIELD(State), update.state, UpTo{membership::MemberState::left});
  pass(FIELD(Incarnation), update.incarnation);
  pass(FIELD(Address), update.address, address);
  pass(FIELD(Name), update.name, node_name);
  pass(FIELD(Accuser), update.accuser, or_none);
  pass(FIELD(SyncLater), update.sync_later_ms);
  auto low_flags = static_cast<std::uint8_t>(update.condition);
  auto high_flags = static_cast<std::uint8_t>(update.condition >> 8);
  pass(FIELD(Condition), low_flags);
  pass(FIELD(MoreConditions), high_flags);
  if constexpr (requires { update.condition = 0; })
    update.condition = static_cast<membership::Condition>(high_flags << 8 | low_flags);
  pass.optional(FIELD(Site), update.site, Text{core::limits::site_bytes_max, "site"});
  pass.optional(FIELD(Release), update.release, Text{core::limits::site_bytes_max, "release"});
  pass(FIELD(Role), update.role, UpTo{membership::Role::temporary_hub});
}

void part_hashes(auto& pass, auto field, auto& parts) {
  pass.optional(field, parts, AtMost{membership::part_count, "part hashes"});
  pass.require(parts.empty() || parts.size() == membership::part_count, "too few part hashes");
}

void fields(auto& pass, Is<membership::Claims> auto& claims) {
  pass(FIELD(Updates), claims.updates, AtMost{core::limits::roster_members_max + 1, "members"});
  part_hashes(pass, FIELD(Parts), claims.parts);
}

void fields(auto& pass, Is<membership::Part> auto& part) {
  pass.kind(FIELD(Question), part.question);
  std::visit([&](auto& question) { fields(pass, question); }, part.question);
  pass.optional(FIELD(Updates), part.updates, AtMost{core::limits::part_updates_max, "members"});
}

void fields(auto&, Is<std::monostate> auto&) {}

void fields(auto& pass, Is<membership::Ping> auto& ping) {
  pass(FIELD(Sequence), ping.sequence);
  pass(FIELD(Target), ping.target, or_none);
}

void fields(auto& pass, Is<membership::Ack> auto& ack) { pass(FIELD(Sequence), ack.sequence); }

void image_fields(auto& pass, auto& image) {
  pass(FIELD(Image), image.id, or_none);
  pass.optional(FIELD(ImageKey), image.key, Blob{core::limits::key_hash_bytes, "key"});
  pass(FIELD(ImageKind), image.kind, UpTo{membership::Image::Kind::reused});
}

void fields(auto& pass, Is<membership::RosterEntry> auto& entry) {
  pass(FIELD(Id), entry.interval.id);
  pass(FIELD(Name), entry.name, node_name);
  pass(FIELD(Address), entry.address, address);
  pass(FIELD(Since), entry.interval.since);
  pass(FIELD(Lost), entry.interval.lost);
  pass.optional(FIELD(Key), entry.key, Blob{core::limits::key_hash_bytes, "key"});
  pass(FIELD(Inviter), entry.inviter, or_none);
  pass.optional(FIELD(KeyChanges), entry.key_changes,
                AtMost{core::limits::key_changes_max, "key changes"});
  pass(FIELD(Invitation), entry.invitation);
  pass(FIELD(Steps), entry.standing.steps);
  pass(FIELD(Tenure), entry.standing.tenure, UpTo{membership::VoterStanding::Tenure::expired});
  pass(FIELD(Former), entry.interval.former, or_none);
  image_fields(pass, entry.image);
  pass(FIELD(Host), entry.host);
}

void fields(auto& pass, Is<membership::Removal> auto& removal) {
  pass(FIELD(Id), removal.id);
  pass(FIELD(By), removal.by);
}

void fields(auto& pass, Is<membership::Expulsion> auto& expulsion) {
  pass(FIELD(Id), expulsion.id, or_none);
  pass(FIELD(By), expulsion.by, or_none);
  pass(FIELD(Mark), expulsion.mark);
}

void fields(auto& pass, Is<membership::TokenEntry> auto& token) {
  pass(FIELD(Id), token.id);
  pass(FIELD(Key), token.key, Blob{core::limits::key_hash_bytes, "key"});
  pass(FIELD(AnswerKey), token.answer_key, Blob{core::limits::key_hash_bytes, "key"});
  pass(FIELD(State), token.state, UpTo{membership::TokenState::revoked});
}

void fields(auto& pass, Is<membership::KeyChange> auto& change) {
  pass(FIELD(Key), change.key);
  pass(FIELD(Seen), change.seen);
}

void fields(auto& pass, Is<stability::MembershipInterval> auto& interval) {
  pass(FIELD(Id), interval.id);
  pass(FIELD(Since), interval.since);
  pass(FIELD(Until), interval.until);
  pass(FIELD(Lost), interval.lost);
  pass(FIELD(Reason), interval.reason, UpTo{stability::RemovalReason::expelled});
  pass(FIELD(Former), interval.former, or_none);
  pass(FIELD(Received), interval.received);
  pass(FIELD(Newest), interval.newest);
  pass(FIELD(ReturnsAfter), interval.returns_after);
  pass(FIELD(NewestAtRemoval), interval.newest_at_removal);
}

void fields(auto& pass, Is<membership::ReturnKey> auto& entry) {
  pass(FIELD(Id), entry.id);
  pass.optional(FIELD(Key), entry.key, Blob{core::limits::key_hash_bytes, "key"});
  pass.optional(FIELD(Name), entry.name, node_name);
  pass.optional(FIELD(Replaced), entry.replaced,
                AtMost{membership::limits::replaced_keys_max, "replaced keys"});
  image_fields(pass, entry.image);
}

void fields(auto& pass, Is<membership::Introduction> auto& ours) {
  constexpr auto members_max = core::limits::roster_members_max;
  pass(FIELD(Self), ours.self);
  pass(FIELD(Horizon), ours.horizon);
  pass(FIELD(Reach), ours.reach);
  pass(FIELD(IsCurrent), ours.is_current);
  pass(FIELD(Roster), ours.roster.entries, AtMost{members_max, "roster entries"});
  pass(FIELD(Forgotten), ours.roster.forgotten,
       AtMost{membership::forgotten_held_max, "forgotten ids"});
  pass(FIELD(Seen), ours.seen);
  pass(FIELD(WantsAnswer), ours.wants_answer);
  part_hashes(pass, FIELD(Parts), ours.parts);
  pass(FIELD(PartsSent), ours.parts_sent);
  pass.optional(FIELD(Removals), ours.roster.removals,
                AtMost{membership::limits::roster_removals_max, "removals"});
  pass.optional(FIELD(Tokens), ours.roster.tokens,
                AtMost{membership::limits::tokens_max, "tokens"});
  pass.optional(FIELD(Expulsions), ours.roster.expulsions,
                AtMost{membership::limits::expulsions_max, "expulsions"});
  pass.optional(FIELD(ReturnKeys), ours.roster.return_keys,
                AtMost{membership::forgotten_held_max, "return keys"});
  pass(FIELD(IsUpgraded), ours.roster.is_upgraded);
}

}
