#include "satellite/diff_channel.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "diff/excerpts.h"
#include "diff/limits.h"
#include "satellite/limits.h"

namespace starling::satellite {

static_assert(diff::limits::looked_keys_max <= limits::fetched_keys_max);

void DiffChannel::ask(diff::Body question, OnAnswer on_answer) {
  questions_.push_back({std::move(question), std::move(on_answer)});
}

std::optional<diff::Failure> DiffChannel::advance() {
  if (questions_.empty()) return std::nullopt;
  if (mirror_.link() != link_) {
    questions_.clear();
    return diff::Failure{"the link to the upstream was lost", diff::FailureCause::no_link};
  }
  if (!mirror_.is_asking())
    mirror_.ask(next_request(), lifetime_.guard(std::bind_front(&DiffChannel::on_reply, this)));
  return std::nullopt;
}

Request DiffChannel::next_request() const {
  const auto& question = questions_.front();
  const auto* const look = std::get_if<diff::Look>(&question.body);
  if (look == nullptr) return request_of(question.body);
  Fetch fetch;
  for (const auto& one : std::views::drop(look->keys, std::ssize(question.looked.versions)))
    fetch.keys.push_back(one.key);
  return fetch;
}

void DiffChannel::on_reply(Reply::Body body) {
  auto& question = questions_.front();
  const auto* const look = std::get_if<diff::Look>(&question.body);
  const auto* const fetched = std::get_if<Fetched>(&body);
  if (look == nullptr || fetched == nullptr || fetched->keys == 0)
    return answer(answer_of(std::move(body)));
  auto& versions = question.looked.versions;
  const auto open = std::views::drop(look->keys, std::ssize(versions));
  for (const auto& one : std::views::take(open, fetched->keys)) {
    auto& version = versions.emplace_back();
    const auto found = std::ranges::find(fetched->records, one.key, &ports::KeyedRecord::key);
    if (found != fetched->records.end()) version.record = diff::version_of(one.key, found->record);
  }
  if (versions.size() == look->keys.size()) answer(std::move(question.looked));
}

void DiffChannel::answer(diff::Body body) {
  auto on_answer = std::move(questions_.front().on_answer);
  questions_.pop_front();
  const diff::NodeState theirs{.horizon = mirror_.upstream_horizon()};
  on_answer({.from = {}, .to = {}, .state = theirs, .body = std::move(body)});
}

}
