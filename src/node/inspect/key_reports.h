#pragma once
// Implements `starling why`, which reports the version of a key that each member holds. The
// versions are collected by a survey (surveys.h). The report has a row for every member of the
// roster, including those that did not respond.

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>

#include "membership/membership.h"
#include "node/api/event.h"
#include "node/api/key_report.h"
#include "node/context/shared.h"
#include "node/inspect/surveys.h"
#include "node/limits.h"
#include "node/recovery/rescue.h"
#include "node/roster/joining.h"

namespace starling::node {

class KeyReports {
 public:
  // All arguments outlive this.
  KeyReports(Shared& shared, const membership::Membership& members, const Joining& joining,
             Rescue& rescue, Surveys& surveys)
      : shared_{shared}, members_{members}, joining_{joining}, rescue_{rescue}, surveys_{surveys} {}

  // Replies with one WhyReport when the survey ends, or refuses the call.
  void on_why(LocalWhy call);
  void on_client_gone(ClientId client);
  // Looks up this node's version of the key. `done` runs when that version is durable. Otherwise
  // the report could show a stamp that this node issues again after power loss.
  void look_up(core::Bytes key, std::move_only_function<void(KeyFinding)> done);

 private:
  struct KeyReport {
    ReplyTo reply_to;
    WhyReport report;
  };

  std::vector<WhyRow> rows_of_members() const;
  void survey_next();
  void on_surveyed(std::uint64_t serial, const std::vector<core::NodeId>& roster,
                   const SurveyReply& found);
  struct Tally;
  // Adds the siblings, elements and shares of its ranges to the tally.
  void add_elements(std::unique_ptr<Tally> tally, std::move_only_function<void(KeyFinding)> done);
  KeyFinding finding_of(const ports::ReadResult& stored) const;

  Shared& shared_;
  replica::Replica& replica_ = shared_.replica;
  replica::Storage& storage_ = shared_.replica.storage;
  replica::Clock& clock_ = shared_.clock;
  Outgoing& out_ = shared_.out;
  const NodeOptions& options_ = shared_.options;
  const membership::Membership& members_;
  const Joining& joining_;
  Rescue& rescue_;
  Surveys& surveys_;
  std::uint64_t serials_ = 0;
  std::map<std::uint64_t, KeyReport> reports_;
  std::deque<std::uint64_t> to_survey_;  // Reports waiting for a free survey slot.
};

}
