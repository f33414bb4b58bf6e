#include "tools/starling/commands/outside_diff.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <filesystem>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>

#include "tools/starling/client/dataset.h"
#include "tools/starling/client/element_reader.h"
#include "tools/starling/client/redis_source.h"
#include "tools/starling/format/diff_printer.h"

namespace starling::cli {
namespace {

// A server may hold the values of a batch in memory.
constexpr std::size_t batch_keys_max = 256;
constexpr std::size_t batch_name_bytes_max = 16 << 10;
// So both sides and this program work at the same time.
constexpr std::size_t batches_in_flight_max = 4;
constexpr int looks_max = 5;
// Ten rounds of `import --follow`.
constexpr std::chrono::seconds look_pause{1};
// An import prolongs a TTL by the time for which the key is on its way.
constexpr Milliseconds ttl_tolerance_default{5'000};

struct NamedDataset {
  std::string name;
  std::unique_ptr<Dataset> keys;

  std::unexpected<Failure> failed(const Failure& why) const {
    return failure(escaped(name) + " could not be compared: " + why.what, why.remedy);
  }
};

class OutsideComparison {
 public:
  OutsideComparison(const Diff& command, NamedDataset& node, NamedDataset& other,
                    DiffPrinter& printer)
      : command_{command}, node_{node}, other_{other}, printer_{printer} {}

  DiffEnd run(const KeyFilter& filter) {
    auto listing = std::async([&] { return list(other_, filter); });
    auto done = list(node_, filter);
    if (auto listed = listing.get(); !listed) done = listed;
    for (; done && has_pending_; ++look_) {
      if (look_ > 1) std::this_thread::sleep_for(look_pause);
      done = look_at_pending();
    }
    if (!done) end_.failure = done.error();
    if (changing_ > 0) {
      end_.notes.push_back(fmt::format("{} of these kept changing and differed in all {} passes",
                                       grouped(changing_), looks_max));
    }
    end_.figures = {{"keys_compared", compared_}, {"keys_changing", changing_}};
    end_.cost = plural(compared_, "key", "keys") + " compared";
    return end_;
  }

 private:
  Outcome<void> list(NamedDataset& side, const KeyFilter& filter) {
    std::uint64_t listed = 0;
    const auto done = side.keys->list(filter, [&](const ListedKey& key) {
      const std::lock_guard lock{listing_};
      if (++listed % 10'000 == 0)
        printer_.progress(grouped(listed) + " keys listed on " + escaped(side.name));
      add_pending(key, 0);
      return pending_->status();
    });
    if (!done) return side.failed(done.error());
    const std::lock_guard lock{listing_};
    expected_ = std::max(expected_, listed);
    return {};
  }

  // `fingerprint`: of the last look at the key; 0: none.
  void add_pending(const ListedKey& key, std::uint64_t fingerprint) {
    pending_->add({static_cast<char>(key.database) + key.name, packed(fingerprint) + key.location});
    has_pending_ = true;
  }

  // Some keys of one database, while another thread compares them.
  struct Batch {
    std::vector<ListedKey> keys;
    std::vector<std::uint64_t> fingerprints;
    std::future<Outcome<std::vector<KeyVerdict>>> verdicts;  // Last: its destructor waits.
  };

  void begin_batch(Sorter& rows, Batch& batch) const {
    auto& keys = batch.keys;
    const char database = rows.front()->front();
    for (std::size_t bytes = 0; keys.size() < batch_keys_max && bytes < batch_name_bytes_max;) {
      if (rows.front() == nullptr || rows.front()->front() != database) break;
      const auto [name, value] = rows.pop();
      bytes += name.size();
      keys.push_back({static_cast<unsigned>(database), name.substr(1), value.substr(packed_bytes)});
      batch.fingerprints.push_back(unpacked(value));
    }
    batch.verdicts = std::async([this, &keys] { return compare(keys); });
  }

  Outcome<void> look_at_pending() {
    const auto rows = std::exchange(pending_, std::make_unique<Sorter>());
    has_pending_ = false;
    rows->sort();
    std::deque<Batch> batches;
    for (std::uint64_t seen = 0;; batches.pop_front()) {
      while (batches.size() < batches_in_flight_max && rows->front() != nullptr)
        begin_batch(*rows, batches.emplace_back());
      if (batches.empty()) return rows->status();
      auto& [keys, fingerprints, awaited] = batches.front();
      auto verdicts = STARLING_TRY(awaited.get());
      for (std::size_t at = 0; at < keys.size(); ++at)
        handle_verdict(keys[at], verdicts[at], fingerprints[at]);
      seen += keys.size();
      compared_ = std::max(compared_, seen);
      printer_.progress(grouped(seen) + (look_ > 1 ? " differing keys rechecked"
                                                   : " of about " + grouped(expected_) + " keys"));
    }
  }

  Outcome<std::vector<KeyVerdict>> compare(const std::vector<ListedKey>& keys) const {
    KeyBatch a{keys.size()};
    KeyBatch b{keys.size()};
    if (auto done = other_.keys->read(keys, b); !done) return other_.failed(done.error());
    if (auto done = node_.keys->read(keys, a); !done) return node_.failed(done.error());
    const auto tolerance = command_.ttl_tolerance.value_or(ttl_tolerance_default);
    return compare_batches(a, b,
                           {.now_ms = unix_time_ms(),
                            .ttl_tolerance_ms = static_cast<std::uint64_t>(tolerance.count()),
                            .has_values = command_.has_values});
  }

  void handle_verdict(const ListedKey& key, KeyVerdict& verdict, std::uint64_t fingerprint_before) {
    auto& difference = verdict.difference;
    if (!difference && !verdict.is_torn) {
      end_.in_flight += look_ > 1 || verdict.is_expiring;
      return;
    }
    const bool is_steady = difference && verdict.fingerprint == fingerprint_before;
    if (!is_steady && look_ < looks_max) return add_pending(key, verdict.fingerprint);
    if (!difference) {
      end_.failure = Failure{escaped(key.name) + " changes faster than it can be compared",
                             "the same command with --exclude " + shell_word(key.name)};
      return;
    }
    changing_ += !is_steady;
    difference->database = key.database;
    difference->key = key.name;
    printer_.add(*std::move(difference));
  }

  const Diff& command_;
  NamedDataset& node_;
  NamedDataset& other_;
  std::mutex listing_;  // For all that follows, while both sides are listed.
  DiffPrinter& printer_;
  std::unique_ptr<Sorter> pending_ = std::make_unique<Sorter>();  // The keys for the next look.
  bool has_pending_ = false;
  int look_ = 1;
  std::uint64_t expected_ = 0;
  std::uint64_t compared_ = 0;
  std::uint64_t changing_ = 0;
  DiffEnd end_;
};

// Narrows the filter to the database of the URL.
Outcome<NamedDataset> open_redis_side(const Diff& command, KeyFilter& filter,
                                      Milliseconds timeout) {
  const auto url = STARLING_TRY(parse_redis_url(command.sides.back()));
  if (const auto database = url.database) {
    if (*database >= node_databases || filter.database.value_or(*database) != *database) {
      return failure("diff can only compare databases that have the same number, from 0 to 15",
                     "starling diff redis://HOST:PORT --db N");
    }
    filter.database = database;
  }
  const auto connect = std::bind_front(log_in, url, command.certificate_file, timeout);
  auto client = STARLING_TRY(connect());
  STARLING_TRY(check_has_all_keys(client));
  return NamedDataset{url.to_text(), make_server_dataset(connect, TtlForm::relative)};
}

Outcome<NamedDataset> open_path_side(const std::string& path, BackupDaemon& daemon,
                                     Context context) {
  if (std::error_code error; !std::filesystem::is_directory(path, error)) {
    const auto file = STARLING_TRY(InputFile::open(path));
    return NamedDataset{path == "-" ? "stdin" : path, make_file_dataset(file)};
  }
  context.output.progress("opening the backup");
  const auto socket = STARLING_TRY(daemon.start(path));
  const Access access{{.socket = socket, .host = {}}, "", "", {}, context.access.timeout};
  auto client = STARLING_TRY(Client::connect(access));
  for (;; std::this_thread::sleep_for(Milliseconds{20})) {
    const auto state = STARLING_TRY(client.ask({"INFO", "persistence"}));
    if (!state.text.contains("\nloading:1")) break;
  }
  return NamedDataset{
      path, make_server_dataset(std::bind_front(Client::connect, access), TtlForm::absolute)};
}

}

bool has_outside_side(const Diff& command, const Roster& roster) {
  return std::ranges::any_of(command.sides, [&](const std::string& side) {
    std::error_code error;
    return roster.find(side) == nullptr &&
           (side == "-" || side.contains('/') || std::filesystem::exists(side, error));
  });
}

Outcome<Exit> run_outside_diff(const Diff& command, const Roster& roster, Context context) {
  if (roster.self() == nullptr) return failure("the node is not ready yet", "starling status");
  if (command.sides.size() > 1) {
    return failure(
        "a server, file or backup can only be compared with the connected node, so it must be the "
        "only argument",
        "starling --addr NODE diff URL_OR_PATH");
  }
  const auto& side = command.sides.back();
  const bool is_server = is_redis_url(side);
  KeyFilter filter{context.access.database, command.prefixes, command.excluded};
  BackupDaemon daemon;
  auto other = STARLING_TRY(is_server ? open_redis_side(command, filter, context.access.timeout)
                                      : open_path_side(side, daemon, context));
  const auto ttl_form = is_server ? TtlForm::relative : TtlForm::absolute;
  NamedDataset node{
      roster.self()->name,
      make_server_dataset(std::bind_front(Client::connect, context.access), ttl_form)};

  auto advice = outside_diff_command(side, command.certificate_file);
  if (const auto tolerance = command.ttl_tolerance) {
    advice += " --ttl-tolerance " + std::to_string(tolerance->count()) + "ms";
  }
  DiffPrinter printer{{.names = {node.name, other.name},
                       .command = side == "-" ? "" : advice,
                       .filter = filter,
                       .is_stat = command.is_stat,
                       .has_values = command.has_values,
                       .keys_max = command.keys_max},
                      context.output};
  return printer.finish(OutsideComparison{command, node, other, printer}.run(filter));
}

std::string outside_diff_command(const std::string& side, const std::string& certificate_file) {
  if (!is_redis_url(side))
    return "starling diff " + shell_word(side.contains('/') ? side : "./" + side);
  const auto url = parse_redis_url(side).value_or(RedisUrl{});
  auto text = url.to_text();
  // redis-cli takes a single word before the @ for a password.
  if (!url.user.empty()) text.insert(text.find("//") + 2, "USER@");
  auto line = "starling diff " + shell_word(text);
  if (certificate_file != system_certificates)
    line += " --source-cacert " + shell_word(certificate_file);
  return url.password.empty() ? line : "REDISCLI_AUTH=PASSWORD " + line;
}

}
