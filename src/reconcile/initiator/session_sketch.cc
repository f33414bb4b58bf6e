// The part of a session that uses the sketches: it decodes the peer's cells, and has both stores
// searched for the keys. The records then move like those that a walk has found.

#include <chrono>
#include <utility>

#include "core/limits.h"
#include "reconcile/common/planner.h"
#include "reconcile/common/size.h"
#include "reconcile/initiator/session.h"

namespace starling::reconcile {

void Session::offer_sketch(Probe& probe) {
  const auto& index = context_.index;
  has_offered_sketch_ = options_.offers_sketch && method_ == Method::none && !has_used_sketch_ &&
                        may_use_sketch(index, context_.local_state, basis_.cut);
  if (!has_offered_sketch_) return;
  const auto tallies = index.sketch_part(0, 0, basis_.cut)->tallies;
  probe.tallies.assign(tallies.begin(), tallies.end());
  probe.sketch_cells = static_cast<std::uint32_t>(index.sketch_cells());
}

core::Result<void> Session::begin_sketch(const ProbeReply& reply) {
  if (!has_offered_sketch_ || reply.gives_only || reply.takes_deletes_only) {
    return core::fail(core::Errc::unexpected, "cells in a session that may not use them");
  }
  STARLING_TRY(Decoding::check(*reply.sketch));

  // Every check has passed. From here on nothing can fail.
  has_used_sketch_ = true;
  decoding_.emplace(context_.index, *reply.sketch, basis_.cut);
  const auto ours = context_.index.root(basis_.cut).count;
  coming_ = records_to_get(ours, reply.count, reply.sketch->expected);
  return {};
}

core::Result<void> Session::on(CellsReply reply, core::Instant now, Effects& effects) {
  if (!decoding_) return core::fail(core::Errc::unexpected, "unrequested cells");
  STARLING_TRY(decoding_->on_reply(reply));
  heard_at_ = now;
  // A slow link may need longer for all cells than a session may go without a record.
  if (reply.cells.of_keys.size() == core::limits::cells_per_message_max) moved_at_ = now;
  if (decoding_->state() == Decoding::State::waiting) return {};
  on_answer(now);
  if (reply.gone) {
    look_again(State::probing, now, effects);
  } else {
    pump(now, effects);
  }
  return {};
}

void Session::decode(core::Instant now, Effects& effects) {
  using enum Decoding::State;
  if (decoding_->state() == peeling) decoding_->peel();
  if (decoding_->state() == needs_cells) {
    if (!context_.index.is_kept(basis_.cut)) return look_again(State::probing, now, effects);
    if (auto question = decoding_->take_question(basis_.cut, ++requests_)) {
      question->session = options_.id;
      say(*question, now, effects);
    }
  }
  decoding_rounds_ = decoding_->rounds();
  switch (decoding_->state()) {
    case peeling:  // Clients are served between two steps.
      paced_until_ = now + std::chrono::milliseconds{1};
      return;
    case needs_cells:
    case waiting:
      return;
    case decoded: {
      auto result = decoding_->result();
      stats_.keys_differ += result.keys.size();
      decoding_.reset();
      key_lookup_.emplace(context_.index, std::move(result), decoding_rounds_);
      return;
    }
    case dense: {
      auto result = decoding_->result();
      decoding_.reset();
      descent_.begin_at(std::move(result.ranges), result.level, decoding_rounds_);
      method_ = Method::walk;
      return;
    }
    case failed:
      decoding_.reset();
      method_ = Method::none;
      return look_again(State::probing, now, effects);
  }
}

void Session::on_searched(core::Instant now, Effects& effects) {
  const auto round = key_lookup_->first_round();
  while (auto found = key_lookup_->take_ours()) {
    for (auto& [ours, ahead] : *found) {
      if (ahead == Ahead::both) {
        pulls_.want({.wanted = {{ours.key, ours.key + '\0'}, {ours.hash}}, .round = round});
      }
      pushes_.offer({std::move(ours.key), ours.value_bytes, round});
    }
  }
  pump(now, effects);
}

void Session::ask_sought(core::Instant now, Effects& effects) {
  while (key_lookup_->in_flight() + merging_ < credit()) {
    // The peer drops a session that is silent while we search a large store.
    const bool is_silent = key_lookup_->is_reading() && awaited_ == 0 &&
                           now >= heard_at_ + core::limits::session_timeout / 4;
    const auto bytes = key_lookup_->expected_bytes(pull_size_.bytes());
    if (bytes == 0 ? !is_silent : !may_spend(bytes, now)) return;
    auto question = key_lookup_->take_question(++requests_, pull_size_.bytes());
    question.session = options_.id;
    pull_size_.on_begun(now);
    say(std::move(question), now, effects);
  }
}

core::Result<void> Session::on(SeekReply reply, core::Instant now, Effects& effects) {
  if (!key_lookup_) return core::fail(core::Errc::unexpected, "unrequested records");
  STARLING_TRY(key_lookup_->on_reply(reply));
  on_answer(now);
  std::size_t bytes = 0;
  for (const auto& one : reply.records) {
    bytes += size_of(one);
    // The peer has changed the key last, but it may have amended an older version than ours.
    if (!one.record.head.is_amended()) continue;
    pushes_.offer({.key = one.key,
                   .bytes = one.record.value.size(),
                   .round = key_lookup_->rounds(),
                   .theirs = one.record.head});
  }
  pull_size_.on_done(bytes, options_.round_trip, now);
  merge(std::move(reply.records), now, effects);
  pump(now, effects);
  return {};
}

}
