#pragma once
// The application of a satellite that uploads. It adds entries to two streams that all satellites
// share, writes keys of all types under its own prefix, and checks what becomes of them.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/satellite.h"

namespace starling::sim {

// Gives the scope the shared streams, and the write prefix of this satellite.
void add_uploads(satellite::Scope& scope, const std::string& name);
// Each entry of the shared streams ends with its one true sender.
Violations check_senders(Host& member);

class Till {
 public:
  struct Options {
    std::uint64_t calls = 0;       // Its data must fit on the members' disks.
    bool may_lose_writes = false;  // An accident may take them from the members.
    bool may_revert = false;       // A member may run on an older copy of its disk.
  };

  // The satellite and the members must outlive this object.
  Till(Options options, Satellite& satellite, std::vector<Host*> members, Timeline& timeline,
       core::Prng prng);

  // Makes calls, and watches the satellite's status, until stop().
  void start();
  void stop() { is_stopped_ = true; }
  // Unless `may_write`, the members write nothing for this satellite: its uploads get lost.
  void let_members_write(bool may_write);

  // What it knows about the satellite's present disk.
  struct Disk {
    std::set<std::size_t> entries;  // Those that it may have.
    // For the keys that never expire: the versions since the last durable one, by their number.
    // None stands for any value, and so does a missing key.
    std::map<core::Bytes, std::map<std::uint64_t, std::optional<KeyReading>>> versions;
  };
  Disk disk() const { return disk_; }
  // Call this when the satellite has got an older disk, and before it starts.
  void on_old_disk(Disk disk);
  // Call this before the satellite's disk is erased.
  void before_new_disk();
  // Whether an operator must act, because it has stopped uploading its rows.
  bool has_stopped() const;
  // As `starling join --keep-data`.
  void keep_data();

  // Call it once the faults have ended. It passes time.
  void audit();
  std::uint64_t entries_checked() const { return entries_checked_; }

 private:
  struct Entry {
    enum class Fate : std::uint8_t { ran, acknowledged, durable, delivered };  // By WAIT.
    std::size_t stream = 0;
    std::vector<core::Bytes> fields{};  // As the members must have them.
    std::uint64_t process = 0;
    Fate fate = Fate::ran;
  };
  // Which upstreams had a higher upload number when the satellite got an old disk.
  enum class Evidence : std::uint8_t { none, on_some_members, on_all_upstreams };

  void act();
  void add_entry();
  void change_key();
  void wait();
  void overwrite();
  void watch();
  bool is_settled() const;
  std::set<std::size_t> entries_on(Host& host) const;
  std::optional<std::size_t> number_of(core::BytesView payload) const;
  bool is_known(const core::Bytes& key, const KeyReading& reading) const;
  void report_undone(const core::Bytes& key, const KeyReading& reading);

  KeyReadings read_rows(Host& host);
  std::optional<std::string> what_is_missing();
  std::vector<std::size_t> read_entries(Host& member);
  void check_entries(Host& member);
  void check_losses(const std::set<std::size_t>& found);
  void report(Invariant invariant, std::string detail, Excuse excuse = {}) const;

  const Options options_;
  Satellite& satellite_;
  Host& host_ = satellite_.host();
  std::vector<Host*> members_;
  Timeline& timeline_;
  core::Prng prng_;
  std::vector<core::Bytes> keys_;
  std::vector<Entry> entries_;  // In the order in which their calls ran.
  Disk disk_;
  std::uint64_t calls_ = 0;
  std::uint64_t last_version_ = 0;
  std::uint64_t entries_checked_ = 0;
  Evidence evidence_ = Evidence::none;
  bool may_stop_ = false;  // Its disk is an old one.
  bool has_changed_disk_ = false;
  bool has_downloaded_ = false;  // Its rows depend on what the members have kept.
  bool has_reported_missing_ = false;
  bool may_members_write_ = true;
  bool is_stopped_ = false;
};

}
