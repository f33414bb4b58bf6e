#include "satellite/download.h"

namespace starling::satellite {

Request request_of(diff::Body question) {
  if (auto* const match = std::get_if<Match>(&question)) return std::move(*match);
  return std::get<Divide>(std::move(question));
}

diff::Body answer_of(Reply::Body reply) {
  if (auto* const divided = std::get_if<Divided>(&reply)) return std::move(*divided);
  auto* const matched = std::get_if<Matched>(&reply);
  if (matched == nullptr) return diff::Declined{};
  diff::Matched excerpts{
      matched->cells_needed, std::move(matched->all_up_to), {}, std::move(matched->missing)};
  for (auto& [key, record] : matched->records)
    excerpts.records.push_back({std::move(key), std::move(record)});
  return excerpts;
}

Download::Download(replica::Replica& replica_, diff::Host& host,
                   std::shared_ptr<const Scope> scope_, std::uint64_t salt, bool& is_merging_,
                   Callbacks callbacks)
    : replica{replica_},
      scope{std::move(scope_)},
      is_merging{is_merging_},
      conversation{.host = host,
                   .peer = {},
                   .send = std::bind_front(&Download::ask_for_diff, this),
                   .salt = salt,
                   .has_values = true,
                   .is_with_upstream = true,
                   .purpose = diff::Purpose::download},
      callbacks_{std::move(callbacks)} {}

void Download::send(Request request, Take take) {
  asked_.push_back({std::move(request), std::move(take)});
  if (asked_.size() == 1) callbacks_.send(std::move(asked_.front().request));
}

bool Download::on_reply(Reply::Body body) {
  if (asked_.empty()) return false;
  auto take = std::move(asked_.front().take);
  asked_.pop_front();
  if (!asked_.empty()) callbacks_.send(std::move(asked_.front().request));
  return take(std::move(body));
}

void Download::on_removed(const core::Bytes& key, bool was_visible) {
  ++findings.removed;
  callbacks_.on_removed(key, was_visible);
}

void Download::ask_for_diff(diff::Body question,
                            std::move_only_function<void(diff::Message)> on_answer) {
  auto request = request_of(std::move(question));
  send(std::move(request), [this, on_answer = std::move(on_answer)](Reply::Body body) mutable {
    on_answer({.from = {}, .to = {}, .body = answer_of(std::move(body))});
    return !conversation.is_broken;
  });
}

}
