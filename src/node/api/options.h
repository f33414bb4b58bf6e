#pragma once
// What a node needs at startup: the operator's settings and the state persisted in its store.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/limits.h"
#include "core/stamp.h"
#include "core/time.h"
#include "membership/messages.h"
#include "membership/roster.h"
#include "node/api/entry.h"
#include "node/api/metering.h"
#include "node/api/pairing.h"
#include "node/limits.h"
#include "ports/store.h"
#include "reconcile/limits.h"
#include "replica/state/options.h"

namespace starling::node {

struct NodeOptions : replica::Options {
  std::string name;
  membership::Address address;   // Where peers reach this node.
  core::Bytes key;               // The hash of its key.
  core::NodeId inviter;          // The member that vouched for this node; zero: none.
  std::uint64_t invitation = 0;  // See membership::Contact.
  std::uint64_t host = 0;        // The same.
  std::uint64_t repair_bytes_per_second = limits::repair_rate_start;
  bool is_repair_rate_auto = false;  // The repair rate adapts to LoadMeasured.
  std::uint16_t outline_records = reconcile::limits::outline_records;
  // The node warns at this many conflicts in an hour; 0: never.
  std::uint64_t conflict_alarm = limits::conflict_alarm_default;
  // The number of links that a node chooses in a large cluster. Even; 0: all members.
  std::size_t links = limits::links_default;
  std::string site;                                   // See membership::MemberUpdate.
  std::string release;                                // Likewise.
  membership::Role role = membership::Role::unknown;  // Unknown: tests decide.
  std::optional<Metering> metering{};                 // None: each link is measured.
  // See node/removal/roll_calls.h. The setting "off" is zero and false.
  core::Duration forget_after{};
  bool removes_automatically = true;
  PairOptions pairs{};
  core::Duration call_time_per_turn = limits::call_time_per_turn;
  // For the marks of expulsions. Nothing that a peer sees may be derived from it.
  std::uint64_t mark_seed = 0;
  bool serves_while_loading = false;  // Clients need not wait for the first sync.
};

// Every join begins a first sync, which ends when the node has caught up with a ready member.
// The numbers are stored.
enum class FirstSync : std::uint8_t {
  done = 0,
  blocking = 1,    // The node has joined without keys, so its clients wait.
  background = 2,  // It has brought keys, and serves them meanwhile.
  after_loss = 3,  // Its store was salvaged and may lack keys, so its clients wait.
};

// A delete from the rescue list that was written again, as tombstones with consecutive stamps. The
// elements that followed it come later on the list, and may be applied by a later process.
struct AppliedDelete {
  core::Stamp former;
  core::Hlc first;  // Of the new stamps.
};
using AppliedDeletes = std::map<core::Stamp, AppliedDelete>;  // By the last new stamp.

// The contents of the store's meta column family, written by the previous run of this node.
struct Persisted : replica::Persisted {
  StoredIdentity identity{};
  std::uint64_t incarnation = 0;
  std::optional<core::Bytes> roster;  // None: this node never had a roster.
  bool frozen = false;
  core::Bytes last_addresses;  // "ID ADDRESS", one line for each member: where it was met last.
  std::uint64_t role = 0;      // These two as in ports::Meta.
  core::Bytes dialled{};
  core::Hlc two_sites_asked{};
  core::Bytes absences{};    // See membership/absences.h.
  core::Bytes upgraded{};    // See ports::Meta.
  core::Bytes split_call{};  // See node/calls/split_call.h.
  core::Bytes split_progress{};
  AppliedDeletes applied_deletes{};
  FirstSync first_sync = FirstSync::done;  // These three as in ports::Meta.
  core::NodeId forgotten_by{};
  std::uint64_t forgotten_in = 0;
  core::NodeId left_as{};      // See Meta::left_as.
  CoherenceHours coherence{};  // From the audit log.
  core::Bytes purge_progress{};
  core::Bytes satellite{};  // See Meta::satellite.
  core::Bytes uploads{};    // See Meta::uploads.
  std::uint64_t upload_number = 0;
};

// Numbers are stored as 8 little-endian bytes. Any other length reads as zero.
std::uint64_t decode_meta_number(core::BytesView bytes);
// Texts without line breaks, stored one per line.
core::Bytes encode_meta_lines(const std::set<std::string>& lines);
std::set<std::string> decode_meta_lines(core::BytesView bytes);
// Encodes arbitrary byte strings with length prefixes. Malformed input decodes to an empty list.
core::Bytes encode_meta_list(const std::vector<core::Bytes>& items);
std::vector<core::Bytes> decode_meta_list(core::BytesView bytes);
// Reads Meta::last_addresses, which has a line "ID ADDRESS" for each member.
std::vector<std::pair<core::NodeId, membership::Address>> decode_last_addresses(
    core::BytesView bytes);

}
