#include "store/takeover.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <system_error>

#include "store/durable_files.h"

namespace starling::store {
namespace {

namespace fs = std::filesystem;

constexpr auto mark_name = "DAMAGED";
constexpr auto whole_name = "WHOLE";
constexpr auto current_name = "CURRENT";  // Its presence makes a directory a database.

// Files of RocksDB, except its lock. The directory may also hold other files.
bool is_of_database(const fs::path& path) {
  const auto name = path.filename().string();
  const auto extension = path.extension();
  return extension == ".sst" || extension == ".blob" || extension == ".log" ||
         extension == ".dbtmp" || name == current_name || name == "IDENTITY" ||
         name.starts_with("MANIFEST-") || name.starts_with("OPTIONS-") || name.starts_with("LOG");
}

std::vector<fs::path> files_in(const fs::path& directory) {
  std::vector<fs::path> files;
  std::error_code error;
  for (const auto& entry : fs::directory_iterator{directory, error}) {
    if (entry.is_regular_file(error)) files.push_back(entry.path());
  }
  return files;
}

std::vector<std::string> lines_of(const fs::path& path) {
  std::vector<std::string> lines;
  std::ifstream file{path};
  for (std::string line; std::getline(file, line);) lines.push_back(line);
  return lines;
}

// A free name: each store numbers its files from the start.
fs::path free_path_in(const fs::path& quarantine, const fs::path& file) {
  for (std::size_t number = 1;; ++number) {
    const auto path = quarantine / (std::to_string(number) + "-" + file.filename().string());
    std::error_code error;
    if (!fs::exists(path, error)) return path;
  }
}

core::Result<void> clear(const fs::path& directory, const std::vector<std::string>& damaged) {
  const auto quarantine = directory / "quarantine";
  std::error_code error;
  fs::create_directories(quarantine, error);
  if (error) return file_error(quarantine, error);
  for (const auto& file : files_in(directory)) {
    if (!is_of_database(file)) continue;
    if (std::ranges::contains(damaged, file.filename().string())) {
      fs::rename(file, free_path_in(quarantine, file), error);
    } else {
      fs::remove(file, error);
    }
    if (error) return file_error(file, error);
  }
  STARLING_TRY(make_durable(quarantine));
  return make_durable(directory);
}

core::Result<void> move_in(const fs::path& from, const fs::path& directory) {
  auto files = files_in(from);
  // Move CURRENT last: until then there is no database that could be opened.
  std::ranges::partition(files, [](const auto& file) { return file.filename() != current_name; });
  std::error_code error;
  for (const auto& file : files) {
    if (!is_of_database(file)) continue;
    fs::rename(file, directory / file.filename(), error);
    if (error) return file_error(file, error);
  }
  STARLING_TRY(make_durable(directory));
  fs::remove_all(from, error);
  if (error) return file_error(from, error);
  return {};
}

}

std::string mended_directory(const std::string& directory) {
  return (fs::path{directory} / "mended").string();
}

core::Result<void> mark_damaged(const std::string& directory, const std::string& why) {
  STARLING_TRY(write_file(fs::path{directory} / mark_name, why + "\n"));
  return make_durable(directory);
}

core::Result<void> unmark_damaged(const std::string& directory) {
  const auto mark = fs::path{directory} / mark_name;
  std::error_code error;
  fs::remove(mark, error);
  if (error) return file_error(mark, error);
  return make_durable(directory);
}

bool is_marked_damaged(const std::string& directory) {
  std::error_code error;
  return fs::exists(fs::path{directory} / mark_name, error);
}

core::Result<void> declare_whole(const std::string& directory,
                                 const std::vector<std::string>& damaged) {
  std::string text;
  for (const auto& name : damaged) text += name + "\n";
  const fs::path mended = mended_directory(directory);
  const auto written = mended / (std::string{whole_name} + ".tmp");
  STARLING_TRY(write_file(written, text));
  std::error_code error;
  fs::rename(written, mended / whole_name, error);
  if (error) return file_error(mended, error);
  STARLING_TRY(make_durable(mended));
  return make_durable(directory);
}

bool is_being_taken_over(const std::string& directory) {
  std::error_code error;
  return fs::exists(mended_directory(directory), error) ||
         fs::exists(fs::path{directory} / "moving", error);
}

core::Result<void> take_over(const std::string& directory) {
  const fs::path path{directory};
  const fs::path mended = mended_directory(directory);
  const auto moving = path / "moving";
  std::error_code error;
  if (fs::exists(mended / whole_name, error)) {
    STARLING_TRY(clear(path, lines_of(mended / whole_name)));
    fs::rename(mended, moving, error);
    if (error) return file_error(mended, error);
    STARLING_TRY(make_durable(path));
  }
  if (fs::exists(moving, error)) return move_in(moving, path);
  fs::remove_all(mended, error);
  if (error) return file_error(mended, error);
  return {};
}

std::size_t files_in_quarantine(const std::string& directory) {
  return files_in(fs::path{directory} / "quarantine").size();
}

}
