#pragma once
// Keeps a satellite's read prefixes equal to those of its upstream, and stores its scope.
//
//   link up ──▶ polling ◀──────────────────────┐      A gap in the upstream's change log is
//                  │ Changed                   │      followed by a comparison. The first poll of
//                  ▼                           │      each upstream process reports one, so the
//               merging ──a gap──▶ comparing ──┤      log's position is always taken before
//                  └───────────────────────────┘      comparing.
//
// A satellite never purges mirrored records. A comparison removes those that the members have
// purged, so no purge has to wait for a satellite.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "core/prng.h"
#include "diff/host.h"
#include "pacing/backoff.h"
#include "replica/replica.h"
#include "satellite/comparison.h"
#include "satellite/download.h"
#include "satellite/eraser.h"
#include "satellite/intake.h"
#include "satellite/saved_state.h"
#include "satellite/status.h"

namespace starling::satellite {

class Mirror {
 public:
  struct Callbacks {
    std::function<void(LinkId, Request)> send;
    // This upstream cannot be used now. The link is already forgotten here.
    std::function<void(LinkId, LinkProblem)> drop;
    // A reply has arrived with the upstream's time. Called before its records are merged.
    std::function<void(core::Hlc, const Watermarks&)> on_time;
    // The store has removed a record that clients may have read, and no other one replaces it.
    std::function<void(const core::Bytes& key)> on_dropped;
    // A poll has been answered. Has Changed::overwritten.
    std::function<void(std::uint16_t)> on_polled;
    // Each poll tells the upstream.
    std::function<bool()> are_uploads_blocked;
  };

  // The references must outlive this object. `saved`: as persisted in ports::Meta::satellite.
  Mirror(replica::Replica& replica, const replica::Clock& clock, diff::Host& host,
         core::BytesView saved, core::Prng prng, Callbacks callbacks);

  // The upstream is authenticated, and has this scope. `process` is random, and differs for each
  // process of each member. The link replaces any other.
  void on_link_up(LinkId id, std::shared_ptr<const Scope> scope, std::uint64_t process);
  // These two ignore an unknown link.
  void on_link_down(LinkId id);
  void on_reply(LinkId id, Reply reply);
  // An operator waits for proof that this satellite is in sync.
  void hurry();
  // Ends the link, which must be up, so that the satellite tries another member.
  void drop_link(LinkProblem problem);
  bool has_link(LinkId id) const { return link_ && link_->id == id; }
  // Removes the records with this encoded prefix, except those that the scope reads.
  void erase_keys(core::Bytes prefix);
  // Whether some records with this encoded prefix have yet to be removed.
  bool is_erasing(core::BytesView prefix) const;
  // Those that have been removed in this way since the start.
  std::uint64_t records_erased() const { return records_erased_; }

  // For DiffChannel. There is no link here until the upstream has replied. The other three require
  // one, and ask() requires that the last question has been answered.
  std::optional<LinkId> link() const;
  bool is_asking() const { return link_->is_asking; }
  void ask(Request request, std::move_only_function<void(Reply::Body)> on_reply);
  core::Hlc upstream_horizon() const { return link_->download.horizon; }

  // Call it before Replica::end_turn, which hands out the listings.
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

  // Null until the first link.
  const std::shared_ptr<const Scope>& scope() const { return state_.scope; }
  // `none` also for the keys that the satellite uploads.
  Access access_to(core::Space database, core::BytesView user_key) const;
  bool is_clock_ahead() const;  // See Shortfall.
  MirrorStatus status() const;

 private:
  // Bit n stands for the nth prefix of the scope.
  using Prefixes = std::uint16_t;

  struct Link {
    Link(Mirror& mirror, LinkId link_id);

    LinkId id;
    Download download;
    std::optional<Watermarks> watermarks{};
    // At most one of these three is under way.
    bool is_polling = false;
    std::optional<Intake> intake{};  // Of `changed`.
    std::optional<Comparison> comparison{};
    Changed changed{};        // Without its records.
    bool is_hurried = false;  // The open poll needs a reply even if nothing has changed.
    bool is_asking = false;   // A request of a diff is open, or waits for its turn.
    std::optional<core::Instant> next_poll_at{};  // Until then, the link is kept free for a diff.
    Prefixes compared = 0;
    std::optional<core::Instant> at_end_at{};  // None: the next poll needs a reply immediately.
  };

  LinkProblem problem_with(const Scope& scope) const;
  void adopt(std::shared_ptr<const Scope> scope);
  LinkProblem on_watermarks(Link& link, const Watermarks& watermarks);
  void follow_join(Link& link, const Watermarks& watermarks);

  bool may_work() const;
  void advance(Link& link);
  void poll(Link& link);
  bool on_changed(Link& link, Changed changed);
  void end_poll(Link& link);
  bool is_comparison_due(const Link& link) const;
  void begin_comparison(Link& link);
  void end_comparison(Link& link);
  void take_findings(Link& link);
  void erase();
  void on_removed(const core::Bytes& key, bool was_visible);
  void on_taken_back();

  Prefixes all_prefixes() const;
  bool has_loaded(core::BytesView user_prefix) const;
  void on_loaded_changed();
  bool is_complete() const { return to_compare_ == 0 && shortfall_ == Shortfall::none; }
  // The records that were lost here, or whose values are needed again, since the start.
  std::pair<std::uint64_t, core::Hlc> losses() const;
  void save();
  std::optional<core::Duration> age_of(core::Hlc saved_at) const;  // None for zero.

  replica::Replica& replica_;
  replica::Storage& storage_ = replica_.storage;
  const replica::Clock& clock_;
  diff::Host& host_;
  core::Prng prng_;
  Callbacks callbacks_;
  SavedState state_;
  bool is_loading_ = true;  // There is no scope, or `state_.loaded` does not cover it.
  std::optional<core::Instant> age_saved_at_;
  bool has_unsaved_watermarks_ = false;
  bool is_merging_ = false;
  std::unique_ptr<Link> link_;
  std::optional<Eraser> eraser_;
  std::uint64_t records_erased_ = 0;

  // The place in the change log of the last upstream. A new link to that process resumes there.
  std::uint64_t process_ = 0;
  LogPosition position_ = 0;
  Prefixes to_compare_ = 0;
  // What did not come from that process was made up to here. If the upstream is complete beyond it,
  // a join of shares could only keep increments or resets that the members have lost.
  core::Hlc inherited_up_to_;

  // What has happened since the last comparison of all prefixes began.
  core::Hlc kept_up_to_;  // See Findings.
  Shortfall shortfall_ = Shortfall::none;
  std::pair<std::uint64_t, core::Hlc> losses_;
  core::Instant compared_at_{};
  core::Instant may_repeat_at_{};
  pacing::Backoff repeat_backoff_;
  bool was_disk_low_ = false;

  // A removal has no stamp, so no writer's bound shows that others may have to follow it.
  bool has_open_removals_ = false;
  MirrorStatus reported_;  // The counters, `problem` and `clock_ahead_ms`.
};

}
