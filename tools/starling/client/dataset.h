#pragma once
// Keys that `diff` reads as a client does: those of a server or of an export file. It writes
// nothing.

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "tools/starling/client/client.h"
#include "tools/starling/copy/key_batch.h"
#include "tools/starling/format/files.h"

namespace starling::cli {

inline constexpr unsigned node_databases = 16;

struct ListedKey {
  unsigned database = 0;
  std::string name;
  // Where a file has the key; a later place is the larger string. Empty: the key is in no file.
  std::string place{};
};

class Dataset {
 public:
  using Take = std::function<Outcome<void>(ListedKey)>;

  virtual ~Dataset() = default;

  // Passes on each key that the filter admits, at least once. Call it once, before read(). Returns
  // remarks for the user.
  virtual Outcome<std::vector<std::string>> list(const KeyFilter& filter, const Take& take) = 0;
  // Reads keys of one database, which are sorted by name and need not exist. Their names have at
  // most some 16 KiB together, so that the requests fit into the buffers of a socket.
  // Several threads may call it at once.
  virtual Outcome<void> read(std::span<const ListedKey> keys, KeyBatch& batch) = 0;
};

// With relative TTLs, the clock of the server does not matter.
// It makes one connection for each call that runs at the same time.
using Connect = std::function<Outcome<Client>()>;
std::unique_ptr<Dataset> make_server_dataset(Connect connect, TtlForm ttl_form);
// A pipe is copied into a temporary file.
std::unique_ptr<Dataset> make_file_dataset(InputFile file);

}
