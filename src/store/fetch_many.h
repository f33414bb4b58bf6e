#pragma once
// Reads the records of many keys, as the driver does for a FetchRecords.

#include <cstddef>
#include <utility>
#include <vector>

#include "ports/store.h"
#include "store/limits.h"

namespace starling::store {

// Blocks. Values are read up to `bytes_max`, and always those of the first keys; of the others only
// the heads (ReadResult::bytes_left_out). Few keys are read completely.
core::Result<std::vector<std::pair<core::Bytes, ports::ReadResult>>> fetch_many(
    const ports::Store& store, const std::vector<core::Bytes>& keys, ports::Want want,
    std::size_t bytes_max = limits::fetch_bytes_max);

}
