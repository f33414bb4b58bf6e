#pragma once
// All commands on hashes, sets, sorted sets and counters, and the laws of src/crdt/README.md.
// Write number i of a key writes or adds 2^i, so each value tells which writes count.
//
// In the end a host must read what one Redis server would hold that had run the commands in the
// order of their stamps, with each increment behind the replacements that had not seen it.
// TTLs are judged from the commands and from what their hosts read, never from generations.
// A key is judged strictly first, and then with one more exemption each time. A violation belongs
// to the exemption with which it disappears.

#include <bitset>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "crdt/element.h"
#include "sim/checkers.h"
#include "sim/history.h"
#include "sim/plan.h"
#include "support/writes.h"

namespace starling::sim {

// The keys of this book, with their elements. The other books know only their single records.
inline constexpr core::BytesView typed_prefix = "typed-";
bool is_typed(core::BytesView key);
Contents without_typed_keys(Contents contents);

using Writes = std::uint64_t;  // A set of the writes of one key: the sum of their amounts.
// The increments that a tally has added up.
Writes writes_in(const crdt::Tally& tally);
inline constexpr std::size_t writes_of_key_max = 48;  // A score holds their sum exactly.

// The key itself if `type` is string, else one of its elements.
struct Item {
  crdt::Type type = crdt::Type::string;
  core::Bytes name{};

  friend auto operator<=>(const Item&, const Item&) = default;
};

struct Command {
  // `put` and `erase` of the string are SET and DEL: they replace a key of any type.
  enum class Act { put, add, erase, expire };

  core::Bytes key;  // Encoded.
  Act act;
  Item item{};
  Writes amount = 0;   // Of `put` and `add`.
  bool stays = false;  // Each replacement of the key writes this member, and nothing removes it.
  std::size_t digits = 1;  // Leading zeros pad the value of a field to this length.
};

inline constexpr std::uint64_t no_end = ~std::uint64_t{0};

// What a host reads of a key.
struct KeyView {
  crdt::Type type = crdt::Type::none;
  std::map<core::Bytes, Writes> values{};  // By name; zero for a member of a set.
  std::uint64_t end_ms = no_end;
  std::map<core::Bytes, std::uint64_t> field_ends{};  // Of the fields that have a TTL.

  std::uint64_t end_of(const core::Bytes& field) const;
  std::string text() const;
  Writes all() const;
  friend bool operator==(const KeyView&, const KeyView&) = default;
};

// What a command has found and done.
struct CommandResult {
  bool has_run = false;
  std::uint64_t now_ms = 0;
  std::uint64_t end_ms = no_end;  // The TTL that `expire` or `put` gave.
  KeyView before{};
  KeyView after{};
};
// What one Redis server reads after the command.
KeyView view_after(const Command& command, const CommandResult& result);

class TypeBook {
 public:
  // No id or disk will change. Then each read is judged whose host has all commands.
  void expect_no_accidents() { has_accidents_ = false; }
  // Nothing will be purged before the hosts agree. Exemptions that need a purge are not tried.
  void expect_long_window() { is_within_window_ = true; }
  // The exemptions that the run allows are tried first. The others only help to explain a failure.
  void prefer(std::function<bool(Exemption)> is_allowed) { is_allowed_ = std::move(is_allowed); }

  // ---- clients: each host has one call at a time ------------------------------------------------
  void begin(std::size_t host, const std::vector<Command>& commands);
  // The body has run; it may run again.
  void ran(std::size_t host, std::span<const CommandResult> results);
  // The body has run, but that run is dropped.
  void dropped(std::size_t host);
  // Whether the last dropped run changed the TTL of a value that had not reached the host.
  bool was_missing_value(std::size_t host) const { return missing_value_[host]; }
  void acknowledged(std::size_t host, node::Ack level);
  void refused(std::size_t host);
  void on_read(std::size_t host, const core::Bytes& key, const KeyView& view, std::uint64_t now_ms);

  // ---- hosts ------------------------------------------------------------------------------------
  void on_start(std::size_t host, const Contents& contents);
  // The host may take these records, and replace them before it stores them.
  void on_received(std::size_t host, std::span<const ports::KeyedRecord> records);
  // `batch` is the number that store::Disk gives it. `now`: the node time of the host.
  void on_batch(std::size_t host, std::uint64_t batch, const ports::Batch& changes, core::Hlc now);
  // The host has put this record on its rescue list.
  void on_set_aside(std::size_t host, const core::Bytes& record_key, const core::Record& record);
  void on_synced(std::size_t host, std::uint64_t batches);
  void on_down(std::size_t host, std::uint64_t batches_left);
  // The host does not hold this record until it stores a good copy.
  void on_rot(std::size_t host, core::BytesView record_key, const core::Record& record);
  void set_behind(std::size_t host, bool is_behind) { behind_[host] = is_behind; }
  // The host loses all that it has stored so far.
  void on_disk_lost(std::size_t host);
  // The members have removed this id as absent, or it has left.
  void on_late_writer(core::NodeId id) { late_writers_.insert(id); }
  // The host has taken a new id after its removal as absent.
  void on_return(std::size_t host) { returned_.set(host); }
  // The host is gone for good, with its copies of other hosts' commands. Its own must survive.
  void on_discarded(std::size_t host);
  // Commands with these stamps were made outside the cluster: what they removed may be there.
  void excuse_removals(const std::function<bool(const core::Stamp&)>& is_outside);

  // The same for commands of an id that was removed as absent, if it may not have sent them.
  void note_unsent(const std::function<bool(const core::Stamp&)>& is_unsent);

  // ---- the end ----------------------------------------------------------------------------------
  std::vector<core::Bytes> keys() const;
  // All hosts hold the same, and no command follows.
  void on_all_equal() { are_all_equal_ = true; }
  // The last time at which the key was changed, or one of its TTLs ends.
  std::uint64_t last_event_ms(const core::Bytes& key) const;
  // Values and TTLs. `view`: of one host at `now_ms`, after all hosts have become equal.
  Violations check(const core::Bytes& key, const KeyView& view, std::uint64_t now_ms) const;
  // Deletes of keys, second types and late writes. ConflictBook checks writes of one element.
  Violations check_journals(const core::Bytes& key, const KeyView& view,
                            std::uint64_t now_ms) const;
  const Violations& violations() const { return violations_; }

  // A host has added to the key of this record while it was outside or behind.
  bool has_stray_write(core::BytesView record_key) const;
  // The commands of the key, one in each line.
  std::string story_of(const core::Bytes& key) const;

  std::uint64_t commands_run() const;
  std::uint64_t reads_judged() const { return reads_judged_; }
  // Elements that lost to a SET or DEL of their key.
  std::uint64_t journaled_by_deletes() const { return by_deletes_.size(); }

 private:
  using Hosts = std::bitset<plan_hosts_max + 8>;  // With spares.
  static Hosts host_bit(std::size_t host) { return Hosts{}.set(host); }

  // A record that a call has written.
  struct Piece {
    core::Bytes record_key;
    core::Record record;
    std::map<std::size_t, std::uint64_t> batches{};  // In which hosts got it or a successor.
  };
  struct Entry : Command, CommandResult {
    std::size_t number = 0;  // Among the entries of its key.
    std::uint64_t call = 0;
    std::size_t host = 0;
    core::Bytes record_key{};            // The key of its record; of its element, for an increment.
    bool is_durable = false;             // Its client was told so.
    bool has_met_batch = false;          // Its host has stored its record, or one that beats it.
    bool is_set_aside = false;           // On a rescue list.
    std::optional<core::Stamp> stamp{};  // Of an increment: that of its share.
    Writes read = 0;                     // What it has replaced.
    Writes visible = 0;                  // The writes that its host certainly read in the key.
    Writes maybe_visible = 0;            // A member of a set does not tell which write it is.
    core::Stamp known{};                 // What its host had stored under its key.
    Writes held = 0;                     // Writes that its host had stored by then.
    Writes heard_of = 0;                 // Or received.
    Hosts stored_by{};
    Hosts kept_by{};  // Durably.
    Hosts lost_by{};  // With a disk.
    bool is_outside = false;
    bool is_behind = false;     // Its host was.
    bool is_returning = false;  // Its host was behind after a removal as absent.
    core::Stamp made{};         // Of an increment or a TTL: its own stamp.
    bool is_removed = false;    // From some store.
    // By a current host other than its own.
    bool is_removed_elsewhere = false;
    bool is_journaled = false;
    bool is_unsent = false;      // See note_unsent().
    bool is_stubbed = false;     // Some host has stored its element without the value.
    bool is_voided = false;      // Some host has stored a tombstone with its stamp.
    bool is_ttl_listed = false;  // The copy of its TTL is listed as unsent.
    core::Stamp outlived{};  // A later element that a host had removed when this one first came.
    std::vector<const Piece*> ttl_pieces{};  // Of `expire`.
    Hosts received_by{};
    // The numbers of the `expire` commands that its host had wholly stored; or partly received.
    std::set<std::size_t> ttls_held{};
    std::set<std::size_t> ttls_heard_of{};

    // It adds to a key that the members may have purged.
    bool is_stray() const { return amount != 0 && maybe_visible != 0 && (is_outside || is_behind); }
    bool is_replacement() const { return act == Act::put || act == Act::erase; }
    bool replaces_key() const { return is_replacement() && item == Item{}; }
  };
  struct Key {
    std::deque<Entry> entries;
    std::list<Piece> pieces;
    std::map<std::size_t, Writes> stored;  // By host.
    std::map<std::size_t, Writes> received;
    std::map<std::size_t, std::map<core::Bytes, core::Stamp>> stamps;   // By host and record key.
    std::map<std::size_t, std::map<core::Bytes, core::Stamp>> removed;  // Likewise: the newest.
    std::map<std::size_t, std::set<core::Bytes>> staying;  // Such members that a host has had.
    // The last read on a host that had all commands, and its time.
    std::optional<std::pair<KeyView, std::uint64_t>> whole_view;

    // The records by which hosts have withdrawn hidden writes.
    std::vector<ports::KeyedRecord> withdrawals;

    bool is_corrupt = false;  // Some record of it was, on some host.

    bool has_two_types() const;
  };
  class Ttls;
  class Judge;

  // ---- type_laws.cc
  Violations apply(const Key& key, std::uint64_t now_ms,
                   const std::function<Violations(const Judge&)>& laws) const;
  void check_effect(const Key& key, const Entry& command);
  void check_unchanged(const Key& key, const KeyView& view, std::uint64_t now_ms);
  Violations check_values(const core::Bytes& key, const KeyView& view, const Judge& judge) const;
  Violations check_losers(const core::Bytes& key, const KeyView& view, const Judge& judge) const;

  void on_record(std::size_t host, std::uint64_t batch, const testing::Write& change);
  void note_listed_ttl(const core::Bytes& record_key, const core::RecordHead& head);
  bool note_dropped_value(Key& key, const testing::Write& change);
  void on_own_record(Entry& entry, const Piece& piece);
  void on_conflict(const ports::Kept& conflict);
  void note_if_withdrawn(const ports::Kept& conflict, const ports::Batch& changes);
  void check_staying(std::size_t host, Key& key);
  void note_knowledge(Key& key, Entry& command);
  bool has_all_commands(std::size_t host, const Key& key) const;
  static std::string text_of(const Entry& write);
  static bool is_in(const Entry& entry, core::BytesView record_key, const core::Record& record);

  std::map<core::Bytes, Key, std::less<>> keys_;
  std::map<std::size_t, std::vector<Entry*>> calls_;  // By host.
  std::map<std::size_t, std::deque<std::pair<std::uint64_t, Entry*>>> unsynced_;
  std::uint64_t calls_begun_ = 0;
  std::uint64_t reads_judged_ = 0;
  std::uint64_t latest_ms_ = 0;  // That any clock has shown.
  Hosts behind_;
  Hosts missing_value_;
  std::set<core::NodeId> late_writers_;
  Hosts returned_;
  std::function<bool(Exemption)> is_allowed_ = [](Exemption) { return true; };
  bool has_accidents_ = true;
  bool is_within_window_ = false;
  bool are_all_equal_ = false;
  using Loser = std::pair<core::Bytes, core::Stamp>;
  std::set<Loser> by_deletes_;
  std::set<Loser> false_ones_;
  Violations violations_;
};

}
