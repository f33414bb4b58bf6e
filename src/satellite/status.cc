#include "satellite/status.h"

namespace starling::satellite {

std::string_view text_of(LinkProblem problem) {
  switch (problem) {
    case LinkProblem::not_ready:
      return "it is not ready";
    case LinkProblem::behind:
      return "it is behind the other members";
    case LinkProblem::frozen:
      return "it is frozen";
    case LinkProblem::clock_off:
      return "its clock disagrees with the other members";
    case LinkProblem::rolled_back:
      return "its data is older than what this satellite has seen";
    case LinkProblem::older_scope:
      return "it has an older version of this satellite's scope";
    case LinkProblem::own_keys:
      return "its scope would mirror keys that this satellite has written itself";
    case LinkProblem::refuses_uploads:
      return "it refuses uploads";
    case LinkProblem::protocol:
      return "it sent an invalid reply";
    case LinkProblem::none:
      break;
  }
  return "";
}

}
