#include "replica/write/collection.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <limits>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "replica/limits.h"
#include "replica/write/transaction.h"
#include "stability/replacement.h"

namespace starling::replica {

using core::Direction;
using core::Kind;
using crdt::Reading;
using crdt::Row;
using crdt::Type;

ScoreRange ScoreRange::all() {
  constexpr auto infinity = std::numeric_limits<double>::infinity();
  return {{-infinity}, {infinity, std::nullopt, true}};
}

Collection::Collection(Storage& storage, Clock& clock, LocalWriter& writer,
                       Transaction& transaction, core::BytesView base, OpenKey::Buffers& spare)
    : open_{storage, clock, writer, transaction, base, spare} {}

// ---- reading ------------------------------------------------------------------------------------

KeyState Collection::state() {
  const auto fields = open_.size_of(Type::hash);
  // If hosts have given the key several types, the one that comes last in crdt::Type hides the
  // others. A hash whose fields have all expired does not take part.
  auto type = entry_.winning_type(fields > 0);
  if (type == Type::none && open_.base() && open_.base()->is_live(now_ms_)) type = Type::string;
  if (type == Type::none) return {};
  std::uint64_t size = 0;
  if (type != Type::string) size = type == Type::hash ? fields : open_.size_of(type);
  const auto longest = generations_.longest_generation(type);
  return {type, longest ? longest->end_ms : 0, size};
}

std::uint64_t Collection::version() {
  const auto [type, expiry_ms, size] = state();
  if (type == Type::none) return 0;
  return entry_.changes + entry_.of(type).newest.hlc.value + (size << 32) + 1;
}

std::optional<Collection::Arrival> Collection::arrival() {
  const auto type = state().type;
  if (type <= Type::string || type == Type::stream) return std::nullopt;
  const auto newest = entry_.of(type).newest;
  const auto frontier = open_.storage().stability.frontier_of(newest.origin);
  if (!frontier) return std::nullopt;  // The writer is no member, so nothing more will arrive.
  if (newest.origin == open_.storage().options.id) return std::nullopt;
  const auto held = std::max(core::end_of(*frontier), open_.storage().stability.completeness());
  if (newest.hlc <= held) return std::nullopt;  // We hold all of its writes up to that one.
  // A replacement's base record is made after its last element, and arrives after it.
  if (open_.base() && newest <= open_.base()->made()) return std::nullopt;
  const auto age_of = [this](core::Hlc then) {
    return std::chrono::milliseconds{now_ms_ - std::min(now_ms_, then.ms())};
  };
  // A key that was replaced lately is likely to be replaced again. Its reader waits until the
  // frontier has passed its first look. Most keys are never replaced, and must not depend on that.
  constexpr std::chrono::seconds lag_usual{1};
  constexpr std::chrono::seconds lag_max{10};
  // The frontier of a writer that is down stands still, and nothing more will arrive.
  constexpr std::chrono::seconds lag_max_if_replaced{60};
  const bool was_replaced = open_.base() && stability::is_replacement(key_, *open_.base());
  if (age_of(newest.hlc) > (was_replaced ? lag_max_if_replaced : lag_max)) return std::nullopt;
  const auto compared =
      std::max(held, core::end_of(open_.storage().stability.compared_of(newest.origin)));
  return Arrival{entry_.floor.hlc, was_replaced ? age_of(compared) + lag_usual : lag_usual};
}

// `name` and `text` receive what does not stand in a record as it reads.
Element Collection::element_of(const core::ElementKey& key, const Reading& reading,
                               core::Bytes& name, core::Bytes& text) {
  Element element{reading.long_name.empty() ? key.escaped : reading.long_name,
                  {},
                  reading.score,
                  reading.expiry_ms};
  if (reading.long_name.empty() && key.escaped.contains('\0')) {
    element.name = name = core::unescape(key.escaped);
  }
  if (key.kind == Kind::scored) return element;
  auto sum = reading.gain ? crdt::sum_of(reading.payload, *reading.gain) : std::nullopt;
  element.value = sum ? text = *std::move(sum) : reading.payload.value_or(core::BytesView{});
  return element;
}

std::optional<Element> Collection::find(Type type, core::BytesView name) {
  if (!transaction_.spend(name.size() / limits::bytes_per_work)) return std::nullopt;
  if (entry_.of(type).count == 0) return std::nullopt;
  const auto key = crdt::element_key(key_, crdt::kind_of(type), name);
  const auto reading = open_.read(key);
  if (!reading.is_live) return std::nullopt;
  core::Bytes unused;
  auto element = element_of(core::split_element(key, key_.size()), reading, unused, text_);
  element.name = name;
  return element;
}

void Collection::each(Type type, core::BytesView from, std::uint64_t skip, Visit visit) {
  if (entry_.of(type).count == 0) return;
  // Dead records stay for the whole tombstone window. A call scans past a few. If there are many,
  // it waits for a sweep that builds the name index or reaps the expired fields.
  if (open_.needs_name_index() || open_.has_many_expired())
    return transaction_.wait_for_count(key_);
  const auto kind = crdt::kind_of(type);
  auto range = core::range_beginning(core::begin_of_elements(key_, kind));
  if (!from.empty()) range.begin = core::encode_element(key_, kind, from);
  if (entry_.indexes.has_names) return each_by_name(range, skip, visit);
  core::Bytes name;
  core::Bytes text;
  open_.each_reading(range, skip, open_.is_listed(),
                     [&](const core::ElementKey& key, const Reading& reading) {
                       return !reading.is_live || visit(element_of(key, reading, name, text));
                     });
}

// Reads the elements that the name index has in `range`, one by one.
void Collection::each_by_name(const core::Range& range, std::uint64_t skip, Visit visit) {
  STARLING_ASSERT(entry_.indexes.has_names);
  const auto prefix = core::begin_of_elements(key_);
  const auto index_bytes = crdt::name_index_key(key_, entry_.indexes.epoch, prefix).size();
  const core::Range names{crdt::name_index_key(key_, entry_.indexes.epoch, range.begin),
                          crdt::name_index_key(key_, entry_.indexes.epoch, range.end)};
  ReadAhead ahead{.left = limits::dead_shares_max, .growth = 2};
  transaction_.each(names, Direction::forwards, skip, [&](const Row& row) {
    const auto record_key = core::Bytes{prefix}.append(row.key.substr(index_bytes));
    const auto reading = open_.read(record_key);
    if (!reading.is_live) return visit_indexed({}, ahead, visit);
    core::Bytes name;
    core::Bytes text;
    auto element = element_of(core::split_element(record_key, key_.size()), reading, name, text);
    element.name = name = core::Bytes{element.name};
    return visit_indexed(element, ahead, visit);
  });
}

// Visits an element that an index has named; the caller owns the name. False: the walk ends.
bool Collection::visit_indexed(const std::optional<Element>& found, ReadAhead& ahead, Visit visit) {
  // This attempt will be retried. Go on for a few rows, so that the next one finds them in memory.
  if (transaction_.has_cache_misses()) return --ahead.left > 0;
  ahead.left += ahead.growth;
  // The visit may read other records into the same memory.
  return !found || visit({found->name, core::Bytes{found->value}, found->score, found->expiry_ms});
}

core::Range Collection::range_of(const ScoreRange& range) const {
  const auto begin = open_.begin_of_index(Kind::scored);
  const auto key_of = [&](const ScoreBound& bound) {
    const auto rank = crdt::rank_of_score(bound.score);
    if (!bound.name) return crdt::index_key(begin, rank + (bound.is_behind ? 1 : 0));
    auto key = crdt::index_key(begin, rank, crdt::sub_key_of(*bound.name));
    return bound.is_behind ? key + '\0' : key;
  };
  return {key_of(range.begin), key_of(range.end)};
}

void Collection::each_by_score(const ScoreRange& range, Direction direction, std::uint64_t skip,
                               Visit visit) {
  if (entry_.of(Type::zset).count == 0) return;
  const auto begin = open_.begin_of_index(Kind::scored);
  transaction_.each(range_of(range), direction, skip, [&](const Row& row) {
    const auto [rank, name] = crdt::split_index_entry(begin, row);
    return visit({.name = name, .score = crdt::score_of_rank(rank)});
  });
}

std::uint64_t Collection::count(const ScoreRange& range) {
  return entry_.of(Type::zset).count == 0 ? 0 : transaction_.count(range_of(range));
}

std::optional<crdt::Decimal> Collection::gain() {
  if (entry_.of(Type::string).count == 0) return std::nullopt;
  // The metadata keeps a counter's sums, so no share is read.
  crdt::Decimal sum;
  for (const auto& one : entry_.counts.generations) sum = sum + one.gain;
  return sum;
}

// ---- changes of this node -----------------------------------------------------------------------

core::Generation Collection::generation_to_write(Type type) {
  // This call has deleted the key while it was absent. Now that it adds data, the delete counts.
  if (transaction_.has_deferred_delete(key_)) replace({{.tombstone = true}});
  // A hash whose fields have all expired is absent, so the write must not inherit its TTL.
  if (!generations_.is_resumed() && entry_.counts.expiring > 0 && state().type == Type::none) {
    entry_.note_hidden(entry_.counts.last_expiry_ms, now_ms_);
    entry_.count_nothing();
  }
  return generations_.choose(type);
}

// Returns whether the element was live before.
bool Collection::write_element(core::BytesView element, core::Record record, core::Hlc generation) {
  // The write may replace a dead record that the sweep would have journaled.
  if (entry_.sweep.is_removing()) journal_if_dead(element);
  return open_.change_element(element, no_generation, [&](const Reading&) {
    // A write or delete replaces the increments that this node has seen, and no others.
    if (entry_.has_shares && entry_.has_element_shares && !shares_.are_kept())
      shares_.reset_element(element);
    // The TTL records of former values now matter only to increments that are in transit.
    if (entry_.has_element_shares && core::split_element(element, key_.size()).kind == Kind::field)
      generations_.retire_ttl_records(crdt::range_of_element(element));
    entry_.has_elements |= !record.head.tombstone;
    transaction_.write(element, std::move(record), std::max(open_.stamps_above(), generation));
  });
}

bool Collection::put(Type type, const Element& element) {
  const auto generation = generation_to_write(type);
  core::Record record{
      {.expiry_ms = crdt::earlier_end(element.expiry_ms, generation.deadline_ms)},
      crdt::element_value(generation, element.name,
                          type == Type::zset ? crdt::encode_score(element.score) : element.value)};
  return !write_element(crdt::element_key(key_, crdt::kind_of(type), element.name),
                        std::move(record), generation.id.hlc);
}

core::Stamp Collection::new_stamp(const core::Generation& generation) {
  return transaction_.stamp_above(std::max(open_.stamps_above(), generation.id.hlc));
}

// The name contains `now`, which is from new_stamp().
void Collection::put_new(Type type, const Element& element, const core::Generation& generation,
                         const core::Stamp& now) {
  STARLING_ASSERT(type == Type::list || type == Type::stream);
  const auto key = crdt::element_key(key_, crdt::kind_of(type), element.name);
  if (!transaction_.pin_unused(key)) return;
  open_.change_element(key, no_generation, [&](const Reading&) {
    entry_.has_elements = true;
    transaction_.write_stamped(key, {{.stamp = now, .expiry_ms = generation.deadline_ms},
                                     crdt::element_value(generation, {}, element.value)});
  });
}

// Whether removing one element would empty the key, and reveal a value of another type that has not
// been withdrawn yet.
bool Collection::would_reveal_hidden(Type type) {
  if (!entry_.may_hide_writes() || open_.size_of(type) != 1) return false;
  if (entry_.has_two_types()) return true;
  const auto is_live = [this](const auto& one) { return one.second->record.head.is_live(now_ms_); };
  return std::ranges::any_of(transaction_.siblings_of(key_, ports::Want::heads), is_live);
}

bool Collection::erase(Type type, core::BytesView name) {
  if (!find(type, name)) return false;
  // Deleting the whole key ends the hidden value too. In a list or stream, however, that would also
  // end the jobs that are in transit.
  const bool is_queue = type >= Type::list;
  if (!is_queue && would_reveal_hidden(type)) {
    replace({{.tombstone = true}});
    return true;
  }
  write_element(crdt::element_key(key_, crdt::kind_of(type), name), {{.tombstone = true}}, {});
  return true;
}

core::Bytes Collection::erase_up_to(const core::Stamp& floor, const core::Bytes& from) {
  auto rest = core::range_beginning(core::begin_of_elements(key_));
  rest.begin = std::max(rest.begin, from);
  const auto marker = crdt::element_key(key_, Kind::entry, crdt::stream_marker);
  std::vector<core::Bytes> older;
  std::uint64_t weight = 0;
  core::Bytes next;
  transaction_.each(rest, Direction::forwards, 0, [&](const Row& row) {
    if (weight >= limits::chunk_bytes) {
      next = row.key;
      return false;
    }
    weight += crdt::row_weight + row.key.size() + row.value.size();
    if (row.stamp <= entry_.floor) return true;  // It is dead already.
    if (row.stamp > floor) return true;          // That delete would have left it.
    if (row.key == marker) return true;          // It keeps an empty stream in existence.
    const bool is_share_or_ttl = !core::split_element(row.key).suffix.empty();
    if (!is_share_or_ttl) older.emplace_back(row.key);
    return true;
  });
  for (const auto& element : older) write_element(element, {{.tombstone = true}}, {});
  return next;
}

void Collection::add_to_share(Type type, core::BytesView name, crdt::Amount amount) {
  shares_.add(type, name, amount, generation_to_write(type));
}

void Collection::add(crdt::Decimal amount) { add_to_share(Type::string, {}, {amount}); }

void Collection::add_to_field(core::BytesView name, crdt::Decimal amount) {
  add_to_share(Type::hash, name, {amount});
}

double Collection::add_to_score(core::BytesView name, double amount) {
  const auto score_now = [&] { return find(Type::zset, name).value_or(Element{}).score; };
  const auto wanted = score_now() + amount;
  // No later increment can change an infinite score, and a gain must stay finite.
  constexpr auto gain_max = std::numeric_limits<double>::max() / 1e9;
  if (!std::isfinite(wanted) || std::abs(amount) > gain_max) {
    put(Type::zset, {.name = name, .score = wanted});
    return wanted;
  }
  const auto add = [&](double one) {
    add_to_share(Type::zset, name, {.score = one});
    return score_now();
  };
  // Sums of doubles depend on their order. The second step mostly gives what one server would have.
  const auto score = add(amount);
  return score == wanted || transaction_.has_cache_misses() ? score : add(wanted - score);
}

void Collection::write_beside_increments(const core::Record& base) {
  open_.mark_changed();
  open_.change_base(base,
                    [&] { transaction_.write(key_, core::Record{base}, open_.stamps_above()); });
}

void Collection::replace(core::Record base) {
  if (shares_.are_kept() && entry_.has_shares) return write_beside_increments(base);
  const bool needs_sweep = entry_.sweep.is_clearing() || shares_.has_many();
  // The floor ends the elements, but not the shares: increments that this node has not seen must
  // survive. So each share that it has seen is reset.
  if (needs_sweep) {
    transaction_.answer_after_sweep(key_);
  } else {
    shares_.reset(shares_.range_with_gains());
  }
  // TTL records stay, so that concurrent writes still expire. Those of former strings are retired,
  // which lets them be purged once no such write can arrive.
  if (entry_.has_string)
    generations_.retire_ttl_records(
        core::range_beginning(core::begin_of_elements(key_, Kind::ttl)));
  // The context tells peers which elements this node has seen; they journal the others. A write
  // does not count as seen if earlier ones of its writer may be missing here.
  for (const auto& [hlc, origin] : entry_.writers) {
    base.context.push_back({std::min(hlc, open_.writer().heard().up_to(origin)), origin});
  }
  const auto* const written = transaction_.write(key_, std::move(base), open_.stamps_above());
  if (written == nullptr) return;
  open_.set_base(written->head);
  if (needs_sweep) entry_.sweep.clears_up_to = open_.base()->stamp.hlc;
  entry_.untaken_from = no_generation;
  entry_.count_nothing();
  open_.mark_changed();
  open_.follow_base_within_call();
}

core::Hlc Collection::begin_replacement() {
  const auto floor = transaction_.stamp_above(open_.stamps_above()).hlc;
  // The deadline of the old elements may come before the last part.
  if (open_.storage().max_ttl.find(key_) != nullptr) generations_.resume_in_new();
  return floor;
}

void Collection::end_replacement(core::Hlc floor) {
  const core::Stamp stamp{floor, open_.storage().options.id};
  if (floor <= open_.horizon()) return;  // Peers would refuse a record below the horizon.
  if (open_.base() && stamp <= open_.base()->stamp) return;  // A newer SET or DEL has won.
  const auto now = transaction_.stamp_above(std::max(open_.stamps_above(), floor));
  // Its stamp lies below the new elements, so they survive. Its amendment lies above them, so peers
  // receive it last.
  core::Record base{
      {.stamp = stamp, .tombstone = true, .kind = core::ChangeKind::replacement, .amended = now}};
  if (open_.base()) base.context = open_.record_at(key_).context;
  open_.set_base(base.head);
  transaction_.write_stamped(key_, std::move(base));
  // The floor ends nothing that is counted, so no recount is needed. Expired fields and elements of
  // another type would be counted, although the caller has not seen them.
  if (entry_.counts.expiring == 0 && !entry_.has_two_types()) {
    entry_.floor = stamp;
    entry_.sweep.request_removal();
  }
  open_.mark_changed();
  open_.follow_base();
}

}
