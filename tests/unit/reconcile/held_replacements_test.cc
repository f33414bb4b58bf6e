#include "reconcile/initiator/held_replacements.h"

#include <doctest/doctest.h>

#include <algorithm>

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

}
}
