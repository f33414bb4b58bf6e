#include "node/api/status.h"

namespace starling::node {

std::string_view text_of(Obstacle obstacle) {
  switch (obstacle) {
    case Obstacle::none:
      break;
    case Obstacle::no_room:
      return "the disk of this node is too full for its records";
    case Obstacle::no_room_there:
      return "its disk is too full for the records of this node";
    case Obstacle::refused:
      return "this node refuses records of it that are damaged, stamped ahead, or beyond a maximum "
             "TTL";
    case Obstacle::refused_there:
      return "it cannot take some records of this node";
    case Obstacle::both_behind:
      return "both nodes are behind, and need a member that is current";
    case Obstacle::unknown:
      return "repairs end, but the roots still differ";
    case Obstacle::other_roster:
      return "it has another roster";
    case Obstacle::other_horizon:
      return "it has another horizon";
    case Obstacle::other_clock:
      return "its stamps follow another clock";
    case Obstacle::no_roots:
      return "its roots do not arrive in time, or this node has none";
  }
  return {};
}

}
