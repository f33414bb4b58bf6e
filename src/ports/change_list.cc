#include "ports/change_list.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/assert.h"

namespace starling::ports {
namespace {

constexpr std::size_t block_bytes = 12 * 1024;
// A longer record gets a block of its own, so little of a block is wasted.
constexpr std::size_t packed_bytes_max = block_bytes / 8;

}

struct ChangeList::Impl {
  std::vector<Change> changes;
  std::vector<std::shared_ptr<char[]>> blocks;
  std::span<char> free;

  char* add_block(std::size_t bytes) {
    return blocks.emplace_back(std::make_unique_for_overwrite<char[]>(bytes)).get();
  }
  char* allocate(std::size_t bytes) {
    if (bytes > packed_bytes_max) return add_block(bytes);
    if (bytes > free.size()) free = {add_block(block_bytes), block_bytes};
    return std::exchange(free, free.subspan(bytes)).data();
  }
  core::BytesView keep(core::BytesView bytes) {
    char* const kept = allocate(bytes.size());
    return {kept, bytes.copy(kept, bytes.size())};
  }
};

core::Record Change::record() const {
  core::Record record{after};
  if (core::encoded_size(record) + value.size() < encoded.size()) {  // It has a context.
    auto header = core::decode_record_header(encoded);
    STARLING_ASSERT(header.has_value());
    record.context = std::move(header->context);
  }
  record.value = core::Bytes{value};
  return record;
}

ChangeList::Impl& ChangeList::to_change() {
  if (!impl_) {
    impl_ = std::make_shared<Impl>();
    impl_->changes.reserve(expected_);
  } else if (impl_.use_count() > 1) {
    impl_ = std::make_shared<Impl>(*impl_);
    impl_->free = {};
  }
  return *impl_;
}

std::span<const Change> ChangeList::all() const {
  if (!impl_) return {};
  return impl_->changes;
}

Change& ChangeList::add(Change::Kind kind, core::BytesView key) {
  auto& impl = to_change();
  auto& change = impl.changes.emplace_back(kind);
  change.key = impl.keep(key);
  if (change.is_write()) ++writes_;
  has_derived_ |= change.is_derived();
  return change;
}

Change& ChangeList::add_write(core::BytesView key, const std::optional<core::RecordHead>& before,
                              const core::Record& after) {
  auto& change = add(Change::Kind::write, key);
  change.before = before;
  change.after = after.head;
  char* const encoded = impl_->allocate(core::encoded_size(after));
  change.encoded = {encoded, core::encode_record(after, encoded)};
  change.value = change.encoded.substr(change.encoded.size() - after.value.size());
  return change;
}

void ChangeList::add_derived(core::BytesView key, std::optional<core::BytesView> value) {
  add(Change::Kind::derived_removal, key);
  set_derived(all().size() - 1, value);
}

void ChangeList::set_derived(std::size_t at, std::optional<core::BytesView> value) {
  auto& change = to_change().changes[at];
  STARLING_ASSERT(change.is_derived());
  change.kind = value ? Change::Kind::derived_write : Change::Kind::derived_removal;
  change.value = impl_->keep(value.value_or(""));
}

void ChangeList::set_overwritten(std::size_t at) { to_change().changes[at].is_overwritten = true; }

void ChangeList::withdraw(std::size_t at) {
  auto& change = to_change().changes[at];
  STARLING_ASSERT(change.is_write());
  change.kind = Change::Kind::withdrawn;
  --writes_;
}

}
