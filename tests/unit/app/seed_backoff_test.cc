#include "app/peers/seed_backoff.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <map>

namespace starling::app::seed_backoff_test {
namespace {

using namespace std::chrono_literals;
using membership::SeedAnswer;
using Kind = SeedAnswer::Kind;
using Stage = membership::SeedReport::Stage;

// An empty host that is no founder, and whose seeds always give the same answers.
struct Newcomer {
  void add_seed(const std::string& address, Kind kind, Stage stage = Stage::waiting) {
    seeds.push_back({.address = address, .kind = kind, .report = {.stage = stage}});
  }
  void run_round() {
    backoff.begin_round(now);
    std::vector<SeedAnswer> answers;
    std::set<std::string> connected;
    for (const auto& seed : seeds) {
      if (std::ranges::contains(backoff.skipped(), seed.address, &SeedAnswer::address)) continue;
      ++asked[seed.address];
      answers.push_back(seed);
      if (seed.kind != Kind::unreachable) connected.insert(seed.address);
    }
    backoff.end_round(answers, connected, situation, now);
    now = std::max(now + 5s, backoff.held_until());
  }
  // How often each seed is asked in the ten hours after the first day.
  std::map<std::string, int> later_questions() {
    for (const auto period : {24h, 10h}) {
      asked.clear();
      for (const auto end = now + period; now < end;) run_round();
    }
    return asked;
  }

  SeedBackoff backoff;
  SeedBackoff::Situation situation{.is_outside = true};
  std::vector<SeedAnswer> seeds;
  std::map<std::string, int> asked;
  core::Instant now{core::Duration{1h}};
};

TEST_CASE_FIXTURE(Newcomer, "a seed that keeps refusing is asked twice an hour") {
  add_seed("office", Kind::refused);
  CHECK(later_questions()["office"] == 20);
}

TEST_CASE_FIXTURE(Newcomer, "a seed that is down does not wait for one that refuses") {
  add_seed("stranger", Kind::refused);
  add_seed("office", Kind::unreachable);
  auto questions = later_questions();
  CHECK(questions["office"] >= 600);
  CHECK(questions["stranger"] == 20);
}

TEST_CASE_FIXTURE(Newcomer, "a seed that is down does not wait for seeds that wait themselves") {
  add_seed("shop", Kind::reported, Stage::waiting);
  add_seed("office", Kind::unreachable);
  auto questions = later_questions();
  CHECK(questions["office"] >= 600);
  CHECK(questions["shop"] == 20);
}

TEST_CASE_FIXTURE(Newcomer, "a member that is not ready sets the pace for all seeds") {
  add_seed("depot", Kind::reported, Stage::unready);
  add_seed("office", Kind::unreachable);
  CHECK(later_questions()["depot"] == 20);
  CHECK(backoff.skipped().empty());
}

TEST_CASE_FIXTURE(Newcomer, "founders ask each other without long pauses") {
  situation.is_outside = false;
  add_seed("founder", Kind::reported, Stage::waiting);
  CHECK(later_questions()["founder"] == 10h / 5s);
}

TEST_CASE_FIXTURE(Newcomer, "a retry during a round leaves that round its standing answers") {
  add_seed("stranger", Kind::refused);
  add_seed("office", Kind::unreachable);
  later_questions();
  while (backoff.skipped().empty()) run_round();
  backoff.drop_answers();
  CHECK(backoff.skipped().size() == 1);
  backoff.begin_round(now);
  CHECK(backoff.skipped().empty());
}

}
}
