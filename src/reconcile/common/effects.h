#pragma once
// The requests and reports that sessions send to the node. Each request carries a callback, which
// the node passes to Reconcile::on_done together with the result. Results for sessions that have
// ended are ignored.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/ids.h"
#include "core/notice.h"
#include "core/range.h"
#include "core/time.h"
#include "ports/store.h"
#include "reconcile/common/messages.h"
#include "stability/repair_terms.h"

namespace starling::reconcile {

using Effect = std::variant<struct Send, struct List, struct Fetch, struct Merge, struct SetAside,
                            struct Ended, core::Notice>;
using Effects = std::vector<Effect>;

// Takes the answer to a request, once.
template <typename... Result>
using Done = std::function<void(core::Instant now, Effects& effects, Result...)>;

// Guards callbacks. An object that may be destroyed before its requests are answered holds one.
class Lifetime {
 public:
  Lifetime() = default;
  Lifetime(const Lifetime&) = delete;

  // A function that calls `take` as long as this object exists, and does nothing afterwards.
  template <typename Take>
  auto guard(Take take) const {
    return [alive = std::weak_ptr{alive_}, take = std::move(take)](auto&&... arguments) mutable {
      if (!alive.expired()) take(std::forward<decltype(arguments)>(arguments)...);
    };
  }

 private:
  std::shared_ptr<char> alive_ = std::make_shared<char>();  // Guarded functions only watch it.
};

struct Send {
  core::NodeId peer;
  Message message;
};

// Answered from a snapshot taken after the request. With values, the answer waits until all
// records are durable.
struct List {
  core::Range range;
  ports::ListOptions options;
  Done<ports::Listing> done;
};

// Asks for the newest stored records. Answered in the order of `keys`, with none for
// a key that is absent or corrupt. The answer waits until all are durable.
// If the values exceed the limit of one read, it ends early, after at least one record.
struct Fetch {
  using Records = std::vector<std::optional<core::Record>>;

  std::vector<core::Bytes> keys;
  Done<Records> done;
};

// Asks to merge records from a peer. Their keys are well-formed and `terms` allow the records;
// nothing else was checked. If the horizon has changed since, records at or below the new one are
// skipped. Answered with the number of winning records when these are in the store.
// If the node refuses an element, it refuses the replacement of that key in the same session, too.
struct Merge {
  core::NodeId peer;
  SessionId session;
  std::vector<ports::KeyedRecord> records;
  stability::RepairTerms terms;
  Done<std::uint64_t> done;
};

// Moves records to the rescue list: this node is behind, and a current peer lacks them or holds
// an older version. Only records that are unchanged in the store are removed, and only under the
// horizon of `terms` (stability::is_set_aside). Answered when they are out of the store.
struct SetAside {
  core::NodeId peer;
  std::vector<merkle::KeyHead> heads;
  stability::RepairTerms terms;
  Done<> done;
};

enum class Outcome : std::uint8_t {
  equal,       // No difference was found, or none was left when we looked again.
  repaired,    // Records moved, and the roots are equal now.
  incomplete,  // Every difference found was repaired, yet the roots differ: writes continued.
  refused,     // Not possible at the moment: see `failure`. Empty: normal, not worth a warning.
  failed,      // See `failure`.
};

struct SessionStats {
  core::Cut cut{};                 // The cut of the last comparison.
  std::uint64_t round_trips = 0;   // On the longest chain of dependent questions.
  std::uint64_t descent_sent = 0;  // Estimated bytes (size.h): probes, divisions, lists, heads.
  std::uint64_t descent_received = 0;
  std::uint64_t exchange_sent = 0;  // Estimated bytes: requests for values, and values.
  std::uint64_t exchange_received = 0;
  std::uint64_t records_sent = 0;
  std::uint64_t records_received = 0;
  std::uint64_t records_left = 0;   // Records that left our tree, as a current peer decided.
  std::uint64_t leaves_differ = 0;  // Listed ranges that contained a difference.
  std::uint64_t keys_differ = 0;
  core::Duration took{};
};

// Reported exactly once for every session.
struct Ended {
  core::NodeId peer{};
  Outcome outcome = Outcome::failed;
  std::string failure{};  // The reason, for logs and clients; may be empty.
  SessionStats stats{};
  SessionId session{};
  // The repair has moved all that differed at its first cut and is still stored
  // (stability/coverage.h). The node may have refused some of it.
  bool has_moved_all = false;
  // The peer is current, and the repair has found no record there that one of our passed records
  // ends, and none here that the peer must still get from below the horizon. Records that end
  // elements are left to the node: see replica::Merger::Merged::passed_winners.
  bool has_compared_all = false;
  bool has_fetched_all = false;  // The peer is current, and has sent all that was missing here.
  bool needs_current_member = false;  // Records may not move, because both sides are behind.
  bool is_peer_current = false;       // By its last answer.
};

}
