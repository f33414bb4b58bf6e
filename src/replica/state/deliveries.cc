#include "replica/state/deliveries.h"

#include <algorithm>

#include "core/byte_reader.h"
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
  core::ByteReader in{bytes};
  Deliveries found{.writer = in.node_id(), .from = in.timestamp(), .to = in.timestamp()};
  if (in.is_truncated()) return {};
  while (in.rest().size() >= 8) found.witnesses.push_back(in.node_id());
  return found;
}

}
