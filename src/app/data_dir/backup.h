#pragma once
// Backup and restore. A backup is a directory with a checkpoint of the store and a manifest that
// says which node it comes from.
//
//   DIR/manifest      lines "word value": format, checksum, cluster, node, name, cut, time,
//                     version
//   DIR/store/        a checkpoint of RocksDB; immutable files may be hard links
//
// The daemon may write to its own directories only. So `starling backup create` lets it make the
// backup inside the data directory, and copies it to its place with the rights of its user.
//
// A restored store gets a new node id, because the original node may have written more under the
// old one. An incomplete copy never runs: a backup gets its manifest last, and a data directory
// that is being restored contains a marker file that is removed last.

#include <string>

#include "core/ids.h"
#include "core/result.h"
#include "core/stamp.h"
#include "core/time.h"
#include "store/rocks_store.h"

namespace starling::app {

// An operator writes this in place of the checksum to use a damaged backup.
inline constexpr auto no_checksum = "none";

struct Manifest {
  core::ClusterId cluster;  // 0: the node was configured without peers.
  core::NodeId node;
  std::string name;
  core::Cut cut;  // The newest applied cut: the backup holds all writes stamped up to it.
  core::WallTime time;
  std::string version;  // The daemon's version.
  // Covers the other lines, and the names and contents of the store's files. back_up() sets it.
  std::string checksum{};
};

std::string to_text(const Manifest& manifest);
core::Result<Manifest> parse_manifest(const std::string& text);

// Blocks, so it runs on a worker thread. `folder` must not exist yet. An error is text for the
// user.
core::Result<void> back_up(const store::RocksStore& store, const std::string& folder,
                           Manifest manifest);

// Blocks. Makes a backup inside `data_dir`, for a client that copies it to another place and then
// removes it. Removes an earlier one, whose copy then fails. Only one call may run at a time.
// Returns its path.
core::Result<std::string> back_up_for_client(const store::RocksStore& store,
                                             const std::string& data_dir, const Manifest& manifest);
// Removes a backup that a client has left behind: it keeps old files of the store from being
// deleted.
void remove_backup_for_client(const std::string& data_dir);
// Blocks. The same for one folder that back_up_for_client() has returned.
void remove_backup(const std::string& folder);

// Blocks. Copies the backup into `data_dir`, which must be empty or not exist, or be the folder of
// the backup itself. At its next start the node takes a new id. All files get the owner of
// `data_dir`. Returns the manifest of the backup. A damaged one is refused before the first write.
// The files of an interrupted restore are removed first, and those of a failed one afterwards.
core::Result<Manifest> restore(const std::string& folder, const std::string& data_dir);
// The same for a tar archive of a backup, which is verified after it has been written.
core::Result<Manifest> restore_archive(int descriptor, const std::string& data_dir);

// Blocks. Makes a store with the backup's data in the empty directory `data_dir`, for a node that
// only reads. Table files are not copied but linked, so the backup must stay. It is not changed.
core::Result<void> link_backup(const std::string& folder, const std::string& data_dir);

// Blocks. If `data_dir` is a backup, restores it there: otherwise the node would start without its
// keys. An error when a restore into `data_dir` was interrupted.
core::Result<void> check_whole(const std::string& data_dir);

}
