#pragma once
// A blocking connection to a node's Redis port. Each wait for a reply is subject to a timeout.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/reasons.h"
#include "tools/starling/client/address.h"
#include "tools/starling/format/failure.h"
#include "tools/starling/format/text.h"

struct redisContext;

namespace starling::cli {

inline constexpr unsigned node_databases = 16;

struct Reply {
  enum class Kind : std::uint8_t { nothing, text, integer, array, error };
  Kind kind = Kind::nothing;
  std::string text;
  std::int64_t integer = 0;
  std::vector<Reply> elements{};
  bool is_status = false;  // The text is a status such as OK, not a value.
};

struct Access {
  Address address;
  std::string password_file;           // Empty: send no password; a unix socket needs none.
  std::string certificate_file;        // Not empty: use TLS, and trust these certificates.
  std::optional<unsigned> database{};  // 0 to 15, for commands that name keys; none: 0.
  Milliseconds timeout{20'000};
  std::string user{};  // Empty: "default".
};

// The options that another command needs, in this environment, to reach the same node or database.
// Each begins with a space.
std::string node_options(const Access& access);
std::string database_option(const Access& access);

class Client {
 public:
  static Outcome<Client> connect(const Access& access);

  // Sends one command and returns its reply. An error reply becomes a `Failure`.
  Outcome<Reply> ask(const std::vector<std::string>& words);
  // Sends commands without waiting for each reply, and returns all replies, error replies included.
  Outcome<std::vector<Reply>> ask_all(const std::vector<std::vector<std::string>>& commands);

  // Queues a command. The next receive() sends all queued commands.
  Outcome<void> send(const std::vector<std::string>& words);
  // Returns the next reply, even if it is an error reply. Calls `while_waiting` several times a
  // second while it waits.
  Outcome<Reply> receive(const std::function<void()>& while_waiting = [] {});
  // Like receive(), but returns none if no reply arrives within `timeout`.
  Outcome<std::optional<Reply>> receive_within(
      Milliseconds timeout, const std::function<void()>& while_waiting = [] {});

 private:
  struct Close {
    void operator()(redisContext* context) const;
  };

  Client(redisContext* context, Access access);
  std::unexpected<Failure> broken() const;

  std::unique_ptr<redisContext, Close> context_;
  Access access_;
};

// Connects for one command only.
Outcome<Reply> ask(const Access& access, const std::vector<std::string>& words);

// Asks the node to add codes to its sentences. False if it refuses, as release 0.4.0 does.
Outcome<bool> enable_codes(Client& client);
// Reads the reply to a command that answers with a sentence. `has_codes`: from enable_codes().
Outcome<api::CodedText> coded_text(const Reply& reply, bool has_codes);
// Enables codes, and sends such a command.
Outcome<api::CodedText> ask_with_code(Client& client, const std::vector<std::string>& words);
Outcome<api::CodedText> ask_with_code(const Access& access, const std::vector<std::string>& words);

// Translates an error reply into a message for the user.
Failure failure_of_error(const std::string& error);

}
