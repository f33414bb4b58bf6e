// export: writes all keys into a file, as Redis commands. It needs only what any
// version of starlingd knows, and Redis since 7.0, so that it can read the store of an older
// release. Only --at needs a node with a history.

#include <fcntl.h>
#include <fmt/core.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <functional>
#include <utility>

#include "api/status.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/element_reader.h"
#include "tools/starling/client/past.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/client/snapshot_reader.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/copy/exported.h"
#include "tools/starling/format/entries.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/signals.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Export {
  std::string file;  // "-": standard output.
  std::string prefix;
  std::optional<std::string> at{};  // A past time or a restore point, as typed.
};

constexpr std::size_t named_keys_max = 1000;  // Keys left out that are named.

// Deletes the file also when the user ends this program.
void delete_on_signal(const std::string& path) {
  static std::string to_delete;
  to_delete = path;
  handle_ending_signals([](int caught) {
    unlink(to_delete.c_str());
    std::signal(caught, SIG_DFL);
    std::raise(caught);
  });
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
    const auto folder = std::filesystem::path{path_}.parent_path();
    const auto error = sync_directory(folder.empty() ? "." : folder);
    if (error) return failed("sync the directory of", error.value());
    return {};
  }

 private:
  bool rename_to_path() {
    const auto* const from = partial_.c_str();
    const auto* const to = path_.c_str();
    if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0) return true;
    // Some file systems, NFS among them, have no such rename, but can link.
    return errno == EINVAL && link(from, to) == 0 && unlink(from) == 0;
  }

  std::unexpected<Failure> exists() const {
    return failure(path_ + " already exists, and export never overwrites files",
                   "starling kv export ANOTHER_FILE");
  }
  std::unexpected<Failure> failed(const std::string& what, int error = errno) const {
    return failure("cannot " + what + " " + path_ + ": " + std::strerror(error),
                   "starling kv export ANOTHER_FILE, in a directory with enough free space");
  }

  std::string path_;
  std::string partial_;
  std::FILE* file_ = nullptr;
  bool is_partial_ = false;
};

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
    for (unsigned database = 0; database < node_databases; ++database) {
      if (only_ && database != *only_) continue;
      STARLING_TRY(client_.ask({"SELECT", std::to_string(database)}));
      STARLING_TRY(copy_database({database}));
    }
    return finish();
  }

  Outcome<Totals> run_past(const Access& access) {
    auto past = STARLING_TRY(Past::open(access, output_));
    auto typed = "kv export " + shell_word(command_.file);
    if (!command_.prefix.empty()) typed += " --prefix " + shell_word(command_.prefix);
    Spool commands;
    std::optional<unsigned> selected;
    std::optional<std::string> incomplete;  // The last key that was left out.
    const auto take = [&](PastPart one, unsigned database) {
      if (std::exchange(selected, database) != database) {
        unnamed_ = ExportedDatabase{database};
        incomplete.reset();
      }
      const auto& key = one.content.key;
      if (one.not_kept > 0 && std::exchange(incomplete, key) != key)
        note_left_out(key, "a value from that time was not kept");
      auto written = add_commands(one.content, commands);
      if (!written || !one.is_last) return written;
      if (incomplete != key && commands.size() > 0) written = write_key(commands);
      commands.clear();
      if (totals_.keys % 1000 == 0) show_progress();
      return written;
    };
    STARLING_TRY(past.read_at(*command_.at, {only_, {}, {command_.prefix}}, typed, take));
    return finish();
  }

 private:
  static Outcome<void> add_commands(KeyPart& content, Spool& commands) {
    if (content.type == nullptr) {
      for (auto& one : content.elements)
        commands.append(command_of(ExportedKey{content.key, std::move(one.value), content.ttl}));
      return commands.status();
    }
    content.is_first = commands.size() == 0;
    if (content.type == &stream_type && (!content.is_first || content.elements.size() > 1))
      std::erase_if(content.elements, is_marker);
    return hand_over(content, [&](const KeyPart& piece) {
      commands.append(command_of(piece));
      return commands.status();
    });
  }

  Outcome<Totals> finish() {
    STARLING_TRY(write(end_mark(totals_.keys, checksum_)));
    return totals_;
  }

  Outcome<void> copy_database(ExportedDatabase database) {
    unnamed_ = database;
    SnapshotReader reader{client_,
                          {std::bind_front(&Exporter::write_key, this),
                           std::bind_front(&Exporter::note_left_out, this),
                           std::bind_front(&Exporter::show_progress, this)}};
    STARLING_TRY(
        scan_keys(client_, command_.prefix, std::bind_front(&SnapshotReader::read, &reader)));
    return reader.finish();
  }

  Outcome<void> write_key(Spool& commands) {
    if (const auto database = std::exchange(unnamed_, std::nullopt)) {
      ++totals_.databases;
      STARLING_TRY(write(command_of(*database)));
    }
    for (std::uint64_t at = 0; at < commands.size();) {
      const auto size = STARLING_TRY(commands.read(at, buffer_));
      STARLING_TRY(write({buffer_.data(), size}));
      at += size;
    }
    ++totals_.keys;
    if (totals_.bytes < checked_bytes_ + check_interval_bytes) return {};
    checked_bytes_ = totals_.bytes;
    return write(check_mark(checksum_));
  }

  void show_progress() {
    output_.progress(plural(totals_.keys, "key", "keys") + ", " + size_text(totals_.bytes));
  }

  void note_left_out(const std::string& key, const std::string& why) {
    ++totals_.left_out;
    if (totals_.reasons.size() < named_keys_max)
      totals_.reasons.push_back(escaped(key) + ": " + why);
  }

  Outcome<void> write(std::string_view bytes) {
    totals_.bytes += bytes.size();
    checksum_.add(bytes);
    return write_(bytes);
  }

  const Export& command_;
  const std::optional<unsigned> only_;
  Client client_;
  Output& output_;
  Write write_;
  std::optional<ExportedDatabase> unnamed_;  // The selected database, until the file names it.
  Checksum checksum_;
  std::uint64_t checked_bytes_ = 0;  // Before the last checksum.
  std::array<char, 64 << 10> buffer_{};
  Totals totals_;
};

// If the host's clock is behind, so are the deadlines in the file, and an import elsewhere drops
// keys as expired. A server without STARLING MEMBERS has no lead.
void warn_of_lead(Client& client, const Output& output) {
  const auto roster = ask_roster(client);
  if (!roster || std::abs(roster->clock_lead_ms) <= ignored_lead_ms_max) return;
  output.note(lead_text(roster->clock_lead_ms) +
              ". Expiry times in the file are based on the host's clock. If that clock is wrong, "
              "correct it and export again");
}

std::string json_of(const Export& command, const Exporter::Totals& totals) {
  Json object{{"type", "export"}};
  put_bytes(object, "file", command.file);
  object["keys"] = totals.keys;
  object["databases"] = totals.databases;
  object["bytes"] = totals.bytes;
  object["left_out"] = totals.left_out;
  if (totals.left_out > 0) object["reasons"] = totals.reasons;
  return api::dump(object);
}

std::string text_of(const Exporter::Totals& totals) {
  auto text =
      fmt::format("exported {} from {}, {}", plural(totals.keys, "key", "keys"),
                  plural(totals.databases, "database", "databases"), size_text(totals.bytes));
  if (totals.left_out == 0) return text;
  text += "\n" + plural(totals.left_out, "key is", "keys are") + " missing from the file:";
  for (const auto& reason : totals.reasons) text += "\n  " + reason;
  if (totals.left_out > totals.reasons.size()) text += "\n  …";
  return text;
}

Outcome<Exit> run(const Export& command, Context context) {
  auto& output = context.output;
  const bool is_to_stdout = command.file == "-";
  if (is_to_stdout && isatty(STDOUT_FILENO) != 0) {
    return failure("refusing to write an export to a terminal", "starling kv export FILE");
  }
  auto client = STARLING_TRY(Client::connect(context.access));
  warn_of_lead(client, output);
  if (const auto status = call<api::Status>(client, {"STARLING", "STATUS"});
      status && status->satellite)
    output.note(
        "this host is a satellite, so the export has only its scope and its local databases");
  NewFile file{command.file};
  if (is_to_stdout) {
    restrict_output_file();
  } else {
    STARLING_TRY(file.create());
  }
  const auto write = [&](std::string_view bytes) -> Outcome<void> {
    if (!is_to_stdout) return file.write(bytes);
    output.bytes(bytes);
    return {};
  };
  Exporter exporter{command, context.access.database, std::move(client), output, write};
  const auto totals = STARLING_TRY(command.at ? exporter.run_past(context.access) : exporter.run());
  output.end_progress();
  const auto summary = output.is_json() ? json_of(command, totals) : text_of(totals);
  if (is_to_stdout) {
    output.flush();
    if (totals.left_out > 0 && !output.is_json()) {
      print_error({summary, ""});  // Also with --quiet.
    } else {
      output.note(summary);
    }
  } else {
    STARLING_TRY(file.complete());
    output.line(summary);
    output.next("starling --addr ADDRESS kv import " + escaped(command.file));
  }
  return totals.left_out == 0 ? Exit::yes : Exit::no;
}

}

Command declare_export() {
  Command command{"export", "Write keys to a file that Starling or Redis can load", R"(
  starling kv export keys.resp
  starling kv export cfg.resp --prefix cfg:
  starling kv export before.resp --at 15:00  # past values; see starling history
  starling kv export - | gzip > keys.resp.gz

Exports all databases, unless you select one with --db. The file holds values and TTLs as Redis
commands with checksums, so redis-cli --pipe can load it too. Each key is captured at a single
moment, and counters are exported as their totals. If a Redis server lists a key twice, the file
contains it twice.

If a new starlingd refuses the store of an older release, start the old starlingd on that store,
export the keys, and import them into the new node.

Exits with 1 and lists the keys that were left out, if any were unreadable, changed faster than
they could be read, or have a type that Starling does not support.
)"};
  auto& options = command.runs<Export>(run);
  command.add("FILE", options.file, "The file to create, or - for standard output");
  command.add("--prefix PREFIX", options.prefix, "Only keys with this prefix");
  command.add_moment("--at TIME", options.at, "Export the values at this time");
  return command;
}

}
