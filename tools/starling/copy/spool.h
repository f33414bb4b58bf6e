#pragma once
// Buffers and sorts data that may not fit in memory. Anything beyond a few MiB spills to an
// unlinked file in TMPDIR, which disappears when the process exits. Errors are sticky, as in C
// stdio, so check status() before relying on a result.

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "tools/starling/format/failure.h"

namespace starling::cli {

class Spool {
 public:
  Spool() = default;
  Spool(const Spool&) = delete;
  Spool& operator=(const Spool&) = delete;
  ~Spool() { clear(); }

  void append(std::string_view bytes);
  // Fills a part of `buffer` with the bytes from `offset` on, and returns its size; 0 at the end.
  Outcome<std::size_t> read(std::uint64_t offset, std::span<char> buffer);
  void clear();
  std::uint64_t size() const { return file_bytes_ + tail_.size(); }
  const Outcome<void>& status() const { return status_; }

 private:
  void write_tail();
  void fail();

  int file_ = -1;
  std::uint64_t file_bytes_ = 0;
  std::string tail_;  // Follows the bytes of the file.
  Outcome<void> status_;
};

// An external merge sort: add() all rows, sort(), then take them with front() and pop().
class Sorter {
 public:
  struct Row {
    std::string name;
    std::string value;
    friend auto operator<=>(const Row&, const Row&) = default;
  };

  // `run_bytes_max`: the memory for rows. Each such run takes 4 KiB and one row while they merge.
  explicit Sorter(std::size_t run_bytes_max = 4 << 20) : run_bytes_max_{run_bytes_max} {}

  void add(Row row);
  void sort();
  // Returns the smallest remaining name, or null at the end or after an error.
  const std::string* front() const;
  // Removes all rows with that name, and returns the one with the largest value.
  Row pop();
  // Removes only the smallest row.
  Row pop_one();
  const Outcome<void>& status() const { return spool_.status(); }

 private:
  struct Run {
    std::uint64_t next = 0;  // Its unread bytes in the spool.
    std::uint64_t end = 0;
    std::string buffer{};
    std::size_t taken = 0;  // Of `buffer`.
    Row row{};
  };
  static bool is_later(const Run* a, const Run* b) { return a->row > b->row; }

  void write_run();
  std::string take(Run& run, std::size_t bytes);
  void advance(Run& run);

  const std::size_t run_bytes_max_;
  std::vector<Row> rows_;  // Not in a run. After sort(), the least one is last.
  std::size_t bytes_ = 0;
  Spool spool_;
  std::vector<Run> runs_;
  std::vector<Run*> heap_;  // The runs that have a row.
};

// Encodes a number as bytes that sort in numeric order, and decodes it again.
inline constexpr std::size_t packed_bytes = 8;
std::string packed(std::uint64_t number);
std::uint64_t unpacked(std::string_view bytes, std::size_t offset = 0);

}
