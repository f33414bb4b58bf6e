#pragma once
// The library available to scripts. This header depends on Lua, so include it only from .cc files.
//
// Some standard Lua functions can run for hours or allocate unbounded memory in a single
// instruction. These are either replaced or charged for their work in advance.

#include <cstddef>
#include <cstdint>
#include <lua5.1/lua.hpp>
#include <optional>
#include <span>
#include <string>

#include "core/bytes.h"
#include "core/prng.h"
#include "resp/lua/script_engine.h"
#include "resp/protocol/reply.h"

namespace starling::resp {

// The running script, as its functions see it. It is the user data of Lua's allocator.
struct ScriptWork {
  ScriptCommands* commands = nullptr;
  Protocol protocol = Protocol::resp2;  // The protocol in which commands answer the script.
  std::uint64_t steps = 0;
  std::uint64_t steps_max = 0;
  std::size_t memory_max = 0;
  std::size_t unfinished_bytes = 0;  // Results of gsub that are being built outside of Lua.
  bool is_running = false;
  bool has_set_json = false;              // It has changed how JSON is read or written.
  bool must_get_memory = false;           // A library is running whose allocations must not fail.
  std::optional<std::string> stopped_by;  // The error for the client; empty: no reply at all.
  core::Prng random{0};                   // The same in each run of one call.

  virtual ~ScriptWork() = default;
  virtual void on_stop() = 0;
  virtual std::size_t memory_left() const = 0;
  // Steps are an estimate. This stops the script if they were wrong.
  virtual void look_at_clock() = 0;
  // As ScriptCommands::run.
  virtual std::optional<std::string> run_command(Arguments arguments, Reply& reply) = 0;
  void stop(std::string why);
  // Counts `count` steps. False if that exceeds the limit; the script is then stopped.
  bool has_spent(std::uint64_t count);
  // The same, but raises an error in Lua.
  void spend(lua_State* lua, std::uint64_t count);
};

// These run under lua_cpcall.
int open_script_library(lua_State* lua);
int renew_json(lua_State* lua);
// Leaves a function on the stack, or an error text and returns false.
bool compile_script(lua_State* lua, core::BytesView source);
void set_script_input(lua_State* lua, std::span<const core::Bytes> keys,
                      std::span<const core::Bytes> arguments);
// Appends the value on top of the stack, as Redis translates it.
void write_script_result(lua_State* lua, Reply& reply);

}
