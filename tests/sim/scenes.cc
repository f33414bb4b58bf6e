#include "sim/scenes.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <format>
#include <set>

#include "support/voting_host.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t scene_writers = 20;
constexpr core::Duration idle_period = 40s;  // A multiple of both heartbeat intervals.
// An empty frame on each idle link every 5 s, with TLS, TCP and IP, and TCP's answer to that of the
// peer. The simulated links have none, so they are added for all unmetered links, idle or not.
constexpr double keep_alive_bytes_per_second = (5 + 22 + 52 + 52) / 5.0;

double as_double(auto number) { return static_cast<double>(number); }
bool is_any(Host&) { return true; }
node::Status brief_status(Host& host) { return *host.status(node::Node::Members::none); }

// A fleet, and the report about it.
class Stage {
 public:
  explicit Stage(const SceneOptions& options) : fleet{options}, options_{options} {}

  // Starts the first `members` hosts, and waits until they are quiet.
  void begin(std::size_t members) {
    fleet.found(members);
    fleet.run_for(2s);
    time("all members know each other after",
         fleet.run_until([this] { return fleet.knows_who_is_alive(); }, 10min));
    // Only claims tell the sites, so the first links may be others. They close after a minute.
    fleet.run_for(options_.hosts_per_site > 0 ? 70s : 10s);
  }
  core::Duration lasts(core::Duration usual) const {
    return options_.lasts > 0s ? options_.lasts : usual;
  }

  void add(std::string name, std::optional<double> value, std::string unit = "",
           std::optional<double> bar = {}) {
    report_.measurements.push_back({std::move(name), value, std::move(unit), bar});
  }
  void time(std::string name, std::optional<core::Duration> time, std::optional<double> bar = {}) {
    add(std::move(name), time.transform(seconds_of), "s", bar);
  }

  // Ten writes a second, by 20 of the hosts in this range in turn. They overwrite 1,000 keys.
  void write_for(core::Duration time, std::size_t first_host, std::size_t hosts) {
    const auto writers = std::min(scene_writers, hosts);
    for (const auto end = fleet.now() + time; fleet.now() < end;) {
      fleet.run_for(100ms);
      const auto number = fleet.writes.size();
      fleet.write(first_host + number % writers * (hosts / writers), number % 1'000);
    }
    fleet.run_for(1ms);
  }
  // `count` keys from `first_key` on, 500 a second.
  void fill(std::size_t host, std::size_t first_key, std::size_t count) {
    for (std::size_t i = 1; i <= count; ++i) {
      fleet.write(host, first_key + i - 1);
      if (i % 50 == 0 || i == count) fleet.run_for(100ms);
    }
  }

  void converge(std::string name, core::Duration timeout, std::optional<double> bar = {}) {
    report_.course.clear();
    const auto note = [this, began = fleet.now()] {
      const auto equal = fleet.count_equal();
      if (report_.course.empty() || report_.course.back().second != equal) {
        report_.course.emplace_back(seconds_of(fleet.now() - began), equal);
      }
      return equal == fleet.count(is_any);
    };
    time(std::move(name), fleet.run_until(note, timeout), bar);
  }

  void add_links(std::optional<double> bar = {}) {
    std::size_t most = 0;
    for (std::size_t i = 0; i < fleet.size(); ++i) {
      if (fleet.host(i).is_up()) most = std::max(most, fleet.host(i).node().neighbours().size());
    }
    add("links of a node: mean", links_mean());
    add("links of a node: most", as_double(most), "", bar);
  }
  // Since the last call.
  double bytes_per_second() {
    const auto time = seconds_of(fleet.now() - std::exchange(measured_at_, fleet.now()));
    std::uint64_t bytes = 0;
    for (auto& sent : fleet.traffic) bytes += std::exchange(sent.bytes, 0);
    return as_double(bytes) / as_double(fleet.count(is_any)) / time +
           (options_.is_metered ? 0 : links_mean() * keep_alive_bytes_per_second);
  }
  // Of the writes from this number on.
  void add_spread(std::size_t first_write, bool has_bars) {
    const auto hosts = fleet.count(is_any);
    std::vector<double> delays;
    double copies = 0;
    double counted = 0;
    std::uint32_t sent = 0;
    for (const auto& write : std::span{fleet.writes}.subspan(first_write)) {
      delays.push_back(
          seconds_of((write.holders >= hosts ? write.last_at : fleet.now()) - write.at));
      sent = std::max(sent, write.sent_by_writer);
      if (write.is_first) continue;
      copies += as_double(write.received) / as_double(hosts - 1);
      ++counted;
    }
    std::ranges::sort(delays);
    const auto bar = [has_bars](double value) {
      return has_bars ? std::optional{value} : std::nullopt;
    };
    add("copies that a writer sends: most", sent, "", bar(6));
    add("copies that a node receives, from a writer's second record on", copies / counted, "",
        bar(1.05));
    add("a write is on all nodes after: median", delays[delays.size() / 2], "s");
    add("a write is on all nodes after: 99 %", delays[delays.size() * 99 / 100], "s",
        bar(options_.is_metered ? 3 : 0.5));
  }

  SceneReport end() {
    report_.broken = fleet.audit();
    report_.trace = fleet.trace.hash();
    return std::move(report_);
  }

  Fleet fleet;

 private:
  double links_mean() {
    std::size_t links = 0;
    const auto hosts = fleet.count([&](Host& host) {
      links += host.node().neighbours().size();
      return true;
    });
    return as_double(links) / as_double(hosts);
  }

  SceneOptions options_;
  SceneReport report_;
  core::Instant measured_at_{};
};

SceneReport idle(const SceneOptions& options) {
  Stage stage{options};
  stage.begin(options.hosts);
  stage.bytes_per_second();
  stage.fleet.run_for(stage.lasts(idle_period));
  stage.add("a node sends, with all headers", stage.bytes_per_second(), "bytes/s", 600);
  stage.add_links(8);
  stage.add("false suspicions", as_double(stage.fleet.false_suspicions.size()));
  stage.add("false deaths", as_double(stage.fleet.false_deaths.size()), "", 0);
  return stage.end();
}

SceneReport writes(const SceneOptions& options) {
  Stage stage{options};
  stage.begin(options.hosts);
  stage.bytes_per_second();
  stage.write_for(stage.lasts(20s), 0, options.hosts);
  stage.add("a node sends, with all headers", stage.bytes_per_second(), "bytes/s");
  const bool has_loss = options.loss_per_1000 > 0;
  stage.converge("roots are equal after the last write", 1min, has_loss ? 15 : 5);
  stage.add_spread(0, !has_loss);
  stage.add("records moved by repairs", as_double(stage.fleet.records_repaired));
  return stage.end();
}

SceneReport deaths(const SceneOptions& options) {
  Stage stage{options};
  auto& fleet = stage.fleet;
  stage.begin(options.hosts);
  std::optional<core::Duration> longest = 0s;
  const auto began = fleet.now();
  for (std::size_t host = options.hosts - 1; longest && host >= options.hosts - 5; --host) {
    fleet.lose_power(host);
    const auto known = fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 2min);
    longest = known.transform([&](core::Duration time) { return std::max(time, *longest); });
  }
  stage.time("a dead node is known to all after: longest of five", longest,
             options.is_metered ? 60 : 20);
  fleet.run_for(std::max<core::Duration>(0s, began + stage.lasts(1min) - fleet.now()));
  stage.add("observed", as_double(options.hosts) * seconds_of(fleet.now() - began) / 3600,
            "node-hours");
  stage.add("false suspicions", as_double(fleet.false_suspicions.size()));
  stage.add("false deaths", as_double(fleet.false_deaths.size()), "", 0);
  return stage.end();
}

SceneReport region(const SceneOptions& options) {
  Stage stage{options};
  auto& fleet = stage.fleet;
  stage.begin(options.hosts);
  const auto survivors = options.hosts / 2;
  stage.write_for(4s, 0, survivors);
  for (auto host = survivors; host < options.hosts; ++host) fleet.lose_power(host);
  const auto failed_at = fleet.now();
  stage.write_for(stage.lasts(10s), 0, survivors);
  stage.converge("survivors are equal after the last write", 2min);
  const auto known = fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 10min);
  stage.time("all deaths are known to all after",
             known.transform([&](auto) { return fleet.now() - failed_at; }));
  stage.add("false deaths", as_double(fleet.false_deaths.size()));
  stage.add_links();
  return stage.end();
}

SceneReport halves(const SceneOptions& options) {
  Stage stage{options};
  auto& fleet = stage.fleet;
  stage.begin(options.hosts);
  const auto half = options.hosts / 2;
  fleet.split(half);
  fleet.run_for(1min);
  stage.fill(0, 0, options.records);
  stage.fill(half, options.records, options.records);
  fleet.run_for(stage.lasts(1min));
  for (auto& sent : fleet.traffic) sent.records_sent = 0;
  fleet.split(0);
  stage.converge("roots are equal after the halves unite", 10min);
  std::uint64_t moved = 0;
  for (const auto& sent : fleet.traffic) moved += sent.records_sent;
  const auto most = std::ranges::max(fleet.traffic, {}, &Fleet::Traffic::records_sent).records_sent;
  stage.add("records moved, of those that were missing",
            100 * as_double(moved) / as_double(options.hosts * options.records), "%", 103);
  stage.add("the busiest node sends", as_double(most) / as_double(options.records), "copies", 4);
  stage.time("all know each other again after that",
             fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 10min));
  return stage.end();
}

SceneReport deletes(const SceneOptions& options) {
  Stage stage{options};
  auto& fleet = stage.fleet;
  stage.begin(options.hosts);
  constexpr std::size_t keys = 100;
  stage.fill(0, 0, keys);
  fleet.run_for(3s);
  for (std::size_t key = 0; key < keys / 2; ++key) fleet.erase(options.hosts / 2, key);
  stage.bytes_per_second();
  const auto has_purged = [](Host& host) { return brief_status(host).counters.purged == keys / 2; };
  stage.time("deletes are purged everywhere after",
             fleet.run_until([&] { return fleet.count(has_purged) == options.hosts; }, 20min),
             (options.is_metered ? 16 : 8) * 60);
  stage.add("a node sends meanwhile", stage.bytes_per_second(), "bytes/s");
  stage.converge("roots are equal after that", 1min, 5);
  fleet.run_for(stage.lasts(5min));
  stage.bytes_per_second();
  fleet.run_for(idle_period);
  stage.add("a node sends, five minutes later", stage.bytes_per_second(), "bytes/s", 600);
  return stage.end();
}

// Minutes stand for weeks: only their ratio to the max_ttl matters.
SceneReport away(const SceneOptions& options) {
  Stage stage{options};
  auto& fleet = stage.fleet;
  stage.begin(options.hosts);
  constexpr std::uint64_t max_ttl = 60;
  fleet.set_max_ttl(0, max_ttl);
  fleet.run_for(3s);
  stage.fill(0, 0, 10);
  fleet.run_for(3s);
  fleet.lose_power(options.hosts - 1);
  double kept_for = 0;
  for (const auto end = fleet.now() + stage.lasts(5min); fleet.now() < end;) {
    fleet.write(0, fleet.writes.size());
    fleet.run_for(5s);
    auto& host = fleet.host(1);
    for (const auto& one : host.everything().records) {
      const auto expiry_ms = one.record.head.expiry_ms;
      if (expiry_ms != 0)
        kept_for = std::max(kept_for, (as_double(host.wall().ms) - as_double(expiry_ms)) / 1000);
    }
  }
  stage.add("an expired value is kept for, with a max_ttl of 60 s", kept_for, "s");
  fleet.start(options.hosts - 1);
  stage.converge("roots are equal after the host returns", 2min);
  return stage.end();
}

// The cluster has purged deletes before, so that joiners are behind.
SceneReport join(const SceneOptions& options) {
  Stage stage{options};
  auto& fleet = stage.fleet;
  const auto members = std::max<std::size_t>(options.hosts / 5, 2);
  stage.begin(members);
  stage.fill(0, 0, options.records);
  fleet.erase(0, 0);
  const auto has_purged = [](Host& host) { return brief_status(host).counters.purged > 0; };
  fleet.run_until([&] { return fleet.count(has_purged) == members; }, 10min);
  const auto began = fleet.now();
  // As many as a node accepts from strangers.
  for (auto host = members; host < options.hosts; ++host) {
    fleet.invite(host);
    fleet.run_for(40ms);
  }
  const auto since_begin = [&](core::Duration) { return fleet.now() - began; };
  const auto has_all = [&](Host& host) {
    return brief_status(host).roster_members == options.hosts;
  };
  const auto all = [&](auto holds) {
    return fleet.run_until([&] { return fleet.count(holds) == options.hosts; }, 20min)
        .transform(since_begin);
  };
  stage.time("all rosters have all members after", all(has_all));
  stage.converge("roots are equal after that", 20min);
  stage.time("all are equal and current after",
             all([](Host& host) { return brief_status(host).is_current; }), 10 * 60);
  stage.time("all are ready after", all([](Host& host) { return brief_status(host).is_ready(); }),
             10 * 60);
  fleet.run_for(90s);
  stage.add_links();
  return stage.end();
}

SceneReport restart(const SceneOptions& options) {
  Stage stage{options};
  auto& fleet = stage.fleet;
  stage.begin(options.hosts);
  stage.write_for(4s, 0, options.hosts);
  fleet.run_for(30ms);  // The last writes are durable at their writers, and not yet everywhere.
  for (std::size_t host = 0; host < options.hosts; ++host) fleet.lose_power(host);
  for (std::size_t host = 0; host < options.hosts; ++host) {
    fleet.start(host);
    fleet.run_for(stage.lasts(10s) / static_cast<std::int64_t>(options.hosts));
  }
  stage.converge("roots are equal after the last start", 5min);
  stage.time("all know each other after that",
             fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 5min));
  stage.add_links();
  return stage.end();
}

SceneReport nat(const SceneOptions& given) {
  auto options = given;
  options.behind_nat_per_100 = 80;
  Stage stage{options};
  stage.begin(options.hosts);
  stage.fleet.run_for(4min);
  stage.bytes_per_second();
  stage.fleet.run_for(idle_period);
  stage.add("an idle node sends", stage.bytes_per_second(), "bytes/s");
  stage.write_for(stage.lasts(10s), 0, options.hosts);
  stage.converge("roots are equal after the last write", 1min, 5);
  stage.add_spread(0, false);
  stage.add_links();
  stage.add("false deaths", as_double(stage.fleet.false_deaths.size()), "", 0);
  return stage.end();
}

SceneOptions with_two_offices(SceneOptions options) {
  options.offices = 2;
  return options;
}

SceneReport shops(const SceneOptions& options) {
  Stage stage{with_two_offices(options)};
  auto& fleet = stage.fleet;
  stage.begin(options.hosts);
  fleet.run_for(2min);
  for (std::size_t host = 2; host < options.hosts; host += 3) fleet.lose_power(host);
  stage.time("all know which shops are off after",
             fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 5min));
  const auto running = fleet.count(is_any) - 2;
  const auto are_linked = [&] {
    std::set<core::NodeId> linked;
    for (const std::size_t office : {0U, 1U}) {
      if (!fleet.host(office).is_up()) continue;
      std::ranges::copy(fleet.host(office).node().neighbours(),
                        std::inserter(linked, linked.end()));
    }
    for (const std::size_t office : {0U, 1U}) linked.erase(fleet.host(office).id());
    return linked.size() * 100 >= running * 99;
  };
  fleet.split(2);
  fleet.run_for(stage.lasts(1h));
  fleet.split(0);
  stage.time("after the outage, 99 % of the shops are linked after",
             fleet.run_until(are_linked, 5min), 60);
  fleet.lose_power(0);
  stage.time("without the first office, 99 % are linked after", fleet.run_until(are_linked, 5min),
             60);
  fleet.write(3, 0);
  fleet.run_for(1s);
  stage.converge("a write of a shop is on all hosts after", 3min, 60);
  stage.time("all know who is alive after",
             fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 5min));
  return stage.end();
}

SceneReport offices(const SceneOptions& options) {
  Stage stage{with_two_offices(options)};
  auto& fleet = stage.fleet;
  stage.begin(options.hosts);
  fleet.run_for(3min);
  const auto of_shops = std::span{fleet.traffic}.subspan(2);
  const auto exchange = [&](const char* name) {
    std::ranges::fill(fleet.traffic, Fleet::Traffic{});
    for (std::size_t key = 0; key < 300; ++key) {
      fleet.write_large(key % 2, key, 10'000);
      fleet.run_for(50ms);
    }
    stage.converge(name, 1min, 5);
  };
  const auto most_mb = [&](auto bytes) {
    return as_double(std::ranges::max(of_shops, {}, bytes).*bytes) / 1e6;
  };
  const auto count_relays = [&] {
    return as_double(
        std::ranges::count_if(of_shops, [](auto& one) { return one.records_sent > 10; }));
  };
  exchange("the offices have written 3 MB: equal after");
  stage.add("a shop receives: most", most_mb(&Fleet::Traffic::bytes_received), "MB", 4);
  stage.add("a shop sends: most", most_mb(&Fleet::Traffic::bytes), "MB", 0.4);
  fleet.network().block(0, 1);
  fleet.run_for(15min);
  exchange("the same without a path between the offices");
  stage.add("shops that relay", count_relays(), "", 1);
  fleet.network().unblock(0, 1);
  fleet.run_for(30s);
  exchange("the same when the path is back");
  stage.add("shops that relay", count_relays(), "", 0);
  return stage.end();
}

// Gives each host a policy::Voting, which looks at its node's documents once a second, as in the
// daemon. The first seven hosts are voters. Signatures have their real size, but take no time.
class Electorate {
 public:
  explicit Electorate(Fleet& fleet) : fleet_{fleet} {
    policy::Decision first{.number = 1};
    policy::Keys keys;
    for (std::size_t host = 0; host < 7; ++host) {
      first.voters[fleet.host(host).key()] = 1;
      keys.insert(fleet.host(host).key());
    }
    const auto record = policy::signed_by(first, keys).record();
    for (std::size_t host = 0; host < fleet.size(); ++host) {
      auto& one = hosts.emplace_back(fleet.host(host).key());
      one.signature_bytes = identity::public_key_bytes + identity::signature_bytes;
      one.voting.on_welcome(one, record);
    }
  }

  void step(std::size_t host) {
    if (!fleet_.host(host).is_up()) return;
    for (const auto& one : fleet_.host(host).everything().records)
      hosts[host].records[core::decode_key(one.key).value()] = one.record.value;
    for (const auto& [key, value] : hosts[host].step(fleet_.now()))
      fleet_.write_document(host, key, value);
  }

  std::optional<core::Duration> run_until(const std::function<bool()>& holds) {
    return fleet_.run_until(
        [&] {
          for (auto host = ++quarters_ % 4; host < hosts.size(); host += 4) step(host);
          return holds();
        },
        1min);
  }

  std::vector<policy::VotingHost> hosts;

 private:
  Fleet& fleet_;
  std::size_t quarters_ = 0;
};

SceneReport decision(const SceneOptions& options) {
  Stage stage{options};
  auto& fleet = stage.fleet;
  stage.begin(options.hosts);
  Electorate electorate{fleet};
  for (std::size_t host = 2; host < options.hosts; host += 3) fleet.lose_power(host);
  stage.time("all know which hosts are off after",
             fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 10min));
  auto& proposer = electorate.hosts[0];
  policy::Decision draft = *proposer.voting.followed();
  draft.documents["spec/EDGE/1"].text = core::Bytes(2'000, 's');
  const auto hash = proposer.voting.propose(proposer, draft, false).value().hash;
  electorate.step(0);
  for (const std::size_t host : {1U, 3U}) {
    auto& voter = electorate.hosts[host];
    electorate.run_until([&] { return voter.voting.approve(voter, hash).has_value(); });
    electorate.step(host);
  }
  const auto lags = [&](Host& host) {
    return electorate.hosts[host.index()].followed_hash() != hash;
  };
  stage.time("all that are on follow, after the last approval",
             electorate.run_until([&] { return fleet.count(lags) == 0; }), 5);
  stage.converge("roots are equal after that", 1min);
  return stage.end();
}

constexpr Scene all_scenes[] = {
    {"idle", "nothing happens", idle},
    {"writes", "20 hosts write, together 10 records a second", writes},
    {"deaths", "five hosts lose power, one after another", deaths},
    {"region", "half of the hosts lose power at once, while others write", region},
    {"halves", "the cluster is cut in two, both sides write, and unite again", halves},
    {"deletes", "keys are deleted, and purged", deletes},
    {"away", "sessions expire while one host is away", away},
    {"join", "four of five hosts join with invitations of one member", join},
    {"restart", "all hosts lose power, and start again", restart},
    {"nat", "four of five hosts cannot be dialled", nat},
    {"shops", "two offices; a third of the shops is off; an outage; one office dies", shops},
    {"offices", "two offices write, with and without a path between them", offices},
    {"decision", "three persons approve; a third of the hosts and two of seven voters are off",
     decision},
};

}

std::span<const Scene> scenes() { return all_scenes; }

const Scene* scene_called(std::string_view name) {
  const auto* found = std::ranges::find(all_scenes, name, &Scene::name);
  return found == std::end(all_scenes) ? nullptr : found;
}

bool SceneReport::has_passed() const {
  return broken.empty() && std::ranges::all_of(measurements, &Measurement::is_met);
}

std::string SceneReport::text() const {
  std::string text;
  for (const auto& measurement : measurements) {
    const auto& [name, value, unit, bar] = measurement;
    text += std::format("  {:<62} {:>8} {:<10}", name,
                        value ? std::format("{:.5g}", std::round(*value * 1000) / 1000) : "never",
                        unit);
    if (bar) text += std::format(" at most {}", *bar);
    text.erase(text.find_last_not_of(' ') + 1);
    text += measurement.is_met() ? "\n" : "  MISSED\n";
  }
  constexpr std::size_t points_max = 8;
  if (!course.empty()) text += "  hosts with equal roots:";
  for (std::size_t i = 0; i < course.size(); ++i) {
    if (i % (course.size() / points_max + 1) != 0 && i + 1 < course.size()) continue;
    text += std::format("  {:.1f} s {}", course[i].first, course[i].second);
  }
  if (!course.empty()) text += '\n';
  for (const auto& promise : std::span{broken}.first(std::min(broken.size(), points_max))) {
    text += "  VIOLATED: " + promise + '\n';
  }
  return text + std::format("  trace {:016x}\n", trace);
}

}
