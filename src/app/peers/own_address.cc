#include "app/peers/own_address.h"

#include <tuple>
#include <utility>

#include "net/host_addresses.h"

namespace starling::app {

std::vector<OwnAddress::Candidate> OwnAddress::find() const {
  const auto& [listen, advertise] = std::tie(settings_.listen, settings_.advertise);
  if (!advertise.empty()) return {{advertise}};
  if (!listen.is_any()) return {{listen.to_text()}};
  std::vector<Candidate> found;
  for (const auto& [address, is_inner] :
       net::addresses_of_this_host(listen.port(), !listen.is_ipv4())) {
    found.push_back({address.to_text(), is_inner});
  }
  return found;
}

OwnAddress::Candidate OwnAddress::best() const {
  if (!candidates_.empty()) return candidates_.front();
  return {":" + std::to_string(settings_.listen.port()), true};
}

bool OwnAddress::refresh() {
  auto found = find();
  if (found == candidates_) return false;
  candidates_ = std::move(found);
  // Without a network to others, the last address may come back.
  if (candidates_.empty() || (best().is_inner && !announced_.is_inner)) return false;
  announced_ = best();
  return true;
}

std::vector<std::string> OwnAddress::all() const {
  std::vector<std::string> texts;
  for (const auto& candidate : candidates_) texts.push_back(candidate.text);
  return texts;
}

}
