#include "replica/write/rewrite.h"

#include <optional>

#include "replica/write/stream.h"

namespace starling::replica {
namespace {

// A tombstone has only the first part of a long name. `begin` is that part.
void erase_by_key(Collection& collection, const core::ElementKey& key, core::Bytes begin) {
  const auto type = crdt::type_of(key.kind);
  const auto is_meant = [&](core::BytesView name) {
    return crdt::element_key(key.base, key.kind, name) == key.element;
  };
  auto name = begin;
  if (!is_meant(name)) {
    collection.each(type, begin, 0, [&](const Element& element) {
      if (is_meant(element.name)) name = element.name;
      return name == begin && element.name.starts_with(begin);
    });
  }
  if (is_meant(name)) collection.erase(type, name);
}

bool can_add(std::optional<core::BytesView> text, crdt::Decimal gain) {
  const auto number = text ? crdt::Decimal::parse(*text) : crdt::Decimal{};
  return number && number->checked_sum(gain);
}

Rewritten add_gain(Collection& collection, const core::ElementKey& key, core::BytesView name,
                   const crdt::Share& share, const core::Record* string) {
  if (!share.has_gain()) return Rewritten::done;
  const auto kind = key.kind;
  if (kind == core::Kind::number) {
    const auto text =
        string == nullptr ? std::nullopt : std::optional{core::BytesView{string->value}};
    if (!can_add(text, share.gain().decimal)) return Rewritten::no_number;
    collection.add(share.gain().decimal);
    return Rewritten::done;
  }
  const auto present = collection.find(crdt::type_of(kind), name);
  if (kind == core::Kind::scored) {
    const auto gain = share.gain().score;
    const auto sum = gain + (present ? present->score : 0);
    if (sum != sum) return Rewritten::no_number;  // NaN.
    collection.add_to_score(name, gain);
    return Rewritten::done;
  }
  const bool is_new = !present;
  if (!can_add(is_new ? std::nullopt : std::optional{present->value}, share.gain().decimal)) {
    return Rewritten::no_number;
  }
  const auto expiry_ms = collection.generations().field_expiry_of(key);
  collection.add_to_field(name, share.gain().decimal);
  if (is_new && expiry_ms != 0 && expiry_ms != crdt::end_if_withdrawn(key.first_generation()))
    collection.amend_field(name, expiry_ms);
  return Rewritten::done;
}

}

Rewritten rewrite(Collection& collection, core::BytesView encoded, const core::Record& record,
                  const core::Record* string) {
  if (!core::is_element(encoded)) {
    collection.replace(record.head.tombstone
                           ? core::Record{{.tombstone = true}}
                           : core::Record{{.expiry_ms = record.head.expiry_ms}, record.value});
    return Rewritten::done;
  }
  const auto key = core::split_element(encoded);
  if (key.is_ttl) {
    collection.generations().restore_ttl(encoded, record.head.expiry_ms);
    return Rewritten::done;
  }
  const auto type = crdt::type_of(key.kind);
  const auto present = collection.state().type;
  if (present != type && present != crdt::Type::none) return Rewritten::other_type;
  const auto name = crdt::name_of(key, record.value);
  const auto [long_name, payload, generation] = crdt::split_value(key, record.value);
  if (!record.head.tombstone) collection.generations().resume(generation);
  if (key.is_share) {
    return add_gain(collection, key, name, *crdt::Share::decode(payload), string);
  }
  if (record.head.tombstone) {
    erase_by_key(collection, key, name);
  } else if (type == crdt::Type::stream) {
    Stream{collection}.restore(name, payload);
  } else if (type == crdt::Type::zset) {
    collection.put(type, {.name = name, .score = crdt::decode_score(payload)});
  } else {
    collection.put(type, {.name = name,
                          .value = payload,
                          .expiry_ms = crdt::own_expiry(record.head.expiry_ms, generation)});
  }
  return Rewritten::done;
}

}
