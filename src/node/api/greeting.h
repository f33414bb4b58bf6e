#pragma once
// Evaluates a peer's hello: decides whether to accept the link, and detects two processes running
// on copies of the same data directory. The code is pure, so the simulator and the transport share
// it.
//
// Only the peer's key is trusted. A peer without a member's key is refused and leaves no state
// behind.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/time.h"

namespace starling::node {

// The roster's view of a node that has proved that it owns a key (Joining::trust_of).
enum class PeerTrust : std::uint8_t {
  member,
  forgotten,
  other_key,    // The member with this id has replaced that key.
  unknown_key,  // The member with this id is not known to have had that key.
  stranger,
};

// How the host of an id that was removed as absent may return (Joining::readmission_of).
struct Readmission {
  core::Bytes key{};       // The hash of the key that may vouch for its next id; empty: none.
  bool must_wait = false;  // The members have yet to purge what it held back.
  // The same, for the copies of its store that have taken a new id already (membership/images.h).
  core::Bytes image_key{};

  bool has_key() const { return !key.empty() || !image_key.empty(); }
  bool accepts(core::BytesView signer_key) const {
    return signer_key == key || signer_key == image_key;
  }
};

// The reason for refusing a link. It is sent as one word (word_of), so a node never displays text
// that a peer wrote.
enum class LinkRefusal : std::uint8_t {
  none,
  other_cluster,
  other_version,
  not_encrypted,  // The other side speaks no TLS.
  stranger,       // The key is in no roster that the other side knows.
  other_key,      // The id belongs to another key. Perhaps this one is older.
  forgotten,
  copied,  // Two processes use copies of one data directory.
  // Release 0.4 does not know the following words.
  absent,        // The id was removed as absent. Its key may vouch for a new id now.
  return_later,  // The same, but not before the members have purged.
};

// Whether the refusal ends without an operator.
constexpr bool is_temporary(LinkRefusal reason) {
  return reason == LinkRefusal::absent || reason == LinkRefusal::return_later;
}

// The word for a reason in a hello; empty for `none`.
std::string_view word_of(LinkRefusal reason);
// None if there is no such word.
std::optional<LinkRefusal> refusal_called(std::string_view word);

// The hello of a peer, and what this node knows about the connection on which it came.
struct Greeting {
  core::NodeId id;        // As the peer claims.
  std::uint64_t run = 0;  // The number of its process, as it claims.
  // The roster's view of the proven key under this id.
  PeerTrust trust = PeerTrust::member;
  // For an unknown peer: whether a member vouches for it, and whether it can still be asked for
  // vouchers. If a member presents a different key, only signatures by its known key count.
  // Otherwise the voucher from its invitation would never expire.
  bool is_vouched_for = false;
  bool may_be_asked = false;
  // The hello answers a message that was sent at this time, so the peer was alive after it.
  core::Instant alive_after{};
  Readmission readmission{};  // If the trust is `forgotten`.
  bool is_outdated = false;   // It runs release 0.4, and the roster is upgraded.
};

struct Verdict {
  enum class Reaction : std::uint8_t {
    link,             // The peer is a member.
    ask_for_voucher,  // Its key is unknown. A voucher may change that.
    refuse,           // See `reason`.
    hang_up,          // This node has dialled itself.
  };
  Reaction act = Reaction::link;
  LinkRefusal reason = LinkRefusal::none;
  friend bool operator==(const Verdict&, const Verdict&) = default;
};

// Remembers the recent processes of each member. Each process puts a random number into its hellos.
// Only one process at a time can use a data directory, so a new number means a restart. If two
// processes were alive at the same time, the directory was copied.
class Greetings {
 public:
  // `run`: the number of this process.
  Greetings(core::NodeId self, std::uint64_t run) : self_{self}, run_{run} {}

  // The hello was read `now`.
  Verdict judge(const Greeting& theirs, core::Instant now);

 private:
  // A process that was alive at `seen_by` or earlier, and at `alive_after` or later.
  struct Run {
    std::uint64_t number;
    core::Instant seen_by;
    core::Instant alive_after;
  };

  bool has_overlap(const Greeting& theirs, core::Instant now);

  core::NodeId self_;
  std::uint64_t run_;
  std::map<core::NodeId, std::vector<Run>> runs_;  // By member; the newest is last.
};

}
