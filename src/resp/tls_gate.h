#pragma once
// Admission control for the memory that OpenSSL holds for clients.
//
//   accepted ──▶ waiting, unread ──there is room──▶ handshake ──▶ session

#include <algorithm>
#include <cstddef>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "core/time.h"
#include "resp/limits.h"

namespace starling::resp {

template <typename Socket>
class TlsGate {
 public:
  // The memory of one admitted connection. The gate outlives it.
  class Slot {
   public:
    Slot(TlsGate& gate, const std::string& host) : gate_{gate}, host_{host} {
      ++gate_.handshakes_[host];
      gate_.bytes_ += limits::tls_handshake_bytes;
    }
    Slot(const Slot&) = delete;
    ~Slot() {
      end_handshake();
      gate_.bytes_ -= limits::tls_session_bytes;
    }

    void end_handshake() {
      if (std::exchange(is_established_, true)) return;
      if (--gate_.handshakes_[host_] == 0) gate_.handshakes_.erase(host_);
      gate_.bytes_ -= limits::tls_handshake_bytes - limits::tls_session_bytes;
    }

   private:
    TlsGate& gate_;
    std::string host_;
    bool is_established_ = false;
  };

  struct Admitted {
    Socket connection;
    std::unique_ptr<Slot> slot;
  };

  explicit TlsGate(std::size_t bytes_max) : bytes_max_{bytes_max} {}

  void add(Socket connection, std::string host, core::Instant now) {
    waiting_.push_back({std::move(connection), std::move(host), now});
  }

  // The oldest waiting connection that may begin its handshake.
  std::optional<Admitted> admit() {
    if (bytes_ + limits::tls_handshake_bytes > bytes_max_) return std::nullopt;
    const auto next = std::ranges::find_if(waiting_, [this](const Waiting& one) {
      const auto running = handshakes_.find(one.host);
      return running == handshakes_.end() || running->second < limits::tls_handshakes_per_host_max;
    });
    if (next == waiting_.end()) return std::nullopt;
    Admitted admitted{std::move(next->connection), std::make_unique<Slot>(*this, next->host)};
    waiting_.erase(next);
    return admitted;
  }

  // Closes the waiting connections that were added before `then`, and returns their number.
  std::size_t drop_older(core::Instant then) {
    return waiting_.remove_if([then](const Waiting& one) { return one.since < then; });
  }

  std::size_t waiting() const { return waiting_.size(); }
  std::size_t bytes() const { return bytes_; }

 private:
  struct Waiting {
    Socket connection;
    std::string host;
    core::Instant since;
  };

  const std::size_t bytes_max_;
  std::size_t bytes_ = 0;
  std::list<Waiting> waiting_;
  std::map<std::string, std::size_t> handshakes_;  // By host.
};

}
