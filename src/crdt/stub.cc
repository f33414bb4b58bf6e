#include "crdt/stub.h"

#include <algorithm>

#include "core/guards.h"
#include "core/little_endian.h"
#include "core/prng.h"
#include "crdt/generations.h"
#include "merkle/hash.h"

namespace starling::crdt {
namespace {

// The head's hash is of the missing value, so a stub needs a checksum of its own.
core::Bytes stub_checksum(const core::RecordHead& head, core::BytesView kept) {
  const auto checksum = core::mix(head.value_hash ^ merkle::value_hash(kept));
  return core::little_endian(checksum).substr(0, stub_checksum_bytes);
}

// Members of sets are names, and a share must be whole to be joined.
bool can_have_payload(const core::ElementKey& key) {
  using enum core::Kind;
  return key.suffix.empty() && (key.kind == field || key.kind == item || key.kind == entry);
}

}

bool is_element_stub(const core::RecordHead& head, core::BytesView value) {
  if (head.tombstone || !has_stub_mark(value)) return false;
  const auto kept = value.substr(0, value.size() - stub_checksum_bytes);
  return value.substr(kept.size()) == stub_checksum(head, kept);
}

bool is_stub(core::BytesView key, const core::Record& record) {
  if (record.is_bare) return false;
  if (!core::is_element(key)) return is_string_stub(record.head, record.value.size());
  return is_element_stub(record.head, record.value) && can_have_payload(core::split_element(key));
}

bool is_placeholder(core::BytesView key, const core::RecordHead& head) {
  if (head != placeholder_for(head)) return false;
  return core::is_element(key) && core::split_element(key).suffix.empty();
}

bool is_placeholder_for(core::BytesView key, const core::RecordHead& tombstone,
                        const core::RecordHead& element) {
  if (!tombstone.tombstone || element.tombstone || tombstone.stamp != element.stamp) return false;
  return core::is_element(key) && core::split_element(key).suffix.empty();
}

bool has_droppable_value(core::BytesView key, const core::RecordHead& head,
                         std::size_t value_bytes) {
  if (value_bytes < stubbed_value_bytes_min || head.expiry_ms == 0) return false;
  // A node that receives a withdrawal puts its value into the journal.
  if (is_withdrawal(head)) return false;
  if (core::is_element(key)) return can_have_payload(core::split_element(key));
  // Siblings and the system's documents stay whole.
  return core::space_of(key) < core::databases;
}

bool has_droppable_payload(const Row& row) {
  if (row.value.size() < stubbed_value_bytes_min) return false;
  const auto key = core::split_element(row.key);
  return can_have_payload(key) &&
         split_value(key, row.value).payload.size() >= stubbed_value_bytes_min;
}

std::optional<core::Bytes> stub_of_element(core::BytesView key, const core::RecordHead& head,
                                           core::BytesView value, std::uint64_t end_ms,
                                           std::uint64_t expired_by_ms) {
  if (!has_droppable_payload(Row::of(key, value, head)) || is_withdrawal(head)) return std::nullopt;
  // A write that was made after the end goes into the journal.
  const bool is_late = end_ms != 0 && head.stamp.hlc.ms() >= end_ms;
  if (is_late && core::holds(core::Guard::late_write_stays_whole)) return std::nullopt;
  if (!head.is_expired(expired_by_ms)) {
    if (!is_over(end_ms, expired_by_ms)) return std::nullopt;
    // A tombstone cannot carry an amendment, so the field could return without its TTL.
    if (head.is_amended() && core::holds(core::Guard::amended_stays_whole)) return std::nullopt;
  }
  const auto payload = split_value(core::split_element(key), value).payload;
  core::Bytes stub{value.substr(0, value.size() - payload.size())};
  stub[stub_mark_offset] |= stub_mark;
  return stub + stub_checksum(head, stub);
}

void stub_if_expired(core::BytesView key, core::Record& record, std::uint64_t now_ms) {
  if (core::is_element(key) || !record.head.is_expired(now_ms)) return;
  if (has_droppable_value(key, record.head, record.value.size())) record.value = {};
}

void StubFilter::apply(core::BytesView key, core::Record& record) {
  if (!core::is_element(key)) return stub_if_expired(key, record, now_ms_);
  if (!stubs_elements_ || record.head.tombstone) return;
  const auto element = core::split_element(key);
  if (element.base != base_) {
    base_ = element.base;
    ends_.clear();
  }
  if (element.kind == core::Kind::ttl) {
    ends_.emplace_back(element.first_generation(), record.head.expiry_ms);
    return;
  }
  if (record.value.size() < stubbed_value_bytes_min) return;
  const auto generation = split_value(element, record.value).generation.id;
  const auto end = std::ranges::find(ends_, generation, [](const auto& one) { return one.first; });
  auto stub = stub_of_element(key, record.head, record.value, end == ends_.end() ? 0 : end->second,
                              now_ms_ - std::min(now_ms_, element_stub_delay_ms));
  if (stub) record.value = *std::move(stub);
}

}
