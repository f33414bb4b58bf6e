#include "sim/witnesses.h"

#include <ranges>
#include <set>

#include "anchors/evidence.h"
#include "anchors/leaf.h"
#include "merkle/hash.h"
#include "sim/past_laws.h"

namespace starling::sim {
namespace {

constexpr std::uint64_t short_hour_seconds = 10;
constexpr std::size_t hours_per_look = 4;

// The records and the history of a host, with the tables of another disk.
class JoinedSnapshot final : public ports::Snapshot {
 public:
  JoinedSnapshot(const ports::Snapshot& host, const ports::Store& tables)
      : host_{host}, tables_{tables.snapshot()} {}

  core::Result<ports::Listing> list(const core::Range& range,
                                    ports::ListOptions options) const override {
    return host_.list(range, options);
  }
  core::Result<ports::PurgeListing> list_purgeable(const core::PurgePoint& after, core::Hlc up_to,
                                                   std::size_t entries_max) const override {
    return host_.list_purgeable(after, up_to, entries_max);
  }
  core::Result<ports::KeptListing> list_kept(ports::KeptList which, const core::Range& range,
                                             ports::ListOptions options) const override {
    return host_.list_kept(which, range, options);
  }
  core::Result<ports::RowListing> list_rows(const core::Range& positions, core::Hlc ends_after,
                                            ports::ListOptions options) const override {
    return host_.list_rows(positions, ends_after, options);
  }
  core::Result<void> walk(ports::Table table, core::BytesView from, Visit visit) const override {
    return tables_->walk(table, from, visit);
  }

 private:
  const ports::Snapshot& host_;
  std::unique_ptr<ports::Snapshot> tables_;
};

class StoreWithoutSync final : public store::MemoryStore {
 public:
  using MemoryStore::MemoryStore;
  core::Result<void> sync() override { return core::fail(core::Errc::io, "the power is off"); }
};

anchors::Source source_of(const Witnesses::Look& look, const ports::Store& tables) {
  return {std::make_unique<JoinedSnapshot>(look.store, tables), look.node, {1}, "secret"};
}

}

std::vector<Violation> Witnesses::look_at(const Look& look) {
  const auto received = look.log.received();
  std::set<core::Cut> hours;  // The last ones that have changed something.
  for (const auto& [key, chains] : received.keys) {
    for (const auto* one : chains | std::views::values | std::views::join) {
      const auto second =
          (core::cut_of(one->head.made().hlc).second / short_hour_seconds + 1) * short_hour_seconds;
      if (second + 2 <= core::cut_of(look.node.now).second) hours.insert({second});
    }
  }
  while (hours.size() > hours_per_look) hours.erase(hours.begin());
  for (const auto hour : hours) {
    compare(look, look.log.received(core::end_of(hour)), hour);
    sign(look, hour);
  }
  find_roots(look);
  return std::exchange(broken_, {});
}

// Key by key, because two hosts have seldom received the same versions of all keys.
void Witnesses::compare(const Look& look, const Versions& received, core::Cut hour) {
  const auto range = core::range_of_prefix("");
  std::map<core::Bytes, std::string> found;
  const auto take = [&](const history::LastingItem& item) {
    found[core::encode_key(anchors::name_at(item.position).key)] +=
        std::string{crdt::name_of(item.type)} + " " + item.name + "=" +
        core::to_hex(merkle::value_hash(anchors::value_of(item))) + ";";
  };
  if (!history::read_lasting(look.store, range, hour, look.node,
                             {take, [](std::size_t) { return true; }})
           .value())
    return;
  for (const auto& [key, chains] : received.keys) {
    if (!range.contains(key)) continue;
    const auto& own = found[core::Bytes{key}];
    const auto lasting = view_at(key, chains, core::end_of(hour), no_end - 1);
    const auto [first, is_new] =
        items_.try_emplace({core::Bytes{key}, lasting.type, lasting.values}, look.host, own);
    keys_compared += !is_new;
    const auto& [other, theirs] = first->second;
    if (own == theirs) continue;
    broken_.push_back({Invariant::equal_records_give_equal_anchors,
                       "host " + std::to_string(look.host) + " anchors " + *core::decode_key(key) +
                           " at " + std::to_string(hour.second) + " as {" + own + "}, host " +
                           std::to_string(other) + " as {" + theirs + "}"});
  }
}

void Witnesses::sign(const Look& look, core::Cut hour) {
  auto& disk = disk_of(look.host);
  auto& hours = signed_[look.host];
  const auto sign_on = [&](ports::Store&& tables) {
    return anchors::sign_anchor(source_of(look, tables), hour, {""}, {tables, key_, 1 << 30})
        .has_value();
  };
  const bool is_signed =
      prng_.chance(1, 4) ? sign_on(StoreWithoutSync{disk}) : sign_on(store::MemoryStore{disk});
  if (is_signed && !std::ranges::contains(hours, hour)) hours.push_back(hour);
  disk.crash();
}

// Evidence is refused unless the leaves give the signed root.
void Witnesses::find_roots(const Look& look) {
  const store::MemoryStore tables{disk_of(look.host)};
  for (const auto hour : signed_[look.host]) {
    const policy::AnchorRequest request{
        policy::AnchorRequest::Kind::evidence, core::databases - 1, "", hour, false, 1 << 30};
    const auto evidence =
        anchors::make_evidence(source_of(look, tables), tables, request, short_hour_seconds);
    roots_found += evidence.has_value();
    if (evidence) continue;
    broken_.push_back({Invariant::signed_root_is_found_again,
                       "host " + std::to_string(look.host) + " at " + std::to_string(hour.second) +
                           ": " + evidence.error().detail});
  }
}

}
