#include "sim/network.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "node/limits.h"
#include "transport/limits.h"

namespace starling::sim {

using namespace std::chrono_literals;

namespace {

constexpr core::Duration answers_pass_for = 30s;  // As Linux has it for UDP.
// A router drops datagrams that would have to wait longer.
constexpr core::Duration router_keeps = 500ms;

}

Network::Network(Timeline& timeline, Receiver& receiver, const Knobs& knobs, std::size_t hosts,
                 core::Prng prng)
    : timeline_{timeline}, receiver_{receiver}, knobs_{knobs}, prng_{prng}, links_of_(hosts) {
  for (std::size_t host = 0; host < hosts; ++host) down_.insert(host);
}

core::Duration Network::between(core::Duration low, core::Duration high) {
  const auto range = static_cast<std::uint64_t>((high - low).count());
  return low + core::Duration{static_cast<std::int64_t>(prng_.below(range + 1))};
}

core::Duration Network::delay(std::size_t from, std::size_t to) {
  const auto [one, other] = pair_of(from, to);
  const auto spread = static_cast<std::uint64_t>(knobs_.distance_spread.count());
  const core::Duration distance{
      static_cast<std::int64_t>(core::mix(one << 32 | other) % (spread + 1))};
  core::Duration queued{};
  for (const auto& way : {std::pair{from, true}, std::pair{to, false}}) {
    if (const auto queue = queues_.find(way); queue != queues_.end()) queued += queue->second;
  }
  return distance + queued + between(knobs_.delay_min, knobs_.delay_min + knobs_.delay_spread);
}

node::LinkPath Network::path_between(std::size_t one, std::size_t other) const {
  if (one % knobs_.lans == other % knobs_.lans || are_at_site(one, other)) return {};
  return {.least_round_trip = node::limits::metered_round_trip};
}

core::Duration Network::extra_silence(const Pair& pair) {
  return link_of(pair).is_metered ? transport::limits::link_metered_extra : 0s;
}

bool Network::path_works(const Pair& pair) const {
  return !is_blocked(pair.first, pair.second) && !is_blocked(pair.second, pair.first);
}

Network::Link& Network::link_of(const Pair& pair) {
  auto& known = links_of_[pair.first];
  const auto found = std::ranges::find(known, pair.second, &LinkTo::other);
  return *(found != known.end() ? *found : known.emplace_back(pair.second, &links_[pair])).link;
}

bool Network::carries(const Pair& pair) { return path_works(pair) && !link_of(pair).is_cut_off; }

bool Network::is_wanted(const Pair& pair) const {
  const Pair turned{pair.second, pair.first};
  return !down_.contains(pair.first) && !down_.contains(pair.second) &&
         ((dialled_.contains(pair) && can_dial(pair.first, pair.second)) ||
          (dialled_.contains(turned) && can_dial(pair.second, pair.first)));
}

// A host dials again when it knows that its connection is dead.
bool Network::is_redialled(const Pair& pair) const {
  const auto& link = links_.at(pair);
  return std::ranges::any_of(link.paused, [&](std::size_t host) {
    const Pair way{host, host == pair.first ? pair.second : pair.first};
    return dialled_.contains(way) && can_dial(way.first, way.second);
  });
}

// ---- datagrams ----------------------------------------------------------------------------------

void Network::send_datagram(std::size_t from, std::size_t to, core::Bytes bytes) {
  ++datagrams_;
  const bool is_mute = mute_.contains(from) || mute_.contains(to);
  if (is_mute || is_blocked(from, to) || prng_.chance(knobs_.loss_per_1000, 1000)) {
    ++lost_;
    return;
  }
  if (!can_dial(to, from)) asked_[{from, to}] = timeline_.time();
  if (!can_dial(from, to)) {
    const auto asked = asked_.find({to, from});
    if (asked == asked_.end() || timeline_.time() > asked->second + answers_pass_for) {
      ++lost_;
      return;
    }
  }
  if (is_thin(from, to)) {
    const auto passed = pass(from, to, bytes.size());
    if (passed > timeline_.time() + router_keeps) {
      ++lost_;
      return;
    }
    return timeline_.at(passed + delay(from, to), [this, from, to, bytes] {
      if (!down_.contains(to)) receiver_.on_datagram(to, from, bytes);
    });
  }
  const int copies = prng_.chance(knobs_.duplicates_per_1000, 1000) ? 2 : 1;
  if (prng_.chance(knobs_.late_per_1000, 1000)) {
    timeline_.after(between(1s, 3min), [this, from, to, bytes] {
      if (!down_.contains(to)) receiver_.on_datagram(to, from, bytes);
    });
  }
  for (int i = 0; i < copies; ++i) {
    timeline_.after(delay(from, to), [this, from, to, bytes] {
      if (!down_.contains(to)) receiver_.on_datagram(to, from, bytes);
    });
  }
}

// ---- links --------------------------------------------------------------------------------------

void Network::dial(std::size_t from, std::size_t to) {
  dialled_.insert({from, to});
  try_later(pair_of(from, to));
}

void Network::undial(std::size_t from, std::size_t to) { dialled_.erase({from, to}); }

void Network::try_later(const Pair& pair) {
  auto& link = link_of(pair);
  if ((link.is_up && !link.is_cut_off) || link.is_trying) return;
  link.is_trying = true;
  // An attempt without an answer also takes its timeout.
  constexpr auto longest = transport::limits::link_retry_most + 5s;
  const bool backs_off = knobs_.limits_handshakes && link.failed_tries > 4;
  timeline_.after(backs_off ? between(longest / 2, longest) : between(1ms, 1s), [this, pair] {
    auto& trying = link_of(pair);
    trying.is_trying = false;
    if ((trying.is_up && !trying.is_cut_off) || !is_wanted(pair)) return;
    const auto [one, other] = pair;
    const bool is_dialled = !trying.is_up || is_redialled(pair);
    if (is_dialled && path_works(pair) && accepts_handshake(pair) &&
        receiver_.is_link_admitted(one, other)) {
      trying.failed_tries = 0;
      trying.is_up ? go_on(pair) : connect(pair);
    } else {
      ++trying.failed_tries;
      try_later(pair);
    }
  });
}

bool Network::accepts_handshake(const Pair& pair) {
  if (!knobs_.limits_handshakes) return true;
  const bool has_first_dialled = dialled_.contains(pair) && can_dial(pair.first, pair.second);
  constexpr pacing::BucketOptions allowance{transport::limits::handshakes_per_second_max,
                                            transport::limits::handshake_burst_max};
  const auto now = timeline_.time();
  return handshakes_.try_emplace(has_first_dialled ? pair.second : pair.first, allowance, now)
      .first->second.take(1, now);
}

void Network::connect(const Pair& pair) {
  auto& link = link_of(pair);
  const std::size_t ends[] = {pair.first, pair.second};
  // A new connection replaces one whose end a host has not noticed yet.
  for (const auto host : ends) {
    const auto peer = host == pair.first ? pair.second : pair.first;
    if (const auto old = link.believed.find(host); old != link.believed.end()) {
      report_down(host, peer, old->second, "replaced");
    }
  }
  link.is_up = true;
  link.is_cut_off = false;
  ++link.epoch;
  link.lanes.clear();
  link.paused.clear();
  for (const auto host : ends) {
    link.believed[host] = link.epoch;
    receiver_.on_link_up(host, host == pair.first ? pair.second : pair.first, link.epoch);
  }
}

void Network::go_on(const Pair& pair) {
  const auto tells = [&](std::size_t host) { return link_of(pair).believed.contains(host); };
  if (!tells(pair.first) || !tells(pair.second)) return close(pair, "ended", 50ms);
  for (const auto host : {pair.first, pair.second}) report_paused(host, pair);
  auto& link = link_of(pair);
  link.is_cut_off = false;
  ++link.epoch;
  link.paused.clear();
  for (auto& [sender, lane] : link.lanes) lane.is_moving = false;
  for (const auto host : {pair.first, pair.second}) {
    link.believed[host] = link.epoch;
    const auto peer = host == pair.first ? pair.second : pair.first;
    receiver_.on_link_continued(host, peer, link.epoch);
  }
  set_in_motion(pair);
}

void Network::cut_off(std::size_t host, bool is_noticed) {
  std::erase_if(asked_, [host](const auto& entry) { return entry.first.first == host; });
  for (auto& [pair, link] : links_) {
    if ((pair.first != host && pair.second != host) || !link.is_up || link.is_cut_off) continue;
    link.is_cut_off = true;
    for (const auto end : {pair.first, pair.second}) {
      const auto notices =
          end == host && is_noticed ? core::Duration{1s} : 15s + extra_silence(pair);
      timeline_.after(between(0ms, notices), [this, end, pair, epoch = link.epoch] {
        if (link_of(pair).is_cut_off && link_of(pair).epoch == epoch) report_paused(end, pair);
      });
    }
    timeline_.after(between(20s, 5min), [this, pair, epoch = link.epoch] {
      if (link_of(pair).is_cut_off && link_of(pair).epoch == epoch) {
        close(pair, "silence for too long", 5s);
      }
    });
    try_later(pair);
  }
}

void Network::close(const Pair& pair, const std::string& reason, core::Duration noticed_within) {
  auto& link = link_of(pair);
  if (!link.is_up) return;
  link.is_up = false;
  link.is_cut_off = false;
  for (const auto& [sender, lane] : link.lanes) frames_dropped_ += lane.queue.size();
  link.lanes.clear();
  for (const auto host : {pair.first, pair.second}) {
    const auto peer = host == pair.first ? pair.second : pair.first;
    timeline_.after(between(0ms, noticed_within), [this, host, peer, epoch = link.epoch, reason] {
      report_down(host, peer, epoch, reason);
    });
  }
  try_later(pair);
}

void Network::report_down(std::size_t host, std::size_t peer, std::uint64_t epoch,
                          const std::string& reason) {
  auto& believed = link_of(pair_of(host, peer)).believed;
  const auto found = believed.find(host);
  if (found == believed.end() || found->second != epoch) return;
  believed.erase(found);
  link_of(pair_of(host, peer)).paused.erase(host);
  receiver_.on_link_down(host, peer, reason);
}

void Network::pause(const Pair& pair) {
  for (const auto host : {pair.first, pair.second}) {
    timeline_.after(between(0ms, 5s), [this, pair, host, epoch = link_of(pair).epoch] {
      auto& link = link_of(pair);
      const auto believed = link.believed.find(host);
      const bool is_same = believed != link.believed.end() && believed->second == epoch;
      if (link.is_up && is_same && !carries(pair)) report_paused(host, pair);
    });
  }
}

void Network::report_paused(std::size_t host, const Pair& pair) {
  if (!link_of(pair).believed.contains(host) || !link_of(pair).paused.insert(host).second) return;
  receiver_.on_link_paused(host, host == pair.first ? pair.second : pair.first);
}

void Network::resume(std::size_t host, const Pair& pair) {
  if (link_of(pair).paused.erase(host) == 0) return;
  receiver_.on_link_resumed(host, host == pair.first ? pair.second : pair.first);
}

void Network::drop_link(std::size_t from, std::size_t to, const std::string& reason) {
  close(pair_of(from, to), reason, 50ms);
}

void Network::send_frame(std::size_t from, std::size_t to, core::Bytes bytes, std::size_t size,
                         Priority priority) {
  ++frames_;
  auto& link = link_of(pair_of(from, to));
  if (!link.is_up) {
    ++frames_dropped_;
    return;
  }
  auto& lane = link.lanes[from];
  // As on a real link (net/byte_stream.h), a queue that is not full takes a frame of any size:
  // otherwise a large record could never be sent behind a small frame.
  if (lane.bytes >= knobs_.link_queue_bytes_max) {
    ++frames_dropped_;
    lane.was_full = true;
    return;
  }
  auto ready = timeline_.time() + delay(from, to);
  for (auto timeout = 200ms;
       knobs_.does_loss_delay_frames && prng_.chance(knobs_.loss_per_1000, 1000); timeout *= 2) {
    ready += timeout + 2 * delay(from, to);
  }
  if (!lane.queue.empty()) ready = std::max(ready, lane.queue.back().ready);
  lane.bytes += size;
  auto position = lane.queue.end();
  if (priority == Priority::urgent && is_thin(from, to)) {
    position = std::ranges::find_if(lane.queue, [](const Waiting& one) {
      return one.priority != Priority::urgent && one.sent < one.size;
    });
  }
  lane.queue.insert(position, {ready, std::move(bytes), size, priority});
  move(from, to);
}

void Network::move(std::size_t from, std::size_t to) {
  auto& link = link_of(pair_of(from, to));
  auto& lane = link.lanes[from];
  if (lane.is_moving || lane.queue.empty()) return;
  lane.is_moving = true;
  const auto& front = lane.queue.front();
  if (is_thin(from, to) && front.sent < front.size) return send_part(from, to);
  timeline_.at(front.ready,
               [this, from, to, epoch = link.epoch] { deliver_front(from, to, epoch); });
}

// When the last of so many bytes has passed the thin links of both hosts.
core::Instant Network::pass(std::size_t from, std::size_t to, std::size_t bytes) {
  const core::Duration takes = core::Duration{1s} * static_cast<std::int64_t>(bytes) / narrow_rate_;
  std::vector<core::Instant*> ways;
  if (narrow_.contains(from)) ways.push_back(&busy_until_[{from, true}]);
  if (narrow_.contains(to)) ways.push_back(&busy_until_[{to, false}]);
  auto passed = timeline_.time();
  for (const auto* way : ways) passed = std::max(passed, *way);
  passed += takes;
  for (auto* way : ways) *way = passed;
  return passed;
}

// A part has as many frames as fit, like a segment of TCP.
void Network::send_part(std::size_t from, std::size_t to) {
  const auto& link = link_of(pair_of(from, to));
  // As much as a node gives to its kernel at a time; nothing can pass that.
  const auto part_bytes = static_cast<std::size_t>(narrow_rate_ / 8);
  std::size_t bytes = 0;
  for (const auto& waiting : link.lanes.at(from).queue) {
    bytes = std::min(part_bytes, bytes + waiting.size - waiting.sent);
    if (bytes == part_bytes) break;
  }
  timeline_.at(pass(from, to, bytes), [this, from, to, bytes, epoch = link.epoch] {
    const auto& now = link_of(pair_of(from, to));
    if (now.is_up && now.epoch == epoch) end_part(from, to, bytes);
  });
}

// An urgent frame may be the first one by now. It gets the part: bytes are bytes.
void Network::end_part(std::size_t from, std::size_t to, std::size_t bytes) {
  const auto pair = pair_of(from, to);
  auto& link = link_of(pair);
  auto& lane = link.lanes[from];
  lane.is_moving = false;
  if (!carries(pair) || held_.contains(pair)) return;  // unblock() or release() continues.
  for (auto waiting = lane.queue.begin(); waiting != lane.queue.end() && bytes > 0; ++waiting) {
    const auto share = std::min(bytes, waiting->size - waiting->sent);
    waiting->sent += share;
    bytes -= share;
    link.has_repair_moved |= share > 0 && waiting->priority == Priority::repair;
  }
  if (timeline_.time() >= link.moved_at + 1s) {
    link.moved_at = timeline_.time();
    const bool has_repair_moved = std::exchange(link.has_repair_moved, false);
    receiver_.on_link_moved(from, to, has_repair_moved);
    receiver_.on_link_moved(to, from, has_repair_moved);
  }
  move(from, to);
}

void Network::deliver_front(std::size_t from, std::size_t to, std::uint64_t epoch) {
  auto& link = link_of(pair_of(from, to));
  if (!link.is_up || link.epoch != epoch) return;
  auto& lane = link.lanes[from];
  lane.is_moving = false;
  const auto pair = pair_of(from, to);
  if (!carries(pair) || held_.contains(pair)) return;  // unblock() or release() continues.
  const auto bytes = std::move(lane.queue.front().bytes);
  lane.bytes -= lane.queue.front().size;
  lane.queue.pop_front();
  if (lane.was_full && lane.bytes < knobs_.link_queue_bytes_max / 2) {
    lane.was_full = false;
    receiver_.on_link_drained(from, to);
  }
  resume(to, pair);
  receiver_.on_frame(to, from, bytes);
  move(from, to);
}

// ---- faults -------------------------------------------------------------------------------------

void Network::block(std::size_t from, std::size_t to) {
  ++blocks_[{from, to}];
  stall(pair_of(from, to));
}

void Network::split(std::size_t first_of_other_side) {
  const auto border = std::max(std::exchange(split_, first_of_other_side), first_of_other_side);
  for (const auto& [pair, link] : links_) {
    if (pair.first >= border || pair.second < border) continue;
    split_ > 0 ? stall(pair) : end_stall(pair);
  }
}

void Network::stall(const Pair& pair) {
  auto& link = link_of(pair);
  const auto stall = ++link.stalls;
  // Keep-alives are blocked too, so the two sides notice. Some networks also forget the connection.
  const bool is_kept = prng_.chance(2, 3);
  timeline_.after(between(3s, 15s + extra_silence(pair)),
                  [this, pair, stall, is_kept, epoch = link.epoch] {
                    const auto& stalled = link_of(pair);
                    if (stalled.stalls != stall || stalled.epoch != epoch || carries(pair)) return;
                    is_kept ? pause(pair) : close(pair, "silence", 5s);
                  });
  timeline_.after(between(20s, 5min), [this, pair, stall, epoch = link.epoch] {
    const auto& stalled = link_of(pair);
    if (stalled.stalls != stall || stalled.epoch != epoch || carries(pair)) return;
    close(pair, "silence for too long", 5s);
  });
}

void Network::unblock(std::size_t from, std::size_t to) {
  const auto found = blocks_.find({from, to});
  if (--found->second > 0) return;
  blocks_.erase(found);
  end_stall(pair_of(from, to));
}

void Network::end_stall(const Pair& pair) {
  if (!path_works(pair)) return;
  ++link_of(pair).stalls;
  set_in_motion(pair);
}

void Network::release(std::size_t a, std::size_t b) {
  held_.erase(held_.find(pair_of(a, b)));
  set_in_motion(pair_of(a, b));
}

void Network::set_in_motion(const Pair& pair) {
  if (!link_of(pair).is_up) return;
  for (const auto host : {pair.first, pair.second}) {
    timeline_.after(delay(pair.first, pair.second),
                    [this, host, pair, epoch = link_of(pair).epoch] {
                      if (link_of(pair).epoch == epoch && carries(pair)) resume(host, pair);
                    });
  }
  for (auto& [sender, lane] : link_of(pair).lanes) {
    for (auto& waiting : lane.queue) waiting.ready = std::max(waiting.ready, timeline_.time());
  }
  move(pair.first, pair.second);
  move(pair.second, pair.first);
}

void Network::host_up(std::size_t host) {
  down_.erase(host);
  for (const auto& [from, to] : dialled_) {
    if (to == host) try_later(pair_of(from, to));
  }
}

void Network::host_down(std::size_t host, bool is_noticed_immediately) {
  down_.insert(host);
  std::erase_if(dialled_, [host](const Pair& dialled) { return dialled.first == host; });
  for (auto& [pair, link] : links_) {
    if (pair.first != host && pair.second != host) continue;
    link.believed.erase(host);
    link.paused.erase(host);
    if (link.is_up && prng_.chance(1, 2)) leave_on_the_way(host, pair);
    close(pair, "connection lost",
          is_noticed_immediately ? core::Duration{50ms} : 5s + extra_silence(pair));
  }
}

// Frames that a host sent before it died still arrive, unless the peer notices the death first.
void Network::leave_on_the_way(std::size_t from, const Pair& pair) {
  auto& link = link_of(pair);
  const auto to = from == pair.first ? pair.second : pair.first;
  if (!carries(pair)) return;
  for (auto& waiting : link.lanes[from].queue) {
    timeline_.at(waiting.ready,
                 [this, from, to, epoch = link.epoch, bytes = std::move(waiting.bytes)] {
                   const auto& believed = link_of(pair_of(from, to)).believed;
                   const auto found = believed.find(to);
                   if (found != believed.end() && found->second == epoch)
                     receiver_.on_frame(to, from, bytes);
                 });
  }
  link.lanes[from].queue.clear();
}

void Network::heal() {
  knobs_.loss_per_1000 = 0;
  knobs_.duplicates_per_1000 = 0;
  knobs_.late_per_1000 = 0;
  knobs_.delay_min = std::min<core::Duration>(knobs_.delay_min, 10ms);
  knobs_.delay_spread = std::min<core::Duration>(knobs_.delay_spread, 10ms);
  // In the daemon, rumours and repairs never fill it (core/limits.h).
  knobs_.link_queue_bytes_max = transport::limits::link_queue_bytes_max;
}

}
