#include "node/context/outgoing.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <variant>
#include <vector>

namespace starling::node {

void Outgoing::on_link(core::NodeId peer, LinkChange change) {
  if (change != LinkChange::ended) return;
  std::erase_if(effects_, [peer](const Effect& effect) {
    const auto* frame = std::get_if<SendFrame>(&effect);
    const auto* drop = std::get_if<DropLink>(&effect);
    const bool drops = drop != nullptr && drop->peer == peer && !drop->is_forgotten;
    return (frame != nullptr && frame->peer == peer) || drops;
  });
}

Effects Outgoing::take(replica::Requests first) {
  Effects all;
  all.reserve(first.size() + effects_.size());
  for (auto& request : first) all.push_back(effect_of(std::move(request)));
  std::ranges::move(effects_, std::back_inserter(all));
  effects_.clear();
  return all;
}

Effect Outgoing::effect_of(replica::Request request) {
  return std::visit([](auto& one) -> Effect { return std::move(one); }, request);
}

}
