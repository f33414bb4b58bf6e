// Increments of strings and of fields. Each changes only the share of this node, so those of all
// nodes add up (crdt/README.md).

#include <cmath>
#include <cstdint>
#include <optional>

#include "crdt/decimal.h"
#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/numbers.h"

namespace starling::resp::commands {
namespace {

using crdt::Decimal;

constexpr std::string_view not_finite_sum = "ERR increment would produce NaN or Infinity";
constexpr std::string_view decimal_too_large =
    "ERR value is out of range: numbers that are incremented must be between -1.7e21 and 1.7e21";

// These two return none if they have written an error.
std::optional<std::int64_t> integer_sum(DataCall& call, core::BytesView text, std::int64_t amount,
                                        std::string_view not_a_number) {
  const auto present = parse_integer(text);
  if (!present) return reply_error(call, not_a_number);
  std::int64_t sum = 0;
  if (!__builtin_add_overflow(*present, amount, &sum)) return sum;
  return reply_error(call, "ERR increment or decrement would overflow");
}

std::optional<Decimal> decimal_of(DataCall& call, core::BytesView text,
                                  std::string_view not_a_number, std::string_view infinite) {
  if (const auto number = Decimal::parse(text)) return number;
  const auto approximate = parse_double(text);
  if (!approximate) return reply_error(call, not_a_number);
  return reply_error(call, std::isinf(*approximate) ? infinite : decimal_too_large);
}

// False: the sum is out of range, and the reply is an error.
bool reply_decimal_sum(DataCall& call, Decimal present, Decimal amount) {
  const auto sum = present.checked_sum(amount);
  sum ? call.reply.bulk(sum->text()) : call.reply.error(decimal_too_large);
  return sum.has_value();
}

// The present value of the string or field; "0" if it is absent. Valid until the next call.
core::BytesView counter_text(DataCall& call) {
  const auto* record = call.find(1);
  return record == nullptr ? core::BytesView{"0"} : record->value;
}
core::BytesView counter_text(node::Collection& hash, core::BytesView name) {
  const auto field = hash.find(Type::hash, name);
  return field ? field->value : "0";
}

void add_integer(DataCall& call, std::int64_t amount) {
  auto* counter = call.open(1, Type::string);
  if (counter == nullptr) return;
  const auto sum = integer_sum(call, counter_text(call), amount, texts::not_an_integer);
  if (!sum) return;
  counter->add(Decimal::from_integer(amount));
  call.reply.integer(*sum);
}

}

void incr(DataCall& call) { add_integer(call, 1); }
void decr(DataCall& call) { add_integer(call, -1); }

void incrby(DataCall& call) {
  if (const auto amount = integer_at(call, 2)) add_integer(call, *amount);
}

void decrby(DataCall& call) {
  const auto amount = integer_at(call, 2);
  if (!amount) return;
  if (*amount == INT64_MIN) return call.reply.error("ERR decrement would overflow");
  add_integer(call, -*amount);
}

void incrbyfloat(DataCall& call) {
  auto* counter = call.open(1, Type::string);
  if (counter == nullptr) return;
  const auto present = decimal_of(call, counter_text(call), texts::not_a_float, not_finite_sum);
  if (!present) return;
  const auto amount = decimal_of(call, call.argument(2), texts::not_a_float, not_finite_sum);
  if (amount && reply_decimal_sum(call, *present, *amount)) counter->add(*amount);
}

void hincrby(DataCall& call) {
  const auto amount = integer_at(call, 3);
  auto* hash = amount ? call.open(1, Type::hash) : nullptr;
  if (hash == nullptr) return;
  const auto& name = call.argument(2);
  const auto sum =
      integer_sum(call, counter_text(*hash, name), *amount, "ERR hash value is not an integer");
  if (!sum) return;
  hash->add_to_field(name, Decimal::from_integer(*amount));
  call.reply.integer(*sum);
}

void hincrbyfloat(DataCall& call) {
  const auto amount =
      decimal_of(call, call.argument(3), texts::not_a_float, "ERR value is NaN or Infinity");
  auto* hash = amount ? call.open(1, Type::hash) : nullptr;
  if (hash == nullptr) return;
  const auto& name = call.argument(2);
  const auto present =
      decimal_of(call, counter_text(*hash, name), "ERR hash value is not a float", not_finite_sum);
  if (present && reply_decimal_sum(call, *present, *amount)) hash->add_to_field(name, *amount);
}

Rows counter_rows() {
  constexpr auto flags = flags_adds | flag_fast;
  return {
      {"incr", 2, flags, one_key, "string", "1.0.0", "Adds 1 to an integer.", incr},
      {"decr", 2, flags, one_key, "string", "1.0.0", "Subtracts 1 from an integer.", decr},
      {"incrby", 3, flags, one_key, "string", "1.0.0", "Increments an integer by the given amount.",
       incrby},
      {"decrby", 3, flags, one_key, "string", "1.0.0", "Decrements an integer by the given amount.",
       decrby},
      {"incrbyfloat", 3, flags, one_key, "string", "2.6.0",
       "Increments a number by an amount with up to 17 decimal places.", incrbyfloat},
      {"hincrby", 4, flags, one_key, "hash", "2.0.0",
       "Increments the integer in a field by the given amount.", hincrby},
      {"hincrbyfloat", 4, flags, one_key, "hash", "2.6.0",
       "Increments the number in a field by an amount with up to 17 decimal places.", hincrbyfloat},
  };
}

}
