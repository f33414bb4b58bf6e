#pragma once
// Helpers for the commands on streams and on their groups: ids, entries in replies, and finding a
// group. A function that returns none has written the error.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "replica/write/stream.h"
#include "resp/dispatch/command.h"

namespace starling::resp {

using replica::ConsumerGroup;
using replica::IdRange;
using replica::Stream;
using types::StreamId;

// "MS-SEQUENCE", or "MS" with this sequence. It writes no error.
std::optional<StreamId> parse_stream_id(core::BytesView text, std::uint64_t sequence = 0);
std::optional<StreamId> id_of(DataCall& call, core::BytesView text, std::uint64_t sequence = 0);
std::optional<std::vector<StreamId>> ids_in(DataCall& call, std::size_t begin, std::size_t end);
// The ends may also be "-" and "+", or be excluded by "(".
std::optional<IdRange> id_range_of(DataCall& call, core::BytesView first, core::BytesView last);

// The key at `index`, if it is a stream or absent.
std::optional<Stream> open_stream(DataCall& call, std::size_t index);
// False: the group belongs to another node, and the error is written.
bool check_owner(DataCall& call, const Stream& stream, const ConsumerGroup& group);
// A group of this node, or a free one. `context` ends the error for a group that does not exist.
std::optional<ConsumerGroup> open_group(DataCall& call, std::size_t key, std::size_t name,
                                        std::string_view context = {});
// Makes this node the owner of a group from open_group(). None: records are lacking.
std::optional<ConsumerGroup> claim_group(DataCall& call, std::size_t key, ConsumerGroup group);
// The stored consumer, or a new one that is not stored yet and was never seen.
std::optional<ConsumerGroup::Consumer> open_consumer(DataCall& call, ConsumerGroup& group,
                                                     core::BytesView name);

void reply_entry(Reply& reply, const Stream::Entry& entry);
void reply_entries(Reply& reply, Stream& stream, const IdRange& range, core::Direction direction,
                   std::uint64_t count_max);
// Makes an array of the `count` items that were written after the first `begin` bytes.
void wrap_in_array(Reply& reply, std::size_t begin, std::size_t count);

// How many entries a group has read, and how many it has left, as Redis reckons it: from the
// counters of the stream. None: deletes in between make that unknown.
class ReadCounter {
 public:
  explicit ReadCounter(Stream& stream) : state_{stream.state()}, first_{stream.first_id()} {}

  void advance(ConsumerGroup::Position& position, StreamId to) const;
  std::optional<std::int64_t> lag(const ConsumerGroup::Position& position) const;

 private:
  bool has_deletes_from(StreamId id) const;
  std::optional<std::uint64_t> added_up_to(StreamId id) const;

  types::StreamState state_;
  StreamId first_;
};

}
