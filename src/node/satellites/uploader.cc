#include "node/satellites/uploader.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "core/guards.h"
#include "node/limits.h"
#include "satellite/limits.h"
#include "satellite/rows.h"

namespace starling::node {

using satellite::Access;
using satellite::UploadStatus;

// The problems of an upload have the same numbers in both enums.
static_assert(std::to_underlying(UploadStatus::Problem::disk_full) ==
              std::to_underlying(satellite::Uploaded::problem_last));

Uploader::Uploader(Shared& shared, OwnCalls& calls, satellite::Mirror& mirror,
                   const Persisted& persisted, core::Prng prng)
    : shared_{shared},
      mirror_{mirror},
      state_{satellite::UploadState::decode(persisted.uploads)},
      outboxes_{shared, calls, state_, prng.fork("streams")},
      prefixes_{
          shared,           calls, mirror, state_, persisted.upload_number, [this] { save(); },
          prng.fork("rows")},
      refusals_{{satellite::limits::refused_pause_least, satellite::limits::refused_pause_most},
                prng.fork("refusals")},
      switches_{{satellite::limits::switch_pause_least, satellite::limits::switch_pause_most},
                prng.fork("switches")} {
  shared.uploader = std::bind_front(&Uploader::on_stored, this);
  if ((followed_ = mirror.scope())) scope_streams_ = followed_->streams();
}

void Uploader::on_stored(std::span<const ports::Change> changes) {
  if (!has_uploads()) return;
  for (const auto& change : changes) {
    if (!change.is_write() || change.is_stubbing) continue;
    outboxes_.on_stored(change);
    prefixes_.on_stored(change);
  }
}

void Uploader::save() {
  storage_.records.write_meta(ports::Meta::uploads, state_.encode());
  unsaved_since_.reset();
}

bool Uploader::is_save_due() const {
  const auto now = clock_.instant();
  return unsaved_since_ &&
         (now >= *unsaved_since_ + satellite::limits::deliveries_save_pause ||
          now >= uploaded_at_.value() + satellite::limits::deliveries_quiet_pause);
}

void Uploader::on_stopping() {
  state_.rows.unsent_since = prefixes_.known_oldest();
  if (has_uploads()) save();
}

// ---- the scope ----------------------------------------------------------------------------------

bool Uploader::is_in_scope(const core::Bytes& stream) const {
  return std::ranges::contains(scope_streams_, stream);
}

void Uploader::follow_scope() {
  if (followed_ != mirror_.scope()) scope_streams_ = (followed_ = mirror_.scope())->streams();
  prefixes_.follow_scope(!is_making_way());
  for (const auto& key : scope_streams_) {
    // The members' own entries must not be sent back to them.
    if (state_.streams.contains(key) || mirror_.is_erasing(key) || is_making_way()) continue;
    outboxes_.add(key);
    save();
  }
  for (const auto& key : std::views::keys(state_.streams)) {
    if (is_in_scope(key) || !outboxes_.is_empty(key)) continue;
    mirror_.erase_keys(key);
    outboxes_.remove(auto{key});
    return save();
  }
}

bool Uploader::make_way_for_clock() {
  makes_way_until_ = clock_.instant() + satellite::limits::make_way_for;
  return !has_uploads() && !mirror_.status().is_erasing;
}

void Uploader::erase_if_delivered() {
  mirror_.hurry();  // Each reply brings the upstream's time.
  const auto& writer = shared_.replica.writer;
  if (!has_delivered_all() || link_->stage != Stage::idle || outboxes_.is_working()) return;
  if (!has_uploads() || !writer.has_stored_up_to(writer.last_stamp())) return;
  prefixes_.erase_all();
  while (!state_.streams.empty()) {
    const auto key = state_.streams.begin()->first;
    mirror_.erase_keys(key);
    outboxes_.remove(key);
  }
  save();
}

Access Uploader::access_to(core::Space database, core::BytesView user_key) const {
  // No stream or prefix is longer than that.
  const auto key =
      core::encode_key(user_key.substr(0, satellite::limits::prefix_bytes_max + 1), database);
  auto access = is_in_scope(key) ? Access::preparing : prefixes_.access_to(key);
  if (state_.streams.contains(key)) access = is_in_scope(key) ? Access::outbox : Access::retired;
  const bool is_writable = access == Access::outbox || access == Access::owned;
  return is_writable && is_closed() ? Access::closed : access;
}

// ---- the link -----------------------------------------------------------------------------------

void Uploader::on_link_up(const SatelliteLinkUp& event) {
  link_.emplace(event.link, event.scope, event.scope->streams(), event.has_other_upstreams);
  prefixes_.on_link_up(event.link, event.scope);
  follow_scope();
  if (!event.scope->has_uploads() || state_.name == event.sender.name) return;
  // This disk is a copy of another satellite's, or has been given a new name.
  for (auto& deliveries : std::views::values(state_.streams)) deliveries.seal();
  state_.name = event.sender.name;
  save();
}

void Uploader::on_link_down(satellite::LinkId id) {
  if (!link_ || link_->id != id) return;
  link_.reset();
  prefixes_.on_link_down();
}

std::function<bool()> Uploader::while_linked() const {
  return [this, id = link_->id] { return link_ && link_->id == id; };
}

void Uploader::on_reply(satellite::LinkId id, satellite::Reply reply) {
  if (!link_ || link_->id != id) return;
  auto& link = *link_;
  auto* const resumed = std::get_if<satellite::Resumed>(&reply.body);
  if (resumed != nullptr && link.stage == Stage::resuming &&
      resumed->positions.size() == link.streams.size())
    return on_resumed(link, std::move(*resumed), reply.hlc);
  const auto* const uploaded = std::get_if<satellite::Uploaded>(&reply.body);
  if (uploaded != nullptr && link.stage == Stage::uploading)
    return on_uploaded(link, *uploaded, reply.hlc);
  auto* const checked = std::get_if<satellite::Checked>(&reply.body);
  if (checked != nullptr && prefixes_.on_checked(std::move(*checked))) return;
  mirror_.drop_link(satellite::LinkProblem::protocol);
}

// ---- a turn -------------------------------------------------------------------------------------

void Uploader::end_turn() {
  if (storage_.lifecycle() == replica::Lifecycle::serving && mirror_.scope()) {
    follow_scope();
    if (is_making_way()) erase_if_delivered();
    outboxes_.end_turn(mirror_.scope()->keep_ms);
    prefixes_.end_turn();
    if (link_) advance(*link_);
    if (is_save_due()) save();
  }
  review_leave();
  review_waits();
}

std::optional<core::Instant> Uploader::next_deadline() const {
  auto earliest = leave_by_;
  for (const auto& wait : waits_) core::keep_earlier(earliest, wait.call.deadline);
  if (storage_.lifecycle() != replica::Lifecycle::serving || !mirror_.scope()) return earliest;
  core::keep_earlier(earliest, outboxes_.next_deadline());
  core::keep_earlier(earliest, prefixes_.next_deadline());
  if (link_ && link_->stage == Stage::idle) core::keep_earlier(earliest, next_upload_at(*link_));
  return earliest ? std::optional{std::max(*earliest, clock_.next_turn())} : std::nullopt;
}

std::optional<core::Instant> Uploader::next_upload_at(const Link& link) const {
  auto due = outboxes_.next_entries_at(link.streams);
  core::keep_earlier(due, prefixes_.next_rows_at());
  if (!due) return std::nullopt;
  // A full upstream takes only deletes. Any waiting row may be one, so rows do not wait.
  if (!prefixes_.has_rows_to_send()) due = std::max(*due, link.only_deletes_until);
  const bool is_awaited =
      !waits_.empty() || leave_by_ || is_making_way() || prefixes_.are_rows_awaited();
  return std::max({*due, link.paused_until, is_awaited ? core::Instant{} : link.next_upload_at});
}

void Uploader::advance(Link& link) {
  const auto ask = [&](satellite::Request request, Stage next) {
    shared_.out.immediately(SendOnSatelliteLink{link.id, std::move(request)});
    link.stage = next;
  };
  if (link.stage == Stage::new_link) {
    // A stream that is added after the reply would miss its position.
    const auto is_preparing = [this](auto& key) {
      return is_in_scope(key) && !state_.streams.contains(key);
    };
    if (std::ranges::any_of(link.streams, is_preparing)) return;
    link.stage = Stage::idle;
    if (link.scope->has_uploads()) ask(satellite::Resume{}, Stage::resuming);
  }
  if (link.stage != Stage::idle) return;
  if (const auto due = next_upload_at(link); due && *due <= clock_.instant())
    return begin_upload(link);
  // This upstream may have had less than the one that confirmed the leave.
  if (state_.has_left && has_delivered_all()) ask(satellite::Leave{}, Stage::leaving);
}

// ---- uploads ------------------------------------------------------------------------------------

void Uploader::on_resumed(Link& link, satellite::Resumed resumed, core::Hlc upstream_time) {
  link.stage = Stage::rewinding;
  prefixes_.on_resumed(resumed.number, upstream_time);
  outboxes_.resume(link.streams, std::move(resumed), upstream_time, while_linked(),
                   [this](bool has_succeeded) {
                     if (!has_succeeded)
                       return mirror_.drop_link(satellite::LinkProblem::not_ready);
                     link_->stage = Stage::idle;
                     // After a restart, it would trim entries that the members have lost.
                     save();
                   });
}

void Uploader::begin_upload(Link& link) {
  using Wanted = WritePrefixes::Wanted;
  link.stage = Stage::reading;
  if (clock_.instant() < link.only_deletes_until) {
    return prefixes_.read(
        satellite::limits::upload_bytes, Wanted::deletes,
        [this, &link](WritePrefixes::Batch rows) { on_read(link, {}, std::move(rows)); });
  }
  // An alarm would wait for as long as the upstream delays a large upload.
  const auto bytes =
      link.problem == satellite::Uploaded::Problem::rate
          ? std::min(satellite::limits::upload_bytes, link.scope->bytes_per_day / 86'400)
          : satellite::limits::upload_bytes;
  outboxes_.read(link.streams, bytes, while_linked(),
                 [this, &link, bytes](Outboxes::Batch entries) {
                   read_rows(link, bytes, std::move(entries));
                 });
}

void Uploader::read_rows(Link& link, std::size_t bytes, Outboxes::Batch entries) {
  using Wanted = WritePrefixes::Wanted;
  auto& owed = link.owed_to_streams;
  const auto wanted = owed > 0 && !entries.streams.empty() ? Wanted::none : Wanted::all;
  for (const auto& part : entries.streams) {
    for (const auto& entry : part.entries)
      owed -= std::min(owed, entry.payload.size() + satellite::limits::charged_bytes_per_entry);
  }
  if (!entries.has_more) owed = 0;  // Streams that have caught up must not keep the rows back.

  const auto share = entries.streams.empty() ? bytes : bytes / 2;
  auto done = [this, &link, bytes, read = std::move(entries)](WritePrefixes::Batch rows) mutable {
    std::size_t used = 0;
    for (const auto& one : rows.keys) used += satellite::bytes_of(one);
    if (used > bytes) link.owed_to_streams = used - bytes;
    on_read(link, std::move(read), std::move(rows));
  };
  prefixes_.read(share, wanted, std::move(done));
}

void Uploader::on_read(Link& link, Outboxes::Batch entries, WritePrefixes::Batch rows) {
  const auto now = clock_.instant();
  const bool has_more = entries.has_more || rows.has_more;
  link.next_upload_at = has_more ? now : now + satellite::limits::upload_pause;
  if (entries.streams.empty() && rows.keys.empty()) {
    link.stage = Stage::idle;
    link.next_upload_at = now;
    if (!has_more) link.paused_until = now + satellite::limits::busy_pause;
    return;
  }
  // After a power cut, the members would have a position and a number that this disk has lost.
  auto step = [this, is_linked = while_linked(),
               upload = satellite::Upload{std::move(entries.streams), std::move(rows.keys),
                                          prefixes_.number()}]() mutable {
    if (is_linked()) send(*link_, std::move(upload));
  };
  core::holds(core::Guard::upload_synced) ? shared_.out.after_synced(std::move(step)) : step();
}

void Uploader::send(Link& link, satellite::Upload upload) {
  link.sent.clear();
  link.has_sent_only_deletes = satellite::has_only_deletes(upload);
  std::uint64_t entries = 0;
  for (const auto& part : upload.streams) {
    link.sent.emplace_back(part.stream, part.end());
    entries += part.entries.size();
  }
  const auto all = backlog();
  upload.left = {all.entries - std::min(all.entries, entries),
                 all.keys - std::min<std::uint64_t>(all.keys, upload.keys.size())};
  prefixes_.on_sending();
  link.stage = Stage::uploading;
  shared_.out.immediately(SendOnSatelliteLink{link.id, std::move(upload)});
}

void Uploader::on_uploaded(Link& link, const satellite::Uploaded& uploaded,
                           core::Hlc upstream_time) {
  link.stage = Stage::idle;
  const bool is_still_full = clock_.instant() < link.only_deletes_until;
  link.problem = is_still_full ? satellite::Uploaded::Problem::disk_full : uploaded.problem;
  for (const auto& [stream, end] : link.sent) {
    const auto& key = link.streams[stream];
    if ((uploaded.refused_streams >> stream & 1) != 0) {
      if (!uploaded.refuses_all()) outboxes_.on_refused(key);
      continue;
    }
    const auto before = state_.streams.contains(key) ? outboxes_.backlog_of(key) : 0;
    outboxes_.on_delivered(key, end, upstream_time);
    if (before > 0) entries_sent_ += before - std::min(before, outboxes_.backlog_of(key));
    uploaded_at_ = clock_.instant();
    if (!unsaved_since_) unsaved_since_ = clock_.instant();
  }
  if (prefixes_.on_uploaded(uploaded)) uploaded_at_ = clock_.instant();
  if (uploaded.refuses_all()) return on_all_refused(link);
  if (link.has_sent_only_deletes) return;  // The upstream may go on refusing everything else.
  refusals_.reset();
  switches_.reset();
  may_switch_at_ = {};
}

void Uploader::retry_now() {
  outboxes_.retry_now();
  prefixes_.retry_now();
  if (!link_) return;
  link_->paused_until = std::min(link_->paused_until, link_->next_upload_at);
  link_->only_deletes_until = std::min(link_->only_deletes_until, link_->next_upload_at);
}

// The link stays if there is no other member, because downloads may still work.
void Uploader::on_all_refused(Link& link) {
  const auto now = clock_.instant();
  // No member may delete this satellite's keys, so only its own deletes can free their space.
  const bool may_take_deletes =
      link.problem == satellite::Uploaded::Problem::disk_full && !link.has_sent_only_deletes;
  (may_take_deletes ? link.only_deletes_until : link.paused_until) = now + refusals_.next();
  if (!link.has_other_upstreams || now < may_switch_at_) return;
  may_switch_at_ = now + switches_.next();
  mirror_.drop_link(satellite::LinkProblem::refuses_uploads);
}

// ---- WAIT ---------------------------------------------------------------------------------------

void Uploader::on_wait(LocalWait wait) {
  if (waits_.size() >= limits::waits_max) return shared_.refuse(wait.reply_to, Refusal::overloaded);
  // No other host will ever hold this satellite's writes, so waiting would not change the answer.
  if (!has_uploads()) return shared_.answer(wait.reply_to, Holders{0});
  // The write may have used another connection of a pool, or preceded a restart.
  wait.written = std::max(shared_.replica.writer.last_stamp(), clock_.hlc());
  waits_.push_back({std::move(wait), ++last_wait_});
  shared_.out.after_written([this, number = last_wait_] {
    const auto found = std::ranges::find(waits_, number, &Wait::number);
    if (found != waits_.end()) found->is_stored = true;
    review_waits();
  });
}

void Uploader::on_cancel(ClientId client) {
  std::erase_if(waits_, [client](const Wait& wait) { return wait.call.reply_to.client == client; });
}

void Uploader::review_waits() {
  if (waits_.empty()) return;
  std::erase_if(waits_, [this, unsent = prefixes_.oldest()](const Wait& wait) {
    const auto& [reply_to, written, peers, deadline] = wait.call;
    const bool is_held =
        wait.is_stored && outboxes_.has_delivered(written) && (!unsent || *unsent > written);
    const bool is_late = deadline && clock_.instant() >= *deadline;
    // There is only one upstream, so a wait for more ends with it.
    if (!is_held && !is_late && peers > 0) return false;
    shared_.answer(reply_to, Holders{is_held ? 1U : 0U});
    return true;
  });
}

// ---- leaving ------------------------------------------------------------------------------------

bool Uploader::is_confirmed() const { return link_ && link_->stage >= Stage::idle; }

bool Uploader::has_delivered_all() const {
  return is_confirmed() && outboxes_.has_delivered(core::Hlc{UINT64_MAX}) && prefixes_.is_settled();
}

void Uploader::on_leave(const LocalLeave& leave) {
  shared_.answer(leave.reply_to, Done{});
  if (state_.has_left) return;
  leave_by_ = clock_.instant() + leave.timeout;
  is_leave_stored_ = has_leave_failed_ = false;
  shared_.out.after_written([this] { is_leave_stored_ = true; });
}

void Uploader::review_leave() {
  if (!leave_by_) return;
  if (is_leave_stored_ && has_delivered_all()) {
    leave_by_.reset();
    state_.has_left = true;
    save();
    // After a power cut, the removed satellite would accept writes that it can never upload.
    link_->stage = Stage::reading;
    shared_.out.after_synced([this, is_linked = while_linked()] {
      if (!is_linked()) return;
      link_->stage = Stage::idle;
      advance(*link_);
    });
  } else if (clock_.instant() >= *leave_by_) {
    leave_by_.reset();
    has_leave_failed_ = true;
  }
}

LeaveStatus Uploader::leave_status() const {
  if (state_.has_left) {
    return {.state = LeaveState::awaiting_removal,
            .text = "this satellite has uploaded everything, but no member has removed it yet"};
  }
  if (!leave_by_ && !has_leave_failed_) return {};
  auto left = "its backlog has " + satellite::text_of(backlog());
  if (!is_confirmed()) {
    left += ", and no upstream has confirmed that";
  } else if (backlog().is_empty()) {
    left = "its write prefixes do not match the upstream's yet";
  }
  if (leave_by_) return {.state = LeaveState::handing_over, .text = "uploading: " + left};
  return {.state = LeaveState::failed, .text = "this satellite has not left: " + left};
}

// ---- status -------------------------------------------------------------------------------------

std::optional<UploadStatus> Uploader::status() const {
  if (!has_uploads() && !(followed_ && followed_->has_uploads())) return std::nullopt;
  UploadStatus status{.streams = outboxes_.status(),
                      .backlog = backlog(),
                      .is_confirmed = is_confirmed() && prefixes_.is_confirmed(),
                      .entries_sent = entries_sent_,
                      .missing_entries = outboxes_.missing_entries()};
  for (const auto& stream : status.streams) status.age = std::max(status.age, stream.age);
  if (uploaded_at_) status.last_upload_ago = clock_.instant() - *uploaded_at_;

  using enum UploadStatus::Problem;
  if (link_ && !status.backlog.is_empty())
    status.note(static_cast<UploadStatus::Problem>(link_->problem));
  if (const auto* const key = link_ ? outboxes_.refused() : nullptr)
    status.note(unusable_key, *key);
  for (const auto& key : std::views::keys(state_.streams)) {
    if (!is_in_scope(key)) {
      if (outboxes_.backlog_of(key) > 0) status.note(retired, key);
    } else if (link_ && !std::ranges::contains(link_->streams, key)) {
      status.note(not_granted, key);
    }
  }
  if (followed_) prefixes_.report(status);
  if (state_.has_left) status.note(left);
  return status;
}

}
