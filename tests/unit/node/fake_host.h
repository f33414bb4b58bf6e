#pragma once
// A driver for one node under test. It performs effects immediately, and keeps messages to peers
// and replies to applications for the test to read.

#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/key.h"
#include "node/node.h"
#include "support/bare_replica.h"
#include "support/fake_store.h"
#include "support/rosters.h"

namespace starling::node::testing {

using starling::testing::after;
using starling::testing::FakeStore;
using starling::testing::make_roster;

inline const core::Now noon = starling::testing::noon_now;

class FakeHost {
 public:
  // If there are `members`, it has just entered their roster.
  explicit FakeHost(std::uint64_t id, const std::vector<std::uint64_t>& members = {},
                    Persisted persisted = {});
  explicit FakeHost(const NodeOptions& options, const Persisted& persisted = {});
  ~FakeHost();

  static NodeOptions options_of(std::uint64_t id);
  static Persisted entered(std::uint64_t id, const std::vector<std::uint64_t>& members,
                           Persisted persisted = {});
  StoredIdentity identity() const {
    return StoredIdentity::decode(store.meta.at(ports::Meta::identity)).value();
  }

  void start();
  void deliver(Event event);
  void pass(core::Duration duration);
  // Ends turns and performs their effects until a turn has none.
  void settle();

  // Runs a body on the keys. Returns the reply, or none if the call waits.
  using Body = std::move_only_function<core::Bytes(RecordAccess&)>;
  std::optional<LocalReply> call(std::vector<core::Bytes> keys, bool is_write, Body body,
                                 Ack ack = Ack::fast, bool needs_space = true);
  std::optional<LocalReply> set(const std::string& name, const std::string& value,
                                Ack ack = Ack::fast);
  std::optional<LocalReply> del(const std::string& name);
  std::optional<LocalReply> get(const std::string& name);
  // Its answers are kept under this number.
  ReplyTo make_reply_to(std::uint64_t ticket, std::uint64_t client = 1);
  std::optional<LocalReply> reply_to(std::uint64_t ticket);
  bool has_noticed(std::string_view text) const;

  void fetch_now(FetchRecords& fetch);
  void list_rescued_now(ListKept& effect);
  void list_past_now(ListPast& effect);
  // Gives the node what a request has read.
  template <typename Request, typename Found>
  void answer(Request& request, Found found) {
    node.handle(
        replica::answer_to(std::move(request), core::Result<Found>{std::move(found)}).value(), now);
  }
  void write_now(const WriteBatch& batch);

  FakeStore store;
  core::Now now = noon;
  Node node;
  bool answers_fetches = true;
  bool accepts_batches = true;
  bool answers_syncs = true;
  std::vector<SendFrame> frames;
  std::vector<SendDatagram> datagrams;
  int keys_in_force = 0;
  struct Heard {
    std::uint64_t ticket;
    LocalReply reply;
  };
  std::vector<Heard> replies;
  std::vector<core::Notice> notices;
  std::vector<AnswersDue> dues;
  std::vector<Published> published;
  std::vector<KeysChanged> changed;
  std::vector<std::string> dialled;
  std::vector<Dial> dials;  // For whom; `dialled` has each address once.
  int beacons = 0;
  bool is_metered = false;  // As in the last SetMetered.
  std::vector<DropLink> dropped;
  std::deque<SendOnSatelliteLink> satellite_messages;
  std::vector<DropSatelliteLink> dropped_satellite_links;
  std::vector<RestartProcess> starts_anew;
  std::deque<WriteBatch> stalled;
  std::deque<SyncStore> unsynced;
  std::deque<FetchRecords> unfetched;
  bool answers_listings = true;
  std::deque<ListRange> unlisted_ranges;
  bool answers_rescue_listings = true;
  std::deque<ListKept> unlisted;
  bool answers_past = true;
  std::deque<ListPast> unlisted_past;
  std::uint64_t tickets = 0;

 private:
  void perform(SendFrame& effect) { frames.push_back(std::move(effect)); }
  void perform(SendDatagram& effect) { datagrams.push_back(std::move(effect)); }
  void perform(Reply& effect) { effect.answer(std::move(effect.reply)); }
  void perform(Published& effect) { published.push_back(std::move(effect)); }
  void perform(KeysChanged& effect) { changed.push_back(std::move(effect)); }
  void perform(AnswersDue& effect) { dues.push_back(effect); }
  void perform(core::Notice& effect) { notices.push_back(std::move(effect)); }
  void perform(Dial& effect);
  void perform(Undial& effect);
  void perform(SendBeacon&) { ++beacons; }
  void perform(DropLink& effect) { dropped.push_back(std::move(effect)); }
  void perform(SetMetered& effect) { is_metered = effect.is_metered; }
  void perform(KeyInForce&) { ++keys_in_force; }
  void perform(RestartProcess& effect) { starts_anew.push_back(std::move(effect)); }
  void perform(SendOnSatelliteLink& effect) { satellite_messages.push_back(std::move(effect)); }
  void perform(DropSatelliteLink& effect) { dropped_satellite_links.push_back(std::move(effect)); }
  void perform(WriteBatch& effect);
  void perform(SyncStore& effect);
  void perform(FetchRecords& effect);
  void perform(ListRange& effect);
  void perform(ListPurgeable& effect);
  void perform(ListKept& effect);
  void perform(ListPast& effect);
};

core::Bytes answer(const std::optional<LocalReply>& reply);

}
