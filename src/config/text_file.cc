#include "config/text_file.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "net/descriptor.h"

namespace starling::config {
namespace {

using core::Errc;
using core::fail;

std::string because(const std::string& what) { return what + ": " + std::strerror(errno); }

}

core::Result<core::Bytes> read_file(const std::string& path, std::size_t bytes_max,
                                    Privacy privacy) {
  // Check the open file, not its path: the path could be replaced between check and open.
  const net::Descriptor file{open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
  struct stat status{};
  if (!file || fstat(file.number(), &status) != 0) {
    // The secret itself may have been given in place of its file.
    const bool may_be_secret = privacy == Privacy::closed_to_others && !path.starts_with('/');
    return fail(Errc::bad_setting, because("cannot read " + (may_be_secret ? "the file" : path)));
  }
  if (!S_ISREG(status.st_mode)) return fail(Errc::bad_setting, path + " is not a file");
  if (privacy == Privacy::closed_to_others && (status.st_mode & S_IRWXO) != 0) {
    return fail(Errc::bad_setting, path + " is accessible to all users; run chmod o= " + path);
  }
  core::Bytes bytes;
  std::size_t length = 0;
  while (length <= bytes_max) {
    bytes.resize(std::min(bytes_max + 1, 2 * length + 4096));
    const auto got = read(file.number(), bytes.data() + length, bytes.size() - length);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return fail(Errc::bad_setting, because("cannot read " + path));
    if (got == 0) break;
    length += static_cast<std::size_t>(got);
  }
  if (length > bytes_max) {
    return fail(Errc::bad_setting, fmt::format("{} is larger than {} bytes", path, bytes_max));
  }
  bytes.resize(length);
  return bytes;
}

core::Result<core::Bytes> read_password(const std::string& path) {
  constexpr std::size_t password_bytes_max = 1024;
  auto password = STARLING_TRY(read_file(path, password_bytes_max, Privacy::closed_to_others));
  while (password.ends_with('\n') || password.ends_with('\r')) password.pop_back();
  if (password.empty()) return fail(Errc::bad_setting, path + " contains no password");
  return password;
}

core::Result<core::Bytes> read_token(const std::string& path) {
  constexpr std::size_t token_file_bytes_max = 4096;
  return read_file(path, token_file_bytes_max, Privacy::closed_to_others);
}

bool is_open_to_others(const std::string& path) {
  struct stat status{};
  return stat(path.c_str(), &status) == 0 && (status.st_mode & S_IRWXO) != 0;
}

}
