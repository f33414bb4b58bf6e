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
              "how long the data of this node and of a member that is alive have differed"},
    CheckKind{Check::clock, "clock", false, Unit::milliseconds, 250,
              "largest difference to the clock of a member"},
    CheckKind{Check::disk, "disk", true, Unit::percent, 15, "free share of the store's disk"},
    CheckKind{Check::corruption, "corruption", false, Unit::count, 0,
              "damaged records and leaves that were found in the last hour"},
    CheckKind{Check::scrub, "scrub", false, Unit::milliseconds, 14 * day,
              "age of the last complete check of all stored records"},
    CheckKind{Check::horizon, "horizon", false, Unit::milliseconds, day,
              "time for which one member has held back the purge of deletes"},
    CheckKind{Check::encryption, "encryption", false, Unit::count, 0,
              "links to members that are not encrypted"},
    CheckKind{Check::versions, "versions", false, Unit::count, 0,
              "members that run another version of the program"},
    CheckKind{Check::memory, "memory", false, Unit::percent, 120,
              "resident memory as a share of the setting memory"},
    CheckKind{Check::conflicts, "conflicts", false, Unit::count, 100,
              "writes that were lost to concurrent writes in the last hour"},
    CheckKind{Check::history, "history", true, Unit::milliseconds, 7 * day,
              "how far back the history of this node reaches, unless that is to its first start"},
    CheckKind{Check::pairs, "pairs", true, Unit::percent, 99,
              "share of this node's writes of 24 hours that a second host has held in time"},
    CheckKind{Check::voters, "voters", false, Unit::count, 0,
              "members that trust no decision, and one more if no quorum of voters is alive"},
    CheckKind{
        Check::anchors, "anchors", false, Unit::count, 2,
        "hours in a row without a confirmed root, or in which this node has had another one"}};

constexpr std::array corrections{CorrectionKind{Correction::none, "none"},
                                 CorrectionKind{Correction::exchange, "exchange"},
                                 CorrectionKind{Correction::verify, "verify"},
                                 CorrectionKind{Correction::slow_repair, "slow-repair"},
                                 CorrectionKind{Correction::refuse_writes, "refuse-writes"}};

}

std::span<const CheckKind> check_kinds() { return kinds; }

const CheckKind& kind_of(Check check) {
  const auto& kind = kinds[static_cast<std::size_t>(check)];
  STARLING_ASSERT(kind.check == check);
  return kind;
}

std::span<const CorrectionKind> correction_kinds() { return corrections; }

std::string_view name_of(Correction correction) {
  return corrections[static_cast<std::size_t>(correction)].name;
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
