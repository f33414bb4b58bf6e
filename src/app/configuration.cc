#include "app/configuration.h"

#include <fmt/core.h>

#include <algorithm>

#include "core/little_endian.h"
#include "identity/voucher.h"
#include "net/host_addresses.h"
#include "net/listener.h"
#include "transport/link_pool.h"

namespace starling::app {

store::RocksOptions Configuration::store_options() const {
  return {.path = settings_.data_dir,
          .memory_bytes = memory_.store,
          .files_max = descriptors_.store,
          .history_bytes = settings_.history_bytes,
          .free_bytes_min = std::max(settings_.disk_full_bytes, settings_.disk_tight_bytes)};
}

std::size_t Configuration::silent_connections_max() const {
  return std::min(descriptors_.peers, transport::limits::silent_connections_max);
}

node::NodeOptions Configuration::node_options(const Credentials& credentials) const {
  node::NodeOptions options;
  options.name = settings_.name;
  const auto& [id, key, secret, vouchers, invitation, restored_from, admission] = credentials;
  options.id = id;
  options.invitation = invitation;
  if (!settings_.host_id.empty())
    options.host = core::little_endian_at(identity::sha256(settings_.host_id), 0) | 1U;
  options.key = key.hash();
  if (const auto voucher = identity::first_voucher(vouchers, key.hash())) {
    options.inviter = voucher->inviter();
    if (voucher->kind == identity::VoucherKind::token) options.invitation = voucher->token;
  }
  options.cluster_secret = secret;
  options.digest_key = digest_key_of(secret).stored();
  options.cut_sums_bytes_max = std::min(options.cut_sums_bytes_max, memory_.settling);
  options.recent_records_bytes = memory_.records;
  options.stored_keys_bytes = memory_.records / 6;
  // The commands of a longer script need more work, too.
  options.call_work_max = std::max(options.call_work_max, settings_.resp.script_steps / 2);
  options.is_repair_rate_auto = settings_.peers.repair_bytes_per_second == 0;
  if (!options.is_repair_rate_auto) {
    options.repair_bytes_per_second = settings_.peers.repair_bytes_per_second;
  }
  options.sketch_cells = settings_.peers.sketch_cells;
  options.links = settings_.peers.links;
  options.site = settings_.peers.site;
  options.pairs = {settings_.resp.ack, std::chrono::milliseconds{settings_.resp.ack_timeout_ms},
                   settings_.resp.answers_alone};
  options.role = settings_.peers.role;
  options.forget_after = std::chrono::milliseconds{settings_.peers.forget_after_ms};
  options.removes_automatically = settings_.peers.removes_automatically;
  options.metering = settings_.peers.metering;
  options.release = version();
  options.serves_while_loading = settings_.resp.serve_while_loading;
  options.conflict_alarm = settings_.conflict_alarm;
  options.sync_delay = settings_.sync;
  options.disk = {.full = settings_.disk_full_bytes, .low = settings_.disk_tight_bytes};
  options.history.is_on = settings_.history_bytes > 0;
  options.window = {.keep_ms = settings_.keep_deletes_ms,
                    .bytes_max = settings_.keep_deletes_bytes};
  options.scrub_period = std::chrono::days{settings_.scrub_days};
  return options;
}

resp::RespSettings Configuration::resp_settings() const {
  resp::RespSettings options;
  options.value_bytes_max = settings_.resp.value_bytes_max;
  options.script_steps = settings_.resp.script_steps;
  options.memory_bytes = settings_.memory_bytes;
  options.memory_parts = memory_.parts();
  options.buffer_bytes_max = memory_.clients;
  options.clients_max = std::min(settings_.resp.clients_max, descriptors_.clients_served());
  options.sockets_max = descriptors_.clients;
  options.ack = settings_.resp.ack;
  options.has_site = !settings_.peers.site.empty();
  options.users = users_;
  options.allow_flush = settings_.resp.allow_flush;
  options.pops = settings_.resp.allow_pops;
  for (const auto& prefix : settings_.resp.shared_pops) options.pops.prefixes.push_back(prefix);
  options.sentinel_name = settings_.resp.sentinel_name;
  options.answers_cluster = settings_.resp.answer_cluster;
  options.trusts_clients = settings_.resp.insecure_clients;
  options.version = version();
  options.node_name = settings_.name;
  return options;
}

core::Result<config::Changes> Configuration::read_again() {
  const auto fresh = STARLING_TRY(config::load(surroundings_));
  // The users must suit the addresses in use, which a reload does not change.
  auto trial = start_options_;
  config::reload(trial, fresh);
  users_ = STARLING_TRY(read_users(trial.settings.resp));
  return config::reload(start_options_, fresh);
}

core::Result<void> Configuration::load_users() {
  users_ = STARLING_TRY(read_users(settings_.resp));
  return {};
}

std::vector<core::Notice> Configuration::check_against_host() const {
  std::vector<core::Notice> advice;
  if (descriptors_.clients_served() < settings_.resp.clients_max) {
    advice.push_back(
        {core::Severity::warning, "start",
         fmt::format("the open file limit is low, so this node accepts only {} clients instead of "
                     "{}; raise the limit, for example with LimitNOFILE in the unit file",
                     descriptors_.clients_served(), settings_.resp.clients_max)});
  }
  if (!net::is_bbr_offered()) {
    advice.push_back(
        {core::Severity::info, "start",
         "lossy links would be several times faster with BBR; to enable it, run modprobe tcp_bbr, "
         "then sysctl -w net.ipv4.tcp_allowed_congestion_control=\"reno cubic bbr\""});
  }
  auto listened_on = settings_.resp.listen;
  listened_on.push_back(settings_.peers.listen);
  for (const auto& address : listened_on) {
    if (net::is_on_this_host(address)) continue;
    advice.push_back({core::Severity::warning, "start",
                      "this host does not have the address " + address.to_text() +
                          " yet; connections will work once it is assigned to an interface"});
  }
  return advice;
}

}
