#pragma once
// Records history gaps: cuts at which this node knows that it may be missing a writer's versions.
// It cannot detect every missed version, and no guarantee depends on its doing so.
//
//   writes of one member   ● ● ● ● ○ ○ ○ ● ● ● ● │ ● ● ●        ● came as a rumour
//                                  └hole┘        └ the frontier has passed the hole
//                                  └──── gap ───┘
//
// Repair delivers only versions that have not been overwritten yet, so the gap extends past the
// hole. Report records before merging them, so that the gap is persisted no later than the records.
// See "History gaps" in ../README.md.

#include <map>
#include <optional>
#include <span>
#include <vector>

#include "gossip/messages.h"
#include "history/recorder.h"
#include "node/context/links.h"
#include "replica/state/heard_writes.h"
#include "replica/state/storage.h"

namespace starling::node {

class GapTracker {
 public:
  // All outlive this.
  GapTracker(replica::Storage& storage, const replica::HeardWrites& bounds,
             const replica::Clock& clock, const Links& links);

  // The writes of one member after one timestamp, up to another.
  struct Span {
    core::Hlc after{};
    core::Hlc up_to{};

    bool is_empty() const { return up_to <= after; }
    bool contains(core::Hlc timestamp) const { return after < timestamp && timestamp <= up_to; }
    void add(const Span& other);
  };

  // Returns the span of the message's records. `writer` is zero for gossip::Route::repair.
  Span on_rumours(core::NodeId writer, const gossip::Rumours& message);
  void on_refused(core::NodeId writer, const Span& span);
  // Rumours have brought every version of the span, and all are merged. `is_first`: they are the
  // first of the writer's process, so the span may follow its start instead of a write.
  void on_merged(core::NodeId writer, const Span& span, bool is_first);
  void on_repaired(std::span<const ports::KeyedRecord> records);
  // Follows the frontiers of all members. Returns history::Ledger::heard, which is true once the
  // records reported so far are merged.
  std::vector<core::Stamp> review(bool is_large);
  // Takes a result of review().
  void set_heard(std::vector<core::Stamp> heard);
  // Whether a restore point lies among these cuts.
  bool has_point_in(const history::Cuts& cuts) const;

  // The gap of a node that is behind, or cut off from several members and linked to none. It is not
  // stored, because the missing rumours may still come.
  std::optional<history::Gap> open_gap() const;
  // A member has restarted, and may not have sent its writes up to here. They leave no gap if other
  // members have replaced them all.
  core::Hlc unsent_up_to() const { return unsent_up_to_; }
  // The latest rumours of this member that have followed each other without a break or a refusal,
  // and that nothing has overtaken. Each version in them has arrived, or lies in a gap.
  Span chain_of(core::NodeId writer) const;

 private:
  struct Writer {
    core::Hlc heard{};  // Each version up to here has arrived, or lies in a gap or in `doubt`.
    Span hole{};
    Span doubt{};               // Probably without writes. It becomes a hole if repair brings one.
    Span gap{};                 // The latest one.
    Span chain{};               // See chain_of(). Unlike `heard`, no comparison moves it.
    core::Hlc assumed_up_to{};  // Up to here, `gap` has no write that is known to be missed.
  };

  Writer& writer_of(core::NodeId id);
  // `written`: the span in which the writes of the message lie, including skipped ones.
  static void extend_chain(Writer& writer, core::Hlc follows, Span written);
  void add_hole(Writer& writer, const Span& span) const;
  void on_missed(const core::Stamp& write, core::Hlc replaced_at);
  void note(core::NodeId writer, const Span& span, core::Hlc assumed_up_to = {});
  void note_coalesced(core::NodeId writer, const Span& span);

  replica::Storage& storage_;
  const replica::HeardWrites& bounds_;
  const replica::Clock& clock_;
  const Links& links_;
  history::Recorder& recorder_ = storage_.records.recorder();
  const stability::Stability& stability_ = storage_.stability;
  std::map<core::NodeId, Writer> writers_;
  core::Hlc heard_of_others_;  // At the start, for the writers that the ledger does not name.
  core::Hlc caught_up_;        // The highest frontier of another member.
  core::Hlc unsent_up_to_;
  bool is_large_ = false;
};

}
