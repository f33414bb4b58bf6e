#pragma once
// Applications on the hosts. Each one sends calls to the node of its own host, one at a time, and
// records the replies.

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "core/prng.h"
#include "node/api/effect.h"
#include "node/api/event.h"
#include "sim/checkers.h"
#include "sim/history.h"
#include "sim/plan.h"
#include "sim/timeline.h"

namespace starling::sim {

class Clients {
 public:
  struct Callbacks {
    // Passes an event to the node of a host, if the host is up.
    std::function<void(std::size_t host, node::Event event)> deliver;
    // Host::reply_to. Answers must come to on_reply().
    std::function<node::ReplyTo(std::size_t host, node::ClientId client, std::uint64_t ticket)>
        reply_to;
  };

  Clients(Timeline& timeline, const Plan& plan, core::Prng prng, Callbacks callbacks);

  void start();
  void stop() { is_stopped_ = true; }
  void rest_until(core::Instant time) { rests_until_ = time; }
  bool are_resting() const { return timeline_.time() < rests_until_; }
  // The clients of this host make no further calls until it restarts.
  void stop_on(std::size_t host) { up_[host] = false; }
  // A single read that belongs to no client.
  void read(std::size_t host, const core::Bytes& key);
  // The same for a delete.
  void erase(std::size_t host, const core::Bytes& key);
  // And for a write. Returns its id.
  std::uint64_t put(std::size_t host, const core::Bytes& key);
  // Overwrites these keys in turn until stop().
  void keep_writing(const SteadyWrites& steady, std::size_t turn = 0);

  void on_reply(std::size_t host, std::uint64_t ticket, const node::LocalReply& reply,
                std::uint64_t batches_written);
  void on_host_up(std::size_t host) { up_.insert_or_assign(host, true); }
  // The process has ended. After a power loss only the first `batches_left` batches are on its
  // disk.
  void on_host_down(std::size_t host, std::uint64_t batches_left, bool has_lost_power);

  // Reads may return older versions than before: the host has another disk, or has dropped this
  // key.
  void on_new_disk(std::size_t host) {
    reads_.on_loss(host, Exemption::lost_disk);
    history_.on_new_disk(host);
  }
  void on_dropped(std::size_t host, const core::Bytes& key) { reads_.on_dropped(host, key); }

  History& history() { return history_; }
  const ReadBook& reads() const { return reads_; }
  std::uint64_t acknowledged() const { return acknowledged_; }
  std::uint64_t calls() const { return tickets_; }
  std::uint64_t refused() const { return refused_; }
  // Calls without a reply so far.
  std::size_t waiting() const { return calls_.size(); }

 private:
  struct Client {
    node::ClientId id;
    std::size_t host;
    bool has_sessions = false;  // It uses no other keys.
  };
  struct Call {
    std::size_t client;  // clients_.size() for a read that belongs to no client.
    std::size_t host;
    std::vector<std::uint64_t> writes;
    core::Bytes read_key;
  };

  void act_later(std::size_t client);
  void act(std::size_t client);
  void use_session(std::size_t client);
  void set(std::size_t client, std::size_t keys);
  void erase(std::size_t client);
  void amend(std::size_t client);
  // Runs `body` on one key. It returns false if it changed nothing.
  using Change = std::function<bool(node::RecordAccess& transaction, const core::Bytes& key)>;
  void change(std::size_t client, Intent intent, Change body);
  void get(std::size_t client);
  void scan(std::size_t client);
  void leave(std::size_t client);
  void submit(std::size_t client, node::LocalCall call, Call record);
  // For the next call. Keeps its record until the answer.
  node::ReplyTo remember(node::ClientId client, Call record);
  std::uint64_t begin_value(const Intent& intent);
  core::Bytes some_key(std::size_t client);
  std::uint64_t some_ttl_ms(std::size_t client);
  node::Ack some_level();

  Timeline& timeline_;
  Knobs knobs_;
  core::Prng prng_;
  Callbacks callbacks_;
  History history_;
  ReadBook reads_;
  std::vector<Client> clients_;
  std::map<std::size_t, bool> up_;
  std::map<std::uint64_t, Call> calls_;  // By ticket.
  std::uint64_t tickets_ = 0;
  std::uint64_t sessions_ = 0;  // The number of the newest one.
  std::uint64_t acknowledged_ = 0;
  std::uint64_t refused_ = 0;
  core::Instant rests_until_;
  bool is_stopped_ = false;
};

}
