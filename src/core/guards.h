#pragma once
// Guards let test programs disable one protocol rule at a time, to prove that some test then fails
// (tests/support/guards.h). The daemon cannot disable them. A guard in src/ may only skip a rule;
// deliberately wrong algorithms belong in tests/support/mutants.py or in the model.

#include <cstdint>

namespace starling::core {

enum class Guard : std::uint8_t {
  none,
  // ---- which records are accepted and sent
  rumour_horizon,     // A rumour at or below the receiver's horizon is refused.
  rumour_interval,    // So is a rumour written outside its origin's membership interval.
  durable_first,      // No other node holds a record that its writer may still lose.
  session_horizon,    // A session is valid for one horizon and one roster.
  session_members,    // Both sides of a session are members of that roster.
  behind_gives_none,  // A node that is behind sends no record from at or below the horizon.
  behind_lets_go,     // It removes such a record from its tree if a current member lacks it.
  never_drops,        // It keeps that record on the rescue list, even if the members had known it.
  hidden_tombstones,  // It sets a passed tombstone aside if a current member has an older value.
  tombstone_window,   // The horizon stays a window behind the lowest acknowledgement.
  brought_merges,     // Above the horizon, records from before their writer joined merge, too.
  // ---- hosts that return after they were removed as absent
  unseen_merges,         // A write that no member has stored is merged, even below the horizon.
  publish_before_purge,  // Each member publishes what it has stored of such a host before a purge.
  publish_on_removal,    // It first does so when it hears of the removal.
  publication_spreads,   // After a later publication, purges wait until all members have heard it.
  absent_deletes_count,  // A passed delete of such a host replaces a member's older record.
  unseen_by_value,       // The stamp of the value decides, not that of an amendment.
  unseen_successor,      // A write is also merged if the members still hold an older version.
  predecessor_in_time,   // But not if that version may have been brought back itself.
  purged_persist,        // A TTL is not merged if the members hold its generation without one.
  unseen_keeps_ttl,      // Otherwise the TTL of an unseen element is merged, whoever wrote it.
  unseen_element_ends,   // An unseen element that has expired becomes a tombstone.
  compare_before_purge,  // A node that is behind purges only after a complete comparison.
  // ---- what is known to be complete
  roster_restart,       // A new roster lowers the frontiers and acknowledgements that it outdates.
  kept_up_to_since,     // Acknowledgements stay at most up to the `since` of each newcomer.
  uncovered_lowers,     // A record from before its writer's `since` lowers the frontiers.
  durable_frontiers,    // Only data that survives power loss counts for a frontier.
  leased_frontiers,     // A root raises a frontier only if a durable lease covers its cut.
  same_horizon,         // Roots are compared only under one horizon and one roster.
  horizon_roster,       // A horizon is taken only from a node with the same roster.
  completeness_shield,  // The store keeps tombstones above min(horizon, completeness).
  loss_is_behind,       // A node that lost data is behind until that time is complete again.
  own_acknowledgement,  // A horizon that a member has not acknowledged itself proves a copy of it.
  // ---- membership
  new_origin,            // A node whose store was restored from a backup continues under a new id.
  late_interval,         // A member new to a history counts only above the reach of that history.
  joiner_is_behind,      // The completeness that a joiner had in its former cluster does not count.
  known_to_all,          // Of a forgotten member, only records that all current members hold count.
  wait_for_others,       // A node acknowledges nothing while a roster is uncommitted.
  entry_keeps_roster,    // A store that enters takes its inviter's roster, or keeps its own.
  entry_since,           // Its interval begins above zero.
  entry_horizon,         // It gives up its horizon,
  entry_completeness,    // and its completeness.
  current_refuses,       // A current node refuses a horizon that has moved without it.
  host_check,            // A store that starts on another host enters again.
  stamps_ahead,          // Records stamped far ahead are set aside when the clock is corrected.
  forgotten_stay,        // A node that returns by invitation still knows the forgotten ids.
  newest_key,            // A node that knows a newer key of a member refuses the older ones.
  other_key_refused,     // A node that greets with another key than that of its id gets no link.
  forgotten_refused,     // Nor does a forgotten node.
  forgotten_unheard,     // Its datagrams and its clock do not count either.
  unvouched_members,     // A roster that has missed an expulsion vouches for no new key.
  overlap_is_copy,       // Two processes of one member that live at the same time use copies.
  only_overlap_is_copy,  // A process that follows another one is a restart.
  own_key_is_copy,       // Another process with the key of this node uses a copy.
  ahead_alone,           // Without a source, no node follows a young date that is far ahead.
  ahead_together,        // No node goes back below a time that a member has confirmed.
  // ---- TTLs and counters
  horizon_settles,       // The horizon waits for writes concurrent with the records that it passes.
  longest_generation,    // A write goes into the generation of its key that ends last.
  new_generation,        // A generation that has ended here is never written again.
  reuse_removes_ttl,     // A key that is created in a generation whose TTL runs loses that TTL.
  share_per_generation,  // A node's share in a new generation leaves its older shares alone.
  expire_all,            // EXPIRE and PERSIST change every generation that their node reads.
  delete_leaves_ttl,     // SET and DEL leave TTL records alone.
  ended_stay,            // An ended generation is only hidden until the horizon passes its end.
  late_writes_journaled,  // What was written after that end goes into the journal.
  no_late_rumours,        // No rumour of an element is taken that this node must have had already.
  increment_copies_ttl,   // The first increment of a string or field copies its TTL into a record.
  expire_of_number,       // A new TTL of a string or field that is a number goes there, too.
  purged_share_ends,      // A reset share is not continued once a peer may have purged it.
  merge_reinstates_ttl,   // A retired TTL record that meets a share with a gain is reinstated.
  write_reinstates_ttl,   // So is one under which this node increments.
  // ---- stubs
  stub_has_ended,           // A stub is refused while its record would be live on this node.
  revived_stub_goes,        // A stub whose generation runs again is removed,
  revived_stub_tombstone,   // and leaves a tombstone with its stamp.
  late_write_stays_whole,   // An element that was written after its end never becomes a stub.
  amended_stays_whole,      // Nor does an amended field, until its own TTL is over.
  stub_keeps_stored_value,  // A stub that amends a stored value does not drop it.
  // ---- replacing a collection
  replacement_last,    // The base record of a replacement is made after its elements.
  replacement_no_gap,  // Its rumour is refused if a rumour with its elements may be missing.
  replacement_held,    // A repair holds it back until its elements are stored.
  // ---- writes that never pause
  successor_has_value,    // An amendment without its value is no successor of that value.
  successor_before_base,  // An element is not skipped if its replacement is sent.
  held_after_successors,  // A skipped version counts as held when its successor is.
  cover_without_refusal,  // A repair proves nothing if either side has refused a record.
  cover_first_cut,        // It proves only its first cut.
  cover_after_removal,    // If a record was removed meanwhile, the next repair must end.
  frontier_successors,    // A frontier is passed on only at a cut that has all its successors.
  // ---- history and undo
  row_of_delete,          // A tombstone that is overwritten leaves a row.
  row_of_late_loser,      // So does a record that arrives late and loses,
  row_of_dead_arrival,    // an element that arrives below the floor,
  row_of_swept,           // an element that a sweep removes for a delete,
  row_of_ended,           // an element or share of a generation that has ended,
  row_of_purged_ttl,      // and the TTL record of that generation.
  trace_of_base,          // The head of a base record is kept if it may have ended elements.
  past_shares_joined,     // A past cut joins the versions of a share.
  step_in_ledger,         // Cuts whose rows were left out under load are not read.
  row_of_other_member,    // A record that another member replaces leaves a row even without a cut.
  row_before_creation,    // So does a TTL that the creation of its key removes.
  undo_ttl_of_recreated,  // Undo also restores the TTL of a key that was created again.
  undo_takes_ended,       // It takes the shares of others if their generation has ended.
  undo_ttl_of_shares,     // It gives the restored TTL to the shares that are left.
                          // ---- decisions by vote
  voters_named,           // Only the keys of a list count, not other members.
  persons_first,          // A voter automatically signs only what people approved.
  one_vote_per_number,    // A voter signs rising numbers only.
  under_signed_lists,     // A decision must be made under each undecided list that its signer has
                          // signed.
  ballot_durable,         // A voter remembers its ballot across a restart.
  decision_durable,       // A node keeps the decision that it follows outside of the records.

  // ---- streams
  id_on_arrival,       // An entry gets its id on each node when it is shown there.
  count_keeps_ids,     // It keeps that id when its key is counted again.
  entry_waits,         // It waits until its predecessor has been shown.
  late_entry_waits,    // It also waits if a later entry of its writer has been shown.
  frontier_ends_wait,  // The wait ends when the node holds all earlier writes of the writer,
  silence_ends_wait,   // or when the writer has been silent for long.
  trim_leaves_floor,   // A trim never writes the base record.

  // ---- downloads of satellites
  removal_waits,        // A record is removed only if the upstream is complete up to it.
  removal_after_base,   // An element stays until the base record that has ended it arrives.
  placeholder_waits,    // A field stays while the upstream fetches the value of its placeholder.
  ttl_leaves_last,      // A TTL record is removed after its key's elements,
  ttl_stays_for_kept,   // and only if none of them was kept.
  upstream_horizon,     // The upstream must be complete up to the highest horizon seen,
  horizon_is_saved,     // which survives a restart.
  kept_compared_again,  // A record that was kept, or has won a merge, causes another comparison.
  gap_compared,         // So does a gap in the change log,
  absent_compared,      // and a logged record that is absent.
  shares_replaced,      // The shares of an upstream that is complete are not joined.

  // ---- uploads of satellites
  upload_synced,        // A satellite uploads only what is durable.
  old_upload_first,     // A new link waits for the calls of the old one.
  receipt_waits,        // A receipt counts only on a member that holds its writer's earlier writes,
  position_known,       // and only for a satellite that holds the entry at its position.
  download_complete,    // A new disk downloads its write prefixes from a complete member.
  old_disk_stops,       // A disk with a lower number than the members' uploads no rows.
  overwrites_compared,  // A write prefix is compared after a gap, or another host's write.
  sizes_compared,       // So is a key that has another size at the upstream.

  // ---- within one node
  value_hash,  // A record whose value does not match its hash counts as missing.
  last_of_them,
};

// Whether the rule is in force: always, unless a test program replaces this function.
bool holds(Guard rule);

// Returns `condition`, or true if the rule is disabled.
inline bool meets(Guard rule, bool condition) { return condition || !holds(rule); }

}
