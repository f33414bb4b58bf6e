#include "membership/absences.h"

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "core/little_endian.h"

namespace starling::membership {
namespace {

constexpr std::size_t absence_bytes = 8 + 4 + 1;

}

Absences::Absences(core::BytesView stored) {
  if (stored.size() % absence_bytes != 0) return;
  for (; !stored.empty(); stored.remove_prefix(absence_bytes)) {
    const std::chrono::seconds away_for{core::from_little_endian(stored.substr(8, 4))};
    entries_[{core::little_endian_at(stored)}] = {away_for, static_cast<Acquaintance>(stored[12]),
                                                  away_for.count() > 0};
  }
}

void Absences::keep_only(std::span<const core::NodeId> members) {
  const auto dropped = std::erase_if(entries_, [&](const auto& entry) {
    return !std::ranges::binary_search(members, entry.first);
  });
  if (dropped > 0) stored_ = Stored::outdated;
}

void Absences::on_seen(core::NodeId id) {
  auto& entry = entries_[id];
  if (entry.acquaintance == Acquaintance::none) stored_ = std::max(stored_, Stored::too_short);
  if (entry.is_stored_as_away) stored_ = Stored::outdated;
  entry = {.acquaintance = std::max(entry.acquaintance, Acquaintance::seen)};
}

void Absences::on_linked(core::NodeId id, bool can_dial_us) {
  auto& known = entries_[id].acquaintance;
  const auto shown = can_dial_us ? Acquaintance::has_dialled_us : Acquaintance::linked;
  if (shown <= known) return;
  known = shown;
  stored_ = Stored::outdated;
}

void Absences::on_missed(core::NodeId id, core::Duration elapsed) {
  entries_[id].away_for += elapsed;
  stored_ = std::max(stored_, Stored::too_short);
}

core::Duration Absences::away_for(core::NodeId id) const {
  const auto found = entries_.find(id);
  return found == entries_.end() ? core::Duration{} : found->second.away_for;
}

bool Absences::was_seen_within(core::NodeId id, core::Duration time) const {
  const auto found = entries_.find(id);
  return found != entries_.end() && found->second.acquaintance != Acquaintance::none &&
         found->second.away_for < time;
}

bool Absences::is_one_way(core::NodeId id) const {
  const auto found = entries_.find(id);
  return found != entries_.end() && found->second.acquaintance == Acquaintance::linked;
}

core::Bytes Absences::save() {
  core::Bytes bytes;
  for (auto& [id, entry] : entries_) {
    const auto seconds = static_cast<std::uint64_t>(entry.away_for / std::chrono::seconds{1});
    core::append_little_endian(bytes, id.value, 8);
    core::append_little_endian(bytes, seconds, 4);
    core::append_little_endian(bytes, static_cast<std::uint8_t>(entry.acquaintance), 1);
    entry.is_stored_as_away = seconds > 0;
  }
  stored_ = Stored::exact;
  return bytes;
}

}
