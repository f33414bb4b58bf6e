#pragma once
// An operation that sends one request to the daemon and replies with the text of the resulting
// node::AdminResult.

#include <array>
#include <functional>
#include <memory>
#include <utility>

#include "api/reasons.h"
#include "resp/dispatch/operations.h"

namespace starling::resp::commands {

// The reply for a client that has sent CLIENT REPLY CODES.
inline void reply_with_code(Reply& reply, const api::CodedText& coded) {
  reply.array(3);
  for (const auto* const field : {&coded.text, &coded.code.text, &coded.detail}) reply.bulk(*field);
}

class TextOperation final : public AskingOperation {
 public:
  using Submit = std::function<void(World&, node::ReplyTo)>;
  TextOperation(Caller caller, Submit submit)
      : AskingOperation{caller},
        submit_{std::move(submit)},
        wants_codes_{caller.session.wants_codes} {}

  void ask() override { submit_(service_.world, reply_to_); }
  std::size_t held_bytes() const override { return sizeof *this; }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    const auto* result = std::get_if<node::AdminResult>(&answer);
    if (result == nullptr || !result->is_done) return fail(reply, failure_of(answer));
    if (wants_codes_ && result->code != node::AdminResult::Code::other) {
      reply_with_code(reply, {result->text, reason_of(result->code), result->detail});
    } else {
      reply.bulk(result->text);
    }
    return Step::done;
  }

 private:
  static api::Reason reason_of(node::AdminResult::Code code) {
    using enum api::Reason;
    constexpr std::array in_order_of_codes{other, already_member, forgotten_members, proposed};
    return in_order_of_codes.at(std::to_underlying(code));
  }

  Submit submit_;
  bool wants_codes_;
};

inline std::unique_ptr<Operation> ask_daemon(Caller caller, AdminRequest request) {
  return std::make_unique<TextOperation>(
      caller, [&to = caller.service.administration, request = std::move(request)](
                  World&, const node::ReplyTo& reply_to) { to.carry_out(reply_to, request); });
}

}
