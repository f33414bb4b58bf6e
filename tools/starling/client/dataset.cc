#include "tools/starling/client/dataset.h"

#include <algorithm>
#include <chrono>
#include <deque>
#include <mutex>
#include <optional>
#include <ranges>
#include <utility>
#include <vector>

#include "tools/starling/client/element_reader.h"
#include "tools/starling/client/redis_source.h"
#include "tools/starling/copy/exported.h"

namespace starling::cli {
namespace {

// The first part of each is in memory, which has up to 1 MiB on a node.
constexpr std::size_t collections_per_batch = 16;

std::unexpected<Failure> unknown_database(std::uint64_t number) {
  return failure("it has keys in database " + std::to_string(number) +
                     ", but Starling supports only databases 0 to 15",
                 "the same command with --db N, once for each supported database");
}

std::unexpected<Failure> unreadable_key(const std::string& key, const std::string& error) {
  return failure("cannot read " + escaped(key) + ": " + shortened(error, 200),
                 "the same command with --exclude " + shell_word(key));
}

class ServerConnection {
 public:
  ServerConnection(Client client, TtlForm ttl_form)
      : client_{std::move(client)}, ttl_form_{ttl_form} {}

  Outcome<void> list(const KeyFilter& filter, const Dataset::Take& take) {
    const auto counts = STARLING_TRY(count_keys_by_database(client_));
    if (const auto beyond = counts.lower_bound(node_databases);
        beyond != counts.end() && !filter.database) {
      return unknown_database(beyond->first);
    }
    // All of them: a count of keys may lack some that only a conflict rule shows.
    for (unsigned database = 0; database < node_databases; ++database) {
      if (filter.database.value_or(database) != database) continue;
      STARLING_TRY(list_database(database, filter, take));
    }
    return {};
  }

  Outcome<void> read(std::span<const ListedKey> keys, KeyBatch& batch) {
    if (auto selected = select(keys.front().database); !selected || !has_database_) return selected;
    const auto others = STARLING_TRY(read_strings(keys, batch));
    std::vector<std::vector<std::string>> questions;
    for (const auto index : others) questions.push_back({"TYPE", keys[index].name});
    const auto types = STARLING_TRY(client_.ask_all(questions));
    std::vector<KeyPart> collections;
    for (const auto& [index, reply] : std::views::zip(others, types)) {
      if (reply.kind == Reply::Kind::error) return unreadable_key(keys[index].name, reply.text);
      batch.keys[index].type = reply.text;
      batch.is_torn[index] = reply.text == "string";
      if (const auto* type = collection_type(reply.text))
        collections.push_back({keys[index].name, type});
    }
    return read_collections(collections, keys, batch);
  }

 private:
  Outcome<void> select(unsigned database) {
    if (std::exchange(database_, database) == database) return {};
    const auto reply = client_.ask({"SELECT", std::to_string(database)});
    has_database_ = reply.has_value();
    if (reply || reply.error().what.contains("out of range")) return {};
    return std::unexpected(reply.error());
  }

  Outcome<void> list_database(unsigned database, const KeyFilter& filter,
                              const Dataset::Take& take) {
    if (auto selected = select(database); !selected || !has_database_) return selected;
    const auto visit_all = [&](std::vector<std::string> names) -> Outcome<void> {
      for (auto& name : names) {
        if (!filter.admits(database, name)) continue;
        STARLING_TRY(take({database, std::move(name)}));
      }
      return {};
    };
    if (filter.prefixes.empty()) return scan_keys(client_, "", visit_all);
    for (const auto& prefix : filter.prefixes) {
      STARLING_TRY(scan_keys(client_, prefix, visit_all));
    }
    return {};
  }

  // Returns the indexes of the keys that have another type. One value is in memory at a time.
  Outcome<std::vector<std::size_t>> read_strings(std::span<const ListedKey> keys, KeyBatch& batch) {
    for (const auto& key : keys) {
      for (const auto* const command :
           {"GET", ttl_form_ == TtlForm::absolute ? "PEXPIRETIME" : "PTTL"}) {
        STARLING_TRY(client_.send({command, key.name}));
      }
    }
    std::vector<std::size_t> others;
    for (std::size_t index = 0; index < keys.size(); ++index) {
      auto value = STARLING_TRY(client_.receive());
      const auto ttl = STARLING_TRY(client_.receive());
      if (ttl.kind == Reply::Kind::error) return unreadable_key(keys[index].name, ttl.text);
      if (value.kind == Reply::Kind::error) {
        if (!value.text.starts_with("WRONGTYPE"))
          return unreadable_key(keys[index].name, value.text);
        others.push_back(index);
      } else if (value.kind == Reply::Kind::text) {
        batch.put_string(index, std::move(value.text), absolute(ttl_in(ttl)));
      }
    }
    return others;
  }

  Outcome<void> read_collections(const std::vector<KeyPart>& collections,
                                 std::span<const ListedKey> keys, KeyBatch& batch) {
    const auto index_of = [keys](const std::string& name) {
      return static_cast<std::size_t>(std::ranges::lower_bound(keys, name, {}, &ListedKey::name) -
                                      keys.begin());
    };
    const auto on_part = [&](KeyPart part) {
      part.ttl = absolute(part.ttl);
      for (auto& element : part.elements) element.ttl = absolute(element.ttl);
      const auto index = index_of(part.key);
      batch.add_part(index, std::move(part));
      return batch.elements.status();
    };
    const auto on_miss = [&](const std::string& key, const std::string& error) -> Outcome<void> {
      if (!error.empty() && !error.starts_with("WRONGTYPE")) return unreadable_key(key, error);
      batch.is_torn[index_of(key)] = true;
      return {};
    };
    ElementReader reader{client_, ttl_form_};
    for (const auto some : collections | std::views::chunk(collections_per_batch)) {
      STARLING_TRY(reader.read({some.begin(), some.end()}, {on_part, on_miss}));
    }
    return {};
  }

  std::optional<std::uint64_t> absolute(std::optional<std::uint64_t> ttl) const {
    return ttl && ttl_form_ == TtlForm::relative ? *ttl + unix_time_ms() : ttl;
  }

  Client client_;
  const TtlForm ttl_form_;
  std::optional<unsigned> database_;
  bool has_database_ = false;  // Redis can be configured with fewer than 16.
};

class ServerDataset final : public Dataset {
 public:
  ServerDataset(Connect connect, TtlForm ttl_form)
      : connect_{std::move(connect)}, ttl_form_{ttl_form} {}

  Outcome<void> list(const KeyFilter& filter, const Take& take) override {
    auto connection = STARLING_TRY(take_connection());
    return connection.list(filter, take);
  }

  Outcome<void> read(std::span<const ListedKey> keys, KeyBatch& batch) override {
    auto connection = STARLING_TRY(take_connection());
    auto done = connection.read(keys, batch);
    const std::lock_guard lock{mutex_};
    if (done) idle_.push_back({std::move(connection), std::chrono::steady_clock::now()});
    return done;
  }

 private:
  struct Idle {
    ServerConnection connection;
    std::chrono::steady_clock::time_point since;
  };

  Outcome<ServerConnection> take_connection() {
    const std::lock_guard lock{mutex_};
    // The reader of the output may have paused, and the least `timeout` of Redis is one second.
    const auto oldest = std::chrono::steady_clock::now() - Milliseconds{900};
    while (!idle_.empty() && idle_.front().since < oldest) idle_.pop_front();
    if (idle_.empty()) {
      auto client = STARLING_TRY(connect_());
      return ServerConnection{std::move(client), ttl_form_};
    }
    auto connection = std::move(idle_.front().connection);
    idle_.pop_front();
    return connection;
  }

  const Connect connect_;
  const TtlForm ttl_form_;
  std::mutex mutex_;
  std::deque<Idle> idle_;
};

// The location of a key is the offset of its first byte, followed by that of its end.
class FileDataset final : public Dataset {
 public:
  explicit FileDataset(InputFile file) : file_{file} {}

  Outcome<void> list(const KeyFilter& filter, const Take& take) override {
    ExportReader reader{std::bind_front(&InputFile::read, file_), [this](std::string_view bytes) {
                          if (!file_.is_regular()) copy_.append(bytes);
                        }};
    unsigned database = 0;
    for (std::optional<ListedKey> open; copy_.status();) {
      const auto offset = packed(reader.position());
      const auto item = STARLING_TRY(reader.next());
      const auto* const part = std::get_if<KeyPart>(&item);
      if (part != nullptr && !part->is_first) continue;
      if (auto key = std::exchange(open, std::nullopt); key && filter.admits(database, key->name)) {
        key->location += offset;
        STARLING_TRY(take(*std::move(key)));
      }
      if (part != nullptr) {
        open = ListedKey{database, part->key, offset};
      } else if (const auto* const string = std::get_if<ExportedKey>(&item)) {
        open = ListedKey{database, string->key, offset};
      } else if (const auto* const selected = std::get_if<ExportedDatabase>(&item)) {
        if (selected->number >= node_databases && !filter.database)
          return unknown_database(selected->number);
        database = static_cast<unsigned>(std::min<std::uint64_t>(selected->number, node_databases));
      } else if (std::holds_alternative<ExportEnd>(item)) {
        return {};
      }
    }
    return std::unexpected(copy_.status().error());
  }

  Outcome<void> read(std::span<const ListedKey> keys, KeyBatch& batch) override {
    const std::lock_guard lock{mutex_};
    batch.expired_up_to_ms = unix_time_ms();
    std::uint64_t next = 0;
    std::uint64_t end = 0;
    ExportReader reader{[&](std::span<char> buffer) {
      buffer = buffer.first(std::min<std::uint64_t>(buffer.size(), end - next));
      auto size = file_.is_regular() ? file_.read_at(next, buffer) : copy_.read(next, buffer);
      next += size.value_or(0);
      return size;
    }};
    for (std::size_t index = 0; index < keys.size(); ++index) {
      if (keys[index].location.empty()) continue;
      next = unpacked(keys[index].location);
      end = unpacked(keys[index].location, packed_bytes);
      for (const auto last = reader.position() + end - next; reader.position() < last;) {
        auto item = STARLING_TRY(reader.next());
        if (auto* const part = std::get_if<KeyPart>(&item)) {
          batch.add_part(index, std::move(*part));
        } else if (auto* const string = std::get_if<ExportedKey>(&item)) {
          batch.put_string(index, std::move(string->value), string->expiry_ms);
        }
      }
    }
    return {};
  }

 private:
  const InputFile file_;
  std::mutex mutex_;  // For `copy_`.
  Spool copy_;        // Of a pipe.
};

}

std::unique_ptr<Dataset> make_server_dataset(Connect connect, TtlForm ttl_form) {
  return std::make_unique<ServerDataset>(std::move(connect), ttl_form);
}

std::unique_ptr<Dataset> make_file_dataset(InputFile file) {
  return std::make_unique<FileDataset>(file);
}

}
