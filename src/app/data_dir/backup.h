#pragma once
// Backup and restore. A backup is a directory that contains a checkpoint of the store and a
// manifest identifying the source node.
//
//   DIR/manifest      lines "word value": format, checksum, cluster, node, name, cut, time,
//                     version
//   DIR/store/        a checkpoint of RocksDB; immutable files may be hard links
//
// The daemon can only write to its own directories, so it creates the backup inside the data
// directory. `starling backup create` then copies it out with the calling user's permissions.
//
// A restored store gets a new node id, because the original node may have kept writing under the
// old one. An incomplete copy can never be started: a backup's manifest is written last, and a
// restore leaves a marker file in the data directory until it has finished.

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
// Blocks. Removes one directory returned by back_up_for_client().
void remove_backup(const std::string& folder);

// Blocks. Copies the backup into `data_dir`, which must be empty, missing, or the backup directory
// itself, and returns its manifest. The node takes a new id when it next starts. A process of root
// becomes the owner of `data_dir`. A damaged backup is rejected before anything is written. Cleans
// up after an earlier interrupted restore, and after its own failure.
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
