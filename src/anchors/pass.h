#pragma once
// Scans the items of one hour to compute or sign an anchor. These functions block. If this node
// cannot currently read the hour, they fail with `refused` and a reason. All other errors come from
// the store.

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
  // Called with the number of items since the last call. May sleep, or return false to cancel.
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

// Cleans up after a node stops signing. Removes all its anchors and leaves, unless it signed an
// hour at or after `oldest`. Returns whether they are gone.
core::Result<bool> drop_expired_anchors(const Source& source, core::Cut oldest,
                                        ports::Store& store);

}
