#pragma once
// Reads, writes and copies files.

#include <cstddef>
#include <filesystem>
#include <string>

#include "tools/starling/format/trouble.h"

namespace starling::cli {

// "-": standard input. Fails on a file that is larger than `bytes_max`, without reading the rest.
Outcome<std::string> read_whole(const std::string& path, std::size_t bytes_max);
// Fails if the value is larger than any node can be configured to accept.
Outcome<std::string> read_value_from_stdin();

// Copies a directory with everything in it to `to`, which must not exist, and syncs the copy. The
// entry named `last` is copied last. A failed copy is removed.
Outcome<void> copy_directory(const std::filesystem::path& from, const std::filesystem::path& to,
                             const std::string& last);

// Creates a file and syncs it. Fails if it exists.
Outcome<void> write_new(const std::filesystem::path& path, std::string_view text, unsigned mode);

}
