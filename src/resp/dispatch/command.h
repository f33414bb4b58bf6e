#pragma once
// Defines a command table entry and the four kinds of command handler.

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <variant>
#include <vector>

#include "node/api/local_api.h"
#include "resp/dispatch/service.h"
#include "resp/dispatch/session.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/reply.h"

namespace starling::resp {

// ---- what a handler is given --------------------------------------------------------------------

// The per-run budget for commands that can be split into parts. See parts.h.
struct PartBudget {
  std::size_t bytes_max = 0;  // The memory that their changes may take.
  bool is_alone = false;      // The call consists of one command.
  bool is_split = false;      // The call runs in parts already.
  std::size_t bytes = 0;
  // The handler has not finished, and has written no reply. In a split call it runs again in the
  // next part, with the `progress` that it leaves here. Any other call is dropped, and then split.
  bool has_more = false;
  std::vector<core::Bytes> progress{};  // Empty at first. It may come from the disk.
};

// For a command that reads or writes the records that it names. The handler runs atomically inside
// the node. It has no access to the session, because the client may have disconnected by then.
struct DataCall {
  node::RecordAccess& records;
  Request& request;
  Reply& reply;
  Service& service;
  const core::Bytes* key = nullptr;  // Encoded, if the command names one key; else null.
  PartBudget* budget = nullptr;      // Null: the command must run as a whole, as in a script.
  // The handler has reached a limit. Its reply is an error, and none of its changes may count.
  bool is_stopped = false;
  // Set when the handler encounters a key of the wrong type. The reply becomes WRONGTYPE regardless
  // of what the handler writes, and the functions below make no further changes.
  bool has_wrong_type = false;

  // For random choices. The same in each run.
  std::uint64_t seed() {
    return request.seed != 0 ? request.seed : request.seed = service.dice.next();
  }
  const core::Bytes& argument(std::size_t index) const { return request.arguments[index]; }
  std::size_t arguments() const { return request.arguments.size(); }
  // The live string whose key is the argument at `index`, or null. Valid until the next call. A key
  // of another type sets `has_wrong_type`.
  const core::Record* find(std::size_t index);
  // The same, but a key of another type is absent.
  const core::Record* find_string(std::size_t index);
  node::KeyState describe(std::size_t index);
  // The key, if it has this type or does not exist. Else null, and `has_wrong_type` is set.
  node::Collection* open(std::size_t index, crdt::Type type);
  // Moves the argument out of the request if no other run needs it: a value is not copied.
  core::Bytes take_argument(std::size_t index);
  // See node::RecordAccess::take_value.
  core::Bytes take_value(std::size_t index);
  void put(std::size_t index, core::Bytes value, std::uint64_t expiry_ms);
  bool amend(std::size_t index, std::uint64_t expiry_ms);
  bool erase(std::size_t index);
  // Blocks the client; requires flag_blocking. Call this after finding nothing and writing the
  // timeout reply. In a transaction or script, that reply is final. Otherwise this run's changes
  // are applied, and the handler runs again when one of its keys changes. It receives the same
  // request, and may rewrite any arguments except keys. A `timeout_ms` of 0 means no timeout. Only
  // the first run's timeout is used.
  void block(std::uint64_t timeout_ms) { request.timeout_ms = timeout_ms; }

 private:
  // Calls `use` with the encoded key at `index`.
  template <typename Use>
  decltype(auto) with_key(std::size_t index, Use use) const {
    return key != nullptr ? use(*key) : use(request.key(index));
  }
  void count_lookup(bool is_found);
};

struct Caller {
  Service& service;
  Session& session;
  std::uint64_t ticket = 0;  // Identifies the command.

  // For the calls of the command to the node.
  node::ReplyTo reply_to() const { return service.reply_to(session.id, ticket); }
};

// A command that needs several calls to the node or gives several replies. No later command of its
// connection runs until it is finished.
class Operation {
 public:
  enum class Step {
    ask,   // Call ask() again as soon as the node accepts calls.
    wait,  // More replies of the node will follow.
    done,  // The reply is complete.
  };
  virtual ~Operation() = default;

  // The memory of the data gathered so far, including what the operation will hold after the next
  // answer. The first ask() waits until that much is free.
  virtual std::size_t held_bytes() const = 0;
  // True if the operation waits for other nodes, possibly indefinitely. It is then cancelled at
  // shutdown, and its first ask() waits until the connection's earlier commands are answered.
  virtual bool waits_for_peers() const { return false; }
  // Submits the next call, with the ReplyTo of the command.
  virtual void ask() = 0;
  // Anything written to `reply` is sent immediately, even if the operation is not done yet.
  virtual Step on_reply(node::LocalReply answer, Reply& reply) = 0;
};

// ---- the four kinds of handler ------------------------------------------------------------------
using DataHandler = void (*)(DataCall&);
using ImmediateHandler = void (*)(Caller, const Request&, Reply&);
// Returns the call to submit, without a ReplyTo, or writes the whole reply and returns none.
using CallMaker = std::optional<node::LocalCall> (*)(Caller, Request&, Reply&);
// Returns the operation to run, or writes the whole reply and returns null.
using OperationMaker = std::unique_ptr<Operation> (*)(Caller, Request&, Reply&);
// std::monostate: a container that does nothing without a subcommand.
using Handler =
    std::variant<std::monostate, DataHandler, ImmediateHandler, CallMaker, OperationMaker>;

// ---- the row ------------------------------------------------------------------------------------
using Flags = std::uint64_t;
enum Flag : Flags {
  flag_write = 1 << 0,
  flag_readonly = 1 << 1,
  flag_denyoom = 1 << 2,
  flag_fast = 1 << 3,
  flag_admin = 1 << 4,
  flag_loading = 1 << 5,   // Works during the first sync. Other commands get -LOADING.
  flag_no_auth = 1 << 6,   // Works before AUTH.
  flag_no_multi = 1 << 7,  // Cannot be queued in a transaction.
  // Redis does not know the following flags; COMMAND does not show them.
  flag_not_queued = 1 << 8,  // Runs immediately even between MULTI and EXEC.
  flag_per_node = 1 << 9,    // Reads before it writes, so two nodes may both succeed.
  flag_container = 1 << 10,  // Its subcommands are the rows that follow.
  flag_heads = 1 << 11,      // Looks at no stored value (exception: see want_of).
  flag_slices = 1 << 12,     // Many keys run in slices: each sees one state, or is one batch.
  flag_moves = 1 << 13,      // Its key counts in two databases: the last argument names the other.
  flag_operator = 1 << 14,   // Changes the node or the cluster, or reveals deleted values.
  flag_rewrites = 1 << 15,   // Writes the present value again, which also takes space on the disk.
  flag_script = 1 << 16,     // Learns only while it runs which records it needs.
  flag_listens = 1 << 17,    // Also works on a connection of RESP2 that has subscribed.
  flag_elements = 1 << 18,   // Uses elements or shares, so it may run again.
  flag_copies = 1 << 19,     // Replaces a key by a copy of another one.
  flag_sentinel = 1 << 20,   // Exists only with the setting sentinel_name.
  flag_cluster = 1 << 21,    // Exists only with the setting answer_cluster.
  flag_blocking = 1 << 22,   // May call DataCall::block.
  flag_streams = 1 << 23,    // Its keys are the first half of the arguments after STREAMS.
  // While the transaction runs in parts, records from peers are refused for this command's keys.
  // They would shift list indexes, and a trim could remove entries that the transaction has not
  // read.
  flag_isolates = 1 << 24,
  flag_names_script = 1 << 25,       // Its first argument is the SHA-1 of a script.
  flag_publishes = 1 << 26,          // Its client pauses while subscribers are behind.
  flag_subscribes = 1 << 27,         // Its reply is sent even after CLIENT REPLY OFF.
  flag_get_option = 1 << 28,         // With the option GET, it returns the old value.
  flag_selects = 1 << 29,            // Its first argument becomes the database of the connection.
  flag_in_scripts = 1 << 30,         // Scripts may call it although it has no DataHandler.
  flag_lists_keys = Flags{1} << 31,  // In a script, it runs through scan_in_script().
  flag_has_cursor = Flags{1} << 32,  // With flag_lists_keys: it lists one page.
  // Subcommands inherit these two from their container.
  flag_keeps_caching = Flags{1} << 33,  // CLIENT CACHING still applies to the command after it.
  flag_unmonitored = Flags{1} << 34,    // MONITOR does not show it.
};

// Which arguments are keys, in the form that COMMAND reports: a negative `last` counts from the
// end. `first` 0: none.
struct KeyPositions {
  int first = 0;
  int last = 0;
  int step = 0;
  int count_at = 0;  // This argument says how many further keys follow it; 0: none does.
};

struct Command {
  std::string_view name;  // Lower case; "container|subcommand".
  int arity;              // Number of arguments, the name included; negative: at least that many.
  Flags flags;
  KeyPositions keys;
  std::string_view group;
  std::string_view since;
  std::string_view summary;
  Handler handler{};
  std::size_t index = 0;               // Its index in command_table(), which sets it and the rest.
  crdt::Type type = crdt::Type::none;  // With flag_elements: the type that its group works on.
  bool has_container = false;

  bool has(Flag flag) const { return (flags & flag) != 0; }
  // Refused while the disk is full.
  bool needs_space() const { return has(flag_denyoom) || has(flag_rewrites); }
  bool exists_with(const RespSettings& settings) const {
    return has(flag_sentinel) ? !settings.sentinel_name.empty()
                              : !has(flag_cluster) || settings.answers_cluster;
  }
  bool is_subcommand() const { return has_container; }
  bool takes(std::size_t arguments) const {
    return arity >= 0 ? arguments == static_cast<std::size_t>(arity)
                      : arguments >= static_cast<std::size_t>(-arity);
  }
};

// Indexes among the arguments of a command with flag_streams.
struct StreamArguments {
  std::size_t group = 0;  // 0: it names none.
  std::size_t first_key = 0;
  std::size_t keys = 0;

  explicit StreamArguments(std::span<const core::Bytes> arguments) {
    for (std::size_t at = 1; at + 2 < arguments.size() && keys == 0; ++at) {
      const auto is = [&](std::string_view word) {
        return core::equals_ignoring_case(arguments[at], word);
      };
      if (is("streams")) {
        first_key = at + 1;
        keys = (arguments.size() - first_key) / 2;
      } else if (is("group")) {
        group = at + 1;
        at += 2;
      } else if (is("count") || is("block")) {
        ++at;
      }
    }
  }
};

// Calls `visit` with the index of every key among the arguments. The arity has been checked.
template <typename Visit>
void for_each_key(const Command& command, std::span<const core::Bytes> arguments, Visit visit) {
  if (command.has(flag_streams)) {
    const StreamArguments streams{arguments};
    for (std::size_t at = 0; at < streams.keys; ++at) visit(streams.first_key + at);
    return;
  }
  const auto& keys = command.keys;
  const auto last = keys.last < 0 ? static_cast<int>(arguments.size()) + keys.last : keys.last;
  for (int index = keys.first; index != 0 && index <= last; index += keys.step) {
    visit(static_cast<std::size_t>(index));
  }
  if (keys.count_at == 0) return;
  const auto first = static_cast<std::size_t>(keys.count_at) + 1;
  const auto count = parse_unsigned(arguments[first - 1]).value_or(0);
  if (count > arguments.size() - first) return;  // The handler refuses the command.
  for (auto index = first; index < first + count; ++index) visit(index);
}

}
