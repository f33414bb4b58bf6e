#include "node/overlay/router.h"

#include <utility>
#include <variant>

namespace starling::node {

void Router::send(core::NodeId peer, const membership::Address& to, Datagram datagram,
                  bool by_link) {
  const bool is_linked = shared_.links.is_up(peer);
  // An answer to a datagram is one, too. Otherwise the peer could not find out that they pass.
  const bool is_answer = std::holds_alternative<membership::Ack>(datagram.membership.question);
  datagram.is_unanswered = paths_.is_unanswered(peer);
  const bool avoids_datagrams = paths_.is_blocked(peer) || shared_.links.is_metered(peer);
  const bool is_for_link = by_link || (avoids_datagrams && !is_answer);
  if (is_linked && is_for_link && (is_answer || paths_.does_link_carry(peer))) {
    if (!is_answer) paths_.on_sent_by_link(peer);
    shared_.send_frame(peer, std::move(datagram));
    return;
  }
  if (to.empty()) return;
  const bool is_question = std::holds_alternative<membership::Ping>(datagram.membership.question);
  if (is_linked && is_question) paths_.on_asked(peer, shared_.clock.instant());
  send_datagram(peer, to, std::move(datagram));
}

void Router::send_datagram(core::NodeId peer, const membership::Address& to, Datagram datagram) {
  datagram.sender = shared_.options.id;
  datagram.incarnation = members_.self().incarnation;
  datagram.hlc = shared_.clock.hlc();
  shared_.out.immediately(SendDatagram{peer, to, std::move(datagram)});
}

void Router::try_datagrams() {
  for (const auto peer : paths_.take_due(shared_.clock.instant())) {
    const auto* member = members_.members().find(peer);
    if (member == nullptr) continue;
    send_datagram(peer, member->address,
                  {.membership = {membership::Ping{0, peer}, {}},
                   .is_unanswered = paths_.is_unanswered(peer)});
  }
}

void Router::fill_addresses(Effects& effects) const {
  for (auto& effect : effects) {
    auto* const datagram = std::get_if<SendDatagram>(&effect);
    if (datagram == nullptr) continue;
    if (auto route = shared_.links.route_to(datagram->peer)) datagram->to = *std::move(route);
  }
}

}
