#include "transport/admission.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "core/ids.h"
#include "identity/dial_token.h"
#include "net/address.h"
#include "transport/limits.h"

namespace starling::transport {
namespace {

constexpr pacing::BucketOptions rate_of_source{limits::source_handshakes_per_second_max,
                                               limits::source_handshake_burst_max};

// One IPv6 host can use all addresses that share its first 64 bits.
std::string network_of(const std::string& peer) {
  const auto address = net::SocketAddress::parse(peer).value_or(net::SocketAddress{});
  return {address.ip().begin(), address.ip().begin() + (address.is_ipv4() ? 16 : 8)};
}

using HandshakeSources = std::map<std::uint64_t, std::string>;

std::size_t handshakes_of(const std::string& source, const HandshakeSources& running) {
  return static_cast<std::size_t>(std::ranges::count(std::views::values(running), source));
}

std::uint64_t oldest_of_fullest(const HandshakeSources& running) {
  const auto count_of = [&](const auto& one) { return handshakes_of(one.second, running); };
  return std::ranges::max_element(running, {}, count_of)->first;
}

}

SilentConnections::SilentConnections(net::EventLoop& loop, std::size_t count_max,
                                     core::Duration timeout, OnEnd on_end)
    : loop_{loop},
      count_max_{count_max},
      timeout_{timeout},
      on_end_{std::move(on_end)},
      timer_{loop, [this] { on_time(); }} {}

void SilentConnections::add(std::unique_ptr<net::ByteStream> stream) {
  const auto network = counts_.try_emplace(network_of(stream->peer())).first;
  ++network->second;
  const auto entry = entries_.insert(
      entries_.end(), Entry{std::move(stream), network, loop_.now().instant + timeout_});
  entry->stream->peek([this, entry](core::BytesView first) {
    end(entry, first.empty() ? End::closed : End::spoke, first);
  });
  if (entries_.size() == 1) timer_.arm(entry->deadline);
  if (entries_.size() <= count_max_) return;
  const auto count_of = [](const Entry& one) { return one.network->second; };
  end(std::ranges::max_element(entries_, {}, count_of), End::displaced);
}

void SilentConnections::end(std::list<Entry>::iterator entry, End how, core::BytesView first) {
  auto stream = std::move(entry->stream);
  if (--entry->network->second == 0) counts_.erase(entry->network);
  entries_.erase(entry);
  on_end_(std::move(stream), how, first);
}

void SilentConnections::on_time() {
  while (!entries_.empty() && entries_.front().deadline <= loop_.now().instant) {
    end(entries_.begin(), End::timed_out);
  }
  if (!entries_.empty()) timer_.arm(entries_.front().deadline);
}

HandshakeLimiter::HandshakeLimiter(core::Instant now)
    : members_{{{limits::handshakes_per_second_max, limits::handshake_burst_max}, now},
               rate_of_source},
      strangers_{
          {rate_of_source, now},
          {limits::stranger_handshakes_per_second_max, limits::stranger_handshake_burst_max}} {}

bool HandshakeLimiter::accept_token(core::BytesView first, core::BytesView secret) {
  const auto token = identity::DialToken::find(first);
  if (!token || !token->is_of_cluster(secret)) return false;
  const auto nonce = core::from_hex(token->nonce()).value_or(0);
  if (!nonces_.insert(nonce).second) return false;
  nonces_by_age_.push_back(nonce);
  if (nonces_.size() > limits::dial_tokens_remembered_max) {
    nonces_.erase(nonces_by_age_.front());
    nonces_by_age_.pop_front();
  }
  return true;
}

bool HandshakeLimiter::begin(std::uint64_t connection, const std::string& peer, bool is_member,
                             core::Instant now) {
  if (is_member) {
    const auto host = peer.substr(0, peer.rfind(':'));
    if (handshakes_of(host, member_hosts_) >= limits::source_half_open_max) return false;
    if (member_hosts_.size() >= limits::links_half_open_max) return false;
    if (!members_.take(host, now)) return false;
    member_hosts_.emplace(connection, host);
    return true;
  }
  const auto network = network_of(peer);
  auto& running = stranger_networks_;
  if (running.size() >= limits::source_half_open_max) {
    // Hosts that join together must not displace each other.
    const auto most = handshakes_of(running.at(oldest_of_fullest(running)), running);
    if (most <= handshakes_of(network, running) + 1) return false;
  }
  if (!strangers_.take(network, now)) return false;
  running.emplace(connection, network);
  return true;
}

std::optional<std::uint64_t> HandshakeLimiter::displaced() const {
  if (stranger_networks_.size() <= limits::source_half_open_max) return std::nullopt;
  return oldest_of_fullest(stranger_networks_);
}

void HandshakeLimiter::end(std::uint64_t connection) {
  member_hosts_.erase(connection);
  stranger_networks_.erase(connection);
}

bool HandshakeLimiter::is_of_member(std::uint64_t connection) const {
  return member_hosts_.contains(connection);
}

bool HandshakeLimiter::Rates::take(const std::string& host, core::Instant now) {
  // The table may be cleared: the common rate still holds.
  if (by_host.size() >= limits::rated_hosts_max) by_host.clear();
  return by_host.try_emplace(host, for_each, now).first->second.take(1, now) && of_all.take(1, now);
}

}
