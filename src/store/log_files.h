#pragma once
// Makes small synced writes cheap for flash. A sync of a file that has grown also writes its new
// size: with ext4 that takes 12 kB of the file system's journal, for a record of 100 bytes. So
// zeros are written ahead of the records, and small writes only replace zeros:
//
//   records ── zeros, up to the next multiple of 64 KiB ── end of the file
//
// The zeros remain after a crash, and after a power loss perhaps also records behind zeros, because
// a disk may take later blocks first. These must not be read: they would leave a hole. So for its
// reader a log ends where the first zeros begin, and its reported size ends there, too.

#include <memory>

namespace rocksdb {
class Env;
}

namespace starling::store {

// Wraps `env` so that logs are written this way. `env` and the result must outlive the database.
// Code that reads logs must use the wrapper, too.
std::unique_ptr<rocksdb::Env> with_logs_ahead(rocksdb::Env& env);

}
