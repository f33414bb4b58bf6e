#include "store/durable_files.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>
#include <system_error>

namespace starling::store {

bool is_disk_full(int error_number) { return error_number == ENOSPC || error_number == EDQUOT; }

std::unexpected<core::Error> file_error(const std::filesystem::path& path,
                                        const std::error_code& error) {
  return core::fail(is_disk_full(error.value()) ? core::Errc::no_space : core::Errc::io,
                    path.string() + ": " + error.message());
}

core::Result<void> make_durable(const std::filesystem::path& path) {
  const int descriptor = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (descriptor < 0) return file_error(path, {errno, std::generic_category()});
  const int error_number = ::fsync(descriptor) == 0 ? 0 : errno;
  ::close(descriptor);
  if (error_number != 0) return file_error(path, {error_number, std::generic_category()});
  return {};
}

std::string first_line_of(const std::filesystem::path& path) {
  std::string line;
  std::getline(std::ifstream{path}, line);
  return line;
}

core::Result<void> write_file(const std::filesystem::path& path, const std::string& text) {
  errno = 0;
  std::ofstream file{path, std::ios::binary};
  file << text;
  file.close();
  if (!file && is_disk_full(errno)) return file_error(path, {errno, std::generic_category()});
  if (!file) return core::fail(core::Errc::io, path.string() + " cannot be written");
  return make_durable(path);
}

}
