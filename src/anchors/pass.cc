#include "anchors/pass.h"

#include <map>
#include <set>

#include "anchors/leaf.h"
#include "anchors/limits.h"
#include "anchors/table.h"
#include "core/hex.h"
#include "history/query_check.h"
#include "identity/signed_text.h"

namespace starling::anchors {
namespace {

using policy::Anchor;

// Compares the items of a new hour with the table, and writes the differences. On its way it
// removes the versions that no anchor needs.
class LeafWriter {
 public:
  LeafWriter(const Source& source, const Witness& witness, const std::vector<Anchor>& earlier,
             core::Cut hour)
      : source_{source}, witness_{witness}, earlier_{earlier}, hour_{hour} {}

  // In the order of positions. False: the pass has failed, and status() says why.
  bool add(const core::Bytes& position, core::BytesView inner) {
    end_items_before(position);
    auto* const kept = cursor_.peek();
    if (kept != nullptr && kept->position == position) {
      update(*kept, inner);
      cursor_.pop();
    } else {
      write(leaf_change(position, hour_, core::Bytes{inner}));
    }
    return status().has_value();
  }

  core::Result<void> commit(core::Bytes signed_anchor) {
    end_items_before(core::keys_end);
    drop_oldest_anchors();
    if (!status()) return status();
    batch_.tables.push_back(anchor_change(hour_, std::move(signed_anchor)));
    STARLING_TRY(witness_.store.write_blocking(batch_));
    return witness_.store.sync();
  }

  const core::Result<void>& status() const { return status_ ? cursor_.status() : status_; }

 private:
  void end_items_before(core::BytesView position) {
    for (; status_ && cursor_.peek() != nullptr && cursor_.peek()->position < position;
         cursor_.pop()) {
      update(*cursor_.peek(), {});
      if (status_ && !source_.may_go_on(1))
        status_ = core::fail(core::Errc::refused, "it was interrupted");
    }
  }

  void update(KeptItem& item, core::BytesView inner) {
    auto& [position, versions] = item;
    // These are left from a pass that has not ended with an anchor.
    while (!versions.empty() && (earlier_.empty() || versions.back().hour > earlier_.back().hour)) {
      write(leaf_change(position, versions.back().hour, std::nullopt));
      versions.pop_back();
    }
    if (item.inner_at(hour_) != inner) {
      versions.push_back({hour_, core::Bytes{inner}});
      write(leaf_change(position, hour_, core::Bytes{inner}));
    }
    for (std::size_t at = 0; at < versions.size(); ++at) {
      // A mark that the item is gone is needed as long as the version before it.
      const auto successor = versions[at].inner.empty() ? at : at + 1;
      if (successor == versions.size()) break;
      const auto end = versions[successor].hour;
      if (end <= earlier_.front().hour) {
        write(leaf_change(position, versions[at].hour, std::nullopt));
      } else {
        replaced_bytes_[end] += position.size() + sizeof(core::Cut) + versions[at].inner.size();
      }
    }
  }

  // The next pass removes their leaves.
  void drop_oldest_anchors() {
    auto dropped = earlier_.size();
    auto bytes = replaced_bytes_[hour_];
    while (dropped > 0 && bytes <= witness_.replaced_bytes_max &&
           earlier_.size() - dropped + 1 < policy::anchored_hours_max)
      bytes += replaced_bytes_[earlier_[--dropped].hour];
    // In the batch of the new anchor, so that the chain never loses its end.
    for (std::size_t at = 0; at < dropped; ++at)
      batch_.tables.push_back(anchor_change(earlier_[at].hour, std::nullopt));
  }

  void write(ports::TableChange change) {
    if (!status_) return;
    batch_.bytes += change.key.size() + sizeof(Digest);
    batch_.tables.push_back(std::move(change));
    if (batch_.bytes >= limits::chunk_bytes)
      status_ = witness_.store.write_blocking(std::exchange(batch_, {}));
  }

  const Source& source_;
  const Witness& witness_;
  const std::vector<Anchor>& earlier_;
  const core::Cut hour_;
  LeafCursor cursor_{*source_.store};
  std::map<core::Cut, std::uint64_t> replaced_bytes_;  // By the first hour that does not need them.
  ports::Batch batch_;
  core::Result<void> status_;
};

std::uint64_t databases_without_history(const history::Ledger& ledger, core::Cut hour) {
  return ledger.excluded | (hour < ledger.readmitted_at ? ledger.readmitted : 0);
}

// In key order, and without overlaps.
std::vector<core::Range> ranges_of(const Anchor& anchor) {
  std::vector<core::Range> ranges;
  for (core::Space database = 0; database < core::databases; ++database) {
    for (const auto& prefix : std::set(anchor.prefixes.begin(), anchor.prefixes.end())) {
      auto range = core::range_of_prefix(prefix, database);
      if (anchor.covers(database, prefix) && (ranges.empty() || ranges.back().end <= range.begin))
        ranges.push_back(std::move(range));
    }
  }
  return ranges;
}

core::Result<void> check_ledger(const history::Circumstances& node, const core::Range& range,
                                core::Cut hour) {
  using enum history::QueryError::Kind;
  const auto query_error = history::check_query({history::Query::Kind::state, range, {hour}}, node,
                                                node.ledger.reach({}, core::cut_of(node.now)));
  if (!query_error) return {};
  return core::fail(core::Errc::refused, query_error->kind == gap
                                             ? "it did not receive every write from that period"
                                             : "its history does not include that point in time");
}

// A node that has run with its clock ahead gets a new id and key. The hours that its former key has
// signed too early are removed, or they would stop the witness until their time.
core::Result<std::vector<Anchor>> chain_to_continue(const Source& source, const Witness& witness) {
  auto own = STARLING_TRY(read_own_anchors(*source.store));
  const auto is_premature = [&](const Anchor& one) {
    return one.hour > core::cut_of(source.node.now) &&
           one.witness != core::to_hex(witness.key.hash());
  };
  ports::Batch batch;
  for (; !own.empty() && is_premature(own.back()); own.pop_back())
    batch.tables.push_back(anchor_change(own.back().hour, std::nullopt));
  if (batch.is_empty()) return own;
  STARLING_TRY(witness.store.write_blocking(batch));
  return own;
}

// `writer` may be null.
core::Result<Anchor> run_pass(const Source& source, core::Cut hour,
                              const std::vector<std::string>& prefixes, LeafWriter* writer) {
  Anchor anchor{.cluster = source.cluster,
                .hour = hour,
                .prefixes = prefixes,
                .excluded = databases_without_history(source.node.ledger, hour)};
  // An erasure just after the hour must not cost the anchor, nor hide an item from it.
  auto node = source.node;
  node.erasures.clear();
  LeafHasher hasher{source.secret};
  auto tree = hasher.make_tree();
  bool goes_on = true;
  const auto take = [&](const history::LastingItem& item) {
    const auto inner = hasher.inner(item);
    tree.add(hasher.leaf(item.position, identity::bytes_of(inner)));
    if (writer != nullptr) goes_on &= writer->add(item.position, identity::bytes_of(inner));
  };
  const auto may_go_on = [&](std::size_t work) { return goes_on &= source.may_go_on(work); };
  for (const auto& range : ranges_of(anchor)) {
    STARLING_TRY(check_ledger(source.node, range, hour));
    const auto is_whole =
        STARLING_TRY(history::read_lasting(*source.store, range, hour, node, {take, may_go_on}));
    if (!goes_on) return core::fail(core::Errc::refused, "it was interrupted");
    if (!is_whole)
      return core::fail(core::Errc::refused, "its history is missing some values from that period");
  }
  anchor.items = tree.size();
  anchor.root = core::to_hex(identity::bytes_of(tree.root()));
  return anchor;
}

}

core::Result<Anchor> compute_anchor(const Source& source, core::Cut hour,
                                    const std::vector<std::string>& prefixes) {
  return run_pass(source, hour, prefixes, nullptr);
}

core::Result<Anchor> sign_anchor(const Source& source, core::Cut hour,
                                 const std::vector<std::string>& prefixes, const Witness& witness) {
  const auto earlier = STARLING_TRY(chain_to_continue(source, witness));
  if (!earlier.empty() && earlier.back().hour == hour) return earlier.back();
  if (!earlier.empty() && earlier.back().hour > hour)
    return core::fail(core::Errc::refused, "it has already signed a later hour");

  LeafWriter writer{source, witness, earlier, hour};
  auto anchor = run_pass(source, hour, prefixes, &writer);
  if (!writer.status()) return std::unexpected(writer.status().error());
  if (!anchor) return anchor;
  anchor->witness = core::to_hex(witness.key.hash());
  if (!earlier.empty()) anchor->previous = hash_text(earlier.back().text());
  auto signed_text = identity::sign_text(witness.key, anchor->text(), anchor_use);
  if (!signed_text) return core::fail(core::Errc::refused, signed_text.error().detail);
  STARLING_TRY(writer.commit(*std::move(signed_text)));
  return anchor;
}

core::Result<bool> drop_expired_anchors(const Source& source, core::Cut oldest,
                                        ports::Store& store) {
  const auto own = STARLING_TRY(read_own_anchors(*source.store));
  if (!own.empty() && own.back().hour >= oldest) return false;

  // The anchors go first, so the leaves that a crash spares belong to no hour.
  ports::Batch batch;
  for (const auto& anchor : own) batch.tables.push_back(anchor_change(anchor.hour, std::nullopt));
  LeafCursor cursor{*source.store};
  for (; cursor.peek() != nullptr; cursor.pop()) {
    if (!source.may_go_on(1)) return false;
    const auto& [position, versions] = *cursor.peek();
    for (const auto& version : versions)
      batch.tables.push_back(leaf_change(position, version.hour, std::nullopt));
    batch.bytes += versions.size() * (position.size() + sizeof(core::Cut));
    if (batch.bytes < limits::chunk_bytes) continue;
    STARLING_TRY(store.write_blocking(std::exchange(batch, {})));
  }
  STARLING_TRY(cursor.status());
  if (!batch.is_empty()) STARLING_TRY(store.write_blocking(batch));
  return true;
}

}
