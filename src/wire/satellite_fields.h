#pragma once
// Field descriptions for schema/satellite.capnp.

#include <cstdint>
#include <type_traits>
#include <utility>
#include <vector>

#include "core/limits.h"
#include "merkle/hash.h"
#include "satellite/limits.h"
#include "wire/description.h"
#include "wire/diff_fields.h"
#include "wire/gossip_fields.h"
#include "wire/limits.h"
#include "wire/satellite_codec.h"

namespace starling::wire {

// The rule for each string in a list.
template <typename Rule>
struct Each {
  Rule rule;
};

template <typename Rule>
void fields(auto& pass, Is<core::Bytes> auto& item, const Each<Rule>& each) {
  pass(FIELD(Bytes), item, each.rule);
}

// True in the pass that fills a message. It copies back the members that are sent as another type.
template <typename Message>
concept IsBeingRead = !std::is_const_v<std::remove_reference_t<Message>>;

// ---- admission ----------------------------------------------------------------------------------

inline constexpr Text satellite_name{satellite::limits::name_bytes_max, "name"};
inline constexpr AtMost prefixes{satellite::limits::prefixes_max, "prefixes"};
inline constexpr Each<Blob> each_prefix{{satellite::limits::prefix_bytes_max, "prefix"}};

void fields(auto& pass, Is<SatelliteHello> auto& hello) {
  pass(FIELD(Version), hello.version);
  pass(FIELD(DigestVersion), hello.digest_version);
  pass(FIELD(Run), hello.run);
  pass(FIELD(Release), hello.release, node_name);
  pass.optional(FIELD(InvitationProof), hello.invitation_proof,
                Blob{limits::satellite_hello_bytes_max, "proof"});
  pass.optional(FIELD(WantedName), hello.wanted_name, satellite_name);
}

void fields(auto& pass, Is<satellite::Scope> auto& scope) {
  pass(FIELD(Name), scope.name, satellite_name);
  pass(FIELD(Version), scope.version);
  pass(FIELD(Database), scope.database);
  pass(FIELD(Prefixes), scope.read, prefixes, each_prefix);
  auto local_databases = static_cast<std::uint16_t>(scope.local_databases.to_ulong());
  pass(FIELD(LocalDatabases), local_databases);
  if constexpr (IsBeingRead<decltype(scope)>) scope.local_databases = local_databases;
  pass.optional(FIELD(Streams), scope.send, prefixes, each_prefix);
  pass(FIELD(KeepMs), scope.keep_ms);
  pass(FIELD(BytesPerDay), scope.bytes_per_day);
  pass.optional(FIELD(WritePrefixes), scope.write, prefixes, each_prefix);
}

using PrefixAndRule = std::pair<core::Bytes, core::ConflictRule>;

void fields(auto& pass, Is<PrefixAndRule> auto& entry) {
  pass(FIELD(Prefix), entry.first, Blob{core::limits::encoded_key_bytes_max, "prefix"});
  pass(FIELD(Kind), entry.second.kind, UpTo{core::ConflictRule::Kind::prefer});
  pass(FIELD(Preferred), entry.second.preferred, AtMost{core::limits::roster_members_max, "nodes"});
}

void fields(auto& pass, Is<satellite::Grant> auto& grant) {
  pass(FIELD(Name), grant.name, satellite_name);
  pass(FIELD(Scope), grant.scope);
  std::vector<PrefixAndRule> rules(grant.conflict_rules.begin(), grant.conflict_rules.end());
  pass(FIELD(ConflictRules), rules, AtMost{limits::granted_rules_max, "conflict rules"});
  if constexpr (IsBeingRead<decltype(grant)>) grant.conflict_rules = {rules.begin(), rules.end()};
  pass(FIELD(Addresses), grant.addresses, AtMost{satellite::addresses_max, "addresses"},
       Each<Address>{});
}

void fields(auto& pass, Is<SatelliteAnswer> auto& answer) {
  pass(FIELD(Proof), answer.proof, Blob{core::limits::key_hash_bytes, "proof"});
  pass(FIELD(Refusal), answer.refusal, UpTo{satellite::refusal_last});
  if (answer.refusal != satellite::Refusal::none) return;
  pass(FIELD(Grant), answer.grant);
  pass(FIELD(DigestKey), answer.digest_key, Blob{merkle::DigestKey::bytes, "digest key"});
  pass(FIELD(UpstreamName), answer.upstream_name, node_name);
  pass(FIELD(Process), answer.process);
  pass.optional(FIELD(Secret), answer.secret, Blob{satellite::secret_bytes, "secret"});
  pass.require(satellite::is_name(answer.grant.name), "an invalid name");
  pass.require(satellite::check(answer.grant.scope).has_value(), "an invalid scope");
  pass.require(answer.digest_key.size() == merkle::DigestKey::bytes, "an invalid digest key");
}

// ---- requests -----------------------------------------------------------------------------------

inline constexpr AtMost fetched_keys{satellite::limits::fetched_keys_max, "keys"};
inline constexpr AtMost fetched_writers{satellite::limits::fetched_writers_max, "writers"};
inline constexpr AtMost polled_bounds{satellite::limits::bounds_max, "bounds"};

void fields(auto& pass, Is<satellite::Request> auto& request) {
  pass.one_of(request, FIELD(Divide), FIELD(Match), FIELD(Fetch), FIELD(Poll), FIELD(Hurry),
              FIELD(Resume), FIELD(Upload), FIELD(Leave), FIELD(CheckRows));
}

void fields(auto& pass, Is<satellite::Fetch> auto& fetch) {
  pass(FIELD(Keys), fetch.keys, fetched_keys, Each<Key>{});
  pass.optional(FIELD(Writers), fetch.writers, fetched_writers);
}

void fields(auto& pass, Is<satellite::Poll> auto& poll) {
  pass(FIELD(After), poll.after);
  pass.optional(FIELD(Bounds), poll.bounds, polled_bounds);
  pass(FIELD(WantsReply), poll.wants_reply);
  pass(FIELD(Incomplete), poll.is_incomplete);
  pass(FIELD(UploadsBlocked), poll.are_uploads_blocked);
}

void fields(auto&, Is<satellite::Hurry> auto&) {}

void fields(auto&, Is<satellite::Resume> auto&) {}

void fields(auto& pass, Is<satellite::UploadedEntry> auto& entry) {
  pass(FIELD(IdMs), entry.id.ms);
  pass(FIELD(IdSequence), entry.id.sequence);
  pass(FIELD(Payload), entry.payload, Blob{satellite::limits::request_bytes_max, "entry"});
}

void fields(auto& pass, Is<satellite::StreamEntries> auto& part) {
  pass(FIELD(Stream), part.stream);
  pass(FIELD(LastOrdinal), part.last_ordinal);
  pass(FIELD(Entries), part.entries, AtMost{satellite::limits::upload_entries_max, "entries"});
}

inline constexpr Blob row_part{satellite::limits::request_bytes_max, "row"};
inline constexpr AtMost uploaded_rows{satellite::limits::upload_entries_max, "rows"};
inline constexpr AtMost page_rows{4 * satellite::limits::page_rows, "rows"};

void fields(auto& pass, Is<satellite::ElementRow> auto& row) {
  pass(FIELD(Name), row.name, row_part);
  pass.optional(FIELD(Value), row.value, row_part);
}

void fields(auto& pass, Is<satellite::KeyRows> auto& rows) {
  pass(FIELD(Key), rows.key, encoded_key);
  pass(FIELD(Type), rows.type, UpTo{crdt::Type::zset});
  pass(FIELD(ExpiryMs), rows.expiry_ms);
  pass.optional(FIELD(Value), rows.value, row_part);
  pass(FIELD(Size), rows.size);
  pass.optional(FIELD(Elements), rows.elements, page_rows);
  pass.optional(FIELD(Removed), rows.removed, uploaded_rows, Each<Blob>{row_part});
}

void fields(auto& pass, Is<satellite::Upload> auto& upload) {
  pass.optional(FIELD(Streams), upload.streams, prefixes);
  pass(FIELD(EntriesLeft), upload.left.entries);
  pass(FIELD(KeysLeft), upload.left.keys);
  pass.optional(FIELD(Keys), upload.keys, uploaded_rows);
  pass(FIELD(Number), upload.number);
}

void fields(auto& pass, Is<satellite::CheckRows> auto& check) {
  pass(FIELD(Range), check.range);
  pass(FIELD(Digests), check.digests, AtMost{satellite::limits::row_buckets_max, "digests"});
  pass(FIELD(CompleteUpTo), check.complete_up_to);
  pass(FIELD(NowMs), check.now_ms);
}

void fields(auto&, Is<satellite::Leave> auto&) {}

// ---- replies ------------------------------------------------------------------------------------

void fields(auto& pass, Is<satellite::Reply> auto& reply) {
  pass(FIELD(Hlc), reply.hlc);
  pass.optional(FIELD(Watermarks), reply.watermarks);
  pass(FIELD(Body), reply.body);
}

void fields(auto& pass, Is<satellite::Reply::Body> auto& body) {
  pass.one_of(body, FIELD(Divided), FIELD(Matched), FIELD(Fetched), FIELD(Changed), FIELD(Declined),
              FIELD(Resumed), FIELD(Uploaded), FIELD(Checked));
}

void fields(auto& pass, Is<satellite::Watermarks> auto& watermarks) {
  pass(FIELD(Completeness), watermarks.completeness);
  pass(FIELD(RemovableUpTo), watermarks.removable_up_to);
  pass(FIELD(Horizon), watermarks.horizon);
  pass(FIELD(LatestJoin), watermarks.latest_join);
  pass(FIELD(LeadMs), watermarks.lead_ms);
  pass(FIELD(VouchedMs), watermarks.vouched_ms);
  pass(FIELD(EpochMs), watermarks.epoch_ms);
}

void fields(auto& pass, Is<satellite::Matched> auto& matched) {
  pass(FIELD(CellsNeeded), matched.cells_needed);
  pass(FIELD(AllUpTo), matched.all_up_to, Blob{limits::range_end_bytes_max, "range end"});
  pass(FIELD(Records), matched.records, RecordList{});
  pass(FIELD(Lacking), matched.missing, AtMost{diff::limits::cells_max, "keys"});
}

void fields(auto& pass, Is<satellite::FormerWriter> auto& writer) {
  pass(FIELD(Id), writer.id);
  pass(FIELD(Received), writer.received);
  pass(FIELD(Newest), writer.newest);
}

void fields(auto& pass, Is<satellite::Fetched> auto& fetched) {
  pass(FIELD(Keys), fetched.keys);
  pass(FIELD(Records), fetched.records, RecordList{});
  pass(FIELD(Bases), fetched.bases, RecordList{});
  pass(FIELD(Unreadable), fetched.unreadable, fetched_keys, Each<Key>{});
  pass.optional(FIELD(FormerWriters), fetched.former_writers, fetched_writers);
}

void fields(auto& pass, Is<satellite::Changed> auto& changed) {
  pass(FIELD(Position), changed.position);
  pass.optional(FIELD(Bounds), changed.bounds, polled_bounds);
  // Usually the first record's writer, whose id is then sent only once.
  const auto base = changed.bounds.empty() ? core::Stamp{} : changed.bounds.front();
  pass.optional(FIELD(Records), changed.records, RecordList{base});
  pass(FIELD(Gaps), changed.gaps);
  pass.negated(FIELD(HasMore), changed.is_at_end);
  pass(FIELD(Overwritten), changed.overwritten);
}

void fields(auto& pass, Is<satellite::StreamPosition> auto& position) {
  pass(FIELD(IdMs), position.id.ms);
  pass(FIELD(IdSequence), position.id.sequence);
  pass(FIELD(Ordinal), position.ordinal);
}

void fields(auto& pass, Is<satellite::Resumed> auto& resumed) {
  pass(FIELD(Positions), resumed.positions, prefixes);
  pass(FIELD(InDoubt), resumed.is_in_doubt);
  pass(FIELD(OnlyUpTo), resumed.only_up_to);
  pass(FIELD(Number), resumed.number);
}

void fields(auto& pass, Is<satellite::KeyOutcome> auto& outcome) {
  pass(FIELD(Index), outcome.index);
  pass(FIELD(Refused), outcome.is_refused);
  pass(FIELD(Size), outcome.size);
}

void fields(auto& pass, Is<satellite::Uploaded> auto& uploaded) {
  pass(FIELD(RefusedStreams), uploaded.refused_streams);
  pass(FIELD(Problem), uploaded.problem, UpTo{satellite::Uploaded::problem_last});
  pass.optional(FIELD(Keys), uploaded.keys, uploaded_rows);
  pass(FIELD(OldCopy), uploaded.is_old_copy);
}

void fields(auto& pass, Is<satellite::RowHash> auto& row) {
  pass(FIELD(Name), row.name, row_part);
  pass(FIELD(Hash), row.hash);
}

void fields(auto& pass, Is<satellite::Checked> auto& checked) {
  pass(FIELD(End), checked.end, row_part);
  pass(FIELD(Differing), checked.differing);
  pass.optional(FIELD(Hashes), checked.hashes, page_rows);
  pass.optional(FIELD(Keys), checked.keys, page_rows);
  pass.optional(FIELD(Lagging), checked.lagging, node_name);
}

void fields(auto& pass, Is<satellite::Declined> auto& declined) {
  pass(FIELD(Reason), declined.reason, UpTo{satellite::Declined::Reason::clock_off});
}

}
