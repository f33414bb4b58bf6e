#include "node/overlay/refused_peers.h"

#include <algorithm>
#include <chrono>
#include <ranges>

#include "node/limits.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration log_again_after = 1h;
// Anybody can dial this node, from many addresses. So the log is limited for all of them together.
constexpr core::Duration log_pause = 1min;
constexpr core::Duration remembered_for = 2min;  // After the next attempt was due.
// A host that several addresses refuse can pause for this long. See pacing/refusal_backoff.h.
constexpr core::Duration caller_pause_max = 5h;

// An upper estimate for the next pause of a refused host. Pauses grow quickly at first, but seldom
// beyond an hour.
core::Duration next_pause_after(core::Duration longest) {
  return std::clamp<core::Duration>(1h, longest, 4 * longest);
}

// Both sides print this, and both texts move the host that is alone.
std::string advice_about_stranger(bool is_alone) {
  return is_alone
             ? "if this host should be in a cluster, run starling invite on one of your members, "
               "then starling join here (with --keep-data if it holds keys)"
             : "if that host is yours and starling members there lists no other host, run starling "
               "invite here, then starling join there (with --keep-data if it holds keys)";
}

std::string text_of_unknown_key(const PeerRefused& refused, bool is_alone) {
  auto text = "its key is not in the roster; " + advice_about_stranger(is_alone);
  // A new member is a stranger here if this node has forgotten the one that vouches for it.
  if (!is_alone && was_dialled(refused)) {
    text +=
        "; if the members were replaced while this host was offline, run starling invite on one of "
        "your current members, then starling join --keep-data on this host";
  }
  return text;
}

}

std::string text_of(const PeerRefused& refused, bool is_alone) {
  const bool is_by_peer = refused.is_by_peer;
  switch (refused.reason) {
    case LinkRefusal::none:
      break;
    case LinkRefusal::other_cluster:
      return "it belongs to another cluster, or to none; " + advice_about_stranger(is_alone);
    case LinkRefusal::other_version:
      return "it uses a different protocol version; upgrade starlingd on the node that has the "
             "older release";
    case LinkRefusal::not_encrypted:
      return "it does not accept encrypted connections; check that a starlingd of the same release "
             "is listening there";
    case LinkRefusal::stranger:
      if (!is_by_peer) return text_of_unknown_key(refused, is_alone);
      return is_alone ? "it does not know this node's key; to join, run starling invite there, "
                        "then starling join here (with --keep-data if this node holds keys)"
                      : "it does not know this node's key yet; if one of the two hosts cannot "
                        "reach any member, run starling invite on the other, then starling join "
                        "--keep-data on the isolated host";
    case LinkRefusal::other_key:
      // Which of the two is behind cannot always be proved.
      return is_by_peer ? "it has a different key on record for this node, because an old disk was "
                          "restored here or a copy of this node changed the key; run starling "
                          "cluster forget --expel and starling invite there, then starling join "
                          "here with --keep-data"
                        : "its key does not match the one on record for its id, so either it is a "
                          "copy or one of the two hosts is running from an old disk; if both are "
                          "yours, run starling invite on the one that other members accept, then "
                          "starling join on the other with --keep-data";
    case LinkRefusal::forgotten:
      return is_by_peer
                 ? "it says that this node was forgotten; to rejoin, run starling invite there, "
                   "then starling join here with --keep-data"
                 : "it claims an id that was forgotten; if you retired that host, stop its daemon "
                   "and this warning will clear by itself; if it is yours and should rejoin, "
                   "run starling invite here, then starling join there with --keep-data";
    case LinkRefusal::absent:
      return is_by_peer ? "it says that this node was removed automatically; this node will rejoin "
                          "by itself"
                        : "it was removed automatically, and will rejoin by itself";
    case LinkRefusal::return_later:
      return is_by_peer ? "it has removed this node in order to purge; this node will rejoin "
                          "automatically afterwards"
                        : "it was removed so that the members can purge, and will rejoin "
                          "automatically afterwards";
    case LinkRefusal::copied:
      return "two hosts are running copies of its data directory; both will take new ids "
             "automatically";
  }
  return "it gave no reason";
}

std::string rejoin_text(const PeerRefused& refused) {
  return "found a member at " + refused.address + ": " + text_of(refused, false);
}

bool was_dialled(const PeerRefused& refused) {
  return refused.address.contains(':') && !refused.address.ends_with(']');
}

std::optional<core::Notice> RefusedPeers::on_refused(const PeerRefused& refused,
                                                     const std::string& name, core::Instant now,
                                                     bool is_alone) {
  const bool is_dialled = was_dialled(refused);
  const bool is_new = !peers_.contains(refused.address);
  if (is_new) ensure_capacity(is_dialled);
  auto& peer = peers_[refused.address];
  const auto pause = now - peer.heard_at;
  const bool is_retry = !is_new && pause <= caller_pause_max;
  peer.longest_pause = is_retry ? std::max(peer.longest_pause, pause) : core::Duration{};
  const auto reason = text_of(refused, is_alone);
  if (is_dialled && peer.shown.reason != reason) peer.logged_at.reset();
  peer.shown = {name, refused.address, reason, {}, is_dialled, refused.reason, refused.is_by_peer};
  peer.heard_at = now;
  peer.retry_at = now + (is_dialled ? refused.pause : next_pause_after(peer.longest_pause));
  const bool is_too_early = !is_dialled && now < next_log_at_;
  if (is_too_early || (peer.logged_at && now < *peer.logged_at + log_again_after)) return {};
  peer.logged_at = now;
  if (!is_dialled) next_log_at_ = now + log_pause;
  const auto whom = name.empty() ? refused.address : name + " at " + refused.address;
  return core::Notice{core::Severity::warning, "link",
                      "no link to " + whom + ": " + reason + retry_text(refused.pause)};
}

// Nodes that this one has dialled are named in its configuration or roster. Others do not displace
// them.
void RefusedPeers::ensure_capacity(bool is_dialled) {
  const auto is_alike = [is_dialled](const auto& entry) {
    return entry.second.shown.was_dialled == is_dialled;
  };
  if (static_cast<std::size_t>(std::ranges::count_if(peers_, is_alike)) <
      limits::refused_peers_max) {
    return;
  }
  auto alike = peers_ | std::views::filter(is_alike);
  const auto oldest =
      std::ranges::min_element(alike, {}, [](const auto& entry) { return entry.second.heard_at; });
  peers_.erase(oldest->first);
}

void RefusedPeers::on_accepted(const membership::Address& address) {
  peers_.erase(address);
  peers_.erase(address.substr(0, address.rfind(':')));
}

std::vector<RefusedPeer> RefusedPeers::list(
    core::Instant now, const std::function<bool(const membership::Address&)>& is_dialled) const {
  std::vector<RefusedPeer> listed;
  for (const auto& [address, peer] : peers_) {
    if (now >= peer.retry_at + remembered_for) continue;
    const bool is_paused = peer.shown.was_dialled && peer.retry_at > peer.heard_at;
    const bool is_given_up = is_paused && is_dialled && !is_dialled(address);
    if (is_given_up && now >= peer.heard_at + remembered_for) continue;
    listed.push_back(peer.shown);
    listed.back().heard_ago = now - peer.heard_at;
    if (is_paused && !is_given_up) listed.back().retry_in = std::max(peer.retry_at, now) - now;
  }
  // Only some may be shown: those first that this node wants a link to.
  std::ranges::stable_partition(listed, &RefusedPeer::was_dialled);
  return listed;
}

}
