#pragma once
// Brings one batch of differences into a satellite's store. It merges what the upstream has, and
// removes what the upstream has deleted and purged. The rules come from the model in tests/model,
// and README.md lists them.
//
//   newer records ─────────────────────────▶ merge
//   missing values, doubtful records ─Fetch─▶ merge, remove or keep
//   replacements, doubtful guards ──────────▶ held ──compare their keys' elements──▶ the same
//
// A record is *doubtful* if the upstream lacks it, or has an older version. A *guard* is a base
// record or a TTL record. It can hide elements, so it must not leave before they do.

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "diff/conversation.h"
#include "ports/store.h"
#include "reconcile/common/effects.h"
#include "satellite/download.h"

namespace starling::satellite {

class Comparison;

// What an intake holds back while the elements and siblings of these keys are compared.
struct HeldKeys {
  struct Key {
    core::Stamp replaced_up_to{};  // Its held replacement will end the elements up to here.
    bool has_kept = false;         // An element or sibling that the upstream lacks is still here.
    bool is_incomplete = false;    // One that the upstream has may be missing here.
  };
  std::map<core::Bytes, Key, std::less<>> by_base;
};

class Intake {
 public:
  // `outer` belongs to the intake whose comparison has found this batch. It is null if there is
  // none. Both arguments must outlive this object.
  Intake(Download& download, HeldKeys* outer);
  ~Intake();

  // Call these before advance(). `has_elements`: this node has received all elements that the
  // upstream held together with the record.
  void add(diff::Delta delta);
  void add(ports::KeyedRecord record, bool has_elements = false);

  // Takes the next step, if one is due. Returns true once the store has all changes.
  bool advance();

 private:
  struct Wanted {
    core::Bytes key;
    std::optional<core::RecordHead> ours;
  };
  // Whether the members have ever had a value, as far as the roster entry of its writer tells.
  enum class Arrival : std::uint8_t { presumed, unknown, never };
  struct Removal {
    core::Bytes key;
    core::RecordHead ours;
    std::optional<core::RecordHead> their_base;  // Of an element or sibling.
    core::Hlc removable_up_to;
    std::vector<ports::KeyedRecord> instead;  // Merged in either case.
    Arrival arrival = Arrival::presumed;
  };

  void merge();
  void on_merged(const replica::Merger::Merged& merged);
  void fetch();
  bool on_fetched(std::size_t asked, Fetched fetched);
  void judge_by_writer(Removal& removal, const std::vector<FormerWriter>& former);
  void add(Removal removal);
  void remove();
  void remove_pinned();
  bool must_keep(const Removal& removal) const;
  bool is_taken_back(const Removal& removal) const;
  void keep(const core::Bytes& key, const core::RecordHead& ours);
  void fall_short(Shortfall shortfall);
  void compare_held();
  void release_held();

  Download& download_;
  replica::Storage& storage_ = download_.replica.storage;
  HeldKeys* const outer_;
  std::vector<ports::KeyedRecord> to_merge_;
  std::deque<Wanted> to_fetch_;
  std::vector<Removal> to_remove_;
  std::vector<ports::KeyedRecord> held_replacements_;
  std::vector<Removal> held_removals_;
  HeldKeys held_;
  std::unique_ptr<Comparison> comparison_;  // Of the held keys.
  bool is_waiting_ = false;                 // For the store or the upstream.
  reconcile::Lifetime lifetime_;
};

}
