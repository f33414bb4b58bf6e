#pragma once
// Field descriptions for schema/reconcile.capnp.

#include <algorithm>
#include <cstddef>
#include <vector>

#include "core/limits.h"
#include "merkle/listing.h"
#include "merkle/sketch.h"
#include "merkle/summary.h"
#include "ports/store.h"
#include "reconcile/common/messages.h"
#include "wire/common_fields.h"
#include "wire/description.h"

namespace starling::wire {

inline constexpr AtMost divisions_max{core::limits::ranges_per_message_max, "divisions"};
inline constexpr std::size_t entries_max = core::limits::entries_per_message_max;

// The elements of all lists in `lists`.
template <typename T, typename List>
std::size_t total(const std::vector<T>& lists, List T::* member) {
  std::size_t elements = 0;
  for (const auto& each : lists) elements += (each.*member).size();
  return elements;
}

// ---- parts of messages --------------------------------------------------------------------------

// The schema has no such struct; these fields are inlined in the message.
void fields(auto& pass, Is<reconcile::Basis> auto& basis) {
  pass(FIELD(Cut), basis.cut);
  pass(FIELD(Salt), basis.salt);
}

enum class Width { whole, low };  // The part of each fingerprint that is sent.

void fields(auto& pass, Is<reconcile::Division> auto& division, Width width) {
  pass(FIELD(Range), division.range);
  pass(FIELD(Level), division.level);
  pass.require(division.level <= core::limits::tree_levels, "a level above the root");
  pass(FIELD(Boundaries), division.boundaries, AtMost{entries_max, "boundaries"});
  pass(FIELD(Fingerprints), division.fingerprints, width);
  pass.require(division.fingerprints.size() == division.boundaries.size() + 1,
               "fingerprint count does not match piece count");
}

void fields(auto& pass, Is<std::vector<merkle::Fingerprint>> auto& fingerprints, Width width) {
  constexpr AtMost fingerprints_max{entries_max, "fingerprints"};
  if (width == Width::whole) {
    pass.alternative(FIELD(Whole), fingerprints, fingerprints_max);
  } else {
    pass.alternative(FIELD(Low), fingerprints, fingerprints_max);
  }
}

void fields(auto& pass, Is<reconcile::ItemList> auto& list) {
  using reconcile::Item;
  pass(FIELD(Range), list.range);
  pass.columns(list.items, AtMost{entries_max, "items"}, Column{FIELD(Keys), &Item::key},
               Column{FIELD(Hlcs), &Item::hlc}, Column{FIELD(Rests), &Item::rest});
}

void fields(auto& pass, Is<reconcile::Wanted> auto& wanted) {
  pass(FIELD(Range), wanted.range);
  pass(FIELD(Keys), wanted.keys, AtMost{entries_max, "keys"});
}

void fields(auto& pass, Is<merkle::KeyHead> auto& offered) {
  pass(FIELD(Key), offered.key, encoded_key);
  pass(FIELD(Head), offered.head);
}

void fields(auto& pass, Is<merkle::SketchCell> auto& cell) {
  pass(FIELD(Clocks), cell.clocks.value);
  pass(FIELD(ByKey), cell.by_key.value);
  pass(FIELD(BySquare), cell.by_square.value);
  pass.require(std::max({cell.clocks, cell.by_key, cell.by_square}).value < merkle::Mod61::prime,
               "sketch cell sum out of range");
}

// Inlined in the message, like Basis.
void fields(auto& pass, Is<reconcile::Cells> auto& cells) {
  pass(FIELD(OfKeys), cells.of_keys, AtMost{core::limits::cells_per_message_max, "cells"});
  pass(FIELD(OfPieces), cells.of_pieces, AtMost{core::limits::piece_cells_max, "cells"});
}

void fields(auto& pass, Is<reconcile::SketchOpening> auto& opening) {
  pass(FIELD(Expected), opening.expected);
  pass(FIELD(SketchCells), opening.sketch_cells);
  pass(FIELD(Level), opening.level);
  pass(FIELD(NeedsPieces), opening.needs_pieces);
  fields(pass, opening.cells);
}

void fields(auto& pass, Is<reconcile::CellSpan> auto& span) {
  pass(FIELD(From), span.from);
  pass(FIELD(To), span.to);
}

// ---- messages -----------------------------------------------------------------------------------

void fields(auto& pass, Is<reconcile::Probe> auto& probe) {
  pass(FIELD(Session), probe.session);
  fields(pass, probe.basis);
  pass(FIELD(Root), probe.root);
  pass(FIELD(Horizon), probe.horizon);
  pass(FIELD(RosterHash), probe.roster_hash);
  pass(FIELD(DigestVersion), probe.digest_version);
  pass(FIELD(Current), probe.is_current);
  pass.optional(FIELD(Tallies), probe.tallies, AtMost{merkle::SketchTallies{}.size(), "tallies"});
  pass(FIELD(SketchCells), probe.sketch_cells);
  pass(FIELD(Retry), probe.is_retry);
}

void fields(auto& pass, Is<reconcile::ProbeReply> auto& reply) {
  pass(FIELD(Session), reply.session);
  pass(FIELD(Verdict), reply.verdict, UpTo{reconcile::Verdict::stalled});
  pass(FIELD(NewestCut), reply.newest_cut);
  pass(FIELD(Count), reply.count);
  pass(FIELD(Leaves), reply.leaves);
  pass(FIELD(OpeningDivision), reply.opening_division, divisions_max, Width::low);
  pass.limit(total(reply.opening_division, &reconcile::Division::fingerprints),
             {core::limits::opening_entries_max, "fingerprints"});
  pass(FIELD(Horizon), reply.horizon);
  pass(FIELD(RosterHash), reply.roster_hash);
  pass(FIELD(Current), reply.is_current);
  pass(FIELD(GivesOnly), reply.gives_only);
  pass(FIELD(TakesDeletesOnly), reply.takes_deletes_only);
  pass.optional(FIELD(Sketch), reply.sketch);
  pass(FIELD(Differences), reply.differences);
}

void fields(auto& pass, Is<reconcile::MoreCells> auto& more) {
  pass(FIELD(Session), more.session);
  pass(FIELD(Cut), more.cut);
  pass(FIELD(Request), more.request);
  pass(FIELD(Level), more.level);
  pass(FIELD(OfKeys), more.of_keys);
  pass(FIELD(OfPieces), more.of_pieces);
}

void fields(auto& pass, Is<reconcile::CellsReply> auto& reply) {
  pass(FIELD(Session), reply.session);
  pass(FIELD(Request), reply.request);
  pass(FIELD(Gone), reply.gone);
  fields(pass, reply.cells);
}

void fields(auto& pass, Is<reconcile::Seek> auto& seek) {
  pass(FIELD(Session), seek.session);
  pass(FIELD(Request), seek.request);
  pass(FIELD(DefersLarge), seek.defers_large);
  pass(FIELD(Keys), seek.keys, AtMost{core::limits::sketch_cells_max, "keys"});
  pass(FIELD(Level), seek.level);
  pass(FIELD(Pieces), seek.pieces, AtMost{core::limits::piece_cells_max, "pieces"});
  pass(FIELD(BytesMax), seek.bytes_max);
}

void fields(auto& pass, Is<reconcile::SeekReply> auto& reply) {
  pass(FIELD(Session), reply.session);
  pass(FIELD(Request), reply.request);
  pass(FIELD(IsComplete), reply.is_complete);
  pass(FIELD(Records), reply.records, RecordList{});
}

void fields(auto& pass, Is<reconcile::Descend> auto& descend) {
  pass(FIELD(Session), descend.session);
  fields(pass, descend.basis);
  pass(FIELD(Request), descend.request);
  pass(FIELD(Divisions), descend.divisions, divisions_max, Width::whole);
  pass.limit(total(descend.divisions, &reconcile::Division::fingerprints),
             {entries_max, "fingerprints"});
  pass(FIELD(ToList), descend.to_list, AtMost{core::limits::ranges_per_message_max, "ranges"});
  pass(FIELD(OutlineRecords), descend.outline_records);
  pass(FIELD(ItemsMax), descend.items_max);
}

void fields(auto& pass, Is<reconcile::DescendReply> auto& reply) {
  pass(FIELD(Session), reply.session);
  pass(FIELD(Request), reply.request);
  pass(FIELD(Gone), reply.gone);
  pass(FIELD(Divisions), reply.divisions, divisions_max, Width::whole);
  pass.limit(total(reply.divisions, &reconcile::Division::fingerprints),
             {entries_max, "fingerprints"});
  pass(FIELD(Lists), reply.lists, AtMost{core::limits::ranges_per_message_max, "listings"});
  pass.limit(total(reply.lists, &reconcile::ItemList::items), {entries_max, "items"});
  pass(FIELD(Outlines), reply.outlines);
}

void fields(auto& pass, Is<reconcile::Pull> auto& pull) {
  pass(FIELD(Session), pull.session);
  pass(FIELD(Request), pull.request);
  pass(FIELD(DefersLarge), pull.defers_large);
  pass(FIELD(DeletesOnly), pull.deletes_only);
  pass(FIELD(BytesMax), pull.bytes_max);
  pass(FIELD(Wanted), pull.wanted, AtMost{core::limits::ranges_per_message_max, "wanted ranges"});
  pass.limit(total(pull.wanted, &reconcile::Wanted::keys), {entries_max, "keys"});
}

void fields(auto& pass, Is<reconcile::PullReply> auto& reply) {
  pass(FIELD(Session), reply.session);
  pass(FIELD(Request), reply.request);
  pass(FIELD(IsComplete), reply.is_complete);
  pass(FIELD(Records), reply.records, RecordList{});
  pass(FIELD(Withholds), reply.withholds);
}

void fields(auto& pass, Is<reconcile::Push> auto& push) {
  pass(FIELD(Session), push.session);
  pass(FIELD(Request), push.request);
  pass(FIELD(Records), push.records, RecordList{});
}

void fields(auto& pass, Is<reconcile::PushReply> auto& reply) {
  pass(FIELD(Session), reply.session);
  pass(FIELD(Request), reply.request);
  pass(FIELD(Taken), reply.taken);
}

void fields(auto& pass, Is<reconcile::Offer> auto& offer) {
  pass(FIELD(Session), offer.session);
  pass(FIELD(Request), offer.request);
  pass(FIELD(Heads), offer.heads, batch_of_records);
}

void fields(auto& pass, Is<reconcile::OfferReply> auto& reply) {
  pass(FIELD(Session), reply.session);
  pass(FIELD(Request), reply.request);
  pass(FIELD(Leave), reply.leave, batch_of_records);
  pass(FIELD(Requested), reply.requested, batch_of_records);
}

void fields(auto& pass, Is<reconcile::Abort> auto& abort) { pass(FIELD(Session), abort.session); }

void fields(auto& pass, Is<reconcile::Message> auto& message) {
  pass.one_of(message, FIELD(Probe), FIELD(ProbeReply), FIELD(Descend), FIELD(DescendReply),
              FIELD(Pull), FIELD(PullReply), FIELD(Push), FIELD(PushReply), FIELD(Abort),
              FIELD(Offer), FIELD(OfferReply), FIELD(MoreCells), FIELD(CellsReply), FIELD(Seek),
              FIELD(SeekReply));
}

}
