#pragma once
// A host of the model of one key: a replica whose disk answers immediately.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "support/bare_replica.h"
#include "support/fake_store.h"

namespace starling::model::one_key {

class Host {
 public:
  using Body = std::function<void(replica::Collection&, replica::Transaction&)>;

  // `now` outlives this.
  Host(std::size_t number, const core::Now& now, std::uint64_t max_ttl_seconds,
       const history::Options& history = {});

  // Runs `body` on the key, as often as a call needs. Returns the records that it has written:
  // none if the call was refused.
  // They count as sent, unless `is_sent` is false: then call on_sent() before a peer gets one.
  std::vector<ports::KeyedRecord> call(const Body& body, bool is_sent = true);
  void on_sent(core::Hlc made);
  // The records that peers must get instead of unsent values, by the stamps of those values.
  std::map<core::Hlc, core::Record> take_withheld();
  // False: a record was refused.
  bool take(std::vector<ports::KeyedRecord> records, bool is_repair);
  // What a repair would offer.
  std::vector<ports::KeyedRecord> tree() const;
  void on_complete(core::Hlc up_to);
  void move_horizon(core::Hlc horizon, std::size_t turns = SIZE_MAX);
  void restart();
  history::Page read_past(const history::Query& query);
  replica::Replica& replica();
  replica::Clock& clock();

  static inline const core::Bytes key = core::encode_key("k");
  testing::FakeStore store;
  stability::Window window{};  // From the next restart() on.

 private:
  void settle(std::size_t turns = SIZE_MAX);
  void perform(replica::Request& request);

  const core::NodeId id_;
  const core::Now& now_;
  const history::Options history_;
  core::Hlc horizon_;
  core::Hlc complete_;
  std::unique_ptr<testing::BareReplica> process_;
  std::vector<ports::KeyedRecord> written_;
};

}
