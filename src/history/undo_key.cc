#include "history/undo_key.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "core/guards.h"
#include "types/generations.h"

namespace starling::history {
namespace {

// The end of the collection at the begin of the selection. Only the TTL records show it if load has
// thinned out all elements, or if a concurrent delete had emptied a generation that goes on.
std::uint64_t first_end_of(const Item& string, const UndoTerms& terms, const KeySurvey& survey) {
  if (survey.then.elements > 0) return survey.then.last_end_ms;
  const auto since = Moment::at(terms.since());
  const auto is_creation = [&](const Version& one) {
    return !since.has(one) && one.head.tombstone && one.head.kind == core::ChangeKind::creation;
  };
  std::uint64_t end_ms = 0;
  for (const auto& place : string.ttls) {
    const auto* const ttl = place.at(since);
    if (ttl != nullptr && ttl->head.is_live(since.time_ms) &&
        ttl->head.stamp > stamp_of(string.value.at(since)) &&
        !core::split_element(place.key).first_generation().origin && !place.last(is_creation))
      end_ms = std::max(end_ms, ttl->head.expiry_ms);
  }
  const bool is_thinned = !terms.node.ledger.has_rows_of(terms.selection.since, {});
  return is_thinned || end_ms == survey.now.last_end_ms ? end_ms : 0;
}

// The TTL of the collection without the selected changes. None: they have neither changed its TTL
// nor left it empty, so each generation ends as it should.
std::optional<Lifetime> lifetime_of_elements(const KeyPart& part, const UndoTerms& terms,
                                             const KeySurvey& survey) {
  if (part.elements.empty()) return std::nullopt;
  const auto start = std::max(terms.since(), stamp_of(terms.staying(part.string.value)).hlc);
  std::vector<TtlCommand> commands;
  for (const auto& place : part.string.ttls) {
    if (!core::split_element(place.key).first_generation().origin)
      add_ttl_commands(place, start, terms.selection, commands);
  }
  const bool has_lasted =
      survey.now.elements > 0 && (survey.now.oldest < survey.first_selected ||
                                  !core::holds(core::Guard::undo_ttl_of_recreated));
  if (has_lasted && std::ranges::none_of(commands, &TtlCommand::is_selected)) return std::nullopt;

  Lifetime lifetime{start == terms.since() ? first_end_of(part.string, terms, survey) : 0};
  lifetime.replay(std::move(commands), terms.node, [&](const TtlCommand& command) {
    // A creation before the first selected write has found the key empty without the mistake.
    return command.is_creation ? command.at < survey.first_selected : !command.is_selected;
  });
  return lifetime;
}

// Sums of doubles depend on their order.
bool has_same_content(const Item& item, const Value& a, const Value& b) {
  const auto tolerance =
      item.shares.empty() ? 0 : 1e-15 * std::min(std::abs(a.score), std::abs(b.score));
  return a.text == b.text && (a.score == b.score || std::abs(a.score - b.score) <= tolerance);
}

types::Decimal number_in(const std::optional<Value>& value) {
  return types::Decimal::parse(value ? value->text : "0").value_or(types::Decimal{});
}

class KeyPlanner {
 public:
  KeyPlanner(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey)
      : part_{part}, terms_{terms}, survey_{survey} {}

  KeyPlan plan() && {
    const auto& string = part_.string;
    if (!string.value.versions.empty()) plan_.base_seen = string.value.versions.back().head.stamp;
    plan_.newest_seen = std::max(survey_.newest, string.newest);
    if (survey_.wanted.has_two() && plan_.type != survey_.then.type()) {
      note(Outcome::changed_since);  // Others have given the key another type.
    } else {
      if (part_.is_first && plan_.type <= types::Type::string) add(string, std::nullopt);
      if (plan_.type != types::Type::string || !has_string_to_write()) {
        add_elements();
      } else if (!string.shares.empty()) {
        // A string that is written beside its increments ends none, nor those of elements.
        for (const auto& item : part_.elements) {
          if (!item.shares.empty()) add(item, lifetime_of_elements(part_, terms_, survey_));
        }
      }
    }

    plan_.outcome = static_cast<Outcome>(
        std::min<std::uint64_t>(survey_.outcome, std::to_underlying(Outcome::not_kept)));
    if (plan_.outcome > Outcome::changed_since && plan_.outcome < Outcome::not_kept) {
      if (plan_.outcome == Outcome::overwritten && was_deleted())
        plan_.outcome = Outcome::recreated;
      if (survey_.now.type() == types::Type::none) plan_.outcome = Outcome::deleted;
      if (plan_.type == types::Type::none) plan_.outcome = Outcome::created;
    }
    return std::move(plan_);
  }

 private:
  void note(Outcome outcome) {
    survey_.outcome = std::max<std::uint64_t>(survey_.outcome, std::to_underlying(outcome));
  }
  bool was_deleted() const {
    const auto& base = part_.string.value;
    const auto* const deleted = base.last([](const Version& one) {
      return one.head.tombstone && one.head.kind != core::ChangeKind::replacement;
    });
    return stamp_of(deleted) > stamp_of(terms_.staying(base));
  }
  bool has_string_to_write() const {
    return !plan_.restores.empty() && !plan_.restores[0].is_only_ttl;
  }
  void limit_validity(std::uint64_t end_ms) {
    plan_.valid_until_ms = types::earlier_end(plan_.valid_until_ms, end_ms);
  }

  // Only a selected TTL keeps the generation of this live element from having ended.
  bool is_kept_alive(const Item& item) const {
    const auto& last = item.value.versions.back();
    if (item.is_string() || !last.has_value()) return false;
    const auto generation =
        types::split_value(core::split_element(item.value.key), last.value).generation;
    const auto& ttls = part_.string.ttls;
    const auto place = std::ranges::find(ttls, part_.string.ttl_key(generation.id), &Place::key);
    const auto* const ttl = place == ttls.end() ? nullptr : terms_.staying(*place);
    return ttl != nullptr && ttl->head.is_expired(Moment::present(terms_.node).time_ms);
  }

  void add_elements() {
    const auto lifetime = lifetime_of_elements(part_, terms_, survey_);
    for (const auto& item : part_.elements) add(item, lifetime);
    if (plan_.type == types::Type::none && has_later_write_) plan_.type = survey_.now.type();
    if (plan_.type <= types::Type::string) return;
    // Elements of another type must leave before the others come.
    std::ranges::stable_partition(plan_.restores, [](const Restore& one) { return !one.payload; });

    const auto string = std::to_underlying(types::Type::string);
    const auto& present = survey_.now.newest[string];
    // A selected increment that was hidden by later elements would decide the type once these are
    // gone.
    const bool would_win =
        terms_.selection.has(present) && present > std::ranges::max(survey_.wanted.newest);
    plan_.ends_string = part_.is_first && present != core::Stamp{} &&
                        (survey_.wanted.newest[string] == core::Stamp{} || would_win);
    if (plan_.ends_string) note(Outcome::overwritten);
    if (!lifetime || part_.string.is_damaged) return;
    const auto& now = survey_.now;
    const bool is_wrong = now.elements > 0 && (now.first_end_ms != lifetime->end_ms ||
                                               now.last_end_ms != lifetime->end_ms);
    if (is_wrong) note(Outcome::ttl_changed);
    if (is_wrong || plan_.has_writes()) plan_.expiry_ms = lifetime->end_ms;
    limit_validity(lifetime->end_ms);
  }

  void add(const Item& item, const std::optional<Lifetime>& lifetime) {
    const auto& node = terms_.node;
    auto found = plan_item(part_.string, item, lifetime, terms_);
    if (found.stays_popped) return note(Outcome::popped);
    const auto now = read_item(part_.string, item, Moment::present(node), node);
    const auto& present = now.value;
    const auto& wanted = found.wanted;
    limit_validity(now.first_end_ms);
    if (item.is_string()) {
      plan_.present = preview_of(present);
      if (!found.is_unknown) plan_.wanted = preview_of(wanted);
    }
    const bool is_touched = item.newest.hlc > terms_.since() || (!item.is_string() && !present);
    if (found.is_unknown && (is_touched || item.is_damaged)) return note(Outcome::not_kept);
    if (found.is_unknown || (wanted && item.type() != plan_.type)) return;

    const bool is_in_the_way = plan_.type != types::Type::none && plan_.type != item.type();
    if (terms_.keeps_created && present && !wanted && !is_in_the_way) return note(Outcome::spared);

    const bool is_same =
        present && wanted ? has_same_content(item, *present, *wanted) : !present && !wanted;
    // The write of another member stays, even if the TTL of another generation would have ended it.
    const bool is_later_write = present && !wanted && !found.has_increments &&
                                item.shares.empty() && now.newest.hlc > terms_.since() &&
                                !terms_.selection.has(now.newest) &&
                                !terms_.selects(item.value.versions.back()) && !is_kept_alive(item);
    has_later_write_ |= is_later_write;
    if (found.must_stay || is_later_write ||
        (is_same && (!present || present->expiry_ms == wanted->expiry_ms))) {
      const auto then = read_item(part_.string, item, {terms_.since(), node.now.ms()}, node);
      return note(then.value == present ? Outcome::unchanged : Outcome::changed_since);
    }

    found.restore.is_only_ttl = is_same && item.siblings.empty();
    found.restore.name = item.name();
    note(is_same                ? Outcome::ttl_changed
         : found.has_increments ? Outcome::counted
                                : Outcome::overwritten);
    if (found.has_increments)
      plan_.surplus = plan_.surplus + number_in(present) - number_in(wanted);
    limit_validity(found.valid_until_ms);
    if (is_same) limit_validity(present->expiry_ms);
    plan_.restores.push_back(std::move(found.restore));
  }

  const KeyPart& part_;
  const UndoTerms& terms_;
  KeySurvey& survey_;
  bool has_later_write_ = false;
  KeyPlan plan_{part_.string.value.key, survey_.wanted.type(), part_.is_last};
};

}

void survey_key(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey) {
  const auto add = [&](const Item& item) {
    survey.then.add(item, read_item(part.string, item, Moment::at(terms.since()), terms.node));
    survey.now.add(item, read_item(part.string, item, Moment::present(terms.node), terms.node));
    survey.newest = std::max(survey.newest, item.newest);
    // A row that cannot be read may be that of a selected change.
    const auto first = item.is_damaged ? core::Hlc{terms.since().value + 1} : item.first_selected;
    survey.first_selected.value = types::earlier_end(survey.first_selected.value, first.value);
  };
  if (part.is_first) add(part.string);
  std::ranges::for_each(part.elements, add);
}

void find_wanted_type(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey) {
  const auto add = [&](const Item& item, const std::optional<Lifetime>& lifetime) {
    const auto found = plan_item(part.string, item, lifetime, terms);
    if (found.wanted) survey.wanted.add(item.type(), found.newest);
  };
  if (part.is_first) add(part.string, std::nullopt);
  const auto lifetime = lifetime_of_elements(part, terms, survey);
  for (const auto& item : part.elements) add(item, lifetime);
}

KeyPlan plan_key(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey) {
  return KeyPlanner{part, terms, survey}.plan();
}

}
