#include "sim/hostile_satellite.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/key.h"
#include "wire/satellite_codec.h"

namespace starling::sim {

using namespace std::chrono_literals;

HostileSatellite::HostileSatellite(std::vector<Host*> members, satellite::Scope scope,
                                   Timeline& timeline, Reporter reporter, core::Prng prng)
    : members_{std::move(members)},
      scope_{std::make_shared<const satellite::Scope>(std::move(scope))},
      timeline_{timeline},
      reporter_{std::move(reporter)},
      prng_{prng} {
  act();
}

void HostileSatellite::stop() {
  is_stopped_ = true;
  if (link_) link_->close();
}

void HostileSatellite::act() {
  if (is_stopped_) return;
  timeline_.after(1ms * prng_.below(100), [this] { act(); });
  if (!link_ || link_->is_cut()) return connect();
  // It seldom waits long for a reply. It leaves, or floods the member.
  if (is_waiting_ && !prng_.chance(1, 20)) return;
  if (is_waiting_ && prng_.chance(1, 2)) return link_->close();
  is_waiting_ = true;
  for (auto left = prng_.chance(1, 30) ? 50 : 1; left > 0; --left) {
    auto bytes = wire::encode_satellite_request(some_request());
    link_->send(prng_.chance(1, 10) ? changed(std::move(bytes)) : std::move(bytes));
  }
}

void HostileSatellite::connect() {
  auto& member = *members_[prng_.below(members_.size())];
  if (!member.is_up()) return;
  if (inside_.empty() || prng_.chance(1, 20)) {
    inside_ = outside_ = {core::encode_key("")};
    for (auto& listed : member.everything().records)
      (is_in_scope(*scope_, listed.key) ? inside_ : outside_).push_back(std::move(listed.key));
  }
  is_waiting_ = false;
  link_ = std::make_shared<SatelliteLink>(timeline_, line_, reporter_, core::Prng{prng_.next()},
                                          member, scope_);
  link_->open({.on_reply = [this](const auto& reply) { on_reply(reply); },
               .on_down = [this](const auto& reason) { links_dropped_ += reason ? 1U : 0U; }});
}

void HostileSatellite::on_reply(const satellite::Reply& reply) {
  is_waiting_ = false;
  if (const auto* const changes = std::get_if<satellite::Changed>(&reply.body))
    position_ = changes->position;
  std::visit(
      [this](const auto& body) {
        if constexpr (requires { body.records; })
          replies_with_records_ += body.records.empty() ? 0U : 1U;
      },
      reply.body);
}

// ---- requests -----------------------------------------------------------------------------------

satellite::Request HostileSatellite::some_request() {
  if (prng_.chance(1, 20)) return satellite::Hurry{};
  const auto dice = prng_.below(4);
  if (dice == 0) return some_match();
  if (dice == 1) return some_poll();
  if (dice == 2) {
    satellite::Fetch fetch;
    for (auto left = prng_.below(5); left > 0; --left) fetch.keys.push_back(some_key());
    if (!fetch.keys.empty() && prng_.chance(1, 10))
      fetch.keys.resize(500, core::Bytes{fetch.keys[0]});
    return fetch;
  }
  satellite::Divide divide{.salt = prng_.next(),
                           .bytes_max = static_cast<std::uint32_t>(some_number())};
  for (auto left = prng_.below(4); left > 0; --left)
    divide.pieces.push_back({some_range(), static_cast<std::uint8_t>(some_number())});
  return divide;
}

satellite::Match HostileSatellite::some_match() {
  satellite::Match match{.bytes_max = static_cast<std::uint32_t>(some_number()),
                         .has_values = prng_.chance(1, 2)};
  for (auto left = prng_.below(4); left > 0; --left) match.ranges.push_back(some_range());
  if (prng_.chance(7, 8)) std::ranges::sort(match.ranges);
  if (prng_.chance(1, 2)) return match;
  // Empty cells claim that it has no record.
  match.cells.resize(prng_.below(300));
  const auto tallies = merkle::Sketch{0, match.cells}.tallies.size();
  match.tallies.resize(prng_.chance(7, 8) ? tallies : prng_.below(2 * tallies),
                       static_cast<std::uint8_t>(some_number()));
  return match;
}

satellite::Poll HostileSatellite::some_poll() {
  satellite::Poll poll{.after = prng_.chance(1, 2) ? position_ - prng_.below(40) : some_number(),
                       .wants_reply = prng_.chance(3, 4),
                       .is_incomplete = prng_.chance(1, 4)};
  for (auto left = prng_.below(4); left > 0; --left) {
    const auto member = members_[prng_.below(members_.size())]->id();
    poll.bounds.push_back(
        {{some_number()}, prng_.chance(3, 4) ? member : core::NodeId{some_number()}});
  }
  return poll;
}

core::Bytes HostileSatellite::some_key() {
  const auto& keys = prng_.chance(5, 6) ? inside_ : outside_;
  const auto& key = keys[prng_.below(keys.size())];
  const auto base = core::key_for_users(key);
  switch (prng_.below(12)) {
    case 0:
      return core::encode_sibling(base, members_[prng_.below(members_.size())]->id());
    case 1:
      return core::encode_element(base, core::Kind::field, outside_.back().substr(0, 20));
    case 2:
      return core::metadata_key(base);
    case 3:  // The same name in another database, or among the documents.
      return core::encode_key(core::decode_key(base).value(),
                              static_cast<core::Space>(prng_.below(core::documents + 1)));
    case 4:
      return changed(key);
    default:
      return key;
  }
}

core::Range HostileSatellite::some_range() {
  const auto prefixes = scope_->ranges();
  const auto some_whole = [&] {
    return satellite::record_ranges_of(prefixes[prng_.below(prefixes.size())])[prng_.below(3)];
  };
  auto range = some_whole();
  auto& edge = prng_.chance(1, 2) ? range.begin : range.end;
  const auto dice = prng_.below(10);
  if (dice < 2) edge = changed(edge);
  if (dice == 2) edge = some_key();
  if (dice == 3) range.end = some_whole().end;  // It may span the keys between two prefixes.
  if (dice == 4) range = core::range_beginning(some_key());
  return range;
}

core::Bytes HostileSatellite::changed(core::Bytes bytes) {
  if (bytes.empty()) return bytes;
  auto& byte = prng_.chance(1, 2) ? bytes.back() : bytes[prng_.below(bytes.size())];
  const auto dice = prng_.below(6);
  if (dice == 0) ++byte;
  if (dice == 1) --byte;
  if (dice == 2) byte = static_cast<char>(prng_.below(256));
  if (dice == 3) bytes.pop_back();
  if (dice == 4) bytes.resize(prng_.below(bytes.size()));
  if (dice == 5) bytes += prng_.chance(1, 2) ? '\0' : '\xFF';
  return bytes;
}

std::uint64_t HostileSatellite::some_number() {
  const std::uint64_t numbers[] = {0, 1, prng_.below(8), prng_.next() >> prng_.below(64),
                                   ~std::uint64_t{0}};
  return numbers[prng_.below(std::size(numbers))];
}

}
