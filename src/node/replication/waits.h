#pragma once
// Pending WAIT calls: each waits until enough peers durably hold the client's writes.

#include <optional>
#include <vector>

#include "node/api/local_api.h"
#include "node/context/shared.h"
#include "node/overlay/neighbours.h"

namespace starling::node {

class Waits {
 public:
  Waits(Shared& shared, const Neighbours& neighbours)
      : shared_{shared},
        neighbours_{neighbours},
        clock_{shared.clock},
        out_{shared.out},
        log_{shared.rumours} {}

  void on_wait(LocalWait wait);
  void on_cancel(ClientId client);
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
  replica::Clock& clock_;
  Outgoing& out_;
  gossip::RumourLog& log_;
  std::vector<LocalWait> waits_;
};

}
