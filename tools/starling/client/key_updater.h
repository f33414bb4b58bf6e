#pragma once
// Compares keys with a node's copies and writes only the elements and TTLs that differ. Requests
// are pipelined across keys. A small patch is one transaction, which does not include the
// comparison.

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "tools/starling/client/client.h"
#include "tools/starling/copy/key_patch.h"

namespace starling::cli {

struct KeyUpdate {
  // `needs_rewrite`: the key is missing on the node, none of it can be reused, or the node rejected
  // the patch. The caller must write the whole key.
  enum class State : std::uint8_t { needs_rewrite, unchanged, patched };

  WholeKey wanted;
  State state = State::needs_rewrite;
  std::uint64_t bytes = 0;  // Of the patch.
};

// Sets the state of each key. Their names must differ, and `client` must have no pending replies.
// Calls `between_parts` regularly while it reads or writes a large key.
Outcome<void> update_keys(Client& client, std::deque<KeyUpdate>& keys, Deadlines deadlines,
                          const std::function<Outcome<void>()>& between_parts);

// An EVAL that runs the Lua code `beginning` and then `commands`, as one transaction.
std::vector<std::string> transaction_of(const std::string& key, const std::string& beginning,
                                        std::vector<std::vector<std::string>> commands);

}
