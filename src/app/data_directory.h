#pragma once
// Owns a member's store: opens it, repairs it if it is damaged, and keeps the identity copy next to
// it up to date.

#include <functional>
#include <memory>
#include <utility>

#include "config/settings.h"
#include "membership/roster.h"
#include "net/worker_pool.h"
#include "store/salvage.h"
#include "telemetry/log_line.h"

namespace starling::app {

class DataDirectory {
 public:
  // All arguments outlive this.
  DataDirectory(net::EventLoop& loop, const config::Settings& settings, telemetry::Log& log)
      : loop_{loop}, settings_{settings}, log_{log} {}

  using Reader = std::function<core::Result<void>()>;
  // Blocks. Opens the store, then calls `read`. If that finds damage, repairs the store and calls
  // it again.
  core::Result<void> open(const store::RocksOptions& options, const Reader& read);
  store::RocksStore& store() const { return *store_; }
  std::size_t files_in_quarantine() const { return files_in_quarantine_; }
  // Whether all users can read or replace files, and only the directory's owner can change that.
  bool is_exposed() const;

  // Blocks. Lets the next start repair the store. False: a restart would not help with this error.
  bool schedule_repair(const core::Error& error);
  // About once a second. True: a copy was due, because the roster has changed or the last one is
  // old.
  bool copy_identity(const membership::Roster& roster, net::WorkerPool& workers);

  // Valid from the call of the Reader on. See prepare_satellite().
  bool is_satellite() const { return is_satellite_; }

 private:
  core::Result<void> open_once(const store::RocksOptions& options, const Reader& read);
  core::Result<void> note_salvage(const store::Salvage& salvage);
  core::Result<void> prepare_identity();
  void notice(const core::Notice& what) { log_.write(what, loop_.now()); }

  net::EventLoop& loop_;
  const config::Settings& settings_;
  telemetry::Log& log_;
  std::unique_ptr<store::RocksStore> store_;
  bool was_exposed_ = false;  // At the start.
  bool is_satellite_ = false;
  bool is_mended_ = false;  // This start has repaired the store.
  std::size_t files_in_quarantine_ = 0;
  std::pair<std::uint64_t, std::uint32_t> roster_seen_;  // Its two hashes, at the last copy.
  core::Instant copy_due_at_{};
  bool is_copying_identity_ = false;
};

}
