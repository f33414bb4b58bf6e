#include "transport/beacons.h"

#include "core/little_endian.h"
#include "identity/node_key.h"

namespace starling::transport {

Beacons::Beacons(core::BytesView cluster_secret)
    : key_{identity::hmac_sha256(cluster_secret, "starling/beacon/v1")},
      id_{identity::hmac_sha256(key_, "id").substr(0, id_bytes)} {}

core::Bytes Beacons::make(const net::SocketAddress& from) const {
  core::Bytes address{reinterpret_cast<const char*>(from.ip().data()), from.ip().size()};
  core::append_little_endian(address, from.port(), 2);
  return id_ + identity::hmac_sha256(key_, address).substr(0, code_bytes);
}

// The comparison need not take constant time: a wrong guess is not answered.
bool Beacons::is_beacon(core::BytesView bytes, const net::SocketAddress& from) const {
  return bytes.size() == id_bytes + code_bytes && bytes.starts_with(id_) && bytes == make(from);
}

}
