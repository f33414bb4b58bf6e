#include "reconcile/initiator/offers.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "core/limits.h"
#include "reconcile/limits.h"

namespace starling::reconcile {

using core::Errc;
using core::fail;

void Offers::offer(merkle::KeyHead head, std::uint64_t round, bool is_there) {
  key_bytes_ += head.key.size();
  waiting_.push_back({std::move(head), round, is_there});
}

bool Offers::has_full_batch() const {
  return waiting_.size() >= limits::offer_heads_max || key_bytes_ >= core::limits::batch_bytes_max;
}

// In key order, so that the responder can read neighbouring keys together.
std::optional<Offer> Offers::take_question(std::uint32_t request) {
  if (waiting_.empty()) return std::nullopt;
  Question question;
  const auto bytes_before = key_bytes_;
  while (!waiting_.empty() && question.offered.size() < limits::offer_heads_max &&
         bytes_before - key_bytes_ < core::limits::batch_bytes_max) {
    key_bytes_ -= waiting_.front().head.key.size();
    question.round = std::max(question.round, waiting_.front().round + 1);
    question.offered.push_back(std::move(waiting_.front()));
    waiting_.pop_front();
  }
  std::ranges::sort(question.offered, {},
                    [](const Offered& one) -> const core::Bytes& { return one.head.key; });
  Offer offer{.request = request};
  for (const auto& one : question.offered) offer.heads.push_back(one.head);
  questions_.emplace(request, std::move(question));
  return offer;
}

core::Result<Offers::Decided> Offers::on_reply(const OfferReply& reply) {
  const auto found = questions_.find(reply.request);
  if (found == questions_.end()) return fail(Errc::unexpected, "an answer to an unknown offer");
  auto& offered = found->second.offered;
  for (const auto* indexes : {&reply.leave, &reply.requested}) {
    if (!indexes->empty() && indexes->back() >= offered.size()) {
      return fail(Errc::malformed, "an index beyond the end of the offer");
    }
    if (std::ranges::adjacent_find(*indexes, std::greater_equal{}) != indexes->end()) {
      return fail(Errc::malformed, "the indexes are out of order");
    }
  }

  // Every check has passed. From here on nothing can fail.
  Decided answer;
  for (const auto index : reply.requested) answer.requested.push_back(offered[index].head.key);
  for (const auto index : reply.leave) {
    auto& [head, round, is_there] = offered[index];
    if (is_there) answer.wanted.push_back(head.key);
    answer.leave.push_back(std::move(head));
  }
  rounds_ = std::max(rounds_, found->second.round);
  questions_.erase(found);
  return answer;
}

}
