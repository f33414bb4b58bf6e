#include "resp/lua/script_library.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdio>
#include <cstring>
#include <string_view>
#include <utility>

#include "identity/node_key.h"
#include "resp/lua/lua_pattern.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"
#include "text/numbers.h"

// Debian's packages of the four libraries that Redis gives to its scripts.
extern "C" {
int luaopen_bit(lua_State* lua);
int luaopen_cjson(lua_State* lua);
int luaopen_cmsgpack(lua_State* lua);
int luaopen_struct(lua_State* lua);
}

namespace starling::resp {
namespace {

// Bytes that are copied or compared in one step; bytes that are converted one by one.
constexpr std::size_t bytes_per_step = 64;
constexpr std::size_t converted_bytes_per_step = 16;
constexpr std::uint64_t steps_of_element = 4;
constexpr std::uint64_t steps_of_printed_number = 24;
// A script can make one access to a table slow: its keys may collide, or most of its slots may be
// empty. So every loop over values spends steps as it goes, and the clock is read this often.
constexpr std::uint64_t steps_between_looks = 256;
// Nested tables in a result or in JSON. Deeper ones are probably endless.
constexpr int reply_depth_max = 100;
// What unpack() may return, and how many arguments a command may have: the stack of Lua.
constexpr std::int64_t values_max = 8000;

// Where the real table of the functions of cjson is, in the registry.
constexpr const char* json_functions = "json functions";

ScriptWork& work_of(lua_State* lua) {
  void* work = nullptr;
  lua_getallocf(lua, &work);
  return *static_cast<ScriptWork*>(work);
}

core::BytesView view_of(lua_State* lua, int index) {
  std::size_t size = 0;
  const char* const bytes = luaL_checklstring(lua, index, &size);
  return {bytes, size};
}

void push(lua_State* lua, core::BytesView bytes) {
  lua_pushlstring(lua, bytes.data(), bytes.size());
}

// An argument that Lua uses as an index of a table. Lua would cut it to 32 bits without a check.
std::int64_t index_argument(lua_State* lua, int argument, std::int64_t otherwise) {
  if (lua_isnoneornil(lua, argument)) return otherwise;
  const auto number = luaL_checknumber(lua, argument);
  luaL_argcheck(lua, number >= INT32_MIN && number <= INT32_MAX, argument,
                "position out of bounds");
  return static_cast<std::int64_t>(number);
}

// Of the table in the first argument. With gaps, it can be far more than the number of elements.
std::int64_t table_length(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  return static_cast<std::int64_t>(lua_objlen(lua, 1));
}

void set_field(lua_State* lua, const char* name, core::BytesView value) {
  lua_pushstring(lua, name);
  push(lua, value);
  lua_rawset(lua, -3);
}

// Ends the script, whatever it tries.
int stop_for_memory(lua_State* lua) {
  auto& work = work_of(lua);
  work.stop(texts::script_memory(work.memory_max));
  return luaL_error(lua, "stopped");
}

// ---- patterns -----------------------------------------------------------------------------------

// Runs `search` on a pattern, and raises its errors in Lua.
template <typename Search>
std::optional<LuaMatch> search_with(lua_State* lua, core::BytesView text, core::BytesView pattern,
                                    Search search) {
  auto& work = work_of(lua);
  auto left = work.steps_max - std::min(work.steps, work.steps_max);
  const auto before = left;
  LuaPattern matcher{text, pattern, left};
  auto found = search(matcher);
  work.spend(lua, before - left + (left == 0 ? 1 : 0));
  if (!found) luaL_error(lua, "%s", std::string{found.error()}.c_str());
  return *std::move(found);
}

void push_capture(lua_State* lua, core::BytesView text, const LuaCapture& capture) {
  if (capture.is_position) return lua_pushinteger(lua, static_cast<lua_Integer>(capture.begin + 1));
  work_of(lua).spend(lua, capture.size / bytes_per_step);
  push(lua, text.substr(capture.begin, capture.size));
}

// Of a pattern without captures, the whole match counts as one.
int push_captures(lua_State* lua, core::BytesView text, const LuaMatch& match) {
  luaL_checkstack(lua, static_cast<int>(match.captures.size()) + 1, "too many captures");
  for (const auto& capture : match.captures) push_capture(lua, text, capture);
  if (!match.captures.empty()) return static_cast<int>(match.captures.size());
  push(lua, text.substr(match.begin, match.end - match.begin));
  return 1;
}

int search(lua_State* lua, bool is_find) {
  const auto text = view_of(lua, 1);
  const auto pattern = view_of(lua, 2);
  auto from = luaL_optinteger(lua, 3, 1);
  const auto size = static_cast<lua_Integer>(text.size());
  if (from < 0) from = std::max<lua_Integer>(from + size + 1, 1);
  const auto begin = static_cast<std::size_t>(std::clamp<lua_Integer>(from, 1, size + 1) - 1);
  if (is_find && (lua_toboolean(lua, 4) != 0 || LuaPattern::is_plain(pattern))) {
    // Unlike std::search, this takes linear time.
    const auto* const found = static_cast<const char*>(
        memmem(text.data() + begin, text.size() - begin, pattern.data(), pattern.size()));
    const auto end = found == nullptr ? text.size() : static_cast<std::size_t>(found - text.data());
    work_of(lua).spend(lua, (end - begin + pattern.size()) / bytes_per_step);
    if (found == nullptr) return lua_pushnil(lua), 1;
    lua_pushinteger(lua, found - text.data() + 1);
    lua_pushinteger(lua, found - text.data() + static_cast<lua_Integer>(pattern.size()));
    return 2;
  }
  const auto match =
      search_with(lua, text, pattern, [begin](LuaPattern& matcher) { return matcher.find(begin); });
  if (!match) return lua_pushnil(lua), 1;
  if (!is_find) return push_captures(lua, text, *match);
  lua_pushinteger(lua, static_cast<lua_Integer>(match->begin + 1));
  lua_pushinteger(lua, static_cast<lua_Integer>(match->end));
  return 2 + (match->captures.empty() ? 0 : push_captures(lua, text, *match));
}

int string_find(lua_State* lua) { return search(lua, true); }
int string_match(lua_State* lua) { return search(lua, false); }

// The first match behind the offset in the third upvalue.
int next_match(lua_State* lua) {
  const auto text = view_of(lua, lua_upvalueindex(1));
  const auto pattern = view_of(lua, lua_upvalueindex(2));
  const auto from = static_cast<std::size_t>(lua_tointeger(lua, lua_upvalueindex(3)));
  const auto match = search_with(
      lua, text, pattern,
      [&](LuaPattern& matcher) -> std::expected<std::optional<LuaMatch>, std::string_view> {
        for (auto at = from; at <= text.size(); ++at) {
          auto found = matcher.match_at(at);
          if (!found || *found) return found;
        }
        return std::nullopt;
      });
  if (!match) return 0;
  const auto next = match->end + (match->end == match->begin ? 1 : 0);
  lua_pushinteger(lua, static_cast<lua_Integer>(next));
  lua_replace(lua, lua_upvalueindex(3));
  return push_captures(lua, text, *match);
}

int string_gmatch(lua_State* lua) {
  luaL_checkstring(lua, 1);
  luaL_checkstring(lua, 2);
  lua_settop(lua, 2);
  lua_pushinteger(lua, 0);
  lua_pushcclosure(lua, next_match, 3);
  return 1;
}

// Counts the unfinished result of a gsub while its replacement runs, which may call gsub again.
class UnfinishedText {
 public:
  UnfinishedText(ScriptWork& work, std::size_t bytes) : work_{work}, bytes_{bytes} {
    work_.unfinished_bytes += bytes_;
  }
  ~UnfinishedText() { work_.unfinished_bytes -= bytes_; }

 private:
  ScriptWork& work_;
  std::size_t bytes_;
};

// Appends what the third argument of gsub makes of a match.
void add_replacement(lua_State* lua, core::BytesView text, const LuaMatch& match,
                     std::string& result) {
  const auto whole = text.substr(match.begin, match.end - match.begin);
  const auto type = lua_type(lua, 3);
  auto& work = work_of(lua);
  const UnfinishedText unfinished{work, result.size()};
  if (work.unfinished_bytes > work.memory_max) stop_for_memory(lua);
  if (type == LUA_TFUNCTION) {
    lua_pushvalue(lua, 3);
    const auto captures = push_captures(lua, text, match);
    lua_call(lua, captures, 1);
  } else if (type == LUA_TTABLE) {
    lua_settop(lua, 4);
    push_captures(lua, text, match);
    lua_settop(lua, 5);
    lua_gettable(lua, 3);
  } else {
    const auto form = view_of(lua, 3);
    work.spend(lua, form.size() / 8);
    for (std::size_t at = 0; at < form.size(); ++at) {
      // One match may make a long text: "%0" can stand in the form many times.
      if (result.size() > work.memory_max) stop_for_memory(lua);
      const bool is_escape = form[at] == '%';
      if (is_escape) ++at;
      if (!is_escape || at == form.size()) {
        result += at == form.size() ? '\0' : form[at];
        continue;
      }
      const auto index = static_cast<std::size_t>(form[at] - '0');
      if (index > 9) {
        result += form[at];
      } else if (index == 0 || (index == 1 && match.captures.empty())) {
        result += whole;
      } else if (index > match.captures.size()) {
        luaL_error(lua, "invalid capture index");
      } else {
        work.spend(lua, 2 * steps_of_element);
        push_capture(lua, text, match.captures[index - 1]);
        result += view_of(lua, -1);
        lua_pop(lua, 1);
      }
    }
    return;
  }
  if (lua_toboolean(lua, -1) == 0) {
    result += whole;
  } else if (lua_isstring(lua, -1) != 0) {
    result += view_of(lua, -1);
  } else {
    luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
  }
  lua_pop(lua, 1);
}

int string_gsub(lua_State* lua) {
  const auto text = view_of(lua, 1);
  const auto pattern = view_of(lua, 2);
  const auto type = lua_type(lua, 3);
  luaL_argcheck(
      lua,
      type == LUA_TNUMBER || type == LUA_TSTRING || type == LUA_TFUNCTION || type == LUA_TTABLE, 3,
      "string/function/table expected");
  const auto times_max = luaL_optinteger(lua, 4, static_cast<lua_Integer>(text.size()) + 1);
  lua_settop(lua, 4);
  const bool is_anchored = pattern.starts_with('^');
  std::string result;
  std::size_t at = 0;
  lua_Integer times = 0;
  while (times < times_max) {
    const auto match = search_with(lua, text, pattern.substr(is_anchored ? 1 : 0),
                                   [at](LuaPattern& matcher) { return matcher.match_at(at); });
    const auto size = result.size();
    if (match) {
      ++times;
      add_replacement(lua, text, *match, result);
      work_of(lua).spend(lua, (result.size() - size) / bytes_per_step);
      if (result.size() > work_of(lua).memory_max)
        work_of(lua).stop(texts::script_memory(work_of(lua).memory_max));
    }
    if (match && match->end > at) {
      at = match->end;
    } else if (at < text.size()) {
      result += text[at++];
    } else {
      break;
    }
    if (is_anchored) break;
  }
  if (at < text.size()) result += text.substr(at);
  push(lua, result);
  lua_pushinteger(lua, times);
  return 2;
}

// ---- functions whose work is counted ------------------------------------------------------------

// Calls the function of Lua in the first upvalue.
int call_original(lua_State* lua) { return lua_tocfunction(lua, lua_upvalueindex(1))(lua); }

// The steps for the `count` values on top of the stack.
std::uint64_t steps_of_values(lua_State* lua, int count, std::size_t bytes_in_step) {
  std::uint64_t steps = 0;
  for (int index = -count; index < 0; ++index) {
    steps += 1 + (lua_type(lua, index) == LUA_TSTRING ? lua_objlen(lua, index) / bytes_in_step : 0);
  }
  return steps;
}

// For functions that read each argument once. A long text may also stand for a number.
int with_texts(lua_State* lua) {
  work_of(lua).spend(lua, steps_of_values(lua, lua_gettop(lua), converted_bytes_per_step));
  return call_original(lua);
}

// For functions that copy a part of a text. They cost what they return, however long the text is.
int with_results(lua_State* lua) {
  const int count = call_original(lua);
  work_of(lua).spend(lua, steps_of_values(lua, count, bytes_per_step));
  return count;
}

// Within the table in the first argument.
void move_element(lua_State* lua, std::int64_t from, std::int64_t to) {
  work_of(lua).spend(lua, 1);
  lua_rawgeti(lua, 1, static_cast<int>(from));
  lua_rawseti(lua, 1, static_cast<int>(to));
}

int table_insert(lua_State* lua) {
  const auto end = table_length(lua) + 1;
  const int count = lua_gettop(lua);
  if (count != 2 && count != 3) return luaL_error(lua, "wrong number of arguments to 'insert'");
  const auto position = count == 2 ? end : index_argument(lua, 2, -1);
  luaL_argcheck(lua, position >= 0, 2, "position out of bounds");
  for (auto to = end; to > position; --to) move_element(lua, to - 1, to);
  lua_rawseti(lua, 1, static_cast<int>(position));
  return 0;
}

int table_remove(lua_State* lua) {
  const auto last = table_length(lua);
  const auto position = index_argument(lua, 2, last);
  if (position < 1 || position > last) return 0;
  lua_rawgeti(lua, 1, static_cast<int>(position));
  for (auto to = position; to < last; ++to) move_element(lua, to + 1, to);
  lua_pushnil(lua);
  lua_rawseti(lua, 1, static_cast<int>(last));
  return 1;
}

// Whether the first argument is less than the second. The upvalue: the function that decides, or
// nil.
int is_less(lua_State* lua) {
  const bool are_texts = lua_type(lua, 1) == LUA_TSTRING && lua_type(lua, 2) == LUA_TSTRING;
  const auto bytes = are_texts ? std::min(lua_objlen(lua, 1), lua_objlen(lua, 2)) : 0;
  if (bytes > 1024) work_of(lua).look_at_clock();  // Zero bytes take much longer than others.
  work_of(lua).spend(lua, 2 * steps_of_element + bytes / bytes_per_step);
  if (lua_isnil(lua, lua_upvalueindex(1))) {
    lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
    return 1;
  }
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  lua_call(lua, 2, 1);
  return 1;
}

// Each comparison is counted: for some orders of n elements, Lua needs n² of them.
int table_sort(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  if (!lua_isnoneornil(lua, 2)) luaL_checktype(lua, 2, LUA_TFUNCTION);
  lua_settop(lua, 2);
  lua_pushcclosure(lua, is_less, 1);
  return call_original(lua);
}

int table_concat(lua_State* lua) {
  const auto last = index_argument(lua, 4, table_length(lua));
  const auto first = index_argument(lua, 3, 1);
  const auto separator = lua_isnoneornil(lua, 2) ? core::BytesView{} : view_of(lua, 2);
  auto& work = work_of(lua);
  std::string result;
  for (auto index = first; index <= last; ++index) {
    lua_rawgeti(lua, 1, static_cast<int>(index));
    if (lua_isstring(lua, -1) == 0) {
      return luaL_error(lua, "invalid value (%s) at index %d in table for 'concat'",
                        luaL_typename(lua, -1), static_cast<int>(index));
    }
    const auto element = view_of(lua, -1);
    const auto bytes = element.size() + separator.size();
    work.spend(lua, steps_of_element + bytes / bytes_per_step);
    if (result.size() + bytes > work.memory_max) return stop_for_memory(lua);
    result += element;
    if (index < last) result += separator;
    lua_pop(lua, 1);
  }
  push(lua, result);
  return 1;
}

int string_rep(lua_State* lua) {
  const auto text = view_of(lua, 1);
  const auto times = static_cast<std::size_t>(std::max<lua_Integer>(luaL_checkinteger(lua, 2), 0));
  if (!text.empty() && times > work_of(lua).memory_max / text.size()) return stop_for_memory(lua);
  work_of(lua).spend(lua, text.size() * times / bytes_per_step + (text.empty() ? 0 : times / 4));
  std::string result;
  result.reserve(text.size() * times);
  for (std::size_t at = 0; !text.empty() && at < times; ++at) result += text;
  push(lua, result);
  return 1;
}

// Calls a function of cmsgpack or cjson that needs about `bytes`. If these libraries are refused
// memory, the one crashes, and the other one loses what it holds. So they are asked first.
int call_with_memory(lua_State* lua, std::size_t bytes, lua_CFunction function) {
  auto& work = work_of(lua);
  if (bytes > work.memory_left()) {
    work.spend(lua, work.memory_max / bytes_per_step);
    lua_gc(lua, LUA_GCCOLLECT, 0);
  }
  if (bytes > work.memory_left()) return stop_for_memory(lua);
  struct Grant {
    bool& is_given;
    explicit Grant(bool& flag) : is_given{flag} { is_given = true; }
    ~Grant() { is_given = false; }
  } grant{work.must_get_memory};
  return function(lua);
}

// Below it, cmsgpack writes nil.
constexpr int packed_depth_max = 16;
constexpr std::size_t number_bytes_max = 32;

// Counts the text at `index`. Returns the bytes that it will have as JSON or MessagePack.
std::size_t measure_text(lua_State* lua, int index, bool is_packed) {
  const auto text = view_of(lua, index);
  work_of(lua).spend(lua, 2 + text.size() / 8);
  if (is_packed) return text.size() + 5;
  std::size_t bytes = 2;
  for (const char byte : text) {
    const auto code = static_cast<unsigned char>(byte);
    const bool is_escaped = byte == '"' || byte == '\\' || byte == '/';
    bytes += code < 0x20 || code == 0x7f ? 6 : is_escaped ? 2 : 1;
  }
  return bytes;
}

// Counts what writing the value on top of the stack as JSON or MessagePack will take: a table may
// contain another one many times. Returns about how many bytes that will be.
std::size_t measure(lua_State* lua, int depth, bool is_packed) {
  auto& work = work_of(lua);
  if (lua_type(lua, -1) == LUA_TSTRING) return measure_text(lua, -1, is_packed);
  const bool is_printed = !is_packed && lua_type(lua, -1) == LUA_TNUMBER;
  work.spend(lua, is_printed ? steps_of_printed_number : steps_of_element);
  if (lua_type(lua, -1) != LUA_TTABLE) return number_bytes_max;
  if (is_packed && depth == packed_depth_max) return number_bytes_max;
  if (depth == reply_depth_max) luaL_error(lua, "Cannot serialise, excessive depth (%d)", depth);
  luaL_checkstack(lua, 3, "nested too deeply");
  std::size_t bytes = 5;
  lua_pushnil(lua);
  for (lua_Number index = 1; lua_next(lua, -2) != 0; ++index) {
    bytes += 2 + measure(lua, depth + 1, is_packed);
    lua_pop(lua, 1);
    const bool is_in_list = lua_type(lua, -1) == LUA_TNUMBER && lua_tonumber(lua, -1) == index;
    if (!is_in_list) bytes += measure(lua, depth + 1, is_packed);  // The key.
  }
  return bytes;
}

int with_values(lua_State* lua) {
  const int count = lua_gettop(lua);
  // For the results, and for what the library needs while it writes the deepest table.
  luaL_checkstack(lua, count + 8 * packed_depth_max, "too many values");
  std::size_t bytes = 0;
  for (int index = 1; index <= count; ++index) {
    lua_pushvalue(lua, index);
    bytes += measure(lua, 0, true);
    lua_pop(lua, 1);
  }
  return call_with_memory(lua, 3 * bytes, call_original);  // Its buffer grows to the double.
}

// The functions of cjson need their own upvalues, so they are called through Lua.
int call_function(lua_State* lua) {
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  lua_call(lua, lua_gettop(lua) - 1, LUA_MULTRET);
  return lua_gettop(lua);
}

int json_encode(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  return call_with_memory(lua, 2 * measure(lua, 0, false), call_function);
}

// Replaces the JSON string on top of the stack by its value, or by an error text.
int decode_json_string(lua_State* lua) {
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, -2);
  return lua_pcall(lua, 1, 1, 0);
}

// cjson cannot be stopped, and n strings whose hashes collide take n² comparisons. So the strings
// of a long text are first made one by one, under the limits of the script.
void try_json_strings(lua_State* lua, core::BytesView text) {
  constexpr std::size_t harmless_bytes_max = 32 * 1024;
  if (text.size() <= harmless_bytes_max) return;
  lua_newtable(lua);  // Keeps them from the collector.
  int count = 0;
  for (auto begin = text.find('"'); begin != core::BytesView::npos;) {
    auto end = begin + 1;
    while (end < text.size() && text[end] != '"') end += text[end] == '\\' ? 2U : 1U;
    if (end >= text.size()) break;
    work_of(lua).spend(lua, 1);
    const auto quoted = text.substr(begin, end + 1 - begin);
    if (quoted.contains('\\')) {
      push(lua, quoted);
      call_with_memory(lua, quoted.size(), decode_json_string);
    } else {
      push(lua, quoted.substr(1, quoted.size() - 2));
    }
    lua_rawseti(lua, -2, ++count);
    begin = text.find('"', end + 1);
  }
  lua_pop(lua, 1);
}

int json_decode(lua_State* lua) {
  const auto text = view_of(lua, 1);
  work_of(lua).spend(lua, text.size() / 4);
  try_json_strings(lua, text);
  std::size_t bytes = 2 * text.size();
  for (const char byte : text) {  // What tables, fields, elements and texts take.
    bytes += byte == '[' || byte == '{' ? 64 : byte == ':' ? 48 : byte == ',' ? 24 : 0;
    bytes += byte == '"' ? 12 : 0;
  }
  return call_with_memory(lua, bytes, call_function);
}

int json_set(lua_State* lua) {
  work_of(lua).has_set_json = true;
  return call_function(lua);
}

// As a list, a table with one large index is written with all elements before it. So scripts may
// only lower these two limits.
int json_set_sparse(lua_State* lua) {
  const auto ratio = luaL_optinteger(lua, 2, 2);
  const auto safe = luaL_optinteger(lua, 3, 10);
  luaL_argcheck(lua, ratio == 1 || ratio == 2, 2, "expected 1 or 2");
  luaL_argcheck(lua, safe >= 0 && safe <= 10, 3, "expected 0 to 10");
  return json_set(lua);
}

// The library writes beyond its buffer if the number of digits is the least integer. It makes that
// of some values that are not a number.
int bit_tohex(lua_State* lua) {
  if (lua_gettop(lua) >= 2) {
    const auto digits = luaL_checknumber(lua, 2);
    lua_pushnumber(lua, std::isnan(digits) ? 8.0 : std::clamp(digits, -8.0, 8.0));
    lua_replace(lua, 2);
  }
  return call_original(lua);
}

// The library believes the numbers in a format, and the offset where it begins to read.
void check_struct_format(lua_State* lua) {
  work_of(lua).spend(lua, view_of(lua, 1).size());
  std::size_t digits = 0;
  for (const char byte : view_of(lua, 1)) {
    digits = byte >= '0' && byte <= '9' ? digits + 1 : 0;
    luaL_argcheck(lua, digits < 8, 1, "a size in the format is too large");
  }
}

int struct_call(lua_State* lua) {
  check_struct_format(lua);
  return with_texts(lua);
}

int struct_unpack(lua_State* lua) {
  const auto size = static_cast<lua_Integer>(view_of(lua, 2).size());
  const auto from = luaL_optinteger(lua, 3, 1);
  luaL_argcheck(lua, from >= 1 && from <= size + 1, 3, "offset is outside the data");
  // An element that would begin behind the data is read from the memory there.
  luaL_argcheck(lua, !view_of(lua, 1).contains('!'), 1, "alignment is not supported");
  check_struct_format(lua);
  return with_results(lua);
}

// ---- cmsgpack.unpack ----------------------------------------------------------------------------

// Reads the types that cmsgpack reads. The library's own loop cannot be stopped.
class MessagePackReader {
 public:
  MessagePackReader(lua_State* lua, core::BytesView packed) : lua_{lua}, rest_{packed} {}

  bool is_at_end() const { return rest_.empty(); }

  void push_value(int depth) {
    work_of(lua_).spend(lua_, steps_of_element);
    if (depth == depth_max) luaL_error(lua_, "Found too many nested data structures (%d)", depth);
    luaL_checkstack(lua_, 3, "too many return values at once");
    const auto type = take_number(1);
    // Neighbouring types differ in the width of the number that follows: 1, 2, 4 or 8 bytes.
    const auto width = [type](std::uint64_t first) { return std::size_t{1} << (type - first); };
    if (type <= 0x7f || type >= 0xe0) return lua_pushinteger(lua_, static_cast<std::int8_t>(type));
    if (type <= 0x8f) return push_table(type & 0x0f, true, depth);
    if (type <= 0x9f) return push_table(type & 0x0f, false, depth);
    if (type <= 0xbf) return push(lua_, take(type & 0x1f));
    if (type == 0xc0) return lua_pushnil(lua_);
    if (type == 0xc2 || type == 0xc3) return lua_pushboolean(lua_, type == 0xc3 ? 1 : 0);
    if (type == 0xca) {
      const auto bits = static_cast<std::uint32_t>(take_number(4));
      return lua_pushnumber(lua_, static_cast<double>(std::bit_cast<float>(bits)));
    }
    if (type == 0xcb) return lua_pushnumber(lua_, std::bit_cast<double>(take_number(8)));
    if (type >= 0xde) return push_table(take_number(2 * width(0xde)), true, depth);
    if (type >= 0xdc) return push_table(take_number(2 * width(0xdc)), false, depth);
    if (type >= 0xd9) return push(lua_, take(take_number(width(0xd9))));
    if (type < 0xcc || type > 0xd3) luaL_error(lua_, "Bad data format in input.");
    const bool is_signed = type >= 0xd0;
    const auto bytes = width(is_signed ? 0xd0 : 0xcc);
    const auto sign_bits = is_signed ? 64 - 8 * bytes : 0;
    lua_pushinteger(lua_, static_cast<lua_Integer>(take_number(bytes) << sign_bits) >> sign_bits);
  }

 private:
  static constexpr int depth_max = 1000;  // The default of cjson.

  core::BytesView take(std::size_t bytes) {
    if (bytes > rest_.size()) luaL_error(lua_, "Missing bytes in input.");
    return std::exchange(rest_, rest_.substr(bytes)).substr(0, bytes);
  }

  std::uint64_t take_number(std::size_t bytes) {
    std::uint64_t number = 0;
    for (const char byte : take(bytes)) number = number << 8 | static_cast<unsigned char>(byte);
    return number;
  }

  void push_table(std::uint64_t count, bool has_keys, int depth) {
    lua_newtable(lua_);
    for (std::uint64_t index = 1; index <= count; ++index) {
      has_keys ? push_value(depth + 1) : lua_pushnumber(lua_, static_cast<lua_Number>(index));
      push_value(depth + 1);
      lua_rawset(lua_, -3);
    }
  }

  lua_State* lua_;
  core::BytesView rest_;
};

int unpack_values(lua_State* lua) {
  const auto packed = view_of(lua, 1);
  work_of(lua).spend(lua, packed.size() / bytes_per_step);
  lua_settop(lua, 1);
  for (MessagePackReader reader{lua, packed}; !reader.is_at_end();) reader.push_value(0);
  return lua_gettop(lua) - 1;
}

// ---- basic functions ----------------------------------------------------------------------------

int base_unpack(lua_State* lua) {
  const auto length = table_length(lua);
  const std::int64_t first = luaL_optinteger(lua, 2, 1);
  const std::int64_t last = luaL_optinteger(lua, 3, length);
  if (first > last) return 0;
  const bool fits = first >= INT32_MIN && last <= INT32_MAX && last - first < values_max &&
                    lua_checkstack(lua, static_cast<int>(last - first + 1)) != 0;
  if (!fits) return luaL_error(lua, "too many results to unpack");
  work_of(lua).spend(lua, static_cast<std::uint64_t>(last - first));
  for (auto index = first; index <= last; ++index) lua_rawgeti(lua, 1, static_cast<int>(index));
  return static_cast<int>(last - first + 1);
}

// As in Redis, the error of a command is returned as its text.
int base_pcall(lua_State* lua) {
  const int count = call_original(lua);
  if (lua_toboolean(lua, 1) != 0 || !lua_istable(lua, 2)) return count;
  lua_pushliteral(lua, "err");
  lua_rawget(lua, 2);
  lua_remove(lua, lua_type(lua, 3) == LUA_TSTRING ? 2 : 3);
  return count;
}

// Lua calls the handler within the hook that has stopped the function, and there no hook can stop
// it. So this calls it afterwards.
int base_xpcall(lua_State* lua) {
  luaL_checkany(lua, 2);
  lua_settop(lua, 2);
  lua_pushvalue(lua, 1);
  const bool has_failed = lua_pcall(lua, 0, LUA_MULTRET, 0) != 0;
  if (has_failed) {
    lua_pushvalue(lua, 2);
    lua_insert(lua, 3);
    lua_pcall(lua, 1, 1, 0);
  }
  lua_pushboolean(lua, has_failed ? 0 : 1);
  lua_replace(lua, 2);
  return lua_gettop(lua) - 1;
}

// Only "count" has a meaning: what a script leaves behind is collected without its help.
int base_collectgarbage(lua_State* lua) {
  const bool counts = !lua_isnoneornil(lua, 1) && view_of(lua, 1) == "count";
  lua_pushinteger(lua, counts ? lua_gc(lua, LUA_GCCOUNT, 0) : 0);
  return 1;
}

int base_loadstring(lua_State* lua) {
  if (compile_script(lua, view_of(lua, 1))) return 1;
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

int os_clock(lua_State* lua) {
  // A script must do the same in each run, so time stands still for it.
  lua_pushnumber(lua, 0);
  return 1;
}

int math_random(lua_State* lua) {
  auto& random = work_of(lua).random;
  if (lua_gettop(lua) == 0) {
    lua_pushnumber(lua, std::ldexp(static_cast<double>(random.next() >> 11), -53));
    return 1;
  }
  const std::int64_t last = luaL_checkinteger(lua, lua_gettop(lua) == 1 ? 1 : 2);
  const std::int64_t first = lua_gettop(lua) == 1 ? 1 : std::int64_t{luaL_checkinteger(lua, 1)};
  luaL_argcheck(lua, first <= last, lua_gettop(lua), "interval is empty");
  const auto span = static_cast<std::uint64_t>(last) - static_cast<std::uint64_t>(first) + 1;
  const auto drawn = span == 0 ? random.next() : random.below(span);
  lua_pushnumber(lua, static_cast<double>(first) + static_cast<double>(drawn));
  return 1;
}

int math_randomseed(lua_State* lua) {
  work_of(lua).random = core::Prng{static_cast<std::uint64_t>(luaL_checkinteger(lua, 1))};
  return 0;
}

// ---- replies of commands ------------------------------------------------------------------------

core::BytesView take_line(core::BytesView& encoded) {
  const auto end = encoded.find("\r\n");
  const auto line = encoded.substr(0, end);
  encoded.remove_prefix(end + 2);
  return line;
}

void push_field(lua_State* lua, const char* name, core::BytesView value) {
  lua_createtable(lua, 0, 1);
  set_field(lua, name, value);
}

// Takes one value from the front of `encoded`, which this node has encoded itself.
void push_reply(lua_State* lua, core::BytesView& encoded) {
  luaL_checkstack(lua, 4, "the reply is nested too deeply");
  work_of(lua).spend(lua, 1);
  const auto line = take_line(encoded);
  const auto rest = line.substr(1);
  const auto number = [rest] { return text::leading_number<std::int64_t>(rest); };
  switch (line.front()) {
    case '+':
      return push_field(lua, "ok", rest);
    case '-':
      return push_field(lua, "err", rest);
    case ':':
      return lua_pushnumber(lua, static_cast<lua_Number>(number()));
    case '_':
      return lua_pushnil(lua);
    case '$': {
      const auto size = number();
      if (size < 0) return lua_pushboolean(lua, 0);
      push(lua, encoded.substr(0, static_cast<std::size_t>(size)));
      return encoded.remove_prefix(static_cast<std::size_t>(size) + 2);
    }
    case ',':
      lua_createtable(lua, 0, 1);
      lua_pushnumber(lua, parse_double(rest).value_or(0));
      return lua_setfield(lua, -2, "double");
    case '~':
    case '%': {
      const bool is_map = line.front() == '%';
      lua_newtable(lua);
      lua_newtable(lua);
      for (auto left = number(); left > 0; --left) {
        push_reply(lua, encoded);
        is_map ? push_reply(lua, encoded) : lua_pushboolean(lua, 1);
        lua_rawset(lua, -3);
      }
      return lua_setfield(lua, -2, is_map ? "map" : "set");
    }
    default: {  // An array.
      const auto count = number();
      if (count < 0) return lua_pushboolean(lua, 0);
      lua_createtable(lua, static_cast<int>(count), 0);
      for (int index = 1; index <= count; ++index) {
        push_reply(lua, encoded);
        lua_rawseti(lua, -2, index);
      }
    }
  }
}

// ---- redis.… ------------------------------------------------------------------------------------

Arguments take_arguments(lua_State* lua) {
  Arguments arguments;
  const int count = lua_gettop(lua);
  if (count == 0)
    luaL_error(lua, "Please specify at least one argument for this redis.call() call");
  arguments.reserve(static_cast<std::size_t>(count));
  auto& work = work_of(lua);
  std::size_t bytes = 0;
  for (int index = 1; index <= count; ++index) {
    // One text may be given many times.
    bytes += lua_type(lua, index) == LUA_TSTRING ? lua_objlen(lua, index) : 0;
    if (bytes > work.memory_max) stop_for_memory(lua);
    if (lua_type(lua, index) == LUA_TNUMBER) {
      arguments.push_back(format_double(lua_tonumber(lua, index)));
    } else if (lua_type(lua, index) == LUA_TSTRING) {
      arguments.emplace_back(view_of(lua, index));
    } else {
      luaL_error(lua, "Lua redis lib command arguments must be strings or integers");
    }
  }
  work.spend(lua, bytes / bytes_per_step);
  return arguments;
}

int call_command(lua_State* lua, bool raises) {
  auto& work = work_of(lua);
  work.spend(lua, 1);  // A script that was stopped runs no further command.
  if (work.commands == nullptr) return luaL_error(lua, "commands can only run in a script");
  Reply reply{work.protocol, work.memory_max};
  if (auto ended_by = work.run_command(take_arguments(lua), reply)) {
    work.stop(*std::move(ended_by));
    return luaL_error(lua, "stopped");
  }
  work.spend(lua, reply.size() / bytes_per_step);
  auto encoded = reply.view();
  const bool has_failed = encoded.starts_with('-');
  lua_settop(lua, 0);  // The arguments may fill the whole stack.
  push_reply(lua, encoded);
  if (!raises || !has_failed) return 1;
  luaL_where(lua, 1);
  lua_setfield(lua, -2, "where");
  return lua_error(lua);
}

int redis_call(lua_State* lua) { return call_command(lua, true); }
int redis_pcall(lua_State* lua) { return call_command(lua, false); }

int redis_sha1hex(lua_State* lua) {
  if (lua_gettop(lua) != 1) return luaL_error(lua, "wrong number of arguments");
  const auto text = view_of(lua, 1);
  work_of(lua).spend(lua, text.size() / 8);
  push(lua, identity::sha1_in_hex(text));
  return 1;
}

int redis_error_reply(lua_State* lua) {
  if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING) {
    return luaL_error(lua, "wrong number or type of arguments");
  }
  auto text = view_of(lua, 1);
  if (text.starts_with('-')) text.remove_prefix(1);
  push_field(lua, "err", text.contains(' ') ? std::string{text} : "ERR " + std::string{text});
  return 1;
}

int redis_status_reply(lua_State* lua) {
  if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING) {
    return luaL_error(lua, "wrong number or type of arguments");
  }
  push_field(lua, "ok", view_of(lua, 1));
  return 1;
}

int redis_setresp(lua_State* lua) {
  const auto version = luaL_checkinteger(lua, 1);
  if (version != 2 && version != 3) return luaL_error(lua, "RESP version must be 2 or 3.");
  work_of(lua).protocol = version == 3 ? Protocol::resp3 : Protocol::resp2;
  return 0;
}

// Replicating the commands of a script instead of its text was a choice once. Here, the records
// that it writes are always replicated.
int redis_replicate_commands(lua_State* lua) {
  lua_pushboolean(lua, 1);
  return 1;
}

int redis_set_repl(lua_State* lua) {
  if (luaL_checkinteger(lua, 1) == 3) return 0;
  return luaL_error(lua, "only redis.REPL_ALL is supported, because all writes are replicated");
}

// Checks its arguments only: clients must not be able to fill the log of the node.
int redis_log(lua_State* lua) {
  if (lua_gettop(lua) < 2) return luaL_error(lua, "redis.log() requires two arguments or more.");
  const auto level = luaL_checkinteger(lua, 1);
  return level < 0 || level > 3 ? luaL_error(lua, "Invalid log level.") : 0;
}

// ---- the sandbox --------------------------------------------------------------------------------

int refuse_change(lua_State* lua) { return luaL_error(lua, "Attempt to modify a readonly table"); }

int refuse_unknown(lua_State* lua) {
  return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'",
                    lua_type(lua, 2) == LUA_TSTRING ? lua_tostring(lua, 2) : "?");
}

// A function of this file.
struct Named {
  const char* name;
  lua_CFunction function;
};

// A function of a library. `counter` is called instead, and has it as its first upvalue.
struct Counted {
  const char* name;
  lua_CFunction counter;  // Null: the function itself.
};

void add_counted(lua_State* lua, int from, int to, std::span<const Counted> functions) {
  for (const auto& [name, counter] : functions) {
    lua_pushstring(lua, name);
    lua_getfield(lua, from, name);
    if (counter != nullptr) lua_pushcclosure(lua, counter, 1);
    lua_rawset(lua, to);
  }
}

void add(lua_State* lua, int to, std::span<const Named> functions) {
  for (const auto& [name, function] : functions) {
    lua_pushstring(lua, name);
    lua_pushcfunction(lua, function);
    lua_rawset(lua, to);
  }
}

// Scripts may look through the functions that they have: through a copy of the table.
int base_pairs(lua_State* lua) {
  luaL_checkany(lua, 1);
  if (lua_type(lua, 1) == LUA_TUSERDATA && lua_getmetatable(lua, 1) != 0) {
    lua_getfield(lua, -1, "__index");
    lua_newtable(lua);
    lua_pushnil(lua);
    while (lua_next(lua, -3) != 0) {
      lua_pushvalue(lua, -2);
      lua_insert(lua, -2);
      lua_rawset(lua, -4);
    }
    lua_replace(lua, 1);
    lua_settop(lua, 1);
  }
  return call_function(lua);
}

int base_setmetatable(lua_State* lua) {
  return lua_type(lua, 1) == LUA_TUSERDATA ? refuse_change(lua) : call_function(lua);
}

// Gives the value on top of the stack the fields of the table at `shown`, which is not negative.
// They cannot be changed through it.
void show(lua_State* lua, int shown) {
  lua_createtable(lua, 0, 3);
  lua_pushvalue(lua, shown);
  lua_setfield(lua, -2, "__index");
  lua_pushcfunction(lua, refuse_change);
  lua_setfield(lua, -2, "__newindex");
  lua_pushboolean(lua, 0);
  lua_setfield(lua, -2, "__metatable");
  lua_setmetatable(lua, -2);
}

// Replaces the table on top of the stack by a value that shows it and cannot be changed. Not by a
// table: rawset() and table.insert() could change that.
void lock(lua_State* lua) {
  const int table = lua_gettop(lua);
  lua_newuserdata(lua, 0);
  show(lua, table);
  // getmetatable() returns the value itself, which cannot be changed either.
  lua_getmetatable(lua, -1);
  lua_pushvalue(lua, -2);
  lua_setfield(lua, -2, "__metatable");
  lua_pop(lua, 1);
  lua_remove(lua, table);
}

constexpr Counted base_functions[] = {
    {"assert", nullptr},      {"error", nullptr},    {"getmetatable", nullptr},
    {"ipairs", nullptr},      {"next", nullptr},     {"pairs", base_pairs},
    {"pcall", base_pcall},    {"rawequal", nullptr}, {"rawget", nullptr},
    {"rawset", nullptr},      {"select", nullptr},   {"setmetatable", base_setmetatable},
    {"tonumber", with_texts}, {"tostring", nullptr}, {"type", nullptr},
    {"_VERSION", nullptr}};
constexpr Named own_base_functions[] = {{"unpack", base_unpack},
                                        {"xpcall", base_xpcall},
                                        {"collectgarbage", base_collectgarbage},
                                        {"loadstring", base_loadstring}};

constexpr Counted string_functions[] = {
    {"byte", with_results}, {"char", with_texts},    {"format", with_texts}, {"len", nullptr},
    {"lower", with_texts},  {"reverse", with_texts}, {"sub", with_results},  {"upper", with_texts}};
constexpr Named own_string_functions[] = {{"find", string_find},
                                          {"match", string_match},
                                          {"gmatch", string_gmatch},
                                          {"gsub", string_gsub},
                                          {"rep", string_rep}};

constexpr Counted table_functions[] = {{"sort", table_sort}, {"getn", nullptr}};
constexpr Named own_table_functions[] = {
    {"concat", table_concat}, {"insert", table_insert}, {"remove", table_remove}};

constexpr Counted math_functions[] = {
    {"abs", nullptr},   {"acos", nullptr},   {"asin", nullptr},   {"atan", nullptr},
    {"atan2", nullptr}, {"ceil", nullptr},   {"cos", nullptr},    {"cosh", nullptr},
    {"deg", nullptr},   {"exp", nullptr},    {"floor", nullptr},  {"fmod", nullptr},
    {"frexp", nullptr}, {"huge", nullptr},   {"ldexp", nullptr},  {"log", nullptr},
    {"log10", nullptr}, {"max", with_texts}, {"min", with_texts}, {"modf", nullptr},
    {"pi", nullptr},    {"pow", nullptr},    {"rad", nullptr},    {"sin", nullptr},
    {"sinh", nullptr},  {"sqrt", nullptr},   {"tan", nullptr},    {"tanh", nullptr}};
constexpr Named own_math_functions[] = {{"random", math_random}, {"randomseed", math_randomseed}};

constexpr Counted bit_functions[] = {
    {"tobit", nullptr},   {"tohex", bit_tohex}, {"bnot", nullptr},   {"band", with_texts},
    {"bor", with_texts},  {"bxor", with_texts}, {"lshift", nullptr}, {"rshift", nullptr},
    {"arshift", nullptr}, {"rol", nullptr},     {"ror", nullptr},    {"bswap", nullptr}};
constexpr Counted struct_functions[] = {
    {"pack", struct_call}, {"unpack", struct_unpack}, {"size", struct_call}};
constexpr Counted pack_functions[] = {{"pack", with_values}};
constexpr Named own_pack_functions[] = {{"unpack", unpack_values}};
constexpr Counted json_counted[] = {{"encode", json_encode},
                                    {"decode", json_decode},
                                    {"encode_sparse_array", json_set_sparse},
                                    {"encode_max_depth", json_set},
                                    {"encode_keep_buffer", json_set},
                                    {"decode_max_depth", json_set},
                                    {"encode_number_precision", json_set},
                                    {"encode_invalid_numbers", json_set},
                                    {"decode_invalid_numbers", json_set},
                                    {"null", nullptr}};

constexpr Named redis_functions[] = {{"call", redis_call},
                                     {"pcall", redis_pcall},
                                     {"log", redis_log},
                                     {"sha1hex", redis_sha1hex},
                                     {"error_reply", redis_error_reply},
                                     {"status_reply", redis_status_reply},
                                     {"setresp", redis_setresp},
                                     {"replicate_commands", redis_replicate_commands},
                                     {"set_repl", redis_set_repl}};
struct Number {
  const char* name;
  int value;
};
constexpr Number redis_numbers[] = {{"LOG_DEBUG", 0},  {"LOG_VERBOSE", 1},
                                    {"LOG_NOTICE", 2}, {"LOG_WARNING", 3},
                                    {"REPL_NONE", 0},  {"REPL_AOF", 1},
                                    {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2},
                                    {"REPL_ALL", 3},   {"REDIS_VERSION_NUM", 0x00080000}};

// Leaves the table that a library returns, or the global variable that it sets.
void open(lua_State* lua, lua_CFunction opener, const char* name) {
  lua_pushcfunction(lua, opener);
  lua_pushstring(lua, name);
  lua_call(lua, 1, 1);
  if (lua_istable(lua, -1)) return;
  lua_pop(lua, 1);
  lua_getglobal(lua, name);
}

void fill_json(lua_State* lua, int to) {
  open(lua, luaopen_cjson, "cjson");
  add_counted(lua, lua_gettop(lua), to, json_counted);
  lua_pop(lua, 1);
}

void write_value(lua_State* lua, Reply& reply, int depth);

// The field of the table on top of the stack, pushed if it is there.
bool has_field(lua_State* lua, const char* name, int type) {
  lua_pushstring(lua, name);
  lua_rawget(lua, -2);
  if (lua_type(lua, -1) == type) return true;
  lua_pop(lua, 1);
  return false;
}

std::size_t count_entries(lua_State* lua) {
  std::size_t count = 0;
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) ++count;
  return count;
}

void write_entries(lua_State* lua, Reply& reply, int depth, bool has_values) {
  const auto count = count_entries(lua);
  work_of(lua).spend(lua, steps_of_element * count);
  has_values ? reply.map(count) : reply.set(count);
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
    lua_pushvalue(lua, -2);
    write_value(lua, reply, depth + 1);
    lua_pop(lua, 1);
    if (has_values) write_value(lua, reply, depth + 1);
  }
}

void write_list(lua_State* lua, Reply& reply, int depth) {
  int count = 0;
  while (true) {  // Up to the first gap.
    lua_rawgeti(lua, -1, count + 1);
    const bool is_end = lua_isnil(lua, -1);
    lua_pop(lua, 1);
    if (is_end) break;
    ++count;
  }
  work_of(lua).spend(lua, steps_of_element * static_cast<std::uint64_t>(count));
  reply.array(static_cast<std::size_t>(count));
  for (int index = 1; index <= count; ++index) {
    lua_rawgeti(lua, -1, index);
    write_value(lua, reply, depth + 1);
    lua_pop(lua, 1);
  }
}

void write_table(lua_State* lua, Reply& reply, int depth) {
  if (depth == reply_depth_max) return reply.error("ERR reached lua stack limit");
  luaL_checkstack(lua, 6, "the reply is nested too deeply");
  if (has_field(lua, "err", LUA_TSTRING)) {
    reply.error(view_of(lua, -1));
  } else if (has_field(lua, "ok", LUA_TSTRING)) {
    std::string text{view_of(lua, -1)};
    std::ranges::replace_if(text, [](char byte) { return byte == '\r' || byte == '\n'; }, ' ');
    reply.simple(text);
  } else if (has_field(lua, "double", LUA_TNUMBER)) {
    reply.number(lua_tonumber(lua, -1));
  } else if (has_field(lua, "map", LUA_TTABLE)) {
    write_entries(lua, reply, depth, true);
  } else if (has_field(lua, "set", LUA_TTABLE)) {
    write_entries(lua, reply, depth, false);
  } else {
    return write_list(lua, reply, depth);
  }
  lua_pop(lua, 1);
}

void write_value(lua_State* lua, Reply& reply, int depth) {
  if (reply.is_cut()) return;  // A table may contain one long text many times.
  work_of(lua).spend(lua, lua_istable(lua, -1) ? steps_of_element : 1);
  switch (lua_type(lua, -1)) {
    case LUA_TSTRING:
      return reply.bulk(view_of(lua, -1));
    case LUA_TNUMBER: {
      const auto number = lua_tonumber(lua, -1);
      if (number >= 0x1p63) return reply.integer(INT64_MAX);
      return reply.integer(
          std::isnan(number) ? 0 : static_cast<std::int64_t>(std::max(number, -0x1p63)));
    }
    case LUA_TBOOLEAN:
      if (work_of(lua).protocol == Protocol::resp3 && reply.protocol() == Protocol::resp3) {
        return reply.raw(lua_toboolean(lua, -1) != 0 ? "#t\r\n" : "#f\r\n");
      }
      return lua_toboolean(lua, -1) != 0 ? reply.integer(1) : reply.null();
    case LUA_TTABLE:
      return write_table(lua, reply, depth);
    default:
      return reply.null();
  }
}

}

void ScriptWork::stop(std::string why) {
  if (!stopped_by) stopped_by = std::move(why);
  on_stop();
}

bool ScriptWork::has_spent(std::uint64_t count) {
  if (steps % steps_between_looks + count >= steps_between_looks) look_at_clock();
  steps += count;
  if (steps > steps_max) stop(texts::script_steps(steps_max));
  return !stopped_by;
}

void ScriptWork::spend(lua_State* lua, std::uint64_t count) {
  if (is_running && !has_spent(count)) luaL_error(lua, "stopped");
}

int open_script_library(lua_State* lua) {
  open(lua, luaopen_base, "_G");
  const int globals = lua_gettop(lua);
  lua_newtable(lua);
  const int all = lua_gettop(lua);
  add_counted(lua, globals, all, base_functions);
  add(lua, all, own_base_functions);

  const auto offer = [&](const char* name, lua_CFunction opener, std::span<const Counted> counted,
                         std::span<const Named> own = {}) {
    lua_newtable(lua);
    const int functions = lua_gettop(lua);
    if (opener != nullptr) {
      open(lua, opener, name);
      add_counted(lua, lua_gettop(lua), functions, counted);
      lua_pop(lua, 1);
    }
    add(lua, functions, own);
    lua_pushvalue(lua, functions);
    lock(lua);
    lua_setfield(lua, all, name);
    return functions;  // Stays on the stack.
  };
  const int strings = offer("string", luaopen_string, string_functions, own_string_functions);
  lua_pushliteral(lua, "");
  lua_getmetatable(lua, -1);
  lua_pushvalue(lua, strings);
  lua_setfield(lua, -2, "__index");
  lua_pushboolean(lua, 0);
  lua_setfield(lua, -2, "__metatable");
  lua_pop(lua, 2);
  offer("table", luaopen_table, table_functions, own_table_functions);
  offer("math", luaopen_math, math_functions, own_math_functions);
  offer("bit", luaopen_bit, bit_functions);
  offer("struct", luaopen_struct, struct_functions);
  offer("cmsgpack", luaopen_cmsgpack, pack_functions, own_pack_functions);
  constexpr Named clock[] = {{"clock", os_clock}};
  offer("os", nullptr, {}, clock);
  const int json = offer("cjson", nullptr, {});
  fill_json(lua, json);
  lua_pushvalue(lua, json);
  lua_setfield(lua, LUA_REGISTRYINDEX, json_functions);
  const int redis = offer("redis", nullptr, {}, redis_functions);
  for (const auto& [name, value] : redis_numbers) {
    lua_pushinteger(lua, value);
    lua_setfield(lua, redis, name);
  }
  set_field(lua, "REDIS_VERSION", texts::redis_version);  // `redis` is on top of the stack.
  lua_getfield(lua, all, "redis");
  lua_setfield(lua, all, "server");  // As Valkey calls it.

  lua_pushvalue(lua, all);
  lock(lua);
  lua_setfield(lua, all, "_G");

  // The variables of all scripts: an empty table behind which the functions are. Scripts cannot
  // reach it, because there is no getfenv, and _G only shows the functions.
  lua_createtable(lua, 0, 1);
  lua_pushcfunction(lua, refuse_unknown);
  lua_setfield(lua, -2, "__index");
  lua_setmetatable(lua, all);
  lua_newtable(lua);
  show(lua, all);
  lua_replace(lua, LUA_GLOBALSINDEX);
  return 0;
}

int renew_json(lua_State* lua) {
  lua_getfield(lua, LUA_REGISTRYINDEX, json_functions);
  // The old instance holds its buffer outside of Lua, where the collector does not count it.
  lua_getfield(lua, -1, "encode_keep_buffer");
  lua_pushboolean(lua, 0);
  lua_call(lua, 1, 0);
  fill_json(lua, lua_gettop(lua));
  work_of(lua).has_set_json = false;
  return 0;
}

bool compile_script(lua_State* lua, core::BytesView source) {
  // For some texts, such as "a or a or …", the compiler needs the square of their length.
  const auto read_part = [](lua_State* state, void* rest, std::size_t* size) -> const char* {
    auto& left = *static_cast<core::BytesView*>(rest);
    work_of(state).look_at_clock();
    work_of(state).spend(state, 0);
    const auto part = left.substr(0, 256);
    left.remove_prefix(part.size());
    *size = part.size();
    return part.data();
  };
  // Compiled code could do anything to the process.
  if (source.starts_with(LUA_SIGNATURE[0])) {
    lua_pushliteral(lua, "precompiled code is not allowed");
    return false;
  }
  work_of(lua).spend(lua, source.size());
  // The collector of Lua 5.1 may free texts that the compiler still uses (CVE-2025-49844).
  lua_gc(lua, LUA_GCSTOP, 0);
  const auto failed = lua_load(lua, read_part, &source, "@user_script");
  lua_gc(lua, LUA_GCRESTART, 0);
  return failed == 0;
}

void set_script_input(lua_State* lua, std::span<const core::Bytes> keys,
                      std::span<const core::Bytes> arguments) {
  const auto set = [lua](const char* name, std::span<const core::Bytes> texts) {
    lua_pushstring(lua, name);
    lua_createtable(lua, static_cast<int>(texts.size()), 0);
    int index = 0;
    for (const auto& text : texts) {
      work_of(lua).spend(lua, 1);
      push(lua, text);
      lua_rawseti(lua, -2, ++index);
    }
    lua_rawset(lua, LUA_GLOBALSINDEX);
  };
  set("KEYS", keys);
  set("ARGV", arguments);
}

void write_script_result(lua_State* lua, Reply& reply) { write_value(lua, reply, 0); }

}
