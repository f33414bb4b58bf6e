#include "diff/excerpts.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "core/little_endian.h"
#include "diff/limits.h"
#include "merkle/hash.h"
#include "reconcile/common/size.h"

namespace starling::diff {
namespace {

constexpr std::size_t field_hash_bytes = 8;

bool stays_whole(core::BytesView value, std::size_t kept_bytes) {
  constexpr std::size_t number_bytes_max = 8 * 1024;
  return value.size() <= kept_bytes ||
         (value.size() <= number_bytes_max && crdt::Decimal::parse(value));
}

constexpr std::size_t padded(std::size_t bytes) { return (bytes + 7) / 8 * 8; }

std::size_t size_of_record(const core::Record& record) {
  return padded(26 + (record.head.expiry_ms != 0 ? 8 : 0) + (record.head.is_amended() ? 16 : 0) +
                core::encoded_size(record.context) + record.value.size());
}

struct ChunkReader {
  Host& host;
  std::vector<core::Range> ranges;
  ChunkOptions options;
  std::move_only_function<void(Chunk)> done;
  std::size_t next_range = 0;
  std::size_t bytes = 0;
  Chunk chunk{};

  void list() && {
    const auto range = ranges[next_range];
    const ports::ListOptions part{ports::Want::values, options.records_max - chunk.records.size(),
                                  core::limits::listing_bytes_max};
    host.list(range, part, [self = std::move(*this)](ports::Listing listing) mutable {
      self.handle_listing(std::move(listing)) ? std::move(self).list()
                                              : self.done(std::move(self.chunk));
    });
  }

  Excerpt for_download(core::Bytes key, core::Record record) const {
    if (options.has_values || record.value.size() <= limits::small_value_bytes)
      return {std::move(key), std::move(record)};
    return {std::move(key), {.head = record.head, .is_bare = true}};
  }

  // Returns whether to read on.
  bool handle_listing(ports::Listing listing) {
    for (auto& [key, record, value_bytes] : listing.records) {
      chunk.read_bytes += key.size() + value_bytes;
      const bool is_download = options.purpose == Purpose::download;
      if (is_download && host.index().has_passed(key, record.head)) continue;
      chunk.records.push_back(
          is_download
              ? for_download(std::move(key), std::move(record))
              : excerpt_for_diff(host, std::move(key), std::move(record), options.has_values));
      bytes += size_of(chunk.records.back());
    }
    auto& range = ranges[next_range];
    chunk.end = range.begin = std::min(listing.covered.end, range.end);
    if (range.is_empty()) ++next_range;
    return next_range < ranges.size() && chunk.records.size() < options.records_max &&
           bytes < options.bytes_max && chunk.read_bytes < options.read_bytes_max;
  }
};

}

Excerpt excerpt_of(core::Bytes key, core::Record record, std::size_t kept_bytes) {
  auto bytes = record.value.size();
  // A new string, because a shortened one would keep its memory.
  const auto replace_value = [&](core::Bytes value) { record.value.swap(value); };
  if (!core::is_element(key)) {
    if (!stays_whole(record.value, kept_bytes + 1)) {
      replace_value(record.value.substr(0, kept_bytes) + '#');
    }
  } else if (bytes > 0) {
    const auto element = core::split_element(key);
    const auto [long_name, payload, generation] = crdt::split_value(element, record.value);
    const auto name = long_name.substr(0, core::limits::short_name_bytes_max + 1);
    const bool is_stub = !element.is_share && crdt::has_stub_mark(record.value);
    bytes = payload.size();
    if (element.is_share) {
      const auto share = crdt::Share::decode(payload);
      replace_value(
          crdt::share_value(name, share ? crdt::Share{share->added, share->taken}.encode() : ""));
    } else if (!stays_whole(payload, kept_bytes + 1 + field_hash_bytes)) {
      replace_value(crdt::element_value(generation, name,
                                        core::Bytes{payload.substr(0, kept_bytes)} + '#' +
                                            core::little_endian(merkle::value_hash(payload))));
    } else if (!name.empty()) {
      replace_value(crdt::element_value(generation, name, payload));
    }
    if (is_stub) record.value[crdt::stub_mark_offset] |= crdt::stub_mark;
  }
  return {std::move(key), std::move(record), static_cast<std::uint32_t>(bytes)};
}

Excerpt excerpt_for_diff(const Host& host, core::Bytes key, core::Record record, bool has_values) {
  const bool is_ruled =
      !core::is_element(key) && host.conflict_rules().rule_for(core::key_for_users(key)) != nullptr;
  if (!is_ruled) record.context = {};
  const auto kept_bytes = is_ruled     ? limits::ruled_value_bytes_max
                          : has_values ? limits::shown_value_bytes
                                       : 0;
  return excerpt_of(std::move(key), std::move(record), kept_bytes);
}

core::Bytes version_of(const core::Bytes& key, const core::Record& record) {
  if (core::is_share(key)) return core::encode_record(excerpt_of(key, record, 0).record);
  return core::encode_record(core::Record{.head = record.head, .context = record.context});
}

std::uint64_t hash_of_field(core::BytesView payload, std::uint32_t bytes) {
  if (payload.size() >= bytes || payload.size() < field_hash_bytes) {
    return merkle::value_hash(payload);
  }
  return core::from_little_endian(payload.substr(payload.size() - field_hash_bytes));
}

std::optional<crdt::Share> share_of(core::BytesView key, const core::Record& record) {
  if (!core::is_share(key)) return std::nullopt;
  return crdt::share_in(core::split_element(key), record);
}

std::size_t size_of(const Excerpt& excerpt) {
  return 24 + padded(excerpt.key.size()) + size_of_record(excerpt.record);
}

std::size_t size_of(const Entry& entry) {
  auto bytes = 160 + entry.key.size() + entry.a.value.size() + entry.b.value.size();
  for (const auto& [name, a, b] : entry.elements) {
    bytes += 128 + name.size() + a.value.size() + b.value.size();
  }
  return bytes;
}

std::size_t size_of(const Body& body) {
  std::size_t bytes = 128;
  if (const auto* divide = std::get_if<Divide>(&body)) {
    for (const auto& piece : divide->pieces) bytes += 24 + reconcile::size_of(piece.range);
  } else if (const auto* divided = std::get_if<Divided>(&body)) {
    for (const auto& division : divided->divisions) bytes += reconcile::size_of(division);
  } else if (const auto* match = std::get_if<Match>(&body)) {
    for (const auto& range : match->ranges) bytes += 8 + reconcile::size_of(range);
    bytes += match->cells.size() * sizeof(merkle::SketchCell) + match->tallies.size();
  } else if (const auto* matched = std::get_if<Matched>(&body)) {
    for (const auto& record : matched->records) bytes += size_of(record);
    bytes += 8 * matched->missing.size();
  } else if (const auto* look = std::get_if<Look>(&body)) {
    for (const auto& one : look->keys) bytes += 16 + padded(one.key.size());
  } else if (const auto* looked = std::get_if<Looked>(&body)) {
    for (const auto& one : looked->versions) {
      bytes += 16 + padded(one.record.size());
    }
  }
  return bytes;
}

void read_chunk(Host& host, std::vector<core::Range> ranges, ChunkOptions options,
                std::move_only_function<void(Chunk)> done) {
  ChunkReader{host, std::move(ranges), options, std::move(done)}.list();
}

std::uint64_t sketched_key(const merkle::DigestKey& digest_key, core::BytesView key) {
  return merkle::Mod61::of(digest_key.key_hash(key)).value;
}

merkle::Sketch sketch_of(const merkle::DigestKey& digest_key, std::span<const Excerpt> records,
                         std::size_t cells) {
  merkle::Sketch sketch{0, std::vector<merkle::SketchCell>(cells)};
  for (const auto& one : records) {
    const auto digest = digest_key.item(one.key, one.record.head).low;
    sketch.move(digest_key.key_hash(one.key), {}, {digest >> 4 | 1});  // Like a timestamp.
  }
  return sketch;
}

}
