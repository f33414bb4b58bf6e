// import: writes the keys of a file that export has written, or of a running Redis server. Many
// writes are in flight together, and each one that is counted is safe on the node's disk.
// Keys that may replace others are collected in batches and compared with those of the node first.

#include <fmt/core.h>

#include <algorithm>
#include <csignal>
#include <deque>
#include <functional>
#include <map>
#include <thread>
#include <unordered_set>
#include <utility>

#include "api/legacy.h"
#include "api/status.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/element_reader.h"
#include "tools/starling/client/key_updater.h"
#include "tools/starling/client/redis_source.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/commands/outside_diff.h"
#include "tools/starling/copy/exported.h"
#include "tools/starling/copy/spool.h"
#include "tools/starling/format/entries.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Import {
  std::string file;  // "-": standard input. Or the URL of a Redis server.
  bool overwrites = false;
  bool rewrites = false;  // Overwrites without comparing.
  bool follows = false;   // Only for a server, like `certificate_file`.
  std::string certificate_file = system_certificates;
};

// Writes without a reply. One sync of the node's disk can make all of them safe.
constexpr std::size_t unanswered_keys_max = 2000;
constexpr std::size_t unanswered_bytes_max = 4 << 20;
constexpr std::size_t left_out_shown_max = 20;  // For people; --json and --plain show all.
// A batch ends with the key that reaches one of these limits.
constexpr std::size_t import_batch_keys_max = 2000;
constexpr std::size_t import_batch_bytes_max = 2 << 20;

// Beginnings for transaction_of().
constexpr const char* unless_it_exists =
    "if redis.call('EXISTS', KEYS[1]) == 1 then return false end ";
constexpr const char* delete_it_first = "redis.call('DEL', KEYS[1]) ";

// One command, so that no client sees half of the part, and no kill leaves half of it.
std::vector<std::string> command_of(const KeyPart& part, TtlForm ttl_form,
                                    const std::string& beginning) {
  auto commands = commands_of(part, ttl_form);
  if (beginning.empty() && commands.size() == 1) return std::move(commands.front());
  return transaction_of(part.key, beginning, std::move(commands));
}

// Redis keeps a HyperLogLog as a string with a header of 16 bytes.
bool is_hyperloglog(std::string_view value) {
  return value.size() >= 16 && value.starts_with("HYLL") && (value[4] == 0 || value[4] == 1);
}

volatile std::sig_atomic_t is_told_to_end = 0;

// The first signal only sets `is_told_to_end`. `flags`: as for sigaction.
void defer_signals(unsigned flags) {
  struct sigaction once{};
  once.sa_handler = [](int) { is_told_to_end = 1; };
  once.sa_flags = static_cast<int>(flags | SA_RESETHAND);
  for (const int signal : {SIGINT, SIGTERM}) sigaction(signal, &once, nullptr);
  // Under nohup, a lost terminal must not end the import.
  if (std::signal(SIGHUP, SIG_IGN) != SIG_IGN) sigaction(SIGHUP, &once, nullptr);
}

// Passes on the bytes of a pipe only after the checksum that follows them has been verified.
class CheckedPipe {
 public:
  explicit CheckedPipe(const InputFile& file)
      : reader_{std::bind_front(&InputFile::read, file), std::bind_front(&Spool::append, &block_)} {
  }

  Outcome<std::size_t> read(std::span<char> buffer) {
    if (passed_ == block_.size() && !has_ended_) {
      STARLING_TRY(read_block());
    }
    auto size = block_.read(passed_, buffer);
    passed_ += size.value_or(0);
    return size;
  }

 private:
  Outcome<void> read_block() {
    block_.clear();
    passed_ = 0;
    while (block_.status() && !has_ended_) {
      const auto item = STARLING_TRY(reader_.next());
      if (std::holds_alternative<ExportCheck>(item)) break;
      has_ended_ = std::holds_alternative<ExportEnd>(item);
    }
    return block_.status();
  }

  Spool block_;
  ExportReader reader_;
  std::uint64_t passed_ = 0;  // Of `block_`.
  bool has_ended_ = false;
};

class Importer {
 public:
  struct Totals {
    std::uint64_t written = 0;
    std::uint64_t bytes = 0;  // Of the keys and values written.
    std::uint64_t unchanged = 0;
    std::uint64_t deleted = 0;
    std::uint64_t kept = 0;
    std::uint64_t expired = 0;
    std::uint64_t left_out = 0;  // The node takes no such key or value.
    std::uint64_t hyperloglogs = 0;
    bool has_lists = false;
    bool has_streams = false;
  };

  Importer(const Import& command, TtlForm ttl_form, Client client, Output& output)
      : overwrites_{command.overwrites || command.rewrites},
        rewrites_{command.rewrites},
        deadlines_{ttl_form},
        client_{std::move(client)},
        output_{output} {}

  bool overwrites() const { return overwrites_; }
  // `work` is called regularly while a large key of a batch is compared or written.
  void set_between_parts(std::function<Outcome<void>()> work) { between_parts_ = std::move(work); }

  // Makes all keys so far durable. Call it only between two keys.
  Outcome<void> flush() {
    STARLING_TRY(write_batch());
    return receive_until(0);
  }

  // Counts the writes that are on their way, also after an error. It does not write the batch,
  // whose last key may be incomplete.
  Outcome<void> finish(const Outcome<void>& copied) {
    const auto answered = receive_until(0);
    return copied || refusal_ ? answered : copied;
  }

  const Totals& totals() const { return totals_; }

  // A signal stops it between two keys.
  Outcome<void> copy(ExportReader reader) {
    defer_signals(0);
    for (;;) {
      auto item = reader.next();
      const auto* const part = item ? std::get_if<KeyPart>(&*item) : nullptr;
      if (is_told_to_end != 0 && (part == nullptr || part->is_first)) {
        return failure("it was interrupted", "the same command again");
      }
      if (!item) return std::unexpected(item.error());
      const auto done = std::visit([this](auto& one) { return write(std::move(one)); }, *item);
      if (!done || std::holds_alternative<ExportEnd>(*item)) return done;
    }
  }

  Outcome<void> write(ExportedDatabase database) { return select(database); }
  // A pipe may pause here, and the rest of a key must not wait in a buffer meanwhile.
  Outcome<void> write(ExportCheck) { return flush(); }
  Outcome<void> write(ExportEnd) {
    const auto flushed = flush();
    output_.end_progress();
    return flushed;
  }

  Outcome<void> select(ExportedDatabase database) {
    STARLING_TRY(flush());
    const auto number = std::to_string(database.number);
    database_ = database.number;
    const auto selected = client_.ask({"SELECT", number});
    if (selected) return {};
    return failure("cannot select database " + number + ": " + selected.error().what,
                   "starling status");
  }

  Outcome<void> write(ExportedKey item) {
    if (item.expiry_ms && *item.expiry_ms <= unix_time_ms()) {
      ++totals_.expired;
      return {};
    }
    if (overwrites_)
      return write_string(std::move(item.key), std::move(item.value), item.expiry_ms, true);
    note_if_hyperloglog(item.key, item.value);
    return send_string(std::move(item.key), std::move(item.value), item.expiry_ms, {"NX"});
  }

  Outcome<void> write(const KeyPart& part) {
    if (part.is_first) {
      large_key_ = {.is_expired = part.ttl && *part.ttl <= unix_time_ms()};
      totals_.expired += large_key_.is_expired;
    }
    if (large_key_.is_expired) return {};
    if (overwrites_) return write_part(part, true);
    for (const auto& element : part.elements) {
      if (part.type == &stream_type && !is_entry(element)) continue;
      large_key_.elements += !element.ttl || *element.ttl > unix_time_ms();
    }
    return part.is_first ? send_part(part, unless_it_exists) : extend(part);
  }

  // These two replace the node's key. `may_exist` matters only for the first part.
  Outcome<void> write_part(KeyPart part, bool may_exist) {
    if (part.is_first) is_batching_parts_ = may_exist && !rewrites_;
    if (!is_batching_parts_) return send_next_part(part, part.is_first && may_exist);
    if (part.is_first) {
      STARLING_TRY(add_to_batch(part.key));
    } else if (part.type != batch_.back().wanted.type) {
      return failure("the parts of " + escaped(part.key) + " have different types",
                     "export it again");
    }
    limit_groups(part);
    batch_bytes_ += part.bytes() + part.elements.size() * sizeof(Element);
    deadlines_.add(std::move(part), batch_.back().wanted);
    return batch_.back().wanted.elements.status();
  }

  Outcome<void> write_string(std::string key, std::string value, Deadlines::Time ttl,
                             bool may_exist) {
    note_if_hyperloglog(key, value);
    if (!may_exist || rewrites_) return send_string(std::move(key), std::move(value), ttl);
    STARLING_TRY(add_to_batch(key));
    batch_bytes_ += key.size() + value.size();
    auto& wanted = batch_.back().wanted;
    wanted.key = std::move(key);
    wanted.value = std::move(value);
    wanted.ttl = deadlines_.from_ttl(ttl);
    return {};
  }

  Outcome<void> erase(const std::string& key) {
    if (batch_names_.contains(key)) {
      STARLING_TRY(write_batch());
    }
    return send({"DEL", key}, {key, key.size(), Counts::deletion});
  }

  // Of the selected database. No write may be on its way.
  Outcome<Reply> count_keys() { return client_.ask({"DBSIZE"}); }
  void expect(std::uint64_t keys) { expected_ = " of about " + grouped(keys); }

  void leave_out(std::uint64_t database, const std::string& key, const std::string& why) {
    name_key({"left_out", "left out", totals_.left_out}, database, key, why);
  }

 private:
  struct Remark {
    const char* type;  // For --json.
    const char* label;
    std::uint64_t& count;
  };

  // Names each key once.
  void name_key(Remark remark, std::uint64_t database, const std::string& key,
                const std::string& why) {
    if (!named_.insert(std::hash<std::string>{}(remark.type + key) + database).second) return;
    ++remark.count;
    if (output_.is_json()) {
      Json object{{"type", remark.type}, {"database", database}, {"why", why}};
      put_bytes(object, "key", key);
      output_.line(object.dump());
    } else if (output_.is_plain() || remark.count <= left_out_shown_max) {
      output_.line(remark.label + (" " + escaped(key)) +
                   (database == 0 ? "" : " of database " + std::to_string(database)) + ": " + why);
    }
  }

  void note_if_hyperloglog(const std::string& key, std::string_view value) {
    if (!is_hyperloglog(value)) return;
    name_key({"hyperloglog", "HyperLogLog", totals_.hyperloglogs}, database_, key,
             "copied as a string, but Starling does not support PFADD or PFCOUNT");
  }

  enum class Counts : std::uint8_t { key, bytes, deletion };
  struct Sent {
    std::string key;
    std::size_t bytes = 0;
    Counts counts = Counts::key;  // What a success adds to the totals.
  };
  // The key whose parts are being read.
  struct LargeKey {
    bool is_expired = false;
    std::uint64_t elements = 0;        // Not expired, in its parts so far.
    std::size_t groups = 0;            // Likewise, of a stream.
    bool is_answered = false;          // Its first part.
    bool is_refused = false;           // The same.
    std::optional<Reply> kept_size{};  // The key existed; the node's reply on its size.
  };

  Outcome<void> add_to_batch(const std::string& key) {
    if (batch_.size() >= import_batch_keys_max || batch_bytes_ >= import_batch_bytes_max ||
        batch_names_.contains(key)) {
      STARLING_TRY(write_batch());
    }
    batch_names_.insert(key);
    batch_.emplace_back();
    return {};
  }

  Outcome<void> write_batch() {
    if (batch_.empty()) return {};
    STARLING_TRY(receive_until(0));
    STARLING_TRY(update_keys(client_, batch_, deadlines_, between_parts_));
    for (auto& [wanted, state, bytes] : batch_) {
      if (state == KeyUpdate::State::unchanged) {
        ++totals_.unchanged;
      } else if (state == KeyUpdate::State::patched) {
        ++totals_.written;
        totals_.bytes += bytes;
        note_type(wanted.type);
      } else {
        STARLING_TRY(rewrite(wanted));
      }
    }
    batch_.clear();
    batch_names_.clear();
    batch_bytes_ = 0;
    return {};
  }

  Outcome<void> rewrite(WholeKey& whole) {
    if (whole.type == nullptr)
      return send_string(whole.key, std::move(whole.value), deadlines_.to_ttl(whole.ttl));
    return whole.elements.split({whole.key, whole.type, true, {}, whole.ttl}, [&](KeyPart part) {
      const bool is_first = part.is_first;
      const auto sent = send_next_part(deadlines_.to_ttls(std::move(part)), is_first);
      return sent && !is_first ? between_parts_() : sent;
    });
  }

  Outcome<void> send_string(std::string key, std::string value, Deadlines::Time ttl,
                            std::initializer_list<std::string> options = {}) {
    const auto bytes = key.size() + value.size();
    std::vector<std::string> words{"SET", key, std::move(value)};
    if (ttl)
      words.insert(words.end(),
                   {deadlines_.form == TtlForm::absolute ? "PXAT" : "PX", std::to_string(*ttl)});
    words.insert(words.end(), options);
    return send(words, {std::move(key), bytes});
  }

  // `replaces`: the key is deleted first.
  Outcome<void> send_next_part(const KeyPart& part, bool replaces) {
    if (part.is_first) {
      large_key_.is_answered = large_key_.is_refused = false;
    } else if (!std::exchange(large_key_.is_answered, true)) {
      STARLING_TRY(receive_until(0));
      large_key_.is_refused = !was_last_written_;
    }
    if (large_key_.is_refused) return {};  // Further parts would mix with the old elements.
    return send_part(part, replaces ? delete_it_first : "");
  }

  void note_type(const CollectionType* type) {
    totals_.has_lists |= type == &list_type;
    totals_.has_streams |= type == &stream_type;
  }

  void limit_groups(KeyPart& part) {
    if (part.is_first) large_key_.groups = 0;
    const auto is_surplus = [this](const Element& one) {
      return is_group(one) && ++large_key_.groups > stream_groups_max;
    };
    if (part.type == &stream_type && std::erase_if(part.elements, is_surplus) > 0) {
      leave_out(database_, part.key,
                "all entries were imported, but only " + std::to_string(stream_groups_max) +
                    " of its groups (the maximum)");
    }
  }

  Outcome<void> send_part(KeyPart part, const std::string& beginning) {
    note_type(part.type);
    limit_groups(part);
    return send(command_of(part, deadlines_.form, beginning),
                {part.key, part.bytes(), part.is_first ? Counts::key : Counts::bytes});
  }

  // Writes a further part, unless the key has existed before the first one.
  Outcome<void> extend(const KeyPart& part) {
    if (!std::exchange(large_key_.is_answered, true)) {
      STARLING_TRY(receive_until(0));
      if (!was_last_written_) {
        const auto size =
            STARLING_TRY(client_.ask_all({{std::string{part.type->counts}, part.key}}));
        large_key_.kept_size = size.front();
      }
    }
    const auto& size = large_key_.kept_size;
    if (!size) return send_next_part(part, false);
    if (size->kind == Reply::Kind::integer && std::cmp_less(size->integer, large_key_.elements)) {
      leave_out(database_, part.key,
                "the key already exists with fewer elements than in the file. If an interrupted "
                "import left it incomplete, delete it and import again");
    }
    return {};
  }

  Outcome<void> send(const std::vector<std::string>& words, Sent what) {
    STARLING_TRY(client_.send(words));
    unanswered_bytes_ += what.bytes;
    unanswered_.push_back(std::move(what));
    const bool is_enough =
        unanswered_.size() >= unanswered_keys_max || unanswered_bytes_ >= unanswered_bytes_max;
    // Most writes stay on their way, so that the node works while this program reads its source.
    return is_enough ? receive_until(unanswered_.size() * 7 / 8) : Outcome<void>{};
  }

  // Receives replies until at most `left` are missing. Fails if the node has refused a write, now
  // or earlier.
  Outcome<void> receive_until(std::size_t left) {
    while (unanswered_.size() > left) {
      const auto reply = client_.receive();
      if (!reply) {
        unanswered_.clear();  // No reply will come any more.
        return std::unexpected(reply.error());
      }
      const auto sent = std::move(unanswered_.front());
      unanswered_.pop_front();
      unanswered_bytes_ -= sent.bytes;
      was_last_written_ = reply->kind != Reply::Kind::error && reply->kind != Reply::Kind::nothing;
      if (reply->kind == Reply::Kind::error) {
        if (concerns_this_key(reply->text)) {
          leave_out(
              database_, sent.key,
              failure_of_error(reply->text).what +
                  (sent.counts == Counts::bytes ? "; the node now has only part of this key" : ""));
        } else if (!refusal_) {
          refusal_ = refusal_of(sent.key, reply->text);
        }
      } else if (reply->kind == Reply::Kind::nothing) {
        ++totals_.kept;
      } else if (sent.counts == Counts::deletion) {
        totals_.deleted += static_cast<std::uint64_t>(reply->integer);
      } else {
        totals_.written += sent.counts == Counts::key;
        totals_.bytes += sent.bytes;
      }
    }
    output_.progress(
        plural(totals_.written, "key", "keys") + expected_ + " written, " +
        size_text(totals_.bytes) +
        (totals_.unchanged == 0 ? "" : "; " + grouped(totals_.unchanged) + " unchanged"));
    if (refusal_) return std::unexpected(*refusal_);
    return {};
  }

  // Whether the node would refuse this write again, and may accept all others.
  static bool concerns_this_key(const std::string& error) {
    return error.contains("exceeds maximum allowed size") ||
           error.contains("invalid expire time") ||
           api::from_legacy_text(error).code == api::Reason::unwritable_record ||
           error.contains("NOPERM only the satellite") || error.starts_with("WRONGTYPE") ||
           error.contains("too many results to unpack");
  }

  static Failure refusal_of(const std::string& key, const std::string& error) {
    const auto what = "cannot write " + escaped(key) + ": " + failure_of_error(error).what;
    if (error.contains("NOPERM this satellite"))
      return {what, "the same command on a member; a satellite imports only into local databases"};
    return {what,
            "starling status, then repeat the command, which is safe (add --overwrite when "
            "importing from a server)"};
  }

  const bool overwrites_;
  const bool rewrites_;
  const Deadlines deadlines_;
  Client client_;
  Output& output_;
  std::function<Outcome<void>()> between_parts_ = [] { return Outcome<void>{}; };
  std::deque<KeyUpdate> batch_;  // Keys of the selected database that are not compared yet.
  std::unordered_set<std::string> batch_names_;
  std::size_t batch_bytes_ = 0;
  bool is_batching_parts_ = false;  // The current key is the last one of `batch_`.
  std::deque<Sent> unanswered_;
  std::size_t unanswered_bytes_ = 0;
  std::optional<Failure> refusal_;  // The first one.
  bool was_last_written_ = false;   // By the last reply.
  LargeKey large_key_;
  std::uint64_t database_ = 0;
  std::string expected_;
  std::unordered_set<std::size_t> named_;  // Hashes of the keys that name_key() has got.
  Totals totals_;
};

// Makes the databases of the node hold what those of a server hold.
class Mirror {
 public:
  explicit Mirror(Importer& importer) : importer_{importer} {}

  // Fails at a database that has keys of its own, unless these may be replaced.
  Outcome<void> enter(unsigned database) {
    if (database == database_ || database >= node_databases) return {};
    STARLING_TRY(importer_.select({database}));
    database_ = database;
    if (!written_.try_emplace(database).second) return {};
    const auto keys = STARLING_TRY(importer_.count_keys());
    if (keys.integer == 0 || importer_.overwrites()) return {};
    return failure(
        "database " + std::to_string(database) + " on this node already contains keys",
        "the same command with --overwrite, which replaces existing keys that have the same name");
  }

  Outcome<void> take(SourceKey found) {
    const bool has_database = found.database < node_databases;
    const bool is_known = found.type == "string" || found.part;
    if (found.type != "none" && (!is_known || !has_database)) {
      importer_.leave_out(found.database, found.key,
                          has_database ? "Starling does not support the type " + escaped(found.type)
                                       : "Starling supports only databases 0 to 15");
    }
    if (!has_database) return {};
    STARLING_TRY(enter(found.database));
    auto& written = written_[found.database];
    const auto hash = std::hash<std::string>{}(found.key);
    if (!is_known || found.ttl == Milliseconds{0}) {
      return written.erase(hash) > 0 ? importer_.erase(found.key) : Outcome<void>{};
    }
    const bool may_exist = !written.insert(hash).second || importer_.overwrites();
    if (found.part) return importer_.write_part(*std::move(found.part), may_exist);
    Deadlines::Time ttl;
    if (found.ttl) ttl = static_cast<std::uint64_t>(found.ttl->count());
    return importer_.write_string(std::move(found.key), std::move(found.value), ttl, may_exist);
  }

 private:
  Importer& importer_;
  std::optional<unsigned> database_;
  // By database: hashes of the keys that this import has copied. It deletes no others.
  std::map<unsigned, std::unordered_set<std::size_t>> written_;
};

// Reads the changes until none are left, or until they do not become fewer.
Outcome<void> catch_up(RedisSource& source, const RedisSource::Take& take) {
  for (auto before = SIZE_MAX;;) {
    const auto changed = STARLING_TRY(source.read_changed(take));
    if (changed == 0 || changed >= before) return {};
    before = changed;
  }
}

Outcome<void> follow(RedisSource& source, const RedisSource::Take& take, Importer& importer,
                     Output& output) {
  output.end_progress();
  output.note(
      "all keys copied; now following changes. To finish, stop all writes to the server, then "
      "press Ctrl-C");
  while (is_told_to_end == 0) {
    STARLING_TRY(source.read_changed(take));
    STARLING_TRY(importer.flush());
    output.flush();
    std::this_thread::sleep_for(Milliseconds{100});
  }
  return {};
}

Outcome<void> copy_server(const Import& command, Importer& importer, Context context) {
  auto url = STARLING_TRY(parse_redis_url(command.file));
  auto source =
      STARLING_TRY(RedisSource::connect(url, command.certificate_file, context.access.timeout));
  importer.expect(source.keys());
  importer.set_between_parts([&] { return source.hear_messages(); });
  Mirror mirror{importer};
  for (const auto database : source.databases()) {
    STARLING_TRY(mirror.enter(database));
  }
  const RedisSource::Take take = std::bind_front(&Mirror::take, &mirror);
  const RedisSource::Take import_until_signal = [&](SourceKey found) -> Outcome<void> {
    if (is_told_to_end == 0 || (found.part && !found.part->is_first)) return take(std::move(found));
    return failure("it was interrupted", "the same command with --overwrite");
  };
  defer_signals(SA_RESTART);
  STARLING_TRY(source.read_all(import_until_signal));
  STARLING_TRY(importer.flush());
  if (command.follows) {
    STARLING_TRY(follow(source, take, importer, context.output));
  }
  STARLING_TRY(catch_up(source, command.follows ? take : import_until_signal));
  STARLING_TRY(importer.flush());
  context.output.end_progress();
  if (!command.follows)
    context.output.note(
        "later writes to the server are not imported; use --follow to keep importing them");
  return {};
}

// Reads a regular file to its end.
Outcome<void> check_file(const InputFile& file, Output& output) {
  std::uint64_t offset = 0;
  ExportReader reader{[&](std::span<char> buffer) {
    auto size = file.read_at(offset, buffer);
    offset += size.value_or(0);
    return size;
  }};
  for (;;) {
    const auto item = reader.next();
    if (!item) return failure(item.error().what + "; nothing was written", item.error().remedy);
    if (std::holds_alternative<ExportEnd>(*item)) return {};
    if (std::holds_alternative<ExportCheck>(*item)) output.progress(size_text(offset) + " checked");
  }
}

Outcome<void> copy_export(const InputFile& file, Importer& importer, Output& output) {
  if (!file.is_regular()) {
    CheckedPipe checked{file};
    return importer.copy(ExportReader{std::bind_front(&CheckedPipe::read, &checked)});
  }
  STARLING_TRY(check_file(file, output));
  return importer.copy(ExportReader{std::bind_front(&InputFile::read, file)});
}

std::string json_of(const Importer::Totals& totals, bool is_complete) {
  return api::dump({{"type", "import"},
                    {"complete", is_complete},
                    {"written", totals.written},
                    {"bytes", totals.bytes},
                    {"unchanged", totals.unchanged},
                    {"kept", totals.kept},
                    {"expired", totals.expired},
                    {"left_out", totals.left_out},
                    {"hyperloglogs", totals.hyperloglogs},
                    {"deleted", totals.deleted}});
}

std::string text_of(const Importer::Totals& totals) {
  auto text =
      plural(totals.written, "key", "keys") + " written durably, " + size_text(totals.bytes);
  if (totals.unchanged > 0) text += "; " + grouped(totals.unchanged) + " unchanged";
  if (totals.kept > 0) {
    text += "; " + plural(totals.kept, "existing key", "existing keys") + " not overwritten";
  }
  if (totals.deleted > 0)
    text += "; " + grouped(totals.deleted) + " deleted again to match the server";
  if (totals.expired > 0) text += "; " + grouped(totals.expired) + " skipped (expired)";
  if (totals.left_out > 0) text += "; " + grouped(totals.left_out) + " left out (see above)";
  if (totals.hyperloglogs > 0)
    text += "; " + plural(totals.hyperloglogs, "HyperLogLog", "HyperLogLogs") +
            " that Starling cannot use (see above)";
  if (std::max(totals.left_out, totals.hyperloglogs) > left_out_shown_max)
    text += " (use --plain or --json to list all)";
  return text;
}

Outcome<Exit> run(const Import& command, Context context) {
  auto& output = context.output;
  const bool is_server = is_redis_url(command.file);
  const auto file = STARLING_TRY(is_server ? Outcome<InputFile>{} : InputFile::open(command.file));
  auto client = STARLING_TRY(Client::connect(context.access));
  STARLING_TRY(client.ask({"STARLING", "ACK", "durable"}));
  const auto status = call<api::Status>(client, {"STARLING", "STATUS"});
  // What a satellite imports stays on that host, so the advice about replication does not apply.
  const bool is_replicated = !status || !status->satellite;
  // The clock of a server may differ from that of the node.
  Importer importer{command, is_server ? TtlForm::relative : TtlForm::absolute, std::move(client),
                    output};
  const auto done = importer.finish(is_server ? copy_server(command, importer, context)
                                              : copy_export(file, importer, output));
  output.line(output.is_json() ? json_of(importer.totals(), done.has_value())
                               : text_of(importer.totals()));
  output.flush();
  if (done && is_replicated && command.overwrites && !command.rewrites)
    output.note(
        "only differences were written. Skipped keys and elements do not override writes that this "
        "node has not received yet; --rewrite writes everything");
  if (is_replicated && importer.totals().has_lists)
    output.note(
        "if you use lists as job queues, set [queues] allow_pops on the one host that runs the "
        "workers");
  if (importer.totals().has_streams)
    output.note(
        "stream entries were given new ids. Consumer groups now belong to this host and resume at "
        "their oldest pending entry");
  if (!done) {
    const auto name = is_server             ? "the server's keys"
                      : command.file == "-" ? "standard input"
                                            : escaped(command.file);
    return failure(fmt::format("import of {} stopped: {}", name, done.error().what),
                   done.error().remedy);
  }
  const auto comparison = is_server || (file.is_regular() && command.file != "-")
                              ? outside_diff_command(command.file, command.certificate_file)
                              : "… | starling diff -";
  output.next(is_replicated ? comparison + "        starling check --within 30s" : comparison);
  return importer.totals().left_out == 0 ? Exit::yes : Exit::no;
}

}

Command declare_import() {
  Command command{"import", "Load keys from an export file or a running Redis server", R"(
  starling kv import redis://10.0.0.9:6379      # includes keys that change during the import
  starling kv import redis://10.0.0.9 --follow  # keeps copying changes until Ctrl-C
  starling kv import keys.resp
  starling kv import keys.resp --overwrite      # also updates existing keys
  ssh edge-a starling kv export - | starling kv import -

Existing keys keep their values, so you can safely repeat an interrupted import. Keys with more
than 500 elements are written in parts, and a second import reports any that are incomplete.
Expired keys are skipped. When the command ends, every key that it reports as written is on the
node's disk.

A damaged file is rejected before anything is written. From a pipe, only complete keys with a
valid checksum are written.

--overwrite and --follow write only the keys, elements and TTLs that differ on this node, and
remove extra elements. Anything they skip can still be changed by a write that has not reached
this node yet. --rewrite overrides such writes, but sends all the data to every host again.

Importing from a server requires empty databases or --overwrite, and gives stream entries new
ids. Set REDISCLI_AUTH to the server's password, and use rediss:// for TLS.

Exits with 1 and lists the keys if any were left out, such as those too large for the node.
)"};
  auto& options = command.runs<Import>(run);
  command.add("SOURCE", options.file,
              "A file, - for standard input, or redis://[USER@]HOST[:PORT][/DATABASE]");
  command.add("--overwrite", options.overwrites, "Update existing keys where they differ");
  command.add("--rewrite", options.rewrites, "Overwrite whole keys, even if they are identical");
  command.add("--follow", options.follows, "Keep importing changes from the server");
  command.add("--source-cacert FILE", options.certificate_file,
              "Certificates to trust for rediss://");
  command.prepare = [&options](Invocation& invocation) -> Outcome<void> {
    if (options.follows && !is_redis_url(options.file))
      return failure("import: only a server can be followed", "starling kv import FILE");
    if (!invocation.access.database) return {};
    return failure("import takes no --db, because each key keeps its original database",
                   "starling kv import FILE");
  };
  return command;
}

}
