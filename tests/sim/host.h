#pragma once
// One simulated host: a disk, a clock that may be wrong, and a process that runs the real `Node`.
// Its loop is that of the daemon in virtual time: deliver events, end the turn, perform the
// effects.

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "identity/voucher.h"
#include "node/node.h"
#include "sim/host_keys.h"
#include "sim/plan.h"
#include "sim/timeline.h"
#include "sim/version_log.h"
#include "support/memory_store.h"
#include "transport/message_codec.h"
#include "transport/sealed_channels.h"

namespace starling::sim {

// Receives the effects of a host that concern others, and reports for the checkers.
class Surroundings {
 public:
  virtual ~Surroundings() = default;
  virtual void on_send(std::size_t host, node::SendDatagram&& effect) = 0;
  // `bytes` is the frame's part of the message that the host's codec has made for this link.
  virtual void on_send(std::size_t host, core::NodeId peer, const node::Frame& frame,
                       core::BytesView bytes) = 0;
  virtual void on_dial(std::size_t host, const node::Dial& effect) = 0;
  virtual void on_undial(std::size_t host, const node::Undial& effect) = 0;
  virtual void on_beacon(std::size_t host) = 0;
  virtual void on_drop_link(std::size_t host, core::NodeId peer, const std::string& reason) = 0;
  virtual void on_metered(std::size_t host, node::SetMetered effect) = 0;
  // Its links must be made again with the new key.
  virtual void on_new_key(std::size_t host) = 0;
  // `client` and `ticket`: of the asker, see Host::reply_to.
  virtual void on_reply(std::size_t host, node::ClientId client, std::uint64_t ticket,
                        node::LocalReply&& reply) = 0;
  virtual void on_published(std::size_t, node::Published&&) {}
  // The process asks to be restarted with the identity that is on its disk.
  virtual void on_restart_process(std::size_t host, const std::string& reason) = 0;
  virtual void on_notice(std::size_t host, const core::Notice& notice) = 0;
  // For the checkers: called before a batch is given to the store, and after a sync.
  virtual void on_batch(std::size_t host, const ports::Batch& changes) = 0;
  virtual void on_synced(std::size_t host) = 0;
  virtual void on_event(std::size_t host, const node::Event& event) = 0;
  // The node answers a write that has asked for a second host.
  virtual void on_confirmed(std::size_t, node::Ack, core::Hlc) {}
  // The node has taken this snapshot to read its history.
  virtual void on_past(std::size_t, const node::ListPast::Question&, const ports::Snapshot&) {}
};

// What the two ends of a TLS connection agree on, and nobody else knows.
core::Bytes secret_of_link(std::uint64_t seed, std::size_t one, std::size_t other,
                           std::uint64_t connection);

// Receives what a node does with one link between a satellite and its upstream.
struct SatelliteLinkEnd {
  std::function<void(satellite::Message)> send;
  // The node has dropped the link for this reason. None: the process has ended.
  std::function<void(std::optional<std::string> reason)> on_ended;
};

struct HostOptions {
  std::size_t index = 0;
  std::int64_t skew_ms = 0;
  bool is_behind_nat = false;
  std::string site{};
  membership::Role role = membership::Role::unknown;  // The setting.
  std::string name{};                                 // Empty: it follows from the index.
  std::uint64_t host_id = index + 1;                  // Zero: none.
};

class Host {
 public:
  Host(HostOptions options, const Knobs& knobs, Timeline& timeline, Surroundings& surroundings,
       core::Prng prng);

  // ---- life -------------------------------------------------------------------------------------
  void start();
  bool has_lived() const { return lives_ > 0; }
  // Erases the disk of a stopped host, which then counts as an unused spare. It must not start
  // again.
  void decommission();
  bool is_up() const { return process_ != nullptr; }
  // Ends the process; the disk keeps everything written.
  void kill();
  // Ends the process and drops unsynced batches. Returns the number of dropped batches.
  std::uint64_t lose_power();
  // The data directory: the store and the keys.
  struct Image {
    std::unique_ptr<store::Disk> disk;
    HostKeys::Files keys;
    VersionLog versions{};
  };
  Image image() const;
  // Replaces the data directory by a copy of `image`; null: by an empty one, which gives the host a
  // new id. The host must be down.
  void put_image(const Image* image);
  // Turns the data directory into a backup restored by `starling backup restore`: it has no key,
  // and its next start takes a new id. The host must be down.
  void renew();
  // Does what the daemon does if its store comes from another host. The host must be down.
  void fail_host_check(membership::Image::Kind kind = {});
  // For the next start.
  void configure(std::string name, std::uint64_t host_id) {
    options_.name = std::move(name);
    options_.host_id = host_id;
  }
  // True until the first start with this data directory.
  bool is_blank();
  // Gives a blank host its id, in the cluster of `first`. With a roster it starts as a member,
  // which saves a large cluster the time to grow.
  membership::Contact enrol(const Host& first);
  void put_meta(ports::Meta meta, const core::Bytes& bytes);
  // These two are as on the disk.
  core::Bytes meta(ports::Meta name);
  membership::Roster roster();
  // The id of the last process, or of the data directory that has replaced its own.
  core::NodeId id() const { return id_; }
  std::size_t index() const { return options_.index; }
  const std::string& site() const { return options_.site; }
  // What it knows of its own address.
  membership::Address address() const;
  // Where others see it: its address, or that of its router.
  const membership::Address& location() const { return location_; }
  void move(membership::Address to) {
    has_moved_ |= has_lived() && to != location_;
    location_ = std::move(to);
  }
  bool has_moved() const { return has_moved_; }
  // Without an address it tells only its port.
  void set_connected(bool is_connected) { is_connected_ = is_connected; }
  void pause(core::Duration how_long);
  void step_clock(std::int64_t ms);
  // The same, but NTP vouches for the new date.
  void step_time_server(std::int64_t ms);
  void set_has_ntp(bool has_ntp);
  // The wall clock gains this much from now on. The error of an earlier drift is corrected.
  void set_drift(std::int64_t ppm);
  // This much time passes at once, as in a suspend.
  void skip(core::Duration time);
  void slow_down(bool slow);
  void calm_down();  // Ends cache misses, refused batches and the clock offset.
  // The store's disk has room for so many bytes from now on; none: for all.
  void set_disk_size(std::optional<std::uint64_t> bytes);
  // A little more than the store needs, if it holds so much.
  static std::uint64_t disk_size_for(std::uint64_t bytes);
  // Whether the disk would not be full with these records alone.
  bool can_hold(std::uint64_t record_bytes) const;
  std::uint64_t bytes_used() const { return disk_.bytes() + outdated_bytes_; }

  // ---- keys -------------------------------------------------------------------------------------
  // Shows an invitation of `member`, which is up. A host that is down will start as a member of
  // that cluster. A running one restarts as a member, and keeps its data. False if it refuses.
  // With the id of a `token`, the member vouches as if this host had proved that token.
  bool join(Host& member, std::uint64_t token = 0);
  // The keys for LinkUp if this host accepts the key of `peer` as that of a member, else none. Both
  // are up.
  identity::ProvedKeys accepted_keys(const Host& peer) const;
  core::Bytes key() const { return keys_.present().key.hash(); }
  // Makes the node change its key.
  void change_key(node::ClientId client, std::uint64_t ticket);
  // For calls to its node. The ticket tells the caller which call is answered.
  node::ReplyTo reply_to(node::ClientId client, std::uint64_t ticket);

  // ---- as transport/ does -----------------------------------------------------------------------
  const merkle::DigestKey& digest_key() const { return digest_key_; }
  core::ClusterId cluster() const { return digest_key_.cluster_id(); }
  // A link to `peer` is up, and both ends have agreed on a secret.
  void open_channel(const Host& peer, core::BytesView secret, bool has_dialled);
  void on_link_closed(core::NodeId peer);
  // None: the host has no channel to that peer.
  core::Result<std::optional<core::Bytes>> pack(const node::SendDatagram& effect);
  // None: the datagram belongs to no channel, or has arrived before.
  core::Result<std::optional<node::Datagram>> unpack(core::BytesView bytes);
  // For the bytes of one frame, as Surroundings::on_send gets them.
  core::Result<node::Frame> decode(core::BytesView bytes);

  // ---- satellites -------------------------------------------------------------------------------
  // From its next start on, this host is a satellite of the cluster of `member`.
  void become_satellite_of(const Host& member) { upstream_key_ = member.digest_key().stored(); }
  // Requires that this host is up. `upstream` may be this host. It sets the link and the process.
  satellite::LinkId open_satellite_link(const Host& upstream, node::SatelliteLinkUp event,
                                        SatelliteLinkEnd end);
  // These two ignore a link that has ended.
  void close_satellite_link(satellite::LinkId link);
  void receive(satellite::LinkId link, satellite::Message message);
  // By the present process.
  std::uint64_t satellite_links_dropped() const { return process_->satellite_links_dropped; }

  // ---- the process ------------------------------------------------------------------------------
  // What this host concludes from the hello of `peer`, which is sent and read now. Both are up.
  node::Verdict judge(const Host& peer);
  // The same for the hello of a stranger, who claims to be another process of the node `id`.
  node::Verdict judge_stranger(core::NodeId id, std::uint64_t run);
  // Whether that hello proves that the peer is a member.
  bool knows(const Host& peer) const;
  bool is_changing_key() const { return keys_.is_changing(); }
  // Queues an event for the node; drops it if the host is down.
  void deliver(node::Event event);
  std::optional<node::Status> status(node::Node::Members members = node::Node::Members::all);
  // Requires that the host is up.
  const node::Node& node() const { return process_->node; }

  // ---- looking from outside ---------------------------------------------------------------------
  std::uint64_t batches_written() const { return disk_.written(); }
  std::uint64_t batches_synced() const { return disk_.synced(); }
  // True if the node has been told about every batch on its disk.
  bool is_in_step() const;
  // All records in key order, and the keys of unreadable records.
  ports::Listing everything();
  // The directory and the orders.
  ports::Listing derived();
  ports::KeptListing rescued();
  ports::KeptListing journal();
  bool has_history() const {
    return knobs_.history.is_on && knobs_.history.host_without != index();
  }
  ports::HistoryUsage history_usage();
  void set_history_bytes_max(std::uint64_t bytes);
  std::vector<ports::Row> rows_of(core::BytesView key);
  const VersionLog& versions() const { return versions_; }
  // By the key that users know: what is on the rescue list, and siblings that were set aside.
  std::set<std::pair<core::Bytes, core::Stamp>> set_aside();
  bool rot(core::BytesView key) { return disk_.corrupt(key); }
  core::WallTime true_date() const;
  core::WallTime wall() const;
  // The clock of stamps and TTLs. While the host is down, this is its wall clock.
  core::Hlc node_time();

 private:
  // What a peer shows in its handshake.
  struct Hello {
    core::Bytes key;
    core::Bytes vouchers;
  };
  struct Process {
    Process(store::Disk& disk, const node::NodeOptions& node_options,
            const node::Persisted& persisted, std::uint64_t run, core::Prng prng);

    store::MemoryStore store;
    node::Node node;
    node::Greetings greetings;
    transport::SealedChannels channels;
    std::map<core::NodeId, Hello> vouched;  // Peers that were not in the roster at their handshake.
    std::map<satellite::LinkId, SatelliteLinkEnd> satellite_links;
    std::uint64_t satellite_links_dropped = 0;
    std::deque<node::Event> inbox;
    // Answers of calls that have run now, by what they wait for.
    std::map<node::Ack, std::deque<std::pair<std::uint64_t, node::Reply>>> answers;
    bool has_turn_arranged = false;
    std::size_t turns_until_check = 1;
    std::uint64_t timer = 0;                // Number of the newest timer; older timers are ignored.
    std::optional<core::Instant> timer_at;  // Until it has expired.
    core::Instant asleep_until;
  };

  // Like CLOCK_BOOTTIME, it counts suspends.
  core::Instant instant() const { return timeline_.time() + skipped_; }
  core::Now now() const { return {instant(), wall()}; }
  // Tells the node whether NTP has synchronised the wall clock. That is so unless a fault lasts.
  void report_wall_clock();
  identity::ProvedKeys accepted_keys(core::NodeId peer, const core::Bytes& key,
                                     core::BytesView vouchers) const;
  // Ends the link of a peer whose voucher no longer counts. Returns true if it does so.
  bool drop_if_unvouched(core::NodeId peer);
  void close_channel(core::NodeId peer);
  void arrange_turn();
  void take_turn();
  void check_invariants();
  // As resp/connection does. False: the call must wait.
  void run(node::LocalCall& call);
  void ask_for_second_host(node::LocalCall& call);
  void arm_timer();

  void perform_all(node::Effects effects);
  void send(core::NodeId peer, std::span<const node::Frame> frames);
  void perform(node::WriteBatch&& effect);
  void perform(node::SyncStore&& effect);
  void perform(node::FetchRecords&& effect);
  template <typename Listing>
    requires requires(const Listing& effect, const ports::Snapshot& from) { effect.read(from); }
  void perform(Listing&& effect) {
    if constexpr (std::is_same_v<Listing, node::ListPast>)
      around_.on_past(index(), *effect.question, *process_->store.snapshot());
    on_worker([this, snapshot = process_->store.snapshot(), effect = std::move(effect)]() mutable {
      auto found = effect.read(*snapshot);
      deliver(replica::answer_to(std::move(effect), std::move(found)).value());
    });
  }
  void perform(node::SendDatagram&& effect) { around_.on_send(options_.index, std::move(effect)); }
  void perform(node::SendFrame&& effect) { frames_.push_back(std::move(effect.frame)); }
  void perform(node::Dial&& effect) { around_.on_dial(options_.index, effect); }
  void perform(node::Undial&& effect) { around_.on_undial(options_.index, effect); }
  void perform(node::SendBeacon&&) { around_.on_beacon(options_.index); }
  void perform(node::DropLink&& effect);
  void perform(node::SetMetered&& effect) { around_.on_metered(options_.index, effect); }
  void perform(node::KeyInForce&&) {
    keys_.end_change();
    around_.on_new_key(options_.index);
  }
  void perform(node::RestartProcess&& effect) {
    around_.on_restart_process(options_.index, effect.reason);
  }
  static void perform(node::Reply&& effect) { effect.answer(std::move(effect.reply)); }
  void perform(node::Published&& effect) {
    around_.on_published(options_.index, std::move(effect));
  }
  void perform(node::KeysChanged&&) {}
  void perform(node::SendOnSatelliteLink&& effect);
  void perform(node::DropSatelliteLink&& effect);
  void perform(node::AnswersDue&& effect);
  void perform(core::Notice&& effect) { around_.on_notice(options_.index, effect); }
  // Runs `job` after a random delay, unless the process has ended by then.
  void on_worker(Timeline::Action job);
  void write_blocking(node::WriteBatch&& effect);
  // Call it when the disk has taken the batch.
  void log_versions(const ports::Batch& changes);
  void follow_ledger(core::BytesView ledger);
  bool has_space_for(const ports::Batch& changes) const;
  void measure_disk();
  void free_space();

  // The number of its process, in its hellos.
  std::uint64_t run() const { return (options_.index << 32) + lives_; }

  HostOptions options_;
  Knobs knobs_;
  Timeline& timeline_;
  Surroundings& around_;
  core::Prng prng_;
  store::Disk disk_;
  VersionLog versions_;
  std::int64_t skew_ms_;
  std::int64_t server_error_ms_ = 0;  // The part of the skew that its time server has, too.
  bool has_ntp_ = true;
  core::Duration skipped_{};
  std::int64_t drift_ppm_ = 0;
  core::Instant drifts_since_;
  bool is_slow_ = false;
  std::uint64_t lives_ = 0;  // Number of starts.
  membership::Address location_;
  bool has_moved_ = false;
  bool is_connected_ = true;
  std::optional<std::uint64_t> disk_size_;
  std::uint64_t outdated_bytes_ = 0;  // Written to the disk, and replaced or merged since.
  std::uint64_t times_freed_ = 0;
  std::uint64_t measurings_ = 0;  // Number of the newest series of measurements.
  bool is_out_of_space_ = false;
  bool is_freeing_ = false;
  core::Instant space_rests_until_;
  HostKeys keys_;
  merkle::DigestKey digest_key_;
  core::Bytes upstream_key_;  // The digest key of a satellite. Empty on a member.
  satellite::LinkId last_satellite_link_;
  core::NodeId id_;
  std::unique_ptr<Process> process_;
  // Filler values would shrink far more than real ones.
  transport::MessageCodec codec_{transport::CodecOptions{.compresses = false}, core::Instant{}};
  // Both are empty outside perform_all().
  std::vector<node::Frame> frames_;                   // Consecutive frames for one peer.
  std::vector<transport::LinkBuffer::Message> sent_;  // The codec shares only what is still held.
};

}
