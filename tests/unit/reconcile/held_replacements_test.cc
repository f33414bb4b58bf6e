#include "reconcile/initiator/held_replacements.h"

#include <doctest/doctest.h>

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
  }
}

}
}
