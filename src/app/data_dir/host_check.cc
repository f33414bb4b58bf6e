#include "app/data_dir/host_check.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <filesystem>

#include "app/data_dir/credentials.h"
#include "node/api/options.h"

namespace starling::app {
namespace {

// An empty field is unknown.
struct HostMarks {
  std::string birth;
  std::string host_id;

  friend bool operator==(const HostMarks&, const HostMarks&) = default;
};

HostMarks read_marks(const std::string& path) {
  const auto fields =
      node::decode_meta_list(read_private(path).value_or(std::nullopt).value_or(""));
  return fields.size() == 2 ? HostMarks{fields[0], fields[1]} : HostMarks{};
}

// Empty if the file system keeps no birth times.
std::string birth_time_of(const std::string& path) {
  struct statx file{};
  if (statx(AT_FDCWD, path.c_str(), 0, STATX_BTIME, &file) != 0) return {};
  if ((file.stx_mask & STATX_BTIME) == 0) return {};
  return std::to_string(file.stx_btime.tv_sec) + " " + std::to_string(file.stx_btime.tv_nsec);
}

// An overlay shows the unchanged file of its lower layer until that is opened for writing, which
// copies it. Returns true if that has happened now. The upper layer may keep no birth times.
bool copy_up(const std::string& path) {
  struct stat before{};
  if (stat(path.c_str(), &before) != 0) return false;
  const int file = open(path.c_str(), O_WRONLY | O_CLOEXEC);
  if (file < 0) return false;
  struct stat after{};
  const bool is_known = fstat(file, &after) == 0;
  close(file);
  return is_known && (after.st_ctim.tv_sec != before.st_ctim.tv_sec ||
                      after.st_ctim.tv_nsec != before.st_ctim.tv_nsec);
}

bool is_in_ram(const std::string& path) {
  struct statfs system{};
  return statfs(path.c_str(), &system) == 0 &&
         (system.f_type == TMPFS_MAGIC || system.f_type == RAMFS_MAGIC);
}

// Returns true if both values are known, and differ.
bool update_mark(std::string& mark, const std::string& present) {
  if (present.empty()) return false;
  const bool has_changed = !mark.empty() && mark != present;
  mark = present;
  return has_changed;
}

}

core::Result<void> check_host(const std::string& data_dir, const std::string& host_id,
                              const std::function<core::Result<void>(const Move&)>& on_moved) {
  const auto marks_path = data_dir + "/host";
  const auto birth_path = data_dir + "/host.birth";
  const auto stored = read_marks(marks_path);
  auto marks = stored;
  if (std::error_code error; !std::filesystem::exists(birth_path, error)) {
    marks.birth.clear();
    static_cast<void>(write_private(birth_path, ""));
  }
  const bool is_on_new_overlay = copy_up(birth_path);
  const bool is_copy = update_mark(marks.birth, birth_time_of(birth_path)) || is_on_new_overlay;
  const bool is_elsewhere = update_mark(marks.host_id, host_id);
  if (marks == stored && !is_copy) return {};
  const auto encoded = node::encode_meta_list({marks.birth, marks.host_id});
  if (!is_copy && !is_elsewhere) {
    // A node must be able to start on a full disk. The next start tries again.
    static_cast<void>(write_private(marks_path, encoded));
    return {};
  }
  STARLING_TRY(
      on_moved({.evidence = is_copy ? "the data directory is a copy" : "host_id has changed",
                .is_elsewhere = is_elsewhere,
                .is_ephemeral = is_on_new_overlay || is_in_ram(data_dir)}));
  return write_private(marks_path, encoded);
}

}
