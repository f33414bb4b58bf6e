#include "resp/server/info.h"

#include <fmt/core.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <concepts>
#include <span>
#include <string_view>

#include "reports/catalogue.h"
#include "resp/dispatch/command_table.h"
#include "resp/protocol/texts.h"

namespace starling::resp {
namespace {

class Section {
 public:
  explicit Section(std::string& out) : out_{out} {}

  void add(std::string_view name, std::string_view value) {
    out_.append(name).append(":").append(value).append("\r\n");
  }
  template <std::integral Number>
  void add(std::string_view name, Number value) {
    add(name, std::string_view{std::to_string(value)});
  }

 private:
  std::string& out_;
};

std::string id_of_run(const node::Status& status) {
  return core::to_text(status.id) + core::to_hex(static_cast<std::uint64_t>(::getpid()));
}

void server(Section section, Service& service, const reports::Measurements& from) {
  utsname host{};
  ::uname(&host);
  section.add("redis_version", texts::redis_version);
  section.add("redis_mode", "standalone");
  section.add("server_name", "starling");
  section.add("starling_version", service.settings.version);
  section.add("os", std::string{host.sysname} + " " + host.release + " " + host.machine);
  section.add("arch_bits", sizeof(void*) * 8);
  section.add("process_id", ::getpid());
  section.add("run_id", id_of_run(from.node));
  section.add("tcp_port", service.settings.tcp_port);
  section.add("server_time_usec", service.world.now().wall.ms * 1000);
  section.add("uptime_in_seconds", from.node.uptime / std::chrono::seconds{1});
  section.add("uptime_in_days", from.node.uptime / std::chrono::days{1});
}

void clients(Section section, Service& service, const reports::Measurements&) {
  section.add("connected_clients", service.sessions.size());
  section.add("maxclients", service.settings.clients_max);
  section.add("blocked_clients", service.waiters.size());
  section.add("total_blocking_keys", service.waiters.count_keys(false));
  section.add("total_blocking_keys_on_nokey", service.waiters.count_keys(true));
  section.add("tracking_clients", service.tracking.clients());
  section.add("client_buffers_bytes", service.buffered_bytes);
}

void memory(Section section, Service& service, const reports::Measurements& from) {
  const auto resident = from.daemon.resident_bytes;
  // Full caches are no reason for an alert, so they do not count as used.
  const auto cached = from.daemon.store_cache_bytes + from.node.cached_record_bytes;
  section.add("used_memory", resident - std::min(resident, cached));
  section.add("used_memory_rss", resident);
  section.add("number_of_cached_scripts", service.scripts_kept());
  section.add("maxmemory", service.settings.memory_bytes);
  section.add("maxmemory_policy", "noeviction");
  for (const auto& [part, bytes] : service.settings.memory_parts) {
    section.add("maxmemory_" + part, bytes);
  }
}

// Why commands get LOADING; empty if they do not. One word, because clients split values at commas.
std::string_view loading_reason(const node::Status& status) {
  if (status.write_refusal == node::Refusal::new_id) return "restarting";
  if (status.is_serving()) return "";
  if (status.readiness == node::Readiness::stopping) return "stopping";
  if (!status.is_index_loaded) return "opening_store";
  if (status.satellite) return status.satellite->scope ? "first_download" : "waiting_for_upstream";
  if (!status.is_running() || status.roster_members == 1) return "waiting_for_cluster";
  return "first_sync";
}

void persistence(Section section, Service&, const reports::Measurements& from) {
  section.add("loading", from.node.is_serving() ? 0 : 1);
  if (const auto reason = loading_reason(from.node); !reason.empty())
    section.add("loading_reason", reason);
  section.add("async_loading", 0);
  auto loaded = from.node.first_sync ? from.node.first_sync->records : from.node.records_loaded;
  if (from.node.satellite) loaded += from.node.satellite->records_stored;
  section.add("loading_loaded_keys", from.node.is_serving() ? 0 : loaded);
  section.add("aof_enabled", 1);
  section.add("unsynced_bytes", from.node.unsynced_bytes);
}

void stats(Section section, Service& service, const reports::Measurements& from) {
  const auto& counted = service.clients;
  std::uint64_t errors = 0;
  for (const auto& [code, count] : counted.errors) errors += count;
  const auto turned_away = counted.rejected.find("max_clients");
  section.add("total_connections_received", counted.connections);
  section.add("total_commands_processed", counted.commands);
  section.add("instantaneous_ops_per_sec", service.rates.commands_per_second());
  section.add("total_net_input_bytes", counted.bytes_in);
  section.add("total_net_output_bytes", counted.bytes_out);
  section.add("instantaneous_input_kbps", service.rates.kilobytes_in_per_second());
  section.add("instantaneous_output_kbps", service.rates.kilobytes_out_per_second());
  section.add("rejected_connections",
              turned_away == counted.rejected.end() ? 0 : turned_away->second);
  section.add("expired_keys", from.node.counters.expired);
  section.add("evicted_keys", 0);
  section.add("keyspace_hits", counted.keyspace_hits);
  section.add("keyspace_misses", counted.keyspace_misses);
  section.add("tracking_total_keys", service.tracking.keys());
  section.add("tracking_total_prefixes", service.tracking.prefixes());
  section.add("total_error_replies", errors);
}

void replication(Section section, Service&, const reports::Measurements& from) {
  section.add("role", "master");  // Every node accepts writes.
  section.add("connected_slaves", 0);
  section.add("master_replid", id_of_run(from.node));
}

void cpu(Section section, Service&, const reports::Measurements&) {
  rusage used{};
  ::getrusage(RUSAGE_SELF, &used);
  const auto seconds = [](const timeval& time) {
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
  };
  section.add("used_cpu_sys", fmt::format("{:.6f}", seconds(used.ru_stime)));
  section.add("used_cpu_user", fmt::format("{:.6f}", seconds(used.ru_utime)));
}

void commandstats(Section section, Service& service, const reports::Measurements&) {
  for (const auto& command : command_table()) {
    const auto& seen = service.statistics_of(command);
    if (seen.calls + seen.rejected == 0) continue;
    const auto per_call = static_cast<double>(seen.microseconds) /
                          static_cast<double>(std::max<std::uint64_t>(seen.calls, 1));
    section.add(
        "cmdstat_" + std::string{command.name},
        fmt::format("calls={},usec={},usec_per_call={:.2f},rejected_calls={},failed_calls={}",
                    seen.calls, seen.microseconds, per_call, seen.rejected, seen.failed));
  }
}

void errorstats(Section section, Service& service, const reports::Measurements&) {
  for (const auto& [code, count] : service.clients.errors) {
    section.add("errorstat_" + code, "count=" + std::to_string(count));
  }
}

void cluster(Section section, Service& service, const reports::Measurements&) {
  section.add("cluster_enabled", service.settings.answers_cluster ? 1 : 0);
}

void keyspace(Section section, Service&, const reports::Measurements& from) {
  for (core::Space database = 0; database < core::databases; ++database) {
    const auto keys = from.node.keys[database];
    if (keys == 0) continue;
    section.add("db" + std::to_string(database), fmt::format("keys={},expires={},avg_ttl=0", keys,
                                                             from.node.expiring_records[database]));
  }
}

// Everything that has no name in Redis, counters excepted: the metrics page has them. A number that
// is not known is left out, because collectors such as Telegraf take an empty one for a text.
void starling(Section section, Service&, const reports::Measurements& from) {
  const auto& status = from.node;
  section.add("node_id", core::to_text(status.id));
  section.add("node_name", status.name);
  section.add("refuses_writes", status.refuses_writes);
  if (status.satellite && status.satellite->scope)
    section.add("satellite_scope", status.satellite->scope->name);
  section.add("horizon_ms", status.horizon.ms());
  section.add("horizon_held_by", status.held_by ? status.held_by->name : "");
  if (status.root) {  // With a sign, because some digests look like numbers.
    section.add("root", "#" + core::to_hex(status.root->digest.high) +
                            core::to_hex(status.root->digest.low));
    section.add("root_records", status.root->count);
  }
  for (const auto& metric : reports::catalogue()) {
    const auto text = metric.is_counter ? "" : metric.text(from);
    if (!text.empty()) section.add(metric.path(), text);
  }
}

struct NamedSection {
  std::string_view name;
  std::string_view title;
  bool is_default;
  void (*write)(Section, Service&, const reports::Measurements&);
};

constexpr NamedSection sections[] = {{"server", "Server", true, server},
                                     {"clients", "Clients", true, clients},
                                     {"memory", "Memory", true, memory},
                                     {"persistence", "Persistence", true, persistence},
                                     {"stats", "Stats", true, stats},
                                     {"replication", "Replication", true, replication},
                                     {"cpu", "CPU", true, cpu},
                                     {"commandstats", "Commandstats", false, commandstats},
                                     {"errorstats", "Errorstats", true, errorstats},
                                     {"cluster", "Cluster", true, cluster},
                                     {"keyspace", "Keyspace", true, keyspace},
                                     {"starling", "Starling", true, starling}};

bool is_wanted(const NamedSection& section, std::span<const core::Bytes> words) {
  if (words.empty()) return section.is_default;
  return std::ranges::any_of(words, [&](const core::Bytes& word) {
    return core::equals_ignoring_case(word, section.name) ||
           core::equals_ignoring_case(word, "all") ||
           core::equals_ignoring_case(word, "everything") ||
           (core::equals_ignoring_case(word, "default") && section.is_default);
  });
}

}

std::string info_text(Service& service, std::span<const core::Bytes> words) {
  const auto measured = service.world.measure();
  std::string text;
  for (const auto& section : sections) {
    if (!is_wanted(section, words)) continue;
    if (!text.empty()) text += "\r\n";
    text.append("# ").append(section.title).append("\r\n");
    section.write(Section{text}, service, measured);
  }
  return text;
}

}
