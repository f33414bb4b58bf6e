// export: writes all keys into a file, as Redis commands. For strings it asks only for what any
// version of starlingd knows, and Redis since 7.0, so that it can read the store of an older
// release.

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <filesystem>

#include "tools/starling/client/element_reader.h"
#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/exported.h"
#include "tools/starling/format/fields.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr const char* keys_of_scan = "1000";
constexpr std::size_t named_keys_max = 10;  // Keys left out that are named.

// Keys whose values are asked for at once. The server may hold all these values in memory. Their
// names must fit into the buffers of a socket: a server that waits for us to read its replies may
// stop reading our requests.
constexpr std::size_t asked_keys_max = 64;
constexpr std::size_t asked_bytes_max = 16 << 10;

// Deletes the file also when the user ends this program.
void delete_on_signal(const std::string& path) {
  static std::string to_delete;
  to_delete = path;
  for (const int signal : {SIGINT, SIGTERM, SIGHUP}) {
    std::signal(signal, [](int caught) {
      unlink(to_delete.c_str());
      std::signal(caught, SIG_DFL);
      std::raise(caught);
    });
  }
}

// A file that gets its name when it is complete. Until then it has another one, and is deleted if
// the export fails.
class NewFile {
 public:
  explicit NewFile(std::string path) : path_{std::move(path)}, partial_{path_ + ".XXXXXX"} {}
  NewFile(const NewFile&) = delete;
  NewFile& operator=(const NewFile&) = delete;
  ~NewFile() {
    if (file_ != nullptr) std::fclose(file_);
    if (is_partial_) unlink(partial_.c_str());
  }

  Outcome<void> create() {
    if (access(path_.c_str(), F_OK) == 0) return exists();
    const int file = mkostemp(partial_.data(), O_CLOEXEC);  // Mode 0600.
    if (file < 0) return failed("create");
    is_partial_ = true;
    delete_on_signal(partial_);
    file_ = fdopen(file, "w");
    return {};
  }

  Outcome<void> write(std::string_view bytes) {
    if (std::fwrite(bytes.data(), 1, bytes.size(), file_) != bytes.size()) return failed("write");
    return {};
  }

  Outcome<void> complete() {
    if (std::fflush(file_) != 0 || fsync(fileno(file_)) != 0) return failed("write");
    if (!rename_to_path()) return errno == EEXIST ? exists() : failed("create");
    is_partial_ = false;
    return sync_folder();
  }

 private:
  bool rename_to_path() {
    const auto* const from = partial_.c_str();
    const auto* const to = path_.c_str();
    if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0) return true;
    // Some file systems, NFS among them, have no such rename, but can link.
    return errno == EINVAL && link(from, to) == 0 && unlink(from) == 0;
  }

  Outcome<void> sync_folder() {
    const auto folder = std::filesystem::path{path_}.parent_path();
    const int opened = open(folder.empty() ? "." : folder.c_str(), O_RDONLY | O_DIRECTORY);
    const bool is_synced = opened >= 0 && fsync(opened) == 0;
    const int error = errno;
    if (opened >= 0) close(opened);
    errno = error;
    if (!is_synced) return failed("sync the directory of");
    return {};
  }

  std::unexpected<Trouble> exists() const {
    return trouble(path_ + " exists, and export never overwrites files",
                   "starling export ANOTHER_FILE");
  }
  std::unexpected<Trouble> failed(const std::string& what) const {
    return trouble("cannot " + what + " " + path_ + ": " + std::strerror(errno),
                   "starling export ANOTHER_FILE, in a directory with enough space");
  }

  std::string path_;
  std::string partial_;
  std::FILE* file_ = nullptr;
  bool is_partial_ = false;
};

constexpr unsigned databases = 16;

class Exporter {
 public:
  using Write = std::function<Outcome<void>(std::string_view)>;

  struct Totals {
    std::uint64_t keys = 0;
    std::uint64_t databases = 0;
    std::uint64_t bytes = 0;
    std::uint64_t left_out = 0;
    std::vector<std::string> reasons{};  // Of the first keys that were left out.
  };

  // `only`: the database to export; none: all.
  Exporter(const Export& command, std::optional<unsigned> only, Client client, Output& output,
           Write write)
      : command_{command},
        only_{only},
        client_{std::move(client)},
        output_{output},
        write_{std::move(write)} {}

  Outcome<Totals> run() {
    // All of them: a count of keys may lack some that only a conflict rule shows.
    for (unsigned database = 0; database < databases; ++database) {
      if (only_ && database != *only_) continue;
      const auto selected = client_.ask({"SELECT", std::to_string(database)});
      if (!selected) return std::unexpected(selected.error());
      if (auto copied = copy_database({database}); !copied) return std::unexpected(copied.error());
    }
    if (auto written = write(end_mark(totals_.keys)); !written) {
      return std::unexpected(written.error());
    }
    return totals_;
  }

 private:
  Outcome<void> copy_database(ExportedDatabase database) {
    const auto keys_before = totals_.keys;
    std::string cursor = "0";
    bool is_named = false;
    do {
      const auto reply = client_.ask(
          {"SCAN", cursor, "MATCH", pattern_of_prefix(command_.prefix), "COUNT", keys_of_scan});
      if (!reply) return std::unexpected(reply.error());
      if (reply->elements.size() != 2) return trouble("cannot parse the node's reply to SCAN");
      std::deque<std::string> keys;
      for (const auto& key : reply->elements[1].elements) keys.push_back(key.text);
      if (!keys.empty() && !std::exchange(is_named, true)) {
        if (auto written = write(command_of(database)); !written) return written;
      }
      if (auto copied = copy_keys(std::move(keys)); !copied) return copied;
      cursor = reply->elements[0].text;
    } while (cursor != "0");
    if (totals_.keys > keys_before) ++totals_.databases;
    return {};
  }

  Outcome<void> copy_keys(std::deque<std::string> keys) {
    while (!keys.empty()) {
      auto asked = ask_for_some(keys);
      if (!asked) return std::unexpected(asked.error());
      for (auto& key : *asked) {
        const auto is_done = copy_key(key);
        if (!is_done) return std::unexpected(is_done.error());
        if (!*is_done) keys.push_back(std::move(key));
      }
      if (auto copied = copy_collections(keys); !copied) return copied;
      show_progress();
    }
    return {};
  }

  // Copies `no_strings_`. Keys whose type has changed meanwhile are added to `again`.
  Outcome<void> copy_collections(std::deque<std::string>& again) {
    std::vector<std::vector<std::string>> questions;
    for (auto& key : std::exchange(no_strings_, {})) questions.push_back({"TYPE", std::move(key)});
    const auto types = client_.ask_all(questions);
    if (!types) return std::unexpected(types.error());
    std::vector<KeyPart> keys;
    for (std::size_t at = 0; at < questions.size(); ++at) {
      const auto& key = questions[at][1];
      const auto& name = (*types)[at].text;
      if (const auto* type = collection_type(name)) {
        keys.push_back({key, type});
      } else if (name == "string") {
        again.push_back(key);
      } else if (name != "none") {
        note_left_out(key, "Starling has no keys of the type " + escaped(name));
      }
    }
    const auto on_part = [this](const KeyPart& part) {
      totals_.keys += part.is_first;
      if (!part.is_first) show_progress();
      return write(command_of(part));
    };
    const auto on_miss = [&](const std::string& key, const std::string& error) -> Outcome<void> {
      if (error.starts_with("WRONGTYPE")) {
        again.push_back(key);
      } else if (!error.empty()) {
        note_left_out(key, trouble_of_error(error).what);
      }
      return {};
    };
    return ElementReader{client_, TtlForm::absolute}.read(std::move(keys), {on_part, on_miss});
  }

  void show_progress() {
    output_.progress(plural(totals_.keys, "key", "keys") + ", " + size_text(totals_.bytes));
  }

  // Takes keys from the front, and asks for their values and TTLs.
  Outcome<std::vector<std::string>> ask_for_some(std::deque<std::string>& keys) {
    std::vector<std::string> asked;
    for (std::size_t bytes = 0; !keys.empty() && asked.size() < asked_keys_max;) {
      bytes += keys.front().size();
      if (bytes > asked_bytes_max && !asked.empty()) break;
      asked.push_back(std::move(keys.front()));
      keys.pop_front();
      for (const auto* const command : {"PEXPIRETIME", "GET", "PEXPIRETIME"}) {
        if (auto sent = client_.send({command, asked.back()}); !sent) {
          return std::unexpected(sent.error());
        }
      }
    }
    return asked;
  }

  // Receives the replies for a key and writes it. False: its TTL changed between them, so it
  // is unknown which one belongs to the value, and the key must be asked for again.
  Outcome<bool> copy_key(const std::string& key) {
    std::array<Reply, 3> replies;
    for (auto& reply : replies) {
      auto received = client_.receive();
      if (!received) return std::unexpected(received.error());
      reply = *std::move(received);
    }
    auto& [before, value, after] = replies;
    if (before.kind != Reply::Kind::error && value.kind == Reply::Kind::error &&
        value.text.starts_with("WRONGTYPE")) {
      no_strings_.push_back(key);
      return true;
    }
    for (const auto& reply : replies) {
      if (reply.kind == Reply::Kind::error) return leave_out(key, reply.text);
    }
    if (value.kind != Reply::Kind::text) return true;  // Deleted or expired since SCAN.
    if (before.integer != after.integer) return false;
    ExportedKey exported{key, std::move(value.text), std::nullopt};
    if (after.integer >= 0) exported.expiry_ms = static_cast<std::uint64_t>(after.integer);
    if (auto written = write(command_of(exported)); !written) {
      return std::unexpected(written.error());
    }
    ++totals_.keys;
    return true;
  }

  Outcome<bool> leave_out(const std::string& key, const std::string& error) {
    if (error.starts_with("ERR unknown command")) {
      return trouble("the server does not know PEXPIRETIME: it is older than Redis 7.0",
                     "check --addr");
    }
    note_left_out(key, trouble_of_error(error).what);
    return true;
  }

  void note_left_out(const std::string& key, const std::string& why) {
    ++totals_.left_out;
    if (totals_.reasons.size() < named_keys_max)
      totals_.reasons.push_back(escaped(key) + ": " + why);
  }

  Outcome<void> write(std::string_view bytes) {
    totals_.bytes += bytes.size();
    return write_(bytes);
  }

  const Export& command_;
  const std::optional<unsigned> only_;
  Client client_;
  Output& output_;
  Write write_;
  std::vector<std::string> no_strings_;  // Of the keys that were asked for last.
  Totals totals_;
};

std::string json_of(const Export& command, const Exporter::Totals& totals) {
  Json object{{"type", "export"}};
  put_bytes(object, "file", command.file);
  object["keys"] = totals.keys;
  object["databases"] = totals.databases;
  object["bytes"] = totals.bytes;
  object["left_out"] = totals.left_out;
  return object.dump();
}

std::string text_of(const Exporter::Totals& totals) {
  auto text = "exported " + plural(totals.keys, "key", "keys") + " from " +
              plural(totals.databases, "database", "databases") + ", " + size_text(totals.bytes);
  if (totals.left_out == 0) return text;
  text += "\n" + plural(totals.left_out, "key is", "keys are") +
          " missing from the file, or incomplete:";
  for (const auto& reason : totals.reasons) text += "\n  " + reason;
  if (totals.left_out > totals.reasons.size()) text += "\n  …";
  return text;
}

}

Outcome<Exit> run(const Export& command, Context context) {
  auto& output = context.output;
  const bool is_to_stdout = command.file == "-";
  if (is_to_stdout && isatty(STDOUT_FILENO) != 0) {
    return trouble("export does not write to a terminal", "starling export FILE");
  }
  auto client = Client::connect(context.access);
  if (!client) return std::unexpected(client.error());
  NewFile file{command.file};
  if (!is_to_stdout) {
    if (auto created = file.create(); !created) return std::unexpected(created.error());
  }
  const auto write = [&](std::string_view bytes) -> Outcome<void> {
    if (!is_to_stdout) return file.write(bytes);
    output.bytes(bytes);
    return {};
  };
  const auto totals =
      Exporter{command, context.access.database, *std::move(client), output, write}.run();
  if (!totals) return std::unexpected(totals.error());
  output.end_progress();
  const auto summary = output.is_json() ? json_of(command, *totals) : text_of(*totals);
  if (is_to_stdout) {
    output.flush();
    output.note(summary);
  } else {
    if (auto completed = file.complete(); !completed) return std::unexpected(completed.error());
    output.line(summary);
    output.next("starling --addr ADDRESS import " + escaped(command.file));
  }
  return totals->left_out == 0 ? Exit::yes : Exit::no;
}

}
