#include "membership/absences.h"

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "core/byte_reader.h"
#include "core/little_endian.h"
#include "membership/limits.h"

namespace starling::membership {
namespace {

constexpr std::size_t absence_header_bytes = 8;
constexpr std::size_t met_bytes = 8 + 1;
constexpr std::size_t absence_bytes_in_0_4 = 8 + 4 + 1;
constexpr std::size_t absence_bytes = absence_bytes_in_0_4 + 8;
// A shorter absence is a restart or a reconnection, which is not worth a write.
constexpr core::Duration absence_saved_after = std::chrono::seconds{30};

}

Absences::Absences(core::BytesView stored, core::Hlc stopped_at) {
  const bool has_times =
      stored.size() >= absence_header_bytes && core::little_endian_at(stored) == 0;
  if (has_times) stored.remove_prefix(absence_header_bytes);
  const auto entry_bytes = has_times ? absence_bytes : absence_bytes_in_0_4;
  const bool has_met = has_times && stored.size() % entry_bytes == met_bytes;
  if (!has_met && stored.size() % entry_bytes != 0) return;
  core::ByteReader in{stored};
  if (has_met) {
    first_met_ = in.node_id();
    met_ = static_cast<Met>(in.number(1));
  }
  while (!in.is_at_end()) {
    const auto id = in.node_id();
    const std::chrono::seconds away_for{in.number(4)};
    const auto acquaintance = static_cast<Acquaintance>(in.number(1));
    const auto last_seen = has_times ? in.timestamp() : core::Hlc{};
    entries_[id] = {.away_for = away_for,
                    .last_seen = last_seen == core::Hlc{} ? stopped_at : last_seen,
                    .acquaintance = acquaintance,
                    .is_stored_as_away = away_for.count() > 0};
  }
}

void Absences::keep_only(std::span<const core::NodeId> members) {
  const auto dropped = std::erase_if(entries_, [&](const auto& entry) {
    return !std::ranges::binary_search(members, entry.first);
  });
  if (dropped > 0) stored_ = Stored::outdated;
}

void Absences::on_seen(core::NodeId id, core::Hlc now) {
  auto& entry = entries_[id];
  if (entry.acquaintance == Acquaintance::none) stored_ = std::max(stored_, Stored::too_short);
  if (entry.is_stored_as_away) stored_ = Stored::outdated;
  entry = {.last_seen = now, .acquaintance = std::max(entry.acquaintance, Acquaintance::seen)};
}

void Absences::on_linked(core::NodeId id, bool can_dial_us) {
  auto& known = entries_[id].acquaintance;
  const auto shown = can_dial_us ? Acquaintance::has_dialled_us : Acquaintance::linked;
  if (shown <= known) return;
  known = shown;
  stored_ = Stored::outdated;
}

void Absences::on_missed(core::NodeId id, core::Duration elapsed, core::Hlc now) {
  auto& entry = entries_[id];
  entry.away_for += elapsed;
  entry.observed += elapsed;
  if (entry.last_seen == core::Hlc{} || entry.last_seen > now) entry.last_seen = now;
  const bool is_news = !entry.is_stored_as_away && entry.observed >= absence_saved_after;
  stored_ = std::max(stored_, is_news ? Stored::too_short : Stored::lagging);
}

void Absences::on_met(core::NodeId id) {
  if (met_ == Met::none) first_met_ = id;
  const auto shown = id == first_met_ ? Met::one : Met::several;
  if (shown <= met_) return;
  met_ = shown;
  stored_ = Stored::outdated;
}

void Absences::on_only_link(core::NodeId id, core::Duration elapsed) {
  if (met_ != Met::one || id != first_met_) return;
  only_link_for_ += elapsed;
  if (only_link_for_ < limits::sole_path_after) return;
  met_ = Met::sole_path;
  stored_ = Stored::outdated;
}

Absence Absences::absence_of(core::NodeId id, core::Hlc now,
                             const core::AgeHistogram& heads) const {
  const auto found = entries_.find(id);
  if (found == entries_.end() || found->second.last_seen == core::Hlc{}) return {};
  const auto& entry = found->second;
  return {.running_time = entry.away_for,
          .node_time = std::chrono::milliseconds{now.ms() - std::min(now, entry.last_seen).ms()},
          .observed = entry.observed,
          .heads = bytes_since(heads, entry.last_seen)};
}

bool Absences::was_ever_seen(core::NodeId id) const {
  const auto found = entries_.find(id);
  return found != entries_.end() && found->second.acquaintance != Acquaintance::none;
}

bool Absences::is_one_way(core::NodeId id) const {
  const auto found = entries_.find(id);
  return found != entries_.end() && found->second.acquaintance == Acquaintance::linked;
}

core::Bytes Absences::save() {
  core::Bytes bytes(absence_header_bytes, '\0');
  if (met_ != Met::none) {
    core::append_little_endian(bytes, first_met_.value, 8);
    core::append_little_endian(bytes, static_cast<std::uint8_t>(met_), 1);
  }
  for (auto& [id, entry] : entries_) {
    const auto seconds = static_cast<std::uint64_t>(entry.away_for / std::chrono::seconds{1});
    core::append_little_endian(bytes, id.value, 8);
    core::append_little_endian(bytes, seconds, 4);
    core::append_little_endian(bytes, static_cast<std::uint8_t>(entry.acquaintance), 1);
    entry.is_stored_as_away = seconds > 0;
    core::append_little_endian(bytes, entry.is_stored_as_away ? entry.last_seen.value : 0, 8);
  }
  stored_ = Stored::exact;
  return bytes;
}

}
