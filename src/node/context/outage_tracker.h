#pragma once
// Records this node's outages in the history ledger, and decides which undos they make unsafe.
//
// An outage lasts from one comparison with a neighbour to the next, whether the node was stopped,
// frozen or cut off. If one member writes a key in that time and another replaces the write without
// having seen it, this node receives only the replacement, and no gap shows that. An undo of the
// replacement would restore an outdated value.
//
// A short outage stops counting once the neighbours have resent every write. They do so when all
// links resume, and normally when this node has restarted.
//
// Invariant: an undo may overlap an outage only if every write that this node may have missed in it
// is either selected or would show as a gap.
//
// Writes can also be missed without an outage, because a rumour log on their way has ended or has
// dropped them. That may leave no sign here, and equal roots say nothing about a replaced write. So
// a cut has a warning until each other member has *proven* it: its rumours have arrived, each
// naming its predecessor, either past the cut or up to the last write that its heartbeat for the
// cut names.
//
// Cuts that can no longer be proven become an *interruption*, which lasts until this node holds the
// missed writes or their successors. So does the time around a start of this node, a link that is
// paused or ends, and a new claim about any member. All this is too common to refuse an undo.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "gossip/messages.h"
#include "history/query.h"
#include "history/recorder.h"
#include "node/context/gap_tracker.h"
#include "replica/state/storage.h"

namespace starling::node {

// Merges the two adjacent outages that are closest together for their age, so that the time between
// them counts as offline. Avoids covering a restore point. Requires at least two outages.
void merge_closest_outages(std::vector<history::Outage>& outages,
                           const std::vector<core::Cut>& points, core::Cut now);

class OutageTracker {
 public:
  // All outlive this.
  OutageTracker(replica::Storage& storage, const replica::HeardWrites& bounds,
                const replica::Clock& clock, const GapTracker& gaps);

  // Call it at each cut. `contact`: the last cut at which this node has covered a neighbour that
  // leads to the rest of the cluster. None: it is cut off.
  void on_contact(std::optional<core::Cut> contact, bool has_paused_link);
  // Brings the warnings up to date. Call it every few cuts, and before a query. Visits all members.
  void review_proofs();
  void on_heartbeat(core::NodeId member, const gossip::Heartbeat& heartbeat);
  // A link is down, but may resume. `has_contact`: another one leads to the rest of the cluster.
  void on_link_paused(bool has_contact);
  // A link has ended for good, and its undelivered frames are lost.
  void on_link_ended(bool has_contact);
  // Takes Membership::claims_replaced().
  void on_claims(std::uint64_t replaced);
  // Whether an undo of this selection must be refused; whether it must warn.
  bool was_offline_for(const history::Selection& selection) const;
  bool was_interrupted_for(const history::Selection& selection) const;
  // Whether a read of this cut must warn.
  bool was_interrupted_at(core::Cut cut) const;

 private:
  struct Member {
    core::Hlc settled{};  // Every cut up to here is proven, or lies in an interruption.
    // Each of its writes up to here has arrived, or was missed only during an interruption. This
    // may lag behind `settled`: an interruption ends although later writes are still on their way.
    core::Hlc accounted{};
    GapTracker::Span idle{};  // From its last write to its last heartbeat.
  };

  void review_member(core::NodeId id, Member& member, core::Hlc lost_up_to);
  // Records an interruption from `settled` until now.
  void settle_without_proof(Member& member);
  bool may_have_missed_writes(core::Cut now) const;
  // An outage since the last contact, without an end.
  history::Outage open_outage() const;
  void begin_outage();
  void end_outage(core::Cut now);
  // Records an interruption from then until now, with a margin on both sides.
  void note_interruption(core::Cut first);
  void add_interruption(history::Cuts cuts);

  replica::Storage& storage_;
  const replica::HeardWrites& bounds_;
  const replica::Clock& clock_;
  const GapTracker& gaps_;
  history::Recorder& recorder_ = storage_.records.recorder();
  const stability::Stability& stability_ = storage_.stability;

  enum class Contact : std::uint8_t {
    starting,
    online,
    // In these two states, the ledger's last outage has no end.
    interrupted,  // That outage is removed if all links resume in time.
    offline,
  };
  Contact contact_ = Contact::starting;
  core::Cut contact_at_;
  // The last saved contact of the previous process, until this one has had contact.
  std::optional<core::Cut> stopped_at_;
  std::map<core::NodeId, Member> members_;  // The others.
  std::optional<core::Hlc> first_review_at_;
  std::uint64_t claims_replaced_ = 0;
  core::Cut link_ended_at_;      // The last call of on_link_ended().
  core::Cut running_at_;         // The last call of on_contact().
  std::size_t members_max_ = 0;  // The largest roster since this node was last online.
};

}
