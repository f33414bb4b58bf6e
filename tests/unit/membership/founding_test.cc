#include "membership/founding.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <vector>

#include "core/prng.h"

namespace starling::membership::founding_test {
namespace {

using Stage = SeedReport::Stage;
using Kind = SeedAnswer::Kind;
using Answers = std::vector<SeedAnswer>;

const std::set<std::string> founders{"a", "b", "c"};

SeedAnswer from(const std::string& name, Stage stage = Stage::waiting, std::uint64_t run = 1) {
  return {name + ":1", Kind::reported, {stage, run, name, founders}};
}

// The step after two equal rounds, as text.
std::string outcome(const std::string& name, const Answers& answers) {
  Founding founding{name, founders};
  CHECK_FALSE(std::holds_alternative<Founding::Found>(founding.on_round(answers)));
  const auto step = founding.on_round(answers);
  if (const auto* wait = std::get_if<Founding::Wait>(&step)) return wait->reason;
  if (const auto* join = std::get_if<Founding::Join>(&step)) return "join " + join->address;
  return "found";
}

// Eight hosts, of which the first three are founders and the only seeds. Each step delivers one
// question, or completes one write, so any other event can come between any two of these.
class World {
 public:
  // Besides `none`, these switch one rule off, to show that the simulation would notice.
  enum class Flaw { none, joiner_says_waiting, no_forming };

  World(std::uint64_t seed, int lost_disks, Flaw flaw = Flaw::none)
      : prng_{seed}, lost_disks_{lost_disks}, flaw_{flaw} {
    for (std::size_t i = 0; i < hosts_.size(); ++i) {
      hosts_[i].name = std::string(1, static_cast<char>('a' + i));
      hosts_[i].slowness = 1U << prng_.below(4);
    }
  }

  // Returns false as soon as the disks hold two clusters.
  bool run() {
    for (auto steps = prng_.below(3000); steps > 0; --steps) {
      auto& host = any_host();
      if (prng_.chance(1, 60)) disturb(host);
      if (prng_.chance(1, host.slowness)) step(host);
      if (is_split()) return false;
    }
    for (auto& host : hosts_) host.side = 0;
    for (int steps = 0; steps < 2000 && !is_complete(); ++steps) step(any_host());
    return !is_split();
  }
  bool is_complete() const { return std::ranges::all_of(hosts_, &Host::is_synced); }
  std::uint64_t foundings() const { return foundings_; }

 private:
  struct Membership {
    std::uint64_t cluster = 0;
    std::set<std::uint64_t> roster{};
  };
  struct Process {
    std::uint64_t run;
    Founding founding;
    std::vector<std::size_t> unasked{};
    Answers answers{};
    std::optional<std::size_t> inviter{};
    Membership unwritten{};
  };
  struct Host {
    std::string name;
    std::uint64_t slowness = 1;
    std::uint64_t side = 0;  // Of a partition.
    std::optional<Process> process;
    Membership disk;
    bool is_synced = false;
  };

  Host& any_host() { return hosts_[prng_.below(hosts_.size())]; }
  static bool reaches(const Host& host, const Host& peer) {
    return peer.process && peer.side == host.side;
  }
  bool is_split() const {
    std::uint64_t seen = 0;
    for (const auto& host : hosts_) {
      if (host.disk.cluster == 0) continue;
      if (seen != 0 && seen != host.disk.cluster) return true;
      seen = host.disk.cluster;
    }
    return false;
  }

  void disturb(Host& host) {
    if (prng_.chance(1, 2)) return host.process.reset();
    const bool splits = prng_.chance(1, 3);
    for (auto& each : hosts_) each.side = splits ? prng_.below(2) : 0;
  }

  SeedReport report_of(const Host& host) const {
    const bool is_busy = host.process->inviter && flaw_ != Flaw::joiner_says_waiting;
    auto stage = is_busy ? Stage::busy : Stage::waiting;
    if (host.disk.cluster != 0) {
      stage = stage_of_member(host.is_synced, host.disk.roster.size(),
                              flaw_ == Flaw::no_forming ? 0 : founders.size());
    }
    return {stage, host.process->run,      host.name, founders, {}, {host.disk.cluster}, false,
            {},    stage == Stage::unready};
  }

  void step(Host& host) {
    if (!host.process) {
      host.process = Process{++runs_, {host.name, founders}};
    } else if (host.disk.cluster != 0) {
      sync(host, any_host());
      if (!host.is_synced) ask(host, *host.process);
    } else if (host.process->unwritten.cluster != 0) {
      host.disk = host.process->unwritten;
      host.disk.roster.insert(host.process->run);
      host.is_synced = !host.process->inviter;
      foundings_ += host.is_synced;
    } else if (host.process->inviter) {
      enrol(host, hosts_[*host.process->inviter]);
    } else {
      ask(host, *host.process);
    }
  }

  void sync(Host& host, const Host& peer) {
    if (!reaches(host, peer) || peer.disk.cluster != host.disk.cluster || &host == &peer) return;
    host.disk.roster.insert(peer.disk.roster.begin(), peer.disk.roster.end());
    host.is_synced |= peer.is_synced;
  }

  void enrol(Host& host, Host& inviter) {
    if (!reaches(host, inviter) || inviter.disk.cluster == 0) return host.process->inviter.reset();
    host.process->unwritten = inviter.disk;
    // The worst moment to lose a disk: the cluster may now exist only in a message.
    if (prng_.chance(1, 2) && lost_disks_-- > 0) {
      inviter.process.reset();
      inviter.disk = {};
      inviter.is_synced = false;
    }
  }

  void ask(Host& host, Process& process) {
    if (process.unasked.empty()) process.unasked = prng_.sample<std::size_t>({0, 1, 2}, 3);
    const auto& seed = hosts_[process.unasked.back()];
    process.unasked.pop_back();
    if (!reaches(host, seed)) {
      process.answers.push_back({seed.name, Kind::unreachable});
    } else if (&seed != &host) {
      process.answers.push_back({seed.name, Kind::reported, report_of(seed)});
    }
    if (!process.unasked.empty()) return;
    const auto answers = std::exchange(process.answers, {});
    if (host.disk.cluster != 0) {
      host.is_synced = takes_over_founding(report_of(host), answers);
      return;
    }
    const auto next = process.founding.on_round(answers);
    if (const auto* join = std::get_if<Founding::Join>(&next))
      process.inviter = static_cast<std::size_t>(join->address[0] - 'a');
    if (std::holds_alternative<Founding::Found>(next)) process.unwritten.cluster = process.run;
  }

  core::Prng prng_;
  int lost_disks_;
  Flaw flaw_;
  std::array<Host, 8> hosts_;
  std::uint64_t runs_ = 0;
  std::uint64_t foundings_ = 0;
};

constexpr std::uint64_t seeds = 500;

// Zero: no seed leads to two clusters.
std::uint64_t first_split_after_lost_disk(World::Flaw flaw) {
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    if (!World{seed, 1, flaw}.run()) return seed;
  }
  return 0;
}

}

TEST_CASE("founding: eight nodes form one cluster in any order, with crashes and partitions") {
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    CAPTURE(seed);
    World world{seed, 0};
    REQUIRE(world.run());
    REQUIRE(world.is_complete());
    REQUIRE(world.foundings() == 1);
  }
}

TEST_CASE("founding: a lost disk leads to a second cluster only if a rule is switched off") {
  CHECK(first_split_after_lost_disk(World::Flaw::none) == 0);
  CHECK(first_split_after_lost_disk(World::Flaw::joiner_says_waiting) != 0);
  CHECK(first_split_after_lost_disk(World::Flaw::no_forming) != 0);
}

TEST_CASE("founding: it completes although a founder loses its disk") {
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    CAPTURE(seed);
    World world{seed, 1};
    REQUIRE(world.run());
    REQUIRE(world.is_complete());
  }
}

TEST_CASE("founding: one founder takes over, and only if no node can have more data") {
  const auto syncing = [](const std::string& name) {
    auto answer = from(name, Stage::unready);
    answer.report.needs_source = true;
    return answer;
  };
  const auto b = syncing("b").report;
  CHECK(takes_over_founding(b, Answers{from("a"), syncing("c")}));
  CHECK_FALSE(takes_over_founding(syncing("c").report, Answers{from("a"), syncing("b")}));
  CHECK_FALSE(takes_over_founding(b, Answers{from("c")}));
  CHECK_FALSE(takes_over_founding(b, Answers{from("a"), from("c", Stage::unready)}));
  CHECK_FALSE(takes_over_founding(b, Answers{from("a"), from("c", Stage::busy)}));
  CHECK_FALSE(takes_over_founding(b, Answers{from("a"), from("c"), {"d:1", Kind::refused}}));
}

TEST_CASE("founding: a refusal is not reported as silence") {
  Founding founding{"d", founders};
  founding.on_round(Answers{from("a", Stage::unready)});
  const auto step = founding.on_round(Answers{{"a:1", Kind::refused, {}, "revoked"}});
  CHECK(std::get<Founding::Wait>(step).reason == "a seed refused this node (seed a:1: revoked)");
}

TEST_CASE("founding: only the first founder founds, and only with all others") {
  CHECK(outcome("a", {from("b"), from("c")}) == "found");
  CHECK(outcome("a", {from("b")}) == "these founders have not responded: c");
  CHECK(outcome("a", {from("b"), from("c", Stage::busy)}).contains("c already has data"));
  CHECK(outcome("b", {from("a"), from("c")}).contains("a has yet to found"));
  CHECK(outcome("d", {from("a"), from("b"), from("c")}).contains("not a founder"));
}

TEST_CASE("founding: any seed that could be a member or a rival prevents it") {
  const auto with = [](const SeedAnswer& seed) {
    return outcome("a", {from("b"), from("c"), seed});
  };
  CHECK(with({"d:1", Kind::unreachable}) == "found");
  CHECK(with(from("b")) == "found");
  CHECK(with({"d:1", Kind::refused, {}, "wrong token"}).contains("(seed d:1: wrong token)"));
  CHECK(with({"d:1", Kind::inconclusive}).contains("cannot tell"));
  CHECK(with(from("d", Stage::unready)) == "the member d is not ready");
  CHECK(with(from("d", Stage::open)) == "join d:1");
  CHECK(with(from("a")).contains("two nodes"));
  CHECK(with(from("b", Stage::waiting, 2)).contains("two nodes"));
  auto rival = from("d");
  rival.report.founders = {"d"};
  CHECK(with(rival) == "d lists different founders: d");
}

TEST_CASE("founding: a restart between two rounds needs a third, and a member rules it out") {
  Founding founding{"a", founders};
  const Answers all{from("b"), from("c")};
  founding.on_round(Answers{from("b"), from("c", Stage::waiting, 2)});
  founding.on_round(all);
  CHECK(founding.state() == Founding::State::confirming);
  founding.on_round(Answers{from("d", Stage::unready)});
  founding.on_round(all);
  CHECK(std::holds_alternative<Founding::Wait>(founding.on_round(all)));
}

TEST_CASE("founding: a node prefers a member that has signed with the token") {
  auto office = from("b", Stage::open);
  office.is_signed = true;
  const auto other = from("c", Stage::open);
  const auto chosen = [](const Answers& answers) { return outcome("shop", answers); };
  CHECK(chosen({other, office}) == "join b:1");
  CHECK(chosen({office, other}) == "join b:1");
  office.report.stage = Stage::unready;
  CHECK(chosen({office, other}) == "the member b is not ready");
}

TEST_CASE("founding: a node does not choose between two clusters") {
  auto other = from("b", Stage::open);
  other.report.cluster = {2};
  CHECK(outcome("d", {from("a", Stage::open), other}).contains("different clusters"));
}

}
