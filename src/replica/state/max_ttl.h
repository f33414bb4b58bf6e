#pragma once
// Holds each database's maximum TTL, if it has one (stability/ttl_schedule.h). The limits are
// replicated as documents. Writes and merges consult this class, and replica/jobs/max_ttl_job.h
// applies a limit to existing records.

#include <cstdint>
#include <map>
#include <optional>

#include "core/by_space.h"
#include "core/key.h"
#include "core/purge_point.h"
#include "core/range.h"
#include "ports/store.h"
#include "stability/ttl_schedule.h"

namespace starling::replica {

// The encoded key of a document of this database. policy/documents.h lists their names.
core::Bytes max_ttl_document(core::Space database, const stability::TtlDocument& document);
// The value of a document that is not deleted. Its hash tells the mark, so heads are enough.
constexpr core::BytesView value_of(stability::TtlMark mark) {
  return mark == stability::TtlMark::retiring ? "retiring" : "";
}
// The range that holds all such documents.
core::Range max_ttl_documents();
// Whether the document declares a limit, rather than confirms or ends one.
bool declares_max_ttl(core::BytesView key);

class MaxTtl {
 public:
  struct Database {
    stability::TtlSchedule schedule{};
    core::Hlc bound{};           // Records that are purgeable up to here have aged.
    core::PurgePoint removed{};  // The tree has none of its aged records up to here.
    // The records retire a limit that is firm in the followed decision. Either a member lies, or
    // this node lacks a decision. So stored values are not shortened.
    bool is_disputed = false;
  };
  using Databases = std::map<core::Space, Database>;

  // `walked`: versions(), as persisted in Meta::max_ttl. `has_documents`: the store
  // holds documents of any kind.
  MaxTtl(const core::BySpace& walked, bool has_documents);

  // The database to which this record, sibling or element belongs; null if it never had a limit.
  const Database* find(core::BytesView key) const;
  // The limit of a value with this stamp; by default that of a new write.
  std::optional<stability::TtlLimit> of(core::BytesView key,
                                        core::Hlc stamp = {~std::uint64_t{0}}) const {
    const auto* const database = databases_.empty() ? nullptr : find(key);
    return database == nullptr ? std::nullopt : database->schedule.limit_at(stamp);
  }
  // The limit to which this stored record must be shortened; none if it may stay as it is.
  std::optional<stability::TtlLimit> broken_by(core::BytesView key,
                                               const core::RecordHead& head) const;
  // Whether this record of a peer may be stored.
  bool admits(core::BytesView key, const core::RecordHead& head) const;
  // The limit of each database; 0: it has none.
  core::BySpace seconds() const;
  // The same in the lower 32 bits, and above them a hash of the limits that it had before.
  core::BySpace versions() const;
  // A limit was raised before the start, and the documents are not read yet. Writes must wait.
  bool is_missing_history() const { return is_missing_history_; }
  // The caller may advance `bound` and `removed`.
  Databases& databases() { return databases_; }

  // The values that voters have approved for the documents of limits, by encoded key. No other
  // limit counts, and no other limit retires. None: all documents count.
  using Approved = std::optional<std::map<core::Bytes, core::Bytes>>;
  void set_approved(Approved approved);

  // The store has taken this record, which is in the space of documents.
  void on_document(core::BytesView key, const core::RecordHead& head);
  // The limits may differ from the stored documents, which must be listed again.
  bool is_stale() const { return is_stale_; }
  void set_stale(bool is_stale) { is_stale_ = is_stale; }
  // Replaces all limits by those in a listing of max_ttl_documents().
  void load(const ports::Listing& documents);

 private:
  // Returns false if the document is about something else.
  bool add(core::BytesView key, const core::RecordHead& head);

  Databases databases_;
  Approved approved_;
  bool is_stale_;
  bool is_missing_history_ = false;
};

}
