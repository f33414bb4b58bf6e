#include "node/inspect/surveys.h"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;

// A survey of roots costs each node some 1.5 kB, and ends the one before it.
constexpr core::Duration between_surveys = 3s;
constexpr core::Duration root_survey_lasts = 10s;
// The replies of the nodes behind this one are collected for this time.
constexpr core::Duration between_replies = 100ms;
constexpr core::Duration difference_counts_for = 30s;
// The node reuses the metrics for this time, so that several dashboards share one survey.
constexpr core::Duration metrics_kept_for = 5s;

}

// ---- asking -------------------------------------------------------------------------------------

bool Surveys::may_ask_for_root(core::Cut cut) const {
  if (!root_asked_at_ || instant() >= *root_asked_at_ + between_surveys) return true;
  const auto& last = open_.at({shared_.options.id, Topic::root});
  const auto& roster = stability_.membership_history();
  return !neighbours_.is_large() && last.heartbeat.cut < cut && !last.has_news &&
         last.found.different.bits.empty() && have_all_answered(last, roster.members());
}

void Surveys::ask_for_root(const gossip::Heartbeat& ours) {
  if (!may_ask_for_root(ours.cut)) return;
  has_root_all_writes_ = shared_.replica.writer.has_stored_up_to(core::end_of(ours.cut));
  root_asked_at_ = instant();
  open({}, {.requester = shared_.options.id,
            .number = neighbours_.next_number(),
            .heartbeat = ours,
            .wants_frontiers = !neighbours_.is_large() || instant() < wants_frontiers_until_});
}

std::optional<std::uint8_t> Surveys::free_key_slot() const {
  // Flooding a large cluster is expensive, so keys are surveyed one at a time there.
  const std::size_t slots = neighbours_.is_large() ? 1 : limits::key_survey_slots;
  for (std::size_t i = 0; i < slots; ++i) {
    const auto slot = static_cast<std::uint8_t>(i);
    if (!awaited_.contains({shared_.options.id, Topic::key, slot})) return slot;
  }
  return std::nullopt;
}

void Surveys::ask_for_key(core::Bytes key, OnAnswers done) {
  const auto slot = free_key_slot();
  STARLING_ASSERT(slot.has_value());
  ask({.requester = shared_.options.id, .topic = Topic::key, .key = std::move(key), .slot = *slot},
      std::move(done));
}

void Surveys::call_roll(std::uint32_t keys_hash, OnAnswers done) {
  ask({.requester = shared_.options.id,
       .heartbeat = {.keys_hash = keys_hash},
       .topic = Topic::roll_call},
      std::move(done));
}

void Surveys::on_local(LocalSurvey call) {
  if (!shared_.replica.has_begun()) return shared_.refuse(call.reply_to, Refusal::loading);
  if (instant() < metrics_kept_until_)
    return shared_.out.immediately(Reply{call.reply_to.answer, metrics_});
  if (metrics_wanted_.size() >= limits::key_reports_max) {
    return shared_.refuse(call.reply_to, Refusal::overloaded);
  }
  metrics_wanted_.push_back(std::move(call.reply_to.answer));
  if (metrics_wanted_.size() > 1) return;
  ask({.requester = shared_.options.id, .topic = Topic::metrics}, [this](auto roster, auto found) {
    metrics_ = {std::move(roster), std::move(found.metrics)};
    // A result with few answers is not reused: just after a start the links may be missing.
    if (metrics_.answers.size() > limits::small_cluster_members_max) {
      metrics_kept_until_ = instant() + metrics_kept_for;
    }
    for (auto& to : std::exchange(metrics_wanted_, {}))
      shared_.out.immediately(Reply{to, metrics_});
  });
}

void Surveys::ask(Survey survey, OnAnswers done) {
  STARLING_ASSERT(!awaited_.contains(series_of(survey)));
  awaited_[series_of(survey)] = {stability_.membership_history().members(),
                                 instant() + limits::survey_timeout, std::move(done)};
  survey.number = neighbours_.next_number();
  survey.heartbeat.roster_hash = stability_.roster_hash();
  open({}, survey);
  answer(survey);
}

void Surveys::call(core::NodeId member) {
  pass_on({.requester = shared_.options.id, .number = neighbours_.next_number(), .dialler = member},
          {});
}

// ---- passing on and answering -------------------------------------------------------------------

void Surveys::on_survey(core::NodeId from, const Survey& survey) {
  const auto& roster = stability_.membership_history();
  if (survey.requester == shared_.options.id || !roster.contains(survey.requester)) return;
  if (!roster.contains(from)) return;
  if (survey.slot >= (survey.topic == Topic::key ? limits::key_survey_slots : 1)) return;
  const auto series = series_of(survey);
  auto& newest = newest_[series];
  if (survey.number <= newest) return;
  newest = survey.number;
  if (survey.dialler == shared_.options.id) return neighbours_.visit(survey.requester);
  if (survey.dialler) return pass_on(survey, from);
  std::erase_if(open_, [this](const auto& one) {
    return one.second.parent && instant() >= one.second.until;
  });
  const auto alike = std::ranges::count_if(std::views::keys(open_), [&](const Series& other) {
    return other.topic == series.topic && other.slot == series.slot;
  });
  if (std::cmp_greater_equal(alike, limits::surveys_max) && !open_.contains(series)) return;
  open(from, survey);
  answer(survey);
}

void Surveys::open(core::NodeId parent, const Survey& survey) {
  const auto lasts = survey.topic == Topic::root ? root_survey_lasts : limits::survey_timeout;
  open_[series_of(survey)] = {
      parent, survey.heartbeat, instant() + lasts, {survey.requester, survey.number}};
  if (survey.wants_frontiers) callbacks_.on_frontiers_wanted();
  pass_on(survey, parent);
}

void Surveys::pass_on(const Survey& survey, core::NodeId except) {
  for (const auto peer : shared_.links.up()) {
    if (peer == except || !stability_.membership_history().contains(peer)) continue;
    if (!neighbours_.may_pass(except, peer)) continue;
    const bool is_repeated = except && survey.topic == Topic::root && !survey.dialler;
    if (is_repeated && callbacks_.may_spare(peer, survey.requester)) continue;
    shared_.send_frame(peer, survey);
  }
}

void Surveys::answer(const Survey& survey) {
  // In another roster, this node does not know its index.
  if (survey.heartbeat.roster_hash != stability_.roster_hash()) return;
  const auto roster = stability_.membership_history().members();
  const auto index = static_cast<std::uint32_t>(
      std::ranges::lower_bound(roster, shared_.options.id) - roster.begin());
  gossip::MemberSet self;
  self.insert(index);
  SurveyReply ours{survey.requester, survey.number};
  switch (survey.topic) {
    case Topic::root:
      return answer_root(survey, index);
    case Topic::metrics:
      ours.metrics.emplace_back(callbacks_.measure()).roster_index = index;
      return on_reply(ours);
    case Topic::roll_call:
      if (auto vetoed = callbacks_.answer_roll_call(survey)) {
        ours.equal = self;
        ours.different = *std::move(vetoed);
      }
      return on_reply(ours);
    case Topic::key:
      if (looking_up_ >= limits::surveys_max) {
        ours.versions = {{KeyFinding{.holding = Holding::busy}, self}};
        return on_reply(ours);
      }
      ++looking_up_;
      return callbacks_.look_up(survey.key, [this, ours, self](KeyFinding finding) mutable {
        --looking_up_;
        ours.versions = {{finding, self}};
        on_reply(ours);
      });
  }
}

void Surveys::answer_root(const Survey& survey, std::uint32_t index) {
  SurveyReply ours{survey.requester, survey.number};
  const auto is_equal = callbacks_.has_root(survey.heartbeat);
  if (is_equal) (*is_equal ? ours.equal : ours.different).insert(index);
  if (!survey.wants_frontiers || (is_equal == true && neighbours_.is_large()))
    return on_reply(ours);
  if (is_equal == true) {
    // After a sync, this node holds durably all that the requester held at the cut.
    ours.frontiers = {{index, 0}};
    return shared_.out.after_synced([this, ours] { on_reply(ours); });
  }
  const auto cut = survey.heartbeat.cut;
  const auto frontier = stability_.frontier_of(survey.requester);
  const auto age = cut.second - std::min(cut, frontier.value_or(core::Cut{})).second;
  if (std::in_range<std::uint32_t>(age))
    ours.frontiers = {{index, static_cast<std::uint32_t>(age)}};
  on_reply(ours);
}

// ---- collecting ---------------------------------------------------------------------------------

void Surveys::on_reply(const SurveyReply& reply) {
  const auto found = std::ranges::find_if(open_, [&](const auto& one) {
    return one.first.requester == reply.requester && one.second.found.number == reply.number;
  });
  if (found == open_.end()) return;
  auto& open = found->second;
  add(open, reply);
  open.answered.unite(found->first.topic == Topic::roll_call ? reply.equal : reply.different);
  if (!open.has_news || reply_at_) return;
  // In a small cluster nearly all members answer the requester directly.
  const bool collects = neighbours_.is_large() || found->first.topic == Topic::root;
  reply_at_ = instant() + (collects ? between_replies : core::Duration{});
}

void Surveys::add(Open& open, const SurveyReply& reply) const {
  auto& found = open.found;
  open.has_news |= found.equal.unite(reply.equal);
  open.has_news |= found.different.unite(reply.different);
  for (const auto& [finding, holders] : reply.versions) {
    auto known = std::ranges::find(found.versions, finding, &KeyVersion::finding);
    if (known == found.versions.end()) known = found.versions.insert(known, {finding});
    known->holders.unite(holders);
    open.has_news |= open.answered.unite(holders);
    if (found.versions.size() <= core::limits::survey_versions_max) continue;
    const auto oldest = std::ranges::min_element(
        found.versions, {}, [](const KeyVersion& one) { return one.finding.head; });
    found.different.unite(oldest->holders);
    found.versions.erase(oldest);
  }
  for (const auto& frontier : reply.frontiers) {
    if (open.answered.contains(frontier.roster_index)) continue;
    open.answered.insert(frontier.roster_index);
    found.frontiers.push_back(frontier);
    open.has_news = true;
  }
  for (const auto& metrics : reply.metrics) {
    if (open.answered.contains(metrics.roster_index)) continue;
    open.answered.insert(metrics.roster_index);
    found.metrics.push_back(metrics);
    open.has_news = true;
  }
}

void Surveys::end_turn() {
  if (const auto due = next_deadline(); !due || instant() < *due) return;
  reply_at_.reset();
  send_replies();
  end_awaited();
}

std::optional<core::Instant> Surveys::next_deadline() const {
  auto next = reply_at_;
  for (const auto& [series, awaited] : awaited_)
    core::keep_earlier(next, std::optional{awaited.until});
  return next;
}

void Surveys::send_replies() {
  for (auto& [series, open] : open_) {
    if (!std::exchange(open.has_news, false)) continue;
    if (open.parent) {
      shared_.send_frame(open.parent, open.found);
      open.found.metrics = {};
      open.found.frontiers = {};
    } else if (series.topic == Topic::root) {
      note_roots(open);
    }
  }
}

bool Surveys::have_all_answered(const Open& own, const std::vector<core::NodeId>& roster) const {
  return std::ranges::all_of(std::views::enumerate(roster), [&](const auto& numbered) {
    const auto& [index, id] = numbered;
    if (own.answered.contains(static_cast<std::size_t>(index))) return true;
    // This node does not answer its own question for a root.
    if (id == shared_.options.id) return own.heartbeat.cut != core::Cut{};
    return !members_.members().is_present(id) || shared_.links.up().empty();
  });
}

void Surveys::end_awaited() {
  // Iterate over a copy, because `done` may start another survey.
  for (const auto& series : std::ranges::to<std::vector>(std::views::keys(awaited_))) {
    const auto awaited = awaited_.find(series);
    const auto own = open_.find(series);
    if (instant() < awaited->second.until &&
        !have_all_answered(own->second, awaited->second.roster)) {
      continue;
    }
    auto [roster, until, done] = std::move(awaited_.extract(awaited).mapped());
    done(std::move(roster), std::move(open_.extract(own).mapped().found));
  }
}

void Surveys::note_roots(Open& own) {
  if (own.heartbeat.roster_hash != stability_.roster_hash()) return;
  const auto members = stability_.membership_history().members();
  for (std::size_t index = 0; index < members.size(); ++index) {
    if (own.found.equal.contains(index)) {
      progress_.record(members[index], SurveyedEqual{own.heartbeat.cut});
    } else if (own.found.different.contains(index)) {
      wants_frontiers_until_ = instant() + difference_counts_for;
      progress_.record(members[index],
                       SurveyedDifferent{own.heartbeat.cut, wants_frontiers_until_});
    }
  }
  for (const auto& [index, age] : std::exchange(own.found.frontiers, {})) {
    if (index >= members.size() || age >= own.heartbeat.cut.second) continue;
    const core::Cut cut{own.heartbeat.cut.second - age};
    progress_.record(members[index], SurveyedFrontier{cut, has_root_all_writes_});
  }
}

}
