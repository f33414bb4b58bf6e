#pragma once
// Floods a question to all members: whether they have this node's root, which version of a key they
// hold, what their metrics are, or who is present. Each node forwards the question once and replies
// to the neighbour that delivered it first. It replies again as answers arrive from downstream, so
// no node waits for another, and a failure loses only the answers from one branch.
//
//   requester ──Survey──▶ a ──Survey──▶ b
//   requester ◀──{a}───── a
//   requester ◀──{a, b}── a ◀──{b}───── b
//
// A node runs one survey per topic and slot at a time. Only WAIT and roll calls depend on the
// results for correctness.

#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "node/context/shared.h"
#include "node/overlay/neighbours.h"
#include "node/progress/peer_progress.h"

namespace starling::node {

class Surveys {
 public:
  // How this node finds its own answers, and passes on the questions of others.
  struct Callbacks {
    std::function<std::optional<bool>(const gossip::Heartbeat&)> has_root;  // None: unknown.
    std::function<void(core::Bytes key, std::move_only_function<void(KeyFinding)>)> look_up;
    std::function<MemberMetrics()> measure;
    std::function<std::optional<gossip::MemberSet>(const Survey&)> answer_roll_call;
    std::function<void()> on_frontiers_wanted;
    // True if the link to the peer is saturated and the peer has another route from the requester.
    std::function<bool(core::NodeId peer, core::NodeId requester)> may_spare;
  };
  // Receives the answers, and the roster as it was when the survey started. Called once, when all
  // live members have responded or after limits::survey_timeout.
  using OnAnswers = std::move_only_function<void(std::vector<core::NodeId>, SurveyReply)>;

  // The references outlive this.
  Surveys(Shared& shared, const membership::Membership& members, Neighbours& neighbours,
          PeerProgress& progress, Callbacks callbacks)
      : shared_{shared},
        members_{members},
        neighbours_{neighbours},
        progress_{progress},
        callbacks_{std::move(callbacks)} {}

  // The answers go to PeerProgress. Does nothing if the last survey was too recent.
  void ask_for_root(const gossip::Heartbeat& ours);
  bool can_ask_for_key() const { return free_key_slot().has_value(); }
  // Requires can_ask_for_key().
  void ask_for_key(core::Bytes key, OnAnswers done);
  // Requires that the previous roll call has ended. See roll_calls.h.
  void call_roll(std::uint32_t keys_hash, OnAnswers done);
  void on_local(LocalSurvey call);
  // Asks a member that this node cannot reach to open the connection instead.
  void call(core::NodeId member);

  void on_survey(core::NodeId from, const Survey& survey);
  void on_reply(const SurveyReply& reply);
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

 private:
  using Topic = Survey::Topic;
  // Each survey replaces the previous one in its series.
  struct Series {
    core::NodeId requester;
    Topic topic;
    std::uint8_t slot = 0;
    friend auto operator<=>(const Series&, const Series&) = default;
  };
  struct Open {
    core::NodeId parent;  // Zero if this node is the requester.
    gossip::Heartbeat heartbeat;
    core::Instant until;
    SurveyReply found;
    gossip::MemberSet answered{};  // Members that have given a version, metrics or the like.
    bool has_news = false;
  };
  // A survey that this node started and whose caller is waiting for the result.
  struct Awaited {
    std::vector<core::NodeId> roster;
    core::Instant until;
    OnAnswers done;
  };

  core::Instant instant() const { return shared_.clock.instant(); }
  static Series series_of(const Survey& survey) {
    return {survey.requester, survey.topic, survey.slot};
  }
  std::optional<std::uint8_t> free_key_slot() const;
  void ask(Survey survey, OnAnswers done);
  void open(core::NodeId parent, const Survey& survey);
  void pass_on(const Survey& survey, core::NodeId except);
  void answer(const Survey& survey);
  void answer_root(const Survey& survey, std::uint32_t index);
  bool have_all_answered(const Open& own, const std::vector<core::NodeId>& roster) const;
  bool may_ask_for_root(core::Cut cut) const;
  void add(Open& open, const SurveyReply& reply) const;
  void send_replies();
  void note_roots(Open& own);
  void end_awaited();

  Shared& shared_;
  const stability::Stability& stability_ = shared_.replica.storage.stability;
  const membership::Membership& members_;
  Neighbours& neighbours_;
  PeerProgress& progress_;
  Callbacks callbacks_;
  std::map<Series, std::uint64_t> newest_;  // The number of the last survey.
  std::map<Series, Open> open_;
  std::optional<core::Instant> reply_at_;
  std::size_t looking_up_ = 0;  // The number of key look-ups in progress.
  std::map<Series, Awaited> awaited_;

  std::optional<core::Instant> root_asked_at_;
  bool has_root_all_writes_ = false;  // Writes enter the tree only once they are stored.
  core::Instant wants_frontiers_until_{};

  std::vector<OnReply> metrics_wanted_;
  MetricsReport metrics_;
  core::Instant metrics_kept_until_{};
};

}
