#pragma once
// Answers `starling why`: which version of a key each member holds. The report has a row for every
// member of the roster, also for those that could not be asked. Also answers such requests of
// peers.
//
//   application ─LocalWhy──▶ this node ─WhyRequest─▶ every linked member
//               ◀─report───            ◀─WhyReply──
//
// A member without a link to this node is asked through another one, which passes both on.

#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "membership/membership.h"
#include "node/event.h"
#include "node/joining.h"
#include "node/key_report.h"
#include "node/rescue.h"
#include "node/shared.h"

namespace starling::node {

class KeyReports {
 public:
  // All arguments outlive this.
  KeyReports(Shared& shared, const membership::Membership& members, const Joining& joining,
             Rescue& rescue)
      : shared_{shared},
        replica_{shared.replica},
        out_{shared.out},
        options_{shared.options},
        members_{members},
        joining_{joining},
        rescue_{rescue} {}

  // Answered by one WhyReport, at the latest after limits::key_report_patience, or refused.
  void on_why(LocalWhy call);
  void on_client_gone(ClientId client);

  // Messages of peers. On an error nothing has changed, and the caller drops the link.
  core::Result<void> on_request(core::NodeId peer, WhyRequest request);
  core::Result<void> on_reply(core::NodeId peer, const WhyReply& reply);
  void on_link_down(core::NodeId peer);

  void on_time();
  std::optional<core::Instant> next_deadline() const;

 private:
  struct KeyReport {
    Asker asker;
    core::Instant asked_at;
    WhyReport report;
  };
  // A request of a peer, while the key is read, or while another member is asked.
  struct Asked {
    core::NodeId peer;
    std::uint64_t number;      // WhyRequest::number.
    core::NodeId passed_to{};  // Zero: this node answers itself.
    core::Instant passed_at{};
  };
  // A row whose member is asked through another one.
  struct Detour {
    std::uint64_t report;
    core::NodeId member;
    core::NodeId through;
  };
  using OpenReport = std::map<std::uint64_t, KeyReport>;

  std::vector<WhyRow> rows_of_members() const;
  void ask(std::uint64_t number, const core::Bytes& key, WhyRow& row);
  // A member that may reach this one, to which there is no link; zero: none.
  core::NodeId way_to(core::NodeId member) const;
  // An answer for the peer that has asked this node for it.
  core::Result<void> pass_back(core::NodeId peer, const WhyReply& reply);
  void look_up(core::Bytes key, std::move_only_function<void(KeyFinding)> done);
  KeyFinding finding_of(const ports::ReadResult& stored) const;
  void answer(const Asked& asked, KeyFinding finding);
  // If every row is complete, answers the application and removes the report. Returns the position
  // after `key_report`.
  OpenReport::iterator close(OpenReport::iterator key_report);

  Shared& shared_;
  replica::Replica& replica_;
  Outgoing& out_;
  const NodeOptions& options_;
  const membership::Membership& members_;
  const Joining& joining_;
  Rescue& rescue_;
  std::uint64_t numbers_ = 0;
  OpenReport open_;
  std::map<std::uint64_t, Asked> asked_;
  std::map<std::uint64_t, Detour> detours_;
};

}
