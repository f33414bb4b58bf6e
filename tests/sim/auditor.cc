#include "sim/auditor.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <format>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "core/key.h"
#include "core/limits.h"
#include "membership/roster.h"
#include "node/api/options.h"
#include "sim/agreement.h"
#include "sim/metadata_check.h"
#include "support/writes.h"
#include "wire/codec.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

}

Auditor::Auditor(const Plan& plan, Timeline& timeline, Network& network, Clients& clients,
                 TypedClients& typed, const Incidents& incidents, Logbook& logbook,
                 Cluster& cluster)
    : plan_{plan},
      timeline_{timeline},
      network_{network},
      clients_{clients},
      typed_{typed},
      incidents_{incidents},
      logbook_{logbook},
      cluster_{cluster},
      began_{timeline.time()},
      next_batch_(plan.hosts + plan.spares, 1),
      roster_members_(plan.hosts + plan.spares) {}

// A host whose clock was far ahead sets records aside before its node starts.
void Auditor::note_set_aside(std::size_t host, const Contents& before) {
  const auto held = cluster_.contents_of(host);
  logbook_.add(
      check_kept(before, held, cluster_.at(host).set_aside(), cluster_.at(host).node_time()));
  for (const auto& [key, record, winner, found, bytes, mark] :
       cluster_.at(host).rescued().records) {
    typed_.book().on_set_aside(host, key, record);
    if (held.contains(key)) continue;
    if (!holdings_.on_set_aside(cluster_.book_of(host), key, Rank{record.head})) continue;
    clients_.on_dropped(host, key);
  }
}

// Corruption is found by a read. Reads the corrupted keys again when the index is complete.
void Auditor::read_rotten() {
  timeline_.after(3s, [this] {
    for (const auto& [host, key] : incidents_.rotten) clients_.read(host, key);
  });
}

void Auditor::add_in_hindsight(Violations violations) {
  for (auto& violation : violations) {
    if (!violation.excuse) violation.excuse = excuse_in_hindsight(violation);
    if (violation.excuse && logbook_.allows(*violation.excuse)) continue;
    if (const auto excuse = excuse_after_absence(violation)) violation.excuse = excuse;
  }
  logbook_.add(violations);
}

Stored Auditor::stored_on(std::size_t host) {
  auto everything = cluster_.at(host).everything();
  Stored stored;
  stored.now_ms = latest_time_.ms();
  for (auto& listed : everything.records) {
    if (is_typed(listed.key) || is_uploaded(listed.key))
      stored.records.emplace(std::move(listed.key), std::move(listed.record));
  }
  for (auto& listed : cluster_.at(host).derived().records) {
    stored.derived.emplace(std::move(listed.key), std::move(listed.record));
  }
  for (const auto& corrupt : everything.corrupt) {
    const auto key = core::key_for_users(corrupt);
    const auto faults = check_metadata(host, stored).size();
    std::erase_if(stored.records,
                  [&](const auto& one) { return core::key_for_users(one.first) == key; });
    std::erase_if(stored.derived,
                  [&](const auto& one) { return core::base_of_derived(one.first) == key; });
    logbook_.tally().add(Exemption::corrupt_record, faults - check_metadata(host, stored).size());
  }
  return stored;
}

// An element that arrives after the delete of its key is missing from the cuts in between. So is
// the reset of a counter's share that arrives after another SET. A repair at such a cut sends the
// element's newest version, and any sibling that the peer has just replaced.
bool Auditor::may_differ_by_delete(std::size_t host, const ports::KeyedRecord& given,
                                   core::Hlc now) {
  if (!core::is_element(given.key)) return core::space_of(given.key) == core::siblings;
  if (given.record.head.is_dead_when_made()) return true;
  // A host reinstates the TTL record of an overwritten counter if the resets arrive after it.
  if (core::is_ttl_record(given.key) && given.record.head.kind == core::ChangeKind::ttl_limit)
    return true;
  const auto contents = cluster_.contents_of(host);
  const auto base = contents.find(core::Bytes{core::key_for_users(given.key)});
  if (base == contents.end() || !base->second.head.tombstone) return false;
  const auto kept_until =
      core::cut_of(base->second.head.stamp.hlc).second + core::limits::cuts_kept;
  return core::cut_of(now).second <= kept_until;
}

// Prints changes of horizon, completeness and roster.
void Auditor::log_standing(std::size_t host, const ports::Batch& changes) const {
  for (const auto& [meta, bytes] : changes.meta) {
    if (meta == ports::Meta::horizon || meta == ports::Meta::completeness) {
      logbook_.tell(std::format("host {}: {} {}", host,
                                meta == ports::Meta::horizon ? "horizon" : "complete up to",
                                core::Hlc{node::decode_meta_number(bytes)}.ms()));
    }
    const auto roster = membership::Roster::decode(meta == ports::Meta::roster ? bytes : "");
    if (!roster) continue;
    std::string members;
    for (const auto& interval : roster->membership_history().intervals()) {
      const auto [id, since, until, lost] =
          std::tuple{interval.id, interval.since, interval.until, interval.lost};
      members += std::format(" {}:{}-{}", core::to_text(id).substr(0, 4), since.ms(),
                             until == stability::MembershipInterval::still
                                 ? std::string{}
                                 : std::format("{}", until.ms()));
      if (lost != core::Hlc{}) members += std::format("!{}", lost.ms());
      if (interval.newest != core::Hlc{})
        members +=
            std::format("(received {}, newest {})", interval.received.ms(), interval.newest.ms());
    }
    logbook_.tell(std::format("host {}: roster:{}", host, members));
  }
}

void Auditor::log_records(std::size_t host, const ports::Batch& changes) {
  const auto log = [&](std::string_view verb, const core::Bytes& key,
                       const core::RecordHead& head) {
    logbook_.tell(
        std::format("host {} {} {} of {}, {}", host, verb, text_of_key(key), rank_text(Rank{head}),
                    head.tombstone ? "a tombstone" : std::format("expiry {}", head.expiry_ms)));
  };
  for (const auto& [key, head] : changes.removals) log("removes", key, head);
  for (const auto& one : testing::writes_of(changes))
    log(one.is_ours ? "writes" : "takes", one.key, one.after.head);
  for (const auto& [key, record, mark] : changes.rescues) log("sets aside", key, record.head);
  for (const auto& one : changes.conflicts) log("journals", one.key, one.record.head);
}

void Auditor::on_confirmed(std::size_t host, node::Ack ack, core::Hlc written) {
  const bool needs_site = ack == node::Ack::two_sites;
  if (plan_.knobs.pairs.answers_alone) {
    const auto pairs = cluster_.at(host).status(node::Node::Members::none)->pairs;
    if ((needs_site ? pairs.two_sites : pairs.two_hosts).state != node::PairStatus::State::ready)
      return;
  }
  const auto counts = [&](std::size_t other) {
    return needs_site ? cluster_.at(other).site() != cluster_.at(host).site() : other != host;
  };
  std::vector<std::size_t> others;
  for (std::size_t other = 0; other < cluster_.size(); ++other) {
    if (counts(other)) others.push_back(other);
  }
  // Until a clone is noticed, it and its original are one member, with the site of either. The
  // write must still be on two disks.
  std::vector<std::size_t> copies;
  const auto has_copied_id = [this](std::size_t one) {
    return incidents_.copied.contains(cluster_.at(one).id());
  };
  for (const auto& fault : plan_.faults) {
    if (fault.kind != FaultKind::clone || std::ranges::contains(fault.hosts, host)) continue;
    if (std::ranges::any_of(fault.hosts, has_copied_id) && std::ranges::any_of(fault.hosts, counts))
      copies.insert(copies.end(), fault.hosts.begin(), fault.hosts.end());
  }
  ++logbook_.stats().confirmed_by_pair;
  logbook_.add(pairs_.on_confirmed(host, ack, written, others, copies));
}

void Auditor::on_synced(std::size_t host) {
  pairs_.on_synced(host, cluster_.at(host).batches_synced());
  if (cluster_.is_thief(host)) return;
  holdings_.on_synced(cluster_.book_of(host), cluster_.at(host).batches_synced());
  stamps_.on_synced(host, cluster_.at(host).batches_synced());
  typed_.book().on_synced(host, cluster_.at(host).batches_synced());
}

void Auditor::on_started(std::size_t host) {
  const auto contents = cluster_.contents_of(host);
  siblings_.on_start(host, contents);
  if (plan_.knobs.pairs.is_on) {
    pairs_.on_start(host, cluster_.at(host).batches_written(), cluster_.at(host).everything());
    pairs_.on_synced(host, cluster_.at(host).batches_synced());
  }
  conflicts_.on_start(host, contents);
  typed_.book().on_start(host, contents);
  next_batch_[host] = cluster_.at(host).batches_written() + 1;
}

void Auditor::check_roster_at_start(std::size_t host) {
  const auto roster = cluster_.at(host).roster();
  auto known = roster_members_[host];
  std::erase_if(known, [&](auto id) { return roster.membership_history().find(id) == nullptr; });
  const auto forgotten = std::erase_if(known, [&](auto id) { return !roster.contains(id); });
  const auto members = std::min(known.size(), cluster_.at(host).status()->roster_members);
  logbook_.add(check_roster(host, roster_members_[host].size() - forgotten, members));
}

void Auditor::before_down(std::size_t host) {
  if (!is_audited_) check_counters(host);
  check_node_time(host);
  roster_members_[host].clear();
  const auto status = cluster_.at(host).status();
  for (const auto& member : status->members) {
    if (member.is_in_roster && status->roster_members > 0)
      roster_members_[host].push_back(member.id);
  }
}

void Auditor::on_down(std::size_t host, std::uint64_t left, bool has_lost_power) {
  holdings_.on_down(cluster_.book_of(host), left, has_lost_power);
  stamps_.on_down(host, cluster_.at(host).id(), left, has_lost_power);
}

void Auditor::on_rot(std::size_t host, const core::Bytes& key, const core::Record& record) {
  holdings_.on_rot(cluster_.book_of(host), key);
  siblings_.on_rot(host, key);
  typed_.book().on_rot(host, key, record);
}

void Auditor::check_sent(std::size_t host, const node::Frame& frame, core::BytesView bytes) {
  if (const auto given = given_records(frame); !given.empty() && !cluster_.is_thief(host)) {
    const auto status = cluster_.at(host).status(node::Node::Members::none);
    // A host that has just found a corrupt record is behind, but may still send what was requested
    // before. And any host may send the version that is corrupt elsewhere.
    const bool is_rotten = std::ranges::any_of(incidents_.rotten, [&](const auto& one) {
      return one.first == host ||
             std::ranges::contains(given, one.second, &ports::KeyedRecord::key);
    });
    logbook_.add(with_excuse(check_gives(*status, given, holdings_.late_writers()),
                             excuse_if(is_rotten, Exemption::corrupt_record)));
    if (plan_.is_calm && !has_repaired_values_) {
      has_repaired_values_ = !std::ranges::all_of(given, [&](const auto& one) {
        if (may_differ_by_delete(host, one, frame.hlc)) return true;
        logbook_.tell(std::format("host {} repairs {} of {} without a fault", host,
                                  text_of_key(one.key), rank_text(Rank{one.record.head})));
        return false;
      });
    }
  }
  const auto* rumours = std::get_if<gossip::Rumours>(&frame.body);
  if (rumours != nullptr && rumours->route == gossip::Route::own) {
    for (const auto& [key, record] : *rumours->records) {
      stamps_.on_rumour(host, record.head.made(), cluster_.at(host).batches_synced());
    }
  }
  if (rumours != nullptr && bytes != wire::encode_link_frame(frame)) {
    logbook_.add(check_wire("a shared rumour", "it was encoded for another receiver"));
  }
}

void Auditor::on_received(std::size_t to, const node::Frame& frame) {
  siblings_.on_received(to, given_records(frame));
  typed_.book().on_received(to, given_records(frame));
  if (const auto* rumours = std::get_if<gossip::Rumours>(&frame.body)) {
    siblings_.on_received(to, *rumours->records);
    typed_.book().on_received(to, *rumours->records);
  }
}

void Auditor::on_stored(std::size_t host, const ports::Batch& everything) {
  const bool is_forgotten = incidents_.retired.contains(cluster_.at(host).id());
  if (plan_.knobs.pairs.is_on)
    pairs_.on_batch(host, cluster_.at(host).batches_written() + 1, everything);
  leaks_.on_batch(host, everything, timeline_.time(), is_forgotten);
  if (cluster_.is_thief(host)) {
    // It has no clients, but may withdraw the loser of a type conflict under the stolen id.
    if (std::ranges::any_of(everything.records.all(), &ports::Change::is_ours))
      stamps_.on_shared(cluster_.at(host).id());
    return;
  }
  const auto now = cluster_.at(host).node_time();
  latest_time_ = std::max(latest_time_, now);
  note_removals(everything);
  if (cluster_.at(host).node().disk().is_low_on_space())
    holdings_.on_low_disk(cluster_.book_of(host));
  logbook_.add(check_stubs(host, everything, now));
  siblings_.on_batch(host, everything);
  for (const auto& change : everything.records.writes()) {
    if (core::space_of(change.key) == core::siblings)
      holdings_.on_sibling(core::key_for_users(change.key));
  }
  auto changes = without_siblings(everything);
  if (logbook_.has_story()) log_standing(host, changes);
  if (logbook_.has_story()) log_records(host, changes);
  const auto horizon = holdings_.horizon_of(cluster_.book_of(host));
  for (const auto& [key, head] : changes.removals) {
    has_passed(horizon, head) ? check_has_ended(host, head) : clients_.on_dropped(host, key);
  }
  for (const auto& removal : changes.removals) {
    if (!has_passed(horizon, removal.before) &&
        holdings_.may_discard(cluster_.book_of(host), removal))
      typed_.book().on_set_aside(host, removal.key, {removal.before});
  }
  holdings_.on_batch(cluster_.book_of(host), next_batch_[host], changes, now);
  if (const auto next = holdings_.horizon_of(cluster_.book_of(host)); next > horizon)
    check_window(host, next);
  typed_.book().on_batch(host, next_batch_[host], changes, now);
  typed_.book().set_behind(host, holdings_.is_behind(cluster_.book_of(host)));
  stamps_.on_batch(host, cluster_.at(host).id(), next_batch_[host]++, changes);
  clients_.history().on_batch(host, changes);
  // Accidents take records from a disk, or let two hosts write under one id. And until a returning
  // host has a horizon under its new id, the books do not know which records it may have purged.
  const bool is_entering = incidents_.returned.contains(host) &&
                           holdings_.horizon_of(cluster_.book_of(host)) == core::Hlc{};
  if (plan_.profile == Profile::ordinary && !is_entering)
    logbook_.add(bounds_.on_batch(cluster_.book_of(host), changes, clients_.history(), holdings_));
  logbook_.stats().purged += changes.removals.size();
  logbook_.stats().horizon_moves += static_cast<std::uint64_t>(std::ranges::count(
      changes.meta, ports::Meta::horizon, &std::pair<ports::Meta, core::Bytes>::first));
  conflicts_.on_batch(host, without_ruled_keys(std::move(changes)), now, horizon);
}

void Auditor::note_final_roster() { last_history_ = cluster_.at(0).roster().membership_history(); }

void Auditor::on_new_id(std::size_t host, core::NodeId former_book) {
  // A host whose clock was far ahead goes on below the stamps that it has set aside.
  if (std::ranges::contains(plan_.faults, FaultKind::clocks_ahead, &Fault::kind)) {
    stamps_.on_new_disk(host);
  }
  holdings_.on_renewed(former_book, cluster_.book_of(host));
  roster_members_[host].clear();
}

void Auditor::on_unnoticed_copy(std::size_t host) {
  stamps_.on_shared(cluster_.at(host).id());
  note_fork(host);
}

Holdings::Image Auditor::held_by(std::size_t host) const {
  return holdings_.image_of(cluster_.book_of(host), cluster_.at(host).batches_written());
}

// The host has another disk: the checkers forget what it issued, served and knew before.
void Auditor::forget_past(std::size_t host) {
  stamps_.on_new_disk(host);
  clients_.on_new_disk(host);
  conflicts_.on_new_disk(host, cluster_.contents_of(host));
  roster_members_[host].clear();
}

}
