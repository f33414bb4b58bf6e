#pragma once
// Accesses a key as a stream within a transaction. Entries and groups are elements
// (crdt/stream.h). Entry ids are local to this node and are assigned when an entry becomes visible
// ("shown"), so a reader with a cursor never skips an entry.
//
//   stored ──follows the last one shown of its writer──▶ shown, with a new id
//      └──▶ waiting ──a sweep finds that it follows now, or WriterWaits ends the wait──▲

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "core/function_ref.h"
#include "core/range.h"
#include "crdt/stream.h"
#include "replica/write/collection.h"
#include "replica/write/consumer_group.h"

namespace starling::replica {

struct SweepProgress;

class Stream {
 public:
  // The views are valid during the visit.
  struct Entry {
    crdt::StreamId id;
    core::BytesView name;
    core::BytesView payload;  // See crdt::fields_of.
  };
  // Returns false to end the visit. It must not change any record.
  using Visit = core::FunctionRef<bool(const Entry&)>;
  // Entries of this node that some member may lack.
  struct Undelivered {
    std::uint64_t count = 0;
    core::Hlc oldest{};
  };

  // The key is a stream or absent. `collection` must outlive this object.
  explicit Stream(Collection& collection) : collection_{collection} {}

  bool exists() const { return collection_.entry().of(crdt::Type::stream).count > 0; }
  const crdt::StreamState& state() const { return state_; }
  // Whether clients may choose ids, which requires that this node is the only member.
  bool accepts_ids() const { return open_.storage().stability.member_count() <= 1; }

  // ---- entries that are shown -------------------------------------------------------------------
  void each(const IdRange& range, core::Direction direction, Visit visit);
  // Counts no further than `count_max`.
  std::uint64_t count(const IdRange& range, std::uint64_t count_max);
  bool has(crdt::StreamId id) { return count({id, id}, 1) > 0; }
  // The id of the first entry in this direction; 0-0: there is none.
  crdt::StreamId first_id(core::Direction direction = core::Direction::forwards);
  // The id of the entry behind `skip` others; the largest id if there is none.
  crdt::StreamId id_at(std::uint64_t skip);
  // Empty: there is no such entry.
  core::Bytes payload_of(crdt::StreamId id);
  Undelivered undelivered();

  // Does nothing if the stream exists.
  void create();
  // `id` is above StreamState::last_id; none: from the clock. Returns it. In a satellite's outbox,
  // the id always comes from the clock, and its sequence number is random.
  crdt::StreamId add(std::span<const core::Bytes> fields, std::optional<crdt::StreamId> id = {});
  // Writes an element again that was lost or deleted.
  void restore(core::BytesView name, core::BytesView payload);
  bool erase(crdt::StreamId id);
  // Erases the entry with this name. Unlike erase(), it leaves `max_deleted_id`, as Redis does.
  void trim(core::BytesView name);
  // Takes `last_id`, `max_deleted_id` and `added`.
  void set_ids(const crdt::StreamState& ids);

  // ---- groups, of all nodes ---------------------------------------------------------------------
  std::vector<ConsumerGroup> groups();
  std::optional<ConsumerGroup> group(core::BytesView name);
  // Creates a free group. Returns none after a cache miss.
  std::optional<ConsumerGroup> create_group(core::BytesView name);
  // Makes this node, named `host`, the owner of a free group. Ownership is stored in a separate
  // element that a concurrent create_group() cannot overwrite. Returns none after a cache miss.
  std::optional<ConsumerGroup> claim(ConsumerGroup group, core::BytesView host);
  bool destroy_group(core::BytesView name);
  // True if the group is free or this node owns it. A node also owns the groups of another id with
  // the same name, if that id is no longer a member or previously used this store.
  bool may_use(const ConsumerGroup& group, core::BytesView host) const;

 private:
  friend class OpenKey;
  friend class KeySweep;

  // Called when an element changes, and when a recount finds one, respectively.
  void on_changed(const core::ElementKey& key, bool was_live, const crdt::Reading& after);
  void on_counted(const core::ElementKey& key, const crdt::Reading& reading);
  // Parts of a sweep. The second returns false if it has found nothing.
  void release_some(SweepProgress& progress);
  bool remove_ended_groups(core::FunctionRef<std::size_t(const core::Range&)> remove_part);

  core::Bytes index_key(crdt::StreamIndex index, core::BytesView rest = {}) const;
  std::optional<ConsumerGroup> group_at(core::BytesView element);
  std::optional<ConsumerGroup> put_group(core::BytesView element, core::BytesView payload);
  core::Hlc last_shown(core::NodeId writer);
  std::optional<core::Hlc> awaited(const core::Stamp& entry, core::BytesView wait);
  crdt::StreamId new_id();
  crdt::StreamId unique_id(core::Hlc stamped) const;
  void show(core::BytesView name, bool is_restored);
  void index(core::BytesView name, crdt::StreamId id, bool is_restored);
  void add_waiting(core::BytesView name, core::Bytes wait);
  void remove_waiting(core::BytesView name);

  Collection& collection_;
  OpenKey& open_ = collection_.open_key();
  Transaction& transaction_ = open_.transaction();
  crdt::StreamState& state_ = open_.entry().stream;
};

}
