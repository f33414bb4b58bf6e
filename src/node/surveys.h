#pragma once
// Asks all members of a large cluster whether they have this node's root. The question goes once
// over every link. Each node replies to the neighbour from which it came first, with two sets of
// members, and again when the nodes behind it have added to them. So no node waits for another, and
// a node that is lost takes only its own branch with it.
//
//   asker ──Survey──▶ a ──Survey──▶ b          asker ◀──{a}── a,  then  ◀──{a, b}── a ◀──{b}── b
//
// The result is for people. No rule depends on it.

#include <functional>
#include <map>
#include <optional>

#include "node/neighbours.h"
#include "node/shared.h"

namespace starling::node {

class Surveys {
 public:
  // Whether this node has that root; none: it cannot tell.
  using Compare = std::function<std::optional<bool>(const gossip::Heartbeat&)>;
  // The references outlive this.
  Surveys(Shared& shared, Neighbours& neighbours, Compare compare)
      : shared_{shared}, neighbours_{neighbours}, compare_{std::move(compare)} {}

  // Does nothing if this node has asked just now.
  void ask(const gossip::Heartbeat& ours);
  // Asks a member that this node cannot reach to dial it.
  void call(core::NodeId member);
  void on_survey(core::NodeId from, const Survey& survey);
  void on_reply(const SurveyReply& reply);
  void end_turn();
  std::optional<core::Instant> next_deadline() const { return reply_at_; }

  struct Result {
    std::optional<core::Cut> equal_at;  // The newest cut at which the member had our root.
    bool differs = false;               // In a survey of the last half minute, and in none since.
  };
  Result result_for(core::NodeId member) const;

 private:
  struct Open {
    core::NodeId parent;  // Zero: this node asks.
    SurveyReply found;
    gossip::Heartbeat heartbeat;
    core::Instant until;
    bool has_news = false;
  };
  struct Answered {
    std::optional<core::Cut> equal_at;
    core::Instant differs_until{};
  };

  core::Instant instant() const { return shared_.replica.present().instant; }
  void pass_on(const Survey& survey, core::NodeId except);
  void note(const Open& own);

  Shared& shared_;
  Neighbours& neighbours_;
  Compare compare_;
  std::map<core::NodeId, std::uint64_t> newest_;  // The number of each asker's last survey.
  std::map<core::NodeId, Open> open_;             // By asker.
  std::optional<core::Instant> asked_at_;
  std::optional<core::Instant> reply_at_;
  std::map<core::NodeId, Answered> answered_;
};

}
