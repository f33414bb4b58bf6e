#pragma once
// One more application on each host. It uses hashes, sets, sorted sets and counters, on keys of its
// own, and tells a TypeBook what it does and reads.

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "sim/clients.h"
#include "sim/type_book.h"

namespace starling::sim {

class TypedClients {
 public:
  static constexpr node::ClientId id{~std::uint64_t{1}};

  struct Snapshot {
    std::map<core::Bytes, KeyView> views;
    std::uint64_t now_ms = 0;
  };

  // Answers must come to on_reply().
  TypedClients(Timeline& timeline, const Plan& plan, core::Prng prng, Clients::Callbacks callbacks);

  void start();
  void stop() { is_stopped_ = true; }
  void rest_until(core::Instant time) { rests_until_ = time; }
  // Reads all keys. The answer appears in snapshots().
  void read_all(std::size_t host);

  void on_reply(std::size_t host, std::uint64_t ticket, const node::LocalReply& reply);
  // The client of this host makes no further calls until it restarts.
  void stop_on(std::size_t host) { up_.erase(host); }
  void on_host_up(std::size_t host) { up_.insert(host); }
  void on_host_down(std::size_t host, std::uint64_t batches_left);

  TypeBook& book() { return book_; }
  const TypeBook& book() const { return book_; }
  const std::map<std::size_t, Snapshot>& snapshots() const { return snapshots_; }  // By host.
  std::map<std::size_t, Snapshot> take_snapshots() { return std::exchange(snapshots_, {}); }
  std::uint64_t refused() const { return refused_; }
  // Calls without a reply, and ways to read one key that contradict each other.
  Violations violations() const;

 private:
  // One key is in use for each type and one for all types, each with and without TTLs. Then follows
  // one for each application.
  static constexpr std::size_t random_slots = 10;
  enum class Application { rate_limiter, field_limiter, quota, session, allow_list, count };
  struct Slot {
    std::uint64_t keys_used = 0;
    std::size_t writes = 0;
  };
  struct Order {
    Command command;
    std::optional<std::uint64_t> ttl_ms{};  // None: no end.
    bool is_for_new = false;  // Runs only if the call has found its key or field absent.
  };

  void act_later(std::size_t host);
  void act(std::size_t host);
  void add_orders(std::vector<Order>& orders, std::size_t slot);
  Order some_order(std::size_t slot);
  std::vector<Order> orders_of_application(std::size_t slot);
  core::Bytes key_of(std::size_t slot) const;
  void run(std::size_t host, node::RecordAccess& records, const std::vector<Order>& orders);
  KeyView view_of(std::size_t host, node::RecordAccess& records, const core::Bytes& key);

  Timeline& timeline_;
  Knobs knobs_;
  std::size_t hosts_;
  core::Prng prng_;
  Clients::Callbacks callbacks_;
  TypeBook book_;
  std::array<Slot, random_slots + static_cast<std::size_t>(Application::count)> slots_;
  std::set<std::size_t> up_;
  std::map<std::size_t, node::Ack> waiting_;  // By host.
  std::map<std::size_t, Snapshot> snapshots_;
  std::uint64_t refused_ = 0;
  Violations violations_;
  core::Instant rests_until_;
  bool is_stopped_ = false;
};

}
