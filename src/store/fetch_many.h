#pragma once
// Reads the records for a list of keys. Implements the FetchRecords effect.

#include <cstddef>
#include <utility>
#include <vector>

#include "ports/store.h"
#include "store/limits.h"

namespace starling::store {

// Blocks. Reads values up to `bytes_max`, and always those of the first keys. For the remaining
// keys it reads only the heads (ReadResult::bytes_left_out). A short list is read completely.
core::Result<std::vector<std::pair<core::Bytes, ports::ReadResult>>> fetch_many(
    const ports::Store& store, const std::vector<core::Bytes>& keys, ports::Want want,
    std::size_t bytes_max = limits::fetch_bytes_max);

}
