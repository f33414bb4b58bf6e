#include "transport/counters.h"

#include "node/api/metering.h"

namespace starling::transport {

void AttemptTraffic::add(identity::SecureStream& stream) {
  const auto bytes = stream.take_traffic();
  all += bytes;
  const auto round_trip = stream.stream().least_round_trip().value_or(core::Duration{});
  if (stream.stream().is_tunnel() || round_trip >= node::limits::metered_round_trip)
    distant += bytes;
}

}
