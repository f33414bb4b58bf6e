#pragma once
// Plans the undo of one key, in three passes over its parts: what it was and is, which type it
// would have without the selected changes, and the writes.

#include "history/undo_item.h"

namespace starling::history {

// What the passes have found so far. It consists of numbers, so that a cursor can carry its bytes.
struct KeySurvey {
  KeySummary then{};
  KeySummary now{};
  core::Hlc first_selected{};  // Zero: the key is not selected.
  core::Stamp newest{};
  TypeCount wanted{};
  std::uint64_t outcome = 0;  // The largest Outcome of an item.
};

void survey_key(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey);
void find_wanted_type(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey);
KeyPlan plan_key(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey);

}
