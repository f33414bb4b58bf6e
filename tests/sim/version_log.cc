#include "sim/version_log.h"

#include <algorithm>
#include <charconv>

#include "merkle/hash.h"
#include "support/writes.h"
#include "types/stub.h"

namespace starling::sim {
namespace {

bool continues_generation(const Version& one, const Version& ttl) {
  return core::is_ttl_record(ttl.place) && !ttl.head.tombstone &&
         (one.place == ttl.place ||
          one.generation == core::split_element(ttl.place).first_generation());
}

}

Writes amount_of(core::BytesView key, types::Type type, core::BytesView text, double score) {
  if (!is_typed(key)) return merkle::value_hash(text);
  if (type == types::Type::set) return 1;
  if (type == types::Type::zset) return static_cast<Writes>(score);
  auto amount = ~Writes{0};
  std::from_chars(text.data(), text.data() + text.size(), amount);
  return amount;
}

Version::Version(core::BytesView key, const core::Record& record)
    : core::Record{record.head, {}, false, record.context},
      place{key},
      is_stub{types::is_stub(key, record)} {
  if (!is_typed(key)) amount = head.value_hash;
  if (!is_typed(key) || record.value.empty()) return;
  if (!core::is_element(key)) {
    amount = amount_of(key, types::Type::string, record.value, 0);
    return;
  }
  const auto split = core::split_element(key);
  const auto parts = types::split_value(split, record.value);
  generation = parts.generation.id;
  if (split.is_share) {
    const auto share = types::Share::decode(parts.payload).value();
    amount = writes_in(share.added);
    taken = writes_in(share.taken);
    added_at = share.added.last();
  } else {
    amount = amount_of(key, types::type_of(split.kind), parts.payload,
                       split.kind == core::Kind::scored ? types::decode_score(parts.payload) : 0);
  }
}

// A sibling is a write of its key like any other.
void Versions::add(const Version& version) {
  const auto base = core::key_for_users(version.place);
  if (core::space_of(base) >= core::databases) return;
  auto& known = keys[base][core::is_element(version.place) ? version.place : base];
  const auto next = std::ranges::lower_bound(known, version.head, {}, &Version::head);
  if (next == known.end() || (*next)->head != version.head) {
    known.insert(next, &version);
  } else if ((*next)->amount == 0) {
    *next = &version;
  }
}

const Places& Versions::of(core::BytesView key) const {
  static const Places none;
  const auto found = keys.find(key);
  return found == keys.end() ? none : found->second;
}

// A record that arrives and loses is never stored: only its row shows that the node has taken it.
// Such a row is checked when a cut is compared with the versions of the writers.
void VersionLog::on_batch(std::uint64_t batch, const ports::Batch& changes, std::uint64_t process) {
  for (const auto& change : testing::writes_of(changes)) {
    entries_.push_back({batch, {change.key, change.after}});
    entries_.back().version.is_own = change.is_ours;
    entries_.back().version.process = process;
    entries_.back().version.is_new = !change.before;
  }
  for (const auto& row : changes.rows) {
    const bool is_only_context =
        core::space_of(row.key) == core::siblings && row.ending == ports::Ending::removed;
    if (row.ending < ports::Ending::trace && !is_only_context && row.end > begun_again_at())
      entries_.push_back({batch, {row.key, row.record}});
  }
  for (const auto& [key, head] : changes.removals) {
    if (core::purgeable_from(head)) removed_.push_back({batch, {key, {head}}});
  }
}

void VersionLog::begin_again(std::uint64_t batch, core::Hlc at, const ports::Listing& held) {
  begins_.push_back({batch, at, entries_.size()});
  for (const auto& one : held.records) entries_.push_back({batch, {one.key, one.record}});
}

void VersionLog::on_power_loss(std::uint64_t batches_left) {
  const auto is_lost = [&](const auto& one) { return one.batch > batches_left; };
  std::erase_if(entries_, is_lost);
  std::erase_if(removed_, is_lost);
  std::erase_if(begins_, is_lost);
}

void VersionLog::on_copied() {
  for (auto& one : entries_) one.batch = 0;
  for (auto& one : removed_) one.batch = 0;
  for (auto& one : begins_) one.batch = 0;
}

Versions VersionLog::received() const {
  Versions versions;
  for (auto at = begins_.empty() ? 0 : begins_.back().entry; at < entries_.size(); ++at)
    versions.add(entries_[at].version);
  return versions;
}

void VersionLog::add_own(Versions& made) const {
  for (const auto& [batch, version] : entries_) {
    if (version.is_own) made.add(version);
  }
}

std::set<core::Stamp> VersionLog::expired() const {
  std::set<core::Stamp> changes;
  for (const auto& [batch, version] : entries_) {
    if (version.is_stub) changes.insert(version.head.made());
  }
  for (const auto& [batch, version] : removed_) {
    if (!version.head.tombstone && !core::is_share(version.place) &&
        !core::is_ttl_record(version.place))
      changes.insert(version.head.made());
  }
  return changes;
}

bool VersionLog::has_returned(core::BytesView key) const {
  return std::ranges::any_of(removed_, [&](const Entry& purged) {
    return core::key_for_users(purged.version.place) == key &&
           std::ranges::any_of(entries_, [&](const Entry& taken) {
             // New increments can join a share that is still stored.
             const bool adds = core::is_share(taken.version.place) &&
                               taken.version.amount != taken.version.taken &&
                               continues_generation(taken.version, purged.version);
             return taken.batch > purged.batch && (taken.version.is_new || adds) &&
                    core::key_for_users(taken.version.place) == key &&
                    (taken.version.head.stamp.hlc <= core::purgeable_from(purged.version.head) ||
                     continues_generation(taken.version, purged.version));
           });
  });
}

}
