#pragma once
// The databases that have a `max_ttl` (stability/ttl_limit.h). Learns of them from documents,
// brings the stored records within a new limit, and removes records that have aged. See "A maximum
// TTL" in stability/README.md.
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
#include "core/purge_point.h"
#include "core/range.h"
#include "core/time.h"
#include "ports/store.h"
#include "stability/ttl_limit.h"

namespace starling::replica {

class Replica;

// The encoded key of the document that gives this database this limit. Its value is empty. Of two
// documents for one database, the shorter limit counts.
core::Bytes max_ttl_document(core::Space database, std::uint64_t seconds);

class MaxTtlJob {
 public:
  // `walked`: as persisted in Meta::max_ttl.
  MaxTtlJob(Replica& replica, const core::BySpace& walked);

  // The limit of the database to which this record, sibling or element belongs.
  std::optional<stability::TtlLimit> of(core::BytesView key) const {
    const auto* const database = databases_.empty() ? nullptr : find(key);
    return database == nullptr ? std::nullopt : std::optional{database->ttl};
  }
  // Whether this record of a peer may be stored.
  bool admits(core::BytesView key, const core::RecordHead& head) const;
  // For each database; 0: it has no limit.
  core::BySpace seconds() const;
  // Records that have aged at the newest cut may still be in the tree: no root may be sent or
  // compared.
  bool is_stepping() const;

  // The store has taken this record, which is in the space of documents.
  void on_document(core::BytesView key, const core::RecordHead& head);
  // A document was removed from the store, with the changes of this turn.
  void on_document_removed();

  // Starts listings: see Replica::list.
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

 private:
  struct Database {
    stability::TtlLimit ttl;
    core::Hlc declared{};        // The stamp of its document.
    core::Hlc bound{};           // Records that are purgeable up to here have aged.
    core::PurgePoint removed{};  // The tree has none of its records up to here.
  };
  using Databases = std::map<core::Space, Database>;

  const Database* find(core::BytesView key) const;
  // Adds the limit that this document declares, if it is one. Returns whether it is.
  static bool add_to(Databases& databases, core::BytesView key, const core::RecordHead& head);
  void read_documents();
  void on_documents_listed(const ports::Listing& listing);

  void begin_walk();
  void walk_on();
  void on_walked(const ports::Listing& listing);
  void bring_within_limit(const core::Bytes& key);
  void end_walk();

  core::Hlc bound_now(const Database& database) const;
  bool has_aged_records(const Database& database, core::Hlc bound) const;
  bool must_wait() const;
  void on_aged_listed(core::Space space, core::Hlc up_to, ports::PurgeListing listing);

  Replica& replica_;
  Databases databases_;
  bool must_read_documents_;
  bool is_busy_ = false;  // A listing runs, or its changes are on their way to the store.
  core::BySpace walked_;  // The limits that all stored records keep.
  core::BySpace walking_{};
  std::vector<core::Range> to_walk_;
  std::uint64_t set_aside_ = 0;  // By the present walk.
  std::uint64_t lead_seconds_ = 0;
};

}
