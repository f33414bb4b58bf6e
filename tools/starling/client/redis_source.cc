#include "tools/starling/client/redis_source.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <ranges>
#include <utility>

#include "text/encoding.h"
#include "text/numbers.h"
#include "tools/starling/client/element_reader.h"

namespace starling::cli {
namespace {

// Their strings are read in one transaction. Other clients of the server wait meanwhile, and their
// values are in the memory of both sides.
constexpr std::size_t keys_per_batch = 100;
// With more changed keys than this, the scan waits until they are read.
constexpr std::size_t changed_keys_max = 200'000;
constexpr int reads_of_a_key_max = 20;

std::unexpected<Failure> server_is_lost(const Failure& why) {
  return failure(why.what, "check the Redis server, then run the same command with --overwrite");
}
std::unexpected<Failure> server_is_odd() {
  return failure("the server sent a reply that is not compatible with Redis");
}

std::string remedy_for_refusal(const std::string& command, const std::string& error) {
  if (error.starts_with("NOAUTH") || command == "AUTH")
    return "the same command with REDISCLI_AUTH=PASSWORD set; to specify a user: redis://USER@HOST";
  if (error.starts_with("OOM"))
    return "raise maxmemory on the server, then run the same command again";
  if (error.starts_with("LOADING")) return "the same command when the server has loaded its data";
  return "check that it is Redis 6 or newer, and that this user may read all keys and use INFO, "
         "PING, MULTI, SUBSCRIBE and CLIENT; or load its RDB file into another redis-server";
}

std::unexpected<Failure> refusal_of(const std::string& command, const std::string& error) {
  // A server may repeat the arguments of a command that it refuses.
  const bool may_repeat = command == "AUTH" && !error.starts_with("WRONGPASS");
  return failure(
      "the Redis server refused " + command + (may_repeat ? "" : ": " + shortened(error, 200)),
      remedy_for_refusal(command, error));
}

// Sends commands together. Fails if the server refuses one.
Outcome<std::vector<Reply>> ask_server_all(Client& client,
                                           const std::vector<std::vector<std::string>>& commands) {
  auto replies = client.ask_all(commands);
  if (!replies) return server_is_lost(replies.error());
  for (const auto& [words, reply] : std::views::zip(commands, *replies)) {
    if (reply.kind == Reply::Kind::error) return refusal_of(words[0], reply.text);
  }
  return replies;
}

// The same; returns the reply to the last command.
Outcome<Reply> ask_server(Client& client, const std::vector<std::vector<std::string>>& commands) {
  auto replies = STARLING_TRY(ask_server_all(client, commands));
  return std::move(replies.back());
}

// One step of SCAN. Advances `cursor`.
Outcome<std::vector<std::string>> scan_server(Client& client, unsigned database,
                                              std::string& cursor) {
  auto page = STARLING_TRY(ask_server(
      client, {{"SELECT", std::to_string(database)}, {"SCAN", cursor, "COUNT", "1000"}}));
  if (page.elements.size() != 2) return server_is_odd();
  cursor = page.elements[0].text;
  std::vector<std::string> keys;
  for (auto& key : page.elements[1].elements) keys.push_back(std::move(key.text));
  return keys;
}

}

bool is_redis_url(std::string_view text) {
  return text.starts_with("redis://") || text.starts_with("rediss://");
}

Outcome<RedisUrl> parse_redis_url(std::string_view text) {
  const auto wrong =
      failure("invalid Redis server address", "redis://[USER@]HOST[:PORT][/DATABASE]");
  RedisUrl url{.has_tls = text.starts_with("rediss")};
  text.remove_prefix(text.find("//") + 2);
  if (const auto at = text.rfind('@'); at != text.npos) {
    const auto colon = std::min(text.find(':'), at);
    url.user = text::percent_decoded(text.substr(0, colon));
    if (colon < at) url.password = text::percent_decoded(text.substr(colon + 1, at - colon - 1));
    text.remove_prefix(at + 1);
  }
  std::string host{text.substr(0, text.find('/'))};
  if (host.size() + 1 < text.size()) {
    url.database = text::parse_number<unsigned>(text.substr(host.size() + 1));
    if (!url.database) return wrong;
  }
  if (!host.contains(':') || host.ends_with(']')) host += ":6379";
  const auto address = parse_address(host);
  if (!address || host.contains('?')) return wrong;
  url.address = *address;
  return url;
}

std::string RedisUrl::to_text() const {
  return (has_tls ? "rediss://" : "redis://") + address.to_text() +
         (database ? "/" + std::to_string(*database) : "");
}

Outcome<Client> log_in(const RedisUrl& url, const std::string& certificate_file,
                       Milliseconds timeout) {
  auto client =
      Client::connect({url.address, "", url.has_tls ? certificate_file : "", {}, timeout});
  if (!client)
    return failure(
        client.error().what,
        "check the address of the Redis server; with rediss://, also check --source-cacert");
  const char* const variable = std::getenv("REDISCLI_AUTH");
  const std::string password =
      url.password.empty() && variable != nullptr ? variable : url.password;
  if (password.empty()) return client;
  STARLING_TRY(ask_server(*client, {{"AUTH", url.user.empty() ? "default" : url.user, password}}));
  return client;
}

Outcome<void> check_has_all_keys(Client& server) {
  const auto info = STARLING_TRY(ask_server(server, {{"INFO"}}));
  if (info.text.contains("cluster_enabled:1") && !info.text.contains("server_name:starling")) {
    return failure("this server is part of a Redis Cluster and holds only some of the keys",
                   "load each shard's RDB file into a standalone redis-server, and import each one "
                   "with --overwrite");
  }
  if (info.text.contains("master_link_status:down")) {
    return failure(
        "this server is a replica that is disconnected from its master, so it may be missing keys",
        "the master's address; if the master is gone, send REPLICAOF NO ONE to this replica first");
  }
  return {};
}

Outcome<std::map<unsigned, std::uint64_t>> count_keys_by_database(Client& server) {
  const auto info = STARLING_TRY(ask_server(server, {{"INFO", "keyspace"}}));
  std::map<unsigned, std::uint64_t> counts;
  for (const auto piece : std::views::split(info.text, '\n')) {
    const std::string line{std::string_view{piece}};
    unsigned database = 0;
    unsigned long long keys = 0;
    if (std::sscanf(line.c_str(), "db%u:keys=%llu", &database, &keys) == 2) counts[database] = keys;
  }
  return counts;
}

Outcome<RedisSource> RedisSource::connect(const RedisUrl& url, const std::string& certificate_file,
                                          Milliseconds timeout) {
  auto reader = STARLING_TRY(log_in(url, certificate_file, timeout));
  auto listener = STARLING_TRY(log_in(url, certificate_file, timeout));
  RedisSource source{std::move(reader), std::move(listener), url.database};
  STARLING_TRY(source.begin_tracking());
  STARLING_TRY(source.look_at_databases());
  return source;
}

Outcome<void> RedisSource::begin_tracking() {
  STARLING_TRY(check_has_all_keys(reader_));
  const auto id = STARLING_TRY(ask_server(listener_, {{"CLIENT", "ID"}}));
  STARLING_TRY(ask_server(listener_, {{"SUBSCRIBE", "__redis__:invalidate"}}));
  STARLING_TRY(ask_server(
      reader_, {{"CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", std::to_string(id.integer)}}));
  return {};
}

Outcome<void> RedisSource::look_at_databases() {
  const auto counts = STARLING_TRY(count_keys_by_database(reader_));
  keys_ = 0;
  for (const auto& [database, keys] : counts) {
    if (only_.value_or(database) != database) continue;
    databases_.insert(database);
    keys_ += keys;
  }
  return {};
}

// Changes the selected database of `reader_`.
Outcome<void> RedisSource::hear_changes() {
  STARLING_TRY(hear_messages());
  while (since_flush_) {
    const auto flushes = flushes_;
    for (const auto database : read_from_) {
      const auto has_key = STARLING_TRY(has_key_from_before_flush(database));
      if (has_key) continue;
      return failure("database " + std::to_string(database) +
                         " on the Redis server was emptied during the import",
                     "delete the imported keys, and import again");
    }
    if (flushes == flushes_) since_flush_.reset();
  }
  return {};
}

Outcome<bool> RedisSource::has_key_from_before_flush(unsigned database) {
  std::string cursor = "0";
  do {
    const auto keys = STARLING_TRY(scan_server(reader_, database, cursor));
    STARLING_TRY(hear_messages());
    const auto is_older = [this](const std::string& key) { return !since_flush_->contains(key); };
    if (std::ranges::any_of(keys, is_older)) return true;
  } while (cursor != "0");
  return false;
}

// The server reports a change before it answers the client that made it. So the answer to this
// PING follows all changes that were answered so far.
Outcome<void> RedisSource::hear_messages() {
  if (auto sent = listener_.send({"PING"}); !sent) return server_is_lost(sent.error());
  for (;;) {
    auto message = listener_.receive();
    if (!message) return server_is_lost(message.error());
    if (message->kind == Reply::Kind::error) return refusal_of("PING", message->text);
    if (message->elements.empty()) return server_is_odd();
    if (message->elements.front().text == "pong") return {};
    auto& keys = message->elements.back();
    if (keys.kind == Reply::Kind::nothing) {
      since_flush_.emplace();
      ++flushes_;
    }
    for (auto& key : keys.elements) {
      if (since_flush_) since_flush_->insert(key.text);
      changed_.insert_or_assign(std::move(key.text), std::nullopt);
    }
  }
}

// The server reports a key that changes its type while it is read. But this may be the last round.
Outcome<void> RedisSource::read(unsigned database, std::vector<std::string> keys,
                                const Take& take) {
  for (int tries = 0; tries < reads_of_a_key_max && !keys.empty(); ++tries) {
    STARLING_TRY(read_once(database, keys, take));
    keys = std::exchange(retyped_, {});
  }
  return {};
}

Outcome<void> RedisSource::read_once(unsigned database, const std::vector<std::string>& keys,
                                     const Take& take) {
  for (const auto some : keys | std::views::chunk(keys_per_batch)) {
    std::vector<std::vector<std::string>> commands{{"SELECT", std::to_string(database)}};
    for (const auto& key : some) commands.push_back({"TYPE", key});
    const auto types = STARLING_TRY(ask_server_all(reader_, commands));
    std::vector<std::string> strings;
    std::vector<KeyPart> collections;
    for (std::size_t at = 1; const auto& key : some) {
      const auto& name = types[at++].text;
      if (name != "none") read_from_.insert(database);
      if (name == "string") {
        strings.push_back(key);
      } else if (const auto* type = collection_type(name)) {
        collections.push_back({key, type});
      } else {
        STARLING_TRY(take({database, key, name}));
      }
    }
    STARLING_TRY(read_strings(database, std::move(strings), take));
    STARLING_TRY(read_collections(database, std::move(collections), take));
    // A server disconnects a listener that leaves too much unread.
    STARLING_TRY(hear_changes());
  }
  return {};
}

Outcome<void> RedisSource::read_strings(unsigned database, std::vector<std::string> keys,
                                        const Take& take) {
  if (keys.empty()) return {};
  std::vector<std::vector<std::string>> commands{{"MULTI"}, {"MGET"}};
  for (const auto& key : keys) {
    commands[1].push_back(key);
    commands.push_back({"PTTL", key});
  }
  commands.push_back({"EXEC"});
  auto reply = STARLING_TRY(ask_server(reader_, commands));
  auto& replies = reply.elements;
  if (replies.size() != 1 + keys.size() || replies[0].elements.size() != keys.size())
    return server_is_odd();
  for (std::size_t at = 0; at < keys.size(); ++at) {
    auto& value = replies[0].elements[at];
    if (value.kind != Reply::Kind::text) {
      retyped_.push_back(std::move(keys[at]));
      continue;
    }
    SourceKey found{database, std::move(keys[at]), "string", std::move(value.text)};
    if (const auto ms = replies[1 + at].integer; ms >= 0) found.ttl = Milliseconds{ms};
    STARLING_TRY(take(std::move(found)));
  }
  return {};
}

Outcome<void> RedisSource::read_collections(unsigned database, std::vector<KeyPart> keys,
                                            const Take& take) {
  const auto on_part = [&](KeyPart part) -> Outcome<void> {
    // Reading a large key takes long, and the server's messages must not pile up meanwhile.
    if (!part.is_first) STARLING_TRY(hear_messages());
    return take({database, part.key, std::string{part.type->name}, {}, {}, std::move(part)});
  };
  const auto on_miss = [&](const std::string& key, const std::string& error) -> Outcome<void> {
    if (error.empty()) return take({database, key, "none"});
    if (error.starts_with("WRONGTYPE")) {
      retyped_.push_back(key);
      return {};
    }
    return failure(
        "the Redis server refused to read " + escaped(key) + ": " + shortened(error, 200),
        "check that this user may read all keys");
  };
  return ElementReader{reader_, TtlForm::relative}.read(std::move(keys), {on_part, on_miss});
}

Outcome<void> RedisSource::read_all(const Take& take) {
  for (const auto database : std::set{databases_}) {
    std::string cursor = "0";
    do {
      const auto keys = STARLING_TRY(scan_server(reader_, database, cursor));
      for (const auto& key : keys) {
        if (const auto found = changed_.find(key); found != changed_.end())
          found->second = database;
      }
      STARLING_TRY(read(database, keys, take));
      if (changed_.size() > changed_keys_max) STARLING_TRY(read_changed(take));
    } while (cursor != "0");
  }
  return {};
}

Outcome<std::size_t> RedisSource::read_changed(const Take& take) {
  STARLING_TRY(hear_changes());
  STARLING_TRY(look_at_databases());
  const auto changed = std::exchange(changed_, {});
  for (const auto database : databases_) {
    std::vector<std::string> keys;
    for (const auto& [key, read_in] : changed) {
      if (read_in != database) keys.push_back(key);
    }
    STARLING_TRY(read(database, keys, take));
  }
  return changed.size();
}

}
