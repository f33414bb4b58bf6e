// The phase in which all faults have ended, but clients go on writing. Hosts must stay close, prove
// that they are equal, and purge deletes meanwhile. They must not do so while one lacks a record.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <format>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "core/key.h"
#include "sim/world.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration settled_within = 120s;  // Hosts join again, and catch up.
constexpr core::Duration proven_within = 45s;
constexpr core::Duration purged_within = 150s;
constexpr core::Duration lag_beside_sending = 10s;
constexpr core::Duration deprived_for = 30s;
const core::Bytes deleted_key = core::encode_key("deleted");
const core::Bytes withheld_key = core::encode_key("withheld");

}

bool World::await(Invariant invariant, core::Duration limit,
                  const std::function<std::optional<std::string>()>& what_is_missing) {
  const auto timeout = timeline_.time() + limit;
  while (const auto missing = what_is_missing()) {
    if (timeline_.time() >= timeout) {
      logbook_.add(
          {{invariant, std::format("not within {:.0f} s: {}", seconds_of(limit), *missing)}});
      return false;
    }
    timeline_.run_until(timeline_.time() + 1s);
  }
  logbook_.tell(std::format("under steady writes: {}", name_of(invariant)));
  return true;
}

// For all records, over each link of the narrow host.
core::Duration World::time_to_send() {
  if (!plan_.steady->narrow) return {};
  std::size_t bytes = 0;
  for (const auto& [key, record] : cluster_.contents_of(plan_.steady->writer)) {
    bytes += key.size() + record.value.size() + core::record_header_bytes_max;
  }
  bytes *= cluster_.links_of(*plan_.steady->narrow).size();
  return core::Duration{1s} * static_cast<std::int64_t>(bytes) / Network::narrow_bytes_per_second;
}

// Each host holds the writes that are old enough, and those up to the cut at which it counts as
// equal to their writer. Moves `first_write` past the writes that all hosts hold.
void World::check_lag(std::size_t& first_write) {
  auto first_open = clients_.history().writes().size();
  const auto lag = std::chrono::duration_cast<std::chrono::milliseconds>(lag_beside_sending +
                                                                         2 * longest_sending_);
  for (const auto& host : cluster_.hosts()) {
    const auto status = host->status();
    if (!status) continue;
    const auto old = core::Hlc::from_ms(status->hlc.ms() - static_cast<std::uint64_t>(lag.count()));
    for (auto index = first_write; index < clients_.history().writes().size(); ++index) {
      const auto& write = clients_.history().writes()[index];
      if (write.fate == Fate::open) first_open = std::min(first_open, index);
      if (!write.rank ||
          auditor_.holdings().holds(cluster_.book_of(host->index()), write.intent.key, *write.rank))
        continue;
      first_open = std::min(first_open, index);
      const auto made = write.rank->made();
      const auto writer = std::ranges::find(status->members, made.origin, &node::MemberStatus::id);
      const bool is_proven =
          writer != status->members.end() && writer->equal_at >= core::cut_of(made.hlc);
      if (!is_proven && made.hlc > old) continue;
      const auto age = std::chrono::milliseconds{status->hlc.ms() - made.hlc.ms()};
      is_healthy_ = false;
      return logbook_.add(
          {{is_proven ? Invariant::equal_hosts_hold_all_writes : Invariant::replicas_stay_close,
            std::format("host {} lacks {} of {} after {} ms", host->index(),
                        text_of_key(write.intent.key), rank_text(*write.rank), age.count())}});
    }
  }
  first_write = first_open;
}

void World::damage_withheld(std::size_t to, node::Frame& frame) const {
  if (deprived_ != to) return;
  const auto* const rumours = std::get_if<gossip::Rumours>(&frame.body);
  for (const auto& one : rumours != nullptr ? std::span{*rumours->records} : given_records(frame)) {
    // The frame was just decoded, so nobody shares its records.
    if (one.key == withheld_key) const_cast<core::Record&>(one.record).value = "damaged";
  }
}

// That no horizon passes the record is checked by `holdings_`.
void World::check_deprived(std::size_t host) {
  auto& writer = cluster_.at(plan_.steady->writer);
  deprived_ = host;
  const auto write = clients_.put(writer.index(), withheld_key);
  timeline_.run_until(timeline_.time() + 1s);
  const auto rank = clients_.history().find(write)->rank;
  if (!rank) return deprived_.reset();  // The refusal was judged.
  const auto cut = core::cut_of(rank->stamp.hlc);
  writer.deliver(node::LocalWait{writer.reply_to(operator_id, cluster_.next_ticket()),
                                 rank->stamp.hlc, cluster_.members() - 1});
  if (!cluster_.is_large()) {
    writer.deliver(node::LocalCompare{writer.reply_to(operator_id, cluster_.next_ticket()),
                                      core::to_text(cluster_.at(host).id())});
  }
  // `starling check` has two rounds. The second one begins when the first has succeeded.
  std::map<std::string, core::Cut> second_rounds;
  for (auto left = deprived_for; left > 0s; left -= 1s) {
    writer.deliver(node::AwaitEquality{});
    timeline_.run_until(timeline_.time() + 1s);
    for (const auto& status : cluster_.statuses()) {
      if (is_equal_to_all(status, cut))
        second_rounds.emplace(status.name, core::cut_of(status.hlc));
    }
  }
  for (const auto& status : cluster_.statuses()) {
    const auto second = second_rounds.find(status.name);
    if (second == second_rounds.end() ||
        (cluster_.members() > 2 && !is_equal_to_all(status, second->second)))
      continue;
    logbook_.add({{Invariant::missing_record_shows, status.name + " says equal"}});
  }
  if (holders_ && !cluster_.is_large())
    logbook_.add({{Invariant::missing_record_shows, "WAIT has counted all members"}});
  await(Invariant::missing_record_shows, 2 * proven_within, [this]() -> std::optional<std::string> {
    if (cluster_.is_large() || (comparison_ && listed_.contains(withheld_key))) return std::nullopt;
    return comparison_ ? "diff does not list it. " + comparison_->failure : "diff does not end";
  });
  comparison_.reset();
  deprived_.reset();
  await(Invariant::wait_returns, proven_within + 4 * longest_sending_,
        [this]() -> std::optional<std::string> {
          if (holders_) return std::nullopt;
          return "no answer";
        });
}

void World::run_steady() {
  for (const auto& host : cluster_.hosts()) host->set_disk_size({});
  // A host whose clock was far ahead may be about to take a new id.
  const auto now_cut = [this] {
    return core::cut_of(std::ranges::min(cluster_.statuses(), {}, &node::Status::hlc).hlc);
  };
  std::size_t first_write = 0;
  const auto watch = [&] {
    longest_sending_ = std::max(longest_sending_, time_to_send());
    if (is_healthy_) check_lag(first_write);
  };
  // Backlogs and backoffs from the faults end with the first proof.
  timeline_.run_until(timeline_.time() + 10s);
  if (cluster_.at(plan_.steady->writer).is_up()) clients_.put(plan_.steady->writer, deleted_key);
  watch();
  bool goes_on = await(Invariant::hosts_settle, settled_within + 4 * longest_sending_,
                       [this] { return cluster_.what_is_unsettled(); }) &&
                 await(Invariant::hosts_catch_up, settled_within,
                       [&, cut = now_cut()] { return cluster_.what_is_unproven(cut); });
  if (goes_on) {
    first_write = clients_.history().writes().size();
    is_healthy_ = true;
    const auto began = timeline_.time();
    clients_.erase(plan_.steady->writer, deleted_key);
    timeline_.run_until(began + 1s);
    const auto cut = core::cut_of(cluster_.statuses().front().hlc);
    // A long window keeps this delete until check_purges().
    const auto window = plan_.knobs.keep_deletes;
    const auto deleted = window < purged_within ? core::end_of(cut) : core::Hlc{};
    goes_on = await(Invariant::check_succeeds, proven_within + 4 * longest_sending_, [&] {
      watch();
      return cluster_.what_is_unproven(cut);
    });
    const auto what_is_unpurged = [&]() -> std::optional<std::string> {
      watch();
      for (std::size_t host = 0; host < cluster_.hosts().size(); ++host) {
        const auto left = check_purged(host, cluster_.contents_of(host), deleted);
        if (!left.empty()) return left.front().detail;
      }
      return std::nullopt;
    };
    await(Invariant::deletes_are_purged,
          began + window + cluster_.purge_delay_if_metered() +
              purged_within * (cluster_.is_large() ? 2 : 1) - timeline_.time(),
          what_is_unpurged);
    is_healthy_ = false;
  }
  if (goes_on && plan_.steady->deprived) check_deprived(*plan_.steady->deprived);
  if (plan_.steady->narrow) network_.widen(*plan_.steady->narrow);
  logbook_.tell("clients stop writing");
}

}
