// Unions, intersections and differences of sets and sorted sets. A member of a set has the score 1.

#include <fmt/core.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>
#include <span>
#include <tuple>
#include <utility>
#include <vector>

#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/dispatch/commands.h"
#include "resp/limits.h"
#include "resp/protocol/argument_reader.h"

namespace starling::resp::commands {
namespace {

enum class Combine : std::uint8_t { unite, intersect, subtract };
enum class Outcome : std::uint8_t { replied, stored, counted };
enum class Aggregate : std::uint8_t { sum, min, max };

struct Operand {
  node::Collection* collection;
  node::KeyState state;
  double weight = 1;

  double weighted(const Element& member) const {
    return weight * (state.type == Type::zset ? member.score : 1);
  }
};

struct Combination {
  Type type;  // Of the result.
  Combine how;
  Outcome outcome;
  std::vector<Operand> operands{};
  Aggregate aggregate = Aggregate::sum;
  bool with_scores = false;
  std::uint64_t limit = 0;  // Of a count; 0: none.
};

// Infinity minus infinity, and infinity times zero, are 0 in Redis.
double zero_if_nan(double score) { return std::isnan(score) ? 0 : score; }

double aggregated(Aggregate aggregate, double so_far, double score) {
  if (aggregate == Aggregate::sum) return zero_if_nan(so_far + score);
  return aggregate == Aggregate::min ? std::min(so_far, score) : std::max(so_far, score);
}

// ---- computing ----------------------------------------------------------------------------------

// Visits the members of the first operand that are in all others, or in none of them.
void filter_members(DataCall& call, const Combination& combination, node::Collection::Visit visit) {
  const auto& first = combination.operands.front();
  if (first.state.size == 0) return;
  const bool must_be_there = combination.how == Combine::intersect;
  std::size_t lookups = 0;
  first.collection->each(first.state.type, {}, 0, [&](const Element& member) {
    auto score = zero_if_nan(first.weighted(member));
    for (const auto& other : std::span{combination.operands}.subspan(1)) {
      if (++lookups > limits::call_lookups_max) {
        stop_call(call, texts::looks_up_too_many);
        return false;
      }
      const auto found = other.state.size == 0
                             ? std::nullopt
                             : other.collection->find(other.state.type, member.name);
      if (found.has_value() != must_be_there) return true;
      if (found) score = aggregated(combination.aggregate, score, other.weighted(*found));
    }
    return visit({.name = member.name, .score = score});
  });
}

void unite_members(const Combination& combination, Gathered& gathered) {
  for (const auto& operand : combination.operands) {
    if (operand.state.size == 0) continue;
    bool fits = true;
    operand.collection->each(operand.state.type, {}, 0, [&](const Element& member) {
      fits = gathered.add({.name = member.name, .score = zero_if_nan(operand.weighted(member))});
      return fits;
    });
    if (!fits) return;
  }
  auto& members = gathered.elements;
  std::ranges::stable_sort(members, {}, &ElementCopy::name);
  std::size_t kept = 0;
  for (auto& member : members) {
    if (kept > 0 && members[kept - 1].name == member.name) {
      auto& score = members[kept - 1].score;
      score = aggregated(combination.aggregate, score, member.score);
    } else {
      std::swap(members[kept++], member);
    }
  }
  members.resize(kept);
}

void reply_combined_count(DataCall& call, const Combination& combination) {
  std::uint64_t count = 0;
  filter_members(call, combination, [&](const Element&) { return ++count != combination.limit; });
  if (!call.is_stopped) call.reply.count(count);
}

void run_combination(DataCall& call, Combination combination) {
  // An intersection begins with the smallest operand. Redis also adds scores in this order.
  if (combination.how != Combine::subtract) {
    std::ranges::stable_sort(combination.operands, {},
                             [](const Operand& operand) { return operand.state.size; });
  }
  if (combination.outcome == Outcome::counted) return reply_combined_count(call, combination);
  Gathered gathered{call};
  if (combination.how == Combine::unite) {
    unite_members(combination, gathered);
  } else {
    filter_members(call, combination, [&](const Element& member) { return gathered.add(member); });
  }
  if (!gathered.is_complete()) return;
  auto& members = gathered.elements;
  if (combination.outcome == Outcome::stored) {
    return store_result(call, call.request.key(1), combination.type, members);
  }
  if (combination.type == Type::set) return reply_elements(call, Type::set, Shape::set, members);
  std::ranges::sort(members, [](const ElementCopy& a, const ElementCopy& b) {
    return std::tie(a.score, a.name) < std::tie(b.score, b.name);
  });
  reply_elements(call, Type::zset, combination.with_scores ? Shape::pairs : Shape::names, members);
}

// ---- arguments ----------------------------------------------------------------------------------
// In the following functions, false means that the reply is an error.

bool open_operands(DataCall& call, std::size_t begin, std::size_t end, Combination& combination) {
  for (auto at = begin; at < end; ++at) {
    auto& collection = call.records.collection(call.request.key(at));
    const auto state = call.describe(at);
    if (state.type != Type::none && state.type != Type::set && state.type != combination.type) {
      call.has_wrong_type = true;
      return false;
    }
    combination.operands.push_back({&collection, state});
  }
  return true;
}

Aggregate read_aggregate(ArgumentReader& in) {
  if (in.accept("min")) return Aggregate::min;
  if (in.accept("max")) return Aggregate::max;
  in.require(in.accept("sum"));
  return Aggregate::sum;
}

bool parse_combine_options(DataCall& call, std::size_t first, Combination& combination) {
  const bool is_counted = combination.outcome == Outcome::counted;
  const bool has_scores = !is_counted && combination.how != Combine::subtract;
  ArgumentReader in{call.request.arguments, first};
  while (in.has_more()) {
    if (has_scores && in.accept("weights", combination.operands.size())) {
      for (auto& operand : combination.operands)
        operand.weight = in.real("ERR weight value is not a float");
    } else if (has_scores && in.accept("aggregate")) {
      combination.aggregate = read_aggregate(in);
    } else if (combination.outcome == Outcome::replied && in.accept("withscores")) {
      combination.with_scores = true;
    } else if (is_counted && in.accept("limit")) {
      combination.limit = in.number(0, INT64_MAX, "ERR LIMIT can't be negative");
    } else {
      in.fail();
    }
  }
  if (in.has_failed()) call.reply.error(in.error());
  return !in.has_failed();
}

void combine_sets(DataCall& call, Combine how, Outcome outcome) {
  Combination combination{Type::set, how, outcome};
  if (open_operands(call, outcome == Outcome::stored ? 2 : 1, call.arguments(), combination)) {
    run_combination(call, std::move(combination));
  }
}

void combine_sorted_sets(DataCall& call, Combine how, Outcome outcome) {
  const std::size_t first = outcome == Outcome::stored ? 3 : 2;
  const auto count = integer_at(call, first - 1);
  if (!count) return;
  if (*count < 1) {
    return call.reply.error(fmt::format("ERR at least 1 input key is needed for '{}' command",
                                        call.request.command->name));
  }
  const auto end = first + static_cast<std::size_t>(*count);
  if (end > call.arguments()) return call.reply.error(texts::syntax);
  Combination combination{Type::zset, how, outcome};
  if (open_operands(call, first, end, combination) &&
      parse_combine_options(call, end, combination)) {
    run_combination(call, std::move(combination));
  }
}

}

void sunion(DataCall& call) { combine_sets(call, Combine::unite, Outcome::replied); }
void sinter(DataCall& call) { combine_sets(call, Combine::intersect, Outcome::replied); }
void sdiff(DataCall& call) { combine_sets(call, Combine::subtract, Outcome::replied); }
void sunionstore(DataCall& call) { combine_sets(call, Combine::unite, Outcome::stored); }
void sinterstore(DataCall& call) { combine_sets(call, Combine::intersect, Outcome::stored); }
void sdiffstore(DataCall& call) { combine_sets(call, Combine::subtract, Outcome::stored); }

void sintercard(DataCall& call) {
  const auto count = count_at(call, 1, 1, texts::no_numkeys);
  if (!count) return;
  const auto end = 2 + *count;
  if (end > call.arguments()) return call.reply.error(texts::numkeys_too_large);
  Combination combination{Type::set, Combine::intersect, Outcome::counted};
  if (parse_combine_options(call, end, combination) && open_operands(call, 2, end, combination)) {
    run_combination(call, std::move(combination));
  }
}

void zunion(DataCall& call) { combine_sorted_sets(call, Combine::unite, Outcome::replied); }
void zinter(DataCall& call) { combine_sorted_sets(call, Combine::intersect, Outcome::replied); }
void zdiff(DataCall& call) { combine_sorted_sets(call, Combine::subtract, Outcome::replied); }
void zunionstore(DataCall& call) { combine_sorted_sets(call, Combine::unite, Outcome::stored); }
void zinterstore(DataCall& call) { combine_sorted_sets(call, Combine::intersect, Outcome::stored); }
void zdiffstore(DataCall& call) { combine_sorted_sets(call, Combine::subtract, Outcome::stored); }
void zintercard(DataCall& call) { combine_sorted_sets(call, Combine::intersect, Outcome::counted); }

Rows combine_rows() {
  return {
      {"sunion", -2, flags_looks, only_keys, "set", "1.0.0",
       "Returns the members that are in any of the sets.", sunion},
      {"sinter", -2, flags_looks, only_keys, "set", "1.0.0",
       "Returns the members that are in all of the sets.", sinter},
      {"sdiff", -2, flags_looks, only_keys, "set", "1.0.0",
       "Returns the members of the first set that are not in any of the others.", sdiff},
      {"sunionstore", -3, flags_stores, only_keys, "set", "1.0.0",
       "Stores the result of SUNION in a destination key.", sunionstore},
      {"sinterstore", -3, flags_stores, only_keys, "set", "1.0.0",
       "Stores the result of SINTER in a destination key.", sinterstore},
      {"sdiffstore", -3, flags_stores, only_keys, "set", "1.0.0",
       "Stores the result of SDIFF in a destination key.", sdiffstore},
      {"sintercard", -3, flags_looks, counted_keys, "set", "7.0.0",
       "Returns how many members are in all of the sets. Option: LIMIT.", sintercard},
      {"zunion", -3, flags_looks, counted_keys, "sorted-set", "6.2.0",
       "Returns the members that are in any of the keys. Options: WEIGHTS AGGREGATE WITHSCORES.",
       zunion},
      {"zinter", -3, flags_looks, counted_keys, "sorted-set", "6.2.0",
       "Returns the members that are in all of the keys. Options: WEIGHTS AGGREGATE WITHSCORES.",
       zinter},
      {"zdiff", -3, flags_looks, counted_keys, "sorted-set", "6.2.0",
       "Returns the members of the first key that are not in any of the others. Option: "
       "WITHSCORES.",
       zdiff},
      {"zunionstore", -4, flags_stores, target_and_counted_keys, "sorted-set", "2.0.0",
       "Stores the result of ZUNION in a destination key.", zunionstore},
      {"zinterstore", -4, flags_stores, target_and_counted_keys, "sorted-set", "2.0.0",
       "Stores the result of ZINTER in a destination key.", zinterstore},
      {"zdiffstore", -4, flags_stores, target_and_counted_keys, "sorted-set", "6.2.0",
       "Stores the result of ZDIFF in a destination key.", zdiffstore},
      {"zintercard", -3, flags_looks, counted_keys, "sorted-set", "7.0.0",
       "Returns how many members are in all of the keys. Option: LIMIT.", zintercard},
  };
}

}
