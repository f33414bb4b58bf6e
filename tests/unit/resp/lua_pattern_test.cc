#include "resp/lua/lua_pattern.h"

#include <doctest/doctest.h>
#include <rapidcheck.h>

#include <lua5.1/lua.hpp>
#include <string>

namespace starling::resp::lua_pattern_test {
namespace {

// What string.find of Lua itself answers: all results as one text, or the error.
std::string found_by_lua(const std::string& text, const std::string& pattern) {
  auto* const lua = luaL_newstate();
  luaL_openlibs(lua);
  lua_getglobal(lua, "string");
  lua_getfield(lua, -1, "find");
  lua_pushlstring(lua, text.data(), text.size());
  lua_pushlstring(lua, pattern.data(), pattern.size());
  const int before = lua_gettop(lua) - 3;
  std::string result;
  if (lua_pcall(lua, 2, LUA_MULTRET, 0) != 0) {
    result = "error";
  } else {
    for (int index = before + 1; index <= lua_gettop(lua); ++index) {
      result += lua_isnil(lua, index) ? "none" : lua_tostring(lua, index);
      result += '|';
    }
  }
  lua_close(lua);
  return result;
}

std::string found_by_us(const std::string& text, const std::string& pattern) {
  if (LuaPattern::is_plain(pattern)) {
    const auto at = text.find(pattern);
    return at == std::string::npos
               ? "none|"
               : std::to_string(at + 1) + "|" + std::to_string(at + pattern.size()) + "|";
  }
  std::uint64_t steps = 1'000'000;
  const auto found = LuaPattern{text, pattern, steps}.find(0);
  if (!found) return "error";
  if (!*found) return "none|";
  const auto& match = **found;
  auto result = std::to_string(match.begin + 1) + "|" + std::to_string(match.end) + "|";
  for (const auto& [begin, size, is_position] : match.captures) {
    result += (is_position ? std::to_string(begin + 1) : text.substr(begin, size)) + "|";
  }
  return result;
}

TEST_CASE("patterns match as in Lua") {
  const auto is_same = [](const std::string& text, const std::string& pattern) {
    CAPTURE(text);
    CAPTURE(pattern);
    CHECK(found_by_us(text, pattern) == found_by_lua(text, pattern));
  };
  is_same("key = value", "^(%w+)%s*=%s*(%w+)$");
  is_same("f(a(b)c)d", "%b()");
  is_same("THE (quick) fox", "%f[%a]%a+%f[%A]");
  is_same("aXbXb", "(.)X%1");
  is_same("hello", "()ll()");
  is_same("a]b", "[]]");
  is_same("a-b", "[%-x]");
  is_same("x", "[a-");
  is_same("x", "(x");
  is_same("x", "x)");
  is_same("x", "%");
  const auto law = [] {
    const auto letters = rc::gen::elementOf(std::string{"ab1 ]"});
    const auto items = rc::gen::elementOf(std::vector<std::string>{
        "a", "b", ".", "%a", "%d", "%S", "[ab]", "[^a]", "[a-b1]", "*", "+", "-",
        "?", "(", ")", "()", "^",  "$",  "%1",   "%bab", "%f[a]",  "]", "%]"});
    const auto text = *rc::gen::container<std::string>(letters);
    std::string pattern;
    for (const auto& item : *rc::gen::container<std::vector<std::string>>(items)) pattern += item;
    RC_ASSERT(found_by_us(text, pattern) == found_by_lua(text, pattern));
  };
  CHECK(rc::check("any pattern finds what Lua finds", law));
}

TEST_CASE("a pattern that would take for ever is stopped") {
  const std::string text(9000, 'a');
  std::uint64_t steps = 100'000;
  const auto found = LuaPattern{text, ".-.-.-b", steps}.find(0);
  REQUIRE_FALSE(found);
  CHECK(found.error() == "too many steps");
  CHECK(steps == 0);
}

}
}
