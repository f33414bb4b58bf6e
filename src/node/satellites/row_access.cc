#include "node/satellites/row_access.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>

#include "crdt/element.h"
#include "replica/state/own_keys.h"
#include "satellite/rows.h"

namespace starling::node {
namespace {

using crdt::Type;
using satellite::ElementRow;
using satellite::KeyRows;

ElementRow row_of(Type type, const replica::Element& element) {
  return {core::Bytes{element.name},
          type == Type::zset ? crdt::encode_score(element.score) : core::Bytes{element.value}};
}

replica::Element element_of(Type type, const ElementRow& row) {
  if (type == Type::zset) return {.name = row.name, .score = crdt::decode_score(row.value)};
  return {.name = row.name, .value = row.value};
}

std::optional<ElementRow> find_row(Collection& collection, Type type, const core::Bytes& sub_key) {
  if (sub_key.size() <= core::limits::short_name_bytes_max)
    return collection.find(type, sub_key).transform(std::bind_front(row_of, type));
  std::optional<ElementRow> found;
  collection.each(type, sub_key, 0, [&](const replica::Element& element) {
    if (crdt::sub_key_of(element.name) == sub_key) found = row_of(type, element);
    return false;
  });
  return found;
}

// Two members may have written elements with different TTLs. The key shows only the longest.
bool has_other_expiry(RecordAccess& records, const KeyRows& rows) {
  const auto& generations = records.collection(rows.key).entry().counts.generations;
  return std::ranges::any_of(generations, [&](const crdt::LiveGeneration& one) {
    return one.is_read(records.now_ms()) && one.end_ms() != rows.expiry_ms;
  });
}

void write_string(RecordAccess& records, const KeyRows& rows) {
  const auto* const string = records.get(rows.key);
  const bool is_equal =
      string != nullptr && string->value == rows.value && string->head.expiry_ms == rows.expiry_ms;
  if (!is_equal) records.put(rows.key, rows.value, rows.expiry_ms);
}

// The rows are the whole key, and it has other elements here. Readers should not see both.
bool is_replacement(Collection& collection, const KeyRows& rows) {
  if (rows.elements.size() != rows.size) return false;
  const auto is_here = [&](const ElementRow& row) {
    return collection.find(rows.type, row.name).has_value();
  };
  const auto will_be_removed = [&](const core::Bytes& sub_key) {
    return find_row(collection, rows.type, sub_key).has_value();
  };
  const auto named = std::ranges::count_if(rows.elements, is_here) +
                     std::ranges::count_if(rows.removed, will_be_removed);
  return std::cmp_greater(collection.state().size, named);
}

std::uint64_t write_collection(RecordAccess& records, const KeyRows& rows) {
  const auto type = rows.type;
  const auto present = records.describe(rows.key).type;
  auto& collection = records.collection(rows.key);
  if (present != Type::none && (present != type || is_replacement(collection, rows)))
    records.erase(rows.key);
  for (const auto& row : rows.elements) {
    const auto found = collection.find(type, row.name);
    if (!found || found->expiry_ms != 0 || row_of(type, *found) != row)
      collection.put(type, element_of(type, row));
  }
  for (const auto& sub_key : rows.removed) {
    if (const auto found = find_row(collection, type, sub_key)) collection.erase(type, found->name);
  }
  if (has_other_expiry(records, rows)) records.amend(rows.key, rows.expiry_ms);
  return collection.state().size;
}

// Scans for keys, and reads each one with a call of its own, so that one key's refusal or large
// value affects no other.
class RowListing : public std::enable_shared_from_this<RowListing> {
 public:
  RowListing(OwnCalls& calls, RowQuery query, std::function<void(std::optional<RowPage>)> done)
      : calls_{calls}, query_{std::move(query)}, done_{std::move(done)} {
    const auto& [begin, end] = query_.range;
    const auto last = satellite::split_row_name(end).key;
    unscanned_ = {core::Bytes{satellite::split_row_name(begin).key},
                  last == end ? end : core::Bytes{last} + '\0'};
  }

  void advance() {
    const auto& next = keys_.empty() ? unscanned_.begin : keys_.back();
    if (keys_.empty() && unscanned_.is_empty()) return finish(query_.range.end);
    if (is_full(page_) && next > query_.range.begin) return finish(next);
    keys_.empty() ? scan() : read();
  }

 private:
  bool is_full(const RowPage& page) const {
    return page.rows >= query_.rows_max || page.bytes >= query_.bytes_max;
  }

  void finish(core::Bytes end) {
    page_.end = std::min(std::move(end), query_.range.end);
    done_(std::move(page_));
  }

  void scan() {
    calls_.scan(unscanned_, query_.rows_max, [this, self = shared_from_this()](auto scanned) {
      if (!scanned) return done_(std::nullopt);
      unscanned_ = std::move(scanned->rest);
      page_.rows += scanned->looked_at - std::min(scanned->looked_at, scanned->live.size());
      for (auto& one : scanned->live) keys_.push_back(std::move(one.key));
      std::ranges::reverse(keys_);
      advance();
    });
  }

  void read() {
    const auto body = [this](RecordAccess& records) {
      part_ = {.rows = page_.rows + 1, .bytes = page_.bytes};
      list_key(records, keys_.back());
    };
    calls_.read_strictly(keys_.back(), body, [this, self = shared_from_this()](auto refusal) {
      const auto key = std::move(keys_.back());
      keys_.pop_back();
      if (refusal && refusal != Refusal::corrupt && refusal != Refusal::too_large)
        return done_(std::nullopt);
      if (refusal) part_ = {.rows = page_.rows + 1, .bytes = page_.bytes};
      if (refusal == Refusal::too_large) part_.unfit = key;
      page_.is_damaged |= refusal == Refusal::corrupt;
      if (page_.unfit.empty()) page_.unfit = part_.unfit;
      page_.rows = part_.rows;
      page_.bytes = part_.bytes;
      std::ranges::move(part_.hashes, std::back_inserter(page_.hashes));
      std::ranges::move(part_.keys, std::back_inserter(page_.keys));
      part_.end.empty() ? advance() : finish(part_.end);
    });
  }

  void list_key(RecordAccess& records, const core::Bytes& key) {
    auto rows = read_key_row(records, key);
    part_.bytes += satellite::bytes_of(rows);
    if (rows.type == Type::none) return;
    if (rows.type > Type::zset || !satellite::is_uploadable(key)) {
      part_.unfit = key;
      return;
    }
    if (crdt::is_over(rows.expiry_ms, query_.expired_by_ms)) return;
    if (rows.value.size() > replica::OwnKeys::row_bytes_max) {
      part_.unfit = key;
      return;
    }
    const bool is_collection = rows.type != Type::string;
    if (!query_.has_values && query_.range.contains(key)) {
      const bool is_mixed = is_collection && has_other_expiry(records, rows);
      const auto detail = static_cast<std::uint8_t>(2 * std::to_underlying(rows.type) + is_mixed);
      part_.hashes.push_back(satellite::hash_row(key, rows.value, rows.expiry_ms, detail));
    }
    if (is_collection) list_elements(records.collection(key), rows);
    if (query_.has_values) part_.keys.push_back(std::move(rows));
  }

  // Sets `part_.end` if the page is full before the last one.
  void list_elements(Collection& collection, KeyRows& rows) {
    const auto& [begin, end] = query_.range;
    const auto [first_key, first_sub_key] = satellite::split_row_name(begin);
    const auto from = first_key == rows.key ? first_sub_key.value_or("") : "";
    const auto visit = [&](const replica::Element& element) {
      auto name = satellite::name_of_row(rows.key, crdt::sub_key_of(element.name));
      if (name < begin || name >= end) return name < end;
      if (is_full(part_) && name > begin) {
        part_.end = std::move(name);
        return false;
      }
      auto row = row_of(rows.type, element);
      if (element.expiry_ms != 0) part_.unfit = rows.key;
      ++part_.rows;
      part_.bytes += name.size() + row.name.size() + row.value.size();
      if (!satellite::is_uploadable(row)) {
        part_.unfit = rows.key;
        return true;
      }
      if (query_.has_values) {
        rows.elements.push_back(std::move(row));
      } else {
        part_.hashes.push_back(
            satellite::hash_row(std::move(name), row.value, element.expiry_ms, 0));
      }
      return true;
    };
    collection.each(rows.type, from.substr(0, core::limits::sub_key_bytes_max), 0, visit);
  }

  OwnCalls& calls_;
  const RowQuery query_;
  std::function<void(std::optional<RowPage>)> done_;
  core::Range unscanned_;
  std::vector<core::Bytes> keys_;  // Scanned, but not read yet. The next one is last.
  RowPage page_;
  RowPage part_;  // Of the key that is being read. Its counts include `page_`.
};

}

KeyRows read_key_row(RecordAccess& records, const core::Bytes& key) {
  const auto [type, expiry_ms, size] = records.describe(key);
  KeyRows rows{.key = key, .type = type, .expiry_ms = expiry_ms, .size = size};
  if (const auto* const string = type == Type::string ? records.get(key) : nullptr) {
    rows.value = string->value;
    rows.expiry_ms = string->head.expiry_ms;
  }
  return rows;
}

void read_element_row(RecordAccess& records, const core::Bytes& sub_key, KeyRows& rows) {
  auto found = find_row(records.collection(rows.key), rows.type, sub_key);
  found ? rows.elements.push_back(*std::move(found)) : rows.removed.push_back(sub_key);
}

std::optional<std::uint64_t> write_rows(RecordAccess& records, const KeyRows& rows) {
  // A satellite whose clock is behind would otherwise send the elements again and again.
  if (rows.type == Type::none || crdt::is_over(rows.expiry_ms, records.now_ms())) {
    records.erase(rows.key);
  } else if (rows.type == Type::string) {
    write_string(records, rows);
  } else {
    return write_collection(records, rows);
  }
  return std::nullopt;
}

void list_rows(OwnCalls& calls, RowQuery query, std::function<void(std::optional<RowPage>)> done) {
  std::make_shared<RowListing>(calls, std::move(query), std::move(done))->advance();
}

}
