// Each rule of core/guards.h matters: without it, some history breaks a promise. histories.h has
// one history for each rule. `starling_model_test -tc='find*' --no-skip` searches for
// missing ones. STARLING_MODEL_GUARD and STARLING_MODEL_PLAY limit the search to one rule or one
// play, by number.

#include "support/guards.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <set>

#include "model/histories.h"
#include "model/plays.h"
#include "model/walks.h"

namespace starling::model::guards_test {
namespace {

using core::Guard;

// `value_hash` concerns a single node and is tested by the simulator. So are the rules about keys
// and greetings: they say who is heard, not what is kept. `horizon_settles` concerns the model of
// keys with elements. The rules for replacements have unit tests of the node. For the others, no
// search has found a history that needs them.
const std::set<Guard> not_told{
    Guard::value_hash, Guard::session_members, Guard::same_horizon, Guard::loss_is_behind,
    Guard::joiner_is_behind, Guard::forgotten_stay, Guard::newest_key, Guard::other_key_refused,
    Guard::forgotten_refused, Guard::overlap_is_copy, Guard::horizon_roster,
    Guard::forgotten_unheard, Guard::own_key_is_copy, Guard::only_overlap_is_copy,
    Guard::horizon_settles, Guard::unvouched_members, Guard::replacement_last,
    Guard::replacement_no_gap, Guard::replacement_held,
    // The model commits a roster in one step. See tests/unit/stability/stability_test.cc.
    Guard::wait_for_others,
    // one_key_test.cc has these.
    Guard::longest_generation, Guard::new_generation, Guard::reuse_removes_ttl,
    Guard::share_per_generation, Guard::expire_all, Guard::delete_leaves_ttl, Guard::ended_stay,
    Guard::late_writes_journaled, Guard::no_late_rumours, Guard::increment_copies_ttl,
    Guard::expire_of_number, Guard::merge_reinstates_ttl, Guard::write_reinstates_ttl,
    // returns_test.cc has these.
    Guard::unseen_successor, Guard::predecessor_in_time, Guard::purged_persist,
    Guard::unseen_keeps_ttl, Guard::unseen_element_ends,
    // stubs_test.cc has these.
    Guard::stub_has_ended, Guard::revived_stub_goes, Guard::revived_stub_tombstone,
    Guard::late_write_stays_whole, Guard::amended_stays_whole, Guard::stub_keeps_stored_value,
    // counters_test.cc has this.
    Guard::purged_share_ends,
    // coverage_test.cc and coalescing_test.cc have these.
    Guard::successor_has_value, Guard::successor_before_base, Guard::held_after_successors,
    Guard::cover_without_refusal, Guard::cover_first_cut, Guard::cover_after_removal,
    Guard::frontier_successors,
    // tests/sim/votes_test.cc has these.
    Guard::voters_named, Guard::persons_first, Guard::one_vote_per_number,
    Guard::under_signed_lists, Guard::ballot_durable, Guard::decision_durable,
    // See queues_test.cc, here and in tests/sim.
    Guard::id_on_arrival, Guard::count_keeps_ids, Guard::entry_waits, Guard::late_entry_waits,
    Guard::frontier_ends_wait, Guard::silence_ends_wait, Guard::trim_leaves_floor,
    // See tests/unit/node/satellites_test.cc.
    Guard::removal_waits, Guard::removal_after_base, Guard::placeholder_waits,
    Guard::ttl_leaves_last, Guard::ttl_stays_for_kept, Guard::upstream_horizon,
    Guard::horizon_is_saved, Guard::kept_compared_again, Guard::gap_compared,
    Guard::absent_compared, Guard::shares_replaced,
    // See tests/unit/node/uploads_test.cc.
    Guard::upload_synced, Guard::old_upload_first, Guard::receipt_waits, Guard::position_known,
    Guard::download_complete, Guard::old_disk_stops, Guard::overwrites_compared,
    Guard::sizes_compared,
    // See past_test.cc.
    Guard::row_of_delete, Guard::row_of_late_loser, Guard::row_of_dead_arrival, Guard::row_of_swept,
    Guard::row_of_ended, Guard::row_of_purged_ttl, Guard::trace_of_base, Guard::past_shares_joined,
    Guard::step_in_ledger, Guard::row_of_other_member, Guard::row_before_creation,
    Guard::undo_ttl_of_recreated, Guard::undo_takes_ended, Guard::undo_ttl_of_shares};

std::string broken_without(Guard guard, const Bounds& bounds, const std::vector<Action>& way) {
  core::left_out = guard;
  auto broken = replay(bounds, way);
  core::left_out = Guard::none;
  return broken;
}

TEST_CASE("each history breaks a promise without its guard, and none with it") {
  for (const auto& history : histories()) {
    INFO(history.name);
    const auto broken = broken_without(history.guard, history.bounds, history.way);
    std::printf("%s: %s\n", history.name.data(), broken.c_str());
    CHECK_FALSE(broken.empty());
    const auto kept = replay(history.bounds, history.way);
    CHECK_MESSAGE(kept.empty(), tell(history.bounds, history.way));
  }
}

TEST_CASE("each guard has its history") {
  const auto all = histories();
  for (int i = 1; i < static_cast<int>(Guard::last_of_them); ++i) {
    const auto guard = static_cast<Guard>(i);
    const bool is_told = std::ranges::contains(all, guard, &History::guard);
    CHECK_MESSAGE(is_told != not_told.contains(guard), "guard ", i);
  }
}

// ---- search for missing histories --------------------------------------------------------------

constexpr std::uint64_t walks = 100'000;
constexpr int steps = 80;

// Prints a history in the form used by histories.h.
void print_history(Guard guard, const Play& play, const std::vector<Action>& way) {
  std::printf("// guard %d, play \"%s\"\n{", static_cast<int>(guard), play.name.data());
  const Cluster cluster{1, 1};
  for (const auto action : way) {
    auto text = cluster.show(action);
    std::ranges::replace(text, ' ', ',');
    std::printf("{%s},", text.c_str());
  }
  std::printf("}\n");
  std::fflush(stdout);
}

bool find_history(Guard guard) {
  for (std::uint64_t seed = 1; seed <= walks; ++seed) {
    for (const auto& play : plays) {
      if (!is_wanted("STARLING_MODEL_PLAY", static_cast<int>(&play - plays.data()))) continue;
      auto bounds = play.bounds;
      bounds.is_coarse = true;
      core::left_out = guard;
      const auto outcome = walk(bounds, seed, steps);
      if (!outcome.broken.empty()) {
        const auto way = shorten(bounds, outcome.way);
        core::left_out = Guard::none;
        if (replay(bounds, way).empty()) {
          print_history(guard, play, way);
          return true;
        }
      }
      core::left_out = Guard::none;
    }
  }
  return false;
}

TEST_CASE("find a history for each guard that has none" * doctest::skip()) {
  const auto all = histories();
  for (int i = 1; i < static_cast<int>(Guard::last_of_them); ++i) {
    const auto guard = static_cast<Guard>(i);
    if (not_told.contains(guard) || std::ranges::contains(all, guard, &History::guard)) continue;
    if (!is_wanted("STARLING_MODEL_GUARD", i)) continue;
    if (!find_history(guard)) std::printf("guard %d: none found\n", i);
  }
}

}
}
