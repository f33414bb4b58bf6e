#pragma once
// Read-only access to the keys of a server or an export file, for `starling diff`.

#include <functional>
#include <memory>
#include <span>
#include <string>

#include "tools/starling/client/client.h"
#include "tools/starling/copy/key_batch.h"
#include "tools/starling/format/files.h"

namespace starling::cli {

struct ListedKey {
  unsigned database = 0;
  std::string name;
  // The key's position in a file, encoded to sort in file order. Empty if it is not from a file.
  std::string location{};
};

class Dataset {
 public:
  using Take = std::function<Outcome<void>(ListedKey)>;

  virtual ~Dataset() = default;

  // Calls `take` at least once for each key that matches the filter. Call it once, before read().
  virtual Outcome<void> list(const KeyFilter& filter, const Take& take) = 0;
  // Reads keys from one database. They must be sorted by name, but need not exist. Their names may
  // total about 16 KiB, so that the requests fit in the socket buffers. Safe to call concurrently.
  virtual Outcome<void> read(std::span<const ListedKey> keys, KeyBatch& batch) = 0;
};

// Opens one connection per concurrent call. With relative TTLs, the server's clock does not matter.
using Connect = std::function<Outcome<Client>()>;
std::unique_ptr<Dataset> make_server_dataset(Connect connect, TtlForm ttl_form);
// A pipe is copied into a temporary file.
std::unique_ptr<Dataset> make_file_dataset(InputFile file);

}
