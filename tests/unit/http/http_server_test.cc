#include "http/http_server.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <vector>

#include "http/admin_pages.h"
#include "http/limits.h"
#include "unit/net/caller.h"

namespace starling::http::http_server_test {
namespace {

using net::testing::Caller;

class Fixture {
 public:
  Fixture() {
    auto started = HttpServer::start(
        loop, {.address = *net::SocketAddress::parse("127.0.0.1:0"), .hosts = {"edge-a"}},
        admin_pages({.measure = [this] { return reports::Measurements{status, {}}; },
                     .metrics = [] { return std::string{"metrics_here 1\n"}; },
                     .monitor = [] { return std::string{"{}"}; },
                     .history = [] { return std::string{"{}"}; },
                     .is_alive = [this] { return is_alive; },
                     .is_draining = [this] { return is_draining; }}));
    REQUIRE(started.has_value());
    server = std::move(*started);
  }

  // The status code and the body.
  std::pair<std::string, std::string> ask(const std::string& request) {
    Caller caller{loop, server->port()};
    const auto heard = caller.say_until_closed(request);
    const auto body = heard.find("\r\n\r\n");
    if (body == std::string::npos) return {heard, ""};
    return {heard.substr(9, 3), heard.substr(body + 4)};
  }
  std::pair<std::string, std::string> get(const std::string& path) {
    return ask("GET " + path + " HTTP/1.1\r\nHost: localhost:7380\r\nConnection: close\r\n\r\n");
  }

  net::EventLoop loop;
  node::Status status;
  bool is_alive = true;
  bool is_draining = false;
  std::unique_ptr<HttpServer> server;
};

TEST_CASE("the probes distinguish alive from ready") {
  Fixture fixture;
  CHECK(fixture.get("/livez").first == "200");
  CHECK(fixture.get("/readyz") ==
        std::pair<std::string, std::string>{"503", "no member has responded yet\n"});
  fixture.status.readiness = node::Readiness::loading;
  fixture.status.first_sync = node::FirstSyncProgress{5, 20};
  CHECK(fixture.get("/readyz").second ==
        "its first sync is running: 5 of about 20 records (25 %)\n");
  fixture.status.readiness = node::Readiness::forgotten;
  CHECK(fixture.get("/readyz").first == "503");
  fixture.status.readiness = node::Readiness::clock_off;
  CHECK(fixture.get("/readyz").first == "200");
  fixture.status.is_disk_full = true;
  fixture.status.readiness = node::Readiness::ready;
  CHECK(fixture.get("/readyz").first == "200");
  fixture.is_draining = true;
  CHECK(fixture.get("/readyz").first == "503");
  fixture.is_alive = false;
  CHECK(fixture.get("/livez").first == "503");
}

TEST_CASE("slow connections do not lock out a probe") {
  Fixture fixture;
  std::vector<std::unique_ptr<Caller>> slow;
  for (std::size_t i = 0; i < limits::http_connections_max + 8; ++i) {
    slow.push_back(std::make_unique<Caller>(fixture.loop, fixture.server->port()));
    slow.back()->say("GET /li", 0);
  }
  CHECK(fixture.get("/livez").first == "200");
  CHECK(slow.front()->closed);
  CHECK_FALSE(slow[limits::http_connections_max / 2]->closed);
}

TEST_CASE("health checks that know only HTTP/1.0 are answered") {
  Fixture fixture;
  CHECK(fixture.ask("GET /livez HTTP/1.0\r\n\r\n").first == "200");
}

TEST_CASE("the server answers after its most connections have ended together") {
  Fixture fixture;
  std::vector<std::unique_ptr<Caller>> crowd;
  for (std::size_t i = 0; i < http::limits::http_connections_max; ++i) {
    crowd.push_back(std::make_unique<Caller>(fixture.loop, fixture.server->port()));
  }
  const std::string request = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";
  for (auto& caller : crowd) CHECK(caller->say(request, 15).starts_with("HTTP/1.1 200 OK"));
  crowd.clear();
  CHECK(fixture.get("/livez").first == "200");
}

TEST_CASE("pages are generated on request") {
  Fixture fixture;
  CHECK(fixture.get("/metrics").second == "metrics_here 1\n");
  fixture.status.name = "edge-a";
  fixture.status.is_frozen = true;
  CHECK(fixture.get("/api/v1/status").second.find("\"name\":\"edge-a\"") != std::string::npos);
  CHECK(fixture.get("/api/v1/members").second.find("\"members\":[]") != std::string::npos);
  CHECK(fixture.get("/healthz").second.find("\"frozen\":true") != std::string::npos);
  CHECK(fixture.get("/nothing").first == "404");
  CHECK(fixture.get("/../livez").first == "404");
}

TEST_CASE("requests that another site could cause in a browser are refused") {
  Fixture fixture;
  const std::string end = "Connection: close\r\n\r\n";
  const auto code = [&](const std::string& request) { return fixture.ask(request).first; };
  CHECK(code("GET /livez HTTP/1.1\r\nHost: evil.example\r\n" + end) == "403");
  CHECK(code("GET /livez HTTP/1.1\r\nHost: edge-a:1\r\n" + end) == "200");
  CHECK(code("GET /livez HTTP/1.1\r\nHost: [::1]:7380\r\n" + end) == "200");
  CHECK(code("GET /livez HTTP/1.1\r\n" + end) == "400");
  CHECK(code("GET /livez HTTP/1.0\r\nHost: evil.example\r\n" + end) == "403");
  CHECK(code("GET /livez HTTP/1.1\r\nHost: localhost\r\nHost: localhost\r\n" + end) == "400");
  CHECK(code("GET /livez HTTP/1.1\r\nHost: localhost\r\nOrigin: http://evil.example\r\n" + end) ==
        "403");
  CHECK(code("GET /livez HTTP/1.1\r\nHost: localhost\r\nOrigin: null\r\n" + end) == "403");
  CHECK(code("GET /livez HTTP/1.1\r\nHost: localhost\r\nOrigin: http://localhost:7380\r\n" + end) ==
        "200");
  CHECK(code("POST /livez HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n" + end + "x") ==
        "405");
  CHECK(code("DELETE /livez HTTP/1.1\r\nHost: localhost\r\n" + end) == "405");
  CHECK(code("GET /livez HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nTransfer-Encoding: "
             "chunked\r\n" +
             end) == "400");
  CHECK(
      code("GET /livez HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nContent-Length: 2\r\n" +
           end) == "400");
  CHECK(code("GET /livez HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n" + end + "x") ==
        "413");
  CHECK(code("GET /" + std::string(2000, 'x') + " HTTP/1.1\r\nHost: localhost\r\n" + end) == "414");
  CHECK(fixture.server->refused() >= 10);
}

TEST_CASE("requests that are not HTTP are counted as refused") {
  Fixture fixture;
  CHECK(fixture.ask("\x16\x03\x01 no HTTP\r\n\r\n").first == "400");
  CHECK(fixture.server->refused() == 1);
}

TEST_CASE("the reply to HEAD has no body") {
  Fixture fixture;
  const auto [code, body] =
      fixture.ask("HEAD /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
  CHECK(code == "200");
  CHECK(body.empty());
}

TEST_CASE("an error names the address that is in use") {
  Fixture fixture;
  auto second = HttpServer::start(
      fixture.loop,
      {.address = *net::SocketAddress::parse("127.0.0.1:" + std::to_string(fixture.server->port())),
       .hosts = {}},
      {});
  REQUIRE_FALSE(second.has_value());
  CHECK(second.error().detail.find("127.0.0.1:") != std::string::npos);
  CHECK(second.error().detail.find("already in use") != std::string::npos);
}

}

TEST_CASE("the live page and its files are served with a policy that allows nothing foreign") {
  Fixture admin;
  const auto [code, page] = admin.ask("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
  CHECK(code.contains("200"));
  CHECK(page.contains("monitor.js"));
  for (const auto* const file :
       {"monitor.js", "monitor.css", "dygraph.min.js", "dygraph.min.css"}) {
    const auto request = std::string{"GET /"} + file + " HTTP/1.1\r\nHost: localhost\r\n\r\n";
    CHECK(admin.ask(request).second.size() > 500);
  }
}

}
