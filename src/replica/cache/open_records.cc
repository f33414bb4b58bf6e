#include "replica/cache/open_records.h"

#include <utility>

namespace starling::replica {
namespace {

constexpr std::size_t buckets_min = 16;
// Enough for two usual batches: about a megabyte.
constexpr std::size_t spare_entries_max = 2048;
constexpr std::size_t spare_buffer_bytes_max = 384;

}

OpenRecords::OpenRecords() : buckets_(buckets_min) {}

OpenRecords::Entry* OpenRecords::find(const HashedKey& key) const {
  for (auto* at = buckets_[bucket_of(key.hash)].get(); at != nullptr; at = at->next_.get()) {
    if (at->hash == key.hash && at->key == key.key) return last_ = at;
  }
  return nullptr;
}

void OpenRecords::link(std::unique_ptr<Entry> entry) {
  auto& first = buckets_[bucket_of(entry->hash)];
  entry->next_ = std::move(first);
  first = std::move(entry);
}

void OpenRecords::rehash(std::size_t buckets) {
  for (auto& first : std::exchange(buckets_, std::vector<std::unique_ptr<Entry>>(buckets))) {
    while (auto entry = std::move(first)) {
      first = std::move(entry->next_);
      link(std::move(entry));
    }
  }
}

OpenRecords::Entry& OpenRecords::open(const HashedKey& key) {
  if (2 * ++size_ > buckets_.size()) rehash(2 * buckets_.size());
  if (spare_.empty()) spare_.push_back(std::make_unique<Entry>());
  last_ = spare_.back().get();
  last_->hash = key.hash;
  core::assign_concatenation(last_->key, key.key);
  link(std::move(spare_.back()));
  spare_.pop_back();
  return *last_;
}

void OpenRecords::close(Entry& entry) {
  if (last_ == &entry) last_ = nullptr;
  unlist(entry);
  auto* at = &buckets_[bucket_of(entry.hash)];
  while (at->get() != &entry) at = &(*at)->next_;
  auto closed = std::move(*at);
  *at = std::move(entry.next_);
  if (--size_ == 0 && buckets_.size() > 8 * spare_entries_max) {
    rehash(buckets_min);
    unsorted_.shrink_to_fit();
    spare_.clear();  // After such a burst they are scattered, and keep many pages in use.
  }

  const auto& record = entry.stored.record;
  const auto buffer_bytes = entry.key.capacity() + record.value.capacity() +
                            record.context.capacity() * sizeof(core::Stamp);
  if (spare_.size() == spare_entries_max || buffer_bytes > spare_buffer_bytes_max) return;
  entry.use = {};
  entry.stored.clear();
  spare_.push_back(std::move(closed));
}

void OpenRecords::list(Entry& entry) {
  if (entry.listed_at_ != Entry::unlisted) return;
  entry.listed_at_ = static_cast<std::uint32_t>(unsorted_.size());
  unsorted_.push_back(&entry);
}

void OpenRecords::unlist(Entry& entry) {
  if (entry.listed_at_ == Entry::sorted) {
    sorted_.erase(entry.key);
  } else if (entry.listed_at_ != Entry::unlisted) {
    unsorted_[entry.listed_at_] = unsorted_.back();
    unsorted_.back()->listed_at_ = entry.listed_at_;
    unsorted_.pop_back();
  }
  entry.listed_at_ = Entry::unlisted;
}

const OpenRecords::Sorted& OpenRecords::listed() {
  for (auto* const entry : unsorted_) {
    entry->listed_at_ = Entry::sorted;
    sorted_.emplace(entry->key, entry);
  }
  unsorted_.clear();
  return sorted_;
}

}
