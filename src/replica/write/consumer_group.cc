#include "replica/write/consumer_group.h"

#include "core/byte_reader.h"
#include "core/little_endian.h"
#include "replica/write/transaction.h"

namespace starling::replica {
namespace {

constexpr char position_tag = 'a';
constexpr char consumer_tag = 'c';
constexpr char pending_tag = 'p';
constexpr char by_consumer_tag = 'q';

ConsumerGroup::Consumer decode_consumer(core::BytesView name, core::BytesView value) {
  core::ByteReader in{value};
  return {.name = core::Bytes{name}, .seen_ms = in.number(), .active_ms = in.number()};
}

ConsumerGroup::Pending decode_pending(crdt::StreamId id, core::BytesView value) {
  core::ByteReader in{value};
  ConsumerGroup::Pending pending{.id = id, .delivered_ms = in.number(), .deliveries = in.number()};
  pending.consumer = in.rest();
  return pending;
}

}

ConsumerGroup::ConsumerGroup(Transaction& transaction, core::BytesView base, core::BytesView name,
                             const crdt::Reading& element)
    : transaction_{&transaction},
      begin_{crdt::begin_of_groups(base) + crdt::entry_name(element.written)},
      name_{name},
      payload_{*element.payload} {}

bool ConsumerGroup::has_position() const {
  return transaction_->derived(begin_ + position_tag).has_value();
}

ConsumerGroup::Position ConsumerGroup::position() {
  const auto stored = transaction_->derived(begin_ + position_tag).value_or(core::Bytes{});
  const auto read = core::from_little_endian(stored);
  return {crdt::StreamId::decode(stored), read == 0 ? std::nullopt : std::optional{read - 1}};
}

void ConsumerGroup::set_position(const Position& position) {
  const auto read = position.entries_read ? *position.entries_read + 1 : 0;
  transaction_->set_derived(begin_ + position_tag,
                            core::little_endian(read) + position.last_id.encode());
}

std::vector<ConsumerGroup::Consumer> ConsumerGroup::consumers() {
  std::vector<Consumer> found;
  const auto range = core::range_beginning(begin_ + consumer_tag);
  transaction_->each(range, core::Direction::forwards, 0, [&](const crdt::Row& row) {
    found.push_back(decode_consumer(row.key.substr(range.begin.size()), row.value));
    return true;
  });
  return found;
}

std::optional<ConsumerGroup::Consumer> ConsumerGroup::consumer(core::BytesView name) {
  const auto stored = transaction_->derived((begin_ + consumer_tag).append(name));
  return stored ? std::optional{decode_consumer(name, *stored)} : std::nullopt;
}

void ConsumerGroup::put(const Consumer& consumer) {
  transaction_->set_derived(
      begin_ + consumer_tag + consumer.name,
      core::little_endian(consumer.seen_ms) + core::little_endian(consumer.active_ms));
}

void ConsumerGroup::erase_consumer(core::BytesView name) {
  transaction_->set_derived((begin_ + consumer_tag).append(name), std::nullopt);
}

core::Bytes ConsumerGroup::begin_of_pending(OfConsumer consumer) const {
  if (!consumer) return begin_ + pending_tag;
  auto begin = begin_ + by_consumer_tag;
  core::append_little_endian(begin, consumer->size(), 2);
  return begin.append(*consumer);
}

void ConsumerGroup::each_pending(OfConsumer consumer, const IdRange& range,
                                 core::FunctionRef<bool(const Pending&)> visit) {
  transaction_->each(range.keys(begin_of_pending(consumer)), core::Direction::forwards, 0,
                     [&](const crdt::Row& row) {
                       return visit(decode_pending(crdt::StreamId::decode(row.key), row.value));
                     });
}

std::uint64_t ConsumerGroup::count_pending(OfConsumer consumer) {
  return transaction_->count(IdRange{}.keys(begin_of_pending(consumer)));
}

IdRange ConsumerGroup::pending_ids() {
  const auto all = IdRange{}.keys(begin_of_pending({}));
  return {crdt::StreamId::decode(transaction_->first_key(all, core::Direction::forwards)),
          crdt::StreamId::decode(transaction_->first_key(all, core::Direction::backwards))};
}

std::optional<ConsumerGroup::Pending> ConsumerGroup::pending(crdt::StreamId id) {
  // The range cache answers also for an id that is new in each attempt at the call.
  std::optional<Pending> found;
  each_pending({}, {id, id}, [&](const Pending& entry) {
    found = entry;
    return false;
  });
  return found;
}

void ConsumerGroup::put(const Pending& entry) {
  acknowledge(entry.id);
  const auto value = core::little_endian(entry.delivered_ms) +
                     core::little_endian(entry.deliveries) + entry.consumer;
  for (const auto& of : {OfConsumer{}, OfConsumer{entry.consumer}}) {
    transaction_->set_derived(begin_of_pending(of) + entry.id.encode(), value,
                              Transaction::Known::absent);
  }
}

bool ConsumerGroup::acknowledge(crdt::StreamId id) {
  const auto entry = pending(id);
  if (!entry) return false;
  for (const auto& of : {OfConsumer{}, OfConsumer{entry->consumer}}) {
    transaction_->set_derived(begin_of_pending(of) + id.encode(), std::nullopt,
                              Transaction::Known::present);
  }
  return true;
}

}
