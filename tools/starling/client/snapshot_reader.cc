#include "tools/starling/client/snapshot_reader.h"

#include <optional>
#include <ranges>
#include <thread>
#include <utility>

#include "tools/starling/client/element_reader.h"
#include "tools/starling/copy/exported.h"

namespace starling::cli {
namespace {

// Keys whose values are asked for in one batch. The server may hold all these values in memory.
// Their names must fit into the buffers of a socket: a server that waits for us to read its replies
// may stop reading our requests.
constexpr std::size_t asked_keys_max = 64;
constexpr std::size_t asked_bytes_max = 16 << 10;
// Other clients wait while a script runs: some milliseconds, or a tenth of a second.
constexpr const char* script_elements_usual = "1000";
constexpr const char* script_elements_max = "50000";
constexpr std::size_t postponed_keys_max = 5'000;
// Without any key read. Longer than STARLING ARRIVING lets a reader wait for a writer that is down.
constexpr std::chrono::seconds retry_timeout{70};
constexpr int retries_min = 3;
constexpr int torn_reads_max = 10;
constexpr Milliseconds retry_pause{50};
constexpr const char* too_busy = "it changes faster than it can be read; pause its writers";

// Returns type, expiry, elements, the expiries of the fields or the groups of a stream, and the
// reply to STARLING ARRIVING. Nil if the key is no collection, or has more than ARGV[1] elements.
// Redis has no STARLING, and before 7.4 no HPEXPIRETIME.
constexpr const char* whole_key_script = R"(local key = KEYS[1]
local kind = redis.call('TYPE', key).ok
local count = ({hash = 'HLEN', set = 'SCARD', zset = 'ZCARD', list = 'LLEN', stream = 'XLEN'})[kind]
if not count or redis.call(count, key) > tonumber(ARGV[1]) then return false end
local all = kind == 'zset' and redis.call('ZRANGE', key, 0, -1, 'WITHSCORES')
  or kind == 'list' and redis.call('LRANGE', key, 0, -1)
  or kind == 'stream' and redis.call('XRANGE', key, '-', '+')
  or redis.call(kind == 'set' and 'SMEMBERS' or 'HGETALL', key)
local more = {}
for at, group in ipairs(kind == 'stream' and redis.call('XINFO', 'GROUPS', key) or {}) do
  more[at] = {group, redis.pcall('XPENDING', key, group[2])}
end
if kind == 'stream' then more[#more + 1] = {redis.pcall('STARLING', 'BACKLOG', key)} end
for first = 1, kind == 'hash' and #all or 0, 2000 do
  local names = {}
  for at = first, math.min(first + 1999, #all), 2 do names[#names + 1] = all[at] end
  local some = redis.pcall('HPEXPIRETIME', key, 'FIELDS', #names, unpack(names))
  if some.err and not some.err:lower():find('unknown') then return some end
  for at = 1, #some do more[#more + 1] = some[at] end
end
return {kind, redis.call('PEXPIRETIME', key), all, more, redis.pcall('STARLING', 'ARRIVING', key)})";

// The replies of a transaction with this many commands. Returns the first error, or else the reply
// to EXEC.
Outcome<Reply> receive_transaction(Client& client, int commands) {
  Reply result;
  for (int at = 0; at < commands + 2; ++at) {
    auto reply = STARLING_TRY(client.receive());
    if (result.kind != Reply::Kind::error) result = std::move(reply);
  }
  for (const auto& reply : result.elements) {
    if (reply.kind == Reply::Kind::error) return reply;
  }
  return result;
}

}

bool SnapshotReader::Key::may_be_mixed(const Reply& arriving) {
  if (arriving.elements.size() != 2) return false;
  const auto now = std::chrono::steady_clock::now();
  const auto& named = arriving.elements[0].text;
  if (std::exchange(version, named) != named) version_since = now;
  return std::chrono::duration_cast<Milliseconds>(now - version_since).count() <
         arriving.elements[1].integer;
}

Outcome<void> SnapshotReader::read(std::vector<std::string> names) {
  std::vector<Key> keys;
  for (auto& name : names) keys.push_back({std::move(name)});
  STARLING_TRY(read_once(std::move(keys)));
  return postponed_.size() > postponed_keys_max ? finish() : Outcome<void>{};
}

Outcome<void> SnapshotReader::finish() {
  auto deadline = std::chrono::steady_clock::now() + retry_timeout;
  for (int tries = 0; !postponed_.empty(); ++tries) {
    if (tries >= retries_min && std::chrono::steady_clock::now() > deadline) break;
    // A replaced key waits for a comparison of roots, which a metered link makes sooner on request.
    if ((tries + 1) % (std::chrono::seconds{2} / retry_pause) == 0) {
      STARLING_TRY(client_.ask_all({{"STARLING", "CHECK", "ANY"}}));
    }
    std::this_thread::sleep_for(retry_pause);
    const auto before = postponed_.size();
    STARLING_TRY(read_once(std::exchange(postponed_, {})));
    if (postponed_.size() < before) deadline = std::chrono::steady_clock::now() + retry_timeout;
  }
  for (const auto& key : std::exchange(postponed_, {})) {
    takers_.left_out(key.name, key.version.empty()
                                   ? too_busy
                                   : "a write that replaces it may have only partly arrived; "
                                     "export from the node that wrote it");
  }
  return {};
}

Outcome<void> SnapshotReader::postpone(Key key) {
  postponed_.push_back(std::move(key));
  return {};
}

Outcome<void> SnapshotReader::read_once(std::vector<Key> keys) {
  for (auto next = keys.begin(); next != keys.end(); takers_.progress()) {
    std::vector<Key> some;
    for (std::size_t bytes = 0;
         next != keys.end() && some.size() < asked_keys_max && bytes < asked_bytes_max; ++next) {
      bytes += next->name.size();
      some.push_back(std::move(*next));
    }
    auto collections = STARLING_TRY(read_strings(std::move(some)));
    auto rest = STARLING_TRY(read_by_script(std::move(collections)));
    for (auto& key : rest) {
      STARLING_TRY(read_in_parts(std::move(key)));
    }
  }
  return {};
}

auto SnapshotReader::read_strings(std::vector<Key> keys) -> Outcome<std::vector<Key>> {
  for (const auto& key : keys) {
    const std::vector<std::string> transaction[] = {
        {"MULTI"}, {"GET", key.name}, {"PEXPIRETIME", key.name}, {"EXEC"}};
    for (const auto& words : transaction) {
      STARLING_TRY(client_.send(words));
    }
  }
  std::vector<Key> others;
  for (auto& key : keys) {
    auto reply = STARLING_TRY(receive_transaction(client_, 2));
    if (reply.text.starts_with("ERR unknown command")) {
      return failure("the server does not support PEXPIRETIME; Redis 7.0 or later is required",
                     "check --addr");
    }
    if (reply.text.starts_with("WRONGTYPE")) {
      others.push_back(std::move(key));
    } else if (reply.elements.size() != 2) {
      takers_.left_out(key.name, failure_of_error(reply.text).what);
    } else if (auto& value = reply.elements[0]; value.kind == Reply::Kind::text) {
      commands_.clear();
      commands_.append(
          command_of(ExportedKey{key.name, std::move(value.text), ttl_in(reply.elements[1])}));
      STARLING_TRY(takers_.key(commands_));
    }
  }
  return others;
}

auto SnapshotReader::read_by_script(std::vector<Key> keys) -> Outcome<std::vector<Key>> {
  if (keys.empty()) return keys;
  const auto loaded = STARLING_TRY(client_.ask_all({{"SCRIPT", "LOAD", whole_key_script}}));
  if (loaded.front().kind == Reply::Kind::error) return keys;
  for (const auto& key : keys) {
    STARLING_TRY(client_.send({"EVALSHA_RO", loaded.front().text, "1", key.name,
                               key.torn_reads > 0 ? script_elements_max : script_elements_usual}));
  }
  std::vector<Key> others;
  for (auto& key : keys) {
    auto reply = STARLING_TRY(client_.receive());
    auto& whole = reply.elements;
    if (whole.size() != 5 || collection_type(whole[0].text) == nullptr) {
      others.push_back(std::move(key));
      continue;
    }
    STARLING_TRY(key.may_be_mixed(whole[4]) ? postpone(key) : handle_whole(key.name, whole));
  }
  return others;
}

Outcome<void> SnapshotReader::handle_whole(const std::string& name, std::vector<Reply>& reply) {
  KeyPart whole{.key = name, .type = collection_type(reply[0].text), .ttl = ttl_in(reply[1])};
  whole.elements = elements_in(reply[2].elements, *whole.type);
  if (whole.type == &stream_type) {
    GroupPlacer groups;
    for (const auto& one : reply[3].elements) {
      if (one.elements.size() == 2) groups.add(one.elements[0], one.elements[1]);
      if (one.elements.size() == 1) groups.add_others(one.elements[0]);
    }
    groups.place(whole, true);
  } else {
    for (auto&& [field, end] : std::views::zip(whole.elements, reply[3].elements))
      field.ttl = ttl_in(end);
  }
  commands_.clear();
  const auto done = hand_over(whole, [this](const KeyPart& part) {
    commands_.append(command_of(part));
    return commands_.status();
  });
  return done && commands_.size() > 0 ? takers_.key(commands_) : done;
}

Outcome<void> SnapshotReader::read_in_parts(Key key) {
  const auto leave_out = [&](const std::string& why) -> Outcome<void> {
    takers_.left_out(key.name, why);
    return {};
  };
  const auto before = STARLING_TRY(client_.ask_all(
      {{"WATCH", key.name}, {"TYPE", key.name}, {"STARLING", "ARRIVING", key.name}}));
  std::optional<std::string> miss;  // See ElementReader::Takers.
  for (const auto& reply : before | std::views::take(2)) {
    if (reply.kind == Reply::Kind::error) miss = reply.text;
  }
  const auto& type_name = before[1].text;
  const auto* const type = collection_type(type_name);
  const bool may_be_mixed = key.may_be_mixed(before.back());
  commands_.clear();
  if (type != nullptr && !miss && !may_be_mixed) {
    const ElementReader::Takers takers{
        .part =
            [this](const KeyPart& part) {
              takers_.progress();
              commands_.append(command_of(part));
              return commands_.status();
            },
        .miss = [&](const std::string&, const std::string& error) -> Outcome<void> {
          miss = error;
          return {};
        }};
    STARLING_TRY(ElementReader{client_, TtlForm::absolute}.read({{key.name, type}}, takers));
  }
  // WATCH misses a key that is created and emptied again.
  const auto after = STARLING_TRY(client_.ask_all({{"MULTI"}, {"EXISTS", key.name}, {"EXEC"}}));
  const auto& exists = after.back().elements;
  if (type_name == "none" || miss == "") return {};
  if (miss && !miss->starts_with("WRONGTYPE")) return leave_out(failure_of_error(*miss).what);
  if (type == nullptr && type_name != "string") {
    return leave_out("Starling does not support the type " + escaped(type_name));
  }
  if (may_be_mixed) return postpone(std::move(key));
  if (type != nullptr && !miss && !exists.empty() && exists.front().integer == 1)
    return takers_.key(commands_);
  return ++key.torn_reads < torn_reads_max ? postpone(std::move(key)) : leave_out(too_busy);
}

}
