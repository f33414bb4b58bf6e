#include "wire/intake.h"

#include <algorithm>

#include "core/key.h"
#include "core/limits.h"

namespace starling::wire {
namespace {

using core::Errc;

// Allowance for small messages, which may take a little more.
constexpr std::size_t spare_bytes = 1024;

bool is_control(char byte) {
  const auto value = static_cast<unsigned char>(byte);
  return value < 0x20 || value == 0x7F;
}

bool is_graphic_ascii(char byte) { return byte > ' ' && byte < '\x7F'; }

// std::string stores strings up to this size without allocating.
constexpr std::size_t bytes_inside = 15;

}

Intake::Intake(std::size_t message_bytes)
    : allowance_{memory_per_byte * message_bytes + spare_bytes} {}

void Intake::refuse(Errc code, std::string_view why) {
  if (!refusal_) refusal_ = core::Error{code, std::string{why}};
}

void Intake::require(bool holds, std::string_view otherwise) {
  if (!holds) refuse(Errc::malformed, otherwise);
}

bool Intake::charge(std::size_t bytes) {
  if (bytes > allowance_)
    refuse(Errc::over_limit, "needs more than three times its size in memory");
  if (refusal_) return false;
  allowance_ -= bytes;
  return true;
}

std::size_t Intake::admit(std::size_t count, std::size_t max, std::size_t element_bytes,
                          std::string_view what) {
  if (count > max) refuse(Errc::over_limit, std::string{"too many "}.append(what));
  // `count` is at most `max` here, so the product cannot overflow.
  return !refusal_ && charge(count * element_bytes) ? count : 0;
}

// The terminator is not counted.
bool Intake::keep_string(std::size_t size) { return charge(size > bytes_inside ? size : 0); }

core::Bytes Intake::bytes(core::BytesView from, std::size_t max, std::string_view what) {
  if (from.size() > max) refuse(Errc::over_limit, std::string{what}.append(" too long"));
  return keep_string(from.size()) ? core::Bytes{from} : core::Bytes{};
}

std::string Intake::text(std::string_view from, std::size_t max, std::string_view what) {
  if (std::ranges::any_of(from.substr(0, max), is_control)) {
    refuse(Errc::malformed, std::string{what}.append(" contains a control character"));
  }
  return bytes(from, max, what);
}

std::string Intake::address(std::string_view from) {
  require(std::ranges::all_of(from.substr(0, core::limits::address_bytes_max), is_graphic_ascii),
          "address contains an unprintable character");
  return bytes(from, core::limits::address_bytes_max, "address");
}

core::Bytes Intake::key(core::BytesView from) {
  auto key = bytes(from, core::limits::encoded_key_bytes_max, "key");
  if (!refusal_) require(core::is_encoded_key(key), "not an encoded key");
  return key;
}

void Intake::check(const core::RecordHead& head) {
  require(head.expiry_ms <= core::limits::expiry_ms_max, "expiry out of range");
  require(bool{head.stamp.origin}, "a stamp without an origin");
}

void Intake::check(const core::Record& record) {
  check(record.head);
  if (const auto good = core::check_record(record); !good) require(false, good.error().detail);
}

core::Record Intake::record(core::BytesView from) {
  auto record = core::decode_record(from);
  if (!record) {
    refuse(Errc::malformed, record.error().detail);
    return {};
  }
  if (record->value.size() > core::limits::value_bytes_max)
    refuse(Errc::over_limit, "value too long");
  check(record->head);
  if (!keep_string(record->value.size())) return {};
  return *std::move(record);
}

core::RecordHead Intake::head(core::BytesView from) {
  const auto header = core::decode_record_header(from);
  if (!header) {
    refuse(Errc::malformed, header.error().detail);
    return {};
  }
  require(header->head.tombstone || header->is_bare, "a value where only a head is allowed");
  check(header->head);
  return header->head;
}

core::NodeId Intake::node_id(std::uint64_t from) {
  require(from != 0, "node id zero");
  return {from};
}

core::Cut Intake::cut(std::uint64_t from) {
  // end_of(cut) must not overflow.
  require(from <= core::Hlc::ms_max / 1000, "cut out of range");
  return {from};
}

}
