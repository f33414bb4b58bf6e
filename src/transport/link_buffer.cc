#include "transport/link_buffer.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "core/little_endian.h"

namespace starling::transport {

bool LinkBuffer::push(Message message, Priority priority) {
  const bool has_reserve = priority == Priority::urgent && urgent_bytes_ < limits_.bytes_max / 8;
  if (is_full() && !has_reserve) return false;
  auto& large = large_[priority == Priority::repair];
  if (large.held == 0 && message->size() > core::limits::large_message_bytes)
    large = {message.get(), message->size()};
  held_bytes_ += message->size();
  unsent_bytes_ += message->size();
  ++messages_;
  if (priority == Priority::urgent) {
    urgent_bytes_ += message->size();
    urgent_.push_back(std::move(message));
  } else {
    waiting_.push_back({std::move(message),
                        priority == Priority::repair ? FrameKind::repair_part : FrameKind::part});
  }
  return true;
}

std::optional<core::Bytes> LinkBuffer::take_frame(std::size_t payload_bytes_max) {
  if (written_ == sent_.size()) {
    if (!urgent_.empty()) {
      const auto size = urgent_.front()->size();
      sent_.push_back({std::move(urgent_.front()), 0, size, FrameKind::urgent});
      urgent_.pop_front();
    } else if (!waiting_.empty()) {
      auto& [message, part_kind, taken] = waiting_.front();
      const auto size = std::min(message->size() - taken, payload_bytes_max);
      const bool is_last = taken + size == message->size();
      sent_.push_back({message, taken, size, is_last ? FrameKind::end : part_kind});
      taken += size;
      if (is_last) waiting_.pop_front();
    } else {
      return std::nullopt;
    }
  }
  const auto& next = sent_[written_++];
  unsent_bytes_ -= next.size;
  return make_frame(core::BytesView{*next.message}.substr(next.begin, next.size), next.kind);
}

std::size_t LinkBuffer::memory(std::set<const core::Bytes*>& counted) const {
  auto bytes = partial_.capacity();
  const auto add = [&](const Message& message) {
    if (counted.insert(message.get()).second) bytes += message->size();
  };
  for (const auto& message : urgent_) add(message);
  for (const auto& one : waiting_) add(one.message);
  for (const auto& one : sent_) add(one.message);
  return bytes;
}

core::Result<void> LinkBuffer::on_confirmed(std::uint64_t frames) {
  if (frames < confirmed_ || frames > confirmed_ + sent_.size()) {
    return core::fail(core::Errc::unexpected, "the peer acknowledged frames that were never sent");
  }
  // The peer may have more of them from an earlier connection. On this one it counts on getting
  // them again.
  forget_before(std::min(frames, confirmed_ + written_));
  return {};
}

core::Result<std::uint64_t> LinkBuffer::send_again_from(std::uint64_t frames) {
  if (frames > confirmed_ + sent_.size()) {
    return core::fail(core::Errc::unexpected,
                      "the peer claims to have frames that were never sent");
  }
  for (std::size_t i = 0; i < written_; ++i) unsent_bytes_ += sent_[i].size;
  written_ = 0;
  repeated_ = 0;  // What the last connection still owed does not come on this one.
  forget_before(std::max(frames, confirmed_));
  return confirmed_;
}

void LinkBuffer::forget_before(std::uint64_t frames) {
  for (; confirmed_ < frames; ++confirmed_) {
    const auto& [message, begin, size, kind] = sent_.front();
    held_bytes_ -= size;
    for (auto& large : large_) {
      if (large.message == message.get()) large.held -= std::min(large.held, size);
    }
    if (kind == FrameKind::urgent) urgent_bytes_ -= size;
    if (kind == FrameKind::urgent || kind == FrameKind::end) --messages_;
    has_repair_moved_ |= kind == FrameKind::repair_part;
    if (written_ > 0) {
      --written_;
    } else {
      unsent_bytes_ -= size;
    }
    sent_.pop_front();
  }
}

core::Result<void> LinkBuffer::receive_from(std::uint64_t frames) {
  if (frames > received_) {
    return core::fail(core::Errc::unexpected, "the peer skipped frames");
  }
  repeated_ = received_ - frames;
  return {};
}

core::Result<void> LinkBuffer::on_frame(FrameKind kind, core::BytesView payload,
                                        const std::function<void(core::BytesView)>& take) {
  unconfirmed_bytes_ += payload.size();
  if (repeated_ > 0) {
    --repeated_;
    return {};
  }
  ++received_;
  if (kind == FrameKind::urgent || (kind == FrameKind::end && partial_.empty())) {
    take(payload);
    return {};
  }
  if (partial_.size() + payload.size() > core::limits::frame_bytes_max) {
    return core::fail(core::Errc::over_limit, "a multi-part message exceeds the size limit");
  }
  partial_ += payload;
  has_repair_moved_ |= kind == FrameKind::repair_part && !payload.empty();
  if (kind == FrameKind::end) take(std::exchange(partial_, {}));
  return {};
}

core::Bytes LinkBuffer::confirm() {
  unconfirmed_bytes_ = 0;
  // On this connection the peer has not come further.
  auto count = core::little_endian(received_ - repeated_);
  while (count.ends_with('\0')) count.pop_back();
  return make_frame(count, FrameKind::received);
}

}
