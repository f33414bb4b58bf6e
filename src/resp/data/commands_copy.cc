// Commands that copy or move a key of any type, with its TTL. Increments arrive as a plain
// number. Those that this node has not seen stay under the old name.
//
// A large key is copied in parts. Peers get each part immediately, and must never miss an element
// that is in the target before and after. So the old elements stay until the new ones are written:
//
//   write the new elements ─▶ erase the other old ones ─▶ write the base record

#include <fmt/core.h>

#include <optional>

#include "core/little_endian.h"
#include "resp/data/elements.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

constexpr std::string_view same_objects = "ERR source and destination objects are the same";

struct CopyProgress {
  core::Hlc floor{};        // See Collection::begin_replacement.
  bool has_old = false;     // The target had elements.
  bool is_erasing = false;  // All new elements are written.
  core::Bytes from{};       // The sub-key at which the next part begins.

  std::vector<core::Bytes> encode() const {
    return {core::little_endian(floor.value), has_old ? "1" : "", is_erasing ? "1" : "", from};
  }
  static CopyProgress decode(std::vector<core::Bytes> items) {
    items.resize(4);
    return {{core::from_little_endian(items[0])},
            !items[1].empty(),
            !items[2].empty(),
            items[3].substr(0, core::limits::sub_key_bytes_max)};
  }
};

// The checks of the command have passed in an earlier part.
bool is_copying(const DataCall& call) {
  return call.budget != nullptr && !call.budget->progress.empty();
}

// Gathers elements while the budget lasts. Returns the sub-key of the next one, if there is one.
std::optional<core::Bytes> gather_part(DataCall& call, node::Collection& collection, Type type,
                                       core::BytesView from, Gathered& gathered) {
  std::optional<core::Bytes> next;
  collection.each(type, from, 0, [&](const Element& element) {
    if (charge_change(call, type, element)) return gathered.add(element);
    next = crdt::sub_key_of(element.name);
    return false;
  });
  return next;
}

void give_expiry(DataCall& call, core::BytesView key, std::uint64_t expiry_ms) {
  if (expiry_ms != 0 || call.records.describe(key).expiry_ms != 0) {
    call.records.amend(key, expiry_ms);
  }
}

// Returns whether the copy is complete.
bool copy_next_part(DataCall& call, const node::KeyState& state, core::BytesView key) {
  if (state.type <= Type::string) {  // The source has expired meanwhile.
    call.records.erase(key);
    return true;
  }
  auto progress = CopyProgress::decode(call.budget->progress);
  auto& source = call.records.collection(call.request.key(1));
  auto& target = call.records.collection(key);
  const bool is_first = progress.floor == core::Hlc{};
  if (is_first) {
    const auto old_type = call.records.describe(key).type;
    progress.has_old = old_type == state.type;
    if (!progress.has_old && old_type != Type::none) call.records.erase(key);
    progress.floor = target.begin_replacement();
  }
  Gathered part{call};
  const auto next =
      gather_part(call, progress.is_erasing ? target : source, state.type, progress.from, part);
  if (!part.is_complete()) return false;
  for (const auto& element : part.elements) {
    if (!progress.is_erasing) {
      target.put(state.type, element.view());
    } else if (!source.find(state.type, element.name)) {
      target.erase(state.type, element.name);
    }
  }
  const bool is_last = !next && (progress.is_erasing || !progress.has_old);
  if (is_first) give_expiry(call, key, state.expiry_ms);
  // The target may be counted again now, so a further command needs another part.
  if (is_last) target.end_replacement(progress.floor);
  progress.is_erasing |= !next;
  progress.from = next.value_or(core::Bytes{});
  call.budget->progress = progress.encode();
  call.budget->has_more = !is_last;
  return is_last;
}

// Replaces `target` by the key that is the first argument, which has this state. False: the handler
// must return.
bool copy_key(DataCall& call, const node::KeyState& state, core::BytesView target) {
  if (is_copying(call)) return copy_next_part(call, state, target);
  if (state.type == Type::stream) {
    call.reply.error(
        fmt::format("ERR '{}' is not supported for a stream, because readers would receive its "
                    "entries again; use XRANGE and XADD",
                    call.request.command->name));
    return false;
  }
  if (state.type == Type::string) {
    const auto* record = call.find(1);
    if (record == nullptr) return true;
    call.records.spend(record->value.size() / replica::limits::bytes_per_work);
    call.records.put(target, core::Bytes{record->value}, state.expiry_ms);
    return true;
  }
  auto* source = call.open(1, state.type);
  if (source == nullptr || (call.budget == nullptr && !may_change(call, state.size))) return false;
  Gathered copies{call};
  if (state.size > core::limits::call_records_max ||
      gather_part(call, *source, state.type, {}, copies)) {
    continue_with(call, CopyProgress{}.encode());
    return false;
  }
  if (!copies.is_complete() || !replace_key(call, target, state.type, copies.elements))
    return false;
  if (state.expiry_ms != 0) call.records.amend(target, state.expiry_ms);
  return true;
}

bool is_absent(const DataCall& call, const node::KeyState& source) {
  return !is_copying(call) && source.type == Type::none;
}

bool is_taken(DataCall& call, core::BytesView key) {
  return !is_copying(call) && call.records.describe(key).type != Type::none;
}

void rename_key(DataCall& call, bool replaces) {
  const auto state = call.describe(1);
  if (is_absent(call, state)) return call.reply.error("ERR no such key");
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
  ArgumentReader in{call.request.arguments, 3};
  while (in.has_more()) {
    if (in.accept_flag("replace", replaces)) continue;
    if (!in.accept("db", 1)) return call.reply.error(texts::syntax);
    const auto other = parse_database(in.next());
    if (!other) return call.reply.error(other.error());
    database = *other;
  }
  const auto target = core::encode_key(call.argument(2), database);
  if (target == call.request.key(1)) return call.reply.error(same_objects);
  const auto state = call.describe(1);
  const bool is_refused = !replaces && is_taken(call, target);
  if (is_refused || is_absent(call, state)) return call.reply.integer(0);
  if (copy_key(call, state, target)) call.reply.integer(1);
}

void move(DataCall& call) {
  const auto database = parse_database(call.argument(2));
  if (!database) return call.reply.error(database.error());
  if (*database == call.request.database) return call.reply.error(same_objects);
  const auto target = core::encode_key(call.argument(1), *database);
  const auto state = call.describe(1);
  if (is_taken(call, target) || is_absent(call, state)) return call.reply.integer(0);
  if (!copy_key(call, state, target)) return;
  call.erase(1);
  call.reply.integer(1);
}

Rows copy_rows() {
  constexpr auto flags = flags_stores | flag_copies | flag_isolates;
  return {
      {"rename", 3, flags, two_keys, "generic", "1.0.0", "Renames a key.", rename},
      {"renamenx", 3, flags | flag_fast, two_keys, "generic", "1.0.0",
       "Renames a key, unless the new name is already in use.", renamenx},
      {"copy", -3, flags, two_keys, "generic", "6.2.0", "Copies a key. Options: DB REPLACE.", copy},
      {"move", 3, flags | flag_fast | flag_moves, one_key, "generic", "1.0.0",
       "Moves a key to another database, unless it already exists there.", move},
  };
}

}
