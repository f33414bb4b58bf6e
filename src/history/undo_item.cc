#include "history/undo_item.h"

#include <algorithm>
#include <ranges>
#include <span>

#include "core/guards.h"
#include "history/limits.h"
#include "types/generations.h"

namespace starling::history {
namespace {

using types::Tally;

constexpr core::Hlc ever = core::end_of(Ledger::never);

// Under load, versions between two young ones may have left no row. One of them may be that of
// `cut`.
bool may_skip_versions(const Version& earlier, const Version& next, core::Cut cut,
                       const Ledger& ledger) {
  const auto made = earlier.head.made().hlc;
  const bool is_young = made.ms() + limits::young_ms > next.head.made().hlc.ms();
  return is_young && !next.head.tombstone && !next.head.is_reset() && made <= core::end_of(cut) &&
         !ledger.has_rows_of(cut, {}) && ledger.step_at(core::cut_of(next.head.made().hlc)) > 1;
}

// The step may grow among these cuts, so a multiple of the first step need not be kept.
bool has_kept_cut(const Cuts& cuts, const Ledger& ledger) {
  if (ledger.family_of(cuts) != ports::Family::seconds) return true;
  for (auto cut = cuts.first; cut < cuts.end;) {
    const auto step = ledger.step_at(cut);
    if (cut.second % step == 0) return true;
    cut.second += step - cut.second % step;
  }
  return false;
}

// The increments that an undo has collected from the shares of one item.
struct Increments {
  types::Amount amount{};
  bool has_any = false;

  void add(const Tally& from, const Tally& to) {
    if (from.includes(to)) return;
    amount = amount + difference(join(from, to), from);
    has_any = true;
  }

  void add_to(std::optional<Value>& value, types::Type type) const {
    if (!has_any) return;
    if (!value) value = Value{type == types::Type::zset ? "" : "0"};
    if (type == types::Type::zset) {
      value->score += amount.score;
    } else if (auto sum = types::sum_of(value->text, amount.decimal)) {
      value->text = *std::move(sum);
    }
  }
};

// The versions of one share. It has at least one, and all have the same stamp.
struct ShareVersions {
  const Place& place;
  std::span<const Version> versions = place.versions;

  const core::Stamp& stamp() const { return versions.front().head.stamp; }
  bool is_present() const {
    return std::ranges::contains(versions, Version::Source::present, &Version::source);
  }

  // The first increment, and the first known one after each reset.
  std::vector<core::Stamp> beginnings() const {
    std::vector found{stamp()};
    for (const auto& [before, one] : versions | std::views::pairwise) {
      if (before.head.is_reset() && !one.head.is_reset()) found.push_back(one.head.made());
    }
    return found;
  }

  types::Share joined(core::Hlc up_to) const {
    types::Share share;
    for (const auto& one : versions) {
      if (one.has_value() && one.head.made().hlc <= up_to)
        share = types::join(share, share_in(place, one));
    }
    return share;
  }

  // The increments that are known to have been made by then.
  Tally sum_at(core::Hlc at) const {
    Tally found;
    for (const auto& one : versions) {
      const auto share = one.has_value() ? share_in(place, one) : types::Share{};
      if (share.added.last() <= at) found = join(found, share.added);
    }
    return found;
  }

  // False: the version of that time has no row.
  bool is_known_at(core::Cut cut, const Ledger& ledger) const {
    const auto at = core::end_of(cut);
    if (stamp().hlc > at) return true;
    if (versions.back().has_value() && sum_at(at) == sum_at(ever)) return true;
    const auto next = std::ranges::find_if(
        versions, [&](const Version& one) { return one.head.made().hlc > at; });
    if (next == versions.end() || next == versions.begin()) return next == versions.end();
    if (!next[-1].has_value()) return next[-1].head.is_reset();
    return !may_skip_versions(next[-1], *next, cut, ledger);
  }

  // The change that has taken the whole sum; none: there is a gain.
  std::optional<core::Stamp> closed_by() const {
    if (versions.back().has_value() && joined(ever).has_gain()) return std::nullopt;
    return versions.back().head.made();
  }
};

class ItemPlanner {
 public:
  // `only_delete`: if set, the selected writes and increments before this delete stay.
  ItemPlanner(const Item& string, const Item& item, const std::optional<Lifetime>& collection,
              const UndoTerms& terms, const Version* only_delete = nullptr)
      : string_{string},
        item_{item},
        collection_{collection},
        terms_{terms},
        keeps_increments_{only_delete != nullptr} {
    if (only_delete != nullptr) {
      write_ = item.value.last([&](const Version& one) {
        return !terms.selects(one) || (one.has_value() && one.head.stamp < only_delete->head.stamp);
      });
    }
    const auto* const floor = terms.staying(string.value);
    if (stamp_of(floor) > stamp_of(write_)) write_ = nullptr;
    // A call that deletes a key and writes it again takes the shares last, up to its second stamp.
    const auto cleared = floor && floor->head.tombstone ? floor->head.made() : stamp_of(floor);
    reset_ = write_ ? write_->head.stamp : cleared;
    start_ = std::max({terms.since(), reset_.hlc, cleared.hlc});
    for (const auto& place : item.shares) {
      if (!place.versions.empty()) shares_.push_back({place});
    }
  }

  ItemPlan plan() && {
    if (is_interrupted()) replay_ttls();
    auto value = has_siblings() ? value_of_siblings() : staying_value();
    if (value) last_end_ms_ = value->expiry_ms;
    for (const auto& share : shares_) add(share);
    taken_.add_to(value, type_);

    auto& restore = plan_.restore;
    restore.key = item_.value.key;
    if (!item_.value.versions.empty()) restore.seen = item_.value.versions.back().head;
    restore.expiry_ms = lifetime_ ? lifetime_->end_ms : last_end_ms_;
    if (value)
      restore.payload =
          type_ == types::Type::zset ? types::encode_score(value->score) : value->text;
    left_.add_to(value, type_);
    if (value) value->expiry_ms = restore.expiry_ms;
    plan_.wanted = std::move(value);
    plan_.is_unknown |= lacks_versions();
    return std::move(plan_);
  }

 private:
  bool has_own_ttl() const { return type_ <= types::Type::hash; }

  // Selected changes may have ended the item, or changed its TTL.
  bool is_interrupted() const {
    const auto is_selected = [this](const Version& one) {
      return terms_.selects(one) && (write_ == nullptr || one.head > write_->head) &&
             one.head.made() > reset_;
    };
    const auto has_selected_ttl = [this](const Place& place) {
      return place.last([this](const Version& one) {
        return one.head.stamp.hlc > start_ && selection_.has(one.head.stamp);
      }) != nullptr;
    };
    return has_own_ttl() &&
           (collection_ || item_.value.last(is_selected) || string_.value.last(is_selected) ||
            (!shares_.empty() && std::ranges::any_of(item_.ttls, has_selected_ttl)));
  }

  void replay_ttls() {
    const auto first = read_item(string_, item_, Moment::at(start_), node_).value;
    lifetime_ = {first ? first->expiry_ms : 0};
    // A field that was written into an ended generation is not read, but has its own TTL.
    const auto* const hidden =
        first || write_ == nullptr ? nullptr : item_.value.at(Moment::at(start_));
    if (hidden != nullptr && hidden->head.stamp.hlc == start_ && hidden->head.is_live(start_.ms()))
      lifetime_ = {hidden->head.expiry_ms};
    // A concurrent write with the same clock reading is read at the start, too.
    if (write_ != nullptr && stamp_of(item_.value.at(Moment::at(start_))) > reset_)
      lifetime_ = {write_->has_value() ? write_->head.expiry_ms : 0};
    std::vector<TtlCommand> commands;
    const Version* before = nullptr;
    for (const auto& one : item_.value.versions) {
      const auto& head = one.head;
      if (head.stamp >= reset_ && !head.tombstone && head.amended.hlc > start_ &&
          !selection_.has(head.amended)) {
        commands.push_back({.at = head.amended.hlc,
                            .end_ms = head.expiry_ms,
                            .prolongs = &one == write_ || (stamp_of(before) == head.stamp &&
                                                           !selection_.has(before->head.made()))});
      }
      before = &one;
    }
    // The last staying amendment of the value wins over earlier TTLs, even if one of these had
    // ended.
    if (write_ != nullptr && write_->has_value() && shares_.empty())
      std::erase_if(commands,
                    [this](const TtlCommand& one) { return one.at < write_->head.amended.hlc; });
    // Other TTL records are those of a collection.
    for (const auto& place : item_.ttls) {
      const auto generation = core::split_element(place.key).first_generation();
      const auto begin =
          item_.is_string()
              ? core::encode_field_ttl(
                    core::encode_element(item_.value.key, core::Kind::number, {}), generation)
              : place.key;
      const auto share = std::ranges::lower_bound(item_.shares, begin, {}, &Place::key);
      if (share != item_.shares.end() && share->key.starts_with(begin))
        add_ttl_commands(place, start_, selection_, commands);
    }

    // The TTL of a field ends with its key.
    if (collection_ && collection_->expired_at > start_)
      commands.push_back({collection_->expired_at, 0});
    std::vector<core::Hlc> writes;  // That stay.
    if (first || (write_ && write_->head.stamp.hlc > terms_.since() && !write_->head.tombstone))
      writes.push_back(start_);
    for (const auto& share : shares_) {
      for (const auto& begun : share.beginnings()) {
        if (begun.hlc > start_ && !selection_.has(begun)) writes.push_back(begun.hlc);
      }
    }
    std::ranges::sort(writes);
    lifetime_->replay(std::move(commands), node_, [&](const TtlCommand& command) {
      const auto write = std::ranges::lower_bound(writes, lifetime_->expired_at);
      const bool is_absent = write == writes.end() || *write > command.at;
      return is_absent || (!command.is_selected && !command.is_creation);
    });
  }

  // The generation had ended at the start. Only selected TTLs, from a host that had not heard of
  // that, have followed.
  bool is_revived(const Item& owner, const core::Stamp& generation) const {
    const auto then = Moment::at(start_);
    if (!types::is_over(owner.end_of(generation, then), then.time_ms)) return false;
    const auto place =
        std::ranges::lower_bound(owner.ttls, owner.ttl_key(generation), {}, &Place::key);
    return place != owner.ttls.end() && terms_.staying(*place) == owner.ttl_of(generation, then);
  }

  // The generation of `owner` has ended, and would have without the selected changes.
  bool has_ended_anyway(const Item& owner, const core::Stamp& generation, bool is_replayed) const {
    const auto then = Moment::at(start_);
    const Moment last{ever, now_.time_ms};
    if (is_revived(owner, generation)) return true;
    if (!types::is_over(owner.end_of(generation, last), now_.time_ms)) return false;
    if (!is_replayed || types::is_over(owner.end_of(generation, then), then.time_ms)) return true;
    // The replay decides on the generation of a value, whose TTL a later value may have taken over.
    // It cannot if that value has expired and left no row.
    const auto is_its_value = [&](const Version& one) { return one.head.stamp == generation; };
    const auto& ttl = owner.ttl_of(generation, last)->head.stamp;
    const bool is_forgotten = ttl.hlc <= start_ && !owner.value.last(is_its_value);
    return (!generation.origin || is_forgotten) && !selection_.has(ttl);
  }

  // A selected change has ended the share while its TTL was running. Later renewals have then gone
  // to another generation, so only their replay tells whether it would have expired.
  bool was_cut_short(const ShareVersions& share) const {
    if (!lifetime_) return false;
    const auto key = core::split_element(share.place.key);
    const Moment last{ever, now_.time_ms};
    auto ended_by = share.closed_by();
    if (!ended_by && !item_.is_string()) {
      const auto* const ttl = string_.ttl_of(key.generation().id, last);
      if (ttl != nullptr && ttl->head.is_expired(now_.time_ms)) ended_by = ttl->head.stamp;
    }
    return ended_by && ended_by->hlc > start_ && selection_.has(*ended_by) &&
           !is_revived(item_, key.first_generation()) &&
           !types::is_over(item_.end_of(key.first_generation(), last), ended_by->hlc.ms());
  }

  // What was written before would have expired.
  core::Hlc expired_at() const {
    return std::max(lifetime_ ? lifetime_->expired_at : core::Hlc{},
                    collection_ ? collection_->expired_at : core::Hlc{});
  }

  std::optional<Value> staying_value() {
    if (write_ == nullptr || !write_->has_value()) return std::nullopt;
    const auto& head = write_->head;
    if (head.stamp.hlc < expired_at() || head.is_expired(lifetime_ ? start_.ms() : now_.time_ms))
      return std::nullopt;
    core::BytesView payload = write_->value;
    if (!item_.is_string()) {
      const auto split = types::split_value(core::split_element(item_.value.key), payload);
      // Its writer had not heard of the selected TTL that has ended its generation.
      const bool is_unaware =
          collection_ &&
          selection_.has(stamp_of(string_.ttl_of(split.generation.id, Moment::at(start_)))) &&
          selection_.has(stamp_of(string_.ttl_of(split.generation.id, {ever, now_.time_ms})));
      if (!is_unaware && has_ended_anyway(string_, split.generation.id, collection_.has_value()))
        return std::nullopt;
      payload = split.payload;
    }
    plan_.newest = item_.is_string() ? rank_of_string : head.stamp;
    if (type_ == types::Type::zset) return Value{.score = types::decode_score(payload) + 0.0};
    return Value{core::Bytes{payload}, 0, has_own_ttl() ? head.expiry_ms : 0};
  }

  // Concurrent writes that never met on this node have made no sibling, but count as such.
  bool has_siblings() const {
    const auto is_concurrent = [this](const Version& one) {
      return one.has_value() && one.head.stamp < write_->head.stamp &&
             !core::replaces(*write_, one.head.stamp);
    };
    return !item_.siblings.empty() ||
           (write_ != nullptr && core::is_ruled(*write_) && shares_.empty() &&
            item_.value.last(is_concurrent) != nullptr);
  }

  // A rule has combined concurrent writes, so only the value of a cut can be restored.
  std::optional<Value> value_of_siblings() {
    const auto has_staying_change = [this](const Place& place) {
      return place.last([this](const Version& one) {
        return one.head.made().hlc > terms_.since() && !selection_.has(one.head.made());
      }) != nullptr;
    };
    plan_.must_stay = !shares_.empty() || has_staying_change(item_.value) ||
                      std::ranges::any_of(item_.siblings, has_staying_change);
    auto then = read_item(string_, item_, {terms_.since(), now_.time_ms}, node_);
    lifetime_.reset();
    plan_.is_unknown |= then.is_unknown;
    plan_.newest = then.newest;
    return std::move(then.value);
  }

  // A write that stays has replaced all increments of the share.
  bool is_replaced(const ShareVersions& share) {
    const auto closer = share.closed_by();
    if (!closer || (closer->hlc > start_ && selection_.has(*closer))) return false;
    // That write is still on its way.
    plan_.must_stay |=
        closer->hlc > start_ && closer->origin != reset_.origin && share.is_present();
    return true;
  }

  // The sum that the last staying write has replaced. If another member has joined that take with a
  // concurrent increment, it arrives under the stamp of the increment. So it does if the owner
  // of the share has made that write, and has incremented within the same second.
  Tally replaced_sum(const ShareVersions& share) const {
    auto replaced = share.joined(start_).taken;
    auto known = replaced;
    for (const auto& one : share.versions | std::views::filter(&Version::has_value)) {
      const auto version = share_in(share.place, one);
      if (known.includes(version.taken)) continue;
      known = join(known, version.taken);
      const auto made = one.head.made().hlc;
      if (made != version.added.last() || version.taken.last() > reset_.hlc) continue;
      const auto may_have_taken = [&](const Version& write) {
        return write.head.stamp > reset_ &&
               (was_thinned(made) || core::cut_of(write.head.stamp.hlc) <= core::cut_of(made));
      };
      if (reset_.origin == share.stamp().origin ||
          (!item_.value.last(may_have_taken) && !string_.value.last(may_have_taken)))
        replaced = known;
    }
    return replaced;
  }

  // The increments of a share, in their order:   replaced │ go into the value │ are left
  //                                                      from              up_to
  void add(const ShareVersions& share) {
    if (is_replaced(share)) return;
    const auto key = core::split_element(share.place.key);
    const auto own = key.first_generation();
    const auto own_end_ms = has_own_ttl() ? item_.end_of(own, now_) : 0;
    const auto end_ms = types::earlier_end(own_end_ms, string_.end_of(key.generation().id, now_));
    const auto last = share.joined(ever);
    const bool has_gain = share.is_present() && last.has_gain();
    const bool is_live = has_gain && !types::is_over(end_ms, now_.time_ms);
    const auto all = share.sum_at(ever);
    if ((has_own_ttl() && has_ended_anyway(item_, own, lifetime_.has_value()) &&
         !was_cut_short(share)) ||
        (!item_.is_string() &&
         has_ended_anyway(string_, key.generation().id, collection_.has_value()))) {
      if (is_live) plan_.restore.takes.push_back({share.place.key, share.stamp(), all});
      return;
    }
    // Only an undo, or a concurrent write, leaves older increments alive. A second undo keeps them.
    const bool was_left = is_live && write_ != nullptr &&
                          reset_.hlc > std::max(core::end_of(selection_.until), expired_at());
    const auto from = join(replaced_sum(share), was_left ? Tally{} : share.sum_at(expired_at()));
    plan_.is_unknown |=
        share.place.is_abridged && share.stamp().hlc < expired_at() && expired_at() < all.last();

    auto before = from;  // The selected increments lie between these two.
    auto behind = from;
    if (selection_.has(share.stamp().origin) && !keeps_increments_) {
      const auto until = core::end_of(selection_.until);
      plan_.is_unknown |= !share.is_known_at(selection_.since, node_.ledger) ||
                          !share.is_known_at(selection_.until, node_.ledger);
      before = join(from, share.sum_at(terms_.since()));
      behind = join(from, share.sum_at(until));
      plan_.has_increments |= before != behind;
    }
    const auto up_to = is_live ? join(behind, last.taken) : all;
    taken_.add(from, before);
    taken_.add(behind, up_to);
    left_.add(up_to, all);
    if (const auto& stays = all != behind ? all : before; stays != from) {
      plan_.newest = std::max(plan_.newest, {stays.last(), share.stamp().origin});
      last_end_ms_ = types::later_end(last_end_ms_, own_end_ms);
    }

    if (has_gain && !last.taken.includes(up_to) &&
        (is_live || core::holds(core::Guard::undo_takes_ended))) {
      plan_.restore.takes.push_back({share.place.key, share.stamp(), up_to});
    }
    if (!is_live) return;
    plan_.valid_until_ms = types::earlier_end(plan_.valid_until_ms, end_ms);
    if (lifetime_ && own_end_ms != lifetime_->end_ms &&
        core::holds(core::Guard::undo_ttl_of_shares)) {
      auto& records = plan_.restore.ttl_records;
      if (auto place = item_.ttl_key(own); !std::ranges::contains(records, place))
        records.push_back(std::move(place));
    }
  }

  bool was_thinned(core::Hlc at) const { return node_.ledger.step_at(core::cut_of(at)) > 1; }

  // Another member has deleted the key while writes of a third one did not come here. The delete
  // has ended these before repair could bring them.
  bool was_deleted_in_gap() const {
    const auto is_in_gap = [this](const Version& base) {
      const auto& stamp = base.head.stamp;
      const auto cut = core::cut_of(stamp.hlc);
      return stamp > reset_ && stamp.origin != node_.self && selection_.has(stamp) &&
             std::ranges::any_of(node_.ledger.gaps, [&](const Gap& gap) {
               return gap.writer && !selection_.has(gap.writer) && gap.cuts.first <= cut &&
                      cut <= gap.cuts.end;
             });
    };
    return !item_.is_string() && string_.value.last(is_in_gap) != nullptr;
  }

  // Whether a version that stays, and is larger than `write_`, may be missing.
  bool lacks_versions() const {
    if (string_.is_damaged || item_.is_damaged ||
        (write_ && write_->has_lost_value() && write_->head.is_live(now_.time_ms)))
      return true;
    if (terms_.is_incomplete && (!shares_.empty() || !plan_.wanted)) return true;
    const auto stays = [this](const core::Stamp& write) {
      return write.origin && write > reset_ && !selection_.has(write);
    };
    if (std::ranges::any_of(item_.value.missed, stays) || was_deleted_in_gap()) return true;

    const auto& versions = item_.value.versions;
    // A delete shows nothing about the version before it, if it or that version has arrived late.
    const auto next = std::ranges::find_if(versions, [this](const Version& one) {
      return write_ ? &one > write_ && one.source != Version::Source::floor
                    : one.head.stamp > reset_ && !one.head.tombstone;
    });
    if (next == versions.end()) return false;
    for (const auto& one : std::span{next, versions.end()}) {
      if (stays(one.head.stamp) && !one.head.tombstone)
        return true;  // Only its amendment is known.
      if (one.head.tombstone || !was_thinned(one.head.stamp.hlc)) continue;
      if (std::ranges::any_of(one.context, [&](auto& seen) {
            return (write_ != nullptr || seen.hlc > start_) && stays(seen);
          }))
        return true;
    }
    if (write_ != nullptr) {
      if (!write_->has_value() && !write_->head.tombstone)
        return was_thinned(write_->head.made().hlc);
      // If both have arrived late, `next` has not replaced the write here, and proves nothing.
      const auto* const met = item_.value.last([&](const Version& one) {
        return one.head.stamp > next->head.stamp && one.head.stamp == write_->replaced_by;
      });
      return may_skip_versions(*write_, *next, selection_.since, node_.ledger) ||
             (met != nullptr && may_skip_versions(*write_, *met, selection_.since, node_.ledger));
    }
    // A host has brought this write along when it joined, without the earlier values.
    if (!node_.members.empty() &&
        !std::ranges::binary_search(node_.members, next->head.stamp.origin))
      return true;
    // An earlier value has a row only if a kept cut lies before its successor.
    const Cuts between{selection_.since, core::cut_of(next->head.stamp.hlc)};
    return start_ == terms_.since() && was_thinned(next->head.stamp.hlc) &&
           !has_kept_cut(between, node_.ledger);
  }

  const Item& string_;
  const Item& item_;
  const std::optional<Lifetime>& collection_;
  const UndoTerms& terms_;
  const bool keeps_increments_;
  const Selection& selection_ = terms_.selection;
  const Circumstances& node_ = terms_.node;
  const Moment now_ = Moment::present(node_);
  const types::Type type_ = item_.type();

  const Version* write_ = terms_.staying(item_.value);  // Null: there is none above the floor.
  core::Stamp reset_;  // The last write or delete that stays, of the item or of its key.
  core::Hlc start_;    // The item was right at this time.
  std::vector<ShareVersions> shares_;
  std::optional<Lifetime> lifetime_;  // None: the TTLs are right as they are.
  std::uint64_t last_end_ms_ = 1;     // Of the parts that stay.
  Increments taken_;                  // Increments that stay, but whose shares do not.
  Increments left_;
  ItemPlan plan_;
};

// Workers end a job with LREM or LTRIM as well as with a pop. So every tombstone of an item counts,
// except those with which a large copy replaces the list.
bool is_popped(const Item& string, const Item& item) {
  if (item.type() != types::Type::list) return false;
  const auto* const last =
      item.value.last([](const Version& one) { return one.source != Version::Source::floor; });
  if (last == nullptr || !last->head.tombstone) return false;
  const auto& removed = last->head.stamp;
  return string.value.last([&](const Version& base) {
    const auto& head = base.head;
    return head.kind == core::ChangeKind::replacement && head.stamp.origin == removed.origin &&
           head.stamp < removed && removed < head.amended;
  }) == nullptr;
}

}

// The copy of a value's TTL has the stamp of the command, and is amended by whoever has made it.
void add_ttl_commands(const Place& place, core::Hlc start, const Selection& selection,
                      std::vector<TtlCommand>& commands) {
  bool prolongs = false;
  for (const auto& one : place.versions) {
    const auto& head = one.head;
    const TtlCommand command{head.stamp.hlc, one.has_value() ? head.expiry_ms : 0,
                             selection.has(head.stamp),
                             head.tombstone && head.kind == core::ChangeKind::creation, prolongs};
    if (command.at > start) commands.push_back(command);
    prolongs = !command.is_selected && !command.is_creation;
  }
}

void Lifetime::replay(std::vector<TtlCommand> commands, const Circumstances& node,
                      core::FunctionRef<bool(const TtlCommand&)> count) {
  core::Hlc set_at;
  const auto pass_to = [&](core::Hlc time) {
    if (types::is_over(end_ms, time.ms()))
      *this = {0, std::max(set_at, core::Hlc::from_ms(end_ms))};
  };
  std::ranges::stable_sort(commands, {}, &TtlCommand::at);
  for (const auto& command : commands) {
    if (!command.prolongs) pass_to(command.at);
    if (!count(command)) continue;
    end_ms = command.end_ms;
    set_at = command.at;
  }
  pass_to(node.now);
}

ItemPlan plan_item(const Item& string, const Item& item, const std::optional<Lifetime>& collection,
                   const UndoTerms& terms) {
  auto exact = ItemPlanner{string, item, collection, terms}.plan();
  if (!terms.restores_popped && is_popped(string, item))
    return {.stays_popped = exact.wanted.has_value()};
  if (!exact.is_unknown || !terms.is_partial) return exact;
  const auto is_wrong_delete = [&](const Version& one) {
    return one.head.tombstone && terms.selects(one) &&
           terms.node.ledger.step_at(core::cut_of(one.head.stamp.hlc)) > 1;
  };
  const auto* const deleted = std::ranges::max(item.value.last(is_wrong_delete),
                                               string.value.last(is_wrong_delete), {}, stamp_of);
  return deleted == nullptr ? exact : ItemPlanner{string, item, collection, terms, deleted}.plan();
}

}
