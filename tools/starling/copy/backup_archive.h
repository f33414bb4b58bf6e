#pragma once
// Writes a backup directory to stdout as a POSIX tar archive (ustar), in constant memory.

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "tools/starling/format/failure.h"

namespace starling::cli {

class BackupArchive {
 public:
  // Opens all files, so the caller can remove `folder` immediately. The kernel then frees their
  // space no matter how this process exits. Each file stays open until it has been written out.
  Outcome<void> open(const std::filesystem::path& folder);
  // Returns the size of the archive. Call it once.
  Outcome<std::uint64_t> write();

 private:
  struct File {
    std::string name;
    int descriptor;
    std::uint64_t bytes;
    std::uint64_t modified;  // Unix time.
  };

  Outcome<void> add(int directory, const std::filesystem::path& name);
  Outcome<void> put_file(const File& file);
  Outcome<void> put(std::string_view bytes);
  Outcome<void> sync();

  std::vector<File> files_;
  std::uint64_t written_bytes_ = 0;
  std::uint64_t synced_bytes_ = 0;
};

}
