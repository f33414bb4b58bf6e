// ROLE, SENTINEL and CLUSTER, for clients that are set up for a Redis with failover. The node
// describes itself as the only primary, at the address that the client has dialled. It never names
// another member: a client must stay on one node to see its own writes.

#include <fmt/core.h>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "resp/dispatch/commands.h"

namespace starling::resp::commands {
namespace {

constexpr std::int64_t cluster_slots = 16384;

struct Primary {
  std::string host = "127.0.0.1";
  std::uint64_t port = 0;
  std::string id;  // 40 digits, as in Redis.
};

Primary primary_for(const Caller& caller) {
  Primary primary{.port = caller.service.settings.tcp_port,
                  .id = core::to_text(caller.service.world.status().id)};
  primary.id.resize(40, '0');
  const std::string_view address = caller.session.local_address;
  const auto colon = address.rfind(':');
  if (caller.session.via != Via::tcp || colon == address.npos) return primary;
  primary.host = address.starts_with('[') ? address.substr(1, colon - 2) : address.substr(0, colon);
  primary.port = parse_unsigned(address.substr(colon + 1)).value_or(primary.port);
  return primary;
}

// False: an error has been written.
bool names_primary(const Caller& caller, const Request& request, Reply& reply) {
  if (request.arguments[2] == caller.service.settings.sentinel_name) return true;
  reply.error("ERR No such master with that name");
  return false;
}

void describe_primary(const Caller& caller, Reply& reply) {
  const auto [host, port, id] = primary_for(caller);
  const auto fields = std::to_array<std::pair<std::string_view, std::string>>(
      {{"name", caller.service.settings.sentinel_name},
       {"ip", host},
       {"port", std::to_string(port)},
       {"runid", id},
       {"flags", "master"},
       {"role-reported", "master"},
       {"config-epoch", "0"},
       {"num-slaves", "0"},
       {"num-other-sentinels", "0"},
       {"quorum", "1"}});
  reply.map(fields.size());
  for (const auto& [name, value] : fields) reply.field(name).bulk(value);
}

// CRC-16/XMODEM of the key, or of its hash tag (Redis Cluster specification).
std::int64_t slot_of(core::BytesView key) {
  const auto open = key.find('{');
  const auto close = key.find('}', open);
  if (close != key.npos && close > open + 1) key = key.substr(open + 1, close - open - 1);
  std::uint32_t crc = 0;
  for (const char byte : key) {
    crc ^= std::uint32_t{static_cast<unsigned char>(byte)} << 8;
    for (int bit = 0; bit < 8; ++bit) crc = (crc << 1) ^ ((crc & 0x8000) != 0 ? 0x1021 : 0);
  }
  return crc % cluster_slots;
}

}

void role(Caller, const Request&, Reply& reply) {
  reply.array(3);
  reply.bulk("master");
  reply.integer(0);
  reply.array(0);
}

void sentinel_address(Caller caller, const Request& request, Reply& reply) {
  if (request.arguments[2] != caller.service.settings.sentinel_name) return reply.null_array();
  const auto primary = primary_for(caller);
  reply.array(2);
  reply.bulk(primary.host);
  reply.bulk(std::to_string(primary.port));
}

void sentinel_master(Caller caller, const Request& request, Reply& reply) {
  if (names_primary(caller, request, reply)) describe_primary(caller, reply);
}

void sentinel_masters(Caller caller, const Request&, Reply& reply) {
  reply.array(1);
  describe_primary(caller, reply);
}

void sentinel_others(Caller caller, const Request& request, Reply& reply) {
  if (names_primary(caller, request, reply)) reply.array(0);
}

void cluster_info(Caller, const Request&, Reply& reply) {
  reply.verbatim(
      "cluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\n"
      "cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:1\r\ncluster_size:1\r\n"
      "cluster_current_epoch:1\r\ncluster_my_epoch:1\r\n");
}

void cluster_myid(Caller caller, const Request&, Reply& reply) {
  reply.bulk(primary_for(caller).id);
}

void cluster_keyslot(Caller, const Request& request, Reply& reply) {
  reply.integer(slot_of(request.arguments[2]));
}

void cluster_nodes(Caller caller, const Request&, Reply& reply) {
  const auto [host, port, id] = primary_for(caller);
  reply.verbatim(
      fmt::format("{} {}:{}@0 myself,master - 0 0 1 connected 0-16383\n", id, host, port));
}

void cluster_slot_ranges(Caller caller, const Request&, Reply& reply) {
  const auto [host, port, id] = primary_for(caller);
  reply.array(1);
  reply.array(3);
  reply.integer(0);
  reply.integer(cluster_slots - 1);
  reply.array(4);
  reply.bulk(host);
  reply.count(port);
  reply.bulk(id);
  reply.map(0);
}

void cluster_shards(Caller caller, const Request&, Reply& reply) {
  const auto [host, port, id] = primary_for(caller);
  reply.array(1);
  reply.map(2);
  reply.field("slots").array(2);
  reply.integer(0);
  reply.integer(cluster_slots - 1);
  reply.field("nodes").array(1);
  reply.map(7);
  reply.field("id").bulk(id);
  reply.field("port").count(port);
  reply.field("ip").bulk(host);
  reply.field("endpoint").bulk(host);
  reply.field("role").bulk("master");
  reply.field("replication-offset").integer(0);
  reply.field("health").bulk("online");
}

Rows topology_rows() {
  constexpr Flags sentinel = flags_anytime | flag_sentinel;
  constexpr Flags cluster = flags_anytime | flag_cluster;
  return {
      {"role", 1, flags_anytime, no_keys, "server", "2.8.12",
       "Reports a master with no replicas, because every node accepts writes.", role},
      {"sentinel", -2, flag_container | flag_sentinel, no_keys, "sentinel", "2.8.4",
       "Describes this node as the only primary."},
      {"sentinel|get-master-addr-by-name", 3, sentinel, no_keys, "sentinel", "2.8.4",
       "Returns the address that the client connected to.", sentinel_address},
      {"sentinel|master", 3, sentinel, no_keys, "sentinel", "2.8.4", "Describes this node.",
       sentinel_master},
      {"sentinel|masters", 2, sentinel, no_keys, "sentinel", "2.8.4", "Lists only this node.",
       sentinel_masters},
      {"sentinel|replicas", 3, sentinel, no_keys, "sentinel", "5.0.0", "Returns an empty list.",
       sentinel_others},
      {"sentinel|slaves", 3, sentinel, no_keys, "sentinel", "2.8.0", "Returns an empty list.",
       sentinel_others},
      {"sentinel|sentinels", 3, sentinel, no_keys, "sentinel", "2.8.4", "Returns an empty list.",
       sentinel_others},
      help_row("sentinel|help", "sentinel", "6.2.0", sentinel),
      {"cluster", -2, flag_container | flag_cluster, no_keys, "cluster", "3.0.0",
       "Describes this node as the owner of all slots."},
      {"cluster|info", 2, cluster, no_keys, "cluster", "3.0.0",
       "Reports that this node serves all slots. Other members are not included.", cluster_info},
      {"cluster|myid", 2, cluster, no_keys, "cluster", "3.0.0", "Returns the id of this node.",
       cluster_myid},
      {"cluster|keyslot", 3, cluster, no_keys, "cluster", "3.0.0", "Returns the slot of a key.",
       cluster_keyslot},
      {"cluster|nodes", 2, cluster, no_keys, "cluster", "3.0.0", "Lists only this node.",
       cluster_nodes},
      {"cluster|slots", 2, cluster, no_keys, "cluster", "3.0.0",
       "Returns one range with all slots.", cluster_slot_ranges},
      {"cluster|shards", 2, cluster, no_keys, "cluster", "7.0.0",
       "Returns one shard with all slots.", cluster_shards},
      help_row("cluster|help", "cluster", "5.0.0", cluster),
      {"asking", 1, cluster, no_keys, "cluster", "3.0.0", "Has no effect.", always_ok},
      {"readonly", 1, cluster, no_keys, "cluster", "3.0.0", "Has no effect.", always_ok},
      {"readwrite", 1, cluster, no_keys, "cluster", "3.0.0", "Has no effect.", always_ok},
  };
}

}
