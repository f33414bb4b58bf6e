#pragma once
// Writes small files and directory entries that must survive power loss. All functions block.

#include <expected>
#include <filesystem>
#include <string>
#include <system_error>

#include "core/result.h"

namespace starling::store {

// Whether this value of errno means a full disk, or a quota that is used up.
bool is_disk_full(int error_number);
// An `io` or `no_space` error that names the file.
std::unexpected<core::Error> file_error(const std::filesystem::path& path,
                                        const std::error_code& error);

// Syncs a file, or the entries of a directory.
core::Result<void> make_durable(const std::filesystem::path& path);
// Writes and syncs the whole file, but not its entry in the directory.
core::Result<void> write_file(const std::filesystem::path& path, const std::string& text);
// Empty if the file is missing or unreadable.
std::string first_line_of(const std::filesystem::path& path);

}
