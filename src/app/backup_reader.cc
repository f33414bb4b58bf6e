#include "app/backup_reader.h"

#include <csignal>
#include <memory>
#include <utility>

#include "app/configuration.h"
#include "app/data_dir/identity.h"
#include "app/governance/fleet_policy.h"
#include "app/limits.h"
#include "app/runtime/driver.h"
#include "resp/resp_server.h"
#include "store/salvage.h"

namespace starling::app {
namespace {

core::Result<void> damaged_backup() {
  return core::fail(core::Errc::corrupt, "the backup is damaged");
}

class BackupReader final : public resp::World, public resp::Administration {
 public:
  BackupReader(config::Surroundings surroundings, config::StartOptions options)
      : configuration_{std::move(surroundings), std::move(options)} {}

  core::Result<void> open();
  core::Result<void> serve();

 private:
  void submit(node::Event event) override { driver_->deliver(std::move(event)); }
  node::Status status() const override { return node_->status(now()); }
  reports::Measurements measure() const override { return {status(), {}}; }
  core::Now now() const override { return loop_.now(); }
  const policy::Documents& documents() const override { return rules_->documents(); }
  void prefetch(core::BytesView key, crdt::Type type, core::BytesView name) override {
    node_->prefetch(key, type, name);
  }
  std::optional<node::Ran> run(node::LocalCall& call) override {
    return node_->run(call, loop_.now());
  }
  bool is_loading() const override { return node_->is_loading(); }
  bool has_caught_up() const override { return false; }

  void carry_out(const node::ReplyTo& reply_to, const resp::AdminRequest&) override {
    reply_to.answer(node::AdminResult{false, "this process only provides read access to a backup"});
  }
  std::string show(View) override { return "{}"; }
  core::Result<void> load_users() override { return {}; }

  Outlets outlets();
  core::Result<void> follow_rules();
  void give_up() {
    is_damaged_ = true;
    loop_.stop();
  }

  Configuration configuration_;
  MemoryTrimmer memory_trimmer_{configuration_.settings().memory_bytes};
  net::EventLoop loop_;
  std::unique_ptr<store::RocksStore> store_;
  net::WorkerPool workers_{loop_, {limits::worker_threads, limits::worker_jobs_max}};
  std::optional<Credentials> credentials_;
  std::unique_ptr<node::Node> node_;
  std::unique_ptr<Driver> driver_;
  std::unique_ptr<AuditLog> audit_;  // Never written.
  std::unique_ptr<FleetPolicy> rules_;
  std::unique_ptr<resp::RespServer> clients_;
  net::SignalWatch terminated_{loop_, SIGTERM, [this] { loop_.stop(); }};
  net::SignalWatch interrupted_{loop_, SIGINT, [this] { loop_.stop(); }};
  bool is_damaged_ = false;
};

core::Result<void> BackupReader::open() {
  const auto& settings = configuration_.settings();
  auto opened =
      STARLING_TRY(store::open_or_salvage(configuration_.store_options(), [](std::uint64_t) {}));
  store_ = std::move(opened.store);
  if (opened.salvage) return damaged_backup();
  credentials_ = STARLING_TRY(recall_credentials(*store_, settings.data_dir));
  const auto identity = STARLING_TRY(recall_identity(*store_));

  auto options = configuration_.node_options(*credentials_);
  options.run_seed = draw_entropy();
  options.address = settings.peers.listen.to_text();
  node_ = std::make_unique<node::Node>(std::move(options), identity.persisted, *store_,
                                       core::Prng{draw_entropy()});
  driver_ = std::make_unique<Driver>(loop_, workers_, *store_, *node_, outlets());
  STARLING_TRY(follow_rules());
  clients_ =
      std::make_unique<resp::RespServer>(loop_, configuration_.resp_settings(), *this, *this);
  node_->resume_split_call([this](core::BytesView plan) { return clients_->body_of_parts(plan); });
  return clients_->listen_on(net::UnixSocket{settings.resp.socket, settings.resp.socket_mode});
}

// The value that a key reads as depends on the conflict rules and maximum TTLs in the backup.
core::Result<void> BackupReader::follow_rules() {
  const auto on_error = [this](const core::Error&) { give_up(); };
  const auto node_now = [this] { return core::Now{now().instant, node_->time(now())}; };
  audit_ = std::make_unique<AuditLog>(workers_, *store_, on_error);
  rules_ = std::make_unique<FleetPolicy>(
      workers_, *store_, *audit_, configuration_.version(),
      FleetPolicy::Callbacks{.submit = [this](node::Event event) { submit(std::move(event)); },
                             .key = credentials_->key,
                             .notice = [](const core::Notice&) {},
                             .drop_past = [](core::Hlc) { return core::Result<void>{}; },
                             .measure = [this] { return measure(); },
                             .now = node_now,
                             .cluster = [] { return core::ClusterId{}; },
                             .may_store = [] { return false; },
                             .give_up = on_error});
  return rules_->begin(node_now(), credentials_->id, {});
}

Outlets BackupReader::outlets() {
  const auto ignore = [](auto&&...) {};
  const auto on_error = [this](auto&&) { give_up(); };
  return {.datagram = ignore,
          .frames = ignore,
          .dial = ignore,
          .undial = ignore,
          .beacon = ignore,
          .drop_link = ignore,
          .set_metered = ignore,
          .satellite_message = ignore,
          .drop_satellite_link = ignore,
          .restart_process = on_error,
          .key_in_force = ignore,
          .answers_due = [this](node::AnswersDue&& effect) { clients_->on_due(effect); },
          .published = ignore,
          .keys_changed = ignore,
          .notice = ignore,
          .turn_ended =
              [this] {
                store_->allow_cached_reads(limits::cached_reads_per_turn);
                memory_trimmer_.on_turn(now().instant);
              },
          .give_up = on_error};
}

core::Result<void> BackupReader::serve() {
  driver_->start();
  submit(node::WallClockChecked{net::wall_clock_error_bound().has_value()});
  if (!is_damaged_) loop_.run();
  return is_damaged_ ? damaged_backup() : core::Result<void>{};
}

}

core::Result<void> serve_backup(const std::string& folder, const std::string& version,
                                const std::function<void(const std::string&)>& on_started) {
  const auto socket = folder + "/resp.sock";
  const config::Surroundings surroundings{
      {"--name", "backup", "--data-dir", folder, "--resp-socket", socket, "--resp-value-max",
       "16MiB", "--scrub-days", "0"},
      {},
      version};
  auto options = STARLING_TRY(config::load(surroundings));
  options.settings.resp.serve_while_loading = true;
  static BackupReader reader{surroundings, std::move(options)};
  if (auto opened = reader.open(); !opened)
    return opened.error().code == core::Errc::corrupt ? damaged_backup() : opened;
  on_started(socket);
  return reader.serve();
}

}
