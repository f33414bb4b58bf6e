#pragma once
// Decides whether this node accepts a change from its own clients. Changes from peers follow the
// rules of replica/merge/merger.h.

#include <cstdint>
#include <optional>

namespace starling::replica {

// Why a call is refused. `resp/` has the error text for each reason.
enum class Refusal : std::uint8_t {
  loading,            // The index is being filled.
  first_sync,         // The node has joined without keys, and has not caught up yet.
  no_roster,          // New id: no member has answered yet.
  new_id,             // Another node uses the id, or this node has chosen a new one and restarts.
  record_ahead,       // The stored record is stamped in the future: the clock lease was lost.
  value_in_transit,   // A TTL would change for increments whose value has not arrived.
  corrupt,            // The stored bytes fail their check; a peer's copy will replace them.
  disk_full,          // There is not enough free disk space.
  rules,              // The node violates a specification that blocks writes: see policy/.
  too_large,          // The values that the call reads are larger than one call may hold.
  too_many_elements,  // The call reads or changes more elements than one call may.
  too_many_attempts,  // The call still has cache misses after many retries.
  overloaded,         // Too many calls are waiting.
  not_running,        // The node is stopping.
  alone,              // The write needs a synchronous replica, and none is available.
  unconfirmed,        // The same, but detected after the write was applied. The write is kept.
  leaving,            // The node is handing over its data, to leave the cluster.
  left,               // It has done so.
  forgotten,          // It has handed over at its last shutdown, and was forgotten afterwards.
  out_of_scope,       // This node is a satellite, and the key is not one of its own.
  not_uploadable,     // The key is under a write prefix, but the write would not fit into a row.
  expired_early,      // Only this satellite's lead has ended the mirrored key, or a part of it.
};

enum class Lifecycle : std::uint8_t { starting, serving, renewing, stopping };

// The conditions that can keep a node from accepting changes.
struct WriteConditions {
  Lifecycle lifecycle = Lifecycle::serving;
  bool is_disk_full = false;
  bool is_out_of_space = false;  // The disk has refused what the store holds already.
  bool are_rules_broken = false;
  std::optional<Refusal> departure{};  // See LocalWriter::set_departure.
};

struct Change {
  bool needs_space = true;   // False: it only deletes.
  bool is_of_rules = false;  // It writes rules of the fleet (policy/).
};

// Returns none if the change is accepted, possibly after a short pause (Replica::must_pause). This
// is the only place that makes this decision.
constexpr std::optional<Refusal> refusal_of(const Change& change,
                                            const WriteConditions& conditions) {
  if (conditions.lifecycle == Lifecycle::stopping) return Refusal::not_running;
  if (conditions.lifecycle == Lifecycle::renewing) return Refusal::new_id;
  if (conditions.lifecycle == Lifecycle::starting) return Refusal::no_roster;
  if (conditions.departure) return conditions.departure;
  if (conditions.is_disk_full) {
    // A change that frees space is accepted, even against the rules.
    if (change.needs_space || conditions.is_out_of_space) return Refusal::disk_full;
    return std::nullopt;
  }
  // Rules can always be replaced.
  if (conditions.are_rules_broken && !change.is_of_rules) return Refusal::rules;
  return std::nullopt;
}

}
