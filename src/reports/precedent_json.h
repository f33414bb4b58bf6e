#pragma once
// JSON for conflict rules (policy/precedent.h), both in storage and in `starling conflicts rules`.
// Field names must not change.

#include <optional>
#include <string>
#include <string_view>

#include "node/api/status.h"
#include "policy/documents.h"
#include "ports/store.h"

namespace starling::reports {

// Returns nullopt if the text is not in the format of precedent_text().
std::optional<policy::Precedent> parse_precedent(std::string_view text);
std::string precedent_text(const policy::Precedent& precedent);

std::optional<policy::Verdict> parse_verdict(std::string_view text);
std::string verdict_text(const policy::Verdict& verdict);
// The rules that would have given `chosen`, or a delete, in this conflict, the most specific first:
// "union", "merge-json", "max", "min", or "prefer" with the id of a node.
policy::Verdict verdict_on(const ports::Kept& conflict, const std::optional<core::Bytes>& chosen);

// All conflict rules, plus suggestions based on how operators resolved earlier conflicts.
std::string precedents_json(const policy::Documents& documents, const node::Status& status,
                            std::uint64_t now_ms);

}
