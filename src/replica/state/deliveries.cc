#include "replica/state/deliveries.h"

#include <algorithm>

#include "core/little_endian.h"

namespace starling::replica {

void Deliveries::set_witnesses(const stability::MembershipHistory& history) {
  constexpr std::size_t witnesses_max = 64;
  witnesses = history.members();
  std::erase(witnesses, writer);
  witnesses.resize(std::min(witnesses.size(), witnesses_max));
}

bool Deliveries::has_witness(const core::Stamp& write,
                             const stability::MembershipHistory& present) const {
  return write.origin == writer && std::ranges::any_of(witnesses, [&](core::NodeId id) {
           return present.contains(id) && present.covers(id, write.hlc);
         });
}

core::Bytes Deliveries::encode() const {
  core::Bytes bytes;
  for (const auto number : {writer.value, from.value, to.value})
    bytes += core::little_endian(number);
  for (const auto id : witnesses) bytes += core::little_endian(id.value);
  return bytes;
}

Deliveries Deliveries::decode(core::BytesView bytes) {
  const auto numbers = bytes.size() / 8;
  if (numbers < 3) return {};
  const auto number = [&](std::size_t at) { return core::little_endian_at(bytes, 8 * at); };
  Deliveries found{{number(0)}, {number(1)}, {number(2)}};
  for (std::size_t at = 3; at < numbers; ++at) found.witnesses.push_back({number(at)});
  return found;
}

}
