#include "app/governance/votes.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "core/hybrid_clock.h"
#include "reports/votes_json.h"

namespace starling::app {
namespace {

constexpr std::size_t waiting_vote_orders_max = 16;
constexpr std::size_t untrusting_named_max = 5;
constexpr std::size_t minutes_per_attendance_entry = 60;

// The former id of a host stays a member until a person forgets it.
bool has_lost_vote(const core::Bytes& key, const node::Status& status) {
  const auto voter = std::ranges::find(status.members, key, &node::MemberStatus::key);
  if (voter == status.members.end()) return true;
  constexpr auto alive = membership::MemberState::alive;
  return voter->state != alive && std::ranges::any_of(status.members, [&](const auto& other) {
           return other.state == alive && other.name == voter->name;
         });
}

bool only_looks(const policy::VoteOrder& order) {
  return order.act == policy::VoteOrder::Act::show || order.act == policy::VoteOrder::Act::plan;
}

// The audit log uses the host's date, not node time.
core::WallTime audit_date(const node::Status& status, core::Now now) {
  return {now.wall.ms - status.clock_lead_ms};
}

}

struct Votes::Run {
  core::Now now;
  core::WallTime date;
  std::optional<Order> order{};
  node::AdminResult result{};
  core::Result<policy::DocumentChanges> records{};
};

core::Result<void> Votes::begin(core::BytesView welcomed) {
  const auto decision = STARLING_TRY(store_.read_meta(ports::Meta::decision));
  const auto ballot = STARLING_TRY(store_.read_meta(ports::Meta::ballot));
  voting_ = policy::Voting{callbacks_.cluster()};
  VoteJob job{store_, key_, voting_, {}};
  voting_.start(job, {decision.value_or(""), ballot.value_or("")});
  voting_.on_welcome(job, welcomed);
  copy_state();
  return job.persist(voting_.take_effects());
}

void Votes::on_time(const node::Status& status, core::Now now) {
  note_attendance(status, now);
  if (is_running_) return;
  const auto deadline = voting_.next_deadline();
  const bool is_due =
      deadline && (now.instant >= *deadline || status.document_changes != changes_seen_ ||
                   callbacks_.cluster() != voting_.cluster());
  if (is_due && callbacks_.may_store()) start_run();
}

void Votes::note_attendance(const node::Status& status, core::Now now) {
  // Right after a start, this node has not heard from the others.
  constexpr std::chrono::minutes minute{1};
  if (status.uptime < minute || now.instant < minute_ends_at_ ||
      status.roster_members < policy::voters_min)
    return;
  minute_ends_at_ = now.instant + minute;
  attendance_.note(status);
  if (++minutes_noted_ % minutes_per_attendance_entry != 0) return;
  audit_.add({policy::AuditKind::attendance, audit_date(status, now), "",
              std::exchange(attendance_, {}).encode()});
}

void Votes::carry_out(policy::VoteOrder order, Answered answered) {
  if (orders_.size() >= waiting_vote_orders_max)
    return answered({false, "too many operations are waiting, try again"});
  if (!only_looks(order) && !callbacks_.may_store())
    return answered({false, "this node is currently refusing writes; see starling status"});
  orders_.push_back({std::move(order), std::move(answered)});
  if (!is_running_) start_run();
}

void Votes::start_run() {
  // `starling node adopt` on a restored node begins a new cluster.
  if (const auto cluster = callbacks_.cluster(); cluster != voting_.cluster())
    voting_ = policy::Voting{cluster};
  auto around = callbacks_.circumstances();
  around.attendance = attendance_;
  // Filled by the worker, read by the loop.
  auto run = std::make_shared<Run>(around.now, audit_date(around.status, around.now));
  if (!orders_.empty()) {
    run->order = std::move(orders_.front());
    orders_.pop_front();
  }
  const bool steps = !run->order || !only_looks(run->order->what);
  if (steps) changes_seen_ = around.status.document_changes;
  const bool mends = around.now.instant >= mend_due_at_;
  is_running_ = workers_.submit(
      [run, steps, mends, job = VoteJob{store_, key_, voting_, std::move(around)}]() mutable {
        if (run->order) run->result = job.carry_out(run->order->what);
        if (!steps) return;
        run->records = job.step();
        if (run->records && mends) run->records->merge(job.spoilt_max_ttls());
      },
      [this, run] { end_run(*run); });
  if (is_running_ || !run->order) return;
  orders_.push_front(*std::move(run->order));
  for (const auto& order : std::exchange(orders_, {}))
    order.answered({false, "this node is busy, try again"});
}

void Votes::end_run(Run& run) {
  if (!run.records) return callbacks_.give_up(run.records.error());
  if (const auto before = followed_; copy_state()) {
    auto text = "this node follows " + (followed_ ? followed_->title() : "no decision");
    const bool undoes = before && followed_ && before->basis == followed_->basis;
    if (undoes) text += ", which undoes " + before->title();
    audit_.add({policy::AuditKind::event, run.date, "decision", text});
    callbacks_.notice({undoes ? core::Severity::warning : core::Severity::info, "voters", text});
    callbacks_.on_followed();
  }
  const auto answer = [order = std::move(run.order),
                       result = std::move(run.result)](const node::AdminResult& written) {
    if (!order) return;
    if (written.is_done || !result.is_done) return order->answered(result);
    order->answered({false, "the change was saved and will be sent later; " + written.text});
  };
  if (run.records->empty()) {
    answer({true, ""});
  } else {
    if (run.now.instant >= mend_due_at_) mend_due_at_ = run.now.instant + std::chrono::minutes{1};
    callbacks_.write(*std::move(run.records), answer);
  }
  is_running_ = false;
  if (!orders_.empty()) start_run();
}

bool Votes::copy_state() {
  records_ignored_ = voting_.records_ignored();
  const auto& newest = voting_.followed();
  if ((newest ? newest->hash : "") == (followed_ ? followed_->hash : "")) return false;
  followed_ = newest ? std::make_shared<const policy::SignedDecision>(*newest) : nullptr;
  kept_ = voting_.kept();
  return true;
}

std::string Votes::hash_after_join(core::ClusterId cluster, core::BytesView welcomed) const {
  if (followed_ && followed_->cluster == cluster) return followed_->hash;
  policy::Voting joiner{cluster};
  joiner.on_welcome(VoteJob{store_, key_, joiner, {}}, welcomed);
  return joiner.followed() ? joiner.followed()->hash : "";
}

std::optional<std::string> Votes::refusal_of(const std::string& command, core::NodeId self,
                                             core::WallTime now) const {
  if (!followed_ || followed_->cluster != callbacks_.cluster() ||
      followed_->allows(command, self, core::hlc_of(now).ms()))
    return std::nullopt;
  return fmt::format(
      "{} guards this command, and this node has no permit (if no quorum is available to grant "
      "one, see \"Guard commands\" in the manual); run on a voter: starling policy voters propose "
      "--permit '{}' --on {}",
      followed_->title(), command, core::to_text(self));
}

void Votes::fill(reports::Measurements& measured, const policy::Documents& documents) const {
  const auto& status = measured.node;
  std::uint64_t untrusting = 0;
  std::string names;
  for (const auto& member : status.members) {
    const auto report = documents.members.find(member.id);
    const bool trusts = member.is_self
                            ? followed_ != nullptr
                            : report != documents.members.end() && report->second.trusts_decision;
    if (trusts || !(member.is_in_roster || member.is_self)) continue;
    if (++untrusting <= untrusting_named_max) names += (names.empty() ? "" : ", ") + member.name;
  }
  const std::string trusted = followed_ ? "these voters" : "a decision";
  auto& check = measured.daemon.checks[policy::Check::voters];
  check = {static_cast<std::int64_t>(untrusting),
           names.empty() ? ""
                         : "(not known to trust " + trusted + ": " + names +
                               (untrusting > untrusting_named_max ? " and others)" : ")")};
  if (!followed_) return;
  const auto& list = followed_->voters;
  reports::VoterMetrics metrics{.decision = followed_->number,
                                .alive = policy::weight_of(reports::alive_keys(status), list),
                                .total = policy::total_weight(list),
                                .needed = policy::quorum_weight(list),
                                .untrusting = untrusting,
                                .records_ignored = records_ignored_};
  for (const auto& [key, weight] : list) {
    if (has_lost_vote(key, status)) ++metrics.lost_keys;
  }
  measured.daemon.voters = metrics;
  if (metrics.alive >= metrics.needed) return;
  ++*check.value;
  check.about +=
      (names.empty() ? "" : " ") + std::string{"(too few voters are alive for a quorum)"};
}

std::string Votes::decisions_json(const node::Status& status) const {
  auto all = kept_;
  if (followed_) all.push_back(*followed_);
  return reports::decisions_json(all, status);
}

}
