#pragma once
// Converts the records of release 0.1 (store formats up to 8), which had no generations: the base
// record of a key held its TTL. Each key is converted from its own records and the horizon, without
// the clock. So equal stores stay equal.
//
//   what the base record had ended for good     is dropped
//   what began after the key's expiry           gets generation 2, without a TTL
//   everything else                             gets generation 1, with the TTL of the base record
//
// Increments do not get the generation of their string or value. A host that has missed a SET would
// give them another place, and they would count twice.

#include <cstdint>
#include <functional>

#include "core/result.h"
#include "ports/store.h"

namespace starling::store {

constexpr bool is_former_format(core::BytesView format) {
  return format == "6" || format == "7" || format == "8";
}
// The value of Meta::conversion that asks for a conversion.
inline constexpr core::BytesView conversion_from_start = "0";

// Blocks. Does nothing unless Meta::conversion asks for it. Each batch notes how far it has come,
// so it goes on after a crash. `progress` gets the number of records that it has looked at.
core::Result<void> convert_store(ports::Store& store,
                                 const std::function<void(std::uint64_t)>& progress);

// Whether release 0.1 can have stored an element or share under this key.
bool is_former_element(core::BytesView key);
// Converts an entry of the rescue list or the conflict journal.
void convert_kept_record(core::Bytes& key, core::Record& record);

}
