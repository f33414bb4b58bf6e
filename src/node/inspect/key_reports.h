#pragma once
// Answers `starling why`: which version of a key each member holds. The report has a row for every
// member of the roster, also for those that could not be asked. Also answers such requests of
// peers.
//
//   application ─LocalWhy──▶ this node ─WhyRequest─▶ every linked member
//               ◀─report───            ◀─WhyReply──
//
// A member without a link to this node is asked through another member, which relays request and
// reply. In a large cluster a survey asks all members (surveys.h).

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "membership/membership.h"
#include "node/api/event.h"
#include "node/api/key_report.h"
#include "node/context/shared.h"
#include "node/inspect/questions.h"
#include "node/inspect/rescue.h"
#include "node/inspect/surveys.h"
#include "node/limits.h"
#include "node/roster/joining.h"

namespace starling::node {

class KeyReports {
 public:
  // All arguments outlive this.
  KeyReports(Shared& shared, const membership::Membership& members, const Joining& joining,
             Rescue& rescue, Surveys& surveys)
      : shared_{shared},
        replica_{shared.replica},
        storage_{shared.replica.storage},
        clock_{shared.clock},
        out_{shared.out},
        options_{shared.options},
        members_{members},
        joining_{joining},
        rescue_{rescue},
        surveys_{surveys} {}

  // Answered by one WhyReport within some seconds, or refused.
  void on_why(LocalWhy call);
  void on_client_gone(ClientId client);
  // Looks up this node's version of the key. `done` runs when that version is durable. Otherwise
  // the report could show a stamp that this node issues again after power loss.
  void look_up(core::Bytes key, std::move_only_function<void(KeyFinding)> done);

  // Messages of peers. On an error nothing has changed, and the caller drops the link.
  core::Result<void> on_request(core::NodeId peer, WhyRequest request);
  core::Result<void> on_reply(core::NodeId peer, const WhyReply& reply);
  void on_link_down(core::NodeId peer);

  void on_time();
  std::optional<core::Instant> next_deadline() const { return questions_.next_deadline(); }

 private:
  struct KeyReport {
    ReplyTo reply_to;
    WhyReport report;
  };
  // A request of a peer, while the key is read, or while another member is asked.
  struct Request {
    core::NodeId peer;
    std::uint64_t number;  // WhyRequest::number.
  };
  // The destination of a reply: a row of a report, or the request of a peer.
  struct Purpose {
    std::uint64_t serial;   // In `reports_` or in `requests_`; never in both.
    core::NodeId member{};  // The row, if its member is asked through another one.
  };

  std::vector<WhyRow> rows_of_members() const;
  void survey_next();
  void on_surveyed(std::uint64_t serial, const std::vector<core::NodeId>& roster,
                   const SurveyReply& found);
  void ask_members(std::uint64_t serial, WhyReport& report);
  // Returns a peer that may be able to relay to the unlinked `member`; zero if there is none.
  core::NodeId way_to(core::NodeId member) const;
  // `peer` has answered, or will not. A report that is complete then goes to the application.
  void settle(const Purpose& purpose, core::NodeId peer, WhyRow::Contact contact,
              const KeyFinding& finding = {});
  void close_needless_questions();
  // Does nothing if the link of the peer has gone down since its request.
  void answer(std::uint64_t serial, const KeyFinding& finding);
  void send(core::NodeId peer, StreamBody body);
  struct Tally;
  // Adds the elements and shares of its ranges to the tally.
  void add_elements(std::unique_ptr<Tally> tally, std::move_only_function<void(KeyFinding)> done);
  KeyFinding finding_of(const ports::ReadResult& stored) const;

  Shared& shared_;
  replica::Replica& replica_;
  replica::Storage& storage_;
  replica::Clock& clock_;
  Outgoing& out_;
  const NodeOptions& options_;
  const membership::Membership& members_;
  const Joining& joining_;
  Rescue& rescue_;
  Surveys& surveys_;
  std::uint64_t serials_ = 0;
  std::map<std::uint64_t, KeyReport> reports_;
  std::deque<std::uint64_t> to_survey_;  // Queued reports. The survey of the first is open.
  std::map<std::uint64_t, Request> requests_;
  Questions<Purpose> questions_{limits::key_report_timeout};
};

}
