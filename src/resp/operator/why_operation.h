#pragma once
// An operation that queries every member for one record and returns the responses as JSON.

#include <utility>

#include "reports/json.h"
#include "resp/dispatch/operations.h"

namespace starling::resp::commands {

class WhyOperation final : public AskingOperation {
 public:
  WhyOperation(Caller caller, core::Bytes key)
      : AskingOperation{caller}, key_{std::move(key)}, values_{values_for(caller)} {}

  void ask() override { service_.world.submit(node::LocalWhy{reply_to_, key_}); }

  std::size_t held_bytes() const override { return sizeof *this + key_.size(); }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    const auto* report = std::get_if<node::WhyReport>(&answer);
    if (report == nullptr) return fail(reply, failure_of(answer));
    reply.bulk(
        reports::why_json(*report, reports::names_of(service_.world.status()), now(), values_));
    return Step::done;
  }

 private:
  const core::Bytes key_;  // Encoded.
  const reports::Values values_;
};

}
