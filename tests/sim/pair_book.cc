#include "sim/pair_book.h"

#include <algorithm>
#include <format>

#include "core/key.h"
#include "support/writes.h"

namespace starling::sim {

void PairBook::on_start(std::size_t host, std::uint64_t batches, const ports::Listing& records) {
  auto& disk = disks_[host];
  disk.unsynced.clear();
  disk.own.clear();
  disk.checked.clear();
  for (const auto& one : records.records)
    disk.unsynced.push_back({batches, one.key, Rank{one.record.head}});
}

void PairBook::on_batch(std::size_t host, std::uint64_t batch, const ports::Batch& changes) {
  auto& disk = disks_[host];
  for (const auto& [key, head] : changes.removals)
    disk.removed[key] = std::max(disk.removed[key], Rank{head});
  for (const auto& change : testing::writes_of(changes)) {
    disk.unsynced.push_back({batch, change.key, Rank{change.after.head}});
    if (change.is_ours) disk.own.push_back(disk.unsynced.back());
  }
}

void PairBook::on_synced(std::size_t host, std::uint64_t batches) {
  auto& disk = disks_[host];
  for (; !disk.unsynced.empty() && disk.unsynced.front().batch <= batches;
       disk.unsynced.pop_front()) {
    auto& best = disk.synced[disk.unsynced.front().key];
    best = std::max(best, disk.unsynced.front().rank);
  }
}

bool PairBook::Disk::covers(const Version& version) const {
  const auto has_later = [&](core::BytesView key) {
    const auto found = synced.find(core::Bytes{key});
    return found != synced.end() && found->second >= version.rank;
  };
  // A later write of the whole key replaces its elements.
  return has_later(version.key) ||
         (!core::is_share(version.key) && has_later(core::key_for_users(version.key)));
}

Violations PairBook::on_confirmed(std::size_t host, node::Ack ack, core::Hlc written,
                                  const std::vector<std::size_t>& others,
                                  const std::vector<std::size_t>& copies) {
  constexpr auto promise = Invariant::two_hosts_hold_confirmed_write;
  auto& disk = disks_[host];
  if (disk.own.empty() || disk.own.back().rank.made().hlc < written) {
    return {{promise, std::format("host {} answers before it has written", host)}};
  }
  Violations found;
  for (auto& next = disk.checked[ack]; next < disk.own.size(); ++next) {
    const auto& version = disk.own[next];
    if (version.rank.made().hlc > written) break;
    if (disk.removed[version.key] >= version.rank) continue;
    const auto holds = [&](std::size_t one) { return disks_[one].covers(version); };
    if (holds(host) && std::ranges::any_of(others, holds)) continue;
    found.push_back(
        {promise,
         std::format("host {} confirms {} of {}, which {} synced", host, text_of_key(version.key),
                     rank_text(version.rank),
                     holds(host) ? "no host that counts has" : "it has not"),
         excuse_if(holds(host) && std::ranges::any_of(copies, holds), Exemption::site_of_copy)});
  }
  return found;
}

}
