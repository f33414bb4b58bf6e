#include "tools/starling/client/ask.h"

#include "api/status.h"
#include "tools/starling/format/satellite_view.h"
#include "tools/starling/format/text.h"

namespace starling::cli {

std::string refusal_text(const api::RefusedPeer& peer) {
  return escaped((peer.name.empty() ? "" : peer.name + " at ") + peer.address + ": " + peer.reason);
}

Outcome<std::uint64_t> ask_node_time(Client& client) {
  const auto status = STARLING_TRY(call<api::Status>(client, {"STARLING", "STATUS"}));
  const auto ms = milliseconds_of_stamp(status.hlc);
  if (!ms) return cannot_parse("the node's reply to STARLING STATUS");
  return *ms;
}

Outcome<void> require_in_scope(Client& client, std::uint64_t database, const std::string& prefix) {
  const auto status = call<api::Status>(client, {"STARLING", "STATUS"});
  if (!status || !status->satellite || !status->satellite->scope) return {};
  if (holds_keys_under(*status->satellite, database, prefix)) return {};
  return failure("this satellite holds no keys with the prefix '" + escaped(prefix) +
                     "' in this database; it has the scope " + scope_text(*status->satellite),
                 "a prefix of that scope, or the same command on a member");
}

Failure with_loading_reason(Failure failed, const Access& access) {
  const auto status = call<api::Status>(access, {"STARLING", "STATUS"});
  if (!status) return failed;
  const auto& reason = status->ready ? status->refuses_writes : status->why_not_ready;
  if (!reason.empty()) {
    failed.what = "the node is not ready: " + escaped(reason);
  } else if (status->satellite && !status->satellite->loading.empty()) {
    failed.what = "this satellite has not finished downloading the keys under '" +
                  escaped(text::join(status->satellite->loading, "', '")) + "'";
  }
  return failed;
}

}
