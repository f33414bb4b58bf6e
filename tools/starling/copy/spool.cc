#include "tools/starling/copy/spool.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <utility>

#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

// More than an export has between two checksums, unless a key is large.
constexpr std::size_t spool_memory_bytes = 2 << 20;
constexpr std::size_t run_buffer_bytes = 4 << 10;

std::string temporary_folder() {
  const char* const named = std::getenv("TMPDIR");
  return named != nullptr && *named != '\0' ? named : "/tmp";
}

}

void Spool::append(std::string_view bytes) {
  if (!status_) return;
  tail_ += bytes;
  if (tail_.size() > spool_memory_bytes) write_tail();
}

void Spool::write_tail() {
  if (file_ < 0) {
    auto path = temporary_folder() + "/starling-XXXXXX";
    file_ = mkostemp(path.data(), O_CLOEXEC);
    if (file_ < 0) return fail();
    unlink(path.c_str());
  }
  for (std::string_view rest = tail_; !rest.empty();) {
    const auto written = write(file_, rest.data(), rest.size());
    if (written < 0) return fail();
    rest.remove_prefix(static_cast<std::size_t>(written));
  }
  file_bytes_ += tail_.size();
  tail_.clear();
}

Outcome<std::size_t> Spool::read(std::uint64_t offset, std::span<char> buffer) {
  if (status_) {
    if (offset >= file_bytes_)
      return tail_.copy(buffer.data(), buffer.size(), offset - file_bytes_);
    const auto got = pread(file_, buffer.data(), buffer.size(), static_cast<off_t>(offset));
    if (got > 0) return static_cast<std::size_t>(got);
    fail();
  }
  return std::unexpected(status_.error());
}

void Spool::clear() {
  if (file_ >= 0) close(std::exchange(file_, -1));
  file_bytes_ = 0;
  tail_.clear();
}

void Spool::fail() {
  const std::string why = std::strerror(errno);
  status_ = failure("cannot use a temporary file in " + escaped(temporary_folder()) + ": " + why,
                    "the same command with TMPDIR set to a directory that has enough free space");
}

void Sorter::add(Row row) {
  bytes_ += sizeof row + row.name.size() + row.value.size();
  rows_.push_back(std::move(row));
  if (bytes_ >= run_bytes_max_) write_run();
}

void Sorter::write_run() {
  std::ranges::sort(rows_);
  const auto begin = spool_.size();
  for (const auto& [name, value] : rows_) {
    spool_.append(packed(std::uint64_t{name.size()} << 32 | value.size()));
    spool_.append(name);
    spool_.append(value);
  }
  runs_.push_back({begin, spool_.size()});
  rows_.clear();
  bytes_ = 0;
}

void Sorter::sort() {
  if (runs_.empty()) {
    std::ranges::sort(rows_, std::greater{});
    return;
  }
  write_run();
  rows_.shrink_to_fit();
  for (auto& run : runs_) advance(run);
}

std::string Sorter::take(Run& run, std::size_t bytes) {
  std::string taken;
  while (taken.size() < bytes && status()) {
    if (run.taken == run.buffer.size()) {
      run.buffer.resize(std::min<std::uint64_t>(run_buffer_bytes, run.end - run.next));
      run.buffer.resize(spool_.read(run.next, run.buffer).value_or(0));
      run.next += run.buffer.size();
      run.taken = 0;
    }
    const auto piece = std::string_view{run.buffer}.substr(run.taken, bytes - taken.size());
    taken += piece;
    run.taken += piece.size();
  }
  return taken;
}

// Reads the next row of a run that is not in the heap.
void Sorter::advance(Run& run) {
  if (run.next == run.end && run.taken == run.buffer.size()) return;
  const auto sizes = unpacked(take(run, packed_bytes));
  run.row = {take(run, sizes >> 32), take(run, sizes & 0xffff'ffff)};
  heap_.push_back(&run);
  std::ranges::push_heap(heap_, is_later);
}

const std::string* Sorter::front() const {
  if (!rows_.empty()) return &rows_.back().name;
  return heap_.empty() || !status() ? nullptr : &heap_.front()->row.name;
}

Sorter::Row Sorter::pop() {
  auto row = pop_one();
  while (front() != nullptr && *front() == row.name) row = pop_one();
  return row;
}

Sorter::Row Sorter::pop_one() {
  if (!rows_.empty()) {
    auto row = std::move(rows_.back());
    rows_.pop_back();
    return row;
  }
  std::ranges::pop_heap(heap_, is_later);
  auto& run = *heap_.back();
  heap_.pop_back();
  auto row = std::move(run.row);
  advance(run);
  return row;
}

std::string packed(std::uint64_t number) {
  char bytes[packed_bytes];
  for (auto at = packed_bytes; at-- > 0; number >>= 8) bytes[at] = static_cast<char>(number);
  return {bytes, packed_bytes};
}

std::uint64_t unpacked(std::string_view bytes, std::size_t offset) {
  std::uint64_t number = 0;
  for (const char byte : bytes.substr(offset, packed_bytes)) {
    number = number << 8 | static_cast<unsigned char>(byte);
  }
  return number;
}

}
