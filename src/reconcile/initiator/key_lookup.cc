#include "reconcile/initiator/key_lookup.h"

#include <algorithm>
#include <utility>

#include "core/key.h"
#include "reconcile/common/division.h"
#include "reconcile/common/size.h"

namespace starling::reconcile {
namespace {

using core::Errc;
using core::fail;

// Each stands for a second of searching. A peer that needs longer is not asked further.
constexpr std::size_t empty_answers_max = 256;
// Other keys may share a sought hash, but seldom.
constexpr std::size_t unsought_records_max = 16;

enum class Later { ours, theirs };

std::vector<std::uint32_t> hashes_of(const Decoded& decoded, Later later) {
  std::vector<std::uint32_t> hashes;
  for (const auto& [key, ahead] : decoded.keys) {
    if ((ahead > 0) == (later == Later::theirs)) hashes.push_back(sought_hash(key));
  }
  std::ranges::sort(hashes);
  return hashes;
}

}

KeyLookup::KeyLookup(const merkle::Index& index, Decoded decoded, std::uint64_t round)
    : key_{index.digest_key()},
      theirs_{hashes_of(decoded, Later::theirs)},
      search_{index, std::move(decoded.ranges), hashes_of(decoded, Later::ours)},
      first_question_{Seek{.level = decoded.level, .pieces = std::move(decoded.pieces)}},
      is_peer_done_{theirs_.empty()},
      first_round_{round},
      rounds_{round} {
  ours_ = std::move(decoded.keys);
  std::erase_if(ours_, [](const auto& one) { return one.ahead > 0; });
  std::ranges::sort(ours_);
}

// ---- our records --------------------------------------------------------------------------------

// Whether the peer has changed the key between our write and its amendment.
bool KeyLookup::may_lose(const ports::Listed& ours) const {
  const auto& head = ours.record.head;
  if (!head.is_amended()) return false;
  const auto key = merkle::Mod61::of(key_.key_hash(ours.key));
  const auto found = std::ranges::lower_bound(ours_, key, {}, &SketchDecoder::Difference::key);
  if (found == ours_.end() || found->key != key) return false;
  return static_cast<std::uint64_t>(-found->ahead) < head.amended.hlc.value - head.stamp.hlc.value;
}

std::optional<std::vector<Differing>> KeyLookup::take_ours() {
  auto found = search_.take();
  if (!found) return std::nullopt;
  std::vector<Differing> differing;
  for (auto& one : *found) {
    const auto ahead = may_lose(one) ? Ahead::both : Ahead::ours;
    const auto hash = short_hash(key_.key_hash(one.key));
    differing.push_back({{std::move(one.key), one.record.head, one.value_bytes, hash}, ahead});
  }
  return differing;
}

// ---- the peer's records -------------------------------------------------------------------------

std::size_t KeyLookup::keys_waiting() const {
  return is_peer_done_ ? 0 : theirs_.size() - std::min(theirs_.size(), received_);
}

std::uint64_t KeyLookup::expected_bytes(std::size_t batch_bytes) const {
  if (is_peer_done_) return 0;
  const auto all = std::max<std::size_t>(keys_waiting(), 1) * record_bytes_;
  return std::min(all - std::min(all, in_flight() * batch_bytes), batch_bytes);
}

Seek KeyLookup::take_question(std::uint32_t request, std::size_t batch_bytes) {
  Seek seek;
  if (first_question_) {
    seek = *std::exchange(first_question_, std::nullopt);
    seek.keys = theirs_;
  }
  seek.request = request;
  seek.bytes_max = static_cast<std::uint32_t>(batch_bytes);
  seek.defers_large = !std::ranges::all_of(questions_, &Question::defers_large);
  questions_.push_back({request, rounds_ + 1, seek.defers_large});
  return seek;
}

core::Result<void> KeyLookup::on_reply(const SeekReply& reply) {
  if (questions_.empty() || questions_.front().request != reply.request) {
    return fail(Errc::unexpected, "unrequested records");
  }
  if (received_ + reply.records.size() > 2 * theirs_.size() + unsought_records_max) {
    return fail(Errc::over_limit, "many more records than were requested");
  }
  std::size_t bytes = 0;
  for (const auto& one : reply.records) {
    if (!core::is_encoded_key(one.key) ||
        !std::ranges::binary_search(theirs_, sought_hash(key_, one.key))) {
      return fail(Errc::unexpected, "an unrequested record");
    }
    bytes += size_of(one);
  }

  // Every check has passed. From here on nothing can fail.
  if (!is_peer_done_) rounds_ = questions_.front().round;
  const bool may_be_deferred = questions_.front().defers_large;
  questions_.pop_front();
  received_ += reply.records.size();
  if (reply.records.empty()) {
    if (!may_be_deferred) ++empty_answers_;
  } else {
    record_bytes_ = bytes / reply.records.size();
  }
  is_peer_done_ |= reply.is_complete || empty_answers_ >= empty_answers_max;
  return {};
}

}
