// TTLs of single fields of a hash, and the other commands that end with "FIELDS n field…".

#include <algorithm>
#include <cstdint>
#include <optional>

#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/data/expiry.h"
#include "resp/dispatch/commands.h"

namespace starling::resp::commands {
namespace {

constexpr std::int64_t no_field = -2;
constexpr std::int64_t no_field_expiry = -1;
constexpr std::int64_t field_deleted = 2;

constexpr std::string_view no_fields_word =
    "ERR Mandatory argument FIELDS is missing or not at the right position";

// Never 0, which would mean that the field does not expire.
std::optional<std::uint64_t> field_expiry_at(DataCall& call, std::size_t index, ExpiryForm form) {
  const auto amount = integer_at(call, index);
  if (!amount) return std::nullopt;
  if (*amount < 0) return reply_error(call, "ERR invalid expire time, must be >= 0");
  const auto at = expiry_at(call, *amount, form);
  if (!at) return reply_error(call, invalid_expire_time(call.request.command->name));
  return static_cast<std::uint64_t>(std::max<std::int64_t>(*at, 1));
}

bool is_over(const DataCall& call, std::uint64_t expiry_ms) {
  return expiry_ms != 0 && expiry_ms <= call.records.now_ms();
}

// The word FIELDS must be the argument at `index`. Replies an array, to which `reply_field` adds
// one item for each field. It gets the name, and the field if that exists.
void reply_fields(
    DataCall& call, node::Collection& hash, std::size_t index,
    core::FunctionRef<void(core::BytesView, const std::optional<Element>&)> reply_field,
    std::string_view wrong_count = "ERR Number of fields must be a positive integer") {
  if (!is_word_at(call, index, "fields") || index + 1 == call.arguments()) {
    return call.reply.error(no_fields_word);
  }
  const auto count = count_at(call, index + 1, 1, wrong_count);
  if (!count) return;
  if (*count != call.arguments() - index - 2) {
    return call.reply.error("ERR The `numfields` parameter must match the number of arguments");
  }
  call.reply.array(*count);
  for (auto at = index + 2; at < call.arguments() && !call.reply.is_cut(); ++at) {
    reply_field(call.argument(at), hash.find(Type::hash, call.argument(at)));
  }
}

void change_field_expiry(DataCall& call, node::Collection& hash, core::BytesView name,
                         std::uint64_t expiry_ms) {
  if (!is_over(call, expiry_ms)) return hash.amend_field(name, expiry_ms);
  hash.erase(Type::hash, name);
}

void expire_fields(DataCall& call, ExpiryForm form) {
  auto* hash = call.open(1, Type::hash);
  const auto wanted = hash != nullptr ? field_expiry_at(call, 2, form) : std::nullopt;
  if (!wanted) return;
  ExpireConditions conditions;
  const std::size_t index = conditions.parse_option(call.argument(3)) ? 4 : 3;
  const auto expire_one = [&](core::BytesView name, const std::optional<Element>& field) {
    if (!field) return call.reply.integer(no_field);
    if (!conditions.allow(field->expiry_ms, *wanted)) return call.reply.integer(0);
    change_field_expiry(call, *hash, name, *wanted);
    call.reply.integer(is_over(call, *wanted) ? field_deleted : 1);
  };
  reply_fields(call, *hash, index, expire_one,
               "ERR Parameter `numFields` should be greater than 0");
}

// Seconds are rounded up, as in Redis.
void reply_field_expiries(DataCall& call, ExpiryForm form) {
  auto* hash = call.open(1, Type::hash);
  if (hash == nullptr) return;
  reply_fields(call, *hash, 2, [&](core::BytesView, const std::optional<Element>& field) {
    if (!field) return call.reply.integer(no_field);
    if (field->expiry_ms == 0) return call.reply.integer(no_field_expiry);
    const auto ms = client_ms(call, field->expiry_ms, form);
    call.reply.integer((ms + form.unit_ms - 1) / form.unit_ms);
  });
}

struct FieldWrite {
  bool only_if_none = false;  // FNX
  bool only_if_all = false;   // FXX
  bool keeps_expiry = false;
  std::uint64_t expiry_ms = 0;
  std::size_t first = 0;  // Index of the first field.
};

// Parses the options of HSETEX, up to the word FIELDS.
std::optional<FieldWrite> parse_field_write(DataCall& call) {
  FieldWrite write;
  std::size_t at = 2;
  for (; at + 1 < call.arguments() && !is_word_at(call, at, "fields"); ++at) {
    const auto form = expiry_form_of(call.argument(at));
    if (is_word_at(call, at, "fnx") || is_word_at(call, at, "fxx")) {
      if (write.only_if_none || write.only_if_all) {
        return reply_error(call, "ERR Only one of FXX or FNX arguments can be specified");
      }
      (is_word_at(call, at, "fnx") ? write.only_if_none : write.only_if_all) = true;
    } else if (!form && !is_word_at(call, at, "keepttl")) {
      return reply_error(call, "ERR unknown argument: " + call.argument(at).substr(0, 128));
    } else if (write.keeps_expiry || write.expiry_ms != 0) {
      return reply_error(
          call, "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified");
    } else if (!form) {
      write.keeps_expiry = true;
    } else if (const auto expiry = field_expiry_at(call, ++at, *form)) {
      write.expiry_ms = *expiry;
    } else {
      return std::nullopt;
    }
  }
  if (at + 1 >= call.arguments()) return reply_error(call, no_fields_word);
  const auto count = count_at(call, at + 1, 1, "ERR invalid number of fields");
  if (!count) return std::nullopt;
  write.first = at + 2;
  if (2 * *count == call.arguments() - write.first) return write;
  return reply_error(call, texts::wrong_arity("hsetex"));
}

}

void hexpire(DataCall& call) { expire_fields(call, from_now_in_seconds); }
void hpexpire(DataCall& call) { expire_fields(call, from_now_in_ms); }
void hexpireat(DataCall& call) { expire_fields(call, at_second); }
void hpexpireat(DataCall& call) { expire_fields(call, at_ms); }

void httl(DataCall& call) { reply_field_expiries(call, from_now_in_seconds); }
void hpttl(DataCall& call) { reply_field_expiries(call, from_now_in_ms); }
void hexpiretime(DataCall& call) { reply_field_expiries(call, at_second); }
void hpexpiretime(DataCall& call) { reply_field_expiries(call, at_ms); }

void hpersist(DataCall& call) {
  auto* hash = call.open(1, Type::hash);
  if (hash == nullptr) return;
  reply_fields(call, *hash, 2, [&](core::BytesView name, const std::optional<Element>& field) {
    if (!field) return call.reply.integer(no_field);
    if (field->expiry_ms == 0) return call.reply.integer(no_field_expiry);
    hash->amend_field(name, 0);
    call.reply.integer(1);
  });
}

void hgetdel(DataCall& call) {
  auto* hash = call.open(1, Type::hash);
  if (hash == nullptr) return;
  reply_fields(call, *hash, 2, [&](core::BytesView name, const std::optional<Element>& field) {
    if (!field) return call.reply.null();
    call.reply.bulk(field->value);
    hash->erase(Type::hash, name);
  });
}

void hgetex(DataCall& call) {
  auto* hash = call.open(1, Type::hash);
  if (hash == nullptr) return;
  std::optional<std::uint64_t> wanted;  // None: the TTLs stay.
  std::size_t index = 2;
  if (const auto form = expiry_form_of(call.argument(2))) {
    wanted = field_expiry_at(call, 3, *form);
    if (!wanted) return;
    index = 4;
  } else if (is_word_at(call, 2, "persist")) {
    wanted = 0;
    index = 3;
  }
  reply_fields(call, *hash, index, [&](core::BytesView name, const std::optional<Element>& field) {
    if (!field) return call.reply.null();
    call.reply.bulk(field->value);
    if (wanted && *wanted != field->expiry_ms) change_field_expiry(call, *hash, name, *wanted);
  });
}

void hsetex(DataCall& call) {
  const auto write = parse_field_write(call);
  auto* hash = write ? call.open(1, Type::hash) : nullptr;
  if (hash == nullptr) return;
  const bool has_condition = write->only_if_none || write->only_if_all;
  for (auto at = write->first; has_condition && at < call.arguments(); at += 2) {
    const bool is_there = hash->find(Type::hash, call.argument(at)).has_value();
    if (is_there != write->only_if_all) return call.reply.integer(0);
  }
  for (auto at = write->first; at < call.arguments(); at += 2) {
    const auto& name = call.argument(at);
    const auto kept = write->keeps_expiry ? hash->find(Type::hash, name) : std::nullopt;
    const auto expiry_ms = kept ? kept->expiry_ms : write->expiry_ms;
    if (is_over(call, expiry_ms)) {
      hash->erase(Type::hash, name);
    } else {
      hash->put(Type::hash, {.name = name, .value = call.argument(at + 1), .expiry_ms = expiry_ms});
    }
  }
  call.reply.integer(1);
}

Rows field_expiry_rows() {
  constexpr auto looks = flags_looks | flag_fast;
  return {
      {"hexpire", -6, flags_amends, one_key, "hash", "7.4.0",
       "Sets the TTL of fields, in seconds. Options: NX XX GT LT.", hexpire},
      {"hpexpire", -6, flags_amends, one_key, "hash", "7.4.0",
       "Sets the TTL of fields, in milliseconds. Options: NX XX GT LT.", hpexpire},
      {"hexpireat", -6, flags_amends, one_key, "hash", "7.4.0",
       "Sets fields to expire at a Unix time in seconds. Options: NX XX GT LT.", hexpireat},
      {"hpexpireat", -6, flags_amends, one_key, "hash", "7.4.0",
       "Sets fields to expire at a Unix time in milliseconds. Options: NX XX GT LT.", hpexpireat},
      {"httl", -5, looks, one_key, "hash", "7.4.0",
       "Returns the remaining TTL of fields, in seconds.", httl},
      {"hpttl", -5, looks, one_key, "hash", "7.4.0",
       "Returns the remaining TTL of fields, in milliseconds.", hpttl},
      {"hexpiretime", -5, looks, one_key, "hash", "7.4.0",
       "Returns the expiry times of fields, as Unix times in seconds.", hexpiretime},
      {"hpexpiretime", -5, looks, one_key, "hash", "7.4.0",
       "Returns the expiry times of fields, as Unix times in milliseconds.", hpexpiretime},
      {"hpersist", -5, flags_amends, one_key, "hash", "7.4.0", "Removes the TTL from fields.",
       hpersist},
      {"hgetdel", -5, flags_takes | flag_fast, one_key, "hash", "8.0.0",
       "Returns the values of fields and deletes the fields.", hgetdel},
      {"hgetex", -5, flags_amends, one_key, "hash", "8.0.0",
       "Returns the values of fields and sets their expiry. Options: EX PX EXAT PXAT PERSIST.",
       hgetex},
      {"hsetex", -6, flags_adds | flag_fast | flag_per_node, one_key, "hash", "8.0.0",
       "Sets the values and expiry of fields. Options: FNX FXX, EX PX EXAT PXAT KEEPTTL.", hsetex},
  };
}

}
