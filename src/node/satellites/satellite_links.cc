#include "node/satellites/satellite_links.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace starling::node {

SatelliteLinks::SatelliteLinks(Shared& shared, const ReadinessTracker& readiness,
                               ClockGuard& clock_guard, LocalCalls& calls,
                               RowChecker::AwaitCompleteness await_completeness,
                               const Persisted& persisted, core::Prng prng)
    : shared_{shared},
      readiness_{readiness},
      clock_guard_{clock_guard},
      calls_{calls, shared.change_log} {
  if (shared.options.is_satellite) {
    mirror_.emplace(shared.replica, shared.clock, host_, persisted.satellite, prng,
                    mirror_callbacks());
    uploader_.emplace(shared, calls_, *mirror_, persisted, prng.fork("uploads"));
    clock_guard.may_set_aside = [this] { return uploader_->make_way_for_clock(); };
  } else {
    upstream_.emplace(shared.replica, shared.clock, host_, shared.change_log,
                      shared.options.repair_bytes_per_second, upstream_callbacks());
    receiver_.emplace(shared, calls_, upstream_callbacks());
    checker_.emplace(shared, calls_, upstream_callbacks(), std::move(await_completeness));
  }
}

satellite::Upstream::Callbacks SatelliteLinks::upstream_callbacks() {
  return {.send =
              [this](satellite::LinkId link, satellite::Reply reply) {
                shared_.out.immediately(SendOnSatelliteLink{link, std::move(reply)});
              },
          .drop = std::bind_front(&SatelliteLinks::drop, this),
          .refusal = [this] { return refusal(); }};
}

satellite::Mirror::Callbacks SatelliteLinks::mirror_callbacks() {
  return {.send =
              [this](satellite::LinkId link, satellite::Request request) {
                shared_.out.immediately(SendOnSatelliteLink{link, std::move(request)});
              },
          .drop =
              [this](satellite::LinkId link, satellite::LinkProblem problem) {
                if (problem == satellite::LinkProblem::protocol) ++shared_.counters.protocol_errors;
                uploader_->on_link_down(link);
                shared_.out.immediately(
                    DropSatelliteLink{link, std::string{satellite::text_of(problem)}});
              },
          .on_time =
              [this](core::Hlc timestamp, const satellite::Watermarks& watermarks) {
                clock_guard_.on_heard(ClockGuard::upstream, timestamp,
                                      {.lead_ms = watermarks.lead_ms,
                                       .vouched_ms = watermarks.vouched_ms,
                                       .epoch_ms = std::max<std::uint64_t>(watermarks.epoch_ms, 1),
                                       .has_date = true,
                                       .has_source = watermarks.vouched_ms != 0});
                shared_.clock.on_upstream_time(
                    timestamp, std::cmp_greater(watermarks.lead_ms, core::limits::clock_close_ms));
              },
          .on_dropped = [this](const core::Bytes& key) { shared_.key_changes.on_dropped(key); },
          .on_polled = [this](std::uint16_t overwritten) { uploader_->on_polled(overwritten); },
          .are_uploads_blocked =
              [this] {
                const auto uploads = uploader_->status();
                return uploads && uploads->is_blocked();
              }};
}

std::optional<satellite::Declined::Reason> SatelliteLinks::refusal() const {
  using enum satellite::Declined::Reason;
  const auto& storage = shared_.replica.storage;
  const bool is_serving = storage.lifecycle() == replica::Lifecycle::serving &&
                          storage.is_loaded() && !shared_.replica.writer.departure();
  if (!is_serving || readiness_.readiness() != Readiness::ready) return not_ready;
  if (!storage.stability.is_current()) return behind;
  // It would report a satellite as in sync while it receives no writes itself.
  if (shared_.is_frozen()) return frozen;
  if (clock_guard_.may_be_off()) return clock_off;
  // Satellites without a time source would follow a jump before the members have disproved it.
  if (shared_.clock.is_trusted() || shared_.clock.date().has_source()) return std::nullopt;
  const auto is_wrong = [this](core::NodeId peer) {
    const auto gap = clock_guard_.gap_to(peer);
    return gap && !gap->is_ours;
  };
  if (std::ranges::none_of(shared_.links.up(), is_wrong)) return clock_off;
  return std::nullopt;
}

void SatelliteLinks::on_link_up(SatelliteLinkUp event) {
  if (mirror_) {
    shared_.clock.on_upstream_link();
    mirror_->on_link_up(event.link, event.scope, event.process);
    if (mirror_->has_link(event.link)) uploader_->on_link_up(event);
  } else {
    upstream_->on_link_up(event.link, event.scope);
    receiver_->on_link_up(event);
    checker_->on_link_up(event);
  }
}

void SatelliteLinks::on_link_down(satellite::LinkId link) {
  if (mirror_) {
    mirror_->on_link_down(link);
    uploader_->on_link_down(link);
  } else {
    upstream_->on_link_down(link);
    receiver_->on_link_down(link);
    checker_->on_link_down(link);
  }
}

void SatelliteLinks::on_message(satellite::LinkId link, satellite::Message message) {
  constexpr auto download = satellite::Lane::download;
  if (auto* const reply = std::get_if<satellite::Reply>(&message); reply != nullptr && mirror_) {
    if (lane_of(*reply) == download) return mirror_->on_reply(link, std::move(*reply));
    return uploader_->on_reply(link, std::move(*reply));
  }
  if (auto* const request = std::get_if<satellite::Request>(&message); request && upstream_) {
    if (lane_of(*request) == download) return upstream_->on_request(link, std::move(*request));
    if (auto* const check = std::get_if<satellite::CheckRows>(request))
      return checker_->on_request(link, std::move(*check));
    return receiver_->on_request(link, std::move(*request));
  }
  drop(link, "it sent a message of the wrong direction");
}

void SatelliteLinks::drop(satellite::LinkId link, std::string reason) {
  on_link_down(link);
  ++shared_.counters.protocol_errors;
  shared_.out.immediately(DropSatelliteLink{link, std::move(reason)});
}

void SatelliteLinks::end_turn() {
  // No more writes will arrive to end a poll, and its satellite would believe that it is in sync.
  const auto departure = shared_.replica.writer.departure();
  const bool is_leaving = departure == Refusal::leaving || departure == Refusal::left;
  if (upstream_ && is_leaving) upstream_->release_polls();

  mirror_ ? mirror_->end_turn() : upstream_->end_turn();
  // Most calls find their records in memory, so the next step can follow in the same turn. But a
  // listing has thousands of steps, for which the other satellites and the clients must not wait.
  constexpr int steps_per_turn = 16;
  calls_.resume();
  for (int step = 1;; ++step) {
    mirror_ ? uploader_->end_turn() : receiver_->end_turn();
    if (checker_) checker_->end_turn();
    if (step == steps_per_turn || !calls_.resume()) return;
  }
}

std::optional<core::Instant> SatelliteLinks::next_deadline() const {
  if (calls_.has_ended_some()) return shared_.clock.next_turn();
  auto earliest = mirror_ ? mirror_->next_deadline() : upstream_->next_deadline();
  core::keep_earlier(earliest, mirror_ ? uploader_->next_deadline() : receiver_->next_deadline());
  if (checker_) core::keep_earlier(earliest, checker_->next_deadline());
  return earliest;
}

satellite::Access SatelliteLinks::access_to(core::Space database, core::BytesView user_key) const {
  const auto access = mirror_->access_to(database, user_key);
  return access == satellite::Access::none ? uploader_->access_to(database, user_key) : access;
}

std::vector<satellite::LinkStatus> SatelliteLinks::links() const {
  return upstream_ ? upstream_->links() : std::vector<satellite::LinkStatus>{};
}

}
