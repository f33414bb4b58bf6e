// The laws that TypeBook applies to the commands of one key.

#include <algorithm>
#include <array>
#include <bit>
#include <format>

#include "sim/type_book.h"

namespace starling::sim {
namespace {

using Act = Command::Act;
using crdt::Type;

// In the order in which they are tried.
constexpr std::array typed_exemptions{Exemption::hidden_type,
                                      Exemption::field_stays_expired,
                                      Exemption::offline_change_listed,
                                      Exemption::counter_ttl_listed,
                                      Exemption::outlives_purged_delete,
                                      Exemption::corrupt_record,
                                      Exemption::ttl_from_outside,
                                      Exemption::rescue_list,
                                      Exemption::lost_disk,
                                      Exemption::removed_outside,
                                      Exemption::write_before_catching_up,
                                      Exemption::expired_by_wrong_clock,
                                      Exemption::ttl_of_whole_key};

}

KeyView view_after(const Command& command, const CommandResult& result) {
  const auto& [type, name] = command.item;
  auto view = result.before;
  if (command.act == Act::put && type == Type::string) view = {};
  if (command.amount != 0) {
    view.type = type;
    auto& value = view.values[name];
    if (type != Type::set) value = command.amount + (command.act == Act::add ? value : 0);
  }
  if (command.act == Act::add) return view;
  const bool is_gone = command.act == Act::erase || result.end_ms <= result.now_ms;
  if (type == Type::string) {
    view.end_ms = result.end_ms;
    return is_gone ? KeyView{} : view;
  }
  view.field_ends.erase(name);
  if (is_gone) {
    view.values.erase(name);
  } else if (result.end_ms != no_end) {
    view.field_ends[name] = result.end_ms;
  }
  return view.values.empty() ? KeyView{} : view;
}

bool TypeBook::Key::has_two_types() const {
  std::set<Type> written;
  for (const auto& entry : entries) {
    if (entry.has_run && entry.amount != 0) written.insert(entry.item.type);
  }
  return written.size() > 1;
}

// Which TTLs can hold for each write, among those of the key or those of one field.
//
// A write *creates* if its host read nothing, or if it is a SET. Any other write shares the TTL of
// something that its host read, and so goes back to one of some creations: its *origins*. A TTL
// command certainly reaches what its host read, and perhaps all that has a common origin with that.
// Creations are *kin* if they may count as one: they fall into one second, or one takes over a TTL
// that still runs. Of the commands that reach a write, the last one holds.
class TypeBook::Ttls {
 public:
  struct End {
    const Entry* command;  // Null: no command may have given a TTL.
    std::uint64_t ms;
  };
  struct Options {
    bool may_hide;          // Hosts may have held more than they read.
    bool may_reach_unread;  // The same, but only for TTL commands: no write escapes a TTL that way.
    bool may_stray;         // See Entry::is_stray.
    std::function<bool(const Entry&)> is_certain;
  };

  // `scope`: a field, or the key itself.
  Ttls(const Key& key, Item scope, const Options& options)
      : key_{key},
        scope_{std::move(scope)},
        may_hide_{options.may_hide},
        may_reach_unread_{options.may_reach_unread} {
    for (const auto& entry : key.entries) {
      if (!entry.has_run || entry.amount == 0 || (!is_of_key() && entry.item != scope_)) continue;
      writes_.push_back(&entry);
      all_ |= entry.amount;
      if (sets_value(entry)) {
        values_ |= entry.amount;
      } else if (options.may_stray && entry.is_stray()) {
        strays_ |= entry.amount;
        changes_.push_back({{&entry, reported_after(entry)}, entry.amount});
      }
    }
    for (const auto* write : writes_) origins_of(write->amount);
    for (const auto& entry : key.entries) {
      if (!entry.has_run) continue;
      if (sets_value(entry)) {
        changes_.push_back({{&entry, entry.end_ms},
                            entry.amount,
                            options.is_certain(entry) ? entry.amount : 0,
                            entry.amount});
      } else if (entry.act == Act::expire && entry.item == scope_) {
        add_command(entry, options.is_certain(entry));
      } else if ((entry.amount & all_) != 0 && creates(entry)) {
        add_creation(entry);
      }
    }
  }

  std::vector<End> ends_of(const Entry& write) const {
    std::vector<End> ends;
    for (const auto* origin : writes_) {
      if ((origins_[index_of(write)] & origin->amount) == 0) continue;
      const Entry* last = nullptr;
      for (const auto& change : changes_) {
        if (reaches(change, write, *origin) &&
            (last == nullptr || is_before(*last, *change.command)))
          last = change.command;
      }
      if (last == nullptr) ends.push_back({nullptr, no_end});
      for (const auto& change : changes_) {
        if ((change.origins & kin_of(*origin)) == 0 || is_outlasted(change, write)) continue;
        if (last == nullptr || !is_before(*change.command, *last)) ends.push_back(change);
      }
    }
    return ends;
  }

  // Some host may have taken the write for expired at that time.
  bool may_seem_ended(const Entry& write, std::uint64_t now_ms) const {
    Writes kin = 0;
    for (const auto* origin : writes_) {
      if ((origins_[index_of(write)] & origin->amount) != 0) kin |= kin_of(*origin);
    }
    return std::ranges::any_of(changes_, [&](const Change& change) {
      return change.ms <= now_ms && (change.origins & kin) != 0;
    });
  }

 private:
  struct Change : End {
    Writes origins = 0;          // That it may reach.
    Writes certain_origins = 0;  // That it does reach.
    Writes certain_writes = 0;
  };

  static std::size_t index_of(const Entry& write) {
    return static_cast<std::size_t>(std::countr_zero(write.amount));
  }
  // A command has several stamps, so those of two hosts in one millisecond have no order.
  static bool is_before(const Entry& a, const Entry& b) {
    if (a.call == b.call) return a.number < b.number;
    if (!a.stamp || !b.stamp) return false;
    return a.host == b.host ? a.made < b.made : a.made.hlc.ms() < b.made.hlc.ms();
  }

  bool is_of_key() const { return scope_ == Item{}; }
  bool sets_value(const Entry& entry) const {
    return entry.act == Act::put && entry.item == scope_;
  }
  bool creates(const Entry& write) const {
    return sets_value(write) || (write.maybe_visible & all_) == 0;
  }
  Writes kin_of(const Entry& origin) const { return kin_[index_of(origin)] | origin.amount; }
  Writes read_by(const Entry& command) const {
    const bool may_hold_more = may_hide_ || (may_reach_unread_ && command.act == Act::expire);
    return command.maybe_visible | (may_hold_more ? command.heard_of : 0);
  }

  Writes origins_of(Writes writes) {
    Writes all = 0;
    for (const auto* write : writes_) {
      if ((writes & write->amount) == 0) continue;
      auto& origins = origins_[index_of(*write)];
      if (origins == 0) {
        origins = creates(*write) ? write->amount : write->amount & strays_;
        if (!sets_value(*write)) origins |= origins_of(read_by(*write));
      }
      all |= origins;
    }
    return all;
  }

  void add_command(const Entry& command, bool is_certain) {
    Change change{{&command, command.end_ms}, origins_of(read_by(command))};
    change.certain_writes = is_certain ? command.visible : 0;
    if (!is_certain) uncertain_.push_back(&command);
    for (const auto* write : writes_) {
      const auto origins = origins_[index_of(*write)];
      if ((change.certain_writes & write->amount) != 0 && std::has_single_bit(origins))
        change.certain_origins |= origins;
    }
    changes_.push_back(change);
  }

  void add_creation(const Entry& write) {
    Writes taken_over = 0;
    bool gets_ttl = false;
    for (const auto& other : key_.entries) {
      if (!is_of_key() || !other.has_run || other.act != Act::expire || other.item != scope_)
        continue;
      gets_ttl |= other.call == write.call;
      if (write.ttls_heard_of.contains(other.number) && other.end_ms != no_end &&
          other.end_ms > write.now_ms) {
        taken_over |= origins_of(read_by(other)) & ~values_;
      }
    }
    if (taken_over != 0 && !gets_ttl) changes_.push_back({{&write, no_end}, taken_over});
    const auto second_of = [](const Entry& one) {
      return (one.stamp ? one.made.hlc.ms() : one.now_ms) / 1000;
    };
    Writes kin = 0;
    for (const auto* other : writes_) {
      const bool is_simultaneous =
          creates(*other) && !sets_value(*other) && second_of(*other) == second_of(write);
      if (is_simultaneous || (taken_over & other->amount) != 0) kin |= kin_of(*other);
    }
    for (const auto* other : writes_) {
      if ((kin & other->amount) != 0) kin_[index_of(*other)] = kin;
    }
  }

  // If the write goes back to this origin. A host leaves the TTL of a value alone until it has it.
  bool reaches(const Change& change, const Entry& write, const Entry& origin) const {
    if ((origin.amount & values_ & ~change.certain_writes & ~change.command->held) != 0)
      return false;
    return (change.certain_writes & write.amount) != 0 ||
           (change.certain_origins & origin.amount) != 0;
  }

  // The host of the write knew this TTL, and reported a longer one that is certain.
  bool is_outlasted(const Change& change, const Entry& write) const {
    const auto is_held = [&](const Entry* one) { return write.ttls_held.contains(one->number); };
    return is_held(change.command) && change.ms < reported_after(write) &&
           std::ranges::none_of(uncertain_, is_held) &&
           !has_overtaken_replacement(*change.command, write);
  }
  // The host of the write still read a value that was already replaced where the TTL was set.
  // That value's own TTL holds until the replacement arrives.
  bool has_overtaken_replacement(const Entry& ttl, const Entry& write) const {
    return std::ranges::any_of(writes_, [&](const Entry* value) {
      return (value->amount & values_ & write.visible) != 0 && value->stamp &&
             *value->stamp < ttl.known;
    });
  }
  std::uint64_t reported_after(const Entry& write) const {
    return is_of_key() ? write.after.end_ms : write.after.end_of(scope_.name);
  }

  const Key& key_;
  const Item scope_;
  const bool may_hide_;
  const bool may_reach_unread_;
  std::vector<const Entry*> writes_;
  std::vector<const Entry*> uncertain_;  // TTL commands that may have been lost or set aside.
  Writes all_ = 0;
  Writes strays_ = 0;
  Writes values_ = 0;  // SETs of the key, or of the field.
  std::array<Writes, writes_of_key_max> origins_{};
  std::array<Writes, writes_of_key_max> kin_{};
  std::vector<Change> changes_;
};

class TypeBook::Judge {
 public:
  // `latest_ms`: the latest time that any clock has shown.
  Judge(const Key& key, std::uint64_t now_ms, std::uint64_t latest_ms,
        std::span<const Exemption> granted)
      : granted_{granted},
        key_{key},
        now_ms_{now_ms},
        maybe_now_ms_{grants(Exemption::expired_by_wrong_clock) ? std::max(now_ms, latest_ms)
                                                                : now_ms} {
    const auto is_certain_ttl = [this](const Entry& one) {
      if (one.is_ttl_listed && one.is_unsent && grants(Exemption::counter_ttl_listed)) return false;
      return is_whole(one) &&
             !((one.is_outside || one.is_set_aside) && grants(Exemption::ttl_from_outside));
    };
    const Ttls::Options options{may_hold_more(), grants(Exemption::ttl_of_whole_key),
                                grants(Exemption::write_before_catching_up), is_certain_ttl};
    for (const auto& entry : key.entries) {
      for (const auto& scope : scopes_of(entry)) {
        ttls_.try_emplace(scope, key, scope, options);
      }
    }
  }

  bool grants(Exemption exemption) const { return std::ranges::contains(granted_, exemption); }
  bool may_hide() const { return has_two_types_ && grants(Exemption::hidden_type); }

  bool may_hold_more() const {
    return may_hide() || (key_.is_corrupt && grants(Exemption::corrupt_record));
  }

  bool must_count(const Entry& write) const {
    return is_certain(write) && !may_have_expired(write) && !may_be_withdrawn(write) &&
           !may_stay_expired(write) &&
           !any([&](const Entry& other) { return may_replace(other, write); });
  }

  // Why it must not; empty: it may.
  std::string_view must_not_count(const Entry& write) const {
    if (!write.has_run) return "was refused or lost";
    if (any([&](const Entry& other) { return replaces(other, write); })) return "was replaced";
    return has_expired(write) ? "has expired" : "";
  }

  // A key or field ends with the last of the writes that are read in it.
  bool may_end_at(const KeyView& view, const Item& scope, std::uint64_t end_ms) const {
    bool is_given = false;
    for (const auto& write : key_.entries) {
      const bool is_in_scope = scope == Item{} || write.item == scope;
      if (!write.has_run || write.amount == 0 || !is_in_scope) continue;
      const bool is_read = counts_in(view, write);
      if (!is_read && !may_hide()) continue;
      const auto ends = ttls_.at(scope).ends_of(write);
      is_given |= std::ranges::contains(ends, end_ms, &Ttls::End::ms);
      const auto is_later = [&](const auto& end) { return end.ms > end_ms; };
      if (is_read && (view.type != Type::set || must_count(write)) &&
          std::ranges::all_of(ends, is_later))
        return false;
    }
    return is_given;
  }

  static bool counts_in(const KeyView& view, const Entry& write) {
    const auto found = view.values.find(write.item.name);
    return view.type == write.item.type && found != view.values.end() &&
           (view.type == Type::set || (found->second & write.amount) != 0);
  }

  // Only a TTL can have removed the write, and each such TTL had ended before the write was made.
  bool was_late(const Entry& write) const {
    const auto was_running = [&](const Ttls::End& end) {
      if (end.ms > maybe_now_ms_) return false;
      // A TTL that an absent host kept to itself has removed nothing on the members.
      if (end.command->is_unsent && (end.command->stored_by & write.stored_by).none()) return true;
      return end.ms >= write.now_ms || end.command->made.hlc.ms() >= write.made.hlc.ms();
    };
    return write.is_removed && is_certain(write) && may_have_expired(write) &&
           !any_end(write, was_running) && !may_be_withdrawn(write) &&
           !any([&](const Entry& other) { return may_replace(other, write); });
  }

  // A SET or DEL of the key has replaced the write, and no replacement had heard of it.
  bool has_lost_unseen(const Entry& write) const {
    const auto has_deleted = [&](const Entry& other) {
      return other.replaces_key() && replaces(other, write);
    };
    const auto excuses = [&](const Entry& other) {
      // Two members of a set are equal, which is no conflict.
      const bool is_equal = other.act == Act::put && other.item.type == Type::set;
      return may_replace(other, write) && (is_equal || (other.heard_of & write.amount) != 0);
    };
    return is_certain(write) && !may_seem_ended(write, maybe_now_ms_) && any(has_deleted) &&
           !any(excuses);
  }

  // The first command that has replaced the write, or else the last TTL that may end it.
  core::Stamp end_of(const Entry& write) const {
    std::optional<core::Stamp> first;
    for (const auto& other : key_.entries) {
      if (replaces(other, write) && (!first || other.stamp < first)) first = other.stamp;
    }
    core::Stamp last;
    any_end(write, [&](const Ttls::End& end) {
      if (end.command != nullptr) last = std::max(last, end.command->made);
      return false;
    });
    return first.value_or(last);
  }

  // Two replacements on one host, such as GETSET, have both collected the increment.
  bool is_collected_twice(const Entry& write) const {
    Hosts collected_on = 0;
    return any([&](const Entry& other) {
      return replaces(other, write) &&
             std::exchange(collected_on, collected_on | host_bit(other.host)) == collected_on;
    });
  }

 private:
  template <typename Test>
  bool any(const Test& test) const {
    return std::ranges::any_of(key_.entries, test);
  }

  Hosts keepers_of(const Entry& entry) const {
    return grants(Exemption::lost_disk) ? entry.kept_by & ~entry.lost_by : entry.kept_by;
  }

  bool is_certain(const Entry& entry) const {
    const bool is_listed_change = entry.is_set_aside && entry.is_unsent && !entry.is_replacement();
    return entry.has_run && keepers_of(entry).any() &&
           !(is_listed_change && grants(Exemption::offline_change_listed)) &&
           !(entry.is_set_aside && grants(Exemption::rescue_list));
  }

  // Only its own host has stored all records of a command together.
  bool is_whole(const Entry& entry) const {
    return is_certain(entry) && keepers_of(entry)[entry.host] &&
           !(entry.is_outside && grants(Exemption::removed_outside));
  }

  static bool concerns(const Entry& replacement, const Entry& write) {
    return replacement.has_run && replacement.is_replacement() &&
           (replacement.replaces_key() || replacement.item == write.item);
  }

  bool replaces(const Entry& other, const Entry& write) const {
    if (!concerns(other, write) || !is_certain(other)) return false;
    if (other.is_outside && grants(Exemption::removed_outside)) return false;
    if (grants(Exemption::outlives_purged_delete) && has_outlived(write, other)) return false;
    if (write.act == Act::put) return write.stamp && other.stamp > write.stamp;
    return is_whole(other) && (other.read & write.amount) != 0;
  }

  // An absent host has brought the element after the members had removed a later one, whose writer
  // had not seen it. Holdings finds the records that outlive a delete of their key.
  static bool has_outlived(const Entry& write, const Entry& later) {
    if (!write.is_unsent || later.replaces_key()) return false;
    return later.stamp <= write.outlived && (later.heard_of & write.amount) == 0;
  }

  bool may_replace(const Entry& other, const Entry& write) const {
    if (!concerns(other, write)) return false;
    if (write.act == Act::put) return other.stamp > write.stamp;
    if ((other.read & write.amount) != 0) return true;
    // A host also replaces increments that another type or a TTL hides.
    return (other.heard_of & write.amount) != 0 &&
           (may_hold_more() || may_seem_ended(write, other.now_ms));
  }

  // A string or field ends together with the increments of the hosts that read it.
  bool may_be_withdrawn(const Entry& write) const {
    return std::ranges::any_of(key_.withdrawals, [&](const ports::KeyedRecord& one) {
      if (is_in(write, one.key, one.record)) return true;
      const auto& value = write.item == Item{} ? write.key : write.record_key;
      return write.act == Act::add && write.item.type <= Type::hash && one.key == value &&
             write.maybe_visible != 0;
    });
  }

  // Hosts saw the write expire and dropped its value, before they heard of a longer TTL.
  bool may_stay_expired(const Entry& write) const {
    if (!grants(Exemption::field_stays_expired) || !may_seem_ended(write, now_ms_)) return false;
    // Until a removed host has caught up, it goes on changing keys that the members have purged.
    const auto is_offline_ttl = [](const Entry& one) {
      return one.act == Act::expire && (one.is_unsent || one.is_returning);
    };
    // A write counts as unsent if the horizon had not passed it, even if the members had it.
    const bool was_purged = write.is_unsent ? write.is_removed_elsewhere : write.is_removed;
    return (write.is_stubbed && write.is_voided) || (was_purged && any(is_offline_ttl));
  }

  static std::vector<Item> scopes_of(const Entry& write) {
    if (write.item.type == Type::hash) return {Item{}, write.item};
    return {Item{}};
  }

  bool any_end(const Entry& write, const std::function<bool(const Ttls::End&)>& test) const {
    return std::ranges::any_of(scopes_of(write), [&](const Item& scope) {
      return std::ranges::any_of(ttls_.at(scope).ends_of(write), test);
    });
  }

  bool may_seem_ended(const Entry& write, std::uint64_t at_ms) const {
    return std::ranges::any_of(scopes_of(write), [&](const Item& scope) {
      return ttls_.at(scope).may_seem_ended(write, at_ms);
    });
  }

  bool may_have_expired(const Entry& write) const {
    return any_end(write, [this](const Ttls::End& end) { return end.ms <= maybe_now_ms_; });
  }

  bool has_expired(const Entry& write) const {
    return std::ranges::any_of(scopes_of(write), [&](const Item& scope) {
      return std::ranges::all_of(ttls_.at(scope).ends_of(write),
                                 [this](const auto& end) { return end.ms <= now_ms_; });
    });
  }

  const std::span<const Exemption> granted_;
  const Key& key_;
  const std::uint64_t now_ms_;
  const std::uint64_t maybe_now_ms_;
  const bool has_two_types_ = key_.has_two_types();
  std::map<Item, Ttls> ttls_;
};

// On its own host a command does what it does in Redis, whatever other hosts have done before.
void TypeBook::check_effect(const Key& key, const Entry& command) {
  auto expected = view_after(command, command);
  // The key may have consisted of parts with different TTLs, and have lost the longest.
  if (command.amount == 0 && expected.values.size() < command.before.values.size()) {
    expected.end_ms = std::min(expected.end_ms, command.after.end_ms);
  }
  if (command.after == expected) return;
  auto excuse = excuse_if(key.has_two_types(), Exemption::hidden_type);
  if (key.is_corrupt) excuse = Exemption::corrupt_record;
  violations_.push_back({Invariant::command_acts_as_in_redis,
                         std::format("{} turns {} into {}", text_of(command), command.before.text(),
                                     command.after.text()),
                         excuse, command.record_key});
}

// Only commands and the ends of TTLs change a key: no step of the horizon, and no restart.
void TypeBook::check_unchanged(const Key& key, const KeyView& view, std::uint64_t now_ms) {
  if (!key.whole_view || key.whole_view->first == view) return;
  const auto [from_ms, to_ms] = std::minmax(key.whole_view->second, now_ms);
  const auto ends_between = [&](const Entry& entry) {
    return from_ms <= entry.end_ms && entry.end_ms <= to_ms;
  };
  if (std::ranges::any_of(key.entries, ends_between)) return;
  const auto& name = key.entries.front().key;
  violations_.push_back({Invariant::only_commands_change,
                         std::format("{} was {}, and is {} at {}", text_of_key(name),
                                     key.whole_view->first.text(), view.text(), now_ms),
                         {},
                         name,
                         {core::Hlc::from_ms(now_ms), {}}});
}

Violations TypeBook::apply(const Key& key, std::uint64_t now_ms,
                           const std::function<Violations(const Judge&)>& laws) const {
  Violations all;
  auto open = laws(Judge{key, now_ms, latest_ms_, {}});
  std::vector<Exemption> granted;
  auto in_order = typed_exemptions;
  const auto forbidden = std::ranges::stable_partition(in_order, is_allowed_);
  // A listed write may still have an excuse: see Auditor::excuse_after_absence().
  std::ranges::stable_partition(forbidden, [](auto one) { return one == Exemption::rescue_list; });
  for (const auto exemption : in_order) {
    if (open.empty()) break;
    if (is_within_window_ && !applies_within_window(exemption)) continue;
    granted.push_back(exemption);
    auto left = laws(Judge{key, now_ms, latest_ms_, granted});
    for (const auto& violation : open) {
      if (std::ranges::contains(left, violation.detail, &Violation::detail)) continue;
      all.emplace_back(violation).excuse = exemption;
    }
    open = std::move(left);
  }
  all.insert(all.begin(), open.begin(), open.end());
  return all;
}

Violations TypeBook::check(const core::Bytes& name, const KeyView& view,
                           std::uint64_t now_ms) const {
  return apply(keys_.at(name), now_ms,
               [&](const Judge& judge) { return check_values(name, view, judge); });
}

Violations TypeBook::check_values(const core::Bytes& name, const KeyView& view,
                                  const Judge& judge) const {
  const auto& key = keys_.at(name);
  Violations violations;
  auto unexplained = view.values;
  std::map<core::Bytes, const Entry*> ended;  // By name: a write that counts, and must not.

  for (const auto& write : key.entries) {
    if (write.amount == 0) continue;
    const auto add = [&](Symptom symptom, std::string_view what) {
      violations.push_back({write.act == Act::add ? Invariant::every_increment_counts_once
                                                  : Invariant::order_of_stamps,
                            std::format("{} {}", text_of(write), what),
                            {},
                            write.record_key,
                            write.made,
                            judge.end_of(write),
                            symptom});
    };
    if (write.act == Act::add && judge.is_collected_twice(write))
      add(Symptom::other, "was collected twice");
    const bool has_type = view.type == write.item.type;
    if (!has_type && view.type != Type::none && judge.may_hide()) continue;
    const bool counts = Judge::counts_in(view, write);
    const auto why_not = judge.must_not_count(write);
    if (!counts && judge.must_count(write)) add(Symptom::lost, "is lost");
    if (counts && write.has_run && !why_not.empty()) ended[write.item.name] = &write;
    if (counts && why_not.empty()) unexplained.erase(write.item.name);
    if (counts && !why_not.empty() && view.type != Type::set)
      add(Symptom::still_counts, std::format("{}, and counts", why_not));
  }
  if (violations.empty() && !unexplained.empty()) {
    const auto& member = unexplained.begin()->first;
    if (const auto* write = ended[member]) {
      violations.push_back(
          {Invariant::order_of_stamps,
           std::format("{} {}, and counts", text_of(*write), judge.must_not_count(*write)),
           {},
           write->record_key,
           write->made,
           judge.end_of(*write),
           Symptom::still_counts});
    } else {
      violations.push_back(
          {Invariant::order_of_stamps,
           std::format("{} has {:.1}, which no command has written", text_of_key(name), member)});
    }
  }
  const auto check_end = [&](const Item& scope, std::uint64_t end_ms) {
    if (!violations.empty() || judge.may_end_at(view, scope, end_ms)) return;
    violations.push_back(
        {end_ms == no_end ? Invariant::no_key_becomes_immortal : Invariant::later_ttl_holds,
         std::format("{} {:.1} is {}", text_of_key(name), scope.name, view.text()),
         {},
         name});
  };
  if (view.type != Type::none) check_end({}, view.end_ms);
  for (const auto& [field, value] : view.values) {
    if (view.type == Type::hash) check_end({Type::hash, field}, view.end_of(field));
  }
  return violations;
}

Violations TypeBook::check_journals(const core::Bytes& name, const KeyView& view,
                                    std::uint64_t now_ms) const {
  return apply(keys_.at(name), now_ms,
               [&](const Judge& judge) { return check_losers(name, view, judge); });
}

Violations TypeBook::check_losers(const core::Bytes& name, const KeyView& view,
                                  const Judge& judge) const {
  const auto& key = keys_.at(name);
  Violations violations;
  for (const auto& write : key.entries) {
    if (write.amount == 0 || !write.stamp || write.is_journaled) continue;
    if (!Judge::counts_in(view, write) && judge.was_late(write)) {
      violations.push_back({Invariant::no_loser_in_silence,
                            text_of(write) + " was made after the end of its TTL",
                            {},
                            write.record_key,
                            write.made,
                            judge.end_of(write)});
    }
    if (write.act != Act::put) continue;
    if (!write.replaces_key() && judge.has_lost_unseen(write)) {
      const bool counts = Judge::counts_in(view, write);
      violations.push_back(
          {Invariant::no_loser_in_silence,
           text_of(write) + " lost to a delete of its key" + (counts ? ", and counts" : ""),
           {},
           write.record_key,
           *write.stamp,
           judge.end_of(write),
           counts ? Symptom::still_counts : Symptom::other});
    } else if (view.type != write.item.type && view.type != Type::none && judge.must_count(write)) {
      violations.push_back({Invariant::no_loser_in_silence,
                            text_of(write) + " is hidden by another type",
                            {},
                            write.record_key,
                            *write.stamp});
    }
  }
  return violations;
}

}
