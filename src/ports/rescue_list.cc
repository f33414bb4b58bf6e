#include "ports/rescue_list.h"

#include "core/key.h"

namespace starling::ports {
namespace {

constexpr core::BytesView end_of_key{"\0\1", 2};

// The key of a field is a prefix of the keys of its shares. Escaping keeps them in order.
core::Bytes with_zeros_escaped(core::BytesView key) {
  core::Bytes escaped;
  for (const char byte : key) {
    escaped += byte;
    if (byte == '\0') escaped += '\xFF';
  }
  return escaped;
}

// It precedes the mark, so that counting needs only the list keys.
constexpr char pop_tag = 'p';

bool may_be_pop(core::BytesView key, const core::RecordHead& head) {
  if (!head.tombstone || !core::is_element(key)) return false;
  const auto kind = core::split_element(key).kind;
  return kind == core::Kind::item || kind == core::Kind::scored || kind == core::Kind::entry;
}

bool is_unsent_pop(core::BytesView list_key) {
  return list_key.size() >= 2 && list_key[list_key.size() - 2] == pop_tag &&
         mark_at(list_key) == Mark::unsent;
}

}

void RescueCount::add(core::BytesView list_key) {
  ++of(mark_at(list_key));
  if (is_unsent_pop(list_key)) ++pops;
}

void RescueCount::remove(core::BytesView list_key) {
  if (auto& count = of(mark_at(list_key)); count > 0) --count;
  if (is_unsent_pop(list_key) && pops > 0) --pops;
}

core::Bytes rescue_key(core::BytesView key, const core::RecordHead& head, Mark mark) {
  auto list_key = with_zeros_escaped(key);
  list_key += end_of_key;
  for (const auto& [hlc, origin] : {head.stamp, head.made()}) {
    for (const auto number : {~hlc.value, ~origin.value}) {
      for (int shift = 56; shift >= 0; shift -= 8) list_key += static_cast<char>(number >> shift);
    }
  }
  list_key += may_be_pop(key, head) ? pop_tag : '\0';
  list_key += static_cast<char>(mark);
  return list_key;
}

core::Range rescue_range(const core::Range& keys) {
  return {with_zeros_escaped(keys.begin), with_zeros_escaped(keys.end)};
}

core::Bytes key_at(core::BytesView list_key) {
  const auto escaped = list_key.substr(0, list_key.find(end_of_key));
  core::Bytes key;
  for (std::size_t at = 0; at < escaped.size(); ++at) {
    key += escaped[at];
    if (escaped[at] == '\0') ++at;
  }
  return key;
}

Mark mark_at(core::BytesView list_key) {
  return list_key.ends_with(static_cast<char>(Mark::none)) ? Mark::none : Mark::unsent;
}

}
