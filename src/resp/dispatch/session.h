#pragma once
// Per-client state that commands can read and modify. See connection.h for input and output.

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/bytes.h"
#include "core/key.h"
#include "core/stamp.h"
#include "core/time.h"
#include "node/api/local_api.h"
#include "resp/dispatch/users.h"
#include "resp/limits.h"
#include "resp/protocol/reply.h"
#include "resp/protocol/resp_parser.h"

namespace starling::resp {

struct Command;

// How a client is connected. The file mode of the unix socket controls access to it, so clients
// need no password there.
enum class Via : std::uint8_t { tcp, unix_socket };

// One command with its arguments, as the client sent it.
struct Request {
  const Command* command = nullptr;
  Arguments arguments;
  Protocol protocol = Protocol::resp2;
  std::size_t value_bytes_max = 0;
  core::Space database = 0;
  // Drawn by the request's first run, so that later runs make the same random choices.
  std::uint64_t seed = 0;
  node::ClientId tracked_for{};  // This client may cache what the command reads; zero: none does.
  // See DataCall::block: the last run has called it; the client has waited before this run.
  std::optional<std::uint64_t> timeout_ms{};
  bool has_blocked = false;
  SharedUser user{};  // Only for scripts, and for their commands that list keys.

  // Encodes the argument at `index`, which is a key.
  core::Bytes key(std::size_t index) const { return core::encode_key(arguments[index], database); }
};

// Between MULTI and EXEC.
struct Transaction {
  std::vector<Request> queue;  // Empty if the transaction is doomed.
  std::size_t bytes = 0;       // Memory that the commands need until EXEC has run them.
  bool is_doomed = false;      // A command could not be queued: EXEC will fail.
  core::Space database = 0;    // In which the next queued command will run.
};

// Each watched key with its RecordAccess::last_change() when WATCH ran.
struct WatchedKeys {
  std::map<core::Bytes, core::Stamp> stamps;
  std::vector<replica::KeyWatch> watches;
  std::size_t bytes = 0;       // Memory that they take.
  bool is_incomplete = false;  // A WATCH was refused, so EXEC cannot know whether it may run.
};

// The steps of STARLING VERIFY over the whole store, added up for STARLING REPORT.
struct Verification {
  node::Verified totals{};
  std::uint64_t cursor = 0;  // Of the next step; zero: it has ended.
  core::WallTime at{};       // Of the last step.
};

// Whether `text` may be the name of a client or of its library: printable, without spaces, short.
inline bool is_client_word(core::BytesView text) {
  return text.size() <= limits::client_name_bytes_max &&
         std::ranges::all_of(text, [](char byte) { return byte >= '!' && byte <= '~'; });
}

// The settings that a client chooses for its connection.
struct Choices {
  enum class Replies : std::uint8_t { on, off, skip_next };

  Protocol protocol = Protocol::resp2;
  core::Space database = 0;
  std::string name;
  std::string library_name;
  std::string library_version;
  Replies replies = Replies::on;
  node::Ack ack = node::Ack::fast;
  bool streams = false;      // STARLING STREAM ON: RESCUE answers with one reply per entry.
  bool wants_codes = false;  // CLIENT REPLY CODES: see api/reasons.h.
};

struct Session : Choices {
  node::ClientId id;
  Via via = Via::tcp;
  std::string peer_address;
  std::string local_address;
  core::Instant connected_at{};
  core::Instant active_at{};
  const Command* last_command = nullptr;

  bool is_authenticated = false;
  SharedUser user;  // Once it is authenticated. Null then: the operator, on the unix socket.
  core::Instant unproven_since{};  // Since when the client has lacked a required password.
  bool is_closing = false;         // Closes after the replies so far.

  bool has_opted = false;     // CLIENT CACHING applies to the next command or transaction.
  bool needs_cancel = false;  // A comparison or a backup may be kept until this connection ends.

  // The newest stamp among the answered writes of this connection.
  core::Hlc written;
  std::optional<Transaction> transaction;
  // Shared with bodies of WATCH that have not run yet; they fill it in.
  std::shared_ptr<WatchedKeys> watched;
  std::optional<Verification> verification;
  // Where STARLING CONFLICTS LIST continues, if the client may not see that position.
  core::Bytes conflicts_position;

  std::size_t subscriptions = 0;  // To channels and patterns.
  std::size_t held_bytes = 0;     // Input and output in memory; counts against the common budget.
  // The part of `held_bytes` that the blocking command has reserved for the values that it reads.
  std::size_t reserved_bytes = 0;
  // The part of `held_bytes` that becomes free once its large answers are delivered.
  std::size_t answer_bytes = 0;

  // Resets the session to the permissions of a client that has not sent AUTH.
  void log_out(const Users& users) {
    user = via == Via::tcp ? users.anonymous() : nullptr;
    is_authenticated = via == Via::unix_socket || user != nullptr;
  }
  std::string_view user_name() const { return user ? user->name : default_user; }
  bool may_read(core::Space space, core::BytesView key) const {
    return !user || user->may_read(space, key);
  }
};

}
