// Commands on string values. Each is a pure function of the records that it names.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/data/expiry.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

void reply_value(DataCall& call, const core::Record* record) {
  if (record == nullptr) return call.reply.null();
  call.reply.bulk(record->value);
}

// ---- SET and its options ----------------------------------------------------------------------

struct WriteOptions {
  std::optional<ExpiryForm> form;
  std::size_t amount = 0;  // Index of the argument with the time.
  bool keeps_expiry = false;
  bool persists = false;
  bool only_if_absent = false;
  bool only_if_present = false;
  bool answers_old = false;
};

// Parses the options of SET or GETEX, which begin at argument `first`. None: a syntax error.
std::optional<WriteOptions> parse_options(const DataCall& call, std::size_t first, bool is_set) {
  WriteOptions options;
  for (auto at = first; at < call.arguments(); ++at) {
    const auto& word = call.argument(at);
    const bool has_time = options.form || options.keeps_expiry || options.persists;
    if (const auto form = expiry_form_of(word); form && !has_time) {
      if (++at == call.arguments()) return std::nullopt;
      options.form = form;
      options.amount = at;
    } else if (!is_set && core::equals_ignoring_case(word, "persist") && !has_time) {
      options.persists = true;
    } else if (is_set && core::equals_ignoring_case(word, "keepttl") && !has_time) {
      options.keeps_expiry = true;
    } else if (is_set && core::equals_ignoring_case(word, "nx") && !options.only_if_present) {
      options.only_if_absent = true;
    } else if (is_set && core::equals_ignoring_case(word, "xx") && !options.only_if_absent) {
      options.only_if_present = true;
    } else if (is_set && core::equals_ignoring_case(word, "get")) {
      options.answers_old = true;
    } else {
      return std::nullopt;
    }
  }
  return options;
}

// Parses the expiry time in the argument at `index`. None: an error has been written.
std::optional<std::uint64_t> parse_expiry(DataCall& call, std::size_t index, ExpiryForm form) {
  const auto amount = integer_at(call, index);
  if (!amount) return std::nullopt;
  const auto at = expiry_at(call, *amount, form);
  if (*amount <= 0 || !at)
    return reply_error(call, invalid_expire_time(call.request.command->name));
  return static_cast<std::uint64_t>(*at);
}

void set_with_expiry(DataCall& call, ExpiryForm form) {
  const auto expiry = parse_expiry(call, 2, form);
  if (!expiry) return;
  call.put(1, call.take_argument(3), *expiry);
  call.reply.ok();
}

}

void get(DataCall& call) { reply_value(call, call.find(1)); }

void set(DataCall& call) {
  const auto options = parse_options(call, 3, true);
  if (!options) return call.reply.error(texts::syntax);
  std::optional<std::uint64_t> expiry{0};
  if (options->form) expiry = parse_expiry(call, options->amount, *options->form);
  if (!expiry) return;
  if (options->answers_old) reply_value(call, call.find(1));
  const bool must_look =
      options->keeps_expiry || options->only_if_absent || options->only_if_present;
  const auto old = must_look ? call.describe(1) : node::KeyState{};
  if (old.type == crdt::Type::none ? options->only_if_present : options->only_if_absent) {
    if (!options->answers_old) call.reply.null();
    return;
  }
  if (options->keeps_expiry) expiry = old.expiry_ms;
  call.put(1, call.take_argument(2), *expiry);
  if (!options->answers_old) call.reply.ok();
}

void setex(DataCall& call) { set_with_expiry(call, from_now_in_seconds); }
void psetex(DataCall& call) { set_with_expiry(call, from_now_in_ms); }

void setnx(DataCall& call) {
  if (call.describe(1).type != crdt::Type::none) return call.reply.integer(0);
  call.put(1, call.take_argument(2), 0);
  call.reply.integer(1);
}

void getset(DataCall& call) {
  reply_value(call, call.find(1));
  call.put(1, call.take_argument(2), 0);
}

void getdel(DataCall& call) {
  reply_value(call, call.find(1));
  call.erase(1);
}

void getex(DataCall& call) {
  const auto options = parse_options(call, 2, false);
  if (!options) return call.reply.error(texts::syntax);
  std::optional<std::uint64_t> expiry{0};
  if (options->form) expiry = parse_expiry(call, options->amount, *options->form);
  if (!expiry) return;
  const auto* record = call.find(1);
  reply_value(call, record);
  const bool changes = record != nullptr && (options->form || options->persists) &&
                       record->head.expiry_ms != *expiry;
  if (changes) call.amend(1, *expiry);
}

// ---- several keys -----------------------------------------------------------------------------

void mget(DataCall& call) {
  call.reply.array(call.arguments() - 1);
  for (std::size_t at = 1; at < call.arguments(); ++at) {
    reply_value(call, call.find_string(at));
    if (call.reply.is_cut()) return;
  }
}

void mset(DataCall& call) {
  if (call.arguments() % 2 == 0) return call.reply.error(texts::wrong_arity("mset"));
  for (std::size_t at = 1; at < call.arguments(); at += 2)
    call.put(at, call.take_argument(at + 1), 0);
  call.reply.ok();
}

void msetnx(DataCall& call) {
  if (call.arguments() % 2 == 0) return call.reply.error(texts::wrong_arity("msetnx"));
  for (std::size_t at = 1; at < call.arguments(); at += 2) {
    if (call.describe(at).type != crdt::Type::none) return call.reply.integer(0);
  }
  for (std::size_t at = 1; at < call.arguments(); at += 2)
    call.put(at, call.take_argument(at + 1), 0);
  call.reply.integer(1);
}

// ---- parts of a value -------------------------------------------------------------------------

void strlen(DataCall& call) {
  const auto* record = call.find(1);
  call.reply.integer(record == nullptr ? 0 : static_cast<std::int64_t>(record->value.size()));
}

void append(DataCall& call) {
  const auto* record = call.find(1);
  const auto before = record == nullptr ? 0 : record->value.size();
  const auto expiry = record == nullptr ? 0 : record->head.expiry_ms;
  if (before + call.argument(2).size() > call.request.value_bytes_max) {
    return stop_call(call, texts::value_too_large(call.request.value_bytes_max));
  }
  auto value = record == nullptr ? core::Bytes{} : call.take_value(1);
  value += call.argument(2);
  const auto size = value.size();
  call.put(1, std::move(value), expiry);
  call.reply.integer(static_cast<std::int64_t>(size));
}

void getrange(DataCall& call) {
  const auto first = integer_at(call, 2);
  const auto last = first ? integer_at(call, 3) : std::nullopt;
  if (!last) return;
  const auto* record = call.find(1);
  if (record == nullptr) return call.reply.bulk("");
  const auto size = static_cast<std::int64_t>(record->value.size());
  const auto from_start = [size](std::int64_t index) {
    return index < 0 ? std::max<std::int64_t>(index + size, 0) : index;
  };
  // Two negative indexes in the wrong order: Redis answers an empty string, even if both would be
  // clamped to the first byte.
  const bool is_reversed = *first < 0 && *last < 0 && *first > *last;
  const auto begin = from_start(*first);
  const auto end = std::min(from_start(*last), size - 1);
  if (is_reversed || begin > end) return call.reply.bulk("");
  call.reply.bulk(core::BytesView{record->value}.substr(static_cast<std::size_t>(begin),
                                                        static_cast<std::size_t>(end - begin + 1)));
}

void setrange(DataCall& call) {
  const auto offset = integer_at(call, 2);
  if (!offset) return;
  if (*offset < 0) return call.reply.error(texts::offset);
  const auto& patch = call.argument(3);
  const auto* record = call.find(1);
  const auto before = record == nullptr ? 0 : record->value.size();
  if (patch.empty()) return call.reply.integer(static_cast<std::int64_t>(before));
  const auto begin = static_cast<std::uint64_t>(*offset);
  const auto largest = call.request.value_bytes_max;
  if (begin > largest || begin + patch.size() > largest) {
    return stop_call(call, texts::value_too_large(largest));
  }
  const auto expiry = record == nullptr ? 0 : record->head.expiry_ms;
  auto value = record == nullptr ? core::Bytes{} : call.take_value(1);
  value.resize(std::max(value.size(), begin + patch.size()));
  value.replace(begin, patch.size(), patch);
  const auto size = value.size();
  call.put(1, std::move(value), expiry);
  call.reply.integer(static_cast<std::int64_t>(size));
}

Rows string_rows() {
  return {
      {"get", 2, flags_reads, one_key, "string", "1.0.0", "Returns the value of a key.", get},
      {"set", -3, flags_decides | flag_heads | flag_get_option, one_key, "string", "1.0.0",
       "Sets a key. Options: EX PX EXAT PXAT KEEPTTL, NX XX, GET.", set},
      {"setex", 4, flags_writes | flag_heads, one_key, "string", "2.0.0",
       "Sets a key with a TTL in seconds.", setex},
      {"psetex", 4, flags_writes | flag_heads, one_key, "string", "2.6.0",
       "Sets a key with a TTL in milliseconds.", psetex},
      {"setnx", 3, flags_decides | flag_fast | flag_heads, one_key, "string", "1.0.0",
       "Sets a key if it does not exist.", setnx},
      {"getset", 3, flags_decides | flag_fast, one_key, "string", "1.0.0",
       "Sets a key and returns the old value.", getset},
      {"getdel", 2, flag_write | flag_fast | flag_per_node, one_key, "string", "6.2.0",
       "Returns the value and deletes the key.", getdel},
      {"getex", -2, flags_amends, one_key, "string", "6.2.0",
       "Returns the value and sets its expiry. Options: EX PX EXAT PXAT PERSIST.", getex},
      {"mget", -2, flags_reads | flag_slices, only_keys, "string", "1.0.0",
       "Returns the values of the given keys.", mget},
      {"mset", -3, flags_writes | flag_heads, keys_and_values, "string", "1.0.1",
       "Sets the given keys, atomically on this node.", mset},
      {"msetnx", -3, flags_decides | flag_heads, keys_and_values, "string", "1.0.1",
       "Sets the given keys if none of them exists.", msetnx},
      {"strlen", 2, flags_reads, one_key, "string", "2.2.0", "Returns the length of a value.",
       strlen},
      {"append", 3, flags_decides | flag_fast, one_key, "string", "2.0.0", "Appends to a value.",
       append},
      {"getrange", 4, flag_readonly, one_key, "string", "2.4.0", "Returns part of a string.",
       getrange},
      {"substr", 4, flag_readonly, one_key, "string", "1.0.0", "Returns part of a string.",
       getrange},
      {"setrange", 4, flags_decides, one_key, "string", "2.2.0", "Overwrites part of a string.",
       setrange},
  };
}

}
