#include "policy/specification.h"

#include <algorithm>
#include <array>

#include "core/assert.h"

namespace starling::policy {
namespace {

constexpr std::int64_t second = 1000;
constexpr std::int64_t hour = 60 * 60 * second;
constexpr std::int64_t day = 24 * hour;

constexpr std::array kinds{
    CheckKind{Check::staleness, "staleness", false, Unit::milliseconds, 30 * second,
              "how long this node has been out of sync with a live member"},
    CheckKind{Check::clock, "clock", false, Unit::milliseconds, 250,
              "largest clock offset from any member"},
    CheckKind{Check::disk, "disk", true, Unit::percent, 15,
              "percentage of free space on the store's disk"},
    CheckKind{Check::corruption, "corruption", false, Unit::count, 0,
              "corrupt records and Merkle tree leaves found in the last hour"},
    CheckKind{Check::scrub, "scrub", false, Unit::milliseconds, 14 * day,
              "time since the last full check of the stored records"},
    CheckKind{Check::horizon, "horizon", false, Unit::milliseconds, day,
              "how long a member has been blocking the purge of deletes"},
    CheckKind{Check::encryption, "encryption", false, Unit::count, 0,
              "unencrypted links to members"},
    CheckKind{Check::versions, "versions", false, Unit::count, 0,
              "members running a different version of Starling"},
    CheckKind{Check::memory, "memory", false, Unit::percent, 120,
              "resident memory as a percentage of the memory setting"},
    CheckKind{Check::conflicts, "conflicts", false, Unit::count, 100,
              "writes that lost a conflict in the last hour"},
    CheckKind{Check::history, "history", true, Unit::milliseconds, 7 * day,
              "how far back this node's history goes; passes if complete since the first start"},
    CheckKind{
        Check::pairs, "pairs", true, Unit::percent, 99,
        "share of this node's writes in the last 24 hours that reached a second node in time"},
    CheckKind{Check::voters, "voters", false, Unit::count, 0,
              "members with no trusted decision, plus one if the live voters have no quorum"},
    CheckKind{Check::anchors, "anchors", false, Unit::count, 2,
              "consecutive hours in which no root was confirmed, or this node's root differed"}};

constexpr std::array<std::string_view, 5> corrections{"none", "exchange", "verify", "slow-repair",
                                                      "refuse-writes"};

}

std::span<const CheckKind> check_kinds() { return kinds; }

const CheckKind& kind_of(Check check) {
  const auto& kind = kinds[static_cast<std::size_t>(check)];
  STARLING_ASSERT(kind.check == check);
  return kind;
}

std::span<const std::string_view> correction_names() { return corrections; }

std::optional<Correction> correction_named(std::string_view name) {
  const auto found = std::ranges::find(corrections, name);
  if (found == corrections.end()) return std::nullopt;
  return static_cast<Correction>(found - corrections.begin());
}

std::string_view name_of(Correction correction) {
  return corrections[static_cast<std::size_t>(correction)];
}

std::string text_of(std::int64_t value, Unit unit) {
  if (unit == Unit::count) return std::to_string(value);
  if (unit == Unit::percent) return std::to_string(value) + " %";
  if (value < 10 * second) return std::to_string(value) + " ms";
  if (value < 10 * 60 * second) return std::to_string(value / second) + " s";
  if (value < 2 * hour) return std::to_string(value / (60 * second)) + " min";
  if (value < 2 * day) return std::to_string(value / hour) + " h";
  return std::to_string(value / day) + " days";
}

}
