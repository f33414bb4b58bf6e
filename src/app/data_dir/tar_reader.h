#pragma once
// Reads the regular files in a tar archive from a pipe, in constant memory. Accepts archives with
// short file names from GNU tar, BSD tar and BusyBox. Unlike those tools, it rejects non-zero
// padding and archives without the two end-of-archive blocks. All functions block.

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>

#include "core/result.h"

namespace starling::app {

class TarReader {
 public:
  struct File {
    std::filesystem::path path;  // Relative, printable ASCII, and without "." or "..".
    std::uint64_t bytes = 0;
  };

  explicit TarReader(int descriptor) : descriptor_{descriptor} {}

  // Skips directories and the rest of the current file; refuses links and devices. None: the
  // archive is complete, and the input has ended.
  core::Result<std::optional<File>> next();
  // The next part of the current file: 64 KiB, or all that is left. Empty at its end.
  core::Result<std::string> read();

 private:
  core::Result<std::string> read_up_to(std::size_t bytes);
  core::Result<std::string> read_exactly(std::size_t bytes);
  core::Result<void> finish_entry();
  core::Result<void> finish_archive();
  core::Result<void> check_extended_header();

  int descriptor_;
  std::uint64_t offset_ = 0;
  std::uint64_t unread_bytes_ = 0;  // Of the current entry.
  std::size_t entries_ = 0;
};

}
