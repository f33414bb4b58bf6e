#include "resp/dispatch/waiters.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "resp/dispatch/command.h"
#include "resp/dispatch/command_table.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::testing {
namespace {

// Clients are numbered from 0, in the order of their arrival.
struct WaitingClients {
  using Ids = std::vector<std::uint64_t>;

  void block(const std::string& line) {
    const auto words = FakeServer::words_of(line);
    all.push_back({{all.size()}, {find_command(words[0]), words}});
    waiters.put_to_sleep(all.back(), {});
  }
  void touch(core::BytesView key) {
    waiters.on_changed({.changes = {}, .touched = {{core::encode_key(key, 0)}}});
  }
  Ids run_due() {
    Ids ids;
    while (waiters.has_due()) {
      ids.push_back(waiters.take_due().value);
      all[ids.back()].is_running = true;
    }
    return ids;
  }

  std::deque<Waiter> all;
  Waiters waiters;
};

TEST_CASE_FIXTURE(WaitingClients, "of 1,000 pops, a change wakes one, and its success the next") {
  for (int client = 0; client < 1000; ++client) block("BRPOP q 0");
  touch("other");
  CHECK(run_due().empty());
  touch("q");
  CHECK(run_due() == Ids{0});
  waiters.remove(all[0]);
  CHECK(run_due() == Ids{1});
  waiters.put_to_sleep(all[1], {});
  CHECK(run_due().empty());
}

TEST_CASE_FIXTURE(WaitingClients, "a change wakes each XREAD, and one reader of each group") {
  for (int round = 0; round < 2; ++round) {
    block("XREAD BLOCK 0 STREAMS s $");
    block("XREADGROUP GROUP a me BLOCK 0 STREAMS s >");
    block("XREADGROUP GROUP streams me BLOCK 0 STREAMS s >");
  }
  touch("s");
  CHECK(run_due() == Ids{0, 1, 2, 3});
}

TEST_CASE_FIXTURE(WaitingClients, "a change is not lost during a run, or with a woken client") {
  block("BRPOP q 0");
  block("BRPOP q 0");
  touch("q");
  run_due();
  touch("q");
  CHECK_FALSE(waiters.has_due());
  waiters.put_to_sleep(all[0], {});
  CHECK(waiters.has_due());
  waiters.remove(all[0]);
  CHECK(run_due() == Ids{1});
}

TEST_CASE("a node whose disk is almost full refuses pops") {
  FakeServer server;
  server.service.settings.pops.prefixes = {""};
  server.node.has_little_space = true;
  for (const auto* pop : {"BRPOP q 0", "SPOP q", "ZPOPMIN q", "ZPOPMAX q 2", "ZMPOP 1 q MIN"})
    CHECK(server.ask(pop).starts_with("-ERR this host may not pop while its disk"));
}

TEST_CASE("a node that is behind refuses pops") {
  FakeServer server;
  server.service.settings.pops.prefixes = {""};
  server.node.has_caught_up = false;
  CHECK(server.ask("BRPOP q 0").starts_with("-ERR this host may not pop while it is behind"));
}

}
}
