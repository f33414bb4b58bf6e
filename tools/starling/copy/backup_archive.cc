#include "tools/starling/copy/backup_archive.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <tar.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>

#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::size_t tar_block_bytes = 512;
constexpr std::size_t tar_name_bytes_max = 100;
constexpr std::uint64_t tar_file_bytes_max = 077'777'777'777;
// Dirty pages count towards the memory limit of a container.
constexpr std::uint64_t unsynced_bytes_max = 4 * 1024 * 1024;
// A lost connection does not always close the pipe, and the open files take disk space.
constexpr unsigned reader_timeout_seconds = 10 * 60;

std::unexpected<Failure> archive_failure(const std::string& action) {
  const int error = errno;
  return failure("cannot " + escaped(action) + ": " + std::strerror(error),
                 error == EMFILE ? "raise ulimit -Hn, or use starling backup create DIR" : "");
}

// <tar.h> lists the offsets of the fields. The owner is root.
std::string tar_header(const std::string& name, std::uint64_t bytes, std::uint64_t modified) {
  std::string block(tar_block_bytes, '\0');
  const auto octal = [&](std::size_t offset, std::size_t digits, std::uint64_t number) {
    for (; digits > 0; number /= 8) block[offset + --digits] = static_cast<char>('0' + number % 8);
  };
  const bool is_directory = name.ends_with('/');
  block.replace(0, name.size(), name);
  octal(100, 7, is_directory ? 0700 : 0600);
  octal(108, 7, 0);
  octal(116, 7, 0);
  octal(124, 11, bytes);
  octal(136, 11, modified);
  block[156] = is_directory ? DIRTYPE : REGTYPE;
  block.replace(257, TMAGLEN, TMAGIC, TMAGLEN).replace(263, TVERSLEN, TVERSION);
  std::uint64_t sum = 8 * ' ';  // The checksum itself counts as spaces.
  for (const char byte : block) sum += static_cast<unsigned char>(byte);
  octal(148, 7, sum);
  return block;
}

void abandon_reader(int) {
  constexpr std::string_view text =
      "starling: backup aborted because its output was not read for 10 minutes\n";
  // stderr may be blocked by the same lost connection.
  if (pollfd errors{STDERR_FILENO, POLLOUT, 0}; poll(&errors, 1, 0) == 1) {
    [[maybe_unused]] const auto ignored = ::write(STDERR_FILENO, text.data(), text.size());
  }
  _exit(static_cast<int>(Exit::failure));
}

}

Outcome<void> BackupArchive::open(const std::filesystem::path& folder) {
  if (rlimit files{}; getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }
  // No link is followed: its owner may have no right to its target.
  constexpr int flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
  const int top = ::open(folder.c_str(), flags);
  const int store = top < 0 ? top : openat(top, "store", flags);
  if (store < 0) return archive_failure("open " + folder.string());
  std::error_code error;
  for (std::filesystem::directory_iterator entry{folder / "store", error}, end;
       !error && entry != end; entry.increment(error)) {
    STARLING_TRY(add(store, "store" / entry->path().filename()));
  }
  if (error) return failure("cannot list " + escaped(folder.string()) + ": " + error.message());
  // The daemon removes the manifest first. If it still exists, no file was missed.
  return add(top, "manifest");
}

Outcome<void> BackupArchive::add(int directory, const std::filesystem::path& name) {
  const int file =
      openat(directory, name.filename().c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
  struct stat status{};
  if (file < 0 || fstat(file, &status) != 0) {
    const auto failed = archive_failure("open " + name.string());
    // The caller needs descriptors to remove the directory.
    for (const auto& other : files_) close(other.descriptor);
    files_.clear();
    return failed;
  }
  const auto bytes = static_cast<std::uint64_t>(status.st_size);
  if (!S_ISREG(status.st_mode) || bytes > tar_file_bytes_max ||
      name.native().size() > tar_name_bytes_max) {
    return failure(escaped(name.string()) + " cannot be stored in a tar archive",
                   "starling backup create DIR");
  }
  files_.push_back({name, file, bytes, static_cast<std::uint64_t>(status.st_mtime)});
  return {};
}

Outcome<std::uint64_t> BackupArchive::write() {
  std::signal(SIGALRM, abandon_reader);
  auto done = put(tar_header("store/", 0, files_.back().modified));
  for (const auto& file : files_) {
    if (done) done = put_file(file);
    close(file.descriptor);
  }
  if (done) done = put(std::string(2 * tar_block_bytes, '\0'));
  if (done) done = sync();
  alarm(0);
  if (!done) return std::unexpected(done.error());
  return written_bytes_;
}

Outcome<void> BackupArchive::put_file(const File& file) {
  STARLING_TRY(put(tar_header(file.name, file.bytes, file.modified)));
  std::array<char, 64 * 1024> part;
  for (auto left = file.bytes; left > 0;) {
    const auto size = read(file.descriptor, part.data(), std::min(left, part.size()));
    if (size < 0) return archive_failure("read " + file.name);
    if (size == 0) return failure(escaped(file.name) + " was truncated during the backup");
    STARLING_TRY(put({part.data(), static_cast<std::size_t>(size)}));
    left -= static_cast<std::size_t>(size);
  }
  return put(std::string((tar_block_bytes - file.bytes % tar_block_bytes) % tar_block_bytes, '\0'));
}

Outcome<void> BackupArchive::put(std::string_view bytes) {
  alarm(reader_timeout_seconds);
  written_bytes_ += bytes.size();
  while (!bytes.empty()) {
    pollfd output{STDOUT_FILENO, POLLOUT, 0};  // ssh may have made it non-blocking.
    poll(&output, 1, -1);
    const auto size = ::write(STDOUT_FILENO, bytes.data(), bytes.size());
    if (size < 0 && errno != EAGAIN) return archive_failure("write the backup");
    if (size > 0) bytes.remove_prefix(static_cast<std::size_t>(size));
  }
  return written_bytes_ - synced_bytes_ < unsynced_bytes_max ? Outcome<void>{} : sync();
}

Outcome<void> BackupArchive::sync() {
  synced_bytes_ = written_bytes_;
  if (fdatasync(STDOUT_FILENO) == 0 || errno == EINVAL) return {};  // EINVAL: it is not a file.
  return archive_failure("write the backup");
}

}
