#include "store/conversion.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "core/by_space.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "merkle/hash.h"
#include "types/element.h"

namespace starling::store {
namespace {

constexpr std::size_t converted_at_once = 2048;
constexpr core::Stamp first_generation{{1}, {}};
constexpr core::Stamp second_generation{{2}, {}};

// ---- the former records -------------------------------------------------------------------------

// A base record with this origin held only a TTL. One with core::origin_of_expiry also ended all
// elements and shares up to its stamp.
constexpr core::NodeId origin_without_floor{0x51A0};
constexpr std::size_t former_sums_bytes = 48;  // The expiry of a field's share followed them.

bool is_former_share(const core::ElementKey& key) { return key.suffix.size() == core::share_bytes; }

bool has_data(const core::RecordHead& head) {
  return !head.tombstone && head.expiry_ms != types::Share::taken_expiry_ms;
}

bool is_before_expiry(const core::Stamp& stamp, const core::RecordHead& base) {
  return base.expiry_ms == 0 || stamp.hlc.ms() < base.expiry_ms ||
         stamp.hlc.value <= base.made().hlc.value + 1;
}

bool is_below_floor(bool is_share, const core::Stamp& stamp, const core::RecordHead& base) {
  if (base.stamp.origin == core::origin_of_expiry) return stamp.hlc <= base.stamp.hlc;
  return base.stamp.origin != origin_without_floor && !is_share && stamp <= base.stamp;
}

core::Record converted_ttl(const core::RecordHead& former) {
  const auto end_ms = types::later_end(former.expiry_ms, types::Share::taken_expiry_ms + 1);
  core::Record record{types::ttl_record(end_ms, former.made())};
  if (end_ms != 0) record.head.value_hash = merkle::value_hash({});
  return record;
}

void convert_element(core::Bytes& key, core::Record& record, const core::Stamp& generation,
                     const core::Stamp& of_field) {
  const auto split = core::split_element(key);
  if (is_former_share(split)) {
    auto place = key.substr(0, key.size() - core::share_bytes);
    if (split.kind == core::Kind::field) core::append_generation(place, {of_field});
    core::append_generation(place, {generation});
    key = place.append(split.suffix);
    const auto payload = types::split_value(core::split_element(key), record.value).payload;
    record.value.resize(record.value.size() - payload.size() +
                        std::min(payload.size(), former_sums_bytes));
    if (has_data(record.head)) record.head.expiry_ms = 0;
  } else if (!record.head.tombstone && !record.is_bare) {
    record.value = types::element_value({generation}, {}, record.value);
  }
  if (!record.head.tombstone) record.head.value_hash = merkle::value_hash(record.value);
}

// ---- the store ----------------------------------------------------------------------------------

// Meta::conversion is the digit of the phase, then the key from which it goes on.
class Conversion {
 public:
  Conversion(ports::Store& store, const std::function<void(std::uint64_t)>& progress)
      : store_{store}, progress_{progress} {}

  core::Result<void> run() {
    cursor_ = fact(ports::Meta::conversion);
    if (cursor_.empty()) return outcome_;
    horizon_ = {core::from_little_endian(fact(ports::Meta::horizon))};
    live_ = core::decode_by_space(fact(ports::Meta::live_records));
    const auto bases = core::all_databases();
    walk('0', core::metadata_of(bases), &Conversion::on_metadata);
    walk('1', core::elements_of(bases), &Conversion::on_element);
    walk('2', bases, &Conversion::on_base);
    // Its base records may become TTL records, which must not be converted again.
    walk('3', core::elements_of(bases), &Conversion::on_rescued);
    walk('4', bases, &Conversion::on_rescued);
    write({});
    return outcome_ ? store_.sync() : outcome_;
  }

 private:
  using Group = std::vector<ports::Listed>;  // One record, or an element with its shares.

  // After an error nothing more is written.
  template <typename Value>
  Value take(core::Result<Value> result) {
    if (result) return *std::move(result);
    if (outcome_) outcome_ = std::unexpected(result.error());
    return {};
  }
  core::Bytes fact(ports::Meta name) {
    return take(store_.read_meta(name)).value_or(core::Bytes{});
  }
  bool has_passed(const core::RecordHead& head) const {
    const auto from = core::purgeable_from(head);
    return from && *from <= horizon_;
  }
  static core::BytesView group_of(core::BytesView key) {
    if (core::is_element(key)) key.remove_suffix(core::split_element(key).suffix.size());
    return key;
  }

  ports::Listing list_rescued(const core::Range& range, ports::ListOptions options) {
    auto kept = take(store_.snapshot()->list_kept(ports::KeptList::rescue, range, options));
    ports::Listing listing{{}, {}, {range.begin, kept.rest.empty() ? range.end : kept.rest}};
    for (auto& one : kept.records) {
      listing.records.push_back({std::move(one.key), std::move(one.record), one.value_bytes});
    }
    return listing;
  }

  void walk(char phase, core::Range rest, void (Conversion::*convert)(Group&)) {
    if (cursor_.front() != phase) return;
    rest.begin = std::max(rest.begin, cursor_.substr(1));
    const auto want = convert == &Conversion::on_base ? ports::Want::heads : ports::Want::values;
    const ports::ListOptions options{want, converted_at_once, core::limits::listing_bytes_max};
    Group group;
    while (outcome_ && !rest.is_empty()) {
      // A snapshot of the whole walk would keep all former records on the disk.
      auto part = convert == &Conversion::on_rescued ? list_rescued(rest, options)
                                                     : take(store_.snapshot()->list(rest, options));
      if (convert == &Conversion::on_element) drop_corrupt_shares(part.corrupt);
      for (auto& listed : part.records) {
        if (!group.empty() && group_of(group[0].key) != group_of(listed.key)) {
          (this->*convert)(group);
          group.clear();
        }
        group.push_back(std::move(listed));
      }
      rest.begin = std::move(part.covered.end);
      if (!group.empty() && !batch_.is_empty()) write(phase + core::Bytes{group_of(group[0].key)});
      progress_(looked_at_ += part.records.size());
    }
    if (!group.empty()) (this->*convert)(group);
    write(core::Bytes(1, static_cast<char>(phase + 1)));
  }

  void write(core::Bytes cursor) {
    if (!outcome_) return;
    batch_.drops_all_leaves = cursor.size() <= 1;
    batch_.meta.emplace_back(ports::Meta::live_records, core::encode_by_space(live_));
    batch_.meta.emplace_back(ports::Meta::conversion, cursor_ = std::move(cursor));
    outcome_ = store_.write_patiently(std::exchange(batch_, {}));
  }
  void remove(const core::Bytes& key, const core::RecordHead& head) {
    if (!head.tombstone) --live_[core::space_of(key)];
    batch_.removals.push_back({key, head});
  }
  void add(core::Bytes key, core::Record record) {
    if (!record.head.tombstone) ++live_[core::space_of(key)];
    batch_.records.add_write(key, std::nullopt, record);
  }
  // An empty entry has the key counted again.
  void reset_metadata(core::BytesView base) {
    batch_.records.add_derived(core::metadata_key(base), "");
  }

  // No peer could replace them at their former places.
  void drop_corrupt_shares(const std::vector<core::Bytes>& corrupt) {
    for (const auto& key : corrupt) {
      if (core::is_encoded_key(key)) continue;
      remove(key, take(store_.fetch(key, ports::Want::heads)).record.head);
    }
  }

  void on_metadata(Group& group) { reset_metadata(core::base_of_derived(group[0].key)); }

  void on_element(Group& group) {
    const core::Bytes element{group_of(group[0].key)};
    if (const auto base = core::key_for_users(element); base != base_key_) {
      base_key_ = base;
      base_ = take(store_.fetch(base, ports::Want::heads)).record.head;
      reset_metadata(base);
    }
    // Other hosts may have purged such a base record. Then they see no expiry.
    const bool is_base_gone = has_passed(base_);
    std::erase_if(group, [&](const ports::Listed& one) {
      const auto& head = one.record.head;
      if (head.tombstone) return true;
      remove(one.key, head);
      return has_passed(head) || is_below_floor(one.key != element, head.stamp, base_) ||
             (is_base_gone && base_.expiry_ms != 0 && is_before_expiry(head.stamp, base_));
    });
    // Each share of a field had an expiry. Those that end last stay together.
    auto last_ms = types::Share::taken_expiry_ms;
    for (const auto& one : group) {
      if (one.key != element) last_ms = types::later_end(last_ms, one.record.head.expiry_ms);
    }
    const bool is_field = core::split_element(element).kind == core::Kind::field;
    std::map<core::Bytes, core::Record> ttls;
    for (auto& [key, record, bytes] : group) {
      const auto& head = record.head;
      auto of_field = first_generation;
      if (is_field && key != element && has_data(head)) {
        if (head.expiry_ms != last_ms) of_field.hlc = head.stamp.hlc;
        auto& ttl = ttls[core::encode_field_ttl(element, of_field)];
        if (head.made() > ttl.head.stamp) ttl = converted_ttl(head);
      }
      const bool is_first = is_base_gone || is_before_expiry(head.stamp, base_);
      convert_element(key, record, is_first ? first_generation : second_generation, of_field);
      add(std::move(key), std::move(record));
    }
    for (auto& [key, ttl] : ttls) {
      if (!ttl.head.tombstone || !has_passed(ttl.head)) add(key, std::move(ttl));
    }
  }

  bool has_elements(core::BytesView base) {
    const auto entry = take(store_.fetch(core::metadata_key(base), ports::Want::heads));
    if (entry.presence == ports::Presence::absent) return false;
    for (auto rest = core::range_beginning(core::begin_of_elements(base));
         outcome_ && !rest.is_empty();) {
      auto part = take(
          store_.snapshot()->list(rest, {ports::Want::heads, 16, core::limits::listing_bytes_max}));
      const auto is_kept = [](const ports::Listed& one) { return !one.record.head.tombstone; };
      if (std::ranges::any_of(part.records, is_kept)) return true;
      rest.begin = std::move(part.covered.end);
    }
    return false;
  }

  void on_base(Group& group) {
    auto& [key, record, bytes] = group[0];
    auto& head = record.head;
    const bool holds_ttl = head.tombstone && head.is_amended();
    // Also without a TTL: another host may still hold one that this record has replaced.
    if (auto ttl = converted_ttl(head); !has_passed(ttl.head) && (holds_ttl || has_elements(key))) {
      add(core::encode_key_ttl(key, first_generation), std::move(ttl));
      reset_metadata(key);
    }
    if (!holds_ttl) return;
    remove(key, head);
    if (head.stamp.origin == origin_without_floor) return;
    if (head.stamp.origin == core::origin_of_expiry) head.stamp.origin = head.amended.origin;
    head = {.stamp = head.stamp, .tombstone = true};
    add(key, std::move(record));
  }

  void on_rescued(Group& group) {
    for (auto& [key, record, bytes] : group) {
      if (!core::is_element(key) && !record.head.tombstone) continue;
      batch_.rescues_dropped.push_back(key);
      convert_kept_record(key, record);
      batch_.rescues.push_back({std::move(key), std::move(record)});
    }
  }

  ports::Store& store_;
  const std::function<void(std::uint64_t)>& progress_;
  core::Result<void> outcome_;
  core::Bytes cursor_;
  core::Hlc horizon_;
  core::BySpace live_{};  // As Meta::live_records.
  ports::Batch batch_;
  std::uint64_t looked_at_ = 0;
  core::Bytes base_key_;  // Of the last element.
  core::RecordHead base_;
};

}

core::Result<void> convert_store(ports::Store& store,
                                 const std::function<void(std::uint64_t)>& progress) {
  return Conversion{store, progress}.run();
}

bool is_former_element(core::BytesView key) {
  if (!core::is_element(key)) return false;
  if (core::is_encoded_key(key)) return true;
  if (key.size() < core::share_bytes) return false;
  key.remove_suffix(core::share_bytes);
  return core::is_encoded_key(key) || core::is_encoded_key(core::encode_share(key, {}, {}, 0));
}

void convert_kept_record(core::Bytes& key, core::Record& record) {
  if (core::is_element(key))
    return convert_element(key, record, first_generation, first_generation);
  if (!record.head.tombstone || !record.head.is_amended()) return;
  key = core::encode_key_ttl(key, first_generation);
  record = converted_ttl(record.head);
}

}
