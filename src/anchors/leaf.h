#pragma once
// Computes the hashes of one item. See README.md for the formulas.

#include "history/lasting.h"
#include "identity/hash_tree.h"

namespace starling::anchors {

using identity::Digest;

struct ItemName {
  core::Space database = 0;
  core::Bytes key;
  crdt::Type type = crdt::Type::string;
  core::Bytes element{};  // As crdt::sub_key_of shortens it.
};

ItemName name_at(core::BytesView position);
// The name of an element that ItemName has only in part; otherwise empty.
core::BytesView long_name_of(const history::LastingItem& item);
// For a sorted set member, this is the shortest representation of its score that round-trips.
core::Bytes value_of(const history::LastingItem& item);

class LeafHasher {
 public:
  explicit LeafHasher(core::BytesView cluster_secret);

  Digest mask(core::BytesView position) { return hasher_.hmac(position); }
  Digest inner(const history::LastingItem& item);
  Digest leaf(core::BytesView position, core::BytesView inner_hash);
  // It must not outlive this.
  identity::HashTree make_tree() { return identity::HashTree{hasher_}; }

 private:
  Digest hash_parts(char tag, std::initializer_list<core::BytesView> parts);

  identity::Hasher hasher_;
  core::Bytes input_;
};

}
