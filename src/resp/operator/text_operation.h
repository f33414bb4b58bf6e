#pragma once
// An operation that sends one request to the daemon and replies with the text of the resulting
// node::AdminResult.

#include <functional>

#include "resp/dispatch/operations.h"

namespace starling::resp::commands {

class TextOperation final : public AskingOperation {
 public:
  using Submit = std::function<void(World&, node::ReplyTo)>;
  TextOperation(Caller caller, Submit submit)
      : AskingOperation{caller}, submit_{std::move(submit)} {}
  TextOperation(Caller caller, AdminRequest request)
      : TextOperation{caller, [&to = caller.service.administration, request = std::move(request)](
                                  World&, const node::ReplyTo& reply_to) {
                        to.carry_out(reply_to, request);
                      }} {}

  void ask() override { submit_(service_.world, reply_to_); }
  std::size_t held_bytes() const override { return sizeof *this; }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    const auto* result = std::get_if<node::AdminResult>(&answer);
    if (result == nullptr || !result->is_done) return fail(reply, failure_of(answer));
    reply.bulk(result->text);
    return Step::done;
  }

 private:
  Submit submit_;
};

}
