#pragma once
// A member's side of its links to satellites. It checks each request against the satellite's scope,
// and answers from the newest records. Nothing in a download changes the member's data,
// its clock or its purges.
//
//   idle ──Divide, Match, Fetch──▶ queued ──its turn──▶ reading ──records durable──▶ idle
//     └──Poll──▶ waiting ──changes, a higher bound, or 20 s──▶ queued
//
// Links take turns. Comparisons obey the repair rate, and polls never wait for them.

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "diff/host.h"
#include "pacing/token_bucket.h"
#include "replica/replica.h"
#include "satellite/change_log.h"
#include "satellite/messages.h"
#include "satellite/scope.h"
#include "satellite/status.h"

namespace starling::satellite {

class Upstream {
 public:
  struct Callbacks {
    std::function<void(LinkId, Reply)> send;
    // The satellite has violated the protocol. The link is already forgotten here.
    std::function<void(LinkId, std::string reason)> drop;
    // Why this member cannot serve satellites now; none if it can.
    std::function<std::optional<Declined::Reason>()> refusal;
  };

  // The references must outlive this object. `bytes_per_second` limits all comparisons together.
  Upstream(replica::Replica& replica, const replica::Clock& clock, diff::Host& host, ChangeLog& log,
           std::uint64_t bytes_per_second, Callbacks callbacks);

  // The satellite is authenticated. To change its scope, end the link.
  void on_link_up(LinkId id, std::shared_ptr<const Scope> scope);
  // These two ignore an unknown link.
  void on_link_down(LinkId id);
  void on_request(LinkId id, Request request);

  // Ends the wait of all polls. Call it when this member is about to decline them for good.
  void release_polls();

  // Call it before Replica::end_turn, which hands out the listings.
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

  std::vector<LinkStatus> links() const;

 private:
  enum class Stage : std::uint8_t { idle, waiting, queued, reading };

  struct Link {
    std::shared_ptr<const Scope> scope;
    std::vector<const ChangeLog::Topic*> topics{};     // One for each read prefix.
    std::vector<const LogPosition*> overwritten_at{};  // One for each write prefix.
    Stage stage = Stage::idle;
    Request request{};  // The open request, or else the last one.
    core::Instant asked_at{};
    core::Instant next_poll_at{};  // No poll is answered earlier.
    std::optional<core::Instant> watermarks_sent_at{};
    Watermarks sent{};
    // A backlog is sent in rounds, each of which has every changed key once. Later changes wait for
    // the next round, so keys that are rewritten all the time cannot keep the others back.
    LogPosition round_end = 0;
    LogPosition sent_up_to = 0;
    LogPosition holds_up_to = 0;
    std::optional<core::Instant> in_sync_at{};
    bool are_uploads_blocked = false;  // As of the last poll.
    bool was_at_end = false;  // The last poll was answered without a gap, and up to the end.
  };

  // What a poll will be told, as far as the log decides it.
  struct Window {
    std::vector<ChangeLog::Entry> entries{};  // The last one of each key, in order.
    Changed changed{};                        // If all of their records fit into the reply.
  };

  void on_poll(Link& link, const Poll& poll);
  void scan_soon();
  void scan_polls();
  bool has_news_for(const Link& link, const Poll& poll) const;
  bool may_serve_poll() const;
  bool may_serve_comparison() const;
  void serve(std::deque<LinkId>& queue);

  void serve_comparison(LinkId id, Request request);
  void serve_poll(LinkId id, Link& link);
  Window window_for(Link& link, const Poll& poll) const;
  std::vector<core::Stamp> bounds_for(const Poll& poll, const Window& window) const;
  core::Hlc bound_of(core::NodeId writer) const;

  Watermarks watermarks() const;
  // Sends the reply once its records are durable, and frees its slot in `served`.
  void reply(LinkId id, std::size_t& served, const Watermarks& watermarks, Reply::Body body);
  void send(LinkId id, Link& link, const Watermarks& watermarks, Reply::Body body);

  replica::Replica& replica_;
  replica::Storage& storage_ = replica_.storage;
  const replica::Clock& clock_;
  diff::Host& host_;
  ChangeLog& log_;
  Callbacks callbacks_;
  pacing::TokenBucket rate_;
  core::Instant next_comparison_at_{};
  std::size_t unpaid_bytes_ = 0;  // Owed for comparisons, but not yet taken from `rate_`.
  std::map<LinkId, Link> links_;
  std::deque<LinkId> queued_polls_;  // These two may name links that have ended.
  std::deque<LinkId> queued_comparisons_;
  std::size_t polls_served_ = 0;
  std::size_t comparisons_served_ = 0;
  core::Instant scanned_at_{};
  LogPosition scanned_up_to_ = 0;
  std::optional<core::Instant> next_scan_at_;  // If the log does not change. None: no poll waits.
  bool was_current_ = true;
};

}
