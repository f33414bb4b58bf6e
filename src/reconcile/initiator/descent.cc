#include "reconcile/initiator/descent.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "core/limits.h"
#include "reconcile/common/size.h"
#include "reconcile/limits.h"

namespace starling::reconcile {
namespace {

using core::Errc;
using core::fail;

// Every fingerprint of a question may lead to a range of its own in the answer, which has room for
// this many.
constexpr std::size_t fingerprints_per_question = core::limits::ranges_per_message_max;
constexpr std::size_t lists_per_question = 256;

bool overlap(const core::Range& a, const core::Range& b) {
  return a.begin < b.end && b.begin < a.end;
}

bool holds(const core::Range& outer, const core::Range& inner) {
  return outer.begin <= inner.begin && inner.end <= outer.end;
}

// NOLINTNEXTLINE(bugprone-return-const-ref-from-parameter): the argument outlives the result.
const core::Range& range_of(const core::Range& range) { return range; }
const core::Range& range_of(const Piece& piece) { return piece.range; }

bool precedes(const core::Range& a, const core::Range& b) { return a.begin < b.begin; }

// Returns the element of `asked`, which is in key order, that contains `range`.
template <typename Asked>
const Asked* asked_about(const std::vector<Asked>& asked, const core::Range& range) {
  auto after = std::ranges::upper_bound(asked, range.begin, {},
                                        [](const Asked& one) { return range_of(one).begin; });
  if (after == asked.begin()) return nullptr;
  const auto& candidate = *std::prev(after);
  return holds(range_of(candidate), range) ? &candidate : nullptr;
}

bool are_disjoint(const DescendReply& reply) {
  std::vector<const core::Range*> ranges;
  for (const auto& division : reply.divisions) ranges.push_back(&division.range);
  for (const auto& list : reply.lists) ranges.push_back(&list.range);
  std::ranges::sort(ranges, [](auto* a, auto* b) { return precedes(*a, *b); });
  return std::ranges::adjacent_find(ranges, [](auto* a, auto* b) { return overlap(*a, *b); }) ==
         ranges.end();
}

}

core::Result<void> Descent::on_opening_division(const std::vector<Division>& opening_division,
                                                const Basis& basis, std::uint64_t round) {
  if (opening_division.empty()) {
    wait_for({{core::all_keys(), list_level}}, round);
    return {};
  }
  const auto& whole = opening_division.front();
  STARLING_TRY(check(whole));
  if (opening_division.size() > 1 || whole.range != core::all_keys()) {
    return fail(Errc::malformed, "an opening division that does not cover the whole key space");
  }
  wait_for(differing(index_, whole, whole.level, basis, Width::half), round);
  return {};
}

void Descent::begin_at(std::vector<core::Range> ranges, int level, std::uint64_t round) {
  std::vector<Piece> pieces;
  for (auto& range : ranges) pieces.push_back(piece_below(index_, std::move(range), level));
  wait_for(std::move(pieces), round);
}

void Descent::restrict_to(const std::vector<core::Range>& ranges) {
  for (auto* const pieces : {&to_cut_, &to_list_}) {
    for (auto& waiting : std::exchange(*pieces, {})) {
      auto& [begin, end] = waiting.piece.range;
      const auto first = std::ranges::upper_bound(ranges, begin, {}, &core::Range::end);
      const auto after = std::ranges::lower_bound(ranges, end, {}, &core::Range::begin);
      if (first >= after) continue;
      // A piece that is going to be divided must keep its boundaries.
      if (waiting.piece.level == list_level) {
        begin = std::max(begin, first->begin);
        end = std::min(end, std::prev(after)->end);
      }
      pieces->push_back(std::move(waiting));
    }
  }
}

void Descent::wait_for(std::vector<Piece> pieces, std::uint64_t round) {
  for (auto& piece : pieces) {
    auto& waiting = piece.level == list_level ? to_list_ : to_cut_;
    waiting.push_back({std::move(piece), round});
  }
}

std::optional<Descend> Descent::take_question(const Basis& basis, std::uint32_t request,
                                              bool may_list, std::size_t ranges_max,
                                              std::size_t lists_max) {
  Descend descend;
  descend.basis = basis;
  descend.request = request;
  Question question;
  question.basis = basis;
  std::size_t fingerprints = 0;
  std::size_t bytes = 0;
  // A short answer only names most of the leaves that it finds, so they would pile up.
  while (!to_cut_.empty() && bytes < core::limits::batch_bytes_max && to_list_.size() < lists_max) {
    auto division = divide(index_, to_cut_.back().piece, basis);
    if (division) {
      fingerprints += division->fingerprints.size();
      if (fingerprints > std::min(fingerprints_per_question, ranges_max) &&
          !descend.divisions.empty())
        break;
      bytes += size_of(*division);
      question.round = std::max(question.round, to_cut_.back().round + 1);
      question.cut.push_back(to_cut_.back().piece);
      descend.divisions.push_back(std::move(*division));
    } else {
      to_list_.push_back({{to_cut_.back().piece.range, list_level}, to_cut_.back().round});
    }
    to_cut_.pop_back();
  }
  while (may_list && !to_list_.empty() && bytes < core::limits::batch_bytes_max &&
         descend.to_list.size() < std::min({lists_per_question, ranges_max, lists_max})) {
    bytes += size_of(to_list_.back().piece.range);
    question.round = std::max(question.round, to_list_.back().round + 1);
    descend.to_list.push_back(std::move(to_list_.back().piece.range));
    to_list_.pop_back();
  }
  if (descend.divisions.empty() && descend.to_list.empty()) return std::nullopt;
  std::ranges::sort(descend.divisions, precedes, &Division::range);
  std::ranges::sort(descend.to_list, precedes);
  std::ranges::sort(question.cut, precedes, &Piece::range);
  question.listed = descend.to_list;
  questions_.emplace(request, std::move(question));
  return descend;
}

std::optional<core::Cut> Descent::cut_of(std::uint32_t request) const {
  const auto question = questions_.find(request);
  if (question == questions_.end()) return std::nullopt;
  return question->second.basis.cut;
}

void Descent::put_back(std::uint32_t request) {
  auto question = questions_.extract(request);
  if (question.empty()) return;
  const auto round = question.mapped().round;
  wait_for(std::move(question.mapped().cut), round);
  for (auto& range : question.mapped().listed) list_again(std::move(range), round);
}

void Descent::list_again(core::Range range, std::uint64_t round) {
  to_list_.push_back({{std::move(range), list_level}, round});
}

core::Result<std::vector<Leaf>> Descent::on_reply(const DescendReply& reply) {
  const auto found = questions_.find(reply.request);
  if (found == questions_.end()) return fail(Errc::unexpected, "an unrequested division");
  auto& question = found->second;
  auto harvest = STARLING_TRY(check_reply(question, reply));

  // Every check has passed. From here on nothing can fail.
  const auto waiting = to_cut_.size() + to_list_.size() + harvest.pieces.size();
  // Too many pieces to walk one by one: list the ranges of the question as a whole.
  if (waiting > limits::session_ranges_max) {
    for (auto& piece : question.cut) piece.level = list_level;
    harvest.pieces = std::move(question.cut);
  }
  wait_for(std::move(harvest.pieces), question.round);
  for (auto& range : harvest.unlisted) list_again(std::move(range), question.round);
  std::vector<Leaf> leaves;
  leaves.reserve(reply.lists.size());
  for (const auto& list : reply.lists) {
    leaves.push_back({list, question.basis.cut, question.round, leaves.size() < reply.outlines});
  }
  rounds_ = std::max(rounds_, question.round);
  questions_.erase(found);
  return leaves;
}

core::Result<Descent::Harvest> Descent::check_reply(const Question& question,
                                                    const DescendReply& reply) const {
  if (!are_disjoint(reply)) return fail(Errc::malformed, "the ranges of an answer overlap");
  for (const auto& outline : reply.lists | std::views::take(reply.outlines)) {
    // It may be asked about again, so it must make progress.
    if (std::ranges::contains(question.listed, outline.range))
      return fail(Errc::malformed, "an outline of a whole range");
  }
  Harvest harvest;
  for (const auto& division : reply.divisions) {
    auto pieces = STARLING_TRY(pieces_of(question, division));
    std::ranges::move(pieces, std::back_inserter(harvest.pieces));
  }
  harvest.unlisted = STARLING_TRY(unlisted_of(question, reply.lists));
  return harvest;
}

core::Result<std::vector<Piece>> Descent::pieces_of(const Question& question,
                                                    const Division& theirs) const {
  STARLING_TRY(check(theirs));
  const auto* asked = asked_about(question.cut, theirs.range);
  if (asked == nullptr) return fail(Errc::unexpected, "an unrequested range");
  // A single piece means that the range differs but was not cut. Continue from our question.
  if (theirs.boundaries.empty()) {
    auto pieces = differing(index_, theirs, asked->level, question.basis, Width::whole);
    // Its fingerprint means nothing, but equals that of a range in which we have no record.
    if (pieces.empty()) pieces.push_back({theirs.range, list_level});
    return pieces;
  }
  // Without this check a peer could keep the walk going for ever.
  if (theirs.level >= asked->level)
    return fail(Errc::malformed, "a reply that does not descend to a lower level");
  return differing(index_, theirs, theirs.level, question.basis, Width::whole);
}

// Returns the parts of the ranges to list that the reply has not covered.
core::Result<std::vector<core::Range>> Descent::unlisted_of(
    const Question& question, const std::vector<ItemList>& lists) const {
  auto unlisted = question.listed;
  std::vector<const ItemList*> in_order;
  for (const auto& list : lists) in_order.push_back(&list);
  std::ranges::sort(in_order, [](auto* a, auto* b) { return precedes(a->range, b->range); });
  bool has_progress = !question.cut.empty();
  for (const auto* list : in_order) {
    if (list->range.is_empty()) return fail(Errc::malformed, "a list of an empty range");
    if (asked_about(question.cut, list->range) != nullptr) continue;
    const auto* asked = asked_about(question.listed, list->range);
    if (asked == nullptr) return fail(Errc::unexpected, "an unrequested list");
    auto& rest = unlisted[static_cast<std::size_t>(asked - question.listed.data())];
    if (list->range.begin != rest.begin) return fail(Errc::malformed, "a list with a gap");
    rest.begin = list->range.end;
    has_progress = true;
  }
  if (!has_progress) return fail(Errc::malformed, "a reply without any of the requested lists");
  std::erase_if(unlisted, [](const core::Range& range) { return range.is_empty(); });
  return unlisted;
}

}
