#pragma once
// What a satellite and its upstream report about their link.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "core/time.h"
#include "satellite/messages.h"
#include "satellite/scope.h"

namespace starling::satellite {

// What a satellite's clients may do with a key.
enum class Access : std::uint8_t {
  none,       // The key is outside the scope.
  no_scope,   // The satellite has never reached an upstream, so it does not know its scope.
  loading,    // The key may be read once the first download of its prefix has ended.
  preparing,  // It will be uploaded, but the satellite is not ready for that yet.
  read_only,  // It is under a read prefix.
  full,       // It is in a local database.
  outbox,     // It is a stream that the satellite sends. Clients may read and add entries.
  owned,      // It is under a write prefix.
  closed,     // It is uploaded, but the satellite is leaving. Clients may only read it.
  retired,    // It was uploaded under an earlier scope. Clients may read and delete it.
};

// Whether only the satellite's own clients write the key.
constexpr bool is_own(Access access) { return access >= Access::full; }

// Why a satellite does not use an upstream that it has reached.
enum class LinkProblem : std::uint8_t {
  none,
  // The upstream has declined: see Declined::Reason.
  not_ready,
  behind,
  frozen,
  clock_off,
  rolled_back,      // It is not complete up to a horizon that the satellite has seen.
  older_scope,      // It has other prefixes, in an older version of the scope.
  own_keys,         // Its scope would mirror keys that the satellite has written itself.
  refuses_uploads,  // Another member may take them.
  protocol,         // Its reply was invalid.
};

// A clause that calls the upstream "it"; empty for `none`.
std::string_view text_of(LinkProblem problem);

// Why a satellite differs from its upstream after a comparison. It compares again by itself.
enum class Shortfall : std::uint8_t {
  none,
  disk_full,
  early_records,  // They are stamped in this host's future.
  refused,        // A record is corrupt on either side, or lacks its value.
  // Keys were deleted while the satellite was away, but a member has joined since, and the upstream
  // cannot confirm the deletes until it has compared its data with all members.
  unconfirmed_deletes,
  clock_ahead,  // Of the upstream's. Keys expire early.
};

struct MirrorStatus {
  enum class State : std::uint8_t {
    offline,      // There is no link.
    catching_up,  // Also if no poll has reached the end of the change log lately.
    incomplete,   // See `shortfall`.
    in_sync,
  };

  State state = State::offline;
  std::shared_ptr<const Scope> scope{};  // Null until the first link.
  std::vector<core::Bytes> loading{};    // The prefixes whose first download has not ended.
  bool has_loaded_any = false;           // Clients can read at least a part of the scope.
  bool is_erasing = false;               // Keys that have left the scope are being removed.
  // The time since the data was last known to equal the upstream's. After a restart, it may be up
  // to limits::save_pause too long. None: that has never been known.
  std::optional<core::Duration> data_age{};
  // The time since it last removed a write that the members may never have had. None: it never has.
  std::optional<core::Duration> taken_back_ago{};
  LinkProblem problem = LinkProblem::none;  // Of the last link. A link that works resets it.
  Shortfall shortfall = Shortfall::none;
  // This node's time minus the upstream's, at the last reply of this process.
  std::optional<std::int64_t> clock_ahead_ms{};
  // Since the start.
  std::uint64_t comparisons = 0;
  std::uint64_t records_stored = 0;
  std::uint64_t records_removed = 0;

  bool is_loading() const { return !scope || !loading.empty(); }
};

// What a satellite has yet to upload.
struct UploadStatus {
  enum class Problem : std::uint8_t {
    none,
    // See Uploaded::Problem.
    rate,
    unusable_key,
    busy,
    disk_full,
    unreadable,   // `key` is corrupt here.
    unfit,        // A download is refused, because a satellite cannot hold `key` as it is.
    member_lags,  // A download waits for the writes of `lagging`.
    not_granted,  // The upstream's version of the scope lacks a stream or a write prefix.
    retired,      // So does the newest version, but `key` still has data.
    // See RowsState::Ownership.
    damaged,
    old_copy,
    left,  // The satellite has left its cluster.
  };
  struct Stream {
    core::Bytes key{};  // The user's.
    std::uint64_t entries = 0;
    std::optional<core::Duration> age{};  // Of the oldest one.
  };

  std::vector<Stream> streams{};
  Backlog backlog{};
  std::optional<core::Duration> age{};  // Of the oldest write in the backlog.
  // The present upstream has said what it holds. Otherwise the backlog may be larger or smaller.
  bool is_confirmed = false;
  bool is_comparing = false;  // The backlog may lack keys that a comparison has yet to find.
  std::vector<core::Bytes> loading{};  // The write prefixes that have yet to be downloaded.
  bool is_first_download = false;
  Problem problem = Problem::none;  // The most serious one, which comes last in the list.
  core::Bytes key{};  // The user's key or prefix that the problem concerns, if there is one.
  std::string lagging{};
  // Since the start.
  std::optional<core::Duration> last_upload_ago{};
  std::uint64_t entries_sent = 0;
  // The most entries of a stream that an upstream has lacked, although they were trimmed here.
  std::uint64_t missing_entries = 0;
  std::uint64_t rows_downloaded = 0;

  bool is_blocked() const { return problem > Problem::rate; }
  void note(Problem found, core::BytesView encoded_key = {});
  void note_unsent(core::Hlc made, core::Hlc now);
};

// A satellite, as its upstream sees it.
struct LinkStatus {
  LinkId link;
  // The satellite has reported that it holds all changes up to here. Zero while it is comparing for
  // the first time on this link, or after a gap.
  LogPosition holds_up_to = 0;
  bool is_in_sync = false;  // It has lately held everything, and its uploads are not blocked.
  core::Duration heard_ago{};
};

}
