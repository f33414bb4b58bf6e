#include "policy/anchors.h"

#include <fmt/core.h>

#include <algorithm>
#include <ranges>

#include "core/hex.h"
#include "text/encoding.h"
#include "text/numbers.h"

namespace starling::policy {
namespace {

// Time for writes to reach the witnesses. An operator is waiting for the first anchor.
constexpr std::uint64_t anchor_delay_seconds = 60;
constexpr std::uint64_t first_anchor_delay_seconds = 5;

}

bool is_hash_text(std::string_view text) {
  return text.size() == 64 && text.find_first_not_of("0123456789abcdef") == text.npos;
}

bool Anchor::covers(core::Space database, core::BytesView prefix) const {
  return (excluded >> database & 1) == 0 &&
         std::ranges::any_of(prefixes, [&](const auto& one) { return prefix.starts_with(one); });
}

std::string Anchor::text() const {
  auto lines = fmt::format(
      "cluster {}\nhour {}\nwitness {}\nexcluded {}\nitems {}\nroot {}\nprevious {}\n",
      core::to_hex(cluster.value), hour.second, witness, excluded, items, root, previous);
  for (const auto& prefix : prefixes) lines += "prefix " + core::to_hex(prefix) + "\n";
  return lines;
}

std::optional<Anchor> Anchor::parse(std::string_view text) {
  constexpr std::size_t fixed_lines = 7;
  auto values = core::split(text, '\n');
  if (values.size() <= fixed_lines) return std::nullopt;
  for (auto& line : values) line.remove_prefix(line.find(' ') + 1);
  Anchor anchor{.cluster = {core::from_hex(values[0]).value_or(0)},
                .hour = {text::leading_number(values[1])},
                .witness = std::string{values[2]},
                .excluded = text::leading_number(values[3]),
                .items = text::leading_number(values[4]),
                .root = std::string{values[5]},
                .previous = std::string{values[6]}};
  for (const auto digits : values | std::views::drop(fixed_lines)) {
    anchor.prefixes.push_back(text::from_hex(digits).value_or(""));
  }
  const bool is_valid = anchor.text() == text && is_hash_text(anchor.witness) &&
                        is_hash_text(anchor.root) && is_hash_text(anchor.previous);
  return is_valid ? std::optional{anchor} : std::nullopt;
}

std::string key_of_anchor(core::Cut hour, const std::string& witness) {
  return "anchor/" + std::to_string(hour.second) + "/" + witness.substr(0, 16);
}

std::optional<core::Cut> AnchorSchedule::due_at(core::Cut present) const {
  const auto delay = std::min(anchor_delay_seconds, hour_seconds / 2);
  if (present.second < since.second + std::min(delay, first_anchor_delay_seconds))
    return std::nullopt;
  const auto settled = present.second - std::min(present.second, delay);
  return std::max(since, core::Cut{settled / hour_seconds * hour_seconds});
}

std::vector<core::Cut> AnchorSchedule::hours_up_to(core::Cut newest, std::size_t count) const {
  std::vector hours{newest};
  while (hours.size() < count && hours.back() > since)
    hours.push_back(std::max(since, core::Cut{hours.back().second - hour_seconds}));
  return hours;
}

const Testimony* AnchoredHour::confirmed() const {
  const auto all = witnesses | std::views::values;
  const auto support = [&](const Testimony& one) {
    return std::ranges::count_if(all,
                                 [&](const Testimony& other) { return other.agrees_with(one); });
  };
  for (const auto& one : all) {
    const auto is_rival = [&](const Testimony& other) {
      return !other.agrees_with(one) && support(other) >= support(one);
    };
    if (support(one) >= 2 && std::ranges::none_of(all, is_rival)) return &one;
  }
  return nullptr;
}

bool AnchoredHour::is_disputed() const {
  return std::ranges::any_of(witnesses, [this](const auto& one) {
    return !one.second.agrees_with(witnesses.begin()->second);
  });
}

core::Bytes AnchoredHour::encode() const {
  auto lines = own_root + "\n";
  for (const auto& [key, one] : witnesses)
    lines += key + " " + std::to_string(one.items) + " " + one.root + " " + one.anchor + "\n";
  return lines;
}

AnchoredHour AnchoredHour::decode(core::BytesView bytes) {
  AnchoredHour hour;
  for (const auto line : core::split(bytes, '\n')) {
    const auto words = core::split(line, ' ');
    if (words.size() == 1) hour.own_root = line;
    if (words.size() < 4) continue;
    hour.witnesses[std::string{words[0]}] = {text::leading_number(words[1]), std::string{words[2]},
                                             std::string{words[3]}};
  }
  return hour;
}

bool has_stopped_signing(const AnchoredHours& hours, core::Cut since, const std::string& witness) {
  constexpr std::ptrdiff_t silent_hours = 3;  // The pass for the newest one may still be running.
  const auto is_missed = [&](const auto& hour) {
    return hour.first >= since && !hour.second.witnesses.contains(witness);
  };
  return std::ssize(hours) >= silent_hours &&
         std::all_of(std::prev(hours.end(), silent_hours), hours.end(), is_missed);
}

AnchorMetrics count_hours(const AnchoredHours& hours, core::Cut since, bool computes_roots) {
  AnchorMetrics metrics;
  for (const auto& [cut, hour] : hours) {
    const bool is_open = cut == hours.rbegin()->first;  // Its passes may still be running.
    const auto* const confirmed = hour.confirmed();
    metrics.disputed += hour.is_disputed();
    if (is_open && confirmed == nullptr) break;
    ++metrics.hours;
    metrics.confirmed += confirmed != nullptr;
    if (cut < since || (is_open && computes_roots && hour.own_root.empty())) continue;
    const bool is_good =
        confirmed != nullptr && (!computes_roots || hour.own_root == confirmed->root);
    metrics.missed_in_a_row = is_good ? 0 : metrics.missed_in_a_row.value_or(0) + 1;
  }
  return metrics;
}

}
