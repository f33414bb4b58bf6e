#include "node/replication/waits.h"

#include <algorithm>

#include "node/limits.h"

namespace starling::node {

void Waits::on_wait(LocalWait wait) {
  if (is_over(wait)) return answer(wait);
  if (waits_.size() >= limits::waits_max) {
    return shared_.refuse(wait.reply_to, Refusal::overloaded);
  }
  waits_.push_back(std::move(wait));
  out_.after_synced([] {});  // Starts a sync now: a write is sent to peers only when it is durable.
}

void Waits::on_cancel(ClientId client) {
  std::erase_if(waits_, [client](const LocalWait& wait) { return wait.reply_to.client == client; });
}

void Waits::on_held(core::NodeId member, core::Hlc bound) {
  if (neighbours_.is_large()) return;
  held_[member] = std::max(held_[member], bound);
  const auto& roster = shared_.replica.storage.stability.membership_history();
  std::erase_if(held_, [&](const auto& one) { return !roster.contains(one.first); });
}

bool Waits::holds(core::NodeId member, core::Hlc written) const {
  const auto held = held_.find(member);
  return (held != held_.end() && held->second >= written) ||
         log_.held_by_one([member](core::NodeId id) { return id == member; }) >= written;
}

std::size_t Waits::holders_of(core::Hlc written) const {
  if (neighbours_.is_large()) return log_.held_by(written);
  const auto& roster = shared_.replica.storage.stability.membership_history();
  return static_cast<std::size_t>(std::ranges::count_if(roster.intervals(), [&](const auto& one) {
    return one.is_member() && one.id != shared_.options.id && holds(one.id, written);
  }));
}

bool Waits::awaits(core::NodeId member, core::Cut cut) const {
  return std::ranges::any_of(waits_, [&](const LocalWait& wait) {
    return wait.written <= core::end_of(cut) && !holds(member, wait.written);
  });
}

void Waits::review() {
  std::erase_if(waits_, [this](const LocalWait& wait) {
    if (!is_over(wait)) return false;
    answer(wait);
    return true;
  });
}

void Waits::on_time() {
  const auto now = clock_.instant();
  std::erase_if(waits_, [&](const LocalWait& wait) {
    if (!wait.deadline || now < *wait.deadline) return false;
    answer(wait);
    return true;
  });
}

std::optional<core::Instant> Waits::next_deadline() const {
  std::optional<core::Instant> earliest;
  for (const auto& wait : waits_) core::keep_earlier(earliest, wait.deadline);
  return earliest;
}

// A client that wrote nothing has nothing to wait for. In a large cluster only neighbours
// acknowledge, so it is no use to wait for more.
bool Waits::is_over(const LocalWait& wait) const {
  std::size_t peers = wait.peers;
  if (neighbours_.is_large() && !neighbours_.linked().empty()) {
    peers = std::min(peers, neighbours_.linked().size());
  }
  return wait.written == core::Hlc{} || holders_of(wait.written) >= peers;
}

void Waits::answer(const LocalWait& wait) {
  out_.immediately(Reply{wait.reply_to.answer, Holders{holders_of(wait.written)}});
}

}
