#pragma once
// Reads, writes and copies files.

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <system_error>

#include "tools/starling/format/failure.h"

namespace starling::cli {

// A file or pipe that is open for reading. It stays open until the process ends.
class InputFile {
 public:
  // "-": standard input.
  static Outcome<InputFile> open(const std::string& path);

  bool is_regular() const { return begin_.has_value(); }
  // Fills a part of the buffer and returns its size; 0 at the end. Fails if a signal interrupts it.
  Outcome<std::size_t> read(std::span<char> buffer) const;
  // Like read(), but at any offset in a regular file. Does not move the read position.
  Outcome<std::size_t> read_at(std::uint64_t offset, std::span<char> buffer) const;

 private:
  int descriptor_ = -1;
  std::optional<std::uint64_t> begin_;  // Standard input need not be at the beginning of its file.
};

// "-": standard input. Fails on a file that is larger than `bytes_max`, without reading the rest.
Outcome<std::string> read_whole(const std::string& path, std::size_t bytes_max);
// Fails if the value is larger than any node can be configured to accept.
Outcome<std::string> read_value_from_stdin();

// Makes the entries of a directory durable.
std::error_code sync_directory(const std::filesystem::path& path);

// Copies a directory with everything in it to `to`, which must not exist, and syncs the copy. The
// entry named `last` is copied last. The copy is private, and is removed if it fails.
Outcome<void> copy_directory(const std::filesystem::path& from, const std::filesystem::path& to,
                             const std::string& last);

struct FileOwner {
  unsigned user;
  unsigned group;
};

// Creates a file with this mode, whatever the umask, and syncs it. Fails if it exists.
Outcome<void> write_new(const std::filesystem::path& path, std::string_view text, unsigned mode,
                        std::optional<FileOwner> owner = {});

// If standard output is a new file, closes it to all users, as `chmod o=` does. Its group stays,
// because the daemon may read a token through it.
void restrict_output_file();

}
