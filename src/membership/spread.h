#pragma once
// The claims that still have to be passed on: the newest claim about each member, carried by
// datagrams that are sent anyway. Each claim is sent a bounded number of times. The claims sent
// least often go first, so new claims overtake those that most members already know.

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <vector>

#include "membership/messages.h"

namespace starling::membership {

// Upper bounds for the bytes on the wire.
std::size_t bytes_of(const MemberUpdate& update);
std::size_t bytes_of(const Question& question);

class Spread {
 public:
  // Replaces an older claim about the same member. When there are more claims than a roster can
  // have members, the claim that was sent most often is dropped.
  void offer(MemberUpdate update);
  void forget(core::NodeId id);

  // Claims that fit into `bytes_max`, none about members in `except`. Each returned claim counts as
  // sent once more. After `transmissions_max` times it is dropped.
  std::vector<MemberUpdate> take(std::size_t bytes_max, std::size_t transmissions_max,
                                 std::span<const core::NodeId> except);

  // For links, which lose nothing: each claim is sent once.
  std::vector<MemberUpdate> take_all();

  std::size_t size() const { return news_.size(); }

 private:
  // The order of sending: the least often sent first, then the newest.
  struct Place {
    std::size_t told;
    std::int64_t newest_first;
    core::NodeId id;
    friend auto operator<=>(const Place&, const Place&) = default;
  };
  struct News {
    MemberUpdate update;
    Place place;
  };

  std::map<core::NodeId, News> news_;
  std::set<Place> order_;
  std::int64_t offered_ = 0;
};

}
