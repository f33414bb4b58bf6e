// Commands that copy or move a key of any type, with its TTL. Increments arrive as a plain
// number. Those that this node has not seen stay under the old name.

#include <optional>

#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/numbers.h"

namespace starling::resp::commands {
namespace {

constexpr std::string_view same_objects = "ERR source and destination objects are the same";

// Replaces `target` by the key that is the first argument, which has this state. False: the handler
// must return.
bool copy_key(DataCall& call, const node::KeyState& state, core::BytesView target) {
  if (state.type == Type::string) {
    const auto* record = call.find(1);
    if (record != nullptr) call.records.put(target, core::Bytes{record->value}, state.expiry_ms);
    return true;
  }
  auto* source = call.open(1, state.type);
  if (source == nullptr || !may_change(call, state.size)) return false;
  Gathered copies{call};
  copies.add_all(*source, state.type);
  if (!copies.is_complete() || !replace_key(call, target, state.type, copies.elements))
    return false;
  if (state.expiry_ms != 0) call.records.amend(target, state.expiry_ms);
  return true;
}

bool is_taken(DataCall& call, core::BytesView key) {
  return call.records.describe(key).type != Type::none;
}

void rename_key(DataCall& call, bool replaces) {
  const auto state = call.describe(1);
  if (state.type == Type::none) return call.reply.error("ERR no such key");
  const auto target = call.request.key(2);
  if (!replaces && is_taken(call, target)) return call.reply.integer(0);
  if (call.argument(1) != call.argument(2)) {
    if (!copy_key(call, state, target)) return;
    call.erase(1);
  }
  replaces ? call.reply.ok() : call.reply.integer(1);
}

}

void rename(DataCall& call) { rename_key(call, true); }
void renamenx(DataCall& call) { rename_key(call, false); }

void copy(DataCall& call) {
  auto database = call.request.database;
  bool replaces = false;
  for (std::size_t at = 3; at < call.arguments(); ++at) {
    if (is_word_at(call, at, "replace")) {
      replaces = true;
    } else if (is_word_at(call, at, "db") && at + 1 < call.arguments()) {
      const auto other = parse_database(call.argument(++at));
      if (!other) return call.reply.error(other.error());
      database = *other;
    } else {
      return call.reply.error(texts::syntax);
    }
  }
  const auto target = core::encode_key(call.argument(2), database);
  if (target == call.request.key(1)) return call.reply.error(same_objects);
  const auto state = call.describe(1);
  const bool is_refused = !replaces && is_taken(call, target);
  if (is_refused || state.type == Type::none) return call.reply.integer(0);
  if (copy_key(call, state, target)) call.reply.integer(1);
}

void move(DataCall& call) {
  const auto database = parse_database(call.argument(2));
  if (!database) return call.reply.error(database.error());
  if (*database == call.request.database) return call.reply.error(same_objects);
  const auto target = core::encode_key(call.argument(1), *database);
  const auto state = call.describe(1);
  if (is_taken(call, target) || state.type == Type::none) return call.reply.integer(0);
  if (!copy_key(call, state, target)) return;
  call.erase(1);
  call.reply.integer(1);
}

Rows copy_rows() {
  return {
      {"rename", 3, flags_stores, two_keys, "generic", "1.0.0", "Gives a key another name.",
       rename},
      {"renamenx", 3, flags_stores | flag_fast, two_keys, "generic", "1.0.0",
       "Gives a key another name, if no key has that name.", renamenx},
      {"copy", -3, flags_stores, two_keys, "generic", "6.2.0", "Copies a key. Options: DB REPLACE.",
       copy},
      {"move", 3, flags_stores | flag_fast | flag_moves, one_key, "generic", "1.0.0",
       "Moves a key to another database, if it has no such key.", move},
  };
}

}
