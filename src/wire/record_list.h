#pragma once
// The compact encoding of the records in rumours and repair batches. The specification is
// RecordList in schema/common.capnp.

#include <cstddef>
#include <span>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "ports/store.h"
#include "wire/intake.h"

namespace starling::wire {

// Encodes in two steps, so that keys and values are copied only once, into their message.
class RecordListEncoder {
 public:
  // `records` must outlive the encoder. The first stamp is encoded as its difference from `base`.
  RecordListEncoder(std::span<const ports::KeyedRecord> records, core::Stamp base);

  std::size_t size() const { return prefix_.size() + heads_.size() + body_bytes_; }
  // Writes size() bytes.
  void write(char* out) const;

 private:
  std::span<const ports::KeyedRecord> records_;
  std::vector<core::BytesView> keys_;  // As they are sent.
  core::Bytes prefix_;
  core::Bytes heads_;
  std::size_t body_bytes_ = 0;
};

// An upper bound of the encoded size that needs no hashing.
std::size_t record_list_bytes_max(std::span<const ports::KeyedRecord> records);

// Accepts any bytes. The result is meaningless if `intake` has a refusal afterwards.
std::vector<ports::KeyedRecord> decode_record_list(core::BytesView bytes, core::Stamp base,
                                                   Intake& intake);

}
