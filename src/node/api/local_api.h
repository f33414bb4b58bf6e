#pragma once
// The calls that applications make to their local node, and the replies. `resp/` parses commands
// and formats replies. A command's effect on the records is expressed as a function, called its
// body, which the node runs once all the records it needs are in memory. A body is atomic: nothing
// else runs between its reads and its writes.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/key.h"
#include "core/range.h"
#include "core/record.h"
#include "core/time.h"
#include "diff/result.h"
#include "history/query.h"
#include "merkle/index.h"
#include "node/api/key_report.h"
#include "node/api/large_variant.h"
#include "node/api/member_metrics.h"
#include "node/api/pairing.h"
#include "ports/store.h"
#include "replica/jobs/scrub.h"
#include "replica/state/key_watches.h"
#include "replica/state/refusal.h"
#include "replica/write/collection.h"
#include "stability/date.h"

namespace starling::node {

struct ClientId {
  std::uint64_t value = 0;
  friend auto operator<=>(const ClientId&, const ClientId&) = default;
};

using replica::Refusal;
struct Refused {
  Refusal why;
  // For disk_full: the disk usage in percent. For alone: the size in bytes of the unconfirmed
  // writes, if the call timed out waiting behind them.
  std::uint64_t amount = 0;
  core::Hlc written{};            // For unconfirmed: as in Answer.
  PairProblem problem{};          // For alone and unconfirmed.
  bool is_out_of_inodes = false;  // For disk_full.
};

// ---- answers; those of a comparison are in diff/result.h ----------------------------------------
struct Answer {
  core::Bytes bytes;  // The result of the body.
  // The newest stamp of the call; zero: it wrote nothing. A write that waits for a second host
  // and has changed nothing has the newest stamp of this process.
  core::Hlc written{};
  // Every local stamp above this one and up to `written` belongs to the call. Empty if unknown.
  std::optional<core::Hlc> written_after{};
};
// The body of a call has run, and the caller holds the answer. The caller may send it only when the
// records that the body read or wrote are safe: see AnswersDue.
struct Ran : Answer {
  std::uint64_t turn =
      0;  // Wait for AnswersDue of this turn; zero: the answer may leave immediately.
  bool is_write = false;  // As in its LocalCall.
};
struct Awaited {
  enum class Outcome : std::uint8_t { complete, timed_out, too_many_waits, stale };
  Outcome outcome = Outcome::complete;
  // After a timeout, if known: the name of a node whose earlier writes may be missing, and the
  // encoded key of a later write.
  std::string writer{};
  core::Bytes key{};
};
struct Holders {
  std::size_t peers = 0;  // Members other than this node that durably hold the writes.
};
struct ScannedKey {
  core::Bytes key;  // Encoded.
  // `none`: only a satellite's lead has ended this mirrored key. See Refusal::expired_early.
  crdt::Type type = crdt::Type::string;
};
struct Scanned {
  std::vector<ScannedKey> live;  // Neither deleted nor expired.
  core::Range rest;              // Still to be scanned; empty at the end of the range.
  // Identifies the start of `rest` on any node; 0 if the scan has ended, or stopped within a leaf.
  std::uint64_t cursor = 0;
  std::size_t looked_at = 0;  // Records read, deleted ones included.
};
using ports::KeptListing;
using replica::Verified;
struct Done {};
// The result of an operator's command, as a sentence.
struct AdminResult {
  // The successes that the CLI must tell apart. api/reasons.h explains them, and `detail`.
  enum class Code : std::uint8_t { other, already_member, forgotten_members, proposed };

  bool is_done = false;
  std::string text;
  Code code = Code::other;
  std::string detail{};
};

struct Adopted {
  bool was_behind = false;  // False: the node was current, and nothing has changed.
};

enum class RescueOutcome : std::uint8_t {
  waits,       // Still on the list; can be applied.
  newer_here,  // Still on the list; the present record is newer and stays.
  ahead,       // Still on the list; the present record is stamped too far ahead to be overwritten.
  misfit,      // Still on the list; the key has another type now, or its value is no number.
  corrupt,     // Still on the list; the rescued bytes are unreadable.
  written,     // Applied, and removed from the list.
  discarded,   // Removed from the list.
};
struct RescueEntry {
  core::Bytes key;                            // Encoded.
  std::optional<core::RecordHead> rescued{};  // None: unreadable.
  std::uint64_t bytes = 0;                    // Size of the value.
  std::optional<core::RecordHead> present{};  // The record of the key before this call.
  std::uint64_t present_bytes = 0;
  RescueOutcome outcome = RescueOutcome::waits;
  std::optional<core::Record> share{};  // Of increments: those that applying them adds.
  ports::Mark mark = ports::Mark::unsent;
};
struct RescueChunk {
  std::vector<RescueEntry> entries;
  core::Range rest;           // Still to be handled; empty at the end of the range.
  ports::RescueCount left{};  // Of the whole rescue list.
};

struct PastPage {
  // Why the node itself cannot serve the request. The last two only prevent it from writing an
  // undo.
  enum class RefusalReason : std::uint8_t { none, history_off, was_offline, behind, frozen };

  RefusalReason refusal_reason = RefusalReason::none;
  // Null if the node refuses. Replies are copied, and a page is large.
  std::shared_ptr<const history::Page> page{};
  core::Hlc written{};  // The newest stamp that an undo has written for this page; zero: none.
  // The node may have missed a write that the read should show, or the undo should restore.
  bool may_be_stale = false;
};

using LocalReply =
    LargeVariant<std::variant<Answer, Refused, Scanned, diff::Page, WhyReport, Holders, Awaited,
                              Done, AdminResult, Adopted, RescueChunk, KeptListing, Verified, Ran,
                              MetricsReport, PastPage>>;

// Takes an answer of the node. Some calls are answered several times.
using OnReply = std::function<void(LocalReply)>;
struct ReplyTo {
  ClientId client{};  // A LocalCancel of this client drops the call; zero: none does.
  OnReply answer{};
  // The node has made this call or scan itself. It takes the answer without an effect, as soon as
  // the body has run, and must not make a further call from there.
  bool is_of_node = false;
};

// ---- calls --------------------------------------------------------------------------------------

using replica::Collection;
using replica::KeyState;

class RecordAccess;

// The first keys of a range that match a pattern.
struct KeyQuery {
  core::Range range;  // Not empty.
  core::Bytes pattern;
  // Runs on the write path, so it must be fast. False positives are allowed.
  std::function<bool(core::BytesView pattern, core::BytesView key)> may_match;
  std::size_t count;  // About this many; at least 1.
};
struct KeyPage {
  // Sorted. Includes every existing key that matches, and possibly other keys.
  std::vector<core::Bytes> keys{};
  core::Bytes end{};          // Of the part of the range that the page covers.
  bool has_too_many = false;  // The call has listed more than it may, and the page is empty.
};

// The result of one part of a call that is too large for one attempt: see node/calls/split_call.h.
struct CallPart {
  core::Bytes answer{};                   // The call's answer consists of those of its parts.
  std::optional<core::Bytes> progress{};  // For the next part; none: this was the last one.
};
// Runs one part, as a body does. `progress` is empty for the first part. `refused`: why the last
// attempt at this part has failed; the same attempt would fail again.
using PartBody = std::move_only_function<CallPart(RecordAccess&, core::BytesView progress,
                                                  std::optional<Refused> refused)>;
struct SplitPlan {
  std::vector<core::Bytes> keys{};      // Other calls on these wait for the last part.
  std::vector<core::Bytes> isolated{};  // The subset that accepts no peer records meanwhile.
  core::Bytes description{};            // After a restart, the body is made from this again.
  PartBody body{};
};
using PartBodyMaker = core::FunctionRef<PartBody(core::BytesView description)>;

// A body's access to records. Keys are encoded. The body sees its own changes. They take effect
// atomically after the body has ended; each record gets its last change.
//
// A body may use any key. If a record is not in memory, it reads as absent and has_cache_misses()
// turns true. The body then runs again when the record has been read, and the last attempt counts.
class RecordAccess {
 public:
  virtual ~RecordAccess() = default;

  // Declares that the body will use this key. After false, has_cache_misses() is true.
  virtual bool add_key(core::BytesView key) = 0;
  virtual bool has_cache_misses() const = 0;
  // The body will not run again, if it uses only the keys that the call has named, and these only
  // as strings. So it may consume its input.
  virtual bool runs_once() const = 0;
  // Discards this attempt. The call is queued, and its body runs again later.
  virtual void postpone() = 0;
  // Discards this attempt: the call must run in parts. If these can begin now, this calls
  // `make_plan`, and the body never runs again. Otherwise the body runs again later.
  virtual void split(core::FunctionRef<SplitPlan()> make_plan) = 0;

  // ---- keys of any type
  virtual KeyState describe(core::BytesView key) = 0;
  // Whether the key has neither elements nor shares. This is cheap, but has false negatives.
  virtual bool is_plain(core::BytesView key) const = 0;
  virtual replica::KeyWatch watch(core::BytesView key) = 0;
  // While the result of watch() is held, this differs after each change of the key, also after it
  // has expired. Changes of the body may not count.
  virtual core::Stamp last_change(core::BytesView key) = 0;
  // Changes only the TTL of the key. A write of the key on another node wins over that,
  // whether this node had seen it or not. False, and nothing is written, if the key is absent.
  virtual bool amend(core::BytesView key, std::uint64_t expiry_ms) = 0;
  // Writes a tombstone. False, and nothing is written, if the key is absent or expired.
  virtual bool erase(core::BytesView key) = 0;

  // ---- strings
  // The live string, increments included. Null if the key is absent, deleted, expired or of another
  // type. Valid until the next call. It may lack its value when the call asked for heads only.
  virtual const core::Record* get(core::BytesView key) = 0;
  // The value of the live string, which must be there, for a put() that changes a part of it.
  // Copies it only if the body has not changed it yet.
  virtual core::Bytes take_value(core::BytesView key) = 0;
  // An empty string. Its memory may save a caller that gives its value to put() an allocation.
  virtual core::Bytes take_spare_buffer() = 0;
  // Replaces the key, whatever its type. `expiry_ms` 0: it never expires. If the expiry has passed
  // already, the record is written as given and reads as absent on all nodes.
  virtual void put(core::BytesView key, core::Bytes value, std::uint64_t expiry_ms) = 0;

  // ---- hashes, sets, sorted sets, increments
  // Valid until the body ends. The key is in one of the databases.
  virtual Collection& collection(core::BytesView key) = 0;

  // ---- ranges of keys
  // None, and has_cache_misses() is true: the keys must be listed first.
  virtual std::optional<KeyPage> list_keys(const KeyQuery& query) = 0;

  // ---- the call as a whole
  // Returns why a change would be refused now; none if it would be accepted. Meant for calls with
  // `asks_first`. `needs_space`: as in CallTerms.
  virtual std::optional<Refused> refusal(bool needs_space) const = 0;
  // Sets aside disk space for the writes in which a worker records a popped job. False: the disk is
  // almost full.
  virtual bool reserve_space_for_job() = 0;
  // Whether the rescue list has removals of jobs, so that finished jobs may be visible again.
  virtual bool has_rescued_pops() const = 0;
  // Discards all changes of the body, earlier and later ones.
  virtual void drop() = 0;
  // The size of the keys and values that the changes so far will write.
  virtual std::size_t bytes_to_write() const = 0;
  // The number of elements that the body has read or changed.
  virtual std::uint64_t rows_used() const = 0;
  // Counts work that the body does itself: see replica::limits::call_work_default. False: the call
  // is too large and will be refused, so the body should end.
  virtual bool spend(std::uint64_t work) = 0;
  bool is_too_large() { return !spend(0); }
  // Reports how long this attempt has taken, which the node cannot measure.
  virtual void note_time(core::Duration taken) = 0;
  // The caller has memory for the answer of this attempt, so LocalCall::may_hold is not asked.
  virtual void keep_answer() = 0;
  // How many keys a database has. Expired ones count until they are purged.
  virtual std::uint64_t live_records(core::Space database) const = 0;
  // The time in HLC milliseconds with which an expiry is compared.
  virtual std::uint64_t now_ms() const = 0;
  // That time and the node's date, which convert between TTLs and expiries.
  virtual stability::NodeTime node_time() const = 0;
};

// The properties of a call that the node must know before the body runs.
struct CallTerms {
  bool is_write = false;
  // The call may add data. Calls that only delete are also accepted when the disk is full.
  bool needs_space = true;
  // The call only deletes what it names, so a lost reply is harmless and the client can retry.
  bool is_plain_delete = false;
  // The body checks before each change whether it would be refused, so the call always runs.
  bool asks_first = false;
  // The body never consumes its input, and its answer may be larger than its keys' values.
  bool may_run_again = false;
  Ack ack = Ack::fast;
  ports::Want want = ports::Want::values;  // Heads: the body looks at no value of a string.
};

// The argument of Node::run(). The body runs when its records are in memory and the node accepts
// the call. Answered by Answer with the result of the body, or by Refused.
struct LocalCall : CallTerms {
  ReplyTo reply_to;
  // These are read before the body runs. A call that only reads need not name any.
  std::vector<core::Bytes> keys{};
  // Keys that the client will need next. Their records, without large values, are read from disk at
  // the same time, so that its next calls find them in memory.
  std::vector<core::Bytes> keys_ahead{};
  // Called before large values are read. Returns whether the caller has memory for an answer of
  // `bytes`. If not, the call waits, and continues at the first event after memory is available. An
  // empty function means that there is always enough.
  std::function<bool(std::size_t bytes)> may_hold{};
  std::move_only_function<core::Bytes(RecordAccess&)> body{};

  // Set this function to avoid allocations for calls that run immediately, as most do. The body may
  // then refer to the caller's memory, and Node::run() returns the answer. The node calls the
  // function only if the call must wait. It must make the call own its body, and set `reply_to`.
  // `has_cache_misses`: the call waits for records from disk.
  std::move_only_function<void(LocalCall&, bool has_cache_misses)> before_waiting{};
  bool must_wait = false;  // The caller has a reason of its own not to run it immediately.
  // A write that had to wait may be answered by Ran as soon as its body has run. Then the caller's
  // next calls need not wait for the disk, too.
  bool accepts_ran = false;
  // The body reports its time with RecordAccess::note_time(), and takes turns with other such
  // calls.
  bool may_be_slow = false;
};

// Releases the answers that came as Ran up to this turn, for calls that asked for this `ack`.
struct AnswersDue {
  Ack ack;
  std::uint64_t turn;
  // No second host confirmed the writes of this particular turn. Each reply becomes an error.
  bool is_unconfirmed = false;
  PairProblem problem{};
};

// Lists the live records of a range in key order: about `records` of them, up to the end of a leaf
// of the tree. All nodes with equal data have the same leaves, so any of them can continue there.
struct LocalScan {
  ReplyTo reply_to;
  core::Range range;
  std::size_t records = 10;
  // Scanned::cursor of an earlier answer of any node: the range begins there. If that boundary has
  // gone since, the range begins as given: keys may then be listed again, but none is left out.
  std::uint64_t cursor = 0;
};

// Compares two nodes, read-only. Answered by diff::Page; the last page has the summary.
struct LocalCompare {
  enum class Pages : std::uint8_t {
    all,    // Each as soon as it is full.
    first,  // One, within a second. The comparison then waits for its reader.
    next,   // Likewise, of the client's open comparison. Only `reply_to` counts.
  };
  ReplyTo reply_to;
  std::string peer{};  // Member name, id in hex, or address.
  diff::Query query{};
  std::string from{};  // The node to compare with `peer`, named likewise; empty: this node.
  Pages pages = Pages::all;
};

// Waits until `peers` other members durably hold all that this process wrote at or below `written`.
// Answered by Holders with the number of these members, also when the deadline comes first. A zero
// `written` is answered immediately.
struct LocalWait {
  ReplyTo reply_to;
  core::Hlc written;
  std::uint64_t peers = 0;
  std::optional<core::Instant> deadline{};
};

// Waits until, for each record of these keys, this node holds all earlier writes of its writer or
// their successors: see replica/jobs/prefix_waits.h. Answered by Awaited.
struct LocalAwait {
  ReplyTo reply_to;
  core::Range keys;  // Within one database.
  std::optional<core::Instant> deadline{};
};

// Asks every member of the roster which version of a key it holds. Answered by one WhyReport within
// some seconds.
struct LocalWhy {
  ReplyTo reply_to;
  core::Bytes key;  // Encoded.
};

// Asks every member for its metrics. Answered by one MetricsReport within limits::survey_timeout.
struct LocalSurvey {
  ReplyTo reply_to;
};

// Lists the conflict journal, the newest loser first. Answered by one KeptListing, which names
// the rest.
struct LocalConflicts {
  ReplyTo reply_to;
  core::Bytes from;                    // Empty, or the `rest` of the answer before.
  std::size_t records_max = SIZE_MAX;  // Never more than core::limits::scan_records_max.
  ports::Want want = ports::Want::heads;
};

// Reads one page of the history. Answered by one PastPage, or by Refused.
struct LocalPast {
  ReplyTo reply_to;
  history::Query query;
  // Applies the undo plans. The reply lists the applied plans and the cursor that follows them. The
  // reply for the last page is sent once all writes are durable.
  bool writes = false;
  bool allows_stale = false;  // An undo runs even if this node was offline at the time.
};

// Lists or changes the rescue list: records that no current member held when this node was behind.
// Answered by one RescueChunk, which names the rest of the range.
struct LocalRescue {
  enum class Act : std::uint8_t {
    list,
    apply,    // Write each record again and remove it, unless a newer one is present.
    discard,  // Remove the records from the list.
  };
  enum class Scope : std::uint8_t {
    all,
    unsent,
    early,  // The node's own call, which gets no answer: see context/early_writes.h.
  };
  ReplyTo reply_to;
  Act act = Act::list;
  core::Range range;                   // Of list keys: ports/rescue_list.h.
  std::size_t records_max = SIZE_MAX;  // Never more than limits::rescue_chunk_records.
  Scope scope = Scope::all;
};

// The client has disconnected: drops its calls that have not changed anything yet.
struct LocalCancel {
  ClientId client;
};

// Checks the stored values of a range against their hashes, and its leaves against their records.
// Answered by one Verified, which names the rest of the range.
struct LocalVerify {
  ReplyTo reply_to;
  core::Range range;
  bool repairs = false;  // Count wrong leaves again; else only report them.
};

// Changes the state of the node itself.
struct LocalAdmin {
  enum class Act {
    freeze,
    thaw,
    hand_over,  // Once, before `stop`: see node/replication/handover.h. Writes end for good.
    stop,
    adopt,          // Declares this node complete; answered by Adopted.
    await_members,  // See ReadinessTracker::await_members. Not answered.
  };
  ReplyTo reply_to;
  Act act;
  bool is_restored = false;  // For adopt: the store is a backup, whose members are all lost.
};

// Removes a member from the roster for good. Answered by AdminResult.
struct LocalForget {
  ReplyTo reply_to;
  std::string member;         // Name, id in hex, or address.
  bool is_expulsion = false;  // Also if the member is alive.
};

// Begins to leave the cluster, or sets a new timeout for that. Answered immediately by Done:
// Status::leave has the progress and the result.
struct LocalLeave {
  ReplyTo reply_to;
  core::Duration timeout;
};

// Adopts the time of a member whose clock is apart. To go back, the node sets aside the records
// that are stamped later, and restarts under a new id. Answered by AdminResult.
struct LocalFollowClock {
  ReplyTo reply_to;
  std::string member;  // Name, id in hex, or address.
};

// Connects to the node at `address`, where this node may not have looked for it.
// Answered by AdminResult.
struct LocalMeet {
  ReplyTo reply_to;
  std::string address;
};

}
