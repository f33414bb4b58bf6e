#include "net/proxy.h"

#include <doctest/doctest.h>

namespace starling::net::proxy_test {

TEST_CASE("the URL of a proxy has an optional scheme, credentials and port") {
  CHECK(Proxy::parse("http://proxy.example:3128/").value().address == "proxy.example:3128");
  CHECK(Proxy::parse("proxy").value().address == "proxy:80");
  CHECK(Proxy::parse("http://[fd00::1]").value().address == "[fd00::1]:80");
  CHECK(Proxy::parse("http://a%5Cb:c@d%2f%zz%@proxy:1").value().credentials == "a\\b:c@d/%zz%");
  for (const std::string url : {"", "http://", "https://proxy:1", "socks5://a:b@proxy:1", "a:b",
                                "proxy:0", "proxy/wpad.dat"}) {
    CHECK_MESSAGE(!Proxy::parse(url), url);
  }
  CHECK_FALSE(Proxy::parse(std::string(2000, 'a') + "@proxy:1"));
}

TEST_CASE("a proxy is never used for loopback, or for an address that would alter the request") {
  const Proxy proxy{"proxy:1"};
  for (const std::string target : {"127.1.2.3:1", "[::1]:1", "[::ffff:127.0.0.1]:1", "LocalHost.:1",
                                   "0.0.0.0:1", ":1", "a b:1", "a\r\nb:1", "a@b:1", "a"}) {
    CHECK_MESSAGE(!proxy.applies_to(target), target);
  }
}

TEST_CASE("no_proxy names domains, addresses and networks") {
  const Proxy proxy{
      "proxy:1",
      "",
      {"", ".lan", "Shop.example", "hub:2", "10.0.0.1", "172.16.0.0/12", "fd00::/8", "0.0.0.0/99"}};
  for (const std::string target : {"a.lan:1", "shop.example:1", "a.shop.example:1", "hub:2",
                                   "10.0.0.1:1", "172.31.9.9:1", "[fd12::1]:1"}) {
    CHECK_MESSAGE(!proxy.applies_to(target), target);
  }
  for (const std::string target :
       {"wlan:1", "myshop.example:1", "hub:1", "110.0.0.1:1", "172.32.0.0:1", "[fe00::1]:1"}) {
    CHECK_MESSAGE(proxy.applies_to(target), target);
  }
  CHECK_FALSE(Proxy{"proxy:1", "", {"*"}}.applies_to("10.0.0.1:1"));
}

TEST_CASE("a request for a tunnel uses Basic authentication") {
  CHECK(Proxy{"proxy:1", "Aladdin:open sesame"}.request_for("hub:2") ==
        "CONNECT hub:2 HTTP/1.1\r\nHost: hub:2\r\n"
        "Proxy-Authorization: Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==\r\n\r\n");
}

TEST_CASE("a tunnel is open exactly at the end of the reply") {
  for (const std::string reply : {"HTTP/1.1 200 OK\r\nVia: a\r\n\r\n", "HTTP/1.0 200\n\n"}) {
    for (std::size_t size = 0; size <= reply.size(); ++size) {
      CHECK(parse_tunnel_reply(reply.substr(0, size)).value() == (size == reply.size()));
    }
    CHECK_FALSE(parse_tunnel_reply(reply + "SSH-2.0\r\n").has_value());
  }
}

TEST_CASE("other replies are errors that do not quote the proxy") {
  for (const auto& reply :
       std::vector<std::string>{"HTTP/1.1 407 sesame", "sesame sesame", "HTTP/1.1 sesame",
                                "HTTP/1.1 200 " + std::string(9000, 'a')}) {
    const auto parsed = parse_tunnel_reply(reply);
    REQUIRE_FALSE(parsed.has_value());
    CHECK_FALSE(parsed.error().detail.contains("sesame"));
  }
}

}
