#pragma once
// Reads a node's history page by page, and explains what to do when a period is unavailable. Times
// are in milliseconds of node time. Include this only from source files, because the JSON library
// is slow to compile.

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "api/past.h"
#include "tools/starling/client/client.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/format/elements.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/output.h"

namespace starling::cli {

struct KeyScope {
  std::optional<unsigned> database{};  // None: all that have a history.
  std::optional<std::string> key{};    // Without a key and prefixes: all keys.
  std::vector<std::string> prefixes{};
};

// The changes after `since_ms` and up to `until_ms`, which are whole seconds.
struct Selection {
  KeyScope scope;
  std::uint64_t since_ms = 0;
  std::uint64_t until_ms = 0;
  std::vector<std::string> by{};  // Ids; empty: all members.

  // SINCE, UNTIL and BY, followed by `more`.
  std::vector<std::string> words(const std::vector<std::string>& more) const;
};

// A key at a past time, or one of the consecutive parts of a large key.
struct PastPart {
  KeyPart content;  // A string has no type, and one element. An unknown key has neither.
  bool is_last = true;
  std::uint64_t not_kept = 0;  // Values that are missing.
  std::uint64_t expired_since = 0;
};

struct QueryError : api::Verbatim<api::PastError> {
  unsigned database = 0;
};

class Past {
 public:
  // Gets each line of each page. The last one of a page is an api::PastPage.
  using Take = std::function<Outcome<void>(const Json& object, unsigned database)>;

  // Fails if the history is off. `access` and `output` must outlive the result.
  static Outcome<Past> open(const Access& access, Output& output);

  const Roster& roster() const { return roster_; }
  Client& client() { return client_; }
  // The end of the present second.
  Outcome<std::uint64_t> next_second();
  Outcome<void> wait_for(std::uint64_t ms);
  // `typed`: a time or the name of a restore point. `flag` names the option in errors.
  Outcome<std::uint64_t> time_of(const std::string& flag, const std::string& typed);
  // Without `since` it begins at zero. Without `until` it ends with the present second.
  Outcome<Selection> select(KeyScope scope, const std::optional<std::string>& since,
                            const std::optional<std::string>& until,
                            const std::vector<std::string>& by);

  // `subcommand`: PAST or UNDO.
  Outcome<void> read(const char* subcommand, const KeyScope& scope,
                     const std::vector<std::string>& options, const Take& take);
  // `command` is the text between "starling" and "--at", used to suggest a corrected command.
  Outcome<void> read_at(const std::string& at, const KeyScope& scope, const std::string& command,
                        const std::function<Outcome<void>(PastPart, unsigned database)>& take);

  // The last reason why read() found history unavailable. Only a partial undo continues
  // past one.
  const std::optional<QueryError>& query_error() const { return query_error_; }
  // Requires query_error().
  Failure query_failure() const;
  const api::Verbatim<api::HistoryReach>& reach() const { return reach_; }
  std::string reach_text() const;
  // "15:02:11", with the date unless it is today.
  std::string time_text(std::uint64_t ms) const;
  // The member's name, or its id if the name is unknown or ambiguous. Not escaped.
  std::string name_of(const std::string& id) const;
  // Returns "starling" followed by the options that select the same node and this database.
  std::string program(std::optional<unsigned> database) const;
  std::string undo_command(const Selection& selection) const;

 private:
  Past(Client client, const Access& access, Output& output)
      : client_{std::move(client)}, access_{access}, output_{output} {}

  Outcome<void> read_clock();
  Outcome<std::string> id_of(const std::string& typed) const;
  Outcome<void> read_pages(std::vector<std::string> words, unsigned database, const Take& take);

  Client client_;
  const Access& access_;
  Output& output_;
  Roster roster_;
  std::uint64_t now_ms_ = 0;                // At the last read_clock().
  std::int64_t lead_ms_ = 0;                // Of node time over the wall clock; 0 if negligible.
  api::Verbatim<api::HistoryReach> reach_;  // Without `json` while nothing is available.
  std::optional<QueryError> query_error_;
};

}
