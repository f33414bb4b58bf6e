#include "satellite/mirror.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "satellite/limits.h"

namespace starling::satellite {
namespace {

LinkProblem problem_of(Declined::Reason reason) {
  switch (reason) {
    case Declined::Reason::behind:
      return LinkProblem::behind;
    case Declined::Reason::frozen:
      return LinkProblem::frozen;
    case Declined::Reason::clock_off:
      return LinkProblem::clock_off;
    case Declined::Reason::not_ready:
      break;
  }
  return LinkProblem::not_ready;
}

}

Mirror::Mirror(replica::Replica& replica, const replica::Clock& clock, diff::Host& host,
               core::BytesView saved, core::Prng prng, Callbacks callbacks)
    : replica_{replica},
      clock_{clock},
      host_{host},
      prng_{prng},
      callbacks_{std::move(callbacks)},
      state_{SavedState::decode(saved)},
      repeat_backoff_{{limits::repeat_pause_least, limits::repeat_pause_most},
                      prng.fork("repeats")} {
  STARLING_ASSERT(storage_.options.is_satellite);
  storage_.own_keys.databases = state_.own_databases;
  if (!core::holds(core::Guard::horizon_is_saved)) state_.horizon = {};
  on_loaded_changed();
}

Mirror::Link::Link(Mirror& mirror, LinkId link_id)
    : id{link_id},
      download{
          mirror.replica_,
          mirror.host_,
          mirror.state_.scope,
          mirror.prng_.next(),
          mirror.is_merging_,
          Download::Callbacks{.send = std::bind_front(mirror.callbacks_.send, link_id),
                              .on_removed = std::bind_front(&Mirror::on_removed, &mirror),
                              .on_taken_back = std::bind_front(&Mirror::on_taken_back, &mirror)}} {}

// ---- the link -----------------------------------------------------------------------------------

void Mirror::on_link_up(LinkId id, std::shared_ptr<const Scope> scope, std::uint64_t process) {
  if (link_) on_link_down(link_->id);
  if (const auto problem = problem_with(*scope); problem != LinkProblem::none) {
    reported_.problem = problem;
    return callbacks_.drop(id, problem);
  }
  if (!state_.scope || scope->version >= state_.scope->version) adopt(std::move(scope));
  if (std::exchange(process_, process) != process) position_ = 0;
  link_ = std::make_unique<Link>(*this, id);
}

void Mirror::on_link_down(LinkId id) {
  if (!link_ || link_->id != id) return;
  take_findings(*link_);
  link_.reset();
}

void Mirror::drop_link(LinkProblem problem) {
  const auto id = link_->id;
  on_link_down(id);
  reported_.problem = problem;
  callbacks_.drop(id, problem);
}

void Mirror::on_reply(LinkId id, Reply reply) {
  if (!link_ || link_->id != id) return;
  auto& link = *link_;
  if (const auto* const declined = std::get_if<Declined>(&reply.body))
    return drop_link(problem_of(declined->reason));
  if (reply.watermarks) link.watermarks = reply.watermarks;
  if (!link.watermarks) return drop_link(LinkProblem::protocol);
  callbacks_.on_time(reply.hlc, *link.watermarks);
  reported_.clock_ahead_ms = clock_.hlc().signed_ms() - reply.hlc.signed_ms();
  if (const auto problem = on_watermarks(link, *link.watermarks); problem != LinkProblem::none)
    return drop_link(problem);
  if (!link.download.on_reply(std::move(reply.body))) return drop_link(LinkProblem::protocol);
  reported_.problem = LinkProblem::none;
}

LinkProblem Mirror::on_watermarks(Link& link, const Watermarks& watermarks) {
  // Such a member may hold values that were deleted and purged.
  if (watermarks.completeness < state_.horizon && core::holds(core::Guard::upstream_horizon))
    return LinkProblem::rolled_back;
  // A member with a wrong date must not lock out all others.
  const auto now = clock_.hlc();
  const auto remember = [&](core::Hlc& highest, core::Hlc reported) {
    if (reported <= highest || reported > now) return;
    highest = reported;
    has_unsaved_watermarks_ = true;
  };
  remember(state_.horizon, watermarks.horizon);
  const auto known_join = state_.latest_join;
  remember(state_.latest_join, watermarks.latest_join);
  // It must be as durable as the records of this reply, which the joiner may have brought.
  if (state_.latest_join > known_join) save();
  // Dead records that the members have purged could hide what a returning host brings.
  if (state_.latest_join > known_join && !state_.loaded.empty())
    link.download.findings.keep(state_.latest_join);
  // A host that joins or returns brings records with old stamps. This satellite may have got them
  // from another member, and the upstream's completeness says nothing about them yet.
  const bool has_all_brought = watermarks.completeness > state_.latest_join;
  link.download.horizon = watermarks.horizon;
  link.download.removable_up_to = has_all_brought ? watermarks.removable_up_to : core::Hlc{};
  link.download.replaces_shares = link.download.removable_up_to >= inherited_up_to_ &&
                                  core::holds(core::Guard::shares_replaced);
  follow_join(link, watermarks);
  return LinkProblem::none;
}

// A join counts from the completeness of the member that admits the host, so one that has missed
// the join can be complete beyond it. But it cannot become complete beyond the failover without
// comparing its data with that member.
void Mirror::follow_join(Link& link, const Watermarks& watermarks) {
  if (watermarks.completeness <= watermarks.latest_join) {
    if (!std::exchange(state_.has_open_join, true)) save();
  } else if (link.download.removable_up_to >= inherited_up_to_) {
    if (std::exchange(state_.has_open_join, false)) save();
  }
  link.download.take_back_from = state_.has_open_join ? inherited_up_to_ : core::Hlc{};
}

// ---- the scope ----------------------------------------------------------------------------------

LinkProblem Mirror::problem_with(const Scope& scope) const {
  if (!check(scope)) return LinkProblem::protocol;
  if (!state_.scope) return LinkProblem::none;
  if (state_.own_databases[scope.database]) return LinkProblem::own_keys;
  for (const auto& range : scope.ranges()) {
    if (storage_.own_keys.overlaps(range.begin)) return LinkProblem::own_keys;
  }
  const bool is_older = scope.version < state_.scope->version;
  if (is_older && scope.ranges() != state_.scope->ranges()) return LinkProblem::older_scope;
  return LinkProblem::none;
}

void Mirror::adopt(std::shared_ptr<const Scope> scope) {
  const auto before = std::exchange(state_.scope, std::move(scope));
  if (before && *before == *state_.scope) return;
  const auto ranges = state_.scope->ranges();
  if (!before || before->ranges() != ranges) {
    const auto was_loaded = std::exchange(state_.loaded, {});
    for (const auto& range : ranges) {
      for (const auto& prefix : was_loaded) {
        if (range.begin.starts_with(prefix)) state_.loaded.insert(range.begin);
        if (prefix.starts_with(range.begin)) state_.loaded.insert(prefix);
      }
    }
    on_loaded_changed();
    for (const auto& range : before ? before->ranges() : std::vector<core::Range>{}) {
      if (!state_.scope->reads(range)) state_.erasing.insert(range.begin);
    }
    // The position says nothing about a new prefix, and the others have new numbers.
    position_ = 0;
    to_compare_ = 0;
  }
  state_.own_databases |= state_.scope->local_databases;
  storage_.own_keys.databases = state_.own_databases;
  save();
}

Access Mirror::access_to(core::Space database, core::BytesView user_key) const {
  if (!state_.scope) return Access::no_scope;
  const auto& scope = *state_.scope;
  if (state_.own_databases[database]) return Access::full;
  if (database != scope.database) return Access::none;
  const auto has_key = [&](const auto& prefix) { return user_key.starts_with(prefix); };
  if (std::ranges::none_of(scope.read, has_key)) return Access::none;
  return !is_loading_ || has_loaded(user_key) ? Access::read_only : Access::loading;
}

Mirror::Prefixes Mirror::all_prefixes() const {
  return static_cast<Prefixes>((1U << state_.scope->read.size()) - 1);
}

bool Mirror::has_loaded(core::BytesView user_prefix) const {
  const auto encoded = core::begin_of_user_keys(user_prefix, state_.scope->database);
  return std::ranges::any_of(state_.loaded,
                             [&](const auto& prefix) { return encoded.starts_with(prefix); });
}

void Mirror::on_loaded_changed() {
  is_loading_ = !state_.scope || !std::ranges::all_of(state_.scope->read,
                                                      std::bind_front(&Mirror::has_loaded, this));
}

// Keys with a TTL are then missing here, although their records are not.
bool Mirror::is_clock_ahead() const {
  if (!link_) return false;
  // A delayed reply also looks early, so without a lead only a large distance is certain.
  return clock_.members_time_if_apart() || reported_.clock_ahead_ms > core::limits::clock_near_ms;
}

// ---- a turn -------------------------------------------------------------------------------------

void Mirror::end_turn() {
  if (may_work()) {
    erase();
    if (link_) advance(*link_);
  }
  replica_.prefix_waits.set_paused(is_loading_ || has_open_removals_ || is_clock_ahead());
}

std::optional<core::Instant> Mirror::next_deadline() const {
  const bool can_erase = !state_.erasing.empty() && !(eraser_ && eraser_->is_waiting());
  if (!may_work())
    return link_ || can_erase ? std::optional{clock_.instant() + limits::busy_pause} : std::nullopt;
  if (can_erase || (link_ && link_->download.is_awake)) return clock_.next_turn();
  return link_ ? link_->next_poll_at : std::nullopt;
}

bool Mirror::may_work() const {
  // If its link has ended, a listing for the next link or the eraser would miss these records.
  if (is_merging_) return false;
  // Removals take space, too, until the store has been compacted.
  return storage_.lifecycle() == replica::Lifecycle::serving && host_.is_ready() &&
         !storage_.outbox.is_congested(clock_.instant()) && !storage_.is_disk_used_up_for_cleanup();
}

void Mirror::advance(Link& link) {
  link.download.is_awake = false;
  if (clock_.instant() >= link.next_poll_at) link.next_poll_at.reset();
  while (!link.is_polling) {
    if (link.intake) {
      if (!link.intake->advance()) return;
      end_poll(link);
    } else if (link.comparison) {
      if (!link.comparison->advance()) return;
      end_comparison(link);
      poll(link);
    } else if (link.watermarks && position_ != 0 && is_comparison_due(link)) {
      begin_comparison(link);
    } else if (!link.next_poll_at) {
      poll(link);
    } else {
      return;
    }
  }
}

// ---- polls --------------------------------------------------------------------------------------

void Mirror::poll(Link& link) {
  if (position_ == 0) inherited_up_to_ = std::max(storage_.index.largest_hlc(), clock_.hlc());
  Poll request{.after = position_,
               .wants_reply = !link.at_end_at || link.is_asking,
               .is_incomplete = !is_complete() || is_clock_ahead(),
               .are_uploads_blocked = callbacks_.are_uploads_blocked()};
  if (is_complete()) request.bounds = replica_.writer.heard().gaps(limits::bounds_max);
  link.is_polling = true;
  link.is_hurried = request.wants_reply;
  link.download.ask<Changed>(std::move(request), [this, &link](Changed changed) {
    return on_changed(link, std::move(changed));
  });
}

void Mirror::hurry() {
  if (!link_ || !link_->is_polling || std::exchange(link_->is_hurried, true)) return;
  callbacks_.send(link_->id, Hurry{});
}

bool Mirror::on_changed(Link& link, Changed changed) {
  const auto is_valid = [this](const ports::KeyedRecord& one) {
    return !one.record.is_bare && state_.scope->reads(one.key);
  };
  if (changed.position == 0 || (changed.gaps & ~all_prefixes()) != 0) return false;
  if (!std::ranges::all_of(changed.records, is_valid)) return false;
  link.is_polling = false;
  callbacks_.on_polled(changed.overwritten);
  // The next poll would wait this long at the upstream, and hold up each request of the diff.
  if (link.is_asking && changed.is_at_end)
    link.next_poll_at = clock_.instant() + limits::poll_pause;
  link.intake.emplace(link.download, nullptr);
  if (core::holds(core::Guard::gap_compared)) to_compare_ |= changed.gaps;
  // A returning host has brought these. A dead record that the members have purged may hide them.
  for (const auto& [key, record] : changed.records) {
    if (record.head.made().hlc <= link.download.horizon)
      to_compare_ |= static_cast<Prefixes>(1U << *state_.scope->prefix_of(key));
  }
  // The upstream stores a replacement after its elements, so they are in the log before it.
  const bool has_elements = changed.is_at_end && is_complete();
  for (auto& record : std::exchange(changed.records, {}))
    link.intake->add(std::move(record), has_elements);
  link.changed = std::move(changed);
  return true;
}

void Mirror::end_poll(Link& link) {
  link.intake.reset();
  take_findings(link);
  position_ = link.changed.position;
  if (!link.changed.is_at_end || to_compare_ != 0) return link.at_end_at.reset();
  link.at_end_at = clock_.instant();
  if (!is_complete()) return;
  for (const auto& bound : link.changed.bounds) replica_.writer.heard().on_proven(bound);
  has_open_removals_ = false;
  state_.in_sync_at = clock_.hlc();
  if (age_saved_at_ && clock_.instant() < *age_saved_at_ + limits::save_pause) return;
  age_saved_at_ = clock_.instant();
  save();
}

// ---- comparisons --------------------------------------------------------------------------------

std::pair<std::uint64_t, core::Hlc> Mirror::losses() const {
  return {storage_.counters.corrupt_records, storage_.last_placeholder_at};
}

bool Mirror::is_comparison_due(const Link& link) const {
  if (to_compare_ != 0) return true;
  if (state_.scope->read.empty()) return false;
  const auto now = clock_.instant();
  if (now >= compared_at_ + limits::comparison_interval) return true;
  const bool has_space_again = was_disk_low_ && !storage_.disk.is_low_on_space();
  if (shortfall_ == Shortfall::disk_full && has_space_again) return true;
  const auto removable = link.download.removable_up_to;
  const bool can_decide = kept_up_to_ != core::Hlc{} && kept_up_to_ <= removable;
  if (now < may_repeat_at_) return false;
  if (shortfall_ == Shortfall::unconfirmed_deletes) return removable >= link.download.horizon;
  return shortfall_ != Shortfall::none || losses() != losses_ || can_decide;
}

void Mirror::begin_comparison(Link& link) {
  link.compared = to_compare_ != 0 ? to_compare_ : all_prefixes();
  std::vector<core::Range> ranges;
  Prefixes bit = 1;
  for (auto& range : state_.scope->ranges()) {
    if ((link.compared & bit) != 0) ranges.push_back(std::move(range));
    bit = static_cast<Prefixes>(bit << 1);
  }
  if (link.compared == all_prefixes()) losses_ = losses();
  link.download.conversation.has_values = true;
  link.comparison.emplace(link.download, ranges);
}

void Mirror::end_comparison(Link& link) {
  link.comparison.reset();
  link.at_end_at.reset();
  ++reported_.comparisons;
  const auto found = link.download.findings;
  if (link.compared == all_prefixes()) {
    // It has looked at everything that earlier ones had left.
    kept_up_to_ = {};
    shortfall_ = Shortfall::none;
    compared_at_ = clock_.instant();
    const bool has_left_some =
        found.shortfall != Shortfall::none || found.kept_up_to != core::Hlc{};
    if (!has_left_some) repeat_backoff_.reset();
    may_repeat_at_ = clock_.instant() + repeat_backoff_.next();
    was_disk_low_ = false;
  }
  take_findings(link);
  to_compare_ = 0;

  const bool has_all =
      found.shortfall == Shortfall::none || found.shortfall == Shortfall::unconfirmed_deletes;
  const auto loaded_before = state_.loaded.size();
  Prefixes bit = 1;
  for (auto& range : state_.scope->ranges()) {
    if (has_all && (link.compared & bit) != 0) state_.loaded.insert(std::move(range.begin));
    bit = static_cast<Prefixes>(bit << 1);
  }
  on_loaded_changed();
  if (has_unsaved_watermarks_ || state_.loaded.size() > loaded_before) save();
}

void Mirror::take_findings(Link& link) {
  const auto found = std::exchange(link.download.findings, {});
  if (core::holds(core::Guard::kept_compared_again))
    kept_up_to_ = std::max(kept_up_to_, found.kept_up_to);
  if (found.shortfall != Shortfall::none) shortfall_ = found.shortfall;
  if (found.shortfall == Shortfall::disk_full) was_disk_low_ = storage_.disk.is_low_on_space();
  reported_.records_stored += found.stored;
  reported_.records_removed += found.removed;
}

// ---- diffs --------------------------------------------------------------------------------------

std::optional<LinkId> Mirror::link() const {
  return link_ && link_->watermarks ? std::optional{link_->id} : std::nullopt;
}

void Mirror::ask(Request request, std::move_only_function<void(Reply::Body)> on_reply) {
  STARLING_ASSERT(!link_->is_asking);
  hurry();
  link_->is_asking = true;
  link_->download.send(std::move(request),
                       [this, on_reply = std::move(on_reply)](Reply::Body body) mutable {
                         link_->is_asking = false;
                         on_reply(std::move(body));
                         return true;
                       });
}

// ---- removals -----------------------------------------------------------------------------------

void Mirror::on_removed(const core::Bytes& key, bool was_visible) {
  // From now on, a member that is not complete up to that horizon could bring the record back.
  if (has_unsaved_watermarks_) save();
  if (!was_visible) return;
  has_open_removals_ |= state_.scope->reads(key);
  storage_.outbox.after_written([this, key] { callbacks_.on_dropped(key); });
}

void Mirror::on_taken_back() {
  const auto last = age_of(std::exchange(state_.taken_back_at, clock_.hlc()));
  save();
  if (last && *last < limits::take_back_notice_pause) return;
  storage_.notice(core::Severity::warning, "satellites",
                  "this satellite has taken back writes that the members lack and may never have "
                  "received; if a member was removed as absent, they return with it");
}

void Mirror::erase_keys(core::Bytes prefix) {
  state_.erasing.insert(std::move(prefix));
  save();
}

bool Mirror::is_erasing(core::BytesView prefix) const {
  return std::ranges::any_of(state_.erasing, [prefix](core::BytesView erased) {
    return prefix.starts_with(erased) || erased.starts_with(prefix);
  });
}

void Mirror::erase() {
  while (!state_.erasing.empty()) {
    if (!eraser_) {
      const auto on_erased = [this](const core::Bytes& key, bool was_visible) {
        ++records_erased_;
        on_removed(key, was_visible);
      };
      eraser_.emplace(
          storage_, *state_.erasing.begin(),
          Eraser::Callbacks{.is_in_scope = [this](auto key) { return state_.scope->reads(key); },
                            .on_removed = on_erased});
    }
    if (!eraser_->advance()) return;
    state_.erasing.erase(eraser_->prefix());
    eraser_.reset();
    save();
  }
}

// ---- state --------------------------------------------------------------------------------------

void Mirror::save() {
  storage_.records.write_meta(ports::Meta::satellite, state_.encode());
  has_unsaved_watermarks_ = false;
}

std::optional<core::Duration> Mirror::age_of(core::Hlc saved_at) const {
  if (saved_at == core::Hlc{}) return std::nullopt;
  const auto age_ms = clock_.hlc().signed_ms() - saved_at.signed_ms();
  return std::chrono::milliseconds{std::max<std::int64_t>(age_ms, 0)};
}

MirrorStatus Mirror::status() const {
  using enum MirrorStatus::State;
  auto status = reported_;
  status.scope = state_.scope;
  status.is_erasing = !state_.erasing.empty();
  status.shortfall = shortfall_;
  if (shortfall_ == Shortfall::none && is_clock_ahead()) status.shortfall = Shortfall::clock_ahead;
  status.has_loaded_any = !state_.loaded.empty();
  if (state_.scope && is_loading_) {
    std::ranges::remove_copy_if(state_.scope->read, std::back_inserter(status.loading),
                                std::bind_front(&Mirror::has_loaded, this));
  }
  status.data_age = age_of(state_.in_sync_at);
  status.taken_back_ago = age_of(state_.taken_back_at);
  if (!link_) return status;
  status.records_stored += link_->download.findings.stored;
  status.records_removed += link_->download.findings.removed;
  const auto& at_end_at = link_->at_end_at;
  const bool is_recent = at_end_at && clock_.instant() < *at_end_at + limits::in_sync_for;
  const bool has_lost_some = !state_.scope->read.empty() && losses() != losses_;
  const bool has_all = is_recent && to_compare_ == 0 && !has_lost_some;
  status.state = status.shortfall != Shortfall::none ? incomplete : has_all ? in_sync : catching_up;
  return status;
}

}
