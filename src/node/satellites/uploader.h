#pragma once
// A satellite's side of uploads. It decides when to upload, and answers WAIT and `cluster leave`.
//
//   link up ──▶ resuming ──▶ idle ──something is due──▶ reading, syncing ──▶ uploading ──┐
//                              ▲─────────────────────────────────────────────Uploaded────┘
//
// Nothing counts as delivered before its reply, so a lost upload is repeated.

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "node/api/event.h"
#include "node/context/shared.h"
#include "node/satellites/outboxes.h"
#include "node/satellites/own_calls.h"
#include "node/satellites/write_prefixes.h"
#include "pacing/backoff.h"
#include "satellite/mirror.h"
#include "satellite/upload_state.h"

namespace starling::node {

class Uploader {
 public:
  // The references outlive this.
  Uploader(Shared& shared, OwnCalls& calls, satellite::Mirror& mirror, const Persisted& persisted,
           core::Prng prng);

  // Call it after the mirror has accepted the link.
  void on_link_up(const SatelliteLinkUp& event);
  // These two ignore an unknown link.
  void on_link_down(satellite::LinkId id);
  void on_reply(satellite::LinkId id, satellite::Reply reply);
  void on_polled(std::uint16_t overwritten) { prefixes_.on_polled(overwritten); }

  // An upstream counts as one holder, once it has the uploaded writes of all clients so far.
  void on_wait(LocalWait wait);
  void on_cancel(ClientId client);
  // Refuses further writes that would be uploaded, delivers the backlog, and asks to be removed.
  void on_leave(const LocalLeave& leave);
  void on_stopping();
  // An operator may have removed the cause of a refusal.
  void retry_now();
  // `starling node adopt`: see WritePrefixes::stop_waiting.
  bool adopt() { return prefixes_.stop_waiting(); }
  // The node is about to set aside what it has written while its clock was far ahead. For the next
  // few seconds, this hurries the uploads, and erases their keys once all are delivered. Returns
  // whether none is left.
  bool make_way_for_clock();

  void end_turn();
  std::optional<core::Instant> next_deadline() const;

  // For a key that is neither mirrored nor local.
  satellite::Access access_to(core::Space database, core::BytesView user_key) const;
  // Whether it would upload anything to a cluster that has nothing of it.
  bool has_own_data() const { return !outboxes_.are_empty() || !state_.rows.prefixes.empty(); }
  // None if the satellite has nothing that is uploaded.
  std::optional<satellite::UploadStatus> status() const;
  // Never `removed`: only the refusal of the next link shows that.
  LeaveStatus leave_status() const;

 private:
  enum class Stage : std::uint8_t {
    new_link,
    resuming,
    rewinding,
    idle,
    reading,
    uploading,
    leaving
  };

  struct Link {
    satellite::LinkId id;
    std::shared_ptr<const satellite::Scope> scope;  // It may be older than the mirror's.
    Outboxes::Keys streams;
    bool has_other_upstreams;
    Stage stage = Stage::new_link;
    core::Instant next_upload_at{};
    core::Instant paused_until{};  // After a refusal. Unlike the above, this holds for WAIT, too.
    core::Instant only_deletes_until{};  // After a refusal for a full disk.
    // These two describe the open upload.
    std::vector<std::pair<std::uint8_t, satellite::StreamPosition>> sent{};
    bool has_sent_only_deletes = false;
    // A row cannot be split, so it may exceed the size of an upload. Waiting entries may use as
    // many bytes before the next rows.
    std::size_t owed_to_streams = 0;
    satellite::Uploaded::Problem problem = satellite::Uploaded::Problem::none;
  };
  struct Wait {
    LocalWait call;
    std::uint64_t number;
    bool is_stored = false;  // The outboxes have seen its writes.
  };

  void on_stored(std::span<const ports::Change> changes);
  void follow_scope();
  bool is_making_way() const { return clock_.instant() < makes_way_until_; }
  void erase_if_delivered();
  bool is_in_scope(const core::Bytes& stream) const;
  std::function<bool()> while_linked() const;
  std::optional<core::Instant> next_upload_at(const Link& link) const;

  void advance(Link& link);
  void on_resumed(Link& link, satellite::Resumed resumed, core::Hlc upstream_time);
  void begin_upload(Link& link);
  void read_rows(Link& link, std::size_t bytes, Outboxes::Batch entries);
  void on_read(Link& link, Outboxes::Batch entries, WritePrefixes::Batch rows);
  void send(Link& link, satellite::Upload upload);
  void on_uploaded(Link& link, const satellite::Uploaded& uploaded, core::Hlc upstream_time);
  void on_all_refused(Link& link);

  bool has_uploads() const { return !state_.streams.empty() || prefixes_.has_prefixes(); }
  satellite::Backlog backlog() const { return {outboxes_.backlog(), prefixes_.backlog()}; }
  bool is_confirmed() const;
  bool has_delivered_all() const;
  bool is_closed() const { return state_.has_left || leave_by_.has_value(); }
  void review_waits();
  void review_leave();
  bool is_save_due() const;
  void save();

  Shared& shared_;
  replica::Storage& storage_ = shared_.replica.storage;
  const replica::Clock& clock_ = shared_.clock;
  satellite::Mirror& mirror_;
  satellite::UploadState state_;
  std::optional<core::Instant> unsaved_since_;  // Set while `state_` has unsaved deliveries.
  Outboxes outboxes_;
  WritePrefixes prefixes_;
  Outboxes::Keys scope_streams_;  // Of the mirror's scope.
  std::shared_ptr<const satellite::Scope> followed_;
  std::optional<Link> link_;
  pacing::Backoff refusals_;
  pacing::Backoff switches_;
  core::Instant may_switch_at_{};
  core::Instant makes_way_until_{};

  std::vector<Wait> waits_;
  std::uint64_t last_wait_ = 0;
  std::optional<core::Instant> leave_by_;  // Set while the backlog is being delivered for a leave.
  bool is_leave_stored_ = false;           // The outboxes have seen all writes before it.
  bool has_leave_failed_ = false;

  std::optional<core::Instant> uploaded_at_;
  std::uint64_t entries_sent_ = 0;
};

}
