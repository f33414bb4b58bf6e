#include "app/monitor.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <variant>

#include "policy/enforcer.h"
#include "reports/pairs.h"

namespace starling::app {
namespace {

using namespace std::chrono_literals;

// The page asks every two seconds. Browsers slow down pages in the background.
constexpr core::Duration attention = 10s;
constexpr core::Duration pause_min = 1s;
constexpr core::Duration pause_max = 60s;
// Comparisons compete with replication on a slow link, so a long one is followed by a longer pause.
constexpr int pause_per_duration = 9;
// What all comparisons together may transfer.
constexpr std::uint64_t bytes_per_second = 64 * 1024;
constexpr core::Duration comparison_timeout = 30s;
constexpr core::Duration survey_interval = 60s;
// More keys say nothing more on a strip of 64 cells.
constexpr std::uint64_t keys_max = 20'000;
constexpr std::size_t sample_max = 5;
constexpr std::size_t conflicts_max = 20;

// By which its comparisons are cancelled. Clients of applications have small numbers.
constexpr node::ClientId own_id{~std::uint64_t{0}};

}

std::string Monitor::json(const reports::Measurements& measured, core::Now now,
                          reports::KeyNames names) const {
  return reports::monitor_json(measured, sights_, now, names);
}

void Monitor::on_time(const reports::Measurements& measured, core::Now now) {
  history_.sample(measured, now.wall);
  const auto& status = measured.node;
  std::erase_if(sights_.differences, [&](const auto& entry) {
    const auto member = std::ranges::find(status.members, entry.first, &node::MemberStatus::id);
    return member == status.members.end() || member->is_equal();
  });
  if (comparison_ && now.instant - comparison_->begun_at > comparison_timeout) {
    callbacks_.submit(node::LocalCancel{own_id});
    next_comparison_at_ = now.instant + pause_max;
    comparison_.reset();
  }
  if (pairs_ && now.instant - *surveyed_at_ > 2 * survey_interval) pairs_.reset();
  if (!looked_at_ || now.instant - *looked_at_ > attention || !status.is_running()) return;
  if (uses_pairs(status)) survey_pairs(now.instant);
  if (!comparison_ && now.instant >= next_comparison_at_) compare_next(status, now);
  const auto conflicts = status.counters.conflicts;
  // An erasure may have hidden those that are shown.
  if (!has_listed_ || conflicts != conflicts_listed_ || !sights_.conflicts.empty()) {
    has_listed_ = true;
    conflicts_listed_ = conflicts;
    const auto show = [this](node::LocalReply reply) {
      auto* const listing = std::get_if<node::KeptListing>(&reply);
      if (listing != nullptr) sights_.conflicts = std::move(listing->records);
    };
    callbacks_.submit(node::LocalConflicts{{{}, show}, {}, conflicts_max});
  }
}

bool Monitor::uses_pairs(const node::Status& status) const {
  const auto checks_pairs = [](const auto& one) {
    return std::ranges::contains(one.second.specification.rules, policy::Check::pairs,
                                 &policy::Rule::check);
  };
  return status.pairs.is_in_use() ||
         (sights_.rules != nullptr &&
          std::ranges::any_of(sights_.rules->standings(), checks_pairs));
}

void Monitor::survey_pairs(core::Instant now) {
  if (surveyed_at_ && now - *surveyed_at_ < survey_interval) return;
  surveyed_at_ = now;
  const auto show = [this](const node::LocalReply& reply) {
    const auto* const report = std::get_if<node::MetricsReport>(&reply);
    pairs_ = report != nullptr ? std::optional{reports::fleet_pairs_of(*report)} : std::nullopt;
  };
  callbacks_.submit(node::LocalSurvey{{{}, show}});
}

// The member whose last comparison is the oldest.
void Monitor::compare_next(const node::Status& status, core::Now now) {
  const node::MemberStatus* next = nullptr;
  const auto compared_at = [&](const node::MemberStatus& member) {
    const auto found = sights_.differences.find(member.id);
    return found == sights_.differences.end() ? core::Instant{} : found->second.compared_at;
  };
  for (const auto& member : status.members) {
    if (member.is_self || !member.differs || !member.is_linked) continue;
    if (next == nullptr || compared_at(member) < compared_at(*next)) next = &member;
  }
  if (next == nullptr) return;
  comparison_ = Comparison{.peer = next->id, .begun_at = now.instant};
  callbacks_.submit(
      node::LocalCompare{{own_id, [this](const node::LocalReply& reply) { on_compared(reply); }},
                         core::to_text(next->id),
                         {.entries_max = keys_max}});
}

void Monitor::on_compared(const node::LocalReply& reply) {
  if (!comparison_) {
    return;  // It was cancelled.
  } else if (const auto* page = std::get_if<diff::Page>(&reply)) {
    for (const auto& entry : page->entries) count_entry(entry);
    if (page->summary) end(*page, callbacks_.now());
  } else {
    comparison_.reset();  // The node has refused it.
  }
}

void Monitor::count_entry(const diff::Entry& entry) {
  auto& found = comparison_->found;
  if (entry.kind == diff::Kind::invisible) return;
  ++found.keys;
  const bool has_elements = entry.a.elements + entry.b.elements > 0;
  const auto first_key = has_elements ? core::begin_of_elements(entry.key) : entry.key;
  ++found.by_position[callbacks_.position_of(first_key, reports::cells)];
  if (found.sample.size() < sample_max) found.sample.emplace_back(entry).elements.clear();
  if (found.oldest == core::Hlc{} || entry.changed < found.oldest) found.oldest = entry.changed;
}

void Monitor::end(const diff::Page& last, core::Now now) {
  const auto& summary = *last.summary;
  auto [peer, begun_at, found] = *std::exchange(comparison_, std::nullopt);
  const std::chrono::seconds paid_after{summary.bytes / bytes_per_second};
  const auto pause =
      std::max<core::Duration>(paid_after, pause_per_duration * (now.instant - begun_at));
  next_comparison_at_ = now.instant + std::clamp(pause, pause_min, pause_max);
  if (!summary.failure.empty()) return;
  for (const auto& group : summary.groups)
    found.invisible += group.kinds[std::to_underlying(diff::Kind::invisible)];
  found.is_partial = last.keys - found.invisible > found.keys;
  found.keys = last.keys - found.invisible;
  found.compared_at = now.instant;
  sights_.differences.insert_or_assign(peer, std::move(found));
}

}
