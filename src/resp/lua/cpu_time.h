#pragma once
// Measures CPU time, as a fallback limit for work that cannot be counted in steps.

#include <chrono>
#include <ctime>
#include <optional>

namespace starling::resp {

// Returns the CPU time of the calling thread. Makes a system call.
inline std::chrono::microseconds cpu_time() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds{time.tv_sec} + std::chrono::microseconds{time.tv_nsec / 1000};
}

// Measures a loop whose single steps are bounded.
class CpuTimer {
 public:
  // Call this after each step. The first step and the next millisecond do not count, so that a
  // short loop needs no system call.
  std::chrono::microseconds taken() {
    if (at_start_) return cpu_time() - *at_start_;
    const auto now = std::chrono::steady_clock::now();
    if (!begun_) begun_ = now;
    if (now - *begun_ > std::chrono::milliseconds{1}) at_start_ = cpu_time();
    return {};
  }

 private:
  std::optional<std::chrono::steady_clock::time_point> begun_;
  std::optional<std::chrono::microseconds> at_start_;
};

}
