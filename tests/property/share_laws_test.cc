// The laws of counter shares, on versions that copies of one store make by incrementing, resetting
// and joining.

#include <doctest/doctest.h>

#include <array>
#include <vector>

#include "core/prng.h"
#include "crdt/share.h"

namespace starling::crdt::share_laws_test {
namespace {

Amount some_amount(core::Prng& prng, core::Kind kind) {
  constexpr std::array scores{0.0, 1.0, -0.1, 1e290, 5e-324};
  constexpr std::array decimals{"0", "1", "-1", "-0.1", "1.7e21", "1e-17"};
  if (kind == core::Kind::scored) return {.score = scores[prng.below(scores.size())]};
  return {*Decimal::parse(decimals[prng.below(decimals.size())])};
}

// Few timestamps and nonces, so that forks and ties are common.
core::Bytes some_increment(core::Prng& prng, core::Kind kind, const Share& share) {
  const core::Hlc at{share.added.last().value + (prng.chance(1, 2) ? 1 : 1 << 16)};
  const RunId run{{}, static_cast<std::uint16_t>(prng.below(2))};
  const auto is_heard = [&](core::Hlc) { return prng.chance(1, 2); };
  return incremented(share.encode(), {kind, some_amount(prng, kind), at, run, 1 + prng.below(4)},
                     is_heard);
}

std::vector<Share> some_versions(core::Prng& prng) {
  const auto kind = prng.chance(1, 2) ? core::Kind::scored : core::Kind::number;
  std::vector versions{Share::of(some_amount(prng, kind), {1})};
  while (versions.size() < 40) {
    auto next = prng.chance(2, 3) ? versions.back() : versions[prng.below(versions.size())];
    const auto& other = versions[prng.below(versions.size())];
    if (prng.chance(2, 3)) {
      const auto bytes = some_increment(prng, kind, next);
      next = Share::decode(bytes).value();
      REQUIRE(next.encode() == bytes);  // Otherwise equal shares would differ in their hashes.
    } else if (prng.chance(1, 2)) {
      next = join(next, other);
    } else if (prng.chance(1, 3)) {
      next.withdraw();
    } else {
      prng.chance(1, 2) ? next.take_all() : next.take_up_to(other.added);
    }
    versions.push_back(next);
  }
  return versions;
}

}

TEST_CASE("the join of shares is commutative, associative and idempotent") {
  core::Prng prng{1};
  for (int round = 0; round < 300; ++round) {
    const auto versions = some_versions(prng);
    for (const auto& a : versions) {
      const auto& b = versions[prng.below(versions.size())];
      const auto& c = versions[prng.below(versions.size())];
      REQUIRE(join(a, b) == join(b, a));
      REQUIRE(join(join(a, b), c) == join(a, join(b, c)));
      REQUIRE(join(a, a) == a);
      REQUIRE(a.added.includes(b.added) == (join(a, b).added == a.added));
      const auto common = meet(a.added, b.added);
      REQUIRE((a.added.includes(common) && b.added.includes(common)));
      REQUIRE(meet(a.added, join(a, b).added) == a.added);
    }
  }
}

TEST_CASE("a share survives encoding, and its summary has the gain of its runs") {
  core::Prng prng{2};
  for (int round = 0; round < 300; ++round) {
    for (const auto& share : some_versions(prng)) {
      const auto bytes = share.encode();
      REQUIRE(Share::decode(bytes) == share);
      REQUIRE_FALSE(Share::decode(bytes + 'x').has_value());
      REQUIRE_FALSE(Share::decode(bytes.substr(0, prng.below(bytes.size()))).has_value());
      const auto gain = gain_of(bytes);
      REQUIRE(gain.has_value() == share.has_gain());
      if (gain) REQUIRE((gain->amount == share.gain() && gain->added_at == share.added.last()));
    }
  }
}

}
