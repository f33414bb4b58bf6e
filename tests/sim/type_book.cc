#include "sim/type_book.h"

#include <algorithm>
#include <bit>
#include <format>

#include "core/key.h"

namespace starling::sim {
namespace {

using Act = Command::Act;
using types::Type;

constexpr std::uint64_t clock_slack_ms = 1000;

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
  for (auto& [name, key] : keys_) {
    key.bases.erase(host);
    if (contents.contains(name)) key.bases[host] = contents.at(name).head;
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
  for (const auto& [place, record] : changes.rescues) {
    const auto found = keys_.find(core::key_for_users(place));
    if (found == keys_.end()) continue;
    for (auto& entry : found->second.entries) {
      // The record also stands for what it had replaced on this host before any other got that.
      const bool was_replaced = entry.act != Act::add && entry.place == place &&
                                entry.stored_by == host_bit(host) &&
                                entry.stamp < record.head.stamp;
      entry.is_set_aside |= was_replaced || is_in(entry, place, record);
    }
  }
  for (const auto& conflict : changes.conflicts) on_conflict(conflict);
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
    if (is_its_own) entry->stamp = head.stamp;
  }
  for (auto& entry : key.entries) {
    if ((entry.stored_by & host_bit(host)) != 0 || !is_in(entry, change.key, change.after))
      continue;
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
  if ((won->held & lost->amount) != 0) false_ones_.insert(loser);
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
    if (entry.is_durable) {
      violations_.push_back({"no write lost", "a durable command on " + text_of_key(entry.key)});
    }
    entry.has_run = false;
    entry.stamp.reset();
  }
  for (auto& [name, key] : keys_) key.newest_base_on &= ~host_bit(host);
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
  Judge(const TypeBook& book, const Key& key, std::uint64_t now_ms)
      : trusted_{~book.distrusted_}, key_{key}, now_ms_{now_ms} {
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
  }

  bool has_two_types() const { return has_two_types_; }

  bool must_count(const Entry& write) const {
    return is_certain(write) && !may_have_expired(write) &&
           !any([&](const Entry& other) { return may_replace(other, write); });
  }

  // Why it must not; empty: it may.
  std::string_view must_not_count(const Entry& write) const {
    if (!write.has_run) return "was refused or lost";
    if (any([&](const Entry& other) { return replaces(other, write); })) return "was replaced";
    return has_expired(write) ? "has expired" : "";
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

  bool is_certain(const Entry& entry) const {
    return entry.has_run && (entry.kept_by & trusted_) != 0 && !entry.is_set_aside;
  }

  static bool concerns(const Entry& replacement, const Entry& write) {
    return replacement.has_run && is_replacement(replacement) &&
           (replaces_key(replacement) || replacement.item == write.item);
  }

  bool replaces(const Entry& other, const Entry& write) const {
    if (!concerns(other, write) || !is_certain(other)) return false;
    if (write.act == Act::put) return write.stamp && other.stamp > write.stamp;
    // Only its own host has stored all records of a command together.
    const bool is_whole = (other.kept_by & trusted_ & host_bit(other.host)) != 0;
    return is_whole && (other.read & write.amount) != 0;
  }

  bool may_replace(const Entry& other, const Entry& write) const {
    if (!concerns(other, write)) return false;
    if (write.act == Act::put) return other.stamp > write.stamp;
    // A host also replaces increments that another type hides.
    return ((has_two_types_ ? other.read | other.heard_of : other.read) & write.amount) != 0;
  }

  bool may_have_expired(const Entry& write) const {
    return write.stamp->hlc <= may_be_expired_ ||
           (write.item.type == Type::hash && key_.expiring_fields.contains(write.place));
  }

  bool has_expired(const Entry& write) const {
    const auto& base = key_.newest_base;
    return base && (key_.newest_base_on & trusted_) != 0 && base->is_expired(now_ms_) &&
           write.stamp && write.stamp->hlc.ms() < base->expiry_ms;
  }

  const Hosts trusted_;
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

Violations TypeBook::check(const core::Bytes& name, const KeyView& view,
                           std::uint64_t now_ms) const {
  const auto& key = keys_.at(name);
  const Judge judge{*this, key, now_ms};
  Violations violations;
  auto unexplained = view.values;
  for (const auto& write : key.entries) {
    if (write.amount == 0) continue;
    const auto add = [&](std::string_view what) {
      violations.push_back(
          {write.act == Act::add ? "every increment counts once" : "order of stamps",
           std::format("{} {}", text_of(write), what)});
    };
    if (write.act == Act::add && judge.is_collected_twice(write)) add("was collected twice");
    const bool has_type = view.type == write.item.type;
    if (!has_type && view.type != Type::none && judge.has_two_types()) continue;
    const auto found = view.values.find(write.item.name);
    const bool counts = has_type && found != view.values.end() &&
                        (view.type == Type::set || (found->second & write.amount) != 0);
    const auto why_not = judge.must_not_count(write);
    if (!counts && judge.must_count(write)) add("is lost");
    if (counts && why_not.empty()) unexplained.erase(write.item.name);
    if (counts && !why_not.empty() && view.type != Type::set)
      add(std::format("{}, and counts", why_not));
  }
  if (violations.empty() && !unexplained.empty()) {
    violations.push_back(
        {"order of stamps", std::format("{} has {:.1}, but none of its writes may count",
                                        text_of_key(name), unexplained.begin()->first)});
  }
  return violations;
}

Violations TypeBook::check_journals(const core::Bytes& name, const KeyView& view,
                                    std::uint64_t now_ms) const {
  const auto& key = keys_.at(name);
  const Judge judge{*this, key, now_ms};
  Violations violations;
  for (const auto& write : key.entries) {
    if (write.act != Act::put || !write.stamp || journaled_.contains({write.place, *write.stamp})) {
      continue;
    }
    if (!replaces_key(write) && judge.has_lost_unseen(write)) {
      violations.push_back(
          {"no loser in silence", text_of(write) + " lost to a delete of its key"});
    } else if (view.type != write.item.type && judge.must_count(write)) {
      violations.push_back({"no loser in silence", text_of(write) + " is hidden by another type"});
    }
  }
  return violations;
}

}
