#include "node/inspect/diff_channel.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "node/limits.h"

namespace starling::node {
namespace {

using DeclinedFor = diff::Declined::Reason;

// Without a link after this time, the member is asked to dial: it may be behind a router.
constexpr core::Duration call_after = std::chrono::seconds{2};

}

DiffChannel::DiffChannel(Parts parts, core::NodeId member, core::NodeId relay)
    : parts_{parts}, member_{member}, relay_{relay}, opened_at_{parts.host.instant()} {}

void DiffChannel::ask(diff::Body question, OnAnswer on_answer) {
  const auto now = parts_.host.instant();
  if (questions_.empty()) heard_at_ = now;
  questions_.emplace(++parts_.numbers,
                     Question{std::move(question), std::move(on_answer), now, now});
}

void DiffChannel::tell(diff::Body body) {
  if (const auto link = next_hop()) send(link, 0, std::move(body));
}

void DiffChannel::send(core::NodeId link, std::uint64_t number, diff::Body body) {
  const auto& host = parts_.host;
  diff::Message message{number, host.id(), member_, host.state(), std::move(body)};
  parts_.shared.send_frame(link, std::move(message));
}

core::NodeId DiffChannel::next_hop() const {
  const auto& links = parts_.shared.links;
  if (links.is_up(member_)) return member_;
  const auto is_way = [&](core::NodeId id) { return links.is_up(id) && !dead_ends_.contains(id); };
  if (is_way(relay_)) return relay_;
  if (!parts_.members.members().is_present(member_)) return {};
  for (const auto peer : links.up()) {
    if (is_way(peer)) return peer;
  }
  return {};
}

bool DiffChannel::has_asked(const diff::Message& answer) const {
  return answer.from == member_ && questions_.contains(answer.number);
}

void DiffChannel::on_answer(core::NodeId link, diff::Message answer) {
  const auto now = parts_.host.instant();
  if (const auto* const declined = std::get_if<diff::Declined>(&answer.body)) {
    const bool is_dead_end = declined->reason == DeclinedFor::no_link && link != member_;
    if (is_dead_end) dead_ends_.insert(link);
    declined_ = declined->reason;
    auto& question = questions_.at(answer.number);
    question.link = {};
    question.due_at = is_dead_end ? now : now + limits::compare_retry;
    return;
  }
  has_answered_ = true;
  heard_at_ = now;
  relay_ = link;
  declined_.reset();
  questions_.extract(answer.number).mapped().on_answer(std::move(answer));
}

void DiffChannel::on_link(core::NodeId peer, LinkChange change) {
  if (change == LinkChange::paused) on_link_paused(peer);
  if (change == LinkChange::moved) on_link_moved(peer);
}

// Someone waits for the result, so the questions do not wait for the link to resume.
void DiffChannel::on_link_paused(core::NodeId peer) {
  for (auto& [number, question] : questions_) {
    if (question.link != peer) continue;
    question.link = {};
    question.due_at = parts_.host.instant();
  }
}

void DiffChannel::on_link_moved(core::NodeId peer) {
  const auto now = parts_.host.instant();
  for (auto& [number, question] : questions_) {
    if (question.link != peer || declined_) continue;
    const auto waited = now - question.asked_at;
    if (waited < limits::compare_answer_timeout) heard_at_ = now;
    // The reply is probably on its way, and a second one would delay the next. A relay's other link
    // may have lost it, though.
    if (peer == member_ && waited < limits::compare_answer_timeout / 2)
      question.due_at = std::max(question.due_at, now + limits::compare_silence_max / 4);
  }
}

// A link that was there may return. A link to a distant member is made when it is needed.
bool DiffChannel::may_get_link() const {
  return has_answered_ ||
         (parts_.neighbours.is_distant(member_) && parts_.members.members().is_present(member_) &&
          parts_.host.instant() < opened_at_ + limits::neighbour_timeout);
}

std::optional<diff::Failure> DiffChannel::advance() {
  if (questions_.empty()) return std::nullopt;
  const auto now = parts_.host.instant();
  const auto link = next_hop();
  if (now >= heard_at_ + limits::compare_silence_max || declined_ == DeclinedFor::no_member ||
      (!link && !may_get_link())) {
    questions_.clear();
    return failure();
  }
  parts_.neighbours.visit(member_);
  if (link != member_ && now >= opened_at_ + call_after && !std::exchange(has_called_, true)) {
    parts_.surveys.call(member_);
  }
  for (auto& [number, question] : questions_) {
    if (now < question.due_at) continue;
    question.link = link;
    // A full queue or a relay may lose a frame. The pauses grow, in case the link is only slow.
    question.due_at = link ? now + limits::compare_silence_max / 2 + (now - question.asked_at)
                           : now + limits::compare_retry;
    link ? send(link, number, question.body) : dead_ends_.clear();
  }
  return std::nullopt;
}

diff::Failure DiffChannel::failure() const {
  const auto* const known = parts_.members.members().find(member_);
  if (known == nullptr) return {"no member has the id " + core::to_text(member_)};
  if (declined_ == DeclinedFor::no_member) {
    return {fmt::format("{} does not recognise {} as a member", known->name,
                        parts_.shared.options.name)};
  }
  if (declined_ == DeclinedFor::not_ready) return {known->name + " is starting or overloaded"};
  if (next_hop() && !declined_) return {known->name + " is not responding"};
  // If a peer asked for the comparison, it gets only this text, which api/legacy.cc recognises.
  return {fmt::format("no link to {} at {}", known->name, known->address),
          diff::FailureCause::no_link};
}

std::optional<core::Instant> DiffChannel::next_deadline() const {
  if (questions_.empty()) return std::nullopt;
  core::Instant earliest = heard_at_ + limits::compare_silence_max;
  for (const auto& [number, question] : questions_) earliest = std::min(earliest, question.due_at);
  return earliest;
}

}
