#pragma once
// Code shared by the commands that pop from lists and sorted sets: checking allow_pops, choosing
// among several keys, and blocking.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "core/function_ref.h"
#include "resp/dispatch/command.h"

namespace starling::resp {

inline constexpr std::string_view no_jobs_before_rescue =
    "ERR this host cannot deliver jobs while its rescue list contains queue removals, because "
    "finished jobs would run again. Apply or discard the removals; see starling conflicts rescue "
    "list";

struct PopOptions {
  std::size_t first_key = 1;  // Indexes of arguments.
  std::size_t end_of_keys = 2;
  bool is_from_front = true;  // LEFT or MIN.
  std::uint64_t count = 1;
  std::optional<std::uint64_t> timeout_ms{};  // None: the command does not block.
};

// These return none if they have written an error.
// Milliseconds, from an argument in seconds.
std::optional<std::uint64_t> pop_timeout_at(DataCall& call, std::size_t index);
// KEY... TIMEOUT
std::optional<PopOptions> parse_blocking_pop(DataCall& call);
// [TIMEOUT] NUMKEYS KEY... END [COUNT n]
std::optional<PopOptions> parse_multiple_pop(DataCall& call, crdt::Type type);

// False: this host may not pop from one of the keys now, and the call is stopped.
bool may_pop(DataCall& call, const PopOptions& options);
// The part of may_pop() that also applies to the pops that every host may run, such as SPOP.
bool reserve_space_for_job(DataCall& call);
// Notes for `starling doctor` if the key belongs to a library that loses jobs between hosts.
void note_queue(DataCall& call, std::size_t index);

// Calls `pop` with the first key that has elements, and with its index. If there is none, replies
// a null array, and blocks if the command has a timeout.
void pop_from_first(DataCall& call, crdt::Type type, const PopOptions& options,
                    core::FunctionRef<void(node::Collection&, std::size_t index)> pop);

}
