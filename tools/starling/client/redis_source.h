#pragma once
// Reads a live Redis or Valkey server: first all keys, then the keys that changed in the meantime.
// The server reports changes through CLIENT TRACKING with BCAST (Redis 6 or later), so neither its
// settings nor its keys are modified.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "tools/starling/client/client.h"
#include "tools/starling/format/elements.h"

namespace starling::cli {

// redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], or rediss:// for TLS.
struct RedisUrl {
  Address address{};
  bool has_tls = false;
  std::string user{};
  std::string password{};
  std::optional<unsigned> database{};  // None: all.

  // Without user and password.
  std::string to_text() const;
};
bool is_redis_url(std::string_view text);
// The error does not repeat the text, which may contain a password.
Outcome<RedisUrl> parse_redis_url(std::string_view text);

// Uses REDISCLI_AUTH if `url` has no password. `certificate_file` holds the certificates to trust
// for TLS.
Outcome<Client> log_in(const RedisUrl& url, const std::string& certificate_file,
                       Milliseconds timeout);
// Fails for a Redis Cluster shard, and for a replica that is disconnected from its master.
Outcome<void> check_has_all_keys(Client& server);
Outcome<std::map<unsigned, std::uint64_t>> count_keys_by_database(Client& server);

// A key as the server held it at one moment, or a part of a key with elements. If a key
// changes between its parts, it is read again.
struct SourceKey {
  unsigned database = 0;
  std::string key;
  std::string type;  // The reply to TYPE; "none": no such key. Only a "string" has a value.
  std::string value{};
  std::optional<Milliseconds> ttl{};  // The remaining time.
  std::optional<KeyPart> part{};      // With relative TTLs.
};

class RedisSource {
 public:
  using Take = std::function<Outcome<void>(SourceKey)>;

  // See log_in().
  static Outcome<RedisSource> connect(const RedisUrl& url, const std::string& certificate_file,
                                      Milliseconds timeout);

  // The databases that have had keys since connect().
  const std::set<unsigned>& databases() const { return databases_; }
  // The number of keys that the server reported last.
  std::uint64_t keys() const { return keys_; }

  // Passes each key to `take` at least once.
  Outcome<void> read_all(const Take& take);
  // Reads all keys that have changed since they were read, up to this call, and returns how many.
  // The server does not say in which database a key has changed, so it is read in all of them.
  Outcome<std::size_t> read_changed(const Take& take);
  // Receives change notifications. Call it regularly during long operations, including from `take`,
  // because the server disconnects a listener that falls too far behind.
  Outcome<void> hear_messages();

 private:
  RedisSource(Client reader, Client listener, std::optional<unsigned> only)
      : reader_{std::move(reader)}, listener_{std::move(listener)}, only_{only} {}

  Outcome<void> begin_tracking();
  Outcome<void> look_at_databases();
  Outcome<void> hear_changes();
  Outcome<bool> has_key_from_before_flush(unsigned database);
  Outcome<void> read_strings(unsigned database, std::vector<std::string> keys, const Take& take);
  Outcome<void> read_collections(unsigned database, std::vector<KeyPart> keys, const Take& take);
  Outcome<void> read(unsigned database, std::vector<std::string> keys, const Take& take);
  Outcome<void> read_once(unsigned database, const std::vector<std::string>& keys,
                          const Take& take);

  Client reader_;
  Client listener_;
  std::optional<unsigned> only_;
  std::set<unsigned> databases_;
  std::uint64_t keys_ = 0;
  // Changed keys. The value is the database in which the scan has read the key since, if any.
  std::unordered_map<std::string, std::optional<unsigned>> changed_;
  std::vector<std::string> retyped_;  // Keys that had another type when their values were read.
  std::set<unsigned> read_from_;      // Databases in which a key was found.
  // The server reports FLUSHDB and FLUSHALL without the database. Until the database is known, this
  // holds the keys that have changed since the flush.
  std::optional<std::unordered_set<std::string>> since_flush_;
  std::uint64_t flushes_ = 0;
};

}
