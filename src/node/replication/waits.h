#pragma once
// Pending WAIT calls: each waits until enough peers durably hold the client's writes.

#include <optional>
#include <vector>

#include "node/api/local_api.h"
#include "node/context/shared.h"
#include "node/overlay/neighbours.h"
#include "node/progress/peer_progress.h"

namespace starling::node {

class Waits {
 public:
  Waits(Shared& shared, const Neighbours& neighbours, const PeerProgress& progress)
      : shared_{shared}, neighbours_{neighbours}, progress_{progress} {}

  void on_wait(LocalWait wait);
  void on_cancel(ClientId client);
  // Whether a client waits for a write up to this cut that the member is not known to hold.
  bool awaits(core::NodeId member, core::Cut cut) const;
  // Answers the waits that are fulfilled. Called when peers hold more, or the roster has changed.
  void review();
  void on_time();
  std::optional<core::Instant> next_deadline() const;
  std::size_t size() const { return waits_.size(); }

 private:
  bool is_over(const LocalWait& wait) const;
  void answer(const LocalWait& wait);

  Shared& shared_;
  const Neighbours& neighbours_;
  const PeerProgress& progress_;
  replica::Clock& clock_ = shared_.clock;
  Outgoing& out_ = shared_.out;
  std::vector<LocalWait> waits_;
};

}
