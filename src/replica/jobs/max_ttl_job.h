#pragma once
// Enforces each database's maximum TTL (replica/state/max_ttl.h) in the background. The job reads
// the documents that define limits, confirms retiring limits, applies a new limit to stored
// records, and removes aged records. See "A maximum TTL" in stability/README.md.
//
//   document ─▶ limit in force ─▶ walk of the database ─▶ Meta::max_ttl: no start repeats it
//
//   new step ─▶ the merger refuses aged records ─▶ they leave store and tree
//               └───────────────────── is_stepping ────────────────────────┘

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "core/by_space.h"
#include "core/range.h"
#include "core/time.h"
#include "ports/store.h"
#include "replica/jobs/purger.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "replica/write/sweeper.h"
#include "replica/write/transaction.h"

namespace starling::replica {

class MaxTtlJob {
 public:
  // `walked`: as persisted in Meta::max_ttl.
  MaxTtlJob(Storage& storage, Clock& clock, const LocalWriter& writer, Transaction& transaction,
            Sweeper& sweeper, const Purger& purger, const core::BySpace& walked);

  // Records that have aged at the newest cut may still be in the tree: no root may be sent or
  // compared.
  bool is_stepping() const;

  // Starts listings: see Storage::list.
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

 private:
  using Database = MaxTtl::Database;

  void read_documents();
  void on_documents_listed(const ports::Listing& listing);
  bool may_write() const;
  // Begins the next write that a retiring limit needs from this node. False: there is none.
  bool begin_duty();
  void write_document(const core::Bytes& key, stability::TtlMark mark);

  void begin_walk();
  void walk_on();
  void on_walked(const ports::Listing& listing);
  void note_if_ended(const core::Bytes& key, const core::RecordHead& head);
  bool has_expired(core::BytesView key, const core::Record& record) const;
  void bring_within_limit(const core::Bytes& key);
  void end_walk();
  void save_walked();

  core::Hlc bound_now(const Database& database) const;
  bool has_aged_records(const Database& database, core::Hlc bound) const;
  bool must_wait() const;
  void on_aged_listed(core::Space space, core::Hlc up_to, ports::PurgeListing listing);

  Storage& storage_;
  Clock& clock_;
  const LocalWriter& writer_;
  Transaction& transaction_;
  Sweeper& sweeper_;
  const Purger& purger_;
  MaxTtl& max_ttl_ = storage_.max_ttl;
  bool is_busy_ = false;  // A listing runs, or its changes are on their way to the store.
  core::BySpace walked_;  // The limits that all stored records satisfy.
  core::BySpace walking_{};
  std::vector<core::Range> to_walk_;
  // The expired TTL records that the walk has passed, with their ends. They come before their data,
  // so the walk may have removed them.
  std::map<core::Bytes, std::uint64_t> ended_;
  std::uint64_t set_aside_ = 0;  // Records that the present walk has set aside.
  // Duties also depend on the roster, so they are checked at each cut. None means immediately.
  std::optional<core::Cut> duties_checked_at_;
};

}
