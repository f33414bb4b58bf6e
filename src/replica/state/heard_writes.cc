#include "replica/state/heard_writes.h"

#include <algorithm>
#include <functional>

#include "core/byte_reader.h"
#include "core/little_endian.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

constexpr core::Hlc all_writes{~std::uint64_t{0}};

void add_span(std::vector<HeardWrites::Span>& spans, HeardWrites::Span span) {
  const auto first = std::ranges::lower_bound(spans, span.follows, {}, &HeardWrites::Span::newest);
  auto last = first;
  for (; last != spans.end() && last->follows <= span.newest; ++last) {
    span = {std::min(span.follows, last->follows), std::max(span.newest, last->newest),
            std::max(span.successors, last->successors)};
  }
  spans.insert(spans.erase(first, last), span);
  if (spans.size() > limits::heard_spans_max) spans.erase(spans.begin());
}

}

// The stored form is a row of numbers: the id of this node, then each writer with its bound and its
// inherited bound. The lease is below a bound if records from the future were set aside.
HeardWrites::HeardWrites(core::NodeId self, const stability::Stability& stability,
                         core::BytesView saved, core::Hlc lease)
    : self_{self}, stability_{stability} {
  core::ByteReader in{saved};
  const auto saved_by = in.node_id();
  if (in.is_truncated()) return;
  while (in.rest().size() >= 3 * 8) {
    const auto writer = in.node_id();
    const auto bound = in.timestamp();
    const auto inherited = in.timestamp();
    writers_[writer] = saved_by == self
                           ? Writer{.newest = bound, .bound = bound, .inherited = inherited}
                           : Writer{.inherited = std::min(std::max(bound, inherited), lease)};
  }
  is_saved_ = saved_by == self;
  if (!is_saved_) writers_[saved_by].inherited = lease;
}

// Null for a writer that needs no bound, or does not fit.
HeardWrites::Writer* HeardWrites::note(const core::Stamp& stamp) {
  const auto& [hlc, origin] = stamp;
  if (!origin || origin == self_) return nullptr;
  if (writers_.size() >= limits::heard_writers_max && !writers_.contains(origin)) {
    has_untracked_ = true;
    return nullptr;
  }
  auto& writer = writers_[origin];
  if (writer.bound == writer.newest && hlc > writer.newest) open_.insert(origin);
  writer.newest = std::max(writer.newest, hlc);
  return &writer;
}

// Null for a writer that is no member.
HeardWrites::Chain* HeardWrites::chain_of(core::NodeId origin) {
  const auto& members = stability_.membership_history();
  if (!members.contains(origin)) return nullptr;
  if (!chains_.contains(origin))
    chains_.erase_if([&](const auto& chain) { return !members.contains(chain.first); });
  return &chains_[origin];
}

void HeardWrites::raise(core::NodeId origin, Writer& writer, core::Hlc bound) {
  const auto frontier = stability_.frontier_of(origin).value_or(core::Cut{});
  bound = std::max({bound, writer.bound, core::end_of(frontier)});
  for (const auto& span : writer.spans) {
    if (span.follows <= bound && span.successors <= span.newest)
      bound = std::max(bound, span.newest);
  }
  std::erase_if(writer.spans, [bound](const Span& span) { return span.newest <= bound; });
  bound = std::min(bound, writer.newest);
  if (std::exchange(writer.bound, bound) != bound) is_saved_ = false;
  if (bound == writer.newest) open_.erase(origin);
}

void HeardWrites::on_stored(const core::Stamp& stamp) { note(stamp); }

void HeardWrites::on_element(std::uint64_t key_hash, const core::Stamp& stamp) {
  if (stamp.origin == self_ || !stability_.frontier_of(stamp.origin)) return;
  note(stamp);
  if (dots_.size() < limits::heard_dots_max) dots_.emplace(key_hash, stamp);
}

void HeardWrites::on_arrived(core::NodeId origin, const Span& span) {
  auto* const chain = chain_of(origin);
  if (chain == nullptr) return;
  if (span.follows > chain->end) chain->begin = std::max(chain->begin, span.follows);
  chain->end = std::max(chain->end, span.newest);
}

void HeardWrites::on_refused(core::NodeId origin, const Span& span) {
  if (auto* const chain = chain_of(origin)) chain->begin = std::max(chain->begin, span.newest);
}

void HeardWrites::on_span(core::NodeId origin, const Span& span) {
  if (span.newest <= span.follows || !stability_.frontier_of(origin)) return;
  auto* const writer = note({span.newest, origin});
  if (writer == nullptr) return;
  add_span(writer->spans, span);
  raise(origin, *writer);
}

void HeardWrites::on_proven(const core::Stamp& bound) {
  if (open_.contains(bound.origin)) raise(bound.origin, writers_.at(bound.origin), bound.hlc);
}

bool HeardWrites::on_rescued(const core::Stamp& write) {
  auto* const writer = note(write);
  if (writer == nullptr || write.hlc == core::Hlc{}) return false;
  std::erase_if(writer->spans, [&](const Span& span) { return span.follows < write.hlc; });
  if (std::max(writer->bound, writer->inherited) < write.hlc) return false;
  const core::Hlc before{write.hlc.value - 1};
  writer->bound = std::min(writer->bound, before);
  writer->inherited = std::min(writer->inherited, before);
  open_.insert(write.origin);
  is_saved_ = false;
  return true;
}

void HeardWrites::on_frontiers() {
  for (auto next = open_.begin(); next != open_.end();) {
    const auto origin = *next++;  // raise() may erase it.
    raise(origin, writers_.at(origin));
  }
}

core::Hlc HeardWrites::bound_of(core::NodeId origin) const {
  if (!origin || origin == self_) return all_writes;
  const auto frontier = stability_.frontier_of(origin);
  const auto found = writers_.find(origin);
  if (found == writers_.end()) return core::end_of(frontier.value_or(core::Cut{}));
  const auto& writer = found->second;
  return std::max(writer.bound, frontier ? core::end_of(*frontier) : writer.inherited);
}

bool HeardWrites::has_chain_since(core::NodeId origin, core::Hlc timestamp) const {
  if (!stability_.membership_history().contains(origin)) return false;
  const auto chain = chains_.find(origin);
  return chain == chains_.end() || chain->second.begin <= timestamp;
}

core::Hlc HeardWrites::up_to(core::NodeId origin) const {
  if (!stability_.frontier_of(origin)) return all_writes;
  return bound_of(origin);
}

core::Hlc HeardWrites::bound_for_peers(core::NodeId origin) const {
  if (stability_.is_current() || stability_.frontier_of(origin)) return bound_of(origin);
  const auto found = writers_.find(origin);
  return found == writers_.end() ? core::Hlc{} : found->second.bound;
}

std::vector<core::NodeId> HeardWrites::latest_writers(std::size_t count) const {
  std::vector<core::NodeId> ids;
  for (const auto& [id, writer] : writers_) ids.push_back(id);
  std::ranges::stable_sort(ids, std::greater{}, [this](auto id) { return writers_.at(id).newest; });
  ids.resize(std::min(ids.size(), count));
  return ids;
}

bool HeardWrites::has_gaps() const {
  return has_untracked_ || std::ranges::any_of(open_, [this](auto id) { return has_gap(id); });
}

std::vector<core::Stamp> HeardWrites::gaps(std::size_t count) const {
  std::vector<core::Stamp> found;
  for (const auto origin : open_) {
    if (has_gap(origin)) found.push_back({writers_.at(origin).newest, origin});
  }
  std::ranges::sort(found, std::greater{});
  found.resize(std::min(found.size(), count));
  for (auto& [hlc, origin] : found) hlc = bound_of(origin);
  return found;
}

std::vector<core::Stamp> HeardWrites::dots_of(std::uint64_t key_hash) const {
  std::vector<core::Stamp> found;
  for (auto at = dots_.lower_bound({key_hash, {}}); at != dots_.end() && at->first == key_hash;
       ++at) {
    found.push_back(at->second);
  }
  return found;
}

void HeardWrites::drop_dots() {
  std::erase_if(dots_,
                [this](const auto& dot) { return dot.second.hlc <= up_to(dot.second.origin); });
}

std::optional<core::Bytes> HeardWrites::take_unsaved() {
  if (std::exchange(is_saved_, true)) return std::nullopt;
  auto bytes = core::little_endian(self_.value);
  for (const auto& [id, writer] : writers_) {
    for (const auto number : {id.value, writer.bound.value, writer.inherited.value})
      bytes += core::little_endian(number);
  }
  return bytes;
}

}
