#include "node/key_reports.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/limits.h"

namespace starling::node {
namespace {

namespace limits = core::limits;
using Contact = WhyRow::Contact;

WhyRow* row_of(WhyReport& report, core::NodeId id) {
  const auto found = std::ranges::find(report.rows, id, &WhyRow::id);
  return found == report.rows.end() ? nullptr : &*found;
}

bool is_complete(const WhyReport& report) {
  return std::ranges::none_of(report.rows,
                              [](const WhyRow& row) { return row.contact == Contact::asked; });
}

}

// ---- calls of applications ----------------------------------------------------------------------

void KeyReports::on_why(LocalWhy call) {
  const auto refuse = [&](Refusal why) { shared_.refuse(call.asker, why); };
  if (!replica_.is_loaded() || !replica_.has_begun()) return refuse(Refusal::loading);
  if (open_.size() >= limits::key_reports_max) return refuse(Refusal::overloaded);

  const auto number = ++numbers_;
  const auto horizon = replica_.stability.horizon();
  const auto at = open_
                      .emplace(number, KeyReport{call.asker,
                                                 replica_.present().instant,
                                                 {call.key, horizon, rows_of_members()}})
                      .first;
  for (auto& row : at->second.report.rows) ask(number, call.key, row);
  close(at);
}

// The roster: this node first, the others by name.
std::vector<WhyRow> KeyReports::rows_of_members() const {
  std::vector<WhyRow> rows;
  for (const auto& [id, contact] : joining_.roster().contacts()) {
    const auto* member = members_.members().find(id);
    const bool is_known = member != nullptr && !member->name.empty();
    rows.push_back(
        {.id = id, .name = is_known ? member->name : contact.name, .is_self = id == options_.id});
  }
  std::ranges::sort(rows, {}, [](const WhyRow& row) {
    return std::tuple{!row.is_self, std::string_view{row.name}, row.id};
  });
  return rows;
}

void KeyReports::ask(std::uint64_t number, const core::Bytes& key, WhyRow& row) {
  if (row.is_self) {
    return look_up(key, [this, number, id = row.id](KeyFinding finding) {
      const auto at = open_.find(number);
      if (at == open_.end()) return;
      auto* own = row_of(at->second.report, id);
      own->contact = Contact::answered;
      own->finding = std::move(finding);
      close(at);
    });
  }
  if (shared_.links.is_up(row.id)) {
    out_.at_once(SendFrame{row.id, {replica_.hlc(), WhyRequest{number, key}}});
  } else if (const auto through = way_to(row.id)) {
    const auto detour = ++numbers_;
    detours_.emplace(detour, Detour{number, row.id, through});
    out_.at_once(SendFrame{through, {replica_.hlc(), WhyRequest{detour, key, row.id}}});
  } else {
    row.contact = Contact::unlinked;
  }
}

core::NodeId KeyReports::way_to(core::NodeId id) const {
  const auto* member = members_.members().find(id);
  if (member == nullptr || member->state != membership::MemberState::alive) return {};
  if (shared_.links.is_up(member->helper)) return member->helper;
  const auto linked = shared_.links.up();
  const auto found = std::ranges::find_if(
      linked, [this](core::NodeId peer) { return joining_.roster().contains(peer); });
  return found == linked.end() ? core::NodeId{} : *found;
}

core::Result<void> KeyReports::on_reply(core::NodeId peer, const WhyReply& reply) {
  auto at = open_.find(reply.number);
  auto member = peer;
  if (const auto detour = detours_.find(reply.number); detour != detours_.end()) {
    if (detour->second.through != peer) {
      return core::fail(core::Errc::unexpected, "an answer from a node that was not asked");
    }
    at = open_.find(detour->second.report);
    member = detour->second.member;
    detours_.erase(detour);
  }
  if (at == open_.end()) return pass_back(peer, reply);
  auto* row = row_of(at->second.report, member);
  if (row == nullptr || row->is_self) {
    return core::fail(core::Errc::unexpected, "an answer from a node that was not asked");
  }
  if (row->contact != Contact::asked) return {};  // The link was down in between.
  row->contact = Contact::answered;
  row->finding = reply.finding;
  close(at);
  return {};
}

// The report may have been finished or cancelled before.
core::Result<void> KeyReports::pass_back(core::NodeId peer, const WhyReply& reply) {
  const auto asked = asked_.find(reply.number);
  if (asked == asked_.end() || asked->second.passed_to != peer) return {};
  answer(asked_.extract(asked).mapped(), reply.finding);
  return {};
}

KeyReports::OpenReport::iterator KeyReports::close(OpenReport::iterator key_report) {
  auto& [asker, asked_at, report] = key_report->second;
  if (!is_complete(report)) return std::next(key_report);
  out_.at_once(Reply{asker.answer, std::move(report)});
  std::erase_if(detours_, [number = key_report->first](const auto& one) {
    return one.second.report == number;
  });
  return open_.erase(key_report);
}

void KeyReports::on_client_gone(ClientId client) {
  std::erase_if(open_, [client](const auto& one) { return one.second.asker.client == client; });
  std::erase_if(detours_, [this](const auto& one) { return !open_.contains(one.second.report); });
}

// ---- requests of peers --------------------------------------------------------------------------

core::Result<void> KeyReports::on_request(core::NodeId peer, WhyRequest request) {
  const auto now = replica_.present().instant;
  std::erase_if(asked_, [now](const auto& one) {
    return one.second.passed_to && now >= one.second.passed_at + limits::key_report_patience;
  });
  std::size_t of_peer = 0;
  for (const auto& [serial, asked] : asked_) {
    if (asked.peer != peer) continue;
    if (asked.number == request.number) {
      return core::fail(core::Errc::unexpected, "a second request with the same number");
    }
    ++of_peer;
  }
  Asked asker{peer, request.number};
  if (of_peer >= limits::key_reports_max) {
    answer(asker, {.holding = Holding::busy});
    return {};
  }
  const auto serial = ++numbers_;
  if (request.member && request.member != options_.id) {
    if (!shared_.links.is_up(request.member)) return {};
    asker.passed_to = request.member;
    asker.passed_at = now;
    asked_.emplace(serial, asker);
    const WhyRequest passed{serial, std::move(request.key)};
    out_.at_once(SendFrame{request.member, {replica_.hlc(), passed}});
    return {};
  }
  asked_.emplace(serial, asker);
  look_up(std::move(request.key), [this, serial](KeyFinding finding) {
    const auto asked = asked_.extract(serial);
    if (!asked.empty()) answer(asked.mapped(), std::move(finding));
  });
  return {};
}

void KeyReports::answer(const Asked& asked, KeyFinding finding) {
  out_.at_once(SendFrame{asked.peer, {replica_.hlc(), WhyReply{asked.number, std::move(finding)}}});
}

// ---- looking up a key ---------------------------------------------------------------------------

// `done` runs when the record found is durable. Otherwise a stamp could be shown that this node
// issues again after power loss.
void KeyReports::look_up(core::Bytes key, std::move_only_function<void(KeyFinding)> done) {
  const auto tell = [this](KeyFinding finding, auto to) {
    out_.after_synced(
        [to = std::move(to), finding = std::move(finding)]() mutable { to(std::move(finding)); });
  };
  if (!replica_.is_loaded()) return tell({.holding = Holding::loading}, std::move(done));
  if (replica_.are_pending_reads_full()) return tell({.holding = Holding::busy}, std::move(done));
  auto keys = std::vector{key};
  replica_.when_readable(std::move(keys), ports::Want::values, key.size(),
                         [this, tell, key = std::move(key), done = std::move(done)]() mutable {
                           const auto& stored = replica_.records.pinned(key);
                           if (stored.presence == ports::Presence::corrupt) {
                             replica_.note_corrupt(key, stored.record.head);
                           }
                           rescue_.look_for(key, [tell, finding = finding_of(stored),
                                                  done = std::move(done)](bool found) mutable {
                             finding.is_rescued = found;
                             tell(std::move(finding), std::move(done));
                           });
                         });
}

KeyFinding KeyReports::finding_of(const ports::ReadResult& stored) const {
  KeyFinding finding{.is_frozen = shared_.is_frozen(), .is_current = replica_.stability.is_current()};
  const auto& record = stored.record;
  switch (stored.presence) {
    case ports::Presence::found:
      finding.holding = Holding::found;
      finding.head = record.head;
      finding.value_bytes = record.value.size();
      break;
    case ports::Presence::corrupt:
      finding.holding = Holding::corrupt;
      if (record.head.stamp != core::Stamp{}) finding.head = record.head;
      break;
    case ports::Presence::absent:
    case ports::Presence::not_in_memory:  // Impossible for a pinned key.
      break;
  }
  return finding;
}

// ---- links and time -----------------------------------------------------------------------------

void KeyReports::on_link_down(core::NodeId peer) {
  std::erase_if(asked_, [peer](const auto& one) {
    return one.second.peer == peer || one.second.passed_to == peer;
  });
  std::erase_if(detours_, [&](const auto& one) {
    const auto& [number, member, through] = one.second;
    if (through != peer) return false;
    row_of(open_.at(number).report, member)->contact = Contact::unlinked;
    return true;
  });
  for (auto at = open_.begin(); at != open_.end();) {
    auto* row = row_of(at->second.report, peer);
    if (row != nullptr && row->contact == Contact::asked) row->contact = Contact::unlinked;
    at = close(at);
  }
}

void KeyReports::on_time() {
  const auto now = replica_.present().instant;
  for (auto at = open_.begin(); at != open_.end();) {
    if (now >= at->second.asked_at + limits::key_report_patience) {
      for (auto& row : at->second.report.rows) {
        if (row.contact != Contact::asked) continue;
        row.contact = shared_.links.is_up(row.id) ? Contact::silent : Contact::unlinked;
      }
    }
    at = close(at);
  }
}

std::optional<core::Instant> KeyReports::next_deadline() const {
  if (open_.empty()) return std::nullopt;
  // The reports are numbered in order of their start, so the first one is the oldest.
  return open_.begin()->second.asked_at + limits::key_report_patience;
}

}
