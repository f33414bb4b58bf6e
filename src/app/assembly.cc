#include "app/assembly.h"

#include <fmt/core.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <optional>
#include <utility>
#include <vector>

#include "app/anchor_service.h"
#include "app/client_tls.h"
#include "app/configuration.h"
#include "app/data_dir/credentials.h"
#include "app/data_dir/identity.h"
#include "app/data_directory.h"
#include "app/governance/audit_log.h"
#include "app/governance/auditor.h"
#include "app/governance/coherence_log.h"
#include "app/governance/fleet_policy.h"
#include "app/limits.h"
#include "app/load_meter.h"
#include "app/monitor.h"
#include "app/operator_service.h"
#include "app/peers/join_service.h"
#include "app/peers/own_address.h"
#include "app/peers/peer_network.h"
#include "app/peers/secure_peers.h"
#include "app/peers/seed_service.h"
#include "app/peers/token_service.h"
#include "app/peers/upstream_service.h"
#include "app/runtime/disk_monitor.h"
#include "app/runtime/driver.h"
#include "app/runtime/process.h"
#include "app/satellite_office.h"
#include "app/secret_links.h"
#include "app/shutdown.h"
#include "http/admin_pages.h"
#include "http/http_server.h"
#include "merkle/hash.h"
#include "net/event_loop.h"
#include "net/listener.h"
#include "net/watches.h"
#include "net/worker_pool.h"
#include "node/node.h"
#include "reports/findings.h"
#include "reports/pairs.h"
#include "reports/satellites/own_state.h"
#include "resp/resp_server.h"
#include "store/takeover.h"
#include "telemetry/metrics_page.h"
#include "text/words.h"

namespace starling::app {
namespace {

using namespace std::chrono_literals;

// Room for all entries that the audit log keeps in memory.
constexpr std::uint64_t last_audit_bytes_max = 1024 * 1024;
constexpr core::Duration housekeeping_interval = 1s;
// While the node starts, because systemd waits for the end of the start.
constexpr core::Duration starting_interval = 50ms;
// A node with a new id has no roster until a member responds. The boot waits no longer for that.
constexpr core::Duration roster_wait_max = 5s;

// Whether systemd may go on with the boot. Only the local disk can delay that: the network may not
// come up until the boot has finished.
bool is_start_over(const node::Status& status) {
  return status.is_running() || (status.is_index_loaded && status.uptime >= roster_wait_max);
}

// What `systemctl status` shows.
std::string status_line(const reports::Measurements& measured) {
  const auto& status = measured.node;
  if (measured.is_satellite() && status.is_running())
    return reports::sync_text(status, *measured.daemon.upstream);
  if (!status.is_ready()) return status.why_not_ready();
  const auto equal = std::ranges::count_if(status.members, &node::MemberStatus::is_equal);
  return fmt::format("in sync with {} of {} peers", equal, status.members.size() - 1);
}

}

struct Assembly::Impl final : resp::World {
  Impl(config::Surroundings surroundings, config::StartOptions start_options, telemetry::Log& log_,
       wire::Versions spoken_)
      : configuration{std::move(surroundings), std::move(start_options)},
        spoken{spoken_},
        log{log_} {}

  void submit(node::Event event) override;
  node::Status status() const override;
  reports::Measurements measure() const override;
  core::Now now() const override { return loop.now(); }
  const policy::Documents& documents() const override { return rules->documents(); }
  void prefetch(core::BytesView key, crdt::Type type, core::BytesView name) override {
    node->prefetch(key, type, name);
  }
  std::optional<node::Ran> run(node::LocalCall& call) override {
    return node->run(call, loop.now());
  }
  bool is_loading() const override { return node->is_loading(); }
  bool is_satellite() const override { return node->mirror() != nullptr; }
  const satellite::Scope* scope() const override { return node->mirror()->scope().get(); }
  satellite::Access access_to(core::Space database, core::BytesView key) const override {
    return node->access_to(database, key);
  }
  std::vector<policy::PopPermissions> pop_permissions_of_others() const override;
  std::optional<std::string> scope_in(core::Space database) const override {
    return office ? office->scope_in(database) : std::nullopt;
  }
  bool has_write_prefixes() const override {
    return office && office->directory().has_write_prefixes();
  }
  std::optional<std::string> writer_of(core::Space database,
                                       std::optional<core::BytesView> key) const override {
    return office->directory().writer_of(database, key);
  }
  std::function<bool(core::BytesView)> upload_filter(const core::Range& range) const override {
    return office ? office->directory().upload_filter(range) : nullptr;
  }
  bool has_caught_up() const override {
    return node->has_caught_up() && !secure_peers->credentials().restored_from;
  }

  core::Result<void> open();
  core::Result<void> recall();
  void make_node();
  void make_upstream_service();
  core::Result<void> begin_rules();
  void make_services();
  core::Result<void> listen_for_clients();
  core::Result<void> open_admin();
  Outlets outlets();
  wire::Hello hello() const;
  void introduce();
  void join_configured();
  void report_joining();

  void housekeep();
  void housekeep_as_member(const reports::Measurements& measured);
  void announce_address();
  void write_audit();
  void on_signal();
  void reload();
  void retry_refused(core::Duration period);
  core::Result<void> reload_users();
  void restart_process(const std::string& topic, const std::string& reason,
                       core::Severity severity = core::Severity::alarm);
  void give_up(const core::Error& error);
  void notice(const core::Notice& what);
  // The clocks for the rules of the fleet, whose documents have TTLs: `wall` is node time.
  core::Now node_now() const { return {loop.now().instant, node->time(loop.now())}; }

  std::function<void(const core::Notice&)> notifier() {
    return [this](const core::Notice& what) { notice(what); };
  }
  std::function<void(const core::Error&)> on_store_error() {
    return [this](const core::Error& error) { give_up(error); };
  }
  std::function<void(node::Event)> to_node() {
    return [this](node::Event event) { driver->deliver(std::move(event)); };
  }

  Configuration configuration;
  const config::Settings& settings = configuration.settings();
  const std::string& version = configuration.version();
  const wire::Versions spoken;
  telemetry::Log& log;
  core::Prng prng{draw_entropy()};
  // Of this process. Every peer sees it, so it must tell nothing about `prng`.
  const std::uint64_t run_id = draw_entropy();
  Supervisor supervisor;
  MemoryTrimmer memory_trimmer{settings.memory_bytes};
  SecretLinks secret_links{settings, [this] { reload(); }};
  OwnAddress address{settings.peers};

  // Destroyed from the last to the first: a part comes after those that it is built from.
  net::EventLoop loop;
  DataDirectory data_dir{loop, settings, log};
  std::unique_ptr<net::WorkerPool> workers;
  std::unique_ptr<SecurePeers> secure_peers;
  // While it is set, the process only joins and then restarts. It accepts no client, links to no
  // member of its former cluster, does no housekeeping, and exits immediately on a stop signal.
  std::optional<ConfiguredInvitation> invitation;
  std::optional<core::Error> join_error;
  Identity identity;
  SatelliteEnrolment enrolment;  // As it was at the start.
  std::unique_ptr<node::Node> node;
  std::unique_ptr<UpstreamService> upstream;
  std::unique_ptr<Driver> driver;
  std::unique_ptr<DiskMonitor> disk;
  std::unique_ptr<PeerNetwork> network;
  Monitor monitor{
      {to_node(),
       [this](core::BytesView key, std::size_t parts) { return node->position_of(key, parts); },
       [this] { return loop.now(); }}};
  std::unique_ptr<AuditLog> audit;
  CoherenceLog coherence_log;
  std::unique_ptr<FleetPolicy> rules;
  std::unique_ptr<AnchorService> anchoring;
  std::unique_ptr<JoinService> joins;
  std::unique_ptr<SeedService> seeds;
  std::unique_ptr<Auditor> auditor;
  std::unique_ptr<TokenService> tokens;
  std::unique_ptr<SatelliteOffice> office;  // Null on a satellite.
  std::unique_ptr<OperatorService> operators;
  ClientTls client_tls{loop, settings, notifier()};
  std::unique_ptr<resp::RespServer> clients;
  std::unique_ptr<LoadMeter> load_meter;
  std::unique_ptr<Shutdown> shutdown;
  std::unique_ptr<http::HttpServer> admin;
  std::vector<std::unique_ptr<net::SignalWatch>> signals;
  net::Timer housekeeping{loop, [this] { housekeep(); }};
  net::Timer joining_watchdog{loop, [this] { report_joining(); }};
  bool has_started = false;
  bool was_serving = false;
  bool was_ready = false;
};

core::Result<void> Assembly::Impl::open() {
  STARLING_TRY(configuration.load_users());
  STARLING_TRY(data_dir.open(configuration.store_options(), [this] { return recall(); }));
  workers = std::make_unique<net::WorkerPool>(
      loop, net::WorkerOptions{limits::worker_threads, limits::worker_jobs_max});
  make_node();
  STARLING_TRY(
      network->open(*driver, hello(),
                    {configuration.silent_connections_max(), configuration.satellite_links_max()},
                    prng.fork("links")));
  if (!is_satellite()) {
    STARLING_TRY(begin_rules());
  }
  make_services();
  if (invitation) return {};
  STARLING_TRY(listen_for_clients());
  return open_admin();
}

core::Result<void> Assembly::Impl::recall() {
  auto credentials = STARLING_TRY(recall_credentials(data_dir.store(), settings.data_dir));
  secure_peers = STARLING_TRY(SecurePeers::make(loop, std::move(credentials), settings.data_dir));
  secure_peers->use_proxy(proxy_options_of(settings.peers));
  secure_peers->dial_seeds_from(settings.peers.listen);
  enrolment = STARLING_TRY(read_enrolment(settings.data_dir));
  if (!data_dir.is_satellite()) {
    invitation = STARLING_TRY(unused_invitation(settings.peers.join, data_dir.store(),
                                                secure_peers->cluster_of_data(), loop.now().wall,
                                                notifier()));
  }
  if (invitation) secure_peers->accept_only_inviter();
  identity = STARLING_TRY(recall_identity(data_dir.store()));
  identity.persisted.coherence = STARLING_TRY(coherence_log.load(*data_dir.store().snapshot()));
  return {};
}

void Assembly::Impl::announce_address() {
  client_tls.check_address(address.announced());
  network->links().move(address.announced());
  upstream->retry_now();
  driver->deliver(node::AddressChanged{address.announced()});
}

wire::Hello Assembly::Impl::hello() const {
  return {.node = identity.id,
          .name = settings.name,
          .address = address.announced(),
          .digest_version = merkle::digest_version,
          .run = run_id,
          .versions = spoken,
          .release = version};
}

void Assembly::Impl::make_node() {
  auto options = configuration.node_options(secure_peers->credentials());
  options.run_seed = prng.fork("runs").next();
  options.mark_seed = draw_entropy();
  options.address = address.announced();
  if (data_dir.is_satellite()) {
    options.is_satellite = true;
    options.history.is_on = false;
    if (enrolment.answer) options.digest_key = enrolment.answer->digest_key;
  }
  node = std::make_unique<node::Node>(std::move(options), identity.persisted, data_dir.store(),
                                      prng.fork("node"));
  identity.persisted = {};  // The node has copied it; free the memory.
  secure_peers->follow(*node, notifier());
  network = std::make_unique<PeerNetwork>(
      PeerNetwork::Parts{loop, settings.peers, *secure_peers, notifier(), is_satellite()});
  make_upstream_service();
  driver = std::make_unique<Driver>(loop, *workers, data_dir.store(), *node, outlets());
  audit = std::make_unique<AuditLog>(*workers, data_dir.store(), on_store_error());
  rules = std::make_unique<FleetPolicy>(
      *workers, data_dir.store(), *audit, version,
      FleetPolicy::Callbacks{
          to_node(), secure_peers->credentials().key, notifier(),
          [this](core::Hlc up_to) { return data_dir.store().drop_history_and_journal(up_to); },
          [this] { return measure(); }, [this] { return node_now(); },
          [this] { return secure_peers->cluster_of_data(); },
          [this] { return !node->disk().is_full(); }, on_store_error()});
  joins =
      std::make_unique<JoinService>(JoinService::Parts{loop, *node, *driver, *secure_peers,
                                                       rules->votes(), [this] { return hello(); }},
                                    prng.fork("join"));
  seeds = std::make_unique<SeedService>(
      SeedParts{loop, *node, *driver, *secure_peers, *joins, settings, [this] { return hello(); },
                notifier(), [this](const std::string& at) { network->links().retry_refused(at); }},
      prng.fork("seeds"));
  disk = std::make_unique<DiskMonitor>(
      DiskMonitor::Parts{loop, *workers, data_dir.store(), *node, *driver, on_store_error(),
                         [this](const std::string& why) { restart_process("store", why); }});
  tokens = std::make_unique<TokenService>(
      TokenService::Parts{settings.peers, node->roster(), *secure_peers, *workers, *audit,
                          [this](node::Event event) { submit(std::move(event)); }, notifier()});
  monitor.show_rules(rules->enforcer());
  auditor = std::make_unique<Auditor>(*audit, rules->enforcer());
  anchoring = std::make_unique<AnchorService>(AnchorService::Parts{
      loop, data_dir.store(), *node, *secure_peers, settings, *audit, to_node(), on_store_error()});
}

void Assembly::Impl::make_upstream_service() {
  upstream = std::make_unique<UpstreamService>(
      UpstreamService::Parts{
          .loop = loop,
          .workers = secure_peers->security().workers,
          .settings = settings,
          .node = *node,
          .deliver = to_node(),
          .hello = {.digest_version = merkle::digest_version, .run = run_id, .release = version},
          .digest_key = core::Bytes{digest_key_of(secure_peers->credentials().secret).stored()},
          .check_may_become_satellite = [this] { return joins->check_may_become_satellite(); },
          .notice = notifier(),
          .restart =
              [this](const std::string& why) {
                restart_process("upstream", why, core::Severity::info);
              }},
      enrolment, prng.fork("upstream"));
}

core::Result<void> Assembly::Impl::begin_rules() {
  const auto welcomed = STARLING_TRY(next_decision(settings.data_dir));
  STARLING_TRY(rules->begin(node_now(), identity.id, welcomed));
  secure_peers->offer([this] {
    const auto& decision = rules->votes().followed();
    return decision ? decision->record() : core::Bytes{};
  });
  return set_next_decision(settings.data_dir, "");
}

void Assembly::Impl::submit(node::Event event) {
  if (operators->intercept(event)) return;
  const bool frees_memory = std::holds_alternative<node::ClientsHold>(event);
  driver->deliver(std::move(event));
  // Large buffers do not fit into the gaps that small records leave.
  if (frees_memory) return_memory_now();
}

void Assembly::Impl::make_services() {
  if (!is_satellite()) {
    office = std::make_unique<SatelliteOffice>(
        SatelliteOffice::Parts{identity.id, loop, data_dir.store(), *node, *driver, *secure_peers,
                               address, network->satellites(), rules->documents(), notifier()});
    if (!invitation) office->begin();
  }
  operators = std::make_unique<OperatorService>(
      OperatorService::Parts{identity.id,
                             loop,
                             configuration,
                             data_dir.store(),
                             *workers,
                             *secure_peers,
                             address,
                             *node,
                             *driver,
                             network->links(),
                             monitor,
                             *audit,
                             *auditor,
                             *rules,
                             *anchoring,
                             *joins,
                             *upstream,
                             *tokens,
                             office.get(),
                             [this] { return measure(); },
                             [this] { return reload_users(); },
                             notifier(),
                             on_store_error(),
                             std::bind_front(&Impl::retry_refused, this)});
  clients =
      std::make_unique<resp::RespServer>(loop, configuration.resp_settings(), *this, *operators);
  load_meter =
      std::make_unique<LoadMeter>(LoadMeter::Parts{loop, *node, *driver, *clients, *anchoring});
  shutdown = std::make_unique<Shutdown>(Shutdown::Parts{loop, *driver, *clients, network->links(),
                                                        *audit, [this] { write_audit(); }});
}

core::Result<void> Assembly::Impl::listen_for_clients() {
  node->resume_split_call([this](core::BytesView plan) { return clients->body_of_parts(plan); });
  STARLING_TRY(client_tls.load(address.all(), address.announced()));
  for (const auto& listen : settings.resp.listen) {
    STARLING_TRY(clients->listen_on(listen, client_tls.encryption_for(listen)));
  }
  if (settings.resp.socket.empty()) return {};
  return clients->listen_on(net::UnixSocket{settings.resp.socket, settings.resp.socket_mode});
}

core::Result<void> Assembly::Impl::open_admin() {
  http::AdminSources sources;
  sources.measure = [this] { return measure(); };
  sources.metrics = [this] {
    auto measured = measure();
    measured.daemon.longest_turn = load_meter->take_longest_turn();
    return telemetry::metrics_page(measured);
  };
  sources.monitor = [this] { return operators->public_monitor(); };
  sources.history = [this] { return monitor.history().json(); };
  sources.is_alive = [this] { return disk->is_alive(); };
  sources.is_draining = [this] { return shutdown->has_begun(); };
  admin = STARLING_TRY(http::HttpServer::start(loop, {settings.admin.listen, settings.admin.hosts},
                                               http::admin_pages(std::move(sources))));
  return {};
}

Outlets Assembly::Impl::outlets() {
  auto outlets = network->outlets();
  if (is_satellite()) upstream->connect(outlets);
  if (invitation) {
    outlets.dial = [](node::Dial&&) {};
    outlets.beacon = [] {};
  }
  outlets.restart_process = [this](node::RestartProcess&& effect) {
    restart_process("identity", effect.reason, effect.severity);
  };
  outlets.answers_due = [this](node::AnswersDue&& effect) { clients->on_due(effect); };
  outlets.published = [this](node::Published&& effect) { clients->on_published(effect); };
  outlets.keys_changed = [this](node::KeysChanged&& effect) { clients->on_keys_changed(effect); };
  outlets.notice = [this](core::Notice&& effect) { notice(effect); };
  outlets.turn_ended = [this] {
    data_dir.store().allow_cached_reads(limits::cached_reads_per_turn);
    memory_trimmer.on_turn(loop.now().instant);
  };
  outlets.give_up = on_store_error();
  outlets.may_answer_early = [this] { return !clients || !clients->has_caching_clients(); };
  return outlets;
}

void Assembly::Impl::notice(const core::Notice& what) {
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

// Damaged data is repaired by a restart. Every other disk error ends the process: a failed sync
// must not be retried, because the kernel may have marked the lost pages as clean.
void Assembly::Impl::give_up(const core::Error& error) {
  if (shutdown && shutdown->is_abrupt()) return;
  if (data_dir.schedule_repair(error)) {
    return restart_process(
        "store", "the store is damaged and will be repaired after a restart: " + error.detail);
  }
  log.write(core::Severity::alarm, "the store failed; exiting", {{"err", error.detail}},
            loop.now().wall);
  log.close();  // Writes the queued lines: _Exit() would lose them.
  std::_Exit(EXIT_FAILURE);
}

void Assembly::Impl::introduce() {
  for (const int number : {SIGTERM, SIGINT}) {
    signals.push_back(std::make_unique<net::SignalWatch>(loop, number, [this] { on_signal(); }));
  }
  signals.push_back(std::make_unique<net::SignalWatch>(loop, SIGHUP, [this] { reload(); }));
  log.write(core::Severity::info, "starting",
            {{"version", version},
             {"id", core::to_text(identity.id)},
             {"data_dir", settings.data_dir},
             {"peers", address.announced()}},
            loop.now().wall);
  if (store::is_rocksdb_debug_build()) {
    log.write(core::Severity::warning,
              "RocksDB is a debug build, so writes are slower; use a Starling release build in "
              "production",
              {}, loop.now().wall);
  }
  for (const auto& advice : configuration.check_against_host()) notice(advice);
  if (secure_peers->credentials().restored_from) {
    notice({core::Severity::warning, "start",
            std::string{"this node was restored from a backup: "} + reports::restored_advice});
    audit->add({policy::AuditKind::event, loop.now().wall, "restore",
                "this node was restored from a backup; earlier entries come from the node that "
                "created the backup"});
  }
  if (auto begun = auditor->begin(*data_dir.store().snapshot(), loop.now().wall); !begun)
    give_up(begun.error());
  driver->start();
  disk->start();
  upstream->start();
  housekeep();
}

void Assembly::Impl::join_configured() {
  joins->join_configured(*invitation, [this](const core::Error& error) {
    if (error.code != core::Errc::unavailable) {
      join_error = error;
      return loop.stop();
    }
    notice({core::Severity::warning, "join",
            error.detail + "; retrying, and waiting for that member to connect to this node"});
    join_configured();
  });
}

// One attempt to join can take longer than systemd's watchdog allows.
void Assembly::Impl::report_joining() {
  supervisor.busy("waiting for the inviting member");
  joining_watchdog.arm(loop.now().instant + housekeeping_interval);
}

core::Result<void> Assembly::Impl::reload_users() {
  if (settings.resp.acl_file.empty())
    return core::fail(core::Errc::bad_setting,
                      "no ACL file is configured; set [resp] acl_file and reload");
  STARLING_TRY(configuration.load_users());
  clients->reload(configuration.resp_settings());
  notice({core::Severity::info, "reload", "users reloaded"});
  return {};
}

void Assembly::Impl::retry_refused(core::Duration period) {
  network->links().retry_all_refused(period);
  secure_peers->retry_refused();
  is_satellite() ? upstream->retry_now() : seeds->retry_now();
}

void Assembly::Impl::reload() {
  if (shutdown->has_begun()) return;
  retry_refused({});
  if (has_started) supervisor.reloading();
  const auto level = settings.log.level;
  const auto changes = configuration.read_again();
  if (!changes) {
    notice({core::Severity::warning, "reload",
            "the configuration is invalid, so no changes were applied: " + changes.error().detail});
  } else {
    const auto& [applied, need_restart] = *changes;
    clients->reload(configuration.resp_settings());
    if (auto loaded = client_tls.load(address.all(), address.announced()); !loaded)
      notice({core::Severity::warning, "reload", loaded.error().detail});
    const auto listed = [](const std::vector<std::string>& titles) {
      const auto text = text::join(titles);
      return text.empty() ? "none" : text;
    };
    // Also shown if the log becomes quieter or was quiet before.
    log.set_least(std::min(level, settings.log.level));
    log.write(need_restart.empty() ? core::Severity::info : core::Severity::warning,
              "configuration reloaded",
              {{"changed", listed(applied)}, {"need_restart", listed(need_restart)}},
              loop.now().wall);
    log.set_least(settings.log.level);
  }
  if (has_started) supervisor.ready();
}

void Assembly::Impl::on_signal() {
  // The second signal. Acknowledged writes are logged.
  if (shutdown->has_begun()) std::_Exit(EXIT_SUCCESS);
  disk->stop();
  seeds->stop();
  supervisor.stopping();
  auditor->note_hour();
  notice({core::Severity::info, "stop",
          "stopping after running commands finish; send a second signal to stop immediately"});
  shutdown->stop();
}

void Assembly::Impl::restart_process(const std::string& topic, const std::string& reason,
                                     core::Severity severity) {
  notice({severity, topic, reason});
  disk->stop();
  seeds->stop();
  shutdown->restart();
}

void Assembly::Impl::housekeep() {
  if (shutdown->has_begun()) return;
  log.on_time(loop.now());
  const auto error_bound = net::wall_clock_error_bound();
  driver->deliver(
      node::WallClockChecked{error_bound.has_value(), error_bound.value_or(core::Duration{})});
  disk->on_time();
  if (address.refresh()) announce_address();
  if (data_dir.copy_identity(node->roster(), *workers))
    secure_peers->invitations().on_roster_changed();
  const auto measured = measure();
  const auto& status = measured.node;
  monitor.on_time(measured, loop.now());
  if (!is_satellite()) housekeep_as_member(measured);
  secret_links.poll(*workers);
  auditor->on_time(measured, loop.now());
  write_audit();
  if (is_start_over(status) && !std::exchange(has_started, true)) supervisor.ready();
  if (status.is_serving() && !std::exchange(was_serving, true)) {
    if (status.forgotten_by || node->has_left()) {
      notice(
          {core::Severity::warning, "start", "this node is not ready: " + status.why_not_ready()});
    }
  }
  if (status.is_ready() && !std::exchange(was_ready, true))
    notice({core::Severity::info, "start", "ready to serve clients"});
  load_meter->on_time();
  supervisor.status(status_line(measured));
  if (disk->is_alive()) {
    has_started ? supervisor.alive() : supervisor.still_starting(status.why_not_ready());
  }
  housekeeping.arm(loop.now().instant +
                   (status.is_running() ? housekeeping_interval : starting_interval));
}

// A satellite has no peers, seeds, tokens, rules, votes or anchors.
void Assembly::Impl::housekeep_as_member(const reports::Measurements& measured) {
  const auto& status = measured.node;
  seeds->on_status(status);
  network->count_traffic(status);
  network->review_paths(status);
  rules->on_time(measured, node_now());
  rules->publish_pops(settings.resp.allow_pops, status, node_now());
  tokens->on_time(loop.now().wall);
  office->on_time(status);
  anchoring->on_time(rules->enforcer(), status);
}

void Assembly::Impl::write_audit() {
  const bool is_stopping = shutdown->has_begun();
  coherence_log.save(node->coherence(), loop.now().instant, is_stopping, *audit);
  // The reserve of a full disk is for deletes. The log takes from it only before a stop.
  const bool has_space =
      !node->disk().is_full() || (is_stopping && !disk->is_out_of_space() &&
                                  node->status(loop.now()).disk_free_bytes >= last_audit_bytes_max);
  // No row ages by a clock that may be wrong.
  const auto trusted_now = node->is_clock_trusted()
                               ? std::min(loop.now().wall, node->time(loop.now()))
                               : core::WallTime{};
  audit->on_time(loop.now().instant, trusted_now, !has_space);
}

node::Status Assembly::Impl::status() const {
  auto status = node->status(loop.now());
  status.join_problem = seeds->problem();
  status.denying_seed = seeds->denying_seed();
  if (is_satellite() && status.leave.state == node::LeaveState::awaiting_removal &&
      upstream->status().failure.refusal == satellite::Refusal::removed) {
    status.leave = {.state = node::LeaveState::removed,
                    .text = "this satellite has uploaded everything, and has left the cluster"};
  }
  return status;
}

std::vector<policy::PopPermissions> Assembly::Impl::pop_permissions_of_others() const {
  std::vector<policy::PopPermissions> permissions;
  const auto& published = rules->documents().pops;
  if (published.empty()) return permissions;
  const auto members = status().members;
  for (const auto& member : members) {
    if (member.is_in_roster && !member.is_self && published.contains(member.id))
      permissions.push_back(published.at(member.id));
  }
  return permissions;
}

reports::Measurements Assembly::Impl::measure() const {
  reports::Measurements measured{.node = status(), .daemon = {}};
  auto& daemon = measured.daemon;
  daemon.version = version;
  daemon.data_dir = settings.data_dir;
  daemon.is_data_dir_exposed = data_dir.is_exposed();
  daemon.user = geteuid();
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
  reports::compare_pop_permissions(rules->documents().pops, measured);
  if (admin) daemon.http_refused = admin->refused();
  daemon.certificate_ends = client_tls.certificate_ends();
  daemon.uncertified_address = client_tls.uncertified_address();
  daemon.checks[policy::Check::pairs] = reports::coherence_check(measured.node.pairs);
  daemon.pairs = monitor.pairs();
  if (rules) daemon.rules_score = rules->score(measured.node.uptime);
  rules->votes().fill(measured, rules->documents());
  daemon.precedents = &rules->documents().precedents;
  network->measure(daemon);
  if (is_satellite()) {
    daemon.upstream = upstream->status();
    daemon.peer_bytes = daemon.upstream->traffic;
  }
  const auto store_memory = data_dir.store().memory_use();
  daemon.store_stalls = driver->stalls();
  daemon.store_cache_bytes = store_memory.cache_bytes;
  daemon.memtable_bytes = store_memory.memtable_bytes;
  daemon.files_in_quarantine = data_dir.files_in_quarantine();
  daemon.resident_bytes = resident_bytes();
  daemon.memory_bytes = settings.memory_bytes;
  daemon.memory_parts = configuration.memory().parts();
  daemon.log_lines_dropped = log.dropped();
  anchoring->measure(daemon);
  if (office) daemon.satellites = office->metrics();
  daemon.is_repair_rate_set = settings.peers.repair_bytes_per_second > 0;
  daemon.is_repair_slowed = rules->enforcer().must_slow_repair();
  daemon.turn_in_repair = load_meter->turn_in_repair();
  auditor->fill(measured);
  return measured;
}

core::Result<std::unique_ptr<Assembly>> Assembly::build(config::Surroundings surroundings,
                                                        config::StartOptions start_options,
                                                        telemetry::Log& log,
                                                        wire::Versions spoken) {
  auto impl =
      std::make_unique<Impl>(std::move(surroundings), std::move(start_options), log, spoken);
  STARLING_TRY(impl->open());
  return std::make_unique<Assembly>(std::move(impl));
}

Assembly::Assembly(std::unique_ptr<Impl> impl) : impl_{std::move(impl)} {}
// Ends writes that wait for disk space, so that the workers finish before the store is destroyed.
Assembly::~Assembly() { impl_->data_dir.store().stop_waiting(); }

core::Result<Assembly::End> Assembly::run() {
  if (impl_->invitation) {
    impl_->report_joining();
    impl_->join_configured();
  } else {
    impl_->introduce();
  }
  impl_->loop.run();
  impl_->log.write_sums(impl_->loop.now().wall);
  if (impl_->join_error) return std::unexpected(*impl_->join_error);
  if (impl_->shutdown->is_restart()) return End::restart_process;
  impl_->log.write(core::Severity::info, "stopped", {}, impl_->loop.now().wall);
  return End::stopped;
}

}
