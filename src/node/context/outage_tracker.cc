#include "node/context/outage_tracker.h"

#include <algorithm>
#include <utility>

#include "node/limits.h"

namespace starling::node {

OutageTracker::OutageTracker(replica::Storage& storage, const replica::Clock& clock)
    : storage_{storage}, clock_{clock} {
  const auto& ledger = recorder_.ledger();
  for (const auto& heard : ledger.heard)
    contact_at_ = std::max(contact_at_, core::cut_of(heard.hlc));
  if (!ledger.outages.empty() && ledger.outages.back().cuts.end == history::Ledger::never)
    contact_ = Contact::offline_in_ledger;
}

void OutageTracker::on_contact(std::optional<core::Cut> contact) {
  const auto now = core::cut_of(clock_.hlc());
  const bool is_alone = stability_.member_count() < 2;
  // After a suspend, the links seem to be up.
  if (std::exchange(running_at_, now).second + limits::outage_cuts_min < now.second) {
    running_from_ = now;
    contact.reset();
  }
  contact_at_ = is_alone ? now : std::min(std::max(contact_at_, recorder_.ledger().begun), now);
  if (contact_ == Contact::online && !contact) contact_ = Contact::offline;
  if (contact_ == Contact::offline && !is_alone) note_outage(now);
  if (!is_alone && contact <= contact_at_) return;

  contact_at_ = std::max(contact_at_, contact.value_or(now));
  if (std::exchange(contact_, Contact::online) != Contact::offline_in_ledger) return;
  recorder_.edit_ledger().outages.back().cuts.end = now;
  recorder_.save_ledger();
}

// The seconds after a start matter only if this node writes before it has caught up.
void OutageTracker::note_outage(core::Cut now) {
  auto& ledger = recorder_.edit_ledger();
  const core::Cut first{contact_at_.second + 1};
  const auto is_within = [&](const history::Gap& gap) { return gap.cuts.end > first; };
  const auto is_long = [&](core::Cut from) {
    return from.second + limits::outage_cuts_min <= now.second;
  };
  const auto running_from = std::max(first, running_from_);
  const bool has_written = core::cut_of(written_at_) >= running_from;
  const bool may_lack_writes = is_long(first) || std::ranges::any_of(ledger.gaps, is_within);
  if (!is_long(running_from) && !(has_written && may_lack_writes)) return;
  contact_ = Contact::offline_in_ledger;
  auto& outages = ledger.outages;
  outages.push_back({{first, history::Ledger::never}, running_from});
  if (outages.size() > limits::outages_max) {
    outages[0].cuts.end = outages[1].cuts.end;
    outages.erase(outages.begin() + 1);
  }
  recorder_.save_ledger();
}

// Other members may have been cut off together with this node, except in a pair. Without `by`, the
// missed writes after `since` are selected, too.
bool OutageTracker::was_offline_for(const history::Selection& selection) const {
  return (stability_.member_count() > 2 || selection.has(storage_.options.id)) &&
         std::ranges::any_of(recorder_.ledger().outages, [&](const history::Outage& outage) {
           return selection.until >= outage.running_from && selection.since < outage.cuts.end &&
                  (!selection.by.empty() || selection.since >= outage.cuts.first);
         });
}

}
