#pragma once
// Uses the ledger to decide whether a query can be answered exactly.

#include <optional>

#include "history/query.h"

namespace starling::history {

// Returns none if it can. Queries that list or count changes just report what is retained, so they
// accept any time range.
std::optional<QueryError> check_query(const Query& query, const Circumstances& node, Reach reach);

}
