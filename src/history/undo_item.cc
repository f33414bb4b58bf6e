#include "history/undo_item.h"

#include <algorithm>
#include <cmath>
#include <span>

#include "core/assert.h"
#include "core/guards.h"
#include "crdt/generations.h"
#include "crdt/stream.h"
#include "history/limits.h"

namespace starling::history {
namespace {

constexpr core::Hlc ever = core::end_of(Ledger::never);

// Whether load may have downsampled the version that the chain had at `cut`. That happens only to
// a young record that is overwritten before the next kept cut.
bool may_be_downsampled(const VersionChain& chain, core::Cut cut, const Ledger& ledger) {
  if (ledger.has_rows_of(cut, {})) return false;
  const auto then = Moment::at(core::end_of(cut));
  const auto* const known = chain.at(then);
  // Its row names the next version. That of a share may have brought earlier increments.
  if (known && known->ending == ports::Ending::replaced && !core::is_share(chain.key)) return false;
  // It was no longer young at the cut, so it got a row whenever it was overwritten.
  if (known && known->has_value() && known->ending != ports::Ending::late &&
      known->head.made().hlc.ms() + limits::young_ms <= then.time_ms)
    return false;
  // Otherwise, any write between this cut and the next kept one may have replaced it unrecorded.
  while (const auto rest = cut.second % ledger.step_at(cut))
    cut.second += ledger.step_at(cut) - rest;
  return std::ranges::any_of(chain.versions, [&](const Version& one) {
    return !then.has(one) && !one.head.is_dead_when_made() &&
           one.head.made().hlc <= core::end_of(cut);
  });
}

// The join of a share's versions up to that time. A last version without a value was reset and
// purged.
crdt::Share share_at(const VersionChain& chain, core::Hlc up_to) {
  const auto moment = Moment::at(up_to);
  crdt::Share share;
  for (const auto& one : chain.versions) {
    if (one.has_value() && moment.has(one)) share = crdt::join(share, share_in(chain, one));
  }
  if (const auto* const last = chain.at(moment); last && !last->has_value()) share.take_all();
  return share;
}

// Whether an upstream wrote this version of a stream's entry for a satellite. A copy that an undo
// has restored is no upload, so that undo can be reversed.
bool is_upload(const Item& item, const Version& version) {
  if (item.type() != crdt::Type::stream || !version.has_value()) return false;
  if (crdt::entry_of_name(item.name()) != version.head.stamp) return false;
  const auto split = crdt::split_value(core::split_element(item.value.key), version.value);
  return crdt::is_uploaded(split.payload);
}

// A sum of increments from the shares of one item.
struct Increments {
  std::optional<crdt::Amount> sum{};

  // Adds the increments that `to` has and `from` lacks.
  void add(const crdt::Tally& from, const crdt::Tally& to) {
    if (!from.includes(to)) sum = sum.value_or(crdt::Amount{}) + difference(join(from, to), from);
  }

  void add_to(std::optional<Value>& value, crdt::Type type) const {
    if (!sum) return;
    if (!value) value = Value{type == crdt::Type::zset ? "" : "0"};
    if (type == crdt::Type::zset) {
      value->score += sum->score;
    } else if (auto text = crdt::sum_of(value->text, sum->decimal)) {
      value->text = *std::move(text);
    }
  }
};

// The TTL of one generation.
struct GenerationTtl {
  core::Hlc written{};          // When the data in question went into it.
  std::uint64_t actual_ms = 0;  // Its expiry after all commands.
  std::uint64_t wanted_ms = 0;  // Its expiry without the selected ones.
  bool is_old = true;           // See Expiries::of_old.
  bool is_wrong = false;        // A selected command makes the difference.

  Expiries expiries(bool is_live) const {
    const auto end_if = [this](bool applies) { return applies ? wanted_ms : Expiries::none; };
    return {wanted_ms, end_if(is_old), end_if(is_old && is_live), end_if(!is_live),
            is_live ? ever : written};
  }
};

// The TTLs that apply to a value or share. The first one to end removes it.
struct Ttls {
  GenerationTtl own{};     // Of the string or field.
  GenerationTtl of_key{};  // Of the collection, if the item is an element.

  std::uint64_t actual_ms() const { return crdt::earlier_end(own.actual_ms, of_key.actual_ms); }
  std::uint64_t wanted_ms() const { return crdt::earlier_end(own.wanted_ms, of_key.wanted_ms); }
};

// Finds the write that stays, adds the increments that stay, and gives the result its TTL. It then
// compares that with what clients read now, and plans a write if the selection is to blame.
class ItemPlanner {
 public:
  ItemPlanner(const Item& string, const Item& item, const UndoTerms& terms)
      : string_{string}, item_{item}, terms_{terms} {
    // A string ends older elements whatever has happened to its TTL.
    const auto* const floor = string.value.last([&](const Version& one) {
      return one.head.tombstone ? !terms.selects(one) : !selection_.has(one.head.stamp);
    });
    write_ = item.value.last([&](const Version& one) {
      // An upload is not a change by the upstream's clients, and is never sent again.
      const bool stays = !terms.selects(one) || is_upload(item, one);
      return stays && one.head.stamp >= stamp_of(floor);
    });
    plan_.is_upload = write_ != nullptr && terms.selects(*write_);
    written_ = stamp_of(write_ ? write_ : floor);
    start_ = std::max(terms.since(), written_.hlc);
    // A call that deletes a key and writes it again takes the shares last, up to its second stamp.
    if (floor && floor->head.tombstone) start_ = std::max(start_, floor->head.made().hlc);
    const auto is_newer = [&](const Version& one) { return one.head.stamp > written_; };
    is_replaced_ = item.value.last(is_newer) || string.value.last(is_newer) ||
                   (item.is_string() && floor && !write_);  // Only its amendment is known.
  }

  ItemPlan plan() && {
    // A conflict rule applies to plain strings. Siblings show one even if it has been removed.
    const bool is_ruled =
        !item_.siblings.empty() || (item_.is_string() && item_.shares.empty() && node_.rules &&
                                    node_.rules->rule_for(item_.value.key) != nullptr);
    auto value = is_ruled ? value_under_rule() : staying_value();
    for (const auto& share : item_.shares) add_share(share);
    // The write holds only the moved increments. Those left in their shares add to it when read.
    moved_.add_to(value, type_);
    if (value) {
      restore_.payload = type_ == crdt::Type::zset ? crdt::encode_score(value->score) : value->text;
    }
    left_.add_to(value, type_);
    if (value && has_own_ttl()) {
      value->expiry_ms = expiries_.common(later_ttl(item_, type_, written_, terms_), now_.time_ms);
      if (is_over(value->expiry_ms)) leave(Outcome::expired);
    }

    plan_.present = plan_.wanted = present_.value;
    plan_.outcome = compare(value);
    plan_.has_outlived_key_ttl |=
        plan_.outcome == Outcome::expired && reason_to_leave_ == Outcome::expired;
    // All other outcomes leave the item as it is.
    if (plan_.outcome >= Outcome::ttl_changed && plan_.outcome != Outcome::not_kept)
      plan_write(std::move(value));
    return std::move(plan_);
  }

 private:
  bool has_own_ttl() const { return type_ <= crdt::Type::hash; }  // A string or a field.
  bool is_over(std::uint64_t end_ms) const { return crdt::is_over(end_ms, now_.time_ms); }
  // Notes a reason not to touch the item. The gravest one is reported.
  void leave(Outcome reason) { reason_to_leave_ = std::max(reason_to_leave_, reason); }

  // `wanted` is what clients would read without the selection. The first rule that applies decides.
  Outcome compare(const std::optional<Value>& wanted) const {
    if (string_.is_damaged || item_.is_damaged) return Outcome::not_kept;
    // A stub reads as absent both then and now, which must not pass for "unchanged".
    if (is_dropped_by_selection()) return Outcome::not_kept;
    // The selection has no effect that lasts, so any difference is the work of others.
    if (!is_replaced_ && !has_wrong_increments_ && !has_wrong_ttl_) {
      if (plan_.is_upload) return Outcome::spared;
      const auto then = read_item(string_, item_, {terms_.since(), now_.time_ms}, node_);
      return then.value == present_.value ? Outcome::unchanged : Outcome::changed_since;
    }
    // A removed list item may be a finished job, which must not run again unless the query asks.
    if (wanted && !terms_.query.restores_popped && is_popped()) return Outcome::popped;
    // The outcomes of other elements must not hide a field that is left alone.
    if (reason_to_leave_ == Outcome::expired && !item_.is_string()) return Outcome::not_kept;
    if (reason_to_leave_ != Outcome::unchanged) return reason_to_leave_;
    if (is_missing_write()) return Outcome::not_kept;
    // With gaps in the history, a sum may be wrong, and an item may only seem to be new.
    if (terms_.is_incomplete && (!item_.shares.empty() || !wanted)) return Outcome::not_kept;

    if (!wanted && !present_.value) return has_expired_ ? Outcome::expired : Outcome::unchanged;
    if (!wanted || !present_.value || !has_same_content(*wanted, *present_.value))
      return has_wrong_increments_ ? Outcome::counted : Outcome::overwritten;
    if (has_wrong_ttl_ || wanted->expiry_ms != present_.value->expiry_ms)
      return Outcome::ttl_changed;
    // An element also expires with its key.
    if (!item_.is_string() && plan_.key_expiries.of_all != present_.last_end_ms)
      return Outcome::ttl_changed;
    return Outcome::unchanged;
  }

  // Whether the element has become a stub, although it would still be live without the selection.
  bool is_dropped_by_selection() const {
    if (write_ == nullptr || !write_->is_stub || item_.is_string()) return false;
    if (write_->head.is_expired(now_.time_ms)) return false;
    const auto key = core::split_element(item_.value.key);
    const auto generation = crdt::split_value(key, write_->value).generation;
    const auto of_key = ttl_of(string_, generation.id, written_.hlc);
    return !is_over(crdt::earlier_end(of_key.wanted_ms, generation.deadline_ms));
  }

  // Sums of doubles depend on their order.
  bool has_same_content(const Value& a, const Value& b) const {
    const auto tolerance =
        item_.shares.empty() ? 0 : 1e-15 * std::min(std::abs(a.score), std::abs(b.score));
    return a.text == b.text && (a.score == b.score || std::abs(a.score - b.score) <= tolerance);
  }

  void plan_write(std::optional<Value> wanted) {
    restore_.key = item_.value.key;
    restore_.name = item_.name();
    if (!item_.value.versions.empty()) restore_.seen = item_.value.versions.back().head;
    restore_.expiry_ms = wanted ? wanted->expiry_ms : 0;
    restore_.is_only_ttl =
        plan_.outcome == Outcome::ttl_changed && !is_replaced_ && !has_wrong_increments_;
    // The increments that are left must expire together with the restored value.
    for (const auto& generation : live_generations_) {
      if (wanted && item_.end_of(generation, now_) != wanted->expiry_ms &&
          core::holds(core::Guard::undo_ttl_of_shares))
        restore_.ttl_records.push_back(item_.ttl_key(generation));
    }
    plan_.wanted = std::move(wanted);
    plan_.restore = std::move(restore_);
  }

  // The TTL of the value that stays. EXPIRE amends that value, but once it is replaced, only its
  // TTL record follows further commands.
  GenerationTtl ttl_of_write(std::span<const Version> records, core::Hlc written) const {
    STARLING_ASSERT(write_ != nullptr);
    const auto* const last =
        item_.value.last([this](const Version& one) { return one.head.stamp == written_; });
    GenerationTtl ttl{written, last->head.expiry_ms, write_->head.expiry_ms};
    for (const auto& one : records) {
      const auto& command = one.head.stamp;
      if (command.hlc <= terms_.since() || command <= write_->head.made()) continue;
      if (command > last->head.made()) ttl.actual_ms = one.head.expiry_ms;
      if (!selection_.has(command)) ttl.wanted_ms = one.head.expiry_ms;
    }
    ttl.is_wrong = ttl.actual_ms != ttl.wanted_ms;
    return ttl;
  }

  // For data that were written into a generation of `owner` at `written`. The generation gets its
  // last TTL that is not selected.
  GenerationTtl ttl_of(const Item& owner, const core::Stamp& generation, core::Hlc written) const {
    const auto key = owner.ttl_key(generation);
    const auto chain = std::ranges::lower_bound(owner.ttls, key, {}, &VersionChain::key);
    std::span<const Version> records;
    if (chain != owner.ttls.end() && chain->key == key) records = chain->versions;
    if (&owner == &item_ && write_ != nullptr && generation == written_)
      return ttl_of_write(records, written);
    GenerationTtl ttl{.written = written, .is_old = generation.hlc <= terms_.since()};
    if (records.empty()) return ttl;
    // The first TTL of a value may have no record.
    const auto* const value = owner.value.last(
        [&](const Version& one) { return one.head.stamp == generation && !terms_.selects(one); });
    if (value != nullptr) ttl.wanted_ms = value->head.expiry_ms;
    auto created = generation.hlc;
    bool keeps_selected = false;
    for (const auto& one : records) {
      const auto& head = one.head;
      // The trace of a late arrival can outlast the row that shows its removal.
      if (!one.has_value() && !head.tombstone && head.stamp.hlc <= terms_.since()) continue;
      if (head.kind != core::ChangeKind::creation || head.stamp.hlc <= terms_.since()) {
        // If the selection has created the generation with a TTL, it keeps its TTLs: a rate limiter
        // must not become immortal.
        const bool is_selected = selection_.has(head.stamp);
        const bool is_first_ttl = !ttl.is_old && ttl.wanted_ms == 0 &&
                                  head.stamp.hlc.ms() < created.ms() + limits::first_ttl_within_ms;
        if (is_selected && is_first_ttl) keeps_selected = true;
        if (keeps_selected || !is_selected) ttl.wanted_ms = head.expiry_ms;
      } else if (head.stamp.hlc <= written) {
        // Creating the key again removes the TTL, but not for the data from before.
        ttl = {.written = written, .wanted_ms = head.expiry_ms, .is_old = false};
        created = head.stamp.hlc;
        keeps_selected = false;
      }
      ttl.actual_ms = head.expiry_ms;
      ttl.is_wrong = selection_.has(head.stamp) && ttl.actual_ms != ttl.wanted_ms;
    }
    return ttl;
  }

  // Notes the TTLs of a value, or of increments, that are not selected. `is_live`: clients read
  // that data now. False: a TTL that stays has passed, so the data is not restored.
  bool admit(const Ttls& ttls, bool is_live) {
    const auto& [own, of_key] = ttls;
    if (is_live) {
      has_wrong_ttl_ |= own.is_wrong;
      plan_.valid_until_ms = crdt::earlier_end(plan_.valid_until_ms, ttls.actual_ms());
    }
    // A collection that is alive only because of the selection is left alone, rather than deleted.
    plan_.has_outlived_key_ttl |= is_over(of_key.wanted_ms) && !is_over(of_key.actual_ms);
    if (is_over(own.wanted_ms) || is_over(of_key.wanted_ms)) {
      has_expired_ = true;
      return false;
    }
    // A selected TTL that has ended is as good as a delete.
    is_replaced_ |= !is_live && (own.is_wrong || of_key.is_wrong);
    plan_.has_wrong_key_ttl |= is_live && of_key.is_wrong;
    expiries_.add(own.expiries(is_live));
    plan_.key_expiries.add(of_key.expiries(is_live));
    return true;
  }

  // The value of the last write that is not selected, without increments.
  std::optional<Value> staying_value() {
    if (write_ == nullptr || !write_->has_value()) return std::nullopt;
    core::BytesView payload = write_->value;
    const auto own = ttl_of(item_, written_, written_.hlc);
    GenerationTtl of_key;
    if (!item_.is_string()) {
      const auto split = crdt::split_value(core::split_element(item_.value.key), payload);
      of_key = ttl_of(string_, split.generation.id, written_.hlc);
      payload = split.payload;
    }
    const bool is_live = !is_replaced_ && item_.value.at(now_) != nullptr &&
                         !is_over(own.actual_ms) && !is_over(of_key.actual_ms);
    if (!admit({own, of_key}, is_live)) return std::nullopt;
    plan_.is_refilled = !of_key.is_old && has_lasted();
    // Adding 0.0 turns a score of -0 into 0.
    if (type_ == crdt::Type::zset) return Value{.score = crdt::decode_score(payload) + 0.0};
    return Value{core::Bytes{payload}};
  }

  // Whether the item was there at `since`, and only the selection can have removed it.
  bool has_lasted() const {
    const auto is_later = [this](const Version& one) {
      return one.head.stamp.hlc > terms_.since() && !terms_.selects(one);
    };
    const auto ends_it = [&](const Version& one) {
      return is_later(one) && !one.head.is_live(now_.time_ms);
    };
    if (!string_.is_selected && !item_.is_selected) return false;
    // Someone else has since replaced the key, or removed the item.
    if (string_.value.last(is_later) || item_.value.last(ends_it)) return false;
    return read_item(string_, item_, Moment::at(terms_.since()), node_).value.has_value();
  }

  // A rule combines concurrent writes, so only the value of a cut can be restored.
  std::optional<Value> value_under_rule() {
    const auto look_at = [this](const VersionChain& chain) {
      for (const auto& one : chain.versions) {
        const auto& made = one.head.made();
        is_replaced_ |= selection_.has(made);
        // The value of the cut would also revert a later change that is not selected.
        for (const auto& change : {one.head.stamp, made}) {
          if (change.hlc > terms_.since() && !selection_.has(change)) leave(Outcome::changed_since);
        }
      }
      // The value of the cut includes its increments, which add_share() would count again.
      if (!item_.shares.empty()) leave(Outcome::not_kept);
      if (reason_to_leave_ == Outcome::unchanged &&
          may_be_downsampled(chain, selection_.since, node_.ledger))
        leave(Outcome::not_kept);
    };
    look_at(item_.value);
    std::ranges::for_each(item_.siblings, look_at);
    auto then = read_item(string_, item_, {terms_.since(), now_.time_ms}, node_).value;
    if (then) expiries_.of_all = then->expiry_ms;
    return then;
  }

  // The increments that the owner of a share had made by then.
  crdt::Tally added_at(const VersionChain& share, core::Cut cut) {
    const auto at = core::end_of(cut);
    crdt::Tally found;
    bool has_later = false;
    for (const auto& one : share.versions) {
      const auto added = one.has_value() ? share_in(share, one).added : crdt::Tally{};
      has_later |= added.last() > at;
      if (added.last() <= at) found = join(found, added);
    }
    // If the share was in use on both sides of the cut, only its version at the cut divides them.
    const bool spans_cut = has_later && share.versions.front().head.stamp.hlc <= at;
    if (spans_cut && (found == crdt::Tally{} || may_be_downsampled(share, cut, node_.ledger))) {
      leave(Outcome::not_kept);
      is_replaced_ |= start_ == terms_.since();  // The missing version may show that.
    }
    return found;
  }

  // Numbers are set, not decremented. The undo takes a share up to its last selected increment, and
  // moves the taken increments that stay into the value. That value does not depend on later
  // increments, so two hosts that run the same undo write the same.
  //
  // The increments of a share, in their order:
  //
  //   replaced │ move │ selected │ move │ are left
  //          from   first      last   up_to
  void add_share(const VersionChain& chain) {
    const auto key = core::split_element(chain.key);
    const auto& begun = chain.versions.front().head.stamp;
    const auto then = share_at(chain, start_);
    const auto all = share_at(chain, ever);
    const auto& from = then.taken;
    const auto written = (then.has_gain() ? then : all).added.last();
    Ttls ttls;
    if (has_own_ttl()) ttls.own = ttl_of(item_, key.first_generation(), written);
    if (!item_.is_string()) ttls.of_key = ttl_of(string_, key.generation().id, written);
    const bool has_gain = chain.at(now_) != nullptr && all.has_gain();
    // Only present TTL records count: clients read a share that has arrived after their purge.
    const bool is_live = has_gain && !is_over(item_.end_of(key.first_generation(), now_)) &&
                         (item_.is_string() || !is_over(string_.end_of(key.generation().id, now_)));

    if (!is_live) {
      // That write may be an earlier undo, which has moved these increments into its value.
      if (precedes_write(begun) && crdt::is_over(ttls.actual_ms(), start_.ms())) return;
      // The increments would have expired without the selection, too.
      if (is_over(ttls.wanted_ms())) {
        if (all.added != from) admit(ttls, false);
        return;
      }
    }
    const bool was_taken_since = all.taken != from;
    if (!is_start_certain(chain, then, is_live, was_taken_since)) leave(Outcome::not_kept);

    // Only its owner adds to a share, so its selected increments are consecutive.
    auto first = from;
    auto last = from;
    if (selection_.has(begun.origin) && start_ <= core::end_of(selection_.until)) {
      first = join(from, added_at(chain, selection_.since));
      last = join(from, added_at(chain, selection_.until));
      if (is_live && counts_selected(chain, all, first, last)) has_wrong_increments_ = true;
    }
    // A counter that is alive only because of the selection is left alone.
    const bool has_staying = first != from || !last.includes(all.added);
    if (has_staying && !admit(ttls, is_live)) return leave(Outcome::expired);
    // A host that withdraws its increments from a key of another type writes nothing else.
    const auto is_selected_change = [this](const Version& one) {
      return one.head.made().hlc > start_ && selection_.has(one.head.made());
    };
    if (was_taken_since && chain.last(is_selected_change)) is_replaced_ = true;

    if (first == last) first = last = from;  // None is selected, so none moves on that account.
    // Nobody reads a share that has ended, so all of its increments that stay must move.
    const auto up_to = is_live ? join(last, all.taken) : all.added;
    moved_.add(from, first);
    moved_.add(last, up_to);
    left_.add(up_to, all.added);
    // Even an ended share is taken, or it would count twice if its generation ran again.
    if (has_gain && !all.taken.includes(up_to) &&
        (is_live || core::holds(core::Guard::undo_takes_ended)))
      restore_.takes.push_back({chain.key, begun, up_to});
    if (is_live && has_own_ttl() &&
        !std::ranges::contains(live_generations_, key.first_generation()))
      live_generations_.push_back(key.first_generation());
  }

  // Whether the write that stays was made after `since`, when this share had already begun.
  bool precedes_write(const core::Stamp& begun) const {
    return start_ > terms_.since() && begun.hlc <= written_.hlc;
  }

  // Whether the history shows which increments had been replaced at the start. `then` is the share
  // at that time.
  bool is_start_certain(const VersionChain& share, const crdt::Share& then, bool is_live,
                        bool was_taken_since) const {
    const auto& begun = share.versions.front().head.stamp;
    const auto* const at_start = share.at(Moment::at(start_));
    if (precedes_write(begun)) {
      // The reset that came with that write shows exactly what it has replaced.
      const bool has_its_reset = at_start && at_start->has_value() && !then.has_gain() &&
                                 at_start->head.made().origin == written_.origin &&
                                 at_start->head.made().hlc.ms() == start_.ms();
      if (has_its_reset) return true;
      // Without it, that write may or may not have replaced the increments that no longer count.
      if (was_taken_since) return false;
      return is_live || !then.has_gain();
    }
    if (begun.hlc > terms_.since()) return true;   // It did not exist yet.
    if (is_live && !was_taken_since) return true;  // The present version shows it.
    return at_start && !may_be_downsampled(share, selection_.since, node_.ledger);
  }

  // Whether clients may still read some of the selected increments, those from `first` to `last`.
  bool counts_selected(const VersionChain& share, const crdt::Share& all, const crdt::Tally& first,
                       const crdt::Tally& last) const {
    if (!join(first, all.taken).includes(last)) return true;
    // The selection has begun the share, but no version from that period is kept.
    if (selection_.has(share.versions.front().head.stamp) && last == crdt::Tally{}) return true;
    return may_hide_selected(share, terms_);
  }

  // Whether this write should be restored rather than `write_`.
  bool is_later_staying(const core::Stamp& write) const {
    return write > written_ && !selection_.has(write);
  }

  // Whether this version is evidence of a write that stays, but that the history does not have.
  bool hides_write(const Version& one) const {
    const auto& stamp = one.head.stamp;
    if (one.head.tombstone || stamp < written_) return false;
    if (stamp == written_) return write_ == nullptr;  // Only its amendment is known.
    // Under load, a context may be all that is left of a write.
    const auto is_gone = [this](const core::Stamp& seen) {
      return seen.hlc > start_ && is_later_staying(seen);
    };
    if (was_under_load(stamp) && std::ranges::any_of(one.context, is_gone)) return true;
    // The write stays, but only a selected amendment of it is known.
    if (is_later_staying(stamp)) return true;
    // A host that joins brings its writes along without the earlier values.
    return write_ == nullptr && !node_.members.empty() &&
           !std::ranges::binary_search(node_.members, stamp.origin);
  }

  bool was_under_load(const core::Stamp& write) const {
    return node_.ledger.step_at(core::cut_of(write.hlc)) > 1;
  }

  // Whether the write to restore may be another one than `write_`, or its value is gone.
  bool is_missing_write() const {
    const auto stays = [this](const core::Stamp& write) { return is_later_staying(write); };
    if (std::ranges::any_of(item_.value.missed, stays)) return true;  // It never arrived here.
    if (item_.value.last([this](const Version& one) { return hides_write(one); })) return true;
    // Only the head of the write is known. Normally that counts as a delete, but not if its row
    // has lost the value, or may have been skipped.
    const bool is_only_head =
        write_ != nullptr && !write_->has_value() && write_->head.is_live(now_.time_ms);
    if (is_only_head && (write_->has_lost_value() || was_under_load(written_))) return true;
    // Unless a later write stays, the undo relies on the version at `since`.
    if (start_ != terms_.since()) return false;
    if (may_be_downsampled(item_.value, selection_.since, node_.ledger)) return true;
    return read_item(string_, item_, {start_, now_.time_ms}, node_).is_unknown;
  }

  // Workers end a job with LREM or LTRIM as well as with a pop. So every tombstone of an item
  // counts, except those with which a large copy replaces the list.
  bool is_popped() const {
    const auto* const last =
        item_.value.last([](const Version& one) { return one.source != Version::Source::floor; });
    if (type_ != crdt::Type::list || last == nullptr || !last->head.tombstone) return false;
    const auto& removed = last->head.stamp;
    return std::ranges::none_of(string_.value.versions, [&](const Version& base) {
      const auto& head = base.head;
      return head.kind == core::ChangeKind::replacement && head.stamp.origin == removed.origin &&
             head.stamp < removed && removed < head.amended;
    });
  }

  const Item& string_;
  const Item& item_;
  const UndoTerms& terms_;
  const Selection& selection_ = terms_.selection;
  const Circumstances& node_ = terms_.node;
  const Moment now_ = Moment::present(node_);
  const crdt::Type type_ = item_.type();
  const ItemReading present_ = read_item(string_, item_, now_, node_);

  const Version* write_;  // The last version that is not selected. Null: none is above the floor.
  core::Stamp written_;   // Its stamp, or that floor.
  core::Hlc start_;       // The item was right then: at `since`, or at that write if it is later.

  // What the selection has done to the item. Without any of these, the item stays.
  bool is_replaced_;  // By a write, a delete, or a TTL that has ended.
  bool has_wrong_increments_ = false;
  bool has_wrong_ttl_ = false;

  Outcome reason_to_leave_ = Outcome::unchanged;
  bool has_expired_ = false;  // Some earlier data do not come back for that reason.
  Expiries expiries_;
  Increments moved_;
  Increments left_;
  std::vector<core::Stamp> live_generations_;  // Of the shares.
  Restore restore_;
  ItemPlan plan_;
};

}

void Expiries::add(const Expiries& other) {
  *this = {crdt::later_end(of_all, other.of_all), crdt::later_end(of_old, other.of_old),
           crdt::later_end(of_lasting, other.of_lasting), crdt::later_end(of_gone, other.of_gone),
           std::min(oldest_gone, other.oldest_gone)};
}

std::uint64_t Expiries::common(const Version* later, std::uint64_t now_ms) const {
  if (later != nullptr) {
    const auto& head = later->head;
    // A later command that stays decides, but must not cut short old data that clients still read.
    if (!head.is_expired(now_ms)) return crdt::later_end(head.expiry_ms, of_lasting);
    // It has passed, and would have ended the data that was written before it.
    if (oldest_gone < head.made().hlc) return head.expiry_ms;
  }
  if (!core::holds(core::Guard::undo_ttl_of_recreated)) return of_all;
  // The old generations come first: a key that was created again may have lost its TTL that way.
  if (of_old != none) return of_old;
  return of_gone != none ? of_gone : of_all;
}

const Version* later_ttl(const Item& owner, crdt::Type type, const core::Stamp& written,
                         const UndoTerms& terms) {
  const bool is_of_collection = owner.is_string() && type != crdt::Type::string;
  const Version* command = nullptr;
  auto newest = written;
  std::vector<core::Stamp> creations;
  const auto look_at = [&](const Version& one, const core::Stamp& generation,
                           const core::Stamp& at) {
    if (one.head.kind == core::ChangeKind::creation) return creations.push_back(at);
    // A generation with an origin is that of one value, and its TTL applies to nothing else.
    const bool is_of_other_value = generation.origin && (is_of_collection || generation < written);
    if (at <= newest || is_of_other_value || terms.selection.has(at)) return;
    newest = at;
    command = &one;
  };
  for (const auto& one : owner.value.versions) {
    if (!one.head.tombstone) look_at(one, one.head.stamp, one.head.amended);
  }
  for (const auto& chain : owner.ttls) {
    const auto generation = core::split_element(chain.key).first_generation();
    for (const auto& one : chain.versions) look_at(one, generation, one.head.stamp);
  }
  if (command == nullptr || newest.hlc <= terms.since()) return nullptr;

  // Creating the key again removes a TTL that is still running.
  const auto ends_ttl = [&](const core::Stamp& creation) {
    if (creation <= newest || command->head.is_expired(creation.hlc.ms())) return false;
    // After a selected SET or DEL, a creation does not show that the key had ended by right.
    return !owner.value.last(
        [&](const Version& one) { return newest < one.head.stamp && one.head.stamp < creation; });
  };
  return std::ranges::any_of(creations, ends_ttl) ? nullptr : command;
}

bool may_hide_selected(const VersionChain& share, const UndoTerms& terms) {
  const auto& selection = terms.selection;
  const auto& begun = share.versions.front().head.stamp;
  const auto until = core::end_of(selection.until);
  if (!selection.has(begun.origin) || begun.hlc > until) return false;  // None can be selected.
  if (!may_be_downsampled(share, selection.until, terms.node.ledger)) return false;
  // The increments that still count may lie on both sides of the selection's end.
  const auto all = share_at(share, ever);
  return all.taken.last() <= until && until < all.added.last();
}

ItemPlan plan_item(const Item& string, const Item& item, const UndoTerms& terms) {
  return ItemPlanner{string, item, terms}.plan();
}

}
