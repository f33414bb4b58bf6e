#pragma once
// Replaces a damaged store with a fresh one in the same directory. Power may fail at any moment:
// the next start repeats each step that was interrupted.
//
//   DIR/DAMAGED      damage was found: the next start repairs the store before it opens it
//   DIR/mended/      the fresh store while it is written; the next start deletes it if incomplete
//   DIR/mended/WHOLE the fresh store is complete and durable. Lists the files of DIR to quarantine
//   DIR/moving/      the complete fresh store, after the old files were removed
//   DIR/quarantine/  damaged files, kept for inspection; the daemon never reads them

#include <cstddef>
#include <string>
#include <vector>

#include "core/result.h"

namespace starling::store {

// Directory of the fresh store.
std::string mended_directory(const std::string& directory);

// All functions below block. No process may have a store open here or in mended_directory().
core::Result<void> mark_damaged(const std::string& directory, const std::string& why);
// Call it when the repaired store, which may be open, durably records that it has lost data.
core::Result<void> unmark_damaged(const std::string& directory);
bool is_marked_damaged(const std::string& directory);
// Declares the fresh store complete. `damaged` lists the unreadable files of the old store.
core::Result<void> declare_whole(const std::string& directory,
                                 const std::vector<std::string>& damaged);
// True if take_over has work to do.
bool is_being_taken_over(const std::string& directory);
// Completes the replacement that declare_whole has begun, or deletes an incomplete fresh store.
core::Result<void> take_over(const std::string& directory);
// Number of files in quarantine.
std::size_t files_in_quarantine(const std::string& directory);

}
