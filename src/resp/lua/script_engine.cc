#include "resp/lua/script_engine.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <functional>
#include <lua5.1/lua.hpp>
#include <map>
#include <string_view>
#include <utility>

#include "core/assert.h"
#include "identity/node_key.h"
#include "resp/limits.h"
#include "resp/lua/cpu_time.h"
#include "resp/lua/script_library.h"
#include "resp/protocol/texts.h"
#include "text/words.h"

namespace starling::resp {
namespace {

// Of Lua, between two looks at the steps.
constexpr std::size_t instructions_counted_max = 100;
// One instruction may compare or convert a whole text, which takes up to 12 ms for a megabyte. So
// there are fewer between two looks if they could use more than this.
constexpr std::size_t bytes_between_looks = 2 * 1024 * 1024;
// Steps are an estimate of some 8 nanoseconds each. Collisions in the hash tables of Lua cannot be
// counted, so processor time is the last resort. It leaves out commands and the reads that they
// cause, and grants each command some time for its arguments and its reply.
constexpr auto time_around_command = std::chrono::microseconds{20};
constexpr auto time_least = std::chrono::milliseconds{50};
// Reading the processor time is a system call, so scripts share one reading for this long.
constexpr auto reading_shared_for = std::chrono::milliseconds{1};
constexpr std::uint64_t steps_per_microsecond = 25;

// Garbage that may wait for the next run.
constexpr std::size_t garbage_bytes_max = 512 * 1024;

constexpr std::string_view shebang = "#!";

struct Script {
  core::Bytes text;
  int function = LUA_NOREF;
  bool only_reads = false;
  std::uint64_t used = 0;  // When: a running number.
  std::size_t weight = 0;  // See limits::scripts_bytes_max.
};

// Whether a line such as "#!lua flags=no-writes,allow-oom" declares that the script only reads. The
// other flags of Redis have no effect.
std::expected<bool, std::string> parse_shebang(std::string_view line) {
  constexpr std::string_view option = "flags=";
  constexpr std::string_view flags[] = {"no-writes", "allow-oom", "allow-stale", "no-cluster",
                                        "allow-cross-slot-keys"};
  constexpr std::size_t shebang_bytes_max = 1024;
  if (line.ends_with('\r')) line.remove_suffix(1);
  if (line.size() > shebang_bytes_max) return std::unexpected("ERR Invalid script shebang");
  const auto words = core::split(line, ' ');
  if (words.front() != "#!lua") return std::unexpected("ERR Could not find scripting engine");
  for (const auto word : std::span{words}.subspan(1)) {
    if (word.empty()) continue;
    if (!word.starts_with(option))
      return std::unexpected("ERR Unknown lua shebang option: " + std::string{word});
    for (const auto flag : core::split(word.substr(option.size()), ',')) {
      if (flag.empty() || std::ranges::contains(flags, flag)) continue;
      return std::unexpected("ERR Unexpected flag in script shebang: " + std::string{flag});
    }
  }
  return line.contains("no-writes");
}

// Of the error on top of the stack. Allocates nothing in Lua.
std::string message_of(lua_State* lua) {
  const bool is_text = lua_type(lua, -1) == LUA_TSTRING;
  return is_text ? std::string{lua_tostring(lua, -1)} : "unknown error";
}

// The error that the client sees. `name`: of the script.
std::string text_of_error(lua_State* lua, const std::string& name) {
  std::string text;
  std::string where;
  if (lua_istable(lua, -1)) {  // Of a command, or of redis.error_reply.
    lua_getfield(lua, -1, "where");
    where = message_of(lua);
    lua_getfield(lua, -2, "err");
    text = message_of(lua);
    lua_pop(lua, 2);
  } else {
    where = message_of(lua);
    text = "ERR " + where;
  }
  // As in "user_script:12: …".
  constexpr std::string_view source = "user_script:";
  if (!where.starts_with(source)) where = "user_script";
  return fmt::format("{} script: {}, on @{}.", text, name,
                     where.substr(0, where.find_first_not_of("0123456789", source.size())));
}

}

struct ScriptEngine::Impl final : ScriptWork {
  std::map<std::string, Script, std::less<>> scripts;
  std::size_t weight = 0;
  std::uint64_t uses = 0;
  std::size_t bytes_used = 0;
  std::size_t bytes_allocated = 0;  // Since begin().
  std::size_t bytes_floor = 0;      // When the last garbage was collected.
  std::uint64_t allocations = 0;
  std::chrono::steady_clock::time_point began_at;
  std::chrono::microseconds cpu_time_at_start{};
  std::chrono::steady_clock::duration in_commands{};
  std::size_t largest_block = 0;  // No text that Lua holds is longer.
  int instructions_counted = 0;
  lua_State* lua = nullptr;

  Impl(std::uint64_t most_steps, std::size_t most_memory) {
    steps_max = most_steps;
    memory_max = most_memory;
    lua = lua_newstate(allocate, static_cast<ScriptWork*>(this));
    STARLING_ASSERT(lua != nullptr);
    const auto opened = lua_cpcall(lua, open_script_library, nullptr);
    STARLING_ASSERT(opened == 0);
    bytes_floor = bytes_used;
  }
  ~Impl() { lua_close(lua); }

  static Impl& of(void* work) { return static_cast<Impl&>(*static_cast<ScriptWork*>(work)); }

  // Memory that is filled takes time, too, whoever asks for it: a text that is joined again and
  // again, for instance.
  static void* allocate(void* work, void* block, std::size_t before, std::size_t after) {
    auto& self = of(work);
    if (after == 0) {
      std::free(block);
      self.bytes_used -= before;
      return nullptr;
    }
    if (after > before && self.is_running) {
      self.bytes_allocated += after - before;
      // Lua finds equal texts through a hash that anyone can make collide.
      if (++self.allocations % 16 == 0) self.look_at_clock();
      const bool fits = self.bytes_used + after - before <= self.bytes_floor + self.memory_max;
      if (!fits) self.stop(texts::script_memory(self.memory_max));
      const bool may_go_on = self.has_spent(after / 64) && fits;
      if (!may_go_on && !self.must_get_memory) return nullptr;
      if (block == nullptr && after > self.largest_block) {
        self.largest_block = after;
        self.look_often_enough();
      }
    }
    auto* const moved = std::realloc(block, after);
    if (moved != nullptr) self.bytes_used += after - before;
    return moved;
  }

  static void look(lua_State* state, lua_Debug*) {
    void* work = nullptr;
    lua_getallocf(state, &work);
    auto& self = of(work);
    self.look_at_clock();
    self.spend(state, static_cast<std::uint64_t>(self.instructions_counted));
  }
  void look_at_clock() override {
    // This clock is the cheaper one, but it also runs while other processes do.
    if (std::chrono::steady_clock::now() < began_at + time_least + in_commands) return;
    const auto taken = cpu_time() - cpu_time_at_start - in_commands;
    const std::chrono::microseconds allowed{steps_max / steps_per_microsecond};
    if (taken > time_least && taken > allowed) stop(texts::script_steps(steps_max));
  }

  std::optional<std::string> run_command(Arguments arguments, Reply& reply) override {
    const auto before = std::chrono::steady_clock::now();
    auto ended_by = commands->run(std::move(arguments), reply, steps);
    in_commands += std::chrono::steady_clock::now() - before + time_around_command;
    return ended_by;
  }

  void begin() {
    steps = 0;
    bytes_allocated = 0;
    in_commands = {};
    stopped_by.reset();
    if (const auto now = std::chrono::steady_clock::now(); now > began_at + reading_shared_for) {
      began_at = now;
      cpu_time_at_start = cpu_time();
    }
    is_running = true;
    instructions_counted = 0;
    look_often_enough();
  }
  void look_often_enough() {
    const auto wanted = static_cast<int>(std::clamp<std::size_t>(
        bytes_between_looks / (largest_block + 1), 1, instructions_counted_max));
    if (stopped_by || std::exchange(instructions_counted, wanted) == wanted) return;
    lua_sethook(lua, look, LUA_MASKCOUNT, wanted);
  }
  void end() {
    is_running = false;
    commands = nullptr;
    lua_sethook(lua, nullptr, 0, 0);
    lua_settop(lua, 0);
    if (bytes_used <= bytes_floor + garbage_bytes_max) return;
    // Values that a script has put into KEYS or ARGV would raise the floor for the next script.
    set_script_input(lua, {}, {});
    lua_gc(lua, LUA_GCCOLLECT, 0);
    largest_block = std::min(largest_block, bytes_used);  // Constants survive.
    bytes_floor = bytes_used;
  }

  // From now on, every instruction fails. So the script ends even if it catches errors.
  void on_stop() override { lua_sethook(lua, look, LUA_MASKCOUNT, 1); }
  std::size_t memory_left() const override {
    return bytes_floor + memory_max - std::min(bytes_used, bytes_floor + memory_max);
  }

  // Nearly all clients send names in lower case.
  auto find(core::BytesView name) {
    const auto found = scripts.find(name);
    return found != scripts.end() ? found : scripts.find(text::lower_case(name));
  }
  void forget(std::map<std::string, Script, std::less<>>::iterator script) {
    weight -= script->second.weight;
    luaL_unref(lua, LUA_REGISTRYINDEX, script->second.function);
    scripts.erase(script);
  }
  void evict_to_limit() {
    while (scripts.size() > limits::scripts_max || weight > limits::scripts_bytes_max) {
      forget(
          std::ranges::min_element(scripts, {}, [](const auto& each) { return each.second.used; }));
    }
  }
};

ScriptEngine::ScriptEngine(std::uint64_t steps_max, std::size_t memory_max)
    : impl_{std::make_unique<Impl>(steps_max, memory_max)} {}
ScriptEngine::~ScriptEngine() = default;

std::expected<std::string, std::string> ScriptEngine::load(core::BytesView text) {
  auto& self = *impl_;
  auto name = identity::sha1_in_hex(text);
  if (has(name)) return name;
  if (text.size() > limits::script_text_bytes_max)
    return std::unexpected(std::string{texts::script_too_long});
  Script script{core::Bytes{text}};
  auto source = text;
  if (text.starts_with(shebang)) {
    const auto end = std::min(text.find('\n'), text.size());
    script.only_reads = STARLING_TRY(parse_shebang(text.substr(0, end)));
    source = text.substr(end);  // Its line end stays, so that the other lines keep their numbers.
  }
  struct Task {
    core::BytesView source;
    int* function;
  } task{source, &script.function};
  self.begin();
  const auto failed = lua_cpcall(
      self.lua,
      [](lua_State* lua) {
        const auto& [code, function] = *static_cast<const Task*>(lua_touserdata(lua, 1));
        if (!compile_script(lua, code)) return lua_error(lua);
        *function = luaL_ref(lua, LUA_REGISTRYINDEX);
        return 0;
      },
      &task);
  std::string error;
  if (self.stopped_by) {
    error = *self.stopped_by;
  } else if (failed != 0) {
    error = "ERR Error compiling script (new function): " + message_of(self.lua);
  }
  self.end();
  if (!error.empty()) return std::unexpected(error);
  script.used = ++self.uses;
  script.weight = std::clamp(self.bytes_allocated / limits::compiled_bytes_per_text_byte,
                             text.size(), limits::scripts_bytes_max);
  self.weight += script.weight;
  self.scripts.emplace(name, std::move(script));
  self.evict_to_limit();
  return name;
}

bool ScriptEngine::has(core::BytesView name) const {
  return impl_->find(name) != impl_->scripts.end();
}

core::BytesView ScriptEngine::text_of(core::BytesView name) const {
  return has(name) ? core::BytesView{impl_->find(name)->second.text} : core::BytesView{};
}

bool ScriptEngine::only_reads(core::BytesView name) const {
  return impl_->find(name)->second.only_reads;
}

void ScriptEngine::forget_all() {
  while (!impl_->scripts.empty()) impl_->forget(impl_->scripts.begin());
}

std::size_t ScriptEngine::size() const { return impl_->scripts.size(); }

std::uint64_t ScriptEngine::steps() const { return impl_->steps; }

ScriptEngine::End ScriptEngine::run(core::BytesView called, std::span<const core::Bytes> keys,
                                    std::span<const core::Bytes> arguments, std::uint64_t seed,
                                    ScriptCommands& commands, Reply& reply) {
  auto& self = *impl_;
  const auto found = self.find(called);
  STARLING_ASSERT(found != self.scripts.end());
  auto& [name, script] = *found;
  script.used = ++self.uses;
  struct Task {
    const std::string& name;
    int function;
    std::span<const core::Bytes> keys;
    std::span<const core::Bytes> arguments;
    Reply& reply;
  } task{name, script.function, keys, arguments, reply};
  const auto before = reply.size();
  self.commands = &commands;
  self.protocol = Protocol::resp2;
  self.random = core::Prng{seed};
  self.begin();
  const auto failed = lua_cpcall(
      self.lua,
      [](lua_State* lua) {
        const auto& one = *static_cast<const Task*>(lua_touserdata(lua, 1));
        set_script_input(lua, one.keys, one.arguments);
        lua_rawgeti(lua, LUA_REGISTRYINDEX, one.function);
        if (lua_pcall(lua, 0, 1, 0) != 0) {
          one.reply.error(text_of_error(lua, one.name));
        } else {
          write_script_result(lua, one.reply);
        }
        return 0;
      },
      &task);
  const auto stopped_by = std::exchange(self.stopped_by, std::nullopt);
  if (stopped_by || failed != 0) {
    reply.cut_back(before);
    // Without a reason, the result itself could not be written, for instance for its depth.
    if (!stopped_by) reply.error("ERR " + message_of(self.lua));
    if (stopped_by && !stopped_by->empty()) reply.error(*stopped_by);
  }
  self.end();
  if (self.has_set_json) {
    const auto is_renewed = lua_cpcall(self.lua, renew_json, nullptr);
    STARLING_ASSERT(is_renewed == 0);
  }
  return stopped_by ? End::stopped : End::answered;
}

}
