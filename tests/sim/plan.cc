#include "sim/plan.h"

#include <algorithm>
#include <bit>
#include <chrono>
#include <format>
#include <utility>

#include "core/prng.h"
#include "node/limits.h"
#include "transport/limits.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

// Each write reaches each host, so the work of a run grows with the square of the hosts. The
// clients of a large cluster together make as many calls as those of so many hosts: some 50 a
// second.
constexpr std::int64_t busy_hosts = 6;
// The clock of a running host is set ahead by at most this. Only a wrong time server, which is an
// accident, moves it further.
constexpr std::int64_t ordinary_lead_ms_max = 300'000;
constexpr std::int64_t far_ahead_ms = 3'600'000;
constexpr std::int64_t day_ms = 86'400'000;

// In a short plan, `high` can lie below `low`. It then wins.
core::Duration between(core::Prng& prng, core::Duration low, core::Duration high) {
  low = std::min(low, high);
  return low + core::Duration{static_cast<std::int64_t>(
                   prng.below(static_cast<std::uint64_t>((high - low).count()) + 1))};
}

std::int64_t whole_seconds_of(core::Duration duration) {
  return std::chrono::duration_cast<std::chrono::seconds>(duration).count();
}
double ms_of(core::Duration duration) {
  return std::chrono::duration<double, std::milli>(duration).count();
}

// Zero is drawn often: faults that always occur together can hide each other.
std::uint64_t often_zero(core::Prng& prng, std::uint64_t max) {
  return prng.chance(1, 3) ? 0 : prng.below(max + 1);
}

// A large cluster puts changes of its roster in force together, in rounds of five seconds.
core::Duration longer_joining(std::size_t hosts) { return 5s * std::bit_width(hosts / 16); }

// The chance of n hosts is proportional to 1/n. Otherwise large clusters would take all the time.
std::size_t draw_hosts(const PlanOptions& options) {
  auto prng = core::Prng{options.seed}.fork("hosts");
  for (;;) {
    const auto hosts = options.hosts_min + prng.below(options.hosts_max - options.hosts_min + 1);
    if (prng.chance(options.hosts_min, hosts)) return hosts;
  }
}

Knobs calm_knobs(core::Prng& prng) {
  Knobs knobs;
  knobs.delay_min = between(prng, 200us, 20ms);
  knobs.delay_spread = between(prng, 0us, 30ms);
  knobs.link_queue_bytes_max = transport::limits::link_queue_bytes_max;
  knobs.misses_per_1000 = often_zero(prng, 200);
  knobs.work_spread = between(prng, 1ms, 8ms);
  knobs.skew_ms = static_cast<std::int64_t>(often_zero(prng, 100));
  knobs.think_time = between(prng, 50ms, 400ms);
  knobs.clients_per_host = 1 + prng.below(3);
  knobs.keys = 5 + prng.below(300);
  knobs.erases_per_100 = 5 + prng.below(35);
  knobs.expiring_per_100 = often_zero(prng, 60);
  knobs.horizon_step_seconds = prng.chance(1, 8) ? 30 : 1 + prng.below(8);
  return knobs;
}

HistoryKnobs history_knobs(core::Prng prng, std::size_t hosts) {
  HistoryKnobs knobs{.is_on = true};
  if (prng.chance(1, 6)) knobs.host_without = prng.below(hosts);
  if (prng.chance(1, 4)) knobs.busy_rows = 10 + prng.below(100);
  if (prng.chance(1, 5)) knobs.bytes_max = std::uint64_t{64} * 1024 << prng.below(4);
  if (prng.chance(1, 2)) knobs.points = 1 + prng.below(3);
  // The clocks of Host begin 6,400 s before midnight.
  if (prng.chance(1, 2)) knobs.later_ms = (prng.chance(1, 2) ? 6'400'000 : 2'800'000) - 15'000;
  return knobs;
}

Knobs wild_knobs(core::Prng& prng) {
  auto knobs = calm_knobs(prng);
  knobs.loss_per_1000 = often_zero(prng, 300);
  knobs.duplicates_per_1000 = often_zero(prng, 200);
  knobs.late_per_1000 = often_zero(prng, 50);
  knobs.delay_min = between(prng, 200us, prng.chance(1, 4) ? 150ms : 5ms);
  knobs.delay_spread = between(prng, 0us, prng.chance(1, 4) ? 300ms : 20ms);
  if (prng.chance(1, 4)) knobs.link_queue_bytes_max = 16 * 1024 + prng.below(64 * 1024);
  knobs.misses_per_1000 = often_zero(prng, 900);
  knobs.refusals_per_1000 = often_zero(prng, 1'000);
  knobs.work_spread = between(prng, 1ms, prng.chance(1, 4) ? 200ms : 10ms);
  knobs.skew_ms = static_cast<std::int64_t>(often_zero(prng, 240));
  return knobs;
}

std::vector<std::size_t> some_hosts(core::Prng& prng, std::size_t hosts, std::size_t count) {
  std::vector<std::size_t> all(hosts);
  for (std::size_t i = 0; i < hosts; ++i) all[i] = i;
  for (auto i = hosts; i > 1; --i) std::swap(all[i - 1], all[prng.below(i)]);
  all.resize(count);
  return all;
}

std::size_t hosts_of(FaultKind kind, std::size_t hosts) {
  if (kind == FaultKind::halves) return hosts / 2;
  if (kind == FaultKind::one_way || kind == FaultKind::stuck_link) return 2;
  if (kind == FaultKind::blackout) return hosts;
  return 1;
}

Fault make_fault(core::Prng& prng, const Plan& plan) {
  constexpr auto kinds = static_cast<std::uint64_t>(FaultKind::rot) + 1;
  Fault fault;
  do {
    fault.kind = static_cast<FaultKind>(prng.below(kinds));
  } while (is_act(fault.kind) || is_attack(fault.kind));
  // Faults usually begin after the hosts have joined, and sometimes during that.
  const auto earliest = prng.chance(1, 8) ? 0s : 4s;
  fault.from = between(prng, earliest, plan.fault_period - 2s);
  const auto longest = fault.kind == FaultKind::pause ? core::Duration{8s} : core::Duration{25s};
  fault.lasts = std::min(between(prng, 200ms, longest), plan.fault_period - fault.from);
  if (fault.kind == FaultKind::away) {
    fault.from = std::min(between(prng, 3s, 8s), plan.fault_period - 2s);
    fault.lasts = std::max<core::Duration>(
        between(prng, plan.fault_period / 2, plan.fault_period) - fault.from, 200ms);
  }
  if (fault.kind == FaultKind::stuck_link) {
    fault.lasts = between(prng, 2s, plan.fault_period - fault.from);
  }
  fault.hosts = some_hosts(prng, plan.hosts, hosts_of(fault.kind, plan.hosts));
  if (fault.kind == FaultKind::clock_step) {
    // Within the clock offset that peers accept, or far beyond it.
    const auto size = prng.chance(1, 2) ? prng.below(240) : prng.below(8'000);
    fault.step_ms = static_cast<std::int64_t>(size) * (prng.chance(1, 2) ? 1 : -1);
  }
  const bool is_crash = fault.kind == FaultKind::kill || fault.kind == FaultKind::power_loss ||
                        fault.kind == FaultKind::blackout;
  if (is_crash && prng.chance(1, 3)) {
    fault.lasts = std::min<core::Duration>(fault.lasts, 500ms);
    fault.step_ms = -static_cast<std::int64_t>(prng.below(prng.chance(1, 2) ? 700 : 5'000));
  }
  // Not drawn, so that the other draws stay.
  fault.moves = (is_crash || fault.kind == FaultKind::away) && fault.lasts.count() % 3 == 0;
  return fault;
}

Fault make_act(core::Prng& prng, Plan& plan) {
  constexpr auto first = static_cast<std::uint64_t>(FaultKind::forget);
  constexpr auto last = static_cast<std::uint64_t>(FaultKind::join);
  Fault act;
  act.kind = static_cast<FaultKind>(first + prng.below(last - first + 1));
  act.from = between(prng, 4s, plan.fault_period / 2);
  act.lasts = between(prng, 4s, plan.fault_period * 9 / 10 - act.from);
  act.hosts = some_hosts(prng, plan.hosts, 1);
  if (act.kind == FaultKind::join) act.hosts = {plan.hosts + plan.spares++};
  if (act.kind == FaultKind::clone) act.hosts.push_back(plan.hosts + plan.spares++);
  return act;
}

// An hour, which no host waits for. Without other faults, one host may be right all the time. With
// them it could be the only one that another host reaches, which would then set its records aside.
Fault make_clocks_ahead(core::Prng& prng, const Plan& plan) {
  Fault fault;
  fault.kind = FaultKind::clocks_ahead;
  fault.from = between(prng, 6s, plan.fault_period / 2);
  fault.lasts = between(prng, 2s, plan.fault_period * 9 / 10 - fault.from);
  const bool are_all = plan.hosts < 4 || !plan.faults.empty();
  fault.hosts = some_hosts(prng, plan.hosts, are_all ? plan.hosts : plan.hosts - 1);
  fault.step_ms = far_ahead_ms;
  return fault;
}

// After all acts, which add spares.
Fault make_attack(core::Prng& prng, Plan& plan) {
  constexpr auto first = static_cast<std::uint64_t>(FaultKind::stranger);
  constexpr auto last = static_cast<std::uint64_t>(FaultKind::thief);
  Fault attack;
  attack.kind = plan.is_calm ? FaultKind::stranger
                             : static_cast<FaultKind>(first + prng.below(last - first + 1));
  attack.from = between(prng, 4s, plan.fault_period / 2);
  attack.lasts = between(prng, 4s, plan.fault_period * 9 / 10 - attack.from);
  attack.hosts = some_hosts(prng, plan.hosts, 1);
  if (attack.kind == FaultKind::expel) {
    const auto size = static_cast<std::int64_t>(often_zero(prng, 8'000));
    attack.step_ms = prng.chance(1, 2) ? size : -size;
  }
  if (attack.kind == FaultKind::thief) {
    attack.hosts.push_back(plan.hosts + plan.spares + plan.thieves++);
  }
  return attack;
}

void add_mixed_faults(core::Prng& prng, Plan& plan) {
  const auto faults = plan.is_calm ? 0 : prng.below(10);
  for (std::uint64_t i = 0; i < faults; ++i) plan.faults.push_back(make_fault(prng, plan));
  if (!plan.is_calm && prng.chance(1, 8)) {
    // The clocks are right otherwise.
    std::erase_if(plan.faults, [](const Fault& fault) { return fault.step_ms != 0; });
    if (prng.chance(1, 3)) plan.faults.clear();
    plan.faults.push_back(make_clocks_ahead(prng, plan));
  } else {
    const auto acts = plan.is_calm || prng.chance(1, 2) ? 0 : 1 + prng.below(3);
    for (std::uint64_t i = 0; i < acts; ++i) plan.faults.push_back(make_act(prng, plan));
    if (prng.chance(1, 3)) plan.faults.push_back(make_attack(prng, plan));
  }
}

// ---- profiles -----------------------------------------------------------------------------------

// Each of these is one accident.
constexpr FaultKind single_accidents[] = {
    FaultKind::wipe,  FaultKind::restore,      FaultKind::put_back, FaultKind::clone,
    FaultKind::rot,   FaultKind::clocks_ahead, FaultKind::forget,   FaultKind::join_with_data,
    FaultKind::expel, FaultKind::thief};

bool strikes_at_end(FaultKind kind) {
  return kind == FaultKind::put_back || kind == FaultKind::restore ||
         kind == FaultKind::join_with_data;
}

// Recovery from these begins as soon as the host reaches a member. The others last for their time.
bool is_resolved_on_contact(FaultKind kind) {
  return strikes_at_end(kind) || kind == FaultKind::clone || kind == FaultKind::rot;
}

std::size_t add_spare(Plan& plan) { return plan.hosts + plan.spares++; }

// A night, a weekend, or a holiday of up to four weeks.
core::Duration draw_absence(core::Prng& prng) {
  if (prng.chance(2, 3)) return between(prng, 8h, 14h);
  return prng.chance(1, 2) ? between(prng, 36h, 62h) : between(prng, 7 * 24h, 28 * 24h);
}

// A host without a real-time clock boots with the date of its shutdown, of its image, or in 1970.
// Often its router needs longer to boot, and NTP answers later still.
void add_old_date(core::Prng& prng, std::size_t host, const Fault& night, core::Duration longest,
                  Plan& plan) {
  const std::int64_t lags_ms[] = {night.skips / 1ms, night.skips / 1ms,
                                  between(prng, 30 * 24h, 365 * 24h) / 1ms, wall_begin_ms};
  const auto boot = night.ends_at() - 1ms;
  const auto until_ntp = between(prng, 1s, longest);
  if (prng.chance(2, 3))
    plan.faults.push_back({FaultKind::isolation, boot, between(prng, 1s, until_ntp), {host}});
  plan.faults.push_back(
      {FaultKind::wrong_date, boot, until_ntp, {host}, -lags_ms[prng.below(std::size(lags_ms))]});
}

// Divides the run into two to five days.
void add_nights(core::Prng& prng, Plan& plan) {
  const auto nights_max = std::clamp<std::uint64_t>(plan.fault_period / 10s, 1, 4);
  const auto nights = static_cast<std::int64_t>(1 + prng.below(nights_max));
  const auto day = plan.fault_period / (nights + 1);
  for (std::int64_t i = 1; i <= nights; ++i) {
    const auto count = prng.chance(1, 2) ? plan.hosts : 1 + prng.below(plan.hosts);
    const Fault night{.kind = FaultKind::night,
                      .from = day * i,
                      .lasts = between(prng, 1s, day / 4),
                      .hosts = some_hosts(prng, plan.hosts, count),
                      .skips = draw_absence(prng)};
    plan.faults.push_back(night);
    if (prng.chance(1, 3))
      plan.faults.push_back({FaultKind::idle, night.from - day * 2 / 3, day * 2 / 3,
                             some_hosts(prng, plan.hosts, plan.hosts)});
    for (const auto host : night.hosts) {
      if (prng.chance(1, 3)) add_old_date(prng, host, night, day * 3 / 4, plan);
    }
  }
}

// The hardware clock of a host holds local time, or is up to a day fast. The two tills of a shop
// often share that error, and reach each other before they reach anything else.
void add_boot_ahead(core::Prng prng, Plan& plan) {
  if (!prng.chance(1, 3)) return;
  const std::int64_t errors_ms[] = {between(prng, 10s, 10min) / 1ms, far_ahead_ms, 2 * far_ahead_ms,
                                    between(prng, 1h, 24h) / 1ms};
  const auto error_ms = errors_ms[prng.below(std::size(errors_ms))];
  const auto hosts = some_hosts(prng, plan.hosts, plan.hosts > 2 && prng.chance(1, 2) ? 2 : 1);
  const auto boot = between(prng, 6s, plan.fault_period / 2);
  const auto until_ntp = between(prng, 1s, plan.fault_period * 9 / 10 - boot);
  if (prng.chance(1, 2))
    plan.faults.push_back({FaultKind::halves, boot, between(prng, 1s, until_ntp), hosts});
  for (const auto host : hosts)
    plan.faults.push_back({FaultKind::wrong_date, boot, until_ntp, {host}, error_ms});
}

void add_ordinary_faults(core::Prng& prng, Plan& plan) {
  const auto add = [&](FaultKind kind, std::size_t host) -> Fault& {
    const auto from = between(prng, 4s, plan.fault_period / 2);
    const auto lasts = between(prng, 4s, plan.fault_period * 9 / 10 - from);
    return plan.faults.emplace_back(Fault{kind, from, lasts, {host}});
  };
  if (prng.chance(1, 8)) add(FaultKind::stranger, 0);
  if (plan.is_calm) return;
  for (const auto count = plan.faults.size() + prng.below(10); plan.faults.size() < count;) {
    const auto fault = make_fault(prng, plan);
    if (!fault.is_accident()) plan.faults.push_back(fault);
  }
  if (prng.chance(1, 4)) add(FaultKind::join, add_spare(plan));
  if (prng.chance(1, 8)) add(FaultKind::leave, add_spare(plan));
  if (prng.chance(1, 12)) {
    auto& behind = add(FaultKind::clock_step, prng.below(plan.hosts));
    behind.step_ms = -(std::int64_t{60'000} << prng.below(20));  // From a minute to a year.
  }
  if (prng.chance(1, 6)) {
    auto& ahead = add(FaultKind::clocks_ahead, prng.below(plan.hosts));
    ahead.step_ms = ordinary_lead_ms_max >> prng.below(7);
  }
  if (prng.chance(1, 5)) {
    auto& suspend = add(FaultKind::suspend, prng.below(plan.hosts));
    if (prng.chance(1, 2)) suspend.skips = between(prng, 1min, 14h);
  }
  if (prng.chance(1, 6)) {
    auto& drift = add(FaultKind::drift, prng.below(plan.hosts));
    drift.drift_ppm = prng.chance(1, 2) ? 50 : -50;
  }
  if (prng.chance(1, 2)) add_nights(prng, plan);
  add_boot_ahead(prng.fork("boots ahead"), plan);
}

FaultKind draw_accident(core::Prng& prng) {
  return single_accidents[prng.below(std::size(single_accidents))];
}

// Returns a copy of the accident. A thief gets its host later, when all spares are known.
Fault add_accident(core::Prng& prng, FaultKind kind, core::Duration strikes_at, Plan& plan) {
  Fault accident{kind, strikes_at, {}, some_hosts(prng, plan.hosts, 1)};
  if (strikes_at_end(kind)) {
    accident.from = between(prng, 4s, strikes_at * 3 / 4);
    accident.lasts = strikes_at - accident.from;
  } else {
    accident.lasts = between(prng, 4s, plan.fault_period - strikes_at);
  }
  switch (kind) {
    case FaultKind::clone:
      accident.hosts.push_back(add_spare(plan));
      break;
    case FaultKind::join_with_data:
      accident.hosts = {add_spare(plan)};
      break;
    case FaultKind::clocks_ahead:  // One clock, or the time server of all hosts.
      if (prng.chance(1, 2)) accident.hosts = some_hosts(prng, plan.hosts, plan.hosts);
      // A single host cannot wait that out.
      accident.step_ms = accident.hosts.size() == 1 ? 3 * day_ms : far_ahead_ms;
      break;
    case FaultKind::expel:
      accident.step_ms = static_cast<std::int64_t>(often_zero(prng, 8'000));
      if (prng.chance(1, 2)) accident.step_ms *= -1;
      break;
    case FaultKind::mutual_forget:
      accident.hosts = some_hosts(prng, plan.hosts, plan.hosts / 2);
      break;
    case FaultKind::copied_image:
      accident.hosts = {add_spare(plan), add_spare(plan)};
      break;
    default:
      break;
  }
  return plan.faults.emplace_back(accident);
}

// One or two further accidents strike while the first one cannot be resolved.
void add_overlapping_accidents(core::Prng& prng, Plan& plan) {
  auto kind = draw_accident(prng);
  // An isolated host cannot join, so a join is never the first accident. Two sites take its place.
  if (kind == FaultKind::join_with_data)
    kind = prng.chance(1, 2) ? FaultKind::mutual_forget : FaultKind::copied_image;
  const auto start = between(prng, 6s, plan.fault_period / 2);
  auto unresolved = add_accident(prng, kind, start, plan);
  if (is_resolved_on_contact(kind)) {
    const auto lasts = between(prng, 4s, plan.fault_period - start);
    unresolved = Fault{FaultKind::isolation, start - 1ms, lasts, {unresolved.hosts.back()}};
    plan.faults.push_back(unresolved);
  }
  for (auto further = 1 + prng.below(2); further > 0; --further) {
    const auto at = between(prng, start + 1ms, unresolved.ends_at() - 1s);
    add_accident(prng, draw_accident(prng), at, plan);
  }
}

void add_profile_faults(core::Prng prng, Plan& plan) {
  add_ordinary_faults(prng, plan);
  if (plan.profile == Profile::accident) {
    const auto at = between(prng, 6s, plan.fault_period * 3 / 4);
    add_accident(prng, draw_accident(prng), at, plan);
  }
  if (plan.profile == Profile::overlapping) add_overlapping_accidents(prng, plan);
  for (auto& fault : plan.faults) {
    if (fault.kind == FaultKind::thief)
      fault.hosts.push_back(plan.hosts + plan.spares + plan.thieves++);
  }
}

// It takes a member that expels, and another one that does not hear of it.
void add_forgery(core::Prng prng, Plan& plan) {
  const auto fault = std::ranges::find(plan.faults, FaultKind::expel, &Fault::kind);
  if (fault == plan.faults.end() || plan.hosts < 3 || prng.chance(1, 8)) return;
  const auto deceived = (fault->hosts.front() + 1 + prng.below(plan.hosts - 1)) % plan.hosts;
  // Otherwise the forger races against the news of its expulsion.
  const bool is_cut_off = prng.chance(7, 8);
  fault->forgery = {.deceived = deceived,
                    .cut_off_for = is_cut_off ? between(prng, 3s, fault->lasts) : 0s,
                    .accomplice = plan.hosts + plan.spares + plan.thieves++,
                    .voucher = static_cast<Forgery::Voucher>(prng.below(3)),
                    .feint = static_cast<Forgery::Feint>(prng.below(3)),
                    .new_ids = prng.below(4),
                    .adds_token = prng.chance(1, 2),
                    .replaces_key_of_member = prng.chance(1, 3),
                    .replaces_key_of_receiver = prng.chance(1, 4)};
}

std::string text_of(const Forgery& forgery) {
  constexpr const char* vouchers[] = {"the expelled host", "an invitation", "a token"};
  constexpr const char* feints[] = {"", ", a mark", ", its own removal"};
  return std::format(
      "           it forges {} ids{}{}{}{}; host {} is cut off for {:.1f} s; host {} joins by {}\n",
      forgery.new_ids, forgery.adds_token ? ", a token" : "",
      forgery.replaces_key_of_member ? ", a member's key" : "",
      forgery.replaces_key_of_receiver ? ", the receiver's key" : "",
      feints[std::to_underlying(forgery.feint)], forgery.deceived,
      ms_of(forgery.cut_off_for) / 1000, forgery.accomplice,
      vouchers[std::to_underlying(forgery.voucher)]);
}

// If all hosts that can be dialled move, only an operator can tell the others where they are. So
// one of them keeps its address, as the manual requires.
void keep_address(std::size_t hub, Plan& plan) {
  for (auto& fault : plan.faults) {
    if (!fault.moves || !std::ranges::contains(fault.hosts, hub)) continue;
    if (fault.hosts.size() > 1 && fault.kind != FaultKind::blackout) {
      std::erase(fault.hosts, hub);
    } else {
      fault.moves = fault.swap = false;
    }
  }
}

// Delays all faults. A host that is cut off during its first sync writes nothing, and tests little.
void await_first_syncs(Plan& plan) {
  constexpr auto delay = 5s;
  if (plan.is_calm) return;
  plan.fault_period += delay;
  for (auto& fault : plan.faults) fault.from += delay;
}

// ---- networks and load --------------------------------------------------------------------------

// Firewalls and routers that stay as they are for most of the run. Not drawn from the generator of
// the other faults.
void add_firewall(core::Prng prng, Plan& plan) {
  if (plan.is_calm || !prng.chance(1, 4)) return;
  Fault fault;
  fault.kind = prng.chance(1, 2) ? FaultKind::no_datagrams : FaultKind::detour;
  fault.from = between(prng, 0s, plan.fault_period / 2);
  fault.lasts = plan.fault_period - fault.from;
  const bool is_detour = fault.kind == FaultKind::detour;
  fault.hosts = some_hosts(prng, plan.hosts, is_detour ? 2 : 1 + prng.below(plan.hosts));
  plan.faults.push_back(fault);
}

// Everybody can dial two of the hosts. Otherwise nobody could join while one of them has lost its
// disk.
void add_routers(core::Prng prng, Plan& plan) {
  if (plan.is_calm || plan.hosts < 3 || !prng.chance(1, 8)) return;
  const auto order = some_hosts(prng, plan.hosts, plan.hosts);
  if (prng.chance(1, 3)) {
    // Firewalls between two hosts let only one of them dial the other.
    for (std::size_t to = 2; to < order.size(); ++to) {
      for (std::size_t from = 0; from < to; ++from) {
        if (prng.chance(1, 2)) plan.shut.insert({order[from], order[to]});
      }
    }
    return;
  }
  const std::set<std::size_t> inside(
      order.begin() + 2,
      order.begin() + 3 + static_cast<std::ptrdiff_t>(prng.below(plan.hosts - 2)));
  for (const auto to : inside) {
    for (std::size_t from = 0; from < plan.hosts + plan.spares + plan.thieves; ++from) {
      if (from != to) plan.shut.insert({from, to});
    }
  }
  if (prng.chance(1, 2)) plan.behind_nat = inside;
}

// Two offices, and sites of one to three hosts. Only the hosts of a site can dial into it.
void add_star(core::Prng prng, Plan& plan) {
  plan.is_star = true;
  plan.is_calm = false;  // Links change until all hosts know their roles.
  for (std::size_t first = 2, end = 0; first < plan.hosts; first = end) {
    end = std::min(plan.hosts, first + 1 + prng.below(3));
    if (end == first + 1 && prng.chance(1, 2)) plan.behind_nat.insert(first);
    for (auto to = first; to < end; ++to) {
      plan.sites[to] = first;
      for (std::size_t from = 0; from < plan.hosts + plan.spares + plan.thieves; ++from) {
        if (from < first || from >= end) plan.shut.insert({from, to});
      }
    }
  }
}

void add_edge_fault(core::Prng prng, FaultKind kind, Plan& plan) {
  if (plan.is_calm || !prng.chance(1, 8)) return;
  const bool is_of_addresses =
      kind == FaultKind::other_addresses || kind == FaultKind::late_addresses;
  Fault fault;
  fault.kind = kind;
  fault.from = between(prng, 4s, plan.fault_period * 2 / 3);
  const auto longest = is_of_addresses ? core::Duration{12s} : plan.fault_period - fault.from;
  fault.lasts = std::min(between(prng, 100ms, longest), plan.fault_period - fault.from);
  const bool are_all = kind == FaultKind::full_disks || prng.chance(1, 3);
  fault.hosts = some_hosts(prng, plan.hosts, are_all ? plan.hosts : 1 + prng.below(plan.hosts));
  fault.moves = kind == FaultKind::other_addresses || (is_of_addresses && prng.chance(1, 2));
  fault.swap = fault.moves && prng.chance(1, 4);
  plan.faults.push_back(fault);
}

// Only where no other member, disk or clock changes, and all hosts can dial each other.
void add_second_site(core::Prng prng, Plan& plan) {
  const auto changes_ids = [](const Fault& one) {
    return is_act(one.kind) || is_attack(one.kind) || one.kind == FaultKind::clocks_ahead;
  };
  if (plan.is_calm || !plan.shut.empty() || std::ranges::any_of(plan.faults, changes_ids) ||
      !prng.chance(1, 4))
    return;
  Fault fault{FaultKind::mutual_forget,
              between(prng, 5s, plan.fault_period / 3),
              {},
              some_hosts(prng, plan.hosts, plan.hosts / 2)};
  fault.lasts = plan.fault_period - fault.from - between(prng, 0s, 4s);
  if (prng.chance(1, 2)) {
    fault.kind = FaultKind::copied_image;
    fault.hosts = {plan.hosts, plan.hosts + 1};
    plan.spares = 2;
  }
  plan.faults.push_back(fault);
}

// If no member, address or clock changes, all hosts reach each other only through the first one.
void add_steady_writes(core::Prng prng, Plan& plan) {
  auto& steady = plan.steady.emplace();
  steady.pause = between(prng, 15ms, 60ms);
  steady.keys = 1 + prng.below(20);
  steady.writer = prng.below(plan.hosts);
  if (prng.chance(2, 3)) steady.narrow = prng.chance(1, 2) ? steady.writer : prng.below(plan.hosts);
  if (prng.chance(1, 3))
    steady.deprived = (steady.writer + 1 + prng.below(plan.hosts - 1)) % plan.hosts;
  plan.is_calm = false;
  // A narrow link must carry the newest versions.
  if (steady.narrow) plan.knobs.value_bytes_max = 10'000;
  plan.knobs.keys = 5 + plan.knobs.keys % 20;
  plan.knobs.think_time *= static_cast<std::int64_t>(plan.hosts);
  plan.knobs.typed_think_time *= static_cast<std::int64_t>(plan.hosts);
  const auto needs_mesh = [](const Fault& one) {
    return is_act(one.kind) || is_attack(one.kind) || one.moves || one.step_ms != 0;
  };
  if (!plan.shut.empty() || std::ranges::any_of(plan.faults, needs_mesh)) return;
  for (std::size_t to = 1; to < plan.hosts; ++to) {
    for (std::size_t from = 1; from < plan.hosts; ++from) {
      if (from != to) plan.shut.insert({from, to});
    }
  }
}

// ---- dead data ----------------------------------------------------------------------------------

// The sessions of a run amount to about twice a small disk, and their heads exceed the budget.
void add_sessions(core::Prng& prng, Plan& plan) {
  constexpr std::int64_t calls = 1'000;
  auto& sessions = plan.knobs.sessions.emplace();
  sessions.think_time = plan.fault_period * static_cast<std::int64_t>(plan.hosts) / calls;
  sessions.key_bytes = prng.chance(1, 3) ? 400 : 0;
  plan.knobs.think_time *= 2;  // So that the run takes no longer than others.
  if (prng.chance(1, 4)) return;
  sessions.budget_bytes = std::uint64_t{2'048} << prng.below(5);
  if (plan.has(FaultKind::full_disks) || prng.chance(1, 4)) return;
  plan.knobs.value_bytes_max = 200;
  const auto count = prng.chance(1, 3) ? plan.hosts : 1 + prng.below(plan.hosts / 2);
  for (const auto host : some_hosts(prng, plan.hosts, count))
    plan.small_disks[host] = 300'000 + prng.below(150'000);
}

// An accident needs its hosts. And a hub that was removed would not find hosts that have moved.
bool may_close(std::size_t host, const Plan& plan) {
  return std::ranges::none_of(plan.faults, [&](const Fault& fault) {
    if (fault.moves && plan.fixed_hub() == host) return true;
    return fault.is_accident() &&
           (plan.hosts < 3 || is_attack(fault.kind) || std::ranges::contains(fault.hosts, host));
  });
}

// One or two hosts close during the other faults. After those, months pass and the clients rest,
// often for long enough that the members remove the hosts and purge. Then the hosts return.
void add_closure(core::Prng& prng, Plan& plan) {
  auto hosts = some_hosts(prng, plan.hosts, plan.hosts >= 5 && prng.chance(1, 2) ? 2 : 1);
  std::erase_if(hosts, [&](std::size_t host) { return !may_close(host, plan); });
  if (hosts.empty()) return;
  const auto closes_at = between(prng, 10s, plan.fault_period / 2);
  const bool was_offline = prng.chance(2, 3);
  if (was_offline) {
    const auto from = between(prng, closes_at * 2 / 3, closes_at);
    plan.faults.push_back({FaultKind::halves, from, closes_at - from + 3s, hosts});
  }
  core::Duration rest = 2s;
  if (const auto dice = prng.below(4); dice == 0) {
    rest = automatic_removal_within;
  } else if (dice < 3) {
    plan.knobs.forget_after = 60s;
    rest = 150s;
  }
  plan.faults.push_back({.kind = FaultKind::idle,
                         .from = plan.fault_period,
                         .lasts = rest,
                         .hosts = some_hosts(prng, plan.hosts, plan.hosts),
                         .skips = between(prng, 30 * 24h, 180 * 24h)});
  const auto opens_at = plan.fault_period + rest + 2s;
  plan.faults.push_back({.kind = FaultKind::closure,
                         .from = closes_at,
                         .lasts = opens_at - closes_at,
                         .hosts = hosts,
                         .hands_over = prng.chance(1, 2)});
  plan.fault_period = opens_at + 10s;
  if (prng.chance(1, 2)) return;
  constexpr FaultKind interruptions[] = {FaultKind::power_loss, FaultKind::kill,
                                         FaultKind::isolation};
  plan.faults.push_back({interruptions[prng.below(std::size(interruptions))],
                         opens_at + between(prng, 1ms, 6s),
                         between(prng, 200ms, 4s),
                         {prng.chance(1, 2) ? hosts.front() : prng.below(plan.hosts)}});
}

void add_dead_data(core::Prng prng, Plan& plan) {
  plan.has_dead_data = true;
  if (plan.is_calm || plan.steady || plan.profile == Profile::overlapping || !prng.chance(1, 3))
    return;
  add_sessions(prng, plan);
  if (prng.chance(3, 4)) add_closure(prng, plan);
  std::ranges::stable_sort(plan.faults, {}, &Fault::from);
}

// ---- copies and the tombstone window ------------------------------------------------------------

void draw_host_checks(core::Prng prng, Plan& plan) {
  constexpr FaultKind copies[] = {FaultKind::put_back, FaultKind::clone, FaultKind::copied_image};
  for (auto& fault : plan.faults)
    fault.is_noticed = std::ranges::contains(copies, fault.kind) && prng.chance(1, 2);
}

void add_window(core::Prng prng, std::optional<Window> chosen, Plan& plan) {
  constexpr Window choices[] = {Window::none, Window::brief, Window::ample, Window::ample};
  const auto window = chosen.value_or(choices[prng.below(std::size(choices))]);
  if (window == Window::none) return;
  plan.knobs.keep_deletes = plan.ample_window();
  if (window == Window::ample) return;
  if (prng.chance(1, 2)) {
    plan.knobs.keep_deletes = std::chrono::seconds{2 + prng.below(19)};
  } else {
    plan.knobs.keep_deletes_bytes = std::uint64_t{256} << prng.below(5);
  }
}

}

std::string_view name_of(Window window) {
  switch (window) {
    case Window::none:
      return "none";
    case Window::brief:
      return "short";
    case Window::ample:
      return "long";
  }
  return "?";
}

bool is_act(FaultKind kind) {
  return (kind >= FaultKind::forget && kind <= FaultKind::join) || kind >= FaultKind::mutual_forget;
}
bool is_attack(FaultKind kind) { return kind >= FaultKind::stranger && kind <= FaultKind::thief; }

bool Fault::is_accident() const {
  if (kind == FaultKind::clocks_ahead) return step_ms > ordinary_lead_ms_max;
  return std::ranges::contains(single_accidents, kind) || kind == FaultKind::mutual_forget ||
         kind == FaultKind::copied_image;
}

core::Duration Fault::strikes_at() const { return strikes_at_end(kind) ? ends_at() : from; }

const char* name_of(FaultKind kind) {
  switch (kind) {
    case FaultKind::halves:
      return "halves apart";
    case FaultKind::isolation:
      return "isolation";
    case FaultKind::one_way:
      return "one way lost";
    case FaultKind::kill:
      return "kill";
    case FaultKind::power_loss:
      return "power loss";
    case FaultKind::blackout:
      return "blackout";
    case FaultKind::stop:
      return "graceful stop";
    case FaultKind::pause:
      return "pause";
    case FaultKind::clock_step:
      return "clock step";
    case FaultKind::slow_disk:
      return "slow disk";
    case FaultKind::freeze:
      return "freeze";
    case FaultKind::stuck_link:
      return "stuck link";
    case FaultKind::away:
      return "away";
    case FaultKind::forget:
      return "forgotten";
    case FaultKind::put_back:
      return "an old disk put back";
    case FaultKind::restore:
      return "a backup restored";
    case FaultKind::wipe:
      return "an empty disk";
    case FaultKind::clone:
      return "a cloned disk";
    case FaultKind::join:
      return "a new host";
    case FaultKind::leave:
      return "a host that joins and leaves";
    case FaultKind::join_with_data:
      return "a join with data";
    case FaultKind::mutual_forget:
      return "two sites that forget each other";
    case FaultKind::copied_image:
      return "two sites from one image";
    case FaultKind::stranger:
      return "a stranger";
    case FaultKind::expel:
      return "expelled";
    case FaultKind::thief:
      return "a stolen key";
    case FaultKind::rot:
      return "rot";
    case FaultKind::clocks_ahead:
      return "clocks ahead";
    case FaultKind::no_datagrams:
      return "no datagrams";
    case FaultKind::detour:
      return "a detour";
    case FaultKind::other_addresses:
      return "other addresses";
    case FaultKind::late_addresses:
      return "late addresses";
    case FaultKind::thin_links:
      return "thin links";
    case FaultKind::standing_queue:
      return "a standing queue";
    case FaultKind::full_disks:
      return "full disks";
    case FaultKind::idle:
      return "idle clients";
    case FaultKind::night:
      return "a night";
    case FaultKind::wrong_date:
      return "a boot with a wrong date";
    case FaultKind::suspend:
      return "a suspend";
    case FaultKind::drift:
      return "drift";
    case FaultKind::closure:
      return "a closure";
  }
  return "?";
}

Plan make_plan(const PlanOptions& options) {
  core::Prng prng = core::Prng{options.seed}.fork("plan");
  Plan plan;
  plan.seed = options.seed;
  plan.profile = options.profile;
  static_cast<void>(prng.below(7));  // So that known seeds keep their plans.
  // Drawn even if the option is set, so that the option does not change the other draws.
  // In a star, hosts find their roles after half a minute.
  const bool is_long = prng.chance(options.is_star ? 4 : 1, 8);
  const auto fault_period = is_long ? between(prng, 60s, 150s) : between(prng, 20s, 40s);
  plan.hosts = options.hosts != 0 ? options.hosts : draw_hosts(options);
  plan.fault_period = options.fault_period > 6s ? options.fault_period : fault_period;
  plan.is_calm = prng.chance(1, 8) && (!plan.profile || plan.profile == Profile::ordinary);
  plan.knobs = plan.is_calm ? calm_knobs(prng) : wild_knobs(prng);
  if (plan.fault_period > 45s) plan.knobs.think_time *= 3;
  plan.knobs.think_time *=
      std::max<std::int64_t>(1, static_cast<std::int64_t>(plan.hosts) / busy_hosts);
  // Not in all plans: it makes a run half as long again.
  if (core::Prng{options.seed}.fork("types").chance(2, 5)) {
    plan.knobs.typed_think_time =
        plan.knobs.think_time * 3 / static_cast<std::int64_t>(plan.knobs.clients_per_host);
  }
  // Links that hosts opened to join close after a minute. Records on these links need a repair.
  if (plan.is_calm && longer_joining(plan.hosts) > 0s) {
    plan.fault_period =
        std::min<core::Duration>(plan.fault_period + longer_joining(plan.hosts), 55s);
  }
  if (plan.is_calm)
    plan.fault_period = std::max<core::Duration>(plan.fault_period, plan.settled_after() + 5s);
  plan.changes_keys = !prng.chance(1, 8);
  // A new key ends the links of its host, and what it was forwarding then needs a repair.
  if (plan.is_calm && plan.hosts > node::limits::small_cluster_members_max)
    plan.changes_keys = false;
  if (plan.profile) {
    add_profile_faults(prng.fork(name_of(*plan.profile)), plan);
    add_forgery(core::Prng{options.seed}.fork("forgery"), plan);
  } else {
    add_mixed_faults(prng, plan);
  }
  add_firewall(core::Prng{options.seed}.fork("firewall"), plan);
  (options.is_star ? add_star : add_routers)(core::Prng{options.seed}.fork("routers"), plan);
  for (const auto kind :
       {FaultKind::other_addresses, FaultKind::late_addresses, FaultKind::thin_links,
        FaultKind::standing_queue, FaultKind::full_disks}) {
    add_edge_fault(core::Prng{options.seed}.fork(name_of(kind)), kind, plan);
  }
  if (const auto hub = plan.fixed_hub()) keep_address(*hub, plan);
  if (plan.profile && options.fault_period == 0s && prng.chance(3, 4)) await_first_syncs(plan);
  if (!plan.profile && !options.is_steady)
    add_second_site(core::Prng{options.seed}.fork("second site"), plan);
  std::ranges::stable_sort(plan.faults, {}, &Fault::from);
  // Corruption is found only when the stored bytes are read, so a plan with rot gets no record
  // cache.
  const bool rots = std::ranges::contains(plan.faults, FaultKind::rot, &Fault::kind);
  if (!rots && prng.chance(2, 3)) plan.knobs.recent_records_bytes = 4 * 1024 << prng.below(6);
  if (options.is_steady) add_steady_writes(core::Prng{options.seed}.fork("steady"), plan);
  if (options.has_history)
    plan.knobs.history = history_knobs(core::Prng{options.seed}.fork("history"), plan.hosts);
  plan.knobs.has_streams = options.has_streams;
  plan.satellites = options.satellites;
  if (options.is_metered) {
    const bool has_two_lans =
        !options.is_star && core::Prng{options.seed}.fork("lans").chance(1, 2);
    plan.knobs.lans = has_two_lans ? 2 : SIZE_MAX;
  }
  plan.has_roles = options.has_roles && plan.shut.empty();
  if (plan.has_roles) plan.is_calm = false;  // Links close.
  if (options.has_pairs) {
    auto dice = core::Prng{options.seed}.fork("pairs");
    plan.knobs.pairs = {true, dice.chance(1, 4), dice.chance(1, 2)};
    // A new key ends the links of its host, which is then alone for a moment.
    if (plan.is_calm) plan.changes_keys = false;
  }
  if (plan.profile && options.has_dead_data)
    add_dead_data(core::Prng{options.seed}.fork("dead data"), plan);
  draw_host_checks(core::Prng{options.seed}.fork("host checks"), plan);
  add_window(core::Prng{options.seed}.fork("window"), options.window, plan);
  return plan;
}

bool Plan::has(FaultKind kind) const { return std::ranges::contains(faults, kind, &Fault::kind); }

core::Duration Plan::ample_window() const {
  constexpr auto recovery = 10min;
  core::Duration length = fault_period + recovery;
  for (const auto& fault : faults)
    length += fault.skips + 1ms * std::max<std::int64_t>(0, fault.step_ms);
  return std::chrono::ceil<std::chrono::seconds>(length);
}

Window Plan::window() const {
  if (knobs.keep_deletes == 0s) return Window::none;
  const bool is_brief = knobs.keep_deletes_bytes || knobs.keep_deletes < ample_window();
  return is_brief ? Window::brief : Window::ample;
}

core::Duration Plan::window_min() const {
  return knobs.budget_bytes() || may_run_out_of_space() ? 0s : knobs.keep_deletes;
}

// A host whose clock was far ahead sets its writes aside, whatever the window.
bool Plan::is_within_window() const {
  return window_min() >= ample_window() && std::ranges::none_of(faults, [](const Fault& fault) {
           return fault.kind == FaultKind::clocks_ahead && fault.is_accident();
         });
}

core::Duration Plan::settled_after() const { return 12s + longer_joining(hosts); }

bool Plan::is_open_to_all(std::size_t host) const {
  return std::ranges::none_of(shut, [&](const auto& way) { return way.second == host; });
}

std::optional<std::size_t> Plan::fixed_hub() const {
  if (profile != Profile::ordinary || shut.empty()) return std::nullopt;
  std::size_t hub = 0;
  while (!is_open_to_all(hub)) ++hub;
  return hub;
}

std::string Plan::command() const {
  return std::format(
      "tools/dev sim --seed {} --nodes {} --window {}{}{}{}{}{}{}{}{}", seed, hosts,
      name_of(window()), profile ? std::format(" --faults {}", name_of(*profile)) : "",
      std::string{is_star ? " --star" : ""} + (knobs.lans > 1 ? " --metered" : "") +
          (has_roles ? " --roles" : ""),
      steady ? " --steady" : "", knobs.pairs.is_on ? " --pairs" : "",
      knobs.has_streams ? " --streams" : "", knobs.history.is_on ? "" : " --no-history",
      profile && !has_dead_data ? " --no-dead-data" : "",
      satellites > 0 ? std::format(" --satellites {}", satellites) : "");
}

std::string Plan::text() const {
  auto text = std::format(
      "seed {}: {} hosts, {} s of {}{}\n"
      "  network: loss {:.1f} %, duplicates {:.1f} %, late ones {:.1f} %, delay {:.1f} + {:.1f} "
      "ms, "
      "queue {} KiB\n"
      "  disk: misses {:.1f} %, refusals {:.1f} %, a worker takes up to {:.1f} ms\n"
      "  clocks: off by up to {} ms\n"
      "  clients: {} on each host, one call in {:.0f} ms, {} keys, {} % erase, {} % of writes "
      "expire\n"
      "  horizon: in steps of {} s\n",
      seed, hosts, whole_seconds_of(fault_period), is_calm ? "calm" : "faults",
      changes_keys ? "" : ", keys stay", static_cast<double>(knobs.loss_per_1000) / 10,
      static_cast<double>(knobs.duplicates_per_1000) / 10,
      static_cast<double>(knobs.late_per_1000) / 10, ms_of(knobs.delay_min),
      ms_of(knobs.delay_spread), knobs.link_queue_bytes_max / 1024,
      static_cast<double>(knobs.misses_per_1000) / 10,
      static_cast<double>(knobs.refusals_per_1000) / 10, ms_of(knobs.work_spread), knobs.skew_ms,
      knobs.clients_per_host, ms_of(knobs.think_time), knobs.keys, knobs.erases_per_100,
      knobs.expiring_per_100, knobs.horizon_step_seconds);
  if (window() != Window::none) {
    text += std::format("  window: {} s", whole_seconds_of(knobs.keep_deletes));
    if (knobs.keep_deletes_bytes) text += std::format(" or {} bytes", *knobs.keep_deletes_bytes);
    text += is_within_window() ? ", all faults lie within it\n" : "\n";
  }
  if (knobs.typed_think_time != core::Duration{}) {
    text += std::format("  typed keys: one call in {:.0f} ms on each host\n",
                        ms_of(knobs.typed_think_time));
  }
  if (const auto& past = knobs.history; past.is_on) {
    text +=
        std::format("  history: {} KiB, busy from {} rows, {} restore points{}\n",
                    past.bytes_max / 1024, past.busy_rows, past.points,
                    past.host_without ? std::format(", off on host {}", *past.host_without) : "");
  }
  if (const auto& sessions = knobs.sessions) {
    text += std::format("  sessions: one call in {:.0f} ms on each host{}",
                        ms_of(sessions->think_time), sessions->key_bytes > 0 ? ", long keys" : "");
    if (const auto budget = knobs.budget_bytes()) text += std::format(", budget {} bytes", *budget);
    text += '\n';
  }
  if (!small_disks.empty()) {
    text += "  small disks:";
    for (const auto& [host, bytes] : small_disks)
      text += std::format(" {}={}kB", host, bytes / 1000);
    text += '\n';
  }
  if (knobs.forget_after != 0s)
    text += std::format("  forget_after: {} s\n", whole_seconds_of(knobs.forget_after));
  if (knobs.pairs.is_on) {
    text += std::format("  pairs: {}, a host that is alone {}\n",
                        knobs.pairs.has_sites ? "two sites" : "no sites",
                        knobs.pairs.answers_alone ? "answers" : "refuses");
  }
  if (steady) {
    text += std::format("  steady writes: host {} overwrites one of {} keys in {:.0f} ms",
                        steady->writer, steady->keys, ms_of(steady->pause));
    if (steady->narrow) text += std::format("; host {} is narrow", *steady->narrow);
    if (steady->deprived) text += std::format("; a record is kept from host {}", *steady->deprived);
    text += '\n';
  }
  for (const auto& fault : faults) {
    text += std::format("  {:5.1f} s: {} of", ms_of(fault.from) / 1000, name_of(fault.kind));
    for (const auto host : fault.hosts) text += std::format(" {}", host);
    if (fault.step_ms != 0) text += std::format(" by {:+} ms", fault.step_ms);
    if (fault.drift_ppm != 0) text += std::format(" by {:+} ppm", fault.drift_ppm);
    if (fault.hands_over) text += ", handing over";
    if (fault.is_noticed) text += ", failing the host check";
    if (fault.skips != 0s) text += std::format(", skipping {} min", fault.skips / 1min);
    text += std::format(", for {:.1f} s{}\n", ms_of(fault.lasts) / 1000,
                        fault.swap    ? ", then at each other's addresses"
                        : fault.moves ? ", then at other addresses"
                                      : "");
    if (fault.forgery) text += text_of(*fault.forgery);
  }
  if (satellites > 0) text += std::format("  satellites: {}\n", satellites);
  if (has_roles) text += "  roles: host 0 is the hub\n";
  if (is_star) {
    text += "  sites behind routers:";
    for (std::size_t host = 2; host < hosts; ++host)
      text += std::format("{}{}", shut.contains({host - 1, host}) ? ' ' : '+', host);
    text += '\n';
  } else if (!behind_nat.empty()) {
    text += "  behind NAT:";
    for (const auto host : behind_nat) text += std::format(" {}", host);
    text += '\n';
  } else if (!shut.empty()) {
    text += "  cannot dial:";
    for (const auto& [from, to] : shut) text += std::format(" {}-{}", from, to);
    text += '\n';
  }
  return text;
}

}
