#include "merkle/change_log.h"

#include <cstring>
#include <utility>

#include "core/limits.h"

namespace starling::merkle {
namespace {

using core::RecordHead;

constexpr std::size_t block_bytes = 256 * 1024;
// Of one encoded head, and of one change.
constexpr std::size_t head_bytes_max = 1 + sizeof(RecordHead);
constexpr std::size_t change_bytes_max =
    64 + core::limits::encoded_key_bytes_max + 2 * head_bytes_max;

enum Flag : std::uint8_t {
  flag_present = 1,
  flag_tombstone = 2,
  flag_expiry = 4,
  flag_amended = 8,
};
constexpr int kind_shift = 4;

template <typename Part>
char* put(char* out, const Part& part) {
  std::memcpy(out, &part, sizeof part);
  return out + sizeof part;
}

template <typename Part>
const char* take(const char* in, Part& part) {
  std::memcpy(&part, in, sizeof part);
  return in + sizeof part;
}

struct EncodedHead {
  explicit EncodedHead(const std::optional<RecordHead>& head) {
    char* end = data + 1;
    std::uint8_t flags = 0;
    if (head) {
      flags = static_cast<std::uint8_t>(flag_present | static_cast<int>(head->kind) << kind_shift);
      end = put(put(end, head->stamp), head->value_hash);
      if (head->tombstone) flags |= flag_tombstone;
      if (head->expiry_ms != 0) {
        flags |= flag_expiry;
        end = put(end, head->expiry_ms);
      }
      if (head->is_amended()) {
        flags |= flag_amended;
        end = put(end, head->amended);
      }
    }
    put(data, flags);
    size = static_cast<std::size_t>(end - data);
  }

  char data[head_bytes_max];
  std::size_t size;
};

std::optional<RecordHead> decode_head(const char* in) {
  std::uint8_t flags = 0;
  in = take(in, flags);
  if ((flags & flag_present) == 0) return std::nullopt;
  RecordHead head;
  in = take(take(in, head.stamp), head.value_hash);
  head.kind = static_cast<core::ChangeKind>(flags >> kind_shift);
  head.tombstone = (flags & flag_tombstone) != 0;
  if ((flags & flag_expiry) != 0) in = take(in, head.expiry_ms);
  if ((flags & flag_amended) != 0) take(in, head.amended);
  return head;
}

}

// A change begins where even the largest one would fit into the rest of the block.
ChangeLog::Offset ChangeLog::begin_of_next(Offset end) {
  const auto left = block_bytes - end % block_bytes;
  return left < change_bytes_max ? end + left : end;
}

char* ChangeLog::address(Offset offset) const {
  return blocks_[offset / block_bytes - first_ / block_bytes].get() + offset % block_bytes;
}

ChangeLog::Entry ChangeLog::entry(Offset offset) const {
  Entry entry;
  take(address(offset), entry);
  return entry;
}

void ChangeLog::set(Offset offset, const Entry& entry) { put(address(offset), entry); }

Change ChangeLog::at(Offset offset) const {
  Entry entry;
  const auto* const key = take(address(offset), entry);
  const auto* const removed = key + entry.key_bytes;
  return {{key, entry.key_bytes},
          decode_head(removed),
          decode_head(removed + entry.removed_bytes),
          entry.cut};
}

void ChangeLog::push(const Change& change, Offset chain) {
  if (next_ / block_bytes - first_ / block_bytes == blocks_.size()) {
    blocks_.push_back(std::make_unique_for_overwrite<char[]>(block_bytes));
  }
  const EncodedHead removed{change.removed};
  const EncodedHead added{change.added};
  const Entry entry{.before = chain,
                    .cut = change.cut,
                    .key_bytes = static_cast<std::uint16_t>(change.key.size()),
                    .removed_bytes = static_cast<std::uint8_t>(removed.size),
                    .added_bytes = static_cast<std::uint8_t>(added.size)};
  char* out = put(address(next_), entry);
  out += change.key.copy(out, change.key.size());
  std::memcpy(out, removed.data, removed.size);
  std::memcpy(out + removed.size, added.data, added.size);
  next_ = begin_of_next(next_ + entry.bytes());
  ++size_;
}

void ChangeLog::drop_oldest() {
  const auto block = first_ / block_bytes;
  first_ = behind(first_);
  --size_;
  if (first_ / block_bytes != block) blocks_.pop_front();
}

std::optional<Change> ChangeLog::find(Offset offset) const {
  return is_kept(offset) ? std::optional{at(offset)} : std::nullopt;
}

core::BytesView ChangeLog::key_at(Offset offset) const {
  Entry entry;
  const auto* const key = take(address(offset), entry);
  return {key, entry.key_bytes};
}

bool ChangeLog::replace_added(Offset offset, const RecordHead& added) {
  const EncodedHead encoded{added};
  const auto entry = this->entry(offset);
  if (encoded.size > entry.added_bytes) return false;
  std::memcpy(address(offset) + entry.bytes() - entry.added_bytes, encoded.data, encoded.size);
  return true;
}

void ChangeLog::clear(Offset offset) {
  const auto entry = this->entry(offset);
  char* const removed = address(offset) + sizeof entry + entry.key_bytes;
  *removed = 0;
  removed[entry.removed_bytes] = 0;
}

void ChangeLog::shorten(Offset chain) {
  if (!is_kept(chain)) return;
  Chain left{chain, chain};
  for (auto offset = entry(chain).before; is_kept(offset);) {
    ++steps_;
    const auto before = entry(offset).before;
    if (const auto change = at(offset); change.removed || change.added) {
      left.oldest = offset;
    } else {
      link(left, before);
    }
    offset = before;
  }
}

void ChangeLog::link(Chain& chain, Offset offset) {
  if (chain.oldest == nowhere) {
    chain.latest = offset;
  } else {
    auto last = entry(chain.oldest);
    last.before = offset;
    set(chain.oldest, last);
  }
}

ChangeLog::Offset ChangeLog::append(Chain& chain, Offset offset) {
  ++steps_;
  auto moved = entry(offset);
  const auto before = std::exchange(moved.before, nowhere);
  set(offset, moved);
  link(chain, offset);
  chain.oldest = offset;
  return before;
}

ChangeLog::Offset ChangeLog::divide(Offset& chain, core::BytesView boundary) {
  Chain left;
  Chain right;
  for (auto offset = chain; is_kept(offset);) {
    offset = append(key_at(offset) < boundary ? left : right, offset);
  }
  chain = left.latest;
  return right.latest;
}

ChangeLog::Offset ChangeLog::join(Offset a, Offset b) {
  Chain joined;
  while (is_kept(a) && is_kept(b)) {
    auto& later = a > b ? a : b;
    later = append(joined, later);
  }
  link(joined, std::max(a, b));  // The rest of the longer chain stays as it is.
  return joined.latest;
}

std::vector<ChangeLog::Offset> ChangeLog::unchain(Offset chain) {
  std::vector<Offset> offsets;
  while (is_kept(chain)) {
    offsets.push_back(chain);
    Chain single;
    chain = append(single, chain);
  }
  return offsets;
}

}
