#include "crdt/list_position.h"

#include <array>

#include "core/limits.h"
#include "core/little_endian.h"

namespace starling::crdt {
namespace {

constexpr std::size_t step_bytes = 17;
constexpr char step_left = 'l';
constexpr char path_end = 'm';
constexpr char step_right = 'r';

core::Bytes child_of(core::BytesView path, bool is_left, const core::Stamp& now) {
  return core::concatenate(path, std::array{is_left ? step_left : step_right},
                           core::big_endian_array(is_left ? ~now.hlc.value : now.hlc.value),
                           core::big_endian_array(now.origin.value), std::array{path_end});
}

}

std::optional<core::Bytes> position_between(core::BytesView left, core::BytesView right,
                                            const core::Stamp& now, ListEnd preferred) {
  for (std::size_t path = 0; path + step_bytes < core::limits::short_name_bytes_max;
       path += step_bytes) {
    for (const bool is_left : {preferred == ListEnd::left, preferred != ListEnd::left}) {
      const auto neighbour = is_left ? right : left;
      if (path > neighbour.size()) continue;
      auto position = child_of(neighbour.substr(0, path), is_left, now);
      if (left < position && (right.empty() || position < right)) return position;
    }
  }
  return std::nullopt;
}

std::optional<core::Stamp> stamp_of_position(core::BytesView position) {
  if (position.size() > core::limits::short_name_bytes_max) return std::nullopt;
  std::optional<core::Stamp> last;
  for (; position.size() > step_bytes; position.remove_prefix(step_bytes)) {
    if (position[0] != step_left && position[0] != step_right) return std::nullopt;
    const auto timestamp = core::big_endian_at(position, 1);
    last = {{position[0] == step_left ? ~timestamp : timestamp},
            {core::big_endian_at(position, 9)}};
  }
  return position.size() == 1 && position[0] == path_end ? last : std::nullopt;
}

bool is_ahead_of(core::BytesView position, const core::Stamp& stamp) {
  return stamp_of_position(core::Bytes{position.substr(0, step_bytes)} + path_end) > stamp;
}

}
