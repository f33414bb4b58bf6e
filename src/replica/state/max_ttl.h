#pragma once
// The maximum TTL of each database that has one (stability/ttl_limit.h). The limits replicate as
// documents. Writes and merges ask this class; replica/jobs/max_ttl_job.h applies a limit to the
// records that are stored already.

#include <cstdint>
#include <map>
#include <optional>

#include "core/by_space.h"
#include "core/key.h"
#include "core/purge_point.h"
#include "core/range.h"
#include "ports/store.h"
#include "stability/ttl_limit.h"

namespace starling::replica {

// The encoded key of the document that gives this database this limit. Its value is empty. Of two
// documents for one database, the shorter limit counts.
core::Bytes max_ttl_document(core::Space database, std::uint64_t seconds);
// The range that holds all such documents.
core::Range max_ttl_documents();

class MaxTtl {
 public:
  struct Database {
    stability::TtlLimit ttl;
    core::Hlc declared{};        // The stamp of its document.
    core::Hlc bound{};           // Records that are purgeable up to here have aged.
    core::PurgePoint removed{};  // The tree has none of its aged records up to here.
  };
  using Databases = std::map<core::Space, Database>;

  // `walked`: the limits in seconds, as persisted in Meta::max_ttl. `has_documents`: the store
  // holds documents of any kind.
  MaxTtl(const core::BySpace& walked, bool has_documents);

  // The database to which this record, sibling or element belongs; null if it has no limit.
  const Database* find(core::BytesView key) const;
  std::optional<stability::TtlLimit> of(core::BytesView key) const {
    const auto* const database = databases_.empty() ? nullptr : find(key);
    return database == nullptr ? std::nullopt : std::optional{database->ttl};
  }
  // Whether this record of a peer may be stored.
  bool admits(core::BytesView key, const core::RecordHead& head) const;
  // The limit of each database; 0: it has none.
  core::BySpace seconds() const;
  // The caller may advance `bound` and `removed`.
  Databases& databases() { return databases_; }

  // The store has taken this record, which is in the space of documents.
  void on_document(core::BytesView key, const core::RecordHead& head);
  // The limits may differ from the stored documents, which must be listed again.
  bool is_stale() const { return is_stale_; }
  void set_stale(bool is_stale) { is_stale_ = is_stale; }
  // Replaces all limits by those in a listing of max_ttl_documents().
  void load(const ports::Listing& documents);

 private:
  // Adds the limit that this document declares. Returns false if it declares none.
  bool add(core::BytesView key, const core::RecordHead& head);

  Databases databases_;
  bool is_stale_;
};

}
