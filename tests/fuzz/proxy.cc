// An HTTP proxy. The lines:
//
//   reply PART...                  the proxy answers CONNECT, in these parts
//   dial URL TARGET EXCEPTION...   the node dials an address that a peer has announced

#include "net/proxy.h"

#include <algorithm>
#include <ranges>
#include <string>

#include "fuzz/fuzzers.h"
#include "fuzz/input.h"

namespace starling::fuzz {
namespace {

void read_proxy_reply(const Line& line) {
  std::string reply;
  for (const auto& part : line.words | std::views::drop(1)) {
    const auto is_open = net::parse_tunnel_reply(reply += part);
    if (!is_open) {
      return expect(!is_open.error().detail.contains("hunter2"), "an error never quotes the reply");
    }
    expect(reply.size() <= 8 * 1024, "a long reply is refused");
    if (!*is_open) continue;
    expect(reply.starts_with("HTTP/1.") && reply[9] == '2', "only success opens a tunnel", reply);
    reply.pop_back();
    return expect(!net::parse_tunnel_reply(reply).value_or(true),
                  "the tunnel opens with the last byte of the reply", reply);
  }
}

void make_proxy_request(const Line& line) {
  auto proxy = net::Proxy::parse(line[1]);
  if (!proxy) return;
  for (const auto& word : line.words | std::views::drop(3)) proxy->exceptions.push_back(word);
  if (!proxy->applies_to(line[2])) return;
  const auto request = proxy->request_for(std::string{line[2]});
  const int authorisations = proxy->credentials.empty() ? 0 : 1;
  expect(std::ranges::count(request, '\n') == 3 + authorisations &&
             std::ranges::count(request, ' ') == 3 + 2 * authorisations,
         "an address adds no line or word to the request", request);
}

}

void fuzz_proxy(std::string_view input) {
  for (const auto& line : lines_of(input)) {
    if (line[0] == "reply") read_proxy_reply(line);
    if (line[0] == "dial") make_proxy_request(line);
  }
}

}
