#pragma once
// Tries a call immediately, as a connection does.

#include <expected>
#include <functional>
#include <span>

#include "node/node.h"

namespace starling::testing {

enum class Waits { for_its_turn, for_records };

// If the call must wait, the node gets one that does nothing in its place.
inline std::expected<node::Ran, Waits> run_immediately(
    node::Node& node, std::span<const core::Bytes> keys, const node::CallTerms& terms,
    const std::function<void(node::RecordAccess&)>& body, core::Now now) {
  node::LocalCall call{terms, {}, {keys.begin(), keys.end()}};
  call.body = [&](node::RecordAccess& records) {
    body(records);
    return core::Bytes{};
  };
  auto waits = Waits::for_its_turn;
  call.before_waiting = [&](node::LocalCall& waiting, bool has_cache_misses) {
    if (has_cache_misses) waits = Waits::for_records;
    waiting = {};
    waiting.reply_to.answer = [](const node::LocalReply&) {};
    waiting.body = [](node::RecordAccess&) { return core::Bytes{}; };
  };
  if (auto ran = node.run(call, now)) return *std::move(ran);
  return std::unexpected(waits);
}

}
