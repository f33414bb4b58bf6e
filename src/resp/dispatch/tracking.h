#pragma once
// Client-side caching (CLIENT TRACKING): notifies clients when a key may have changed, whichever
// node wrote it. As in Redis, keys are tracked by name, regardless of database.
//
//   read ──▶ tracked ──a record changes, or the table is full──▶ pending ──end of a turn──▶ sent
//
// A spurious invalidation costs the client one read, but a missed one leaves its cache stale.
// Hitting a limit therefore always invalidates: either the evicted key, or all keys of a slow
// client.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <vector>

#include "core/bytes.h"
#include "core/function_ref.h"
#include "core/key.h"
#include "node/api/effect.h"
#include "resp/protocol/reply.h"

namespace starling::resp {

struct TrackingOptions {
  // Which keys are tracked: those of all reads; of reads after CLIENT CACHING; of all other reads;
  // all keys with one of the prefixes, read or not.
  enum class Mode : std::uint8_t { reads, opt_in, opt_out, broadcast };

  Mode mode = Mode::reads;
  node::ClientId redirect{};  // The connection that gets the invalidations; zero: its own.
  bool skips_own_writes = false;
  std::set<core::Bytes> prefixes{};
};

class Tracking {
 public:
  struct Invalidation {
    std::set<core::Bytes> names{};
    bool is_of_all = false;
    std::size_t bytes = 0;  // The memory of the names.

    // In RESP2 these are messages of the channel __redis__:invalidate.
    core::Bytes encode(Protocol protocol, const TrackingOptions& options) const;
  };

  // `bytes_max`: the memory for the table of tracked keys.
  explicit Tracking(std::size_t bytes_max) : table_bytes_max_{bytes_max} {}

  // Replaces the options of a client that is on already. False, and nothing changes, if all clients
  // together would have too many prefixes.
  bool switch_on(node::ClientId client, TrackingOptions options);
  void switch_off(node::ClientId client);
  // Null: it is off. Valid until the next switch.
  const TrackingOptions* options_of(node::ClientId client) const;
  // Whether a read of this client is tracked. `has_opted`: CLIENT CACHING has preceded it.
  bool tracks_read(node::ClientId client, bool has_opted) const;

  void on_read(node::ClientId client, core::BytesView name);
  void on_answered(node::ClientId client, const node::Answer& answer);
  // A broadcast leaves out the keys that its client may not read.
  using MayRead = core::FunctionRef<bool(node::ClientId, core::Space, core::BytesView name)>;
  void on_changed(const node::KeysChanged& changed, MayRead may_read);
  // An invalidation stays pending if `send` returns false.
  void deliver(core::FunctionRef<bool(node::ClientId, const Invalidation&)> send);

  std::size_t clients() const { return clients_.size(); }
  std::size_t keys() const { return table_.size(); }
  std::size_t prefixes() const { return by_prefix_.size(); }
  std::size_t bytes() const { return table_bytes_ + pending_bytes_; }

 private:
  using Readers = std::map<core::Bytes, std::vector<node::ClientId>, std::less<>>;
  struct OwnWrite {
    node::ClientId client;
    core::Hlc after;
    core::Hlc up_to;
  };

  void remove_prefixes(node::ClientId client);
  node::ClientId skipping_writer(core::Hlc stamp);
  Readers::iterator drop_key(Readers::iterator key, node::ClientId skipped = {});
  void invalidate(node::ClientId client, const core::Bytes& name);
  void invalidate_all(node::ClientId client);

  const std::size_t table_bytes_max_;
  std::map<node::ClientId, TrackingOptions> clients_;
  Readers table_;  // It may name clients that are off by now.
  std::size_t table_bytes_ = 0;
  core::Bytes hand_;  // Where the eviction goes on.
  Readers by_prefix_;
  std::deque<OwnWrite> own_writes_;  // Of clients that skip them, until the store has them.
  std::map<node::ClientId, Invalidation> pending_;
  std::size_t pending_bytes_ = 0;
};

}
