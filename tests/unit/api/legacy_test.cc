#include "api/legacy.h"

#include <doctest/doctest.h>

#include <string>
#include <utility>

namespace starling::api {
namespace {

// The sentences in this file are those of release 0.4.0. Never reword them.

TEST_CASE("the sentences of a 0.4.0 daemon have codes") {
  const std::pair<const char*, Reason> sentences[] = {
      {"no link to edge-b at 10.0.0.2:7381", Reason::no_link},
      {"edge-a says: no link to edge-b at 10.0.0.2:7381", Reason::no_link},
      {"edge-b is not responding", Reason::other},
      {"it says that this node was forgotten; to rejoin, run starling invite there, then starling "
       "join here with --keep-data",
       Reason::node_forgotten},
      {"7 records, verifying; no progress with edge-b: this node rejects some of its records "
       "because they are corrupt, have future timestamps or exceed a maximum TTL",
       Reason::records_rejected},
      {"7 records, verifying; edge-b is frozen", Reason::other},
      {"this node is a member of that cluster already", Reason::already_member},
      {"the member at 10.0.0.2:7381 has accepted this node, which is restarting as "
       "0f3a5b7c9d1e2f40",
       Reason::other},
      {"decision 2 (5d0c7e21) is in force: 3 of 3", Reason::other},
      {"ERR changing a maximum TTL requires a vote; send STARLING PROPOSETTL to a voter",
       Reason::needs_vote},
      {"ERR the stored record has a timestamp too far in the future to be overwritten",
       Reason::unwritable_record},
      {"ERR the stored record is corrupt; repair will replace it with a peer's copy",
       Reason::unwritable_record},
      {"", Reason::other}};
  for (const auto& [text, reason] : sentences) {
    const auto coded = from_legacy_text(text);
    CHECK(coded.text == text);
    CHECK(coded.code.text == Code<Reason>{reason}.text);
    CHECK(coded.detail.empty());
  }
}

TEST_CASE("the hash of a proposal and the warning of a join are taken from a 0.4.0 sentence") {
  const std::string hash = "5d0c7e21a9b34f685d0c7e21a9b34f68";
  const auto proposal = from_legacy_text(
      "decision 2 (5d0c7e21) is proposed and signed by hand with weight 1; it needs at least two "
      "people, with a total weight of 2. next, on another voter: starling policy approve " +
      hash);
  CHECK(proposal.code.text == "proposed");
  CHECK(proposal.detail == hash);

  const std::string warning =
      "this node had forgotten edge-x (000000000000000b), which the inviter still counts as a "
      "member; to keep it out, run starling cluster forget --expel again";
  const auto joined = from_legacy_text(
      "the member at 10.0.0.2:7381 has accepted this node, which is restarting as "
      "0f3a5b7c9d1e2f40; " +
      warning);
  CHECK(joined.code.text == "forgotten_members");
  CHECK(joined.detail == warning);
}

TEST_CASE("a sentence is not read if a code was sent") {
  const std::string text = "no link to edge-b at 10.0.0.2:7381";
  CHECK(code_or_legacy({}, text).text == "no_link");
  CHECK(code_or_legacy(Reason::other, text).text == "other");
}

}
}
