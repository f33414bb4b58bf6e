#include "node/satellites/write_prefixes.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/little_endian.h"
#include "node/satellites/row_access.h"
#include "satellite/limits.h"
#include "satellite/rows.h"

namespace starling::node {

using satellite::Access;
using satellite::UploadStatus;

// Stands for the unknown time of whatever the former process has not uploaded.
constexpr core::Hlc before_start{1};

WritePrefixes::WritePrefixes(Shared& shared, OwnCalls& calls, satellite::Mirror& mirror,
                             satellite::UploadState& state, std::uint64_t number,
                             std::function<void()> save, core::Prng prng)
    : shared_{shared},
      calls_{calls},
      mirror_{mirror},
      rows_{state.rows},
      number_{number},
      save_{std::move(save)},
      comparer_{shared, calls, changed_, prng.fork("comparisons")},
      refusals_{{satellite::limits::refused_pause_least, satellite::limits::refused_pause_most},
                prng.fork("refusals")} {
  storage_.own_keys.prefixes.insert(rows_.prefixes.begin(), rows_.prefixes.end());
  if (mirror.scope()) on_scope_changed();
}

// ---- the scope ----------------------------------------------------------------------------------

void WritePrefixes::follow_scope(bool may_load) {
  if (followed_ != mirror_.scope()) on_scope_changed();
  for (const auto& prefix : in_scope_) {
    if (!may_load || rows_.prefixes.contains(prefix) || !loading_.insert(prefix).second) continue;
    // It may have mirrored records, or a part of an earlier download.
    mirror_.erase_keys(prefix);
    storage_.own_keys.prefixes.insert(prefix);
    start_over();
  }
  review_retired();
  if (may_load && loading_.empty() && !std::exchange(rows_.was_loaded, true)) save_();
}

void WritePrefixes::on_scope_changed() {
  followed_ = mirror_.scope();
  const auto prefixes = followed_->write_prefixes();
  const auto before = std::exchange(in_scope_, {prefixes.begin(), prefixes.end()});
  for (const auto& prefix : auto{loading_}) {
    if (!is_in_scope(prefix)) erase(prefix);
  }
  retired_.clear();
  for (const auto& prefix : rows_.prefixes) {
    if (!is_in_scope(prefix)) retired_[prefix] = Content::unknown;
  }
  if (before != in_scope_) start_over();
}

// An image that is copied to other hosts leaves an empty prefix on each.
void WritePrefixes::review_retired() {
  // Keys expire without a write. A clock that may still go back must not get them erased.
  const bool is_due = clock_.is_confirmed() && clock_.instant() >= list_retired_at_;
  if (is_due) list_retired_at_ = clock_.instant() + satellite::limits::retired_listing_pause;
  for (auto& [prefix, content] : retired_) {
    if (content == Content::none) return erase(auto{prefix});
    if (!storage_.is_loaded()) continue;
    if (content == Content::unknown) {
      content = Content::being_listed;
    } else if (content == Content::some && is_due) {
      content = Content::being_listed_again;
    } else {
      continue;
    }
    list_retired(prefix, core::range_beginning(prefix));
  }
}

void WritePrefixes::list_retired(const core::Bytes& prefix, core::Range rest) {
  calls_.scan(std::move(rest), satellite::limits::page_rows, [this, prefix](auto scanned) {
    const auto found = retired_.find(prefix);
    if (found == retired_.end()) return;
    if (found->second != Content::being_listed && found->second != Content::being_listed_again)
      return;
    if (scanned && scanned->live.empty() && !scanned->rest.is_empty())
      return list_retired(prefix, scanned->rest);
    found->second = scanned && scanned->live.empty() ? Content::none : Content::some;
  });
}

void WritePrefixes::erase(const core::Bytes& prefix) {
  rows_.prefixes.erase(prefix);
  loading_.erase(prefix);
  retired_.erase(prefix);
  storage_.own_keys.prefixes.erase(prefix);
  save_();
  mirror_.erase_keys(prefix);
}

void WritePrefixes::erase_all() {
  for (const auto& prefix : auto{storage_.own_keys.prefixes}) erase(prefix);
  start_over();
}

// Replaces all that is known about differences by a comparison of each prefix.
void WritePrefixes::start_over() {
  const auto since = known_oldest().value_or(rows_.unsent_since.value_or(before_start));
  changed_ = {};
  comparer_.clear();
  if (reading_) reading_->is_void = true;
  for (const auto& prefix : in_scope_) {
    if (!rows_.prefixes.contains(prefix)) continue;
    comparer_.compare(prefix, since);
  }
  compared_at_ = clock_.instant();
}

Access WritePrefixes::access_to(core::BytesView key) const {
  const auto has_key = [key](const core::Bytes& prefix) { return key.starts_with(prefix); };
  if (const auto found = std::ranges::find_if(in_scope_, has_key); found != in_scope_.end())
    return rows_.prefixes.contains(*found) ? Access::owned : Access::preparing;
  return std::ranges::any_of(rows_.prefixes, has_key) ? Access::retired : Access::none;
}

// ---- changes ------------------------------------------------------------------------------------

void WritePrefixes::on_stored(const ports::Change& change) {
  const auto* const prefix = storage_.own_keys.prefix_of(change.key);
  if (prefix == nullptr || !change.is_ours || !rows_.prefixes.contains(*prefix)) return;
  if (!is_in_scope(*prefix)) return void(retired_[*prefix] = Content::unknown);
  const auto made = change.after.made().hlc;
  if (changed_.is_full()) return comparer_.compare(*prefix, made);
  if (!core::is_element(change.key))
    return changed_.add_replaced(core::key_for_users(change.key), made);
  const auto element = core::split_element(change.key);
  if (element.kind == core::Kind::ttl || element.kind == core::Kind::number)
    return changed_.add({element.base}, made);
  changed_.add({element.base, core::unescape(element.escaped)}, made);
}

// ---- the link -----------------------------------------------------------------------------------

void WritePrefixes::on_link_up(satellite::LinkId id,
                               std::shared_ptr<const satellite::Scope> scope) {
  on_link_down();
  link_.emplace(id, std::move(scope), clock_.instant());
}

void WritePrefixes::on_link_down() {
  link_.reset();
  reading_.reset();
  comparer_.on_link_down();
}

void WritePrefixes::on_resumed(std::uint64_t stored_number, core::Hlc upstream_time) {
  link_->stored_number = stored_number;
  resumed_at_ = upstream_time;
  retry_at_ = {};
  if (rows_.prefixes.empty() || !is_granted()) return;
  if (rows_.ownership == Ownership::claiming) take_number();
  // Uploads that get lost would let an old disk count up to the stored number.
  if (stored_number > number_ && core::holds(core::Guard::old_disk_stops)) stop();
}

// The first poll of each upstream process reports all prefixes, so the position in its change log
// is always taken before comparing.
void WritePrefixes::on_polled(std::uint16_t overwritten) {
  if (!link_) return;
  const bool is_first = !std::exchange(link_->has_polled, true);
  if (overwritten == 0 || !core::holds(core::Guard::overwrites_compared)) return;
  for (const auto& [bit, prefix] : std::views::enumerate(link_->scope->write_prefixes())) {
    if ((overwritten >> bit & 1) == 0 || !is_in_scope(prefix)) continue;
    is_first ? comparer_.compare(prefix, std::nullopt) : comparer_.compare_overwritten(prefix);
  }
}

// The member may lag. But no disk counts as fast as its clock, so that is above all numbers.
void WritePrefixes::take_number() {
  set_number(std::max(*link_->stored_number, resumed_at_.value) + 1);
  rows_.ownership = Ownership::owning;
  save_();
}

void WritePrefixes::set_number(std::uint64_t number) {
  number_ = number;
  storage_.records.write_meta(ports::Meta::upload_number, core::little_endian(number));
}

// This must survive a restart, because the next member may lack the higher number.
void WritePrefixes::stop() {
  if (rows_.ownership != Ownership::owning) return;
  rows_.ownership = Ownership::old_copy;
  save_();
  storage_.notice(core::Severity::alarm, "uploads",
                  "another copy of this satellite's disk has uploaded newer data, so this one has "
                  "stopped uploading its write prefixes; run starling doctor");
}

bool WritePrefixes::has_all_prefixes() const {
  return std::ranges::includes(rows_.prefixes, in_scope_);
}

bool WritePrefixes::is_granted() const {
  return link_ && link_->scope->write == followed_->write &&
         link_->scope->database == followed_->database;
}

bool WritePrefixes::may_upload() const {
  return is_granted() && link_->stored_number && rows_.ownership == Ownership::owning;
}

bool WritePrefixes::may_check() const {
  if (!is_granted() || !link_->stored_number || !link_->has_polled) return false;
  // A prefix that has not been downloaded would be compared as an empty one.
  return has_all_prefixes() ? may_upload() : comparer_.is_downloading();
}

void WritePrefixes::end_turn() {
  if (in_scope_.empty()) return;
  const auto now = clock_.instant();
  // Only this finds what no change log shows, such as a record that a member's disk has lost.
  if (now >= compared_at_ + satellite::limits::comparison_interval) {
    compared_at_ = now;
    for (const auto& prefix : in_scope_) comparer_.compare(prefix, std::nullopt);
  }
  if (!loading_.empty() && !comparer_.is_downloading()) begin_download();
  if (may_check()) comparer_.advance(link_->id, link_->scope);

  // After a restart, this is all that is known about the backlog.
  auto since = known_oldest();
  const auto save_after_ms = core::ms_of(satellite::limits::deliveries_save_pause);
  if (since && since->signed_ms() + save_after_ms > clock_.hlc().signed_ms()) since.reset();
  if (since.has_value() == rows_.unsent_since.has_value()) return;
  rows_.unsent_since = since;
  save_();
}

std::optional<core::Instant> WritePrefixes::next_deadline() const {
  return may_check() ? comparer_.next_deadline() : std::nullopt;
}

// ---- downloads ----------------------------------------------------------------------------------

void WritePrefixes::begin_download() {
  if (!is_granted() || !link_->stored_number) return;
  if (std::ranges::any_of(loading_, [this](auto& one) { return mirror_.is_erasing(one); })) return;
  // After the first write, a clock that is ahead could no longer go back.
  const bool is_early = clock_.instant() < link_->up_at + satellite::limits::lagging_after;
  if (!link_->has_polled || (is_early && mirror_.is_clock_ahead())) return;
  // The admission would be too early, because a store can be emptied while its host keeps its key.
  download_as_of_ = resumed_at_;
  download_began_at_ = clock_.instant();
  // With an equal number, this disk has erased its prefixes itself, after it had uploaded them.
  const auto stored = *link_->stored_number;
  const bool replaces_disk =
      stored != 0 && stored != number_ && retired_.size() == rows_.prefixes.size();
  waits_for_all_members_ = replaces_disk || rows_.ownership == Ownership::converted;
  comparer_.download(loading_, std::bind_front(&WritePrefixes::must_be_complete_to, this),
                     std::bind_front(&WritePrefixes::on_downloaded, this));
}

// Without a predecessor, the prefix has only what an operator has put there, so a member that is
// offline must not keep a new shop closed.
core::Hlc WritePrefixes::must_be_complete_to() {
  const bool is_late =
      clock_.instant() >= download_began_at_ + satellite::limits::first_rows_timeout;
  if (!is_late || waits_for_all_members_) return download_as_of_;
  if (std::exchange(download_as_of_, {}) != core::Hlc{} && !comparer_.lagging().empty()) {
    storage_.notice(core::Severity::warning, "uploads",
                    "downloading the write prefixes without the member " + comparer_.lagging() +
                        "; any keys that only it has under them will be deleted");
  }
  return {};
}

bool WritePrefixes::stop_waiting() {
  download_as_of_ = {};
  return comparer_.is_downloading();
}

void WritePrefixes::on_downloaded() {
  // An old copy must not get a new number by gaining a prefix.
  const bool has_only_new_rows = retired_.size() == rows_.prefixes.size();
  for (const auto& prefix : loading_) comparer_.compare(prefix, std::nullopt);
  rows_.prefixes.merge(loading_);
  has_only_new_rows ? take_number() : save_();
}

// ---- uploads ------------------------------------------------------------------------------------

std::optional<core::Instant> WritePrefixes::next_rows_at() const {
  if (!may_upload()) return std::nullopt;
  if (changed_.has_some_to_send()) return core::Instant{};
  return changed_.first_refused() != nullptr ? std::optional{retry_at_} : std::nullopt;
}

void WritePrefixes::read(std::size_t bytes, Wanted wanted, std::function<void(Batch)> done) {
  const auto rows = std::clamp<std::size_t>(bytes / satellite::limits::charged_bytes_per_entry, 2,
                                            satellite::limits::upload_entries_max);
  reading_ = std::make_shared<Reading>(bytes, rows, wanted, std::move(done));
  if (!may_upload()) return end_reading();
  if (wanted == Wanted::none) {
    reading_->batch.has_more = changed_.has_some_to_send();
    return end_reading();
  }
  if (wanted == Wanted::all && clock_.instant() >= retry_at_) changed_.retry_refused();
  const auto& round = changed_.round();
  round.empty() ? end_reading() : read_key(round.begin()->first);
}

void WritePrefixes::read_after(const core::Bytes& key) {
  const auto& round = changed_.round();
  const auto next = round.upper_bound(key);
  if (next != round.end() && reading_->bytes_left > 0 && reading_->rows_left >= 2)
    return read_key(next->first);
  reading_->batch.has_more |= next != round.end();
  end_reading();
}

void WritePrefixes::read_key(core::Bytes key) {
  STARLING_ASSERT(access_to(key) == Access::owned);
  const auto& unsent = changed_.round().at(key).sub_keys;
  std::vector<core::Bytes> sub_keys;
  std::ranges::copy(std::views::take(unsent, reading_->rows_left - 1),
                    std::back_inserter(sub_keys));
  const auto rows = std::make_shared<satellite::KeyRows>();
  const auto read = [key, sub_keys, rows, bytes_max = reading_->bytes_left](RecordAccess& records) {
    *rows = read_key_row(records, key);
    if (rows->type <= crdt::Type::string) return;
    for (const auto& sub_key : sub_keys) {
      read_element_row(records, sub_key, *rows);
      if (satellite::bytes_of(*rows) >= bytes_max) break;
    }
  };
  calls_.read_strictly(
      key, read, [this, key, rows, step = std::weak_ptr{reading_}](std::optional<Refusal> refusal) {
        if (step.expired()) return;
        if (reading_->is_void || refusal == Refusal::overloaded) return end_reading();
        // A key that cannot be read must never be uploaded as an absent one.
        if (refusal || !satellite::is_valid(*followed_, *rows)) {
          on_refused(key, UploadStatus::Problem::unreadable);
          return end_reading();
        }
        auto& [bytes_left, rows_left, wanted, done, batch, sent, is_void] = *reading_;
        if (wanted == Wanted::deletes && !satellite::is_delete(*rows)) {
          --rows_left;
          hold_back(key);
          return read_after(key);
        }
        const auto count = satellite::rows_in(*rows);
        const bool is_collection = rows->type > crdt::Type::string;
        const auto& [sub_keys_of_round, is_replaced] = changed_.round().at(key);
        const bool is_last = !is_collection || count - 1 == sub_keys_of_round.size();
        sent.push_back(
            {.key = key,
             .sub_keys = is_collection ? count - 1 : SIZE_MAX,
             .size = rows->size,
             .leaves_old_elements = is_replaced && is_last && rows->elements.size() < rows->size});
        batch.has_more |= !is_last;
        bytes_left -= std::min(bytes_left, satellite::bytes_of(*rows));
        rows_left -= count;
        batch.keys.push_back(std::move(*rows));
        read_after(key);
      });
}

// The key leaves its round, so that later deletes get their turn.
void WritePrefixes::hold_back(const core::Bytes& key) {
  retry_at_ = {};  // The Uploader decides when the upstream is offered values again.
  refused_for_ = UploadStatus::Problem::disk_full;
  changed_.on_refused(key);
}

void WritePrefixes::end_reading() {
  if (reading_->is_void) reading_->batch.keys.clear();
  if (!reading_->batch.keys.empty()) set_number(number_ + 1);
  const auto done = std::move(reading_->done);
  done(std::move(reading_->batch));
}

void WritePrefixes::on_sending() {
  for (auto& sent : reading_->sent) {
    const auto elements = changed_.elements_of(sent.key);
    sent.unsent = elements - std::min(elements, sent.sub_keys);
  }
}

bool WritePrefixes::on_uploaded(const satellite::Uploaded& uploaded) {
  const auto reading = std::exchange(reading_, nullptr);
  if (uploaded.is_old_copy) stop();
  if (uploaded.is_old_copy || uploaded.refuses_all() || reading->is_void) return false;
  for (const auto& [index, sent] : std::views::enumerate(reading->sent)) {
    const auto outcome = std::ranges::find(uploaded.keys, index, &satellite::KeyOutcome::index);
    const bool is_listed = outcome != uploaded.keys.end();
    if (is_listed && outcome->is_refused) {
      on_refused(sent.key, UploadStatus::Problem::unusable_key);
      continue;
    }
    if (must_compare(sent, is_listed ? outcome->size : sent.size)) compare_key(sent.key);
    changed_.on_sent(sent.key, sent.sub_keys);
  }
  if (!changed_.oldest()) refusals_.reset();
  return !reading->sent.empty();
}

void WritePrefixes::on_refused(const core::Bytes& key, UploadStatus::Problem problem) {
  if (changed_.first_refused() == nullptr) retry_at_ = clock_.instant() + refusals_.next();
  refused_for_ = problem;
  changed_.on_refused(key);
}

// Only the size shows elements that have expired on one side.
bool WritePrefixes::must_compare(const Sent& sent, std::uint64_t their_size) {
  const auto [fewer, more] = std::minmax(sent.size, their_size);
  const bool has_other_size =
      more - fewer > sent.unsent && core::holds(core::Guard::sizes_compared);
  return has_other_size || (sent.leaves_old_elements && (more != fewer || sent.unsent > 0));
}

void WritePrefixes::compare_key(const core::Bytes& key) {
  const bool has_space = comparer_.queued() < satellite::limits::queued_comparisons_max;
  comparer_.compare(has_space ? key : *storage_.own_keys.prefix_of(key), changed_.oldest_to_send());
}

// ---- results ------------------------------------------------------------------------------------

std::optional<core::Hlc> WritePrefixes::oldest() const {
  auto earliest = changed_.oldest();
  core::keep_earlier(earliest, comparer_.oldest());
  return earliest;
}

std::optional<core::Hlc> WritePrefixes::known_oldest() const {
  return comparer_.oldest() == before_start ? changed_.oldest() : oldest();
}

bool WritePrefixes::is_confirmed() const {
  return in_scope_.empty() ||
         (may_upload() && link_->has_polled && has_all_prefixes() && comparer_.is_idle());
}

bool WritePrefixes::is_settled() const {
  return rows_.prefixes.empty() || (is_confirmed() && retired_.empty() && !changed_.oldest());
}

void WritePrefixes::report(UploadStatus& status) const {
  using enum UploadStatus::Problem;
  status.is_comparing = !rows_.prefixes.empty() && !comparer_.is_idle();
  status.rows_downloaded = comparer_.rows_downloaded();
  status.is_first_download = !rows_.was_loaded;
  for (const auto& [index, prefix] : std::views::enumerate(followed_->write_prefixes())) {
    if (!rows_.prefixes.contains(prefix))
      status.loading.push_back(followed_->write[static_cast<std::size_t>(index)]);
  }
  if (const auto since = known_oldest()) status.note_unsent(*since, clock_.hlc());

  if (const auto* const key = link_ ? changed_.first_refused() : nullptr)
    status.note(refused_for_, *key);
  if (link_ && !comparer_.unfit().empty()) status.note(unfit, comparer_.unfit());
  const bool has_waited = clock_.instant() >= download_began_at_ + satellite::limits::lagging_after;
  if (link_ && has_waited && !comparer_.lagging().empty()) status.note(member_lags);
  if (link_ && !is_granted() && !in_scope_.empty()) status.note(not_granted);
  const auto end_of_key = core::encode_key("").substr(1);
  for (const auto& [prefix, content] : retired_) {
    if (content == Content::some || content == Content::being_listed_again)
      status.note(retired, prefix + end_of_key);
  }
  if (!rows_.prefixes.empty()) {
    if (rows_.ownership == Ownership::old_copy) status.note(old_copy);
    if (rows_.ownership == Ownership::damaged) status.note(damaged);
  }
  // Together with `member_lags` or a worse problem, the name lets an operator end the wait. Any
  // member lags for a moment, so that must not happen early.
  if (link_ && (has_waited || status.problem < member_lags)) status.lagging = comparer_.lagging();
}

}
