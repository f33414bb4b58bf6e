// Compares the satellites of a run with the members: whenever one is reported as in sync, and at
// the end.

#include <algorithm>
#include <chrono>
#include <format>
#include <ranges>
#include <utility>

#include "core/key.h"
#include "crdt/stub.h"
#include "satellite/limits.h"
#include "sim/metadata_check.h"
#include "sim/satellite_run.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

// A first download of the catalogue takes about a minute on the slowest line.
constexpr core::Duration satellite_syncs_within = 5min;
// The longest time that a reply may have spent on that line.
constexpr core::Duration reply_arrives_within = 20s;

Contents unpurged_records(Host& member, const satellite::Scope& scope) {
  auto records = records_in_scope(member, scope);
  const auto horizon = member.status(node::Node::Members::none)->horizon;
  std::erase_if(records, [&](const auto& one) { return has_passed(horizon, one.second.head); });
  return records;
}

std::string text_of_record(const Contents& contents, const core::Bytes& key) {
  const auto found = contents.find(key);
  if (found == contents.end()) return "nothing";
  const auto& [head, value, is_bare, context] = found->second;
  return std::format("{} of {} until {}",
                     head.tombstone ? "a tombstone" : std::format("{} bytes", value.size()),
                     rank_text(Rank{head}), head.expiry_ms);
}

std::string text_of_state(Satellite& satellite) {
  if (!satellite.host().is_up()) return "it is down";
  const auto status = satellite.status();
  return std::format("state {}, shortfall {}, problem {}, {} comparisons, clock {:+} ms",
                     std::to_underlying(status.state), std::to_underlying(status.shortfall),
                     std::to_underlying(status.problem), status.comparisons,
                     status.clock_ahead_ms.value_or(0));
}

}

std::optional<std::string> what_differs(Satellite& satellite, Host& member) {
  const auto ours = records_in_scope(satellite.host(), satellite.scope());
  const auto theirs = unpurged_records(member, satellite.scope());
  const auto are_equal = [&](const core::Bytes& key) {
    if (!ours.contains(key) || !theirs.contains(key)) return false;
    const auto& one = ours.at(key);
    const auto& other = theirs.at(key);
    const bool has_stub = crdt::is_stub(key, one) || crdt::is_stub(key, other);
    return has_stub ? one.head == other.head : one == other;
  };
  for (const auto* const contents : {&ours, &theirs}) {
    for (const auto& key : std::views::keys(*contents)) {
      if (are_equal(key)) continue;
      return std::format("under {} it has {}, and host {} has {}", text_of_key(key),
                         text_of_record(ours, key), member.index(), text_of_record(theirs, key));
    }
  }
  return std::nullopt;
}

// ---- during the run -----------------------------------------------------------------------------

void SatelliteRun::set_quiet(bool is_quiet) {
  quiet_since_ = is_quiet ? std::optional{timeline_.time()} : std::nullopt;
}

void SatelliteRun::look_later(Shop& shop) {
  timeline_.after(quiet_since_ ? 9s : 700ms, [this, &shop] {
    if (is_healed_) return;
    look_later(shop);
    if (shop.has_rotten) return;  // It may not have found the damage yet.
    check_probe(shop);
    if (has_news_of_quiet(shop)) compare_reads(shop, Invariant::satellite_reports_truth);
  });
}

// Whether it reports that it was in sync at a time when the members were quiet.
bool SatelliteRun::has_news_of_quiet(Shop& shop) const {
  if (!quiet_since_ || !shop.satellite->is_in_sync()) return false;
  const auto age = shop.satellite->status().data_age;
  return age && *age + reply_arrives_within < timeline_.time() - *quiet_since_;
}

// Once an upstream reports that the satellite holds a position, it has all writes up to there.
void SatelliteRun::check_probe(Shop& shop) {
  const auto* const link = shop.satellite->link();
  const auto status = link != nullptr ? link->status_at_upstream() : std::nullopt;
  if (!status || !link->upstream().is_in_step()) return;
  auto& upstream = link->upstream();
  auto& probe = shop.probe;
  const bool is_same_link = probe.upstream == &upstream && probe.link == status->link;
  if (!is_same_link || !probe.records) {
    const auto end = upstream.node().change_log_end();
    if (is_same_link && probe.position == end) return;
    probe = {status->link, &upstream, end, records_in_scope(upstream, link->scope())};
  }
  if (status->holds_up_to < probe.position) return;

  ++reports_checked_;
  const auto ours = records_in_scope(shop.satellite->host(), link->scope());
  const auto theirs = unpurged_records(upstream, link->scope());
  const auto rank_of = [&](core::BytesView key) {
    const auto found = ours.find(core::Bytes{key});
    return found == ours.end() ? Rank{} : Rank{found->second.head};
  };
  const auto promised = *std::exchange(probe.records, std::nullopt);
  for (const auto& [key, record] : promised) {
    if (!theirs.contains(key) || theirs.at(key).head != record.head) continue;
    if (!record.head.is_live(upstream.node_time().ms()) || rank_of(key) >= Rank{record.head})
      continue;
    // A later write from another upstream may have ended it.
    if (rank_of(core::key_for_users(key)).stamp >= record.head.stamp) continue;
    return shop.satellite->reporter().violated(
        {Invariant::satellite_reports_truth,
         std::format("under {} it has {}, and host {} has {}", text_of_key(key),
                     text_of_record(ours, key), upstream.index(), text_of_record(theirs, key))});
  }
}

void SatelliteRun::compare_reads(Shop& shop, Invariant invariant, std::function<void()> done) {
  auto& member = *options_.members.front();
  auto& host = shop.satellite->host();
  std::set<core::Bytes> keys;
  std::set<std::pair<core::Bytes, std::uint64_t>> expiries;  // By base record.
  for (auto* const one : {&member, &host}) {
    for (const auto& [key, record] : records_in_scope(*one, shop.satellite->scope())) {
      keys.emplace(core::key_for_users(key));
      expiries.emplace(core::key_for_users(key), record.head.expiry_ms);
    }
  }
  const auto quiet_since = quiet_since_;
  const auto judge = [=, this, &shop, scope = shop.satellite->scope()](const KeyReadings& ours,
                                                                       const KeyReadings& theirs) {
    // On a slow disk, the satellite's reading can outlast a whole undo.
    if (quiet_since_ != quiet_since || shop.satellite->scope() != scope) return;
    ++reports_checked_;
    for (const auto& [key, reading] : ours) {
      const auto other = theirs.find(key);
      if (other == theirs.end() || reading.has_content_of(other->second)) continue;
      // The two clocks differ, so something may have expired on only one of the hosts.
      const auto [earlier, later] = std::minmax(reading.at_ms, other->second.at_ms);
      if (expiries.upper_bound({key, earlier}) != expiries.upper_bound({key, later})) continue;
      shop.satellite->reporter().violated(
          {invariant, std::format("it reads {} as {}, and the members as {}", text_of_key(key),
                                  reading.text(), other->second.text())});
      break;
    }
    done();
  };
  read_keys(host, keys, [&member, keys, judge](const KeyReadings& ours) {
    read_keys(member, keys, [ours, judge](const KeyReadings& theirs) { judge(ours, theirs); });
  });
}

// ---- the end ------------------------------------------------------------------------------------

std::string SatelliteRun::audit() {
  heal();
  wait_out_leads();
  if (await_sync()) {
    check_reads();
    for (auto& shop : shops_) {
      if (shop.till) shop.till->audit();
    }
    std::ranges::for_each(check_senders(*options_.members.front()), reporter_.violated);
    if (check_records()) check_rest();
    for (auto& shop : shops_) check_store(shop);
  }
  std::uint64_t keys_read = 0;
  std::uint64_t bytes = 0;
  for (const auto& shop : shops_) {
    keys_read += shop.satellite->book().keys_read();
    bytes += shop.satellite->line().bytes;
  }
  auto text = std::format("satellites: {} faults, {} kB, {} changed keys read, {} reports checked",
                          faults_, bytes / 1000, keys_read, reports_checked_);
  if (options_.uploads) text += std::format(", {} entries uploaded", entries_checked());
  if (hostile_) {
    text += std::format("; a hostile one got records {} times, and was dropped {} times",
                        hostile_->replies_with_records(), hostile_->links_dropped());
  }
  return text;
}

std::uint64_t SatelliteRun::entries_checked() const {
  std::uint64_t entries = 0;
  for (const auto& shop : shops_) entries += shop.till ? shop.till->entries_checked() : 0;
  return entries;
}

bool SatelliteRun::await(core::Duration timeout, const std::function<bool(Shop&)>& holds) {
  const auto end = timeline_.time() + timeout;
  while (!std::ranges::all_of(shops_, holds) && timeline_.time() < end)
    timeline_.run_until(timeline_.time() + 500ms);
  return std::ranges::all_of(shops_, holds);
}

void SatelliteRun::heal() {
  reporter_.tell("the faults of the satellites have ended");
  is_healed_ = true;
  set_quiet(true);
  if (hostile_) hostile_->stop();
  const auto& member = *options_.members.front();
  for (auto& shop : shops_) {
    auto& satellite = *shop.satellite;
    if (shop.end_fault) std::exchange(shop.end_fault, nullptr)();
    // After an accident, the members may have ended up in a cluster with another secret.
    if (satellite.host().cluster() != member.cluster()) replace_disk(shop);
    if (shop.till) {
      shop.till->stop();
      shop.till->let_members_write(true);
    }
    satellite.start();
    satellite.host().calm_down();
    // As `starling check` does.
    if (!shop.has_rotten) continue;
    std::set<core::Bytes> damaged;
    for (const auto& key : satellite.host().everything().corrupt)
      damaged.emplace(core::key_for_users(key));
    read_keys(satellite.host(), damaged, [](const KeyReadings&) {});
  }
}

// A satellite that has written while its clock was ahead keeps that lead for a while, as a member
// does.
void SatelliteRun::wait_out_leads() {
  timeline_.run_until(timeline_.time() + 5s);
  std::int64_t lead_ms = 0;
  for (auto& shop : shops_) {
    const auto status = shop.satellite->host().status(node::Node::Members::none);
    if (status) lead_ms = std::max(lead_ms, status->clock_lead_ms);
  }
  if (lead_ms <= core::limits::clock_close_ms) return;
  skip_(1ms * stability::end_of_lead_ms(lead_ms) + 1min);
  // Only now can the members be complete beyond the records that a wrong clock has stamped.
  timeline_.run_until(timeline_.time() + 2 * satellite::limits::watermarks_pause);
  set_quiet(true);
}

bool SatelliteRun::await_sync() {
  if (await(satellite_syncs_within, [this](Shop& shop) { return has_news_of_quiet(shop); }))
    return true;
  for (auto& shop : shops_) {
    if (has_news_of_quiet(shop)) continue;
    shop.satellite->reporter().violated(
        {Invariant::satellite_catches_up, text_of_state(*shop.satellite)});
  }
  return false;
}

void SatelliteRun::check_reads() {
  const auto answered = std::make_shared<std::set<const Shop*>>();
  for (auto& shop : shops_)
    compare_reads(shop, Invariant::satellite_equals_members,
                  [answered, &shop] { answered->insert(&shop); });
  if (!await(1min, [&](Shop& shop) { return answered->contains(&shop); }))
    reporter_.violated(
        {Invariant::calls_are_answered, "a read of a satellite's keys got no reply"});
}

// One comparison must be enough, unless the members purge during it.
bool SatelliteRun::check_records() {
  auto& member = *options_.members.front();
  const auto purge_state = [this] {
    std::vector<std::pair<core::Hlc, std::size_t>> state;
    for (auto* const one : options_.members) {
      if (one->is_up())
        state.emplace_back(one->status(node::Node::Members::none)->horizon,
                           one->everything().records.size());
    }
    return state;
  };
  const auto is_equal = [&](Shop& shop) { return !what_differs(*shop.satellite, member); };
  for (int round = 0; round < 6; ++round) {
    const auto before = purge_state();
    skip_(satellite::limits::comparison_interval);
    set_quiet(true);
    if (!await_sync()) return false;
    // The comparison begins only when the open poll has ended, which already counts as in sync.
    if (await(satellite::limits::poll_timeout, is_equal)) return true;
    if (purge_state() == before) break;
    timeline_.run_until(timeline_.time() + 1min);
  }
  for (auto& shop : shops_) {
    if (const auto difference = what_differs(*shop.satellite, member))
      shop.satellite->reporter().violated({Invariant::satellite_equals_members, *difference});
  }
  return false;
}

// Each satellite may poll, and compare once more.
void SatelliteRun::check_rest() {
  constexpr auto rest = 1min;
  constexpr std::uint64_t poll_bytes_max = 600;
  std::map<const Shop*, std::pair<std::uint64_t, std::uint64_t>> before;
  for (auto& shop : shops_)
    before[&shop] = {shop.satellite->status().comparisons, shop.satellite->line().bytes};
  timeline_.run_until(timeline_.time() + rest);
  for (auto& shop : shops_) {
    const auto comparisons = shop.satellite->status().comparisons - before[&shop].first;
    const auto bytes = shop.satellite->line().bytes - before[&shop].second;
    const auto bytes_max = poll_bytes_max * (rest / satellite::limits::poll_timeout + 1);
    if (comparisons == 1 || (comparisons == 0 && bytes <= bytes_max)) continue;
    shop.satellite->reporter().violated(
        {Invariant::satellite_comes_to_rest,
         std::format("{} comparisons and {} bytes in a quiet minute; {}", comparisons, bytes,
                     text_of_state(*shop.satellite))});
  }
}

void SatelliteRun::check_store(Shop& shop) {
  auto& host = shop.satellite->host();
  const auto& violated = shop.satellite->reporter().violated;
  Stored stored{.records = {}, .derived = {}, .now_ms = host.node_time().ms()};
  for (const auto& one : host.everything().records) stored.records[one.key] = one.record;
  for (const auto& one : host.derived().records) stored.derived[one.key] = one.record;
  std::ranges::for_each(check_metadata(0, stored), violated);
  std::ranges::for_each(check_swept(0, stored), violated);
  std::ranges::for_each(check_counts(*host.status(), stored.records), violated);

  std::set<core::Bytes> bases;
  for (const auto& key : std::views::keys(stored.records)) bases.emplace(core::key_for_users(key));
  for (const auto& key : std::views::keys(stored.derived))
    bases.emplace(core::base_of_derived(key));
  const auto own_prefix = core::begin_of_user_keys("own-", local_database);
  const auto streams = shop.satellite->scope().streams();
  for (const auto& base : bases) {
    if (is_under_write_prefix(shop.satellite->scope(), base)) continue;
    if (std::ranges::contains(streams, base)) continue;
    if (is_in_scope(shop.satellite->scope(), base) || base.starts_with(own_prefix)) continue;
    violated({core::space_of(base) == local_database ? Invariant::satellite_keeps_own_keys
                                                     : Invariant::satellite_stays_in_scope,
              "it still has records or metadata of " + text_of_key(base)});
    break;
  }
  const auto lost =
      std::ranges::count_if(shop.own_keys, [&](const auto& key) { return !bases.contains(key); });
  if (lost > 0)
    violated({Invariant::satellite_keeps_own_keys, std::format("it has lost {} keys", lost)});

  const auto ahead_ms =
      host.node_time().signed_ms() - options_.members.front()->node_time().signed_ms();
  if (std::abs(ahead_ms) > core::limits::clock_close_ms)
    violated({Invariant::satellite_catches_up, std::format("its clock is {} ms ahead", ahead_ms)});
}

}
