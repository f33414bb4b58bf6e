#include "app/assembly.h"

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <tuple>
#include <utility>
#include <vector>

#include "admin/admin_pages.h"
#include "admin/http_server.h"
#include "anchors/tally.h"
#include "app/anchor_service.h"
#include "app/client_tls.h"
#include "app/data_dir/backup.h"
#include "app/data_dir/credentials.h"
#include "app/data_dir/host_check.h"
#include "app/data_dir/identity.h"
#include "app/data_dir/identity_copy.h"
#include "app/governance/audit_log.h"
#include "app/governance/auditor.h"
#include "app/governance/coherence_log.h"
#include "app/governance/fleet_policy.h"
#include "app/limits.h"
#include "app/monitor.h"
#include "app/peers/join_service.h"
#include "app/peers/secure_peers.h"
#include "app/peers/seed_service.h"
#include "app/peers/token_service.h"
#include "app/runtime/disk_monitor.h"
#include "app/runtime/driver.h"
#include "app/runtime/memory_split.h"
#include "app/runtime/process.h"
#include "core/limits.h"
#include "merkle/hash.h"
#include "net/event_loop.h"
#include "net/host_addresses.h"
#include "net/listener.h"
#include "net/watches.h"
#include "net/worker_pool.h"
#include "node/node.h"
#include "observe/link_costs.h"
#include "observe/metrics_page.h"
#include "resp/resp_server.h"
#include "store/salvage.h"
#include "store/takeover.h"
#include "transport/datagrams.h"
#include "transport/link_pool.h"
#include "views/findings.h"
#include "views/pairs.h"
#include "views/report_json.h"
#include "views/rules_json.h"

namespace starling::app {
namespace {

using namespace std::chrono_literals;

// Workers wait for the disk most of the time. With several of them, a sync does not wait for a
// listing.
constexpr std::size_t worker_threads = 4;
constexpr std::size_t worker_jobs_max = 2 * core::limits::pending_operations_max;
// Of anchors. A report must fit into one reply, and each anchor vouches for the earlier ones.
constexpr std::size_t reported_signature_bytes_max = 1024 * 1024;
// Room for all entries that the audit log keeps in memory.
constexpr std::uint64_t last_audit_bytes_max = 1024 * 1024;
constexpr core::Duration housekeeping_interval = 1s;
constexpr core::Duration load_interval = 100ms;
// In one load_interval. Fewer commands come from monitors and people, who do not notice some
// milliseconds.
constexpr std::uint64_t commands_of_clients_min = 10;
// While the node starts: a restart by systemd is over when the node is reported as ready.
constexpr core::Duration starting_interval = 50ms;
// What a shutdown waits for, in this order.
enum class StopStep : std::uint8_t { clients, handover, node, links };
constexpr core::Duration stop_timeout = 10s;
// For the handover and the last sync, even if clients have used up the time above.
constexpr core::Duration stop_timeout_after_clients = node::limits::shutdown_handover_timeout + 3s;
constexpr core::Duration anew_timeout = 1s;
// Addresses in the copy of the identity may be this old. Changes of members are copied at once.
constexpr core::Duration identity_copy_interval = 60s;

transport::ProxyOptions proxy_options_of(const config::PeerOptions& peers) {
  return {.server = peers.proxy ? &*peers.proxy : nullptr,
          .skips_direct = peers.use_proxy == config::UseProxy::always};
}

}

struct Assembly::Inside {
  Inside(config::Surroundings surroundings_, config::StartOptions start_options_,
         observe::Log& log_)
      : surroundings{std::move(surroundings_)},
        start_options{std::move(start_options_)},
        log{log_} {}

  core::Result<void> open_store();
  core::Result<void> open_and_recall();
  core::Result<void> note_salvage(const store::Salvage& salvage);
  core::Result<void> prepare_identity();
  core::Result<void> open_secure_peers();
  core::Result<void> open_peers();
  core::Result<void> open_clients();
  core::Result<void> open_admin();
  void make_node();
  core::Result<void> begin_rules();
  // These answer a guarded command that lacks its permit, and then return true.
  bool lacks_permit(const std::string& command, const node::OnReply& answer) const;
  bool lacks_permit(const node::Event& event) const;
  Outlets outlets();
  resp::World client_world();
  void introduce();

  void on_signal();
  void reload();
  core::Result<config::Changes> reload_settings();
  core::Result<void> reload_users();
  resp::RespSettings resp_settings() const;
  void restart_process(const std::string& topic, const std::string& reason,
                       core::Severity severity = core::Severity::alarm);
  void give_up(const core::Error& error);
  void keep_to_memory();
  void back_up(const node::OnReply& answer, const std::string& folder);
  void answer_from_worker(const node::OnReply& answer,
                          std::move_only_function<node::AdminResult()> job);
  void housekeep();
  void count_traffic(const node::Status& status);
  void measure_load();
  core::Duration look_at_turns();
  // The clocks for the rules of the fleet, whose documents have TTLs: `wall` is node time.
  core::Now node_now() const { return {loop.now().instant, node->time(loop.now())}; }
  // No row ages by a clock that may be wrong.
  core::WallTime if_trusted(core::WallTime now) const {
    return node->is_clock_trusted() ? now : core::WallTime{};
  }
  void write_audit() {
    coherence_log.save(node->coherence(), loop.now().instant, is_draining, *audit);
    if (!is_backup_reader)
      audit->on_time(loop.now().instant, if_trusted(loop.now().wall), !has_room_for_audit());
  }
  // The reserve of a full disk is for deletes. The log takes from it only before a stop.
  bool has_room_for_audit() const {
    return !node->disk().is_full() ||
           (is_draining && !disk->is_out_of_room() &&
            node->status(loop.now()).disk_free_bytes >= last_audit_bytes_max);
  }
  void continue_stop();
  void notice(const core::Notice& what);
  std::function<void(const core::Notice&)> notifier() {
    return [this](const core::Notice& what) { notice(what); };
  }
  node::Status node_status() const;
  views::Measurements measure() const;
  std::string look();  // At the monitor.
  void report(const node::OnReply& answer, std::size_t minutes, bool is_full);
  // Where peers reach this node, the best address first; empty: this host has none yet.
  struct PeerAddress {
    std::string text;
    bool is_inner = false;  // See net::HostAddress.
    friend bool operator==(const PeerAddress&, const PeerAddress&) = default;
  };
  std::vector<PeerAddress> peer_addresses() const;
  // What this node tells others. Without an address, its port: peers see from where it links.
  PeerAddress best_address() const {
    const auto port = std::to_string(settings.peers.listen.port());
    return addresses.empty() ? PeerAddress{":" + port, true} : addresses.front();
  }
  std::vector<std::string> address_texts() const {
    std::vector<std::string> texts;
    for (const auto& address : addresses) texts.push_back(address.text);
    return texts;
  }
  void look_at_addresses();
  std::size_t silent_connections_max() const {
    return std::min(descriptors.peers, transport::limits::silent_connections_max);
  }
  wire::Hello hello() const;
  void invite(const node::OnReply& answer, const resp::InvitationRequest& request);
  void follow_roster();
  void end_restore(node::LocalAdmin request);
  void rotate_key(const node::ReplyTo& reply_to);

  const config::Surroundings surroundings;
  config::StartOptions start_options;
  const config::Settings& settings = start_options.settings;
  const MemorySplit memory = split_memory(settings.memory_bytes);
  core::Instant memory_seen_at{};
  std::size_t resident_least = 0;  // Since memory was last returned.
  const DescriptorSplit descriptors = split_descriptors(raise_descriptor_limit());
  const std::string& version = surroundings.version;
  wire::Versions spoken;
  bool is_backup_reader = false;
  observe::Log& log;
  core::Prng prng{draw_entropy()};
  // Of this process. Every peer sees it, so it must tell nothing about `prng`.
  const std::uint64_t run = draw_entropy();

  net::EventLoop loop;
  std::unique_ptr<store::RocksStore> store;
  std::unique_ptr<net::WorkerPool> workers;
  std::unique_ptr<SecurePeers> secure_peers;
  Identity identity;
  std::unique_ptr<node::Node> node;
  std::unique_ptr<Driver> driver;
  std::unique_ptr<DiskMonitor> disk;
  std::unique_ptr<transport::LinkPool> links;
  std::unique_ptr<transport::Datagrams> datagrams;
  observe::LinkCosts link_costs;
  ClientTls client_tls{loop, settings, notifier()};
  resp::Users users;
  std::unique_ptr<resp::RespServer> clients;
  std::unique_ptr<admin::HttpServer> admin;
  Supervisor supervisor;
  std::vector<std::unique_ptr<net::SignalWatch>> signals;
  std::unique_ptr<net::Timer> housekeeping;
  std::unique_ptr<net::Timer> load_meter;  // Runs during repairs and passes for anchors.
  core::Duration longest_turn{};           // Since the last scrape, up to the last look.
  std::uint64_t commands_seen = 0;
  std::optional<core::Duration> turn_in_repair;

  Monitor monitor{
      {[this](node::Event event) { driver->deliver(std::move(event)); },
       [this](core::BytesView key, std::size_t parts) { return node->place_of(key, parts); },
       [this] { return loop.now(); }}};
  std::unique_ptr<AuditLog> audit;
  CoherenceLog coherence_log;
  std::unique_ptr<FleetPolicy> rules;
  std::unique_ptr<AnchorService> anchoring;
  std::unique_ptr<JoinService> joins;
  std::unique_ptr<SeedService> seeds;
  std::vector<PeerAddress> addresses = peer_addresses();  // As at the last look.
  std::unique_ptr<Auditor> auditor;
  std::unique_ptr<TokenService> tokens;
  PeerAddress told = best_address();
  std::pair<std::uint64_t, std::uint32_t> roster_seen;  // Its two hashes, at the last copy.
  core::Instant copy_due_at{};
  bool is_copying_identity = false;
  bool was_ready = false;
  bool is_draining = false;
  bool must_restart = false;
  bool is_mended = false;  // This start has repaired the store.
  std::size_t files_in_quarantine = 0;
  bool is_backing_up = false;
  bool is_reporting = false;
  StopStep stop_step = StopStep::clients;
  core::Instant stop_deadline;
};

core::Result<void> Assembly::Inside::open_store() {
  if (auto whole = check_whole(settings.data_dir); !whole) return whole;
  remove_backup_for_client(settings.data_dir);
  auto recalled = open_and_recall();
  // Some damage is only found when the data is read.
  if (!recalled && recalled.error().code == core::Errc::corrupt && !is_mended) {
    store.reset();
    auto marked = store::mark_damaged(settings.data_dir, recalled.error().detail);
    recalled = marked ? open_and_recall() : marked;
  }
  if (!recalled) return recalled;
  files_in_quarantine = store::files_in_quarantine(settings.data_dir);
  workers =
      std::make_unique<net::WorkerPool>(loop, net::WorkerOptions{worker_threads, worker_jobs_max});
  return {};
}

core::Result<void> Assembly::Inside::open_and_recall() {
  auto opened = store::open_or_salvage(
      {.path = settings.data_dir,
       .memory_bytes = memory.store,
       .files_max = descriptors.store,
       .history_bytes = settings.history_bytes,
       .free_bytes_min = std::max(settings.disk_full_bytes, settings.disk_tight_bytes)},
      [this](std::uint64_t records) {
        supervisor.still_starting("repairing the store: " + std::to_string(records) + " records");
        notice({core::Severity::info, "store", "repairing the store"});
      });
  if (!opened) return std::unexpected(opened.error());
  store = std::move(opened->store);
  if (opened->salvage) {
    if (is_backup_reader) return core::fail(core::Errc::io, "the backup is damaged");
    if (auto noted = note_salvage(*opened->salvage); !noted) return noted;
  }
  if (auto prepared = prepare_identity(); !prepared) return prepared;
  if (auto made = open_secure_peers(); !made) return made;
  const auto joined =
      join_before_start({loop, *store, *secure_peers, settings.peers, hello(), prng.fork("join"),
                         silent_connections_max(), supervisor, notifier()});
  if (!joined) return std::unexpected(joined.error());
  if (*joined) {
    if (auto made = open_secure_peers(); !made) return made;
  }
  auto recalled = recall_identity(*store);
  if (!recalled) return std::unexpected(recalled.error());
  identity = std::move(*recalled);
  auto coherence = coherence_log.load(*store->snapshot());
  if (!coherence) return std::unexpected(coherence.error());
  identity.persisted.coherence = *std::move(coherence);
  return {};
}

core::Result<void> Assembly::Inside::note_salvage(const store::Salvage& salvage) {
  std::string names;
  for (const auto& name : salvage.damaged) names += (names.empty() ? "" : " ") + name;
  log.write(
      core::Severity::alarm,
      "the store was damaged and has been repaired; peers will send the records that are missing",
      {{"set_aside", names},
       {"quarantine", settings.data_dir + "/quarantine"},
       {"records_kept", std::to_string(salvage.records)},
       {"values_unreadable", std::to_string(salvage.lost_values)}},
      loop.now().wall);
  is_mended = true;
  const auto recovered = recover_identity(*store, settings.data_dir);
  if (!recovered) return std::unexpected(recovered.error());
  if (*recovered) {
    notice({core::Severity::alarm, "identity",
            "the damage has hit this node's own metadata: it rejoins its cluster under a new id"});
  }
  return note_loss(*store);
}

core::Result<void> Assembly::Inside::prepare_identity() {
  if (settings.peers.await_join) {
    if (auto marked = await_join_if_new(*store); !marked) return marked;
  }
  const auto is_waiting = settings.peers.has_token() ? await_join_if_unused(*store) : false;
  if (!is_waiting) return std::unexpected(is_waiting.error());
  return check_host(settings.data_dir, settings.host_id, [&](const auto& evidence) {
    // Each copy of a waiting store gets its own id when it joins.
    if (*is_waiting) return core::Result<void>{};
    const auto stored = read_identity(*store);
    if (stored && stored->id) {
      notice({core::Severity::warning, "identity",
              evidence + ", so this node takes a new id. If the original no longer runs: " +
                  "starling forget " + core::to_text(stored->id)});
    }
    return renew_identity(*store);
  });
}

core::Result<void> Assembly::Inside::open_secure_peers() {
  auto credentials = recall_credentials(*store, settings.data_dir);
  if (!credentials) return std::unexpected(credentials.error());
  auto made = SecurePeers::make(loop, *std::move(credentials), settings.data_dir);
  if (!made) return std::unexpected(made.error());
  secure_peers = *std::move(made);
  secure_peers->use_proxy(proxy_options_of(settings.peers));
  secure_peers->dial_seeds_from(settings.peers.listen);
  return {};
}

std::vector<Assembly::Inside::PeerAddress> Assembly::Inside::peer_addresses() const {
  const auto& [listen, advertise] = std::tie(settings.peers.listen, settings.peers.advertise);
  if (!advertise.empty()) return {{advertise}};
  if (!listen.is_any()) return {{listen.to_text()}};
  std::vector<PeerAddress> found;
  for (const auto& [address, is_inner] :
       net::addresses_of_this_host(listen.port(), !listen.is_ipv4())) {
    found.push_back({address.to_text(), is_inner});
  }
  return found;
}

// A host gets its address some time after it has booted, and may get another one at any time.
void Assembly::Inside::look_at_addresses() {
  auto found = peer_addresses();
  if (found == addresses) return;
  addresses = std::move(found);
  // Without a network to others, the last address may come back.
  if (addresses.empty() || (best_address().is_inner && !told.is_inner)) return;
  told = best_address();
  client_tls.check_address(told.text);
  links->move(told.text);
  driver->deliver(node::AddressChanged{told.text});
}

wire::Hello Assembly::Inside::hello() const {
  return {.node = identity.id,
          .name = settings.name,
          .address = told.text,
          .digest_version = merkle::digest_version,
          .run = run,
          .versions = spoken,
          .release = version};
}

void Assembly::Inside::invite(const node::OnReply& answer, const resp::InvitationRequest& request) {
  using Act = resp::InvitationRequest::Act;
  const auto done = [answer](Invitations::Outcome text) {
    answer(node::AdminResult{text.has_value(), text ? *text : text.error().detail});
  };
  auto& invitations = secure_peers->invitations();
  if (request.act == Act::list) return invitations.list(done);
  if (request.act == Act::revoke) return invitations.revoke(request.id, done);
  // The invited host would wait for ever for a member that is ready.
  if (seeds->awaits_cluster() || node->has_left())
    return done(
        core::fail(core::Errc::refused, "this node is in no cluster: run this on a member"));
  if (lacks_permit("invite", answer)) return;
  invitations.make(request.uses, request.valid_for, address_texts(), done);
}

// Brings the files up to date that depend on the roster.
void Assembly::Inside::follow_roster() {
  if (is_backup_reader || is_copying_identity) return;
  const auto now = loop.now().instant;
  const std::pair hashes{node->roster().hash(), node->roster().hash_of_keys()};
  if (std::exchange(roster_seen, hashes) == hashes && now < copy_due_at) return;
  copy_due_at = now + identity_copy_interval;
  secure_peers->invitations().on_roster_changed();
  // After a failure, such as a full disk, the old copy stays until the next try.
  is_copying_identity =
      workers->submit([this] { static_cast<void>(save_identity_copy(*store, settings.data_dir)); },
                      [this] { is_copying_identity = false; });
}

// On a restored node, `starling adopt` declares all other members lost.
void Assembly::Inside::end_restore(node::LocalAdmin request) {
  const auto answer = request.reply_to.answer;
  request.is_restored = true;
  request.reply_to.answer = [this, answer](const node::LocalReply&) {
    if (auto begun = secure_peers->begin_new_cluster(); !begun) return give_up(begun.error());
    notice({core::Severity::warning, "adopt",
            "the operator has declared all other members lost: this node begins a new cluster"});
    answer(node::Adopted{true});
  };
  rules->remove_unapproved(true, [this, request, answer](const node::AdminResult& said) {
    if (!said.is_done) return answer(said);
    driver->deliver(request);
  });
}

void Assembly::Inside::rotate_key(const node::ReplyTo& reply_to) {
  const auto refuse = [answer = reply_to.answer](const std::string& why) {
    answer(node::AdminResult{false, why});
  };
  if (auto fine = node->may_rotate_key(); !fine) return refuse(fine.error().detail);
  secure_peers->rotate_key([this, reply_to, refuse](core::Result<node::KeyRotated> rotated) {
    if (!rotated) return refuse(rotated.error().detail);
    rotated->reply_to = reply_to;
    driver->deliver(*std::move(rotated));
  });
}

void Assembly::Inside::make_node() {
  node::NodeOptions options;
  options.id = identity.id;
  options.name = settings.name;
  options.run_seed = prng.fork("runs").next();
  options.address = told.text;
  const auto& [id, key, secret, vouchers, invitation, restored_from] = secure_peers->credentials();
  options.invitation = invitation;
  options.key = key.hash();
  // After a change of key, the first signer is this node itself.
  const auto signer = identity::signer_of(vouchers, key.hash());
  if (signer && signer->id != id) options.inviter = signer->id;
  if (signer && signer->token != 0) options.invitation = signer->token;
  options.cluster_secret = secret;
  options.cut_sums_bytes_max = std::min(options.cut_sums_bytes_max, memory.settling);
  options.recent_records_bytes = memory.records;
  options.stored_keys_bytes = memory.records / 6;
  // The commands of a longer script need more work, too.
  options.call_work_max = std::max(options.call_work_max, settings.resp.script_steps / 2);
  options.is_repair_rate_auto = settings.peers.repair_bytes_per_second == 0;
  if (!options.is_repair_rate_auto) {
    options.repair_bytes_per_second = settings.peers.repair_bytes_per_second;
  }
  options.sketch_cells = settings.peers.sketch_cells;
  options.links = settings.peers.links;
  options.site = settings.peers.site;
  options.pairs = {settings.resp.ack, std::chrono::milliseconds{settings.resp.ack_timeout_ms},
                   settings.resp.answers_alone};
  options.role = settings.peers.role;
  options.forget_after = std::chrono::milliseconds{settings.peers.forget_after_ms};
  options.metering = settings.peers.metering;
  options.release = version;
  options.serves_while_loading = settings.resp.serve_while_loading || is_backup_reader;
  options.conflict_alarm = settings.conflict_alarm;
  options.sync_delay = settings.sync;
  options.disk = {.full = settings.disk_full_bytes, .tight = settings.disk_tight_bytes};
  options.history.is_on = settings.history_bytes > 0;
  options.window = {.keep_ms = settings.keep_deletes_ms, .bytes_max = settings.keep_deletes_bytes};
  options.scrub_period = std::chrono::days{settings.scrub_days};
  node = std::make_unique<node::Node>(std::move(options), identity.persisted, *store,
                                      prng.fork("node"));
  identity.persisted = {};  // The node has copied it; free the memory.
  secure_peers->follow(*node, notifier());
  driver = std::make_unique<Driver>(loop, *workers, *store, *node, outlets());
  audit = std::make_unique<AuditLog>(*workers, *store,
                                     [this](const core::Error& error) { give_up(error); });
  rules = std::make_unique<FleetPolicy>(
      *workers, *store, *audit, version,
      FleetPolicy::Callbacks{[this](node::Event event) { driver->deliver(std::move(event)); },
                             secure_peers->credentials().key, notifier(),
                             [this] { return store->drop_history_and_journal(); },
                             [this] { return measure(); }, [this] { return node_now(); },
                             [this] { return secure_peers->cluster_of_data(); },
                             [this] { return !is_backup_reader && !node->disk().is_full(); },
                             [this](const core::Error& error) { give_up(error); }});
  joins =
      std::make_unique<JoinService>(JoinService::Parts{loop, *node, *driver, *secure_peers,
                                                       rules->votes(), [this] { return hello(); }},
                                    prng.fork("join"));
  seeds = std::make_unique<SeedService>(
      SeedService::Parts{loop, *node, *driver, *secure_peers, *joins, settings,
                         [this] { return hello(); }, notifier()},
      prng.fork("seeds"));
  disk = std::make_unique<DiskMonitor>(DiskMonitor::Parts{
      loop, *workers, *store, *node, *driver, [this](const core::Error& error) { give_up(error); },
      [this](const std::string& why) { restart_process("store", why); }});
  tokens = std::make_unique<TokenService>(
      TokenService::Parts{settings.peers, node->roster(), *secure_peers, *workers, *audit,
                          [this](node::Event event) {
                            if (!lacks_permit(event)) driver->deliver(std::move(event));
                          },
                          [this](const core::Notice& what) { notice(what); }});
  monitor.show_rules(rules->enforcer());
  auditor = std::make_unique<Auditor>(*audit, rules->enforcer());
  anchoring = std::make_unique<AnchorService>(
      AnchorService::Parts{loop, *store, *node, *secure_peers, settings, *audit,
                           [this](node::Event event) { driver->deliver(std::move(event)); },
                           [this](const core::Error& error) { give_up(error); }});
}

core::Result<void> Assembly::Inside::begin_rules() {
  const auto welcomed = next_decision(settings.data_dir);
  if (!welcomed) return std::unexpected(welcomed.error());
  if (auto begun = rules->begin(node_now(), identity.id, *welcomed); !begun) return begun;
  secure_peers->offer([this] {
    const auto& decision = rules->votes().followed();
    return decision ? decision->record() : core::Bytes{};
  });
  return set_next_decision(settings.data_dir, "");
}

bool Assembly::Inside::lacks_permit(const std::string& command, const node::OnReply& answer) const {
  // A restored node has no link over which a permit could come.
  if (secure_peers->credentials().restored_from) return false;
  const auto why = rules->votes().refusal_of(command, identity.id, node_now().wall);
  if (why) answer(node::AdminResult{false, *why});
  return why.has_value();
}

bool Assembly::Inside::lacks_permit(const node::Event& event) const {
  if (const auto* forget = std::get_if<node::LocalForget>(&event))
    return lacks_permit("forget " + forget->member, forget->reply_to.answer);
  if (const auto* meet = std::get_if<node::LocalMeet>(&event))
    return lacks_permit("meet " + meet->address, meet->reply_to.answer);
  if (const auto* token = std::get_if<node::LocalToken>(&event))
    return token->act != node::LocalToken::Act::revoke &&
           lacks_permit("invite", token->reply_to.answer);
  const auto* order = std::get_if<node::LocalAdmin>(&event);
  return order != nullptr && order->act == node::LocalAdmin::Act::adopt &&
         lacks_permit("adopt", order->reply_to.answer);
}

core::Result<void> Assembly::Inside::open_peers() {
  transport::LinkOptions options;
  options.cluster = secure_peers->cluster();
  options.self = hello();
  options.compresses = settings.peers.compression;
  options.uncompressed_databases = settings.peers.uncompressed_databases;
  options.silent_connections_max = silent_connections_max();
  options.dial.proxy = proxy_options_of(settings.peers);
  options.on_proxy_error = [this](const std::string& text) {
    notice({core::Severity::warning, "proxy", text});
  };
  links = std::make_unique<transport::LinkPool>(
      loop, std::move(options), secure_peers->security(), prng.fork("links"),
      [this](node::Event event) { driver->deliver(std::move(event)); });
  if (is_backup_reader) return {};
  if (auto listening = links->listen(settings.peers.listen); !listening) {
    return std::unexpected(listening.error());
  }
  auto bound = transport::Datagrams::bind(loop, settings.peers.listen,
                                          [this](node::DatagramReceived event) {
                                            links->on_datagram(event.datagram.sender);
                                            driver->deliver(std::move(event));
                                          },
                                          {identity.id, secure_peers->channels()});
  if (!bound) return std::unexpected(bound.error());
  datagrams = std::move(*bound);
  datagrams->use_beacons(secure_peers->credentials().secret,
                         [this](node::BeaconReceived event) { driver->deliver(std::move(event)); });
  return {};
}

resp::RespSettings Assembly::Inside::resp_settings() const {
  resp::RespSettings options;
  options.value_bytes_max = settings.resp.value_bytes_max;
  options.script_steps = settings.resp.script_steps;
  options.memory_bytes = settings.memory_bytes;
  options.memory_parts = memory.parts();
  options.buffer_bytes_max = memory.clients;
  options.clients_max = std::min(settings.resp.clients_max, descriptors.clients_served());
  options.sockets_max = descriptors.clients;
  options.ack = settings.resp.ack;
  options.has_site = !settings.peers.site.empty();
  options.users = users;
  options.allow_flush = settings.resp.allow_flush;
  options.pops = settings.resp.allow_pops;
  for (const auto& prefix : settings.resp.shared_pops) options.pops.prefixes.push_back(prefix);
  options.sentinel_name = settings.resp.sentinel_name;
  options.answers_cluster = settings.resp.answer_cluster;
  options.trusts_clients = settings.resp.insecure_clients;
  options.version = version;
  options.node_name = settings.name;
  return options;
}

resp::World Assembly::Inside::client_world() {
  resp::World world;
  world.submit = [this](node::Event event) {
    if (lacks_permit(event)) return;
    const bool makes_room = std::holds_alternative<node::ClientsHold>(event);
    const auto* const request = std::get_if<node::LocalAdmin>(&event);
    if (request != nullptr && request->act == node::LocalAdmin::Act::adopt &&
        secure_peers->credentials().restored_from)
      return end_restore(*request);
    driver->deliver(std::move(event));
    // Large buffers do not fit into the gaps that small records leave.
    if (makes_room) return_memory_now();
  };
  world.status = [this] { return node_status(); };
  world.now = [this] { return loop.now(); };
  world.measure = [this] { return measure(); };
  world.back_up = [this](const node::OnReply& answer, const std::string& folder) {
    back_up(answer, folder);
  };
  world.invite = [this](const node::OnReply& answer, const resp::InvitationRequest& request) {
    invite(answer, request);
  };
  world.join = [this](const node::ReplyTo& reply_to, const identity::Invitation& invitation,
                      resp::JoinOptions options) { joins->join(reply_to, invitation, options); };
  world.rotate_key = [this](const node::ReplyTo& reply_to) { rotate_key(reply_to); };
  world.monitor = [this] { return look(); };
  world.history = [this] { return monitor.history().json(); };
  world.rules = [this] {
    return views::rules_json(rules->documents(), rules->enforcer(), node->status(loop.now()),
                             loop.now());
  };
  world.anchors = [this](const node::OnReply& answer, const policy::AnchorRequest& request) {
    anchoring->answer(answer, request);
  };
  world.specify = [this](const node::OnReply& answer, policy::Action order,
                         const std::string& text) {
    rules->carry_out(order, text, node_now(), answer);
  };
  world.documents = [this]() -> const policy::Documents& { return rules->documents(); };
  world.report = [this](const node::OnReply& answer, std::size_t minutes, bool is_full) {
    report(answer, minutes, is_full);
  };
  world.prefetch = [this](auto... record) { node->prefetch(record...); };
  world.run = [this](node::LocalCall& call) { return node->run(call, loop.now()); };
  world.vote = [this](const node::OnReply& answer, policy::VoteOrder order) {
    rules->vote(std::move(order), answer);
  };
  world.has_caught_up = [this] {
    return node->has_caught_up() && !secure_peers->credentials().restored_from;
  };
  world.load_users = [this] { return reload_users(); };
  world.is_loading = [this] { return node->is_loading(); };
  world.token = [this](const node::ReplyTo& reply_to, const resp::TokenCommand& command) {
    tokens->carry_out(reply_to, command);
  };
  return world;
}

core::Result<void> Assembly::Inside::open_clients() {
  clients = std::make_unique<resp::RespServer>(loop, resp_settings(), client_world());
  node->resume_split_call([this](core::BytesView plan) { return clients->body_of_parts(plan); });
  if (auto made = client_tls.load(address_texts(), told.text); !made) return made;
  for (const auto& address : settings.resp.listen) {
    if (auto listening = clients->listen_on(address, client_tls.encryption_for(address));
        !listening)
      return listening;
  }
  if (settings.resp.socket.empty()) return {};
  return clients->listen_on(net::UnixSocket{settings.resp.socket, settings.resp.socket_mode});
}

core::Result<void> Assembly::Inside::open_admin() {
  if (is_backup_reader) return {};
  admin::AdminSources sources;
  sources.measure = [this] { return measure(); };
  sources.metrics = [this] {
    auto measured = measure();
    look_at_turns();
    measured.daemon.longest_turn = std::exchange(longest_turn, {});
    return observe::metrics_page(measured);
  };
  sources.monitor = [this] { return look(); };
  sources.history = [this] { return monitor.history().json(); };
  sources.is_alive = [this] { return disk->is_alive(); };
  sources.is_draining = [this] { return is_draining; };
  auto started = admin::HttpServer::start(loop, {settings.admin.listen, settings.admin.hosts},
                                          admin::admin_pages(std::move(sources)));
  if (!started) return std::unexpected(started.error());
  admin = std::move(*started);
  return {};
}

Outlets Assembly::Inside::outlets() {
  Outlets outlets;
  outlets.datagram = [this](node::SendDatagram&& effect) { datagrams->send(effect); };
  outlets.frames = [this](core::NodeId peer, std::span<const node::Frame> frames) {
    // If this returns false, a frame was dropped and counted. Heartbeats later reveal a lost
    // rumour, and a session that lost a frame times out.
    static_cast<void>(links->send(peer, frames));
  };
  outlets.dial = [this](node::Dial&& effect) {
    effect.is_test ? links->test(effect.address) : links->dial(effect.address, effect.peer);
  };
  outlets.undial = [this](node::Undial&& effect) { links->undial(effect.address, effect.peer); };
  outlets.beacon = [this] { datagrams->send_beacon(); };
  outlets.drop_link = [this](node::DropLink&& effect) {
    if (effect.is_forgotten) secure_peers->channels().close(effect.peer);
    links->drop(effect.peer, effect.reason);
  };
  outlets.set_metered = [this](node::SetMetered effect) {
    links->set_metered(effect.peer, effect.is_metered);
  };
  outlets.restart_process = [this](node::RestartProcess&& effect) {
    restart_process("identity", effect.reason, effect.severity);
  };
  outlets.key_in_force = [this] {
    secure_peers->use_key([this] { links->renew("this node has a new key"); });
  };
  outlets.answers_due = [this](node::AnswersDue&& effect) { clients->on_due(effect); };
  outlets.published = [this](node::Published&& effect) { clients->on_published(effect); };
  outlets.keys_changed = [this](node::KeysChanged&& effect) { clients->on_keys_changed(effect); };
  outlets.notice = [this](core::Notice&& effect) { notice(effect); };
  outlets.turn_ended = [this] {
    store->allow_cached_reads(limits::cached_reads_per_turn);
    keep_to_memory();
  };
  outlets.give_up = [this](const core::Error& error) { give_up(error); };
  outlets.may_answer_early = [this] { return !clients || !clients->has_caching_clients(); };
  if (is_backup_reader) {
    outlets.datagram = [](node::SendDatagram&&) {};
    outlets.dial = [](node::Dial&&) {};
    outlets.beacon = [] {};
  }
  return outlets;
}

void Assembly::Inside::notice(const core::Notice& what) {
  if (!node) return log.write(what, loop.now());
  const auto name_of = [this](core::NodeId id) {
    const auto* const member = id == identity.id ? nullptr : node->members().find(id);
    return member != nullptr ? member->name : std::string{};
  };
  const auto is_name = [this](std::string_view word) {
    return std::ranges::contains(node->members().rows(), word, &membership::Member::name);
  };
  log.write(what, loop.now(), {name_of, is_name});
}

// The allocator keeps freed memory for a second. Large calls free some 20 MiB each.
void Assembly::Inside::keep_to_memory() {
  constexpr std::chrono::milliseconds between_looks{10};
  const auto now = loop.now().instant;
  if (now < memory_seen_at + between_looks) return;
  memory_seen_at = now;
  const auto resident = resident_bytes();
  resident_least = std::min(resident_least, resident);
  // A steady load would only fetch the same pages again.
  if (resident <= std::max(settings.memory_bytes, resident_least + settings.memory_bytes / 32))
    return;
  return_memory_now();
  resident_least = resident_bytes();
}

// Damaged data is repaired by a restart. Every other disk error ends the process: a failed sync
// must not be retried, because the kernel may have marked the lost pages as clean.
void Assembly::Inside::give_up(const core::Error& error) {
  if (must_restart) return;
  if (is_backup_reader) return restart_process("store", error.detail);
  // If the store is damaged again right after a repair, another repair will not help.
  const bool can_be_mended = error.code == core::Errc::corrupt && !is_mended;
  if (can_be_mended && store::mark_damaged(settings.data_dir, error.detail)) {
    return restart_process(
        "store", "the store is damaged and will be repaired after a restart: " + error.detail);
  }
  log.write(core::Severity::alarm, "the store has failed; the process exits",
            {{"err", error.detail}}, loop.now().wall);
  log.close();  // Writes the queued lines: _Exit() would lose them.
  std::_Exit(EXIT_FAILURE);
}

void Assembly::Inside::introduce() {
  housekeeping = std::make_unique<net::Timer>(loop, [this] { housekeep(); });
  load_meter = std::make_unique<net::Timer>(loop, [this] { measure_load(); });
  for (const int number : {SIGTERM, SIGINT}) {
    signals.push_back(std::make_unique<net::SignalWatch>(loop, number, [this] { on_signal(); }));
  }
  signals.push_back(std::make_unique<net::SignalWatch>(loop, SIGHUP, [this] { reload(); }));
  log.write(core::Severity::info, "starting",
            {{"version", version},
             {"id", core::to_text(identity.id)},
             {"data_dir", settings.data_dir},
             {"peers", told.text}},
            loop.now().wall);
  if (store::is_rocksdb_debug_build()) {
    log.write(core::Severity::warning,
              "RocksDB is a debug build, so writes are slower; use a release of Starling in "
              "production",
              {}, loop.now().wall);
  }
  if (descriptors.clients_served() < settings.resp.clients_max) {
    notice({core::Severity::warning, "start",
            "this process may open few files, so it accepts only " +
                std::to_string(descriptors.clients_served()) + " clients instead of " +
                std::to_string(settings.resp.clients_max) +
                ": raise the limit, for instance LimitNOFILE in the unit file"});
  }
  if (!net::is_bbr_offered()) {
    notice({core::Severity::info, "start",
            "links that lose packets would be several times faster with BBR; to allow it: modprobe "
            "tcp_bbr, then sysctl -w net.ipv4.tcp_allowed_congestion_control=\"reno cubic bbr\""});
  }
  auto listened_on = settings.resp.listen;
  listened_on.push_back(settings.peers.listen);
  for (const auto& address : listened_on) {
    if (net::is_on_this_host(address)) continue;
    notice({core::Severity::warning, "start",
            "this host has no address " + address.to_text() +
                " yet: connections will work when an interface gets it"});
  }
  if (secure_peers->credentials().restored_from) {
    notice({core::Severity::warning, "start",
            std::string{"this node was restored from a backup: "} + views::restored_advice});
    audit->add({policy::AuditKind::event, loop.now().wall, "restore",
                "this node was restored from a backup: the entries up to that backup are those of "
                "the node that made it"});
  }
  if (auto begun = auditor->begin(*store->snapshot(), loop.now().wall); !begun)
    give_up(begun.error());
  driver->start();
  if (!is_backup_reader) disk->start();
  housekeep();
}

core::Result<config::Changes> Assembly::Inside::reload_settings() {
  const auto fresh = config::load(surroundings);
  if (!fresh) return std::unexpected(fresh.error());
  // The users must suit the addresses in use, which a reload does not change.
  auto trial = start_options;
  config::reload(trial, *fresh);
  auto read = read_users(trial.settings.resp);
  if (!read) return std::unexpected(read.error());
  users = *std::move(read);
  return config::reload(start_options, *fresh);
}

core::Result<void> Assembly::Inside::reload_users() {
  if (settings.resp.acl_file.empty())
    return core::fail(core::Errc::bad_setting, "there is no file; set [resp] acl_file and reload");
  auto read = read_users(settings.resp);
  if (!read) return std::unexpected(read.error());
  users = *std::move(read);
  clients->reload(resp_settings());
  notice({core::Severity::info, "reload", "the users have been reloaded"});
  return {};
}

void Assembly::Inside::reload() {
  if (is_draining) return;
  if (was_ready) supervisor.reloading();
  const auto level = settings.log.level;
  const auto changes = reload_settings();
  if (!changes) {
    notice({core::Severity::warning, "reload",
            "the configuration is not valid and nothing has changed: " + changes.error().detail});
  } else {
    const auto& [applied, need_restart] = *changes;
    clients->reload(resp_settings());
    if (auto loaded = client_tls.load(address_texts(), told.text); !loaded)
      notice({core::Severity::warning, "reload", loaded.error().detail});
    const auto listed = [](const std::vector<std::string>& titles) {
      std::string text;
      for (const auto& title : titles) text += (text.empty() ? "" : ", ") + title;
      return text.empty() ? "none" : text;
    };
    // Also shown if the log becomes quieter or was quiet before.
    log.set_least(std::min(level, settings.log.level));
    log.write(need_restart.empty() ? core::Severity::info : core::Severity::warning,
              "the configuration has been reloaded",
              {{"changed", listed(applied)}, {"need_restart", listed(need_restart)}},
              loop.now().wall);
    log.set_least(settings.log.level);
  }
  if (was_ready) supervisor.ready();
}

void Assembly::Inside::on_signal() {
  if (is_backup_reader) return loop.stop();
  if (is_draining) std::_Exit(EXIT_SUCCESS);  // The second signal. Acknowledged writes are logged.
  is_draining = true;
  disk->stop();
  seeds->stop();
  stop_deadline = loop.now().instant + stop_timeout;
  supervisor.stopping();
  auditor->note_hour();
  notice({core::Severity::info, "stop",
          "stopping after the running commands; a second signal stops at once"});
  clients->drain();
  links->stop_listening();
  continue_stop();
}

// Answers running commands, then ends like a crash: the node does not tell its peers that it
// leaves, because it comes back at once.
void Assembly::Inside::restart_process(const std::string& topic, const std::string& reason,
                                       core::Severity severity) {
  notice({severity, topic, reason});
  must_restart = true;
  is_draining = true;
  disk->stop();
  seeds->stop();
  stop_deadline = loop.now().instant + anew_timeout;
  clients->drain();
  links->stop_listening();
  housekeeping->arm(loop.now().instant + 10ms);
}

void Assembly::Inside::back_up(const node::OnReply& answer, const std::string& folder) {
  if (std::exchange(is_backing_up, true)) {
    return answer(
        node::AdminResult{false, "another backup is running, try again when it has ended"});
  }
  const auto on_made = [this, answer](node::LocalReply reply) {
    is_backing_up = false;
    answer(std::move(reply));
  };
  const auto status = node->status(loop.now());
  Manifest manifest{.cluster = secure_peers->cluster_of_data(),
                    .node = identity.id,
                    .name = settings.name,
                    .cut = status.cut,
                    .time = loop.now().wall,
                    .version = version};
  answer_from_worker(on_made, [this, folder, manifest = std::move(manifest)] {
    if (folder.empty()) {
      const auto made = back_up_for_client(*store, settings.data_dir, manifest);
      return made ? node::AdminResult{true, *made} : node::AdminResult{false, made.error().detail};
    }
    const auto made = app::back_up(*store, folder, manifest);
    return made ? node::AdminResult{true, "backed up into " + folder}
                : node::AdminResult{false, made.error().detail};
  });
}

void Assembly::Inside::answer_from_worker(const node::OnReply& answer,
                                          std::move_only_function<node::AdminResult()> job) {
  // Filled by the worker, read by the loop.
  auto said = std::make_shared<node::AdminResult>();
  const bool is_taken = workers->submit([said, job = std::move(job)]() mutable { *said = job(); },
                                        [said, answer] { answer(std::move(*said)); });
  if (is_taken) return;
  answer(node::AdminResult{false, "too many operations are waiting, try again"});
}

// One step of the shutdown: drains the clients, hands over, stops the node (which syncs and tells
// its peers), and waits until the last frames are sent.
void Assembly::Inside::continue_stop() {
  const auto now = loop.now().instant;
  const auto order = [this](node::LocalAdmin::Act act, StopStep next) {
    const auto on_done = [this, next](const node::LocalReply&) { stop_step = next; };
    driver->deliver(node::LocalAdmin{{{}, on_done}, act});
  };
  if (stop_step == StopStep::clients && (clients->is_drained() || now >= stop_deadline)) {
    stop_step = must_restart ? StopStep::links : StopStep::handover;
    if (!must_restart) {
      stop_deadline = std::max(stop_deadline, now + stop_timeout_after_clients);
      order(node::LocalAdmin::Act::hand_over, StopStep::node);
    }
  }
  const bool is_late = now >= stop_deadline;
  if (stop_step != StopStep::links && !is_late) {
    if (stop_step == StopStep::node) order(node::LocalAdmin::Act::stop, StopStep::links);
    return housekeeping->arm(now + 10ms);
  }
  write_audit();
  const bool is_sent = links->queued_bytes() == 0 && !audit->is_writing();
  if (!is_sent && !is_late) return housekeeping->arm(loop.now().instant + 10ms);
  // The exit would reset the connections, and discard what the kernel has not delivered yet.
  links->close_connections();
  loop.stop();
}

void Assembly::Inside::housekeep() {
  if (is_draining) return continue_stop();
  log.on_time(loop.now());
  driver->deliver(node::WallClockChecked{net::is_wall_clock_synchronised()});
  if (!is_backup_reader) disk->probe();
  look_at_addresses();
  follow_roster();
  const auto measured = measure();
  const auto& status = measured.node;
  seeds->on_status(status);
  count_traffic(status);
  monitor.on_time(measured, loop.now());
  rules->on_time(measured, node_now());
  rules->publish_pops(settings.resp.allow_pops, status, node_now());
  if (!is_backup_reader) tokens->on_time(loop.now().wall);
  auditor->on_time(measured, loop.now());
  write_audit();
  if (status.is_serving() && !std::exchange(was_ready, true)) {
    supervisor.ready();
    if (status.is_ready()) {
      notice({core::Severity::info, "start", "ready to serve clients"});
    } else {
      notice(
          {core::Severity::warning, "start", "this node is not ready: " + status.why_not_ready()});
    }
  }
  const auto equal = std::ranges::count_if(status.members, &node::MemberStatus::is_equal);
  if (!is_backup_reader) anchoring->on_time(rules->enforcer(), status);
  if (node->is_repairing() || anchoring->is_passing()) measure_load();
  supervisor.status(!status.is_ready() ? status.why_not_ready()
                                       : "equal with " + std::to_string(equal) + " of " +
                                             std::to_string(status.members.size() - 1) + " peers");
  if (disk->is_alive()) {
    was_ready ? supervisor.alive() : supervisor.still_starting(status.why_not_ready());
  }
  housekeeping->arm(loop.now().instant +
                    (status.is_running() ? housekeeping_interval : starting_interval));
}

void Assembly::Inside::count_traffic(const node::Status& status) {
  if (!datagrams) return;
  auto traffic = links->take_traffic();
  for (const auto& [peer, bytes] : datagrams->take_traffic()) traffic[peer] += bytes;
  link_costs.add(traffic, status.members, loop.now().instant);
}

void Assembly::Inside::measure_load() {
  const auto commands = clients->statistics().commands;
  const node::LoadMeasured load{
      .longest_turn = look_at_turns(),
      .has_clients = commands - std::exchange(commands_seen, commands) >= commands_of_clients_min};
  anchoring->on_load(load);
  if (node->is_repairing()) {
    turn_in_repair = load.longest_turn;
    driver->deliver(load);
  }
  if (node->is_repairing() || anchoring->is_passing())
    load_meter->arm(loop.now().instant + load_interval);
}

// The longest turn of the loop since the last call.
core::Duration Assembly::Inside::look_at_turns() {
  const auto longest = loop.take_longest_turn();
  longest_turn = std::max(longest_turn, longest);
  return longest;
}

node::Status Assembly::Inside::node_status() const {
  auto status = node->status(loop.now());
  status.join_obstacle = seeds->obstacle();
  return status;
}

views::Measurements Assembly::Inside::measure() const {
  views::Measurements measured{.node = node_status(), .daemon = {}};
  auto& daemon = measured.daemon;
  daemon.version = version;
  daemon.is_restored = secure_peers->credentials().restored_from.has_value();
  const auto& served = clients->statistics();
  daemon.clients = clients->clients();
  daemon.client_buffer_bytes = clients->buffered_bytes();
  daemon.connections = served.connections;
  daemon.commands = served.commands;
  daemon.client_bytes = {served.bytes_in, served.bytes_out};
  daemon.rejected = {served.rejected.begin(), served.rejected.end()};
  daemon.unsupported = served.unsupported.recent(loop.now().instant);
  daemon.queues = served.queues;
  views::compare_pop_rights(rules->documents().pops, measured);
  if (admin) daemon.http_refused = admin->refused();
  daemon.certificate_ends = client_tls.certificate_ends();
  daemon.uncertified_address = client_tls.uncertified_address();
  daemon.checks[policy::Check::pairs] = views::coherence_check(measured.node.pairs);
  daemon.pairs = monitor.pairs();
  if (rules) daemon.rules_score = rules->score(measured.node.uptime);
  rules->votes().fill(measured, rules->documents());
  const auto counted = links->counters();
  const auto sent = datagrams ? datagrams->counters() : transport::DatagramCounters{};
  daemon.peer_bytes = {counted.bytes_in + sent.bytes_in, counted.bytes_out + sent.bytes_out};
  daemon.metered_bytes = link_costs.metered();
  daemon.link_costs = link_costs.by_peer();
  daemon.link_queue_bytes = links->queued_bytes();
  daemon.dropped_queue_full = counted.dropped_queue_full;
  daemon.dropped_no_link = counted.dropped_no_link;
  daemon.foreign_cluster = counted.foreign_cluster + sent.foreign;
  daemon.foreign_malformed = counted.foreign_malformed + counted.hostile_frames + sent.malformed;
  daemon.foreign_own_id = counted.foreign_own_id;
  daemon.foreign_silent = counted.handshakes_timed_out;
  daemon.foreign_crowd = counted.half_open_refused;
  daemon.foreign_tls = counted.tls_failed;
  daemon.foreign_key = counted.strangers;
  daemon.foreign_forgotten = counted.forgotten;
  daemon.foreign_pass = counted.passes_refused;
  const auto store_memory = store->memory_use();
  daemon.store_stalls = driver->stalls();
  daemon.store_cache_bytes = store_memory.cache_bytes;
  daemon.memtable_bytes = store_memory.memtable_bytes;
  daemon.files_in_quarantine = files_in_quarantine;
  daemon.resident_bytes = resident_bytes();
  daemon.memory_bytes = settings.memory_bytes;
  daemon.memory_parts = memory.parts();
  daemon.log_lines_dropped = log.dropped();
  anchoring->measure(daemon);
  daemon.is_repair_rate_set = settings.peers.repair_bytes_per_second > 0;
  daemon.is_repair_slowed = rules->enforcer().must_slow_repair();
  daemon.turn_in_repair = turn_in_repair;
  auditor->fill(measured);
  return measured;
}

void Assembly::Inside::report(const node::OnReply& answer, std::size_t minutes, bool is_full) {
  if (std::exchange(is_reporting, true))
    return answer(node::AdminResult{false, "another report is being made, try again"});
  const auto on_made = [this, answer](node::LocalReply reply) {
    is_reporting = false;
    answer(std::move(reply));
  };
  const auto measured = measure();
  const auto begun = views::begin_report({.measured = measured,
                                          .history = monitor.history(),
                                          .documents = rules->documents(),
                                          .enforcer = rules->enforcer()},
                                         minutes, loop.now());
  const core::WallTime since{loop.now().wall.ms - static_cast<std::int64_t>(minutes) * 60'000};
  auditor->note_hour();
  std::map<std::string, std::string> annexes;
  if (is_full) annexes["decisions"] = rules->votes().decisions_json(measured.node);
  answer_from_worker(
      on_made, [=, source = store.get(), snapshot = store->snapshot(),
                unwritten = audit->unwritten(), key = secure_peers->credentials().key]() mutable {
        using enum policy::AuditKind;
        policy::Observations observed;
        for (const auto kind : {violation, correction, metrics, event}) {
          if (auto read = observed.read(*snapshot, kind, since); !read)
            return node::AdminResult{false, read.error().detail};
        }
        for (const auto& entry : unwritten) observed.add(entry.second);
        observed.drop_before(since);
        if (is_full) {
          auto hours = anchors::signed_hours_since(*source, since, reported_signature_bytes_max);
          if (!hours) return node::AdminResult{false, hours.error().detail};
          annexes["anchors"] = *std::move(hours);
        }
        const auto text = views::finish_report(begun, observed, annexes);
        const auto signature = key.sign(text, views::report_use);
        if (!signature) return node::AdminResult{false, signature.error().detail};
        return node::AdminResult{true,
                                 text + "\n" + views::signature_json(key.public_key(), *signature)};
      });
}

std::string Assembly::Inside::look() {
  auto measured = measure();
  for (const auto& link : links->links()) {
    if (link.round_trip) measured.daemon.round_trips.emplace(link.peer, *link.round_trip);
  }
  return monitor.json(measured, loop.now());
}

core::Result<std::unique_ptr<Assembly>> Assembly::build(config::Surroundings surroundings,
                                                        config::StartOptions start_options,
                                                        observe::Log& log, wire::Versions spoken,
                                                        Role role) {
  auto users = read_users(start_options.settings.resp);
  if (!users) return std::unexpected(users.error());
  auto inside = std::make_unique<Inside>(std::move(surroundings), std::move(start_options), log);
  inside->users = *std::move(users);
  inside->spoken = spoken;
  inside->is_backup_reader = role == Role::backup_reader;
  if (auto opened = inside->open_store(); !opened) return std::unexpected(opened.error());
  inside->make_node();
  if (auto opened = inside->open_peers(); !opened) return std::unexpected(opened.error());
  if (auto begun = inside->begin_rules(); !begun) return std::unexpected(begun.error());
  if (auto opened = inside->open_clients(); !opened) return std::unexpected(opened.error());
  if (auto opened = inside->open_admin(); !opened) return std::unexpected(opened.error());
  return std::make_unique<Assembly>(std::move(inside));
}

Assembly::Assembly(std::unique_ptr<Inside> inside) : inside_{std::move(inside)} {}
// Ends writes that wait for disk space, so that the workers finish before the store is destroyed.
Assembly::~Assembly() { inside_->store->stop_waiting(); }

Assembly::End Assembly::run(const std::function<void()>& on_started) {
  inside_->introduce();
  on_started();
  inside_->loop.run();
  inside_->log.write_sums(inside_->loop.now().wall);
  if (inside_->must_restart) return End::restart_process;
  inside_->log.write(core::Severity::info, "stopped", {}, inside_->loop.now().wall);
  return End::stopped;
}

}
