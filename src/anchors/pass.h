#pragma once
// The pass over the items of one hour. Its functions block. They fail with `refused` and the reason
// if this node cannot read the hour now; other errors are those of the store.

#include <functional>
#include <memory>

#include "history/query.h"
#include "identity/node_key.h"
#include "policy/anchors.h"
#include "ports/store.h"

namespace starling::anchors {

// A node at one moment.
struct Source {
  std::unique_ptr<ports::Snapshot> store;
  history::Circumstances node;
  core::ClusterId cluster;
  core::Bytes secret;
  // Gets the items since its last call, and may sleep. False cancels the work.
  std::function<bool(std::size_t items)> may_go_on = [](std::size_t) { return true; };
};

// The anchor that this node would sign, without `witness` and `previous`. Writes nothing.
core::Result<policy::Anchor> compute_anchor(const Source& source, core::Cut hour,
                                            const std::vector<std::string>& prefixes);

struct Witness {
  ports::Store& store;
  const identity::NodeKey& key;
  std::uint64_t replaced_bytes_max;  // For leaves that only earlier hours need.
};

// Also signs the anchor, and makes it durable with its leaves. No hour is signed twice: a second
// call returns the first anchor.
core::Result<policy::Anchor> sign_anchor(const Source& source, core::Cut hour,
                                         const std::vector<std::string>& prefixes,
                                         const Witness& witness);

// For a node that signs no more. Removes all its anchors and leaves, unless it has signed an hour
// from `oldest` on. Returns whether they are gone.
core::Result<bool> drop_expired_anchors(const Source& source, core::Cut oldest,
                                        ports::Store& store);

}
