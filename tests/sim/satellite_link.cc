#include "sim/satellite_link.h"

#include <algorithm>
#include <format>
#include <ranges>
#include <utility>
#include <vector>

#include "core/key.h"
#include "sim/history.h"
#include "wire/satellite_codec.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

// A packet has up to 1,400 bytes. Every second one is acknowledged.
std::size_t size_on_line(std::size_t message_bytes) {
  constexpr std::size_t packet_head = 52;
  constexpr std::size_t record_head = 22 + 5;
  const auto packets = 1 + (message_bytes + record_head) / (1400 - packet_head);
  return message_bytes + record_head + (packets + (packets + 1) / 2) * packet_head;
}

}

bool is_in_scope(const satellite::Scope& scope, core::BytesView record) {
  const auto base = core::key_for_users(record);
  if (core::space_of(base) != scope.database) return false;
  const auto name = core::decode_key(base).value();
  return std::ranges::any_of(scope.read, [&](const auto& one) { return name.starts_with(one); });
}

bool is_under_write_prefix(const satellite::Scope& scope, core::BytesView name_of_row) {
  return std::ranges::any_of(scope.write, [&](const auto& one) {
    return name_of_row.starts_with(core::begin_of_user_keys(one, scope.database));
  });
}

SatelliteLink::SatelliteLink(Timeline& timeline, Line& line, const Reporter& reporter,
                             core::Prng prng, Host& upstream,
                             std::shared_ptr<const satellite::Scope> scope)
    : timeline_{timeline},
      line_{line},
      reporter_{reporter},
      prng_{prng},
      upstream_{upstream},
      scope_{std::move(scope)} {}

void SatelliteLink::open(const satellite::Sender& sender, Callbacks callbacks) {
  callbacks_ = std::move(callbacks);
  const auto self = shared_from_this();
  const auto send_reply = [self](const satellite::Message& message) {
    self->carry(down, wire::encode_satellite_reply(std::get<satellite::Reply>(message)));
  };
  const auto on_ended = [self](std::optional<std::string> why) { self->cut(std::move(why)); };
  id_ = upstream_.open_satellite_link(upstream_, {.link = {}, .scope = scope_, .sender = sender},
                                      {send_reply, on_ended});
}

void SatelliteLink::send(core::Bytes request) { carry(up, std::move(request)); }

void SatelliteLink::carry(Direction direction, core::Bytes bytes) {
  if (is_cut_) return;
  const auto size = size_on_line(bytes.size());
  line_.bytes += size;
  auto& free_at = free_at_[direction];
  free_at = std::max(free_at, timeline_.time()) +
            core::Duration{1s} * static_cast<std::int64_t>(size) / line_.bytes_per_second;
  timeline_.at(free_at + line_.delay,
               [self = shared_from_this(), direction, sent = std::move(bytes)] {
                 if (!self->is_cut_)
                   direction == up ? self->on_request(sent) : self->on_reply(sent);
               });
}

void SatelliteLink::on_request(core::BytesView bytes) {
  auto request = wire::decode_satellite_request(bytes);
  if (!request) return cut(request.error().detail);
  if (line_.loses_uploads && std::holds_alternative<satellite::Upload>(*request)) {
    has_lost_upload_ = true;
    return;
  }
  upstream_.receive(id_, *std::move(request));
}

void SatelliteLink::on_reply(core::BytesView bytes) {
  auto reply = wire::decode_satellite_reply(bytes);
  if (!reply) {
    reporter_.violated({Invariant::wire, "a reply to a satellite: " + reply.error().detail});
    return cut();
  }
  check_scope(reply->body);
  callbacks_.on_reply(*std::move(reply));
}

void SatelliteLink::check_scope(const satellite::Reply::Body& body) const {
  const auto leak = [this](const std::string& what) {
    reporter_.violated({Invariant::satellite_stays_in_scope,
                        std::format("host {} sends {}", upstream_.index(), what)});
  };
  const auto check_key = [&](core::BytesView key) {
    if (!is_in_scope(*scope_, key)) leak(text_of_key(key));
  };
  std::visit(
      [&](const auto& one) {
        if constexpr (requires { one.records; }) {
          for (const auto& listed : one.records) check_key(listed.key);
        }
      },
      body);
  if (const auto* const fetched = std::get_if<satellite::Fetched>(&body)) {
    for (const auto& base : fetched->bases) check_key(base.key);
    std::ranges::for_each(fetched->unreadable, check_key);
  }
  if (const auto* const divided = std::get_if<satellite::Divided>(&body)) {
    for (const auto& division : divided->divisions) {
      if (!scope_->reads(division.range)) leak("the fingerprints of another range");
    }
  }
  if (const auto* const checked = std::get_if<satellite::Checked>(&body)) {
    const auto check_row = [&](core::BytesView name) {
      if (!is_under_write_prefix(*scope_, name)) leak("a row outside the write prefixes");
    };
    for (const auto& row : checked->hashes) check_row(row.name);
    for (const auto& rows : checked->keys) check_row(rows.key);
    const auto ends = scope_->write_prefixes() | std::views::transform(core::end_of_prefix);
    if (!checked->end.empty() && !std::ranges::contains(ends, checked->end))
      check_row(checked->end);
  }
  const auto* const matched = std::get_if<satellite::Matched>(&body);
  if (matched == nullptr || matched->all_up_to.empty()) return;
  for (const auto& keys : scope_->ranges()) {
    for (const auto& [begin, end] : satellite::record_ranges_of(keys)) {
      if (begin <= matched->all_up_to && matched->all_up_to <= end) return;
    }
  }
  leak("the end of a listing");
}

core::Duration SatelliteLink::time_to_notice() {
  return line_.delay + (prng_.chance(3, 4) ? 0ms : 1ms * static_cast<int>(prng_.below(10'000)));
}

void SatelliteLink::cut(std::optional<std::string> reason) {
  if (std::exchange(is_cut_, true)) return;
  const auto self = shared_from_this();
  timeline_.after(time_to_notice(), [self] { self->upstream_.close_satellite_link(self->id_); });
  const auto noticed_after = reason ? line_.delay : time_to_notice();
  timeline_.after(noticed_after, [self, why = std::move(reason)] {
    if (!std::exchange(self->is_closed_, true)) self->callbacks_.on_down(why);
  });
}

void SatelliteLink::close() {
  is_closed_ = true;
  cut();
}

std::optional<satellite::LinkStatus> SatelliteLink::status_at_upstream() const {
  if (!upstream_.is_up()) return std::nullopt;
  const auto all = upstream_.node().satellite_links();
  const auto found = std::ranges::find(all, id_, &satellite::LinkStatus::link);
  return found == all.end() ? std::nullopt : std::optional{*found};
}

}
