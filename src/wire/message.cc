#include "wire/message.h"

#include <capnp/message.h>
#include <capnp/serialize-packed.h>
#include <capnp/serialize.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "core/little_endian.h"

namespace starling::wire {
namespace {

using core::Errc;
using core::fail;

static_assert(sizeof(capnp::word) == word_bytes);
constexpr std::size_t segments_max = 8;
constexpr int nesting_max = 16;

using Segment = kj::ArrayPtr<const capnp::word>;

struct Segments {
  std::array<Segment, segments_max> all;
  std::size_t count = 0;
};

std::uint32_t number_at(core::BytesView bytes, std::size_t offset) {
  return static_cast<std::uint32_t>(core::from_little_endian(bytes.substr(offset, 4)));
}

// Bytes of the table: number of segments minus one, the words of each segment, padding to a whole
// word.
constexpr std::size_t table_bytes(std::size_t segments) { return (segments / 2 + 1) * word_bytes; }

core::Result<Segments> find_segments(std::span<const capnp::word> words) {
  const core::BytesView bytes{reinterpret_cast<const char*>(words.data()), words.size_bytes()};
  if (bytes.empty()) return fail(Errc::malformed, "an empty message");
  Segments found;
  found.count = std::size_t{number_at(bytes, 0)} + 1;
  if (found.count > segments_max) return fail(Errc::over_limit, "too many segments");
  if (bytes.size() < table_bytes(found.count)) {
    return fail(Errc::malformed, "shorter than its segment table");
  }
  std::size_t at = table_bytes(found.count) / word_bytes;
  for (std::size_t i = 0; i < found.count; ++i) {
    const std::size_t size = number_at(bytes, 4 * (i + 1));
    if (size > words.size() - at) return fail(Errc::malformed, "shorter than its segments");
    found.all[i] = Segment{words.data() + at, size};
    at += size;
  }
  if (at != words.size()) return fail(Errc::malformed, "bytes after the message");
  return found;
}

core::Result<void> read_words(std::span<const capnp::word> words,
                              const std::function<void(capnp::MessageReader&, Intake&)>& read) {
  const auto segments = STARLING_TRY(find_segments(words));
  // In a valid message no two pointers share a target, and codecs read everything once. A traversal
  // over more words than the message has is an attack.
  const capnp::ReaderOptions options{.traversalLimitInWords = words.size(),
                                     .nestingLimit = nesting_max};
  Intake intake{words.size_bytes()};
  try {
    capnp::SegmentArrayMessageReader message{kj::arrayPtr(segments.all.data(), segments.count),
                                             options};
    read(message, intake);
  } catch (const kj::Exception& problem) {
    return fail(Errc::malformed, problem.getDescription().cStr());
  }
  if (intake.refusal()) return std::unexpected(*intake.refusal());
  return {};
}

// Builds a message where it will be sent from, so that a large value is copied only once. What does
// not fit goes into further segments.
class InPlaceBuilder final : public capnp::MessageBuilder {
 public:
  // `out` is zero, and begins with the room for the table of one segment.
  explicit InPlaceBuilder(core::Bytes& out)
      : first_{reinterpret_cast<capnp::word*>(out.data() + table_bytes(1)),
               (out.size() - table_bytes(1)) / word_bytes} {}

  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words_least) override {
    if (others_.empty() && !std::exchange(is_begun_, true) && words_least <= first_.size()) {
      return first_;
    }
    const auto words = std::max<std::size_t>(words_least, first_.size());
    others_.push_back(std::make_unique<std::uint64_t[]>(words));  // Zero.
    return {reinterpret_cast<capnp::word*>(others_.back().get()), words};
  }

 private:
  kj::ArrayPtr<capnp::word> first_;
  bool is_begun_ = false;
  std::vector<std::unique_ptr<std::uint64_t[]>> others_;
};

}

core::Bytes encode_message(std::size_t words_expected,
                           const std::function<void(capnp::MessageBuilder&)>& fill) {
  STARLING_ASSERT(words_expected > 0);  // Or the root would not be in place.
  core::Bytes out(table_bytes(1) + words_expected * word_bytes, '\0');
  InPlaceBuilder message{out};
  fill(message);
  const auto segments = message.getSegmentsForOutput();
  if (segments.size() > 1) return encode_message(message.sizeInWords(), fill);
  core::Bytes table;
  core::append_little_endian(table, 0, 4);
  core::append_little_endian(table, segments[0].size(), 4);
  out.resize(table.size() + segments[0].size() * word_bytes);
  std::ranges::copy(table, out.begin());
  return out;
}

core::Result<void> decode_message(core::BytesView bytes,
                                  const std::function<void(capnp::MessageReader&, Intake&)>& read) {
  if (bytes.size() % word_bytes != 0) return fail(Errc::malformed, "not a whole number of words");
  const auto size = bytes.size() / word_bytes;
  if (reinterpret_cast<std::uintptr_t>(bytes.data()) % alignof(capnp::word) == 0) {
    return read_words({reinterpret_cast<const capnp::word*>(bytes.data()), size}, read);
  }
  auto aligned = kj::heapArray<capnp::word>(size);
  std::memcpy(aligned.asBytes().begin(), bytes.data(), bytes.size());
  return read_words({aligned.begin(), size}, read);
}

core::Result<core::Bytes> encode_packed(std::size_t words_expected, std::size_t words_max,
                                        const std::function<void(capnp::MessageBuilder&)>& fill) {
  capnp::MallocMessageBuilder message{static_cast<unsigned>(words_expected)};
  fill(message);
  if (message.getSegmentsForOutput().size() > 1)
    return encode_packed(message.sizeInWords(), words_max, fill);
  // The reader counts the root's pointer twice.
  if (message.sizeInWords() >= words_max) return fail(Errc::over_limit, "too long to be packed");
  kj::VectorOutputStream stream{words_expected * word_bytes};
  capnp::writePackedMessage(stream, message);
  const auto bytes = stream.getArray().asChars();
  return core::Bytes{bytes.begin(), bytes.size()};
}

core::Result<void> decode_packed(core::BytesView bytes, std::size_t words_max,
                                 const std::function<void(capnp::MessageReader&, Intake&)>& read) {
  // The reader refuses a message that claims to have more words than may be traversed.
  const capnp::ReaderOptions options{.traversalLimitInWords = words_max,
                                     .nestingLimit = nesting_max};
  Intake intake{words_max * word_bytes};
  try {
    kj::ArrayInputStream stream{
        kj::arrayPtr(reinterpret_cast<const kj::byte*>(bytes.data()), bytes.size())};
    capnp::PackedMessageReader message{stream, options};
    read(message, intake);
  } catch (const kj::Exception& problem) {
    return fail(Errc::malformed, problem.getDescription().cStr());
  }
  if (intake.refusal()) return std::unexpected(*intake.refusal());
  return {};
}

}
