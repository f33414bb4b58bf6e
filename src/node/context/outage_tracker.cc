#include "node/context/outage_tracker.h"

#include <algorithm>
#include <functional>
#include <ranges>
#include <utility>

#include "gossip/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

core::Cut first_cut_after(core::Hlc timestamp) { return core::cut_of({timestamp.value + 1}); }

bool may_hide_write(const history::Selection& selection, const history::Outage& outage) {
  if (selection.until < outage.cuts.first || selection.since >= outage.cuts.end) return false;
  const bool selects_all_missed = selection.by.empty() && selection.since < outage.cuts.first;
  // A member that replaces its own writes leaves a gap.
  const bool would_show_as_gap = outage.partner && selection.by == std::vector{outage.partner};
  return !selects_all_missed && !would_show_as_gap;
}

}

void merge_closest_outages(std::vector<history::Outage>& outages,
                           const std::vector<core::Cut>& points, core::Cut now) {
  const auto cost_of_merging = [&](std::size_t later) {
    const auto first = outages[later - 1].cuts.end;
    const auto end = std::max(first, outages[later].cuts.first);
    const auto is_between = [&](core::Cut point) { return first <= point && point < end; };
    const auto age = std::max(now, end).second - end.second + 1;
    return std::pair{std::ranges::any_of(points, is_between),
                     (end.second - first.second) * 1'000'000 / age};
  };
  const auto later = std::ranges::min(std::views::iota(1uz, outages.size()), {}, cost_of_merging);
  auto& merged = outages[later - 1];
  merged.cuts.end = outages[later].cuts.end;
  if (merged.partner != outages[later].partner) merged.partner = {};
  outages.erase(outages.begin() + static_cast<std::ptrdiff_t>(later));
}

OutageTracker::OutageTracker(replica::Storage& storage, const replica::HeardWrites& bounds,
                             const replica::Clock& clock, const GapTracker& gaps)
    : storage_{storage}, bounds_{bounds}, clock_{clock}, gaps_{gaps} {
  const auto& ledger = recorder_.ledger();
  for (const auto& heard : ledger.heard)
    contact_at_ = std::max(contact_at_, core::cut_of(heard.hlc));
  if (!ledger.outages.empty() && ledger.outages.back().cuts.end == history::Ledger::never)
    contact_ = Contact::offline;
  if (ledger.begun != history::Ledger::never) stopped_at_ = std::max(contact_at_, ledger.begun);
  // Release 0.4 recorded no interruptions, so all of its time counts as one. A new ledger gets an
  // empty one here, which tells it from those of that release.
  if (ledger.interruptions.empty())
    recorder_.edit_ledger().interruptions.push_back({{core::Cut{}, contact_at_}, {}});
}

void OutageTracker::on_contact(std::optional<core::Cut> contact, bool has_paused_link) {
  const auto now = core::cut_of(clock_.hlc());
  const auto members = stability_.member_count();
  const bool is_alone = members < 2;
  // After a suspend, the links seem to be up.
  if (std::exchange(running_at_, now).second + limits::outage_cuts_min < now.second)
    contact.reset();
  contact_at_ = is_alone ? now : std::min(std::max(contact_at_, recorder_.ledger().begun), now);
  link_ended_at_ = std::min(link_ended_at_, now);  // The clock may have been set back.
  if (stopped_at_ || has_paused_link) note_interruption(stopped_at_.value_or(now));
  members_max_ = contact_ == Contact::online ? members : std::max(members_max_, members);
  if (!is_alone) {
    if (contact_ == Contact::online && !contact) begin_outage();
    if (contact_ != Contact::online && contact_ != Contact::offline &&
        may_have_missed_writes(now)) {
      if (contact_ == Contact::starting) begin_outage();
      contact_ = Contact::offline;
    }
  }
  auto& outages = recorder_.edit_ledger().outages;
  const bool is_in_ledger = contact_ == Contact::interrupted || contact_ == Contact::offline;
  if (is_in_ledger && members_max_ > 2 && outages.back().partner) {
    outages.back().partner = {};
    recorder_.save_ledger();
  }
  const bool awaits_link = contact_ == Contact::interrupted && has_paused_link;
  if (!is_alone && (contact <= contact_at_ || awaits_link)) return;

  contact_at_ = std::max(contact_at_, contact.value_or(now));
  if (is_in_ledger) end_outage(now);
  stopped_at_.reset();
  contact_ = Contact::online;
}

void OutageTracker::review_proofs() {
  const auto now = core::cut_of(clock_.hlc());
  auto& ledger = recorder_.edit_ledger();
  if (!first_review_at_) {
    first_review_at_ = clock_.hlc();
    // What the previous process knew of each member is gone.
    if (ledger.unproven_from <= now) add_interruption({ledger.unproven_from, {now.second + 1}});
  }
  const auto& roster = stability_.membership_history();
  for (auto& [id, member] : members_) {
    if (!roster.contains(id)) settle_without_proof(member);
  }
  std::erase_if(members_, [&](const auto& one) { return !roster.contains(one.first); });

  // Such a gap ends when the node declares itself complete, which is before its repair.
  core::Hlc lost_up_to{};
  for (const auto& gap : ledger.gaps) {
    if (!gap.writer) lost_up_to = std::max(lost_up_to, core::end_of(gap.cuts.end));
  }
  auto unproven_from = history::Ledger::never;
  for (const auto id : roster.members()) {
    if (id == storage_.options.id) continue;
    const auto [found, is_new] = members_.try_emplace(id);
    auto& member = found->second;
    if (is_new) {
      member.settled = std::max(*first_review_at_, roster.find(id)->since);
      member.accounted = std::min(member.settled, bounds_.bound_of(id));
    }
    review_member(id, member, lost_up_to);
    unproven_from = std::min(unproven_from, first_cut_after(member.settled));
  }
  // This causes no write. An older ledger warns about more.
  ledger.unproven_from = unproven_from;
}

void OutageTracker::on_heartbeat(core::NodeId member, const gossip::Heartbeat& heartbeat) {
  const auto found = members_.find(member);
  if (found == members_.end()) return;
  auto& idle = found->second.idle;
  // A member whose clock is ahead may yet rewind.
  const auto up_to = std::min(core::end_of(heartbeat.cut), clock_.hlc());
  if (heartbeat.last_write != core::Hlc{}) {
    idle = {heartbeat.last_write, up_to};
    return;
  }
  if (!heartbeat.unleased) return;  // Release 0.4 names no write.
  // The member has not written lately. That helps only if earlier heartbeats cover the time before.
  constexpr auto omitted_cuts = gossip::limits::last_write_omitted_after_cuts;
  const core::Cut idle_from{std::max(heartbeat.cut.second, omitted_cuts) - omitted_cuts};
  if (idle.after != core::Hlc{} && core::end_of(idle_from) <= idle.up_to)
    idle.up_to = std::max(idle.up_to, up_to);
}

void OutageTracker::review_member(core::NodeId id, Member& member, core::Hlc lost_up_to) {
  // The clock may have been set back.
  member.settled = std::min(member.settled, core::end_of(core::cut_of(clock_.hlc())));

  const auto chain = gaps_.chain_of(id);
  const auto merged = std::min(chain.up_to, bounds_.bound_of(id));
  const auto held = std::max(bounds_.bound_of(id), core::end_of(stability_.compared_of(id)));
  const auto last_write = member.idle.after;
  auto missed = std::max(chain.after, lost_up_to);
  // A heartbeat can overtake a rumour, so the rumour counts as lost only once it is not needed.
  if (merged < last_write && last_write <= held) missed = std::max(missed, last_write);
  // A missed write matters until it is replaced, which may happen at any time before its repair.
  if (held < missed) return;
  if (missed > member.accounted) settle_without_proof(member);

  member.accounted = std::max({member.accounted, missed, merged});
  member.settled = std::max(member.settled, member.accounted);
  if (last_write <= member.accounted) member.settled = std::max(member.settled, member.idle.up_to);
}

void OutageTracker::settle_without_proof(Member& member) {
  const auto now = core::cut_of(clock_.hlc());
  add_interruption({std::min(first_cut_after(member.settled), now), {now.second + 1}});
  member.settled = core::end_of(now);
}

// This cannot wait for the next cut: another link may be back by then, and hide the interruption.
void OutageTracker::on_link_paused(bool has_contact) {
  note_interruption(core::cut_of(clock_.hlc()));
  if (contact_ == Contact::online && !has_contact && stability_.member_count() > 1) begin_outage();
}

void OutageTracker::on_link_ended(bool has_contact) {
  link_ended_at_ = core::cut_of(clock_.hlc());
  on_link_paused(has_contact);
  if (contact_ == Contact::interrupted) contact_ = Contact::offline;
}

void OutageTracker::on_claims(std::uint64_t replaced) {
  if (std::exchange(claims_replaced_, replaced) != replaced)
    note_interruption(core::cut_of(clock_.hlc()));
}

bool OutageTracker::may_have_missed_writes(core::Cut now) const {
  const core::Cut first{contact_at_.second + 1};
  const auto is_within = [&](const history::Gap& gap) { return gap.cuts.end > first; };
  return first.second + limits::outage_cuts_min <= now.second ||
         core::cut_of(gaps_.unsent_up_to()) >= first ||
         std::ranges::any_of(recorder_.ledger().gaps, is_within);
}

history::Outage OutageTracker::open_outage() const {
  auto others = stability_.membership_history().members();
  std::erase(others, storage_.options.id);
  return {.cuts = {{contact_at_.second + 1}, history::Ledger::never},
          .partner = others.size() == 1 ? others[0] : core::NodeId{}};
}

void OutageTracker::begin_outage() {
  // Links fail one by one, so the first may have ended while the others still seemed to be up.
  contact_ = link_ended_at_ > contact_at_ ? Contact::offline : Contact::interrupted;
  recorder_.edit_ledger().outages.push_back(open_outage());
  recorder_.save_ledger();
}

void OutageTracker::end_outage(core::Cut now) {
  auto& outages = recorder_.edit_ledger().outages;
  outages.back().cuts.end = now;
  if (contact_ == Contact::interrupted) outages.pop_back();
  if (outages.size() > limits::outages_max)
    merge_closest_outages(outages, recorder_.ledger().points, now);
  recorder_.save_ledger();
}

// This causes no write. If the process ends before the ledger is saved, the interruption of the
// next start begins at the last contact that was saved, and so includes this one.
void OutageTracker::note_interruption(core::Cut first) {
  if (stability_.member_count() < 2) return;
  constexpr auto margin = limits::interruption_margin_cuts;
  const auto now = core::cut_of(clock_.hlc());
  add_interruption(
      {{std::max(std::min(first, now).second, margin) - margin}, {now.second + margin}});
}

void OutageTracker::add_interruption(history::Cuts cuts) {
  const auto now = core::cut_of(clock_.hlc());
  const core::Cut end_max{now.second + limits::interruption_margin_cuts};
  auto& interruptions = recorder_.edit_ledger().interruptions;
  // After the clock was set back, this also removes the times that are still to come.
  while (!interruptions.empty() && interruptions.back().cuts.end >= cuts.first) {
    cuts.first = std::min(cuts.first, interruptions.back().cuts.first);
    cuts.end = std::max(cuts.end, std::min(interruptions.back().cuts.end, end_max));
    interruptions.pop_back();
  }
  interruptions.push_back({cuts, {}});
  if (interruptions.size() > limits::outages_max)
    merge_closest_outages(interruptions, recorder_.ledger().points, now);
}

bool OutageTracker::was_offline_for(const history::Selection& selection) const {
  const auto makes_unsafe = std::bind_front(may_hide_write, selection);
  // This includes an interruption that may yet be removed. While one link is still paused, the node
  // can be in sync through the others, and miss a write that only this link would have brought.
  if (std::ranges::any_of(recorder_.ledger().outages, makes_unsafe)) return true;

  // A restart that has missed writes enters the ledger only at the next cut.
  if (contact_ != Contact::starting || stability_.member_count() < 2) return false;
  return may_have_missed_writes(core::cut_of(clock_.hlc())) && makes_unsafe(open_outage());
}

bool OutageTracker::was_interrupted_for(const history::Selection& selection) const {
  const auto& ledger = recorder_.ledger();
  // A gap refuses no undo of another member's changes, which may have replaced what is missing.
  const auto is_missing = [&](const history::Gap& gap) {
    return !std::ranges::contains(selection.by, gap.writer) &&
           may_hide_write(selection, {gap.cuts, {}});
  };
  // Within the period, the writes of a selected member are never the ones to restore.
  const auto is_unproven = [&](const auto& one) {
    const auto needed = selection.has(one.first) ? selection.since : selection.until;
    return needed >= first_cut_after(one.second.settled);
  };
  return std::ranges::any_of(members_, is_unproven) ||
         std::ranges::any_of(ledger.interruptions, std::bind_front(may_hide_write, selection)) ||
         std::ranges::any_of(ledger.gaps, is_missing);
}

// A missed write belongs to the cuts until it was replaced. That happened before this node was back
// in sync, or a repair would have brought the write.
bool OutageTracker::was_interrupted_at(core::Cut cut) const {
  const auto& ledger = recorder_.ledger();
  const auto has_cut = [cut](const history::Outage& one) { return one.cuts.contains(cut); };
  return cut >= ledger.unproven_from || std::ranges::any_of(ledger.interruptions, has_cut) ||
         std::ranges::any_of(ledger.outages, has_cut);
}

}
