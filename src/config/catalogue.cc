#include "config/catalogue.h"

#include <algorithm>
#include <array>
#include <chrono>

#include "config/limits.h"
#include "config/nearest.h"
#include "config/values.h"
#include "core/limits.h"
#include "identity/invitation.h"
#include "identity/satellite_invitation.h"
#include "membership/founding.h"
#include "net/host_addresses.h"
#include "satellite/admission.h"
#include "text/words.h"

namespace starling::config {
namespace {

using core::Severity;

constexpr std::size_t path_bytes_max = 4096;
constexpr std::size_t host_id_bytes_max = 256;
constexpr std::size_t seeds_max = 32;               // One name can stand for any number of hosts.
constexpr std::size_t socket_path_bytes_max = 107;  // Limit of the operating system (sun_path).

template <typename T>
bool put(std::optional<T> value, T& into) {
  if (!value) return false;
  into = *std::move(value);
  return true;
}

bool put_between(std::optional<std::uint64_t> value, std::uint64_t least, std::uint64_t most,
                 std::size_t& into) {
  if (!value || *value < least || *value > most) return false;
  into = *value;
  return true;
}

// 0: "auto".
bool put_free_space(const Written& value, std::size_t& into) {
  into = 0;
  return value.text == "auto" || put_between(parse_size(value.text), MiB, 1024 * TiB, into);
}

constexpr std::uint64_t ms_of(std::chrono::milliseconds time) {
  return static_cast<std::uint64_t>(time.count());
}

bool put_name(const Written& value, std::string& into) {
  into = value.text;
  return is_name(value.text);
}

bool put_path(const Written& value, std::size_t least, std::size_t most, std::string& into) {
  into = value.text;
  return least <= value.text.size() && value.text.size() <= most && !value.text.contains('\0');
}

bool put_boolean(const Written& value, bool& into) {
  into = value.text == "true";
  return true;
}

template <typename T>
struct Choice {
  std::string_view word;
  T value;
};
template <typename T, std::size_t n>
bool put_choice(const Written& value, const Choice<T> (&choices)[n], T& into) {
  const auto* const chosen = std::ranges::find(choices, value.text, &Choice<T>::word);
  if (chosen == std::end(choices)) return false;
  into = chosen->value;
  return true;
}

bool put_addresses(const Written& value, std::vector<net::SocketAddress>& into) {
  into.clear();
  for (const auto& item : value.items) {
    const auto address = net::SocketAddress::parse(item);
    if (!address) return false;
    into.push_back(*address);
  }
  return true;
}

bool put_set(const Written& value, std::size_t most, auto is_valid, std::set<std::string>& into) {
  into = {value.items.begin(), value.items.end()};
  return into.size() <= most && std::ranges::all_of(into, is_valid);
}

constexpr std::string_view pop_prefixes_allowed =
    "a list of at most 32 prefixes of up to 128 bytes, such as [\"queue:\"], or [\"\"] for all "
    "keys";

bool put_pop_prefixes(const Written& value, std::vector<std::string>& into) {
  into = value.items;
  const auto fits = [](const auto& item) { return item.size() <= policy::pop_prefix_bytes_max; };
  return into.size() <= policy::pop_prefixes_max && std::ranges::all_of(into, fits);
}

bool put_databases(const Written& value, std::bitset<core::databases>& databases) {
  databases.reset();
  for (const auto& item : value.items) {
    std::size_t database = 0;
    if (!put_between(parse_number(item), 0, core::databases - 1, database)) return false;
    databases.set(database);
  }
  return true;
}

bool put_pop_databases(const Written& value, Settings& to) {
  auto& databases = to.resp.allow_pops.databases;
  databases.set();
  return value.items.empty() || put_databases(value, databases);
}

constexpr Setting secret(Setting setting) {
  setting.is_secret = true;
  return setting;
}

// Each row states the bounds twice: as text for users, and in code. Keep both equal.
constexpr std::array table{
    Setting{"", "name", Shape::text, "", "a name of 1 to 64 bytes",
            "Name of this node, as shown in member lists and logs; required",
            [](const Written& value, Settings& to) { return put_name(value, to.name); }},
    Setting{"", "data_dir", Shape::text, "/var/lib/starling", "a path",
            "Directory where the node stores its data",
            [](const Written& value, Settings& to) {
              return put_path(value, 1, path_bytes_max, to.data_dir);
            }},
    Setting{"", "host_id", Shape::text, "", "a string of at most 256 bytes, or \"\" if unknown",
            "Identifier of this machine. If it changes, the node switches to a new id. The systemd "
            "service sets it to the firmware's UUID",
            [](const Written& value, Settings& to) {
              to.host_id = value.text;
              return value.text.size() <= host_id_bytes_max;
            }},
    Setting{"", "memory", Shape::text, "96MiB", "a size from 32MiB to 1TiB, such as \"96MiB\"",
            "Memory budget for the whole daemon, including caches, memtables, clients, sessions "
            "and queues",
            [](const Written& value, Settings& to) {
              return put_between(parse_size(value.text), 32 * MiB, TiB, to.memory_bytes);
            }},
    Setting{"", "scrub_days", Shape::number, "7", "a whole number (1 to 365), or 0 for never",
            "Number of days over which each background integrity check of the store is spread",
            [](const Written& value, Settings& to) {
              return put_between(parse_number(value.text), 0, 365, to.scrub_days);
            }},
    Setting{"", "sync", Shape::text, "10ms", "a duration from 10ms to 1s, such as \"100ms\"",
            "Maximum delay before a write is synced to disk. A longer delay reduces flash wear, "
            "but more writes can be lost in a power failure",
            [](const Written& value, Settings& to) {
              std::size_t ms = 0;
              const bool is_valid = put_between(parse_milliseconds(value.text),
                                                ms_of(core::limits::sync_delay_default),
                                                ms_of(core::limits::sync_delay_max), ms);
              to.sync = std::chrono::milliseconds{ms};
              return is_valid;
            }},
    Setting{"", "disk_full", Shape::text, "auto", "auto, or a size from 1MiB, such as \"64MiB\"",
            "Refuse writes when free disk space drops below this size. \"auto\" reserves the space "
            "that the store needs for compaction",
            [](const Written& value, Settings& to) {
              return put_free_space(value, to.disk_full_bytes);
            }},
    // Hidden. Below this much free space, the disk counts as low on space.
    Setting{"", "disk_tight", Shape::text, "auto", "auto, or a size from 1MiB, such as \"128MiB\"",
            "",
            [](const Written& value, Settings& to) {
              return put_free_space(value, to.disk_tight_bytes);
            }},
    Setting{"", "history", Shape::text, "256MiB",
            "a size from 1MiB, such as \"1GiB\", or \"0\" for none",
            "Disk space for overwritten and deleted values, which undo can restore. Recent values "
            "may use four times this amount, but never more than 5 % of the disk. 0 disables the "
            "history and discards it",
            [](const Written& value, Settings& to) {
              to.history_bytes = 0;
              return value.text == "0" ||
                     put_between(parse_size(value.text), MiB, TiB, to.history_bytes);
            }},
    Setting{"", "keep_deletes", Shape::text, "30d", "a duration from 0s to 3650d, such as \"30d\"",
            "How long to keep tombstones and expired values. A host that returns or is restored "
            "within this window merges its data automatically. If members have different settings, "
            "the shortest applies",
            [](const Written& value, Settings& to) {
              return put_between(parse_milliseconds(value.text), 0, ms_of(std::chrono::days{3650}),
                                 to.keep_deletes_ms);
            }},
    Setting{"", "keep_deletes_bytes", Shape::text, "16MiB", "a size up to 1TiB, such as \"16MiB\"",
            "Disk space for tombstones and expired values. Above this limit, expired values are "
            "dropped first, and then the oldest records are purged before keep_deletes has elapsed",
            [](const Written& value, Settings& to) {
              return put_between(parse_size(value.text), 0, TiB, to.keep_deletes_bytes);
            }},
    // Hidden. Shortens the anchor interval for tests and demos; must be the same on all members.
    Setting{"", "anchor_seconds", Shape::number, "3600", "a whole number (2 to 3600)", "",
            [](const Written& value, Settings& to) {
              return put_between(parse_number(value.text), 2, 3600, to.anchor_seconds);
            }},
    Setting{"", "conflict_alarm", Shape::number, "100",
            "a whole number (1 to 1000000), or 0 for never",
            "Warn when this many conflicts occur within an hour; 0 disables the warning",
            [](const Written& value, Settings& to) {
              return put_between(parse_number(value.text), 0, 1'000'000, to.conflict_alarm);
            }},

    Setting{"resp", "socket", Shape::text, "/run/starling/resp.sock",
            "a path of at most 107 bytes, or \"\" for none", "Unix socket for Redis clients",
            [](const Written& value, Settings& to) {
              return put_path(value, 0, socket_path_bytes_max, to.resp.socket);
            }},
    Setting{"resp", "socket_mode", Shape::text, "0660", "permissions in octal, such as \"0660\"",
            "File permissions of the Unix socket",
            [](const Written& value, Settings& to) {
              return put(parse_mode(value.text), to.resp.socket_mode);
            }},
    Setting{
        "resp", "listen", Shape::list, "127.0.0.1:7379",
        "a list of addresses with ports, such as [\"127.0.0.1:7379\"]",
        "TCP addresses for Redis clients",
        [](const Written& value, Settings& to) { return put_addresses(value, to.resp.listen); }},
    Setting{"resp", "ack", Shape::text, "fast", "\"fast\", \"durable\", \"2\" or \"2 sites\"",
            "When to acknowledge a write: after it is written to the log (fast), synced to disk "
            "(durable), synced on two nodes (2), or synced at two sites (2 sites)",
            [](const Written& value, Settings& to) {
              using enum node::Ack;
              return put_choice(
                  value,
                  {{"fast", fast}, {"durable", durable}, {"2", two_hosts}, {"2 sites", two_sites}},
                  to.resp.ack);
            }},
    Setting{
        "resp", "ack_timeout", Shape::text, "1s", "a duration from 100ms to 10s, such as \"1s\"",
        "How long a write waits for a second node to confirm it",
        [](const Written& value, Settings& to) {
          return put_between(parse_milliseconds(value.text), 100, 10'000, to.resp.ack_timeout_ms);
        }},
    Setting{
        "resp", "ack_alone", Shape::text, "refuse", "\"refuse\" or \"answer\"",
        "What to do with writes that need a second node when none is available: \"refuse\" rejects "
        "them; \"answer\" acknowledges them once they are synced locally, and raises an alarm",
        [](const Written& value, Settings& to) {
          return put_choice(value, {{"refuse", false}, {"answer", true}}, to.resp.answers_alone);
        }},
    Setting{"resp", "value_max", Shape::text, "1MiB", "a size from 1KiB to 16MiB, such as \"1MiB\"",
            "Maximum size of a value that a client can write",
            [](const Written& value, Settings& to) {
              return put_between(parse_size(value.text), KiB, core::limits::value_bytes_max,
                                 to.resp.value_bytes_max);
            },
            true},
    Setting{"resp", "max_clients", Shape::number, "1000", "a whole number (1 to 100000)",
            "Maximum number of connected clients",
            [](const Written& value, Settings& to) {
              return put_between(parse_number(value.text), 1, 100'000, to.resp.clients_max);
            },
            true},
    Setting{
        "resp", "script_steps", Shape::number, "5000000", "a whole number (10000 to 1000000000)",
        "Abort a Lua script after this many steps. A running script blocks all other clients",
        [](const Written& value, Settings& to) {
          return put_between(parse_number(value.text), 10'000, 1'000'000'000, to.resp.script_steps);
        }},
    Setting{"resp", "password_file", Shape::text, "", "a path, or \"\" for none",
            "File containing the default user's password. Either this or acl_file is required to "
            "listen on a non-loopback address",
            [](const Written& value, Settings& to) {
              return put_path(value, 0, path_bytes_max, to.resp.password_file);
            },
            true},
    Setting{"resp", "acl_file", Shape::text, "", "a path, or \"\" for none",
            "File that defines users and their permissions, in Redis ACL format",
            [](const Written& value, Settings& to) {
              return put_path(value, 0, path_bytes_max, to.resp.acl_file);
            },
            true},
    Setting{"resp", "tls", Shape::boolean, "false", "true or false",
            "Use TLS 1.3 on non-loopback listen addresses",
            [](const Written& value, Settings& to) { return put_boolean(value, to.resp.tls); }},
    Setting{"resp", "tls_certificate", Shape::text, "", "a path, or \"\" for none",
            "PEM file containing the certificate chain presented to clients. By default, the node "
            "creates clients.crt in data_dir",
            [](const Written& value, Settings& to) {
              return put_path(value, 0, path_bytes_max, to.resp.certificate_file);
            },
            true},
    Setting{"resp", "tls_key", Shape::text, "", "a path, or \"\" for none",
            "PEM file containing the private key for tls_certificate",
            [](const Written& value, Settings& to) {
              return put_path(value, 0, path_bytes_max, to.resp.key_file);
            },
            true},
    Setting{"resp", "insecure_clients", Shape::boolean, "false", "true or false",
            "Allow listening on non-loopback addresses without a password or without TLS",
            [](const Written& value, Settings& to) {
              return put_boolean(value, to.resp.insecure_clients);
            }},
    Setting{"resp", "serve_while_loading", Shape::boolean, "false", "true or false",
            "Serve clients before the first sync has finished. Reads may miss keys, and writes can "
            "overwrite existing values on all nodes",
            [](const Written& value, Settings& to) {
              return put_boolean(value, to.resp.serve_while_loading);
            }},
    Setting{
        "resp", "allow_flush", Shape::boolean, "false", "true or false",
        "Allow FLUSHALL and FLUSHDB, which delete all keys on all nodes. A database with a maximum "
        "TTL always allows FLUSHDB",
        [](const Written& value, Settings& to) { return put_boolean(value, to.resp.allow_flush); },
        true},
    Setting{"resp", "sentinel_name", Shape::text, "", "a name such as \"mymaster\"",
            "Respond to Redis Sentinel clients, reporting this node as the primary with this name",
            [](const Written& value, Settings& to) {
              return put_name(value, to.resp.sentinel_name) || value.text.empty();
            }},
    Setting{"resp", "answer_cluster", Shape::boolean, "false", "true or false",
            "Respond to Redis Cluster clients, reporting that this node owns all slots",
            [](const Written& value, Settings& to) {
              return put_boolean(value, to.resp.answer_cluster);
            }},

    Setting{"queues", "allow_pops", Shape::list, "", pop_prefixes_allowed,
            "Prefixes of the keys that clients may pop jobs from. Set this on only one host, or "
            "every job will run twice",
            [](const Written& value, Settings& to) {
              return put_pop_prefixes(value, to.resp.allow_pops.prefixes);
            },
            true},
    Setting{"queues", "shared_pops", Shape::list, "", pop_prefixes_allowed,
            "Prefixes of the keys that clients on several hosts may pop from. Use this only where "
            "it is safe for an item to be popped twice",
            [](const Written& value, Settings& to) {
              return put_pop_prefixes(value, to.resp.shared_pops);
            },
            true},
    Setting{"queues", "pop_databases", Shape::list, "",
            "a list of quoted database numbers, such as [\"0\", \"15\"], or [] for all",
            "Databases in which allow_pops and shared_pops apply", put_pop_databases, true},

    Setting{"admin", "listen", Shape::text, "127.0.0.1:7380",
            "an address with a port, such as \"127.0.0.1:7380\"",
            "Address of the read-only HTTP server for health checks, metrics and status",
            [](const Written& value, Settings& to) {
              return put(net::SocketAddress::parse(value.text), to.admin.listen);
            }},
    Setting{"admin", "hosts", Shape::list, "",
            "a list of names or addresses without ports, such as [\"edge-a.example\"]",
            "Host names that HTTP clients may use to reach this node, in addition to loopback and "
            "the listen address",
            [](const Written& value, Settings& to) {
              to.admin.hosts = value.items;
              return std::ranges::all_of(
                  value.items, [](const auto& host) { return is_reachable(host + ":1"); });
            }},

    Setting{"peers", "listen", Shape::text, "",
            "an address with a port, such as \"10.0.0.1:7381\", or \"\" for the default",
            "UDP and TCP address to listen on for peers. Defaults to port 7381 on all interfaces",
            [](const Written& value, Settings& to) {
              const auto words = value.text.empty() ? net::any_address(7381).to_text() : value.text;
              return put(net::SocketAddress::parse(words), to.peers.listen);
            }},
    Setting{"peers", "advertise", Shape::text, "",
            "HOST:PORT at which peers reach this node, or \"\" to use listen",
            "Address that peers use to reach this node. Defaults to the listen address, or to this "
            "host's address",
            [](const Written& value, Settings& to) {
              to.peers.advertise = value.text;
              return value.text.empty() || is_reachable(value.text);
            }},
    secret(Setting{"peers", "join", Shape::text, "",
                   "an invitation printed by starling invite, or by starling satellites invite",
                   "Invitation that this node uses to join a cluster the first time it starts, as "
                   "a member or as a satellite",
                   [](const Written& value, Settings& to) {
                     to.peers.join = value.text;
                     return value.text.empty() ||
                            identity::parse_invitation(value.text).has_value() ||
                            identity::SatelliteInvitation::parse(value.text).has_value();
                   }}),
    Setting{"peers", "upstream", Shape::list, "",
            "a list of at most 8 addresses, such as [\"office.example.com:7381\"]",
            "Members that a satellite connects to, in this order, instead of the addresses in its "
            "invitation and scope",
            [](const Written& value, Settings& to) {
              to.peers.upstream = value.items;
              return value.items.size() <= satellite::addresses_max &&
                     std::ranges::all_of(value.items, is_reachable);
            }},
    Setting{
        "peers", "await_join", Shape::boolean, "false", "true or false",
        "If the data directory is empty, refuse data commands until this node has joined a cluster "
        "and caught up",
        [](const Written& value, Settings& to) { return put_boolean(value, to.peers.await_join); }},
    secret(Setting{
        "peers", "token", Shape::text, "", "a random string of at least 32 characters",
        "The cluster's join token, as printed by starling cluster token create. Use token_file "
        "instead where possible",
        [](const Written& value, Settings& to) {
          to.peers.token = value.text;
          return true;
        }}),
    Setting{"peers", "token_file", Shape::text, "", "a path, or \"\" for none",
            "File containing the join token. Changes to its contents take effect without a restart",
            [](const Written& value, Settings& to) {
              return put_path(value, 0, path_bytes_max, to.peers.token_file);
            }},
    Setting{"peers", "seeds", Shape::list, "",
            "a list of at most 32 addresses, such as [\"office.example.com:7381\"]",
            "Addresses that a node with a join token contacts to find its cluster. A DNS name "
            "expands to all of its addresses",
            [](const Written& value, Settings& to) {
              return put_set(value, seeds_max, is_reachable, to.peers.seeds);
            },
            true},
    Setting{"peers", "founders", Shape::list, "", "a list of at most 16 node names",
            "Nodes that create a new cluster together, provided that they are all empty and no "
            "seed is already a member",
            [](const Written& value, Settings& to) {
              return put_set(value, membership::founders_max, is_name, to.peers.founders);
            }},
    secret(Setting{
        "peers", "proxy", Shape::text, "", "a URL of the form http://[USER:PASSWORD@]HOST:PORT",
        "HTTP proxy for connections to peers. Defaults to the https_proxy environment variable",
        [](const Written& value, Settings& to) {
          to.peers.proxy = net::Proxy::parse(value.text);
          return value.text.empty() || to.peers.proxy.has_value();
        }}),
    Setting{"peers", "use_proxy", Shape::text, "fallback", "\"fallback\", \"always\" or \"never\"",
            "When to use the proxy. \"fallback\" uses it only if a direct connection fails",
            [](const Written& value, Settings& to) {
              using enum UseProxy;
              return put_choice(value,
                                {{"fallback", fallback}, {"always", always}, {"never", never}},
                                to.peers.use_proxy);
            }},
    Setting{"peers", "links", Shape::text, "6",
            "an even number from 4 to 16, such as \"6\", or \"all\"",
            "Number of peers that this node links to in a cluster of ten members or more",
            [](const Written& value, Settings& to) {
              to.peers.links = 0;
              return value.text == "all" ||
                     (put_between(parse_number(value.text), limits::links_least, limits::links_most,
                                  to.peers.links) &&
                      to.peers.links % 2 == 0);
            }},
    Setting{"peers", "site", Shape::text, "", "a name of at most 32 bytes, such as \"berlin-2\"",
            "Location of this host; in a large cluster, two of its links go to members of the same "
            "site",
            [](const Written& value, Settings& to) {
              to.peers.site = value.text;
              return value.text.size() <= core::limits::site_bytes_max &&
                     std::ranges::all_of(value.text,
                                         [](char byte) { return byte >= ' ' && byte <= '~'; });
            }},
    Setting{"peers", "role", Shape::text, "auto", "\"auto\", \"hub\" or \"spoke\"",
            "Hubs connect to each other and forward traffic for spokes. \"auto\" picks a role by "
            "testing whether other nodes can connect to this host",
            [](const Written& value, Settings& to) {
              using enum membership::Role;
              return put_choice(value, {{"auto", unknown}, {"hub", hub}, {"spoke", spoke}},
                                to.peers.role);
            }},
    Setting{
        "peers", "forget_after", Shape::text, "auto",
        "\"auto\", \"off\", or a duration from 5s to 3650d, such as \"7d\"",
        "When the cluster removes members by itself. \"auto\" removes a member that is offline or "
        "full once too much deleted and expired data is waiting for it. A duration also removes "
        "every member that has been offline for that long. Use the same value on all members",
        [](const Written& value, Settings& to) {
          to.peers.forget_after_ms = 0;
          to.peers.removes_automatically = value.text != "off";
          return value.text == "auto" || value.text == "off" ||
                 put_between(parse_milliseconds(value.text), ms_of(std::chrono::seconds{5}),
                             ms_of(std::chrono::days{3650}), to.peers.forget_after_ms);
        }},
    Setting{"peers", "metered", Shape::text, "auto", "\"auto\", \"all\" or \"none\"",
            "Which links trade latency for lower bandwidth use. \"auto\" selects links that leave "
            "the local network",
            [](const Written& value, Settings& to) {
              using enum node::Metering;
              return put_choice(value, {{"auto", std::nullopt}, {"all", always}, {"none", never}},
                                to.peers.metering);
            }},
    Setting{"peers", "compression", Shape::boolean, "true", "true or false",
            "Compress the records that this node sends to its peers",
            [](const Written& value, Settings& to) {
              return put_boolean(value, to.peers.compression);
            }},
    Setting{"peers", "uncompressed_databases", Shape::list, "",
            "a list of quoted database numbers, such as [\"0\", \"15\"]",
            "Databases whose records this node never compresses; set it on every member",
            [](const Written& value, Settings& to) {
              return put_databases(value, to.peers.uncompressed_databases);
            }},
    Setting{"peers", "repair_rate", Shape::text, "auto",
            "auto, or a rate from 64KiB/s to 1TiB/s, such as \"4MiB/s\"",
            "Bandwidth limit for repair. \"auto\" throttles repair while the node is busy serving "
            "clients",
            [](const Written& value, Settings& to) {
              to.peers.repair_bytes_per_second = 0;
              if (value.text == "auto") return true;
              return put_between(parse_rate(value.text), 64 * KiB, TiB,
                                 to.peers.repair_bytes_per_second);
            }},
    // Hidden. The size of the sketch that repair uses to find differences, in 24-byte cells.
    Setting{"peers", "sketch_cells", Shape::number, "65536",
            "a whole number (64 to 131072), or 0 for none", "",
            [](const Written& value, Settings& to) {
              const auto cells = parse_number(value.text);
              const auto least = cells == std::uint64_t{0} ? 0 : limits::sketch_cells_least;
              return put_between(cells, least, core::limits::sketch_cells_max,
                                 to.peers.sketch_cells);
            }},

    Setting{"log", "level", Shape::text, "info", "\"debug\", \"info\", \"warning\" or \"alarm\"",
            "Minimum severity of messages to log",
            [](const Written& value, Settings& to) {
              return put_choice(value,
                                {{"debug", Severity::debug},
                                 {"info", Severity::info},
                                 {"warning", Severity::warning},
                                 {"alarm", Severity::alarm}},
                                to.log.level);
            },
            true},
    Setting{"log", "format", Shape::text, "logfmt", "\"logfmt\" or \"json\"",
            "Log format. Both formats write one line per event",
            [](const Written& value, Settings& to) {
              return put_choice(value, {{"logfmt", LogFormat::logfmt}, {"json", LogFormat::json}},
                                to.log.format);
            }},
};

std::string joined(const Setting& setting, char separator) {
  std::string name{setting.section};
  if (!name.empty()) name += separator;
  return name.append(setting.key);
}

}

std::span<const Setting> catalogue() { return table; }

const Setting* find_setting(std::string_view section, std::string_view key) {
  const auto* const found = std::ranges::find_if(table, [&](const Setting& setting) {
    return setting.section == section && setting.key == key;
  });
  return found == table.end() ? nullptr : &*found;
}

std::string title_of(std::string_view section, std::string_view key) {
  if (section.empty()) return std::string{key};
  return "[" + std::string{section} + "] " + std::string{key};
}

std::string variable_of(const Setting& setting) {
  return "STARLING_" + text::upper_case(joined(setting, '_'));
}

std::string flag_of(const Setting& setting) {
  auto name = "--" + joined(setting, '-');
  std::ranges::replace(name, '_', '-');
  return name;
}

std::string suggestion_for(std::string_view section, std::string_view key) {
  std::vector<std::string> titles;
  for (const auto& setting : table) {
    // The key exists in another section.
    if (setting.key == key) return "; did you mean " + title_of(setting.section, key) + "?";
    titles.push_back(title_of(setting.section, setting.key));
  }
  return suggestion(title_of(section, key), titles);
}

}
