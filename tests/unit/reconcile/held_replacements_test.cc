#include "reconcile/initiator/held_replacements.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>

#include "core/key.h"

namespace starling::reconcile::held_replacements_test {
namespace {

TEST_CASE("a replacement that is newer than the present cut is left to the next session") {
  constexpr core::Cut made{100};
  const core::Stamp amended{core::end_of(made), {1}};
  const core::RecordHead head{.stamp = {{amended.hlc.value - 1}, amended.origin},
                              .tombstone = true,
                              .kind = core::ChangeKind::replacement,
                              .amended = amended};
  for (const auto present : {made, core::Cut{99}}) {
    HeldReplacements held;
    HeldReplacements::Records records{{core::encode_key("set"), {head}}};
    held.hold_back(records, HeldReplacements::Side::theirs, present);
    CHECK(records.empty());
    CHECK(held.is_empty() == (present < made));
    CHECK(held.has_left_any() == (present < made));
    held.begin_check(true);
    const auto is_checked = [&](const core::Bytes& key) {
      return std::ranges::any_of(held.ranges_to_check(),
                                 [&](const core::Range& range) { return range.contains(key); });
    };
    const auto member_of = [](core::BytesView key) {
      return core::encode_element(core::encode_key(key), core::Kind::member, "a");
    };
    CHECK(is_checked(core::encode_key("set")));
    CHECK(is_checked(member_of("set")) == (present == made));
    CHECK_FALSE(is_checked(member_of("set2")));
  }
}

TEST_CASE("a replacement that the second walk finds waits for a third one") {
  constexpr auto side = HeldReplacements::Side::theirs;
  HeldReplacements held;
  const auto fetch = [&](std::initializer_list<std::uint64_t> seconds, core::Cut present) {
    HeldReplacements::Records records;
    for (const auto second : seconds) {
      const core::RecordHead head{.tombstone = true,
                                  .kind = core::ChangeKind::replacement,
                                  .amended = {core::end_of(core::Cut{second}), {1}}};
      records.push_back({core::encode_key(std::to_string(second)), {head}});
    }
    held.hold_back(records, side, present);
    CHECK(records.empty());
  };
  const auto releases_only = [&](core::BytesView key) {
    const auto batch = held.release(side);
    return batch.size() == 1 && batch[0].key == core::encode_key(key) && !held.has_due();
  };
  fetch({97}, {100});
  CHECK(held.begin_check(false) == core::Cut{100});
  fetch({97, 100, 101}, {102});
  CHECK(releases_only("97"));
  CHECK(held.begin_check(true) == core::Cut{102});
  fetch({99, 100, 101}, {104});
  CHECK(releases_only("100"));
  CHECK(held.is_empty());
  CHECK_FALSE(held.has_left_any());
}

}
}
