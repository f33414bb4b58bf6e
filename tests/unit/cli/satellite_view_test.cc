#include "tools/starling/format/satellite_view.h"

#include <doctest/doctest.h>

#include "tools/starling/commands/status.h"
#include "tools/starling/format/monitor_view.h"

namespace starling::cli::satellite_view_test {
namespace {

api::SatelliteStatus shop() {
  return {.state = api::MirrorState::catching_up,
          .name = "s17",
          .scope = "shops",
          .read = {"price:", "to:\n"},
          .loading = {"price:"},
          .local_databases = {1, 2},
          .upstream = "office",
          .upstream_address = "10.0.0.1:7381",
          .data_age_ms = 11'000};
}

}

TEST_CASE("a scope is shown in one escaped line") {
  CHECK(scope_text(shop()) == "shops: reads 'price:' (loading), 'to:\\n'; local databases 1, 2");
  CHECK(scope_text({}) == "not known yet");
}

TEST_CASE("a satellite holds keys under the prefixes that overlap its scope") {
  CHECK(holds_keys_under(shop(), 0, "price:eu:"));
  CHECK(holds_keys_under(shop(), 0, ""));
  CHECK(holds_keys_under(shop(), 2, "cfg:"));
  CHECK_FALSE(holds_keys_under(shop(), 0, "cfg:"));
  CHECK_FALSE(holds_keys_under(shop(), 3, "price:"));
}

TEST_CASE("status on a satellite says OK only if it is in sync") {
  api::Status status;
  status.ready = true;
  status.satellite = shop();
  const std::vector<api::Finding> findings{{.level = api::Level::ok}};
  CHECK(status_verdict(status, findings).label == "READY");
  status.satellite->state = api::MirrorState::in_sync;
  CHECK(status_verdict(status, findings).label == "OK");
}

TEST_CASE("top on a satellite shows its upstream instead of members") {
  View view;
  view.reply.satellite = shop();
  const auto frame = plain_frame(view, 100, true);
  CHECK(frame.contains("office at 10.0.0.1:7381"));
  CHECK(frame.contains("last in sync 11 s ago"));
  CHECK_FALSE(frame.contains("ember"));
}

}
