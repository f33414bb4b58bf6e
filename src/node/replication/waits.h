#pragma once
// Pending WAIT calls: each waits until enough peers durably hold the client's writes.

#include <map>
#include <optional>
#include <vector>

#include "node/api/local_api.h"
#include "node/context/shared.h"
#include "node/overlay/neighbours.h"

namespace starling::node {

class Waits {
 public:
  Waits(Shared& shared, const Neighbours& neighbours) : shared_{shared}, neighbours_{neighbours} {}

  void on_wait(LocalWait wait);
  void on_cancel(ClientId client);
  // The member durably holds this node's writes up to `bound`. Unlike the rumour log, this also
  // counts members without a link.
  void on_held(core::NodeId member, core::Hlc bound);
  // Whether a client waits for a write up to this cut that the member is not known to hold.
  bool awaits(core::NodeId member, core::Cut cut) const;
  // Answers the waits that are fulfilled. Called when peers hold more, or the roster has changed.
  void review();
  void on_time();
  std::optional<core::Instant> next_deadline() const;
  std::size_t size() const { return waits_.size(); }

 private:
  bool holds(core::NodeId member, core::Hlc written) const;
  std::size_t holders_of(core::Hlc written) const;
  bool is_over(const LocalWait& wait) const;
  void answer(const LocalWait& wait);

  Shared& shared_;
  const Neighbours& neighbours_;
  replica::Clock& clock_ = shared_.clock;
  Outgoing& out_ = shared_.out;
  gossip::RumourLog& log_ = shared_.rumours;
  std::vector<LocalWait> waits_;
  std::map<core::NodeId, core::Hlc> held_;
};

}
