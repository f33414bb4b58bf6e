#include "history/lasting.h"

#include <limits>
#include <utility>

#include "history/item.h"
#include "history/limits.h"
#include "history/query_check.h"
#include "history/scanner.h"

namespace starling::history {
namespace {

class LastingReader {
 public:
  LastingReader(Scanner& scanner, Moment moment, const Circumstances& node, LastingVisitor visitor)
      : scanner_{scanner}, moment_{moment}, node_{node}, visitor_{visitor} {}

  bool read(const core::Range& range) {
    scanner_.seek(range);
    while (!is_stopped_ && !scanner_.base().empty())
      read_key(core::Bytes{scanner_.base()}, range.end);
    return !is_stopped_ && !has_unknown_;
  }

 private:
  using Found = core::FunctionRef<void(LastingItem&&)>;

  // The type of a key is known only at its end. So a key that exceeds a page is read twice.
  void read_key(const core::Bytes& base, const core::Bytes& end) {
    auto type = crdt::Type::none;
    std::size_t bytes = 0;
    held_.clear();
    read_items(base, [&](LastingItem&& item) {
      type = std::max(type, item.type);
      if (bytes > limits::page_bytes) return held_.clear();
      bytes += sizeof item + item.position.size() + item.name.size() + item.value.text.size();
      held_.push_back(std::move(item));
    });
    const auto give = [&](const LastingItem& item) {
      if (item.type == type && !is_stopped_) visitor_.take(item);
    };
    for (const auto& item : held_) give(item);
    if (bytes == 0 || !held_.empty()) return;
    scanner_.seek({base, end});
    read_items(base, give);
  }

  void read_items(const core::Bytes& base, Found found) {
    KeyPart part{{{base}}};
    const auto add = [&](const Item& item) {
      auto reading = read_item(part.string, item, moment_, node_);
      has_unknown_ |= reading.is_unknown;
      if (!reading.value) return;
      found({ports::position_of(item.value.key), item.type(), item.name(),
             *std::move(reading.value)});
    };
    while (!is_stopped_ && scanner_.base() == base) {
      scanner_.read_into(part);
      for (const auto& element : part.elements) add(element);
      part.elements.clear();
      const auto work = scanner_.versions_read() + scanner_.bytes_read() / 1024;
      is_stopped_ = !visitor_.may_go_on(work - std::exchange(work_, work));
    }
    add(part.string);  // Last, because the shares of a counter lie among the elements.
  }

  Scanner& scanner_;
  const Moment moment_;
  const Circumstances& node_;
  LastingVisitor visitor_;
  std::vector<LastingItem> held_;
  std::size_t work_ = 0;
  bool is_stopped_ = false;
  bool has_unknown_ = false;
};

}

core::Result<bool> read_lasting(const ports::Snapshot& store, const core::Range& range,
                                std::optional<core::Cut> cut, const Circumstances& node,
                                LastingVisitor visitor) {
  const Query query{Query::Kind::state, range, {cut.value_or(Ledger::never)}};
  // The versions of the cut, at a time when every TTL is over.
  const Moment moment{cut.transform(core::end_of), std::numeric_limits<std::uint64_t>::max()};
  Scanner scanner{store, query, node};
  const bool is_whole = LastingReader{scanner, moment, node, visitor}.read(range);
  if (scanner.error()) return std::unexpected(*scanner.error());
  const auto reach = node.ledger.reach(scanner.dropped(), core::cut_of(node.now));
  return is_whole && !(cut && check_query(query, node, reach));
}

}
