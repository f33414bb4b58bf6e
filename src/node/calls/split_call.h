#pragma once
// Runs a call in parts when it is too large for a single attempt. A node runs one such call at a
// time. Its keys stay locked throughout, so other calls see either all of its changes or none.
//
// The plan is persisted, and each part's batch records the progress, forming a redo log. After a
// restart, the keys are locked immediately and the remaining parts run. They are skipped if the
// node id has changed, because the store may be a backup or copy whose original finished the call
// long ago.
//
//   idle ──begin──▶ due ──take_part──▶ running ──on_ran, last part──▶ idle
//                    ▲──on_ran, on_refused──┘

#include <optional>
#include <set>
#include <vector>

#include "node/api/local_api.h"
#include "node/api/options.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"

namespace starling::node {

class SplitCall {
 public:
  struct Finished {
    ReplyTo reply_to{};  // Empty after a restart.
    Ack ack = Ack::fast;
    Answer answer{};
    std::vector<core::Bytes> being_cleared{};  // See replica::Transaction.
  };

  // `storage` and `clock` outlive this.
  SplitCall(replica::Storage& storage, const replica::Clock& clock, const Persisted& persisted);

  bool is_idle() const { return !plan_; }
  // A call from take_part() has not ended yet.
  bool is_running() const { return plan_ && plan_->body && !due_at_; }
  bool locks(core::BytesView key) const { return plan_ && locked_.contains(key); }
  // Requires is_idle().
  void begin(const LocalCall& call, SplitPlan plan);
  // Rebuilds the body of a call that the previous process left unfinished, if there is one.
  void resume(PartBodyMaker make_body);

  // When take_part() is due.
  std::optional<core::Instant> next_deadline() const { return due_at_; }
  // The call that runs the next part. It ends in one of the two functions below.
  LocalCall take_part();
  // The open batch has the changes of the part. Returns the result after the last part.
  std::optional<Finished> on_ran(const Answer& answer,
                                 const std::vector<core::Bytes>& being_cleared);
  // `is_passing`: the refusal is temporary, caused by the node's state rather than by the part.
  void on_refused(Refusal why, bool is_passing);

 private:
  void lock(core::Cut own_cut_max);

  replica::Storage& storage_;
  const replica::Clock& clock_;
  std::optional<SplitPlan> plan_;
  std::set<core::Bytes, std::less<>> locked_;
  bool needs_space_ = true;
  core::Bytes progress_;
  std::optional<core::Bytes> next_progress_;  // The result of the last attempt at the present part.
  std::optional<Refused> refused_;
  std::optional<core::Instant> due_at_;
  Finished result_;
};

}
