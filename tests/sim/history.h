#pragma once
// All writes of the clients, with their replies and the stamps under which they reached the stores.
// Each value contains the id of the write that made it.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "node/api/local_api.h"
#include "ports/store.h"
#include "sim/exemptions.h"
#include "sim/violation.h"

namespace starling::sim {

std::string stamp_text(const core::Stamp& stamp);
// The key of the user; for an element also its kind and the begin of its name.
std::string text_of_key(core::BytesView key);

// The position of a record in the merge order of its key.
struct Rank {
  core::Stamp stamp;
  core::Stamp amended;

  Rank() = default;
  Rank(const core::Stamp& of) : stamp{of} {}  // Not amended. Implicit, for tests.
  explicit Rank(const core::RecordHead& head) : stamp{head.stamp}, amended{head.amended} {}
  const core::Stamp& made() const { return amended != core::Stamp{} ? amended : stamp; }
  friend auto operator<=>(const Rank&, const Rank&) = default;
};
std::string rank_text(const Rank& rank);

struct Intent {
  std::size_t host = 0;
  core::Bytes key{};  // Encoded.
  bool is_erase = false;
  node::Ack level = node::Ack::fast;
  bool is_amendment = false;
  bool is_padded = false;  // The value is that of a session.
};

enum class Fate {
  open,
  acknowledged,
  refused,  // Must never take effect.
  unknown,  // The host died or the client hung up: it may have taken effect.
};

struct Write {
  std::uint64_t id = 0;
  Intent intent;
  Fate fate = Fate::open;
  bool did_nothing = false;           // The key did not exist.
  std::optional<Rank> rank{};         // Of its own record.
  std::optional<Rank> at_least{};     // `rank`, or that of a later write to the key in the batch.
  std::optional<core::Hlc> may_go{};  // The record may be purged once the horizon is here.
  std::uint64_t batches = 0;          // Written to the disk when it was acknowledged.
  Excuse excuse{};                    // Why it may be missing in the end.
};

core::Bytes value_of(std::uint64_t write, bool is_padded = false);
// The id of the write that made this value; none if no client wrote it.
std::optional<std::uint64_t> write_of(core::BytesView value);

class History {
 public:
  std::uint64_t begin(Intent intent);
  // The write was executed and changed something: the next batch of its host contains it.
  void ran(std::uint64_t write);
  void did_nothing(std::uint64_t write);
  void acknowledged(std::uint64_t write, std::uint64_t batches_written);
  void refused(std::uint64_t write);
  void abandoned(std::uint64_t write);

  // Writes for which `is_gone` is true may be missing from now on.
  void lose(Exemption why, const std::function<bool(const Write&)>& is_gone);
  // A power loss on the new disk cannot take writes that were made on the old one.
  void on_new_disk(std::size_t host);

  void on_batch(std::size_t host, const ports::Batch& batch);
  // The process has ended; the first `batches_left` of its batches are on the disk.
  void on_down(std::size_t host, std::uint64_t batches_left);

  const std::vector<Write>& writes() const { return writes_; }
  const Write* find(std::uint64_t id) const;

 private:
  std::vector<Write> writes_;  // By id, from 1.
  // By host and key: writes that were executed since the last batch.
  std::map<std::pair<std::size_t, core::Bytes>, std::vector<std::uint64_t>> running_;
};

}
