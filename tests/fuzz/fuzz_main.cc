// The entry points that libFuzzer calls, and the bounds on time and memory that hold for every
// input.

#include <sanitizer/allocator_interface.h>
#include <sys/time.h>

#include <atomic>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <span>
#include <string>

#include "fuzz/fuzzers.h"
#include "fuzz/mutator.h"

namespace starling::fuzz {
namespace {

struct Fuzzer {
  std::string_view name;
  void (*run)(std::string_view input);
  int seconds_max;  // Of processor time, so other processes cannot cause a finding.
  std::int64_t mebibytes_max;
};
constexpr Fuzzer fuzzers[] = {{"archive", fuzz_archive, 10, 32},
                              {"commands", fuzz_commands, 60, 512},
                              {"frames", fuzz_frames, 60, 512},
                              {"lua", fuzz_lua, 10, 64},
                              {"parts", fuzz_parts, 60, 512},
                              {"proxy", fuzz_proxy, 10, 32},
                              {"records", fuzz_records, 10, 32},
                              {"resp", fuzz_resp, 30, 256},
                              {"satellites", fuzz_satellites, 60, 512},
                              {"settings", fuzz_settings, 60, 32},
                              {"stored", fuzz_stored, 60, 512},
                              {"strangers", fuzz_strangers, 10, 32},
                              {"users", fuzz_users, 10, 32}};

const Fuzzer* chosen = nullptr;
std::optional<Mutator> mutator;
bool is_tracing = false;
std::atomic<bool> is_running = false;
std::atomic<std::int64_t> heap_growth = 0;  // Since the input began.

void on_malloc(const volatile void*, std::size_t bytes) {
  const bool fits = (heap_growth += static_cast<std::int64_t>(bytes)) >> 20 < chosen->mebibytes_max;
  expect(fits || !is_running, "an input takes bounded memory");
}

void on_free(const volatile void* block) {
  heap_growth -= static_cast<std::int64_t>(__sanitizer_get_allocated_size(block));
}

// 0: no limit.
void limit_processor_time(int seconds) {
  const itimerval timer{.it_interval = {}, .it_value = {.tv_sec = seconds, .tv_usec = 0}};
  setitimer(ITIMER_PROF, &timer, nullptr);
}

void print_line(std::string_view topic, std::string_view text) {
  for (const auto part : {topic, {": "}, text.substr(0, 2000), {"\n"}}) {
    if (!part.empty()) std::fwrite(part.data(), 1, part.size(), stderr);
  }
}

}

void expect(bool holds, std::string_view promise, std::string_view detail) {
  if (holds) return;
  is_running = false;
  print_line("broken promise", promise);
  if (!detail.empty()) print_line("detail", detail);
  std::abort();
}

void trace(std::string_view topic, std::string_view text) {
  if (is_tracing) print_line(topic, text);
}

// libFuzzer ignores options that begin with two dashes.
extern "C" int LLVMFuzzerInitialize(int* count, char*** arguments) {
  for (const std::string_view argument : std::span{*arguments, static_cast<std::size_t>(*count)}) {
    is_tracing |= argument == "--trace";
    for (const auto& fuzzer : fuzzers) {
      if (argument == "--fuzzer=" + std::string{fuzzer.name}) chosen = &fuzzer;
    }
  }
  if (chosen == nullptr) {
    print_line("usage", "starling_fuzz --fuzzer=NAME [--trace] [-OPTION=VALUE...] FILE|FOLDER...");
    std::exit(2);
  }
  mutator.emplace(STARLING_FUZZ_SEEDS "/" + std::string{chosen->name});
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGPROF, [](int) { expect(false, "an input takes bounded processor time"); });
  __sanitizer_install_malloc_and_free_hooks(on_malloc, on_free);
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const char* bytes, std::size_t size) {
  heap_growth = 0;
  is_running = true;
  limit_processor_time(chosen->seconds_max);
  chosen->run({bytes, size});
  limit_processor_time(0);
  is_running = false;
  return 0;
}

extern "C" std::size_t LLVMFuzzerCustomMutator(char* bytes, std::size_t size, std::size_t size_max,
                                               unsigned seed) {
  return mutator->mutate({bytes, size}, seed).copy(bytes, size_max);
}

}
