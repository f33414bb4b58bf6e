#pragma once
// Derives codes from the sentences of a 0.4.0 daemon, which sends none. No other code may decide
// by the wording of Starling's messages.
//
// Two sentences of the current release also come here, because their formats have no space for a
// code: the failure of a comparison that another member ran, and the error reply to a write over a
// damaged record.

#include <string>

#include "api/fields.h"
#include "api/reasons.h"

namespace starling::api {

// The code is `other` if the sentence is not recognised.
CodedText from_legacy_text(const std::string& text);

// The code in a report, or else the one that the text beside it implies.
inline Code<Reason> code_or_legacy(const Omittable<Code<Reason>>& sent, const std::string& text) {
  return sent ? *sent : from_legacy_text(text).code;
}

}
