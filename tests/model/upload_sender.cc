#include "model/upload_sender.h"

#include <algorithm>

#include "crdt/generations.h"

namespace starling::model::uploads {

using std::ranges::elements_of;

// ---- commands -----------------------------------------------------------------------------------

// An expiry is no write, so no row counts as changed.
void Sender::drop_expired() {
  if (crdt::is_over(disk_.expiry_ms, now_ms())) disk_.fields.clear();
  if (disk_.fields.empty()) disk_.expiry_ms = 0;
}

Rows Sender::rows() {
  drop_expired();
  Rows found;
  if (disk_.string) found[Row::string] = {*disk_.string};
  for (const auto& [row, content] : disk_.fields) found[row] = {content, disk_.expiry_ms};
  return found;
}

void Sender::xadd(std::size_t stream) {
  auto& outbox = disk_.outboxes[stream];
  outbox.last = {outbox.last.time + 1, sequence_};
  outbox.entries.push_back({outbox.last, ++orders_});
}

void Sender::write(Row row, std::optional<std::uint64_t> content) {
  if (disk_.state == State::loading) return;
  drop_expired();
  if (row == Row::string) {
    disk_.string = content;
  } else if (row == Row::header) {
    disk_.fields.clear();
  } else if (content) {
    disk_.fields[row] = *content;
  } else {
    disk_.fields.erase(row);
  }
  memory_.changed.insert(row);
}

void Sender::expire(std::uint64_t expiry_ms) {
  drop_expired();
  if (disk_.fields.empty()) return;
  disk_.expiry_ms = expiry_ms;
  memory_.changed.insert(Row::header);
}

// ---- events -------------------------------------------------------------------------------------

void Sender::link(const Member& member) {
  unlink();
  // The member finishes or drops the old link's call first. Otherwise its entries are sent again.
  const auto old = std::ranges::find(late_, member.process, &Upload::process);
  if (old != late_.end() && !is(Variant::runs_calls_of_old_link)) {
    if (prng_.chance(1, 2)) receiver_.run(*office_.find(member.process), *old);
    late_.erase(old);
  }
  link_.emplace(Link{member.process, follow()});
}

void Sender::unlink() {
  if (!link_) return;
  if (!is(Variant::forgets_unanswered_rows)) memory_.changed.merge(link_->unanswered);
  if (link_->in_transit) late_.emplace_back(*link_->in_transit).is_late = true;
  link_.reset();
}

void Sender::step() {
  if (!upstream()) return unlink();
  if (link_->progress) {
    ++*link_->progress;
  } else {
    link_->progress = link_->task.begin();
  }
}

bool Sender::deliver_late() {
  if (late_.empty()) return false;
  if (auto* const member = office_.find(late_.back().process)) receiver_.run(*member, late_.back());
  late_.pop_back();
  return true;
}

void Sender::trim() {
  for (auto& outbox : disk_.outboxes) {
    std::erase_if(outbox.entries, [&](const Entry& entry) { return entry.id <= outbox.delivered; });
  }
}

void Sender::lose_power() {
  unlink();
  disk_ = synced_;
  memory_ = {};
  // An id must name one entry in all copies of a disk, or a position could skip another one.
  if (!is(Variant::repeats_entry_ids)) sequence_ = prng_.next();
}

void Sender::replace_disk(const Disk& disk) {
  synced_ = disk;
  lose_power();
  late_.clear();
}

void Sender::join_with_data() {
  if (disk_.state != State::stopped) return;
  disk_.state = State::claiming;
  sync();
  lose_power();
}

// ---- the link -----------------------------------------------------------------------------------

Sender::Task Sender::follow() {
  const auto document = receiver_.resume(*upstream());
  co_yield Pause{};
  on_resumed(document);
  while (true) {
    link_->is_idle = false;
    if (disk_.state == State::loading) co_yield elements_of(load());
    if (disk_.state == State::owning) poll_log();
    // Uploads do not wait for a comparison.
    const bool compares = disk_.state == State::owning && must_compare();
    co_yield elements_of(compares && prng_.chance(1, 2) ? compare() : upload());
    co_yield Pause{};
  }
}

void Sender::on_resumed(const Document& document) {
  link_->has_resumed = true;
  link_->positions = document.positions;
  for (std::size_t stream = 0; stream < stream_count; ++stream) {
    auto& outbox = disk_.outboxes[stream];
    const auto position = document.positions[stream];
    // Another disk, or another copy of this one, may have uploaded that entry.
    const bool is_known = std::ranges::contains(outbox.entries, position, &Entry::id);
    link_->sent[stream] = is_known || is(Variant::believes_unknown_position) ? position : EntryId{};
    // The office may have lost delivered entries, which must then not be trimmed.
    if (!is(Variant::keeps_delivery_mark)) outbox.delivered = link_->sent[stream];
  }

  if (disk_.state == State::claiming) take_number_above(document.number);
  // Uploads that get lost would let an old disk count up to the stored number.
  const bool is_old = disk_.state == State::owning && document.number > disk_.number;
  if (is_old && !is(Variant::checks_number_only_at_upload)) stop();
}

// The member may lag. But no disk counts as fast as its clock, so that is above all numbers.
void Sender::take_number_above(std::uint64_t stored) {
  const auto now = core::Hlc::from_ms(office_.now_ms).value;
  disk_.number = std::max(stored, is(Variant::continues_stored_number) ? 0 : now) + 1;
  disk_.state = State::owning;
  sync();
}

// This must survive a restart, because the next member may lack the higher number.
void Sender::stop() {
  disk_.state = State::stopped;
  if (!is(Variant::forgets_stop)) sync();
}

// Rows that reach the upstream after the download would be erased by the next comparison. The
// admission is too early a limit: a store can be emptied while the host keeps its key.
Sender::Task Sender::load() {
  const auto as_of_ms = is(Variant::loads_as_of_admission) ? 0 : office_.now_ms;
  if (!disk_.load_as_of) disk_.load_as_of = core::Hlc::from_ms(as_of_ms);
  if (upstream()->completeness < *disk_.load_as_of) co_return;
  const auto theirs = is(Variant::starts_empty) ? Rows{} : receiver_.list(*upstream());
  for (const auto& [row, value] : theirs) {
    if (row == Row::string) {
      disk_.string = value.content;
    } else {
      disk_.fields[row] = value.content;
      disk_.expiry_ms = value.expiry_ms;
    }
  }
  take_number_above(receiver_.document(*upstream()).number);
  co_yield Pause{};
}

// ---- comparing ----------------------------------------------------------------------------------

// The cursor moves before the comparison, so the log reports what changes behind that.
void Sender::poll_log() {
  const auto end = end_of_log();
  auto& cursor = memory_.cursor;
  if (!cursor) {
    memory_.has_gap = true;
  } else if (cursor->process != end.process) {
    // This member may lack rows that another one, or an earlier process, has acknowledged.
    memory_.has_gap |= !is(Variant::ignores_new_process);
  } else if (cursor->other_writes != end.other_writes) {
    // A late upload through another member, or a client of an older release, has written here.
    memory_.has_gap |= !is(Variant::ignores_other_writers);
  } else if (is(Variant::resumes_at_former_member)) {
    // The cursor is valid, but the member in between may have been lost with acknowledged rows.
    memory_.has_gap = false;
  }
  if (!is(Variant::resumes_at_former_member)) cursor = end;
}

Sender::Task Sender::compare() {
  const auto start = end_of_log();
  const auto ours = rows();
  co_yield Pause{};
  const auto theirs = receiver_.list(*upstream());
  co_yield Pause{};
  for (const auto& [row, value] : ours) {
    if (!theirs.contains(row) || theirs.at(row) != value) memory_.changed.insert(row);
  }
  for (const auto& [row, value] : theirs) {
    if (!ours.contains(row)) memory_.changed.insert(row);
  }
  memory_.has_gap = memory_.has_wrong_count = false;
  memory_.cursor = is(Variant::takes_cursor_after_comparison) ? end_of_log() : start;
}

// ---- uploading ----------------------------------------------------------------------------------

// An upload has room for two rows, and two entries of each stream.
void Sender::add_rows(Upload& upload) {
  const auto ours = rows();
  auto& changed = memory_.changed;
  for (const auto row : prng_.sample(std::vector(changed.begin(), changed.end()), 2)) {
    link_->unanswered.insert(changed.extract(row));
    if (row != Row::header) {
      upload.rows[row] = ours.contains(row) ? std::optional{ours.at(row).content} : std::nullopt;
    }
    // A hash that has expired or was emptied loses its TTL without a change of the header.
    const bool has_header =
        is(Variant::sends_header_only_if_changed) ? row == Row::header : row != Row::string;
    if (has_header) upload.header = {disk_.expiry_ms, disk_.fields.size()};
  }
}

Sender::Task Sender::upload() {
  Upload upload{.process = link_->process, .number = 0, .positions = link_->positions};
  bool has_entries = false;
  for (std::size_t stream = 0; stream < stream_count; ++stream) {
    for (const auto& entry : disk_.outboxes[stream].entries) {
      if (entry.id <= link_->sent[stream] || upload.entries[stream].size() == 2) continue;
      upload.entries[stream].push_back(entry);
      has_entries = true;
    }
  }
  if (disk_.state == State::owning) add_rows(upload);
  if (!has_entries && !upload.has_rows()) {
    link_->is_idle = disk_.state == State::owning && !must_compare();
    co_return;
  }

  // After a power cut, the members' position would be unknown, and their number too high.
  if (upload.has_rows()) ++disk_.number;
  upload.number = disk_.number;
  if (!is(upload.has_rows() ? Variant::sends_unsynced_number : Variant::sends_unsynced_entries)) {
    sync();
  }
  const auto unsent = memory_.changed.size() - memory_.changed.count(Row::string);
  link_->in_transit = upload;
  co_yield Pause{};
  link_->in_transit.reset();
  const auto reply = receiver_.run(*upstream(), upload);
  co_yield Pause{};

  link_->unanswered.clear();
  link_->positions = reply.positions;
  for (std::size_t stream = 0; stream < stream_count; ++stream) {
    const auto& entries = upload.entries[stream];
    if (entries.empty() || reply.positions[stream] != entries.back().id) continue;
    link_->sent[stream] = disk_.outboxes[stream].delivered = entries.back().id;
  }
  if (is(Variant::trims_at_reply)) trim();
  if (is(Variant::writes_position_separately)) {
    receiver_.write_document(*upstream(), {upload.number, reply.positions});
  }
  if (reply.is_number_refused) stop();

  // Only the count shows a DEL that writes have followed, or fields that have expired on one side.
  // Each unsent row of that key can explain a difference of one, and brings a new count.
  if (!reply.count || is(Variant::ignores_count)) co_return;
  const auto [fewer, more] = std::minmax(*reply.count, upload.header->count);
  if (more - fewer > unsent) memory_.has_wrong_count = true;
}

}
