#include "sim/type_book.h"

#include <algorithm>
#include <array>
#include <bit>
#include <format>

#include "core/key.h"

namespace starling::sim {
namespace {

using Act = Command::Act;
using types::Type;

constexpr std::uint64_t clock_slack_ms = 1000;

// In the order in which they are tried.
constexpr std::array typed_exemptions{
    Exemption::hidden_type,      Exemption::expired_share,       Exemption::field_ttl,
    Exemption::rescue_list,      Exemption::lost_disk,           Exemption::removed_outside,
    Exemption::missed_extension, Exemption::expired_on_one_host, Exemption::lost_ttl};

bool is_replacement(const Command& command) {
  return command.act == Act::put || command.act == Act::erase;
}

bool replaces_key(const Command& command) {
  return is_replacement(command) && command.item.type == Type::string;
}

core::Bytes place_of(const Command& command) {
  const auto& [type, name] = command.item;
  if (type == Type::string && command.act != Act::add) return command.key;
  return types::element_key(command.key, types::kind_of(type), name);
}

Writes increments_in(core::BytesView key, const core::Record& record) {
  const auto split = core::split_element(key);
  const auto share = types::Share::decode(types::split_value(split, record.value).payload);
  if (!share) return 0;
  if (split.kind == core::Kind::scored) {
    return static_cast<Writes>(types::Share{.sum = share->sum}.gain_of_score());
  }
  return static_cast<Writes>(share->sum.bits() / types::Decimal::from_integer(1).bits());
}

}

bool is_typed(core::BytesView key) {
  return core::key_for_users(key).substr(1).starts_with(typed_prefix);
}

Contents without_typed_keys(Contents contents) {
  std::erase_if(contents, [](const auto& record) { return is_typed(record.first); });
  return contents;
}

Writes KeyView::all() const {
  Writes all = 0;
  for (const auto& [name, value] : values) all |= value;
  return all;
}

// ---- clients ------------------------------------------------------------------------------------

void TypeBook::begin(std::size_t host, const std::vector<Command>& commands) {
  auto& call = calls_[host];
  call.clear();
  for (const auto& command : commands) {
    call.push_back(&keys_[command.key].entries.emplace_back(command, host, place_of(command)));
  }
}

void TypeBook::ran(std::size_t host, std::span<const std::optional<Writes>> read) {
  for (std::size_t i = 0; i < calls_[host].size(); ++i) {
    auto& entry = *calls_[host][i];
    auto& key = keys_.at(entry.key);
    entry.has_run = read[i].has_value();
    entry.read = read[i].value_or(0);
    entry.held = key.stored[host];
    entry.heard_of = entry.held | key.received[host];
    if (key.bases.contains(host)) note_ttl(host, key, key.bases.at(host));
    if (entry.has_run && entry.act == Act::expire) key.expiring_fields.insert(entry.place);
  }
}

void TypeBook::acknowledged(std::size_t host, node::Ack level) {
  for (auto* entry : std::exchange(calls_[host], {})) {
    entry->is_durable = level == node::Ack::durable;
    if (!entry->has_run || entry->has_met_batch || entry->act == Act::expire) continue;
    violations_.push_back(
        {"no write lost", std::format("a command on {} was acknowledged by host {}, "
                                      "and never written",
                                      text_of_key(entry->key), host)});
  }
}

void TypeBook::refused(std::size_t host) {
  for (auto* entry : std::exchange(calls_[host], {})) entry->has_run = false;
}

void TypeBook::on_read(std::size_t host, const core::Bytes& key, const KeyView& view) {
  auto unknown = view.values;
  for (const auto& entry : keys_[key].entries) {
    const auto found = unknown.find(entry.item.name);
    if (found != unknown.end() && entry.item.type == view.type) found->second &= ~entry.amount;
  }
  if (KeyView{view.type, unknown}.all() == 0) return;
  violations_.push_back(
      {"reads genuine", std::format("host {} reads a value of {} that is no sum of its writes",
                                    host, text_of_key(key))});
}

// ---- hosts --------------------------------------------------------------------------------------

bool TypeBook::is_in(const Entry& entry, core::BytesView place, const core::Record& record) {
  if (entry.act != Act::add) return entry.stamp == record.head.stamp && entry.place == place;
  return place.starts_with(entry.place) && core::is_share(place) &&
         (increments_in(place, record) & entry.amount) != 0;
}

void TypeBook::on_start(std::size_t host, const Contents& contents) {
  // The disk may be a copy of that of another host.
  for (const auto& [place, record] : contents) {
    if (is_typed(place)) on_received(host, std::array{ports::KeyedRecord{place, record}});
  }
  for (auto& [name, key] : keys_) {
    key.bases.erase(host);
    if (contents.contains(name)) key.bases[host] = contents.at(name).head;
    // A power loss may have taken it.
    if (!key.bases.contains(host) || key.bases.at(host) != key.newest_base)
      key.newest_base_on.reset(host);
  }
}

void TypeBook::on_received(std::size_t host, std::span<const ports::KeyedRecord> records) {
  for (const auto& [place, record] : records) {
    const auto found = keys_.find(core::key_for_users(place));
    if (found == keys_.end()) continue;
    if (!core::is_element(place)) note_ttl(host, found->second, record.head);
    for (const auto& entry : found->second.entries) {
      if (is_in(entry, place, record)) found->second.received[host] |= entry.amount;
    }
  }
}

void TypeBook::note_ttl(std::size_t host, Key& key, const core::RecordHead& base) {
  const auto floors = types::floors_at(base, clocks_[host].ms() + clock_slack_ms);
  key.seen_expired = std::max(key.seen_expired, floors.shares);
}

void TypeBook::on_batch(std::size_t host, std::uint64_t batch, const ports::Batch& changes,
                        core::Hlc now) {
  auto& clock = clocks_[host];
  clock = std::max(clock, now);
  for (const auto& change : changes.records) clock = std::max(clock, change.after.head.made().hlc);
  for (const auto& [place, head] : changes.removals) {
    const auto found = keys_.find(place);
    if (found != keys_.end()) note_ttl(host, found->second, head);
  }
  for (const auto& change : changes.records) {
    if (keys_.contains(core::key_for_users(change.key))) on_record(host, batch, change);
  }
  for (const auto& [place, record] : changes.rescues) on_set_aside(host, place, record);
  for (const auto& conflict : changes.conflicts) on_conflict(conflict);
}

void TypeBook::on_set_aside(std::size_t host, const core::Bytes& place,
                            const core::Record& record) {
  const auto found = keys_.find(core::key_for_users(place));
  if (found == keys_.end()) return;
  if (!core::is_element(place)) found->second.bases_set_aside.insert(record.head);
  for (auto& entry : found->second.entries) {
    // The record also stands for what it had replaced on this host before any other got that.
    const bool was_replaced = entry.act != Act::add && entry.place == place &&
                              entry.stored_by == host_bit(host) && entry.stamp < record.head.stamp;
    entry.is_set_aside |= was_replaced || is_in(entry, place, record);
  }
}

void TypeBook::on_record(std::size_t host, std::uint64_t batch, const ports::RecordChange& change) {
  const auto& head = change.after.head;
  auto& key = keys_.find(core::key_for_users(change.key))->second;
  for (auto* entry : calls_[host]) {
    if (!entry->has_run || (change.key != entry->key && !change.key.starts_with(entry->place))) {
      continue;
    }
    // Removing the last element of a key with two types deletes the key.
    if (entry->act == Act::erase && change.is_ours && change.key == entry->key && head.tombstone &&
        !head.is_amended() && !entry->stamp) {
      entry->item = {};
      entry->place = entry->key;
    }
    entry->has_met_batch = true;
    const bool is_its_own = entry->act == Act::add
                                ? is_in(*entry, change.key, change.after)
                                : is_replacement(*entry) && change.is_ours &&
                                      change.key == entry->place &&
                                      !core::is_reserved(head.stamp.origin) &&
                                      head.tombstone == (entry->act == Act::erase);
    if (!is_its_own) continue;
    if (!entry->stamp) entry->made = head.made();
    entry->stamp = head.stamp;
  }
  for (auto& entry : key.entries) {
    if (!is_in(entry, change.key, change.after)) continue;
    entry.newest = std::max(entry.newest, head);
    if (entry.stored_by[host]) continue;
    entry.stored_by |= host_bit(host);
    key.stored[host] |= entry.amount;
    unsynced_[host].emplace_back(batch, &entry);
  }
  if (!core::is_element(change.key)) on_base(host, key, head);
}

void TypeBook::on_base(std::size_t host, Key& key, const core::RecordHead& base) {
  if (key.bases.contains(host)) note_ttl(host, key, key.bases.at(host));
  note_ttl(host, key, base);
  key.bases[host] = base;
  key.all_bases.insert(base);
  if (key.newest_base < base) key.newest_base_on = 0;
  key.newest_base = std::max(key.newest_base, std::optional{base});
  if (key.newest_base == base) key.newest_base_on |= host_bit(host);
}

void TypeBook::on_conflict(const ports::Conflict& conflict) {
  const auto found = keys_.find(core::key_for_users(conflict.key));
  if (found == keys_.end()) return;
  const Loser loser{conflict.key, conflict.loser.head.stamp};
  journaled_.insert(loser);
  const auto& entries = found->second.entries;
  const auto lost = std::ranges::find_if(entries, [&](const Entry& entry) {
    return entry.act == Act::put && is_in(entry, conflict.key, conflict.loser);
  });
  const auto won = std::ranges::find(entries, conflict.winner.head.stamp, &Entry::stamp);
  // A winner without a hash stands for the type that hides the others.
  const auto& winner = conflict.winner.head;
  const bool is_record = winner.tombstone || winner.value_hash != 0;
  if (lost == entries.end() || won == entries.end() || !is_record) return;
  if (!replaces_key(*won) || replaces_key(*lost)) return;
  by_deletes_.insert(loser);
  if ((won->held & lost->amount) == 0 || !false_ones_.insert(loser).second) return;
  violations_.push_back({"journals are true", text_of(*lost) + " was seen by the delete of its key",
                         Exemption::false_loser_of_delete});
}

void TypeBook::on_disk_lost(std::size_t host) {
  on_synced(host, ~std::uint64_t{0});
  for (auto& [name, key] : keys_) {
    for (auto& entry : key.entries) entry.lost_by[host] = entry.stored_by[host];
  }
}

void TypeBook::excuse_removals(const std::function<bool(const core::Stamp&)>& is_outside) {
  for (auto& [name, key] : keys_) {
    for (auto& entry : key.entries) entry.is_outside = entry.stamp && is_outside(entry.made);
    key.is_newest_base_outside = key.newest_base && is_outside(key.newest_base->made());
  }
}

void TypeBook::on_synced(std::size_t host, std::uint64_t batches) {
  auto& unsynced = unsynced_[host];
  for (; !unsynced.empty() && unsynced.front().first <= batches; unsynced.pop_front()) {
    unsynced.front().second->kept_by |= host_bit(host);
  }
}

void TypeBook::on_down(std::size_t host, std::uint64_t batches_left) {
  for (auto* entry : std::exchange(calls_[host], {})) entry->has_run &= entry->has_met_batch;
  auto& unsynced = unsynced_[host];
  for (; !unsynced.empty() && unsynced.back().first > batches_left; unsynced.pop_back()) {
    auto& entry = *unsynced.back().second;
    auto& key = keys_.at(entry.key);
    entry.stored_by &= ~host_bit(host);
    key.stored[host] &= ~entry.amount;
    if (entry.stored_by != 0) continue;
    violations_.push_back({"no write lost", "a command on " + text_of_key(entry.key),
                           excuse_if(!entry.is_durable, Exemption::power_loss)});
    entry.has_run = false;
    entry.stamp.reset();
  }
}

std::vector<core::Bytes> TypeBook::keys() const {
  std::vector<core::Bytes> names;
  for (const auto& [name, key] : keys_) names.push_back(name);
  return names;
}

std::uint64_t TypeBook::commands_run() const {
  std::uint64_t count = 0;
  for (const auto& [name, key] : keys_) {
    count += static_cast<std::uint64_t>(std::ranges::count_if(key.entries, &Entry::has_run));
  }
  return count;
}

// ---- the laws -----------------------------------------------------------------------------------

class TypeBook::Judge {
 public:
  Judge(const Key& key, std::uint64_t now_ms, std::span<const Exemption> granted)
      : granted_{granted}, key_{key}, now_ms_{now_ms} {
    const auto has_other_type = [&](const Entry& one) {
      return one.amount != 0 && any([&](const Entry& other) {
               return other.amount != 0 && other.item.type != one.item.type;
             });
    };
    has_two_types_ = any(has_other_type);
    may_be_expired_ = key.seen_expired;
    for (const auto& [host, base] : key.bases) {
      may_be_expired_ = std::max(may_be_expired_, types::floors_at(base, now_ms).shares);
    }
    if (!grants(Exemption::expired_on_one_host))
      may_be_expired_ = std::min(may_be_expired_, expired_for_all());
  }

  bool grants(Exemption exemption) const { return std::ranges::contains(granted_, exemption); }
  bool may_hide() const { return has_two_types_ && grants(Exemption::hidden_type); }

  bool must_count(const Entry& write) const {
    return is_certain(write) && !may_have_expired(write) &&
           !any([&](const Entry& other) { return may_replace(other, write); });
  }

  // Why it must not; empty: it may.
  std::string_view must_not_count(const Entry& write) const {
    if (!write.has_run) return "was refused or lost";
    if (any([&](const Entry& other) { return replaces(other, write); })) return "was replaced";
    if (has_expired(write)) return "has expired";
    return !grants(Exemption::lost_ttl) && has_lost_ttl(write) ? "has lost its TTL" : "";
  }

  // A SET or DEL of the key has replaced the write, and no replacement had heard of it.
  bool has_lost_unseen(const Entry& write) const {
    const auto has_deleted = [&](const Entry& other) {
      return replaces_key(other) && replaces(other, write);
    };
    const auto excuses = [&](const Entry& other) {
      // Two members of a set are equal, which is no conflict.
      const bool is_equal = other.act == Act::put && other.item.type == Type::set;
      return may_replace(other, write) && (is_equal || (other.heard_of & write.amount) != 0);
    };
    return is_certain(write) && !may_have_expired(write) && any(has_deleted) && !any(excuses);
  }

  // The first command that has replaced the write, or else the last one on the key itself.
  core::Stamp end_of(const Entry& write) const {
    std::optional<core::Stamp> first;
    for (const auto& other : key_.entries) {
      if (replaces(other, write) && (!first || other.stamp < first)) first = other.stamp;
    }
    return first.value_or(key_.newest_base.value_or(core::RecordHead{}).made());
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
    return entry.has_run && keepers_of(entry).any() &&
           !(entry.is_set_aside && grants(Exemption::rescue_list));
  }

  static bool concerns(const Entry& replacement, const Entry& write) {
    return replacement.has_run && is_replacement(replacement) &&
           (replaces_key(replacement) || replacement.item == write.item);
  }

  bool replaces(const Entry& other, const Entry& write) const {
    if (!concerns(other, write) || !is_certain(other)) return false;
    if (other.is_outside && grants(Exemption::removed_outside)) return false;
    if (write.act == Act::put) return write.stamp && other.stamp > write.stamp;
    // Only its own host has stored all records of a command together.
    const bool is_whole = keepers_of(other)[other.host];
    return is_whole && (other.read & write.amount) != 0;
  }

  bool may_replace(const Entry& other, const Entry& write) const {
    if (!concerns(other, write)) return false;
    if (write.act == Act::put) return other.stamp > write.stamp;
    // A host also replaces increments that another type hides.
    return ((may_hide() ? other.read | other.heard_of : other.read) & write.amount) != 0;
  }

  // The end of the last TTL that no command has changed in time.
  core::Hlc expired_for_all() const {
    core::Hlc floor;
    for (const auto& base : key_.all_bases) {
      const bool is_changed = std::ranges::any_of(key_.all_bases, [&](const auto& other) {
        return other > base && other.made().hlc.ms() < base.expiry_ms;
      });
      if (base.expiry_ms != 0 && !is_changed)
        floor = std::max(floor, types::floors_at(base, base.expiry_ms).shares);
      if (base.stamp.origin == core::origin_of_expiry && grants(Exemption::missed_extension))
        floor = std::max(floor, base.stamp.hlc);
    }
    return floor;
  }

  bool may_have_expired(const Entry& write) const {
    const bool ends_with_share = write.act != Act::add || grants(Exemption::expired_share);
    if ((ends_with_share ? *write.stamp : write.made).hlc <= may_be_expired_) return true;
    return write.item.type == Type::hash && key_.expiring_fields.contains(write.place) &&
           (write.newest.is_expired(now_ms_) || grants(Exemption::field_ttl));
  }

  bool has_expired(const Entry& write) const {
    if (key_.is_newest_base_outside && grants(Exemption::removed_outside)) return false;
    const auto& base = key_.newest_base;
    if (base && key_.bases_set_aside.contains(*base) && grants(Exemption::rescue_list))
      return false;
    return base && key_.newest_base_on.any() && base->is_expired(now_ms_) && write.stamp &&
           write.stamp->hlc.ms() < base->expiry_ms;
  }

  // The last command on the key itself gave it a TTL, which has ended. But an earlier one has won.
  bool has_lost_ttl(const Entry& write) const {
    if (!key_.newest_base || key_.newest_base->expiry_ms != 0 || replaces_key(write)) return false;
    const auto last =
        std::ranges::max(key_.all_bases, {}, [](const auto& base) { return base.made(); });
    return last.is_expired(now_ms_) && write.stamp && write.made < last.made();
  }

  const std::span<const Exemption> granted_;
  const Key& key_;
  const std::uint64_t now_ms_;
  bool has_two_types_ = false;
  core::Hlc may_be_expired_;
};

std::string TypeBook::text_of(const Entry& write) {
  return std::format("{} {} of {} {} {:.1} on host {} at {}",
                     write.act == Act::add ? "increment" : "write", std::countr_zero(write.amount),
                     text_of_key(write.key), types::name_of(write.item.type), write.item.name,
                     write.host, stamp_text(write.stamp.value_or(core::Stamp{})));
}

Violations TypeBook::apply(const Key& key, std::uint64_t now_ms,
                           const std::function<Violations(const Judge&)>& laws) {
  Violations all;
  auto open = laws(Judge{key, now_ms, {}});
  for (std::size_t i = 0; i < typed_exemptions.size() && !open.empty(); ++i) {
    auto left = laws(Judge{key, now_ms, std::span{typed_exemptions}.first(i + 1)});
    for (const auto& violation : open) {
      if (std::ranges::contains(left, violation.detail, &Violation::detail)) continue;
      all.emplace_back(violation).excuse = typed_exemptions[i];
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
  core::Stamp removal;  // Of a member that is still there.
  for (const auto& write : key.entries) {
    if (write.amount == 0) continue;
    const auto add = [&](std::string_view what) {
      violations.push_back(
          {write.act == Act::add ? "every increment counts once" : "order of stamps",
           std::format("{} {}", text_of(write), what),
           {},
           write.place,
           write.made,
           judge.end_of(write)});
    };
    if (write.act == Act::add && judge.is_collected_twice(write)) add("was collected twice");
    const bool has_type = view.type == write.item.type;
    if (!has_type && view.type != Type::none && judge.may_hide()) continue;
    const auto found = view.values.find(write.item.name);
    const bool counts = has_type && found != view.values.end() &&
                        (view.type == Type::set || (found->second & write.amount) != 0);
    const auto why_not = judge.must_not_count(write);
    if (!counts && judge.must_count(write)) add("is lost");
    if (counts && write.has_run && !why_not.empty()) removal = judge.end_of(write);
    if (counts && why_not.empty()) unexplained.erase(write.item.name);
    if (counts && !why_not.empty() && view.type != Type::set)
      add(std::format("{}, and counts", why_not));
  }
  if (violations.empty() && !unexplained.empty()) {
    violations.push_back({"order of stamps",
                          std::format("{} has {:.1}, but none of its writes may count",
                                      text_of_key(name), unexplained.begin()->first),
                          {},
                          name,
                          {},
                          removal});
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
    if (write.act != Act::put || !write.stamp || journaled_.contains({write.place, *write.stamp})) {
      continue;
    }
    if (!replaces_key(write) && judge.has_lost_unseen(write)) {
      violations.push_back({"no loser in silence",
                            text_of(write) + " lost to a delete of its key",
                            {},
                            write.place,
                            *write.stamp,
                            judge.end_of(write)});
    } else if (view.type != write.item.type && view.type != Type::none && judge.must_count(write)) {
      violations.push_back({"no loser in silence",
                            text_of(write) + " is hidden by another type",
                            {},
                            write.place,
                            *write.stamp});
    }
  }
  return violations;
}

}
