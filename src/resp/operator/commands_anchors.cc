// Anchors and evidence (anchors/README.md). The replies are lines of JSON.
//
//   STARLING ANCHORS HOURS | KEYS
//   STARLING EVIDENCE prefix milliseconds|NEWEST [NOVALUES]

#include "policy/anchors.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/operator/text_operation.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

using policy::AnchorRequest;

std::unique_ptr<Operation> ask_anchors(Caller caller, AnchorRequest request) {
  return std::make_unique<TextOperation>(caller, request);
}

std::unique_ptr<Operation> starling_anchors(Caller caller, Request& request, Reply& reply) {
  using enum AnchorRequest::Kind;
  const bool wants_keys = core::equals_ignoring_case(request.arguments[2], "keys");
  if (!wants_keys && !core::equals_ignoring_case(request.arguments[2], "hours"))
    return refuse(reply, texts::syntax);
  return ask_anchors(caller, AnchorRequest{wants_keys ? keys : hours});
}

std::unique_ptr<Operation> starling_evidence(Caller caller, Request& request, Reply& reply) {
  const auto& words = request.arguments;
  const auto ms = parse_unsigned(words[3]);
  const bool has_values = words.size() == 4;
  if (words.size() > 5 || (!ms && !core::equals_ignoring_case(words[3], "newest")) ||
      (!has_values && !core::equals_ignoring_case(words[4], "novalues")))
    return refuse(reply, texts::syntax);
  if (words[2].size() > core::limits::key_bytes_max)
    return refuse(reply, "ERR the prefix exceeds the maximum key length");
  return ask_anchors(caller,
                     AnchorRequest{.kind = AnchorRequest::Kind::evidence,
                                   .database = request.database,
                                   .prefix = words[2],
                                   .at = ms ? std::optional{core::Cut{*ms / 1000}} : std::nullopt,
                                   .has_values = has_values,
                                   .bytes_max = caller.service.settings.budget().reply()});
}

}

Rows anchors_rows() {
  return {
      {"starling|anchors", 3, flag_admin | flags_steps, no_keys, "starling", "0.3.0",
       "HOURS: lists the anchors that this node has verified. KEYS: lists each member's key.",
       starling_anchors},
      {"starling|evidence", -4, flag_admin | flag_operator | flags_steps, no_keys, "starling",
       "0.3.0",
       "Proves what the keys under a prefix held at an anchor: prefix, milliseconds or NEWEST, "
       "[NOVALUES].",
       starling_evidence},
  };
}

}
