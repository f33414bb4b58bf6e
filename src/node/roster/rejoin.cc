#include "node/roster/rejoin.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <string>
#include <utility>

#include "node/limits.h"

namespace starling::node {
namespace {

// A node that joins a large cluster dials this many more of its addresses after each pause. If none
// answers, the new addresses replace the oldest ones.
constexpr std::size_t dials_per_round = 2;
constexpr core::Duration dial_round_pause = std::chrono::seconds{2};
constexpr std::size_t rejoin_dials_max = 16;

}

Rejoin::Rejoin(Shared& shared, const RosterStore& rosters, const Persisted& persisted,
               core::Prng prng)
    : shared_{shared},
      roster_{rosters.committed()},
      prng_{prng},
      addresses_{decode_meta_lines(persisted.rejoin_addresses)},
      introducers_{
          membership::Roster::decode(persisted.introducers).value_or(membership::Roster{})} {
  addresses_.erase(shared_.options.address);  // A former member had it.
  for (auto& [id, address] : decode_places_met(persisted.places_met)) {
    met_before_.push_back(std::move(address));
  }
  successors_.emplace(persisted.former_origin, shared_.options.id);
  if (shared.replica.has_begun()) finish_rejoin();
}

bool Rejoin::has_found(core::NodeId peer) const {
  return std::ranges::any_of(found_, [&](const auto& found) {
    return found.second == peer && addresses_.contains(found.first);
  });
}

std::vector<membership::Address> Rejoin::some_undialled(
    std::vector<membership::Address> candidates) {
  std::erase_if(candidates, [this](const auto& address) {
    return !addresses_.contains(address) || std::ranges::contains(dialled_, address);
  });
  return prng_.sample(std::move(candidates), dials_per_round);
}

void Rejoin::dial_rejoin_addresses() {
  dial_more_at_.reset();
  std::vector<membership::Address> candidates{addresses_.begin(), addresses_.end()};
  if (introducers_.size() > limits::small_cluster_members_max) {
    candidates = some_undialled(std::move(candidates));
    // Most members may be behind routers. So this node also dials where it has met members, but
    // not in the first round: a thousand new hosts would all link to their inviter.
    const auto is_linked = [this](const auto& found) { return shared_.links.is_up(found.second); };
    if (!dialled_.empty() && std::ranges::none_of(found_, is_linked)) {
      std::ranges::move(some_undialled(met_before_), std::back_inserter(candidates));
    }
    dial_more_at_ = shared_.clock.instant() + dial_round_pause;
    for (; dialled_.size() + candidates.size() > rejoin_dials_max; dialled_.pop_front()) {
      shared_.links.stop_looking(dialled_.front());
    }
  }
  for (auto& address : candidates) shared_.links.look_at(dialled_.emplace_back(std::move(address)));
}

void Rejoin::stop_dialling() {
  for (; !dialled_.empty(); dialled_.pop_front()) shared_.links.stop_looking(dialled_.front());
}

void Rejoin::on_time() {
  if (dial_more_at_ && shared_.clock.instant() >= *dial_more_at_) dial_rejoin_addresses();
}

void Rejoin::note_address(const membership::Address& address, core::NodeId peer) {
  if (!addresses_.contains(address)) return;
  found_.insert_or_assign(address, peer);
  finish_rejoin();
}

void Rejoin::note_successor(core::NodeId former, core::NodeId peer) {
  if (!introducers_.contains(former)) return;
  successors_.insert_or_assign(former, peer);
  finish_rejoin();
}

void Rejoin::finish_rejoin() {
  if (has_rejoined()) end_search();
}

void Rejoin::end_search() {
  if (!is_searching()) return;
  dial_more_at_.reset();
  addresses_.clear();
  auto& records = shared_.replica.storage.records;
  if (introducers_.size() > 0) {
    introducers_ = {};
    records.write_meta(ports::Meta::introducers, {});
  }
  records.write_meta(ports::Meta::rejoin_addresses, encode_meta_lines(addresses_));
}

// A host that joins at the same time may have the address of a former member. With it alone, this
// node would start a cluster of two joiners. If no introducer is left, all of them must have
// successors here.
bool Rejoin::has_rejoined() const {
  const auto is_member_at = [&](const membership::Address& address) {
    const auto found = found_.find(address);
    return found != found_.end() && found->second != shared_.options.id &&
           roster_.contains(found->second);
  };
  if (introducers_.size() == 0) return std::ranges::any_of(addresses_, is_member_at);
  const auto is_introducer = [&](core::NodeId id) {
    return id != shared_.options.id && introducers_.contains(id);
  };
  return std::ranges::any_of(roster_.ids(), is_introducer) || has_successors();
}

// Whether each introducer is forgotten, or has come back under another id: a member says so, or is
// at its address, or there is one of its name for each that had this name. Hosts move, and many are
// made from one image.
bool Rejoin::has_successors() const {
  if (roster_.size() == 1) return false;
  std::multiset<std::string> names;
  std::set<membership::Address> addresses;
  for (const auto& [id, member] : roster_.contacts()) {
    names.insert(member.name);
    addresses.insert(member.address);
  }
  return std::ranges::all_of(introducers_.contacts(), [&](const auto& entry) {
    const auto& [id, former] = entry;
    const auto name = names.find(former.name);
    const bool has_namesake = name != names.end();
    if (has_namesake) names.erase(name);
    if (roster_.membership_history().is_forgotten(id)) return true;
    if (successors_.contains(id) && roster_.contains(successors_.at(id))) return true;
    return has_namesake || (!former.address.empty() && addresses.contains(former.address));
  });
}

}
