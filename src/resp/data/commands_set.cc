// Commands that read and write the members of a set.

#include <cstdint>

#include "resp/data/elements.h"
#include "resp/dispatch/commands.h"

namespace starling::resp::commands {

void sadd(DataCall& call) {
  auto* members = call.open(1, Type::set);
  if (members == nullptr) return;
  std::int64_t added = 0;
  for (std::size_t at = 2; at < call.arguments(); ++at) {
    added += members->put(Type::set, {call.argument(at)}) ? 1 : 0;
  }
  call.reply.integer(added);
}

void srem(DataCall& call) { erase_named(call, Type::set); }
void scard(DataCall& call) { reply_size(call, Type::set); }
void smembers(DataCall& call) { reply_all(call, Type::set, Shape::set); }

// Writes one integer for each argument behind the key.
void sismember(DataCall& call) {
  auto* members = call.open(1, Type::set);
  for (std::size_t at = 2; members != nullptr && at < call.arguments(); ++at) {
    call.reply.integer(members->find(Type::set, call.argument(at)) ? 1 : 0);
  }
}

void smismember(DataCall& call) {
  call.reply.array(call.arguments() - 2);
  sismember(call);
}

void smove(DataCall& call) {
  auto* source = call.open(1, Type::set);
  if (source == nullptr || source->state().size == 0) return call.reply.integer(0);
  auto* target = call.open(2, Type::set);
  const auto& name = call.argument(3);
  if (target == nullptr || !source->find(Type::set, name)) return call.reply.integer(0);
  if (call.argument(1) != call.argument(2)) {
    source->erase(Type::set, name);
    target->put(Type::set, {name});
  }
  call.reply.integer(1);
}

Rows set_rows() {
  return {
      {"sadd", -3, flags_adds | flag_fast, one_key, "set", "1.0.0",
       "Adds members, and returns how many are new.", sadd},
      {"srem", -3, flags_removes | flag_fast, one_key, "set", "1.0.0", "Removes members.", srem},
      {"scard", 2, flags_looks | flag_fast, one_key, "set", "1.0.0",
       "Returns the number of members.", scard},
      {"smembers", 2, flags_looks, one_key, "set", "1.0.0", "Returns all members.", smembers},
      {"sismember", 3, flags_looks | flag_fast, one_key, "set", "1.0.0",
       "Returns whether a member exists.", sismember},
      {"smismember", -3, flags_looks | flag_fast, one_key, "set", "6.2.0",
       "Returns whether each of the given members exists.", smismember},
      {"smove", 4, flags_adds | flag_fast | flag_per_node, two_keys, "set", "1.0.0",
       "Moves a member to another set.", smove},
  };
}

}
