#pragma once
// Converts between governed documents (specifications, conflict rules, erasures and maximum TTLs)
// and the records that store them in a cluster without voters.

#include "identity/node_key.h"
#include "policy/decision.h"
#include "ports/store.h"

namespace starling::app {

inline constexpr auto specification_use = "starling/spec/v1";

// Blocks. Visits the live records with this prefix, until `visit` returns false. Keys are decoded.
using DocumentVisit = core::FunctionRef<bool(const std::string& key, const core::Record&)>;
core::Result<void> visit_kind(const ports::Store& store, const char* prefix, std::uint64_t now_ms,
                              DocumentVisit visit);

// Blocks. The live records with this prefix, by their decoded keys. Each kind has its own limit, so
// that none can crowd out another.
core::Result<std::map<std::string, core::Record>> read_kind(const ports::Store& store,
                                                            const char* prefix,
                                                            std::uint64_t now_ms);

// Blocks. Leaves out specifications whose text was altered. Any signer is accepted, because only
// members can send records. The signature is evidence of who has applied the document.
core::Result<policy::GovernedDocuments> read_governed(const ports::Store& store,
                                                      std::uint64_t now_ms);

// Signs the texts whose records have a signature. Takes a millisecond for each.
core::Result<policy::DocumentChanges> as_records(policy::DocumentChanges changes,
                                                 const identity::NodeKey& key);

bool is_max_ttl(const std::string& key);

// Blocks. Returns deletes for the records that the decision does not list. Such records are ignored
// while the node follows the decision, but would take effect afterwards. Unless `is_last` is set,
// they may belong to a decision that this node has not seen, so only maximum TTLs are removed.
// Voters rewrite a firm maximum TTL, and a retired one is kept if any decision record mentions it.
// The result is bounded, so call this until it is empty.
core::Result<policy::DocumentChanges> unapproved_records(const ports::Store& store,
                                                         const policy::Decision& decision,
                                                         bool is_last, std::uint64_t now_ms);

}
