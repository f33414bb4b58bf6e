#pragma once
// Converts between frames and the messages of links that are up. It bundles rumours, compresses
// records, and lets links that get the same rumours share one message, however large it is.
//
// Sharing never changes what a receiver is told, with one exception: a shared message carries the
// sender's time (Frame::hlc and its offsets in ClockState) of its first encoding. That is the same
// for all receivers, and to a later one the message only seems to have been delayed.

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "core/bytes.h"
#include "core/function_ref.h"
#include "core/key.h"
#include "core/result.h"
#include "core/time.h"
#include "gossip/messages.h"
#include "node/api/messages.h"
#include "pacing/token_bucket.h"
#include "transport/compression.h"
#include "transport/link_buffer.h"

namespace starling::transport {

// The frames at the front that travel as one message: several rumours, or any single frame.
// `frames` is not empty.
std::span<const node::Frame> first_bundle(std::span<const node::Frame> frames);

struct CodecOptions {
  bool compresses = true;  // Compressed messages are decoded in either case.
  // A message with any record of these databases is not compressed.
  std::bitset<core::databases> uncompressed_databases{};
};

// One object serves all links of a node.
class MessageCodec {
 public:
  MessageCodec(const CodecOptions& options, core::Instant now);

  // `bundle` is a result of first_bundle(), and `version` is the link's protocol version. A message
  // can be shared only while some caller still holds it.
  LinkBuffer::Message encode(std::span<const node::Frame> bundle, std::uint16_t version,
                             core::Instant now);
  // Accepts untrusted input. Passes the frames of the message to `take`, up to the first invalid
  // one.
  core::Result<void> decode(core::BytesView message, std::uint16_t version,
                            core::FunctionRef<void(node::Frame&)> take);

 private:
  // Frames with equal keys can share an encoding. The key holds whole structures, so a new field
  // counts unless key_of() leaves it out.
  struct SharingKey {
    gossip::SharedRecords::Identity records;
    gossip::Rumours rumours;  // Without records, which are slow to compare and must not be kept.
    node::ClockState clock;
    bool operator==(const SharingKey&) const = default;
  };
  struct Recent {
    std::vector<SharingKey> keys;
    std::uint16_t version;
    std::weak_ptr<const core::Bytes> message;
  };

  SharingKey key_of(const node::Frame& frame) const;
  LinkBuffer::Message make(std::span<const node::Frame> bundle, std::uint16_t version,
                           core::Instant now);
  bool may_compress(std::span<const node::Frame> bundle, std::size_t bytes, core::Instant now);
  bool has_uncompressed_database(std::span<const node::Frame> bundle) const;

  const CodecOptions options_;
  const gossip::SharedRecords no_records_;  // Saves an allocation for each key.
  Compressor compressor_;
  pacing::TokenBucket rumour_budget_;
  std::vector<Recent> recent_;  // The least recently used comes first.
};

}
