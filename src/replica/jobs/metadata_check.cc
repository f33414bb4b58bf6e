#include "replica/jobs/metadata_check.h"

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "core/limits.h"
#include "crdt/key_metadata.h"

namespace starling::replica {
namespace {

constexpr std::size_t checked_entries_max = 512;  // For one answer.
constexpr std::size_t checked_rows_per_batch = 2048;

// A listing's callback holds the check weakly, so that its owner can end it at any time.
class MetadataCheck : public std::enable_shared_from_this<MetadataCheck> {
 public:
  MetadataCheck(Storage& storage, Clock& clock, core::Range range, bool repairs,
                Scrub::OnVerified done)
      : storage_{storage},
        clock_{clock},
        range_{std::move(range)},
        repairs_{repairs},
        done_{std::move(done)} {}

  void begin() { list(range_, checked_entries_max, &MetadataCheck::on_entries); }

 private:
  struct Key {
    std::optional<core::Bytes> stored{};  // Its entry in the first listing.
    crdt::KeyMetadata entry{};
    crdt::KeyMetadata found{};  // Only the counts. Fields with a TTL are in `expiring`.
    bool is_unreadable = false;

    bool is_wrong() const;
  };

  void list(const core::Range& range, std::size_t records_max,
            void (MetadataCheck::*then)(const ports::Listing&)) {
    storage_.list(range, {ports::Want::values, records_max, core::limits::batch_bytes_max},
                  [weak = weak_from_this(), then](const ports::Listing& listing) {
                    if (const auto check = weak.lock()) ((*check).*then)(listing);
                  });
  }

  void on_entries(const ports::Listing& listing) {
    for (const auto& [key, record, bytes] : listing.records) {
      keys_[core::Bytes{core::base_of_derived(key)}] = {record.value,
                                                        crdt::KeyMetadata::decode(record.value)};
    }
    if (listing.covered.end < range_.end && !listing.records.empty()) {
      rest_ = {core::end_of_prefix(listing.records.back().key), range_.end};
      range_.end = rest_.begin;
    }
    const auto prefix = core::metadata_prefix.size();
    elements_ = core::elements_of({range_.begin.substr(prefix), range_.end.substr(prefix)});
    list(elements_, checked_rows_per_batch, &MetadataCheck::on_elements);
  }

  void on_elements(const ports::Listing& listing) {
    for (const auto& key : listing.corrupt) {
      if (core::is_encoded_key(key))
        keys_[core::Bytes{core::key_for_users(key)}].is_unreadable = true;
    }
    for (const auto& [key, record, bytes] : listing.records) {
      if (!record.head.tombstone) add_row(key, record);
    }
    elements_.begin = listing.covered.end;
    if (elements_.is_empty()) {
      end_element();
    } else if (keys_.size() > 2 * checked_entries_max) {
      end_before_last_key();  // Many keys lack their entries.
    } else {
      return list(elements_, checked_rows_per_batch, &MetadataCheck::on_elements);
    }
    list(range_, 4 * checked_entries_max, &MetadataCheck::on_entries_again);
  }

  void add_row(core::BytesView encoded, const core::Record& record) {
    const auto key = core::split_element(encoded);
    if (key.element != element_) end_element();
    element_ = key.element;
    const auto& entry = keys_[core::Bytes{key.base}].entry;
    const auto lives = [&](const crdt::Part& part) {
      return entry.has(part.generation) || entry.hidden_since_ms == 0;
    };
    reading_.add(key, crdt::Row::of(encoded, record.value, record.head), entry.floors(),
                 clock_.hlc().ms(), lives);
  }

  void end_element() {
    const auto reading = std::exchange(reading_, {});
    if (!reading.is_counted) return;
    const auto key = core::split_element(element_);
    auto& found = keys_[core::Bytes{key.base}].found;
    if (reading.expiry_ms == 0) {
      ++found.of(crdt::type_of(key.kind)).count;
    } else if (reading.is_live) {
      ++found.counts.expiring;
    }
  }

  // The next answer begins with the key that is being counted.
  void end_before_last_key() {
    const core::Bytes base{core::split_element(element_).base};
    keys_.erase(keys_.lower_bound(base), keys_.end());
    if (rest_.is_empty()) rest_.end = range_.end;
    range_.end = rest_.begin = core::metadata_key(base);
  }

  void on_entries_again(const ports::Listing& listing) {
    std::map<core::BytesView, core::BytesView> again;
    for (const auto& listed : listing.records) again.emplace(listed.key, listed.record.value);
    Verified checked{.counts = keys_.size(), .rest = rest_};
    for (const auto& [base, key] : keys_) {
      const auto metadata_key = core::metadata_key(base);
      const auto now = again.find(metadata_key);
      const bool is_same = now == again.end() ? !key.stored : key.stored == now->second;
      if (!is_same || !listing.covered.contains(metadata_key) || !key.is_wrong()) continue;
      ++checked.counts_wrong;
      if (repairs_) storage_.request_recount(base, true);
    }
    if (repairs_ && checked.counts_wrong > 0) {
      storage_.notice(core::Severity::alarm, "scrub",
                      "the stored element count was wrong for " +
                          std::to_string(checked.counts_wrong) + " keys; recounting them");
    }
    done_(std::move(checked));
  }

  Storage& storage_;
  Clock& clock_;
  core::Range range_;  // Of the key metadata: what this answer is about.
  core::Range rest_;
  const bool repairs_;
  Scrub::OnVerified done_;
  std::map<core::Bytes, Key> keys_;  // By base record.
  core::Range elements_;             // Still to be counted.
  core::Bytes element_;              // Its shares may follow in the next listing.
  crdt::Reading reading_;            // Of `element_`. Its views are not used.
};

bool MetadataCheck::Key::is_wrong() const {
  if (is_unreadable || !entry.sweep.has_exact_counts()) return false;
  // An expired field counts until it is reaped, and its record may be purged before that.
  if (found.counts.expiring > entry.counts.expiring) return true;
  using enum crdt::Type;
  return found.of(hash).count + entry.counts.expiring != entry.of(hash).count ||
         std::ranges::any_of(
             std::array{string, set, zset, crdt::Type::list, stream},
             [this](crdt::Type type) { return found.of(type).count != entry.of(type).count; });
}

}

std::shared_ptr<void> check_metadata(Storage& storage, Clock& clock, core::Range range,
                                     bool repairs, Scrub::OnVerified done) {
  auto check =
      std::make_shared<MetadataCheck>(storage, clock, std::move(range), repairs, std::move(done));
  check->begin();
  return check;
}

}
