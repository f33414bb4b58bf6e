#include "resp/dispatch/slices.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "core/limits.h"
#include "resp/dispatch/operations.h"
#include "resp/dispatch/run.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp {
namespace {

// Reads of this many keys take some 10 ms, for which others wait.
constexpr std::size_t keys_read_per_call_max = 4'000;

class SlicedCommand final : public AskingOperation {
 public:
  SlicedCommand(Caller caller, Request request)
      : AskingOperation{caller},
        session_{caller.session},
        request_{std::move(request)},
        answers_values_{want_of(request_) == ports::Want::values} {
    Reply head{request_.protocol};
    head.array(request_.arguments.size() - 1);
    values_ = head.take();
  }

  void ask() override {
    auto& words = request_.arguments;
    const auto end = std::min(next_ + core::limits::slice_keys, words.size());
    Request slice{request_.command,
                  {words[0]},
                  request_.protocol,
                  request_.value_bytes_max,
                  request_.database};
    slice.tracked_for = request_.tracked_for;
    for (; next_ < end; ++next_) slice.arguments.push_back(std::move(words[next_]));
    auto call = make_call(service_, session_, std::move(slice));
    call.reply_to = reply_to_;
    call.may_hold = {};  // The whole answer has its memory.
    service_.world.submit(std::move(call));
  }

  // The connection counts the arguments. The size of the values is not known before they are read.
  std::size_t held_bytes() const override {
    return sizeof *this + (answers_values_ ? service_.settings.sliced_reply_bytes_max() : 0);
  }

  Step on_reply(node::LocalReply answered, Reply& reply) override {
    auto* answer = std::get_if<node::Answer>(&answered);
    if (answer == nullptr) return fail(reply, failure_of(answered));
    auto& bytes = answer->bytes;
    if (!bytes.starts_with(answers_values_ ? '*' : ':')) {
      reply.adopt(std::move(bytes));  // An error.
      return Step::done;
    }
    const auto line_end = bytes.find("\r\n");
    if (!answers_values_) {
      sum_ += parse_integer(core::BytesView{bytes}.substr(1, line_end - 1)).value_or(0);
    } else if (values_.size() + bytes.size() > service_.settings.sliced_reply_bytes_max()) {
      return fail(reply, texts::reply_too_large);
    } else {
      values_.append(bytes, line_end + 2);
    }
    if (next_ < request_.arguments.size()) return Step::ask;
    answers_values_ ? reply.adopt(std::move(values_)) : reply.integer(sum_);
    return Step::done;
  }

 private:
  const Session& session_;
  Request request_;            // The arguments of finished slices are empty.
  std::size_t next_ = 1;       // The first key of the next slice.
  const bool answers_values_;  // Else a number: the answer is the sum.
  std::int64_t sum_ = 0;
  core::Bytes values_;  // The answer so far, encoded.
};

}

bool needs_slices(const Request& request) {
  const auto keys_max =
      request.command->has(flag_write) ? core::limits::slice_keys : keys_read_per_call_max;
  return request.command->has(flag_slices) && request.arguments.size() - 1 > keys_max;
}

std::unique_ptr<Operation> run_in_slices(Caller caller, Request request) {
  return std::make_unique<SlicedCommand>(caller, std::move(request));
}

}
