#include "satellite/download.h"

#include "core/assert.h"

namespace starling::satellite {
namespace {

diff::Matched excerpts_of(Matched matched) {
  diff::Matched excerpts{
      matched.cells_needed, std::move(matched.all_up_to), {}, std::move(matched.missing)};
  for (auto& [key, record] : matched.records)
    excerpts.records.push_back({std::move(key), std::move(record)});
  return excerpts;
}

}

Download::Download(replica::Replica& replica_, diff::Host& host,
                   std::shared_ptr<const Scope> scope_, std::uint64_t salt, Callbacks callbacks)
    : replica{replica_},
      scope{std::move(scope_)},
      conversation{.host = host,
                   .peer = {},
                   .send = std::bind_front(&Download::ask_for_diff, this),
                   .salt = salt,
                   .has_values = true,
                   .purpose = diff::Purpose::download},
      callbacks_{std::move(callbacks)} {}

void Download::send(Request request, Take take) {
  STARLING_ASSERT(!take_);
  take_ = std::move(take);
  callbacks_.send(std::move(request));
}

bool Download::on_reply(Reply::Body body) {
  auto take = std::exchange(take_, nullptr);
  return take && take(std::move(body));
}

void Download::on_removed(const core::Bytes& key, bool was_visible) {
  ++findings.removed;
  callbacks_.on_removed(key, was_visible);
}

void Download::ask_for_diff(diff::Body question,
                            std::move_only_function<void(diff::Message)> on_answer) {
  auto* const match = std::get_if<Match>(&question);
  auto request = match != nullptr ? Request{std::move(*match)} : std::get<Divide>(question);
  send(std::move(request), [this, on_answer = std::move(on_answer)](Reply::Body body) mutable {
    if (auto* const divided = std::get_if<Divided>(&body)) {
      on_answer({.from = {}, .to = {}, .body = std::move(*divided)});
    } else if (auto* const matched = std::get_if<Matched>(&body)) {
      on_answer({.from = {}, .to = {}, .body = excerpts_of(std::move(*matched))});
    } else {
      return false;
    }
    return !conversation.is_broken;
  });
}

}
