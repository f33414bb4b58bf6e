#include <doctest/doctest.h>

#include "core/limits.h"
#include "golden/messages.h"
#include "membership/roster.h"
#include "wire/codec.h"
#include "wire/limits.h"

namespace starling::wire::membership_codec_test {
namespace {

using core::Errc;
using membership::Introduction;
using membership::MemberUpdate;

std::optional<Errc> refusal_of(node::StreamBody body) {
  const auto decoded = decode_link_frame(encode_frame({{1}, std::move(body)}));
  if (decoded) return {};
  return decoded.error().code;
}

std::optional<Errc> refusal_of(const MemberUpdate& self) {
  return refusal_of(node::StreamBody{Introduction{.self = self}});
}

std::optional<Errc> refusal_of(membership::Part part) {
  const node::Datagram datagram{{1}, 1, {1}, std::move(part), {}};
  const auto decoded =
      decode_sealed_datagram(encode_sealed_datagram(datagram, {}).value(), datagram.sender, {});
  if (decoded) return {};
  return decoded.error().code;
}

template <typename Change>
MemberUpdate update_with(Change change) {
  auto update = golden::update();
  change(update);
  return update;
}

}

TEST_CASE("a claim about node id zero is malformed") {
  CHECK(refusal_of(update_with([](auto& update) { update.id = {}; })) == Errc::malformed);
}

TEST_CASE("an unknown state is malformed") {
  const auto beyond = [](auto& update) { update.state = static_cast<membership::MemberState>(4); };
  CHECK(refusal_of(update_with(beyond)) == Errc::malformed);
}

TEST_CASE("addresses and names may reach their limits, not exceed them") {
  const auto address_of = [](std::size_t length) {
    return update_with([&](auto& update) { update.address = std::string(length, 'a'); });
  };
  CHECK_FALSE(refusal_of(address_of(core::limits::address_bytes_max)));
  CHECK(refusal_of(address_of(core::limits::address_bytes_max + 1)) == Errc::over_limit);
  const auto name_of = [](std::size_t length) {
    return update_with([&](auto& update) { update.name = std::string(length, 'n'); });
  };
  CHECK_FALSE(refusal_of(name_of(core::limits::node_name_bytes_max)));
  CHECK(refusal_of(name_of(core::limits::node_name_bytes_max + 1)) == Errc::over_limit);
}

TEST_CASE("text that could forge a line in a log is malformed") {
  CHECK(refusal_of(update_with([](auto& update) { update.name = "a\nlevel=error"; })) ==
        Errc::malformed);
  CHECK(refusal_of(update_with([](auto& update) { update.address = "host :1"; })) ==
        Errc::malformed);
  CHECK_FALSE(refusal_of(update_with([](auto& update) { update.name = "bü ro"; })));
}

TEST_CASE("a roster may reach its limit, not exceed it") {
  const auto with = [](std::vector<membership::RosterEntry> entries) {
    return Introduction{.self = golden::update(), .roster = {std::move(entries)}};
  };
  const auto of_size = [&](std::size_t size) {
    return with(std::vector<membership::RosterEntry>(size, {{.id = {1}}}));
  };
  CHECK_FALSE(refusal_of(of_size(core::limits::roster_members_max)));
  CHECK(refusal_of(of_size(core::limits::roster_members_max + 1)) == Errc::over_limit);
  const auto forgotten = [&](std::size_t size) {
    auto introduction = of_size(core::limits::roster_members_max);
    introduction.roster.forgotten.resize(size, {.id = {1}, .until = {1}});
    return introduction;
  };
  CHECK_FALSE(refusal_of(forgotten(membership::forgotten_held_max)));
  CHECK(refusal_of(forgotten(membership::forgotten_held_max + 1)) == Errc::over_limit);
  CHECK(refusal_of(with({{{.id = {0}}, "nobody"}})) == Errc::malformed);
  CHECK(refusal_of(with({{{.id = {1}}, "n", "host :1"}})) == Errc::malformed);
}

TEST_CASE("claims may list every member, not more") {
  const auto with = [](std::size_t members) {
    return membership::Claims{std::vector<MemberUpdate>(members + 1, golden::update())};
  };
  CHECK_FALSE(refusal_of(with(core::limits::roster_members_max)));
  CHECK(refusal_of(with(core::limits::roster_members_max + 1)) == Errc::over_limit);
}

TEST_CASE("a datagram has room for two of the largest claims, and may not have more") {
  auto largest = golden::update();
  largest.address.assign(core::limits::address_bytes_max, 'a');
  largest.name.assign(core::limits::node_name_bytes_max, 'n');
  largest.site = largest.release = std::string(core::limits::site_bytes_max, 's');
  CHECK_FALSE(refusal_of(membership::Part{membership::Ping{1, {2}}, {2, largest}}));
  CHECK(refusal_of(membership::Part{{}, {3, golden::update()}}) == Errc::over_limit);
}

}
