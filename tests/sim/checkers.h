#pragma once
// Checks the promises from outside: compares the records on the hosts with the replies to the
// clients. Pure. checkers_test.cc proves with forged histories that each check can fail.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "merkle/hash.h"
#include "merkle/summary.h"
#include "node/api/messages.h"
#include "node/api/status.h"
#include "sim/history.h"

namespace starling::sim {

using Contents = std::map<core::Bytes, core::Record>;
// Satellites upload only keys with this prefix.
inline constexpr core::BytesView uploads_prefix = "up:";
// Whether this is a record of such a key, or a receipt. No member's client knows its value: see
// till.h.
bool is_uploaded(core::BytesView record);

bool has_passed(core::Hlc horizon, const core::RecordHead& head);
// False for a tombstone, an expired record, and a share whose whole sum is taken.
bool has_value(const core::RecordHead& head, core::Hlc now);

// The start of a node removes no record with a value, unless it is `listed` afterwards.
Violations check_kept(const Contents& before, const Contents& after,
                      const std::set<std::pair<core::Bytes, core::Stamp>>& listed, core::Hlc now);

// The newest record of each key on any rescue list.
using Rescued = std::map<core::Bytes, Rank>;
// No acknowledged write is lost, no delete is undone, every record was written by a client, and no
// refused write took effect. `contents` are those of one host, after all hosts have become equal.
// Records that the horizon has passed may be missing. `former`: ids that were forgotten. Nobody
// waits for a TTL that such a member has ended unheard.
Violations check_promises(const History& history, const Contents& contents, core::Hlc horizon,
                          const Rescued& rescued = {}, const std::set<core::NodeId>& former = {});
// No record is left that the horizon has passed.
Violations check_purged(std::size_t host, const Contents& contents, core::Hlc horizon);
// The host reports as many live records of each key space as it holds.
Violations check_counts(const node::Status& status, const Contents& contents);
// Restarts add no records to a counter: a node has at most two live shares in a generation.
Violations check_shares(const Contents& contents);

// Every call of a client got a reply.
Violations check_answers(const History& history);

// The records and the root of one host at one moment.
struct View {
  std::size_t host = 0;
  core::Cut cut;
  core::Hlc horizon;
  merkle::Summary root;
  Contents contents;
};
// A root must be the sum of the records that the horizon has not passed. Two roots at the same cut
// and horizon must be equal exactly if those records are equal. Only settled views are checked:
// those without records above the cut.
Violations check_roots(const merkle::DigestKey& key, const std::vector<View>& views);
bool is_settled(const View& view);

// A host that is behind must not send records at or below the horizon. `given`: the records of one
// message in a repair.
// That does not apply to the writes of ids that were removed as `absent`: the members judge these.
Violations check_gives(const node::Status& giver, std::span<const ports::KeyedRecord> given,
                       const std::set<core::NodeId>& absent = {});

// A string is stored without its value only after it has expired.
Violations check_stubs(std::size_t host, const ports::Batch& changes, core::Hlc now);
// The records with values that a frame carries in a repair.
std::span<const ports::KeyedRecord> given_records(const node::Frame& frame);

// No session ran and no record was repaired between the two moments.
Violations check_no_repair(const node::Status& before, const node::Status& after);

// Replies to reads: a host must return only values that a client wrote, and never an older version
// of a key than before.
class ReadBook {
 public:
  void on_read(const History& history, std::size_t host, const core::Bytes& key,
               core::BytesView value);
  // The host has lost its power or its disk: its next read of each key may return an older version.
  void on_loss(std::size_t host, Exemption why);
  // The same for one key, which the host has dropped or set aside.
  void on_dropped(std::size_t host, const core::Bytes& key) {
    served_[{host, key}].excuse = Exemption::rescue_list;
  }
  const Violations& violations() const { return violations_; }

 private:
  struct Served {
    core::Stamp stamp;
    Excuse excuse;
  };
  std::map<std::pair<std::size_t, core::Bytes>, Served> served_;
  Violations violations_;
};

}
