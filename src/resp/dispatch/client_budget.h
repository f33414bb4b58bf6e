#pragma once
// The memory budget for client buffers, and how it is divided among their uses.

#include <cstddef>

namespace starling::resp {

struct ClientBudget {
  std::size_t total = 0;

  // ---- one client
  // The most that one command, transaction or reply may reserve. A larger reservation would never
  // be granted.
  std::size_t one_client() const { return total / 4 * 3; }
  // The arguments of a command; its reply; the changes of a transaction or script. RespSettings
  // raises these three if the largest value needs more.
  std::size_t arguments() const { return total / 6; }
  std::size_t reply() const { return total / 3; }
  std::size_t changes() const { return total / 3; }
  // The limit for a reply with two of the largest values.
  std::size_t raised_reply() const { return total / 16 * 15; }
  // A reply that is gathered in several calls, and reserved before the first.
  std::size_t gathered_reply() const { return total / 2; }
  // The least that a transaction with a long command reserves, because more may follow.
  std::size_t long_transaction() const { return total / 12; }

  // ---- all clients together
  // The limit for all commands with many arguments that are being read concurrently. It therefore
  // also limits the keys of a single command.
  std::size_t long_commands() const { return total / 4; }
  // Above this, new large arguments wait. The rest is for the answers of earlier commands.
  std::size_t large_arguments() const { return total / 3 * 2; }
  // Answers leave this much free for small commands, which never wait.
  std::size_t small_commands() const { return total / 8; }
  // With less free memory, writes reserve their answers first, and a large WATCH is refused.
  std::size_t headroom() const { return total / 2; }
  // Above this, no further command runs in the turn.
  std::size_t overdraft() const { return total / 4 * 5; }
  // The table of client-side caching. It is not counted in `total`.
  std::size_t tracking() const { return total / 6; }
  // The node learns how much clients hold in steps of this size.
  std::size_t report_step() const { return total / 8 + 1; }
};

}
