#include "anchors/table.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "anchors/limits.h"
#include "core/hex.h"
#include "core/little_endian.h"
#include "identity/signed_text.h"

namespace starling::anchors {
namespace {

enum class Section : char { anchors = 'a', hours = 'h', leaves = 'l' };
constexpr std::size_t hour_bytes = 8;

struct EntryKey {
  Section section;
  core::Cut hour{};
  core::BytesView position{};

  core::Bytes encode() const {
    auto key = core::Bytes(1, std::to_underlying(section)).append(position);
    core::append_little_endian(key, std::byteswap(hour.second), hour_bytes);
    return key;
  }
};

core::Result<void> walk_section(
    const ports::Snapshot& store, const EntryKey& from,
    core::FunctionRef<bool(const EntryKey&, core::BytesView value)> visit) {
  return store.walk(
      ports::Table::anchored, from.encode(), [&](core::BytesView key, core::BytesView value) {
        if (key.size() <= hour_bytes || key.front() != std::to_underlying(from.section))
          return false;
        const auto end = key.size() - hour_bytes;
        return visit({from.section, {core::big_endian_at(key, end)}, key.substr(1, end - 1)},
                     value);
      });
}

}

std::string hash_text(core::BytesView bytes) { return core::to_hex(identity::sha256(bytes)); }

ports::TableChange anchor_change(core::Cut hour, std::optional<core::Bytes> signed_text) {
  return {ports::Table::anchored, EntryKey{Section::anchors, hour}.encode(),
          std::move(signed_text)};
}

ports::TableChange hour_change(core::Cut hour, std::optional<core::Bytes> encoded) {
  return {ports::Table::anchored, EntryKey{Section::hours, hour}.encode(), std::move(encoded)};
}

ports::TableChange leaf_change(core::BytesView position, core::Cut hour,
                               std::optional<core::Bytes> inner) {
  return {ports::Table::anchored, EntryKey{Section::leaves, hour, position}.encode(),
          std::move(inner)};
}

core::Result<std::vector<policy::Anchor>> read_own_anchors(const ports::Snapshot& store) {
  std::vector<policy::Anchor> own;
  STARLING_TRY(walk_section(store, {Section::anchors}, [&](const EntryKey&, core::BytesView value) {
    if (auto anchor = policy::Anchor::parse(identity::text_of_signed(value)))
      own.push_back(*std::move(anchor));
    return true;
  }));
  return own;
}

core::Result<core::Bytes> read_own_signed(const ports::Snapshot& store, core::Cut hour) {
  core::Bytes found;
  STARLING_TRY(walk_section(store, {Section::anchors, hour},
                            [&](const EntryKey& key, core::BytesView value) {
                              if (key.hour == hour) found = value;
                              return false;
                            }));
  return found;
}

core::Result<policy::AnchoredHours> read_hours(const ports::Snapshot& store) {
  policy::AnchoredHours hours;
  STARLING_TRY(
      walk_section(store, {Section::hours}, [&](const EntryKey& key, core::BytesView value) {
        hours.emplace(key.hour, policy::AnchoredHour::decode(value));
        return true;
      }));
  return hours;
}

core::BytesView KeptItem::inner_at(core::Cut hour) const {
  const auto later = std::ranges::upper_bound(versions, hour, {}, &Version::hour);
  return later == versions.begin() ? core::BytesView{} : std::prev(later)->inner;
}

KeptItem* LeafCursor::peek() {
  if (items_.empty() && next_) read_chunk();
  return items_.empty() || !status_ ? nullptr : &items_.front();
}

void LeafCursor::read_chunk() {
  const auto from = *std::exchange(next_, std::nullopt);
  std::size_t bytes = 0;
  status_ = walk_section(store_, {Section::leaves, {}, from},
                         [&](const EntryKey& key, core::BytesView inner) {
                           if (items_.empty() || items_.back().position != key.position) {
                             if (bytes >= limits::chunk_bytes) {
                               next_ = key.position;
                               return false;
                             }
                             items_.push_back({core::Bytes{key.position}});
                           }
                           items_.back().versions.push_back({key.hour, core::Bytes{inner}});
                           bytes += key.position.size() + inner.size();
                           return true;
                         });
}

}
