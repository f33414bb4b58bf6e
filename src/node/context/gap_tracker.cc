#include "node/context/gap_tracker.h"

#include <algorithm>
#include <utility>

#include "gossip/rumours.h"

namespace starling::node {
namespace {

// The cuts at which a version of this span may be the newest one, if the span has its successor.
history::Cuts cuts_within(const GapTracker::Span& span) {
  return {core::cut_of({span.after.value + 1}), core::cut_of(span.up_to)};
}

}

void GapTracker::Span::add(const Span& other) {
  if (other.is_empty()) return;
  *this = is_empty() ? other : Span{std::min(after, other.after), std::max(up_to, other.up_to)};
}

GapTracker::GapTracker(replica::Storage& storage, const replica::HeardWrites& bounds,
                       const replica::Clock& clock, const Links& links)
    : storage_{storage}, bounds_{bounds}, clock_{clock}, links_{links} {
  const auto& ledger = recorder_.ledger();
  for (const auto& [timestamp, id] : ledger.heard)
    (id ? writers_[id].heard : heard_of_others_) = timestamp;
  caught_up_ = heard_of_others_;
  for (const auto& [id, cuts] : ledger.gaps) {
    if (id)
      writer_of(id).gap = {core::end_of({std::max(cuts.first, {1}).second - 1}),
                           core::end_of(cuts.end)};
  }
}

GapTracker::Writer& GapTracker::writer_of(core::NodeId id) {
  auto& writer = writers_.try_emplace(id, Writer{heard_of_others_}).first->second;
  const auto held = std::max({bounds_.bound_of(id), stability_.proven_completeness(),
                              core::end_of(stability_.compared_of(id))});
  writer.heard = std::max(writer.heard, held);
  if (writer.hole.up_to <= held) writer.hole = {};
  writer.doubt.after = std::max(writer.doubt.after, held);
  return writer;
}

void GapTracker::note(core::NodeId id, const Span& span, core::Hlc assumed_up_to) {
  const auto cuts = cuts_within(span);
  if (cuts.end > recorder_.ledger().begun) recorder_.note_gap({id, cuts});
  if (!id || span.is_empty()) return;
  auto& writer = writers_.at(id);
  if (writer.gap.is_empty() || cuts_within(writer.gap).end < cuts.first) {
    writer.gap = span;
    writer.assumed_up_to = assumed_up_to;
  } else {
    writer.gap.add(span);
    writer.assumed_up_to = std::min(writer.assumed_up_to, assumed_up_to);
  }
}

// In a large cluster, a member may have been silent for weeks without a proof of that. Writes from
// before this node last caught up with a neighbour would probably have reached that neighbour.
void GapTracker::add_hole(Writer& writer, const Span& span) const {
  const auto after =
      is_large_ && span.up_to > caught_up_ ? std::max(span.after, caught_up_) : span.after;
  writer.doubt.add({span.after, after});
  writer.hole.add({after, span.up_to});
}

// A link never skips the last version before a full hour.
void GapTracker::note_coalesced(core::NodeId writer, const Span& span) {
  const auto hour = gossip::last_cut_end(span.up_to, history::hour_seconds);
  note(writer, {span.after, hour});
  note(writer, {std::max(span.after, hour), span.up_to});
}

void GapTracker::extend_chain(Writer& writer, core::Hlc follows, Span written) {
  auto& chain = writer.chain;
  if (follows > chain.up_to) chain.after = follows;
  // A comparison or a repair has overtaken these writes. They leave no gap if they were skipped or
  // are refused, and no row if a purge has passed them.
  const Span late{std::max(written.after, chain.up_to), std::min(written.up_to, writer.heard)};
  if (!late.is_empty()) chain.after = late.up_to;
  chain.up_to = std::max(chain.up_to, written.up_to);
}

GapTracker::Span GapTracker::on_rumours(core::NodeId id, const gossip::Rumours& message) {
  if (!id) on_repaired(*message.records);
  if (!recorder_.is_on() || id == storage_.options.id || !stability_.frontier_of(id)) return {};
  auto& writer = writer_of(id);
  const auto limit = clock_.hlc();
  const auto newest = std::min(gossip::newest_of(message), limit);
  const auto follows = std::min(message.follows, newest);
  auto oldest = newest;
  for (const auto& one : *message.records) oldest = std::min(oldest, one.record.head.made().hlc);
  const Span written{message.coalesced ? follows : core::Hlc{oldest.value - 1}, newest};
  extend_chain(writer, follows, written);
  // The first message after a crash may follow the start, not a write. A forwarded message does not
  // show whether it is the first, but a neighbour would have had the writes before `caught_up_`.
  auto may_be_start = std::min(follows, caught_up_);
  if (message.route == gossip::Route::own)
    may_be_start = message.first_sequence == 1 ? follows : core::Hlc{};
  writer.doubt.add({writer.heard, may_be_start});
  if (writer.heard != core::Hlc{} && writer.heard < may_be_start)
    unsent_up_to_ = std::max(unsent_up_to_, may_be_start);
  add_hole(writer, {std::max(writer.heard, may_be_start), follows});
  // A later message may have overtaken this one on another path.
  const auto certain = writer.doubt.is_empty() ? writer.heard : writer.doubt.after;
  if (message.coalesced && newest > certain) {
    note_coalesced(id, {std::max(certain, follows), std::min(message.coalesced->until, limit)});
  }
  const Span news{std::max(writer.heard, {oldest.value - 1}), newest};
  writer.heard = std::max(writer.heard, newest);
  // A document cannot replace a missed write. Members write one after each start.
  const auto is_document = [](const auto& one) {
    return core::space_of(one.key) == core::documents;
  };
  if (!writer.hole.is_empty() && !std::ranges::all_of(*message.records, is_document))
    note(id, {writer.hole.after, newest}, follows);
  return news;
}

void GapTracker::on_refused(core::NodeId id, const Span& span) {
  if (span.is_empty()) return;
  auto& writer = writer_of(id);
  writer.hole.add(span);
  writer.chain.after = std::max(writer.chain.after, span.up_to);
  // The last refused write may lose before repair can bring it, so its own cut is in the gap, too.
  note(id,
       {span.after, std::max(writer.heard, core::end_of({core::cut_of(span.up_to).second + 1}))});
}

// A repair or another member has overtaken these rumours, and the gap began for lack of them.
void GapTracker::on_merged(core::NodeId id, const Span& span, bool is_first) {
  const auto found = writers_.find(id);
  if (found == writers_.end()) return;
  auto& writer = found->second;
  const bool fills_start =
      span.after <= writer.gap.after || (is_first && span.after <= writer.assumed_up_to);
  if (writer.gap.is_empty() || !fills_start || span.up_to <= writer.gap.after) return;

  writer.doubt.add({writer.gap.after, span.after});
  if (writer.hole.after >= writer.gap.after)
    writer.hole.after = std::max(writer.hole.after, span.up_to);
  const auto former = cuts_within(writer.gap).first;
  writer.gap.after = span.up_to;
  const history::Cuts filled{former, cuts_within(writer.gap).first};
  auto& gaps = recorder_.edit_ledger().gaps;
  for (auto& gap : gaps) {
    if (gap.writer != id || !filled.contains(gap.cuts.first)) continue;
    gap.cuts.first = filled.end;
    recorder_.save_ledger();
  }
  std::erase_if(gaps, [](const history::Gap& gap) { return gap.cuts.first >= gap.cuts.end; });
}

void GapTracker::on_repaired(std::span<const ports::KeyedRecord> records) {
  if (!recorder_.is_on()) return;
  for (const auto& [key, record] : records) {
    const auto& made = record.head.made();
    if (core::space_of(key) == core::documents || clock_.is_future(made.hlc)) continue;
    on_missed(made, made.hlc);
    if (record.head.is_amended()) on_missed(record.head.stamp, made.hlc);
    for (const auto& seen : record.context) on_missed(seen, made.hlc);
  }
}

// Repair has brought this write, or a record that has replaced it.
void GapTracker::on_missed(const core::Stamp& write, core::Hlc replaced_at) {
  if (write.origin == storage_.options.id || write.hlc > replaced_at) return;
  // The data that a host brings along when it joins have no past in this cluster.
  if (stability_.membership_history().find(write.origin) == nullptr) return;
  auto& writer = writer_of(write.origin);
  if (write.hlc > writer.heard) {
    add_hole(writer, {writer.heard, write.hlc});
    writer.heard = write.hlc;
  } else if (!writer.hole.contains(write.hlc)) {
    if (!writer.doubt.contains(write.hlc)) return;
    writer.hole.add(std::exchange(writer.doubt, {}));
  }
  // The write may have replaced others from the span just before the hole.
  if (!is_large_ && writer.doubt.contains(writer.hole.after))
    writer.hole.add(std::exchange(writer.doubt, {}));
  note(write.origin, {writer.hole.after, std::max(writer.heard, replaced_at)},
       {write.hlc.value - 1});
}

std::vector<core::Stamp> GapTracker::review(bool is_large) {
  is_large_ = is_large;
  // The members have purged deletes that this node has never seen.
  if (!stability_.is_current()) note({}, {stability_.completeness(), stability_.horizon()});
  std::vector<core::Stamp> heard;
  for (const auto id : stability_.membership_history().members()) {
    if (id == storage_.options.id) continue;
    caught_up_ = std::max(caught_up_, core::end_of(stability_.compared_of(id)));
    auto& writer = writer_of(id);
    // The frontier of a distant member moves only while something waits to be purged.
    if (is_large && !links_.is_up(id) && writer.hole.up_to <= caught_up_) {
      writer.doubt.add(std::exchange(writer.hole, {}));
    }
    auto open = writer.hole;
    open.add(writer.doubt);
    heard.push_back({open.is_empty() ? writer.heard : open.after, id});
  }
  if (is_large) return {core::Stamp{caught_up_, {}}};
  return heard;
}

// A restore point that this node has in full must not fall into the gap after a crash.
void GapTracker::set_heard(std::vector<core::Stamp> heard) {
  const auto before = std::exchange(recorder_.edit_ledger().heard, heard);
  for (const auto& [timestamp, id] : heard) {
    const auto former = std::ranges::find(before, id, &core::Stamp::origin);
    const auto after = former == before.end() ? core::Hlc{} : former->hlc;
    if (has_point_in(cuts_within({after, {timestamp.value + 1}}))) recorder_.save_ledger();
  }
}

GapTracker::Span GapTracker::chain_of(core::NodeId id) const {
  const auto found = writers_.find(id);
  return found == writers_.end() ? Span{} : found->second.chain;
}

bool GapTracker::has_point_in(const history::Cuts& cuts) const {
  return std::ranges::any_of(recorder_.ledger().points,
                             [&](core::Cut point) { return cuts.contains(point); });
}

std::optional<history::Gap> GapTracker::open_gap() const {
  const bool is_cut_off = stability_.member_count() > 2 && std::ranges::empty(links_.up());
  if (!is_cut_off && stability_.is_current()) return std::nullopt;
  auto heard = stability_.completeness();
  if (stability_.is_current()) {
    for (const auto& [id, writer] : writers_) heard = std::max(heard, writer.heard);
  }
  return history::Gap{{}, cuts_within({heard, core::end_of(history::Ledger::never)})};
}

}
