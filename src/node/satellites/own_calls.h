#pragma once
// Runs the calls that uploads need, on both ends of a link. They are admitted, paused and refused
// as those of clients are.

#include <deque>
#include <functional>
#include <optional>
#include <vector>

#include "node/calls/local_calls.h"

namespace starling::node {

class OwnCalls {
 public:
  // It may run several times, and only the last attempt counts. So it must overwrite its results.
  using Body = std::function<void(RecordAccess&)>;
  // Runs in resume(). Without a refusal, the body has run, but its writes need not be stored yet.
  using Done = std::function<void(std::optional<Refusal>)>;

  // `calls` outlives this.
  explicit OwnCalls(LocalCalls& calls) : calls_{calls} {}

  // Unlike a client's read, it is not refused for a corrupt record, which reads as absent.
  void read(Body body, Done done);
  // `keys`: the base records that it will change, as far as they are known. `needs_space`: see
  // CallTerms.
  void write(std::vector<core::Bytes> keys, bool needs_space, Body body, Done done);

  // Continues after the calls that have ended. Returns whether there were any.
  bool resume();
  bool has_ended_some() const { return !ended_.empty(); }

 private:
  void run(CallTerms terms, std::vector<core::Bytes> keys, Body body, Done done);

  LocalCalls& calls_;
  std::deque<std::function<void()>> ended_;
};

}
