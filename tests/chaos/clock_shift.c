/* A preloaded library that moves the clocks of a node. It maps two files of 64-bit integers, which can change at any
 * time. Times are in nanoseconds, and a missing file or number counts as zero.
 *
 *   CLOCK_SHIFT  for one host: the error of its wall clock; the time that it has spent suspended, which
 *                CLOCK_MONOTONIC omits; whether adjtimex() reports a synchronised clock
 *   CLOCK_SKIP   for all hosts: the time that the test has skipped, which is added to every clock
 *
 * Reading a clock allocates no memory. libfaketime allocates, and hangs with jemalloc, which reads the time while it
 * starts. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timex.h>
#include <time.h>
#include <unistd.h>

typedef _Atomic int64_t number;
enum { wall_error, suspended, is_synchronised, numbers_max };

static number* map_once(_Atomic(number*)* cache, const char* variable) {
  static number zeros[numbers_max];
  number* numbers = *cache;
  if (numbers != NULL) return numbers;
  numbers = zeros;
  const char* path = getenv(variable);
  const int file = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  if (file >= 0) {
    void* mapped = mmap(NULL, sizeof zeros, PROT_READ, MAP_SHARED, file, 0);
    close(file);
    if (mapped != MAP_FAILED) numbers = mapped;
  }
  return *cache = numbers;
}

static number* host(void) {
  static _Atomic(number*) cache;
  return map_once(&cache, "CLOCK_SHIFT");
}

static int64_t skipped(void) {
  static _Atomic(number*) cache;
  return *map_once(&cache, "CLOCK_SKIP");
}

static int64_t shift_of(clockid_t clock) {
  switch (clock) {
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
      return skipped() + host()[wall_error];
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_COARSE:
      return skipped() - host()[suspended];
    case CLOCK_BOOTTIME:
      return skipped();
    default:
      return 0;
  }
}

static struct timespec shifted(struct timespec at, int64_t nanoseconds) {
  const int64_t second = 1000000000;
  at.tv_sec += nanoseconds / second;
  at.tv_nsec += nanoseconds % second;
  if (at.tv_nsec < 0) at.tv_nsec += second, --at.tv_sec;
  if (at.tv_nsec >= second) at.tv_nsec -= second, ++at.tv_sec;
  return at;
}

/* The C library reads a clock without a system call. Looking up its function may allocate, so it is done only once. */
static _Atomic(__typeof__(&clock_gettime)) read_clock;
__attribute__((constructor)) static void find_read_clock(void) { read_clock = dlsym(RTLD_NEXT, "clock_gettime"); }

int clock_gettime(clockid_t clock, struct timespec* now) {
  if ((read_clock != NULL ? read_clock(clock, now) : syscall(SYS_clock_gettime, clock, now)) != 0) return -1;
  *now = shifted(*now, shift_of(clock));
  return 0;
}

int gettimeofday(struct timeval* restrict now, void* restrict zone) {
  (void)zone;
  struct timespec exact;
  if (clock_gettime(CLOCK_REALTIME, &exact) != 0) return -1;
  now->tv_sec = exact.tv_sec;
  now->tv_usec = exact.tv_nsec / 1000;
  return 0;
}

time_t time(time_t* kept) {
  struct timespec exact;
  if (clock_gettime(CLOCK_REALTIME, &exact) != 0) return -1;
  if (kept != NULL) *kept = exact.tv_sec;
  return exact.tv_sec;
}

int adjtimex(struct timex* state) {
  const int is_set = host()[is_synchronised] != 0;
  *state = (struct timex){.status = is_set ? 0 : STA_UNSYNC};
  return is_set ? TIME_OK : TIME_ERROR;
}

int ntp_adjtime(struct timex* state) { return adjtimex(state); }

/* The kernel compares deadlines with the real clocks. Without these two, a thread would spin or oversleep. */
int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock,
                           const struct timespec* deadline) {
  static _Atomic(__typeof__(&pthread_cond_clockwait)) next;
  if (next == NULL) next = dlsym(RTLD_NEXT, "pthread_cond_clockwait");
  const struct timespec real = shifted(*deadline, -shift_of(clock));
  return next(condition, mutex, clock, &real);
}

/* Assumes that the condition variable has the default clock. */
int pthread_cond_timedwait(pthread_cond_t* condition, pthread_mutex_t* mutex, const struct timespec* deadline) {
  return pthread_cond_clockwait(condition, mutex, CLOCK_REALTIME, deadline);
}
