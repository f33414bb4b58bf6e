#pragma once
// Messages shared by several commands. Clients match on error codes and on the messages that mimic
// Redis, so those must not change.

#include <fmt/core.h>

#include <string>
#include <string_view>

#include "core/limits.h"
#include "resp/limits.h"

namespace starling::resp::texts {

// The version of Redis whose behaviour we follow. Clients choose their features by it.
inline constexpr std::string_view redis_version = "8.0.0";

inline constexpr std::string_view no_client_to_redirect =
    "ERR The client ID you want redirect to does not exist";
inline constexpr std::string_view too_many_prefixes =
    "ERR too many prefixes to track, for this client or across all clients; use fewer or shorter "
    "prefixes";

inline constexpr std::string_view syntax = "ERR syntax error";
inline constexpr std::string_view wrong_type =
    "WRONGTYPE Operation against a key holding the wrong kind of value";
inline constexpr std::string_view not_an_integer = "ERR value is not an integer or out of range";
inline constexpr std::string_view not_a_float = "ERR value is not a valid float";
inline constexpr std::string_view not_positive = "ERR value is out of range, must be positive";
inline constexpr std::string_view no_numkeys = "ERR numkeys should be greater than 0";
inline constexpr std::string_view numkeys_too_large =
    "ERR Number of keys can't be greater than number of args";
inline constexpr std::string_view offset = "ERR offset is out of range";
inline constexpr std::string_view not_operator =
    "NOPERM this command is for operators; connect through the unix socket, as the starling CLI "
    "does, or set [resp] password_file or acl_file and authenticate with a password";
inline constexpr std::string_view values_for_operators =
    "NOPERM this request can reveal deleted values, so it is for operators; connect through the "
    "unix socket, or authenticate with a password as a user that may run STARLING PAST";
inline constexpr std::string_view noauth = "NOAUTH Authentication required.";
inline constexpr std::string_view wrongpass =
    "WRONGPASS invalid username-password pair or user is disabled.";
inline constexpr std::string_view out_of_memory =
    "OOM command not allowed when used memory > 'maxmemory'.";
inline constexpr std::string_view exec_abort =
    "EXECABORT Transaction discarded because of previous errors.";
inline constexpr std::string_view not_in_transaction =
    "ERR Command not allowed inside a transaction";
inline constexpr std::string_view pattern_too_long =
    "ERR pattern is too long: the limit is 1024 bytes";
static_assert(limits::pattern_bytes_max == 1024);
inline constexpr std::string_view no_database = "ERR DB index is out of range";
inline constexpr std::string_view invalid_cursor = "ERR invalid cursor";
inline constexpr std::string_view reply_too_large =
    "ERR the reply exceeds the output limit for a connection, which depends on the memory setting; "
    "request less data at a time";
inline constexpr std::string_view too_many_messages =
    "ERR too many messages are queued for subscribers, so this one was dropped; try again later";
inline constexpr std::string_view too_many_clients = "ERR max number of clients reached";

inline constexpr std::string_view invalid_client_name =
    "ERR Client names cannot contain spaces, newlines or special characters.";

inline constexpr std::string_view key_too_large =
    "ERR key exceeds maximum allowed size: the limit is 4096 bytes";
static_assert(core::limits::key_bytes_max == 4096);
inline constexpr std::string_view element_too_large =
    "ERR element exceeds maximum allowed size: a long name and its value must total less than 16 "
    "MiB";
static_assert(core::limits::value_bytes_max == 16 * 1024 * 1024);
// `bytes_max`: the setting value_max.
inline std::string value_too_large(std::size_t bytes_max) {
  return fmt::format(
      "ERR string exceeds maximum allowed size (proto-max-bulk-len): value_max is {} bytes",
      bytes_max);
}
inline std::string command_too_large(std::size_t bytes_max) {
  return fmt::format(
      "ERR command exceeds maximum allowed size: its arguments are limited to {} bytes in total; "
      "split it into several commands",
      bytes_max);
}

inline std::string too_many_arguments(std::size_t arguments_max) {
  return fmt::format(
      "ERR command exceeds maximum allowed size: there is only enough memory for {} arguments of "
      "this size; split it into several commands",
      arguments_max);
}

// `keys_max`: what would fit if no other client needed memory.
inline std::string too_many_keys(std::size_t keys_max) {
  return fmt::format(
      "OOM command needs too much memory: the memory setting allows enough for {} keys of this "
      "size; split it into several commands",
      keys_max);
}

// Errors for commands that touch too many elements. The command has no effect.
inline std::string elements_too_large(std::size_t bytes_max) {
  return fmt::format(
      "OOM the command needs more than {} bytes to copy elements, the most that the memory setting "
      "allows; use smaller batches, with HSCAN, SSCAN or ZSCAN",
      bytes_max);
}
inline std::string changes_too_many(std::size_t elements) {
  return fmt::format(
      "ERR the command would change {} elements, but a single call can change at most {} records; "
      "use smaller batches",
      elements, core::limits::call_records_max);
}
inline constexpr std::string_view looks_up_too_many =
    "ERR the command would look up more than 262144 individual elements; use smaller batches, with "
    "HSCAN, SSCAN or ZSCAN";
static_assert(limits::call_lookups_max == 262144);

// Errors that reject a whole transaction. None of its commands take effect.
inline std::string transaction_too_large(std::size_t bytes_max, std::size_t commands_max) {
  return fmt::format(
      "OOM the transaction is too large: the memory setting limits it to {} bytes, enough for {} "
      "commands of this size; split it into several transactions, or send the commands without "
      "MULTI (in redis-py, use pipeline(transaction=False))",
      bytes_max, commands_max);
}
inline std::string exec_reply_too_large(std::size_t bytes_max) {
  return fmt::format(
      "EXECABORT Transaction discarded: its reply would exceed {} bytes, the most that the memory "
      "setting allows; request less data at a time",
      bytes_max);
}
inline constexpr std::string_view exec_composes_too_much =
    "EXECABORT Transaction discarded: it contains too many commands like INFO or COMMAND, whose "
    "replies are slow to generate; send them without MULTI";
inline constexpr std::string_view exec_takes_too_long =
    "EXECABORT Transaction discarded: it would hold up other clients for too long; split it into "
    "several transactions, or raise script_steps";
inline constexpr std::string_view earlier_commands_too_long =
    "ERR the command was not run because earlier commands in its transaction took too long; use "
    "several transactions, or raise script_steps";
inline std::string exec_writes_too_much(std::size_t bytes_max) {
  return fmt::format(
      "EXECABORT Transaction discarded: it would write more than {} bytes, the most that the "
      "memory setting allows; split it into several transactions",
      bytes_max);
}

// `error`: that of the script or command that has reached a limit, encoded.
inline std::string exec_stopped(std::string_view error) {
  const auto text = error.substr(error.find(' ') + 1);
  return "EXECABORT Transaction discarded: " + std::string{text.substr(0, text.find('\r'))};
}
inline std::string exec_scripts_too_long(std::uint64_t steps_max) {
  return fmt::format(
      "EXECABORT Transaction discarded: its scripts took more than {} steps in total; split it "
      "into several transactions, or raise script_steps",
      steps_max);
}

// Errors that abort a script. None of its writes take effect.
inline std::string script_steps(std::uint64_t steps_max) {
  return fmt::format(
      "ERR the script was stopped after {} steps, and nothing was written; do less work per call, "
      "or raise script_steps",
      steps_max);
}
inline std::string script_memory(std::size_t bytes_max) {
  return fmt::format(
      "OOM the script was stopped because it needed more than {} bytes of memory, and nothing was "
      "written; do less work per call",
      bytes_max);
}
inline std::string script_writes_too_much(std::size_t bytes_max) {
  return fmt::format(
      "OOM the script was stopped because it tried to write more than {} bytes, and nothing was "
      "written; do less work per call",
      bytes_max);
}
inline constexpr std::string_view script_too_long =
    "ERR the script is too long: the limit is 1 MiB";
static_assert(limits::script_text_bytes_max == 1024 * 1024);

inline std::string only_listening(std::string_view command) {
  return fmt::format(
      "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
      "allowed in this context",
      command);
}

inline std::string wrong_arity(std::string_view command) {
  return fmt::format("ERR wrong number of arguments for '{}' command", command);
}

}
