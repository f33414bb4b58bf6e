// Commands on keys that do not depend on the value: existence, expiry, type.

#include <algorithm>
#include <cstdint>
#include <optional>

#include "core/limits.h"
#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/data/expiry.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"

namespace starling::resp::commands {
namespace {

// ---- expiry -------------------------------------------------------------------------------------

// None: the options are invalid, and an error has been written.
std::optional<ExpireConditions> parse_conditions(DataCall& call) {
  ExpireConditions conditions;
  for (std::size_t at = 3; at < call.arguments(); ++at) {
    if (conditions.parse_option(call.argument(at))) continue;
    return reply_error(call, "ERR Unsupported option " + call.argument(at));
  }
  if (conditions.if_none && (conditions.if_some || conditions.if_later || conditions.if_earlier)) {
    return reply_error(call, "ERR NX and XX, GT or LT options at the same time are not compatible");
  }
  if (conditions.if_later && conditions.if_earlier) {
    return reply_error(call, "ERR GT and LT options at the same time are not compatible");
  }
  return conditions;
}

void set_expiry(DataCall& call, ExpiryForm form) {
  const auto conditions = parse_conditions(call);
  if (!conditions) return;
  const auto amount = integer_at(call, 2);
  if (!amount) return;
  auto at = expiry_at(call, *amount, form);
  // Redis takes every number in PEXPIREAT. A record can expire until the year 10889.
  if (!at && form == at_ms) at = *amount < 0 ? 0 : core::limits::expiry_ms_max;
  if (!at) return call.reply.error(invalid_expire_time(call.request.command->name));
  const auto state = call.describe(1);
  // A time in the past makes the key expire immediately; 0 would mean that it never does.
  const auto wanted = static_cast<std::uint64_t>(std::max<std::int64_t>(*at, 1));
  if (state.type == Type::none || !conditions->allow(state.expiry_ms, wanted)) {
    return call.reply.integer(0);
  }
  call.amend(1, wanted);
  call.reply.integer(1);
}

constexpr std::int64_t no_key = -2;
constexpr std::int64_t no_expiry = -1;

// Seconds are rounded to the nearest, as in Redis.
void reply_expiry(DataCall& call, ExpiryForm form) {
  const auto state = call.describe(1);
  if (state.type == Type::none) return call.reply.integer(no_key);
  if (state.expiry_ms == 0) return call.reply.integer(no_expiry);
  const auto ms = client_ms(call, state.expiry_ms, form);
  call.reply.integer((ms + form.unit_ms / 2) / form.unit_ms);
}

// Estimated from the first elements of the key that is the second argument.
std::uint64_t mean_element_bytes(DataCall& call, Type type) {
  constexpr std::uint64_t samples_max = 16;
  std::uint64_t samples = 0;
  std::uint64_t bytes = 0;
  if (auto* collection = call.open(2, type)) {
    collection->each(type, {}, 0, [&](const Element& element) {
      bytes += element.name.size() + (type == Type::zset ? sizeof(double) : element.value.size());
      return ++samples < samples_max;
    });
  }
  return bytes / std::max<std::uint64_t>(samples, 1);
}

}

void expire(DataCall& call) { set_expiry(call, from_now_in_seconds); }
void pexpire(DataCall& call) { set_expiry(call, from_now_in_ms); }
void expireat(DataCall& call) { set_expiry(call, at_second); }
void pexpireat(DataCall& call) { set_expiry(call, at_ms); }

void ttl(DataCall& call) { reply_expiry(call, from_now_in_seconds); }
void pttl(DataCall& call) { reply_expiry(call, from_now_in_ms); }
void expiretime(DataCall& call) { reply_expiry(call, at_second); }
void pexpiretime(DataCall& call) { reply_expiry(call, at_ms); }

void persist(DataCall& call) {
  const auto state = call.describe(1);
  if (state.type == Type::none || state.expiry_ms == 0) return call.reply.integer(0);
  call.amend(1, 0);
  call.reply.integer(1);
}

// ---- existence and kind -------------------------------------------------------------------------

void del(DataCall& call) {
  std::int64_t erased = 0;
  for (std::size_t at = 1; at < call.arguments(); ++at) erased += call.erase(at) ? 1 : 0;
  call.reply.integer(erased);
}

void exists(DataCall& call) {
  std::int64_t found = 0;
  for (std::size_t at = 1; at < call.arguments(); ++at) {
    found += call.describe(at).type != Type::none ? 1 : 0;
  }
  call.reply.integer(found);
}

void type(DataCall& call) { call.reply.simple(crdt::name_of(call.describe(1).type)); }

// Redis' names for values of this size. There is only one encoding here.
void object_encoding(DataCall& call) {
  constexpr std::size_t packed_elements_max = 128;
  constexpr std::size_t embedded_bytes_max = 44;  // Redis reports longer strings as "raw".
  const auto state = call.describe(2);
  if (state.type == Type::stream) return call.reply.bulk("stream");
  if (state.size > packed_elements_max) {
    if (state.type == Type::list) return call.reply.bulk("quicklist");
    return call.reply.bulk(state.type == Type::zset ? "skiplist" : "hashtable");
  }
  if (state.size > 0) return call.reply.bulk("listpack");
  const auto* record = call.find_string(2);
  if (record == nullptr) return call.reply.null();
  if (parse_integer(record->value)) return call.reply.bulk("int");
  call.reply.bulk(record->value.size() <= embedded_bytes_max ? "embstr" : "raw");
}

void object_freq(DataCall& call) {
  if (call.describe(2).type == Type::none) return call.reply.null();
  call.reply.error(
      "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
      "when switching between policies at runtime LRU and LFU data will take some time to adjust.");
}

void object_idletime(DataCall& call) {
  if (call.describe(2).type == Type::none) return call.reply.null();
  call.reply.integer(0);
}

// The size on disk, before compression. Records stay in memory only as long as they are cached.
void memory_usage(DataCall& call) {
  ArgumentReader in{call.request.arguments, 3};
  while (in.accept("samples", 1)) in.next();
  if (!in.finish()) return call.reply.error(in.error());
  const auto overhead = call.request.key(2).size() + core::record_header_bytes_max;
  if (const auto state = call.describe(2); state.type > Type::string) {
    const auto records = std::max<std::uint64_t>(state.size, 1);  // A stream may be empty.
    return call.reply.count(records * (overhead + mean_element_bytes(call, state.type)));
  }
  const auto* record = call.find_string(2);
  record == nullptr ? call.reply.null() : call.reply.count(overhead + record->value.size());
}

Rows key_rows() {
  return {
      {"del", -2, flag_write | flag_heads | flag_slices, only_keys, "generic", "1.0.0",
       "Deletes keys.", del},
      {"unlink", -2, flag_write | flag_fast | flag_heads | flag_slices, only_keys, "generic",
       "4.0.0", "Deletes keys.", del},
      {"exists", -2, flags_reads | flag_heads | flag_slices, only_keys, "generic", "1.0.0",
       "Returns how many of the given keys exist.", exists},
      {"touch", -2, flags_reads | flag_heads | flag_slices, only_keys, "generic", "3.2.1",
       "Returns how many of the given keys exist.", exists},
      {"type", 2, flags_reads | flag_heads, one_key, "generic", "1.0.0",
       "Returns the type of a key: string, hash, set, zset, list, stream, or none if it does not "
       "exist.",
       type},
      {"expire", -3, flags_amends, one_key, "generic", "1.0.0",
       "Sets a key's TTL in seconds. Options: NX XX GT LT.", expire},
      {"pexpire", -3, flags_amends, one_key, "generic", "2.6.0",
       "Sets a key's TTL in milliseconds. Options: NX XX GT LT.", pexpire},
      {"expireat", -3, flags_amends, one_key, "generic", "1.2.0",
       "Sets a key to expire at a Unix time in seconds. Options: NX XX GT LT.", expireat},
      {"pexpireat", -3, flags_amends, one_key, "generic", "2.6.0",
       "Sets a key to expire at a Unix time in milliseconds. Options: NX XX GT LT.", pexpireat},
      {"ttl", 2, flags_reads | flag_heads, one_key, "generic", "1.0.0",
       "Returns a key's remaining TTL in seconds.", ttl},
      {"pttl", 2, flags_reads | flag_heads, one_key, "generic", "2.6.0",
       "Returns a key's remaining TTL in milliseconds.", pttl},
      {"expiretime", 2, flags_reads | flag_heads, one_key, "generic", "7.0.0",
       "Returns a key's expiry time, as a Unix time in seconds.", expiretime},
      {"pexpiretime", 2, flags_reads | flag_heads, one_key, "generic", "7.0.0",
       "Returns a key's expiry time, as a Unix time in milliseconds.", pexpiretime},
      {"persist", 2, flags_amends, one_key, "generic", "2.2.0", "Removes the TTL from a key.",
       persist},
      {"object", -2, flag_container, no_keys, "generic", "2.2.3",
       "Commands for inspecting how a value is encoded."},
      {"object|encoding", 3, flag_readonly, after_subcommand, "generic", "2.2.3",
       "Returns the encoding that Redis would probably use.", object_encoding},
      {"object|freq", 3, flag_readonly | flag_heads, after_subcommand, "generic", "4.0.0",
       "Returns an error, because access frequency is not tracked.", object_freq},
      {"object|idletime", 3, flag_readonly | flag_heads, after_subcommand, "generic", "2.2.3",
       "Returns 0, because access times are not tracked.", object_idletime},
      help_row("object|help", "generic", "6.2.0"),
      {"memory", -2, flag_container, no_keys, "server", "4.0.0",
       "Commands for inspecting memory usage."},
      {"memory|usage", -3, flags_looks, after_subcommand, "server", "4.0.0",
       "Returns the size of a key on disk, in bytes before compression.", memory_usage},
      help_row("memory|help", "server", "4.0.0"),
  };
}

}
