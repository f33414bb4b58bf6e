#include "reports/kept_json.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "core/key.h"

namespace starling::reports::kept_json_test {
namespace {

using Json = nlohmann::json;

TEST_CASE("an unreadable record has no details, and a key that is not UTF-8 is in base64") {
  const node::RescueEntry entry{.key = core::encode_key("\xff"),
                                .outcome = node::RescueOutcome::corrupt};
  CHECK(Json::parse(rescue_entry_json(entry, {}, {})) == Json({{"type", "rescued"},
                                                               {"key_b64", "/w=="},
                                                               {"outcome", "corrupt"},
                                                               {"rescued", nullptr},
                                                               {"present", nullptr},
                                                               {"unsent", true}}));
}

TEST_CASE("an entry shows the rescued record and the present one") {
  node::RescueEntry entry{.key = core::encode_key("k"), .bytes = 5, .present_bytes = 6};
  entry.rescued = core::RecordHead{.stamp = {core::Hlc::from_ms(1000), {7}}};
  entry.present = core::RecordHead{.stamp = {core::Hlc::from_ms(500), {8}}, .tombstone = true};
  const auto json =
      Json::parse(rescue_entry_json(entry, {{{8}, "edge-b"}}, core::Hlc::from_ms(1500)));
  CHECK(json["rescued"] == Json({{"hlc", "1000+0"},
                                 {"origin", "0000000000000007"},
                                 {"age_ms", 500},
                                 {"bytes", 5},
                                 {"tombstone", false},
                                 {"expiry", 0}}));
  CHECK(json["present"]["origin"] == "edge-b");
  CHECK(json["present"]["tombstone"] == true);
}

TEST_CASE("the summary counts every outcome once") {
  api::RescueSummary summary;
  summary.action = "apply";
  using Outcome = node::RescueOutcome;
  for (const auto outcome : {Outcome::waits, Outcome::newer_here, Outcome::ahead, Outcome::corrupt,
                             Outcome::written, Outcome::discarded}) {
    count_outcome(summary, outcome);
  }
  summary.next = core::encode_key("z");
  const auto json = Json::parse(rescue_summary_json(summary));
  CHECK(json["shown"] == 6);
  CHECK(json["kept"] == 2);
  for (const auto* once : {"written", "discarded", "newer_here"}) CHECK(json[once] == 1);
  CHECK(json["next"] == core::encode_key("z"));
}

}
}
