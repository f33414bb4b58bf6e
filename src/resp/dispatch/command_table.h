#pragma once
// The command table, which drives dispatch, arity checks, COMMAND and the HELP subcommands.

#include <span>
#include <string>

#include "resp/dispatch/command.h"

namespace starling::resp {

// The rows of a container's subcommands follow the container's own row.
std::span<const Command> command_table();

// By name, ignoring case; null when there is no such row. Subcommands are named "container|sub".
const Command* find_command(core::BytesView name);
// The rows of `container` that name its subcommands.
std::span<const Command> subcommands_of(const Command& container);

// The error text for a command that has no row: why it is refused, or that it is unknown.
std::string unknown_command_error(const Arguments& arguments);
std::string unknown_subcommand(const Command& container, core::BytesView subcommand);

// Added to the summary of every command that reads before it writes.
inline constexpr std::string_view per_node_note =
    " Decided on this node alone: it can succeed on two nodes, in which case the later write wins.";
std::string summary_of(const Command& command);

}
