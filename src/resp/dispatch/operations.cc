#include "resp/dispatch/operations.h"

#include <utility>
#include <variant>

#include "core/hybrid_clock.h"

namespace starling::resp {
namespace {

std::string advice_for(node::PairHindrance hindrance) {
  switch (hindrance) {
    case node::PairHindrance::clock:
      return "this host's clock is ahead of the second host's; see starling doctor";
    case node::PairHindrance::no_room:
      return "the second host is short of disk space; DEL and UNLINK still take effect";
    case node::PairHindrance::none:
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
  return core::Hlc::from_ms(core::hlc_of(service_.world.now().wall).ms() + *clock_lead_ms_);
}

std::string AskingOperation::failure_of(const node::LocalReply& answer) const {
  if (const auto* result = std::get_if<node::AdminResult>(&answer)) return "ERR " + result->text;
  const auto* refused = std::get_if<node::Refused>(&answer);
  if (refused == nullptr) return "ERR the node gave an unexpected answer";
  return text_of(*refused);
}

Operation::Step AskingOperation::fail(Reply& reply, core::BytesView text) {
  reply.error(text);
  return Step::done;
}

std::nullptr_t refuse(Reply& reply, core::BytesView text) {
  reply.error(text);
  return nullptr;
}

std::string text_of(const node::Refused& refused) {
  const auto amount = std::to_string(refused.amount);
  switch (refused.why) {
    case node::Refusal::loading:
      return "LOADING starling is opening its store";
    case node::Refusal::first_sync:
      return "LOADING starling has not finished its first sync with the cluster";
    case node::Refusal::no_roster:
      return "LOADING starling is waiting for a first answer of its cluster";
    case node::Refusal::new_id:
      return "LOADING starling is taking a new id, then restarting";
    case node::Refusal::record_ahead:
      return "ERR the stored record is stamped too far in the future to be overwritten";
    case node::Refusal::value_in_transit:
      return "TRYAGAIN the TTL cannot be changed yet: this host has received increments, but not "
             "the value that they were added to. Nothing was changed; retry, or overwrite the "
             "value";
    case node::Refusal::corrupt:
      return "ERR the stored record is corrupt; repair replaces it with the copy of a peer";
    case node::Refusal::disk_full:
      return "ERR disk is " + amount +
             " % full, writes are refused until space is freed: DEL, UNLINK and trims are "
             "accepted; see starling doctor";
    case node::Refusal::rules:
      return "ERR this node violates the rules of the fleet, writes are refused: see starling "
             "health --spec";
    case node::Refusal::too_large:
      return "ERR one call may read 8 MiB of values; ask for less at once";
    case node::Refusal::too_many_elements:
      return "ERR the command reads or changes too many elements at once, and has changed nothing; "
             "work in parts, for instance with HSCAN, SSCAN or ZSCAN";
    case node::Refusal::too_many_runs:
      return "ERR the command had to wait for the disk too often, and has changed nothing; try "
             "again, or work in parts";
    case node::Refusal::overloaded:
      return "ERR too many calls wait for the disk, try again";
    case node::Refusal::not_running:
      return "ERR starling is stopping";
    case node::Refusal::leaving:
      return "READONLY this node is leaving the cluster; write to another member";
    case node::Refusal::left:
      return "READONLY this node has left the cluster; write to a member";
    case node::Refusal::forgotten:
      return "READONLY this node was removed from the cluster after its last shutdown; see "
             "starling doctor";
    case node::Refusal::alone:
      if (refused.amount > 0) {
        return "NOREPLICAS the write has timed out behind " + amount +
               " bytes of unconfirmed writes, so it was not made: try again, or raise ack_timeout";
      }
      return "NOREPLICAS no second host can confirm the write, so it was not made: " +
             advice_for(refused.hindrance);
    case node::Refusal::unconfirmed:
      return "UNCONFIRMED stored on this host only: " + advice_for(refused.hindrance);
  }
  return "ERR refused";
}

}
