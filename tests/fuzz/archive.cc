// The tar archive of `starling backup restore -`. Each line appends to it:
//
//   header TYPE NAME SIZE PREFIX   a header with a correct checksum; SIZE is the field, in octal
//   data BYTES                     these bytes, padded to a whole block
//   raw BYTES                      these bytes alone
//   end                            two blocks of zeros

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <string>

#include "app/data_dir/tar_reader.h"
#include "fuzz/fuzzers.h"
#include "fuzz/input.h"
#include "net/descriptor.h"

namespace starling::fuzz {
namespace {

constexpr std::size_t archive_block_bytes = 512;
constexpr std::size_t archive_bytes_max = 1024 * 1024;

std::string archive_header(const Line& line) {
  std::string block(archive_block_bytes, '\0');
  const auto put = [&](std::size_t offset, std::size_t bytes, std::string_view text) {
    text.copy(&block[offset], bytes);
  };
  put(0, 100, line[2]);
  put(124, 12, line[3]);
  put(148, 8, "        ");
  put(156, 1, line[1]);
  put(257, 6, "ustar");
  put(345, 155, line[4]);
  unsigned sum = 0;
  for (const char byte : block) sum += static_cast<unsigned char>(byte);
  std::to_chars(&block[148], &block[156], sum, 8);
  return block;
}

void check_archived_path(const std::filesystem::path& path) {
  expect(path.is_relative() && std::count(path.begin(), path.end(), "..") == 0,
         "a path stays within the archive", path.native());
  expect(std::ranges::all_of(path.native(), [](char byte) { return byte >= ' ' && byte <= '~'; }),
         "a path is printable");
}

bool is_whole_archive(std::string_view archive, bool reads_files) {
  const net::Descriptor input{::memfd_create("archive", 0)};
  expect(::pwrite(input.number(), archive.data(), archive.size(), 0) == std::ssize(archive),
         "the fuzzer can store its archive");
  app::TarReader reader{input.number()};
  while (true) {
    const auto file = reader.next();
    if (!file) trace("refused", file.error().detail);
    if (!file || !*file) return file.has_value();
    check_archived_path((*file)->path);
    if (!reads_files) continue;
    std::uint64_t bytes = 0;
    auto part = reader.read();
    for (; part && !part->empty(); part = reader.read()) bytes += part->size();
    if (!part) return false;
    expect(bytes == (*file)->bytes, "a file has the size that its header states");
  }
}

}

void fuzz_archive(std::string_view input) {
  const std::string end(2 * archive_block_bytes, '\0');
  std::string archive;
  for (const auto& line : lines_of(input)) {
    if (line[0] == "header") archive += archive_header(line);
    if (line[0] == "data" || line[0] == "raw") archive += line[1].substr(0, archive_bytes_max);
    if (line[0] == "data") archive.append(-archive.size() % archive_block_bytes, '\0');
    if (line[0] == "end") archive += end;
    if (archive.size() > archive_bytes_max) return;
  }
  const bool is_whole = is_whole_archive(archive, true);
  expect(is_whole == is_whole_archive(archive, false), "skipping files does not change the result");
  if (!is_whole) return;
  expect(archive.ends_with(end), "an archive ends with two blocks of zeros");
  expect(!is_whole_archive(archive + "x", false), "no data may follow an archive");
}

}
