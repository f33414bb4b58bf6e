// watch: prints changes of keys as they happen, or runs a command after them.

#include <fcntl.h>
#include <fmt/core.h>
#include <spawn.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <map>
#include <mutex>
#include <thread>
#include <utility>

#include "api/members.h"
#include "api/status.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/element_reader.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/text.h"
#include "tools/starling/format/watched.h"

namespace starling::cli {
namespace {

struct Watch {
  std::string prefix;
  std::string program;     // Run by the shell after changes; empty: print them.
  std::string state_file;  // Empty: none.
  bool is_initial = false;
  bool skips_wait =
      false;  // The program does not wait for the earlier writes of a change's writer.
};

using Clock = std::chrono::steady_clock;
using namespace std::chrono_literals;

constexpr const char* page_of_keys = "1000";
constexpr std::size_t state_bytes_max = 256 << 20;
// The server may hold the values of this many keys in memory for us.
constexpr std::size_t asked_per_batch_max = 64;
// A burst ends when nothing has changed for this long; but a command waits no longer than the
// second.
constexpr auto quiet = 100ms;
constexpr auto burst_max = 1s;
constexpr auto retry_least = 1s;
constexpr auto filling_max = 30s;
constexpr auto retry_most = 60s;
// The timeouts of STARLING AWAIT. After each one the changed keys are read again.
constexpr Milliseconds await_least = 2s;
constexpr Milliseconds await_most = 16s;
constexpr auto long_run = 60s;  // After this time a running command is mentioned.
constexpr std::string_view events_of_same_value[] = {"new", "expire", "persist", "hexpire",
                                                     "hpersist"};

// ---- the running command ------------------------------------------------------------------------
// It must end before this program does. Otherwise the next one could start a second command beside
// it, and the old one might write last.

volatile std::sig_atomic_t running_group = 0;  // Its process group; zero: none runs.
volatile std::sig_atomic_t signal_received = 0;
constexpr int ending_signals[] = {SIGINT, SIGTERM, SIGHUP};

void end_by(int signal) {
  std::signal(signal, SIG_DFL);
  std::raise(signal);
  // The first process of a container ignores it.
  if (getpid() == 1) _exit(128 + signal);
}

void on_signal(int signal) {
  if (running_group == 0) return end_by(signal);
  signal_received = signal;
  kill(-static_cast<pid_t>(running_group), SIGTERM);
  // The kernel stops a command that asks something on the terminal.
  kill(-static_cast<pid_t>(running_group), SIGCONT);
}

void handle_signals() {
  for (const int signal : ending_signals) {
    // nohup has asked to ignore it.
    if (std::signal(signal, on_signal) == SIG_IGN) std::signal(signal, SIG_IGN);
  }
  std::signal(SIGCHLD, SIG_DFL);  // If the parent ignores it, no exit code can be read.
}

// What the command asks with `starling`, it asks the same node, also from another directory.
void hand_on(const Access& access) {
  const auto whole = [](const std::string& path) {
    std::error_code ignored;
    return path.empty() ? path : std::filesystem::absolute(path, ignored).string();
  };
  const auto set = [](const char* name, const std::string& value) {
    if (!value.empty()) setenv(name, value.c_str(), 1);
  };
  const auto& socket = access.address.socket;
  set("STARLING_ADDR", socket.empty() ? access.address.to_text() : whole(socket));
  set("STARLING_DB", access.database ? std::to_string(*access.database) : "");
  set("STARLING_PASSWORD_FILE", whole(access.password_file));
  set("STARLING_USER", access.user);
  set("STARLING_CACERT", whole(access.certificate_file));
}

// Returns its process, or -1.
pid_t start_shell(const std::string& program) {
  sigset_t mine;
  sigset_t before;
  sigemptyset(&mine);
  for (const int signal : ending_signals) sigaddset(&mine, signal);
  pthread_sigmask(SIG_BLOCK, &mine, &before);  // Until its group is known.
  posix_spawnattr_t how;
  posix_spawnattr_init(&how);
  posix_spawnattr_setflags(&how, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK);
  posix_spawnattr_setsigmask(&how, &before);
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  // In a group of its own it may not read from the terminal.
  posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  std::string shell = "sh";
  std::string option = "-c";
  std::string text = program;
  char* const words[] = {shell.data(), option.data(), text.data(), nullptr};
  pid_t child = -1;
  const bool is_started = posix_spawn(&child, "/bin/sh", &files, &how, words, environ) == 0;
  posix_spawn_file_actions_destroy(&files);
  posix_spawnattr_destroy(&how);
  if (is_started) running_group = child;
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return is_started ? child : -1;
}

class Watcher {
 public:
  Watcher(const Watch& command, Context context)
      : command_{command}, access_{context.access}, output_{context.output} {}

  Outcome<Exit> run() {
    STARLING_TRY(claim_state_file());
    STARLING_TRY(load());
    while (true) {
      const auto broken = follow().error();
      // A wrong address or password is reported immediately.
      if (!has_begun_) return std::unexpected(broken);
      // The node may be away for long.
      if (!is_away_) output_.note(broken.what + "; retrying until the node is back");
      is_away_ = true;
      // What is known to be complete needs no node.
      const bool may_run = !waits() || complete_version_ == watched_.version();
      if (!is_first_look_ && may_run && Clock::now() >= retry_at_) handle_changes();
      std::this_thread::sleep_for(retry_least);
    }
  }

 private:
  // Returns only with an error, when the connection is broken.
  Outcome<void> follow() {
    auto events = STARLING_TRY(Client::connect(access_));
    auto data = STARLING_TRY(Client::connect(access_));
    STARLING_TRY(wait_while_loading(data));
    STARLING_TRY(check_scope(data));
    const auto channel = "__keyspace@" + std::to_string(access_.database.value_or(0)) + "__:";
    STARLING_TRY(events.ask({"PSUBSCRIBE", channel + pattern_of_prefix(command_.prefix)}));
    // From here on, every later change is an event. What changed before is found by comparing.
    STARLING_TRY(compare(data));
    has_begun_ = true;
    if (std::exchange(is_away_, false)) output_.note("the node is back");
    must_run_ |= is_run_in_doubt_;
    retry_at_ = {};
    while (true) {
      if (Clock::now() >= retry_at_) {
        const auto may_run = STARLING_TRY(await_earlier_writes(data));
        may_run ? handle_changes() : save();
      }
      const auto keys = STARLING_TRY(next_burst(events, channel.size()));
      const auto before = watched_.version();
      STARLING_TRY(read_keys(data, keys));
      if (watched_.version() != before) retry_at_ = {};  // The news may be what was wrong.
    }
  }

  bool waits() const { return !command_.program.empty() && !command_.skips_wait; }

  // Whether the changes may be handled now. After false, read the new changes and ask again.
  Outcome<bool> await_earlier_writes(Client& data) {
    if (!waits() || (!watched_.has_changes() && !must_run_)) return true;
    complete_version_.reset();
    const auto begin = Clock::now();
    const auto timeout = std::to_string(wait_.timeout.count());
    STARLING_TRY(data.send({"STARLING", "AWAIT", command_.prefix, timeout}));
    const auto reply = STARLING_TRY(data.receive_within(wait_.timeout + access_.timeout));
    if (!reply) return failure("the node is not responding");
    if (reply->kind == Reply::Kind::error) {
      note_wait(reply->text);
      wait_.timeout = std::min(2 * wait_.timeout, await_most);
      retry_at_ = begin + retry_least;  // A refusal comes immediately.
      return false;
    }
    // The command should get the newest values, but steady writes must not keep it from running.
    if (Clock::now() > begin + quiet && !std::exchange(wait_.has_read_again, true)) return false;
    if (!wait_.reason.empty()) output_.note("finished waiting; running the command");
    wait_ = {};
    complete_version_ = watched_.version();
    return true;
  }

  void note_wait(const std::string& error) {
    if (wait_.reason == error) return;
    output_.note("waiting to run the command: " + escaped(error.substr(error.find(' ') + 1)));
    if (!std::exchange(wait_.reason, error).empty()) return;
    if (error.starts_with("INCOMPLETE"))
      output_.note("if no member has these writes, write the keys again on another host");
    output_.note("--no-wait runs the command without this check");
  }

  // A node in its first sync refuses SCAN. Any other error is left to the commands that follow.
  Outcome<void> wait_while_loading(Client& data) {
    for (bool is_first = true;; is_first = false) {
      STARLING_TRY(
          data.send({"SCAN", "0", "MATCH", pattern_of_prefix(command_.prefix), "COUNT", "1"}));
      const auto reply = STARLING_TRY(data.receive());
      if (!reply.text.starts_with("LOADING ")) return {};
      if (is_first)
        output_.note("waiting for the node's first sync; starling status shows its progress");
      has_begun_ = true;
      std::this_thread::sleep_for(retry_least);
    }
  }

  // A satellite would never report a key outside its scope.
  Outcome<void> check_scope(Client& data) {
    auto checked = require_in_scope(data, access_.database.value_or(0), command_.prefix);
    // Waiting for a first download does not make this a passing error.
    if (!checked) has_begun_ &= !is_first_look_;
    return checked;
  }

  // Keys, and how often each has got another value or none. Empty: it is time to try a command
  // again.
  using Burst = std::map<std::string, std::size_t>;
  Outcome<Burst> next_burst(Client& events, std::size_t prefix) {
    // The node answers this PING after the events of all changes that the last run could read.
    const auto mark = std::to_string(++bursts_);
    STARLING_TRY(events.send({"PING", mark}));
    Burst keys;
    const bool must_retry = watched_.has_changes() || must_run_;
    auto begin = Clock::now();
    while (keys.empty() || Clock::now() < begin + burst_max) {
      const auto left = std::chrono::ceil<Milliseconds>(retry_at_ - Clock::now());
      const auto longest = !keys.empty() ? Milliseconds{quiet}
                           : must_retry  ? std::max(left, Milliseconds{1})
                                         : Milliseconds{1h};
      auto message = STARLING_TRY(events.receive_within(longest));
      if (!message) {
        if (!keys.empty() || must_retry) break;
        continue;
      }
      // "pmessage", pattern, channel, event.
      const auto& words = message->elements;
      if (words.size() == 2 && words[1].text == mark && keys.empty()) is_run_in_doubt_ = false;
      if (words.size() != 4) continue;
      if (keys.empty()) begin = Clock::now();
      const auto& event = words[3].text;
      keys[words[2].text.substr(prefix)] += !std::ranges::contains(events_of_same_value, event);
    }
    return keys;
  }

  Outcome<void> compare(Client& data) {
    auto present = look(data);
    const auto node = id_of(data);
    bool is_filled = true;
    if (present && may_be_missing_keys(*present)) {
      is_filled = wait_for_filling(data, !watched_.node.empty() && watched_.node != node);
      present = look(data);
    }
    if (!present) return std::unexpected(present.error());
    watched_.node = node;
    for (const auto& key : is_filled ? watched_.missing(*present) : std::set<std::string>{}) {
      // The state may be of a run with another prefix.
      key.starts_with(command_.prefix) ? see(key, std::nullopt)
                                       : watched_.accept(key, std::nullopt);
    }
    is_first_look_ = false;
    return {};
  }

  bool may_be_missing_keys(const std::set<std::string>& present) const {
    return (command_.is_initial && is_first_look_ && present.empty()) ||
           !watched_.missing(present).empty();
  }

  // A node with a new disk gets its keys from the others first. Until then, that a key is not there
  // does not show that it was deleted. A node with another id has a new disk, and may not even have
  // joined yet. False: it is alone, so it may still be so.
  bool wait_for_filling(Client& data, bool has_other_id) const {
    const auto deadline = Clock::now() + filling_max;
    bool is_told = false;
    while (!has_caught_up(data, has_other_id)) {
      if (Clock::now() > deadline) {
        if (!has_other_id) return true;
        if (is_alone(data)) return false;
        if (!std::exchange(is_told, true)) {
          output_.note(
              "the node has a new id and is missing keys that it had before; waiting until it is "
              "in sync with another member");
        }
      }
      std::this_thread::sleep_for(retry_least);
    }
    return true;
  }

  static std::string id_of(Client& data) {
    const auto status = call<api::Status>(data, {"STARLING", "STATUS"});
    return status ? status->id : "";
  }

  static bool is_alone(Client& data) {
    const auto check = call<api::SyncCheck>(data, {"STARLING", "CHECK", "ANY"});
    return check && check->others == 0;
  }

  // Another member holds the same, or there is none. If the connection is broken, the next request
  // shows it.
  static bool has_caught_up(Client& data, bool needs_others) {
    const auto check = call<api::SyncCheck>(data, {"STARLING", "CHECK", "ANY"});
    if (!check) return true;
    if (check->others == 0) return !needs_others;
    return check->unequal.size() < check->others;
  }

  // Returns the keys that are there.
  Outcome<std::set<std::string>> look(Client& data) {
    std::set<std::string> present;
    std::string cursor = "0";
    do {
      const auto reply = STARLING_TRY(data.ask(
          {"SCAN", cursor, "MATCH", pattern_of_prefix(command_.prefix), "COUNT", page_of_keys}));
      if (reply.elements.size() != 2) return failure("cannot parse the node's reply to SCAN");
      Burst keys;
      for (const auto& key : reply.elements[1].elements) {
        if (present.insert(key.text).second) keys.emplace(key.text, 0);
      }
      STARLING_TRY(read_keys(data, keys));
      cursor = reply.elements[0].text;
    } while (cursor != "0");
    return present;
  }

  Outcome<void> read_keys(Client& data, const Burst& keys) {
    for (auto begin = keys.begin(); begin != keys.end();) {
      auto end = begin;
      for (std::size_t asked = 0; end != keys.end() && asked < asked_per_batch_max;
           ++end, ++asked) {
        STARLING_TRY(data.send({"GET", end->first}));
      }
      Burst collections;
      for (; begin != end; ++begin) {
        const auto& [key, changes] = *begin;
        auto reply = STARLING_TRY(data.receive());
        if (reply.kind != Reply::Kind::error) {
          const bool is_there = reply.kind == Reply::Kind::text;
          see(key, is_there ? Watched::Value{std::move(reply.text)} : std::nullopt, changes > 1);
        } else if (reply.text.starts_with("NOPERM this satellite")) {
          see(key, std::nullopt);  // It has left the scope.
        } else if (reply.text.starts_with("WRONGTYPE")) {
          collections.insert(*begin);
        } else {
          STARLING_TRY(note_refusal(key, reply.text));
        }
      }
      STARLING_TRY(read_collections(data, collections));
    }
    return {};
  }

  // A key that has become a string meanwhile counts as deleted until its event is handled.
  Outcome<void> read_collections(Client& data, const Burst& keys) {
    for (const auto& [key, changes] : keys) {
      std::string refusal;
      const auto whole = STARLING_TRY(read_collection(data, key, refusal));
      if (refusal.empty()) {
        see(key, Watched::Value{whole}, changes > 1);
      } else {
        STARLING_TRY(note_refusal(key, refusal));
      }
    }
    return {};
  }

  // One value that the node cannot return must not hide the changes of all others.
  Outcome<void> note_refusal(const std::string& key, const std::string& error) {
    const auto why = failure_of_error(error);
    if (!error.starts_with("ERR ")) return std::unexpected(why);
    output_.note(escaped(key) + ": " + why.what);
    return {};
  }

  void see(const std::string& key, const Watched::Value& value, bool was_changed_back = false) {
    const bool is_baseline = is_first_look_ && !command_.is_initial && !has_state_;
    // Only a command may have read what was there in between.
    was_changed_back &= !command_.program.empty();
    is_baseline ? watched_.accept(key, value) : watched_.see(key, value, was_changed_back);
  }

  void handle_changes() {
    if (!watched_.has_changes() && !must_run_) return save();
    save();  // If this process ends now, the next one handles the changes again.
    if (command_.program.empty()) {
      show();
    } else if (!run_program()) {
      retry_after_ =
          std::clamp(2 * retry_after_, Milliseconds{retry_least}, Milliseconds{retry_most});
      retry_at_ = Clock::now() + retry_after_;
      return output_.note(
          fmt::format("the command failed ({}); retrying in {}", ended_, took_text(retry_after_)));
    }
    retry_after_ = {};
    retry_at_ = {};
    must_run_ = false;
    is_run_in_doubt_ = !command_.program.empty();
    watched_.forget_changes();
    save();
  }

  void show() {
    if (output_.is_json()) {
      output_.bytes(watched_.changes_as_json());
      return output_.flush();
    }
    for (const auto& [key, value] : watched_.changes()) {
      const auto shown = !value               ? output_.painted(Paint::dim, "(deleted)")
                         : output_.is_plain() ? escaped(value->bytes)
                                              : shortened(value->bytes, 100);
      output_.line(escaped(key) + (output_.is_plain() ? "\t" : "  ") + shown);
    }
    if (watched_.has_more()) {
      output_.note("more than 1 MiB changed in one burst; run starling kv scan --prefix " +
                   shell_word(command_.prefix) + " to list the keys");
    }
    output_.flush();
  }

  // Whether it has succeeded.
  bool run_program() {
    std::error_code ignored;
    auto path =
        (std::filesystem::temp_directory_path(ignored) / "starling-changes.XXXXXX").string();
    const int file = mkostemp(path.data(), O_CLOEXEC);  // Mode 0600.
    if (file < 0) {
      ended_ = "cannot create " + path + ": " + std::strerror(errno);
      return false;
    }
    const auto changes = watched_.changes_as_json();
    std::size_t written = 0;
    while (written < changes.size()) {
      const auto count = write(file, changes.data() + written, changes.size() - written);
      if (count < 0 && errno != EINTR) break;
      written += static_cast<std::size_t>(std::max<ssize_t>(count, 0));
    }
    close(file);
    setenv("STARLING_CHANGES", path.c_str(), 1);
    const int status = written < changes.size() ? -1 : run_shell();
    ended_ = status == -1          ? "could not start it or write " + path
             : WIFSIGNALED(status) ? "signal " + std::to_string(WTERMSIG(status))
                                   : "exit code " + std::to_string(WEXITSTATUS(status));
    std::filesystem::remove(path, ignored);  // The command may have removed it.
    if (signal_received != 0) end_by(signal_received);
    return status == 0;
  }

  // Changes wait until the command has ended, so people should learn that it still runs.
  int run_shell() const {
    const auto child = start_shell(command_.program);
    if (child < 0) return -1;
    const std::jthread reminder{[this](const std::stop_token& has_ended) {
      std::mutex mutex;
      std::unique_lock lock{mutex};
      std::condition_variable_any{}.wait_for(lock, has_ended, long_run, [] { return false; });
      if (has_ended.stop_requested()) return;
      output_.note("the command has been running for " + took_text(Milliseconds{long_run}) +
                   "; later changes are held until it exits");
    }};
    int status = -1;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    running_group = 0;
    return status;
  }

  // Two watchers with one file would each miss what the other one has seen.
  Outcome<void> claim_state_file() const {
    if (command_.state_file.empty()) return {};
    const auto path = command_.state_file + ".lock";
    const int file = open(path.c_str(), O_CREAT | O_RDWR | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (file < 0) return failure("cannot write " + path + ": " + std::strerror(errno));
    // Held until this process ends.
    if (flock(file, LOCK_EX | LOCK_NB) == 0) return {};
    return failure("another starling watch is using " + command_.state_file,
                   "a separate state file for each watcher");
  }

  Outcome<void> load() {
    must_run_ = command_.is_initial && !command_.program.empty();
    if (command_.state_file.empty() || !std::filesystem::exists(command_.state_file)) return {};
    const auto text = STARLING_TRY(read_whole(command_.state_file, state_bytes_max));
    has_state_ = true;
    auto watched = Watched::from_text(text);
    if (watched) {
      watched_ = *std::move(watched);
    } else {
      output_.note(command_.state_file + " is damaged, so all keys are treated as changed");
      must_run_ = !command_.program.empty();
    }
    return {};
  }

  void save() {
    const std::pair state{watched_.version(), watched_.has_changes()};
    if (command_.state_file.empty() || saved_ == state) return;
    const auto partial = command_.state_file + ".new";
    unlink(partial.c_str());
    // Private, because short values can be guessed from their fingerprints.
    const int file = open(partial.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    const auto text = watched_.to_text();
    const bool is_written = file >= 0 && write(file, text.data(), text.size()) == std::ssize(text);
    const bool is_closed = file >= 0 && close(file) == 0;
    if (!is_written || !is_closed ||
        std::rename(partial.c_str(), command_.state_file.c_str()) != 0) {
      output_.note(
          "cannot write " + command_.state_file +
          "; after a restart, the command will run again for changes that it already handled");
    } else {
      saved_ = state;
    }
  }

  // The wait before one run of the command.
  struct Wait {
    Milliseconds timeout = await_least;
    std::string reason{};  // The last error that was shown.
    bool has_read_again = false;
  };

  const Watch& command_;
  const Access& access_;
  Output& output_;
  Watched watched_;
  bool has_state_ = false;  // There is something to compare the first look with.
  bool is_first_look_ = true;
  bool has_begun_ = false;
  bool is_away_ = false;   // The node, after has_begun_.
  bool must_run_ = false;  // The command, even without a change.
  std::string ended_;      // How the last run of the command ended.
  // The last run may have read a value that was changed back. Only events can show that.
  bool is_run_in_doubt_ = false;
  Wait wait_;
  std::optional<std::uint64_t> complete_version_;  // Of `watched_`, if its wait has succeeded.
  std::uint64_t bursts_ = 0;
  // In the state file: the version, and whether there were changes.
  std::optional<std::pair<std::uint64_t, bool>> saved_;
  Milliseconds retry_after_{};
  Clock::time_point retry_at_{};
};

Outcome<Exit> run(const Watch& command, Context context) {
  handle_signals();
  hand_on(context.access);
  return Watcher{command, context}.run();
}

}

Command declare_watch() {
  Command command{"watch", "Print changes to keys as they happen, or run a command on each change",
                  R"(
  starling watch cfg:
  starling watch cfg: --json | jq -r .key
  starling watch cfg:web --initial --exec 'render-config && systemctl reload nginx'
  starling watch cfg: --state /var/lib/app/seen --exec ./apply

Changes from any host are reported as soon as they reach this node. After reconnecting, watch
compares the keys to find the changes that it missed. A collection is read in full after each
change, and reported with key_type and elements, as in starling get --json.

With --exec, the command runs once per burst of changes, and is retried if it fails.
STARLING_CHANGES names a file with one JSON object per changed key, holding key and either value
or deleted. If more than 1 MiB changed, the file contains only {"type":"more"}. Calls to
starling from the command use the same node and database.

Before each run, watch waits for all earlier writes from the hosts that changed the watched
keys. To publish several keys together, write a version key last and watch only that key.
)"};
  auto& options = command.runs<Watch>(run);
  command.add("[PREFIX]", options.prefix, "Only keys with this prefix");
  command.add("--exec COMMAND", options.program, "Shell command to run after changes");
  command.add("--initial", options.is_initial,
              "Also run the command at startup, even if nothing changed");
  auto& no_wait = command.add("--no-wait", options.skips_wait,
                              "Do not wait for earlier writes from the same host");
  no_wait.needs = {"--exec"};
  command.add("--state FILE", options.state_file,
              "Save progress here, to catch changes made while watch is not running");
  return command;
}

}
