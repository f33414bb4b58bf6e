#pragma once
// Helpers for stream and consumer group commands: parsing ids, writing entries and looking up
// groups. Unless noted otherwise, a function that returns std::nullopt has written the error reply.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "replica/write/stream.h"
#include "resp/dispatch/command.h"
#include "resp/protocol/argument_reader.h"

namespace starling::resp {

using crdt::StreamId;
using replica::ConsumerGroup;
using replica::IdRange;
using replica::Stream;

// "MS-SEQUENCE", or "MS" with this sequence. It writes no error.
std::optional<StreamId> parse_stream_id(core::BytesView text, std::uint64_t sequence = 0);
std::optional<StreamId> id_of(DataCall& call, core::BytesView text, std::uint64_t sequence = 0);
// Leaves any error in the reader.
StreamId read_stream_id(ArgumentReader& in);
// The arguments from `begin` on.
std::optional<std::vector<StreamId>> ids_in(DataCall& call, std::size_t begin);
// The ends may also be "-" and "+", or be excluded by "(".
std::optional<IdRange> id_range_of(DataCall& call, core::BytesView first, core::BytesView last);

// The key at `index`, if it is a stream or absent.
std::optional<Stream> open_stream(DataCall& call, std::size_t index);
// False: the group belongs to another node, and the error is written.
bool check_owner(DataCall& call, const Stream& stream, const ConsumerGroup& group);
// Opens a group that is unowned or owned by this node. If the group does not exist, `context` is
// appended to the error.
std::optional<ConsumerGroup> open_group(DataCall& call, std::size_t key, std::size_t name,
                                        std::string_view context = {});
// Makes this node the owner of a group from open_group(). Returns none on a cache miss.
std::optional<ConsumerGroup> claim_group(DataCall& call, std::size_t key, ConsumerGroup group);
// The stored consumer, or a new one that is not stored yet and was never seen.
std::optional<ConsumerGroup::Consumer> open_consumer(DataCall& call, ConsumerGroup& group,
                                                     core::BytesView name);

void reply_entry(Reply& reply, const Stream::Entry& entry);
void reply_entries(Reply& reply, Stream& stream, const IdRange& range, core::Direction direction,
                   std::uint64_t count_max);
// Makes an array of the `count` items that were written after the first `begin` bytes.
void wrap_in_array(Reply& reply, std::size_t begin, std::size_t count);

// Derives a group's read count and lag from the stream's counters, as Redis does. Returns none if
// deleted entries make the result unknown.
class ReadCounter {
 public:
  explicit ReadCounter(Stream& stream) : state_{stream.state()}, first_{stream.first_id()} {}

  void advance(ConsumerGroup::Position& position, StreamId to) const;
  std::optional<std::int64_t> lag(const ConsumerGroup::Position& position) const;

 private:
  bool has_deletes_from(StreamId id) const;
  std::optional<std::uint64_t> added_up_to(StreamId id) const;

  crdt::StreamState state_;
  StreamId first_;
};

}
