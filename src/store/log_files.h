#pragma once
// Reduces the cost of small synced writes on flash storage. Syncing a file that has grown also
// writes its new size, which on ext4 costs 12 kB of journal for a 100-byte record. To avoid this,
// the log is pre-filled with zeros, and small writes overwrite them:
//
//   records ── zeros, up to the next multiple of 64 KiB ── end of the file
//
// The zeros remain after a crash. After a power loss there may even be records beyond them, because
// a disk can write blocks out of order. Replaying those records would leave a hole, so readers see
// both the log and its reported size end at the first run of zeros.

#include <memory>

namespace rocksdb {
class Env;
}

namespace starling::store {

// Wraps `env` so that logs are written this way. `env` and the result must outlive the database.
// Code that reads logs must use the wrapper, too.
std::unique_ptr<rocksdb::Env> with_logs_ahead(rocksdb::Env& env);

}
