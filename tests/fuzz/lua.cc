// Scripts, one on each line. A line "= TEXT PATTERN REPLACEMENT NUMBER" instead compares the
// functions that src/resp/lua replaces with those of an unchanged Lua.

#include <lua5.1/lua.hpp>
#include <memory>
#include <optional>
#include <string>

#include "fuzz/fuzzers.h"
#include "fuzz/input.h"
#include "resp/lua/script_engine.h"

extern "C" int luaopen_cmsgpack(lua_State* lua);

namespace starling::fuzz {
namespace {

// Values that every script can use.
constexpr std::string_view prelude =
    "local s, long, t, m, nan, inf = 'ab (c) 12', ARGV[1], {3, 1, 2}, {a = {1.5, 'x'}}, 0/0, 1/0 "
    "local function f(...) return ... end ";

constexpr std::string_view sandbox_probe = R"(
  local n = 0
  for _, library in ipairs{_G, string, table, redis, cjson} do
    for _ in pairs(library) do n = n + 1 end
  end
  return cjson.encode{n, #KEYS, #ARGV, ('a'):rep(2), 1 / 3, cjson.decode('[[1]]'), redis.call('nil')})";

constexpr std::string_view comparison = R"(
  local text, pattern, replacement, number = ARGV[1], ARGV[2], ARGV[3], tonumber(ARGV[4])
  local function show(value)
    if type(value) ~= 'table' then return type(value) .. ' ' .. tostring(value) end
    local parts = {}
    for k, v in pairs(value) do parts[#parts + 1] = show(k) .. '=' .. show(v) end
    table.sort(parts)
    return '{' .. table.concat(parts, ',') .. '}'
  end
  local function result(is_ok, ...) return is_ok and {...} or 'error' end
  local function try(...) return result(pcall(...)) end
  local list = {'a', 2, 'c'}
  return show{
    try(string.find, text, pattern, number), try(string.find, text, pattern, number, true),
    try(string.match, text, pattern, number), try(string.gsub, text, pattern, show, number),
    -- Lua overlooks an unfinished capture that the replacement does not use.
    pcall(string.gsub, text, pattern, show) and try(string.gsub, text, pattern, replacement),
    try(function() local all = {} for a, b in text:gmatch(pattern) do all[#all + 1] = {a, b} end return all end),
    try(cmsgpack.unpack, text), try(string.rep, replacement, number), try(unpack, list, number),
    try(table.concat, list, replacement, number), try(table.remove, list, number),
    try(table.insert, list, math.abs(number), text), list})";

// The name of a command chooses the type of its reply.
class CannedCommands final : public resp::ScriptCommands {
 public:
  std::optional<std::string> run(resp::Arguments arguments, resp::Reply& reply,
                                 std::uint64_t& steps) override {
    steps += 100;
    if (arguments[0] == "stop") return "ERR stopped by a command";
    if (arguments[0] == "error") {
      reply.error("ERR " + arguments.back());
    } else if (arguments[0] == "nil") {
      reply.null();
    } else {
      reply.array(4);
      reply.ok();
      reply.map(1);
      reply.bulk(arguments.back().substr(0, 1000));
      reply.number(1.5);
      reply.set(1);
      reply.count(arguments.size());
      reply.null_array();
    }
    return std::nullopt;
  }
};

// None: the script does not compile, or was stopped.
std::optional<std::string> evaluate(resp::ScriptEngine& engine, std::string_view script,
                                    const resp::Arguments& arguments) {
  const auto name = engine.load(script);
  if (!name) {
    trace("refused", name.error());
    return std::nullopt;
  }
  CannedCommands commands;
  resp::Reply reply{script.contains("setresp") ? resp::Protocol::resp3 : resp::Protocol::resp2,
                    1 << 20};
  const auto end = engine.run(*name, {}, arguments, 1, commands, reply);
  trace("reply", reply.view());
  expect(reply.is_cut() || count_replies(reply.view()) == 1, "a script has one reply");
  return end == resp::ScriptEngine::End::answered ? std::optional{reply.take()} : std::nullopt;
}

std::string compare_in_unchanged_lua(const resp::Arguments& arguments) {
  const std::unique_ptr<lua_State, void (*)(lua_State*)> state{luaL_newstate(), lua_close};
  auto* const lua = state.get();
  luaL_openlibs(lua);
  lua_cpcall(lua, luaopen_cmsgpack, nullptr);
  lua_newtable(lua);
  for (int index = 0; const auto& argument : arguments) {
    lua_pushlstring(lua, argument.data(), argument.size());
    lua_rawseti(lua, -2, ++index);
  }
  lua_setglobal(lua, "ARGV");
  static_cast<void>(luaL_dostring(lua, comparison.data()));  // An error text differs, too.
  resp::Reply reply{resp::Protocol::resp2};
  reply.bulk({lua_tostring(lua, -1), lua_objlen(lua, -1)});
  return reply.take();
}

void compare_functions(resp::ScriptEngine& engine, const Line& line) {
  // Lua has no limit on depth, and ends a pattern at a zero byte.
  const auto cut = [](std::string_view text) { return std::string{text.substr(0, 90)}; };
  const resp::Arguments arguments{cut(line[1]), cut(line[2].substr(0, line[2].find('\0'))),
                                  cut(line[3]),
                                  std::to_string(static_cast<std::int64_t>(line.number(4)) % 20)};
  const auto ours = evaluate(engine, comparison, arguments);
  if (!ours) return;
  const auto theirs = compare_in_unchanged_lua(arguments);
  expect(ours == theirs, "replaced functions give the results of Lua", *ours + theirs);
}

}

void fuzz_lua(std::string_view input) {
  resp::ScriptEngine engine{100'000, 1024 * 1024};
  static const auto untouched = evaluate(engine, sandbox_probe, {});
  static const resp::Arguments arguments{std::string(40'000, '1')};
  for (const auto text : core::split(input, '\n')) {
    if (text.starts_with("= ")) {
      for (const auto& line : lines_of(text)) compare_functions(engine, line);
    } else if (!text.empty()) {
      evaluate(engine, std::string{text.starts_with("#!") ? "" : prelude}.append(text), arguments);
    }
  }
  // A pause of the sanitizer counts as time of the script, and can stop even the probe.
  const auto probed = evaluate(engine, sandbox_probe, {});
  expect(!probed || !untouched || probed == untouched, "a script leaves nothing behind",
         probed.value_or(""));
}

}
