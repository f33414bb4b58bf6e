#include "store/encoding/history_row.h"

#include "store/limits.h"

namespace starling::store {
namespace {

constexpr std::size_t row_fixed_bytes = 6;

// The reverse of ports::position_of().
std::optional<core::Bytes> key_at(core::BytesView position) {
  if (position.size() <= ports::row_suffix_bytes || !core::is_in_a_space(position) ||
      core::space_of(position) >= core::siblings)
    return std::nullopt;
  position.remove_suffix(ports::row_suffix_bytes);
  constexpr core::BytesView end_of_base{"\0\1s", 3};
  const auto found = position.find(end_of_base);
  if (found == position.npos) return std::nullopt;
  const auto base_bytes = found + end_of_base.size();
  core::Bytes key{position};
  if (base_bytes < key.size()) {
    const bool is_sibling = key[base_bytes] == ports::sibling_tag;
    if (is_sibling) key.erase(base_bytes, 1);
    const auto space = is_sibling ? core::siblings : core::elements;
    key.insert(0, 1, static_cast<char>(core::first_space + space));
  }
  if (!core::is_encoded_key(key)) return std::nullopt;
  return key;
}

}

core::Bytes row_value(const ports::Row& row) {
  const auto successor =
      row.successor == core::RecordHead{} ? core::Bytes{} : core::encode_record({row.successor});
  const auto record = core::encode_record(row.record);
  core::Bytes out;
  out.reserve(row_fixed_bytes + successor.size() + record.size());
  out.push_back(static_cast<char>(row.ending));
  core::append_little_endian(out, row.value_bytes, 4);
  out.push_back(static_cast<char>(successor.size()));
  out.append(successor).append(record);
  return out;
}

core::Hlc end_at(core::BytesView position) {
  if (position.size() < ports::row_suffix_bytes) return {};
  return {core::big_endian_at(position, position.size() - 16)};
}

std::optional<ports::Row> decode_row(ports::Family family, core::BytesView position,
                                     core::BytesView value) {
  auto key = key_at(position);
  if (!key) return std::nullopt;
  ports::Row row{*std::move(key), {}, 0, ports::Ending::damaged, {}, end_at(position), family};
  if (value.size() < row_fixed_bytes) return row;
  const auto ending = static_cast<ports::Ending>(value[0]);
  const std::size_t successor_bytes = static_cast<std::uint8_t>(value[row_fixed_bytes - 1]);
  const auto records_part = value.substr(row_fixed_bytes);
  if (ending > ports::Ending::damaged || records_part.size() < successor_bytes) return row;
  auto record = core::decode_record(records_part.substr(successor_bytes));
  if (!record) return row;
  if (successor_bytes > 0) {
    const auto successor = core::decode_record_header(records_part.substr(0, successor_bytes));
    if (!successor) return row;
    row.successor = successor->head;
  }
  row.record = *std::move(record);
  row.value_bytes = core::from_little_endian(value.substr(1, 4));
  row.ending = ending;
  return row;
}

bool drops_history(const ports::Batch& batch) {
  return std::ranges::any_of(batch.meta, [](const auto& fact) {
    return fact.first == ports::Meta::history && fact.second.empty();
  });
}

bool RowListingBuilder::add(ports::Family family, core::BytesView position, core::BytesView value) {
  if (full_at_ && position != *full_at_) {
    listing_.covered_end = position;
    return false;
  }
  auto row = end_at(position) > ends_after_ ? decode_row(family, position, value) : std::nullopt;
  if (row) {
    bytes_ += position.size() + value.size();
    if (options_.want == ports::Want::values && shares_value(*row)) bytes_ += row->value_bytes;
    listing_.rows.push_back(*std::move(row));
  } else {
    ++passed_;
  }
  if (listing_.rows.size() >= options_.records_max || bytes_ >= options_.bytes_max ||
      passed_ >= limits::rows_passed_max) {
    full_at_ = position;
  }
  return true;
}

}
