#pragma once
// An ordered map that is cheap to copy: a treap whose nodes never change. A change creates new
// nodes along one path and shares the rest with older versions. So a snapshot is a pointer, and a
// simulated crash returns to an older one.
//
//   version 1 ──▶ m          version 2 ──▶ m'        put("z") copies m and y
//                d  y                     d  y'      and shares d
//                                             z

#include <cstddef>
#include <functional>
#include <memory>

#include "core/bytes.h"

namespace starling::store {

class VersionedMap {
 public:
  // Null if the key is absent. Valid as long as this version exists.
  const core::Bytes* find(core::BytesView key) const;
  void put(core::BytesView key, core::Bytes value);
  void erase(core::BytesView key);
  std::size_t size() const { return size_; }
  std::size_t bytes() const { return bytes_; }  // Of all keys and values.

  // In key order from `begin`, until `visit` returns false.
  using Visit = std::function<bool(const core::Bytes& key, const core::Bytes& value)>;
  void walk(core::BytesView begin, const Visit& visit) const;

 private:
  struct Entry;
  struct Node;
  // Shared by all versions that contain this subtree.
  using Tree = std::shared_ptr<const Node>;
  using EntryOwner = std::shared_ptr<const Entry>;

  static Tree make(EntryOwner entry, Tree left, Tree right);
  static Tree with(const Tree& tree, const EntryOwner& entry);
  static Tree without(const Tree& tree, core::BytesView key);
  static Tree join(const Tree& left, const Tree& right);
  static bool walk(const Node* node, core::BytesView begin, const Visit& visit);

  Tree root_;
  std::size_t size_ = 0;
  std::size_t bytes_ = 0;
};

}
