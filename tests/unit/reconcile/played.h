#pragma once
// A session over a small store; the test plays the peer.

#include <doctest/doctest.h>

#include <utility>
#include <vector>

#include "reconcile/initiator/session.h"
#include "unit/reconcile/fixture.h"

namespace starling::testing {

inline constexpr core::NodeId peer{9};

struct Played {
  explicit Played(std::uint64_t records = 3) : Played{numbered_records(records)} {}
  // The index leaves out the dead records up to `passed`.
  explicit Played(const Records& records, core::Hlc passed = {})
      : ours{records, 0, passed},
        session{{.id = {5}, .peer = peer, .cut = ours.basis().cut},
                {ours.index(), local_state, present_cut, nullptr},
                core::Prng{3}} {}

  void start() { session.start(noon, effects); }
  core::Result<void> hear(reconcile::Message message, core::Instant now = noon) {
    effects.clear();
    return session.on_message(std::move(message), now, effects);
  }
  void answer_probe(reconcile::Verdict verdict) {
    REQUIRE(hear(reconcile::ProbeReply{
        .session = {5}, .verdict = verdict, .newest_cut = ours.index().newest_cut()}));
  }
  // The peer lists the whole key space as `items`; then our own listing is answered.
  void answer_list(std::vector<reconcile::Item> items) {
    const auto question = sent<reconcile::Descend>(effects).at(0);
    REQUIRE(hear(reconcile::DescendReply{.request = question.request,
                                         .lists = {{core::all_keys(), std::move(items)}}}));
    serve();
  }
  void serve() {
    const auto lists = only<reconcile::List>(effects);
    effects.clear();
    for (const auto& list : lists) {
      auto listing = ours.side.list(list.range, list.options);
      list.done(noon, effects, listing);
    }
  }
  reconcile::Ended ended() const {
    const auto all = only<reconcile::Ended>(effects);
    REQUIRE(all.size() == 1);
    return all[0];
  }

  Filled ours;
  reconcile::LocalState local_state{.is_ready = true};
  reconcile::Effects effects;
  core::Cut present_cut;
  reconcile::Session session;
};

// 500 is above the stamp of key 0 and below those of keys 1 and 2 (fixture.h).
inline constexpr core::Hlc horizon = core::Hlc{core::Hlc::from_ms(1).value + 500};

inline reconcile::ProbeReply differ(bool is_current) {
  return {.session = {5},
          .verdict = reconcile::Verdict::differ,
          .horizon = horizon,
          .is_current = is_current};
}

}
