// Hosts that were removed as absent return with a string or a hash. The real MembershipHistory says
// which records are unseen. The model adds what depends on the kind of a record: amendments, TTL
// records, elements and floors. Rosters spread immediately here; the cluster model has slow ones.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <format>
#include <initializer_list>
#include <iterator>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "model/walks.h"
#include "stability/membership_history.h"
#include "support/guards.h"

namespace starling::model::returns_test {
namespace {

using core::Guard;
using core::holds;
using Time = std::uint64_t;

constexpr Time never = std::numeric_limits<Time>::max();
constexpr Time skew = 2;  // The clock of host 2 is this far behind.

// A repair visits the records of the only key in this order.
struct Key {
  enum Kind : std::uint8_t { floor, string, ttl, field } kind;
  Time name = 0;  // Of a field, or the generation of a TTL record.

  friend auto operator<=>(const Key&, const Key&) = default;
};

struct Record {
  core::Stamp stamp{};
  core::Stamp made{};  // Later than `stamp` if the record was amended.
  bool is_tombstone = false;
  Time end = never;
  Time generation = 0;

  Time written() const { return stamp.hlc.value; }
  // A tombstone loses to the element with the same stamp.
  auto rank() const { return std::tuple{stamp, made, !is_tombstone}; }
  friend bool operator==(const Record&, const Record&) = default;
};

struct Store {
  const Record* find(Key key) const {
    const auto found = records.find(key);
    return found == records.end() ? nullptr : &found->second;
  }
  Time end_of(Key key, const Record& record) const {
    if (key.kind != Key::field) return record.end;
    const auto* const ttl = find({Key::ttl, record.generation});
    return ttl == nullptr ? never : ttl->end;
  }
  bool is_below_floor(Key key, const Record& record) const {
    const auto* const floor = find({Key::floor});
    return key.kind == Key::field && floor != nullptr && record.stamp < floor->stamp;
  }
  // Whether the record is dead at the horizon, and so is in no tree.
  bool has_passed(Key key, const Record& record) const {
    if (key.kind == Key::field && !record.is_tombstone) {
      const Key ttl{Key::ttl, record.generation};
      return end_of(key, record) != never && has_passed(ttl, *find(ttl));
    }
    return record.made.hlc.value <= horizon && (record.is_tombstone || record.end <= horizon);
  }
  const Record* in_tree(Key key) const {
    const auto* const record = find(key);
    return record == nullptr || has_passed(key, *record) ? nullptr : record;
  }
  std::map<Key, Record> readable(Time now) const {
    auto live = records;
    std::erase_if(live, [&](const auto& one) {
      const auto& [key, record] = one;
      if (record.is_tombstone || key.kind == Key::ttl) return true;
      return is_below_floor(key, record) || end_of(key, record) <= now;
    });
    return live;
  }
  bool has_field(auto is_wanted_field) const {
    return std::ranges::any_of(records, [&](const auto& one) {
      return one.first.kind == Key::field && !one.second.is_tombstone &&
             is_wanted_field(one.second);
    });
  }
  friend bool operator==(const Store&, const Store&) = default;

  std::map<Key, Record> records;
  Time horizon = 0;
};

struct Host : Store {
  enum State : std::uint8_t { current, removed, behind } state = current;
  core::NodeId id;
  bool is_joining = false;                // It has entered, and has not caught up since.
  bool must_fetch_first = false;          // It has yet to get the members' TTL records.
  std::map<core::NodeId, Time> newest;    // For each writer, the newest change ever stored here.
  std::map<core::NodeId, Time> received;  // All changes of that writer up to here have arrived.
};

// `with` chooses one of the two other hosts. For `set` and `expire`, `number` is the TTL (0: none).
// It is a field for `hset` and `hdel`, the window for `purge`, and a number of records for `rumour`
// and `broken_repair`.
struct Step {
  enum Kind : std::uint8_t {
    set,
    hset,
    hdel,
    del,
    expire,
    rumour,
    repair,
    broken_repair,
    remove,
    wait,
    purge,
    enter,
    purge_early
  } kind;
  std::size_t host = 0;
  Time number = 0;
  std::size_t with = 0;
};
using Steps = std::vector<Step>;

enum Effect : std::uint8_t {
  // Errors.
  hosts_differ,
  delete_undone,
  write_lost,
  ttl_lost,
  old_value_returns,
  offered_again,  // The rescue list marks a write as unsent that the members had received.
  // Limits.
  needs_rescue_list,
  survives_unseen_change,  // An offline write outlives a later change that had not seen it.
  expired_elsewhere,       // A field had expired on a host that did not know of its longer TTL.
};
using Effects = std::set<Effect>;

bool has_error(const Effects& effects) {
  return !effects.empty() && *effects.begin() < needs_rescue_list;
}

// Host 0 is the office, which is never removed.
class Shops {
 public:
  // Release 0.4 publishes nothing about removed hosts, and has no early purge.
  explicit Shops(bool is_upgraded, bool fetches_first = true)
      : is_upgraded_{is_upgraded}, fetches_first_{is_upgraded && fetches_first} {
    for (auto& host : hosts_) assign_new_id(host);
  }

  Effects run(const Steps& steps) {
    for (const auto& step : steps) {
      ++time_;
      apply(step);
    }
    for (auto& host : hosts_) enter(host);
    settle();
    time_ += skew;
    const auto shown = hosts_[0].readable(time_);
    for (const auto& host : hosts_) {
      if (host.readable(time_) != shown) effects_.insert(hosts_differ);
    }
    for (const Key key : {Key{Key::string}, Key{Key::field, 0}, Key{Key::field, 1}}) judge(key);
    return effects_;
  }

 private:
  void apply(const Step& step) {
    auto& host = hosts_[step.host];
    auto& other = hosts_[(step.host + 1 + step.with) % hosts_.size()];
    const Time end = step.number == 0 ? never : time_ + step.number;
    const Key field{Key::field, step.number};
    switch (step.kind) {
      case Step::set:
        return write(host, {Key::string}, {.end = end});
      case Step::hset:
        return set_field(host, field);
      case Step::hdel:
        if (readable(host).contains(field)) write(host, field, {.is_tombstone = true});
        return;
      case Step::del:
        return delete_key(host);
      case Step::expire:
        return expire(host, end);
      case Step::rumour:
        return rumour(host, other, step.number);
      case Step::repair:
        return repair(host, other);
      case Step::broken_repair:
        return repair(host, other, step.number);
      case Step::remove:
        return remove(host);
      case Step::wait:
        time_ += 8;
        return;
      case Step::purge:
        return purge(step.number);
      case Step::enter:
        return enter(host);
      case Step::purge_early:
        return purge_early(host, other);
    }
  }

  // ---- commands --------------------------------------------------------------------------------

  std::map<Key, Record> readable(const Host& host) const {
    return host.readable(time_ - (&host == &hosts_[2] ? skew : 0));
  }

  void commit(Host& host, Key key, const Record& record) {
    const auto* const best = ideal_.find(key);
    if (best == nullptr || best->rank() < record.rank()) ideal_.records[key] = record;
    store(host, key, record);
  }

  void write(Host& host, Key key, Record record) {
    if (const auto* const old = host.find(key)) replaced_.insert(old->written());
    record.stamp = record.made = {{time_}, host.id};
    commit(host, key, record);
  }

  // A field goes into the generation that ends last, and of those into the oldest.
  void set_field(Host& host, Key field) {
    Time end = 0;
    Time generation = time_;
    for (const auto& [key, record] : readable(host)) {
      const auto its_end = host.end_of(key, record);
      if (its_end < end || (its_end == end && record.generation > generation)) continue;
      end = its_end;
      generation = record.generation;
    }
    // The TTL of a host that is catching up may be one whose successor the members have purged.
    if (end != 0 && end != never && host.state != Host::behind) written_with_ttl_.insert(time_);
    write(host, field, {.generation = generation});
  }

  void delete_key(Host& host) {
    const auto live = readable(host);
    if (live.empty()) return;
    for (const auto& [key, record] : live) replaced_.insert(record.written());
    write(host, {live.contains({Key::string}) ? Key::string : Key::floor}, {.is_tombstone = true});
  }

  // PERSIST if `end` is never.
  void expire(Host& host, Time end) {
    for (auto [key, record] : readable(host)) {
      if (end == never && host.end_of(key, record) == never) continue;
      if (key.kind == Key::string) {
        record.made = {{time_}, host.id};
        record.end = end;
        commit(host, key, record);
        continue;
      }
      write(host, {Key::ttl, record.generation}, {.is_tombstone = end == never, .end = end});
      if (end == never) persisted_.insert(record.generation);
      known_to_ttl_.emplace(time_, record.written());
    }
  }

  // ---- replication -----------------------------------------------------------------------------

  static void store(Host& host, Key key, const Record& record) {
    host.records[key] = record;
    for (const auto& [hlc, writer] : {record.stamp, record.made})
      host.newest[writer] = std::max(host.newest[writer], hlc.value);
    std::erase_if(host.records, [&](const auto& one) {
      return !one.second.is_tombstone && host.is_below_floor(one.first, one.second);
    });
  }

  void merge(Host& host, Key key, Record record) {
    if (!record.is_tombstone && host.is_below_floor(key, record)) return;
    // An element that has expired here still replaces an older one.
    if (key.kind == Key::field && !record.is_tombstone && host.has_passed(key, record)) {
      expired_.insert(record.written());
      record.is_tombstone = true;
    }
    const auto* const ours = host.find(key);
    if (ours == nullptr || ours->rank() < record.rank()) store(host, key, record);
  }

  static bool can_talk(const Host& a, const Host& b) {
    if (a.state != Host::removed && b.state != Host::removed)
      return a.state == Host::current || b.state == Host::current;
    // Two tills of one shop.
    return a.state == b.state && a.horizon == b.horizon && !a.is_joining && !b.is_joining;
  }

  void rumour(const Host& sender, Host& receiver, Time number) {
    if (sender.records.empty() || sender.state != receiver.state || !can_talk(sender, receiver))
      return;
    const auto& [key, record] = *std::next(
        sender.records.begin(), static_cast<std::ptrdiff_t>(number % sender.records.size()));
    const auto* const ours = receiver.find(key);
    // An amendment travels without its value.
    const bool is_usable = record.made == record.stamp
                               ? record.written() > receiver.horizon
                               : ours != nullptr && ours->stamp == record.stamp;
    if (is_usable && !sender.has_passed(key, record)) merge(receiver, key, record);
  }

  // A passed record is only sent if it ends a record in the receiver's tree.
  static bool is_sent(const Host& sender, const Host& receiver, Key key) {
    const auto* const record = sender.find(key);
    if (record == nullptr) return false;
    if (!sender.has_passed(key, *record)) return true;
    if (const auto* const theirs = receiver.in_tree(key)) return theirs->rank() < record->rank();
    return receiver.has_field([&](const Record& field) {
      if (key.kind == Key::floor) return field.stamp < record->stamp;
      return key.kind == Key::ttl && !record->is_tombstone && field.generation == key.name;
    });
  }

  void give(Host& sender, Host& receiver, Key key) {
    if (!is_sent(sender, receiver, key)) return;
    auto record = *sender.find(key);
    if (key.kind == Key::field && sender.has_passed(key, record)) record.is_tombstone = true;
    merge(receiver, key, record);
    // A passed record is also sent in reply to one that loses to it.
    const auto* const winner = receiver.find(key);
    if (key.kind == Key::ttl && receiver.has_passed(key, *winner)) merge(sender, key, *winner);
  }

  // Whether a host that is behind may keep and send this record.
  bool may_return(const Host& host, const Host& member, Key key) const {
    const auto& record = *host.find(key);
    const auto* const theirs = member.in_tree(key);
    if (record.written() > host.horizon || !is_sent(host, member, key)) return true;
    if (theirs != nullptr && theirs->stamp >= record.stamp) return true;
    const bool has_passed = host.has_passed(key, record);
    if (key.kind == Key::ttl && !record.is_tombstone && (theirs == nullptr || has_passed) &&
        holds(Guard::purged_persist)) {
      // The members have held data of its generation, and may have purged a later PERSIST.
      const auto is_seen = [&](const Record& field) {
        return field.generation == key.name && !roster_.is_unseen(field.stamp);
      };
      if (member.has_field(is_seen)) return false;
    }
    if (has_passed) return roster_.is_of_absent_or_left(record.made);
    if (roster_.is_unseen(holds(Guard::unseen_by_value) ? record.stamp : record.made)) return true;
    if (theirs != nullptr && roster_.is_unseen_successor(record.stamp, theirs->stamp)) return true;
    // Unseen elements need their TTL record, whoever wrote it. Otherwise they would never expire.
    const auto is_unseen = [&](const Record& field) { return roster_.is_unseen(field.stamp); };
    return key.kind == Key::ttl && holds(Guard::unseen_keeps_ttl) && host.has_field(is_unseen);
  }

  void set_aside(Host& host, Key key) {
    const auto record = *host.find(key);
    const bool is_unsent = record.made.origin == host.id || !roster_.was_received(record.made);
    if (is_unsent && handed_over_.contains(record.made.hlc.value)) effects_.insert(offered_again);
    const auto* const ttl =
        key.kind == Key::field ? host.find({Key::ttl, record.generation}) : nullptr;
    if (is_unsent || (ttl != nullptr && !roster_.was_received(ttl->made)))
      listed_.emplace_back(key, record);
    host.records.erase(key);
  }

  // Visits the first `count` keys. A host that is full sends its records, but stores none.
  void exchange(Host& host, Host& member, std::size_t count, bool is_full) {
    std::set<Key> keys;
    for (const auto* const side : {&host, &member}) {
      for (const auto& [key, record] : side->records) keys.insert(key);
    }
    for (const auto key : keys) {
      if (count-- == 0) return;
      const bool is_judged = host.state == Host::behind && host.records.contains(key);
      if (is_judged && !may_return(host, member, key)) set_aside(host, key);
      give(host, member, key);
      if (!is_full) give(member, host, key);
      sweep(host);
      sweep(member);
    }
  }

  // The first repair of a returning host sends nothing. Only its effect on TTLs matters here.
  void fetch_ttls(Host& host, const Host& member) {
    for (const auto& [key, record] : member.records) {
      if (key.kind == Key::ttl && member.in_tree(key) != nullptr) merge(host, key, record);
    }
    for (const auto& [key, record] : Store{host}.records) {
      const bool has_ended = key.kind == Key::ttl && host.has_passed(key, record);
      if (has_ended && !record.is_tombstone && !may_return(host, member, key)) set_aside(host, key);
    }
    host.must_fetch_first = false;
    sweep(host);
  }

  void repair(Host& a, Host& b, std::size_t count = never) {
    if (!can_talk(a, b)) return;
    if (b.state == Host::behind) return repair(b, a, count);
    if (a.must_fetch_first) fetch_ttls(a, b);
    exchange(a, b, count, false);
    if (count != never) return;
    if (a.state == Host::behind) {
      a.state = Host::current;
      a.is_joining = false;
      a.received.clear();
    }
    a.received[a.id] = b.received[b.id] = time_;
    for (const auto& [writer, time] : a.received)
      b.received[writer] = std::max(b.received[writer], time);
    a.received = b.received;
    if (&a != hosts_.data() && &b != hosts_.data()) return;
    for (const auto* const host : {&a, &b}) {
      for (const auto& [key, record] : host->records) {
        if (record.made.origin == host->id) handed_over_.insert(record.made.hlc.value);
      }
    }
    // The office covers all members now.
    if (std::ranges::count(hosts_, Host::behind, &Host::state) == 0) publish(hosts_[0]);
  }

  // All members repair until nothing changes.
  void settle() {
    for (bool has_changed = true; has_changed;) {
      const auto before = hosts_;
      for (std::size_t i = 0; i < hosts_.size(); ++i) {
        auto& next = hosts_[(i + 1) % hosts_.size()];
        if (next.state != Host::removed) repair(hosts_[i], next);
      }
      has_changed = before != hosts_;
    }
  }

  // ---- the horizon, removal and return ---------------------------------------------------------

  void assign_new_id(Host& host) {
    host.id = {roster_.intervals().size() + 1};
    roster_.add({host.id});
  }

  void publish(Host& host, std::optional<core::NodeId> only = {}) {
    if (!is_upgraded_) return;
    for (auto interval : roster_.forgotten()) {
      if (interval.id != only.value_or(interval.id)) continue;
      if (host.state == Host::current) interval.received = {host.received[interval.id]};
      interval.newest = {std::max(
          {Time{1}, interval.until.value, interval.received.value, host.newest[interval.id]})};
      if (only)
        interval.newest_at_removal = {std::max(interval.until.value, host.newest[interval.id])};
      roster_.add(interval);
    }
  }

  // Removes the elements of generations that the horizon has passed.
  void sweep(Host& host) {
    if (host.must_fetch_first) return;
    std::vector<Key> ended;
    for (const auto& [key, record] : host.records) {
      if (key.kind == Key::field && !record.is_tombstone && host.has_passed(key, record))
        ended.push_back(key);
    }
    for (const auto key : ended) {
      auto& record = host.records[key];
      expired_.insert(record.written());
      // It may have replaced a delete, or an older element that some member still holds.
      const bool is_unsent =
          roster_.is_of_absent_or_left(record.stamp) && !roster_.was_received(record.stamp);
      if (is_unsent && holds(Guard::unseen_element_ends)) {
        record.is_tombstone = true;
      } else {
        host.records.erase(key);
      }
    }
  }

  void drop_passed(Host& host) {
    publish(host);
    sweep(host);
    std::erase_if(host.records,
                  [&](const auto& one) { return host.has_passed(one.first, one.second); });
  }

  void purge(Time window) {
    settle();
    for (auto& host : hosts_) {
      if (host.state == Host::removed) continue;
      host.horizon = std::max(host.horizon, time_ - skew - window);
      drop_passed(host);
    }
  }

  void remove(Host& host) {
    if (&host == hosts_.data() || host.state == Host::removed) return;
    host.state = Host::removed;
    roster_.forget(host.id, {host.horizon}, stability::RemovalReason::absent);
    publish(hosts_[0], host.id);
  }

  void enter(Host& host) {
    if (host.state != Host::removed) return;
    first_return_ = std::min(first_return_, time_);
    host.state = Host::behind;
    host.is_joining = true;
    host.must_fetch_first = fetches_first_;
    host.horizon = hosts_[0].horizon;
    assign_new_id(host);
    sweep(host);
  }

  void purge_early(Host& host, Host& member) {
    if (!is_upgraded_ || host.state != Host::behind || member.state != Host::current) return;
    // Even a full host has space for a TTL record that replaces one of its own.
    if (host.must_fetch_first) fetch_ttls(host, member);
    sweep(host);
    const auto before = member.records;
    exchange(host, member, never, true);
    if (member.records == before) drop_passed(host);
  }

  // ---- checks ----------------------------------------------------------------------------------

  // Compares the office with a host that has received every write, and has purged nothing.
  void judge(Key key) {
    const Store office{hosts_[0].readable(time_)};
    const Store ideal{ideal_.readable(time_)};
    const auto* const shown = office.find(key);
    const auto* const wanted = ideal.find(key);
    if (shown == nullptr && wanted == nullptr) return;
    if (shown != nullptr && wanted != nullptr && shown->stamp == wanted->stamp) return;
    const auto& record = shown != nullptr ? *shown : *wanted;
    const bool is_listed = std::ranges::any_of(listed_, [&](const auto& entry) {
      const auto& [at, listed] = entry;
      if (at == Key{Key::ttl, record.generation}) return true;
      return (at == key || at.kind == Key::floor) && listed.made >= record.stamp;
    });
    effects_.insert(is_listed ? needs_rescue_list : difference(key, shown, wanted));
  }

  // Its writer was removed, or may not have caught up yet.
  bool is_offline(const Record& record) const {
    return roster_.is_forgotten(record.stamp.origin) || record.written() > first_return_;
  }

  // The field has expired somewhere, and its last TTL was set offline or without knowing the field.
  bool may_stay_expired(const Record& field) const {
    const auto* const ttl = ideal_.find({Key::ttl, field.generation});
    if (ttl == nullptr || !expired_.contains(field.written())) return false;
    if (is_offline(*ttl)) return true;
    if (known_to_ttl_.contains({ttl->written(), field.written()})) return false;
    // A returning host hears of the members' TTL, unless they have purged it.
    return !is_offline(field) || !was_running_at_return(*ttl);
  }

  bool was_running_at_return(const Record& ttl) const {
    return !ttl.is_tombstone && ttl.written() < first_return_;
  }

  Effect difference(Key key, const Record* shown, const Record* wanted) const {
    if (shown != nullptr && replaced_.contains(shown->written())) return delete_undone;
    if (wanted != nullptr) return may_stay_expired(*wanted) ? expired_elsewhere : write_lost;
    const bool needs_ttl =
        written_with_ttl_.contains(shown->written()) && !persisted_.contains(shown->generation);
    if (needs_ttl && hosts_[0].end_of(key, *shown) == never && ideal_.end_of(key, *shown) != never)
      return ttl_lost;
    return is_offline(*shown) ? survives_unseen_change : old_value_returns;
  }

  bool is_upgraded_;
  bool fetches_first_;  // A returning host gets the members' TTL records before it sweeps.
  Time time_ = 10;
  std::array<Host, 3> hosts_;
  stability::MembershipHistory roster_;

  // Only the checks read these. The sets hold the times of writes.
  Store ideal_;
  Time first_return_ = never;
  std::set<Time> replaced_;
  std::set<Time> handed_over_;
  std::set<Time> written_with_ttl_;
  std::set<Time> persisted_;
  std::set<Time> expired_;
  std::set<std::pair<Time, Time>> known_to_ttl_;  // A TTL record, and a field that its writer read.
  std::vector<std::pair<Key, Record>> listed_;    // The marked entries of all rescue lists.
  Effects effects_;
};

// After `steps`, the hosts share some data, work apart, and meet again.
Steps random_history(std::uint64_t seed, Steps steps = {}) {
  using Weights = std::vector<std::pair<Step::Kind, std::size_t>>;
  core::Prng prng{seed};
  const auto one_of = [&](std::initializer_list<Time> numbers) {
    return numbers.begin()[prng.below(numbers.size())];
  };
  const auto commands =
      seed % 2 == 0 ? Weights{{Step::set, 5}, {Step::expire, 4}, {Step::del, 2}}
                    : Weights{{Step::hset, 6}, {Step::expire, 5}, {Step::hdel, 2}, {Step::del, 1}};
  const auto add_phase = [&](std::uint64_t length_max, Weights weights) {
    weights.insert(weights.end(), commands.begin(), commands.end());
    std::vector<Step::Kind> kinds;
    for (const auto& [kind, weight] : weights) kinds.insert(kinds.end(), weight, kind);
    for (auto left = 1 + prng.below(length_max); left > 0; --left) {
      Step step{kinds[prng.below(kinds.size())], prng.below(3), prng.below(2), prng.below(2)};
      if (step.kind == Step::set) step.number = one_of({0, 0, 3, 10, 60});
      if (step.kind == Step::expire) step.number = one_of({0, 3, 10, 60});
      if (step.kind == Step::purge) step.number = one_of({0, 0, 6});
      if (step.kind == Step::rumour || step.kind == Step::broken_repair)
        step.number = one_of({1, 2, 3});
      steps.push_back(step);
    }
  };
  add_phase(7, {{Step::repair, 6}, {Step::rumour, 4}, {Step::purge, 2}});
  if (prng.chance(1, 2)) steps.push_back({Step::remove, 1});
  steps.push_back({Step::remove, 2});
  add_phase(9, {{Step::repair, 3}, {Step::wait, 1}});
  steps.insert(steps.end(), {{Step::wait}, {Step::purge}});
  add_phase(10, {{Step::enter, 14},
                 {Step::purge_early, 8},
                 {Step::repair, 6},
                 {Step::broken_repair, 4},
                 {Step::purge, 4},
                 {Step::remove, 2},
                 {Step::rumour, 1}});
  return steps;
}

std::string text_of(const Steps& steps) {
  constexpr std::array names{"set",    "hset",   "hdel",          "del",    "expire",
                             "rumour", "repair", "broken_repair", "remove", "wait",
                             "purge",  "enter",  "purge_early"};
  std::string text;
  for (const auto& [kind, host, number, with] : steps)
    text += std::format("{{{}, {}, {}, {}}}, ", names[kind], host, number, with);
  return text;
}

Steps shortened(Steps steps) {
  for (std::size_t i = steps.size(); i-- > 0;) {
    auto fewer = steps;
    fewer.erase(fewer.begin() + static_cast<std::ptrdiff_t>(i));
    if (has_error(Shops{true}.run(fewer))) return shortened(fewer);
  }
  return steps;
}

void check_is_needed(Guard guard, Effect error, const Steps& steps) {
  CHECK_FALSE(has_error(Shops{true}.run(steps)));
  core::left_out = guard;
  const auto effects = Shops{true}.run(steps);
  core::left_out = Guard::none;
  CHECK(effects.contains(error));
}

TEST_CASE("an offline PERSIST does not bring back a deleted string") {
  using enum Step::Kind;
  check_is_needed(Guard::unseen_by_value, delete_undone,
                  {{set, 0, 60}, {repair, 2}, {remove, 2}, {expire, 2}, {del, 0}, {wait}, {purge}});
}

// The office has the second of two writes, but still the old value of the first field.
TEST_CASE(
    "after an interrupted transfer, a write replaces the older version that the members hold") {
  using enum Step::Kind;
  const Steps steps{{hset, 0},      {repair, 2}, {hset, 2}, {hset, 2, 1},
                    {rumour, 2, 1}, {remove, 2}, {wait},    {purge}};
  CHECK(Shops{true}.run(steps).empty());
  check_is_needed(Guard::unseen_successor, needs_rescue_list, steps);
}

// Few of the other random histories leave the members with an older version of a record.
TEST_CASE("random histories that begin with an interrupted transfer") {
  using enum Step::Kind;
  const Steps interrupted{{hset, 0}, {repair, 1},  {repair, 2},
                          {hset, 2}, {hset, 2, 1}, {rumour, 2, 1}};
  for (const auto seed : seeds_of_walks(1'000)) {
    const auto steps = random_history(2 * seed + 1, interrupted);
    if (has_error(Shops{true}.run(steps))) FAIL(text_of(shortened(steps)));
  }
}

TEST_CASE("a deleted value does not replace an older one that another host has brought back") {
  using enum Step::Kind;
  check_is_needed(Guard::predecessor_in_time, delete_undone,
                  {{remove, 1},
                   {set, 1},
                   {set, 2},
                   {repair, 2},
                   {remove, 2},
                   {del, 0},
                   {wait},
                   {purge},
                   {enter, 1},
                   {repair, 1, 0, 1}});
}

TEST_CASE("an offline EXPIRE does not end a hash that the members have made persistent since") {
  using enum Step::Kind;
  check_is_needed(Guard::purged_persist, write_lost,
                  {{hset, 0},
                   {expire, 0, 60},
                   {repair, 2},
                   {remove, 2},
                   {expire, 2, 3},
                   {expire, 0},
                   {wait},
                   {purge}});
}

TEST_CASE("a field that has expired offline still replaces the field that was deleted before it") {
  using enum Step::Kind;
  check_is_needed(
      Guard::unseen_element_ends, delete_undone,
      {{hset, 0}, {repair, 2}, {remove, 2}, {hdel, 2}, {hset, 2}, {expire, 2, 3}, {wait}, {purge}});
}

// Host 1 brings the field, and host 2 its TTL. The office removes the field before host 2 has it.
TEST_CASE("a field that one till brings and the other expires still replaces the older field") {
  using enum Step::Kind;
  check_is_needed(Guard::unseen_element_ends, old_value_returns,
                  {{hset, 2},
                   {remove, 1},
                   {remove, 2},
                   {hset, 0, 1},
                   {repair, 1},
                   {expire, 2, 3},
                   {wait},
                   {purge},
                   {hset, 1, 1},
                   {enter, 2},
                   {repair, 2}});
}

TEST_CASE("an unsent field keeps a TTL that the members have purged") {
  using enum Step::Kind;
  check_is_needed(Guard::unseen_keeps_ttl, ttl_lost,
                  {{hset, 0},
                   {expire, 0, 60},
                   {repair, 2},
                   {remove, 2},
                   {hset, 2, 1},
                   {expire, 0, 3},
                   {wait},
                   {purge}});
}

TEST_CASE("a field that has expired offline survives if the members have extended its TTL") {
  using enum Step::Kind;
  const Steps steps{{hset, 0}, {expire, 0, 10}, {repair, 2}, {remove, 2},
                    {hset, 2}, {expire, 0, 60}, {wait},      {purge}};
  CHECK(Shops{true}.run(steps).empty());
  CHECK(Shops{true, false}.run(steps).contains(write_lost));
}

// STARLING_MODEL_WALKS=60000 gives the figures in README.md.
TEST_CASE("returning hosts undo no delete, and rarely need the rescue list") {
  std::array<std::map<Effect, std::size_t>, 2> counts;
  for (const bool is_upgraded : {false, true}) {
    auto& count = counts[is_upgraded];
    const auto seeds = seeds_of_walks(3'000);
    for (const auto seed : seeds) {
      const auto steps = random_history(seed);
      const auto effects = Shops{is_upgraded}.run(steps);
      for (const auto effect : effects) ++count[effect];
      if (is_upgraded && has_error(effects))
        FAIL("error ", int{*effects.begin()}, ": ", text_of(shortened(steps)));
    }
    std::printf(
        "%s, %zu histories: %zu need the rescue list, %zu offer handed-over writes, %zu undo a "
        "delete, %zu lose a write, %zu keep an offline write despite a later change, %zu keep a "
        "field expired\n",
        is_upgraded ? "merging unseen writes" : "as in 0.4", static_cast<std::size_t>(seeds.size()),
        count[needs_rescue_list], count[offered_again], count[delete_undone], count[write_lost],
        count[survives_unseen_change], count[expired_elsewhere]);
  }
  CHECK(counts[1][needs_rescue_list] * 5 <= counts[0][needs_rescue_list]);
}

}
}
