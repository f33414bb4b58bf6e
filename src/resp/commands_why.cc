// STARLING WHY: shows what every member holds for one key.

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "figures/json.h"
#include "resp/commands.h"
#include "resp/operations.h"
#include "resp/texts.h"

namespace starling::resp::commands {
namespace {

class WhyOperation final : public AskingOperation {
 public:
  WhyOperation(Caller caller, core::Bytes key) : AskingOperation{caller}, key_{std::move(key)} {}

  void ask() override { service_.world.submit(node::LocalWhy{asker_, key_}); }

  std::size_t held_bytes() const override { return sizeof *this; }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    const auto* report = std::get_if<node::WhyReport>(&answer);
    if (report == nullptr) return fail(reply, trouble_of(answer));
    reply.bulk(figures::why_json(*report, figures::names_of(service_.world.status()), clocks()));
    return Step::done;
  }

 private:
  const core::Bytes key_;  // Encoded.
};

}

std::unique_ptr<Operation> starling_why(Caller caller, Request& request, Reply& reply) {
  const auto& key = request.arguments[2];
  if (key.size() > core::limits::key_bytes_max) return refuse(reply, texts::key_too_large);
  return std::make_unique<WhyOperation>(caller, request.key(2));
}

Rows why_rows() {
  return {
      {"starling|why", 3, flag_readonly | flags_steps, after_subcommand, "starling", "0.1.0",
       "Returns what every member holds for a key, which record wins and why, as JSON.",
       starling_why},
  };
}

}
