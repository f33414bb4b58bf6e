#pragma once
// Runs the calls that uploads need, on both ends of a link. They are admitted, paused and refused
// as those of clients are.

#include <deque>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "node/calls/local_calls.h"
#include "satellite/change_log.h"

namespace starling::node {

class OwnCalls {
 public:
  // It may run several times, and only the last attempt counts. So it must overwrite its results.
  using Body = std::function<void(RecordAccess&)>;
  // Runs in resume(). Without a refusal, the body has run, but its writes need not be stored yet.
  using Done = std::function<void(std::optional<Refusal>)>;

  // The references outlive this. It tells `log` which writes are those of uploads.
  OwnCalls(LocalCalls& calls, satellite::ChangeLog& log) : calls_{calls}, log_{log} {}

  // Unlike a client's read, it is not refused for a corrupt record, which reads as absent.
  void read(Body body, Done done);
  // This one is. `key`: the base record that it reads.
  void read_strictly(core::Bytes key, Body body, Done done) {
    run({}, {std::move(key)}, std::move(body), std::move(done));
  }
  // See LocalScan. `done` gets nothing if the scan is refused.
  void scan(core::Range range, std::size_t records,
            std::function<void(std::optional<Scanned>)> done);
  // `keys`: the base records that it will change. `needs_space`: see CallTerms.
  void write(std::vector<core::Bytes> keys, bool needs_space, Body body, Done done);

  // Continues after the calls that have ended. Returns whether there were any.
  bool resume();
  bool has_ended_some() const { return !ended_.empty(); }

 private:
  void run(CallTerms terms, std::vector<core::Bytes> keys, Body body, Done done);

  LocalCalls& calls_;
  satellite::ChangeLog& log_;
  std::deque<std::function<void()>> ended_;
};

}
