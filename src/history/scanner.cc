#include "history/scanner.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/assert.h"
#include "crdt/stub.h"
#include "history/limits.h"

namespace starling::history {
namespace {

constexpr ports::ListOptions scan_options{ports::Want::values, limits::listing_records,
                                          limits::page_bytes};

// The length of the base record with which a position begins; its own length if it is shorter.
std::size_t base_bytes_of(core::BytesView position) {
  const auto end = position.find(core::BytesView{"\0\1", 2}, 1);
  return end == core::BytesView::npos ? position.size() : std::min(end + 3, position.size());
}

// The smallest key of a sibling whose position is not below this one.
core::Bytes sibling_bound(core::BytesView position) {
  const auto base = position.substr(0, base_bytes_of(position));
  const auto rest = position.substr(base.size());
  auto key = static_cast<char>(core::first_space + core::siblings) + core::Bytes{base};
  if (rest.starts_with(ports::sibling_tag)) return key.append(rest.substr(1));
  return rest < core::BytesView{&ports::sibling_tag, 1} ? key : core::end_of_prefix(key);
}

// The element to which this key belongs; empty if it belongs to the string.
core::BytesView element_of(core::BytesView key) {
  if (!core::is_element(key)) return {};
  const auto split = core::split_element(key);
  return split.kind == core::Kind::ttl || split.kind == core::Kind::number ? core::BytesView{}
                                                                           : split.element;
}

std::vector<VersionChain>& chains_for(Item& item, core::BytesView key) {
  if (!core::is_element(key)) return item.siblings;
  return core::is_share(key) ? item.shares : item.ttls;
}

// See limits::item_bytes_max.
std::size_t weight_of(const VersionChain& chain) {
  std::size_t bytes = sizeof chain + chain.key.size() + chain.missed.size() * sizeof(core::Stamp);
  std::size_t largest = 0;
  for (const auto& one : chain.versions) {
    bytes += sizeof one + one.value.size();
    largest = std::max(largest, one.value.size());
  }
  return bytes - std::min(bytes, largest > limits::page_bytes ? 3 * largest : 0);
}

bool is_purged_ttl(const ports::Row& row) {
  return row.ending == ports::Ending::removed && core::is_ttl_record(row.key) &&
         row.record.head.is_expired(row.end.ms());
}

// A command has extended or removed the TTL, but arrived after its purge. The versions then show
// data as live that this node has removed.
bool was_extended_too_late(const VersionChain& chain, const ports::Row& purged) {
  return std::ranges::any_of(chain.versions, [&](const Version& one) {
    const auto& head = one.head;
    return head.stamp > purged.record.head.stamp && head.stamp.hlc < purged.end &&
           head.kind != core::ChangeKind::creation && !head.is_expired(purged.end.ms());
  });
}

}

core::Hlc rows_hidden_up_to(const Query& query, const Circumstances& node) {
  const auto oldest_ms = node.now.ms() - std::min(node.now.ms(), 1000 * limits::age_seconds_max);
  return std::max({core::end_of(query.selection.since), node.ledger.void_up_to,
                   core::end_of(node.ledger.first_cut_of(core::space_of(query.range.begin))),
                   core::Hlc::from_ms(oldest_ms)});
}

void Scanner::seek(const core::Range& positions) {
  streams_.fill({.covered_end = positions.begin});
  first_ = nullptr;
  end_ = positions.end;
}

core::BytesView Scanner::position() { return peek() ? peek()->position : core::BytesView{}; }

core::BytesView Scanner::base() { return position().substr(0, base_bytes_of(position())); }

// A stream is listed only as far as those before it. Otherwise each page would walk over all that
// a large delete has left in the store.
Scanner::Entry* Scanner::peek() {
  while (first_ == nullptr) {
    const auto first = std::ranges::min_element(streams_, {}, &Stream::position);
    if (error_ || first->position() >= end_) return nullptr;
    if (first->next < first->entries.size()) {
      first_ = &*first;
      break;
    }
    first->entries.clear();
    first->next = 0;
    if (first == streams_.begin()) {
      list_rows(*first);
    } else {
      const auto shortest =
          std::ranges::min_element(streams_.begin(), first, {}, &Stream::covered_end);
      list_records(static_cast<Source>(first - streams_.begin()), shortest->covered_end);
    }
  }
  STARLING_ASSERT(first_->next < first_->entries.size());
  return &first_->entries[first_->next];
}

void Scanner::list_rows(Stream& stream) {
  auto listing =
      store_.list_rows({stream.covered_end, end_}, rows_hidden_up_to(query_, node_), scan_options);
  if (!listing) return void(error_ = listing.error());
  std::ranges::transform(dropped_, listing->dropped, dropped_.begin(), std::ranges::max);
  stream.covered_end = std::move(listing->covered_end);
  stream.entries.reserve(listing->rows.size());
  for (auto& row : listing->rows) {
    if (row.end <= erased_at(node_.erasures, core::key_for_users(row.key))) continue;
    stream.entries.push_back({ports::position_of(row.key), std::move(row)});
  }
}

void Scanner::list_records(Source source, const core::Bytes& end) {
  auto& stream = streams_[std::to_underlying(source)];
  STARLING_ASSERT(stream.entries.empty());
  core::Range range{std::exchange(stream.covered_end, end), end};
  if (source == Source::elements) range = core::elements_of(range);
  if (source == Source::siblings) range = {sibling_bound(range.begin), sibling_bound(range.end)};
  if (range.is_empty()) return;
  auto listing = store_.list(range, scan_options);
  if (!listing) return void(error_ = listing.error());

  stream.entries.reserve(listing->records.size());
  for (auto& [key, record, bytes] : listing->records) {
    stream.entries.push_back({ports::position_of(key), {std::move(key), std::move(record)}});
  }
  for (auto& key : listing->corrupt) {
    if (core::is_encoded_key(key))
      stream.entries.push_back(
          {ports::position_of(key), {std::move(key), {}, 0, ports::Ending::damaged}});
  }
  if (!listing->corrupt.empty()) std::ranges::sort(stream.entries, {}, &Entry::position);
  if (listing->covered.end < range.end && !stream.entries.empty())
    stream.covered_end = stream.entries.back().position + '\0';
}

void Scanner::read_into(KeyPart& part) {
  const auto* const first = peek();
  STARLING_ASSERT(first != nullptr);
  const auto& base_key = part.string.value.key;
  const core::Bytes element{element_of(first->row.key)};
  auto& item = element.empty() ? part.string : part.elements.emplace_back(VersionChain{element});
  std::size_t weight = 0;
  while (position().starts_with(base_key) && element_of(peek()->row.key) == element) {
    if (peek()->row.key == item.value.key) {
      read_chain(item, item.value);
      continue;
    }
    VersionChain chain{peek()->row.key};
    read_chain(item, chain);
    if (chain.versions.empty()) continue;
    weight += weight_of(chain);
    item.is_damaged |= weight > limits::item_bytes_max;
    if (!item.is_damaged) chains_for(item, chain.key).push_back(std::move(chain));
  }
  // The context of a base record also names elements, which may have come after it.
  std::erase_if(part.string.value.missed, [&](const core::Stamp& write) {
    return !element.empty() &&
           item.value.last([&](const Version& one) { return one.head.stamp == write; }) != nullptr;
  });
  const auto since = core::end_of(query_.selection.since);
  item.is_damaged |= item.newest.hlc > since && erased_at(node_.erasures, base_key) > since;
}

void Scanner::read_chain(Item& item, VersionChain& chain) {
  std::size_t added = 0;
  std::optional<ports::Row> purged_ttl;
  for (std::size_t allowed = limits::page_bytes;
       peek() != nullptr && peek()->row.key == chain.key;) {
    auto row = std::move(peek()->row);
    ++std::exchange(first_, nullptr)->next;
    ++versions_read_;
    bytes_read_ += row.key.size() + row.record.value.size();
    added += 2 * sizeof(Version) + row.record.value.size();
    if (is_purged_ttl(row)) purged_ttl = row;
    add(item, chain, std::move(row));
    if (added < allowed) continue;
    chain.tidy();
    downsample(chain);
    if (weight_of(chain) > limits::item_bytes_max) {
      item.is_damaged = true;
      chain = {chain.key};
    }
    added = 0;
    allowed = std::max(limits::page_bytes, weight_of(chain) / 2);
  }
  chain.tidy();
  item.is_damaged |= purged_ttl && was_extended_too_late(chain, *purged_ttl);
}

void Scanner::add(Item& item, VersionChain& chain, ports::Row row) const {
  using enum ports::Ending;
  using From = Version::Source;
  const auto& selection = query_.selection;
  const auto last_cut = query_.kind == Query::Kind::state     ? selection.since
                        : query_.kind == Query::Kind::changes ? selection.until
                                                              : Ledger::never;
  const auto push = [&](core::Record record, From source) {
    const auto& head = record.head;
    item.newest = std::max(item.newest, head.made());
    item.is_selected |= selection.has(head.stamp) || selection.has(head.amended);
    const bool is_stub = source >= From::row && crdt::is_stub(chain.key, record);
    const auto ending = source == From::row ? std::optional{row.ending} : std::nullopt;
    if (head.stamp.hlc <= core::end_of(last_cut))
      chain.versions.push_back({std::move(record), source, is_stub, ending});
  };
  const bool is_present = row.end == core::Hlc{};
  const bool is_whole = !is_present && row.ending < trace && !row.record.is_bare &&
                        !crdt::is_stub(row.key, row.record);
  if (row.ending == damaged || (is_whole && core::is_element(row.key) &&
                                !crdt::is_well_formed(core::split_element(row.key), row.record))) {
    item.is_damaged = true;
  } else if (row.ending == missed) {
    chain.missed.push_back(row.record.head.stamp);
  } else {
    // The rest has room for the generation and the name of an element.
    constexpr auto shown_bytes = limits::preview_bytes + ports::shared_value_bytes_min;
    if (query_.kind == Query::Kind::changes && row.record.value.size() > shown_bytes &&
        item.type() != crdt::Type::set && item.type() != crdt::Type::zset &&
        &chain == &item.value) {
      row.record.value = row.record.value.substr(0, shown_bytes);
    }
    push(std::move(row.record), is_present            ? From::present
                                : row.ending == trace ? From::successor
                                                      : From::row);
  }
  if (row.successor.stamp.origin)
    push({row.successor}, row.ending == with_key ? From::floor : From::successor);
}

// Keeps the first and the last of each run of versions that the query treats alike.
void Scanner::downsample(VersionChain& chain) const {
  auto& versions = chain.versions;
  const auto selection = query_.widened();
  const bool is_share = core::is_share(chain.key);
  const bool is_ttl = core::is_ttl_record(chain.key);
  // Under a conflict rule, the last write of each member counts.
  const bool is_ruled =
      std::ranges::any_of(versions, [](const Version& one) { return core::is_ruled(one); });
  const auto class_of = [&](const Version& one) {
    const auto& made = one.head.made();
    return std::tuple{
        made.hlc > core::end_of(selection.since),
        made.hlc > core::end_of(selection.until),
        selection.has(made),
        selection.has(one.head.stamp),
        is_ttl && one.head.tombstone,
        is_ttl && one.head.kind != core::ChangeKind::write,
        is_ruled ? one.head.stamp.origin : core::NodeId{},
        is_share ? one.head.stamp : core::Stamp{},
        is_share && one.has_value() ? share_in(chain, one).taken.last() : core::Hlc{}};
  };
  // An undo does not look below the last write that stays.
  const bool has_writes = !is_share && !is_ttl && !is_ruled;
  const auto stays =
      has_writes
          ? stamp_of(chain.last([&](const Version& one) { return !selection.has(one.head.stamp); }))
          : core::Stamp{};

  std::vector<Version> needed;
  auto newest = query_.kind == Query::Kind::changes ? limits::changes_max + 2 : 0;
  std::optional<decltype(class_of(versions[0]))> later;
  for (auto at = versions.size(); at-- > 0;) {
    auto& one = versions[at];
    const auto own = class_of(one);
    const bool is_last = std::exchange(later, own) != own;
    const bool is_first = at == 0 || class_of(versions[at - 1]) != own;
    const bool is_old = one.head.made().hlc <= core::end_of(selection.since);
    const bool is_newest = newest > 0 && one.head.made().hlc <= core::end_of(selection.until);
    if (is_newest) --newest;
    const bool bounds_run =
        query_.kind == Query::Kind::undo && (is_first || is_last) && one.head.stamp >= stays;
    if (is_newest || bounds_run || (is_old && is_last) || one.source == Version::Source::present)
      needed.push_back(std::move(one));
  }
  std::ranges::reverse(needed);
  versions = std::move(needed);
}

}
