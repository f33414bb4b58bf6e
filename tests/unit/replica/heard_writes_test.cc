#include "replica/state/heard_writes.h"

#include <doctest/doctest.h>

#include "core/record.h"

namespace starling::replica::heard_writes_test {
namespace {

constexpr core::NodeId us{1};
constexpr core::NodeId writer{2};

struct Heard {
  Heard() {
    members.add({.id = us});
    members.add({.id = writer});
    stability.set_membership_history(members);
  }
  void forget_writer() {
    members.add({.id = writer, .until = {}});
    stability.set_membership_history(members);
  }
  std::uint64_t bound() const { return heard.bound_of(writer).value; }

  stability::MembershipHistory members;
  stability::Stability stability{us, {}, {}};
  HeardWrites heard{us, stability, {}};
};

TEST_CASE_FIXTURE(Heard, "a chain begins after the last gap or refusal, and raises no bound") {
  heard.on_arrived(writer, {{}, {10}});
  heard.on_arrived(writer, {{10}, {20}});
  CHECK(heard.has_chain_since(writer, {}));
  CHECK(bound() == 0);

  heard.on_arrived(writer, {{30}, {40}});
  CHECK_FALSE(heard.has_chain_since(writer, {29}));
  CHECK(heard.has_chain_since(writer, {30}));

  heard.on_refused(writer, {{30}, {40}});
  CHECK_FALSE(heard.has_chain_since(writer, {39}));
  CHECK(heard.has_chain_since(writer, {40}));

  forget_writer();
  CHECK_FALSE(heard.has_chain_since(writer, {40}));
}

TEST_CASE_FIXTURE(Heard, "elements beyond a gap are dots, and the bound outlives a restart") {
  heard.on_element(7, {{10}, writer});
  heard.on_span(writer, {{}, {10}});
  const auto saved = heard.take_unsaved().value();
  heard.drop_dots();
  CHECK_FALSE(heard.has_dots());

  heard.on_element(7, {{30}, writer});
  heard.on_span(writer, {{20}, {30}});
  heard.drop_dots();
  CHECK_FALSE(heard.take_unsaved().has_value());
  CHECK(heard.gaps(8) == std::vector{core::Stamp{{10}, writer}});
  CHECK(heard.dots_of(7).size() == 1);
  CHECK(heard.dots_of(6).empty());
  CHECK(HeardWrites{us, stability, saved}.up_to(writer) == core::Hlc{10});
}

TEST_CASE_FIXTURE(Heard, "rumours that have overtaken others count when the gap closes") {
  heard.on_span(writer, {{30}, {40}});
  heard.on_span(writer, {{10}, {20}});
  CHECK(bound() == 0);
  heard.on_span(writer, {{}, {10}});
  CHECK(bound() == 20);
  heard.on_proven({{30}, writer});
  CHECK(bound() == 40);
  CHECK_FALSE(heard.has_gaps());
}

TEST_CASE_FIXTURE(Heard, "skipped versions count when their successors have arrived") {
  heard.on_span(writer, {.follows = {}, .newest = {10}, .successors = {25}});
  heard.on_span(writer, {{10}, {20}});
  CHECK(bound() == 0);
  heard.on_span(writer, {{20}, {30}});
  CHECK(bound() == 30);
}

TEST_CASE_FIXTURE(Heard, "forgetting a writer neither loses its bound nor closes its gap") {
  heard.on_stored({core::end_of({9}), writer});
  stability.on_equal(writer, {5}, {});
  heard.on_frontiers();
  forget_writer();
  stability.on_own_cut({20});
  CHECK(bound() == core::end_of({5}).value);
  CHECK(heard.has_gaps());
}

TEST_CASE_FIXTURE(Heard, "under a new id, saved bounds count only for former members") {
  heard.on_span(writer, {{}, {10}});
  const HeardWrites renewed{{3}, stability, heard.take_unsaved().value(), {50}};
  CHECK(renewed.bound_of(writer) == core::Hlc{});
  members.add({.id = us, .until = {}});
  forget_writer();
  CHECK(renewed.bound_of(writer) == core::Hlc{10});
  CHECK(renewed.bound_of(us) == core::Hlc{50});
}

TEST_CASE_FIXTURE(Heard, "an inherited bound ends before a rescued write") {
  heard.on_span(writer, {{}, {40}});
  forget_writer();
  stability.set_horizon({25});
  HeardWrites renewed{{3}, stability, heard.take_unsaved().value(), {50}};
  CHECK(renewed.bound_of(writer) == core::Hlc{40});
  CHECK(renewed.bound_for_peers(writer) == core::Hlc{});

  CHECK(renewed.on_rescued({{20}, writer}));
  CHECK_FALSE(renewed.on_rescued({{22}, writer}));
  CHECK(renewed.has_gaps());
  stability.declare_complete({25});
  const HeardWrites restarted{{3}, stability, renewed.take_unsaved().value(), {60}};
  CHECK(restarted.bound_for_peers(writer) == core::Hlc{19});
}

TEST_CASE_FIXTURE(Heard, "an inherited bound ends where records from the future were set aside") {
  heard.on_span(writer, {{}, {900}});
  forget_writer();
  const HeardWrites renewed{{3}, stability, heard.take_unsaved().value(), {50}};
  CHECK(renewed.bound_of(writer) == core::Hlc{50});
}

TEST_CASE("a dot stands for one write, also after it was stored or joined") {
  core::Record record{{.stamp = {{50}, us}, .tombstone = true}};
  core::add_dot(record.context, {{30}, writer});
  core::add_dot(record.context, {{10}, writer});
  record = core::decode_record(core::encode_record(record)).value();
  CHECK(core::has_seen(record, {{10}, writer}));
  CHECK(core::has_seen(record, {{30}, writer}));
  CHECK_FALSE(core::has_seen(record, {{20}, writer}));
  record.context = core::join(record, {});
  CHECK_FALSE(core::has_seen(record, {{20}, writer}));
}

}
}
