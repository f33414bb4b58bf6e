#include "telemetry/link_costs.h"

#include <algorithm>
#include <numeric>
#include <utility>

namespace starling::telemetry {
namespace {

constexpr std::chrono::duration<double> billing_month = std::chrono::days{30};
// Together just over a week, so that nights and weekends have their proper weight.
constexpr std::size_t estimate_slots_max = 40;
constexpr core::Duration estimate_slot_longest = std::chrono::minutes{256};
constexpr std::size_t estimate_slots_least = 5;
// A link that never catches up may be the most expensive one, so it gets an estimate eventually.
constexpr core::Duration catch_up_awaited = std::chrono::hours{1};

}

void MonthlyEstimate::add(std::uint64_t bytes, core::Instant now) {
  open_slot_ += bytes;
  while (now >= slot_began_at_ + slot_length_) close_slot();
}

void MonthlyEstimate::close_slot() {
  if (slots_.size() == estimate_slots_max) slots_.erase(slots_.begin());
  slots_.push_back(std::exchange(open_slot_, 0));
  slot_began_at_ += slot_length_;
  if (slots_.size() < estimate_slots_max || slot_length_ == estimate_slot_longest) return;
  for (std::size_t at = 0; at < slots_.size(); at += 2)
    slots_[at / 2] = slots_[at] + slots_[at + 1];
  slots_.resize(slots_.size() / 2);
  slot_length_ *= 2;
}

std::optional<std::uint64_t> MonthlyEstimate::bytes() const {
  if (slots_.size() < estimate_slots_least) return std::nullopt;
  std::uint64_t burst = 0;
  core::Duration burst_length{};
  if (slots_.size() < estimate_slots_max) {
    burst_length = 2 * slot_length_;  // Even a short burst can cross the end of a slot.
    for (std::size_t at = 1; at < slots_.size(); ++at)
      burst = std::max(burst, slots_[at - 1] + slots_[at]);
  }
  const auto usual = static_cast<double>(std::reduce(slots_.begin(), slots_.end()) - burst);
  const auto factor = (billing_month - burst_length) / (observed() - burst_length);
  return burst + static_cast<std::uint64_t>(usual * factor);
}

void LinkCosts::add(const pacing::TrafficByPeer& traffic,
                    std::span<const node::MemberStatus> members, core::Instant now) {
  for (const auto& [peer, bytes] : traffic) accounts_.try_emplace(peer, MonthlyEstimate{now});
  auto before = std::exchange(accounts_, {});
  for (const auto& member : members) {
    auto entry = before.extract(member.id);
    if (entry.empty()) continue;
    auto& account = accounts_.insert(std::move(entry)).position->second;
    const auto found = traffic.find(member.id);
    const auto bytes = found == traffic.end() ? pacing::Traffic{} : found->second;
    if (member.is_linked) account.is_metered = member.is_metered;
    if (account.is_metered) metered_ += bytes;
    account.traffic += bytes;
    account.estimate.add(bytes.total(), now);
    // A first sync, or the repair after a start, says nothing about the rest of the month.
    if (member.is_equal() && !std::exchange(account.has_caught_up, true))
      account.estimate = MonthlyEstimate{now};
  }
}

std::map<core::NodeId, reports::LinkCost> LinkCosts::by_peer() const {
  std::map<core::NodeId, reports::LinkCost> costs;
  for (const auto& [peer, account] : accounts_) {
    const auto observed = account.estimate.observed();
    const bool is_typical = account.has_caught_up || observed >= catch_up_awaited;
    costs[peer] = {.traffic = account.traffic,
                   .is_metered = account.is_metered,
                   .monthly_bytes = is_typical ? account.estimate.bytes() : std::nullopt,
                   .observed = observed};
  }
  return costs;
}

}
