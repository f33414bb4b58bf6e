#include "model/search.h"

#include <algorithm>
#include <cstring>
#include <format>
#include <span>
#include <unordered_set>
#include <utility>

#include "core/prng.h"

namespace starling::model {
namespace {

using Kind = Action::Kind;

std::uint64_t hash_of(const std::string& code) {
  std::uint64_t hash = 0x9E3779B97F4A7C15;
  std::size_t i = 0;
  for (; i + 8 <= code.size(); i += 8) {
    std::uint64_t word = 0;
    std::memcpy(&word, code.data() + i, 8);
    hash = core::mix(hash ^ word);
  }
  std::uint64_t rest = 0;
  std::memcpy(&rest, code.data() + i, code.size() - i);
  return core::mix(hash ^ rest ^ code.size());
}

Cluster begin(const Bounds& bounds) {
  Cluster cluster{bounds.hosts, bounds.members};
  for (const auto action : bounds.before) cluster.apply(action);
  cluster.open_window(bounds.window);
  return cluster;
}

// Operators do not contradict each other. A forgotten host gives no orders, and a host is forgotten
// only by one that knows about all members that it has forgotten itself. Sites that forget each
// other have a play of their own.
bool may_be_forgotten(const Cluster& cluster, const Host& host, int id) {
  if (id == host.id || !host.membership_history().contains({static_cast<std::uint64_t>(id)}))
    return false;
  if (!host.belongs_to_cluster) return false;
  const auto forgot_us = [&](const Host& other) {
    return other.membership_history().is_forgotten({host.id});
  };
  if (std::ranges::any_of(cluster.hosts(), forgot_us)) return false;
  const auto found = std::ranges::find(cluster.hosts(), id, &Host::id);
  if (found == cluster.hosts().end()) return true;
  return std::ranges::all_of(
      found->membership_history().intervals(), [&](const stability::MembershipInterval& interval) {
        return interval.is_member() || host.membership_history().is_forgotten(interval.id);
      });
}

void step(Cluster& cluster, Action action, bool is_durable) {
  const auto& host = cluster.hosts()[action.a];
  const bool is_removal = action.kind == Kind::forget || action.kind == Kind::remove;
  if (is_removal && !may_be_forgotten(cluster, host, action.b)) return;
  cluster.apply(action);
  if (!is_durable) return;
  for (std::size_t i = 0; i < cluster.hosts().size(); ++i) {
    cluster.apply({Kind::sync, static_cast<std::uint8_t>(i)});
  }
}

// A broken promise may become visible only after all hosts have talked. That is tried on a copy.
std::string look(Cluster& cluster, bool is_end) {
  cluster.compare_current();
  if (cluster.broken() == nullptr && is_end) {
    for (const bool forgets_first : {true, false}) {
      Cluster later = cluster;
      later.heal(forgets_first);
      if (later.broken() != nullptr) return later.broken();
    }
  }
  return cluster.broken() == nullptr ? "" : cluster.broken();
}

}

std::vector<Action> enabled(const Cluster& cluster, const Bounds& bounds) {
  std::vector<Action> actions;
  const auto add = [&](Kind kind, std::size_t a = 0, std::size_t b = 0) {
    actions.push_back({kind, static_cast<std::uint8_t>(a), static_cast<std::uint8_t>(b)});
  };
  const auto& hosts = cluster.hosts();
  const int last = bounds.cuts * timestamps_per_cut;
  const auto removal = bounds.removes_absent ? Kind::remove : Kind::forget;
  int newest_clock = 0;
  for (std::size_t a = 0; a < hosts.size(); ++a) {
    const auto& host = hosts[a];
    newest_clock = std::max(newest_clock, host.clock % far_ahead);
    if (host.clock % far_ahead < last) {
      if (cluster.used(Kind::write) < bounds.writes) add(Kind::write, a);
      if (cluster.used(Kind::erase) < bounds.erasures) add(Kind::erase, a);
      if (cluster.used(Kind::expire) + cluster.used(Kind::persist) < bounds.amendments) {
        add(Kind::expire, a);
        add(Kind::persist, a);
      }
      if (bounds.is_fine) add(Kind::tick, a);
    }
    if (!bounds.is_durable && host.held != host.durable) add(Kind::sync, a);
    if (cluster.used(Kind::write_ahead) < bounds.clocks_ahead) add(Kind::write_ahead, a);
    if (host.is_wrong) add(Kind::set_right, a);
    if (cluster.used(Kind::ahead_together) + cluster.used(Kind::write_ahead) > 0)
      add(Kind::listen, a);
    if (cluster.used(Kind::ahead_together) < bounds.together) add(Kind::ahead_together, 0, a);
    if (cluster.used(Kind::power_loss) < bounds.power_losses) {
      for (const bool resumes : {false, true}) add(Kind::power_loss, a, resumes);
    }
    if (cluster.used(Kind::rest) < bounds.rests) add(Kind::rest, a);
    if (cluster.used(Kind::notice_loss) < bounds.losses && host.held != 0)
      add(Kind::notice_loss, a);
    if (bounds.is_fine && host.stability.next_horizon() > host.stability.horizon()) {
      add(Kind::move_horizon, a);
    }
    add(Kind::purge, a);
    for (std::size_t version = 0; version < cluster.versions().size(); ++version) {
      const bool is_own = cluster.versions()[version].origin == host.id;
      if (!is_in(host.held, static_cast<int>(version)) && !is_own) add(Kind::rumour, a, version);
    }
    if (cluster.used(Kind::forget) < bounds.forgets) {
      for (int id = 1; id < 16; ++id) {
        if (may_be_forgotten(cluster, host, id)) add(removal, a, static_cast<std::size_t>(id));
      }
    }
    if (bounds.restores > 0) {
      if (!cluster.backup().exists) add(Kind::copy, a);
      const bool may = cluster.used(Kind::restore) < bounds.restores;
      if (may && cluster.backup().exists && cluster.backup().host == a) add(Kind::restore, a);
    }
    if (cluster.used(Kind::wipe) < bounds.wipes) add(Kind::wipe, a);
    if (cluster.messages() < bounds.messages) {
      if (bounds.is_fine) add(Kind::keep_heartbeat, a);
      add(Kind::keep_standing, a);
    }
    if (host.is_cut_off) add(Kind::come_back, a);
    const bool has_twin = std::ranges::count(hosts, host.id, &Host::id) > 1;
    if (has_twin && !host.is_cut_off && cluster.used(Kind::split) == 0) add(Kind::find_copy, a);
    for (std::size_t b = 0; b < hosts.size(); ++b) {
      if (a == b) continue;
      if (host.belongs_to_cluster && !hosts[b].belongs_to_cluster &&
          cluster.used(Kind::split) == 0) {
        add(Kind::let_in, a, b);
        if (cluster.used(Kind::clone) < bounds.clones) add(Kind::clone, a, b);
        if (cluster.used(Kind::clone_checked) < bounds.checked_clones)
          add(Kind::clone_checked, a, b);
      }
      if (a < b && bounds.is_fine) add(Kind::meet, a, b);
      if (a < b && bounds.is_coarse) add(Kind::repair, a, b);
      if (bounds.removes_absent && !host.stability.is_current()) add(Kind::purge_early, a, b);
      if (!bounds.is_fine) continue;
      add(Kind::heartbeat, a, b);
      add(Kind::give, a, b);
      if (!host.stability.is_current()) add(Kind::offer, a, b);
      if (cluster.messages() < bounds.messages) {
        add(Kind::keep_record, a, b);
        if (!host.stability.is_current()) add(Kind::keep_left, a, b);
      }
    }
    for (int i = 0; i < cluster.messages(); ++i) add(Kind::deliver, static_cast<std::size_t>(i), a);
  }
  if (cluster.used(Kind::ahead_together) < bounds.together) add(Kind::ahead_together, 0, hosts_max);
  if (bounds.is_coarse) {
    if (newest_clock < last) add(Kind::tick_all);
    add(Kind::talk);
  }
  return actions;
}

Outcome search_all(const Bounds& bounds, int depth_max, std::uint64_t states_max) {
  struct Step {
    std::uint32_t parent;
    Action action;
  };
  Outcome outcome;
  std::vector<Step> steps;
  std::unordered_set<std::uint64_t> visited;
  std::vector<std::pair<std::string, std::uint32_t>> layer;
  std::vector<std::pair<std::string, std::uint32_t>> next_layer;

  const auto way_to = [&](std::uint32_t index) {
    std::vector<Action> way;
    for (; index != 0; index = steps[index].parent) way.push_back(steps[index].action);
    std::ranges::reverse(way);
    return way;
  };
  const auto root = begin(bounds);
  steps.push_back({0, {}});
  layer.emplace_back(root.code(), 0);
  visited.insert(hash_of(layer.front().first));
  for (int depth = 1; depth <= depth_max && !layer.empty(); ++depth) {
    next_layer.clear();
    for (const auto& [code, index] : layer) {
      const auto from = Cluster::from_code(code);
      for (const auto action : enabled(from, bounds)) {
        Cluster to = from;
        step(to, action, bounds.is_durable);
        ++outcome.steps;
        auto to_code = to.code();
        const bool is_new = visited.insert(hash_of(to_code)).second;
        if (!is_new && to.broken() == nullptr) continue;
        steps.push_back({index, action});
        const auto to_index = static_cast<std::uint32_t>(steps.size() - 1);
        // Neighbouring states lead to similar ends, so only some of them are checked to the end.
        outcome.broken = look(to, (steps.size() & 7) == 0 || depth == depth_max);
        if (!outcome.broken.empty()) {
          outcome.way = way_to(to_index);
          outcome.states = visited.size();
          return outcome;
        }
        next_layer.emplace_back(std::move(to_code), to_index);
        if (visited.size() >= states_max) {
          outcome.states = visited.size();
          return outcome;
        }
      }
    }
    outcome.depth = depth;
    std::swap(layer, next_layer);
  }
  outcome.states = visited.size();
  return outcome;
}

Outcome walk(const Bounds& bounds, std::uint64_t seed, int steps) {
  core::Prng random{seed};
  Outcome outcome;
  auto cluster = begin(bounds);
  // Each walk prefers other actions; otherwise all walks would be alike.
  std::array<std::uint64_t, action_kinds> weights{};
  // A play can only begin with `split` (Bounds::before).
  for (auto& weight : std::span{weights}.first(static_cast<std::size_t>(Action::Kind::split))) {
    weight = random.chance(1, 4) ? 0 : 1 + random.below(8);
  }
  if (bounds.rests > 0) weights[static_cast<std::size_t>(Kind::rest)] = 1 + random.below(8);
  if (bounds.removes_absent) {
    for (const auto kind : {Kind::remove, Kind::purge_early})
      weights[static_cast<std::size_t>(kind)] = 1 + random.below(8);
  }
  for (int i = 0; i < steps; ++i) {
    const auto actions = enabled(cluster, bounds);
    std::uint64_t sum = 0;
    for (const auto action : actions) sum += weights[static_cast<std::size_t>(action.kind)];
    if (sum == 0) break;
    auto drawn = random.below(sum);
    for (const auto action : actions) {
      const auto weight = weights[static_cast<std::size_t>(action.kind)];
      if (drawn >= weight) {
        drawn -= weight;
        continue;
      }
      step(cluster, action, bounds.is_durable);
      outcome.way.push_back(action);
      break;
    }
    if (bounds.inherits && random.chance(1, 2))
      step(cluster, outcome.way.emplace_back(Action::Kind::inherit), bounds.is_durable);
    ++outcome.steps;
    outcome.broken = look(cluster, i + 1 == steps);
    if (!outcome.broken.empty()) return outcome;
  }
  return outcome;
}

std::string replay(const Bounds& bounds, const std::vector<Action>& way) {
  auto cluster = begin(bounds);
  for (const auto action : way) {
    step(cluster, action, bounds.is_durable);
    if (auto broken = look(cluster, false); !broken.empty()) return broken;
  }
  return look(cluster, true);
}

std::vector<Action> shorten(const Bounds& bounds, std::vector<Action> way) {
  for (bool is_shorter = true; is_shorter;) {
    is_shorter = false;
    for (std::size_t i = way.size(); i-- > 0;) {
      auto fewer = way;
      fewer.erase(fewer.begin() + static_cast<std::ptrdiff_t>(i));
      if (replay(bounds, fewer).empty()) continue;
      way = std::move(fewer);
      is_shorter = true;
    }
  }
  return way;
}

std::string tell(const Bounds& bounds, const std::vector<Action>& way) {
  auto cluster = begin(bounds);
  std::string text = cluster.show();
  for (const auto action : way) {
    step(cluster, action, bounds.is_durable);
    text += cluster.show(action) + "\n" + cluster.show();
  }
  const auto broken = look(cluster, true);
  for (const bool forgets_first : {true, false}) {
    auto later = cluster;
    if (later.broken() == nullptr) later.heal(forgets_first);
    text += "in the end\n" + later.show();
    if (later.broken() != nullptr) break;
  }
  return text + "=> " + (broken.empty() ? "all promises kept" : broken) + "\n";
}

}
