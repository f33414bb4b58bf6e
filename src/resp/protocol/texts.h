#pragma once
// Texts that several commands share. Clients match on them, so they must not change.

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
    "ERR too many prefixes to track, of this client or of all together; use fewer and shorter ones";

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
    "NOPERM this command is for operators: use the unix socket, as starling does, "
    "or set [resp] password_file or acl_file and authenticate with a password";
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
    "ERR pattern is too long: it may have 1024 bytes";
static_assert(limits::pattern_bytes_max == 1024);
inline constexpr std::string_view no_database = "ERR DB index is out of range";
inline constexpr std::string_view invalid_cursor = "ERR invalid cursor";
inline constexpr std::string_view reply_too_large =
    "ERR the reply exceeds the output limit of a connection, which follows from the setting "
    "memory; ask for less at once";
inline constexpr std::string_view too_many_messages =
    "ERR too many messages wait for their subscribers: this one was dropped, try again later";
inline constexpr std::string_view too_many_clients = "ERR max number of clients reached";

inline constexpr std::string_view invalid_client_name =
    "ERR Client names cannot contain spaces, newlines or special characters.";

inline constexpr std::string_view key_too_large =
    "ERR key exceeds maximum allowed size: it may have 4096 bytes";
static_assert(core::limits::key_bytes_max == 4096);
inline constexpr std::string_view element_too_large =
    "ERR element exceeds maximum allowed size: a long name and its value must be below 16 MiB "
    "together";
static_assert(core::limits::value_bytes_max == 16 * 1024 * 1024);
// `bytes_max`: the setting value_max.
inline std::string value_too_large(std::size_t bytes_max) {
  return "ERR string exceeds maximum allowed size (proto-max-bulk-len): the setting value_max is " +
         std::to_string(bytes_max) + " bytes";
}
inline std::string command_too_large(std::size_t bytes_max) {
  return "ERR command exceeds maximum allowed size: its arguments may have " +
         std::to_string(bytes_max) + " bytes together; send several commands";
}

inline std::string too_many_arguments(std::size_t arguments_max) {
  return "ERR command exceeds maximum allowed size: there is memory for " +
         std::to_string(arguments_max) + " arguments like these; send several commands";
}

// `keys_max`: what would fit if no other client needed memory.
inline std::string too_many_keys(std::size_t keys_max) {
  return "OOM command needs too much memory: there is enough for " + std::to_string(keys_max) +
         " keys like these, which follows from the setting memory; send several commands";
}

// Refusals of commands on many elements: nothing of them takes effect.
inline std::string elements_too_large(std::size_t bytes_max) {
  return "OOM the command needs more than " + std::to_string(bytes_max) +
         " bytes for copies of elements, which follows from the setting memory; work in parts, "
         "with HSCAN, SSCAN or ZSCAN";
}
inline std::string changes_too_many(std::size_t elements) {
  return "ERR the command would change " + std::to_string(elements) +
         " elements, but one call may change " + std::to_string(core::limits::call_records_max) +
         " records; work in parts";
}
inline constexpr std::string_view looks_up_too_many =
    "ERR the command would look up more than 262144 single elements; work in parts, with HSCAN, "
    "SSCAN or ZSCAN";
static_assert(limits::call_lookups_max == 262144);

// Refusals of whole transactions: nothing of them takes effect.
inline std::string transaction_too_large(std::size_t bytes_max, std::size_t commands_max) {
  return "OOM the commands of one transaction may take " + std::to_string(bytes_max) +
         " bytes of memory, which follows from the setting memory: enough for " +
         std::to_string(commands_max) +
         " like these; send several transactions, or the commands without MULTI, in redis-py with "
         "pipeline(transaction=False)";
}
inline std::string exec_reply_too_large(std::size_t bytes_max) {
  return "EXECABORT Transaction discarded: its reply would exceed " + std::to_string(bytes_max) +
         " bytes, which follows from the setting memory; ask for less at once";
}
inline constexpr std::string_view exec_composes_too_much =
    "EXECABORT Transaction discarded: too many commands like INFO or COMMAND are in it, whose "
    "texts take long; send them without MULTI";
inline constexpr std::string_view exec_takes_too_long =
    "EXECABORT Transaction discarded: it would hold up other clients for too long; send several "
    "transactions, or raise the setting script_steps";
inline constexpr std::string_view earlier_commands_too_long =
    "ERR the command was not run, because earlier ones of its transaction have taken too long; "
    "send "
    "several transactions, or raise the setting script_steps";
inline std::string exec_writes_too_much(std::size_t bytes_max) {
  return "EXECABORT Transaction discarded: it would write more than " + std::to_string(bytes_max) +
         " bytes, which follows from the setting memory; send several transactions";
}

// `error`: that of the script or command that has reached a limit, encoded.
inline std::string exec_stopped(std::string_view error) {
  const auto text = error.substr(error.find(' ') + 1);
  return "EXECABORT Transaction discarded: " + std::string{text.substr(0, text.find('\r'))};
}
inline std::string exec_scripts_too_long(std::uint64_t steps_max) {
  return "EXECABORT Transaction discarded: its scripts take more than " +
         std::to_string(steps_max) +
         " steps together; send several transactions, or raise the setting script_steps";
}

// Refusals of whole scripts: nothing of them takes effect.
inline std::string script_steps(std::uint64_t steps_max) {
  return "ERR the script was stopped after " + std::to_string(steps_max) +
         " steps and has written nothing; let it do less at once, or raise the setting "
         "script_steps";
}
inline std::string script_memory(std::size_t bytes_max) {
  return "OOM the script was stopped because it needs more than " + std::to_string(bytes_max) +
         " bytes of memory, and has written nothing; let it do less at once";
}
inline std::string script_writes_too_much(std::size_t bytes_max) {
  return "OOM the script was stopped because it writes more than " + std::to_string(bytes_max) +
         " bytes, and has written nothing; let it do less at once";
}
inline constexpr std::string_view script_too_long = "ERR the script is too long: it may have 1 MiB";
static_assert(limits::script_text_bytes_max == 1024 * 1024);

inline std::string only_listening(std::string_view command) {
  return "ERR Can't execute '" + std::string{command} +
         "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
         "context";
}

inline std::string wrong_arity(std::string_view command) {
  return "ERR wrong number of arguments for '" + std::string{command} + "' command";
}

}
