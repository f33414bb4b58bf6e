#include "replica/state/heard_writes.h"

#include <doctest/doctest.h>

#include "core/record.h"

namespace starling::replica::heard_writes_test {
namespace {

constexpr core::NodeId us{1};
constexpr core::NodeId writer{2};

TEST_CASE("elements beyond a gap are dots, and the bound before it outlives a restart") {
  stability::MembershipHistory members;
  members.add({.id = us});
  members.add({.id = writer});
  stability::Stability stability{us, {}, {}};
  stability.set_membership_history(members);
  HeardWrites heard{us, stability, {}};
  heard.on_element(7, {{10}, writer});
  heard.on_forwarded(writer, {}, {10});
  const auto saved = heard.settle().value();
  CHECK_FALSE(heard.has_dots());

  heard.on_element(7, {{30}, writer});
  heard.on_forwarded(writer, {20}, {30});
  CHECK_FALSE(heard.settle().has_value());
  CHECK(heard.up_to(writer) == core::Hlc{10});
  CHECK(heard.dots_of(7).size() == 1);
  CHECK(heard.dots_of(6).empty());
  CHECK(HeardWrites{us, stability, saved}.up_to(writer) == core::Hlc{10});
  CHECK(HeardWrites{{3}, stability, saved}.up_to(writer) == core::Hlc{});

  HeardWrites overtaken{us, stability, {}};
  overtaken.begin_merge({{20}, writer});
  overtaken.on_rumours_taken(writer, {30}, {});
  CHECK(overtaken.up_to(writer) == core::Hlc{19});
  overtaken.end_merge({{20}, writer});
  CHECK(overtaken.up_to(writer) == core::Hlc{30});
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
