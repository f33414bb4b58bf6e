#include "tools/starling/format/monitor_view.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string_view>

#include "api/json.h"

namespace starling::cli::monitor_view_test {
namespace {

api::Monitor reply() {
  constexpr std::string_view json = R"({"type":"monitor","time_ms":1800000000000,
    "node":{"name":"edge-a","uptime_ms":7200000},
    "findings":[{"topic":"data","level":"warning","text":"edge-d differs in 41 keys",
                 "fix":"starling diff edge-d"},
                {"topic":"clock","level":"ok","text":"largest offset 14 ms","fix":""}],
    "figures":{"keys":128402,"record_lag_p50_ms":38,"disk_free_ratio":0.615,"peers_linked":1,
      "clock_offset_max_ms":14},
    "members":{"total":3,"alive":3,"equal":1,"worst":[
      {"name":"edge-d","address":"10.0.0.4:7381","state":"alive","linked":true,"verdict":"differs",
       "unequal_ms":12000,"heard_ago_ms":900,"offset_ms":14,"rtt_ms":188,
       "key_exchange":"X25519MLKEM768",
       "difference":{"keys":41,"oldest_ms":11000,"cells":[0,5,50,500],"sample":[{"key":"cart:1"},
                     {"key":"k","space":"db3","what":"only the TTL"}]}},
      {"name":"edge-b","state":"alive","linked":false,"verdict":"equal"}]},
    "difference":{"keys":41,"cells":[0,5,50,500]},"conflicts":[]})";
  return api::parse<api::Monitor>(json).value();
}

bool has(const std::string& frame, const char* text) {
  if (frame.contains(text)) return true;
  MESSAGE(frame);
  return false;
}

}

TEST_CASE("the picture says which member differs, since when, in how much, and what to type") {
  const auto frame = plain_frame({.reply = reply()}, 100, false);
  CHECK(has(frame, "edge-d differs in 41 keys"));
  CHECK(has(frame, "starling diff edge-d"));
  CHECK(has(frame, "·░▒█"));
  CHECK(has(frame, "41 keys"));
  CHECK(has(frame, "12 s"));
  CHECK(has(frame, "128,402"));
  CHECK(has(frame, "61 %"));
  CHECK(has(frame, "14 ms (edge-d)"));
  CHECK_FALSE(frame.contains("largest offset"));  // All is well there.
  CHECK_FALSE(frame.contains('\x1B'));
}

TEST_CASE("what is not known is a question mark, and an empty reply can be drawn") {
  CHECK(has(plain_frame({.reply = reply()}, 100, false), "38 ms / ?"));
  CHECK(has(plain_frame({.reply = api::parse<api::Monitor>("{}").value()}, 100, false), "? / ?"));
  CHECK(plain_frame({.reply = {}}, 60, true).size() > 100);
}

TEST_CASE("a node that has received no writes says so, instead of an unknown lag") {
  const auto idle = api::parse<api::Monitor>(R"({"figures":{"record_lag_p50_ms":null}})").value();
  CHECK(has(plain_frame({.reply = idle}, 100, false), "none received"));
  CHECK_FALSE(plain_frame({.reply = {}}, 100, false).contains("none received"));
}

TEST_CASE("keys open details") {
  View view{.reply = reply()};
  view.panel = Panel::difference;
  CHECK(has(plain_frame(view, 100, false), "starling why cart:1"));
  CHECK(has(plain_frame(view, 100, false), "starling why --db 3 k   # only the TTL"));
  view.selected = 7;
  CHECK(has(plain_frame(view, 100, false), "no member is selected"));
  view.panel = Panel::conflicts;
  CHECK(has(plain_frame(view, 100, false), "none"));
  view.panel = Panel::health;
  CHECK(has(plain_frame(view, 100, false), "largest offset 14 ms"));
  view.panel = Panel::help;
  CHECK(has(plain_frame(view, 100, false), "starling node metrics"));
}

TEST_CASE("a terminal without UTF-8 gets ASCII only") {
  const auto frame = plain_frame({.reply = reply()}, 100, true);
  CHECK(has(frame, ".:x#"));
  CHECK(
      std::ranges::all_of(frame, [](char byte) { return static_cast<unsigned char>(byte) < 128; }));
}

}
