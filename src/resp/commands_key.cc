// Commands on keys that do not depend on the value: existence, expiry, type.

#include <algorithm>
#include <cstdint>
#include <optional>

#include "resp/commands.h"
#include "resp/expiry.h"
#include "resp/numbers.h"
#include "resp/texts.h"

namespace starling::resp::commands {
namespace {

// ---- expiry -------------------------------------------------------------------------------------

struct ExpireConditions {
  bool if_none = false;     // NX
  bool if_some = false;     // XX
  bool if_later = false;    // GT
  bool if_earlier = false;  // LT

  // A key without expiry (`current` 0) counts as one that expires infinitely late.
  bool allow(std::uint64_t current, std::uint64_t wanted) const {
    if (if_none && current != 0) return false;
    if (if_some && current == 0) return false;
    if (if_later && (current == 0 || wanted <= current)) return false;
    return !(if_earlier && current != 0 && wanted >= current);
  }
};

// None: the options are invalid, and an error has been written.
std::optional<ExpireConditions> parse_conditions(DataCall& call) {
  ExpireConditions conditions;
  for (std::size_t at = 3; at < call.arguments(); ++at) {
    const auto& word = call.argument(at);
    if (core::equals_ignoring_case(word, "nx")) {
      conditions.if_none = true;
    } else if (core::equals_ignoring_case(word, "xx")) {
      conditions.if_some = true;
    } else if (core::equals_ignoring_case(word, "gt")) {
      conditions.if_later = true;
    } else if (core::equals_ignoring_case(word, "lt")) {
      conditions.if_earlier = true;
    } else {
      call.reply.error("ERR Unsupported option " + word);
      return std::nullopt;
    }
  }
  if (conditions.if_none && (conditions.if_some || conditions.if_later || conditions.if_earlier)) {
    call.reply.error("ERR NX and XX, GT or LT options at the same time are not compatible");
    return std::nullopt;
  }
  if (conditions.if_later && conditions.if_earlier) {
    call.reply.error("ERR GT and LT options at the same time are not compatible");
    return std::nullopt;
  }
  return conditions;
}

void set_expiry(DataCall& call, ExpiryForm form) {
  const auto conditions = parse_conditions(call);
  if (!conditions) return;
  const auto amount = parse_integer(call.argument(2));
  if (!amount) return call.reply.error(texts::not_an_integer);
  const auto at = expiry_at(*amount, form, call.records.now_ms());
  if (!at) return call.reply.error(invalid_expire_time(call.request.command->name));
  const auto* record = call.find(1);
  // A time in the past makes the key expire at once; 0 would mean that it never does.
  const auto wanted = static_cast<std::uint64_t>(std::max<std::int64_t>(*at, 1));
  if (record == nullptr || !conditions->allow(record->head.expiry_ms, wanted)) {
    return call.reply.integer(0);
  }
  call.amend(1, wanted);
  call.reply.integer(1);
}

constexpr std::int64_t no_key = -2;
constexpr std::int64_t no_expiry = -1;

// `remaining`: replies the time from now, else the time since 1970. Seconds are rounded to the
// nearest, as in Redis.
void reply_expiry(DataCall& call, std::int64_t unit_ms, bool remaining) {
  const auto* record = call.find(1);
  if (record == nullptr) return call.reply.integer(no_key);
  if (record->head.expiry_ms == 0) return call.reply.integer(no_expiry);
  auto ms = static_cast<std::int64_t>(record->head.expiry_ms);
  if (remaining) ms -= static_cast<std::int64_t>(call.records.now_ms());
  call.reply.integer(unit_ms == 1 ? ms : (ms + unit_ms / 2) / unit_ms);
}

}

void expire(DataCall& call) { set_expiry(call, from_now_in_seconds); }
void pexpire(DataCall& call) { set_expiry(call, from_now_in_ms); }
void expireat(DataCall& call) { set_expiry(call, at_second); }
void pexpireat(DataCall& call) { set_expiry(call, at_ms); }

void ttl(DataCall& call) { reply_expiry(call, 1000, true); }
void pttl(DataCall& call) { reply_expiry(call, 1, true); }
void expiretime(DataCall& call) { reply_expiry(call, 1000, false); }
void pexpiretime(DataCall& call) { reply_expiry(call, 1, false); }

void persist(DataCall& call) {
  const auto* record = call.find(1);
  if (record == nullptr || record->head.expiry_ms == 0) return call.reply.integer(0);
  call.amend(1, 0);
  call.reply.integer(1);
}

// ---- existence and kind -------------------------------------------------------------------------

void del(DataCall& call) {
  std::int64_t erased = 0;
  for (std::size_t at = 1; at < call.arguments(); ++at) erased += call.erase(at) ? 1 : 0;
  call.reply.integer(erased);
}

void move(DataCall& call) {
  const auto target = parse_database(call.argument(2));
  if (!target) return call.reply.error(target.error());
  if (*target == call.request.database) {
    return call.reply.error("ERR source and destination objects are the same");
  }
  const auto moved = core::encode_key(call.argument(1), *target);
  const bool is_taken = call.records.get(moved) != nullptr;
  const auto* record = call.find(1);
  if (is_taken || record == nullptr) return call.reply.integer(0);
  call.records.put(moved, core::Bytes{record->value}, record->head.expiry_ms);
  call.erase(1);
  call.reply.integer(1);
}

void exists(DataCall& call) {
  std::int64_t found = 0;
  for (std::size_t at = 1; at < call.arguments(); ++at) found += call.find(at) != nullptr ? 1 : 0;
  call.reply.integer(found);
}

void type(DataCall& call) { call.reply.simple(call.find(1) == nullptr ? "none" : "string"); }

void object_encoding(DataCall& call) {
  constexpr std::size_t embedded_bytes_max = 44;  // Redis reports longer strings as "raw".
  const auto* record = call.find(2);
  if (record == nullptr) return call.reply.null();
  if (parse_integer(record->value)) return call.reply.bulk("int");
  call.reply.bulk(record->value.size() <= embedded_bytes_max ? "embstr" : "raw");
}

void object_freq(DataCall& call) {
  if (call.find(2) == nullptr) return call.reply.null();
  call.reply.error(
      "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
      "when switching between policies at runtime LRU and LFU data will take some time to adjust.");
}

void object_idletime(DataCall& call) {
  if (call.find(2) == nullptr) return call.reply.null();
  call.reply.integer(0);
}

// The size on disk, before compression. Records stay in memory only as long as they are cached.
void memory_usage(DataCall& call) {
  for (std::size_t at = 3; at < call.arguments(); at += 2) {
    if (!core::equals_ignoring_case(call.argument(at), "samples") || at + 1 == call.arguments()) {
      return call.reply.error(texts::syntax);
    }
  }
  const auto* record = call.find(2);
  if (record == nullptr) return call.reply.null();
  const auto bytes =
      call.request.key(2).size() + core::record_header_bytes_max + record->value.size();
  call.reply.integer(static_cast<std::int64_t>(bytes));
}

Rows key_rows() {
  return {
      {"del", -2, flag_write | flag_heads | flag_slices, only_keys, "generic", "1.0.0",
       "Deletes keys.", del},
      {"move", 3, flags_decides | flag_fast | flag_moves, one_key, "generic", "1.0.0",
       "Moves a key to another database, if it has no such key.", move},
      {"unlink", -2, flag_write | flag_fast | flag_heads | flag_slices, only_keys, "generic",
       "4.0.0", "Deletes keys.", del},
      {"exists", -2, flags_reads | flag_heads | flag_slices, only_keys, "generic", "1.0.0",
       "Returns how many of the given keys exist.", exists},
      {"touch", -2, flags_reads | flag_heads | flag_slices, only_keys, "generic", "3.2.1",
       "Returns how many of the given keys exist.", exists},
      {"type", 2, flags_reads | flag_heads, one_key, "generic", "1.0.0",
       "Returns string, or none if the key does not exist.", type},
      {"expire", -3, flags_amends, one_key, "generic", "1.0.0",
       "Lets a key expire after some seconds. Options: NX XX GT LT.", expire},
      {"pexpire", -3, flags_amends, one_key, "generic", "2.6.0",
       "Lets a key expire after some milliseconds. Options: NX XX GT LT.", pexpire},
      {"expireat", -3, flags_amends, one_key, "generic", "1.2.0",
       "Lets a key expire at a Unix time in seconds. Options: NX XX GT LT.", expireat},
      {"pexpireat", -3, flags_amends, one_key, "generic", "2.6.0",
       "Lets a key expire at a Unix time in ms. Options: NX XX GT LT.", pexpireat},
      {"ttl", 2, flags_reads | flag_heads, one_key, "generic", "1.0.0",
       "Returns the seconds until a key expires.", ttl},
      {"pttl", 2, flags_reads | flag_heads, one_key, "generic", "2.6.0",
       "Returns the milliseconds until a key expires.", pttl},
      {"expiretime", 2, flags_reads | flag_heads, one_key, "generic", "7.0.0",
       "Returns when a key expires, as a Unix time in seconds.", expiretime},
      {"pexpiretime", 2, flags_reads | flag_heads, one_key, "generic", "7.0.0",
       "Returns when a key expires, as a Unix time in ms.", pexpiretime},
      {"persist", 2, flags_amends, one_key, "generic", "2.2.0", "Removes the expiry of a key.",
       persist},
      {"object", -2, flag_container, no_keys, "generic", "2.2.3",
       "Commands about the encoding of a value."},
      {"object|encoding", 3, flag_readonly, after_subcommand, "generic", "2.2.3",
       "Returns int, embstr or raw.", object_encoding},
      {"object|freq", 3, flag_readonly | flag_heads, after_subcommand, "generic", "4.0.0",
       "Fails: access frequency is not tracked.", object_freq},
      {"object|idletime", 3, flag_readonly | flag_heads, after_subcommand, "generic", "2.2.3",
       "Returns 0: access times are not tracked.", object_idletime},
      {"object|help", 2, flags_anytime, no_keys, "generic", "6.2.0", "Lists the subcommands.",
       container_help},
      {"memory", -2, flag_container, no_keys, "server", "4.0.0", "Commands about memory."},
      {"memory|usage", -3, flag_readonly, after_subcommand, "server", "4.0.0",
       "Returns the bytes that a key takes on disk, before compression.", memory_usage},
      {"memory|help", 2, flags_anytime, no_keys, "server", "4.0.0", "Lists the subcommands.",
       container_help},
  };
}

}
