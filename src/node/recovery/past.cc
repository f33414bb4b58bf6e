#include "node/recovery/past.h"

#include <algorithm>
#include <utility>

#include "history/query_check.h"
#include "node/limits.h"
#include "replica/write/key_undo.h"

namespace starling::node {
namespace {

// An erased prefix does not count, because the history of all other keys remains readable.
std::uint64_t unreadable_seconds(history::Cuts within, const history::Ledger& ledger) {
  std::vector<history::Cuts> spans;
  for (const auto& gap : ledger.gaps) spans.push_back(gap.cuts);
  std::ranges::sort(spans, {}, &history::Cuts::first);
  std::uint64_t seconds = 0;
  for (const auto& span : spans) {
    const auto first = std::max(span.first, within.first);
    within.first = std::max(first, std::min(span.end, within.end));
    seconds += within.first.second - first.second;
  }
  return seconds;
}

// Leaves the plans from `count` on to the next page.
void cut_page(history::Page& page, std::size_t count) {
  if (count == page.plans.size()) return;
  page.cursor = page.plans[count].cursor;
  page.plans.resize(count);
  page.keys_read = std::min<std::uint64_t>(page.keys_read, count);
}

// Returns one KeyUndo::Outcome for each plan before the first outdated one.
core::Bytes perform_plans(RecordAccess& access, const history::Page& page,
                          const history::Selection& selection) {
  using enum replica::KeyUndo::Outcome;
  core::Bytes results;
  for (const auto& plan : page.plans) {
    const auto result =
        plan.has_writes() ? replica::KeyUndo{access.collection(plan.key), plan, selection}.perform()
                          : done;
    if (result == outdated || access.is_too_large()) break;
    results += static_cast<char>(result);
  }
  return results;
}

}

void Past::on_local(LocalPast call) {
  if (const auto refusal_reason = reason_to_refuse(call);
      refusal_reason != PastPage::RefusalReason::none) {
    return shared_.out.immediately(Reply{call.reply_to.answer, PastPage{refusal_reason}});
  }
  if (storage_.lifecycle() == replica::Lifecycle::stopping) {
    return shared_.refuse(call.reply_to, Refusal::not_running);
  }
  if (queue_.size() >= limits::past_queue_max)
    return shared_.refuse(call.reply_to, Refusal::overloaded);
  if (call.writes) undoing_until_ = shared_.clock.instant() + limits::undo_holds_history_for;
  queue_.push_back(std::move(call));
}

PastPage::RefusalReason Past::reason_to_refuse(const LocalPast& call) const {
  using enum PastPage::RefusalReason;
  if (!storage_.records.recorder().is_on()) return history_off;
  if (call.query.kind == history::Query::Kind::undo && !call.allows_stale &&
      shared_.outages.was_offline_for(call.query.widened()))
    return was_offline;
  if (!call.writes) return none;
  if (!storage_.stability.is_current()) return behind;
  return shared_.is_frozen() ? frozen : none;
}

// An undo restores uploads from within its period, so it needs every write of that time.
bool Past::may_miss_uploads(const history::Query& query, const history::Reach& reach) const {
  if (!query.receives_uploads) return false;
  if (query.selection.since < reach[std::to_underlying(ports::Family::seconds)]) return true;
  auto own_changes = query.widened();
  own_changes.by = {shared_.options.id};
  return shared_.outages.was_interrupted_for(own_changes) ||
         shared_.outages.was_offline_for(own_changes);
}

bool Past::may_be_stale(const history::Query& query, const history::Reach& reach) const {
  if (query.kind == history::Query::Kind::undo)
    return shared_.outages.was_interrupted_for(query.widened()) || may_miss_uploads(query, reach);
  if (query.kind == history::Query::Kind::state)
    return shared_.outages.was_interrupted_at(query.selection.since);
  return false;
}

void Past::on_client_gone(ClientId client) {
  if (client == ClientId{}) return;
  std::erase_if(queue_, [client](const auto& call) { return call.reply_to.client == client; });
  for (auto& [number, job] : jobs_) job.is_cancelled |= job.call.reply_to.client == client;
  // A listing occupies its worker until it ends.
  std::erase_if(jobs_, [](const auto& one) {
    return one.second.is_cancelled && one.second.stage != Stage::listing;
  });
}

void Past::on_rules(HistoryRules rules) {
  points_ = rules.points;
  storage_.records.recorder().set_points(std::move(rules.points));
  shared_.erasures = std::move(rules.erasures);
}

void Past::resume() {
  for (auto next = jobs_.begin(); next != jobs_.end();) {
    auto& [number, job] = *next++;
    if (const auto result = std::exchange(job.result, std::nullopt)) on_written(number, *result);
  }
  const bool pauses_writes = must_wait_for_peers();
  for (auto call = queue_.begin(); call != queue_.end() && jobs_.size() < limits::past_pages_max;) {
    if (call->writes && pauses_writes) {
      ++call;
      continue;
    }
    jobs_.emplace(++jobs_begun_, Job{std::move(*call)});
    call = queue_.erase(call);
    await_batch(jobs_begun_);
  }
}

// Records that fall out of the log of rumours reach the peers later, and leave gaps there.
bool Past::must_wait_for_peers() {
  const auto now = shared_.clock.instant();
  if (const auto since = std::exchange(paused_at_, std::nullopt)) paused_for_ += now - *since;
  if (std::ranges::none_of(queue_, &LocalPast::writes)) return false;
  if (now >= period_ends_at_) {
    period_ends_at_ = now + limits::undo_pause_period;
    paused_for_ = {};
  }
  if (paused_for_ < limits::undo_pause_max && shared_.rumours.is_half_full()) paused_at_ = now;
  return paused_at_.has_value();
}

void Past::await_batch(std::uint64_t number) {
  auto& job = jobs_.at(number);
  job.begun_at = shared_.clock.hlc();
  // A proof that arrives later may rest on writes that the snapshot does not have.
  shared_.outages.review_proofs();
  job.may_be_stale = may_be_stale(job.call.query, {});
  storage_.outbox.after_written([this, number] {
    if (const auto found = jobs_.find(number); found != jobs_.end()) {
      found->second.stage = Stage::awaits_snapshot;
    }
  });
}

history::Circumstances Past::circumstances() const {
  history::Circumstances node{.self = shared_.options.id,
                              .ledger = storage_.records.recorder().ledger(),
                              .now = shared_.clock.hlc(),
                              .rules = storage_.shared_conflict_rules(),
                              .erasures = shared_.erasures};
  for (const auto& one : storage_.stability.membership_history().intervals())
    node.members.push_back(one.id);
  if (const auto gap = shared_.gaps.open_gap()) node.ledger.gaps.push_back(*gap);
  return node;
}

void Past::take_snapshots() {
  for (auto& [number, job] : jobs_) {
    if (job.stage != Stage::awaits_snapshot) continue;
    job.stage = Stage::listing;
    auto node = circumstances();
    // A cut that has passed while the job waited counts as future: the store may lack its writes.
    const auto selection = job.call.query.widened();
    for (const auto bound : {core::end_of(selection.since), core::end_of(selection.until)}) {
      if (job.begun_at < bound && bound <= node.now) node.now = job.begun_at;
    }
    shared_.out.immediately(
        ListPast{std::make_unique<ListPast::Question>(job.call.query, std::move(node)),
                 [this, id = number](history::Page page) { on_listed(id, std::move(page)); }});
  }
}

void Past::on_listed(std::uint64_t number, history::Page page) {
  auto& job = jobs_.at(number);
  if (job.is_cancelled) return void(jobs_.erase(number));
  job.page = std::make_shared<history::Page>(std::move(page));
  job.call.writes ? write(number) : finish(number, PastPage{.page = job.page});
}

void Past::write(std::uint64_t number) {
  auto& job = jobs_.at(number);
  if (const auto refusal_reason = reason_to_refuse(job.call);
      refusal_reason != PastPage::RefusalReason::none) {
    return finish(number, PastPage{refusal_reason});
  }
  LocalCall call;
  for (const auto& plan : job.page->plans) {
    if (plan.has_writes()) call.keys.push_back(plan.key);
  }
  if (call.keys.empty()) return finish(number, PastPage{.page = job.page});
  job.stage = Stage::writing;
  call.is_write = call.may_run_again = true;
  call.want = ports::Want::heads;
  call.body = [page = job.page, selection = job.call.query.widened()](RecordAccess& access) {
    return perform_plans(access, *page, selection);
  };
  // The driver calls this between two turns, so resume() does the rest.
  call.reply_to = {job.call.reply_to.client, [this, number](LocalReply reply) {
                     const auto found = jobs_.find(number);
                     if (found != jobs_.end()) found->second.result = std::move(reply);
                   }};
  calls_.run(call);
}

void Past::on_written(std::uint64_t number, const LocalReply& result) {
  const auto page = jobs_.at(number).page;
  if (const auto* const refused = std::get_if<Refused>(&result)) {
    const bool is_too_large = refused->why == Refusal::too_large ||
                              refused->why == Refusal::too_many_elements ||
                              refused->why == Refusal::too_many_attempts;
    if (!is_too_large || page->plans.size() == 1) return finish(number, result);
    cut_page(*page, page->plans.size() / 2);
    return write(number);
  }
  const auto& answer = std::get<Answer>(result);
  cut_page(*page, answer.bytes.size());
  for (std::size_t at = 0; at < page->plans.size(); ++at) {
    if (answer.bytes[at] != static_cast<char>(replica::KeyUndo::Outcome::changed_since)) continue;
    auto& plan = page->plans[at];
    plan = {.key = plan.key,
            .type = plan.type,
            .is_last = plan.is_last,
            .outcome = history::Outcome::changed_since};
  }
  finish(number, PastPage{.page = page, .written = answer.written});
}

void Past::finish(std::uint64_t number, LocalReply reply) {
  const auto job = std::move(jobs_.extract(number).mapped());
  if (auto* const page = std::get_if<PastPage>(&reply))
    page->may_be_stale = job.may_be_stale || may_be_stale(job.call.query, job.page->reach);
  const bool ends_undo =
      job.call.writes && std::holds_alternative<PastPage>(reply) && job.page->cursor.empty();
  Effect effect = Reply{job.call.reply_to.answer, std::move(reply)};
  ends_undo ? shared_.out.after_synced(std::move(effect))
            : shared_.out.immediately(std::move(effect));
}

HistoryStatus Past::status() const {
  const auto& recorder = storage_.records.recorder();
  if (!recorder.is_on()) return {};
  HistoryStatus status{
      .is_on = true,
      .reach = recorder.ledger().reach(usage_.dropped, core::cut_of(shared_.clock.hlc())),
      .step_seconds = recorder.step_seconds(),
      .bytes = usage_.bytes};
  // The store knows an erasure of all keys only by the last row that it has dropped for it.
  const auto erased = core::cut_of(history::erased_at(shared_.erasures, ""));
  for (auto& first : status.reach) first = std::max(first, erased);
  for (const auto& gap : recorder.ledger().gaps) status.gaps += gap.cuts.end > status.reach.back();
  status.unreadable_seconds = unreadable_seconds(
      {status.reach.back(), core::cut_of(shared_.clock.hlc())}, recorder.ledger());
  for (const auto& one : shared_.erasures)
    status.has_erased_prefix |= core::cut_of(one.at) > status.reach.back();
  if (points_.empty()) return status;
  auto node = circumstances();
  node.ledger.excluded = node.ledger.readmitted = 0;  // A point concerns all databases.
  for (const auto cut : points_) {
    const history::Query query{history::Query::Kind::state, {core::encode_key(""), {}}, {cut}};
    status.points.push_back({cut, !std::ranges::contains(node.ledger.points, cut),
                             history::check_query(query, node, status.reach)});
  }
  return status;
}

}
