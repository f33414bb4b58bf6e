#pragma once
// A member's side of uploads. It checks each one against the satellite's scope, and writes it under
// this member's own stamps, as it would for a client. A stream's call also writes the receipt.
//
//   request ──▶ queued ──its turn, and the scope's rate──▶ calls ──▶ sync ──▶ reply
//                  ▲                                         │
//                  └──Resume: earlier entries are missing────┘
//
// One satellite's requests never overlap, even across its links. A new link therefore finds in the
// receipt all that the old one will ever store here.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "node/api/event.h"
#include "node/context/shared.h"
#include "node/satellites/own_calls.h"
#include "pacing/token_bucket.h"
#include "satellite/receipt.h"
#include "satellite/upstream.h"

namespace starling::node {

class UploadReceiver {
 public:
  // The references outlive this.
  UploadReceiver(Shared& shared, OwnCalls& calls, satellite::Upstream::Callbacks callbacks)
      : shared_{shared}, calls_{calls}, callbacks_{std::move(callbacks)} {}

  void on_link_up(const SatelliteLinkUp& event);
  // These two ignore an unknown link.
  void on_link_down(satellite::LinkId id);
  void on_request(satellite::LinkId id, satellite::Request request);

  void end_turn();
  std::optional<core::Instant> next_deadline() const;

 private:
  // What outlasts the links of one satellite.
  struct Account {
    std::uint64_t bytes_per_day;
    pacing::TokenBucket allowance;
    bool is_busy = false;       // The calls of a request are running.
    core::Instant rested_at{};  // After a large upload, the next one waits until then.
  };

  // Its running calls keep it alive after the link has ended.
  struct Link {
    satellite::LinkId id;
    std::shared_ptr<const satellite::Scope> scope;
    satellite::Sender sender;
    std::shared_ptr<Account> account;
    // As far as this member holds the entries. None: the link has not resumed yet.
    std::optional<satellite::Receipt> receipt{};
    std::optional<satellite::Request> request{};  // The open one.
    core::Instant asked_at{};
    std::size_t large_bytes = 0;  // Its share of `large_bytes_`.
    satellite::Uploaded outcome{};
    bool has_written = false;  // For the open upload.
  };
  using LinkPointer = std::shared_ptr<Link>;

  std::shared_ptr<Account> account_of(const std::string& name, std::uint64_t bytes_per_day);
  bool is_up(const Link& link) const { return links_.contains(link.id); }
  void enqueue(const Link& link, core::Instant due);
  void serve(const LinkPointer& link);
  // Ends the calls of the open request. Without a `reply`, the request is served again later.
  void finish(const LinkPointer& link, std::optional<satellite::Reply::Body> reply);
  void send(Link& link, satellite::Reply::Body reply);

  void resume(const LinkPointer& link);
  // These three store the open upload, one after the other.
  void store(const LinkPointer& link);
  void store_entries(const LinkPointer& link, std::size_t part);
  void store_rows(const LinkPointer& link);
  // One of their calls has ended.
  static void note(Link& link, std::optional<Refusal> refusal);

  Shared& shared_;
  const replica::Clock& clock_ = shared_.clock;
  OwnCalls& calls_;
  satellite::Upstream::Callbacks callbacks_;
  std::map<satellite::LinkId, LinkPointer> links_;  // Only those whose scope has uploads.
  std::map<std::string, std::shared_ptr<Account>> accounts_;
  core::Instant accounts_reviewed_at_{};
  std::multimap<core::Instant, satellite::LinkId> queue_;  // May name links that have ended.
  std::size_t entries_in_progress_ = 0;
  std::size_t large_bytes_ = 0;
};

}
