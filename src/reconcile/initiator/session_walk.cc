// The part of a session after the two sides were found to differ: the walk, the exchange, and the
// choice of the next step.

#include <algorithm>
#include <set>
#include <utility>

#include "core/key.h"
#include "reconcile/common/division.h"
#include "reconcile/common/size.h"
#include "reconcile/initiator/session.h"
#include "reconcile/limits.h"

namespace starling::reconcile {
namespace {

using core::Errc;
using core::fail;
using HeldSide = HeldReplacements::Side;

// Listing pauses while this many leaves or keys wait to be processed.
constexpr std::size_t leaves_waiting_max = 256;
constexpr std::size_t keys_waiting_max = 16 * 1024;
// Long keys reach this limit first. Some queue has a full batch then, so the session goes on.
constexpr std::size_t waiting_key_bytes_max = 8 * core::limits::batch_bytes_max;
// A fetched rival may lose to one of our passed records, whose push has rivals again. If the peer
// takes none of them, that would go on for ever.
constexpr std::size_t rival_rounds_max = 3;

// The keys of the records that can beat or end those that we send while we are behind, although the
// horizon has passed them.
std::set<core::Bytes> rivals_of_old(const std::vector<ports::KeyedRecord>& records,
                                    const stability::RepairTerms& terms) {
  std::set<core::Bytes> rivals;
  if (terms.are_we_current) return rivals;
  for (const auto& [key, record] : records) {
    const auto generation = generation_of(key, record);
    const bool is_old =
        !terms.may_give(record.head) && terms.is_of_absent_or_left(record.head.made());
    // A recent write ends, too, if its generation has expired long ago.
    const bool is_in_old = terms.may_drop() && generation && generation->hlc <= terms.horizon;
    if (!is_old && !is_in_old) continue;
    const auto base = core::key_for_users(key);
    if (is_old) rivals.insert(key);
    rivals.emplace(base);
    if (!generation) continue;
    rivals.insert(core::encode_key_ttl(base, *generation));
    const auto element = core::split_element(key);
    if (!element.is_share || element.kind != core::Kind::field) continue;
    rivals.emplace(element.element);
    rivals.insert(core::encode_field_ttl(element.element, element.first_generation()));
  }
  return rivals;
}

}

// ---- the walk ---------------------------------------------------------------------------------

core::Result<void> Session::on(DescendReply reply, core::Instant now, Effects& effects) {
  const auto cut = descent_.cut_of(reply.request);
  if (!cut) return fail(Errc::unexpected, "an unrequested division");
  if (reply.outlines > 0 && outline_records() == 0)
    return fail(Errc::unexpected, "an unrequested outline");
  const auto& index = context_.index;
  const bool is_measured = options_.shares_link || options_.is_metered;
  list_size_.on_done(is_measured ? size_of(Message{reply}) : 0, options_.round_trip, now);
  // On a slow link every answer may outlast its cut. At a later cut of ours some more keys differ,
  // which does no harm to a repair.
  const bool may_use_later = index.is_kept(index.newest_cut());
  if (!reply.gone && !index.is_kept(*cut) && may_use_later) {
    descent_.set_cut(reply.request, index.newest_cut());
  } else if (reply.gone || !index.is_kept(*cut)) {
    on_answer(now);
    descent_.put_back(reply.request);
    if (state_ == State::walking) look_again(State::probing, now, effects);
    return {};
  }
  auto leaves = STARLING_TRY(descent_.on_reply(reply));
  on_answer(now);
  for (auto& leaf : leaves) leaves_.add(std::move(leaf));
  pump(now, effects);
  return {};
}

void Session::on_listed(core::Instant now, Effects& effects) {
  while (state_ != State::finished) {
    auto step = leaves_.take_step();
    if (!step) return pump(now, effects);
    handle_compared(std::move(*step));
  }
}

void Session::handle_compared(Leaves::ComparedChunk step) {
  if (step.is_lost) {
    if (step.wish) pulls_.want(std::move(*step.wish));
    descent_.list_again(std::move(step.range), step.round);
    return;
  }
  for (auto& differing : step.differing) {
    handle_compared(std::move(differing), step.round);
  }
  stats_.keys_differ += step.only_theirs;
  kept_back_ += step.kept_back;
  if (step.has_difference) ++stats_.leaves_differ;
  if (step.wish) pulls_.want(std::move(*step.wish));
}

void Session::handle_compared(Differing differing, std::uint64_t round) {
  auto& [ours, ahead] = differing;
  ++stats_.keys_differ;
  if (ahead == Ahead::theirs || ahead == Ahead::both ||
      (ahead == Ahead::only_ours && core::is_element(ours.key)))
    outdated_bytes_ += core::footprint(ours.key, ours.value_bytes);
  if (ahead == Ahead::theirs) return;
  // If the members have purged a PERSIST, only their elements show that the TTL is gone.
  const bool has_older = ahead != Ahead::only_ours && core::is_element(ours.key);
  if (fetches_first_ && has_older && !ours.is_left_out && !terms_.may_give(ours.head))
    return want_last(std::move(ours.key));
  if (fetches_only_) return;
  const bool amends_theirs = ahead == Ahead::both && ours.head.is_amended() && !ours.is_left_out;
  if (terms_.may_give(ours.head) || amends_theirs) {
    if (gives_deletes_only_ && !ours.head.tombstone) {
      ++kept_back_;
      if (core::is_element(ours.key)) replacements_.give_up(HeldSide::ours);
      return;
    }
    pushes_.offer({std::move(ours.key), ours.value_bytes, round});
  } else if (terms_.may_drop()) {
    is_withheld_ = true;
    offers_.offer({std::move(ours.key), ours.head}, round, ahead != Ahead::only_ours);
  } else {
    ++kept_back_;
  }
}

// ---- the exchange -----------------------------------------------------------------------------

core::Result<void> Session::on(PullReply reply, core::Instant now, Effects& effects) {
  auto to_list = STARLING_TRY(pulls_.on_reply(reply));
  on_answer(now);
  pull_size_.on_done(size_of(reply), options_.round_trip, now);
  pulls_.set_batch_bytes(pull_size_.bytes());
  is_withheld_ |= reply.withholds && to_list.empty();
  for (auto& range : to_list) descent_.list_again(std::move(range), pulls_.rounds());
  merge(std::move(reply.records), now, effects);
  // Only a new session can ask the peer again whether it takes records. The peer admits it only if
  // this node still lacks many, and held replacements would have to be fetched again.
  const bool can_resume =
      missing_records_ > stats_.records_received + bulk_records && replacements_.is_empty();
  if (fetches_only_ && !fetches_first_ && can_resume && now >= started_at_ + limits::session_turn)
    leave_to_others(now, effects);
  pump(now, effects);
  return {};
}

void Session::merge(std::vector<ports::KeyedRecord> records, core::Instant now, Effects& effects) {
  stats_.records_received += records.size();
  if (!records.empty()) moved_at_ = now;
  // Checked again: the peer may send a version that is newer than the listed one.
  kept_back_ += std::erase_if(records, [&](const ports::KeyedRecord& one) {
    return !terms_.may_accept(one.record.head, one.record.head.is_amended());
  });
  replacements_.hold_back(records, HeldSide::theirs, context_.present_cut);
  store(std::move(records), effects);
}

void Session::push_passed_winners(const std::set<core::Bytes>& keys) {
  if (merging_ == 0 || fetches_only_ || !terms_.is_peer_current) return;
  for (const auto& key : keys) pushes_.offer({key});
}

void Session::store(std::vector<ports::KeyedRecord> records, Effects& effects) {
  if (records.empty()) return;
  ++merging_;
  const auto done = [this](core::Instant then, Effects& next, std::uint64_t) {
    --merging_;
    pump(then, next);
  };
  effects.push_back(
      Merge{options_.peer, options_.id, std::move(records), terms_, lifetime_.guard(done)});
}

// A node that is behind may not give records from below the horizon, with three exceptions.
bool Session::may_push(const Pushes::Offer& offer, const core::RecordHead& head) const {
  if (terms_.may_give(head)) return true;
  if (offer.is_requested) return true;
  // A delete of an absent host counts however old it is. That of a host which an operator has
  // removed belongs on the rescue list, even if it is an amendment, such as the reset of a counter.
  if (context_.index.has_passed(offer.key, head)) return terms_.is_of_absent_or_left(head.made());
  // The peer accepts any amendment of the version that it holds.
  return head.is_amended();
}

void Session::push(std::vector<Pushes::Offer> offers, Fetch::Records records, core::Instant now,
                   Effects& effects) {
  std::vector<ports::KeyedRecord> batch;
  std::uint64_t round = 0;
  for (std::size_t i = 0; i < std::min(offers.size(), records.size()); ++i) {
    round = std::max(round, offers[i].round);
    if (!records[i]) {
      is_withheld_ |= !is_removable(offers[i].key);
      continue;
    }
    const auto& head = records[i]->head;
    if (offers[i].theirs >= head) continue;
    if (!may_push(offers[i], head)) {
      is_withheld_ = true;
      continue;
    }
    batch.push_back({std::move(offers[i].key), std::move(*records[i])});
  }
  for (auto i = records.size(); i < offers.size(); ++i) pushes_.offer(std::move(offers[i]));
  replacements_.hold_back(batch, HeldSide::ours, context_.present_cut);
  send(pushes_.fit(std::move(batch), round), round, now, effects);
  pump(now, effects);
}

void Session::send(std::vector<ports::KeyedRecord> batch, std::uint64_t round, core::Instant now,
                   Effects& effects) {
  if (batch.empty()) return;
  stats_.records_sent += batch.size();
  Push push{.session = options_.id, .request = ++requests_, .records = std::move(batch)};
  pushing_.emplace(push.request, Pushing{round + 1, size_of(Message{push}), push.records.size(),
                                         rivals_of_old(push.records, terms_)});
  push_size_.on_begun(now);
  say(std::move(push), now, effects);
}

// Requires that all other records have moved.
void Session::move_replacements(core::Instant now, Effects& effects) {
  if (!replacements_.has_due()) {
    // A third walk cannot make the nodes equal if the link is full, or if records may not move.
    const bool is_last = options_.shares_link || is_for_others() ||
                         replacements_.state() != HeldReplacements::State::collecting;
    return walk_again(replacements_.begin_check(is_last), now, effects);
  }
  store(replacements_.release(HeldSide::theirs), effects);
  send(replacements_.release(HeldSide::ours), rounds(), now, effects);
}

core::Result<void> Session::on(PushReply reply, core::Instant now, Effects& effects) {
  const auto pushed = pushing_.extract(reply.request);
  if (pushed.empty()) return fail(Errc::unexpected, "an answer to a push that was never sent");
  on_answer(now);
  push_rounds_ = std::max(push_rounds_, pushed.mapped().round);
  moved_at_ = now;
  push_size_.on_done(pushed.mapped().bytes, options_.round_trip, now);
  pushes_.set_batch_bytes(push_size_.bytes());
  // The winner may be in no tree, if another returning host has brought it from below the horizon.
  if (reply.taken < pushed.mapped().records && want_last_rounds_ < rival_rounds_max) {
    for (const auto& key : pushed.mapped().rivals) want_last(key);
  }
  pump(now, effects);
  return {};
}

core::Result<void> Session::on(OfferReply reply, core::Instant now, Effects& effects) {
  auto answer = STARLING_TRY(offers_.on_reply(reply));
  on_answer(now);
  for (auto& key : answer.wanted) want_last(std::move(key));
  for (auto& key : answer.requested) pushes_.offer({.key = std::move(key), .is_requested = true});
  const auto has_passed = [this](const auto& one) {
    return context_.index.has_passed(one.key, one.head);
  };
  has_moved_old_ |= !answer.requested.empty() || std::ranges::any_of(answer.leave, has_passed);
  if (!answer.leave.empty()) {
    stats_.records_left += answer.leave.size();
    ++leaving_;
    const auto done = [this](core::Instant then, Effects& next) {
      --leaving_;
      pump(then, next);
    };
    effects.push_back(
        SetAside{options_.peer, std::move(answer.leave), terms_, lifetime_.guard(done)});
  }
  pump(now, effects);
  return {};
}

core::Result<void> Session::on(Abort, core::Instant now, Effects& effects) {
  // A probe that has crossed the abort opens the session on the peer again.
  const bool is_probing = state_ == State::probing || state_ == State::verifying;
  // Nothing to warn of: the peer may prefer another source, or have a new horizon.
  end(Outcome::failed, {}, is_probing ? SendAbort::yes : SendAbort::no, now, effects);
  return {};
}

// ---- the next step ----------------------------------------------------------------------------

void Session::pump(core::Instant now, Effects& effects) {
  paced_until_.reset();
  if (decoding_ && state_ == State::walking) decode(now, effects);
  if (method_ == Method::none || state_ == State::finished || state_ == State::verifying) return;
  // A leaf of a peer that is nearly empty may cover all our records. But a list need not wait for
  // pulls, because it adds no more of them than it has items.
  if (!has_enough_to_send()) leaves_.ask(effects, std::bind_front(&Session::on_listed, this));
  if (key_lookup_ && !has_enough_waiting()) {
    key_lookup_->ask(effects, std::bind_front(&Session::on_searched, this));
  }
  const bool needs_cut = state_ == State::walking && descent_.has_question(may_list());
  if (needs_cut && !context_.index.is_kept(basis_.cut)) renew_cut(now, effects);
  if (state_ == State::finished) return;
  if (state_ == State::walking) ask_divisions(now, effects);
  ask_records(now, effects);
  if (key_lookup_) ask_sought(now, effects);
  fetch_offers(now, effects);
  ask_what_leaves(now, effects);
  if (state_ != State::walking || !has_all_moved()) return;
  if (!want_last_.empty()) {
    want_what_is_left();
    ask_records(now, effects);
    return;
  }
  if (!replacements_.is_empty()) {
    move_replacements(now, effects);
  } else {
    look_again(State::verifying, now, effects);
  }
}

// Questions name their cut, so a new one needs no probe. On a slow link, a probe would wait behind
// lists and records until that cut was dropped as well.
void Session::renew_cut(core::Instant now, Effects& effects) {
  const auto& index = context_.index;
  // The peer may not have reached our newest cut yet.
  const auto cut = std::max(index.oldest_cut(), core::Cut{index.newest_cut().second - 1});
  if (context_.local_state.is_ready && index.is_kept(cut)) {
    basis_.cut = cut;
  } else {
    look_again(State::probing, now, effects);  // Waits until this node has roots again.
  }
}

bool Session::may_spend(std::uint64_t bytes, core::Instant now) {
  if (context_.pace == nullptr || context_.pace->take(bytes, now)) return true;
  core::keep_earlier(paced_until_, {context_.pace->when(bytes, now)});
  return false;
}

bool Session::has_enough_to_send() const {
  return pushes_.waiting() + offers_.waiting() >= keys_waiting_max ||
         pushes_.waiting_key_bytes() + offers_.waiting_key_bytes() >= waiting_key_bytes_max;
}

bool Session::has_enough_waiting() const {
  return has_enough_to_send() ||
         pulls_.keys_waiting() + pushes_.waiting() + offers_.waiting() >= keys_waiting_max;
}

bool Session::may_list() const {
  return leaves_.size() < leaves_waiting_max && !has_enough_waiting();
}

// A backlog that cannot fit would only waste the link, and take the last space from clients. The
// sizes of the missing values are unknown, so each record counts as a head until it has arrived.
bool Session::must_fetch_deletes_only() const {
  if (context_.local_state.has_free_space || context_.local_state.must_compare_all) return false;
  if (fetches_first_) return false;  // This node sends nothing until it has seen all records.
  const auto download_least = [this](std::uint64_t records) {
    return stats_.exchange_received + records * core::footprint({}, 0);
  };
  // Smaller values free space, even if the rest of the backlog is hopeless.
  if (download_least(pulls_.keys_waiting()) <= outdated_bytes_) return false;
  const auto still_missing = missing_records_ - std::min(missing_records_, stats_.records_received);
  return download_least(std::max<std::uint64_t>(pulls_.keys_waiting(), still_missing)) >
         download_bytes_max_ + outdated_bytes_;
}

// On a shared link, one batch may wait in the queue. The others only cover the round trip.
std::size_t Session::credit() const {
  if (!options_.shares_link || options_.replaces_rumours) return limits::session_credit;
  const auto in_transit =
      static_cast<std::size_t>(options_.round_trip / limits::round_trip_per_credit);
  return std::min(1 + in_transit, limits::session_credit);
}

void Session::ask_divisions(core::Instant now, Effects& effects) {
  constexpr std::size_t bytes_of_leaf = 1024;
  constexpr std::size_t bytes_of_item = 16;
  const auto ranges_max = options_.shares_link ? list_size_.bytes() / bytes_of_leaf : SIZE_MAX;
  // Records, new writes and their confirmations wait behind each answer. Divisions are not limited:
  // if few keys differ, their answers are short, and more questions would only add round trips.
  const bool limits_lists = options_.is_metered && !options_.shares_link;
  const auto list_bytes = std::max(list_size_.bytes(), limits::list_bytes_least);
  const auto lists_max = limits_lists ? list_bytes / bytes_of_leaf : SIZE_MAX;
  while (descent_.in_flight() < credit()) {
    auto question =
        descent_.take_question(basis_, requests_ + 1, may_list(), ranges_max, lists_max);
    if (!question) return;
    if (limits_lists) question->items_max = static_cast<std::uint16_t>(list_bytes / bytes_of_item);
    list_size_.on_begun(now);
    ++requests_;
    question->session = options_.id;
    if (!pulls_.was_outgrown()) question->outline_records = outline_records();
    say(std::move(*question), now, effects);
  }
}

void Session::ask_records(core::Instant now, Effects& effects) {
  // Small batches would use up the credit while leaves that are still being read bring more keys.
  while (pulls_.has_question() && (!is_reading() || pulls_.has_full_batch()) &&
         pulls_.in_flight() + merging_ < credit()) {
    const bool deletes_only = must_fetch_deletes_only();
    if (!may_spend(pulls_.expected_bytes(), now)) return;
    auto question = pulls_.take_question(++requests_);
    question->session = options_.id;
    question->deletes_only = deletes_only;
    if (deletes_only) {
      replacements_.give_up(HeldSide::theirs);
      has_skipped_values_ = true;
      ++kept_back_;
    }
    pull_size_.on_begun(now);
    say(std::move(*question), now, effects);
  }
}

void Session::fetch_offers(core::Instant now, Effects& effects) {
  while (pushes_.waiting() > 0 && (!is_reading() || pushes_.has_full_batch()) &&
         fetching_ + pushing_.size() < credit()) {
    const bool is_large = pushes_.batch_bytes() > core::limits::large_message_bytes;
    if (is_large && fetching_ + pushing_.size() > 0) return;
    if (!may_spend(pushes_.batch_bytes(), now)) return;
    auto offers = pushes_.take_batch();
    std::vector<core::Bytes> keys;
    for (const auto& offer : offers) keys.push_back(offer.key);
    ++fetching_;
    auto done = [this, offers = std::move(offers)](core::Instant then, Effects& next,
                                                   Fetch::Records records) mutable {
      --fetching_;
      push(std::move(offers), std::move(records), then, next);
    };
    effects.push_back(Fetch{std::move(keys), lifetime_.guard(std::move(done))});
  }
}

void Session::ask_what_leaves(core::Instant now, Effects& effects) {
  while (offers_.waiting() > 0 && (leaves_.is_empty() || offers_.has_full_batch()) &&
         offers_.in_flight() + leaving_ < limits::session_credit) {
    auto question = offers_.take_question(++requests_);
    question->session = options_.id;
    say(std::move(*question), now, effects);
  }
}

// Keys beyond the limit are left to the next session.
void Session::want_last(core::Bytes key) {
  if (want_last_.size() < keys_waiting_max &&
      want_last_.size() * key.size() < waiting_key_bytes_max)
    want_last_.insert(std::move(key));
}

// Called when all else has moved, because the ranges of one question must not overlap.
void Session::want_what_is_left() {
  for (const auto& key : want_last_) {
    const auto hash = short_hash(context_.index.digest_key().key_hash(key));
    pulls_.want({.wanted = {{key, key + '\0'}, {hash}}, .round = offers_.rounds()});
  }
  want_last_.clear();
  ++want_last_rounds_;
}

bool Session::has_all_moved() const {
  return descent_.is_done() && leaves_.is_empty() && pulls_.is_done() && pushes_.waiting() == 0 &&
         fetching_ == 0 && pushing_.empty() && merging_ == 0 && offers_.is_done() &&
         leaving_ == 0 && !decoding_ && (!key_lookup_ || key_lookup_->is_done());
}

}
