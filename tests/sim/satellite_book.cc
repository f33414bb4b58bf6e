#include "sim/satellite_book.h"

#include <algorithm>
#include <format>
#include <memory>
#include <ranges>
#include <tuple>
#include <utility>

#include "core/key.h"
#include "crdt/element.h"
#include "replica/write/list.h"
#include "replica/write/stream.h"

namespace starling::sim {
namespace {

// The applications replace these sets as a whole, and put "a" and "z" into every version.
bool is_in_every_version(core::BytesView base, core::BytesView name) {
  const auto is_under = [&](core::BytesView prefix) {
    return base.starts_with(core::begin_of_user_keys(prefix));
  };
  return (name == "a" || name == "z") && (is_under("typed-14-") || is_under("catalogue:set"));
}

std::string short_text_of(core::BytesView value) {
  const auto is_printable = [](char byte) { return ' ' <= byte && byte <= '~'; };
  if (value.size() <= 20 && std::ranges::all_of(value, is_printable)) return std::string{value};
  return std::format("{} bytes {:x}", value.size(), merkle::value_hash(value));
}

}

node::LocalCall write_call(std::function<void(node::RecordAccess&)> body, node::OnReply answer) {
  node::LocalCall call;
  call.is_write = call.may_run_again = true;
  call.reply_to.answer = std::move(answer);
  call.body = [run = std::move(body)](node::RecordAccess& records) {
    run(records);
    return core::Bytes{};
  };
  return call;
}

KeyReading reading_of(node::RecordAccess& records, const core::Bytes& key) {
  const auto [type, expiry_ms, size] = records.describe(key);
  KeyReading reading{.type = type, .expiry_ms = expiry_ms, .size = size, .at_ms = records.now_ms()};
  const auto add = [&](const replica::Element& element) {
    reading.items[core::Bytes{element.name}] =
        std::format("{}/{}/{}", short_text_of(element.value), element.score, element.expiry_ms);
    return true;
  };
  if (type == crdt::Type::string) {
    if (const auto* const record = records.get(key)) add({{}, record->value});
  } else if (type == crdt::Type::list) {
    replica::List{records.collection(key)}.each(crdt::ListEnd::left, 0, add);
  } else if (type == crdt::Type::stream) {
    replica::Stream{records.collection(key)}.each(
        {{}, crdt::StreamId::max()}, core::Direction::forwards,
        [&](const replica::Stream::Entry& entry) { return add({entry.name, entry.payload}); });
  } else if (type != crdt::Type::none) {
    records.collection(key).each(type, {}, 0, add);
  }
  return reading;
}

bool KeyReading::has_content_of(const KeyReading& other) const {
  return std::tie(type, expiry_ms, size, items) ==
         std::tie(other.type, other.expiry_ms, other.size, other.items);
}

std::string KeyReading::text() const {
  auto text = std::format("{} of size {} until {}", crdt::name_of(type), size, expiry_ms);
  for (const auto& [name, value] : items | std::views::take(5))
    text += std::format(" {}={}", short_text_of(name), value);
  return text;
}

void read_keys(Host& host, const std::set<core::Bytes>& keys, std::function<void(KeyReadings)> done,
               const std::function<void(const core::Bytes&)>& on_expired_early) {
  if (keys.empty()) return done({});
  struct Progress {
    std::size_t calls_left;
    std::function<void(KeyReadings)> done;
    KeyReadings readings{};
  };
  const auto progress = std::make_shared<Progress>(Progress{keys.size(), std::move(done)});
  for (const auto& key : keys) {
    node::LocalCall call;
    call.may_run_again = true;
    call.keys = {key};
    call.body = [progress, key](node::RecordAccess& records) {
      progress->readings[key] = reading_of(records, key);
      return core::Bytes{};
    };
    call.reply_to.answer = [progress, key, on_expired_early](const node::LocalReply& reply) {
      if (const auto* const refused = std::get_if<node::Refused>(&reply)) {
        progress->readings.erase(key);
        if (refused->why == node::Refusal::expired_early && on_expired_early) on_expired_early(key);
      }
      if (--progress->calls_left == 0) progress->done(std::move(progress->readings));
    };
    host.deliver(std::move(call));
  }
}

Contents records_in_scope(Host& host, const satellite::Scope& scope) {
  Contents contents;
  for (auto& listed : host.everything().records) {
    if (is_in_scope(scope, listed.key))
      contents.emplace_hint(contents.end(), std::move(listed.key), std::move(listed.record));
  }
  return contents;
}

// ---- batches ------------------------------------------------------------------------------------

void SatelliteBook::on_started() {
  is_reading_ = false;
  for (auto& key : std::views::values(keys_)) key.reading.reset();
}

// The keys of a prefix that leaves the scope are removed, and may return with the prefix.
void SatelliteBook::follow_scope() {
  const auto& scope = host_.node().mirror()->scope();
  if (std::exchange(scope_, scope) == scope || !scope) return;
  std::erase_if(keys_, [&](const auto& one) {
    return !is_in_scope(*scope, one.first) && !scope->local_databases[core::space_of(one.first)];
  });
}

SatelliteBook::Key* SatelliteBook::on_changed(core::BytesView record) {
  const core::Bytes base{core::key_for_users(record)};
  const auto space = core::space_of(base);
  if (!scope_ || space >= core::databases) return nullptr;
  if (!is_in_scope(*scope_, base) && !scope_->local_databases[space]) return nullptr;
  unread_.insert(base);
  return &keys_[base];
}

void SatelliteBook::tell_records(const ports::Batch& batch) const {
  const auto tell = [&](std::string_view verb, core::BytesView key, const core::RecordHead& head) {
    reporter_.tell(
        std::format("{} {} of {}, {}", verb, text_of_key(core::Bytes{key}), rank_text(Rank{head}),
                    head.tombstone ? "a tombstone" : std::format("expiry {}", head.expiry_ms)));
  };
  for (const auto& [key, head] : batch.removals) tell("removes", key, head);
  for (const auto& one : batch.records.writes())
    tell(one.is_ours ? "writes" : "takes", one.key, one.after);
}

void SatelliteBook::on_batch(const ports::Batch& batch) {
  if (reporter_.has_story) tell_records(batch);
  follow_scope();
  for (const auto& removal : batch.removals) {
    auto* const key = on_changed(removal.key);
    if (key == nullptr) continue;
    const auto version = key->records.find(removal.key);
    if (version != key->records.end()) version->second.was_removed = true;
  }
  for (const auto& change : batch.records.writes()) on_write(change);
  read_changes();
}

void SatelliteBook::on_write(const ports::Change& change) {
  auto* const key = on_changed(change.key);
  if (key == nullptr || change.is_stubbing) return;
  key->has_writes = true;
  if (change.is_ours == is_in_scope(*scope_, change.key)) {
    report(Invariant::satellite_stays_in_scope,
           std::format("{} is written by the wrong side", text_of_key(change.key)));
  }
  if (change.is_ours || core::is_share(change.key) || core::is_ttl_record(change.key)) return;

  const Rank rank{change.after};
  const auto before = key->records[core::Bytes{change.key}];
  key->records[core::Bytes{change.key}] = {std::max(before.newest, rank), false};
  if (!change.after.is_live(host_.node_time().ms())) return;
  const auto base = key->records.find(core::Bytes{core::key_for_users(change.key)});
  const bool is_deleted = core::is_element(change.key) && base != key->records.end() &&
                          rank.stamp <= base->second.newest.stamp;
  const bool is_back = before.was_removed && rank.stamp == before.newest.stamp;
  if (!is_deleted && !is_back && rank >= before.newest) return;

  auto text = std::format("stores {} of {} after {}", text_of_key(change.key), rank_text(rank),
                          is_deleted ? "a later delete of its key"
                          : is_back  ? "removing it"
                                     : rank_text(before.newest));
  if (!core::is_element(change.key)) return report(Invariant::satellite_never_goes_back, text);
  key->suspects[core::unescape(core::split_element(change.key).escaped)] = std::move(text);
}

// ---- readings -----------------------------------------------------------------------------------

void SatelliteBook::read_changes() {
  if (is_reading_ || unread_.empty() || !host_.is_up()) return;
  follow_scope();
  std::set<core::Bytes> keys;
  std::set<core::Bytes> written;
  for (const auto& base : std::exchange(unread_, {})) {
    const auto key = keys_.find(base);
    if (key == keys_.end()) continue;
    const auto access =
        host_.node().mirror()->access_to(core::space_of(base), core::decode_key(base).value());
    if (access == satellite::Access::loading) {
      unread_.insert(base);
      continue;
    }
    keys.insert(base);
    if (std::exchange(key->second.has_writes, false)) written.insert(base);
  }
  is_reading_ = true;
  const auto judge_all = [this, written](KeyReadings readings) {
    is_reading_ = false;
    follow_scope();
    for (auto& [base, reading] : readings) judge(base, std::move(reading), written.contains(base));
    if (!readings.empty()) read_changes();
  };
  // The key may change many times during a lead, so its next reading starts afresh.
  const auto forget_reading = [this](const core::Bytes& base) {
    const auto found = keys_.find(base);
    if (found == keys_.end()) return;
    found->second.reading.reset();
    found->second.suspects.clear();
    found->second.lasting.clear();
  };
  read_keys(host_, keys, judge_all, forget_reading);
}

void SatelliteBook::judge(const core::Bytes& base, KeyReading reading, bool had_writes) {
  const auto found = keys_.find(base);
  if (found == keys_.end()) return;
  auto& key = found->second;
  ++keys_read_;
  for (const auto& [name, text] : std::exchange(key.suspects, {})) {
    if (reading.items.contains(name)) report(Invariant::satellite_never_goes_back, text);
  }
  for (const auto& name : std::exchange(key.lasting, {})) {
    if (reading.items.contains(name)) continue;
    report(Invariant::replacement_leaves_no_gap,
           std::format("{} lacks {}: {}", text_of_key(base), name, reading.text()));
  }
  // A record that hides others must not leave before they do. But the entries of a stream may have
  // waited, and a type that the members have purged may have hidden the one that they kept.
  const auto former = key.reading ? key.reading->type : crdt::Type::none;
  const bool may_gain =
      reading.type == crdt::Type::stream || (former != crdt::Type::none && former != reading.type);
  const bool has_only_lost = key.reading && !had_writes && !key.has_writes && !may_gain;
  for (const auto& name : std::views::keys(reading.items)) {
    if (is_in_every_version(base, name)) key.lasting.insert(name);
    if (!has_only_lost || key.reading->items.contains(name)) continue;
    // The members have purged a PERSIST, which therefore arrives as the removal of the TTL record.
    if (is_on_an_upstream(base, name)) continue;
    report(Invariant::satellite_never_goes_back,
           std::format("a removal changes {} from {} to {}", text_of_key(base), key.reading->text(),
                       reading.text()));
    break;
  }
  key.reading = std::move(reading);
}

// Whether it has each record of this element that counts on the satellite.
bool SatelliteBook::is_on_an_upstream(const core::Bytes& base, core::BytesView name) const {
  auto ours = records_in_scope(host_, *scope_);
  std::erase_if(ours, [&](const auto& one) {
    const auto& [key, record] = one;
    if (!core::is_element(key) || core::is_ttl_record(key)) return true;
    const auto element = core::split_element(key);
    return element.base != base || record.head.is_dead_when_made() ||
           crdt::name_of(element, record.value) != name;
  });
  return !ours.empty() && std::ranges::any_of(upstreams_, [&](Host* upstream) {
    const auto theirs = records_in_scope(*upstream, *scope_);
    return std::ranges::all_of(ours, [&](const auto& one) {
      const auto found = theirs.find(one.first);
      return found != theirs.end() && found->second.head.stamp == one.second.head.stamp;
    });
  });
}

void SatelliteBook::report(Invariant invariant, const std::string& detail) const {
  if (may_go_back_ && invariant != Invariant::satellite_stays_in_scope) return;
  reporter_.violated({invariant, detail});
}

}
