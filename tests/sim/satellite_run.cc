#include "sim/satellite_run.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <format>
#include <utility>

#include "core/key.h"
#include "replica/write/list.h"
#include "replica/write/stream.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

core::Duration some_time_up_to(core::Prng& prng, core::Duration longest) {
  return core::Duration{
      static_cast<std::int64_t>(prng.below(static_cast<std::uint64_t>(longest.count())))};
}

template <typename Items>
auto one_of(core::Prng& prng, const Items& items) {
  return items[prng.below(std::size(items))];
}

// Every such key expires within seconds, unless it is deleted first.
void write_cache(node::RecordAccess& records, core::Space database, core::Prng dice) {
  const auto kind = dice.below(5);
  const auto key = core::encode_key(std::format("cache-{}-{}", kind, dice.below(4)), database);
  if (dice.chance(1, 6)) return void(records.erase(key));
  const core::Bytes name(1, static_cast<char>('a' + dice.below(4)));
  if (kind == 0) records.put(key, core::Bytes(200, 'v'), 0);
  if (kind == 1) records.collection(key).put(crdt::Type::hash, {name, core::Bytes(200, 'v')});
  if (kind == 2) records.collection(key).add(crdt::Decimal::from_integer(1));
  if (kind == 3) {
    replica::List jobs{records.collection(key)};
    dice.chance(2, 3) ? void(jobs.push(crdt::ListEnd::left, name))
                      : void(jobs.pop(crdt::ListEnd::right));
  }
  if (kind == 4) replica::Stream{records.collection(key)}.add(std::array{name, name});
  records.amend(key, records.now_ms() + 1 + dice.below(8'000));
}

// These changes exceed one reply, one chunk of a comparison, and one part of a sweep.
void change_catalogue(node::RecordAccess& records, core::Prng dice) {
  const auto kind = dice.below(8);
  const auto number = dice.below(2);
  const auto count = dice.below(dice.chance(1, 3) ? 1'500 : 40);
  const auto first = dice.below(500);
  const auto expiry_ms = dice.chance(1, 2) ? 0 : records.now_ms() + 1 + dice.below(30'000);
  if (kind < 2) {
    const auto key = core::encode_key(std::format("catalogue:set{}", number));
    records.erase(key);
    auto& set = records.collection(key);
    for (const auto* const name : {"a", "z"}) set.put(crdt::Type::set, {name});
    for (auto at = first; at < first + count; ++at)
      set.put(crdt::Type::set, {std::format("m{}", at)});
  } else if (kind < 4) {
    const auto key = core::encode_key(std::format("catalogue:hash{}", number));
    if (dice.chance(1, 4)) return void(records.erase(key));
    for (auto at = first; at < first + count; ++at)
      records.collection(key).put(crdt::Type::hash, {std::to_string(at), std::to_string(count)});
    records.amend(key, expiry_ms);
  } else if (kind == 4) {
    records.put(core::encode_key(std::format("catalogue:image{}", dice.below(4))),
                core::Bytes(1'000 + 150 * count, 'v'), expiry_ms);
  } else {
    for (auto at = first; at < first + count; ++at) {
      const auto key = core::encode_key(std::format("catalogue:price{}", at));
      kind == 5 ? void(records.erase(key)) : records.put(key, std::to_string(count), expiry_ms);
    }
  }
}

}

SatelliteRun::SatelliteRun(Options options, Timeline& timeline, Reporter reporter,
                           std::function<void(core::Duration)> skip)
    : options_{std::move(options)},
      timeline_{timeline},
      reporter_{std::move(reporter)},
      skip_{std::move(skip)},
      prng_{core::Prng{options_.seed}.fork("satellites")} {
  for (std::size_t number = 0; number < options_.satellites; ++number) add_shop(number);
  if (prng_.chance(1, 3)) {
    auto scope = shops_.front().satellite->scope();
    if (options_.uploads) add_uploads(scope, std::string{thief_name});
    hostile_.emplace(options_.members, std::move(scope), timeline_, reporter_,
                     prng_.fork("hostile"));
    timeline_.after(1min, [this] { hostile_->stop(); });
  }
  timeline_.after(10s, [this] { write_catalogue(); });
}

void SatelliteRun::add_shop(std::size_t number) {
  const auto name = std::format("s{}", number);
  auto prng = prng_.fork(name);
  Satellite::Options options{
      .name = name,
      .upstreams = prng.sample(options_.members, 2),
      .scope = {.name = "shops", .read = options_.shared_prefixes},
      .knobs = options_.knobs,
      .line = {.delay = 1ms + some_time_up_to(prng, prng.chance(1, 4) ? 400ms : 40ms),
               .bytes_per_second = one_of(prng, std::array{16'000, 250'000, 10'000'000})},
      .may_go_back = !options_.is_ordinary};
  options.scope.read.push_back(options_.own_prefixes[number % options_.own_prefixes.size()]);
  options.scope.local_databases.set(local_database);
  if (options_.uploads) {
    add_uploads(options.scope, name);
    // Only without a failover must each entry arrive once.
    if (prng.chance(1, 3)) options.upstreams = {options_.members.front()};
  }
  options.knobs.history.is_on = false;
  options.knobs.pairs = {};
  options.knobs.recent_records_bytes = prng.chance(1, 2) ? 0 : 64 * 1024;
  shops_.push_back({std::make_unique<Satellite>(std::move(options), timeline_, reporter_,
                                                prng.fork("satellite")),
                    prng});
  auto& shop = shops_.back();
  if (options_.uploads) {
    shop.till = std::make_unique<Till>(*options_.uploads, *shop.satellite, options_.members,
                                       timeline_, prng.fork("till"));
  }
  timeline_.after(2s + some_time_up_to(shop.prng, 10s), [this, &shop] { enrol(shop); });
}

void SatelliteRun::enrol(Shop& shop) {
  if (is_healed_) return;
  const auto& member = *options_.members.front();
  if (!member.is_up()) return timeline_.after(1s, [this, &shop] { enrol(shop); });
  shop.satellite->enrol(member);
  shop.satellite->start();
  suffer_later(shop);
  use_local_keys(shop);
  look_later(shop);
  if (shop.till) shop.till->start();
}

void SatelliteRun::hold_uploads() {
  if (hostile_) hostile_->lose_uploads();
  for (auto& shop : shops_) {
    if (shop.till) shop.till->let_members_write(false);
  }
}

void SatelliteRun::on_skip(core::Duration time) {
  for (auto& shop : shops_) shop.satellite->host().skip(time);
}

// ---- faults -------------------------------------------------------------------------------------

void SatelliteRun::suffer_later(Shop& shop) {
  timeline_.after(some_time_up_to(shop.prng, quiet_since_ ? 60s : 8s), [this, &shop] {
    if (is_healed_) return;
    ++faults_;
    shop.end_fault = begin_fault(shop);
    // A long fault outlasts the purge of what was deleted meanwhile.
    const auto lasts = some_time_up_to(shop.prng, shop.prng.chance(1, 6) ? 200s : 6s);
    if (shop.prng.chance(1, 8)) timeline_.after(lasts / 2, [this, &shop] { change_scope(shop); });
    timeline_.after(shop.end_fault ? lasts : 0s, [this, &shop] {
      if (shop.end_fault) {
        shop.satellite->reporter().tell("its fault ends");
        std::exchange(shop.end_fault, nullptr)();
      }
      suffer_later(shop);
    });
  });
}

// Returns what ends the fault, unless it takes no time.
std::function<void()> SatelliteRun::begin_fault(Shop& shop) {
  auto& satellite = *shop.satellite;
  auto& host = satellite.host();
  const auto& tell = satellite.reporter().tell;
  const auto start = [&satellite] { satellite.start(); };
  if (shop.till && shop.till->has_stopped()) {
    shop.prng.chance(2, 3) ? shop.till->keep_data() : replace_disk(shop);
    return nullptr;
  }
  const auto dice = shop.prng.below(100);
  if (dice < 12) {
    tell("is killed");
    satellite.kill();
    return start;
  }
  if (dice < 24) {
    tell("loses power");
    satellite.lose_power();
    return start;
  }
  if (dice < 40) {
    tell("is offline");
    satellite.set_online(false);
    return [&satellite] { satellite.set_online(true); };
  }
  if (dice < 52) return begin_clock_fault(shop);
  if (dice < 60) {
    tell("has a small disk");
    host.set_disk_size(Host::disk_size_for(host.bytes_used()));
    return [&host] { host.set_disk_size(std::nullopt); };
  }
  if (dice < 65) {
    tell("has a slow disk");
    host.slow_down(true);
    return [&host] { host.slow_down(false); };
  }
  // An old disk is an accident only for a satellite that uploads.
  if (dice < 70 && (!shop.till || !options_.is_ordinary)) return begin_image_fault(shop);
  if (dice < 75 && !options_.is_ordinary) {
    rot(shop);
  } else if (dice < 78 && !options_.is_ordinary && shop.till && !quiet_since_) {
    replace_disk(shop);
  } else {
    satellite.cut_link();
  }
  return nullptr;
}

std::function<void()> SatelliteRun::begin_image_fault(Shop& shop) {
  shop.satellite->reporter().tell("will start from an image of its present disk");
  return [&shop, image = std::make_shared<Host::Image>(shop.satellite->host().image()),
          keys = shop.own_keys, disk = shop.till ? shop.till->disk() : Till::Disk{}] {
    shop.satellite->kill();
    shop.satellite->put_image(*image);
    shop.own_keys = keys;
    if (shop.till) shop.till->on_old_disk(disk);
    shop.satellite->start();
  };
}

void SatelliteRun::replace_disk(Shop& shop) {
  shop.satellite->reporter().tell("gets an empty disk");
  if (shop.till) shop.till->before_new_disk();
  shop.satellite->kill();
  shop.satellite->enrol(*options_.members.front());
  shop.own_keys.clear();
  shop.satellite->start();
}

// As for members: a step while the host runs, or a boot with a wrong date. NTP corrects it later.
std::function<void()> SatelliteRun::begin_clock_fault(Shop& shop) {
  auto& satellite = *shop.satellite;
  const bool boots = shop.prng.chance(1, 2);
  const bool is_ahead = shop.prng.chance(1, 2);
  const core::Duration longest = !is_ahead ? 365 * 24h : boots ? 24h : 5min;
  const auto step_ms = some_time_up_to(shop.prng, longest) / (is_ahead ? 1ms : -1ms);
  const bool is_offline = shop.prng.chance(1, 3);
  satellite.reporter().tell(std::format("{} by {:+} ms{}",
                                        boots ? "boots with a date that is off" : "its clock steps",
                                        step_ms, is_offline ? ", offline" : ""));
  if (boots) satellite.lose_power();
  satellite.host().step_clock(step_ms);
  satellite.set_online(!is_offline);
  satellite.start();
  return [&satellite, step_ms] {
    satellite.host().step_clock(-step_ms);
    satellite.set_online(true);
  };
}

// Removes one prefix, and adds another, which may be a part of an earlier one or contain some.
void SatelliteRun::change_scope(Shop& shop) {
  if (is_healed_) return;
  auto prefixes = shop.satellite->scope().read;
  prefixes = shop.prng.sample(prefixes, prefixes.size() - 1);
  for (auto left = 1 + shop.prng.below(2); left > 0; --left) {
    auto added = one_of(shop.prng,
                        shop.prng.chance(3, 4) ? options_.shared_prefixes : options_.own_prefixes);
    const auto dice = shop.prng.below(8);
    if (dice == 0) added.pop_back();
    if (dice == 1) added += '1';
    prefixes.push_back(std::move(added));
  }
  shop.satellite->set_prefixes(std::move(prefixes), some_time_up_to(shop.prng, 5s));
  std::string text = "gets the prefixes";
  for (const auto& prefix : shop.satellite->scope().read) text += std::format(" '{}'", prefix);
  shop.satellite->reporter().tell(text);
}

// A client reads the key, because corruption is found only when the stored bytes are read.
void SatelliteRun::rot(Shop& shop) {
  auto& host = shop.satellite->host();
  std::vector<core::Bytes> keys;
  for (const auto& [key, record] : records_in_scope(host, shop.satellite->scope())) {
    if (!record.value.empty()) keys.push_back(key);
  }
  if (keys.empty()) return;
  const auto key = one_of(shop.prng, keys);
  shop.satellite->reporter().tell("has a corrupt record of " + text_of_key(key));
  shop.has_rotten = true;
  shop.satellite->kill();  // Its cache would hide the damage.
  host.rot(key);
  shop.satellite->start();
  read_keys(host, {core::Bytes{core::key_for_users(key)}}, [](const KeyReadings&) {});
}

// ---- applications -------------------------------------------------------------------------------

void SatelliteRun::use_local_keys(Shop& shop) {
  if (is_healed_) return;
  // It slows down, so that its lasting keys stay few.
  const auto number = ++shop.local_calls;
  timeline_.after(some_time_up_to(shop.prng, 200ms + 10ms * number),
                  [this, &shop] { use_local_keys(shop); });
  auto& host = shop.satellite->host();
  if (!host.is_up() || !shop.satellite->status().scope) return;
  const core::Prng dice{shop.prng.next()};
  if (number % 20 == 0) {
    const auto key = core::encode_key(shop.satellite->scope().read.front());
    const auto put = [key](node::RecordAccess& records) { records.put(key, "forged", 0); };
    return host.deliver(write_call(put, [&shop](const node::LocalReply& reply) {
      if (std::holds_alternative<node::Refused>(reply)) return;
      shop.satellite->reporter().violated(
          {Invariant::satellite_stays_in_scope, "it accepts a write under a read prefix"});
    }));
  }
  if (number % 5 != 0)
    return host.deliver(
        write_call([dice](auto& records) { write_cache(records, local_database, dice); }));

  const auto key = core::encode_key(std::format("own-{}", number), local_database);
  const auto put = [key, number](node::RecordAccess& records) {
    number % 2 == 0 ? records.put(key, "kept", 0)
                    : void(records.collection(key).put(crdt::Type::set, {"kept"}));
  };
  auto call = write_call(put, [&shop, key](const node::LocalReply& reply) {
    if (!std::holds_alternative<node::Refused>(reply)) shop.own_keys.insert(key);
  });
  call.ack = node::Ack::durable;
  host.deliver(std::move(call));
}

void SatelliteRun::write_catalogue() {
  if (!options_.writes_catalogue) return;
  timeline_.after(some_time_up_to(prng_, 8s), [this] { write_catalogue(); });
  const core::Prng dice{prng_.next()};
  one_of(prng_, options_.members)->deliver(write_call([dice](auto& records) {
    change_catalogue(records, dice);
  }));
}

}
