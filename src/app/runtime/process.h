#pragma once
// Process utilities: resource usage, restarting, and status notifications for systemd.

#include <cstddef>
#include <cstdint>
#include <string>

#include "core/time.h"

namespace starling::app {

// Resident memory; 0 when it is unknown. Only the event loop's thread may call this.
std::uint64_t resident_bytes();
// These two let the allocator give freed memory back to the system. Without jemalloc they do
// nothing.
void return_memory_when_idle();
void return_memory_now();

// Returns freed memory to the system when the process grows beyond its budget.
class MemoryTrimmer {
 public:
  explicit MemoryTrimmer(std::size_t budget_bytes) : budget_bytes_{budget_bytes} {}
  void on_turn(core::Instant now);

 private:
  std::size_t budget_bytes_;
  core::Instant seen_at_{};
  std::size_t resident_least_ = 0;  // Since memory was last returned.
};

// How many file descriptors each part of the process may open. The store's share is reserved: if it
// cannot open a file, the process must end.
struct DescriptorSplit {
  std::size_t store = 0;
  std::size_t peers = 0;
  std::size_t satellites = 0;
  std::size_t clients = 0;

  // A quarter is reserved for sending an error to clients above the limit.
  std::size_t clients_served() const { return clients - clients / 4; }
};
DescriptorSplit split_descriptors(std::size_t limit);

// Raises this process's limit as far as the system allows, and returns it.
std::size_t raise_descriptor_limit();

// Replaces this process by a new run of the same binary, with the same arguments and
// environment. It inherits no descriptor, because all are opened with close-on-exec. Returns only
// on failure, with errno.
int execute_again();

// Makes SIGTERM and SIGINT end the process immediately with exit code 0, replacing any handler. The
// default action is not enough: the first process of a container ignores unhandled signals.
void exit_on_stop_signals();

// Whether standard error goes to the journal of systemd.
bool is_stderr_journal();

// Notifies systemd of the state of the daemon. Without systemd every call does nothing.
class Supervisor {
 public:
  // The start is over. The boot waits for this, so it must never depend on another host.
  void ready() const;
  void stopping() const;
  void status(const std::string& line) const;
  void alive() const;
  // The daemon reads its configuration again; ready() ends this.
  void reloading() const;
  // The start is making progress: systemd allows it another minute.
  void still_starting(const std::string& line) const;
  // Ends the start although no client can connect yet, so that a long wait does not hold up the
  // boot. Must be repeated, because it also stands for alive().
  void busy(const std::string& line) const;
};

}
