#pragma once
// Plans the undo of one key in three passes over its parts. The first finds the key's past and
// current state, the second chooses its resulting type and TTL, and the third plans the writes.

#include "history/undo_item.h"

namespace starling::history {

// What the passes have found so far. It consists of numbers, so that a cursor can carry its bytes.
struct KeySurvey {
  KeySummary then{};
  KeySummary now{};
  core::Stamp newest{};
  Expiries expiries{};                     // Of the elements.
  crdt::Type wanted = crdt::Type::none;    // The type after the undo.
  crdt::Type standing = crdt::Type::none;  // That of the items which exist before and after it.
  Outcome outcome = Outcome::unchanged;    // The largest one of an item.
  std::uint8_t is_selected = 0;
  std::uint8_t needs_ttl = 0;
  std::uint8_t has_uploads = 0;
  std::uint8_t has_outlived_ttl = 0;
  std::uint8_t is_refilled = 0;

  // Cursors come from clients, so they must be validated.
  bool is_valid() const {
    return std::max({then.type(), now.type(), wanted, standing}) <= crdt::Type::stream &&
           outcome <= Outcome::not_kept;
  }
};

// The three passes. Each one gets all parts of the key before the next one begins.
void survey_key(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey);
void survey_result(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey);
KeyPlan plan_key(const KeyPart& part, const UndoTerms& terms, KeySurvey& survey);

}
