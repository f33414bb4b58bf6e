#pragma once
// The validated settings, converted to the types that the program uses. See catalogue.cc for
// descriptions, defaults and bounds.

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/key.h"
#include "core/notice.h"
#include "core/time.h"
#include "identity/tls.h"
#include "membership/messages.h"
#include "net/address.h"
#include "net/proxy.h"
#include "node/api/local_api.h"
#include "node/api/metering.h"
#include "policy/pop_permissions.h"

namespace starling::config {

struct RespOptions {
  std::string socket;  // Path; empty: none.
  unsigned socket_mode = 0;
  std::vector<net::SocketAddress> listen;
  node::Ack ack = node::Ack::fast;
  std::size_t ack_timeout_ms = 0;
  bool answers_alone = false;
  std::size_t value_bytes_max = 0;
  std::size_t clients_max = 0;
  std::uint64_t script_steps = 0;
  std::string password_file;            // Empty: none.
  std::optional<core::Bytes> password;  // The contents of that file. Never printed.
  std::string acl_file;                 // The users; empty: there is only "default".
  bool tls = false;                     // For addresses in `listen` that are not loopback.
  std::string certificate_file;         // If empty, the node creates its own certificate.
  std::string key_file;
  identity::Certificate certificate;  // The contents of both files. The key is never printed.
  bool insecure_clients = false;
  bool serve_while_loading = false;
  bool allow_flush = false;
  policy::PopPermissions allow_pops{};  // With pop_databases.
  std::vector<std::string> shared_pops{};
  std::string sentinel_name;
  bool answer_cluster = false;
};

struct AdminOptions {
  net::SocketAddress listen;
  std::vector<std::string> hosts;  // Allowed in the Host header, besides loopback and `listen`.
};

enum class UseProxy : std::uint8_t { fallback, always, never };

struct PeerOptions {
  net::SocketAddress listen;  // UDP and TCP.
  std::string advertise;      // "host:port" at which peers reach this node; empty: `listen`.
  std::string join;           // An invitation; empty: none.
  bool await_join = false;
  std::vector<std::string> upstream;  // For a satellite, "host:port". Empty: those of its scope.
  std::set<std::string> seeds;        // "host:port"
  std::set<std::string> founders;     // Names of nodes.
  std::string token;                  // A join token; empty: none. Never printed.
  std::string token_file;
  std::optional<net::Proxy> proxy;  // From the setting or from https_proxy; none with `never`.
  UseProxy use_proxy = UseProxy::fallback;
  std::size_t links = 0;  // In a large cluster; 0: to all members.
  std::string site;
  membership::Role role = membership::Role::unknown;  // Unknown: "auto".
  std::uint64_t repair_bytes_per_second = 0;
  std::size_t sketch_cells = 0;            // 0: no sketch is kept.
  std::size_t forget_after_ms = 0;         // 0: "auto" or "off".
  bool removes_automatically = true;       // False: forget_after is "off".
  std::optional<node::Metering> metering;  // None: "auto".
  bool compression = true;
  std::bitset<core::databases> uncompressed_databases{};

  bool has_token() const { return !token.empty() || !token_file.empty(); }
};

enum class LogFormat : std::uint8_t { logfmt, json };

struct LogOptions {
  core::Severity level = core::Severity::info;
  LogFormat format = LogFormat::logfmt;
};

struct Settings {
  std::string name;
  std::string data_dir;
  std::string host_id;               // Empty: unknown.
  std::size_t scrub_days = 0;        // 0: never.
  std::uint64_t conflict_alarm = 0;  // Conflicts in an hour; 0: never.
  std::size_t memory_bytes = 0;
  core::Duration sync{};            // How long a write may wait for its sync.
  std::size_t disk_full_bytes = 0;  // Free space thresholds (this and the next); 0: "auto".
  std::size_t disk_tight_bytes = 0;
  std::size_t history_bytes = 0;  // 0: off.
  std::size_t keep_deletes_ms = 0;
  std::size_t keep_deletes_bytes = 0;
  std::size_t anchor_seconds = 0;
  RespOptions resp;
  AdminOptions admin;
  PeerOptions peers;
  LogOptions log;
};

}
