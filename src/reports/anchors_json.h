#pragma once
// Formats anchors and evidence as JSON. See deploy/manual/operations/evidence.md for the file
// format.

#include <optional>
#include <string>
#include <vector>

#include "membership/roster.h"
#include "policy/anchors.h"
#include "policy/specification.h"

namespace starling::reports {

struct SignedAnchor {
  std::string text;
  core::Bytes public_key{};  // Both are empty where a later anchor vouches for this one.
  core::Bytes signature{};
};

// Returns the member whose current key has this hash, or null.
const membership::Contact* member_with_key(const membership::Roster& roster,
                                           const std::string& key);
std::string member_keys_json(const membership::Roster& roster);

// `followed` is the specification with an [anchors] section. If it is null, anchors are disabled
// and `hours` and `metrics` are ignored.
std::string anchors_json(const policy::Specification* followed, const policy::AnchoredHours& hours,
                         const policy::AnchorMetrics& metrics, const membership::Roster& roster,
                         core::Hlc now);

// {"hours": as in anchors_json, "signed": as in evidence, "signatures_left_out": N}, newest first.
std::string signed_hours_json(const policy::AnchoredHours& hours,
                              const std::vector<SignedAnchor>& signatures);

struct EvidenceHead {
  core::Space database;
  core::Bytes prefix;
  std::uint64_t first = 0;          // The number of leaves before the first that is shown.
  std::vector<core::Bytes> path{};  // The subtrees that cover all other leaves, from the left.
};

struct EvidenceItem {
  core::Space database;
  core::Bytes key;
  std::string_view type;
  core::Bytes element;
  core::Bytes inner;
  core::Bytes mask{};  // Empty: the next two are not shown.
  core::Bytes long_name{};
  core::Bytes value{};
};

// A summary that the witness adds to its evidence. The proof does not cover it.
struct EvidenceSummary {
  struct Change {
    EvidenceItem item;
    const char* kind;  // "changed", "removed" or "added".
    core::Cut after;
    std::optional<core::Cut> up_to;  // None: the present.
  };

  core::Cut hour;
  std::uint64_t items = 0;
  std::uint64_t with_value = 0;
  std::uint64_t changed = 0;  // Or removed.
  std::uint64_t added = 0;
  bool is_compared = true;        // False: the items could not be compared with the present.
  std::vector<Change> changes{};  // The first few.
};

// Each ends with a newline.
std::string evidence_line(const EvidenceSummary& summary);
std::string evidence_line(const EvidenceHead& head);
std::string evidence_line(const EvidenceItem& item);
std::string evidence_line(const char* type, const SignedAnchor& anchor);

}
