#include "anchors/evidence.h"

#include <algorithm>
#include <bit>
#include <map>
#include <span>

#include "anchors/leaf.h"
#include "anchors/limits.h"
#include "anchors/table.h"
#include "anchors/tally.h"
#include "api/anchors.h"
#include "core/hex.h"
#include "reports/anchors_json.h"
#include "reports/element_texts.h"

namespace starling::anchors {
namespace {

using policy::Anchor;

api::EvidenceName evidence_name(const ItemName& item) {
  api::EvidenceName name{.database = item.database,
                         .key = item.key,
                         .key_type = std::string{crdt::name_of(item.type)}};
  if (item.type != crdt::Type::string) name.element = item.element;
  return name;
}

api::EvidenceItem hashed_item(core::BytesView position, core::BytesView inner) {
  return {.name = evidence_name(name_at(position)), .hash = core::to_hex(inner)};
}

// Takes all leaves in order. Collects the largest aligned subtrees on both sides of those shown.
class RangeProof {
 public:
  RangeProof(LeafHasher& hasher, api::EvidenceHead& head) : hasher_{hasher}, head_{head} {}

  void add(core::BytesView position, core::BytesView inner, bool is_shown) {
    const auto leaf = hasher_.leaf(position, inner);
    if (is_shown && !std::exchange(has_shown_, true)) {
      head_.first = whole_.size();
      add_to_path(whole_);
    }
    whole_.add(leaf);
    if (is_shown || !has_shown_) return;
    right_.add(leaf);
    const auto begin = whole_.size() - right_.size();
    if (right_.size() == std::uint64_t{1} << std::countr_zero(begin))
      add_to_path(std::exchange(right_, hasher_.make_tree()));
  }

  // Returns the root.
  std::string finish() {
    add_to_path(right_);
    return core::to_hex(identity::bytes_of(whole_.root()));
  }

 private:
  void add_to_path(const identity::HashTree& tree) {
    for (const auto& hash : tree.subtrees())
      head_.path.push_back(core::to_hex(identity::bytes_of(hash)));
  }

  LeafHasher& hasher_;
  api::EvidenceHead& head_;
  identity::HashTree whole_ = hasher_.make_tree();
  identity::HashTree right_ = hasher_.make_tree();
  bool has_shown_ = false;
};

class EvidenceMaker {
 public:
  // `chain`: the anchor of the hour, and the later ones.
  EvidenceMaker(const Source& source, const policy::AnchorRequest& request,
                std::span<const Anchor> chain)
      : source_{source}, request_{request}, chain_{chain} {
    for (const auto& anchor : chain) {
      if (!anchor.covers(request.database, request.prefix)) break;
      covered_.push_back(anchor.hour);
    }
  }

  core::Result<std::string> make(const std::string& anchor_lines) {
    bytes_ = anchor_lines.size();
    STARLING_TRY(read_leaves());
    // After a change of cluster the masks are lost, and with them all that needs a value.
    summary_.compared = chain_.front().cluster == source_.cluster;
    if (summary_.compared) {
      STARLING_TRY(read_values());
    }
    auto lines = reports::evidence_line(summary_) + reports::evidence_line(head_) + anchor_lines;
    lines.reserve(lines.size() + bytes_);
    for (const auto& [position, item] : items_) lines += item.line;
    return lines;
  }

 private:
  struct Item {
    core::Bytes inner;  // At the hour. Empty: it was added later.
    std::string line{};
    bool has_value = false;
    bool is_judged = false;  // It was found changed, or unchanged up to the present.
  };

  bool may_go_on(std::size_t work) {
    return goes_on_ &= bytes_ <= request_.bytes_max && source_.may_go_on(work);
  }

  core::Result<void> check_size() {
    if (may_go_on(0)) return {};
    return core::fail(core::Errc::refused,
                      bytes_ <= request_.bytes_max
                          ? "this node is stopping"
                          : "the evidence would exceed " +
                                std::to_string(request_.bytes_max / 1024) +
                                " KiB; use a longer prefix, or pass --no-values");
  }

  // The items next to the range are shown, too: they prove that none is missing.
  core::Result<void> read_leaves() {
    RangeProof proof{hasher_, head_};
    // An item is added when the position of the next one is known.
    core::Bytes position;
    core::Bytes inner;
    bool is_beyond = false;
    const auto add_last = [&](core::BytesView next) {
      if (position.empty()) return;
      const bool is_shown =
          next >= range_.begin && !std::exchange(is_beyond, position >= range_.end);
      proof.add(position, inner, is_shown);
      if (is_shown) set_line(item_at(position, inner), hashed_item(position, inner));
    };
    LeafCursor cursor{*source_.store};
    for (; cursor.peek() != nullptr && may_go_on(1); cursor.pop()) {
      const auto& kept = *cursor.peek();
      if (range_.contains(kept.position)) compare_with_later_hours(kept);
      if (kept.inner_at(hour_).empty()) continue;
      add_last(kept.position);
      position = kept.position;
      inner = kept.inner_at(hour_);
      summary_.items += range_.contains(position);
    }
    add_last(core::keys_end);
    if (!cursor.status()) return cursor.status();
    if (!goes_on_ || proof.finish() == chain_.front().root) return check_size();
    return core::fail(
        core::Errc::refused,
        "this node has lost hashes for that hour, possibly because its store was damaged");
  }

  void compare_with_later_hours(const KeptItem& kept) {
    const auto next = std::ranges::upper_bound(kept.versions, hour_, {}, &KeptItem::Version::hour);
    if (next == kept.versions.end() || next->hour > covered_.back()) return;
    item_at(kept.position, kept.inner_at(hour_)).is_judged = true;
    note_change(kept.position, kept.inner_at(hour_), next->inner, next->hour);
  }

  // A value that has the right hash is the right value, whatever the history says of itself.
  core::Result<void> read_values() {
    const auto go_on = [this](std::size_t work) { return may_go_on(work); };
    const auto visit_past = [this](const history::LastingItem& one) {
      offer_value(one, identity::bytes_of(hasher_.inner(one)));
    };
    const auto visit_present = [this](const history::LastingItem& one) {
      const core::Bytes inner{identity::bytes_of(hasher_.inner(one))};
      offer_value(one, inner);
      const auto found = items_.find(one.position);
      if (found == items_.end()) return note_change(one.position, {}, inner);
      if (!std::exchange(found->second.is_judged, true))
        note_change(one.position, found->second.inner, inner);
    };
    STARLING_TRY(history::read_lasting(*source_.store, range_, std::nullopt, source_.node,
                                       {visit_present, go_on}));
    if (request_.has_values && summary_.with_value < summary_.items) {
      STARLING_TRY(
          history::read_lasting(*source_.store, range_, hour_, source_.node, {visit_past, go_on}));
    }
    for (const auto& [position, item] : items_) {
      if (!item.is_judged && range_.contains(position)) note_change(position, item.inner, {});
    }
    return check_size();
  }

  void offer_value(const history::LastingItem& one, core::BytesView inner) {
    const auto found = items_.find(one.position);
    if (!request_.has_values || found == items_.end() || found->second.inner != inner ||
        std::exchange(found->second.has_value, true))
      return;
    api::EvidenceItem shown{.name = evidence_name(name_at(one.position)),
                            .value = value_of(one),
                            .mask = core::to_hex(identity::bytes_of(hasher_.mask(one.position)))};
    if (const auto name = long_name_of(one); !name.empty()) shown.long_name = core::Bytes{name};
    set_line(found->second, shown);
    ++summary_.with_value;
  }

  void note_change(core::BytesView position, core::BytesView before, core::BytesView after,
                   std::optional<core::Cut> up_to = {}) {
    if (before == after) return;
    ++(before.empty() ? summary_.added : summary_.changed);
    if (!summary_.changes) summary_.changes.emplace();
    if (summary_.changes->size() == limits::changes_named_max) return;
    auto item = name_at(position);
    // The names of these elements are binary, and the summary is for people.
    if (item.type == crdt::Type::list || item.type == crdt::Type::stream)
      item.element = reports::element_label(item.type, item.element, {});
    const auto later = up_to ? std::ranges::lower_bound(covered_, *up_to) : covered_.end();
    api::EvidenceChange change{.type = before.empty()  ? "added"
                                       : after.empty() ? "removed"
                                                       : "changed",
                               .name = evidence_name(item),
                               .after_ms = std::prev(later)->second * 1000};
    if (up_to) change.up_to_ms = up_to->second * 1000;
    summary_.changes->push_back(std::move(change));
  }

  Item& item_at(const core::Bytes& position, core::BytesView inner) {
    const auto [found, is_new] = items_.try_emplace(position, Item{core::Bytes{inner}});
    if (is_new && inner.empty()) bytes_ += sizeof *found + position.size();  // It gets no line.
    return found->second;
  }

  void set_line(Item& item, const api::EvidenceItem& shown) {
    bytes_ -= item.line.size();
    item.line = reports::evidence_line(shown);
    bytes_ += item.line.size();
  }

  const Source& source_;
  const policy::AnchorRequest& request_;
  const std::span<const Anchor> chain_;
  const core::Cut hour_ = chain_.front().hour;
  const core::Range range_ = core::range_of_prefix(request_.prefix, request_.database);
  std::vector<core::Cut> covered_;  // The hours of the chain, as long as they have the range.
  LeafHasher hasher_{source_.secret};
  api::EvidenceHead head_{.database = request_.database, .prefix = request_.prefix};
  api::EvidenceSummary summary_{.hour_ms = hour_.second * 1000};
  std::map<core::Bytes, Item> items_;  // By position.
  std::size_t bytes_ = 0;
  bool goes_on_ = true;
};

// Only the ends of the chain need signatures. The other witnesses with this root follow.
core::Result<std::string> lines_of_anchors(const ports::Store& store,
                                           std::span<const Anchor> chain) {
  std::string lines;
  for (const auto& anchor : chain) {
    std::optional shown = api::SignedAnchor{.text = anchor.text()};
    if (&anchor == &chain.front() || &anchor == &chain.back())
      shown = find_signed(store, anchor.hour, anchor.witness, hash_text(anchor.text()));
    if (!shown) return core::fail(core::Errc::refused, "this node no longer has that anchor");
    lines += reports::evidence_line(*shown);
  }
  auto hours = STARLING_TRY(read_hours(*store.snapshot()));
  const auto& own = chain.front();
  for (const auto& [witness, said] : hours[own.hour].witnesses) {
    if (witness == own.witness || !said.agrees_with({own.items, own.root, {}})) continue;
    auto other = find_signed(store, own.hour, witness, said.anchor);
    const auto anchor = other ? Anchor::parse(other->text) : std::nullopt;
    if (!anchor || anchor->excluded != own.excluded || anchor->prefixes != own.prefixes) continue;
    other->type = api::EvidenceLine::confirmation;
    lines += reports::evidence_line(*other);
  }
  return lines;
}

}

core::Result<std::string> make_evidence(const Source& source, const ports::Store& documents,
                                        const policy::AnchorRequest& request,
                                        std::uint64_t hour_seconds) {
  const auto refuse = [](const char* why) { return core::fail(core::Errc::refused, why); };
  const auto own = STARLING_TRY(read_own_anchors(*source.store));
  if (own.empty()) return refuse("this node has not signed any anchors");
  const auto at = request.at.value_or(own.back().hour);
  const auto later = std::ranges::upper_bound(own, at, {}, &Anchor::hour);
  if (later == own.begin() ||
      std::prev(later)->hour.second / hour_seconds != at.second / hour_seconds)
    return refuse("this node has no anchor for that hour");
  const auto first = std::prev(later);
  if (!first->covers(request.database, request.prefix))
    return refuse(
        "these keys are outside the prefixes of that anchor, or their database has a maximum TTL");

  const std::span chain{first, std::find_if(first, own.end(), [&](const Anchor& one) {
                          return one.cluster != first->cluster;
                        })};
  const auto anchor_lines = STARLING_TRY(lines_of_anchors(documents, chain));
  return EvidenceMaker{source, request, chain}.make(anchor_lines);
}

}
