#include "config/catalogue.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <chrono>

#include "config/limits.h"
#include "config/nearest.h"
#include "config/values.h"
#include "core/limits.h"
#include "identity/invitation.h"
#include "membership/founding.h"
#include "net/host_addresses.h"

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

// Each row states the bounds twice: as text for users, and in code. Keep both equal.
constexpr std::array table{
    Setting{"", "name", Shape::text, "", "a name of 1 to 64 bytes",
            "Name of this node in lists and logs; required",
            [](const Written& value, Settings& to) { return put_name(value, to.name); }},
    Setting{"", "data_dir", Shape::text, "/var/lib/starling", "a path", "Directory of the store",
            [](const Written& value, Settings& to) {
              return put_path(value, 1, path_bytes_max, to.data_dir);
            }},
    Setting{"", "host_id", Shape::text, "", "a text of at most 256 bytes, or \"\" if unknown",
            "Identifies this machine. When it changes, the node takes a new id. The systemd "
            "service sets it from the firmware",
            [](const Written& value, Settings& to) {
              to.host_id = value.text;
              return value.text.size() <= host_id_bytes_max;
            }},
    Setting{"", "memory", Shape::text, "96MiB", "a size from 32MiB to 1TiB, such as \"96MiB\"",
            "Memory for the whole daemon: caches, memtables, clients, sessions, queues",
            [](const Written& value, Settings& to) {
              return put_between(parse_size(value.text), 32 * MiB, TiB, to.memory_bytes);
            }},
    Setting{"", "scrub_days", Shape::number, "7", "a whole number (1 to 365), or 0 for never",
            "Days that one background check of all stored records takes",
            [](const Written& value, Settings& to) {
              return put_between(parse_number(value.text), 0, 365, to.scrub_days);
            }},
    Setting{"", "sync", Shape::text, "10ms", "a time from 10ms to 1s, such as \"100ms\"",
            "Longest delay before a write is synced to disk. A longer delay reduces flash wear, "
            "but a power failure loses more writes",
            [](const Written& value, Settings& to) {
              std::size_t ms = 0;
              const bool is_valid = put_between(parse_milliseconds(value.text),
                                                ms_of(core::limits::sync_delay_default),
                                                ms_of(core::limits::sync_delay_max), ms);
              to.sync = std::chrono::milliseconds{ms};
              return is_valid;
            }},
    Setting{"", "disk_full", Shape::text, "auto", "auto, or a size from 1MiB, such as \"64MiB\"",
            "Refuse writes when free disk space is below this size; auto: the space that the store "
            "needs to clean up",
            [](const Written& value, Settings& to) {
              return put_free_space(value, to.disk_full_bytes);
            }},
    Setting{"", "disk_tight", Shape::text, "auto", "auto, or a size from 1MiB, such as \"128MiB\"",
            "Accept only deletes and small backlogs from repair when free disk space is below this "
            "size; auto: twice disk_full",
            [](const Written& value, Settings& to) {
              return put_free_space(value, to.disk_tight_bytes);
            }},
    Setting{
        "", "history", Shape::text, "256MiB",
        "a size from 1MiB, such as \"1GiB\", or \"0\" for none",
        "Disk space for replaced and deleted values, which undo brings back. Recent ones may take "
        "four times as much, but never over 5 % of the disk; 0 drops the history and keeps none",
        [](const Written& value, Settings& to) {
          to.history_bytes = 0;
          return value.text == "0" ||
                 put_between(parse_size(value.text), MiB, TiB, to.history_bytes);
        }},
    Setting{"", "keep_deletes", Shape::text, "30d", "a time from 0s to 3650d, such as \"30d\"",
            "How long tombstones and expired values are kept. Within this window, a restored or "
            "returning host merges without an operator. The shortest window of any member applies",
            [](const Written& value, Settings& to) {
              return put_between(parse_milliseconds(value.text), 0, ms_of(std::chrono::days{3650}),
                                 to.keep_deletes_ms);
            }},
    Setting{"", "keep_deletes_bytes", Shape::text, "16MiB", "a size up to 1TiB, such as \"16MiB\"",
            "Disk space for tombstones and expired values. If they need more, the oldest ones are "
            "purged before keep_deletes has passed",
            [](const Written& value, Settings& to) {
              return put_between(parse_size(value.text), 0, TiB, to.keep_deletes_bytes);
            }},
    Setting{"", "anchor_seconds", Shape::number, "3600", "a whole number (2 to 3600)",
            "For tests and demonstrations: the length of the hour between two anchors. It must be "
            "equal on all members",
            [](const Written& value, Settings& to) {
              return put_between(parse_number(value.text), 2, 3600, to.anchor_seconds);
            }},
    Setting{"", "conflict_alarm", Shape::number, "100",
            "a whole number (1 to 1000000), or 0 for never",
            "Warn when an hour has this many conflicts; 0 turns the warning off",
            [](const Written& value, Settings& to) {
              return put_between(parse_number(value.text), 0, 1'000'000, to.conflict_alarm);
            }},

    Setting{"resp", "socket", Shape::text, "/run/starling/resp.sock",
            "a path of at most 107 bytes, or \"\" for none", "Unix socket for Redis clients",
            [](const Written& value, Settings& to) {
              return put_path(value, 0, socket_path_bytes_max, to.resp.socket);
            }},
    Setting{"resp", "socket_mode", Shape::text, "0660", "permissions in octal, such as \"0660\"",
            "Permissions of the socket",
            [](const Written& value, Settings& to) {
              return put(parse_mode(value.text), to.resp.socket_mode);
            }},
    Setting{
        "resp", "listen", Shape::list, "127.0.0.1:7379",
        "a list of addresses with ports, such as [\"127.0.0.1:7379\"]",
        "TCP addresses for Redis clients",
        [](const Written& value, Settings& to) { return put_addresses(value, to.resp.listen); }},
    Setting{"resp", "ack", Shape::text, "fast", "\"fast\", \"durable\", \"2\" or \"2 sites\"",
            "When a write is acknowledged: written to the log (fast), synced to disk (durable), or "
            "synced on two hosts (2) or at two sites (2 sites)",
            [](const Written& value, Settings& to) {
              using enum node::Ack;
              return put_choice(
                  value,
                  {{"fast", fast}, {"durable", durable}, {"2", two_hosts}, {"2 sites", two_sites}},
                  to.resp.ack);
            }},
    Setting{"resp", "ack_timeout", Shape::text, "1s", "a time from 100ms to 10s, such as \"1s\"",
            "How long a write waits for a second host",
            [](const Written& value, Settings& to) {
              return put_between(parse_milliseconds(value.text), 100, 10'000,
                                 to.resp.ack_timeout_ms);
            }},
    Setting{"resp", "ack_alone", Shape::text, "refuse", "\"refuse\" or \"answer\"",
            "While no second host confirms writes that ask for one: refuse them, or answer as with "
            "durable and raise an alarm",
            [](const Written& value, Settings& to) {
              return put_choice(value, {{"refuse", false}, {"answer", true}},
                                to.resp.answers_alone);
            }},
    Setting{"resp", "value_max", Shape::text, "1MiB", "a size from 1KiB to 16MiB, such as \"1MiB\"",
            "Largest value that a client may write",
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
        "Stop a Lua script after this many steps. A million steps block all other clients for "
        "about 8 ms, or for up to 0.3 s if they are spent on commands that write",
        [](const Written& value, Settings& to) {
          return put_between(parse_number(value.text), 10'000, 1'000'000'000, to.resp.script_steps);
        }},
    Setting{
        "resp", "password_file", Shape::text, "", "a path, or \"\" for none",
        "File with the password of the default user. Beyond loopback, this or acl_file is required",
        [](const Written& value, Settings& to) {
          return put_path(value, 0, path_bytes_max, to.resp.password_file);
        },
        true},
    Setting{"resp", "acl_file", Shape::text, "", "a path, or \"\" for none",
            "File with users and their rights, in the ACL format of Redis",
            [](const Written& value, Settings& to) {
              return put_path(value, 0, path_bytes_max, to.resp.acl_file);
            },
            true},
    Setting{"resp", "tls", Shape::boolean, "false", "true or false",
            "Use TLS 1.3 on the listen addresses that are not loopback",
            [](const Written& value, Settings& to) { return put_boolean(value, to.resp.tls); }},
    Setting{"resp", "tls_certificate", Shape::text, "", "a path, or \"\" for none",
            "PEM file with the certificate chain shown to clients; by default the node creates "
            "clients.crt in data_dir",
            [](const Written& value, Settings& to) {
              return put_path(value, 0, path_bytes_max, to.resp.certificate_file);
            },
            true},
    Setting{"resp", "tls_key", Shape::text, "", "a path, or \"\" for none",
            "PEM file with the private key of tls_certificate",
            [](const Written& value, Settings& to) {
              return put_path(value, 0, path_bytes_max, to.resp.key_file);
            },
            true},
    Setting{"resp", "insecure_clients", Shape::boolean, "false", "true or false",
            "Allow clients beyond loopback without a password, or without TLS",
            [](const Written& value, Settings& to) {
              return put_boolean(value, to.resp.insecure_clients);
            }},
    Setting{"resp", "serve_while_loading", Shape::boolean, "false", "true or false",
            "Serve clients before the first sync has ended. They may miss keys, and their writes "
            "can replace values on all nodes",
            [](const Written& value, Settings& to) {
              return put_boolean(value, to.resp.serve_while_loading);
            }},
    Setting{
        "resp", "allow_flush", Shape::boolean, "false", "true or false",
        "Allow FLUSHALL and FLUSHDB, which delete all keys on all nodes. A database with a maximum "
        "TTL always allows FLUSHDB",
        [](const Written& value, Settings& to) { return put_boolean(value, to.resp.allow_flush); },
        true},
    Setting{"resp", "allow_pops", Shape::list, "", pop_prefixes_allowed,
            "Keys from which clients may pop jobs. Set it on one host only, or each job runs twice",
            [](const Written& value, Settings& to) {
              return put_pop_prefixes(value, to.resp.allow_pops.prefixes);
            },
            true},
    Setting{"resp", "shared_pops", Shape::list, "", pop_prefixes_allowed,
            "Keys from which clients of several hosts may pop, because an item may be taken twice",
            [](const Written& value, Settings& to) {
              return put_pop_prefixes(value, to.resp.shared_pops);
            },
            true},
    Setting{"resp", "pop_databases", Shape::list, "",
            "a list of databases in quotes, such as [\"0\", \"15\"], or [] for all",
            "Databases in which allow_pops and shared_pops apply", put_pop_databases, true},
    Setting{"resp", "sentinel_name", Shape::text, "", "a name such as \"mymaster\"",
            "Answer clients that ask a Redis Sentinel for the primary of this name, with this node",
            [](const Written& value, Settings& to) {
              return put_name(value, to.resp.sentinel_name) || value.text.empty();
            }},
    Setting{"resp", "answer_cluster", Shape::boolean, "false", "true or false",
            "Answer clients of Redis Cluster that this node has all slots",
            [](const Written& value, Settings& to) {
              return put_boolean(value, to.resp.answer_cluster);
            }},

    Setting{"admin", "listen", Shape::text, "127.0.0.1:7380",
            "an address with a port, such as \"127.0.0.1:7380\"",
            "HTTP address for health checks, metrics and status; read-only",
            [](const Written& value, Settings& to) {
              return put(net::SocketAddress::parse(value.text), to.admin.listen);
            }},
    Setting{"admin", "hosts", Shape::list, "",
            "a list of names or addresses without ports, such as [\"edge-a.example\"]",
            "Names by which HTTP clients may address this host, besides loopback and listen",
            [](const Written& value, Settings& to) {
              to.admin.hosts = value.items;
              return std::ranges::all_of(
                  value.items, [](const auto& host) { return is_reachable(host + ":1"); });
            }},

    Setting{"peers", "listen", Shape::text, "",
            "an address with a port, such as \"10.0.0.1:7381\", or \"\" for the default",
            "UDP and TCP address for other nodes; by default port 7381 of all addresses",
            [](const Written& value, Settings& to) {
              const auto words = value.text.empty() ? net::any_address(7381).to_text() : value.text;
              return put(net::SocketAddress::parse(words), to.peers.listen);
            }},
    Setting{"peers", "advertise", Shape::text, "",
            "HOST:PORT at which peers reach this node, or \"\" to use listen",
            "Address at which peers reach this node; by default listen, or this host's address",
            [](const Written& value, Settings& to) {
              to.peers.advertise = value.text;
              return value.text.empty() || is_reachable(value.text);
            }},
    Setting{"peers", "join", Shape::text, "", "a line that starling invite has printed",
            "Invitation with which this node joins a cluster at its first start",
            [](const Written& value, Settings& to) {
              to.peers.join = value.text;
              return value.text.empty() || identity::parse_invitation(value.text).has_value();
            }},
    Setting{
        "peers", "await_join", Shape::boolean, "false", "true or false",
        "With an empty data directory, refuse data commands until this node has joined a cluster "
        "and caught up",
        [](const Written& value, Settings& to) { return put_boolean(value, to.peers.await_join); }},
    Setting{"peers", "token", Shape::text, "", "a random word of at least 32 characters",
            "Join token of the cluster, as from starling cluster token create. Prefer token_file",
            [](const Written& value, Settings& to) {
              to.peers.token = value.text;
              return true;
            }},
    Setting{"peers", "token_file", Shape::text, "", "a path, or \"\" for none",
            "File with the join token. The node notices new contents without a restart",
            [](const Written& value, Settings& to) {
              return put_path(value, 0, path_bytes_max, to.peers.token_file);
            }},
    Setting{
        "peers", "seeds", Shape::list, "",
        "a list of at most 32 addresses, such as [\"office.example.com:7381\"]",
        "Where a node with a token looks for its cluster. A DNS name stands for all its addresses",
        [](const Written& value, Settings& to) {
          return put_set(value, seeds_max, is_reachable, to.peers.seeds);
        },
        true},
    Setting{"peers", "founders", Shape::list, "", "a list of at most 16 names of nodes",
            "Nodes that together found the cluster, if all are empty and no seed is a member",
            [](const Written& value, Settings& to) {
              return put_set(value, membership::founders_max, is_name, to.peers.founders);
            }},
    Setting{"peers", "proxy", Shape::text, "", "a URL of the form http://[USER:PASSWORD@]HOST:PORT",
            "HTTP proxy for connections to peers; by default the variable https_proxy",
            [](const Written& value, Settings& to) {
              to.peers.proxy = net::Proxy::parse(value.text);
              return value.text.empty() || to.peers.proxy.has_value();
            }},
    Setting{"peers", "use_proxy", Shape::text, "fallback", "\"fallback\", \"always\" or \"never\"",
            "When to use the proxy; fallback: if a direct connection fails",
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
            "Hubs link with each other and forward for spokes; \"auto\" tests "
            "whether this host can be dialled",
            [](const Written& value, Settings& to) {
              using enum membership::Role;
              to.peers.role = value.text == "hub" ? hub : value.text == "spoke" ? spoke : unknown;
              return to.peers.role != unknown || value.text == "auto";
            }},
    Setting{"peers", "forget_after", Shape::text, "off",
            "\"off\", or a time from 5s to 3650d, such as \"7d\"",
            "Remove members that have been away for this long. Set it on all members. A removed "
            "host rejoins by itself if it has a token. "
            "A return after more than the tombstone window (keep_deletes) counts as an accident: "
            "its unsent writes go to the rescue list",
            [](const Written& value, Settings& to) {
              to.peers.forget_after_ms = 0;
              return value.text == "off" ||
                     put_between(parse_milliseconds(value.text), ms_of(std::chrono::seconds{5}),
                                 ms_of(std::chrono::days{3650}), to.peers.forget_after_ms);
            }},
    Setting{"peers", "metered", Shape::text, "auto", "\"auto\", \"all\" or \"none\"",
            "Which links save traffic at the price of latency; \"auto\": those that leave the "
            "local network",
            [](const Written& value, Settings& to) {
              to.peers.metering.reset();
              if (value.text == "all") to.peers.metering = node::Metering::always;
              if (value.text == "none") to.peers.metering = node::Metering::never;
              return to.peers.metering || value.text == "auto";
            }},
    Setting{"peers", "compression", Shape::boolean, "true", "true or false",
            "Compress the records that this node sends to its peers",
            [](const Written& value, Settings& to) {
              return put_boolean(value, to.peers.compression);
            }},
    Setting{"peers", "uncompressed_databases", Shape::list, "",
            "a list of databases in quotes, such as [\"0\", \"15\"]",
            "Databases whose records this node never compresses; set it on every member",
            [](const Written& value, Settings& to) {
              return put_databases(value, to.peers.uncompressed_databases);
            }},
    Setting{"peers", "repair_rate", Shape::text, "auto",
            "auto, or a rate from 64KiB/s to 1TiB/s, such as \"4MiB/s\"",
            "Bandwidth limit for repair; auto: repair slows down while clients keep the node busy",
            [](const Written& value, Settings& to) {
              to.peers.repair_bytes_per_second = 0;
              if (value.text == "auto") return true;
              return put_between(parse_rate(value.text), 64 * KiB, TiB,
                                 to.peers.repair_bytes_per_second);
            }},
    Setting{"peers", "sketch_cells", Shape::number, "65536",
            "a whole number (64 to 131072), or 0 for none",
            "Size of the sketch that lets repair find differences with less traffic, in cells of "
            "24 bytes",
            [](const Written& value, Settings& to) {
              const auto cells = parse_number(value.text);
              const auto least = cells == std::uint64_t{0} ? 0 : limits::sketch_cells_least;
              return put_between(cells, least, core::limits::sketch_cells_max,
                                 to.peers.sketch_cells);
            }},

    Setting{"log", "level", Shape::text, "info", "\"debug\", \"info\", \"warning\" or \"alarm\"",
            "Lowest severity that is logged",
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
            "Format of the log, which has one line per event",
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
  auto name = "STARLING_" + joined(setting, '_');
  std::ranges::transform(name, name.begin(), [](unsigned char letter) {
    return static_cast<char>(std::toupper(letter));
  });
  return name;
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
