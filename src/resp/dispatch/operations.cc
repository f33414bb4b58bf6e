#include "resp/dispatch/operations.h"

#include <utility>
#include <variant>

#include "core/hybrid_clock.h"
#include "resp/dispatch/permissions.h"

namespace starling::resp {
namespace {

std::string advice_for(node::PairProblem problem) {
  switch (problem) {
    case node::PairProblem::clock:
      return "this host's clock is ahead of the second node's; see starling doctor";
    case node::PairProblem::no_space:
      return "the second node is low on disk space; DEL and UNLINK still take effect";
    case node::PairProblem::none:
      break;
  }
  return "see starling doctor";
}

}

void AskingOperation::ask_scan(core::Range range, std::size_t records, std::uint64_t cursor) {
  service_.world.submit(node::LocalScan{reply_to_, std::move(range), records, cursor});
}

core::Hlc AskingOperation::now() {
  if (!clock_lead_ms_) clock_lead_ms_ = service_.world.status().clock_lead_ms;
  return core::hlc_of({service_.world.now().wall.ms + *clock_lead_ms_});
}

std::string AskingOperation::failure_of(const node::LocalReply& answer) const {
  if (const auto* result = std::get_if<node::AdminResult>(&answer)) return "ERR " + result->text;
  const auto* refused = std::get_if<node::Refused>(&answer);
  if (refused == nullptr) return "ERR the node returned an unexpected reply";
  return text_of(*refused);
}

Operation::Step AskingOperation::fail(Reply& reply, core::BytesView text) {
  reply.error(text);
  return Step::done;
}

reports::Values values_for(Caller caller) {
  return can_read_history(caller.session, caller.service.settings) ? reports::Values::shown
                                                                   : reports::Values::hidden;
}

std::nullptr_t refuse(Reply& reply, core::BytesView text) {
  reply.error(text);
  return nullptr;
}

std::string text_of(const node::Refused& refused) {
  const auto amount = std::to_string(refused.amount);
  switch (refused.why) {
    case node::Refusal::loading:
    case node::Refusal::first_sync:
    case node::Refusal::no_roster:
    case node::Refusal::new_id:
      // Programs compare the whole sentence. INFO and STARLING STATUS give the reason.
      return "LOADING Redis is loading the dataset in memory";
    case node::Refusal::record_ahead:
      return "ERR the stored record has a timestamp too far in the future to be overwritten";
    case node::Refusal::value_in_transit:
      return "TRYAGAIN the TTL cannot be changed yet: this host has received increments, but not "
             "the value that they were added to. Nothing was changed; retry, or overwrite the "
             "value";
    case node::Refusal::corrupt:
      return "ERR the stored record is corrupt; repair will replace it with a peer's copy. A "
             "satellite's own keys are not repaired: write the key again, or delete it";
    case node::Refusal::disk_full:
      if (refused.is_out_of_inodes) {
        return "ERR disk has no free inodes, so writes and deletes are refused until other files "
               "are removed; see starling doctor";
      }
      return "ERR disk is " + amount +
             " % full, so writes are refused until space is freed. DEL, UNLINK and trims are "
             "refused too if the reserved space runs out; see starling doctor";
    case node::Refusal::rules:
      return "ERR writes are refused because this node violates the fleet's rules; see starling "
             "health --spec";
    case node::Refusal::too_large:
      return "ERR a single call can read at most 8 MiB of values; request less data at a time";
    case node::Refusal::too_many_elements:
      return "ERR the command reads or changes too many elements, so nothing was changed; use "
             "smaller batches, for example with HSCAN, SSCAN or ZSCAN";
    case node::Refusal::too_many_attempts:
      return "ERR the command had to wait for the disk too often, so nothing was changed; try "
             "again, or use smaller batches";
    case node::Refusal::overloaded:
      return "ERR too many commands are waiting for the disk; try again";
    case node::Refusal::not_running:
      return "ERR starling is stopping";
    case node::Refusal::leaving:
      return "READONLY this node is leaving the cluster; write to another member";
    case node::Refusal::left:
      return "READONLY this node has left the cluster; write to a member";
    case node::Refusal::out_of_scope:
      return "NOPERM this satellite cannot write that key; starling status shows its scope";
    case node::Refusal::expired_early:
      return "ERR this satellite's time is ahead, so a key has expired too early here; see "
             "starling doctor";
    case node::Refusal::not_uploadable:
      return "ERR this satellite could not upload that: a write prefix takes no lists, streams or "
             "field TTLs, keys of up to 256 bytes, and values of up to 1 MiB";
    case node::Refusal::forgotten:
      return "READONLY this node was removed from the cluster after its last shutdown; see "
             "starling doctor";
    case node::Refusal::alone:
      if (refused.amount > 0) {
        return "NOREPLICAS the write timed out behind " + amount +
               " bytes of unconfirmed writes and was not applied; try again, or raise ack_timeout";
      }
      return "NOREPLICAS no second node can confirm the write, so it was not applied: " +
             advice_for(refused.problem);
    case node::Refusal::unconfirmed:
      return "UNCONFIRMED stored on this host only: " + advice_for(refused.problem);
  }
  return "ERR refused";
}

}
