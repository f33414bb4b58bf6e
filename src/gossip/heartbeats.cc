#include "gossip/heartbeats.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "core/guards.h"
#include "core/limits.h"
#include "gossip/limits.h"

namespace starling::gossip {
namespace {

constexpr std::size_t partners_of_large_cluster = 2;
// Clocks that are right differ by less. A root from further ahead would hide all that follow when
// the clock of its sender is set right.
constexpr std::uint64_t cuts_ahead_max = 10;

}

std::vector<core::NodeId> Heartbeats::partners(const Heartbeat& heartbeat,
                                               std::span<const core::NodeId> peers, bool is_large) {
  const bool tells_unchanged = heartbeat.cut.second % limits::idle_heartbeat_cuts == 0;
  const auto most = is_large && !tells_unchanged ? partners_of_large_cluster : peers.size();
  auto rest = heartbeat;
  rest.cut = {};
  rest.root = {};
  std::vector<core::NodeId> partners;
  for (std::size_t i = 0; i < peers.size() && partners.size() < most; ++i) {
    const auto id = peers[is_large ? turns_++ % peers.size() : i];
    auto& known = peers_[id];
    const bool is_confirmed = known.confirmed == heartbeat.root;
    const bool has_learnt = !std::exchange(known.must_learn, false);
    const bool is_told = std::exchange(known.told, rest) == rest && has_learnt;
    // A first sync ends only with a recent root.
    const bool is_awaited = known.heard && known.heard->unready;
    if (!is_told || !is_confirmed || is_awaited || tells_unchanged) partners.push_back(id);
  }
  return partners;
}

RootVerdict Heartbeats::on_heartbeat(core::NodeId id, const Heartbeat& heard, const Heartbeat& ours,
                                     const merkle::Index& index, bool is_sendable,
                                     core::Cut first_sendable) {
  auto& known = peers_[id];
  known.is_frozen = heard.frozen;
  const bool is_ahead = heard.cut.second > index.newest_cut().second + cuts_ahead_max;
  if (!is_ahead && (!known.heard || known.heard->cut <= heard.cut)) known.heard = heard;
  const bool is_under_ours = heard.roster_hash == ours.roster_hash && heard.horizon == ours.horizon;
  if (!core::meets(core::Guard::same_horizon, is_under_ours) ||
      heard.digest_version != ours.digest_version) {
    return RootVerdict::unrelated;
  }
  if (heard.cut > index.newest_cut() || !is_sendable) {
    known.early = heard;
    return RootVerdict::early;
  }
  if (!index.is_kept(heard.cut) || heard.cut < first_sendable) return RootVerdict::stale;
  if (index.root(heard.cut) == heard.root) {
    on_equal(id, heard.cut, heard.root);
    return RootVerdict::equal;
  }
  // A newer cut was already found equal, so this heartbeat was delayed and is out of date.
  if (known.equal_at && heard.cut <= *known.equal_at) return RootVerdict::stale;
  if (heard.frozen || ours.frozen) known.lags_until = {};
  if (heard.cut > known.lags_until && !std::exchange(known.differs, true)) {
    known.differs_since = heard.cut;
  }
  if (!known.awaited) known.awaited = {heard.cut.second + limits::awaited_cuts};
  if (known.unmatched.size() == core::limits::cuts_kept)
    known.unmatched.erase(known.unmatched.begin());
  known.unmatched.push_back(heard);
  known.confirmed.reset();
  return RootVerdict::differs;
}

std::vector<std::pair<core::NodeId, Heartbeat>> Heartbeats::take_due(core::Cut newest) {
  std::vector<std::pair<core::NodeId, Heartbeat>> due;
  for (auto& [id, known] : peers_) {
    if (!known.early || known.early->cut > newest) continue;
    due.emplace_back(id, *std::exchange(known.early, std::nullopt));
  }
  return due;
}

void Heartbeats::on_equal(core::NodeId id, core::Cut cut, const merkle::Summary& root) {
  auto& known = peers_[id];
  if (known.equal_at && *known.equal_at >= cut) return;
  known.equal_at = cut;
  known.must_learn |= std::exchange(known.differs, false);
  known.awaited.reset();
  known.covered_at = {};
  const bool lags =
      std::ranges::any_of(known.unmatched, [cut](const auto& one) { return one.cut >= cut; });
  std::erase_if(known.unmatched, [cut](const Heartbeat& one) { return one.cut <= cut; });
  known.lags_until = {lags ? cut.second + 2 * core::limits::cuts_kept : 0};
  known.confirmed = known.unmatched.empty() ? std::optional{root} : std::nullopt;
}

void Heartbeats::on_repaired(core::NodeId id, core::Cut ended) {
  auto& known = peers_[id];
  if (known.awaited) known.awaited = known.covered_at = ended;
}

void Heartbeats::on_covered(core::NodeId id, core::Cut cut) {
  auto& known = peers_[id];
  if (known.equal_at >= cut) return;
  known.equal_at = cut;
  known.differs = false;
  known.lags_until = {cut.second + limits::proof_counts_cuts};
}

std::vector<std::pair<core::NodeId, Heartbeat>> Heartbeats::take_matched(
    core::FunctionRef<bool(const Heartbeat&)> is_ours) {
  std::vector<std::pair<core::NodeId, Heartbeat>> matched;
  for (auto& [id, known] : peers_) {
    const auto newest_first = known.unmatched | std::views::reverse;
    const auto found = std::ranges::find_if(newest_first, is_ours);
    if (found == newest_first.end() || known.equal_at >= found->cut) continue;
    const auto& heard = matched.emplace_back(id, *found).second;
    on_equal(id, heard.cut, heard.root);
  }
  return matched;
}

void Heartbeats::on_link_up(core::NodeId id) {
  const auto known = peers_.find(id);
  if (known == peers_.end()) return;
  known->second.awaited.reset();
  known->second.lags_until = {};
}

core::Cut Heartbeats::awaited_for(core::NodeId id, core::Cut newest) const {
  const auto* const known = peer(id);
  return known != nullptr && known->awaited ? std::min(*known->awaited, newest) : newest;
}

std::optional<bool> Heartbeats::are_alike(core::NodeId one, core::NodeId other) const {
  constexpr std::size_t cuts_needed = 3;  // At fewer, one of the two may only have lagged.
  if (peer(one) == nullptr || peer(other) == nullptr) return std::nullopt;
  const auto& others = peer(other)->unmatched;
  std::size_t different = 0;
  for (const auto& heard : peer(one)->unmatched) {
    const auto same_cut = std::ranges::find(others, heard.cut, &Heartbeat::cut);
    if (same_cut == others.end()) continue;
    if (same_cut->root == heard.root) return true;
    ++different;
  }
  return different >= cuts_needed ? std::optional{false} : std::nullopt;
}

const Heartbeats::Peer* Heartbeats::peer(core::NodeId id) const {
  const auto found = peers_.find(id);
  return found == peers_.end() ? nullptr : &found->second;
}

}
