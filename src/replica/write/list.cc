#include "replica/write/list.h"

#include "core/limits.h"
#include "replica/write/transaction.h"

namespace starling::replica {
namespace {

core::Direction direction_from(List::End end) {
  return end == List::End::left ? core::Direction::forwards : core::Direction::backwards;
}

}

void List::each(End from, std::uint64_t skip, Collection::Visit visit) {
  walk(from, {}, skip, visit);
}

void List::each_from(End from, core::BytesView first, Collection::Visit visit) {
  walk(from, first, 0, visit);
}

// The first items are read one by one. For more of them, a listing of the records is cheaper.
void List::walk(End from, core::BytesView first, std::uint64_t skip, Collection::Visit visit) {
  if (skip >= size()) return;
  auto& transaction = open_.transaction();
  const auto begin = open_.begin_of_index(core::Kind::item);
  auto index = core::range_beginning(begin);
  if (!first.empty()) {
    const auto index_key = core::concatenate(begin, first);
    from == End::left ? index.begin = index_key : index.end = index_key + '\0';
  }
  auto left = size() - skip;
  std::size_t visited = 0;
  Collection::ReadAhead ahead;
  transaction.each(index, direction_from(from), skip, [&](const crdt::Row& row) {
    const auto position = row.key.substr(begin.size());
    if (++visited <= core::limits::chunk_rows) {
      const auto item = collection_.find(crdt::Type::list, position);
      return collection_.visit_indexed(item, ahead, visit) && --left > 0;
    }
    const auto value = listed_value(position, from);
    if (transaction.has_cache_misses()) return false;
    return (!value || visit({position, *value})) && --left > 0;
  });
}

// Reads an item through the range cache, which then has its successors, too.
std::optional<core::Bytes> List::listed_value(core::BytesView position, End from) {
  const auto& base = open_.key();
  const auto key = core::encode_element(base, core::Kind::item, position);
  auto rest = core::range_beginning(core::begin_of_elements(base, core::Kind::item));
  from == End::left ? rest.begin = key : rest.end = key + '\0';
  std::optional<core::Bytes> value;
  open_.transaction().each(rest, direction_from(from), 0, [&](const crdt::Row& row) {
    if (row.key == key) value = crdt::split_value(core::split_element(key), row.value).payload;
    return false;
  });
  return value;
}

// The next position on this side; empty: there is none. An empty `position` is the other end.
core::Bytes List::neighbour(core::BytesView position, End side) {
  if (size() == 0) return {};
  const auto begin = open_.begin_of_index(core::Kind::item);
  auto range = core::range_beginning(begin);
  if (!position.empty()) {
    const auto index_key = core::concatenate(begin, position);
    side == End::left ? range.end = index_key : range.begin = index_key + '\0';
  }
  const auto direction = side == End::left ? core::Direction::backwards : core::Direction::forwards;
  return open_.transaction().first_key(range, direction).erase(0, begin.size());
}

bool List::put_between(core::BytesView left, core::BytesView right, core::BytesView value,
                       End end) {
  const auto generation = collection_.generation_to_write(crdt::Type::list);
  const auto now = collection_.new_stamp(generation);
  const auto position = crdt::position_between(left, right, now, end);
  if (position) collection_.put_new(crdt::Type::list, {*position, value}, generation, now);
  return position.has_value();
}

// A new stamp is above those in all positions, unless a clock has been far ahead.
bool List::push(End end, core::BytesView value) {
  const bool is_left = end == End::left;
  const bool must_look = open_.entry().has_positions_ahead;
  const auto last = must_look ? neighbour({}, is_left ? End::right : End::left) : core::Bytes{};
  return is_left ? put_between({}, last, value, end) : put_between(last, {}, value, end);
}

bool List::insert(core::BytesView position, End side, core::BytesView value) {
  const auto next = neighbour(position, side);
  return side == End::left ? put_between(next, position, value, side)
                           : put_between(position, next, value, side);
}

void List::set(core::BytesView position, core::BytesView value) {
  collection_.put(crdt::Type::list, {position, value});
}

void List::erase(core::BytesView position) { collection_.erase(crdt::Type::list, position); }

std::optional<core::Bytes> List::pop(End end) {
  core::Bytes position;
  std::optional<core::Bytes> value;
  each(end, 0, [&](const Element& item) {
    position = item.name;
    value = item.value;
    return false;
  });
  if (value) erase(position);
  return value;
}

}
