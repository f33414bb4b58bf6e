#pragma once
// Codes that accompany a sentence for people, so that a program need not read the sentence.

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "api/fields.h"

namespace starling::api {

enum class Reason : std::uint8_t {
  other,  // A later release may send a more specific code.

  // In JSON reports.
  no_link,           // A comparison failed because a member could not be reached.
  node_forgotten,    // A peer refused a link because it has forgotten this node.
  records_rejected,  // A first sync has stalled because this node rejects some records.

  // In replies to a client that has sent CLIENT REPLY CODES.
  already_member,     // STARLING JOIN had nothing to do.
  forgotten_members,  // The joined cluster has members that this node had forgotten.
  proposed,           // The change waits for the voters.
  needs_vote,         // Nothing was changed; the change must be proposed.

  // Never sent. legacy.h derives it from an error reply.
  unwritable_record,  // The stored record cannot be overwritten, but other keys are not affected.
};
constexpr auto spellings(Reason) {
  return std::to_array<std::string_view>({"other", "no_link", "node_forgotten", "records_rejected",
                                          "already_member", "forgotten_members", "proposed",
                                          "needs_vote", "unwritable_record"});
}

// The reply to a command that answers with a sentence.
struct CodedText {
  std::string text{};
  Code<Reason> code = Reason::other;
  // For `forgotten_members`, the warning at the end of the text. For `proposed`, the proposal's
  // hash.
  std::string detail{};
};

}
