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

// It precedes the mark, so that counting needs only the places.
constexpr char pop_tag = 'p';

bool may_be_pop(core::BytesView key, const core::RecordHead& head) {
  if (!head.tombstone || !core::is_element(key)) return false;
  const auto kind = core::split_element(key).kind;
  return kind == core::Kind::item || kind == core::Kind::scored || kind == core::Kind::entry;
}

bool is_unsent_pop(core::BytesView place) {
  return place.size() >= 2 && place[place.size() - 2] == pop_tag && mark_at(place) == Mark::unsent;
}

}

void RescueCount::add(core::BytesView place) {
  ++of(mark_at(place));
  if (is_unsent_pop(place)) ++pops;
}

void RescueCount::remove(core::BytesView place) {
  if (auto& count = of(mark_at(place)); count > 0) --count;
  if (is_unsent_pop(place) && pops > 0) --pops;
}

core::Bytes rescue_place(core::BytesView key, const core::RecordHead& head, Mark mark) {
  auto place = with_zeros_escaped(key);
  place += end_of_key;
  for (const auto& [hlc, origin] : {head.stamp, head.made()}) {
    for (const auto number : {~hlc.value, ~origin.value}) {
      for (int shift = 56; shift >= 0; shift -= 8) place += static_cast<char>(number >> shift);
    }
  }
  place += may_be_pop(key, head) ? pop_tag : '\0';
  place += static_cast<char>(mark);
  return place;
}

core::Range rescue_places(const core::Range& keys) {
  return {with_zeros_escaped(keys.begin), with_zeros_escaped(keys.end)};
}

core::Bytes key_at(core::BytesView place) {
  const auto escaped = place.substr(0, place.find(end_of_key));
  core::Bytes key;
  for (std::size_t at = 0; at < escaped.size(); ++at) {
    key += escaped[at];
    if (escaped[at] == '\0') ++at;
  }
  return key;
}

Mark mark_at(core::BytesView place) {
  return place.ends_with(static_cast<char>(Mark::none)) ? Mark::none : Mark::unsent;
}

}
