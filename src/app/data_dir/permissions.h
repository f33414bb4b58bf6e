#pragma once
// Keeps the data directory from other accounts, and root from the account that owns the directory.
//
// Whoever can write to a directory can plant links in it, and RocksDB follows them. So root does
// not write there as root: it becomes the owner first.

#include <string>

#include "core/result.h"
#include "net/descriptor.h"

namespace starling::app {

// False for the root of `unshare --map-root-user`, which is an ordinary account.
bool is_root();

// Returns a descriptor for openat(). Root refuses a symbolic link on the way, unless it belongs to
// root or to the owner of the directory.
core::Result<net::Descriptor> open_directory(const std::string& path);

// Root takes the user and the groups of the owner of `path`, and cannot change back. If `path` is
// missing, its nearest ancestor counts. Links are refused as above. Does nothing for other users.
core::Result<void> become_owner_of(const std::string& path);
// The same, but also refuses a directory of root that another account could write to or replace.
core::Result<void> become_owner_of_data(const std::string& data_dir);

// Refuses files that belong to another account than this process's.
core::Result<void> check_owner_of_files(const std::string& data_dir);

// Creates `data_dir` if necessary, and closes it to other accounts. If it is not ours, or clients
// must pass through it to reach `socket`, closes the files in it instead. False: all users can
// still read or replace some of them.
bool restrict_data_dir(const std::string& data_dir, const std::string& socket);

}
