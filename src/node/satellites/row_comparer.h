#pragma once
// A satellite's use of CheckRows: it downloads write prefixes, and finds the rows that differ from
// the upstream's. Both go page by page, and continue on the next link.
//
//   download   ask ──▶ store the page ──▶ next page
//   compare    list our page ──▶ ask ──▶ note what differs ──▶ next page
//
// After its first difference, a comparison waits for the upload of earlier changes. It also waits
// for that of each page's findings. But if WAIT depends on it, it does so only at its end, or if
// the changed rows are short of memory.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/range.h"
#include "node/context/shared.h"
#include "node/satellites/own_calls.h"
#include "pacing/backoff.h"
#include "satellite/changed_rows.h"
#include "satellite/messages.h"

namespace starling::node {

class RowComparer {
 public:
  // The references outlive this. It adds the rows that differ to `changed`.
  RowComparer(Shared& shared, OwnCalls& calls, satellite::ChangedRows& changed, core::Prng prng);

  // Compares the keys with this encoded prefix, after any comparison that has begun. The members
  // may lack writes from `since` on; none: there is no sign of that.
  void compare(const core::Bytes& prefix, std::optional<core::Hlc> since);
  // The same, but with pauses that grow while somebody else keeps writing there.
  void compare_overwritten(const core::Bytes& prefix);
  // Stores the upstream's rows of these prefixes, before any further comparison. `complete_up_to`
  // gives CheckRows::complete_up_to for each request. `done` runs once the store has all rows.
  void download(const std::set<core::Bytes>& prefixes, std::function<core::Hlc()> complete_up_to,
                std::function<void()> done);
  // Drops all work. It ignores the reply to an open request.
  void clear();

  // Call it in each turn in which the link may be used.
  void advance(satellite::LinkId link, const std::shared_ptr<const satellite::Scope>& scope);
  // False: the reply is invalid.
  bool on_checked(satellite::Checked checked);
  void on_link_down();
  // Requires that the link may be used.
  std::optional<core::Instant> next_deadline() const;

  bool is_downloading() const { return !downloads_.empty(); }
  bool awaits_upload() const;
  bool is_idle() const { return !is_downloading() && !running_ && queued_.empty(); }
  std::size_t queued() const { return queued_.size(); }
  // The earliest `since` of the comparisons that have not ended.
  std::optional<core::Hlc> oldest() const;
  // The member for whose data the upstream was waiting at its last reply; empty: none.
  const std::string& lagging() const { return lagging_; }
  // The key for which the upstream has refused the download in its last reply; empty: none.
  const core::Bytes& unfit() const { return unfit_; }
  // Since the start.
  std::uint64_t rows_downloaded() const { return rows_downloaded_; }

 private:
  struct Queued {
    std::optional<core::Hlc> since{};
    core::Instant due{};
  };
  struct Running {
    core::Range rest;
    std::optional<core::Hlc> since{};
    // When pages had differences. Their rows count as changed at that time.
    std::optional<core::Hlc> first_found_at{};
    std::optional<core::Hlc> last_found_at{};
  };
  // The step for one page. Dropping it ends that step.
  struct Page {
    core::Range range{};
    std::vector<satellite::RowHash> ours{};
    std::size_t buckets = 0;  // Zero for a download.
  };

  bool is_blocked() const { return page_ || is_asking_ || awaits_upload(); }
  void begin_comparison();
  void list_page(satellite::LinkId link);
  void ask(satellite::LinkId link, satellite::CheckRows check);
  bool on_compared(const satellite::Checked& checked);
  void store(std::shared_ptr<const satellite::Checked> checked, std::size_t index);
  void pause(core::Duration duration);

  Shared& shared_;
  const replica::Clock& clock_ = shared_.clock;
  OwnCalls& calls_;
  satellite::ChangedRows& changed_;
  std::shared_ptr<const satellite::Scope> scope_;

  std::map<core::Bytes, Queued> queued_;
  core::Bytes last_begun_;
  std::optional<Running> running_;
  std::vector<core::Range> downloads_;  // What is left of each prefix.
  std::function<core::Hlc()> complete_up_to_;
  std::function<void()> on_downloaded_;

  std::shared_ptr<Page> page_;
  bool is_asking_ = false;
  core::Instant paused_until_{};
  pacing::Backoff retries_;
  pacing::Backoff overwrites_;
  core::Instant overwritten_at_{};
  std::string lagging_;
  core::Bytes unfit_;
  std::uint64_t rows_downloaded_ = 0;
};

}
