#include "gossip/trees.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"

namespace starling::gossip {
namespace {

// Returns whether the origin was not there before.
bool insert_origin(std::vector<core::NodeId>& origins, core::NodeId origin) {
  const auto at = std::ranges::lower_bound(origins, origin);
  if (at != origins.end() && *at == origin) return false;
  // Forgotten members leave ids behind. If there is no room, the peer gets copies without use.
  if (origins.size() < 2 * core::limits::roster_members_max) origins.insert(at, origin);
  return true;
}

}

Trees::Verdict Trees::on_message(const Arrival& arrival) {
  const auto& [origin, from, route, series, mark] = arrival;
  const auto link = links_.find(from);
  if (link == links_.end()) return {};
  auto& declined = link->second.declined;
  auto& tree = trees_[origin];
  auto& newest = tree.marks[static_cast<int>(series)];
  const bool is_new = mark > newest;
  newest = std::max(newest, mark);
  const bool is_closing = link->second.is_closing;
  const bool is_detour =
      route == Route::detour || is_closing || std::ranges::binary_search(declined, origin);
  // An origin sends its own messages to all its neighbours, even to those that pruned it.
  if ((from == origin && !is_closing) || (is_new && !is_detour)) tree.parent = from;
  if (!is_new) {
    const bool is_needless = tree.parent && tree.parent != from;
    if (is_needless && insert_origin(declined, origin)) updates_[from][origin] = false;
    return {};
  }
  Verdict verdict{.is_new = true, .route = is_detour ? Route::detour : Route::tree};
  for (const auto& [peer, other] : links_) {
    if (peer == from || peer == origin) continue;
    if (!std::ranges::binary_search(other.pruned, origin)) verdict.receivers.push_back(peer);
  }
  return verdict;
}

void Trees::on_missed(core::NodeId origin) {
  const auto found = trees_.find(origin);
  if (found != trees_.end() && found->second.parent) lose_parent(origin, found->second);
}

// The node asks its children, too. If all its neighbours are children, they must look for a new
// parent among their own neighbours.
void Trees::lose_parent(core::NodeId origin, Tree& tree) {
  tree.parent = {};
  for (auto& [peer, link] : links_) {
    std::erase(link.declined, origin);
    if (peer != origin) updates_[peer][origin] = true;
  }
}

void Trees::on_link_up(core::NodeId peer) {
  on_link_ended(peer);
  links_.emplace(peer, Link{});
}

void Trees::on_direct(core::NodeId origin) {
  if (!links_.contains(origin) || links_.at(origin).is_closing) return;
  trees_[origin].parent = origin;
  for (auto& [peer, link] : links_) {
    if (peer != origin && insert_origin(link.declined, origin)) updates_[peer][origin] = false;
  }
}

void Trees::on_peer_silent(core::NodeId peer) {
  if (!links_.contains(peer)) return;
  for (auto& [origin, tree] : trees_) {
    if (tree.parent == peer) lose_parent(origin, tree);
  }
}

void Trees::set_closing(core::NodeId peer, bool is_closing) {
  const auto link = links_.find(peer);
  if (link == links_.end()) return;
  if (!std::exchange(link->second.is_closing, is_closing) && is_closing) on_peer_silent(peer);
}

void Trees::on_link_ended(core::NodeId peer) {
  on_peer_silent(peer);
  links_.erase(peer);
  updates_.erase(peer);
}

void Trees::on_frames_dropped(core::NodeId peer) {
  const auto link = links_.find(peer);
  if (link == links_.end()) return;
  link->second.declined.clear();
  for (const auto& [origin, tree] : trees_) updates_[peer][origin] = true;
}

void Trees::on_frozen() {
  for (auto& [origin, tree] : trees_) lose_parent(origin, tree);
}

void Trees::on_update(core::NodeId peer, const TreeUpdate& update) {
  const auto link = links_.find(peer);
  if (link == links_.end()) return;
  for (const auto origin : update.prune) insert_origin(link->second.pruned, origin);
  for (const auto origin : update.graft) {
    std::erase(link->second.pruned, origin);
    const auto tree = trees_.find(origin);
    if (tree != trees_.end() && tree->second.parent == peer) lose_parent(origin, tree->second);
  }
}

bool Trees::has_pruned(core::NodeId peer, core::NodeId origin) const {
  const auto link = links_.find(peer);
  return link != links_.end() && std::ranges::binary_search(link->second.pruned, origin);
}

std::map<core::NodeId, TreeUpdate> Trees::take_updates() {
  std::map<core::NodeId, TreeUpdate> all;
  for (const auto& [peer, origins] : std::exchange(updates_, {})) {
    for (const auto& [origin, is_wanted] : origins) {
      auto& list = is_wanted ? all[peer].graft : all[peer].prune;
      if (list.size() == core::limits::roster_members_max) continue;
      list.push_back(origin);
      const auto number = trees_[origin].marks[std::to_underlying(Series::publications)];
      if (is_wanted && number > 0) all[peer].heard.push_back({origin, number});
    }
  }
  return all;
}

}
