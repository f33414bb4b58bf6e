#pragma once
// Decides which incoming connections get a TLS handshake, so that unknown hosts ("strangers")
// cannot lock members out.
//
//   accepted ──▶ SilentConnections ──first bytes──▶ HandshakeLimiter ──▶ handshake, or closed

#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "net/byte_stream.h"
#include "net/watches.h"
#include "pacing/token_bucket.h"

namespace starling::transport {

// Holds accepted connections until their first bytes arrive.
class SilentConnections {
 public:
  enum class End { spoke, closed, timed_out, displaced };
  // Takes each connection back, unread. `first` is empty unless the peer has sent something.
  using OnEnd =
      std::move_only_function<void(std::unique_ptr<net::ByteStream>, End, core::BytesView first)>;

  SilentConnections(net::EventLoop& loop, std::size_t count_max, core::Duration timeout,
                    OnEnd on_end);

  // If there are too many, the network with the most connections loses its oldest one.
  void add(std::unique_ptr<net::ByteStream> stream);

 private:
  struct Entry {
    std::unique_ptr<net::ByteStream> stream;
    std::map<std::string, std::size_t>::iterator network;
    core::Instant deadline;
  };

  void end(std::list<Entry>::iterator entry, End how, core::BytesView first = {});
  void on_time();

  net::EventLoop& loop_;
  const std::size_t count_max_;
  const core::Duration timeout_;
  OnEnd on_end_;
  std::list<Entry> entries_;                   // The oldest first.
  std::map<std::string, std::size_t> counts_;  // By network.
  net::Timer timer_;
};

// Limits the rate and the number of handshakes. Members and strangers have separate budgets.
class HandshakeLimiter {
 public:
  explicit HandshakeLimiter(core::Instant now);

  // Whether a connection's first bytes have a new dial token of the cluster with this secret.
  bool accept_token(core::BytesView first, core::BytesView secret);
  // Whether the connection with this number may begin its handshake. `peer`: "host:port".
  bool begin(std::uint64_t connection, const std::string& peer, bool is_member, core::Instant now);
  // Call after begin(). Returns the handshake to evict, if any: the oldest from whichever stranger
  // network has the most handshakes running.
  std::optional<std::uint64_t> displaced() const;
  void end(std::uint64_t connection);
  // Whether the handshake runs on the budget of members.
  bool is_of_member(std::uint64_t connection) const;

 private:
  struct Rates {
    pacing::TokenBucket of_all;
    pacing::BucketOptions for_each;
    std::map<std::string, pacing::TokenBucket> by_host{};

    bool take(const std::string& host, core::Instant now);
  };

  Rates members_;
  Rates strangers_;
  // The running handshakes, by connection and so the oldest first.
  std::map<std::uint64_t, std::string> member_hosts_;
  std::map<std::uint64_t, std::string> stranger_networks_;
  std::set<std::uint64_t> nonces_;
  std::deque<std::uint64_t> nonces_by_age_;
};

}
