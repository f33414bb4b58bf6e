#pragma once
// How a host becomes a member. `starling invite` on a member prints an invitation; the new host
// connects to that member, checks its key against the invitation, and shows the pass. In return it
// gets a voucher: the member's signature under the new host's key, which all other members accept.

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/result.h"
#include "core/time.h"
#include "identity/node_key.h"

namespace starling::identity {

struct Invitation {
  core::ClusterId cluster;
  core::Bytes key;                     // The hash of the inviting member's key.
  core::Bytes pass;                    // Secret. Only that member can check it.
  std::vector<std::string> addresses;  // That member's addresses, "host:port".

  friend bool operator==(const Invitation&, const Invitation&) = default;
};

// One word for people to copy: "s1CODE@ADDRESS,ADDRESS".
std::string to_line(const Invitation& invitation);
core::Result<Invitation> parse_invitation(std::string_view line);

// The public name of an invitation: the random number in its pass.
std::uint64_t id_of_pass(core::BytesView pass);

// A node shows this instead of a pass to learn whether its key is in the peer's roster. The peer
// always refuses, with one of the two answers.
inline constexpr std::string_view membership_question = "member?";
inline constexpr std::string_view membership_confirmed = "member";
inline constexpr std::string_view membership_denied = "no member";

// The passes that one member has made with its present key. No other pass is valid.
class Passes {
 public:
  enum class State : std::uint8_t { open, revoked, host_expelled };
  struct Entry {
    core::WallTime until;
    std::uint16_t uses_left = 0;
    State state = State::open;
    std::set<core::NodeId> hosts{};  // The ids under which hosts have joined with it.
  };

  // `stored`: what encode() returned in an earlier run. Ignored if that had another key.
  Passes(const NodeKey& key, core::BytesView stored);

  // `uses`: how many hosts may join with it, 1 to passes_uses_max.
  core::Bytes make(std::uint16_t uses, core::WallTime until);
  // Uses the pass for the host with this key. The same host may repeat it, since an answer can get
  // lost. Store encode() before you answer the host. The error is a sentence for people.
  core::Result<void> use(core::BytesView pass, core::BytesView joiner_key, core::WallTime now);
  // False if there is no such pass.
  bool revoke(std::uint64_t id);
  // Ends the passes that one of these hosts has used. Returns the ids of those that were open.
  std::vector<std::uint64_t> end_for(const std::set<core::NodeId>& expelled);
  void remove_expired(core::WallTime now);

  const std::map<std::uint64_t, Entry>& entries() const { return entries_; }
  core::Bytes encode() const;

 private:
  core::Bytes code_of(core::BytesView terms) const;

  core::Bytes secret_;
  core::Bytes key_hash_;
  std::map<std::uint64_t, Entry> entries_;  // By id.
};

inline constexpr std::uint16_t passes_uses_max = 4096;

inline constexpr std::size_t voucher_bytes = 8 + 8 + public_key_bytes + signature_bytes;

// A host could keep its voucher for later. So each voucher has a condition, which says when it
// ends:
//
//   0                     only with its signer; for its own next key, and nothing else
//   1 to this limit       when a roster has that many expulsions; for an invited host
//   any other number      when the join token with that id is revoked
inline constexpr std::uint64_t voucher_expulsions_max = 0xFFFF;
// For a store's next id. No roster has that many expulsions.
inline constexpr std::uint64_t voucher_for_new_id = voucher_expulsions_max;

// `signer` vouches for the key with this hash. Signs: call it on a worker.
core::Result<core::Bytes> make_voucher(const NodeKey& key, core::NodeId signer,
                                       core::BytesView joiner_key, std::uint64_t condition = 0);

struct Signer {
  core::NodeId id;
  core::Bytes key;  // The hash of the key that signed.
  std::uint64_t condition = 0;
  std::uint64_t token = 0;  // The id in `condition`; 0: none.
};
// The signer of the first voucher. An error means that no member vouches for the key. The caller
// checks that the signer is a member with this key.
core::Result<Signer> signer_of(core::BytesView vouchers, core::BytesView joiner_key);

// Verifies a chain of vouchers. Goes back from the present key of `peer` to a key that the roster
// knows, or to its first key, for which a member has vouched. The peer may have changed its key
// several times since this node last heard of it. `is_member`: whether the roster has the signer
// with this key. `is_known`: the roster has another key of `peer`. Then the peer itself must have
// signed its newer keys, because an invitation vouches for the first key for ever. Returns the keys
// in order, `key` last; empty if no member vouches for `key`.
std::vector<core::Bytes> keys_vouched_for(core::NodeId peer, const core::Bytes& key,
                                          core::BytesView vouchers, bool is_known,
                                          const std::function<bool(const Signer&)>& is_member);

}
