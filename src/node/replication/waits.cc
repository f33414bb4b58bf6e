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

bool Waits::awaits(core::NodeId member, core::Cut cut) const {
  return std::ranges::any_of(waits_, [&](const LocalWait& wait) {
    return wait.written <= core::end_of(cut) &&
           wait.written > progress_.holds_our_writes_to(member);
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
  return wait.written == core::Hlc{} || progress_.holders_of(wait.written) >= peers;
}

void Waits::answer(const LocalWait& wait) {
  out_.immediately(Reply{wait.reply_to.answer, Holders{progress_.holders_of(wait.written)}});
}

}
