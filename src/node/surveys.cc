#include "node/surveys.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/limits.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;

// A survey costs each node some 1.5 kB, and ends the one before it.
constexpr core::Duration between_surveys = 3s;
constexpr core::Duration survey_lasts = 10s;
// The replies of the nodes behind this one are collected for this time.
constexpr core::Duration between_replies = 100ms;
constexpr core::Duration difference_counts_for = 30s;

}

void Surveys::ask(const gossip::Heartbeat& ours) {
  if (asked_at_ && instant() < *asked_at_ + between_surveys) return;
  asked_at_ = instant();
  const Survey survey{shared_.options.id, neighbours_.next_number(), ours};
  open_.insert_or_assign(survey.asker,
                         Open{{}, {survey.asker, survey.number}, ours, instant() + survey_lasts});
  pass_on(survey, {});
}

void Surveys::call(core::NodeId member) {
  pass_on({.asker = shared_.options.id, .number = neighbours_.next_number(), .caller = member}, {});
}

void Surveys::pass_on(const Survey& survey, core::NodeId except) {
  for (const auto peer : neighbours_.linked()) {
    if (peer != except) shared_.out.at_once(SendFrame{peer, {shared_.replica.hlc(), survey}});
  }
}

void Surveys::on_survey(core::NodeId from, const Survey& survey) {
  const auto& roster = shared_.replica.stability.membership_history();
  if (survey.asker == shared_.options.id || !roster.contains(survey.asker)) return;
  auto& newest = newest_[survey.asker];
  if (survey.number <= newest) return;
  newest = survey.number;
  if (survey.caller == shared_.options.id) return neighbours_.visit(survey.asker);
  if (survey.caller) return pass_on(survey, from);
  std::erase_if(open_, [this](const auto& one) { return instant() >= one.second.until; });
  if (open_.size() >= core::limits::surveys_max && !open_.contains(survey.asker)) return;
  pass_on(survey, from);
  SurveyReply ours{survey.asker, survey.number};
  open_.insert_or_assign(survey.asker,
                         Open{from, ours, survey.heartbeat, instant() + survey_lasts});
  const auto is_equal = compare_(survey.heartbeat);
  if (!is_equal) return;
  const auto members = roster.members();
  const auto place = std::ranges::lower_bound(members, shared_.options.id) - members.begin();
  (*is_equal ? ours.equal : ours.different).insert(static_cast<std::size_t>(place));
  on_reply(ours);
}

void Surveys::on_reply(const SurveyReply& reply) {
  const auto found = open_.find(reply.asker);
  if (found == open_.end() || found->second.found.number != reply.number) return;
  auto& open = found->second;
  if (open.found.equal.unite(reply.equal)) open.has_news = true;
  if (open.found.different.unite(reply.different)) open.has_news = true;
  if (open.has_news && !reply_at_) reply_at_ = instant() + between_replies;
}

void Surveys::end_turn() {
  if (!reply_at_ || instant() < *reply_at_) return;
  reply_at_.reset();
  for (auto& [asker, open] : open_) {
    if (!std::exchange(open.has_news, false)) continue;
    if (open.parent) {
      shared_.out.at_once(SendFrame{open.parent, {shared_.replica.hlc(), open.found}});
    } else {
      note(open);
    }
  }
}

void Surveys::note(const Open& own) {
  const auto& stability = shared_.replica.stability;
  if (own.heartbeat.roster_hash != stability.roster_hash()) return;
  const auto members = stability.membership_history().members();
  for (std::size_t place = 0; place < members.size(); ++place) {
    if (own.found.equal.contains(place)) {
      answered_[members[place]] = {own.heartbeat.cut};
    } else if (own.found.different.contains(place)) {
      answered_[members[place]].differs_until = instant() + difference_counts_for;
    }
  }
}

Surveys::Result Surveys::result_for(core::NodeId member) const {
  const auto found = answered_.find(member);
  if (found == answered_.end()) return {};
  return {found->second.equal_at, instant() < found->second.differs_until};
}

}
