#include "gossip/rumour_intake.h"

#include "core/assert.h"
#include "gossip/limits.h"

namespace starling::gossip {

void RumourIntake::on_link_up(core::NodeId peer) {
  links_.insert_or_assign(peer, Link{.number = ++links_seen_});
  acks_.erase(peer);
}

core::Result<RumourIntake::Arrival> RumourIntake::on_rumours(core::NodeId peer,
                                                             const Rumours& rumours) {
  const auto found = links_.find(peer);
  if (found == links_.end())
    return core::fail(core::Errc::unexpected, "received rumours without a link");
  auto& link = found->second;
  if (link.waiting.size() >= limits::rumour_receipts_max) {
    return core::fail(core::Errc::over_limit, "the peer sent too many unacknowledged rumours");
  }
  // The first message of a link may start at any sequence. If it was dropped, nobody knows here
  // how many records it had.
  std::uint64_t missed = !link.heard_through && rumours.has_predecessor ? 1 : 0;
  if (link.heard_through && rumours.first_sequence > *link.heard_through + 1) {
    missed = rumours.first_sequence - *link.heard_through - 1;
  }
  link.heard_through = rumours.through();
  link.waiting.push_back({.through = rumours.through(), .refused = missed});
  const auto number = link.first_waiting + link.waiting.size() - 1;
  if (rumours.is_awaited) link.awaited_end = number + 1;
  return Arrival{{peer, link.number, number}, missed};
}

bool RumourIntake::is_awaited(const Receipt& receipt) const {
  const auto found = links_.find(receipt.peer);
  return found != links_.end() && found->second.number == receipt.link &&
         receipt.number < found->second.awaited_end;
}

void RumourIntake::on_kept(const Receipt& receipt, std::uint64_t refused) {
  const auto found = links_.find(receipt.peer);
  if (found == links_.end() || found->second.number != receipt.link) return;
  auto& link = found->second;
  STARLING_ASSERT(receipt.number - link.first_waiting < link.waiting.size());
  auto& kept = link.waiting[receipt.number - link.first_waiting];
  STARLING_ASSERT(!kept.is_kept);
  kept.is_kept = true;
  kept.refused += refused;
  while (!link.waiting.empty() && link.waiting.front().is_kept) {
    const auto& front = link.waiting.front();
    auto& ack = acks_[receipt.peer];
    ack.through = front.through;
    ack.refused += front.refused;
    link.waiting.pop_front();
    ++link.first_waiting;
  }
}

}
