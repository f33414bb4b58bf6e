#pragma once
// Decides which generation a write names, and changes TTLs, for one key within a transaction.
//
// A generation is one lifetime of a key or field, from creation to expiry (crdt/generations.h).
// Each element and share names the generation that its writer saw, and expires with it. Expiry
// writes nothing, so one host's belief that a key has expired never turns into a delete.
//
// A string or field value is its own generation, whose id is the value's stamp. The ids of other
// generations have no origin, so that hosts can share them. A generation's TTL is in its TTL
// record, or in the value while that is there. Under a max_ttl it also has a fixed deadline.

#include <cstdint>
#include <optional>

#include "crdt/generations.h"
#include "replica/write/open_key.h"

namespace starling::replica {

class Generations {
 public:
  // `open` must outlive this object.
  explicit Generations(OpenKey& open) : open_{open} {}
  Generations(const Generations&) = delete;
  Generations& operator=(const Generations&) = delete;

  // Of the concurrent strings that a conflict rule combines, the one that expires last. Returns
  // nullopt if there are no such strings.
  std::optional<core::RecordHead> longest_combined();
  // Whether a sibling holds the string that began this generation. It may have expired.
  bool is_of_sibling(const core::Stamp& generation);

  // ---- which generation a write names -----------------------------------------------------------
  std::optional<crdt::Candidate> longest_generation(crdt::Type type) const;
  // May write a TTL record. Writers call Collection::generation_to_write().
  core::Generation choose(crdt::Type type);
  core::Bytes field_generation_to_write(core::BytesView field);
  // Further writes of this transaction name a generation that lasts as long as the max_ttl allows.
  // It is new, unless the key has one with that very end.
  void resume_in_new() { resumed_ = begin_generation(0); }
  bool is_resumed() const { return resumed_.has_value(); }

  // ---- changing TTLs ----------------------------------------------------------------------------
  // Changes the TTL of the key, which exists. Refuses the attempt if the key has increments whose
  // value has not arrived. So does amend_field().
  void amend(std::uint64_t expiry_ms);
  // Changes the TTL of the numeric sibling at `sibling_key` with this stamp, and of its increments.
  void amend_sibling(core::BytesView sibling_key, core::Stamp stamp, std::uint64_t expiry_ms);
  // Changes only the TTL of a field that exists. 0: it has none.
  void amend_field(core::BytesView name, std::uint64_t expiry_ms);
  void amend_value(core::BytesView key, core::BytesView ttl_key, std::uint64_t expiry_ms,
                   bool may_have_increments);
  // Writes the TTL record of a generation of the key, and updates the metadata.
  void write_ttl(const core::Stamp& generation, std::uint64_t end_ms,
                 core::ChangeKind kind = core::ChangeKind::write);
  // Only writes the record. For a field's generation, call it within OpenKey::change_element().
  void write_ttl_record(core::BytesView ttl_key, std::uint64_t end_ms, core::ChangeKind kind);

  // ---- records that an operator restores --------------------------------------------------------
  // What has become of the TTLs under which a journaled element or share was written. `unknown`: it
  // may have had one whose record has been purged.
  enum class FormerTtl : std::uint8_t { none_or_running, expired, unknown };
  FormerTtl former_ttl_of(const core::ElementKey& key, const core::Record& lost);
  // Further writes of this transaction end with this generation, if its TTL still runs.
  void resume(const core::Generation& former);
  // The end of the field's generation that this share names; 0: none.
  std::uint64_t field_expiry_of(const core::ElementKey& share);
  // Writes the TTL record at `ttl_key`.
  void restore_ttl(core::BytesView ttl_key, std::uint64_t end_ms);
  // Whether the TTL record under this key concerns an element or a gain.
  bool has_data_under(core::BytesView ttl_key);

  // ---- retired TTL records: see crdt::reinstated() ----------------------------------------------
  // Whether a share has a gain in the generation of this TTL record, even if that has ended.
  bool has_gain_under(core::BytesView ttl_key);
  void retire_ttl_records(const core::Range& range);
  // The TTL record of the value to which this share adds, if that record is retired.
  std::optional<ports::KeyedRecord> retired_ttl_of(const core::ElementKey& share);
  // Writes a newer version with the same TTL. `kind`: replacement retires the record, and ttl_copy
  // reinstates it.
  void amend_ttl_record(core::BytesView ttl_key, core::RecordHead head, core::ChangeKind kind);

 private:
  std::uint64_t deadline_from(core::Hlc begin) const;
  crdt::Candidate generation_of_string(const core::RecordHead& string) const;
  core::Generation generation_of_sibling(const core::RecordHead& sibling);
  bool may_be_set_aside(const crdt::Candidate& candidate);
  core::Generation reuse_generation();
  core::Generation begin_generation(std::uint64_t end_ms);
  bool awaits_value(const core::Stamp& generation, const core::Stamp& known) const;
  core::Hlc last_change_of(core::BytesView ttl_key);
  void copy_ttl(core::BytesView ttl_key, const core::RecordHead& value);
  bool needs_ttl_record(core::BytesView key);

  OpenKey& open_;
  Transaction& transaction_ = open_.transaction();
  crdt::KeyMetadata& entry_ = open_.entry();
  const core::Bytes& key_ = open_.key();
  const std::uint64_t now_ms_ = open_.now_ms();
  std::optional<core::Generation> resumed_;  // If set, all further writes name it.
};

}
