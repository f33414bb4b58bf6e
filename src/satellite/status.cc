#include "satellite/status.h"

#include <algorithm>
#include <chrono>

#include "core/key.h"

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

void UploadStatus::note(Problem found, core::BytesView encoded_key) {
  if (found < problem) return;
  problem = found;
  key = core::decode_key(encoded_key).value_or("");
}

void UploadStatus::note_unsent(core::Hlc made, core::Hlc now) {
  const std::chrono::milliseconds passed{
      std::max<std::int64_t>(now.signed_ms() - made.signed_ms(), 0)};
  age = std::max<core::Duration>(age.value_or(passed), passed);
}

}
