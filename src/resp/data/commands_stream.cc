// Commands that add, list and remove the entries of a stream.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "core/little_endian.h"
#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/data/streams.h"
#include "resp/dispatch/commands.h"
#include "resp/limits.h"
#include "resp/protocol/argument_reader.h"

namespace starling::resp::commands {
namespace {

// ---- trims --------------------------------------------------------------------------------------

// The options of XADD and XTRIM.
struct TrimOptions {
  std::optional<std::int64_t> length_max{};
  std::optional<StreamId> id_min{};
  bool is_approximate = false;
  std::optional<std::int64_t> limit{};
  bool creates = true;
  std::size_t end = 2;  // The first argument that is no option.

  bool trims() const { return length_max || id_min; }
};

// Reads what follows MAXLEN or MINID.
void read_threshold(ArgumentReader& in, bool is_length, TrimOptions& options) {
  in.require(!options.trims(),
             "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
  if (!in.accept("=", 1)) options.is_approximate = in.accept("~", 1);
  if (is_length) {
    options.length_max = in.integer();
    in.require(options.length_max >= 0, "ERR The MAXLEN argument must be >= 0.");
  } else {
    options.id_min = read_stream_id(in);
  }
}

std::optional<TrimOptions> trim_options(DataCall& call, bool is_add) {
  TrimOptions options;
  ArgumentReader in{call.request.arguments, 2};
  while (in.has_more()) {
    if (const bool is_length = in.accept("maxlen", 1); is_length || in.accept("minid", 1)) {
      read_threshold(in, is_length, options);
    } else if (in.accept("limit", 1)) {
      options.limit = in.integer();
      in.require(options.limit >= 0, "ERR The LIMIT argument must be >= 0.");
    } else if (is_add && in.accept("nomkstream")) {
      options.creates = false;
    } else {
      in.require(is_add);  // XADD continues with the id.
      break;
    }
  }
  if (in.has_failed()) return reply_error(call, in.error());
  options.end = in.position();
  if (!options.limit || options.is_approximate) return options;
  return reply_error(
      call, options.trims()
                ? "ERR syntax error, LIMIT cannot be used without the special ~ option"
                : "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
}

// A trim, which may take several parts. It leaves the entries that arrive meanwhile.
struct Trim {
  StreamId last{};         // No later entry goes.
  std::uint64_t left = 0;  // At most this many more go.
  std::uint64_t removed = 0;
  StreamId added{};                  // By the XADD that it belongs to.
  std::size_t bytes_max = SIZE_MAX;  // It may stop after these.

  std::vector<core::Bytes> encode() const {
    return {last.encode(), core::little_endian(left), core::little_endian(removed), added.encode()};
  }
  static std::optional<Trim> resume(const DataCall& call) {
    if (call.budget == nullptr || call.budget->progress.size() != 4) return std::nullopt;
    const auto& parts = call.budget->progress;
    return Trim{StreamId::decode(parts[0]), core::from_little_endian(parts[1]),
                core::from_little_endian(parts[2]), StreamId::decode(parts[3])};
  }
};

Trim plan_trim(const DataCall& call, Stream& stream, const TrimOptions& options) {
  const auto shown = stream.state().shown;
  if (!options.trims() || options.id_min == StreamId{}) return {};
  const auto kept = static_cast<std::uint64_t>(options.length_max.value_or(0));
  Trim trim{stream.state().last_id, shown - std::min(shown, kept)};
  if (options.id_min) trim.last = std::min(trim.last, options.id_min->previous());
  if (options.is_approximate) {
    const auto usual = call.budget ? limits::trimmed_max : limits::trimmed_in_script_max;
    const auto limit = options.limit ? static_cast<std::uint64_t>(*options.limit) : usual;
    if (call.budget == nullptr) trim.bytes_max = limits::entries_bytes_max;
    if (limit > 0) trim.left = std::min(trim.left, limit);
    if (options.id_min) trim.left = stream.count({{}, trim.last}, trim.left);
    if (trim.left < shown) trim.left -= trim.left % limits::trimmed_together;
  }
  return trim;
}

// False: the handler must not reply, because a further part follows.
bool run_trim(DataCall& call, Stream& stream, Trim& trim) {
  if (trim.left == 0) return true;
  std::vector<core::Bytes> names;
  bool has_more = false;
  std::size_t bytes = 0;
  stream.each({{}, trim.last}, core::Direction::forwards, [&](const Stream::Entry& entry) {
    has_more = !charge_change(call, Type::stream, {entry.name, entry.payload});
    if (!has_more) names.emplace_back(entry.name);
    bytes += entry.payload.size();
    return !has_more && names.size() < trim.left && bytes < trim.bytes_max;
  });
  if (call.records.has_cache_misses()) return true;
  // Peers may remove entries between two parts. Then the count alone would take too many.
  if (has_more && call.budget->is_split && trim.removed == 0) {
    trim.last = std::min(trim.last, stream.id_at(trim.left - 1));
  }
  trim.left -= names.size();
  trim.removed += names.size();
  if (has_more && !continue_with(call, trim.encode())) return false;
  for (const auto& name : names) stream.trim(name);
  return !has_more;
}

// ---- XADD ---------------------------------------------------------------------------------------

// "MS-SEQUENCE" or "MS-*".
std::optional<StreamId> chosen_id(DataCall& call, const Stream& stream, core::BytesView text) {
  const bool counts_on = text.ends_with("-*") && text.find('-') + 2 == text.size();
  auto id = id_of(call, counts_on ? text.substr(0, text.size() - 2) : text);
  if (!id) return std::nullopt;
  if (id == StreamId{} && !counts_on) {
    return reply_error(call, "ERR The ID specified in XADD must be greater than 0-0");
  }
  if (!stream.accepts_ids())
    return reply_error(call,
                       "ERR each host assigns its own stream IDs; use * instead of an explicit ID");
  const auto last = stream.state().last_id;
  if (counts_on && id->ms == last.ms) id->sequence = last.sequence + 1;
  if (id > last) return id;
  return reply_error(
      call, "ERR The ID specified in XADD is equal or smaller than the target stream top item");
}

// Returns false, and stops the call, if they are too many or too large.
bool fit_one_entry(DataCall& call, std::span<const core::Bytes> fields) {
  std::size_t bytes = 0;
  for (const auto& field : fields) bytes += field.size();
  if (fields.size() > 2 * crdt::entry_fields_max) {
    stop_call(call, "ERR the entry has too many fields: the limit is 65,536");
  } else if (bytes > call.request.value_bytes_max) {
    stop_call(call, texts::value_too_large(call.request.value_bytes_max));
  } else if (bytes + 5 * fields.size() > limits::element_bytes_max) {
    stop_call(call,
              "ERR the entry is too large: the limit is 16 MiB minus 1 KiB, including the encoded "
              "field lengths");
  }
  return !call.is_stopped;
}

bool is_outbox(const DataCall& call) {
  const auto& service = call.service;
  return service.is_satellite && service.world.access_to(call.request.database, call.argument(1)) ==
                                     satellite::Access::outbox;
}

// Why a satellite could never upload this entry; empty: it can.
std::string_view why_not_uploaded(core::BytesView id, std::span<const core::Bytes> fields) {
  if (id != "*") return "ERR a satellite assigns the IDs of the streams that it sends; use *";
  switch (
      satellite::problem_with_entry(std::vector<core::BytesView>(fields.begin(), fields.end()))) {
    case satellite::EntryProblem::reserved_field:
      return "ERR the upstream adds the fields _satellite and _id; use other names";
    case satellite::EntryProblem::too_large:
      return "ERR the entry is too large to be uploaded: the limits are 1 MiB and 65,534 fields";
    case satellite::EntryProblem::none:
      break;
  }
  return {};
}

// Returns the trim that follows. None: the reply is written.
std::optional<Trim> add_entry(DataCall& call, Stream& stream, const TrimOptions& options) {
  const auto fields = std::span<const core::Bytes>{call.request.arguments}.subspan(options.end + 1);
  if (!stream.exists() && !options.creates) {
    call.reply.null();
    return std::nullopt;
  }
  if (stream.state().last_id == StreamId::max()) {
    return reply_error(
        call, "ERR The stream has exhausted the last possible ID, unable to add more items");
  }
  const auto& wanted = call.argument(options.end);
  const bool is_uploaded = is_outbox(call);
  if (const auto why = is_uploaded ? why_not_uploaded(wanted, fields) : ""; !why.empty())
    return reply_error(call, why);
  const auto id = wanted == "*" ? std::nullopt : chosen_id(call, stream, wanted);
  if ((wanted != "*" && !id) || !fit_one_entry(call, fields)) return std::nullopt;
  const auto added = stream.add(fields, id);
  // An application's usual MAXLEN must not cost entries that have not been delivered.
  auto trim = is_uploaded ? Trim{} : plan_trim(call, stream, options);
  trim.added = added;
  return trim;
}

void xadd(DataCall& call) {
  const auto options = trim_options(call, true);
  if (!options) return;
  if (const auto rest = call.arguments() - options->end; rest < 3 || rest % 2 == 0) {
    return call.reply.error("ERR wrong number of arguments for 'xadd' command");
  }
  auto stream = open_stream(call, 1);
  if (!stream) return;
  auto trim = Trim::resume(call);
  if (!trim && !charge_change(call, Type::stream, {{}, call.request.arguments.back()})) {
    call.budget->has_more = true;  // A long transaction goes on in a further part.
    return;
  }
  if (!trim) trim = add_entry(call, *stream, *options);
  if (trim && run_trim(call, *stream, *trim)) call.reply.bulk(trim->added.text());
}

void xtrim(DataCall& call) {
  const auto options = trim_options(call, false);
  auto stream = options ? open_stream(call, 1) : std::nullopt;
  if (!stream) return;
  auto trim = Trim::resume(call);
  if (!trim) trim = plan_trim(call, *stream, *options);
  if (run_trim(call, *stream, *trim)) call.reply.count(trim->removed);
}

// ---- the others ---------------------------------------------------------------------------------

void xlen(DataCall& call) { reply_size(call, Type::stream); }

void reply_id_range(DataCall& call, core::Direction direction) {
  const std::size_t first = direction == core::Direction::forwards ? 2 : 3;
  const auto range = id_range_of(call, call.argument(first), call.argument(5 - first));
  if (!range) return;
  ArgumentReader in{call.request.arguments, 4};
  std::int64_t count = INT64_MAX;
  while (in.accept("count")) count = in.integer();
  if (!in.finish()) return call.reply.error(in.error());
  auto stream = open_stream(call, 1);
  if (!stream) return;
  if (count <= 0 && stream->exists()) return call.reply.null_array();
  reply_entries(call.reply, *stream, *range, direction, static_cast<std::uint64_t>(count));
}

void xrange(DataCall& call) { reply_id_range(call, core::Direction::forwards); }
void xrevrange(DataCall& call) { reply_id_range(call, core::Direction::backwards); }

void xdel(DataCall& call) {
  auto stream = open_stream(call, 1);
  if (!stream || !stream->exists()) return call.reply.integer(0);
  const auto ids = ids_in(call, 2);
  if (!ids) return;
  call.reply.integer(std::ranges::count_if(*ids, [&](StreamId id) { return stream->erase(id); }));
}

// What XDELEX and XACKDEL do about the groups that still refer to an entry.
enum class References : std::uint8_t { keep, remove, respect };
struct Deletion {
  References references = References::keep;
  std::vector<StreamId> ids{};
};

std::optional<Deletion> deletion_from(DataCall& call, std::size_t at) {
  std::optional<References> references;
  std::vector<StreamId> ids;
  ArgumentReader in{call.request.arguments, at};
  while (in.has_more()) {
    if (!references && in.accept("keepref")) {
      references = References::keep;
    } else if (!references && in.accept("delref")) {
      references = References::remove;
    } else if (!references && in.accept("acked")) {
      references = References::respect;
    } else if (ids.empty() && in.accept("ids")) {
      const auto count = in.number(1, UINT64_MAX, "ERR Number of IDs must be a positive integer");
      in.require(count <= in.remaining(),
                 "ERR The `numids` parameter must match the number of arguments");
      while (in.has_more() && ids.size() < count) ids.push_back(read_stream_id(in));
    } else {
      in.fail();
    }
  }
  in.require(!ids.empty(), "ERR IDS option is required");
  return options_or_error(call, in, Deletion{references.value_or(References::keep), ids});
}

// Returns the code for the reply. Nobody here knows what the groups of other nodes have read.
int delete_entry(DataCall& call, Stream& stream, std::span<ConsumerGroup> groups,
                 References references, StreamId id) {
  if (call.records.is_too_large()) return -1;
  for (auto& group : groups) {
    if (references == References::remove) group.acknowledge(id);
    if (references != References::respect || !stream.has(id)) continue;
    if (!stream.may_use(group, call.service.settings.node_name) || group.position().last_id < id ||
        group.pending(id)) {
      return 2;
    }
  }
  return stream.erase(id) ? 1 : -1;
}

void xdelex(DataCall& call) {
  auto stream = open_stream(call, 1);
  const auto deletion = stream ? deletion_from(call, 2) : std::nullopt;
  if (!deletion) return;
  auto groups = stream->groups();
  call.reply.array(deletion->ids.size());
  for (const auto id : deletion->ids) {
    call.reply.integer(delete_entry(call, *stream, groups, deletion->references, id));
  }
}

void xackdel(DataCall& call) {
  auto stream = open_stream(call, 1);
  const auto deletion = stream ? deletion_from(call, 3) : std::nullopt;
  if (!deletion) return;
  auto group = stream->group(call.argument(2));
  if (group && !check_owner(call, *stream, *group)) return;
  auto groups = stream->groups();
  call.reply.array(deletion->ids.size());
  for (const auto id : deletion->ids) {
    const bool was_pending = group && group->acknowledge(id);
    call.reply.integer(
        was_pending ? std::max(1, delete_entry(call, *stream, groups, deletion->references, id))
                    : -1);
  }
}

// Empty: the ids fit the stream.
std::string_view stream_ids_error(Stream& stream, const crdt::StreamState& ids) {
  if (!stream.exists()) return "ERR no such key";
  if (!stream.accepts_ids())
    return "ERR each host assigns its own stream IDs, so XSETID works only in a single-node "
           "cluster";
  if (ids.last_id < stream.state().max_deleted_id)
    return "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id";
  if (ids.last_id < stream.first_id(core::Direction::backwards))
    return "ERR The ID specified in XSETID is smaller than the target stream top item";
  if (ids.added < ids.shown)
    return "ERR The entries_added specified in XSETID is smaller than the target stream length";
  return {};
}

void xsetid(DataCall& call) {
  const auto last = id_of(call, call.argument(2));
  auto stream = last ? open_stream(call, 1) : std::nullopt;
  if (!stream) return;
  auto ids = stream->state();
  ids.last_id = *last;
  ArgumentReader in{call.request.arguments, 3};
  while (in.has_more()) {
    if (in.accept("entriesadded")) {
      const auto added = in.integer();
      in.require(added >= 0, "ERR entries_added must be positive");
      ids.added = static_cast<std::uint64_t>(added);
    } else if (in.accept("maxdeletedid")) {
      const auto deleted = read_stream_id(in);
      in.require(
          deleted <= *last,
          "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
      if (deleted != StreamId{}) ids.max_deleted_id = deleted;
    } else {
      in.fail();
    }
  }
  if (in.has_failed()) return call.reply.error(in.error());
  if (const auto error = stream_ids_error(*stream, ids); !error.empty())
    return call.reply.error(error);
  stream->set_ids(ids);
  call.reply.ok();
}

}

Rows stream_rows() {
  return {
      {"xadd", -5, flags_adds | flag_fast, one_key, "stream", "5.0.0",
       "Appends an entry, and returns its id on this node.", xadd},
      {"xlen", 2, flags_looks | flag_fast, one_key, "stream", "5.0.0",
       "Returns the number of entries.", xlen},
      {"xrange", -4, flags_looks | flag_isolates, one_key, "stream", "5.0.0",
       "Returns the entries in a range of ids.", xrange},
      {"xrevrange", -4, flags_looks | flag_isolates, one_key, "stream", "5.0.0",
       "Returns the entries in a range of ids, newest first.", xrevrange},
      {"xdel", -3, flags_removes | flag_fast, one_key, "stream", "5.0.0",
       "Removes entries from all nodes.", xdel},
      {"xdelex", -5, flags_removes | flag_fast, one_key, "stream", "8.2.0",
       "Removes entries, with a choice of how to treat consumer groups that still need them.",
       xdelex},
      {"xackdel", -6, flags_removes | flag_fast, one_key, "stream", "8.2.0",
       "Acknowledges entries, and removes them.", xackdel},
      {"xtrim", -4, flags_removes, one_key, "stream", "5.0.0",
       "Trims the oldest entries visible on this node, and removes them from all nodes.", xtrim},
      {"xsetid", -3, flags_adds | flag_fast, one_key, "stream", "5.0.0",
       "Sets the last id of a stream. Works only in a single-node cluster.", xsetid},
  };
}

}
