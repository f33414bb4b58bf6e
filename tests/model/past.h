#pragma once
// A model of a local history, which the daemon does not have yet: past.md. It watches the batches
// of a real replica, and keeps a row for a record that leaves its place. Kept cuts are whole
// seconds.

#include <cstdint>
#include <optional>
#include <vector>

#include "core/function_ref.h"
#include "model/one_key_host.h"

namespace starling::model::past {

// A play can leave out one of these.
enum class Rule : std::uint8_t {
  none,
  // ---- which records leave a row
  replaced_deletes,
  late_losers,
  dead_on_arrival,
  swept_elements,
  ended_generations,
  purged_ttls,
  bases_of_collections,
  // ---- reading
  joined_shares,
  // ---- undoing
  other_member,         // A row also without a cut, if another member has replaced the record.
  ttl_before_creation,  // Likewise if the creation of a key has removed this TTL.
  ttl_of_recreated,     // Undo also restores the TTL of a key that was created again.
  ended_shares,         // It takes the shares of others if their generation has ended.
  ttl_of_shares,        // It gives the restored TTL to each generation that is left.
};

using Records = std::vector<ports::KeyedRecord>;
using Counts = core::FunctionRef<bool(const core::RecordHead&)>;

class Recorder {
 public:
  // `now` outlives this.
  Recorder(std::size_t number, const core::Now& now, Rule left_out);
  Recorder(const Recorder&) = delete;
  Recorder& operator=(const Recorder&) = delete;

  // Gives the host a record of a peer.
  void take(const ports::KeyedRecord& incoming);
  // The present records, and those of the rows that end after `since`.
  Records versions(core::Hlc since) const;
  // For each place, the largest of these, or of their successors, that `counts`.
  Records newest(core::Hlc since, Counts counts) const;

  one_key::Host host;

 private:
  struct Row {
    ports::KeyedRecord version;
    std::optional<core::RecordHead> successor;
    core::Hlc end;
  };

  const core::Record* stored(core::BytesView key) const;
  std::optional<core::RecordHead> base_above(const ports::KeyedRecord& one) const;
  void on_batch(const ports::Batch& batch);
  void on_removed(const ports::KeyedRecord& one);
  void keep_replaced(Rule rule, const ports::KeyedRecord& one, const core::RecordHead& successor);
  void keep_until_now(Rule rule, const ports::KeyedRecord& one);
  void keep_floor(const core::RecordHead& base);

  const core::Now& now_;
  const Rule left_out_;
  std::optional<core::RecordHead> base_;  // The newest one, even if it has been purged.
  std::vector<Row> rows_;
};

}
