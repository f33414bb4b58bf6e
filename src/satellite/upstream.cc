#include "satellite/upstream.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "diff/answers.h"
#include "satellite/limits.h"
#include "satellite/record_reader.h"
#include "stability/replacement.h"

namespace starling::satellite {
namespace {

bool is_allowed(const Scope& scope, const Divide& divide) {
  return std::ranges::all_of(divide.pieces,
                             [&](const auto& one) { return scope.reads(one.range); });
}

bool is_allowed(const Scope& scope, const Match& match) {
  return diff::is_well_formed(match) &&
         std::ranges::all_of(match.ranges, [&](const auto& range) { return scope.reads(range); });
}

bool is_allowed(const Scope& scope, const Fetch& fetch) {
  return !fetch.keys.empty() && std::ranges::all_of(fetch.keys, [&](core::BytesView key) {
    return core::is_encoded_key(key) && scope.reads(key);
  });
}

bool is_allowed(const Scope&, const auto&) { return true; }

Reply::Body reply_of(diff::Body answer) {
  if (auto* const divided = std::get_if<Divided>(&answer)) return std::move(*divided);
  auto& [cells_needed, all_up_to, excerpts, missing] = std::get<diff::Matched>(answer);
  Matched matched{cells_needed, std::move(all_up_to), {}, std::move(missing)};
  for (auto& one : excerpts) matched.records.push_back({std::move(one.key), std::move(one.record)});
  return matched;
}

std::vector<FormerWriter> former_among(const std::vector<core::NodeId>& writers,
                                       const stability::MembershipHistory& history) {
  std::vector<FormerWriter> former;
  for (const auto id : writers) {
    const auto* const known = history.find(id);
    // An unknown writer may have joined at a site that was cut off.
    const auto entry = known != nullptr ? *known : stability::never_heard_of({.id = id});
    if (entry.is_member()) continue;
    former.push_back({.id = id,
                      .received = std::max(entry.until, entry.received),
                      .newest = entry.may_have_unseen_writes() ? entry.newest : core::Hlc{}});
  }
  return former;
}

// A range within one leaf does not count, because nothing is visited for it.
std::size_t failed_divisions_in(const Divided& divided, const merkle::Index& index) {
  std::size_t failed = 0;
  for (const auto& division : divided.divisions) {
    if (division.boundaries.empty() && index.top_level(division.range).has_value()) ++failed;
  }
  return failed;
}

// Whether a delete of its key has removed the logged element. That delete is in the log, too.
bool was_swept(const ChangeLog::Entry& entry, const std::vector<ports::KeyedRecord>& bases) {
  if (!core::is_element(entry.key) || core::is_share(entry.key)) return false;
  if (core::is_ttl_record(entry.key)) return false;
  const auto base =
      std::ranges::find(bases, core::key_for_users(entry.key), &ports::KeyedRecord::key);
  return base != bases.end() && entry.made <= base->record.head.stamp;
}

// Completes `changed` with the present records of the entries.
Changed with_records(const Scope& scope, const std::vector<ChangeLog::Entry>& entries,
                     Changed changed, Fetched fetched) {
  if (fetched.keys < entries.size()) {
    changed.position = entries[fetched.keys - 1].position;
    changed.is_at_end = false;
  }
  std::map<core::BytesView, core::Record*> found;
  for (auto& [key, record] : fetched.records) found.emplace(key, &record);
  for (const auto& entry : std::views::take(entries, fetched.keys)) {
    const auto present = found.find(entry.key);
    if (present == found.end()) {
      // It was purged, or is unreadable. Only a comparison shows what it has ended.
      if (!was_swept(entry, fetched.bases) && core::holds(core::Guard::absent_compared))
        changed.gaps |= static_cast<std::uint16_t>(1 << *scope.prefix_of(entry.key));
      continue;
    }
    auto& record = *present->second;
    // The elements of such a replacement are further on in the log.
    if (record.head.made() > entry.made && stability::is_replacement(entry.key, record.head))
      changed.is_at_end = false;
    changed.records.push_back({entry.key, std::move(record)});
  }
  if (!changed.is_at_end) changed.bounds.clear();
  return changed;
}

}

Upstream::Upstream(replica::Replica& replica, const replica::Clock& clock, diff::Host& host,
                   ChangeLog& log, std::uint64_t bytes_per_second, Callbacks callbacks)
    : replica_{replica},
      clock_{clock},
      host_{host},
      log_{log},
      callbacks_{std::move(callbacks)},
      rate_{{.per_second = bytes_per_second, .burst = limits::reply_record_bytes},
            clock.instant()} {}

// ---- links and their requests -------------------------------------------------------------------

void Upstream::on_link_up(LinkId id, std::shared_ptr<const Scope> scope) {
  STARLING_ASSERT(!links_.contains(id));
  Link link{.scope = std::move(scope), .asked_at = clock_.instant()};
  for (const auto& range : link.scope->ranges()) link.topics.push_back(&log_.follow(range.begin));
  for (const auto& prefix : link.scope->write_prefixes())
    link.overwritten_at.push_back(&log_.watch(prefix));
  links_.emplace(id, std::move(link));
}

void Upstream::on_link_down(LinkId id) {
  const auto ended = links_.extract(id);
  if (!ended) return;
  for (const auto* const topic : ended.mapped().topics) log_.unfollow(*topic);
}

void Upstream::on_request(LinkId id, Request request) {
  STARLING_ASSERT(lane_of(request) == Lane::download);
  const auto found = links_.find(id);
  if (found == links_.end()) return;
  auto& link = found->second;
  if (std::holds_alternative<Hurry>(request)) {
    if (link.stage != Stage::waiting) return;
    std::get<Poll>(link.request).wants_reply = true;
    return scan_soon();
  }
  const auto drop = [&](std::string reason) {
    on_link_down(id);
    callbacks_.drop(id, std::move(reason));
  };
  if (link.stage != Stage::idle) return drop("it sent a request before the last one was answered");
  if (!std::visit([&](const auto& one) { return is_allowed(*link.scope, one); }, request))
    return drop("it asked for keys outside its scope");
  const auto* const poll = std::get_if<Poll>(&request);
  if (poll != nullptr && poll->after > log_.end()) return drop("it named a change of the future");
  if (poll != nullptr && poll->after < link.sent_up_to)
    return drop("it asked for the same changes again");

  link.asked_at = clock_.instant();
  link.stage = poll != nullptr ? Stage::waiting : Stage::queued;
  poll != nullptr ? on_poll(link, *poll) : queued_comparisons_.push_back(id);
  link.request = std::move(request);
}

void Upstream::on_poll(Link& link, const Poll& poll) {
  // A satellite polls only when it has merged the last reply, and has compared after any gap.
  link.holds_up_to = poll.is_incomplete ? 0 : link.was_at_end ? poll.after : link.holds_up_to;
  if (poll.is_incomplete) link.in_sync_at.reset();
  if (!poll.is_incomplete && link.was_at_end) link.in_sync_at = clock_.instant();
  link.are_uploads_blocked = poll.are_uploads_blocked;
  scan_soon();
}

void Upstream::scan_soon() {
  next_scan_at_ = std::max(scanned_at_ + limits::poll_scan_pause, clock_.next_turn());
}

std::vector<LinkStatus> Upstream::links() const {
  const auto now = clock_.instant();
  std::vector<LinkStatus> all;
  for (const auto& [id, link] : links_) {
    const bool lacks_changes = std::ranges::any_of(
        link.topics, [&](const auto* topic) { return topic->has_news_after(link.holds_up_to); });
    const bool holds_all = link.in_sync_at && !lacks_changes;
    const bool is_recent = link.in_sync_at && now < *link.in_sync_at + limits::in_sync_for;
    all.push_back({.link = id,
                   .holds_up_to = holds_all ? log_.end() : link.holds_up_to,
                   .is_in_sync = is_recent && !link.are_uploads_blocked,
                   .heard_ago = now - link.asked_at});
  }
  return all;
}

// ---- taking turns -------------------------------------------------------------------------------

void Upstream::end_turn() {
  // A node that is behind sets records aside, which the log does not show.
  const bool is_current = storage_.stability.is_current();
  if (std::exchange(was_current_, is_current) != is_current) log_.clear();

  const auto now = clock_.instant();
  const bool has_news = scanned_up_to_ < log_.end() && now >= scanned_at_ + limits::poll_scan_pause;
  if (next_scan_at_ && (has_news || now >= *next_scan_at_)) scan_polls();
  while (!queued_polls_.empty() && may_serve_poll()) serve(queued_polls_);

  if (unpaid_bytes_ > 0 && rate_.take(unpaid_bytes_, now)) unpaid_bytes_ = 0;
  next_comparison_at_ = unpaid_bytes_ > 0 ? rate_.when(unpaid_bytes_, now) : now;
  while (!queued_comparisons_.empty() && may_serve_comparison()) serve(queued_comparisons_);
}

std::optional<core::Instant> Upstream::next_deadline() const {
  auto earliest = next_scan_at_;
  if (earliest && scanned_up_to_ < log_.end())
    earliest = std::min(*earliest, scanned_at_ + limits::poll_scan_pause);
  const auto soon = clock_.instant() + limits::busy_pause;
  if (!queued_polls_.empty())
    core::keep_earlier(earliest, std::optional{may_serve_poll() ? clock_.next_turn() : soon});
  if (!queued_comparisons_.empty()) {
    const auto at =
        may_serve_comparison() ? clock_.next_turn() : std::max(soon, next_comparison_at_);
    core::keep_earlier(earliest, std::optional{at});
  }
  return earliest;
}

void Upstream::scan_polls() {
  const auto now = scanned_at_ = clock_.instant();
  scanned_up_to_ = log_.end();
  next_scan_at_.reset();
  for (auto& [id, link] : links_) {
    if (link.stage != Stage::waiting) continue;
    const auto& poll = std::get<Poll>(link.request);
    const auto timeout = link.asked_at + limits::poll_timeout;
    const auto due = has_news_for(link, poll) ? link.next_poll_at : timeout;
    if (due <= now) {
      link.stage = Stage::queued;
      queued_polls_.push_back(id);
      continue;
    }
    // A bound can rise without any change in the log.
    const auto look_again = poll.bounds.empty() ? due : now;
    core::keep_earlier(next_scan_at_,
                       std::optional{std::max(look_again, now + limits::poll_scan_pause)});
  }
}

void Upstream::release_polls() {
  if (!std::exchange(next_scan_at_, std::nullopt)) return;
  for (auto& [id, link] : links_) {
    if (link.stage != Stage::waiting) continue;
    link.stage = Stage::queued;
    queued_polls_.push_back(id);
  }
}

bool Upstream::has_news_for(const Link& link, const Poll& poll) const {
  const auto has_changes = [&](const auto* topic) { return topic->has_news_after(poll.after); };
  const auto has_risen = [&](const auto& bound) { return bound_of(bound.origin) > bound.hlc; };
  const auto is_new = [&](const LogPosition* position) { return *position > poll.after; };
  return poll.wants_reply || std::ranges::any_of(link.topics, has_changes) ||
         std::ranges::any_of(link.overwritten_at, is_new) ||
         std::ranges::any_of(poll.bounds, has_risen);
}

bool Upstream::may_serve_poll() const {
  return polls_served_ < limits::polls_served_max && !storage_.pending_reads().is_full();
}

// While the horizon takes a step, elements may outlast the records that have ended them.
bool Upstream::may_serve_comparison() const {
  return comparisons_served_ < limits::comparisons_served_max && unpaid_bytes_ == 0 &&
         (host_.is_ready() || callbacks_.refusal());
}

void Upstream::serve(std::deque<LinkId>& queue) {
  const auto id = queue.front();
  queue.pop_front();
  const auto found = links_.find(id);
  if (found == links_.end()) return;
  auto& link = found->second;
  STARLING_ASSERT(link.stage == Stage::queued);
  if (const auto reason = callbacks_.refusal())
    return send(id, link, watermarks(), Declined{*reason});
  link.stage = Stage::reading;
  if (std::holds_alternative<Poll>(link.request)) return serve_poll(id, link);
  serve_comparison(id, link.request);
}

// ---- comparisons --------------------------------------------------------------------------------

void Upstream::serve_comparison(LinkId id, Request request) {
  ++comparisons_served_;
  // Completeness is read first. Otherwise it could cover a record that arrives after the reading.
  auto done = [this, id, before = watermarks()](Reply::Body body) {
    const bool has_stepped = storage_.stability.horizon() != before.horizon;
    const bool is_valid = !has_stepped && !replica_.is_stepping() && !callbacks_.refusal();
    if (is_valid) {
      unpaid_bytes_ += size_of(body);
      return reply(id, comparisons_served_, before, std::move(body));
    }
    --comparisons_served_;
    if (const auto link = links_.find(id); link != links_.end()) {
      link->second.stage = Stage::queued;
      queued_comparisons_.push_back(id);
    }
  };
  if (auto* const fetch = std::get_if<Fetch>(&request)) {
    auto on_read = [this, done, writers = std::move(fetch->writers)](Fetched fetched) {
      fetched.former_writers = former_among(writers, storage_.stability.membership_history());
      done(std::move(fetched));
    };
    return read_records(replica_, std::move(fetch->keys), std::move(on_read));
  }
  auto* const match = std::get_if<Match>(&request);
  auto question = match != nullptr ? diff::Body{std::move(*match)} : std::get<Divide>(request);
  diff::answer(host_, std::move(question), diff::Purpose::download,
               [this, done](diff::Body answer, std::size_t listed_bytes) {
                 unpaid_bytes_ += listed_bytes / limits::listed_bytes_per_charged_byte;
                 auto body = reply_of(std::move(answer));
                 if (const auto* const divided = std::get_if<Divided>(&body)) {
                   unpaid_bytes_ += failed_divisions_in(*divided, host_.index()) *
                                    limits::charged_bytes_per_failed_division;
                 }
                 if (const auto* const matched = std::get_if<Matched>(&body)) {
                   for (const auto& one : matched->records)
                     replica_.writer.on_sent_to_peer(one.record);
                 }
                 done(std::move(body));
               });
}

// ---- polls --------------------------------------------------------------------------------------

void Upstream::serve_poll(LinkId id, Link& link) {
  ++polls_served_;
  const auto before = watermarks();
  auto window = window_for(link, std::get<Poll>(link.request));
  if (window.entries.empty()) return reply(id, polls_served_, before, std::move(window.changed));
  std::vector<core::Bytes> keys;
  for (const auto& entry : window.entries) keys.push_back(entry.key);
  read_records(replica_, std::move(keys),
               [this, id, before, scope = link.scope, window = std::move(window)](Fetched fetched) {
                 reply(id, polls_served_, before,
                       with_records(*scope, window.entries, window.changed, std::move(fetched)));
               });
}

Upstream::Window Upstream::window_for(Link& link, const Poll& poll) const {
  Window window;
  auto& changed = window.changed;
  std::vector<const ChangeLog::Topic*> whole;
  for (std::size_t index = 0; index < link.topics.size(); ++index) {
    if (link.topics[index]->has_gap_after(poll.after)) {
      changed.gaps |= static_cast<std::uint16_t>(1 << index);
    } else {
      whole.push_back(link.topics[index]);
    }
  }
  for (const auto& [index, position] : std::views::enumerate(link.overwritten_at)) {
    if (*position > poll.after) changed.overwritten |= static_cast<std::uint16_t>(1 << index);
  }
  if (poll.after >= link.round_end || changed.gaps != 0) link.round_end = log_.end();
  const auto entries = ChangeLog::last_entries(poll.after, link.round_end, whole);
  for (const auto* const entry : std::views::take(entries, limits::changes_per_reply_max))
    window.entries.push_back(*entry);
  if (window.entries.size() < entries.size()) {
    changed.position = window.entries.back().position;
    changed.is_at_end = false;
    return window;
  }
  changed.is_at_end = std::ranges::none_of(
      whole, [&](const auto* topic) { return topic->has_news_after(link.round_end); });
  changed.position = changed.is_at_end ? log_.end() : link.round_end;
  if (changed.is_at_end) changed.bounds = bounds_for(poll, window);
  return window;
}

// Without the writers of the reply's own records, each write would take a second poll to be proven.
std::vector<core::Stamp> Upstream::bounds_for(const Poll& poll, const Window& window) const {
  std::map<core::NodeId, core::Hlc> theirs;
  for (const auto& [hlc, writer] : poll.bounds) theirs[writer] = hlc;
  for (const auto& entry : window.entries) theirs.try_emplace(entry.made.origin);
  std::vector<core::Stamp> bounds;
  for (const auto& [writer, their_bound] : theirs) {
    const auto ours = bound_of(writer);
    if (ours > their_bound && bounds.size() < limits::bounds_max) bounds.push_back({ours, writer});
  }
  return bounds;
}

// All writes of `writer` up to here, or their successors, are in the store.
core::Hlc Upstream::bound_of(core::NodeId writer) const {
  if (!writer) return {};
  if (writer != storage_.options.id) {
    const auto heard = std::min(replica_.writer.heard().bound_for_peers(writer), clock_.hlc());
    // The bound of a former member stands still, but what no member has will never arrive.
    const bool is_former = storage_.stability.membership_history().is_forgotten(writer);
    return is_former ? std::max(heard, watermarks().removable_up_to) : heard;
  }
  const auto& own = replica_.writer;
  const auto last = own.last_stamp();
  return std::max({own.last_stamp_before_start(), log_.own_writes_up_to(),
                   own.has_stored_up_to(last) ? last : core::Hlc{}});
}

// ---- replies ------------------------------------------------------------------------------------

Watermarks Upstream::watermarks() const {
  const auto& stability = storage_.stability;
  const auto& date = clock_.date();
  const auto unsigned_ms = [](std::int64_t ms) {
    return static_cast<std::uint64_t>(std::max<std::int64_t>(ms, 0));
  };
  // A placeholder shows that an old value is missing here, as it may be after a join.
  const auto placeholder_at =
      core::holds(core::Guard::placeholder_waits) ? storage_.last_placeholder_at : core::Hlc{};
  return {.completeness = stability.completeness(),
          .removable_up_to = std::min(stability.completeness(), stability.spread_up_to()),
          .horizon = stability.horizon(),
          .latest_join = std::max(stability.latest_since(), placeholder_at),
          .lead_ms = unsigned_ms(clock_.node_time().lead_ms()),
          .vouched_ms = date.has_source() ? unsigned_ms(date.vouched_ms) : 0,
          .epoch_ms = unsigned_ms(date.epoch_ms)};
}

void Upstream::reply(LinkId id, std::size_t& served, const Watermarks& watermarks,
                     Reply::Body body) {
  storage_.outbox.after_next_sync(
      [this, id, &served, watermarks, body = std::move(body)]() mutable {
        --served;
        if (const auto link = links_.find(id); link != links_.end())
          send(id, link->second, watermarks, std::move(body));
      });
}

void Upstream::send(LinkId id, Link& link, const Watermarks& watermarks, Reply::Body body) {
  const auto now = clock_.instant();
  link.stage = Stage::idle;
  // The reply carries the present time, which may have jumped since the records were read.
  if (const auto reason = callbacks_.refusal()) body = Declined{*reason};
  if (const auto* const changed = std::get_if<Changed>(&body)) {
    link.sent_up_to = changed->position;
    link.was_at_end = changed->is_at_end && changed->gaps == 0;
    link.next_poll_at = link.was_at_end ? now + limits::poll_pause : now;
  }
  // The watermarks are a sixth of an idle link's traffic.
  const bool is_due = !link.watermarks_sent_at || watermarks.horizon != link.sent.horizon ||
                      now >= *link.watermarks_sent_at + limits::watermarks_pause;
  // The records may be a joiner's. A member that has missed the join would call them deleted.
  const bool has_new_join = watermarks.latest_join != link.sent.latest_join;
  const bool has_other_date = watermarks.epoch_ms != link.sent.epoch_ms ||
                              watermarks.lead_ms > std::uint64_t{core::limits::clock_close_ms};
  Reply reply{.hlc = clock_.hlc(), .body = std::move(body)};
  // These two tell which records are absent, and the watermarks tell why.
  const bool shows_absence =
      std::holds_alternative<Fetched>(reply.body) || std::holds_alternative<Matched>(reply.body);
  if (is_due || has_new_join || has_other_date || shows_absence) {
    reply.watermarks = link.sent = watermarks;
    link.watermarks_sent_at = now;
  }
  callbacks_.send(id, std::move(reply));
}

}
