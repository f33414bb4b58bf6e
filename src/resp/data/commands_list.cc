// Commands on lists. Pops and trims erase single items, and never the key: that would also end the
// items of a host that is cut off.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "core/limits.h"
#include "core/little_endian.h"
#include "replica/write/list.h"
#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/data/pops.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/argument_reader.h"

namespace starling::resp::commands {
namespace {

using replica::List;
using ListEnd = List::End;

constexpr std::string_view no_position_left =
    "ERR too many items were inserted at the same point in the list (internal positions are "
    "limited to 1 KiB); rebuild the list with DEL and RPUSH";

std::optional<List> open_list(DataCall& call, std::size_t index = 1) {
  auto* const collection = call.open(index, Type::list);
  if (collection == nullptr) return std::nullopt;
  return List{*collection};
}

// Negative indexes, ranks and counts begin at the right.
ListEnd end_by_sign(std::int64_t number) { return number < 0 ? ListEnd::right : ListEnd::left; }

std::uint64_t without_sign(std::int64_t number) {
  const auto bits = static_cast<std::uint64_t>(number);
  return number < 0 ? 0 - bits : bits;
}

// Walks from the nearer end.
std::optional<ElementCopy> item_at(List& list, std::int64_t index) {
  const auto size = static_cast<std::int64_t>(list.size());
  if (index < 0) index += size;
  if (index < 0 || index >= size) return std::nullopt;
  const auto behind = size - 1 - index;
  std::optional<ElementCopy> found;
  list.each(end_by_sign(behind - index), without_sign(std::min(index, behind)),
            [&](const Element& item) {
              found = {core::Bytes{item.name}, core::Bytes{item.value}};
              return false;
            });
  return found;
}

// How a range of indexes divides a list.
struct ListSection {
  List list;
  std::uint64_t before = 0;
  std::uint64_t within = 0;
  std::uint64_t behind = 0;
};

// For KEY START STOP. None: the reply is an error.
std::optional<ListSection> open_section(DataCall& call) {
  const auto start = integer_at(call, 2);
  const auto stop = start ? integer_at(call, 3) : std::nullopt;
  const auto list = stop ? open_list(call) : std::nullopt;
  if (!list) return std::nullopt;
  const auto size = static_cast<std::int64_t>(list->size());
  const auto first = *start < 0 ? std::max<std::int64_t>(*start + size, 0) : *start;
  const auto last = std::min(*stop < 0 ? *stop + size : *stop, size - 1);
  if (first > last) return ListSection{*list, list->size()};
  return ListSection{*list, without_sign(first), without_sign(last - first + 1),
                     without_sign(size - 1 - last)};
}

// ---- pushes -------------------------------------------------------------------------------------

void push_items(DataCall& call, ListEnd side) {
  auto list = open_list(call);
  if (!list) return;
  note_queue(call, 1);
  auto end = call.arguments();
  const auto begin =
      std::clamp<std::size_t>(core::from_little_endian(progress_of(call, 0)), 2, end);
  // In a transaction the items may replace the key, which peers must get in one piece.
  if (end > core::limits::slice_keys && call.budget != nullptr && call.budget->is_alone) {
    end = begin;
    while (end < call.arguments() && charge_change(call, Type::list, {{}, call.argument(end)}))
      ++end;
    if (end < call.arguments() && !continue_with(call, {core::little_endian(end)})) return;
  } else if (!charge_change(call, Type::list, {{}, call.argument(2)})) {
    return void(continue_with(call, {}));  // The transaction has thousands of pushes.
  }
  if (!may_change(call, end - begin)) return;
  for (auto at = begin; at < end; ++at) {
    if (!list->push(side, call.argument(at))) return stop_call(call, no_position_left);
  }
  if (end == call.arguments()) call.reply.count(list->size());
}

void push_if_present(DataCall& call, ListEnd side) {
  call.describe(1).type == Type::none ? call.reply.integer(0) : push_items(call, side);
}

// ---- pops ---------------------------------------------------------------------------------------

void pop_item(DataCall& call, List list, ListEnd side) {
  const auto value = list.pop(side);
  value ? call.reply.bulk(*value) : call.reply.null();
}

// Moves up to `count` items into `popped`. False: the handler must return.
bool pop_items(DataCall& call, node::Collection& collection, ListEnd side, std::uint64_t count,
               Gathered& popped) {
  List list{collection};
  if (count == 0) return true;
  if (!may_change(call, std::min(count, list.size()))) return false;
  list.each(side, 0, [&](const Element& item) {
    return popped.add(item) && popped.elements.size() < count;
  });
  return popped.is_complete() && erase_elements(call, collection, Type::list, popped.elements);
}

void pop_from_list(DataCall& call, ListEnd side) {
  if (call.arguments() > 3) return call.reply.error(texts::wrong_arity(call.request.command->name));
  if (!may_pop(call, {})) return;
  if (call.arguments() == 2) {
    if (const auto list = open_list(call)) pop_item(call, *list, side);
    return;
  }
  const auto count = count_at(call, 2, 0, texts::not_positive);
  if (!count) return;
  pop_from_first(call, Type::list, {}, [&](node::Collection& list, std::size_t) {
    Gathered popped{call};
    if (pop_items(call, list, side, *count, popped))
      reply_elements(call, Type::list, Shape::values, popped.elements);
  });
}

void pop_item_or_block(DataCall& call, ListEnd side) {
  const auto options = parse_blocking_pop(call);
  if (!options || !may_pop(call, *options)) return;
  pop_from_first(call, Type::list, *options, [&](node::Collection& list, std::size_t index) {
    call.reply.array(2);
    call.reply.bulk(call.argument(index));
    pop_item(call, List{list}, side);
  });
}

std::optional<ListEnd> list_end_at(DataCall& call, std::size_t index) {
  if (is_word_at(call, index, "left")) return ListEnd::left;
  if (is_word_at(call, index, "right")) return ListEnd::right;
  return reply_error(call, texts::syntax);
}

void move_item(DataCall& call, ListEnd from, ListEnd to) {
  PopOptions options;
  if (call.request.command->has(flag_blocking)) {
    options.timeout_ms = pop_timeout_at(call, call.arguments() - 1);
    if (!options.timeout_ms) return;
  }
  if (!may_pop(call, options)) return;
  // Redis replies a null array only after a wait. A transaction never waits.
  const bool is_in_transaction = call.budget != nullptr && !call.budget->is_alone;
  if ((!options.timeout_ms || is_in_transaction) && call.describe(1).type == Type::none)
    return call.reply.null();
  pop_from_first(call, Type::list, options, [&](node::Collection& collection, std::size_t) {
    List source{collection};
    auto target = open_list(call, 2);
    const auto item = item_at(source, from == ListEnd::left ? 0 : -1);
    if (!target || !item) return call.reply.null();
    // The push comes first, so that a list that is rotated keeps its TTL.
    if (!target->push(to, item->value)) return stop_call(call, no_position_left);
    source.pop(from);
    call.reply.bulk(item->value);
  });
}

// ---- searches -----------------------------------------------------------------------------------

struct ItemSearch {
  std::int64_t rank = 1;
  std::optional<std::uint64_t> count{};  // 0: all.
  std::uint64_t compared_max = 0;        // 0: no limit.
};

std::optional<ItemSearch> parse_item_search(DataCall& call) {
  ItemSearch search;
  ArgumentReader in{call.request.arguments, 3};
  while (in.has_more()) {
    if (in.accept("rank")) {
      search.rank = in.integer();
      in.require(search.rank != INT64_MIN,
                 "ERR value is out of range, value must between -9223372036854775807 and "
                 "9223372036854775807");
      in.require(search.rank != 0,
                 "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second "
                 "... or use negative to start from the end of the list");
    } else if (in.accept("count")) {
      search.count = in.number(0, INT64_MAX, "ERR COUNT can't be negative");
    } else if (in.accept("maxlen")) {
      search.compared_max = in.number(0, INT64_MAX, "ERR MAXLEN can't be negative");
    } else {
      in.fail();
    }
  }
  return options_or_error(call, in, search);
}

// Gathers positions at one end while the budget lasts, and subtracts their number from `count`.
void gather_trimmed(DataCall& call, List& list, ListEnd side, std::uint64_t& count,
                    Gathered& trimmed) {
  if (count == 0) return;
  bool has_capacity = true;
  list.each(side, 0, [&](const Element& item) {
    has_capacity = charge_change(call, Type::list, item);
    return has_capacity && trimmed.add({item.name}) && --count > 0;
  });
  if (has_capacity) count = 0;  // Items may have expired since the first part.
}

// False: the call is stopped.
bool erase_items(DataCall& call, List& list, const Gathered& items) {
  if (!may_change(call, items.elements.size())) return false;
  for (const auto& item : items.elements) list.erase(item.name);
  return true;
}

}

void lpush(DataCall& call) { push_items(call, ListEnd::left); }
void rpush(DataCall& call) { push_items(call, ListEnd::right); }
void lpushx(DataCall& call) { push_if_present(call, ListEnd::left); }
void rpushx(DataCall& call) { push_if_present(call, ListEnd::right); }
void llen(DataCall& call) { reply_size(call, Type::list); }

void lindex(DataCall& call) {
  auto list = open_list(call);
  if (!list || list->size() == 0) return call.reply.null();
  const auto index = integer_at(call, 2);
  if (!index) return;
  const auto item = item_at(*list, *index);
  item ? call.reply.bulk(item->value) : call.reply.null();
}

void lset(DataCall& call) {
  auto list = open_list(call);
  if (!list || list->size() == 0) return call.reply.error("ERR no such key");
  const auto index = integer_at(call, 2);
  if (!index) return;
  const auto item = item_at(*list, *index);
  if (!item) return call.reply.error("ERR index out of range");
  list->set(item->name, call.argument(3));
  call.reply.ok();
}

void lrange(DataCall& call) {
  auto section = open_section(call);
  if (!section) return;
  auto& [list, before, within, behind] = *section;
  if (within == 0) return call.reply.array(0);
  if (before <= within + behind) {
    ElementWriter writer{call.reply, Type::list, Shape::values};
    list.each(ListEnd::left, before,
              [&](const Element& item) { return writer.add(item) && --within > 0; });
    return writer.finish();
  }
  Gathered items{call};
  list.each(ListEnd::right, behind,
            [&](const Element& item) { return items.add({{}, item.value}) && --within > 0; });
  std::ranges::reverse(items.elements);
  if (items.is_complete()) reply_elements(call, Type::list, Shape::values, items.elements);
}

void lpos(DataCall& call) {
  const auto search = parse_item_search(call);
  auto list = search ? open_list(call) : std::nullopt;
  if (!list) return;
  std::vector<std::uint64_t> indexes;
  std::uint64_t compared = 0;
  std::uint64_t matches = 0;
  list->each(end_by_sign(search->rank), 0, [&](const Element& item) {
    ++compared;
    if (item.value == call.argument(2) && ++matches >= without_sign(search->rank)) {
      indexes.push_back(search->rank > 0 ? compared - 1 : list->size() - compared);
      if (indexes.size() == search->count.value_or(1)) return false;
    }
    return compared != search->compared_max;
  });
  if (!search->count && indexes.empty()) return call.reply.null();
  if (search->count) call.reply.array(indexes.size());
  for (const auto index : indexes) call.reply.count(index);
}

void linsert(DataCall& call) {
  const bool is_before = is_word_at(call, 2, "before");
  if (!is_before && !is_word_at(call, 2, "after")) return call.reply.error(texts::syntax);
  auto list = open_list(call);
  if (!list || list->size() == 0) return call.reply.integer(0);
  std::optional<core::Bytes> pivot;
  list->each(ListEnd::left, 0, [&](const Element& item) {
    if (item.value == call.argument(3)) pivot = item.name;
    return !pivot;
  });
  if (!pivot) return call.reply.integer(-1);
  if (!list->insert(*pivot, is_before ? ListEnd::left : ListEnd::right, call.argument(4)))
    return stop_call(call, no_position_left);
  call.reply.count(list->size());
}

// The progress is the number of items still to be removed at each end. Between the parts, the key
// takes no records of peers.
void ltrim(DataCall& call) {
  auto section = open_section(call);
  if (!section) return;
  auto& [list, before, within, behind] = *section;
  if (!progress_of(call, 0).empty()) {
    before = core::from_little_endian(progress_of(call, 0));
    behind = core::from_little_endian(progress_of(call, 1));
  }
  Gathered trimmed{call};
  gather_trimmed(call, list, ListEnd::left, before, trimmed);
  gather_trimmed(call, list, ListEnd::right, behind, trimmed);
  if (!trimmed.is_complete()) return;
  const bool is_last = before == 0 && behind == 0;
  if (!is_last && !continue_with(call, {core::little_endian(before), core::little_endian(behind)}))
    return;
  if (erase_items(call, list, trimmed) && is_last) call.reply.ok();
}

// The progress is the number of items removed, and the position at which the search goes on.
void lrem(DataCall& call) {
  const auto count = integer_at(call, 2);
  auto list = count ? open_list(call) : std::nullopt;
  if (!list) return;
  auto removed = core::from_little_endian(progress_of(call, 0));
  const auto from = progress_of(call, 1).substr(0, core::limits::short_name_bytes_max);
  Gathered matches{call};
  std::optional<core::Bytes> next;
  list->each_from(end_by_sign(*count), from, [&](const Element& item) {
    const bool is_match = item.value == call.argument(3);
    if (is_match ? !charge_change(call, Type::list, item) : !charge_read(call, item)) {
      next = item.name;
      return false;
    }
    return !is_match || (matches.add({item.name}) && ++removed != without_sign(*count));
  });
  if (!matches.is_complete()) return;
  if (next && !continue_with(call, {core::little_endian(removed), *next})) return;
  if (erase_items(call, *list, matches) && !next) call.reply.count(removed);
}

void lpop(DataCall& call) { pop_from_list(call, ListEnd::left); }
void rpop(DataCall& call) { pop_from_list(call, ListEnd::right); }
void blpop(DataCall& call) { pop_item_or_block(call, ListEnd::left); }
void brpop(DataCall& call) { pop_item_or_block(call, ListEnd::right); }
void rpoplpush(DataCall& call) { move_item(call, ListEnd::right, ListEnd::left); }

void lmove(DataCall& call) {
  const auto from = list_end_at(call, 3);
  const auto to = from ? list_end_at(call, 4) : std::nullopt;
  if (to) move_item(call, *from, *to);
}

void lmpop(DataCall& call) {
  const auto options = parse_multiple_pop(call, Type::list);
  if (!options || !may_pop(call, *options)) return;
  const auto side = options->is_from_front ? ListEnd::left : ListEnd::right;
  pop_from_first(call, Type::list, *options, [&](node::Collection& list, std::size_t index) {
    Gathered popped{call};
    if (!pop_items(call, list, side, options->count, popped)) return;
    call.reply.array(2);
    call.reply.bulk(call.argument(index));
    reply_elements(call, Type::list, Shape::values, popped.elements);
  });
}

Rows list_rows() {
  return {
      {"lpush", -3, flags_adds | flag_fast, one_key, "list", "1.0.0",
       "Adds items to the head of a list.", lpush},
      {"rpush", -3, flags_adds | flag_fast, one_key, "list", "1.0.0",
       "Adds items to the tail of a list.", rpush},
      {"lpushx", -3, flags_stores | flag_fast, one_key, "list", "2.2.0",
       "Like LPUSH, but only if the list exists.", lpushx},
      {"rpushx", -3, flags_stores | flag_fast, one_key, "list", "2.2.0",
       "Like RPUSH, but only if the list exists.", rpushx},
      {"llen", 2, flags_looks | flag_fast | flag_isolates, one_key, "list", "1.0.0",
       "Returns the number of items.", llen},
      {"lindex", 3, flags_looks | flag_isolates, one_key, "list", "1.0.0",
       "Returns the item at an index.", lindex},
      {"lrange", 4, flags_looks | flag_isolates, one_key, "list", "1.0.0",
       "Returns the items in a range of indexes.", lrange},
      {"lpos", -3, flags_looks | flag_isolates, one_key, "list", "6.0.6",
       "Returns the index of an item. Options: RANK COUNT MAXLEN.", lpos},
      {"lset", 4, flags_stores | flag_isolates, one_key, "list", "1.0.0",
       "Replaces the item at an index.", lset},
      {"linsert", 5, flags_stores | flag_isolates, one_key, "list", "2.2.0",
       "Adds an item BEFORE or AFTER another one.", linsert},
      {"ltrim", 4, flags_takes | flag_isolates, one_key, "list", "1.0.0",
       "Removes the items outside a range of indexes.", ltrim},
      {"lrem", 4, flags_takes, one_key, "list", "1.0.0",
       "Removes items that equal the given value.", lrem},
  };
}

Rows pop_rows() {
  constexpr auto waits = flags_takes | flag_blocking | flag_isolates;
  return {
      {"lpop", -2, flags_takes | flag_fast | flag_isolates, one_key, "list", "1.0.0",
       "Removes and returns items from the head of a list. Requires allow_pops.", lpop},
      {"rpop", -2, flags_takes | flag_fast | flag_isolates, one_key, "list", "1.0.0",
       "Removes and returns items from the tail of a list. Requires allow_pops.", rpop},
      {"lmpop", -4, flags_takes | flag_isolates, counted_keys, "list", "7.0.0",
       "Pops from the first non-empty list. Options: LEFT RIGHT, COUNT. Requires allow_pops.",
       lmpop},
      {"lmove", 5, flags_stores | flag_isolates, two_keys, "list", "6.2.0",
       "Pops an item from one list and pushes it onto another. Requires allow_pops.", lmove},
      {"rpoplpush", 3, flags_stores | flag_isolates, two_keys, "list", "1.2.0",
       "Equivalent to LMOVE with RIGHT LEFT.", rpoplpush},
      {"blpop", -3, waits, keys_and_timeout, "list", "2.0.0",
       "Like LPOP, but blocks until one of the lists has an item.", blpop},
      {"brpop", -3, waits, keys_and_timeout, "list", "2.0.0",
       "Like RPOP, but blocks until one of the lists has an item.", brpop},
      {"blmpop", -5, waits, timeout_and_counted_keys, "list", "7.0.0",
       "Like LMPOP, but blocks until an item is available.", lmpop},
      {"blmove", 6, waits | flag_denyoom, two_keys, "list", "6.2.0",
       "Like LMOVE, but blocks until an item is available.", lmove},
      {"brpoplpush", 4, waits | flag_denyoom, two_keys, "list", "2.2.0",
       "Equivalent to BLMOVE with RIGHT LEFT.", rpoplpush},
  };
}

}
