#pragma once
// Encodes and decodes all messages that nodes send to each other. The specification is
// schema/*.capnp.
//
// Decoders are safe on arbitrary input. They fail with `malformed`, `over_limit`, `foreign`
// (another cluster) or `format_unknown` (another protocol version), and allocate memory only in
// proportion to the input (see intake.h). Input that is 8-byte aligned is read in place; other
// input is copied first.

#include "core/bytes.h"
#include "core/ids.h"
#include "core/result.h"
#include "node/api/messages.h"
#include "wire/hello.h"

namespace starling::wire {

// Uses the packed form. For a sealed channel, whose keys already determine the cluster, the
// protocol version and both nodes. Fails with `over_limit` if the result would exceed
// limits::datagram_bytes_max.
core::Result<core::Bytes> encode_sealed_datagram(node::Datagram datagram, core::NodeId receiver);
core::Result<node::Datagram> decode_sealed_datagram(core::BytesView bytes, core::NodeId sender,
                                                    core::NodeId receiver);

// One frame, without the length that precedes it on a stream. It is never packed, so that tests can
// inspect and alter its words. decode_link_frame accepts it.
core::Bytes encode_frame(const node::Frame& frame);
// Like encode_frame, but packs short frames such as heartbeats, acknowledgements and keepalives,
// which are frequent and about two-thirds zeros. `version` is the link's negotiated version.
core::Bytes encode_link_frame(const node::Frame& frame,
                              std::uint16_t version = Versions{}.newest());
core::Result<node::Frame> decode_link_frame(core::BytesView bytes,
                                            std::uint16_t version = Versions{}.newest());

core::Bytes encode_hello(const Hello& hello, core::ClusterId cluster);
// Fails with `format_unknown` if the sender supports none of these versions.
core::Result<Hello> decode_hello(core::BytesView bytes, core::ClusterId cluster,
                                 Versions spoken = {});
// For a host that does not know its cluster yet.
core::Result<core::ClusterId> cluster_of_hello(core::BytesView bytes);

core::Bytes encode_welcome(const Welcome& welcome);
core::Result<Welcome> decode_welcome(core::BytesView bytes);

}
