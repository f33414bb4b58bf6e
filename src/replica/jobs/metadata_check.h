#pragma once
// Checks key metadata for `starling node verify` by counting each key's stored elements. It detects
// metadata entries with a wrong count, and keys whose entry is missing.
//
//   list some entries ─▶ list and count their elements ─▶ list the entries again ─▶ report
//
// A key whose entry has changed between the two listings is skipped.

#include <memory>

#include "core/range.h"
#include "replica/jobs/scrub.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"

namespace starling::replica {

// Checks the first keys of `range`, which is a core::metadata_of(). `repairs`: wrong keys are
// counted again. The check ends, and `done` does not run, when the returned handle is dropped.
[[nodiscard]] std::shared_ptr<void> check_metadata(Storage& storage, Clock& clock,
                                                   core::Range range, bool repairs,
                                                   Scrub::OnVerified done);

}
