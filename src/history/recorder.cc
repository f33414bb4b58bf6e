#include "history/recorder.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/prng.h"
#include "crdt/element.h"
#include "crdt/generations.h"
#include "crdt/list_position.h"
#include "crdt/stream.h"

namespace starling::history {
namespace {

using core::Guard;
using ports::Ending;

bool is_delete(const core::RecordHead& head) { return head.tombstone || head.is_reset(); }

// A shorter TTL counts as a delete. Undo replays TTL records, so it needs them all.
bool is_overwrite(const Recorder::Leaving& leaving, const core::RecordHead& after) {
  const auto& before = leaving.record.head;
  // A TTL record has no value. That test is much cheaper than splitting the key.
  const bool is_ttl = leaving.value_bytes == 0 && core::is_ttl_record(leaving.key);
  const bool shortens =
      before.stamp == after.stamp && crdt::ends_later(before.expiry_ms, after.expiry_ms);
  return !is_delete(before) && !is_delete(after) && !shortens && !is_ttl;
}

// An EXPIRE that does not follow the creation of its key immediately. It replaces no record, but
// the list of changes must show it.
bool is_late_ttl(core::BytesView key, const core::RecordHead& head) {
  if (head.expiry_ms == 0 || head.kind != core::ChangeKind::write || !core::is_ttl_record(key))
    return false;
  // A generation is named by the second in which it began.
  return core::split_element(key).first_generation().hlc.ms() + 1'100 < head.stamp.hlc.ms();
}

// Only a join or a restore brings a value that is older than a purge. A copied TTL has the stamp of
// its value, so it may look older than it is.
bool may_have_been_deleted(core::BytesView key, const core::RecordHead& head, core::Hlc purged) {
  return head.stamp.hlc <= purged && !is_delete(head) &&
         (head.made().hlc <= purged || !core::is_ttl_record(key));
}

// The write that has added this item of a list, or entry of a stream. None for other keys.
std::optional<core::Stamp> job_added_by(core::BytesView key) {
  if (!core::is_element(key)) return std::nullopt;
  const auto split = core::split_element(key);
  if (split.kind == core::Kind::item) return crdt::stamp_of_position(core::unescape(split.escaped));
  if (split.kind == core::Kind::entry) return crdt::entry_of_name(core::unescape(split.escaped));
  return std::nullopt;
}

// An undo keeps uploads even if they were made within its period, so no cut stands in for them.
bool may_be_upload(const Recorder::Leaving& leaving) {
  const auto& record = leaving.record;
  if (record.head.tombstone || !core::is_element(leaving.key)) return false;
  const auto split = core::split_element(leaving.key);
  if (split.kind != core::Kind::entry) return false;
  if (job_added_by(leaving.key) != record.head.stamp) return false;
  if (record.value.size() < leaving.value_bytes) return true;  // The fields were not read.
  return crdt::is_uploaded(crdt::split_value(split, record.value).payload);
}

// The value of a share changes under one stamp.
bool shares_value(const Recorder::Leaving& one) {
  return one.is_stored &&
         (one.record.value.size() < one.value_bytes ||
          (one.value_bytes >= ports::shared_value_bytes_min && !core::is_share(one.key)));
}

}

void Recorder::set_now(core::Hlc now, core::Hlc horizon, bool has_free_space) {
  now_ = std::max({now_, now, horizon});
  horizon_ = horizon;
  has_free_space_ = has_free_space;
  if (has_free_space && ledger_.begun == Ledger::never) {
    ledger_.begun = core::cut_of(now_);
    is_changed_ = true;
  }
  if (now.ms() >= busy_until_ms_) step_seconds_ = 1;
  if (now.ms() < window_ends_ms_) return;
  window_ends_ms_ = now.ms() + limits::busy_window_ms;
  thins_others_ = of_others_ >= limits::of_others_factor * options_.busy_rows;
  overwrites_ = overwrites_kept_ = of_others_ = 0;
}

void Recorder::exclude(std::uint64_t databases) {
  if (databases == ledger_.excluded) return;
  if (const auto lifted = ledger_.excluded & ~databases; lifted != 0) {
    ledger_.readmitted |= lifted;
    ledger_.readmitted_at = core::cut_of(now_);
  }
  ledger_.excluded = databases;
  is_changed_ = true;
}

void Recorder::set_points(std::vector<core::Cut> points) {
  std::erase_if(points, [this](core::Cut point) {
    return core::end_of(point) < now_ && !std::ranges::contains(ledger_.points, point);
  });
  std::ranges::sort(points);
  points.resize(std::min(points.size(), limits::points_max));
  is_changed_ |= is_on() && std::exchange(ledger_.points, points) != points;
}

void Recorder::begin_again() {
  if (!is_on()) return;
  ledger_.void_up_to = now_ = std::max(now_, {ledger_.void_up_to.value + 1});
  ledger_.begun = std::max(ledger_.begun, core::cut_of(now_));
  ledger_.purged = {};
  is_changed_ = true;
}

bool Recorder::has_history(core::BytesView key) const {
  if (!is_on()) return false;
  const auto database = core::space_of(key.substr(core::space_of(key) >= core::siblings ? 1 : 0));
  return database < core::databases && (ledger_.excluded >> database & 1) == 0;
}

void Recorder::on_written(core::BytesView key, const ports::ReadResult& before,
                          const core::RecordHead& after) {
  if (!is_on()) return;
  now_ = std::max(now_, after.made().hlc);
  const auto& head = before.record.head;
  const bool is_found = before.presence == ports::Presence::found;
  const auto rows_before = rows_.size();
  if (is_found && (!head.tombstone || core::holds(Guard::row_of_delete))) {
    on_replaced({key, before.record, before.value_bytes(), true}, after);
  } else if (before.presence == ports::Presence::corrupt) {
    if (head != after) keep_until_now({key, {{head.stamp}}, 0, false}, Ending::damaged);
  } else if (may_have_been_deleted(key, after, ledger_.purged)) {
    keep_until_now({key, {{after.stamp}}, 0, false}, Ending::damaged);
  } else if (!is_found && after.tombstone && core::is_ttl_record(key) && has_history(key)) {
    // The TTL that it removes may have been purged, and then no row names this successor.
    const auto from = core::split_element(key).first_generation().hlc;
    if (from <= ledger_.purged) keep({key, {after}, 0, false}, Ending::removed, {}, from, now_);
  }
  if (!is_found && is_late_ttl(key, after)) keep_trace(key, after);
  if (after.tombstone && has_history(key) && !core::is_ttl_record(key))
    trace_delete(key, before, after, rows_.size() > rows_before);
}

// An undo must find each delete after its purge, or a repetition would restore the value again.
void Recorder::trace_delete(core::BytesView key, const ports::ReadResult& before,
                            const core::RecordHead& after, bool has_row) {
  const auto& head = before.record.head;
  const auto added = job_added_by(key);
  if (added && *added < after.stamp && *added != head.stamp)
    return keep({key, {after}, 0, false}, Ending::trace, {}, added->hlc, now_);
  // A delete that finds no value concerns elements or shares.
  if (before.presence != ports::Presence::found || head.tombstone) return keep_trace(key, after);
  if (added || has_row) return;
  const auto cut = core::cut_of(after.stamp.hlc);
  const auto digest =
      std::hash<core::BytesView>{}(key) + cut.second + core::mix(after.stamp.origin.value);
  if (std::exchange(traced_[digest % traced_.size()], digest) != digest) keep_trace(key, after);
}

void Recorder::on_received(core::BytesView key, const core::Stamp& before,
                           const core::Record& after) {
  const auto& head = after.head;
  if (!has_history(key)) return;
  if (core::space_of(key) == core::siblings) {
    // Its purge keeps only the head, but the context tells which writes it has replaced.
    if (core::purgeable_from(head))
      keep_until_now({key, {head, {}, false, after.context}, 0, false}, Ending::trace);
    return;
  }
  for (const auto& seen : after.context) {
    if (!seen.origin || seen <= before || seen >= head.stamp || seen.hlc <= horizon_) continue;
    keep({key, {{seen}}, 0, false}, Ending::missed, head, seen.hlc, head.made().hlc);
  }
}

void Recorder::on_replaced(const Leaving& leaving, const core::RecordHead& successor,
                           Ending ending) {
  const auto key = leaving.key;
  if (!has_history(key)) return;
  const auto& head = leaving.record.head;
  // Such an arrival is a repetition, and the delete that has ended it may be purged.
  if (!leaving.is_stored && head.made().hlc <= ledger_.purged) return;
  // An amended record can lose to a write that was made before the amendment.
  const auto [first, last] = std::minmax(head.made(), successor.made());
  // The row of the last amendment keeps the value for the rows of the earlier ones.
  const bool ends_amended = head.is_amended() && head.stamp != successor.stamp;
  const auto from = ends_amended ? head.stamp.hlc : first.hlc;
  const Cuts cuts{core::cut_of(from), core::cut_of(last.hlc)};

  const bool is_of_other =
      (first.origin != last.origin || head.stamp.origin != successor.stamp.origin ||
       (ends_amended && head.stamp.origin != last.origin)) &&
      core::holds(Guard::row_of_other_member);
  const bool removes_ttl =
      successor.tombstone && core::is_ttl_record(key) && core::holds(Guard::row_before_creation);
  // Under load, the version of the last cut may have no row.
  const bool may_be_only_row = step_seconds_ > 1 && is_delete(successor);
  const bool needs_row = cuts.first != cuts.end || may_be_only_row || is_of_other || removes_ttl;
  if (!needs_row && !(successor.tombstone && may_be_upload(leaving))) return;

  const bool is_young = from.ms() + limits::young_ms > now_.ms();
  // Without the row of a late arrival, an older version would seem to have lasted until its
  // successor.
  if (is_young && leaving.is_stored && !ends_amended && is_overwrite(leaving, successor) &&
      thins_out(cuts, is_of_other))
    return;
  if (!leaving.is_stored && ending == Ending::replaced) ending = Ending::late;
  keep(leaving, ending, successor, from, last.hlc);
}

// Counts the overwrite of a young record. Returns whether its row is left out.
bool Recorder::thins_out(const Cuts& cuts, bool is_of_other) {
  if (++overwrites_ >= options_.busy_rows) {
    const auto before = std::exchange(busy_until_ms_, now_.ms() + limits::quiet_ms);
    if (before + limits::busy_window_ms < busy_until_ms_) busy_since_ms_ = now_.ms();
  }
  if (step_seconds_ > 1 && !cuts.has_multiple_of(step_seconds_) &&
      ledger_.family_of(cuts) == ports::Family::seconds) {
    of_others_ += is_of_other;
    if (is_of_other && !thins_others_) return false;
    // The period includes the second of the successor, in which members cannot be told apart.
    if (core::holds(Guard::step_in_ledger))
      is_changed_ |= ledger_.add(Period{{cuts.first, {cuts.end.second + 1}}, step_seconds_});
    return true;
  }
  // One burst may be a mistake, so only lasting load raises the step beyond 10 s.
  const bool may_grow = step_seconds_ == 1 || busy_since_ms_ + limits::busy_window_ms <= now_.ms();
  if (++overwrites_kept_ >= options_.busy_rows && may_grow) {
    step_seconds_ = step_seconds_ == 1 ? 10 : step_seconds_ == 10 ? 60 : hour_seconds;
    overwrites_kept_ = 0;
  }
  return false;
}

void Recorder::on_removed(const Leaving& leaving) {
  if (core::holds(Guard::row_of_ended)) keep_until_now(leaving, Ending::removed);
}

void Recorder::on_purged(core::BytesView key, const core::RecordHead& head, bool has_metadata) {
  const auto dead_from = core::purgeable_from(head);
  // A live record leaves only for the rescue list: see begin_again().
  if (!has_history(key) || !dead_from || *dead_from > now_) return;
  if (*dead_from > ledger_.purged) {
    ledger_.purged = std::max(horizon_, *dead_from);
    is_changed_ = true;
  }
  const bool has_expired = !is_delete(head) && !core::is_ttl_record(key);
  if (has_metadata || core::space_of(key) == core::siblings ||
      (has_expired && core::is_element(key))) {
    keep_trace(key, head);
  } else if (has_expired &&
             (head.is_amended() || core::cut_of(head.made().hlc) != core::cut_of(*dead_from) ||
              ledger_.step_at(core::cut_of(head.stamp.hlc)) > 1)) {
    // Under load, nothing else may show that it has overwritten a value.
    keep({key, {head}, 0, false}, Ending::trace, {}, head.made().hlc, *dead_from);
  }
  if (is_delete(head)) return;
  if (core::is_ttl_record(key)) {
    if (!core::holds(Guard::row_of_purged_ttl)) return;
    // An undo from any cut of the generation must find the command that has ended it.
    const auto from = std::min(head.stamp.hlc, core::split_element(key).first_generation().hlc);
    keep({key, {head}, 0, false}, Ending::removed, {}, from, now_);
  } else {
    keep_shared_value(key, head);
  }
}

void Recorder::on_stubbed(core::BytesView key, const core::RecordHead& head) {
  if (has_history(key)) keep_shared_value(key, head);
}

// The rows from before an amendment refer to the stored value if that is large.
void Recorder::keep_shared_value(core::BytesView key, const core::RecordHead& head) {
  if (!head.is_amended() || !has_free_space_) return;
  const Cuts cuts{core::cut_of(head.stamp.hlc), core::cut_of(head.amended.hlc)};
  if (cuts.first == cuts.end && head.stamp.origin == head.amended.origin) return;
  values_.push_back({core::Bytes{key}, head.stamp, ledger_.family_of(cuts), head.amended.hlc});
}

void Recorder::keep_trace(core::BytesView key, const core::RecordHead& head) {
  if (core::holds(Guard::trace_of_base)) keep_until_now({key, {head}, 0, false}, Ending::trace);
}

void Recorder::keep_until_now(const Leaving& leaving, Ending ending) {
  if (has_history(leaving.key)) keep(leaving, ending, {}, leaving.record.head.stamp.hlc, now_);
}

void Recorder::keep(const Leaving& leaving, Ending ending, core::RecordHead successor,
                    core::Hlc from, core::Hlc end) {
  STARLING_ASSERT(has_history(leaving.key));  // A row would keep a value beyond its max_ttl.
  if (!has_free_space_) {
    is_changed_ |= std::exchange(ledger_.begun, Ledger::never) != Ledger::never;
    return;
  }
  const auto& [key, record, value_bytes, is_stored] = leaving;
  const bool is_shared = shares_value(leaving);
  const bool is_bare = is_shared || record.is_bare || record.value.size() < value_bytes;
  successor.value_hash = 0;
  open_bytes_ +=
      key.size() + (is_bare ? 0 : record.value.size()) + 2 * core::record_header_bytes_max;
  rows_.push_back(
      {.key = core::Bytes{key},
       .record = {record.head, is_bare ? core::Bytes{} : record.value, is_bare, record.context},
       .value_bytes = is_bare && !is_shared ? 0 : value_bytes,
       .ending = ending,
       .successor = successor,
       .end = end,
       .family = ledger_.family_of({core::cut_of(from), core::cut_of(end)})});
}

void Recorder::end_batch(ports::Batch& batch) {
  STARLING_ASSERT(batch.rows.empty());
  STARLING_ASSERT(batch.values_kept.empty());
  batch.bytes += std::exchange(open_bytes_, 0);
  batch.rows = std::exchange(rows_, {});
  batch.values_kept = std::exchange(values_, {});
  if (batch.records.write_count() > 0 && !ledger_.heard.empty() && now_.ms() >= heard_due_ms_) {
    heard_due_ms_ = now_.ms() + limits::heard_saved_ms;
    save_ledger();
  }
  if (std::exchange(is_changed_, false))
    batch.meta.emplace_back(ports::Meta::history, ledger_.encode());
}

}
