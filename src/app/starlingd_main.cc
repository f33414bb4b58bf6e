// The daemon: configuration in, exit code out.
//   0   stopped by a signal
//   1   could not start, or the disk failed. A disk that is only full makes it wait instead
//   78  a restart would not help: the configuration is invalid, the data directory does not fit it,
//       or its store has another format or is damaged beyond repair

#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

#if __has_feature(address_sanitizer)
#include <sanitizer/lsan_interface.h>
#endif

#include "app/assembly.h"
#include "app/backup_reader.h"
#include "app/data_dir/backup.h"
#include "app/data_dir/credentials.h"
#include "app/data_dir/permissions.h"
#include "app/runtime/process.h"
#include "config/load.h"
#include "store/rocks_store.h"

// Options for jemalloc, if it is linked. Two arenas, and unused memory is returned quickly:
// otherwise the resident size stays at its peak. Measured in store/README.md.
extern "C" {
const char* malloc_conf = "narenas:2,dirty_decay_ms:1000,muzzy_decay_ms:0";
}

namespace {

#ifdef STARLING_IS_NEXT  // For tests of upgrades.
constexpr starling::wire::Versions spoken{.oldest = starling::wire::Versions{}.newest(),
                                          .newer = 1};
#else
constexpr starling::wire::Versions spoken;
#endif

constexpr int exit_failed = 1;
constexpr int exit_bad_configuration = 78;  // EX_CONFIG of <sysexits.h>.

int print_error(const std::string& what, int code) {
  std::fprintf(stderr, "starlingd: %s\n", what.c_str());
  return code;
}

starling::core::WallTime wall() {
  const auto since_epoch = std::chrono::system_clock::now().time_since_epoch();
  return {starling::core::ms_of(since_epoch)};
}

int exit_code_of(const starling::core::Error& error) {
  using starling::core::Errc;
  // The store has been repaired before this error, if that was possible.
  const bool needs_operator = error.code == Errc::bad_setting || error.code == Errc::corrupt ||
                              error.code == Errc::format_unknown;
  return needs_operator ? exit_bad_configuration : exit_failed;
}

// starlingd restore DIR [--data-dir D, or any other setting]: restores a backup into an empty data
// directory. The DIR "-" is a tar archive on stdin.
int restore(int argc, char** argv) {
  namespace config = starling::config;
  namespace app = starling::app;
  const bool is_archive = argc >= 3 && std::string_view{argv[2]} == "-";
  if (is_archive && isatty(STDIN_FILENO) != 0) {
    return print_error("restore cannot read an archive from a terminal", exit_bad_configuration);
  }
  if (argc < 3 || (argv[2][0] == '-' && !is_archive)) {
    return print_error(
        "no backup given; usage: starlingd restore DIR [--data-dir D] [--config FILE]",
        exit_bad_configuration);
  }
  std::string data_dir;
  if (argc == 5 && std::string_view{argv[3]} == "--data-dir") {
    data_dir = argv[4];  // No other setting is needed, so the configuration may be missing.
  } else {
    auto surroundings = config::surroundings_of(argc, argv, environ, STARLING_VERSION);
    auto& arguments = surroundings.arguments;
    arguments.erase(arguments.begin(), arguments.begin() + 2);
    const auto start_options = config::load(surroundings);
    if (!start_options) {
      return print_error(
          "cannot tell where to restore to; specify either --data-dir D, or --config FILE with a "
          "valid configuration (" +
              start_options.error().detail + ")",
          exit_bad_configuration);
    }
    data_dir = start_options->settings.data_dir;
  }
  app::raise_descriptor_limit();  // All files of a backup are open at the same time.
  const auto restored =
      is_archive ? app::restore_archive(STDIN_FILENO, data_dir) : app::restore(argv[2], data_dir);
  if (!restored) return print_error(restored.error().detail, exit_code_of(restored.error()));
  if (restored->checksum == app::no_checksum)
    std::fputs("the backup has no checksum, so it was not verified\n", stderr);
  std::fprintf(
      stderr,
      "restored the data of %s (%s) into %s\n"
      "the node will join under a new id. If its cluster had other members, run starling invite on "
      "one of them and starling join --keep-data INVITATION here; only if all of them are lost, "
      "run: starling node adopt\n"
      "after joining, if no other host is using the old id, run: starling cluster forget %s\n"
      "unless the node rejoins, any satellite that was removed after this backup is admitted "
      "again; check starling satellites list\n",
      restored->name.c_str(), starling::core::to_text(restored->node).c_str(), data_dir.c_str(),
      starling::core::to_text(restored->node).c_str());
  return 0;
}

// Serves the store in `scratch` on a unix socket there. Prints its path, and then takes `signals`.
int serve_scratch(const std::string& scratch, const sigset_t& signals) {
  const auto served =
      starling::app::serve_backup(scratch, STARLING_VERSION, [&](const std::string& socket) {
        std::puts(socket.c_str());
        std::fflush(stdout);
        sigprocmask(SIG_UNBLOCK, &signals, nullptr);
      });
  return served ? 0 : print_error(served.error().detail, exit_failed);
}

// starlingd read-backup DIR: lets `starling diff` read a backup, until that program ends.
int read_backup(const std::string& folder) {
  // No signal may end this process before it has removed its directory.
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGINT, SIGTERM}) sigaddset(&signals, number);
  sigprocmask(SIG_BLOCK, &signals, nullptr);
  std::signal(SIGHUP, SIG_IGN);
  std::signal(SIGPIPE, SIG_IGN);
  prctl(PR_SET_PDEATHSIG, SIGTERM);
  // The store will contain links to these files, which their owner can replace.
  if (const auto owned = starling::app::become_owner_of(folder + "/store"); !owned)
    return print_error(owned.error().detail, exit_failed);
  std::error_code error;
  auto scratch = (std::filesystem::temp_directory_path(error) / "starling-XXXXXX").string();
  if (error || mkdtemp(scratch.data()) == nullptr) {
    return print_error("cannot create a temporary directory; set TMPDIR", exit_failed);
  }
  const auto linked = starling::app::link_backup(folder, scratch);
  const int code = linked ? serve_scratch(std::filesystem::absolute(scratch), signals)
                          : print_error(linked.error().detail, exit_failed);
  // The threads of the store may still create files under the old name.
  std::filesystem::rename(scratch, scratch + ".old", error);
  std::filesystem::remove_all(error ? scratch : scratch + ".old", error);
  std::_Exit(code);
}

// Switches from root to the owner of `data_dir`. Returns the configuration as that user reads it,
// because reloads and restarts will have to.
starling::core::Result<starling::config::StartOptions> load_as_owner(
    const starling::config::Surroundings& surroundings, const std::string& data_dir) {
  namespace app = starling::app;
  STARLING_TRY(app::become_owner_of_data(data_dir));
  STARLING_TRY(app::check_owner_of_files(data_dir));
  auto loaded = starling::config::load(surroundings);
  if (!loaded) loaded.error().detail += " (the daemon runs as the owner of " + data_dir + ")";
  return loaded;
}

[[noreturn]] void restart() {
  const auto failure = starling::app::execute_again();
  std::_Exit(print_error(std::string{"cannot restart: "} + std::strerror(failure), exit_failed));
}

// The node cannot serve even reads before its store has taken its first batch. A new process
// repeats the whole start, which is safe because a power cut may interrupt it at any point, too.
[[noreturn]] void restart_when_space_is_free(const std::string& data_dir, const std::string& why,
                                             starling::telemetry::Log& log) {
  using starling::store::has_space_to_open;
  using namespace std::chrono_literals;
  starling::app::exit_on_stop_signals();
  // If the space seems to be there, this start needs more than usual, as for a repair. That may
  // write much before it fails again.
  const auto earliest = std::chrono::steady_clock::now() + (has_space_to_open(data_dir) ? 60s : 0s);
  log.write(starling::core::Severity::alarm,
            "waiting for space on the disk; the node serves no clients until then, and starts by "
            "itself",
            {{"err", why}}, wall());
  log.close();
  do {
    starling::app::Supervisor{}.busy("waiting: " + why);
    std::this_thread::sleep_for(1s);
  } while (std::chrono::steady_clock::now() < earliest || !has_space_to_open(data_dir));
  restart();
}

// Returns the exit code, or does not return.
int run(int argc, char** argv) {
  namespace config = starling::config;
  namespace app = starling::app;
  namespace core = starling::core;
  namespace telemetry = starling::telemetry;
  std::signal(SIGHUP, SIG_IGN);  // Until the daemon runs, there is nothing to reload.
  auto surroundings = config::surroundings_of(argc, argv, environ, STARLING_VERSION);
  auto start_options = config::load(surroundings);
  if (!start_options) return print_error(start_options.error().detail, exit_bad_configuration);
  if (start_options->to_print) {
    // config/ cannot check the users, because it does not know the commands.
    if (const auto users = app::read_users(start_options->settings.resp); !users)
      return print_error(users.error().detail, exit_bad_configuration);
    std::fputs(start_options->to_print->c_str(), stdout);
    return 0;
  }
  if (app::is_root()) start_options = load_as_owner(surroundings, start_options->settings.data_dir);
  if (!start_options) return print_error(start_options.error().detail, exit_bad_configuration);
  const auto& settings = start_options->settings;
  const auto format = settings.log.format == config::LogFormat::json ? telemetry::LogFormat::json
                                                                     : telemetry::LogFormat::logfmt;
  telemetry::Log log{{settings.log.level, format, settings.name, app::is_stderr_journal()}};
  for (const auto& warning : start_options->warnings) {
    log.write(core::Severity::warning, warning, {}, wall());
  }
  app::exit_on_stop_signals();  // Until the daemon runs, there is nothing to finish.
  const auto data_dir = settings.data_dir;
  auto assembly =
      app::Assembly::build(std::move(surroundings), *std::move(start_options), log, spoken);
  if (!assembly && assembly.error().code == core::Errc::no_space)
    restart_when_space_is_free(data_dir, assembly.error().detail, log);
  if (!assembly) return print_error(assembly.error().detail, exit_code_of(assembly.error()));
  const auto end = (*assembly)->run();
  if (!end && end.error().code == core::Errc::no_space)
    restart_when_space_is_free(data_dir, end.error().detail, log);
  log.close();  // Writes the queued lines.
#if __has_feature(address_sanitizer)
  __lsan_do_leak_check();  // _Exit would skip it.
#endif
  // From here no destructor runs, because some wait: for name look-ups that no server answers, or
  // for the disk. Nothing depends on them: acknowledged writes are in the log of the store.
  if (!end) std::_Exit(print_error(end.error().detail, exit_code_of(end.error())));
  if (*end == app::Assembly::End::stopped) std::_Exit(0);
  restart();
}

}

int main(int argc, char** argv) {
  umask(S_IRWXG | S_IRWXO);  // Every file is private. The socket gets its mode explicitly.
  starling::app::return_memory_when_idle();
  if (argc > 1 && std::string_view{argv[1]} == "restore") return restore(argc, argv);
  if (argc == 3 && std::string_view{argv[1]} == "read-backup") return read_backup(argv[2]);
  return run(argc, argv);
}
