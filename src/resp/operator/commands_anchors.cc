// Anchors and evidence (anchors/README.md). The replies are lines of JSON.
//
//   STARLING ANCHORS HOURS | KEYS
//   STARLING EVIDENCE prefix milliseconds|NEWEST [NOVALUES]

#include "policy/anchors.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/operator/text_operation.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

using policy::AnchorRequest;

std::unique_ptr<Operation> starling_anchors(Caller caller, Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  if (in.accept("keys")) return ask_daemon(caller, AnchorRequest{AnchorRequest::Kind::keys});
  if (in.accept("hours")) return ask_daemon(caller, AnchorRequest{AnchorRequest::Kind::hours});
  return refuse(reply, texts::syntax);
}

std::unique_ptr<Operation> starling_evidence(Caller caller, Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  AnchorRequest wanted{.kind = AnchorRequest::Kind::evidence,
                       .database = request.database,
                       .prefix = in.next(),
                       .bytes_max = caller.service.settings.budget().reply()};
  if (!in.accept("newest")) wanted.at = core::Cut{in.number() / 1000};
  wanted.has_values = !in.accept("novalues");
  if (!in.finish()) return refuse(reply, texts::syntax);
  if (wanted.prefix.size() > core::limits::key_bytes_max)
    return refuse(reply, "ERR the prefix exceeds the maximum key length");
  return ask_daemon(caller, wanted);
}

}

Rows anchors_rows() {
  return {
      {"starling|anchors", 3, flag_admin | flags_steps, no_keys, "starling", "0.3.0",
       "HOURS: lists the anchors that this node has verified. KEYS: lists each member's key.",
       starling_anchors},
      {"starling|evidence", -4, flags_administers, no_keys, "starling", "0.3.0",
       "Proves what the keys under a prefix held at an anchor: prefix, milliseconds or NEWEST, "
       "[NOVALUES].",
       starling_evidence},
  };
}

}
