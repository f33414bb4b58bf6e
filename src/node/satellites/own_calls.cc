#include "node/satellites/own_calls.h"

#include <utility>

namespace starling::node {

// A write may replace an unreadable record, so it is not refused. But it waits for the disk.
void OwnCalls::read(Body body, Done done) {
  run({}, {}, body, [this, body, done = std::move(done)](std::optional<Refusal> refusal) {
    refusal == Refusal::corrupt ? write({}, false, body, done) : done(refusal);
  });
}

void OwnCalls::write(std::vector<core::Bytes> keys, bool needs_space, Body body, Done done) {
  run({.is_write = true, .needs_space = needs_space}, std::move(keys), std::move(body),
      std::move(done));
}

void OwnCalls::scan(core::Range range, std::size_t records,
                    std::function<void(std::optional<Scanned>)> done) {
  const auto answer = [this, done = std::move(done)](LocalReply reply) {
    auto* const scanned = std::get_if<Scanned>(&reply);
    ended_.emplace_back([done, result = scanned
                                            ? std::optional{std::move(*scanned)}
                                            : std::nullopt]() mutable { done(std::move(result)); });
  };
  calls_.on_scan({{.answer = answer, .is_of_node = true}, std::move(range), records});
}

void OwnCalls::run(CallTerms terms, std::vector<core::Bytes> keys, Body body, Done done) {
  LocalCall call;
  static_cast<CallTerms&>(call) = terms;
  call.keys = std::move(keys);
  call.body = [body = std::move(body)](RecordAccess& records) {
    body(records);
    return core::Bytes{};
  };
  call.reply_to.is_of_node = true;
  call.reply_to.answer = [this, done = std::move(done)](const LocalReply& reply) {
    const auto* const answer = std::get_if<Answer>(&reply);
    if (answer != nullptr && answer->written != core::Hlc{})
      log_.note_upload(answer->written_after.value(), answer->written);
    const auto* const refused = std::get_if<Refused>(&reply);
    ended_.emplace_back(
        std::bind_front(done, refused ? std::optional{refused->why} : std::nullopt));
  };
  calls_.run(call);
}

bool OwnCalls::resume() {
  if (ended_.empty()) return false;
  for (const auto& continuation : std::exchange(ended_, {})) continuation();
  return true;
}

}
