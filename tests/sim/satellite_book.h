#pragma once
// Checks what a satellite stores and shows to its clients. The book follows each batch of its
// store, and then reads the keys that the batch has changed.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/checkers.h"
#include "sim/satellite_link.h"

namespace starling::sim {

// A key of any type, as a client reads it. The ids of stream entries are local, and are left out.
struct KeyReading {
  crdt::Type type = crdt::Type::none;
  std::uint64_t expiry_ms = 0;
  std::uint64_t size = 0;
  std::map<core::Bytes, std::string> items{};  // By name. A string has one, without a name.
  std::uint64_t at_ms = 0;

  bool has_content_of(const KeyReading& other) const;
  std::string text() const;
};
using KeyReadings = std::map<core::Bytes, KeyReading>;

node::LocalCall write_call(
    std::function<void(node::RecordAccess&)> body,
    node::OnReply answer = [](const node::LocalReply&) {});
KeyReading reading_of(node::RecordAccess& records, const core::Bytes& key);
// `done` gets the keys whose calls were not refused. It never runs if the process ends first.
void read_keys(Host& host, const std::set<core::Bytes>& keys, std::function<void(KeyReadings)> done,
               const std::function<void(const core::Bytes&)>& on_expired_early = nullptr);

// The records that the host has within the scope.
Contents records_in_scope(Host& host, const satellite::Scope& scope);

class SatelliteBook {
 public:
  // The references must outlive this object. `may_go_back`: the members may have accidents, and a
  // satellite follows them.
  SatelliteBook(Host& host, const std::vector<Host*>& upstreams, const Reporter& reporter,
                bool may_go_back)
      : host_{host}, upstreams_{upstreams}, reporter_{reporter}, may_go_back_{may_go_back} {}

  void on_batch(const ports::Batch& batch);
  // Reads the keys that have changed, unless a reading is under way.
  void read_changes();
  // The clock of a new process may be earlier, so expired items may show again.
  void on_started();
  // The store has lost batches, or was replaced.
  void on_rolled_back() { keys_.clear(); }

  std::uint64_t keys_read() const { return keys_read_; }

 private:
  struct Version {
    Rank newest;
    bool was_removed = false;
  };
  struct Key {
    std::map<core::Bytes, Version> records;  // Without shares and TTL records.
    // Elements that are stored although they are outdated. A TTL may still hide them.
    std::map<core::Bytes, std::string> suspects;  // By name.
    std::optional<KeyReading> reading;
    bool has_writes = false;        // Since that reading began.
    std::set<core::Bytes> lasting;  // Its items that are in every version, and were read.
  };

  void follow_scope();
  // Null if the record is outside the scope.
  Key* on_changed(core::BytesView record);
  void on_write(const ports::Change& change);
  void judge(const core::Bytes& base, KeyReading reading, bool had_writes);
  bool is_on_an_upstream(const core::Bytes& base, core::BytesView name) const;
  void tell_records(const ports::Batch& batch) const;
  void report(Invariant invariant, const std::string& detail) const;

  Host& host_;
  const std::vector<Host*>& upstreams_;
  const Reporter& reporter_;
  const bool may_go_back_;
  std::shared_ptr<const satellite::Scope> scope_;  // As the node has it.
  std::map<core::Bytes, Key> keys_;                // By base record.
  std::set<core::Bytes> unread_;
  bool is_reading_ = false;
  std::uint64_t keys_read_ = 0;
};

}
