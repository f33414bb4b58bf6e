#pragma once
// For each node id, the largest version of every key that the node has ever held, taken from its
// batches. A purge does not remove a version here. It is removed when a node that is behind drops
// the record, or when a disk is lost. From this the class checks three things: may a node's horizon
// stand where it is, may a record be removed, and is a new record older than one that was there?
// An element that a base record or TTL record has ended is removed without a purge: that record
// stands for it.

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "sim/history.h"
#include "support/writes.h"

namespace starling::sim {

class Holdings {
 public:
  // `batch` is the number that store::Disk gives it. `now`: the time of that node.
  void on_batch(core::NodeId node, std::uint64_t batch, const ports::Batch& changes,
                core::Hlc now = {});
  void on_synced(core::NodeId node, std::uint64_t batches);
  // The first `batches_left` batches are on the disk. After a power loss they are also durable.
  void on_down(core::NodeId node, std::uint64_t batches_left, bool has_lost_power);
  // The stored bytes of this record were corrupted: it counts as missing.
  void on_rot(core::NodeId node, const core::Bytes& key);
  // The node's disk has this record on its rescue list only. False if the node did not hold it.
  bool on_set_aside(core::NodeId node, const core::Bytes& key, const Rank& rank);
  // The node keeps its store and gets the new id `heir`.
  void on_renewed(core::NodeId node, core::NodeId heir);
  struct Version {
    Rank rank;
    std::optional<core::Hlc> may_go;
    core::RecordHead head{};
    core::Stamp generation{};  // Of the key, which an element or share names.
    bool is_stub = false;
  };
  using Versions = std::map<core::Bytes, Version>;
  struct Image {
    Versions versions;
    std::set<core::Bytes> rotten;
    std::vector<core::NodeId> roster;
    core::Hlc horizon;
    core::Hlc completeness;
    std::set<core::Bytes> purged;
  };
  // The state of the node's disk after `batches_written` batches.
  Image image_of(core::NodeId node, std::uint64_t batches_written) const;
  // An earlier image of the node's disk has replaced the disk.
  void on_put_back(core::NodeId node, const Image& image);
  // A second host runs under the id of `node`. Its records are kept under the id `book`.
  void on_twin(core::NodeId book, const Image& image, core::NodeId node);
  void on_twin_put_back(core::NodeId book, const Image& image, core::NodeId node);
  // The second host is the only one under that id from now on.
  void on_twin_left_alone(core::NodeId book);
  // The node joins a cluster that may not know which keys it has purged.
  void forget_purged(core::NodeId node);
  // The excuse if forget_purged() has taken a later version of this record, of its shares or of its
  // base record; or a TTL of its key.
  Excuse why_forgotten(const core::Bytes& key, const core::Stamp& after) const;
  // A thief begins or ceases to run under this id, and to acknowledge what the node does not hold.
  void on_impersonated(core::NodeId node, bool has_ended);
  // An attacker's node has this id. It may become a member, but this book does not see its disk.
  void on_accomplice(core::NodeId node) { accomplices_.insert(node); }
  // Some node stores a sibling of this key. This book knows no more of siblings.
  void on_sibling(core::BytesView key) { with_siblings_.emplace(key); }
  // The members have removed this id as absent. What it never sent may arrive below the horizon.
  void on_absent(core::NodeId node);
  const std::set<core::NodeId>& absent() const { return absent_; }
  // This id has left. Other hosts may bring its writes below the horizon, but it does not return.
  void on_left(core::NodeId node) { late_writers_.insert(node); }
  // The ids that are absent or have left.
  const std::set<core::NodeId>& late_writers() const { return late_writers_; }
  // The node is low on disk space, so it may purge before it has caught up.
  void on_low_disk(core::NodeId node) { nodes_[node].may_purge_early = true; }
  // The disk of the node is lost for good.
  void on_destroyed(core::NodeId node);

  // True if a node with an intact disk holds this version or a larger one, held it until it was
  // purged, or has it on its rescue list. `but_for`: the disks of these nodes do not count.
  bool is_safe(const core::Bytes& key, const Rank& rank,
               const std::set<core::NodeId>& but_for = {}) const;
  // The same for one node, synced or not.
  bool holds(core::NodeId node, const core::Bytes& key, const Rank& rank) const;
  // Its version has also left its tree, so it can send it to no peer.
  bool has_purged(core::NodeId node, const core::Bytes& key, const Rank& rank) const;
  Versions durable_of(core::NodeId node) const;
  // A key of which `node` has neither the version that `member` once `held`, nor a later one.
  // Versions that the member has since purged, swept or dropped do not count.
  std::optional<core::Bytes> first_missing(core::NodeId node, const Versions& held,
                                           core::NodeId member) const;
  bool is_rescued(const core::Bytes& key, const Rank& rank) const;
  // The largest version of each key on any rescue list.
  std::map<core::Bytes, Rank> rescued() const;
  bool has_in_roster(core::NodeId node, core::NodeId member) const;
  // It has yet to show that it holds all up to its horizon, and up to its join.
  bool is_behind(core::NodeId node) const;
  // Whether the node may discard this record instead of moving it to the rescue list: it is behind
  // and low on disk space, and another member has held the record, has journaled it as a loser, or
  // has purged its key.
  bool may_discard(core::NodeId node, const ports::Removal& removal) const;
  core::Hlc horizon_of(core::NodeId node) const;
  // Records of absent ids that have arrived after a later delete or TTL was purged, by their keys.
  struct Survivor {
    core::Stamp made;
    core::Stamp purged;  // The newest record that it has outlived; none for an ended element.
  };
  const std::multimap<core::Bytes, Survivor>& survivors() const { return survivors_; }
  // The keys that users know, each with the writers of its TTL records that others have replaced.
  const std::set<std::pair<core::Bytes, core::NodeId>>& replaced_ttls() const {
    return replaced_ttls_;
  }
  // Whether a node that was never removed has stored this change, or a later one of its origin,
  // above its horizon.
  bool has_reached_members(const core::Stamp& made) const;
  // Whether a node that was never removed has stored this very change, even below its horizon.
  bool was_stored_by_member(const core::Stamp& made) const;
  const Violations& violations() const { return violations_; }

 private:
  struct Change {
    std::uint64_t batch;
    core::Bytes key;
    std::optional<Version> version;  // None: the record was dropped.
    bool is_purge = false;           // The version has left the disk, and stays in this book.
  };
  struct Node {
    Versions newest;
    Versions durable;
    std::deque<Change> unsynced;
    std::map<core::Bytes, Rank> rescued;
    std::set<core::Bytes> rotten;
    std::set<core::Bytes> purged;  // Keys of `newest` and `durable` that are no longer on the disk.
    std::vector<core::NodeId> roster;
    core::Hlc horizon;
    core::Hlc completeness;
    // Horizon, completeness and roster before a batch that may still be lost.
    struct Mark {
      std::uint64_t batch;
      core::Hlc horizon;
      core::Hlc completeness;
      std::vector<core::NodeId> roster;
    };
    std::deque<Mark> marks;
    core::NodeId twin_of;  // Set if this entry is kept under another id than the node's own.
    bool is_destroyed = false;
    bool may_purge_early = false;
    std::set<core::Stamp> ever_stored;
    // By key and stamp. A write that loses on arrival is never stored.
    std::set<std::pair<core::Bytes, core::Stamp>> journaled;
    std::map<core::NodeId, core::Hlc> newest_from;  // By origin; only what came above the horizon.
    // Another disk has acknowledged under this id, at most up to here.
    core::Hlc acknowledged_by_copy;
    // Versions that have left `newest`, and why an older one may follow.
    std::map<core::Bytes, std::pair<Rank, Exemption>> given_up;
  };

  static void cut_back(Node& node, std::uint64_t batches);
  static void give_up_key(Node& node, const core::Bytes& key, Exemption why);
  void remove(core::NodeId id, std::uint64_t batch, const ports::Removal& removal,
              const ports::Batch& changes, core::Hlc now);
  void change(core::NodeId id, std::uint64_t batch, const testing::Write& change);
  using Joiners =
      std::map<core::NodeId, core::Hlc>;  // The members that a batch adds, and since when.
  void set_horizon(core::NodeId id, core::Hlc horizon, const Joiners& joiners);
  void check_horizon(core::NodeId id, core::Hlc horizon, core::Hlc former, const Joiners& joiners);
  // All hosts that ran under this id: any of them may have sent its acknowledgements.
  std::vector<const Node*> holders_of(core::NodeId id) const;
  bool was_dropped(core::NodeId id, const ports::Removal& removal) const;
  bool was_known_elsewhere(core::NodeId id, const ports::Removal& removal) const;
  Excuse excuse_if_unseen(const Node& node, const core::Bytes& key, const core::RecordHead& head,
                          const core::Stamp& purged);
  // The newest change of this origin that a node which is still a member has stored.
  core::Hlc newest_on_members(core::NodeId origin) const;
  void check_not_dead(core::NodeId id, const testing::Write& change);
  // A delete or TTL among `versions` has ended this element or share for good.
  static bool is_dead(const Versions& versions, core::Hlc horizon, const core::Bytes& key,
                      const Version& version);
  void add(Invariant invariant, core::NodeId id, const std::string& detail);
  void add(Invariant invariant, core::NodeId id, const core::Bytes& key, const Rank& rank,
           const std::string& more = {}, Excuse excuse = {});

  std::map<core::NodeId, Node> nodes_;
  std::set<core::Bytes> with_siblings_;
  std::set<core::NodeId> accomplices_;
  std::set<core::NodeId> late_writers_;
  std::set<core::NodeId> absent_;
  // For each of these, its newest change that a member had stored when it was removed.
  std::map<core::NodeId, core::Hlc> newest_at_removal_;
  std::multimap<core::Bytes, Survivor> survivors_;
  std::set<std::pair<core::Bytes, core::NodeId>> replaced_ttls_;
  // The expired generations that a survivor has brought back, with the horizon at that time.
  std::map<std::pair<core::Bytes, core::Stamp>, core::Hlc> revived_;
  std::set<core::Stamp> passed_early_;  // So that later horizons do not count them again.
  std::multimap<core::Bytes, std::pair<Rank, Exemption>> forgotten_;
  core::Hlc newest_stamp_;  // Of all records so far.
  Violations violations_;
};

}
