#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <numeric>
#include <ranges>
#include <string>
#include <utility>

#include "core/limits.h"
#include "node/limits.h"
#include "node/node.h"
#include "text/words.h"

namespace starling::node {
namespace {

const char* reason_of(Refusal refusal) {
  switch (refusal) {
    case Refusal::loading:
      return "opening its store";
    case Refusal::first_sync:
      return "its first sync is running";
    case Refusal::no_roster:
      return "waiting for the first response from its cluster";
    case Refusal::new_id:
      return "restarting, under a new id or at the corrected time";
    case Refusal::disk_full:
      return "its disk is full";
    case Refusal::rules:
      return "it violates the rules of the fleet";
    case Refusal::not_running:
      return "stopping";
    case Refusal::leaving:
      return "it is leaving the cluster";
    case Refusal::left:
      return "it has left the cluster";
    case Refusal::forgotten:
      return "it was removed from the cluster";
    case Refusal::record_ahead:
    case Refusal::value_in_transit:
    case Refusal::corrupt:
    case Refusal::too_large:
    case Refusal::too_many_elements:
    case Refusal::too_many_attempts:
    case Refusal::alone:
    case Refusal::unconfirmed:
    case Refusal::overloaded:
    case Refusal::out_of_scope:
    case Refusal::not_uploadable:
    case Refusal::expired_early:
      break;  // These refuse single calls, not all writes.
  }
  return "overloaded";
}

// A prefix that is added later leaves a satellite ready. Otherwise one change of a scope would take
// all its satellites out of service at once.
bool awaits_first_download(const satellite::MirrorStatus& mirror) {
  if (!mirror.scope) return true;
  return !mirror.loading.empty() && !mirror.has_loaded_any;
}

// Users need not know that write prefixes are downloaded in another way.
void add_download(const satellite::UploadStatus& uploads, satellite::MirrorStatus& mirror) {
  using enum satellite::MirrorStatus::State;
  mirror.records_stored += uploads.rows_downloaded;
  if (uploads.loading.empty()) return;
  mirror.loading.insert(mirror.loading.end(), uploads.loading.begin(), uploads.loading.end());
  mirror.has_loaded_any = !uploads.is_first_download;
  if (mirror.state == in_sync) mirror.state = catching_up;
}

}

core::WallTime Node::time(core::Now now) {
  shared_.set_now(now);
  return {clock_.hlc().signed_ms()};
}

std::string Node::await_completeness(core::Hlc up_to) {
  tracker_.want_completeness();
  on(AwaitEquality{});
  for (const auto& [id, contact] : roster().contacts()) {
    const auto frontier = storage_.stability.frontier_of(id);
    if (id != shared_.options.id && frontier && core::end_of(*frontier) < up_to)
      return contact.name;
  }
  return {};
}

bool Node::is_empty() const {
  return storage_.is_loaded() && storage_.records.tombstones() == 0 &&
         storage_.records.live_records() == core::BySpace{};
}

Status Node::status(core::Now now, Members members) {
  shared_.set_now(now);
  const auto& index = storage_.index;
  Status status;
  status.id = options_.id;
  status.name = options_.name;
  status.uptime = clock_.uptime();
  const auto refusal = is_loading() ? Refusal::first_sync : replica_.writer.refusal();
  status.readiness = readiness_.readiness();
  if (status.is_ready() && clock_guard_.may_be_off()) status.readiness = Readiness::clock_off;
  // Only the verdict ends a catch-up: until then the node may still go back, and then repair.
  if (status.is_catching_up() && clock_guard_.is_off()) status.readiness = Readiness::clock_off;
  const auto* const uploader = satellites_.uploader();
  if (uploader != nullptr) {
    status.satellite = mirror()->status();
    status.uploads = uploader->status();
    if (status.uploads) add_download(*status.uploads, *status.satellite);
    if (status.is_running() && awaits_first_download(*status.satellite))
      status.readiness = Readiness::loading;
  }
  status.leave = uploader != nullptr ? uploader->leave_status() : handover_.status();
  status.forgotten_by = readiness_.forgotten_by();
  status.first_sync = readiness_.progress();
  status.is_index_loaded = storage_.is_loaded();
  status.records_loaded = replica_.records_loaded();
  status.is_frozen = shared_.is_frozen();
  status.write_refusal = refusal;
  if (refusal) status.refuses_writes = reason_of(*refusal);
  status.is_disk_low = storage_.disk.is_low_on_space();
  status.is_disk_full = storage_.disk.is_full();
  status.is_out_of_inodes = storage_.disk.is_out_of_inodes();
  status.disk_free_bytes = storage_.disk.free_bytes();
  status.disk_total_bytes = storage_.disk.total_bytes();
  status.disk_reserve_bytes = storage_.disk.reserve_bytes();
  if (const auto stall = sessions_.stall())
    status.stall = {name_of(stall->peer), stall->reason, stall->missing_records};
  status.hlc = clock_.hlc();
  status.clock_lead_ms = clock_.ahead_of_wall_ms();
  status.date_lead_ms = clock_.node_time().lead_ms();
  status.has_time_source = clock_.date().has_source();
  status.is_clock_confirmed = clock_.is_confirmed();
  status.cut = index.newest_cut();
  if (exchange_.may_send_roots()) status.root = index.root(index.newest_cut());
  status.live_records = storage_.records.live_records();
  status.expiring_records =
      storage_.records.dead().without_expired(storage_.records.expiring_records());
  status.keys = storage_.keys();
  status.max_ttl_seconds = storage_.max_ttl.seconds();
  for (const auto& [space, database] : storage_.max_ttl.databases()) {
    const auto ids = storage_.stability.membership_history().members();
    status.max_ttls[space] = {database.schedule, database.schedule.awaited(ids)};
  }
  status.metadata_entries = storage_.records.metadata_filter().entries();
  status.pending_sweeps = replica_.sweeper.pending();
  status.cached_record_bytes = storage_.records.cached_bytes();
  status.document_changes = storage_.records.document_changes();
  if (const auto completed = replica_.scrub().completed_at()) {
    status.scrubbed_ago = now.instant - *completed;
  }
  status.tombstones = storage_.records.tombstones();
  status.tombstone_bytes = storage_.records.tombstone_bytes();
  status.leaves = index.leaves();
  status.tree_bytes = index.tree_bytes();
  status.sketch_bytes = index.sketch_bytes();
  status.is_sketch_complete = index.has_sketch();
  status.settling_bytes = index.settling_bytes();
  status.settling_versions = index.settling_changes();
  status.pending_calls = storage_.pending_reads().operations() + local_calls_.waiting();
  status.sessions_open = sessions_.open();
  status.conflicts_last_hour = conflict_watch_.last_hour();
  status.conflict_alarm = options_.conflict_alarm;
  status.repair_rate = sessions_.rate();
  status.repair_batch_bytes = sessions_.batch_bytes();
  status.horizon_step_seconds = storage_.stability.step_seconds();
  status.unsynced_bytes = storage_.outbox.unsynced_bytes();
  status.roster_hash = storage_.stability.roster_hash();
  status.forgotten_ids = joining_.roster().forgotten_count();
  status.roster_members = replica_.has_begun() ? joining_.roster().size() : 0;
  status.is_joiner = joining_.is_joiner() || readiness_.is_returning();
  status.refused_peers = refused_peers_.list(
      clock_.instant(), [this](const auto& address) { return shared_.links.is_dialled(address); });
  status.conflict_rules = storage_.shared_conflict_rules();
  status.former_origin = joining_.former_origin();
  // A store restored from another member's backup had the id of that member, which may be
  // running.
  const auto* const former = members_.members().find(status.former_origin);
  if (status.former_origin && former != nullptr) {
    const auto row = status_of(*former);
    if (row.is_linked || (row.is_distant && row.state == membership::MemberState::alive))
      status.former_origin = {};
  }
  status.counters = counters_;
  static_cast<replica::Counters&>(status.counters) = storage_.counters;
  rumours_.fill_status(status);
  status.history = past_.status();
  status.pairs = sync_replication_.status();
  add_stability(status);
  status.is_large = neighbours_.is_large();
  status.metered_mesh_links = neighbours_.count_metered_mesh_links();
  if (members == Members::all) add_members(status);
  return status;
}

MemberMetrics Node::own_metrics() {
  const auto own = status(clock_.present(), Members::none);
  const auto cut = [](auto number) {
    return static_cast<std::uint32_t>(std::min<std::uint64_t>(number, UINT32_MAX));
  };
  using core::ms_of;
  const auto roster = storage_.stability.membership_history().members();
  const auto partner = std::ranges::find(roster, own.pairs.partner);
  const auto& day = own.pairs.day;
  return {.keys = cut(std::reduce(own.keys.begin(), own.keys.begin() + core::databases)),
          .tombstones = cut(own.tombstones),
          .conflicts_last_hour = cut(own.conflicts_last_hour),
          .disk_used_percent = cut(storage_.disk.used_percent()),
          .lag_p99_ms = own.record_lag_p99 ? std::max(cut(ms_of(*own.record_lag_p99)), 1U) : 0,
          .uptime_seconds = cut(ms_of(own.uptime) / 1000),
          .pairing = partner == roster.end() ? Pairing::none : own.pairs.pairing,
          .partner_index = static_cast<std::uint32_t>(partner - roster.begin()),
          .has_writes = day.writes > 0,
          .coherence_per_million = cut(day.per_million().value_or(0)),
          .times_alone = cut(day.times_alone),
          .alone_seconds = cut((day.alone_ms + 999) / 1000),
          .answered_alone = cut(day.answered_alone)};
}

std::size_t Node::position_of(core::BytesView key, std::size_t parts) const {
  const auto& index = storage_.index;
  const auto all = std::max<std::uint64_t>(index.newest().count, 1);
  return std::min(parts - 1, index.records_before(key) * parts / all);
}

void Node::add_stability(Status& status) {
  const auto& stability = storage_.stability;
  status.horizon = stability.horizon();
  if (status.horizon != core::Hlc{}) {
    const auto now_ms = std::max(status.hlc.ms(), status.horizon.ms());
    status.horizon_age = std::chrono::milliseconds{now_ms - status.horizon.ms()};
  }
  const auto& dead = storage_.records.dead();
  status.expired_records = std::reduce(dead.expired().begin(), dead.expired().end());
  status.expired_bytes = dead.expired_bytes();
  status.dead_bytes = dead.bytes().total();
  status.keep_deletes_bytes = options_.window.bytes_max;
  status.keep_deletes = std::chrono::milliseconds{options_.window.keep_ms};
  status.tombstone_window =
      std::min(status.keep_deletes, status.horizon_age.value_or(status.keep_deletes));
  status.completeness = stability.completeness();
  status.is_current = stability.is_current();
  status.acknowledged = tracker_.acknowledgement();
  status.rescued_records = storage_.records.rescued().unsent;
  status.rescued_unmarked = storage_.records.rescued().unmarked;
  if (const auto& held = horizon_watch_.held()) {
    status.held_by = {held->by, name_of(held->by), held->acknowledged,
                      clock_.instant() - held->since};
  }
}

MemberStatus Node::status_of(const membership::Member& member) const {
  const auto now = clock_.instant();
  const auto& roster = joining_.roster();
  const auto id = member.id;
  MemberStatus row;
  row.id = id;
  row.name = member.name;
  row.address = member.address;
  if (!membership::has_host(row.address)) row.address = shared_.links.met_at(id);
  row.state = member.state;
  row.is_in_roster = roster.contains(id);
  if (const auto* const contact = roster.find(id)) {
    row.inviter = contact->inviter;
    row.key = contact->key;
  }
  row.is_linked = shared_.links.is_up(id);
  row.is_metered = shared_.links.is_metered(id);
  if (const auto* const protection = shared_.links.protection_of(id)) {
    row.protection = *protection;
    row.version = shared_.links.version_of(id);
  }
  row.heard_ago = now - member.heard_at;
  row.is_udp_blocked = paths_.is_blocked(id);
  row.is_tcp_blocked = paths_.has_only_datagrams(id, now);
  row.offset_ms = clock_guard_.wall_offset_ms(id);
  row.clock_gap = clock_guard_.gap_to(id);
  if (const auto* peer = heartbeats_.peer(id)) {
    row.is_frozen = peer->is_frozen;
    if (peer->differs) row.differs_since = peer->differs_since;
    if (peer->differs && !peer->unmatched.empty()) row.differs_until = peer->unmatched.back().cut;
  }
  if (!row.is_linked && !member.is_gone()) row.version.release = member.release;
  row.site = member.site;
  row.role = member.role;
  row.condition = member.condition;
  row.is_distant = neighbours_.is_distant(id);
  // Other members may have heard it long after this node did, until a minute before their claim.
  if (!row.is_linked && member.state != membership::MemberState::alive)
    row.heard_ago = std::min(now - member.heard_at, now - member.since + std::chrono::minutes{1});
  if (row.is_distant) {
    row.is_frozen = (member.condition & membership::condition::frozen) != 0;
    row.offset_ms.reset();
    // Only its neighbours hear the member. Their claim shows roughly when it fell silent.
    row.heard_ago = now - member.since;
    if (member.state == membership::MemberState::alive) {
      row.heard_ago.reset();
      if (const auto since = neighbours_.isolated_since(); since && !row.is_tcp_blocked) {
        row.state = membership::MemberState::suspect;
        row.heard_ago = now - *since;
      }
    }
  }
  // The first news of the member was that it is gone, and claims do not say since when.
  if (member.is_gone() && !member.is_reachable && member.since == member.heard_at)
    row.heard_ago.reset();
  return row;
}

void Node::add_members(Status& status) {
  const auto& roster = joining_.roster();
  status.members.push_back({.id = status.id,
                            .name = status.name,
                            .address = members_.self().address,
                            .is_self = true,
                            .is_in_roster = roster.contains(status.id),
                            .is_frozen = shared_.is_frozen(),
                            .inviter = options_.inviter,
                            .site = options_.site,
                            .condition = members_.self().condition,
                            .role = members_.self().role});
  if (const auto* const contact = roster.find(status.id)) {
    status.members.front().key = contact->key;
  }
  const bool has_equal_neighbour = progress_.has_equal_neighbour();
  for (const auto& member : members_.members().rows()) {
    auto row = status_of(member);
    auto facts = progress_.facts_of(member);
    facts.has_equal_neighbour = has_equal_neighbour;
    facts.repair_problem = sessions_.sync_problem_of(member.id);
    judge_equality(row, facts);
    if (row.is_in_roster || row.is_linked) status.members.push_back(std::move(row));
  }
  status.returnable = roster.valid_return_keys();
  std::erase_if(status.returnable, [](const auto& host) { return host.name.empty(); });
  status.earlier_ids = joining_.count_earlier_ids();
  status.has_host_id = shared_.options.host != 0;
  status.awaited_upgrades = joining_.awaited_upgrades();
  status.removes_automatically = roll_calls_.is_automatic();
  status.overdue_without_hub = roll_calls_.overdue_without_hub();
  status.overdue_without_quorum = roll_calls_.overdue_without_quorum();
  for (const auto& [id, contact] : roster.contacts()) {
    if (id == status.id || members_.members().find(id) != nullptr) continue;
    // This member has not been heard since the start, but it still counts for the horizon.
    status.members.push_back(
        {.id = id,
         .name = contact.name,
         .address = contact.address.empty() ? shared_.links.met_at(id) : contact.address,
         .state = membership::MemberState::dead,
         .is_in_roster = true,
         .inviter = contact.inviter,
         .key = contact.key});
  }
  if (readiness_.is_returning())
    std::erase_if(status.members, [&](const auto& row) { return row.id == status.former_origin; });
  for (auto& row : status.members)
    row.counts_for_majority = row.is_in_roster && roster.find(row.id)->standing.is_voter();
  std::ranges::sort(status.members.begin() + 1, status.members.end(), {}, &MemberStatus::name);
}

void Node::watch_conflicts() {
  const auto now = clock_.instant();
  conflict_watch_.look(storage_.counters.conflicts, now);
  if (!conflict_watch_.take_due(now)) return;
  out_.notice(core::Severity::warning, "conflict",
              std::to_string(conflict_watch_.last_hour()) +
                  " writes were lost to conflicts in the last hour because members changed the "
                  "same keys concurrently. The losing versions are kept; to see them, run starling "
                  "conflicts list --since 1h");
}

void Node::watch_paths() {
  const auto blocked = paths_.take_news(clock_.instant());
  if (blocked.empty()) return;
  constexpr std::size_t named_max = 3;
  const auto name = [this](core::NodeId peer) { return name_of(peer); };
  auto names = text::join(blocked | std::views::take(named_max) | std::views::transform(name));
  if (blocked.size() > named_max) {
    names += " and " + std::to_string(blocked.size() - named_max) + " others";
  }
  out_.immediately(
      core::Notice{core::Severity::info, "udp",
                   "UDP datagrams are not reaching " + names +
                       "; falling back to TCP, which costs about 200 extra bytes per second"});
}

bool Node::is_unlinked_member(core::NodeId peer) const {
  return joining_.roster().contains(peer) && !shared_.links.is_up(peer);
}

std::string Node::name_of(core::NodeId id) const {
  if (id == options_.id) return options_.name;
  const auto* member = members_.members().find(id);
  if (member != nullptr && !member->name.empty()) return member->name;
  return joining_.name_of(id);
}

void Node::watch_horizon() {
  const auto now = clock_.instant();
  const auto& stability = storage_.stability;
  HorizonWatch::Observation observation{.self = options_.id,
                                        .is_waited_for = tracker_.is_purge_overdue(),
                                        .is_frozen = shared_.is_frozen(),
                                        .is_short_of_space = sessions_.is_short_of_space(),
                                        .newest = storage_.index.newest_cut(),
                                        .step_seconds = stability.step_seconds(),
                                        .members = {}};
  if (!observation.is_waited_for) return horizon_watch_.look(observation, now);
  if (neighbours_.is_large() && observation.newest.second % core::limits::cuts_kept != 0) return;
  // Frontiers take longer over metered links, which may also lie behind a neighbour.
  const auto is_metered = [this](core::NodeId id) { return shared_.links.is_metered(id); };
  if (std::ranges::any_of(neighbours_.linked(), is_metered) ||
      (!neighbours_.is_large() && neighbours_.needs_forwarding())) {
    observation.step_seconds *= 2;
  }
  const auto frontier = stability.frontier();
  const auto acknowledged = stability.acknowledgements();
  const auto ids = joining_.roster().ids();  // In the same order as the two vectors above.
  const auto count = std::min({ids.size(), frontier.size(), acknowledged.size()});
  for (std::size_t at = 0; at < count; ++at) {
    observation.members.push_back({.id = ids[at],
                                   .frontier = frontier[at],
                                   .acknowledged = acknowledged[at],
                                   .is_away = !members_.members().is_present(ids[at])});
  }
  horizon_watch_.look(observation, now);
  if (!horizon_watch_.take_due(now)) return;
  const auto& held = *horizon_watch_.held();
  const auto minutes = std::chrono::duration_cast<std::chrono::minutes>(now - held.since).count();
  out_.notice(
      core::Severity::warning, "horizon",
      fmt::format("held back by {} for {} min, so {} tombstones cannot be purged; run starling "
                  "doctor for advice",
                  name_of(held.by), minutes, storage_.records.tombstones()));
}

PairProblem Node::pair_problem_of(const membership::Member& member) const {
  // Repairs may show low disk space before the member announces it.
  if ((member.condition & (membership::condition::disk_low | membership::condition::disk_full)) !=
          0 ||
      sessions_.sync_problem_of(member.id) == SyncProblem::no_space_there) {
    return PairProblem::no_space;
  }
  const auto gap = clock_guard_.gap_to(member.id);
  const bool is_ahead = gap && gap->ms < 0;
  return is_ahead ? PairProblem::clock : PairProblem::none;
}

membership::Condition Node::condition() const {
  namespace flag = membership::condition;
  const bool is_full = storage_.disk.is_full();
  membership::Condition found = 0;
  for (const auto& [holds, one] :
       {std::pair{is_full || replica_.writer.refusal() == Refusal::rules, flag::refuses_writes},
        {storage_.disk.is_low_on_space(), flag::disk_low},
        {is_full, flag::disk_full},
        {clock_guard_.is_off(), flag::clock_off},
        {shared_.is_frozen(), flag::frozen},
        {!storage_.stability.is_current(), flag::behind}}) {
    if (holds) found |= one;
  }
  // Release 0.4 cannot read this flag.
  if (storage_.are_all_upgraded && storage_.records.rescued().unsent > 0)
    found |= flag::has_unsent_rescued;
  if (roll_calls_.depends_on_stuck()) found |= flag::depends_on_stuck;
  return found | progress_.condition() | stuck_watch_.condition();
}

void Node::send_condition() {
  const auto now = clock_.instant();
  if (neighbours_.is_large() && condition_sent_at_ &&
      now < *condition_sent_at_ + limits::condition_pause)
    return;
  const auto present = condition();
  if (present == members_.self().condition) return;
  condition_sent_at_ = now;
  membership::Effects effects;
  members_.set_condition(present, effects);
  perform(std::move(effects));
}

LinkEconomy::Health Node::link_health() const {
  namespace flag = membership::condition;
  const bool is_loading = readiness_.is_in_first_sync();
  const auto condition = members_.self().condition;
  const bool is_uncompared = (condition & flag::uncompared) != 0;
  // A gateway is in step with its hubs, so a link to them cannot help a node with a wrong clock.
  const bool is_clock_off = (condition & flag::clock_off) != 0;
  LinkEconomy::Health health{.is_ready = !is_loading && !readiness_.is_catching_up(),
                             .needs_own_links = is_loading || sync_replication_.needs_other_site(),
                             .needs_second_host = sync_replication_.is_in_use()};
  if (is_uncompared && !is_clock_off) health.needs_own_links = true;
  // The site's other hosts must not suffer from this one's problems.
  const bool is_fit = handover_.is_serving() && !readiness_.forgotten_by() && !is_uncompared &&
                      (condition & flag::cannot_forward) == 0;
  if (is_fit && !health.is_ready) health.fitness = Uplink::starting;
  if (is_fit && health.is_ready && storage_.stability.is_current()) health.fitness = Uplink::ready;
  // A hub relies on nobody, and has many links.
  if (members_.self().role == membership::Role::hub) return health;
  const auto is_troubled = [&](core::NodeId peer) {
    const auto* const member = members_.members().find(peer);
    if (member != nullptr && (member->condition & flag::cannot_forward) != 0) return true;
    // Without a gateway's word, it may be the hub whose clock is wrong.
    const bool is_in_doubt =
        neighbours_.role_of(peer) == membership::Role::hub && !neighbours_.gateway();
    if (is_clock_off && !is_in_doubt) return false;
    return shared_.links.is_apart(peer) || sessions_.sync_problem_of(peer) != SyncProblem::none;
  };
  std::ranges::copy_if(neighbours_.linked(), std::back_inserter(health.troubled), is_troubled);
  return health;
}

void Node::check_invariants() const {
  storage_.stability.check_invariants();
  shared_.rumours.check_invariants();
  joining_.check_invariants();
  sessions_.check_invariants();
  local_calls_.check_invariants();
}

void Node::log_missing_links() {
  for (const auto& [peer, reason] : link_news_.take_missing(clock_.instant())) {
    const auto* member = members_.members().find(peer);
    if (member == nullptr || member->is_gone()) continue;
    link_news_.on_logged(peer);
    out_.immediately(core::Notice{core::Severity::info, "link",
                                  "disconnected from " + member->name + ": " + reason});
  }
}

}
