// Commands that read and write the fields of a hash.

#include <cstdint>
#include <optional>

#include "resp/data/elements.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

// Returns how many fields are new. None: the reply is an error.
std::optional<std::int64_t> put_fields(DataCall& call) {
  if (call.arguments() % 2 != 0) {
    return reply_error(call.reply, texts::wrong_arity(call.request.command->name));
  }
  auto* hash = call.open(1, Type::hash);
  if (hash == nullptr) return std::nullopt;
  std::int64_t added = 0;
  for (std::size_t at = 2; at < call.arguments(); at += 2) {
    added += hash->put(Type::hash, {call.argument(at), call.argument(at + 1)}) ? 1 : 0;
  }
  return added;
}

// The field that the argument at `index` names.
std::optional<Element> field_at(DataCall& call, std::size_t index) {
  auto* hash = call.open(1, Type::hash);
  return hash == nullptr ? std::nullopt : hash->find(Type::hash, call.argument(index));
}

}

void hset(DataCall& call) {
  if (const auto added = put_fields(call)) call.reply.integer(*added);
}

void hmset(DataCall& call) {
  if (put_fields(call)) call.reply.ok();
}

void hsetnx(DataCall& call) { field_at(call, 2) ? call.reply.integer(0) : hset(call); }

void hget(DataCall& call) {
  const auto field = field_at(call, 2);
  field ? call.reply.bulk(field->value) : call.reply.null();
}

void hmget(DataCall& call) {
  auto* hash = call.open(1, Type::hash);
  if (hash == nullptr) return;
  call.reply.array(call.arguments() - 2);
  for (std::size_t at = 2; at < call.arguments() && !call.reply.is_cut(); ++at) {
    const auto field = hash->find(Type::hash, call.argument(at));
    field ? call.reply.bulk(field->value) : call.reply.null();
  }
}

void hexists(DataCall& call) { call.reply.integer(field_at(call, 2) ? 1 : 0); }

void hstrlen(DataCall& call) {
  const auto field = field_at(call, 2);
  call.reply.count(field ? field->value.size() : 0);
}

void hdel(DataCall& call) { erase_named(call, Type::hash); }
void hlen(DataCall& call) { reply_size(call, Type::hash); }
void hgetall(DataCall& call) { reply_all(call, Type::hash, Shape::map); }
void hkeys(DataCall& call) { reply_all(call, Type::hash, Shape::names); }
void hvals(DataCall& call) { reply_all(call, Type::hash, Shape::values); }

Rows hash_rows() {
  return {
      {"hset", -4, flags_adds | flag_fast, one_key, "hash", "2.0.0",
       "Sets fields, and returns how many are new.", hset},
      {"hmset", -4, flags_adds | flag_fast, one_key, "hash", "2.0.0", "Sets one or more fields.",
       hmset},
      {"hsetnx", 4, flags_adds | flag_fast | flag_per_node, one_key, "hash", "2.0.0",
       "Sets a field if it does not exist.", hsetnx},
      {"hget", 3, flags_looks | flag_fast, one_key, "hash", "2.0.0",
       "Returns the value of a field.", hget},
      {"hmget", -3, flags_looks | flag_fast, one_key, "hash", "2.0.0",
       "Returns the values of the given fields.", hmget},
      {"hexists", 3, flags_looks | flag_fast, one_key, "hash", "2.0.0",
       "Returns whether a field exists.", hexists},
      {"hstrlen", 3, flags_looks | flag_fast, one_key, "hash", "3.2.0",
       "Returns the length of a field's value.", hstrlen},
      {"hdel", -3, flags_removes | flag_fast, one_key, "hash", "2.0.0", "Deletes fields.", hdel},
      {"hlen", 2, flags_looks | flag_fast, one_key, "hash", "2.0.0",
       "Returns the number of fields.", hlen},
      {"hgetall", 2, flags_looks, one_key, "hash", "2.0.0", "Returns all fields with their values.",
       hgetall},
      {"hkeys", 2, flags_looks, one_key, "hash", "2.0.0", "Returns the names of all fields.",
       hkeys},
      {"hvals", 2, flags_looks, one_key, "hash", "2.0.0", "Returns the values of all fields.",
       hvals},
  };
}

}
