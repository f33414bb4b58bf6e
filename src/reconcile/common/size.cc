#include "reconcile/common/size.h"

namespace starling::reconcile {
namespace {

constexpr std::size_t framing = 16;       // Of a message: session, request, flags.
constexpr std::size_t list_overhead = 8;  // Of one list or text: its pointer and padding.
constexpr std::size_t probe_bytes = 112;
constexpr std::size_t head_bytes = 40;  // Stamp, value hash, flags, expiry.
constexpr std::size_t item_bytes = 16;
constexpr std::size_t basis_bytes = 16;
constexpr std::size_t cell_bytes = 24;

template <typename List>
std::size_t sum(const List& list) {
  auto total = list_overhead;
  for (const auto& entry : list) total += size_of(entry);
  return total;
}

std::size_t size_of_cells(const Cells& cells) {
  return 4 * list_overhead + cell_bytes * (cells.of_keys.size() + cells.of_pieces.size());
}

struct Weigh {
  std::size_t operator()(const Probe& probe) const { return probe_bytes + probe.tallies.size(); }
  std::size_t operator()(const ProbeReply& reply) const {
    auto total = framing + 48 + 2 * list_overhead;
    if (reply.sketch) total += 16 + size_of_cells(reply.sketch->cells);
    // Only half of each fingerprint of an opening division is sent.
    for (const auto& division : reply.opening_division) {
      total += size_of(division) - 4 * division.fingerprints.size();
    }
    return total;
  }
  std::size_t operator()(const Descend& descend) const {
    return framing + basis_bytes + sum(descend.divisions) + sum(descend.to_list);
  }
  std::size_t operator()(const DescendReply& reply) const {
    return framing + sum(reply.divisions) + sum(reply.lists);
  }
  std::size_t operator()(const Pull& pull) const { return framing + sum(pull.wanted); }
  std::size_t operator()(const PullReply& reply) const { return framing + sum(reply.records); }
  std::size_t operator()(const Push& push) const { return framing + sum(push.records); }
  std::size_t operator()(const PushReply&) const { return framing + 8; }
  std::size_t operator()(const Offer& offer) const { return framing + sum(offer.heads); }
  std::size_t operator()(const OfferReply& reply) const {
    return framing + list_overhead + 4 * reply.leave.size();
  }
  std::size_t operator()(const MoreCells&) const { return framing + 24; }
  std::size_t operator()(const CellsReply& reply) const {
    return framing + size_of_cells(reply.cells);
  }
  std::size_t operator()(const Seek& seek) const {
    return framing + 8 + 2 * list_overhead + 4 * (seek.keys.size() + seek.pieces.size());
  }
  std::size_t operator()(const SeekReply& reply) const { return framing + sum(reply.records); }
  std::size_t operator()(const Abort&) const { return framing; }
};

}

std::size_t size_of(const core::Range& range) {
  return 2 * list_overhead + range.begin.size() + range.end.size();
}

std::size_t size_of(const Division& division) {
  return size_of(division.range) + 2 * list_overhead + 8 + 4 * division.boundaries.size() +
         8 * division.fingerprints.size();
}

std::size_t size_of(const ItemList& list) {
  return size_of(list.range) + list_overhead + item_bytes * list.items.size();
}

std::size_t size_of(const Wanted& wanted) {
  return size_of(wanted.range) + list_overhead + 4 * wanted.keys.size();
}

std::size_t size_of(const ports::KeyedRecord& record) {
  return 2 * list_overhead + head_bytes + record.key.size() + record.record.value.size();
}

std::size_t size_of(const merkle::KeyHead& head) {
  return 2 * list_overhead + head_bytes + head.key.size();
}

std::size_t size_of(const PullReply& reply) { return Weigh{}(reply); }
std::size_t size_of(const Message& message) { return std::visit(Weigh{}, message); }

}
