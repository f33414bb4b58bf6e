#pragma once
// Accesses a key as a list within a transaction. List items are elements named by their positions
// (crdt/list_position.h). An index of live positions saves calls from scanning tombstones.

#include <cstdint>
#include <optional>

#include "crdt/list_position.h"
#include "replica/write/collection.h"

namespace starling::replica {

class List {
 public:
  using End = crdt::ListEnd;

  // The key is a list or absent. `collection` must outlive this object.
  explicit List(Collection& collection) : collection_{collection}, open_{collection.open_key()} {}

  std::uint64_t size() const { return collection_.entry().of(crdt::Type::list).count; }
  // Visits the items from this end on, after exactly `skip` of them. Element::name is the position.
  void each(End from, std::uint64_t skip, Collection::Visit visit);
  // The same, from `first` on. Empty: from the end.
  void each_from(End from, core::BytesView first, Collection::Visit visit);

  // These two return false, and write nothing, if the position would be too long.
  bool push(End end, core::BytesView value);
  // Inserts next to the item at `position`, on this side of it.
  bool insert(core::BytesView position, End side, core::BytesView value);
  void set(core::BytesView position, core::BytesView value);
  void erase(core::BytesView position);
  // Removes the item at this end, and returns its value. None: the list is empty.
  std::optional<core::Bytes> pop(End end);

 private:
  void walk(End from, core::BytesView first, std::uint64_t skip, Collection::Visit visit);
  std::optional<core::Bytes> listed_value(core::BytesView position, End from);
  core::Bytes neighbour(core::BytesView position, End side);
  bool put_between(core::BytesView left, core::BytesView right, core::BytesView value, End end);

  Collection& collection_;
  OpenKey& open_;
};

}
