#include "history/undo_key.h"

#include <algorithm>
#include <utility>

#include "crdt/generations.h"
#include "crdt/stream.h"

namespace starling::history {
namespace {

crdt::Decimal number_in(const std::optional<Value>& value) {
  return crdt::Decimal::parse(value ? value->text : "0").value_or(crdt::Decimal{});
}

// Whether the selection may have removed an entry of a stream that only another member has seen. A
// writer does not send an entry that it deletes immediately.
bool may_hide_entry(const Item& item, const UndoTerms& terms) {
  const auto is_selected_elsewhere = [&](const core::Stamp& write) {
    return write.origin != terms.node.self && terms.selection.has(write);
  };
  const auto& versions = item.value.versions;
  // An entry that is deleted with its key leaves no trace.
  if (item.is_string())
    return std::ranges::any_of(versions,
                               [&](auto& one) { return is_selected_elsewhere(one.head.stamp); });
  if (item.type() != crdt::Type::stream || versions.empty()) return false;
  if (!versions.back().head.tombstone || !terms.selects(versions.back())) return false;
  const auto added = crdt::entry_of_name(item.name());
  if (!added || !is_selected_elsewhere(*added)) return false;
  return std::ranges::none_of(versions, &Version::has_value);
}

class KeyPlanner {
 public:
  KeyPlanner(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey)
      : part_{part}, terms_{terms}, survey_{survey} {}

  KeyPlan plan() && {
    const auto& string = part_.string;
    if (!string.value.versions.empty()) plan_.base_seen = string.value.versions.back().head.stamp;
    plan_.newest_seen = std::max(survey_.newest, string.newest);
    const auto expiry_ms = collection_expiry();
    if (const auto reason = reason_to_leave(expiry_ms)) {
      note(*reason);
    } else {
      if (part_.is_first) add(string);
      // A new base record ends all elements, but not their increments.
      const bool writes_base = !plan_.restores.empty() && !plan_.restores[0].is_only_ttl;
      for (const auto& item : part_.elements) {
        if (!writes_base || !item.shares.empty()) add(item);
      }
      // Elements of another type must leave before the others come.
      std::stable_partition(plan_.restores.begin() + (writes_base ? 1 : 0), plan_.restores.end(),
                            [](const Restore& one) { return !one.payload; });
      plan_.expiry_ms = expiry_ms;
      if (expiry_ms) note(Outcome::ttl_changed);
      limit_validity(expiry_ms.value_or(0));
    }
    plan_.outcome = outcome_of_key();
    return std::move(plan_);
  }

 private:
  void note(Outcome outcome) { survey_.outcome = std::max(survey_.outcome, outcome); }
  void limit_validity(std::uint64_t end_ms) {
    if (end_ms <= terms_.node.now.ms()) return;  // A new plan would be the same.
    plan_.valid_until_ms = crdt::earlier_end(plan_.valid_until_ms, end_ms);
  }

  // A restored collection has a single TTL: that of a later command that is not selected, or else
  // the longest one among its old generations. None: its TTL stays as it is.
  std::optional<std::uint64_t> collection_expiry() const {
    if (plan_.type <= crdt::Type::string) return std::nullopt;
    const auto* const floor = part_.string.value.last(
        [this](const Version& one) { return !terms_.selection.has(one.head.stamp); });
    const auto* const later = later_ttl(part_.string, plan_.type, stamp_of(floor), terms_);
    // Clients have rewritten all of its old elements, into a generation without a TTL.
    if (survey_.is_refilled && survey_.expiries.of_old == Expiries::none &&
        survey_.expiries.of_all == 0) {
      const auto earlier_ms = later ? later->head.expiry_ms : survey_.then.last_end_ms;
      if (earlier_ms > terms_.node.now.ms()) return earlier_ms;
    }
    if (!survey_.needs_ttl) return std::nullopt;
    // A client has set it since the survey, or an earlier page of this undo.
    if (later != nullptr && later->head.stamp > survey_.newest) return later->head.expiry_ms;
    return survey_.expiries.common(later, terms_.node.now.ms());
  }

  // Why the whole key must stay as it is, if it must.
  std::optional<Outcome> reason_to_leave(std::optional<std::uint64_t> expiry_ms) const {
    if (part_.string.is_damaged) return Outcome::not_kept;
    // Without the selection it would have expired, and an undo must not delete it for that.
    if (survey_.has_outlived_ttl || crdt::is_over(expiry_ms.value_or(0), terms_.node.now.ms()))
      return Outcome::expired;
    if (survey_.standing != crdt::Type::none && survey_.standing != plan_.type)
      return Outcome::changed_since;  // Others have given the key another type.
    // Only the member that may pop from a list knows which of its jobs are finished.
    const auto& is_foreign = terms_.query.is_popped_elsewhere;
    if (plan_.type == crdt::Type::list && survey_.needs_ttl && is_foreign && is_foreign(plan_.key))
      return Outcome::popped_elsewhere;
    return std::nullopt;
  }

  void add(const Item& item) {
    auto found = plan_item(part_.string, item, terms_);
    limit_validity(found.valid_until_ms);
    if (item.is_string() && plan_.type <= crdt::Type::string) {
      plan_.present = preview_of(found.present);
      if (found.outcome != Outcome::not_kept) plan_.wanted = preview_of(found.wanted);
    }
    if (found.outcome == Outcome::popped) ++plan_.popped_items;
    if (found.is_upload && found.wanted) ++plan_.uploaded_entries;
    // Its uploads give away a stream that no scope names any more.
    if (survey_.has_uploads && !item.is_string() && may_hide_entry(item, terms_))
      note(Outcome::not_kept);
    if (!found.restore) return note(found.outcome);
    // The first upload has created the stream.
    if (survey_.has_uploads && !found.wanted && item.type() == crdt::Type::stream &&
        item.name() == crdt::stream_marker)
      return;
    const bool is_of_other_type = plan_.type != crdt::Type::none && plan_.type != item.type();
    // A key has one type, so an item of another type can only be removed.
    if (is_of_other_type && found.wanted) return note(Outcome::changed_since);
    if (!is_of_other_type && !found.wanted && terms_.query.keeps_created)
      return note(Outcome::spared);
    note(found.outcome);
    if (found.outcome == Outcome::counted)
      plan_.surplus = plan_.surplus + number_in(found.present) - number_in(found.wanted);
    // A string that is in the way of a collection is expired with a TTL. Writing the base record
    // would delete elements that other hosts are writing.
    if (is_of_other_type && item.is_string()) {
      plan_.ends_string = true;
    } else {
      plan_.restores.push_back(*std::move(found.restore));
    }
  }

  // The items know only that they were overwritten. This tells what happened to the key as a whole.
  Outcome outcome_of_key() const {
    const auto outcome = survey_.outcome;
    if (outcome < Outcome::ttl_changed || outcome == Outcome::not_kept) return outcome;
    if (plan_.type == crdt::Type::none) return Outcome::created;
    if (survey_.now.type() == crdt::Type::none) return Outcome::deleted;
    const auto* const deleted = part_.string.value.last([this](const Version& one) {
      return one.head.tombstone && one.head.kind != core::ChangeKind::replacement &&
             terms_.selects(one);
    });
    return outcome == Outcome::overwritten && deleted ? Outcome::recreated : outcome;
  }

  const KeyPart& part_;
  const UndoTerms& terms_;
  KeySurvey& survey_;
  KeyPlan plan_{part_.string.value.key, survey_.wanted, part_.is_last};
};

}

void survey_key(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey) {
  part.each_item([&](const Item& item) {
    survey.then.add(item, read_item(part.string, item, Moment::at(terms.since()), terms.node));
    survey.now.add(item, read_item(part.string, item, Moment::present(terms.node), terms.node));
    survey.newest = std::max(survey.newest, item.newest);
    // A row that cannot be read may be that of a selected change.
    if (item.is_damaged || item.is_selected) survey.is_selected = 1;
    for (const auto& share : item.shares) {
      // After a merge with another host's reset, no stamp shows the last increment.
      const auto ends_with_selected = [&](const Version& one) {
        return one.has_value() && terms.selection.has(core::Stamp{share_in(share, one).added.last(),
                                                                  one.head.stamp.origin});
      };
      if (share.last(ends_with_selected) || may_hide_selected(share, terms)) survey.is_selected = 1;
    }
  });
}

void survey_result(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey) {
  const bool receives_uploads = terms.receives_uploads(part.string.value.key);
  part.each_item([&](const Item& item) {
    // It may have been an upload, which should come back.
    if (receives_uploads && may_hide_entry(item, terms)) survey.outcome = Outcome::not_kept;
    const auto found = plan_item(part.string, item, terms);
    if (found.outcome == Outcome::not_kept) survey.outcome = found.outcome;
    if (found.has_outlived_key_ttl) survey.has_outlived_ttl = 1;
    if (!found.wanted) return;
    if (found.is_upload) survey.has_uploads = 1;
    if (found.present) survey.standing = std::max(survey.standing, item.type());
    // Of two types, clients read the higher one. Only its elements decide the TTL.
    if (item.type() < survey.wanted) return;
    if (std::exchange(survey.wanted, item.type()) != item.type()) {
      survey.expiries = {};
      survey.needs_ttl = survey.is_refilled = 0;
    }
    if (found.is_refilled) survey.is_refilled = 1;
    survey.expiries.add(found.key_expiries);
    if (found.restore || found.has_wrong_key_ttl) survey.needs_ttl = 1;
  });
}

KeyPlan plan_key(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey) {
  return KeyPlanner{part, terms, survey}.plan();
}

}
