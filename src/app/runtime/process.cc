#include "app/runtime/process.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <string>
#include <vector>

#include "config/text_file.h"
#include "core/limits.h"
#include "satellite/limits.h"

extern "C" [[gnu::weak]] int mallctl(const char* name, void* old, std::size_t* old_size, void* set,
                                     std::size_t set_size);

namespace starling::app {
namespace {

constexpr int stop_signals[] = {SIGTERM, SIGINT};

// `how` is SIG_BLOCK or SIG_UNBLOCK.
void mask_stop_signals(int how) {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : stop_signals) sigaddset(&signals, number);
  pthread_sigmask(how, &signals, nullptr);
}

}

std::uint64_t resident_bytes() {
  // The file stays open, because opening it took a fifth of the CPU time of an idle node.
  static int file = -1;
  if (file < 0) file = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
  std::array<char, 64> line{};
  if (pread(file, line.data(), line.size() - 1, 0) <= 0) return 0;
  const char* const second_field = std::strchr(line.data(), ' ');
  if (second_field == nullptr) return 0;
  return std::strtoull(second_field, nullptr, 10) * static_cast<std::uint64_t>(getpagesize());
}

// Without a thread of its own, jemalloc returns memory only while the process allocates: an idle
// node would keep what its last load has freed. The thread cannot be requested in malloc_conf,
// because that is read before threads can start.
void return_memory_when_idle() {
  bool is_on = true;
  if (mallctl != nullptr) mallctl("background_thread", nullptr, nullptr, &is_on, sizeof is_on);
}

// Arena 4096 stands for all arenas.
void return_memory_now() {
  if (mallctl != nullptr) mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);
}

DescriptorSplit split_descriptors(std::size_t limit) {
  constexpr std::size_t others = 24;  // Event loop, listeners, standard streams, lock of the store.
  DescriptorSplit split;
  split.store = std::clamp<std::size_t>(limit / 4, 32, core::limits::store_files_max);
  // A link is dialled by both sides at times.
  split.peers = std::min(limit / 8, 2 * core::limits::roster_members_max);
  // Some of them are in a handshake beside their old link. The tightest limits leave them nothing.
  split.satellites = std::min((limit - std::min<std::size_t>(limit, 512)) / 4,
                              satellite::limits::satellites_max + 256);
  const auto reserved = split.store + split.peers + split.satellites + others;
  split.clients = limit - std::min(limit - 1, reserved);
  return split;
}

std::size_t raise_descriptor_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return 1024;
  if (limit.rlim_cur < limit.rlim_max) {
    auto raised = limit;
    // More would only make programs slower that visit all descriptors.
    raised.rlim_cur = std::min<rlim_t>(limit.rlim_max, 65'536);
    if (raised.rlim_cur > limit.rlim_cur && setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
  }
  return static_cast<std::size_t>(limit.rlim_cur);
}

// If the program was started through its loader, /proc/self/exe is the loader. The loader removes
// its own arguments from argv, so this reads the complete command line from the kernel.
int execute_again() {
  constexpr std::size_t bytes_max = 1024 * 1024;
  auto line = config::read_file("/proc/self/cmdline", bytes_max, config::Privacy::any);
  if (!line) return ENOENT;
  std::vector<char*> arguments;
  for (std::size_t at = 0; at < line->size(); ++at) {
    if (at == 0 || (*line)[at - 1] == '\0') arguments.push_back(line->data() + at);
  }
  arguments.push_back(nullptr);
  mask_stop_signals(SIG_BLOCK);  // They stay pending until exit_on_stop_signals().
  execv("/proc/self/exe", arguments.data());
  return errno;
}

void exit_on_stop_signals() {
  for (const int number : stop_signals) std::signal(number, [](int) { std::_Exit(EXIT_SUCCESS); });
  mask_stop_signals(SIG_UNBLOCK);
}

bool is_stderr_journal() {
  const char* const journal = std::getenv("JOURNAL_STREAM");
  struct stat ours{};
  return journal != nullptr && fstat(STDERR_FILENO, &ours) == 0 &&
         journal == std::to_string(ours.st_dev) + ":" + std::to_string(ours.st_ino);
}

void Supervisor::ready() const { sd_notify(0, "READY=1"); }
void Supervisor::stopping() const { sd_notify(0, "STOPPING=1"); }
void Supervisor::status(const std::string& line) const { sd_notify(0, ("STATUS=" + line).c_str()); }
void Supervisor::alive() const { sd_notify(0, "WATCHDOG=1"); }

void Supervisor::reloading() const {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC, &now);
  sd_notifyf(0, "RELOADING=1\nMONOTONIC_USEC=%lld", now.tv_sec * 1'000'000LL + now.tv_nsec / 1000);
}

void Supervisor::still_starting(const std::string& line) const {
  // The watchdog is already active if the daemon has executed itself again.
  sd_notifyf(0, "EXTEND_TIMEOUT_USEC=60000000\nWATCHDOG=1\nSTATUS=%s", line.c_str());
}

void Supervisor::busy(const std::string& line) const {
  sd_notifyf(0, "READY=1\nWATCHDOG=1\nSTATUS=%s", line.c_str());
}

// The allocator keeps freed memory for a second. Large calls free some 20 MiB each.
void MemoryTrimmer::on_turn(core::Instant now) {
  constexpr std::chrono::milliseconds between_looks{10};
  if (now < seen_at_ + between_looks) return;
  seen_at_ = now;
  const auto resident = resident_bytes();
  resident_least_ = std::min(resident_least_, resident);
  // A steady load would only fetch the same pages again.
  if (resident <= std::max(budget_bytes_, resident_least_ + budget_bytes_ / 32)) return;
  return_memory_now();
  resident_least_ = resident_bytes();
}

}
