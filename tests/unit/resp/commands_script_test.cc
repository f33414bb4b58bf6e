#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "unit/resp/fake_node.h"

namespace starling::resp::commands_script_test {
namespace {

using testing::bulk;
using testing::FakeServer;

// The reply to a script with these keys and arguments.
std::string eval(FakeServer& server, const std::string& script,
                 const std::vector<std::string>& keys = {},
                 const std::vector<std::string>& arguments = {}) {
  std::vector<std::string> words{"EVAL", script, std::to_string(keys.size())};
  words.insert(words.end(), keys.begin(), keys.end());
  words.insert(words.end(), arguments.begin(), arguments.end());
  return server.ask_words(words);
}

constexpr const char* release_lock =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

TEST_CASE("a lock is released only by its owner") {
  FakeServer server;
  CHECK(server.ask("SET lock mine NX") == "+OK\r\n");
  CHECK(eval(server, release_lock, {"lock"}, {"theirs"}) == ":0\r\n");
  CHECK(eval(server, release_lock, {"lock"}, {"mine"}) == ":1\r\n");
  CHECK(server.ask("GET lock") == "$-1\r\n");
}

TEST_CASE("the arguments of a command may fill the stack of Lua") {
  FakeServer server;
  CHECK(eval(server,
             "local a = {} for i = 1, 7999 do a[i] = 'k' end "
             "return redis.call('exists', 'k', unpack(a))",
             {"k"}) == ":0\r\n");
}

TEST_CASE("values travel between Lua and Redis as Redis does it") {
  FakeServer server;
  CHECK(eval(server, "return 3.99") == ":3\r\n");
  CHECK(eval(server, "return -7") == ":-7\r\n");
  CHECK(eval(server, "return 'a\\0b'") == bulk(std::string{"a\0b", 3}));
  CHECK(eval(server, "return true") == ":1\r\n");
  CHECK(eval(server, "return false") == "$-1\r\n");
  CHECK(eval(server, "return nil") == "$-1\r\n");
  CHECK(eval(server, "return {1, {2, 'x'}, nil, 4}") == "*2\r\n:1\r\n*2\r\n:2\r\n" + bulk("x"));
  CHECK(eval(server, "return {ok='fine\\r\\n:1'}") == "+fine  :1\r\n");
  CHECK(eval(server, "return redis.status_reply('GO')") == "+GO\r\n");
  CHECK(eval(server, "return redis.error_reply('MY own')") == "-MY own\r\n");
  CHECK(eval(server, "return redis.error_reply('odd')") == "-ERR odd\r\n");
  CHECK(eval(server, "return {double=1.5}") == bulk("1.5"));
  CHECK(eval(server, "return {map={a=1}}") == "*2\r\n" + bulk("a") + ":1\r\n");
  CHECK(eval(server, "return {KEYS[1], ARGV[1], #KEYS, #ARGV}", {"k"}, {"v", "w"}) ==
        "*4\r\n" + bulk("k") + bulk("v") + ":1\r\n:2\r\n");
  server.ask("SET a 1");
  CHECK(eval(server, "return redis.call('get', 'a')") == bulk("1"));
  CHECK(eval(server, "return {redis.call('get', 'none') == false, redis.call('ping').ok}") ==
        "*2\r\n:1\r\n" + bulk("PONG"));
  CHECK(eval(server, "return redis.call('mget', 'a', 'none')") == "*2\r\n" + bulk("1") + "$-1\r\n");
  CHECK(eval(server, "redis.call('set', 'n', 12); return redis.call('get', 'n')") == bulk("12"));
  server.ask("HELLO 3");
  CHECK(eval(server, "return {map={a=1}}") == "%1\r\n" + bulk("a") + ":1\r\n");
  CHECK(eval(server, "return {double=1.5}") == ",1.5\r\n");
  CHECK(eval(server, "redis.setresp(3); return redis.call('get', 'none') == nil") == "#t\r\n");
}

TEST_CASE("EVALSHA needs a script that was sent before") {
  FakeServer server;
  const std::string sum = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";  // Of "return 1".
  CHECK(server.ask("EVALSHA " + sum + " 0") ==
        "-NOSCRIPT No matching script. Please use EVAL.\r\n");
  CHECK(server.ask_words({"SCRIPT", "LOAD", "return 1"}) == bulk(sum));
  CHECK(server.ask("EVALSHA " + sum + " 0") == ":1\r\n");
  CHECK(server.ask("EVALSHA E0E1F9FABFC9D4800C877A703B823AC0578FF8DB 0") == ":1\r\n");
  CHECK(server.ask("SCRIPT EXISTS " + sum + " x") == "*2\r\n:1\r\n:0\r\n");
  CHECK(server.ask("SCRIPT FLUSH") == "+OK\r\n");
  CHECK(server.ask("SCRIPT EXISTS " + sum) == "*1\r\n:0\r\n");
  CHECK(eval(server, "return 1") == ":1\r\n");
  CHECK(server.ask("SCRIPT EXISTS " + sum) == "*1\r\n:1\r\n");
  CHECK(server.ask("SCRIPT KILL").starts_with("-NOTBUSY "));
  CHECK(
      server.ask_words({"SCRIPT", "LOAD", "return ("}).starts_with("-ERR Error compiling script"));
}

TEST_CASE("the number of keys is checked") {
  FakeServer server;
  CHECK(server.ask("EVAL x -1") == "-ERR Number of keys can't be negative\r\n");
  CHECK(server.ask("EVAL x 2 a") == "-ERR Number of keys can't be greater than number of args\r\n");
  CHECK(server.ask("EVAL x a").starts_with("-ERR value is not an integer"));
}

TEST_CASE("after an error, what the script has written before stays, as in Redis") {
  FakeServer server;
  const auto reply = eval(server, "redis.call('set', 'a', 1)\nredis.call('get')");
  CHECK(reply.starts_with("-ERR Wrong number of args calling Redis command from script script: "));
  CHECK(reply.ends_with(", on @user_script:2.\r\n"));
  CHECK(server.ask("GET a") == bulk("1"));
  CHECK(eval(server, "return redis.pcall('get').err").contains("Wrong number of args"));
  CHECK(eval(server, "return select(2, pcall(redis.call, 'get'))").contains("Wrong number"));
  CHECK(eval(server, "error('boom')").starts_with("-ERR user_script:1: boom script: "));
  CHECK(eval(server, "return redis.call('pfadd', 'a')").starts_with("-ERR 'pfadd' is not supp"));
  CHECK(eval(server, "return redis.call('nonsense')").contains("Unknown Redis command"));
  for (const std::string name : {"multi", "eval", "scan", "subscribe", "auth", "info", "quit"}) {
    CAPTURE(name);
    CHECK(eval(server, "return redis.call('" + name + "', '0', '0')").starts_with("-"));
  }
}

TEST_CASE("a script that exceeds a limit is stopped, whatever it tries, and has written nothing") {
  RespSettings settings;
  settings.memory_bytes = 24 * 1024 * 1024;
  FakeServer server{settings};
  const std::string write = "redis.call('set', 'a', 1) ";
  for (const std::string endless : {
           "while true do end",
           "while true do pcall(function() while true do end end) end",
           "local s = 'x' while true do s = s .. s end",
           "local t = {} while true do t[#t + 1] = {} end",
           "local s = string.rep('x', 1e6) while true do local x = s .. 'y' end",
           "while true do pcall(string.rep, 'x', 1e9) end",
           "return string.rep('', 1e9) .. string.find(string.rep('a', 9000), '.-.-.-b')",
           "local t = {} for i = 1, 60 do t = {t, t} end return cjson.encode(t)",
           "local t = {} for i = 1, 60 do t = {t, t} end return t",
           "while true do redis.call('get', 'a') end",
           "while true do redis.pcall('set', 'b', string.rep('x', 1000)) end",
           "local t = {} for i = 1, 1e5 do t[i] = i end while true do table.insert(t, 1, 0) end",
       }) {
    CAPTURE(endless);
    const auto reply = eval(server, write + endless);
    CHECK(reply.contains("the script was stopped "));
    CHECK(reply.contains("nothing was written"));
    CHECK(server.ask("GET a") == "$-1\r\n");
  }
  CHECK(eval(server, "return 1") == ":1\r\n");
}

TEST_CASE("a few instructions that compare long texts count by their time") {
  FakeServer server;
  std::string script = "local s = string.rep('\\0', 4e6) ";
  for (int i = 0; i < 30; ++i) script += "if s < s then end ";
  CHECK(eval(server, script + "return 1").contains("the script was stopped "));
}

// Each of these took hours, gigabytes or the whole process within one call of a library.
TEST_CASE("no function of a library escapes the limits") {
  RespSettings settings;
  settings.memory_bytes = 24 * 1024 * 1024;
  FakeServer server{settings};
  for (const std::string harm : {
           "return struct.unpack('!8bi8c3000', 'x')",
           "return table.insert({}, -2147483647, 1)",
           "return table.insert({}, 2^31, 1)",
           "return table.insert({}, 2^32 + 2^31, 1)",
           "return table.remove({1}, 2^32 + 1)",
           "return table.concat({1}, '', 2^32 + 1, 1)",
           "local s, t = ('0'):rep(1e5), {} for i = 1, 7000 do t[i] = s end math.max(unpack(t))",
           "local s, t = ('0'):rep(1e5), {} for i = 1, 7000 do t[i] = s end bit.bor(unpack(t))",
           "local s = ('a'):rep(2e5) return (s .. 'b' .. s .. s):find('^(a*b).-%1')",
           "local s = ('x'):rep(1e6) local function f(n) ('ab'):gsub('.', function(c) "
           "return c == 'a' and s or n < 9 and f(n + 1) end) end f(1)",
           "return #cmsgpack.unpack(('\\145'):rep(2000) .. '\\1')",
           "cjson.encode_sparse_array(false, 0, 0) return cjson.encode({[2147483647] = 1})",
           "xpcall(function() while true do end end, function() while true do end end)",
           "return string.rep('a', 1e6):gsub('.*', string.rep('%0', 1000))",
           "local s = string.rep('x', 1e5) local t = {} for i = 1, 5000 do t[i] = s end "
           "return redis.call('mset', unpack(t))",
           "local s = string.rep('x', 1e6) local t = {} for i = 1, 1e4 do t[i] = s end "
           "table.sort(t)",
           "return string.find(string.rep('a', 1e5), '[' .. string.rep('b', 1e5) .. ']')",
           "while true do cmsgpack.pack(string.rep('x', 3e6)) end",
           "local t = {} t[t] = string.rep('x', 1e6) t[{t}] = 1 return #cmsgpack.pack(t)",
           "local t = {{ok = string.rep('x', 1e6)}} for i = 2, 5e4 do t[i] = t[1] end return t",
           "local t = {{err = string.rep('x', 1e6)}} for i = 2, 5e4 do t[i] = t[1] end return t",
       }) {
    CAPTURE(harm);
    CHECK(eval(server, harm).starts_with("-"));
  }
  CHECK(eval(server, "return #bit.tohex(1, 0/0)") == ":8\r\n");
  CHECK(eval(server, "return select(2, xpcall(error, function() return 7 end))") == ":7\r\n");
  CHECK(
      eval(server, "local t = {3, 1, 2} table.sort(t, function(a, b) return a > b end) return t") ==
      "*3\r\n:3\r\n:2\r\n:1\r\n");
}

TEST_CASE("a script that makes tables or strings slow is stopped within a call of a library") {
  FakeServer server;
  const std::string emptied =
      "local e, t = {}, {} for i = 1, 1e5 do e[i] = 1 end for i = 1, 1e5 do e[i] = nil end "
      "local m = {map = e} for i = 1, 5e4 do t[i] = m end ";
  for (const std::string use : {"return t", "cjson.encode(t)", "cmsgpack.pack(t)"}) {
    CHECK(eval(server, emptied + use).contains("the script was stopped "));
  }
  // Lua hashes only every second byte of a string of 32 bytes.
  std::string json = "[0";
  for (int number = 100'000; number < 128'000; ++number) {
    json += ",\"" + std::string(20, 'x');
    for (const char digit : std::to_string(number)) json += {digit, 'x'};
    json += '"';
  }
  CHECK(eval(server, "cjson.decode(ARGV[1])", {}, {json + "]"}).contains("script was stopped "));
}

TEST_CASE("pcall returns the error of a command as a text, and other errors as they are") {
  FakeServer server;
  CHECK(eval(server, "local _, e = pcall(redis.call, 'incr') return e:sub(1, 3)") == bulk("ERR"));
  CHECK(eval(server, "local _, e = pcall(error, {code = 7}) return e.code") == ":7\r\n");
  CHECK(eval(server, "local _, t = pcall(redis.pcall, 'incr') return type(t)") == bulk("table"));
}

TEST_CASE("a function costs what it moves or returns, however large its table or text is") {
  RespSettings settings;
  settings.script_steps = 8'000'000;  // The limit on processor time grows with it: ASan needs that.
  FakeServer server{settings};
  const std::string given = "local t, s, n = {}, ('abcdefghijklmnopqrstuvwxyz,'):rep(5000), 0 ";
  for (const std::string ordinary : {
           "for i = 1, 5000 do table.insert(t, i) end n = #t",
           "for i = 1, 5000 do table.insert(t, i, i) end while table.remove(t) do n = n + 1 end",
           "for i = 1, 5000 do n = n + #s:sub(i, i) end",
           "for i = 1, 5000 do n = n + (s:byte(i) and 1) end",
           "for i = 1, 5000 do n = n + (s:find(',', i, true) and 1) end",
           "for i = 1, 5000 do n = n + #struct.unpack('c1', s, i) end",
       }) {
    CAPTURE(ordinary);
    CHECK(eval(server, given + ordinary + " return n") == ":5000\r\n");
  }
}

TEST_CASE("the functions that replace those of the libraries give the same results") {
  FakeServer server;
  CHECK(eval(server,
             "local t = {1, 2, 3} table.insert(t, 2, 'a') table.insert(t, table.remove(t, 1)) "
             "table.remove(t, 9) return table.concat(t, '-') .. table.concat(t, nil, 2, 3)") ==
        bulk("a-2-3-123"));
  CHECK(eval(server, "table.concat({1, {}})").contains("invalid value (table) at index 2"));
  CHECK(eval(server,
             "local t = {true, false, 0.5, 0.1, {a = {}}} "
             "for i = 0, 50 do t[#t + 1] = 2^i t[#t + 1] = -2^i - 1 end "
             "for i = 0, 16, 2 do t[#t + 1] = ('x'):rep(2^i) end local p = cmsgpack.pack(t, nil) "
             "return cmsgpack.pack(cmsgpack.unpack(p)) == p") == ":1\r\n");
  CHECK(eval(server, "cmsgpack.unpack('\\146\\1')").contains("Missing bytes in input."));
  CHECK(eval(server, "cmsgpack.unpack('\\193')").contains("Bad data format in input."));
  CHECK(eval(server, R"(return cjson.decode('["' .. ('x'):rep(4e4) .. '","\\""]')[2])") ==
        bulk("\""));
}

TEST_CASE("a script cannot raise the memory limit of the next one") {
  RespSettings settings;
  settings.memory_bytes = 24 * 1024 * 1024;
  FakeServer server{settings};
  const std::string hoard =
      "local s = ('x'):rep(1e3):rep(100) for i = 1, ARGV[1] do KEYS[i] = s .. i end "
      "return collectgarbage('count')";
  CHECK(eval(server, hoard, {}, {"30"}).starts_with(":"));
  CHECK(eval(server, hoard, {}, {"55"}).contains("the script was stopped "));
}

TEST_CASE("nothing that a script changes is there for the next one") {
  FakeServer server;
  for (const std::string change :
       {"x = 1", "string.find = nil", "rawset(string, 'find', 1)", "table.insert(redis, 1)",
        "setmetatable(string, {})", "getmetatable('').__index = {}", "KEYS.x = 1 _G.x = 1",
        "getfenv(0).x = 1", "redis.call = nil", "getmetatable(redis).__index = {}"}) {
    CAPTURE(change);
    CHECK(eval(server, change).starts_with("-ERR "));
  }
  CHECK(eval(server, "KEYS = 5 ARGV = 6 return 1").starts_with(":1"));
  CHECK(eval(server, "return #KEYS + #ARGV") == ":0\r\n");
  CHECK(eval(server, "cjson.encode_sparse_array(true) return cjson.encode({[9]=1})")
            .contains("null"));
  CHECK(eval(server, "return cjson.encode({[99]=1})").starts_with("-ERR "));
  const std::string draws = "return tostring(math.random()) .. math.random(1000)";
  CHECK(eval(server, draws) != eval(server, draws));
  CHECK(eval(server, "math.randomseed(7) " + draws) == eval(server, "math.randomseed(7) " + draws));
}

TEST_CASE("scripts have the libraries of Redis, and none that reach the host") {
  FakeServer server;
  CHECK(eval(server, "return cjson.encode({a={1,'x',cjson.null}})") ==
        bulk(R"({"a":[1,"x",null]})"));
  CHECK(eval(server, "return cjson.decode('[1, [2]]')[2][1]") == ":2\r\n");
  CHECK(eval(server, "return cmsgpack.unpack(cmsgpack.pack({7, 'x'}))") ==
        "*2\r\n:7\r\n" + bulk("x"));
  CHECK(eval(server, "return bit.band(6, 3)") == ":2\r\n");
  CHECK(eval(server, "return bit.tohex(65535, -2147483648)") == bulk("0000FFFF"));
  CHECK(eval(server, "local n = 0 for k, v in pairs(redis) do n = n + 1 end return n > 9") ==
        ":1\r\n");
  CHECK(eval(server, "local f, t = pairs(redis) t.call = 1 return redis.call('ping')") ==
        "+PONG\r\n");
  CHECK(eval(server, "return struct.unpack('>I2', struct.pack('>I2', 258))") == ":258\r\n");
  CHECK(eval(server, "return redis.sha1hex('')") ==
        bulk("da39a3ee5e6b4b0d3255bfef95601890afd80709"));
  CHECK(eval(server, "return {unpack({1, 2, 3}, 2)}") == "*2\r\n:2\r\n:3\r\n");
  CHECK(eval(server, "return ('a,b'):gsub(',', ';')") == bulk("a;b"));
  CHECK(eval(server, "return loadstring('return 5')()") == ":5\r\n");
  for (const std::string name : {"io", "package", "require", "dofile", "loadfile", "debug", "print",
                                 "newproxy", "coroutine", "os.execute", "string.dump"}) {
    CAPTURE(name);
    const auto reply = eval(server, "return " + name + " == nil");
    CHECK((reply == ":1\r\n" || reply.contains("nonexistent global variable")));
  }
  // Bytes that are no source, formats that lie, and places outside of the data.
  for (const std::string bad : {"loadstring('\\27Lua')()", "struct.unpack('I99999999999', 'x')",
                                "struct.unpack('I4', 'abcdefgh', -3)", "struct.pack('i999', 1)",
                                "unpack({}, 1, 1e9)", "unpack({}, -2147483648, 2147483647)"}) {
    CAPTURE(bad);
    CHECK(eval(server, "return " + bad).starts_with("-ERR "));
  }
}

TEST_CASE("a script runs again when records that it did not name have been read") {
  FakeServer server;
  for (const std::string name : {"a", "b", "c"}) server.ask("SET " + name + " " + name);
  server.node.cold = {core::encode_key("a"), core::encode_key("b")};
  const std::string join =
      "redis.call('append', 'log', 'x') return redis.call('get', 'a') .. redis.call('get', 'b')";
  CHECK(eval(server, join).empty());
  server.node.thaw();
  CHECK(server.hear() == bulk("ab"));
  CHECK(server.ask("GET log") == bulk("x"));

  server.node.cold = {core::encode_key("a")};
  server.ask("MULTI");
  server.ask("APPEND log y");
  server.ask_words({"EVAL", join, "0"});
  CHECK(server.ask("EXEC").empty());
  server.node.thaw();
  CHECK(server.hear() == "*2\r\n:2\r\n" + bulk("ab"));
  CHECK(server.ask("GET log") == bulk("xyx"));
}

TEST_CASE("a script that is stopped takes its transaction along") {
  FakeServer server;
  server.ask("MULTI");
  server.ask("SET a 1");
  server.ask_words({"EVAL", "while true do end", "0"});
  CHECK(server.ask("EXEC").starts_with("-EXECABORT Transaction discarded: the script was stopped"));
  CHECK(server.ask("GET a") == "$-1\r\n");
}

TEST_CASE("while writes are refused, scripts can read, and delete if deletes are accepted") {
  FakeServer server;
  server.ask("SET lock mine");
  server.node.refuses = node::Refusal::disk_full;
  server.node.refuses_only_growth = true;
  CHECK(eval(server, "return redis.call('set', 'a', 1)").contains("disk is"));
  CHECK(
      eval(server, "redis.call('del', 'lock') redis.pcall('sadd', 'lock', 1)").contains("disk is"));
  CHECK(eval(server, release_lock, {"lock"}, {"mine"}) == ":1\r\n");
}

TEST_CASE("a script whose write is too large does not keep its delete") {
  FakeServer server;
  server.ask("SET old v");
  CHECK(eval(server, "redis.call('del', 'old') redis.call('set', string.rep('k', 70000), 1)")
            .starts_with("-"));
  CHECK(eval(server, "redis.call('del', 'old') redis.call('setrange', 'old', 1e9, 'x')")
            .contains("exceeds"));
  CHECK(server.ask("GET old") == bulk("v"));
}

TEST_CASE("a read-only script cannot write") {
  FakeServer server;
  const std::string write = "return redis.call('set', 'a', 1)";
  CHECK(server.ask_words({"EVAL_RO", write, "0"}).contains("Write commands are not allowed"));
  CHECK(eval(server, "#!lua flags=no-writes\n" + write).contains("Write commands are not allowed"));
  CHECK(eval(server, "#!lua flags=allow-oom\n" + write) == "+OK\r\n");
  CHECK(eval(server, "#!lua flags=no-write\n" + write).starts_with("-ERR Unexpected flag"));
  CHECK(eval(server, "#!lua name=x\n" + write).starts_with("-ERR Unknown lua shebang option"));
  CHECK(server.ask_words({"EVAL_RO", "return redis.call('get', 'a')", "0"}) == bulk("1"));
  CHECK(eval(server, "#!python\nx").starts_with("-ERR Could not find scripting engine"));
}

}
}
