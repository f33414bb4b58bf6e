#pragma once
// Schedules background work (KeySweep) on keys with elements, round-robin and a bounded amount per
// turn. The key metadata records what each key needs, so the work resumes after a crash.
//
// A sweep may wait for the disk several times, so writers could create keys faster than the expired
// ones are swept. While there is a backlog, each new TTL therefore adds to a debt of steps, and
// writes of clients and peers wait until it is paid.

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/time.h"
#include "replica/state/clock.h"
#include "replica/state/range_loader.h"
#include "replica/state/storage.h"
#include "replica/write/key_filter.h"
#include "replica/write/key_sweep.h"
#include "replica/write/local_writer.h"
#include "replica/write/transaction.h"
#include "replica/write/working_set.h"
#include "replica/write/writer_waits.h"

namespace starling::replica {

class Sweeper {
 public:
  using Continuation = std::move_only_function<void()>;

  // The references must outlive this object. `has_work`: the previous process has left sweeps
  // unfinished.
  Sweeper(Storage& storage, Clock& clock, LocalWriter& writer, RangeLoader& range_loader,
          Transaction& transaction, bool has_work)
      : storage_{storage},
        clock_{clock},
        writer_{writer},
        range_loader_{range_loader},
        transaction_{transaction},
        writer_waits_{storage.options, storage.stability, writer.heard(), clock},
        withdrawal_waits_{storage.options, storage.stability, writer.heard(), clock,
                          WriterWaits::Purpose::withdrawal},
        must_search_{has_work} {}

  // The key with this base record may need a sweep. `is_overdue`: the tree is wrong until then,
  // because the horizon has passed a TTL, or because a longer one may have revived stubs.
  void visit(core::BytesView base, bool is_overdue = false);
  // Runs `done` when the key blocks no calls any more (KeySweep::keeps_calls_waiting).
  void when_counted(core::BytesView base, Continuation done);
  // Counts, lists and reads what a dropped attempt has missed, then runs `done` with the keys
  // pinned. Calls, merges, rescues and sweeps all retry through this function.
  void when_available(Needs needs, Continuation done);

  // From now on, sweeps replace the elements that had ended by this time by stubs.
  void stub_up_to(std::uint64_t ended_by_ms) { stub_bound_ms_ = ended_by_ms; }
  // 0: sweeps make no stubs.
  std::uint64_t stub_bound_ms() const { return stub_bound_ms_; }

  void on_time();
  std::optional<core::Instant> next_deadline() const;

  // The tree has dead elements that other nodes have removed, or stubs in place of live ones. No
  // root may be sent or compared.
  bool is_behind() const { return overdue_ > 0 || must_search_ || search_.has_value(); }
  // The same for the key with this base record.
  bool is_behind_with(core::BytesView base) const;
  // Backpressure: too many keys wait, so deletes and purges should pause.
  bool is_busy() const;
  std::size_t pending() const { return jobs_.size(); }

  // A host that returns from an absence keeps its unsent expired elements until it has fetched the
  // members' TTLs, which may be longer. They are in its tree meanwhile, and must not be sent.
  bool awaits_ttls() const { return awaits_ttls_; }
  // A repair under this horizon has fetched all records of a current member.
  void on_ttls_fetched(core::Hlc horizon) { ttls_fetched_at_ = horizon; }
  // This node has refused records of these keys in a repair. A value carries its own TTL.
  void on_refused(const KeyFilter& keys) { refused_.add(keys); }
  // Whether this node has certainly stored the members' TTLs for the key with this base record.
  bool has_stored_ttls(core::BytesView base) const {
    return has_fetched_ttls() && !refused_.may_have(base);
  }

  // Whether more expired keys are overdue for a sweep than have been visited.
  void set_has_backlog(bool has_backlog);
  // A new TTL record has been stored, whose key will need a sweep.
  void on_ttl_added();
  // Backpressure: writes and merges should wait until the sweeps have kept pace with them.
  bool is_in_debt() const;

  WriterWaits& writer_waits() { return writer_waits_; }
  // The streams in which sweeps have shown entries since the last call. Call it in each turn.
  std::set<core::Bytes> take_released() { return std::exchange(released_, {}); }

 private:
  struct Job {
    core::Instant since;
    SweepProgress progress{};
    WorkingSet working_set{};  // For the present step.
    std::vector<Continuation> waiting{};
    std::uint64_t slice_rows = 0;  // Used since it last went to the back of the queue.
    bool has_listed = false;
    bool is_overdue = false;
    bool is_queued = true;  // Else it waits for the disk.
  };
  using Jobs = std::map<core::Bytes, Job, std::less<>>;

  Jobs::iterator add(core::BytesView base);
  void set_overdue(Job& job, bool is_overdue);
  bool must_wait() const;
  bool may_write() const;
  bool has_new_roster() const;
  bool may_search() const;
  bool has_fetched_ttls() const { return ttls_fetched_at_ == storage_.stability.horizon(); }
  bool may_await_ttls() const;
  bool is_wait_for_ttls_over() const { return awaits_ttls_ && !may_await_ttls(); }
  bool is_report_due() const;
  void report_expired_unsent();
  // Returns the number of rows that it has used.
  std::uint64_t step(Jobs::iterator at);
  void requeue(Jobs::iterator at, std::uint64_t rows, bool is_refused);
  void plan_withdrawal(const core::Bytes& base, const std::optional<core::Stamp>& conflict,
                       const SweepProgress& progress);
  void search();

  Storage& storage_;
  Clock& clock_;
  LocalWriter& writer_;
  RangeLoader& range_loader_;
  Transaction& transaction_;
  WriterWaits writer_waits_;
  WriterWaits withdrawal_waits_;
  // The roster under which sweeps have left hidden writes to their writers, who may leave it.
  std::optional<std::uint64_t> roster_relied_on_;
  std::set<core::Bytes> released_;
  Jobs jobs_;
  std::deque<Jobs::iterator> queue_;
  core::Instant paused_until_{};
  std::size_t overdue_ = 0;
  std::size_t awaited_ = 0;  // Jobs with calls that wait.
  // Not all keys that need a sweep are in `jobs_`. A search of the key metadata finds them.
  bool must_search_;
  std::optional<core::Range> search_;  // The range that is still to be searched.
  bool is_listing_ = false;
  bool awaits_ttls_ = false;  // The keys that wait are not in `jobs_` either.
  std::optional<core::Hlc> ttls_fetched_at_;
  KeyFilter refused_;  // Since the start. A key too many costs only an entry in the journal.
  std::uint64_t expired_unsent_ = 0;  // Removed since the last report.
  bool has_reported_ = false;
  std::uint64_t stub_bound_ms_ = 0;
  bool has_backlog_ = false;
  std::size_t debt_steps_ = 0;
  core::Instant stepped_at_{};
};

}
