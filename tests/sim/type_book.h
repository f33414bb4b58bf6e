#pragma once
// All commands on hashes, sets, sorted sets and counters, and the laws of src/types/README.md.
// Write number i of a key writes or adds 2^i, so each value tells which writes count.
//
// In the end a host must read what one Redis server would hold that had run the commands in the
// order of their stamps, with each increment behind the replacements that had not seen it.
// A key is judged strictly first, and then with one more exemption each time. A violation belongs
// to the exemption with which it disappears.

#include <bitset>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "sim/checkers.h"
#include "sim/history.h"
#include "sim/plan.h"
#include "types/element.h"

namespace starling::sim {

// The keys of this book, with their elements. The other books know only their single records.
inline constexpr core::BytesView typed_prefix = "typed-";
bool is_typed(core::BytesView key);
Contents without_typed_keys(Contents contents);

using Writes = std::uint64_t;  // A set of the writes of one key: the sum of their amounts.
inline constexpr std::size_t writes_of_key_max = 48;  // A score holds their sum exactly.

// The key itself if `type` is string, else one of its elements.
struct Item {
  types::Type type = types::Type::string;
  core::Bytes name{};

  friend auto operator<=>(const Item&, const Item&) = default;
};

struct Command {
  // `put` and `erase` of the string are SET and DEL: they replace a key of any type.
  enum class Act { put, add, erase, expire };

  core::Bytes key;  // Encoded.
  Act act;
  Item item{};
  Writes amount = 0;  // Of `put` and `add`.
};

// What a host reads of a key.
struct KeyView {
  types::Type type = types::Type::none;
  std::map<core::Bytes, Writes> values{};  // By name; zero for a member of a set.

  Writes all() const;
  friend bool operator==(const KeyView&, const KeyView&) = default;
};

class TypeBook {
 public:
  // ---- clients: each host has one call at a time ------------------------------------------------
  void begin(std::size_t host, const std::vector<Command>& commands);
  // The body has run; it may run again. For each command what its item or key had read as; none:
  // the command did nothing.
  void ran(std::size_t host, std::span<const std::optional<Writes>> read);
  void acknowledged(std::size_t host, node::Ack level);
  void refused(std::size_t host);
  void on_read(std::size_t host, const core::Bytes& key, const KeyView& view);

  // ---- hosts ------------------------------------------------------------------------------------
  void on_start(std::size_t host, const Contents& contents);
  // The host may take these records, and replace them before it stores them.
  void on_received(std::size_t host, std::span<const ports::KeyedRecord> records);
  // `batch` is the number that store::Disk gives it. `now`: by the clock of the host.
  void on_batch(std::size_t host, std::uint64_t batch, const ports::Batch& changes, core::Hlc now);
  // The host has put this record on its rescue list.
  void on_set_aside(std::size_t host, const core::Bytes& place, const core::Record& record);
  void on_synced(std::size_t host, std::uint64_t batches);
  void on_down(std::size_t host, std::uint64_t batches_left);
  // The host loses all that it has stored so far.
  void on_disk_lost(std::size_t host);
  // Commands with these stamps were made outside the cluster: what they removed may be there.
  void excuse_removals(const std::function<bool(const core::Stamp&)>& is_outside);

  // ---- the end ----------------------------------------------------------------------------------
  std::vector<core::Bytes> keys() const;
  // Laws 1 to 4. `view`: of one host at `now_ms`, after all hosts have become equal.
  Violations check(const core::Bytes& key, const KeyView& view, std::uint64_t now_ms) const;
  // Law 5: deletes of keys and second types. ConflictBook checks writes of one element.
  Violations check_journals(const core::Bytes& key, const KeyView& view,
                            std::uint64_t now_ms) const;
  const Violations& violations() const { return violations_; }

  std::uint64_t commands_run() const;
  // Elements that lost to a SET or DEL of their key.
  std::uint64_t journaled_by_deletes() const { return by_deletes_.size(); }

 private:
  using Hosts = std::bitset<plan_hosts_max + 8>;  // With spares.
  static Hosts host_bit(std::size_t host) { return Hosts{}.set(host); }

  struct Entry : Command {
    std::size_t host = 0;
    core::Bytes place{};  // The key of its record; of its element, for an increment.
    bool has_run = false;
    bool is_durable = false;             // Its client was told so.
    bool has_met_batch = false;          // Its host has stored its record, or one that beats it.
    bool is_set_aside = false;           // On a rescue list.
    std::optional<core::Stamp> stamp{};  // Of an increment: that of its share.
    Writes read = 0;                     // What it has replaced.
    Writes held = 0;                     // Writes that its host had stored by then.
    Writes heard_of = 0;                 // Or received.
    Hosts stored_by{};
    Hosts kept_by{};  // Durably.
    Hosts lost_by{};  // With a disk.
    bool is_outside = false;
    core::Stamp made{};         // Of an increment: its own stamp.
    core::RecordHead newest{};  // Of the records that contain it.
  };
  struct Key {
    std::deque<Entry> entries;
    std::map<std::size_t, Writes> stored;  // By host.
    std::map<std::size_t, Writes> received;
    std::map<std::size_t, core::RecordHead> bases;
    std::optional<core::RecordHead> newest_base;
    Hosts newest_base_on{};
    bool is_newest_base_outside = false;
    std::set<core::RecordHead> bases_set_aside;
    std::set<core::RecordHead> all_bases;
    core::Hlc seen_expired;  // Some host has held a TTL that ends everything up to here.
    std::set<core::Bytes> expiring_fields;
  };
  class Judge;

  static Violations apply(const Key& key, std::uint64_t now_ms,
                          const std::function<Violations(const Judge&)>& laws);
  Violations check_values(const core::Bytes& key, const KeyView& view, const Judge& judge) const;
  Violations check_losers(const core::Bytes& key, const KeyView& view, const Judge& judge) const;

  void on_record(std::size_t host, std::uint64_t batch, const ports::RecordChange& change);
  void on_base(std::size_t host, Key& key, const core::RecordHead& base);
  void on_conflict(const ports::Conflict& conflict);
  void note_ttl(std::size_t host, Key& key, const core::RecordHead& base);
  static std::string text_of(const Entry& write);
  static bool is_in(const Entry& entry, core::BytesView place, const core::Record& record);

  std::map<core::Bytes, Key, std::less<>> keys_;
  std::map<std::size_t, std::vector<Entry*>> calls_;  // By host.
  std::map<std::size_t, std::deque<std::pair<std::uint64_t, Entry*>>> unsynced_;
  std::map<std::size_t, core::Hlc> clocks_;
  using Loser = std::pair<core::Bytes, core::Stamp>;
  std::set<Loser> journaled_;
  std::set<Loser> by_deletes_;
  std::set<Loser> false_ones_;
  Violations violations_;
};

}
