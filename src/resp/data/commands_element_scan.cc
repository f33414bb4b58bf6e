// HSCAN, SSCAN and ZSCAN list elements in the order of their names. A cursor stands for the next
// name (resp/dispatch/cursors.h). If this node does not remember it, the scan begins again:
// elements are then listed twice, but none is left out.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "core/limits.h"
#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/dispatch/commands.h"
#include "resp/limits.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/glob.h"
#include "resp/protocol/numbers.h"

namespace starling::resp::commands {
namespace {

struct ElementScan {
  Shape shape;
  core::BytesView pattern = "*";
  std::uint64_t count = 10;  // Elements to look at.
};

std::optional<ElementScan> parse_element_scan(DataCall& call, Type type) {
  ElementScan options{type == Type::set ? Shape::names : Shape::texts};
  ArgumentReader in{call.request.arguments, 3};
  while (in.has_more()) {
    if (in.accept("match")) {
      options.pattern = in.next();
    } else if (in.accept("count")) {
      const auto count = in.integer();
      in.require(count >= 1);
      options.count = std::min(static_cast<std::size_t>(count), core::limits::scan_records_max);
    } else if (in.accept("novalues")) {
      in.require(type == Type::hash, "ERR NOVALUES option can only be used in HSCAN");
      options.shape = Shape::names;
    } else if (in.accept("noscores")) {
      in.require(type == Type::zset, "ERR NOSCORES option can only be used in ZSCAN");
      options.shape = Shape::names;
    } else {
      in.fail();
    }
  }
  in.require(options.pattern.size() <= limits::pattern_bytes_max, texts::pattern_too_long);
  return options_or_error(call, in, options);
}

// Writes the matching elements of one step. Returns the name at which the next step begins, or none
// at the end.
std::optional<core::Bytes> scan_step(DataCall& call, node::Collection& collection, Type type,
                                     const ElementScan& options, core::BytesView from) {
  const auto prefix = literal_prefix(options.pattern);
  const auto begin = call.reply.size();
  ElementWriter writer{call.reply, type, options.shape};
  std::optional<core::Bytes> next;
  std::size_t looked_at = 0;
  std::size_t bytes = 0;
  std::size_t steps = 0;
  static_assert(limits::pattern_bytes_max <= core::limits::short_name_bytes_max);
  collection.each(type, std::max<core::BytesView>(from, prefix), 0, [&](const Element& element) {
    if (!element.name.starts_with(prefix)) return false;
    bytes += element.name.size() + element.value.size();
    steps += options.pattern.size() * element.name.size();
    const bool is_enough = looked_at == options.count || bytes > core::limits::scan_bytes_max ||
                           steps > limits::match_steps_max;
    if (is_enough && looked_at > 0) {
      next = crdt::sub_key_of(element.name);
      return false;
    }
    ++looked_at;
    constexpr auto steps_max = 4 * limits::match_steps_max;
    auto left = steps_max;
    const auto matches = matches_glob_within(options.pattern, element.name, left);
    call.records.spend((steps_max - left) / limits::match_steps_per_work);
    if (matches) return !*matches || writer.add(element);
    call.reply.cut_back(begin);
    stop_call(call,
              "ERR the pattern takes too long to match against an element of this key; use a "
              "simpler pattern");
    return false;
  });
  if (!call.is_stopped) writer.finish();
  return next;
}

void scan_elements(DataCall& call, Type type) {
  const auto cursor = parse_unsigned(call.argument(2));
  if (!cursor) return call.reply.error(texts::invalid_cursor);
  auto* collection = call.open(1, type);
  auto options = collection != nullptr ? parse_element_scan(call, type) : std::nullopt;
  if (!options) return;
  if (collection->state().size <= limits::scan_whole_elements_max) {
    options->count = limits::scan_whole_elements_max;
  }
  auto& cursors = call.service.cursors;
  const auto key = core::begin_of_elements(call.request.key(1));
  const auto rest = cursors.find(*cursor);
  const auto from = rest && rest->begin.starts_with(key) ? rest->begin.substr(key.size()) : "";
  const auto begin = call.reply.size();
  const auto next = scan_step(call, *collection, type, *options, from);
  if (call.is_stopped || call.records.has_cache_misses()) return;
  Reply head{call.reply.protocol()};
  head.array(2);
  head.bulk(std::to_string(next ? cursors.remember({key + *next, {}}) : 0));
  call.reply.insert(begin, head.view());
}

}

void hscan(DataCall& call) { scan_elements(call, Type::hash); }
void sscan(DataCall& call) { scan_elements(call, Type::set); }
void zscan(DataCall& call) { scan_elements(call, Type::zset); }

Rows element_scan_rows() {
  return {
      {"hscan", -3, flags_looks, one_key, "hash", "2.8.0",
       "Returns a batch of fields and a cursor for the next call. Options: MATCH COUNT NOVALUES.",
       hscan},
      {"sscan", -3, flags_looks, one_key, "set", "2.8.0",
       "Returns a batch of members and a cursor for the next call. Options: MATCH COUNT.", sscan},
      {"zscan", -3, flags_looks, one_key, "sorted-set", "2.8.0",
       "Returns a batch of members and a cursor for the next call. Options: MATCH COUNT NOSCORES.",
       zscan},
  };
}

}
