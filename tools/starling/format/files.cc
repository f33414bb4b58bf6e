#include "tools/starling/format/files.h"

#include <fcntl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <iostream>
#include <system_error>

#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

namespace fs = std::filesystem;

Outcome<std::size_t> size_read(ssize_t result) {
  if (result >= 0) return static_cast<std::size_t>(result);
  return failure(std::string{"cannot read: "} + std::strerror(errno));
}

std::error_code errno_code() { return {errno, std::generic_category()}; }

// A file that is open for the duration of a copy. It is never reached through a symbolic link,
// because root copies from the daemon's directory, and perhaps into another account's.
struct CopiedFile {
  CopiedFile(int directory, const fs::path& name, int flags)
      : number{openat(directory, name.c_str(), flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600)} {
  }
  CopiedFile(const CopiedFile&) = delete;
  CopiedFile& operator=(const CopiedFile&) = delete;
  ~CopiedFile() {
    if (number >= 0) close(number);
  }

  const int number;
};

std::error_code copy_contents(int from, int to) {
  constexpr std::size_t step_bytes = 16 * 1024 * 1024;
  while (true) {
    const auto size = sendfile(to, from, nullptr, step_bytes);
    if (size < 0) return errno_code();
    if (size == 0) return fsync(to) == 0 ? std::error_code{} : errno_code();
  }
}

// Copies the file or directory `from`, which is in `source`, to the new entry `name` of `target`.
std::error_code copy_entry(int source, const fs::path& from, int target, const fs::path& name,
                           const std::string& last) {
  const CopiedFile original{source, source == AT_FDCWD ? from : from.filename(), O_RDONLY};
  struct stat status{};
  if (original.number < 0 || fstat(original.number, &status) != 0) return errno_code();
  if (!S_ISDIR(status.st_mode)) {
    const CopiedFile copy{target, name, O_WRONLY | O_CREAT | O_EXCL};
    return copy.number < 0 ? errno_code() : copy_contents(original.number, copy.number);
  }
  if (mkdirat(target, name.c_str(), S_IRWXU) != 0) return errno_code();
  const CopiedFile copy{target, name, O_RDONLY | O_DIRECTORY};
  if (copy.number < 0) return errno_code();
  std::error_code error;
  for (fs::directory_iterator entry{from, error}, end; !error && entry != end;
       entry.increment(error)) {
    const auto inner = entry->path().filename();
    if (inner != last) error = copy_entry(original.number, *entry, copy.number, inner, "");
    if (error) return error;
  }
  if (error) return error;
  if (fsync(copy.number) != 0) return errno_code();
  if (last.empty()) return {};
  error = copy_entry(original.number, from / last, copy.number, last, "");
  if (error) return error;
  return fsync(copy.number) == 0 ? std::error_code{} : errno_code();
}

}

std::error_code sync_directory(const fs::path& path) {
  const int descriptor = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const bool is_synced = descriptor >= 0 && ::fsync(descriptor) == 0;
  const std::error_code error{is_synced ? 0 : errno, std::generic_category()};
  if (descriptor >= 0) ::close(descriptor);
  return error;
}

Outcome<InputFile> InputFile::open(const std::string& path) {
  if (path.contains("://")) return failure("unsupported URL scheme", "redis://HOST:PORT");
  InputFile file;
  file.descriptor_ = path == "-" ? STDIN_FILENO : ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  struct stat status{};
  if (file.descriptor_ < 0 || fstat(file.descriptor_, &status) != 0) {
    const std::string why = std::strerror(errno);
    return failure("cannot open " + escaped(path) + ": " + why, "ls -l " + shell_word(path));
  }
  if (S_ISREG(status.st_mode)) {
    file.begin_ = static_cast<std::uint64_t>(lseek(file.descriptor_, 0, SEEK_CUR));
  }
  return file;
}

Outcome<std::size_t> InputFile::read(std::span<char> buffer) const {
  return size_read(::read(descriptor_, buffer.data(), buffer.size()));
}

Outcome<std::size_t> InputFile::read_at(std::uint64_t offset, std::span<char> buffer) const {
  return size_read(
      pread(descriptor_, buffer.data(), buffer.size(), static_cast<off_t>(*begin_ + offset)));
}

Outcome<void> copy_directory(const fs::path& from, const fs::path& to, const std::string& last) {
  std::error_code error;
  if (fs::exists(to, error)) return failure(escaped(to.string()) + " already exists");
  // With a final slash, a link would be followed.
  error = copy_entry(AT_FDCWD, from, AT_FDCWD, to.has_filename() ? to : to.parent_path(), last);
  if (!error) error = sync_directory(to.parent_path());
  if (!error) return {};
  std::error_code ignored;
  fs::remove_all(to, ignored);
  return failure("cannot copy to " + escaped(to.string()) + ": " + error.message(),
                 "ls -ld " + shell_word(to.parent_path().string()));
}

Outcome<std::string> read_whole(const std::string& path, std::size_t bytes_max) {
  std::ifstream file;
  if (path != "-") file.open(path, std::ios::binary);
  std::istream& from = path == "-" ? std::cin : file;
  std::string text;
  std::array<char, 64 * 1024> piece{};
  while (from && text.size() <= bytes_max) {
    from.read(piece.data(), piece.size());
    text.append(piece.data(), static_cast<std::size_t>(from.gcount()));
  }
  // std::cin takes a read error for the end of the input.
  if (path == "-" && std::ferror(stdin) != 0) {
    return failure(std::string{"cannot read standard input: "} + std::strerror(errno));
  }
  if (from.bad() || (path != "-" && !file.is_open())) {
    return failure("cannot read " + escaped(path), "ls -l " + shell_word(path));
  }
  if (text.size() <= bytes_max) return text;
  return failure((path == "-" ? "standard input" : escaped(path)) + " is larger than " +
                 size_text(bytes_max));
}

Outcome<std::string> read_value_from_stdin() { return read_whole("-", 16 << 20); }

Outcome<void> write_new(const fs::path& path, std::string_view text, unsigned mode,
                        std::optional<FileOwner> owner) {
  const int file = open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (file < 0) return failure("cannot create " + path.string() + ": " + std::strerror(errno));
  // Not by its path, which the owner of the directory could replace with a link.
  if (owner && fchown(file, owner->user, owner->group) != 0) {
    const std::string why = std::strerror(errno);
    close(file);
    unlink(path.c_str());
    return failure("cannot change the owner of " + path.string() + ": " + why,
                   "the same command with sudo");
  }
  fchmod(file, mode);  // Some file systems have no modes.
  const bool is_whole = write(file, text.data(), text.size()) == static_cast<ssize_t>(text.size());
  const bool is_kept = fsync(file) == 0;
  const int error = errno;
  close(file);
  if (is_whole && is_kept) return {};
  return failure("cannot write " + path.string() + ": " + std::strerror(error));
}

void restrict_output_file() {
  struct stat status{};
  if (fstat(STDOUT_FILENO, &status) != 0 || !S_ISREG(status.st_mode)) return;
  if (status.st_size > 0) return;  // A log, for example, to which the output is appended.
  fchmod(STDOUT_FILENO, status.st_mode & (S_IRWXU | S_IRWXG));
}

}
