#pragma once
// Reads history rows and current records from one snapshot in position order (ports/history.h), and
// groups them into items. If a chain has many versions, only those the query needs are kept.

#include <array>
#include <optional>
#include <vector>

#include "history/item.h"

namespace starling::history {

// Rows that end up to here do not concern the query, or must not be listed.
core::Hlc rows_hidden_up_to(const Query& query, const Circumstances& node);

class Scanner {
 public:
  // The references must outlive this object.
  Scanner(const ports::Snapshot& store, const Query& query, const Circumstances& node)
      : store_{store}, query_{query}, node_{node} {}

  // Continues in this range, whose bounds lie between items.
  void seek(const core::Range& positions);
  // The position of the next record or row; empty at the end of the range, and after an error.
  core::BytesView position();
  // The base record for position(); empty in the same cases.
  core::BytesView base();

  // Adds the next item to `part`, which is of base().
  void read_into(KeyPart& part);

  std::size_t versions_read() const { return versions_read_; }
  std::size_t bytes_read() const { return bytes_read_; }
  const ports::Dropped& dropped() const { return dropped_; }
  const std::optional<core::Error>& error() const { return error_; }

 private:
  struct Entry {
    core::Bytes position;
    ports::Row row;  // A present record has no end.
  };
  enum class Source : std::uint8_t { rows, bases, elements, siblings };
  struct Stream {
    std::vector<Entry> entries{};
    std::size_t next = 0;
    core::Bytes covered_end{};

    core::BytesView position() const {
      return next < entries.size() ? entries[next].position : covered_end;
    }
  };

  Entry* peek();
  void list_rows(Stream& stream);
  void list_records(Source source, const core::Bytes& end);
  void read_chain(Item& item, VersionChain& chain);
  void add(Item& item, VersionChain& chain, ports::Row row) const;
  void downsample(VersionChain& chain) const;

  const ports::Snapshot& store_;
  const Query& query_;
  const Circumstances& node_;
  std::array<Stream, 4> streams_;  // By source.
  Stream* first_ = nullptr;        // It has the next entry; null: unknown.
  core::Bytes end_;
  std::size_t versions_read_ = 0;
  std::size_t bytes_read_ = 0;
  ports::Dropped dropped_{};
  std::optional<core::Error> error_;
};

}
