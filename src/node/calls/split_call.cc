#include "node/calls/split_call.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/little_endian.h"
#include "node/limits.h"

namespace starling::node {
namespace {

// The items of Meta::split_call.
enum PlanItem : std::size_t {
  plan_origin,
  plan_needs_space,
  plan_keys,
  plan_isolated,
  plan_description,
  plan_items
};

}

SplitCall::SplitCall(replica::Storage& storage, const replica::Clock& clock,
                     const Persisted& persisted)
    : storage_{storage}, clock_{clock} {
  auto items = decode_meta_list(persisted.split_call);
  if (items.size() != plan_items) return;
  if (decode_meta_number(items[plan_origin]) != storage.options.id.value) return;
  needs_space_ = decode_meta_number(items[plan_needs_space]) != 0;
  plan_ = {decode_meta_list(items[plan_keys]), decode_meta_list(items[plan_isolated]),
           std::move(items[plan_description])};
  progress_ = persisted.split_progress;
  lock({});
}

void SplitCall::lock(core::Cut own_cut_max) {
  locked_.insert(plan_->keys.begin(), plan_->keys.end());
  storage_.isolated_keys.insert(plan_->isolated.begin(), plan_->isolated.end());
  // See Collection::begin_replacement.
  if (!plan_->isolated.empty()) storage_.stability.limit_own_cut(own_cut_max);
}

void SplitCall::begin(const LocalCall& call, SplitPlan plan) {
  STARLING_ASSERT(is_idle());
  needs_space_ = call.needs_space;
  result_ = {call.reply_to, call.ack};
  std::vector<core::Bytes> items(plan_items);
  items[plan_origin] = core::little_endian(storage_.options.id.value);
  items[plan_needs_space] = core::little_endian(needs_space_ ? 1 : 0);
  items[plan_keys] = encode_meta_list(plan.keys);
  items[plan_isolated] = encode_meta_list(plan.isolated);
  items[plan_description] = std::move(plan.description);
  storage_.records.write_meta(ports::Meta::split_call, encode_meta_list(items));
  storage_.records.write_meta(ports::Meta::split_progress, {});
  plan_ = std::move(plan);
  lock(storage_.index.newest_cut());
  due_at_ = clock_.next_turn();
}

void SplitCall::resume(PartBodyMaker make_body) {
  if (!plan_ || plan_->body) return;
  plan_->body = make_body(std::exchange(plan_->description, {}));
  due_at_ = clock_.next_turn();
}

LocalCall SplitCall::take_part() {
  STARLING_ASSERT(due_at_.has_value());
  due_at_.reset();
  LocalCall call{{.is_write = true, .needs_space = needs_space_, .may_run_again = true}, {}};
  call.body = [this](RecordAccess& records) {
    auto part = plan_->body(records, progress_, refused_);
    next_progress_ = std::move(part.progress);
    return std::move(part.answer);
  };
  return call;
}

std::optional<SplitCall::Finished> SplitCall::on_ran(
    const Answer& answer, const std::vector<core::Bytes>& being_cleared) {
  result_.answer.bytes += answer.bytes;
  result_.answer.written = std::max(result_.answer.written, answer.written);
  for (const auto& key : being_cleared) result_.being_cleared.push_back(key);
  refused_.reset();
  progress_ = next_progress_.value_or(core::Bytes{});
  storage_.records.write_meta(ports::Meta::split_progress, progress_);
  if (next_progress_) {
    due_at_ = clock_.next_turn();
    return std::nullopt;
  }
  storage_.records.write_meta(ports::Meta::split_call, {});
  storage_.isolated_keys.clear();
  storage_.stability.limit_own_cut(std::nullopt);
  locked_.clear();
  plan_.reset();
  return std::exchange(result_, {});
}

void SplitCall::on_refused(Refusal why, bool is_passing) {
  if (!is_passing) refused_ = Refused{why};
  due_at_ = is_passing ? clock_.instant() + limits::split_call_pause : clock_.next_turn();
}

}
