#pragma once
// Field descriptions for schema/diff.capnp.

#include "core/limits.h"
#include "diff/limits.h"
#include "diff/messages.h"
#include "wire/common_fields.h"
#include "wire/description.h"
#include "wire/reconcile_fields.h"

namespace starling::wire {

void fields(auto& pass, Is<diff::Message> auto& message) {
  pass(FIELD(Number), message.number);
  pass(FIELD(From), message.from);
  pass(FIELD(To), message.to);
  pass(FIELD(Horizon), message.state.horizon);
  pass(FIELD(Frozen), message.state.is_frozen);
  pass.negated(FIELD(Behind), message.state.is_current);
  pass(FIELD(Body), message.body);
}

void fields(auto& pass, Is<diff::Body> auto& body) {
  pass.one_of(body, FIELD(Divide), FIELD(Match), FIELD(Look), FIELD(Run), FIELD(Cancel),
              FIELD(Divided), FIELD(Matched), FIELD(Looked), FIELD(Page), FIELD(Declined));
}

void fields(auto& pass, Is<diff::Excerpt> auto& excerpt) {
  pass(FIELD(Key), excerpt.key, encoded_key);
  pass(FIELD(Record), excerpt.record);
  pass(FIELD(Bytes), excerpt.bytes);
}

void fields(auto& pass, Is<diff::Divide::Piece> auto& piece) {
  pass(FIELD(Range), piece.range);
  pass(FIELD(Level), piece.level);
}

void fields(auto& pass, Is<diff::Divide> auto& divide) {
  pass(FIELD(Salt), divide.salt);
  pass(FIELD(Pieces), divide.pieces, AtMost{diff::limits::pieces_max, "pieces"});
  pass(FIELD(BytesMax), divide.bytes_max);
}

void fields(auto& pass, Is<diff::Divided> auto& divided) {
  pass(FIELD(Divisions), divided.divisions, AtMost{diff::limits::pieces_max, "divisions"},
       Width::whole);
}

void fields(auto& pass, Is<diff::Match> auto& match) {
  pass(FIELD(Ranges), match.ranges, AtMost{diff::limits::chunk_ranges_max, "ranges"});
  pass(FIELD(Cells), match.cells, AtMost{diff::limits::cells_max, "cells"});
  pass(FIELD(Tallies), match.tallies, AtMost{merkle::SketchTallies{}.size(), "tallies"});
  pass(FIELD(BytesMax), match.bytes_max);
  pass(FIELD(HasValues), match.has_values);
}

void fields(auto& pass, Is<diff::Matched> auto& matched) {
  pass(FIELD(CellsNeeded), matched.cells_needed);
  pass(FIELD(AllUpTo), matched.all_up_to, Blob{limits::range_end_bytes_max, "range end"});
  pass(FIELD(Records), matched.records, AtMost{2 * diff::limits::chunk_records_max, "records"});
  pass(FIELD(Lacking), matched.missing, AtMost{diff::limits::cells_max, "keys"});
}

void fields(auto& pass, Is<diff::Look::Key> auto& key) {
  pass(FIELD(Key), key.key, encoded_key);
  pass(FIELD(Writer), key.writer, or_none);
}

void fields(auto& pass, Is<diff::Look> auto& look) {
  pass(FIELD(Keys), look.keys, AtMost{diff::limits::looked_keys_max, "keys"});
}

void fields(auto& pass, Is<diff::Looked::Version> auto& version) {
  pass(FIELD(Record), version.record, Blob{diff::limits::looked_record_bytes_max, "record"});
  pass(FIELD(Heard), version.heard);
}

void fields(auto& pass, Is<diff::Looked> auto& looked) {
  pass(FIELD(Held), looked.versions, AtMost{diff::limits::looked_keys_max, "versions"});
}

void fields(auto& pass, Is<diff::Filter> auto& filter) {
  pass(FIELD(Prefix), filter.prefix, Blob{core::limits::key_bytes_max, "prefix"});
  pass(FIELD(Excludes), filter.excludes);
}

void fields(auto& pass, Is<diff::Run> auto& run) {
  pass(FIELD(Comparison), run.comparison);
  pass(FIELD(Page), run.page);
  pass(FIELD(Peer), run.peer);
  pass(FIELD(Database), run.query.database);
  pass(FIELD(Filters), run.query.filters, AtMost{diff::limits::filters_max, "filters"});
  pass(FIELD(EntriesMax), run.query.entries_max);
  pass(FIELD(HasValues), run.query.has_values);
}

void fields(auto& pass, Is<diff::Cancel> auto& cancel) {
  pass(FIELD(Comparison), cancel.comparison);
}

void fields(auto& pass, Is<diff::State> auto& state) {
  pass(FIELD(Type), state.type, UpTo{crdt::Type::stream});
  pass(FIELD(Elements), state.elements);
  pass(FIELD(ExpiryMs), state.expiry_ms);
  pass(FIELD(Bytes), state.bytes);
  pass(FIELD(Value), state.value, Blob{diff::limits::shown_value_bytes, "value"});
  pass(FIELD(ChangedAt), state.changed.hlc);
  pass(FIELD(ChangedBy), state.changed.origin, or_none);
}

void fields(auto& pass, Is<diff::ElementEntry> auto& element) {
  pass(FIELD(Name), element.name, Blob{core::limits::short_name_bytes_max, "name"});
  pass(FIELD(A), element.a);
  pass(FIELD(B), element.b);
}

void fields(auto& pass, Is<diff::Entry> auto& entry) {
  pass(FIELD(Key), entry.key, encoded_key);
  pass(FIELD(Kind), entry.kind, UpTo{diff::Kind::invisible});
  pass(FIELD(Winner), entry.winner, UpTo{diff::Winner::merged});
  pass(FIELD(Changed), entry.changed);
  pass(FIELD(A), entry.a);
  pass(FIELD(B), entry.b);
  pass(FIELD(ElementsDiffer), entry.elements_differ);
  pass(FIELD(Elements), entry.elements, AtMost{diff::limits::shown_elements, "elements"});
}

void fields(auto& pass, Is<diff::Group> auto& group) {
  pass(FIELD(Database), group.database);
  pass(FIELD(Prefix), group.prefix, Blob{diff::limits::group_prefix_bytes_max, "prefix"});
  pass(FIELD(OnlyA), group.kinds[0]);
  pass(FIELD(OnlyB), group.kinds[1]);
  pass(FIELD(Deleted), group.kinds[2]);
  pass(FIELD(Type), group.kinds[3]);
  pass(FIELD(Value), group.kinds[4]);
  pass(FIELD(Ttl), group.kinds[5]);
  pass(FIELD(Invisible), group.kinds[6]);
  pass(FIELD(Oldest), group.oldest);
}

void fields(auto& pass, Is<diff::Summary> auto& summary) {
  pass(FIELD(Failure), summary.failure, Text{core::limits::reason_bytes_max, "failure"});
  pass(FIELD(AName), summary.a_name, node_name);
  pass(FIELD(BName), summary.b_name, node_name);
  pass(FIELD(Groups), summary.groups, AtMost{diff::limits::shown_groups + 2, "groups"});
  pass(FIELD(InFlight), summary.in_flight);
  pass(FIELD(Bytes), summary.bytes);
  pass(FIELD(Questions), summary.questions);
  pass(FIELD(AFrozen), summary.is_a_frozen);
  pass(FIELD(BFrozen), summary.is_b_frozen);
}

void fields(auto& pass, Is<diff::Page> auto& page) {
  pass(FIELD(Entries), page.entries, AtMost{diff::limits::page_entries_max, "entries"});
  pass(FIELD(Keys), page.keys);
  pass(FIELD(Records), page.records);
  pass.optional(FIELD(Summary), page.summary);
}

void fields(auto& pass, Is<diff::Declined> auto& declined) {
  pass(FIELD(Reason), declined.reason, UpTo{diff::Declined::Reason::no_member});
}

}
