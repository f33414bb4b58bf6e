#include "app/governance/vote_job.h"

#include <doctest/doctest.h>

#include <chrono>
#include <vector>

#include "core/hex.h"
#include "core/key.h"
#include "identity/signed_text.h"
#include "support/memory_store.h"
#include "support/records.h"

namespace starling::app::vote_job_test {
namespace {

using namespace std::chrono_literals;
using Signers = std::vector<identity::NodeKey>;

Signers make_voters() {
  Signers voters;
  while (voters.size() < 3) voters.push_back(identity::NodeKey::make().value());
  return voters;
}

// A first decision, which all of its voters have signed by hand.
policy::SignedDecision decision_of(const Signers& voters, std::uint64_t number) {
  policy::SignedDecision made;
  made.number = number;
  for (const auto& key : voters) made.voters[key.hash()] = 1;
  made.hash = core::to_hex(identity::sha256(policy::encode(made)));
  for (const auto& key : voters) {
    const auto text = policy::vote_text(made.hash, true);
    made.votes[key.hash()] = {true, identity::sign_text(key, text, policy::vote_use).value()};
  }
  return made;
}

// A member that has heard from none of its voters, and holds a decision that bypasses them.
struct Bypassed {
  Bypassed() {
    for (const auto& key : voters) {
      auto& member = status.members.emplace_back();
      member.is_in_roster = true;
      member.state = membership::MemberState::dead;
      member.key = key.hash();
    }
    const testing::Write write{core::encode_key(policy::key_of_decision(2), core::documents),
                               std::nullopt, testing::make_value(1, coup.record())};
    ports::Batch batch;
    testing::add_write(batch.records, write);
    REQUIRE(records.write_blocking(batch).has_value());
    voting.on_welcome(job(), decision_of(voters, 1).record());
    REQUIRE(voting.followed().has_value());
  }

  VoteJob job() { return VoteJob{records, others.front(), voting, {.status = status}}; }
  bool trusts_coup(bool is_forced = false) {
    const policy::VoteOrder order{
        .act = policy::VoteOrder::Act::trust, .hash = coup.hash, .is_forced = is_forced};
    return job().carry_out(order).is_done;
  }

  store::Disk disk{core::Prng{1}};
  store::MemoryStore records{disk};
  Signers voters = make_voters();
  Signers others = make_voters();
  policy::SignedDecision coup = decision_of(others, 2);
  policy::Voting voting{core::ClusterId{}};
  node::Status status;
};

}

TEST_CASE_FIXTURE(Bypassed, "a node that has just started does not take its voters for lost") {
  SUBCASE("it serves without catching up") {
    status.readiness = node::Readiness::ready;
    status.uptime = 200ms;
  }
  SUBCASE("it is still looking for members") {
    status.readiness = node::Readiness::searching;
    status.uptime = 30s;
  }
  REQUIRE_FALSE(trusts_coup());

  status.readiness = node::Readiness::ready;
  status.uptime = 30s;
  CHECK(trusts_coup());
}

TEST_CASE_FIXTURE(Bypassed, "a node that has just started trusts a decision if it is forced to") {
  status.readiness = node::Readiness::searching;
  CHECK(trusts_coup(true));
}

}
