#include "node/calls/local_calls.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/assert.h"
#include "core/key.h"
#include "core/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

// Why a call cannot run on this record; none: it can.
std::optional<Refusal> check_stored(const replica::Clock& clock, core::BytesView key,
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

// Callers name only base records.
bool is_added(const core::Bytes& key) { return core::is_element(key) || core::is_derived(key); }

// While a call waits for other calls, it keeps no more than its client has been charged with.
void drop_added_keys(LocalCall& call) {
  std::erase_if(call.keys, is_added);
  call.keys.shrink_to_fit();
}

// Walks over lists and streams ask for records that they may not need.
bool may_be_read_ahead(const LocalCall& call, const core::Bytes& key) {
  if (!core::is_element(key)) return false;
  // So does a walk over a name index. The node's own reads end after a page, so they fit without.
  if (call.reply_to.is_of_node && !call.is_write) return true;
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
    const auto outcome = run_immediately(call, *ran);
    if (outcome == Outcome::has_run) return ran;
    std::exchange(call.before_waiting, nullptr)(call, outcome == Outcome::cache_miss);
    if (outcome == Outcome::too_large) {  // The body may have consumed its input.
      shared_.refuse(call.reply_to, Refusal::too_many_elements);
      return std::nullopt;
    }
  }
  admit(calls_.add(std::move(call)));
  return std::nullopt;
}

[[gnu::flatten]] LocalCalls::Outcome LocalCalls::run_immediately(LocalCall& call, Ran& ran) {
  if (call.must_wait || must_be_throttled(call)) return Outcome::postponed;
  // The grace after a pop is counted by client, and only a waiting call names its client.
  if (call.is_write && (paused() > 0 || pop_grace_.is_active() || must_pause(call) ||
                        (!call.asks_first && refusal_now(call)))) {
    return Outcome::postponed;
  }
  auto& transaction = replica_.transaction;
  transaction.begin(replica::Transaction::Role::newcomer);
  if (!call.keys.empty() && !hold_keys(call)) {
    transaction.drop();
    return Outcome::cache_miss;
  }
  const auto outcome = run_body(call, {}, ran, nullptr);
  if (outcome == Outcome::has_run && (call.is_write || transaction.has_read_unwritten())) {
    ran.turn = notify_when_due(call, ran);
    ran.is_write = call.is_write;
  }
  return outcome;
}

std::uint64_t LocalCalls::notify_when_due(const LocalCall& call, const Answer& answer) {
  if (awaits_second_host(call.ack, answer)) sync_replication_.hold_turn(call.ack);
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
    if (stored == nullptr || check_stored(clock_, key, *stored, call.is_write, call.want) ||
        (!siblings.is_empty() && !siblings.of(key).empty())) {
      return false;
    }
    value_bytes += stored->record.value.size();
    return value_bytes <= limits::immediate_value_bytes_max || call.keys.size() == 1;
  });
}

LocalCalls::Outcome LocalCalls::run_body(LocalCall& call, const AttemptTerms& terms, Answer& answer,
                                         replica::CacheMisses* misses) {
  auto& transaction = replica_.transaction;
  access_.begin(call, terms);
  if (!access_.is_locked_out()) {
    // A body that runs immediately mostly writes into the memory of its caller.
    if (auto bytes = call.body(access_); !bytes.empty()) answer.bytes = std::move(bytes);
  }
  if (access_.is_locked_out() || access_.has_plan()) {
    transaction.drop();
    return access_.has_plan() ? Outcome::split : Outcome::locked_out;
  }
  if (!transaction.finish()) {
    const bool is_too_large =
        transaction.refusal() == Refusal::too_many_elements && !access_.is_postponed();
    transaction.drop(misses);
    return is_too_large ? Outcome::too_large : Outcome::cache_miss;
  }
  if (needs_grace(call) && transaction.bytes_to_write() > pop_grace_.bytes_left()) {
    transaction.drop();
    return Outcome::no_space;
  }
  // Only now it is known how much the body answers. Without memory for that it runs again later.
  const bool is_unexpected = terms.waiting != nullptr && answer.bytes.size() > terms.bytes_free &&
                             (call.may_run_again || call.asks_first) && call.may_hold &&
                             !access_.keeps_answer();
  const bool must_wait =
      access_.is_postponed() || (is_unexpected && !call.may_hold(answer.bytes.size()));
  if (must_wait || access_.is_dropped()) {
    transaction.drop();
  } else {
    answer.written_after = replica_.writer.last_stamp();
    answer.written = commit(call, terms);
  }
  return must_wait ? Outcome::postponed : Outcome::has_run;
}

// Returns Answer::written.
core::Hlc LocalCalls::commit(const LocalCall& call, const AttemptTerms& terms) {
  const auto bytes_before = storage_.records.batch_bytes();
  const auto written = replica_.transaction.commit();
  if (written != core::Hlc{}) {
    const auto bytes = std::max(storage_.records.batch_bytes(), bytes_before) - bytes_before;
    pop_grace_.on_written(call, bytes);
    if (!writes_rules(call)) sync_replication_.count_write(call.ack, bytes);
    return written;
  }
  // A repeated SADD changes nothing, but its answer confirms the first one. While writes are
  // refused, a script comes here only if it reads or has failed.
  const bool confirms = call.is_write && needs_second_host(call.ack) &&
                        terms.timed_out == nullptr &&
                        !(call.asks_first && sync_replication_.is_refusing(call.ack));
  return confirms ? replica_.writer.last_stamp() : written;
}

void LocalCalls::admit(WaitingCall& call) {
  const auto why = refusal_now(call);
  if (why && !call.asks_first) return refuse(call, *why);
  // Only writes pause. The API layer keeps the order of the replies of one connection.
  if (call.is_write && !why && (must_pause(call) || paused() > 0)) {
    return park_or_refuse(call, WaitReason::store_backlog);
  }
  prepare(call);
}

void LocalCalls::refuse(WaitingCall& call, Refusal why) {
  if (why == Refusal::alone) {
    shared_.refuse(call.reply_to, sync_replication_.refusal(call.ack));
  } else if (!call.is_part) {
    shared_.refuse(call.reply_to, why);
  } else {
    const bool refuses_writes = why == replica_.writer.refusal({.needs_space = call.needs_space});
    split_call_.on_refused(why, refuses_writes || why == Refusal::overloaded);
    // That may last, so the clients that wait learn the reason.
    while (refuses_writes && calls_.count(WaitReason::split_call) > 0) {
      refuse(*calls_.next(WaitReason::split_call), why);
    }
  }
  calls_.remove(call);
}

void LocalCalls::park_or_refuse(WaitingCall& call, WaitReason reason) {
  const bool is_full = calls_.count(reason) >= core::limits::pending_operations_max;
  is_full ? refuse(call, Refusal::overloaded) : calls_.park(call, reason);
}

void LocalCalls::wait_for_memory(WaitingCall& call, std::size_t bytes) {
  call.bytes_wanted = bytes;
  calls_.park(call, WaitReason::memory);
}

// Lets the call run again when it will find what its last attempt has missed.
void LocalCalls::supply(WaitingCall& call, replica::CacheMisses misses) {
  if (misses.refusal) return refuse(call, *misses.refusal);
  call.work_dropped += std::max(replica_.transaction.work(), limits::work_of_rerun);
  if (call.work_dropped / limits::dropped_budgets_max > storage_.options.call_work_max) {
    return refuse(call, Refusal::too_many_attempts);
  }
  if (access_.needs_key_count()) return calls_.park(call, WaitReason::key_count);
  if (!call.reads_ahead) {
    std::erase_if(misses.keys, [&](const auto& key) {
      return key != misses.first_key && may_be_read_ahead(call, key);
    });
  }
  // A key that the call has waited for lacks its value.
  const auto was_missed = [&](const core::Bytes& key) { return misses.keys.erase(key) > 0; };
  if (std::ranges::count_if(call.keys, was_missed) > 0) call.want = ports::Want::values;
  const auto known_keys = call.keys.size();
  std::size_t found_bytes = 0;  // A script may find thousands of keys in one attempt.
  for (const auto& key : misses.keys) {
    if (found_bytes > replica_.transaction.memory_max() / 2) break;
    if (!is_added(key)) found_bytes += core::limits::read_key_bytes + 3 * key.size();
    call.keys.push_back(key);
  }
  if (!call.held) call.held = std::make_shared<replica::HeldChunks>();
  auto& loader = replica_.range_loader;
  std::size_t added_bytes = 0;
  for (const auto& key : call.keys) added_bytes += is_added(key) ? replica::memory_for(key) : 0;
  const bool holds_too_much = !misses.ranges.empty() && call.held->bytes > loader.held_bytes_max();
  if (holds_too_much || added_bytes > replica_.transaction.memory_max()) {
    return refuse(call, Refusal::too_many_elements);
  }
  const bool is_small = added_bytes + found_bytes + misses.ranges_bytes <= unasked_bytes_max;
  auto unlisted = access_.take_unlisted();
  const bool has_memory = (is_small && !unlisted) || loader.try_become_large(call.held);
  if (has_memory && unlisted) {
    begin_listing(call, *std::move(unlisted));
    return list_keys(call);
  }
  if (!has_memory || misses.count) {
    call.keys.resize(known_keys);
    drop_added_keys(call);
  }
  calls_.park(call, misses.count ? WaitReason::element_count : WaitReason::ranges);
  auto again = [this, id = call.id] {
    if (auto* const parked = calls_.find(id)) run_when_readable(calls_.wake(*parked));
  };
  if (!has_memory && !misses.count) return loader.wait_to_become_large(call.held, again);
  if (misses.count) misses.ranges.clear();
  // The call reads its keys itself, because large values need memory of its client.
  replica_.sweeper.when_available(
      {.ranges = std::move(misses.ranges), .count = std::move(misses.count), .held = call.held},
      again);
}

// Many keys are loaded over several turns, so that finding them does not hold up other clients.
void LocalCalls::prepare(WaitingCall& call) {
  if (call.keys.size() <= core::limits::slice_keys) return run_when_readable(call);
  call.keys_prefetched = 0;
  calls_.park(call, WaitReason::prefetch);
}

void LocalCalls::prefetch_more() {
  auto* const call = calls_.next(WaitReason::prefetch);
  if (call == nullptr) return;
  const auto rest = std::span{call->keys}.subspan(call->keys_prefetched);
  const auto slice = rest.first(std::min(core::limits::slice_keys, rest.size()));
  std::vector<core::Bytes> keys{slice.begin(), slice.end()};
  const auto bytes = bytes_of(keys);
  storage_.when_readable(std::move(keys), ports::Want::heads, bytes, [] {});
  call->keys_prefetched += slice.size();
  if (slice.size() == rest.size()) run_when_readable(calls_.wake(*call));
}

void LocalCalls::run_when_readable(WaitingCall& call, std::size_t value_bytes) {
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
  calls_.park(call, WaitReason::records);
  storage_.when_readable(std::move(keys), want, bytes,
                         [this, value_bytes, id = call.id, siblings = std::move(siblings)] {
                           values_used_ += value_bytes;
                           if (auto* const parked = calls_.find(id))
                             execute(calls_.wake(*parked), siblings, value_bytes);
                         });
  if (keys_ahead.empty() || storage_.pending_reads().is_full()) return;
  const auto bytes_ahead = bytes_of(keys_ahead);
  storage_.when_readable(std::move(keys_ahead), ports::Want::heads, bytes_ahead, [] {});
}

bool LocalCalls::may_read(const LocalCall& call, std::size_t bytes) const {
  const bool fits = value_bytes_ == 0 || value_bytes_ + bytes <= limits::values_read_max;
  return fits && (!call.may_hold || call.may_hold(bytes));
}

void LocalCalls::read_values(WaitingCall& call, std::size_t bytes) {
  // See resume_reads().
  const bool is_next = calls_.count(WaitReason::memory) == 0 || value_bytes_ == 0;
  // In the queue a call would lose its permit or its listings. To get them back, it would have to
  // leave the queue again.
  const bool skips_queue = calls_.permit_holder(WaitReason::second_host) == call.id ||
                           calls_.permit_holder(WaitReason::turn) == call.id ||
                           !call.listings.expired();
  const bool may_go_on =
      skips_queue ? !call.may_hold || call.may_hold(bytes) : is_next && may_read(call, bytes);
  may_go_on ? run_when_readable(call, bytes) : wait_for_memory(call, bytes);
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

void LocalCalls::execute(WaitingCall& call, const std::vector<core::Bytes>& siblings,
                         std::size_t value_bytes) {
  // Checked again, because the state may have changed while the call waited: a node that gives up
  // its id, or whose disk is full, must not stamp another record.
  const auto why = refusal_now(call);
  if (why && !call.asks_first) return refuse(call, *why);
  // Many writes may have waited for one record.
  if (call.is_write && !why && must_pause(call)) {
    return calls_.park(call, WaitReason::store_backlog);
  }
  std::optional<Refused> timed_out;
  if (!why && must_be_throttled(call) && calls_.permit_holder(WaitReason::second_host) != call.id) {
    const auto now = clock_.instant();
    if (!call.throttled_until) call.throttled_until = now + shared_.options.pairs.timeout;
    if (now < *call.throttled_until) return park_or_refuse(call, WaitReason::second_host);
    timed_out = sync_replication_.on_pause_timed_out(call.ack);
  }
  if (timed_out && !call.asks_first) {
    shared_.refuse(call.reply_to, *timed_out);
    return calls_.remove(call);
  }
  if (call.may_be_slow && is_turn_used_up() && calls_.permit_holder(WaitReason::turn) != call.id) {
    return calls_.park(call, WaitReason::turn);
  }
  if (!check_records(call, siblings, value_bytes)) return;
  run_admitted(call, {.waiting = &call,
                      .bytes_free = std::max(value_bytes, unasked_bytes_max),
                      .timed_out = timed_out ? &*timed_out : nullptr});
}

bool LocalCalls::check_records(WaitingCall& call, const std::vector<core::Bytes>& siblings,
                               std::size_t value_bytes) {
  auto& records = storage_.records;
  // A sibling may have appeared while the call waited.
  if (!std::ranges::includes(siblings, siblings_of(call.keys))) {
    run_when_readable(call, value_bytes);
    return false;
  }
  const auto want = value_bytes > 0 ? call.want : ports::Want::heads;
  std::size_t left_out = 0;
  std::size_t in_memory = 0;
  std::optional<Refusal> refusal_reason;
  for (const auto* keys : {&std::as_const(call.keys), &siblings}) {
    for (const auto& key : *keys) {
      const auto& stored = records.pinned(key);
      if (stored.presence == ports::Presence::corrupt) {
        storage_.note_corrupt(key, stored.record.head);
      }
      if (!refusal_reason) refusal_reason = check_stored(clock_, key, stored, call.is_write, want);
      if (call.want != ports::Want::values) continue;
      left_out += stored.bytes_left_out;
      in_memory += stored.record.value.size();
    }
  }
  // Large values that were read for another call need memory again, for the answer to this one. For
  // small ones the caller has counted it with the keys.
  const auto counted = unasked_bytes_max + call.keys.size() * core::limits::read_key_bytes;
  const bool is_unasked = value_bytes == 0 && in_memory > counted;
  const auto is_optional = [&](const core::Bytes& key) { return may_be_read_ahead(call, key); };
  if (refusal_reason == Refusal::too_large && call.reads_ahead &&
      std::erase_if(call.keys, is_optional) > 0) {
    call.reads_ahead = false;
    wait_for_memory(call, value_bytes);
  } else if (refusal_reason) {
    refuse(call, *refusal_reason);
  } else if (left_out > 0 || is_unasked) {
    read_values(call, left_out + in_memory);
  } else {
    return true;
  }
  return false;
}

void LocalCalls::run_admitted(WaitingCall& call, const AttemptTerms& terms) {
  replica_.transaction.begin(replica::Transaction::Role::admitted);
  Answer answer;
  replica::CacheMisses misses;
  const auto outcome = run_body(call, terms, answer, &misses);
  turn_time_ += access_.take_time();
  switch (outcome) {
    case Outcome::cache_miss:
      return supply(call, std::move(misses));
    case Outcome::too_large:
      return refuse(call, Refusal::too_many_elements);
    case Outcome::no_space:
      return refuse(call, Refusal::disk_full);
    case Outcome::locked_out:
      drop_added_keys(call);
      return park_or_refuse(call, WaitReason::split_call);
    case Outcome::postponed:
      return wait_for_memory(call, answer.bytes.size());
    case Outcome::split:
      if (needs_grace(call)) return refuse(call, Refusal::disk_full);
      split_call_.begin(call, access_.take_plan());
      return calls_.remove(call);
    case Outcome::has_run:
      send_answer(call, std::move(answer));
      return calls_.remove(call);
  }
}

void LocalCalls::send_answer(const WaitingCall& call, Answer answer) {
  if (call.reply_to.is_of_node) return shared_.answer(call.reply_to, std::move(answer));
  const auto& being_cleared = replica_.transaction.being_cleared();
  if (call.is_part) {
    auto whole = split_call_.on_ran(answer, being_cleared);
    if (!whole || !whole->reply_to.answer) return;
    return answer_write(std::move(whole->reply_to), whole->ack, std::move(whole->answer),
                        std::move(whole->being_cleared));
  }
  if (call.is_write) {
    if (call.accepts_ran && being_cleared.empty()) {
      const auto turn = notify_when_due(call, answer);
      return out_.immediately(Reply{call.reply_to.answer, Ran{std::move(answer), turn, true}});
    }
    return answer_write(call.reply_to, call.ack, std::move(answer), being_cleared);
  }
  Effect reply = Reply{call.reply_to.answer, std::move(answer)};
  // Immediately if possible, so that reads are answered even while the store takes no batch.
  replica_.transaction.has_read_unwritten() ? out_.after_written(std::move(reply))
                                            : out_.immediately(std::move(reply));
}

void LocalCalls::answer_write(ReplyTo reply_to, Ack ack, Answer answer,
                              std::vector<core::Bytes> being_cleared) {
  if (being_cleared.empty()) {
    if (awaits_second_host(ack, answer)) {
      return sync_replication_.hold_reply(ack, {reply_to.answer, std::move(answer)});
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
  while (calls_.count(WaitReason::key_count) > 0 && !replica_.is_recounting_expired()) {
    run_when_readable(calls_.wake(*calls_.next(WaitReason::key_count)));
  }
  resume_paused();
  resume_throttled();
  if (std::exchange(has_run_, false)) out_.after_written(AnswersDue{Ack::fast, turn_});
  if (std::exchange(has_run_durable_, false)) out_.after_synced(AnswersDue{Ack::durable, turn_});
  sync_replication_.end_calls(turn_);
  ++turn_;
}

void LocalCalls::on_time() {
  turn_time_ = {};
  value_bytes_ -= std::exchange(values_used_, 0);
  while (can_give_turn())
    run_when_readable(calls_.wake_with_permit(*calls_.next(WaitReason::turn)));
  if (const auto due = split_call_.next_deadline(); due && *due <= clock_.instant()) {
    auto& part = calls_.add(split_call_.take_part());
    part.is_part = true;
    admit(part);
  }
  while (can_unlock()) admit(calls_.wake(*calls_.next(WaitReason::split_call)));
  prefetch_more();
  resume_reads();
}

bool LocalCalls::can_give_turn() const {
  return calls_.count(WaitReason::turn) > 0 && !is_turn_used_up() &&
         calls_.permit_holder(WaitReason::turn) == CallId::none;
}

bool LocalCalls::can_unlock() const {
  return calls_.count(WaitReason::split_call) > 0 && split_call_.is_idle();
}

void LocalCalls::resume_reads() {
  for (auto id = CallId::none; auto* const call = calls_.next(WaitReason::memory, id);) {
    id = call->id;
    if (may_read(*call, call->bytes_wanted)) {
      run_when_readable(calls_.wake(*call), call->bytes_wanted);
    } else if (value_bytes_ > 0) {
      return;  // Without a read under way, later calls may hold the memory that this one needs.
    }
  }
}

std::optional<core::Instant> LocalCalls::next_deadline() const {
  if (values_used_ > 0 || calls_.count(WaitReason::prefetch) > 0 || is_turn_used_up() ||
      can_give_turn() || can_unlock()) {
    return clock_.next_turn();
  }
  auto earliest = split_call_.next_deadline();
  core::keep_earlier(earliest, calls_.next_timeout());
  return earliest;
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
    out_.immediately(Reply{answer, std::move(listing)});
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
                            out_.immediately(Reply{answer, std::move(found)});
                          });
}

void LocalCalls::on_cancel(ClientId client) {
  if (client == ClientId{}) return;
  if (verifying_ == client) {
    verifying_.reset();
    replica_.scrub().cancel();
  }
  calls_.cancel(client);
  scans_ -= std::erase_if(
      scans_paused_, [client](const LocalScan& scan) { return scan.reply_to.client == client; });
}

bool LocalCalls::must_be_throttled(const LocalCall& call) const {
  return needs_second_host(call.ack) && call.is_write && sync_replication_.is_congested(call.ack);
}

// Confirmations were counted earlier in this turn, so no new call can get ahead of the first one.
// A woken call may take several turns to find its records. The next one waits for that, because
// only then it is known how much the call has written.
void LocalCalls::resume_throttled() {
  constexpr auto reason = WaitReason::second_host;
  for (auto id = CallId::none; auto* const call = calls_.next(reason, id);) {
    id = call->id;
    if (calls_.permit_holder(reason) == CallId::none && !must_be_throttled(*call)) {
      admit(calls_.wake_with_permit(*call));
    } else if (clock_.instant() >= call->throttled_until || refusal_now(*call)) {
      admit(calls_.wake(*call));
    }
  }
}

void LocalCalls::resume_paused() {
  while (paused() > 0) {
    auto& call = *calls_.next(WaitReason::store_backlog);
    const auto why = refusal_now(call);
    if (!why && must_pause(call)) return;
    why && !call.asks_first ? refuse(call, *why) : prepare(calls_.wake(call));
  }
}

bool LocalCalls::needs_grace(const LocalCall& call) const {
  return call.is_write && (call.needs_space || call.asks_first) && pop_grace_.covers(call);
}

bool LocalCalls::must_pause(const LocalCall& call) const {
  return pop_grace_.covers(call) ? replica_.is_overloaded() : replica_.must_pause();
}

std::optional<Refusal> LocalCalls::refusal_now(const LocalCall& call) {
  if (!call.is_write) return std::nullopt;
  const auto why =
      replica_.writer.refusal({.needs_space = call.needs_space && !pop_grace_.covers(call),
                               .is_of_rules = writes_rules(call)});
  // A body that asks first may only read.
  if (why || !needs_second_host(call.ack) || call.asks_first) return why;
  return sync_replication_.turns_away(call) ? std::optional{Refusal::alone} : std::nullopt;
}

void LocalCalls::check_invariants() const {
  STARLING_ASSERT(values_used_ <= value_bytes_);
  STARLING_ASSERT(scans_running_ + scans_paused_.size() <= scans_);
  STARLING_ASSERT(scans_paused_.empty() || scans_running_ >= core::limits::concurrent_scans_max);
  calls_.check_invariants(split_call_.is_running() ? 1 : 0);
}

}
