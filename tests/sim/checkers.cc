#include "sim/checkers.h"

#include <algorithm>
#include <array>
#include <format>

#include "core/key.h"
#include "crdt/stub.h"
#include "sim/sibling_book.h"

namespace starling::sim {

bool is_uploaded(core::BytesView record) {
  static const auto keys = core::begin_of_user_keys(uploads_prefix);
  static const auto receipts = core::begin_of_user_keys(core::receipts_prefix, core::documents);
  const auto base = core::key_for_users(record);
  return base.starts_with(keys) || base.starts_with(receipts);
}

bool has_passed(core::Hlc horizon, const core::RecordHead& head) {
  const auto from = core::purgeable_from(head);
  return from && *from <= horizon;
}

bool has_value(const core::RecordHead& head, core::Hlc now) {
  return head.is_live(now.ms()) && !head.is_reset();
}

namespace {

std::string text_of(const core::Bytes& key) { return text_of_key(key); }

std::string text_of(const Write& write) {
  return std::format("write {} ({} {} on host {}, {})", write.id,
                     write.intent.is_erase       ? "DEL"
                     : write.intent.is_amendment ? "EXPIRE"
                                                 : "SET",
                     text_of(write.intent.key), write.intent.host,
                     write.intent.level == node::Ack::fast ? "fast" : "durable");
}

using WritesOfKey = std::vector<const Write*>;

// The writes that have reached a store, the newest first.
std::map<core::Bytes, WritesOfKey> stored_writes(const History& history) {
  std::map<core::Bytes, WritesOfKey> by_key;
  for (const auto& write : history.writes()) {
    if (write.at_least) by_key[write.intent.key].push_back(&write);
  }
  for (auto& [key, writes] : by_key)
    std::ranges::stable_sort(writes, std::greater{}, &Write::at_least);
  return by_key;
}

std::map<core::Bytes, core::RecordHead> heads_above(core::Hlc horizon, const Contents& contents) {
  std::map<core::Bytes, core::RecordHead> heads;
  for (const auto& [key, record] : contents) {
    if (!has_passed(horizon, record.head)) heads.emplace(key, record.head);
  }
  return heads;
}

// True if the horizon has passed a write of `key` at or above `demand`. Then a missing record was
// purged, not lost.
bool may_be_gone(const WritesOfKey& writes, const Write& demand, core::Hlc horizon) {
  return std::ranges::any_of(writes, [&](const Write* write) {
    return write->rank && write->may_go && write->fate != Fate::refused &&
           *write->rank >= *demand.at_least && *write->may_go <= horizon;
  });
}

// A member was forgotten before others heard that it had ended the life of this value, and the
// horizon has passed that since. When the host returns, it takes the value as the members hold it.
// That no horizon passes what a member lacks is checked elsewhere.
bool was_ended_by_nobody(const Write& demand, const Contents& contents, core::Hlc horizon,
                         const std::set<core::NodeId>& former) {
  const auto found = contents.find(demand.intent.key);
  return demand.intent.is_amendment && former.contains(demand.at_least->made().origin) &&
         demand.may_go && *demand.may_go <= horizon && found != contents.end() &&
         found->second.head.stamp == demand.at_least->stamp;
}

std::optional<Violation> check_genuine(const History& history, const core::Bytes& key,
                                       const core::Record& record) {
  const auto where = text_of(key) + " at " + stamp_text(record.head.stamp);
  if (record.head.tombstone) {
    const bool was_deleted = std::ranges::any_of(history.writes(), [&](const Write& write) {
      return write.intent.is_erase && write.intent.key == key && write.rank == Rank{record.head} &&
             write.fate != Fate::refused;
    });
    if (was_deleted) return std::nullopt;
    return Violation{Invariant::records_genuine, "a tombstone that no client wrote: " + where};
  }
  if (crdt::is_stub(key, record)) {
    const bool was_written = std::ranges::any_of(history.writes(), [&](const Write& write) {
      return write.intent.key == key && write.rank && write.rank->stamp == record.head.stamp &&
             write.fate != Fate::refused &&
             merkle::value_hash(value_of(write.id, write.intent.is_padded)) ==
                 record.head.value_hash;
    });
    if (was_written) return std::nullopt;
  }
  if (merkle::value_hash(record.value) != record.head.value_hash) {
    return Violation{Invariant::records_genuine,
                     "a value that does not belong to its head: " + where};
  }
  const auto id = write_of(record.value);
  const auto* write = id ? history.find(*id) : nullptr;
  if (write == nullptr || write->intent.is_erase || write->intent.key != key) {
    return Violation{Invariant::records_genuine, "a value that no client wrote: " + where};
  }
  if (write->fate == Fate::refused) {
    return Violation{Invariant::refused_stays_refused, text_of(*write) + " took effect"};
  }
  if (!write->rank || write->rank->stamp != record.head.stamp) {
    return Violation{Invariant::records_genuine,
                     text_of(*write) + " came back under another stamp: " + where};
  }
  return std::nullopt;
}

}

Violations check_promises(const History& history, const Contents& contents, core::Hlc horizon,
                          const Rescued& rescued, const std::set<core::NodeId>& former) {
  Violations violations;
  for (const auto& [key, record] : contents) {
    if (is_uploaded(key)) continue;
    if (auto violation = check_genuine(history, key, record)) violations.push_back(*violation);
  }
  for (const auto& [key, writes] : stored_writes(history)) {
    const auto found = contents.find(key);
    const bool is_held = found != contents.end();
    const auto aside = rescued.find(key);
    std::optional<core::Stamp> ended;  // This value has lost its last TTL, and so the earlier ones.
    for (const auto* write : writes) {
      if (write->fate != Fate::acknowledged) continue;
      const auto& rank = *write->at_least;
      if (is_held ? Rank{found->second.head} >= rank : may_be_gone(writes, *write, horizon)) break;
      if (was_ended_by_nobody(*write, contents, horizon, former)) ended = rank.stamp;
      auto excuse = write->excuse;
      if (!excuse && ended == rank.stamp) excuse = Exemption::ttl_of_forgotten_host;
      if (aside != rescued.end() && aside->second >= rank) excuse = Exemption::rescue_list;
      const auto left =
          is_held ? "the record of " + rank_text(Rank{found->second.head}) : "nothing";
      violations.push_back(
          {write->intent.is_erase ? Invariant::no_delete_undone : Invariant::no_write_lost,
           text_of(*write) + " was acknowledged at " + rank_text(rank) + ", and there is " + left,
           excuse, key, rank.stamp, rank.amended});
      if (!excuse) break;
    }
  }
  for (const auto& write : history.writes()) {
    if (write.fate != Fate::acknowledged || write.did_nothing || write.at_least) continue;
    violations.push_back(
        {Invariant::no_write_lost, text_of(write) + " was acknowledged and never written"});
  }
  return violations;
}

Violations check_purged(std::size_t host, const Contents& contents, core::Hlc horizon) {
  const auto left = std::ranges::find_if(
      contents, [&](const auto& entry) { return has_passed(horizon, entry.second.head); });
  if (left == contents.end()) return {};
  return {{Invariant::purgeable_records_are_purged,
           std::format("host {} still holds {} at {}", host, text_of(left->first),
                       stamp_text(left->second.head.stamp))}};
}

Violations check_kept(const Contents& before, const Contents& after,
                      const std::set<std::pair<core::Bytes, core::Stamp>>& listed, core::Hlc now) {
  Violations violations;
  for (const auto& [key, record] : before) {
    const auto& head = record.head;
    if (after.contains(key) || !has_value(head, now)) continue;
    if (listed.contains({core::Bytes{core::key_for_users(key)}, head.stamp})) continue;
    violations.push_back(
        {Invariant::no_live_record_dropped,
         std::format("a start removes {} at {}", text_of(key), stamp_text(head.stamp))});
  }
  return violations;
}

Violations check_stubs(std::size_t host, const ports::Batch& changes, core::Hlc now) {
  Violations violations;
  for (const auto& change : changes.records.writes()) {
    // Only its generation tells when an element expires. TypeBook notices a missing value.
    if (core::is_element(change.key) || change.after.is_expired(now.ms())) continue;
    if (!crdt::is_stub(change.key, change.record())) continue;
    violations.push_back(
        {Invariant::no_live_record_dropped,
         std::format("host {} stores a stub of {}", host, text_of_key(change.key))});
  }
  return violations;
}

Violations check_counts(const node::Status& status, const Contents& contents) {
  core::BySpace held{};
  for (const auto& [key, record] : contents) {
    if (!record.head.tombstone) ++held[core::space_of(key)];
  }
  Violations violations;
  for (std::size_t space = 0; space < core::spaces; ++space) {
    const auto told = status.live_records[space];
    if (told == held[space]) continue;
    violations.push_back({Invariant::records_are_counted,
                          std::format("{} reports {} live records in space {}, and holds {}",
                                      status.name, told, space, held[space])});
  }
  return violations;
}

Violations check_shares(const Contents& contents) {
  constexpr std::size_t shares_max = 2;
  constexpr auto series_bytes = sizeof(std::uint64_t);
  std::map<core::Bytes, std::size_t> shares;
  for (const auto& [key, record] : contents) {
    if (!core::is_share(key) || record.head.is_reset()) continue;
    if (++shares[key.substr(0, key.size() - series_bytes)] <= shares_max) continue;
    return {{Invariant::shares_are_bounded, text_of(key) + " is the third one of its node"}};
  }
  return {};
}

Violations check_answers(const History& history) {
  Violations violations;
  for (const auto& write : history.writes()) {
    if (write.fate == Fate::open)
      violations.push_back({Invariant::calls_are_answered, text_of(write) + " got no reply"});
  }
  return violations;
}

bool is_settled(const View& view) {
  return std::ranges::all_of(view.contents, [&](const auto& entry) {
    return core::cut_of(entry.second.head.made().hlc) <= view.cut;
  });
}

Violations check_roots(const merkle::DigestKey& key, const std::vector<View>& views) {
  Violations violations;
  std::map<std::pair<core::Cut, core::Hlc>, std::vector<const View*>> by_cut;
  for (const auto& view : views) {
    if (!is_settled(view)) continue;
    merkle::Summary sum;
    for (const auto& [name, record] : view.contents) {
      if (!has_passed(view.horizon, record.head)) sum += key.item(name, record.head);
    }
    if (sum != view.root) {
      violations.push_back({Invariant::root_is_sum,
                            std::format("host {} at cut {}: {} records, sum of {}", view.host,
                                        view.cut.second, view.root.count, sum.count)});
    }
    by_cut[{view.cut, view.horizon}].push_back(&view);
  }
  for (const auto& [moment, same] : by_cut) {
    const auto& [cut, horizon] = moment;
    const auto heads = heads_above(horizon, same.front()->contents);
    for (const auto* view : same) {
      const auto* first = same.front();
      const bool are_equal = heads == heads_above(horizon, view->contents);
      if ((view->root == first->root) == are_equal) continue;
      violations.push_back(
          {Invariant::equal_data_equal_roots,
           std::format("hosts {} and {} at cut {}", first->host, view->host, cut.second)});
    }
  }
  return violations;
}

Violations check_gives(const node::Status& giver, std::span<const ports::KeyedRecord> given,
                       const std::set<core::NodeId>& absent) {
  if (giver.is_current) return {};
  const auto below = std::ranges::find_if(given, [&](const auto& one) {
    return one.record.head.stamp.hlc <= giver.horizon &&
           (one.record.head.tombstone || !one.record.value.empty()) &&
           !one.record.head.is_amended() && !absent.contains(one.record.head.stamp.origin);
  });
  if (below == given.end()) return {};
  return {{Invariant::host_behind_sends_nothing_old,
           std::format("{} gave {} at {}, horizon {}", giver.name, text_of(below->key),
                       stamp_text(below->record.head.stamp), giver.horizon.ms())}};
}

std::span<const ports::KeyedRecord> given_records(const node::Frame& frame) {
  if (const auto* const delta = std::get_if<gossip::Delta>(&frame.body)) return delta->records;
  const auto* message = std::get_if<reconcile::Message>(&frame.body);
  const auto* records = message == nullptr ? nullptr : records_in(*message);
  if (records == nullptr) return {};
  return *records;
}

Violations check_no_repair(const node::Status& before, const node::Status& after) {
  const auto sum = [](const node::Counters& counters) {
    return std::array{counters.sessions_equal, counters.sessions_repaired, counters.sessions_failed,
                      counters.exchanged_in, counters.exchanged_out};
  };
  const auto was = sum(before.counters);
  const auto is = sum(after.counters);
  if (was == is && after.sessions_open == 0) return {};
  return {{Invariant::no_repair_when_equal,
           std::format("{}: sessions equal {}, repaired {}, failed {}, open {}; records in {}, "
                       "out {}",
                       after.name, is[0] - was[0], is[1] - was[1], is[2] - was[2],
                       after.sessions_open, is[3] - was[3], is[4] - was[4])}};
}

void ReadBook::on_read(const History& history, std::size_t host, const core::Bytes& key,
                       core::BytesView value) {
  const auto id = write_of(value);
  const auto* write = id ? history.find(*id) : nullptr;
  if (write == nullptr || write->intent.key != key || write->intent.is_erase) {
    violations_.push_back({Invariant::reads_genuine,
                           "host " + std::to_string(host) +
                               " returned a value that no client wrote for " + text_of(key)});
    return;
  }
  if (!write->rank) return;  // Not in a batch yet: nothing to compare.
  const auto& stamp = write->rank->stamp;
  auto& [newest, excuse] = served_[{host, key}];
  if (stamp < newest) {
    violations_.push_back({Invariant::reads_rise,
                           std::format("host {} served {} of {} after {}", host, stamp_text(stamp),
                                       text_of(key), stamp_text(newest)),
                           is_ruled(key) ? Exemption::older_read_under_rule : excuse, key, newest});
  }
  newest = stamp;
  excuse.reset();
}

void ReadBook::on_loss(std::size_t host, Exemption why) {
  for (auto& [host_and_key, served] : served_) {
    if (host_and_key.first == host) served.excuse = why;
  }
}

}
