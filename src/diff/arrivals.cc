#include "diff/arrivals.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/assert.h"
#include "core/context.h"

namespace starling::diff {
namespace {

using namespace std::chrono_literals;
using Version = Looked::Version;

bool is_sibling(const Delta& delta) { return core::space_of(delta.key()) == core::siblings; }

// A write of the base record removes such a record, and leaves no tombstone in its place.
bool ends_with_base(const Delta& delta) {
  if (!core::is_element(delta.key())) return is_sibling(delta);
  return !delta.newer().tombstone && core::split_element(delta.key()).suffix.empty();
}

core::RecordHead head_of(const Version& version) {
  return core::decode_record_header(version.record).value_or(core::RecordHeader{}).head;
}

// Whether `node`, which holds `now`, has received `awaited` or a successor.
bool has_received(core::NodeId node, const Version& now, const Excerpt& awaited) {
  const auto& head = awaited.record.head;
  const auto held = core::decode_record(now.record).value_or(core::Record{});
  if (held.head < head) return false;
  const auto share = share_of(awaited.key, awaited.record);
  const auto held_share = share_of(awaited.key, held);
  if (share && held_share && held.head.stamp == head.stamp) {
    return held_share->added.includes(share->added) && held_share->taken.includes(share->taken);
  }
  // A later write of the node itself is no sign that anything has arrived.
  return held.head == head || held.head.made().origin != node || now.heard >= head.made().hlc ||
         (!head.is_amended() &&
          (held.head.stamp == head.stamp || core::has_seen(held, head.stamp)));
}

}

Arrivals::Arrivals(Conversation& conversation, std::deque<Delta>& deltas, core::Hlc read_at)
    : conversation_{conversation},
      read_at_{read_at},
      began_at_{conversation.host.instant()},
      next_round_at_{began_at_} {
  if (conversation.is_either_frozen()) return;
  for (auto& delta : deltas) {
    if (is_fresh(delta.newer()) || ends_with_base(delta)) due_.push_back(&delta);
  }
}

bool Arrivals::is_fresh(const core::RecordHead& head) const {
  return read_at_.signed_ms() - head.made().hlc.signed_ms() < core::ms_of(limits::arrival_timeout);
}

void Arrivals::advance() {
  if (on_a_ && on_b_) handle_answers();
  if (!looking_.empty()) return;
  if (due_.empty() && conversation_.host.instant() >= next_round_at_) due_.swap(later_);
  if (!due_.empty()) look();
}

std::optional<core::Instant> Arrivals::next_deadline() const {
  if (!looking_.empty() || later_.empty()) return std::nullopt;
  return next_round_at_;
}

void Arrivals::look() {
  STARLING_ASSERT(!on_a_ && !on_b_);  // They would be taken for answers to the new question.
  Look question;
  auto& keys = question.keys;
  std::optional<std::size_t> last_base;
  std::size_t bytes = 0;
  const auto add = [&](core::BytesView key, core::NodeId writer) {
    bytes += key.size();
    keys.push_back({core::Bytes{key}, writer});
    return keys.size() - 1;
  };
  while (!due_.empty() && keys.size() + 2 <= limits::looked_keys_max &&
         bytes < conversation_.answer_bytes) {
    auto& sought = looking_.emplace_back(due_.front());
    due_.pop_front();
    const auto& delta = *sought.delta;
    if (is_fresh(delta.newer()) || is_sibling(delta)) {
      sought.record = add(delta.key(), delta.newer().made().origin);
    }
    if (!ends_with_base(delta)) continue;
    const auto base = core::key_for_users(delta.key());
    if (!last_base || keys[*last_base].key != base) last_base = add(base, {});
    sought.base = last_base;
  }
  conversation_.ask<Looked>(question, [this, count = keys.size()](Looked looked) {
    if (looked.versions.size() == count) on_b_ = std::move(looked);
    return on_b_.has_value();
  });
  conversation_.host.look_up(
      std::move(question),
      conversation_.lifetime.guard([this](Looked looked) { on_a_ = std::move(looked); }));
}

void Arrivals::handle_answers() {
  for (const auto& sought : std::exchange(looking_, {})) {
    sought.delta->has_arrived = has_arrived(sought);
    if (!sought.delta->has_arrived && may_arrive(sought)) later_.push_back(sought.delta);
  }
  on_a_.reset();
  on_b_.reset();
  if (!due_.empty() || later_.empty()) return;
  const auto now = conversation_.host.instant();
  const auto until = began_at_ + limits::arrival_timeout;
  if (now >= until) ++conversation_.waits_in_vain;
  if (now >= until || conversation_.waits_in_vain >= limits::waits_in_vain_max ||
      conversation_.is_either_frozen()) {
    later_.clear();
  }
  next_round_at_ = std::min(until, now + 20ms + (now - began_at_) / 2);
}

bool Arrivals::has_arrived(const Sought& sought) const {
  const auto& delta = *sought.delta;
  if (sought.base && !is_sibling(delta)) {
    const auto floor = std::min(head_of(on_a_->versions[*sought.base]).stamp,
                                head_of(on_b_->versions[*sought.base]).stamp);
    if (delta.newer().stamp <= floor) return true;
  }
  if (!sought.record) return false;
  const auto& a = on_a_->versions[*sought.record];
  const auto& b = on_b_->versions[*sought.record];
  if (head_of(a) == head_of(b)) return true;
  const bool is_a_ahead = delta.is_a_ahead();
  if (is_sibling(delta) && (is_a_ahead ? a : b).record.empty()) return true;
  // Two versions of a share are joined, so each side needs that of the other.
  const bool needs_both = delta.a && delta.b && core::is_share(delta.key()) &&
                          delta.a->record.head.stamp == delta.b->record.head.stamp;
  if ((is_a_ahead || needs_both) && !has_received(conversation_.peer, b, *delta.a)) return false;
  return (is_a_ahead && !needs_both) || has_received(conversation_.host.id(), a, *delta.b);
}

bool Arrivals::may_arrive(const Sought& sought) const {
  if (is_fresh(sought.delta->newer())) return true;
  return sought.base && (is_fresh(head_of(on_a_->versions[*sought.base])) ||
                         is_fresh(head_of(on_b_->versions[*sought.base])));
}

}
