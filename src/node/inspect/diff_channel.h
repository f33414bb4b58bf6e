#pragma once
// Sends a comparison's requests to a member, either directly or through a relay that is linked to
// both nodes. Each request is retried, over a new link if necessary, until it is answered or the
// channel fails.
//
//   due ──sent──▶ awaited ──▶ answered
//    ▲──declined, link lost──┘     either ──no route, or timeout──▶ failed

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "diff/host.h"
#include "diff/result.h"
#include "membership/membership.h"
#include "node/context/shared.h"
#include "node/inspect/surveys.h"

namespace starling::node {

class DiffChannel {
 public:
  // The parts of the node that a channel uses. All outlive it.
  struct Parts {
    Shared& shared;
    const diff::Host& host;
    const membership::Membership& members;
    Neighbours& neighbours;
    Surveys& surveys;
    std::uint64_t& numbers;  // The last request number, shared by all channels.
  };
  using OnAnswer = std::move_only_function<void(diff::Message)>;

  // `relay` is tried first if there is no link to `member`; it may be zero.
  DiffChannel(Parts parts, core::NodeId member, core::NodeId relay);

  void ask(diff::Body question, OnAnswer on_answer);
  // Sends a one-way message. It is dropped if there is currently no route.
  void tell(diff::Body body);
  bool has_asked(const diff::Message& answer) const;
  // Requires has_asked(). `link` is the peer that delivered the reply.
  void on_answer(core::NodeId link, diff::Message answer);
  void on_link(core::NodeId peer, LinkChange change);

  // Sends any requests that are due. If the channel has failed, returns the reason.
  std::optional<diff::Failure> advance();
  std::optional<core::Instant> next_deadline() const;

 private:
  struct Question {
    diff::Body body;
    OnAnswer on_answer;
    core::Instant asked_at;
    core::Instant due_at;
    core::NodeId link{};  // The link it was sent on, or zero if no reply is pending.
  };

  // Returns zero if there is no route.
  core::NodeId next_hop() const;
  void on_link_paused(core::NodeId peer);
  void on_link_moved(core::NodeId peer);

  void send(core::NodeId link, std::uint64_t number, diff::Body body);
  bool may_get_link() const;
  diff::Failure failure() const;

  Parts parts_;
  core::NodeId member_;
  core::NodeId relay_;
  std::set<core::NodeId> dead_ends_;  // Peers that have no link to the member.
  std::map<std::uint64_t, Question> questions_;
  core::Instant opened_at_;
  core::Instant heard_at_;  // The last sign of progress, or the first question since.
  std::optional<diff::Declined::Reason> declined_;
  bool has_answered_ = false;
  bool has_called_ = false;
};

}
