#include "tools/starling/format/files.h"

#include <fcntl.h>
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

std::error_code sync(const fs::path& path) {
  const int descriptor = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  const bool is_synced = descriptor >= 0 && ::fsync(descriptor) == 0;
  const std::error_code error{is_synced ? 0 : errno, std::generic_category()};
  if (descriptor >= 0) ::close(descriptor);
  return error;
}

std::error_code copy_entries(const fs::path& from, const fs::path& to, const std::string& last) {
  std::error_code error;
  fs::create_directory(to, error);
  if (!error) fs::permissions(to, fs::perms::owner_all, error);
  const auto copy = [&](const fs::path& entry) {
    const auto target = to / entry.filename();
    if (fs::is_symlink(entry, error)) {  // Its owner may have no right to its target.
      error = std::make_error_code(std::errc::too_many_symbolic_link_levels);
    } else if (fs::is_directory(entry, error)) {
      error = copy_entries(entry, target, "");
    } else if (!error && fs::copy_file(entry, target, error)) {
      error = sync(target);
    }
  };
  if (error) return error;
  for (fs::directory_iterator entry{from, error}, end; !error && entry != end;
       entry.increment(error)) {
    if (entry->path().filename() != last) copy(entry->path());
    if (error) return error;
  }
  if (!error) error = sync(to);
  if (error || last.empty()) return error;
  copy(from / last);
  return error ? error : sync(to);
}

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
  error = copy_entries(from, to, last);
  if (!error) error = sync(to.parent_path());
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

Outcome<void> write_new(const fs::path& path, std::string_view text, unsigned mode) {
  const int file = open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  if (file < 0) return failure("cannot create " + path.string() + ": " + std::strerror(errno));
  const bool is_whole = write(file, text.data(), text.size()) == static_cast<ssize_t>(text.size());
  const bool is_kept = fsync(file) == 0;
  const int error = errno;
  close(file);
  if (is_whole && is_kept) return {};
  return failure("cannot write " + path.string() + ": " + std::strerror(error));
}

}
