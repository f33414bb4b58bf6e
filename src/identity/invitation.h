#pragma once
// Invitations let new hosts join. `starling invite` on a member prints one. The new host connects
// to that member, checks its key against the invitation, and presents the pass. In return it
// receives a voucher (identity/voucher.h) that all other members accept.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/result.h"
#include "core/time.h"
#include "identity/node_key.h"

namespace starling::identity {

// The text form of all invitations: "HEADCODE@ADDRESS,ADDRESS". The code ends with a checksum.
struct InvitationLine {
  core::Bytes content;
  std::vector<std::string> addresses;

  std::string to_text(std::string_view head) const;
  // Ignores white space around `line`. None if it is damaged, or has another head.
  static std::optional<InvitationLine> parse(std::string_view line, std::string_view head,
                                             std::size_t content_bytes);
};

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
  // Redeems the pass for the host with this key. The same host may retry, because the response can
  // be lost. Persist encode() before responding to the host. Errors are human-readable.
  core::Result<void> use(core::BytesView pass, core::BytesView joiner_key, core::WallTime now);
  // False if there is no such pass.
  bool revoke(std::uint64_t id);
  // Ends the passes that one of these hosts has used. Returns the ids of those that were open.
  std::vector<std::uint64_t> end_for(const std::set<core::NodeId>& expelled);
  // Removes the expired passes for whose hosts `is_listed` is true. The others stay, so that an
  // operator can still see and revoke them.
  void remove_expired(core::WallTime now, const std::function<bool(core::NodeId)>& is_listed);

  const std::map<std::uint64_t, Entry>& entries() const { return entries_; }
  core::Bytes encode() const;

 private:
  core::Bytes code_of(core::BytesView terms) const;

  core::Bytes secret_;
  core::Bytes key_hash_;
  std::map<std::uint64_t, Entry> entries_;  // By id.
};

inline constexpr std::uint16_t passes_uses_max = 4096;

}
