// Commands on single members of a sorted set, and on those at its ends.

#include <cmath>
#include <cstdint>
#include <optional>
#include <vector>

#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/data/pops.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/argument_reader.h"

namespace starling::resp::commands {
namespace {

using core::Direction;
using replica::ScoreRange;

struct ZaddOptions : ScoreRules {
  bool increments = false;
  std::size_t first = 2;  // Index of the first score.
};

bool accept_zadd_option(ArgumentReader& in, ZaddOptions& options) {
  return in.accept_flag("nx", options.only_new) || in.accept_flag("xx", options.only_present) ||
         in.accept_flag("gt", options.only_greater) || in.accept_flag("lt", options.only_less) ||
         in.accept_flag("ch", options.counts_changed) || in.accept_flag("incr", options.increments);
}

std::optional<ZaddOptions> parse_zadd_options(DataCall& call) {
  ZaddOptions options;
  ArgumentReader in{call.request.arguments, options.first};
  while (accept_zadd_option(in, options)) ++options.first;
  const auto rest = in.remaining();
  if (rest == 0 || rest % 2 != 0) return reply_error(call, texts::syntax);
  if (options.only_new && options.only_present) {
    return reply_error(call, "ERR XX and NX options at the same time are not compatible");
  }
  if (int{options.only_new} + int{options.only_greater} + int{options.only_less} > 1) {
    return reply_error(call, "ERR GT, LT, and/or NX options at the same time are not compatible");
  }
  if (options.increments && rest > 2) {
    return reply_error(call, "ERR INCR option supports a single increment-element pair");
  }
  return options;
}

std::optional<double> score_of(node::Collection& zset, core::BytesView name) {
  const auto member = zset.find(Type::zset, name);
  return member ? std::optional{member->score} : std::nullopt;
}

// The amount is the argument at `index`, and the member the next one.
void increment_score(DataCall& call, const ScoreRules& rules, std::size_t index) {
  const auto amount = double_at(call, index);
  auto* zset = amount ? call.open(1, Type::zset) : nullptr;
  if (zset == nullptr) return;
  const auto& name = call.argument(index + 1);
  const auto present = score_of(*zset, name);
  const auto sum = present.value_or(0) + *amount;
  if (!rules.allow(present, sum)) return call.reply.null();
  if (std::isnan(sum)) return call.reply.error("ERR resulting score is not a number (NaN)");
  call.reply.number(zset->add_to_score(name, *amount));
}

void reply_rank(DataCall& call, Direction direction) {
  if (call.arguments() > 4) return call.reply.error(texts::wrong_arity(call.request.command->name));
  const bool with_score = call.arguments() == 4;
  if (with_score && !is_word_at(call, 3, "withscore")) return call.reply.error(texts::syntax);
  auto* zset = call.open(1, Type::zset);
  const auto score = zset != nullptr ? score_of(*zset, call.argument(2)) : std::nullopt;
  if (!score) return with_score ? call.reply.null_array() : call.reply.null();
  auto before = ScoreRange::all();
  const bool is_reversed = direction == Direction::backwards;
  (is_reversed ? before.begin : before.end) =
      replica::ScoreBound{*score, call.argument(2), is_reversed};
  if (with_score) call.reply.array(2);
  call.reply.count(zset->count(before));
  if (with_score) call.reply.number(*score);
}

// Moves up to `count` members from one end into `popped`. False: the handler must return.
bool pop_members(DataCall& call, node::Collection& zset, Direction direction, std::uint64_t count,
                 Gathered& popped) {
  if (count == 0) return true;
  zset.each_by_score(ScoreRange::all(), direction, 0, [&](const Element& member) {
    return popped.add(member) && popped.elements.size() < count;
  });
  return popped.is_complete() && erase_elements(call, zset, Type::zset, popped.elements);
}

void pop_from_end(DataCall& call, Direction direction) {
  if (!reserve_space_for_job(call)) return;
  if (call.arguments() > 3) return call.reply.error(texts::syntax);
  const bool has_count = call.arguments() == 3;
  const auto count = has_count ? count_at(call, 2, 0, texts::not_positive) : 1;
  auto* zset = count ? call.open(1, Type::zset) : nullptr;
  Gathered popped{call};
  if (zset == nullptr || !pop_members(call, *zset, direction, *count, popped)) return;
  reply_elements(call, Type::zset, has_count ? Shape::pairs : Shape::flat, popped.elements);
}

void pop_member_or_block(DataCall& call, Direction direction) {
  const auto options = parse_blocking_pop(call);
  if (!options || !may_pop(call, *options)) return;
  pop_from_first(call, Type::zset, *options, [&](node::Collection& zset, std::size_t index) {
    Gathered popped{call};
    if (!pop_members(call, zset, direction, 1, popped)) return;
    if (popped.elements.empty()) return call.reply.null_array();
    call.reply.array(3);
    call.reply.bulk(call.argument(index));
    call.reply.bulk(popped.elements.front().name);
    call.reply.number(popped.elements.front().score);
  });
}

}

void zadd(DataCall& call) {
  const auto options = parse_zadd_options(call);
  if (!options) return;
  if (options->increments) return increment_score(call, *options, options->first);
  const auto count = (call.arguments() - options->first) / 2;
  if (!may_change(call, count)) return;
  std::vector<Element> members;
  members.reserve(count);
  for (auto at = options->first; at < call.arguments(); at += 2) {
    const auto score = double_at(call, at);
    if (!score) return;
    members.push_back({.name = call.argument(at + 1), .score = *score});
  }
  put_scored(call, *options, members);
}

void zincrby(DataCall& call) { increment_score(call, {}, 2); }
void zrem(DataCall& call) { erase_named(call, Type::zset); }
void zcard(DataCall& call) { reply_size(call, Type::zset); }

// Writes one score for each argument behind the key.
void zscore(DataCall& call) {
  auto* zset = call.open(1, Type::zset);
  for (std::size_t at = 2; zset != nullptr && at < call.arguments(); ++at) {
    const auto score = score_of(*zset, call.argument(at));
    score ? call.reply.number(*score) : call.reply.null();
  }
}

void zmscore(DataCall& call) {
  call.reply.array(call.arguments() - 2);
  zscore(call);
}

void zrank(DataCall& call) { reply_rank(call, Direction::forwards); }
void zrevrank(DataCall& call) { reply_rank(call, Direction::backwards); }
void zpopmin(DataCall& call) { pop_from_end(call, Direction::forwards); }
void zpopmax(DataCall& call) { pop_from_end(call, Direction::backwards); }
void bzpopmin(DataCall& call) { pop_member_or_block(call, Direction::forwards); }
void bzpopmax(DataCall& call) { pop_member_or_block(call, Direction::backwards); }

void zmpop(DataCall& call) {
  const auto options = parse_multiple_pop(call, Type::zset);
  if (!options) return;
  if (options->timeout_ms ? !may_pop(call, *options) : !reserve_space_for_job(call)) return;
  const auto direction = options->is_from_front ? Direction::forwards : Direction::backwards;
  pop_from_first(call, Type::zset, *options, [&](node::Collection& zset, std::size_t index) {
    Gathered popped{call};
    if (!pop_members(call, zset, direction, options->count, popped)) return;
    call.reply.array(2);
    call.reply.bulk(call.argument(index));
    reply_elements(call, Type::zset, Shape::nested, popped.elements);
  });
}

Rows sorted_set_rows() {
  constexpr auto looks = flags_looks | flag_fast;
  constexpr auto waits = flags_takes | flag_blocking;
  return {
      {"zadd", -4, flags_adds | flag_fast | flag_per_node, one_key, "sorted-set", "1.2.0",
       "Adds members or updates their scores. Options: NX XX, GT LT, CH, INCR.", zadd},
      {"zincrby", 4, flags_adds | flag_fast, one_key, "sorted-set", "1.2.0",
       "Increments the score of a member.", zincrby},
      {"zrem", -3, flags_removes | flag_fast, one_key, "sorted-set", "1.2.0", "Removes members.",
       zrem},
      {"zcard", 2, looks, one_key, "sorted-set", "1.2.0", "Returns the number of members.", zcard},
      {"zscore", 3, looks, one_key, "sorted-set", "1.2.0", "Returns the score of a member.",
       zscore},
      {"zmscore", -3, looks, one_key, "sorted-set", "6.2.0",
       "Returns the scores of the given members.", zmscore},
      {"zrank", -3, looks, one_key, "sorted-set", "2.0.0",
       "Returns a member's rank, counting from the lowest score. Option: WITHSCORE.", zrank},
      {"zrevrank", -3, looks, one_key, "sorted-set", "2.0.0",
       "Returns a member's rank, counting from the highest score. Option: WITHSCORE.", zrevrank},
      {"zpopmin", -2, flags_takes | flag_fast, one_key, "sorted-set", "5.0.0",
       "Removes and returns the members with the lowest scores.", zpopmin},
      {"zpopmax", -2, flags_takes | flag_fast, one_key, "sorted-set", "5.0.0",
       "Removes and returns the members with the highest scores.", zpopmax},
      {"zmpop", -4, flags_takes, counted_keys, "sorted-set", "7.0.0",
       "Pops members from the first non-empty sorted set. Options: MIN MAX, COUNT.", zmpop},
      {"bzpopmin", -3, waits | flag_fast, keys_and_timeout, "sorted-set", "5.0.0",
       "Like ZPOPMIN, but blocks until one of the keys has a member. Requires allow_pops.",
       bzpopmin},
      {"bzpopmax", -3, waits | flag_fast, keys_and_timeout, "sorted-set", "5.0.0",
       "Like ZPOPMAX, but blocks until one of the keys has a member. Requires allow_pops.",
       bzpopmax},
      {"bzmpop", -5, waits, timeout_and_counted_keys, "sorted-set", "7.0.0",
       "Like ZMPOP, but blocks until a member is available. Requires allow_pops.", zmpop},
  };
}

}
