#include "tools/starling/commands/status.h"

#include <doctest/doctest.h>

#include "api/json.h"

namespace starling::cli::status_test {
namespace {

const std::string in_sync = R"("ready":true,"roster_members":3,"members_equal":2)";

std::string verdict(const std::string& fields, const std::string& findings = R"({"level":"ok"})") {
  const auto found =
      status_verdict(api::parse<api::Status>(R"({"name":"a",)" + fields + "}").value(),
                     api::parse<std::vector<api::Finding>>("[" + findings + "]").value());
  return found.label + ": " + found.text;
}

}

TEST_CASE("status says OK only if the checks pass and every member is confirmed") {
  CHECK(verdict(in_sync) == "OK: a is ready, and all members were in sync when last compared");
  CHECK(verdict(in_sync, "").starts_with("READY: "));
  CHECK(verdict(in_sync + R"(,"members_alive":4)").starts_with("READY: "));
  CHECK(verdict(R"("ready":true,"roster_members":3,"members_equal":1)") ==
        "READY: a serves clients, but 1 of 2 other members is not confirmed to be in sync");
  CHECK(verdict(R"("ready":true,"roster_members":1)").ends_with("its data is not replicated"));
}

TEST_CASE("status leads with the worst finding") {
  const std::string warning = R"({"level":"warning","text":"b\ndiffers"})";
  CHECK(verdict(in_sync, warning) == "WARNING: a is ready, but b\\ndiffers");
  CHECK(verdict(in_sync, warning + R"(,{"level":"failure","text":"c is down"})") ==
        "PROBLEM: a is ready, but c is down (and 1 more issue)");
}

TEST_CASE("status reports the node's own state even without the findings") {
  CHECK(verdict(R"("why_not_ready":"first sync")", "") == "NOT READY: a: first sync");
  CHECK(verdict(R"("frozen":true)", "").ends_with("(the node is frozen)"));
  CHECK(verdict(in_sync + R"(,"refuses_writes":"disk full")", "") ==
        "PROBLEM: a refuses writes: disk full");
  CHECK(verdict(in_sync + R"(,"frozen":true)", "").starts_with("WARNING: a is frozen"));
}

}
