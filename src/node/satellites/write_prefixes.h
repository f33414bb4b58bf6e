#pragma once
// The prefixes that a satellite owns. This class decides whether it may upload their rows, notes
// the rows that change, and reads them for each upload.
//
//   a prefix    in the scope ──▶ erased, then downloaded ──▶ loaded ──left the scope──▶ retired
//
//   the disk    owning ──an upstream has a higher number, or the store was repaired──▶ stopped
//                  ▲                                                      join --keep-data │
//                  └──────────────────────────next link─────────────────────── claiming ◀──┘
//
// All keys and prefixes are encoded.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "node/context/shared.h"
#include "node/satellites/own_calls.h"
#include "node/satellites/row_comparer.h"
#include "pacing/backoff.h"
#include "satellite/changed_rows.h"
#include "satellite/mirror.h"
#include "satellite/upload_state.h"

namespace starling::node {

class WritePrefixes {
 public:
  // The references outlive this. It changes `state.rows`, and then calls `save`. `number`: as
  // persisted in ports::Meta::upload_number.
  WritePrefixes(Shared& shared, OwnCalls& calls, satellite::Mirror& mirror,
                satellite::UploadState& state, std::uint64_t number, std::function<void()> save,
                core::Prng prng);

  // Requires that the mirror has a scope. With `may_load` false, it begins no download.
  void follow_scope(bool may_load);
  void on_stored(const ports::Change& change);
  // Forgets and erases all prefixes. Those of the scope are then downloaded again.
  void erase_all();

  // ---- the link
  void on_link_up(satellite::LinkId id, std::shared_ptr<const satellite::Scope> scope);
  void on_link_down();
  void on_resumed(std::uint64_t stored_number, core::Hlc upstream_time);
  // `overwritten`: see satellite::Changed.
  void on_polled(std::uint16_t overwritten);
  bool on_checked(satellite::Checked checked) { return comparer_.on_checked(std::move(checked)); }
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

  // ---- uploads
  // When there will be something to read; none: not until a client writes.
  std::optional<core::Instant> next_rows_at() const;
  // Whether any row is waiting that has not been refused.
  bool has_rows_to_send() const { return may_upload() && changed_.has_some_to_send(); }
  // A comparison is waiting for them.
  bool are_rows_awaited() const { return comparer_.awaits_upload(); }
  struct Batch {
    std::vector<satellite::KeyRows> keys{};
    bool has_more = false;
  };
  enum class Wanted : std::uint8_t {
    all,
    deletes,  // The upstream's disk is full. Other keys count as refused, without being sent.
    none,     // The streams have this upload to themselves.
  };
  // Reads about `bytes` of rows for the next upload, and gives that a new number if there are any.
  // If the link ends meanwhile, it does not call `done`.
  void read(std::size_t bytes, Wanted wanted, std::function<void(Batch)> done);
  // The store has all writes that the last read() has seen.
  void on_sending();
  // Returns whether the upstream has taken an upload with rows.
  bool on_uploaded(const satellite::Uploaded& uploaded);
  std::uint64_t number() const { return number_; }
  void retry_now() { retry_at_ = {}; }
  // Ends the wait for a lagging member. Returns false if no download is due.
  bool stop_waiting();

  // ---- results
  bool has_prefixes() const { return !rows_.prefixes.empty() || !loading_.empty(); }
  satellite::Access access_to(core::BytesView key) const;
  // No write that the members may lack was made earlier. None: they lack none.
  std::optional<core::Hlc> oldest() const;
  // The same, without the writes that a restart may or may not have left behind.
  std::optional<core::Hlc> known_oldest() const;
  // The upstream has shown that it has the same rows, apart from the backlog.
  bool is_confirmed() const;
  // The same without a backlog or a retired prefix.
  bool is_settled() const;
  std::uint64_t backlog() const { return changed_.keys(); }
  // Fills in what concerns the prefixes.
  void report(satellite::UploadStatus& status) const;

 private:
  using Ownership = satellite::RowsState::Ownership;
  struct Sent {
    core::Bytes key;
    std::size_t sub_keys = 0;  // How many of the round it covers.
    std::uint64_t size = 0;
    bool leaves_old_elements =
        false;               // It may: the key was replaced, and did not fit into one upload.
    std::size_t unsent = 0;  // Each of these elements can explain a difference of one in the size.
  };
  struct Link {
    satellite::LinkId id;
    std::shared_ptr<const satellite::Scope> scope;
    core::Instant up_at;
    std::optional<std::uint64_t> stored_number{};  // Set once it has resumed.
    bool has_polled = false;
  };
  // The present upload. Dropping it ends a read().
  struct Reading {
    std::size_t bytes_left;
    std::size_t rows_left;
    Wanted wanted;
    std::function<void(Batch)> done;
    Batch batch{};
    std::vector<Sent> sent{};
    bool is_void = false;  // Its rows are no longer among the changed ones.
  };
  // Whether a retired prefix has keys. While it is listed again, it counts as having some.
  enum class Content : std::uint8_t { unknown, being_listed, some, being_listed_again, none };

  bool is_in_scope(const core::Bytes& prefix) const { return in_scope_.contains(prefix); }
  bool has_all_prefixes() const;
  bool is_granted() const;
  bool may_upload() const;
  bool may_check() const;
  void on_scope_changed();
  void review_retired();
  void list_retired(const core::Bytes& prefix, core::Range rest);
  void erase(const core::Bytes& prefix);
  void start_over();
  void stop();
  void set_number(std::uint64_t number);
  void take_number();

  void begin_download();
  core::Hlc must_be_complete_to();
  void on_downloaded();

  void read_key(core::Bytes key);
  void read_after(const core::Bytes& key);
  void hold_back(const core::Bytes& key);
  void end_reading();
  void on_refused(const core::Bytes& key, satellite::UploadStatus::Problem problem);
  static bool must_compare(const Sent& sent, std::uint64_t their_size);
  void compare_key(const core::Bytes& key);

  Shared& shared_;
  replica::Storage& storage_ = shared_.replica.storage;
  const replica::Clock& clock_ = shared_.clock;
  OwnCalls& calls_;
  satellite::Mirror& mirror_;
  satellite::RowsState& rows_;
  std::uint64_t number_;
  std::function<void()> save_;

  std::shared_ptr<const satellite::Scope> followed_;
  std::set<core::Bytes> in_scope_;
  std::set<core::Bytes> loading_;  // In the scope, but not in `rows_.prefixes`.
  std::map<core::Bytes, Content> retired_;
  core::Instant list_retired_at_{};
  std::optional<Link> link_;
  core::Hlc resumed_at_;  // The upstream's time, at the last link.

  satellite::ChangedRows changed_;
  RowComparer comparer_;
  core::Instant compared_at_{};
  std::shared_ptr<Reading> reading_;
  pacing::Backoff refusals_;
  core::Instant retry_at_{};
  satellite::UploadStatus::Problem refused_for_{};

  // The present download.
  core::Hlc download_as_of_;
  core::Instant download_began_at_{};
  bool waits_for_all_members_ = false;
};

}
