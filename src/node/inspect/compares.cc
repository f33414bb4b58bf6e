#include "node/inspect/compares.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

// Size of an entry on the wire, without its key.
constexpr std::size_t entry_bytes = 128;
// Without a link after this time, the member is asked to dial: it may be behind a router.
constexpr core::Duration call_after = std::chrono::seconds{2};

}

Compares::Compares(Shared& shared, const membership::Membership& members, Sessions& sessions,
                   Neighbours& neighbours, Surveys& surveys)
    : storage_{shared.replica.storage},
      clock_{shared.clock},
      out_{shared.out},
      options_{shared.options},
      links_{shared.links},
      members_{members},
      sessions_{sessions},
      neighbours_{neighbours},
      surveys_{surveys} {}

// ---- calls of applications ----------------------------------------------------------------------

void Compares::on_compare(LocalCompare call) {
  const auto from = call.from.empty() ? self() : find(call.from);
  const auto peer = find(call.peer);
  CompareSummary no;
  no.trouble = why_not_between(from, peer);
  no.from_name = from ? from->name : call.from;
  no.peer_name = peer ? peer->name : call.peer;
  if (!no.trouble.empty()) return send_step(call.reply_to, std::move(no));
  if (from->id == options_.id) return walk(call.reply_to, *peer, call.range);
  when_linked(
      from->id, call.reply_to.client, [this, call, from = *from, peer = *peer, no]() mutable {
        no.trouble = why_not_reach(from);
        no.trouble.empty() ? forward(call, from, peer) : send_step(call.reply_to, std::move(no));
      });
}

void Compares::when_linked(core::NodeId member, ClientId client,
                           std::move_only_function<void()> go_on) {
  const auto* known = members_.members().find(member);
  if (!neighbours_.is_large() || known == nullptr || known->is_gone()) return go_on();
  neighbours_.visit(member);
  if (links_.is_up(member)) return go_on();
  unlinked_.push_back({member, clock_.instant(), std::move(go_on), client});
}

Compares::Side Compares::self() const {
  return {options_.id, options_.name, members_.self().address};
}

core::Result<Compares::Side> Compares::find(const std::string& called) const {
  const auto is_called = [&](const Side& side) {
    return called == side.name || called == side.address || called == core::to_text(side.id);
  };
  if (is_called(self())) return self();
  std::vector<Side> found;
  for (const auto& member : members_.members().rows()) {
    const Side side{member.id, member.name, member.address};
    if (is_called(side)) found.push_back(side);
  }
  if (found.empty()) return core::fail(core::Errc::refused, "no member is called " + called);
  // A host that was set up again has the name of its former id, which is no longer linked.
  const auto is_linked = [&](const Side& side) { return links_.is_up(side.id); };
  const auto linked = std::ranges::count_if(found, is_linked);
  if (linked == 1) return *std::ranges::find_if(found, is_linked);
  if (found.size() == 1) return found.front();
  std::string ids;
  for (const auto& side : found) ids += " " + core::to_text(side.id);
  return core::fail(core::Errc::refused,
                    "several members are called " + called + ", say which by its id:" + ids);
}

std::string Compares::why_not_between(const core::Result<Side>& from,
                                      const core::Result<Side>& peer) {
  if (!from) return from.error().detail;
  if (!peer) return peer.error().detail;
  if (from->id == peer->id) return "both are " + from->name + ": there is nothing to compare";
  return "";
}

std::string Compares::why_not_reach(const Side& side) const {
  if (links_.is_up(side.id)) return "";
  auto why = "no link to " + side.name + " at " + side.address;
  const auto* member = members_.members().find(side.id);
  const auto* helper = member == nullptr ? nullptr : members_.members().find(member->helper);
  if (helper != nullptr && links_.is_up(helper->id)) {
    why += "; a member that has one can compare: starling diff " + helper->name + " " + side.name;
  }
  return why;
}

void Compares::on_client_gone(ClientId client) {
  std::erase_if(unlinked_, [client](const Unlinked& one) { return one.client == client; });
  stop_walks([&](const auto& reply_to) {
    const auto* application = std::get_if<ReplyTo>(&reply_to);
    return application != nullptr && application->client == client;
  });
  forwarded_.close_if([&](std::uint64_t number, const Forwarded& forwarded) {
    if (forwarded.reply_to.client != client) return false;
    cancel_forwarded(number, forwarded);
    return true;
  });
}

// ---- comparisons that this node drives ----------------------------------------------------------

void Compares::walk(std::variant<ReplyTo, Peer> reply_to, const Side& peer,
                    const core::Range& range) {
  const auto number = ++numbers_;
  walks_.emplace(
      number, Walk{.reply_to = std::move(reply_to), .peer = peer.id, .sent_at = clock_.instant()});
  when_linked(peer.id, {}, [this, number, peer, range] {
    if (walks_.contains(number)) begin_walk(number, peer, range);
  });
}

void Compares::begin_walk(std::uint64_t number, const Side& peer, const core::Range& range) {
  CompareSummary no;
  no.trouble = storage_.is_loaded() ? why_not_reach(peer) : "this node is opening its store";
  if (!no.trouble.empty()) {
    no.from_name = options_.name;
    no.peer_name = peer.name;
    no.peer = peer.id;
    return on_step(number, std::move(no));
  }
  const auto session =
      sessions_.compare(peer.id, peer.name, range,
                        [this, number](CompareStep step) { on_step(number, std::move(step)); });
  if (const auto begun = walks_.find(number); begun != walks_.end()) {
    begun->second.session = session;
  }
}

template <typename Predicate>
void Compares::stop_walks(Predicate is_meant) {
  std::erase_if(walks_, [&](const auto& entry) {
    if (!is_meant(entry.second.reply_to)) return false;
    sessions_.cancel_compare(entry.second.session);
    return true;
  });
}

void Compares::on_step(std::uint64_t number, CompareStep step) {
  const auto at = walks_.find(number);
  STARLING_ASSERT(at != walks_.end());
  const bool is_last = std::holds_alternative<CompareSummary>(step);
  if (const auto* application = std::get_if<ReplyTo>(&at->second.reply_to)) {
    send_step(*application, std::move(step));
  } else if (is_last) {
    send_gathered(at->second, std::get<CompareSummary>(std::move(step)));
  } else {
    gather(at->second, std::get<CompareEntry>(std::move(step)));
  }
  if (is_last) walks_.erase(at);
}

void Compares::send_step(const ReplyTo& reply_to, CompareStep step) {
  std::visit([&](auto& one) { out_.at_once(Reply{reply_to.answer, std::move(one)}); }, step);
}

void Compares::gather(Walk& walk, CompareEntry entry) {
  const auto bytes = entry.key.size() + entry_bytes;
  if (walk.gathered_bytes + bytes > core::limits::listing_bytes_max) send_gathered(walk, {});
  walk.gathered_bytes += bytes;
  walk.gathered.push_back(std::move(entry));
}

void Compares::send_gathered(Walk& walk, std::optional<CompareSummary> summary) {
  const auto& peer = std::get<Peer>(walk.reply_to);
  if (summary && summary->trouble.size() > core::limits::reason_bytes_max) {
    summary->trouble.resize(core::limits::reason_bytes_max);
  }
  walk.gathered_bytes = 0;
  walk.sent_at = clock_.instant();
  out_.at_once(SendFrame{peer.id,
                         {clock_.hlc(), CompareReply{peer.number, std::exchange(walk.gathered, {}),
                                                     std::move(summary)}}});
}

// ---- requests of peers --------------------------------------------------------------------------

core::Result<void> Compares::on_request(core::NodeId peer, const CompareRequest& request) {
  const Peer reply_to{peer, request.number};
  std::size_t of_peer = 0;
  for (const auto& [number, walk] : walks_) {
    const auto* other = std::get_if<Peer>(&walk.reply_to);
    if (other == nullptr || other->id != peer) continue;
    if (*other == reply_to) {
      return core::fail(core::Errc::unexpected, "a second comparison with the same number");
    }
    ++of_peer;
  }
  const auto side = find(core::to_text(request.peer));
  CompareSummary no;
  if (!side) {
    no.trouble = "no member has the id " + core::to_text(request.peer);
  } else if (side->id == options_.id) {
    no.trouble = "it cannot be compared with itself";
  } else if (of_peer >= limits::compares_for_peer_max) {
    no.trouble = "it already runs " + std::to_string(of_peer) + " comparisons for this node";
  } else {
    walk(reply_to, *side, request.range);
    return {};
  }
  Walk refused{.reply_to = reply_to};
  no.from_name = options_.name;
  no.peer = request.peer;
  send_gathered(refused, std::move(no));
  return {};
}

void Compares::on_cancel(core::NodeId peer, const CompareCancel& cancel) {
  stop_walks([&](const auto& reply_to) {
    const auto* other = std::get_if<Peer>(&reply_to);
    return other != nullptr && *other == Peer{peer, cancel.number};
  });
}

// ---- comparisons that another node drives -------------------------------------------------------

void Compares::forward(const LocalCompare& call, const Side& from, const Side& peer) {
  const auto number =
      forwarded_.open({call.reply_to, from, peer, call.range}, {from.id}, clock_.instant());
  out_.at_once(SendFrame{from.id, {clock_.hlc(), CompareRequest{number, peer.id, call.range}}});
}

core::Result<void> Compares::on_reply(core::NodeId peer, CompareReply reply) {
  const auto purpose = forwarded_.purpose_of(reply.number, peer);
  if (!purpose) return std::unexpected{purpose.error()};
  if (*purpose == nullptr) return {};  // Cancelled before this reply arrived.
  auto& forwarded = **purpose;
  for (const auto& entry : reply.entries) {
    if (!forwarded.range.contains(entry.key)) {
      return core::fail(core::Errc::unexpected, "a difference outside the compared range");
    }
  }

  // Every check has passed. From here on nothing can fail.
  forwarded_.on_progress(reply.number, clock_.instant());
  forwarded.entries += reply.entries.size();
  for (auto& entry : reply.entries) send_step(forwarded.reply_to, std::move(entry));
  if (!reply.summary) return {};
  auto& summary = *reply.summary;
  if (!summary.trouble.empty()) {
    summary.trouble = forwarded.from.name + " says: " + summary.trouble;
  } else if (summary.keys_differ != forwarded.entries) {
    // A link whose queue is full drops frames.
    summary.trouble = "some differences that " + forwarded.from.name + " found did not arrive";
  }
  send_step(forwarded.reply_to, std::move(summary));
  forwarded_.on_answered(reply.number, peer);
  return {};
}

void Compares::cancel_forwarded(std::uint64_t number, const Forwarded& forwarded) {
  out_.at_once(SendFrame{forwarded.from.id, {clock_.hlc(), CompareCancel{number}}});
}

void Compares::abandon(const Forwarded& forwarded, std::string why) {
  CompareSummary no;
  no.trouble = std::move(why);
  no.from_name = forwarded.from.name;
  no.peer_name = forwarded.peer.name;
  no.peer = forwarded.peer.id;
  no.keys_differ = forwarded.entries;
  send_step(forwarded.reply_to, std::move(no));
}

// ---- links and time -----------------------------------------------------------------------------

void Compares::on_link_down(core::NodeId peer) {
  stop_walks([&](const auto& reply_to) {
    const auto* other = std::get_if<Peer>(&reply_to);
    return other != nullptr && other->id == peer;
  });
  forwarded_.on_link_down(peer, [&](const Forwarded& forwarded) {
    abandon(forwarded, "the link to " + forwarded.from.name + " went down");
  });
}

void Compares::on_time() {
  const auto now = clock_.instant();
  for (auto& [number, walk] : walks_) {
    // A long comparison keeps its links.
    if (walk.peer) neighbours_.visit(walk.peer);
    const auto* reply_to = std::get_if<Peer>(&walk.reply_to);
    if (reply_to == nullptr) continue;
    neighbours_.visit(reply_to->id);
    if (now >= walk.sent_at + limits::compare_keepalive) send_gathered(walk, {});
  }
  forwarded_.on_time(now, [&](std::uint64_t number, const Forwarded& forwarded, core::NodeId) {
    cancel_forwarded(number, forwarded);
    abandon(forwarded, forwarded.from.name + " has gone silent");
  });
}

std::optional<core::Instant> Compares::next_deadline() const {
  auto earliest = forwarded_.next_deadline();
  for (const auto& [number, walk] : walks_) {
    if (!std::holds_alternative<Peer>(walk.reply_to)) continue;
    core::take_earlier(earliest, std::optional{walk.sent_at + limits::compare_keepalive});
  }
  for (const auto& waiting : unlinked_) {
    const auto wait = waiting.has_called ? core::Duration{limits::neighbour_timeout} : call_after;
    core::take_earlier(earliest, std::optional{waiting.since + wait});
  }
  return earliest;
}

void Compares::end_turn() {
  const auto now = clock_.instant();
  for (auto& waiting : std::exchange(unlinked_, {})) {
    if (links_.is_up(waiting.member) || now >= waiting.since + limits::neighbour_timeout) {
      waiting.go_on();
      continue;
    }
    if (now >= waiting.since + call_after && !std::exchange(waiting.has_called, true)) {
      surveys_.call(waiting.member);
    }
    unlinked_.push_back(std::move(waiting));
  }
  for (auto& [number, walk] : walks_) {
    if (!walk.gathered.empty()) send_gathered(walk, {});
  }
}

}
