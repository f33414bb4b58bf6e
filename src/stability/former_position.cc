#include "stability/former_position.h"

#include <algorithm>
#include <initializer_list>

#include "core/guards.h"
#include "core/little_endian.h"

namespace starling::stability {
namespace {

// Whether the members of `other` hold what the store held up to this reading. All that were members
// with it then must count there alike, one of them must have stayed, and the store must not have
// gone on without a member of `other`.
bool is_witnessed(const FormerPosition& former, core::Hlc reading, const MembershipHistory& other) {
  if (reading == core::Hlc{}) return true;
  bool has_witness = false;
  for (const auto& ours : former.history.intervals()) {
    const auto* const theirs = other.find(ours.id);
    if (theirs != nullptr && ours.until < std::min(reading, theirs->until)) return false;
    if (ours.until < reading) continue;
    const bool is_alike = theirs != nullptr && theirs->since <= ours.since;
    if (!is_alike && ours.since < reading) return false;
    has_witness |= is_alike && ours.id != former.self && theirs->until >= reading;
  }
  return has_witness;
}

}

void FormerPosition::inherit(const FormerPosition& earlier) {
  if (earlier.self && complete <= earlier.complete) {
    self = earlier.self;
    history = earlier.history;
    complete = earlier.complete;
    left_at = earlier.left_at;
  }
  purged = std::max(purged, earlier.purged);
  for (const auto& [origin, hlc] : earlier.newest) newest[origin] = std::max(newest[origin], hlc);
}

bool FormerPosition::diverges_from(const MembershipHistory& present) const {
  // A store that has acknowledged nothing may still hold records of its fellow members.
  return self && !is_witnessed(*this, std::max(complete, core::Hlc{1}), present);
}

bool FormerPosition::may_be_unknown(const core::Stamp& held) const {
  return held.hlc <= left_at && core::holds(core::Guard::diverged_rescues);
}

bool FormerPosition::may_have_deleted(const core::Stamp& lacking) const {
  if (lacking.hlc > purged || !core::holds(core::Guard::undone_listed)) return false;
  const auto seen = newest.find(lacking.origin);
  return seen != newest.end() && lacking.hlc <= seen->second;
}

bool FormerPosition::needs_consent(const MembershipHistory& there, bool is_return) const {
  // A store that was always alone shares records only with its copies, or with the cluster of its
  // backup.
  const auto is_known_there = [&](const auto& origin) {
    return there.find(origin.first) != nullptr;
  };
  if (!history.has_past() && there.find(self) == nullptr &&
      std::ranges::none_of(newest, is_known_there))
    return false;
  const bool has_forgotten = std::ranges::any_of(history.forgotten(), [&](const auto& ours) {
    const auto* const theirs = there.find(ours.id);
    return theirs == nullptr || ours.until < theirs->until;
  });
  if (is_return && there.is_forgotten(self) && !has_forgotten) return false;
  return !is_witnessed(*this, purged, there);
}

// A row of numbers: six, then three for each interval, then two for each origin.
core::Bytes FormerPosition::encode() const {
  core::Bytes bytes;
  const auto put = [&](std::initializer_list<std::uint64_t> numbers) {
    for (const auto number : numbers) bytes += core::little_endian(number);
  };
  put({self.value, complete.value, purged.value, left_at.value, history.history_id().value,
       history.intervals().size()});
  for (const auto& one : history.intervals()) put({one.id.value, one.since.value, one.until.value});
  for (const auto& [origin, hlc] : newest) put({origin.value, hlc.value});
  return bytes;
}

FormerPosition FormerPosition::decode(core::BytesView bytes) {
  const auto numbers_left = [&] { return bytes.size() / 8; };
  const auto take = [&] {
    const auto number = core::little_endian_at(bytes);
    bytes.remove_prefix(8);
    return number;
  };
  if (numbers_left() < 6) return {};
  FormerPosition former{{take()}, {}, {take()}, {take()}, {take()}};
  former.history.set_history_id({take()});
  auto intervals = take();
  if (intervals > numbers_left() / 3) return {};
  for (; intervals > 0; --intervals) {
    former.history.add({.id = {take()}, .since = {take()}, .until = {take()}});
  }
  while (numbers_left() >= 2) {
    const core::NodeId origin{take()};
    former.newest[origin] = {take()};
  }
  return former;
}

}
