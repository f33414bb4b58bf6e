#include "resp/data/elements.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "core/little_endian.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp {
namespace {

constexpr std::size_t record_bytes = 700;  // Of a changed record: see replica::memory_for.

bool charge_bytes(PartBudget& budget, std::size_t bytes) {
  if (budget.bytes > 0 && budget.bytes + bytes > budget.bytes_max) return false;
  budget.bytes += bytes;
  return true;
}

Shape shape_in(Protocol protocol, Shape shape) {
  if (shape != Shape::pairs) return shape;
  return protocol == Protocol::resp3 ? Shape::nested : Shape::flat;
}

// Returns the number for the reply.
std::uint64_t put_members(node::Collection& zset, const ScoreRules& rules,
                          std::span<const Element> members) {
  const bool must_look = rules.only_new || rules.only_present || rules.only_greater ||
                         rules.only_less || rules.counts_changed;
  std::uint64_t counted = 0;
  for (const auto& member : members) {
    const auto found = must_look ? zset.find(Type::zset, member.name) : std::nullopt;
    const auto present = found ? std::optional{found->score} : std::nullopt;
    if (!rules.allow(present, member.score)) continue;
    const bool is_new = zset.put(Type::zset, member);
    counted += is_new || (rules.counts_changed && present != member.score) ? 1 : 0;
  }
  return counted;
}

// The progress is the number of members done, and the number for the reply.
void put_next_members(DataCall& call, node::Collection& zset, const ScoreRules& rules,
                      std::span<const Element> members) {
  auto& progress = call.budget->progress;
  progress.resize(2);
  const auto begin = std::min<std::size_t>(core::from_little_endian(progress[0]), members.size());
  auto end = begin;
  while (end < members.size() && charge_change(call, Type::zset, members[end])) ++end;
  call.budget->has_more = end < members.size();
  if (call.budget->has_more && !call.budget->is_split) return;
  const auto counted = core::from_little_endian(progress[1]) +
                       put_members(zset, rules, members.subspan(begin, end - begin));
  if (!call.budget->has_more) return call.reply.count(counted);
  progress = {core::little_endian(end), core::little_endian(counted)};
}

}

ElementWriter::ElementWriter(Reply& reply, Type type, Shape shape)
    : reply_{reply}, type_{type}, shape_{shape_in(reply.protocol(), shape)}, begin_{reply.size()} {}

bool ElementWriter::add(const Element& element) {
  ++count_;
  if (shape_ == Shape::nested) reply_.array(2);
  if (shape_ != Shape::values) reply_.bulk(element.name);
  if (shape_ == Shape::names || shape_ == Shape::set) return !reply_.is_cut();
  if (type_ == Type::hash || type_ == Type::list) {
    reply_.bulk(element.value);
  } else if (shape_ == Shape::texts) {
    reply_.bulk(format_double(element.score));
  } else {
    reply_.number(element.score);
  }
  return !reply_.is_cut();
}

void ElementWriter::finish() {
  Reply head{reply_.protocol()};
  if (shape_ == Shape::set) {
    head.set(count_);
  } else if (shape_ == Shape::map) {
    head.map(count_);
  } else {
    head.array(shape_ == Shape::flat || shape_ == Shape::texts ? 2 * count_ : count_);
  }
  reply_.insert(begin_, head.view());
}

bool Gathered::add(const Element& element) {
  const auto bytes_max = call_.service.settings.call_bytes_max();
  bytes_ += sizeof(ElementCopy) + element.name.size() + element.value.size();
  if (bytes_ > bytes_max) {
    stop_call(call_, texts::elements_too_large(bytes_max));
    return false;
  }
  elements.push_back(
      {core::Bytes{element.name}, core::Bytes{element.value}, element.score, element.expiry_ms});
  return true;
}

void Gathered::add_all(node::Collection& collection, Type type) {
  collection.each(type, {}, 0, [&](const Element& element) { return add(element); });
}

bool charge_change(DataCall& call, Type type, const Element& element) {
  auto* const budget = call.budget;
  if (budget == nullptr) return true;
  const auto key_bytes =
      std::max(call.argument(1).size(),
               call.request.command->has(flag_copies) ? call.argument(2).size() : 0);
  const auto name = element.name.substr(0, core::limits::short_name_bytes_max);
  const bool has_index = type == Type::zset || type == Type::list || element.expiry_ms != 0;
  const std::size_t records = type == Type::stream ? 3 : has_index ? 2 : 1;
  // The bytes of an element are also in the cache, in the copy, in the batch and in a rumour.
  const auto bytes = records * (record_bytes + 6 * (key_bytes + name.size()) +
                                4 * (element.name.size() + element.value.size()));
  return charge_bytes(*budget, bytes);
}

bool charge_read(DataCall& call, const Element& element) {
  const auto bytes = call.argument(1).size() + element.name.size() + element.value.size();
  return call.budget == nullptr || charge_bytes(*call.budget, record_bytes / 2 + 4 * bytes);
}

core::BytesView progress_of(const DataCall& call, std::size_t index) {
  if (call.budget == nullptr || index >= call.budget->progress.size()) return {};
  return call.budget->progress[index];
}

bool continue_with(DataCall& call, std::vector<core::Bytes> progress) {
  call.budget->has_more = true;
  call.budget->progress = std::move(progress);
  return call.budget->is_split;
}

void stop_call(DataCall& call, core::BytesView error) {
  if (!call.is_stopped) call.reply.error(error);
  call.is_stopped = true;
}

bool may_change(DataCall& call, std::size_t elements) {
  if (elements <= core::limits::call_records_max) return true;
  stop_call(call, texts::changes_too_many(elements));
  return false;
}

void reply_elements(DataCall& call, Type type, Shape shape, std::span<const ElementCopy> elements) {
  ElementWriter writer{call.reply, type, shape};
  for (const auto& element : elements) {
    if (!writer.add(element.view())) break;
  }
  writer.finish();
}

bool replace_key(DataCall& call, core::BytesView key, Type type,
                 std::span<const ElementCopy> elements) {
  if (!may_change(call, elements.size())) return false;
  call.records.erase(key);
  if (elements.empty()) return true;
  auto& target = call.records.collection(key);
  for (const auto& element : elements) target.put(type, element.view());
  return true;
}

void store_result(DataCall& call, core::BytesView key, Type type,
                  std::span<const ElementCopy> elements) {
  if (replace_key(call, key, type, elements)) call.reply.integer(std::ssize(elements));
}

bool erase_elements(DataCall& call, node::Collection& collection, Type type,
                    std::span<const ElementCopy> elements) {
  if (!may_change(call, elements.size())) return false;
  for (const auto& element : elements) collection.erase(type, element.name);
  return true;
}

void reply_all(DataCall& call, Type type, Shape shape) {
  auto* collection = call.open(1, type);
  if (collection == nullptr) return;
  ElementWriter writer{call.reply, type, shape};
  collection->each(type, {}, 0, [&](const Element& element) { return writer.add(element); });
  writer.finish();
}

void reply_size(DataCall& call, Type type) {
  if (auto* collection = call.open(1, type)) call.reply.count(collection->state().size);
}

void erase_named(DataCall& call, Type type) {
  auto* collection = call.open(1, type);
  if (collection == nullptr) return;
  std::int64_t erased = 0;
  for (std::size_t at = 2; at < call.arguments(); ++at) {
    erased += collection->erase(type, call.argument(at)) ? 1 : 0;
  }
  call.reply.integer(erased);
}

bool ScoreRules::allow(std::optional<double> present, double wanted) const {
  if (!present) return !only_present;
  if (only_new || (only_greater && wanted <= *present)) return false;
  return !(only_less && wanted >= *present);
}

void put_scored(DataCall& call, const ScoreRules& rules, std::span<const Element> members) {
  auto* zset = call.open(1, Type::zset);
  if (zset == nullptr) return;
  // In a transaction the members may replace the key, which peers must get in one piece.
  if (members.size() > core::limits::slice_keys && call.budget != nullptr &&
      call.budget->is_alone) {
    return put_next_members(call, *zset, rules, members);
  }
  call.reply.count(put_members(*zset, rules, members));
}

}
