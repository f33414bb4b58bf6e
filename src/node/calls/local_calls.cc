#include "node/calls/local_calls.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>

#include "core/assert.h"
#include "core/key.h"
#include "core/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

// Why a call cannot run on this record; none: it can.
std::optional<Refusal> objection_to(const replica::Clock& clock, core::BytesView key,
                                    const ports::ReadResult& stored, bool is_write,
                                    ports::Want want) {
  if (core::is_derived(key)) return std::nullopt;  // It is made anew if it is corrupt.
  // A write may replace an unreadable record, but a read must not answer "absent".
  if (stored.presence == ports::Presence::corrupt && !is_write) return Refusal::corrupt;
  if (!stored.is_enough_for(want)) return Refusal::too_large;
  if (is_write && stored.presence == ports::Presence::found &&
      clock.is_future(stored.record.head.made().hlc)) {
    return Refusal::record_ahead;
  }
  return std::nullopt;
}

// A call writes either rules or users' keys.
bool writes_rules(const LocalCall& call) {
  const auto& keys = call.keys;
  return !keys.empty() && core::is_in_a_space(keys.front()) &&
         core::space_of(keys.front()) == core::documents;
}

bool awaits_second_host(Ack ack, const Answer& answer) {
  return needs_second_host(ack) && answer.written != core::Hlc{};
}

// The call has had its turn in the queue of throttled calls, and is not throttled again.
bool is_released(const LocalCall& call) { return needs_second_host(call.ack) && !call.must_wait; }

// Callers name only base records.
bool is_added(const core::Bytes& key) { return core::is_element(key) || core::is_derived(key); }

// Walks over lists and streams ask for records that they may not need.
bool may_be_read_ahead(const core::Bytes& key) {
  if (!core::is_element(key)) return false;
  const auto kind = core::split_element(key).kind;
  return kind == core::Kind::item || kind == core::Kind::entry;
}

std::size_t bytes_of(const std::vector<core::Bytes>& keys) {
  std::size_t bytes = 0;
  for (const auto& key : keys) bytes += key.size();
  return bytes;
}

}

std::optional<Ran> LocalCalls::run(LocalCall& call) {
  if (call.before_waiting) {
    std::optional<Ran> ran{std::in_place};
    const auto outcome = run_at_once(call, *ran);
    if (outcome == Outcome::has_run) return ran;
    std::exchange(call.before_waiting, nullptr)(call, outcome == Outcome::lacks_records);
    if (outcome == Outcome::too_large) {  // The body may have consumed its input.
      refuse(call, Refusal::too_many_elements);
      return std::nullopt;
    }
  }
  call.must_wait = true;
  admit(std::move(call));
  return std::nullopt;
}

LocalCalls::Outcome LocalCalls::run_at_once(LocalCall& call, Ran& ran) {
  if (call.must_wait || must_be_throttled(call)) return Outcome::must_wait;
  if (call.is_write &&
      (!paused_.empty() || replica_.must_pause() || (!call.asks_first && refusal_now(call)))) {
    return Outcome::must_wait;
  }
  auto& transaction = replica_.transaction;
  transaction.begin(replica::Transaction::Role::newcomer);
  if (!call.keys.empty() && !hold_keys(call)) {
    transaction.drop();
    return Outcome::lacks_records;
  }
  const auto outcome = run_body(call, 0, ran, nullptr);
  if (outcome == Outcome::has_run && (call.is_write || transaction.has_read_unwritten())) {
    ran.turn = notify_when_due(call, ran);
    ran.is_write = call.is_write;
  }
  return outcome;
}

std::uint64_t LocalCalls::notify_when_due(const LocalCall& call, const Answer& answer) {
  if (awaits_second_host(call.ack, answer)) second_holders_.hold_turn(call.ack);
  has_run_ = true;
  has_run_durable_ |=
      call.is_write && call.ack != Ack::fast && !awaits_second_host(call.ack, answer);
  return turn_;
}

// False: some must be read from disk, or the call must look at them more closely.
bool LocalCalls::hold_keys(const LocalCall& call) {
  if (call.keys.size() > core::limits::slice_keys) return false;
  const auto& siblings = storage_.records.siblings();
  std::size_t value_bytes = 0;
  return std::ranges::all_of(call.keys, [&](const core::Bytes& key) {
    const auto* const stored = replica_.transaction.hold(key, call.want);
    if (stored == nullptr || objection_to(clock_, key, *stored, call.is_write, call.want) ||
        (!siblings.is_empty() && !siblings.of(key).empty())) {
      return false;
    }
    value_bytes += stored->record.value.size();
    return value_bytes <= limits::values_at_once_max || call.keys.size() == 1;
  });
}

LocalCalls::Outcome LocalCalls::run_body(LocalCall& call, std::size_t value_bytes, Answer& answer,
                                         replica::Lacks* lacks) {
  auto& transaction = replica_.transaction;
  const auto bytes_free = std::max(value_bytes, unasked_bytes_max);
  access_.begin(call, bytes_free);
  if (!access_.is_locked_out()) {
    // A body that runs at once mostly writes into the memory of its caller.
    if (auto bytes = call.body(access_); !bytes.empty()) answer.bytes = std::move(bytes);
  }
  if (access_.is_locked_out() || access_.has_plan()) {
    transaction.drop();
    return access_.has_plan() ? Outcome::split : Outcome::locked_out;
  }
  if (!transaction.finish()) {
    const bool is_too_large =
        transaction.refusal() == Refusal::too_many_elements && !access_.is_postponed();
    transaction.drop(lacks);
    return is_too_large ? Outcome::too_large : Outcome::lacks_records;
  }
  // Only now it is known how much the body answers. Without memory for that it runs again later.
  const bool is_unexpected = answer.bytes.size() > bytes_free &&
                             (call.may_run_again || call.asks_first) && !call.before_waiting &&
                             call.may_hold;
  const bool must_wait =
      access_.is_postponed() || (is_unexpected && !call.may_hold(answer.bytes.size()));
  if (must_wait || access_.is_dropped()) {
    transaction.drop();
  } else {
    answer.written_after = replica_.writer.last_stamp();
    answer.written = commit(call);
  }
  return must_wait ? Outcome::must_wait : Outcome::has_run;
}

// Returns Answer::written.
core::Hlc LocalCalls::commit(const LocalCall& call) {
  const auto bytes_before = storage_.records.batch_bytes();
  const auto written = replica_.transaction.commit();
  if (written != core::Hlc{}) {
    const auto bytes = std::max(storage_.records.batch_bytes(), bytes_before) - bytes_before;
    if (!writes_rules(call)) second_holders_.count_write(call.ack, bytes);
    return written;
  }
  // A repeated SADD changes nothing, but its answer confirms the first one. While writes are
  // refused, a script comes here only if it reads or has failed.
  const bool confirms = call.is_write && needs_second_host(call.ack) &&
                        !(call.asks_first && second_holders_.is_refusing(call.ack));
  return confirms ? replica_.writer.last_stamp() : written;
}

void LocalCalls::admit(LocalCall call) {
  const auto why = refusal_now(call);
  if (why && !call.asks_first) return refuse(call, *why);
  // Only writes pause. The API layer keeps the order of the replies of one connection.
  if (call.is_write && !why && (replica_.must_pause() || !paused_.empty())) {
    if (paused_.size() >= core::limits::pending_operations_max) {
      refuse(call, Refusal::overloaded);
    } else {
      paused_.push_back(std::move(call));
    }
    return;
  }
  prepare(std::move(call));
}

void LocalCalls::refuse(const LocalCall& call, Refusal why) {
  if (why == Refusal::alone)
    return shared_.refuse(call.reply_to, second_holders_.refusal(call.ack));
  if (!call.is_part) return shared_.refuse(call.reply_to, why);
  const bool refuses_writes = why == replica_.writer.refusal({.needs_room = call.needs_room});
  split_call_.on_refused(why, refuses_writes || why == Refusal::overloaded);
  if (!refuses_writes) return;
  // That may last, so the clients that wait learn the reason.
  for (const auto& waiting : std::exchange(locked_out_, {})) refuse(waiting, why);
}

std::uint64_t LocalCalls::suspend(LocalCall call) {
  suspended_.emplace(++suspensions_, std::move(call));
  return suspensions_;
}

std::optional<LocalCall> LocalCalls::wake(std::uint64_t number) {
  const auto found = suspended_.extract(number);
  if (found.empty()) return std::nullopt;
  return std::move(found.mapped());
}

void LocalCalls::wait_for_split_call(LocalCall call) {
  if (locked_out_.size() >= core::limits::pending_operations_max) {
    return refuse(call, Refusal::overloaded);
  }
  call.held.reset();  // The parts may need that memory.
  call.must_wait = true;
  std::erase_if(call.keys, is_added);
  call.keys.shrink_to_fit();
  locked_out_.push_back(std::move(call));
}

void LocalCalls::on_part_ran(const Answer& answer) {
  auto finished = split_call_.on_ran(answer, replica_.transaction.being_cleared());
  if (!finished || !finished->reply_to.answer) return;
  answer_write(std::move(finished->reply_to), finished->ack, std::move(finished->answer),
               std::move(finished->being_cleared));
}

// Lets the call run again when it will find what its last run has lacked.
void LocalCalls::supply(LocalCall call, replica::Lacks lacks) {
  if (lacks.refusal) return refuse(call, *lacks.refusal);
  call.work_dropped += std::max(replica_.transaction.work(), limits::work_of_rerun);
  if (call.work_dropped / limits::dropped_budgets_max > storage_.options.call_work_max) {
    return refuse(call, Refusal::too_many_runs);
  }
  if (access_.lacks_key_count()) {
    call.held.reset();
    call.must_wait = true;
    return for_key_count_.push_back(suspend(std::move(call)));
  }
  if (!call.reads_ahead) {
    std::erase_if(lacks.keys, [&](const auto& key) {
      return key != lacks.first_key && may_be_read_ahead(key);
    });
  }
  // A key that the call has waited for lacks its value.
  const auto is_lacking = [&](const core::Bytes& key) { return lacks.keys.erase(key) > 0; };
  if (std::ranges::count_if(call.keys, is_lacking) > 0) call.want = ports::Want::values;
  const auto known_keys = call.keys.size();
  std::size_t found_bytes = 0;  // A script may find thousands of keys in one run.
  for (const auto& key : lacks.keys) {
    if (found_bytes > replica_.transaction.memory_max() / 2) break;
    if (!is_added(key)) found_bytes += core::limits::read_key_bytes + 3 * key.size();
    call.keys.push_back(key);
  }
  if (!call.held) call.held = std::make_shared<replica::HeldRuns>();
  auto& loader = replica_.range_loader;
  std::size_t added_bytes = 0;
  for (const auto& key : call.keys) added_bytes += is_added(key) ? replica::memory_for(key) : 0;
  const bool holds_too_much = !lacks.ranges.empty() && call.held->bytes > loader.held_bytes_max();
  if (holds_too_much || added_bytes > replica_.transaction.memory_max()) {
    return refuse(call, Refusal::too_many_elements);
  }
  auto held = call.held;
  // While it waits for other calls, it keeps no more than its client has been charged with.
  const bool is_small = added_bytes + found_bytes + lacks.ranges_bytes <= unasked_bytes_max;
  auto unlisted = access_.take_unlisted();
  const bool has_room = (is_small && !unlisted) || loader.take_room(held);
  if (has_room && unlisted) {
    begin_listing(call, *std::move(unlisted));
    return list_keys(suspend(std::move(call)));
  }
  if (!has_room || lacks.count) {
    call.keys.resize(known_keys);
    std::erase_if(call.keys, is_added);
    call.keys.shrink_to_fit();
  }
  if (lacks.count) {
    call.held.reset();
    call.must_wait = true;  // Counting takes too long to hold up the throttled calls.
  }
  auto again = [this, number = suspend(std::move(call))] {
    if (auto woken = wake(number)) run_when_readable(*std::move(woken));
  };
  if (lacks.count) return replica_.sweeper.when_counted(*lacks.count, std::move(again));
  if (!has_room) return loader.wait_for_room(std::move(held), std::move(again));
  loader.load(std::move(lacks.ranges), std::move(held), std::move(again));
}

void LocalCalls::prepare(LocalCall call) {
  if (call.keys.size() <= core::limits::slice_keys) return run_when_readable(std::move(call));
  preparing_.push_back(std::move(call));
}

void LocalCalls::prepare_more() {
  if (preparing_.empty()) return;
  const auto& keys = preparing_.front().keys;
  const auto begin = keys.begin() + static_cast<std::ptrdiff_t>(keys_prepared_);
  const auto count = std::min(core::limits::slice_keys, keys.size() - keys_prepared_);
  std::vector<core::Bytes> part{begin, begin + static_cast<std::ptrdiff_t>(count)};
  const auto bytes = bytes_of(part);
  storage_.when_readable(std::move(part), ports::Want::heads, bytes, [] {});
  keys_prepared_ += count;
  if (keys_prepared_ < keys.size()) return;
  keys_prepared_ = 0;
  auto call = std::move(preparing_.front());
  preparing_.pop_front();
  run_when_readable(std::move(call));
}

void LocalCalls::run_when_readable(LocalCall call, std::size_t value_bytes) {
  if (storage_.pending_reads().is_full()) {
    refuse(call, Refusal::overloaded);
    return;
  }
  auto keys = call.keys;
  auto siblings = siblings_of(call.keys);
  std::ranges::copy(siblings, std::back_inserter(keys));
  auto keys_ahead = std::exchange(call.keys_ahead, {});
  const auto bytes = sizeof call + bytes_of(keys);
  const auto want = value_bytes > 0 ? call.want : ports::Want::heads;
  value_bytes_ += value_bytes;
  storage_.when_readable(
      std::move(keys), want, bytes,
      [=, this, number = suspend(std::move(call)), siblings = std::move(siblings)] {
        values_used_ += value_bytes;
        if (auto woken = wake(number)) execute(*woken, siblings, value_bytes);
      });
  if (keys_ahead.empty() || storage_.pending_reads().is_full()) return;
  const auto bytes_ahead = bytes_of(keys_ahead);
  storage_.when_readable(std::move(keys_ahead), ports::Want::heads, bytes_ahead, [] {});
}

bool LocalCalls::may_read(const LocalCall& call, std::size_t bytes) const {
  const bool fits = value_bytes_ == 0 || value_bytes_ + bytes <= limits::values_read_max;
  return fits && (!call.may_hold || call.may_hold(bytes));
}

void LocalCalls::read_values(LocalCall call, std::size_t bytes) {
  // A released call may still hold the memory that the others wait for.
  const bool is_next = for_values_.empty() || value_bytes_ == 0;  // See on_time().
  // A call would lose its listings in the queue, and its place in the queue while it lists again.
  const bool skips_queue = is_released(call) || !call.listings.expired();
  const bool may_go_on =
      skips_queue ? !call.may_hold || call.may_hold(bytes) : is_next && may_read(call, bytes);
  if (may_go_on) return run_when_readable(std::move(call), bytes);
  call.must_wait = true;
  call.held.reset();  // Other calls may need that memory first.
  for_values_.emplace_back(std::move(call), bytes);
}

std::vector<core::Bytes> LocalCalls::siblings_of(std::span<const core::Bytes> keys) const {
  std::vector<core::Bytes> all;
  if (storage_.records.siblings().is_empty()) return all;
  for (const auto& key : keys) {
    std::ranges::move(storage_.records.siblings().of(key), std::back_inserter(all));
  }
  std::ranges::sort(all);
  return all;
}

void LocalCalls::execute(LocalCall& call, const std::vector<core::Bytes>& siblings,
                         std::size_t value_bytes) {
  // Checked again, because the state may have changed while the call waited: a node that gives up
  // its id, or whose disk is full, must not stamp another record.
  const auto why = refusal_now(call);
  if (why && !call.asks_first) return refuse(call, *why);
  // Many writes may have waited for one record.
  if (call.is_write && !why && replica_.must_pause()) {
    paused_.push_back(std::move(call));
    return;
  }
  if (!why && !is_released(call) && must_be_throttled(call)) {
    if (throttled_.size() >= core::limits::pending_operations_max)
      return refuse(call, Refusal::overloaded);
    call.held.reset();  // Other calls may need that memory first.
    return throttled_.push_back(std::move(call));
  }
  auto& records = storage_.records;
  // A sibling may have appeared while the call waited.
  if (!std::ranges::includes(siblings, siblings_of(call.keys))) {
    return run_when_readable(std::move(call), value_bytes);
  }
  const auto want = value_bytes > 0 ? call.want : ports::Want::heads;
  std::size_t left_out = 0;
  std::size_t in_memory = 0;
  std::optional<Refusal> objection;
  for (const auto* keys : {&std::as_const(call.keys), &siblings}) {
    for (const auto& key : *keys) {
      const auto& stored = records.pinned(key);
      if (stored.presence == ports::Presence::corrupt) {
        storage_.note_corrupt(key, stored.record.head);
      }
      if (!objection) objection = objection_to(clock_, key, stored, call.is_write, want);
      if (call.want != ports::Want::values) continue;
      left_out += stored.bytes_left_out;
      in_memory += stored.record.value.size();
    }
  }
  if (objection == Refusal::too_large && call.reads_ahead &&
      std::erase_if(call.keys, may_be_read_ahead) > 0) {
    call.reads_ahead = false;
    call.must_wait = true;
    call.held.reset();
    return void(for_values_.emplace_back(std::move(call), value_bytes));
  }
  if (objection) return refuse(call, *objection);
  // Large values that were read for another call need memory again, for the answer to this one. For
  // small ones the caller has counted it with the keys.
  const auto counted = unasked_bytes_max + call.keys.size() * core::limits::read_key_bytes;
  const bool is_unasked = value_bytes == 0 && in_memory > counted;
  if (left_out > 0 || is_unasked) return read_values(std::move(call), left_out + in_memory);
  replica_.transaction.begin(replica::Transaction::Role::admitted);
  Answer answer;
  replica::Lacks lacks;
  const auto outcome = run_body(call, value_bytes, answer, &lacks);
  if (outcome == Outcome::lacks_records) return supply(std::move(call), std::move(lacks));
  if (outcome == Outcome::too_large) return refuse(call, Refusal::too_many_elements);
  if (outcome == Outcome::locked_out) return wait_for_split_call(std::move(call));
  if (outcome == Outcome::split) return split_call_.begin(call, access_.take_plan());
  if (outcome == Outcome::must_wait) {
    call.held.reset();
    call.must_wait = true;
    for_values_.emplace_back(std::move(call), answer.bytes.size());
    return;
  }
  if (call.is_part) return on_part_ran(answer);
  if (call.is_write) {
    const auto& being_cleared = replica_.transaction.being_cleared();
    if (call.takes_ran && being_cleared.empty()) {
      const auto turn = notify_when_due(call, answer);
      return out_.at_once(Reply{call.reply_to.answer, Ran{std::move(answer), turn, true}});
    }
    return answer_write(call.reply_to, call.ack, std::move(answer), being_cleared);
  }
  Effect reply = Reply{call.reply_to.answer, std::move(answer)};
  // At once if possible, so that reads are answered even while the store takes no batch.
  replica_.transaction.has_read_unwritten() ? out_.after_written(std::move(reply))
                                            : out_.at_once(std::move(reply));
}

void LocalCalls::answer_write(ReplyTo reply_to, Ack ack, Answer answer,
                              std::vector<core::Bytes> being_cleared) {
  if (being_cleared.empty()) {
    if (awaits_second_host(ack, answer)) {
      return second_holders_.hold_reply(ack, {reply_to.answer, std::move(answer)});
    }
    Effect reply = Reply{reply_to.answer, std::move(answer)};
    return ack != Ack::fast ? out_.after_synced(std::move(reply))
                            : out_.after_written(std::move(reply));
  }
  const auto base = std::move(being_cleared.back());
  being_cleared.pop_back();
  replica_.sweeper.when_counted(
      base, [this, reply_to = std::move(reply_to), ack, answer = std::move(answer),
             others = std::move(being_cleared)]() mutable {
        answer.written = replica_.writer.last_stamp();  // WAIT covers what the sweep has written.
        answer.written_after.reset();                   // Other clients may have written meanwhile.
        answer_write(std::move(reply_to), ack, std::move(answer), std::move(others));
      });
}

void LocalCalls::end_turn() {
  if (!replica_.is_recounting_expired()) {
    for (const auto number : std::exchange(for_key_count_, {})) {
      if (auto woken = wake(number)) run_when_readable(*std::move(woken));
    }
  }
  resume();
  resume_throttled();
  if (std::exchange(has_run_, false)) out_.after_written(AnswersDue{Ack::fast, turn_});
  if (std::exchange(has_run_durable_, false)) out_.after_synced(AnswersDue{Ack::durable, turn_});
  second_holders_.end_calls(turn_);
  ++turn_;
}

void LocalCalls::on_time() {
  if (const auto due = split_call_.next_deadline(); due && *due <= clock_.instant()) {
    admit(split_call_.take_part());
  }
  // Any of these may be a slow transaction of scripts.
  constexpr int released_per_turn = 4;
  for (int left = released_per_turn; left > 0 && split_call_.is_idle() && !locked_out_.empty();) {
    auto call = std::move(locked_out_.front());
    locked_out_.pop_front();
    if (call.may_run_again) --left;
    admit(std::move(call));
  }
  prepare_more();
  value_bytes_ -= std::exchange(values_used_, 0);
  for (std::size_t passed = 0; passed < for_values_.size();) {
    const auto next = for_values_.begin() + static_cast<std::ptrdiff_t>(passed);
    if (!may_read(next->first, next->second)) {
      if (value_bytes_ > 0) break;
      ++passed;  // No read is under way. Later calls may hold the memory that this one lacks.
      continue;
    }
    auto [call, bytes] = std::move(*next);
    for_values_.erase(next);
    run_when_readable(std::move(call), bytes);
  }
}

std::optional<core::Instant> LocalCalls::next_deadline() const {
  const bool is_unlocked = split_call_.is_idle() && !locked_out_.empty();
  if (values_used_ == 0 && preparing_.empty() && !is_unlocked) return split_call_.next_deadline();
  return clock_.next_turn();
}

void LocalCalls::on_conflicts(LocalConflicts call) {
  if (scans_ >= limits::pending_scans_max) {
    return shared_.refuse(call.reply_to, Refusal::overloaded);
  }
  ++scans_;
  const ports::ListOptions limits{call.want,
                                  std::min(call.records_max, core::limits::scan_records_max),
                                  core::limits::listing_bytes_max};
  auto done = [this, answer = call.reply_to.answer](KeptListing listing) {
    --scans_;
    out_.at_once(Reply{answer, std::move(listing)});
  };
  shared_.read_kept({ports::KeptList::conflicts, {call.from, {}}, limits, std::move(done)});
}

void LocalCalls::on_verify(LocalVerify call) {
  if (verifying_ || !storage_.is_loaded()) {
    const auto why = verifying_ ? Refusal::overloaded : Refusal::loading;
    return shared_.refuse(call.reply_to, why);
  }
  verifying_ = call.reply_to.client;
  replica_.scrub().verify(std::move(call.range), call.repairs,
                          [this, answer = call.reply_to.answer](Verified found) {
                            verifying_.reset();
                            out_.at_once(Reply{answer, std::move(found)});
                          });
}

void LocalCalls::on_cancel(ClientId client) {
  if (client == ClientId{}) return;
  if (verifying_ == client) {
    verifying_.reset();
    replica_.scrub().cancel();
  }
  const auto is_theirs = [client](const LocalCall& call) { return call.reply_to.client == client; };
  std::erase_if(paused_, is_theirs);
  std::erase_if(throttled_, is_theirs);
  std::erase_if(locked_out_, is_theirs);
  std::erase_if(suspended_, [&](const auto& one) { return is_theirs(one.second); });
  if (!preparing_.empty() && is_theirs(preparing_.front())) keys_prepared_ = 0;
  std::erase_if(preparing_, is_theirs);
  std::erase_if(for_values_,
                [client](const auto& one) { return one.first.reply_to.client == client; });
  scans_ -= std::erase_if(
      scans_paused_, [client](const LocalScan& scan) { return scan.reply_to.client == client; });
}

bool LocalCalls::must_be_throttled(const LocalCall& call) const {
  return needs_second_host(call.ack) && call.is_write && second_holders_.is_congested(call.ack);
}

// Confirmations were counted earlier in this turn, so no new call can get ahead of the first one.
// A released call may take several turns to find its records. The next one waits for that, because
// only then it is known how much the call has written.
void LocalCalls::resume_throttled() {
  const auto has_released = [this] {
    return std::ranges::any_of(suspended_ | std::views::values, is_released) ||
           std::ranges::any_of(preparing_, is_released) ||
           std::ranges::any_of(paused_, is_released);
  };
  bool is_held_up = !throttled_.empty() && has_released();
  for (auto left = throttled_.size(); left > 0 && !throttled_.empty(); --left) {
    auto call = std::move(throttled_.front());
    throttled_.pop_front();
    if ((is_held_up || must_be_throttled(call)) && !refusal_now(call)) {
      throttled_.push_back(std::move(call));
      continue;
    }
    call.must_wait = false;
    admit(std::move(call));
    is_held_up = has_released();
  }
}

void LocalCalls::resume() {
  while (!paused_.empty()) {
    const auto& first = paused_.front();
    const auto why = refusal_now(first);
    if (!why && replica_.must_pause()) return;
    auto call = std::move(paused_.front());
    paused_.pop_front();
    if (why && !call.asks_first) {
      refuse(call, *why);
    } else {
      prepare(std::move(call));
    }
  }
}

std::optional<Refusal> LocalCalls::refusal_now(const LocalCall& call) {
  if (!call.is_write) return std::nullopt;
  const auto why =
      replica_.writer.refusal({.needs_room = call.needs_room, .is_of_rules = writes_rules(call)});
  // A body that asks first may only read.
  if (why || !needs_second_host(call.ack) || call.asks_first) return why;
  return second_holders_.turns_away(call) ? std::optional{Refusal::alone} : std::nullopt;
}

void LocalCalls::check_invariants() const {
  STARLING_ASSERT(values_used_ <= value_bytes_);
  STARLING_ASSERT(scans_running_ + scans_paused_.size() <= scans_);
  STARLING_ASSERT(scans_paused_.empty() || scans_running_ >= core::limits::scans_at_once_max);
  STARLING_ASSERT(keys_prepared_ == 0 ||
                  (!preparing_.empty() && keys_prepared_ < preparing_.front().keys.size()));

  std::size_t parts = 0;
  const auto check_waiting = [&parts](const LocalCall& call) {
    STARLING_ASSERT(!call.before_waiting);  // It would still refer to the memory of its caller.
    if (call.is_part) ++parts;
  };
  // A call that waits for other calls would deadlock if it kept them from running.
  const auto check_blocked = [&](const LocalCall& call) {
    check_waiting(call);
    STARLING_ASSERT(!call.held);
    STARLING_ASSERT(!is_released(call));
  };
  for (const auto& [number, call] : suspended_) check_waiting(call);
  for (const auto& call : preparing_) check_waiting(call);
  for (const auto& call : paused_) {
    check_waiting(call);
    STARLING_ASSERT(call.is_write);
  }
  for (const auto& [call, bytes] : for_values_) check_blocked(call);
  for (const auto& call : throttled_) {
    check_blocked(call);
    STARLING_ASSERT(call.is_write && needs_second_host(call.ack));
  }
  for (const auto& call : locked_out_) {
    check_blocked(call);
    STARLING_ASSERT(!call.is_part);
  }
  // If a part were lost, the keys of its call would stay locked.
  STARLING_ASSERT(parts == (split_call_.is_running() ? 1U : 0U));
}

}
