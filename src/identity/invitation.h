#pragma once
// How a host becomes a member. `starling invite` on a member prints an invitation; the new host
// connects to that member, checks its key against the invitation, and shows the pass. In return it
// gets a voucher: the member's signature under the new host's key, which all other members accept.

#include <cstdint>
#include <functional>
#include <map>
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

// Makes the passes of one member and checks them. Only used passes are remembered.
class Passes {
 public:
  // `used`: what encode() returned in an earlier run.
  Passes(const NodeKey& key, core::BytesView used);

  // `uses`: how many hosts may join with it, 1 to passes_uses_max.
  core::Bytes make(std::uint16_t uses, core::WallTime until) const;
  // Uses the pass for the host with this key. The same host may repeat it, since an answer can get
  // lost. Store encode() before you answer the host. The error is a sentence for people.
  core::Result<void> use(core::BytesView pass, core::BytesView joiner_key, core::WallTime now);
  core::Bytes encode() const;

 private:
  struct Used {
    core::WallTime until;
    std::vector<std::uint64_t> joiners;  // The beginnings of their key hashes.
  };

  core::Bytes code_of(core::BytesView terms) const;

  core::Bytes secret_;
  std::map<std::uint64_t, Used> used_;  // By the pass's random number.
};

inline constexpr std::uint16_t passes_uses_max = 4096;

inline constexpr std::size_t voucher_bytes = 8 + public_key_bytes + signature_bytes;

// `signer` vouches for the key with this hash. Signs: call it on a worker.
core::Result<core::Bytes> make_voucher(const NodeKey& key, core::NodeId signer,
                                       core::BytesView joiner_key);

struct Signer {
  core::NodeId id;
  core::Bytes key;  // The hash of the key that signed.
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
