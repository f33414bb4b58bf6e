#include "sim/hostile_satellite.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>

#include "core/key.h"
#include "core/little_endian.h"
#include "satellite/rows.h"
#include "sim/history.h"
#include "wire/satellite_codec.h"

namespace starling::sim {

namespace {

using namespace std::chrono_literals;

constexpr core::BytesView loot = "stolen";  // In all that it uploads.

}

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
  if (std::exchange(is_stopped_, true)) return;
  if (link_) link_->close();
  for (auto* const member : members_) look_for_traces(*member);
}

void HostileSatellite::look_for_traces(Host& member) const {
  const auto streams = scope_->streams();
  for (const auto& one : member.everything().records) {
    if (!one.key.contains(loot) && !one.record.value.contains(loot)) continue;
    const auto base = core::key_for_users(one.key);
    if (is_under_write_prefix(*scope_, base) || std::ranges::contains(streams, base)) continue;
    reporter_.violated({Invariant::satellite_stays_in_scope,
                        "a hostile satellite has written " + text_of_key(one.key)});
  }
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
    look_for_traces(member);
    inside_ = outside_ = {core::encode_key("")};
    for (auto& listed : member.everything().records)
      (is_in_scope(*scope_, listed.key) ? inside_ : outside_).push_back(std::move(listed.key));
  }
  is_waiting_ = has_resumed_ = false;
  link_ = std::make_shared<SatelliteLink>(timeline_, line_, reporter_, core::Prng{prng_.next()},
                                          member, scope_);
  link_->open({.name = std::string{thief_name}},
              {.on_reply = [this](const auto& reply) { on_reply(reply); },
               .on_down = [this](const auto& reason) { links_dropped_ += reason ? 1U : 0U; }});
}

void HostileSatellite::on_reply(const satellite::Reply& reply) {
  is_waiting_ = false;
  if (const auto* const changes = std::get_if<satellite::Changed>(&reply.body))
    position_ = changes->position;
  if (const auto* const resumed = std::get_if<satellite::Resumed>(&reply.body)) {
    has_resumed_ = true;
    upload_number_ = resumed->number;
  }
  uploads_stored_ += std::holds_alternative<satellite::Uploaded>(reply.body) ? 1U : 0U;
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
  if (prng_.chance(1, !scope_->has_uploads() ? 20 : 2)) return some_request_about_uploads();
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

satellite::Request HostileSatellite::some_request_about_uploads() {
  if (prng_.chance(1, 30)) return satellite::Leave{};
  if (prng_.chance(1, 4)) return some_check();
  if (has_resumed_ == prng_.chance(1, 10)) return satellite::Resume{};
  satellite::Upload upload{.number = prng_.chance(19, 20) ? ++upload_number_ : some_number(),
                           .left = {some_number(), some_number()}};
  for (auto left = prng_.below(3); left > 0; --left) upload.streams.push_back(some_entries());
  for (auto left = prng_.below(3); left > 0; --left) upload.keys.push_back(some_rows());
  return upload;
}

// Some entries name another sender, or would move the true one into the position of a value.
satellite::StreamEntries HostileSatellite::some_entries() {
  satellite::StreamEntries part{
      .stream = static_cast<std::uint8_t>(prng_.chance(9, 10) ? prng_.below(2) : some_number()),
      .last_ordinal = some_number()};
  for (auto left = prng_.chance(1, 20) ? 0 : 1 + prng_.below(2); left > 0; --left) {
    std::vector<core::Bytes> fields{"by", "s0", "n", core::Bytes{loot}};
    if (prng_.chance(1, 10)) fields.insert(fields.end(), {"x", "_satellite", "s0", "_id"});
    if (prng_.chance(1, 10)) fields.insert(fields.end(), {"_satellite", "s0", "_id", "1-1"});
    auto payload = crdt::entry_payload({some_number()}, fields);
    if (prng_.chance(1, 5)) payload = changed(std::move(payload));
    part.entries.push_back({{some_number(), some_number()}, std::move(payload)});
  }
  return part;
}

satellite::KeyRows HostileSatellite::some_rows() {
  using enum crdt::Type;
  satellite::KeyRows rows{.key = some_own_key(),
                          .type = std::array{none, string, hash, set, zset}[prng_.below(5)],
                          .expiry_ms = prng_.chance(3, 4) ? 0 : some_number(),
                          .size = some_number()};
  // The parts may be those of another type.
  const auto shape = prng_.chance(9, 10) ? rows.type : static_cast<crdt::Type>(prng_.below(5));
  if (shape == string) rows.value = loot;
  for (auto left = shape > string ? prng_.below(4) : 0; left > 0; --left) {
    const auto name = prng_.chance(1, 2) ? core::Bytes{loot} : changed(core::Bytes{loot});
    const auto score = core::little_endian(some_number());
    if (prng_.chance(1, 4)) {
      rows.removed.push_back(name);
    } else {
      rows.elements.push_back({name, shape == set ? "" : score});
    }
  }
  return rows;
}

satellite::CheckRows HostileSatellite::some_check() {
  satellite::CheckRows check{.range = some_range()};
  if (!scope_->write.empty()) check.range = core::range_beginning(scope_->write_prefixes().front());
  auto& edge = prng_.chance(1, 2) ? check.range.begin : check.range.end;
  const auto dice = prng_.below(6);
  if (dice == 0) edge = changed(edge);
  if (dice == 1) edge = some_own_key();
  if (dice == 2) edge = changed(satellite::name_of_row(some_own_key(), loot));
  if (prng_.chance(1, 2)) check.digests.resize(prng_.below(70), some_number());
  if (prng_.chance(1, 4)) check.complete_up_to = {some_number()};
  return check;
}

// Or a key of somebody else, or one just beside its prefix.
core::Bytes HostileSatellite::some_own_key() {
  if (scope_->write.empty() || prng_.chance(1, 10)) return some_key();
  auto prefix = scope_->write.front();
  if (prng_.chance(1, 10)) prefix = changed(prefix);
  const auto key = core::encode_key(prefix + std::to_string(prng_.below(4)));
  if (prng_.chance(1, 20)) return core::encode_element(key, core::Kind::field, loot);
  return prng_.chance(1, 20) ? changed(key) : key;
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
