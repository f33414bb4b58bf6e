#include "wire/codec.h"

#include <capnp/message.h>
#include <fmt/core.h>
#include <schema/node.capnp.h>
#include <schema/satellite.capnp.h>

#include <string>
#include <utility>
#include <variant>

#include "core/limits.h"
#include "wire/common_fields.h"
#include "wire/gossip_fields.h"
#include "wire/limits.h"
#include "wire/membership_fields.h"
#include "wire/message.h"
#include "wire/node_fields.h"
#include "wire/passes.h"
#include "wire/reconcile_fields.h"
#include "wire/satellite_codec.h"
#include "wire/satellite_fields.h"

namespace starling::wire {
namespace {

using core::Errc;
using core::fail;

// Enumerators are converted by their numbers.
constexpr bool are_equal(auto last_of_schema, auto last) {
  return static_cast<int>(last_of_schema) == static_cast<int>(last);
}
static_assert(are_equal(schema::MemberState::LEFT, membership::MemberState::left));
static_assert(are_equal(schema::Question::ACK, std::variant_size_v<membership::Question> - 1));
static_assert(are_equal(schema::Verdict::STALLED, reconcile::Verdict::stalled));
static_assert(are_equal(schema::TokenState::REVOKED, membership::TokenState::revoked));
static_assert(are_equal(schema::Role::TEMPORARY_HUB, membership::Role::temporary_hub));
static_assert(are_equal(schema::Uplink::READY, node::Uplink::ready));
static_assert(are_equal(schema::diff::Type::STREAM, crdt::Type::stream));
static_assert(are_equal(schema::diff::Kind::INVISIBLE, diff::Kind::invisible));
static_assert(are_equal(schema::diff::Winner::MERGED, diff::Winner::merged));
static_assert(are_equal(schema::diff::Reason::NO_MEMBER, diff::Declined::Reason::no_member));
static_assert(are_equal(schema::Holding::BUSY, node::Holding::busy));
static_assert(are_equal(schema::ConflictRule::PREFER, core::ConflictRule::Kind::prefer));
static_assert(are_equal(schema::Metering::ALWAYS, node::Metering::always));
static_assert(are_equal(schema::Topic::METRICS, node::Survey::Topic::metrics));
static_assert(are_equal(schema::satellite::Refusal::OTHER_VERSION, satellite::refusal_last));
static_assert(are_equal(schema::satellite::Reason::CLOCK_OFF,
                        satellite::Declined::Reason::clock_off));

static_assert(Versions{}.oldest == schema::OLDEST_PROTOCOL_VERSION);
static_assert(Versions{}.newest() == schema::PROTOCOL_VERSION);
static_assert(are_equal(schema::satellite::UploadProblem::DISK_FULL,
                        satellite::Uploaded::problem_last));
static_assert(are_equal(schema::satellite::RowType::ZSET, crdt::Type::zset));
static_assert(satellite_protocol_version == schema::satellite::CURRENT_VERSION);

// What stands at the head of a message.
struct Head {
  core::ClusterId cluster{};
  Versions versions{};
};

// A Welcome has neither. A Frame names no cluster, because the hellos of its link have.
template <typename Message>
concept HasVersion = requires(Message message) { message.getProtocolVersion(); };
template <typename Message>
concept HasCluster = requires(Message message) { message.getCluster(); };

// If false, nothing else of the message may be read.
bool is_ours(const auto& from, Head head, Intake& intake) {
  Versions theirs{from.getProtocolVersion(), 0};
  if constexpr (requires { from.getNewerVersions(); }) theirs.newer = from.getNewerVersions();
  if (head.versions.common_with(theirs) == 0) {
    intake.refuse(
        Errc::format_unknown,
        fmt::format("it speaks protocol version {}, this node speaks {}; run the same release of "
                    "starlingd on both nodes",
                    std::to_string(theirs.newest()), std::to_string(head.versions.newest())));
  } else if constexpr (HasCluster<decltype(from)>) {
    if (from.getCluster() != head.cluster.value) {
      intake.refuse(Errc::foreign,
                    "it belongs to another cluster; to merge them, run starling invite there and "
                    "starling join here");
    }
  }
  return !intake.refusal();
}

// Encodes a message with `Schema` at its root; packed if it has at most `packed_max` words.
template <typename Schema, std::size_t packed_max = 0>
core::Bytes encode(const auto& message, Head head) {
  // The root's pointer, version, cluster, and fields that only some kinds of a datagram have.
  constexpr std::size_t other_words = 8;
  Measure measure;
  fields(measure, message);
  const auto words = measure.words() + other_words;
  const auto fill = [&](capnp::MessageBuilder& builder) {
    auto to = builder.initRoot<Schema>();
    if constexpr (HasVersion<decltype(to)>) to.setProtocolVersion(head.versions.newest());
    if constexpr (HasCluster<decltype(to)>) to.setCluster(head.cluster.value);
    Write write{to};
    fields(write, message);
  };
  if (words <= packed_max) {
    if (auto packed = encode_packed(words, packed_max, fill)) return *std::move(packed);
  }
  return encode_message(words, fill);
}

// A message begins with the number of its segments, less one, and the words of the first one.
// Packed, its first byte says which of these eight bytes are not zero: that of the words is not.
bool is_packed(core::BytesView bytes) {
  constexpr unsigned char least = 1 << 4;
  return !bytes.empty() && static_cast<unsigned char>(bytes.front()) >= least;
}

template <typename Schema, typename T, std::size_t packed_max = 0>
core::Result<T> decode(core::BytesView bytes, std::size_t bytes_max, Head head) {
  if (bytes.size() > bytes_max) return fail(Errc::over_limit, "message too long");
  T decoded;
  const auto take = [&](capnp::MessageReader& message, Intake& intake) {
    const auto from = message.getRoot<Schema>();
    if constexpr (HasVersion<decltype(from)>) {
      if (!is_ours(from, head, intake)) return;
    }
    Read read{from, intake};
    fields(read, decoded);
  };
  STARLING_TRY(packed_max > 0 && is_packed(bytes) ? decode_packed(bytes, packed_max, take)
                                                  : decode_message(bytes, take));
  return decoded;
}

constexpr std::size_t datagram_words_max = limits::datagram_bytes_max / word_bytes + 1;
constexpr std::size_t sealed_words_max = 2 * datagram_words_max;
constexpr std::size_t short_frame_words = core::limits::link_urgent_bytes_max / word_bytes;

}

core::Result<core::Bytes> encode_sealed_datagram(node::Datagram datagram, core::NodeId receiver) {
  auto* const ping = std::get_if<membership::Ping>(&datagram.membership.question);
  if (ping != nullptr && ping->target == receiver) ping->target = {};
  const auto fill = [&](capnp::MessageBuilder& message) {
    Write write{message.initRoot<schema::Datagram>()};
    fields(write, std::as_const(datagram));
  };
  auto packed = STARLING_TRY(encode_packed(datagram_words_max, sealed_words_max, fill));
  if (packed.size() <= limits::datagram_bytes_max) return packed;
  return fail(Errc::over_limit, "datagram too long: " + std::to_string(packed.size()) + " bytes");
}

core::Result<node::Datagram> decode_sealed_datagram(core::BytesView bytes, core::NodeId sender,
                                                    core::NodeId receiver) {
  node::Datagram datagram;
  STARLING_TRY(
      decode_packed(bytes, sealed_words_max, [&](capnp::MessageReader& message, Intake& intake) {
        Read read{message.getRoot<schema::Datagram>(), intake};
        fields(read, datagram);
      }));
  datagram.sender = sender;
  auto* const ping = std::get_if<membership::Ping>(&datagram.membership.question);
  if (ping != nullptr && !ping->target) ping->target = receiver;
  return datagram;
}

core::Bytes encode_frame(const node::Frame& frame) { return encode<schema::Frame>(frame, {}); }

core::Bytes encode_link_frame(const node::Frame& frame, std::uint16_t version) {
  return encode<schema::Frame, short_frame_words>(frame, {.versions = {version, 0}});
}
core::Result<node::Frame> decode_link_frame(core::BytesView bytes, std::uint16_t version) {
  return decode<schema::Frame, node::Frame, short_frame_words>(bytes, core::limits::frame_bytes_max,
                                                               {.versions = {version, 0}});
}

core::Bytes encode_hello(const Hello& hello, core::ClusterId cluster) {
  return encode<schema::Hello>(hello, {cluster});
}
core::Result<Hello> decode_hello(core::BytesView bytes, core::ClusterId cluster, Versions spoken) {
  return decode<schema::Hello, Hello>(bytes, core::limits::hello_bytes_max, {cluster, spoken});
}

core::Result<core::ClusterId> cluster_of_hello(core::BytesView bytes) {
  if (bytes.size() > core::limits::hello_bytes_max)
    return fail(Errc::over_limit, "message too long");
  core::ClusterId cluster;
  STARLING_TRY(decode_message(bytes, [&](capnp::MessageReader& message, Intake&) {
    cluster = {message.getRoot<schema::Hello>().getCluster()};
  }));
  return cluster;
}

core::Bytes encode_welcome(const Welcome& welcome) { return encode<schema::Welcome>(welcome, {}); }
core::Result<Welcome> decode_welcome(core::BytesView bytes) {
  return decode<schema::Welcome, Welcome>(bytes, core::limits::welcome_bytes_max, {});
}

// ---- satellite_codec.h --------------------------------------------------------------------------

core::Bytes encode_satellite_hello(const SatelliteHello& hello) {
  return encode<schema::satellite::SatelliteHello>(hello, {});
}
core::Result<SatelliteHello> decode_satellite_hello(core::BytesView bytes) {
  return decode<schema::satellite::SatelliteHello, SatelliteHello>(
      bytes, limits::satellite_hello_bytes_max, {});
}

core::Bytes encode_satellite_answer(const SatelliteAnswer& answer) {
  return encode<schema::satellite::SatelliteAnswer>(answer, {});
}
core::Result<SatelliteAnswer> decode_satellite_answer(core::BytesView bytes) {
  return decode<schema::satellite::SatelliteAnswer, SatelliteAnswer>(
      bytes, limits::satellite_answer_bytes_max, {});
}

core::Bytes encode_satellite_request(const satellite::Request& request) {
  return encode<schema::satellite::Request, short_frame_words>(request, {});
}
core::Result<satellite::Request> decode_satellite_request(core::BytesView bytes) {
  return decode<schema::satellite::Request, satellite::Request, short_frame_words>(
      bytes, satellite::limits::request_bytes_max, {});
}

core::Bytes encode_satellite_reply(const satellite::Reply& reply) {
  return encode<schema::satellite::Reply, short_frame_words>(reply, {});
}
core::Result<satellite::Reply> decode_satellite_reply(core::BytesView bytes) {
  return decode<schema::satellite::Reply, satellite::Reply, short_frame_words>(
      bytes, satellite::limits::reply_bytes_max, {});
}

}
