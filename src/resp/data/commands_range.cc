// Commands on a range of a sorted set, which is given by ranks, by scores or by names.

#include <algorithm>
#include <cstdint>
#include <numeric>
#include <optional>

#include "core/little_endian.h"
#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"

namespace starling::resp::commands {
namespace {

using core::Direction;
using replica::ScoreBound;
using replica::ScoreRange;

enum class By : std::uint8_t { rank, score, name };

struct RangeQuery {
  std::size_t key = 1;  // Index of the argument. The two bounds follow it.
  By by = By::rank;
  Direction direction = Direction::forwards;
  std::int64_t offset = 0;
  std::int64_t limit = -1;  // Negative: none.
  bool with_scores = false;

  bool is_reversed() const { return direction == Direction::backwards; }
};

// The members that a query names.
struct Selection {
  node::Collection* zset = nullptr;
  ScoreRange range = ScoreRange::all();
  Direction direction = Direction::forwards;
  std::uint64_t skip = 0;
  std::uint64_t count = UINT64_MAX;  // At most.
  // Of a selection by ranks: how many members follow the first one that is selected.
  std::optional<std::uint64_t> following{};
};

Direction opposite_of(Direction direction) {
  return direction == Direction::forwards ? Direction::backwards : Direction::forwards;
}

// The bound before the member that comes first in this direction, after `skip` others. It refers to
// `name`.
std::optional<ScoreBound> bound_of_member(node::Collection& zset, Direction direction,
                                          std::uint64_t skip, core::Bytes& name) {
  std::optional<ScoreBound> bound;
  zset.each_by_score(ScoreRange::all(), direction, skip, [&](const Element& member) {
    name = member.name;
    bound = {member.score, name};
    return false;
  });
  return bound;
}

void visit_selection(Selection selection, node::Collection::Visit visit) {
  if (selection.count == 0) return;
  core::Bytes name;
  if (selection.following && *selection.following < selection.skip) {  // The other end is nearer.
    auto first = bound_of_member(*selection.zset, opposite_of(selection.direction),
                                 *selection.following, name);
    if (!first) return;
    first->is_behind = selection.direction == Direction::backwards;
    (first->is_behind ? selection.range.end : selection.range.begin) = *first;
    selection.skip = 0;
  }
  selection.zset->each_by_score(
      selection.range, selection.direction, selection.skip,
      [&](const Element& member) { return visit(member) && --selection.count > 0; });
}

// ---- bounds -------------------------------------------------------------------------------------

// "1.5" includes this score, "(1.5" does not.
std::optional<ScoreBound> parse_score_bound(core::BytesView text, bool is_end) {
  const bool excludes = text.starts_with('(');
  const auto score = parse_double(text.substr(excludes ? 1 : 0));
  if (!score) return std::nullopt;
  return ScoreBound{.score = *score, .is_behind = excludes != is_end};
}

// "[a" includes this name, "(a" does not. "-" and "+" are before and behind all members. The score
// of a bound with a name is still to be set.
std::optional<ScoreBound> parse_name_bound(core::BytesView text, bool is_end) {
  if (text == "-") return ScoreRange::all().begin;
  if (text == "+") return ScoreRange::all().end;
  if (!text.starts_with('(') && !text.starts_with('[')) return std::nullopt;
  return ScoreBound{0, text.substr(1), text.starts_with('(') != is_end};
}

bool is_before(const ScoreBound& a, const ScoreBound& b) {
  if (a.score != b.score) return a.score < b.score;
  return a.name != b.name ? a.name < b.name : !a.is_behind && b.is_behind;
}

// Finds the score at which a bound with a name lies. As in Redis, that requires that the members
// are in the order of their names, too. Mostly they all have one score.
void give_score(node::Collection& zset, ScoreBound& bound) {
  if (!bound.name) return;
  core::Bytes name;
  const auto lowest = bound_of_member(zset, Direction::forwards, 0, name);
  const auto highest = bound_of_member(zset, Direction::backwards, 0, name);
  if (!lowest || !highest) return;
  bound.score = highest->score;
  if (lowest->score == highest->score) return;
  for (std::uint64_t begin = 0, end = zset.state().size; begin < end;) {
    const auto middle = std::midpoint(begin, end);
    const auto member = bound_of_member(zset, Direction::forwards, middle, name);
    if (!member) return;
    if (name < *bound.name) {
      begin = middle + 1;
    } else {
      end = middle;
      bound.score = member->score;
    }
  }
}

// In the following functions, none means that the reply is an error.
std::optional<Selection> select_by_rank(DataCall& call, const RangeQuery& query) {
  const auto start = integer_at(call, query.key + 1);
  const auto stop = start ? integer_at(call, query.key + 2) : std::nullopt;
  auto* zset = stop ? call.open(query.key, Type::zset) : nullptr;
  if (zset == nullptr) return std::nullopt;
  const auto size = static_cast<std::int64_t>(zset->state().size);
  const auto first = *start < 0 ? std::max<std::int64_t>(*start + size, 0) : *start;
  const auto last = std::min(*stop < 0 ? *stop + size : *stop, size - 1);
  if (first > last) return Selection{.zset = zset, .count = 0};
  return Selection{.zset = zset,
                   .direction = query.direction,
                   .skip = static_cast<std::uint64_t>(first),
                   .count = static_cast<std::uint64_t>(last - first + 1),
                   .following = static_cast<std::uint64_t>(size - 1 - first)};
}

std::optional<Selection> select_members(DataCall& call, const RangeQuery& query) {
  if (query.by == By::rank) return select_by_rank(call, query);
  const auto parse_bound = query.by == By::score ? parse_score_bound : parse_name_bound;
  auto begin = parse_bound(call.argument(query.key + (query.is_reversed() ? 2 : 1)), false);
  auto end = parse_bound(call.argument(query.key + (query.is_reversed() ? 1 : 2)), true);
  if (!begin || !end) {
    return reply_error(call, query.by == By::score ? "ERR min or max is not a float"
                                                   : "ERR min or max not valid string range item");
  }
  auto* zset = call.open(query.key, Type::zset);
  if (zset == nullptr) return std::nullopt;
  if (query.offset < 0 || !is_before(*begin, *end)) return Selection{.zset = zset, .count = 0};
  give_score(*zset, *begin);
  give_score(*zset, *end);
  return Selection{zset,
                   {*begin, *end},
                   query.direction,
                   static_cast<std::uint64_t>(query.offset),
                   query.limit < 0 ? UINT64_MAX : static_cast<std::uint64_t>(query.limit)};
}

// ---- commands -----------------------------------------------------------------------------------

// `may_choose`: the options may choose the direction and the kind of bounds.
std::optional<RangeQuery> parse_range_options(DataCall& call, RangeQuery query, bool may_choose) {
  const bool stores = call.request.command->has(flag_write);
  ArgumentReader in{call.request.arguments, query.key + 3};
  while (in.has_more()) {
    if (!stores && in.accept("withscores")) {
      query.with_scores = true;
    } else if (in.accept("limit", 2)) {
      query.offset = in.integer();
      query.limit = in.integer();
    } else if (may_choose && !query.is_reversed() && in.accept("rev")) {
      query.direction = Direction::backwards;
    } else if (may_choose && query.by == By::rank && in.accept("byscore")) {
      query.by = By::score;
    } else if (may_choose && query.by == By::rank && in.accept("bylex")) {
      query.by = By::name;
    } else {
      in.fail();
    }
  }
  if (query.limit != -1 && query.by == By::rank)
    in.fail(
        "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  if (query.with_scores && query.by == By::name)
    in.fail("ERR syntax error, WITHSCORES not supported in combination with BYLEX");
  return options_or_error(call, in, query);
}

void reply_range(DataCall& call, const RangeQuery& preset, bool may_choose = false) {
  const auto query = parse_range_options(call, preset, may_choose);
  const auto selection = query ? select_members(call, *query) : std::nullopt;
  if (!selection) return;
  ElementWriter writer{call.reply, Type::zset, query->with_scores ? Shape::pairs : Shape::names};
  visit_selection(*selection, [&](const Element& member) { return writer.add(member); });
  writer.finish();
}

void count_range(DataCall& call, By by) {
  const auto selection = select_members(call, {.by = by});
  if (!selection) return;
  call.reply.count(selection->count == 0 ? 0 : selection->zset->count(selection->range));
}

// The rest of a removal in parts. It names members, not ranks, because peers may write meanwhile.
struct RestOfRemoval {
  std::uint64_t removed = 0;
  ElementCopy first{};
  ElementCopy last{};

  ScoreRange range() const { return {{first.score, first.name}, {last.score, last.name, true}}; }
  std::vector<core::Bytes> encode() const {
    return {core::little_endian(removed), first.name, crdt::encode_score(first.score), last.name,
            crdt::encode_score(last.score)};
  }
  static RestOfRemoval decode(std::vector<core::Bytes> items) {
    items.resize(5);
    return {core::from_little_endian(items[0]),
            {.name = items[1], .score = crdt::decode_score(items[2])},
            {.name = items[3], .score = crdt::decode_score(items[4])}};
  }
};

ElementCopy copy_of_member(const Element& member) {
  return {.name = core::Bytes{member.name}, .score = member.score};
}

// Requires a selection that goes forwards, and has no limit.
ElementCopy last_member_of(Selection selection) {
  if (selection.following) {
    selection.skip += selection.count - 1;
    *selection.following -= selection.count - 1;
  } else {
    selection.direction = Direction::backwards;
  }
  ElementCopy last;
  visit_selection(selection, [&](const Element& member) {
    last = copy_of_member(member);
    return false;
  });
  return last;
}

void remove_range(DataCall& call, By by) {
  const bool has_begun = call.budget != nullptr && !call.budget->progress.empty();
  auto rest = has_begun ? RestOfRemoval::decode(call.budget->progress) : RestOfRemoval{};
  const auto selection = has_begun ? Selection{call.open(1, Type::zset), rest.range()}
                                   : select_members(call, {.by = by});
  if (!selection || selection->zset == nullptr) return;
  Gathered members{call};
  std::optional<ElementCopy> next;
  visit_selection(*selection, [&](const Element& member) {
    if (charge_change(call, Type::zset, member)) return members.add(member);
    next = copy_of_member(member);
    return false;
  });
  if (!members.is_complete()) return;
  rest.removed += members.elements.size();
  if (next) {
    call.budget->has_more = true;
    if (!call.budget->is_split) return;
    if (!has_begun) rest.last = last_member_of(*selection);
    rest.first = *std::move(next);
    call.budget->progress = rest.encode();
  }
  if (erase_elements(call, *selection->zset, Type::zset, members.elements) && !next) {
    call.reply.count(rest.removed);
  }
}

}

void zrange(DataCall& call) { reply_range(call, {}, true); }
void zrevrange(DataCall& call) { reply_range(call, {.direction = Direction::backwards}); }
void zrangebyscore(DataCall& call) { reply_range(call, {.by = By::score}); }
void zrangebylex(DataCall& call) { reply_range(call, {.by = By::name}); }

void zrevrangebyscore(DataCall& call) {
  reply_range(call, {.by = By::score, .direction = Direction::backwards});
}

void zrevrangebylex(DataCall& call) {
  reply_range(call, {.by = By::name, .direction = Direction::backwards});
}

void zrangestore(DataCall& call) {
  const auto query = parse_range_options(call, {.key = 2}, true);
  const auto selection = query ? select_members(call, *query) : std::nullopt;
  if (!selection) return;
  Gathered members{call};
  visit_selection(*selection, [&](const Element& member) { return members.add(member); });
  if (members.is_complete()) store_result(call, call.request.key(1), Type::zset, members.elements);
}

void zcount(DataCall& call) { count_range(call, By::score); }
void zlexcount(DataCall& call) { count_range(call, By::name); }
void zremrangebyrank(DataCall& call) { remove_range(call, By::rank); }
void zremrangebyscore(DataCall& call) { remove_range(call, By::score); }
void zremrangebylex(DataCall& call) { remove_range(call, By::name); }

Rows range_rows() {
  return {
      {"zrange", -4, flags_looks, one_key, "sorted-set", "1.2.0",
       "Returns a range of members. Options: BYSCORE BYLEX, REV, LIMIT, WITHSCORES.", zrange},
      {"zrevrange", -4, flags_looks, one_key, "sorted-set", "1.2.0",
       "Equivalent to ZRANGE with REV.", zrevrange},
      {"zrangebyscore", -4, flags_looks, one_key, "sorted-set", "1.0.5",
       "Equivalent to ZRANGE with BYSCORE.", zrangebyscore},
      {"zrevrangebyscore", -4, flags_looks, one_key, "sorted-set", "2.2.0",
       "Equivalent to ZRANGE with BYSCORE and REV.", zrevrangebyscore},
      {"zrangebylex", -4, flags_looks, one_key, "sorted-set", "2.8.9",
       "Equivalent to ZRANGE with BYLEX.", zrangebylex},
      {"zrevrangebylex", -4, flags_looks, one_key, "sorted-set", "2.8.9",
       "Equivalent to ZRANGE with BYLEX and REV.", zrevrangebylex},
      {"zrangestore", -5, flags_stores, two_keys, "sorted-set", "6.2.0",
       "Stores the result of ZRANGE in a destination key.", zrangestore},
      {"zcount", 4, flags_looks | flag_fast, one_key, "sorted-set", "2.0.0",
       "Returns the number of members in a range of scores.", zcount},
      {"zlexcount", 4, flags_looks | flag_fast, one_key, "sorted-set", "2.8.9",
       "Returns the number of members in a lexicographical range.", zlexcount},
      {"zremrangebyrank", 4, flags_takes, one_key, "sorted-set", "2.0.0",
       "Removes the members in a range of ranks.", zremrangebyrank},
      {"zremrangebyscore", 4, flags_takes, one_key, "sorted-set", "1.2.0",
       "Removes the members in a range of scores.", zremrangebyscore},
      {"zremrangebylex", 4, flags_takes, one_key, "sorted-set", "2.8.9",
       "Removes the members in a lexicographical range.", zremrangebylex},
  };
}

}
