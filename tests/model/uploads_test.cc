// Do a satellite's stream entries and its own keys reach the members, if these write them under
// their own stamps? Random walks check the rules in upload_sender.cc and upload_receiver.cc. Each
// rule also has a walk that breaks a promise without it.

#include <doctest/doctest.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "model/upload_sender.h"
#include "model/walks.h"

namespace starling::model::uploads {
namespace {

enum class Broken {
  nothing,
  arrives,   // Each synced entry reaches the members, unless it is lost with the satellite's disk.
  once,      // No entry arrives twice without a failover or an accident.
  ordered,   // A member appends an entry only if it shows those before it in the outbox.
  equal,     // In the end, the members read what the satellite reads.
  restored,  // A new disk gets all that the members had.
  noticed,   // An old disk that the members can recognise writes no rows without an operator.
  unaided,   // No other disk needs an operator.
  quiet,     // When the writes have ended, so do the uploads.
};

// One random history, with at most one accident, and the first promise that it breaks.
class Walk {
 public:
  Walk(std::uint64_t seed, Variant variant)
      : prng_{seed},
        office_{prng_, prng_.chance(1, 5) ? 1U : 2U},
        receiver_{office_, prng_, variant},
        sender_{office_, receiver_, prng_, variant, pick({0, 0, 15, -15, -900})},
        // Most walks write only a part, so that its writes often cross.
        has_entries_{seed % 3 != 0},
        has_rows_{seed % 3 != 1} {}

  Broken run() {
    play();
    finish();
    return broken_;
  }

 private:
  static constexpr int events = 120;
  static constexpr int final_steps_max = 300;

  enum class Accident { new_disk, old_disk, office };

  struct Event {
    std::uint64_t weight;
    std::function<void()> happen;
  };

  // ---- events

  void play() {
    const Event kinds[] = {{300, [&] { write(); }},
                           {300, [&] { step(); }},
                           {90, [&] { link_and_step(); }},
                           {20, [&] { sender_.unlink(); }},
                           {30, [&] { sender_.deliver_late(); }},
                           {10, [&] { sender_.sync(); }},
                           {10, [&] { sender_.lose_power(); }},
                           {10, [&] { trim(); }},
                           {20, [&] { ask_operator(); }},
                           {4, [&] { write_at_office(); }},
                           {8, [&] { office_.restart(office_.any_member()); }},
                           {120, [&] { office_.send_one(); }},
                           {10, [&] { office_.sync(); }},
                           {10, [&] { settle_and_purge(); }},
                           {10, [&] { office_.make_stubs(office_.any_member()); }},
                           {8, [&] { office_.take_snapshot(); }},
                           {30, [&] { snapshot_ = snapshot_.value_or(sender_.synced()); }},
                           {12, [&] { have_accident(); }}};
    std::vector<std::uint64_t> sums;
    for (int count = 0; count < events && broken_ == Broken::nothing; ++count) {
      // The weights change now and then, so that long outages and bursts are common.
      if (count % 20 == 0) {
        sums.clear();
        std::uint64_t sum = 0;
        for (const auto& kind : kinds) sums.push_back(sum += kind.weight * pick({1U, 50U, 200U}));
      }
      ++office_.now_ms;
      kinds[std::ranges::upper_bound(sums, prng_.below(sums.back())) - sums.begin()].happen();
      judge();
    }
  }

  void write() {
    if (has_entries_ && (!has_rows_ || prng_.chance(1, 3))) return sender_.xadd(pick({0U, 0U, 1U}));
    const auto row = pick({Row::string, Row::header, Row::header, Row::a, Row::a, Row::b});
    if (prng_.chance(1, 5)) return sender_.write(row, std::nullopt);
    if (row != Row::header) return sender_.write(row, office_.now_ms);
    sender_.expire(prng_.chance(1, 4) ? 0 : sender_.now_ms() + pick({5U, 30U, 800U}));
  }

  // A member of an older release does not refuse that.
  void write_at_office() {
    if (has_rows_) office_.hset(office_.any_member(), std::to_underlying(pick({Row::a, Row::c})));
  }

  void step() {
    for (auto count = pick({1, 1, 3, 10}); count > 0; --count) step_once();
  }

  void step_once() {
    const auto* const upstream = sender_.upstream();
    const bool is_known = upstream && receiver_.document(*upstream).number > sender_.disk().number;
    const bool was_loading = sender_.disk().state == State::loading;
    const auto accepted = receiver_.numbers_of_rows.size();
    sender_.step();
    const bool has_written = receiver_.numbers_of_rows.size() > accepted;
    if (has_written && (is_known || must_stop_)) note(Broken::noticed);
    if (was_loading && sender_.disk().state != State::loading) judge_download(*upstream);
    judge();
  }

  void link_and_step() {
    const auto& member = office_.any_member();
    upstreams_.insert(member.id);
    sender_.link(member);
    step();
  }

  void settle_and_purge() {
    office_.settle();
    office_.purge(office_.any_member(), 0);
  }

  // A later accident may lose the trimmed entries, but only those that the office holds now.
  void trim() {
    if (!sender_.has_resumed()) return;
    for (const auto& outbox : sender_.disk().outboxes) {
      for (const auto& entry : outbox.entries) {
        if (entry.id <= outbox.delivered && copies_of(entry.order) > 0)
          trimmed_.insert(entry.order);
      }
    }
    sender_.trim();
  }

  void ask_operator() {
    if (sender_.disk().state != State::stopped) return;
    sender_.join_with_data();
    is_old_disk_ = must_stop_ = false;
  }

  void have_accident() {
    if (has_had_accident()) return;
    if (accident_ == Accident::new_disk) return replace_disk({.state = State::loading});
    if (accident_ == Accident::old_disk) return roll_back_satellite();
    office_.have_accident();
    // A limit: a member that is rolled back can lose entries whose position survives elsewhere.
    may_lose_entries_ = office_.has_had_accident() && office_.members.size() == 2 &&
                        receiver_.lacks_entry_before_document(office_.members.back());
  }

  void roll_back_satellite() {
    if (!snapshot_) return;
    if (has_rows_ && snapshot_->number == sender_.disk().number) return;  // It is not old yet.
    replace_disk(*snapshot_);
    is_old_disk_ = true;
    // Two limits: a member that lags cannot notice it, and a late upload can set the number back.
    if (prng_.chance(1, 2)) return;
    office_.sync();
    if (receiver_.document(office_.members.front()).is_late) return;
    must_stop_ = std::ranges::any_of(receiver_.numbers_of_rows,
                                     [&](auto number) { return number > snapshot_->number; });
  }

  void replace_disk(const Disk& disk) {
    sender_.replace_disk(disk);
    replaced_at_ = core::Hlc::from_ms(office_.now_ms);
    owed_.clear();
  }

  // ---- promises

  void judge() {
    for (const auto& outbox : sender_.synced().outboxes) {
      for (const auto& entry : outbox.entries) owed_.insert(entry.order);
    }
    for (; judged_copies_ < receiver_.copies.size(); ++judged_copies_) {
      if (!office_.has_had_accident()) judge_order(receiver_.copies[judged_copies_]);
    }
    if (sender_.disk().state != State::stopped) return;
    if (!is_old_disk_) note(Broken::unaided);
    must_stop_ = true;
  }

  // A member shows each writer's entries in their order, as soon as it has them without a gap.
  void judge_order(const Receiver::Copy& appended) {
    const auto& member = *std::ranges::find(office_.members, appended.stamp.origin, &Member::id);
    for (const auto& entry : sender_.disk().outboxes[appended.stream].entries) {
      if (entry.order >= appended.order || trimmed_.contains(entry.order)) continue;
      const bool is_shown = std::ranges::any_of(receiver_.copies, [&](const auto& copy) {
        return copy.order == entry.order && copy.stamp < appended.stamp &&
               Receiver::holds(member, copy) && !receiver_.lacks_entry_before(member, copy.stamp);
      });
      if (!is_shown) note(Broken::ordered);
    }
  }

  void judge_download(const Member& upstream) {
    for (const auto& [key, record] : office_.history) {
      const auto made = record.head.made().hlc;
      if (key.name != Name::string && key.name != Name::hash) continue;
      if (made <= upstream.synced || made > replaced_at_) continue;
      if (!upstream.store.successor_of(key, record)) note(Broken::restored);
    }
    const auto& disk = sender_.disk();
    const auto rows = disk.fields.size() + (disk.string ? 1 : 0);
    if (rows != receiver_.rows(upstream).size()) note(Broken::restored);
  }

  // The link stays, because a new one could make up for a missing rule.
  void finish() {
    while (sender_.deliver_late()) judge();
    for (int steps = 0, idle_steps = 0; idle_steps < 3; ++steps) {
      if (steps == final_steps_max) note(Broken::quiet);
      if (broken_ != Broken::nothing) return;
      office_.settle();
      ask_operator();
      sender_.deliver_late();
      sender_.upstream() ? step_once() : link_and_step();
      idle_steps = sender_.is_idle() ? idle_steps + 1 : 0;
    }
    office_.settle();

    // Rows that have expired on either side do not count.
    const auto unexpired = [now_ms = std::max(office_.now_ms, sender_.now_ms())](Rows rows) {
      std::erase_if(rows, [&](auto& row) { return crdt::is_over(row.second.expiry_ms, now_ms); });
      return rows;
    };
    for (const auto& member : office_.members) {
      if (unexpired(receiver_.rows(member)) != unexpired(sender_.rows())) note(Broken::equal);
    }
    for (const auto order : owed_) {
      const auto count = copies_of(order);
      const bool may_be_lost = may_lose_entries_ || trimmed_.contains(order);
      if (count == 0 && !may_be_lost) note(Broken::arrives);
      if (count > office_.members.size() && upstreams_.size() == 1 && !has_had_accident()) {
        note(Broken::once);
      }
    }
  }

  // On all members together.
  std::size_t copies_of(std::uint64_t order) const {
    std::size_t count = 0;
    for (const auto& copy : receiver_.copies) {
      for (const auto& member : office_.members) {
        if (copy.order == order && Receiver::holds(member, copy)) ++count;
      }
    }
    return count;
  }

  bool has_had_accident() const { return office_.has_had_accident() || replaced_at_; }

  void note(Broken broken) {
    if (broken_ == Broken::nothing) broken_ = broken;
  }

  template <typename Choice>
  Choice pick(std::initializer_list<Choice> choices) {
    return choices.begin()[prng_.below(choices.size())];
  }

  core::Prng prng_;
  Office office_;
  Receiver receiver_;
  Sender sender_;
  bool has_entries_;
  bool has_rows_;
  Accident accident_ = pick({Accident::new_disk, Accident::old_disk, Accident::old_disk,
                             Accident::office, Accident::office});
  std::optional<Disk> snapshot_;
  std::optional<core::Hlc> replaced_at_;
  bool is_old_disk_ = false;
  bool must_stop_ = false;  // The old disk was recognised, or every member can recognise it.
  bool may_lose_entries_ = false;
  std::set<core::NodeId> upstreams_;
  std::set<std::uint64_t> owed_;  // Orders.
  std::set<std::uint64_t> trimmed_;
  std::size_t judged_copies_ = 0;
  Broken broken_ = Broken::nothing;
};

TEST_CASE("uploads: all promises hold in random walks") {
  for (const auto seed : seeds_of_walks(20'000)) {
    CAPTURE(seed);
    REQUIRE(Walk{seed, Variant::none}.run() == Broken::nothing);
  }
}

TEST_CASE("uploads: a random walk breaks a promise if a rule is missing") {
  struct Case {
    Variant variant;
    Broken promise;
    std::uint64_t seed;
  };
  using enum Variant;
  using enum Broken;
  const Case cases[] = {
      {runs_calls_of_old_link, once, 50},
      {writes_position_separately, once, 2},
      {advances_refused_stream, arrives, 4},
      {returns_any_position, arrives, 61},
      {returns_any_position, ordered, 20},
      {copies_stored_positions, arrives, 3520},
      {believes_unknown_position, arrives, 52},
      {repeats_entry_ids, arrives, 89},
      {sends_unsynced_entries, once, 2},
      {trims_at_reply, arrives, 37},
      {keeps_delivery_mark, arrives, 2333},
      {forgets_unanswered_rows, equal, 69},
      {sends_header_only_if_changed, equal, 11},
      {ignores_count, equal, 251},
      {counts_expired_key, quiet, 21},
      {lists_longest_expiry, equal, 3723},
      {ignores_new_process, equal, 17},
      {ignores_other_writers, equal, 57},
      {takes_cursor_after_comparison, equal, 4421},
      {resumes_at_former_member, equal, 22244},
      {starts_empty, restored, 33},
      {loads_as_of_admission, restored, 140},
      {sends_unsynced_number, unaided, 2},
      {checks_number_only_at_resume, noticed, 1796},
      {checks_number_only_at_upload, noticed, 347},
      {numbers_only_rows, noticed, 1286},
      {forgets_stop, noticed, 9366},
      {continues_stored_number, unaided, 5049},
  };
  for (const auto& one : cases) {
    CAPTURE(one.variant);
    // A change of the model changes all walks. The search then goes on, and reports the new seed.
    const auto last = one.seed + 100'000;
    auto seed = one.seed;
    while (seed < last && Walk{seed, one.variant}.run() != one.promise) ++seed;
    CHECK(seed < last);
    WARN(seed == one.seed);
    CHECK(Walk{seed, none}.run() == nothing);
  }
}

}
}
